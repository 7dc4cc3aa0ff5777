"""What clients see of two sites. Key b is in shard 0, and key a in shard 1, which Sentinel ports describe."""

from __future__ import annotations

import signal
import unittest
from contextlib import closing
from typing import Any

from tarn_cluster.connection.link import NodeError, Word
from tarn_cluster.connection.wire import Wire
from two_sites import Node, Site, TwoSites, pairs, wait_until

NAME = "mymaster"


def read(node: Node, *words: Word, port: int = 0) -> Any:
    """Sends one command after READONLY."""
    with closing(node.connect(port)) as wire:
        return wire.ask_in_turn([["READONLY"], words])[1]


def offered_ports(node: Node) -> set[int]:
    """The ports of the replicas in CLUSTER SLOTS."""
    return {replica[1] for slots in node.ask("CLUSTER", "SLOTS") for replica in slots[3:]}


def sentinel_replicas(node: Node) -> set[int]:
    """The ports of the healthy replicas in SENTINEL REPLICAS."""
    replicas = map(pairs, node.ask("SENTINEL", "REPLICAS", NAME, port=node.sentinel_port))
    return {int(replica["port"]) for replica in replicas if replica["flags"] == "slave"}


def await_isolation(site: Site) -> None:
    """Waits until the current run of each node has given up on the other site."""
    def is_isolated(node: Node) -> bool:
        with closing(node.connect(node.replica_port)) as wire:
            return "cannot reach it" in str(wire.ask_each([["PUBLISH", "probe", ""]]))
    wait_until(f"{site.name} is isolated", lambda: all(map(is_isolated, site.running())))


