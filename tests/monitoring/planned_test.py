"""Planned operations of the manual run under a real Prometheus with Tarn's rules, and raise no alert.

Most rules fire only after minutes. So after each operation the test also demands that no rule's condition still holds.
Each test ends with a real loss, which shows that an alert would have been seen. With TARN_PLANNED=all, a Redis
Cluster also moves over and back, which takes long.
"""

import io
import json
import os
import shutil
import subprocess
import tempfile
import time
import unittest
import urllib.parse
from contextlib import contextmanager, redirect_stderr, redirect_stdout
from typing import Any, Iterator, List, Set
from unittest import mock

from compat.cluster import SmokeError, wait_until
from compat.server import REDIS_SERVER, Server, port_pick
from documents_test import ALERTS, TARN_SERVER, TOP
from prometheus_test import get, run_prometheus
from tarn_cluster import main
from tarn_cluster.connection.link import Access, Address, Link
from tarn_cluster.model.node import own_row, parse_info
from tarn_cluster.move_from_redis import main as move_from_redis
from tarn_cluster.subcommands.common.run import Run

ANSWER_SECONDS_MAX = 120
SCRAPE_MS = 500
KEYS = [f"key:{i}" for i in range(100)]
LIBRARY = "#!lua name=shop\nredis.register_function('one', function() return 1 end)"
# These conditions are about the test's machine. The hand-overs of a few seconds also make up all of the mean wait.
IGNORED = {"TarnDiskLow", "TarnDiskLow disk_space", "TarnDiskFullSoon", "TarnCommandsWaiting",
           "TarnClusterWeakness voters_together", "TarnClusterWeakness disk_low"}


class Node(Link):
    """A server that Prometheus may ask, and a connection to it."""

    def __init__(self, *options: str) -> None:
        self.server = Server(TARN_SERVER, ("--bind", "127.0.0.1", "--appendonly", "yes", "--metrics-allow", "127.0.0.1",
                                           "--repl-diskless-sync-delay", "0", *options), workers=1)
        super().__init__(Address("127.0.0.1", self.server.port), Access(), ANSWER_SECONDS_MAX)

    def __str__(self) -> str:
        return str(self.address)

    def link_status(self) -> str:
        """Whether a replica's link is "up" or "down". A primary has no such link."""
        return parse_info(self.text("INFO", "replication")).get("master_link_status", "")

    def is_primary(self) -> bool:
        """Whether the node copies no other."""
        return not self.link_status()

    def stop(self) -> None:
        """Ends the process, and keeps its files."""
        self.close()
        self.server.process.terminate()
        self.server.process.wait()

    def restart(self) -> None:
        """As for an upgrade."""
        self.stop()
        self.server.start()


