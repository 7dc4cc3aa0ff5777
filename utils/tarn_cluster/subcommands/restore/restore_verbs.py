"""The subcommand `restore`, for a cluster or a single server."""

from __future__ import annotations

import argparse
import sys
import tempfile
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from functools import partial
from typing import Callable, List, Optional, Sequence, Tuple, TypeVar

from rich.console import Console

from ...command_line import NOT_FINISHED, Parser, add_plan_options, agreed, checked
from ...connection.cancellation import graceful_termination
from ...connection.endpoint import is_url
from ...connection.link import Access, NodeError
from ...model.cluster import Cluster
from ...model.effort import Amount, measure_echo, plan_text, size_text
from ...model.labels import Names
from ...model.node import brief_ranges, count_text, parse_slots, printable
from ...model.single_server import read_servers
from ...planning.check.compression import target_warnings
from ..backup.backup import Shard, read_backup, read_saved_config, stale_warning, verify
from ..backup.backup_series import Series
from ..backup.rclone import MissingError
from ..backup.storage import mistyped_url_warning, path_or_url
from ..common.arguments import add_node_options, connect
from ..common.screen import new_console, watch
from .local_server import find_program, find_snapshot_tool
from .rdb_batches import Content, DecodeError, check_file
from .restore import ALL_SLOTS, Restore, Wishes, check_target, target_now_ms
from .restore_by_batches import FILES_MAX, BatchRestore
from .restore_by_server import ServerRestore
from .restore_config import ConfigRestore
from .restore_download import local_copy, streamed

LISTED_KEYS_MAX = 20
Result = TypeVar("Result")


def add_options(parser: Parser, _verb: str) -> None:
    """Adds the options of the subcommand."""
    add_node_options(parser)
    add_plan_options(parser)
    parser.add_argument("folder", type=checked(path_or_url), metavar="DIR",
                        help="the path or URL of a backup, or of a single RDB file")
    parser.add_argument("--replace", action="store_true",
                        help="overwrite existing keys (default: keep them)")
    parser.add_argument("--slots", type=checked(parse_slots), metavar="RANGES",
                        help="restore only the keys of these slots, such as 5,10-20, and no functions")
    parser.add_argument("--with-config", action="store_true",
                        help="also apply the backup's ACL users and overrides, after the keys")
    parser.add_argument("--list-kept", action="store_true",
                        help="list all existing keys that were kept, instead of a sample")
    parser.add_argument("--skip-unsupported", action="store_true",
                        help="skip and list data that Tarn does not support, such as vector sets and module keys")
    parser.add_argument("--server", metavar="PROGRAM",
                        help="load the files through this tarn-server or redis-server binary (slower)")


def execute(parser: Parser, args: argparse.Namespace) -> int:
    """Runs the subcommand, and returns the exit code."""
    if warning := mistyped_url_warning(args.folder):
        print(warning, file=sys.stderr)
    with graceful_termination():
        access = connect(parser, args)
        return RestoreRun(args, new_console(), access).restore()


