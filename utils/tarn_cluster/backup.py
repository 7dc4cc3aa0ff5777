"""A backup is a folder with an RDB file for each shard, and a description of the cluster.

The files arrive in FOLDER.partial, which gets its own name once all of them are on the disk. So a folder
without that ending is whole. Each file shows its shard at one moment; the moments differ.
"""

from __future__ import annotations

import fcntl
import hashlib
import json
import os
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import asdict
from typing import IO, Any, Dict, List, NamedTuple, Optional, Set, Tuple

from .backup_config import SavedConfig, read_config
from .cluster import Cluster, read_again
from .database_set import DatabaseSet, databases_text, from_threshold, parse_databases, threshold_of
from .effort import Amount
from .link import NodeError
from .node import Node, parse_info, parse_slots, slot_ranges
from .rdb import CHUNK_BYTES, Fetched, FileError, fetch
from .versions import version_of

DESCRIPTION = "cluster.json"
CONFIG = "config.json"          # users and overrides
FORMAT = 1
FORMAT_WITH_SET = 2             # earlier tools would skip keys, because "spread_databases" cannot express the set
LANES = 4                       # shards that are fetched at once
LAG_BYTES_MAX = 1 << 20         # a replica that is further behind is not asked
CATCH_UP_SECONDS_MAX = 5.0
POLL_SECONDS = 0.02
NOTE = "Each file is a consistent snapshot of one shard. The snapshots were taken at different times."


class Stopped(NodeError):
    """The user ended it, or another shard's failure did."""


class Source(NamedTuple):
    """A shard, and the nodes that can send its data, the best first."""

    slots: Tuple[int, ...]
    nodes: Tuple[Node, ...]


def sources(cluster: Cluster) -> List[Source]:
    """Whom to ask for which slots: a replica that has all data, and otherwise the primary."""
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
        if primary.failed:
            raise NodeError(f"{primary.address} has failed, so the backup would be missing its {len(primary.slots)} slots")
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
        self.folder = os.path.abspath(folder)
        self.sources = found or sources(cluster)
        self.done = Amount()
        self.stop = threading.Event()
        self.notes: List[str] = []
        self._config: Optional[SavedConfig] = None
        self._partial = self.folder + ".partial"
        if os.path.lexists(self.folder) and not (os.path.isdir(self.folder) and not os.listdir(self.folder)):
            raise NodeError(f"{folder} already exists: specify a new or empty directory")

    def include_config(self) -> None:
        """Reads the users and overrides. The notes say what is included and what is not."""
        self._config = read_config(self.cluster)
        if self._config.summary:
            self.notes.append(f"Included the current configuration: {self._config.summary}. Keep {CONFIG} private, "
                              "because it can contain password hashes.")
        self.notes += self._config.omissions

    def run(self) -> None:
        """Leaves a whole backup, or none."""
        lock = -1
        try:
            os.makedirs(self._partial, 0o700, exist_ok=True)
            lock = os.open(self._partial, os.O_RDONLY)
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            self._clear()
            try:
                self._write()
                os.fsync(lock)
                os.rename(self._partial, self.folder)
            except BaseException:
                self._clear()
                os.rmdir(self._partial)
                raise
            _sync(os.path.dirname(self.folder))
        except BlockingIOError:
            raise NodeError(f"another backup to {self.folder} is in progress") from None
        except OSError as error:
            raise NodeError(f"cannot write {error.filename or self.folder}: {error.strerror}") from None
        finally:
            if lock >= 0:
                os.close(lock)

    def _clear(self) -> None:
        """Removes what a backup writes, and nothing else."""
        for name in os.listdir(self._partial):
            if name in (DESCRIPTION, CONFIG) or name.startswith("shard-") and name.endswith(".rdb"):
                os.remove(os.path.join(self._partial, name))

    def _write(self) -> None:
        """Writes the RDB files, the description, and the private file with users and overrides."""
        started = _now()
        with ThreadPoolExecutor(LANES) as lanes:
            jobs = [lanes.submit(self._fetch, number) for number in range(len(self.sources))]
        # The failure that stopped the others tells more.
        failures = sorted(filter(None, (job.exception() for job in jobs)),
                          key=lambda failure: isinstance(failure, Stopped))
        if failures:
            raise failures[0]
        shards = [job.result() for job in jobs]
        sharded = self.cluster.sharded_databases
        text = json.dumps({"format": FORMAT if sharded is None or threshold_of(sharded) else FORMAT_WITH_SET,
                           "started": started, "ended": _now(), **self._conclude(),
                           "spread_databases": threshold_of(sharded),
                           "sharded_databases": None if sharded is None else databases_text(sharded),
                           "used_databases": self.cluster.used_databases,
                           "nodes": len(self.cluster.nodes), "shards": shards}, indent=2)
        self._write_file(DESCRIPTION, text, 0o666)
        if self._config:
            self._write_file(CONFIG, json.dumps(asdict(self._config), indent=2), 0o600)

    def _write_file(self, name: str, text: str, mode: int) -> None:
        """Creates a file of the backup, and syncs it to disk."""
        with open(os.path.join(self._partial, name), "x", encoding="utf-8",
                  opener=lambda path, flags: os.open(path, flags, mode)) as file:
            file.write(text + "\n")
            file.flush()
            os.fsync(file.fileno())

    def _conclude(self) -> Dict[str, Any]:
        """Checks that the files fit together. Answers what the description says about their moments."""
        if not self.cluster.is_single and _parts(sources(read_again(self.cluster))) != _parts(self.sources):
            raise NodeError("slots were migrated during the backup, so keys may be missing: run the backup again")
        return {"note": NOTE}

    def _fetch(self, number: int) -> Dict[str, Any]:
        try:
            return self._fetch_from_any(number)
        except BaseException:
            self.stop.set()
            raise

    def _fetch_from_any(self, number: int) -> Dict[str, Any]:
        """The description of one shard, whose file is written then."""
        source, name = self.sources[number], f"shard-{number + 1}.rdb"
        for node in source.nodes:
            started = _now()
            try:
                fetched = self._fetch_from(source, node, name)
            except NodeError as error:
                if node is source.nodes[-1] or isinstance(error, (FileError, Stopped)):
                    raise
                self.notes.append(f"{error}; the shard was backed up from another node")
                continue
            return {"file": name, "bytes": fetched.size_bytes, "sha256": fetched.sha256,
                    "slots": slot_ranges(source.slots),
                    "keys_about": self._keys_about(source),
                    "asked": started, "node": str(node.address), "version": version_of(node)}
        raise AssertionError("a shard has a primary")

    def _fetch_from(self, source: Source, node: Node, name: str) -> Fetched:
        with open(os.path.join(self._partial, name), "wb") as file:
            fetched = self._receive(source, node, file)
            file.flush()
            os.fsync(file.fileno())
            return fetched

    def _receive(self, source: Source, node: Node, file: IO[bytes]) -> Fetched:
        """Writes the node's data to the file."""
        self._await_offset(node, source.nodes[-1].number("master_repl_offset"))
        return fetch(node.address, self.cluster.access, file, self._count)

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
        return sum(self.cluster.keys[slot] for slot in source.slots)

    def _count(self, size_bytes: int) -> None:
        if self.stop.is_set():
            raise Stopped("interrupted: no backup was created")
        # Lanes may lose a part of it to each other: it is only shown.
        self.done = Amount(bytes=self.done.bytes + size_bytes)


