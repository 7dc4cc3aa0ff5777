"""The health checks of real nodes, and the manual's lines for HAProxy through a failover."""

import contextlib
import http.client
import os
import re
import signal
import subprocess
import tempfile
import unittest
from typing import List, Tuple

from compat.cluster import wait_until
from compat.resp import Closed, Connection
from compat.server import Server, die_with_parent, port_pick
from documents_test import TARN_SERVER, TOP, read

ANSWER_SECONDS_MAX = 180
HAPROXY = "/usr/sbin/haproxy"


def ask(port: int, *words: object) -> bytes:
    """The reply to one command on a new connection; nothing if the connection ends first."""
    with contextlib.suppress(OSError, Closed), contextlib.closing(Connection(port, ANSWER_SECONDS_MAX)) as client:
        return bytes(client.command(*words).raw)
    return b""


def order(port: int, *words: object) -> None:
    """Repeats a command until it succeeds."""
    wait_until(f"{words} succeeds", lambda: ask(port, *words).startswith(b"+"))


class Node(Server):
    """A server with a metrics-port, and in a cluster with a standalone port."""

    def __init__(self, in_cluster: bool) -> None:
        self.http_port, self.front_port = port_pick(), port_pick()
        cluster = ["--cluster-enabled", "yes", "--cluster-node-timeout", "3000", "--appendonly", "yes",
                   "--cluster-standalone-port", str(self.front_port)]
        super().__init__(TARN_SERVER, ["--metrics-port", str(self.http_port), *(cluster if in_cluster else [])],
                         workers=2)

    def get(self, path: str) -> Tuple[int, str]:
        """Status and body."""
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.http_port, ANSWER_SECONDS_MAX)) as link:
            link.request("GET", path)
            response = link.getresponse()
            return response.status, response.read().decode()

    def expect(self, ready: int, primary: int, reason: str) -> None:
        """Waits until the node is alive, and the two other checks have these statuses."""
        def is_so() -> bool:
            answers = [self.get(f"/health/{check}") for check in ("alive", "ready", "primary")]
            return [status for status, _ in answers] == [200, ready, primary] and reason in answers[1][1]
        wait_until(f"the node answers {ready}, {primary}, {reason}", is_so)

    def is_behind(self, port: int) -> bool:
        """Whether each of several connections to the port leads to this node."""
        return all(b"process_id:%d\r" % self.process.pid in ask(port, "INFO", "server") for _ in range(6))


