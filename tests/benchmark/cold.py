"""`cold`: values on disk, with ten times as much data as memory, against Kvrocks and the bare disk.

Each round has new servers, and the servers take turns in each row. TMPDIR chooses the disk. Name Kvrocks with
--peer "kvrocks --port {port} --dir {dir} --workers {threads}". It has no option for direct reads, so direct_reads.c is
loaded into it.

    load          CPU time per SET, until snapshots and compaction have ended
    get1, get16   CPU time per GET of uniform keys
    p99           20,000 GETs a second, against as many direct reads of 4 KiB from a file
    warm          p99.9 of GETs of keys in memory: alone, beside the load of p99, and beside as many reads from memory
    key           the memory of keys whose values are on disk, without their names
    churn         the file size after half of the keys were overwritten four times
    overhead, counted   CPU time and instructions of GET and SET in memory, against the build of --before
"""

from __future__ import annotations

import json
import os
import shlex
import statistics
import subprocess
import time
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from dataclasses import replace
from pathlib import Path

import cold_overhead
from cold_data import DATA_PER_MEMORY, MIB, VALUE_BYTES, Data, fields_of, wait_until
from peers import TARN, Bench, Figures, Program, in_turns, ratio_of
from rows import KEY_SIZE
from server import Refused, Server, store_start

SERVER_CORE = {0}
MEMORY_MIB = 64
ROUNDS = 3
KVROCKS = "kvrocks"
DISK = "bare disk"
RATE = 20_000
# A paced load needs spare connections, or a stall of the server would delay only few requests.
PACED = ("--rate", RATE, "--connections", 200)
LATENCY_RUNS = 3  # a percentile is measured for so many times --seconds
WARM_KEYS = ("--prefix", "hot:", "--keys", 100, "--size", VALUE_BYTES)
WARM_RATE = 4000
REST_SECONDS = 0.5
REST_BUSY_MAX = 0.05
BACKGROUND_FIELDS = ("rdb_bgsave_in_progress", "aof_rewrite_in_progress", "num_running_compactions",
                     "num_running_flushes")
CHURN_WRITES_PER_KEY = 4
CHURN_STEP_SECONDS = 0.5

CPU_TARGETS = {"load": 0.3, "get1": 0.4, "get16": 0.4}
P99_TARGET_MS = 2.0
DISK_P99_MS_MAX = 0.5
RATE_MIN = 0.95 * RATE
WARM_TARGET = 1.5
KEY_BYTES_TARGET = 32
FILES_TARGET = 1.7


def kvrocks_programs(bench: Bench, data: Data) -> list[Program]:
    """The Kvrocks of --peer, if any, with direct reads. Cache and write buffers each get half of the memory."""
    peer = next((peer for peer in bench.peers if peer.name.startswith(KVROCKS)), None)
    if peer is None:
        return []
    library = bench.compile("direct_reads", flags=("-shared", "-fPIC"))
    return [replace(peer, name=KVROCKS, command=(
        f"env LD_PRELOAD={shlex.quote(library)} {peer.command} --rocksdb.block_cache_size {data.memory_mib // 2} "
        f"--rocksdb.write_buffer_size {data.memory_mib // 4} --rocksdb.max_write_buffer_number 2"))]


def come_to_rest(server: Server) -> None:
    """Waits for the end of the server's snapshots, spilling and compaction."""
    def rests() -> bool:
        before = server.cpu_seconds()
        time.sleep(REST_SECONDS)
        fields = fields_of(server)
        return (server.cpu_seconds() - before <= REST_BUSY_MAX * REST_SECONDS
                and all(fields.get(name, "0") == "0" for name in BACKGROUND_FIELDS))

    wait_until("the server rests", rests)


def unpin(server: Server) -> None:
    """Lets all threads of the server use all cores, as they do by default."""
    for thread in os.listdir(f"/proc/{server.pid}/task"):
        with suppress(ProcessLookupError):
            os.sched_setaffinity(int(thread), range(os.cpu_count() or 1))


