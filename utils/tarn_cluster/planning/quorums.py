"""Warnings about a quorum that a shard cannot satisfy, or that is still lowered. Pure functions."""

from __future__ import annotations

from typing import Dict, List, Mapping, Sequence

from ..model.cluster import VOTERS_LEAST, Cluster, living_shards, local_nodes
from ..model.fence import COUNT_OPTION, LAG_OPTION
from ..model.node import Node, count_of, count_text, named
from ..model.slots import Move
from . import site_layout

INTENDED_OPTION = "write-quorum-intended"
MINIMUM_OPTIONS = (COUNT_OPTION, LAG_OPTION)     # A value of 0 in either disables both.
QUORUM_OPTIONS = ("write-quorum", *MINIMUM_OPTIONS)
DEFAULT_LAG = 10


def move_warnings(cluster: Cluster, moves: Sequence[Move], remedy: str) -> List[str]:
    """Names each shard that gets slots, but could not serve them. `remedy` is appended to each warning."""
    targets = {move.target for move in moves}
    shards = [shard for shard in cluster.shards if shard[0].id in targets]
    return [line + remedy for shard in shards
            for line in _warnings(shard[0], sum(not node.failed for node in local_nodes(shard)), _quorum_of(shard[0]),
                                  _minimum_of(shard[0], {}))] + _unread_notes(shards)


def removal_warnings(cluster: Cluster, leaving: Node) -> List[str]:
    """Names the shard that needs this replica for its quorum, or as a standby copy."""
    if leaving.is_standby:
        return site_layout.removal_warnings(cluster, leaving)
    shards = [shard for shard in living_shards(cluster) if shard[0].id == leaving.primary_id]
    return [line for shard in shards
            for line in _warnings(shard[0], sum(node is not leaving for node in shard), shard[0].quorum,
                                  _minimum_of(shard[0], {}))] + _unread_notes(shards)


def failover_warnings(cluster: Cluster, leaving: Sequence[Node]) -> List[str]:
    """Warns if removing the nodes leaves too few nodes to elect a primary."""
    running = {node.id for node in cluster.nodes.values() if not node.failed and not node.is_standby}
    remaining = len(running - {node.id for node in leaving})
    if not cluster.is_tarn or not remaining < VOTERS_LEAST <= len(running):
        return []
    return [f"Warning: {count_text(remaining, 'running node')} will remain, but automatic failover requires {VOTERS_LEAST}."]


def option_warnings(cluster: Cluster, options: Mapping[str, str]) -> List[str]:
    """Names each shard that is too small for these new option values, or would need all of its nodes. Also warns if the
    shards' sizes are uncertain."""
    changes = {name.replace("-slaves-", "-replicas-"): value for name, value in options.items() if value.isdecimal()}
    quorum = int(changes.get("write-quorum", 0))
    minimums = {node.id: _minimum_of(node, changes) for node in cluster.nodes.values() if changes.keys() & MINIMUM_OPTIONS}
    lines = _unread_notes(living_shards(cluster)) if minimums else []
    tight: Dict[str, List[Node]] = {}       # the primaries of shards without a node to spare, by the setting
    for shard in living_shards(cluster):
        # A standalone primary does not count the replicas of its replicas.
        size = 1 + shard[0].number("connected_slaves") if cluster.is_single else len(shard)
        minimum = minimums.get(shard[0].id, 0)
        lines += _warnings(shard[0], size, quorum, minimum)
        if 1 < size == max(quorum, minimum + 1):
            setting = f"write-quorum {quorum}" if size == quorum else f"{COUNT_OPTION} {minimum}"
            tight.setdefault(setting, []).append(shard[0])
    lines += [f"Warning: {setting} needs every running node in the shard{'s' * (len(primaries) > 1)} of "
              f"{named(node.address for node in primaries)}. Writes will fail while any one of them is down or restarts."
              for setting, primaries in tight.items()]
    needed = max(quorum, 1 + max(minimums.values(), default=0))
    if needed > 1 and _may_be_outdated(cluster):
        lines.append(f"Warning: the topology may be outdated, and this change stops writes in any shard with fewer than "
                     f"{needed} nodes. First run: {cluster.suggest('check')}")
    return lines


