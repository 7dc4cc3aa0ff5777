"""The capacity rule: whether a node can hold its data, and more data, without evicting keys or rejecting writes.

The functions that begin with capacity_ are those of src/core/store/capacity.h, which explains them. The others get
their input from INFO. capacity_plans.py applies the rule to the steps of a plan. Pure functions.
"""

from __future__ import annotations

import enum
import re
from dataclasses import dataclass, replace
from typing import Dict, Mapping, NamedTuple, Optional

from .node import Node

TOLERANCE_PART = 20     # equal machines differ in their limits, and equal data in its size, by up to this fraction
ESTIMATE_PART = 100     # the size of arriving data is known to this fraction of the limit
COMPRESSION_EXCESS_PART = 128       # of maxmemory, while a node looks for values to compress
SIZE_UNITS = {"": 1, "b": 1, "k": 10 ** 3, "m": 10 ** 6, "g": 10 ** 9, "kb": 1 << 10, "mb": 1 << 20, "gb": 1 << 30}


class Policy(enum.IntEnum):
    """What a node does at maxmemory."""

    REJECTS = 0
    EVICTS_VOLATILE = 1     # keys with a TTL, which are often sessions rather than a cache
    EVICTS_ANY = 2


class Fit(enum.IntEnum):
    """Data that fits only by compression or tiered storage is uncertain."""

    FITS = 0
    UNCERTAIN = 1
    EXCEEDED = 2


@dataclass(frozen=True)
class Capacity:
    """A node's limits and usage. The defaults describe a node of unknown size, which can hold anything."""

    limit_bytes: int = 0        # maxmemory; 0: unlimited or unknown
    policy: Policy = Policy.REJECTS
    compresses: bool = False
    used_bytes: int = 0         # the memory that counts toward maxmemory
    saved_bytes: int = 0        # by compression
    cold_bytes: int = 0         # of values in tiered storage
    cold_free_bytes: int = 0    # that tiered storage can still take
    free_disk_bytes: int = 0    # in `dir`; 0: unknown, or the node has no WAL on disk
    has_evicted: bool = False   # since startup


class Verdict(NamedTuple):
    """The result of the rule."""

    fit: Fit
    excess_bytes: int = 0       # above maxmemory, before any further compression or tiering
    # The step would leave the node unable to accept writes, or evict keys with a TTL from a node that is not evicting already.
    is_harmful: bool = False


# ---- the rule ----

def excess_over(size: int, limit: int) -> int:
    """Returns the part of the size above the limit."""
    return max(size - limit, 0)


def stored_bytes(node: Capacity) -> int:
    """Returns the node's usage of memory and tiered storage."""
    return node.used_bytes + node.cold_bytes


def is_evicting(node: Capacity) -> bool:
    """A node that evicted keys earlier, and has free memory again, does not count."""
    return node.has_evicted and node.used_bytes >= node.limit_bytes - node.limit_bytes // TOLERANCE_PART


def is_exceeded(node: Capacity, added_bytes: int) -> bool:
    """A node compresses and tiers its data before it exceeds maxmemory, so these means can absorb only the added data."""
    limit = node.limit_bytes
    if node.used_bytes > limit + limit // TOLERANCE_PART:
        return True
    available = excess_over(limit, node.used_bytes) + node.cold_free_bytes
    return not node.compresses and added_bytes > available + limit // ESTIMATE_PART


def is_smaller(node: Capacity, other: Capacity) -> bool:
    """Whether the node's limit is clearly lower than that of the other."""
    return other.limit_bytes == 0 or other.limit_bytes > node.limit_bytes + node.limit_bytes // TOLERANCE_PART


def capacity_judge(node: Capacity, added_bytes: int) -> Verdict:
    """Judges the node after it has received `added_bytes`. With 0, judges the data that it has."""
    excess = excess_over(node.used_bytes + added_bytes, node.limit_bytes)
    if node.limit_bytes == 0 or excess == 0:
        return Verdict(Fit.FITS)
    if not is_exceeded(node, added_bytes):
        return Verdict(Fit.UNCERTAIN, excess)
    return Verdict(Fit.EXCEEDED, excess,
                   node.policy == Policy.REJECTS or node.policy == Policy.EVICTS_VOLATILE and not is_evicting(node))


def capacity_arrival_bytes(source: Capacity, size: int, target: Capacity) -> int:
    """Returns the size on the target of data that takes `size` bytes of the source's memory and tiered storage."""
    if target.compresses or stored_bytes(source) == 0:
        return size
    return size + int(min(size / stored_bytes(source), 1.0) * source.saved_bytes)


def capacity_judge_copy(replica: Capacity, primary: Capacity) -> Verdict:
    """Judges a replica with a complete copy of the primary's data, which it may not have yet."""
    return capacity_judge(replica, missing_bytes(replica, primary))


