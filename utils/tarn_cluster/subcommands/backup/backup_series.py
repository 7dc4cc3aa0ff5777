"""A directory of backups that are named by their start times, and its retention: `backup --keep`.

1. Complete backups are deleted only after a good one has been added, and only if their names sort before its name. So
   neither a wrong clock nor a concurrent run can delete the last good backup.
2. A backup is good if it has all of its files, and none of them came from a shard without a primary.
3. A file is deleted only if a cluster.json or a marker shows that it belongs to a backup.
4. Backups of another cluster are neither counted nor deleted. That includes a lost cluster that this one replaces.
5. The latest good backup that has keys is never deleted.
6. A backup whose cluster.json is archived or damaged is neither counted nor deleted, and does not hide the others.
"""

from __future__ import annotations

import os
import re
import socket
import time
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Iterator, List, NamedTuple, Optional, Sequence

from ...connection.endpoint import is_url
from ...connection.link import NodeError
from ...model.cluster import Cluster
from ...model.node import count_text
from .backup import Shard, UnknownFormat, parse_description
from .backup_draft import CONFIG, DESCRIPTION, MARKER, PARTIAL, Draft, locked
from .rclone import MissingError, UnresponsiveError
from .rdb import FileError
from .retry import TransientError
from .storage import Listing, storage_of

NAME_FORMAT = "%Y-%m-%dT%H%M%SZ"
NAME = re.compile(r"\d{4}-\d\d-\d\dT\d{6}Z")
ABANDONED_SECONDS = 24 * 3600   # until then, an incomplete upload may still be running
LISTED_MAX = 10


def origin_of(servers: Cluster) -> List[str]:
    """Returns names of the nodes that survive a restart. Two backups are of the same cluster if they share a name."""
    if not servers.is_single:
        return sorted(servers.nodes)
    names = {node.info["tarn_node_id"] for node in servers.nodes.values() if "tarn_node_id" in node.info}
    for node in servers.nodes.values():
        if not node.problem and not (node.is_tarn and node.number("aof_enabled")):      # no durable ID
            is_local = re.fullmatch(r"localhost|::1|127\.[\d.]+", node.address.host)
            host = socket.gethostname() if is_local or not node.address.port else node.address.host
            names.add(f"{host}:{node.address.port or os.path.realpath(node.address.host)}")
    return sorted(names)


class _Entry(NamedTuple):
    """A directory that is named like a backup. An incomplete backup has neither shards nor a problem."""

    path: str
    listing: Listing
    shards: List[Shard]
    problem: Optional[NodeError] = None     # why it cannot be read


@dataclass
class Pruned:
    """The result of Series.prune()."""

    deleted: int = 0
    foreign: int = 0                                            # backups of another cluster
    unreadable: List[NodeError] = field(default_factory=list)   # the reason for each, newest first
    failures: List[NodeError] = field(default_factory=list)     # why retention is incomplete


