"""Failovers, /health/stoppable and the balancer in a real cluster whose nodes have unequal memory."""

import os
import signal
from contextlib import closing, suppress
from http.client import HTTPConnection
from pathlib import Path
from typing import List, Tuple

import redis
from compat.cluster import wait_until
from peer_nodes import PASSWORD, Peer, PeersCase
from undo_test import ANSWER_SECONDS_MAX

SESSIONS = 8000
# The values alone exceed SMALL, because a node counts too little of its other memory after a burst of writes.
SESSION_BYTES = 1250
SMALL, LARGE = "9mb", "100mb"


def stoppable(peer: Peer) -> Tuple[int, str]:
    """Returns the status and the body of the health check."""
    with closing(HTTPConnection("127.0.0.1", peer.metrics_port, ANSWER_SECONDS_MAX)) as http:
        http.request("GET", "/health/stoppable")
        response = http.getresponse()
        return response.status, response.read().decode()


def await_answer(peer: Peer, status: int, text: str) -> None:
    """Waits for this answer of /health/stoppable."""
    wait_until(f"the node answers {status} {text}", lambda: (answer := stoppable(peer))[0] == status and text in answer[1])


class UnequalMemory(PeersCase):
    """Sessions under volatile-lru."""

    def fill(self, count: int, *options: str) -> List[Peer]:
        """Forms a cluster, stores the sessions, and returns the nodes with the primaries first."""
        for peer in self.configure(count):
            peer.start("--maxmemory", LARGE, "--maxmemory-policy", "volatile-lru", "--cluster-sharded-databases", "0", *options)
        self.await_health()
        with closing(redis.Redis(port=self.peers[0].standalone_port, password=PASSWORD)) as client:
            pipeline = client.pipeline(transaction=False).execute_command("CLIENT", "RELAXED", "ON")
            for number in range(SESSIONS):
                pipeline.set(f"session:{number}", os.urandom(SESSION_BYTES), ex=86400)
            pipeline.execute()
        return sorted(self.peers, key=lambda peer: peer.info()["role"] != "master")

    def check_sessions(self, peer: Peer) -> None:
        """Checks that no session was evicted."""
        def is_serving() -> bool:
            with suppress(redis.RedisError):
                return bool(peer.ask("SET", "probe", 1, port=peer.standalone_port))
            return False
        wait_until("the cluster accepts writes", is_serving)
        self.assertEqual(peer.ask("DBSIZE", port=peer.standalone_port), SESSIONS + 1)

    def await_handover(self, small: Peer, large: Peer) -> None:
        """Waits until the small node has been promoted, and has passed its role on."""
        log = Path(small.directory + ".log")
        wait_until("the small node fails over", lambda: "which has enough memory" in log.read_text("utf-8"))
        wait_until("the large node is the primary", lambda: large.info()["role"] == "master")

    def test_a_restart_waits_for_the_replica_that_fits(self) -> None:
        primary, *replicas = self.fill(3, "--write-quorum", "1")
        order = primary.ask("CLUSTER", "NODES")
        small, large = sorted(replicas, key=lambda peer: order.index(f":{peer.port}@"))
        for peer in replicas:
            peer.ask("CONFIG", "SET", "maxmemory", SMALL)
        await_answer(primary, 200, "The node can be stopped.\nWarning: its successor lacks")
        large.ask("CONFIG", "SET", "maxmemory", LARGE)
        wait_until("the warning ends", lambda: stoppable(primary) == (200, "The node can be stopped.\n"))
        large.stop(is_graceful=True)
        await_answer(primary, 503, "enough memory")
        large.start("--maxmemory", LARGE, "--write-quorum", "1")
        await_answer(primary, 200, "The node can be stopped.")
        primary.stop(is_graceful=True)
        self.check_sessions(small)
        self.assertEqual(large.info()["role"], "master")

    def test_a_small_replica_that_wins_the_election_passes_its_role_on(self) -> None:
        primary, small, large = self.fill(3, "--write-quorum", "2", "--cluster-node-timeout", "3000")
        small.ask("CONFIG", "SET", "maxmemory", SMALL)
        assert large.process
        large.process.send_signal(signal.SIGSTOP)
        primary.ask("SET", "probe", bytes(32 << 20))    # more than the socket buffers of the stopped replica take
        primary.ask("SET", "probe", 1)
        primary.stop()
        large.process.send_signal(signal.SIGCONT)
        self.await_handover(small, large)
        self.check_sessions(small)

    def test_a_small_primary_evicts_only_if_no_replica_can_take_over(self) -> None:
        large, small, other = self.fill(3)
        for peer in (small, other):
            peer.ask("CONFIG", "SET", "maxmemory", SMALL)
        small.ask("CLUSTER", "FAILOVER")
        self.await_handover(small, large)
        self.check_sessions(small)
        self.await_health()
        large.ask("CONFIG", "SET", "cluster-replica-no-failover", "yes")
        wait_until("the option is known", lambda: "nofailover" in small.ask("CLUSTER", "NODES"))
        small.ask("CLUSTER", "FAILOVER")
        wait_until("keys are evicted", lambda: small.ask("DBSIZE") < SESSIONS)
        self.assertEqual(small.info()["role"], "master")

    def test_the_balancer_waits_until_the_target_has_enough_memory(self) -> None:
        target, source, *_ = self.fill(6, "--cluster-rebalance", "auto", "--cluster-rebalance-period", "200")
        memory = dict(line.split(":", 1) for line in target.ask("INFO", "memory").splitlines() if ":" in line)
        used = int(memory["used_memory"]) - int(memory["mem_not_counted_for_evict"])
        target.ask("CONFIG", "SET", "maxmemory", used + (1 << 19))
        source.ask("CONFIG", "SET", "cluster-rebalance-weight", "1")

        def says(text: str) -> bool:
            return text in str(source.ask("CLUSTER", "REBALANCE"))
        wait_until("the plan is on hold", lambda: says(f":{target.port} lacks") and says("Raise its maxmemory"))
        self.check_sessions(source)
        target.ask("CONFIG", "SET", "maxmemory", LARGE)
        wait_until("the slots have migrated", lambda: source.ask("DBSIZE") < SESSIONS // 10)
        self.check_sessions(source)
