"""Clusters whose sharded databases are not 0 to N, and `tarn-cluster databases`."""

import json
import os
import shlex
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import shard_move_test
import undo_test
from compat.cluster import wait_until
from compat.server import REDIS_SERVER, port_pick
from peer_nodes import PASSWORD, Peer
from tarn_cluster.connection.link import Access, Address, DatabaseLink, NodeError
from tarn_cluster.model.node import are_all_online, own_row
from tarn_cluster.model.slots import ANCHOR, slot_of
from tarn_cluster.move_from_redis import main as move_from_redis

NAMES = [b"key:%d" % i for i in range(20)]
DATABASES = (0, 1, 2, 70)
DATA = {(database, name): b"%d" % database + name for database in DATABASES for name in NAMES}
COUNT_KEYS = ("EVAL", "return #redis.call('KEYS', '*')", 0)
BARRED = "Database 0 is unsharded.*cluster-standalone-port"
USAGE, REFUSED = 64, 69


class ShardedSet(undo_test.Tools):
    def node(self, *options):
        return self.start(*undo_test.IN_CLUSTER, "--cluster-standalone-port", str(port_pick()), "--databases", "80",
                          "--cluster-allow-replica-migration", "no", *options)

    def connect(self, address, database=0):
        link = DatabaseLink(address, Access(), database, undo_test.ANSWER_SECONDS_MAX)
        self.addCleanup(link.close)
        return link

    def entry(self, database):
        """Connects to the standalone port of the first node."""
        return self.connect(Address("127.0.0.1", int(self.nodes[0].ask("CONFIG", "GET", "cluster-standalone-port")[1])), database)

    def fill(self):
        """Writes DATA in one transaction."""
        self.entry(0).ask_together([words for (database, name), value in DATA.items()
                                    for words in (("SELECT", database), ("SET", name, value))])

    def expect_data(self, sharded):
        """All of DATA must be readable, and each key must be visible on its own shard only."""
        self.settle()
        for database in DATABASES:
            self.assertEqual(self.entry(database).ask("MGET", *NAMES), [DATA[database, name] for name in NAMES])
            for node in self.primaries():
                slots = set(own_row(node).slots)
                self.assertCountEqual(self.connect(node.address, database).ask("KEYS", "*"),
                                      [name for name in NAMES if (slot_of(name) if database in sharded else ANCHOR) in slots])

    def test_unsharded_database_0_survives_growth_backup_and_undo(self):
        first = self.node()
        self.tool("create", first, "--yes")
        self.fill()
        change = ("databases", "--unshard", 0, "--shard", 1, "--shard", 70)
        self.assertIn("only 80 databases", self.tool("databases", "--shard", "79-80", "--dry-run", status=REFUSED))
        self.assertIn("from 0 to 1,70", self.tool(*change, "--dry-run"))
        with ThreadPoolExecutor() as pool:
            blocked = pool.submit(self.connect(first.address).ask, "BLPOP", "jobs", 60)
            wait_until("the client is blocked", lambda: first.info("blocked_clients") == "1")
            self.tool(*change, "--yes")
            self.assertRaisesRegex(NodeError, BARRED, blocked.result)
        for words in (("GET", "a"), ("MSET", "a", 1, "b", 2), ("WATCH", "a"), ("FLUSHDB",), COUNT_KEYS):
            self.assertRaisesRegex(NodeError, BARRED, first.ask, *words)
        first.ask_in_turn([("DBSIZE",), ("SELECT", 70), ("GET", "a"), ("SELECT", 0), ("SPUBLISH", "b", 1)])
        self.assertRaisesRegex(NodeError, "only serves sharded", first.ask, "SELECT", 2)

        moment, second = self.moment(), self.node()
        self.tool("add", second, "--yes")
        first.ask("CLIENT", "PAUSE", 60000, "WRITE")    # keeps the source's copies of the migrated keys
        for verb in ("databases", "status"):
            self.assertEqual({row["keys"] for row in json.loads(self.tool(verb, "--json"))["databases"]}, {len(NAMES)})
        first.ask("CLIENT", "UNPAUSE")
        self.tool("reshard", "--from", first, "--to", second, "--slot", ANCHOR, "--yes")
        self.expect_data({1, 70})
        self.assertEqual(self.entry(0).ask(*COUNT_KEYS), len(NAMES))
        self.assertEqual(json.loads(self.tool("databases", "--json")), {
            "sharded_databases": [1, 70], "unsharded_at": str(second), "can_change": False,
            "databases": [{"db": database, "keys": 20, "sharded": database in (1, 70)} for database in DATABASES]})

        folder = os.path.join(self.folder, "backup")
        self.tool("backup", folder)
        for recovery in (("restore", folder), ("undo", "--to", moment)):
            self.flush()
            self.tool(*recovery, "--yes")
            self.expect_data({1, 70})

    def test_advice_leads_from_two_shards_to_another_set(self):
        first, second = self.node(), self.node()
        self.tool("create", first, second, "--sharded-databases", "0-2", "--yes")
        self.fill()
        moment = self.moment()
        advice = self.tool("databases", "--unshard", 2, "--yes", status=REFUSED)
        for line in advice.splitlines()[1:3]:
            self.tool(*shlex.split(line)[1:], "--yes")
        self.expect_data({0, 1})
        for text, sharded in (("none", ()), ("70", {70})):
            self.tool("databases", "--sharded", text, "--yes")
            self.expect_data(sharded)
        drained, owner = sorted(self.nodes, key=lambda node: len(own_row(node).slots))
        with self.assertRaisesRegex(NodeError, "would omit sharded database 70"):  # redis-cli starts with this command.
            drained.ask("CLUSTER", "SETSLOT", slot_of(NAMES[0]), "IMPORTING", own_row(owner).id)
        self.tool("reshard", "--from", owner, "--to", drained, "--slot", slot_of(NAMES[0]), "--key-by-key", "--yes")
        self.expect_data({70})
        self.assertIn("was 0-2 at that point in time, but is now 70", self.tool("diff", "--at", moment, status=REFUSED))

    def test_set_survives_failover_and_restart_and_backups_cross_sets(self):
        nodes = [self.node("--cluster-sharded-databases", "1", "70"), *(self.node() for _ in range(3))]
        self.assertIn("Sharded databases: 1,70", self.tool("create", *nodes, "--replicas", 1, "--yes"))
        self.fill()
        for replica in set(nodes) - set(self.primaries()):
            replica.ask("CLUSTER", "FAILOVER")
            wait_until("the replica is promoted", lambda node=replica: node.info("role") == "master")
        self.expect_data({1, 70})
        for node in nodes:
            node.close()
            node.server.process.kill()
            node.server.process.wait()
        for node in nodes:
            node.server.start()
        wait_until("the replicas are in sync", lambda: all(are_all_online(node.ask("CLUSTER", "SHARDS")) for node in nodes))
        self.expect_data({1, 70})
        self.assertEqual(nodes[3].ask("CONFIG", "GET", "cluster-sharded-databases")[1], b"1,70")
        folder, moment = os.path.join(self.folder, "backup"), self.moment()
        self.flush()
        self.tool("backup", folder, "--at", moment)
        self.tool("undo", "--to", moment, "--keys", "-", "--db", 0, "--yes", typed=NAMES[1])
        self.assertEqual(self.entry(0).ask("KEYS", "*"), [NAMES[1]])

        for text, sharded in (("0,2", {0, 2}), ("none", ())):
            self.nodes = []
            self.tool("create", self.node(), self.node(), "--sharded-databases", text, "--yes")
            for options in ((), ("--server", undo_test.TARN_SERVER)):
                self.flush()
                self.tool("restore", folder, *options, "--yes")
                self.expect_data(sharded)

    def test_lone_node_keeps_its_set_or_warns(self):
        for option, value, chosen, kept, winner in (("--cluster-sharded-databases", "0-1", "0", "0", "cluster's"),
                                                    ("--cluster-databases", "2", "1", "1", "cluster's"),
                                                    ("--cluster-databases", "2", "0", "0-1", "configured")):
            node = self.node(option, value)
            node.ask("CLUSTER", "ADDSLOTSRANGE", 0, ANCHOR)
            node.ask("CLUSTER", "SET-SHARDED-DATABASES", chosen)
            node.close()
            node.server.process.terminate()
            node.server.process.wait()
            os.remove(node.server.log_path)
            node.server.start()
            warning = f"(0-1) differ from the cluster's ({chosen}). The {winner} set applies"
            wait_until("the node warns", lambda at=node, text=warning: text in at.server.log_tail(100))
            wait_until("the set applies", lambda at=node, text=kept: at.info("tarn_cluster_sharded_databases") == text)

    def test_invalid_and_conflicting_sets_are_refused(self):
        first, second = self.node("--cluster-databases", "0"), self.node("--cluster-sharded-databases", "1")
        self.assertIn("shard different databases", self.tool("create", first, second, "--yes", status=REFUSED))
        for words in (("--shard", "2-1"), ("--shard", ""), ("--shard", 1, "--unshard", 1), ("--sharded", 1, "--shard", 2),
                      ("--sharded", "none", "--json")):
            self.tool("databases", *words, status=USAGE)
        self.assertIn("only 80 databases", self.tool("databases", "--shard", 80, "--yes", status=REFUSED))
        self.assertRaisesRegex(NodeError, "must be 'none'", first.ask, "CLUSTER", "SET-SHARDED-DATABASES", "none", 1)
        second.ask("CLUSTER", "SET-DATABASES", 0)
        self.assertIn("Sharded databases: none", self.tool("create", first, second, "--yes"))

        redis = self.start("--cluster-enabled", "yes", program=REDIS_SERVER)
        redis.ask("CLUSTER", "ADDSLOTSRANGE", 0, ANCHOR)
        wait_until("Redis serves", lambda: "cluster_state:ok" in redis.text("CLUSTER", "INFO"))
        with self.assertRaisesRegex(NodeError, "uses database 0, which .* must shard"):
            move_from_redis.new_move(move_from_redis.new_parser().parse_args(
                ["127.0.0.1", str(redis.address.port), "--tarn", str(first.address.port), "--yes"])).check()
        other = next(node for node in (first, second) if ANCHOR not in own_row(node).slots)
        self.assertRaisesRegex(NodeError, "database 0 is unsharded", other.ask, "CLUSTER", "FOLLOW", *redis.address)

    def test_peers_form_a_cluster_with_the_configured_set(self):
        peers = [Peer(self.folder) for _ in range(2)]
        with open(peers[0].config, "w", encoding="ascii") as file:
            file.write(f"bind 127.0.0.1\nworkers 1\nrequirepass {PASSWORD}\ncluster-secret {PASSWORD}-of-the-nodes\n"
                       "cluster-copies 1\ncluster-node-timeout 15000\ncluster-sharded-databases 1\n"
                       f"cluster-peers {' '.join(f'127.0.0.1:{peer.port}' for peer in peers)}\n")
        for peer, options in zip(peers, ((), ("--cluster-sharded-databases", "2"))):
            peer.start(*options)
            self.addCleanup(peer.stop)
        wait_until("the cluster has formed", lambda: all(peer.is_ready() for peer in peers))
        peers[0].ask("MSET", "a", 1, "b", 2, port=peers[0].standalone_port)
        for peer in peers:
            self.assertEqual([peer.info()[name] for name in ("cluster_size", "tarn_cluster_sharded_databases")], ["2", "1"])
            self.assertEqual(peer.ask(*COUNT_KEYS, port=peer.standalone_port), 2)
        log = Path(peers[1].directory + ".log")
        wait_until("the second peer warns", lambda: b"(2) differ from the cluster's (1)" in log.read_bytes())


class MigratingFromRedis(shard_move_test.Setup):
    def test_a_server_migrates_into_an_unsharded_database_and_back(self):
        self.start(nodes=1, options="cluster-sharded-databases 2\n")
        shard_move_test.at(self.redis).ask_in_turn(shard_move_test.STREAM)
        self.tool()
        entry = shard_move_test.standalone(self.tarn[0])
        self.assertEqual(shard_move_test.contents(entry), shard_move_test.STREAM_RESULT)
        shard_move_test.at(entry).ask("SET", "later", 1)
        self.tool("--back")
        self.assertEqual(shard_move_test.at(self.redis).ask("MGET", "e", "later"), [b"6", b"1"])
