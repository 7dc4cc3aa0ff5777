"""Findings about a node outside its cluster, and about a cluster that cannot change its topology. Pure functions.

A node without a cluster may have lost its disk while its cluster keeps running. Therefore, no advice here assigns slots.
"""

from __future__ import annotations

import re
from typing import Iterator, List

from ...connection.suggestion import suggest
from ...model.cluster import Cluster
from ...model.node import Node, named
from .trouble import Finding, Trouble, either

LONE_NODE_WARNING = ("Warning: this node knows no other nodes. If it replaces a member of an existing cluster, assigning slots "
                     "to it creates a second cluster. In that case, start it empty and use `recover` instead.")
EMPTY_OLD_NODES = "restart the old nodes with empty data directories, and keep the old directories as a backup"
CREATE_AGAIN = ("set `cluster-bootstrap yes` in the config file of every node in cluster-peers, and restart them. Once they have "
                "formed an empty cluster, restore a backup, and set the option back to `no`")
STOP_DRILL = ("if the recovered cluster is a drill with cloned disks, stop it or block its cluster bus. Do not merge a drill, "
              "because its data would replace the original cluster's data")


def is_superseded(node: Node) -> bool:
    """Whether a recovered cluster has fenced this old node. The node reports that before the `two_clusters` warning."""
    return node.warns("superseded")


def suspects_drill(node: Node) -> bool:
    """Whether this old node reaches a recovered cluster that may have started from a cloned disk."""
    return node.warns("drill_suspected")


def restart_empty(node: Node) -> str:
    """Returns the advice for a node whose data keeps it out of its cluster."""
    return f"restart {node.address} with an empty data directory, and keep the old one as a backup"


def discard_stray(cluster: Cluster, node: Node, can_sync: bool = True) -> str:
    """Returns the advice for a peer that was started with keys of its own. Only the operator knows which data is real."""
    save = "if you need its keys, save them: " + suggest(node.address, cluster.access, "redis-cli", "--rdb", "FILE")
    return either(*([save] if can_sync and not node.fence else []),
                  "if the cluster has the right data, " + restart_empty(node),
                  f"if {node.address} has it, stop the other peers, move their data directories away, and start them again")


def of_membership(cluster: Cluster) -> List[Finding]:
    """Returns the finding that must be fixed first, if any. Other advice would fail or do harm until then."""
    return list(_find(cluster))[:1]


def _find(cluster: Cluster) -> Iterator[Finding]:
    """Yields the findings in the order in which they must be fixed."""
    nodes = list(cluster.nodes.values())
    recover = cluster.suggest("recover")
    for node in nodes:
        if node.fence:
            cause, _, advice = node.fence.replace(" tarn-cluster recover", ": " + _recover_elsewhere(cluster)).partition(". ")
            yield Finding(Trouble.FENCED, re.sub("[Tt]his node", str(node.address), cause, count=1), advice)
    if cluster.moved_to:
        yield Finding(Trouble.NEW_ADDRESSES,
                      "the nodes have new addresses and cannot reach each other: the cluster topology lists a "
                      f"different address for the node at {cluster.moved_to}",
                      "for each of the other nodes, run: "
                      + suggest(cluster.moved_to, cluster.access, "redis-cli", "CLUSTER", "MEET", "NEW-IP", "PORT"))
    if cluster.outsider:
        yield outsider_finding(cluster, cluster.outsider)
    if any(is_superseded(node) or suspects_drill(node) or node.warns("two_clusters") for node in nodes):
        yield _two_clusters_finding(cluster)
    for node in nodes:
        if node.warns("no_map") and "myself" in node.flags:
            yield Finding(Trouble.NO_TOPOLOGY, f"{node.address} has not received the cluster topology",
                          either("check that its cluster bus port is reachable",
                                 "if the node was removed as lost: " + _rejoin(cluster, node, must_empty=True)))
    if cluster.lacks_majority:
        missing = named(sorted(node.address for node in nodes if node.problem and not node.is_loading and not node.is_standby))
        loading = named(sorted(node.address for node in nodes if node.is_loading))
        remedies = [f"wait for loading to finish on {loading}"] if loading else []
        if missing:
            remedies += "restart the missing nodes with their data", "if they are permanently lost: " + recover
        yield Finding(Trouble.NO_MAJORITY, "No majority of the voters is reachable, so failover is not possible"
                      + (f". Missing nodes: {missing}" if missing else ""),
                      either(*remedies) or "check the server logs, and that each cluster bus port is reachable")


