"""What both ways of a restore share: the owners of the slots, databases, functions, and the counts of keys."""

from __future__ import annotations

import binascii
import threading
import time
from contextlib import closing, suppress
from typing import Callable, FrozenSet, List, NamedTuple, Optional, Sequence, Set, Tuple, TypeVar

from .backup import Shard
from .cluster import Cluster
from .database_set import is_sharded
from .effort import Amount
from .link import Address, DatabaseLink, Link, NodeError, Refusal, RefusedError
from .node import count_text, owners_of, parse_info, read_nodes
from .plan import ANCHOR, SLOTS

PATIENCE_SECONDS = 60           # slots may move meanwhile, and a replica may take over
RETRY_SECONDS = 0.5
ALL_SLOTS = frozenset(range(SLOTS))

Value = TypeVar("Value")


def slot_of(key: bytes) -> int:
    """The slot of a key: of its part in braces, if there is one."""
    first = key.find(b"{")
    last = key.find(b"}", first + 1)
    if 0 <= first < last - 1:
        key = key[first + 1:last]
    return binascii.crc_hqx(key, 0) % SLOTS


class Wishes(NamedTuple):
    """Which keys are restored, and what happens to those that exist already."""

    replaces: bool
    kept_names_max: Optional[int]   # how many of them are listed; None: all
    slots: FrozenSet[int] = ALL_SLOTS


class Restore:
    """Brings the keys of RDB files into a cluster. Another thread may read what is done, and set `stop`."""

    def __init__(self, cluster: Cluster, shards: Sequence[Shard], program: str, wishes: Wishes) -> None:
        self.done = Amount()
        self.restored = 0               # keys
        self.kept_count = 0             # keys that exist in the cluster, and were left alone
        self.kept: Set[Tuple[int, bytes]] = set()   # their databases and names; at least as many as are listed
        self.notes: List[str] = []      # what else was not restored
        self.stop = threading.Event()   # ends after the batches under way
        self._shards = shards
        self._program = program
        self._wishes = wishes
        self._cluster = cluster
        self._access = cluster.access
        self._addresses = {node.id: node.address for node in cluster.nodes.values() if not node.failed}
        self._owners = cluster.owners
        self._sharded_databases = cluster.sharded_databases
        self._has_functions = False
        self._is_tarn = all(node.is_tarn and node.dialect for node in cluster.nodes.values() if not node.failed)
        self._lock = threading.RLock()

    def check(self, probes_target: bool) -> None:
        """Raises NodeError if a value cannot be decoded, here or by the target. Writes no key. A dry run must not
        probe the target, because a cluster that has accepted a new format no longer admits older nodes."""
        raise NotImplementedError

    def run(self) -> None:
        """Returns when all keys have been sent, or after `stop`."""
        raise NotImplementedError

    def _count_done(self, keys: int, key_bytes: float) -> None:
        """Advances the progress bar by keys of that average size."""
        with self._lock:
            self.done = Amount(0, self.done.keys + keys, self.done.bytes + keys * key_bytes)

    @property
    def _wants_kept_names(self) -> bool:
        """Whether the list of kept keys has room."""
        return self._wishes.kept_names_max is None or len(self.kept) < self._wishes.kept_names_max

    def _name_kept(self, database: int, key: bytes) -> None:
        """Adds a key to that list, if the list has room."""
        with self._lock:
            if self._wants_kept_names:
                self.kept.add((database, key))

    def _is_whole(self, database: int) -> bool:
        """Whether the cluster keeps the database on the anchor's shard."""
        return not is_sharded(self._sharded_databases, database)

    def _is_selected(self, database: int, slot: int) -> bool:
        """Whether --slots includes these keys. The target's unsharded databases belong to the anchor slot."""
        return (ANCHOR if self._is_whole(database) else slot) in self._wishes.slots

    def _owner_of(self, database: int, slot: int) -> Address:
        """The primary for keys of that database and slot."""
        owner = self._owners[ANCHOR if self._is_whole(database) else slot]
        return self._addresses[owner]

    def _link(self, address: Address, database: int) -> Link:
        """A connection to a node, in that database."""
        return DatabaseLink(address, self._access, database, PATIENCE_SECONDS, is_unsharded=self._is_whole(database))

    def _why_no_database(self, database: int) -> str:
        """The cluster's refusal of a database; empty if the cluster has that database."""
        def ask() -> str:
            with closing(self._link(self._owner_of(database, ANCHOR), database)) as link:
                try:
                    link.ask("PING")
                except RefusedError as error:
                    return str(error)
            return ""
        return self._patiently(ask) if database or self._is_whole(database) else ""

    def _patiently(self, work: Callable[[], Value]) -> Value:
        """Repeats the work while a node does not answer, because a replica may take over."""
        deadline = time.monotonic() + PATIENCE_SECONDS
        while True:
            try:
                return work()
            except NodeError:
                if time.monotonic() > deadline or self.stop.wait(RETRY_SECONDS):
                    raise
            self._look_again()

    def _note_left_out(self, shard: Shard, database: int, count: int, refusal: str) -> None:
        """Reports keys of a database that the cluster lacks."""
        self.notes.append(f"{count_text(count, 'key')} of database {database} in {shard.path} not restored: {refusal}")

    def _restore_functions(self, payload: bytes) -> None:
        """Sends functions to all primaries. Only the first call counts, because each shard has the same ones.
        A restore of some slots skips them, because it must not change the other shards."""
        with self._lock:
            if self._has_functions or self._wishes.slots != ALL_SLOTS:
                return
            self._has_functions = True
        policy = ["REPLACE"] if self._wishes.replaces else []
        served: Set[str] = set()

        def send() -> None:
            for owner in sorted(set(self._owners) - served):
                with closing(Link(self._addresses[owner], self._access)) as node:
                    answer = node.ask_each([("FUNCTION", "RESTORE", payload, *policy)])[0]
                served.add(owner)
                if isinstance(answer, Refusal):
                    self.notes.append(f"functions not restored on {node.address}: {answer}")
        self._look_again()
        self._patiently(send)

    def _look_again(self) -> None:
        """Asks any node who owns the slots now."""
        for address in list(self._addresses.values()):
            link = Link(address, self._access)
            try:
                nodes = read_nodes(link)
            except NodeError:
                continue
            finally:
                link.close()
            owners = owners_of(nodes)
            if "" not in owners:
                with self._lock:
                    self._addresses = {**self._addresses, **{node.id: node.address for node in nodes}}
                    self._owners = owners
                return


