"""The file of recorded verdicts. Its header describes the format."""

from __future__ import annotations

import re
import textwrap
from collections import defaultdict

from states import STATES
from trials import CONTEXTS, Verdicts

HEADER = """\
# What the server answers to every command in every state. Written by "tests/verdicts/run --record".
#
# [groups] lists the requests that have equal verdicts in all single states. Elsewhere, the first request of a group
# stands for all of it. A state lists only its differences from the earlier state that it is "like". A line of the
# form "CONTEXTS => VERDICT" is followed by the groups to which it applies. "*" means all groups that have no other line
# for that context. EXEC "follows" if it runs a command that was queued, or fails because that command was refused.
"""
NOT_SENT = "not sent"

Groups = dict[str, list[str]]  # By their first request.


def group(names: list[str], states: list[Verdicts]) -> Groups:
    """Groups the requests that have equal verdicts in these states."""
    groups = defaultdict(list)
    for name in names:
        groups[tuple(verdicts.get((name, context)) for verdicts in states for context in CONTEXTS)].append(name)
    return {members[0]: members for members in groups.values()}


def wrap(names: list[str]) -> list[str]:
    """The names as indented lines, separated by commas."""
    text = ", ".join(name.replace(" ", "\0") for name in names)
    return [line.replace("\0", " ") for line in
            textwrap.wrap(text, 120, initial_indent="    ", subsequent_indent="    ", break_on_hyphens=False)]


def describe(groups: Groups, verdicts: Verdicts, base: Verdicts) -> list[str]:
    """The lines that turn the base into the verdicts."""
    rows = defaultdict(list)
    for context in CONTEXTS:
        every, changed = defaultdict(list), defaultdict(list)
        for name in groups:
            every[verdicts[name, context]].append(name)
            if verdicts[name, context] != base.get((name, context)):
                changed[verdicts[name, context]].append(name)
        every[max(every, key=lambda verdict, of=every: len(of[verdict]))] = ["*"]
        for verdict, names in sorted(min(changed, every, key=lambda of: sum(map(len, of.values()))).items()):
            rows[verdict, tuple(names)].append(context)
    return [line for (verdict, names), contexts in rows.items()
            for line in (f"{', '.join(contexts)} => {verdict}", *wrap(list(names)))]


def write(groups: Groups, states: dict[str, Verdicts]) -> str:
    """The text of the file."""
    lines = [HEADER, "[groups]"]
    for first, members in groups.items():
        lines += [first, *wrap(members[1:])]
    earlier: dict[str, Verdicts] = {}
    for state in STATES:
        own = {(name, context): states[state.name].get((name, context), NOT_SENT)
               for name in groups for context in CONTEXTS}
        base = min(earlier, key=lambda name, own=own: len(own.items() - earlier[name].items()), default="")
        lines += ["", f"[{state.name}]" + f" like [{base}]" * bool(base), *describe(groups, own, earlier.get(base, {}))]
        earlier[state.name] = own
    return "\n".join(lines) + "\n"


def read(text: str) -> tuple[Groups, dict[str, Verdicts]]:
    """The groups, and the verdicts for all of their members."""
    sections = [(title, base, [(head, [name for name in re.split(r",\s+", names.strip()) if name])
                               for head, names in re.findall(r"^(\S.*)\n((?:    .*\n)*)", body, re.MULTILINE)])
                for title, base, body in re.findall(r"^\[(.*?)\](?: like \[(.*)\])?\n((?:.+\n)*)", text, re.MULTILINE)]
    groups = {first: [first, *others] for first, others in sections[0][2]}
    states: dict[str, Verdicts] = {}
    for title, base, rows in sections[1:]:
        verdicts = states[title] = dict(states[base]) if base else {}
        for head, names in sorted(rows, key=lambda row: row[1] != ["*"]):
            contexts, _, verdict = head.partition(" => ")
            verdicts.update({(member, context): verdict for first in (groups if names == ["*"] else names)
                             for member in groups[first] for context in contexts.split(", ")})
    return groups, states
