"""Client-side caches under writes: programs read through the caches of real client libraries, and must never
see a value that is older than a write which was acknowledged before they began to read.

A reader gets a line with keys. It sends PING on each connection that gets invalidations, reads the keys
through its cache, and prints a line of JSON: {"values": [...], "hits": N}, or {} if a node was away.
"""

import json
import os
import random
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Optional

from .cluster import FAILURES_OPTIONS, TAGS, Cluster, killed, primary_of, slot_move, wait_until
from .resp import Closed, Connection, Frame, Timeout
from .server import REDIS_SERVER, Server
from .smoke import TOP, Skipped, SmokeError, npm_modules

KEYS = [f"{{{tag}}}{number}" for tag in TAGS for number in range(4)]
PAUSE_SECONDS = 0.003
WRITE_SECONDS_MAX = 5.0
REDIRECTS_MAX = 5
# Each reader has so many hits, and the writer so many writes, between two events.
HITS_MIN = 60
WRITES_MIN = 30


class Writer:
    """Gives keys ever higher versions. A version is a value, or the key's absence."""

    def __init__(self, ports: list[int], evicts: bool) -> None:
        self.ports = ports
        self.kinds = [self.put, self.put, self.delete, self.expire] + ([self.evict] if evicts else [])
        self.connections: dict[int, Connection] = {}
        self.acknowledged = dict.fromkeys(KEYS, 0)  # the highest such version
        self.absent = dict.fromkeys(KEYS, 0)        # the highest version that may be an absence
        self.version = 0
        self.writes = 0

    def ask(self, *words: object) -> Frame:
        """Follows MOVED and ASK. Raises OSError if the outcome is unknown."""
        port, is_asked = random.choice(self.ports), False
        for _ in range(REDIRECTS_MAX):
            connection = self.connections.pop(port, None) or Connection(port, WRITE_SECONDS_MAX)
            if is_asked:
                connection.command("ASKING")
            reply: Frame = connection.command(*words)
            self.connections[port] = connection
            if not reply.is_error:
                return reply
            if not reply.payload.startswith((b"MOVED ", b"ASK ")):
                break
            port, is_asked = int(reply.payload.rpartition(b":")[2]), reply.payload.startswith(b"ASK")
        raise OSError(reply.payload)

    def put(self, key: str) -> None:
        """A plain write."""
        self.ask("SET", key, self.version)

    def delete(self, key: str) -> None:
        """The version is the key's absence."""
        self.absent[key] = self.version
        self.ask("DEL", key)

    def vanish(self, key: str, lifetime_ms: int, remove: Callable[[], object]) -> None:
        """Writes a value with an expiry. The next version is its absence, acknowledged by a read."""
        self.absent[key] = self.version + 1
        self.ask("SET", key, self.version, "PX", lifetime_ms)
        self.acknowledged[key] = self.version
        self.version += 1
        time.sleep(PAUSE_SECONDS)
        remove()
        while not self.ask("GET", key).is_null:
            time.sleep(PAUSE_SECONDS)

    def expire(self, key: str) -> None:
        """The key expires."""
        self.vanish(key, 10, lambda: None)

    def evict(self, key: str) -> None:
        """The key is evicted: no other one has an expiry."""
        try:
            self.vanish(key, 3_600_000, lambda: self.ask("CONFIG", "SET", "maxmemory", 1))
        finally:
            self.ask("CONFIG", "SET", "maxmemory", 0)

    def step(self) -> None:
        """One write. If it fails, it may have happened or not."""
        key = random.choice(KEYS)
        self.version += 1
        try:
            random.choice(self.kinds)(key)
            self.acknowledged[key] = self.version
            self.writes += 1
        except (OSError, Closed, Timeout):
            pass
        time.sleep(PAUSE_SECONDS)


