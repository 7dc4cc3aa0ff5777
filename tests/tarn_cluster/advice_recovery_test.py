"""Old nodes that return after `recover`, and drills with cloned disks, with real servers."""

import errno
import shutil
import socket
from contextlib import closing
from typing import Dict, List, Sequence, Tuple
from unittest import mock
from urllib.error import HTTPError
from urllib.request import ProxyHandler, build_opener

import advice
from advice import Machine, covers, eventually
from compat.server import port_pick
from tarn_cluster.connection.link import Access, Address, Link, NodeError, Word
from tarn_cluster.model.slots import slot_of
from tarn_cluster.planning.check.trouble import Trouble

TIMEOUT = "cluster-node-timeout 1000"
# These options would let a node that is merely cut off serve reads.
STALE_READS = ("cluster-allow-reads-when-down yes", "replica-serve-stale-data yes")
PORTS = ("cluster-standalone-port", "sentinel-port", "metrics-port")
REQUESTS: Sequence[Sequence[Word]] = (
    ("GET", "key:0"), ("SET", "lock", "old"), ("SCAN", 0), ("KEYS", "*"), ("RANDOMKEY",), ("FLUSHALL",),
    ("EVAL_RO", "return redis.call('GET', KEYS[1])", 1, "key:0"))


def ask_at(port: int, *words: Word) -> object:
    with closing(Link(Address("127.0.0.1", port), Access())) as link:
        return link.ask(*words)


def health(port: int, route: str) -> int:
    """Returns the HTTP status of a health check."""
    try:
        with build_opener(ProxyHandler({})).open(f"http://127.0.0.1:{port}/health/{route}", timeout=60) as response:
            return int(response.status)
    except HTTPError as error:
        return error.code


def is_fenced(node: Machine) -> bool:
    return ("serves no keys" in node.info("tarn_cluster_weakness")
            and b"cluster_state:fail" in node.ask("CLUSTER", "INFO") and not node.ask("CLUSTER", "SHARDS"))