class RestoreRun:
    """One call of `restore`."""

    def __init__(self, args: argparse.Namespace, console: Console, access: Access) -> None:
        self.args = args
        self.console = console
        self.access = access
        self._skip_advice = ""      # ends the error if the local server cannot restore unsupported data either

    def say(self, *lines: str) -> None:
        """Prints lines for the user."""
        for line in lines:
            self.console.print(line, soft_wrap=True)

    def restore(self) -> int:
        """Checks the backup, restores and verifies its data, and then restores its users and overrides if requested."""
        try:
            when, shards = read_backup(self.args.folder)
        except MissingError:
            if lines := Series(self.args.folder).describe():
                raise NodeError("\n    ".join([f"specify one of the backups in {self.args.folder}. The latest are:",
                                               *lines])) from None
            raise
        self.say(*(stale_warning(shard.slots, shard.is_in_sync) for shard in shards if shard.is_stale))
        with ExitStack() as cleanups:
            exit_code = self._restore(when, shards, cleanups)
        return exit_code

    def _restore(self, when: str, shards: List[Shard], cleanups: ExitStack) -> int:
        """Restores these files. `cleanups` deletes any local copies of them."""
        cluster = read_servers(self.args.node, self.access, counts_slots=False, follows_replication=False)
        check_target(cluster)
        config, config_lines = self._plan_config()
        wishes = Wishes(self.args.replace, None if self.args.list_kept else LISTED_KEYS_MAX,
                        frozenset(self.args.slots or ALL_SLOTS), self.args.skip_unsupported)
        job, shards = self._choose_method(cluster, shards, wishes, cleanups)
        total = Amount(0, sum(shard.keys for shard in shards), sum(shard.size_bytes for shard in shards))
        with closing(cluster.link(cluster.nodes[cluster.owners[0]])) as link:
            estimate = plan_text(total, measure_echo(link), is_atomic=isinstance(job, BatchRestore))
        if isinstance(job, ServerRestore) and not total.keys:
            estimate = f"about {size_text(total.bytes)}"    # A file without a manifest has no key count.
        target = "server" if cluster.is_single else "cluster"
        keys = sum(node.keys for node in cluster.nodes.values() if node.slots)
        self.say(f"{count_text(len(shards), 'file')} from {when}: {estimate}",
                 f"The {target} has {count_text(keys, 'key')}. Keys that are also in the backup "
                 + ("are overwritten." if self.args.replace else "keep their current values; use --replace to "
                    "overwrite them."), *config_lines)
        names = Names(cluster.nodes.values())
        self.say(*map(names, target_warnings("the source of the backup", shards[0].saved_bytes, cluster.nodes.values())))
        if wishes.slots != ALL_SLOTS:
            self.say(f"Only the keys of slots {brief_ranges(wishes.slots)} are restored, and no functions.")
        is_agreed = agreed(self.args)
        try:
            job.check(probes_target=is_agreed)
        except NodeError as error:
            raise NodeError(f"{error}\nNothing was restored.{self._skip_advice}") from None
        if not is_agreed:
            return 0
        seconds = watch(self.console, job, total, "Stopping after the current batch of keys.")
        job.verify()
        self.say(f"{count_text(job.restored, 'key')} restored in {seconds:.1f} s.", *map(names, [*job.problems, *job.notes]))
        self._list_kept(job, target, wishes)
        if config:
            self.say(*["Users and options were not restored."] if job.stop.is_set() else map(names, config.apply()))
        if job.problems:
            self.say(f"The {target} may lack part of the backup: see above.")
        return NOT_FINISHED if job.stop.is_set() or job.problems or config and config.problems else 0

    def _plan_config(self) -> Tuple[Optional[ConfigRestore], List[str]]:
        """Returns the changes for --with-config, and the lines that describe them."""
        try:
            saved = read_saved_config(self.args.folder)
        except NodeError:
            if self.args.with_config:
                raise
            return None, []     # The file may be private to another account.
        if not self.args.with_config:
            return None, [f"The backup also has {saved.summary}, which only --with-config restores."] if saved.summary else []
        if not saved.summary:
            raise NodeError(" ".join([f"{self.args.folder} has no users or overrides: omit --with-config.",
                                      *saved.omissions]))
        config = ConfigRestore(read_servers(self.args.node, self.access, counts_slots=False), saved)
        return config, config.plan_lines()

    def _choose_method(self, cluster: Cluster, shards: List[Shard], wishes: Wishes,
                       cleanups: ExitStack) -> Tuple[Restore, List[Shard]]:
        """Verifies the checksums. Chooses tarn-snapshot if it can decode all files, and otherwise a local server.
        Also returns the files, with exact key counts where these are known."""
        tool, is_remote = find_snapshot_tool(), is_url(self.args.folder)
        if not is_remote:
            _for_each_file(lambda shard, _: verify(shard), shards)
        if not self.args.server and all(node.is_tarn for node in cluster.nodes.values() if node.slots):
            try:
                if not tool:
                    raise DecodeError("tarn-snapshot is not installed on this machine")
                contents = _for_each_file(partial(_check_shard, tool, target_now_ms(cluster), wishes), shards)
                for shard, content in zip(shards, contents):
                    if content.skipped:
                        self.say(f"This data in {shard.path} is not restored:", *content.skipped)
                shards = [shard._replace(keys=content.keys) for shard, content in zip(shards, contents)]
                return BatchRestore(cluster, dict(zip(shards, contents)), tool, wishes), shards
            except DecodeError as error:
                if wishes.skips_unsupported:
                    raise
                if is_remote:
                    raise NodeError(f"{error}. To download the files and load them with a local server, use --server") from None
                if "--skip-unsupported" in str(error):
                    self._skip_advice = " The backup has data that Tarn does not support: add --skip-unsupported to omit it."
                self.say(f"{error}. A local server will try to load the files, which is slower.")
        if wishes.skips_unsupported:
            raise NodeError("--skip-unsupported requires a Tarn target, and cannot be combined with --server")
        program = self.args.server or find_program(shards[0].version)
        if is_remote:
            # pylint: disable-next=consider-using-with
            directory = cleanups.enter_context(tempfile.TemporaryDirectory(prefix="tarn-download-"))
            self.say(f"Downloading {size_text(sum(shard.size_bytes for shard in shards))} to {directory}. "
                     "Set TMPDIR to use another disk.")
            shards = _for_each_file(partial(local_copy, directory), shards)
        return ServerRestore(cluster, shards, program, wishes), shards

    def _list_kept(self, job: Restore, target: str, wishes: Wishes) -> None:
        """Lists the keys that were not overwritten."""
        if not job.kept_count:
            return
        shown = sorted(job.kept)[:wishes.kept_names_max]
        self.say(f"Kept {count_text(job.kept_count, 'key')} that already existed in the {target}:",
                 *("    " + printable(key) + (f" (db {database})" if database else "") for database, key in shown))
        if len(shown) < job.kept_count:
            self.say(f"    and {job.kept_count - len(shown):,} more; use --list-kept to list all")


def _check_shard(tool: str, now_ms: int, wishes: Wishes, shard: Shard, stop: threading.Event) -> Content:
    """Decodes every value of a local or remote file."""
    with streamed(shard, stop) as file:
        return check_file(tool, now_ms, file, wishes.skips_unsupported)


def _for_each_file(work: Callable[[Shard, threading.Event], Result], shards: Sequence[Shard]) -> List[Result]:
    """Works on several files at once. After a failure or Ctrl-C, the event cancels the remaining downloads."""
    stop = threading.Event()
    with ThreadPoolExecutor(FILES_MAX) as pool:
        try:
            return list(pool.map(lambda shard: work(shard, stop), shards))
        finally:
            stop.set()
