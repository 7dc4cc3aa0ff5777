"""Where the slots stand while a plan is made, and what each holder may have.

This is src/core/cluster/map/balance/balance_board.c in Python. The C files explain the method.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Collection, List, NamedTuple, Sequence, Set, Tuple

NOBODY = 65535
FIGURE_MAX = 1 << 40
WHOLE = 10000                   # tolerances are parts of this
WEIGHT_MAX = 65535
SIZE, LOAD = 0, 1
SLOT_BYTES = 16384              # what the move of an empty slot costs
LEVEL_WHOLE = 1 << 20
LEVEL_MAX = 4 * LEVEL_WHOLE
LIST_EFFORT = 64
ENDLESS = (1 << 63) - 1


class Tolerance(NamedTuple):
    """Slots move once a holder is further than `begin` from its share, until all are within `end`."""

    begin: int
    end: int
    floor: int = 0              # an amount up to this is never too much


class Problem(NamedTuple):
    """What a plan follows from. Holders are numbered from 0."""

    weights: Sequence[int]      # of each holder
    zones: Sequence[int]
    holders: Sequence[int]      # of each slot, or NOBODY
    bytes: Sequence[int]        # that its move would send
    sizes: Sequence[int]
    loads: Sequence[int]
    tolerances: Tuple[Tolerance, Tolerance]
    fixed: Collection[int] = ()  # slots that count, but cannot move
    effort_max: int = 0


class Band(NamedTuple):
    """The amounts that a holder may have."""

    low: int
    high: int

    def beyond(self, amount: int) -> int:
        """How far the amount is outside."""
        return amount - self.high if amount > self.high else max(self.low - amount, 0)

    def nearest(self, amount: int) -> int:
        """The amount inside that is nearest to this one."""
        return min(max(amount, self.low), self.high)


@dataclass
class Account:
    """One holder in one measure."""

    sum: int = 0
    share: int = 0
    outer: Band = Band(0, 0)
    inner: Band = Band(0, 0)


class Board:
    """The state of the search. At least one holder has a weight."""

    def __init__(self, problem: Problem, run_slots_times: int) -> None:
        self.problem = problem
        self.run_slots_times = run_slots_times
        self.measure = SIZE
        self.guards_load = False
        self.effort = 0
        self.everybody = range(len(problem.weights))
        self.holders = list(problem.holders)
        self.amounts = [[min(amount, FIGURE_MAX) for amount in amounts] for amounts in (problem.sizes, problem.loads)]
        # What a move of each slot adds to the plan: nothing if the plan moves it already.
        self.bytes = [min(size, FIGURE_MAX) for size in problem.bytes]
        self.accounts = [[Account() for _ in self.everybody] for _ in (SIZE, LOAD)]
        self.wanted = [0 for _ in self.everybody]
        self.slots: List[Set[int]] = [set() for _ in self.everybody]
        self._fixed = set(problem.fixed)
        for slot, holder in enumerate(self.holders):
            if holder != NOBODY:
                self.slots[holder].add(slot)
        for accounts, amounts in zip(self.accounts, self.amounts):
            for account, slots in zip(accounts, self.slots):
                account.sum = sum(map(amounts.__getitem__, slots))
        self.totals = [sum(account.sum for account in accounts) for accounts in self.accounts]
        self.set_bands()

    def account(self, holder: int) -> Account:
        """In the measure that is being evened out."""
        return self.accounts[self.measure][holder]

    def movable(self, holder: int) -> Set[int]:
        """The holder's slots that are not fixed."""
        return self.slots[holder] - self._fixed

    def listed(self, holder: int) -> List[int]:
        """The same in order, counted as effort."""
        slots = sorted(self.movable(holder))
        self.effort += len(slots) + LIST_EFFORT
        return slots

    def move(self, slot: int, holder: int) -> None:
        """Gives the slot to that holder."""
        old, self.holders[slot] = self.holders[slot], holder
        self.slots[old].remove(slot)
        self.slots[holder].add(slot)
        self.bytes[slot] = min(self.problem.bytes[slot], FIGURE_MAX) if holder == self.problem.holders[slot] else 0
        for accounts, amounts in zip(self.accounts, self.amounts):
            accounts[old].sum -= amounts[slot]
            accounts[holder].sum += amounts[slot]

    def set_bands(self) -> None:
        """Computes all shares and bands anew."""
        for measure, tolerance in enumerate(self.problem.tolerances):
            for account, weight, (amount, weights) in zip(self.accounts[measure], self.problem.weights,
                                                          self._pools(measure)):
                account.share = amount * weight // weights
                account.outer, account.inner = (
                    Band(amount * weight * (WHOLE - part) // (weights * WHOLE) if measure == SIZE else 0,
                         max(-(-amount * weight * (WHOLE + part) // (weights * WHOLE)),
                             min(tolerance.floor, FIGURE_MAX) if weight else 0))
                    for part in (tolerance.begin, tolerance.end))

    def _pools(self, measure: int) -> List[Tuple[int, int]]:
        """For each holder the amount that it shares, and the weights of all that share it. A holder whose largest
        slot exceeds every share has this slot alone."""
        own = self.problem.weights
        largest = [max(map(self.amounts[measure].__getitem__, slots), default=0) for slots in self.slots]
        amount, weights, weight_max = self.totals[measure], sum(own), max(own)
        out: Set[int] = set()
        count = -1
        while count < len(out):
            count = len(out)
            for i in self.everybody:
                if i not in out and 0 < own[i] < weights \
                        and largest[i] > -(-amount * min(weight_max, weights) // weights):
                    amount -= largest[i]
                    weights -= own[i]
                    out.add(i)
        return [(largest[i], own[i]) if i in out else (amount, weights) for i in self.everybody]

    def deal(self, only_drains: bool) -> None:
        """Sets what each holder wants, so that all come into their inner bands by the least movement."""
        accounts, total = self.accounts[self.measure], self.totals[self.measure]
        bands = [Band(account.sum, ENDLESS) if only_drains and weight else account.inner
                 for account, weight in zip(accounts, self.problem.weights)]
        starts = [band.nearest(account.sum) for band, account in zip(bands, accounts)]
        rises = total > sum(starts)
        bands = [Band(start, band.high) if rises else Band(band.low, start) for band, start in zip(bands, starts)]

        def at_level(level: int) -> List[int]:
            return [band.nearest((account.share + 1) * level // LEVEL_WHOLE) for band, account in zip(bands, accounts)]

        found, step = 0, LEVEL_MAX // 2
        while step:
            found += step if sum(at_level(found + step)) <= total else 0
            step //= 2
        rest = total - sum(at_level(found))
        for i, (after, above) in enumerate(zip(at_level(found), at_level(found + 1))):
            more = min(rest, above - after)
            rest -= more
            self.wanted[i] = after + more - accounts[i].sum
