"""The subcommand `backup`, for a cluster or a single server."""

from __future__ import annotations

import argparse
import sys
from typing import Sequence

from rich.console import Console

from ...command_line import Parser
from ...connection.cancellation import graceful_termination
from ...connection.link import Access
from ...model.effort import size_text
from ...model.labels import Names
from ...model.single_server import read_servers
from ...model.slots import SLOTS
from ..common.arguments import add_node_options, connect
from ..common.screen import new_console
from ..undo.undo_job import UndoJobs
from ..undo.undo_options import add_backup_options
from ..undo.undo_shards import Shards
from ..undo.undo_verbs import UndoRun
from .backup import Backup, Source, sources, stale_warning
from .backup_moment import ExportError, MomentBackup, present_backup
from .backup_session import BackupSession, add_session_options
from .storage import mistyped_url_warning


def add_options(parser: Parser, _verb: str) -> None:
    """Adds the options of the subcommand."""
    add_node_options(parser)
    add_session_options(parser)
    add_backup_options(parser)


def execute(parser: Parser, args: argparse.Namespace) -> int:
    """Runs the subcommand, and returns the exit code."""
    if args.at and args.allow_stale:
        parser.error("--allow-stale cannot be combined with --at, which needs all primaries")
    if warning := mistyped_url_warning(args.folder):
        print(warning, file=sys.stderr)
    with graceful_termination():
        access = connect(parser, args)
        if args.at:
            return PastBackupRun(args, new_console(), access).backup()
        return BackupRun(args, new_console(), access).backup()


class PastBackupRun(UndoRun):
    """One call of `backup --at`."""

    def backup(self) -> int:
        """Fetches RDB files of one point in time, and the current users and overrides."""
        session = BackupSession(self.args, self.console, read_servers(self.args.node, self.jobs.access)
                                if self.shards.is_single else self.shards.cluster)
        goal = self._read_goal(self.shards.owners(frozenset(range(SLOTS))))
        job = MomentBackup(self.jobs, self.shards, goal, session.location)
        self._check_clocks(goal, (node for source in job.sources for node in source.nodes))
        self.say(*job.source_lines(), *map(self._names, self._warnings))
        seconds = session.run(job)
        self.say(*map(self._names, job.notes), *job.result_lines(seconds))
        return session.finish(job)


class BackupRun:
    """One call of `backup`."""

    def __init__(self, args: argparse.Namespace, console: Console, access: Access) -> None:
        self.args = args
        self.console = console
        self.access = access

    def say(self, *lines: str) -> None:
        """Prints lines for the user."""
        for line in lines:
            self.console.print(line, soft_wrap=True)

    def backup(self) -> int:
        """Fetches an RDB file of each shard, or of the single server that --node names. Several shards are captured
        at one point in time if the nodes can do that."""
        cluster = read_servers(self.args.node, self.access, follows_replication=False)
        is_single_tarn = cluster.is_single and cluster.shards[0][0].is_tarn
        session = BackupSession(self.args, self.console, read_servers(self.args.node, self.access) if is_single_tarn else cluster)
        found = sources(cluster, self.args.allow_stale)
        if len(found) > 1:
            names = Names(cluster.nodes.values())
            try:
                return self._save(session, self._plan_present(names, session.location, found))
            except ExportError as error:
                self.say(names(f"Warning: the shards cannot be captured at one point in time: {str(error).rstrip('.')}. Taking "
                               "a separate snapshot of each shard instead, which can split cross-shard transactions."))
            cluster = read_servers(self.args.node, self.access, follows_replication=False)  # The attempt may have taken long.
            found = sources(cluster, self.args.allow_stale)
        return self._save(session, Backup(cluster, session.location, found))

    def _plan_present(self, names: Names, location: str, found: Sequence[Source]) -> Backup:
        """Plans a backup of all shards at one point in time, or raises ExportError."""
        if any(source.survivor for source in found):
            raise ExportError("a primary is down")
        return present_backup(UndoJobs(self.access, lambda line: self.say(names(line))), Shards(self.args.node, self.access),
                              location, found)

    def _save(self, session: BackupSession, job: Backup) -> int:
        """Shows the plan, writes the backup, and returns the exit code."""
        self.say(*job.source_lines())
        total = sum(source.nodes[-1].data_bytes("used_memory_dataset") for source in job.sources)
        self.say(f"About {size_text(total)} in memory; the files may be smaller.")
        self.say(*(stale_warning(source.slots, source.survivor.copy.is_in_sync) for source in job.sources if source.survivor))
        seconds = session.run(job)
        self.say(*map(Names(job.cluster.nodes.values()), job.notes), *job.result_lines(seconds))
        return session.finish(job)
