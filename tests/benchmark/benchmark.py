"""Benchmarks Tarn against other servers, and prints the results as ratios. See tests/benchmark/README.md.

Every figure is a median over rounds, and in each round the servers are measured one right after
the other, so that a machine that slows down slows all of them.
"""

import argparse
import json
import os
import re
import signal
import subprocess
import sys
import tempfile

import access
import aging
import bloom
import cluster
import cold
import cold_data
import cold_scale
import commands
import compare
import compression_options
import compression_rows
import cpu
import documents
import elements
import forwarding
import held
import memory
import misses
import misses_options
import moves
import neighbors
import overload
import pacing
import pauses
import persistence
import pipelines
import read_leases
import renames
import replication
import reshard
import restore
import saving
import scripts
import search
import shipped
import streams
import threads
import threads_auto
import threads_model
import tick
import tls
import tracking
import transactions
import undo
import write_quorum
from peers import TARN, Program, peers_find
from rows import ROWS, TARGETS
from server import Refused, compile_command, store_start

HERE = os.path.dirname(os.path.abspath(__file__))
TOP = os.path.dirname(os.path.dirname(HERE))
SERVER_CORE = 0
LOAD_CORE = 1
LOAD_SECONDS_MAX = 600
PARTS = persistence.PARTS | replication.PARTS | cluster.PARTS | {
    "collections": elements.run, "pauses": pauses.run, "reshard": reshard.reshard_run,
    "overload": overload.run, "commands": commands.run, "pacing": pacing.run,
    "access": access.run, "moves": moves.run, "leases": read_leases.run, "json": documents.run,
    "scripts": scripts.run, "streams": streams.run, "threads": threads.run,
    "auto": threads_auto.run, "model": threads_model.run, "tls": tls.run, "tracking": tracking.run,
    "undo": undo.run, "forwarding": forwarding.run, "transactions": transactions.run,
    "shipped": shipped.run, "bloom": bloom.run, "restore": restore.run, "cold": cold.run, "saving": saving.run,
    "cold-scale": cold_scale.run, "compare": compare.run, "pipelines": pipelines.run, "misses": misses.run,
    "aging": aging.run, "neighbors": neighbors.run, "compression": compression_rows.run, "held": held.run,
    "renames": renames.run, "search": search.run, "write-quorum": write_quorum.run}


class Bench:
    """What every measurement needs: the programs, and how long to measure."""

    def __init__(self, options, directory):
        self.tarn = os.environ.get("TARN_SERVER") or tarn_find()
        self.peers = peers_find(options.peer, are_optional=set(options.what) <= {"threads", "workers"})
        self.programs = [Program(TARN, self.tarn), *self.peers]
        # For the parts that need Redis' own options: its log, snapshots, replicas, cluster and TLS.
        self.redis = next((peer.binary for peer in self.peers if not peer.command), "redis-server")
        self.seconds = options.seconds or (0.5 if options.quick else 1.0)
        self.quick = options.quick
        self.rounds = options.rounds or (3 if options.quick else 5)
        self.keys = options.keys
        self.directory = directory
        self.profile = options.profile
        self.options = options
        self.judged = []
        self.has_wanted_row = False
        self.load_binary = self.compile("load", "generator", "options", "parts", "program", "replies")
        self.bare_binary = self.compile("bare", "program")

    def compile(self, *names, flags=()):
        """Makes the program that is called as its first source is."""
        binary = os.path.join(self.directory, names[0])
        sources = [os.path.join(HERE, name + ".c") for name in names]
        subprocess.run([*compile_command(), "-o", binary, *sources, *flags], check=True)
        return binary

    def wants_row(self, name):
        """Whether --rows names this row, or is not given."""
        is_wanted = any(re.fullmatch(pattern, name) for pattern in (self.options.rows or ".*").split(","))
        self.has_wanted_row |= is_wanted
        return is_wanted

    def judge(self, name, figure, target, at_least=False):
        """Says whether a figure meets its target, and remembers it for the end. A target is the
        highest figure that meets it, or with at_least the lowest."""
        if target is None:
            return ""
        is_met = figure >= target if at_least else figure <= target
        self.judged.append((name, figure, target, is_met))
        return "met" if is_met else "MISSED"

    def load(self, server, *words, core=LOAD_CORE):
        """Runs the load generator once and returns what it measured. If the server answers with an
        error, the generator prints it, and Refused is raised."""
        command = [self.load_binary, "--port", str(server.port), "--pid", str(server.pid),
                   "--core", str(core)] + [str(word) for word in words]
        result = subprocess.run(command, stdout=subprocess.PIPE, check=False,
                                timeout=LOAD_SECONDS_MAX)
        if result.returncode != 0:
            raise Refused(f"the load on {server.process.args[0]} has failed")
        return json.loads(result.stdout)

    def fill(self, server, *words, core=LOAD_CORE):
        return self.load(server, "--fill", "--connections", 8, "--pipeline", 64, *words, core=core)


