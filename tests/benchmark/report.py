#!/usr/bin/env python3
"""Renders the raw results of `utils/benchmark compare` as Markdown tables and SVG charts.

Run directly, it updates README.md, docs/performance.md and docs/images from results.jsonl.
"""

from __future__ import annotations

import argparse
import json
import math
import re
import statistics
from html import escape
from pathlib import Path
from typing import Any, NamedTuple

PUBLISHED = Path(__file__).resolve().with_name("results.jsonl")
DOCS = PUBLISHED.parents[2] / "docs"
PAGES = (DOCS / "performance.md", DOCS.with_name("README.md"))
# The rows of the README's table: the name of a metric, a workload, and the unit to show.
SUMMARY = (("throughput", "GET 64 B, pipeline 16", "requests/s"), ("throughput", "SET 64 B, pipeline 16", "requests/s"),
           ("p99", "GET 64 B, pipeline 16", "p99 in ms"), ("throughput", "SET 1 MiB", "requests/s"))

# The Okabe-Ito palette, which color-blind readers can distinguish.
COLORS = ("#0072b2", "#e69f00", "#009e73", "#cc79a7", "#56b4e9")
# Chart geometry, in pixels.
MARGIN, HEADER_HEIGHT, LABEL_WIDTH, PANEL_WIDTH, BAR_WIDTH, BAR_HEIGHT, ROW_GAP = 16, 104, 170, 200, 125, 14, 12

Run = dict[str, Any]                            # one line of results.jsonl
Grid = dict[str, dict[tuple[str, str], float]]  # row label -> (server, value of appendonly) -> median of the rounds


class Metric(NamedTuple):
    """One field of the runs, shown as a table and optionally as a chart."""

    name: str
    field: str
    title: str
    factor: float = 1
    has_chart: bool = False


METRICS = (
    Metric("throughput", "per_second", "Requests per second (higher is better)", has_chart=True),
    Metric("p50", "p50_us", "Median latency in ms (lower is better)", 1e-3),
    Metric("p99", "p99_us", "p99 latency in ms (lower is better)", 1e-3),
    Metric("cpu", "cpu_us", "CPU time per request in µs (lower is better)", has_chart=True),
    Metric("memory", "bytes_per_key", "Resident memory per key in bytes (lower is better)", has_chart=True),
    Metric("server-busy", "server_busy", "CPU utilization of the server, without child processes, in percent", 100),
    Metric("load-busy", "load_busy", "CPU utilization of the load generator in percent", 100),
)


def runs_read(path: Path) -> list[Run]:
    """Reads a results file, whose first line describes the machine."""
    return [json.loads(line) for line in path.read_text(encoding="utf-8").splitlines()[1:]]


def number(value: float) -> str:
    """Formats a value with three significant digits and no exponent."""
    rounded = float(f"{value:.3g}")
    decimals = max(0, 2 - math.floor(math.log10(abs(rounded)))) if rounded else 0
    return f"{rounded:,.{decimals}f}"


def label(run: Run, metric: Metric) -> str:
    """Names the run's row: the data set for memory, and the workload for all other metrics."""
    size = next(f"{run['size'] >> shift} {unit}" for shift, unit in ((20, "MiB"), (10, "KiB"), (0, "B"))
                if run["size"] >> shift)
    if metric.name == "memory":
        return f"{run['keys']:,} × {size}"
    return f"{run['command'].upper()} {size}" + (f", pipeline {run['pipeline']}" if run["pipeline"] > 1 else "")


def medians(runs: list[Run], metric: Metric) -> Grid:
    """Groups the runs into cells, in order of first appearance."""
    rows: dict[str, dict[tuple[str, str], list[float]]] = {}
    for run in runs:
        cell = rows.setdefault(label(run, metric), {}).setdefault((run["server"].capitalize(), run["appendonly"]), [])
        cell.append(run[metric.field] * metric.factor)
    return {name: {setup: statistics.median(cell) for setup, cell in row.items()} for name, row in rows.items()}


def default_appendonly(server: str) -> str:
    """Only Tarn enables the WAL by default."""
    return "yes" if server.startswith("Tarn") else "no"


def table(grid: Grid) -> str:
    """A Markdown table with a column for each server and WAL setting. Results with default settings are bold."""
    setups = list(next(iter(grid.values())))
    lines = [["Workload", *(f"{server}, WAL {'on' if wal == 'yes' else 'off'}" for server, wal in setups)],
             ["---", *["---:"] * len(setups)]]
    for name, row in grid.items():
        lines.append([name, *(("**{}**" if wal == default_appendonly(server) else "{}").format(number(row[server, wal]))
                              for server, wal in setups)])
    return "".join(f"| {' | '.join(cells)} |\n" for cells in lines)


def default_rounds(runs: list[Run], metric: Metric) -> dict[str, dict[str, list[float]]]:
    """The results of all rounds with each server's default settings, by workload and server."""
    rows: dict[str, dict[str, list[float]]] = {}
    for run in runs:
        server = run["server"].capitalize()
        if run["appendonly"] == default_appendonly(server):
            rows.setdefault(label(run, metric), {}).setdefault(server, []).append(run[metric.field] * metric.factor)
    return rows


def is_conclusive(row: dict[str, list[float]]) -> bool:
    """Whether all of Tarn's rounds are higher, or all are lower, than all rounds of the other servers."""
    others = [value for server, values in row.items() if server != "Tarn" for value in values]
    return min(row["Tarn"]) > max(others) or max(row["Tarn"]) < min(others)


