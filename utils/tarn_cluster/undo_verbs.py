"""The verbs that look at the past or go back to it: history, diff, undo, and backup with --at."""

from __future__ import annotations

import argparse
import json
import os
import re
import shlex
import sys
from contextlib import suppress
from typing import Dict, FrozenSet, Iterable, List, Sequence, Tuple

from rich.console import Console

from .backup import Stopped
from .backup_moment import MomentBackup
from .command_line import NOT_FINISHED, Declined, agreed
from .effort import Amount, size_text
from .key_file import key_text, read_keys
from .link import Access, NodeError
from .node import Node, count_text
from .plan import ANCHOR, SLOTS
from .restore import slot_of
from .screen import watch
from .times import When, moment_text
from .undo_job import UndoJobs
from .undo_notes import FLUSHES, RUN_NAME, Goal, GoalBefore, History, Sought, read_history
from .undo_plan import NO_SOURCE
from .undo_run import DIFFERENT, KINDS, Choice, Pass
from .undo_screen import diff_json, history_json, history_lines, left_lines, plan_lines, tally_lines, transaction_lines
from .undo_shards import EARLIEST, Shards, check_fit, clock_warnings, fence_ms, no_past_text, read_clocks, why_unfit

# The options that a printed command repeats.
REPEATED = ("match", "keys", "db", "shard", "node", "user", "cacert", "cacertdir", "cert", "key", "sni")


