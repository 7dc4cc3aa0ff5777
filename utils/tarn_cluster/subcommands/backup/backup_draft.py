"""A backup while it is written. It becomes complete in one step, or is deleted.

A local draft is the locked directory DIR.partial, which is renamed at the end. Object storage can neither lock nor
rename. There, a marker file claims the directory, and the upload of cluster.json completes the backup.
"""

from __future__ import annotations

import fcntl
import os
import re
import secrets
import threading
from contextlib import ExitStack, contextmanager, suppress
from typing import IO, ContextManager, Iterable, Iterator, Mapping, NamedTuple

from ...connection.endpoint import is_url
from ...connection.link import NodeError
from .storage import LocalStorage, RemoteStorage, Storage

DESCRIPTION = "cluster.json"
CONFIG = "config.json"          # users and overrides
PARTIAL = ".partial"
MARKER = re.compile(r"tarn-[0-9a-f]{16}\.partial")
SHARD_FILE = re.compile(r"shard-\d+\.rdb")
CLEANUP_SECONDS_MAX = 15        # Kubernetes kills a pod 30 s after SIGTERM


class Draft(NamedTuple):
    """The directory to which the files are written."""

    storage: Storage
    path: str

    def create(self, name: str, expected_bytes: int) -> ContextManager[IO[bytes]]:
        """Creates or replaces a large file."""
        return self.storage.create(os.path.join(self.path, name), expected_bytes)

    def write(self, name: str, text: str) -> None:
        """Creates a text file."""
        self.storage.write(os.path.join(self.path, name), text.encode() + b"\n")

    def mark(self, name: str = "") -> str:
        """Creates a marker, which shows that files without a cluster.json are those of a backup. Returns its name."""
        name = name or _new_marker()
        self.write(name, "This backup is incomplete unless cluster.json exists.")
        return name

    def check_sizes(self, sizes: Mapping[str, int]) -> None:
        """Raises NodeError unless the storage lists these files."""
        listing = self.storage.list(self.path)
        for name, size_bytes in sizes.items():
            if listing.get(name) != size_bytes:
                raise NodeError(f"{os.path.join(self.path, name)} was written, but is missing or has another size now")

    def delete(self, names: Iterable[str]) -> None:
        """Deletes those of the files that a backup can have: cluster.json first, and markers last."""
        for name in sorted(names, key=lambda name: (name != DESCRIPTION, name.endswith(PARTIAL))):
            if name in (DESCRIPTION, CONFIG) or SHARD_FILE.fullmatch(name) or MARKER.fullmatch(name):
                self.storage.delete(os.path.join(self.path, name))

    def discard(self) -> None:
        """Deletes all files of a backup, and the directory unless it has other files."""
        self.delete(self.storage.list(self.path))
        self.storage.delete_if_empty(self.path)


def drafting(location: str, stop: threading.Event) -> ContextManager[Draft]:
    """Claims a new or empty directory. The block must write cluster.json last. An exception discards the draft."""
    return _remote_draft(location, stop) if is_url(location) else _local_draft(os.path.abspath(location))


@contextmanager
def locked(path: str) -> Iterator[int]:
    """Yields the descriptor of a local draft. Raises BlockingIOError if a backup is writing to it."""
    handle = os.open(path, os.O_RDONLY)
    try:
        fcntl.flock(handle, fcntl.LOCK_EX | fcntl.LOCK_NB)
        yield handle
    finally:
        os.close(handle)


@contextmanager
def _local_draft(path: str) -> Iterator[Draft]:
    """Reuses a draft that a killed backup has left."""
    draft = Draft(LocalStorage(), path + PARTIAL)
    try:
        if os.path.lexists(path) and not (os.path.isdir(path) and not os.listdir(path)):
            raise _exists_error(path)
        os.makedirs(draft.path, 0o700, exist_ok=True)
        with locked(draft.path) as handle, ExitStack() as on_failure:
            on_failure.callback(draft.discard)
            draft.delete(os.listdir(draft.path))
            yield draft
            os.fsync(handle)
            os.rename(draft.path, path)
            on_failure.pop_all()
        _sync(os.path.dirname(path))
    except BlockingIOError:
        raise NodeError(f"another backup to {path} is in progress") from None
    except OSError as error:
        raise NodeError(f"cannot write {error.filename or path}: {error.strerror}") from None


@contextmanager
def _remote_draft(url: str, stop: threading.Event) -> Iterator[Draft]:
    """Of two backups that start together, at least one sees the other's marker, and gives up."""
    storage = RemoteStorage(url, stop)
    draft = Draft(storage, url)
    if names := storage.list(url):
        if DESCRIPTION not in names and any(map(MARKER.fullmatch, names)):
            raise NodeError(f"another backup to {url} is in progress or was killed: specify a new directory, or delete this one")
        raise _exists_error(url)
    marker = _new_marker()
    is_claimed = False
    try:
        draft.mark(marker)
        if storage.list(url).keys() - {marker}:
            raise NodeError(f"another backup to {url} is in progress")
        is_claimed = True
        yield draft
    except BaseException:
        with _cleaning_up(storage):
            if is_claimed:
                draft.discard()
            else:
                draft.delete([marker])
        raise
    with _cleaning_up(storage):
        draft.delete([marker])


@contextmanager
def _cleaning_up(storage: RemoteStorage) -> Iterator[None]:
    """Limits the time of the block, and ignores its failure: the storage may be down, or may forbid deletions."""
    storage.rclone.stop = threading.Event()
    timer = threading.Timer(CLEANUP_SECONDS_MAX, storage.rclone.stop.set)
    timer.start()
    try:
        with suppress(NodeError):
            yield
    finally:
        timer.cancel()


def _new_marker() -> str:
    return f"tarn-{secrets.token_hex(8)}{PARTIAL}"


def _exists_error(location: str) -> NodeError:
    return NodeError(f"{location} already exists: specify a new or empty directory")


def _sync(directory: str) -> None:
    handle = os.open(directory, os.O_RDONLY)
    try:
        os.fsync(handle)
    finally:
        os.close(handle)
