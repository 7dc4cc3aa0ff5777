"""Nodes that listen on an address other than the one that the kernel would connect from."""

import socket
import subprocess
import tempfile
import unittest
from contextlib import suppress
from typing import Set

from compat.cluster import wait_until
from compat.server import die_with_parent, port_pick
from tarn_cluster.connection.link import Access, Address, Link, NodeError
from tarn_cluster.model.node import read_nodes
from undo_test import ANSWER_SECONDS_MAX, IN_CLUSTER, TARN_SERVER


def hosts(node: Link) -> Set[str]:
    """The addresses in the node's topology."""
    return {row.address.host for row in read_nodes(node)}


class BoundAddress(unittest.TestCase):
    """All addresses are on the loopback interface."""

    def start(self, host: str, *options: str) -> Link:
        """Starts a server that binds the host, and any addresses at the start of the options."""
        folder = tempfile.TemporaryDirectory()  # pylint: disable=consider-using-with
        self.addCleanup(folder.cleanup)
        port = port_pick()
        process = subprocess.Popen(  # pylint: disable=consider-using-with,subprocess-popen-preexec-fn
            [TARN_SERVER, "--port", str(port), "--dir", folder.name, "--workers", "1", "--bind", host, *options],
            stdout=subprocess.DEVNULL, preexec_fn=die_with_parent)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        node = Link(Address(host, port), Access(), ANSWER_SECONDS_MAX)
        self.addCleanup(node.close)

        def is_ready() -> bool:
            with suppress(NodeError):
                return bool(node.ask("PING"))
            return False
        wait_until("the server answers", is_ready)
        return node

    def test_cluster_nodes_are_known_by_their_bound_addresses(self) -> None:
        first, second = self.start("127.0.0.11", "127.0.0.21", *IN_CLUSTER), self.start("127.0.0.12", *IN_CLUSTER)
        first.ask("CLUSTER", "MEET", *second.address)
        wait_until("both addresses are known", lambda: hosts(first) == hosts(second) == {"127.0.0.11", "127.0.0.12"})
        second.ask("CONFIG", "SET", "bind", "127.0.0.13")
        wait_until("the new address is known", lambda: hosts(first) == {"127.0.0.11", "127.0.0.13"})
        socket.create_connection(("127.0.0.13", second.address.port + 10000)).close()

    def test_a_replica_is_known_by_its_bound_address_but_connects_from_the_default_one(self) -> None:
        primary, node = self.start("127.0.0.11"), self.start("127.0.0.12")
        node.ask_in_turn([("SET", "key", 1), ("MIGRATE", *primary.address, "key", 0, 60000)])
        node.ask("REPLICAOF", *primary.address)
        wait_until("the replica is listed", lambda: "ip=127.0.0.12," in primary.text("INFO", "replication"))
        self.assertNotIn(" addr=127.0.0.12:", primary.text("CLIENT", "LIST"))

    def test_bind_stays_if_the_bus_port_is_taken(self) -> None:
        node = self.start("127.0.0.11", *IN_CLUSTER)
        bus_port = node.address.port + 10000
        with socket.create_server(("127.0.0.13", bus_port)), self.assertRaisesRegex(NodeError, "cluster bus"):
            node.ask("CONFIG", "SET", "bind", "127.0.0.13")
        socket.create_connection(("127.0.0.11", bus_port)).close()
        node.ask_each([("CONFIG", "SET", "bind", bind) for bind in ("127.0.0.11 127.0.0.13", "127.0.0.11") * 2])
        other = self.start("127.0.0.12", *IN_CLUSTER)
        other.ask("CLUSTER", "MEET", *node.address)
        wait_until("the bus accepts links", lambda: hosts(other) == {"127.0.0.11", "127.0.0.12"})

    def test_a_node_is_known_by_its_address_in_another_family(self) -> None:
        try:
            socket.create_server(("::1", 0), family=socket.AF_INET6).close()
        except OSError:
            self.skipTest("this host has no IPv6")
        first, second = self.start("::1", *IN_CLUSTER), self.start("127.0.0.12", *IN_CLUSTER)
        first.ask("CLUSTER", "MEET", *second.address)
        wait_until("both addresses are known", lambda: hosts(first) == hosts(second) == {"::1", "127.0.0.12"})


if __name__ == "__main__":
    unittest.main()
