"""The bytes that one key takes in a server's memory, files and log. Pure functions.

The constants follow src/core/store/entry.h, src/base/heap.h, src/base/structures/table.h and the default options.
tests/tarn_cluster/sizing_test.py compares the results with a real server.
"""

from __future__ import annotations

import math
from typing import NamedTuple

TYPES = ("string", "hash", "list", "set", "zset", "json", "bloom")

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
JSON_PACK_PART = 0.8            # of a document's compact text: a pack has no quotes, commas or colons
JSON_PACK_BYTES_MAX = 4096
JSON_TREE_PART = 0.9            # the same for a large document, with its nodes
MODULE_FRAME_BYTES = 11         # the id and the opcodes in an RDB file
FILTER_HEAD_BYTES = 130
FILTER_STORED_HEAD_BYTES = 60
FILTER_ERROR_RATE = 0.01        # bf-error-rate
COLD_LOCATOR_BYTES = 12         # src/core/store/cold/
COLD_CHECKSUM_BYTES = 8
COLD_VALUE_BYTES_MIN = 64
COLD_ELEMENTS_MAX = 4096
COLD_COLLECTION_BYTES_MAX = 256 * 1024
COLD_DOCUMENT_BYTES_MAX = 8 << 20


class Key(NamedTuple):
    """The average key. The value's bytes are those of a string, of a document's text, or of one element of a
    collection. The elements of a Bloom filter are its capacity."""

    type: str
    name_bytes: int
    value_bytes: int
    elements: int
    field_bytes: int
    has_expiry: bool
    error_rate: float = FILTER_ERROR_RATE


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


def _filter_bytes(key: Key) -> int:
    """The bits of a Bloom filter. A filter that can grow begins with half of its error rate."""
    return math.ceil(key.elements * -math.log(key.error_rate / 2) / math.log(2) ** 2 / 64) * 8


def _document_bytes(key: Key) -> float:
    """The memory of a JSON document with short names and values."""
    pack_bytes = math.ceil(key.value_bytes * JSON_PACK_PART)
    if pack_bytes <= JSON_PACK_BYTES_MAX:
        return _entry_bytes(key, pack_bytes)
    return _entry_bytes(key, ADDRESS_BYTES) + LARGE_HEAD_BYTES + key.value_bytes * JSON_TREE_PART


def memory_bytes(key: Key) -> float:
    """The key's part of used_memory. Hashes are taken to have the same names of fields."""
    if key.type == "json":
        return _document_bytes(key)
    if key.type == "bloom":
        return _entry_bytes(key, ADDRESS_BYTES) + FILTER_HEAD_BYTES + _filter_bytes(key)
    if key.type == "string":
        if key.value_bytes < BLOCK_BYTES_MIN:
            return _entry_bytes(key, key.value_bytes)
        return _entry_bytes(key, ADDRESS_BYTES) + _allocated(BLOCK_HEAD_BYTES + key.value_bytes)
    return _collection_bytes(key)


def _collection_bytes(key: Key) -> float:
    """The memory of a hash, list, set or sorted set."""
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


def cold_memory_bytes(key: Key) -> int:
    """The key's part of used_memory while its value is on disk."""
    return _entry_bytes(key, COLD_LOCATOR_BYTES)


def cold_bytes(key: Key) -> int:
    """The value's part of tarn_cold_bytes, or 0 if such a value stays in memory."""
    if key.type == "string":
        size, stays = key.value_bytes, False
    elif key.type == "json":
        size = math.ceil(key.value_bytes * JSON_PACK_PART)
        stays = size > COLD_DOCUMENT_BYTES_MAX
    elif key.type == "bloom":
        size, stays = 0, True
    else:
        size = _pack_bytes(key) if _is_pack(key) else key.elements * _element_bytes(key)
        stays = key.elements > COLD_ELEMENTS_MAX or size > COLD_COLLECTION_BYTES_MAX
    return 0 if stays or size < COLD_VALUE_BYTES_MIN else size + COLD_CHECKSUM_BYTES


def file_bytes(key: Key) -> int:
    """The key's part of a snapshot or of an RDB file, before compression."""
    head = 1 + _counted(key.name_bytes) + (STORED_EXPIRY_BYTES if key.has_expiry else 0)
    if key.type == "string":
        return head + _counted(key.value_bytes)
    if key.type == "json":
        return head + MODULE_FRAME_BYTES + _counted(key.value_bytes)
    if key.type == "bloom":
        return head + FILTER_STORED_HEAD_BYTES + _filter_bytes(key)
    return head + (_counted(_pack_bytes(key)) if _is_pack(key) else key.elements * _element_bytes(key))


def write_bytes(key: Key) -> int:
    """What the log takes for the write of a string, of a whole document, or of one element or item."""
    head = EFFECT_HEAD_BYTES + _counted(key.name_bytes)
    if key.type == "string":
        return head + _counted(key.value_bytes) + (STORED_EXPIRY_BYTES if key.has_expiry else 0)
    if key.type == "json":
        return head + _counted(math.ceil(key.value_bytes * JSON_PACK_PART))
    return head + _element_bytes(key)
