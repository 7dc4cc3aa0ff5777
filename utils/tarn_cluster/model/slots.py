"""Hash slots, their owners and their migrations."""

from __future__ import annotations

import binascii
from typing import NamedTuple, Tuple

SLOTS = 16384
ANCHOR = SLOTS - 1              # its owner holds the unsharded databases


class Move(NamedTuple):
    """Slots that go from one primary to another; both are node IDs."""

    source: str
    target: str
    slots: Tuple[int, ...]


class Holder(NamedTuple):
    """A primary: its slots in order, and how large its share is beside others. 0: it keeps nothing."""

    slots: Tuple[int, ...]
    share: float = 1.0
    zone: str = ""
    fixed: Tuple[int, ...] = ()     # those of its slots that move only if it is to keep nothing


def slot_of(key: bytes) -> int:
    """The slot of a key: of its part in braces, if there is one."""
    first = key.find(b"{")
    last = key.find(b"}", first + 1)
    if 0 <= first < last - 1:
        key = key[first + 1:last]
    return binascii.crc_hqx(key, 0) % SLOTS
