"""The subcommands that show a cluster and its problems."""

from __future__ import annotations

import argparse
import json
import sys
from contextlib import closing

from ...command_line import Parser, add_plan_options, agreed
from ...connection.link import NodeError
from ...model.cluster import Cluster
from ...model.output_limit import low_limit_advice
from ...model.settings import read_settings
from ...model.single_server import read_servers
from ...model.sites import status_lines as site_lines
from ...model.versions import version_notes
from ...planning import capacity_plans, unsafe_scripts
from ...planning.check import compression
from ...planning.check.findings import findings, growth_notes, kept_file_notes, quorum_notes, swap_notes, unsharded_notes
from ...planning.check.findings_health import health_notes
from ...planning.check.findings_users import user_notes
from ...planning.check.settings_pending import pending_notes, requirepass_warnings
from ...planning.check.site_notes import rescue_notes, setup_notes
from ...planning.check.surplus import surplus_notes
from ...planning.quorums import asynchronous_notes, intended_quorum_notes
from ...planning.settings_overrides import lowered_quorum_notes
from ..common.arguments import add_json_option, add_node_options, connect
from ..common.run import Run
from ..common.screen import as_json, new_console, show_status

NOT_WELL = 1                    # the exit code of `check` with findings
REFRESH_SECONDS = 2
GLANCE_SECONDS = 1             # for the load that `status` shows


def add_options(parser: Parser, verb: str) -> None:
    """Adds the options of the subcommand."""
    add_node_options(parser)
    if verb == "status":
        parser.add_argument("--watch", action="store_true", help="refresh every two seconds")
        add_json_option(parser)
    elif verb == "scripts":
        add_plan_options(parser)
        action = parser.add_mutually_exclusive_group()
        add_json_option(action)
        action.add_argument("--reset", action="store_true", help="forget these scripts until they run again")


def execute(parser: Parser, args: argparse.Namespace) -> int:
    """Runs the subcommand, and returns the exit code."""
    access = connect(parser, args, refuses_eviction=args.verb != "scripts")
    return int(getattr(StatusRun(args, new_console(), access), args.verb)())


class StatusRun(Run):
    """One call of `status`, `check` or `scripts`."""

    def status(self) -> int:
        """Shows the cluster, again and again with --watch."""
        cluster = read_servers(self.args.node, self.access)
        if self.args.json:
            print(json.dumps(as_json(cluster, findings(read_settings(cluster))), indent=2))
            return 0
        while self.args.watch:
            cluster, load = self._read_load(cluster, REFRESH_SECONDS)
            with self.console.capture() as text:
                show_status(self.console, cluster, load)
            sys.stdout.write(("\x1b[H\x1b[J" if self.console.is_terminal else "\n") + text.get())
            sys.stdout.flush()
        show_status(self.console, *self._read_load(cluster, GLANCE_SECONDS if cluster.spent_usec else 0))
        return 0

    def check(self) -> int:
        """Lists the problems that need attention. Notes do not affect the exit code."""
        if advice := low_limit_advice(self.args.node, self.access):     # first, because reading the cluster may fail
            self.say(f"Warning: {advice}")
        return self.check_cluster(read_settings(read_servers(self.args.node, self.access, counts_slots=False)), bool(advice))

    def check_cluster(self, cluster: Cluster, has_warned: bool = False) -> int:
        """Runs `check` on a cluster whose settings have been read. All is well only if there is no note either, and the
        caller has not warned."""
        self.use_names(cluster)
        said = [*site_lines(cluster), *version_notes(cluster), *asynchronous_notes(cluster),
                *unsharded_notes(cluster), *growth_notes(cluster),
                *intended_quorum_notes(cluster), *surplus_notes(cluster),
                *lowered_quorum_notes(cluster), *quorum_notes(cluster), *swap_notes(cluster), *kept_file_notes(cluster),
                *user_notes(cluster), *compression.compression_notes(cluster),
                *capacity_plans.replica_notes(cluster), *unsafe_scripts.check_notes(cluster), *health_notes(cluster),
                *setup_notes(cluster), *rescue_notes(cluster), *pending_notes(cluster), *requirepass_warnings(cluster)]
        for note in said:
            self.say(note)
        found = findings(cluster)
        for finding in found:
            self.say(f"{finding.text}\n    {finding.command}")
        if not found:
            has_risks = has_warned or any(note.startswith(("Note:", "Warning:")) for note in said)
            self.say("No other problems were found." if has_risks else "All is well.")
        return NOT_WELL if found else 0

    def scripts(self) -> int:
        """Lists the scripts that are unsafe to shard, or forgets them."""
        cluster = self.read_nodes()
        if not unsafe_scripts.recording_nodes(cluster):
            raise NodeError("the nodes of this cluster do not record unsafe scripts: this needs a newer version of Tarn")
        if self.args.reset:
            self.say("The cluster forgets all unsafe scripts until they run again. If the balancer is waiting because of "
                     "them, it can then migrate slots.")
            if agreed(self.args):
                for node in unsafe_scripts.recording_nodes(cluster):    # Unreachable nodes learn of it when they return.
                    with closing(cluster.link(node)) as link:
                        link.ask("CLUSTER", "UNSAFE-SCRIPTS", "RESET")
            return 0
        scripts = unsafe_scripts.read(cluster)
        if scripts is None:
            raise NodeError(f"cannot read the unsafe scripts. {unsafe_scripts.NO_PERMISSION}")
        if self.args.json:
            print(json.dumps([script._asdict() for script in scripts], indent=2))
        else:
            self.say("\n".join(unsafe_scripts.report(cluster, scripts)))
        return 0
