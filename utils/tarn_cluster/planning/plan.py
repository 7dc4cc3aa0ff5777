"""Decides which slots move where. Nothing here asks a node: a plan follows from what was read before.

`rebalance` evens out a weight of the slots by the plan that the servers' balancer uses (balance_plan.py).

`fill` and `drain` deal slots by their number. Each node has a lowest and a highest number. A node outside
them is brought to the nearer bound, and the difference goes to the emptiest nodes, or comes from the fullest.
"""

from __future__ import annotations

import heapq
import math
from typing import Dict, List, Mapping, Sequence, Tuple

from ..model.slots import SLOTS, Holder, Move
from .balance_board import NOBODY, WEIGHT_MAX, WHOLE, Problem, Tolerance
from .balance_plan import balance_plan

ALIKE = (1,) * SLOTS
NOTHING = (0,) * SLOTS
LOAD_TOLERANCE = Tolerance(begin=2500, end=1250, floor=100000)  # as src/core/cluster/member/decisions/balance/balancer.c has it

Units = Dict[str, int]
Weights = Sequence[float]


def rebalance(holders: Mapping[str, Holder], weights: Weights, threshold: float, sizes: Weights = NOTHING,
              loads: Weights = NOTHING) -> List[Move]:
    """Brings each primary within `threshold` (0.02 is 2 %) of its share of the weights, as near as whole slots
    allow, and moves little data for it. `sizes` are the bytes of the slots. `loads` are their microseconds of
    processor time per second: a busy primary gives some away, as with the servers' balancer."""
    names = list(holders)
    owners = [NOBODY] * SLOTS
    for i, holder in enumerate(holders.values()):
        for slot in holder.slots:
            owners[slot] = i
    if not any(round(weights[slot]) for slot in range(SLOTS) if owners[slot] != NOBODY):
        weights = ALIKE
    zones = [holder.zone for holder in holders.values()]
    tolerance = round(threshold * WHOLE)
    after = balance_plan(Problem(
        weights=_whole_shares([holder.share for holder in holders.values()]),
        zones=[zones.index(zone) for zone in zones], holders=owners, bytes=[round(size) for size in sizes],
        sizes=[round(weight) for weight in weights], loads=[round(load) for load in loads],
        tolerances=(Tolerance(tolerance, tolerance), LOAD_TOLERANCE),
        fixed=[slot for holder in holders.values() if holder.share for slot in holder.fixed]))
    found: Dict[Tuple[str, str], List[int]] = {}
    for slot in range(SLOTS):
        if after[slot] != owners[slot]:
            found.setdefault((names[owners[slot]], names[after[slot]]), []).append(slot)
    return [Move(*pair, tuple(slots)) for pair, slots in found.items()]


def _whole_shares(shares: Sequence[float]) -> List[int]:
    """The shares as whole numbers up to WEIGHT_MAX. A power of ten keeps shares like 0.5 and 3 exact."""
    scale = 10.0 ** math.floor(math.log10(WEIGHT_MAX / max(*shares, 1e-300)))
    return [max(round(share * scale), 1) if share else 0 for share in shares]


def fill(holders: Mapping[str, Holder], new: str, keys: Weights) -> List[Move]:
    """Gives a primary its fair share of the slots if it has less; those with most of them give most."""
    units = {node: len(holder.slots) for node, holder in holders.items()}
    shares = sum(holder.share for holder in holders.values())
    fair = max(units[new], int(sum(units.values()) * holders[new].share / shares))
    after = _deal(holders, units, {node: fair if node == new else 0 for node in units},
                  {node: fair if node == new else units[node] for node in units})
    return _choose(holders, ALIKE, {node: after[node] - units[node] for node in units}, keys)


