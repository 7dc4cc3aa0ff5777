"""Which slots have to change their holder, so that each holder has its share.

This is src/core/cluster/map/balance/balance_plan.c in Python, for clusters of any server. That file's header has the steps and
the guarantees. tests/tarn_cluster/balance_test.py proves that both make the same plans.
"""

from __future__ import annotations

from typing import Callable, Container, List, Optional, Set

from .balance_board import LOAD, SIZE, WHOLE, Board, Problem
from .balance_trade import Trade, even_amount

ROUNDS_MAX = 24
PARTNERS_MAX = 8
LARGE_TIMES = 8
LARGE_PART = 16
LONG_RUN_TIMES = 256
SHORT_RUN_TIMES = 3
MOST_SLOTS = 16384 * 7 // 10


def balance_plan(problem: Problem) -> List[int]:
    """The holder of each slot after the moves. Long runs must not move most slots where half as many would do."""
    after = _plan_with(problem, LONG_RUN_TIMES)
    moved = _count_moved(problem, after)
    if moved > MOST_SLOTS:
        other = _plan_with(problem, SHORT_RUN_TIMES)
        if 0 < _count_moved(problem, other) <= moved // 2:
            return other
    return after


def _count_moved(problem: Problem, after: List[int]) -> int:
    return sum(old != new for old, new in zip(problem.holders, after))


def _plan_with(problem: Problem, run_slots_times: int) -> List[int]:
    """A plan whose runs have at most so many times the slots that would do."""
    if any(problem.weights):
        board = Board(problem, run_slots_times)
        if _Search(board).run():
            return board.holders
    return list(problem.holders)


