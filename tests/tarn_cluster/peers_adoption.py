"""A released cluster is upgraded under writes, and then adopts cluster-peers and shared configuration."""

import os

from compat.cluster import wait_until
from peer_nodes import PeersCase


class PeersAdoption(PeersCase):
    """`utils/upgrade-test COMMIT --adopt` runs this test, and sets OLD_SERVER."""

    def restart_in_turn(self, *options: str) -> None:
        """Performs a rolling restart with the current version and configuration file."""
        for peer in self.peers:
            peer.stop(is_graceful=True)
            peer.start(*options)
            self.await_health()

    def test_an_upgraded_cluster_repairs_itself(self) -> None:
        first, *replicas = self.configure(3, is_listed=False)
        for peer in self.peers:
            peer.start(program=os.environ["OLD_SERVER"])
        wait_until("the nodes have started", lambda: all(peer.info().get("role") == "master" for peer in self.peers))
        first.ask("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
        first_id = first.ask("CLUSTER", "MYID")
        for peer in replicas:
            peer.ask("CLUSTER", "MEET", "127.0.0.1", first.port)
            wait_until("the old version has finished MEET", lambda peer=peer: first_id in peer.ask("CLUSTER", "NODES"))
            peer.ask("CLUSTER", "REPLICATE", first_id)
        self.await_health()
        writer = self.start_writer()
        self.restart_in_turn()
        self.configure(3)
        self.restart_in_turn("--cluster-shared-config", "yes")
        self.wipe_in_turn(3)
        self.check_writer(writer)
