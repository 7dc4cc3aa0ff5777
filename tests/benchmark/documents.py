"""JSON documents: CPU per command, bytes of log, and memory, beside strings and hashes with the same content.

The document has 1063 bytes of text: 50 members on three levels, with short strings, numbers and booleans.
"""

from __future__ import annotations

import json
import statistics
from collections.abc import Iterator
from contextlib import ExitStack
from functools import partial

from elements import DIGITS, PIPELINE, SECONDS, SERVER_CORE, Command, send, used_bytes
from peers import TARN, Bench, Program
from server import Refused, Server

KEYS = 20_000
MEMORY_KEYS = 1_000_000
LARGE_PARTS = 1024
OF_PEER = 0.25
LOG_BYTES_MAX = 100

compact = partial(json.dumps, separators=(",", ":"))


def customer() -> dict[str, object]:
    """The document. Its text has no blanks, because the load generator splits words at blanks."""
    return {
        "id": 4711042, "login": "customer-4711042", "email": "customer-4711042@example.com", "active": True,
        "created_at": "2024-03-17T09:41:27Z", "balance": 1520.75, "currency": "EUR",
        "address": {"street": "Long-Station-Road-112", "city": "Northfield", "postcode": "48151",
                    "country": "DE", "latitude": 51.9607, "longitude": 7.6261},
        "plan": "professional", "visits": 1000,
        "tags": ["newsletter", "returning", "mobile", "verified"],
        "orders": [{"order_id": f"ord-2024-00{number}731", "product": "wireless-keyboard-compact",
                    "quantity": number, "price": 49.95, "shipped": number < 4} for number in range(1, 6)],
        "settings": {"language": "en-GB", "theme": "dark", "alerts": False, "page_size": 50},
        "referrer": None, "note": ""}


TEXT = compact(customer())
COUNT_IN_LARGE = f"JSON.NUMINCRBY large $.customers[{LARGE_PARTS * 2 // 3}].visits 1"
# Name, command, the command to compare with, and the highest ratio that meets the target.
ROWS = [
    ("JSON.GET of the root / GET", "JSON.GET j:# $", "GET s:#", 2.0),
    ("JSON.SET of the root / SET", f"JSON.SET j:# $ {TEXT}", f"SET s:# {TEXT}", 3.0),
    ("JSON.GET of a member / HGET", "JSON.GET j:# $.plan", "HGET h:# plan", 1.5),
    ("NUMINCRBY in 1 MiB / 1 KiB", COUNT_IN_LARGE, "JSON.NUMINCRBY small $.visits 1", 2.0),
]


def copies(count: int, name: str, prefix: str, *rest: str) -> Iterator[Command]:
    """The command for `count` keys, named as the load generator names them."""
    for number in range(count):
        yield [name, f"{prefix}:{number:0{DIGITS}}", *rest]


def counters() -> Iterator[Command]:
    """A document of 1 KiB, and one of 1 MiB."""
    yield ["JSON.SET", "small", "$", TEXT]
    yield ["JSON.SET", "large", "$", compact({"customers": [customer()] * LARGE_PARTS})]


def start_filled(bench: Bench, stack: ExitStack) -> dict[str, Server]:
    """Starts all programs, and returns those that have taken the documents."""
    servers = {}
    for program in bench.programs:
        server = stack.enter_context(program.start({SERVER_CORE}))
        try:
            send(server, counters())
        except Refused:
            continue
        send(server, copies(KEYS, "JSON.SET", "j", "$", TEXT))
        servers[program.name] = server
    fields = [word for name, value in customer().items() for word in (name, compact(value))]
    send(servers[TARN], copies(KEYS, "SET", "s", TEXT))
    send(servers[TARN], copies(KEYS, "HSET", "h", *fields))
    return servers


def measure(bench: Bench, loads: list[tuple[Server, str]]) -> list[float]:
    """The median CPU per command of each load, in microseconds. The loads take turns."""
    rounds = [[float(bench.load(server, "--words", words, "--keys", KEYS, "--pipeline", PIPELINE,
                                "--warmup", 0.1, "--seconds", SECONDS)["cpu_us"]) for server, words in loads]
              for _ in range(bench.rounds)]
    return [statistics.median(figures) for figures in zip(*rounds)]


def report(bench: Bench, name: str, ours: float, other: float, target: float) -> None:
    """Prints two figures, and their ratio beside its target."""
    verdict = bench.judge(name.strip(), ours / other, target)
    print(f"{name:32}{ours:10.2f}{other:10.2f}{ours / other:8.2f}  target {target}: {verdict}", flush=True)


def cpu_table(bench: Bench) -> None:
    """Prints each row, and below it the same command on the peers that have JSON."""
    print(f"\njson: CPU per command at pipeline {PIPELINE}, microseconds")
    with ExitStack() as stack:
        peers = start_filled(bench, stack)
        tarn = peers.pop(TARN)
        for name, words, plain, target in ROWS:
            if not bench.wants_row(name):
                continue
            # A peer that rewrites the large document would take minutes to drain its pipelines.
            others = [] if words == COUNT_IN_LARGE else [(peer, words) for peer in peers.values()]
            ours, base, *theirs = measure(bench, [(tarn, words), (tarn, plain), *others])
            report(bench, name, ours, base, target)
            for peer_name, figure in zip(peers, theirs):
                report(bench, f"  the same / {peer_name}", ours, figure, OF_PEER)


def log_bytes(program: Program) -> int:
    """The bytes that one NUMINCRBY in the large document adds to the log, with its frame."""
    with program.start({SERVER_CORE}, extra=["--appendonly", "yes"]) as server:
        send(server, counters())
        positions = []
        for _ in range(2):
            server.ask(*COUNT_IN_LARGE.split())
            positions.append(int(server.ask("INFO", "everything").partition("tarn_log_position:")[2].split()[0]))
        return positions[1] - positions[0]


def memory_mb(program: Program, commands: Iterator[Command]) -> float:
    """The memory that the commands add to a new server."""
    with program.start({SERVER_CORE}) as server:
        before = used_bytes(server)
        send(server, commands)
        return (used_bytes(server) - before) / 1e6


def run(bench: Bench) -> None:
    """Prints all figures."""
    tarn = next(program for program in bench.programs if program.name == TARN)
    cpu_table(bench)
    if bench.wants_row("log"):
        report(bench, "log of NUMINCRBY / limit, bytes", log_bytes(tarn), LOG_BYTES_MAX, 1.0)
    if bench.wants_row("memory"):
        report(bench, "a million / as strings, MB", memory_mb(tarn, copies(MEMORY_KEYS, "JSON.SET", "j", "$", TEXT)),
               memory_mb(tarn, copies(MEMORY_KEYS, "SET", "s", TEXT)), 1.0)
