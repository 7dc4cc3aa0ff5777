"""Compares the chosen keys with their past on all shards at once, and may write the old values back.

The work goes in rounds. Slots whose job failed, or that moved meanwhile, are planned anew for the next round, with
the nodes as they are then. That is safe because a second APPLY finds nothing to do where the first one has worked.
"""

from __future__ import annotations

import re
import tempfile
import time
from contextlib import ExitStack
from dataclasses import dataclass, field
from typing import Dict, FrozenSet, Iterator, List, Mapping, NamedTuple, Optional, Sequence, Set, Tuple

from ...connection.cancellation import Stopped
from ...connection.link import Address, NodeError, RefusedError, Word
from ...model.effort import Amount
from ...model.node import Node, named, slot_ranges
from ...model.search_indexes import Definition
from ...model.slots import ANCHOR
from .undo_job import FinalError, UndoJob, UndoJobs
from .undo_marks import Marks
from .undo_notes import Goal
from .undo_plan import MOVING, NO_MARKS, Sources, Step
from .undo_shards import Shards, why_unfit

ROUNDS_MAX = 5
ROUND_PAUSE_SECONDS = 1
FAILOVER_SECONDS_MAX = 60
SAMPLES_MAX = 10
PIECE_BYTES_MAX = 1 << 20
DIFFERENT = ("missing", "changed", "added")
KEPT = ("kept", "lost")         # except in a rollback; the earlier content of the second kind stays lost
KINDS = (*DIFFERENT, "expired", "no_room", *KEPT)
# Refusals that a failover or a restart causes.
_PASSING = re.compile("READONLY|CLUSTERDOWN|MASTERDOWN|NOREPLICAS|UNDO (STATUS|READ|WRITE)")


class Choice(NamedTuple):
    """The keys that a run is about. A key must meet all conditions."""

    slots: FrozenSet[int]
    database: Optional[int] = None
    patterns: Sequence[bytes] = ()                          # a key must match one of them, unless there are none
    keys: Optional[Mapping[int, Sequence[bytes]]] = None    # by slot

    def names(self, slots: Sequence[int]) -> List[bytes]:
        """The named keys of these slots, each once."""
        keys = self.keys or {}
        return list(dict.fromkeys(key for slot in slots for key in keys.get(slot, ())))

    def words(self, slots: Sequence[int]) -> List[Word]:
        """The conditions in a command about these slots."""
        words: List[Word] = []
        if self.database is not None:
            words += ["DB", self.database]
        for pattern in self.patterns:
            words += ["MATCH", pattern]
        if self.keys is not None:
            keys = self.names(slots)
            words += ["KEYS", len(keys), *keys]
        return words


@dataclass
class Tally:
    """The keys of one shard that differ, by kind. A sample is a database and a key."""

    counts: Dict[str, int] = field(default_factory=lambda: dict.fromkeys(KINDS, 0))
    samples: Dict[str, List[Tuple[int, bytes]]] = field(default_factory=lambda: {kind: [] for kind in KINDS})
    lost_keys: List[Tuple[int, bytes]] = field(default_factory=list)

    def add(self, job: UndoJob, kinds: Sequence[str]) -> None:
        """Adds what a job has counted of these kinds."""
        for kind in kinds:
            self.counts[kind] += job.status.get(kind, 0)
        if "lost" in kinds:
            self.lost_keys += [(row[0], row[1]) for row in job.status.get("lost_keys", ())]
        for name, database, key in job.status.get("samples", ()):
            kind = name.decode()
            if kind in kinds and len(self.samples[kind]) < SAMPLES_MAX:
                self.samples[kind].append((database, key))


