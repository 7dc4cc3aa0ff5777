"""Runs one row of `utils/benchmark commands` on a server, and measures the server's CPU time.

A row is a template. Semicolons separate commands, spaces separate words, and a command that starts with "*" is repeated
for each element of the size. A row's command runs several times on a key, and each run gets other elements.

| Placeholder | Meaning |
| --- | --- |
| {k} | the key |
| {e}, {n} | this run's element, and its number, which starts at 1 |
| {position} | longitude and latitude of that element; in the next two placeholders, without the braces |
| {part:A,B} | the words A and B for each element of this run's part; E is the element, and N its number |
| {all:A,B} | the same for all elements |
| {count}, {part}, {half} | how many elements a collection has, how many a part of it has, and half of a collection |
| {value}, {bytes} | a string, and its length |
| {saved} | the reply to the row's `save` command, or the last element of that reply |
"""

from __future__ import annotations

import enum
import random
import re
import select
import socket
import time
from collections.abc import Iterator
from dataclasses import dataclass
from functools import lru_cache
from typing import Any, BinaryIO, NamedTuple, Optional

from server import Refused, Server

PIPELINE = 16
FIRST_KEY = "key:000000"
END_REQUEST, END_REPLY = b"PING\r\n", b"+PONG\r\n"  # ends a pipeline, so that its replies need no parsing
SILENCE_SECONDS_MAX = 60
SETTLE_SECONDS, SETTLE_TRIES = 0.0002, 1000


class Size(NamedTuple):
    """How much data a row works on."""

    name: str
    elements: int
    part: int
    value_bytes: int


class Uses(enum.Enum):
    """What one run of a command uses up, so that its key must be created again."""

    NOTHING = enum.auto()
    ELEMENT = enum.auto()
    PART = enum.auto()
    KEY = enum.auto()


@dataclass(frozen=True)
class Row:
    """A command, and the commands that create its key."""

    command: str
    data: str = ""
    uses: Uses = Uses.NOTHING
    label: str = ""  # follows the command's name if the command has several rows
    group: str = ""
    save: str = ""
    may_be_empty: bool = False  # a reply of 0, null or no elements is the expected one
    size: Optional[Size] = None  # the row's only size
    target: float = 1.1

    @property
    def name(self) -> str:
        """What --rows matches."""
        return f"{self.command.split()[0].rstrip(';')} {self.label}".strip()

    def runs_per_key(self, size: Size) -> Optional[int]:
        """How often the command can run before its key is used up, or None for no limit."""
        return {Uses.NOTHING: None, Uses.ELEMENT: size.elements // 2, Uses.PART: size.elements // size.part - 1,
                Uses.KEY: 1}[self.uses]


@lru_cache(maxsize=None)
def order(count: int) -> list[int]:
    """The numbers of all elements, in the random order in which they are used."""
    return random.Random(count).sample(range(1, count + 1), count)


def position(number: int, size: Size) -> list[str]:
    """Spreads the elements evenly over a square of one degree."""
    return [f"{number * 0.618034 % 1:.6f}", f"{number / size.elements:.6f}"]


@lru_cache(maxsize=None)
def value(length: int) -> str:
    """Bytes that do not compress."""
    return random.Random(length).randbytes(length).decode("latin-1")


@lru_cache(maxsize=64)
def repeated(pattern: str, size: Size, first: int, count: int) -> list[str]:
    """The words of {part:PATTERN} or {all:PATTERN}."""
    words = []
    for number in order(size.elements)[first:first + count]:
        for word in pattern.replace("{k}", FIRST_KEY).split(","):
            words += position(number, size) if word == "position" else [
                word.replace("N", str(number)).replace("E", f"e{number:09}")]
    return words


