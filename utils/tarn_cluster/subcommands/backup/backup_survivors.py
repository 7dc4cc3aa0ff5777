"""Chooses the copy to back up for a shard whose primary is down: `backup --allow-stale`."""

from __future__ import annotations

from contextlib import closing
from typing import NamedTuple, Sequence

from ...connection.link import NodeError
from ...model.cluster import Cluster
from ...model.node import Node, brief_ranges, online_ids
from ...model.sites import is_candidate
from ..recover.recovery_plan import Copy, rate_copy
from ..recover.survivors import keys_in


class Survivor(NamedTuple):
    """A running node of such a shard."""

    node: Node
    keys: int
    copy: Copy


def lacks_primary(primary: Node) -> bool:
    """Whether the owner of slots is down, waits for an election after a restart, or is a single replica without a link."""
    return primary.failed or primary.info.get("master_link_status") == "down"


def best_survivor(cluster: Cluster, shard: Sequence[Node]) -> Survivor:
    """Ranks the copies as `recover` does. An empty or partly synchronized node must not pass for a copy."""
    survivors = []
    for node in shard:
        if not node.problem and not node.is_loading and not node.fence:
            keys = node.keys if cluster.is_single else keys_in(cluster, node, shard[0].slots)
            copy = rate_copy(node, _is_in_sync(cluster, node), keys)
            if copy.has_data and copy.is_complete:
                survivors.append(Survivor(node, keys, copy))
    if not survivors:
        raise NodeError("no backup was created: no reachable node has a complete copy of "
                        + ("the data" if cluster.is_single else f"slots {brief_ranges(shard[0].slots)}"))
    return max(survivors, key=lambda survivor: survivor.copy)


def _is_in_sync(cluster: Cluster, node: Node) -> bool:
    """Whether the topology says that the node lacks at most the latest writes. A single replica has no topology."""
    if cluster.is_single:
        return node.keys > 0
    if cluster.sites.standby:
        return node.is_in_sync or is_candidate(node)
    with closing(cluster.link(node)) as link:
        return not node.primary_id or node.id in online_ids(link.ask("CLUSTER", "SHARDS"))
