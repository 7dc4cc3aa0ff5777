"""Streams: CPU per command and memory, Tarn beside its peers.

Entries have one field, and a value of ten bytes.
"""

from __future__ import annotations

import socket
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from elements import PIPELINE, Command, Fill, Row, cpu_table, element, encode, memory_mb, send
from peers import Bench, Program, Target, figures_measure, heading, line
from server import Server

SERVER_CORE = 0
ENTRIES = 1_000_000
PENDING = 200_000
READ_AT_ONCE = 10
READS = 20_000
BUSY = Target(of_old_redis=0.5)
RANGES = Target(of_old_redis=0.6)
MEMORY_ENTRIES = Target(of_old_redis=0.7)
MEMORY_PENDING = Target(of_old_redis=0.2)
FIRST_MS = 1_700_000_000_000


def entries(count: int) -> Iterator[Command]:
    """One in each millisecond."""
    for number in range(count):
        yield ["XADD", "k", f"{FIRST_MS + number}-0", "field", element(number)]


def group(count: int) -> Iterator[Command]:
    """The same, with a group that has read nothing."""
    yield from entries(count)
    yield ["XGROUP", "CREATE", "k", "g", "0"]


def pending(count: int) -> Iterator[Command]:
    """The same, with all of them delivered and not acknowledged."""
    yield from group(count)
    for _ in range(0, count, READ_AT_ONCE * READ_AT_ONCE):
        yield ["XREADGROUP", "GROUP", "g", "one", "COUNT", str(READ_AT_ONCE * READ_AT_ONCE), "STREAMS",
               "k", ">"]


ROWS = [
    Row("XADD", "XADD k * field e#", BUSY),
    Row("XADD MAXLEN ~ 1000", "XADD k MAXLEN ~ 1000 * field e#", BUSY),
    Row("XRANGE of 100", "XRANGE k - + COUNT 100", RANGES, lambda: entries(1000)),
]


def cpu_ns(server: Server) -> int:
    """Of all threads of the server, so far."""
    return sum(int((task / "schedstat").read_text().split()[0])
               for task in Path(f"/proc/{server.pid}/task").iterdir())


def read_and_acknowledge() -> Iterator[bytes]:
    """Packets of a consumer that reads some entries and acknowledges them, again and again."""
    read = encode(f"XREADGROUP GROUP g one COUNT {READ_AT_ONCE} STREAMS k >".split())
    packet = b""
    for first in range(0, READS * READ_AT_ONCE, READ_AT_ONCE):
        ids = [f"{FIRST_MS + number}-0" for number in range(first, first + READ_AT_ONCE)]
        packet += read + encode(["XACK", "k", "g", *ids])
        if first // READ_AT_ONCE % (PIPELINE // 2) == PIPELINE // 2 - 1:
            yield packet
            packet = b""


def consumer_us(program: Program) -> float:
    """The server's CPU for a read with its acknowledgement, in microseconds."""
    packets = list(read_and_acknowledge())
    done = f":{READ_AT_ONCE}\r\n".encode()
    with program.start({SERVER_CORE}) as server:
        send(server, group(READS * READ_AT_ONCE))
        with socket.create_connection(("127.0.0.1", server.port)) as connection:
            before = cpu_ns(server)
            for packet in packets:
                connection.sendall(packet)
                acknowledged = 0
                rest = b""
                while acknowledged < PIPELINE // 2:
                    rest += connection.recv(1 << 20)
                    acknowledged += rest.count(b"\r\n" + done)
                    rest = rest[-len(done) - 1:]
            return (cpu_ns(server) - before) / 1000 / READS


def memory_rows() -> list[tuple[str, Target, Fill, Fill]]:
    """Name, target, what fills the server, and what of it does not count."""
    return [
        ("stream of a million", MEMORY_ENTRIES, lambda: entries(ENTRIES), lambda: iter(())),
        ("200,000 pending entries", MEMORY_PENDING, lambda: pending(PENDING), lambda: group(PENDING)),
    ]


def added_mb(program: Program, fill: Fill, base: Fill) -> float:
    """What the data of `fill` takes beyond that of `base`."""
    return memory_mb(program, fill) - memory_mb(program, base)


def run(bench: Bench) -> None:
    """Prints both tables."""
    cpu_table(bench, "streams: CPU per command, microseconds", ROWS)
    name = "XREADGROUP of 10, XACK"
    if bench.wants_row(name):
        print(line(bench, name, figures_measure(bench.programs, consumer_us, bench.rounds), BUSY), flush=True)
    print(heading(bench, "streams: memory, MB"), flush=True)
    for name, target, fill, base in memory_rows():
        if bench.wants_row(name):
            figures = figures_measure(bench.programs, partial(added_mb, fill=fill, base=base))
            print(line(bench, name, figures, target), flush=True)
