"""The addition +search: indexed hashes that the clients write and search, and the comparison of the index with the keys."""

from __future__ import annotations

import itertools
import random
import struct
from typing import Any, Iterator

from tarn_cluster.connection.resp import Command
from tarn_cluster.connection.wire import Wire

INDEX = "documents"
BUSY_KEYS = [f"document:busy:{number}" for number in range(100)]
# These are written only between rounds, so the clients cannot repair what a mistake has done to their index entries.
QUIET_KEYS = [f"document:quiet:{number}" for number in range(100)]
KEYS = BUSY_KEYS + QUIET_KEYS
COLORS = ("red", "green", "blue")
WORDS = ("alpha", "bravo", "delta", "hotel", "oscar")
SIZE_MAX = 100
DIMENSIONS = 256    # the fewest with one-bit sketches
CREATE: Command = ("FT.CREATE", INDEX, "ON", "HASH", "PREFIX", 1, "document:", "SCHEMA", "color", "TAG", "size", "NUMERIC",
                   "title", "TEXT", "vector", "VECTOR", "HNSW", 6, "TYPE", "FLOAT32", "DIM", DIMENSIONS,
                   "DISTANCE_METRIC", "COSINE")


def _vector(source: random.Random) -> bytes:
    return struct.pack(f"<{DIMENSIONS}f", *(byte - 127.5 for byte in source.randbytes(DIMENSIONS)))


def _nearest(vector: bytes, count: int) -> Command:
    return "FT.SEARCH", INDEX, f"*=>[KNN {count} @vector $v]", "NOCONTENT", "PARAMS", 2, "v", vector, "DIALECT", 2


def _matching(query: str) -> Command:
    return "FT.SEARCH", INDEX, query, "NOCONTENT", "LIMIT", 0, len(KEYS)


def _write(key: str, source: random.Random) -> Command:
    return ("HSET", key, "color", source.choice(COLORS), "size", source.randrange(SIZE_MAX),
            "title", " ".join(source.sample(WORDS, 2)), "vector", _vector(source))


def requests(source: random.Random) -> Iterator[Command]:
    """Yields writes and searches. The number of documents stays bounded."""
    for _ in range(4):
        yield _write(source.choice(BUSY_KEYS), source)
    yield "DEL", source.choice(BUSY_KEYS)
    yield _nearest(_vector(source), 5)
    yield _matching(f"@color:{{{source.choice(COLORS)}}} {source.choice(WORDS)}")
    yield "FT.AGGREGATE", INDEX, "*", "GROUPBY", 1, "@color", "REDUCE", "SUM", 1, "@size"


def prepare(wire: Wire) -> None:
    """Writes the quiet documents for the next round, and sends each kind of request. All must succeed."""
    source = random.Random()
    wire.ask_in_turn([*(_write(key, source) for key in QUIET_KEYS), *requests(source)])


def has_index(wire: Wire) -> bool:
    """Whether the cluster has the definition."""
    return INDEX.encode() in wire.ask("FT._LIST")


def verify(wire: Wire) -> int:
    """Fails unless searches find what the keys contain. Returns the number of documents. Nobody may be writing."""
    values = wire.ask_in_turn([("HMGET", key, "color", "size", "title", "vector") for key in KEYS])
    found: dict[bytes, list[Any]] = {key.encode(): fields for key, fields in zip(KEYS, values) if fields[0] is not None}
    expected = [(_matching("*"), set(found))]
    for color, word in itertools.product(COLORS, WORDS):
        expected.append((_matching(f"@color:{{{color}}} {word}"), {
            key for key, fields in found.items() if fields[0] == color.encode() and word.encode() in fields[2]}))
    for low in range(0, SIZE_MAX, 20):
        expected.append((_matching(f"@size:[{low} ({low + 20}]"),
                         {key for key, fields in found.items() if low <= int(fields[1]) < low + 20}))
    expected += [(_nearest(fields[3], 1), {key}) for key, fields in found.items()]
    for (command, keys), reply in zip(expected, wire.ask_in_turn([command for command, _ in expected])):
        assert reply[0] == len(keys) and set(reply[1:]) == keys, f"{command[:3]} finds {reply}, but the keys are {keys}"
    return len(found)
