"""The plan of tarn-cluster beside the server's. tests/unit/core/cluster/map/balance_plan_test.c proves what the plan promises.

BALANCE_SEEDS=1000 compares more random clusters.
"""

import os
import random
import subprocess
import unittest
from typing import List

from tarn_cluster.model.slots import SLOTS, Holder
from tarn_cluster.planning.balance_board import NOBODY, Problem, Tolerance
from tarn_cluster.planning.balance_plan import balance_plan
from tarn_cluster.planning.plan import rebalance

TOP = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
BUILD = os.path.dirname(os.environ.get("TARN_SERVER", os.path.join(TOP, "build", "test", "tarn-server")))
SEEDS = int(os.environ.get("BALANCE_SEEDS", "30"))
MIB = 1 << 20


def plan_in_c(problem: Problem) -> List[int]:
    """The holders of the slots by the server's plan."""
    numbers = [len(problem.weights), problem.effort_max, *problem.tolerances[0], *problem.tolerances[1]]
    for holder in zip(problem.weights, problem.zones):
        numbers += holder
    for slot, holder_number in enumerate(problem.holders):
        numbers += holder_number, int(slot in problem.fixed), problem.bytes[slot], problem.sizes[slot], problem.loads[slot]
    done = subprocess.run([os.path.join(BUILD, "tests", "tarn_cluster", "plan_program")], check=True, text=True,
                          input=" ".join(map(str, numbers)), stdout=subprocess.PIPE)
    return list(map(int, done.stdout.split()))


def random_figures(rng: random.Random, count: int) -> List[int]:
    """Figures of so many slots: none, all alike, or spread; some slots may be far larger. The other slots have 0."""
    mean = rng.choice([0, 1, 1000, MIB])
    is_spread = rng.random() < 0.7
    figures = [int(rng.expovariate(1) * mean) if is_spread else mean for _ in range(count)]
    for _ in range(rng.choice([0, 1, 5, 30])):
        figures[rng.randrange(count)] = int(rng.random() * (mean + 1) * count / 8)
    if rng.random() < 0.05:
        figures[rng.randrange(count)] = 1 << 60
    return figures + [0] * (SLOTS - count)


def random_problem(rng: random.Random) -> Problem:
    """A cluster with any weights, zones and figures. Most have few slots, which is faster."""
    count, used = rng.randint(2, 12), rng.choice([12, 40, 300, 300, 2000])
    luck = [rng.random() ** 3 for _ in range(count)]
    holders: List[int] = []
    while len(holders) < used:
        holders += rng.choices(range(count), luck) * rng.randint(1, used // 8)
    sizes, end = random_figures(rng, used), rng.choice([0, 200, 1000])
    return Problem(weights=[rng.choice([100, 100, 100, 100, 50, 300, 0]) for _ in range(count)],
                   zones=[rng.randrange(3) for _ in range(count)],
                   holders=holders[:used] + [NOBODY] * (SLOTS - used),
                   bytes=sizes if rng.random() < 0.7 else random_figures(rng, used), sizes=sizes,
                   loads=random_figures(rng, used),
                   tolerances=(Tolerance(end * rng.choice([1, 2]), end), Tolerance(2500, 1250, rng.choice([0, MIB]))),
                   fixed=set(rng.sample(range(used), rng.choice([0, used // 10]))),
                   effort_max=rng.choice([0, 0, 0, 3 * used]))


class Plans(unittest.TestCase):
    """Each test is named after what it proves."""

    def test_the_tool_and_the_server_make_the_same_plans(self) -> None:
        with_moves = 0
        for seed in range(SEEDS):
            problem = random_problem(random.Random(seed))
            after = balance_plan(problem)
            different = [slot for slot, holder in enumerate(plan_in_c(problem)) if holder != after[slot]]
            self.assertEqual(different[:10], [], f"seed {seed}")
            with_moves += after != problem.holders
        self.assertGreater(with_moves, SEEDS // 2)

    def test_both_make_the_same_plans_for_sparse_data(self) -> None:
        """A node joins, a node leaves, and three join a single one. Only the last plan may cut the map up."""
        for owners, weights in ((3, [1, 1, 1, 1]), (4, [1, 0, 1, 1]), (1, [1, 1, 1, 1])):
            sizes = [0] * SLOTS
            for slot in random.Random(owners).sample(range(SLOTS), 300):
                sizes[slot] = MIB
            problem = Problem(weights, [0] * 4, [slot * owners // SLOTS for slot in range(SLOTS)], sizes, sizes,
                              [0] * SLOTS, (Tolerance(1000, 250), Tolerance(2500, 1250)))
            after = balance_plan(problem)
            self.assertTrue(after == plan_in_c(problem), weights)
            if owners > 1:
                self.assertLess(sum(one != other for one, other in zip(after, after[1:])), 20, weights)

    def test_large_slots_are_exchanged(self) -> None:
        """Nodes of 88, 40 and 42 MiB. Each single slot is too large to help."""
        sizes = [0] * SLOTS
        sizes[:6] = (size * MIB for size in (44, 44, 20, 20, 21, 21))
        holders = {"a": Holder((0, 1)), "b": Holder((2, 3)), "c": Holder((4, 5))}
        moves = rebalance(holders, sizes, 0.02, sizes)
        after = {name: sum(sizes[slot] for slot in holder.slots) for name, holder in holders.items()}
        for move in moves:
            after[move.source] -= sum(sizes[slot] for slot in move.slots)
            after[move.target] += sum(sizes[slot] for slot in move.slots)
        self.assertLessEqual(max(after.values()), 65 * MIB)

    def test_a_busy_node_gives_its_small_hot_slots_away(self) -> None:
        sizes, loads = [MIB] * SLOTS, [0] * SLOTS
        sizes[10] = sizes[20] = 100
        loads[10] = loads[20] = 400000
        holders = {"a": Holder(tuple(range(SLOTS // 2))), "b": Holder(tuple(range(SLOTS // 2, SLOTS)))}
        self.assertEqual([move.slots for move in rebalance(holders, sizes, 0.02, sizes, loads)], [(10,)])


if __name__ == "__main__":
    unittest.main()
