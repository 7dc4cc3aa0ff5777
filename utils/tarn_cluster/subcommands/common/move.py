"""Moves slots while clients use them, with the commands of Redis Cluster. The target imports a slot and the
source gives it away; MIGRATE brings the keys; then the slot gets its new owner, at the target first.

Slots move in groups, and several groups at once. A slot that was begun is finished by moving it again.
"""

from __future__ import annotations

import threading
import time
from collections import deque
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from typing import Deque, Iterable, List, NamedTuple, Sequence, Tuple

from ...connection.link import DatabaseLink, Link, NodeError, Refusal, Word
from ...model.cluster import Cluster
from ...model.database_set import is_sharded, sharded_in, threshold_of
from ...model.effort import Amount
from ...model.node import Node, database_keys, own_row, parse_info
from ...model.slots import Move
from .members import settle

LANES = 4                       # groups that move at once
GROUP_SLOTS_MAX = 64
GROUP_KEYS_MAX = 10000
LISTED_KEYS_MAX = 1000          # of one slot, in one answer
# redis-server serves nobody else while it migrates a batch: batches are as large as this time allows. On a busy
# machine every answer takes longer, whatever the batch.
BATCH_SECONDS = 0.005
BATCH_KEYS_MIN = 16
BATCH_KEYS_MAX = 4096           # what Tarn always gets, as it serves others meanwhile
MIGRATE_TIMEOUT_MS = 60000


class Group(NamedTuple):
    """Slots that move together."""

    source: Node
    target: Node
    slots: Tuple[int, ...]


