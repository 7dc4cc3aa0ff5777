"""The fast way of a restore. tarn-snapshot turns each file into pipelines, and this module passes them to the
primaries as they are. Python looks at single keys only when a node refuses some, for example after a move."""

from __future__ import annotations

import time
from collections import Counter, defaultdict
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from functools import partial
from typing import Callable, Dict, List, NamedTuple, Optional, Sequence, Tuple

from ...connection.cancellation import Stopped
from ...connection.link import Address, NodeError, Refusal
from ...connection.wire import Wire
from ...model.cluster import Cluster
from ...model.database_set import is_sharded
from ...model.node import count_text, printable
from ...model.search_indexes import Definition
from ...model.slots import ANCHOR, SLOTS, slot_of
from ..backup.backup import Shard
from .rdb_batches import Batch, BatchReader, Command, Content, commands_of
from .restore import PATIENCE_SECONDS, RETRY_SECONDS, Restore, Wishes, target_now_ms
from .restore_download import streamed
from .restore_probe import Probe

FILES_MAX = 4                   # that are read at once
LANES = 4                       # batches of one file that are under way
DONE = (b"+OK", b":1")
EXISTS = (b"-BUSYKEY", b":0", b"$-1")
# Sending a key again does not help after these errors.
FINAL_ERRORS = (b"-NOPERM", b"-ERR Bad data", b"-ERR DUMP", b"-ERR Protocol", b"-ERR unknown")


class BatchWire(Wire):
    """A connection that parses neither commands nor replies."""

    def exchange(self, batch: Batch) -> bytes:
        """Sends a batch, and returns the replies. Each is one line."""
        self.select(batch.database)
        pieces, missing = [], batch.size
        with self.borrow() as connection:
            connection.send_encoded(batch.content)
            while missing > 0:
                pieces.append(connection.read_some())
                missing -= pieces[-1].count(b"\n")
        return b"".join(pieces)


Wires = Dict[Address, BatchWire]


class Group(NamedTuple):
    """Slots whose keys share batches."""

    owner: str                  # when the reading of the file began
    is_of_shard: bool           # else the file has only copies, of a move that was under way
    is_selected: bool           # by --slots


class Source(NamedTuple):
    """A file that is being read."""

    shard: Shard
    reader: BatchReader
    groups: List[Tuple[Group, int]]     # each with one of its slots
    refusals: Dict[int, str]            # by database; empty if the cluster has the database
    left_out: Counter[int]              # keys by database