class OldNodes(advice.Scenarios):
    """A different cluster-secret stands in for a network partition."""

    def recover_without(self, lost: Sequence[Machine]) -> None:
        self.lose(*lost)
        self.follow("permanently lost", kind=Trouble.NO_MAJORITY, at=self.running[0])

    def revive(self, old: Sequence[Machine], primaries: int) -> None:
        """Lets the old nodes elect primaries behind a partition, ends it, and waits for the fence."""
        for node in old:
            node.start("cluster-secret partitioned")
        eventually(lambda: sum(node.info("role") == "master" for node in old) == primaries
                   and all(b"cluster_state:ok" in node.ask("CLUSTER", "INFO") for node in old))
        for node in old:
            node.ask("CONFIG", "SET", "cluster-alternate-secret", "right")
        for node in old:
            node.ask("CONFIG", "SET", "cluster-secret", "right")
        eventually(lambda: all(map(is_fenced, old)))

    def expect_no_keys(self, node: Machine) -> None:
        """Checks that the node refuses reads and writes at its main port, even for a READONLY client."""
        with node.link() as link:
            link.ask("READONLY")
            for words in REQUESTS:
                self.assertRaisesRegex(NodeError, "CLUSTERDOWN|READONLY", link.ask, *words)

    @covers(Trouble.TWO_CLUSTERS, nodes=1)
    def old_peers_serve_nothing_at_any_port(self) -> None:
        listed = [port_pick() for _ in range(3)]
        self.config = ("cluster-peers " + " ".join(f"127.0.0.1:{port}" for port in listed), TIMEOUT, *STALE_READS)
        ports: Dict[Machine, List[int]] = {}
        for port in listed:
            others = [port_pick() for _ in PORTS]
            ports[self.start(*(f"{name} {number}" for name, number in zip(PORTS, others)), port=port)] = others
        self.verify()
        eventually(lambda: all(node.info("tarn_cluster_voters") == "3" for node in self.running))
        *old, left = self.fill()
        self.recover_without(old)
        self.revive(old, primaries=1)
        for node in old:
            standalone, sentinel, web = ports[node]
            self.expect_no_keys(node)
            for words in REQUESTS:
                self.assertRaises(NodeError, ask_at, standalone, *words)
            self.assertRaises(NodeError, ask_at, sentinel, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")
            self.assertEqual((health(web, "ready"), health(web, "primary")), (503, 503))
            self.assertIn("A recovered cluster has replaced this node's cluster", node.log())
        self.assertEqual(health(ports[left][2], "primary"), 200)
        self.data[b"lock"] = b"recovered"
        left.ask("SET", "lock", "recovered")
        self.assertIn("is fenced", self.check(old[1])[0])
        self.follow("then run", at=old[1])
        for node in old:
            eventually(lambda node=node: ask_at(ports[node][0], "GET", "lock") == b"recovered")

    def test_old_nodes_are_fenced_again_after_restarts(self) -> None:
        *old, left = self.create(3, TIMEOUT)
        eventually(lambda: all(node.info("tarn_cluster_voters") == "3" for node in self.running))
        self.lose(*old, left)
        left.start()    # The new process is no witness of the old cluster's failure.
        self.follow("permanently lost", kind=Trouble.NO_MAJORITY, at=left)
        left.kill()
        for node in old:
            node.start()
        eventually(lambda: all(b"fail " in node.ask("CLUSTER", "NODES") for node in old))
        left.start()
        for restarted in (old, [left, *old]):
            eventually(lambda: all(map(is_fenced, old)))
            self.assertIn("is fenced", self.check(old[0])[0])
            self.lose(*restarted)
            for node in restarted:
                node.start()
        eventually(lambda: all(map(is_fenced, old)))
        for node in old:
            self.expect_no_keys(node)
        self.follow("then run", kind=Trouble.TWO_CLUSTERS, at=old[1])

    def split_shards(self) -> Tuple[List[Machine], List[Machine]]:
        """Recovers two shards from one replica of each. Returns the fenced old nodes, and the recovered ones."""
        nodes = self.create(6, TIMEOUT, shards=2)
        eventually(lambda: all(node.info("tarn_cluster_voters") == "5" for node in nodes))
        old, left = nodes[:2] + nodes[3:5], [nodes[2], nodes[5]]
        self.recover_without(old)
        self.revive(old, primaries=2)
        return old, left

    def test_fenced_shards_can_be_backed_up_and_their_data_can_win(self) -> None:
        old, left = self.split_shards()
        for node in old:
            self.expect_no_keys(node)
        self.tool("backup", f"{self.folder}/backup", "--node", old[0])
        next(node for node in left if slot_of(b"discarded") in node.row().slots).ask("SET", "discarded", 1)
        left[0].ask("CLUSTER", "MEET", "127.0.0.1", old[0].address.port, "OLD-DATA-WINS")
        eventually(lambda: not any(map(is_fenced, old)))
        eventually(lambda: sum(node.ask("DBSIZE") for node in old if node.row().slots) == len(self.data))
        for node in old:
            eventually(lambda node=node: b"cluster_state:ok" in node.ask("CLUSTER", "INFO"))

    @covers(Trouble.NO_TOPOLOGY, nodes=1)
    def a_removed_node_serves_no_stale_reads(self) -> None:
        primary, replica, left = self.create(3, TIMEOUT, *STALE_READS)
        self.recover_without([primary, replica])
        primary.start()
        eventually(lambda: "A recovery has removed this node" in primary.log() and is_fenced(primary))
        self.expect_no_keys(primary)
        self.follow("with an empty data directory", primary.wipe, at=primary, values={"MEMBER": left})
        self.regrow()

    def test_an_interrupted_recovery_takes_in_a_survivor_that_suspects_a_drill(self) -> None:
        nodes = self.create(5, TIMEOUT)
        eventually(lambda: all(node.info("tarn_cluster_voters") == "5" for node in nodes))
        self.lose(*nodes)
        moved, other = nodes[:2]
        moved.address = Address("127.0.0.1", port_pick())
        other.start("cluster-node-timeout 60000")   # It would join by itself after this time.
        moved.start()
        eventually(lambda: moved.ask("CLUSTER", "OVERRIDE"))
        eventually(lambda: "may have started from a copy" in other.log())
        eventually(lambda: "two_clusters=1" in moved.info("tarn_cluster_weaknesses"))
        # The same state occurs if `moved` is a drill, and production has no leader.
        self.assertIn("Do not merge a drill", self.tool("recover", "--node", moved, "--yes", status=69))
        self.tool("recover", other, "--node", moved, "--yes")
        eventually(self._is_one_cluster)
        eventually(self._has_all_data)

    def test_a_drill_does_not_fence_production(self) -> None:
        primary, replica, original = self.create(3, TIMEOUT)
        original.kill()
        shutil.copytree(original.directory, f"{self.folder}/copy")
        original.start()
        clone = self.start("cluster-secret partitioned")
        clone.kill()
        shutil.rmtree(clone.directory)
        shutil.copytree(f"{self.folder}/copy", clone.directory)
        clone.start()
        eventually(lambda: clone.ask("CLUSTER", "OVERRIDE"))
        eventually(lambda: clone.ask("CLUSTER", "FAILOVER", "TAKEOVER") and clone.ask("SET", "key:0", "drill"))
        began = int(clone.info("uptime_in_seconds"))
        eventually(lambda: int(clone.info("uptime_in_seconds")) > began + 3)    # The original must outlive the recovery.
        original.kill()
        clone.ask("CONFIG", "SET", "cluster-secret", "right")
        eventually(lambda: "was recovered from a copy" in primary.log() + replica.log())
        eventually(lambda: primary.ask("SET", "key:0", "production"))
        self.assertNotIn("serves no keys", primary.log() + replica.log())

    def drill_with_a_stopped_node(self) -> Tuple[List[Machine], Machine, Machine]:
        """Runs `recover` on the clone of a stopped peer behind a partition, and ends that. Returns the running production
        nodes, the original and the clone."""
        listed = [port_pick() for _ in range(3)]
        self.config = ("cluster-peers " + " ".join(f"127.0.0.1:{port}" for port in listed), TIMEOUT)
        for port in listed:
            self.start(port=port)
        self.verify()
        eventually(lambda: all(node.info("tarn_cluster_voters") == "3" for node in self.running))
        *production, original = self.fill()
        self.drop_from_sync(original, production[0])
        # The clone cannot reach production, and neither can the tool.
        clone = self.start("cluster-secret partitioned")
        clone.kill()
        shutil.rmtree(clone.directory)
        shutil.copytree(original.directory, clone.directory)
        clone.start()
        connect = socket.socket.connect

        def connect_to_clone(connection: socket.socket, address: Tuple[str, int]) -> None:
            if address[1] in listed:
                raise ConnectionRefusedError(errno.ECONNREFUSED, "partitioned")
            connect(connection, address)
        with mock.patch.object(socket.socket, "connect", connect_to_clone):
            eventually(lambda: self.tool("recover", clone, "--node", clone, "--yes"))
        clone.ask("SET", "key:0", "drill")
        clone.ask("CONFIG", "SET", "cluster-secret", "right")
        eventually(lambda: all(node.info("tarn_cluster_weaknesses").count("two_clusters=1") for node in production))
        return production, original, clone

    def expect_service(self, production: Sequence[Machine]) -> None:
        """Checks that production accepts writes, and was never fenced."""
        for node in production:
            self.assertNotIn("serves no keys", node.log())
        eventually(lambda: sum(node.info("role") == "master" for node in production) == 1)
        primary = next(node for node in production if node.info("role") == "master")
        eventually(lambda: primary.ask("SET", "key:1", self.data[b"key:1"]))

    def test_the_clone_of_a_stopped_node_disturbs_no_production_node(self) -> None:
        production, original, clone = self.drill_with_a_stopped_node()
        self.expect_service(production)
        for node in (*production, clone):
            self.assertRegex(self.check(node)[0], "(?s)both may accept writes.*Do not merge a drill.*after a real recovery")
            self.assertIn("Do not merge a drill", self.tool("recover", "--node", node, "--yes", status=69))
        self.tool("recover", *production, "--node", production[0], "--yes", status=69)
        for node in production:
            node.start()
            self.expect_service(production)
        original.start()
        eventually(lambda: original.info("master_link_status") == "up")
        self.expect_service([*production, original])
        clone.start("cluster-secret right")
        eventually(lambda: "same ID" in clone.info("tarn_cluster_weakness"))
        self.assertIn(f"{clone.address} has the same ID", self.tool("check", "--node", clone, status=1))
        clone.kill()
        self.verify()

    def test_a_recovery_that_looks_like_a_drill_is_merged_on_request(self) -> None:
        production, _, clone = self.drill_with_a_stopped_node()
        self.assertIn("will be merged", self.tool("recover", production[0], "--node", clone, "--dry-run"))
        self.follow("then run", kind=Trouble.TWO_CLUSTERS, at=production[0], values={"RECOVERED-NODE": clone})
        self.assertEqual(clone.ask("GET", "key:0"), b"drill")
        for node in production:
            eventually(lambda node=node: node.row().primary_id == clone.row().id)