def spread_table(rows: dict[str, dict[str, list[float]]]) -> str:
    """A Markdown table of medians, each with the range of its rounds."""
    servers = list(next(iter(rows.values())))
    lines = [["Default settings", *servers], ["---", *["---:"] * len(servers)]]
    lines += [[name, *(f"**{number(statistics.median(values))}**<br>{number(min(values))} to {number(max(values))}"
                       for values in row.values())] for name, row in rows.items()]
    return "".join(f"| {' | '.join(cells)} |\n" for cells in lines)


def summary(runs: list[Run]) -> str:
    """The README's table. It omits rows whose difference lies within the spread."""
    rounds = {metric.name: default_rounds(runs, metric) for metric in METRICS}
    rows = {f"{workload}, {unit}": rounds[name][workload] for name, workload, unit in SUMMARY}
    return spread_table({name: row for name, row in rows.items() if is_conclusive(row)})


def svg_text(x: float, y: float, content: str, size: int = 13, weight: str = "normal") -> str:
    """Text whose baseline starts at (x, y)."""
    return f'<text x="{x:.0f}" y="{y:.0f}" font-size="{size}" font-weight="{weight}">{escape(content)}</text>'


def svg_bar(x: float, y: float, width: float, index: int, caption: str) -> str:
    """A bar in the color of the server with this index, followed by its caption."""
    return (f'<rect x="{x}" y="{y}" width="{width:.1f}" height="{BAR_HEIGHT - 2}" '
            f'fill="{COLORS[index % len(COLORS)]}"/>' + svg_text(x + width + 5, y + BAR_HEIGHT - 4, caption, 12))


def svg_rule(y: int, width: int) -> str:
    """A horizontal line between the margins of a chart of this width."""
    return f'<path d="M{MARGIN} {y}H{width - MARGIN}" stroke="#d0d7de"/>'


def svg_start(width: int, height: int, title: str) -> list[str]:
    """The first elements of a chart. The opaque background keeps the chart legible on dark pages."""
    return [f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" '
            f'viewBox="0 0 {width} {height}" role="img" font-family="Helvetica, Arial, sans-serif" fill="#1f2328">',
            f"<title>{escape(title)}</title>", '<rect width="100%" height="100%" rx="8" fill="#f6f8fa"/>',
            svg_text(MARGIN, 32, title, 17, "bold")]


def chart(grid: Grid, title: str) -> str:
    """A bar chart with three panels. Workloads differ by orders of magnitude, so each row has its own linear scale."""
    servers = list(dict.fromkeys(server for server, _ in next(iter(grid.values()))))
    panels = (("Default settings", ""), ("WAL on in all", "yes"), ("WAL off in all", "no"))
    left, row_height = MARGIN + LABEL_WIDTH, len(servers) * BAR_HEIGHT + ROW_GAP
    width, height = left + len(panels) * PANEL_WIDTH + MARGIN, HEADER_HEIGHT + len(grid) * row_height + 2 * MARGIN
    parts = svg_start(width, height, title)
    parts += [svg_bar(MARGIN + index * 110, 48, BAR_HEIGHT - 2, index, server) for index, server in enumerate(servers)]
    parts += [svg_text(left + column * PANEL_WIDTH, HEADER_HEIGHT - 10, heading, weight="bold")
              for column, (heading, _) in enumerate(panels)]
    for position, (name, row) in enumerate(grid.items()):
        top = HEADER_HEIGHT + position * row_height
        parts += [svg_rule(top, width), svg_text(MARGIN, top + row_height / 2 + 4, name)]
        for column, (_, wal) in enumerate(panels):
            for index, server in enumerate(servers):
                value = row[server, wal or default_appendonly(server)]
                parts.append(svg_bar(left + column * PANEL_WIDTH, top + ROW_GAP // 2 + 1 + index * BAR_HEIGHT,
                                     BAR_WIDTH * value / (max(row.values()) or 1), index, number(value)))
    note = "Each row has its own scale. By default, only Tarn writes an append-only log (WAL)."
    return "\n".join([*parts, svg_text(MARGIN, height - 12, note, 12), "</svg>\n"])


def charts_write(runs: list[Run], directory: Path) -> None:
    """Writes performance-NAME.svg for each metric that has a chart."""
    for metric in METRICS:
        if metric.has_chart:
            image = chart(medians(runs, metric), metric.title)
            (directory / f"performance-{metric.name}.svg").write_text(image, encoding="utf-8")


def tables(runs: list[Run]) -> str:
    """The tables of all metrics, each under a heading."""
    return "\n".join(f"## {metric.title}\n\n{table(medians(runs, metric))}" for metric in METRICS)


def page_updated(page: str, runs: list[Run]) -> str:
    """Returns the page with the table after each `<!-- generated: NAME -->` replaced."""
    rendered = {metric.name: table(medians(runs, metric)) for metric in METRICS}
    rendered |= {f"{metric.name}-spread": spread_table(default_rounds(runs, metric)) for metric in METRICS}
    rendered["summary"] = summary(runs)
    return re.sub(r"(<!-- generated: (\S+) -->\n\n)(?:\|.*\n)+", lambda found: found[1] + rendered[found[2]], page)


def main() -> None:
    """Updates the manual from the published results."""
    argparse.ArgumentParser(description=__doc__).parse_args()
    runs = runs_read(PUBLISHED)
    for page in PAGES:
        page.write_text(page_updated(page.read_text(encoding="utf-8"), runs), encoding="utf-8")
    charts_write(runs, DOCS / "images")


if __name__ == "__main__":
    main()