def drain(holders: Mapping[str, Holder], old: str, keys: Weights) -> List[Move]:
    """Moves all slots of a primary to the others; those with least of them get most."""
    holders = {**holders, old: Holder(holders[old].slots, 0)}
    units = {node: len(holder.slots) for node, holder in holders.items()}
    after = _deal(holders, units, {node: 0 if node == old else units[node] for node in units},
                  {node: 0 if node == old else SLOTS for node in units})
    return _choose(holders, ALIKE, {node: after[node] - units[node] for node in units}, keys)


def take(holders: Mapping[str, Holder], source: str, target: str, weights: Weights,
         amount: float) -> List[Move]:
    """Moves slots that weigh `amount` together, as near as whole slots allow."""
    holder = holders[source]
    takes_all = amount >= sum(weights[slot] for slot in holder.slots)
    slots = _run(holder.slots if takes_all else _movable(holder), weights, amount, weights)
    return [Move(source, target, slots)] if slots else []


def _movable(holder: Holder) -> Tuple[int, ...]:
    """The holder's slots without the fixed ones. A holder without a share gives all slots."""
    return tuple(slot for slot in holder.slots if not holder.share or slot not in holder.fixed)


def _deal(holders: Mapping[str, Holder], units: Units, low: Units, high: Units) -> Units:
    """What each node has afterwards, between its bounds; the sum stays."""
    after = {node: min(max(units[node], low[node]), high[node]) for node in holders}
    rest = sum(units.values()) - sum(after.values())
    step, ends = (1, high) if rest > 0 else (-1, low)

    def place(node: str) -> Tuple[float, str]:
        return step * (after[node] + step) / holders[node].share, node

    queue = [place(node) for node in holders if after[node] != ends[node]]
    heapq.heapify(queue)
    for _ in range(abs(rest)):
        node = queue[0][1]
        after[node] += step
        if after[node] == ends[node]:
            heapq.heappop(queue)
        else:
            heapq.heapreplace(queue, place(node))
    return after


def _choose(holders: Mapping[str, Holder], weights: Weights, changes: Mapping[str, float],
            keys: Weights) -> List[Move]:
    """Chooses the slots. Each node gives one run of its slots, cut into a part for each taker."""
    takers = [node for node in holders if changes[node] > 0]
    takers = takers or [max(holders, key=lambda node: holders[node].share)]
    missing = dict(changes)
    moves = []
    for source, holder in holders.items():
        slots = _movable(holder)
        if holder.share:
            slots = _run(slots, weights, max(-changes[source], 0), keys)
        part: List[int] = []
        for slot in slots:
            part.append(slot)
            missing[takers[0]] -= weights[slot]
            if missing[takers[0]] < weights[slot] / 2 and len(takers) > 1:
                moves.append(Move(source, takers.pop(0), tuple(part)))
                part = []
        if part:
            moves.append(Move(source, takers[0], tuple(part)))
    return moves


def _run(slots: Tuple[int, ...], weights: Weights, amount: float, keys: Weights) -> Tuple[int, ...]:
    """The neighbours among these slots that weigh nearest to `amount` together, and at most a mean slot more:
    a slot that weighs too much for one node would for another. Of several such runs, one with its part of
    the keys, to a twentieth, and then one at an end, which leaves fewer ranges."""
    total = sum(weights[slot] for slot in slots)
    if not total or not amount:
        return ()
    keys_wanted = sum(keys[slot] for slot in slots) * amount / total
    best = (amount, 0, False, 0, 0)
    first, weight, count = 0, 0.0, 0.0
    for end, slot in enumerate(slots, 1):
        weight += weights[slot]
        count += keys[slot]
        # The lightest run that ends here and reaches the amount, and the one after it, which does not.
        while first < end:
            if weight <= amount + total / len(slots):
                error = int(20 * abs(count - keys_wanted) / (keys_wanted or 1))
                best = min(best, (abs(weight - amount), error, 0 < first and end < len(slots), first, end))
            if weight < amount:
                break
            weight -= weights[slots[first]]
            count -= keys[slots[first]]
            first += 1
    return slots[best[3]:best[4]]