class ClientsTest(unittest.TestCase):
    """Each test has its own cluster."""

    def connect(self, node: Node, port: int = 0) -> Wire:
        """Opens a connection for the rest of the test."""
        wire = node.connect(port)
        wire.set_timeout(30)
        self.addCleanup(wire.close)
        return wire

    def fill(self, cluster: TwoSites) -> Wire:
        """Forms the cluster, and returns a standalone client that has set a and b to 1 in both sites."""
        cluster.form()
        wire = self.connect(cluster.east.nodes[0], cluster.east.nodes[0].standalone_port)
        self.assertEqual(wire.ask_in_turn([["SET", "a", 1], ["SET", "b", 1], ["WAITSTANDBY", 0]])[2], 1)
        return wire

    def check_local_reads(self, site: Site) -> None:
        """Checks all ports of a standby site that is cut off."""
        await_isolation(site)
        for node in site.running():
            self.assertEqual(read(node, "GET", "b" if node in site.shard(0) else "a"), b"1")
            self.assertEqual(read(node, "MGET", "a", "b", port=node.standalone_port), [b"1", b"1"])
            reader = self.connect(node, node.replica_port)
            self.assertRaisesRegex(NodeError, "CLUSTERDOWN", reader.ask, "SET", "a", 2)
            self.assertEqual(reader.ask_in_turn([["PING"], ["GET", "a"], ["GET", "b"]])[1:], [b"1", b"1"])
            self.assertRaisesRegex(NodeError, "CLUSTERDOWN", node.ask, "GET", "a", port=node.standalone_port)
            self.assertIn(b"cluster_state:ok", node.ask("CLUSTER", "INFO"))
            self.assertEqual(node.http("/health/ready")[0], 200)
            self.assertEqual(offered_ports(node), {other.port for other in site.nodes})
            self.assertEqual(sentinel_replicas(node), {other.replica_port for other in site.shard(1)})

    def test_the_standby_site_reads_during_a_partition(self) -> None:
        """Also after a restart, and after the loss of a replica."""
        with TwoSites(2, 2, config="appendonly yes\ncluster-replica-reads lease\ncluster-shared-config yes") as cluster:
            self.fill(cluster)
            home, west = cluster.east.nodes, cluster.west
            self.assertEqual(offered_ports(home[0]), {home[2].port, home[3].port})
            self.assertEqual(sentinel_replicas(home[0]), {home[3].replica_port})
            self.assertEqual([len(pairs(shard)["nodes"]) for shard in home[0].ask("CLUSTER", "SHARDS")], [2, 2])
            self.assertRaisesRegex(NodeError, "MOVED", read, west.nodes[0], "SET", "b", 1)
            reader = self.connect(west.nodes[0], west.nodes[0].replica_port)
            self.assertEqual(reader.ask_in_turn([["INCR", "c"], ["GET", "c"]]), [1, b"1"])
            cluster.link.cut()
            self.check_local_reads(west)
            self.assertEqual(reader.ask("GET", "a"), b"1")
            west.kill()
            west.start()
            self.check_local_reads(west)
            west.nodes[1].kill()
            for _ in range(10):
                self.assertEqual(west.nodes[0].ask("GET", "a", port=west.nodes[0].replica_port), b"1")

    def test_the_standby_site_reads_during_a_slot_migration(self) -> None:
        """No read misses the migrating key."""
        with TwoSites(2, config="cluster-node-timeout 3000") as cluster:
            self.fill(cluster)
            readers = [self.connect(node, node.replica_port) for node in cluster.west.nodes]

            def has_migrated() -> bool:
                for reader in readers:
                    self.assertEqual(reader.ask_each([["GET", "b"], ["MGET", "a", "b"]]), [b"1", [b"1", b"1"]])
                return [node.ask("DBSIZE") for node in cluster.west.nodes] == [0, 2]

            cluster.east.nodes[1].ask("CLUSTER", "MIGRATION", "IMPORT", 3300, 3300)
            wait_until("the key has migrated", has_migrated)

    def test_a_node_that_restarts_empty_serves_nothing(self) -> None:
        """Its topology still calls it complete."""
        with TwoSites(config='appendonly no\nsave ""') as cluster:
            self.fill(cluster)
            cluster.link.cut()
            cluster.west.kill()
            cluster.west.start()
            await_isolation(cluster.west)
            self.assertRaisesRegex(NodeError, "CLUSTERDOWN", read, cluster.west.nodes[0], "GET", "a")
            self.assertEqual(cluster.west.nodes[0].http("/health/ready")[0], 503)

    def test_home_clients_do_not_wait_for_a_stalled_standby(self) -> None:
        """Changes and messages arrive later, even if their client has left."""
        with TwoSites(2, round_trip_ms=2, config="cluster-node-timeout 3000") as cluster:
            writer = self.fill(cluster)
            spare = cluster.west.add_node()
            cluster.west.start()
            cluster.east.nodes[0].ask("CLUSTER", "MEET", *spare.address)
            wait_until("the spare has joined", lambda: all(len(node.sites()["nodes"]) == 5 for node in cluster.running()))
            subscriber = self.connect(cluster.west.nodes[0], cluster.west.nodes[0].standalone_port)
            subscriber.ask("SUBSCRIBE", "news")
            self.assertEqual(writer.ask("PUBLISH", "news", "hello"), 0)
            self.assertEqual(subscriber.receive(1)[0][2], b"hello")
            processes = [node.process for node in cluster.west.nodes if node.process]
            for process in processes:
                process.send_signal(signal.SIGSTOP)
            for line in ("CONFIG SET timeout 77", "INFO",
                         "CLIENT LIST", "SLOWLOG RESET", "FUNCTION FLUSH", "SCRIPT FLUSH", "LASTSAVE", "KEYS *",
                         "SCAN 0", "MSET a 2 b 2", "FLUSHALL", "PSUBSCRIBE *", "CLIENT TRACKING ON BCAST"):
                cluster.east.ask(*line.split())
            script = cluster.east.ask("SCRIPT", "LOAD", "return 1")
            self.assertEqual(writer.ask_in_turn([["SET", "a", 3], ["WAITSTANDBY", 20]])[1], 0)
            direct = self.connect(cluster.east.nodes[0])
            self.assertEqual(direct.ask_in_turn([["MULTI"], ["INCR", "b"], ["WAITSTANDBY", 0], ["EXEC"]])[3], [1, 0])
            for process in processes:
                process.send_signal(signal.SIGCONT)
            self.assertEqual([writer.ask("WAITSTANDBY", 0), direct.ask("WAITSTANDBY", 0)], [1, 1])
            for node in cluster.west.nodes:
                wait_until("the script has arrived", lambda node=node: node.ask("SCRIPT", "EXISTS", script) == [1])
                self.assertEqual(node.ask("CONFIG", "GET", "timeout")[1], b"77")

    def test_revocations_cover_the_standby_site_or_name_it(self) -> None:
        """Without shared configuration, a standby node would never get a change that it has missed."""
        with TwoSites(2, config="cluster-node-timeout 3000") as cluster:
            self.fill(cluster)
            standby = cluster.west.nodes[0]
            cluster.east.ask("ACL", "SETUSER", "shop", "on", ">leaked", "+@all")
            client = self.connect(standby, standby.standalone_port)
            client.ask("AUTH", "shop", "leaked")
            self.assertIn(b"user=shop", cluster.east.ask("CLIENT", "LIST"))
            self.assertEqual(cluster.east.ask("CLIENT", "KILL", "USER", "shop"), 1)
            self.assertRaises(NodeError, client.ask, "PING")
            assert standby.process
            standby.process.send_signal(signal.SIGSTOP)
            home = cluster.east.nodes[0]
            for name in "id", "addr":
                victim, killer = (self.connect(home, home.standalone_port) for _ in range(2))
                fields = dict(field.split("=", 1) for field in victim.ask("CLIENT", "INFO").decode().split())
                self.assertEqual(killer.ask("CLIENT", "KILL", "SKIPME", "yes", name, fields[name]), 1)
            for line in ("ACL SETUSER shop resetpass", "CLIENT KILL USER shop", "ACL DELUSER shop", "CONFIG SET requirepass new"):
                self.assertRaisesRegex(NodeError, f"not acknowledged by .*{standby.address.port}", cluster.east.ask, *line.split())
            standby.process.send_signal(signal.SIGCONT)

    def test_clients_follow_a_switchover(self) -> None:
        """Standalone clients keep their connections, blocked commands and subscriptions."""
        with TwoSites(2) as cluster:
            writer = self.fill(cluster)
            old, new = cluster.east.nodes[1], cluster.west.nodes[1]
            sentinel, direct = self.connect(old, old.sentinel_port), self.connect(old)
            blocked, events, cache, tracker = (self.connect(old, old.standalone_port) for _ in range(4))
            sentinel.ask("SUBSCRIBE", "+switch-master")
            writer.ask("CONFIG", "SET", "notify-keyspace-events", "K$")
            events.ask("SUBSCRIBE", "__keyspace@0__:b")
            tracker.ask_in_turn([["CLIENT", "TRACKING", "ON", "REDIRECT", cache.ask("CLIENT", "ID")], ["GET", "b"]])
            cache.ask("SUBSCRIBE", "__redis__:invalidate")
            for wire in (blocked, direct):
                wire.send([["BLPOP", "{a}list", 0]])
            cluster.switch(cluster.west)
            self.assertEqual(sentinel.receive(1)[0][2].decode().split()[3:], [cluster.west.host, str(new.standalone_port)])
            self.assertIn(f"MOVED 15495 {new.address}", str(direct.receive(1)))
            self.assertEqual(writer.ask_in_turn([["RPUSH", "{a}list", "x"], ["SET", "b", 2], ["WAITSTANDBY", 0]])[2], 1)
            self.assertEqual(blocked.receive(1)[0][1], b"x")
            self.assertEqual(events.receive(1)[0][2], b"set")
            self.assertEqual(cache.receive(1)[0][0], b"message")
            self.assertEqual(read(old, "GET", "a"), b"1")

    def test_waitstandby_does_not_vouch_for_writes_that_a_promotion_lost(self) -> None:
        """Not even after their node has become a primary again."""
        with TwoSites(2, 2, config="write-quorum 2\ncluster-node-timeout 4000") as cluster:
            local = self.fill(cluster)
            old = cluster.east.nodes[0]
            forwarded, direct = self.connect(old, old.standalone_port), self.connect(old)
            sentinel = self.connect(old, old.sentinel_port)
            sentinel.ask("SUBSCRIBE", "+switch-master")
            cluster.link.cut()
            for wire, key in ((local, "b"), (forwarded, "a"), (direct, "b")):
                wire.ask("SET", key, "lost")
            cluster.promote(cluster.west)
            cluster.link.heal()
            self.assertEqual(sentinel.receive(1)[0][2].decode().split()[3], cluster.west.host)
            cluster.settle(cluster.west)
            cluster.switch(cluster.east)
            if cluster.east.primary() is not old:
                old.ask("CLUSTER", "FAILOVER")
            wait_until("the node is a primary again", lambda: old.ask("GET", "b") == b"1")
            for wire in (local, forwarded, direct):
                self.assertRaisesRegex(NodeError, "primary changed", wire.ask, "WAITSTANDBY", 0)
                self.assertEqual(wire.ask_in_turn([["SET", "b", 2], ["WAITSTANDBY", 0]])[1], 1)

    def test_a_restarted_home_site_serves_nothing_until_contact(self) -> None:
        """The standby site could have been promoted."""
        with TwoSites(1, (2, 1), config="appendonly yes\ncluster-allow-reads-when-down yes") as cluster:
            self.fill(cluster)
            cluster.link.cut()
            cluster.east.kill()
            cluster.east.start()
            for node in cluster.east.nodes:
                wait_until("the node is fenced", lambda node=node: "fenced" in node.http("/health/ready")[1])
                self.assertEqual(node.http("/health/ready")[0], 503)
                for words in (["GET", "a"], ["KEYS", "*"], ["CLUSTER", "SLOTS"]):
                    self.assertRaisesRegex(NodeError, "CLUSTERDOWN", read, node, *words)
                self.assertRaises(NodeError, node.ask, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", NAME, port=node.sentinel_port)
            cluster.link.heal()
            wait_until("the site serves", lambda: cluster.east.ask("GET", "a") == b"1")

    def test_a_promotion_resolves_an_open_transaction(self) -> None:
        """An endless script on the deciding shard keeps the transaction open."""
        with TwoSites(2) as cluster:
            self.fill(cluster)
            west = cluster.west

            def has_record() -> bool:
                return any(node.ask("DEBUG", "RECORD") for node in west.nodes)

            scripts = [["EVAL", "while true do end", 1, key] for key in "ab"]
            self.connect(west.nodes[0], west.nodes[0].standalone_port).send([["MULTI"], *scripts, ["MSET", "a", 2, "b", 2], ["EXEC"]])
            wait_until("the standby site has a prepared part", has_record)
            cluster.link.cut()
            cluster.east.kill()
            await_isolation(west)
            self.assertTrue(has_record())
            read(west.nodes[0], "MGET", "a", "b", port=west.nodes[0].standalone_port)
            cluster.promote(west)
            wait_until("the transaction is resolved", lambda: not has_record())
            self.assertEqual(wait_until("the site serves", lambda: west.ask("MGET", "a", "b")), [b"1"] * 2)
            west.ask("MSET", "a", 3, "b", 3)
