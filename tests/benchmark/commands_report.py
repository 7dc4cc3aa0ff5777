"""Renders the results of `utils/benchmark commands` as a Markdown table and an SVG chart."""

from __future__ import annotations

import statistics
from html import escape
from typing import NamedTuple, Optional

from report import BAR_HEIGHT, COLORS, HEADER_HEIGHT, MARGIN, number, svg_bar, svg_rule, svg_start, svg_text

SIZES = {"small": "Small values", "large": "Large values"}
RATIO_MAX = 1.5  # the end of the chart's axis
# Chart geometry, in pixels.
LEFT, AXIS_WIDTH, NOTE_WIDTH, ROW_HEIGHT, LEGEND_WIDTH = 150, 420, 290, 34, 120


class Result(NamedTuple):
    """One row at one size."""

    group: str
    name: str
    size: str
    cpu_us: dict[str, float]  # by server
    ratio: Optional[float]  # to the best peer, if any peer has the command
    target: float
    rounds: int


def table(results: list[Result]) -> str:
    """All results, with the highest ratio first. Ratios above their target are bold."""
    servers = list(dict.fromkeys(server for result in results for server in result.cpu_us))
    lines = [["Command", "Size", *(f"{server.capitalize()}, µs" for server in servers), "Ratio", "Target"],
             ["---", "---", *["---:"] * (len(servers) + 2)]]
    for result in sorted(results, key=lambda result: -(result.ratio or 0)):
        times = [number(result.cpu_us[server]) if server in result.cpu_us else "" for server in servers]
        verdict = ["", ""] if result.ratio is None else [
            ("**{:.2f}**" if result.ratio > result.target else "{:.2f}").format(result.ratio), f"{result.target:g}"]
        lines.append([result.name, result.size, *times, *verdict])
    return "".join(f"| {' | '.join(cells)} |\n" for cells in lines)


def x_of(ratio: float) -> float:
    """The position of a ratio on the axis."""
    return LEFT + AXIS_WIDTH * min(ratio, RATIO_MAX) / RATIO_MAX


def chart(results: list[Result]) -> str:
    """A row for each group of commands, with a dot for each result that has a ratio."""
    groups: dict[str, list[tuple[float, Result]]] = {}
    for result in results:
        if result.ratio is not None:
            groups.setdefault(result.group, []).append((result.ratio, result))
    bottom = HEADER_HEIGHT + len(groups) * ROW_HEIGHT
    width, height, notes = LEFT + AXIS_WIDTH + NOTE_WIDTH, bottom + 2 * MARGIN, LEFT + AXIS_WIDTH + MARGIN
    parts = svg_start(width, height, "CPU time per command, relative to the fastest other server (lower is better)")
    parts += [svg_bar(MARGIN + index * LEGEND_WIDTH, 48, BAR_HEIGHT - 2, index, name)
              for index, name in enumerate(SIZES.values())]
    parts += [svg_text(notes, HEADER_HEIGHT - 10, "Highest ratio", weight="bold")]
    for tick in (0, 0.5, 1, RATIO_MAX):
        parts += [svg_text(x_of(tick) - 9, HEADER_HEIGHT - 10, f"{tick:.1f}"),
                  f'<path d="M{x_of(tick):.0f} {HEADER_HEIGHT}V{bottom}" stroke="{"#1f2328" if tick == 1 else "#d0d7de"}"/>']
    for position, (group, dots) in enumerate(groups.items()):
        top = HEADER_HEIGHT + position * ROW_HEIGHT
        highest, slowest = max(dots, key=lambda dot: dot[0])
        parts += [svg_rule(top, width), svg_text(MARGIN, top + ROW_HEIGHT / 2 + 4, group),
                  svg_text(notes, top + ROW_HEIGHT / 2 + 4, f"{highest:.2f} {slowest.name}, {slowest.size}", 12)]
        for ratio, result in dots:
            index = list(SIZES).index(result.size)
            parts.append(f'<circle cx="{x_of(ratio):.0f}" cy="{top + (index + 1) * ROW_HEIGHT // 3}" r="4" '
                         f'fill="{COLORS[index]}" opacity="0.6"><title>{escape(result.name)}: {ratio:.2f}</title></circle>')
    ratios = [ratio for dots in groups.values() for ratio, _ in dots]
    note = (f"Each dot is one of {len(ratios)} cases, without the WAL. The median is {statistics.median(ratios or [0]):.2f}. "
            f"Ratios above {RATIO_MAX} are drawn at the end of the axis.")
    return "\n".join([*parts, svg_text(MARGIN, height - 12, note, 12), "</svg>\n"])
