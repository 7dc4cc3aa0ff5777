"""The plans of `config` and `users` warn of lockouts and of lost durability, and the tool survives a typing error."""

import hashlib
import itertools
import re
import shlex
import unittest
from contextlib import closing, suppress
from typing import Dict, List
from unittest import mock

from capacity_test import MIB, cluster_of, described
from compat.cluster import wait_until
from tarn_cluster.connection.link import Access, Link, NodeError, PasswordError
from tarn_cluster.model.cluster import read_info
from tarn_cluster.model.node import Node
from tarn_cluster.model.output_limit import low_limit_advice
from tarn_cluster.planning.option_risks import option_risks
from tarn_cluster.planning.quorums import option_warnings
from tarn_cluster.planning.user_risks import login_changes, login_of
from undo_test import IN_CLUSTER, REDIS_SERVER, Tools

LOCKOUT = "disables the last administrator"
LARGE_REQUEST = ("CLUSTER", "SLOT-STATS", "SLOTSRANGE", "0", "16383")


def read_much(node: Node, link: Link) -> None:
    """Reads a node's INFO after a large reply on the same connection."""
    link.ask(*LARGE_REQUEST)
    read_info(node, link)


def risks(options: Dict[str, str], **info: object) -> str:
    """Returns the warnings for two nodes with `maxmemory 100mb` and `maxmemory-clients 10%`."""
    cluster = cluster_of(*(described(name, 1, **info) for name in "ab"))
    for node in cluster.nodes.values():
        node.options = {"maxmemory-clients": "10%"}
    return "\n".join(option_risks(cluster, dict.fromkeys(cluster.nodes, options)))


class Plans(unittest.TestCase):
    """Each test is named after what it proves."""

    def test_a_limit_below_current_use_is_named(self) -> None:
        use = {"mem_clients_normal": 5 * MIB, "connected_clients": 50, "client_recent_max_input_buffer": 2 * MIB,
               "client_recent_max_output_buffer": 2 * MIB, "tarn_log_size": 6 * MIB, "tarn_undo_disk_bytes": 2 * MIB}
        for name, low, enough, text in (
                ("maxmemory-clients", "4MB", "6mb", "on a:1, b:1, maxmemory-clients will allow 4.0 MiB .* they use 5.0 MiB"),
                ("maxmemory-clients", "4%", "6%", "allow 4.0 MiB"), ("maxmemory-clients", "1kb", "0", "allow 128 KiB"),
                ("maxmemory", "40mb", "60mb", "allow 4.0 MiB"), ("maxclients", "49", "50", "50 clients are connected"),
                ("client-query-buffer-limit", "1mb", "3mb", "recently needed 2.0 MiB"),
                ("client-output-buffer-limit", "pubsub 0 0 0 NORMAL 1mb 0 0", "normal 3mb 0 0", "1.0 MiB for normal"),
                ("client-output-buffer-limit", "pubsub 32 8 60", "pubsub 1mb 0 0", "32 B for pubsub"),
                ("undo-window-size", "1mb", "3mb", "already uses 2.0 MiB. Older history will be deleted"),
                ("log-size-max", "7mb", "9mb", "already uses 8.0 MiB")):
            self.assertRegex(risks({name: low}, **use), text)
            for harmless in enough, "many", "", "-1":
                self.assertEqual(risks({name: harmless}, **use), "", (name, harmless))
        self.assertEqual(risks({"timeout": "1"}, mem_clients_normal=20 * MIB), "")

    def test_a_size_without_a_unit_is_named_once(self) -> None:
        self.assertRegex(risks({"maxmemory-clients": "20"}), r"^[^\n]* 20 bytes. Did you mean 20% or 20mb\?\n.*is the minimum.*$")
        self.assertIn("maxmemory 512 means 512 bytes. Did you mean 512mb?", risks({"maxmemory": "512"}))
        self.assertIn("20480 bytes. Did you mean 20480mb?", risks({"undo-window-size": "20480"}))
        self.assertEqual(risks({"maxmemory": str(200 * MIB)}), "")

    def test_a_shorter_undo_window_is_named(self) -> None:
        for value, is_named in ("6", True), ("30M", True), ("0", True), ("1h", False), ("6h", False), ("soon", False):
            text = risks({"undo-window": value}, aof_enabled=1, tarn_undo_window_seconds=3600)
            self.assertEqual("history will be deleted" in text, is_named, value)

    def test_turning_off_the_wal_is_named_only_where_it_is_on(self) -> None:
        self.assertIn("(WAL) will be turned off", risks({"appendonly": "No"}, aof_enabled=1))
        self.assertEqual(risks({"appendonly": "no"}, aof_enabled=0) + risks({"appendonly": "yes"}, aof_enabled=1), "")

    def test_a_quorum_that_needs_every_node_is_named(self) -> None:
        cluster = cluster_of(described("a", 1, (0,)), described("b", 1, primary="a"), described("c", 1, primary="a"),
                             described("d", 1, (1,)))
        for node in cluster.nodes.values():
            node.options = {}
        for name, value, is_named in (("write-quorum", "3", True), ("write-quorum", "2", False), ("write-quorum", "4", False),
                                      ("write-quorum", "1", False), ("min-slaves-to-write", "2", True),
                                      ("min-replicas-to-write", "1", False), ("timeout", "3", False)):
            lines = [line for line in option_warnings(cluster, {name: value}) if "needs every" in line]
            self.assertEqual([f" {value} needs every running node in the shard of a:1." in line for line in lines], [True] * is_named)

    def test_changed_logins_are_described(self) -> None:
        for current, new, expected in (
                (["on #a +get"], "on #a +get", []), (["on #a +get"], "on #a +set", ["gets other permissions"]),
                (["on #a"], "on #b", ["accepts a password that does not work now", "loses 1 current password"]),
                (["on #a #b"], "on #b", ["loses 1 current password"]), (["on nopass"], "on #a", ["needs a password"]),
                (["on #a", "off #a"], "on #a", ["accepts a password that does not work now"]),
                ([None], "on nopass", ["needs no password"]), ([None], "off #a", []),
                (["on #a"], "off #a", ["can no longer log in"]), (["on #a"], None, ["can no longer log in"])):
            self.assertEqual(login_changes(current, new), expected)


