"""Reports line coverage by directory, from the counters that a build with --coverage has written."""

from __future__ import annotations

import json
import os
import subprocess
from collections.abc import Iterable
from pathlib import Path

BUILD = Path("build/coverage")
MISSED = BUILD / "missed-lines.txt"
DIRECTORY_DEPTH = 3

Lines = dict[tuple[str, int], bool]  # for each path and line number: whether the line was executed


def reset() -> None:
    """Deletes the counters of earlier runs."""
    for path in BUILD.rglob("*.gcda"):
        path.unlink()


def merge(reports: Iterable[str]) -> Lines:
    """Combines gcov's JSON reports. A line of a header counts once, however many files include it."""
    lines: Lines = {}
    for text in reports:
        for file in json.loads(text)["files"]:
            path = os.path.relpath(BUILD / file["file"])
            for line in file["lines"] if path.startswith("src/") else []:
                key = (path, line["line_number"])
                lines[key] = lines.get(key, False) or line["count"] > 0
    return lines


def table(lines: Lines) -> list[str]:
    """A row for each directory, and one for the total."""
    directories: dict[str, list[bool]] = {}
    for (path, _), is_executed in lines.items():
        directories.setdefault("/".join(Path(path).parent.parts[:DIRECTORY_DEPTH]), []).append(is_executed)
    return [f"{'directory':28}{'lines':>8}{'executed':>10}{'coverage':>10}"] + [
        f"{name:28}{len(flags):8}{sum(flags):10}{sum(flags) / len(flags):10.1%}"
        for name, flags in [*sorted(directories.items()), ("total", list(lines.values()))]]


def report() -> None:
    """Prints the table, and lists the lines that no test executed in a file."""
    objects = [str(path) for path in Path("src").rglob("*.c") if (BUILD / path).with_suffix(".gcno").exists()]
    if not objects:
        return
    lines = merge(subprocess.run(["gcov", "--json-format", "--stdout", *objects], cwd=BUILD, check=True,
                                 capture_output=True, text=True).stdout.splitlines())
    MISSED.write_text("".join(f"{path}:{number}\n" for path, number in sorted(lines) if not lines[path, number]),
                      encoding="utf-8")
    print("\n".join(table(lines)))
    print(f"Lines that were not executed: {MISSED}")
