#!/usr/bin/env python3
"""Renders the raw results of `utils/benchmark misses` as an SVG chart.

Run directly, it updates docs/images/misses.svg from tests/benchmark/misses.jsonl.
"""

from __future__ import annotations

import argparse
import sys
from pathlib import Path
from typing import Any

sys.dont_write_bytecode = True
from misses_results import CACHES, Case, grouped, main_percent, mean_of_redis, results_read
from report import BAR_HEIGHT, DOCS, HEADER_HEIGHT, MARGIN, ROW_GAP, svg_bar, svg_rule, svg_start, svg_text

PUBLISHED = Path(__file__).resolve().with_name("misses.jsonl")
IMAGE = DOCS / "images" / "misses.svg"
PANELS = {"mixed": "Values of 100 B to 10 KB", "equal": "Values of equal size"}
# Chart geometry, in pixels.
LEFT, PANEL_WIDTH, BAR_WIDTH, LEGEND_WIDTH = 186, 300, 245, 158
ROW_HEIGHT = len(CACHES) * BAR_HEIGHT + ROW_GAP


def chart(settings: dict[str, Any], cases: list[Case]) -> str:
    """A row for each group of traces, and a panel for each kind of sizes. All bars share a scale from zero."""
    percent = main_percent(case.percent for case in cases)
    rows = [grouped(row, "sizes") for row in grouped([case for case in cases if case.percent == percent], "group")]
    scale = BAR_WIDTH / max(mean_of_redis(cell, cache) for row in rows for cell in row for cache in CACHES)
    lefts = {cell[0].sizes: LEFT + column * PANEL_WIDTH for column, cell in enumerate(grouped(cases, "sizes"))}
    redis = settings["redis"].capitalize()
    legend = (f"Tarn {settings['policy']}", f"{redis} LRU", f"{redis} LFU",
              "Exact LRU, simulated", "S3-FIFO, simulated")
    width, height = LEFT + len(PANELS) * PANEL_WIDTH + MARGIN, HEADER_HEIGHT + len(rows) * ROW_HEIGHT + 2 * MARGIN

    parts = svg_start(width, height, f"Relative misses with memory for {percent:g}% of the data (lower is better)")
    parts += [svg_bar(MARGIN + index * LEGEND_WIDTH, 48, BAR_HEIGHT - 2, index, name)
              for index, name in enumerate(legend)]
    parts += [svg_text(left, HEADER_HEIGHT - 10, PANELS[sizes], weight="bold") for sizes, left in lefts.items()]
    for position, row in enumerate(rows):
        top = HEADER_HEIGHT + position * ROW_HEIGHT
        name = f"{row[0][0].group.capitalize()} traces ({len(row[0])})"
        parts += [svg_rule(top, width), svg_text(MARGIN, top + ROW_HEIGHT / 2 + 4, name)]
        for cell in row:
            for index, cache in enumerate(CACHES):
                mean = mean_of_redis(cell, cache)
                parts.append(svg_bar(lefts[cell[0].sizes], top + ROW_GAP // 2 + 1 + index * BAR_HEIGHT, mean * scale,
                                     index, f"{mean:.2f}"))
    note = f"Geometric means. On each trace, the better of the two {redis} policies counts as 1."
    return "\n".join([*parts, svg_text(MARGIN, height - 12, note, 12), "</svg>\n"])


def main() -> None:
    """Updates the manual's chart from the published results."""
    argparse.ArgumentParser(description=__doc__).parse_args()
    if not PUBLISHED.exists():
        sys.exit(f"{PUBLISHED} is missing. Run 'utils/benchmark misses', and copy the file from build/benchmark")
    IMAGE.write_text(chart(*results_read(PUBLISHED)), encoding="utf-8")


if __name__ == "__main__":
    main()
