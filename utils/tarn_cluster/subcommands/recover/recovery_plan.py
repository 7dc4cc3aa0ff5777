"""Decides how to recover a cluster from its survivors, and describes what is lost. Pure functions."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Dict, Iterator, List, NamedTuple, Optional, Sequence, Tuple

from ...connection.link import NodeError
from ...connection.suggestion import suggest
from ...model.fence import COUNT_OPTION, Stage, stage_of
from ...model.node import Node, count_of, count_text, named, slot_ranges
from ...model.slots import ANCHOR
from ...model.writability import disk_problem, memory_shortage
from ...planning.check.findings_membership import EMPTY_OLD_NODES
from ...planning.check.trouble import either
from ...planning.layout import neediest_shard
from .recovery_sites import better_standby_error
from .survivors import Survivors, View, is_serving

# Options that require several nodes per shard, each with the number of nodes that its value does not count.
QUORUM_OPTIONS = {"write-quorum": 0, COUNT_OPTION: 1}
RESTART_FIRST = "first restart them with their data, and run the command again"


class Copy(NamedTuple):
    """A node's copy of its shard. A greater tuple is a better copy."""

    has_data: bool
    is_complete: bool           # no full sync is unfinished
    is_in_sync: bool
    history_epoch: int
    offset: int


@dataclass
class ShardPlan:
    """The future of one shard that owns slots."""

    primary: Node               # before the recovery
    nodes: List[Node]           # the members that stay, with the next primary first
    added: List[Node] = field(default_factory=list)
    copy: Optional[Copy] = None     # of the next primary, if the shard is down and has a survivor

    @property
    def members(self) -> List[Node]:
        """All nodes after the recovery, with the primary first."""
        return self.nodes + self.added

    @property
    def starts_empty(self) -> bool:
        """No survivor has any of the shard's data."""
        return not self.copy.has_data if self.copy else not self.nodes


class RecoveryPlan(NamedTuple):
    """All changes, in the order in which they are made."""

    seed: Optional[Node]        # receives CLUSTER OVERRIDE
    shards: List[ShardPlan]
    lost: List[Node]
    unowned: List[int]          # slots that go to the remaining primaries
    options: Dict[str, Tuple[int, str]]     # the old and the new value

    @property
    def damaged_slots(self) -> List[int]:
        """The slots of which no survivor has a complete copy."""
        damaged = [shard for shard in self.shards if shard.starts_empty or shard.copy and not shard.copy.is_complete]
        return sorted({*self.unowned, *(slot for shard in damaged for slot in shard.primary.slots)})


def make_plan(found: Survivors) -> RecoveryPlan:
    """Raises NodeError if recovery could split the cluster or abandon a running node."""
    if found.returned:
        raise _old_nodes_error(found)
    if fenced := next((view.node for view in found.views if view.node.fence), None):
        raise NodeError(f"{fenced.address} must be stopped first. It reports: {fenced.fence}" + (
            "" if "tarn_cluster_problem" in fenced.info else
            "\nIf that asks for `recover`, first restart the node with this version of Tarn, which says more precisely what is wrong."))
    if sum(view.leads for view in found.views) > 1 or any(view.node.warns("two_clusters") for view in found.views):
        for node in found.cluster.nodes.values():
            _require_disk(node, "must save the new cluster topology")
        if down := _missing_nodes(found, found.views):
            raise NodeError(either(f"the nodes form two separate clusters, and these nodes are down: {down}", RESTART_FIRST,
                                   "if they are permanently lost, add the address of a node of each cluster. If that does "
                                   "not help, back up the old cluster, stop it, and run the command again"))
        raise NodeError("the nodes form two separate clusters. Add the address of a node of each, and check that their "
                        f"cluster bus ports are reachable. If they still cannot be merged, {EMPTY_OLD_NODES}")
    for node in found.lost:
        witnesses = [view.node.address for view in found.views if view.hears(node.id)]
        if witnesses:
            raise NodeError(f"{node.problem}. However, {witnesses[0]} is still connected to that node. Stop the node, or "
                            "run this command on a machine that can reach it")
    shards = [_plan_shard(found, shard) for shard in found.cluster.shards if shard[0].slots]
    if not shards:
        raise NodeError("no node of this cluster owns slots, so there is nothing to recover. See: "
                        + found.cluster.suggest("check"))
    for shard in shards:
        _protect_standby(found, shard)
    seed = None if found.newest.leads else _choose_seed(found, shards)
    _place_newcomers(found, shards)
    _fill_quorums(found, shards)
    for node in (node for shard in shards for node in shard.added):
        _require_disk(node, "would join a shard")
    if not any(shard.members for shard in shards):
        raise NodeError("no surviving node can take the slots: add the address of an empty node")
    unowned = [slot for slot, owner in enumerate(found.cluster.owners) if not owner]
    unowned += [slot for shard in shards if not shard.members for slot in shard.primary.slots]
    return RecoveryPlan(seed, shards, found.lost, unowned, _lower_options(shards))