class Servers(Tools):
    """The same with real servers."""

    def test_the_tool_and_the_server_agree_on_who_is_an_administrator(self) -> None:
        node = self.start()
        digest = hashlib.sha256(b"Secret").hexdigest()
        changes: List[List[str]] = [[rule] for rule in (
            "OFF", "on", "reset", "resetpass", "nopass", ">Secret", "<Secret", f"#{digest}", f"!{digest}", "nocommands",
            "allcommands", "-@all", "-@ADMIN", "-@dangerous", "-@slow", "-@write", "-acl", "-acl|setuser", "-acl|list",
            "+acl|setuser", "+@admin", "(+acl)", "(+@all -acl)", "clearselectors", "resetkeys")] + [["(~a", "+@all)"]]
        for first, second in itertools.product(changes, repeat=2):
            rules = ["reset", "on", ">Secret", "+@all", *first, *second]
            if node.ask_each([("ACL", "SETUSER", "root", *rules)]) == [b"OK"]:
                with closing(Link(node.address, Access("root", "Secret"))) as link:
                    try:
                        is_administrator = link.ask_each([("ACL", "SETUSER", "other")]) == [b"OK"]
                    except PasswordError:
                        is_administrator = False
                self.assertEqual(login_of(rules).is_administrator, is_administrator, rules)

    def test_each_way_to_disable_the_last_administrator_is_named(self) -> None:
        options = (*IN_CLUSTER, "--cluster-shared-config", "yes", "--cluster-secret", "shared between the nodes")
        self.tool("create", self.start(*options), self.start(*options), "--yes")
        self.settle()
        wait_until("overrides are enabled", lambda: "shared_config:yes" in self.nodes[0].text("CLUSTER", "INFO"))

        def change(*words: str) -> None:
            self.assertNotIn(LOCKOUT, self.tool("users", *words, "--yes"))
            wait_until("the nodes agree", lambda: self.nodes[0].ask("ACL", "LIST") == self.nodes[1].ask("ACL", "LIST"))
        for rule in "off", "resetpass", "-@admin":
            self.assertIn(f"{LOCKOUT} (default)", self.tool("users", "set", "default", rule, "--dry-run"))
        change("set", "default", "-debug")
        self.assertNotIn(LOCKOUT, self.tool("users", "reset", "default", "--dry-run"))
        self.nodes[1].ask("ACL", "SETUSER", "default", "-acl|setuser", "+acl|override")
        self.assertIn(LOCKOUT, self.tool("users", "copy", self.nodes[1], "default", "--dry-run"))
        change("set", "default", "reset", "on", "nopass", "+@all")
        change("set", "root", "on", ">secret", "+@all")
        change("set", "default", "-acl|setuser", "+acl|override")
        for words in ("delete", "root"), ("reset", "root"):
            self.assertIn(f"{LOCKOUT} (root)", self.tool("users", *words, "--dry-run"))

    def test_the_tool_works_under_the_lowest_limit_for_clients(self) -> None:
        node = self.start(*IN_CLUSTER)
        self.tool("create", node, "--yes")
        self.settle()
        self.assertIn("(WAL) will be turned off", self.tool("config", "set", "appendonly", "no", "--dry-run"))
        self.assertIn("Did you mean 20%", self.tool("config", "set", "maxmemory-clients", 20, "--yes"))
        with closing(Link(node.address, Access())) as small:
            self.assertEqual(small.ask("SET", "a", 1), b"OK")

        def is_evicted() -> bool:
            """This reply exceeds the limit, as any reply can when many clients compete for it."""
            with closing(Link(node.address, Access())) as plain, suppress(NodeError):
                plain.ask(*LARGE_REQUEST)
                return False
            return True
        wait_until("the worker enforces the new limit", is_evicted)
        with mock.patch("tarn_cluster.model.cluster.read_info", read_much):
            self.tool("backup", f"{self.folder}/backup")
            self.assertNotIn("does not answer", self.tool("status"))
            self.assertIn("all nodes: 20\n", self.tool("config", "set", "maxmemory-clients", "20%", "--yes"))
        node.close()    # It may have been evicted meanwhile.
        self.assertEqual(node.ask("CONFIG", "GET", "maxmemory-clients")[1], b"20%")

    def test_the_tool_names_the_command_that_removes_a_tiny_output_limit(self) -> None:
        name = "client-output-buffer-limit"
        node = self.start(*IN_CLUSTER, "--cluster-shared-config", "yes")
        self.tool("create", node, "--yes")
        self.settle()
        wait_until("overrides are enabled", lambda: "shared_config:yes" in node.text("CLUSTER", "INFO"))

        def read_too_much(_: Node, link: Link) -> None:
            link.ask_each([LARGE_REQUEST] * 2)
        for words, remedy in (("OVERRIDE", "SET"), ["OVERRIDE", "RESET", name]), (("SET",), ["SET", name, "normal 0 0 0"]):
            node.ask("CONFIG", *words, name, "normal 32 0 0")
            wait_until("the limit applies", lambda: low_limit_advice(node.address, Access()))
            command = re.escape(f"CONFIG {shlex.join(remedy)}")
            self.assertRegex(self.tool("config", "reset", name, "--dry-run"), f"Warning: .* only 32 bytes.*redis-cli .*{command}")
            with mock.patch("tarn_cluster.model.cluster.read_info", read_too_much):
                said = self.tool("check", status=1)
            self.assertRegex(said, f"(?s)Warning: .*{command}.*does not answer[^\\n]*\\n[^\\n]*{command}")
            self.assertNotIn("restart the node", said)
            node.close()
            node.ask("CONFIG", *remedy)
            wait_until("the limit is gone", lambda: not low_limit_advice(node.address, Access()))

    def test_a_dry_run_rejects_what_the_real_run_rejects(self) -> None:
        self.start()
        for name, value, text in (("maxmemroy", "1gb", "no node has the option maxmemroy"), ("max*", "1", "no node has"),
                                  ("maxmemory", "750%", "up to 100%"), ("maxmemory-clients", "1.5gb", "must be a size")):
            self.assertIn(text, self.tool("config", "set", "timeout", 1, name, value, "--dry-run", status=69))
            self.tool("config", "set", name, value, "--yes", status=69)
        self.tool("config", "set", "MaxMemory", "100%", "log-size-max", "1GB", "slave-priority", 1, "--dry-run")
        self.start(program=REDIS_SERVER)
        self.tool("config", "set", "key-load-delay", 0, "--dry-run", "--node", self.nodes[-1])     # a hidden option
