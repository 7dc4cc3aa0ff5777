"""Finds a recovery point for "now" that includes each cross-shard transaction completely or not at all.

A transaction is included if its decision is. Under load, no set of WAL offsets may achieve that, so the point also names
the commits that follow its offsets (src/core/undo/log_offsets.h). Only WALs are read: no client waits.

A prepare is logged before its decision, and the decision before each commit. These steps therefore run in order, each
on all shards:

1. Read the ends of the WALs, the starts. Whatever an earlier record depends on precedes the offsets of step 3.
2. List the prepared parts, which may precede the starts.
3. Choose the initial offsets.
4. Read the ends again, the limits. Whatever an earlier record depends on is visible to step 5.
5. Read the steps of two-phase commit since the starts. Repeat from step 4 while an outcome is missing.
"""

from __future__ import annotations

import time
from contextlib import closing
from typing import List, NamedTuple, Optional, Sequence, Set

from ...connection.link import Link, NodeError, RefusedError
from ...model.node import Node
from ...model.times import Point
from .undo_job import UndoJobs
from .undo_logs import OFFSET, has_past
from .undo_points import present
from .undo_shards import Shards, read_info

RETRY_PAUSES_SECONDS = (0, 0.01, 0.05, 0.2, 0.75, 2)
PREPARED, DECIDED, COMMITTED, ENDED = "p", "d", "c", "e"


class Step(NamedTuple):
    """A line of src/core/undo/commit_steps.h."""

    kind: str
    transaction: str
    position: int
    needs: int


class Wal(NamedTuple):
    """What is known about one shard."""

    history: str
    offset: int
    limit: int
    prepared: Set[str]
    steps: List[Step]


def consistent_present(jobs: UndoJobs, shards: Shards, owners: Sequence[Node]) -> Point:
    """Like present(), but splits no transaction between the owners. Falls back to present() if that is impossible."""
    nodes = [node for node in shards.primaries if node.slots]   # any of them may be a deciding shard
    if len(owners) > 1 and all(node.info.get(OFFSET) and has_past(node) for node in nodes):
        try:
            return _find(jobs, nodes)
        except NodeError as error:
            if jobs.stop.is_set():
                raise
            jobs.say(f"Warning: the recovery point for the current data may split cross-shard transactions: {error}.")
    return present(jobs, owners)


def cut(wals: Sequence[Wal]) -> Optional[str]:
    """The offsets of the first consistent point from the initial ones on. None if more of the WALs must be read."""
    decided = {step.transaction for wal in wals for step in wal.steps if step.kind == DECIDED}
    # These were decided before the starts.
    included = {step.transaction for wal in wals for step in wal.steps
                if step.kind == COMMITTED and step.position < wal.limit} - decided
    while all(wal.offset <= wal.limit for wal in wals):
        included.update(step.transaction for wal in wals for step in wal.steps
                        if step.kind in (DECIDED, COMMITTED) and step.position < wal.offset)
        offsets = [max([wal.offset, *(step.needs for step in wal.steps if step.transaction in included)]) for wal in wals]
        if offsets == [wal.offset for wal in wals]:
            items = [_item(wal, included) for wal in wals]
            return ",".join(items) if all(items) else None
        wals = [wal._replace(offset=offset) for wal, offset in zip(wals, offsets)]
    return None


def _item(wal: Wal, included: Set[str]) -> str:
    """One shard's offset with its late commits. Empty if a part that matters has not ended."""
    prepares = {step.transaction: step.position for step in wal.steps if step.kind == PREPARED}
    later = {name for name, position in prepares.items() if position >= wal.offset} - included
    ends = [step for step in wal.steps if step.kind in (COMMITTED, ENDED) and step.position < wal.limit]
    if wal.prepared.union(prepares) - later - {step.transaction for step in ends}:
        return ""
    late = [step for step in ends if step.position >= wal.offset and step.transaction not in later]
    positions = [wal.offset, *(step.position for step in late if step.kind == COMMITTED and step.transaction in included)]
    if late:
        positions.append(late[-1].position + 1)
    return f"{wal.history}:{wal.offset}" + "".join(f"+{after - before}" for before, after in zip(positions, positions[1:]))


def _find(jobs: UndoJobs, nodes: Sequence[Node]) -> Point:
    """Runs the steps at the top of this file."""
    def read_ends() -> List[str]:
        return jobs.all(lambda node: read_info(node.address, jobs.access).get(OFFSET, ""), nodes)
    starts = read_ends()
    prepared = jobs.all(lambda node: _read_prepared(jobs, node), nodes)
    point = present(jobs, nodes)
    histories = [item.partition(":")[0] for item in starts]

    def positions(items: Sequence[str]) -> List[int]:
        if not all(items) or [item.partition(":")[0] for item in items] != histories:
            raise NodeError("a primary has restarted or failed over")
        return [int(item.partition(":")[2]) for item in items]
    initial = positions(point.offsets.split(","))
    for seconds in RETRY_PAUSES_SECONDS:
        time.sleep(seconds)
        limits = positions(read_ends())
        steps = jobs.all(lambda node: _read_steps(jobs, node, Point(point.time_ms, ",".join(starts))), nodes)
        if offsets := cut(list(map(Wal, histories, initial, limits, prepared, steps))):
            return Point(point.time_ms, offsets)
    raise NodeError("a transaction has not finished (see CLUSTER TRANSACTIONS)")


def _read_prepared(jobs: UndoJobs, node: Node) -> Set[str]:
    """The transactions with a prepared part on the node. Without permission to list them, an old part is not awaited,
    and is reported as open if it ends too late."""
    with closing(Link(node.address, jobs.access)) as link:
        try:
            rows = [dict(zip(row[::2], row[1::2])) for row in link.ask("CLUSTER", "TRANSACTIONS")]
        except RefusedError:
            return set()
    return {row[b"id"].decode() for row in rows if row[b"state"] == b"prepared"}


def _read_steps(jobs: UndoJobs, node: Node, start: Point) -> List[Step]:
    """The node's steps from a point to the end of its WAL."""
    lines = jobs.finish(node.address, "FIND", "AT", start.word, "STEPS").status["steps"].decode().splitlines()
    return [Step(kind, name, int(position), int(needs)) for kind, name, position, needs in map(str.split, lines)]