def _missing_nodes(found: Survivors, views: Sequence[View]) -> str:
    """Names the stopped nodes that these survivors need: primaries, and any possible voter while there is no leader."""
    ids, addresses = {view.node.id for view in found.views}, {view.node.address for view in found.views}
    rows = [row for view in views for row in view.rows.values()
            if row.id not in ids and row.address not in addresses and not row.is_standby
            and (row.slots or view.node.info.get("tarn_cluster_leader") not in ids)]
    primaries = {row.address for row in rows if row.slots}
    return named(f"{address} (primary)" if address in primaries else str(address)
                 for address in sorted({row.address for row in rows}))


def _old_nodes_error(found: Survivors) -> NodeError:
    """Returns the error for old nodes that cannot be merged. While nodes of the recovered cluster are down, the old
    nodes may have the only other copy of a shard, so emptying them is the last resort."""
    old, access = found.returned, found.cluster.access
    names = ", ".join(map(str, old))
    recovered = [view for view in found.views if view.node.address not in old and not view.node.warns("no_map")]
    if not (down := _missing_nodes(found, recovered)):
        return NodeError(f"these old nodes were removed as lost, and cannot rejoin with their data: {names}. To continue, "
                         f"{EMPTY_OLD_NODES}. Then run the command again")
    steps = ["stop the old cluster's clients, and save its data: " + suggest(view.node.address, access, "tarn-cluster", "backup", "DIR")
             for view in found.views if view.leads and view.node.address in old]
    steps += [f"{EMPTY_OLD_NODES}: {names}",
              "recover, and then run the restore command if one is printed: "
              + suggest(recovered[0].node.address, access, "tarn-cluster", "recover", *old)]
    return NodeError(either(f"old nodes have returned, but these nodes of the recovered cluster are down: {down}", RESTART_FIRST,
                            "only if they are permanently lost:", *(f"{i}. {step}" for i, step in enumerate(steps, 1))))


def _require_disk(node: Node, why: str) -> None:
    """Raises NodeError if a node that the plan needs cannot write."""
    if problem := disk_problem(node):
        raise NodeError(f"{problem}, but {why}. Free up disk space or repair the disk. To recover without that node and its "
                        "data, stop it. Then run the command again")


def _choose_seed(found: Survivors, shards: Sequence[ShardPlan]) -> Node:
    """Returns a node with the newest topology. A future primary is preferred: it is then present at the first election."""
    newest = found.newest
    voters = sum(view.node.number("tarn_cluster_is_voter") for view in found.views)
    # A survivor with an old topology may wrongly count itself as a voter.
    is_stuck = all(view.node.warns("no_majority") and newest.hears(view.node.id) for view in found.views)
    if not found.lost or 2 * voters > newest.node.number("tarn_cluster_voters") and not is_stuck:
        raise NodeError("most voters are running, but they have no leader. Check their server logs, and that each "
                        "cluster bus port is reachable")
    if not found.listed and newest.has_moved:
        raise NodeError(f"{newest.node.address} has a new address, so the other nodes may have moved too. List the "
                        "addresses of all surviving nodes, including this one")
    primaries = {shard.nodes[0].id for shard in shards if shard.nodes}
    seed = max((found.cluster.nodes.get(view.node.id, view.node) for view in found.views if view.version == newest.version),
               key=lambda node: (not disk_problem(node), node.id in primaries, node.address))
    _require_disk(seed, "has the newest cluster topology")
    if seed.info.get("tarn_cluster_leader"):
        raise NodeError(f"{seed.address} has not yet detected the loss of its leader. Wait a few seconds, and run the "
                        "command again")
    return seed


