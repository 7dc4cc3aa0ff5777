"""Small accidents: the history of keys, the notes of deletions and of functions, and the undo of functions."""

import json
import os
import re
import shlex
import subprocess
from typing import Any, Dict, List, Tuple

from compat.cluster import wait_until
from compat.server import port_pick
from tarn_cluster.connection.link import Access, Address, Link
from undo_test import ANSWER_SECONDS_MAX, DATA, TOP, Tools

IN_CLUSTER = ("--cluster-enabled", "yes", "--cluster-node-timeout", "4000")


def library(name: str, function: str, result: int) -> str:
    """The source of a library with one function."""
    return f"#!lua name={name}\nredis.register_function('{function}', function() return {result} end)"


def sources(node: Link) -> List[str]:
    """The sources of a node's libraries."""
    return sorted(row[-1].decode() for row in node.ask("FUNCTION", "LIST", "WITHCODE"))


class Accidents(Tools):
    """Each test takes its servers through several cases."""

    def rows(self, *options: Any) -> List[Dict[str, Any]]:
        """The changes of keys that `history` lists."""
        return list(json.loads(self.tool("history", "--json", *options))["changes"])

    def changes(self, *options: Any) -> List[Tuple[str, str]]:
        """The event and the text of each such change."""
        return [(row["event"], row["change"]) for row in self.rows(*options)]

    def notes(self, *options: Any) -> List[Tuple[str, int]]:
        """The command and the number of keys of each note."""
        return [(f"{note['command']} {note['arguments']}", note["keys"])
                for shard in json.loads(self.tool("history", "--json", *options))["shards"] for note in shard["notes"]]

    def test_history_tells_when_and_how_a_key_has_changed(self) -> None:
        node = self.start("--workers", "3")
        node.ask_in_turn([("HSET", "cart", "a", 1, "b", 2), ("SET", "other", 1), ("HDEL", "cart", "a")])
        middle = self.moment()
        node.ask_together([("PEXPIREAT", "cart", 1 << 44), ("EVAL", "redis.call('DEL', KEYS[1])", 1, "cart")])
        rows = self.rows("--key", "cart")
        self.assertEqual([(row["event"], row["change"], row["effects"]) for row in rows], [
            ("hset", "HSET cart a 1", 2), ("hdel", "HDEL cart a", 1), ("expire", f"PEXPIREAT cart {1 << 44}", 1),
            ("del", "DEL cart", 1)])
        self.assertEqual(self.rows("--match", "c*", "--until", middle), rows[:2])
        self.assertEqual(self.rows("--event", "DEL"), rows[3:])
        self.assertEqual(len(self.rows("--key", "cart", "--key", "other")), 5)
        self.tool("undo", "--to", rows[-1]["before"], "--match", "cart", "--yes")
        self.assertEqual(node.ask("HGETALL", "cart"), [b"b", b"2"])
        self.assertIn("No matching changes", self.tool("history", "--key", "c*"))
        self.assertIn("keyspace event", self.tool("history", "--event", "delete", status=69))

        node.ask_in_turn([("SET", "{n}old", 1), ("RENAME", "{n}old", "{n}new"), ("SET", "{n}new", bytes(100000)),
                          ("BF.ADD", "filter", "a"), ("XADD", "stream", "1-1", "f", "v"),
                          ("SET", "odd\x1b[2J", "[red]\n"), ("SELECT", 2), ("SET", "{n}new", 2), ("FLUSHDB",)])
        self.assertEqual(self.changes("--key", "{n}new", "--db", 0),
                         [("rename_from", "RENAME {n}old {n}new"), ("set", "value_put (100000 bytes)")])
        self.assertEqual(self.changes("--key", "filter", "--db", 0)[-1][0], "bloom.add")
        self.assertIn(("xadd", "XADD stream 1-1 f v"), self.changes("--key", "stream"))
        self.assertRegex(self.tool("history", "--db", 2), r"SET \{n\}new 2\n.* FLUSHDB  by FLUSHDB from 127.*user default")
        self.assertIn(r'SET "odd\x1b[2J" "[red]\n"', self.tool("history", "--match", "odd*"))

        node.ask("EVAL", "for i = 1, 10002 do redis.call('SET', 'many:' .. i, i) end", 0)
        found = json.loads(self.tool("history", "--json", "--match", "many:*", "--event", "set"))
        self.assertEqual((found["changes_dropped"], found["changes"][0]["key"], found["changes"][-1]["key"]),
                         (2, "many:3", "many:10002"))

    def test_key_still_names_the_file_of_tls(self) -> None:
        subprocess.run([os.path.join(TOP, "utils", "certificates"), self.folder], check=True)
        port = port_pick()
        self.start("--tls-port", str(port), "--tls-ca-cert-file", f"{self.folder}/ca.crt", "--tls-cert-file",
                   f"{self.folder}/server.crt", "--tls-key-file", f"{self.folder}/server.key").ask("SET", "a", 1)
        tls = ("--node", port, "--cacert", f"{self.folder}/ca.crt", "--cert", f"{self.folder}/client.crt",
               "--key", f"{self.folder}/client.key")
        self.assertIn("no bulk changes", self.tool("history", *tls))
        for options in (("--key", "a", *tls), (*tls, "--key", "a")):
            self.assertEqual(self.changes(*options), [("set", "SET a 1")])

    def test_deletion_of_a_large_collection_leaves_a_note(self) -> None:
        node = self.start()
        fill = ("RPUSH", "jobs", *range(1001))
        node.ask_in_turn([("SADD", "small", *range(1000)), ("DEL", "small"), fill, ("UNLINK", "jobs"), fill,
                          ("EVAL", "redis.call('DEL', 'jobs') redis.call('SET', 'a', 1)", 0),
                          ("HSET", "seen", "a", bytes(2000000)), ("DEL", "seen", "a"), fill])
        node.ask_together([("SET", "b", 1), ("DEL", "jobs")])
        self.assertEqual(self.notes(), [("UNLINK jobs", 1), ("DEL jobs (in a script)", 1), ("DEL seen a", 2),
                                        ("DEL jobs (in EXEC)", 1)])
        self.tool("undo", "--before", "DEL", "--yes")
        self.assertEqual(node.ask_each([("LLEN", "jobs"), ("EXISTS", "b")]), [1001, 0])

    def test_removal_of_much_of_a_document_leaves_a_note(self) -> None:
        node = self.start()
        fill = ("JSON.SET", "doc", "$", '{"small":1,"large":["' + "x" * 1100000 + '"]}')
        node.ask_in_turn([fill, ("JSON.DEL", "doc", "small"), ("JSON.CLEAR", "doc", "large"), fill, ("JSON.DEL", "doc")])
        self.assertEqual(self.notes(), [("JSON.CLEAR doc large", 1), ("JSON.DEL doc", 1)])
        self.tool("undo", "--before", "JSON.DEL", "--yes")
        self.assertEqual(node.text("JSON.GET", "doc", "small"), "1")

    def test_functions_go_back(self) -> None:
        node = self.start()
        old = [library("a", "f", 1), library("b", "g", 1)]
        node.ask_in_turn([("FUNCTION", "LOAD", "REPLACE", source) for source in old * 2])
        node.ask_in_turn([("SAVE",), ("FUNCTION", "FLUSH"), ("FUNCTION", "FLUSH"), ("SET", "later", 1)])
        self.assertEqual([text.split()[:2] for text, _ in self.notes()],
                         [["FUNCTION", "LOAD"], ["FUNCTION", "LOAD"], ["FUNCTION", "FLUSH"]])
        self.assertIn("library b: missing", self.tool("undo", "--before", "FUNCTION", "--dry-run"))
        self.assertEqual(sources(node), [])
        self.assertEqual(self.tool("diff", "--before", "function load", "--rollback"), f"{node}  library a: missing\n")
        self.tool("undo", "--before", "FUNCTION", "--functions", "--yes")
        self.assertEqual((sources(node), node.data()), (old, {b"later": b"1"}))

        good = self.moment()
        new = [library("a", "g", 2), library("c", "f", 2)]
        node.ask_together([("FUNCTION", "FLUSH"), *(("FUNCTION", "LOAD", source) for source in new), ("DEL", "later")])
        found = json.loads(self.tool("diff", "--at", good, "--functions", "--json"))
        self.assertEqual(([row["kind"] for row in found["libraries"]], found["missing"]),
                         (["changed", "missing", "added"], 1))
        said = self.tool("undo", "--to", good, "--functions", typed=b"y\n")
        self.assertEqual((sources(node), node.data()), (old, {b"later": b"1"}))
        self.tool(*shlex.split(re.findall("To take this undo back: (.*)", said)[-1])[1:], "--yes")
        self.assertEqual((sources(node), node.data()), (new, {}))
        self.tool("undo", "--to", good, "--yes")
        self.assertEqual(sources(node), new)

        node.ask("CONFIG", "SET", "maxmemory", 1)
        self.assertIn("Functions not restored", self.tool("undo", "--to", good, "--only-functions", "--yes", status=1))
        self.assertEqual(sources(node), new)
        node.ask("CONFIG", "SET", "maxmemory", 0)

        end = self.moment()
        node.ask("FUNCTION", "LOAD", "REPLACE", library("a", "h", 3))
        self.tool("undo", "--to", good, "--until", end, "--keep-newer", "--functions", typed=b"y\n")
        self.assertEqual(sources(node), [library("a", "h", 3), old[1]])

    def test_accidents_over_shards_are_found_also_after_a_drain(self) -> None:
        front = Link(Address("127.0.0.1", port_pick()), Access(), ANSWER_SECONDS_MAX)
        self.addCleanup(front.close)
        first = self.start(*IN_CLUSTER, "--cluster-standalone-port", str(front.address.port))
        second = self.start(*IN_CLUSTER)
        self.tool("create", first, second, "--yes")
        keys = [f"key:{i}" for i in range(2400)]
        front.ask("MSET", *(word for key in keys for word in (key, "v")))
        for command in ("DEL", "EXEC"):
            front.ask("DEL", *keys)
            self.tool("undo", "--before", command, "--yes")
            self.assertEqual(front.ask("DBSIZE"), len(keys))
        self.assertEqual({text.split()[0] for text, _ in self.notes()}, {"MSET", "DEL", "UNDO"})

        front.ask_in_turn([("FUNCTION", "LOAD", library("a", "f", 1)), ("FUNCTION", "DELETE", "a")])
        self.tool("undo", "--before", "FUNCTION", "--yes")
        self.assertEqual([sources(first), sources(second)], [[library("a", "f", 1)]] * 2)

        key = second.ask("RANDOMKEY").decode()
        self.tool("drain", second, "--yes")
        wait_until("the drained node follows", lambda: second.info("master_link_status") == "up")
        front.ask("SET", key, "new")
        self.assertEqual([(row["node"], row["change"]) for row in self.rows("--key", key, "--event", "set")],
                         [(str(second), f"SET {key} v"), (str(first), f"SET {key} new")])
        self.assertEqual(second.info("tarn_divergences"), "0")

    def test_a_drained_node_that_was_a_replica_of_its_new_shard_keeps_its_past(self) -> None:
        first, second = self.start(*IN_CLUSTER), self.start(*IN_CLUSTER)
        self.tool("create", first, second, "--replicas", 1, "--yes")
        self.write(DATA)
        self.tool("remove", second, "--yes")
        self.tool("add", second, "--yes")
        key = second.ask("RANDOMKEY").decode()
        self.moment()
        second.ask("DEL", key)
        self.tool("drain", second, "--yes")
        wait_until("the drained node follows", lambda: second.info("master_link_status") == "up")
        rows = [row for row in self.rows("--key", key) if row["event"]]
        self.assertEqual(([row["event"] for row in rows], second.info("tarn_divergences")), (["set", "del"], "0"))
        self.tool("undo", "--to", rows[-1]["before"], "--match", key, "--yes")
        self.assertEqual(first.data(), DATA)
        wait_until("the copy is equal", lambda: second.ask("DEBUG", "DIGEST") == first.ask("DEBUG", "DIGEST"))

    def test_writes_that_were_lost_before_a_drain_are_still_a_divergence(self) -> None:
        other, lost, heir = (self.start(*IN_CLUSTER) for _ in range(3))
        self.tool("create", other, lost, "--yes")
        self.tool("add", heir, "--as-replica-of", lost, "--yes")
        self.settle()
        wait_until("all nodes vote", lambda: other.info("tarn_cluster_voters") == "3")
        heir.ask_in_turn([("CONFIG", "SET", "cluster-secret", "unknown to the primary"), ("CLIENT", "KILL", "TYPE", "master")])
        wait_until("the link is down", lambda: heir.info("master_link_status") == "down")
        self.write(DATA)
        count = lost.ask("DBSIZE")
        lost.server.process.kill()
        lost.server.process.wait()
        lost.close()
        heir.ask("CONFIG", "SET", "cluster-secret", "")
        wait_until("the replica takes over",
                   lambda: heir.ask_each([("CLUSTER", "FAILOVER", "TAKEOVER")]) and heir.info("role") == "master")
        self.tool("drain", heir, "--yes")
        lost.server.start()
        wait_until("both follow", lambda: {lost.info("master_link_status"), heir.info("master_link_status")} == {"up"})
        self.assertEqual([lost.info("tarn_divergence_keys"), heir.info("tarn_divergences")], [str(count), "0"])
