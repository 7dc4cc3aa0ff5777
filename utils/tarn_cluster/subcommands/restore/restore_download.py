"""Feeds the files of a remote backup to the programs that read them. Every download is verified."""

from __future__ import annotations

import hashlib
import os
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import Callable, Iterator

from ...connection.cancellation import Stopped, on_stop
from ...connection.endpoint import is_url
from ...connection.link import NodeError
from ..backup.backup import Shard, check_digest
from ..backup.storage import LocalStorage, RemoteStorage
from .rdb_batches import DecodeError, Input


@contextmanager
def streamed(shard: Shard, stop: threading.Event) -> Iterator[Input]:
    """Yields a local file as it is, and a remote one as a pipe, whose reader must exit within the block.

    A failed download looks like a truncated file to the reader, so the download's error replaces a DecodeError."""
    if not is_url(shard.path):
        yield Input(shard.path)
        return
    read_end, write_end = os.pipe()
    cancel, reader_left = threading.Event(), threading.Event()

    def write(part: bytes) -> None:
        try:
            while part:
                part = part[os.write(write_end, part):]
        except BrokenPipeError:
            reader_left.set()       # The checksum still needs the rest of the file.

    def pump() -> None:
        try:
            _download(shard, write, cancel)
        finally:
            os.close(write_end)
    failure = None
    with on_stop(stop, cancel.set), ThreadPoolExecutor(1) as runner:
        download = runner.submit(pump)
        try:
            yield Input(shard.path, read_end)
        except DecodeError as error:
            failure = error
        except BaseException:
            cancel.set()
            raise
        finally:
            os.close(read_end)
    try:
        download.result()
    except Stopped:
        if not (failure and reader_left.is_set()):
            raise
    if failure:
        raise failure


def local_copy(directory: str, shard: Shard, stop: threading.Event) -> Shard:
    """Downloads a file for a local server, which cannot load from a pipe."""
    path = os.path.join(directory, os.path.basename(shard.path))
    with LocalStorage().create(path) as file:
        _download(shard, file.write, stop)
    return shard._replace(path=path)


def _download(shard: Shard, write: Callable[[bytes], object], stop: threading.Event) -> None:
    """Passes on the file in parts. Then raises NodeError if it does not match its description."""
    digest, size_bytes = hashlib.sha256(), 0

    def take(part: bytes) -> None:
        nonlocal size_bytes
        digest.update(part)
        size_bytes += len(part)
        write(part)
    RemoteStorage(shard.path, stop).download(shard.path, shard.size_bytes, take)
    if size_bytes != shard.size_bytes:
        raise NodeError(f"{shard.path} is missing or damaged: read {size_bytes:,} bytes instead of {shard.size_bytes:,}")
    check_digest(shard, digest.hexdigest())
