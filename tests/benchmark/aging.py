"""`aging`: resident memory and CPU time of a full cache whose sizes, types and TTLs drift. See README.md."""

from __future__ import annotations

import os
import signal
import socket
import statistics
import subprocess
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

import cold_overhead
from compression_options import compressible_text, server_options
from peers import Bench, Program, in_turns
from report import BAR_HEIGHT, COLORS, MARGIN, svg_bar, svg_start, svg_text
from server import Server, store_start, tick_figures

MIB = 1 << 20
MEMORY_MIB, TURNS = 256, 50
QUICK_MEMORY_MIB, QUICK_TURNS = 64, 10
TURN_SLICES = 32  # as in aging_load.c
FIXED_BYTES = 32 * MIB
SERVER_CORES, LOAD_CORES = {min(os.sched_getaffinity(0))}, {max(os.sched_getaffinity(0))}
# By default, Redis and Valkey ignore the first 100 MB of waste, and begin with 1% of the CPU time.
PEER_DEFRAG = ("--activedefrag", "yes", "--active-defrag-ignore-bytes", "10mb", "--active-defrag-cycle-min", "25")
RESIDENT_TARGET, CPU_TARGET, STEP_TARGET, COUNTED_TARGET, KEY_BYTES_TARGET = 1.15, 1.15, 1.0, 1.01, 1.0
KEYS = 1_000_000
INDEX = ("FT.CREATE documents SCHEMA text TEXT group TAG number NUMERIC "
         "vector VECTOR FLAT 6 TYPE FLOAT32 DIM 64 DISTANCE_METRIC COSINE")  # the fields of aging_load.c
WAIT_SECONDS_MAX = 300


