"""`held`: the CPU time of a GET beside requests that wait, against a GET without them. See README.md."""

from __future__ import annotations

import re
import socket
import statistics
import time
from collections.abc import Callable
from contextlib import ExitStack
from typing import NamedTuple

from aging import judged
from neighbors import SERVER_CORES, wait_until
from peers import Bench
from server import Server, free_port, store_start

CLIENTS, QUEUED = 900, 100_000
GETS_PER_SECOND = 1000  # slow enough for each GET to have a tick of its own
TARGET = 2
SLOT_B = "3300"  # of the key "b"


def connect(stack: ExitStack, server: Server, request: bytes) -> socket.socket:
    """Sends a request on a new connection, which stays open."""
    connection = stack.enter_context(socket.create_connection(("127.0.0.1", server.port)))
    connection.sendall(request)
    return connection


def hold_key(stack: ExitStack, server: Server) -> None:
    """Migrates the key to a server that never answers."""
    silent = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
    server.ask("SET", "b", "1")
    connect(stack, server, b"MIGRATE 127.0.0.1 %d b 0 600000\r\n" % silent.getsockname()[1])
    stack.enter_context(silent.accept()[0])


def lock_slot(_stack: ExitStack, server: Server) -> None:
    """Gives a cluster of one node a prepared transaction that nobody resolves."""
    server.ask("CLUSTER", "ADDSLOTSRANGE", "0", "16383")
    wait_until(lambda: "cluster_state:ok" in server.ask("CLUSTER", "INFO"), "the cluster")
    server.ask("CONFIG", "SET", "cluster-forward-timeout", "600000")
    server.ask("DEBUG", "RECORD", SLOT_B, "p1", "commands")


def pause_reads(stack: ExitStack, server: Server) -> None:
    """Starts as many KEYS as may run at once, and pauses them."""
    server.ask("DEBUG", "POPULATE", "100000")
    server.ask("DEBUG", "PAUSE-LONG-READS", "1")
    for _ in range(2):
        connect(stack, server, b"KEYS none*\r\n")


def pause_writes(_stack: ExitStack, server: Server) -> None:
    server.ask("CLIENT", "PAUSE", "600000", "WRITE")


def lack_replicas(_stack: ExitStack, _server: Server) -> None:
    """A server without replicas never reaches a quorum of two."""


class Row(NamedTuple):
    """A cause, and what each of `clients` sends that has to wait for it."""

    name: str
    cause: Callable[[ExitStack, Server], None]
    request: bytes = b"SET b 2\r\n"
    clients: int = CLIENTS


TRANSACTION = b"MULTI\r\n" + b"".join(b"SET {b}%d 1\r\n" % i for i in range(QUEUED)) + b"SET b 2\r\nEXEC\r\n"
ROWS = (Row("key", hold_key), Row("key-exec", hold_key, TRANSACTION, 1),
        Row("slot-lock", lock_slot), Row("slot-lock-exec", lock_slot, TRANSACTION, 1),
        Row("keys", pause_reads, b"KEYS none*\r\n"), Row("pause", pause_writes),
        Row("quorum", lack_replicas, b"CLIENT QUORUM WRITE 2 TIMEOUT 0\r\nSET b 2\r\n"),
        Row("wait", lack_replicas, b"SET b 2\r\nWAIT 1 0\r\n"))


def get_us(bench: Bench, server: Server) -> float:
    """The median CPU time of the server per GET, including what it does between two of them."""
    def cpu_seconds() -> float:
        return sum(map(float, re.findall(r"used_cpu_(?:sys|user):(\S+)", server.ask("INFO", "cpu"))))

    count = round(bench.seconds * GETS_PER_SECOND)
    rounds = []
    with socket.create_connection(("127.0.0.1", server.port)) as connection:
        for _ in range(bench.rounds):
            before = cpu_seconds()
            for _ in range(count):
                connection.sendall(b"GET other\r\n")
                if connection.recv(100) != b"$-1\r\n":
                    raise RuntimeError("a GET beside held requests has failed")
                time.sleep(1 / GETS_PER_SECOND)
            rounds.append((cpu_seconds() - before) / count * 1e6)
    return statistics.median(rounds)


def measure(bench: Bench, row: Row) -> None:
    """Compares a GET before and after the row's clients have begun to wait."""
    options = ["--enable-debug-command", "yes"]
    if row.cause is lock_slot:
        options += ["--cluster-enabled", "yes", "--cluster-port", str(free_port())]
    with ExitStack() as stack:
        server = stack.enter_context(store_start(bench.tarn, SERVER_CORES, extra=options))
        stack.callback(server.process.kill)
        server.wait_until_loaded()
        row.cause(stack, server)
        alone = get_us(bench, server)
        for _ in range(row.clients):
            connect(stack, server, row.request)
        wait_until(lambda: len(re.findall("waiting-for=|cmd=wait ", server.ask("CLIENT", "LIST"))) >= row.clients,
                   "held requests")
        beside = get_us(bench, server)
        judged(bench, f"{row.name}: {beside:.0f} us beside held requests, of {alone:.0f} us", beside / alone, TARGET)


def run(bench: Bench) -> None:
    """All rows, or those of --rows."""
    print("\nheld: CPU time of a GET")
    for row in ROWS:
        if bench.wants_row(row.name):
            measure(bench, row)
