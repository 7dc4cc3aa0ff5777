"""Reads, checks and updates tests/manifest. The top of that file describes its format."""

from __future__ import annotations

import os
import re
from dataclasses import dataclass, replace
from pathlib import Path

PATH = Path("tests/manifest")
TIERS = ("test", "ci", "all")
SANITIZERS = ("thread", "address")
MATRICES = {"-": (), "thread": ("thread",), "address": ("address",), "both": SANITIZERS}
# Each file that matches one of these patterns must have a row.
SOURCES = ("tests/**/*_test.c", "tests/**/*_simulation.c", "tests/fuzz/*.c", "tests/tarn_cluster/*_test.py")
VARIABLE = re.compile(r"([A-Z_]+)=(.*)")


@dataclass(frozen=True)
class Cost:
    """The resources that one run of a test needs."""

    servers: int
    seconds: float
    cpu_seconds: float


@dataclass(frozen=True)
class Row:
    """One test. `line` is its line number in the manifest, or 0 if it is not listed."""

    stage: str
    tier: str
    build: str
    matrix: str
    cost: Cost
    command: tuple[str, ...]
    line: int = 0

    @property
    def program(self) -> str:
        """The path of the program: in the build directory if it is compiled, otherwise in the source tree."""
        return self.command[0]

    @property
    def variables(self) -> dict[str, str]:
        """The environment variables that the command sets: its words of the form NAME=VALUE."""
        return {found[1]: found[2] for word in self.command if (found := VARIABLE.fullmatch(word))}

    @property
    def arguments(self) -> list[str]:
        """The other words that follow the program."""
        return [word for word in self.command[1:] if not VARIABLE.fullmatch(word)]

    @property
    def is_compiled(self) -> bool:
        """Whether the program is written in C."""
        return os.path.exists(self.program + ".c")

    def __str__(self) -> str:
        return (f"{self.tier:5}{self.build:8}{self.matrix:8}{self.cost.servers:2} {self.cost.seconds:6.1f} "
                f"{self.cost.cpu_seconds:6.1f}  {' '.join(self.command)}")


def parse(text: str) -> list[Row]:
    """Returns the rows. Raises ValueError, with the line number, if one is malformed."""
    rows = []
    stage = ""
    for number, line in enumerate(text.splitlines(), 1):
        words = line.partition("#")[0].split()
        if len(words) == 1 and words[0].startswith("["):
            stage = words[0].strip("[]")
        elif words:
            try:
                rows.append(parse_row(stage, words, number))
            except ValueError as error:
                raise ValueError(f"{PATH}:{number}: {error}") from None
    return rows


def parse_row(stage: str, words: list[str], number: int) -> Row:
    """Converts the words of one line."""
    if not stage or len(words) < 7:
        raise ValueError("expected TIER BUILD MATRIX SERVERS SECONDS CPU COMMAND after a [stage] line")
    for word, allowed in zip(words, (TIERS, ("-", "test", *SANITIZERS), tuple(MATRICES))):
        if word not in allowed:
            raise ValueError(f"{word} is not one of: {' '.join(allowed)}")
    if not re.fullmatch(r"\d+( \d+(\.\d+)?){2}", " ".join(words[3:6])):
        raise ValueError(f"expected a number of servers and two times in seconds, not: {' '.join(words[3:6])}")
    cost = Cost(int(words[3]), float(words[4]), float(words[5]))
    return Row(stage, words[0], words[1], words[2], cost, tuple(words[6:]), number)


def read() -> list[Row]:
    """Returns the rows of tests/manifest."""
    return parse(PATH.read_text(encoding="utf-8-sig"))


def unlisted(rows: list[Row]) -> list[str]:
    """The test programs in the tree that have no row, and so would never run."""
    found = {str(path).removesuffix(".c") for pattern in SOURCES for path in Path().glob(pattern)}
    return sorted(found - {row.program for row in rows} - {"tests/fuzz/replay"})


def with_costs(text: str, costs: dict[Row, Cost]) -> str:
    """Returns the manifest with new costs in these rows. Comments stay."""
    lines = text.splitlines()
    for row in parse(text):
        if row in costs:
            comment = lines[row.line - 1].partition("#")[2]
            lines[row.line - 1] = str(replace(row, cost=costs[row])) + (f"  #{comment}" if comment else "")
    return "\n".join(lines) + "\n"
