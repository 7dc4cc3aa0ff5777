"""`overload`: a three-node cluster with TLS during and after three times its capacity. See README.md."""

from __future__ import annotations

import json
import math
import os
import resource
import socket
import ssl
import statistics
import subprocess
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import NamedTuple

from peers import Bench
from server import Refused, Server, free_port

TOOL = Path(__file__).resolve().parents[2] / "utils" / "tarn-cluster"
SERVER_CORES, LOAD_CORES = {min(os.sched_getaffinity(0))}, {max(os.sched_getaffinity(0))}
PASSWORD = "benchmark"
NODES, CLIENTS, MAXCLIENTS = 3, 600, 10000
NORMAL_LOAD, OVERLOAD = 0.4, 3.0    # multiples of the capacity
SECONDS, QUICK_SECONDS = 60, 8
START_SECONDS_MAX = 30
RECOVERY_SECONDS_TARGET = 5
NORMAL_P99_US_MIN = 5000            # lower latencies are within the noise of a virtual machine
NORMAL_INTERVALS = 4                # consecutive normal intervals that count as recovery
STATUS_PAUSE_SECONDS = 2


class Row(NamedTuple):
    """Where the clients connect, and whether `maxclients` is too low for them during the overload."""

    uses_standalone_ports: bool
    is_limited: bool


ROWS = {"standalone": Row(True, False), "standalone-maxclients": Row(True, True),
        "primary": Row(False, False), "primary-maxclients": Row(False, True)}
Interval = dict[str, int]           # one line of overload_load.c


class Node:
    """A server with the options of the README, and a connection that stays open during the overload."""

    def __init__(self, stack: ExitStack, bench: Bench, ports: list[int], peers: str) -> None:
        self.port, bus_port, self.standalone_port, metrics_port = ports
        directory = tempfile.mkdtemp(dir=bench.directory)
        self.certificate = f"{bench.directory}/overload.crt"
        options = {
            "cluster-peers": peers, "cluster-secret": PASSWORD * 4, "requirepass": PASSWORD, "bind": "127.0.0.1",
            "write-quorum": 2, "maxmemory": "25%", "metrics-port": metrics_port, "dir": directory, "port": 0,
            "tls-port": self.port, "cluster-port": bus_port, "cluster-standalone-tls-port": self.standalone_port,
            "tls-cluster": "yes", "tls-replication": "yes", "tls-auth-clients": "no", "tls-cert-file": self.certificate,
            "tls-ca-cert-file": self.certificate, "tls-key-file": f"{bench.directory}/overload.key"}
        config = Path(directory, "tarn.conf")
        config.write_text("".join(f"{name} {value}\n" for name, value in options.items()), encoding="utf-8")
        self.server = stack.enter_context(Server([bench.tarn, str(config)], self.port, SERVER_CORES, directory))
        stack.callback(self.server.process.kill)
        plain = socket.create_connection(("127.0.0.1", self.port), START_SECONDS_MAX)
        with ssl.create_default_context(cafile=self.certificate).wrap_socket(plain, server_hostname="localhost") as secure:
            self._stream = stack.enter_context(secure.makefile("rwb"))

    def ask(self, command: str) -> str:
        """Returns the simple or bulk reply to an inline command."""
        self._stream.write(f"{command}\r\n".encode())
        self._stream.flush()
        line = self._stream.readline().decode().strip()
        if line[:1] in ("", "-"):
            raise Refused(f"{command}: {line or 'the connection was closed'}")
        return self._stream.read(int(line[1:]) + 2).decode() if line[0] == "$" else line[1:]

    def epoch(self) -> int:
        """Returns the cluster's epoch, which each failover raises."""
        return int(self.ask("CLUSTER INFO").partition("cluster_current_epoch:")[2].split()[0])

    def log(self) -> bytes:
        """Returns the server log."""
        return Path(f"/proc/self/fd/{self.server.output.fileno()}").read_bytes()


