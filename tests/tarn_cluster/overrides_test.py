"""Users and options that the cluster stores, with real servers: the standalone port, restarts, files and the tool."""

import os
import shutil
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from pathlib import Path
from typing import Any, List, Optional
from unittest import mock

import undo_test
from compat.cluster import wait_until
from compat.resp import Closed, Connection
from compat.server import die_with_parent, port_pick
from tarn_cluster.connection.link import Access, Address, Link, NodeError
from tarn_cluster.model.node import parse_info

USERS = "user old on >sesame-old ~* &* +@all\nuser shop on >sesame-shop ~shop:* +get\n"
ALONE = "cluster-enabled yes\ncluster-shared-config yes\n"
WAIT_SECONDS = 60
# Each of these deletions takes more than half of the overrides, so it fits only after the other one has been purged.
LARGE_DELETIONS = [f"ACL DELUSER {letter * 70000}" for letter in "xy"]


class Peer(undo_test.Node):
    """A server that can be killed and wiped, with connections to `port` and to its standalone port."""

    def __init__(self, folder: str) -> None:    # pylint: disable=super-init-not-called
        Link.__init__(self, Address("127.0.0.1", port_pick()), Access(), WAIT_SECONDS)  # pylint: disable=non-parent-init-called
        self.entry = Link(Address("127.0.0.1", port_pick()), Access(), WAIT_SECONDS)
        self.directory = Path(folder, str(self.address.port))
        self.file, self.log = self.directory.with_suffix(".conf"), self.directory.with_suffix(".log")
        self.process: Optional["subprocess.Popen[bytes]"] = None

    def launch(self, *options: str) -> None:
        """Starts the server without waiting for it."""
        self.directory.mkdir(exist_ok=True)
        self.process = subprocess.Popen(    # pylint: disable=consider-using-with,subprocess-popen-preexec-fn
            [undo_test.TARN_SERVER, str(self.file), "--port", str(self.address.port), "--dir", str(self.directory),
             "--cluster-standalone-port", str(self.entry.address.port), "--logfile", str(self.log), "--workers", "2",
             *options], preexec_fn=die_with_parent)

    def kill(self) -> None:
        """Ends the server with SIGKILL."""
        assert self.process
        self.process.kill()
        self.process.wait()
        self.close()
        self.entry.close()

    def restart(self, *options: str) -> None:
        """Kills the server, and waits until it has loaded its data and accepts logins again."""
        self.kill()
        self.launch(*options)
        self.login("nobody", "none")
        wait_until("the data is loaded", lambda: b"\nloading:1" not in self.raw("INFO persistence")[0])

    def reload(self) -> None:
        """Sends SIGHUP, and waits until the server handles it."""
        assert self.process
        self.process.send_signal(signal.SIGHUP)
        wait_until("the server reloads", lambda: "Received SIGHUP" in self.log.read_text("utf-8"))

    def raw(self, *commands: str) -> List[bytes]:
        """Returns the unparsed replies on a new connection, or nothing if the server does not listen yet."""
        with suppress(OSError, Closed), closing(Connection(self.address.port, WAIT_SECONDS)) as connection:
            return [connection.command(*command.split()).raw for command in commands]
        return []

    def login(self, user: str, password: str) -> bool:
        """Repeats AUTH until the answer is final. Returns whether the first such answer is OK."""
        return bool(wait_until("the node decides on a login", lambda: [
            reply for reply in self.raw(f"AUTH {user} {password}") if not reply.startswith(b"-LOADING")]) == [b"+OK\r\n"])

    def option(self, name: str) -> str:
        """Returns an option's value."""
        return str(self.ask("CONFIG", "GET", name)[1].decode())

    def send(self, *commands: str) -> List[Any]:
        """Pipelines commands at the standalone port."""
        return self.entry.ask_each([command.split() for command in commands])


