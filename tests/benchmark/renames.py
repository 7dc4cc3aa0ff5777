"""`renames`: the longest wait of other clients during RENAME and COPY of a million elements. See README.md."""

from __future__ import annotations

import select
import socket
import statistics
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

from neighbors import wait_until
from peers import Bench
from persistence import ALL_CORES
from server import Server, free_port

ELEMENTS, BATCH = 1_000_000, 20_000
ADD = {"list": "'RPUSH', KEYS[1], 'element:' .. i", "hash": "'HSET', KEYS[1], 'field:' .. i, i",
       "set": "'SADD', KEYS[1], 'member:' .. i", "zset": "'ZADD', KEYS[1], i, 'player:' .. i",
       "stream": "'XADD', KEYS[1], '*', 'player', i"}
# Each request has a reply of one line.
PROBES = {"GET": b"GET missing\r\n", "INCR": b"INCR counter\r\n",
          "EVAL": b"EVAL \"return redis.call('INCR', KEYS[1])\" 1 scripted\r\n"}
TARGETS_MS = {"GET": 10, "INCR": 25, "EVAL": 25}  # with the default settings
SETTINGS = {"default": (), "always": ("appendfsync", "always"), "quorum": ("write-quorum", "2")}
PROBE_PAUSE_SECONDS = 0.001
TAIL_SECONDS = 0.3  # the WAL is still being written after the reply
SETTLE_SECONDS = 0.5


@contextmanager
def running(bench: Bench) -> Iterator[Server]:
    """Yields a server with the default settings, except that it saves no snapshot on its own."""
    port = free_port()
    command = [bench.tarn, "--port", str(port), "--bind", "127.0.0.1", "--save", "", "--appendonly", "yes",
               "--auto-aof-rewrite-percentage", "0"]
    with tempfile.TemporaryDirectory(prefix="tarn-benchmark-") as directory, \
            Server([*command, "--dir", directory], port, ALL_CORES) as server:
        server.wait_until_loaded()
        yield server
        server.process.kill()


def longest_waits(server: Server, command: str) -> dict[str, float]:
    """Runs the command while each probe repeats its request. Returns the longest wait of each, and the command's
    duration, in milliseconds."""
    with ExitStack() as stack:
        requests = PROBES | {"duration": command.encode() + b"\r\n"}
        names = {stack.enter_context(socket.create_connection(("127.0.0.1", server.port))): name for name in requests}
        waits = dict.fromkeys(requests, 0.0)
        due = dict.fromkeys(names, 0.0)
        sent: dict[socket.socket, float] = {}
        end = float("inf")
        while sent or time.monotonic() < end:
            for connection in [each for each, when in due.items() if when <= time.monotonic() < end]:
                del due[connection]
                sent[connection] = time.monotonic()
                connection.sendall(requests[names[connection]])
            for connection in select.select(list(sent), [], [], PROBE_PAUSE_SECONDS)[0]:
                name, now, reply = names[connection], time.monotonic(), connection.recv(1000)
                if reply[:1] in (b"", b"-") or reply == b":0\r\n":
                    raise RuntimeError(f"{requests[name]!r} was answered with {reply!r}")
                waits[name] = max(waits[name], (now - sent.pop(connection)) * 1000)
                if name in PROBES:
                    due[connection] = now + PROBE_PAUSE_SECONDS
                else:
                    end = now + TAIL_SECONDS
        return waits


def measure(bench: Bench, setting: str, kind: str) -> None:
    """Prints the medians of the rounds, for RENAME and for COPY."""
    with ExitStack() as stack:
        server = stack.enter_context(running(bench))
        if setting == "quorum":
            replica = stack.enter_context(running(bench))
            replica.ask("REPLICAOF", "127.0.0.1", str(server.port))
            wait_until(lambda: "master_link_status:up" in replica.ask("INFO", "replication"), "the replica")
        elements = bench.keys or ELEMENTS
        for first in range(0, elements, BATCH):
            server.ask("EVAL", f"for i = {first}, {min(first + BATCH, elements) - 1} do redis.call({ADD[kind]}) end",
                       "1", "name:0")
        if SETTINGS[setting]:
            server.ask("CONFIG", "SET", *SETTINGS[setting])
        commands = {"RENAME": [f"RENAME name:{i} name:{i + 1}" for i in range(bench.rounds)],
                    "COPY": [f"COPY name:{bench.rounds} copy:{i}" for i in range(bench.rounds)]}
        for verb, lines in commands.items():
            rounds = []
            for line in lines:
                time.sleep(SETTLE_SECONDS)
                rounds.append(longest_waits(server, line))
            row = f"{setting}-{kind} {verb}"
            medians = {name: statistics.median(waits[name] for waits in rounds) for name in rounds[0]}
            verdicts = [f"{name} {bench.judge(f'renames {row}, {name}', medians[name], target)}"
                        for name, target in TARGETS_MS.items() if setting == "default"]
            print(f"{row:<24}{''.join(f'{value:>10.1f}' for value in medians.values())}  {', '.join(verdicts)}", flush=True)


def run(bench: Bench) -> None:
    """All rows, or those of --rows."""
    print(f"\n{'renames: ms':<24}{''.join(f'{name:>10}' for name in (*PROBES, 'duration'))}")
    for setting in SETTINGS:
        for kind in ADD:
            if bench.wants_row(f"{setting}-{kind}"):
                measure(bench, setting, kind)
