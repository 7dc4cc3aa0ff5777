"""`pipelines`: long pipelines at the standalone port of three shards with a replica each.

The single client encodes its requests before the clock starts, and checks the replies after it stops. So the measured
time is that of the servers and the kernel.
"""

from __future__ import annotations

import random
import socket
import statistics
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack
from typing import Any, NamedTuple

from failover import encode, wait_until
from forwarding import ALL_CORES, SHARDS, SLOTS, Way, report
from peers import in_turns
from relay import Relay
from server import Server, free_port, store_start

Bench = Any  # benchmark.Bench, which imports this file

DELAY_MS = 20.0
KEYS = 10_000
KEYS_PER_PIPELINE = 1000
MGET_KEYS = 10
VALUE = "v" * 64
UNSHARDED = 1
REPLY_SECONDS_MAX = 120
CLIENTS = 50
CLIENTS_TARGET = 1.03   # "no slower", with an allowance for noise
CLIENT_ROWS = {f"clients-{command}{depth}": (command, depth) for command in ("get", "set") for depth in (1, 16, 1000)}


class Row(NamedTuple):
    """A pipeline of one client, and its targets."""

    command: str
    ratio_target: float | None
    round_trips_target: float | None
    is_relaxed: bool = False
    database: int = 0


ROWS = {
    "get": Row("GET", 4, 10),
    "mget": Row("MGET", 4, 10),
    "publish": Row("PUBLISH", 4, 10),
    "set": Row("SET", None, None),
    "get-relaxed": Row("GET", 2, 5, is_relaxed=True),
    "set-relaxed": Row("SET", 3, 5, is_relaxed=True),
    "get-unsharded": Row("GET", 2, 5, database=UNSHARDED),
    "set-unsharded": Row("SET", 3, 5, database=UNSHARDED),
}


def pipeline_encode(command: str, numbers: list[int]) -> tuple[bytes, bytes]:
    """Returns the requests for the keys or channels with these numbers, and the expected replies."""
    names = [f"key:{number:012}" for number in numbers]
    bulk = f"${len(VALUE)}\r\n{VALUE}\r\n".encode()
    if command == "MGET":
        requests = [encode(command, *names[i:i + MGET_KEYS]) for i in range(0, len(names), MGET_KEYS)]
        return b"".join(requests), encode(*[VALUE] * MGET_KEYS) * len(requests)
    if command == "GET":
        return b"".join(encode(command, name) for name in names), bulk * len(names)
    reply = b"+OK\r\n" if command == "SET" else b":0\r\n"
    return b"".join(encode(command, name, VALUE) for name in names), reply * len(names)


def exchange(client: socket.socket, requests: bytes, expected: bytes) -> float:
    """Sends the requests at once, and returns the seconds until the last reply. Fails on unexpected replies."""
    replies = memoryview(bytearray(len(expected)))
    size = 0
    began = time.perf_counter()
    try:
        client.sendall(requests)
        while size < len(expected) and (count := client.recv_into(replies[size:])):
            size += count
    except OSError as error:
        raise RuntimeError(f"a pipeline failed ({error}) after the replies {bytes(replies[:size][-200:])!r}") from error
    seconds = time.perf_counter() - began
    if replies.tobytes() != expected:
        first = next(i for i, byte in enumerate(expected) if replies[i] != byte)
        raise RuntimeError(f"unexpected reply at byte {first} of a pipeline: {bytes(replies[first:size][:200])!r}")
    return seconds


def connect(port: int, database: int, is_relaxed: bool) -> socket.socket:
    """Opens a client connection with this database and order."""
    client = socket.create_connection(("127.0.0.1", port), REPLY_SECONDS_MAX)
    client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    exchange(client, encode("SELECT", str(database)), b"+OK\r\n")
    if is_relaxed:
        exchange(client, encode("CLIENT", "RELAXED", "ON"), b"+OK\r\n")
    return client


def fill(bench: Bench, port: int, is_tarn: bool) -> None:
    """Creates all keys in both databases."""
    numbers = range(bench.keys or KEYS)
    for database in (0, UNSHARDED):
        with connect(port, database, is_relaxed=is_tarn) as client:
            for first in numbers[::KEYS_PER_PIPELINE]:
                exchange(client, *pipeline_encode("SET", list(numbers[first:first + KEYS_PER_PIPELINE])))


