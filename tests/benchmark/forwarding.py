"""`forwarding`: what the standalone port costs, against twemproxy and against one server."""

from __future__ import annotations

import os
import resource
import shutil
import socket
import statistics
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from typing import Any, NamedTuple

import failover
from peers import in_turns
from server import Server, free_port, store_start

Bench = Any  # benchmark.Bench, which imports this file

SERVER_CORES = {0}
ALL_CORES = {0, 1}
SHARDS = 3
SLOTS = 16384
KEYS = 100_000
SHARD_KEYS = ("b", "c", "a")    # one of each shard, in the order of the slots
PIPELINES = (1, 16)
PROXY_TARGET = 0.5
OWN_SHARD_TARGET = 1.03
NO_PORTS_TARGET = 1.01
KILL_TARGET_MS = 700
IDLE_CLIENTS = 10_000
IDLE_TARGET = 2.0
IDLE_SECONDS = 4                # until tunnels have closed and buffers are given back
LARGE_BYTES = 100 * 1024 * 1024
PROBES_PER_SECOND = 1000


class Way(NamedTuple):
    """A port for the load, and all processes that work for that port. It can stand for a server in Bench.load()."""

    port: int
    servers: Sequence[Server]

    @property
    def pid(self) -> int:
        """The process that has the port."""
        return self.servers[0].pid

    @property
    def process(self) -> Any:
        """The same process, for the text of an error."""
        return self.servers[0].process

    def cpu_seconds(self) -> float:
        """The processor time of all processes so far, by their clocks (clock_getcpuclockid(3))."""
        return sum(time.clock_gettime(~server.pid << 3 | 2) for server in self.servers)


