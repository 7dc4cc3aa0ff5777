"""A backup is a local or remote directory with an RDB file for each shard, and a description of the cluster.

Each file shows its shard at one point in time. Here these times differ; in backup_moment.py they are the same.
backup_draft.py makes the backup atomic.
"""

from __future__ import annotations

import hashlib
import json
import os
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import asdict
from functools import partial
from typing import IO, Any, Dict, List, NamedTuple, Optional, Sequence, Set, Tuple, cast

from ...connection.cancellation import Stopped
from ...connection.endpoint import is_url
from ...connection.link import NodeError
from ...model.cluster import Cluster, read_again
from ...model.database_set import DatabaseSet, databases_text, from_threshold, parse_databases, threshold_of
from ...model.effort import Amount, size_text
from ...model.node import Node, brief_ranges, count_text, parse_info, parse_slots, slot_ranges
from ...model.versions import version_of
from .backup_config import SavedConfig, read_config
from .backup_draft import CONFIG, DESCRIPTION, Draft, drafting
from .backup_survivors import Survivor, best_survivor, lacks_primary
from .rclone import MissingError
from .rdb import CHUNK_BYTES, Fetched, FileError, fetch
from .retry import TransientError, with_retries
from .storage import storage_of

FORMAT = 1
FORMAT_WITH_SET = 2             # earlier tools would skip keys, because "spread_databases" cannot express the set
LANES = 4                       # shards that are fetched at once
LAG_BYTES_MAX = 1 << 20         # a replica that is further behind is not asked
CATCH_UP_SECONDS_MAX = 5.0
POLL_SECONDS = 0.02
PAUSE_SECONDS_MIN = 1.0         # the lowest repl-timeout: no node closes a transfer after a shorter pause
COUNT_MAX = 1 << 63             # for the numbers in a description
MALFORMED = (ValueError, KeyError, TypeError, AttributeError, OverflowError, RecursionError)    # raised for odd JSON
NOTE = "Each file is a consistent snapshot of one shard. The snapshots were taken at different times."


class UnknownFormat(NodeError):
    """A cluster.json is damaged, or was written by a newer version or by another program."""


class _DroppedAfterPause(TransientError):
    """A node has ended a transfer, probably because we stopped reading while the storage paused."""


class _TimedFile:
    """Passes on writes to a file, and records how long the slowest one took."""

    def __init__(self, file: IO[bytes]) -> None:
        self.name = file.name
        self.pause_seconds = 0.0
        self._file = file

    def write(self, part: bytes) -> int:
        """Writes a part."""
        began = time.monotonic()
        count = self._file.write(part)
        self.pause_seconds = max(self.pause_seconds, time.monotonic() - began)
        return count


class Source(NamedTuple):
    """A shard, and the nodes that can send its data, the best first."""

    slots: Tuple[int, ...]
    nodes: Tuple[Node, ...]
    survivor: Optional[Survivor] = None     # the only one of `nodes`, if the primary is down


def sources(cluster: Cluster, allows_stale: bool = False) -> List[Source]:
    """Chooses the nodes for each shard: a replica that has all data, and otherwise the primary. With `allows_stale`,
    a shard without a primary gets its best surviving copy."""
    free = [slot for slot, owner in enumerate(cluster.owners) if not owner]
    opened = {slot for node in cluster.nodes.values() for slot in (*node.migrating, *node.importing)}
    if free or opened:
        raise NodeError("cannot back up while slots are unassigned or partially migrated: "
                        f"{slot_ranges({*free, *opened})}. First run: "
                        + cluster.suggest("heal"))
    found = []
    for primary, *copies in cluster.shards:
        if not primary.slots:
            continue
        if allows_stale and lacks_primary(primary):
            survivor = best_survivor(cluster, [primary, *copies])
            found.append(Source(primary.slots, (survivor.node,), survivor))
            continue
        if primary.failed:
            raise NodeError(f"{primary.address} has failed, so the backup would be missing its {len(primary.slots)} slots"
                            + (". To back up from a surviving replica, add --allow-stale" if copies else ""))
        written = primary.number("master_repl_offset")
        whole = [node for node in copies if not node.failed and node.info.get("master_link_status") == "up"
                 and written - node.number("slave_repl_offset") <= LAG_BYTES_MAX
                 and node.is_standby == cluster.is_asked_in_standby and (node.is_complete or not node.is_standby)]
        whole.sort(key=lambda node: -node.number("slave_repl_offset"))
        found.append(Source(primary.slots, (*whole, primary)))
    return found


