"""Reads at replicas: what `cluster-replica-reads lease` gives to reads of one hot key, and takes from writes.

One shard has a primary and two replicas, without `appendonly`. The value has 64 bytes.
"""

from __future__ import annotations

import contextlib
import os
import signal
import socket
import statistics
import time
from collections.abc import Callable, Iterator
from typing import BinaryIO

from elements import PIPELINE, encode
from server import Server, free_port, store_start
from streams import cpu_ns

MODES = ("stale", "lease")
VALUE = "v" * 64
GET = encode(["GET", "hot"])
SET = encode(["SET", "hot", VALUE])
CLIENTS = 20
BATCHES = 200
SINGLES = 200
PATIENCE_SECONDS = 60

Shard = list[Server]


def wait_for(is_there: Callable[[], bool]) -> None:
    """Returns once the function says yes. A server's error counts as no."""
    end = time.monotonic() + PATIENCE_SECONDS
    while time.monotonic() < end:
        with contextlib.suppress(RuntimeError):
            if is_there():
                return
        time.sleep(0.05)
    raise RuntimeError("the shard does not settle")


def join(replica: Server, primary: Server, bus_port: int) -> None:
    """Makes a new node a replica."""
    replica.ask("CLUSTER", "MEET", "127.0.0.1", str(primary.port), str(bus_port))
    wait_for(lambda: replica.ask("CLUSTER", "REPLICATE", primary.ask("CLUSTER", "MYID")) == "OK")
    wait_for(lambda: "master_link_status:up" in replica.ask("INFO", "replication"))


@contextlib.contextmanager
def shard_start(binary: str, *options: str) -> Iterator[Shard]:
    """The primary comes first."""
    ports = [free_port() for _ in range(3)]
    with contextlib.ExitStack() as stack:
        nodes = [stack.enter_context(store_start(binary, os.sched_getaffinity(0), extra=(
            "--cluster-enabled", "yes", "--cluster-port", str(port), *options))) for port in ports]
        nodes[0].ask("CLUSTER", "ADDSLOTSRANGE", "0", "16383")
        for node in nodes[1:]:
            join(node, nodes[0], ports[0])
        wait_for(lambda: nodes[0].ask("SET", "hot", VALUE) == "OK")
        wait_for(lambda: "lease" not in options or "leases_granted:2" in nodes[0].ask("INFO", "cluster"))
        yield nodes


def exchange(streams: list[BinaryIO], request: bytes, count: int) -> int:
    """Sends each connection so many requests, and returns how many of all were answered without an error."""
    for stream in streams:
        stream.write(request * count)
        stream.flush()
    served = 0
    for stream in streams:
        for _ in range(count):
            line = stream.readline()
            served += line[:1] != b"-"
            if line[:1] == b"$":
                stream.readline()
    return served


@contextlib.contextmanager
def clients(node: Server, count: int) -> Iterator[list[BinaryIO]]:
    """Connections that may read at a replica."""
    with contextlib.ExitStack() as stack:
        streams: list[BinaryIO] = []
        for _ in range(count):
            connection = stack.enter_context(socket.create_connection(("127.0.0.1", node.port)))
            streams.append(stack.enter_context(connection.makefile("rwb")))  # type: ignore[arg-type]
        exchange(streams, encode(["READONLY"]), 1)
        yield streams


def cpu_us(asked: Server, payers: Shard, request: bytes) -> float:
    """The processor time of these nodes for each pipelined request that was served."""
    with clients(asked, CLIENTS) as streams:
        before = sum(map(cpu_ns, payers))
        served = sum(exchange(streams, request, PIPELINE) for _ in range(BATCHES))
        return (sum(map(cpu_ns, payers)) - before) / served / 1000


def latency_us(node: Server, request: bytes, count: int = SINGLES) -> float:
    """The median time of requests that come one after the other."""
    times = []
    with clients(node, 1) as streams:
        for _ in range(count):
            began = time.perf_counter()
            exchange(streams, request, 1)
            times.append(time.perf_counter() - began)
    return statistics.median(times) * 1e6


def frozen_ms(nodes: Shard) -> float:
    """The time of the first write after a replica has frozen."""
    os.kill(nodes[1].pid, signal.SIGSTOP)
    try:
        return latency_us(nodes[0], SET, 1) / 1000
    finally:
        os.kill(nodes[1].pid, signal.SIGCONT)
        time.sleep(0.5)


ROWS: tuple[tuple[str, Callable[[Shard], float]], ...] = (
    ("GET at the primary: its CPU, us", lambda nodes: cpu_us(nodes[0], nodes[:1], GET)),
    ("GET at a replica: its CPU, us", lambda nodes: cpu_us(nodes[1], nodes[1:2], GET)),
    ("GET at a replica: primary's CPU, us", lambda nodes: cpu_us(nodes[1], nodes[:1], GET)),
    ("GET at a replica: latency, us", lambda nodes: latency_us(nodes[1], GET)),
    ("SET: primary's CPU, us", lambda nodes: cpu_us(nodes[0], nodes[:1], SET)),
    ("SET: latency, us", lambda nodes: latency_us(nodes[0], SET)),
    ("SET, a replica frozen: ms", frozen_ms),
)


def run(bench) -> None:  # type: ignore[no-untyped-def]
    """The table. The two shards are measured in turns."""
    print(f"\nreads at replicas\n{'':<38}{MODES[0]:>9}{MODES[1]:>9}", flush=True)
    options = ("--cluster-node-timeout", "5000", "--cluster-replica-reads")
    with shard_start(bench.tarn, *options, MODES[0]) as stale, shard_start(bench.tarn, *options, MODES[1]) as lease:
        for name, measure in ROWS:
            rounds = [(measure(stale), measure(lease)) for _ in range(bench.rounds)]
            print(f"{name:<38}" + "".join(f"{statistics.median(figures):>9.2f}" for figures in zip(*rounds)),
                  flush=True)