def tarn_find():
    """The server that utils/run has built, or that of README.md's way to install, or of the tests."""
    for folder in ("server", "release", "test"):
        server = os.path.join(TOP, "build", folder, "tarn-server")
        if os.access(server, os.X_OK):
            return server
    sys.exit("no tarn-server found: utils/build build/server makes one, or name one: "
             "TARN_SERVER=/path utils/benchmark")


def profile(bench, row):
    """Records where Tarn spends its time in one row: perf report -i FILE shows it."""
    with store_start(bench.tarn, {SERVER_CORE}) as tarn:
        bench.fill(tarn, *row.fill_words())
        recorder = subprocess.Popen(["perf", "record", "-q", "-g", "-o", bench.profile,
                                     "-p", str(tarn.pid)])
        try:
            bench.load(tarn, *row.load_words(), "--seconds", bench.seconds)
        finally:
            recorder.send_signal(signal.SIGINT)
            recorder.wait()


def summary(bench):
    """Lists the missed targets, if the run has judged any."""
    if not bench.judged:
        return
    missed = [(name, figure, target) for name, figure, target, is_met in bench.judged if not is_met]
    print(f"\ntargets met: {len(bench.judged) - len(missed)} of {len(bench.judged)}")
    for name, figure, target in missed:
        print(f"  missed: {name} {figure:.2f}, target {target:.2f}")


def rows_find(names):
    """`cpu` is all rows, `targets` those that have one, else a row's name or a pattern of names."""
    found = []
    for name in names:
        if name in ("cpu", "all"):
            chosen = list(ROWS.values())
        elif name == "targets":
            chosen = [row for row in ROWS.values() if row.name in TARGETS]
        else:
            chosen = [row for row in ROWS.values() if re.fullmatch(name, row.name)]
        found += [row for row in chosen if row not in found]
    return found


