"""Takes the libraries of functions back to a moment. Each shard has its own libraries, and gets them back by ordinary
FUNCTION commands in one transaction."""

from __future__ import annotations

import json
from contextlib import closing
from typing import AbstractSet, Any, Dict, List, NamedTuple, Optional, Sequence

from ...connection.link import Link, NodeError, Word
from ...model.node import Node, printable, read_libraries
from .undo_job import ANSWER_SECONDS_MAX, UndoJobs
from .undo_notes import Goal
from .undo_plan import Sources, Step
from .undo_shards import Shards

Libraries = Dict[bytes, bytes]  # sources by name
# What an undo does to a library of each kind.
KINDS = {"missing": "restored", "changed": "overwritten", "added": "removed", "kept": "kept because it is newer"}


class Past(NamedTuple):
    """The libraries that one shard had."""

    slot: int                       # one of the shard's; it finds the primary after a failover
    then: Libraries
    damaged: Optional[Libraries]    # at the end of the damage; None for a rollback

    def compare(self, now: Libraries) -> Dict[bytes, str]:
        """The kind of each library that is different now."""
        def kind(name: bytes) -> str:
            if self.damaged is not None and self.damaged.get(name) != now.get(name):
                return "kept"
            return "missing" if name not in now else "changed" if name in self.then else "added"
        return {name: kind(name) for name in sorted({*self.then, *now}) if self.then.get(name) != now.get(name)}


class Functions:
    """The libraries of the shards that own some slots, then and now. Without slots there is nothing to do."""

    def __init__(self, jobs: UndoJobs, shards: Shards, goal: Goal, slots: AbstractSet[int]) -> None:
        self._jobs, self._shards, self._slots = jobs, shards, slots
        self.steps = steps = self._find(goal)
        ends: Sequence[Optional[Step]] = [None] * len(steps)
        if goal.until_ms:
            noted = [step.moment.note.time_ms for step in steps if step.moment.note]
            ends = self._find(Goal(max([goal.until_ms, *noted]), goal.until_offsets))

        def read(step: Step, end: Optional[Step]) -> Past:
            past = Past(step.slots[0], self._read(step), self._read(end) if end else None)
            return past._replace(damaged=self._after_command(goal, step, past)) if goal.is_command_alone else past
        self._pasts = jobs.all(lambda pair: read(*pair), list(zip(steps, ends)))
        self._found = jobs.all(self._compare, self._pasts)

    @property
    def are_different(self) -> bool:
        """Whether an undo would change a library."""
        return any(kind != "kept" for found in self._found for kind in found.values())

    def lines(self) -> List[str]:
        """A line for each library that is different now."""
        lines = [f"{self._owner(past).label}  library {printable(name)}: {kind}"
                 for past, found in zip(self._pasts, self._found) for name, kind in found.items()]
        return lines if lines or not self._slots else ["No function libraries have changed."]

    def rows(self) -> List[Dict[str, Any]]:
        """The same for programs."""
        return [{"node": str(self._owner(past).address), "library": printable(name), "kind": kind}
                for past, found in zip(self._pasts, self._found) for name, kind in found.items()]

    def diff_alone(self, is_json: bool) -> int:
        """Prints the output of `diff --only-functions`. Returns the exit code."""
        if is_json:
            print(json.dumps({"libraries": self.rows()}, indent=2))
        else:
            self._jobs.say("\n".join(self.lines()))
        return 0

    def apply(self) -> bool:
        """Writes the old libraries back, and tells what was done. False: a shard has failed."""
        results = self._jobs.each(self._write, self._pasts)
        for past, result in zip(self._pasts, results):
            if isinstance(result, NodeError):
                self._jobs.say(f"Functions not restored: {result}")
                continue
            for name, kind in result.items():
                self._jobs.say(f"{self._owner(past).address}  library {printable(name)} was {KINDS[kind]}.")
        return not any(isinstance(result, NodeError) for result in results)

    def _find(self, goal: Goal) -> List[Step]:
        """For each owner, the log that has its libraries. A shard that had no slots at the moment gets the libraries
        of a shard that its slots came from."""
        if not self._slots:
            return []
        sources = Sources(self._jobs, self._shards, goal, self._slots)
        sources.check(advises_shard=True)
        steps, left = sources.steps()
        first = {step.owner.id: step for step in reversed(steps)}
        owners = self._shards.owners(self._slots)
        for owner in owners:
            if owner.id not in first:
                raise NodeError(f"cannot find the functions for the slots of {owner.address}: {left[owner.slots[0]]}")
        return [first[owner.id] for owner in owners]

    def _read(self, step: Step) -> Libraries:
        job = self._jobs.finish(step.source.address, "FIND", *step.moment.words, "FUNCTIONS")
        return {row[0]: row[1] for row in job.status["libraries"]}

    def _after_command(self, goal: Goal, step: Step, past: Past) -> Libraries:
        """The libraries that the command left. Every change of a library has a note, so they lasted until the next one."""
        own, later = ([note for note in notes if note.command == "FUNCTION"] for notes in goal.notes_since(step.source))
        if not own:
            return past.then
        if later:
            return self._read(step._replace(moment=step.moment._replace(note=later[0])))
        with self._link(past) as link:
            return read_libraries(link)

    def _owner(self, past: Past) -> Node:
        for node in self._shards.owners({past.slot}):
            return node
        raise NodeError(f"slot {past.slot} has no owner")

    def _link(self, past: Past) -> closing[Link]:
        return closing(Link(self._owner(past).address, self._jobs.access, ANSWER_SECONDS_MAX))

    def _compare(self, past: Past) -> Dict[bytes, str]:
        with self._link(past) as link:
            return past.compare(read_libraries(link))

    def _write(self, past: Past) -> Dict[bytes, str]:
        """All deletions come first, because a function may have gone from one library to another."""
        found = self._compare(past)
        commands: List[Sequence[Word]] = [
            *(("FUNCTION", "DELETE", name) for name, kind in found.items() if kind in ("changed", "added")),
            *(("FUNCTION", "LOAD", past.then[name]) for name, kind in found.items() if kind in ("changed", "missing"))]
        if commands:
            with self._link(past) as link:
                link.ask_together(commands)
        return found
