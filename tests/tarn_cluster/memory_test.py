"""`tarn-cluster memory`, MEMORY PATTERNS and the route /memory, with real servers."""

import base64
import json
import os
from contextlib import closing
from http.client import HTTPConnection
from typing import Any, Dict, List
from unittest import mock

from compat.cluster import wait_until
from compat.server import REDIS_SERVER, port_pick
from tarn_cluster.connection.link import Access, Address, Link
from tarn_cluster.model.node import named_fields
from undo_test import DATA, IN_CLUSTER, Node, Tools

MIB = 1 << 20


def web_lines(port: int, login: bytes = b"default:") -> List[Dict[str, Any]]:
    """Polls /memory as the web UI does."""
    def poll() -> List[Dict[str, Any]]:
        with closing(HTTPConnection("127.0.0.1", port, timeout=60)) as connection:
            connection.request("GET", "/memory", headers={"Authorization": "Basic " + base64.b64encode(login).decode()})
            response = connection.getresponse()
            lines = list(map(json.loads, response.read().splitlines())) if response.status == 200 else []
        return [] if any(line.get("is_running") for line in lines) else lines
    return wait_until("the reports are complete", poll)


def rows_of(node: Link) -> Dict[str, Dict[str, Any]]:
    """Returns the patterns of one node."""
    return {row["pattern"].decode(): row for row in map(named_fields, named_fields(node.ask("MEMORY", "PATTERNS"))["patterns"])}


