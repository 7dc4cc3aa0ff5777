"""The notes of large changes in the logs, and the moment that a run goes back to at each node."""

from __future__ import annotations

import re
from typing import Any, Dict, List, NamedTuple, Optional, Sequence, Tuple, Union

from ...connection.link import NodeError, Word
from ...connection.suggestion import suggest
from ...model.node import Node, count_text, printable
from ...model.search_indexes import Definition
from ...model.times import Point, moment_text
from .undo_job import UndoJobs
from .undo_logs import EARLIEST, FormerLog, log_words

CLOSE_MS = 10000                # notes of two shards that are at most so far apart are of one command
FLUSHES = ("FLUSHALL", "FLUSHDB")
INDEX_DROPPERS = (*FLUSHES, "SWAPDB", "FT.DROPINDEX")
ALWAYS_NOTED = (*INDEX_DROPPERS, "FUNCTION", "UNDO")
LARGE_KEYS_MIN = 1000           # a request that changes more keys is a bulk change
FLUSH_CLOSE_MS = 60000          # people flush by hand, one node after the other
EARLIER_MS = 300000             # the plan mentions notes of the same command that are so much older
FIRST_STRETCH_MS = 480000
STRETCH_GROWTH = 4
NOTE_FIELDS = 8                 # of a note in UNDO STATUS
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
    transaction: str = ""               # the ID of a cross-shard transaction
    total_keys: int = 0                 # that this transaction changed on all shards

    @property
    def before_ms(self) -> int:
        """The last time without the change. The moment of `time_ms` has it already."""
        return self.time_ms - 1

    @property
    def has_changed(self) -> bool:
        """The command has changed keys, functions or an index. The note of an undo precedes its writes, and cannot count
        them."""
        return self.keys > 0 or self.command in ("UNDO", "FUNCTION", "FT.DROPINDEX")

    @property
    def flushed_database(self) -> Optional[int]:
        """The database of a FLUSHDB. Its arguments end with the database, unless that is 0."""
        found = re.search(r"\(db (\d+)\)$", self.arguments)
        return None if self.command != "FLUSHDB" else int(found[1]) if found else 0

    def has_dropped(self, index: Definition) -> bool:
        """Whether the command was aimed at this search index, or flushed keys in its database."""
        if self.command == "FT.DROPINDEX":
            return self.arguments.partition(" ")[0] == printable(index.name)
        return self.command in FLUSHES and self.has_changed and self.flushed_database in (None, index.database)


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
    parts: Sequence[Note] = ()      # of cross-shard transactions


def _note_of(row: Sequence[Any]) -> Note:
    """Decodes the leading fields of a note."""
    fields: List[Any] = [printable(value) if isinstance(value, bytes) else value for value in row]
    return Note(*fields)


def parts_of(status: Dict[str, Any]) -> List[Note]:
    """The parts of cross-shard transactions in the status of a job."""
    return [_note_of(row[:NOTE_FIELDS + 1]) for row in status["parts"]]


def notes_of(status: Dict[str, Any]) -> List[Note]:
    """The notes in the status of a job."""
    notes, parts = [_note_of(row[:NOTE_FIELDS]) for row in status["notes"]], parts_of(status)
    ids = {part.position: part.transaction for part in parts}
    return [note._replace(transaction=ids.get(note.position, "")) for note in notes]


def read_history(jobs: UndoJobs, node: Node, since_ms: int, *wanted: str) -> History:
    """The history of a node since a time. It includes the node's parts of the wanted transactions, however small."""
    words = ("PARTS", ",".join(wanted)) if wanted else ()
    status = jobs.finish(node.address, "HISTORY", "SINCE", max(since_ms, 0), *words, *log_words(node)).status
    return History(notes_of(status), status["notes_dropped"],
                   [Minute._make(row[:len(Minute._fields)]) for row in status["minutes"]], parts_of(status))