def _two_clusters_finding(cluster: Cluster) -> Finding:
    """Describes a recovered cluster beside its old one. A merge keeps the recovered data, and only the operator knows whether
    the recovery was a drill, so that case comes first."""
    nodes = list(cluster.nodes.values())
    is_fenced = any(map(is_superseded, nodes))
    doubter = None if is_fenced else next(filter(suspects_drill, nodes), None)
    # `recover` finds the recovered cluster from an old node, but not the other way round.
    sees_both = is_fenced or sum(node.number("tarn_cluster_is_leader") for node in nodes) > 1
    if doubter:
        text = ("a recovered cluster is running beside this one. It may have started from a cloned disk, so this cluster is "
                "not fenced, and both may accept writes")
        merge = suggest(doubter.address, cluster.access, "tarn-cluster", "recover", "RECOVERED-NODE")
    else:
        text = ("the old cluster is still running beside the recovered one"
                + (". It is fenced, and serves no keys while it reaches the recovered cluster" if is_fenced else
                   ", and both may accept writes unless the old nodes report a fence") + f". However, {STOP_DRILL}")
        merge = cluster.suggest("recover") if sees_both else cluster.suggest("recover", "OLD-NODE")
    down = named(sorted(node.address for node in nodes if node.problem and not node.is_loading))
    return Finding(Trouble.TWO_CLUSTERS, text, either(
        *([STOP_DRILL] if doubter else []),
        *([f"after a real recovery, first restart the missing nodes with their data, if possible: {down}"] if down else []),
        f"after a real recovery, stop the old cluster's clients, then run: {merge}",
        f"if that merge fails although all recovered nodes are running, {EMPTY_OLD_NODES}"))


def _recover_elsewhere(cluster: Cluster) -> str:
    """Returns the command that recovers the cluster from a node that is not fenced."""
    other = next((other for other in cluster.nodes.values() if other.info and not other.fence), None)
    return suggest(other.address, cluster.access, "tarn-cluster", "recover") if other else "tarn-cluster recover --node MEMBER"


def _lacks_replica_login(node: Node) -> bool:
    """Whether the node requires a password, but has none for its own primary. False if its options are hidden."""
    options = node.options or {}
    has_password = bool(options.get("requirepass")) or "nopass" not in (node.users or {}).get("default", "nopass").split()
    return has_password and options.get("cluster-secret") == "" and options.get("masterauth") == ""


def _end_waiting(cluster: Cluster, node: Node) -> str:
    """Returns the advice for a node that waits for its peers. With cluster-bootstrap no, empty peers wait forever."""
    if len(cluster.nodes) > 1 and _lacks_replica_login(node):
        return ("the nodes have a password, but neither cluster-secret nor masterauth, so a primary refuses its replicas with "
                "NOAUTH. Set the same cluster-secret in the config file of every node, and restart them")
    only_joins = not node.keys and (node.options or {}).get("cluster-bootstrap") == "no"
    return either("start all nodes in cluster-peers, with the same list and cluster-secret",
                  "if their cluster has permanently lost most of its nodes: " + cluster.suggest("recover"),
                  *(["if a data directory of the cluster still exists, start its node with it",
                     f"if every node of the cluster has lost its data, {CREATE_AGAIN}"] if only_joins else []))


def outsider_finding(cluster: Cluster, node: Node) -> Finding:
    """Describes a node that has no cluster."""
    if node.peers_state == "waiting":
        return Finding(Trouble.WAITING_FOR_PEERS, f"{node.address} is waiting for its cluster-peers: {node.waiting_for}",
                       discard_stray(cluster, node) if cluster.foreign_peer else _end_waiting(cluster, node))
    is_new = not node.keys and not node.peers_state
    state = (f"has claimed slots outside the cluster of its peer {cluster.foreign_peer}" if cluster.foreign_peer else
             "belongs to no cluster: it lost its data, was removed, or is new (`create` sets up a new cluster)" if is_new else
             "belongs to no cluster: it was removed, or has given up its slots")
    return Finding(Trouble.NO_CLUSTER, f"{node.address} {state}",
                   discard_stray(cluster, node) if cluster.foreign_peer else _rejoin(cluster, node, bool(node.keys or node.slots)))


def _rejoin(cluster: Cluster, node: Node, must_empty: bool) -> str:
    """Returns how a node gets back into its cluster. Only a node with cluster-peers knows where that cluster is."""
    restart = restart_empty(node)
    join = "to join the cluster of the node MEMBER: " + cluster.suggest("recover", node.address, "MEMBER")
    if node.peers_state:
        return restart if must_empty else either(
            "to rejoin its cluster: " + cluster.suggest("recover", node.address), "if all of its cluster-peers have left, " + join,
            "if it was removed on purpose, stop it, and name a remaining node with --node")
    return (f"{restart}; then, " if must_empty else "") + join
