"""The slots that one holder gives to another one, in a plan that is being made.

This is src/core/cluster/map/balance/balance_trade.c in Python. The C files explain the method.
"""

from __future__ import annotations

from bisect import bisect_right
from typing import List, NamedTuple, Optional, Tuple

from .balance_board import ENDLESS, LOAD, SIZE, SLOT_BYTES, Board

RUN_BYTES_PART = 8
RUN_AMOUNT_PART = 64
RUN_INSIDE_PART = 8
SWAP_PART = 16


class Step(NamedTuple):
    """One slot that moves, or two that are exchanged."""

    given: int
    returned: Optional[int]
    gain: int
    cost: int

    @property
    def worth(self) -> float:
        """The square prefers one large step to many small ones that are as cheap."""
        return float(self.gain) * float(self.gain) / float(self.cost)


def even_amount(board: Board, giver: int, taker: int) -> int:
    """The amount that would leave both holders equally full, by their weights."""
    weights = board.problem.weights
    lead = board.account(giver).sum * weights[taker] - board.account(taker).sum * weights[giver]
    return max(lead, 0) // (weights[giver] + weights[taker])


class Trade:
    """So much of the board's measure is to go from the giver to the taker."""

    def __init__(self, board: Board, giver: int, taker: int, amount: int) -> None:
        self._board, self._giver, self._taker, self._amount = board, giver, taker, amount
        self._amounts, self._loads = board.amounts[board.measure], board.amounts[LOAD]
        self._slots = board.listed(giver)
        self._spare = len(board.slots[giver]) - 1
        self._giver_room, self._taker_room = (
            max((load.inner.high + load.outer.high) // 2 - load.sum, 0) if board.guards_load else ENDLESS
            for load in (board.accounts[LOAD][giver], board.accounts[LOAD][taker]))

    def make(self) -> int:
        """Moves slots on the board. Returns the net amount that has moved; 0 if nothing helps."""
        board = self._board
        before = board.account(self._taker).sum
        picked, amount = self._pick()
        size = sum(board.bytes[slot] for slot in picked)
        gain = self._gain(amount)
        step = self._step(amount if gain > 0 else 0)
        if step and (gain <= 0 or step.gain * (size + len(picked) * SLOT_BYTES) > gain * step.cost):
            board.move(step.given, self._taker)
            if step.returned is not None:
                board.move(step.returned, self._giver)
        elif gain > 0:
            for slot in self._run(picked, size, gain) or picked:
                board.move(slot, self._taker)
        return board.account(self._taker).sum - before

    def _gain(self, amount: int) -> int:
        """How much nearer to their bands the two holders come if so much moves."""
        giver, taker = self._board.account(self._giver), self._board.account(self._taker)
        return (giver.inner.beyond(giver.sum) + taker.inner.beyond(taker.sum)
                - giver.inner.beyond(giver.sum - amount) - taker.inner.beyond(taker.sum + amount))

    def _pick(self) -> Tuple[List[int], int]:
        """The slots that move most for least data, as many as fit; and their amount."""
        board, amounts, loads = self._board, self._amounts, self._loads
        sizes, all_load = (board.totals[SIZE] if board.measure == SIZE else 0), board.totals[LOAD] or 1
        picked: List[int] = []
        amount = load = 0
        for slot in sorted(self._slots, key=lambda slot: -float(amounts[slot]) / float(
                board.bytes[slot] + SLOT_BYTES + loads[slot] * sizes // all_load)):
            if len(picked) >= self._spare or amount == self._amount:
                break
            if 0 < amounts[slot] <= self._amount - amount and load + loads[slot] <= self._taker_room:
                picked.append(slot)
                amount += amounts[slot]
                load += loads[slot]
        return picked, amount

    def _run(self, picked: List[int], picked_bytes: int, picked_gain: int) -> List[int]:
        """The cheapest run of neighbours that is not much more to move than the pick, or nothing."""
        slots, amounts, loads, sizes = self._slots, self._amounts, self._loads, self._board.bytes
        amount_max = self._amount + self._amount // RUN_AMOUNT_PART
        count_max = min(self._board.run_slots_times * len(picked), self._spare)
        size_max = picked_bytes + picked_bytes // RUN_BYTES_PART
        load_max = sum(loads[slot] for slot in picked) if self._board.guards_load else ENDLESS
        lowest, best = ENDLESS, slice(0)
        first = amount = load = size = 0
        for end, slot in enumerate(slots, 1):
            amount, load, size = amount + amounts[slot], load + loads[slot], size + sizes[slot]
            while amount - amounts[slots[first]] >= self._amount:
                gone = slots[first]
                amount, load, size = amount - amounts[gone], load - loads[gone], size - sizes[gone]
                first += 1
            if self._amount <= amount and end - first <= count_max and size <= size_max and load <= load_max:
                cost = size + (end - first) * SLOT_BYTES
                cost += cost // RUN_INSIDE_PART if first > 0 and end < len(slots) else 0
                if cost < lowest and self._gain(amount) >= (1 if amount <= amount_max else picked_gain):
                    lowest, best = cost, slice(first, end)
        return slots[best]

    def _step(self, picked_amount: int) -> Optional[Step]:
        """The best step that moves more than the pick."""
        amounts = self._amounts
        even = even_amount(self._board, self._giver, self._taker)
        net = range(picked_amount + 1, even + even // 2 + 1)
        large = sorted((slot for slot in self._slots if amounts[slot] > picked_amount), key=amounts.__getitem__)
        if not large or not net:
            return None
        others = sorted(self._board.listed(self._taker), key=amounts.__getitem__)
        theirs = [amounts[slot] for slot in others]
        best = None
        for given in large:
            above = bisect_right(theirs, amounts[given] - self._amount)
            for returned in (None, *others[max(above - 1, 0):above + 1]):
                step = self._consider(given, returned, net)
                if step and (not best or step.worth > best.worth):
                    best = step
        return best

    def _consider(self, given: int, returned: Optional[int], net: range) -> Optional[Step]:
        """The step, if it is allowed and helps."""
        sizes = self._board.bytes
        back, load, cost = 0, self._loads[given], sizes[given] + SLOT_BYTES
        if returned is not None:
            back, load, cost = self._amounts[returned], load - self._loads[returned], cost + sizes[returned] + SLOT_BYTES
        amount = self._amounts[given] - back
        if amount not in net or amount * SWAP_PART < amount + 2 * back or (returned is None and self._spare < 1) \
                or not -self._giver_room <= load <= self._taker_room:
            return None
        gain = self._gain(amount)
        return Step(given, returned, gain, cost) if gain > 0 else None
