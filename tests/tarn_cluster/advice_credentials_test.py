"""Changes of certificates and passwords that open links hide, and rotation by rolling restarts."""

import shutil
import subprocess
from contextlib import closing
from http.client import HTTPConnection
from typing import List

import advice
from advice import Machine, covers, eventually
from compat.server import port_pick
from tarn_cluster.connection.link import Address, Link
from tarn_cluster.planning.check.trouble import Trouble


class Credentials(advice.Scenarios):
    """Each scenario is named after the change."""

    def create_with_tls(self, *config: str) -> List[Machine]:
        """Creates a cluster with certificates from the directory "first". Those in "second" have another CA."""
        for name in "first", "second":
            subprocess.run([f"{advice.TOP}/utils/certificates", f"{self.folder}/{name}"], check=True)
        for port in (port_pick() for _ in range(3)):
            files = shutil.copytree(f"{self.folder}/first", f"{self.folder}/{port}/tls")
            self.start(f"tls-port {port_pick()}", f"cluster-port {port + 10000}", f"tls-ca-cert-file {files}/ca.crt",
                       f"tls-cert-file {files}/server.crt", f"tls-key-file {files}/server.key",
                       f"metrics-port {port_pick()}", *config, port=port)
        return self.create(3)

    def install(self, node: Machine, name: str) -> None:
        """Overwrites the node's certificates and CA."""
        shutil.copytree(f"{self.folder}/{name}", f"{node.directory}/tls", dirs_exist_ok=True)

    def await_failures(self, *counts: int) -> None:
        """Waits until each node reports this many peers that reject it."""
        for node, count in zip(self.machines, counts):
            eventually(lambda node=node, count=count: f"cannot_reconnect={count}" in node.info("tarn_cluster_weaknesses"))

    def await_stoppable(self, *statuses: int) -> None:
        """Waits until each node answers /health/stoppable with its status."""
        def status(node: Machine) -> int:
            with closing(HTTPConnection("127.0.0.1", int(node.ask("CONFIG", "GET", "metrics-port")[1]))) as link:
                link.request("GET", "/health/stoppable")
                return link.getresponse().status
        eventually(lambda: self.assertEqual(tuple(map(status, self.machines)), statuses) or True)

    @covers(Trouble.CANNOT_RECONNECT, nodes=1)
    def one_node_reloads_another_ca(self) -> None:
        node = self.create_with_tls("tls-cluster yes")[0]
        self.install(node, "second")
        self.await_failures(2, 1, 1)
        self.assertRegex(node.log(), "# New connections .* bus link .*certificate verify failed")
        self.follow("revert", lambda: self.install(node, "first"))

    @covers(Trouble.CANNOT_RECONNECT, nodes=1)
    def one_node_disables_tls_cluster(self) -> None:
        node = self.create_with_tls("tls-cluster yes")[0]
        node.ask("CONFIG", "SET", "tls-cluster", "no")
        self.await_failures(2, 0, 0)
        self.await_stoppable(503, 503, 503)
        self.follow("revert", lambda: node.ask("CONFIG", "SET", "tls-cluster", "yes"))
        self.await_stoppable(200, 200, 200)

    @covers(Trouble.CANNOT_RECONNECT, nodes=1)
    def a_replica_starts_with_a_certificate_only_for_clients(self) -> None:
        node = self.create_with_tls("tls-replication yes")[2]
        node.start("tls-cert-file tls/client.crt", "tls-key-file tls/client.key")
        self.await_failures(1, 1, 0)
        self.await_stoppable(503, 503, 200)
        self.follow("revert", lambda: node.start("tls-cert-file tls/server.crt", "tls-key-file tls/server.key"))

    def test_a_replica_that_the_other_cannot_reach_prevents_a_failover(self) -> None:
        node = self.create_with_tls()[2]
        node.ask("CONFIG", "SET", "cluster-announce-port", port_pick())
        self.await_failures(0, 1, 0)
        self.await_stoppable(503, 200, 200)

    def test_check_reports_that_min_replicas_needs_every_node(self) -> None:
        self.create_with_tls("min-replicas-to-write 2")
        self.assertIn("Stopping one stops writes", eventually(lambda: self.tool("check", "--node", self.machines[0])))

    @covers(Trouble.CANNOT_RECONNECT, nodes=1)
    def the_password_changes_without_masterauth(self) -> None:
        self.use_password("old")
        for node in self.create(3, 'cluster-secret ""', "requirepass old", "masterauth old"):
            node.ask("CONFIG", "SET", "requirepass", "new")
        self.use_password("new")
        self.await_failures(2, 2, 2)
        self.follow("masterauth", lambda: [node.ask("CONFIG", "SET", "masterauth", "new") for node in self.machines])

    def test_rolling_restarts_rotate_the_secret_and_the_password(self) -> None:
        self.use_password("right")
        ports = {self.start(f"cluster-standalone-port {port}", "requirepass right"): port
                 for port in (port_pick() for _ in range(3))}
        self.create(3)
        for current, alternate in ("right", "new"), ("new", "right"), ("new", ""):
            self.use_password(current)
            for node, port in ports.items():
                node.start(f"cluster-secret {current}", f'cluster-alternate-secret "{alternate}"', f"requirepass {current}",
                           f"user default on >{current} >{alternate or current} ~* &* +@all")
                eventually(lambda: sum(each.info("master_link_status") == "up" for each in ports) == 2)
                with closing(Link(Address("127.0.0.1", port), node.access, advice.PATIENCE_SECONDS)) as client:
                    eventually(lambda client=client: client.ask("GET", "key:1"))
        self.verify()
        self.machines[0].ask("CONFIG", "SET", "cluster-secret", "right")
        self.await_failures(2, 1, 1)
