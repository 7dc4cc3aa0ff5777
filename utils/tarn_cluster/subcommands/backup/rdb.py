"""Fetches a node's data as an RDB file: the node takes us for a replica that wants the file alone."""

from __future__ import annotations

import hashlib
import socket
import threading
from contextlib import suppress
from typing import IO, Callable, NamedTuple, Optional

from ...connection.cancellation import Stopped, on_stop
from ...connection.link import NO_EVICT, Access, Address, NodeError, Word, open_socket
from ...connection.wire import encode

MAGICS = (b"REDIS", b"VALKEY")
MAGIC_BYTES_MAX = max(map(len, MAGICS))
CHUNK_BYTES = 1 << 18
LINE_BYTES_MAX = 1024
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
    try:
        with open_socket(address, access) as connection, connection.makefile("rb") as stream, \
                on_stop(stop, lambda: _unblock(connection)):
            connection.settimeout(SILENCE_SECONDS_MAX)
            if access.password:
                _order(connection, stream, "AUTH", access.user or "default", access.password)
            if access.refuses_eviction:
                connection.sendall(encode(*NO_EVICT))
                _line(stream)       # The login may lack this command.
            _order(connection, stream, "REPLCONF", "capa", "eof", *("capa", "tarn-stale") * allows_stale)
            _order(connection, stream, "REPLCONF", "rdb-only", 1)
            connection.sendall(encode("SYNC"))
            head = b""
            while not head:
                head = _line(stream)
                count(0)
            if not head.startswith(b"$"):
                raise ValueError(head.decode(errors="replace").lstrip("-"))
            if head[1:].startswith(END_MARK):
                _copy_to_mark(stream, output, head[1 + len(END_MARK):])
            else:
                _copy(stream, output, int(head[1:]))
        return output.result()
    except (OSError, ValueError) as error:
        if stop and stop.is_set():
            raise Stopped("interrupted") from None
        hint = "" if "NOMASTERLINK" not in str(error) else (
            ". --allow-stale needs a complete copy on Tarn" if allows_stale else
            ". To back up a replica whose primary is down, add --allow-stale")
        raise NodeError(f"cannot fetch an RDB file from {address}: {error}{hint}") from None


def _unblock(connection: socket.socket) -> None:
    """Makes a read in another thread fail. Leaves the TLS state to that thread."""
    with suppress(OSError):
        socket.socket.shutdown(connection, socket.SHUT_RDWR)


def _order(connection: socket.socket, stream: IO[bytes], *words: Word) -> None:
    connection.sendall(encode(*words))
    answer = _line(stream)
    if answer != b"+OK":
        raise ValueError(answer.decode(errors="replace").lstrip("-"))


def _line(stream: IO[bytes]) -> bytes:
    line = stream.readline(LINE_BYTES_MAX)
    if not line.endswith(b"\n"):
        raise ValueError("the connection was closed")
    return line.rstrip(b"\r\n")


def _part(stream: IO[bytes], size_max: int) -> bytes:
    part: bytes = stream.read1(min(size_max, CHUNK_BYTES))  # type: ignore[attr-defined]
    if not part:
        raise ValueError("the connection was closed before the end of the file")
    return part


def _copy(stream: IO[bytes], output: Output, size_bytes: int) -> None:
    while size_bytes:
        part = _part(stream, size_bytes)
        output.write(part)
        size_bytes -= len(part)


def _copy_to_mark(stream: IO[bytes], output: Output, mark: bytes) -> None:
    if len(mark) != END_MARK_BYTES:
        raise ValueError("unexpected reply to SYNC")
    held = b""
    while held[-END_MARK_BYTES:] != mark:
        held += _part(stream, CHUNK_BYTES)
        if len(held) > 2 * END_MARK_BYTES and held[-END_MARK_BYTES:] != mark:
            output.write(held[:-END_MARK_BYTES])
            held = held[-END_MARK_BYTES:]
    output.write(held[:-END_MARK_BYTES])