class UndoRun:
    """One call of the program."""

    def __init__(self, args: argparse.Namespace, console: Console, access: Access) -> None:
        self.args = args
        self.console = console
        if args.json:
            console.file = sys.stderr
        self.jobs = UndoJobs(access, self.say)
        self.shards = Shards(args.node, access)
        self._warnings: List[str] = []  # about clocks
        if self.shards.is_single and self.shards.primaries[0].address != args.node:
            self.say(f"{args.node} is a replica. This is about its primary, {self.shards.primaries[0].address}.")

    def say(self, *lines: str) -> None:
        """Lines for the user."""
        if lines:
            self.console.print("\n".join(lines), soft_wrap=True)

    # ---- the verbs ----

    def history(self) -> int:
        """Lists the large changes and the sums of each minute. A shard that cannot tell does not hide the others."""
        nodes = [self.shards.primary_of(self.args.shard)] if self.args.shard else self.shards.primaries
        able = [node for node in nodes if not why_unfit(node) and node.number(EARLIEST) >= 0]
        if not able:
            raise NodeError(why_unfit(nodes[0]) or no_past_text(nodes[0]))
        now_ms = self._read_clocks(able)
        since_ms = _resolve(self.args.since, now_ms) if self.args.since else 0

        def read(node: Node) -> History:
            if node not in able:
                raise NodeError(why_unfit(node) or no_past_text(node))
            return read_history(self.jobs, node, max(since_ms, node.number(EARLIEST)))
        found = list(zip(nodes, self.jobs.each(read, nodes)))
        if self.args.json:
            print(json.dumps({"now": moment_text(now_ms), "warnings": self._warnings, "shards": [
                history_json(node, history) if isinstance(history, History) else
                {"node": str(node.address), "problem": str(history)} for node, history in found]}, indent=2))
        else:
            for node, history in found:
                self.say(*history_lines(node, history, self.console.is_terminal) if isinstance(history, History)
                         else [str(history)], "")
            self.say(*self._warnings, f"It is {moment_text(now_ms)} now. diff --at and undo --to take any of these times.")
        return 0 if all(isinstance(history, History) for _, history in found) else NOT_FINISHED

    def diff(self) -> int:
        """Tells which keys differ from their past."""
        choice, goal = self._read_wish()
        compared = Pass("DIFF", self.jobs, self.shards, goal, choice)
        if not self.args.json:
            self.say(f"Comparing {self._choice_text(choice)} with {_goal_text(goal)}.",
                     *plan_lines(goal, compared.steps), *self._warnings)
        self._compare(compared)
        if self.args.json:
            print(json.dumps(diff_json(goal, compared, self._warnings), indent=2))
        else:
            self._show_difference(compared)
            count = compared.count(*DIFFERENT)
            self.say(f"Different now: {count_text(count, 'key')}." if count else "No key is different now.",
                     *_remarks(compared, choice), *left_lines(compared.left, "Not compared:"))
        return NOT_FINISHED if compared.left else 0

    def undo(self) -> int:
        """Plans, shows, asks, and writes the old values back."""
        choice, goal = self._read_wish()
        asks = self.args.dry_run or not self.args.yes
        first = Pass("DIFF" if asks else "APPLY", self.jobs, self.shards, goal, choice)
        self.say(f"This takes {self._choice_text(choice)} back to {_goal_text(goal)}.",
                 *plan_lines(goal, first.steps), *self._warnings, *left_lines(first.left, "Warning: this leaves"))
        if not asks:
            return self._apply(first, goal, choice)
        known = set(first.left)
        self._compare(first)
        self._show_difference(first)
        self.say(*_remarks(first, choice), *left_lines({slot: reason for slot, reason in first.left.items() if slot not in known},
                                               "Warning: not compared:"))
        if not first.count(*DIFFERENT, "no_room"):
            self.say(f"There is nothing to undo{' in the other slots' if first.left else ''}.")
            return NOT_FINISHED if first.left else 0
        if first.count("missing"):
            self.say(f"This brings back {count_text(first.count('missing'), 'missing key')}.")
        if first.count("changed", "added"):
            self.say(f"Warning: this overwrites {count_text(first.count('changed'), 'changed key')} and removes "
                     f"{count_text(first.count('added'), 'added key')}. Their newer values are lost.")
        self.say("Writes to the chosen keys during the undo may be taken back, too.")
        if self.args.keys == "-" and self.console.is_terminal:
            with suppress(OSError):     # the keys have used up the standard input
                sys.stdin = open("/dev/tty", encoding="utf-8")  # pylint: disable=consider-using-with
        if not agreed(self.args):
            return 0
        # The question may have stood for long.
        self.shards.read_again()
        return self._apply(Pass("APPLY", self.jobs, self.shards, goal, choice), goal, choice)

    def backup(self) -> int:
        """Fetches RDB files of one moment."""
        goal = self._read_goal(self.shards.owners(frozenset(range(SLOTS))))
        job = MomentBackup(self.jobs, self.shards, goal, self.args.folder)
        self.say(*(f"{count_text(len(source.slots), 'slot')} from {source.nodes[0].address}" for source in job.sources),
                 *self._warnings)
        total = Amount(bytes=sum(source.nodes[0].number("used_memory_dataset") for source in job.sources))
        try:
            seconds = watch(self.console, job, total, "This ends without a backup.")
        except Stopped:
            raise Declined("interrupted: there is no backup") from None
        self.say(f"{self.args.folder} has {size_text(job.done.bytes)} of {count_text(len(job.sources), 'shard')}, "
                 f"fetched in {seconds:.1f} s. It shows the moment {moment_text(goal.time_ms)}.",
                 *transaction_lines(job.transactions))
        return 0

    # ---- what the user asks for ----

    def _read_wish(self) -> Tuple[Choice, Goal]:
        slots: FrozenSet[int] = frozenset(self.shards.primary_of(self.args.shard).slots if self.args.shard else range(SLOTS))
        cluster = self.shards.cluster
        first_whole = None if self.shards.is_single else cluster.spread_databases
        if self.args.db and not self.shards.is_single and first_whole is None:
            raise NodeError("a cluster of this version has only database 0")
        if first_whole is not None and self.args.db is not None and self.args.db >= first_whole:
            slots &= {ANCHOR}
            if not slots:
                raise NodeError(f"database {self.args.db} lies whole on another shard: that of slot {ANCHOR}")
        keys = None
        if self.args.keys:
            names = list(read_keys(self.args.keys))
            keys = _by_slot(names, slots)
            last = cluster.used_databases - 1 if self.args.db is None else self.args.db
            if first_whole is not None and last >= first_whole and ANCHOR in slots:
                keys[ANCHOR] = names    # any of them may be in a whole database
        choice = Choice(slots if keys is None else frozenset(keys), self.args.db,
                        os.fsencode(self.args.match) if self.args.match else None, keys)
        return choice, self._read_goal(self.shards.owners(choice.slots))

    def _read_goal(self, nodes: Sequence[Node]) -> Goal:
        """The moment, by the clocks and the logs of the concerned primaries."""
        if not nodes:
            whose = f"the shard of {self.args.shard}" if self.args.shard else "the cluster"
            raise NodeError(f"{whose} has no slot" + (" of these keys" if self.args.keys else "s"))
        check_fit(nodes)
        logged = [node for node in nodes if node.number(EARLIEST) >= 0]
        if not logged:
            raise NodeError(no_past_text(nodes[0]))
        now_ms = self._read_clocks(nodes)
        if self.args.before:
            return GoalBefore(self.jobs, logged, Sought(self.args.before, self.args.db), now_ms)
        return Goal(fence_ms(self.jobs, nodes) if self.args.at.is_now else _resolve(self.args.at, now_ms))

    def _read_clocks(self, nodes: Sequence[Node]) -> int:
        """Answers the time of the slowest clock, which is in no node's future."""
        clocks = read_clocks(self.jobs, nodes)
        self._warnings = clock_warnings(clocks)
        return min(clock.now_ms for clock in clocks)

    def _choice_text(self, choice: Choice) -> str:
        text = "all keys" if choice.keys is None else count_text(len(set().union(*choice.keys.values())), "named key")
        if choice.pattern:
            text = f"{'the keys' if choice.keys is None else 'those of ' + text} that match {key_text(choice.pattern)}"
        if choice.database is not None:
            text += f" in database {choice.database}"
        if self.args.shard or self.shards.is_single:
            text += f" of {self.shards.owners(choice.slots)[0].address}"
        return text

    def _command_text(self, choice: Choice, option: str, value: str) -> str:
        """This undo with another moment. It names no node that was lost meanwhile."""
        options = dict(vars(self.args))
        if self.shards.is_single or any(node.failed for node in self.shards.cluster.nodes.values()):
            living = [node.address for node in self.shards.owners(choice.slots) if not node.failed]
            if living:
                options.update(node=living[0], shard=living[0] if self.args.shard else None)
        words = ["tarn-cluster", "undo", option, value, *["--tls"] * self.args.tls]
        for name in REPEATED:
            given = options[name]
            if given not in (None, ""):
                # The parser would take a value that begins with a dash for an option.
                words += [f"--{name}={given}"] if re.match("-.", str(given)) else [f"--{name}", str(given)]
        return shlex.join(words) + ("    # with the same keys as input" if self.args.keys == "-" else "")

    # ---- the work ----

    def _watch(self, work: Pass, end_text: str) -> float:
        seconds = watch(self.console, work, Amount(sum(len(step.slots) for step in work.steps)), end_text)
        if work.failure and not work.has_begun:
            raise work.failure
        return seconds

    def _compare(self, work: Pass) -> None:
        self._watch(work, "The comparison is cancelled. Nothing was changed.")
        if work.stop.is_set():
            raise KeyboardInterrupt

    def _show_difference(self, compared: Pass) -> None:
        if compared.count(*KINDS):
            self.say(*tally_lines(compared.tallies, True))

    def _apply(self, work: Pass, goal: Goal, choice: Choice) -> int:
        """Runs the undo, and tells how it ended and how to take it back."""
        began_ms = fence_ms(self.jobs, self.shards.owners(choice.slots))
        self.jobs.client_name = RUN_NAME.format(began_ms)

        def say_way_back() -> None:
            self.say(f"To take this undo back: {self._command_text(choice, '--to', moment_text(began_ms))}")
        say_way_back()
        seconds = self._watch(work, "The jobs are being cancelled.")
        if work.count(*KINDS):
            self.say(*tally_lines(work.tallies, self.args.yes))
        if work.count(*DIFFERENT):
            self.say(f"{count_text(work.count('missing'), 'key')} brought back, {work.count('changed'):,} overwritten "
                     f"and {work.count('added'):,} removed in {seconds:.1f} s.")
        if not work.is_counted:
            self.say("These numbers lack what a node did just before its connection was lost.")
        self.say(*_remarks(work, choice), *left_lines(work.left, "Not undone:"))
        is_half = work.stop.is_set() or work.count("no_room") > 0 \
            or any(not reason.startswith(NO_SOURCE) for reason in work.left.values())
        if is_half:
            # A second --before would find a newer note of a command that runs often, or of this undo.
            moment = ("--before", goal.command) if goal.command in FLUSHES else ("--to", moment_text(goal.time_ms))
            self.say(f"The undo is half done. To finish it: {self._command_text(choice, *moment)}")
        if is_half or work.count(*DIFFERENT) or not work.is_counted:
            say_way_back()
        else:
            self.say(f"There was nothing to undo{' in the other slots' if work.left else ''}.")
        return NOT_FINISHED if is_half or work.left else 0


