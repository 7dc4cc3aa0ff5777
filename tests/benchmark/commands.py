"""`commands`: the CPU time of every data command at a small and a large size, relative to the best peer.

The servers keep running from row to row, and a measurement takes milliseconds. The load shares the servers' core, because
the kernel updates the CPU time of a process only at timer ticks while that process runs on another core.
"""

from __future__ import annotations

import json
import os
import statistics
import time
from collections.abc import Callable, Iterable
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Optional

import commands_report
from command_load import PIPELINE, Load, Row, Size, reply_read, settled_cpu_ns
from command_rows import EXEMPT, LARGE, ROWS, SERVER_OPTIONS, SMALL
from peers import TARN, Bench, Figures, Program, best_peer, figures_measure, ratio_of
from server import Refused, Server

CORES = {0}
BATCH_US = 2000  # the slowest server's CPU time in one measurement, for each second of --seconds
RUNS_MAX = 1024
CREATED_ELEMENTS_MAX = 10_000  # for one measurement of a command that uses up its keys
FIRST_ROUNDS = 3
NEAR_TARGET = 0.8  # from this share of its target on, a row gets more rounds
MORE_ROUNDS = 3  # times --rounds
IDLE = Row("idle", label="server, per second", group="Special cases", size=SMALL, target=1)


def data_commands(server: Server) -> set[str]:
    """The commands and subcommands in the server's command table that read or write data."""
    with server.connect() as stream:
        stream.write(b"COMMAND\r\n")
        stream.flush()
        table = reply_read(stream)
    table += [subcommand for *_, subcommands in table for subcommand in subcommands]
    return {name for name, _, flags, *_, key_specs, subcommands in table
            if not subcommands and (key_specs or {"write", "readonly"} & set(flags))
            and "pubsub" not in flags and not name.endswith("|help")}


def commands_without_row(server: Server, rows: Iterable[Row]) -> list[str]:
    """The data commands that no row measures."""
    measured = set(EXEMPT)
    for words in (command.lower().split() for row in rows for command in row.command.split(";")):
        measured |= {words[0], "|".join(words[:2])}
    return sorted(data_commands(server) - measured)


def sizes_of(row: Row, large: Size) -> tuple[Size, ...]:
    """The sizes at which a row runs."""
    return (row.size,) if row.size else (SMALL, large)


def rounds_measure(bench: Bench, programs: list[Program], measure: Callable[[Program], float], row: Row) -> Figures:
    """Measures a few rounds, and more if the ratio is near or above the target."""
    figures = figures_measure(programs, measure, FIRST_ROUNDS)
    best = best_peer(bench, figures)
    if best and ratio_of(figures, TARN, best) > NEAR_TARGET * row.target:
        programs = [program for program in programs if program.name in figures]
        more = figures_measure(programs, measure, MORE_ROUNDS * bench.rounds - FIRST_ROUNDS)
        figures = {name: figures[name] + rounds for name, rounds in more.items()}
    return figures


