"""`tarn-cluster databases`: shows and changes which databases are sharded."""

from __future__ import annotations

import argparse
import json
import sys
from contextlib import closing, suppress
from typing import Any, Dict, List, Optional

from ...command_line import Parser, add_plan_options, agreed, checked
from ...connection.link import Link, NodeError
from ...model.cluster import Cluster
from ...model.database_set import DatabaseSet, databases_text, parse_databases, threshold_of
from ...model.node import Node, count_text
from ...model.slots import ANCHOR
from ...planning.unsafe_scripts import sharding_warnings, steps_on_one_shard
from ..common.arguments import add_node_options, connect
from ..common.members import set_sharded, wait_until
from ..common.run import Run
from ..common.screen import DATABASE_0_IS_UNSHARDED, database_line, databases, new_console


def add_options(parser: Parser, _verb: str) -> None:
    """Adds the options of the subcommand."""
    add_node_options(parser)
    add_plan_options(parser)
    parser.epilog = ("LIST consists of numbers and ranges, such as 0,2,5-9, or is 'none'. A change copies no keys, and "
                     "requires one shard to own all slots.")
    for name, text in (("--shard", "distribute these databases across all shards"),
                       ("--unshard", "keep these databases on one shard, where scripts can use any keys"),
                       ("--sharded", "shard exactly these databases")):
        parser.add_argument(name, type=checked(parse_databases), action="extend", metavar="LIST", help=text)
    parser.add_argument("--json", action="store_true", help="print the output as JSON; a change then requires --yes")


def execute(parser: Parser, args: argparse.Namespace) -> int:
    """Runs the subcommand, and returns the exit code."""
    is_relative = args.shard is not None or args.unshard is not None
    if is_relative and args.sharded is not None:
        parser.error("--sharded cannot be combined with --shard or --unshard")
    if set(args.shard or ()) & set(args.unshard or ()):
        parser.error("--shard and --unshard name the same database")
    if args.json and (is_relative or args.sharded is not None) and (args.dry_run or not args.yes):
        parser.error("--json prints no plan, so a change requires --yes and cannot use --dry-run")
    access = connect(parser, args)
    return DatabasesRun(args, new_console(), access).databases()


class DatabasesRun(Run):
    """One run of the subcommand."""

    def say(self, text: str) -> None:
        """Prints a line. With --json it goes to standard error."""
        if self.args.json:
            print(text, file=sys.stderr)
        else:
            super().say(text)

    def databases(self) -> int:
        """Makes the requested change, if any, and shows the databases."""
        cluster = self.read()
        current = cluster.sharded_databases
        if current is None:
            raise NodeError("the servers of this cluster do not support unsharded databases")
        wanted = frozenset(self.args.sharded) if self.args.sharded is not None else \
            current.union(self.args.shard or ()).difference(self.args.unshard or ())
        if wanted != current:
            self._show_plan(cluster, current, wanted)
            if not agreed(self.args):
                return 0
            cluster = self._change(cluster, wanted)
        if self.args.json:
            print(json.dumps(_report(cluster, wanted), indent=2))
        else:
            self.say("\n".join(_report_lines(cluster, wanted)))
        return 0

    def _show_plan(self, cluster: Cluster, current: DatabaseSet, wanted: DatabaseSet) -> None:
        """Describes the change and its effect on applications. Raises NodeError if it is not possible now."""
        _check_exists(cluster, max(wanted, default=0))
        if obstacle := _obstacle(cluster, wanted):
            raise NodeError(f"the sharded databases cannot change while {obstacle}")
        self.say(f"The sharded databases change from {databases_text(current)} to {databases_text(wanted)}. No keys are copied.")
        if wanted - current:
            self.say(f"Sharding {databases_text(wanted - current)}: once a second shard owns slots, scripts fail if they use "
                     "keys of several hash slots.")
            if 0 in wanted & current:
                self.say("Database 0 is sharded too, unless you add --unshard 0.")
            for line in sharding_warnings(cluster, wanted - current):
                self.say(line)
        if current - wanted:
            self.say(f"Unsharding {databases_text(current - wanted)}: the keys stay on one shard, and cluster clients can no "
                     "longer use them.")
            if not any(node.ports for node in cluster.nodes.values()):
                self.say("Warning: no node has a cluster-standalone-port, which applications need for unsharded databases.")
        if len(cluster.nodes) == 1 and _holder(cluster) is None:
            self.say("Until this node owns slots, a restart reapplies cluster-sharded-databases or cluster-databases.")
        elif len(cluster.nodes) == 1 and threshold_of(wanted):
            self.say("A node that restarts alone reapplies a cluster-databases above 1. If you have set that option, update it too.")

    def _change(self, cluster: Cluster, wanted: DatabaseSet) -> Cluster:
        """Changes the set, waits until the working nodes have applied it, and returns the new state."""
        with closing(Link(self.args.node, cluster.access)) as link:
            set_sharded(link, wanted)
        wait_until("all nodes have applied the change", lambda: all(
            node.sharded_databases == wanted for node in self.read_nodes().nodes.values() if not node.failed))
        return self.read()


