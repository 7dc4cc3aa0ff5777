"""The row `capacity` of `compression`: keys per byte of resident memory in a full cache."""

from __future__ import annotations

import statistics
import time
from collections.abc import Iterator

from cache_server import Cache
from cache_workload import Workload
from compression_cache import OFF, ON, Result, counters, limited_cache, workload_of
from misses import CAPACITY_BYTES_MIN
from misses_tables import line
from peers import Bench
from value_files import Corpus

# A policy that prefers small values would hold more keys without holding more data.
POLICY = "allkeys-lru"
FIRST_PERCENT = 15
# The share of the corpus that the compressing server holds at the end.
HELD_MIN, HELD_GOAL, HELD_MAX = 0.7, 0.8, 0.9
SETTLE_SECONDS = 0.2
HEADING = (f"capacity: full caches under {POLICY}. limit, resident: MiB above the empty server. mean: bytes of the "
           "values held.\nshrink: original bytes per compressed byte. ratio: keys per resident byte against the best "
           "peer\n" + line("corpus, server", "limit", "resident", "keys", "mean", "% compr.", "shrink", "ratio"))


def mean_held_bytes(cache: Cache, workload: Workload) -> float:
    """The mean size of the values that the server holds. Removes the memory limit."""
    cache.ask("CONFIG", "SET", "maxmemory", "0")
    keys = cache.server.ask("EVAL", "return table.concat(redis.call('KEYS', '*'), ' ')", "0").split()
    if not keys:
        raise RuntimeError(f"{workload.trace}: no value fits in {cache.capacity_bytes} bytes. Use a larger corpus")
    return statistics.fmean(workload.value_bytes[int(key, 16)] for key in keys)


def fill(bench: Bench, name: str, workload: Workload, capacity_bytes: int) -> dict[str, int]:
    """Writes each value once to a new server."""
    with limited_cache(bench, name, capacity_bytes, POLICY) as cache:
        cache.replay(workload)
        time.sleep(SETTLE_SECONDS)
        return {"resident_bytes": max(1, cache.server.rss_bytes() - cache.empty_rss_bytes), "keys": cache.key_count(),
                **counters(cache), "mean_value_bytes": round(mean_held_bytes(cache, workload))}


def largest_fill(bench: Bench, workload: Workload) -> tuple[int, dict[str, int]]:
    """Finds a large capacity that the compressed corpus still overfills, since fixed costs distort a small cache.
    Only the first attempt can raise the capacity, so the search ends."""
    capacity_bytes, held_min = workload.capacity_bytes(FIRST_PERCENT), HELD_MIN
    while capacity_bytes >= CAPACITY_BYTES_MIN:
        run = fill(bench, ON, workload, capacity_bytes)
        held = run["keys"] / len(workload.value_bytes)
        if held_min <= held <= HELD_MAX:
            return capacity_bytes, run
        capacity_bytes, held_min = round(capacity_bytes * HELD_GOAL / held), 0
    raise RuntimeError(f"{workload.trace}: the compressed values do not fill a cache. Use a larger corpus")


def ratios(runs: dict[str, dict[str, int]]) -> dict[str, float]:
    """Each server's keys per resident byte, relative to the best peer."""
    densities = {name: run["keys"] / run["resident_bytes"] for name, run in runs.items()}
    best = max(density for name, density in densities.items() if name not in (ON, OFF))
    return {name: density / best for name, density in densities.items()}


def measure(bench: Bench, corpus: Corpus) -> Iterator[Result]:
    """Fills all servers under the same limit."""
    peers = [peer.name for peer in bench.peers if not peer.command]
    if not peers:
        raise RuntimeError("the row capacity cannot use --peer. Set REDIS_SERVER or VALKEY_SERVER")
    workload = workload_of(corpus, corpus.name, range(len(corpus.value_bytes)))
    capacity_bytes, compressed = largest_fill(bench, workload)
    runs = {ON: compressed} | {name: fill(bench, name, workload, capacity_bytes) for name in (OFF, *peers)}
    for name, run in runs.items():
        size = run.get("tarn_compressed_bytes")
        saving = (f"{100 * run['tarn_compressed_keys'] / run['keys']:.1f}",
                  run["tarn_compressed_original_bytes"] / size) if size else ("-", "-")
        print(line(f"{corpus.name}, {name}", capacity_bytes / 2 ** 20, run["resident_bytes"] / 2 ** 20, run["keys"],
                   run["mean_value_bytes"], *saving, ratios(runs)[name]), flush=True)
    yield {"ratio": ratios(runs)[ON], "capacity_bytes": capacity_bytes, "runs": runs}
