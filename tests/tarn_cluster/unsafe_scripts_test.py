"""Scripts that are unsafe to shard: what the server records, and what tarn-cluster and the balancer do about it."""

import hashlib
import json
import os
import pathlib
import re
import shlex
from contextlib import closing
from unittest import mock

import undo_test
from compat.cluster import wait_until
from compat.server import port_pick
from peer_nodes import PASSWORD, Peer, PeersCase
from tarn_cluster.connection.link import Access, Address, DatabaseLink, Link
from tarn_cluster.model.node import own_row
from tarn_cluster.planning.unsafe_scripts import Script

TWO_KEYS = "redis.call('INCR', KEYS[1]) return redis.call('INCR', KEYS[2])"
CALL = "return redis.call(unpack(ARGV))"
LIBRARY = "#!lua name=jobs\nredis.register_function('take', function(keys, args) return redis.call('GET', args[1]) end)"
# With two equal shards, "a" and "b" are on different ones.
TWO_SLOTS = ("EVAL", TWO_KEYS, 2, "a", "b")


def sha(source):
    """The name of a script."""
    return hashlib.sha1(source.encode()).hexdigest()


def recorded(node):
    """The scripts that one node lists."""
    return sorted(Script.parse(row) for row in node.ask("CLUSTER", "UNSAFE-SCRIPTS"))


class Scripts(undo_test.Tools):
    """Starts nodes with a standalone port."""

    def node(self, *options):
        """Starts an empty node."""
        return self.start(*undo_test.IN_CLUSTER, "--cluster-standalone-port", str(port_pick()), *options)

    def client(self, node, database=0):
        """A connection to the node's standalone port."""
        port = int(node.ask("CONFIG", "GET", "cluster-standalone-port")[1])
        link = DatabaseLink(Address("127.0.0.1", port), Access(), database)
        self.addCleanup(link.close)
        return link

    def follow_steps(self, said):
        """Runs the commands of the printed remedy."""
        steps = re.findall(r"^    tarn-cluster (.*)", said.partition("Alternatively")[0], re.MULTILINE)
        self.assertTrue(steps, said)
        for step in steps:
            self.tool(*shlex.split(step), "--yes")


