"""The command line of `site`."""

from __future__ import annotations

import argparse

from ...command_line import Parser, add_plan_options, checked
from ...connection.endpoint import parse_endpoint
from ..common.arguments import add_json_option, add_node_options, connect, parse_count
from ..common.screen import new_console
from .site_promotion import PromotionRun
from .site_verbs import SiteRun


def add_options(parser: Parser, _verb: str) -> None:
    """Adds the actions of the subcommand."""
    common = Parser(add_help=False)
    add_node_options(common)
    changes = Parser(add_help=False, parents=[common])
    add_plan_options(changes)
    actions = parser.add_subparsers(dest="action", metavar="ACTION", required=True)

    def action(name: str, text: str, parents: Parser = changes) -> Parser:
        return actions.add_parser(name, help=text, description=text, parents=[parents])

    status = action("status", "show the sites, the lag of each shard, and whether a promotion is possible", common)
    add_json_option(status)
    add = action("add", "add empty nodes with another cluster-site as standby replicas, spread over the shards")
    add.add_argument("address", nargs="+", type=checked(parse_endpoint), metavar="ADDRESS")
    add.add_argument("--copy-config", action="store_true",
                     help="copy the cluster's ACL users and options to the new nodes before they join")
    action("remove", "remove all nodes of the standby site").add_argument("site", metavar="SITE")
    switch = action("switch", "make SITE the home site without losing writes; also resumes or reverses a switchover")
    switch.add_argument("site", metavar="SITE")
    switch.add_argument("--force", action="store_true", help="switch even if the lag is high, or users or options differ")
    switch.add_argument("--timeout", type=checked(parse_count), default=120, metavar="SECONDS",
                        help="stop waiting after this time; the switchover continues (default: 120)")
    promote = action("promote", "make the site of --node the home site after the other site is lost; loses the latest writes")
    promote.add_argument("--force", action="store_true",
                         help="promote even if the other site is running, a node is down, or a copy is incomplete")
    action("detach", "let the home site restart and migrate slots while the standby site is unreachable")


def execute(parser: Parser, args: argparse.Namespace) -> int:
    """Runs the subcommand, and returns the exit code."""
    access = connect(parser, args)
    kind = PromotionRun if args.action == "promote" else SiteRun
    return int(getattr(kind(args, new_console(), access), args.action)())
