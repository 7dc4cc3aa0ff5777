"""The rows `failover`, `restart` and `crash` of `misses`: does the policy keep what it has learned?

The event happens halfway through a trace. Only a short window after it is counted, because the rest of the trace
would hide a burst of misses.
"""

from __future__ import annotations

import contextlib
import statistics
import tempfile
import time
from collections.abc import Iterator

import replication
from cache_server import Cache, cache_start
from cache_workload import Workload
from misses_results import main_percent
from misses_tables import line, verdict
from peers import Bench
from server import STOP_SECONDS_MAX

EVENTS = ("failover", "restart", "crash")
NO_EVENT = "no event"
PERSISTENCE = ("--appendonly", "yes", "--save", "3600 1")   # as in the default configuration file
WINDOW_REQUESTS_PER_KEY = 5
PROMOTION_HEADROOM_BYTES = 64 << 20
PROMOTION_SECONDS = 0.2     # for the replica to free the buffers of its replication link
TARGET = 1.10


def fail_over(primary: Cache, replica: Cache, maxmemory: int) -> None:
    """Kills the primary, and promotes the replica with the same memory for data. A former replica has a higher
    baseline, which would cost a small cache more misses than anything that the policy forgets."""
    replication.catch_up(primary, replica)
    primary_bytes = primary.counted_bytes("mem_clients_normal")
    primary.server.process.kill()
    replica.ask("CONFIG", "SET", "maxmemory", str(maxmemory + PROMOTION_HEADROOM_BYTES))
    replica.ask("REPLICAOF", "NO", "ONE")
    time.sleep(PROMOTION_SECONDS)
    extra_bytes = replica.counted_bytes("mem_clients_normal") - primary_bytes
    replica.ask("CONFIG", "SET", "maxmemory", str(maxmemory + extra_bytes))


@contextlib.contextmanager
def cache_after(bench: Bench, workload: Workload, percent: float, event: str) -> Iterator[Cache]:
    """Replays the first half of the workload, causes the event, and yields the server that continues."""
    with tempfile.TemporaryDirectory(prefix="tarn-benchmark-") as directory, contextlib.ExitStack() as servers:
        def start(extra: tuple[str, ...], data_directory: str | None) -> Cache:
            options = (*PERSISTENCE, *bench.options.tarn_options, *extra)
            return servers.enter_context(
                cache_start(bench, bench.tarn, workload.capacity_bytes(percent), options, data_directory))

        primary = successor = start((), directory)
        maxmemory = primary.limit(bench.options.policy, workload.sizes)
        limit = ("--maxmemory", str(maxmemory), "--maxmemory-policy", bench.options.policy)
        if event == "failover":
            successor = start(limit, None)
            replication.attach(primary.server, successor)
        primary.replay(workload, stop=len(workload.requests) // 2)
        if event == "failover":
            fail_over(primary, successor, maxmemory)
        elif event != NO_EVENT:
            if event == "restart":
                primary.connection.sendall(b"SHUTDOWN\r\n")
            else:
                primary.server.process.kill()
            primary.server.process.wait(STOP_SECONDS_MAX)
            successor = start(limit, directory)
        yield successor


def ratios_measure(bench: Bench, workload: Workload, percent: float, events: list[str]) -> dict[str, float]:
    """Prints and returns the misses after each event, relative to those of an undisturbed server."""
    half, window, runs = len(workload.requests) // 2, 0, {}
    for event in (NO_EVENT, *events):
        with cache_after(bench, workload, percent, event) as cache:
            window = window or min(half, WINDOW_REQUESTS_PER_KEY * cache.key_count())
            runs[event] = cache.replay(workload, half, half + window)
    ratios = {event: max(runs[event]["misses"], 1) / max(runs[NO_EVENT]["misses"], 1) for event in events}
    keys = "/".join(str(measured["resident_keys"]) for measured in runs.values())
    print(f"{line(workload.trace, window, runs[NO_EVENT]['misses'], *ratios.values())}  {keys}", flush=True)
    return ratios


def run(bench: Bench, setups: list[tuple[Workload, float]], events: list[str]) -> None:
    """Measures each trace once: with the first of --sizes, and the main percentage of memory."""
    chosen_percent = main_percent(percent for _, percent in setups)
    workloads = [workload for workload, percent in setups if percent == chosen_percent]
    sizes = workloads[0].sizes
    print(f"\nmisses after an event against an undisturbed run; {sizes} sizes, memory for {chosen_percent:g}%\n"
          + line("trace", "requests", "misses", *events) + "  resident keys (undisturbed first)", flush=True)
    groups: dict[str, list[float]] = {}
    for workload in workloads:
        if workload.sizes == sizes:
            for event, ratio in ratios_measure(bench, workload, chosen_percent, events).items():
                groups.setdefault(f"{workload.group}, {event}", []).append(ratio)
    print("\n" + line("group, event", "geomean", "worst", "target"))
    for name, ratios in groups.items():
        print(line(name, statistics.geometric_mean(ratios), max(ratios))
              + verdict(bench, f"misses ({name})", max(ratios), TARGET), flush=True)