class Recording(Scripts):
    """One shard, and its growth to two."""

    def check_reasons(self, node):
        """Each kind of access is classified, and safe scripts are not recorded."""
        select = "redis.call('SELECT', 1) "
        for database, prefix, keys, call, expected in (
                (0, "", ["{q}1", "{q}2"], "MGET {q}1 {q}3", []),
                (1, "", ["{q}1"], "SORT {q}1 BY {q}*", []),
                (0, "", [], "OBJECT HELP", []),
                (0, "", [], "PUBLISH channel message", []),
                (0, "", ["a"], "SPUBLISH channel message", []),
                (0, "", ["a", "{a}", "b"], "PING", [(0, "declared-keys", "", ("a", "b"), True)]),
                (0, "", ["a"], "MGET a b", [(0, "undeclared-key", "", ("a", "b"), True)]),
                (1, "", ["a"], "GET b", [(1, "undeclared-key", "", ("a", "b"), False)]),
                (0, "", [], "GET " + "k" * 500, [(0, "undeclared-key", "", ("k" * 96 + "...",), True)]),
                (0, "", [], "SCAN 0", [(0, "keyspace", "scan", (), True)]),
                (1, "", [], "KEYS *", [(1, "keyspace", "keys", (), False)]),
                (0, "", ["a"], "SORT a BY weight*", [(0, "keyspace", "sort", ("a",), True)]),
                (1, "", ["a", "b"], "FLUSHALL", [(1, "flushall", "flushall", ("a", "b"), True)]),
                (0, select, [], "GET a", [(1, "undeclared-key", "", ("a",), False)]),
                (0, select, ["a"], "GET a", [(0, "databases", "", ("a",), True), (1, "databases", "", ("a",), False)])):
            self.client(node, database).ask("EVAL", prefix + CALL, len(keys), *keys, *call.split())
            self.assertEqual([(one.db, one.reason, one.command, one.keys, one.at_risk) for one in recorded(node)],
                             expected, call)
            node.ask("CLUSTER", "UNSAFE-SCRIPTS", "RESET")
        # A cluster client gets these errors with any number of shards.
        for reply in node.ask_each([TWO_SLOTS, ("EVAL", CALL, 1, "a", "MGET", "a", "b")]):
            self.assertIn("same slot", str(reply))
        self.assertEqual(recorded(node), [])

    def test_accesses_are_classified_and_keys_are_protected(self):
        node = self.node("--workers", "3")
        self.tool("create", node, "--yes")
        self.check_reasons(node)
        self.client(node, 1).ask_together([("EVAL", TWO_KEYS, 2, b"public\x1b[2J\n\xff", "secret")])
        self.assertIn(r'"public\x1b[2J\n\xff", "secret"', self.tool("scripts"))
        self.assertIn(sha(TWO_KEYS), self.tool("databases", "--shard", 1, "--dry-run"))
        self.assertNotIn(sha(TWO_KEYS), self.tool("databases", "--shard", 2, "--dry-run"))
        node.ask("ACL", "SETUSER", "limited", "on", ">password", "+@all", "~public*")
        with closing(Link(node.address, Access("limited", "password"))) as limited:
            self.assertEqual(recorded(limited)[0].keys, (r"public\x1b[2J\n\xff",))
            node.ask("ACL", "SETUSER", "limited", "-@admin")
            self.assertIn("permissions", str(limited.ask_each([("CLUSTER", "UNSAFE-SCRIPTS", "RESET")])))
        self.tool("scripts", "--reset", "--yes")
        self.assertEqual(json.loads(self.tool("scripts", "--json")), [])
        self.client(node).ask(*TWO_SLOTS)
        self.assertIn(sha(TWO_KEYS), self.tool("add", self.node(), "--copy-config", "--dry-run"))
        node.ask("CONFIG", "SET", "cluster-unsafe-scripts-window", 1)
        wait_until("the entry expires", lambda: not recorded(node))

    def test_growth_warns_failures_are_reported_and_the_remedy_works(self):
        first, second = self.node(), self.node()
        self.tool("create", first, "--yes")
        client = self.client(first)
        client.ask("FUNCTION", "LOAD", LIBRARY)
        calls = [TWO_SLOTS, ("FCALL", "take", 1, "a", "{b}private"), ("EVAL", CALL, 0, "DBSIZE")]
        client.ask_in_turn(calls)
        self.assertRegex(self.tool("add", second, status=1, typed=b"n\n"),
                         rf'(?s)function take.*{sha(TWO_KEYS)}.*"a", "b".*databases --unshard 0.*Continue\?')
        self.assertIn("Warning: 3 scripts", self.tool("add", second, "--yes"))
        self.settle()
        self.assertIn("take", self.tool("reshard", "--from", first, "--to", second, "--slots", 1, "--dry-run"))
        with mock.patch("tarn_cluster.subcommands.status.status_verbs.findings", return_value=[]):
            self.assertNotIn("script", self.tool("check"))
            failing = [*calls, ("EVALSHA", sha(TWO_KEYS).upper(), 2, "a", "b")] * 3
            for reply in client.ask_each(failing):
                self.assertIn("shard", str(reply))
            client.ask_each([("MULTI",), TWO_SLOTS, ("EXEC",)])
            said = self.tool("check")
            with mock.patch("tarn_cluster.planning.unsafe_scripts.FAILING_MS", -60_000):
                self.assertNotIn("script", self.tool("check"))
        self.assertIn("3 scripts failed across shards", said)
        self.assertEqual(sum(int(node.info("tarn_cluster_script_failures")) for node in self.nodes), len(failing) + 1)
        wait_until("the failure is logged", lambda: f"Script {sha(TWO_KEYS)} failed" in first.server.log_tail(1000))
        logs = "".join(node.server.log_tail(1000) for node in self.nodes)
        self.assertLess(logs.count("failed in database"), 5)
        self.assertNotIn("private", logs)
        self.follow_steps(said)
        self.assertGreater(min(len(own_row(node).slots) for node in self.nodes), 8000)
        self.assertEqual(client.ask_each(calls), [2, None, 2])
        said = self.tool("check", status=1)
        self.assertNotIn("script", said)
        self.assertIn("no database is sharded", said)
        self.assertIn("no database is sharded", self.tool("reshard", "--from", first, "--to", second, "--slots", 1, "--dry-run"))


