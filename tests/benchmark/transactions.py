"""`transactions`: what requests over several shards cost at the standalone port."""

from __future__ import annotations

import os
import shutil
import socket
import statistics
import threading
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack, suppress
from typing import Any, NamedTuple

import failover
from forwarding import ALL_CORES, KEYS, SERVER_CORES, SHARD_KEYS, SHARDS, Bench, Way, proxy_start, report
from peers import in_turns
from server import free_port

VALUE = "v" * 64
KEY = "key:000#"    # as the load generator's parts name keys
SET = f"SET {KEY} {VALUE}"
GET = f"GET {KEY}"
MULTI = f"MULTI;{SET};{SET};EXEC"
MGET = "MGET" + f" {KEY}" * 10
# The front is the first shard's primary, so the first two keys of a request are forwarded.
OTHER_SHARDS = ("--parts", SHARDS, "--part", 1, "--parts-by-key")

MULTI_LATENCY_TARGET = 5
MULTI_CPU_TARGET = 8
MGET_LATENCY_TARGET = 2.5
RELAXED_TARGET = 0.3
ONE_SHARD_TARGET = 1.02
KILL_TARGET_MS = 1500
KILL_WRITERS = 4


class Load(NamedTuple):
    """A way, and the load generator's arguments."""

    way: Way
    arguments: Sequence[object]


class Cluster:
    """Three shards with a replica each, with the default settings. The first nodes are the primaries."""

    def __init__(self, stack: ExitStack, binary: str, *options: str) -> None:
        self.ports = [free_port() for _ in range(failover.NODES)]
        self.nodes: list[Any] = []
        for port in self.ports:
            self.nodes.append(failover.Node(binary, ["--cluster-standalone-port", str(port), *options]))
            stack.callback(self.nodes[-1].remove)
        failover.create(self.nodes)
        failover.wait_until("the replicas do not follow", lambda: all(node.is_synced() for node in self.nodes[SHARDS:]))
        time.sleep(failover.SETTLE_SECONDS)

    def way(self, bench: Bench, cores: set[int]) -> Way:
        """The first node's standalone port. Moves all nodes to these cores, and fills the cluster."""
        for node in self.nodes:
            node.pid = node.process.pid
            for thread in os.listdir(f"/proc/{node.pid}/task"):
                os.sched_setaffinity(int(thread), cores)
        way = Way(self.ports[0], self.nodes)
        bench.fill(way, "--command", "set", "--keys", KEYS)
        return way


def compare(bench: Bench, name: str, loads: list[Load], target: float) -> None:
    """The first load against the second one, in turns: the median latency of a lone client if the name says so, and
    else the processor time of all processes per request."""
    is_latency = name.endswith("latency")
    figures: list[list[float]] = [[], []]
    for number in range(bench.rounds):
        for index in in_turns([0, 1], number):
            way, arguments = loads[index]
            before = way.cpu_seconds()
            result = bench.load(way, "--keys", KEYS, "--warmup", 0, "--seconds", bench.seconds, "--seed", number + 1,
                                *(("--connections", 1) if is_latency else ()), *arguments)
            cpu_us = (way.cpu_seconds() - before) * 1e6 / result["commands"]
            figures[index].append(result["p50_us"] if is_latency else cpu_us)
    report(bench, name, figures[0], figures[1], target)


def strict_row(bench: Bench, stack: ExitStack) -> None:
    """Atomic requests over shards, against a forwarded request for one key."""
    way = Cluster(stack, bench.tarn).way(bench, ALL_CORES)
    for name, words, single, target in (("multi-latency", MULTI, SET, MULTI_LATENCY_TARGET),
                                        ("multi-cpu", MULTI, SET, MULTI_CPU_TARGET),
                                        ("mget-latency", MGET, GET, MGET_LATENCY_TARGET)):
        compare(bench, name, [Load(way, ("--words", one, *OTHER_SHARDS)) for one in (words, single)], target)


