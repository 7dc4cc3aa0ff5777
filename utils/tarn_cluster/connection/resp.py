"""RESP2 on a connected socket. All code that sends commands or parses replies is here. Failures are OSErrors."""

from __future__ import annotations

import io
import socket
from contextlib import suppress
from typing import Any, List, Sequence, Union

READ_BYTES = 1 << 16
LINE_BYTES_MAX = 1 << 24

Word = Union[str, bytes, int]
Command = Sequence[Word]


class Refusal(Exception):
    """An error reply. The text lacks the generic code ERR."""


class ProtocolError(OSError):
    """The server closed the connection, or sent something other than RESP2."""


def encode(*words: Word) -> bytes:
    """Returns a command in RESP."""
    texts = [word if isinstance(word, bytes) else str(word).encode(errors="surrogateescape") for word in words]
    return b"*%d\r\n" % len(texts) + b"".join([b"$%d\r\n%s\r\n" % (len(text), text) for text in texts])


class Connection:
    """Owns a socket. Only interrupt() and close() may be called while another thread reads."""

    def __init__(self, connected: socket.socket, preamble: bytes = b"") -> None:
        """The `preamble` is sent in one write with the first request."""
        self.socket = connected
        self.sent_bytes = 0
        self.read_bytes = 0     # of parsed replies
        self._preamble = preamble
        self._stream = io.BufferedReader(connected.makefile("rb", 0), READ_BYTES)

    def send(self, commands: Sequence[Command]) -> None:
        """Sends a pipeline."""
        self.send_encoded(b"".join([encode(*words) for words in commands]))

    def send_encoded(self, request: bytes) -> None:
        """Sends commands that are already in RESP."""
        request, self._preamble = self._preamble + request, b""
        self.socket.sendall(request)
        self.sent_bytes += len(request)

    def read_replies(self, count: int) -> List[Any]:
        """Reads replies: bytes, integers, None, Refusals and lists of them."""
        return [self._read_reply() for _ in range(count)]

    def read_arrived(self) -> List[Any]:
        """Waits for a value, and returns it with all others that have begun to arrive."""
        end = self.read_bytes + len(self._stream.peek())
        values = [self._read_reply()]
        while self.read_bytes < end:
            values.append(self._read_reply())
        return values

    def read_line(self) -> bytes:
        """Reads a line without its end. While a primary prepares an RDB file, it sends empty lines."""
        line = self._stream.readline(LINE_BYTES_MAX)
        if not line.endswith(b"\n"):
            raise ProtocolError("the connection was closed")
        self.read_bytes += len(line)
        return line[:-2]

    def read_some(self, size_max: int = READ_BYTES) -> bytes:
        """Reads at least one byte, without parsing."""
        part = self._stream.read1(size_max)
        if not part:
            raise ProtocolError("the connection was closed before the end of the reply")
        return part

    def interrupt(self) -> None:
        """Makes a read in another thread fail. Leaves the TLS state to that thread."""
        with suppress(OSError):
            socket.socket.shutdown(self.socket, socket.SHUT_RDWR)

    def close(self) -> None:
        """Closes the socket."""
        self.interrupt()
        self._stream.close()
        self.socket.close()

    def _read_reply(self) -> Any:
        while not (line := self.read_line()):
            pass
        kind = line[:1]
        if kind == b"+":
            return line[1:]
        if kind == b"-":
            return Refusal(line[1:].decode(errors="replace").removeprefix("ERR "))
        if kind not in b":$*" or not line[1:].removeprefix(b"-").isdigit():
            raise ProtocolError("the reply is not in the Redis protocol")
        number = int(line[1:])
        if kind == b":":
            return number
        if number < 0:
            return None
        if kind == b"*":
            return self.read_replies(number)
        text = self._stream.read(number)
        if self._stream.read(2) != b"\r\n":
            raise ProtocolError("the connection was closed")
        self.read_bytes += number + 2
        return text
