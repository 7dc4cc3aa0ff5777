"""`pacing`: the latency of requests during BGSAVE, `redis-cli --rdb` and a replica's full sync, with default settings.

A server holds 500,000 values of 1 KiB, and gets 20,000 requests a second: one SET for four GETs. Latency counts from
when a request was due. The rows are idle (no background work), bgsave, rdb and sync. Rows that begin with quota- limit
the server to the CPU time of one core. They need the permission to create a cgroup, and are skipped without it.
"""

from __future__ import annotations

import contextlib
import json
import os
import statistics
import subprocess
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Optional

import saving
from peers import TARN, Bench, Figures, Program, in_turns, ratio_of
from persistence import ALL_CORES
from report import BAR_HEIGHT, MARGIN, ROW_GAP, number, svg_bar, svg_rule, svg_start, svg_text
from server import Server, free_port

KEYS = 500_000
VALUE_BYTES = 1024
RATE = 20_000
CONNECTIONS = 50
WARMUP_SECONDS = 1
IDLE_SECONDS = 2
QUOTA_US = 100_000  # in each period of the same length
QUOTA = "quota-"
STEPS = {"idle": "No background work", "bgsave": "BGSAVE", "rdb": "redis-cli --rdb", "sync": "Full sync"}
P99_TARGET_MS = 3
SAVE_TARGET = 2  # times the duration of Valkey's BGSAVE
# Chart geometry, in pixels.
LEFT, TOP, PANEL_WIDTH, BAR_WIDTH = 186, 104, 300, 230

Result = dict[str, Any]  # one line of pacing.jsonl


@contextlib.contextmanager
def quota_group() -> Iterator[Optional[Path]]:
    """Yields a new cgroup with a quota of one core, below the cgroup of this process, or None if that is not allowed."""
    rows = [line.split(":", 2) for line in Path("/proc/self/cgroup").read_text(encoding="utf-8").splitlines()]
    old = [path for _, controllers, path in rows if "cpu" in controllers.split(",")]
    group = Path(f"/sys/fs/cgroup/{'cpu' + old[0] if old else rows[-1][2]}/tarn-benchmark-{os.getpid()}")
    with contextlib.ExitStack() as stack:
        try:
            group.mkdir()
            stack.callback(group.rmdir)
            (group / ("cpu.cfs_quota_us" if old else "cpu.max")).write_text(str(QUOTA_US), encoding="utf-8")
        except OSError as error:
            print(f"Skipping the rows {QUOTA}*: cannot create a cgroup with a CPU quota: {error}", flush=True)
            yield None
        else:
            yield group


@contextlib.contextmanager
def running(program: Program, directory: str, group: Optional[Path]) -> Iterator[Server]:
    """Yields a server with default settings. It starts inside the cgroup, so that it can adapt to the quota."""
    port = free_port()
    command = [program.binary, "--port", str(port), "--bind", "127.0.0.1", "--dir", directory]
    if group:
        command = ["sh", "-c", 'echo $$ > "$0" && exec "$@"', str(group / "cgroup.procs"), *command]
    with Server(command, port, ALL_CORES) as server:
        try:
            server.wait_until_loaded()
            yield server
        finally:
            server.process.kill()  # A shutdown would save again.


def download_rdb(server: Server) -> None:
    """Fetches an RDB file with the commands of `redis-cli --rdb`, and discards it."""
    with server.connect() as stream:
        stream.write(b"REPLCONF capa eof\r\nREPLCONF rdb-only 1\r\n")
        stream.flush()
        stream.readline()
        stream.readline()
        stream.write(b"SYNC\r\n")
        stream.flush()
        while (header := stream.readline()) == b"\n":
            pass
        if not header.startswith(b"$"):
            raise RuntimeError(f"SYNC failed: {header!r}")
        mark = header[len("$EOF:"):].strip() if header.startswith(b"$EOF:") else b""
        left, last = -1 if mark else int(header[1:]), b""
        while (left != 0) and not (mark and last.endswith(mark)):
            piece = stream.read1(1 << 18)
            if not piece:
                raise RuntimeError("the RDB file is incomplete")
            left, last = left - len(piece), last[-len(mark):] + piece[-len(mark):] if mark else b""


