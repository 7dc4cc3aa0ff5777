"""`history` for some keys: when each of them has changed, and how. One list covers the logs of all shards, because a
key may have moved."""

from __future__ import annotations

import argparse
import json
import os
from typing import Any, Callable, Dict, List, NamedTuple, Optional, Sequence, Set, Tuple

from ...command_line import NOT_FINISHED
from ...connection.link import Address, NodeError, Word
from ...model.key_file import key_text, read_keys
from ...model.labels import Names
from ...model.node import Node, count_text, printable
from ...model.times import moment_text
from .undo_job import UndoJobs
from .undo_logs import EARLIEST, has_past, log_words
from .undo_notes import Note, notes_of, parts_of
from .undo_screen import table_lines
from .undo_shards import no_past_text, why_unfit

SHOWN_CHANGES_MAX = 40          # on a terminal


class Change(NamedTuple):
    """One change of a key, or the flush or swap of a database."""

    time_ms: int
    position: int
    database: int
    key: Optional[bytes]
    event: str
    text: str                   # commands that would do the same as the first effect
    effects: int
    node: Address
    note: Optional[Note]        # of the request that made the change


class Found(NamedTuple):
    """The changes in one shard, oldest first."""

    changes: List[Change]
    dropped: int                # older ones


def is_wanted(args: argparse.Namespace) -> bool:
    """Whether the options of `history` ask for the changes of keys."""
    return bool(args.names or args.keys or args.match or args.event or args.until) or args.db is not None


class KeyHistory:
    """One question to all shards."""

    def __init__(self, jobs: UndoJobs, args: argparse.Namespace, since_ms: int, until_ms: Optional[int]) -> None:
        if until_ms is not None and until_ms < since_ms:
            raise NodeError(f"--until {moment_text(until_ms)} is before --since {moment_text(since_ms)}")
        self._jobs, self._since_ms, self._until_ms = jobs, since_ms, until_ms
        self._is_json = args.json
        names = {*map(os.fsencode, args.names), *(read_keys(args.keys) if args.keys else ())}
        self._words: List[Word] = ["SINCE", max(since_ms, 0)]
        for pattern in args.match or ["*"]:
            self._words += ["MATCH", os.fsencode(pattern)]
        if names:
            self._words += ["KEYS", len(names), *names]
        if args.db is not None:
            self._words += ["DB", args.db]
        if args.event:
            self._words += ["EVENT", os.fsencode(args.event)]

    def show(self, shards: Sequence[Sequence[Node]], is_short: bool, names: Names,
             say: Callable[..., None]) -> int:
        """Prints the changes, and returns the exit code. A shard is the list of Shards.logs_of()."""
        results = self._jobs.each(self._read_shard, shards)
        problems = [str(result) for result in results if isinstance(result, NodeError)]
        found = [result for result in results if isinstance(result, Found)]
        if not found:
            raise NodeError(problems[0])
        changes = _merge(found)
        dropped = sum(shard.dropped for shard in found)
        if self._is_json:
            print(json.dumps({"changes": list(map(_change_json, changes)), "changes_dropped": dropped,
                              "problems": problems}, indent=2))
        else:
            shown = changes[-SHOWN_CHANGES_MAX:] if is_short else changes
            lines = [*_change_lines(shown, len(shards) > 1, names), self._reach_text(shards)]
            if len(shown) < len(changes):
                lines.append(f"Showing the latest of {len(changes):,} changes. Redirect the output to a pipe or a file "
                             "to list all of them.")
            if dropped:
                until = moment_text(max(shard.changes[0].time_ms for shard in found if shard.dropped))
                lines.append(f"Not listed: {count_text(dropped, 'older change')}. Narrow the search with --until "
                             f"{until} or --event del.")
            say(*lines, *(f"Warning: changes may be missing: {names(text)}" for text in problems))
        return NOT_FINISHED if problems else 0

    def _reach_text(self, shards: Sequence[Sequence[Node]]) -> str:
        begins = [max(self._since_ms, logs[-1].number(EARLIEST)) for logs in shards if has_past(logs[0])]
        return (f"Searched the history since {moment_text(max(begins))}"
                + (f" (on some shards, since {moment_text(min(begins))})." if min(begins) < max(begins) else "."))

    def _read_shard(self, logs: Sequence[Node]) -> Found:
        """The second log supplies the time before the first one begins."""
        if not has_past(logs[0]):
            raise NodeError(why_unfit(logs[0]) or no_past_text(logs[0]))
        newer = self._read_log(logs[0], self._until_ms)
        begin_ms = logs[0].number(EARLIEST)
        if len(logs) == 1 or self._since_ms > begin_ms or newer.dropped:
            return newer
        older = self._read_log(logs[1], begin_ms if self._until_ms is None else min(begin_ms, self._until_ms))
        return Found(_merge([older, newer]), older.dropped)

    def _read_log(self, node: Node, until_ms: Optional[int]) -> Found:
        limit: List[Word] = [] if until_ms is None else ["TO", until_ms]
        status = self._jobs.finish(node.address, "HISTORY", *self._words, *limit, *log_words(node)).status
        notes = {note.position: note for note in (*parts_of(status), *notes_of(status))}
        changes = [Change(time_ms, position, database, key, printable(event), printable(text), effects, node.address,
                          notes.get(position))
                   for time_ms, position, database, key, event, text, effects, *_ in status["key_changes"]]
        return Found(changes, status["key_changes_found"] - len(changes))


