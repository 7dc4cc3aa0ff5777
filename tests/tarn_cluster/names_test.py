"""Nodes that are known by their names: behind NAT, after a change of addresses, and in certificates. All on loopback."""

import os
import socket
import subprocess
import threading
from contextlib import closing, suppress
from typing import List, Set
from unittest import mock

from advice import Machine, eventually
from compat.server import port_pick
from site_scenarios import SiteScenarios
from tarn_cluster.connection.link import Access, Address, Link
from tarn_cluster.model.node import read_nodes

OLD_ADDRESS = ("bind 127.0.0.1 127.0.0.12", "cluster-announce-ip 127.0.0.12", "cluster-announce-hostname localhost")
NEW_ADDRESS = ("bind 127.0.0.1", 'cluster-announce-ip ""')
PUBLIC_HOST = "127.0.0.13"


def hosts(node: Machine) -> Set[str]:
    """Returns the addresses in the node's topology."""
    with node.link() as link:
        return {row.address.host for row in read_nodes(link)}


def forward(listener: socket.socket, port: int) -> None:
    """Passes the listener's connections on to a local port."""
    def copy(source: socket.socket, target: socket.socket) -> None:
        with suppress(OSError):
            while chunk := source.recv(65536):
                target.sendall(chunk)
        with suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)
    while True:
        outer = listener.accept()[0]
        try:
            inner = socket.create_connection(("127.0.0.1", port))
        except OSError:
            outer.close()
            continue
        for ends in (outer, inner), (inner, outer):
            threading.Thread(target=copy, args=ends, daemon=True).start()


class Names(SiteScenarios):
    """Each test is named after what it proves."""

    def test_nodes_behind_nat_announce_the_address_of_their_entry(self) -> None:
        ports = {port_pick(): port_pick() for _ in range(2)}
        peers = " ".join(f"{PUBLIC_HOST}:{public}" for public in ports.values())
        for port, public in ports.items():
            for offset in 0, 10000:
                listener = socket.create_server((PUBLIC_HOST, public + offset))
                threading.Thread(target=forward, args=(listener, port + offset), daemon=True).start()
            self.start(f"cluster-peers {peers}", f"cluster-announce-port {public}",
                       f"cluster-announce-bus-port {public + 10000}", port=port)
        eventually(lambda: all(hosts(node) == {PUBLIC_HOST} for node in self.running))
        eventually(lambda: any(node.info("master_link_status") == "up" for node in self.running))

    def test_a_standby_site_with_new_addresses_forwards_reads_and_is_promoted(self) -> None:
        east, west = self.create_sites(2, 2, *OLD_ADDRESS, shards=2)
        eventually(lambda: all(node.info("tarn_site_promotable") == "1" for node in west))
        self.lose(*east, *west)
        port = port_pick()
        west[0].start(*NEW_ADDRESS, f"cluster-standalone-port {port}")
        west[1].start(*NEW_ADDRESS)
        with closing(Link(Address("127.0.0.1", port), Access())) as client:
            eventually(lambda: client.ask_each([("READONLY",), *(("GET", key) for key in self.data)])[1:] == [*self.data.values()])
        self.assertIn("All shards accept writes", self.site(west[0], "promote"))

    def test_the_tool_finds_survivors_by_name_without_a_leader(self) -> None:
        nodes = self.create(4, *OLD_ADDRESS)
        eventually(lambda: [node.info("tarn_cluster_voters") for node in nodes] == ["3"] * 4)
        asked, other = sorted(nodes, key=lambda node: node.info("tarn_cluster_is_voter"))[:2]
        self.lose(*nodes)
        asked.start()
        other.start(*NEW_ADDRESS)
        for words in ("check",), ("recover", "--dry-run"):
            said = self.tool(*words, "--node", asked, status=None)
            self.assertEqual(sum(f"127.0.0.12:{node.address.port}" in said for node in nodes if node is not asked), 2, said)

    def start_with_certificate(self, has_peers: bool, *config: str) -> List[str]:
        """Starts two nodes with a certificate for localhost alone, which the system trusts. Returns their addresses."""
        certificate, key = f"{self.folder}/crt", f"{self.folder}/key"
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ed25519", "-noenc", "-keyout", key, "-out", certificate,
                        "-subj", "/CN=node", "-addext", "subjectAltName=DNS:localhost"], check=True, capture_output=True)
        patch = mock.patch.dict(os.environ, SSL_CERT_FILE=certificate)
        patch.start()
        self.addCleanup(patch.stop)
        ports = [port_pick() for _ in range(2)]
        names = [f"localhost:{port}" for port in ports]
        for port in ports:
            self.start(f"tls-port {port}", f"tls-cert-file {certificate}", f"tls-key-file {key}", "tls-auth-clients no",
                       f"tls-ca-cert-file {certificate}", "tls-cluster yes", "tls-replication yes",
                       "tls-expected-peer-name localhost", *[f"cluster-peers {' '.join(names)}"] * has_peers, *config)
        return names

    def test_certificates_need_only_the_names_of_the_peers(self) -> None:
        names = self.start_with_certificate(True)
        eventually(lambda: any(node.info("master_link_status") == "up" for node in self.running))
        self.assertIn("the same on 2 nodes", self.tool("users", "--tls", "--node", names[0]))
        self.assertIn("mismatch", self.tool("users", "--tls", "--node", names[0].replace("localhost", "127.0.0.1"), status=69))

    def test_certificates_need_only_the_announced_hostnames(self) -> None:
        names = self.start_with_certificate(False, *OLD_ADDRESS)
        self.tool("create", *names, "--replicas", 0, "--tls", "--yes")
        self.write("key")
        port = port_pick()
        self.machines[0].start(f"cluster-standalone-port {port}")
        with closing(Link(Address("127.0.0.1", port), Access())) as client:
            eventually(lambda: all(client.ask("GET", key) == value for key, value in self.data.items()))
        self.tool("remove", names[1], "--node", names[0], "--tls", "--yes")
        self.assertEqual(self.machines[0].ask("DBSIZE"), len(self.data))
