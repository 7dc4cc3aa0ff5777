"""The command lines of the subcommands in verbs.py and removal.py."""

from __future__ import annotations

import argparse
from typing import Tuple, Union

from ...command_line import Parser, add_force_option, add_plan_options, checked
from ...connection.endpoint import Endpoint, parse_endpoint, parse_name
from ...model.database_set import parse_databases
from ...model.node import parse_slots
from ..common.arguments import add_node_options, connect, parse_count
from ..common.screen import new_console
from .removal import RemovalRun
from .verbs import TopologyRun

SIZES = {"": 1, "k": 1 << 10, "m": 1 << 20, "g": 1 << 30, "t": 1 << 40}


def _size(text: str) -> int:
    number, unit = text.lower().rstrip("ib"), ""
    if number[-1:] in SIZES:
        number, unit = number[:-1], number[-1:]
    if not number.isdigit() or not int(number):
        raise ValueError(f"'{text}' is not a valid size: expected a value such as 500M or 2G")
    return int(number) * SIZES[unit]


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


def _add_create(parser: Parser) -> None:
    parser.add_argument("address", nargs="+", type=checked(parse_endpoint), metavar="ADDRESS")
    parser.add_argument("--replicas", type=checked(parse_count), default=0,
                        help="number of replicas per primary, not counting nodes of a standby site (default: 0)")
    parser.add_argument("--zones", action="store_true",
                        help="fail if two nodes of a shard would be in the same availability zone")
    parser.add_argument("--sharded-databases", type=checked(parse_databases), metavar="LIST",
                        help="shard these databases, such as 0,2-5, or 'none' (default: as configured on the nodes)")
    parser.add_argument("--defer-sharding", action="store_true",
                        help="give all slots to the first shard, so that every script works until you rebalance")


def _add_add(parser: Parser) -> None:
    parser.add_argument("address", type=checked(parse_endpoint), metavar="ADDRESS")
    role = parser.add_mutually_exclusive_group()
    role.add_argument("--with-replica", type=checked(parse_endpoint), action="append", default=[], metavar="ADDRESS",
                      help="add this node as a replica of the new node before slots are migrated; may be repeated")
    role.add_argument("--as-replica-of", type=checked(parse_name), metavar="NODE",
                      help="add the new node as a replica of this primary, without migrating slots")


def _add_reshard(parser: Parser) -> None:
    parser.add_argument("--from", dest="source", type=checked(parse_name), metavar="NODE", required=True)
    parser.add_argument("--to", dest="target", type=checked(parse_name), metavar="NODE", required=True)
    part = parser.add_mutually_exclusive_group(required=True)
    part.add_argument("--slots", type=checked(parse_count), metavar="N", help="migrate this number of slots")
    part.add_argument("--bytes", type=checked(_size), metavar="SIZE",
                      help="migrate this amount of data, such as 500M or 2G")
    part.add_argument("--slot", type=checked(parse_slots), metavar="LIST", help="migrate these slots, such as 5,10-20")


def _add_rebalance(parser: Parser) -> None:
    parser.add_argument("--by", choices=("slots", "keys", "bytes", "operations", "all"), default="slots",
                        help="metric to balance (default: slots); 'operations' balances the CPU time of commands; "
                                "'all' balances bytes and also moves load off busy nodes")
    parser.add_argument("--weight", type=checked(_weight), action="append", default=[],
                        metavar="NODE=W", help="set a node's relative share; may be repeated (default weight: 1)")
    parser.add_argument("--threshold", type=checked(_percent), default=2.0, metavar="PERCENT",
                        help="allowed deviation from a node's target share, in percent (default: 2)")


def add_options(parser: Parser, verb: str) -> None:
    """Adds the options of the subcommand."""
    add_node_options(parser)
    add_plan_options(parser)
    if verb not in ("create", "replace"):
        add_force_option(parser)
    if verb not in ("create", "replace", "heal"):
        parser.add_argument("--key-by-key", action="store_true",
                            help="migrate slots key by key with MIGRATE, even if the nodes support atomic slot migration")
    if verb in ("drain", "remove", "replace"):
        parser.add_argument("name", type=checked(parse_name), metavar="NODE")
    if verb == "remove":
        parser.add_argument("--shard", action="store_true",
                            help="remove all nodes of the shard that NODE belongs to, after migrating its slots to the other "
                                 "shards; with --force, even if fewer than three nodes remain")
    if verb == "replace":
        parser.add_argument("address", type=checked(parse_endpoint), metavar="ADDRESS")
    if add_own := {"create": _add_create, "add": _add_add, "reshard": _add_reshard, "rebalance": _add_rebalance}.get(verb):
        add_own(parser)
    if verb in ("add", "replace"):
        parser.add_argument("--copy-config", action="store_true",
                            help="copy the cluster's ACL users and options to the new node before it joins")


def execute(parser: Parser, args: argparse.Namespace) -> int:
    """Runs the subcommand, and returns the exit code."""
    if args.verb == "create":
        args.node = args.address[0]
    access = connect(parser, args)
    kind = RemovalRun if args.verb == "remove" else TopologyRun
    return int(getattr(kind(args, new_console(), access), args.verb)())
