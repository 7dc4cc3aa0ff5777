"""The servers that Tarn is compared with, and tables that take the best of them as the measure."""

from __future__ import annotations

import os
import re
import shlex
import shutil
import statistics
import subprocess
import tempfile
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from typing import Any, Optional, TypeVar

from server import Refused, Server, free_port, store_start

Bench = Any  # benchmark.Bench, which imports this file
Item = TypeVar("Item")
Figures = dict[str, list[float]]  # a program's name -> its figure in each round

TARN = "tarn"
VERSION_SECONDS_MAX = 10
NAME_WIDTH = 28
BARE = "bare"
OLD_REDIS = "redis 7.0"


@dataclass(frozen=True)
class Target:
    """The highest ratios that pass: to the best peer, and to Redis 7.0 if that is one of the peers."""

    of_best: float = 1.0
    of_old_redis: Optional[float] = None


@dataclass(frozen=True)
class Program:
    """A server to measure. With a `command`, that line starts it; otherwise it takes Redis' options."""

    name: str
    binary: str
    command: str = ""

    def start(self, cores: set[int], threads: str = "1", extra: Sequence[str] = ()) -> Server:
        """A new process that keeps nothing on disk."""
        if not self.command:
            return store_start(self.binary, cores, threads, extra)
        port = free_port()
        folder = tempfile.mkdtemp(prefix="tarn-benchmark-")
        words = [word.replace("{port}", str(port)).replace("{threads}", threads).replace("{dir}", folder)
                 for word in shlex.split(self.command)]
        return Server(words, port, cores, folder)


def bare_program(bench: Bench, words: list[str]) -> Program:
    """The bare responder, with the arguments that say what it expects and answers."""
    return Program(BARE, bench.bare_binary, shlex.join([bench.bare_binary, "--port", "{port}", *words]))


def name_of(binary: str, source: str) -> str:
    """The program's name and version, such as "valkey 9.1.0". `source` is where the user has named it."""
    if shutil.which(binary) is None:
        raise RuntimeError(f"{source}: {binary} is not a program")
    name = os.path.basename(binary).removesuffix("-server")
    try:
        said = subprocess.run([binary, "--version"], stdin=subprocess.DEVNULL, capture_output=True, text=True,
                              errors="replace", timeout=VERSION_SECONDS_MAX, check=False).stdout
    except subprocess.TimeoutExpired:
        return name
    version = re.search(r"\d+\.\d+(\.\d+)?", said.rpartition(" by ")[2])  # Tarn first says which Redis it is like
    return f"{name} {version[0]}" if version else name


def command_program(command: str) -> Program:
    """The server of a --peer option."""
    try:
        words = shlex.split(command)
    except ValueError as error:
        raise RuntimeError(f"--peer: {error}: {command}") from error
    if "{port}" not in command:
        raise RuntimeError(f"--peer needs {{port}}: {command}")
    return Program(name_of(words[0], "--peer"), words[0], command)


def installed(variable: str) -> list[str]:
    """The existing programs of REDIS_SERVER or VALKEY_SERVER. If the variable is not set, the one in PATH."""
    found = []
    for binary in filter(None, (os.environ.get(variable) or variable.lower().replace("_", "-")).split(os.pathsep)):
        if shutil.which(binary):
            found.append(binary)
        else:
            print(f"{binary} was not found and is left out. To compare with it, set {variable} to its path.")
    return found


def peers_find(commands: list[str], are_optional: bool = False) -> list[Program]:
    """The servers of REDIS_SERVER, VALKEY_SERVER and --peer, in this order, each under a name of its own.
    If none is named, the system's redis-server. With `are_optional`, Redis and Valkey take part if they exist."""
    named = [Program(name_of(binary, variable), binary) for variable in ("REDIS_SERVER", "VALKEY_SERVER")
             for binary in (installed(variable) if are_optional else os.environ.get(variable, "").split(os.pathsep))
             if binary]
    named += [command_program(command) for command in commands]
    if not named and not are_optional:
        named = [Program(name_of("redis-server", "REDIS_SERVER is not set"), "redis-server")]
    peers: list[Program] = []
    for peer in named:
        is_taken = peer.name in (TARN, *(other.name for other in peers))
        peers.append(replace(peer, name=f"{peer.name} #{len(peers) + 1}") if is_taken else peer)
    return peers


