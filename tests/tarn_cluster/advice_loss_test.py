"""The advice of `check` after nodes, disks or connections are lost, without cluster-peers."""

import re
from typing import List, Tuple
from unittest import mock

import advice
from advice import Machine, covers, eventually
from compat.cluster import FUNCTION
from compat.server import REDIS_SERVER, port_pick
from tarn_cluster.connection.link import NodeError
from tarn_cluster.planning.check.trouble import Trouble
from tarn_cluster.subcommands.common import members
from tarn_cluster.subcommands.recover import recovery

QUORUM = "write-quorum 2"


class Majority(advice.Scenarios):
    """Most voters are gone."""

    @covers(Trouble.NO_MAJORITY, nodes=1)
    def only_a_replica_survives(self) -> None:
        *lost, left = self.create(3, QUORUM, "replica-serve-stale-data no")
        self.lose(*lost)
        with self.assertRaisesRegex(NodeError, "majority of the voters.*tarn-cluster recover"):
            left.ask("CLUSTER", "FAILOVER", "TAKEOVER")
        eventually(lambda: "tarn-cluster recover" in left.info("tarn_cluster_weakness"))
        for words in (("heal",), ("remove", lost[1]), ("replace", lost[0], lost[0])):
            self.assertIn("tarn-cluster recover", self.tool(*words, "--node", left, "--yes", status=69))
        said = self.follow("permanently lost")
        self.assertIn("Its copy has 40 keys and was in sync", said)
        self.write("alone")
        self.regrow(said)
        self.assertEqual(left.ask("CONFIG", "GET", "write-quorum")[1], b"2")

    @covers(Trouble.NO_MAJORITY, nodes=1)
    def only_a_restarted_primary_survives_and_then_only_its_new_replica(self) -> None:
        nodes = self.create(3, QUORUM)
        self.lose(*nodes)
        nodes[0].start()
        self.regrow(self.follow("permanently lost"))
        self.verify()
        self.lose(*self.running[:2])
        self.regrow(self.follow("permanently lost"))

    @covers(Trouble.NO_MAJORITY, nodes=1)
    def the_voters_are_restarted(self) -> None:
        lost = self.create(3, QUORUM)[:2]
        self.lose(*lost)
        self.follow("restart the missing nodes", lambda: [node.start() for node in lost])

    @covers(Trouble.NO_MAJORITY, nodes=2)
    def one_survivor_has_old_data_and_an_old_topology(self) -> None:
        primary, heir, third, stale, fresh = self.create(5, QUORUM)
        self.drop_from_sync(stale, primary)
        heir.ask("CLUSTER", "FAILOVER")
        eventually(lambda: not primary.row().slots)
        self.write("late")
        eventually(lambda: fresh.ask("DBSIZE") == len(self.data))
        self.lose(primary, heir, third)
        stale.start()
        said = self.follow("permanently lost")
        self.assertIn(f"majority from {fresh}", said)
        self.assertIn(f"Promote {fresh}", said)
        self.regrow(said)

    @covers(Trouble.NO_MAJORITY, nodes=1)
    def two_of_three_nodes_are_emptied(self) -> None:
        lost = self.create(3, QUORUM)[:2]
        self.lose(*lost)
        for node in lost:
            node.wipe()
        self.assertNotIn("Lower write-quorum", self.follow("permanently lost", at=self.running[2]))

    def test_replace_advises_recovery_before_the_nodes_report_the_lost_majority(self) -> None:
        left, *lost = self.create(3, "cluster-node-timeout 3000")
        new = self.start()
        self.lose(*lost)
        eventually(lambda: left.ask("CLUSTER", "NODES").count(b"fail") == 2)
        self.assertIn("tarn-cluster recover", self.tool("replace", lost[0], new, "--node", left, "--yes", status=69))

    def test_the_wait_for_a_voting_primary_grows_with_the_node_timeout(self) -> None:
        replica = mock.Mock()
        replica.ask_each.return_value = [[b"cluster-node-timeout", b"60000"]]
        replica.text.side_effect = [f"role:slave\r\ntarn_cluster_is_voter:{vote}\r\n" for vote in [1] * 72 + [0]]
        with mock.patch.object(members, "time", monotonic=lambda: replica.text.call_count):
            members._wait_for_voting_primary([replica])     # pylint: disable=protected-access
        self.assertEqual(replica.text.call_count, 73)

    def test_the_primary_of_a_new_pair_is_its_only_voter(self) -> None:
        for _ in range(6):      # The first voter is random.
            pair = [self.start("cluster-node-timeout 1500") for _ in range(2)]
            self.tool("create", *pair, "--replicas", 1, "--yes")
            self.assertEqual([node.info("role") for node in pair if node.info("tarn_cluster_is_voter") == "1"], ["master"])
            self.lose(*pair)

    @covers(Trouble.NO_MAJORITY, nodes=1)
    def the_primary_is_lost_during_a_full_sync(self) -> None:
        self.enable_faults()
        primary, replica = self.create(2, "maxmemory 16mb", "cold-size-max 1gb")
        self.write("large", 1500, b"x" * 20000)
        self.tool("backup", f"{self.folder}/backup", "--node", primary)
        # Slow reads from tiered storage keep the sync from finishing.
        primary.faults.path_part, primary.faults.read.delay_us = b".cold", 200_000
        replica.wipe()
        self.follow("replace", kind=Trouble.NODE_EMPTIED)
        eventually(lambda: replica.info("db0"))
        primary.kill()
        said = self.follow("permanently lost")
        self.assertIn("INCOMPLETE", said)
        self.run_line(re.findall("To restore.*", said)[0], {"DIR": f"{self.folder}/backup"})
        self.regrow()

    @covers(Trouble.NEW_ADDRESSES)
    def all_addresses_change(self) -> None:
        self.lose(*self.create(3))
        for node in self.machines:
            node.address = node.address._replace(port=port_pick())
            node.start()
        line = self.advice("for each of the other nodes")
        first, second = ({"NEW-IP": "127.0.0.1", "PORT": node.address.port} for node in self.running if node is not self.asked)
        self.follow(values=first)
        self.run_line(line, second)

    @covers(Trouble.TWO_CLUSTERS)
    def the_old_majority_returns(self) -> None:
        *old, left = self.create(3, "user revoked on >sesame")
        self.write("slow to save", 4000)
        eventually(lambda: left.ask("DBSIZE") == len(self.data))
        self.lose(*old)
        self.follow("permanently lost", kind=Trouble.NO_MAJORITY)
        self.write("recovered")
        left.ask("ACL", "DELUSER", "revoked")
        left.ask("CONFIG", "SET", "cluster-secret", "partitioned")
        for node in old:
            node.start()
        eventually(lambda: all(node.info("tarn_cluster_leader") for node in old))
        left.ask("CONFIG", "SET", "cluster-secret", "right")
        said = self.follow(values={"OLD-NODE": old[0]})
        self.assertRegex(said, r"What will be lost:\s+Writes that only the old cluster accepted")
        self.assertNotIn("No data.", said)
        self.assertEqual(said.count(f"a replica of {left}"), len(old), said)
        self.assertRegex(said, f"(?s)user revoked on {left}: missing.*is recovered.*Warning: the user revoked differs")
        self.run_line(re.findall("if the user was deleted.*", said)[0], {})

    def split_and_stop(self, stops_voter: bool) -> Tuple[Machine, Machine, List[Machine]]:
        """Recovers with two primaries, stops one, and revives the old cluster. Returns the running primary, the stopped
        one and the old nodes."""
        nodes = self.create(6, shards=2)
        eventually(lambda: all(node.info("tarn_cluster_voters") == "5" for node in nodes))
        old = nodes[1:3] + nodes[4:]
        self.lose(*old)
        self.follow("permanently lost", kind=Trouble.NO_MAJORITY)
        eventually(lambda: sorted(node.info("tarn_cluster_is_voter") for node in self.running) == ["0", "1"])
        left, down = sorted(self.running, key=lambda node: (node.info("tarn_cluster_is_voter") == "1") == stops_voter)
        self.lose(down)
        left.ask("CONFIG", "SET", "cluster-secret", "partitioned")
        for node in old:
            node.start()
        eventually(lambda: sum(node.info("role") == "master" for node in old) == 2)
        left.ask("CONFIG", "SET", "cluster-secret", "right")
        self.assertIn(str(down), self.advice("first restart", Trouble.TWO_CLUSTERS, left))
        return left, down, old

    @covers(Trouble.TWO_CLUSTERS, nodes=1)
    def a_recovered_primary_is_down_during_a_merge(self) -> None:
        left, down, old = self.split_and_stop(stops_voter=False)
        eventually(lambda: b"master,fail " in left.ask("CLUSTER", "NODES"))
        self.assertIn(f"primary {down} is unreachable. Restart it", self.tool("recover", old[0], "--node", left, "--yes", status=69))
        self.follow("first restart", down.start, at=left)
        eventually(lambda: all(b"fail" not in node.ask("CLUSTER", "NODES") for node in (left, down)))
        self.follow("then run", at=left, values={"OLD-NODE": old[0]})

    def test_the_old_copy_is_kept_if_the_recovered_voter_is_lost(self) -> None:
        left, down, old = self.split_and_stop(stops_voter=True)
        with mock.patch.object(recovery, "SETTLE_SECONDS", 0):
            for listed in (), old[:1]:
                said = self.tool("recover", *listed, "--node", left, "--yes", status=69)
                self.assertIn(f"down: {down} (primary)\n    first restart", said)
        back_up, _, recover = re.findall(r" \d\. .*", said)
        self.run_line(back_up, {"DIR": f"{self.folder}/backup"})
        self.lose(*old)
        for node in old:
            node.wipe()
        self.run_line(re.findall("To restore.*", self.run_line(recover, {}))[0], {"DIR": f"{self.folder}/backup"})
        self.verify()

    @covers(Trouble.NO_TOPOLOGY, nodes=1)
    def a_node_returns_after_recovery(self) -> None:
        *lost, left = self.create(3)
        self.lose(*lost)
        self.follow("permanently lost", kind=Trouble.NO_MAJORITY)
        lost[0].start()
        self.follow("with an empty data directory", lost[0].wipe, values={"MEMBER": left})
        self.regrow()


