"""A connection without redis-py, for millions of small commands and for the stream of a primary."""

from __future__ import annotations

import contextlib
import io
import socket
from typing import Any, Iterator, List, Optional, Sequence

from .link import CAPA_DATABASES, Access, Address, NodeError, Refusal, RefusedError, Word, open_socket

SILENCE_SECONDS_MAX = 60.0
READ_BYTES = 1 << 16

Command = Sequence[Word]


def encode(*words: Word) -> bytes:
    """Returns a command in RESP."""
    texts = [word if isinstance(word, bytes) else str(word).encode() for word in words]
    return b"*%d\r\n" % len(texts) + b"".join([b"$%d\r\n%s\r\n" % (len(text), text) for text in texts])


class Wire:
    """One connection in RESP2. It never connects again, so a restart of the node is an error."""

    def __init__(self, address: Address, access: Access, is_unsharded: bool = False) -> None:
        """Connects in database 0, which needs a capability if it `is_unsharded`."""
        self.address = address
        self.read_bytes = self.sent_bytes = 0
        self._database = 0
        with self._naming_the_node():
            self._socket = open_socket(address, access)
        self.set_timeout(SILENCE_SECONDS_MAX)
        self._stream = io.BufferedReader(self._socket.makefile("rb", 0), READ_BYTES)
        if access.password:
            self.ask("AUTH", access.user or "default", access.password)
        if is_unsharded:
            self.ask_each([CAPA_DATABASES])

    def set_timeout(self, seconds: Optional[float]) -> None:
        """Sets how long the node may be silent. None is for ever."""
        self._socket.settimeout(seconds)

    def select(self, database: int) -> Wire:
        """Selects a database, which may be a whole one of Tarn. Returns this connection."""
        if database != self._database:
            self.ask_each([CAPA_DATABASES])
            self.ask("SELECT", database)
            self._database = database
        return self

    def ask(self, *words: Word) -> Any:
        """Returns the reply to one command, which must succeed."""
        return self.ask_all([words])[0]

    def ask_all(self, commands: Sequence[Command]) -> List[Any]:
        """Returns the replies to a pipeline. Each command must succeed."""
        replies = self.ask_each(commands)
        for words, reply in zip(commands, replies):
            if isinstance(reply, Refusal):
                name = words[0].decode() if isinstance(words[0], bytes) else words[0]
                raise RefusedError(f"{self.address} rejected {name}: {str(reply).partition(', with args')[0]}")
        return replies

    def ask_each(self, commands: Sequence[Command]) -> List[Any]:
        """Returns the replies to a pipeline. An error is a Refusal in the list."""
        self.send(commands)
        return self.receive(len(commands))

    def send(self, commands: Sequence[Command]) -> None:
        """Sends commands, and reads nothing."""
        request = b"".join([encode(*words) for words in commands])
        with self._naming_the_node():
            self._socket.sendall(request)
        self.sent_bytes += len(request)

    def receive(self, count: int) -> List[Any]:
        """Reads so many replies."""
        with self._naming_the_node():
            return [self._read() for _ in range(count)]

    def skip_file(self) -> None:
        """Skips the RDB file behind the reply to PSYNC."""
        with self._naming_the_node():
            self._stream.read(int(self._line()[1:]))

    def read_arrived(self) -> List[Any]:
        """Waits for a command of a primary. Returns it with all others that have begun to arrive."""
        with self._naming_the_node():
            end = self.read_bytes + len(self._stream.peek())
            commands = [self._read()]
            while self.read_bytes < end:
                commands.append(self._read())
            return commands

    def close(self) -> None:
        """Ends the connection. A thread that reads gets a NodeError."""
        with contextlib.suppress(OSError):
            self._socket.shutdown(socket.SHUT_RDWR)
        self._stream.close()
        self._socket.close()

    @contextlib.contextmanager
    def _naming_the_node(self) -> Iterator[None]:
        """Turns a failure of the socket or the protocol into a NodeError."""
        try:
            yield
        except (OSError, ValueError) as error:
            raise NodeError(f"{self.address} does not answer: {error}") from None

    def _line(self) -> bytes:
        """Reads a line. A primary sends line feeds while it prepares its file."""
        line = self._stream.readline()
        while line == b"\n":
            line = self._stream.readline()
        if not line.endswith(b"\r\n"):
            raise ValueError("the connection was closed")
        self.read_bytes += len(line)
        return line[:-2]

    def _read(self) -> Any:
        """Reads one value."""
        line = self._line()
        kind = line[:1]
        if kind in b"+-":
            return line[1:] if kind == b"+" else Refusal(line[1:].decode(errors="replace"))
        number = int(line[1:])
        if kind == b":":
            return number
        if number < 0:
            return None
        if kind == b"*":
            return [self._read() for _ in range(number)]
        text = self._stream.read(number)
        if self._stream.read(2) != b"\r\n":
            raise ValueError("the connection was closed")
        self.read_bytes += number + 2
        return text
