"""`tarn-cluster remove --shard` on real servers: no key is lost, and the leaving nodes receive no data."""

import re
from contextlib import closing
from typing import Any, List, Sequence
from unittest import mock

import advice
from advice import Machine, eventually
from compat.server import REDIS_SERVER, port_pick
from tarn_cluster.connection.link import Access, DatabaseLink
from tarn_cluster.model.node import named_fields
from tarn_cluster.model.slots import ANCHOR, Move
from tarn_cluster.subcommands.topology import removal

REFUSED = 69
INTERRUPTED = 130


class Removal(advice.Scenarios):
    """Each test is named after what it proves."""

    def full_syncs(self) -> int:
        """Counts the full syncs that the running nodes have served."""
        return sum(int(node.info("sync_full")) for node in self.running)

    def remove_shard(self, leaving: Sequence[Machine], *options: object) -> str:
        """Removes the shard through one of its nodes, checks that nothing was copied to them, and stops them."""
        syncs, log_sizes = self.full_syncs(), [len(node.log()) for node in leaving]
        said = self.tool("remove", "--shard", leaving[-1], "--node", leaving[-1], "--yes", *options)
        self.assertEqual(self.full_syncs(), syncs)
        for node, size in zip(leaving, log_sizes):
            self.assertNotRegex(node.log()[size:], "Reconfiguring .*as a replica")
            self.assertIn(f"{node} is no longer in the cluster", said)
            self.assertEqual(node.ask("DBSIZE"), 0)
            self.assertEqual(node.ask("CONFIG", "GET", "cluster-allow-replica-migration")[1], b"yes")
        self.lose(*leaving)
        return said

    def test_peers_leave_with_one_command_despite_the_balancer(self) -> None:
        ports = [port_pick() for _ in range(6)]
        self.config = ("cluster-peers " + " ".join(f"127.0.0.1:{port}" for port in ports), "cluster-rebalance auto",
                       "cluster-rebalance-period 100")
        for port in ports:
            self.start(port=port)
        self.verify()
        leaving = self.fill()[:3]
        self.write("more", 5000)
        self.assertIn("8,192", self.tool("remove", "--shard", leaving[1], "--node", leaving[1], "--dry-run"))
        self.tool("remove", "--shard", leaving[1], "--node", leaving[1], typed="n\n", status=1)
        self.assertEqual(len(leaving[0].row().slots), 8192)
        forget = removal.forget

        def forget_after_measuring(*args: Any) -> None:
            """The balancer would now refill an empty shard."""
            eventually(lambda: named_fields(self.running[-1].ask("CLUSTER", "REBALANCE"))["state"] == b"even")
            self.assertEqual(leaving[0].row().slots, ())
            forget(*args)
        with mock.patch.object(removal, "forget", forget_after_measuring):
            self.assertRegex(self.remove_shard(leaving), f"Delete .*{leaving[0]}.* from cluster-peers")
        self.verify()

    def test_a_shard_leaves_a_cluster_of_redis(self) -> None:
        self.program = REDIS_SERVER
        self.remove_shard(self.create(6, shards=3)[:2])
        self.verify()

    def test_an_interrupted_removal_resumes(self) -> None:
        leaving = self.create(6, shards=2)[:3]
        words, syncs = ("remove", "--shard", leaving[-1], "--node", leaving[0], "--yes"), self.full_syncs()
        carry_out = removal.RemovalRun._carry_out   # pylint: disable=protected-access

        def carry_out_a_part(run: Any, cluster: Any, moves: List[Move]) -> int:
            carry_out(run, cluster, [moves[0]._replace(slots=moves[0].slots[:5000])])
            raise KeyboardInterrupt
        with mock.patch.object(removal.RemovalRun, "_carry_out", carry_out_a_part):
            self.tool(*words, status=INTERRUPTED)
        self.assertEqual(len(leaving[0].row().slots), 8192 - 5000)
        self.assertEqual(leaving[0].ask("CONFIG", "GET", "cluster-rebalance-weight")[1], b"100")
        with mock.patch.object(removal, "forget", side_effect=KeyboardInterrupt):
            self.tool(*words, status=INTERRUPTED)
        self.assertEqual(leaving[0].row().slots, ())
        self.write("later")
        self.remove_shard(leaving)
        self.assertEqual(self.full_syncs(), syncs // 2)
        self.verify()

    def test_a_failed_replica_and_the_unsharded_databases_are_handled(self) -> None:
        nodes = self.create(6, shards=2)
        self.assertIn(ANCHOR, nodes[3].row().slots)
        with closing(DatabaseLink(nodes[3].address, Access(), 1)) as link:
            link.ask("SET", "unsharded", "kept")
        self.drop_from_sync(nodes[4], nodes[3])
        self.assertIn("require atomic slot migration",
                      self.tool("remove", "--shard", nodes[3], "--node", nodes[0], "--yes", "--key-by-key", status=REFUSED))
        self.assertIn(f"{nodes[4]} is no longer", self.remove_shard([nodes[3], nodes[5]]))
        with closing(DatabaseLink(nodes[0].address, Access(), 1)) as link:
            self.assertEqual(link.ask("GETDEL", "unsharded"), b"kept")
        self.verify()

    def test_unsafe_removals_are_refused(self) -> None:
        nodes = self.create(4, shards=2)
        words = ("remove", "--shard", nodes[0], "--node", nodes[2], "--yes")
        self.assertIn("too few voters", self.tool(*words, status=REFUSED))
        self.tool("add", self.start(), "--as-replica-of", nodes[2], "--node", nodes[2], "--yes")
        self.write("large", 100, b"x" * 200_000)
        nodes[2].ask("CONFIG", "SET", "maxmemory", int(nodes[2].info("used_memory")) + (2 << 20))
        self.assertIn("does not fit in the memory", self.tool(*words, status=REFUSED))
        self.assertEqual(len(nodes[0].row().slots), 8192)
        nodes[2].ask("CONFIG", "SET", "maxmemory", 0)
        self.verify()
        self.remove_shard(nodes[:2])
        self.assertIn("last shard", self.tool("remove", "--shard", nodes[3], "--node", nodes[2], "--yes", "--force", status=REFUSED))
        self.verify()

    def test_a_removed_primary_gets_no_copy_while_its_replica_stays(self) -> None:
        nodes = self.create(4, shards=2)
        self.assertIn("add --shard", self.tool("remove", nodes[0], "--node", nodes[2], "--yes"))
        self.assertNotIn("Reconfiguring", nodes[0].log())
        nodes[0].kill()
        self.verify()

    def test_the_advice_for_replacing_a_running_primary_keeps_its_shard(self) -> None:
        old = self.create(3)[0]
        new = self.start()
        add, remove = re.findall("tarn-cluster (?:add|remove) .*", self.tool("replace", old, new, "--node", old, status=REFUSED))
        self.run_line(add, {})
        self.verify()
        new.ask("CLUSTER", "FAILOVER")
        eventually(lambda: new.row().slots and old.row().primary_id)
        self.run_line(remove, {})
        old.kill()
        self.verify()