def main():
    parser = argparse.ArgumentParser(
        prog="utils/benchmark", description=__doc__.splitlines()[0],
        epilog="CPU rows: " + " ".join(ROWS) + ". TARN_SERVER is the path of the server to measure. "
        "REDIS_SERVER and VALKEY_SERVER are colon-separated paths of servers to compare with, which may include "
        "another tarn-server. The CPU rows, memory, collections, scripts and streams compare with the best of these "
        "servers; other benchmarks compare with the first. To measure persistence with 2 million keys, run "
        "'utils/benchmark log snapshot restart' on an idle machine.")
    parser.add_argument("what", nargs="*", default=["all"],
                        help=f"benchmarks to run: all, cpu, targets, memory, tick, {', '.join(PARTS)}, or CPU rows")
    parser.add_argument("--quick", action="store_true",
                        help="run only the benchmarks that have a target, with shorter and fewer rounds")
    parser.add_argument("--peer", metavar="COMMAND", action="append", default=[],
                        help="also compare with the server that this command starts; {port}, {threads} and {dir} "
                        "are substituted. May be repeated")
    parser.add_argument("--rows", metavar="NAME,...",
                        help="run only these rows of collections, scripts, streams, threads, auto, model, undo, saving, "
                        "forwarding, transactions, pipelines, shipped, compare, misses, aging, neighbors, overload, "
                        "commands, pacing, compression, held, renames, search, cold or cold-scale; a name may be a "
                        "pattern")
    parser.add_argument("--rounds", type=int, help="number of rounds for each row")
    parser.add_argument("--seconds", type=float, help="duration of each measurement")
    parser.add_argument("--keys", type=int, help="number of keys to load, except in CPU rows, memory and tick; "
                        "in commands, the number of elements of the large size")
    parser.add_argument("--value-bytes", metavar="N", type=int, default=saving.VALUE_BYTES,
                        help="size of each value in saving; from 16384 on, all values are equal (default: %(default)d)")
    parser.add_argument("--delay", metavar="MS", type=float, default=pipelines.DELAY_MS,
                        help="round-trip time between nodes in the trips-* rows of pipelines (default: %(default)g)")
    parser.add_argument("--maxmemory", metavar="SIZE", type=cold_data.mib_of,
                        help=f"memory limit for cold (default: {cold.MEMORY_MIB}mb) and cold-scale (default: "
                        f"{cold_scale.MEMORY_MIB}mb), which load ten times as much data, and for aging (default: "
                        f"{aging.MEMORY_MIB}mb)")
    parser.add_argument("--output", metavar="DIRECTORY", default=os.path.join(TOP, "build", "benchmark"),
                        help="where compare, commands, misses, compression, aging, neighbors, pacing and threads write "
                        "their results (default: build/benchmark)")
    parser.add_argument("--profile", metavar="FILE",
                        help="profile Tarn with perf during the first run of the first row, and exit")
    group = parser.add_argument_group(
        "threads (also named workers), auto, model",
        "threads compares 1 to N workers with the I/O threads of Redis and Valkey on this machine, and prints a report "
        "in Markdown. With --workers or --before, it also checks the project's targets.")
    group.add_argument("--workers", metavar="N,...",
                       help="thread counts to compare (default for threads: 1, 2, 4 and so on up to the number of "
                       "cores; for auto: 1,auto)")
    group.add_argument("--generators", metavar="N", type=int,
                       help="number of load generator processes in threads (default: half the number of cores)")
    group.add_argument("--before", metavar="PROGRAM",
                       help="compare with this tarn-server in threads, access, undo, saving, forwarding, transactions, "
                       "pipelines, aging, neighbors, pacing, compression and cold")
    misses_options.add_to(parser)
    compression_options.add_to(parser)
    search.add_options(parser)
    options = parser.parse_args()
    compression_options.held_out_resolve(parser, options)
    what = ["threads" if name == "workers" else name for name in options.what]
    if options.quick and what == ["all"]:
        what = ["targets", "memory", "tick", *PARTS]

    special = ("memory", "tick", *PARTS)
    for pattern in what + (options.rows or "").split(","):
        try:
            re.compile(pattern)
        except re.error as error:
            parser.error(f"{pattern} is not a pattern: {error}")
    rows = rows_find([name for name in what if name not in special])
    for name in what:
        if name not in special and not rows_find([name]):
            parser.error(f"no such row: {name}")
    for name in ("rounds", "seconds", "keys", "delay", "requests", "generators"):
        if getattr(options, name) is not None and getattr(options, name) <= 0:
            parser.error(f"--{name} must be above 0")
    if options.profile and not rows:
        parser.error("--profile needs a CPU row, such as get16")

    with tempfile.TemporaryDirectory(prefix="tarn-benchmark-") as directory:
        bench = Bench(options, directory)
        for program in bench.programs:
            print(f"{program.name}: {program.command or program.binary}", flush=True)
        if options.profile:
            profile(bench, rows[0])
            return
        if rows:
            cpu.run(bench, rows)
        if "memory" in what or "all" in what:
            memory.run(bench)
        if "tick" in what or "all" in what:
            tick.run(bench)
        for name, run in PARTS.items():
            if name in what or "all" in what:
                run(bench)
        if options.rows and not bench.has_wanted_row:
            raise RuntimeError(f"--rows names no row of {' '.join(what)}")
        if bench.judged:
            summary(bench)


if __name__ == "__main__":
    try:
        main()
    except KeyboardInterrupt:
        sys.exit(130)
    except (RuntimeError, subprocess.SubprocessError) as error:
        sys.exit(f"benchmark: {error}")