def _copy_of(found: Survivors, node: Node) -> Copy:
    """Rates a survivor's copy by the newest topology."""
    return rate_copy(node, node.id in found.newest.in_sync or not node.primary_id, found.shard_keys[node.id])


def rate_copy(node: Node, is_listed_in_sync: bool, keys: int) -> Copy:
    """An incomplete copy reports the offset 0. Without a WAL, a node may be empty only because it has restarted.
    A restored disk is not in sync, whatever the topology says."""
    offset = node.number("slave_repl_offset" if "slave_repl_offset" in node.info else "master_repl_offset")
    is_in_sync = is_listed_in_sync and not node.number("tarn_cluster_is_rolled_back")
    is_reliable = is_in_sync and offset > 0 and node.info.get("aof_enabled") != "0"
    return Copy(keys > 0 or is_reliable, offset > 0, is_in_sync,
                int(_history(node).partition(":")[0] or 0), offset)


def _history(node: Node) -> str:
    return node.info.get("tarn_log_history", "")


def _plan_shard(found: Survivors, shard: Sequence[Node]) -> ShardPlan:
    """Chooses the primary, and leaves out the nodes that cannot write. An intact shard elects its primary by itself."""
    running = [node for node in shard if not node.problem]
    nodes = [node for node in running if not disk_problem(node)]
    if not running or len(running if found.newest.leads else nodes) == len(shard):
        return ShardPlan(shard[0], running)
    if is_serving(shard[0]):
        _require_disk(shard[0], "is a primary")
        return ShardPlan(shard[0], nodes)
    copies = {node.id: _copy_of(found, node) for node in running}
    running.sort(key=lambda node: (copies[node.id], node in nodes, not memory_shortage(node)), reverse=True)
    # Within one history, a longer WAL contains a shorter one, whatever the in-sync set says.
    best = max((node for node in running if node is running[0] or _history(node) == _history(running[0]) != ""
                and copies[running[0].id].is_complete), key=lambda node: (copies[node.id].offset, node in nodes))
    _require_disk(best, f"has the best copy of slots {slot_ranges(shard[0].slots)}")
    return ShardPlan(shard[0], [best, *(node for node in running if node is not best and node in nodes)], copy=copies[best.id])


def _protect_standby(found: Survivors, shard: ShardPlan) -> None:
    """Raises NodeError if the shard has no in-sync copy left, and a standby node has a better one than the plan."""
    own = shard.copy
    if shard.nodes and (not own or own.has_data and own.is_complete and own.is_in_sync):
        return
    copies = [(_copy_of(found, node)._replace(is_in_sync=False), node) for node in found.standby
              if node.primary_id == shard.primary.id and not node.problem]
    if copies:
        best, node = max(copies, key=lambda pair: pair[0])
        if not own or best > own._replace(is_in_sync=False):
            raise better_standby_error(found, shard.primary, node)


def _spares(found: Survivors) -> List[Node]:
    """Returns the empty members of shards without slots. Replicas come first, because a primary takes its own along."""
    return [node for shard in sorted(found.cluster.shards, key=len) if not shard[0].slots
            for node in reversed(shard) if not node.problem and not node.keys and not disk_problem(node)]


def _place_newcomers(found: Survivors, shards: Sequence[ShardPlan]) -> None:
    """Returns emptied nodes to their old shards, and gives new nodes to the smallest shards. Nodes that joined in an
    interrupted run count as newcomers too."""
    by_primary = {shard.primary.id: shard for shard in shards}
    old_shards = {node.successor_id: by_primary.get(node.primary_id or node.id) for node in found.lost}
    unassigned = {shard[0].id for shard in found.cluster.shards if len(shard) == 1} | found.merged
    for node in sorted([*found.empty, *(node for node in _spares(found) if node.id in unassigned)],
                       key=lambda node: not old_shards.get(node.id)):
        if shard := old_shards.get(node.id):
            shard.added.append(node)
        elif node.id in found.listed | found.merged or node.id in old_shards and not node.peers_state:
            places = {shard.primary.id: [member.place for member in shard.members] for shard in shards}
            by_primary[neediest_shard(node.place, places)].added.append(node)


def _values(nodes: Sequence[Node], option: str) -> List[int]:
    """Returns the nodes' values of a quorum option, except those with which move-from-redis disables writes."""
    values = [count_of((node.options or {}).get(option, 0 if option == COUNT_OPTION else node.quorum)) for node in nodes]
    return [value for value in values if stage_of(value) == Stage.OPEN]


