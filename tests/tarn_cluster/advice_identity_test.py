"""Restored and cloned data directories, with real servers."""

import os
import shutil
import socket
import time
from contextlib import closing
from typing import Sequence, Set, Tuple

import advice
from advice import Machine, covers, eventually
from compat.server import port_pick
from tarn_cluster.connection.link import Access, Link, NodeError
from tarn_cluster.model.node import parse_info
from tarn_cluster.planning.check.trouble import Trouble


def copy_live(source: str, target: str, *ignored: str) -> None:
    """Copies a running node's directory, and starts over if a file is created, renamed or deleted meanwhile. Suspending the
    node instead could cause a failover."""
    def paths() -> Set[Tuple[str, str]]:
        return {(directory, name) for directory, _, names in os.walk(source) for name in names}

    def attempt() -> bool:
        shutil.rmtree(target, ignore_errors=True)
        before = paths()
        try:
            shutil.copytree(source, target, ignore=shutil.ignore_patterns(*ignored))
        except shutil.Error as error:
            raise AssertionError(error) from error
        return paths() == before
    eventually(attempt)


class CopiedDisks(advice.Scenarios):
    """An operator starts a node from a copy of a data directory."""

    def save(self, node: Machine) -> None:
        """Copies the node's directory during a restart."""
        node.kill()
        shutil.copytree(node.directory, f"{self.folder}/copy")
        node.start()
        eventually(lambda: any(each.info("role") == "master" and each.info("connected_slaves") != "0" for each in self.running))

    def start_from_copy(self, node: Machine, name: str = "copy", config: Sequence[str] = ()) -> None:
        node.kill()
        shutil.rmtree(node.directory)
        shutil.copytree(f"{self.folder}/{name}", node.directory)
        node.start(*config)

    def save_the_only_voter(self, *config: str) -> Tuple[Machine, Machine]:
        """Creates a cluster of two, copies its primary, and writes more keys."""
        primary, replica = self.create(2, *config)

        def leads_alone() -> bool:
            if primary.info("role") != "master":
                primary.ask("CLUSTER", "FAILOVER")
                return False
            return (primary.info("tarn_cluster_is_voter"), primary.info("tarn_cluster_voters")) == ("1", "1")

        eventually(leads_alone)
        self.save(primary)
        eventually(leads_alone)     # The replica is promoted if it reports while the primary is still loading.
        eventually(lambda: self.write("later") is None)
        eventually(self._has_all_data)
        return primary, replica

    @covers(Trouble.FENCED, nodes=2)
    def the_only_voter_is_restored(self) -> None:
        primary, replica = self.save_the_only_voter()
        self.start_from_copy(primary)
        self.advice("stop it and run")
        self.assertRaises(NodeError, primary.ask, "GET", "key:0")
        self.assertIn("must be stopped", self.tool("recover", "--node", replica, "--yes", status=69))
        self.follow("stop it and run", primary.kill)
        self.regrow()

    def return_during_a_stall(self, replica: Machine, primary: Machine, primary_bus_port: int) -> None:
        """Starts the replica, and makes its restored primary yield while the workers cannot stop to change the role. Both
        have new bus ports, so they compare their histories only after the replication link is open."""
        replica.start(f"cluster-port {port_pick()}")
        eventually(lambda: "has connected" in primary.log().rpartition("Tarn is starting")[2])
        with socket.create_connection((primary.address.host, primary.address.port), advice.PATIENCE_SECONDS) as stalling:
            stalling.sendall(b"DEBUG SLEEP 2\r\n")
            replica.ask("CLUSTER", "MEET", primary.address.host, primary.address.port, primary_bus_port)
            self.assertEqual(stalling.recv(1), b"+")
        eventually(lambda: "old copy" in primary.log())

    def test_a_restored_primary_that_ran_alone_saves_its_writes_and_follows(self) -> None:
        primary, replica = self.save_the_only_voter('cluster-secret ""')
        self.regrow()
        self.verify()
        third = self.machines[-1]
        self.lose(primary, replica, third)
        bus_port = port_pick()
        self.start_from_copy(primary, config=[f"cluster-port {bus_port}"])
        eventually(lambda: primary.ask("SET", "diverged", "x" * 100_000))
        self.return_during_a_stall(replica, primary, bus_port)
        self.assertEqual(replica.info("tarn_divergence_effects"), "0")
        third.start()
        eventually(lambda: f"discarded writes ({primary.address})" in self.check(replica)[0])
        self.verify()
        self.assertTrue(os.listdir(f"{primary.directory}/divergence"))

    def restore_beside_a_lost_copy(self, restores_primary: bool) -> Tuple[Machine, Machine]:
        """Of a shard's two nodes, stops one and restores the other. Returns them in that order."""
        nodes = self.create(6, "write-quorum 2", "appendfsync always", "cluster-allow-replica-migration no", shards=3)
        lost, restored = nodes[restores_primary], nodes[not restores_primary]
        copy_live(restored.directory, f"{self.folder}/copy")
        self.write("later")
        time.sleep(3)   # The other nodes learn within a second what a node has synced.
        self.lose(lost, restored)
        self.start_from_copy(restored)
        eventually(lambda: restored.info("tarn_cluster_is_rolled_back") == "1")
        return lost, restored

    def test_a_restored_replica_waits_for_its_primary(self) -> None:
        lost, restored = self.restore_beside_a_lost_copy(False)
        time.sleep(3)   # The other nodes store their watermarks every five seconds.
        others = [node for node in self.running if node is not restored]
        self.lose(restored, *others)
        self.start_from_copy(restored)
        for node in others:
            node.start()
        eventually(lambda: restored.info("tarn_cluster_is_rolled_back") == "1")
        self.advice("recover", Trouble.SHARD_DOWN)
        lost.start()
        self.verify()

    def test_recover_accepts_the_loss_of_a_restored_primary(self) -> None:
        _, restored = self.restore_beside_a_lost_copy(True)
        self.advice("recover", Trouble.SHARD_DOWN)
        self.assertIn("may be far behind", self.tool("recover", "--node", restored, "--yes"))
        eventually(lambda: self.write("again") is None)

    def restore_beside_an_empty_replica(self, changes_history: bool) -> None:
        """Stops a primary and its replica without persistence, and restores the primary's data files."""
        primary, replica = self.create(2, "appendfsync always", 'save ""')
        replica.start("appendonly no")
        eventually(self._has_all_data)
        copy_live(primary.directory, f"{self.folder}/copy", "cluster")
        if changes_history:
            primary.start()
        eventually(lambda: primary.ask("SET", "lost", 1))
        time.sleep(3)   # The replica learns what the primary has synced, and stores that at shutdown.
        primary.kill()
        assert replica.process
        replica.process.terminate()
        replica.process.wait(advice.PATIENCE_SECONDS)
        os.rename(replica.directory, f"{self.folder}/replica")
        os.renames(f"{self.folder}/replica/cluster", f"{replica.directory}/cluster")
        os.rename(f"{primary.directory}/cluster", f"{self.folder}/copy/cluster")
        replica.start()
        self.start_from_copy(primary)
        eventually(lambda: self.write("again") is None)
        eventually(self._has_all_data)

    def test_an_empty_replica_does_not_replace_a_restored_primary(self) -> None:
        self.restore_beside_an_empty_replica(False)

    def test_an_empty_replica_does_not_replace_a_primary_with_an_earlier_history(self) -> None:
        self.restore_beside_an_empty_replica(True)

    def load_beside_a_replica_without_a_wal(self, has_snapshot: bool) -> None:
        """Restarts a shard whose primary has a long WAL to replay, while its replica is ready at once."""
        primary = self.start("appendfsync always", 'save ""', "auto-aof-rewrite-percentage 0")
        replica = self.start("appendonly no", 'save ""')
        self.create(2)
        if self.machines[0] is not primary:
            eventually(lambda: primary.ask("CLUSTER", "FAILOVER"))
        eventually(lambda: primary.ask("DEL", "z") == 0)
        eventually(lambda: replica.ask("SAVE"))
        for _ in range(150):
            primary.ask("EVAL", "for i = 1, 20000 do redis.call('ZADD', KEYS[1], i, i) end redis.call('DEL', KEYS[1])", 1, "z")
        self.write("later")
        eventually(self._has_all_data)
        time.sleep(1)   # The replica learns what the primary has synced, and stores that at shutdown.
        primary.kill()
        assert replica.process
        replica.process.terminate()
        replica.process.wait(advice.PATIENCE_SECONDS)
        if not has_snapshot:
            os.rename(replica.directory, f"{self.folder}/replica")
            os.renames(f"{self.folder}/replica/cluster", f"{replica.directory}/cluster")
        replica.start()
        time.sleep(3)   # After a restart, the replica waits for any lease to expire before it reports.
        primary.start()
        eventually(lambda: self.write("again") is None)
        eventually(self._has_all_data)

    def test_an_empty_replica_does_not_replace_a_loading_primary(self) -> None:
        self.load_beside_a_replica_without_a_wal(False)

    def test_an_old_snapshot_does_not_replace_a_loading_primary(self) -> None:
        self.load_beside_a_replica_without_a_wal(True)

    def test_a_clone_of_the_only_voter_never_serves(self) -> None:
        primary, replica = self.save_the_only_voter()
        clone = self.start()
        self.start_from_copy(clone)
        eventually(lambda: "same ID" in clone.log() and "same ID" in replica.log())
        self.assertRaises(NodeError, clone.ask, "SET", "key:0", 1)
        self.assertNotIn("is a primary", clone.log().rpartition("is waiting for the cluster")[2])
        self.assertNotIn(f":{clone.address.port}@".encode(), replica.ask("CLUSTER", "NODES"))
        self.assertTrue(primary.ask("SET", "key:0", 1))

    @covers(Trouble.NODE_CLONED, nodes=1)
    def a_clone_runs_at_the_address_of_a_member(self) -> None:
        _, original, member = self.create(3)
        self.save(original)
        self.verify()
        member.kill()
        shutil.copytree(member.directory, f"{self.folder}/own")
        self.start_from_copy(member)
        self.follow("its own data directory", lambda: self.start_from_copy(member, "own"))

    def test_a_cache_node_saves_and_stops_while_it_waits_for_its_cluster(self) -> None:
        node, *others = self.create(3, "appendonly no", "save 3600 1")
        for other in others:
            other.ask("SAVE")
        self.lose(node, *others)
        node.start()
        node.ask("SAVE")
        assert node.process
        node.process.terminate()
        self.assertEqual(node.process.wait(advice.PATIENCE_SECONDS), 0)
        for each in self.machines:
            each.start()
        self.verify()

    def test_a_clone_allows_only_inspection_by_the_current_users(self) -> None:
        nodes = self.create(3, "cluster-shared-config yes", "user filed on >password +@all")
        eventually(lambda: nodes[0].ask("ACL", "OVERRIDE", "SET", "former", "on", ">password", "+@all"))
        eventually(lambda: nodes[2].ask("CONFIG", "OVERRIDE", "SET", "timeout", 900))   # Its disk now has the commit of the user.
        self.save(nodes[2])
        eventually(lambda: nodes[0].ask("ACL", "OVERRIDE", "DELETE", "former", "filed") is not None)
        # The long rule makes the briefing larger than one write to a new socket.
        nodes[0].ask("ACL", "OVERRIDE", "SET", "admin", "on", ">password", "+@all", "~" + "k" * 100_000)
        clone = self.start()
        self.start_from_copy(clone)
        eventually(lambda: "same ID" in clone.log())
        self.assertRaisesRegex(NodeError, "LOADING", clone.ask, "ACL", "LIST")
        self.assertFalse(clone.ask("CONFIG", "GET", "cluster-secret"))
        self.assertIn("same ID", self.tool("check", "--node", clone, status=1))
        for user, denials in (("admin", "0"), ("former", "1"), ("filed", "2")):
            with closing(Link(clone.address, Access(user, "password"), advice.PATIENCE_SECONDS)) as link:
                self.assertEqual(parse_info(link.text("INFO", "stats"))["acl_access_denied_auth"], denials)

    def test_a_clone_can_be_inspected_if_only_the_cluster_defines_the_administrator(self) -> None:
        original = self.create(3, "cluster-shared-config yes")[2]
        access = Access("admin", "password")
        eventually(lambda: original.ask("ACL", "OVERRIDE", "SET", "admin", "on", ">password", "+@all"))
        clone = self.start()
        clone.kill()
        with closing(Link(original.address, access, advice.PATIENCE_SECONDS)) as admin:
            admin.ask("ACL", "OVERRIDE", "SET", "default", "off")
            admin.ask("CONFIG", "OVERRIDE", "SET", "timeout", 900)      # Its disk now has the commit of the users.
            shutil.rmtree(clone.directory)
            copy_live(f"{original.directory}/cluster", f"{clone.directory}/cluster")
            admin.ask("ACL", "OVERRIDE", "RESET", "default")
        clone.start("appendonly no", waits=False)
        eventually(lambda: "same ID" in clone.log())
        with closing(Link(clone.address, access, advice.PATIENCE_SECONDS)) as admin:
            eventually(lambda: "same ID" in admin.text("INFO", "cluster") + admin.text("CLUSTER", "INFO"))
        clone.kill()

    def test_a_site_cannot_be_renamed(self) -> None:
        for node in self.create(3, "cluster-site east"):
            self.assertRaisesRegex(NodeError, "cannot be renamed", node.ask, "CONFIG", "SET", "cluster-site", "frankfurt")
