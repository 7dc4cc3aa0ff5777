"""Shows the nodes' health warnings, with the commands that end them. The nodes do the judging. Pure functions."""

from __future__ import annotations

from collections.abc import Callable, Iterator

from ...connection.suggestion import suggest
from ...model.cluster import Cluster
from ...model.health import CHECKED, HealthWarning
from ...model.node import Node, named
from .trouble import Finding, Trouble, either

# The remedies of these warnings depend on the whole cluster, so other modules report them.
REPORTED_ELSEWHERE = frozenset({
    "no_map", "two_clusters", "no_majority", "shard_down", "half_moved", "few_voters", "voters_together",
    "single_copy", "one_zone", "one_host", "users_differ", "options_differ", "home_unreachable", "site_awaits_contact",
    "switchover_unfinished", "no_standby_copy", "few_standby_nodes", "fenced", "superseded", "drill_suspected",
    "waiting_for_peers", "removed", "unowned_slots", "node_failed", "no_successor", "migration_retried", "loading",
    "standby_lagging"})
# The first two notes have longer texts elsewhere. The others only describe a single server, for which all is still well.
NOTED_ELSEWHERE = frozenset({"quorum_lowered", "rescue_snapshot", "no_replica", "log_disabled"})

Remedy = Callable[[Cluster, Node], str]


def _more_capacity(option: str) -> Remedy:
    """Advises to raise a limit, or to add a shard with as many replicas as the others have."""
    def remedy(cluster: Cluster, _: Node) -> str:
        higher = "raise the limit: " + cluster.suggest("config", "set", option, "SIZE")
        if cluster.is_single:
            return higher
        if any(node.peers_state for node in cluster.nodes.values()):
            return either(higher, "or add a shard. Extend cluster-peers, start the new nodes, and run: " + cluster.suggest("rebalance"))
        replicas = min((len(shard) - 1 for shard in cluster.shards if shard[0].slots), default=0)
        return either(higher, "or add a shard: " + cluster.suggest("add", "HOST:PORT", *["--with-replica", "HOST:PORT"] * replicas))
    return remedy


def _check_disk(command: str = "") -> Remedy:
    """Advises to repair the disk, and then to repeat the command that failed."""
    return lambda cluster, node: "check its server log and its disk" + (
        command and ", then run: " + suggest(node.address, cluster.access, "redis-cli", command))


def _free_log_space(cluster: Cluster, _: Node) -> str:
    return either("free up disk space on the node", "or delete data, so that a snapshot can trim the append-only log",
                  "if log-size-max is the limit: " + cluster.suggest("config", "set", "log-size-max", "SIZE"))


def _or_recover(first: str) -> Remedy:
    return lambda cluster, _: either(first, "if permanently lost: " + cluster.suggest("recover"))


