"""A cluster has one configuration: the verbs config and users, --copy-config, and what the nodes know themselves."""

import hashlib
import os
import re
import shlex
import signal
import unittest
import urllib.request
from pathlib import Path
from typing import List
from unittest import mock

import undo_test
from compat.cluster import wait_until
from compat.server import REDIS_SERVER, Server, port_pick
from tarn_cluster.connection.link import Access, Address, Link
from tarn_cluster.model.node import own_row
from tarn_cluster.model.settings import VITAL_OPTIONS
from tarn_cluster.planning.settings_overrides import NodeOverrides, Overrides
from tarn_cluster.subcommands.common.atomic_move import AtomicMover

IN_CLUSTER = "cluster-enabled yes\ncluster-node-timeout 3000\n"
SECRET = "cluster-secret sesame-of-nodes\n"
SHOP = "user shop on >sesame-of-shop ~shop:* +get +set (~other:* +get)\n"
ADMIN = "user admin on >sesame-of-admin ~* &* +@all\nuser default off -@all\n"


class FileNode(undo_test.Node):
    """A server with a config file, and a connection to it."""

    def __init__(self, program: str, file: Path) -> None:   # pylint: disable=super-init-not-called
        self.file = file
        self.server = Server(program, config=str(file))
        Link.__init__(self, Address("127.0.0.1", self.server.port), Access())  # pylint: disable=non-parent-init-called

    def option(self, name: str) -> str:
        return self.ask("CONFIG", "GET", name)[1].decode()


class Reading(unittest.TestCase):
    def test_an_option_that_an_earlier_version_does_not_share_is_also_set_on_each_node(self) -> None:
        overrides = Overrides(mock.Mock(nodes={}))
        overrides._reports = [  # pylint: disable=protected-access
            NodeOverrides(mock.Mock(), {"cluster_shared_config": "yes"}, {}, frozenset(names))
            for names in (["timeout", "activedefrag"], ["timeout"])]
        self.assertEqual(overrides.split([("CONFIG", "SET", "timeout", "1", "activedefrag", "no")]),
                         ([("CONFIG", "OVERRIDE", "SET", "timeout", "1", "activedefrag", "no")],
                          [("CONFIG", "SET", "activedefrag", "no")]))


