"""Two rows of `cold`: the cost of GET and SET with cold-size-max off, and with it on while all values are warm.

The measure is the server of --before, or without it the server with the option off. The targets are smaller than the
noise of processor time on most machines. So callgrind also counts the worker's instructions outside the kernel.
"""

from __future__ import annotations

import shlex
import shutil
import statistics
import subprocess
from collections import defaultdict
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path

from peers import Bench, Figures, Program, in_turns, ratio_of
from server import Server

SERVER_CORE = {0}
KEYS = 200_000
COUNTED_KEYS = 16_000
COUNTED_PASSES = 3  # the lowest count has the least work of timers, and no start of the server
PIPELINE = 16
COMMANDS = ("get", "set")
TARGETS = {"off": 1.01, "on": 1.03}
# A timer reads the allocator's statistics. That work is left out, because it grows with time and not with commands.
CALLGRIND = ("valgrind --tool=callgrind --separate-threads=yes --toggle-collect=mallctl --collect-atstart=yes "
             "--callgrind-out-file={dir}/counts")
OPTIONS = "--port {port} --dir {dir} --workers 1 --save '' --appendonly yes --auto-aof-rewrite-percentage 0 --maxmemory 4gb"


def programs_of(bench: Bench) -> list[Program]:
    """The servers to compare. All have a log and a maxmemory."""
    setups = [("before", bench.options.before, ""), ("off", bench.tarn, ""), ("on", bench.tarn, "--cold-size-max 8gb")]
    return [Program(name, binary, f"{shlex.quote(binary)} {OPTIONS} {extra}")
            for name, binary, extra in setups if binary]


def times(bench: Bench) -> dict[str, Figures]:
    """Each command's microseconds of CPU. Each round has new processes."""
    figures: dict[str, Figures] = {command: defaultdict(list) for command in COMMANDS}
    keys = ("--keys", bench.keys or KEYS)
    for number in range(bench.rounds):
        with ExitStack() as stack:
            servers = {program.name: stack.enter_context(program.start(SERVER_CORE))
                       for program in in_turns(programs_of(bench), number)}
            for server in servers.values():
                server.wait_until_loaded()
                bench.fill(server, "--command", "set", *keys)
            for command in COMMANDS:
                for name, server in servers.items():
                    result = bench.load(server, "--command", command, *keys, "--pipeline", PIPELINE, "--warmup", 0.1,
                                        "--seconds", bench.seconds / 2)
                    figures[command][name].append(result["cpu_us"])
    return figures


def take_count(server: Server) -> int:
    """The instructions that the busiest thread of a server under callgrind has run since the last call."""
    subprocess.run(["vgdb", f"--pid={server.pid}", "dump"], check=True, capture_output=True)
    counts = []
    for path in Path(server.directory).glob("counts.*"):
        counts.append(int(path.read_text("utf-8").rpartition("totals:")[2]))
        path.unlink()
    return max(counts)


def instructions(bench: Bench, programs: list[Program], *words: object) -> dict[str, Figures]:
    """Each command's instructions. There is one connection, so that each tick has the same number of requests.
    The words are further options of the load generator."""
    figures: dict[str, Figures] = {command: {} for command in COMMANDS}
    keys = bench.keys or COUNTED_KEYS
    for program in programs:
        line = f"{CALLGRIND} {program.command}"
        with replace(program, command=line).start(SERVER_CORE) as server:
            server.wait_until_loaded()
            for command in reversed(COMMANDS):
                counts = []
                for _ in range(COUNTED_PASSES):
                    bench.fill(server, "--command", command, "--keys", keys, "--connections", 1, "--pipeline", PIPELINE,
                               *words)
                    counts.append(take_count(server))
                figures[command][program.name] = [min(counts) / keys]
    return figures


def report(bench: Bench, row: str, unit: str, of_commands: dict[str, Figures]) -> None:
    """Prints a line for each command."""
    for command, figures in of_commands.items():
        base, *others = figures
        text = ", ".join(f"{name} {statistics.median(values):.4g}" for name, values in figures.items())
        for name in others:
            ratio = ratio_of(figures, name, base)
            verdict = bench.judge(f"cold {row}, {command} {name}", ratio, TARGETS[name])
            text += f"; {name} {ratio:.3f}, target {TARGETS[name]} {verdict}"
        print(f"{row:<10}{unit} per {command.upper()}: {text}", flush=True)


def run(bench: Bench) -> None:
    """Both rows, or those of --rows."""
    if bench.wants_row("overhead"):
        report(bench, "overhead", "us of CPU", times(bench))
    if bench.wants_row("counted"):
        if shutil.which("valgrind"):
            report(bench, "counted", "instructions", instructions(bench, programs_of(bench)))
        else:
            print("counted   skipped: valgrind is not installed")