def _holder(cluster: Cluster) -> Optional[Node]:
    """Returns the primary that stores the unsharded databases."""
    return cluster.nodes.get(cluster.owners[ANCHOR])


def _check_exists(cluster: Cluster, database: int) -> None:
    """Raises NodeError if the database does not exist. If CONFIG GET is refused, the check is left to the server."""
    count = None
    if holder := _holder(cluster):
        with suppress(NodeError), closing(cluster.link(holder)) as link:
            count = int(link.ask("CONFIG", "GET", "databases")[1])
        if count is not None and database >= count:
            raise NodeError(f"cannot shard database {database}: {holder.address} has only {count_text(count, 'database')}. "
                            "Raise the databases option on all nodes")


def _obstacle(cluster: Cluster, wanted: DatabaseSet) -> str:
    """Returns what prevents a change and how to remove it, or an empty string."""
    nodes = cluster.nodes.values()
    owners = [node for node in nodes if node.slots]
    if len(owners) > 1:
        steps = steps_on_one_shard(cluster, [cluster.suggest("databases", "--sharded", databases_text(wanted))])
        return "\n    ".join([f"{count_text(len(owners), 'shard')} own slots. If all data fits on one shard, run:", *steps])
    if cluster.running_jobs or any(node.migrating or node.importing for node in nodes):
        return "slots are being migrated. See " + cluster.suggest("status")
    # After a change, drained shards delete their keys of unsharded databases as obsolete copies.
    if any(node.whole_keys and not node.primary_id and ANCHOR not in node.slots for node in nodes):
        return f"a shard without slot {ANCHOR} has keys in unsharded databases. See " + cluster.suggest("check")
    return ""


def _report(cluster: Cluster, sharded: DatabaseSet) -> Dict[str, Any]:
    """Returns the output of --json."""
    holder = _holder(cluster)
    return {"sharded_databases": sorted(sharded), "unsharded_at": str(holder.address) if holder else None,
            "can_change": not _obstacle(cluster, sharded),
            "databases": [{"db": row["db"], "keys": row["keys"], "sharded": row["db"] in sharded} for row in databases(cluster)]}


def _report_lines(cluster: Cluster, sharded: DatabaseSet) -> List[str]:
    """Returns the output without --json."""
    holder = _holder(cluster)
    return [f"Sharded databases: {databases_text(sharded)}",
            f"Unsharded databases: {'all others' if sharded else 'all'}, on "
            + (str(holder.address) if holder else f"the future owner of slot {ANCHOR}"),
            *map(database_line, databases(cluster)), *([] if 0 in sharded else [DATABASE_0_IS_UNSHARDED])]