class Series:
    """The backups in a local or remote directory."""

    def __init__(self, location: str) -> None:
        self._location = location
        self._storage = storage_of(location)

    def prepare(self) -> str:
        """Returns the location for a new backup. First frees the disk space of local backups that were killed."""
        listing = self._storage.list(self._location)
        for name, size in listing.items():
            if not is_url(self._location) and size is None and name.endswith(PARTIAL) and NAME.fullmatch(name[:-len(PARTIAL)]):
                path = os.path.join(self._location, name)
                with suppress(OSError), locked(path):
                    Draft(self._storage, path).discard()
        while (name := _name_at(time.time())) in listing:
            time.sleep(1 - time.time() % 1)
        return os.path.join(self._location, name)

    def prune(self, newest: str, keep: int, origin: Sequence[str]) -> Pruned:
        """Keeps `keep` good backups, starting with the one at `newest`. Continues after a backup that cannot be read or
        deleted. Raises NodeError if the storage is down."""
        assert keep >= 1
        result, kept = Pruned(), 0
        names, has_kept_keys = set(origin), False
        for entry in self._entries([path for path in self._paths() if path <= newest]):
            shards = entry.shards
            if entry.problem:
                # If even the new backup is unreadable, no later run could count or delete it.
                is_failure = entry.path == newest or isinstance(entry.problem, TransientError)
                (result.failures if is_failure else result.unreadable).append(entry.problem)
            elif not shards:
                if any(map(MARKER.fullmatch, entry.listing)) and \
                        os.path.basename(entry.path) < _name_at(time.time() - ABANDONED_SECONDS):
                    self._delete(entry, result)
            elif shards[0].origin and names.isdisjoint(shards[0].origin):
                result.foreign += 1
            else:
                names.update(shards[0].origin)      # All nodes may be replaced over time.
                is_good = _has_all_files(entry) and not any(shard.is_stale for shard in shards)
                has_keys = any(shard.keys for shard in shards)
                if kept < keep or has_keys and not has_kept_keys:
                    kept += is_good
                    has_kept_keys |= is_good and has_keys
                else:
                    self._delete(entry, result)
        return result

    def describe(self) -> List[str]:
        """Returns a line for each of the latest complete backups, newest first, and then notes on unreadable ones."""
        lines, problems, usable = [], [], 0
        for entry in self._entries(self._paths()):
            if entry.problem:
                problems.append(f"Skipped a backup: {entry.problem}")
            elif entry.shards:
                lines.append(f"{entry.path}  about {count_text(sum(shard.keys for shard in entry.shards), 'key')}"
                             + (", taken while a primary was down" if any(shard.is_stale for shard in entry.shards) else "")
                             + ("" if _has_all_files(entry) else ", damaged: a file is missing or has the wrong size"))
                usable += _has_all_files(entry)
            if usable == LISTED_MAX:
                break
        if len(problems) > LISTED_MAX:
            problems[LISTED_MAX:] = [f"Skipped {count_text(len(problems) - LISTED_MAX, 'older backup')} as well."]
        return lines + problems

    def _delete(self, entry: _Entry, result: Pruned) -> None:
        """Deletes a backup or an abandoned upload, and records the outcome."""
        old = Draft(self._storage, entry.path)
        try:
            if not entry.shards:
                old.discard()
                return
            # With a marker, a later run can finish an interrupted deletion.
            files = entry.listing.keys() & {DESCRIPTION, CONFIG, *(os.path.basename(shard.path) for shard in entry.shards)}
            old.delete([*files, *(list(filter(MARKER.fullmatch, entry.listing)) or [old.mark()])])
            self._storage.delete_if_empty(entry.path)
            result.deleted += 1
        except (TransientError, UnresponsiveError):
            raise
        except FileError as error:
            result.failures.append(error)

    def _paths(self) -> List[str]:
        """Returns the directories that are named like backups, newest first."""
        return sorted((os.path.join(self._location, name) for name, size in self._storage.list(self._location).items()
                       if size is None and NAME.fullmatch(name)), reverse=True)

    def _entries(self, paths: Sequence[str]) -> Iterator[_Entry]:
        """Reads these directories. A storage that hangs, or is too busy for a listing, fails for all of them."""
        for path in paths:
            listing: Optional[Listing] = None
            try:
                listing = self._storage.list(path)
                content = self._storage.read(os.path.join(path, DESCRIPTION)) if listing.get(DESCRIPTION) else None
                yield _Entry(path, listing, parse_description(path, content)[1] if content else [])
            except MissingError:
                pass    # Another run is deleting it.
            except (FileError, UnknownFormat) as error:
                if isinstance(error, UnresponsiveError) or isinstance(error, TransientError) and listing is None:
                    raise
                yield _Entry(path, {}, [], error)


def _has_all_files(entry: _Entry) -> bool:
    return all(entry.listing.get(os.path.basename(shard.path)) == shard.size_bytes for shard in entry.shards)


def _name_at(seconds: float) -> str:
    return time.strftime(NAME_FORMAT, time.gmtime(seconds))
