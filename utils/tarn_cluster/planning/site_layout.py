"""Assigns standby nodes to shards, and checks that a plan leaves each shard a standby copy. Pure functions."""

from __future__ import annotations

from typing import List, Sequence, Tuple

from ..connection.link import NodeError
from ..model.cluster import Cluster
from ..model.node import DEFAULT_SITE, Node, count_text
from ..model.sites import standby_shards
from ..model.slots import Move
from .layout import neediest_shard


def joins_standby(cluster: Cluster, node: Node) -> bool:
    """Whether a new node will be in the standby site. Raises NodeError if its cluster-site does not fit."""
    home, standby = cluster.sites.home, cluster.sites.standby
    if node.site not in (home, standby):
        if standby or node.site == DEFAULT_SITE:
            raise NodeError(f"{node.address} is in site {node.site}, which this cluster does not have. Restart it with "
                            f"cluster-site {' or '.join(filter(None, (home, standby)))}")
    return node.site != home


def assign(cluster: Cluster, nodes: Sequence[Node]) -> List[Tuple[Node, Node]]:
    """Returns a primary for each unassigned standby node, so that the shards get equal numbers of them."""
    shards = {shard[0].id: [node.place for node in shard if not node.failed] for shard in cluster.shards if shard[0].slots}
    if nodes and not shards:
        raise NodeError("cannot assign a standby node: no shard owns slots")
    pairs = []
    for node in sorted(nodes, key=lambda node: (node.zone, node.address)):
        primary_id = neediest_shard(node.place, shards)
        shards[primary_id].append(node.place)
        pairs.append((node, cluster.nodes[primary_id]))
    return pairs


def repairs(cluster: Cluster) -> List[Tuple[Node, Node]]:
    """Returns standby nodes with their new primaries: the idle nodes, or else surplus nodes for shards with too few."""
    shards = standby_shards(cluster)
    if not shards or cluster.sites.is_switching:
        return []
    if idle := [node for node, *replicas in cluster.shards
                if node.is_standby and not (replicas or node.slots or node.keys or node.failed)]:
        return assign(cluster, idle)
    surplus = [node for shard in shards for node in shard.candidates[shard.wanted:] if not node.failed and node.primary_id]
    gaps = sorted((size, shard.primary.id) for shard in shards if not shard.primary.failed
                  for size in range(len(shard.nodes), shard.wanted))
    return [(node, cluster.nodes[primary_id]) for node, (_, primary_id) in zip(surplus, gaps)]


def removal_warnings(cluster: Cluster, leaving: Node) -> List[str]:
    """Describes what a shard loses with this standby node."""
    for shard in standby_shards(cluster):
        if shard.primary.id == leaving.primary_id and len(shard.nodes) <= shard.wanted:
            effect = ("A promotion would lose these slots" if len(shard.nodes) == 1 else f"It should have {shard.wanted}")
            return [f"Warning: site {leaving.site} will have {count_text(len(shard.nodes) - 1, 'node')} for {shard.title}. "
                    f"{effect}."]
    return []


def check_moves(cluster: Cluster, moves: Sequence[Move], why_not_atomic: str) -> None:
    """Raises NodeError if the nodes would reject these slot migrations, or wait indefinitely for the standby site."""
    standby = cluster.sites.standby
    if not standby or not moves:
        return
    if why_not_atomic:
        raise NodeError(f"slots cannot be migrated key by key in a cluster with a standby site: {why_not_atomic}")
    if cluster.sites.is_switching or not any(node.is_complete for shard in standby_shards(cluster) for node in shard.nodes):
        return
    targets = {move.target for move in moves}
    for primary, *replicas in (shard for shard in cluster.shards if shard[0].id in targets):
        copies = [node for node in replicas if node.is_standby]
        if not copies:
            raise NodeError(f"{primary.address} needs a replica in site {standby} before it can receive slots. Name a node "
                            "of that site: " + cluster.suggest("add", primary.address, "--with-replica", "HOST:PORT"))
        if all("fail" in node.flags for node in copies):
            raise NodeError(f"the migration would wait for the unreachable standby nodes of {primary.address}. Restart or "
                            f"replace them. If all of site {standby} is down, you can run: " + cluster.suggest("site", "detach"))