def stolen_seconds() -> float:
    """The time so far for which the host of a virtual machine has stopped the cores."""
    return int(Path("/proc/stat").read_text("ascii").split()[8]) / os.sysconf("SC_CLK_TCK")


def read_bytes(server: Server) -> int:
    """The bytes that the server has read from the device, and not from the page cache."""
    return int(Path(f"/proc/{server.pid}/io").read_text("ascii").partition("read_bytes:")[2].split()[0])


def counted_bytes(server: Server) -> int:
    """The memory that counts against maxmemory."""
    fields = fields_of(server, "memory")
    return int(fields["used_memory"]) - int(fields["mem_not_counted_for_evict"])


def verdict(bench: Bench, row: str, figure: float, target: float) -> str:
    """The end of a row's line."""
    return f"{figure:.2f}, target {target} {bench.judge(f'cold {row}', figure, target)}"


class Comparison:
    """The rows that share filled servers, and their figures of all rounds."""

    def __init__(self, bench: Bench, data: Data, rows: list[str]) -> None:
        self.bench = bench
        self.data = data
        self.rows = rows
        self.figures: dict[str, Figures] = defaultdict(lambda: defaultdict(list))
        self.programs = [Program(TARN, bench.tarn)]
        if set(rows) - {"warm", "key"}:
            self.programs += kvrocks_programs(bench, data)
        self.loads = 0

    def get(self, server: Server, *words: object) -> dict[str, float]:
        """Reads uniform keys. Each load has a seed of its own, so that it finds no earlier load's keys in a cache."""
        self.loads += 1
        stolen = stolen_seconds()
        result = self.bench.load(server, *self.data.get_words(), "--seed", self.loads, *words)
        result["stolen"] = (stolen_seconds() - stolen) / result["seconds"]
        if result["misses"] > 0:
            raise RuntimeError("a server has lost keys")
        return dict(result)

    def load(self, name: str, server: Server) -> None:
        """Fills the server. The background work that follows counts, too."""
        before = server.cpu_seconds()
        self.figures["load rate"][name].append(self.bench.fill(server, *self.data.set_words())["per_second"])
        come_to_rest(server)
        if name == TARN:  # The paced snapshot for this load would otherwise come during the reads.
            with suppress(Refused):
                server.ask("BGREWRITEAOF")
            come_to_rest(server)
        self.figures["load"][name].append((server.cpu_seconds() - before) * 1e6 / self.data.keys)
        os.sync()

    def reads(self, name: str, server: Server, pipeline: int) -> None:
        """GET at full speed, after a run that fills the caches."""
        self.get(server, "--pipeline", pipeline, "--warmup", 0, "--seconds", self.bench.seconds / 2)
        before = read_bytes(server)
        result = self.get(server, "--pipeline", pipeline, "--warmup", 0, "--seconds", 2 * self.bench.seconds)
        self.figures[f"get{pipeline}"][name].append(result["cpu_us"])
        self.figures[f"get{pipeline} rate"][name].append(result["per_second"])
        self.figures[f"get{pipeline} read"][name].append((read_bytes(server) - before) / 1024 / result["commands"])

    def bare_disk(self, seconds: float) -> dict[str, float]:
        """Paced reads of a file that is as large as the data."""
        path = Path(self.bench.directory, "blocks")
        if not path.exists():
            with path.open("wb") as file:
                file.writelines([os.urandom(MIB)] * (DATA_PER_MEMORY * self.data.memory_mib))
                os.fsync(file.fileno())
        command = [self.bench.compile("bare_disk", "program"), str(path), str(RATE), str(seconds)]
        return dict(json.loads(subprocess.check_output(["taskset", "-c", str(min(SERVER_CORE)), *command])))

    def paced(self, servers: dict[str, Server]) -> None:
        """The p99 of GET at a fixed rate."""
        seconds = LATENCY_RUNS * self.bench.seconds
        results = {f"{TARN} on one core": self.get(servers[TARN], *PACED, "--seconds", seconds)}
        for name, server in servers.items():
            unpin(server)
            results[name] = self.get(server, *PACED, "--seconds", seconds)
        for name, result in results.items():
            self.figures["p99 stolen"][name].append(100 * result["stolen"])
        for name, result in (results | {DISK: self.bare_disk(seconds)}).items():
            self.figures["p99"][name].append(result["p99_us"] / 1000)
            self.figures["p99 rate"][name].append(result["per_second"])
            self.figures["p99 cpu"][name].append(result["cpu_us"])

    def warm(self, server: Server, number: int) -> None:
        """The p99.9 of GET of warm keys: alone, beside paced reads of cold keys, and beside as many warm reads."""
        seconds = LATENCY_RUNS * self.bench.seconds
        unpin(server)
        self.bench.fill(server, "--command", "set", *WARM_KEYS)
        others = [("quiet", ()), ("beside cold", PACED), ("beside warm", PACED + WARM_KEYS)]
        for name, words in in_turns(others, number):
            with ThreadPoolExecutor() as pool:
                other = pool.submit(self.get, server, *words, "--seconds", seconds + 0.3) if words else None
                result = self.get(server, *WARM_KEYS, "--connections", 4, "--rate", WARM_RATE, "--seconds", seconds)
                self.figures["warm"][name].append(result["p999_us"])
                if other:
                    other.result()

    def key(self, server: Server, empty_bytes: int) -> None:
        """Drives the values out of memory. All remaining memory counts, apart from names and warm values."""
        server.ask("CONFIG", "SET", "maxmemory", "1")
        come_to_rest(server)
        server.ask("CONFIG", "SET", "maxmemory", "0")
        keys = int(server.ask("DBSIZE"))
        warm_bytes = (keys - int(fields_of(server, "cold")["tarn_cold_keys"])) * VALUE_BYTES
        self.figures["key"][TARN].append((counted_bytes(server) - empty_bytes - warm_bytes) / keys - KEY_SIZE)

    def round_run(self, number: int) -> None:
        """Measures each row once."""
        with ExitStack() as stack:
            servers = {program.name: stack.enter_context(program.start(SERVER_CORE, extra=self.data.options()))
                       for program in in_turns(self.programs, number)}
            for server in servers.values():
                server.wait_until_loaded()
            empty_bytes = counted_bytes(servers[TARN])
            for name, server in servers.items():
                self.load(name, server)
            for pipeline in (1, 16):
                for name, server in servers.items() if f"get{pipeline}" in self.rows else ():
                    self.reads(name, server, pipeline)
            if "p99" in self.rows:
                self.paced(servers)
            for name, server in servers.items():
                self.figures["resident"][name].append(server.rss_bytes() / MIB)
            if "warm" in self.rows:
                self.warm(servers[TARN], number)
            if "key" in self.rows:
                self.key(servers[TARN], empty_bytes)

    def median(self, figure: str, name: str) -> float:
        return statistics.median(self.figures[figure][name])

    def medians(self, figure: str, digits: int = 2) -> str:
        return ", ".join(f"{name} {self.median(figure, name):.{digits}f}" for name in self.figures[figure])

    def p99_verdict(self) -> str:
        """The target holds for a fast disk. A server that does not reach the rate misses it."""
        if self.median("p99", DISK) >= DISK_P99_MS_MAX:
            return f"target {P99_TARGET_MS} not judged: the bare disk is not below {DISK_P99_MS_MAX}"
        keeps_up = self.median("p99 rate", TARN) >= RATE_MIN
        return verdict(self.bench, "p99", self.median("p99", TARN) if keeps_up else float("inf"), P99_TARGET_MS)

    def row_text(self, row: str) -> str:
        """The row's figures and target."""
        if row == "p99":
            return f"p99 of GET at {RATE}/s, ms: {self.medians(row)}; {self.p99_verdict()}"
        if row == "warm":
            ratio = ratio_of(self.figures[row], "beside cold", "quiet")
            return f"p99.9 of warm keys, us: {self.medians(row, 0)}; {verdict(self.bench, row, ratio, WARM_TARGET)}"
        if row == "key":
            return ("bytes of a cold key beside its name: "
                    + verdict(self.bench, row, self.median(row, TARN), KEY_BYTES_TARGET))
        text = f"CPU per command, us: {self.medians(row)}; "
        if KVROCKS not in self.figures[row]:
            return text + f"target {CPU_TARGETS[row]} not judged: no --peer is Kvrocks"
        return text + verdict(self.bench, row, ratio_of(self.figures[row], TARN, KVROCKS), CPU_TARGETS[row])

    def report(self) -> None:
        """Prints each row, and below it the figures that have no target."""
        for row in self.rows:
            print(f"{row:<10}{self.row_text(row)}")
            for detail, title, digits in (("rate", "per second", 0), ("read", "KiB read from the device per GET", 1),
                                          ("cpu", "CPU per read, us", 1),
                                          ("stolen", "% of a core that the host withheld", 1)):
                if f"{row} {detail}" in self.figures:
                    print(f"{'':<12}{title}: {self.medians(f'{row} {detail}', digits)}")
        print(f"{'':<10}resident memory, MiB: {self.medians('resident', 0)}", flush=True)


