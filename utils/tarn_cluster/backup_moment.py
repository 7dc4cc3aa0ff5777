"""A backup of one moment. Each node rebuilds the slots that it had then, and sends them as an RDB file."""

from __future__ import annotations

from typing import IO, Any, Dict, Set

from .backup import Backup, Source
from .link import NodeError
from .node import Node, slot_ranges
from .plan import SLOTS
from .rdb import Fetched, Output
from .times import moment_text
from .undo_job import UndoJobs
from .undo_notes import Goal
from .undo_plan import Sources, slots_text
from .undo_screen import transactions_json
from .undo_shards import Shards

NOTE = "All files contain the data as of the same point in time, within the clock skew between the nodes."


class MomentBackup(Backup):
    """Has each slot in exactly one file."""

    def __init__(self, jobs: UndoJobs, shards: Shards, goal: Goal, folder: str) -> None:
        found = Sources(jobs, shards, goal, frozenset(range(SLOTS)))
        found.check(advises_shard=False)
        if found.missing:
            raise NodeError(f"no backup was created: no node retains {slots_text(list(found.missing))} as of "
                            f"{moment_text(goal.time_ms)}. If a slot migration was in progress then, choose another time. "
                            f"To finish an interrupted one, run {shards.cluster.suggest('heal')}")
        super().__init__(shards.cluster, folder, [Source(tuple(sorted(slots)), (found.logs[name],))
                                                  for name, slots in found.slots_of.items()])
        self.stop = jobs.stop
        self.transactions: Dict[str, Set[int]] = {}     # that were open at the moment, with their slots
        self._jobs, self._goal, self._is_single = jobs, goal, shards.is_single
        self._keys: Dict[str, int] = {}     # in the file of each node

    def _receive(self, source: Source, node: Node, file: IO[bytes]) -> Fetched:
        output = Output(file, self._count)
        slots = () if self._is_single else ("SLOTS", slot_ranges(source.slots))
        with self._jobs.begin(node.address, "EXPORT", *self._goal.moment_at(node).words, *slots, "RDB") as job:
            job.wait("sending")
            job.note_open_transactions(self.transactions)
            self._keys[node.id] = job.status["keys"]
            while piece := job.read():
                output.write(piece)
        return output.result()

    def _keys_about(self, source: Source) -> int:
        return self._keys[source.nodes[0].id]

    def _conclude(self) -> Dict[str, Any]:
        """Slots that move meanwhile do not change the past."""
        return {"note": NOTE, "moment": moment_text(self._goal.time_ms), "moment_ms": self._goal.time_ms,
                "open_transactions": transactions_json(self.transactions)}
