"""utils/tarn-cluster and the balancer with nodes that keep values on disk."""

import json
from typing import List

import sizing_test
import undo_test
from compat.cluster import wait_until
from tarn_cluster.model.node import own_row
from tarn_cluster.subcommands.diagnostics import footprint

WITH_COLD = ("--maxmemory", "16mb", "--cold-size-max", "1gb")
KEYS = 6000
VALUE = b"x" * 4000


def fill(node: undo_test.Node, tags: List[int]) -> None:
    """Writes more than the memory holds, into the slots of these hash tags."""
    sizing_test.write(node, [["SET", f"{{{tags[i % len(tags)]}}}{i}", VALUE] for i in range(KEYS)])


class Cold(undo_test.Tools):
    """Each test is named after what it proves."""

    def findings(self) -> str:
        """The findings of `status` as one text."""
        return str(json.loads(self.tool("status", "--json"))["findings"])

    def test_full_memory_is_a_finding_only_if_values_cannot_go_to_disk(self) -> None:
        node = self.start(*WITH_COLD)
        self.assertNotIn("on disk", self.tool("status"))
        fill(node, [0])
        self.assertIn("on disk", self.tool("status"))
        self.assertNotRegex(self.findings(), "maxmemory|cold-size-max")
        self.assertAlmostEqual(json.loads(self.tool("status", "--json"))["cold_bytes"] / int(node.info("tarn_cold_keys")),
                               footprint.cold_bytes(footprint.Key("string", 8, len(VALUE), 0, 0, False)), delta=200)
        self.start("--maxmemory", "8mb", "--replicaof", "127.0.0.1", str(node.address.port))
        wait_until("the replica is named", lambda: "has no cold-size-max" in self.findings())
        node.ask("CONFIG", "SET", "cold-size-max", "8mb")
        self.assertIn("little room left for values on disk", self.findings())

    def test_the_balancer_weighs_slots_with_their_values_on_disk(self) -> None:
        """By memory alone, the two shards would be even."""
        nodes = [self.start(*undo_test.IN_CLUSTER, *WITH_COLD, "--cluster-rebalance-period", "200") for _ in range(2)]
        self.tool("create", *nodes, "--replicas", 0, "--yes")
        self.settle()
        for node, rounds in zip(nodes, (2, 1)):
            slots = own_row(node).slots
            tags = [tag for tag in range(100) if undo_test.slot_of(b"%d" % tag) in slots]
            for i in range(rounds):
                fill(node, tags[i::rounds])
            rows = node.ask("CLUSTER", "SLOT-STATS", "ORDERBY", "memory-bytes", "LIMIT", 100)
            size = sum(row[row.index(b"memory-bytes") + 1] for _, row in rows)
            self.assertAlmostEqual(size / (rounds * KEYS * len(VALUE)), 1, delta=0.1)
        self.tool("config", "set", "cluster-rebalance", "auto", "--yes")
        wait_until("the shards are even", lambda: all(abs(node.ask("DBSIZE") / KEYS - 1.5) < 0.25 for node in nodes))