# The kind in `status --json`, and the remedy if it is more than the node's own advice.
REMEDIES: dict[str, tuple[Trouble, Remedy | None]] = {
    "no_quorum": (Trouble.NO_QUORUM, _or_recover("restart the missing replicas, or let them finish synchronizing")),
    "cannot_reconnect": (Trouble.CANNOT_RECONNECT, lambda *_: (
        "before any node restarts, fix the certificates, TLS options, cluster-secret, passwords or masterauth of these nodes "
        "or the network between them, or revert their last change")),
    "raft_log_fails": (Trouble.OTHER_WARNING, lambda _, node: f"check the disk and the server log of {node.address}"),
    "disk_fails": (Trouble.DISK_HANGS, _check_disk()),
    "disk_low": (Trouble.DISK_LOW, lambda *_: "free up disk space on the node"),
    "disk_full": (Trouble.DISK_FULL, _free_log_space),
    "writes_refused": (Trouble.DISK_FULL, _free_log_space),
    "log_near_limit": (Trouble.OTHER_WARNING, _free_log_space),
    "log_fails": (Trouble.DISK_FAILS, _check_disk()),
    "snapshot_failed": (Trouble.DISK_FAILS, _check_disk("BGSAVE")),
    "sync_unsaved": (Trouble.SYNC_UNSAVED, _check_disk()),
    "files_missing": (Trouble.FILES_MISSING, None),
    "rescue_fails": (Trouble.RESCUE_FAILS, lambda *_: (
        "keep these nodes running, and free up disk space or repair their disks. Up to two earlier rescue snapshots stay until "
        "you move or delete them")),
    "memory_full": (Trouble.MEMORY_LOW, _more_capacity("maxmemory")),
    "memory_low": (Trouble.MEMORY_LOW, _more_capacity("maxmemory")),
    "cold_keys_fill_memory": (Trouble.MEMORY_LOW, _more_capacity("maxmemory")),
    "cold_fails": (Trouble.COLD_FAILS, _check_disk()),
    "cold_low": (Trouble.COLD_LOW, lambda cluster, node: either(
        "free up disk space on the node", "or " + _more_capacity("cold-size-max")(cluster, node))),
    "replica_disconnected": (Trouble.REPLICA_DISCONNECTED, None),
    "port_missing": (Trouble.PORT_MISSING, None),
    "forwarding_refused": (Trouble.FORWARDING_REFUSED, lambda cluster, _: (
        "give all nodes the same secret; the next request then reconnects: "
        + cluster.suggest("config", "set", "cluster-secret", "-"))),
    "transaction_stuck": (Trouble.TRANSACTION_STUCK, _or_recover("restart the shard that CLUSTER TRANSACTIONS lists on that node")),
    "scripts_failing": (Trouble.OTHER_WARNING, lambda cluster, _: "for the scripts and the remedy: " + cluster.suggest("scripts")),
}


def health_warnings(cluster: Cluster) -> dict[HealthWarning, list[Node]]:
    """Returns each warning with the nodes that report it. A node that is cut off from the asked node's site has an
    outdated view of the cluster, a node of 0.5.0 only repeats that of newer ones, and a loading node has its own finding."""
    found: dict[HealthWarning, list[Node]] = {}
    has_rules = any(CHECKED in node.info for node in cluster.nodes.values())
    for node in sorted(cluster.nodes.values(), key=lambda node: node.address):
        health = node.health
        is_outdated = "home_unreachable" in health and not cluster.is_cut_off or has_rules and CHECKED not in node.info
        for warning in health.values():
            if not (is_outdated if warning.scope == "cluster" else node.is_loading):
                found.setdefault(warning, []).append(node)
    return found


def describe(warning: HealthWarning, nodes: list[Node]) -> str:
    """Returns the title with the nodes concerned, the measured values and the code."""
    names = f" ({named(node.address for node in nodes)})" if warning.scope == "node" else ""
    return f"{warning.title}{names}{warning.detail and ': ' + warning.detail} [{warning.code}]"


def of_health(cluster: Cluster) -> Iterator[Finding]:
    """Yields a finding for each warning, critical ones first."""
    for warning, nodes in sorted(health_warnings(cluster).items(), key=lambda item: item[0].severity != "critical"):
        if warning.severity != "note" and warning.code not in REPORTED_ELSEWHERE:
            kind, remedy = REMEDIES.get(warning.code, (Trouble.OTHER_WARNING, None))
            # Only the advice of these two says what has failed.
            cause = f": {warning.advice}" if warning.code in ("cannot_reconnect", "raft_log_fails") else ""
            yield Finding(kind, describe(warning, nodes) + cause,
                          either(*dict.fromkeys(remedy(cluster, node) for node in nodes)) if remedy else warning.advice)


def health_notes(cluster: Cluster) -> list[str]:
    """Returns the nodes' notes, and says which nodes of Tarn could not be checked."""
    texts = [f"{describe(warning, nodes)}. {warning.advice[:1].upper()}{warning.advice[1:]}."
             for warning, nodes in health_warnings(cluster).items()
             if warning.severity == "note" and warning.code not in NOTED_ELSEWHERE]
    if unchecked := [node.address for node in cluster.nodes.values() if node.is_tarn and CHECKED not in node.info]:
        texts.append(f"The memory, disk, persistence and replication of {named(sorted(unchecked))} were not checked for "
                     "risks, only for failures. That needs Tarn 0.6.0 or later.")
    return [f"Note: {text[0].lower()}{text[1:]}" for text in texts]
