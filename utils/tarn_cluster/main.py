"""The command line of tarn-cluster."""

from __future__ import annotations

import os
import sys
from typing import Optional, Sequence, Tuple

from . import settings_options, sizing, tls, undo_options
from .command_line import Parser, add_plan_options, checked, find_access, load_tls, run
from .link import Address
from .node import parse_slots
from .screen import new_console
from .settings_verbs import SettingsRun
from .undo_verbs import UndoRun
from .verbs import Run

SIZES = {"": 1, "k": 1 << 10, "m": 1 << 20, "g": 1 << 30, "t": 1 << 40}


def _size(text: str) -> int:
    number, unit = text.lower().rstrip("ib"), ""
    if number[-1:] in SIZES:
        number, unit = number[:-1], number[-1:]
    if not number.isdigit() or not int(number):
        raise ValueError(f"'{text}' is no size: write 500M or 2G")
    return int(number) * SIZES[unit]


def _count(text: str) -> int:
    if not text.isdigit():
        raise ValueError(f"'{text}' is no number")
    return int(text)


def _weight(text: str) -> Tuple[str, float]:
    node, _, weight = text.rpartition("=")
    try:
        number = float(weight)
    except ValueError:
        number = -1
    if not node or not 0 <= number < 1e6:
        raise ValueError(f"'{text}' is no weight: write NODE=2 or NODE=0")
    return node, number


def _percent(text: str) -> float:
    try:
        number = float(text.rstrip("%"))
    except ValueError:
        number = -1
    if not 0 <= number <= 100:
        raise ValueError(f"'{text}' is not between 0 and 100 %")
    return number