class Overrides(undo_test.Tools):
    """Each test is named after what it proves. All passwords begin with "sesame"."""

    def peers(self, count: int, text: str) -> List[Peer]:
        """Starts servers with the same file. Several of them form one shard through cluster-peers."""
        peers = [Peer(self.folder) for _ in range(count)]
        if count > 1:
            text += f"cluster-peers {' '.join(map(str, peers))}\ncluster-node-timeout 3000\n"
        for peer in peers:
            peer.file.write_text(text)
            peer.launch()
            self.addCleanup(peer.kill)
        self.nodes += peers
        for peer in peers:
            peer.login("nobody", "none")
        wait_until("all nodes vote", lambda: all(peer.info("tarn_cluster_voters") == str(count) for peer in peers))
        wait_until("the cluster has formed", lambda: all("state:waiting" not in peer.text("CLUSTER", "INFO") for peer in peers))
        return peers

    def say(self, *words: object, status: int = 0) -> str:
        """Runs the tool, and checks that it prints no password or hash."""
        said = self.tool(*words, status=status)
        self.assertNotRegex(said, "sesame|[0-9a-f]{64}")
        return said

    def test_a_change_at_the_standalone_port_is_on_all_nodes_when_it_is_answered(self) -> None:
        first, second, third = peers = self.peers(3, USERS)
        self.assertEqual(first.option("cluster-shared-config"), "yes")
        self.assertEqual(second.send("ACL SETUSER shop >sesame-new <sesame-shop", "ACL DELUSER old old absent",
                                     "CONFIG SET timeout 900 loglevel verbose"), [b"OK", 1, b"OK"])
        for peer in peers:
            self.assertEqual((peer.login("shop", "sesame-new"), peer.login("old", "sesame-old")), (True, False))
            self.assertEqual((peer.option("timeout"), peer.option("loglevel") == "verbose"), ("900", peer is second))

        # A local change lasts until the same setting changes again.
        third.ask("CONFIG", "SET", "timeout", "700")
        self.assertEqual(first.send("CONFIG SET masteruser default masterauth sesame-link slowlog-max-len 7"), [b"OK"])
        self.assertEqual([peer.option("timeout") for peer in peers], ["900", "900", "700"])
        self.assertEqual(third.option("masterauth"), "sesame-link")
        first.send("CONFIG SET timeout 900")
        self.assertEqual(third.option("timeout"), "900")
        self.assertCountEqual(third.ask("CONFIG", "OVERRIDES"), [[b"timeout", b"900", b"0"], [b"slowlog-max-len", b"7", b"128"]])
        self.assertNotIn(b"sesame", (third.directory / "cluster/raft.log").read_bytes())

        with ThreadPoolExecutor(3) as pool:
            replies = pool.map(lambda peer: peer.send(*(f"ACL SETUSER busy ~{peer}:{i}" for i in range(10))), peers)
        self.assertEqual(list(replies), [[b"OK"] * 10] * 3)
        self.assertEqual(str(first.ask("ACL", "GETUSER", "busy")).count("~"), 30)

        results = second.send("MULTI", "ACL SETUSER app on +@all", "ACL SETUSER app bad", "PING", "ACL SETUSER app >sesame-app",
                              "CONFIG SET timeout 800", "EXEC")[-1]
        self.assertIn("modifier 'bad'", str(results.pop(1)))
        self.assertEqual(results, [b"OK", b"PONG", b"OK", b"OK"])
        self.assertIn("access or watch keys", str(second.send("MULTI", "SET k v", "ACL DELUSER app", "EXEC")[-1]))
        self.assertIn("access or watch keys", str(first.send("WATCH k", "MULTI", "ACL DELUSER app", "EXEC")[-1]))
        self.assertEqual(third.send("AUTH app sesame-app", "ACL DELUSER app"), [b"OK", 1])
        self.assertRaises(NodeError, third.send, "PING")

    def test_activedefrag_and_the_bloom_options_are_shared(self) -> None:
        values = {"activedefrag": "no", "bf-error-rate": "0.02", "bf.bloom-capacity": "200", "bf-expansion-factor": "3",
                  "bf.bloom-tightening-ratio": "0.25", "bf.bloom-memory-usage-limit": "1000000"}
        for mode in "yes", "no":
            peers = self.peers(3, f"cluster-shared-config {mode}\ncluster-secret sesame-nodes\n")
            for name, value in values.items():
                self.assertEqual(peers[1].send(f"CONFIG SET {name} {value}"), [b"OK"])
                self.assertEqual([peer.option(name) for peer in peers], [value] * 3, (mode, name))

    def test_a_deleted_user_cannot_log_in_at_a_node_that_was_down(self) -> None:
        third = self.peers(3, USERS)[2]
        self.assertIn("no node has the user typo", self.say("users", "delete", "typo", "--yes"))
        self.assertEqual(third.ask("ACL", "OVERRIDES"), [])
        third.kill()
        self.assertIn("Stored in the cluster", self.say("users", "delete", "old", "--yes"))
        self.assertIn("users set default resetpass -", self.say("config", "set", "requirepass", "sesame", "--yes", status=69))
        self.tool("users", "set", "default", "resetpass", "-", "--yes", typed=b"sesame")
        third.launch()
        self.assertFalse(third.login("old", "sesame-old"))
        self.assertEqual([third.login("default", password) for password in ("sesame", "other")], [True, False])

    def test_without_shared_config_a_password_change_can_be_finished_later(self) -> None:
        first, second, _ = peers = self.peers(3, "cluster-shared-config no\ncluster-secret sesame-nodes\n")
        self.say("config", "set", "requirepass", "sesame-old", "--yes")
        self.enterContext(mock.patch.dict(os.environ, REDISCLI_AUTH="sesame-old"))
        first.kill()
        words = ("config", "set", "requirepass", "sesame-new", "--yes")
        with mock.patch.object(self, "nodes", [second]):
            self.assertIn(f"--node {first} and logged in with the old password", self.say(*words, status=1))
        first.launch()
        self.assertTrue(first.login("default", "sesame-old"))
        wait_until("the data is loaded", lambda: b"+PONG\r\n" in first.raw("AUTH sesame-old", "PING"))
        self.assertIn("Changed on 3 of 3 nodes, and stored on 3.", self.say(*words))
        self.assertTrue(all(peer.login("default", "sesame-new") for peer in peers))

    def test_without_a_secret_the_password_changes_on_all_nodes_or_on_none(self) -> None:
        first, second, _ = peers = self.peers(3, "")
        for password in "sesame-old", "sesame-new":
            self.assertEqual(first.send(f"CONFIG SET requirepass {password} masterauth {password}"), [b"OK"])
            self.assertEqual([peer.login("default", password) for peer in peers], [True] * 3)
        second.raw("AUTH sesame-new", "CONFIG SET masterauth wrong")
        refusal = second.send("AUTH sesame-new", "CONFIG SET requirepass sesame-last masterauth sesame-last")[1]
        self.assertRegex(str(refusal), f"not changed.*tarn-cluster config set.*{first}.*refuses the link")
        self.assertEqual([peer.login("default", "sesame-new") for peer in peers], [True] * 3)

    def test_a_reload_checks_the_values_that_it_does_not_apply(self) -> None:
        node, = self.peers(1, ALONE)
        assert node.process
        self.assertEqual(node.send("CONFIG SET maxmemory 100mb"), [b"OK"])
        for count, lines in enumerate(("maxmemory 4mb\n", "maxmemory 8mb\ndatabases 65536\n"), 1):
            node.file.write_text(ALONE + lines)
            node.process.send_signal(signal.SIGHUP)
            wait_until("the reload is refused", lambda n=count: node.log.read_text("utf-8").count("no key would fit") == n)
        node.ask("CONFIG", "OVERRIDE", "RESET", "maxmemory")
        self.assertEqual(node.option("maxmemory"), "0")

    def test_a_wiped_node_allows_only_inspection_until_it_has_the_users(self) -> None:
        first, _, third = peers = self.peers(3, USERS + "cluster-secret sesame-nodes\n")
        self.assertEqual(first.send("ACL DELUSER old", "ACL SETUSER default -flushall", "CONFIG SET requirepass sesame-default"),
                         [1, b"OK", b"OK"])
        for peer in peers:      # Frozen nodes cannot take the vote of the one that is killed first.
            assert peer.process
            peer.process.send_signal(signal.SIGSTOP)
        for peer in peers:
            peer.kill()
        shutil.rmtree(third.directory)
        third.launch()
        wait_until("the wiped node answers", lambda: third.raw("PING") == [b"+PONG\r\n"])
        for reply in third.raw("ACL SETUSER new", "AUTH old sesame-old", "ACL LIST", "CLUSTER RESET", "SHUTDOWN",
                               "REPLCONF listening-port 1", "AUTH sesame-default"):
            self.assertRegex(reply, b"^-LOADING")
        self.assertEqual(third.send("CONFIG GET cluster-secret", "PING"), [[], b"PONG"])
        self.assertIn("waiting to join", str(third.send("GET k")))
        with closing(Link(third.address, Access("old", "sesame-old"), WAIT_SECONDS)) as inspector:
            self.assertEqual(parse_info(inspector.text("CLUSTER", "INFO"))["cluster_peers_state"], "waiting")
            first.launch()
            self.assertFalse(first.login("old", "sesame-old"))
            self.assertRegex(first.raw("AUTH sesame-default", "ACL OVERRIDE DELETE shop")[1], b"^-CLUSTERDOWN .* no leader")
            peers[1].launch()
            self.assertFalse(third.login("old", "sesame-old"))
            self.assertRaisesRegex(NodeError, "waiting to join its cluster", inspector.ask, "PING")
            self.assertRaisesRegex(NodeError, "Authentication required", third.entry.ask, "PING")
        self.assertTrue(third.login("default", "sesame-default"))
        self.assertTrue(third.login("shop", "sesame-shop"))

    def test_overrides_win_over_the_file_and_stay_out_of_it(self) -> None:
        node, = self.peers(1, ALONE + USERS + "timeout 500\nappendonly no\n")
        self.say("config", "set", "timeout", "900", "appendonly", "yes", "maxmemory", "50%", "lua-time-limit", "77",
                 "acllog-max-len", "9", "cold-size-max", "64mb", "loglevel", "verbose", "--yes")
        self.say("users", "set", "app", "on", ">sesame-app", "--yes")
        self.assertEqual(node.send("ACL DELUSER old", "ACL SETUSER shop +set", "CONFIG REWRITE"), [1, b"OK", b"OK"])
        text = node.file.read_text("utf-8")
        self.assertRegex(text, "(?s)user old on.*timeout 500\nappendonly no.*loglevel verbose")
        self.assertNotRegex(text, r"user app|\+set|maxmemory|busy-reply")

        node.file.write_text(ALONE + USERS + "user new on >sesame-new\ntimeout 600\nappendonly no\nslowlog-max-len 5\n")
        for step in (node.reload, node.restart):
            step()
            self.assertEqual([node.option(name) for name in ("timeout", "slowlog-max-len", "appendonly", "lua-time-limit")],
                             ["900", "5", "yes", "77"])
            self.assertEqual(node.ask("ACL", "USERS"), [b"app", b"default", b"new", b"shop"])
        wait_until("the WAL is on", lambda: node.info("aof_enabled") == "1")
        self.assertEqual(node.info("tarn_maxmemory_percent"), "50")
        self.assertRegex(node.log.read_text("utf-8"), "(?s)deleted the user 'old'.*'timeout' to '900'. .* value '600'")
        self.assertNotIn("Cannot apply", node.log.read_text("utf-8"))
        self.assertRegex(self.say("config"), "option timeout\n +cluster override: 900\n +hides .*: 600\n")
        self.assertRegex(self.say("users", "get", "old"), "cluster override: deleted\n +hides .*: on ")

        self.say("config", "reset", "timeout", "--yes")
        self.say("users", "reset", "old", "app", "--yes")
        self.assertIn("no override", self.say("users", "reset", "old", "--yes"))
        self.assertEqual((node.option("timeout"), node.ask("ACL", "USERS")), ("600", [b"default", b"new", b"old", b"shop"]))

    def test_an_override_of_appendonly_keeps_the_data_through_crashes(self) -> None:
        for configured, override, enabled in (("no", "yes", "1"), ("yes", "no", "0")):
            node, = self.peers(1, f"{ALONE}appendonly {configured}\n")
            wait_until("the node has a role", lambda node=node: node.info("role") == "master")
            node.ask("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
            node.entry.ask("CONFIG", "SET", "appendonly", override)
            for count in (1, 2, 3):
                wait_until("the WAL is switched", lambda node=node, enabled=enabled: [node.info(name) for name in (
                    "loading", "aof_enabled", "aof_rewrite_scheduled", "aof_rewrite_in_progress", "rdb_bgsave_in_progress")]
                    == ["0", enabled, "0", "0", "0"])
                self.assertEqual(node.entry.ask("INCR", "k"), count)
                if override == "no":
                    wait_until("the snapshot is saved", lambda node=node: node.raw("SAVE") == [b"+OK\r\n"])
                node.restart()

    def test_a_node_that_is_added_or_removed_has_the_overrides_without_copying_them(self) -> None:
        first, second, new = (self.peers(1, ALONE + USERS + "cluster-node-timeout 3000\n")[0] for _ in range(3))
        self.say("create", first, second, "--replicas", 1, "--yes")
        self.assertEqual(second.send("ACL DELUSER old", "CONFIG SET maxmemory-policy allkeys-lru"), [1, b"OK"])
        self.assertNotIn("differs", self.say("add", new, "--as-replica-of", first, "--yes"))
        self.assertEqual((new.login("old", "sesame-old"), new.option("maxmemory-policy")), (False, "allkeys-lru"))
        self.assertEqual(second.send("ACL SETUSER app on >sesame-app"), [b"OK"])
        self.assertIn("Stop it", self.say("remove", new, "--yes"))
        new.restart()
        self.assertFalse(new.login("old", "sesame-old"))
        self.assertTrue(new.login("app", "sesame-app"))

    def test_a_node_that_was_removed_while_down_learns_of_revoked_logins(self) -> None:
        first, _, third = self.peers(3, USERS + "user admin on >sesame-admin\n")
        self.assertEqual(first.send("ACL SETUSER app on >sesame-app", "ACL SETUSER gone on >sesame-gone",
                                    "ACL DELUSER old", "ACL SETUSER admin +get", "ACL SETUSER default -get"),
                         [b"OK", b"OK", 1, b"OK", b"OK"])
        self.assertEqual(third.send("CONFIG SET timeout 900"), [b"OK"])     # Its disk now has the commit of the users.
        node_id = third.text("CLUSTER", "MYID")
        third.kill()
        wait_until("the node is removed", lambda: first.raw(f"CLUSTER FORGET {node_id}") == [b"+OK\r\n"])
        self.assertEqual(first.send("ACL DELUSER gone", "ACL SETUSER shop resetpass >sesame-new",
                                    "ACL OVERRIDE RESET admin default"), [1, b"OK", 2])
        third.launch()
        wait_until("the node learns of that", lambda: "was removed" in third.log.read_text("utf-8"))
        self.assertFalse(third.login("gone", "sesame-gone"))
        third.ask("CLUSTER", "RESET")
        third.restart()
        self.assertEqual(third.ask("ACL", "USERS"), [b"admin", b"app", b"default", b"shop"])
        self.assertEqual(third.ask("ACL", "DRYRUN", "default", "GET", "k"), b"OK")
        self.assertEqual((third.login("shop", "sesame-shop"), third.login("shop", "sesame-new")), (False, True))
        self.say("add", third, "--as-replica-of", first, "--yes")

    def test_an_acl_file_keeps_its_own_users_and_a_flag_ends_a_lockout(self) -> None:
        users = Path(self.folder, "users.acl")
        users.write_text(USERS, encoding="utf-8")
        node, = self.peers(1, f"{ALONE}aclfile {users}\n")
        self.assertEqual(node.send("ACL DELUSER old", "ACL SETUSER app", "ACL SAVE", "ACL LOAD", "ACL USERS"),
                         [1, b"OK", b"OK", b"OK", [b"app", b"default", b"shop"]])
        self.assertEqual([line.split()[1] for line in users.read_text(encoding="utf-8").splitlines()], ["default", "old", "shop"])
        self.assertEqual(node.send("MULTI", "ACL SETUSER default off -@all", "EXEC")[-1], [b"OK"])
        node.restart()
        self.assertRegex(node.raw("PING")[0], b"^-NOAUTH")
        node.restart("--cluster-ignore-overrides", "yes")
        self.assertIn("ignore the overrides", self.say("users"))
        self.say("users", "reset", "default", "--yes")
        node.ask("CONFIG", "REWRITE")
        node.restart("--cluster-shared-config", "no")
        self.assertEqual(node.ask("ACL", "USERS"), [b"app", b"default", b"shop"])

    def test_deletions_are_purged_unless_a_node_is_down_or_defines_the_user(self) -> None:
        first, second, third = peers = self.peers(3, USERS)
        second.ask("ACL", "SETUSER", "hidden", "on", ">sesame")
        third.kill()
        self.assertEqual(first.send("ACL SETUSER lease on >sesame", "ACL DELUSER old lease hidden local included unloaded",
                                    LARGE_DELETIONS[0]), [b"OK", 2, 0])
        self.assertIn(f"until node {third} confirms", str(second.send(LARGE_DELETIONS[1])))
        second.ask("ACL", "SETUSER", "local")
        included = Path(self.folder, "included.conf")
        included.write_text("user included on >sesame\n", encoding="utf-8")
        first.file.write_text(first.file.read_text("utf-8") + f"include {included}\nuser unloaded on >sesame\n")
        third.launch()
        wait_until("the change fits", lambda: second.send(LARGE_DELETIONS[1]) == [0])
        for peer in peers:
            self.assertFalse(peer.login("lease", "sesame"))
            self.assertEqual(peer.send(*LARGE_DELETIONS), [0, 0])
        self.assertEqual([row[0] for row in first.ask("ACL", "OVERRIDES")[:5]],
                         [b"hidden", b"included", b"local", b"old", b"unloaded"])
        first.restart()
        self.assertEqual(first.ask("ACL", "USERS"), [b"default", b"shop"])

    def test_a_purge_needs_readable_files_that_lack_the_user(self) -> None:
        users, later = Path(self.folder, "users.acl"), Path(self.folder, "later.acl")
        users.write_text(USERS, encoding="utf-8")
        node, = self.peers(1, f"{ALONE}aclfile ../users.acl\n")
        node.send("ACL DELUSER old added later lease")
        users.write_text("user added on >sesame\n", encoding="utf-8")
        node.file.write_text(f"{ALONE}aclfile ../later.acl\n")
        for spoil in (lambda: None, lambda: os.mkfifo(later), lambda: later.write_text("invalid", encoding="utf-8")):
            spoil()
            self.assertIn(f":{node.address.port} confirms", str(node.send(*LARGE_DELETIONS)))
            later.unlink(missing_ok=True)
        self.assertEqual(node.log.read_text("utf-8").count("Cannot purge deleted users"), 1)
        later.write_text("user later on >sesame\n", encoding="utf-8")
        for command, kept in (("PING", [b"added", b"later", b"old"]), ("ACL LOAD", [b"added", b"later"])):
            self.assertEqual(node.send(command, *LARGE_DELETIONS)[1:], [0, 0])
            self.assertEqual([row[0] for row in node.ask("ACL", "OVERRIDES") if row[0] < b"x"], kept)
            self.assertNotIn(b"old", node.ask("ACL", "USERS"))
        node.restart("--cluster-ignore-overrides", "yes")
        self.assertIn("limit of 128 KiB", str(node.send(*LARGE_DELETIONS)))

    def test_an_invalid_or_forbidden_change_stores_nothing(self) -> None:
        node, = self.peers(1, ALONE + USERS + "appendonly no\n")
        for command, error in (("ACL DELUSER old default", "cannot be removed"),
                               ("ACL SETUSER big ~" + "k" * 128 * 1024, "limit of 128 KiB"),
                               ("ACL OVERRIDE DROP old", "syntax error"),
                               ("CONFIG SET timeout 5 loglevel loud", "'loglevel'"),
                               ("CONFIG SET timeout 5 port 1", "standalone port"),
                               ("CONFIG SET timeout 5 maxmemory", "syntax error"),
                               ("CONFIG SET cold-size-max 1gb", "needs appendonly yes"),
                               ("CONFIG OVERRIDE SET timeout 5 maxmemory 100", "no key would fit"),
                               ("CONFIG SET maxmemory 100 maxmemory-policy allkeys-lru", "no key would fit"),
                               ("CONFIG SET maxmemory 1mb maxmemory-policy volatile-lru", "no key would fit"),
                               ("CONFIG SET maxmemory 1", "no key would fit"),
                               ("CONFIG OVERRIDE SET requirepass sesame", "cannot have an override")):
            self.assertIn(error, str(node.send(command)[0]))
        node.send("AUTH old sesame-old", "MULTI", "ACL SETUSER app", "CONFIG SET timeout 5")
        node.ask("ACL", "SETUSER", "old", "-acl|setuser")
        self.assertEqual([str(reply)[:6] for reply in node.send("EXEC")[0] + node.send("ACL OVERRIDE SET app")], ["NOPERM"] * 3)
        self.assertEqual(node.send("CONFIG SET requirepass sesame"), [b"OK"])
        self.assertEqual(parse_info(node.text("CLUSTER", "INFO"))["cluster_overrides_version"], "0")

    def test_without_shared_config_the_tool_says_that_a_deleted_user_returns(self) -> None:
        node = self.start(*undo_test.IN_CLUSTER, "--user", "old", "on")
        self.assertRegex(self.say("users", "delete", "old", "--yes"), "(?s)log in again.*cluster-shared-config yes")
        self.assertRaisesRegex(NodeError, "need cluster-shared-config", node.ask, "ACL", "OVERRIDE", "DELETE", "old")
