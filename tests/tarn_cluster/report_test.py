"""`tarn-cluster report` collects what it can, and leaves out every planted secret."""

import hashlib
import io
import json
import os
import re
import socket
import subprocess
import tarfile
from contextlib import closing
from pathlib import Path
from typing import Dict
from unittest import mock

import advice
import site_scenarios
from advice import Machine, eventually
from compat.server import REDIS_SERVER, port_pick
from tarn_cluster.connection.link import Address, Link
from tarn_cluster.subcommands.diagnostics import report, report_node
from tarn_cluster.subcommands.diagnostics.report_redaction import KeyRange, command_text

SECRET = "sesame"
KEY = "session:private"
SINGLE = "cluster-enabled no"
LOG_ALL = ("slowlog-log-slower-than 0", "slowlog-max-len 1000")


def unpack(data: bytes) -> Dict[str, str]:
    """Returns the files of an archive, by their paths below its directory."""
    with tarfile.open(fileobj=io.BytesIO(data)) as archive:
        return {entry.name.partition("/")[2]: archive.extractfile(entry).read().decode() for entry in archive}


def path_of(node: Machine, name: str) -> str:
    return f"nodes/127.0.0.1_{node.address.port}/{name}"


class Report(site_scenarios.SiteScenarios):
    """Each test is named after what it proves."""

    def start(self, *config: str, port: int = 0) -> Machine:
        return super().start(*config, *([] if SINGLE in config else [f"cluster-standalone-port {port_pick()}"]), port=port)

    def report(self, node: object, *words: object) -> Dict[str, str]:
        """Returns the files of a report, after checking them and the output for secrets."""
        path = Path(self.folder, "report.tar.gz")
        said = self.tool("report", path, "--node", node, *words)
        self.assertEqual(path.stat().st_mode & 0o777, 0o600)
        files = unpack(path.read_bytes())
        path.unlink()
        private = [SECRET, hashlib.sha256(SECRET.encode()).hexdigest(), *([] if "--key-names" in words else [KEY])]
        if leaks := [(name, line) for name, text in {**files, "output": said}.items() for line in text.splitlines()
                     if any(word in line.lower() for word in private)]:
            raise RuntimeError(leaks)   # eventually() would retry an assertion.
        return files

    def report_with(self, path: str, text: str, node: object, *words: object) -> Dict[str, str]:
        """Repeats the report until a file has the text. The web UI samples every two seconds."""
        def attempt() -> Dict[str, str]:
            files = self.report(node, *words)
            self.assertIn(text, files.get(path, files["README.txt"]))
            return files
        return eventually(attempt)

    def shorten_timeouts(self) -> None:
        for patch in (mock.patch.object(Link.__init__, "__defaults__", (1,)),
                      *(mock.patch.object(module, "ANSWER_SECONDS_MAX", 1) for module in (report, report_node))):
            patch.start()
            self.addCleanup(patch.stop)

    def plant(self, *config: str) -> Machine:
        """Starts a single server, and passes the secret to it in many ways."""
        self.use_password(SECRET)
        node = self.start(SINGLE, f"requirepass {SECRET}", f"rename-command DBSIZE {SECRET}", f"user app on >{SECRET}",
                          *LOG_ALL, *config)
        options = [name for name in node.ask("CONFIG", "GET", "*")[::2] if re.search(rb"pass|secret|auth$|context", name)]
        with node.link() as link:
            link.ask_each([
                *(("CONFIG", "SET", name, SECRET) for name in options), ("CLIENT", "SETNAME", "shop"),
                ("SET", KEY, SECRET * 200_000), ("GET", KEY), ("MSET", *(KEY, SECRET) * 40), ("HSET", "h", SECRET, SECRET),
                ("EVAL", f"return redis.call('SET', KEYS[1], '{SECRET}')", 1, KEY, SECRET), ("EVAL", "return", 9, SECRET),
                ("EVAL", "return redis.error_reply(ARGV[1] .. ' is wrong')", 0, SECRET.upper()), ("EVALSHA", SECRET, 0),
                ("SCRIPT", "LOAD", f"return '{SECRET}'"), ("PUBLISH", SECRET, SECRET), ("ECHO", b"\xff\n" + SECRET.encode()),
                ("FUNCTION", "LOAD", f"#!lua name=lib\nredis.register_function('job', function() return '{SECRET}' end)"),
                ("FCALL", "job", 1, KEY, SECRET), (SECRET,), (SECRET * 2,), ("CONFIG", SECRET), ("AUTH", SECRET, SECRET),
                ("ACL", "SETUSER", "late", f">{SECRET}"), ("MULTI",), ("APPEND", KEY, SECRET), ("EXEC",), ("FLUSHALL",)])
        return node

    def test_a_single_server_keeps_its_secrets(self) -> None:
        node = self.plant(f"metrics-port {port_pick()}", f"hash-seed {SECRET}", "workers 2")
        replica = self.start(SINGLE, f"replicaof 127.0.0.1 {node.address.port}", f"masterauth {SECRET}")
        files = self.report_with("events.txt", "All databases were flushed (2 keys)", replica)
        for name, text in (("slow-commands.txt", "name=shop  SET <15 bytes> <1,200,000 bytes>\n"),
                           ("slow-commands.txt", "FCALL job <1 byte>"), ("slow-commands.txt", "(50 more arguments)"),
                           ("large-replies.txt", "GET <15 bytes>"), ("config.txt", "\nrequirepass (hidden)\n"),
                           ("config.txt", 'workers "2"'), ("users.txt", "user app on"), ("info.txt", "errorstat_ERR:"),
                           ("info.txt", "errorstat_(hidden):count=1"), ("metrics-history.csv", "period,")):
            self.assertIn(text, files[path_of(node, name)])
        self.assertIn("Standalone server with 1 replica", files["status.txt"])
        self.assertIn(f"{replica}: events and recent metrics: the node has no metrics-port", files["README.txt"])
        slow = self.report(node, "--key-names")[path_of(node, "slow-commands.txt")]
        self.assertIn(f'MSET "{KEY}" <6 bytes> "{KEY}" <6 bytes>', slow)
        self.assertIn(f'FCALL job <1 byte> "{KEY}" <6 bytes>', slow)
        with node.link() as link:
            eventually(lambda: link.ask_each([("GET", KEY)] * 5000) and ",key=(hidden)" in self.report(node)[path_of(node, "info.txt")])

    def test_another_server_keeps_its_secrets(self) -> None:
        """OLD_SERVER can name a released version instead of Redis."""
        self.program = os.environ.get("OLD_SERVER", REDIS_SERVER)
        node = self.plant()
        files = self.report(node, "--key-names")
        self.assertIn(f'SET "{KEY}" <1,200,000 bytes>', files[path_of(node, "slow-commands.txt")])
        self.assertNotIn("unknown command", files["README.txt"])

    def test_a_password_that_the_primary_echoes_is_hidden(self) -> None:
        primary = self.start(SINGLE, 'rename-command AUTH ""')
        replica = self.start(SINGLE, f"replicaof 127.0.0.1 {primary.address.port}", f"masterauth {SECRET}")
        self.report_with(path_of(replica, "info.txt"), "unknown command", replica)
        self.assertNotIn(SECRET, str(replica.ask("INFO", "replication")))

    def test_a_wait_keeps_its_cause_but_not_its_key(self) -> None:
        words, commands = [b"FCALL", b"token", b"... (waited for log)"], {"fcall": KeyRange()}
        self.assertEqual(command_text(words, commands, False), "FCALL <5 bytes> ... (waited for log)")
        self.assertEqual(command_text(words, commands, True), 'FCALL "token" ... (waited for log)')

    def test_two_sites_with_restricted_users_and_failed_nodes(self) -> None:
        self.use_password(SECRET)
        east, west = self.create_sites(2, 2, f"requirepass {SECRET}", f"cluster-secret {SECRET}",
                                       f"user watcher on >{SECRET} +info +cluster|nodes +slowlog|get", shards=2)
        ports = {node: port_pick() for node in self.machines}
        for node, port in ports.items():
            node.ask("CONFIG", "SET", "metrics-port", port, "slowlog-log-slower-than", 0)
        standalone = int(east[0].ask("CONFIG", "GET", "cluster-standalone-port")[1])
        with closing(Link(Address("127.0.0.1", standalone), east[0].access)) as link:
            link.ask_each([("MSET", "a", SECRET, "b", SECRET), ("EVAL", f"return '{SECRET}'", 2, KEY + "{a}", KEY + "{b}")])
        west[0].ask("CONFIG", "SET", "timeout", 900, "cluster-alternate-secret", SECRET * 2)
        files = self.report_with("events.txt", f'[{west[0]}] Option timeout was changed from "0" to "900"', west[1])
        self.assertIn("sample keys: (hidden)", files["check.txt"])
        self.assertEqual({row["site"] for row in json.loads(files["status.json"])["members"]}, {"east", "west"})
        for node in self.machines:
            self.assertIn(f"tcp_port:{node.address.port}\n", files[path_of(node, "info.txt")])

        files = self.report_with("events.txt", "Option timeout was changed\n", east[0], "--user", "watcher",
                                 "--metrics-port", ports[east[0]])
        self.assertRegex(files["README.txt"], "CONFIG GET, ACL LIST.*: permission denied")
        self.assertIn("CONFIG SET <", files[path_of(west[0], "slow-commands.txt")])

        west[0].kill()
        self.freeze([west[1]])
        self.shorten_timeouts()
        files = self.report_with("check.txt", str(west[0]), east[0])
        for node in west:
            self.assertRegex(files["README.txt"], f"{node}.*: the node does not answer")

    def test_a_stuck_server_answers_at_its_metrics_port(self) -> None:
        port = port_pick()
        node = self.plant(f"metrics-port {port}")
        self.report_with("events.txt", "flushed", node)
        self.shorten_timeouts()
        with socket.create_connection(node.address) as client:
            client.sendall(f"AUTH {SECRET}\r\nSET {KEY} {SECRET}\r\nDEBUG SLEEP 1000\r\n".encode())
            files = self.report_with("README.txt", "the node does not answer", node, "--metrics-port", port)
        self.assertIn("<15 bytes> <6 bytes>", files[path_of(node, "slow-commands.txt")])
        self.assertIn("stuck_ms", files[path_of(node, "metrics.json")])

    def test_tls_also_protects_the_events(self) -> None:
        subprocess.run([Path(advice.TOP, "utils", "certificates"), self.folder], check=True, capture_output=True)
        port = port_pick()
        node = self.plant(f"metrics-port {port_pick()}", f"tls-port {port}", "tls-auth-clients no",
                          f"tls-cert-file {self.folder}/server.crt", f"tls-key-file {self.folder}/server.key")
        node.ask("CONFIG", "SET", "port", 0)
        self.report_with("events.txt", "flushed", port, "--cacert", f"{self.folder}/ca.crt")

    def test_output_is_complete_or_absent(self) -> None:
        node, path = self.start(SINGLE), Path(self.folder, "out")
        piped = subprocess.run([Path(advice.TOP, "utils", "tarn-cluster"), "report", "-", "--node", str(node)],
                               check=True, capture_output=True)
        self.assertIn("1 of 1 known node", unpack(piped.stdout)["README.txt"])
        node.kill()
        self.assertIn("nothing could be collected", self.tool("report", path, "--node", node, status=69))
        self.assertFalse(path.exists())
        path.write_bytes(b"mine")
        self.assertIn("File exists", self.tool("report", path, "--node", node, status=69))
        self.assertEqual(path.read_bytes(), b"mine")
