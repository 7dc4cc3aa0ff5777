"""`restore`: the time of `tarn-cluster restore`, in restarts of a node that has the same keys.

A cluster of one node is filled, backed up and restarted from its snapshot. Then the backup goes into new clusters,
with and without TLS. All nodes have the log on, and share this machine with the tool.
"""

import contextlib
import os
import statistics
import subprocess
import tempfile
import time
from typing import Any, Iterator

from persistence import ALL_CORES
from reshard import TOOL
from server import Server, free_port, store_start

KEYS = 10_000_000
KEYS_QUICK = 1_000_000
SIZE = 64
SHARDS = (1, 3)
RESTARTS_TARGET = 3.0
TLS_TARGET = 1.3
NODE = ("--cluster-enabled", "yes", "--appendonly", "yes")


def run_tool(bench: Any, *words: object) -> None:
    """Runs tarn-cluster, with the tarn-snapshot of the server's build."""
    subprocess.run([TOOL, *map(str, words)], stdout=subprocess.DEVNULL, check=True,
                   env={**os.environ, "TARN_SERVER": bench.tarn})


def start_node(bench: Any, *options: str, directory: str | None = None) -> Server:
    """Starts a node that is in no cluster yet, or the node of that directory."""
    return store_start(bench.tarn, ALL_CORES, extra=(*NODE, "--cluster-port", str(free_port()), *options),
                       directory=directory)


@contextlib.contextmanager
def new_cluster(bench: Any, folder: str, shards: int, has_tls: bool) -> Iterator[tuple[list[Server], list[str]]]:
    """Yields the nodes, and the options with which the tool reaches them. The folder has the certificates."""
    access = ["--cacert", f"{folder}/ca.crt", "--cert", f"{folder}/client.crt", "--key", f"{folder}/client.key"] * has_tls
    with contextlib.ExitStack() as stack:
        nodes, ports = [], []
        for _ in range(shards):
            port = free_port()
            options = ["--tls-port", str(port), "--tls-cluster", "yes", "--tls-ca-cert-file", f"{folder}/ca.crt",
                       "--tls-cert-file", f"{folder}/server.crt", "--tls-key-file", f"{folder}/server.key"] * has_tls
            nodes.append(stack.enter_context(start_node(bench, *options)))
            ports.append(port if has_tls else nodes[-1].port)
        run_tool(bench, "create", *ports, "--yes", *access)
        yield nodes, ["--node", str(ports[0]), *access]


def make_backup(bench: Any, folder: str, keys: int) -> None:
    """Leaves a node's files in the folder, and a backup of that node."""
    with start_node(bench, directory=folder) as node:
        run_tool(bench, "create", node.port, "--yes")
        bench.fill(node, "--command", "set", "--keys", keys, "--size", SIZE, "--values", "text")
        run_tool(bench, "backup", f"{folder}/backup", "--node", node.port)
        while "in_progress:1" in node.ask("INFO", "persistence"):
            time.sleep(0.1)
        node.ask("SAVE")


def time_restart(bench: Any, folder: str) -> tuple[float, float, float]:
    """Returns the seconds until the first reply, the node's processor seconds, and 0 for the tool."""
    began = time.monotonic()
    with start_node(bench, directory=folder) as node:
        node.wait_until_loaded()
        return time.monotonic() - began, node.cpu_seconds(), 0


def time_restore(bench: Any, folder: str, keys: int, shape: tuple[int, bool]) -> tuple[float, float, float]:
    """Returns the seconds of the whole command, and the processor seconds of the nodes and of the tool."""
    with new_cluster(bench, folder, *shape) as (nodes, access):
        def read_clocks() -> tuple[float, float, float]:
            return time.monotonic(), sum(node.cpu_seconds() for node in nodes), sum(os.times()[2:4])
        before = read_clocks()
        run_tool(bench, "restore", f"{folder}/backup", "--yes", *access)
        after = read_clocks()
        if sum(int(node.ask("DBSIZE")) for node in nodes) != keys:
            raise RuntimeError("the restore has not brought all keys")
        return after[0] - before[0], after[1] - before[1], after[2] - before[2]


def print_row(name: str, runs: list[tuple[float, float, float]]) -> float:
    """Prints the medians, and returns that of the seconds."""
    medians: list[float] = [statistics.median(column) for column in zip(*runs)]
    print(f"{name:<20}" + "".join(f"{median:>12.2f}" for median in medians))
    return medians[0]


def run(bench: Any) -> None:
    """Each round has a restart and all restores."""
    keys = bench.keys or (KEYS_QUICK if bench.quick else KEYS)
    shapes = [(shards, has_tls) for shards in SHARDS for has_tls in (False, True)]
    with tempfile.TemporaryDirectory(prefix="tarn-benchmark-") as folder:
        subprocess.run([os.path.join(os.path.dirname(TOOL), "certificates"), folder], check=True)
        make_backup(bench, folder, keys)
        rounds = [(time_restart(bench, folder), {shape: time_restore(bench, folder, keys, shape) for shape in shapes})
                  for _ in range(bench.rounds)]
    print(f"\nrestore: {keys} keys of {SIZE} B\n{'':<20}{'seconds':>12}{'CPU, nodes':>12}{'CPU, tool':>12}")
    restart = print_row("restart", [figures for figures, _ in rounds])
    seconds = {shape: print_row(f"shards: {shape[0]}{', TLS' * shape[1]}", [restores[shape] for _, restores in rounds])
               for shape in shapes}
    for shards in SHARDS:
        plain, secure = seconds[shards, False] / restart, seconds[shards, True] / seconds[shards, False]
        print(f"shards: {shards}: {plain:.2f} restarts, target {RESTARTS_TARGET:g}: "
              f"{bench.judge(f'restore-{shards}', plain, RESTARTS_TARGET)}; with TLS {secure:.2f} times that, "
              f"target {TLS_TARGET:g}: {bench.judge(f'restore-{shards}-tls', secure, TLS_TARGET)}")
