"""Servers that share one configuration file with cluster-peers, and clients that run beside a test."""

import os
import shutil
import subprocess
import tempfile
import threading
import unittest
from contextlib import closing, suppress
from http.client import HTTPConnection
from typing import Any, Callable, Dict, List, Optional

import redis
from compat.cluster import wait_until
from compat.server import die_with_parent, port_pick
from compat.smoke import SmokeError
from undo_test import ANSWER_SECONDS_MAX, TARN_SERVER

PASSWORD = "admin-password"


class Peer:
    """One node. It keeps its ports and its directory across restarts."""

    def __init__(self, root: str) -> None:
        self.port, self.standalone_port, self.sentinel_port, self.metrics_port = (port_pick() for _ in range(4))
        self.directory = os.path.join(root, str(self.port))
        self.config = os.path.join(root, "tarn.conf")
        self.process: Optional[subprocess.Popen] = None

    def start(self, *options: str, program: str = TARN_SERVER) -> None:
        """Starts the server without waiting for it."""
        os.makedirs(self.directory, exist_ok=True)
        with open(self.directory + ".log", "ab") as log:
            self.process = subprocess.Popen(  # pylint: disable=consider-using-with,subprocess-popen-preexec-fn
                [program, self.config, "--port", str(self.port), "--dir", self.directory,
                 "--cluster-standalone-port", str(self.standalone_port), "--sentinel-port", str(self.sentinel_port),
                 "--metrics-port", str(self.metrics_port), *options], stdout=log, stderr=log, preexec_fn=die_with_parent)

    def stop(self, is_graceful: bool = False) -> None:
        """Ends the server, by default with SIGKILL."""
        if self.process:
            (self.process.terminate if is_graceful else self.process.kill)()
            self.process.wait()

    def wipe(self) -> None:
        """Kills the server and deletes its data."""
        self.stop()
        shutil.rmtree(self.directory)

    def ask(self, *words: Any, port: int = 0, password: Optional[str] = PASSWORD) -> Any:
        """Sends one command on a new connection, and returns the unconverted reply."""
        connection = redis.Connection(host="127.0.0.1", port=port or self.port, password=password,
                                      socket_timeout=ANSWER_SECONDS_MAX, decode_responses=True)
        try:
            connection.send_command(*words)
            return connection.read_response()
        finally:
            connection.disconnect()

    def info(self) -> Dict[str, str]:
        """The fields of CLUSTER INFO and INFO, or nothing if the server does not answer."""
        with suppress(redis.RedisError):
            text = self.ask("CLUSTER", "INFO") + self.ask("INFO", "cluster", "replication")
            return dict(line.split(":", 1) for line in text.splitlines() if ":" in line)
        return {}

    def is_ready(self) -> bool:
        """Whether the node is a serving primary or an in-sync replica."""
        with suppress(OSError), closing(HTTPConnection("127.0.0.1", self.metrics_port, ANSWER_SECONDS_MAX)) as http:
            http.request("GET", "/health/ready")
            return http.getresponse().status == 200
        return False

    def await_reason(self, text: str) -> None:
        """Waits until the node reports this reason for waiting."""
        wait_until(f"the node waits for {text}", lambda: text in self.info().get("cluster_peers_waiting_for", ""))


class Background:
    """Repeats an action at each peer in turn, and collects the numbers of the successful attempts."""

    def __init__(self, peers: List[Peer], action: Callable[[Peer, int], Any]) -> None:
        self.successes: List[int] = []
        self.attempts = 0
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._run, args=(peers, action), daemon=True)
        self._thread.start()

    def _run(self, peers: List[Peer], action: Callable[[Peer, int], Any]) -> None:
        while not self._stopping.wait(0.005):
            self.attempts += 1
            with suppress(redis.RedisError):
                action(peers[self.attempts % len(peers)], self.attempts)
                self.successes.append(self.attempts)

    def stop(self) -> List[int]:
        """Ends the thread, and returns the successful attempts."""
        self._stopping.set()
        self._thread.join()
        return self.successes


