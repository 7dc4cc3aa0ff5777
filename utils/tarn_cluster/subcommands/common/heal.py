"""Finds what an interrupted run or a lost node left behind, and mends it."""

from __future__ import annotations

import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial
from typing import Callable, Dict, List, NamedTuple, Optional, Sequence, Tuple

from ...connection.link import Address, DatabaseLink, Link, NodeError, Refusal
from ...model.cluster import READERS, Cluster, living_shards
from ...model.node import Node, brief_ranges, count_text, database_keys, named_fields, own_row, parse_info, read_peers
from ...model.slots import ANCHOR, SLOTS, Holder, Move
from ...planning import plan, sharding_choice
from ...planning.placement import EXCHANGE, FILL, Reassignment, Safety, reassignments, safety_of
from .members import replicate, wait_until
from .move import set_slots, spread_with_keys

Slots = Dict[str, List[int]]    # by the ID of a node


class Step(NamedTuple):
    """One thing to do: what it is, and how."""

    text: str
    run: Callable[[], None]
    reassignment: Optional[Reassignment] = None     # if the step gives a replica another primary


def unfinished(cluster: Cluster) -> Tuple[List[Move], Slots]:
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
    return [Move(*pair, tuple(slots)) for pair, slots in moves.items()], stale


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
    moves = reassignments(cluster, set(given))
    safeties = safety_of(cluster)
    return [
        *(Step(f"{cluster.nodes[name].address} clears the stale migration state of slots {brief_ranges(slots)}",
               partial(set_slots, cluster.link(cluster.nodes[name]), cluster.nodes[name], slots, "STABLE"))
          for name, slots in stale.items()),
        *(Step(f"{cluster.nodes[name].address} becomes the owner of {brief_ranges(slots)}",
               partial(cluster.link(cluster.nodes[name]).ask, "CLUSTER", "ADDSLOTS", *slots))
          for name, slots in given.items()),
        *(Step(_describe(move, safeties), partial(_reassign, cluster, moves, i), move) for i, move in enumerate(moves)),
    ]


def peer_warnings(cluster: Cluster) -> List[str]:
    """Warns of entries of cluster-peers that are outside the cluster and may have the real data. An unreachable peer
    matters only if slots are about to be assigned."""
    def warning(peer: Address) -> str:
        try:
            with closing(Link(peer, cluster.access)) as other:
                if own_row(other).id in cluster.nodes:
                    return ""
                keys = sum(database_keys(parse_info(other.text("INFO", "keyspace"))).values())
        except NodeError:
            return f"Warning: the peer {peer} cannot be read, and may have keys of the unassigned slots." if assigns else ""
        return (f"Warning: the peer {peer} has {count_text(keys, 'key')} outside this cluster, which `heal` does not "
                "import. Decide which data to keep before clients write to both.") if keys else ""
    if not cluster.asked or not any(node.peers_state for node in cluster.nodes.values()):
        return []
    assigns = not all(cluster.owners)
    with closing(Link(cluster.asked, cluster.access)) as link, ThreadPoolExecutor(READERS) as readers:
        return list(filter(None, readers.map(warning, read_peers(link))))


def free_slots(cluster: Cluster) -> Slots:
    """Who becomes the owner of slots without one: the primary with most keys of it. Others are dealt in runs,
    to the primaries with fewest."""
    free = [slot for slot, owner in enumerate(cluster.owners) if not owner]
    holders = cluster.holders({})
    given: Slots = {}
    if not free or not holders:
        return given
    keys = {name: count_keys(cluster, cluster.nodes[name], free) for name in holders}
    if ANCHOR in free:
        for name, counts in keys.items():
            counts[-1] += sum(cluster.nodes[name].whole_keys.values())
    empty = []
    for i, slot in enumerate(free):
        count, owner = max((counts[i], name) for name, counts in keys.items())
        if count:
            given.setdefault(owner, []).append(slot)
        else:
            empty.append(slot)
    # A large gap without keys shows that a shard was lost, so the operator has chosen sharding.
    has_lost_shard = not given and SLOTS // 4 <= len(free) < SLOTS
    if sharding_choice.is_pending(cluster) and not has_lost_shard:
        holders = {name: holders[name] for name in given if holders[name].share} or sharding_choice.targets(cluster, holders)
    holders[""] = Holder(tuple(empty))
    for move in plan.drain(holders, "", cluster.keys):
        given.setdefault(move.target, []).extend(move.slots)
    return given


def _describe(move: Reassignment, safeties: Dict[str, Safety]) -> str:
    """Returns the text of a step, with a warning if the node's shard needs it for its quorum."""
    text = f"{move.node.address} becomes a replica of {move.primary.address}"
    if move.reason == FILL:
        return text
    text += ", to spread the shards across hosts and zones"
    if not safeties.get(move.node.primary_id, Safety("", "")).has_spare_copy:
        text += ". Warning: its shard will reject writes until the new replica has all data"
    return text


def _reassign(cluster: Cluster, moves: Sequence[Reassignment], index: int) -> None:
    """Makes one of the moves. The server's plan counts all running replicas as copies, so the move first waits for
    those that stay behind. A swap ends only when both of its replicas are in sync."""
    move = moves[index]
    if cluster.placement and move.reason != EXCHANGE and not move.node.is_standby:
        moved = {other.node.id for other in moves[:index + 1]}
        for node in (node for shard in living_shards(cluster) for node in shard[1:]):
            if node.primary_id == move.node.primary_id and node.id not in moved:
                _await_sync(cluster, node)
    replicate(cluster, move.node, move.primary.id)
    if cluster.placement and move.reason != FILL and all(later.reason != EXCHANGE for later in moves[index + 1:index + 2]):
        for half in (moves[index - 1], move) if move.reason == EXCHANGE else (move,):
            _await_sync(cluster, half.node)


def _await_sync(cluster: Cluster, node: Node) -> None:
    """Waits until the topology has the replica in sync. A full sync may take any time while it runs."""
    def is_in_sync() -> bool:
        rows = map(named_fields, named_fields(link.ask("CLUSTER", "SITES"))["nodes"])
        return any(row["id"].decode() == node.id and row["in-sync"] for row in rows)

    with closing(Link(cluster.asked or node.address, cluster.access)) as link, closing(cluster.link(node)) as own:
        while not is_in_sync():
            wait_until(f"{node.address} is in sync",
                       lambda: is_in_sync() or "master_sync_in_progress:1" in own.text("INFO", "replication"))
            time.sleep(0.1)
