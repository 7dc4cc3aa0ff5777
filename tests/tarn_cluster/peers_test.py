"""Clusters that form and repair themselves from cluster-peers."""

import os
import shutil
import statistics
import subprocess
import time
from contextlib import closing
from http.client import HTTPConnection

import redis
from compat.cluster import wait_until
from peer_nodes import PASSWORD, Peer, PeersCase
from tarn_cluster.connection.link import Access, Address, NodeError
from tarn_cluster.model.cluster import read_cluster
from undo_test import TARN_SERVER, TOP


class Formation(PeersCase):
    """No test creates a cluster or adds a node by a command."""

    def test_a_new_cluster_waits_for_all_peers_with_the_same_list(self) -> None:
        first, second, third = self.configure(3)
        third.start()
        first.start()
        third.await_reason(f"localhost:{second.port} to answer")
        self.assertFalse(third.is_ready())
        fields = dict(line.split(":") for line in third.ask("CLUSTER", "INFO").splitlines())    # as redis-py does
        self.assertIn(f"localhost%3A{second.port}", fields["cluster_peers_waiting_for"])
        with self.assertRaisesRegex(redis.ResponseError, "waiting for its cluster-peers"):
            third.ask("CLUSTER", "ADDSLOTS", 1)
        with self.assertRaisesRegex(redis.ResponseError, "waiting for its cluster-peers"):
            third.ask("CLUSTER", "MEET", "127.0.0.1", first.port)
        with self.assertRaises(redis.ConnectionError):
            third.ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster", port=third.sentinel_port, password=None)
        for options, reason in ((("--cluster-copies", "2"), "different cluster-peers"),
                                (("--cluster-bootstrap", "no"), "cluster-bootstrap no")):
            second.start(*options)
            first.await_reason(reason)
            second.stop()
        second.start()
        self.await_health()

    def test_the_tool_finds_a_peer_by_its_listed_name(self) -> None:
        first, second, third = self.form()
        third_id = third.ask("CLUSTER", "MYID")
        third.stop()
        cluster = read_cluster(Address("127.0.0.1", first.port), Access(password=PASSWORD))
        self.assertEqual(cluster.find(f"localhost:{second.port}").id, second.ask("CLUSTER", "MYID"))
        self.assertEqual(cluster.find(f"localhost:{third.port}").id, third_id)
        self.assertRaisesRegex(NodeError, "matches no node", cluster.find, f"localhost:{third.metrics_port}")
        cluster.nodes[third_id].address = Address("127.0.0.1", second.port)     # as if it were the predecessor
        self.assertEqual(cluster.find(f"localhost:{second.port}", prefers_lost=True).id, third_id)

    def test_a_forming_cluster_refuses_slots(self) -> None:
        first = self.configure(3)[0]
        for peer in self.peers:
            peer.start("--cluster-secret", "", "--masterauth", "wrong")
        first.await_reason("to be in sync")
        for words in ("ADDSLOTS", 1), ("SETSLOT", 1, "NODE", first.ask("CLUSTER", "MYID")):
            with self.assertRaisesRegex(redis.ResponseError, "waiting for its cluster-peers"):
                first.ask("CLUSTER", *words)

    def test_check_names_a_missing_login_of_the_replicas(self) -> None:
        for peer in self.configure(3):
            peer.start("--cluster-secret", "")
        for peer in self.peers:
            peer.await_reason("to be in sync")
            said = subprocess.run([f"{TOP}/utils/tarn-cluster", "check", "--node", f"127.0.0.1:{peer.port}"], capture_output=True,
                                  text=True, env={**os.environ, "REDISCLI_AUTH": PASSWORD}, timeout=60, check=False).stdout
            self.assertRegex(said, "NOAUTH. Set the same cluster-secret")
        for peer in self.peers:
            peer.stop()
            peer.start()
        self.await_health()

    def test_each_peer_returns_from_an_empty_disk(self) -> None:
        self.form()
        writer = self.start_writer()
        self.wipe_in_turn(3)
        self.check_writer(writer)

    def test_empty_peers_wait_for_the_last_disk(self) -> None:
        first, second, third = self.form()
        for peer in self.peers:
            peer.stop()
        for peer in first, second:
            peer.wipe()
            peer.start()
        first.await_reason(f"localhost:{third.port} to answer")
        third.start()
        first.await_reason(f"tarn-cluster recover --node localhost:{third.port}")
        self.assertEqual(first.info()["cluster_slots_assigned"], "0")

    def test_added_peers_form_a_shard_and_a_removed_peer_stays_out(self) -> None:
        first = self.form()[0]
        for peer in self.configure(7)[3:]:
            peer.start("--cluster-bootstrap", "no")
        self.await_health()
        spare, = (peer for peer in self.peers if peer.info()["cluster_peers_spare"] == "1")
        first.ask("SET", "key", 1, port=first.standalone_port)
        removed = next(peer for peer in self.peers[:3] if peer.info()["role"] == "slave")
        wait_until("the replica has the key", lambda: removed.ask("DBSIZE") == 1)
        spare.ask("CLUSTER", "FORGET", removed.ask("CLUSTER", "MYID"))
        wait_until("the spare has taken its place", lambda: spare.info().get("master_link_status") == "up")
        wait_until("the node has left", lambda: removed.info().get("cluster_peers_state") == "removed")
        removed.stop()
        removed.start()
        wait_until("the node has started", lambda: removed.info().get("role") == "master")
        self.assertEqual(removed.info()["cluster_peers_state"], "removed")

    def test_a_peer_with_keys_keeps_them_and_the_others_replicate_it(self) -> None:
        first, second, third = self.configure(3, is_listed=False)
        second.start("--write-quorum", "1")
        wait_until("the server has started", lambda: second.info().get("role") == "master")
        second.ask("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
        second.ask("SET", "key", 1)
        second.stop(is_graceful=True)
        shutil.rmtree(os.path.join(second.directory, "cluster"))
        self.configure(3)
        second.start("--cluster-bootstrap", "no")
        second.await_reason("has keys and cluster-bootstrap no")
        second.stop()
        second.start()
        wait_until("it has claimed its slot", lambda: second.info().get("cluster_slots_assigned") == "1")
        first.start()
        wait_until("one peer is a replica", lambda: first.info().get("master_link_status") == "up")
        third.start()
        wait_until("the other peer is a replica", lambda: third.info().get("master_link_status") == "up")
        self.assertEqual([peer.ask("DBSIZE") for peer in (first, third)], [1, 1])
        wait_until("all slots have an owner", lambda: second.info().get("cluster_slots_assigned") == "16384")

        third.stop(is_graceful=True)
        shutil.rmtree(os.path.join(third.directory, "cluster"))
        third.start()
        third.await_reason("already has a cluster")
        time.sleep(int(third.ask("CONFIG", "GET", "cluster-node-timeout")[1]) / 1000)
        first.stop()
        second.stop()
        third.await_reason("to answer")  # The timeout for peers that never answered is over.
        self.assertEqual(third.info()["cluster_slots_assigned"], "0")
        self.assertFalse(third.is_ready())

    def test_invalid_lists_are_refused(self) -> None:
        for peers, reason in (("a:1,b:1", "separated by spaces"), ("::1:6379", "[IPV6]"), ("a:", "HOST:PORT"),
                              ("a:0", "between 1 and"), ("a:1@70000", "between 1 and"), ("a:60000", "@BUSPORT"),
                              ("a A:6379", "listed twice"), ("a" * 256, "too long"), ("[::1]:1 b_1.c:60000@7", "")):
            done = subprocess.run([TARN_SERVER, "--print-config", "--cluster-peers", *peers.split()],
                                  capture_output=True, text=True, check=False)
            self.assertEqual(done.returncode, 78 if reason else 0, peers)
            self.assertIn(reason, done.stderr)


class Sites(PeersCase):
    """Three peers in site east, and two in site west."""

    def launch(self, peers: list[Peer], *options: str) -> None:
        """Starts peers with the options of their site."""
        names = [f"localhost:{peer.port}" for peer in self.peers]
        for peer in peers:
            site, own, other = ("east", names[:3], names[3:]) if peer in self.peers[:3] else ("west", names[3:], names[:3])
            peer.start("--cluster-site", site, "--cluster-peers", *own, "--cluster-remote-peers", *other, *options)

    def await_home(self, site: str) -> None:
        """Waits until the cluster consists of the five peers, and all have the data."""
        wanted = {"tarn_site_home": site, "tarn_site_switching": "0", "tarn_site_candidate": "1", "cluster_known_nodes": "5",
                  "cluster_peers_spare": "0", "tarn_site_promotable": "1"}
        wait_until(f"{site} is home", lambda: all(wanted.items() <= peer.info().items() for peer in self.peers))

    def test_a_wiped_home_site_returns_as_the_standby(self) -> None:
        peers = self.configure(5, is_listed=False)
        east, west = peers[:3], peers[3:]
        self.launch(west, "--cluster-site", "east")
        self.launch(east, "--cluster-bootstrap", "yes")
        for peer in west:
            peer.await_reason("a cluster-site that fits")
        for peer in west:
            peer.stop()
        self.launch(west)
        self.await_home("east")
        for site in east, west:
            with closing(HTTPConnection("127.0.0.1", site[0].metrics_port)) as http:
                http.request("GET", "/health/stoppable")
                self.assertEqual(http.getresponse().getheader("Tarn-Cluster-Nodes"), str(len(site)))
        east[0].ask("SET", "key", "value", port=east[0].standalone_port)
        wait_until("the standby has the key", lambda: all(peer.ask("DBSIZE") == 1 for peer in west))
        for peer in east:
            peer.wipe()
        self.launch(east, "--cluster-bootstrap", "yes")
        east[0].await_reason("tarn-cluster site promote")
        max(west, key=lambda peer: int(peer.info()["tarn_cluster_topology_index"])).ask("CLUSTER", "SITE", "PROMOTE")
        self.await_home("west")
        west[0].ask("CLUSTER", "SITE", "SWITCH", "east")
        self.await_home("east")
        self.assertEqual(east[0].ask("GET", "key", port=east[0].standalone_port), "value")

    def test_exactly_one_site_may_create_the_cluster(self) -> None:
        peers = self.configure(5, is_listed=False)
        for options, reason in ((), "the other site to create"), (("--cluster-bootstrap", "yes"), "Only one site"):
            self.launch(peers, *options)
            for peer in peers:
                peer.await_reason(reason)
            for peer in peers:
                peer.stop()

    def test_remote_peers_need_a_separate_local_list(self) -> None:
        for local in (), ("--cluster-peers", "localhost"):
            done = subprocess.run([TARN_SERVER, *local, "--cluster-remote-peers", "localhost", "--check-config"],
                                  capture_output=True, text=True, check=False)
            self.assertNotEqual(done.returncode, 0)
            self.assertIn("only in cluster-remote-peers", done.stderr)


class Endurance(PeersCase):
    """The long tests. They print times, which are not checked."""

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
