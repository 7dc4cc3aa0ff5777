"""The steps around a backup, with or without --at: its options, its location, the servers' metrics, and retention."""

from __future__ import annotations

import argparse
import math

from rich.console import Console

from ...command_line import NOT_FINISHED, Declined, Parser, checked
from ...connection.cancellation import Stopped
from ...connection.endpoint import parse_endpoint_loosely
from ...connection.link import NodeError
from ...model.cluster import Cluster
from ...model.effort import Amount
from ...model.labels import Names
from ...model.node import count_text
from ..common.screen import watch
from .backup import Backup
from .backup_series import Pruned, Series, origin_of
from .backup_status import BackupStatus
from .storage import path_or_url

KEEP_ALL = 1 << 62
ALERT_HOURS_DEFAULT = 26        # suits a daily backup
ALERT_HOURS_MAX = 100_000


def _parse_keep(text: str) -> int:
    if text != "all" and not (text.isdecimal() and int(text)):
        raise ValueError(f"'{text}' is neither a positive integer nor 'all'")
    return KEEP_ALL if text == "all" else int(text)


def _parse_hours(text: str) -> float:
    if not text.replace(".", "", 1).isdecimal() or float(text) > ALERT_HOURS_MAX:
        raise ValueError(f"'{text}' is not a number of hours between 0 and {ALERT_HOURS_MAX}")
    return float(text)


def add_session_options(parser: Parser) -> None:
    """Adds the arguments of `backup`, except --at."""
    parser.add_argument("folder", type=checked(path_or_url), metavar="DIR",
                        help="a local directory, s3://BUCKET/PATH, or REMOTE://PATH for a remote of rclone")
    parser.add_argument("--data-only", action="store_true",
                        help="leave out ACL users, with their password hashes, and overrides")
    parser.add_argument("--keep", type=checked(_parse_keep), metavar="N",
                        help="back up to DIR/TIMESTAMP, and then keep only the latest N backups in DIR; N may be 'all'")
    parser.add_argument("--alert-after", type=checked(_parse_hours), metavar="HOURS",
                        help="raise the alert TarnBackupOverdue unless the next such backup succeeds within this time; "
                             f"0 turns the alert off (default with --keep: {ALERT_HOURS_DEFAULT})")
    parser.add_argument("--allow-stale", action="store_true",
                        help="use the best surviving replica if a primary is down; the latest writes may be missing")
    parser.add_argument("--fallback-node", type=checked(parse_endpoint_loosely), action="append", default=[], metavar="ADDRESS",
                        help="connect to this node if --node is unavailable; may be repeated")


class BackupSession:
    """One run of `backup`. Create it before anything else can fail, because it arms the alert on `servers`."""

    def __init__(self, args: argparse.Namespace, console: Console, servers: Cluster) -> None:
        self._args = args
        self._console = console
        self._names = Names(servers.nodes.values())
        self._origin = origin_of(servers)
        hours = ALERT_HOURS_DEFAULT if args.keep and args.alert_after is None else args.alert_after
        self._status = BackupStatus(servers, None if hours is None else math.ceil(hours * 3600))
        self._status.report_start()
        self._series = Series(args.folder) if args.keep else None
        self.location: str = self._series.prepare() if self._series else args.folder

    def run(self, job: Backup) -> float:
        """Writes the backup, and shows its progress. Returns the seconds that it took.

        The progress has no total and no remaining time, because the size after compression is unknown."""
        job.origin = self._origin
        if not self._args.data_only:
            job.include_config()
        try:
            return watch(self._console, job, Amount(), "Canceling the backup.")
        except Stopped:
            raise Declined("interrupted: no backup was created") from None

    def finish(self, job: Backup) -> int:
        """Reports the success and deletes old backups, unless the new one may lack writes. Returns the exit code."""
        if any(source.survivor for source in job.sources):
            self._say("A primary was down, so this backup replaces no older one, and the metrics do not count it.")
            return 0
        self._say(*map(self._names, self._status.report_success()))
        if not self._series or self._args.keep == KEEP_ALL:
            return 0
        try:
            pruned = self._series.prune(self.location, self._args.keep, self._origin)
        except NodeError as error:
            pruned = Pruned(failures=[error])
        if pruned.deleted:
            self._say(f"Deleted {count_text(pruned.deleted, 'old backup')}.")
        if pruned.foreign:
            self._say(f"Kept {count_text(pruned.foreign, 'backup')} of another or an earlier cluster or server. Such backups "
                      "must be deleted manually.")
        if pruned.unreadable:
            self._say(f"Skipped {count_text(len(pruned.unreadable), 'unreadable backup')}. Such backups must be deleted manually "
                      f"or by a lifecycle rule. The latest: {pruned.unreadable[0]}")
        if pruned.failures:
            self._say(f"The backup is complete, but old backups could not be deleted: {pruned.failures[0]}")
            return NOT_FINISHED
        return 0

    def _say(self, *lines: str) -> None:
        for line in lines:
            self._console.print(line, soft_wrap=True)
