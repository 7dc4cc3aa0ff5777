"""Finds the wrong clocks that a node cannot find itself when it looks up a time.

No node knows the clock of the former primary that wrote its WAL. A node before 0.4.0 does not examine its timestamps either,
but its key history shows many of them.
"""

from __future__ import annotations

import re
from contextlib import suppress
from typing import Dict, List, Optional, Sequence

from ...connection.link import NodeError, Word
from ...model.node import Node
from ...model.times import Point, moment_text, parse_time
from .undo_job import AmbiguousTime, FinalError, UndoJob, UndoJobs
from .undo_logs import OFFSET, FormerLog, has_past, log_words
from .undo_points import are_skewed, is_ambiguous
from .undo_shards import Clock, Shards, read_clocks

STEP_IGNORED_MS = 1000      # LOG_TIME_SLACK_MS: older versions allow their workers' timestamps to overlap by this much
TRUST_OPTION = "--trust-timestamps"


def went_back(earlier: Sequence[int], later: Sequence[int], time_ms: int) -> bool:
    """Whether the timestamps before and after a recovery point, in WAL order, allow another point for its time.
    src/core/undo/time_candidates.h explains the cases."""
    if earlier and max(earlier) > min(earlier[-1], time_ms) + STEP_IGNORED_MS:
        return True
    gap_ms_max = 0
    for first_ms, second_ms in zip(later, later[1:]):
        step_ms = first_ms - second_ms
        if second_ms < later[0] - STEP_IGNORED_MS or step_ms > max(gap_ms_max, STEP_IGNORED_MS, later[0] - time_ms):
            return True
        gap_ms_max = max(gap_ms_max, -step_ms)
    return False


