"""`shipped`: what a SET costs with the settings that each server comes with, and what bulk writes do to others."""

from __future__ import annotations

import os
import statistics
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from typing import Any, NamedTuple

import replication
from peers import in_turns
from server import Server, free_port

Bench = Any  # benchmark.Bench, which imports this file

MIB = 1024 * 1024
SERVER_CORES = {0}
OTHER_CORES = {1}
RUN_SECONDS = 4                 # for each second of --seconds. A run is long enough for snapshots and rewrites
BACKGROUND_SECONDS_MAX = 120
DISK_PROBE_MIB = 256
LIGHT_PER_SECOND = 2000
BULK_TARGET = 1.5


class Row(NamedTuple):
    """A load of SETs over about 100 MiB of data."""

    name: str
    size: int
    pipeline: int
    keys: int
    target: float   # processor time, of that of Redis without a log

    def arguments(self) -> list[object]:
        """For the load generator. Large values are all the same."""
        return ["--command", "set", "--size", self.size, "--keys", self.keys,
                *(["--values", "random"] if self.size < MIB else [])]


ROWS = (Row("64B", 64, 1, 1_000_000, 0.9), Row("64B-16", 64, 16, 1_000_000, 0.6),
        Row("1KiB-16", 1024, 16, 100_000, 1.1), Row("1MiB", MIB, 1, 100, 2.3))


class Setup(NamedTuple):
    """A server, with the options that differ from its defaults."""

    name: str
    options: tuple[str, ...] = ()
    replicas: int = 0


REDIS_LOG = ("--appendonly", "yes")
# Redis without a log stands first, since the others are compared with it.
ALONE = (Setup("redis"), Setup("redis, log", REDIS_LOG), Setup("tarn"))
REPLICATED = (Setup("redis", (), 2), Setup("redis, log", REDIS_LOG, 2), Setup("tarn", (), 2),
              Setup("tarn, quorum 2", ("--write-quorum", "2"), 2))


class Cost(NamedTuple):
    """Of the primary, in one run."""

    cpu_us: float       # per SET
    written: float      # bytes to the disk, per byte of the values
    per_second: float


def start(stack: ExitStack, bench: Bench, setup: Setup, cores: set[int]) -> Server:
    """Starts the setup's server in a new folder."""
    is_redis = setup.name.startswith("redis")
    port, folder = free_port(), tempfile.mkdtemp(prefix="tarn-benchmark-")
    command = [bench.redis if is_redis else bench.tarn, "--port", str(port), "--dir", folder, *setup.options,
               *(["--repl-diskless-sync-delay", "0"] if is_redis else [])]
    server = stack.enter_context(Server(command, port, cores, folder))
    stack.callback(server.process.kill)     # A save at the end would only cost time.
    server.wait_until_loaded()
    return server


def settled_totals(server: Server) -> tuple[float, int]:
    """Waits for the end of snapshots and rewrites. Returns the processor time and the bytes written so far, with those
    of child processes."""
    replication.wait_until("a snapshot does not end", lambda: not any(
        f"{job}_in_progress:1" in server.ask("INFO", "persistence") for job in ("rdb_bgsave", "aof_rewrite")),
        BACKGROUND_SECONDS_MAX)
    with open(f"/proc/{server.pid}/stat", encoding="ascii") as stat:
        ticks = sum(int(field) for field in stat.read().rpartition(")")[2].split()[11:15])
    with open(f"/proc/{server.pid}/io", encoding="ascii") as io:
        fields = dict(line.split(": ") for line in io)
    return ticks / os.sysconf("SC_CLK_TCK"), int(fields["write_bytes"])


def measure(bench: Bench, setup: Setup, row: Row, seed: int) -> Cost:
    """Runs the row on new servers."""
    with ExitStack() as stack:
        primary = start(stack, bench, setup, SERVER_CORES)
        for _ in range(setup.replicas):
            replication.attach(primary, start(stack, bench, setup, OTHER_CORES))
        bench.fill(primary, *row.arguments(), *(["--pipeline", 1] if row.size >= MIB else []))
        os.sync()
        cpu_before, written_before = settled_totals(primary)
        result = bench.load(primary, *row.arguments(), "--pipeline", row.pipeline, "--warmup", 0, "--seed", seed,
                            "--seconds", RUN_SECONDS * bench.seconds)
        cpu, written = settled_totals(primary)
        return Cost((cpu - cpu_before) * 1e6 / result["commands"],
                    (written - written_before) / result["commands"] / row.size, result["per_second"])


