"""The replication link between the sites, and the chain within the standby site."""

from __future__ import annotations

import json
import os
import random
import signal
import unittest
from contextlib import closing, contextmanager
from typing import Iterator

from tarn_cluster.connection.link import NodeError
from two_sites import Node, TwoSites, wait_until

MIB = 1024 * 1024
# Only the sites keep any WAL from before the last snapshot.
SHORT_WAL = "log-segment-size 256kb\nrepl-backlog-size 16kb\nrepl-absent-log-size 0\n"


def number(node: Node, field: str) -> int:
    """A numeric field of INFO."""
    return int(node.info()[field])


def fill(node: Node, mebibytes: int) -> None:
    """Writes incompressible values."""
    with closing(node.connect()) as wire:
        for _ in range(mebibytes):
            wire.ask_in_turn([("SET", f"key:{i}", os.urandom(MIB // 64)) for i in range(64)])


def snapshot(node: Node) -> None:
    """Takes a snapshot, which trims the WAL."""
    wait_until("the snapshot starts", lambda: node.ask("BGREWRITEAOF"))
    wait_until("the snapshot ends", lambda: not number(node, "aof_rewrite_scheduled")
               and not number(node, "aof_rewrite_in_progress"))


def converge(primary: Node, nodes: list[Node]) -> None:
    """Waits until the nodes have applied a new write."""
    wait_until("the primary takes writes", lambda: primary.ask("INCR", "marker"))
    digest = primary.ask("DEBUG", "DIGEST")
    wait_until("the copies are equal", lambda: all(node.ask("DEBUG", "DIGEST") == digest for node in nodes))


@contextmanager
def frozen(node: Node) -> Iterator[None]:
    """Stops the process during the block."""
    assert node.process
    node.process.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        node.process.send_signal(signal.SIGCONT)


class LinkTest(unittest.TestCase):
    """Each test has its own cluster with one shard."""

    @contextmanager
    def only_partial_syncs(self, nodes: list[Node]) -> Iterator[None]:
        """Checks that the nodes neither receive slot snapshots nor discard writes during the block."""
        starts = [len(node.log()) for node in nodes]
        yield
        for node, start in zip(nodes, starts):
            self.assertNotRegex(node.log()[start:], r"sync: receiving|resync from|Truncating")

    def test_the_wal_crosses_once_compressed_and_the_standby_does_not_count(self) -> None:
        with TwoSites(copies=(1, 2), round_trip_ms=10) as cluster:
            cluster.form()
            primary = cluster.east.primary()
            fields = ("master_repl_offset", "tarn_site_link_wal_bytes", "tarn_site_link_sent_bytes")
            before = [number(primary, field) for field in fields]
            with closing(primary.connect()) as wire:
                for i in range(500):
                    wire.ask("SET", f"user:{i}", json.dumps({
                        "id": random.getrandbits(30), "email": f"user{i}@example.com", "active": i % 3 == 0,
                        "roles": ["reader", "writer"], "address": {"city": "Oslo", "zip": random.getrandbits(16)}}))
                converge(primary, cluster.west.nodes)
                wal, plain, sent = (number(primary, field) - old for field, old in zip(fields, before))
                self.assertAlmostEqual(plain / wal, 1, delta=0.3)
                self.assertLess(sent / wal, 0.6)
                self.assertEqual(wire.ask("WAIT", 1, 200), 0)
                wire.ask("CONFIG", "SET", "min-replicas-to-write", 1)
                self.assertRaisesRegex(NodeError, "NOREPLICAS", wire.ask, "SET", "key", 1)

    def test_a_large_value_crosses_a_slow_link_once(self) -> None:
        with TwoSites(copies=(1, 2), round_trip_ms=10) as cluster:
            cluster.form()
            primary = cluster.east.primary()
            converge(primary, cluster.west.nodes)
            start, sent = len(primary.log()), number(primary, "tarn_site_link_sent_bytes")
            cluster.link.limit(MIB // 2)
            primary.ask("SET", "large", os.urandom(4 * MIB))
            converge(primary, cluster.west.nodes)
            self.assertNotRegex(primary.log()[start:], "now receives the WAL|no longer complete")
            self.assertLess(number(primary, "tarn_site_link_sent_bytes") - sent, 5 * MIB)

    def test_a_slow_full_sync_delays_no_write_at_home(self) -> None:
        with TwoSites(config="appendonly no\nrepl-backlog-size 16kb") as cluster:
            cluster.form()
            primary, head = cluster.east.primary(), cluster.west.head()
            head.kill()
            for _ in range(40):
                primary.ask("APPEND", "large", os.urandom(MIB))
            cluster.link.limit(MIB // 2)
            start, sent = len(primary.log()), cluster.link.bytes_from(cluster.east)
            head.start()
            wait_until("the key is in transit", lambda: cluster.link.bytes_from(cluster.east) > sent + MIB)
            primary.ask("SETBIT", "large", 0, 1)
            self.assertLess(cluster.link.bytes_from(cluster.east) - sent, 12 * MIB)
            cluster.link.limit(0)
            converge(primary, [head])
            self.assertEqual(primary.log()[start:].count("is starting a full sync"), 1, primary.log()[start:])

    def test_a_high_node_timeout_allows_slow_handshakes(self) -> None:
        with TwoSites(config="cluster-node-timeout 8000", round_trip_ms=10) as cluster:
            cluster.form()
            primary, head = cluster.east.primary(), cluster.west.head()
            head.kill()
            cluster.link.shape(1700)
            head.start()
            converge(primary, [head])
            wait_until("the bus carries the head's report", lambda: number(primary, "tarn_site_lag_bytes") == 0)

    def test_detach_ends_the_link_before_later_writes(self) -> None:
        with TwoSites(config="cluster-node-timeout 3000") as cluster:
            cluster.form()
            primary, head = cluster.east.primary(), cluster.west.head()
            with frozen(head):
                primary.ask("CLUSTER", "SITE", "DETACH")
                before = number(primary, "tarn_site_link_wal_bytes")
                fill(primary, 1)
                wait_until("the link ends", lambda: number(primary, "connected_slaves") == 0)
                self.assertLess(number(primary, "tarn_site_link_wal_bytes") - before, MIB // 64)
            with self.only_partial_syncs([head]):
                converge(primary, [head])

    def test_a_restarted_home_replica_retains_the_wal_during_a_partition(self) -> None:
        with TwoSites(copies=(3, 2), config=SHORT_WAL) as cluster:
            cluster.form()
            old = cluster.east.primary()
            new = next(node for node in cluster.east.nodes if node is not old)
            with self.only_partial_syncs(cluster.west.nodes):
                cluster.link.cut()
                fill(old, 3)
                converge(old, [new])
                snapshot(new)
                new.kill()
                new.start()
                converge(old, [new])
                snapshot(new)
                wait_until("the replica takes over",
                           lambda: new.ask("ROLE")[0] == b"master" or not new.ask("CLUSTER", "FAILOVER"))
                cluster.link.heal()
                converge(new, cluster.running())
            for node in cluster.running():
                snapshot(node)
            wait_until("the WAL is released",
                       lambda: all(number(node, "repl_backlog_histlen") < 2 * MIB for node in cluster.running()))

    def test_a_replica_that_is_ahead_of_the_new_head_waits(self) -> None:
        with TwoSites(copies=(1, 2)) as cluster:
            cluster.form()
            primary, old = cluster.east.primary(), cluster.west.head()
            new = next(node for node in cluster.west.nodes if node is not old)
            with self.only_partial_syncs(cluster.west.nodes):
                new.kill()
                fill(primary, 40)
                converge(primary, [old])
                with frozen(old):
                    new.start()
                    wait_until("the head changes", lambda: new.sites()["nodes"][new.id()]["head"])
                converge(primary, cluster.west.nodes)

    def test_a_stalled_head_does_not_fill_the_wal_at_home(self) -> None:
        with TwoSites(copies=(1, 2), config="log-size-max 32mb") as cluster:
            cluster.form()
            primary = cluster.east.primary()
            fill(primary, 1)
            converge(primary, cluster.west.nodes)
            cluster.link.cut()
            for _ in range(10):
                fill(primary, 4)
                snapshot(primary)
            cluster.link.heal()
            converge(primary, cluster.west.nodes)
            self.assertEqual([number(node, "tarn_divergences") for node in cluster.west.nodes], [0, 0])

    def test_switchovers_and_a_failback_need_no_slot_snapshots(self) -> None:
        with TwoSites(copies=2, config=SHORT_WAL + "write-quorum 2\ndigest-check-period 0") as cluster:
            cluster.form()
            with self.only_partial_syncs(cluster.running()):
                for site in (cluster.west, cluster.east):
                    cluster.switch(site)
                    converge(site.primary(), cluster.running())
                cluster.east.kill()
                cluster.promote(cluster.west)
                cluster.settle(cluster.west)
                fill(cluster.west.primary(), 3)
                snapshot(cluster.west.primary())
                cluster.east.start()
                converge(cluster.west.primary(), cluster.running())