def files_per_live_byte(server: Server) -> float:
    """The room that the cold files take on the disk, against the bytes of live values."""
    size = 0
    for path in Path(server.directory, "cold").glob("*.cold"):
        with suppress(FileNotFoundError):
            size += path.stat().st_blocks * 512
    return size / int(fields_of(server, "cold")["tarn_cold_bytes"])


def churn(bench: Bench, data: Data) -> None:
    """Overwrites uniform keys. For every ten writes, one key is deleted, one expires, and one is read."""
    with store_start(bench.tarn, SERVER_CORE, extra=data.options()) as server:
        server.wait_until_loaded()
        bench.fill(server, *data.set_words())
        ratios: list[float] = []
        writes = 0
        while writes < CHURN_WRITES_PER_KEY * data.keys:
            common = ("--connections", 4, "--pipeline", 16, "--warmup", 0)
            result = bench.load(server, *data.set_words(), *common, "--seed", writes, "--seconds", CHURN_STEP_SECONDS)
            bench.load(server, "--words", "DEL key:000#;PEXPIRE key:000# 500;GET key:000#", "--keys", data.keys,
                       *common, "--seed", writes + 1, "--rate", result["per_second"] / 2,
                       "--seconds", CHURN_STEP_SECONDS / 5)
            writes += result["commands"]
            ratios.append(files_per_live_byte(server))
        print(f"{'churn':<10}files / live bytes, over {writes / data.keys:.1f} writes per key: "
              f"at most {max(ratios):.2f}; at the end {verdict(bench, 'churn', ratios[-1], FILES_TARGET)}", flush=True)


def run(bench: Bench) -> None:
    """All rows, or those of --rows."""
    data = Data(bench.options.maxmemory or MEMORY_MIB)
    print(f"\ncold: {data.keys} values of {VALUE_BYTES} bytes, {data.memory_mib} MiB of memory", flush=True)
    rows = [row for row in (*CPU_TARGETS, "p99", "warm", "key") if bench.wants_row(row)]
    if rows:
        comparison = Comparison(bench, data, rows)
        for number in range(bench.options.rounds or (1 if bench.quick else ROUNDS)):
            comparison.round_run(number)
        comparison.report()
    if bench.wants_row("churn"):
        churn(bench, Data((data.memory_mib + 1) // 2))
    cold_overhead.run(bench)