class Health(unittest.TestCase):
    """Each test has its own nodes."""

    def start_nodes(self, count: int, in_cluster: bool = False) -> List[Node]:
        """Starts nodes that do not know each other."""
        nodes = [Node(in_cluster) for _ in range(count)]
        for node in nodes:
            self.addCleanup(node.kill)
        return nodes

    def start_haproxy(self, nodes: List[Node]) -> Tuple[int, int]:
        """Runs the manual's lines with the nodes' addresses. Returns the ports for any node and for the primary."""
        ports = port_pick(), port_pick()
        text = "".join(re.findall(r"```haproxy\n(.*?)```", read(os.path.join(TOP, "docs", "health.md")), re.DOTALL))
        text = text.replace(" :6380", f" 127.0.0.1:{ports[0]}").replace(" :6379", f" 127.0.0.1:{ports[1]}")
        for i, node in enumerate(nodes, 1):
            for usual, port in ((6379, node.port), (6380, node.front_port)):
                text = text.replace(f"10.0.0.{i}:{usual} port 9121", f"127.0.0.1:{port} port {node.http_port}")
        self.assertEqual(set(re.findall(r"(\S*):\d+", text)), {"127.0.0.1"})
        # pylint: disable=consider-using-with,subprocess-popen-preexec-fn
        file = self.enterContext(tempfile.NamedTemporaryFile("w", prefix="tarn-test-", buffering=1))
        file.write(text)
        haproxy = self.enterContext(subprocess.Popen(
            [HAPROXY, "-q", "-n", "100", "-f", file.name], preexec_fn=die_with_parent))
        self.addCleanup(haproxy.kill)
        return ports

    def form_shard(self, nodes: List[Node]) -> None:
        """Makes a cluster of one shard, and checks each condition on the way."""
        first = nodes[0]
        first.expect(503, 503, "no cluster")
        order(first.port, "CLUSTER", "ADDSLOTSRANGE", 0, 16383)
        first.expect(200, 200, "primary that serves")
        for node in nodes[1:]:
            order(first.port, "CLUSTER", "MEET", "127.0.0.1", node.port)
            node.expect(200, 503, "without slots")
            order(node.port, "CLUSTER", "REPLICATE", ask(first.port, "CLUSTER", "MYID").split()[1])
            node.expect(200, 503, "replica in sync")
        wait_until("all vote", lambda: all(b"tarn_cluster_voters:3" in ask(node.port, "INFO") for node in nodes))

    def test_haproxy_follows_the_failover_of_a_cluster(self) -> None:
        nodes = self.start_nodes(3, in_cluster=True)
        self.form_shard(nodes)
        to_any, to_primary = self.start_haproxy(nodes)

        def find_primary(among: List[Node]) -> Node:
            found: List[Node] = []

            def look() -> bool:
                found.extend(node for node in among if node.is_behind(to_primary))
                return bool(found)
            wait_until("HAProxy leads to one node", look)
            return found[0]

        former = find_primary(nodes)
        order(to_primary, "SET", "key", "before")
        former.process.kill()
        former.process.wait()
        heir = find_primary([node for node in nodes if node is not former])
        order(to_primary, "SET", "key", "after")
        wait_until("each connection is served", lambda: all(b"after" in ask(to_any, "GET", "key") for _ in range(6)))
        former.start()
        former.expect(200, 503, "replica in sync")

        for node in nodes:
            if node is not heir:
                node.process.send_signal(signal.SIGSTOP)
        heir.expect(503, 503, "without a lease")

    def test_a_node_is_stoppable_only_while_the_cluster_can_do_without_it(self) -> None:
        def expect(node: Node, status: int, reason: str) -> None:
            wait_until(reason, lambda: (answer := node.get("/health/stoppable"))[0] == status and reason in answer[1])

        first, second, third = nodes = self.start_nodes(3, in_cluster=True)
        for node in (first, *self.start_nodes(1)):
            expect(node, 200, "can be stopped")
        self.form_shard(nodes)
        expect(first, 200, "can be stopped")
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", first.http_port, ANSWER_SECONDS_MAX)) as link:
            link.request("GET", "/health/stoppable")
            self.assertEqual(link.getresponse().getheader("Tarn-Cluster-Nodes"), "3")
        third.process.kill()
        third.process.wait()
        expect(first, 503, "majority")
        third.start()
        for quorum in (3, 2):
            for node in nodes:
                order(node.port, "CONFIG", "SET", "write-quorum", quorum)
            field = b"tarn_cluster_quorum:%d" % quorum
            wait_until("the quorum applies", lambda field=field: field in ask(first.port, "INFO"))
            for node in nodes:
                expect(node, 200, "can be stopped")
        third.process.kill()
        for node in (first, second):
            expect(node, 503, "write quorum")
        second.process.kill()
        expect(first, 503, "last available copy")

    def test_a_primary_is_stoppable_if_it_has_no_replica_to_wait_for(self) -> None:
        primary, replica, _ = nodes = self.start_nodes(3, in_cluster=True)
        order(primary.port, "CLUSTER", "ADDSLOTSRANGE", 0, 16383)
        for node in nodes[1:]:
            order(primary.port, "CLUSTER", "MEET", "127.0.0.1", node.port)
        order(replica.port, "CLUSTER", "REPLICATE", ask(primary.port, "CLUSTER", "MYID").split()[1])
        replica.expect(200, 503, "replica in sync")
        wait_until("all vote", lambda: all(b"tarn_cluster_voters:3" in ask(node.port, "INFO") for node in nodes))
        replica_id = ask(replica.port, "CLUSTER", "MYID").split()[1]
        replica.process.kill()
        wait_until("the primary is needed", lambda: "last available copy" in primary.get("/health/stoppable")[1])
        order(primary.port, "CLUSTER", "FORGET", replica_id)
        wait_until("the primary is stoppable", lambda: primary.get("/health/stoppable")[0] == 200)

    def test_a_linked_replica_is_not_ready_until_it_is_in_the_in_sync_set(self) -> None:
        primary, replica, *voters = nodes = self.start_nodes(5, in_cluster=True)
        order(primary.port, "CLUSTER", "ADDSLOTSRANGE", 0, 16383)
        for node in nodes[1:]:
            order(primary.port, "CLUSTER", "MEET", "127.0.0.1", node.port)
        wait_until("all vote", lambda: all(b"tarn_cluster_voters:5" in ask(node.port, "INFO") for node in nodes))
        order(replica.port, "CONFIG", "SET", "bind-source-addr", "::1")  # No link to 127.0.0.1 begins there.
        order(replica.port, "CLUSTER", "REPLICATE", ask(primary.port, "CLUSTER", "MYID").split()[1])
        replica.expect(503, 503, "without a link")
        wait_until("the primary knows", lambda: b"slave" in ask(primary.port, "CLUSTER", "NODES"))
        for voter in voters:
            voter.process.send_signal(signal.SIGSTOP)
        order(replica.port, "CONFIG", "SET", "bind-source-addr", "")
        replica.expect(503, 503, "not in the in-sync set")
        for voter in voters:
            voter.process.send_signal(signal.SIGCONT)
        replica.expect(200, 503, "replica in sync")

        for voter in voters:
            voter.process.send_signal(signal.SIGSTOP)
        replica.expect(503, 503, "hears no leader")

    def test_haproxy_closes_the_connections_to_a_former_primary(self) -> None:
        first, second, third = nodes = self.start_nodes(3)
        for node in (second, third):
            order(node.port, "REPLICAOF", "127.0.0.1", first.port)
            node.expect(200, 503, "replica in sync")
        _, to_primary = self.start_haproxy(nodes)
        wait_until("HAProxy leads to the primary", lambda: first.is_behind(to_primary))
        with contextlib.closing(Connection(to_primary, ANSWER_SECONDS_MAX)) as client:
            self.assertEqual(client.command("SET", "key", "kept").raw, b"+OK\r\n")
            order(first.port, "FAILOVER", "TO", "127.0.0.1", second.port)
            self.assertRaises((Closed, ConnectionError), client.read)
        wait_until("HAProxy leads to the new primary", lambda: second.is_behind(to_primary))
        self.assertIn(b"kept", ask(to_primary, "GET", "key"))
        second.process.kill()
        first.expect(503, 503, "without a link")

    def test_a_primary_that_stops_or_is_stuck_is_not_ready(self) -> None:
        primary, replica = self.start_nodes(2)
        order(replica.port, "REPLICAOF", "127.0.0.1", primary.port)
        replica.expect(200, 503, "replica in sync")
        replica.process.send_signal(signal.SIGSTOP)
        os.waitpid(replica.process.pid, os.WUNTRACED)
        order(primary.port, "CONFIG", "SET", "shutdown-timeout", 1000)
        order(primary.port, "SET", "key", "that the replica lacks")
        primary.process.terminate()
        primary.expect(503, 200, "shuts down")
        order(primary.port, "SHUTDOWN", "ABORT")
        primary.expect(200, 200, "serves")
        with contextlib.closing(Connection(primary.port)) as client:
            client.send(b"DEBUG SLEEP 1000\r\n")
            primary.expect(503, 200, "holds a worker")
