"""The command line of tarn-cluster: the table of subcommands, and the overview that --help prints.

Only the module of the subcommand that runs is imported. It defines add_options(parser, verb) and
execute(parser, args), and may replace _parse() with a function parse().
"""

from __future__ import annotations

import argparse
import re
import sys
from importlib import import_module
from textwrap import fill
from typing import Optional, Sequence

from .command_line import Parser, run
from .connection.endpoint import FORMS_TEXT

COLUMNS = 79
# By task: each subcommand, with its module below subcommands/ and its summary.
GROUPS = {
    "Inspect": {
        "status": ("status.status_verbs", "show nodes, slots, load, and single points of failure"),
        "check": ("status.status_verbs", "list problems and how to fix them; exit with code 0 if there are none"),
        "memory": ("diagnostics.memory", "show the memory and hit ratio of each key pattern, and the largest keys"),
        "report": ("diagnostics.report", "save diagnostics of all nodes to one archive, without passwords or values"),
        "plan": ("diagnostics.sizing", "estimate the memory and disk space for a dataset, without connecting to a server"),
    },
    "Configure": {
        "config": ("settings.settings_options", "show which options differ between nodes, or change them on all nodes"),
        "users": ("settings.settings_options", "show which users differ between nodes, or change them on all nodes"),
        "databases": ("topology.database_verbs", "show or change which databases are sharded"),
        "scripts": ("status.status_verbs", "list the scripts and functions that are unsafe to shard, and the remedy"),
    },
    "Create and resize": {
        "create": ("topology.options", "create a cluster from empty nodes"),
        "add": ("topology.options", "add a shard and migrate its share of the slots to it, or add a replica"),
        "remove": ("topology.options", "remove a node or a whole shard, after migrating its slots"),
        "drain": ("topology.options", "migrate all slots of a primary to the other primaries"),
        "rebalance": ("topology.options", "balance the primaries, migrating as little data as possible"),
        "reshard": ("topology.options", "migrate slots from one primary to another"),
    },
    "Back up and undo": {
        "backup": ("backup.backup_verbs", "save the data, users and overrides of a cluster or single server to a directory or "
                                          "URL"),
        "restore": ("restore.restore_verbs", "restore a backup into a single server or a cluster with any number of shards"),
        "history": ("undo.undo_options", "list bulk changes and each shard's retention, or the changes to specific keys"),
        "diff": ("undo.undo_options", "show which keys have changed since a point in time"),
        "undo": ("undo.undo_options", "revert a command such as FLUSHALL, or roll keys back to a point in time"),
    },
    "Repair, and switch sites": {
        "heal": ("topology.options", "finish interrupted slot migrations, assign unowned slots, and redistribute replicas "
                                     "across shards, hosts and zones"),
        "replace": ("topology.options", "replace a permanently failed node with a new node"),
        "recover": ("recover.recovery", "restore service after nodes are permanently lost: regain the majority, promote the "
                                        "best copy of each shard, and lower write-quorum if necessary"),
        "site": ("site.options", "add, inspect, switch to or promote a standby site"),
    },
}
SUBCOMMANDS = {name: row for group in GROUPS.values() for name, row in group.items()}
INTRODUCTION = """\
Inspect, resize, back up and repair a Tarn server or cluster, or a cluster of
Valkey or Redis 7 or later. Run `tarn-cluster SUBCOMMAND --help` for details.
If something is wrong, start with `tarn-cluster check --node HOST:PORT`.

Common options, after the subcommand:
  --node ADDRESS  connect to this server, or to this node of the cluster
                  (default: $TARN_NODE, or 127.0.0.1:6379)
  --user NAME     authenticate as this ACL user
  --cacert FILE   connect with TLS, and trust the CA certificates in this file
  --dry-run       print the plan of a change, and change nothing
  --yes           make the change without asking for confirmation"""
NOTES = (f"{FORMS_TEXT} A password that is not in a URL is read from REDISCLI_AUTH, TARN_PASSWORD or TARN_AUTH, or "
         "prompted for. NODE is a node's ADDRESS, its port, or a prefix of its ID.")


def _overview() -> str:
    """Formats the help. Bash completion finds the names of the subcommands by their indentation."""
    groups = ("\n".join([f"{title}:", *(fill(summary, COLUMNS, initial_indent=f"    {name:<11}", subsequent_indent=" " * 15)
                                        for name, (_, summary) in group.items())]) for title, group in GROUPS.items())
    return "\n\n".join([INTRODUCTION, *groups, fill(NOTES, COLUMNS)])


def _parse(parser: Parser, words: Sequence[str]) -> argparse.Namespace:
    """Parses the command line. Explains an address that lacks --node."""
    parser.refuse_password_options(words, "REDISCLI_AUTH")
    args, rest = parser.parse_known_args(words)
    if rest:
        lacks_node = hasattr(args, "node") and re.search(r"^[^-].*(://|:\d+$|\.sock$)", rest[0])
        parser.error("unexpected address: specify the server with --node ADDRESS" if lacks_node else
                     f"unrecognized arguments: {' '.join(rest)}")
    return args


def main(words: Optional[Sequence[str]] = None) -> int:
    """Runs one subcommand, and returns the exit code."""
    words = sys.argv[1:] if words is None else words
    parser = Parser(prog="tarn-cluster", usage="%(prog)s SUBCOMMAND [OPTION]...", description=_overview(),
                    formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_version()
    parser.set_defaults(key_by_key=False, json=False)
    verbs = parser.add_subparsers(dest="verb", metavar="SUBCOMMAND", required=True, prog=parser.prog, help=argparse.SUPPRESS)
    parsers = {name: verbs.add_parser(name, description=summary) for name, (_, summary) in SUBCOMMANDS.items()}
    verb = words[0] if words else ""
    if verb not in SUBCOMMANDS:
        _parse(parser, words)       # Prints the help, the version or a more specific error.
        parser.error("the first argument must be a subcommand")
    module = import_module(f"{__package__}.subcommands.{SUBCOMMANDS[verb][0]}")
    module.add_options(parsers[verb], verb)
    args = getattr(module, "parse", _parse)(parser, words)
    return run(parser.prog, lambda: module.execute(parser, args))
