"""The cost of each `write-quorum` in a shard of three nodes with a WAL. The same nodes run each setting in turn."""

from __future__ import annotations

import contextlib
import signal
import statistics
import threading
import time
from collections.abc import Iterator

from read_leases import SET, Shard, latency_us, shard_start, wait_for
from server import Server

QUORUMS = ("1", "auto", "2")
SLOW_SECONDS = 0.005
# Each row has a name, the command, connections, the pipeline's depth, and whether one replica is slow.
ROWS = (("SET, 1 client", "set", 1, 1, False), ("SET, 50 clients", "set", 50, 1, False),
        ("SET, 50 clients, pipeline 16", "set", 50, 16, False), ("GET, 50 clients, pipeline 16", "get", 50, 16, False),
        ("SET, 1 client, slow replica", "set", 1, 1, True), ("SET, 50 clients, slow replica", "set", 50, 1, True))


@contextlib.contextmanager
def slowed(node: Server) -> Iterator[None]:
    """Lets the node run only every other SLOW_SECONDS, as a CPU quota does."""
    ended = threading.Event()

    def throttle() -> None:
        while not ended.wait(SLOW_SECONDS):
            node.process.send_signal(signal.SIGSTOP)
            time.sleep(SLOW_SECONDS)
            node.process.send_signal(signal.SIGCONT)
    thread = threading.Thread(target=throttle)
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join()


def is_in_sync(node: Server) -> bool:
    """Whether all replicas are in sync. CLUSTER SHARDS shows any other one as loading."""
    with node.connect() as stream:
        stream.write(b"CLUSTER SHARDS\r\nQUIT\r\n")
        stream.flush()
        return b"loading" not in stream.read()


def choose(nodes: Shard, quorum: str) -> None:
    """Sets the quorum, and waits until the topology has it and both replicas are in sync."""
    for node in nodes:
        node.ask("CONFIG", "SET", "write-quorum", quorum)
    wait_for(lambda: f"tarn_cluster_quorum:{2 if quorum == '2' else 1}" in nodes[0].ask("INFO", "cluster"))
    wait_for(lambda: is_in_sync(nodes[0]))


def pause_ms(nodes: Shard) -> float:
    """Returns the time of the first write after a replica has frozen. That replica does not lead the voters."""
    replica = next(node for node in nodes[1:] if "tarn_cluster_is_leader:0" in node.ask("INFO", "cluster"))
    replica.process.send_signal(signal.SIGSTOP)
    try:
        return latency_us(nodes[0], SET, 1) / 1000
    finally:
        replica.process.send_signal(signal.SIGCONT)


def run(bench) -> None:  # type: ignore[no-untyped-def]
    """Prints the table."""
    print(f"\nwrite-quorum: requests/s, and the median ratio to 1\n{'':<32}" + "".join(f"{name:>18}" for name in QUORUMS))
    with shard_start(bench.tarn, "--appendonly", "yes") as nodes:
        bench.fill(nodes[0], "--command", "set", core=-1)
        for name, command, connections, pipeline, is_slow in ROWS:
            rates: dict[str, list[float]] = {quorum: [] for quorum in QUORUMS}
            for quorum in QUORUMS * bench.rounds:
                choose(nodes, quorum)
                with slowed(nodes[2]) if is_slow else contextlib.nullcontext():
                    rates[quorum].append(bench.load(nodes[0], "--command", command, "--connections", connections, "--pipeline",
                                                    pipeline, "--seconds", bench.seconds, core=-1)["per_second"])
            ratios = {quorum: statistics.median(a / b for a, b in zip(rates[quorum], rates["1"])) for quorum in QUORUMS}
            print(f"{name:<32}" + "".join(f"{statistics.median(rates[quorum]):>12,.0f}{ratios[quorum]:>6.2f}"
                                          for quorum in QUORUMS), flush=True)
        pauses = []
        for _ in range(bench.rounds):
            choose(nodes, "auto")
            time.sleep(4)  # The replica rejoins, and has its vote again.
            pauses.append(pause_ms(nodes))
        print("First SET after a replica has frozen, with auto: " + ", ".join(f"{each:.0f}" for each in pauses) + " ms")
