"""The operator's choice to shard. Applications at a standalone or Sentinel port expect one server, so only a command whose
plan explains the consequences gives slots to a second shard. Pure functions."""

from __future__ import annotations

from typing import Dict, Iterable, List, Optional, Sequence

from ..model.cluster import Cluster
from ..model.database_set import DatabaseSet, databases_text, parse_databases
from ..model.node import Node
from ..model.slots import Holder, Move


def is_pending(cluster: Cluster) -> bool:
    """Whether applications may be using database 0 as on one server, and slots on a second shard would spread it."""
    return (0 in (cluster.sharded_databases or ()) and len(set(cluster.owners) - {""}) < 2
            and any(node.ports for node in cluster.nodes.values()))


def targets(cluster: Cluster, holders: Dict[str, Holder], leaving: str = "") -> Dict[str, Holder]:
    """Returns the holders for a plan that must not make the choice, such as a drain. While it is pending, only one of them
    has a share: the owner of the slots, or else the primary with the most running replicas."""
    running = {shard[0].id: sum(not node.failed for node in shard) for shard in cluster.shards}
    candidates = [name for name, holder in holders.items() if holder.share and name != leaving]
    if not candidates or not is_pending(cluster):
        return holders
    chosen = max(candidates, key=lambda name: (len(holders[name].slots), running[name]))
    return {name: holder for name, holder in holders.items() if name in (chosen, leaving) or holder.slots}


def explanation(nodes: Iterable[Node], sharded: Optional[DatabaseSet], alternative: str) -> List[str]:
    """Explains what a second shard with slots means. `alternative` is how to keep database 0 on one shard."""
    if not sharded or not any(node.ports for node in nodes):
        return []
    return [f"Warning: this spreads database {databases_text(sharded)} over several shards. Each Lua script there is then "
            "limited to keys with a common hash tag, which breaks applications such as BullMQ, Laravel and WordPress.",
            *[f"To keep database 0 on one shard, {alternative}"] * (0 in sharded)]


def plan_lines(cluster: Cluster, moves: Sequence[Move]) -> List[str]:
    """Explains a plan that gives slots to a second shard for the first time."""
    counts = {node.id: len(node.slots) for node in cluster.nodes.values() if node.slots}
    if len(counts) > 1:
        return []
    for move in moves:
        counts[move.source] -= len(move.slots)
        counts[move.target] = counts.get(move.target, 0) + len(move.slots)
    if sum(count > 0 for count in counts.values()) < 2:
        return []
    return explanation(cluster.nodes.values(), cluster.sharded_databases,
                       "first choose another database to shard: " + cluster.suggest("databases", "--sharded", "DB"))


def _is_configured(cluster: Cluster) -> bool:
    """Whether every node with readable options has chosen to shard database 0 in cluster-sharded-databases."""
    texts = [node.options.get("cluster-sharded-databases") for node in cluster.nodes.values() if node.options]
    return bool(texts) and all(text and 0 in parse_databases(text) for text in texts)


def check_notes(cluster: Cluster) -> List[str]:
    """Says how to choose, for a cluster that has a shard without slots."""
    if not is_pending(cluster) or _is_configured(cluster):
        return []
    return ["Note: one shard keeps all slots until you choose sharding, because Lua scripts cannot span shards. Rebalancing "
            "shards database 0. To shard another database instead, first run: " + cluster.suggest("databases", "--sharded", "DB")]
