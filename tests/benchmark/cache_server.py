"""A real server that is used as a cache, with a known amount of memory for data.

Client buffers count toward maxmemory, and in a small cache a second connection would evict a tenth of the keys. So
the replay and all other commands share one connection.
"""

from __future__ import annotations

import contextlib
import functools
import json
import os
import socket
import subprocess
from collections.abc import Iterator, Sequence
from typing import Optional

from cache_workload import Workload
from peers import Bench
from server import Refused, Server, store_start

# The client and the server wait for each other, so they run fastest on the same core.
CORES = {min(os.sched_getaffinity(0))}
# Latency histograms and the slow log would allocate memory after the baseline is measured.
OPTIONS = ("--bind", "127.0.0.1", "--latency-tracking", "no", "--slowlog-log-slower-than", "-1")
# The values in a pipeline, as a share of the capacity. The minimum fits in a connection's initial buffers.
BATCH_SHARE, BATCH_BYTES_MIN, BATCH_BYTES_MAX = 0.01, 12 * 1024, 64 * 1024
WARM_UP_KEYS, WARM_UP_PASSES = 128, 8
REPLAY_SECONDS_MAX = 3600


@functools.lru_cache(maxsize=None)
def replay_binary(bench: Bench) -> str:
    """Compiles the client on first use."""
    return bench.compile("replay", "program")


class Cache:
    """A server and the connection to it. Call limit() once, then replay()."""

    def __init__(self, bench: Bench, server: Server, connection: socket.socket, capacity_bytes: int) -> None:
        self.bench, self.server, self.connection, self.capacity_bytes = bench, server, connection, capacity_bytes
        self.empty_rss_bytes = server.rss_bytes()

    def ask(self, *words: str) -> str:
        """Like Server.ask(), but on the shared connection."""
        self.connection.sendall(f"{' '.join(words)}\r\n".encode())
        with self.connection.makefile("rb") as stream:
            line = stream.readline().decode().strip()
            if not line or line[0] == "-":
                raise Refused(f"{' '.join(words)}: {line[1:] or 'the server closed the connection'}")
            return stream.read(int(line[1:]) + 2).decode() if line[0] == "$" else line[1:]

    def metrics(self, section: str, *names: str) -> dict[str, float]:
        """The named fields of an INFO section. Fields that the server lacks are omitted."""
        fields = (line.partition(":") for line in self.ask("INFO", section).splitlines())
        return {name: float(value) for name, _, value in fields if name in names}

    def key_count(self) -> int:
        return int(self.ask("DBSIZE"))

    def counted_bytes(self, *excluded: str) -> int:
        """The memory that counts toward maxmemory, minus the named fields of INFO memory."""
        memory = self.metrics("memory", "used_memory", "mem_not_counted_for_evict", *excluded)
        return int(memory.pop("used_memory") - sum(memory.values()))

    def baseline_measure(self, sizes: str) -> int:
        """The memory of the empty server, including the tables and buffers that it allocates on first use."""
        self.ask("CONFIG", "SET", "maxmemory", "0")
        self.ask("INFO", "memory")
        self.replay(Workload("", "warm-up", sizes, [str(key) for key in range(WARM_UP_KEYS)] * WARM_UP_PASSES))
        for key in range(WARM_UP_KEYS):
            self.ask("DEL", f"{key:08x}")   # FLUSHALL would free the tables again.
        return self.counted_bytes()

    def limit(self, policy: str, sizes: str) -> int:
        """Sets maxmemory to the baseline plus the capacity, and returns it. The policy is set after the warm-up, so
        it learns nothing there, and its memory per key counts as data."""
        maxmemory = self.baseline_measure(sizes) + self.capacity_bytes
        self.ask("CONFIG", "SET", "maxmemory-policy", policy, "maxmemory", str(maxmemory))
        self.ask("CONFIG", "RESETSTAT")
        return maxmemory

    def replay(self, workload: Workload, start: int = 0, stop: Optional[int] = None,
               pipelines: bool = True) -> dict[str, int]:
        """Replays a range of requests. Returns the misses, the missed bytes, and the resident keys at the end."""
        batch_bytes = min(max(int(self.capacity_bytes * BATCH_SHARE), BATCH_BYTES_MIN), BATCH_BYTES_MAX)
        if self.bench.options.no_pipelining or not pipelines:
            batch_bytes = 0
        values = [str(workload.corpus.path)] if workload.corpus else []
        fd = self.connection.fileno()
        done = subprocess.run(
            [replay_binary(self.bench), str(fd), str(batch_bytes), *values],
            input=workload.encoded(start, len(workload.requests) if stop is None else stop), pass_fds=[fd],
            capture_output=True, check=False, timeout=REPLAY_SECONDS_MAX,
            preexec_fn=lambda: os.sched_setaffinity(0, CORES))
        if done.returncode != 0:
            raise Refused(f"{workload.trace} on {self.server.process.args[0]}: {done.stderr.decode().strip()}")
        return {**json.loads(done.stdout), "resident_keys": self.key_count()}


@contextlib.contextmanager
def cache_start(bench: Bench, binary: str, capacity_bytes: int, extra: Sequence[str] = (),
                directory: Optional[str] = None) -> Iterator[Cache]:
    """Starts a server, and kills it at the end. A directory that is given outlives the server."""
    with store_start(binary, CORES, extra=(*OPTIONS, *extra), directory=directory) as server:
        server.wait_until_loaded()
        with socket.create_connection(("127.0.0.1", server.port)) as connection:
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            yield Cache(bench, server, connection, capacity_bytes)
        server.process.kill()
