"""The command line of tarn-cluster."""

from __future__ import annotations

import argparse
import os
import re
import sys
from concurrent.futures import ThreadPoolExecutor
from typing import Optional, Sequence, Tuple, Union

from .command_line import Parser, add_force_option, add_plan_options, checked, find_access, load_tls, run
from .connection import tls
from .connection.cancellation import graceful_termination
from .connection.endpoint import (FORMS_TEXT, Endpoint, Login, login_of, parse_endpoint, parse_endpoint_loosely, parse_name,
                                  take_endpoints)
from .connection.link import Access, Address
from .model.cluster import READERS
from .model.database_set import parse_databases
from .model.main_port import main_address
from .model.node import parse_slots
from .overview import overview
from .subcommands.backup import backup_session
from .subcommands.backup.backup_verbs import BackupRun
from .subcommands.backup.storage import mistyped_url_warning, path_or_url
from .subcommands.common.screen import new_console
from .subcommands.diagnostics import report, sizing
from .subcommands.diagnostics.memory import show_memory
from .subcommands.recover.recovery import RecoveryRun
from .subcommands.settings import settings_options
from .subcommands.settings.settings_verbs import SettingsRun
from .subcommands.site.site_promotion import PromotionRun
from .subcommands.site.site_verbs import SiteRun
from .subcommands.topology import database_verbs
from .subcommands.topology.verbs import Run
from .subcommands.undo import undo_options
from .subcommands.undo.undo_verbs import UndoRun

SIZES = {"": 1, "k": 1 << 10, "m": 1 << 20, "g": 1 << 30, "t": 1 << 40}


def _size(text: str) -> int:
    number, unit = text.lower().rstrip("ib"), ""
    if number[-1:] in SIZES:
        number, unit = number[:-1], number[-1:]
    if not number.isdigit() or not int(number):
        raise ValueError(f"'{text}' is not a valid size: expected a value such as 500M or 2G")
    return int(number) * SIZES[unit]


def _count(text: str) -> int:
    if not text.isdigit():
        raise ValueError(f"'{text}' is not a non-negative integer")
    return int(text)


def _weight(text: str) -> Tuple[Union[Endpoint, str], float]:
    """Parses NODE=WEIGHT."""
    node, _, weight = text.rpartition("=")
    try:
        number = float(weight)
    except ValueError:
        number = -1
    if not node or not 0 <= number < 1e6:
        raise ValueError(f"'{text}' is not a valid weight: expected a value such as NODE=2 or NODE=0")
    return parse_name(node), number


def _percent(text: str) -> float:
    try:
        number = float(text.rstrip("%"))
    except ValueError:
        number = -1
    if not 0 <= number <= 100:
        raise ValueError(f"'{text}' is not between 0 and 100 %")
    return number


def _add_site_actions(parser: Parser, common: Parser, changes: Parser) -> None:
    """Adds the actions of the subcommand `site`."""
    actions = parser.add_subparsers(dest="action", metavar="ACTION", required=True)

    def action(name: str, text: str, parents: Parser = changes) -> Parser:
        return actions.add_parser(name, help=text, description=text, parents=[parents])

    status = action("status", "show the sites, the lag of each shard, and whether a promotion is possible", common)
    status.add_argument("--json", action="store_true", help="print the output as JSON")
    add = action("add", "add empty nodes with another cluster-site as standby replicas, spread over the shards")
    add.add_argument("address", nargs="+", type=checked(parse_endpoint), metavar="ADDRESS")
    add.add_argument("--copy-config", action="store_true",
                     help="copy the cluster's ACL users and options to the new nodes before they join")
    action("remove", "remove all nodes of the standby site").add_argument("site", metavar="SITE")
    switch = action("switch", "make SITE the home site without losing writes; also resumes or reverses a switchover")
    switch.add_argument("site", metavar="SITE")
    switch.add_argument("--force", action="store_true", help="switch even if the lag is high, or users or options differ")
    switch.add_argument("--timeout", type=checked(_count), default=120, metavar="SECONDS",
                        help="stop waiting after this time; the switchover continues (default: 120)")
    promote = action("promote", "make the site of --node the home site after the other site is lost; loses the latest writes")
    promote.add_argument("--force", action="store_true",
                         help="promote even if the other site is running, a node is down, or a copy is incomplete")
    action("detach", "let the home site restart and migrate slots while the standby site is unreachable")