def cluster_start(stack: ExitStack, binary: str, shards: int, has_ports: bool = True,
                  cores: set[int] | None = None) -> Way:
    """Primaries without replicas. The way leads to the first node's standalone port, or else to its own port."""
    ports = [free_port() for _ in range(shards)]
    buses = [free_port() for _ in range(shards)]
    nodes = [stack.enter_context(store_start(binary, cores or SERVER_CORES, extra=[
        "--cluster-enabled", "yes", "--cluster-port", str(bus), "--cluster-node-timeout", "15000",
        "--maxclients", str(2 * IDLE_CLIENTS), *(["--cluster-standalone-port", str(port)] if has_ports else [])]))
        for port, bus in zip(ports, buses)]
    for i, node in enumerate(nodes):
        node.wait_until_loaded()
        node.ask("CLUSTER", "ADDSLOTSRANGE", str(SLOTS * i // shards), str(SLOTS * (i + 1) // shards - 1))
    for node, bus in zip(nodes[1:], buses[1:]):
        nodes[0].ask("CLUSTER", "MEET", "127.0.0.1", str(node.port), str(bus))
    failover.wait_until("the cluster does not form",
                        lambda: all("cluster_state:ok" in node.ask("CLUSTER", "INFO") for node in nodes))
    return Way(ports[0] if has_ports else nodes[0].port, nodes)


def proxy_start(stack: ExitStack, bench: Bench, program: str) -> Way:
    """twemproxy with its default settings, before three servers."""
    servers = [stack.enter_context(store_start(bench.redis, SERVER_CORES)) for _ in range(SHARDS)]
    port = free_port()
    path = os.path.join(bench.directory, "nutcracker.yml")
    with open(path, "w", encoding="utf-8") as file:
        file.write(f"pool:\n  listen: 127.0.0.1:{port}\n  redis: true\n  servers:\n"
                   + "".join(f"    - 127.0.0.1:{server.port}:1\n" for server in servers))
    proxy = stack.enter_context(Server([program, "-c", path, "-a", "127.0.0.1", "-s", str(free_port())],
                                       port, SERVER_CORES))
    return Way(port, [proxy, *servers])


def report(bench: Bench, name: str, ours: list[float], theirs: list[float], target: float | None) -> None:
    """Prints the medians over the rounds, and the median of the rounds' ratios."""
    ratio = statistics.median(one / other for one, other in zip(ours, theirs))
    print(f"{name:<28}{statistics.median(ours):>10.2f}{statistics.median(theirs):>10.2f}{ratio:>8.2f}"
          + (f"{target:>8.2f} {bench.judge(name, ratio, target)}" if target else ""), flush=True)


def compare(bench: Bench, name: str, ways: list[Way], target: float) -> None:
    """The processor time per GET of the first way against the second one, in turns."""
    for way in ways:
        bench.fill(way, "--command", "set", "--keys", KEYS)
    for pipeline in PIPELINES:
        times: dict[int, list[float]] = {way.port: [] for way in ways}
        for number in range(bench.rounds):
            for way in in_turns(ways, number):
                before = way.cpu_seconds()
                commands = bench.load(way, "--command", "get", "--keys", KEYS, "--pipeline", pipeline, "--warmup", 0,
                                      "--seconds", bench.seconds, "--seed", number + 1)["commands"]
                times[way.port].append((way.cpu_seconds() - before) * 1e6 / commands)
        report(bench, f"{name}-get{pipeline}", times[ways[0].port], times[ways[1].port], target)


def proxy_row(bench: Bench, stack: ExitStack) -> None:
    """Three shards and one front, against twemproxy and three servers."""
    program = shutil.which("nutcracker", path=os.environ["PATH"] + ":/usr/sbin")
    if program is None:
        print("proxy: left out, since nutcracker is not installed")
        return
    compare(bench, "proxy", [cluster_start(stack, bench.tarn, SHARDS), proxy_start(stack, bench, program)],
            PROXY_TARGET)


def own_shard_row(bench: Bench, stack: ExitStack) -> None:
    """The two ports of one node that has all slots."""
    front = cluster_start(stack, bench.tarn, 1)
    compare(bench, "own-shard", [front, Way(front.servers[0].port, front.servers)], OWN_SHARD_TARGET)


def no_ports_row(bench: Bench, stack: ExitStack) -> None:
    """A node without a standalone port, against the server of --before."""
    if bench.options.before:
        compare(bench, "no-ports", [cluster_start(stack, binary, 1, has_ports=False)
                                    for binary in (bench.tarn, bench.options.before)], NO_PORTS_TARGET)


def memory_of(way: Way) -> tuple[int, int]:
    """used_memory and the resident set, of all processes together."""
    return (sum(int(server.ask("INFO", "memory").partition("used_memory:")[2].split()[0]) for server in way.servers),
            sum(server.rss_bytes() for server in way.servers))


def idle_bytes(way: Way) -> list[float]:
    """What both figures of memory_of() grow by for each idle client that has read a key of each shard."""
    request = b"".join(failover.encode("GET", key) for key in SHARD_KEYS)
    before = memory_of(way)
    with ExitStack() as clients:
        for _ in range(IDLE_CLIENTS):
            client = clients.enter_context(socket.create_connection(("127.0.0.1", way.port)))
            client.sendall(request)
            if client.recv(len(b"$-1\r\n") * SHARDS, socket.MSG_WAITALL) != b"$-1\r\n" * SHARDS:
                raise RuntimeError("an idle client was not served")
        time.sleep(IDLE_SECONDS)
        return [(now - then) / IDLE_CLIENTS for now, then in zip(memory_of(way), before)]


def single_start(stack: ExitStack, bench: Bench) -> Way:
    """One tarn-server that is in no cluster."""
    server = stack.enter_context(store_start(bench.tarn, ALL_CORES, extra=["--maxclients", str(2 * IDLE_CLIENTS)]))
    server.wait_until_loaded()
    return Way(server.port, [server])


def idle_row(bench: Bench, stack: ExitStack) -> None:
    """Bytes for each idle client, against one server."""
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    ours = idle_bytes(cluster_start(stack, bench.tarn, SHARDS, cores=ALL_CORES))
    theirs = idle_bytes(single_start(stack, bench))
    for name, one, other in zip(("idle-used-bytes", "idle-resident-bytes"), ours, theirs):
        report(bench, name, [one], [other], IDLE_TARGET)


@contextmanager
def large_client(way: Way, reads: bool) -> Iterator[None]:
    """A client that writes and reads a large value again and again, or asks for it once and never reads it."""
    value = bytes(LARGE_BYTES)
    ends = threading.Event()
    with socket.create_connection(("127.0.0.1", way.port)) as client, client.makefile("rb") as replies:
        def exchange(reads_value: bool) -> None:
            client.sendall(b"*3\r\n$3\r\nSET\r\n$1\r\na\r\n$%d\r\n" % LARGE_BYTES)
            client.sendall(value)
            client.sendall(b"\r\n" + failover.encode("GET", "a"))
            replies.readline()
            replies.readline()
            replies.read(LARGE_BYTES + 2 if reads_value else 0)

        def repeat() -> None:
            while reads and not ends.is_set():
                exchange(True)
        exchange(reads)
        thread = threading.Thread(target=repeat)
        thread.start()
        try:
            yield
        finally:
            ends.set()
            thread.join()


def delay_row(bench: Bench, stack: ExitStack) -> None:
    """The latency of other clients in ms, against one server: alone, beside a client that does not read, and beside
    a client with large values. Two thirds of their requests are forwarded."""
    ways = [cluster_start(stack, bench.tarn, SHARDS, cores=ALL_CORES), single_start(stack, bench)]
    for way in ways:
        bench.fill(way, "--command", "set", "--keys", KEYS)
    for name in ("quiet", "slow", "large"):
        runs: dict[int, list[dict[str, float]]] = {way.port: [] for way in ways}
        for number in range(bench.rounds):
            for way in in_turns(ways, number):
                with ExitStack() as beside:
                    if name != "quiet":
                        beside.enter_context(large_client(way, reads=name == "large"))
                    runs[way.port].append(bench.load(way, "--command", "get", "--keys", KEYS, "--connections", 4,
                                                     "--rate", PROBES_PER_SECOND, "--seconds", bench.seconds))
        for figure in ("p50", "p99", "max"):
            ours, theirs = ([one[f"{figure}_us"] / 1000 for one in runs[way.port]] for way in ways)
            report(bench, f"delay-{name}-{figure}-ms", ours, theirs, None)


def kill_row(bench: Bench, stack: ExitStack) -> None:
    """The longest time without a confirmed write for a client of another shard's node, when a primary is killed."""
    nodes, ports = [], {}
    for _ in range(failover.NODES):
        port = free_port()
        nodes.append(failover.Node(bench.tarn, ["--cluster-standalone-port", str(port)]))
        stack.callback(nodes[-1].remove)
        ports[nodes[-1]] = port
    failover.create(nodes)
    gaps, errors = [], set()
    for _ in range(2 * bench.rounds):
        shard = failover.settled_shard(nodes)
        front = next(node for node in nodes if node not in shard)
        gap, seen = failover.longest_gap([Way(ports[front], [])], shard[0].kill)
        gaps.append(gap)
        errors |= seen
        shard[0].start()
    median = statistics.median(gaps)
    print(f"{'kill-median-ms':<28}{median:>10.0f}{'':>18}{KILL_TARGET_MS:>8} "
          f"{bench.judge('kill-median-ms', median, KILL_TARGET_MS)}; longest {max(gaps):.0f}, "
          f"errors: {' '.join(sorted(errors)) or 'none'}", flush=True)


ROWS: dict[str, Callable[[Bench, ExitStack], None]] = {
    "proxy": proxy_row, "own-shard": own_shard_row, "no-ports": no_ports_row, "idle": idle_row, "delay": delay_row,
    "kill": kill_row}


def run(bench: Bench) -> None:
    """All rows, or those of --rows."""
    print("\nthe standalone port; get: CPU of all processes per command, microseconds\n"
          f"{'':<28}{'tarn':>10}{'other':>10}{'ratio':>8}{'target':>8}", flush=True)
    for name, row in ROWS.items():
        if bench.wants_row(name):
            with ExitStack() as stack:
                row(bench, stack)
