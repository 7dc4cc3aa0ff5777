"""The options of the verbs that look at the past or go back to it."""

from __future__ import annotations

import argparse
import os
from typing import Any, Optional

from ...command_line import Parser, add_plan_options, checked
from ...connection import tls
from ...connection.endpoint import parse_name
from ...model.times import parse_time
from ..common.arguments import add_json_option, add_node_options, connect
from ..common.screen import new_console
from .undo_verbs import UndoRun

TIME_TEXT = ("TIME formats: 10:42, 10:42:05.250, '2026-12-26 10:42:05' (each with an optional UTC offset such as "
             "+01:00 or Z), @1798281725 (Unix time), '10m ago' (s, m, h or d), or now. A time without an offset is "
             "local time. A time that the tool prints may end in /ID:OFFSET,..., which selects exact WAL offsets.")
PATTERNS_MAX = 64               # KEY_CHOICE_PATTERNS_MAX in src/core/undo/key_choice.h


class _Once(argparse.Action):
    """Refuses an option that is repeated or empty, as after a mistake in a shell variable. Either would silently
    choose other keys than the user means."""

    def __call__(self, parser: argparse.ArgumentParser, namespace: argparse.Namespace, value: Any,
                 option: Optional[str] = None) -> None:
        if getattr(namespace, self.dest) is not None:
            parser.error(f"{option} may be given only once")
        if value == "":
            parser.error(f"{option} is empty")
        setattr(namespace, self.dest, value)


class _Patterns(argparse.Action):
    """Collects the distinct values of --match. Refuses an empty one, as after a mistake in a shell variable."""

    def __call__(self, parser: argparse.ArgumentParser, namespace: argparse.Namespace, value: Any,
                 option: Optional[str] = None) -> None:
        if value == "":
            parser.error(f"{option} is empty")
        patterns = tuple(dict.fromkeys([*getattr(namespace, self.dest), value]))
        if len(patterns) > PATTERNS_MAX:
            parser.error(f"{option} may be given at most {PATTERNS_MAX} times; to list individual keys, use --keys")
        setattr(namespace, self.dest, patterns)


def _database(text: str) -> int:
    if not text.isascii() or not text.isdigit():
        raise ValueError(f"{text!r} is not a valid database number")
    return int(text)


def _add_history_options(parser: Parser) -> None:
    """Options of `history`."""
    parser.epilog = TIME_TEXT
    parser.add_argument("--since", action=_Once, type=checked(parse_time), metavar="TIME",
                        help="list changes from this time on (default: all retained history)")
    parser.add_argument("--shard", action=_Once, type=checked(parse_name), metavar="NODE",
                        help="show only the shard that this node belongs to")
    add_json_option(parser)
    keys = parser.add_argument_group("key history", "With any of these options, history lists when and how "
                                                        "individual keys changed.")
    keys.add_argument("--key", dest="names", action="append", default=[], metavar="NAME",
                      help="list changes to this key; may be repeated. With --cert, a --key that names a file is used "
                           "as the TLS private key")
    keys.add_argument("--keys", action=_Once, metavar="FILE",
                      help="list changes to the keys in this file, one per line; - reads standard input")
    keys.add_argument("--match", action=_Patterns, default=(), metavar="PATTERN",
                      help="list changes to keys that match this glob pattern; repeat it to match any of several")
    keys.add_argument("--db", action=_Once, type=checked(_database), metavar="N",
                      help="list changes to keys in this database")
    keys.add_argument("--event", action=_Once, metavar="NAME",
                      help="list only this keyspace event, such as del, expired or hset")
    keys.add_argument("--until", action=_Once, type=checked(parse_time), metavar="TIME",
                      help="list changes up to this time")
    tls.add_options(parser, has_key=False)


