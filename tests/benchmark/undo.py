"""`undo`: what the window costs a write, and how long it takes to go back.

One server with the log serves all rows of going back. It takes a snapshot, and ten minutes' writes. Then
comes the moment, and as many writes again. So an undo has to rebuild ten minutes, and to go back as many.
The writes are sent as fast as the server takes them.
"""

import contextlib
import os
import random
import statistics
import subprocess
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any, BinaryIO, Iterator

from persistence import ALL_CORES, MIB, NO_REWRITES, SERVER_CORE, high_water, high_water_reset
from reshard import TOOL
from server import Refused, Server, store_start

KEYS = 10_000_000
KEYS_QUICK = 200_000
SIZE = 64
PIPELINE = 16
STRETCH_WRITES_PER_KEY = 0.6  # in ten minutes: 10,000 a second for KEYS
STRETCH_SECONDS = 600
NAMED_KEYS = 1000
NAMED_ROUNDS = 3
NAMED_SECONDS = 6
SAMPLE_KEYS = 200
POLL_SECONDS = 0.02
LOG = ("--appendonly", "yes")

COST_KEYS = 200_000
COST_SIZE = 200
COST_SECONDS = 3
COST_TARGET = 1.02
RESTARTS_TARGET = 3.0
MEMORY_TARGET_MIB = 256
NAMED_TARGET_SECONDS = 5.0
LATENCY_TARGET = 1.5


def report(bench: Any, name: str, text: str, figure: float, target: float) -> None:
    """Prints one line with its verdict."""
    print(f"{text}: {figure:.2f}, target {target:g}: {bench.judge('undo-' + name, figure, target)}", flush=True)


# ---- what a write costs ----

def snapshots_count(server: Server) -> int:
    """How many snapshots the server has taken by itself."""
    return int(server.ask("INFO", "persistence").partition("aof_rewrites:")[2].split()[0])


def cost_measure(bench: Any, binary: str, extra: tuple[str, ...], seed: int) -> tuple[float, int]:
    """CPU microseconds per SET in a new process, and the snapshots that it took meanwhile."""
    words = ["--command", "set", "--keys", min(bench.keys or COST_KEYS, COST_KEYS), "--size", COST_SIZE,
             "--values", "random"]
    with store_start(binary, SERVER_CORE, extra=LOG + extra) as server:
        bench.fill(server, *words)
        os.sync()
        before = snapshots_count(server)
        load = bench.load(server, *words, "--pipeline", PIPELINE, "--seconds", COST_SECONDS * bench.seconds,
                          "--seed", seed)
        return load["cpu_us"], snapshots_count(server) - before


def cost_run(bench: Any) -> None:
    """The default window against none, and against the build of --before."""
    sides = {"the default window": (bench.tarn, ()), "undo-window 0": (bench.tarn, ("--undo-window", "0"))}
    if bench.options.before:
        sides["--before"] = (bench.options.before, ())
    names = list(sides)
    runs: dict[str, list[tuple[float, int]]] = {name: [] for name in names}
    for number in range(bench.rounds):
        first = number % len(names)
        for name in names[first:] + names[:first]:
            runs[name].append(cost_measure(bench, *sides[name], number + 1))
    print(f"\nundo: SET of {COST_SIZE} B at pipeline {PIPELINE}, with the log\n"
          f"{'server':<20}{'CPU us':>9}{'snapshots in all rounds':>26}")
    for name in names:
        print(f"{name:<20}{statistics.median(cpu for cpu, _ in runs[name]):>9.3f}"
              f"{sum(count for _, count in runs[name]):>26}")
    for name, row in zip(names[1:], ("cost", "cost-before")):
        ratios = [own[0] / other[0] for own, other in zip(runs[names[0]], runs[name])]
        report(bench, row, f"CPU of that with {name} (rounds {min(ratios):.2f} to {max(ratios):.2f})",
               statistics.median(ratios), COST_TARGET)


# ---- going back ----

