"""Finds nodes by their names. Without a leader, the topology still lists the old addresses of nodes that have moved."""

from __future__ import annotations

import threading
import time
from contextlib import closing, suppress
from typing import Dict, Sequence

from ..connection.link import CONNECT_SECONDS_MAX, Address, Link, NodeError, ip_address
from ..connection.tls import resolve
from .node import Node, read_peers


def new_addresses(link: Link, nodes: Sequence[Node]) -> Dict[str, Address]:
    """Returns, by ID, the nodes that answer at another IP address than the topology of `link` has. Only their hostnames
    and that server's cluster-peers are contacted. Daemon threads keep a hanging name server from delaying the result."""
    old = {node.id: node.address for node in nodes}
    ports = {address.port for address in old.values()}
    hostnames = {Address(node.hostname, node.address.port): node for node in nodes if node.hostname}
    # The list may have the plaintext ports, while we use the TLS ports.
    peers = {Address(peer.host, port) for peer in read_peers(link) for port in ([peer.port] if peer.port in ports else ports)}
    found: Dict[str, Address] = {}

    def ask(name: Address) -> None:
        hosts = resolve(name.host)
        if not hosts or name in hostnames and hostnames[name].address.host in hosts:
            return
        with closing(Link(name, link.access)) as other, suppress(NodeError):
            node_id = other.text("CLUSTER", "MYID")
            if node_id in old and hosts.isdisjoint(resolve(old[node_id].host)):
                found[node_id] = Address(ip_address(name), name.port)
    known_hosts = {address.host for address in old.values()}
    threads = [threading.Thread(target=ask, args=(name,), daemon=True) for name in {*hostnames, *peers}
               if name.host not in known_hosts]
    for thread in threads:
        thread.start()
    deadline = time.monotonic() + CONNECT_SECONDS_MAX
    for thread in threads:
        thread.join(max(deadline - time.monotonic(), 0))
    moved = dict(found)
    if link.access.tls and link.access.tls.names:
        link.access.tls.names.announced.update({moved[node.id]: node.hostname for node in hostnames.values() if node.id in moved})
    return moved
