"""`misses`: how well an eviction policy uses memory, and what it costs. README.md has the results.

Each replay starts a new server, and all misses count. The data size is the sum over the distinct keys, with allocator
rounding and 48 bytes of overhead each. `maxmemory` is a share of that, plus the server's own memory after a warm-up, so
only the policy's memory per key costs capacity. Failovers, restarts and crashes happen halfway through a trace, and
misses are then counted for five requests per resident key.
"""

from __future__ import annotations

import json
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import cache_simulation
import misses_chart
import misses_cost
import misses_recovery
import misses_tables
import misses_tiered
import trace_files
import trace_generators
from cache_server import cache_start
from cache_workload import Workload
from misses_results import (ESTIMATE, EXACT_LRU, MAIN_PERCENT, RECENTLY_EVICTED, REDIS_LFU, REDIS_LRU, S3_FIFO, TARN,
                            TARN_DOUBLE, Case)
from peers import Bench
from server import Refused

PERCENTS = (1, MAIN_PERCENT, 50)
# In a smaller cache, changes in client buffers would decide the result.
CAPACITY_BYTES_MIN = 64 * 1024


def traces_read(options: Any) -> Iterator[tuple[str, str, list[str]]]:
    """The group, name and keys of each trace."""
    for group, files in (("tuning", options.trace), ("held-out", options.held_out)):
        for file in files:
            is_ambiguous = sum(other.name == file.name for other in files) > 1
            yield group, str(file.path) if is_ambiguous else file.name, trace_files.keys_read(file, options.requests)
    for name in options.generated:
        if name != "none":
            yield "generated", name, trace_generators.keys_generate(name, options.seed, options.requests)


def setups_choose(bench: Bench) -> list[tuple[Workload, float]]:
    """Each workload with each percentage of memory, except where the cache would be too small."""
    setups = []
    for group, name, keys in traces_read(bench.options):
        for sizes in bench.options.sizes:
            workload = Workload(group, name, sizes, keys)
            for percent in bench.options.percent or ([MAIN_PERCENT] if bench.quick else PERCENTS):
                if workload.capacity_bytes(percent) >= CAPACITY_BYTES_MIN:
                    setups.append((workload, percent))
                else:
                    print(f"skipped: {name}, {sizes} sizes: {percent:g}% of its {len(workload.footprints)} keys need "
                          f"less than {CAPACITY_BYTES_MIN // 1024} KiB")
    if not setups:
        raise RuntimeError("nothing to replay. Name a trace with more keys, or raise --requests or --percent")
    return setups


def tarn_measure(bench: Bench, workload: Workload, capacity_bytes: int) -> dict[str, float]:
    """Replays the workload on a new Tarn server."""
    with cache_start(bench, bench.tarn, capacity_bytes, bench.options.tarn_options) as cache:
        cache.limit(bench.options.policy, workload.sizes)
        return cache.replay(workload) | cache.metrics("stats", ESTIMATE, RECENTLY_EVICTED)


def redis_measure(bench: Bench, workload: Workload, capacity_bytes: int, policy: str, retries: int = 2) -> dict[str, int]:
    """Replays the workload on a new Redis server. In the smallest caches, Redis occasionally rejects a write."""
    try:
        with cache_start(bench, bench.redis, capacity_bytes) as cache:
            cache.limit(policy, workload.sizes)
            return cache.replay(workload)
    except Refused as error:
        if retries == 0 or "-OOM" not in str(error):
            raise
        print(f"repeated: {error}")
        return redis_measure(bench, workload, capacity_bytes, policy, retries - 1)


def others_measure(bench: Bench, workload: Workload, capacity_bytes: int) -> dict[str, dict[str, int]]:
    """Replays the workload on Redis and on the simulators."""
    runs = {name: redis_measure(bench, workload, capacity_bytes, policy)
            for name, policy in ((REDIS_LRU, "allkeys-lru"), (REDIS_LFU, "allkeys-lfu"))}
    for name, simulate in ((EXACT_LRU, cache_simulation.lru), (S3_FIFO, cache_simulation.s3_fifo)):
        missed, resident_keys = simulate(workload.requests, workload.footprints, capacity_bytes)
        runs[name] = {"misses": len(missed), "missed_bytes": sum(workload.value_bytes[key] for key in missed),
                      "resident_keys": resident_keys}
    return runs


def case_measure(bench: Bench, workload: Workload, percent: float) -> Case:
    """Runs all caches that the selected rows need, one right after the other."""
    capacity_bytes = workload.capacity_bytes(percent)
    runs = {TARN: tarn_measure(bench, workload, capacity_bytes)}
    if bench.wants_row("replay"):
        runs |= others_measure(bench, workload, capacity_bytes)
    if bench.wants_row("estimate") and ESTIMATE in runs[TARN]:
        runs[TARN_DOUBLE] = tarn_measure(bench, workload, 2 * capacity_bytes)
    return Case(workload.group, workload.trace, workload.sizes, percent, len(workload.requests),
                len(workload.footprints), capacity_bytes, runs)


def replays_run(bench: Bench, setups: list[tuple[Workload, float]]) -> None:
    """The rows `replay` and `estimate`. Writes the raw results and the chart to the --output directory."""
    options, cases = bench.options, []
    path = Path(options.output) / "misses.jsonl"
    path.parent.mkdir(parents=True, exist_ok=True)
    settings = {"date": time.strftime("%Y-%m-%d"), "policy": options.policy, "tarn_options": options.tarn_options,
                "redis": next((peer.name for peer in bench.peers if peer.binary == bench.redis), "redis"),
                "seed": options.seed}
    print(misses_tables.cases_heading(options.policy), flush=True)
    with open(path, "w", encoding="utf-8") as results:
        print(json.dumps(settings), file=results)
        for workload, percent in setups:
            cases.append(case_measure(bench, workload, percent))
            print(json.dumps(cases[-1]._asdict()), file=results, flush=True)
            print(misses_tables.case_line(cases[-1]), flush=True)
    path.with_suffix(".svg").unlink(missing_ok=True)
    if bench.wants_row("replay"):
        misses_tables.means_print(bench, cases)
        misses_tables.worst_print(bench, cases)
        path.with_suffix(".svg").write_text(misses_chart.chart(settings, cases), encoding="utf-8")
    if bench.wants_row("estimate"):
        misses_tables.estimates_print(bench, cases)
    print(f"\nResults are saved in {path.parent}", flush=True)


def run(bench: Bench) -> None:
    """Measures all rows, or those of --rows."""
    wants_replays = bench.wants_row("replay") or bench.wants_row("estimate")
    events = [event for event in misses_recovery.EVENTS if bench.wants_row(event)]
    setups = setups_choose(bench) if wants_replays or events or bench.wants_row("tiered") else []
    if wants_replays:
        replays_run(bench, setups)
    if events:
        misses_recovery.run(bench, setups, events)
    if bench.wants_row("tiered"):
        misses_tiered.run(bench, setups)
    if bench.wants_row("cpu") or bench.wants_row("memory"):
        misses_cost.run(bench)