def _resolve(when: When, now_ms: int) -> int:
    try:
        time_ms = when.resolve(now_ms)
    except ValueError as error:
        raise NodeError(str(error)) from None
    if time_ms > now_ms:
        raise NodeError(f"{moment_text(time_ms)} is in the future: the servers' time is {moment_text(now_ms)}")
    return time_ms


def _by_slot(keys: Iterable[bytes], slots: FrozenSet[int]) -> Dict[int, List[bytes]]:
    found: Dict[int, List[bytes]] = {}
    for key in keys:
        if (slot := slot_of(key)) in slots:
            found.setdefault(slot, []).append(key)
    return found


def _goal_text(goal: Goal) -> str:
    return f"just before {goal.command}" if goal.command else moment_text(goal.time_ms)


def _remarks(work: Pass, choice: Choice) -> List[str]:
    """Sentences about keys that stay as they are, and about transactions that the moment may cut."""
    lines = [f"{text}: {count_text(work.count(kind), 'key')}." for kind, text in (
        ("expired", "Expired since, and gone for good"),
        ("no_room", "Not undone for lack of memory (raise maxmemory)")) if work.count(kind)]
    if choice.keys is not None and not (choice.pattern or work.left or work.stop.is_set()) and work.is_counted:
        unknown = sum(map(len, choice.keys.values())) - work.count(*KINDS) - work.same_count
        if unknown > 0:
            lines.append(f"Not there, neither then nor now: {count_text(unknown, 'named key')}.")
    return lines + transaction_lines(work.transactions)
