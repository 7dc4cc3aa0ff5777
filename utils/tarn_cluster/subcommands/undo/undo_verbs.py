"""The verbs that look at the past or go back to it: history, diff, undo, and backup with --at."""

from __future__ import annotations

import argparse
import json
import os
import re
import sys
from contextlib import closing, suppress
from typing import Dict, FrozenSet, Iterable, List, Mapping, Sequence, Tuple

from rich.console import Console

from ...command_line import NOT_FINISHED, agreed
from ...connection.link import Access, DatabaseLink, Link, NodeError, RefusedError
from ...connection.suggestion import suggest
from ...model.effort import Amount
from ...model.key_file import key_text, read_keys
from ...model.labels import Names
from ...model.node import Node, count_text, printable
from ...model.search_indexes import Definition, missing_indexes
from ...model.slots import ANCHOR, SLOTS, slot_of
from ...model.times import Point, When, moment_text
from ..common.screen import watch
from . import key_history
from .undo_clocks import ClockCheck
from .undo_cut import consistent_present
from .undo_functions import Functions
from .undo_job import AmbiguousTime, UndoJobs
from .undo_logs import EARLIEST, FormerLog, has_past
from .undo_notes import FLUSHES, RUN_NAME, Goal, GoalBefore, History, Sought, join_parts, read_shard_history
from .undo_plan import NO_MARKS, NO_SOURCE, Sources, Step
from .undo_points import are_skewed, check_past, find_offsets, is_ambiguous, present, reference_clocks, resolve, time_of
from .undo_run import DIFFERENT, KINDS, Choice, Pass
from .undo_screen import (diff_json, history_json, history_lines, kept_lines, left_lines, name_lines, plan_lines, tally_lines,
                          transaction_lines)
from .undo_shards import (Clock, Shards, check_fit, check_keeps_newer, clock_warnings, no_past_text, read_clocks,
                          why_unfit)

# The options that a printed command repeats, besides each --match.
REPEATED = ("keys", "db", "shard")
NEWER_WARNING = "Warning: writes made after the unwanted change are also rolled back. To keep them, {}."
DELETION_NOTE = ("Missing keys are restored even if a client deleted them again after the unwanted change, because "
                 "deleting a nonexistent key is not logged.")


