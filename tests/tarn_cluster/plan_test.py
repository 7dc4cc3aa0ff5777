"""Plans of utils/tarn-cluster: who gives which slots to whom."""

import random
import unittest

from tarn_cluster.model.slots import SLOTS, Holder
from tarn_cluster.planning.plan import ALIKE, drain, fill, rebalance, take

SEEDS = 30


def even(count, share=None):
    """So many primaries, named after their number, with slots as `create` deals them."""
    return {str(i): Holder(tuple(range(SLOTS * i // count, SLOTS * (i + 1) // count)),
                           (share or {}).get(str(i), 1.0)) for i in range(count)}


def random_holders(rng, nodes_min=1):
    """Primaries with any slots and shares; some have nothing."""
    names = [str(i) for i in range(rng.randint(nodes_min, 12))]
    luck = [rng.random() ** 3 + 0.001 for _ in names]
    slots = {name: [] for name in names}
    slot = 0
    while slot < SLOTS:
        size = rng.randint(1, 3000)
        slots[rng.choices(names, luck)[0]].extend(range(slot, min(slot + size, SLOTS)))
        slot += size
    return {name: Holder(tuple(slots[name]), rng.choice([1.0, 1.0, 0.5, 3.0])) for name in names}


def apply(test, holders, moves):
    """The slots of each node after the moves; no slot is moved twice, or by a node that lacks it."""
    after = {name: set(holder.slots) for name, holder in holders.items()}
    for move in moves:
        test.assertNotEqual(move.source, move.target)
        test.assertLessEqual(set(move.slots), after[move.source])
        after[move.source] -= set(move.slots)
        after[move.target] |= set(move.slots)
    test.assertEqual(sum(len(slots) for slots in after.values()), SLOTS)
    return after


def moved(moves):
    return sum(len(move.slots) for move in moves)


class Plans(unittest.TestCase):
    """Each test is named after what it proves."""

    def test_the_new_node_gets_one_nth_and_no_more(self):
        for count in range(1, 40):
            holders = {**even(count), "new": Holder(())}
            moves = fill(holders, "new", ALIKE)
            self.assertEqual(moved(moves), SLOTS // (count + 1))
            self.assertEqual({move.target for move in moves}, {"new"})
            sizes = [len(slots) for slots in apply(self, holders, moves).values()]
            self.assertLessEqual(max(sizes) - min(sizes), 1)
            self.assertLessEqual(len(moves), count)

    def test_a_larger_node_gets_a_larger_share(self):
        holders = {**even(3), "new": Holder((), 3.0)}
        self.assertEqual(moved(fill(holders, "new", ALIKE)), SLOTS // 2)

    def test_the_fullest_nodes_fill_a_new_one(self):
        holders = {"a": Holder(tuple(range(0, 12000))), "b": Holder(tuple(range(12000, SLOTS))),
                   "new": Holder(())}
        self.assertEqual({move.source for move in fill(holders, "new", ALIKE)}, {"a"})

    def test_of_skewed_keys_a_new_node_gets_its_part_too(self):
        """All keys are in the last quarter of the slots."""
        keys = [0] * (SLOTS * 3 // 4) + [4] * (SLOTS // 4)
        moves = fill({"a": Holder(tuple(range(SLOTS))), "new": Holder(())}, "new", keys)
        part = sum(keys[slot] for move in moves for slot in move.slots) / sum(keys)
        self.assertEqual(moved(moves), SLOTS // 2)
        self.assertAlmostEqual(part, 0.5, delta=0.05)

    def test_a_drained_node_keeps_nothing_and_the_others_are_even(self):
        holders = even(5)
        after = apply(self, holders, drain(holders, "2", ALIKE))
        self.assertFalse(after.pop("2"))
        sizes = [len(slots) for slots in after.values()]
        self.assertLessEqual(max(sizes) - min(sizes), 1)

    def test_only_the_drained_node_gives(self):
        for seed in range(SEEDS):
            holders = random_holders(random.Random(seed), 2)
            with self.subTest(seed=seed):
                moves = drain(holders, "0", ALIKE)
                self.assertLessEqual({move.source for move in moves}, {"0"})
                self.assertFalse(apply(self, holders, moves)["0"])

    def test_a_balanced_cluster_stays_as_it_is(self):
        for count in range(1, 40):
            self.assertEqual(rebalance(even(count), ALIKE, 0.0), [])

    def test_no_smaller_movement_reaches_the_threshold(self):
        for seed in range(SEEDS):
            rng = random.Random(seed)
            holders, threshold = random_holders(rng), rng.choice([0, 0.02, 0.1, 0.5])
            shares = sum(holder.share for holder in holders.values())
            with self.subTest(seed=seed):
                moves = rebalance(holders, ALIKE, threshold)
                too_much = missing = 0
                for name, slots in apply(self, holders, moves).items():
                    fair = SLOTS * holders[name].share / shares
                    low, high = fair * (1 - threshold), fair * (1 + threshold)
                    self.assertGreater(len(slots), low - 1)
                    self.assertLess(len(slots), high + 1)
                    had = len(holders[name].slots)
                    too_much += max(0, had - -int(-high // 1))
                    missing += max(0, int(low) - had)
                self.assertEqual(moved(moves), max(too_much, missing))
                self.assertLess(len(moves), 2 * len(holders))

    def test_keys_are_balanced_as_near_as_slots_allow(self):
        for seed in range(SEEDS):
            rng = random.Random(seed)
            holders = {name: Holder(holder.slots) for name, holder in random_holders(rng).items()}
            keys = [int(rng.expovariate(0.05)) for _ in range(SLOTS)]
            with self.subTest(seed=seed):
                after = apply(self, holders, rebalance(holders, keys, 0.02))
                fair = sum(keys) / len(holders)
                for slots in after.values():
                    self.assertLess(abs(sum(keys[slot] for slot in slots) - fair),
                                    0.02 * fair + 2 * max(keys))

    def test_one_heavy_slot_does_not_spoil_the_balance(self):
        holders, sizes = even(3), [100] * SLOTS
        sizes[6000] = 400000
        after = apply(self, holders, rebalance(holders, sizes, 0.02))
        for slots in after.values():
            self.assertAlmostEqual(sum(sizes[slot] for slot in slots) * 3 / sum(sizes), 1, delta=0.03)

    def test_a_hot_slot_does_not_wander(self):
        keys = [0] * SLOTS
        keys[5] = 1000000
        self.assertEqual(rebalance(even(3), keys, 0.02), [])

    def test_a_node_without_a_share_is_emptied(self):
        holders = even(3, {"1": 0.0})
        for weights in (ALIKE, [0] * SLOTS, [1] + [0] * (SLOTS - 1)):
            self.assertFalse(apply(self, holders, rebalance(holders, weights, 0.02))["1"])

    def test_a_named_amount_is_taken_from_one_node(self):
        holders = even(2)
        self.assertEqual(moved(take(holders, "0", "1", ALIKE, 100)), 100)
        self.assertEqual(moved(take(holders, "0", "1", [10] * SLOTS, 95)), 9)
        self.assertEqual(moved(take(holders, "0", "1", ALIKE, 100000)), SLOTS // 2)
        self.assertEqual(take(holders, "0", "1", ALIKE, 0), [])


if __name__ == "__main__":
    unittest.main()
