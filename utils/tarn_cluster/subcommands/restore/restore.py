"""What both ways of a restore share: the owners of the slots, databases, functions, indexes, and the counts of keys."""

from __future__ import annotations

import threading
import time
from contextlib import closing, suppress
from typing import Callable, Dict, FrozenSet, List, NamedTuple, Optional, Sequence, Set, Tuple, TypeVar

from ...connection.link import Address, DatabaseLink, Link, NodeError, Refusal, RefusedError
from ...model.cluster import Cluster
from ...model.database_set import is_sharded
from ...model.effort import Amount
from ...model.libraries import (Libraries, build_dump, differences, has_server_object, libraries_of, parse_dump,
                                valkey_dependencies)
from ...model.node import count_text, owners_of, parse_info, printable, read_nodes
from ...model.search_indexes import Definition
from ...model.slots import ANCHOR, SLOTS
from ..backup.backup import Shard

PATIENCE_SECONDS = 60           # slots may move meanwhile, and a replica may take over
RETRY_SECONDS = 0.5
ALL_SLOTS = frozenset(range(SLOTS))

Value = TypeVar("Value")


class Wishes(NamedTuple):
    """Which keys are restored, and what happens to those that exist already."""

    replaces: bool
    kept_names_max: Optional[int]   # how many of them are listed; None: all
    slots: FrozenSet[int] = ALL_SLOTS
    skips_unsupported: bool = False


