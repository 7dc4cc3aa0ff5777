"""Risks that the web UI warns of, and that `check` prints as notes because they must not change its exit code.

The thresholds are those of src/node/server/page/files/health.js.
"""

from __future__ import annotations

from typing import Iterator, List

from ...model.cluster import Cluster, living_shards
from ...model.node import Node, named
from ..placement import safety_of

LAG_MS_MAX = 1000
DISK_FREE_PERCENT_MIN = 10
CONTAINER_PART_MAX = 0.9
UNGUARDED_PART_MAX = 0.75       # if maxmemory does not keep the server below the container's limit


def _host_notes(cluster: Cluster) -> Iterator[str]:
    """Reports the health warning one_host if there is no other host. Otherwise it is a finding, with a remedy."""
    if cluster.is_single or not cluster.is_tarn:
        return
    hosts = {node.address.host for node in cluster.nodes.values() if not node.is_standby}
    safeties = safety_of(cluster)
    if len(hosts) == 1 and any(len(shard) > 1 and safeties[shard[0].id].weak_host for shard in living_shards(cluster)):
        where = f" of site {cluster.sites.home}" if cluster.sites.standby else ""
        yield (f"Note: the loss of one host would stop a shard: all nodes{where} are on host {hosts.pop()}. Unless this is a "
               "test cluster, add nodes on other hosts.")


def _is_near_container_limit(node: Node) -> bool:
    limit = node.number("tarn_memory_limit")
    is_guarded = 0 < node.number("maxmemory") <= CONTAINER_PART_MAX * limit
    return 0 < (CONTAINER_PART_MAX if is_guarded else UNGUARDED_PART_MAX) * limit < node.number("tarn_memory_limit_used")


def _is_disk_low(node: Node) -> bool:
    return ("tarn_disk_free_perc" in node.info and bool(node.number("aof_enabled"))
            and node.number("tarn_disk_free_perc") < DISK_FREE_PERCENT_MIN)


def _has_lagging_replica(cluster: Cluster, node: Node) -> bool:
    """Standby nodes have a threshold and a finding of their own."""
    standby = {other.address for other in cluster.nodes.values() if other.is_standby}
    return any(line.get("state") == "online" and int(line.get("lag_ms", 0)) >= LAG_MS_MAX
               and (line["ip"], int(line["port"])) not in standby for line in node.lines("slave"))


def risk_notes(cluster: Cluster) -> List[str]:
    """Returns a note for each risk, with the nodes that have it."""
    nodes = list(cluster.nodes.values())
    risks = (
        ("the container is near its memory limit", filter(_is_near_container_limit, nodes),
         "The kernel kills a server that reaches the limit. Raise the limit, or set a lower maxmemory."),
        (f"less than {DISK_FREE_PERCENT_MIN} % of the disk is free", filter(_is_disk_low, nodes),
         "Writes will be rejected when the append-only log runs out of disk space."),
        ("a replica of this primary is lagging", (node for node in nodes if _has_lagging_replica(cluster, node)),
         "A failover could lose the writes that the replica lacks."))
    return [*_host_notes(cluster), *(f"Note: {title} ({names}). {text}" for title, affected, text in risks
                                     if (names := named(node.address for node in affected)))]