def cost_row(bench: Bench, name: str, row: Row, setups: tuple[Setup, ...]) -> None:
    """Prints a line for each setup: medians of the rounds, and of the rounds' ratios."""
    costs: dict[Setup, list[Cost]] = {setup: [] for setup in setups}
    for number in range(bench.rounds):
        for setup in in_turns(list(setups), number):
            costs[setup].append(measure(bench, setup, row, number + 1))
    for setup, runs in costs.items():
        ratios = [statistics.median(one.cpu_us / other.cpu_us for one, other in zip(runs, costs[peer]))
                  for peer in setups[:2]]
        cpu_us, written, per_second = (statistics.median(figures) for figures in zip(*runs))
        verdict = f"{row.target:>8.2f} {bench.judge(name, ratios[0], row.target)}" if setup == ALONE[-1] else ""
        print(f"{name:<20}{setup.name:<16}{cpu_us:>9.2f}{per_second / 1000:>9.1f}{written:>9.2f}"
              f"{ratios[0]:>9.2f}{ratios[1]:>9.2f}{verdict}", flush=True)


def disk_bytes_per_second() -> float:
    """The speed at which the disk takes a large file, with a sync every 4 MiB."""
    block = os.urandom(4 * MIB)
    with tempfile.TemporaryFile() as file:
        began = time.monotonic()
        for _ in range(DISK_PROBE_MIB * MIB // len(block)):
            os.write(file.fileno(), block)
            os.fdatasync(file.fileno())
        return DISK_PROBE_MIB * MIB / (time.monotonic() - began)


def light_tail_us(bench: Bench, setup: Setup, row: Row, rate: float) -> float:
    """The p99.9 of a client that reads and writes small values, beside a writer of the row's values."""
    with ExitStack() as stack:
        server = start(stack, bench, setup, SERVER_CORES | OTHER_CORES)
        seconds = RUN_SECONDS * bench.seconds
        writer = stack.enter_context(ThreadPoolExecutor()).submit(
            bench.load, server, *row.arguments(), "--pipeline", row.pipeline, "--connections", 2, "--rate", rate,
            "--seconds", seconds + 1, core=-1)
        light = bench.load(server, "--command", "mixed", "--prefix", "own:", "--keys", 1000, "--connections", 1,
                           "--rate", LIGHT_PER_SECOND, "--warmup", 1, "--seconds", seconds, core=-1)
        writer.result()
        return float(light["p999_us"])


def bulk_row(bench: Bench, name: str, row: Row) -> None:
    """The light client's p99.9 with the log, against that without a log."""
    speed = disk_bytes_per_second()
    setups = [Setup("tarn"), Setup("tarn, no log", ("--appendonly", "no"))]
    tails: dict[Setup, list[float]] = {setup: [] for setup in setups}
    for number in range(bench.rounds):
        for setup in in_turns(setups, number):
            os.sync()
            tails[setup].append(light_tail_us(bench, setup, row, speed / 2 / row.size))
    ratio = statistics.median(one / other for one, other in zip(*tails.values()))
    with_log, without = (statistics.median(runs) for runs in tails.values())
    print(f"{name:<20}beside {speed / 2 / MIB:.0f} MiB/s, p99.9 is {with_log:.0f} us, and {without:.0f} us without a "
          f"log: {ratio:.2f}, target {BULK_TARGET} {bench.judge(name, ratio, BULK_TARGET)}", flush=True)


def run(bench: Bench) -> None:
    """All rows, or those of --rows."""
    print("\nSET as shipped: CPU of the primary per SET; bytes that it writes to disk per byte of the values\n"
          f"{'':<36}{'CPU us':>9}{'kops':>9}{'written':>9}{'/ redis':>9}{'/ log':>9}{'target':>8}", flush=True)
    for prefix, setups in (("alone", ALONE), ("replicas", REPLICATED)):
        for row in ROWS:
            if bench.wants_row(f"{prefix}-{row.name}"):
                cost_row(bench, f"{prefix}-{row.name}", row, setups)
    for row in ROWS[2:]:
        if bench.wants_row(f"bulk-{row.name}"):
            bulk_row(bench, f"bulk-{row.name}", row)
