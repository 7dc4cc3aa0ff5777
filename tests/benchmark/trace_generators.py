"""Generated cache traces. The same seed gives the same requests."""

from __future__ import annotations

import itertools
from collections.abc import Iterator
from random import Random

REQUESTS = 80_000
ZIPF_KEYS = 20_000
ZIPF_EXPONENT = 0.9
PHASES = 4
SCAN_KEYS = 4_000
LOOP_KEYS = 10_000


def ranks(random: Random, key_count: int, request_count: int) -> list[int]:
    """Draws from a Zipf distribution. Rank 0 is the most popular."""
    weights = [(rank + 1) ** -ZIPF_EXPONENT for rank in range(key_count)]
    return random.choices(range(key_count), weights, k=request_count)


def zipf(random: Random) -> Iterator[str]:
    """Popularity never changes, which is the best case for LFU."""
    return map(str, ranks(random, ZIPF_KEYS, REQUESTS))


def scans(random: Random) -> Iterator[str]:
    """Zipf requests, interrupted by scans of keys that are never read again."""
    popular = zipf(random)
    for phase in range(PHASES):
        yield from itertools.islice(popular, (REQUESTS - PHASES * SCAN_KEYS) // (PHASES + 1))
        yield from (f"scan{phase}:{index}" for index in range(SCAN_KEYS))
    yield from popular


def loop(_: Random) -> Iterator[str]:
    """All keys in the same order, repeatedly, which is the worst case for LRU."""
    return map(str, itertools.cycle(range(LOOP_KEYS)))


def changing(random: Random) -> Iterator[str]:
    """Zipf requests for a working set that each phase replaces, which is the worst case for LFU."""
    for phase in range(PHASES):
        yield from (f"{phase}:{rank}" for rank in ranks(random, ZIPF_KEYS // PHASES, REQUESTS // PHASES))


GENERATORS = {"zipf": zipf, "scans": scans, "loop": loop, "changing": changing}


def keys_generate(name: str, seed: int, requests_max: int) -> list[str]:
    """The keys of the first requests. They include the seed, so that it also varies the value sizes."""
    return [f"{seed}:{key}" for key in itertools.islice(GENERATORS[name](Random(seed)), min(REQUESTS, requests_max))]
