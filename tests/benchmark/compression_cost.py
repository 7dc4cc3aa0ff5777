"""The rows `cpu`, `random` and `instructions` of `compression`."""

from __future__ import annotations

import statistics
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import replace
from random import Random

import cold_overhead
import trace_generators
import value_files
from cache_server import Cache
from cache_workload import Workload
from compression_cache import OFF, ON, Result, counters, limited_cache, workload_of
from compression_options import OPTION
from misses_results import MAIN_PERCENT
from misses_tables import line, verdict
from peers import Bench, in_turns
from value_files import Corpus

ROUNDS, SLICES = 3, 16
SLICE_REQUESTS = 1000   # for each second of --seconds
WARM_UP_REQUESTS = 50_000
INSTRUCTIONS_TARGET = 1.01
COUNTED_VALUE_BYTES = (64, 512)
COUNTED_ROUNDS = 2      # the lowest counts, because two processes of one program can differ by over 1%
HEADING = (f"CPU microseconds per request (a GET, and a SET after a miss); Zipf, memory for {MAIN_PERCENT}% of the "
           "data, no pipelining.\nmiss, compr., decompr.: per 100 requests. command: the ratio per GET or SET\n"
           + line("corpus", "on", "off", "miss on", "miss off", "compr.", "decompr.", "command", "ratio")
           + "  ratio by round")


def usage(cache: Cache) -> Counter[str]:
    """The server's work so far, in all threads. /proc counts CPU time only in hundredths of a second."""
    clock = ~cache.server.pid << 3 | 2  # clock_getcpuclockid(3), which Python lacks
    work = Counter(counters(cache))
    return Counter({name: work[name] for name in ("evicted_keys", "tarn_compressions", "tarn_decompressions")},
                   cpu_ns=time.clock_gettime_ns(clock))


def round_measure(bench: Bench, workload: Workload, starts: range, number: int) -> dict[str, Counter[str]]:
    """Warms up two new servers, and replays each slice on both. CPU time includes the pauses between a server's
    slices, so that deferred work counts."""
    with ExitStack() as stack:
        capacity_bytes = workload.capacity_bytes(MAIN_PERCENT)
        caches = {name: stack.enter_context(limited_cache(bench, name, capacity_bytes, bench.options.policy))
                  for name in in_turns([ON, OFF], number)}
        for cache in caches.values():
            cache.replay(workload, 0, starts.start)
        before = {name: usage(cache) for name, cache in caches.items()}
        misses: Counter[str] = Counter()
        for index, start in enumerate(starts):
            for name in in_turns(list(caches), index):
                misses[name] += caches[name].replay(workload, start, start + starts.step, pipelines=False)["misses"]
        return {name: usage(cache) - before[name] + Counter(misses=misses[name]) for name, cache in caches.items()}


def measure(bench: Bench, corpus: Corpus) -> Iterator[Result]:
    """Reports the median round. The warm-up first writes every key, the most popular one last."""
    keys, step = len(corpus.value_bytes), max(1, round(SLICE_REQUESTS * bench.seconds))
    count = SLICES * step
    ranks = trace_generators.ranks(Random(bench.options.seed), keys, WARM_UP_REQUESTS + count)
    workload = workload_of(corpus, corpus.name, [*reversed(range(keys)), *ranks])
    starts = range(keys + WARM_UP_REQUESTS, len(workload.requests), step)
    rounds = [round_measure(bench, workload, starts, number)
              for number in range(bench.options.rounds or (1 if bench.quick else ROUNDS))]
    ratios = [runs[ON]["cpu_ns"] / runs[OFF]["cpu_ns"] for runs in rounds]
    ratio = statistics.median_high(ratios)
    on, off = (rounds[ratios.index(ratio)][name] for name in (ON, OFF))
    events = (on["misses"], off["misses"], on["tarn_compressions"], on["tarn_decompressions"])
    per_command = ratio * (count + off["misses"]) / (count + on["misses"])
    print(line(corpus.name, on["cpu_ns"] / count / 1000, off["cpu_ns"] / count / 1000,
               *(f"{100 * event / count:.1f}" for event in events), per_command, ratio), "",
          *(f"{each:.3f}" for each in ratios), "" if on["evicted_keys"] else "(no evictions)", flush=True)
    yield {"ratio": ratio, "ratio_per_command": per_command, "requests": count, "rounds": rounds}


def random_measure(bench: Bench, corpus: Corpus) -> Iterator[Result]:
    """Like measure(), with incompressible values of the same sizes."""
    return measure(bench, value_files.randomized(corpus, bench.options.seed))


def instructions_measure(bench: Bench) -> Iterator[Result]:
    """Counts and judges the instructions of GET and SET against the server of --before."""
    before, off = cold_overhead.programs_of(bench)[:2]
    programs = [before, off, replace(off, name="on", command=f"{off.command} --{OPTION} yes")]
    print("\ninstructions: far below maxmemory\n" + line("command, option", "--before", "now", "ratio", "target"))
    for size in COUNTED_VALUE_BYTES:
        rounds = [cold_overhead.instructions(bench, programs, "--size", size)
                  for _ in range(bench.options.rounds or (1 if bench.quick else COUNTED_ROUNDS))]
        for command in cold_overhead.COMMANDS:
            counts = {program.name: min(each[command][program.name][0] for each in rounds) for program in programs}
            for setting in "off", "on":
                name, then, now = f"{command.upper()} {size} B, {setting}", counts["before"], counts[setting]
                print(line(name, round(then), round(now), now / then)
                      + verdict(bench, f"instructions ({name})", now / then, INSTRUCTIONS_TARGET), flush=True)
                yield {"row": "instructions", "case": name, "ratio": now / then, "before": then, "now": now}
