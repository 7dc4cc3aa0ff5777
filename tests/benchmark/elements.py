"""Lists, sets, sorted sets and small hashes: CPU per command and memory, Tarn beside its peers.

Elements have ten bytes.
"""

from __future__ import annotations

import socket
import time
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, replace
from functools import lru_cache, partial

from peers import (BARE, Bench, Program, Target, bare_program, figures_measure, heading, line,
                   line_of_limit)
from server import Refused, Server

SERVER_CORE = 0
MEMBERS = 1_000_000
ALGEBRA_MEMBERS = 100_000
PLACES = 100_000
HASHES = 100_000
SMALL_COLLECTIONS = 200_000
SMALL_ELEMENTS = 10
PIPELINE = 16
PIPED_COMMANDS = 10_000
ELEMENTS_AT_ONCE = 100
SETTLE_SECONDS = 1.0
DIGITS = 9          # of a "#"
BUSY = Target(0.45)   # of commands about one element
ALONE = Target(0.95)  # the same with one command in a packet
SET_MEMBER_BYTES = 20
SORTED_MEMBER_BYTES = 32
SECONDS = 0.4
POPPED = 2_500_000  # more than are popped in that time

Command = list[str]
Fill = Callable[[], Iterator[Command]]


def element(number: int) -> str:
    """Ten bytes, no integer."""
    return f"e{number:09d}"


def encode(command: Command) -> bytes:
    """As a client sends it."""
    return (f"*{len(command)}\r\n" + "".join(f"${len(word)}\r\n{word}\r\n" for word in command)
            ).encode()


def many(name: str, key: str, parts: Callable[[int], list[str]], count: int) -> Iterator[Command]:
    """Commands that give the key so many elements, some at a time."""
    for first in range(0, count, ELEMENTS_AT_ONCE):
        last = min(first + ELEMENTS_AT_ONCE, count)
        yield [name, key] + [part for number in range(first, last) for part in parts(number)]


def scattered(number: int) -> int:
    """Another order of the first million numbers."""
    return number * 618_033 % MEMBERS


def member(number: int) -> list[str]:
    """One of those that the load draws."""
    return [element(scattered(number))]


def scored(number: int) -> list[str]:
    """The same with a score."""
    return [str(number), *member(number)]


@dataclass(frozen=True)
class Row:
    """One command under load, and what the server holds before."""

    name: str
    words: str  # as for the load generator: "#" is a random number
    target: Target
    fill: Fill = lambda: iter(())
    pipeline: int = PIPELINE
    connections: int = 50
    text_bytes: int = 0  # of the answer; 0: it is a number
    numbers: int = MEMBERS  # from which a "#" is drawn

    @property
    def has_floor(self) -> bool:
        """Whether the bare responder can give a reply of the right size."""
        return self.target in (BUSY, ALONE)

    def bare_words(self) -> list[str]:
        """What the bare responder is to expect and to answer."""
        request = encode(self.words.replace("#", "0" * DIGITS).split())
        answer = ["--bulk", str(self.text_bytes)] if self.text_bytes else ["--number"]
        return ["--request", f"{len(self.words.split())}:{len(request)}", *answer]