class ClockCheck:
    """Checks one point in one node's WAL. What cannot be read proves nothing, so a damaged WAL can still be rolled back."""

    def __init__(self, jobs: UndoJobs, shards: Shards, node: Node, point: Point) -> None:
        self._jobs, self._node, self._point = jobs, node, point
        self._is_older = OFFSET not in node.info
        self._mates = [other for other in shards.cluster.nodes.values() if other.id != node.id and not other.failed
                       and (other.primary_id or other.id) == (node.primary_id or node.id)]

    def check_present(self) -> None:
        """Raises AmbiguousTime if "now" would omit writes. Only older nodes look it up by time."""
        if self._is_older:
            self._check_timestamps(is_now=True)

    def check_past(self, references: Sequence[Clock]) -> None:
        """Raises AmbiguousTime if the result depends on which clock was right. The user may have taken the time from any
        of the reference clocks."""
        self._check_skew(references)
        self._check_unlogged_steps()
        if self._is_older:
            self._check_timestamps(is_now=False)
            newer = [mate for mate in self._mates if OFFSET in mate.info and has_past(mate)]
            if is_ambiguous(self._jobs, newer, self._point.time_ms):
                raise self._refusal("the clock was changed")

    def _check_skew(self, references: Sequence[Clock]) -> None:
        """Converts the time to each clock that may have written the WAL. Another member of the shard can have written
        only the part before the current history."""
        fork = self._node.number("second_repl_offset") - 1
        for writer in self._clocks([self._node, *(self._mates if fork > 1 else ())]):
            leads = [writer.lead_ms(clock) for clock in references if are_skewed([writer, clock])]
            literal = self._find(0) if leads else None
            if not literal:
                continue
            own = literal.status["position"]
            for lead_ms in {round(lead_ms, -3): lead_ms for lead_ms in leads}.values():
                others = [self._candidate(offset, f"if {writer.address} was the primary then")
                          for position, offset in self._places(lead_ms).items()
                          if position != own and (writer.address == self._node.address or min(position, own) < fork)]
                if others:
                    raise self._refusal(f"the clock on {writer.address} differs by {lead_ms / 1000:+.1f} s",
                                        *others, self._candidate(literal.offset, "by the timestamps"))

    def _check_unlogged_steps(self) -> None:
        """Converts the time for each former primary whose clock was stepped. A replica cannot record that in the WAL."""
        for writer in (self._node, *self._mates):
            step_ms, end = writer.number("tarn_undo_clock_step_ms"), writer.number("tarn_undo_clock_step_offset")
            literal = self._find(0) if step_ms else None
            if not literal:
                continue
            own = literal.status["position"]
            others = [self._candidate(offset, "by the corrected clock") for position, offset in self._places(-step_ms).items()
                      if position != own and min(position, own) < end]
            if others:
                raise self._refusal(f"the clock on {writer.address} was changed by {step_ms / 1000:+.1f} s",
                                    *others, self._candidate(literal.offset, "by the timestamps"))

    def _places(self, lead_ms: int) -> Dict[int, str]:
        """Returns all WAL offsets that the point can mean on a clock that is so far ahead, each with its text."""
        try:
            job = self._find(lead_ms)
        except AmbiguousTime as error:
            return {int(position): offset for offset, position in re.findall(r"Z/(\w+:(\d+))", str(error))}
        return {job.status["position"]: job.offset} if job else {}

    def _check_timestamps(self, is_now: bool) -> None:
        """Looks for a step back in the WAL of an older node, and between that WAL and its clock."""
        found = self._find(0)
        if not found:
            return
        position = found.status["position"]
        times = sorted(self._sample(position).items())
        earlier = [time_ms for offset, time_ms in times if offset < position and not is_now]
        later = [time_ms for offset, time_ms in times if offset >= position]
        if not self._node.primary_id and not isinstance(self._node, FormerLog):
            later += [clock.now_ms for clock in self._clocks([self._node])]
        if went_back(earlier, later, self._point.time_ms):
            raise self._refusal("the clock was set back")

    def _sample(self, position: int) -> Dict[int, int]:
        """Returns timestamps by WAL offset. A node lists only its last matches. So a long WAL is also asked for the last
        changes that are older than the recovery point, which reveals any of them that follow it."""
        next_ms = self._time_at(position)
        times = {position: next_ms} if next_ms else {}
        limits: List[Sequence[Word]] = [(), ("TO", max(next_ms - STEP_IGNORED_MS - 1, 0))] if next_ms else [()]
        limits.append(("TO", self._point.time_ms))
        for limit in limits:
            job = self._run("HISTORY", "MATCH", "*", *limit)
            if not job:
                break
            changes = job.status["key_changes"]
            times.update((row[1], row[0]) for row in (*changes, *job.status["notes"]))
            if not limit and len(changes) == job.status["key_changes_found"]:
                break
        return times

    def _time_at(self, position: int) -> int:
        """Returns the timestamp of the record batch at an offset, or 0. Older nodes name it when they reject a wrong one."""
        try:
            self._jobs.finish(self._node.address, "FIND", "AT", 1, "POSITION", position, *log_words(self._node))
        except NodeError as error:
            if found := re.search(r"(\S+Z), not ", str(error)):
                with suppress(ValueError):
                    return parse_time(found[1]).resolve(0)
        return 0

    def _find(self, lead_ms: int) -> Optional[UndoJob]:
        """Looks up the point on a clock that is so far ahead."""
        return self._run("FIND", "AT", Point(self._point.time_ms + lead_ms, "" if self._is_older else self._point.offsets).word)

    def _run(self, *words: Word) -> Optional[UndoJob]:
        """Returns None if the WAL does not have the answer."""
        try:
            return self._jobs.finish(self._node.address, *words, *log_words(self._node))
        except FinalError:
            raise
        except NodeError:
            return None

    def _clocks(self, nodes: Sequence[Node]) -> List[Clock]:
        """Returns the clocks of the nodes that answer."""
        results = self._jobs.each(lambda node: read_clocks(self._jobs, [node])[0], nodes)
        return [result for result in results if isinstance(result, Clock)]

    def _candidate(self, offset: str, meaning: str) -> str:
        return f"{Point(self._point.time_ms, ','.join(filter(None, (offset, self._point.offsets)))).text} ({meaning})"

    def _refusal(self, reason: str, *candidates: str) -> AmbiguousTime:
        text = f"{self._node.address}: {moment_text(self._point.time_ms)} is ambiguous, because {reason}. "
        if self._is_older:
            return AmbiguousTime(text + "Upgrade this node to 0.4.0 or later to choose between the candidates. To use its "
                                        f"timestamps as they are, add {TRUST_OPTION}, and check the result with diff first")
        return AmbiguousTime("\n  ".join([text + "Replace it with one of these candidates:", *candidates]))
