"""The lines that `history`, `diff` and `undo` print. No line is cut or wrapped, so a time can always be copied."""

from __future__ import annotations

from typing import Any, Callable, Collection, Dict, List, Mapping, Sequence, Set, TypeVar

from ...connection.link import Address
from ...model.effort import time_text
from ...model.key_file import key_text
from ...model.labels import Names
from ...model.node import Node, count_text, slot_ranges
from ...model.times import moment_text
from .undo_logs import EARLIEST, FormerLog
from .undo_notes import Goal, History, Minute, Moment, Note
from .undo_plan import Step, slots_text
from .undo_run import DIFFERENT, KEPT, KINDS, Pass, Tally

SHOWN_ROWS_MAX = 10             # notes of a shard on a terminal, and as many minutes
SHOWN_SAMPLES_MAX = 3
SHOWN_NAMES_MAX = 20            # of a list of keys on a terminal
Row = TypeVar("Row")


def table_lines(rows: Sequence[Sequence[str]], numbers: Collection[int]) -> List[str]:
    """Rows in columns. The columns with these indexes are aligned to the right."""
    widths = [max(len(cell) for cell in column) for column in zip(*rows)]
    return ["  ".join(cell.rjust(width) if i in numbers else cell.ljust(width)
                      for i, (cell, width) in enumerate(zip(row, widths))).rstrip() for row in rows]


def history_lines(logs: Sequence[Node], history: History, is_short: bool) -> List[str]:
    """A shard's part of `history`."""
    notes = _chosen(history.notes, lambda note: note.keys) if is_short else history.notes
    minutes = _chosen(history.minutes, lambda minute: minute.written + minute.removed) if is_short else history.minutes
    body = table_lines([("just before", "keys", "client", "user", "command"),
                        *((moment_text(note.before_ms), "" if note.command == "UNDO" else f"{note.keys:,}",
                           _client_text(note), note.user,
                           f"{note.command} {note.arguments}") for note in notes)], {1}) if notes else ["no bulk changes"]
    if history.notes_dropped:
        body.append(f"{count_text(history.notes_dropped, 'older bulk change')} cannot be listed")
    if minutes:
        body += table_lines([("minute from", *Minute._fields[1:]),
                             *((moment_text(minute.time_ms), *(f"{count:,}" for count in minute[1:]))
                               for minute in minutes)], range(1, len(Minute._fields)))
    if len(notes) + len(minutes) < len(history.notes) + len(history.minutes):
        body.append(f"Showing the latest and largest of {count_text(len(history.notes), 'bulk change')} and "
                    f"{count_text(len(history.minutes), 'minute')}; redirect the output to a pipe or a file to list "
                    "all")
    return [_reach_text(logs), *("  " + line for line in body)]


def _reach_text(logs: Sequence[Node]) -> str:
    """Names a shard, and tells how far back its logs reach."""
    first, oldest = logs[0], logs[-1]
    reach = f"retains history since {moment_text(oldest.number(EARLIEST))}"
    if isinstance(first, FormerLog):
        return f"The shard that {first.label} left at {moment_text(first.left_ms)} {reach}"
    return (f"{first.label} {reach} ({time_text(oldest.number('tarn_undo_reach_seconds'))})"
            + (f", using the WAL of {oldest.label}" if oldest is not first else ""))


def _chosen(rows: Sequence[Row], size: Callable[[Row], int]) -> List[Row]:
    """The latest rows, and the largest of the others, in their order."""
    half = SHOWN_ROWS_MAX // 2
    largest = sorted(range(len(rows) - half), key=lambda i: (size(rows[i]), i))[-half:]
    return [*(rows[i] for i in sorted(largest)), *rows[-half:]]


def _client_text(note: Note) -> str:
    return note.client + (f" ({note.name})" if note.name else "")


def history_json(logs: Sequence[Node], history: History) -> Dict[str, Any]:
    """A shard's part of `history --json`."""
    node, earliest_ms = logs[0], logs[-1].number(EARLIEST)
    return {"node": str(node.address), "slots": slot_ranges(node.slots),
            **({"left": moment_text(node.left_ms)} if isinstance(node, FormerLog) else {}),
            "earliest": moment_text(earliest_ms), "earliest_ms": earliest_ms,
            "notes": [{"time": moment_text(note.time_ms), "before": moment_text(note.before_ms), **note._asdict()}
                      for note in history.notes],
            "notes_dropped": history.notes_dropped,
            "minutes": [{"time": moment_text(minute.time_ms), **minute._asdict()} for minute in history.minutes]}


def plan_lines(goal: Goal, steps: Sequence[Step]) -> List[str]:
    """Where each shard goes back to, unless the plan's first line says all."""
    lines = []
    counted = {step.moment.note for step in steps if step.source is step.owner}
    for step in steps:
        if step.source is not step.owner:
            lines.append(f"  {step.owner.label}  reads the history of {slots_text(step.slots)} from "
                         f"{step.source.label}"
                         + (" (WAL of its former shard)" if isinstance(step.source, FormerLog) else "")
                         + (f": {_moment_text(goal, step.moment, step.moment.note not in counted)}"
                            if goal.command else ""))
            counted.add(step.moment.note)
        elif goal.command:
            lines.append(f"  {step.owner.label}  {_moment_text(goal, step.moment)}")
    lacks_note = goal.command and any(not step.moment.note for step in steps)
    if goal.keeps_newer:
        end = moment_text(goal.until_ms) if goal.until_ms else f"the {goal.command}"
        lines.append(f"Keys that clients wrote after {end} are kept.")
        if lacks_note and not goal.until_ms:
            lines.append(f"Shards that did not run this {goal.command} are not changed. If one of them ran it at another "
                         "time, repeat the undo with --shard NODE.")
    elif lacks_note:
        lines.append(f"Warning: shards that did not run this {goal.command} are also rolled back. Use --shard NODE to "
                     "select a single shard.")
    return [*lines, *goal.remarks]