class Faults(Scripts):
    """Restarts and failovers."""

    def test_evidence_survives_a_failover_and_a_crash_and_a_corrupt_file_is_ignored(self):
        options = ("--cluster-node-timeout", "3000")
        primary, replica = self.node(*options), self.node(*options)
        self.tool("create", primary, "--yes")
        self.client(primary).ask(*TWO_SLOTS)
        expected = recorded(primary)
        self.tool("add", replica, "--as-replica-of", primary, "--yes")
        self.settle()
        files = [pathlib.Path(node.server.directory, "cluster", "unsafe-scripts") for node in self.nodes]
        wait_until("both nodes have saved the evidence", lambda: all(file.exists() for file in files))
        wait_until("the replica takes over", lambda: replica.ask_each([("CLUSTER", "FAILOVER")]) and
                   replica.info("role") == "master")
        self.assertEqual(recorded(replica), expected)
        for node in self.nodes:
            node.server.process.kill()
            node.server.process.wait()
            node.close()
        files[0].write_bytes(files[0].read_bytes()[:-1] + b"c")
        primary.server.start()
        self.assertEqual(recorded(primary), [])
        wait_until("the damage is logged", lambda: "the file is corrupt" in primary.server.log_tail(1000))
        replica.server.start()
        self.assertEqual(recorded(replica), expected)
        wait_until("the evidence spreads again", lambda: recorded(primary) == expected)
        self.settle()
        other = next(node for node in self.nodes if node.info("role") != "master")
        self.tool("remove", other, "--yes")
        wait_until("the removed node forgets the keys", lambda: not recorded(other))


class Balancer(Scripts, PeersCase):
    """A cluster with cluster-peers that grows from one node to two shards."""

    def setUp(self):
        PeersCase.setUp(self)
        os.environ["REDISCLI_AUTH"] = PASSWORD
        options = ("--cluster-copies", "1", "--write-quorum", "1", "--cluster-node-timeout", "3000",
                   "--cluster-rebalance", "auto", "--cluster-rebalance-period", "200", "--cluster-sharded-databases", "0")
        self.first = self.configure(1)[0]
        self.first.start(*options)
        wait_until("the cluster exists", self.first.is_ready)
        self.nodes = [f"127.0.0.1:{self.first.port}"]
        self.run_script()
        self.configure(2)[1].start(*options)
        wait_until("the balancer waits", lambda: "scripts would fail" in
                   pathlib.Path(self.first.directory + ".log").read_text(encoding="utf-8"))
        self.assertEqual(self.first.info()["cluster_size"], "1")

    def run_script(self):
        """Runs the unsafe script."""
        return self.first.ask(*TWO_SLOTS, port=self.first.standalone_port)

    def await_balance(self):
        """Waits until the balancer is content with two shards."""
        wait_until("the shards are balanced", lambda: "even" in self.first.ask("CLUSTER", "REBALANCE")
                   and self.first.info()["cluster_size"] == "2")
        wait_until("the end of the wait is logged", lambda: "No longer waiting" in
                   pathlib.Path(self.first.directory + ".log").read_text(encoding="utf-8"))

    def test_unsharding_releases_the_balancer(self):
        self.assertIn("in 1 shard (and 1 without slots)", self.tool("status"))
        self.assertNotIn("until you choose sharding", self.tool("check", status=1))
        self.follow_steps(self.tool("scripts"))
        self.await_balance()
        self.assertEqual(self.run_script(), 2)

    def test_the_operator_can_accept_the_failures_and_apply_the_remedy_later(self):
        self.assertIn(sha(TWO_KEYS), self.follow(self.tool("status"), "accept the failures with"))
        self.await_balance()
        self.follow_steps(self.tool("scripts"))
        self.await_balance()
        self.assertEqual(self.run_script(), 2)


