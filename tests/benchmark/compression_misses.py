"""The row `misses` of `compression`: traces with the values of the corpora."""

from __future__ import annotations

import functools
from collections.abc import Iterator
from random import Random

import trace_files
from compression_cache import OFF, ON, Result, counters, limited_cache, workload_of
from misses import CAPACITY_BYTES_MIN, redis_measure
from misses_results import MAIN_PERCENT, REDIS_LFU, REDIS_LRU
from misses_tables import line
from peers import Bench
from value_files import Corpus

HEADING = (f"misses: percent of requests, with memory for {MAIN_PERCENT}% of the data (limit, in MiB). % keys: the "
           "sample of the trace's keys.\nfloor: misses with unlimited memory. ratio: compression on against the better "
           "Redis policy\n"
           + line("corpus, trace", "% keys", "limit", "floor", "on", "off", REDIS_LRU, REDIS_LFU, "ratio"))

keys_read = functools.lru_cache(maxsize=None)(trace_files.keys_read)


def sampled(requests: list[str], keys_max: int, seed: int) -> tuple[list[str], float]:
    """All requests for a random sample of the keys, and the sample's share of the keys. Unlike a prefix of the
    trace, a sample approximates its miss ratio (Waldspurger et al., "Efficient MRC Construction with SHARDS")."""
    keys = list(dict.fromkeys(requests))
    if len(keys) <= keys_max:
        return requests, 1
    chosen = set(Random(seed).sample(keys, keys_max))
    return [key for key in requests if key in chosen], keys_max / len(keys)


def measure(bench: Bench, corpus: Corpus) -> Iterator[Result]:
    """The traces are dealt out to the corpora of a group, since all combinations would take too long. Each corpus
    gets at least one."""
    options = bench.options
    for trace in options.trace[corpus.position % len(options.trace)::corpus.group_size]:
        requests, share = sampled(keys_read(trace, options.requests), len(corpus.value_bytes), options.seed)
        workload = workload_of(corpus, f"{corpus.name}, {trace.name}", requests)
        capacity_bytes, keys = workload.capacity_bytes(MAIN_PERCENT), len(workload.value_bytes)
        if capacity_bytes < CAPACITY_BYTES_MIN:
            print(f"{workload.trace}: skipped, because the cache would have less than {CAPACITY_BYTES_MIN // 1024} KiB")
            continue
        runs = {}
        for name in ON, OFF:
            with limited_cache(bench, name, capacity_bytes, options.policy) as cache:
                runs[name] = cache.replay(workload) | counters(cache)
        for name, policy in (REDIS_LRU, "allkeys-lru"), (REDIS_LFU, "allkeys-lfu"):
            runs[name] = redis_measure(bench, workload, capacity_bytes, policy)
        misses = {name: run["misses"] for name, run in runs.items()}
        ratio = misses[ON] / min(misses[REDIS_LRU], misses[REDIS_LFU])
        percents = (f"{100 * count / len(requests):.2f}" for count in (keys, *misses.values()))
        print(line(workload.trace, round(100 * share), capacity_bytes / 2 ** 20, *percents, ratio), flush=True)
        yield {"ratio": ratio, "trace": trace.name, "key_share": share, "keys": keys, "requests": len(requests),
               "capacity_bytes": capacity_bytes, "runs": runs}
