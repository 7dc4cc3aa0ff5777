"""The notes of `check` about data that a cluster with two sites may lose, or has rescued. Pure functions."""

from __future__ import annotations

import os
import shlex
from typing import Dict, Iterator, List

from .cluster import Cluster
from .node import Node, count_text, named
from .site_plans import EPOCH_FLOOR_STEP
from .sites import standby_shards, suggest_at
from .writability import memory_shortage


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


def _restore_steps(cluster: Cluster) -> Iterator[str]:
    """Lists the rescue snapshots of all nodes. Their names sort by the age of the data, and equal names mean equal data."""
    holders: Dict[str, List[Node]] = {}
    for node in cluster.nodes.values():
        names = [name for name in node.info.get("tarn_rescue_files", "").split(",") if name]
        for name in names:
            holders.setdefault(name, []).append(node)
        if sum(int(name.split("-")[1]) < EPOCH_FLOOR_STEP for name in names) > 1:
            yield f"first compare the file times on {node.address}: the order of data from before version 0.4.0 is unknown"
    if holders and (unread := [node.address for node in cluster.nodes.values() if not node.info]):
        yield f"first start {named(unread)} if possible, and check again: a node that is down may have newer data"
    for name, (node, *others) in sorted(holders.items(), reverse=True):
        path, rdb = os.path.join(node.info["tarn_rescue_dir"], name), name + ".rdb"
        copies = f" (also on {named(other.address for other in others)})" if others else ""
        yield (f"{node.address} has a snapshot{copies}; run on that machine: tarn-snapshot export {shlex.quote(path)} "
               f"{shlex.quote(rdb)} && {cluster.suggest('restore', rdb)}")


def rescue_notes(cluster: Cluster) -> Iterator[str]:
    """Says where the data is that the home site may have lost."""
    if cluster.sites.standby and _is_home_rolled_back(cluster):
        yield (f"Note: site {cluster.sites.standby} has a newer cluster topology. If site {cluster.sites.home} was restored "
               "from old disks, continue with the newer data: " + suggest_at(cluster, cluster.sites.standby, "site", "promote"))
    for node in cluster.nodes.values():
        if node.number("tarn_rescue_in_progress"):
            yield f"Note: the home site may have lost data, so {node.address} is saving a rescue snapshot. Keep it running"
        if deleted := node.number("tarn_rescue_snapshots") and node.number("tarn_rescue_deleted"):
            yield (f"Note: {node.address} deleted {count_text(deleted, 'rescue snapshot')} to free disk space, and kept "
                   "the oldest and the largest. See its server log")
    if steps := list(_restore_steps(cluster)):
        yield "\n    ".join(["Note: the home site may have lost data. To restore the missing keys from the rescue snapshots, "
                             "keep this order (newest data first), because existing keys are not replaced:", *steps,
                             "delete the snapshots and their exports when you no longer need them"])
