"""The row `tiered` of `misses`: how often each policy makes a command wait for tiered storage."""

from __future__ import annotations

import statistics

from cache_server import cache_start
from cache_workload import Workload
from misses_results import main_percent
from misses_tables import line
from peers import Bench

REFERENCE_POLICIES = ("allkeys-lru", "allkeys-lfu")
OPTIONS = ("--appendonly", "yes", "--cold-size-max", "4gb")
COLD_KEY_BYTES = 64     # Keys stay in memory, in addition to the capacity for values.
HITS, SPILLS = "tarn_cold_hits", "tarn_cold_spills"


def policy_measure(bench: Bench, workload: Workload, percent: float, policy: str) -> dict[str, float]:
    """Replays the workload, and returns the numbers of values that came from disk and went there."""
    capacity_bytes = workload.capacity_bytes(percent) + COLD_KEY_BYTES * len(workload.footprints)
    with cache_start(bench, bench.tarn, capacity_bytes, (*OPTIONS, *bench.options.tarn_options)) as cache:
        cache.limit(policy, workload.sizes)
        cache.replay(workload)
        return cache.metrics("everything", HITS, SPILLS)


def run(bench: Bench, setups: list[tuple[Workload, float]]) -> None:
    """Compares the policy with the reference policy that needs fewer reads, at the main percentage of memory."""
    chosen_percent = main_percent(percent for _, percent in setups)
    print(f"\nvalues read from tiered storage, with memory for {chosen_percent:g}%; reads and writes against the better "
          "of LRU and LFU\n" + line("trace, sizes", "policy", "LRU", "LFU", "reads", "writes"), flush=True)
    groups: dict[str, list[list[float]]] = {}
    for workload in (workload for workload, percent in setups if percent == chosen_percent):
        ours, *others = (policy_measure(bench, workload, chosen_percent, policy)
                         for policy in (bench.options.policy, *REFERENCE_POLICIES))
        best = min(others, key=lambda counts: counts[HITS])
        ratios = [max(ours[name], 1) / max(best[name], 1) for name in (HITS, SPILLS)]
        groups.setdefault(f"{workload.group}, {workload.sizes}", []).append(ratios)
        print(line(f"{workload.trace}, {workload.sizes}", *(int(counts[HITS]) for counts in (ours, *others)), *ratios),
              flush=True)
    print("\n" + line("geometric mean", "reads", "writes"))
    for name, rows in groups.items():
        print(line(name, *map(statistics.geometric_mean, zip(*rows))), flush=True)
