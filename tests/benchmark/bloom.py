"""Bloom filters: CPU per command beside that of a set with the same items, and beside peers that have filters."""

from __future__ import annotations

import statistics
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass

from elements import MEMBERS, PIPELINE, SECONDS, SERVER_CORE, Command, many, member, send
from peers import Bench, Program
from server import Refused, Server

OF_SET = 1.1
MOSTLY_ABSENT = 100 * MEMBERS  # numbers from which items are drawn
SIXTEEN = " e#" * 16


def reserved(capacity: int, count: int) -> Iterator[Command]:
    """A filter with an error rate of 1 %, and so many items."""
    yield ["BF.RESERVE", "k", "0.01", str(capacity)]
    yield from many("BF.MADD", "k", member, count)


@dataclass(frozen=True)
class Pair:
    """A command on a filter, and the command that does the same to a set."""

    name: str
    words: str
    of_set: str
    count: int = MEMBERS  # items that are there before
    numbers: int = MEMBERS
    capacity: int = MEMBERS
    target: float | None = OF_SET


PAIRS = [
    Pair("BF.ADD new", "BF.ADD k e#", "SADD s e#", 0, MOSTLY_ABSENT, 3 * MEMBERS),
    Pair("BF.ADD present", "BF.ADD k e#", "SADD s e#"),
    Pair("BF.EXISTS present", "BF.EXISTS k e#", "SISMEMBER s e#"),
    Pair("BF.EXISTS absent", "BF.EXISTS k e#", "SISMEMBER s e#", numbers=MOSTLY_ABSENT),
    Pair("BF.EXISTS 14 sub-filters", "BF.EXISTS k e#", "SISMEMBER s e#", numbers=MOSTLY_ABSENT, capacity=100,
         target=None),
    Pair("BF.EXISTS 138 MB", "BF.EXISTS k e#", "SISMEMBER s e#", capacity=100 * MEMBERS, target=None),
    Pair("BF.MEXISTS of 16", "BF.MEXISTS k" + SIXTEEN, "SMISMEMBER s" + SIXTEEN, target=None),
]


def has_filters(program: Program) -> bool:
    """Whether the server knows the BF commands."""
    with program.start({SERVER_CORE}) as server:
        try:
            server.ask("BF.CARD", "k")
        except Refused:
            return False
    return True


def refill(servers: list[Server], pair: Pair) -> None:
    """Gives each server the filter k, and the first server also the set s."""
    for server in servers:
        server.ask("FLUSHALL", "SYNC")
        send(server, reserved(pair.capacity, pair.count))
    send(servers[0], many("SADD", "s", member, pair.count))


def measure(bench: Bench, servers: list[Server], pair: Pair) -> list[float]:
    """The median CPU per command of the set, then of each server's filter. The loads take turns."""
    loads = [(servers[0], pair.of_set)] + [(server, pair.words) for server in servers]
    rounds = []
    for _ in range(bench.rounds):
        if pair.count == 0:
            refill(servers, pair)
        rounds.append([float(bench.load(server, "--words", words, "--keys", pair.numbers, "--pipeline", PIPELINE,
                                        "--warmup", 0.1, "--seconds", SECONDS)["cpu_us"]) for server, words in loads])
    return [statistics.median(figures) for figures in zip(*rounds)]


def run(bench: Bench) -> None:
    """Prints a line for each pair."""
    programs = list(filter(has_filters, bench.programs))
    print(f"\nbloom: CPU per command at pipeline {PIPELINE}, microseconds: filter, set, ratio", flush=True)
    with ExitStack() as stack:
        servers = [stack.enter_context(program.start({SERVER_CORE})) for program in programs]
        filled = None
        for pair in (pair for pair in PAIRS if bench.wants_row(pair.name)):
            if filled != (pair.capacity, pair.count):
                filled = (pair.capacity, pair.count)
                refill(servers, pair)
            base, ours, *theirs = measure(bench, servers, pair)
            verdict = bench.judge(pair.name, ours / base, pair.target)
            others = "".join(f"  {peer.name}: {figure:.3f}" for peer, figure in zip(programs[1:], theirs))
            print(f"{pair.name:28}{ours:8.3f}{base:8.3f}{ours / base:8.2f} {verdict:6}{others}", flush=True)
