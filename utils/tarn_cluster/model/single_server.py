"""A server without a cluster, with its primary and its replicas. They are read as one shard that has all slots."""

from __future__ import annotations

from contextlib import closing
from typing import Dict

from ..connection.link import Access, Address, Link, NodeError
from .cluster import Cluster, read_cluster, read_info
from .node import Node, check_port, parse_info
from .slots import SLOTS


def read_servers(address: Address, access: Access, counts_slots: bool = True, follows_replication: bool = True) -> Cluster:
    """Returns the cluster of a node, or the shard of a server that is in no cluster. Without
    `follows_replication`, that shard consists of the named server alone, even if it is a replica."""
    with closing(Link(address, access)) as link:
        is_in_cluster = parse_info(link.text("INFO", "cluster")).get("cluster_enabled") == "1"
        if not is_in_cluster:
            check_port(link)
    if is_in_cluster:
        return read_cluster(address, access, counts_slots)
    return _read_shard(address, access) if follows_replication else _read_alone(address, access)


def _read_alone(address: Address, access: Access) -> Cluster:
    """Reads one server as the owner of all slots."""
    node = _read_server(address, access)
    if node.problem:
        raise NodeError(node.problem)
    node.slots = tuple(range(SLOTS))
    cluster = Cluster({node.id: node}, access, asked=address, is_single=True)
    cluster.keys[0] = node.keys
    return cluster


def _read_shard(address: Address, access: Access) -> Cluster:
    """Follows the replication links up to the primary, and then down to all replicas."""
    nodes: Dict[str, Node] = {}
    primary = _read_server(address, access)
    while nodes.setdefault(primary.id, primary) is primary and "master_host" in primary.info:
        primary = _read_server(Address(primary.info["master_host"], primary.number("master_port")), access)
    waiting = list(nodes.values())
    while waiting:
        for line in waiting.pop().lines("slave"):
            # A client that fetches a backup is listed with the port 0.
            replica = _read_server(Address(line["ip"], int(line["port"])), access) if int(line["port"]) else None
            if replica and nodes.setdefault(replica.id, replica) is replica:
                waiting.append(replica)
    for node in nodes.values():
        node.primary_id, node.slots = ("", tuple(range(SLOTS))) if node.id == primary.id else (primary.id, ())
    cluster = Cluster(nodes, access, asked=address, is_single=True)
    cluster.keys[0] = primary.keys
    return cluster


def _read_server(address: Address, access: Access) -> Node:
    """A server may have several addresses, so its run_id stands for it."""
    node = Node(str(address), address, 0, frozenset(), "", (), {}, {})
    with closing(Link(address, access)) as link:
        try:
            read_info(node, link)
        except NodeError as error:
            node.problem = str(error)
    node.id = node.info.get("run_id", node.id)
    return node
