"""The bytes that one key takes in a server's memory, files and log. Pure functions.

The constants follow src/core/store/entry.h, src/base/heap.h, src/base/structures/table.h and the default options.
tests/tarn_cluster/sizing_test.py compares the results with a real server.
"""

from __future__ import annotations

from typing import NamedTuple

TYPES = ("string", "hash", "list", "set", "zset")

# The heap's size classes: up to which size, and how far apart. Beyond them jemalloc has four for each doubling.
HEAP_CLASSES = ((32, 1), (256, 4), (512, 8), (2048, 64))
ENTRY_HEAD_BYTES = 6
ENTRY_WIDE_HEAD_BYTES = 12
SHORT_BYTES_MAX = 255
EXPIRY_BYTES = 5
BLOCK_BYTES_MIN = 16 * 1024
BLOCK_HEAD_BYTES = 16
ADDRESS_BYTES = 8
TABLE_ELEMENT_BYTES = 9
LARGE_HEAD_BYTES = 64           # what the entry of a large collection points to
ORDER_ELEMENT_BYTES = 7.5       # a large sorted set has the members' addresses in the order of their scores
SCORE_BYTES = 8
PACK_HEAD_BYTES = 7
PACK_ELEMENTS_MAX = {"hash": 512, "set": 128, "zset": 128}
PACK_VALUE_BYTES_MAX = 64
PACK_LIST_BYTES_MAX = 8192
PACK_SCORE_BYTES = 10           # of a time in milliseconds
LIST_SLACK = 1.05               # of the nodes of a large list
SHAPE_ADDRESS_BYTES = 6
SHAPE_FIELDS_MAX = 128
STORED_EXPIRY_BYTES = 8
EFFECT_HEAD_BYTES = 5


class Key(NamedTuple):
    """The average key. The value's bytes are those of a string, or of one element of a collection."""

    type: str
    name_bytes: int
    value_bytes: int
    elements: int
    field_bytes: int
    has_expiry: bool


def _allocated(size: float) -> int:
    """The size class that holds so many bytes."""
    size = int(size)
    step = next((step for most, step in HEAP_CLASSES if size <= most), 1 << max((size - 1).bit_length() - 3, 0))
    return -(-size // step) * step


def _counted(size: int) -> int:
    """Bytes with a varint for their length before them."""
    return size + max(-(-size.bit_length() // 7), 1)


def _packed(size: int) -> int:
    """An element of a list pack, with its length before and behind it."""
    return _counted(size + (1 if size < 64 else 2 if size < 4096 else 5))


def _pack_bytes(key: Key) -> int:
    """A collection as one list pack."""
    beside = {"hash": _packed(key.field_bytes), "zset": PACK_SCORE_BYTES}.get(key.type, 0)
    return PACK_HEAD_BYTES + key.elements * (_packed(key.value_bytes) + beside)


def _is_pack(key: Key) -> bool:
    if key.type == "list":
        return _pack_bytes(key) <= PACK_LIST_BYTES_MAX
    longest = max(key.value_bytes, key.field_bytes if key.type == "hash" else 0)
    return key.elements <= PACK_ELEMENTS_MAX[key.type] and longest <= PACK_VALUE_BYTES_MAX


def _element_bytes(key: Key) -> int:
    """An element of a large collection: its name and its value."""
    beside = {"hash": _counted(key.field_bytes), "zset": _counted(SCORE_BYTES)}.get(key.type, 1)
    return _counted(key.value_bytes) + beside


def _entry_bytes(key: Key, content_bytes: int) -> int:
    is_wide = key.name_bytes > SHORT_BYTES_MAX
    head = ENTRY_WIDE_HEAD_BYTES if is_wide else ENTRY_HEAD_BYTES + (content_bytes > SHORT_BYTES_MAX)
    expiry = (STORED_EXPIRY_BYTES if is_wide else EXPIRY_BYTES) if key.has_expiry else 0
    return _allocated(head + expiry + key.name_bytes + content_bytes) + TABLE_ELEMENT_BYTES


def memory_bytes(key: Key) -> float:
    """The key's part of used_memory. Hashes are taken to have the same names of fields."""
    if key.type == "string":
        if key.value_bytes < BLOCK_BYTES_MIN:
            return _entry_bytes(key, key.value_bytes)
        return _entry_bytes(key, ADDRESS_BYTES) + _allocated(BLOCK_HEAD_BYTES + key.value_bytes)
    if _is_pack(key):
        if key.type == "hash" and key.elements <= SHAPE_FIELDS_MAX:
            return _entry_bytes(key, SHAPE_ADDRESS_BYTES + key.elements * (_packed(key.value_bytes) - 1))
        return _entry_bytes(key, _pack_bytes(key))
    head = _entry_bytes(key, ADDRESS_BYTES) + LARGE_HEAD_BYTES
    if key.type == "list":
        return head + _pack_bytes(key) * LIST_SLACK
    order = ORDER_ELEMENT_BYTES if key.type == "zset" else 0
    # In memory a member has no byte for the length of its score.
    element = _allocated(_element_bytes(key) - (key.type != "hash"))
    return head + key.elements * (element + TABLE_ELEMENT_BYTES + order)


def file_bytes(key: Key) -> int:
    """The key's part of a snapshot or of an RDB file, before compression."""
    head = 1 + _counted(key.name_bytes) + (STORED_EXPIRY_BYTES if key.has_expiry else 0)
    if key.type == "string":
        return head + _counted(key.value_bytes)
    return head + (_counted(_pack_bytes(key)) if _is_pack(key) else key.elements * _element_bytes(key))


def write_bytes(key: Key) -> int:
    """What the log takes for the write of a string, or of one element of a collection."""
    head = EFFECT_HEAD_BYTES + _counted(key.name_bytes)
    if key.type == "string":
        return head + _counted(key.value_bytes) + (STORED_EXPIRY_BYTES if key.has_expiry else 0)
    return head + _element_bytes(key)