class UndoRun:
    """One call of the program."""

    def __init__(self, args: argparse.Namespace, console: Console, access: Access) -> None:
        self.args = args
        self.console = console
        if args.json:
            console.file = sys.stderr
        self.jobs = UndoJobs(access, self._say_named)
        self.shards = Shards(args.node, access)
        self.shards.wait_for_joiners(self._say_named)
        self._warnings: List[str] = []  # about clocks and search indexes
        self._clocks: List[Clock] = []  # as read last
        if self.shards.is_single and self.shards.primaries[0].address != args.node:
            self.say(f"{args.node} is a replica. Using its primary, {self.shards.primaries[0].address}.")

    def say(self, *lines: str) -> None:
        """Lines for the user."""
        if lines:
            self.console.print("\n".join(lines), soft_wrap=True)

    @property
    def _names(self) -> Names:
        """The names of the nodes as they were read last."""
        return Names(self.shards.cluster.nodes.values())

    def _say_named(self, *lines: str) -> None:
        """Prints lines in which nodes have their names. The lines must not contain keys, which can look like addresses."""
        self.say(*map(self._names, lines))

    def _left_lines(self, left: Mapping[int, str], words: str) -> List[str]:
        """Explains why slots were skipped, with the names of the nodes."""
        return list(map(self._names, left_lines(left, words)))

    # ---- the verbs ----

    def history(self) -> int:
        """Lists the large changes and the sums of each minute. A shard that cannot tell does not hide the others."""
        # The WAL of a spare that has stood in only repeats the history of that shard.
        nodes = ([self.shards.primary_of(self.args.shard)] if self.args.shard else
                 [node for node in self.shards.primaries if node not in self.shards.cluster.spares] or self.shards.primaries)
        shards = [self.shards.logs_of(node) or [node] for node in nodes]
        shards += [] if self.args.shard else self.shards.former_logs()
        able = [logs[0] for logs in shards if has_past(logs[0])]
        if not able:
            raise NodeError(why_unfit(nodes[0]) or no_past_text(nodes[0]))
        now_ms = self._read_clocks(able)
        since_ms = check_past(time_of(self.args.since, now_ms), now_ms) if self.args.since else 0
        if key_history.is_wanted(self.args):
            until = self.args.until
            until_ms = check_past(time_of(until, now_ms), now_ms) if until and not until.is_now else None
            return key_history.KeyHistory(self.jobs, self.args, since_ms, until_ms).show(
                shards, self.console.is_terminal, self._names, self.say)

        def read(logs: Sequence[Node]) -> History:
            if not has_past(logs[0]):
                raise NodeError(why_unfit(logs[0]) or no_past_text(logs[0]))
            return read_shard_history(self.jobs, logs, max(since_ms, logs[-1].number(EARLIEST)))
        histories = join_parts(self.jobs, shards, self.jobs.each(read, shards), since_ms, not self.args.shard)
        found = [(logs, history) for logs, history in zip(shards, histories)
                 if not isinstance(logs[0], FormerLog) or not isinstance(history, History)
                 or history.notes or history.notes_dropped or history.minutes]
        if self.args.json:
            print(json.dumps({"now": moment_text(now_ms), "warnings": self._warnings, "shards": [
                history_json(logs, history) if isinstance(history, History) else
                {"node": str(logs[0].address), "problem": str(history)} for logs, history in found]}, indent=2))
        else:
            for logs, history in found:
                self.say(*history_lines(logs, history, self.console.is_terminal) if isinstance(history, History)
                         else [self._names(str(history))], "")
            self._say_named(*self._warnings, f"The current time is {moment_text(now_ms)}. Pass any of these times to diff "
                                             "--at or undo --to.")
        return 0 if all(isinstance(history, History) for _, history in found) else NOT_FINISHED

    def diff(self) -> int:
        """Tells which keys differ from their past."""
        choice, goal = self._read_wish()
        functions = self._read_functions(goal)
        if self.args.only_functions:
            self._check_clocks(goal, _nodes_of(functions.steps))
            return functions.diff_alone(self.args.json)
        compared = Pass("DIFF", self.jobs, self.shards, goal, choice)
        self._check_clocks(goal, _nodes_of([*compared.steps, *functions.steps]))
        if not self.args.json:
            self.say(f"Comparing {self._choice_text(choice)} with the data as of {_goal_text(goal)}.",
                     *plan_lines(goal, compared.steps), *map(self._names, self._warnings))
        self._compare(compared)
        indexes = self._missing_indexes(compared)
        if self.args.json:
            libraries = {"libraries": functions.rows()} if self.args.functions else {}
            if indexes:
                libraries["missing_indexes"] = [{"database": index.database, "name": printable(index.name)} for index in indexes]
            print(json.dumps({**diff_json(goal, compared, self._warnings), **libraries}, indent=2))
        else:
            self._show_difference(compared)
            count = compared.count(*DIFFERENT)
            self.say(f"Different now: {count_text(count, 'key')}." if count else
                     f"No key is different now{', apart from newer ones' if goal.keeps_newer else ''}.",
                     *self._remarks(compared), *self._left_lines(compared.left, "Not compared:"), *functions.lines(),
                     *(f"The search {index.label} is missing now." for index in indexes),
                     *(f"The search {index.label} has another definition now." for index in compared.redefined_indexes))
        return NOT_FINISHED if compared.left else 0

    def undo(self) -> int:
        """Plans, shows, asks, and writes the old values back."""
        choice, goal = self._read_wish()
        functions = self._read_functions(goal)
        if self.args.only_functions:
            return self._undo_functions(functions, goal)
        asks = self.args.dry_run or not self.args.yes
        first = Pass("DIFF" if asks else "APPLY", self.jobs, self.shards, goal, choice)
        self._check_clocks(goal, _nodes_of([*first.steps, *functions.steps]))
        self.say(_plan_text(goal, self._choice_text(choice)),
                 *plan_lines(goal, first.steps), *map(self._names, self._warnings),
                 *self._left_lines(first.left, "Warning: skipping"), *functions.lines())
        if not asks:
            self.say(DELETION_NOTE if goal.keeps_newer else NEWER_WARNING.format(_keep_advice(goal)))
            return self._apply(first, goal, choice, functions)
        known = set(first.left)
        self._compare(first)
        self._show_difference(first)
        self.say(*self._remarks(first),
                 *self._left_lines({slot: reason for slot, reason in first.left.items() if slot not in known},
                                   "Warning: not compared:"))
        indexes = self._indexes_to_create(first)
        self.say(*(f"This recreates the search {index.label}." for index in indexes))
        if not first.count(*DIFFERENT, "no_room") and not functions.are_different and not indexes:
            self.say(f"There is nothing to undo{' in the other slots' if first.left else ''}.")
            return NOT_FINISHED if first.left else 0
        self._show_consequences(first, goal)
        if self.args.keys == "-" and self.console.is_terminal:
            with suppress(OSError):     # the keys have used up the standard input
                sys.stdin = open("/dev/tty", encoding="utf-8")  # pylint: disable=consider-using-with
        if not agreed(self.args):
            return 0
        # The question may have stood for long.
        self.shards.read_again()
        return self._apply(Pass("APPLY", self.jobs, self.shards, goal, choice), goal, choice, functions)

    def _undo_functions(self, functions: Functions, goal: Goal) -> int:
        """The same for the libraries of functions alone."""
        self._check_clocks(goal, _nodes_of(functions.steps))
        self.say(f"{_plan_text(goal, 'the function libraries')} No keys are changed.",
                 *plan_lines(goal, functions.steps), *map(self._names, self._warnings), *functions.lines())
        if not functions.are_different or not agreed(self.args):
            return 0
        self.shards.read_again()
        return 0 if self._apply_functions(functions) else NOT_FINISHED

    # ---- what the user asks for ----

    def _shard_slots(self) -> FrozenSet[int]:
        return frozenset(self.shards.primary_of(self.args.shard).slots if self.args.shard else range(SLOTS))

    def _read_functions(self, goal: Goal) -> Functions:
        return Functions(self.jobs, self.shards, goal, self._shard_slots() if self.args.functions else frozenset())

    def _read_wish(self) -> Tuple[Choice, Goal]:
        """The keys and the moment that the options name."""
        slots = self._shard_slots()
        cluster = self.shards.cluster
        sharded = None if self.shards.is_single else cluster.sharded_databases
        if self.args.db and not self.shards.is_single and sharded is None:
            raise NodeError("this cluster runs a version that supports only database 0")
        if sharded is not None and self.args.db is not None and self.args.db not in sharded:
            slots &= {ANCHOR}
            if not slots:
                raise NodeError(f"database {self.args.db} is unsharded and is stored on another shard, the owner of "
                                f"slot {ANCHOR}")
        keys = None
        if self.args.keys:
            names = list(read_keys(self.args.keys))
            keys = _by_slot(names, slots)
            chosen = range(cluster.used_databases) if self.args.db is None else [self.args.db]
            if sharded is not None and not sharded.issuperset(chosen) and ANCHOR in slots:
                keys[ANCHOR] = names    # any of them may be in a whole database
        choice = Choice(slots if keys is None else frozenset(keys), self.args.db, tuple(map(os.fsencode, self.args.match)), keys)
        goal = self._read_goal(self.shards.owners(choice.slots), choice.slots)
        if self.args.keep_newer:
            self._read_damage_end(goal, self.shards.owners(choice.slots))
        if goal.is_command_alone and choice.database is None:
            choice = choice._replace(database=goal.database)
        return choice, goal

    def _read_damage_end(self, goal: Goal, nodes: Sequence[Node]) -> None:
        """Makes the goal keep the writes after the command, or after --until."""
        check_keeps_newer(nodes)
        goal.keeps_newer = True
        if self.args.until:
            until = self._read_point(self.args.until, nodes)
            find_offsets(self.jobs, [(node, until) for node in nodes])      # fails before any shard is changed
            goal.until_ms, goal.until_offsets = until
            if until.time_ms < goal.time_ms and not until.offsets:
                raise NodeError(f"--until {until.text} is before the recovery point, "
                                f"{moment_text(goal.time_ms)}")

    def _read_goal(self, nodes: Sequence[Node], slots: FrozenSet[int] = frozenset(range(SLOTS))) -> Goal:
        """The moment, by the clocks and the logs of the concerned primaries."""
        if not nodes:
            whose = f"the shard of {self.args.shard}" if self.args.shard else "the cluster"
            raise NodeError(f"{whose} has no slot" + (" for these keys" if self.args.keys else "s"))
        check_fit(nodes)
        if not any(map(self.shards.logs_of, nodes)):
            raise NodeError(no_past_text(nodes[0]))
        if not self.args.before:
            return Goal(*self._read_point(self.args.at, nodes))
        goal = self._find_command(nodes, slots)
        by_time = [node for node in nodes if not goal.moment_at(node).note]
        noted = [node for node in nodes if goal.moment_at(node).note]
        if by_time and (are_skewed(self._clocks) or is_ambiguous(self.jobs, noted, goal.time_ms)):
            self._say_named(*self._warnings)
            raise NodeError(f"the recovery point of {by_time[0].address} is ambiguous: a clock is or was wrong, and that "
                            f"node has no {goal.command} at {moment_text(goal.time_ms)}. Select one shard at a time "
                            "with --shard NODE, or use --to")
        return goal

    def _read_point(self, when: When, nodes: Sequence[Node]) -> Point:
        """The recovery point that a time means on these primaries."""
        self._read_clocks(nodes)
        if when.is_now:
            return consistent_present(self.jobs, self.shards, nodes)
        return resolve(self.jobs, nodes, self._clocks, when)

    def _find_command(self, owners: Sequence[Node], slots: FrozenSet[int]) -> Goal:
        """The goal of --before. The latest command of all shards counts if it has hit the chosen slots, wherever those
        were then. Otherwise the latest command of their owners counts."""
        sought, now_ms = Sought(self.args.before, self.args.db), self._read_clocks(owners)
        own = list(filter(None, map(self.shards.logs_of, owners)))
        goal = None
        if len(own) < len(self.shards.logs()):
            try:
                goal = GoalBefore(self.jobs, self.shards.logs(), sought, now_ms)
                steps, _ = Sources(self.jobs, self.shards, goal, slots).steps()
                if any(step.moment.note and step.source is not step.owner for step in steps):
                    return goal
            except NodeError:
                if len(slots) == SLOTS:     # a trouble of other shards does not stop the undo of some
                    raise
        own_ids = {logs[0].id for logs in own}
        others = [logs for logs in self.shards.logs() if logs[0].id not in own_ids]
        of_owners = GoalBefore(self.jobs, own, sought, now_ms, others)
        if goal and len(slots) == SLOTS and goal.time_ms == of_owners.time_ms:
            of_owners.remarks = goal.remarks    # they include the earlier commands of drained shards
        return of_owners

    def _read_clocks(self, nodes: Sequence[Node]) -> int:
        """Answers the time of the slowest clock, which is in no node's future."""
        self._clocks = read_clocks(self.jobs, nodes)
        self._warnings = clock_warnings(self._clocks)
        return min(clock.now_ms for clock in self._clocks)

    def _check_clocks(self, goal: Goal, readers: Iterable[Node]) -> None:
        """Raises AmbiguousTime if a wrong clock may mislead one of the nodes that look up the goal."""
        nodes = list({node.id: node for node in readers}.values())
        points: List[Tuple[When, Point]] = []
        if not all(goal.moment_at(node).note for node in nodes):
            points.append((self.args.at or When(goal.time_ms), Point(goal.time_ms, goal.offsets)))
        if goal.until_ms:
            points.append((self.args.until, Point(goal.until_ms, goal.until_offsets)))

        def check(node: Node) -> None:
            for when, point in points:
                if not when.is_now:
                    is_typed = when is self.args.at or when is self.args.until
                    references = reference_clocks(when, self._clocks) if is_typed else self._clocks
                    ClockCheck(self.jobs, self.shards, node, point).check_past(references)
        try:
            self.jobs.all(check, nodes)
        except AmbiguousTime as error:
            if not self.args.before or goal.until_ms:
                raise
            raise AmbiguousTime(f"{error}\nA time is needed because a shard has no {goal.command}. Select one shard at a time "
                                "with --shard NODE, or use --to") from None

    def _choice_text(self, choice: Choice) -> str:
        """Describes the selected keys for a plan."""
        text = "all keys" if choice.keys is None else count_text(len(set().union(*choice.keys.values())), "named key")
        if choice.patterns:
            patterns = " or ".join(map(key_text, choice.patterns))
            text = f"{'the keys' if choice.keys is None else 'those of ' + text} that match {patterns}"
        if choice.database is not None:
            text += f" in database {choice.database}"
        if self.args.shard or self.shards.is_single:
            text += f" on {self.shards.owners(choice.slots)[0].label}"
        return text

    def _command_text(self, choice: Choice, *moment: str) -> str:
        """This undo with another moment. It names no node that was lost meanwhile."""
        options = dict(vars(self.args), db=choice.database)
        if self.shards.is_single or any(node.failed for node in self.shards.cluster.nodes.values()):
            living = [node.address for node in self.shards.owners(choice.slots) if not node.failed]
            if living:
                options.update(node=living[0], shard=living[0] if self.args.shard else None)
        words = ["undo", *moment, *["--functions"] * self.args.functions]
        for name, given in [*(("match", pattern) for pattern in self.args.match), *((name, options[name]) for name in REPEATED)]:
            if given not in (None, ""):
                # The parser would take a value that begins with a dash for an option.
                words += [f"--{name}={given}"] if re.match("-.", str(given)) else [f"--{name}", str(given)]
        return suggest(options["node"], self.jobs.access, "tarn-cluster", *words) + (
            "    # with the same keys as input" if self.args.keys == "-" else "")

    # ---- the work ----

    def _watch(self, work: Pass, end_text: str) -> float:
        seconds = watch(self.console, work, Amount(sum(len(step.slots) for step in work.steps)), end_text)
        if work.failure and not work.has_begun:
            raise work.failure
        return seconds

    def _compare(self, work: Pass) -> None:
        self._watch(work, "The comparison was canceled. Nothing was changed.")
        if work.stop.is_set():
            raise KeyboardInterrupt

    def _show_difference(self, compared: Pass) -> None:
        if compared.count(*KINDS):
            self.say(*tally_lines(compared.tallies, True, self._names))

    def _show_consequences(self, compared: Pass, goal: Goal) -> None:
        """Tells what the undo will do to the keys that differ."""
        if compared.count("missing"):
            self.say(f"This recreates {count_text(compared.count('missing'), 'missing key')}.")
        if compared.count("changed", "added"):
            text = (f"overwrites {count_text(compared.count('changed'), 'changed key')} and removes "
                    f"{count_text(compared.count('added'), 'added key')}")
            self.say(f"This {text}." if goal.keeps_newer else f"Warning: this {text}. Their newer values are lost.")
        if not goal.keeps_newer:
            self.say("Writes to the selected keys during the undo may also be rolled back.",
                     NEWER_WARNING.format(_keep_advice(goal)))
        elif compared.count("missing"):
            self.say(DELETION_NOTE)

    def _remarks(self, work: Pass) -> List[str]:
        """Sentences about keys that stay as they are, and about transactions that the moment may cut."""
        is_short = self.console.is_terminal
        lines = [f"{text}: {count_text(work.count(kind), 'key')}." for kind, text in (
            ("expired", "Expired in the meantime, and not restored"),
            ("no_room", "Not restored for lack of memory (raise maxmemory)")) if work.count(kind)]
        count, unknown = work.unknown_keys()
        if count:
            lines += [f"Not found at the recovery point or now: {count_text(count, 'named key')}.",
                      *name_lines([key_text(key) for key in unknown], count, is_short)]
        return lines + kept_lines(work, is_short) + transaction_lines(work.transactions)

    def _apply_functions(self, functions: Functions) -> bool:
        """Writes the old libraries back, and tells how to get the present ones again. False: a shard has failed."""
        began = present(self.jobs, self.shards.owners(self._shard_slots())).text
        words = ["undo", "--to", began, "--only-functions", *(["--shard", self.args.shard] if self.args.shard else [])]
        self.say("To revert this change to the function libraries: "
                 f"{suggest(self.args.node, self.jobs.access, 'tarn-cluster', *words)}")
        return functions.apply()

    def _link_to_anchor(self, database: int) -> Link:
        """Connects to the primary that decides on search indexes."""
        for node in self.shards.owners({ANCHOR}):
            return DatabaseLink(node.address, self.jobs.access, database,
                                is_unsharded=not self.shards.cluster.is_sharded(database))
        raise NodeError(f"slot {ANCHOR} has no owner")

    def _missing_indexes(self, work: Pass) -> List[Definition]:
        """Returns the search indexes of the recovery point that are missing now. Warns if the user may not list them."""
        try:
            return missing_indexes(work.indexes, self._link_to_anchor)
        except RefusedError as error:
            self._warnings.append(f"Warning: search indexes are neither compared nor recreated: {str(error).rstrip('.')}. "
                                  "The user needs +ft._list +ft.create +select +client|capa.")
            if not self.args.json:
                self._say_named(self._warnings[-1])
            return []

    def _indexes_to_create(self, work: Pass) -> List[Definition]:
        """Returns the search indexes that an undo recreates, and warns about those that it leaves different."""
        missing = self._missing_indexes(work)
        self.say(*(f"Warning: the search {index.label} has another definition now, which is kept. To restore the earlier one, "
                   "drop the index without DD, and undo all keys to the same point in time." for index in work.redefined_indexes))
        if work.covers_indexes:
            return missing
        self.say(*(f"Warning: the search {index.label} is missing, and is not recreated, because only some keys are selected. "
                   "Use FT.CREATE, or undo all keys." for index in missing))
        return []

    def _create_index(self, index: Definition) -> bool:
        """Creates a search index again, and tells the user. Returns whether that has worked."""
        try:
            with closing(self._link_to_anchor(index.database)) as link:
                index.create(link)
        except NodeError as error:
            self.say(f"The search {index.label} was not recreated: {error}")
            return False
        self.say(f"The search {index.label} was recreated.")
        return True

    def _apply(self, work: Pass, goal: Goal, choice: Choice, functions: Functions) -> int:
        """Runs the undo, and tells how it ended and how to take it back."""
        began = consistent_present(self.jobs, self.shards, self.shards.owners(choice.slots))
        self.jobs.client_name = RUN_NAME.format(began.time_ms)

        def say_way_back() -> None:
            keeping = ("--until", began.text) if goal.keeps_newer else ()
            self.say(f"To take this undo back: {self._command_text(choice, '--to', began.text, *keeping)}")
        say_way_back()
        lacks_functions = functions.are_different and not self._apply_functions(functions)
        seconds = self._watch(work, "Canceling the undo jobs.")
        if work.count(*KINDS):
            self.say(*tally_lines(work.tallies, self.args.yes, self._names))
        if work.count(*DIFFERENT):
            self.say(f"{count_text(work.count('missing'), 'key')} recreated, {work.count('changed'):,} overwritten and "
                     f"{work.count('added'):,} removed in {seconds:.1f} s.")
        if not work.is_counted:
            self.say("These counts may be too low, because the connection to a node was lost during the undo.")
        self.say(*self._remarks(work), *self._left_lines(work.left, "Not undone:"))
        indexes = [] if work.stop.is_set() else self._indexes_to_create(work)
        lacks_indexes = False in [self._create_index(index) for index in indexes]
        is_half = lacks_functions or lacks_indexes or work.stop.is_set() or work.count("no_room") > 0 \
            or any(not reason.startswith((NO_SOURCE, NO_MARKS)) for reason in work.left.values())
        if is_half:
            self.say(f"The undo is incomplete. To finish it: {self._command_text(choice, *_moment_options(goal))}")
        if is_half or work.count(*DIFFERENT) or not work.is_counted or functions.are_different:
            say_way_back()
        elif not indexes:
            self.say(f"There was nothing to undo{' in the other slots' if work.left else ''}.")
        return NOT_FINISHED if is_half or work.left else 0


