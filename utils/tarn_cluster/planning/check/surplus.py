"""Advice about replicas that their shards do not need. The server chooses them (CLUSTER PLACEMENT). Pure functions."""

from __future__ import annotations

from typing import List

from ...model.capacity import capacity_is_worse, capacity_of
from ...model.cluster import Cluster, local_nodes
from ...model.node import Node, count_text
from ...model.writability import disk_problem
from ..placement import Safety, reassignments, safety_of, syncing_replicas


def _is_removable(cluster: Cluster, node: Node) -> bool:
    """Whether the shard's other members are in sync, can write, and hold the data as well as this replica. The server names a
    surplus replica by its zone and host alone."""
    shard = next(shard for shard in cluster.shards if node in shard)
    syncing = syncing_replicas(cluster)
    return all(other not in syncing and not other.problem and not disk_problem(other)
               and not capacity_is_worse(capacity_of(other), capacity_of(node))
               for other in local_nodes(shard) if other is not node)


def surplus_advice(cluster: Cluster, safety: Safety) -> str:
    """Returns how a shard gets rid of a replica that puts a zone or host at risk, or an empty string."""
    node = safety.stand_in or safety.surplus
    if not node or not safety.is_surplus_risky:
        return ""
    if safety.stand_in:
        return f"wait until the cluster releases the stand-in {node.address}, which needs all other nodes of the shard in sync"
    return cluster.suggest("remove", node.address) if _is_removable(cluster, node) else ""


def crowding_advice(cluster: Cluster, shard: List[Node], crowd: List[Node], where: str) -> str:
    """Returns how a shard comes to survive the loss of the zone or host that has the nodes in `crowd`. With a write quorum
    of W, a failover tolerates only W - 1 missing nodes, however large the shard is. So adding nodes may not be enough."""
    primary = shard[0]
    add = cluster.suggest("add", "HOST:PORT", "--as-replica-of", primary.address)
    if not 1 < primary.quorum <= len(crowd) or len(shard) <= primary.quorum:
        return f"start a node outside {where}, then run: {add}"
    leaver = next((node for node in reversed(crowd) if node is not primary and _is_removable(cluster, node)), None)
    if not leaver:
        return (f"a replica must leave {where}. First make sure that the shard's other nodes are in sync, can write, and "
                "have enough memory")
    remove = cluster.suggest("remove", leaver.address)
    reason = f"with write-quorum {primary.quorum}, one {where.split()[0]} may have only {count_text(primary.quorum - 1, 'node')} of a shard"
    if len(shard) - 1 > primary.quorum:
        return f"{reason}, so remove one: {remove}"
    return f"{reason}. Start a node in a {where.split()[0]} that has none of this shard, then run: {add} && {remove}"


def surplus_notes(cluster: Cluster) -> List[str]:
    """Names the surplus replicas that do no harm, and that no other shard needs."""
    if not cluster.placement:
        return []
    donors = {move.node.primary_id for move in reassignments(cluster)}
    notes = []
    for primary_id, safety in safety_of(cluster).items():
        if safety.is_surplus_risky or primary_id in donors or not cluster.nodes[primary_id].slots:
            continue
        primary = cluster.nodes[primary_id].address
        if safety.stand_in:
            notes.append(f"Note: the cluster will release the stand-in {safety.stand_in.address} from the shard of {primary}.")
        elif safety.surplus and _is_removable(cluster, safety.surplus):
            notes.append(f"Note: the shard of {primary} has more nodes than cluster-copies. Unless this is intended: "
                         + cluster.suggest("remove", safety.surplus.address))
    return notes