class Settings(undo_test.Tools):
    """Each test is named after what it proves. All passwords begin with "sesame"."""

    def node(self, text: str, program: str = undo_test.TARN_SERVER) -> FileNode:
        file = Path(self.folder, f"{len(self.nodes)}.conf")
        file.write_text(text, encoding="utf-8")
        node = FileNode(program, file)
        self.addCleanup(node.server.kill)
        self.addCleanup(node.close)
        self.nodes.append(node)
        return node

    def say(self, *words: object, status: int = 0, typed: str = "") -> str:
        """What the tool prints. That is never a password or a hash."""
        said = self.tool(*words, status=status, typed=typed.encode())
        self.assertNotRegex(said, "sesame|[0-9a-f]{64}")
        return said

    def mend(self, said: str) -> None:
        """Runs the commands about settings that the tool has suggested. Missing users count as new."""
        lines = re.findall(r"(?<!was deleted:) \S*tarn-cluster ((?:config|users) .*)", said)
        self.assertTrue(lines)
        for line in lines:
            self.say(*shlex.split(line), "--yes")

    def wait_for_names(self, noun: str, nodes: List[FileNode]) -> None:
        """Waits until each node reports that just these nodes have other users, or options."""
        wait_until(f"all nodes tell who has other {noun}", lambda: all(
            re.findall(rf"other {noun} than the rest \((.*?)\)", node.info("tarn_cluster_weakness"))
            == [str(other) for other in nodes] for node in self.nodes))

    def test_the_tool_and_the_nodes_compare_the_same_options(self) -> None:
        source = "".join(path.read_text(encoding="utf-8") for path in Path(undo_test.TOP, "src").rglob("*options.c"))
        rows = re.findall(r'(?:\.name = |[A-Z]\(\s*)"([\w-]+)",(?:\s*\.alias = "[^"]*")?[^"]*?OPTION_CRITICAL\((\d+)\)', source)
        # Released nodes rely on the numbers.
        self.assertEqual(sorted((int(number), name) for name, number in rows), list(enumerate(VITAL_OPTIONS[:-1], 1)))
        self.assertEqual(VITAL_OPTIONS[-1], "cluster-secret")
        manual = Path(undo_test.TOP, "docs/cluster.md").read_text(encoding="utf-8")
        manual = manual.partition("### Critical options")[2]
        self.assertEqual([name for name in VITAL_OPTIONS if f"`{name}`" not in manual.partition("\n#")[0]], [])

    def test_a_node_that_differs_is_named_everywhere_until_it_is_mended(self) -> None:
        old = [self.node(IN_CLUSTER + SECRET + SHOP) for _ in range(2)]
        self.say("create", *old, "--yes")
        port = port_pick()
        new = self.node(IN_CLUSTER + SECRET + f"maxmemory-policy allkeys-lru\ntimeout 900\nmetrics-port {port}\n")
        added = self.say("add", new, "--yes")
        self.assertIn("user shop: missing; the cluster: on ~shop:*", added)
        self.assertIn("option maxmemory-policy: allkeys-lru; the cluster: noeviction", added)
        self.assertNotIn("port", added)
        self.assertTrue(own_row(new).slots)
        self.assertEqual((new.ask("ACL", "USERS"), new.option("timeout")), ([b"default"], "900"))

        self.wait_for_names("users", [new])
        self.wait_for_names("options", [new])
        self.assertEqual([node.info("tarn_cluster_config_differs") for node in self.nodes], ["0", "0", "1"])
        with urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics") as metrics:
            self.assertIn(b"\ntarn_cluster_config_differs 1\n", metrics.read())
        checked = self.say("check", status=1)
        self.assertRegex(checked, f"user shop is different.*: {new}\n")
        self.assertNotRegex(checked, "timeout|Some nodes")
        self.mend(checked)
        self.mend(self.say("config", status=1))
        self.assertIn("the same on 3 nodes", self.say("config"))
        self.assertIn("the same on 3 nodes", self.say("users"))
        self.wait_for_names("users", [])
        self.wait_for_names("options", [])

        old[1].ask("ACL", "SETUSER", "shop", "resetpass", ">sesame-of-one")
        old[0].file.write_text(IN_CLUSTER + SECRET + SHOP + "appendfsync no\n", encoding="utf-8")
        old[0].server.process.send_signal(signal.SIGHUP)
        self.assertRegex(self.say("users", status=1), f"{old[1]}: on .*1 other password")
        self.wait_for_names("users", [old[1]])
        self.wait_for_names("options", [old[0]])

    def test_copy_config_turns_a_bare_node_into_one_of_the_cluster(self) -> None:
        self.enterContext(mock.patch.dict(os.environ, REDISCLI_AUTH="sesame-of-admin"))
        admin, login = Access("admin", "sesame-of-admin"), ("--user", "admin", "--yes")
        first, second = (self.node(IN_CLUSTER + SECRET + SHOP + ADMIN + "maxmemory-policy volatile-lru\n") for _ in "ab")
        for node in self.nodes:
            node.log_in(admin)
            node.ask("DBSIZE")      # waits for the end of loading
        self.say("create", first, second, *login)
        self.say("config", "set", "appendonly", "yes", "maxmemory", "50%", *login)
        self.write(undo_test.DATA)
        odd = self.node(IN_CLUSTER + "databases 20\n")
        self.assertIn("Set the option databases in", self.say("add", odd, "--copy-config", *login, status=69))
        self.assertEqual(odd.option("cluster-secret"), "")

        stale = self.node(IN_CLUSTER + SECRET + ADMIN + "user stray on nopass\n")
        self.assertIn(f"revoked may work on {stale}", self.say("add", stale, "--dry-run", *login))

        new = self.node(IN_CLUSTER + "user stray on nopass\n")
        self.assertIn("--copy-config", self.say("add", new, *login, status=69))
        self.assertIn("option cluster-secret", self.say("add", new, "--copy-config", "--dry-run", *login))
        self.assertEqual(new.option("appendonly"), "no")
        self.say("add", new, "--copy-config", *login)
        new.log_in(admin)
        self.assertEqual(new.ask("ACL", "LIST"), first.ask("ACL", "LIST"))
        self.assertEqual({**first.data(), **second.data(), **new.data()}, undo_test.DATA)
        self.assertEqual(new.info("aof_enabled"), "1")
        for line in ("user shop on", "maxmemory-policy volatile-lru", "maxmemory 50%"):
            self.assertIn(line, new.file.read_text(encoding="utf-8"))

        wait_until("all nodes vote", lambda: all(node.info("tarn_cluster_voters") == "3" for node in (first, second)))
        new.server.kill()
        self.assertIn("Changed on 2 of 3 nodes", self.say("config", "set", "timeout", 900, *login, status=1))
        wait_until("the node has failed", lambda: ",fail " in first.text("CLUSTER", "NODES"))
        spare = self.node(IN_CLUSTER + "requirepass sesame-of-admin\n")
        self.assertIn("user shop: missing", self.say("replace", new, spare, "--copy-config", *login))
        for verb in ("users", "config"):
            self.assertIn("the same on 3 nodes", self.say(verb, *login))

    def test_a_new_shard_has_its_quorum_before_it_gets_slots(self) -> None:
        first, second = (self.node(IN_CLUSTER + "write-quorum 2\ncluster-rebalance-period 100\n") for _ in "ab")
        self.say("create", first, second, "--replicas", 1, "--yes")
        primary, replica = self.node(IN_CLUSTER), self.node(IN_CLUSTER)
        self.assertNotIn("NOQUORUM", self.say("add", primary, "--dry-run"))
        for words in (("add", primary, "--copy-config"), ("remove", second), ("config", "set", "write-quorum", 3),
                      ("add", primary, "--with-replica", second)):
            self.assertIn("NOQUORUM errors until it has 1 more replica. Until then, its data has fewer copies",
                          self.say(*words, "--dry-run"))
        self.assertIn("the same node", self.say("add", primary, "--with-replica", primary, status=69))
        self.assertIn("has slots", self.say("add", primary, "--with-replica", first, status=69))

        adding, run = ("add", primary, "--with-replica", replica, "--copy-config", "--yes"), AtomicMover.run

        def move(mover: AtomicMover) -> None:
            self.assertEqual(replica.info("master_link_status"), "up")
            run(mover)
        with mock.patch.object(AtomicMover, "run", move):
            self.assertNotIn("NOQUORUM", self.say(*adding))
        self.assertEqual((len(own_row(primary).slots), replica.option("write-quorum")), (8192, "2"))
        self.write(undo_test.DATA)
        self.assertIn("already has its share", self.say(*adding))

        lone = self.node(IN_CLUSTER + "write-quorum 2\ncluster-rebalance-period 100\n")
        first.ask("CLUSTER", "MEET", *lone.address, own_row(lone).bus_port)
        self.settle()
        wait_until("the cluster knows the quorum", lambda: lone.info("tarn_cluster_quorum") == "2")
        lone.ask("CONFIG", "SET", "min-replicas-to-write", 1)
        self.assertRegex(self.say("rebalance", "--dry-run"), "(?s)NOQUORUM.*NOREPLICAS")
        lone.ask("CONFIG", "SET", "min-replicas-to-write", 0)
        self.say("config", "set", "cluster-rebalance", "auto", "--yes")
        wait_until("the balancer waits", lambda: f"primary {lone} because it lacks enough replicas"
                   in str(first.ask("CLUSTER", "REBALANCE")))
        self.assertEqual(own_row(lone).slots, ())

    def test_remove_warns_if_failover_or_writes_will_stop(self) -> None:
        first, second, third = (self.node(IN_CLUSTER + "min-replicas-to-write 1\n") for _ in "abc")
        self.say("create", first, second, third, "--replicas", 2, "--yes")
        for said, lost, kept in ((self.say("remove", third, "--yes"), "automatic failover", "NOREPLICAS"),
                                 (self.say("remove", second, "--dry-run"), "NOREPLICAS", "automatic failover")):
            self.assertIn(lost, said)
            self.assertNotIn(kept, said)

    def test_add_warns_about_the_overrides_that_the_node_will_get(self) -> None:
        first, second, new = (self.node(IN_CLUSTER + "cluster-shared-config yes\n") for _ in "abc")
        self.say("create", first, second, "--replicas", 1, "--yes")
        self.assertNotRegex(self.say("add", new, "--dry-run"), "NOQUORUM|NOREPLICAS|cannot check")
        self.say("config", "set", "write-quorum", 2, "min-replicas-to-write", 1, "--yes")
        self.assertRegex(self.say("add", new, "--dry-run"), "NOQUORUM.*--with-replica.*\n.*NOREPLICAS")
        self.say("config", "set", "write-quorum", 1, "--yes")
        for ignores in ("no", "yes"):
            said = self.say("add", self.node(f"{IN_CLUSTER}write-quorum 2\ncluster-ignore-overrides {ignores}\n"), "--dry-run")
            self.assertEqual("NOQUORUM" in said, ignores == "yes", said)

    def test_a_plan_says_when_it_cannot_read_the_minimum_of_replicas(self) -> None:
        first, second, new = (self.node(IN_CLUSTER) for _ in "abc")
        self.say("create", first, second, "--replicas", 1, "--yes")
        for node in self.nodes:
            node.ask("ACL", "SETUSER", "default", "-config|get")
        self.assertIn("NOREPLICAS", self.say("config", "set", "min-replicas-to-write", 2, "--dry-run"))
        for words in (("add", new), ("remove", second), ("config", "set", "min-replicas-max-lag", 5)):
            self.assertIn("cannot check whether", self.say(*words, "--dry-run"))
        self.assertNotIn("cannot check", self.say("config", "set", "timeout", 5, "--dry-run"))
        self.assertIn("rejected CONFIG GET", self.say("config", "reset", "timeout", status=69))

    def test_a_reset_warns_if_it_restores_a_minimum_of_replicas(self) -> None:
        self.say("create", self.node(IN_CLUSTER + "cluster-shared-config yes\nmin-replicas-to-write 1\n"), "--replicas", 0, "--yes")
        options = ("min-replicas-to-write", "min-replicas-max-lag")
        self.say("config", "set", options[0], 0, options[1], 0, "--yes")
        for option in options:
            self.assertNotIn("NOREPLICAS", self.say("config", "reset", option, "--dry-run"))
        self.assertIn("NOREPLICAS", self.say("config", "reset", *options, "--dry-run"))

    def test_changes_reach_the_files_of_a_server_and_its_replica(self) -> None:
        users = Path(self.folder, "users.acl")
        users.touch()
        primary = self.node("repl-diskless-sync-delay 0\n", REDIS_SERVER)
        replica = self.node(f"aclfile {users}\nreplicaof 127.0.0.1 {primary.address.port}\n")
        wait_until("the replica follows", lambda: replica.info("master_link_status") == "up")
        self.assertNotIn("NOREPLICAS", self.say("config", "set", "min-replicas-to-write", 1, "--dry-run"))
        self.assertIn("NOREPLICAS", self.say("config", "set", "min-replicas-to-write", 2, "--dry-run"))
        self.assertIn("Changed on 2 of 2 nodes, and stored on 2.", self.say(
            "users", "--yes", "set", "a'\x1bb", "on", "-", "+@all", "-hset", typed="\ufeffsesame\r\n"))
        self.say("config", "set", "masterauth", "-", "slowlog-log-slower-than", "-1", "save", "", "--yes", typed="sesame-2")
        for file in (primary.file, users):
            self.assertRegex(file.read_text(encoding="utf-8"), f"#{hashlib.sha256(b'sesame').hexdigest()}.* -hset")
        for node in (primary, replica):
            self.assertRegex(node.file.read_text(encoding="utf-8"), 'masterauth "?sesame-2')
        self.assertEqual(self.say("config", "get", "MASTERA*"), "option masterauth\n    all nodes: (hidden)\n")
        self.assertIn("user a'\\x1bb\n    all nodes: on", self.say("users", "get", "a*"))

        for words in (("users", "set", "b", "<sesame"), ("users", "set", "b", "on >sesame ~*"),
                      ("users", "set", ">sesame", "on"), ("config", "set", "requirepas", "sesame"),
                      ("users", "copy", primary, "b"), ("config", "set", "timeout", "soon"), ("config", "get", "x")):
            self.say(*words, "--yes", status=69)
        for words in (("users", "b", ">sesame"), ("config", "set", "timeout"), ("config", "--pass=sesame")):
            self.say(*words, status=64)
        self.say("users", "delete", "a'\x1bb", "--dry-run")
        self.assertEqual(len(replica.ask("ACL", "USERS")), 2)
        users.unlink()
        users.mkdir()
        self.assertIn("and stored on 1.", self.say("users", "delete", "a'\x1bb", "--yes", status=1))
        self.assertEqual([node.ask("ACL", "USERS") for node in self.nodes], [[b"default"]] * 2)
        self.assertIn("Warning: no node has the user typo", self.say("users", "delete", "typo", "--dry-run"))
        replica.ask("ACL", "SETUSER", "revoked")
        self.assertRegex(self.say("users", status=1), "is new: .* users copy .*\n.*was deleted: .* users delete revoked")
