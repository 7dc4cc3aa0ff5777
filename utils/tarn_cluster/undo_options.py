"""The options of the verbs that look at the past or go back to it."""

from __future__ import annotations

import argparse
from typing import Any, Optional

from .command_line import Parser, checked
from .times import parse_time

TIME_TEXT = ("A TIME is 10:42, 10:42:05.250, '2026-12-26 10:42:05', the same with an offset such as +01:00 or Z, "
             "@1798281725 (Unix seconds), '10m ago' (s, m, h or d), or now. Without an offset it is local time.")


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


def _database(text: str) -> int:
    if not text.isascii() or not text.isdigit():
        raise ValueError(f"{text!r} is no number of a database")
    return int(text)


def add_history_options(parser: Parser) -> None:
    """Options of `history`."""
    parser.epilog = TIME_TEXT
    parser.add_argument("--since", action=_Once, type=checked(parse_time), metavar="TIME",
                        help="otherwise as far back as each shard reaches")
    parser.add_argument("--shard", action=_Once, metavar="NODE", help="only the shard of this node")
    parser.add_argument("--json", action="store_true", help="for programs")


def add_choice_options(parser: Parser) -> None:
    """Options of `diff` and `undo`: the moment, and the keys."""
    parser.epilog = TIME_TEXT
    moment = parser.add_mutually_exclusive_group(required=True)
    moment.add_argument("--to", "--at", dest="at", action=_Once, type=checked(parse_time), metavar="TIME",
                        help="the moment")
    moment.add_argument("--before", action=_Once, type=str.upper, metavar="COMMAND",
                        help="just before the latest such command that `history` lists")
    parser.add_argument("--keep-newer", action="store_true",
                        help="keys that clients have written after the damage stay as they are")
    parser.add_argument("--until", action=_Once, type=checked(parse_time), metavar="TIME",
                        help="with --keep-newer: the end of the damage; --before needs none")
    parser.add_argument("--match", action=_Once, metavar="PATTERN", help="only keys that match, as with SCAN")
    parser.add_argument("--keys", action=_Once, metavar="FILE",
                        help="only these keys, one in each line; - is the standard input")
    parser.add_argument("--db", action=_Once, type=checked(_database), metavar="N", help="only keys of this database")
    parser.add_argument("--shard", action=_Once, metavar="NODE", help="only keys of the shard of this node")


def check_options(parser: Parser, args: argparse.Namespace) -> None:
    """Refuses an option of `diff` and `undo` that lacks another one."""
    if args.verb not in ("diff", "undo"):
        return
    if args.until and not args.keep_newer:
        parser.error("--until needs --keep-newer")
    if args.keep_newer and args.at and not args.until:
        parser.error("--keep-newer with --to needs --until TIME, the end of the damage")


def add_backup_options(parser: Parser) -> None:
    """The option of `backup` that names a moment."""
    parser.epilog = TIME_TEXT
    parser.add_argument("--at", action=_Once, type=checked(parse_time), metavar="TIME",
                        help="all files show this moment; only with Tarn")
    parser.set_defaults(before=None, keys=None, shard=None)