def relaxed_row(bench: Bench, stack: ExitStack) -> None:
    """A relaxed front, against twemproxy and three servers."""
    program = shutil.which("nutcracker", path=os.environ["PATH"] + ":/usr/sbin")
    if program is None:
        print("relaxed: left out, since nutcracker is not installed")
        return
    ways = [Cluster(stack, bench.tarn, "--cluster-relaxed", "yes").way(bench, SERVER_CORES),
            proxy_start(stack, bench, program)]
    bench.fill(ways[1], "--command", "set", "--keys", KEYS)
    for name, arguments in (("relaxed-mget", ("--words", MGET)), ("relaxed-get16", ("--words", GET, "--pipeline", 16))):
        compare(bench, name, [Load(way, arguments) for way in ways], RELAXED_TARGET)


def one_shard_row(bench: Bench, stack: ExitStack) -> None:
    """Forwarded requests for one key, against the server of --before."""
    if bench.options.before:
        ways = [Cluster(stack, binary).way(bench, SERVER_CORES) for binary in (bench.tarn, bench.options.before)]
        for name, words in (("one-shard-get16", GET), ("one-shard-set16", SET)):
            arguments = ("--words", words, "--pipeline", 16, *OTHER_SHARDS)
            compare(bench, name, [Load(way, arguments) for way in ways], ONE_SHARD_TARGET)


def write_all_shards(port: int, ends: threading.Event) -> None:
    """Sends one MSET over all shards after the other, until the event is set. A closed connection is made anew."""
    request = failover.encode("MSET", *(word for key in SHARD_KEYS for word in (key, "1")))
    while not ends.is_set():
        with suppress(OSError), socket.create_connection(("127.0.0.1", port)) as client:
            client.sendall(request)
            while client.recv(4096) and not ends.is_set():
                client.sendall(request)


def time_until_free(port: int, primary: Any) -> float:
    """Kills the primary while transactions run. Returns the milliseconds until all of their keys can be read."""
    ends = threading.Event()
    writers = [threading.Thread(target=write_all_shards, args=(port, ends)) for _ in range(KILL_WRITERS)]
    for writer in writers:
        writer.start()
    try:
        time.sleep(failover.SETTLE_SECONDS)
        killed = time.monotonic()
        primary.kill()
        with socket.create_connection(("127.0.0.1", port)) as client:
            client.sendall(failover.encode("MGET", *SHARD_KEYS))
            if not client.recv(4096).startswith(b"*"):
                raise RuntimeError("the slots of a transaction stay pinned")
        return (time.monotonic() - killed) * 1000
    finally:
        ends.set()
        for writer in writers:
            writer.join()


def kill_row(bench: Bench, stack: ExitStack) -> None:
    """The time for which slots stay pinned when the decider's primary is killed. The shard with the lowest id decides."""
    cluster = Cluster(stack, bench.tarn)
    nodes = sorted(cluster.nodes, key=lambda node: node.ask("CLUSTER", "MYSHARDID"))
    times = []
    for _ in range(2 * bench.rounds):
        primary, _ = failover.settled_shard(nodes)
        times.append(time_until_free(cluster.ports[cluster.nodes.index(nodes[-1])], primary))
        primary.start()
    print(f"{'kill-longest-ms':<28}{max(times):>10.0f}{'':>18}{KILL_TARGET_MS:>8} "
          f"{bench.judge('kill-longest-ms', max(times), KILL_TARGET_MS)}; median {statistics.median(times):.0f}",
          flush=True)


ROWS: dict[str, Callable[[Bench, ExitStack], None]] = {
    "strict": strict_row, "relaxed": relaxed_row, "one-shard": one_shard_row, "kill": kill_row}


def run(bench: Bench) -> None:
    """All rows, or those of --rows."""
    print("\nrequests over shards; microseconds of latency, or of CPU of all processes per request\n"
          f"{'':<28}{'tarn':>10}{'other':>10}{'ratio':>8}{'target':>8}", flush=True)
    for name, row in ROWS.items():
        if bench.wants_row(name):
            with ExitStack() as stack:
                row(bench, stack)
