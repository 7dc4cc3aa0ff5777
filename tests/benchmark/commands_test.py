#!/usr/bin/python3
"""Tests the rows and the report of `utils/benchmark commands` with TARN_SERVER. Ends with "N passed, M failed"."""

import os
import sys
import unittest
from contextlib import closing
from xml.etree import ElementTree

sys.dont_write_bytecode = True
import commands_report
from command_load import Load, Row, Uses
from command_rows import EXEMPT, LARGE, ROWS, SERVER_OPTIONS, SMALL
from commands import commands_without_row, data_commands, sizes_of
from commands_report import Result
from server import Refused, store_start

# Large enough for the encodings of large collections.
MEDIUM = LARGE._replace(elements=600, part=120, value_bytes=1000)
RESULTS = [Result("Lists", "A<B", "small", {"tarn": 1, "redis": 2}, 0.5, 1.1, 3),
           Result("Lists", "SLOW", "large", {"tarn": 8, "redis": 2}, 4, 1.1, 15),
           Result("JSON", "OWN", "small", {"tarn": 3}, None, 1.1, 3)]


class Rows(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        cls.server = store_start(os.environ["TARN_SERVER"], os.sched_getaffinity(0), extra=SERVER_OPTIONS)
        cls.addClassCleanup(cls.server.stop)
        cls.server.wait_until_loaded()

    def test_every_data_command_has_a_row(self) -> None:
        self.assertEqual(commands_without_row(self.server, ROWS), [], "add rows to tests/benchmark/command_rows.py")
        self.assertLessEqual(set(EXEMPT), data_commands(self.server))

    def test_commands_and_subcommands_without_a_row_are_found(self) -> None:
        rows = [row for row in ROWS if not row.name.startswith(("ZPOPMIN", "XINFO GROUPS"))]
        self.assertEqual(commands_without_row(self.server, rows), ["xinfo|groups", "zpopmin"])

    def test_rows_have_distinct_names(self) -> None:
        names = [(row.name, size.name) for row in ROWS for size in sizes_of(row, LARGE)]
        self.assertEqual([name for name in names if names.count(name) > 1], [])

    def test_rows_run_without_errors_and_find_their_data(self) -> None:
        for row in ROWS:
            for size in sizes_of(row, MEDIUM):
                with self.subTest(row=row.name, size=size.name), closing(Load(self.server, row, size)) as load:
                    load.check()

    def test_an_error_in_the_middle_of_a_measurement_is_noticed(self) -> None:
        with closing(Load(self.server, Row("INCR {k}; GET {k}", f"SET {{k}} {2**63 - 10}"), SMALL)) as load:
            self.assertGreater(load.cpu_us(9), 0)
            self.assertRaisesRegex(Refused, "errorstat_ERR", load.cpu_us, 9)

    def test_a_row_that_exhausts_its_data_is_rejected(self) -> None:
        with closing(Load(self.server, Row("LPOP {k}", "RPUSH {k} {part:E}", Uses.ELEMENT), SMALL)) as load:
            self.assertRaisesRegex(Refused, "found no data", load.check)

    def test_used_keys_are_created_again_for_each_measurement(self) -> None:
        with closing(Load(self.server, Row("RENAME {k} {k}2", "SET {k} 1", Uses.KEY), SMALL)) as load:
            load.cpu_us(40)
            load.cpu_us(40)
            self.assertEqual(len(load.ask("KEYS key:??????2")), 40)


class Report(unittest.TestCase):
    def test_table_starts_with_the_highest_ratio_and_marks_missed_targets(self) -> None:
        self.assertEqual(commands_report.table(RESULTS).splitlines()[2:], [
            "| SLOW | large | 8.00 | 2.00 | **4.00** | 1.1 |", "| A<B | small | 1.00 | 2.00 | 0.50 | 1.1 |",
            "| OWN | small | 3.00 |  |  |  |"])

    def test_chart_has_a_dot_for_each_ratio_within_its_axis(self) -> None:
        dots = ElementTree.fromstring(commands_report.chart(RESULTS)).findall("{*}circle")
        self.assertEqual([int(dot.attrib["cx"]) - commands_report.LEFT for dot in dots],
                         [commands_report.AXIS_WIDTH // 3, commands_report.AXIS_WIDTH])


if __name__ == "__main__":
    outcome = unittest.main(exit=False).result
    failures = len(outcome.failures) + len(outcome.errors)
    print(f"{max(0, outcome.testsRun - failures)} passed, {failures} failed")
    sys.exit(failures != 0)