def rows_make() -> list[Row]:
    """In the order in which they are printed."""
    def filled(name: str, parts: Callable[[int], list[str]], count: int = MEMBERS) -> Fill:
        return lambda: many(name, "k", parts, count)

    def two(name: str, parts: Callable[[int], list[str]]) -> Fill:
        def fill() -> Iterator[Command]:
            yield from many(name, "a", parts, ALGEBRA_MEMBERS)
            yield from many(name, "b", lambda n: parts(n + ALGEBRA_MEMBERS // 2), ALGEBRA_MEMBERS)
        return fill

    def places() -> Iterator[Command]:
        """Spread evenly over a square of twelve degrees."""
        return many("GEOADD", "k", lambda n: [f"{n * 0.618034 % 1 * 12:.6f}",
                                              f"{n / PLACES * 12:.6f}", element(n)], PLACES)

    def hashes() -> Iterator[Command]:
        """Small hashes that all have the same field names."""
        for key in range(HASHES):
            yield ["HSET", f"k{key:09d}"] + [part for number in range(SMALL_ELEMENTS)
                                             for part in (f"field{number}", element(key * 10 + number))]

    busy, ranges, algebra = BUSY, Target(of_old_redis=0.6), Target(of_old_redis=0.5)
    return [
        Row("LPUSH", "LPUSH k e#", busy),
        Row("RPUSH", "RPUSH k e#", busy),
        Row("LPOP", "LPOP k", busy, filled("RPUSH", member, POPPED), text_bytes=10),
        Row("SADD", "SADD k e#", busy),
        Row("SISMEMBER", "SISMEMBER k e#", busy, filled("SADD", member)),
        Row("SPOP", "SPOP k", busy, filled("SADD", lambda n: [element(n)], POPPED), text_bytes=10),
        Row("ZADD", "ZADD k # e#", busy, filled("ZADD", scored)),
        Row("ZSCORE", "ZSCORE k e#", busy, filled("ZADD", scored), text_bytes=6),
        Row("ZRANK", "ZRANK k e#", busy, filled("ZADD", scored)),
        Row("ZINCRBY", "ZINCRBY k 1 e#", busy, filled("ZADD", scored), text_bytes=6),
        Row("LRANGE of 100", "LRANGE k 0 99", ranges, filled("RPUSH", member, 1000)),
        Row("ZRANGE of 100", "ZRANGE k 0 99", ranges, filled("ZADD", scored, 1000)),
        Row("HGETALL of 10", "HGETALL k#", Target(0.5), hashes, numbers=HASHES),
        Row("SMEMBERS of 100", "SMEMBERS k", ranges, filled("SADD", member, 100)),
        Row("ZRANGEBYSCORE LIMIT 10", "ZRANGEBYSCORE k # +inf LIMIT 0 10", ranges,
            filled("ZADD", scored)),
        Row("PFADD", "PFADD k e#", Target(of_old_redis=0.5)),
        Row("GEOSEARCH of 100", "GEOSEARCH k FROMMEMBER e# BYRADIUS 24 km", ranges, places,
            numbers=PLACES),
        Row("SINTER of 100,000", "SINTER a b", algebra, two("SADD", lambda n: [element(n)]), 1, 1),
        Row("ZUNIONSTORE of 100,000", "ZUNIONSTORE c 2 a b", algebra,
            two("ZADD", lambda n: [str(n), element(n)]), 1, 1),
    ]


ROWS = rows_make()


def send(server: Server, commands: Iterator[Command]) -> None:
    """Runs them, with one wait for many. An error ends the run."""
    send_encoded(server, map(encode, commands))


@lru_cache(maxsize=1)
def encoded(fill: Fill) -> list[bytes]:
    """The fill's requests. They are kept for the next server, since making them takes longer than running them."""
    return [encode(command) for command in fill()]


def send_encoded(server: Server, requests: Iterable[bytes]) -> None:
    """The same as send(), for requests that are bytes already."""
    with socket.create_connection(("127.0.0.1", server.port)) as connection:
        replies = connection.makefile("rb")
        waiting = []
        for request in requests:
            waiting.append(request)
            if len(waiting) == PIPED_COMMANDS // ELEMENTS_AT_ONCE:
                settle(connection, replies, waiting)
        settle(connection, replies, waiting)


def settle(connection: socket.socket, replies, waiting: list[bytes]) -> None:  # type: ignore[no-untyped-def]
    """Sends what waits and reads a reply for each."""
    connection.sendall(b"".join(waiting))
    for _ in waiting:
        skip_reply(replies)
    waiting.clear()


def skip_reply(replies) -> None:  # type: ignore[no-untyped-def]
    """Reads one reply, whatever it holds."""
    first = replies.readline()
    if first[:1] == b"$" and first != b"$-1\r\n":
        replies.read(int(first[1:]) + 2)
    elif first[:1] == b"*":
        for _ in range(int(first[1:])):
            skip_reply(replies)
    elif first[:1] not in (b":", b"+", b"$"):
        raise Refused(f"a fill was answered {first!r}")


def cpu_us(bench: Bench, program: Program, row: Row) -> float:
    """The CPU per command, in microseconds, of a new server that holds what the row needs."""
    with program.start({SERVER_CORE}) as server:
        if program.name != BARE:
            send_encoded(server, encoded(row.fill))
        result = bench.load(server, "--words", row.words, "--keys", row.numbers, "--connections",
                            row.connections, "--pipeline", row.pipeline, "--warmup", 0.1, "--seconds", SECONDS)
        return float(result["cpu_us"])


def cpu_table(bench: Bench, title: str, rows: list[Row]) -> None:
    """Measures and prints the rows that --rows names, or all."""
    print(heading(bench, title), flush=True)
    for row in rows:
        if bench.wants_row(row.name):
            floor = [bare_program(bench, row.bare_words())] if row.has_floor else []
            figures = figures_measure(bench.programs + floor, partial(cpu_us, bench, row=row), bench.rounds)
            print(line(bench, row.name, figures, row.target), flush=True)


def memory_rows() -> list[tuple[str, Target | float, Fill]]:
    """Name, target, and what fills the server. A number as the target is the most MB that pass."""
    def small(name: str, parts: Callable[[int], list[str]]) -> Fill:
        return lambda: ([name, f"key:{key:012d}"] + [part for number in range(SMALL_ELEMENTS)
                                                     for part in parts(key * 10 + number)]
                        for key in range(SMALL_COLLECTIONS))

    def large(name: str, parts: Callable[[int], list[str]]) -> Fill:
        return lambda: many(name, "k", parts, MEMBERS)

    def plain(number: int) -> list[str]:
        return [element(number)]

    def with_score(number: int) -> list[str]:
        return [str(scattered(number)), element(number)]

    return [
        ("200,000 lists of 10", Target(of_old_redis=0.55), small("RPUSH", plain)),
        ("200,000 sets of 10", Target(of_old_redis=0.25), small("SADD", plain)),
        ("200,000 sorted sets of 10", Target(of_old_redis=0.8), small("ZADD", with_score)),
        ("list of a million", Target(), large("RPUSH", plain)),
        ("set of a million strings", SET_MEMBER_BYTES, large("SADD", plain)),
        ("set of a million integers", Target(of_old_redis=0.2),
         large("SADD", lambda n: [str(scattered(n) * 1000)])),
        ("sorted set of a million", SORTED_MEMBER_BYTES, large("ZADD", with_score)),
    ]


def used_bytes(server: Server, *names: str) -> int:
    """The sum of used_memory and these further fields of INFO."""
    fields = dict(text.split(":", 1) for text in server.ask("INFO", "memory").splitlines() if ":" in text)
    if "used_memory" not in fields:
        raise Refused("INFO has no used_memory")
    return sum(int(fields.get(name, 0)) for name in ("used_memory", *names))


def memory_mb(program: Program, fill: Fill) -> float:
    """What the server says that the data takes."""
    with program.start({SERVER_CORE}) as server:
        before = used_bytes(server)
        send_encoded(server, encoded(fill))
        time.sleep(SETTLE_SECONDS)
        return (used_bytes(server) - before) / 1e6


def run(bench: Bench) -> None:
    """Prints the three tables."""
    cpu_table(bench, "collections: CPU per command, microseconds", ROWS)
    cpu_table(bench, "collections: the same with one command in a packet",
              [replace(row, name=f"{row.name}, alone", pipeline=1, target=ALONE) for row in ROWS if row.target == BUSY])
    print(heading(bench, "collections: memory, MB"), flush=True)
    for name, target, fill in memory_rows():
        if bench.wants_row(name):
            figures = figures_measure(bench.programs, partial(memory_mb, fill=fill))
            print(line(bench, name, figures, target) if isinstance(target, Target)
                  else line_of_limit(bench, name, figures, target), flush=True)
