"""What all tools have in common: passwords, times, versions, and commands to paste."""

import json
import os
import re
import subprocess
import time
from unittest import mock

import tls_test
import undo_test
from compat.cluster import wait_until
from compat.server import Server, port_pick
from tarn_cluster.connection.link import PASSWORD_VARIABLES, Access, Address, Link
from tarn_cluster.connection.suggestion import suggest
from tarn_cluster.model.times import parse_time

BUILT = os.path.dirname(undo_test.TARN_SERVER)
UTILS = os.path.join(undo_test.TOP, "utils")


def run(*words: object, **variables: str) -> "subprocess.CompletedProcess[str]":
    """Runs a program with no other passwords than these."""
    env = {name: value for name, value in os.environ.items() if name not in PASSWORD_VARIABLES}
    return subprocess.run(list(map(str, words)), check=False, text=True, env={**env, **variables},
                          stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)


class Family(undo_test.Tools):
    """Each test is named after what it proves."""

    def test_all_tools_tell_the_same_version(self) -> None:
        server = self.start()
        version, built = server.info("tarn_version"), server.info("tarn_commit")
        self.assertRegex(version, r"^\d+\.\d+\.\d+$")
        with open(f"{BUILT}/commit.txt", encoding="ascii") as recorded:
            self.assertEqual(built, recorded.read().strip())
        sha = f"{built.replace('unknown', '00000000')[:8]}:{built.endswith('-dirty'):d}"
        self.assertEqual(f"{server.info('redis_git_sha1')}:{server.info('redis_git_dirty')}", sha)
        self.assertIn(f" sha={sha} ", run(f"{BUILT}/tarn-server", "--version").stdout)
        current = run(f"{UTILS}/source-commit").stdout.strip()
        for folder, name, commit in ((BUILT, "tarn-log", built), (BUILT, "tarn-snapshot", built),
                                     (UTILS, "tarn-cluster", current), (UTILS, "move-from-redis", current)):
            self.assertEqual(run(f"{folder}/{name}", "--version").stdout, f"{name} {version} (commit {commit})\n")

    def test_both_tools_take_the_same_times(self) -> None:
        for text in ("now", " NOW ", "10m ago", "0000000090 s ago", "9:42", "10:42:05.1234567890123z", "@17.5",
                     "2020-01-31T10:42 +0100", "2020-01-31 10:42:05 UTC"):
            parse_time(text).resolve(int(time.time() * 1000))
            self.assertNotEqual(run(f"{BUILT}/tarn-log", "history", self.folder, "--since", text).returncode, 64, text)
        for text in ("nowhere", "10m", "24:00", "10:42 CET", "2020-02-30 10:00", "2020-01-31", "17"):
            self.assertRaisesRegex(ValueError, "is not a valid time", parse_time, text)
            self.assertIn("not a valid time", run(f"{BUILT}/tarn-log", "history", self.folder, "--since", text).stdout)

    def test_each_tool_reads_its_own_password_variable_and_then_the_others(self) -> None:
        new, old = self.start(), self.start()
        old.ask("SET", "common", 1)
        new.ask("REPLICAOF", *old.address)
        wait_until("the replica follows", lambda: new.info("master_link_status") == "up")
        new.ask("REPLICAOF", "NO", "ONE")
        old.ask_in_turn([("SET", "lost", 1), ("REPLICAOF", *new.address)])
        wait_until("the write is put aside", lambda: old.info("tarn_divergences") == "1")
        replay = (f"{BUILT}/tarn-log", "diverged", "replay", old.server.directory, *new.address)
        self.assertEqual(run(*replay, REDISCLI_AUTH="of another server").returncode, 0)
        new.ask("CONFIG", "SET", "requirepass", "right")
        for name in PASSWORD_VARIABLES:
            self.assertEqual(run(*replay, **{name: "right"}).returncode, 0)
            with mock.patch.dict(os.environ, {name: "right"}):
                self.tool("status")
        status = (f"{UTILS}/tarn-cluster", "status", "--node", new)
        for words, own in ((replay, "TARN_PASSWORD"), (status, "REDISCLI_AUTH")):
            self.assertIn(f"Set {own}", run(*words).stdout)
            self.assertRegex(run(*words, **{**dict.fromkeys(PASSWORD_VARIABLES, "right"), own: "wrong"}).stdout,
                             f"password (from|was read from) {own}")
        self.assertIn("Set REDISCLI_AUTH",
                      run(f"{UTILS}/move-from-redis", *new.address, "--tarn", old, TARN_AUTH="right").stdout)

    def test_status_and_check_work_without_a_cluster(self) -> None:
        primary = self.start()
        primary.ask("MSET", "a", 1, "b", 2)
        self.assertIn("Standalone server with 0 replicas, 2 keys", self.tool("status"))
        self.assertEqual(self.tool("check"), "All is well.\n")
        replica = self.start("--replicaof", "localhost", str(primary.address.port), "--appendfsync", "no")
        wait_until("the replica follows", lambda: replica.info("master_link_status") == "up")
        for node in self.nodes:
            members = json.loads(self.tool("status", "--json", "--node", node))["members"]
            self.assertEqual([(member["role"], member["keys"]) for member in members], [("primary", 2), ("replica", 2)])
        self.assertRegex(self.tool("check", status=1), f"option appendfsync is different.*: {replica} "
                                                       r"\(no instead of everysec\)\n.* config set appendfsync everysec ")
        primary.server.kill()
        self.assertIn(f"{primary.address.port} does not answer", self.tool("check", "--node", replica, status=1))

    def test_create_ends_when_the_cluster_is_whole(self) -> None:
        for _ in range(3):
            self.start("--cluster-enabled", "yes", "--cluster-node-timeout", "3000")
        wait_until("the lone nodes report their weakness", lambda: all(
            "few_voters=1" in node.info("tarn_cluster_weaknesses") for node in self.nodes))
        self.assertNotIn("voters", self.tool("create", *self.nodes, "--replicas", 2, "--yes"))
        for node in self.nodes:
            self.assertEqual(str(node.ask("CLUSTER", "SHARDS")).count("online"), 3)
            self.assertEqual(node.info("tarn_cluster_voters"), "3")
        self.assertRegex(self.tool("check"), "^Note: the loss of one host .*\nNo other problems were found.\n$")