class Restore:
    """Brings the keys of RDB files into a cluster. Another thread may read what is done, and set `stop`."""

    def __init__(self, cluster: Cluster, shards: Sequence[Shard], program: str, wishes: Wishes) -> None:
        self.done = Amount()
        self.restored = 0               # keys
        self.kept_count = 0             # keys that exist in the cluster, and were left alone
        self.kept: Set[Tuple[int, bytes]] = set()   # their databases and names; at least as many as are listed
        self.notes: List[str] = []      # what became of indexes; libraries that were kept or not compared
        self.problems: List[str] = []   # why the target lacks, or may lack, a part of the backup
        self.stop = threading.Event()   # ends after the batches under way
        self._shards = shards
        self._program = program
        self._wishes = wishes
        self._cluster = cluster
        self._access = cluster.access
        self._addresses = {node.id: node.address for node in cluster.nodes.values() if not node.failed}
        self._owners = cluster.owners
        self._sharded_databases = cluster.sharded_databases
        self._libraries: Libraries = {}     # of the files so far
        self._kept_libraries: Set[bytes] = set()
        self._library_errors: Dict[Tuple[Address, bytes], str] = {}
        self._is_tarn = all(node.is_tarn and node.dialect for node in cluster.nodes.values() if not node.failed)
        self._lock = threading.RLock()

    def check(self, probes_target: bool) -> None:
        """Raises NodeError if a value cannot be decoded, here or by the target. Writes no key. A dry run does not
        probe the target."""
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
        self.problems.append(f"{count_text(count, 'key')} of database {database} in {shard.path} not restored: {refusal}")

    def _restore_functions(self, shard: Shard, payload: bytes) -> None:
        """Sends a file's libraries to all primaries, unless an earlier file had them. A restore of some slots skips
        them, because it must not change the other shards."""
        if self._wishes.slots != ALL_SLOTS:
            return
        libraries = parse_dump(payload)
        with self._lock:
            new = {name: code for name, code in libraries.items() if name not in self._libraries}
            self._libraries.update(new)
            self.problems += [f"Not restored from {shard.path}: {text} in another file of the backup."
                              for text in differences(libraries, self._libraries)]
        if new:
            self._on_primaries(lambda link: self._load_libraries(link, new))

    def _load_libraries(self, link: Link, libraries: Libraries) -> None:
        """Loads the libraries together, because a function may have moved between them. If that fails, loads them
        one by one, so that an existing or invalid library does not keep out the others."""
        policy = "REPLACE" if self._wishes.replaces else "APPEND"

        def load(*codes: bytes) -> object:
            return link.ask_each([("FUNCTION", "RESTORE", build_dump(codes), policy)])[0]
        if not isinstance(load(*libraries.values()), Refusal):
            return
        for name, code in libraries.items():
            reply = load(code)
            if f"Library {printable(name)} already exists" in str(reply):
                self._kept_libraries.add(name)
            elif isinstance(reply, Refusal):
                self._library_errors[link.address, name] = printable(str(reply).partition(", with args")[0].encode())

    def _restore_index(self, shard: Shard, definition: Definition) -> None:
        """Creates a search index. Definitions go with the anchor slot, because other shards only have copies."""
        if ANCHOR not in self._wishes.slots or ANCHOR not in (shard.slots or ALL_SLOTS):
            return
        self._look_again()
        try:
            with closing(self._link(self._owner_of(definition.database, ANCHOR), definition.database)) as link:
                exists = definition.exists(link)
                if exists:
                    if not self._wishes.replaces:
                        self.notes.append(f"Kept the existing search {definition.label}; use --replace to overwrite it.")
                        return
                    link.ask("FT.DROPINDEX", definition.name)
                definition.create(link)
                self.notes.append(f"{'Replaced' if exists else 'Created'} the search {definition.label}.")
        except NodeError as error:
            self.problems.append(f"Not restored from {shard.path}: the search {definition.label}: {error}")

    def verify(self) -> None:
        """Adds to `problems` after run(). The primaries have acknowledged each key, so this looks for events that
        can have removed keys since, and reads the libraries back."""
        self.problems += loss_warnings(self._cluster)
        if self._libraries:
            self._on_primaries(self._verify_libraries)
        if not all(has_server_object(node.info) for node in self._cluster.nodes.values() if node.info):
            used = {name: code for name, code in self._libraries.items() if name not in self._kept_libraries}
            self.problems += [f"Warning: {text}." for text in valkey_dependencies(used)]

    def _verify_libraries(self, link: Link) -> None:
        """Compares a primary's libraries with those of the backup. Without FUNCTION LIST, relies on its earlier replies."""
        try:
            found = libraries_of(link)
        except RefusedError as error:
            self.problems.append(f"Cannot verify the function libraries: {error}")
            return
        if found is None:
            self.notes.append(f"The function libraries were not compared, because {link.address} does not allow FUNCTION LIST."
                              + (" Existing ones were kept; use --replace to overwrite them." if self._kept_libraries else ""))
            found = {name: code for name, code in self._libraries.items() if (link.address, name) not in self._library_errors}
        for name, code in sorted(self._libraries.items()):
            for text in differences({name: code}, found):
                if name in found and name in self._kept_libraries:
                    self.notes.append(f"Kept on {link.address}: {text}; use --replace to overwrite it.")
                else:
                    self.problems.append(f"Not restored on {link.address}: {text}: "
                                         + self._library_errors.get((link.address, name), "run restore again"))

    def _on_primaries(self, work: Callable[[Link], None]) -> None:
        """Does the work once on each current owner of slots, and waits for failovers."""
        served: Set[str] = set()

        def serve() -> None:
            for owner in sorted(set(self._owners) - served):
                with closing(Link(self._addresses[owner], self._access)) as link:
                    work(link)
                served.add(owner)
        self._look_again()
        self._patiently(serve)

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


def target_lead_seconds(cluster: Cluster) -> float:
    """The most by which the clock of the slowest primary can be ahead of this machine's."""
    return min((node.clock_ahead_seconds[1] for node in cluster.nodes.values()
                if node.slots and "server_time_usec" in node.info), default=0)


def target_now_ms(cluster: Cluster) -> int:
    """A time that all primaries have reached. Only keys that expired before it may be left out."""
    return min((node.number("server_time_usec") // 1000 for node in cluster.nodes.values() if node.slots), default=0)


def loss_warnings(before: Cluster) -> List[str]:
    """Returns the reasons why keys may be gone that the primaries have taken since `before` was read."""
    warnings = []
    for node in (shard[0] for shard in before.shards if not shard[0].failed):
        info = {}
        with closing(before.link(node)) as link, suppress(NodeError):
            info = parse_info(link.text("INFO"))
        if node.slots and any(info.get(name) != node.info.get(name) for name in ("run_id", "role")):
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
