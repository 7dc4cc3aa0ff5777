"""The caches and workloads that the rows of `compression` share."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Sequence
from typing import Any

from cache_server import Cache, cache_start
from cache_workload import Workload
from compression_options import OPTION
from peers import Bench
from value_files import Corpus

ON, OFF = "Tarn, compression on", "Tarn, compression off"
INFO_FIELDS = ("evicted_keys", "tarn_compressed_keys", "tarn_compressed_bytes", "tarn_compressed_original_bytes",
               "tarn_compression_dictionaries", "tarn_compressions", "tarn_decompressions")

Result = dict[str, Any]  # one line of compression.jsonl


def workload_of(corpus: Corpus, name: str, keys: Sequence[object]) -> Workload:
    """Requests in which each key has its own value of the corpus."""
    return Workload(corpus.group, name, "equal", keys, corpus)


@contextlib.contextmanager
def limited_cache(bench: Bench, name: str, capacity_bytes: int, policy: str) -> Iterator[Cache]:
    """Starts ON, OFF or the peer of this name. Compression is enabled after the empty server is measured, so that
    its dictionaries and buffers count as data."""
    peers = {peer.name: peer.binary for peer in bench.peers}
    extra = () if name in peers else bench.options.tarn_options
    with cache_start(bench, peers.get(name, bench.tarn), capacity_bytes, extra) as cache:
        cache.limit(policy, "equal")
        if name == ON:
            cache.ask("CONFIG", "SET", OPTION, "yes")
        yield cache


def counters(cache: Cache) -> dict[str, int]:
    """The INFO_FIELDS that the server has."""
    return {name: int(value) for section in ("memory", "stats")
            for name, value in cache.metrics(section, *INFO_FIELDS).items()}
