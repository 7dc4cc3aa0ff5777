"""The report of `status` on clients that lose time to strict ordering."""

import json

import undo_test
from compat.cluster import wait_until
from compat.server import port_pick
from tarn_cluster.connection.link import Access, Address, Link
from tarn_cluster.model.cluster import read_cluster
from tarn_cluster.model.node import own_row
from tarn_cluster.model.slots import ANCHOR
from tarn_cluster.planning.check.forwarding import ordering_lines


class Ordering(undo_test.Tools):
    """Each test is named after what it proves."""

    def test_status_names_short_lived_clients_that_strict_order_slows(self) -> None:
        ports = {self.start(*undo_test.IN_CLUSTER, "--cluster-standalone-port", str(port)): port
                 for port in (port_pick(), port_pick())}
        self.tool("create", *ports, "--replicas", 0, "--yes")
        self.settle()
        front, owner = sorted(ports, key=lambda node: ANCHOR in own_row(node).slots)
        writes = [("SET", "a", 1), ("SET", "b", 1)] * 12

        def is_reported() -> bool:
            for name, pipeline in (("shop,a=[b]", writes), ("relaxed", [("CLIENT", "RELAXED", "ON"), *writes]),
                                   ("multi", [("MULTI",), *writes, ("EXEC",)]), ("unsharded", [("SELECT", 1), *writes])):
                client = Link(Address("127.0.0.1", ports[front]), Access())
                client.ask_each([("CLIENT", "SETNAME", name), ("CLIENT", "SETINFO", "LIB-NAME", "phpredis")])
                owner.ask("CLIENT", "PAUSE", 100, "WRITE")
                client.ask_each(pipeline)
                client.close()
            return "ordering_client" in str(front.ask("INFO", "forwarding"))

        self.assertFalse(is_reported())
        self.assertEqual(ordering_lines(read_cluster(front.address, Access(), counts_slots=False)), [])
        wait_until("the loss is reported", is_reported)
        self.assertRegex(self.tool("status"), r"strict ordering.*\n  shop;a \[b] \(phpredis\) at 127.0.0.1: [\d.]+ s in "
                                              r"\d+ round trips\n.*RELAXED.*MULTI.*unsharded")
        self.assertEqual([row["library"] for row in json.loads(self.tool("status", "--json"))["ordering_losses"]],
                         ["phpredis"])
        for section in "default", "all", "everything":
            self.assertNotIn("shop", str(front.ask("INFO", section)))
        for node in ports:
            node.ask("ACL", "SETUSER", "default", "-client|list")
        self.assertIn("ordering_client0:name=,library=,host=,waits=", str(front.ask("INFO", "forwarding")))
        self.assertIn("  hidden clients (", self.tool("status"))
        front.ask("CONFIG", "RESETSTAT")
        self.assertFalse(is_reported())
