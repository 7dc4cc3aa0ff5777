"""Prints the cases of `misses`, and judges each group of traces against the targets."""

from __future__ import annotations

import statistics
from typing import Optional

from misses_results import (CACHES, ESTIMATE, EXACT_LRU, MAIN_PERCENT, REDIS_LFU, REDIS_LRU, S3_FIFO, TARN, TARN_DOUBLE,
                            Case, grouped, mean_of_redis)
from peers import Bench

MEAN_TARGETS = {("mixed", MAIN_PERCENT): 0.80, ("equal", MAIN_PERCENT): 0.95}
WORST_TARGET = 1.02
ESTIMATE_TARGET_POINTS = 3
NAME_WIDTH = 36


def line(name: str, *cells: object) -> str:
    """A line of a table. Floats get three decimals."""
    return f"{name:<{NAME_WIDTH}}" + "".join(f"{cell:>10.3f}" if isinstance(cell, float) else f"{cell:>10}"
                                             for cell in cells)


def verdict(bench: Bench, name: str, result: float, target: Optional[float]) -> str:
    """The last two columns of a line that has a target."""
    return f"{target:>10.2f} {bench.judge(name, result, target):<6}" if target else ""


def label(name: str, case: Case) -> str:
    return f"{name}, {case.sizes}, {case.percent:g}%"


def cases_heading(policy: str) -> str:
    return (f"\nmisses in percent of requests; Tarn uses {policy}. of Redis, bytes: Tarn's misses and missed bytes "
            "against the better Redis policy.\nestimate: its error in points. keys: resident at the end\n"
            + line("trace, sizes, memory", *CACHES, "of Redis", "bytes", "estimate") + "  keys (Tarn/LRU/LFU)")


def case_line(case: Case) -> str:
    percents = (f"{case.miss_percent(cache):.2f}" if cache in case.runs else "-" for cache in CACHES)
    ratios = (case.of_redis(TARN, field) if REDIS_LRU in case.runs else "-" for field in ("misses", "missed_bytes"))
    error = f"{case.estimate_error():+.1f}" if TARN_DOUBLE in case.runs else "-"
    keys = (str(case.runs[cache]["resident_keys"]) for cache in (TARN, REDIS_LRU, REDIS_LFU) if cache in case.runs)
    return f"{line(label(case.trace, case), *percents, *ratios, error)}  {'/'.join(keys)}"


def means_print(bench: Bench, cases: list[Case]) -> None:
    print("\nTarn's misses against the simulations and the better Redis policy, geometric means (bytes: missed bytes "
          "against Redis)\n" + line("group, sizes, memory", "traces", EXACT_LRU, S3_FIFO, "bytes", "Redis", "target"))
    for group in grouped(cases, "group", "sizes", "percent"):
        first, mean = group[0], mean_of_redis(group)
        name = label(first.group, first)
        simulated = (mean / mean_of_redis(group, cache) for cache in (EXACT_LRU, S3_FIFO))
        print(line(name, len(group), *simulated, mean_of_redis(group, TARN, "missed_bytes"), mean)
              + verdict(bench, f"misses ({name})", mean, MEAN_TARGETS.get((first.sizes, first.percent))))


def worst_print(bench: Bench, cases: list[Case]) -> None:
    print("\nthe worst trace: Tarn's misses against the better Redis policy\n"
          + line("group, memory", "ratio", "target"))
    for group in grouped(cases, "group", "percent"):
        worst = max(group, key=Case.of_redis)
        name = f"{worst.group}, {worst.percent:g}%"
        print(line(name, worst.of_redis()) + verdict(bench, f"worst trace ({name})", worst.of_redis(), WORST_TARGET),
              label(worst.trace, worst))


def estimates_print(bench: Bench, cases: list[Case]) -> None:
    if any(TARN_DOUBLE not in case.runs for case in cases):
        print(f"\nestimate: not measured, because INFO stats has no {ESTIMATE}")
        return
    print("\nabsolute error of the estimated hit ratio with twice the memory, in percentage points\n"
          + line("group, memory", "mean", "worst", "target"))
    for group in grouped(cases, "group", "percent"):
        errors = [abs(case.estimate_error()) for case in group]
        worst = group[errors.index(max(errors))]
        name = f"{worst.group}, {worst.percent:g}%"
        print(line(name, statistics.mean(errors), max(errors))
              + verdict(bench, f"estimate ({name})", max(errors), ESTIMATE_TARGET_POINTS), label(worst.trace, worst))