class Cache:
    """A server and its client. The server is stopped between slices, so that it has no idle time to catch up."""

    def __init__(self, stack: ExitStack, name: str, server: Server, client: list[str]) -> None:
        self.name, self.server = name, stack.enter_context(server)
        stack.callback(server.process.kill)
        server.wait_until_loaded()
        with socket.create_connection(("127.0.0.1", server.port)) as connection:
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self.client = stack.enter_context(subprocess.Popen(  # pylint: disable=consider-using-with
                [client[0], str(connection.fileno()), str(server.pid), *client[1:]], pass_fds=[connection.fileno()],
                stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
        os.sched_setaffinity(self.client.pid, LOAD_CORES)
        self.requests = self.refused = self.slices = 0
        self.resident: list[float] = []

    def write_slice(self, maxmemory: int) -> None:
        """Replaces a part of the cache's content, and records the peak of the current turnover."""
        self.server.process.send_signal(signal.SIGCONT)
        print(file=self.client.stdin, flush=True)
        result = self.client.stdout.readline().split()
        if not result:
            raise RuntimeError(f"the load on {self.name} has failed")
        self.server.process.send_signal(signal.SIGSTOP)
        self.requests, self.refused, peak = map(int, result)
        if self.slices % TURN_SLICES == 0:
            self.resident.append(0)
        self.resident[-1] = max(self.resident[-1], (peak - FIXED_BYTES) / maxmemory)
        self.slices += 1

    def cpu_us(self) -> float:
        return self.server.cpu_seconds() / self.requests * 1e6


def chart(caches: list[Cache], maxmemory: int) -> str:
    """A line for each server, on a scale from zero."""
    left, top, width, height = 56, 56, 560, 260
    ticks = int(max(RESIDENT_TARGET, *(max(cache.resident) for cache in caches)) * 4) + 1
    turns = len(caches[0].resident)
    parts = svg_start(left + width + 230, top + height + 56,
                      "Peak resident memory, less 32 MiB, as a multiple of maxmemory")
    for tick in range(ticks + 1):
        y = top + height * (1 - tick / ticks)
        parts += [f'<path d="M{left} {y:.0f}h{width}" stroke="#d0d7de"/>', svg_text(MARGIN, y + 4, f"{tick / 4:.2f}")]
    parts += [svg_text(left + width * turn / turns - 6, top + height + 18, str(turn))
              for turn in range(0, turns + 1, 10)]
    for index, cache in enumerate(caches):
        points = " ".join(f"{left + width * (turn + 1) / turns:.0f},{top + height * (1 - 4 * share / ticks):.0f}"
                          for turn, share in enumerate(cache.resident))
        parts += [f'<polyline points="{points}" fill="none" stroke="{COLORS[index % len(COLORS)]}" stroke-width="2"/>',
                  svg_bar(left + width + MARGIN, top + index * 24, BAR_HEIGHT - 2, index, cache.name)]
    note = f"Turnovers of a full cache of {maxmemory // MIB} MiB, with drifting sizes, types and TTLs"
    return "\n".join([*parts, svg_text(left, top + height + 42, note, 12), "</svg>\n"])


def judged(bench: Bench, name: str, result: float, target: float) -> None:
    print(f"{name}: {result:.3f}, target {target:.2f} {bench.judge(name, round(result, 3), target)}", flush=True)


def age(drifting: list[Cache], steady: Cache, maxmemory: int, turns: int) -> None:
    """Interleaves the loads. Small values make up most requests of a drifting load, so the steady load keeps pace by
    requests, not by bytes. Otherwise the two would use their CPU time under different noise."""
    for turn in range(turns):
        for index in range(TURN_SLICES):
            for cache in in_turns(drifting, index):
                cache.write_slice(maxmemory)
                while steady.requests < drifting[0].requests:
                    steady.write_slice(maxmemory)
        print(f"turnover {turn + 1} of {turns}: peak {drifting[0].resident[-1]:.3f}, "
              f"CPU ratio so far {drifting[0].cpu_us() / steady.cpu_us():.3f}", flush=True)


def prepare(bench: Bench) -> tuple[int, list[str], tuple[str, ...]]:
    """Returns maxmemory, the beginning of the client's command line, and the options of the servers."""
    maxmemory = (bench.options.maxmemory or (QUICK_MEMORY_MIB if bench.quick else MEMORY_MIB)) * MIB
    return (maxmemory, [bench.compile("aging_load", "program", "replies"), str(maxmemory)],
            ("--bind", "127.0.0.1", "--maxmemory", str(maxmemory), "--maxmemory-policy", "allkeys-lfu"))


def write_text(bench: Bench) -> str:
    """Writes the file from which the client cuts values, and returns its path."""
    path = Path(bench.directory, "aging-text")
    path.write_bytes(compressible_text())
    return str(path)


def indexed(bench: Bench) -> None:
    """The drifting load on Tarn alone, with indexed documents in place of strings."""
    maxmemory, client, options = prepare(bench)
    with ExitStack() as stack:
        server = store_start(bench.tarn, SERVER_CORES, extra=options + server_options(bench, bench.tarn))
        cache = Cache(stack, "Tarn", server, [*client, "documents", write_text(bench)])
        server.ask(*INDEX.split())
        for turn in range(QUICK_TURNS if bench.quick else TURNS):
            for _ in range(TURN_SLICES):
                cache.write_slice(maxmemory)
            server.process.send_signal(signal.SIGCONT)
            documents, size = (info_number(server, "search", f"search_{name}")
                               for name in ("total_num_docs_in_indexes", "used_memory_indexes"))
            print(f"turnover {turn + 1} with an index: peak {cache.resident[-1]:.3f}, {documents} documents, "
                  f"index {size / maxmemory:.2f} of maxmemory, {cache.refused} OOM errors so far", flush=True)
        judged(bench, "with an index: peak resident memory, less 32 MiB, of maxmemory", max(cache.resident), RESIDENT_TARGET)


def turnover(bench: Bench) -> None:
    """Runs the same load on all servers, and compares them."""
    maxmemory, client, options = prepare(bench)
    text_file = [write_text(bench)] if bench.options.value_compression else []
    with ExitStack() as stack:
        def start(name: str, binary: str, extra: tuple[str, ...] = (), load: str = "drifting") -> Cache:
            server = store_start(binary, SERVER_CORES, extra=options + extra + server_options(bench, binary))
            return Cache(stack, name, server, [*client, load, *text_file])

        tarn, steady = start("Tarn", bench.tarn), start("Tarn, steady sizes", bench.tarn, load="steady")
        peers = []
        for peer in bench.peers:
            peers.append(start(peer.name.capitalize(), peer.binary))
            try:
                peers.append(start(f"{peer.name.capitalize()}, activedefrag", peer.binary, PEER_DEFRAG))
            except RuntimeError:
                print(f"{peer.name} does not start with activedefrag")
        caches = [tarn, steady, start("Tarn, activedefrag no", bench.tarn, ("--activedefrag", "no")), *peers]
        age([cache for cache in caches if cache is not steady], steady, maxmemory,
            QUICK_TURNS if bench.quick else TURNS)
        print(f"\n{'aging':<32}{'peak resident':>14}{'CPU us/request':>16}{'requests':>12}{'OOM errors':>12}")
        for cache in caches:
            print(f"{cache.name:<32}{max(cache.resident):>14.3f}{cache.cpu_us():>16.2f}{cache.requests:>12}"
                  f"{cache.refused:>12}")
        tarn.server.process.send_signal(signal.SIGCONT)
        compression_print(bench, tarn.server)
        judged(bench, "peak resident memory, less 32 MiB, of maxmemory", max(tarn.resident),
               min(RESIDENT_TARGET, *(max(peer.resident) for peer in peers)))
        judged(bench, "CPU time with drifting sizes, of steady sizes", tarn.cpu_us() / steady.cpu_us(), CPU_TARGET)
    image = Path(bench.options.output, "aging.svg")
    image.parent.mkdir(parents=True, exist_ok=True)
    image.write_text(chart([tarn, *peers], maxmemory), encoding="utf-8")
    print(f"chart: {image}")


def info_number(server: Server, section: str, name: str) -> int:
    return int(server.ask("INFO", section).partition(f"\n{name}:")[2].split()[0])


def compression_print(bench: Bench, server: Server) -> None:
    """With --value-compression yes, shows whether Tarn has compressed anything."""
    if server_options(bench, bench.tarn):
        keys, size, original = (info_number(server, "memory", f"tarn_compressed_{name}")
                                for name in ("keys", "bytes", "original_bytes"))
        print(f"  compressed: {keys} of {server.ask('DBSIZE')} keys, from {original / MIB:.1f} to {size / MIB:.1f} MiB")


def longest_tick_us(server: Server, command: tuple[str, ...], is_done: Callable[[], bool]) -> float:
    """The longest sampled tick of an otherwise idle server, which takes one step in each tick."""
    server.ask("CONFIG", "RESETSTAT")
    server.ask(*command)
    deadline = time.monotonic() + WAIT_SECONDS_MAX
    while not is_done():
        if time.monotonic() > deadline:
            raise RuntimeError(f"{' '.join(command)} does not finish")
        time.sleep(0.2)
    return max(tick_figures(server)["worker0"].values())


def step_times(bench: Bench, size: int) -> tuple[float, float]:
    """The longest step of a compaction after half of the keys were deleted, and that of a snapshot of the rest."""
    keys = min(bench.keys or KEYS, MEMORY_MIB * MIB // size)
    with store_start(bench.tarn, SERVER_CORES, extra=("--activedefrag", "no")) as server:
        server.wait_until_loaded()
        server.ask("EVAL", f"local value = string.rep('v', {size}) "
                   f"for i = 1, {keys} do redis.call('SET', 'key:' .. i, value) end "
                   f"for i = 1, {keys}, 2 do redis.call('DEL', 'key:' .. i) end", "0")
        return (longest_tick_us(server, ("MEMORY", "PURGE"), lambda: True),
                longest_tick_us(server, ("BGSAVE",), lambda: Path(server.directory, "dump.rdb").exists()))


def steps(bench: Bench) -> None:
    """Judges the best round of each side. The sample of a round can include a command or the periodic housekeeping,
    which take longer than any step."""
    for size in 64, 400, 3000:
        rounds = list(zip(*(step_times(bench, size) for _ in range(bench.rounds))))
        compaction, snapshot = map(statistics.median, rounds)
        print(f"longest tick with {size} B values, median round: {compaction:.0f} us, snapshot {snapshot:.0f} us")
        compaction, snapshot = map(min, rounds)
        judged(bench, f"longest step with {size} B values ({compaction:.0f} us), of a snapshot's ({snapshot:.0f} us)",
               compaction / snapshot, STEP_TARGET)


def key_bytes(bench: Bench, binary: str) -> float:
    """The growth of used_memory for each key."""
    with store_start(binary, SERVER_CORES) as server:
        server.wait_until_loaded()
        empty = info_number(server, "memory", "used_memory")
        bench.fill(server, "--command", "set", "--keys", KEYS)
        return (info_number(server, "memory", "used_memory") - empty) / KEYS


def overhead(bench: Bench) -> None:
    """The cost without any waste, against the server of --before."""
    programs: list[Program] = cold_overhead.programs_of(bench)[:2]
    for command, figures in cold_overhead.instructions(bench, programs).items():
        before, now = (counts[0] for counts in figures.values())
        judged(bench, f"instructions per {command.upper()} ({now:.0f}), of --before", now / before, COUNTED_TARGET)
    before, now = (key_bytes(bench, program.binary) for program in programs)
    judged(bench, f"bytes per key ({now:.1f}), of --before", now / before, KEY_BYTES_TARGET)


def run(bench: Bench) -> None:
    """All rows, or those of --rows."""
    if bench.wants_row("turnover"):
        turnover(bench)
    if bench.wants_row("indexed"):
        indexed(bench)
    if bench.wants_row("steps"):
        steps(bench)
    if bench.wants_row("overhead"):
        if bench.options.before:
            overhead(bench)
        else:
            print("overhead skipped: it needs --before and valgrind")
