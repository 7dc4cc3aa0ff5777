"""The long tests of cluster-peers. They print times, which are not checked."""

import statistics
import time

from compat.cluster import wait_until
from peer_nodes import PeersCase


class PeersEndurance(PeersCase):
    """Three peers with write-quorum 2."""

    def test_thirty_wiped_disks_lose_no_write(self) -> None:
        self.form()
        writer, began = self.start_writer(), time.monotonic()
        self.wipe_in_turn(30)
        seconds = (time.monotonic() - began) / 30
        self.check_writer(writer)
        print(f"{len(writer.successes)} acknowledged writes; {seconds:.1f} s from a wipe to full health")

    def test_any_peer_may_start_last(self) -> None:
        times = []
        for last in self.configure(3) * 3:
            for peer in self.peers:
                if peer is not last:
                    peer.start()
            time.sleep(2)  # Lets the others reach their longest delay between two dials.
            began = time.monotonic()
            last.start()
            wait_until("all peers are ready", lambda: all(peer.is_ready() for peer in self.peers))
            self.assertEqual(last.ask("INCR", "key", port=last.standalone_port), 1)
            times.append(time.monotonic() - began)
            for peer in self.peers:
                peer.wipe()
        print(f"from the last start to the first write: median {statistics.median(times):.2f} s, "
              f"maximum {max(times):.2f} s")
