"""`threads`: how Tarn scales from one worker to many, beside the I/O threads of its peers.

Servers and load generators share all cores. Each row is measured with each number of threads, one run right after the
other. A ratio is computed per round, and the median over the rounds counts. threads_report.py renders the results.
"""

import concurrent.futures
import contextlib
import os
import re
import statistics
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Optional

import threads_report
from cpu import progress
from peers import TARN, Bench, Program, in_turns
from persistence import NO_REWRITES
from rows import KEYS
from server import Refused, Server, is_like_redis
from threads_report import Result, Results, Setup, ratio_of

WORKERS_MAX = 64
JUDGED_THREADS = ("1", "4")
CONNECTIONS_MIN = 50
CONNECTIONS_PER_CORE = 8
WARMUP_SECONDS = 0.3  # for each second of --seconds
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
    def title(self) -> str:
        count = self.words.count("#")
        return (self.words.split()[0] + (f" of {count} keys" if count > 1 else "")
                + (f", pipeline {self.pipeline}" if self.pipeline > 1 else ", no pipeline")
                + {"random": "", "own": ", keys of the connection's worker", "hot": ", one key"}[self.keys]
                + (", WAL on" if self.has_log else ""))

    @property
    def fill_words(self) -> tuple[str, ...]:
        is_counter = self.words == INCR
        return ("--prefix", "cnt:" if is_counter else "key:",
                "--command", "incr" if is_counter else "set")


