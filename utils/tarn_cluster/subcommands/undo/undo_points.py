"""Turns "now" and the times of the command line into recovery points that a wrong clock cannot shift."""

from __future__ import annotations

import time
from typing import Dict, List, Sequence, Tuple

from ...connection.link import Address, NodeError
from ...model.node import Node
from ...model.times import Point, When, moment_text
from .undo_job import AmbiguousTime, FinalError, UndoJobs
from .undo_logs import OFFSET, has_past
from .undo_shards import AHEAD_MS_MAX, Clock, read_clocks, read_info

FENCE_MS_MAX = 2000     # how long a run waits at most for the slowest clock
OWN_CLOCK = Clock(Address("", 0), 0, 0, 0)


def present(jobs: UndoJobs, nodes: Sequence[Node]) -> Point:
    """A point with every write that these primaries have acknowledged, and with none that is sent after the return.

    The ends of the WALs cannot be read at the same instant. So each shard advances from its end to a common instant,
    expressed on its own clock. A clock that jumps meanwhile affects only the writes during this call.
    A single shard reads no WAL for this, so it can still be rolled back to before a corrupt record."""
    ends = jobs.all(lambda node: read_info(node.address, jobs.access).get(OFFSET, ""), nodes)
    clocks = read_clocks(jobs, nodes)
    slowest = min(clocks, key=lambda clock: clock.ahead_ms_max)
    leads = [clock.lead_ms(slowest) for clock in clocks]
    times = [clock.now_ms - lead_ms for clock, lead_ms in zip(clocks, leads)]
    time.sleep((min(max(times) - min(times), FENCE_MS_MAX) + 2) / 1000)

    def advance(index: int) -> str:
        node, start = nodes[index], Point(max(times) + leads[index], ends[index])
        if len(nodes) == 1 or not start.offsets or not has_past(node):
            return start.offsets
        return jobs.finish(node.address, "FIND", "AT", start.word, "ADVANCE").offset
    return Point(max(times), ",".join(filter(None, jobs.all(advance, range(len(nodes))))))


def resolve(jobs: UndoJobs, nodes: Sequence[Node], clocks: Sequence[Clock], when: When) -> Point:
    """The point that a past time means. Raises AmbiguousTime if that depends on which clock is right."""
    slowest = min(clocks, key=lambda clock: clock.now_ms)
    # A slow clock must not turn a time of today into one of yesterday.
    latest_ms = max(int(time.time() * 1000), *(clock.now_ms for clock in clocks))
    point = Point(time_of(when, slowest.now_ms if when.is_relative else latest_ms), when.offsets)
    candidates = _candidates(jobs, list(zip(nodes, clocks)), point, reference_clocks(when, clocks))
    if candidates:
        raise AmbiguousTime("\n  ".join([f"{moment_text(point.time_ms)} is ambiguous, because the clocks differ. Replace "
                                         "it with one of these candidates:", *candidates]))
    if not point.offsets:
        check_past(point.time_ms, slowest.now_ms)
    return point


def reference_clocks(when: When, clocks: Sequence[Clock]) -> List[Clock]:
    """The clocks that a time of the command line may refer to."""
    return [min(clocks, key=lambda clock: clock.now_ms)] if when.is_relative else [OWN_CLOCK, *clocks]


def time_of(when: When, now_ms: int) -> int:
    """The time in Unix milliseconds."""
    try:
        return when.resolve(now_ms)
    except ValueError as error:
        raise NodeError(str(error)) from None


def check_past(time_ms: int, now_ms: int) -> int:
    """Returns the time, unless it is in the future."""
    if time_ms > now_ms:
        raise NodeError(f"{moment_text(time_ms)} is in the future: the server time is {moment_text(now_ms)}")
    return time_ms


def are_skewed(clocks: Sequence[Clock]) -> bool:
    """Whether a time of one of these clocks is useless on another."""
    return max(clock.ahead_ms_min for clock in clocks) - min(clock.ahead_ms_max for clock in clocks) > AHEAD_MS_MAX


def find_offsets(jobs: UndoJobs, points: Sequence[Tuple[Node, Point]]) -> List[str]:
    """The offsets of the nodes that retain their points. Raises AmbiguousTime if a node's clock was changed."""
    results = jobs.each(lambda pair: jobs.finish(pair[0].address, "FIND", "AT", pair[1].word).offset, points)
    for result in results:
        if isinstance(result, FinalError):
            raise result
    return [result for result in results if isinstance(result, str)]


def is_ambiguous(jobs: UndoJobs, nodes: Sequence[Node], time_ms: int) -> bool:
    """Whether the time has several places in the WAL of one of these nodes."""
    try:
        find_offsets(jobs, [(node, Point(time_ms)) for node in nodes])
    except AmbiguousTime:
        return True
    return False


def _candidates(jobs: UndoJobs, nodes: Sequence[Tuple[Node, Clock]], point: Point, references: Sequence[Clock]) -> List[str]:
    """Describes what the point means by each of the reference clocks. Empty if that changes nothing."""
    if not are_skewed([*references, *(clock for _, clock in nodes)]):
        return []
    refusals: List[str] = []

    def offsets_at(times: Sequence[int]) -> List[str]:
        """Empty if a node finds its time ambiguous. That node's candidates are then listed last."""
        try:
            return find_offsets(jobs, [(node, Point(time_ms, point.offsets)) for (node, _), time_ms in zip(nodes, times)])
        except AmbiguousTime as error:
            refusals.append(str(error))
            return []

    literal = offsets_at([point.time_ms] * len(nodes))
    found: Dict[str, str] = {}
    for index, reference in enumerate(references):
        times = [point.time_ms + clock.lead_ms(reference) for _, clock in nodes]
        if not all(are_skewed([reference, other]) for other in references[:index]):
            continue
        offsets = offsets_at(times)
        if offsets != literal and len(offsets) >= len(literal):
            where = "this machine" if reference is OWN_CLOCK else reference.address
            found.setdefault(",".join(offsets), f"{Point(min(times), ','.join(offsets)).text} (by the clock on {where})")
    if (found or refusals) and len(literal) == len(nodes):
        found[",".join(literal)] = f"{Point(point.time_ms, ','.join(literal)).text} (by each server's own clock)"
    return [*found.values(), *dict.fromkeys(refusals)]
