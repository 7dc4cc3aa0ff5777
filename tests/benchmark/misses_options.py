"""The command-line options of `misses`."""

from __future__ import annotations

import argparse
import shlex
from collections.abc import Callable, Collection

import trace_files
from cache_workload import EQUAL_BYTES, SIZES
from trace_generators import GENERATORS

REQUESTS = 1_000_000
CHECKED_REQUESTS = 1000
DESCRIPTION = """Replays traces cache-aside (GET, then SET on a miss). Each server gets memory for a share of the
trace's data on top of its own empty baseline. --rows selects among: replay (misses against Redis' LRU and LFU, and
against simulated exact LRU and S3-FIFO), estimate (the estimated hit ratio against a run with twice the memory),
failover, restart, crash (misses after the event against an undisturbed run), tiered (reads from tiered storage),
cpu and memory (against Tarn's
allkeys-lfu)."""


def trace_file(argument: str) -> trace_files.TraceFile:
    """Reads the start of the file, so that a wrong name or format fails before any benchmark runs."""
    try:
        trace = trace_files.argument_parse(argument)
        trace_files.keys_read(trace, CHECKED_REQUESTS)
    except trace_files.TraceError as error:
        raise argparse.ArgumentTypeError(str(error)) from error
    return trace


def names_among(choices: Collection[str]) -> Callable[[str], list[str]]:
    """A parser for a comma-separated list of choices."""
    def parse(argument: str) -> list[str]:
        names = list(dict.fromkeys(argument.split(",")))
        for name in names:
            if name not in choices:
                raise argparse.ArgumentTypeError(f"'{name}' is not one of {', '.join(choices)}")
        return names
    return parse


def percentages(argument: str) -> list[float]:
    """Parses a list such as 1,10,50."""
    values = sorted({float(word.removesuffix("%")) for word in argument.split(",")})
    if not all(0 < value <= 100 for value in values):
        raise argparse.ArgumentTypeError("a percentage must be above 0 and at most 100")
    return values


def add_to(parser: argparse.ArgumentParser) -> None:
    """Adds the options as a group."""
    add = parser.add_argument_group("misses", DESCRIPTION).add_argument
    add("--trace", metavar="FILE[:FORMAT]", type=trace_file, nargs="+", action="extend", default=[],
        help="replay these files, which may be compressed with gzip or xz. FORMAT is text (the default; the key is "
        "the first column), csv=COLUMN (with a header), be32 or be64 (binary big-endian keys)")
    add("--held-out", metavar="FILE[:FORMAT]", nargs="+", action="extend", default=[],
        help="like --trace, but reported separately: for traces that were not used to tune the policy. For "
        "compression: like --values, but reported separately")
    add("--generated", metavar="NAME,...", type=names_among([*GENERATORS, "none"]), default=list(GENERATORS),
        help=f"generated traces to replay, or none (default: {','.join(GENERATORS)})")
    add("--seed", metavar="N", type=int, default=1, help="seed of the generated traces (default: %(default)s)")
    add("--requests", metavar="N", type=int, default=REQUESTS,
        help="replay at most the first N requests of each trace (default: %(default)s)")
    add("--sizes", metavar="NAME,...", type=names_among(SIZES), default=list(SIZES),
        help=f"value sizes: mixed (100 B to 10 KB), equal ({EQUAL_BYTES} B), or both (the default)")
    add("--percent", metavar="N,...", type=percentages,
        help="memory as a percentage of a trace's data (default: 1,10,50; with --quick: 10)")
    add("--policy", default="allkeys-adaptive", help="Tarn's maxmemory-policy (default: %(default)s)")
    add("--tarn-options", metavar="OPTIONS", type=shlex.split, default=[],
        help="additional options for Tarn, such as --tarn-options='--workers 4'")
    add("--no-pipelining", action="store_true",
        help="send one GET per round trip, to check that pipelining does not affect a result")