def new_parser() -> Parser:
    """Returns the parser for all subcommands and their options."""
    server = Parser(add_help=False)
    server.add_argument("--node", type=checked(parse_endpoint_loosely), metavar="ADDRESS",
                        default=os.environ.get("TARN_NODE", "127.0.0.1:6379"),
                        help=f"connect to this node or server (default: $TARN_NODE, or 127.0.0.1:6379). {FORMS_TEXT} "
                             "A host or a port alone is also accepted")
    server.add_argument("--user", default="", help="authenticate as this ACL user")
    common = Parser(add_help=False, parents=[server])
    tls.add_options(common)
    changes = Parser(add_help=False, parents=[common])
    add_plan_options(changes)
    forcible = Parser(add_help=False, parents=[changes])
    add_force_option(forcible)
    moves = Parser(add_help=False, parents=[forcible])
    moves.add_argument("--key-by-key", action="store_true",
                       help="migrate slots key by key with MIGRATE, even if the nodes support atomic slot migration")

    parser = Parser(prog="tarn-cluster", usage="%(prog)s SUBCOMMAND [OPTION]...",
                    formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_version()
    parser.set_defaults(key_by_key=False, json=False, at=None)
    verbs = parser.add_subparsers(dest="verb", metavar="SUBCOMMAND", required=True, prog=parser.prog, help=argparse.SUPPRESS)
    summaries = {}

    def verb(name: str, text: str, parents: Parser = changes) -> Parser:
        summaries[name] = text
        return verbs.add_parser(name, description=text, parents=[parents])

    status = verb("status", "show nodes, slots, load, and single points of failure", common)
    status.add_argument("--watch", action="store_true", help="refresh every two seconds")
    status.add_argument("--json", action="store_true", help="print the output as JSON")
    verb("check", "list problems and how to fix them; exit with code 0 if there are none", common)
    memory = verb("memory", "show the memory and hit ratio of each key pattern, and the largest keys", common)
    memory.add_argument("--top", type=checked(_count), default=20, metavar="N",
                        help="show the N largest patterns, in addition to the busiest ones (default: 20)")
    memory.add_argument("--json", action="store_true", help="print all patterns as JSON")
    scripts = verb("scripts", "list the scripts and functions that are unsafe to shard, and the remedy")
    action = scripts.add_mutually_exclusive_group()
    action.add_argument("--json", action="store_true", help="print the output as JSON")
    action.add_argument("--reset", action="store_true", help="forget these scripts until they run again")
    report.add_options(verb("report", "save diagnostics of all nodes to one archive, without passwords or values", common))
    for name, noun, parents in (("config", "options", forcible), ("users", "users", changes)):
        settings_options.describe(verb(name, f"show which {noun} differ between nodes, or change them on all nodes", parents), name)

    create = verb("create", "create a cluster from empty nodes")
    create.add_argument("address", nargs="+", type=checked(parse_endpoint), metavar="ADDRESS")
    create.add_argument("--replicas", type=checked(_count), default=0,
                        help="number of replicas per primary, not counting nodes of a standby site (default: 0)")
    create.add_argument("--zones", action="store_true",
                        help="fail if two nodes of a shard would be in the same availability zone")
    create.add_argument("--sharded-databases", type=checked(parse_databases), metavar="LIST",
                        help="shard these databases, such as 0,2-5, or 'none' (default: as configured on the nodes)")
    create.add_argument("--defer-sharding", action="store_true",
                        help="give all slots to the first shard, so that every script works until you rebalance")
    database_verbs.add_options(verb("databases", "show or change which databases are sharded"))

    add = verb("add", "add a node and migrate its share of the slots to it", moves)
    add.add_argument("address", type=checked(parse_endpoint), metavar="ADDRESS")
    role = add.add_mutually_exclusive_group()
    role.add_argument("--with-replica", type=checked(parse_endpoint), action="append", default=[], metavar="ADDRESS",
                      help="add this node as a replica of the new node before slots are migrated; may be repeated")
    role.add_argument("--as-replica-of", type=checked(parse_name), metavar="NODE",
                      help="add the new node as a replica of this primary, without migrating slots")

    for name, text in (("drain", "migrate all slots of a primary to the other primaries"),
                       ("remove", "drain a node and remove it from the cluster")):
        verb(name, text, moves).add_argument("name", type=checked(parse_name), metavar="NODE")

    replace = verb("replace", "replace a permanently failed node with a new node")
    replace.add_argument("name", type=checked(parse_name), metavar="NODE")
    replace.add_argument("address", type=checked(parse_endpoint), metavar="ADDRESS")
    for joining in (add, replace):
        joining.add_argument("--copy-config", action="store_true",
                             help="copy the cluster's ACL users and options to the new node before it joins")

    reshard = verb("reshard", "migrate slots from one primary to another", moves)
    reshard.add_argument("--from", dest="source", type=checked(parse_name), metavar="NODE", required=True)
    reshard.add_argument("--to", dest="target", type=checked(parse_name), metavar="NODE", required=True)
    part = reshard.add_mutually_exclusive_group(required=True)
    part.add_argument("--slots", type=checked(_count), metavar="N", help="migrate this number of slots")
    part.add_argument("--bytes", type=checked(_size), metavar="SIZE",
                      help="migrate this amount of data, such as 500M or 2G")
    part.add_argument("--slot", type=checked(parse_slots), metavar="LIST", help="migrate these slots, such as 5,10-20")

    rebalance = verb("rebalance", "balance the primaries, migrating as little data as possible", moves)
    rebalance.add_argument("--by", choices=("slots", "keys", "bytes", "operations", "all"), default="slots",
                           help="metric to balance (default: slots); 'operations' balances the CPU time of commands; "
                                "'all' balances bytes and also moves load off busy nodes")
    rebalance.add_argument("--weight", type=checked(_weight), action="append", default=[],
                           metavar="NODE=W", help="set a node's relative share; may be repeated (default weight: 1)")
    rebalance.add_argument("--threshold", type=checked(_percent), default=2.0, metavar="PERCENT",
                           help="allowed deviation from a node's target share, in percent (default: 2)")
    backup = verb("backup", "save the data, users and overrides of a cluster or single server to a directory or URL", common)
    backup_session.add_options(backup)
    undo_options.add_backup_options(backup)

    restore = verb("restore", "restore a backup into a single server or a cluster with any number of shards")
    restore.add_argument("folder", type=checked(path_or_url), metavar="DIR",
                         help="the path or URL of a backup, or of a single RDB file")
    restore.add_argument("--replace", action="store_true",
                         help="overwrite existing keys (default: keep them)")
    restore.add_argument("--slots", type=checked(parse_slots), metavar="RANGES",
                         help="restore only the keys of these slots, such as 5,10-20, and no functions")
    restore.add_argument("--with-config", action="store_true",
                         help="also apply the backup's ACL users and overrides, after the keys")
    restore.add_argument("--list-kept", action="store_true",
                         help="list all existing keys that were kept, instead of a sample")
    restore.add_argument("--skip-unsupported", action="store_true",
                         help="skip and list data that Tarn does not support, such as vector sets and module keys")
    restore.add_argument("--server", metavar="PROGRAM",
                         help="load the files through this tarn-server or redis-server binary (slower)")
    undo_options.add_history_options(verb("history", "list bulk changes and each shard's retention, or the changes to "
                                                     "specific keys", server))
    diff = verb("diff", "show which keys have changed since a point in time", common)
    undo_options.add_choice_options(diff)
    diff.add_argument("--json", action="store_true", help="print the output as JSON")
    undo_options.add_choice_options(verb("undo", "revert a command such as FLUSHALL, or roll keys back to a point in time"))
    verb("heal", "finish interrupted slot migrations, assign unowned slots, and redistribute replicas across shards, "
                 "hosts and zones", forcible)
    recover = verb("recover", "restore service after nodes are permanently lost: regain the majority, promote the best "
                              "copy of each shard, and restore the write quorum")
    recover.add_argument("address", nargs="*", type=checked(parse_endpoint), metavar="ADDRESS",
                         help="a surviving node that --node does not know, or an empty node to add as a replacement")
    _add_site_actions(verb("site", "add, inspect, switch to or promote a standby site", Parser(add_help=False)), common, changes)
    sizing.add_options(verb("plan", "estimate the memory and disk space for a dataset, without connecting to a server",
                            Parser(add_help=False)))
    parser.description = overview(summaries)
    return parser


def _take_login(parser: Parser, args: argparse.Namespace) -> Login:
    """Moves the login out of all URLs, so that the subcommands see only addresses."""
    try:
        if args.verb == "create":
            args.node = args.address[0]
        if args.verb == "users" and args.action == "copy":
            args.words[0] = parse_name(args.words[0])
        login = login_of(take_endpoints(args), args.user)
    except ValueError as error:
        parser.error(str(error))
    return login


def _use_main_ports(args: argparse.Namespace, access: Access) -> None:
    """Replaces the standalone ports and Unix sockets of cluster nodes in the arguments with their main ports."""
    given = {name: getattr(args, name) for name in ("node", "address", "with_replica") if hasattr(args, name)}
    addresses = list({address for value in given.values() for address in ([value] if isinstance(value, Address) else value)})
    with ThreadPoolExecutor(READERS) as readers:
        found = dict(zip(addresses, readers.map(lambda address: main_address(address, access), addresses)))
    for name, value in given.items():
        setattr(args, name, found[value] if isinstance(value, Address) else [found[address] for address in value])


def _parse(parser: Parser, words: Sequence[str]) -> argparse.Namespace:
    """Parses the command line of any verb but those for settings. Explains an address that lacks --node."""
    parser.refuse_password_options(words, "REDISCLI_AUTH")
    args, rest = parser.parse_known_args(words)
    if rest:
        lacks_node = hasattr(args, "node") and re.search(r"^[^-].*(://|:\d+$|\.sock$)", rest[0])
        parser.error("unexpected address: specify the server with --node ADDRESS" if lacks_node else
                     f"unrecognized arguments: {' '.join(rest)}")
    return args


def main(words: Optional[Sequence[str]] = None) -> int:
    """Runs one verb. Answers the exit code."""
    parser = new_parser()
    words = sys.argv[1:] if words is None else words
    is_about_settings = bool(words) and words[0] in settings_options.ACTIONS
    args = settings_options.parse(parser, words) if is_about_settings else _parse(parser, words)
    undo_options.check_options(parser, args)
    if args.verb == "databases":
        database_verbs.check_options(parser, args)

    def plan() -> int:
        try:
            print(sizing.report(args), flush=True)
        except ValueError as error:
            parser.error(str(error))
        return 0
    if args.verb == "plan":
        return run("tarn-cluster", plan)
    login = _take_login(parser, args)

    def work() -> int:
        encryption = load_tls(args) if login.is_tls or tls.is_wanted(args) else None
        if args.verb == "backup":
            args.node, access = backup_session.first_available([args.node, *args.fallback_node], login, encryption)
            access = access._replace(is_for_backup=True)
        else:
            # A low maxmemory-clients must not disconnect the commands that find and correct it.
            access = find_access(args.node, login, encryption, refuses_eviction=is_about_settings or args.verb in ("check", "status"),
                                 keeps_password=args.verb in ("recover", "report"), is_optional=args.verb == "report")
        _use_main_ports(args, access)
        if args.verb == "report":
            return report.ReportRun(args, new_console(), access).report()
        if args.verb == "memory":
            return show_memory(args, new_console(), access)
        if args.verb == "recover":
            return RecoveryRun(args, new_console(), access).recover()
        if args.verb == "databases":
            return database_verbs.DatabasesRun(args, new_console(), access).databases()
        if args.verb == "site":
            site_run = PromotionRun if args.action == "promote" else SiteRun
            return int(getattr(site_run(args, new_console(), access), args.action)())
        if is_about_settings:
            return int(getattr(SettingsRun(args, new_console(), access), args.verb)())
        if args.verb in ("backup", "restore") and not args.at:
            return int(getattr(BackupRun(args, new_console(), access), args.verb)())
        kind = UndoRun if args.verb in ("history", "diff", "undo") or args.at else Run
        return int(getattr(kind(args, new_console(), access), args.verb)())
    if args.verb in ("backup", "restore"):
        if warning := mistyped_url_warning(args.folder):
            print(warning, file=sys.stderr)
        with graceful_termination():
            return run("tarn-cluster", work)
    return run("tarn-cluster", work)