def start_cluster(stack: ExitStack, bench: Bench) -> list[Node]:
    """Returns the nodes, with the primary first, once both replicas are online."""
    unique: set[int] = set()
    while len(unique) < 4 * NODES:
        unique.add(free_port())
    ports = [sorted(unique)[index::NODES] for index in range(NODES)]
    peers = " ".join(f"127.0.0.1:{own[0]}@{own[1]}" for own in ports)
    nodes = [Node(stack, bench, own, peers) for own in ports]
    deadline = time.monotonic() + START_SECONDS_MAX
    while time.monotonic() < deadline:
        with suppress(Refused):
            for node in nodes:
                node.ask(f"AUTH {PASSWORD}")
            for node in nodes:
                if node.ask("INFO replication").count("state=online") == NODES - 1:
                    return [node, *(other for other in nodes if other is not node)]
        time.sleep(0.1)
    raise RuntimeError("the cluster did not form")


class Load:
    """The running clients, and everything that they have reported."""

    def __init__(self, stack: ExitStack, binary: str, ports: list[int]) -> None:
        self.process = stack.enter_context(subprocess.Popen(    # pylint: disable=consider-using-with
            [binary, str(CLIENTS), PASSWORD, *map(str, ports)], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
            env={**os.environ, "OPENSSL_CONF": os.devnull}))     # A system's openssl.cnf may prefer a slow curve.
        os.sched_setaffinity(self.process.pid, LOAD_CORES)
        self.intervals: list[Interval] = []

    def set_rate(self, per_second: float) -> None:
        """Offers this many requests per second from now on. 0 is a closed loop."""
        print(per_second, file=self.process.stdin, flush=True)

    def observe(self, seconds: float = 0) -> list[Interval]:
        """Returns the intervals that end within this time, and the next one."""
        assert self.process.stdout
        first, end_us = len(self.intervals), (time.monotonic() + seconds) * 1e6
        for line in self.process.stdout:
            self.intervals.append(json.loads(line))
            if self.intervals[-1]["end_us"] >= end_us:
                return self.intervals[first:]
        raise RuntimeError("the load generator has failed")

    def capacity(self, seconds: float) -> float:
        """Connects all clients, and returns their requests per second in a closed loop."""
        self.set_rate(CLIENTS)
        deadline = time.monotonic() + START_SECONDS_MAX
        while self.observe()[-1]["disconnected"]:
            if time.monotonic() > deadline:
                raise RuntimeError("the clients cannot connect")
        self.set_rate(0)
        return rate(self.observe(seconds), "answered")

    def recovery_seconds(self, p99_us_max: float, seconds_max: float) -> float:
        """Returns the time until all clients are connected and their latency stays normal, or infinity."""
        start_us = abnormal_us = self.intervals[-1]["end_us"]
        streak = 0
        while streak < NORMAL_INTERVALS:
            for interval in self.observe():
                streak += 1
                if interval["disconnected"] or not interval["answered"] or interval["p99_us"] > p99_us_max:
                    streak, abnormal_us = 0, interval["end_us"]
            if abnormal_us - start_us > seconds_max * 1e6:
                return math.inf
        return (abnormal_us - start_us) / 1e6


def rate(intervals: list[Interval], name: str) -> float:
    """Returns a count per second, from the end of the first interval."""
    return sum(each[name] for each in intervals[1:]) * 1e6 / (intervals[-1]["end_us"] - intervals[0]["end_us"])


def poll_status(nodes: list[Node], stop: threading.Event) -> list[float]:
    """Runs `tarn-cluster status` at each node in turn. Returns the durations; infinity if a node did not answer."""
    os.sched_setaffinity(0, LOAD_CORES)
    durations: list[float] = []
    while not stop.wait(STATUS_PAUSE_SECONDS):
        node, start = nodes[len(durations) % NODES], time.monotonic()
        result = subprocess.run([str(TOOL), "status", "--json", "--node", str(node.port), "--cacert", node.certificate],
                                env={**os.environ, "REDISCLI_AUTH": PASSWORD}, capture_output=True, text=True, check=False)
        problems = [result.stderr.strip()] if result.returncode else [
            member["problem"] for member in json.loads(result.stdout)["members"] if member["problem"]]
        durations.append(math.inf if problems else time.monotonic() - start)
        for problem in problems:
            print(f"  status failed: {problem}")
    return durations


def show(label: str, value: str, verdict: str = "") -> None:
    """Prints one result."""
    print(f"  {label:<48}{value:>12} {verdict}".rstrip(), flush=True)


