"""The lines that `history`, `diff` and `undo` print. No line is cut or wrapped, so a time can always be copied."""

from __future__ import annotations

from typing import Any, Callable, Collection, Dict, List, Mapping, Sequence, Set, TypeVar

from .effort import time_text
from .key_file import key_text
from .link import Address
from .node import Node, count_text, slot_ranges
from .times import moment_text
from .undo_notes import Goal, History, Minute, Moment, Note
from .undo_plan import Step, slots_text
from .undo_run import DIFFERENT, KINDS, Pass, Tally
from .undo_shards import EARLIEST

SHOWN_ROWS_MAX = 10             # notes of a shard on a terminal, and as many minutes
SHOWN_SAMPLES_MAX = 3
Row = TypeVar("Row")


def table_lines(rows: Sequence[Sequence[str]], numbers: Collection[int]) -> List[str]:
    """Rows in columns. The columns with these indexes are aligned to the right."""
    widths = [max(len(cell) for cell in column) for column in zip(*rows)]
    return ["  ".join(cell.rjust(width) if i in numbers else cell.ljust(width)
                      for i, (cell, width) in enumerate(zip(row, widths))).rstrip() for row in rows]


def history_lines(node: Node, history: History, is_short: bool) -> List[str]:
    """A shard's part of `history`."""
    lines = [f"{node.address} reaches back to {moment_text(node.number(EARLIEST))} "
             f"({time_text(node.number('tarn_undo_reach_seconds'))})"]
    notes = _chosen(history.notes, lambda note: note.keys) if is_short else history.notes
    minutes = _chosen(history.minutes, lambda minute: minute.written + minute.removed) if is_short else history.minutes
    body = table_lines([("just before", "keys", "client", "user", "command"),
                        *((moment_text(note.before_ms), "" if note.command == "UNDO" else f"{note.keys:,}",
                           _client_text(note), note.user,
                           f"{note.command} {note.arguments}") for note in notes)], {1}) if notes else ["no large change"]
    if history.notes_dropped:
        body.append(f"{count_text(history.notes_dropped, 'older note')} cannot be listed")
    if minutes:
        body += table_lines([("minute from", *Minute._fields[1:]),
                             *((moment_text(minute.time_ms), *(f"{count:,}" for count in minute[1:]))
                               for minute in minutes)], range(1, len(Minute._fields)))
    if len(notes) + len(minutes) < len(history.notes) + len(history.minutes):
        body.append(f"The latest and the largest of {count_text(len(history.notes), 'note')} and "
                    f"{count_text(len(history.minutes), 'minute')}; a pipe or a file gets all of them")
    return [*lines, *("  " + line for line in body)]


def _chosen(rows: Sequence[Row], size: Callable[[Row], int]) -> List[Row]:
    """The latest rows, and the largest of the others, in their order."""
    half = SHOWN_ROWS_MAX // 2
    largest = sorted(range(len(rows) - half), key=lambda i: (size(rows[i]), i))[-half:]
    return [*(rows[i] for i in sorted(largest)), *rows[-half:]]


def _client_text(note: Note) -> str:
    return note.client + (f" ({note.name})" if note.name else "")


def history_json(node: Node, history: History) -> Dict[str, Any]:
    """A shard's part of `history --json`."""
    return {"node": str(node.address), "slots": slot_ranges(node.slots),
            "earliest": moment_text(node.number(EARLIEST)), "earliest_ms": node.number(EARLIEST),
            "notes": [{"time": moment_text(note.time_ms), "before": moment_text(note.before_ms), **note._asdict()}
                      for note in history.notes],
            "notes_dropped": history.notes_dropped,
            "minutes": [{"time": moment_text(minute.time_ms), **minute._asdict()} for minute in history.minutes]}


def plan_lines(goal: Goal, steps: Sequence[Step]) -> List[str]:
    """Where each shard goes back to, unless the plan's first line says all."""
    lines = []
    for step in steps:
        if step.source is not step.owner:
            lines.append(f"  {step.owner.address}  gets the past of {slots_text(step.slots)} from {step.source.address}"
                         + (f": {_moment_text(goal, step.moment)}" if goal.command else ""))
        elif goal.command:
            lines.append(f"  {step.owner.address}  {_moment_text(goal, step.moment)}")
    if goal.command and any(not step.moment.note for step in steps):
        lines.append(f"Warning: shards without this {goal.command} go back, too. --shard NODE takes one shard alone.")
    return [*lines, *goal.remarks]


def _moment_text(goal: Goal, moment: Moment) -> str:
    note = moment.note
    if not note:
        return f"{moment_text(moment.time_ms)}  it had no {goal.command} then"
    return (f"{moment_text(moment.time_ms)}  before {note.command} {note.arguments}".rstrip()
            + (f" ({count_text(note.keys, 'key')})" if note.keys else "") + f" from {_client_text(note)}, user {note.user}")


def tally_lines(tallies: Mapping[Address, Tally], shows_samples: bool) -> List[str]:
    """The numbers of each shard, with some keys of each kind."""
    shards = sorted(tallies.items())
    kinds = [kind for kind in KINDS if kind in DIFFERENT or any(tally.counts[kind] for _, tally in shards)]
    head, *rows = table_lines([("shard", *(kind.replace("_", " ") for kind in kinds)),
                               *((str(address), *(f"{tally.counts[kind]:,}" for kind in kinds))
                                 for address, tally in shards)], range(1, len(kinds) + 1))
    lines = [head]
    for row, (_, tally) in zip(rows, shards):
        lines.append(row)
        for kind in kinds:
            shown = tally.samples[kind][:SHOWN_SAMPLES_MAX]
            if shown and (shows_samples or kind == "no_room"):
                texts = [key_text(key) + (f" (db {database})" if database else "") for database, key in shown]
                lines.append(f"    {kind.replace('_', ' ')}: " + "  ".join(texts)
                             + ("  ..." if tally.counts[kind] > len(shown) else ""))
    return lines


def left_lines(left: Mapping[int, str], words: str) -> List[str]:
    """A sentence for each reason why slots are left. It begins with these words."""
    return [f"{words} {slots_text(slots)}: {reason}." for reason, slots in _by_reason(left).items()]


def transaction_lines(transactions: Mapping[str, Set[int]]) -> List[str]:
    """A warning for each transaction over shards that the moment may cut."""
    return [f"Warning: the moment may cut transaction {name}. Other shards may have its writes, but they are not yet in "
            f"{'slot' if len(slots) == 1 else 'slots'} {slot_ranges(sorted(slots))}." for name, slots in sorted(transactions.items())]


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
                        "samples": [{"kind": kind, "db": database, "key": key_text(key)}
                                    for kind in KINDS for database, key in tally.samples[kind]]}
                       for address, tally in sorted(done.tallies.items())],
            "left": [{"slots": slot_ranges(slots), "reason": reason} for reason, slots in _by_reason(done.left).items()],
            "open_transactions": transactions_json(done.transactions),
            "warnings": [*goal.remarks, *warnings]}