def _fill_quorums(found: Survivors, shards: Sequence[ShardPlan]) -> None:
    """Fills shards that are too small to accept writes: with spare nodes, then with surplus replicas of other shards."""
    nodes = [node for shard in shards for node in shard.members]
    needed = max([1, *(value + extra for option, extra in QUORUM_OPTIONS.items() for value in _values(nodes, option))])
    placed = {node.id for node in nodes}
    spares = [node for node in (*found.empty, *_spares(found)) if node.id not in placed]
    for size in range(needed):
        for shard in (shard for shard in shards if len(shard.members) == size):
            donors = [other for other in shards if is_serving(other.primary) and len(other.nodes) > max(needed, 2)]
            if spares:
                shard.added.append(spares.pop(0))
            elif donors and size:
                donor = max(donors, key=lambda other: len(other.nodes))
                # The donor needs its in-sync replicas for its own quorum, so any other replica goes first.
                replica = min(reversed(donor.nodes[1:]), key=lambda node: node.id in found.newest.in_sync)
                donor.nodes.remove(replica)
                shard.added.append(replica)


def _lower_options(shards: Sequence[ShardPlan]) -> Dict[str, Tuple[int, str]]:
    """Returns the options that the smallest shard cannot satisfy. All nodes need the same value."""
    smallest = min(len(shard.members) for shard in shards if shard.members)
    nodes = [node for shard in shards for node in shard.members]
    lowered = {}
    for option, extra in QUORUM_OPTIONS.items():
        values = _values(nodes, option)
        limit = smallest - extra
        if max(values, default=0) > limit:
            new = max((value for value in values if value <= limit), default=limit)
            # Unlike 1, auto protects writes again as soon as the shard has a replica.
            is_auto = (option, new) == ("write-quorum", 1) and all(node.knows_auto_quorum for node in nodes)
            lowered[option] = max(values), "auto" if is_auto else str(new)
    return lowered


def step_lines(plan: RecoveryPlan) -> Iterator[str]:
    """Describes the changes. A healthy cluster has none."""
    if plan.seed:
        yield f"Restore the majority from {plan.seed.address}, which has the newest cluster topology."
    for shard in plan.shards:
        slots = slot_ranges(shard.primary.slots)
        if shard.members and (shard.copy or shard.starts_empty):
            yield f"Promote {shard.members[0].address} to primary of slots {slots}."
        for node in shard.added if shard.nodes else shard.added[1:]:
            yield f"Make {node.address} a replica of {shard.members[0].address}."
    if plan.lost:
        yield f"Remove {count_text(len(plan.lost), 'lost node')} from the cluster: {named(node.address for node in plan.lost)}."
    if plan.unowned:
        yield f"Assign slots {slot_ranges(plan.unowned)} to the remaining primaries."
    for option, (old, new) in plan.options.items():
        yield f"Lower {option} from {old} to {new} on all nodes, because a shard has too few nodes."


def loss_lines(plan: RecoveryPlan, found: Survivors) -> Iterator[str]:
    """Describes the data and the guarantees that the plan gives up."""
    for shard in plan.shards:
        slots = f"Slots {slot_ranges(shard.primary.slots)}"
        if shard.starts_empty:
            yield (f"{slots}: ALL KEYS" + (", and all unsharded databases" if ANCHOR in shard.primary.slots else "")
                   + ". No surviving node has a copy.")
        elif shard.copy:
            state = ("is INCOMPLETE (its full sync was interrupted, or it has no WAL), so keys may be missing or outdated"
                     if not shard.copy.is_complete else
                     "was in sync, so only the latest writes can be missing" if shard.copy.is_in_sync else
                     "was NOT in sync, so it may be far behind")
            yield (f"{slots}: writes that did not reach {shard.nodes[0].address}, even if they were acknowledged. Its copy "
                   f"has {count_text(found.shard_keys[shard.nodes[0].id], 'key')} and {state}.")
    if plan.seed:
        yield "Any writes and topology changes that the lost nodes accepted while cut off from the survivors."
        yield "Deletions of users and changes of passwords that did not reach the survivors. Repeat the recent ones."
    for option, (_, new) in plan.options.items():
        yield f"Redundancy: {option} will require only {count_text(count_of(new) + QUORUM_OPTIONS[option], 'node')} for a write."
