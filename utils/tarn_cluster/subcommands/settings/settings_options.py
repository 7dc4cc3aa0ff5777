"""The command lines of the verbs `config` and `users`.

argparse would take a rule such as -hset for an option, and would repeat a misplaced password in its error. So the
words behind these verbs are read here."""

from __future__ import annotations

import argparse
import re
from typing import Callable, Dict, List, NamedTuple, Sequence

from ...command_line import Parser, add_force_option, add_plan_options
from ...connection.endpoint import parse_name
from ..common.arguments import add_node_options, connect
from ..common.screen import new_console
from .settings_verbs import SettingsRun

_SHIELD = "\0"                  # no argument of a program has this character


class Action(NamedTuple):
    """A word behind the verb."""

    arguments: str
    fits: Callable[[int], bool]     # of the number of arguments
    text: str


ACTIONS: Dict[str, Dict[str, Action]] = {
    "config": {
        "get": Action("PATTERN...", lambda count: count > 0, "show matching options on all nodes"),
        "set": Action("NAME VALUE...", lambda count: count > 0 and count % 2 == 0,
                      "set and save options on all nodes; use - as VALUE to be prompted"),
        "reset": Action("NAME...", lambda count: count > 0, "remove cluster overrides, so that the config files apply"),
    },
    "users": {
        "get": Action("PATTERN...", lambda count: count > 0, "show matching ACL users on all nodes"),
        "set": Action("NAME RULE...", lambda count: count > 1,
                      "apply and save ACL rules on all nodes; use - as RULE to enter a password"),
        "delete": Action("NAME...", lambda count: count > 0, "delete ACL users on all nodes"),
        "copy": Action("NODE NAME...", lambda count: count > 1, "copy ACL users from NODE to all nodes"),
        "reset": Action("NAME...", lambda count: count > 0, "remove cluster overrides, so that the config files apply"),
    },
}


def add_options(parser: Parser, verb: str) -> None:
    """Adds the options of the subcommand, and its actions to the help."""
    add_node_options(parser)
    add_plan_options(parser)
    if verb == "config":
        add_force_option(parser)
    parser.formatter_class = argparse.RawDescriptionHelpFormatter
    parser.usage = "%(prog)s [ACTION] [OPTION...]"
    parser.description = f"{parser.description}\n\nactions:\n" + "\n".join(
        f"  {name + ' ' + action.arguments:22}{action.text}" for name, action in ACTIONS[verb].items())


def parse(parser: Parser, words: Sequence[str]) -> argparse.Namespace:
    """Reads a command line that begins with one of the two verbs. `action` is empty if none is given."""
    args, rest = parser.parse_known_args([_SHIELD + word if re.match("-(?!-|h$)", word) else word for word in words])
    end = rest.index("--") if "--" in rest else len(rest)
    for word in rest[:end]:
        if word.startswith("--"):
            parser.error(f"{args.verb} has no option {word.partition('=')[0]}")
    given: List[str] = [word.lstrip(_SHIELD) for word in rest[:end] + rest[end + 1:]]
    args.action, args.words = given[0].lower() if given else "", given[1:]
    action = ACTIONS[args.verb].get(args.action)
    if given and not (action and action.fits(len(args.words))):
        parser.error(f"{args.verb} takes one of: "
                     + ", ".join(f"{name} {each.arguments}" for name, each in ACTIONS[args.verb].items()))
    return args


def execute(parser: Parser, args: argparse.Namespace) -> int:
    """Runs the subcommand, and returns the exit code."""
    if args.action == "copy":
        try:
            args.words[0] = parse_name(args.words[0])
        except ValueError as error:
            parser.error(str(error))
    access = connect(parser, args, refuses_eviction=True)
    return int(getattr(SettingsRun(args, new_console(), access), args.verb)())
