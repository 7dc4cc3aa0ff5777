"""Checks a history of RPUSH and LLEN against the final lists.

Each RPUSH appends a unique value and returns its position, so the final list gives the order of all writes to a key.
Unlike tests/history, this checker can allow for the writes that a promotion discards.
"""

from __future__ import annotations

import math
from dataclasses import dataclass, field


@dataclass
class Operation:
    """One request. Times are those of time.monotonic()."""

    key: str
    value: bytes                    # empty for a read
    site: str                       # of the node that received the request
    began: float
    ended: float = math.inf
    length: int | None = None       # the reply; None if the outcome is unknown
    is_on_standby: bool = False     # WAITSTANDBY returned 1


@dataclass
class Promotion:
    """The facts that determine which writes may be lost."""

    old_site: str
    began: float
    fenced: float                   # the old site must serve no request that begins later from its own data
    shards: dict[str, int] = field(default_factory=dict)    # of the keys that were not being migrated

    def may_discard(self, operation: Operation) -> bool:
        """Whether a primary of the old site may have served the operation."""
        return operation.began < (self.fenced if operation.site == self.old_site else self.began)


def check(history: list[Operation], lists: dict[str, list[bytes]], promotion: Promotion | None) -> list[Operation]:
    """Returns the acknowledged writes that were lost legitimately. Raises AssertionError for any violation."""
    kept: list[Operation] = []
    lost: list[Operation] = []
    for key, values in lists.items():
        operations = [operation for operation in history if operation.key == key]
        writes = {operation.value: operation for operation in operations if operation.value}
        assert len(set(values)) == len(values), f"a write was applied twice: {key} {values}"
        assert set(values) <= set(writes), f"a value was never written: {key} {values}"
        applied = [writes.pop(value) for value in values]
        _check_order(applied)
        for read in operations:
            if not read.value and not (promotion and promotion.may_discard(read)):
                _check_read(read, applied)
        kept += applied
        lost += [write for write in writes.values() if write.length is not None]
    for write in lost:
        assert promotion and promotion.may_discard(write), f"an acknowledged write was lost: {write}"
        assert not write.is_on_standby, f"a write was lost after WAITSTANDBY: {write}"
    if promotion:
        _check_suffixes(kept, lost, promotion)
    return lost


def _check_order(applied: list[Operation]) -> None:
    latest_begin = -math.inf
    for length, write in enumerate(applied, 1):
        assert write.length in (None, length), f"a write has changed its position to {length}: {write}"
        assert write.ended >= latest_begin, f"a write follows a later one: {write}"
        latest_begin = max(latest_begin, write.began)


def _check_read(read: Operation, applied: list[Operation]) -> None:
    if read.length is not None:
        assert all(write.ended >= read.began for write in applied[read.length:]), f"a read was stale: {read}"
        assert sum(write.began <= read.ended for write in applied[:read.length]) == read.length, \
            f"a read saw a write that did not exist: {read}"


def _check_suffixes(kept: list[Operation], lost: list[Operation], promotion: Promotion) -> None:
    """No write of the old site survives after a lost write to the same shard, or to the same migrating key."""
    first_lost: dict[int | str, Operation] = {}
    for write in sorted(lost, key=lambda write: write.ended):
        first_lost.setdefault(promotion.shards.get(write.key, write.key), write)
    for write in kept:
        gap = first_lost.get(promotion.shards.get(write.key, write.key))
        if gap and write.ended < promotion.began:
            assert write.began <= gap.ended, f"the loss is not a suffix: {write} survived {gap}"
