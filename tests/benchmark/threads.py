"""`threads`: what further workers cost and bring, beside another build and other servers.

Servers and load share two cores. Each row is measured with each number of threads, one run right
after the other. A ratio is computed per round, and the median over the rounds counts.
"""

import contextlib
import os
import re
import statistics
import time
from dataclasses import dataclass
from typing import Any, Optional

from peers import Bench, Program, in_turns
from persistence import ALL_CORES, NO_REWRITES
from rows import KEYS
from server import Refused, Server

Result = dict[str, float]
Results = dict[tuple[str, str], list[Result]]  # (contender's name, threads) -> a result per round

THREADS = ("1", "2", "4")
JUDGED_THREADS = ("1", "4")
DEFAULT_LOG = ("--appendonly", "yes") + NO_REWRITES
CLOSE_SECONDS_MAX = 10

BEFORE_TARGET = 1.02                # CPU with one worker, of that of the other build
PEER_TARGETS = {1: 0.95, 16: 0.75}  # by pipeline: CPU, of that of a peer with as many threads
LOG_THROUGHPUT_TARGET = 1.0         # with four workers, of that with one

KEY = "key:000#"  # the load generator puts nine random digits in the place of "#"
GET = f"GET {KEY}"
INCR = "INCR cnt:000#"
SET = f"SET {KEY} {'v' * 64}"
MGET = "MGET" + f" {KEY}" * 10
MSET = "MSET" + f" {KEY} {'v' * 64}" * 2


@dataclass(frozen=True)
class Row:
    name: str
    words: str
    pipeline: int
    target: Optional[float] = None  # CPU with four workers, of that with one
    keys: str = "random"            # "own": of the connection's worker; "hot": one key
    has_log: bool = False

    @property
    def fill_words(self) -> tuple[str, ...]:
        is_counter = self.words == INCR
        return ("--prefix", "cnt:" if is_counter else "key:",
                "--command", "incr" if is_counter else "set")


ROWS = (
    Row("get1", GET, 1, 1.10),
    Row("get16", GET, 16, 1.25),
    Row("incr16", INCR, 16, 1.25),
    Row("mget1", MGET, 1, 1.15),
    Row("mget16", MGET, 16, 1.5),
    Row("mset1", MSET, 1, 1.2),
    Row("mset16", MSET, 16, 1.2),
    Row("set16-log", SET, 16, has_log=True),
    Row("floor-get1", GET, 1, keys="own"),
    Row("floor-get16", GET, 16, keys="own"),
    Row("floor-incr16", INCR, 16, keys="own"),
    Row("floor-mget16", MGET, 16, keys="own"),
    Row("floor-set16-log", SET, 16, keys="own", has_log=True),
    Row("hot-get16", GET, 16, keys="hot"),
    Row("hot-incr1", INCR, 1, keys="hot"),
    Row("hot-incr16", INCR, 16, keys="hot"),
)


def takes(contender: Program, row: Row) -> bool:
    """Whether the row can be measured on it: some rows need Tarn's workers or its log."""
    return not contender.command or (row.keys != "own" and not row.has_log)


def contenders_of(bench: Bench) -> list[Program]:
    """Tarn, the build of --before, and the servers of --peer."""
    contenders = [Program("tarn", bench.tarn)]
    if bench.options.before:
        if not os.access(bench.options.before, os.X_OK):
            raise RuntimeError(f"--before: {bench.options.before} is not a program")
        contenders.append(Program("before", bench.options.before))
    for peer in bench.peers:
        if peer.command:
            if "{threads}" not in peer.command:
                raise RuntimeError(f"threads: --peer needs {{threads}}: {peer.command}")
            contenders.append(peer)
    return contenders


def chosen(bench: Bench, names: list[str]) -> list[str]:
    """The names that --rows asks for."""
    found = [name for name in names if bench.wants_row(name)]
    if not found:
        raise RuntimeError(f"--rows names none of: {' '.join(names)}")
    return found


def worker_counts(server: Server, field: str) -> list[int]:
    """A field of INFO workers, for each worker."""
    return [int(count) for count in re.findall(rf"[:,]{field}=(\d+)", server.ask("INFO", "workers"))]


def next_worker(server: Server) -> int:
    """The worker that gets the next connection: the one behind the worker of this question."""
    deadline = time.monotonic() + CLOSE_SECONDS_MAX
    while sum(clients := worker_counts(server, "clients")) != 1:
        if time.monotonic() > deadline:
            raise RuntimeError("the server has other clients")
        time.sleep(0.01)
    return (clients.index(1) + 1) % len(clients)


def load_words(bench: Bench, row: Row, number: int) -> list[Any]:
    return ["--words", row.words, "--pipeline", row.pipeline, "--seconds", bench.seconds,
            "--keys", 1 if row.keys == "hot" else bench.keys or KEYS, "--seed", number + 1]


def fill(bench: Bench, server: Server, rows: list[Row]) -> None:
    for words in dict.fromkeys(row.fill_words for row in rows):
        is_hot = all(row.keys == "hot" for row in rows if row.fill_words == words)
        bench.fill(server, *words, "--keys", 1 if is_hot else bench.keys or KEYS, core=-1)


def tarn_measure(bench: Bench, server: Server, row: Row, number: int) -> Result:
    """One run. "stores_busy" of the result is per 100 requests."""
    words = load_words(bench, row, number)
    requests, busy = worker_counts(server, "requests"), worker_counts(server, "stores_busy")
    if row.keys == "own":
        words += [*row.fill_words[:2], "--parts", len(requests), "--part", next_worker(server),
                  "--parts-in-turn"]
    result = bench.load(server, *words, core=-1)
    result["stores_busy"] = (100 * (sum(worker_counts(server, "stores_busy")) - sum(busy))
                             / (sum(worker_counts(server, "requests")) - sum(requests)))
    return result


