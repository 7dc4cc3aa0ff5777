"""The notes of `check` about data that a cluster with two sites may lose, or has rescued. Pure functions."""

from __future__ import annotations

import os
import shlex
from typing import Iterator

from .cluster import Cluster
from .node import count_text, named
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


def rescue_notes(cluster: Cluster) -> Iterator[str]:
    """Says where the data is that the home site may have lost."""
    if cluster.sites.standby and _is_home_rolled_back(cluster):
        yield (f"Note: site {cluster.sites.standby} has a newer cluster topology. If site {cluster.sites.home} was restored "
               "from old disks, continue with the newer data: " + suggest_at(cluster, cluster.sites.standby, "site", "promote"))
    for node in cluster.nodes.values():
        if node.number("tarn_rescue_in_progress"):
            yield f"Note: the home site may have lost data, so {node.address} is saving a rescue snapshot. Keep it running"
        if count := node.number("tarn_rescue_snapshots"):
            path = node.info["tarn_rescue_oldest"]
            rdb = os.path.basename(path) + ".rdb"
            yield (f"Note: the home site may have lost data. {node.address} saved its copy in "
                   f"{count_text(count, 'rescue snapshot')}{', the oldest being' if count > 1 else ':'} {path}\n"
                   f"    to restore the missing keys, run on that machine: tarn-snapshot export {shlex.quote(path)} "
                   f"{shlex.quote(rdb)} && {cluster.suggest('restore', rdb)}\n"
                   + ("    each file holds a different loss: restore all of them, and the newest first, because existing keys "
                      "are kept\n" if count > 1 else "")
                   + "    delete the snapshot and its export when you no longer need them")
            if deleted := node.number("tarn_rescue_deleted"):
                yield (f"Note: {node.address} deleted {count_text(deleted, 'rescue snapshot')} to free disk space, and kept "
                       "the oldest and the largest. See its server log")
