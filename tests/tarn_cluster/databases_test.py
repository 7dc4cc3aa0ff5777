"""utils/tarn-cluster on a cluster with spread and whole databases."""

import json
import os
from typing import Dict, Tuple

import undo_test
from compat.cluster import wait_until
from tarn_cluster.connection.link import Access, DatabaseLink
from tarn_cluster.model.node import own_row
from tarn_cluster.model.slots import ANCHOR, slot_of

SPREAD = 2
WHOLE = 20                      # more than a server has by default
NAMES = [b"key:%d" % i for i in range(40)]
DATA = {(database, name): b"%d" % database + name for database in (0, 1, WHOLE) for name in NAMES}
EXPIRY_MS = 4000000000123
REFUSED = 69


class Databases(undo_test.Tools):
    """Each test is named after what it proves."""

    def begin(self) -> Tuple[undo_test.Node, undo_test.Node]:
        """Makes a cluster of two shards that has DATA. Returns the primary without the anchor, and the other."""
        options = (*undo_test.IN_CLUSTER, "--cluster-databases", str(SPREAD), "--databases", "32",
                   "--cluster-allow-replica-migration", "no")
        self.tool("create", self.start(*options), self.start(*options), "--replicas", 0, "--yes")
        self.settle()
        for node in self.nodes:
            slots = set(own_row(node).slots)
            for database in (0, 1, WHOLE):
                self.link(node, database).ask_in_turn([
                    ("SET", name, DATA[database, name], "PXAT", EXPIRY_MS) for name in NAMES
                    if (slot_of(name) if database < SPREAD else ANCHOR) in slots] or [("PING",)])
        other, holder = sorted(self.nodes, key=lambda node: ANCHOR in own_row(node).slots)
        return other, holder

    def link(self, node: undo_test.Node, database: int) -> DatabaseLink:
        """A connection in that database."""
        link = DatabaseLink(node.address, Access(), database)
        self.addCleanup(link.close)
        return link

    def all_data(self) -> Dict[Tuple[int, bytes], bytes]:
        """What the nodes serve. A key at a node that does not own it fails the test."""
        found = {}
        for node in self.nodes:
            for database in (0, 1, WHOLE):
                link = self.link(node, database)
                for name in link.ask("KEYS", "*"):
                    found[database, name] = link.ask("GET", name)
                    self.assertEqual(link.ask("PEXPIRETIME", name), EXPIRY_MS)
        return found

    def test_status_backup_and_restore_have_all_databases(self) -> None:
        other, holder = self.begin()
        self.assertEqual(json.loads(self.tool("status", "--json"))["databases"], [
            {"db": 0, "keys": 40, "whole_at": None}, {"db": 1, "keys": 40, "whole_at": None},
            {"db": WHOLE, "keys": 40, "whole_at": str(holder)}])
        self.assertIn(f"Database {WHOLE}: 40 keys, unsharded, on {holder}", self.tool("status"))
        now, then = os.path.join(self.folder, "now"), os.path.join(self.folder, "then")
        self.tool("backup", now)
        moment = self.moment()
        self.flush()
        self.tool("backup", then, "--at", moment)
        for folder in (now, then):
            self.flush()
            self.assertIn("120 keys restored", self.tool("restore", folder, "--yes"))
            self.assertEqual(self.all_data(), DATA)
        self.assertEqual(self.link(other, WHOLE).ask("DBSIZE"), 0)
        self.assertIn(f"key:7 (db {WHOLE})", self.tool("restore", now, "--yes", "--list-kept"))

    def test_drain_takes_the_whole_databases_and_undo_follows_each_database(self) -> None:
        other, holder = self.begin()
        moment = self.moment()
        slots = [slot_of(name) for name in NAMES if slot_of(name) in own_row(holder).slots][:3]
        self.tool("reshard", "--from", holder, "--to", other, "--slot", ",".join(map(str, slots)), "--key-by-key", "--yes")
        self.assertEqual(self.all_data(), DATA)
        self.assertIn("require atomic slot migration", self.tool("drain", holder, "--key-by-key", "--yes", status=REFUSED))
        self.assertIn("move with slot 16383: 40 keys", self.tool("drain", holder, "--yes"))
        self.settle()
        self.assertEqual(own_row(holder).slots, ())
        self.assertEqual(self.link(other, WHOLE).ask("DBSIZE"), 40)
        self.assertEqual(self.all_data(), DATA)

        self.flush()
        self.tool("undo", "--to", moment, "--keys", "-", "--yes", typed=b"key:1")
        self.assertEqual(set(self.all_data()), {(0, b"key:1"), (1, b"key:1"), (WHOLE, b"key:1")})
        self.tool("undo", "--to", moment, "--db", WHOLE, "--yes")
        self.assertEqual(len(self.all_data()), 42)
        self.tool("undo", "--to", moment, "--yes")
        self.assertEqual(self.all_data(), DATA)

    def test_reshard_a_weight_of_zero_and_remove_take_the_whole_databases(self) -> None:
        other, holder = self.begin()
        self.tool("reshard", "--from", holder, "--to", other, "--slot", ANCHOR, "--yes")
        self.settle()
        self.assertEqual(self.link(other, WHOLE).ask("DBSIZE"), 40)
        for node in self.nodes:
            node.ask("CONFIG", "SET", "cluster-rebalance", "auto", "cluster-rebalance-period", 100,
                     "cluster-rebalance-weight", 0 if node is other else 100)
        wait_until("the balancer has emptied the shard", lambda: not own_row(other).slots)
        self.settle()
        self.assertEqual(self.all_data(), DATA)
        for node in self.nodes:
            node.ask("CONFIG", "SET", "cluster-rebalance", "off")
        self.tool("remove", holder, "--yes")
        self.assertEqual(self.link(other, WHOLE).ask("DBSIZE"), 40)