def _take_private_key(args: argparse.Namespace) -> None:
    """For `history`, --key names keys of the data. It also names the private key of --cert, as for all verbs."""
    files = [name for name in args.names if args.cert and os.path.exists(name) and not os.path.isdir(name)]
    args.key = files[-1] if files else None
    args.names = [name for name in args.names if name != args.key]


def _add_choice_options(parser: Parser) -> None:
    """Options of `diff` and `undo`: the moment, and the keys."""
    parser.epilog = TIME_TEXT
    moment = parser.add_mutually_exclusive_group(required=True)
    moment.add_argument("--to", "--at", dest="at", action=_Once, type=checked(parse_time), metavar="TIME",
                        help="compare with this point in time, or roll back to it")
    moment.add_argument("--before", action=_Once, type=str.upper, metavar="COMMAND",
                        help="revert the latest COMMAND that `history` lists, such as FLUSHALL, and keep all later writes")
    later = parser.add_mutually_exclusive_group()
    later.add_argument("--rollback", action="store_true",
                       help="with --before, also discard all later writes to the selected keys, as --to does")
    later.add_argument("--keep-newer", action="store_true",
                       help="keep keys that clients wrote after the unwanted change; implied by --before and --until")
    parser.add_argument("--until", action=_Once, type=checked(parse_time), metavar="TIME",
                        help="revert the writes up to this time, and keep all later ones")
    parser.add_argument("--match", action=_Patterns, default=(), metavar="PATTERN",
                        help="select only keys that match this glob pattern; repeat it to match any of several")
    parser.add_argument("--keys", action=_Once, metavar="FILE",
                        help="select only the keys in this file, one per line; - reads standard input")
    parser.add_argument("--db", action=_Once, type=checked(_database), metavar="N",
                        help="select only keys in this database")
    parser.add_argument("--shard", action=_Once, type=checked(parse_name), metavar="NODE",
                        help="select only keys in the shard that this node belongs to")
    parser.add_argument("--functions", action="store_true", help="include function libraries")
    parser.add_argument("--only-functions", action="store_true",
                        help="select only function libraries and no keys; implied by --before FUNCTION")


def _check_choice_options(parser: Parser, args: argparse.Namespace) -> None:
    """Refuses options that do not fit together, and sets the options that others imply."""
    has_keys = args.match or args.keys or args.db is not None
    if args.only_functions and has_keys:
        parser.error("--only-functions cannot be combined with --match, --keys or --db")
    is_of_functions = (args.before or "").partition(" ")[0] == "FUNCTION"
    args.only_functions |= is_of_functions and not has_keys
    args.functions |= args.only_functions or is_of_functions
    if args.until and args.rollback:
        parser.error("--until keeps later writes, and cannot be combined with --rollback")
    args.keep_newer |= bool(args.until or args.before) and not args.rollback
    if args.keep_newer and args.at and not args.until:
        parser.error("--keep-newer with --to needs --until TIME, the time at which the unwanted change ended")


def add_backup_options(parser: Parser) -> None:
    """The option of `backup` that names a moment."""
    parser.epilog = TIME_TEXT
    parser.add_argument("--at", action=_Once, type=checked(parse_time), metavar="TIME",
                        help="back up all shards as of this point in time, or fail (default: now, where the nodes "
                             "support it)")
    parser.set_defaults(before=None, keys=None, shard=None)


def add_options(parser: Parser, verb: str) -> None:
    """Adds the options of the subcommand."""
    add_node_options(parser, has_tls=verb != "history")
    if verb == "history":
        _add_history_options(parser)
        return
    if verb == "undo":
        add_plan_options(parser)
    else:
        add_json_option(parser)
    _add_choice_options(parser)


def execute(parser: Parser, args: argparse.Namespace) -> int:
    """Runs the subcommand, and returns the exit code."""
    if args.verb == "history":
        _take_private_key(args)
    else:
        _check_choice_options(parser, args)
    access = connect(parser, args)
    return int(getattr(UndoRun(args, new_console(), access), args.verb)())
