"""Exact LRU and S3-FIFO with a capacity in bytes. Neither depends on a clock or pays for its own metadata.

A simulator takes the requested keys, each key's size, and the capacity. It returns the requests that missed, and the
number of resident keys at the end. A key that is larger than the cache is never stored.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Iterable, Sequence

SMALL_QUEUE_SHARE = 0.1
HITS_MAX = 3
PROMOTION_HITS = 2      # the default in the authors' simulator, libCacheSim


class Queue:
    """Keys from oldest to newest, and their total size."""

    def __init__(self, sizes: Sequence[int]) -> None:
        self.sizes = sizes
        self.keys: OrderedDict[int, None] = OrderedDict()
        self.size_bytes = 0

    def push(self, key: int) -> None:
        self.keys[key] = None
        self.size_bytes += self.sizes[key]

    def pop(self) -> int:
        key, _ = self.keys.popitem(last=False)
        self.size_bytes -= self.sizes[key]
        return key

    def remove(self, key: int) -> None:
        del self.keys[key]
        self.size_bytes -= self.sizes[key]


def lru(requests: Iterable[int], sizes: Sequence[int], capacity_bytes: int) -> tuple[list[int], int]:
    """Evicts the least recently used key."""
    queue, missed = Queue(sizes), []
    for key in requests:
        if key in queue.keys:
            queue.keys.move_to_end(key)
            continue
        missed.append(key)
        if sizes[key] <= capacity_bytes:
            queue.push(key)
        while queue.size_bytes > capacity_bytes:
            queue.pop()
    return missed, len(queue.keys)


def s3_fifo(requests: Iterable[int], sizes: Sequence[int], capacity_bytes: int) -> tuple[list[int], int]:
    """After Yang et al., "FIFO queues are all you need for cache eviction", SOSP 2023.

    A new key enters the small queue. From there it moves to the main queue if it had enough hits, and otherwise to
    the ghost queue, which stores no values. A miss on a ghost enters the main queue directly. The main queue
    reinserts its oldest key at the price of one hit.
    """
    small, main, ghost = Queue(sizes), Queue(sizes), Queue(sizes)
    small_bytes = capacity_bytes * SMALL_QUEUE_SHARE
    hits: dict[int, int] = {}   # of the resident keys
    missed = []

    def small_advance() -> None:
        oldest = small.pop()
        if hits.pop(oldest) >= PROMOTION_HITS:
            main.push(oldest)
            hits[oldest] = 0
        else:
            ghost.push(oldest)
            while ghost.size_bytes > capacity_bytes - small_bytes:
                ghost.pop()

    def main_advance() -> None:
        oldest = main.pop()
        if count := hits.pop(oldest):
            main.push(oldest)
            hits[oldest] = min(count, HITS_MAX) - 1

    for key in requests:
        if key in hits:
            hits[key] += 1
            continue
        missed.append(key)
        if sizes[key] > capacity_bytes:
            continue
        if is_ghost := key in ghost.keys:
            ghost.remove(key)
        while small.size_bytes + main.size_bytes + sizes[key] > capacity_bytes:
            if small.size_bytes >= small_bytes or not main.keys:
                small_advance()
            else:
                main_advance()
        (main if is_ghost else small).push(key)
        hits[key] = 0
    return missed, len(hits)
