"""`saving`: the duration of BGSAVE, a full sync, a shutdown by SIGTERM and a startup, with default settings.

The servers take turns, and only one holds data at a time. Each is filled once for all four steps. A row is a kind of
value and a step, such as random-bgsave or json-start. Rows that begin with one-core- confine the server to one core,
and run only if --rows names them.
"""

import contextlib
import os
import tempfile
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass

from peers import TARN, Bench, Figures, Program, best_peer, in_turns, ratio_of
from persistence import ALL_CORES
from server import Server, free_port, is_like_redis

KEYS = 20_000_000
KEYS_QUICK = 1_000_000
VALUE_BYTES = 100
VALUES = {"random": "random", "json": "text"}  # row name -> the load generator's name
TARGETS = {"bgsave": 0.6, "sync": None, "sigterm": 0.6, "start": None}  # as ratios to the best peer
BEFORE = "tarn before"
STEP_SECONDS_MAX = 600


@dataclass(frozen=True)
class Case:
    """A data set, and the steps to measure with it."""

    name: str
    values: str
    keys: int
    cores: set[int]
    steps: list[str]


@contextlib.contextmanager
def running(program: Program, case: Case, directory: str) -> Iterator[Server]:
    """Yields a server with default settings. It is killed afterwards, because a shutdown would save again."""
    port = free_port()
    command = [program.binary, "--port", str(port), "--bind", "127.0.0.1", "--dir", directory]
    with Server(command, port, case.cores) as server:
        try:
            server.wait_until_loaded()
            yield server
        finally:
            server.process.kill()


def wait_for(condition: Callable[[], bool]) -> None:
    """Polls until the condition holds."""
    deadline = time.monotonic() + STEP_SECONDS_MAX
    while not condition():
        if time.monotonic() > deadline:
            raise RuntimeError(f"a step took more than {STEP_SECONDS_MAX} s")
        time.sleep(0.01)


def wait_until_saved(server: Server) -> None:
    """Waits until no snapshot is in progress, and checks that the last one succeeded."""
    wait_for(lambda: "in_progress:1" not in server.ask("INFO", "persistence"))
    if "rdb_last_bgsave_status:ok" not in server.ask("INFO", "persistence"):
        raise RuntimeError("BGSAVE failed")


def check_keys(server: Server, keys: int) -> None:
    """Raises an error unless the server has this many keys."""
    found = int(server.ask("DBSIZE"))
    if found != keys:
        raise RuntimeError(f"expected {keys} keys, found {found}")


def time_sync(program: Program, case: Case, primary: Server) -> float:
    """Returns the seconds until a new replica has all keys, without the pause in which Redis awaits more replicas."""
    if is_like_redis(program.binary):
        primary.ask("CONFIG", "SET", "repl-diskless-sync-delay", "0")
    with tempfile.TemporaryDirectory(prefix="tarn-benchmark-") as directory, running(program, case, directory) as replica:
        began = time.monotonic()
        replica.ask("REPLICAOF", "127.0.0.1", str(primary.port))
        wait_for(lambda: "master_link_status:up" in replica.ask("INFO", "replication"))
        seconds = time.monotonic() - began
        check_keys(replica, case.keys)
        return seconds


def time_steps(bench: Bench, program: Program, case: Case, directory: str) -> Iterator[tuple[str, float]]:
    """Yields each step that ran, with its seconds."""
    with running(program, case, directory) as server:
        # The default rules would start a save of their own after a minute. Any rule makes a shutdown save.
        server.ask("CONFIG", "SET", "save", "3600 1")
        bench.fill(server, "--command", "set", "--keys", case.keys, "--size", bench.options.value_bytes,
                   "--values", case.values)
        wait_until_saved(server)
        if "bgsave" in case.steps:
            began = time.monotonic()
            server.ask("BGSAVE")
            wait_until_saved(server)
            yield "bgsave", time.monotonic() - began
        if "sync" in case.steps:
            yield "sync", time_sync(program, case, server)
        if "sigterm" in case.steps or "start" in case.steps:
            server.ask("SET", "unsaved", "1")
            began = time.monotonic()
            server.process.terminate()
            if server.process.wait(STEP_SECONDS_MAX) != 0:
                raise RuntimeError(f"{program.name} exited with code {server.process.returncode}")
            yield "sigterm", time.monotonic() - began
    if "start" in case.steps:
        began = time.monotonic()
        with running(program, case, directory) as server:
            yield "start", time.monotonic() - began
            check_keys(server, case.keys + 1)


def file_sizes(directory: str) -> str:
    """Describes the RDB file and the snapshot."""
    return ", ".join(f"{name} {os.path.getsize(os.path.join(directory, name)) / 1e6:.1f} MB"
                     for name in ("dump.rdb", "dump.snapshot") if os.path.exists(os.path.join(directory, name)))


def run_case(bench: Bench, programs: list[Program], case: Case) -> None:
    """Prints each measurement at once, and then Tarn's ratios."""
    results: dict[str, Figures] = {}
    for number in range(bench.options.rounds or 1):
        for program in in_turns(programs, number):
            with tempfile.TemporaryDirectory(prefix="tarn-benchmark-") as directory:
                for step, seconds in time_steps(bench, program, case, directory):
                    results.setdefault(step, {}).setdefault(program.name, []).append(seconds)
                    sizes = f"   {file_sizes(directory)}" if TARGETS[step] else ""
                    print(f"{case.name + '-' + step:<26}{program.name:<16}{seconds:>8.2f} s{sizes}", flush=True)
    for step, figures in results.items():
        row, best = f"{case.name}-{step}", best_peer(bench, figures)
        text = ", ".join(f"{ratio_of(figures, TARN, name):.2f} of {name}" for name in figures if name != TARN)
        if best and TARGETS[step]:
            text += f"; target {TARGETS[step]}: {bench.judge(row, ratio_of(figures, TARN, best), TARGETS[step])}"
        print(f"{row:<26}{text}", flush=True)


def run(bench: Bench) -> None:
    """Runs one round, unless --rounds asks for more."""
    keys = bench.keys or (KEYS_QUICK if bench.quick else KEYS)
    programs = [program for program in bench.programs if not program.command]
    if bench.options.before:
        programs.append(Program(BEFORE, bench.options.before))
    print(f"\nsaving: {keys} values of {bench.options.value_bytes} B", flush=True)
    machines = {"": ALL_CORES}
    if "one-core" in (bench.options.rows or ""):
        machines["one-core-"] = {min(ALL_CORES)}
    for prefix, cores in machines.items():
        for name, values in VALUES.items():
            steps = [step for step in TARGETS if bench.wants_row(f"{prefix}{name}-{step}")]
            if steps:
                run_case(bench, programs, Case(prefix + name, values, keys, cores, steps))