class Watched(unittest.TestCase):
    """Servers under one Prometheus."""

    def setUp(self) -> None:
        self.folder = tempfile.mkdtemp(prefix="tarn-test-")
        self.addCleanup(shutil.rmtree, self.folder)
        self.port = port_pick()
        self.nodes: List[Node] = []

    def start(self, *options: str) -> Node:
        """Starts a server."""
        node = Node(*options)
        self.addCleanup(node.server.kill)
        self.addCleanup(node.close)
        self.nodes.append(node)
        return node

    def watch(self) -> None:
        """Starts Prometheus for all servers so far, and waits for its first look at them."""
        process = run_prometheus(self.folder, self.port, {
            "global": {"scrape_interval": f"{SCRAPE_MS}ms", "evaluation_interval": "1s"}, "rule_files": [ALERTS],
            "scrape_configs": [{"job_name": "tarn", "static_configs": [{"targets": list(map(str, self.nodes))}]}]})
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        self.expect_quiet("the start")

    def api(self, path: str, **parameters: str) -> Any:
        """The data of a call of Prometheus' API."""
        body = wait_until("Prometheus answers",
                          lambda: get(self.port, f"/api/v1/{path}?{urllib.parse.urlencode(parameters)}"))
        return json.loads(body)["data"]

    def labels(self, query: str) -> List[Any]:
        """The labels of each series that the query finds."""
        return [row["metric"] for row in self.api("query", query=query)["result"]]

    def fired(self) -> Set[str]:
        """The alerts that have fired so far."""
        return {row["alertname"] for row in self.labels('last_over_time(ALERTS{alertstate="firing"}[1h])')} - IGNORED

    def conditions(self) -> Set[str]:
        """The alerts that fire if the servers stay as they are now."""
        fresh = f"timestamp(tarn_workers) > {time.time()}"
        time.sleep(SCRAPE_MS / 1000)
        wait_until("all nodes are scraped", lambda: len(self.labels(fresh)) == len(self.nodes))
        query = " or ".join(f'label_replace({rule["query"]}, "rule", "{rule["name"]}", "", "")'
                            for rule in self.api("rules")["groups"][0]["rules"])
        return {f"{row['rule']} {row.get('kind', '')}".strip() for row in self.labels(query)} - IGNORED

    def expect_quiet(self, name: str) -> None:
        """Waits until all replicas have their data. Then no alert may have fired, or be near."""
        wait_until("all replicas follow", lambda: all(node.link_status() != "down" for node in self.nodes))
        try:
            wait_until("no condition holds", lambda: not self.conditions() or self.fired())
        except SmokeError:
            self.fail(f"{name} leads to {self.conditions()}")
        self.assertEqual(self.fired(), set(), name)

    @contextmanager
    def planned(self, name: str) -> Iterator[None]:
        """The block is one operation."""
        yield
        self.expect_quiet(name)

    def run_tool(self, program: Any, *words: Any) -> None:
        """Runs a module of the tools in this process."""
        said = io.StringIO()
        with redirect_stdout(said), redirect_stderr(said):
            self.assertEqual(program.main(list(map(str, words))), 0, said.getvalue())

    def move_over_and_back(self, node: Node, is_cluster: bool = False) -> None:
        """The node or its cluster takes the place of a redis-server, gives that place back, and takes it for good."""
        redis = Server(REDIS_SERVER, ("--repl-diskless-sync-delay", "0", "--cluster-announce-ip", "127.0.0.1",
                                      "--cluster-enabled", "yes" if is_cluster else "no"))
        self.addCleanup(redis.kill)
        link = Link(Address("127.0.0.1", redis.port), Access())
        self.addCleanup(link.close)
        if is_cluster:
            link.ask("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
        wait_until("the redis-server takes writes", lambda: link.ask_each([("SET", "old", 1)]) == [b"OK"])
        for options in ((), ("--back",), ("--end",)):
            self.run_tool(move_from_redis, *link.address, "--tarn", node, "--yes", *options,
                          *(("--pause", 8000) if is_cluster else ()))
            for each in self.nodes:
                each.close()    # a cluster that gives up its place closes the connections of its clients
            self.expect_quiet(f"move-from-redis {options}")

    def replay(self, former: Node, primary: Node) -> None:
        """Waits for the alert of lost writes, and does what the manual says."""
        wait_until("the alert fires", lambda: "TarnDivergence" in self.fired())
        subprocess.run([os.path.join(os.path.dirname(TARN_SERVER), "tarn-log"), "diverged", "replay",
                        f"{former.server.directory}/divergence", *map(str, primary.address), "--write"],
                       check=True, stdout=subprocess.DEVNULL)


class Pair(Watched):
    """A primary and its replica, without a cluster."""

    def test_only_lost_writes_raise_an_alert(self) -> None:
        first, second = self.start(), self.start()
        self.watch()
        self.move_over_and_back(first)
        with self.planned("a server that was tried out becomes a replica"):
            second.ask_in_turn([("SET", "test", 1), ("DEL", "test"), ("REPLICAOF", *first.address)])
        with self.planned("restarts, the replica first"):
            second.server.arguments += ["--replicaof", *map(str, first.address)]
            second.restart()
            first.restart()
        with self.planned("FAILOVER"):
            first.ask("FAILOVER")
            wait_until("the replica takes over", second.is_primary)

        first.ask("REPLICAOF", "NO", "ONE")
        second.ask_in_turn([("SET", "lost", 1), ("REPLICAOF", *first.address)])
        self.replay(second, first)
        self.assertEqual(first.ask("MGET", "lost", "old"), [b"1", b"1"])


class Cluster(Watched):
    """Five nodes. The first one never leaves, and a client writes at its standalone port between the operations."""

    def setUp(self) -> None:
        super().setUp()
        ports = [port_pick() for _ in range(5)]
        for port in ports:
            self.start("--cluster-enabled", "yes", "--cluster-node-timeout", "4000",
                       "--cluster-standalone-port", str(port))
        self.client = Link(Address("127.0.0.1", ports[0]), Access(), ANSWER_SECONDS_MAX)
        self.addCleanup(self.client.close)
        self.writes = 0

    @contextmanager
    def planned(self, name: str) -> Iterator[None]:
        """After the operation the client finds all of its writes, and writes again."""
        with super().planned(name):
            yield
        self.writes += 1
        self.client.close()
        self.assertEqual(self.client.ask_each([("INCR", key) for key in KEYS]), [self.writes] * len(KEYS), name)

    def tool(self, *words: Any) -> None:
        """Runs a verb of tarn-cluster. The figures of all slots serve its estimates, and would take most of the time."""
        with mock.patch.object(Run, "read", Run.read_nodes):
            self.run_tool(main, *words, "--node", self.nodes[0], *([] if words[0] == "backup" else ["--yes"]))

    def configure(self, *words: Any) -> None:
        """Sets options on all nodes."""
        for node in self.nodes:
            node.ask("CONFIG", "SET", *words)

    def owners(self) -> List[Node]:
        """The primaries with slots."""
        return [node for node in self.nodes if own_row(node).slots]

    def test_only_lost_writes_raise_an_alert(self) -> None:
        self.watch()
        self.grow()
        self.move_slots()
        self.copy_data()
        self.change_roles()
        self.shrink()
        self.change_security()
        self.lose_write()

    def grow(self) -> None:
        """One shard of three nodes gets a second shard of two."""
        self.tool("create", *self.nodes[:3], "--replicas", 2)
        with self.planned("create, and move over from Redis"):
            if os.environ.get("TARN_PLANNED") == "all":
                self.move_over_and_back(self.nodes[0], is_cluster=True)
        self.client.ask("FUNCTION", "LOAD", LIBRARY)
        with self.planned("add"):
            self.tool("add", self.nodes[3])
            self.tool("add", self.nodes[4], "--as-replica-of", self.nodes[3])

    def move_slots(self) -> None:
        """Both kinds of moves, by hand and by the balancer."""
        one, other = self.owners()
        with self.planned("reshard, rebalance and heal"):
            self.tool("reshard", "--from", one, "--to", other, "--slots", 5, "--key-by-key")
            self.tool("reshard", "--from", one, "--to", other, "--slots", 2000)
            self.tool("rebalance")
            self.tool("heal")
        with self.planned("the balancer empties a shard"):
            other.ask("CONFIG", "SET", "cluster-rebalance-weight", 0)
            self.configure("cluster-rebalance-period", 200, "cluster-rebalance", "auto")
            wait_until("the shard is empty", lambda: not own_row(other).slots)
            self.configure("cluster-rebalance", "off", "cluster-rebalance-weight", 100)
            self.tool("reshard", "--from", one, "--to", other, "--slots", 4000)

    def copy_data(self) -> None:
        """Snapshots, backups and the ways back."""
        with self.planned("backup and restore"):
            self.tool("backup", f"{self.folder}/plain")
            self.tool("backup", f"{self.folder}/moment", "--at", "now")
            self.tool("restore", f"{self.folder}/moment", "--replace")
        with self.planned("BGSAVE and undo"):
            self.client.ask_in_turn([("FLUSHALL",), ("BGSAVE", "SCHEDULE")])
            self.tool("undo", "--before", "FLUSHALL")

    def change_roles(self) -> None:
        """A failover, a replica for another shard, and the restarts of an upgrade."""
        with self.planned("CLUSTER FAILOVER"):
            self.nodes[4].ask("CLUSTER", "FAILOVER")
            wait_until("the replica takes over", lambda: self.nodes[4].is_primary() and not self.nodes[3].is_primary())
        with self.planned("CLUSTER REPLICATE"):
            spare = next(node for node in self.nodes[1:3] if not node.is_primary())
            spare.ask("CLUSTER", "REPLICATE", own_row(self.nodes[4]).id)
        for node in self.nodes:
            with self.planned("a restart"):
                node.restart()

    def shrink(self) -> None:
        """A shard is drained with its replicas. Nodes leave, and come back with their old files."""
        with self.planned("drain"):
            self.tool("drain", self.owners()[-1])
            wait_until("one primary is left", lambda: sum(node.is_primary() for node in self.nodes) == 1)
        node, other = [node for node in self.nodes[1:] if not node.is_primary()][:2]
        with self.planned("remove a replica"):
            self.tool("remove", node)
        with self.planned("add that node as a primary, and remove it"):
            self.tool("add", node)
            self.tool("remove", node)
        with self.planned("replace"):
            other.stop()
            wait_until("the node has failed", lambda: "fail" in self.nodes[0].text("CLUSTER", "NODES"))
            self.tool("replace", other, node)
            other.server.remove()
            os.mkdir(other.server.directory)
            other.server.start()

    def change_security(self) -> None:
        """A new secret, a new user, the switch to TLS, and the reload of certificates."""
        subprocess.run([os.path.join(TOP, "utils", "certificates"), self.folder], check=True)
        with self.planned("a secret and a user"):
            self.configure("cluster-secret", "a new secret of the cluster")
            for node in self.nodes:
                node.ask("ACL", "SETUSER", "shop", "on", ">password", "~*", "+@all")
        with self.planned("TLS"):
            for node in self.nodes:
                node.ask("CONFIG", "SET", "tls-port", port_pick(), "tls-ca-cert-file", f"{self.folder}/ca.crt",
                         "tls-cert-file", f"{self.folder}/server.crt", "tls-key-file", f"{self.folder}/server.key")
            self.configure("tls-cluster", "yes", "tls-replication", "yes")
            self.configure("tls-cert-file", f"{self.folder}/server.crt")
        with self.planned("back from TLS"):
            self.configure("tls-cluster", "no", "tls-replication", "no")

    def lose_write(self) -> None:
        """A replica that has missed a write is forced to take over."""
        primary = self.owners()[0]
        heir = next(node for node in self.nodes if not node.is_primary())
        heir.ask("CONFIG", "SET", "cluster-secret", "a secret that the primary refuses")
        heir.ask("CLIENT", "KILL", "TYPE", "master")
        wait_until("the link is down", lambda: heir.link_status() == "down")
        primary.ask("SET", "lost", 1)
        heir.ask("CLUSTER", "FAILOVER", "TAKEOVER")
        wait_until("the replica takes over", heir.is_primary)
        self.configure("cluster-secret", "a new secret of the cluster")
        wait_until("the former primary follows", lambda: primary.link_status() == "up")
        self.replay(primary, heir)
        self.assertEqual(heir.ask("GET", "lost"), b"1")
