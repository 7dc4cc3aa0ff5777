"""Finds the wrong clocks that a node cannot find itself when it looks up a time.

No node knows the clock of the former primary that wrote its WAL.
"""

from __future__ import annotations

import re
from typing import Dict, List, Optional, Sequence

from ...connection.link import NodeError, Word
from ...model.node import Node
from ...model.times import Point, moment_text
from .undo_job import AmbiguousTime, FinalError, UndoJob, UndoJobs
from .undo_logs import log_words
from .undo_points import are_skewed
from .undo_shards import Clock, Shards, read_clocks


class ClockCheck:
    """Checks one point in one node's WAL. What cannot be read proves nothing, so a damaged WAL can still be rolled back."""

    def __init__(self, jobs: UndoJobs, shards: Shards, node: Node, point: Point) -> None:
        self._jobs, self._node, self._point = jobs, node, point
        self._mates = [other for other in shards.cluster.nodes.values() if other.id != node.id and not other.failed
                       and (other.primary_id or other.id) == (node.primary_id or node.id)]

    def check_past(self, references: Sequence[Clock]) -> None:
        """Raises AmbiguousTime if the result depends on which clock was right. The user may have taken the time from any
        of the reference clocks."""
        self._check_skew(references)
        self._check_unlogged_steps()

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

    def _find(self, lead_ms: int) -> Optional[UndoJob]:
        """Looks up the point on a clock that is so far ahead."""
        return self._run("FIND", "AT", Point(self._point.time_ms + lead_ms, self._point.offsets).word)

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
        return AmbiguousTime("\n  ".join([text + "Replace it with one of these candidates:", *candidates]))