ROWS = (
    Row("get1", GET, 1, 1.10),
    Row("get16", GET, 16, 1.3),
    Row("set1", SET, 1, 1.10),
    Row("set16", SET, 16, 1.3),
    Row("mget1", MGET, 1, 1.10),
    Row("mget16", MGET, 16, 1.5),
)
# These rows run only if --rows names them, or together with all other benchmarks.
FURTHER_ROWS = (
    Row("incr16", INCR, 16, 1.3),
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


def is_tarn(contender: Program) -> bool:
    return not contender.command and not is_like_redis(contender.binary)


def takes(contender: Program, row: Row) -> bool:
    """Whether the row can be measured on it: some rows need Tarn's workers or its log."""
    return is_tarn(contender) or (row.keys != "own" and not row.has_log)


def contenders_of(bench: Bench) -> list[Program]:
    """Tarn, the build of --before, and the peers."""
    contenders = [Program(TARN, bench.tarn)]
    if bench.options.before:
        if not os.access(bench.options.before, os.X_OK):
            raise RuntimeError(f"--before: {bench.options.before} is not a program")
        contenders.append(Program("before", bench.options.before))
    for peer in bench.peers:
        if peer.command and "{threads}" not in peer.command:
            raise RuntimeError(f"threads: --peer needs {{threads}}: {peer.command}")
    return contenders + bench.peers


def thread_counts(cores: int) -> list[int]:
    """The powers of two below the number of cores, and that number."""
    last = min(cores, WORKERS_MAX)
    return [1 << power for power in range((last - 1).bit_length())] + [last]


def setup_of(bench: Bench) -> Setup:
    """Sizes the load for this machine. All servers and thread counts get the same load."""
    cores = threads_report.usable_cores()
    counts = thread_counts(cores)
    if bench.options.workers:
        words = bench.options.workers.split(",")
        if not all(word.isdecimal() and 1 <= int(word) <= WORKERS_MAX for word in words):
            raise RuntimeError(f"--workers: threads needs numbers from 1 to {WORKERS_MAX}, such as 1,2,4")
        counts = [int(word) for word in words]
    elif "all" in bench.options.what:
        counts += [int(count) for count in JUDGED_THREADS]
    generators = bench.options.generators or max(1, cores // 2)
    connections = max(1, max(CONNECTIONS_MIN, CONNECTIONS_PER_CORE * cores) // generators)
    return Setup(cores=cores, threads=[str(count) for count in sorted(set(counts))], generators=generators,
                 connections=connections, keys=bench.keys or KEYS, rounds=bench.rounds, seconds=bench.seconds)


def start(contender: Program, threads: str, has_log: bool) -> Server:
    """Starts a server with so many workers or I/O threads, on all cores."""
    extra = ["--bind", "127.0.0.1", *(DEFAULT_LOG if has_log else ())]
    if is_like_redis(contender.binary):
        extra += ["--io-threads", threads]
        if re.search(r" [67]\.", contender.name):  # By default, these versions only write in their I/O threads.
            extra += ["--io-threads-do-reads", "yes"]
    return contender.start(os.sched_getaffinity(0), threads, extra)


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


def merged(results: list[Result]) -> Result:
    """Combines the results of load generators that ran at the same time. Each has seen the server's whole CPU time."""
    per_second = sum(result["per_second"] for result in results)
    busy = statistics.mean(result["busy"] for result in results)
    return {"per_second": per_second, "busy": busy, "cpu_us": busy * 1e6 / per_second, "generators": len(results),
            "misses": sum(result["misses"] for result in results),
            **{field: max(result[field] for result in results) for field in ("p99_us", "load_busy")}}


def load(bench: Bench, setup: Setup, server: Server, row: Row, number: int) -> Result:
    """One run of all load generators."""
    generators = setup.generators
    words: list[Any] = ["--words", row.words, "--pipeline", row.pipeline, "--seconds", setup.seconds,
                        "--warmup", WARMUP_SECONDS * setup.seconds, "--keys", 1 if row.keys == "hot" else setup.keys]
    if row.keys == "own":
        # The order of the connections decides their workers, so one generator must open all of them.
        generators = 1
        words += [*row.fill_words[:2], "--parts", len(worker_counts(server, "clients")), "--part", next_worker(server),
                  "--parts-in-turn"]
    words += ["--connections", setup.connections * setup.generators // generators]
    with concurrent.futures.ThreadPoolExecutor(generators) as pool:
        return merged(list(pool.map(lambda seed: bench.load(server, *words, "--seed", seed + 1, core=-1),
                                    range(number * generators, (number + 1) * generators))))


def fill(bench: Bench, server: Server, rows: list[Row]) -> None:
    for words in dict.fromkeys(row.fill_words for row in rows):
        is_hot = all(row.keys == "hot" for row in rows if row.fill_words == words)
        bench.fill(server, *words, "--keys", 1 if is_hot else bench.keys or KEYS, core=-1)


def tarn_measure(bench: Bench, setup: Setup, server: Server, row: Row, number: int) -> Result:
    """One run. "stores_busy" of the result is per 100 requests."""
    requests, busy = worker_counts(server, "requests"), worker_counts(server, "stores_busy")
    result = load(bench, setup, server, row, number)
    result["stores_busy"] = (100 * (sum(worker_counts(server, "stores_busy")) - sum(busy))
                             / (sum(worker_counts(server, "requests")) - sum(requests)))
    return result


def measure(bench: Bench, setup: Setup, contender: Program, server: Server, row: Row, number: int) -> list[Result]:
    """One run, or none if a peer refuses the command. The load generator has printed the error."""
    if is_tarn(contender):
        result = tarn_measure(bench, setup, server, row, number)
    else:
        try:
            result = load(bench, setup, server, row, number)
        except Refused:
            return []
    if result["misses"] > 0:
        raise RuntimeError(f"{row.name}: {contender.name} has lost keys")
    return [result]


def servers_start(bench: Bench, entrants: list[tuple[Program, str]], rows: list[Row],
                  stack: contextlib.ExitStack) -> dict[tuple[Program, str], Server]:
    """Starts and fills the servers for these rows. A peer that fails is left out."""
    servers = {}
    for contender, threads in entrants:
        taken = [row for row in rows if takes(contender, row)]
        try:
            if taken:
                server = stack.enter_context(start(contender, threads, taken[0].has_log))
                fill(bench, server, taken)
                servers[contender, threads] = server
        except RuntimeError as error:
            if contender not in bench.peers:
                raise
            print(f"{contender.name} failed with a thread count of {threads}: {error}", flush=True)
    return servers


def rounds_run(bench: Bench, setup: Setup, entrants: list[tuple[Program, str]], results: dict[Row, Results],
               numbers: list[int]) -> None:
    """These rounds of rows that can share servers, with one set of processes."""
    with contextlib.ExitStack() as stack:
        servers = servers_start(bench, entrants, list(results), stack)
        for number in numbers:
            for row, of_row in results.items():
                progress(f"round {number + 1} of {setup.rounds}: {row.title}")
                for contender, threads in in_turns([key for key in servers if takes(key[0], row)], number):
                    of_row[contender.name, threads] += measure(bench, setup, contender, servers[contender, threads],
                                                               row, number)
        progress("")


def verdict(bench: Bench, name: str, figure: float, target: Optional[float], at_least: bool = False) -> str:
    """Two columns of a table: the figure, and its target if there is one."""
    judged = "" if target is None else f"{target:.2f} {bench.judge(name, figure, target, at_least)}"
    return f"{figure:>7.2f} {judged:<11}"


def row_judge(bench: Bench, row: Row, contenders: list[Program], results: Results) -> None:
    """Compares Tarn's results with its targets, for the summary of the run."""
    if row.keys != "random":
        return
    one, four = (results.get((TARN, threads)) for threads in JUDGED_THREADS)
    if one and four:
        bench.judge(f"threads-{row.name}", ratio_of(four, one, "cpu_us"), row.target)
        bench.judge(f"threads-{row.name}-throughput", ratio_of(four, one, "per_second"),
                    LOG_THROUGHPUT_TARGET if row.has_log else None, at_least=True)
    peers = [contender.name for contender in contenders if not is_tarn(contender)]
    for (name, threads), runs in results.items():
        if len(runs) == bench.rounds and (name in peers or (name, threads) == ("before", "1")):
            bench.judge(f"threads-{row.name}-{name}-{threads}", ratio_of(results[TARN, threads], runs, "cpu_us"),
                        PEER_TARGETS[row.pipeline] if name in peers else BEFORE_TARGET)


def run(bench: Bench) -> None:
    """Measures the rows, prints the report, and writes it to the --output directory."""
    setup, contenders = setup_of(bench), contenders_of(bench)
    entrants = [(contender, count) for contender in contenders for count in setup.threads]
    rows = ROWS + FURTHER_ROWS if bench.options.rows or "all" in bench.options.what else ROWS
    names = chosen(bench, [row.name for row in rows])
    results: dict[Row, Results] = {
        row: {(contender.name, count): [] for contender, count in entrants if takes(contender, row)}
        for row in rows if row.name in names}
    path = Path(bench.options.output) / "threads.md"
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
    except OSError as error:
        raise RuntimeError(f"--output: {error}") from error
    introduction = threads_report.introduction(setup, contenders)
    seconds = sum(map(len, results.values())) * setup.rounds * setup.seconds * (1 + WARMUP_SECONDS)
    print(f"\nthreads: the measurements take at least {seconds:.0f} seconds. Keep the machine idle.", flush=True)
    rounds = list(range(setup.rounds))
    for has_log in (False, True):
        # The place of a process's memory moves its figures: each round has new ones, if there is time.
        for numbers in [rounds] if bench.quick else [[number] for number in rounds]:
            rounds_run(bench, setup, entrants, {row: results[row] for row in results if row.has_log == has_log}, numbers)
    # The targets are for development. They would only confuse a user's report about another machine.
    if bench.options.workers or bench.options.before or bench.quick or "all" in bench.options.what:
        for row, of_row in results.items():
            row_judge(bench, row, contenders, of_row)
    text = introduction + threads_report.body(setup, {row.title: of_row for row, of_row in results.items()})
    print(f"\n{text}\nThis report is also in {path}", flush=True)
    path.write_text(text, encoding="utf-8")
