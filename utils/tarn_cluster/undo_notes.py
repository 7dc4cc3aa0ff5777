"""The notes of large changes in the logs, and the moment that a run goes back to at each node."""

from __future__ import annotations

import re
from typing import Any, Dict, List, NamedTuple, Optional, Sequence, Tuple

from .link import NodeError, Word
from .node import Node, count_text, printable
from .suggestion import suggest
from .times import moment_text
from .undo_job import UndoJobs
from .undo_logs import EARLIEST, log_words

CLOSE_MS = 10000                # notes of two shards that are at most so far apart are of one command
FLUSHES = ("FLUSHALL", "FLUSHDB")
LARGE_KEYS_MIN = 1000           # a request that changes more keys of a shard leaves a note
FLUSH_CLOSE_MS = 60000          # people flush by hand, one node after the other
EARLIER_MS = 300000             # the plan mentions notes of the same command that are so much older
FIRST_STRETCH_MS = 480000
STRETCH_GROWTH = 4
# All jobs of one undo have this client name, with the time at which the undo began.
RUN_NAME = "tarn-cluster-{}"
_RUN_NAME = re.compile(RUN_NAME.format(r"(\d{1,14})"))


class Note(NamedTuple):
    """A large change. Its texts are printable."""

    time_ms: int
    position: int
    command: str
    arguments: str
    client: str
    name: str
    user: str
    keys: int

    @property
    def before_ms(self) -> int:
        """The last time without the change. The moment of `time_ms` has it already."""
        return self.time_ms - 1

    @property
    def has_changed(self) -> bool:
        """The command has changed keys or functions. The note of an undo precedes its writes, and cannot count them."""
        return self.keys > 0 or self.command in ("UNDO", "FUNCTION")


class Minute(NamedTuple):
    """How many keys were changed in a minute."""

    time_ms: int
    written: int
    removed: int
    expired: int
    evicted: int


class History(NamedTuple):
    """A node's answer to UNDO HISTORY, oldest first."""

    notes: List[Note]
    notes_dropped: int
    minutes: List[Minute]


def notes_of(status: Dict[str, Any]) -> List[Note]:
    """The notes in the status of a job."""
    return [Note._make(printable(value) if isinstance(value, bytes) else value for value in row[:len(Note._fields)])
            for row in status["notes"]]


def read_history(jobs: UndoJobs, node: Node, since_ms: int) -> History:
    """The history of a node since a time."""
    status = jobs.finish(node.address, "HISTORY", "SINCE", max(since_ms, 0), *log_words(node)).status
    return History(notes_of(status), status["notes_dropped"],
                   [Minute._make(row[:len(Minute._fields)]) for row in status["minutes"]])


def read_shard_history(jobs: UndoJobs, logs: Sequence[Node], since_ms: int) -> History:
    """The history of a shard, from the logs that Shards.logs_of() names. The second log supplies the time before the
    first one begins."""
    history = read_history(jobs, logs[0], since_ms)
    begin_ms = logs[0].number(EARLIEST)
    if len(logs) == 1 or since_ms > begin_ms:
        return history
    try:
        older = read_history(jobs, logs[1], since_ms)
    except NodeError as error:
        jobs.say(f"Warning: changes before {moment_text(begin_ms)} may be missing: {error}.")
        return history
    notes = [note for note in older.notes if note.time_ms <= begin_ms] + history.notes
    minutes = history.minutes + [minute for minute in older.minutes if minute.time_ms <= begin_ms]
    minutes.sort(key=lambda minute: (minute.time_ms, sum(minute[1:])))     # the fuller count of a minute wins
    return History(list(dict.fromkeys(notes)), max(history.notes_dropped, older.notes_dropped),
                   list({minute.time_ms: minute for minute in minutes}.values()))


class Moment(NamedTuple):
    """A time, or the place just before a note."""

    time_ms: int
    note: Optional[Note] = None
    log: Tuple[Word, ...] = ()      # the words that name a former log

    @property
    def words(self) -> Tuple[Word, ...]:
        """The moment in a command."""
        if self.note:
            return ("AT", self.note.time_ms, "POSITION", self.note.position, *self.log)
        return ("AT", self.time_ms, *self.log)


class Goal:
    """One time for all nodes."""

    def __init__(self, time_ms: int) -> None:
        self.time_ms = time_ms
        self.command = ""
        self.keeps_newer = False
        self.until_ms: Optional[int] = None     # the end of the damage, unless the damage is the command alone
        self.remarks: List[str] = []    # for the plan

    def moment_at(self, node: Node) -> Moment:
        """The moment that a node goes back to."""
        return Moment(self.time_ms, None, log_words(node))

    def until_words(self, moment: Moment) -> Tuple[Word, ...]:
        """The end of the damage in a command. A shard that has not run the command has no damage."""
        if moment.note and (self.until_ms is None or self.until_ms < moment.note.time_ms):
            return ()
        return "UNTIL", self.until_ms or self.time_ms

    def may_cut_transactions(self) -> bool:
        """Whether a shard may have the writes of a transaction that is still open on another shard."""
        return True