@contextlib.contextmanager
def background_work(step: str, program: Program, server: Server) -> Iterator[None]:
    """Runs the step to its end. A replica lives until the context ends, so that its exit is not measured."""
    with contextlib.ExitStack() as stack:
        if step == "idle":
            time.sleep(IDLE_SECONDS)
        elif step == "bgsave":
            server.ask("BGSAVE")
            saving.wait_until_saved(server)
        elif step == "rdb":
            download_rdb(server)
        else:
            directory = stack.enter_context(tempfile.TemporaryDirectory(prefix="tarn-benchmark-"))
            replica = stack.enter_context(running(program, directory, None))
            # The replica stands for another machine, so it must not take CPU time from the primary or the clients.
            for thread in os.listdir(f"/proc/{replica.pid}/task"):
                os.sched_setscheduler(int(thread), os.SCHED_IDLE, os.sched_param(0))
            replica.ask("REPLICAOF", "127.0.0.1", str(server.port))
            saving.wait_for(lambda: "master_link_status:up" in replica.ask("INFO", "replication"))
        yield


def latency_since_last(load: subprocess.Popen[str]) -> Result:
    """The percentiles of the replies since the previous call."""
    assert load.stdin and load.stdout
    print(file=load.stdin, flush=True)
    if not (line := load.stdout.readline()):
        raise RuntimeError("the load generator has failed")
    return dict(json.loads(line))


def measure(bench: Bench, load_binary: str, program: Program, group: Optional[Path],
            steps: list[str]) -> Iterator[tuple[str, Result]]:
    """Fills one server, and yields the latency and the duration of each step."""
    data = ["--keys", str(bench.keys or KEYS), "--size", str(VALUE_BYTES), "--values", "text"]
    with tempfile.TemporaryDirectory(prefix="tarn-benchmark-") as directory, running(program, directory, group) as server:
        # Only the steps start background work, and Redis does not wait for further replicas.
        server.ask("CONFIG", "SET", "save", "3600 1", "auto-aof-rewrite-percentage", "0", "repl-diskless-sync-delay", "0")
        bench.fill(server, "--command", "set", *data)
        command = [load_binary, "--port", str(server.port), "--rate", str(RATE), "--connections", str(CONNECTIONS), *data]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as load:
            for step in steps:
                time.sleep(WARMUP_SECONDS)
                latency_since_last(load)
                began = time.monotonic()
                with background_work(step, program, server):
                    yield step, latency_since_last(load) | {"seconds": time.monotonic() - began}


def figures_of(results: list[Result], row: str, field: str) -> Figures:
    """One field of a row, for each server and round."""
    figures: Figures = {}
    for result in results:
        if result["row"] == row:
            figures.setdefault(result["server"], []).append(result[field])
    return figures


def verdict(bench: Bench, results: list[Result], row: str) -> str:
    """Judges Tarn's p99, and the duration of its BGSAVE."""
    p99_ms = statistics.median(figures_of(results, row, "p99_us")[TARN]) / 1000
    text = f"p99 {p99_ms:.2f} ms, target {P99_TARGET_MS}: {bench.judge(f'pacing {row}', p99_ms, P99_TARGET_MS)}"
    seconds = figures_of(results, row, "seconds")
    valkey = next((name for name in seconds if name.startswith("valkey")), None)
    if valkey and row.endswith("bgsave"):
        ratio = ratio_of(seconds, TARN, valkey)
        text += (f"; duration {ratio:.2f} of {valkey}, target {SAVE_TARGET}: "
                 f"{bench.judge(f'pacing {row} duration', ratio, SAVE_TARGET)}")
    return text