def loss_warnings(before: Cluster) -> List[str]:
    """Returns the reasons why keys may be gone that the primaries have taken since `before` was read."""
    warnings = []
    for node in (shard[0] for shard in before.shards if shard[0].slots):
        info = {}
        with closing(before.link(node)) as link, suppress(NodeError):
            info = parse_info(link.text("INFO"))
        if any(info.get(name) != node.info.get(name) for name in ("run_id", "role")):
            warnings.append(f"Warning: {node.address} failed or was replaced during the restore, so recently restored "
                            "keys may be lost. Run restore again without --replace to add any missing keys.")
        elif (evicted := int(info.get("evicted_keys", 0)) - node.number("evicted_keys")) > 0:
            warnings.append(f"Warning: {node.address} evicted {count_text(evicted, 'key')} during the restore. To keep "
                            "all keys, raise its maxmemory and restore again.")
    return warnings


def check_target(cluster: Cluster) -> None:
    """Raises NodeError unless the target is a cluster that serves all slots, or a single server that is a primary."""
    info = next(iter(cluster.nodes.values())).info
    if cluster.is_single and "master_host" in info:
        raise NodeError(f"{cluster.asked} is a replica: specify its primary, {info['master_host']}:{info['master_port']}")
    lost = [node for node in cluster.nodes.values() if node.slots and node.failed]
    if "" in cluster.owners or lost:
        raise NodeError(f"the cluster does not serve all slots: see {cluster.suggest('check')}")
