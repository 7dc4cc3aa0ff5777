"""The command-line options of `compression`, and what --value-compression means for `aging` and `neighbors`."""

from __future__ import annotations

import argparse
import functools
from pathlib import Path
from random import Random

import misses_options
from peers import Bench

OPTION = "value-compression"
TEXT_RECORDS = 200_000  # far more than a dictionary holds
DESCRIPTION = """Measures value-compression on files of values. --rows selects among: capacity (keys in the same resident
memory), misses (on the files of --trace), cpu and random (CPU time against the option off, with the values and with
random bytes), instructions (against --before). --held-out, --seed, --requests, --policy and --tarn-options also apply."""


def add_to(parser: argparse.ArgumentParser) -> None:
    """Adds the options as a group."""
    add = parser.add_argument_group("compression", DESCRIPTION).add_argument
    add("--values", metavar="FILE", type=Path, nargs="+", action="extend", default=[],
        help="use these corpora: files with one value on each line, which may be compressed with gzip or xz")
    add(f"--{OPTION}", choices=("yes", "no"),
        help="run aging and neighbors with compressible values in a full cache, and with this setting for Tarn")


def held_out_resolve(parser: argparse.ArgumentParser, options: argparse.Namespace) -> None:
    """--held-out names corpora if `compression` is requested by name, and traces otherwise."""
    arguments, options.held_out, options.held_out_values = options.held_out, [], []
    if "compression" not in options.what:
        try:
            options.held_out = [misses_options.trace_file(argument) for argument in arguments]
        except argparse.ArgumentTypeError as error:
            parser.error(f"argument --held-out: {error}")
    elif arguments and {"misses", "all"} & set(options.what):
        parser.error("--held-out names traces for misses, but values for compression. Run the two separately")
    else:
        options.held_out_values = [Path(argument) for argument in arguments]


def server_options(bench: Bench, binary: str) -> tuple[str, ...]:
    """The arguments that pass --value-compression to the measured Tarn. Other servers get none."""
    return (f"--{OPTION}", "yes") if bench.options.value_compression == "yes" and binary == bench.tarn else ()


@functools.lru_cache(maxsize=None)
def compressible_text() -> bytes:
    """JSON records to cut values from, like those of generator.c. A third of each record is random digits."""
    draw = Random(1).randrange
    return b"".join(b'{"id":%06d,"name":"user%05d","visits":%03d,"token":"%016x","active":true},'
                    % (draw(10 ** 6), draw(10 ** 5), draw(1000), draw(1 << 64)) for _ in range(TEXT_RECORDS))