def cluster_start(bench: Bench, stack: ExitStack, binary: str, announce: Callable[[int], int] = int) -> Way:
    """Starts and fills a cluster. `announce` maps a node's port to the port that the other nodes connect to.

    The entry node is the first primary, and the last primary has the unsharded databases. The only tuned setting is
    the node timeout, which prevents failovers on a saturated machine."""
    nodes: list[Server] = []
    entry_ports = []
    for number in range(2 * SHARDS):
        port, bus = free_port(), free_port()
        announced = str(announce(port)), str(announce(bus))
        entry_ports.append(free_port())
        directory = tempfile.mkdtemp(prefix="tarn-benchmark-")
        node = stack.enter_context(Server([
            binary, "--bind", "127.0.0.1", "--port", str(port), "--dir", directory, "--cluster-enabled", "yes",
            "--cluster-port", str(bus), "--cluster-announce-port", announced[0],
            "--cluster-announce-bus-port", announced[1], "--cluster-standalone-port", str(entry_ports[-1]),
            "--cluster-node-timeout", "15000"], port, ALL_CORES, directory))
        stack.callback(node.process.kill)
        node.wait_until_loaded()
        if number < SHARDS:
            node.ask("CLUSTER", "ADDSLOTSRANGE", str(SLOTS * number // SHARDS), str(SLOTS * (number + 1) // SHARDS - 1))
        if nodes:
            nodes[0].ask("CLUSTER", "MEET", "127.0.0.1", *announced)
        nodes.append(node)
    wait_until("the cluster did not form",
               lambda: all("cluster_state:ok" in node.ask("CLUSTER", "INFO") for node in nodes))
    for primary, replica in zip(nodes, nodes[SHARDS:]):
        replica.ask("CLUSTER", "REPLICATE", primary.ask("CLUSTER", "MYID"))
    wait_until("the replicas did not sync",
               lambda: all("master_link_status:up" in node.ask("INFO", "replication") for node in nodes[SHARDS:]))
    fill(bench, entry_ports[0], is_tarn=True)
    return Way(entry_ports[0], nodes)


def pipeline_seconds(bench: Bench, port: int, row: Row, seconds: float) -> float:
    """Repeats the row's pipeline for `seconds`, at least once, and returns its median duration."""
    generator = random.Random(1)
    numbers = range(bench.keys or KEYS)
    durations: list[float] = []
    with connect(port, row.database, row.is_relaxed) as client:
        # A short pipeline opens the links between the nodes.
        exchange(client, *pipeline_encode(row.command, generator.choices(numbers, k=2 * MGET_KEYS)))
        deadline = time.monotonic() + seconds
        while not durations or time.monotonic() < deadline:
            keys = generator.choices(numbers, k=KEYS_PER_PIPELINE)
            durations.append(exchange(client, *pipeline_encode(row.command, keys)))
    return statistics.median(durations)


def time_table(bench: Bench, stack: ExitStack, names: list[str]) -> None:
    """Compares the duration of each pipeline with that on a single Redis server."""
    print(f"\none client on loopback, milliseconds per pipeline of {KEYS_PER_PIPELINE} keys\n"
          f"{'':<28}{'tarn':>10}{'redis':>10}{'ratio':>8}{'target':>8}", flush=True)
    tarn = cluster_start(bench, stack, bench.tarn)
    redis = stack.enter_context(store_start(bench.redis, ALL_CORES, extra=["--bind", "127.0.0.1"]))
    fill(bench, redis.port, is_tarn=False)
    for name in names:
        row = ROWS[name.removeprefix("time-")]
        times: dict[int, list[float]] = {tarn.port: [], redis.port: []}
        for number in range(bench.rounds):
            for port, variant in in_turns([(tarn.port, row), (redis.port, row._replace(is_relaxed=False))], number):
                times[port].append(1000 * pipeline_seconds(bench, port, variant, bench.seconds / 4))
        report(bench, name, times[tarn.port], times[redis.port], row.ratio_target)


def round_trips_table(bench: Bench, stack: ExitStack, names: list[str]) -> None:
    """Delays forwarding, replication and the cluster bus, and divides each pipeline's duration by that delay."""
    print(f"\none client, with a round trip of {bench.options.delay:g} ms between nodes\n"
          f"{'':<28}{'ms':>10}{'round trips':>18}{'target':>8}", flush=True)
    relay = stack.enter_context(Relay())
    tarn = cluster_start(bench, stack, bench.tarn, relay.add)
    relay.round_trip_seconds = bench.options.delay / 1000
    for name in names:
        row = ROWS[name.removeprefix("trips-")]
        seconds = pipeline_seconds(bench, tarn.port, row, bench.seconds)
        trips, target = seconds / relay.round_trip_seconds, row.round_trips_target
        print(f"{name:<28}{seconds * 1000:>10.1f}{trips:>18.1f}"
              + (f"{target:>8} {bench.judge(name, trips, target)}" if target else ""), flush=True)


def clients_table(bench: Bench, stack: ExitStack, names: list[str]) -> None:
    """Compares elapsed time and CPU time per command with the server of --before, in strict order."""
    if not bench.options.before:
        print("\nclients-*: skipped, because --before does not name a server to compare with")
        return
    print(f"\n{CLIENTS} clients, microseconds per command: elapsed, and CPU time of all nodes\n"
          f"{'':<28}{'tarn':>10}{'before':>10}{'ratio':>8}{'target':>8}", flush=True)
    ways = [cluster_start(bench, stack, binary) for binary in (bench.tarn, bench.options.before)]
    for name in names:
        command, depth = CLIENT_ROWS[name]
        elapsed: list[list[float]] = [[], []]
        cpu: list[list[float]] = [[], []]
        for number in range(bench.rounds):
            for index in in_turns([0, 1], number):
                before = ways[index].cpu_seconds()
                result = bench.load(ways[index], "--command", command, "--size", len(VALUE), "--pipeline", depth,
                                    "--keys", bench.keys or KEYS, "--connections", CLIENTS, "--warmup", 0,
                                    "--seconds", bench.seconds / 2, "--seed", number + 1, core=-1)
                cpu[index].append((ways[index].cpu_seconds() - before) * 1e6 / result["sent"])
                elapsed[index].append(1e6 / result["per_second"])
        report(bench, name, elapsed[0], elapsed[1], CLIENTS_TARGET)
        report(bench, f"{name}, CPU", cpu[0], cpu[1], None)


def run(bench: Bench) -> None:
    """Runs all rows, or those of --rows. Each table has its own servers."""
    for table, names in ((time_table, [f"time-{name}" for name in ROWS]),
                         (round_trips_table, [f"trips-{name}" for name in ROWS]), (clients_table, list(CLIENT_ROWS))):
        if wanted := [name for name in names if bench.wants_row(name)]:
            with ExitStack() as stack:
                table(bench, stack, wanted)
