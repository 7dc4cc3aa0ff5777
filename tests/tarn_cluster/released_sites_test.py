"""Opens the clusters that releases left in tests/released: three peers, a standby node and overrides, or a stand-in."""

import os
import socket
import subprocess
from pathlib import Path
from typing import Any

import redis
from compat.cluster import wait_until
from compat.server import BUS_OFFSET, take
from network import try_private_loopback
from peer_nodes import Peer, PeersCase
from undo_test import TARN_SERVER

RELEASED = Path(__file__).resolve().parent.parent / "released"
PASSWORD_CHANGE = "ACL SETUSER shop resetpass >new-password"


def send(peer: Peer, command: str) -> Any:
    """Runs a command at the standalone port, and returns its reply or the text of its error."""
    try:
        return peer.ask(*command.split(), port=peer.standalone_port)
    except redis.RedisError as error:
        return str(error)


class ReleasedSites(PeersCase):
    """`utils/upgrade-test COMMIT --sites` sets OLD_SERVER, which makes this a rolling upgrade under writes."""

    def unpack(self, commit: str, name: str = "sites") -> None:
        """Creates the peers. Each directory is named after the port that the stored topology has for its node."""
        try_private_loopback()
        subprocess.run(["tar", "-xzf", RELEASED / commit / f"{name}.tar.gz", "-C", self.root], check=True)
        for config in sorted(Path(self.root).glob("*.conf")):
            peer = Peer(self.root)
            peer.port, peer.directory, peer.config = int(config.stem), str(config.with_suffix("")), str(config)
            wait_until("no other test uses the port", lambda port=peer.port: take(port))
            for port in (peer.port, peer.port + BUS_OFFSET):
                socket.create_server(("127.0.0.1", port)).close()   # Fails if another program listens there.
            self.addCleanup(peer.stop)
            self.peers.append(peer)

    def await_health(self) -> None:
        """Waits until the home nodes vote and are in sync, and the standby node could be promoted."""
        wait_until("the home site is healthy", lambda: all(
            peer.is_ready() and peer.info().get("tarn_cluster_voters") == "3" for peer in self.peers[:-1]))
        wait_until("the standby node is complete", lambda: self.peers[-1].info().get("tarn_site_candidate") == "1")

    def check_digests(self, commit: str, name: str) -> None:
        """Compares each node's ID and data with what the released version reported."""
        for peer, line in zip(self.peers, (RELEASED / commit / f"{name}.txt").read_text("utf-8").splitlines(), strict=True):
            self.assertEqual([peer.ask("CLUSTER", "MYID"), peer.ask("DEBUG", "DIGEST")], line.split())

    def check_contents(self, commit: str) -> None:
        """Checks the data, the overrides and the databases of the fixture "sites"."""
        self.check_digests(commit, "sites")
        for peer in self.peers:
            self.assertEqual(peer.ask("AUTH", "app", "app-password"), "OK")
            self.assertEqual(peer.ask("CONFIG", "GET", "maxmemory-policy")[1], "allkeys-adaptive")
            self.assertEqual(len(peer.ask("CLUSTER", "UNSAFE-SCRIPTS")), 1)
            self.assertEqual(peer.ask("SELECT", 2), "OK")
            self.assertRaises(redis.ResponseError, peer.ask, "SELECT", 1)

    def upgrade_in_turn(self) -> None:
        """Replaces each old node."""
        writer = self.start_writer()
        for peer in self.peers:
            peer.stop(is_graceful=True)
            peer.start()
            self.await_health()
        self.check_writer(writer)

    def check_release(self, commit: str) -> None:
        """Starts the cluster of a release, upgrades it if OLD_SERVER is set, and changes a password."""
        self.unpack(commit)
        for peer in self.peers:
            peer.start(program=os.environ.get("OLD_SERVER", TARN_SERVER))
        self.await_health()
        self.check_contents(commit)
        if "OLD_SERVER" in os.environ:
            self.upgrade_in_turn()
        wait_until("the password changes", lambda: send(self.peers[-1], PASSWORD_CHANGE) == "OK")
        for peer in self.peers:
            wait_until("the node has the change", lambda peer=peer: send(peer, "AUTH shop new-password") == "OK")
            self.assertEqual([row[0] for row in peer.ask("ACL", "OVERRIDES")], ["app", "former-east", "former-west", "shop"])
            self.assertEqual(peer.ask("ACL", "USERS"), ["app", "default", "shop"])

    def test_the_cluster_of_09edfb0_keeps_its_state_and_frees_its_overrides(self) -> None:
        self.check_release("09edfb0")

    def test_the_cluster_of_cb2a7c6_keeps_its_state_and_its_purge(self) -> None:
        self.check_release("cb2a7c6")

    def test_the_cluster_of_8124e0a_keeps_its_state(self) -> None:
        self.check_release("8124e0a")

    def test_a_stand_in_of_version_0_5_is_still_known(self) -> None:
        self.unpack("8124e0a", "stand_in")
        for peer in self.peers:
            peer.start()
        wait_until("all nodes are in sync", lambda: all(peer.is_ready() for peer in self.peers))
        self.check_digests("8124e0a", "stand_in")
        self.assertIn(f"'stand-in', '{self.peers[-1].ask('CLUSTER', 'MYID')}'", str(self.peers[0].ask("CLUSTER", "PLACEMENT")))
