"""The advice of `check`, and the subcommands that change membership, with cluster-peers."""

import os
import re
import shutil
from typing import List
from unittest import mock

import advice
from advice import Machine, covers, eventually
from compat.server import port_pick
from tarn_cluster.connection.link import Access, NodeError
from tarn_cluster.model.slots import slot_of
from tarn_cluster.planning.check.trouble import Trouble
from tarn_cluster.subcommands.common import members
from tarn_cluster.subcommands.recover import recovery


class Peers(advice.Scenarios):
    """All nodes have the same configuration file."""

    def list_peers(self, count: int, copies: int = 3) -> List[int]:
        """Extends the list of peers for nodes that start from now on, and returns the new ports."""
        ports = [port_pick() for _ in range(count)]
        peers = [*map(str, self.machines), *(f"127.0.0.1:{port}" for port in ports)]
        self.config = (f"cluster-peers {' '.join(peers)}", f"cluster-copies {copies}", "write-quorum 2")
        return ports

    def form(self, count: int, *config: str, copies: int = 3) -> List[Machine]:
        for port in self.list_peers(count, copies):
            self.start(*config, port=port)
        self.verify()
        eventually(lambda: all(int(node.info("tarn_cluster_voters")) >= count - 1 + count % 2 for node in self.running))
        return self.fill()

    def wipe(self, *nodes: Machine) -> None:
        self.lose(*nodes)
        for node in nodes:
            node.wipe()

    def expect_old_nodes(self, old: List[Machine], left: Machine) -> None:
        """Waits until `recover` says to empty exactly these nodes."""
        names = ", ".join(map(str, sorted(node.address for node in old)))
        eventually(lambda: self.assertIn(f"data: {names}. To continue, restart the old nodes with empty",
                                         self.tool("recover", old[0], "--node", left, "--dry-run", status=69)) or True)

    @covers(Trouble.WAITING_FOR_PEERS, nodes=2)
    def a_peer_has_not_started(self) -> None:
        *ports, last = self.list_peers(3)
        nodes = [self.start(port=port) for port in ports]
        for words, reason in ((("create", *nodes), "without a command"), (("heal",), "second cluster"),
                              (("recover",), "no surviving node")):
            self.assertIn(reason, self.tool(*words, "--node", self.asked, "--yes", status=69))
        self.follow("start all nodes", lambda: self.start(port=last))

    @covers(Trouble.WAITING_FOR_PEERS, nodes=2)
    def two_of_three_peers_are_emptied(self) -> None:
        self.wipe(*self.form(3)[:2])
        eventually(lambda: "elect a leader" in self.check(self.asked)[0])
        self.assertEqual(self.check(self.asked)[0].count(" recover "), 1)
        said = self.follow("permanently lost")
        self.assertNotIn("Lower", said)
        self.assertIn("old node ID", said)

    @covers(Trouble.WAITING_FOR_PEERS, nodes=1)
    def all_disks_are_lost_with_bootstrap_disabled(self) -> None:
        *ports, last = self.list_peers(3)
        for port in ports:
            self.start("cluster-bootstrap no", port=port)
        self.advice("cluster-bootstrap yes")
        self.start("cluster-bootstrap no", port=last)
        self.advice("still exists")
        self.assertIn("cluster-bootstrap yes", self.tool("recover", "--node", self.asked, "--yes", status=69))
        self.follow("cluster-bootstrap yes", lambda: [node.start("cluster-bootstrap yes") for node in self.machines])

    @covers(Trouble.NO_MAJORITY, nodes=1)
    def both_replicas_are_emptied(self) -> None:
        self.wipe(*self.form(3)[1:])
        self.follow("permanently lost")

    @covers(Trouble.NO_MAJORITY, nodes=1)
    def lost_peers_return_after_the_recovery(self) -> None:
        *lost, left = self.form(3)
        self.lose(*lost)
        said = self.follow("permanently lost")
        left.start()
        eventually(lambda: self.write("alone") or True)
        self.assertNotIn("an override lowers", self.check(left)[0])
        self.assertIn("will get NOQUORUM", self.tool("config", "reset", "write-quorum", "--node", left, "--dry-run"))
        for words, warns in (("min-replicas-to-write 1", True), ("min-slaves-to-write 1", True), ("min-replicas-max-lag 5", False),
                             ("min-replicas-to-write 1 min-replicas-max-lag 0", False)):
            plan = self.tool("config", "set", *words.split(), "--node", left, "--dry-run")
            self.assertEqual("NOREPLICAS" in plan, warns, plan)
        for node in lost:
            node.start(waits=False)
        self.expect_old_nodes(lost, left)
        self.assertNotIn("an override lowers", self.check(lost[0])[0])
        self.assertIn("may be outdated", self.tool("config", "reset", "write-quorum", "--node", lost[0], "--dry-run"))
        self.follow("with empty data directories", lambda: self.wipe(*lost), kind=Trouble.NO_REPLICA, at=left)
        self.verify()
        self.assertRegex(self.tool("check", "--node", left), "lowers write-quorum from 2 to auto.* config reset write-quorum")
        self.regrow(said)
        self.assertEqual([node.ask("CONFIG", "GET", "write-quorum")[1] for node in self.running], [b"2"] * 3)
        self.assertEqual(left.ask("CONFIG", "OVERRIDES"), [])

    @covers(Trouble.NO_MAJORITY, nodes=1)
    def emptied_peers_know_only_the_old_password(self) -> None:
        self.use_password("old")
        *lost, left = self.form(3, "requirepass old")
        left.ask("ACL", "OVERRIDE", "SET", "default", "resetpass", ">new")
        self.use_password("new")
        self.verify()
        for node in lost:
            node.access = Access(password="old")
        self.wipe(*lost)
        self.use_password("new")
        self.assertIn("join by themselves", self.follow("permanently lost", at=left))
        self.assertEqual(left.ask("CONFIG", "GET", "write-quorum")[1], b"2")

    @covers(Trouble.WAITING_FOR_PEERS, nodes=1)
    def a_replacement_starts_with_an_rdb_file(self) -> None:
        primary, _, node = self.form(3)
        self.run_line(f"redis-cli -p {primary.address.port} --rdb {self.folder}/dump.rdb", {})
        node.kill()
        shutil.rmtree(node.directory)
        os.renames(f"{self.folder}/dump.rdb", f"{node.directory}/dump.rdb")
        node.start()
        self.advice("with an empty data directory", Trouble.NODE_EMPTIED, primary)
        self.assertIn("second cluster", self.tool("heal", "--node", node, "--yes", status=69))
        self.assertRegex(self.tool("heal", "--node", primary, "--dry-run"), rf"peer {node} has \d+ keys outside")
        self.follow("with an empty data directory", node.wipe, at=node)

    @covers(Trouble.SHARD_DOWN, nodes=6)
    def a_whole_shard_is_emptied(self) -> None:
        nodes = self.form(6, copies=2)
        self.tool("backup", f"{self.folder}/backup", "--node", nodes[0])
        deleted = next(key for key in self.data if slot_of(key) in nodes[2].row().slots)
        nodes[2].ask("DEL", deleted)
        del self.data[deleted]
        self.wipe(*nodes[:2])
        eventually(lambda: all(node.row().primary_id for node in nodes[:2]))
        said = self.follow(" recover ")
        self.assertIn("ALL KEYS", said)
        self.run_line(re.findall("To restore.*", said)[0], {"DIR": f"{self.folder}/backup"})

    @covers(Trouble.NO_CLUSTER, nodes=1)
    def a_removed_peer_is_brought_back(self) -> None:
        primary, _, removed = self.form(3)
        for words in (("add", removed), ("add", removed, "--as-replica-of", primary), ()):
            self.verify()
            self.tool("remove", removed, "--node", primary, "--yes")
            self.advice("to rejoin", at=removed)
            self.assertIn("would compete", self.tool("create", removed, "--yes", status=69))
            self.assertIn("nothing to recover", self.tool("recover", "--node", removed, "--yes"))
            if words:
                self.tool(*words, "--node", primary, "--yes")
        self.follow("to rejoin", at=removed)

    @covers(Trouble.SETTING_DIFFERS)
    def a_peer_was_changed_locally(self) -> None:
        node = self.form(3)[1]
        for _ in range(2):      # The second time, the cluster already has these overrides.
            node.ask("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
            node.ask("ACL", "SETUSER", "old", "on", ">sesame")
            self.follow("noeviction")
            self.follow("was deleted")

    @covers(Trouble.SETTING_DIFFERS, nodes=1)
    def a_password_is_being_rotated(self) -> None:
        nodes = self.form(3, "user app on >old >new")
        nodes[0].ask("ACL", "SETUSER", "app", "<old")
        self.assertNotIn("users copy", self.check(nodes[0])[0])
        self.follow("finish the current step", lambda: [node.ask("ACL", "SETUSER", "app", "<old") for node in nodes[1:]])
        nodes[0].ask("ACL", "SETUSER", "app", ">stray")
        self.follow("set one password")

    def return_old_disks(self, elects_leader: bool) -> None:
        """Recovers with two emptied peers, and then restarts them with their old data."""
        *old, left = self.form(3)
        self.lose(*old)
        for node in old:
            os.rename(node.directory, node.directory + ".old")
            node.start()
        self.follow("permanently lost", at=left)
        eventually(lambda: left.info("tarn_cluster_voters") == "3")
        self.lose(*old)
        left.ask("CONFIG", "SET", "cluster-secret", "partitioned" if elects_leader else "right")
        for node in old:
            shutil.rmtree(node.directory)
            os.rename(node.directory + ".old", node.directory)
            node.start(waits=False)
        eventually(lambda: not elects_leader or all(node.info("tarn_cluster_leader") for node in old))
        left.ask("CONFIG", "SET", "cluster-secret", "right")
        self.expect_old_nodes(old, left)
        self.wipe(*old)
        self.tool("recover", old[0], "--node", left, "--yes")
        self.verify()

    def test_old_disks_return(self) -> None:
        self.return_old_disks(elects_leader=False)

    def test_old_disks_revive_their_cluster(self) -> None:
        self.return_old_disks(elects_leader=True)

    @covers(Trouble.NODE_EMPTIED, nodes=2)
    def a_peer_is_a_cluster_of_its_own(self) -> None:
        primary, _, node = self.form(3)
        config, self.config = self.config, ()
        node.kill()
        shutil.rmtree(node.directory)
        os.remove(node.directory + ".conf")
        node = self.start("cluster-secret wrong", port=node.address.port)
        node.ask("CLUSTER", "ADDSLOTSRANGE", 0, (5, 16383)[self.position])
        node.start(*config, "cluster-secret right")
        self.advice("with an empty data directory", Trouble.NO_CLUSTER, node)
        for verb in ("heal", "recover"):
            self.assertRegex(self.tool(verb, "--node", node, "--yes", status=69), "(?s)outside the cluster.*--rdb.*empty data")
        self.follow("with an empty data directory", node.wipe, at=primary)

    @covers(Trouble.NODE_EMPTIED, nodes=1)
    def an_emptied_peer_has_a_wrong_secret(self) -> None:
        primary, _, node = self.form(3)
        node.start("cluster-secret wrong", waits=False)
        node.wipe()
        eventually(lambda: "with the same cluster-secret" in self.check(primary)[0])
        with mock.patch.object(members, "PATIENCE_SECONDS", 1):
            self.assertIn("with the same cluster-secret", self.tool("recover", "--node", node, "--yes", status=69))
        self.follow("check its cluster-secret", lambda: node.start("cluster-secret right"))

    def test_a_failed_recovery_ends_with_its_reminder(self) -> None:
        *lost, left = self.form(3)
        self.lose(*lost)
        with mock.patch.object(recovery, "_serves", side_effect=NodeError("injected")):
            self.advice("permanently lost")
            self.assertRegex(self.tool("recover", "--node", left, "--yes", status=69), "not finished.*\n.*reset write-quorum")

    @covers(Trouble.QUORUM_NEEDS_ALL, nodes=1)
    def a_replica_is_in_the_wrong_shard(self) -> None:
        nodes = self.form(6)
        nodes[1].ask("CLUSTER", "REPLICATE", nodes[3].row().id)
        eventually(lambda: f"swap is pending for the shard of {nodes[0].address}" in self.check(nodes[0])[0])
        self.follow("heal")

    def test_heal_separates_copies_with_a_spare(self) -> None:
        nodes = self.form(3, "availability-zone a", "write-quorum 1")
        spare = self.start("availability-zone b", "write-quorum 1", port=self.list_peers(1)[0])
        self.follow("heal", kind=Trouble.COPIES_TOGETHER, at=nodes[0])
        self.assertEqual(spare.info("role"), "slave")

    def test_a_spare_gets_no_slots_until_it_is_part_of_a_shard(self) -> None:
        primary, _, lost = self.form(3)
        first, *others = self.list_peers(4)
        spare = self.start(port=first)
        eventually(lambda: "Note: spare nodes" in self.tool("check", "--node", spare))
        for words, outcome in ((("rebalance",), "No slots"), (("recover",), "nothing to recover"),
                               (("add", spare), "the cluster places")):
            self.assertIn(outcome, self.tool(*words, "--node", spare, "--yes"))
        lost.kill()
        self.advice("", Trouble.NODE_FAILED)
        self.tool("replace", lost, spare, "--node", primary, "--yes")
        shard = [self.start(port=port) for port in others]
        note = eventually(lambda: re.findall("Note: the shard.*", self.tool("check", "--node", primary)))[0]
        self.verify()
        self.assertIn("nothing to recover", self.tool("recover", "--node", shard[0], "--yes"))
        self.run_line(note, {})
        self.verify()
        self.assertGreater(sum(len(node.row().slots) for node in shard), 8000)
