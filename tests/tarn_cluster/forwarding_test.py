"""What create, status and check of utils/tarn-cluster say of the standalone ports and of forwarding."""

import json
import os
import struct
import subprocess
from typing import List

import undo_test
from compat.cluster import lock_run_ports, wait_until
from compat.server import port_pick
from tarn_cluster.connection.link import Access, Address, Link, NodeError
from tarn_cluster.model.cluster import read_cluster
from tarn_cluster.model.node import own_row
from tarn_cluster.model.slots import ANCHOR
from tarn_cluster.planning.check.findings_health import of_health
from tarn_cluster.planning.check.forwarding import NO_PORTS, traffic_lines


class Forwarding(undo_test.Tools):
    """Each test is named after what it proves."""

    def front(self, port: int, access: Access = Access()) -> Link:
        """A client of a standalone port."""
        link = Link(Address("127.0.0.1", port), access)
        self.addCleanup(link.close)
        return link

    def troubles(self, access: Access = Access()) -> List[str]:
        """The texts of the findings about forwarding."""
        return [found.text for found in of_health(read_cluster(self.nodes[0].address, access, counts_slots=False))
                if found.kind in ("port_missing", "forwarding_refused", "transaction_stuck")]

    def test_create_tells_how_other_clients_get_in(self) -> None:
        self.assertIn(NO_PORTS, self.tool("create", self.start(*undo_test.IN_CLUSTER), "--replicas", 0, "--yes"))
        self.assertEqual(self.troubles(), [])

    def test_the_tool_names_the_right_port_at_a_sentinel_port(self) -> None:
        port, sentinel_port = port_pick(), port_pick()
        self.start(*undo_test.IN_CLUSTER, "--cluster-standalone-port", str(port), "--sentinel-port", str(sentinel_port))
        for verb in ("status", "history"):
            self.assertRegex(self.tool(verb, "--node", f"127.0.0.1:{sentinel_port}", status=69),
                             "Sentinel port.*: use the `port`")

    def test_status_shows_the_traffic_and_check_what_differs(self) -> None:
        ports = {self.start(*undo_test.IN_CLUSTER, "--cluster-standalone-port", str(port)): port
                 for port in (port_pick(), port_pick())}
        created = self.tool("create", *ports, "--replicas", 0, "--yes")
        self.assertIn("Addresses for standalone clients: " + ", ".join(
            f"127.0.0.1:{ports[node]}" for node in sorted(ports, key=lambda node: node.address)), created)
        self.assertNotIn(NO_PORTS, created)
        self.settle()
        front, owner = sorted(ports, key=lambda node: ANCHOR in own_row(node).slots)
        self.front(ports[front]).ask_in_turn([("INCR", "a")] * 7)
        self.assertRegex(self.tool("status"), f"Forwarded so far: 7 requests.*\n  {front} to {owner}: 7 requests, "
                                              r".* ms round trip\n")
        self.assertEqual([(row["front"], row["to"], row["state"], row["requests"])
                          for row in json.loads(self.tool("status", "--json"))["forwarding"]],
                         [(str(front), str(owner), "up", 7)])
        self.assertEqual(self.troubles(), [])

        # The flush is open on one shard when the other shard runs its part.
        client = self.front(ports[front])
        client.ask_in_turn([("SET", "b", 1), ("FLUSHALL",)])
        self.assertNotIn("transaction", self.tool("undo", "--before", "FLUSHALL", "--yes"))
        self.assertEqual(client.ask("MGET", "a", "b"), [b"7", b"1"])

        front.ask("ACL", "SETUSER", "shop", "on", ">one", ">two", "~*", "+get")
        owner.ask("ACL", "SETUSER", "shop", "on", ">two", ">one", "~*", "+get")
        self.assertIn("The users are the same", self.tool("users"))
        owner.ask("ACL", "SETUSER", "shop", "+set")
        owner.ask("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
        late = self.start(*undo_test.IN_CLUSTER)
        self.tool("add", late, "--as-replica-of", owner, "--yes")
        found = "\n".join(row["text"] for row in json.loads(self.tool("status", "--json"))["findings"])
        self.assertIn(f"is not set ({late}): cluster-standalone-port [port_missing]\n", found)
        self.assertIn("the user shop is different", found)
        self.assertRegex(found, f"the option maxmemory-policy is different.*: {owner} [(]")
        self.assertNotIn("the user default", found)

        owner.server.kill()
        wait_until("the closed link is shown", lambda: "reconnects on demand (last error: " in "".join(
            traffic_lines(read_cluster(front.address, Access()))))

    def test_check_names_a_link_that_is_refused(self) -> None:
        port = port_pick()
        self.tool("create", *(self.start(*undo_test.IN_CLUSTER, "--cluster-standalone-port", str(number))
                              for number in (port, port_pick())), "--replicas", 0, "--yes")
        self.settle()
        for node in self.nodes:
            node.ask("CONFIG", "SET", "requirepass", "sesame")
        access = Access(password="sesame")
        client = self.front(port, access)
        with self.assertRaisesRegex(NodeError, "cluster-secret"):
            client.ask_in_turn([("GET", "a"), ("GET", "b")])
        self.assertRegex("\n".join(self.troubles(access)),
                         f"[(]{self.nodes[0]}[)]: it cannot forward requests to {self.nodes[1]}: .*Set cluster-secret")

        for node in self.nodes:
            node.ask("CONFIG", "SET", "cluster-secret", "of the nodes")
        wait_until("the keys are served", lambda: client.ask_each([("GET", "a"), ("GET", "b")]) == [None, None])
        self.assertEqual(self.troubles(access), [])

    def test_check_names_a_transaction_whose_decider_is_silent(self) -> None:
        options = (*undo_test.IN_CLUSTER, "--enable-debug-command", "yes", "--cluster-require-full-coverage", "no")
        self.tool("create", self.start(*options), self.start(*options), "--replicas", 0, "--yes")
        # The only voter must survive, or the remaining node stops serving.
        self.nodes.sort(key=lambda member: member.info("tarn_cluster_is_voter") != "1")
        node, decider = self.nodes[0], self.nodes[1]
        slot = own_row(node).slots[0]
        name = (b"p" + bytes.fromhex(decider.text("CLUSTER", "MYSHARDID")) +
                struct.pack("<QQH", 1, 1, own_row(decider).slots[0]))
        decider.server.kill()
        # A part that was prepared in 1970, and that only the dead shard can resolve.
        node.ask("DEBUG", "RECORD", slot, name, struct.pack("<QIHH", 1, 0, 1, slot))
        wait_until("the part is reported", self.troubles)
        self.assertRegex("\n".join(self.troubles()), f"[(]{node}[)]: a transaction over shards has pinned slots for ")
        node.ask("DEBUG", "RECORD", slot, name)
        wait_until("the part is no longer reported", lambda: not self.troubles())

    def test_utils_run_opens_the_ports_that_it_prints(self) -> None:
        run = [os.path.join(undo_test.TOP, "utils", "run"), "--cluster"]
        env = {**os.environ, "TARN_CLUSTER_FOLDER": self.folder}
        self.addCleanup(lock_run_ports().close)
        self.addCleanup(subprocess.run, [*run, "stop"], env=env, stdout=subprocess.DEVNULL, check=False)
        said = subprocess.run([*run, "--cluster-node-timeout", "15000"], env=env, check=True, text=True,
                              stdout=subprocess.PIPE).stdout
        port, sentinel_port = (int(said.partition(title)[2].split("-p ")[1].split()[0])
                               for title in ("\nStandalone:  ", "\nSentinel:  "))
        self.front(port).ask_in_turn([("SET", key, 1) for key in "abc"])
        host, named = self.front(sentinel_port).ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")
        self.assertEqual((host, self.front(int(named)).ask("GET", "b")), (b"127.0.0.1", b"1"))