class Mover:
    """Carries out moves. Another thread may read what is done, and set `stop`."""

    def __init__(self, cluster: Cluster, moves: Sequence[Move], sizes: Sequence[float]) -> None:
        self.cluster = cluster
        self._sizes = sizes
        self.done = Amount()
        self.stop = threading.Event()   # ends after the groups that have begun
        self._groups = _groups(cluster, moves)
        self._lock = threading.Lock()

    @property
    def left(self) -> List[int]:
        """Slots of which nothing has moved."""
        return [slot for group in self._groups for slot in group.slots]

    def run(self) -> None:
        """Returns when all has moved, or after `stop`. The first failure ends all lanes."""
        with ThreadPoolExecutor(LANES) as lanes:
            for lane in [lanes.submit(self._lane) for _ in range(LANES)]:
                lane.result()
        settle(self.cluster)

    def _lane(self) -> None:
        try:
            while not self.stop.is_set():
                with self._lock:
                    if not self._groups:
                        return
                    group = self._groups.popleft()
                self._move(group)
        except BaseException:
            self.stop.set()
            raise

    def _move(self, group: Group) -> None:
        """Marks the slots at both nodes, migrates their keys, and names the new owner."""
        source, target = (self.cluster.link(node, 2 * MIGRATE_TIMEOUT_MS / 1000)
                          for node in (group.source, group.target))
        try:
            marks = own_row(source).migrating
            for slot in group.slots:
                if marks.get(slot) != group.source.migrating.get(slot):
                    raise NodeError(f"slot {slot} of {source.address} is already being migrated by another process")
            set_slots(target, group.target, group.slots, "IMPORTING", group.source.id)
            set_slots(source, group.source, group.slots, "MIGRATING", group.target.id)
            # The source makes no new key in a marked slot, so no further database can get one.
            for database in spread_with_keys(source):
                with closing(DatabaseLink(source.address, source.access, database,
                                          2 * MIGRATE_TIMEOUT_MS / 1000)) as link:
                    self._move_keys(link, group)
            set_slots(target, group.target, group.slots, "NODE", group.target.id)
            try:
                set_slots(source, group.source, group.slots, "NODE", group.target.id)
            except NodeError:
                # It has heard of its last slot's new owner already, and is a replica now.
                if not own_row(source).primary_id:
                    raise
        finally:
            source.close()
            target.close()
        self._count(Amount(slots=len(group.slots)))

    def _count(self, more: Amount) -> None:
        with self._lock:
            done = self.done
            self.done = Amount(done.slots + more.slots, done.keys + more.keys, done.bytes + more.bytes)

    def _move_keys(self, source: DatabaseLink, group: Group) -> None:
        """Lists and migrates until no slot of the group has a key in the link's database."""
        slots = list(group.slots)
        batch_min = BATCH_KEYS_MAX if group.source.is_tarn else BATCH_KEYS_MIN
        batch = batch_min
        key_bytes = sum(self._sizes[slot] for slot in slots) / max(
            1, sum(self.cluster.keys[slot] for slot in slots))
        while slots:
            listed = source.ask_each([("CLUSTER", "GETKEYSINSLOT", slot, LISTED_KEYS_MAX)
                                      for slot in slots])
            _check(source, listed)
            waiting = deque((slot, keys) for slot, keys in zip(slots, listed) if keys)
            slots = [slot for slot, _ in waiting]
            while waiting:
                started = time.monotonic()
                count, commands = self._next_batch(waiting, batch, group, source.database)
                _check(source, source.ask_each(commands))
                self._count(Amount(keys=count, bytes=count * key_bytes))
                spent = time.monotonic() - started
                if spent > BATCH_SECONDS:
                    batch = max(batch // 2, batch_min)
                elif spent < BATCH_SECONDS / 2:
                    batch = min(batch * 2, BATCH_KEYS_MAX)

    def _next_batch(self, waiting: Deque[Tuple[int, List[bytes]]], keys_max: int,
                    group: Group, database: int) -> Tuple[int, List[List[Word]]]:
        """Takes up to so many keys; those of each slot are a command."""
        access = self.cluster.access
        words: List[Word] = ["MIGRATE", group.target.address.host, group.target.address.port, "", database,
                             MIGRATE_TIMEOUT_MS]
        if access.password:
            words += ["AUTH2", access.user or "default", access.password]
        count, commands = 0, []
        while waiting and count < keys_max:
            slot, listed = waiting[0]
            keys = listed[:keys_max - count]
            del listed[:keys_max - count]
            if not listed:
                waiting.popleft()
            # A run that was cut off may have left a copy of a key at the target. Clients have changed only
            # the source's since, if the source knew that it was giving the slot away. A successor of the
            # source does not know that in redis-server; then either of the two may be the newer one.
            replace = ["REPLACE"] if slot in group.source.migrating else []
            commands.append([*words, *replace, "KEYS", *keys])
            count += len(keys)
        return count, commands


def _groups(cluster: Cluster, moves: Iterable[Move]) -> Deque[Group]:
    """Cuts moves into groups, those of different nodes in turns."""
    rows: List[Deque[Group]] = []
    for move in moves:
        row: Deque[Group] = deque()
        slots: List[int] = []
        keys = 0
        for slot in move.slots:
            if slots and (len(slots) == GROUP_SLOTS_MAX or keys + cluster.keys[slot] > GROUP_KEYS_MAX):
                row.append(Group(cluster.nodes[move.source], cluster.nodes[move.target], tuple(slots)))
                slots, keys = [], 0
            slots.append(slot)
            keys += cluster.keys[slot]
        row.append(Group(cluster.nodes[move.source], cluster.nodes[move.target], tuple(slots)))
        rows.append(row)
    groups: Deque[Group] = deque()
    while rows:
        groups.extend(row.popleft() for row in rows)
        rows = [row for row in rows if row]
    return groups


def spread_with_keys(link: Link) -> List[int]:
    """The databases of the node that go with their slots, and may have keys. A sharded database 0 is always included."""
    info = {**parse_info(link.text("INFO", "cluster")), **parse_info(link.text("INFO", "keyspace"))}
    sharded = sharded_in(info)
    return [number for number in sorted({0, *database_keys(info)}) if is_sharded(sharded, number)]


def set_slots(link: Link, node: Node, slots: Iterable[int], *state: str) -> None:
    """Sends the node CLUSTER SETSLOT for each slot. Tarn gets a transaction, which is a single change of its map.
    Other servers get none: Valkey waits for its replicas in this command, and crashes if it is in EXEC."""
    if state[0] == "IMPORTING" and node.sharded_databases and threshold_of(node.sharded_databases) is None:
        state += ("ALL-DATABASES",)     # Required if the sharded databases are not 0 to N.
    commands: List[Sequence[Word]] = [("CLUSTER", "SETSLOT", slot, *state) for slot in slots]
    (link.ask_together if node.is_tarn else link.ask_in_turn)(commands)


def _check(link: Link, answers: Iterable[object]) -> None:
    """Raises NodeError with advice if one of the answers is a refusal."""
    for answer in answers:
        if isinstance(answer, Refusal):
            help_text = ("; the key exists on both nodes, so compare the two values and delete "
                         "one") if "BUSYKEY" in str(answer) else ""
            if "OOM " in str(answer):
                help_text = ("\nThe target is full, and some slots are partially migrated. Raise its maxmemory or delete keys, "
                             "then run the same command again")
            raise NodeError(f"{link.address} cannot migrate keys: {answer}{help_text}")