def read_shard_history(jobs: UndoJobs, logs: Sequence[Node], since_ms: int, *wanted: str) -> History:
    """The history of a shard, from the logs that Shards.logs_of() names. The second log supplies the time before the
    first one begins."""
    history = read_history(jobs, logs[0], since_ms, *wanted)
    begin_ms = logs[0].number(EARLIEST)
    if len(logs) == 1 or since_ms > begin_ms:
        return history
    try:
        older = read_history(jobs, logs[1], since_ms, *wanted)
    except NodeError as error:
        jobs.say(f"Warning: changes before {moment_text(begin_ms)} may be missing: {error}.")
        return history
    notes = [note for note in older.notes if note.time_ms <= begin_ms] + history.notes
    minutes = history.minutes + [minute for minute in older.minutes if minute.time_ms <= begin_ms]
    minutes.sort(key=lambda minute: (minute.time_ms, sum(minute[1:])))     # the fuller count of a minute wins
    parts = [part for part in older.parts if part.time_ms <= begin_ms] + list(history.parts)
    return History(list(dict.fromkeys(notes)), max(history.notes_dropped, older.notes_dropped),
                   list({minute.time_ms: minute for minute in minutes}.values()),
                   list(dict.fromkeys(parts)))


def join_parts(jobs: UndoJobs, shards: Sequence[Sequence[Node]], histories: Sequence[Union[History, NodeError]],
               since_ms: int, has_all_shards: bool = True) -> List[Union[History, NodeError]]:
    """Adds each shard's part of the large cross-shard transactions to its notes. A small part leaves no note, so its
    shard is asked again, by the transaction's ID. While a shard's parts are unknown, every transaction that may be
    large is listed."""
    ids = {part.transaction for history in histories if isinstance(history, History) for part in history.parts}
    if not ids:
        return list(histories)

    def complete(index: int) -> History:
        history, logs = histories[index], shards[index]
        if not isinstance(history, History):
            raise history
        missing = ids - {part.transaction for part in history.parts}
        if not missing:
            return history
        again = read_shard_history(jobs, logs, max(since_ms, logs[-1].number(EARLIEST)), *map(str, missing))
        return history._replace(parts=[*history.parts,
                                       *(part for part in again.parts if part.transaction in missing)])
    results = jobs.each(complete, range(len(shards)))
    known = [history for history in results if isinstance(history, History)]
    large = _large_transactions(known, has_all_shards and len(known) == len(results))
    return [_with_parts(history, large) if isinstance(history, History) else history for history in results]


def _large_transactions(histories: Sequence[History], is_complete: bool) -> Dict[str, Note]:
    """One note for each transaction that belongs in the history, with its total number of keys."""
    totals: Dict[str, int] = {}
    samples = {}
    for history in histories:
        parts = sorted(history.parts, key=lambda part: part.keys)
        for name, part in {part.transaction: part for part in parts}.items():   # the largest note covers the others
            totals[name] = totals.get(name, 0) + part.keys
            if part.command:
                samples[name] = part
    noted = {note.transaction for history in histories for note in history.notes}
    return {name: part._replace(total_keys=totals[name]) for name, part in samples.items()
            if totals[name] > LARGE_KEYS_MIN or name in noted or not is_complete}


def _with_parts(history: History, large: Dict[str, Note]) -> History:
    """Lists the parts of these transactions as notes. A part without texts takes them from another shard."""
    notes = [note for note in history.notes if note.transaction not in large]
    for part in dict.fromkeys(history.parts):
        sample = large.get(part.transaction)
        if sample and part.command:
            notes.append(part._replace(total_keys=sample.total_keys))
        elif sample:
            is_exec = sample.command in (*FLUSHES, "SWAPDB", "FUNCTION", "EXEC", "EVAL", "FCALL")
            notes.append(sample._replace(time_ms=part.time_ms, position=part.position, keys=part.keys,
                                         command="EXEC" if is_exec else sample.command,
                                         arguments="" if is_exec else "(in EXEC)"))
    return history._replace(notes=sorted(notes, key=lambda note: note.position))


class Moment(NamedTuple):
    """A time, or the place just before a note."""

    time_ms: int
    note: Optional[Note] = None
    log: Tuple[Word, ...] = ()      # the words that name a former log
    offsets: str = ""               # as in Point

    @property
    def words(self) -> Tuple[Word, ...]:
        """The moment in a command."""
        if self.note:
            return ("AT", self.note.time_ms, "POSITION", self.note.position, *self.log)
        return ("AT", Point(self.time_ms, self.offsets).word, *self.log)