class Shards(advice.Scenarios):
    """The majority is left, but a shard is out of service."""

    def add_voters(self, count: int) -> None:
        """Adds nodes without slots, so that the cluster keeps its majority."""
        for _ in range(count):
            self.running[0].ask("CLUSTER", "MEET", *self.start().address)
        eventually(lambda: all(node.info("tarn_cluster_is_voter") == "1" for node in self.running))

    @covers(Trouble.SHARD_DOWN)
    def too_few_replicas_are_left_for_an_election(self) -> None:
        *lost, left = self.create(3, QUORUM)
        self.add_voters(2)
        self.lose(*lost)
        said = self.follow("permanently lost")
        self.assertIn(f"Promote {left}", said)
        self.assertNotRegex(said, "majority|Lower")

    @covers(Trouble.SHARD_DOWN, nodes=4)
    def the_only_copy_is_out_of_sync(self) -> None:
        primary, replica = self.create(2)
        self.add_voters(3)
        kept = dict(self.data)
        self.drop_from_sync(replica, primary)
        primary.kill()
        replica.start()
        eventually(lambda: re.search("does not take its place.*tarn-cluster recover", replica.log()))
        self.assertIn("40 keys and was NOT in sync", self.follow("permanently lost"))
        self.data = kept
        self.follow("heal", kind=Trouble.NO_REPLICA)

    def lose_a_shard(self, returns_empty: bool) -> Machine:
        nodes = self.create(6, shards=3)
        eventually(lambda: nodes[0].info("tarn_cluster_voters") == "5")
        for node in nodes[::2]:
            node.ask("FUNCTION", "LOAD", FUNCTION)
        self.tool("backup", f"{self.folder}/backup", "--node", nodes[0])
        self.lose(*nodes[4:])
        for node in nodes[4:] if returns_empty else ():
            node.wipe()
        said = self.follow(" recover ")
        self.assertRegex(said, "(?s)stay stopped.*To restore.*Waiting for the replicas")
        self.assertIn("Slots 10922-16383: ALL KEYS, and all unsharded databases", said)
        self.run_line(re.findall("To restore.*", said)[0], {"DIR": f"{self.folder}/backup"})
        return next(node for node in self.running if 16383 in node.row().slots)

    @covers(Trouble.SHARD_DOWN, nodes=4)
    def a_whole_shard_is_lost(self) -> None:
        self.lose_a_shard(returns_empty=False)

    @covers(Trouble.SHARD_DOWN, nodes=4)
    def a_whole_shard_is_emptied(self) -> None:
        owner = self.lose_a_shard(returns_empty=True)
        self.assertIn(owner, self.machines[4:])
        self.assertEqual(owner.ask("FCALL", "answer", 0), 42)

    @covers(Trouble.SHARD_DOWN, nodes=2)
    def a_redis_replica_does_not_take_over(self) -> None:
        self.program = REDIS_SERVER
        primary = self.create(6, "cluster-replica-no-failover yes", shards=3)[0]
        primary.kill()
        self.follow("permanently lost")
        self.follow("restart the node", primary.start, kind=Trouble.NODE_FAILED)

    @covers(Trouble.NO_QUORUM, nodes=2)
    def too_few_nodes_are_left_for_the_quorum(self) -> None:
        self.create(3, "write-quorum 3", "min-replicas-to-write 2")[2].kill()
        said = self.follow("permanently lost")
        self.assertIn("Lower write-quorum from 3 to 2", said)
        self.write("two")
        self.regrow(said)

    @covers(Trouble.NO_QUORUM, nodes=4)
    def another_shard_has_a_replica_to_spare(self) -> None:
        nodes = self.create(4, QUORUM, "cluster-allow-replica-migration no", shards=2)
        self.tool("add", self.start(), "--as-replica-of", nodes[0], "--node", nodes[0], "--yes")
        nodes[3].kill()
        self.assertNotIn("Lower", self.follow("permanently lost"))