class Memory(Tools):
    """The first 32 commands after reset() are all sampled, so the tests send no more than that."""

    def patterns(self, *words: str, status: int = 0) -> Dict[str, Dict[str, Any]]:
        return {row["pattern"]: row for row in json.loads(self.tool("memory", "--json", *words, status=status))["patterns"]}

    @staticmethod
    def reset(node: Node) -> None:
        node.ask_in_turn([("CONFIG", "RESETSTAT"), ("CONFIG", "SET", "slowlog-log-slower-than", -1)])

    def test_hits_and_misses_are_counted_for_each_key_of_a_command(self) -> None:
        node = self.start("--workers", "3", "--maxmemory-policy", "allkeys-lfu", "--lfu-log-factor", "0", "--lfu-decay-time", "0")
        self.assertIn("0 keys", self.tool("memory"))
        node.ask_in_turn([*(("SET", f"user:{i}", "x" * 100) for i in range(9)), ("SETEX", "user:9", 1000, "x"),
                          ("SET", "once:1", 1), ("SET", "\x7f\u202e", 1)])
        self.reset(node)
        node.ask_in_turn([("GET", "old:1"), ("GETDEL", "once:1"), ("GETDEL", "once:1"), ("SET", "user:1", 1),
                          ("MULTI",), ("MGET", "user:1", "old:2", "user:2", "user:99"), ("EXEC",),
                          ("EVAL", "return redis.call('GET', KEYS[1])", 1, "user:3"),
                          ("MGET", *(f"many:{i}" for i in range(20)))])
        frequency = node.ask("OBJECT", "FREQ", "user:5")
        counts = {name: [row[field] for field in ("keys", "requests", "hits", "misses")] for name, row in rows_of(node).items()}
        self.assertEqual([counts["user:*"], counts["old:*"], counts["once:*"]], [[10, 5, 3, 1], [0, 2, 0, 2], [0, 2, 1, 1]])
        self.assertEqual(counts["many:*"][:3], [0, 20, 0])
        said = self.tool("memory", "--top", "1")
        self.assertRegex(said, r" 10 +90% +\S+ +75% +string +0 +user:\*\n")
        self.assertRegex(said, r"more patterns?: use --top \d")
        self.assertIn("Low hit ratio: old:* in database 0 has 0% hits", said)
        self.assertNotIn("\u202e", said)
        self.assertEqual(node.ask("OBJECT", "FREQ", "user:5"), frequency)
        self.assertIn("cannot run in a transaction", str(node.ask_each([("MULTI",), ("MEMORY", "PATTERNS"), ("EXEC",)])))

    def test_large_keys_are_found_however_they_arrive(self) -> None:
        with mock.patch.dict(os.environ, TARN_TEST_SAMPLE_KEYS="1"):
            node = self.start("--repl-diskless-sync-delay", "0")
            replica = self.start()
        part = "x" * 1000
        node.ask_in_turn([
            ("MSET", *(word for i in range(5000) for word in (f"small:{i}", i))), ("JSON.SET", "array", "$", "[]"),
            *(command for i in range(200) for command in (
                ("APPEND", "appended", part), ("RPUSH", "list", part), ("HSET", "hash", i, part), ("SADD", "set", f"{i}{part}"),
                ("ZADD", "{a}old", i, f"{i}{part}"), ("XADD", "stream", "*", "f", part), ("JSON.ARRAPPEND", "array", "$", f'"{part}"'))),
            ("SET", "string", part * 200), ("SETBIT", "bits", 8 * MIB, 1), ("JSON.SET", "json", "$", json.dumps([part] * 200)),
            ("BF.INSERT", "bloom", "CAPACITY", 200000, "ITEMS", *range(1000)), ("RENAME", "{a}old", "{a}new"),
            ("COPY", "hash", "copy"), ("RENAME", "copy", "renamed"), ("SUNIONSTORE", "union", "set")])
        node.ask_in_turn([("RESTORE", "restored", 0, node.ask("DUMP", "list")), ("SWAPDB", 0, 3)])
        replica.ask("REPLICAOF", "127.0.0.1", node.address.port)
        wait_until("the replica is in sync", lambda: replica.info("master_link_status") == "up")
        for server in self.nodes:
            reply = named_fields(server.ask("MEMORY", "PATTERNS"))
            found = [key["key"] for key in map(named_fields, reply["largest"]) if key["bytes"] + key["disk-bytes"] > 100000]
            self.assertCountEqual(found, b"array appended list hash set {a}new stream string bits json bloom renamed union "
                                         b"restored".split())

    def test_large_collections_are_found_although_most_elements_are_small(self) -> None:
        with mock.patch.dict(os.environ, TARN_TEST_SAMPLE_KEYS="1"):
            node = self.start()
        node.ask_in_turn([
            ("MSET", *(word for i in range(5000) for word in (f"small:{i}", i))),
            ("RPUSH", "queue", *range(20000)), ("RPUSH", "queue", *["x" * 400] * 5000),
            *[("XADD", "stream", "*", "f", 1)] * 3000, *[("XADD", "stream", "*", "f", "x" * 20000)] * 100,
            ("HSET", "wide", *range(20000)), ("HSET", "wide", "data", "x" * 2 * MIB),
            ("HSET", "{job}old", "data", "x" * 2 * MIB, *range(200)), ("RENAME", "{job}old", "job")])
        largest = map(named_fields, named_fields(node.ask("MEMORY", "PATTERNS"))["largest"])
        self.assertCountEqual([key["key"] for key in largest if MIB < key["bytes"] < 4 * MIB],
                              [b"queue", b"stream", b"wide", b"job"])

    def test_collections_with_one_long_element_do_not_displace_the_largest_key(self) -> None:
        node = self.start()
        long = "x" * 50000
        node.ask_in_turn([
            ("SET", "export", long * 4),
            *(("HSET", f"report:{i}", "body", long, *range(400)) for i in range(300)),
            *(("HSET", f"wide:{i}", "body", long, *range(2400)) for i in range(100)),
            *(("SADD", f"set:{i}", long, *(f"m{j}" for j in range(1100))) for i in range(100))])
        largest = [named_fields(row) for row in named_fields(node.ask("MEMORY", "PATTERNS"))["largest"]]
        self.assertEqual(largest[0]["key"], b"export")
        self.assertEqual([key["bytes"] for key in largest], [node.ask("MEMORY", "USAGE", key["key"], "SAMPLES", 0) for key in largest])
        self.assertEqual(rows_of(node)["report:*"]["bytes"],
                         sum(node.ask_each([("MEMORY", "USAGE", f"report:{i}", "SAMPLES", 0) for i in range(300)])))

    def test_cold_values_stay_on_disk(self) -> None:
        node = self.start("--cold-size-max", "1gb", "--maxmemory", "16mb")
        for i in range(40):
            node.ask_in_turn([("SET", f"page:{i}:{j}", "x" * 20000) for j in range(30)])
        wait_until("values are on disk", lambda: int(node.info("tarn_cold_keys")) > 100)
        row = self.patterns()["page:*:*"]
        self.assertEqual(row["keys"], 1200)
        self.assertGreater(row["disk_bytes"], 100 * 20000)
        self.assertEqual([int(node.info("tarn_cold_reads")), int(node.info("tarn_cold_blocking_reads"))], [0, 0])

    def test_a_user_sees_only_the_names_that_it_may_read(self) -> None:
        port = port_pick()
        node = self.start("--metrics-port", str(port))
        node.ask_in_turn([("MSET", "shop:1", 1, "secret:1", 1, "a:12:secret", 1, "secret", 1), ("GET", "secret:gone"),
                          ("ACL", "SETUSER", "shop", "on", ">pw", "+@all", "~shop:*", "~a:?:*", "%W~secret*"),
                          ("ACL", "SETUSER", "blind", "on", ">pw", "+@all", "-scan", "-keys", "~*")])
        with mock.patch.dict(os.environ, TARN_PASSWORD="pw"):
            for said in (self.tool("memory", "--user", "shop"), str(web_lines(port, b"shop:pw"))):
                self.assertRegex(said, r"(?s)shop:\*.*shop:1")
                self.assertNotIn("secret", said)
            self.assertIn("memory|patterns", self.tool("memory", "--user", "blind", status=69))
        self.assertEqual(web_lines(port, b"blind:pw"), [{"kind": "memory", "id": "", "is_allowed": False}])

    def test_a_cluster_counts_keys_once_and_reads_on_all_nodes(self) -> None:
        web, front = [port_pick() for _ in range(4)], [port_pick() for _ in range(4)]
        self.tool("create", *[self.start(*IN_CLUSTER, "--metrics-port", str(web[i]), "--cluster-standalone-port", str(front[i]))
                              for i in range(4)], "--replicas", 1, "--yes")
        self.settle()
        self.write(DATA)
        for node in self.nodes:
            if node.info("role") == "master":
                node.ask("WAIT", 1, 0)
            self.reset(node)
        with closing(Link(Address("127.0.0.1", front[0]), Access())) as link:
            link.ask_in_turn([("MGET", "key:1", "key:2", "key:3", "key:1000"), ("SELECT", 2), ("SET", "unsharded:1", 1)])
        for node in set(self.nodes) - set(self.primaries()):
            node.ask_each([("READONLY",), ("GET", "replica:1")])
        rows = self.patterns()
        self.assertEqual([rows["key:*"]["keys"], rows["replica:*"]["hit_ratio"], rows["unsharded:*"]["db"]], [len(DATA), 0, 2])
        self.assertTrue(0 < rows["key:*"]["hit_ratio"] < 1)
        lines = wait_until("all nodes report", lambda: len(found := web_lines(web[0])) == 4 and found)
        self.assertEqual(sum(row["keys"] for line in lines if not line["report"]["is_replica"]
                             for row in line["report"]["patterns"]), len(DATA) + 1)
        lost = next(node for node in self.primaries() if node is not self.nodes[0])
        lost.server.kill()
        self.assertEqual(self.patterns(status=1)["key:*"]["keys"], len(DATA))
        self.assertRegex(self.tool("memory", status=1), f"{lost}.*Its requests are not included")

    def test_a_server_without_the_command_is_named(self) -> None:
        node = self.start(program=REDIS_SERVER)
        self.assertRegex(self.tool("memory", status=69), f"{node} runs Redis .*does not support")