class Goal:
    """One recovery point for all nodes."""

    def __init__(self, time_ms: int, offsets: str = "") -> None:
        self.time_ms = time_ms
        self.offsets = offsets
        self.found_offsets: Dict[str, str] = {}     # by node ID; they save searching a WAL for the time again
        self.command = ""
        self.transaction = ""                   # the cross-shard transaction that every shard stops before
        self.keeps_newer = False
        self.until_ms: Optional[int] = None     # the end of the damage, unless the damage is the command alone
        self.until_offsets = ""
        self.remarks: List[str] = []    # for the plan
        self.database: Optional[int] = None     # the only one that the command can have changed, if that is known
        self._notes: Dict[str, List[Note]] = {}     # around the command, by node ID

    @property
    def is_command_alone(self) -> bool:
        """Whether only what one command has changed is reverted."""
        return bool(self.command) and self.keeps_newer and not self.until_ms

    def notes_since(self, node: Node) -> Tuple[List[Note], List[Note]]:
        """The node's notes of the command, with those of the same transaction or script, and its later notes."""
        own, notes = self.moment_at(node).note, self._notes.get(node.id, [])
        if not own:
            return [], []
        return [note for note in notes if note.position == own.position], [note for note in notes if note.position > own.position]

    def covers_index(self, node: Node, index: Definition) -> bool:
        """Whether a search index that the node had at the recovery point belongs to what is reverted."""
        own, later = self.notes_since(node)
        return not self.is_command_alone or (any(note.command in INDEX_DROPPERS for note in own)
                                             and not any(note.has_dropped(index) for note in later))

    def moment_at(self, node: Node) -> Moment:
        """The moment that a node goes back to."""
        return Moment(self.time_ms, None, log_words(node), self.found_offsets.get(node.id, self.offsets))

    def until_words(self, moment: Moment) -> Tuple[Word, ...]:
        """The end of the damage in a command. A shard that has not run the command has no damage."""
        if moment.note and not self.until_offsets and (self.until_ms is None or self.until_ms < moment.note.time_ms):
            return ()
        return "UNTIL", Point(self.until_ms or self.time_ms, self.until_offsets).word

    def may_cut_transactions(self) -> bool:
        """Whether a shard may have the writes of a transaction that is still open on another shard."""
        return True


class Sought(NamedTuple):
    """The command of --before, and the database of --db."""

    command: str
    database: Optional[int] = None

    def fits(self, note: Note) -> bool:
        """A large request over shards is noted under its own name, and counts as EXEC, too. FUNCTION may come with
        its subcommand."""
        if self.command.startswith("FUNCTION "):
            return f"{note.command} {note.arguments}".upper().split()[:2] == self.command.split()
        is_large = max(note.keys, note.total_keys) > LARGE_KEYS_MIN
        if self.command == "EXEC" and note.command not in (*FLUSHES, "SWAPDB") and is_large:
            return note.command == "EXEC" or note.arguments.endswith("(in EXEC)")
        if note.command != self.command or self.command != "FLUSHDB" or self.database is None:
            return note.command == self.command
        return self.database == note.flushed_database

    def among(self, notes: Sequence[Note], latest: Note, undos: Sequence[Note] = ()) -> List[Note]:
        """One node's notes of the command, without those that an undo had dealt with before the latest one came.
        `undos` are those of other nodes that also count."""
        undone_ms = max((note.time_ms for note in (*notes, *undos) if note.command == "UNDO" and self.command != "UNDO"
                         and note.time_ms < latest.time_ms), default=0)
        return [note for note in notes if (self.fits(note) and note.time_ms >= undone_ms)
                or (latest.transaction and note.transaction == latest.transaction)]


