"""Finds what an interrupted run or a lost node left behind, and mends it."""

from __future__ import annotations

from contextlib import closing
from functools import partial
from typing import Callable, Container, Dict, List, NamedTuple, Sequence, Set, Tuple

from . import plan, site_layout
from .cluster import Cluster, living_shards
from .layout import moves_apart, spare_moves
from .link import DatabaseLink, NodeError, Refusal
from .members import replicate
from .move import set_slots, spread_with_keys
from .node import Node, brief_ranges

Slots = Dict[str, List[int]]    # by the ID of a node


class Step(NamedTuple):
    """One thing to do: what it is, and how."""

    text: str
    run: Callable[[], None]


def unfinished(cluster: Cluster) -> Tuple[List[plan.Move], Slots]:
    """Slots that an earlier run began to move, and nodes' marks of such a run that mean nothing any more.
    While a node with keys of a slot is away, marks of the slot stay."""
    owners = cluster.owners
    begun: Dict[int, Tuple[str, str]] = {}
    stale: Slots = {}
    for node in cluster.nodes.values():
        for slot, other in [*node.migrating.items(), *node.importing.items()]:
            gives = slot in node.migrating
            source, target = (node.id, _successor(cluster, other)) if gives else (owners[slot], node.id)
            if not source or owners[slot] != source or source == target:
                stale.setdefault(node.id, []).append(slot)
                continue
            if cluster.nodes[source].failed:
                continue
            known = target in cluster.nodes
            if not known or cluster.nodes[target].failed:
                target = _keeper(cluster, slot, source)
            if target:
                begun.setdefault(slot, (source, target))
            elif not known:
                stale.setdefault(node.id, []).append(slot)
    moves: Dict[Tuple[str, str], List[int]] = {}
    for slot in sorted(begun):
        moves.setdefault(begun[slot], []).append(slot)
    return [plan.Move(*pair, tuple(slots)) for pair, slots in moves.items()], stale


def _successor(cluster: Cluster, name: str) -> str:
    """A node that failed over is a replica when it is back."""
    return cluster.nodes[name].primary_id or name if name in cluster.nodes else name


def _keeper(cluster: Cluster, slot: int, owner: str) -> str:
    """Another primary that has keys of the slot, or nothing."""
    for shard in cluster.shards:
        if shard[0].id != owner and not shard[0].failed \
                and count_keys(cluster, shard[0], [slot])[0]:
            return shard[0].id
    return ""


def count_keys(cluster: Cluster, node: Node, slots: Sequence[int]) -> List[int]:
    """The node's keys in each of the slots, over all spread databases."""
    counts = [0] * len(slots)
    with closing(cluster.link(node)) as link:
        databases = spread_with_keys(link)
    for database in databases:
        with closing(DatabaseLink(node.address, cluster.access, database)) as link:
            answers = link.ask_each([("CLUSTER", "COUNTKEYSINSLOT", slot) for slot in slots])
        for answer in answers:
            if isinstance(answer, Refusal):
                raise NodeError(f"{node.address} cannot count its keys: {answer}")
        counts = [count + answer for count, answer in zip(counts, answers)]
    return counts


def steps(cluster: Cluster, stale: Slots) -> List[Step]:
    """All that can be mended without moving slots."""
    given = free_slots(cluster)
    placed = _new_replicas(cluster, set(given)) or _replicas_apart(cluster)
    return [
        *(Step(f"{cluster.nodes[name].address} clears the stale migration state of slots {brief_ranges(slots)}",
               partial(set_slots, cluster.link(cluster.nodes[name]), cluster.nodes[name], slots, "STABLE"))
          for name, slots in stale.items()),
        *(Step(f"{cluster.nodes[name].address} becomes the owner of {brief_ranges(slots)}",
               partial(cluster.link(cluster.nodes[name]).ask, "CLUSTER", "ADDSLOTS", *slots))
          for name, slots in given.items()),
        *placed,
    ]


def free_slots(cluster: Cluster) -> Slots:
    """Who becomes the owner of slots without one: the primary with most keys of it. Others are dealt in runs,
    to the primaries with fewest."""
    free = [slot for slot, owner in enumerate(cluster.owners) if not owner]
    holders = cluster.holders({})
    given: Slots = {}
    if not free or not holders:
        return given
    keys = {name: count_keys(cluster, cluster.nodes[name], free) for name in holders}
    if plan.ANCHOR in free:
        for name, counts in keys.items():
            counts[-1] += sum(cluster.nodes[name].whole_keys.values())
    empty = []
    for i, slot in enumerate(free):
        count, owner = max((counts[i], name) for name, counts in keys.items())
        if count:
            given.setdefault(owner, []).append(slot)
        else:
            empty.append(slot)
    holders[""] = plan.Holder(tuple(empty))
    for move in plan.drain(holders, "", cluster.keys):
        given.setdefault(move.target, []).extend(move.slots)
    return given


def _new_replicas(cluster: Cluster, busy: Set[str]) -> List[Step]:
    """Primaries that have nothing, and replicas of shards with several, go to shards that lack replicas in their site."""
    return [Step(f"{node.address} becomes a replica of {primary.address}",
                 partial(replicate, cluster, node, primary.id))
            for node, primary in (*spare_replicas(cluster, busy), *site_layout.repairs(cluster))]


def spare_replicas(cluster: Cluster, busy: Container[str] = ()) -> List[Tuple[Node, Node]]:
    """Nodes that can be spared, each with a primary that has no replica. Busy nodes, by their IDs, stay."""
    nodes = {node.place: node for node in cluster.nodes.values() if not node.failed}
    shards = living_shards(cluster)
    idle = [shard[0].place for shard in cluster.shards if len(shard) == 1 and shard[0].id not in busy
            and not shard[0].slots and not shard[0].keys and not shard[0].failed and not shard[0].is_standby]
    return [(nodes[place], shards[target][0])
            for place, target in spare_moves([[node.place for node in shard] for shard in shards],
                                             [shard[0].quorum for shard in shards], idle)]


def _replicas_apart(cluster: Cluster) -> List[Step]:
    """Replicas move, or two change places, where a shard would stop with one zone or host."""
    nodes = {node.place: node for node in cluster.nodes.values()}
    shards = living_shards(cluster)
    return [Step(f"{place.address} becomes a replica of {shards[target][0].address}, to spread the shards across hosts "
                 "and zones",
                 partial(replicate, cluster, nodes[place], shards[target][0].id))
            for place, target in moves_apart([[node.place for node in shard] for shard in shards],
                                             [shard[0].quorum for shard in shards])]