class Backup:
    """Fetches all shards. Another thread may read what is done, and set `stop`."""

    def __init__(self, cluster: Cluster, folder: str, found: Optional[List[Source]] = None) -> None:
        self.cluster = cluster
        self.folder = folder
        self.sources = found or sources(cluster)
        self.done = Amount()
        self.stop = threading.Event()
        self.notes: List[str] = []
        self.origin: List[str] = []     # see backup_series.origin_of()
        self._config: Optional[SavedConfig] = None
        self._asked: Set[str] = set()   # the IDs of the nodes from which a transfer has begun

    def include_config(self) -> None:
        """Reads the users and overrides. The notes say what is included and what is not."""
        self._config = read_config(self.cluster)
        if self._config.summary:
            self.notes.append(f"Included the current configuration: {self._config.summary}. Keep {CONFIG} private, "
                              "because it can contain password hashes.")
        self.notes += self._config.omissions

    def source_lines(self) -> List[str]:
        """Names the node that is asked first for each file."""
        return [] if self.cluster.is_single else [f"{count_text(len(source.slots), 'slot')} from {source.nodes[0].label}"
                                                  for source in self.sources]

    def result_lines(self, seconds: float) -> List[str]:
        """Describes the finished backup."""
        return [self._saved_text(seconds) + ("" if len(self.sources) == 1 else
                                             " Each file is a consistent snapshot of one shard, taken at a different time.")]

    def _saved_text(self, seconds: float) -> str:
        origin = self.cluster.asked if self.cluster.is_single else count_text(len(self.sources), "shard")
        return f"Saved {size_text(self.done.bytes)} from {origin} to {self.folder} in {seconds:.1f} s."

    def run(self) -> None:
        """Leaves a whole backup, or none."""
        with drafting(self.folder, self.stop) as draft:
            self._write(draft)

    def _write(self, draft: Draft) -> None:
        """Writes the RDB files, the private file with users and overrides, and finally the description."""
        started = _now()
        with ThreadPoolExecutor(LANES) as lanes:
            jobs = [lanes.submit(self._fetch, draft, number) for number in range(len(self.sources))]
        # The failure that stopped the others tells more.
        failures = sorted(filter(None, (job.exception() for job in jobs)),
                          key=lambda failure: isinstance(failure, Stopped))
        if failures:
            raise failures[0]
        shards = [job.result() for job in jobs]
        self.done = Amount(bytes=sum(shard["bytes"] for shard in shards))   # without repeated transfers
        sharded = self.cluster.sharded_databases
        text = json.dumps({"format": FORMAT if sharded is None or threshold_of(sharded) else FORMAT_WITH_SET,
                           "started": started, "ended": _now(), **self._conclude(),
                           "spread_databases": threshold_of(sharded),
                           "sharded_databases": None if sharded is None else databases_text(sharded),
                           "used_databases": self.cluster.used_databases,
                           "compression_saved_bytes": sum(source.nodes[-1].saved_bytes for source in self.sources),
                           "nodes": len(self.cluster.nodes), "origin": self.origin, "shards": shards}, indent=2)
        if self._config:
            draft.write(CONFIG, json.dumps(asdict(self._config), indent=2))
        draft.check_sizes({shard["file"]: shard["bytes"] for shard in shards})
        self._count(0)
        draft.write(DESCRIPTION, text)

    def _conclude(self) -> Dict[str, Any]:
        """Checks that the files fit together. Answers what the description says about their moments."""
        if not self.cluster.is_single and self._has_migrated(read_again(self.cluster)):
            raise NodeError("slots were migrated during the backup, so keys may be missing: run the backup again")
        return {"note": NOTE}

    def _has_migrated(self, now: Cluster) -> bool:
        """Whether slots may have changed shards. The slot ranges alone do not show a slot that has migrated away and
        back, or a shard that has given all of its slots to an empty one."""
        before = self.cluster
        if _parts(sources(now, any(source.survivor for source in self.sources))) != _parts(self.sources):
            return True
        if any(shard[0].slots and now.owners[shard[0].slots[0]] not in {node.id for node in shard} for shard in before.shards):
            return True
        # A migration by key leaves no job, but raises the epoch of its target. Redis also raises epochs for other reasons.
        if any(node.is_tarn and node.slots and (later := now.nodes.get(node.id)) and later.slots and later.epoch != node.epoch
               for node in before.nodes.values()):
            return True
        known = {job.id for node in before.nodes.values() for job in node.jobs}
        answered = {node.id for node in before.nodes.values() if not node.problem}
        return any(job.id not in known for node in now.nodes.values() if node.id in answered for job in node.jobs)

    def _fetch(self, draft: Draft, number: int) -> Dict[str, Any]:
        """Fetches one shard. A failure stops the others."""
        try:
            return self._fetch_from_any(draft, number)
        except BaseException:
            self.stop.set()
            raise

    def _fetch_from_any(self, draft: Draft, number: int) -> Dict[str, Any]:
        """Writes the file of one shard from the first node that can send it, and returns its description."""
        source, name = self.sources[number], f"shard-{number + 1}.rdb"
        for node in source.nodes:
            try:
                started, fetched = with_retries(partial(self._transfer, draft, name, source, node), self.stop)
            except NodeError as error:
                may_be_node = isinstance(error, _DroppedAfterPause) or not isinstance(error, (FileError, Stopped))
                if node is source.nodes[-1] or not may_be_node:
                    raise
                self.notes.append(f"{error}; the shard was backed up from another node")
                continue
            return {"file": name, "bytes": fetched.size_bytes, "sha256": fetched.sha256,
                    "slots": slot_ranges(source.slots),
                    "keys_about": self._keys_about(source),
                    "asked": started, "node": str(node.address), "version": version_of(node),
                    **({"stale": True, "in_sync": source.survivor.copy.is_in_sync} if source.survivor else {})}
        raise AssertionError("a shard has a primary")

    def _transfer(self, draft: Draft, name: str, source: Source, node: Node) -> Tuple[str, Fetched]:
        """Makes one attempt to write a shard's file. Also returns when the node was asked.

        A node drops a client that stops reading for repl-timeout, or for a minute with --at. The transfer then has to start
        again: buffering it would need local disk space, and Redis ignores keepalives during a full sync."""
        started = _now()
        self._count(0)
        if node.id in self._asked:
            self._require_same_process(node)
        self._asked.add(node.id)
        with draft.create(name, node.data_bytes()) as file:
            timed = _TimedFile(file)
            try:
                return started, self._receive(source, node, cast(IO[bytes], timed))
            except NodeError as error:
                if isinstance(error, (FileError, Stopped)) or timed.pause_seconds < PAUSE_SECONDS_MIN:
                    raise
                raise _DroppedAfterPause(f"the storage accepted no data for {timed.pause_seconds:.0f} s, and then the "
                                         f"transfer failed: {error}") from None

    def _require_same_process(self, node: Node) -> None:
        """Raises NodeError if the node has restarted since it was read. It may be empty now, while the description would
        still count its former keys. Retention would then delete the last backup that has them."""
        with closing(self.cluster.link(node)) as link:
            if parse_info(link.text("INFO", "server")).get("run_id") != node.info.get("run_id"):
                raise NodeError(f"{node.address} has restarted during the backup, and may have lost data")

    def _receive(self, source: Source, node: Node, file: IO[bytes]) -> Fetched:
        """Writes the node's data to the file."""
        if not source.survivor:
            self._await_offset(node, source.nodes[-1].number("master_repl_offset"))
        return fetch(node.address, self.cluster.access, file, self._count, stop=self.stop, allows_stale=bool(source.survivor))

    def _await_offset(self, node: Node, offset: int) -> None:
        """Waits until a replica has the writes that its primary had when the backup began."""
        deadline, applied = time.monotonic() + CATCH_UP_SECONDS_MAX, node.number("slave_repl_offset")
        with closing(self.cluster.link(node)) as link:
            while node.primary_id and applied < offset:
                if time.monotonic() > deadline:
                    raise NodeError(f"{node.address} lacks the latest writes of its primary")
                time.sleep(POLL_SECONDS)
                applied = int(parse_info(link.text("INFO", "replication")).get("slave_repl_offset", 0))

    def _keys_about(self, source: Source) -> int:
        """Returns the shard's number of keys when the backup began."""
        return source.survivor.keys if source.survivor else sum(self.cluster.keys[slot] for slot in source.slots)

    def _count(self, size_bytes: int) -> None:
        if self.stop.is_set():
            raise Stopped("interrupted: no backup was created")
        # Lanes may lose a part of it to each other: it is only shown.
        self.done = Amount(bytes=self.done.bytes + size_bytes)


