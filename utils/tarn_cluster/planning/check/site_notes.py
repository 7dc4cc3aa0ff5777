"""The notes of `check` about data that a cluster with two sites may lose, and about rescue snapshots. Pure functions."""

from __future__ import annotations

import os
import shlex
from itertools import combinations
from typing import Dict, Iterator, List, NamedTuple

from ...model.cluster import Cluster
from ...model.node import Node, count_text, named
from ...model.sites import EPOCH_FLOOR_STEP, standby_shards, suggest_at
from ...model.writability import memory_shortage


def setup_notes(cluster: Cluster) -> Iterator[str]:
    """Points out the options with which a restart or a change of sites loses data."""
    shards = standby_shards(cluster)
    volatile = [node for node in cluster.nodes.values() if shards and node.info.get("aof_enabled") == "0"]
    if home := [node.address for node in volatile if not node.is_standby]:
        yield (f"Note: appendonly is off on {named(home)}. If site {cluster.sites.home} crashes and restarts, it serves empty "
               f"or outdated data. Site {cluster.sites.standby} then saves its copy in rescue snapshots, and follows. To "
               "prevent that: " + cluster.suggest("config", "set", "appendonly", "yes"))
    elif volatile:
        yield (f"Note: appendonly is off on {named(node.address for node in volatile)}. If these standby nodes crash while "
               f"site {cluster.sites.home} is down, they lose the writes since their last snapshot")
    for shard in shards:
        primary = shard.primary if shard.primary.info else None
        yield from (f"Note: {text}" for node in shard.nodes if (text := memory_shortage(node, primary)))


def _is_home_rolled_back(cluster: Cluster) -> bool:
    """Whether all home nodes run without a leader, and a standby node has a newer topology than any of them."""
    home, standby = (cluster.site_nodes(site) for site in (cluster.sites.home, cluster.sites.standby))
    newest = max((node.number("tarn_cluster_topology_index") for node in standby
                  if node.info.get("tarn_site_home") == cluster.sites.home), default=0)
    return all(node.warns("no_majority") and node.number("tarn_cluster_topology_index") < newest for node in home)


class RescueFile(NamedTuple):
    """A rescue snapshot on one node. src/node/snapshot/saving_rescue.c explains the parts of its name."""

    node: Node
    name: str
    shard: str
    layout: str     # empty: unknown


def _rescue_files(cluster: Cluster) -> List[List[RescueFile]]:
    """Groups the files that have equal data. Within each shard, the newest data comes first."""
    copies: Dict[str, List[RescueFile]] = {}
    for node in cluster.nodes.values():
        for name in filter(None, node.info.get("tarn_rescue_files", "").split(",")):
            place, _, digits = os.path.splitext(name)[0].rpartition("-")
            copies.setdefault(place + digits[:8], []).append(RescueFile(node, name, digits[8:16], digits[16:].lstrip("0")))
    return [copies[key] for key in sorted(copies, reverse=True)]


def _is_order_known(groups: List[List[RescueFile]]) -> bool:
    """Whether any two snapshots are from the same shard, or have no key in common because their layouts are equal."""
    return all(any(one.shard == other.shard or one.layout == other.layout != "" for one in first for other in second)
               for first, second in combinations(groups, 2))


def _restore_steps(cluster: Cluster, groups: List[List[RescueFile]]) -> Iterator[str]:
    """Says how to restore the rescue snapshots. Prints complete commands only if their order is right."""
    is_ordered = _is_order_known(groups)
    yield "Note: the home site may have lost data. " + (
        "To restore the missing keys from the rescue snapshots, keep this order (newest data first), because existing keys "
        "are not replaced:" if is_ordered else
        "The order of the rescue snapshots is unknown: slots have migrated, so files of different shards may have different "
        "values for a key. Restore the files of the latest loss first, because existing keys are not replaced. The file times "
        "show when each loss happened, unless the node was down, could not save, or had a wrong clock:")
    for node in cluster.nodes.values():
        if sum(file.node is node and int(file.name.split("-")[1]) < EPOCH_FLOOR_STEP for group in groups for file in group) > 1:
            yield f"first compare the file times on {node.address}: the order of data from before version 0.4.0 is unknown"
    if unread := [node.address for node in cluster.nodes.values() if not node.info]:
        yield f"first start {named(unread)} if possible, and check again: a node that is down may have newer data"
    for file, *others in groups:
        path, rdb = shlex.quote(os.path.join(file.node.info["tarn_rescue_dir"], file.name)), file.name + ".rdb"
        copies = f" (also on {named(other.node.address for other in others)})" if others else ""
        command = f"tarn-snapshot export {path} {shlex.quote(rdb)} && {cluster.suggest('restore', rdb)}"
        yield f"{file.node.address} has a snapshot{copies}" + (f"; run on that machine: {command}" if is_ordered else f": {path}")
    if not is_ordered:
        yield f"for each FILE, run on its machine: tarn-snapshot export FILE FILE.rdb && {cluster.suggest('restore', 'FILE.rdb')}"
    yield "delete the snapshots and their exports when you no longer need them"


def _single_restore_steps(cluster: Cluster) -> Iterator[str]:
    """Says how to restore the rescue snapshots of servers outside a cluster. Their names have the time of the loss."""
    files = [(name, node) for node in cluster.nodes.values()
             for name in node.info.get("tarn_rescue_files", "").split(",") if name]
    if not files:
        return
    yield ("Note: a full sync replaced the data of a replica, because its primary restarted empty or REPLICAOF named an "
           "unrelated server. The replica first saved a rescue snapshot. To restore the missing keys, keep this order (newest "
           "data first), because existing keys are not replaced:")
    yield "restore only if keys are missing, because deleted keys return, too"
    yield "if REPLICAOF was a mistake, first correct it, and name the server that should have the keys with --node"
    for name, node in sorted(files, key=lambda file: file[0].rpartition("rescue-")[2], reverse=True):
        path, rdb = shlex.quote(os.path.join(node.info["tarn_rescue_dir"], name)), name + ".rdb"
        yield (f"{node.address} has a snapshot; run on that machine: tarn-snapshot export {path} {shlex.quote(rdb)} && "
               + cluster.suggest("restore", rdb))
    yield "delete the snapshots and their exports when you no longer need them"


def rescue_notes(cluster: Cluster) -> Iterator[str]:
    """Says where the data is that the home site, or a primary outside a cluster, may have lost."""
    source = "the primary" if cluster.is_single else "the home site"
    if cluster.sites.standby and _is_home_rolled_back(cluster):
        yield (f"Note: site {cluster.sites.standby} has a newer cluster topology. If site {cluster.sites.home} was restored "
               "from old disks, continue with the newer data: " + suggest_at(cluster, cluster.sites.standby, "site", "promote"))
    for node in cluster.nodes.values():
        if node.number("tarn_rescue_in_progress"):
            yield f"Note: {source} may have lost data, so {node.address} is saving a rescue snapshot. Keep it running"
        if deleted := node.number("tarn_rescue_snapshots") and node.number("tarn_rescue_deleted"):
            yield (f"Note: {node.address} deleted {count_text(deleted, 'rescue snapshot')} to limit their size and number, and kept "
                   "the oldest and the largest. See its server log")
    if cluster.is_single:
        yield from filter(None, ["\n    ".join(_single_restore_steps(cluster))])
    elif groups := _rescue_files(cluster):
        yield "\n    ".join(_restore_steps(cluster, groups))
