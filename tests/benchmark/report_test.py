#!/usr/bin/python3
"""Tests the tables and charts of `utils/benchmark compare`. Ends with "N passed, M failed"."""

import sys
import tempfile
import unittest
from pathlib import Path
from xml.etree import ElementTree

sys.dont_write_bytecode = True
import report

ROUNDS = {("tarn", "yes"): (900, 100, 200), ("a<b", "yes"): (100,), ("tarn", "no"): (1000,), ("a<b", "no"): (400,)}
RUNS = [{"server": server, "appendonly": wal, "command": "set", "size": 1024, "pipeline": 16, "per_second": value}
        for (server, wal), values in ROUNDS.items() for value in values]
GRID = report.medians(RUNS, report.METRICS[0])


class Report(unittest.TestCase):
    def test_numbers_have_three_significant_digits(self) -> None:
        self.assertEqual([report.number(value) for value in (0, 0.61, 9.996, 123456)],
                         ["0", "0.610", "10.0", "123,000"])

    def test_table_shows_medians_with_defaults_in_bold(self) -> None:
        self.assertEqual(report.table(GRID).splitlines()[::2], [
            "| Workload | Tarn, WAL on | A<b, WAL on | Tarn, WAL off | A<b, WAL off |",
            "| SET 1 KiB, pipeline 16 | **200** | 100 | 1,000 | **400** |"])

    def test_spread_is_shown_for_default_settings_and_overlapping_rounds_are_inconclusive(self) -> None:
        rows = report.default_rounds(RUNS, report.METRICS[0])
        self.assertEqual(report.spread_table(rows).splitlines()[2],
                         "| SET 1 KiB, pipeline 16 | **200**<br>100 to 900 | **400**<br>400 to 400 |")
        self.assertEqual([report.is_conclusive({"Tarn": tarn, "A": [3, 4], "B": [4, 5]}) for tarn in ([1, 2], [2, 6], [6, 7])],
                         [True, False, True])

    def test_bars_of_all_panels_share_a_scale_from_zero(self) -> None:
        bars = ElementTree.fromstring(report.chart(GRID, "x & y")).findall("{*}rect")[-6:]
        self.assertEqual([float(bar.attrib["width"]) / report.BAR_WIDTH for bar in bars], [0.2, 0.4, 0.2, 0.1, 1, 0.4])

    def test_only_marked_tables_are_replaced(self) -> None:
        runs = report.runs_read(report.PUBLISHED)
        page = "<!-- generated: throughput -->\n\n{}\n| other |\n"
        self.assertEqual(report.page_updated(page.format("| old |\n| old |\n"), runs),
                         page.format(report.table(report.medians(runs, report.METRICS[0]))))

    def test_manual_shows_the_published_results(self) -> None:
        runs, advice = report.runs_read(report.PUBLISHED), "run tests/benchmark/report.py"
        for path in report.PAGES:
            page = path.read_text(encoding="utf-8")
            self.assertEqual(page, report.page_updated(page, runs), advice)
        with tempfile.TemporaryDirectory() as directory:
            report.charts_write(runs, Path(directory))
            rendered, published = ({path.name: path.read_bytes() for path in parent.glob("performance-*.svg")}
                                   for parent in (Path(directory), report.DOCS / "images"))
        self.assertTrue(rendered == published, advice)


if __name__ == "__main__":
    outcome = unittest.main(exit=False).result
    failures = len(outcome.failures) + len(outcome.errors)
    print(f"{outcome.testsRun - failures} passed, {failures} failed")
    sys.exit(failures != 0)