def _parts(found: List[Source]) -> Set[Tuple[int, ...]]:
    return {source.slots for source in found}


def _now() -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())


class Shard(NamedTuple):
    """A file of a backup."""

    path: str                   # or URL
    size_bytes: int
    sha256: str                 # empty: not known
    keys: int                   # about
    version: str
    slots: Tuple[int, ...] = () # that the shard owned; none: not known
    sharded_databases: Optional[DatabaseSet] = None     # the others were on the anchor's shard; None: all were sharded
    used_databases: int = 1
    is_stale: bool = False      # the shard had no primary
    is_in_sync: bool = True     # False: a stale copy may lack more than the latest writes
    origin: Tuple[str, ...] = ()    # of the whole backup; earlier versions did not record it
    saved_bytes: int = 0            # by value-compression on the source; likewise


def read_backup(folder: str) -> Tuple[str, List[Shard]]:
    """Returns the time of a backup, and its files. Also accepts a single RDB file. Raises MissingError if it is neither."""
    storage, path = storage_of(folder), os.path.join(folder, DESCRIPTION)
    missing = MissingError(f"{folder} is not a complete backup: {path} is missing")
    if is_url(folder):
        listing = storage.list(folder)
        if len(listing) == 1 and (size_bytes := listing.get(os.path.basename(folder))):
            return folder, [Shard(folder, size_bytes, "", 0, "")]
        if DESCRIPTION not in listing:
            raise missing
    elif os.path.isfile(folder):
        when = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(os.path.getmtime(folder)))
        return when, [Shard(os.path.abspath(folder), os.path.getsize(folder), "", 0, "")]
    try:
        return parse_description(folder, storage.read(path))
    except MissingError:
        raise missing from None


