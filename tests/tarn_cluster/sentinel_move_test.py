"""utils/move-from-redis --sentinel: a real Sentinel with a primary and a replica, and a client that asks it."""

import os
import shutil
import subprocess
import tempfile
import threading
import time
import unittest
from typing import Sequence, Tuple

from compat.cluster import wait_until
from compat.server import REDIS_SERVER, Server, port_pick
from tarn_cluster.connection.link import Access, Address, Link, NodeError

from cluster_test import TARN_SERVER, TOP

NAME = "cache"
LOGIN = ("--requirepass", "p", "--masterauth", "p")
REDIS_OPTIONS = (*LOGIN, "--repl-diskless-sync-delay", "0")
PATIENCE_SECONDS = 120


def link_to(port: int, password: str = "p") -> Link:
    """A connection to a server of this machine."""
    return Link(Address("127.0.0.1", port), Access("", password))


def answers(link: Link) -> bool:
    """Whether the server has started."""
    try:
        return bool(link.ask("PING"))
    except NodeError:
        return False


def named_port(sentinel: Link) -> int:
    """The port that the Sentinel sends clients to."""
    return int(sentinel.ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", NAME)[1])


class Counter(threading.Thread):
    """Raises a counter. As a client library does, it asks the Sentinel again after an error."""

    def __init__(self, sentinel_port: int) -> None:
        super().__init__(daemon=True)
        self.sentinel = link_to(sentinel_port, "")
        self.acknowledged = 0
        self.steps_back = 0     # replies that show a lost write
        self.port = 0           # of the server that answered last
        self.is_ending = False
        self.start()

    def run(self) -> None:
        link = link_to(named_port(self.sentinel))
        while not self.is_ending:
            try:
                value = link.ask("INCR", "counter")
                self.steps_back += value <= self.acknowledged
                self.acknowledged, self.port = value, link.address.port
            except NodeError:
                link.close()
                link = link_to(named_port(self.sentinel))
            time.sleep(0.002)


class SentinelMoveTest(unittest.TestCase):
    """The group has one password, and its Sentinel has none."""

    def setUp(self) -> None:
        self.primary = self.start(REDIS_SERVER, REDIS_OPTIONS)
        self.replica = self.start(REDIS_SERVER, (*REDIS_OPTIONS, "--replicaof", "127.0.0.1", str(self.primary.port)))
        self.tarn = self.start(TARN_SERVER, ("--requirepass", "p", "--appendonly", "yes"))
        self.sentinel = self.start_sentinel()
        self.sentinel.ask("SENTINEL", "DEBUG", "INFO-PERIOD", 200)
        wait_until("Sentinel knows the replica",
                   lambda: "slave-priority" in str(self.sentinel.ask("SENTINEL", "REPLICAS", NAME)))

    def start_sentinel(self) -> Link:
        """A Sentinel that watches the primary, and ends with the test."""
        port = port_pick()
        folder = tempfile.mkdtemp(prefix="tarn-sentinel-")
        self.addCleanup(shutil.rmtree, folder)
        config = os.path.join(folder, "sentinel.conf")
        with open(config, "w", encoding="ascii") as file:
            file.write(f"sentinel monitor {NAME} 127.0.0.1 {self.primary.port} 1\nsentinel auth-pass {NAME} p\n")
        # pylint: disable-next=consider-using-with
        process = subprocess.Popen([REDIS_SERVER, config, "--sentinel", "--bind", "127.0.0.1", "--port", str(port)],
                                   stdout=subprocess.DEVNULL)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        link = link_to(port, "")
        wait_until("the server answers", lambda: answers(link))
        return link

    def start(self, program: str, options: Sequence[str]) -> Server:
        """A server that ends with the test."""
        server = Server(program, options)
        self.addCleanup(server.kill)
        return server

    def expect_follower(self, link: Link) -> None:
        """Waits until the server is a replica of Tarn."""
        lines = f"master_port:{self.tarn.port}\r\nmaster_link_status:up"
        wait_until("the server follows Tarn", lambda: lines in link.text("INFO", "replication"))

    def move(self, port: int, *words: str) -> Tuple[str, int]:
        """What the program prints, and its exit code."""
        done = subprocess.run(
            [os.path.join(TOP, "utils", "move-from-redis"), "127.0.0.1", str(port), "--tarn", str(self.tarn.port),
             "--yes", *words], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False,
            timeout=PATIENCE_SECONDS, env={**os.environ, "REDISCLI_AUTH": "p", "TARN_AUTH": "p"})
        return done.stdout.decode(), done.returncode

    def test_clients_of_the_sentinel_reach_tarn_and_lose_no_write(self) -> None:
        """Tarn then becomes the first node of a cluster, at the address that the Sentinel names."""
        link_to(self.primary.port).ask_in_turn([("SELECT", 3), ("SET", "job", "old")])
        counter = Counter(self.sentinel.address.port)
        wait_until("a write is acknowledged", lambda: counter.acknowledged > 0)
        output, code = self.move(self.sentinel.address.port, "--sentinel", NAME)
        self.assertEqual(code, 0, output)
        self.assertIn(f"The Sentinels now direct clients to 127.0.0.1:{self.tarn.port}.", output)
        wait_until("the client has moved to Tarn", lambda: counter.port == self.tarn.port)
        counter.is_ending = True
        counter.join()
        self.assertEqual(counter.steps_back, 0)
        self.assertEqual(link_to(self.tarn.port).ask("CONFIG", "GET", "replica-priority")[1], b"100")
        for old in (self.primary, self.replica):
            self.expect_follower(link_to(old.port))
            old.stop()

        standalone_port = self.tarn.port
        self.tarn.process.terminate()
        self.tarn.process.wait()
        self.tarn.port = port_pick()
        self.tarn.arguments += ["--port", str(self.tarn.port), "--cluster-enabled", "yes", "--cluster-port",
                                str(port_pick()), "--cluster-standalone-port", str(standalone_port)]
        self.tarn.start()
        own = link_to(self.tarn.port)
        wait_until("the node has loaded", lambda: answers(own))   # start() has no password, so it cannot see LOADING
        owned = {slot for row in own.ask("CLUSTER", "SLOTS") for slot in range(row[0], row[1] + 1)}
        own.ask_each([("CLUSTER", "ADDSLOTS", *(set(range(16384)) - owned))])
        wait_until("the cluster is up", lambda: "cluster_state:ok" in own.text("CLUSTER", "INFO"))
        self.assertEqual(link_to(named_port(self.sentinel)).ask_each([("GET", "counter"), ("SELECT", 3), ("GET", "job")]),
                         [str(counter.acknowledged).encode(), b"OK", b"old"])

    def test_what_could_not_end_well_changes_nothing(self) -> None:
        """A wrong address, a wrong name, and a replica that the Sentinel could choose instead."""
        link_to(self.replica.port).ask("CONFIG", "SET", "replica-priority", 1)
        wait_until("Sentinel sees the priority",
                   lambda: "b'slave-priority', b'1'," in str(self.sentinel.ask("SENTINEL", "REPLICAS", NAME)))
        port = self.sentinel.address.port
        for asked, words, reason in ((port, (), "is a Sentinel: add --sentinel NAME"),
                                     (self.primary.port, (), "with --sentinel NAME"),
                                     (port, ("--sentinel", "other"), f"It monitors: {NAME}"),
                                     (port, ("--sentinel", NAME), "raise that replica's replica-priority")):
            output, code = self.move(asked, *words)
            self.assertNotEqual(code, 0, output)
            self.assertIn(reason, output)
        self.assertIn("role:master", link_to(self.tarn.port).text("INFO", "replication"))
        self.assertEqual(named_port(self.sentinel), self.primary.port)

    def test_a_sentinel_that_refuses_leaves_the_old_primary_in_place(self) -> None:
        """The refusal comes when the primary has stopped taking writes already."""
        self.sentinel.ask("ACL", "SETUSER", "default", "-sentinel|failover")
        output, code = self.move(self.sentinel.address.port, "--sentinel", NAME)
        self.assertNotEqual(code, 0, output)
        self.assertIn("the switchover was canceled", output)
        self.assertEqual(link_to(self.primary.port).ask("SET", "key", "value"), b"OK")
        self.assertEqual(link_to(self.tarn.port).ask("CONFIG", "GET", "replica-priority")[1], b"0")
