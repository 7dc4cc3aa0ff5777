"""The tools over TLS, and a cluster in which nothing is plain and nobody is the default user."""

import json
import os
import shutil
import ssl
import subprocess
import tempfile
import unittest
from typing import Any, Dict, List

from cluster_test import TARN_SERVER, TOP, WRITER_SECONDS_MAX, Writer
from compat.cluster import wait_until
from compat.server import REDIS_SERVER, Server, die_with_parent, port_pick
from tarn_cluster.connection.link import Access, Address, Link, NodeError
from tarn_cluster.connection.tls import Tls

KEYS = 200
NODE_CONFIG = """port 0
tls-cluster yes
tls-replication yes
cluster-enabled yes
cluster-node-timeout 5000
cluster-secret between-nodes
write-quorum 2
user default off
user admin on >admin-password ~* &* +@all
user app on >app-password ~key:* +set +get +asking
user copier on >copier-password +psync +replconf +ping
masteruser copier
masterauth copier-password
"""


class WithCertificates(unittest.TestCase):
    """A folder with what utils/certificates makes."""

    def setUp(self) -> None:
        self.folder = tempfile.mkdtemp(prefix="tarn-test-")
        self.addCleanup(shutil.rmtree, self.folder)
        subprocess.run([os.path.join(TOP, "utils", "certificates"), self.folder], check=True)
        context = ssl.create_default_context(cafile=self.path("ca.crt"))
        context.load_cert_chain(self.path("client.crt"), self.path("client.key"))
        self.tls = Tls(context, "")
        self.server_options = ["--tls-ca-cert-file", self.path("ca.crt"), "--tls-cert-file", self.path("server.crt"),
                               "--tls-key-file", self.path("server.key")]
        self.tool_options = ["--tls", "--cacert", self.path("ca.crt"), "--cert", self.path("client.crt"),
                             "--key", self.path("client.key")]

    def path(self, name: str) -> str:
        """Of a file in the folder."""
        return os.path.join(self.folder, name)

    def run_tool(self, name: str, *words: object, status: int = 0) -> str:
        """What a program of utils/ prints; it must end with this exit code."""
        done = subprocess.run([os.path.join(TOP, "utils", name), *map(str, words)], check=False, text=True,
                              env={**os.environ, "REDISCLI_AUTH": "admin-password", "TARN_SERVER": TARN_SERVER},
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.assertEqual(done.returncode, status, done.stdout)
        return done.stdout


class Cluster(WithCertificates):
    """Six nodes."""

    def setUp(self) -> None:
        super().setUp()
        self.ports = [port_pick() for _ in range(6)]
        admin = Access("admin", "admin-password", self.tls)
        self.links = {port: Link(Address("127.0.0.1", port), admin) for port in self.ports}
        self.processes: Dict[int, subprocess.Popen[bytes]] = {}

    def tearDown(self) -> None:
        for process in self.processes.values():
            process.kill()
            process.wait()

    def start(self, port: int) -> None:
        """Starts a node on what its folder has."""
        folder = self.path(str(port))
        os.makedirs(folder, exist_ok=True)
        with open(os.path.join(folder, "tarn.conf"), "w", encoding="utf-8") as file:
            file.write(NODE_CONFIG)
        self.processes[port] = subprocess.Popen(  # pylint: disable=consider-using-with,subprocess-popen-preexec-fn
            [TARN_SERVER, file.name, "--tls-port", str(port), "--dir", folder, "--logfile", "server.log",
             *self.server_options], preexec_fn=die_with_parent)
        wait_until("the node answers", lambda: self.ask(port, "PING"))

    def ask(self, port: int, *words: str) -> Any:
        """The answer; None if the node gives none."""
        try:
            return self.links[port].ask(*words)
        except NodeError:
            return None

    def tool(self, *words: object) -> str:
        """Runs tarn-cluster."""
        return self.run_tool("tarn-cluster", *words, "--node", self.ports[0], "--user", "admin", *self.tool_options)

    def primaries(self) -> List[int]:
        """Waits until each of three primaries has a replica in sync, and answers their ports."""
        def settled() -> List[int]:
            views = [self.ask(port, "CLUSTER", "SLOTS") for port in self.ports]
            if not views[0] or any(view != views[0] for view in views) or any(len(row) != 4 for row in views[0]):
                return []
            return sorted({row[2][1] for row in views[0]})
        return list(wait_until("the cluster is whole", settled))

    def test_loses_no_write_in_a_failover_a_reshard_and_a_restart_of_each_node(self) -> None:
        """The upgrade of a cluster is a restart of one node after the other."""
        for port in self.ports:
            self.start(port)
        self.tool("create", *self.ports, "--replicas", 1, "--yes")
        lost = self.primaries()[1]
        writer = Writer(self.ports[0], Access("app", "app-password", self.tls), KEYS)
        try:
            self.assertTrue(writer.wanted.wait(WRITER_SECONDS_MAX))
            self.processes[lost].kill()
            self.processes[lost].wait()
            wait_until("a replica takes over",
                       lambda: [(self.ask(port, "ROLE") or [b""])[0] for port in self.ports].count(b"master") == 3)
            self.start(lost)
            primaries = self.primaries()
            self.tool("reshard", "--from", primaries[0], "--to", primaries[1], "--slots", 300, "--yes")
            for port in self.ports:
                self.processes[port].terminate()
                self.assertEqual(self.processes[port].wait(), 0)
                self.start(port)
                self.primaries()
        finally:
            writer.end()
        for key, number in writer.last.items():
            self.assertEqual(writer.client.ask("GET", key), b"%d" % number, key)
        members = json.loads(self.tool("status", "--json"))["members"]
        self.assertEqual({member["address"] for member in members}, {f"127.0.0.1:{port}" for port in self.ports})
        self.tool("backup", self.path("backup"))
        self.assertIn(f"{KEYS} keys", self.tool("restore", self.path("backup"), "--replace", "--yes"))


class Servers(WithCertificates):
    """Single servers, each with a plain port too."""

    def start(self, program: str) -> Link:
        """A link to the TLS port of a new server."""
        port = port_pick()
        self.addCleanup(Server(program, ["--tls-port", str(port), *self.server_options]).kill)
        link = Link(Address("127.0.0.1", port), Access(tls=self.tls))
        self.addCleanup(link.close)
        return link

    def test_move_from_redis_has_the_servers_copy_each_other_by_tls(self) -> None:
        """Neither server has tls-replication at first."""
        redis, tarn = self.start(REDIS_SERVER), self.start(TARN_SERVER)
        redis.ask("CONFIG", "SET", "repl-diskless-sync", "no")
        redis.ask("SET", "old", "1")
        output = self.run_tool("move-from-redis", *redis.address, "--tarn", tarn.address, "--yes", *self.tool_options)
        self.assertIn(f"Clients must use {tarn.address} now", output)
        self.assertEqual(tarn.ask("GET", "old"), b"1")
        tarn.ask("SET", "new", "2")
        wait_until("the redis-server follows", lambda: redis.ask_each([("GET", "new")]) == [b"2"])

    def test_tarn_cluster_refuses_only_the_server_that_a_list_revokes(self) -> None:
        """The list first has the client's certificate: the server's own answer comes. Then it has the server's."""
        node = self.start(TARN_SERVER).address
        with open(self.path("ca.conf"), "w", encoding="utf-8") as file:
            file.write("[ca]\ndefault_ca=own\n[own]\ndatabase=index\ndefault_md=sha256\ndefault_crl_days=1\n")
        with open(self.path("index"), "w", encoding="utf-8"):
            pass
        authority = ["openssl", "ca", "-config", "ca.conf", "-cert", "ca.crt", "-keyfile", "ca.key"]
        for name, reason in ("client", "needs appendonly yes"), ("server", "certificate revoked"):
            subprocess.run([*authority, "-revoke", f"{name}.crt"], cwd=self.folder, check=True, capture_output=True)
            crl = subprocess.run([*authority, "-gencrl"], cwd=self.folder, check=True, capture_output=True).stdout
            with open(shutil.copy(self.path("ca.crt"), self.path("trust.crt")), "ab") as trust:
                trust.write(crl)
            self.assertIn(reason, self.run_tool("tarn-cluster", "history", "--node", node, *self.tool_options,
                                                "--cacert", trust.name, status=69))

    def test_tarn_cluster_says_why_it_does_not_connect(self) -> None:
        """A server that is not trusted, one for another name, a missing file, and a forgotten --tls."""
        node = self.start(TARN_SERVER).address
        for words, reason in ((["--tls"], "certificate verify failed.*--cacert FILE"),
                              ([*self.tool_options, "--sni", "other.test"], "Hostname mismatch"),
                              (["--cacert", "missing.crt"], "cannot load missing.crt: No such file"),
                              ([], "This port requires TLS. Add --tls")):
            said = self.run_tool("tarn-cluster", "status", "--node", node, *words, status=69)
            self.assertRegex(said, reason)
            self.assertNotRegex(said, "does not answer|_ssl.c")
        self.assertIn("add --tls", self.run_tool("tarn-cluster", "status", "--node", self.start(REDIS_SERVER).address, status=69))
