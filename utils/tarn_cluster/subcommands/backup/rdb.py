"""Fetches a node's data as an RDB file: the node takes us for a replica that wants the file alone."""

from __future__ import annotations

import hashlib
import threading
from contextlib import closing
from typing import IO, Callable, NamedTuple, Optional

from ...connection.cancellation import Stopped, on_stop
from ...connection.link import Access, Address, Link, NodeError
from ...connection.resp import Connection

MAGICS = (b"REDIS", b"VALKEY")
MAGIC_BYTES_MAX = max(map(len, MAGICS))
CHUNK_BYTES = 1 << 18
# While a node prepares its file, it sends empty lines.
SILENCE_SECONDS_MAX = 60
END_MARK = b"EOF:"              # before a mark of 40 bytes, which is repeated after the file
END_MARK_BYTES = 40


class FileError(NodeError):
    """A file cannot be read or written: another node would not help."""


class Fetched(NamedTuple):
    """A file that has arrived whole."""

    size_bytes: int
    sha256: str


class Output:
    """The file that is written. A failure names it."""

    def __init__(self, file: IO[bytes], count: Callable[[int], None]) -> None:
        self._file = file
        self._count = count
        self._hash = hashlib.sha256()
        self._size_bytes = 0
        self._head = b""

    def write(self, part: bytes) -> None:
        """Adds a part."""
        if len(self._head) < MAGIC_BYTES_MAX:
            self._head += part[:MAGIC_BYTES_MAX]
        try:
            self._file.write(part)
        except OSError as error:
            raise FileError(f"cannot write {self._file.name}: {error.strerror}") from None
        self._hash.update(part)
        self._size_bytes += len(part)
        self._count(len(part))

    def result(self) -> Fetched:
        """All that was written."""
        if not self._head.startswith(MAGICS):
            raise ValueError("the data is not an RDB file")
        return Fetched(self._size_bytes, self._hash.hexdigest())


def fetch(address: Address, access: Access, file: IO[bytes], count: Callable[[int], None], *,
          stop: Optional[threading.Event] = None, allows_stale: bool = False) -> Fetched:
    """Writes the node's data to a file. `count` is told of each part's size, and may raise a NodeError.
    `stop` ends a wait for the node. With `allows_stale`, a replica sends its data even without a primary."""
    output = Output(file, count)
    link = Link(address, access, SILENCE_SECONDS_MAX)
    try:
        with closing(link), on_stop(stop, link.interrupt):
            link.ask("REPLCONF", "capa", "eof", *("capa", "tarn-stale") * allows_stale)
            link.ask("REPLCONF", "rdb-only", 1)
            with link.borrow() as connection:
                return _receive(address, connection, output, allows_stale)
    except NodeError:
        if stop and stop.is_set():
            raise Stopped("interrupted") from None
        raise


def _receive(address: Address, connection: Connection, output: Output, allows_stale: bool) -> Fetched:
    """Requests the file, and copies it."""
    try:
        connection.send([("SYNC",)])
        while not (head := connection.read_line()):
            output.write(b"")      # lets the caller give up
        if not head.startswith(b"$"):
            raise ValueError(head.decode(errors="replace").lstrip("-"))
        if head[1:].startswith(END_MARK):
            _copy_to_mark(connection, output, head[1 + len(END_MARK):])
        else:
            _copy(connection, output, int(head[1:]))
        return output.result()
    except (OSError, ValueError) as error:
        hint = "" if "NOMASTERLINK" not in str(error) else (
            ". --allow-stale needs a complete copy on Tarn" if allows_stale else
            ". To back up a replica whose primary is down, add --allow-stale")
        raise NodeError(f"cannot fetch an RDB file from {address}: {error}{hint}") from None


def _copy(connection: Connection, output: Output, size_bytes: int) -> None:
    while size_bytes:
        part = connection.read_some(min(size_bytes, CHUNK_BYTES))
        output.write(part)
        size_bytes -= len(part)


def _copy_to_mark(connection: Connection, output: Output, mark: bytes) -> None:
    if len(mark) != END_MARK_BYTES:
        raise ValueError("unexpected reply to SYNC")
    held = b""
    while held[-END_MARK_BYTES:] != mark:
        held += connection.read_some(CHUNK_BYTES)
        if len(held) > 2 * END_MARK_BYTES and held[-END_MARK_BYTES:] != mark:
            output.write(held[:-END_MARK_BYTES])
            held = held[-END_MARK_BYTES:]
    output.write(held[:-END_MARK_BYTES])