def new_parser() -> Parser:
    """All verbs and options."""
    server = Parser(add_help=False)
    server.add_argument("--node", type=checked(Address.parse_loosely), metavar="HOST:PORT",
                        default=os.environ.get("TARN_NODE", "127.0.0.1:6379"),
                        help="any node of the cluster, or its host or port alone; otherwise TARN_NODE, or "
                        "127.0.0.1:6379")
    server.add_argument("--user", default="", help="the name of an ACL user")
    common = Parser(add_help=False, parents=[server])
    tls.add_options(common)
    changes = Parser(add_help=False, parents=[common])
    add_plan_options(changes)
    moves = Parser(add_help=False, parents=[changes])
    moves.add_argument("--key-by-key", action="store_true",
                       help="moves slots with MIGRATE, though the nodes offer atomic moves")

    parser = Parser(prog="tarn-cluster", description="Shows, grows, shrinks and heals a cluster of Tarn, "
                    "of redis-server 7 and later, or of Valkey.", epilog="The password is read from REDISCLI_AUTH, "
                    "TARN_PASSWORD or TARN_AUTH, or asked for. "
                    "A NODE is named by its address, its port, or the first letters of its ID.")
    parser.add_version()
    parser.set_defaults(key_by_key=False, json=False, at=None)
    verbs = parser.add_subparsers(dest="verb", metavar="VERB", required=True)

    def verb(name: str, text: str, parents: Parser = changes) -> Parser:
        return verbs.add_parser(name, help=text, description=text, parents=[parents])

    status = verb("status", "shows nodes, slots, load, and what the cluster would not survive", common)
    status.add_argument("--watch", action="store_true", help="again every two seconds")
    status.add_argument("--json", action="store_true", help="for programs")
    verb("check", "lists what needs a person; exit code 0 if there is nothing", common)
    for name, noun in (("config", "options"), ("users", "users")):
        settings_options.describe(verb(name, f"shows which {noun} differ between the nodes, or changes them on all"), name)

    create = verb("create", "makes a cluster of new nodes")
    create.add_argument("address", nargs="+", type=checked(Address.parse), metavar="HOST:PORT")
    create.add_argument("--replicas", type=checked(_count), default=0, help="of each primary")
    create.add_argument("--zones", action="store_true",
                        help="refuses if two copies of a shard would be in one zone")

    add = verb("add", "joins a new node and moves its share of the slots to it", moves)
    add.add_argument("address", type=checked(Address.parse), metavar="HOST:PORT")
    role = add.add_mutually_exclusive_group()
    role.add_argument("--with-replica", type=checked(Address.parse), action="append", default=[], metavar="HOST:PORT",
                      help="this node becomes the new node's replica before slots move; may be repeated")
    role.add_argument("--as-replica-of", metavar="NODE", help="the new node copies this primary instead")

    for name, text in (("drain", "moves all slots of a primary to the others"),
                       ("remove", "drains a node and takes it out of the cluster")):
        verb(name, text, moves).add_argument("name", metavar="NODE")

    replace = verb("replace", "puts a new node in the place of one that is gone for good")
    replace.add_argument("name", metavar="NODE")
    replace.add_argument("address", type=checked(Address.parse), metavar="HOST:PORT")
    for joining in (add, replace):
        joining.add_argument("--copy-config", action="store_true",
                             help="first gives the new node the users and options of the cluster")

    reshard = verb("reshard", "moves a part of one primary's slots to another", moves)
    reshard.add_argument("--from", dest="source", metavar="NODE", required=True)
    reshard.add_argument("--to", dest="target", metavar="NODE", required=True)
    part = reshard.add_mutually_exclusive_group(required=True)
    part.add_argument("--slots", type=checked(_count), metavar="N", help="so many slots")
    part.add_argument("--bytes", type=checked(_size), metavar="SIZE", help="so much data: 500M, 2G")
    part.add_argument("--slot", type=checked(parse_slots), metavar="LIST", help="these slots: 5,10-20")

    rebalance = verb("rebalance", "moves as little as possible to bring all primaries near their shares", moves)
    rebalance.add_argument("--by", choices=("slots", "keys", "bytes", "operations", "all"), default="slots",
                           help="what to even out (slots); operations: the processor time that they take; "
                           "all: the bytes, and the processor time of busy nodes")
    rebalance.add_argument("--weight", type=checked(_weight), action="append", default=[],
                           metavar="NODE=W", help="its share beside others, which have 1")
    rebalance.add_argument("--threshold", type=checked(_percent), default=2.0, metavar="PERCENT",
                           help="how far from its share a node may be (2)")
    backup = verb("backup", "fetches an RDB file of each shard into a new folder", common)
    backup.add_argument("folder", metavar="FOLDER")
    undo_options.add_backup_options(backup)

    restore = verb("restore", "brings the keys of a backup into a cluster of any size")
    restore.add_argument("folder", metavar="FOLDER", help="of `backup`, or one RDB file")
    restore.add_argument("--replace", action="store_true",
                         help="overwrites keys that the cluster has; otherwise they stay")
    restore.add_argument("--list-kept", action="store_true", help="names all keys that stay, not only a few")
    restore.add_argument("--server", metavar="PROGRAM",
                         help="loads the files into this tarn-server or redis-server first, which is slower")
    undo_options.add_history_options(verb("history", "lists large changes and how far back each shard reaches, "
                                          "or the changes of some keys", server))
    diff = verb("diff", "tells which keys are different from an earlier moment", common)
    undo_options.add_choice_options(diff)
    diff.add_argument("--json", action="store_true", help="for programs")
    undo_options.add_choice_options(verb("undo", "takes all keys, or some, back to an earlier moment"))
    verb("heal", "finishes interrupted moves, gives free slots an owner, and shards a replica, and moves copies apart")
    sizing.add_options(verb("plan", "estimates the memory and disk that a data set needs; asks no server",
                            Parser(add_help=False)))
    return parser


def main(words: Optional[Sequence[str]] = None) -> int:
    """Runs one verb. Answers the exit code."""
    parser = new_parser()
    words = sys.argv[1:] if words is None else words
    is_about_settings = bool(words) and words[0] in settings_options.ACTIONS
    args = settings_options.parse(parser, words) if is_about_settings else parser.parse_args(words)
    undo_options.check_options(parser, args)

    def plan() -> int:
        try:
            print(sizing.report(args), flush=True)
        except ValueError as error:
            parser.error(str(error))
        return 0
    if args.verb == "plan":
        return run("tarn-cluster", plan)
    seed = args.address[0] if args.verb == "create" else args.node

    def work() -> int:
        access = find_access(seed, args.user, load_tls(args) if tls.is_wanted(args) else None)
        if is_about_settings:
            return int(getattr(SettingsRun(args, new_console(), access), args.verb)())
        kind = UndoRun if args.verb in ("history", "diff", "undo") or args.at else Run
        return int(getattr(kind(args, new_console(), access), args.verb)())
    return run("tarn-cluster", work)