def missing_bytes(replica: Capacity, primary: Capacity) -> int:
    """Returns how much of the primary's data the replica has yet to receive."""
    needed = capacity_arrival_bytes(primary, stored_bytes(primary), replica)
    present = stored_bytes(replica) + replica.saved_bytes
    return 0 if needed <= present + present // TOLERANCE_PART else needed - present


def capacity_loss_bytes(node: Capacity) -> int:
    """Returns how much of its data the node could not keep as a primary. Compression and tiered storage keep a node just
    at its limit, so a small excess of such a node is no loss."""
    verdict = capacity_judge(node, 0)
    can_shrink = node.compresses or node.cold_free_bytes > 0
    return 0 if can_shrink and verdict.fit != Fit.EXCEEDED else verdict.excess_bytes


def capacity_is_worse(node: Capacity, other: Capacity) -> bool:
    """Whether `node` would lose more of the same data than `other`. A full cache is always near its limit, so a small
    difference between nodes of the same size does not count."""
    tolerance = 0 if is_smaller(node, other) else node.limit_bytes // TOLERANCE_PART
    return capacity_loss_bytes(node) > capacity_loss_bytes(other) + tolerance


def capacity_lacks_disk(node: Capacity, added_bytes: int) -> bool:
    """Whether the node's WAL cannot take `added_bytes`."""
    return node.free_disk_bytes != 0 and added_bytes > node.free_disk_bytes


def capacity_consequence(node: Capacity) -> str:
    """Returns "evict keys" or "reject writes", for messages."""
    return "reject writes" if node.policy == Policy.REJECTS else "evict keys"


# ---- its input ----

def capacity_of(node: Node) -> Capacity:
    """Returns the capacity that a node's INFO describes. Tiered storage has free space only while it accepts values."""
    policy = node.info.get("maxmemory_policy", "")
    cold = node.number("tarn_cold_bytes")
    is_tiering = node.info.get("tarn_cold_status") == "ok"
    knows_disk = node.number("aof_enabled") and node.info.get("tarn_disk_free_bytes", "").isdecimal()
    return Capacity(
        limit_bytes=node.number("maxmemory"),
        policy=(Policy.REJECTS if policy == "noeviction" else
                Policy.EVICTS_VOLATILE if policy.startswith("volatile-") else Policy.EVICTS_ANY),
        compresses=bool(node.number("tarn_compression_enabled")),
        used_bytes=excess_over(node.number("used_memory"), node.number("mem_not_counted_for_evict")),
        saved_bytes=node.saved_bytes, cold_bytes=cold,
        cold_free_bytes=excess_over(node.number("tarn_cold_share_bytes"), cold) if is_tiering else 0,
        free_disk_bytes=max(node.number("tarn_disk_free_bytes"), 1) if knows_disk else 0,
        has_evicted=node.number("evicted_keys") > 0)


def compression_slack_bytes(node: Capacity) -> int:
    """Returns how far a node may exceed maxmemory although compression will make the data fit."""
    return node.limit_bytes // COMPRESSION_EXCESS_PART if node.compresses else 0


def without_data(node: Capacity, size: int) -> Capacity:
    """Returns the node after it has deleted `size` bytes of its data, in equal shares from memory and tiered storage."""
    share = min(size / max(stored_bytes(node), 1), 1.0)
    cold = int(share * node.cold_bytes)
    return replace(node, used_bytes=node.used_bytes - int(share * node.used_bytes), cold_bytes=node.cold_bytes - cold,
                   saved_bytes=node.saved_bytes - int(share * node.saved_bytes), cold_free_bytes=node.cold_free_bytes + cold)


def parse_size(text: str) -> Optional[int]:
    """Returns the bytes of a size as the server reads it, or None if it is invalid."""
    found = re.fullmatch(r"([0-9]+)([a-z]*)", text.lower())
    return int(found[1]) * SIZE_UNITS[found[2]] if found and found[2] in SIZE_UNITS else None


def parse_limit(node: Node, text: str) -> Optional[int]:
    """Returns the bytes that a value of maxmemory means on this node, or None if it is invalid."""
    if re.fullmatch("[0-9]+%", text):
        return (node.number("tarn_memory_limit") or node.number("total_system_memory")) * int(text[:-1]) // 100
    return parse_size(text)


def info_with(node: Node, options: Mapping[str, str]) -> Dict[str, str]:
    """Returns the node's INFO with the limits that these options set. The server rejects invalid values, so they are ignored."""
    info = dict(node.info)
    if (limit := parse_limit(node, options.get("maxmemory", ""))) is not None:
        info["maxmemory"] = str(limit)
    if "maxmemory-policy" in options:
        info["maxmemory_policy"] = options["maxmemory-policy"].lower()
    if (compresses := options.get("value-compression", "").lower()) in ("yes", "no"):
        info["tarn_compression_enabled"] = str(int(compresses == "yes"))
    if (size := parse_size(options.get("cold-size-max", ""))) is not None:
        info.update(tarn_cold_status="ok" if size else "off", tarn_cold_share_bytes=str(size // 3 * 2))
    return info
