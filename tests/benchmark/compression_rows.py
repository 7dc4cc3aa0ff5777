"""`compression`: what value-compression saves and costs on real values. README.md describes the method."""

from __future__ import annotations

import json
import shutil
import statistics
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from random import Random
from typing import NamedTuple, Optional

import compression_capacity
import compression_chart
import compression_cost
import compression_misses
import value_files
from compression_cache import Result
from misses_tables import line
from peers import Bench
from value_files import Corpus

CORPUS_MB_MIN, CORPUS_MB_ADVISED = 1, 20


class Row(NamedTuple):
    """A measurement of each corpus, and the targets for the ratios of a group of corpora."""

    name: str
    heading: str
    measure: Callable[[Bench, Corpus], Iterator[Result]]
    mean_target: float
    worst_target: Optional[float] = None
    at_least: bool = False


ROWS = (Row("capacity", compression_capacity.HEADING, compression_capacity.measure, 2.5, 1.7, at_least=True),
        Row("misses", compression_misses.HEADING, compression_misses.measure, 0.6),
        Row("cpu", f"cpu: {compression_cost.HEADING}", compression_cost.measure, 1.2),
        Row("random", f"random: {compression_cost.HEADING}", compression_cost.random_measure, 1.03))


def corpora_read(bench: Bench) -> Iterator[Corpus]:
    """Values are shuffled, because neighbors in a sorted file are more alike than those in a cache."""
    options = bench.options
    files = [*(("tuning", path) for path in options.values), *(("held-out", path) for path in options.held_out_values)]
    groups, names = [group for group, _ in files], [value_files.name_of(path) for _, path in files]
    for index, (group, path) in enumerate(files):
        values = value_files.values_read(path)
        size = sum(map(len, values))
        if size < CORPUS_MB_MIN * 1e6:
            raise RuntimeError(f"{path}: {size:,} bytes of distinct values are too few to fill a cache. The minimum "
                               f"is {CORPUS_MB_MIN} MB, and {CORPUS_MB_ADVISED} MB or more are recommended")
        name = names[index] if names.count(names[index]) == 1 else str(path)
        print(f"{name} ({group}): {len(values):,} distinct values, {size / 1e6:.1f} MB, mean {size // len(values)} B"
              + (f". Below {CORPUS_MB_ADVISED} MB, fixed costs dominate" if size < CORPUS_MB_ADVISED * 1e6 else ""))
        Random(options.seed).shuffle(values)
        corpus = value_files.corpus_write(group, name, values, Path(bench.directory, f"values-{index}"))
        yield corpus._replace(position=groups[:index].count(group), group_size=groups.count(group))


def can_run(bench: Bench, name: str) -> bool:
    """Whether a row is selected and has its inputs."""
    options = bench.options
    if not bench.wants_row(name):
        return False
    if name == "instructions":
        needs = {"a program for --before": shutil.which(options.before or ""), "valgrind": shutil.which("valgrind")}
    else:
        needs = {"--values": options.values or options.held_out_values, "--trace": name != "misses" or options.trace}
    missing = [need for need, present in needs.items() if not present]
    if missing:
        print(f"compression: the row {name} is skipped, because it needs {' and '.join(missing)}")
    return not missing


def rows_measure(bench: Bench, rows: list[Row], corpora: list[Corpus], counts_instructions: bool) -> Iterator[Result]:
    """Yields each result as soon as it is known."""
    for row in rows:
        print(f"\n{row.heading}", flush=True)
        for corpus in corpora:
            for result in row.measure(bench, corpus):
                yield {"row": row.name, "group": corpus.group, "corpus": corpus.name, "values": len(corpus.value_bytes),
                       "corpus_bytes": sum(corpus.value_bytes), **result}
    if counts_instructions:
        yield from compression_cost.instructions_measure(bench)


def judge(bench: Bench, row: Row, results: list[Result]) -> None:
    """Prints the geometric mean and the worst ratio of each group of corpora."""
    for group in dict.fromkeys(result["group"] for result in results):
        ratios = [result["ratio"] for result in results if result["group"] == group]
        for kind, ratio, target in (("geometric mean", statistics.geometric_mean(ratios), row.mean_target),
                                    ("worst", min(ratios) if row.at_least else max(ratios), row.worst_target)):
            name = f"{row.name}, {group}, {kind}"
            print(line(name, ratio, target or "-"), bench.judge(name, ratio, target, row.at_least))


def run(bench: Bench) -> None:
    """Measures all rows, or those of --rows. Writes the raw results and the chart to the --output directory."""
    options, results = bench.options, []
    rows, counts_instructions = [row for row in ROWS if can_run(bench, row.name)], can_run(bench, "instructions")
    if not rows and not counts_instructions:
        if options.what == ["compression"] and bench.has_wanted_row:
            raise RuntimeError("nothing to measure")
        return
    corpora = list(corpora_read(bench)) if rows else []
    path = Path(options.output, "compression.jsonl")
    path.parent.mkdir(parents=True, exist_ok=True)
    path.with_suffix(".svg").unlink(missing_ok=True)
    with open(path, "w", encoding="utf-8") as file:
        print(json.dumps({"row": "settings", "date": time.strftime("%Y-%m-%d"), "policy": options.policy,
                          "tarn_options": options.tarn_options, "seed": options.seed,
                          "peers": [peer.name for peer in bench.peers]}), file=file)
        for result in rows_measure(bench, rows, corpora, counts_instructions):
            results.append(result)
            print(json.dumps(result), file=file, flush=True)
    if rows:
        print("\n" + line("row, corpora", "ratio", "target"))
    for row in rows:
        judge(bench, row, [result for result in results if result["row"] == row.name])
    if capacities := compression_chart.capacities_read(path):
        path.with_suffix(".svg").write_text(compression_chart.chart(capacities), encoding="utf-8")
    print(f"\nResults are saved in {path.parent}", flush=True)
