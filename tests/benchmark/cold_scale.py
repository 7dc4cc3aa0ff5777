"""`cold-scale`: ten times maxmemory goes through a load, a snapshot, kill -9, a restart, a new replica and a move.

The same follows at ten times that size. Each step's time and peak of resident memory are printed. The run fails if a
digest differs, or if a server's resident memory has exceeded its bound.
"""

from __future__ import annotations

import os
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

import moves
import reshard
from cold_data import MIB, Data, fields_of, wait_until
from peers import Bench
from persistence import high_water, high_water_reset
from server import Refused, Server, free_port, store_start

MEMORY_MIB = 32
GROWTH = 10
WORKERS = 2
# The bound is so many times maxmemory, plus a fixed amount for the log's frames and the buffers of files and links.
RESIDENT_PER_MEMORY = 1.5
RESIDENT_FIXED_MIB = 128
# DEBUG DIGEST stops a node until it has read all values. That must neither end links nor cause a failover.
OPTIONS = (*reshard.OPTIONS, "--enable-debug-command", "local", "--cluster-replica-no-failover", "yes",
           "--repl-timeout", "3600")


class Journey:
    """The servers and the steps of one size."""

    def __init__(self, bench: Bench, data: Data, stack: ExitStack) -> None:
        self.bench = bench
        self.data = data
        self.stack = stack
        self.servers: dict[str, Server] = {}
        self.steps: dict[str, tuple[float, float]] = {}  # seconds, and the highest peak in MiB
        self.digest = ""

    def start(self, role: str) -> Server:
        """A new node, which joins the primary's cluster."""
        bus_port = str(free_port())
        server = self.stack.enter_context(store_start(
            self.bench.tarn, os.sched_getaffinity(0), WORKERS,
            [*OPTIONS, *self.data.options(), "--cluster-port", bus_port]))
        server.wait_until_loaded()
        if self.servers:
            self.servers["primary"].ask("CLUSTER", "MEET", "127.0.0.1", str(server.port), bus_port)
        else:
            server.ask("CLUSTER", "ADDSLOTSRANGE", "0", str(reshard.SLOTS - 1))
        self.servers[role] = server
        wanted = {"cluster_state:ok", f"cluster_known_nodes:{len(self.servers)}"}
        wait_until("the cluster is up",
                   lambda: all(wanted <= set(node.ask("CLUSTER", "INFO").split()) for node in self.servers.values()))
        return server

    @contextmanager
    def step(self, name: str) -> Iterator[None]:
        """Measures the enclosed code, and prints its line."""
        for server in self.servers.values():
            high_water_reset(server)
        began = time.monotonic()
        yield
        seconds = time.monotonic() - began
        peaks = {role: high_water(server) / MIB for role, server in self.servers.items()}
        self.steps[name] = (seconds, max(peaks.values()))
        print(f"{name:<10}{seconds:8.2f} s   peak MiB: "
              + ", ".join(f"{role} {peak:.0f}" for role, peak in peaks.items()), flush=True)

    def check(self, role: str) -> None:
        """The server has all keys, and the digest of the first check."""
        keys = int(self.servers[role].ask("DBSIZE"))
        digest = self.servers[role].ask("DEBUG", "DIGEST")
        self.digest = self.digest or digest
        if (keys, digest) != (self.data.keys, self.digest):
            raise RuntimeError(f"the {role} has {keys} keys with digest {digest}, "
                               f"not {self.data.keys} with {self.digest}")

    def snapshot(self) -> None:
        """Saves in the background, after a snapshot that the log may have asked for."""
        primary = self.servers["primary"]

        def has_begun() -> bool:
            try:
                return bool(primary.ask("BGSAVE"))
            except Refused as error:
                if "in progress" not in str(error) and "is active" not in str(error):
                    raise
                return False

        wait_until("a snapshot can begin", has_begun)
        with self.step("snapshot"):
            wait_until("the snapshot ends", lambda: fields_of(primary, "persistence")["rdb_bgsave_in_progress"] == "0")
        if fields_of(primary, "persistence")["rdb_last_bgsave_status"] != "ok":
            raise RuntimeError("the snapshot has failed")

    def restart(self) -> None:
        """Kills the primary, and starts it again."""
        old = self.servers.pop("primary")
        old.process.kill()
        old.process.wait()
        with self.step("restart"):
            new = self.stack.enter_context(Server(old.process.args, old.port, os.sched_getaffinity(0)))
            self.servers["primary"] = new
            wait_until("the restart ends", lambda: fields_of(new, "persistence")["loading"] == "0")

    def run(self) -> None:
        """All steps."""
        primary = self.start("primary")
        with self.step("load"):
            self.bench.fill(primary, *self.data.set_words(), core=-1)
        self.snapshot()
        # New values for a tenth of the keys, so that the restart needs the log, too.
        self.bench.fill(primary, *self.data.set_words(), "--keys", self.data.keys // 10, "--seed", 2, core=-1)
        with self.step("digest"):
            self.check("primary")
        self.restart()
        self.check("primary")
        primary = self.servers["primary"]
        replica = self.start("replica")
        with self.step("replica"):
            replica.ask("CLUSTER", "REPLICATE", primary.ask("CLUSTER", "MYID"))
            wait_until("the replica has its copy", lambda: has_caught_up(replica, primary))
        self.check("replica")
        target = self.start("target")
        with self.step("move"):
            moves.move_atomically(primary, target, reshard.SLOTS)
        self.check("target")
        print(f"all digests are {self.digest}", flush=True)


def has_caught_up(replica: Server, primary: Server) -> bool:
    """Whether the replica has all of the primary's log."""
    fields = fields_of(replica, "replication")
    return (fields.get("master_link_status") == "up"
            and fields["master_repl_offset"] == fields_of(primary, "replication")["master_repl_offset"])


def run(bench: Bench) -> None:
    """The rows `small` and `large`, and how time and memory have grown between them."""
    memory_mib = bench.options.maxmemory or MEMORY_MIB
    results = []
    excesses = []
    for row, data in (("small", Data(memory_mib)), ("large", Data(GROWTH * memory_mib))):
        if not bench.wants_row(row) or (bench.quick and results):
            continue
        bound_mib = RESIDENT_PER_MEMORY * data.memory_mib + RESIDENT_FIXED_MIB
        print(f"\ncold-scale: {data.keys} values of 1 KiB, maxmemory {data.memory_mib}mb; "
              f"resident memory may reach {bound_mib:.0f} MiB", flush=True)
        with ExitStack() as stack:
            journey = Journey(bench, data, stack)
            journey.run()
        results.append(journey.steps)
        excesses += [f"{name} ({row})" for name, (_, peak) in journey.steps.items() if peak > bound_mib]
    if len(results) == 2:
        print(f"\n{GROWTH} times the data took so many times the time and the memory")
        for name, (seconds, peak) in results[0].items():
            print(f"{name:<10}{results[1][name][0] / seconds:8.1f}{results[1][name][1] / peak:8.1f}")
    if excesses:
        raise RuntimeError(f"resident memory has exceeded its bound in: {', '.join(excesses)}")
