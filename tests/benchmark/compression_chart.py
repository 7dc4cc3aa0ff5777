#!/usr/bin/env python3
"""Renders the row `capacity` of `utils/benchmark compression` as an SVG chart.

Run directly, it updates docs/images/compression.svg from tests/benchmark/compression.jsonl.
"""

from __future__ import annotations

import argparse
import json
import sys
from pathlib import Path

sys.dont_write_bytecode = True
from compression_cache import Result
from compression_capacity import ratios
from report import BAR_HEIGHT, DOCS, MARGIN, ROW_GAP, svg_bar, svg_rule, svg_start, svg_text

PUBLISHED = Path(__file__).resolve().with_name("compression.jsonl")
IMAGE = DOCS / "images" / "compression.svg"
# Chart geometry, in pixels.
LEFT, TOP, WIDTH, BAR_WIDTH = 186, 76, 800, 560


def capacities_read(path: Path) -> list[Result]:
    """The results of the row `capacity`."""
    results = map(json.loads, path.read_text(encoding="utf-8").splitlines())
    return [result for result in results if result["row"] == "capacity"]


def chart(results: list[Result]) -> str:
    """A bar for each corpus and server, on one scale from zero."""
    names = list(results[0]["runs"])
    row_height = len(names) * BAR_HEIGHT + ROW_GAP
    height = TOP + len(results) * row_height + 2 * MARGIN
    scale = BAR_WIDTH / max(max(ratios(result["runs"]).values()) for result in results)
    parts = svg_start(WIDTH, height, "Relative number of keys in the same resident memory (higher is better)")
    parts += [svg_bar(MARGIN + index * (WIDTH // len(names)), 48, BAR_HEIGHT - 2, index, name.capitalize())
              for index, name in enumerate(names)]
    for position, result in enumerate(results):
        top = TOP + position * row_height
        detail = f"{result['corpus_bytes'] // result['values']:,} B per value, {result['group']}"
        parts += [svg_rule(top, WIDTH), svg_text(MARGIN, top + row_height / 2 - 3, result["corpus"], weight="bold"),
                  svg_text(MARGIN, top + row_height / 2 + 13, detail, 12)]
        parts += [svg_bar(LEFT, top + ROW_GAP // 2 + 1 + index * BAR_HEIGHT, ratio * scale, index, f"{ratio:.2f}")
                  for index, ratio in enumerate(ratios(result["runs"]).values())]
    note = "Full caches, with a distinct value for each key. The best server other than Tarn counts as 1."
    return "\n".join([*parts, svg_text(MARGIN, height - 12, note, 12), "</svg>\n"])


def main() -> None:
    """Updates the manual's chart from the published results."""
    argparse.ArgumentParser(description=__doc__).parse_args()
    if not PUBLISHED.exists() or not capacities_read(PUBLISHED):
        sys.exit(f"{PUBLISHED} is missing or lacks the row capacity. Run 'utils/benchmark compression', and copy the "
                 "file from build/benchmark")
    IMAGE.write_text(chart(capacities_read(PUBLISHED)), encoding="utf-8")


if __name__ == "__main__":
    main()
