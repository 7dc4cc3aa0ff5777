"""Plans where the nodes of a shard go when it gives up its last slot, and whether they can hold the data there.

The server makes such a primary a replica of another shard, and its replicas follow: src/node/cluster/cluster_claims.h.
`drain` and `remove` then place the replicas themselves. Changes no server.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Dict, Iterable, Iterator, List, Mapping, Optional, Sequence

from ..connection.link import NodeError
from ..model.cluster import Cluster
from ..model.node import Node, Place, named
from ..model.slots import Move
from .capacity_plans import Arrival, joining_shortages
from .layout import neediest_shard


def after_moves(cluster: Cluster, moves: Sequence[Move]) -> Cluster:
    """Returns a copy of the cluster in which these migrations have finished."""
    nodes = {name: replace(node) for name, node in cluster.nodes.items()}
    for move in moves:
        source, target = nodes[move.source], nodes[move.target]
        source.slots = tuple(sorted(set(source.slots) - set(move.slots)))
        target.slots = tuple(sorted({*target.slots, *move.slots}))
    return replace(cluster, nodes=nodes)


def shard_for(cluster: Cluster, place: Place, leaving: Iterable[str] = ()) -> str:
    """The ID of the primary that needs a copy there most. Nodes that leave do not count, by their IDs."""
    away = set(leaving)
    shards: Dict[str, List[Place]] = {
        shard[0].id: [node.place for node in shard
                      if not node.failed and node.id not in away and node.address != place.address]
        for shard in cluster.shards if shard[0].slots and shard[0].id not in away}
    if not shards:
        raise NodeError("cannot assign the replica: no other shard owns slots")
    return neediest_shard(place, shards)


def place_replicas(cluster: Cluster, moves: Sequence[Move], leaving: Node) -> Dict[str, str]:
    """Returns the new primary of each running replica of `leaving`, by node ID."""
    future = after_moves(cluster, moves)
    places = {}
    for node in future.nodes.values():
        if node.primary_id == leaving.id and not node.failed:
            places[node.id] = node.primary_id = shard_for(future, node.place, [leaving.id])
    return places


def _becomes_replica(node: Node) -> bool:
    """Whether the options of a primary let it join another shard after its last slot has left."""
    options = node.options or {}
    return options.get("cluster-allow-replica-migration") != "no" and options.get("cluster-rebalance-weight") != "0"


def _worst_case(cluster: Cluster, node: Node, primaries: Sequence[Node], arrivals: Mapping[str, Sequence[Arrival]]) -> List[str]:
    """Returns the warnings for the first of these shards whose data the node cannot hold."""
    for primary in primaries:
        if shortages := joining_shortages(cluster, primary, node, arrivals.get(primary.id, ())):
            condition = f"if {node.address} joins the shard of {primary.address}: " if len(primaries) > 1 else ""
            return [f"Warning: {condition}{shortage.text}." for shortage in shortages]
    return []


def plan_lines(cluster: Cluster, moves: Sequence[Move], arrivals: Mapping[str, Sequence[Arrival]], places: Mapping[str, str],
               removed: Optional[Node] = None) -> Iterator[str]:
    """Announces each node that changes its shard, and warns if it is too small. `places` comes from place_replicas(). The
    server chooses the shard of the other nodes by zones and hosts, so each remaining shard is possible. The `removed` node
    joins none."""
    future = after_moves(cluster, moves)
    owners = [cluster.nodes[shard[0].id] for shard in future.shards if shard[0].slots and not shard[0].failed]
    for primary, *replicas in cluster.shards:
        targets = {move.target for move in moves if move.source == primary.id}
        if not targets or future.nodes[primary.id].slots or primary is removed or not _becomes_replica(primary):
            continue
        followers = [node for node in replicas if not node.failed and node.id not in places]
        yield (f"{primary.address} gives up its last slot, and becomes a replica of "
               + (str(owners[0].address) if len(owners) == 1 else "another primary, which the cluster chooses")
               + (f". Its replicas follow: {named(node.address for node in followers)}." if followers else "."))
        likely_first = [node for node in owners if node.id in targets] + [node for node in owners if node.id not in targets]
        for node in (primary, *followers):
            yield from _worst_case(cluster, node, likely_first, arrivals)
    for name, primary_id in places.items():
        node, primary = cluster.nodes[name], cluster.nodes[primary_id]
        yield f"{node.address} becomes a replica of {primary.address}."
        yield from _worst_case(cluster, node, [primary], arrivals)