class BatchRestore(Restore):
    """The program is tarn-snapshot."""

    def __init__(self, cluster: Cluster, contents: Dict[Shard, Content], program: str, wishes: Wishes) -> None:
        super().__init__(cluster, list(contents), program, wishes)
        self._contents = contents

    def check(self, probes_target: bool) -> None:
        """tarn-snapshot has decoded all values already, so the target only needs to support their formats."""
        with closing(Probe(self._cluster)) as probe:
            for shard, content in self._contents.items():
                probe.check_size(shard.path, content.payload_bytes_max)
                if probes_target:
                    probe.check_values(shard.path, content.samples)

    def run(self) -> None:
        """Returns when all keys have been sent, or after `stop`."""
        sets_strings = self._patiently(lambda: all(self._suits_set(self._addresses[owner])
                                                   for owner in set(self._owners)))
        flags = (["--replace"] * self._wishes.replaces + ["--set"] * sets_strings
                 + ["--skip-unsupported"] * self._wishes.skips_unsupported + ["--now", str(target_now_ms(self._cluster))])
        self._run_all([partial(self._restore_file, shard, flags) for shard in self._shards], FILES_MAX)

    def _suits_set(self, address: Address) -> bool:
        """Whether small strings should go to this primary as SET and MSET. The user may be allowed only RESTORE.
        One existing key fails a whole MSETNX, so a node with keys is faster with RESTORE."""
        with closing(Wire(address, self._access, is_unsharded=self._is_whole(0))) as wire:
            keys, begun = wire.ask_each([("DBSIZE",), ("MULTI",)])
            if isinstance(begun, Refusal) or (keys != 0 and not self._wishes.replaces):
                return False
            # The connection ends without EXEC, so nothing is written. A node checks rights before slots.
            replies = wire.ask_each([(name, "", "") for name in ("SET", "MSET", "MSETNX")])
        return all(not isinstance(reply, Refusal) or str(reply).startswith("MOVED") for reply in replies)

    def _run_all(self, tasks: Sequence[Callable[[], None]], threads: int) -> None:
        """Runs tasks side by side. A failure stops the others."""
        def run(task: Callable[[], None]) -> None:
            try:
                if not self.stop.is_set():
                    task()
            except BaseException:
                self.stop.set()
                raise
        with ThreadPoolExecutor(threads) as pool:
            list(pool.map(run, tasks))

    def _restore_file(self, shard: Shard, flags: Sequence[str]) -> None:
        """Sends the keys, functions and search indexes of one file."""
        owned = set(shard.slots or range(SLOTS))
        groups = [Group(owner, slot in owned, slot in self._wishes.slots) for slot, owner in enumerate(self._owners)]
        examples = dict(zip(groups, range(SLOTS)))
        numbers = {group: number for number, group in enumerate(examples)}
        with suppress(Stopped), streamed(shard, self.stop) as file, \
                closing(BatchReader(self._program, file, [numbers[group] for group in groups], flags)) as reader:
            source = Source(shard, reader, list(examples.items()), {}, Counter())
            self._run_all([partial(self._run_lane, source)] * LANES, LANES)
        for database, count in sorted(source.left_out.items()):
            self._note_left_out(shard, database, count, source.refusals[database])

    def _run_lane(self, source: Source) -> None:
        """Sends one batch after the other, over connections of its own."""
        wires: Wires = {}
        try:
            while not self.stop.is_set() and (batch := source.reader.take()):
                if batch.kind == "functions":
                    self._restore_functions(source.shard, batch.content)
                    continue
                if batch.kind == "index":
                    name, definition = batch.content[:batch.size], batch.content[batch.size:]
                    self._restore_index(source.shard, Definition(batch.database, name, definition))
                    continue
                if address := self._destination(source, batch):
                    self._send(wires, address, batch)
                self._count_done(batch.keys, source.shard.size_bytes / max(source.shard.keys, batch.keys))
        finally:
            for wire in wires.values():
                wire.close()

    def _destination(self, source: Source, batch: Batch) -> Optional[Address]:
        """Returns the node for a batch, or None if its keys are left out."""
        group, slot = source.groups[batch.group]
        shard = source.shard
        was_whole = not is_sharded(shard.sharded_databases, batch.database)
        if not (ANCHOR in shard.slots if was_whole else group.is_of_shard) or not self._is_selected(batch.database, slot):
            return None
        with self._lock:
            if batch.database not in source.refusals:
                source.refusals[batch.database] = self._why_no_database(batch.database)
            if source.refusals[batch.database]:
                source.left_out[batch.database] += batch.keys
                return None
        return self._owner_of(batch.database, slot)

    def _send(self, wires: Wires, address: Address, batch: Batch) -> None:
        """Sends a batch. Keys that the node does not take are sent again, to the owners of their slots."""
        left, failure = self._try(wires, address, batch)
        deadline = time.monotonic() + PATIENCE_SECONDS
        while left:
            parts: Dict[Address, List[bytes]] = defaultdict(list)
            for command in left:
                parts[self._owner_of(batch.database, slot_of(command.key))].append(command.request)
            count, left = len(left), []
            for owner, requests in parts.items():
                again = batch._replace(size=len(requests), keys=len(requests), content=b"".join(requests))
                refused, reason = self._try(wires, owner, again)
                left += refused
                failure = reason or failure
            if len(left) < count:
                deadline = time.monotonic() + PATIENCE_SECONDS
            elif time.monotonic() > deadline:
                raise NodeError(f"the cluster did not accept {count_text(count, 'key')}: {failure}")
            elif self.stop.wait(RETRY_SECONDS):
                return
            else:
                self._look_again()

    def _try(self, wires: Wires, address: Address, batch: Batch) -> Tuple[List[Command], str]:
        """Sends a batch once. Returns the commands that must be sent again, and a reason."""
        try:
            if address not in wires:
                wires[address] = BatchWire(address, self._access, is_unsharded=self._is_whole(0))
            replies = wires[address].exchange(batch)
        except NodeError as error:
            if address in wires:
                wires.pop(address).close()
            return [command for parts in commands_of(batch.content) for command in parts], str(error)
        done, kept = (sum((b"\n" + replies).count(b"\n" + start) for start in starts) for starts in (DONE, EXISTS))
        if done == batch.size or (done + kept == batch.keys and not self._wants_kept_names):
            self._count_outcome(batch.keys - kept, kept)
            return [], ""
        return self._sort_replies(address, batch, replies)

    def _count_outcome(self, restored: int, kept: int) -> None:
        """Adds to the keys that were restored, and to those that the cluster had already."""
        with self._lock:
            self.restored += restored
            self.kept_count += kept

    def _sort_replies(self, address: Address, batch: Batch, replies: bytes) -> Tuple[List[Command], str]:
        """Counts the keys that were restored or kept. Returns the commands of the others, and a reason. The keys
        of a refused MSET or MSETNX are all returned, to be sent one by one."""
        left, failure = [], ""
        for parts, reply in zip(commands_of(batch.content), replies.split(b"\r\n")):
            if reply in DONE:
                self._count_outcome(len(parts), 0)
            elif len(parts) == 1 and reply.startswith(FINAL_ERRORS):
                raise NodeError(f"{address} rejected the key {printable(parts[0].key)}: {printable(reply[1:])}")
            elif len(parts) == 1 and reply.startswith(EXISTS):
                self._count_outcome(0, 1)
                self._name_kept(batch.database, parts[0].key)
            else:
                left += parts
                failure = failure or printable(reply[1:])
        return left, failure
