"""The table of CPU per command on strings and hashes: the rows of rows.py."""

from __future__ import annotations

import contextlib
import statistics
import sys

from peers import BARE, TARN, Bench, Figures, Target, bare_program, heading, in_turns, line
from rows import TARGETS, Row
from server import Refused, Server

SERVER_CORE = {0}

Results = dict[str, list[dict[str, float]]]  # a program's name -> what the load generator told of each run


def progress(text: str) -> None:
    """A line for whoever watches; it is not part of the result."""
    if sys.stderr.isatty():
        print(f"\r\033[K{text}", end="", file=sys.stderr, flush=True)


def fill(bench: Bench, servers: dict[str, Server], words: tuple[str, ...]) -> dict[str, Server]:
    """Gives each server the keys of some rows. Returns the servers that took them."""
    filled = {}
    for name, server in servers.items():
        try:
            bench.fill(server, *words)
            filled[name] = server
        except Refused:
            if name == TARN:
                raise
    return filled


def row_measure(bench: Bench, row: Row, servers: dict[str, Server], results: Results, number: int) -> None:
    """Adds one run of each server, and of the bare responder, to the results."""
    with bare_program(bench, row.bare_words()).start(SERVER_CORE) as bare:
        for name, server in in_turns([*servers.items(), (BARE, bare)], number):
            result = bench.load(server, *row.load_words(), "--seconds", bench.seconds, "--seed", number + 1)
            if result["misses"] > 0:
                raise RuntimeError(f"{row.name}: {name} has lost keys")
            results.setdefault(name, []).append(result)


def round_run(bench: Bench, results: dict[Row, Results], number: int) -> None:
    """One round of these rows, with new processes: the place of a process's memory moves its figures by several
    percent."""
    with contextlib.ExitStack() as stack:
        servers = {program.name: stack.enter_context(program.start(SERVER_CORE)) for program in bench.programs}
        filled = {words: fill(bench, servers, words)
                  for words in dict.fromkeys(tuple(row.fill_words()) for row in results)}
        for row, of_row in results.items():
            row_measure(bench, row, filled[tuple(row.fill_words())], of_row, number)


def row_line(bench: Bench, row: Row, results: Results) -> str:
    """The row's CPU times, the floor, and how Tarn's runs went."""
    def median(field: str) -> float:
        return statistics.median(result[field] for result in results[TARN])

    cpu: Figures = {name: [result["cpu_us"] for result in runs] for name, runs in results.items()}
    target = Target(TARGETS[row.name]) if row.name in TARGETS else None
    spread = (max(cpu[TARN]) - min(cpu[TARN])) / median("cpu_us")
    latency = "/".join(f"{median(field):.0f}" for field in ("p50_us", "p99_us", "p999_us"))
    return (line(bench, row.name, cpu, target) + f"{median('busy') * 100:>8.0f}"
            f"{spread * 100:>10.0f}{median('per_second') / 1e3:>7.0f}{latency:>20}")


def run(bench: Bench, rows: list[Row]) -> None:
    """Prints the table. Rows of one value size share their servers."""
    print(heading(bench, "server CPU per command, microseconds")
          + f"{'busy %':>8}{'spread %':>10}{'kops':>7}{'p50/p99/p99.9 us':>20}", flush=True)
    for size in dict.fromkeys(row.size for row in rows):
        results: dict[Row, Results] = {row: {} for row in rows if row.size == size}
        for number in range(bench.rounds):
            progress(f"values of {size} bytes: round {number + 1} of {bench.rounds}")
            round_run(bench, results, number)
        progress("")
        for row, of_row in results.items():
            print(row_line(bench, row, of_row), flush=True)