def parse_description(folder: str, content: bytes) -> Tuple[str, List[Shard]]:
    """Returns the time and the files in a cluster.json, or raises UnknownFormat."""
    base = folder if is_url(folder) else os.path.abspath(folder)
    try:
        facts = json.loads(content)
        if _count_of(facts["format"]) > FORMAT_WITH_SET:
            raise UnknownFormat(f"the backup in {folder} was created by a newer tarn-cluster: upgrade tarn-cluster to "
                                "restore it")
        sharded = parse_databases(str(facts["sharded_databases"])) if facts["format"] == FORMAT_WITH_SET else \
            from_threshold(int(facts.get("spread_databases") or 0))
        shards = [Shard(os.path.join(base, _file_name_of(row["file"])), _count_of(row["bytes"]),
                        _text_of(row["sha256"]), _count_of(row["keys_about"]), str(row["version"]),
                        parse_slots(row["slots"]), sharded, _count_of(facts.get("used_databases", 1)),
                        bool(row.get("stale")), bool(row.get("in_sync", True)), tuple(map(str, facts.get("origin", ()))),
                        _count_of(facts.get("compression_saved_bytes", 0)))
                  for row in facts["shards"]]
        if facts["format"] < FORMAT or not shards or len({shard.path for shard in shards}) < len(shards):
            raise ValueError("expected a known format and distinct files")
        return f"{_text_of(facts['moment'])} (point-in-time backup)" if "moment" in facts else _text_of(facts["started"]), shards
    except MALFORMED:
        raise UnknownFormat(f"{os.path.join(folder, DESCRIPTION)} is damaged") from None


def _count_of(value: Any) -> int:
    """Returns a number of a description, or raises one of MALFORMED."""
    if not 0 <= value <= COUNT_MAX:
        raise ValueError("out of range")
    return int(value)


def _text_of(value: Any) -> str:
    """Returns a string of a description, or raises one of MALFORMED."""
    if not str.isprintable(value):
        raise ValueError("not printable")
    return str(value)


def _file_name_of(value: Any) -> str:
    """Returns the name of a file within the backup, or raises one of MALFORMED."""
    name = os.path.basename(_text_of(value))
    if name in ("", ".", ".."):
        raise ValueError("not a file name")
    return name


def read_saved_config(folder: str) -> SavedConfig:
    """Returns the users and overrides of a backup. An RDB file and a backup of an earlier version have none."""
    if not is_url(folder) and os.path.isfile(folder):
        return SavedConfig()
    path = os.path.join(folder, CONFIG)
    try:
        return SavedConfig.parse(json.loads(storage_of(folder).read(path)))
    except MissingError:
        return SavedConfig()
    except MALFORMED:
        raise NodeError(f"{path} is damaged") from None


def verify(shard: Shard) -> None:
    """Compares a local file with its description."""
    if not shard.sha256:
        return
    digest = hashlib.sha256()
    try:
        with open(shard.path, "rb") as file:
            for part in iter(lambda: file.read(CHUNK_BYTES), b""):
                digest.update(part)
    except OSError as error:
        raise NodeError(f"cannot read {shard.path}: {error.strerror}") from None
    check_digest(shard, digest.hexdigest())


def check_digest(shard: Shard, sha256: str) -> None:
    """Raises NodeError if the description has another checksum for the file."""
    if shard.sha256 and sha256 != shard.sha256:
        raise NodeError(f"{shard.path} is damaged: its checksum does not match the one in {DESCRIPTION}")


def stale_warning(slots: Sequence[int], is_in_sync: bool) -> str:
    """Describes a file that comes from a shard without a primary."""
    return (f"Warning: slots {brief_ranges(slots)} had no reachable primary, so the backup may lack their latest writes."
            + ("" if is_in_sync else " The replica was out of sync, so older data may be missing too."))
