"""Checks whether one cluster can take the place of another."""

from __future__ import annotations

from dataclasses import replace
from typing import List, Set

from ..connection.link import NodeError
from ..model.capacity import capacity_judge, capacity_of, compression_slack_bytes
from ..model.database_set import databases_text
from ..model.effort import size_text
from ..model.fence import COUNT_OPTION, LAG_OPTION
from ..model.libraries import has_server_object, libraries_of, valkey_dependencies
from ..model.node import Node, printable
from .server import can_follow, program_of
from .side import Side


def check_at_rest(side: Side) -> None:
    """Refuses a cluster that is too old, or whose slots move or may begin to move."""
    can_rebalance = len(side.cluster.shards) > 1
    for node in side.nodes:
        if not can_follow(node.info) and not side.cluster.is_single:
            raise NodeError(f"{node.address} runs {program_of(node.info)}, but live cluster migration requires 7.0 or "
                            "later. Upgrade it, or copy its keys with tarn-cluster backup and tarn-cluster restore")
        if can_rebalance and node.is_tarn and side.server(node).option("cluster-rebalance") == "auto":
            raise NodeError("Automatic rebalancing could move slots during the copy. Turn it off until the migration "
                            "has finished: "
                            + side.cluster.suggest("config", "set", "cluster-rebalance", "off"))
    if side.cluster.running_jobs:
        raise NodeError(f"A slot migration is in progress in the cluster of {side.address}: wait for it to finish")
    side.check_unchanged()


def check_no_fence_override(source: Side) -> None:
    """Refuses an override of the fence's options, which would reopen a restarted node of the old cluster."""
    node = source.primaries[0]
    rows = source.link(node).ask_each([("CONFIG", "OVERRIDES")])[0] if node.is_tarn else None
    names = [name for name in (COUNT_OPTION, LAG_OPTION)
             if isinstance(rows, list) and any(row[0] == name.encode() for row in rows)]
    if names:
        raise NodeError(f"The migration blocks writes with {' and '.join(names)}, but a cluster override would lift that "
                        f"block after a restart. Remove it first:\n    {source.cluster.suggest('config', 'reset', *names)}")


def check_databases(source: Side, target: Side) -> None:
    """Refuses keys in a database that the target lacks. Between two clusters, the database must also be sharded."""
    used = frozenset(number for found in source.each(source.primaries, source.databases) for number in found)
    sharded = target.cluster.sharded_databases
    if sharded is not None and not source.cluster.is_single:
        # Cluster clients may write to database 0 at any time.
        if missing := (used | {0}) - sharded:
            raise NodeError(f"The {source.title} uses database {databases_text(missing)}, which the {target.title} must shard. "
                            f"Create it with cluster-sharded-databases {databases_text(sharded | missing)}, or run "
                            + target.cluster.suggest("databases", "--shard", databases_text(missing)))
        return
    highest = max(used, default=0)
    for node in target.nodes if highest else []:
        if source.cluster.is_single or target.cluster.is_single:
            if highest >= int(target.server(node).option("databases")):
                raise NodeError(f"Database {highest} contains keys, so {node.address} must be restarted with databases "
                                f"{highest + 1} or more")
        elif highest >= int(target.server(node).option("cluster-databases") or 1):
            raise NodeError(f"Database {highest} contains keys, so {node.address} needs cluster-databases "
                            f"{highest + 1}. Tarn and Valkey 9 support this option")


def check_libraries(source: Side, target: Side) -> None:
    """Refuses function libraries that work only on the source."""
    if all(has_server_object(node.info) for node in target.nodes if node.info):
        return
    for node in source.primaries:
        if has_server_object(node.info) and (problems := valkey_dependencies(libraries_of(source.link(node)) or {})):
            raise NodeError("\n    ".join([f"{node.address} has functions that would fail on the {target.title}:", *problems]))


class OverMemory(NodeError):
    """The copy exceeds the target's memory limit."""


def check_memory(target: Side) -> None:
    """Refuses a copy that has lost keys to eviction, or would lose some after the switch."""
    def check(node: Node) -> None:
        info = {**target.info(node, "memory"), **target.info(node, "stats"), **target.info(node, "cold")}
        capacity = capacity_of(replace(node, info=info))
        limit = capacity.limit_bytes
        is_over = (capacity_judge(capacity, 0).excess_bytes > compression_slack_bytes(capacity)
                   and info.get("tarn_cold_status") != "ok")
        if is_over or int(info["evicted_keys"]) > node.number("evicted_keys"):
            raise OverMemory(f"The data does not fit on {node.address}: raise its maxmemory (currently {size_text(limit)})"
                             + (" or its cold-size-max" if info.get("tarn_cold_enabled") == "1" else "")
                             + (", or enable value-compression" if info.get("tarn_compression_enabled") == "0" else ""))
    target.each(target.primaries, check)


def is_same_cache(source: Node, target: Node) -> bool:
    """Whether the source is a cache, and the target can free memory by evicting the same class of keys."""
    old, new = (node.info.get("maxmemory_policy", "").partition("-")[0] for node in (source, target))
    limit = source.number("maxmemory")
    return limit > 0 and old == new and (new == "allkeys" or new == "volatile" and target.number("maxmemory") >= limit)


def _users(side: Side) -> List[Set[bytes]]:
    """Returns the names of the users of each node that tells them."""
    replies = side.each(side.nodes, lambda node: side.link(node).ask_each([("ACL", "USERS")])[0])
    return [set(names) for names in replies if isinstance(names, list)]


def missing_users(source: Side, target: Side) -> List[str]:
    """Returns the users of the source that some node of the target lacks."""
    present = _users(target)
    return sorted({printable(name) for names in _users(source) for name in names
                   if any(name not in others for others in present)})