def _nodes_of(steps: Iterable[Step]) -> List[Node]:
    """The nodes that look up the recovery point for these steps."""
    return [node for step in steps for node in (step.owner, step.source)]


def _by_slot(keys: Iterable[bytes], slots: FrozenSet[int]) -> Dict[int, List[bytes]]:
    found: Dict[int, List[bytes]] = {}
    for key in keys:
        if (slot := slot_of(key)) in slots:
            found.setdefault(slot, []).append(key)
    return found


def _goal_text(goal: Goal) -> str:
    return f"just before {goal.command}" if goal.command else moment_text(goal.time_ms)


def _plan_text(goal: Goal, chosen: str) -> str:
    """The first sentence of a plan."""
    if goal.is_command_alone:
        return f"This reverts {goal.command} for {chosen}."
    return f"This {'restores' if goal.keeps_newer else 'rolls back'} {chosen} to {_goal_text(goal)}."


def _keep_advice(goal: Goal) -> str:
    return "omit --rollback" if goal.command else "add --until TIME, with the time at which that change ended"


def _moment_options(goal: Goal) -> List[str]:
    """The options that name the same goal again. A second --before may find a newer note of a command that runs often,
    or of this undo. But only --before tells the command from the writes around it."""
    if goal.is_command_alone and goal.command != "UNDO":
        return ["--before", goal.command]
    until = ["--until", Point(goal.until_ms or goal.time_ms, goal.until_offsets).text] if goal.keeps_newer else []
    if goal.command in FLUSHES:
        return ["--before", goal.command, *(until or ["--rollback"])]
    return ["--to", Point(goal.time_ms, goal.offsets).text, *until]