class Sought(NamedTuple):
    """The command of --before, and the database of --db."""

    command: str
    database: Optional[int] = None

    def fits(self, note: Note) -> bool:
        """The arguments of FLUSHDB end with its database, unless that is 0. A large request over shards is noted
        under its own name, and counts as EXEC, too. FUNCTION may come with its subcommand."""
        if self.command.startswith("FUNCTION "):
            return f"{note.command} {note.arguments}".upper().split()[:2] == self.command.split()
        if self.command == "EXEC" and note.command not in (*FLUSHES, "SWAPDB") and note.keys > LARGE_KEYS_MIN:
            return note.command == "EXEC" or note.arguments.endswith("(in EXEC)")
        if note.command != self.command or self.command != "FLUSHDB" or self.database is None:
            return note.command == self.command
        found = re.search(r"\(db (\d+)\)$", note.arguments)
        return self.database == (int(found[1]) if found else 0)

    def among(self, notes: Sequence[Note], latest: Note) -> List[Note]:
        """One node's notes of the command, without those that an undo had dealt with before the latest one came."""
        undone_ms = max((note.time_ms for note in notes if note.command == "UNDO" and self.command != "UNDO"
                         and note.time_ms < latest.time_ms), default=0)
        return [note for note in notes if self.fits(note) and note.time_ms >= undone_ms]


class GoalBefore(Goal):
    """Each node goes to just before its own note of a command. A node without one goes to `time_ms`, which is just
    before the earliest of these notes."""

    def __init__(self, jobs: UndoJobs, shards: Sequence[Sequence[Node]], sought: Sought, now_ms: int) -> None:
        self._jobs, self._sought = jobs, sought
        self._latest, found = _search(jobs, shards, sought, now_ms)
        self._own = {name: own_note(notes, self._latest) for name, notes in found.items()}
        super().__init__(min(note.before_ms for note in self._own.values() if note))
        self.command = sought.command
        self._remark_on_others(found)

    def moment_at(self, node: Node) -> Moment:
        """A successor, or a former owner of slots, is asked for its note when it is first needed."""
        if node.id not in self._own:
            notes = read_history(self._jobs, node, _begin_ms(self._latest)).notes
            self._own[node.id] = own_note(self._sought.among(notes, self._latest), self._latest)
        note = self._own[node.id]
        return Moment(note.before_ms if note else self.time_ms, note, log_words(node))

    def may_cut_transactions(self) -> bool:
        """A flush over shards pins all slots. So the flush is the only open transaction, and no shard has run it."""
        return not (self.command in FLUSHES and len(self._own) > 1 and all(self._own.values()))

    def _remark_on_others(self, found: Dict[str, List[Note]]) -> None:
        earlier: List[Note] = []
        has_later = False
        for name, notes in found.items():
            own = self._own[name]
            is_before = [note.position < own.position if own else note.time_ms <= self.time_ms for note in notes]
            earlier += [note for note, before in zip(notes, is_before)
                        if before and note.keys and note.time_ms >= self.time_ms - EARLIER_MS]
            has_later |= any(not before and note != own and not note.has_changed for note, before in zip(notes, is_before))
        if has_later and self._latest.has_changed:
            self.remarks.append(f"Ignoring a later {self.command} that changed no keys.")
        if earlier:
            self.remarks.append(f"Warning: another {self.command} changed "
                                f"{count_text(sum(note.keys for note in earlier), 'key')} shortly before this one, and "
                                "is not undone. To undo it as well, use --to "
                                f"{moment_text(min(note.before_ms for note in earlier))}")


def latest_note(notes: Sequence[Note]) -> Optional[Note]:
    """The latest note that changed keys, or else the latest. A FLUSHALL that was sent twice lost the data the first
    time."""
    return max(notes, key=lambda note: (note.has_changed, note.time_ms, note.position)) if notes else None


def own_note(notes: Sequence[Note], latest: Note) -> Optional[Note]:
    """Of one node's notes of a command, the note that belongs to the same change as the latest one of all nodes."""
    if _is_of_run(latest):
        return next((note for note in notes if note.name == latest.name), None)
    return latest_note([note for note in notes if abs(note.time_ms - latest.time_ms) <= _close_ms(latest)])


def _close_ms(latest: Note) -> int:
    return FLUSH_CLOSE_MS if latest.command in FLUSHES else CLOSE_MS


def _is_of_run(note: Note) -> bool:
    return note.command == "UNDO" and bool(_RUN_NAME.fullmatch(note.name))


def _begin_ms(latest: Note) -> int:
    """No note of the same change is older than this."""
    return (int(latest.name.rpartition("-")[2]) if _is_of_run(latest) else latest.time_ms) - _close_ms(latest)


def _search(jobs: UndoJobs, shards: Sequence[Sequence[Node]], sought: Sought,
            now_ms: int) -> Tuple[Note, Dict[str, List[Note]]]:
    """The latest note of a command, and each shard's notes of it, by the ID of its first log. Logs may be large, so the
    search begins with their last minutes."""
    earliest_ms = min(logs[-1].number(EARLIEST) for logs in shards)
    since_ms = now_ms - FIRST_STRETCH_MS
    while True:
        since_ms = since_ms if since_ms > max(earliest_ms, 0) else 0
        histories = jobs.all(lambda logs: read_shard_history(jobs, logs, since_ms), shards)
        latest = latest_note([note for history in histories for note in history.notes if sought.fits(note)])
        if latest and (latest.has_changed or not since_ms):
            needed_ms = _begin_ms(latest) - EARLIER_MS
            if not since_ms or since_ms <= needed_ms:
                return latest, {logs[0].id: sought.among(history.notes, latest) for logs, history in zip(shards, histories)}
            since_ms = needed_ms
        elif since_ms:
            since_ms = now_ms - (now_ms - since_ms) * STRETCH_GROWTH
        else:
            others = sorted({note.command for history in histories for note in history.notes})
            where = f" in database {sought.database}" if sought.command in others else ""
            where += " among the most recent entries" if any(history.notes_dropped for history in histories) else ""
            raise NodeError(f"the history has no record of {sought.command}{where}"
                            + (f", only of {', '.join(others)}" if others and sought.command not in others else "")
                            + ". Only bulk changes are listed by command. Use --to with a time from: "
                            + suggest(shards[0][0].address, jobs.access, "tarn-cluster", "history"))