def intention_words(nodes: Sequence[Node], quorum: int) -> List[str]:
    """Returns the words of `config set` that record a write-quorum before it is overwritten, if all nodes can do that."""
    values = [(node.options or {}).get(INTENDED_OPTION, "") for node in nodes]
    return [INTENDED_OPTION, str(max([quorum, *map(int, values)]))] if all(values) else []


def attainable_quorum(cluster: Cluster) -> int:
    """Returns the highest write-quorum that all shards satisfy, or 0 if the topology may predate a recovery."""
    return 0 if _may_be_outdated(cluster) else min(map(len, living_shards(cluster)), default=0)


def intended_quorum_notes(cluster: Cluster) -> List[str]:
    """Describes a write-quorum that `recover` has overwritten, once all shards have enough nodes again."""
    shards = living_shards(cluster)
    intended = max((int((node.options or {}).get(INTENDED_OPTION, 0)) for node in cluster.nodes.values()), default=0)
    lowest = min((shard[0] for shard in shards), key=_quorum_of, default=None)
    if lowest is None or not _quorum_of(lowest) < intended <= attainable_quorum(cluster):
        return []
    quorum = (lowest.options or {}).get("write-quorum", lowest.quorum)
    return [f"Note: write-quorum was lowered from {intended} to {quorum}, and every shard has enough nodes again. Set "
            f"{INTENDED_OPTION} to 0 to keep it, or run: {cluster.suggest('config', 'set', 'write-quorum', intended)}"]


def asynchronous_notes(cluster: Cluster) -> List[str]:
    """Names the shards that do not have `write-quorum auto` yet, during an upgrade that brings it."""
    if not any(node.number("tarn_cluster_quorum_is_auto") for node in cluster.nodes.values()):
        return []
    primaries = [shard[0].address for shard in living_shards(cluster)
                 if shard[0].info and not shard[0].knows_auto_quorum and shard[0].quorum == 1]
    return [f"Note: the shard of {named(primaries)} still replicates asynchronously, so a failover can lose acknowledged "
            "writes. Upgrade its primary to get write-quorum auto."] if primaries else []


def _may_be_outdated(cluster: Cluster) -> bool:
    """Whether the topology may list nodes that a recovery has removed."""
    return any(node.warns("no_map") or node.warns("two_clusters") for node in cluster.nodes.values())


def _minimum_of(node: Node, changes: Mapping[str, str]) -> int:
    """Returns the number of replicas that min-replicas-to-write requires after the changes, or 0 if it is unknown."""
    options = {**(node.options or {}), **changes}
    return int(options.get(COUNT_OPTION, 0)) if int(options.get(LAG_OPTION, DEFAULT_LAG)) else 0


def _quorum_of(primary: Node) -> int:
    """The cluster has not agreed on the quorum of a new node yet, so that node's option counts."""
    return count_of((primary.options or {}).get("write-quorum", primary.quorum))


def _unread_notes(shards: Sequence[Sequence[Node]]) -> List[str]:
    """Says that warnings may be missing, if the options of one of these primaries could not be read."""
    unread = [shard[0].address for shard in shards if shard[0].options is None]
    if not unread:
        return []
    return [f"Note: cannot check whether writes will have enough replicas, because CONFIG GET failed on {named(unread)}."]


def _warnings(primary: Node, count: int, quorum: int, minimum: int) -> List[str]:
    """Warns if a shard with this many running nodes cannot satisfy these values of write-quorum and min-replicas-to-write."""
    subject = f"Warning: the shard of {primary.address} will have"
    lines = []
    if count < quorum:
        lines.append(f"{subject} {count_text(count, 'node')}, but write-quorum is {quorum}. Its clients will get NOQUORUM "
                     f"errors until it has {count_text(quorum - count, 'more replica')}. Until then, its data has "
                     "fewer copies than the quorum.")
    if 0 < count <= minimum:
        lines.append(f"{subject} {count_text(count - 1, 'replica')}, but min-replicas-to-write is {minimum}. Its writes will "
                     "fail with NOREPLICAS errors.")
    return lines
