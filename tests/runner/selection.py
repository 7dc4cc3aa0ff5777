"""Translates the words of the command line into runs: which test, with which build and settings."""

from __future__ import annotations

import os
from dataclasses import dataclass, replace
from pathlib import Path

from .manifest import MATRICES, SANITIZERS, TIERS, Cost, Row

# The stages that contain each test program in its ordinary form.
PROGRAM_STAGES = ("unit", "integration", "cluster", "fuzz")
SIMULATIONS_WITH_STORES = tuple(f"/{name}_simulation" for name in ("durability", "replication", "shard", "node"))


@dataclass(frozen=True)
class Run:
    """A test, the build that it uses, and the stage that reports it."""

    row: Row
    build: str
    stage: str


def plain(row: Row) -> Run:
    """The run without a sanitizer. Three stages keep theirs, because they find little without it."""
    keeps_build = row.build not in SANITIZERS or row.stage in ("fuzz", "moving", "compressed")
    return Run(row, row.build if keeps_build else "test", row.stage)


def of_tier(rows: list[Row], tier: str) -> list[Run]:
    """Each test of the tier once, with the build that the manifest gives it."""
    return [Run(row, row.build, row.stage) for row in rows if row.tier == tier]


def cold_exemptions() -> list[str]:
    """The names of the tests that must keep their values in memory."""
    lines = Path("tests/cold-exempt.txt").read_text(encoding="utf-8").splitlines()
    return [line.split()[0] for line in lines if line[:1].isalpha()]


def suits_cold_drill(row: Row) -> bool:
    """Whether cold-all runs the test. The tests of tiered storage set their own limits."""
    name = Path(row.program).name
    if row.stage == "integration":
        return not name.startswith("cold_") and name not in cold_exemptions()
    return row.stage in ("compat", "cluster") or (row.stage == "unit" and row.program.endswith(SIMULATIONS_WITH_STORES))


def of_stage(rows: list[Row], word: str) -> list[Run]:
    """The runs of a stage, or none if there is no such stage."""
    sanitizer = word.removesuffix("-all")
    if sanitizer in SANITIZERS:
        return [Run(row, sanitizer, word) for row in rows
                if sanitizer in MATRICES[row.matrix] or (word != sanitizer and row.stage in ("integration", "cluster"))]
    if word == "all":
        return [plain(row) for row in rows] + of_stage(rows, "thread") + of_stage(rows, "address")
    if word == "rest":
        return of_tier(rows, "ci")
    if word == "cold-all":
        return [Run(row, "test", word) for row in rows if suits_cold_drill(row)]
    return [plain(row) for row in rows if row.stage == word]


def of_name(rows: list[Row], word: str) -> list[Run]:
    """The runs of the tests whose path ends with the word. Raises ValueError if there are none."""
    name = "/" + os.path.relpath(word or ".")
    endings = (name.removesuffix(".c"), name + "_test")
    found = [row for row in rows if row.stage in PROGRAM_STAGES and
             (f"/{row.program}.c".endswith(name) if row.stage == "fuzz" else f"/{row.program}".endswith(endings))]
    found += [Row("compat", "all", "test", "-", Cost(8, 10, 10), ("redis-compat/run", "--scripts", path.stem))
              for path in Path("redis-compat/scripts").glob("*.txt") if f"/{path}".endswith(name)]
    found = found or [row for row in rows if f"/{row.program}".endswith(endings)]
    if not found:
        raise ValueError(f"'{word}' is neither a stage nor a test in tests/manifest. See utils/test --help")
    return [Run(row, "test", row.stage) for row in found]


def fastest_tier(runs: list[Run]) -> list[Run]:
    """Keeps the runs of each program's first tier, which is its sample if it has one."""
    return [run for run in runs if not any(other.row.program == run.row.program and
                                           TIERS.index(other.row.tier) < TIERS.index(run.row.tier) for other in runs)]


def of_change(rows: list[Row], affected: list[str], seconds: float) -> tuple[list[Run], list[str]]:
    """The runs of "quick", and the names that do not fit into the time. `affected` has the nearest tests first."""
    runs = [plain(row) for row in rows if row.stage in ("layers", "links", "format")]
    runs += [plain(replace(row, command=(*row.command, "--changed"))) for row in rows
             if row.program == "tests/lint" and "--since" not in row.command]
    for index, name in enumerate(affected):
        if seconds <= 0:
            return runs, affected[index:]
        chosen = of_stage(rows, name) or fastest_tier(of_name(rows, name))
        seconds -= sum(run.row.cost.seconds + 1 for run in chosen)  # Building a program takes about a second.
        runs += chosen
    return runs, []


def of_words(rows: list[Row], words: list[str]) -> list[Run]:
    """The runs of stages and names. Beside names, a sanitizer's stage applies to those tests only."""
    named = [run for word in words if not of_stage(rows, word) for run in of_name(rows, word)]
    sanitizers = [word for word in words if named and word.removesuffix("-all") in SANITIZERS]
    runs = [run for word in words if word not in sanitizers for run in of_stage(rows, word)]
    return runs + ([Run(run.row, word.removesuffix("-all"), word) for word in sanitizers for run in named] or named)
