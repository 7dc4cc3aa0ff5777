"""Warnings about plans that leave a shard with fewer nodes than its write-quorum. Pure functions."""

from __future__ import annotations

from typing import List, Sequence

from . import site_layout
from .cluster import Cluster, living_shards, local_nodes
from .node import Node, count_text
from .plan import Move


def move_warnings(cluster: Cluster, moves: Sequence[Move]) -> List[str]:
    """Names each shard that gets slots, but could not serve them."""
    targets = {move.target for move in moves}
    return [line for shard in cluster.shards if shard[0].id in targets
            for line in _warnings(local_nodes(shard), _quorum_of(shard[0]))]


def removal_warnings(cluster: Cluster, leaving: Node) -> List[str]:
    """Names the shard that needs this replica for its quorum, or as a standby copy."""
    if leaving.is_standby:
        return site_layout.removal_warnings(cluster, leaving)
    return [line for shard in living_shards(cluster) if shard[0].id == leaving.primary_id
            for line in _warnings([node for node in shard if node is not leaving], shard[0].quorum)]


def option_warnings(cluster: Cluster, value: str) -> List[str]:
    """Names each shard that is too small for this value of write-quorum."""
    return [line for shard in living_shards(cluster) if value.isdecimal() for line in _warnings(shard, int(value))]


def _quorum_of(primary: Node) -> int:
    """The cluster has not agreed on the quorum of a new node yet, so that node's option counts."""
    return int((primary.options or {}).get("write-quorum", primary.quorum))


def _warnings(shard: Sequence[Node], quorum: int) -> List[str]:
    count = sum(not node.failed for node in shard)
    if count >= quorum:
        return []
    return [f"Warning: the shard of {shard[0].address} will have {count_text(count, 'node')}, but write-quorum is "
            f"{quorum}. Its clients will get NOQUORUM errors until it has "
            f"{count_text(quorum - count, 'more replica')}."]