def words_of(command: str, size: Size, number: int, run: int, saved: str) -> list[str]:
    """Expands the placeholders of a command, for the first key."""
    fields = {"k": FIRST_KEY, "n": number, "e": f"e{number:09}", "count": size.elements,
              "part": size.part, "half": size.elements // 2, "bytes": size.value_bytes}
    words = []
    for word in command.split(" "):
        if "{" not in word:
            words.append(word)
        elif word.startswith("{part:"):
            words += repeated(word[6:-1], size, run % (size.elements // size.part) * size.part, size.part)
        elif word.startswith("{all:"):
            words += repeated(word[5:-1], size, 0, size.elements)
        elif word == "{position}":
            words += position(number, size)
        elif word in ("{value}", "{saved}"):
            words.append(saved if word == "{saved}" else value(size.value_bytes))
        else:
            words.append(word.format_map(fields))
    return words


def for_key(request: bytes, index: int) -> bytes:
    """The same request for another key. All names have the same length."""
    return request.replace(FIRST_KEY.encode(), b"key:%06d" % index) if index else request


def encode(words: list[str]) -> bytes:
    """A request in which each character is one byte."""
    return (f"*{len(words)}\r\n" + "".join([f"${len(word)}\r\n{word}\r\n" for word in words])).encode("latin-1")


@lru_cache(maxsize=4096)
def request_of(template: str, size: Size, run: int = 0, saved: str = "") -> bytes:
    """All commands of one run of a template, on the first key."""
    requests = []
    for command in filter(None, map(str.strip, template.split(";"))):
        numbers = range(1, size.elements + 1) if command.startswith("*") else [order(size.elements)[run]]
        requests += [encode(words_of(command.lstrip("*"), size, number, run, saved)) for number in numbers]
    return b"".join(requests)


def reply_read(stream: BinaryIO) -> Any:
    """Parses one reply in RESP2. An error raises Refused, also inside an array."""
    line = stream.readline()
    kind, rest = line[:1], line[1:-2].decode("latin-1")
    if kind == b"+":
        return rest
    if kind == b":":
        return int(rest)
    if kind not in (b"$", b"*"):
        raise Refused(rest or "the connection was closed")
    if int(rest) < 0:
        return None
    if kind == b"$":
        return stream.read(int(rest) + 2)[:-2].decode("latin-1")
    return [reply_read(stream) for _ in range(int(rest))]


def cpu_ns(server: Server) -> int:
    """The CPU time of all threads, from the clock that clock_getcpuclockid(3) returns on Linux."""
    return time.clock_gettime_ns(~server.pid << 3 | 2)


def settled_cpu_ns(server: Server) -> int:
    """The CPU time once the server has finished its background work, such as freeing values."""
    now = cpu_ns(server)
    for _ in range(SETTLE_TRIES):
        time.sleep(SETTLE_SECONDS)
        before, now = now, cpu_ns(server)
        if now - before < SETTLE_SECONDS * 1e9 / 10:
            break
    return now


class Load:
    """One connection that runs one row at one size. It begins by deleting all keys of the server."""

    def __init__(self, server: Server, row: Row, size: Size) -> None:
        self.server, self.row, self.size = server, row, size
        self.saved = ""
        self.keys_count = 0
        self.buffer = bytearray(1 << 18)
        self.socket = socket.create_connection(("127.0.0.1", server.port), SILENCE_SECONDS_MAX)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.stream = self.socket.makefile("rb")
        self.ask("FLUSHALL SYNC; CONFIG SET maxmemory-policy noeviction; CONFIG RESETSTAT")

    def close(self) -> None:
        """Closes the connection."""
        self.stream.close()
        self.socket.close()

    def ask(self, template: str, run: int = 0) -> Any:
        """Returns the reply to the template's last command."""
        self.socket.sendall(request_of(template, self.size, run, self.saved))
        return [reply_read(self.stream) for _ in template.split(";")][-1]

    def exchange(self, requests: bytes) -> None:
        """Sends a pipeline and discards the replies. Reads while it sends, because a server may apply backpressure."""
        unsent, tail = memoryview(requests + END_REQUEST), b""
        while unsent or tail != END_REPLY:
            if unsent and not select.select([self.socket], [self.socket], [], SILENCE_SECONDS_MAX)[0]:
                unsent = unsent[self.socket.send(unsent):]
                continue
            length = self.socket.recv_into(self.buffer)
            if length == 0:
                raise RuntimeError(f"{self.row.name}: {self.server.process.args[0]} closed the connection")
            tail = (tail + self.buffer[max(0, length - len(END_REPLY)):length])[-len(END_REPLY):]

    def check_errors(self) -> None:
        """Raises Refused if the server has counted an error reply."""
        errors = re.findall(r"errorstat_\S+", self.ask("INFO errorstats"))
        if errors:
            raise Refused(" ".join(errors))

    def create_keys(self, count: int) -> None:
        """Brings the first `count` keys to the state that the row expects."""
        if self.row.uses is not Uses.NOTHING or self.keys_count != count:
            request = request_of("DEL {k} {k}2 {k}3;" + self.row.data, self.size)
            self.exchange(b"".join([for_key(request, index) for index in range(count)]))
            self.keys_count = count

    def pipelines(self, runs: int) -> Iterator[bytes]:
        """The requests of so many runs, which use up one key after another."""
        per_key = self.row.runs_per_key(self.size) or runs
        for first in range(0, runs, PIPELINE):
            yield b"".join([for_key(request_of(self.row.command, self.size, run % per_key % self.size.elements, self.saved),
                                    run // per_key) for run in range(first, min(first + PIPELINE, runs))])

    def check(self) -> None:
        """Raises Refused unless the row works, and still finds data in its last run on a key."""
        self.create_keys(1)
        if self.row.save:
            reply = self.ask(self.row.save)
            self.saved = reply[-1] if isinstance(reply, list) else reply
        last = (self.row.runs_per_key(self.size) or 2) - 1
        self.exchange(b"".join(self.pipelines(last)))
        reply = self.ask(self.row.command, last)
        self.check_errors()
        if not reply and not self.row.may_be_empty:
            raise Refused(f"the command found no data, and replied {reply!r}")

    def cpu_us(self, runs: int) -> float:
        """The CPU time per run. Creating the keys is not measured. Raises Refused if any reply was an error."""
        self.create_keys(-(-runs // (self.row.runs_per_key(self.size) or runs)))
        pipelines = list(self.pipelines(runs))
        before = settled_cpu_ns(self.server)
        for pipeline in pipelines:
            self.exchange(pipeline)
        elapsed_ns = settled_cpu_ns(self.server) - before
        self.check_errors()
        return elapsed_ns / runs / 1000