def show_load(intervals: list[Interval], capacity: float) -> None:
    """Prints what the clients did during the overload."""
    for label, name in (("due", "due"), ("sent, including retries", "sent"), ("answered", "answered")):
        show(f"requests {label}, of capacity", f"{rate(intervals, name) / capacity:.2f}")
    for label, name in (("connection attempts", "connects"), ("logins", "logins"), ("timeouts", "timeouts"),
                        ("errors and disconnects", "failures")):
        show(f"{label} per second", f"{rate(intervals, name):.0f}")
    cpu_us, elapsed_us = (intervals[-1][name] - intervals[0][name] for name in ("cpu_us", "end_us"))
    show("CPU utilization of the load generator", f"{cpu_us / elapsed_us:.2f}")


def measure(stack: ExitStack, bench: Bench, name: str, binary: str) -> None:
    """Runs one row on a new cluster."""
    seconds = max(bench.options.seconds or (QUICK_SECONDS if bench.quick else SECONDS), 2 * STATUS_PAUSE_SECONDS)
    nodes = start_cluster(stack, bench)
    ports = [node.standalone_port for node in nodes] if ROWS[name].uses_standalone_ports else [nodes[0].port]
    load = Load(stack, binary, ports)
    capacity = load.capacity(max(seconds / 12, 1.5))
    show("capacity, requests per second", f"{capacity:.0f}")
    load.set_rate(NORMAL_LOAD * capacity)
    # The first intervals still contain the queues of the closed loop.
    before_us = [each["p99_us"] for each in load.observe(max(seconds / 12, 2))[NORMAL_INTERVALS:]]
    normal_us = statistics.median(before_us)
    show(f"p99 at {NORMAL_LOAD} of capacity, ms", f"{normal_us / 1000:.1f}")
    epoch = nodes[0].epoch()

    for node in nodes if ROWS[name].is_limited else ():
        node.ask(f"CONFIG SET maxclients {CLIENTS // len(ports) // 3}")
    pool, stop = stack.enter_context(ThreadPoolExecutor(1 + NODES)), threading.Event()
    stack.callback(stop.set)
    status = pool.submit(poll_status, nodes, stop)
    load.set_rate(OVERLOAD * capacity)
    show_load(load.observe(seconds), capacity)
    stop.set()
    load.set_rate(NORMAL_LOAD * capacity)
    resets = [pool.submit(node.ask, f"CONFIG SET maxclients {MAXCLIENTS}") for node in nodes if ROWS[name].is_limited]
    recovery = load.recovery_seconds(max(*before_us, 2 * normal_us, NORMAL_P99_US_MIN), max(seconds / 2, QUICK_SECONDS))
    load.process.terminate()
    for reset in resets:
        reset.result()

    durations = status.result()
    show(f"slowest of {len(durations)} runs of status, seconds", f"{max(durations):.1f}")
    for label, value, target in (("failed runs of status", durations.count(math.inf), 0),
                                 ("failovers", max(node.epoch() for node in nodes) - epoch, 0),
                                 ("seconds until latency is normal", recovery, RECOVERY_SECONDS_TARGET)):
        show(label, f"{value:.3g}", bench.judge(f"overload {name}: {label}", value, target))
    output = Path(bench.options.output)
    output.mkdir(parents=True, exist_ok=True)
    (output / f"overload-{name}.jsonl").write_text("".join(f"{json.dumps(each)}\n" for each in load.intervals), "utf-8")
    (output / f"overload-{name}.log").write_bytes(b"\n".join(node.log() for node in nodes))


def run(bench: Bench) -> None:
    """Runs the wanted rows."""
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    binary = bench.compile("overload_load", "program", flags=("-lssl", "-lcrypto"))
    # With RSA, a handshake costs the server more than the load generator.
    subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-noenc", "-subj", "/CN=localhost", "-keyout",
                    "overload.key", "-out", "overload.crt"], cwd=bench.directory, capture_output=True, check=True)
    for name in filter(bench.wants_row, ROWS):
        print(f"\noverload: {name}", flush=True)
        with ExitStack() as stack:
            measure(stack, bench, name, binary)