class GoalBefore(Goal):
    """Each node goes to just before its own note of a command. A node without one goes to `time_ms`, which is just
    before the earliest of these notes. The `others` shards only help to recognize large cross-shard transactions."""

    def __init__(self, jobs: UndoJobs, shards: Sequence[Sequence[Node]], sought: Sought, now_ms: int,
                 others: Sequence[Sequence[Node]] = ()) -> None:
        self._jobs, self._sought = jobs, sought
        self._latest, histories = _search(jobs, shards, others, sought, now_ms)
        self._undos = [note for history in histories for note in history.notes if note.command == "UNDO"]
        found = {logs[0].id: self._candidates(logs[0], history) for logs, history in zip(shards, histories)}
        self._own = {logs[0].id: self._choose(logs[0], found[logs[0].id]) for logs in shards}
        super().__init__(min(note.before_ms for note in self._own.values() if note))
        self.command = sought.command
        self._notes.update((logs[0].id, history.notes) for logs, history in zip(shards, histories))
        if "(in " not in self._latest.arguments:     # A transaction or script can also change other databases.
            self.database = self._latest.flushed_database
        self._remark_on_others(found)
        if self.command.partition(" ")[0] not in ALWAYS_NOTED:
            self.remarks.append(f"Only bulk changes are listed by command, so this ignores any later, smaller {self.command}.")
        self.transaction = self._latest.transaction

    def moment_at(self, node: Node) -> Moment:
        """A successor, or a former owner of slots, is asked for its note when it is first needed."""
        if node.id not in self._own:
            since_ms, name = _begin_ms(self._latest), self._latest.transaction
            history = read_history(self._jobs, node, since_ms)
            if name:
                history = _with_parts(read_history(self._jobs, node, since_ms - EARLIER_MS, name), {name: self._latest})
            self._notes[node.id] = history.notes
            self._own[node.id] = self._choose(node, self._candidates(node, history))
        note = self._own[node.id]
        return super().moment_at(node)._replace(time_ms=note.before_ms if note else self.time_ms, note=note)

    def may_cut_transactions(self) -> bool:
        """A flush over shards pins all slots. So the flush is the only open transaction, and no shard has run it."""
        return not (self.command in FLUSHES and len(self._own) > 1 and all(self._own.values()))

    def _candidates(self, node: Node, history: History) -> List[Note]:
        """The node's notes of the command that are not undone yet. The undo of a drained shard runs on other shards."""
        is_drained = not node.slots and not node.primary_id
        return self._sought.among(history.notes, self._latest, self._undos if is_drained else ())

    def _choose(self, node: Node, notes: Sequence[Note]) -> Optional[Note]:
        """The node's part of the latest change. A shard that was drained before that change has none."""
        latest = self._latest
        is_matched_by_time = not (latest in notes or latest.transaction or _is_of_run(latest))
        if is_matched_by_time and isinstance(node, FormerLog) and node.left_ms < latest.time_ms:
            return None
        return own_note(notes, latest)

    def _remark_on_others(self, found: Dict[str, List[Note]]) -> None:
        earlier: List[Note] = []
        has_later = False
        for name, notes in found.items():
            own = self._own[name]
            is_before = [note.position < own.position if own else note.time_ms <= self._latest.time_ms for note in notes]
            earlier += [note for note, before in zip(notes, is_before)
                        if before and note.keys and note.time_ms >= self.time_ms - EARLIER_MS]
            has_later |= any(not before and note != own and not note.has_changed for note, before in zip(notes, is_before))
        if has_later and self._latest.has_changed:
            self.remarks.append(f"Ignoring a later {self.command} that changed no keys.")
        for database in sorted({note.flushed_database for note in earlier}, key=lambda number: number or 0):
            self.remarks.append(self._earlier_text([note for note in earlier if note.flushed_database == database]))

    def _earlier_text(self, notes: Sequence[Note]) -> str:
        """Tells how to revert earlier runs of the command without losing later writes. A FLUSHDB has one database."""
        database = notes[0].flushed_database
        advice = f"To undo it as well, use --before {self.command}"
        if database == self._latest.flushed_database:
            end_ms = max(note.time_ms for note in self._own.values() if note)
            advice = ("To undo both, and all writes between them, use "
                      f"--to {moment_text(min(note.before_ms for note in notes))} --until {moment_text(end_ms)}")
        return (f"Warning: another {self.command} changed {count_text(sum(note.keys for note in notes), 'key')} shortly "
                f"before this one, and is not undone. {advice}" + ("" if database is None else f" --db {database}"))