def _merge(lists: Sequence[Found]) -> List[Change]:
    """All changes in the order of time. Logs overlap if their nodes have been in one shard."""
    changes: List[Change] = []
    known: Set[Tuple[int, int, Optional[bytes]]] = set()
    for found in lists:
        changes += [change for change in found.changes if (change.time_ms, change.position, change.key) not in known]
        known.update((change.time_ms, change.position, change.key) for change in found.changes)
    return sorted(changes, key=lambda change: change.time_ms)


def _change_lines(changes: Sequence[Change], names_nodes: bool, names: Names) -> List[str]:
    """Returns a table of the changes, and a hint on how to undo them."""
    if not changes:
        return ["No matching changes were found."]
    rows = [("just before", "node", "db", "event", "change"),
            *((moment_text(change.time_ms - 1), names(str(change.node)), str(change.database), change.event or "-",
               _change_text(change)) for change in changes)]
    is_shown = (True, names_nodes, any(change.database for change in changes), True, True)
    lines = table_lines([[cell for cell, shown in zip(row, is_shown) if shown] for row in rows], ())
    if any(change.key is not None and not change.event for change in changes):
        lines.append("A change without an event comes from a slot migration, RENAME, LTRIM, XREADGROUP or similar.")
    return [*lines, "Pass any of these times to undo --to. Add --match or --keys to restore only specific keys."]


def _change_text(change: Change) -> str:
    """The server shortens long words. So the key is named again if the commands do not show it."""
    text = change.text + (f"  and {change.effects - 1:,} more" if change.effects > 1 else "")
    if change.key is not None and f" {key_text(change.key)} " not in f"{change.text} ":
        text += f"  key {key_text(change.key)}"
    if note := change.note:
        # The note of one command in a transaction or script has the position of all the others, too.
        relation = "in the same request as" if note.arguments.endswith(("(in EXEC)", "(in a script)")) else "by"
        text += f"  {relation} {note.command} from {note.client}{f' ({note.name})' if note.name else ''}, user {note.user}"
    return text


def _change_json(change: Change) -> Dict[str, Any]:
    return {"time": moment_text(change.time_ms), "time_ms": change.time_ms, "before": moment_text(change.time_ms - 1),
            "node": str(change.node), "db": change.database, "key": None if change.key is None else key_text(change.key),
            "event": change.event, "change": change.text, "effects": change.effects,
            "note": change.note._asdict() if change.note else None}