def runs_calibrate(bench: Bench, loads: list[Load]) -> int:
    """How many runs take the slowest server about BATCH_US. A few runs overstate the cost of one, so this iterates."""
    size, per_key = loads[0].size, loads[0].row.runs_per_key(loads[0].size)
    runs_max = min(RUNS_MAX, max(1, CREATED_ELEMENTS_MAX // size.elements) * per_key) if per_key else RUNS_MAX
    runs = min(2, runs_max)
    while runs < runs_max:
        wanted = round(BATCH_US * bench.seconds / max(load.cpu_us(runs) for load in loads))
        if wanted < 2 * runs:
            return min(max(runs, wanted), runs_max)
        runs = wanted
    return runs_max


def row_measure(bench: Bench, servers: dict[str, Server], row: Row, size: Size) -> Figures:
    """The CPU time per run in each round. Peers that reject the row are left out."""
    with ExitStack() as stack:
        loads: dict[str, Load] = {}
        for name, server in servers.items():
            try:
                load = stack.enter_context(closing(Load(server, row, size)))
                load.check()
                loads[name] = load
            except Refused:
                if name == TARN:
                    raise
        runs = runs_calibrate(bench, list(loads.values()))
        programs = [program for program in bench.programs if program.name in loads]
        return rounds_measure(bench, programs, lambda program: loads[program.name].cpu_us(runs), row)


def idle_measure(bench: Bench, servers: dict[str, Server]) -> Figures:
    """The CPU time per second of servers without clients, all at the same time."""
    figures: Figures = {name: [] for name in servers}
    time.sleep(bench.seconds)  # Startup is not part of it.
    for _ in range(bench.rounds):
        before = {name: settled_cpu_ns(server) for name, server in servers.items()}
        time.sleep(bench.seconds)
        for name, server in servers.items():
            figures[name].append((settled_cpu_ns(server) - before[name]) / bench.seconds / 1000)
    return figures


def result_of(bench: Bench, row: Row, size: Size, figures: Figures) -> commands_report.Result:
    """Judges a row, and prints its line."""
    best = best_peer(bench, figures)
    ratio: Optional[float] = round(ratio_of(figures, TARN, best), 3) if best else None
    cpu_us = {name: round(statistics.median(rounds), 3) for name, rounds in figures.items()}
    name = f"{row.name}, {size.name}"
    cells = "".join(f"{cpu_us[program.name]:14.2f}" if program.name in cpu_us else f"{'-':>14}"
                    for program in bench.programs)
    verdict = "" if ratio is None else f"{ratio:9.2f}{row.target:8.2f} {bench.judge(name, ratio, row.target)}"
    print(f"{name:44}{cells}{verdict}", flush=True)
    return commands_report.Result(row.group, row.name, size.name, cpu_us, ratio, row.target, len(figures[TARN]))


def results_measure(bench: Bench, servers: dict[str, Server]) -> list[commands_report.Result]:
    """Measures all rows, or those of --rows."""
    large = LARGE._replace(elements=bench.keys, part=max(1, bench.keys // 5)) if bench.keys else LARGE
    results = [result_of(bench, IDLE, SMALL, idle_measure(bench, servers))] if bench.wants_row(IDLE.name) else []
    for row in (row for row in ROWS if bench.wants_row(row.name)):
        for size in sizes_of(row, large):
            try:
                results.append(result_of(bench, row, size, row_measure(bench, servers, row, size)))
            except Refused as error:
                raise RuntimeError(f"{row.name}, {size.name}: {error}") from error
    return results


def run(bench: Bench) -> None:
    """Prints a line for each row and size, and writes raw results, a table and a chart to the --output directory."""
    with ExitStack() as stack:
        stack.callback(os.sched_setaffinity, 0, os.sched_getaffinity(0))
        os.sched_setaffinity(0, CORES)
        servers = {program.name: stack.enter_context(program.start(CORES, extra=SERVER_OPTIONS))
                   for program in bench.programs}
        for server in servers.values():
            server.wait_until_loaded()
        missing = commands_without_row(servers[TARN], ROWS)
        if missing:
            raise RuntimeError(f"tests/benchmark/command_rows.py has no row for {', '.join(missing)}")
        names = "".join(f"{name:>14}" for name in servers)
        print(f"\ncommands: CPU time at pipeline {PIPELINE}, microseconds\n{'':44}{names}{'of best':>9}{'target':>8}")
        results = results_measure(bench, servers)
    output = Path(bench.options.output)
    output.mkdir(parents=True, exist_ok=True)
    (output / "commands.jsonl").write_text("".join(json.dumps(result._asdict()) + "\n" for result in results),
                                           encoding="utf-8")
    (output / "commands.md").write_text(commands_report.table(results), encoding="utf-8")
    (output / "commands.svg").write_text(commands_report.chart(results), encoding="utf-8")
    print(f"\nRaw results, a table and a chart are in {output}")