def latest_note(notes: Sequence[Note]) -> Optional[Note]:
    """Of one shard's notes, the last one in the WAL that changed keys, or else the last one. A FLUSHALL that was sent
    twice lost the data the first time."""
    return max(notes, key=lambda note: (note.has_changed, note.position)) if notes else None


def own_note(notes: Sequence[Note], latest: Note) -> Optional[Note]:
    """Of one node's notes of a command, the note that belongs to the same change as the latest one of all nodes."""
    if _is_of_run(latest):
        return next((note for note in notes if note.name == latest.name), None)
    if latest.command == "FT.DROPINDEX":    # Without DD, only one shard has a note.
        notes = [note for note in notes if note.arguments == latest.arguments]
    if latest.transaction:
        parts = [note for note in notes if note.transaction == latest.transaction]
        return max(parts, key=lambda note: (note.command == latest.command, note.keys)) if parts else None
    notes = [note for note in notes if note.flushed_database == latest.flushed_database and not note.transaction
             and _is_same_request(note, latest)]
    return latest_note([note for note in notes if abs(note.time_ms - latest.time_ms) <= _close_ms(latest)])


def _is_same_request(note: Note, latest: Note) -> bool:
    """Whether two notes outside of cross-shard transactions can be one command that was sent to several shards. The notes of
    EXEC have no arguments to compare."""
    return note == latest or latest.command in FLUSHES or (
        latest.command != "EXEC" and (note.user, note.arguments) == (latest.user, latest.arguments))


def _close_ms(latest: Note) -> int:
    return FLUSH_CLOSE_MS if latest.command in FLUSHES else CLOSE_MS


def _is_of_run(note: Note) -> bool:
    return note.command == "UNDO" and bool(_RUN_NAME.fullmatch(note.name))


def _begin_ms(latest: Note) -> int:
    """No note of the same change is older than this."""
    return (int(latest.name.rpartition("-")[2]) if _is_of_run(latest) else latest.time_ms) - _close_ms(latest)


def _read_joined(jobs: UndoJobs, shards: Sequence[Sequence[Node]], others: Sequence[Sequence[Node]],
                 since_ms: int) -> List[History]:
    """The histories of the shards, with their parts of large transactions. Only the `others` may fail."""
    def read(logs: Sequence[Node]) -> History:
        return read_shard_history(jobs, logs, since_ms)
    results = [*jobs.all(read, shards), *(jobs.each(read, others) if others else ())]
    histories = []
    for result in join_parts(jobs, [*shards, *others], results, since_ms)[:len(shards)]:
        if not isinstance(result, History):
            raise result
        histories.append(result)
    return histories


def _search(jobs: UndoJobs, shards: Sequence[Sequence[Node]], others: Sequence[Sequence[Node]], sought: Sought,
            now_ms: int) -> Tuple[Note, List[History]]:
    """The latest note of a command, and each shard's history around it. Logs may be large, so the search begins with
    their last minutes."""
    earliest_ms = min(logs[-1].number(EARLIEST) for logs in shards)
    since_ms = now_ms - FIRST_STRETCH_MS
    while True:
        since_ms = since_ms if since_ms > max(earliest_ms, 0) else 0
        histories = _read_joined(jobs, shards, others, since_ms)
        lasts = [last for history in histories if (last := latest_note(list(filter(sought.fits, history.notes))))]
        latest = max(lasts, key=lambda note: (note.has_changed, note.time_ms, note.position), default=None)
        if latest and (latest.has_changed or not since_ms):
            needed_ms = _begin_ms(latest) - EARLIER_MS
            if not since_ms or since_ms <= needed_ms:
                return latest, histories
            since_ms = needed_ms
        elif since_ms:
            since_ms = now_ms - (now_ms - since_ms) * STRETCH_GROWTH
        else:
            names = sorted({note.command for history in histories for note in history.notes})
            where = f" in database {sought.database}" if sought.command in names else ""
            where += " among the most recent entries" if any(history.notes_dropped for history in histories) else ""
            raise NodeError(f"the history has no record of {sought.command}{where}"
                            + (f", only of {', '.join(names)}" if names and sought.command not in names else "")
                            + ". Only bulk changes are listed by command. Use --to with a time from: "
                            + suggest(shards[0][0].address, jobs.access, "tarn-cluster", "history"))