class Reader:
    """A program that reads through a cache."""

    def __init__(self, args: list[str], env: Optional[dict[str, str]], writer: Writer) -> None:
        self.name = os.path.basename(args[1])
        self.writer = writer
        self.process = subprocess.Popen(  # pylint: disable=consider-using-with
            args, env=env, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.hits = 0

    def step(self) -> None:
        """Has all keys read, and raises SmokeError if a value is too old."""
        assert self.process.stdin is not None and self.process.stdout is not None
        acknowledged = dict(self.writer.acknowledged)
        print(*KEYS, file=self.process.stdin, flush=True)
        answer = json.loads(self.process.stdout.readline())
        for key, value in zip(KEYS, answer.get("values", ())):
            if (self.writer.absent[key] if value is None else int(value)) < acknowledged[key]:
                raise SmokeError(f"{self.name} read {value} for {key} after version "
                                 f"{acknowledged[key]} was acknowledged")
        self.hits += answer.get("hits", 0)
        time.sleep(PAUSE_SECONDS)


def readers_start(writer: Writer) -> list[Reader]:
    """One for each client library."""
    ports = [str(port) for port in writer.ports]
    env = dict(os.environ, PYTHONDONTWRITEBYTECODE="1")
    programs = [["/usr/bin/python3", os.path.join(TOP, "compat", "cache_redis_py.py")]]
    try:
        env["NODE_PATH"] = npm_modules()
        programs += [["node", os.path.join(TOP, "npm", name)]
                     for name in ("cache_node_redis.js", "cache_ioredis.js")]
    except Skipped as skipped:
        print(f"skipped: caches of ioredis and node-redis: {skipped}", flush=True)
    return [Reader(program + ports, env, writer) for program in programs]


@contextmanager
def checking(writer: Writer) -> Iterator[Callable[[], None]]:
    """Runs the writer and all readers meanwhile. Yields a function that waits until all have got on."""
    readers = readers_start(writer)
    ends = threading.Event()
    failures: list[str] = []

    def repeat(step: Callable[[], None]) -> None:
        try:
            while not ends.is_set():
                step()
        except (SmokeError, OSError, ValueError) as error:
            failures.append(repr(error))

    def get_on() -> None:
        hits, writes = [reader.hits + HITS_MIN for reader in readers], writer.writes + WRITES_MIN
        wait_until("the writer writes, and all caches have hits", lambda: failures or (
            writer.writes >= writes and all(reader.hits >= n for reader, n in zip(readers, hits))))
        if failures:
            raise SmokeError(failures[0])

    steps = [writer.step] + [reader.step for reader in readers]
    threads = [threading.Thread(target=repeat, args=(step,)) for step in steps]
    for thread in threads:
        thread.start()
    try:
        get_on()
        yield get_on
    finally:
        ends.set()
        for reader in readers:
            reader.process.kill()
            reader.process.wait()
        for thread in threads:
            thread.join()


def caches_of_a_node(program: str) -> None:
    """client-side caches while keys are written, expire, are evicted and exceed the tracking table"""
    server = Server(program, ("--maxmemory-policy", "volatile-random"), "server",
                    None if program == REDIS_SERVER else 3)
    try:
        with checking(Writer([server.port], evicts=True)) as get_on:
            for limit in (0, 0, len(KEYS) - 2, 0):
                server.configure("tracking-table-max-keys", limit)
                get_on()
    finally:
        server.kill()


def caches_of_a_cluster(program: str) -> None:
    """client-side caches while a primary is killed and slots move"""
    if program == REDIS_SERVER:
        raise Skipped("redis-server promises less")
    with Cluster(program, 1, workers=2, options=FAILURES_OPTIONS) as cluster:
        slots = [int(cluster.first.ask("CLUSTER", "KEYSLOT", f"{{{tag}}}")) for tag in TAGS]
        with checking(Writer([node.port for node in cluster.nodes], evicts=False)) as get_on:
            killed(cluster, slots[0])
            # slot_move() cannot handle the failovers that a short timeout causes on a busy machine.
            for node in cluster.nodes:
                node.server.configure("cluster-node-timeout", 15000)
            get_on()
            cluster.settle()
            for slot in slots:
                source = primary_of(cluster, slot)
                view = cluster.first.nodes()
                slot_move(source, next(node for node in cluster.nodes
                                       if node is not source and "master" in view[node.id][0]), slot)
                get_on()
