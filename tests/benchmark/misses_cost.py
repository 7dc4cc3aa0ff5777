"""The rows `cpu` and `memory` of `misses`: what the policy costs in a full cache, against Tarn's allkeys-lfu."""

from __future__ import annotations

import contextlib
import statistics
from collections.abc import Iterator

from cache_server import Cache, cache_start
from misses_tables import line, verdict
from peers import Bench, in_turns

REFERENCE_POLICY = "allkeys-lfu"
HISTORY = "tarn_eviction_history_bytes"
KEYS = 400_000
KEYS_MIN = 50_000       # in a smaller cache, the load generator's connections would evict too many keys
BYTES_PER_KEY = 100     # approximately, with the load generator's keys and 64-byte values
FILL_FACTOR = 2         # enough evictions to fill the history of evicted keys
HOT_SHARE = 0.25
HOT_MISS_SHARE_MAX = 0.002
HOT_ATTEMPTS_MAX = 30
UNIQUE_KEYS = 10 ** 11  # so many that practically every SET adds a key
# The targets are close to 1. Many short measurements cancel more of the machine's drift than a few long ones.
SLICES_PER_ROUND = 10
LOAD = ("--connections", 16, "--pipeline", 16, "--warmup", 0.02)

HIT_TARGET, SET_TARGET, MEMORY_TARGET_BYTES = 1.03, 1.15, 3


def memory_print(bench: Bench, cache: Cache, reference: Cache) -> None:
    """The extra memory that INFO reports, and as a cross-check the amount implied by the number of keys that fit."""
    keys, reference_keys = cache.key_count(), reference.key_count()
    print(f"\nextra memory per key: {keys:,} keys fit with {bench.options.policy}, {reference_keys:,} with "
          f"{REFERENCE_POLICY}\n" + line("according to", "bytes", "target"))
    results = {name: size / keys for name, size in cache.metrics("memory", HISTORY).items()}
    if not results:
        print(line(HISTORY, "-") + "  not in INFO memory")
    results["keys that fit"] = cache.capacity_bytes / keys - reference.capacity_bytes / reference_keys
    for name, size in results.items():
        print(line(name, size) + verdict(bench, f"bytes per key ({name})", size, MEMORY_TARGET_BYTES), flush=True)


def hot_keys_load(bench: Bench, cache: Cache, count: int) -> None:
    """Writes and reads the hot keys until the policy keeps them."""
    for attempt in range(HOT_ATTEMPTS_MAX):
        bench.fill(cache.server, "--command", "set", "--keys", count)
        result = bench.load(cache.server, *LOAD, "--keys", count, "--seconds", 0.2, "--seed", attempt + 1)
        if result["misses"] <= HOT_MISS_SHARE_MAX * result["sent"]:
            return
    raise RuntimeError(f"cannot measure hits: the server keeps evicting some of the {count} keys that are being read")


def pairs_measure(bench: Bench, caches: list[Cache], *words: object) -> Iterator[list[float]]:
    """Runs one load on the servers in turns. Yields their CPU times per command for each slice."""
    for number in range(SLICES_PER_ROUND):
        times = {cache: bench.load(cache.server, *LOAD, *words, "--seed", number + 1,
                                   "--seconds", bench.seconds / SLICES_PER_ROUND)["cpu_us"]
                 for cache in in_turns(caches, number)}
        yield [times[cache] for cache in caches]


def cpu_line(bench: Bench, name: str, pairs: list[list[float]], target: float) -> str:
    quartiles = statistics.quantiles(ours / theirs for ours, theirs in pairs)
    return (line(name, *map(statistics.median, zip(*pairs)), f"{quartiles[0]:.2f}-{quartiles[2]:.2f}", quartiles[1])
            + verdict(bench, f"CPU time ({name})", quartiles[1], target))


@contextlib.contextmanager
def full_caches(bench: Bench, keys: int, round_number: int) -> Iterator[list[Cache]]:
    """Overfills a server with the measured policy, and one with the reference policy. Each round needs new servers,
    because two identical processes can differ by several percent for as long as they run."""
    arguments = (bench, bench.tarn, keys * BYTES_PER_KEY, bench.options.tarn_options)
    with cache_start(*arguments) as first, cache_start(*arguments) as second:
        measured, reference = in_turns([first, second], round_number)
        for cache, policy in in_turns([(measured, bench.options.policy), (reference, REFERENCE_POLICY)], round_number):
            cache.limit(policy, "equal")
            bench.fill(cache.server, "--command", "set", "--prefix", "old:", "--keys", FILL_FACTOR * keys,
                       "--connections", 2)
        yield [measured, reference]


def run(bench: Bench) -> None:
    """Measures the selected rows. Memory needs only the first round."""
    keys = bench.keys or KEYS
    if keys < KEYS_MIN:
        raise RuntimeError(f"--keys must be at least {KEYS_MIN} for the rows cpu and memory")
    hot_keys, hits, sets = int(keys * HOT_SHARE), [], []
    for number in range(bench.rounds):
        with full_caches(bench, keys, number) as caches:
            if number == 0 and bench.wants_row("memory"):
                memory_print(bench, caches[0], caches[1])
            if not bench.wants_row("cpu"):
                return
            for cache in in_turns(caches, number):
                hot_keys_load(bench, cache, hot_keys)
            hits += pairs_measure(bench, caches, "--command", "get", "--keys", hot_keys)
            sets += pairs_measure(bench, caches, "--command", "set", "--keys", UNIQUE_KEYS)
    print(f"\nCPU time of {bench.options.policy} against {REFERENCE_POLICY} in microseconds; 64 B, pipeline 16")
    print(line("command", "policy", "LFU", "quartiles", "ratio", "target"))
    print(cpu_line(bench, "GET that hits", hits, HIT_TARGET))
    print(cpu_line(bench, "SET that evicts", sets, SET_TARGET), flush=True)