def chart(results: list[Result]) -> str:
    """A bar for each row and server in two panels: the p99, and the duration. Each panel has one scale from zero."""
    servers = list(dict.fromkeys(result["server"] for result in results))
    rows = list(dict.fromkeys(result["row"] for result in results))
    row_height = max(len(servers), 2) * BAR_HEIGHT + ROW_GAP
    width, height = LEFT + 2 * PANEL_WIDTH + MARGIN, TOP + len(rows) * row_height + 2 * MARGIN
    parts = svg_start(width, height, "Latency during background work (lower is better)")
    parts += [svg_bar(MARGIN + index * 150, 48, BAR_HEIGHT - 2, index, name.capitalize())
              for index, name in enumerate(servers)]
    for position, row in enumerate(rows):
        top = TOP + position * row_height
        parts += [svg_rule(top, width),
                  svg_text(MARGIN, top + row_height / 2 - 3, STEPS[row.removeprefix(QUOTA)], weight="bold"),
                  svg_text(MARGIN, top + row_height / 2 + 13, "quota of one core" if QUOTA in row else "no quota", 12)]
    for column, (heading, field, factor) in enumerate((("p99 in ms", "p99_us", 1e-3), ("Duration in s", "seconds", 1))):
        left = LEFT + column * PANEL_WIDTH
        cells = {(position, servers.index(name)): statistics.median(values) * factor
                 for position, row in enumerate(rows) if field != "seconds" or not row.endswith("idle")
                 for name, values in figures_of(results, row, field).items()}
        parts.append(svg_text(left, TOP - 10, heading, weight="bold"))
        parts += [svg_bar(left, TOP + position * row_height + ROW_GAP // 2 + 1 + index * BAR_HEIGHT,
                          BAR_WIDTH * value / max(cells.values()), index, number(value))
                  for (position, index), value in cells.items()]
    note = (f"{results[0]['keys']:,} values of 1 KiB, and {RATE:,} requests per second, timed from when each was due. "
            "Default settings.")
    return "\n".join([*parts, svg_text(MARGIN, height - 12, note, 12), "</svg>\n"])


def run(bench: Bench) -> None:
    """Runs one round, unless --rounds asks for more. Writes pacing.jsonl and pacing.svg."""
    programs = [program for program in bench.programs if not program.command]
    if bench.options.before:
        programs.append(Program(saving.BEFORE, bench.options.before))
    load_binary = bench.compile("pacing_load", "generator", "options", "parts", "program", "replies")
    keys = bench.keys or KEYS
    print(f"\npacing: {keys} values of {VALUE_BYTES} B, {RATE} requests per second\n"
          f"{'':<30}{'p50 ms':>9}{'p99 ms':>9}{'p99.9 ms':>9}{'max ms':>9}{'seconds':>9}", flush=True)
    results: list[Result] = []
    for prefix in ("", QUOTA):
        steps = [step for step in STEPS if bench.wants_row(prefix + step)]
        with quota_group() if prefix and steps else contextlib.nullcontext() as group:
            for turn in range(bench.options.rounds or 1) if steps and (group or not prefix) else ():
                for program in in_turns(programs, turn):
                    for step, result in measure(bench, load_binary, program, group, steps):
                        results.append({"row": prefix + step, "server": program.name, "keys": keys} | result)
                        cells = "".join(f"{result[name] / 1000:>9.2f}" for name in ("p50_us", "p99_us", "p999_us", "max_us"))
                        print(f"{prefix + step:<14}{program.name:<16}{cells}{result['seconds']:>9.2f}", flush=True)
    for row in dict.fromkeys(result["row"] for result in results if not result["row"].endswith("idle")):
        print(f"{row:<14}{verdict(bench, results, row)}")
    if results:
        output = Path(bench.options.output)
        output.mkdir(parents=True, exist_ok=True)
        (output / "pacing.jsonl").write_text("".join(json.dumps(result) + "\n" for result in results), encoding="utf-8")
        (output / "pacing.svg").write_text(chart(results), encoding="utf-8")
        print(f"Raw results and chart: {output}/pacing.jsonl, pacing.svg")
