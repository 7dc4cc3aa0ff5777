"""Pushes about keys of a spread database. Each shard sends its own events and invalidations, in their order.
Pushes of different shards have no order among each other, and no invalidation joins keys of two shards."""

import binascii
import itertools
import re
from typing import Optional

from .arrangements import SLOTS, SPREAD
from .resp import Frame, frame_parse

HASH_TAG = re.compile(rb"[^{]*\{([^}]+)\}")
EVENT_CHANNEL = re.compile(rb"__key(space|event)@(\d+)__:(.*)", re.DOTALL)


def shard_of_key(key: bytes) -> int:
    """The number of the shard that has this key of database 0."""
    tag = HASH_TAG.match(key)
    slot = binascii.crc_hqx(tag.group(1) if tag else key, 0) % SLOTS
    return next(i for i in range(SPREAD.shards) if slot < (i + 1) * SLOTS // SPREAD.shards)


def invalidated_keys(frame: Frame) -> list[Frame]:
    """The keys that an invalidation names. Any other frame has none."""
    is_invalidation = (frame.children and frame.children[0].payload in (b"invalidate", b"message"))
    return list(frame.children[-1].children or []) if is_invalidation else []


def shard_of_push(frame: Optional[Frame]) -> Optional[int]:
    """The shard that sends this keyspace event or invalidation. None: the frame is neither."""
    if frame is None or not frame.children:
        return None
    if keys := invalidated_keys(frame):
        return shard_of_key(keys[0].payload)
    if frame.children[0].payload not in (b"message", b"pmessage"):
        return None
    event = EVENT_CHANNEL.fullmatch(frame.children[-2].payload)
    if event is None:
        return None
    if event.group(2) != b"0":
        return SPREAD.shards - 1   # The last shard has the whole databases.
    return shard_of_key(event.group(3) if event.group(1) == b"space" else frame.children[-1].payload)


def cut(frame: Frame) -> list[Frame]:
    """Cuts an invalidation into one for each shard. Any other frame stays as it is."""
    keys = sorted(invalidated_keys(frame), key=lambda key: shard_of_key(key.payload))
    pieces = []
    for _, group in itertools.groupby(keys, key=lambda key: shard_of_key(key.payload)):
        raws = [key.raw for key in group]
        head = frame.raw[:-len(frame.children[-1].raw)]
        pieces.append(frame_parse(head + b"*%d\r\n" % len(raws) + b"".join(raws), 0)[0])
    return pieces or [frame]


def order(frames: list[Optional[Frame]]) -> list[int]:
    """The indexes of the frames, with each row of pushes sorted by shard. Other frames keep their places."""
    shards = [shard_of_push(frame) for frame in frames]
    rows = itertools.groupby(range(len(frames)), key=lambda i: shards[i] is None)
    return [i for _, row in rows for i in sorted(row, key=lambda i: shards[i] or 0)]