class Choice(Scripts, PeersCase):
    """Peers with a standalone port and a balancer, each of which forms a shard."""

    def start_peers(self, count: int, *options: str) -> list[Peer]:
        """Starts the peers, and waits until they serve."""
        PeersCase.setUp(self)
        os.environ["REDISCLI_AUTH"] = PASSWORD
        for peer in self.configure(count):
            peer.start("--cluster-copies", "1", "--write-quorum", "1", "--cluster-node-timeout", "3000",
                       "--cluster-rebalance", "auto", "--cluster-rebalance-period", "100", *options)
        wait_until("the cluster exists", lambda: all(peer.info().get("cluster_state") == "ok" for peer in self.peers))
        self.nodes = [f"127.0.0.1:{self.peers[0].port}"]
        return self.peers

    def test_one_shard_keeps_all_slots_until_the_operator_chooses(self) -> None:
        first, last = self.start_peers(3)[0], self.peers[-1]
        wait_until("the balancer waits", lambda: "choose sharding" in str(last.ask("CLUSTER", "REBALANCE")))
        wait_until("each node logs the choice", lambda: all(
            "until you choose sharding" in pathlib.Path(peer.directory + ".log").read_text(encoding="utf-8") for peer in self.peers))
        self.assertRegex(self.tool("check", status=1), r"until you choose sharding.*--sharded DB.*\n.*rebalance")
        self.assertNotIn("spreads", self.tool("remove", f"localhost:{first.port}", "--yes"))
        self.nodes = [f"127.0.0.1:{last.port}"]
        self.assertEqual(last.info()["cluster_size"], "1")
        self.assertEqual(last.ask(*TWO_SLOTS, port=last.standalone_port), 1)
        self.assertRegex(self.tool("rebalance", "--yes"), "spreads database 0.*\nTo keep database 0 on one shard")
        self.assertEqual(last.info()["cluster_size"], "2")

    def test_the_option_and_the_lack_of_such_ports_spread_the_slots(self) -> None:
        for options in (("--cluster-sharded-databases", "0"), ("--cluster-standalone-port", "0", "--sentinel-port", "0")):
            self.assertEqual(self.start_peers(2, *options)[0].info()["cluster_size"], "2", options)

    def test_unsharding_database_0_releases_the_balancer(self) -> None:
        first = self.start_peers(2)[0]
        self.tool("databases", "--sharded", 8, "--yes")
        wait_until("the balancer uses both shards", lambda: first.info()["cluster_size"] == "2")

    def test_create_explains_or_defers_sharding(self) -> None:
        first, second = self.node(), self.node()
        self.assertIn("spreads database 0", self.tool("create", first, second, "--dry-run"))
        self.assertNotIn("spreads", self.tool("create", first, second, "--defer-sharding", "--yes"))
        self.assertEqual([len(own_row(node).slots) for node in (first, second)], [16384, 0])
        first.ask("CLUSTER", "DELSLOTS", 5)
        wait_until("a slot has no owner", lambda: all(b"cluster_slots_assigned:16383" in node.ask("CLUSTER", "INFO") for node in (first, second)))
        self.assertIn(f"{own_row(first).address} becomes the owner", self.tool("heal", "--dry-run"))
        first.ask("CLUSTER", "FLUSHSLOTS")
        wait_until("no slot has an owner", lambda: b"cluster_slots_assigned:0" in second.ask("CLUSTER", "INFO"))
        self.assertEqual(self.tool("heal", "--dry-run").count("becomes the owner"), 1)
