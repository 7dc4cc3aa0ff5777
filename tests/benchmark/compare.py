"""`compare`: throughput, latency, CPU time and memory of Tarn and its peers, for docs/performance.md.

Each server runs with `appendonly yes` and with `appendonly no`; all other options keep their defaults. One of the two
is the server's default configuration, so the same runs compare both the defaults and equal settings.
"""

from __future__ import annotations

import json
import os
import platform
import re
import tempfile
import time
from pathlib import Path
from typing import Any

import report
import shipped
from peers import Bench, Program, in_turns
from server import Server, free_port

SET_SECONDS = 3     # for each second of --seconds: long enough to include snapshots and log rewrites


def machine() -> dict[str, Any]:
    """Describes the hardware, and measures the write throughput of the disk."""
    model = re.search(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text(encoding="utf-8"))
    return {"cpu": model[1] if model else platform.machine(), "cores": os.cpu_count(),
            "disk_mib_per_second": round(shipped.disk_bytes_per_second() / shipped.MIB)}


def calls(server: Server, command: str) -> int:
    """How often the server has executed the command. Unlike the load generator's count, this includes the warm-up."""
    found = re.search(rf"cmdstat_{command}:calls=(\d+)", server.ask("INFO", "commandstats"))
    return int(found[1]) if found else 0


def command_measure(bench: Bench, server: Server, row: shipped.Row, command: str, seed: int) -> dict[str, float]:
    """Runs one workload. CPU time includes child processes, and the rest of any snapshot that the workload started."""
    cpu_before, _ = shipped.settled_totals(server)
    calls_before = calls(server, command)
    began = os.times()
    result = bench.load(server, *row.arguments(), "--command", command, "--pipeline", row.pipeline, "--seed", seed,
                        "--warmup", 0.1, "--seconds", bench.seconds * (SET_SECONDS if command == "set" else 1))
    ended = os.times()
    if result["misses"]:
        raise RuntimeError(f"{row.name}: {server.process.args[0]} has lost keys")
    cpu, _ = shipped.settled_totals(server)
    load_cpu = ended.children_user + ended.children_system - began.children_user - began.children_system
    return {"per_second": result["per_second"], "p50_us": result["p50_us"], "p99_us": result["p99_us"],
            "cpu_us": round((cpu - cpu_before) * 1e6 / (calls(server, command) - calls_before), 3),
            "server_busy": result["busy"], "load_busy": round(load_cpu / (ended.elapsed - began.elapsed), 2)}


def row_measure(bench: Bench, program: Program, appendonly: str, row: shipped.Row, seed: int) -> list[dict[str, Any]]:
    """Fills a new server, measures the growth of its resident memory, and returns one run of GET and one of SET."""
    port, directory = free_port(), tempfile.mkdtemp(prefix="tarn-benchmark-")
    arguments = [program.binary, "--port", str(port), "--bind", "127.0.0.1", "--dir", directory,
                 "--appendonly", appendonly]
    with Server(arguments, port, shipped.SERVER_CORES, directory) as server:
        server.wait_until_loaded()
        empty_bytes = server.rss_bytes()
        bench.fill(server, *row.arguments(), *(["--pipeline", 1] if row.size >= shipped.MIB else []))
        os.sync()
        shipped.settled_totals(server)
        common = {"server": program.name, "appendonly": appendonly, "size": row.size, "pipeline": row.pipeline,
                  "keys": row.keys, "bytes_per_key": round((server.rss_bytes() - empty_bytes) / row.keys, 1)}
        runs = [{**common, "command": command, **command_measure(bench, server, row, command, seed)}
                for command in ("get", "set")]
        server.process.kill()   # A snapshot at shutdown would only cost time.
        return runs


def run(bench: Bench) -> None:
    """Measures all rows, or those of --rows, and writes raw results, tables and charts to the --output directory."""
    rows = [row for row in shipped.ROWS if bench.wants_row(row.name)]
    if not rows:
        return
    setups = [(program, appendonly) for appendonly in ("yes", "no") for program in bench.programs
              if not program.command]
    output = Path(bench.options.output)
    output.mkdir(parents=True, exist_ok=True)
    with open(output / "results.jsonl", "w", encoding="utf-8") as results:
        print(json.dumps({**machine(), "date": time.strftime("%Y-%m-%d"), "seconds": bench.seconds}), file=results)
        for number in range(bench.rounds):
            print(f"compare: round {number + 1} of {bench.rounds}", flush=True)
            for row in rows:
                for program, appendonly in in_turns(setups, number):
                    for measured in row_measure(bench, program, appendonly, row, number + 1):
                        print(json.dumps({"round": number + 1, **measured}), file=results, flush=True)
    runs = report.runs_read(output / "results.jsonl")
    tables = report.tables(runs)
    (output / "tables.md").write_text(tables, encoding="utf-8")
    report.charts_write(runs, output)
    print(f"\n{tables}\nResults with default settings are bold. Raw results, tables and charts are in {output}")
