"""A backup of one moment. Each node rebuilds the slots that it had then, and sends them as an RDB file."""

from __future__ import annotations

from typing import IO, Any, Dict, List, Sequence, Set, Tuple

from ...connection.cancellation import Stopped
from ...connection.link import NodeError
from ...model.node import Node, slot_ranges
from ...model.slots import SLOTS
from ...model.times import moment_text
from ..undo.undo_cut import consistent_present
from ..undo.undo_job import UndoJobs
from ..undo.undo_logs import OFFSET, has_past
from ..undo.undo_notes import Goal
from ..undo.undo_plan import Sources, slots_text
from ..undo.undo_screen import transaction_lines, transactions_json
from ..undo.undo_shards import Shards, no_past_text, why_unfit
from .backup import Backup, Source
from .rdb import Fetched, FileError, Output

NOTE = "All files contain the data as of the same point in time, within the clock skew between the nodes."
ATTEMPTS_MAX = 3                # to find a present at which no slot is between two shards


class ExportError(NodeError):
    """The nodes cannot supply the point in time. The storage has not failed."""


class _SlotsMissing(NodeError):
    """No node had these slots completely at the point in time."""

    def __init__(self, slots: Set[int], goal: Goal, shards: Shards) -> None:
        self.reason = f"no node retains {slots_text(list(slots))} as of {moment_text(goal.time_ms)}"
        super().__init__(f"no backup was created: {self.reason}. If a slot migration was in progress then, choose another "
                         f"time. To finish an interrupted one, run {shards.cluster.suggest('heal')}")


class MomentBackup(Backup):
    """Has each slot in exactly one file."""

    def __init__(self, jobs: UndoJobs, shards: Shards, goal: Goal, folder: str, preferred: Sequence[Source] = ()) -> None:
        """The replicas in `preferred` are asked before their primaries. The goal must then have all WAL offsets."""
        found = Sources(jobs, shards, goal, frozenset(range(SLOTS)))
        found.check(advises_shard=False)
        if found.missing:
            raise _SlotsMissing(found.missing, goal, shards)
        replicas = {source.nodes[-1].id: tuple(filter(has_past, source.nodes[:-1])) for source in preferred}
        super().__init__(shards.cluster, folder, [Source(tuple(sorted(slots)), (*replicas.get(name, ()), found.logs[name]))
                                                  for name, slots in found.slots_of.items()])
        self.stop = jobs.stop
        self.transactions: Dict[str, Set[int]] = {}     # that were open at the moment, with their slots
        self._jobs, self._goal, self._is_single = jobs, goal, shards.is_single
        self._keys: Dict[str, int] = {}     # in each file, by the last node of its source

    def result_lines(self, seconds: float) -> List[str]:
        return [f"{self._saved_text(seconds)} The backup contains the data as of {moment_text(self._goal.time_ms)}.",
                *transaction_lines(self.transactions)]

    def _receive(self, source: Source, node: Node, file: IO[bytes]) -> Fetched:
        try:
            return self._export(source, node, file)
        except (FileError, Stopped):
            raise
        except NodeError as error:
            raise ExportError(str(error)) from None

    def _export(self, source: Source, node: Node, file: IO[bytes]) -> Fetched:
        """Writes the node's data to the file. A replica must find the same place in the WAL as its primary."""
        position = None
        if node is not source.nodes[-1]:
            position, end = self._offsets_of(source.nodes[-1])
            self._await_offset(node, end)
        output = Output(file, self._count)
        slots = () if self._is_single else ("SLOTS", slot_ranges(source.slots))
        with self._jobs.begin(node.address, "EXPORT", *self._goal.moment_at(node).words, *slots, "RDB") as job:
            job.wait("sending")
            if position is not None and (job.status["position"] != position or job.slots("left")):
                raise NodeError(f"{node.address} lacks the latest writes of its primary")
            job.note_open_transactions(self.transactions)
            self._keys[source.nodes[-1].id] = job.status["keys"]
            while piece := job.read():
                output.write(piece)
        return output.result()

    def _offsets_of(self, primary: Node) -> Tuple[int, int]:
        """The point in a primary's WAL, and the end of the later commits that belong to it."""
        for item in self._goal.offsets.split(","):
            history, _, numbers = item.partition(":")
            if history == primary.info[OFFSET].partition(":")[0]:
                offset, *distances = map(int, numbers.split("+"))
                return offset, offset + sum(distances)
        raise NodeError(f"{primary.address} has restarted or failed over")

    def _keys_about(self, source: Source) -> int:
        return self._keys[source.nodes[-1].id]

    def _conclude(self) -> Dict[str, Any]:
        """Slots that move meanwhile do not change the past."""
        return {"note": NOTE, "moment": moment_text(self._goal.time_ms), "moment_ms": self._goal.time_ms,
                "open_transactions": transactions_json(self.transactions)}


def present_backup(jobs: UndoJobs, shards: Shards, folder: str, preferred: Sequence[Source]) -> MomentBackup:
    """Plans a backup of the current data that splits no cross-shard transaction. Raises ExportError if the nodes cannot
    supply one."""
    reason = ""
    for _ in range(ATTEMPTS_MAX):
        try:
            owners = shards.owners(frozenset(range(SLOTS)))
            for node in owners:
                _check_can_export(node)
            return MomentBackup(jobs, shards, Goal(*consistent_present(jobs, shards, owners)), folder, preferred)
        except _SlotsMissing as error:
            reason = error.reason
        except Stopped:
            raise
        except NodeError as error:
            raise ExportError(str(error)) from None
        shards.read_again()
    raise ExportError(reason)


def _check_can_export(node: Node) -> None:
    if why_unfit(node) or not has_past(node):
        raise NodeError(why_unfit(node) or no_past_text(node))
