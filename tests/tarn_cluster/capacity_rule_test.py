"""Compares the capacity rule of tarn-cluster with that of the server, on seeded random nodes."""

import os
import random
import subprocess
import unittest
from dataclasses import astuple

from balance_test import BUILD
from tarn_cluster.model import capacity as rule


def random_node(source: random.Random) -> rule.Capacity:
    """Returns a node whose sizes are often zero, or near the limits of the rule."""
    def size() -> int:
        return source.choice((0, source.randrange(900, 1100), source.randrange(5000)))
    return rule.Capacity(size(), source.choice(list(rule.Policy)), source.random() < 0.3, size(), size(), size(), size(), size(),
                         source.random() < 0.5)


class Rule(unittest.TestCase):
    """No server runs."""

    def test_both_implementations_agree(self) -> None:
        source = random.Random(1)
        cases = [(random_node(source), random_node(source), source.choice((0, 10, 100, 3000))) for _ in range(20000)]
        lines = (" ".join(str(int(field)) for field in (*astuple(node), *astuple(other), size)) for node, other, size in cases)
        output = subprocess.run([os.path.join(BUILD, "tests", "tarn_cluster", "capacity_program")], check=True, text=True,
                                input="\n".join(lines), stdout=subprocess.PIPE).stdout.splitlines()
        self.assertEqual(len(output), len(cases))
        for (node, other, size), line in zip(cases, output):
            expected = [*rule.capacity_judge(node, size), *rule.capacity_judge_copy(node, other),
                        rule.capacity_arrival_bytes(other, size, node), rule.capacity_loss_bytes(node),
                        rule.capacity_is_worse(node, other), rule.capacity_lacks_disk(node, size)]
            self.assertEqual(list(map(int, line.split())), expected, (node, other, size))