class Pass:
    """One DIFF or APPLY of all chosen slots. Another thread may read what is done, and set `stop`."""

    def __init__(self, verb: str, jobs: UndoJobs, shards: Shards, goal: Goal, choice: Choice) -> None:
        """Plans the first round. Raises an error if a shard cannot take part."""
        sources = Sources(jobs, shards, goal, choice.slots)
        sources.check(advises_shard=True)
        self.steps, self.left = sources.steps()     # of the first round; slots with the reason why they are left
        self.tallies: Dict[Address, Tally] = {}
        self.same_count = 0                         # keys that are as they were; another round counts them again
        self._existing: Set[bytes] = set()      # named keys of then or now
        self.failure: Optional[NodeError] = None    # that no other attempt would mend
        self.transactions: Dict[str, Set[int]] = {}     # that were open at the moment, with their slots
        self.indexes: List[Definition] = []         # of the recovery point
        self.redefined_indexes: List[Definition] = []   # those of them that have another definition now
        self.covers_indexes = ANCHOR in choice.slots and not choice.patterns and choice.keys is None
        self.stop = jobs.stop
        self._verb, self._jobs, self._shards, self._goal, self._choice = verb, jobs, shards, goal, choice
        self._begun: List[Tuple[UndoJob, int]] = []     # with the number of their slots
        self._moving = MOVING.format(shards.cluster.suggest("heal"))
        self._told: Set[str] = set()                    # failures

    @property
    def done(self) -> Amount:
        """How far the jobs are."""
        return Amount(min(int(sum(job.part_done * count for job, count in self._begun)), len(self._choice.slots)))

    @property
    def has_begun(self) -> bool:
        """A node has taken a job."""
        return bool(self._begun)

    @property
    def is_counted(self) -> bool:
        """No job was lost with its node, so the numbers are complete."""
        return all(job.has_ended for job, _ in self._begun)

    def count(self, *kinds: str) -> int:
        """The keys of these kinds in all shards."""
        return sum(tally.counts[kind] for tally in self.tallies.values() for kind in kinds)

    def unknown_keys(self) -> Tuple[int, List[bytes]]:
        """Counts and lists the named keys that existed neither then nor now."""
        keys = self._choice.keys
        if keys is None or self._choice.patterns or self.stop.is_set() or not self.is_counted:
            return 0, []
        names = self._choice.names(list(keys))
        unknown = sorted(set(names).difference(self._existing, *(keys[slot] for slot in self.left)))
        return len(unknown), unknown

    def run(self) -> None:
        """Returns when each slot is done or left, or soon after `stop`."""
        again = {slot for slot, reason in self.left.items() if reason == self._moving} | self._run_round(self.steps, True)
        for _ in range(ROUNDS_MAX - 1):
            if not again or not self._wait_for_owners(again):
                break
            sources = Sources(self._jobs, self._shards, self._goal, again)
            if self.stop.is_set():
                break
            steps, left = sources.steps()
            self.left.update(left)
            again = set(left) | self._run_round(steps, False)
        self.transactions.pop(self._goal.transaction, None)
        if not self._goal.may_cut_transactions():
            self.transactions.clear()

    def _is_spared(self, step: Step) -> bool:
        """Whether the step has nothing to revert, because its shard did not run the command."""
        return self._goal.is_command_alone and not step.moment.note

    def _collect_marks(self, steps: Sequence[Step], again: Set[int]) -> Tuple[Optional[Marks], Set[int]]:
        """Returns the marks for these steps, and the slots that are left for lack of them. Those are added to `again`
        if a node has failed."""
        slots = [slot for step in steps for slot in step.slots]
        if not self._goal.keeps_newer or not slots:
            return None, set()
        marks = None
        try:
            marks = Marks(self._jobs, self._shards, self._goal, steps, ["SLOTS", slot_ranges(slots), *self._choice.words(slots)])
            unknown, failures = marks.unknown, marks.failures
        except NodeError as error:
            unknown, failures = set(slots), [error]
        down = [node.address for node in self._shards.cluster.nodes.values() if node.failed]
        reason = f"{NO_MARKS}. The missing part may be on a failed node: {named(down)}" if down else NO_MARKS
        self.left.update(dict.fromkeys(unknown, str(failures[0]) if failures else reason))
        if not all(map(_is_final, failures)):
            again |= unknown
        return marks, unknown

    def _run_round(self, steps: Sequence[Step], is_first: bool) -> Set[int]:
        """Answers the slots that are worth another round. In the first round, an owner that has the past takes the
        newer keys from its own log. That owner leaves each slot that has been away since."""
        def needs_marks(step: Step) -> bool:
            return (step.source is not step.owner or not is_first) and not self._is_spared(step)
        again: Set[int] = set()
        marks, unknown = self._collect_marks(list(filter(needs_marks, steps)), again)
        steps = [step._replace(slots=slots) for step in steps if (slots := tuple(sorted(set(step.slots) - unknown)))]
        results = self._jobs.each(lambda step: self._run_step(step, marks if needs_marks(step) else None), steps)
        for step, result in zip(steps, results):
            for slot in step.slots:
                self.left.pop(slot, None)
            if not isinstance(result, NodeError):
                self.left.update(dict.fromkeys(result, self._moving))
                again |= result
            elif not isinstance(result, Stopped):
                self.left.update(dict.fromkeys(step.slots, str(result)))
                if _is_final(result):
                    self.failure = result
                    continue
                if str(result) not in self._told:
                    self._told.add(str(result))
                    self._jobs.say(f"{result}. Retrying the affected slots.")
                again.update(step.slots)
        return again

    def _wait_for_owners(self, slots: Set[int]) -> bool:
        """Waits until each of these slots has a primary that answers. False: none has, or the run was stopped."""
        deadline = time.monotonic() + FAILOVER_SECONDS_MAX
        is_fit: List[bool] = []
        while not self.stop.wait(ROUND_PAUSE_SECONDS):
            try:
                self._shards.read_again()
                is_fit = [not why_unfit(node) and node.info.get("role") == "master" for node in self._shards.owners(slots)]
            except NodeError:
                is_fit = [False]
            if all(is_fit) or time.monotonic() > deadline:
                return any(is_fit)
        return False

    def _run_step(self, step: Step, marks: Optional[Marks]) -> Set[int]:
        """Answers the slots that the owner has left. Keys that lacked room get a second job if the first one has
        removed others, which may have come later in its order."""
        if self._is_spared(step):
            self._existing.update(self._choice.names(step.slots))   # Keys that were not looked up are not reported.
            return set()
        words = [*self._slots_words(step), *self._choice.words(step.slots)]
        if self._goal.keeps_newer:
            words += ["KEEPNEWER", *(marks.words(step.slots) if marks else self._goal.until_words(step.moment))]
        exact = ["DAMAGED"] if self._goal.is_command_alone else []
        try:
            job = self._run_job(step, [*words, *exact], is_last=False)
            words += exact
        except RefusedError as refusal:
            if not exact or "syntax error" not in str(refusal):
                raise
            self._jobs.say(f"Warning: the older version on {step.owner.address} also reverts later evictions and undos of "
                           "the selected keys.")
            job = self._run_job(step, words, is_last=False)
        if ANCHOR in step.slots or ANCHOR not in self._choice.slots:    # Other shards have copies of the definitions.
            self._read_indexes(job, step.source)
        self._existing.update([key for key, sign in zip(self._choice.names(step.slots), job.status["existing"].decode())
                               if sign == "1"])
        return (self._run_job(step, words, is_last=True) if _has_made_room(job) else job).slots("left")

    def _read_indexes(self, job: UndoJob, source_node: Node) -> None:
        """Takes the search indexes of the chosen databases from a finished job, as far as the undo covers them."""
        indexes = [Definition(*row) for row in job.status.get("indexes", ()) if self._choice.database in (None, row[0])]
        indexes = [index for index in indexes if self._goal.covers_index(source_node, index)]
        sources = {(database, name): source for database, name, source in job.status.get("current_indexes", ())}
        self.indexes = indexes
        self.redefined_indexes = [index for index in indexes
                                  if sources.get((index.database, index.name), index.source) != index.source]

    def _slots_words(self, step: Step) -> List[Word]:
        return [] if self._shards.is_single else ["SLOTS", slot_ranges(step.slots)]

    def _export(self, stack: ExitStack, step: Step) -> Iterator[bytes]:
        """Returns the pieces of the source's past once they are ready, because the owner's job would not wait long.
        A node runs one job at a time, so the owner's own former log passes through a temporary file."""
        export = stack.enter_context(self._jobs.begin(step.source.address, "EXPORT", *step.moment.words,
                                                      *self._slots_words(step)))
        export.wait("sending")
        export.note_open_transactions(self.transactions)
        if step.source.address != step.owner.address:
            return iter(export.read, b"")
        try:
            file = stack.enter_context(tempfile.TemporaryFile())
            file.writelines(iter(export.read, b""))
            file.seek(0)
        except OSError as error:
            raise FinalError("cannot write a temporary file (set TMPDIR to use another directory): "
                             f"{error.strerror}") from None
        return iter(lambda: file.read(PIECE_BYTES_MAX), b"")

    def _run_job(self, step: Step, words: Sequence[Word], is_last: bool) -> UndoJob:
        """Runs the owner's job, with these words behind the moment."""
        with ExitStack() as stack:
            # All steps take the locks in the same order, so two that supply each other cannot block each other.
            for address in sorted({step.owner.address, step.source.address}):
                stack.enter_context(self._jobs.lock(address))
            if step.source is step.owner:
                job = self._begin(stack, step, [*step.moment.words, *words], is_last)
            else:
                pieces = self._export(stack, step)
                job = self._begin(stack, step, ["AT", step.moment.time_ms, *words, "SUPPLIED"], is_last)
                for piece in pieces:
                    job.write(piece)
                job.write(b"")
            job.wait()
            job.note_open_transactions(self.transactions)
        return job

    def _begin(self, stack: ExitStack, step: Step, words: Sequence[Word], is_last: bool) -> UndoJob:
        """Begins the owner's job. Its numbers are added once it has ended in any way."""
        begun: List[UndoJob] = []

        def add_numbers() -> None:
            for job in begun:
                # The next attempt finds again what a failed job has only counted.
                is_whole = job.status["state"] == "done" and (is_last or not _has_made_room(job))
                kinds = KINDS if is_whole else DIFFERENT if self._verb == "APPLY" else ()
                self.same_count += job.status.get("same", 0)
                self.tallies.setdefault(step.owner.address, Tally()).add(job, kinds)
        stack.callback(add_numbers)
        begun.append(stack.enter_context(self._jobs.begin(step.owner.address, self._verb, *words)))
        self._begun.append((begun[0], len(step.slots)))
        return begun[0]


def _has_made_room(job: UndoJob) -> bool:
    return bool(job.status["no_room"] and (job.status["added"] or job.status["changed"]))


def _is_final(failure: NodeError) -> bool:
    """Whether another attempt would meet the same failure."""
    return isinstance(failure, FinalError) or isinstance(failure, RefusedError) and not _PASSING.search(str(failure))