class _Search:
    """Makes a plan on a board."""

    def __init__(self, board: Board) -> None:
        self._board = board
        self._problem = board.problem
        self._staying = [i for i in board.everybody if board.problem.weights[i]]

    def run(self) -> bool:
        """False: the plan is not worth its moves."""
        board = self._board
        size_before, load_before, inner_before = self._beyond(SIZE), self._beyond(LOAD), self._beyond_inner(LOAD)
        leaving = [i for i in board.everybody if not self._problem.weights[i] and board.movable(i)]
        if leaving:
            board.deal(only_drains=True)
            for giver in leaving:
                self._drain(giver)
            board.set_bands()
            board.effort = 0
        evens_sizes = self._beyond(SIZE) > 0
        if evens_sizes:
            self._even_out(SIZE)
        can_wait = self._is_tired() and self._beyond(LOAD) <= load_before and self._has_gained(SIZE, size_before)
        if not can_wait and (self._beyond(LOAD) or self._beyond_inner(LOAD) > inner_before):
            board.effort //= 2
            self._even_out(LOAD)
            board.guards_load = True
            if evens_sizes or self._beyond(SIZE):
                self._even_out(SIZE)
        self._take_back()
        return bool(leaving) or self._has_gained(LOAD, load_before) \
            or (self._beyond(LOAD) <= load_before and self._has_gained(SIZE, size_before))

    def _has_gained(self, measure: int, before: int) -> bool:
        """A gain counts if it halves the excess, or is as large as the hysteresis of a mean holder."""
        tolerance, after = self._problem.tolerances[measure], self._beyond(measure)
        margin = self._board.totals[measure] // len(self._problem.weights) // WHOLE * (tolerance.begin - tolerance.end)
        return after < before and (2 * after <= before or before - after >= margin)

    def _beyond(self, measure: int) -> int:
        """The sum of what the holders have beyond their outer bands."""
        accounts = self._board.accounts[measure]
        return sum(accounts[i].outer.beyond(accounts[i].sum) for i in self._staying)

    def _beyond_inner(self, measure: int) -> int:
        accounts = self._board.accounts[measure]
        return sum(accounts[i].inner.beyond(accounts[i].sum) for i in self._staying)

    def _is_tired(self) -> bool:
        return 0 < self._problem.effort_max <= self._board.effort

    def _taker(self, giver: int, near_min: int, tried: Container[int] = ()) -> Optional[int]:
        """The holder that wants most. Those in the giver's zone come first, if they want at least `near_min`."""
        zones, wanted = self._problem.zones, self._board.wanted
        takers = [i for i in self._staying if i not in tried]
        if not takers:
            return None
        return max(takers, key=lambda i: (zones[i] == zones[giver] and wanted[i] >= near_min, wanted[i]))

    def _drain(self, giver: int) -> None:
        """Large slots go first, each to the holder with most room. The others fill the gaps, in runs."""
        board, sizes = self._board, self._board.amounts[SIZE]
        slots = board.listed(giver)
        total = board.account(giver).sum
        large = max(LARGE_TIMES * (total // len(slots) + 1), total // LARGE_PART)
        taker = None
        for slot in sorted(slots, key=lambda slot: -sizes[slot] if sizes[slot] >= large else 0):
            if taker is None or 2 * board.wanted[taker] < sizes[slot]:
                taker = self._taker(giver, max(sizes[slot], 1))
            assert taker is not None
            board.wanted[taker] -= sizes[slot]
            board.move(slot, taker)
            if sizes[slot] >= large:
                taker = None

    def _even_out(self, measure: int) -> None:
        self._board.measure = measure
        for _ in range(ROUNDS_MAX):
            self._board.deal(only_drains=False)
            if not self._trade_in_turn(self._give) and not self._trade_in_turn(self._trade_with_anybody):
                return
            self._board.set_bands()

    def _trade_in_turn(self, trade: Callable[[int], int]) -> int:
        """Lets each holder trade, those first that are furthest from their bands. Returns the amount that has moved."""
        accounts = self._board.accounts[self._board.measure]
        return sum(map(trade, sorted(self._staying, key=lambda i: -float(accounts[i].inner.beyond(accounts[i].sum)))))

    def _give(self, giver: int) -> int:
        """Gives what the deal says to those that want it. Returns the amount that has moved."""
        wanted = self._board.wanted
        tried: Set[int] = set()
        total = misses = 0
        while wanted[giver] < 0 and misses < PARTNERS_MAX and not self._is_tired():
            taker = self._taker(giver, 1, tried)
            if taker is None or wanted[taker] <= 0:
                break
            amount = min(-wanted[giver], wanted[taker])
            moved = Trade(self._board, giver, taker, amount).make()
            counted = max(moved, amount) if 2 * moved >= amount else moved
            wanted[giver] += counted
            wanted[taker] -= counted
            tried.add(taker)
            misses += counted < amount
            total += moved
        return total

    def _trade_with_anybody(self, holder: int) -> int:
        """Makes one trade for a holder that is outside of its band. Returns the amount that has moved."""
        board, own = self._board, self._board.account(holder)
        beyond = own.inner.beyond(own.sum)
        if not beyond:
            return 0
        gives = own.sum > own.inner.high
        partners = sorted((i for i in self._staying if i != holder),
                          key=lambda i: (board.account(i).sum - board.account(i).share) * (1 if gives else -1))
        for partner in partners[:PARTNERS_MAX]:
            giver, taker = (holder, partner) if gives else (partner, holder)
            amount = min(beyond, even_amount(board, giver, taker))
            moved = Trade(board, giver, taker, amount).make() if amount and not self._is_tired() else 0
            if moved:
                return moved
        return 0

    def _take_back(self) -> None:
        """Later trades can make earlier ones needless. Empty slots move on: they only close the gaps of a run."""
        board, problem = self._board, self._problem
        moved = [slot for slot, home in enumerate(problem.holders) if board.holders[slot] != home
                 and problem.weights[home] and (problem.bytes[slot] or problem.sizes[slot])]
        for slot in sorted(moved, key=lambda slot: -float(problem.bytes[slot])):
            home, away = problem.holders[slot], board.holders[slot]
            if len(board.slots[away]) > 1 and all(
                    not amounts[slot] or (accounts[home].sum + amounts[slot] <= accounts[home].inner.high
                                          and accounts[away].sum - amounts[slot] >= accounts[away].inner.low)
                    for accounts, amounts in zip(board.accounts, board.amounts)):
                board.move(slot, home)
        board.set_bands()