def reply_read(stream: BinaryIO) -> Any:
    """The next reply: bytes, None, or a list of such."""
    line = stream.readline().rstrip()
    if line[:1] == b"-":
        raise Refused(line.decode())
    if line[:1] == b"*":
        return [reply_read(stream) for _ in range(int(line[1:]))]
    if line[:1] == b"$":
        return None if line[1:2] == b"-" else stream.read(int(line[1:]) + 2)[:-2]
    return line[1:]


def ask(stream: BinaryIO, *words: str) -> Any:
    """One command on an open connection."""
    stream.write((f"*{len(words)}\r\n" + "".join(f"${len(word)}\r\n{word}\r\n" for word in words)).encode())
    stream.flush()
    return reply_read(stream)


class Scene:
    """A server that has a past, and a moment in it."""

    def __init__(self, bench: Any, directory: str) -> None:
        self.bench = bench
        self.directory = directory
        self.keys = bench.keys or (KEYS_QUICK if bench.quick else KEYS)
        self.seeds = iter(range(1, 1_000_000))
        self.server = self.start()
        self.moment_ms = 0
        self.data_bytes = 0
        self.sample: list[bytes] = []

    def start(self) -> Server:
        """Without snapshots of its own, so that each run rebuilds as much."""
        return store_start(self.bench.tarn, ALL_CORES, extra=LOG + NO_REWRITES, directory=self.directory)

    def restart(self) -> float:
        """Seconds from the new process until its first reply."""
        self.server.stop()
        began = time.monotonic()
        self.server = self.start()
        self.server.wait_until_loaded()
        return time.monotonic() - began

    def words(self, keys: int) -> list[Any]:
        """For SETs of new values to the first keys."""
        return ["--command", "set", "--keys", keys, "--size", SIZE, "--values", "text", "--seed", next(self.seeds)]

    def load(self, seconds: float) -> dict[str, float]:
        """Writes to random keys, as fast as the server takes them."""
        return dict(self.bench.load(self.server, *self.words(self.keys), "--pipeline", PIPELINE, "--warmup", 0,
                                    "--seconds", seconds))

    def write_stretch(self) -> None:
        """Ten minutes' writes."""
        left = self.keys * STRETCH_WRITES_PER_KEY
        seconds = 0.01
        while left > 0:
            load = self.load(seconds)
            left -= load["commands"]
            seconds = max(left / load["per_second"] / 2, 0.01)

    def names(self, count: int) -> list[str]:
        """Keys at random; the same ones for the same count."""
        return [f"key:{i:012}" for i in random.Random(count).sample(range(self.keys), min(count, self.keys))]

    def sample_read(self) -> list[bytes]:
        """The number of keys, and some values."""
        with self.server.connect() as stream:
            return [ask(stream, "DBSIZE"), *ask(stream, "MGET", *self.names(SAMPLE_KEYS))]

    def mark(self) -> None:
        """Now is the moment to go back to."""
        self.sample = self.sample_read()
        self.data_bytes = self.server.rss_bytes()
        self.moment_ms = int(time.time() * 1000)
        time.sleep(0.002)

    def undo(self, *more: str) -> float:
        """Seconds that tarn-cluster takes, with its plan."""
        began = time.monotonic()
        subprocess.run([TOOL, "undo", "--node", str(self.server.port), "--to", f"@{self.moment_ms / 1000:.3f}",
                        "--yes", *more], stdout=subprocess.DEVNULL, check=True)
        return time.monotonic() - began


def damage_run(scene: Scene, name: str, restart_seconds: float) -> None:
    """Goes back with all keys, after the damage of that name."""
    high_water_reset(scene.server)
    seconds = scene.undo()
    beyond_mib = (high_water(scene.server) - scene.data_bytes) / MIB
    if scene.sample_read() != scene.sample:
        raise RuntimeError(f"the undo of {name} has not brought the data back")
    report(scene.bench, f"{name}-time", f"{name}: the undo takes {seconds:.1f} s, in restarts",
           seconds / restart_seconds, RESTARTS_TARGET)
    report(scene.bench, f"{name}-memory", f"{name}: peak memory beyond the data, MiB", beyond_mib, MEMORY_TARGET_MIB)