def measure(bench: Bench, contender: Program, server: Server, row: Row, number: int) -> list[Result]:
    """One run, or none if a peer refuses the command. The load generator has printed the error."""
    if contender.command:
        try:
            result = bench.load(server, *load_words(bench, row, number), core=-1)
        except Refused:
            return []
    else:
        result = tarn_measure(bench, server, row, number)
    if result["misses"] > 0:
        raise RuntimeError(f"{row.name}: {contender.name} has lost keys")
    return [result]


def rounds_run(bench: Bench, entrants: list[tuple[Program, str]], results: dict[Row, Results],
               numbers: list[int]) -> None:
    """These rounds of rows that can share servers, with one set of processes."""
    with contextlib.ExitStack() as stack:
        servers = {}
        for contender, threads in entrants:
            rows = [row for row in results if takes(contender, row)]
            if rows:
                server = stack.enter_context(contender.start(ALL_CORES, threads, DEFAULT_LOG if rows[0].has_log else ()))
                fill(bench, server, rows)
                servers[contender, threads] = server
        for number in numbers:
            for row, of_row in results.items():
                for contender, threads in in_turns([key for key in servers if takes(key[0], row)], number):
                    of_row.setdefault((contender.name, threads), []).extend(
                        measure(bench, contender, servers[contender, threads], row, number))


def median_of(runs: list[Result], field: str) -> float:
    return statistics.median(run[field] for run in runs)


def ratio_of(runs: list[Result], others: list[Result], field: str) -> float:
    return statistics.median(run[field] / other[field] for run, other in zip(runs, others))


def verdict(bench: Bench, name: str, figure: float, target: Optional[float], at_least: bool = False) -> str:
    """Two columns of a table: the figure, and its target if there is one."""
    judged = "" if target is None else f"{target:.2f} {bench.judge(name, figure, target, at_least)}"
    return f"{figure:>7.2f} {judged:<11}"


def scaling_line(bench: Bench, row: Row, name: str, runs: dict[str, list[Result]]) -> str:
    """One contender with each number of threads."""
    threads = list(runs)
    first, last = runs[threads[0]], runs[threads[-1]]
    is_judged = name == "tarn" and (threads[0], threads[-1]) == JUDGED_THREADS
    gain_target = LOG_THROUGHPUT_TARGET if is_judged and row.has_log and row.keys == "random" else None
    return (f"{row.name:<16}{name:<14}"
            + "".join(f"{median_of(one, 'cpu_us'):>8.3f}" for one in runs.values())
            + verdict(bench, f"threads-{row.name}", ratio_of(last, first, "cpu_us"),
                      row.target if is_judged else None)
            + "".join(f"{median_of(one, 'per_second') / 1e3:>7.0f}" for one in runs.values())
            + verdict(bench, f"threads-{row.name}-throughput", ratio_of(last, first, "per_second"),
                      gain_target, at_least=True)
            + (f"{median_of(last, 'stores_busy'):>7.2f}" if "stores_busy" in last[0] else ""))


def comparison_line(bench: Bench, row: Row, other: Program, results: Results) -> str:
    """Tarn's CPU per command, of the other's with as many threads."""
    line = f"{'':<16}tarn / {other.name}, CPU:"
    for (name, threads), runs in sorted(results.items(), key=lambda item: (len(item[0][1]), item[0])):
        if name != other.name:
            continue
        target = None
        if row.keys == "random" and other.command:
            target = PEER_TARGETS[row.pipeline]
        elif row.keys == "random" and threads == "1":
            target = BEFORE_TARGET
        line += f"  with {threads}" + verdict(bench, f"threads-{row.name}-{name}-{threads}",
                                              ratio_of(results["tarn", threads], runs, "cpu_us"), target)
    return line


def row_print(bench: Bench, row: Row, entrants: list[tuple[Program, str]], results: Results) -> None:
    for contender in dict.fromkeys(contender for contender, _ in entrants if takes(contender, row)):
        runs = {threads: results[contender.name, threads] for one, threads in entrants if one == contender}
        if any(len(one) != bench.rounds for one in runs.values()):
            print(f"{row.name:<16}{contender.name:<14}failed")
            continue
        print(scaling_line(bench, row, contender.name, runs).rstrip(), flush=True)
        if contender.name != "tarn":
            print(comparison_line(bench, row, contender, results).rstrip(), flush=True)


def run(bench: Bench) -> None:
    threads = bench.options.workers.split(",") if bench.options.workers else THREADS
    entrants = [(contender, count) for contender in contenders_of(bench) for count in threads]
    names = chosen(bench, [row.name for row in ROWS])
    print("\nthreads: server and load on the same two cores, 50 connections. Ratios: the last number "
          "of threads to the first.\nbusy: how often a store was not free, per 100 requests\n"
          f"{'':<30}{'CPU per command, us':<{8 * len(threads) + 19}}thousand commands a second\n"
          f"{'load':<16}{'server':<14}" + "".join(f"{count:>8}" for count in threads)
          + f"{'ratio':>7} {'target':<11}" + "".join(f"{count:>7}" for count in threads)
          + f"{'ratio':>7} {'target':<11}{'busy':>7}", flush=True)
    rounds = list(range(bench.rounds))
    for has_log in (False, True):
        results: dict[Row, Results] = {row: {} for row in ROWS
                                       if row.name in names and row.has_log == has_log}
        # The place of a process's memory moves its figures: each round has new ones, if there is time.
        for numbers in [rounds] if bench.quick else [[number] for number in rounds]:
            rounds_run(bench, entrants, results, numbers)
        for row, of_row in results.items():
            row_print(bench, row, entrants, of_row)