class PeersCase(unittest.TestCase):
    """A test with a list of peers."""

    def setUp(self) -> None:
        self.root = tempfile.mkdtemp(prefix="tarn-peers-")
        self.addCleanup(shutil.rmtree, self.root)
        self.peers: List[Peer] = []

    def configure(self, count: int, is_listed: bool = True) -> List[Peer]:
        """Writes the configuration file for this many peers, and returns them."""
        while len(self.peers) < count:
            self.peers.append(Peer(self.root))
            self.addCleanup(self.peers[-1].stop)
        names = " ".join(f"localhost:{peer.port}" for peer in self.peers)
        with open(self.peers[0].config, "w", encoding="utf-8") as file:
            file.write(f"cluster-peers {names}\n" if is_listed else "cluster-enabled yes\n")
            file.write(f"bind 127.0.0.1\ncluster-secret secret\nwrite-quorum 2\nrequirepass {PASSWORD}\n"
                       "user former on >former-password ~* +@all\n")
        return [self.peers[i] for i in range(count)]

    def form(self, count: int = 3) -> List[Peer]:
        """Starts this many empty peers, and waits for their cluster."""
        for peer in self.configure(count):
            peer.start()
        self.await_health()
        return [self.peers[i] for i in range(count)]

    def await_health(self) -> None:
        """Waits until all peers are in one cluster, with three or more voters and three copies of each shard."""
        def is_healthy() -> bool:
            infos = [peer.info() for peer in self.peers]
            if any(info.get("cluster_state") != "ok" or info["cluster_known_nodes"] != str(len(infos))
                   for info in infos):
                return False
            voters = sum(info["tarn_cluster_is_voter"] == "1" for info in infos)
            return (voters >= 3 and all(info["tarn_cluster_voters"] == str(voters) for info in infos)
                    and sum(peer.is_ready() for peer in self.peers) == len(infos)
                    and sum(info.get("connected_slaves") == "2" for info in infos) == len(infos) // 3)
        try:
            wait_until("the cluster is healthy", is_healthy)
        except SmokeError:
            for peer in self.peers:
                with open(peer.directory + ".log", encoding="utf-8") as log:
                    print(peer.port, peer.is_ready(), peer.info(), "".join(log.readlines()[-30:]), sep="\n")
            raise

    def start_writer(self) -> Background:
        """Writes numbered keys through all standalone ports."""
        return Background(self.peers, lambda peer, number: peer.ask("SET", number, number, port=peer.standalone_port))

    def check_writer(self, writer: Background) -> None:
        """Ends the writer, and checks that every acknowledged key exists."""
        before = len(writer.successes)
        wait_until("writes succeed", lambda: len(writer.successes) > before)
        keys = writer.stop()
        first = self.peers[0]
        self.assertEqual(first.ask("MGET", *keys, port=first.standalone_port), [str(key) for key in keys])

    def wipe_in_turn(self, rounds: int) -> None:
        """Deletes a user of the file, and then wipes one peer after another while that user tries to log in."""
        first = self.peers[0]
        self.assertEqual(first.ask("AUTH", "former", "former-password"), "OK")
        self.assertEqual(first.ask("ACL", "DELUSER", "former", port=first.standalone_port), 1)
        logins = Background(self.peers, lambda peer, _: peer.ask("AUTH", "former", "former-password", password=None))
        for number in range(rounds):
            peer = self.peers[number % len(self.peers)]
            old_id, shard = peer.ask("CLUSTER", "MYID"), peer.ask("CLUSTER", "MYSHARDID")
            peer.wipe()
            peer.start()
            self.await_health()
            self.assertNotIn(old_id, peer.ask("CLUSTER", "NODES"))
            self.assertEqual(peer.ask("CLUSTER", "MYSHARDID"), shard)
        self.assertEqual(logins.stop(), [])
        self.assertGreater(logins.attempts, rounds)