class Suggestions(tls_test.WithCertificates):
    """Each test is named after what it proves."""

    def test_a_suggested_command_works_in_a_shell_with_tls_and_a_user(self) -> None:
        address, user = Address("127.0.0.1", port_pick()), "o'$dd"
        server = Server(undo_test.TARN_SERVER, [*undo_test.IN_CLUSTER, *self.server_options, "--tls-cluster", "yes",
                                                "--tls-port", str(address.port), "--cluster-port", str(port_pick())])
        self.addCleanup(server.kill)
        link = Link(address, Access(tls=self.tls))
        self.addCleanup(link.close)
        link.ask_in_turn([("CLUSTER", "ADDSLOTSRANGE", 1, 16383), ("ACL", "SETUSER", user, "on", ">sesame", "+@all"),
                          ("ACL", "SETUSER", "default", "off")])
        said = run(f"{UTILS}/tarn-cluster", "check", "--node", address, "--user", user, *self.tool_options,
                   TARN_AUTH="sesame").stdout
        self.assertNotIn("sesame", said)
        healed = run("bash", "-c", re.findall("without an owner: 0\n(.*)", said)[0] + " --yes", TARN_AUTH="sesame")
        self.assertIn("cluster_slots_assigned:16384", link.text("CLUSTER", "INFO"), healed.stdout)

        access = Access(user, "sesame", self.tls._replace(words=tuple(self.tool_options)), "TARN_AUTH")
        line = suggest(address, access, "redis-cli", "ECHO", "a\n'\x1b $(b) \\ä")
        self.assertTrue(line.isprintable())
        self.assertEqual(run("bash", "-c", line, TARN_AUTH="sesame").stdout, "a\n'\x1b $(b) \\ä\n")
