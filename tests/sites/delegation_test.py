"""Cross-shard requests at a standby node. Keys b, c and a are in shards 0, 1 and 2."""

from __future__ import annotations

import signal
import unittest

from tarn_cluster.connection.link import NodeError
from tarn_cluster.connection.wire import Wire
from two_sites import Site, TwoSites, wait_until

CONFIG = "workers 2\ncluster-node-timeout 4000"


def total(site: Site, field: str) -> int:
    """The sum of an INFO field over the site's nodes."""
    return sum(int(node.info("everything").get(field, 0)) for node in site.running())


def coordinated(site: Site) -> int:
    """The number of cross-shard requests that the site's nodes have coordinated."""
    return total(site, "tarn_forward_transactions")


class DelegationTest(unittest.TestCase):
    """Each test has its own cluster."""

    def connect(self, site: Site) -> Wire:
        """Connects to a standalone port for the rest of the test."""
        wire = site.nodes[0].connect(site.nodes[0].standalone_port)
        wire.set_timeout(30)
        self.addCleanup(wire.close)
        return wire

    def check_commands(self, wire: Wire) -> None:
        """Checks the order of a pipeline, and the commands of EXEC that no shard runs."""
        self.assertEqual(wire.ask_in_turn([["MSET", "a", 1, "b", 2], ["INCR", "a"], ["RENAME", "a", "c"], ["INCR", "c"],
                                       ["DEL", "a", "b"], ["FLUSHALL"], ["GET", "c"]])[3::3], [3, None])
        script = wire.ask("SCRIPT", "LOAD", "return redis.call('INCR', KEYS[1])")
        replies = wire.ask_in_turn([["MULTI"], ["INCR", "a"], ["CLIENT", "SETNAME", "n"], ["EVALSHA", script, 1, "b"],
                                ["SELECT", 1], ["ECHO", "e"], ["EXEC"], ["GET", "a"], ["SELECT", 0],
                                ["DEL", "a", "b"], ["CLIENT", "GETNAME"]])
        self.assertEqual([replies[6][::2], replies[7], *replies[9:]], [[1, 1, b"e"], None, 2, b"n"])

    def check_watches(self, wire: Wire, home: Site) -> None:
        """Checks watches and queues on one shard and on several, with and without a conflict."""
        for watched, written in (("a", "a"), ("a", "b"), ("ab", "c"), ("c", "ab")):
            for conflicts in (True, False):
                wire.ask_in_turn([["GET", "a"], *(["WATCH", key] for key in watched), ["MGET", "a", "b"]])
                if conflicts:
                    home.ask("INCR", watched[-1])
                reply = wire.ask_in_turn([["MULTI"], *(["INCR", key] for key in written), ["EXEC"]])[-1]
                self.assertEqual(reply is None, conflicts, (watched, written))
        self.assertEqual(wire.ask_in_turn([["WATCH", "a", "b"], ["MSET", "a", 1, "b", 1], ["UNWATCH"],
                                       ["MULTI"], ["INCR", "a"], ["INCR", "b"], ["EXEC"]])[-1], [2, 2])

    def check_blocking(self, wire: Wire, site: Site) -> None:
        """Checks a timeout, CLIENT UNBLOCK and a wakeup."""
        self.assertIsNone(wire.ask("BLPOP", "{a}l", "{b}l", 0.05))
        for words, reply in ((["CLIENT", "UNBLOCK", wire.ask("CLIENT", "ID")], None),
                             (["RPUSH", "{b}l", "x"], [b"{b}l", b"x"])):
            wire.send([["BLPOP", "{a}l", "{b}l", 0]])
            wait_until("the client is blocked", lambda: total(site, "blocked_clients"))
            site.ask(*words)
            self.assertEqual(wire.receive(1), [reply])

    def check_user(self, wire: Wire) -> None:
        """Checks that a new login reaches the shards, which alone see the calls of a script."""
        wire.ask("ACL", "SETUSER", "limited", "on", "nopass", "~*", "+@all", "-incr")
        replies = wire.ask_each([["MSET", "a", 1, "b", 1], ["AUTH", "limited", ""], ["MULTI"], ["GET", "a"],
                                 ["EVAL", "return redis.call('INCR', KEYS[1])", 1, "b"], ["EXEC"], ["GET", "b"]])
        self.assertIn("permissions", str(replies[-2]))
        self.assertEqual(replies[-1], b"1")

    def check_messages(self, wire: Wire, subscriber: Wire) -> None:
        """Checks the order of messages from a script, from EXEC and from the entry node."""
        subscriber.ask("SUBSCRIBE", "news")
        script = ["EVAL", "redis.call('PUBLISH', 'news', ARGV[1])", 1, "b"]
        wire.ask_in_turn([["MULTI"], ["INCR", "a"], [*script, 1], ["PUBLISH", "news", 2], ["EXEC"],
                      ["WATCH", "b"], ["MULTI"], [*script, 3], ["EXEC"], ["PUBLISH", "news", 4]])
        self.assertEqual([int(message[2]) for message in subscriber.receive(4)], [1, 2, 3, 4])

    def check_tracking(self, wire: Wire, cache: Wire, home: Site) -> None:
        """Checks that a value from a transaction does not stay in the client's cache."""
        wire.ask("CLIENT", "TRACKING", "ON", "REDIRECT", cache.ask("CLIENT", "ID"))
        cache.ask("SUBSCRIBE", "__redis__:invalidate")
        wire.ask_in_turn([["MULTI"], ["SET", "a", 1], ["GET", "b"], ["EXEC"]])
        home.ask("SET", "b", 2)
        self.assertEqual(cache.receive(1)[0][0], b"message")

    def test_the_home_site_coordinates_requests_that_lock_slots(self) -> None:
        """The requests behave as on one server."""
        with TwoSites(3, round_trip_ms=2, config=CONFIG) as cluster:
            cluster.form()
            wire = self.connect(cluster.west)
            self.check_commands(wire)
            self.check_watches(wire, cluster.east)
            self.check_blocking(wire, cluster.west)
            self.check_messages(wire, self.connect(cluster.west))
            self.check_user(wire)
            self.check_tracking(wire, self.connect(cluster.west), cluster.east)
            self.assertEqual(coordinated(cluster.west), 0)
            self.assertGreater(coordinated(cluster.east), 0)

    def test_waitstandby_covers_all_shards_of_a_delegated_write(self) -> None:
        """Also a shard to which the client already has a tunnel."""
        with TwoSites(3, round_trip_ms=2, config=CONFIG) as cluster:
            cluster.form()
            wire, process = self.connect(cluster.west), cluster.west.nodes[2].process
            assert process
            process.send_signal(signal.SIGSTOP)
            self.assertEqual(wire.ask_in_turn([["GET", "a"], ["MSET", "b", 1, "a", 1], ["WAITSTANDBY", 1000]])[2], 0)
            process.send_signal(signal.SIGCONT)
            self.assertEqual(wire.ask("WAITSTANDBY", 0), 1)
            wire.ask("MSET", "b", 2, "a", 2)
            cluster.switch(cluster.west)
            self.assertRaisesRegex(NodeError, "primary changed", wire.ask, "WAITSTANDBY", 0)

    def test_requests_survive_a_switchover(self) -> None:
        """In both sites, transactions run exactly once and blocked commands keep waiting."""
        with TwoSites(3, round_trip_ms=20, config=CONFIG) as cluster:
            cluster.form()
            sites = (cluster.east, cluster.west)
            writers, readers, poppers = ([self.connect(site) for site in sites] for _ in range(3))
            cluster.east.ask("XADD", "{b}s", "1-1", "f", "old")
            for reader, popper in zip(readers, poppers):
                reader.send([["XREAD", "BLOCK", 0, "STREAMS", "{a}s", "{b}s", "$", "$"]])
                popper.send([["BLPOP", "{a}l", "{b}l", 0]])
            wait_until("the clients are blocked", lambda: all(total(site, "blocked_clients") == 2 for site in sites))
            cluster.west.nodes[0].ask("CLUSTER", "SITE", "SWITCH", "west")
            count = 0
            while count < 20 or cluster.west.nodes[0].sites()["switching"]:
                count += 1
                replies = writers[count % 2].ask_in_turn([["MULTI"], ["INCR", "a"], ["INCR", "b"], ["EXEC"]])
                self.assertEqual(replies[3], [count, count])
            cluster.settle(cluster.west)
            writers[0].ask_in_turn([["XADD", "{b}s", "2-1", "f", "new"], ["RPUSH", "{b}l", "x", "x"]])
            for reader, popper in zip(readers, poppers):
                self.assertEqual(reader.receive(1)[0], [[b"{b}s", [[b"2-1", [b"f", b"new"]]]]])
                self.assertEqual(popper.receive(1)[0], [b"{b}l", b"x"])
