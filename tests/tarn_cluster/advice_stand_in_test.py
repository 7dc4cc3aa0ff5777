"""Stand-ins, other surplus members, and the voters of a cluster of three."""

import os
from typing import List

import advice
from advice import Machine, covers, eventually
from compat.server import port_pick
from tarn_cluster.model.slots import slot_of
from tarn_cluster.planning.check.trouble import Trouble

QUORUM = "write-quorum 2"


class Surplus(advice.Scenarios):
    """A shard has four members in three zones, so one zone is fatal."""

    def form(self, zones: str) -> List[Machine]:
        """Starts a peer in each zone. Returns the spare, and then the other nodes shard by shard."""
        ports = [port_pick() for _ in zones]
        self.config = ("cluster-peers " + " ".join(f"127.0.0.1:{port}" for port in ports), QUORUM)
        for zone, port in zip(zones, ports):
            self.start(f"availability-zone {zone}", port=port)
        self.verify()
        eventually(lambda: int(self.asked.info("tarn_cluster_voters")) == (len(zones) - 1) | 1)
        return self.fill()

    def test_a_stand_in_becomes_an_empty_spare_again(self) -> None:
        spare, primary, *nodes = self.form("abcabca")
        key = next(key for key in self.data if slot_of(key) in primary.row().slots)
        # A shard without any replica gets a spare after seconds, instead of a minute.
        self.lose(*nodes[:2])
        eventually(lambda: spare.ask("DBSIZE") == primary.ask("DBSIZE"))
        eventually(lambda: primary.ask("SET", key, self.data[key]))
        primary.ask("FLUSHALL")
        primary.ask("SET", key, "newer")
        for node in nodes[:2]:
            node.start()
        self.assertIn(f"stand-in {spare}", self.advice("wait", Trouble.COPIES_TOGETHER, primary))
        eventually(lambda: spare.info("role") == "master" and spare.ask("DBSIZE") == 0)

        # The spare's WAL has the shard's history, followed by the deletion of its copy.
        self.assertNotIn(str(spare), self.tool("history", "--node", primary))
        self.assertLess(self.tool("history", "--node", primary, "--shard", spare).count("FLUSHALL"), 2)
        self.tool("undo", "--before", "FLUSHALL", "--keep-newer", "--node", primary, "--yes")
        self.data[key] = b"newer"
        self.verify()

        spare.start()
        eventually(lambda: "Note: spare nodes" in self.tool("check", "--node", spare))
        self.lose(*nodes[:2])
        eventually(lambda: spare.ask("DBSIZE") == primary.ask("DBSIZE"))
        self.assertFalse(os.path.exists(path := os.path.join(spare.directory, "divergence")) and os.listdir(path))

    @covers(Trouble.COPIES_TOGETHER, nodes=1)
    def an_operator_has_added_a_fourth_member(self) -> None:
        spare, primary, *_ = self.form("abca")
        spare.ask("CLUSTER", "REPLICATE", primary.row().id)
        self.assertIn(f"remove {spare} ", self.advice("remove"))
        spare.ask("CONFIG", "SET", "availability-zone", "d")
        eventually(lambda: self.assertRegex(self.tool("check", "--node", primary),
                                            f"Note: .* more nodes than cluster-copies.* remove {spare} ") or True)
        small = next(node for node in self.machines if node is not spare and node.info("role") == "slave")
        small.ask("CONFIG", "SET", "maxmemory", 1)
        self.assertNotIn(" remove ", self.tool("check", "--node", primary, status=1))
        small.ask("CONFIG", "SET", "maxmemory", 0)
        spare.ask("CONFIG", "SET", "availability-zone", "a")
        self.follow("remove")
        spare.kill()


class ThreeVoters(advice.Scenarios):
    """With write-quorum 2, a node that is down keeps its vote."""

    def lose_a_replica(self) -> List[Machine]:
        """Returns the primary, the running replica and the lost one."""
        nodes = self.create(3, QUORUM)
        self.drop_from_sync(nodes[2], nodes[0])
        return nodes

    @covers(Trouble.NO_MAJORITY, nodes=1)
    def the_primary_is_the_last_node(self) -> None:
        self.lose(self.lose_a_replica()[1])
        self.regrow(self.follow("permanently lost"))

    @covers(Trouble.NO_MAJORITY, nodes=1)
    def a_replica_is_the_last_node(self) -> None:
        self.lose(self.lose_a_replica()[0])
        self.regrow(self.follow("permanently lost"))