def in_turns(items: list[Item], number: int) -> list[Item]:
    """The items, with another one first in each round."""
    first = number % len(items)
    return items[first:] + items[:first]


def figures_measure(programs: list[Program], measure: Callable[[Program], float], rounds: int = 1) -> Figures:
    """Measures the programs, one right after the other in each round. A peer that refuses the load is left out."""
    figures: Figures = {program.name: [] for program in programs}
    for number in range(rounds):
        for program in in_turns([program for program in programs if program.name in figures], number):
            try:
                figures[program.name].append(measure(program))
            except Refused:
                if program.name == TARN:
                    raise
                del figures[program.name]
    return figures


def ratio_of(figures: Figures, name: str, other: str) -> float:
    """One program's figure as a ratio to another's: the median over the rounds."""
    return statistics.median(ours / theirs for ours, theirs in zip(figures[name], figures[other]))


def best_peer(bench: Bench, figures: Figures) -> Optional[str]:
    """The peer against which Tarn does worst, if any peer has a figure."""
    names = [peer.name for peer in bench.peers if peer.name in figures and min(figures[peer.name]) > 0]
    return max(names, key=lambda name: ratio_of(figures, TARN, name), default=None)


def column(bench: Bench, text: str) -> str:
    """Text in a column that is wide enough for each program's name."""
    return f"{text:>{max(7, *(len(program.name) for program in bench.programs)) + 2}}"


def heading(bench: Bench, title: str) -> str:
    """The first two lines of a table."""
    names = "".join(column(bench, program.name) for program in bench.programs)
    return f"\n{title}\n{'':<{NAME_WIDTH}}{names}{'of best':>9}{'target':>8}{'':<7}{'floor':>6}"


def medians(bench: Bench, name: str, figures: Figures) -> str:
    """The start of a table's line: each program's median."""
    cells = (f"{statistics.median(figures[program.name]):.2f}" if program.name in figures else "-"
             for program in bench.programs)
    return f"{name:<{NAME_WIDTH}}" + "".join(column(bench, cell) for cell in cells)


def line(bench: Bench, name: str, figures: Figures, target: Optional[Target]) -> str:
    """A table's line: Tarn's ratio to the best peer, and as the floor that of the bare responder if it has run."""
    text = medians(bench, name, figures)
    best = best_peer(bench, figures)
    if best is None:
        return f"{text}{'-':>9}{'':<21}"
    ratio = ratio_of(figures, TARN, best)
    judged = f"{target.of_best:>8.2f} {bench.judge(name, ratio, target.of_best)}" if target else ""
    floor = f"{ratio_of(figures, BARE, best):.2f}" if BARE in figures else ""
    text += f"{ratio:>9.2f}{judged:<15}{floor:>6}"
    old = next((peer for peer in figures if peer.startswith(OLD_REDIS)), None)
    if old and target and target.of_old_redis:
        ratio = ratio_of(figures, TARN, old)
        verdict = bench.judge(f"{name}, of {OLD_REDIS}", ratio, target.of_old_redis)
        text += f"  of {OLD_REDIS}: {ratio:.2f}, target {target.of_old_redis:.2f} {verdict}"
    return text


def line_of_limit(bench: Bench, name: str, figures: Figures, limit: float) -> str:
    """A table's line whose target is the highest figure that passes, in the table's unit."""
    verdict = bench.judge(name, statistics.median(figures[TARN]), limit)
    return medians(bench, name, figures) + f"{'':>9}{limit:>8.1f} {verdict}"
