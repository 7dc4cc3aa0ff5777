"""What each shard can survive, and which replicas should move. Tarn answers both with CLUSTER PLACEMENT. The rules of
layout.py serve Redis, and users who may not run that command."""

from __future__ import annotations

from collections import Counter
from typing import Container, Dict, List, NamedTuple, Optional

from ..model.cluster import Cluster, ask_placement, living_shards
from ..model.node import Node, named_fields
from . import site_layout
from .layout import closeness, moves_apart, spare_moves

FILL, SPREAD, EXCHANGE = "fill", "spread", "exchange"


class Reassignment(NamedTuple):
    """A node becomes a replica of a primary. An EXCHANGE is the second half of a swap."""

    node: Node
    primary: Node
    reason: str


class Safety(NamedTuple):
    """As in src/core/cluster/member/safety/shard_safety.h. The shard may also have a replica that it does not need."""

    weak_zone: str
    weak_host: str
    has_spare_copy: bool = True
    has_successor: bool = True
    surplus: Optional[Node] = None      # only an operator removes this one
    stand_in: Optional[Node] = None     # the cluster releases this one
    is_surplus_risky: bool = False      # the shard has a weak zone or host only because of that replica


def reassignments(cluster: Cluster, busy: Container[str] = ()) -> List[Reassignment]:
    """Returns the moves that `heal` makes. Empty primaries are used first, unless their IDs are in `busy`."""
    reply = ask_placement(cluster, busy) if cluster.placement and busy else cluster.placement
    if not reply:
        return _own_reassignments(cluster, busy)
    rows = [{name: value.decode() for name, value in named_fields(row).items()} for row in reply["moves"]]
    if not all({row["node"], row["primary"]} <= cluster.nodes.keys() for row in rows):
        return []
    return [Reassignment(cluster.nodes[row["node"]], cluster.nodes[row["primary"]], row["reason"]) for row in rows]


def _own_reassignments(cluster: Cluster, busy: Container[str]) -> List[Reassignment]:
    nodes = {node.place: node for node in cluster.nodes.values() if not node.failed}
    shards = living_shards(cluster)
    places, quorums = [[node.place for node in shard] for shard in shards], [shard[0].quorum for shard in shards]
    idle = [node.place for node in cluster.idle_nodes if node.id not in busy and not node.is_standby]
    fills = [(nodes[place], shards[target][0]) for place, target in spare_moves(places, quorums, idle)]
    return ([Reassignment(*pair, FILL) for pair in (*fills, *site_layout.repairs(cluster))]
            or [Reassignment(nodes[place], shards[target][0], SPREAD) for place, target in moves_apart(places, quorums)])


def safety_of(cluster: Cluster) -> Dict[str, Safety]:
    """Returns the safety of each living shard, by the ID of its primary."""
    told: Dict[str, Safety] = {}
    for row in map(named_fields, cluster.placement.get("shards", ())):
        zone, host, surplus, stand_in = (cluster.nodes.get(row.get(name, b"").decode())
                                         for name in ("weak-zone", "weak-host", "surplus", "stand-in"))
        told[row["primary"].decode()] = Safety(zone.zone if zone else "", host.address.host if host else "",
                                               bool(row["spare-copy"]), bool(row["successor"]), surplus, stand_in,
                                               bool(row.get("surplus-risk")))
    return {shard[0].id: told.get(shard[0].id) or _own_safety(shard) for shard in living_shards(cluster, includes_empty=True)}


def zone_warnings(cluster: Cluster, receivers: Container[str]) -> List[str]:
    """Returns a plan's warning for each of these primaries that gets its first slots, although one zone would stop its shard."""
    has_zones = len({node.zone for node in cluster.site_nodes(cluster.sites.home)}) > 1
    safeties = safety_of(cluster)
    return [f"Warning: the shard of {primary.address} would stop with zone {zone} down. See: {cluster.suggest('check')}"
            for primary, *replicas in living_shards(cluster, includes_empty=True)
            if has_zones and replicas and primary.id in receivers and not primary.slots and (zone := safeties[primary.id].weak_zone)]


def syncing_replicas(cluster: Cluster) -> List[Node]:
    """Returns one running replica of each shard that has any outside its in-sync set."""
    names = (named_fields(row)["syncing"].decode() for row in cluster.placement.get("shards", ()))
    return [cluster.nodes[name] for name in names if name in cluster.nodes]


def _own_safety(shard: List[Node]) -> Safety:
    close = closeness([node.place for node in shard], shard[0].quorum)
    zones, hosts = Counter(node.zone for node in shard), Counter(node.address.host for node in shard)
    return Safety(zones.most_common(1)[0][0] if close >= 4 else "",
                  hosts.most_common(1)[0][0] if close % 4 and len(zones) == 1 else "", len(shard) > shard[0].quorum)