@contextlib.contextmanager
def full_load(scene: Scene) -> Iterator[None]:
    """Writes go on for as long as the block runs."""
    ends: list[bool] = []

    def write() -> None:
        while not ends:
            scene.load(1)

    with ThreadPoolExecutor(1) as pool:
        writing = pool.submit(write)
        try:
            yield
        finally:
            ends.append(True)
            writing.result()


def latency_beside_undos(scene: Scene, seconds: float) -> float:
    """p99.9 of the load while one undo of the named keys follows the other. The server is asked directly,
    because each start of the tool would take a processor from the load."""
    names = scene.names(NAMED_KEYS)
    with ThreadPoolExecutor(1) as pool, scene.server.connect() as stream:
        loading = pool.submit(scene.load, seconds)
        while not loading.done():
            job = ask(stream, "UNDO", "APPLY", "AT", str(scene.moment_ms), "KEYS", str(len(names)), *names).decode()
            status = {b"state": b"running"}
            while status[b"state"] == b"running":
                time.sleep(POLL_SECONDS)
                pairs = ask(stream, "UNDO", "STATUS", job)
                status = dict(zip(pairs[::2], pairs[1::2]))
            if status[b"state"] != b"done":
                raise RuntimeError(f"an undo of named keys has failed: {status[b'error'].decode()}")
        return loading.result()["p999_us"]


def named_run(scene: Scene) -> None:
    """Named keys go back beside full load."""
    bench = scene.bench
    seconds = NAMED_SECONDS * bench.seconds
    times, quiet, beside = [], [], []
    with tempfile.NamedTemporaryFile("w") as file:
        print(*scene.names(NAMED_KEYS), sep="\n", file=file, flush=True)
        for _ in range(NAMED_ROUNDS):
            with full_load(scene):
                times.append(scene.undo("--keys", file.name))
            quiet.append(scene.load(seconds)["p999_us"])
            beside.append(latency_beside_undos(scene, seconds))
    report(bench, "named-time", f"{NAMED_KEYS} named keys beside SETs at pipeline {PIPELINE}, seconds",
           statistics.median(times), NAMED_TARGET_SECONDS)
    report(bench, "named-latency", f"p99.9 of these SETs is {statistics.median(beside):.0f} us, and "
           f"{statistics.median(quiet):.0f} us without an undo; ratio",
           statistics.median(one / other for one, other in zip(beside, quiet)), LATENCY_TARGET)


def scene_run(scene: Scene) -> None:
    """All rows of going back."""
    bench = scene.bench
    rate = scene.keys * STRETCH_WRITES_PER_KEY / STRETCH_SECONDS
    print(f"\nundo: {scene.keys} keys of {SIZE} B. Ten minutes are taken as {rate:.0f} SETs a second", flush=True)
    bench.fill(scene.server, *scene.words(scene.keys))
    scene.server.ask("SAVE")
    scene.write_stretch()
    restart_seconds = scene.restart()
    print(f"a restart from the snapshot and ten minutes of log takes {restart_seconds:.1f} s", flush=True)
    scene.mark()
    scene.write_stretch()
    if bench.wants_row("overwritten"):
        bench.fill(scene.server, *scene.words(max(scene.keys // 10, 1)))
        damage_run(scene, "overwritten", restart_seconds)
    if bench.wants_row("flushall"):
        scene.server.ask("FLUSHALL")
        damage_run(scene, "flushall", restart_seconds)
    if bench.wants_row("named"):
        named_run(scene)


def run(bench: Any) -> None:
    """The rows are cost, overwritten, flushall and named."""
    if bench.wants_row("cost"):
        cost_run(bench)
    if any(bench.wants_row(name) for name in ("overwritten", "flushall", "named")):
        with tempfile.TemporaryDirectory(prefix="tarn-benchmark-") as directory:
            scene = Scene(bench, directory)
            try:
                scene_run(scene)
            finally:
                scene.server.stop()