def _moment_text(goal: Goal, moment: Moment, shows_keys: bool = True) -> str:
    """Describes a recovery point. After a slot migration several lines share one note, and only one shows its keys."""
    note = moment.note
    if not note:
        return f"{moment_text(moment.time_ms)}  no {goal.command} on this shard at that time"
    return (f"{moment_text(moment.time_ms)}  before {note.command} {note.arguments}".rstrip()
            + (f" ({count_text(note.keys, 'key')})" if note.keys and shows_keys else "")
            + f" from {_client_text(note)}, user {note.user}")


def tally_lines(tallies: Mapping[Address, Tally], shows_samples: bool, names: Names) -> List[str]:
    """The numbers of each shard, with some keys of each kind."""
    shards = sorted(tallies.items())
    kinds = [kind for kind in KINDS if kind in DIFFERENT or any(tally.counts[kind] for _, tally in shards)]
    head, *rows = table_lines([("shard", *(kind.replace("_", " ") for kind in kinds)),
                               *((names(str(address)), *(f"{tally.counts[kind]:,}" for kind in kinds))
                                 for address, tally in shards)], range(1, len(kinds) + 1))
    lines = [head]
    for row, (_, tally) in zip(rows, shards):
        lines.append(row)
        for kind in kinds:
            shown = tally.samples[kind][:SHOWN_SAMPLES_MAX]
            if shown and kind != "lost" and (shows_samples or kind == "no_room"):
                texts = [_place_text(database, key) for database, key in shown]
                lines.append(f"    {'out of memory' if kind == 'no_room' else kind}: " + "  ".join(texts)
                             + ("  ..." if tally.counts[kind] > len(shown) else ""))
    return lines


def _place_text(database: int, key: bytes) -> str:
    return key_text(key) + (f" (db {database})" if database else "")


def name_lines(names: Sequence[str], count: int, is_short: bool) -> List[str]:
    """Lists the names that are known of `count` keys, one in each line."""
    shown = list(names[:SHOWN_NAMES_MAX] if is_short else names)
    if shown and len(shown) < count:
        shown.append(f"... and {count - len(shown):,} more" + ("; redirect the output to a pipe or a file for the "
                     "list" if is_short else ""))
    return ["    " + name for name in shown]


def kept_lines(work: Pass, is_short: bool) -> List[str]:
    """Counts the newer keys that an undo leaves, and names those that the damage had hit."""
    lines = []
    if work.count(*KEPT):
        lines.append(f"Changed later, and kept: {count_text(work.count(*KEPT), 'key')}.")
    if work.count("lost"):
        lost = sorted(key for tally in work.tallies.values() for key in tally.lost_keys)
        lines += [f"Warning: the earlier content of {count_text(work.count('lost'), 'kept key')} is not restored:",
                  *name_lines([_place_text(*key) for key in lost], work.count("lost"), is_short)]
    return lines


def left_lines(left: Mapping[int, str], words: str) -> List[str]:
    """A sentence for each reason why slots are left. It begins with these words."""
    return [f"{words} {slots_text(slots)}: {reason}." for reason, slots in _by_reason(left).items()]


def transaction_lines(transactions: Mapping[str, Set[int]]) -> List[str]:
    """A warning for each transaction over shards that the moment may cut."""
    return [f"Warning: this point in time may split cross-shard transaction {name}. Other shards may include its "
            f"writes, but they are not yet in {'slot' if len(slots) == 1 else 'slots'} "
            f"{slot_ranges(sorted(slots))}." for name, slots in sorted(transactions.items())]


def transactions_json(transactions: Mapping[str, Set[int]]) -> List[Dict[str, str]]:
    """The same for programs."""
    return [{"id": name, "slots": slot_ranges(sorted(slots))} for name, slots in sorted(transactions.items())]


def _by_reason(left: Mapping[int, str]) -> Dict[str, List[int]]:
    found: Dict[str, List[int]] = {}
    for slot, reason in left.items():
        found.setdefault(reason, []).append(slot)
    return found


def diff_json(goal: Goal, done: Pass, warnings: Sequence[str]) -> Dict[str, Any]:
    """The output of `diff --json`."""
    return {"time": moment_text(goal.time_ms), "time_ms": goal.time_ms, **{kind: done.count(kind) for kind in KINDS},
            "shards": [{"node": str(address), **tally.counts,
                        "lost_keys": [{"db": database, "key": key_text(key)} for database, key in sorted(tally.lost_keys)],
                        "samples": [{"kind": kind, "db": database, "key": key_text(key)}
                                    for kind in KINDS for database, key in tally.samples[kind]]}
                       for address, tally in sorted(done.tallies.items())],
            "left": [{"slots": slot_ranges(slots), "reason": reason} for reason, slots in _by_reason(done.left).items()],
            "unknown_keys": [key_text(key) for key in done.unknown_keys()[1]],
            "open_transactions": transactions_json(done.transactions),
            "warnings": [*goal.remarks, *warnings]}
