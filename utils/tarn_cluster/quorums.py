"""Warnings about a write-quorum that a shard cannot satisfy, or that is still lowered. Pure functions."""

from __future__ import annotations

from typing import List, Sequence

from . import site_layout
from .cluster import Cluster, living_shards, local_nodes
from .node import Node, count_text
from .plan import Move

INTENDED_OPTION = "write-quorum-intended"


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


def intention_words(nodes: Sequence[Node], quorum: int) -> List[str]:
    """Returns the words of `config set` that record a write-quorum before it is overwritten, if all nodes can do that."""
    values = [(node.options or {}).get(INTENDED_OPTION, "") for node in nodes]
    return [INTENDED_OPTION, str(max([quorum, *map(int, values)]))] if all(values) else []


def attainable_quorum(cluster: Cluster) -> int:
    """Returns the highest write-quorum that all shards satisfy, or 0 if the topology may predate a recovery."""
    if any(node.warns("no_map") or node.warns("two_clusters") for node in cluster.nodes.values()):
        return 0
    return min(map(len, living_shards(cluster)), default=0)


def intended_quorum_notes(cluster: Cluster) -> List[str]:
    """Describes a write-quorum that `recover` has overwritten, once all shards have enough nodes again."""
    shards = living_shards(cluster)
    intended = max((int((node.options or {}).get(INTENDED_OPTION, 0)) for node in cluster.nodes.values()), default=0)
    quorum = min((_quorum_of(shard[0]) for shard in shards), default=0)
    if not quorum < intended <= attainable_quorum(cluster):
        return []
    return [f"Note: write-quorum was lowered from {intended} to {quorum}, and every shard has enough nodes again. Set "
            f"{INTENDED_OPTION} to 0 to keep it, or run: {cluster.suggest('config', 'set', 'write-quorum', intended)}"]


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