class Nodes(advice.Scenarios):
    """One node has a problem."""

    @covers(Trouble.NODE_EMPTIED, nodes=2)
    def a_replica_is_emptied(self) -> None:
        self.create(3, QUORUM)[2].wipe()
        self.follow("replace")

    @covers(Trouble.NO_CLUSTER, nodes=2)
    def an_emptied_node_is_asked(self) -> None:
        member = self.create(3, QUORUM)[2]
        self.asked.wipe()
        self.assertIn("second cluster", self.tool("heal", "--node", self.asked, "--dry-run"))
        self.assertIn("no surviving node", self.tool("recover", "--node", self.asked, "--yes", status=69))
        self.follow(values={"MEMBER": member})

    @covers(Trouble.NO_CLUSTER, nodes=1)
    def a_removed_node_returns_with_its_data(self) -> None:
        primary, _, removed = self.create(3)
        removed.kill()
        self.assertIn("Stop it if it is still running", self.follow("remove", kind=Trouble.NODE_FAILED))
        removed.start()
        self.follow("with an empty data directory", removed.wipe, at=removed, values={"MEMBER": primary})

    @covers(Trouble.NODE_FAILED, nodes=2)
    def a_primary_is_lost(self) -> None:
        self.create(3, QUORUM)[0].kill()
        self.follow("remove")
        self.regrow()

    @covers(Trouble.NODE_UNREACHABLE, nodes=2)
    def a_node_has_just_stopped(self) -> None:
        self.program = REDIS_SERVER     # Tarn would mark the node as failed too soon.
        stopped = self.create(3, "cluster-node-timeout 600000")[2]
        stopped.kill()
        self.follow("restart the node", stopped.start)

    @covers(Trouble.NODE_ISOLATED)
    def a_node_has_the_wrong_secret(self) -> None:
        node = self.create(3)[2]
        node.start("cluster-secret wrong")
        eventually(lambda: "cluster-secret" in node.log())
        self.follow("check the server logs", lambda: node.start("cluster-secret right"))

    @covers(Trouble.REPLICA_DISCONNECTED)
    def a_replica_has_the_wrong_password(self) -> None:
        node = self.create(3, 'cluster-secret ""')[2]
        node.start("masteruser nobody", "masterauth wrong")
        eventually(lambda: "Cannot sync with" in node.log())
        self.follow("check its server log", lambda: node.start('masteruser ""', 'masterauth ""'))