def _parts(found: List[Source]) -> Set[Tuple[int, ...]]:
    return {source.slots for source in found}


def _now() -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())


def _sync(folder: str) -> None:
    handle = os.open(folder, os.O_RDONLY)
    try:
        os.fsync(handle)
    finally:
        os.close(handle)


class Shard(NamedTuple):
    """A file of a backup."""

    path: str
    size_bytes: int
    sha256: str                 # empty: not known
    keys: int                   # about
    version: str
    slots: Tuple[int, ...] = () # that the shard owned; none: not known
    sharded_databases: Optional[DatabaseSet] = None     # the others were on the anchor's shard; None: all were sharded
    used_databases: int = 1


def read_backup(folder: str) -> Tuple[str, List[Shard]]:
    """When it was made or which moment it shows, and its files. A single RDB file will do, too."""
    try:
        if os.path.isfile(folder):
            when = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(os.path.getmtime(folder)))
            return when, [Shard(os.path.abspath(folder), os.path.getsize(folder), "", 0, "")]
        with open(os.path.join(folder, DESCRIPTION), encoding="utf-8") as file:
            facts = json.load(file)
        if facts["format"] not in (FORMAT, FORMAT_WITH_SET):
            raise NodeError(f"the backup in {folder} was created by a newer tarn-cluster: upgrade tarn-cluster to "
                            "restore it")
        sharded = parse_databases(str(facts["sharded_databases"])) if facts["format"] == FORMAT_WITH_SET else \
            from_threshold(int(facts.get("spread_databases") or 0))
        shards = [Shard(os.path.join(os.path.abspath(folder), os.path.basename(row["file"])), int(row["bytes"]),
                        str(row["sha256"]), int(row["keys_about"]), str(row["version"]),
                        parse_slots(row["slots"]), sharded, int(facts.get("used_databases", 1)))
                  for row in facts["shards"]]
        return f"{facts['moment']} (point-in-time backup)" if "moment" in facts else str(facts["started"]), shards
    except FileNotFoundError as error:
        raise NodeError(f"{folder} is not a complete backup: {error.filename} is missing") from None
    except OSError as error:
        raise NodeError(f"cannot read {error.filename}: {error.strerror}") from None
    except (ValueError, KeyError, TypeError, AttributeError):
        raise NodeError(f"{os.path.join(folder, DESCRIPTION)} is damaged") from None


def read_saved_config(folder: str) -> SavedConfig:
    """Returns the users and overrides of a backup. An RDB file and a backup of an earlier version have none."""
    if os.path.isfile(folder):
        return SavedConfig()
    path = os.path.join(folder, CONFIG)
    try:
        with open(path, encoding="utf-8") as file:
            return SavedConfig.parse(json.load(file))
    except FileNotFoundError:
        return SavedConfig()
    except OSError as error:
        raise NodeError(f"cannot read {path}: {error.strerror}") from None
    except (ValueError, KeyError, TypeError, AttributeError):
        raise NodeError(f"{path} is damaged") from None


def verify(shard: Shard) -> None:
    """Compares a file with its description."""
    if not shard.sha256:
        return
    digest = hashlib.sha256()
    try:
        with open(shard.path, "rb") as file:
            for part in iter(lambda: file.read(CHUNK_BYTES), b""):
                digest.update(part)
    except OSError as error:
        raise NodeError(f"cannot read {shard.path}: {error.strerror}") from None
    if digest.hexdigest() != shard.sha256:
        raise NodeError(f"{shard.path} is damaged: its checksum does not match the one in {DESCRIPTION}")
