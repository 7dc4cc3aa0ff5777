"""A trace with a value size for each key: the input of both real and simulated caches."""

from __future__ import annotations

import hashlib
from array import array
from collections.abc import Sequence
from typing import Optional

from value_files import Corpus

SIZES = ("mixed", "equal")
MIXED_BYTES_MIN, MIXED_BYTES_MAX = 100, 10_000
# Near the mean of the mixed sizes. Tarn and Redis allocate it from the same size class.
EQUAL_BYTES = 2000
# Approximate overhead of a key in either server, inside and outside the value's allocation.
HEADER_BYTES, TABLE_BYTES = 16, 32


def mixed_bytes(key: str) -> int:
    """A log-uniform size that depends only on the key."""
    uniform = int.from_bytes(hashlib.blake2b(key.encode(), digest_size=4).digest(), "big") / 2 ** 32
    return round(MIXED_BYTES_MIN * (MIXED_BYTES_MAX / MIXED_BYTES_MIN) ** uniform)


def footprint_bytes(value_bytes: int) -> int:
    """The approximate memory of a key in a server. jemalloc has four size classes for each power of two."""
    size = value_bytes + HEADER_BYTES
    step = 1 << ((size - 1).bit_length() - 3)
    return (size + step - 1) // step * step + TABLE_BYTES


class Workload:
    """Keys are numbered in order of first use. The number is the index into `value_bytes` and `footprints`.
    With a corpus, each key has its own value of the corpus, and `sizes` applies only to a server's warm-up."""

    def __init__(self, group: str, trace: str, sizes: str, keys: Sequence[object],
                 corpus: Optional[Corpus] = None) -> None:
        self.group, self.trace, self.sizes, self.corpus = group, trace, sizes, corpus
        numbers: dict[object, int] = {}
        self.requests = array("I", (numbers.setdefault(key, len(numbers)) for key in keys))
        if corpus:
            assert len(numbers) <= len(corpus.value_bytes)
            self.value_bytes = corpus.value_bytes[:len(numbers)]
        else:
            self.value_bytes = [mixed_bytes(str(key)) if sizes == "mixed" else EQUAL_BYTES for key in numbers]
        self.footprints = [footprint_bytes(size) for size in self.value_bytes]
        self.records = array("I", (field for key in self.requests for field in (key, self.value_bytes[key])))

    def capacity_bytes(self, percent: float) -> int:
        """The memory for this share of the data."""
        return round(sum(self.footprints) * percent / 100)

    def encoded(self, start: int, stop: int) -> bytes:
        """A range of requests in the input format of replay.c."""
        return self.records[2 * start:2 * stop].tobytes()
