"""Collects which keys were written since the damage, for slots whose owner does not have all of that in its own log.
src/core/undo/key_marks.h has the format of the marks."""

from __future__ import annotations

import bisect
import struct
from typing import Dict, List, NamedTuple, Sequence, Set, Tuple

from ...connection.link import NodeError, Word
from ...model.node import Node
from ...model.slots import ANCHOR
from .undo_job import UndoJobs
from .undo_logs import FormerLog, former_logs
from .undo_notes import Goal
from .undo_plan import Step
from .undo_points import present
from .undo_shards import Shards, check_keeps_newer, why_unfit

GAP_MS_MAX = 1000               # between two logs of a slot. The clocks of their nodes differ
RECORD_HEADER = struct.Struct("<HI")
KEY_BYTES = 8


class Cover(NamedTuple):
    """From each time until the next, a log has all writes to some slots. A set of slots is a number's bits."""

    times_ms: List[int]
    slots: List[int]

    @classmethod
    def parse(cls, text: str, is_current: bool) -> Cover:
        """Reads the field `cover`. Its last line holds until now only if the log still gets its shard's writes."""
        cover = cls([], [])
        for line in text.splitlines():
            time_ms, _, ranges = line.partition(" ")
            ends = [part.split("-") for part in ranges.split(",") if part]
            cover.times_ms.append(max([int(time_ms), *cover.times_ms[-1:]]))
            cover.slots.append(sum((2 << int(end[-1])) - (1 << int(end[0])) for end in ends))
        if not is_current:
            cover.slots[-1] = 0
        return cover

    def near(self, time_ms: int) -> List[int]:
        """The sets of slots at this time and shortly afterwards."""
        first = max(bisect.bisect_right(self.times_ms, time_ms) - 1, 0)
        return self.slots[first:bisect.bisect_right(self.times_ms, time_ms + GAP_MS_MAX)]


def uncovered(covers: Sequence[Cover], slots: Sequence[int], since_ms: int) -> Set[int]:
    """The slots that were in none of the logs at some time since then."""
    always = -1
    for time_ms in {since_ms, *(time_ms for cover in covers for time_ms in cover.times_ms if time_ms > since_ms)}:
        covered = 0
        for cover in covers:
            for bits in cover.near(time_ms):
                covered |= bits
        always &= covered
    return {slot for slot in slots if not always >> slot & 1}


class Marks:
    """What the logs of all shards say about some slots."""

    def __init__(self, jobs: UndoJobs, shards: Shards, goal: Goal, steps: Sequence[Step], choice: Sequence[Word]) -> None:
        """Runs UNDO MARKS on each log. `choice` has the words that choose the steps' slots and their keys."""
        def read(node: Node) -> Tuple[bytes, Cover]:
            check_keeps_newer([node])
            moment = goal.moment_at(node)
            with jobs.begin(node.address, "MARKS", *moment.words, *goal.until_words(moment), *choice) as job:
                job.wait("sending")
                is_current = not isinstance(node, FormerLog) and node.info.get("master_link_status") != "down"
                return b"".join(iter(job.read, b"")), Cover.parse(job.status["cover"].decode(), is_current)

        self.failures: List[NodeError] = []
        self._complete = present(jobs, [node for node in shards.primaries if not why_unfit(node)])
        self._records: Dict[int, List[bytes]] = {}      # by the slot of the keys' names
        covers = []
        # A replica may lag, so its log counts only together with its primary's. Each former log counts alone.
        groups = [shards.logs_of(node) for node in shards.primaries]
        groups += [[log] for log in former_logs(shards.cluster.nodes.values())]
        for result in jobs.each(lambda logs: list(map(read, logs)), groups):
            if isinstance(result, NodeError):
                self.failures.append(result)
                continue
            for records, cover in result:
                self._add(records)
                covers.append(cover)
        # Shards may have run the command at different times, and a slot needs no log from before its own shard did.
        self.unknown: Set[int] = set()
        slots_since: Dict[int, List[int]] = {}
        for step in steps:
            since_ms = max(goal.until_ms or goal.time_ms, step.moment.time_ms if step.moment.note else 0)
            slots_since.setdefault(since_ms, []).extend(step.slots)
        for since_ms, slots in slots_since.items():
            self.unknown |= uncovered(covers, slots, since_ms)

    def words(self, slots: Sequence[int]) -> List[Word]:
        """The marks in a command about these slots. The anchor has whole databases, with names of any slot."""
        wanted = self._records if ANCHOR in slots else slots
        return ["UNTIL", self._complete.word, "MARKS", b"".join(b"".join(self._records.get(slot, ())) for slot in wanted)]

    def _add(self, records: bytes) -> None:
        offset = 0
        while offset < len(records):
            slot, count = RECORD_HEADER.unpack_from(records, offset)
            end = offset + RECORD_HEADER.size + count * KEY_BYTES
            self._records.setdefault(slot, []).append(records[offset:end])
            offset = end
