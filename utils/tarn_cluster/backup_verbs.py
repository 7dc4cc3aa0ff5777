"""The subcommands `backup` and `restore`, for a cluster or a single server. `backup --at` is in undo_verbs.py."""

from __future__ import annotations

import argparse
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial
from typing import List, Optional, Tuple

from rich.console import Console

from .backup import Backup, Shard, Stopped, read_backup, read_saved_config, verify
from .cluster import Cluster
from .command_line import NOT_FINISHED, Declined, agreed
from .effort import Amount, measure_echo, plan_text, size_text
from .link import Access, NodeError
from .local_server import find_program, find_snapshot_tool
from .node import brief_ranges, count_text, printable
from .rdb_batches import check_file
from .restore import ALL_SLOTS, Restore, Wishes, check_target, target_now_ms
from .restore_by_batches import FILES_MAX, BatchRestore
from .restore_by_server import ServerRestore
from .restore_config import ConfigRestore
from .screen import watch
from .single_server import read_servers

LISTED_KEYS_MAX = 20


class BackupRun:
    """One call of `backup` or `restore`."""

    def __init__(self, args: argparse.Namespace, console: Console, access: Access) -> None:
        self.args = args
        self.console = console
        self.access = access

    def say(self, *lines: str) -> None:
        """Prints lines for the user."""
        for line in lines:
            self.console.print(line, soft_wrap=True)

    def backup(self) -> int:
        """Fetches an RDB file of each shard, or of the single server that --node names."""
        cluster = read_servers(self.args.node, self.access, follows_replication=False)
        job = Backup(cluster, self.args.folder)
        if not cluster.is_single:
            self.say(*(f"{count_text(len(source.slots), 'slot')} from {source.nodes[0].address}" for source in job.sources))
        total = Amount(bytes=sum(source.nodes[-1].data_bytes("used_memory_dataset") for source in job.sources))
        self.say(f"About {size_text(total.bytes)} in memory; the files may be smaller.")
        if not self.args.data_only:
            job.include_config()
        try:
            seconds = watch(self.console, job, total, "Canceling the backup.")
        except Stopped as stopped:
            raise Declined(f"{stopped}") from None
        origin = self.args.node if cluster.is_single else count_text(len(job.sources), "shard")
        self.say(*job.notes, f"Saved {size_text(job.done.bytes)} from {origin} to {self.args.folder} in {seconds:.1f} s."
                 + ("" if cluster.is_single else
                    " Each file is a consistent snapshot of one shard, taken at a different time."))
        return 0

    def restore(self) -> int:
        """Checks the backup, restores and verifies its data, and then restores its users and overrides if requested."""
        when, shards = read_backup(self.args.folder)
        cluster = read_servers(self.args.node, self.access, counts_slots=False, follows_replication=False)
        check_target(cluster)
        config, config_lines = self._plan_config()
        wishes = Wishes(self.args.replace, None if self.args.list_kept else LISTED_KEYS_MAX,
                        frozenset(self.args.slots or ALL_SLOTS))
        job, shards = self._choose_method(cluster, shards, wishes)
        total = Amount(0, sum(shard.keys for shard in shards), sum(shard.size_bytes for shard in shards))
        with closing(cluster.link(cluster.nodes[cluster.owners[0]])) as link:
            estimate = plan_text(total, measure_echo(link), is_atomic=isinstance(job, BatchRestore))
        target = "server" if cluster.is_single else "cluster"
        keys = sum(node.keys for node in cluster.nodes.values() if node.slots)
        self.say(f"{count_text(len(shards), 'file')} from {when}: {estimate}",
                 f"The {target} has {count_text(keys, 'key')}. Keys that are also in the backup "
                 + ("are overwritten." if self.args.replace else "keep their current values; use --replace to "
                    "overwrite them."), *config_lines)
        if wishes.slots != ALL_SLOTS:
            self.say(f"Only the keys of slots {brief_ranges(wishes.slots)} are restored, and no functions.")
        is_agreed = agreed(self.args)
        try:
            job.check(probes_target=is_agreed)
        except NodeError as error:
            raise NodeError(f"{error}\nNothing was restored.") from None
        if not is_agreed:
            return 0
        seconds = watch(self.console, job, total, "Stopping after the current batch of keys.")
        job.verify()
        self.say(f"{count_text(job.restored, 'key')} restored in {seconds:.1f} s.", *job.problems, *job.notes)
        self._list_kept(job, target, wishes)
        if config:
            self.say(*["Users and options were not restored."] if job.stop.is_set() else config.apply())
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

    def _choose_method(self, cluster: Cluster, shards: List[Shard], wishes: Wishes) -> Tuple[Restore, List[Shard]]:
        """Verifies the checksums. Chooses tarn-snapshot if it can decode all files, and otherwise a local server.
        Also returns the files, with exact key counts where these are known."""
        tool = find_snapshot_tool()
        with ThreadPoolExecutor(FILES_MAX) as pool:
            list(pool.map(verify, shards))
            if not self.args.server and all(node.is_tarn for node in cluster.nodes.values() if node.slots):
                try:
                    if not tool:
                        raise NodeError("tarn-snapshot is not installed on this machine")
                    contents = list(pool.map(partial(check_file, tool, target_now_ms(cluster)),
                                             [shard.path for shard in shards]))
                    shards = [shard._replace(keys=content.keys) for shard, content in zip(shards, contents)]
                    return BatchRestore(cluster, dict(zip(shards, contents)), tool, wishes), shards
                except NodeError as error:
                    self.say(f"{error}. A local server will try to load the files, which is slower.")
        return ServerRestore(cluster, shards, self.args.server or find_program(shards[0].version), wishes), shards

    def _list_kept(self, job: Restore, target: str, wishes: Wishes) -> None:
        """Lists the keys that were not overwritten."""
        if not job.kept_count:
            return
        shown = sorted(job.kept)[:wishes.kept_names_max]
        self.say(f"Kept {count_text(job.kept_count, 'key')} that already existed in the {target}:",
                 *("    " + printable(key) + (f" (db {database})" if database else "") for database, key in shown))
        if len(shown) < job.kept_count:
            self.say(f"    and {job.kept_count - len(shown):,} more; use --list-kept to list all")
