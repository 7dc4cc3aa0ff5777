#!/usr/bin/python3
"""Tests `utils/benchmark threads` and its report. Needs TARN_SERVER. Ends with "N passed, M failed"."""

import os
import re
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path
from unittest import mock

sys.dont_write_bytecode = True
import threads
import threads_report

SETUP = threads_report.Setup(cores=8, threads=["1", "4", "8"], generators=4, connections=16, keys=10, rounds=1, seconds=1)


def runs(per_second: float, load_busy: float = 0.5) -> list[threads_report.Result]:
    return [{"per_second": per_second, "p99_us": 1500, "cpu_us": 1e6 / per_second, "load_busy": load_busy, "generators": 4}]


def cells(text: str) -> list[list[str]]:
    """The lines of all tables, without their headings."""
    return [[cell.strip() for cell in line.split("|")[1:-1]] for line in re.findall(r"(?m)^\| (?!Server|-).*", text)]


class Threads(unittest.TestCase):
    def test_thread_counts_double_up_to_the_cores(self) -> None:
        self.assertEqual([threads.thread_counts(cores) for cores in (1, 2, 6, 96)],
                         [[1], [1, 2], [1, 2, 4, 6], [1, 2, 4, 8, 16, 32, 64]])

    def test_cpu_quota_limits_the_cores(self) -> None:
        with tempfile.TemporaryDirectory() as directory, mock.patch("os.sched_getaffinity", return_value=range(8)):
            for quota, cores in (("max", 8), ("250000", 3), ("1600000", 8)):
                Path(directory, "cpu.max").write_text(f"{quota} 100000\n", encoding="ascii")
                self.assertEqual(threads_report.usable_cores(Path(directory)), cores)

    def test_generators_share_the_cpu_time_of_the_server(self) -> None:
        result = threads.merged([{"per_second": 1e5, "busy": 2, "misses": 0, "p99_us": 900, "load_busy": 0.2},
                                 {"per_second": 3e5, "busy": 2, "misses": 0, "p99_us": 100, "load_busy": 0.7}])
        self.assertEqual([result[field] for field in ("per_second", "cpu_us", "p99_us", "load_busy")], [4e5, 5, 900, 0.7])

    def test_report_names_limits_and_failed_peers(self) -> None:
        results = {("tarn", "1"): runs(1e5), ("tarn", "4"): runs(4e5, 0.95), ("tarn", "8"): runs(2e5), ("peer", "1"): []}
        text = threads_report.body(SETUP, {"GET": results})
        self.assertEqual(cells(text), [["tarn", "1", "100,000", "1.00", "n/a", "1.50", "10.0", "1.00", "", ""],
                                       ["tarn", "4", "400,000", "4.00", "n/a", "1.50", "2.50", "0.25", "", "generator"],
                                       ["tarn", "8", "200,000", "2.00", "n/a", "1.50", "5.00", "0.50", "", "cores"],
                                       ["peer", "1", "failed", *[""] * 7]])
        self.assertEqual([len(bar) for bar in re.findall(r"\d (#+)", text)], [10, 40, 20])
        self.assertEqual(re.findall(r"Limit `(\w+)`", text), ["cores", "generator"])
        self.assertNotIn("Limit `", threads_report.body(SETUP, {"GET": {("tarn", "1"): runs(1e5)}}))

    def test_miniature_run_reports_all_workloads_without_peers(self) -> None:
        with tempfile.TemporaryDirectory() as directory:
            missing = {name: os.path.join(directory, "missing") for name in ("REDIS_SERVER", "VALKEY_SERVER")}
            output = subprocess.run(
                [Path(__file__).resolve().parents[2] / "utils" / "benchmark", "threads", "--workers", "1,2", "--keys", "500",
                 "--generators", "2", "--rounds", "1", "--seconds", "0.02", "--output", directory],
                env={**os.environ, **missing}, stdout=subprocess.PIPE, text=True, check=True).stdout
            text = Path(directory, "threads.md").read_text(encoding="utf-8")
        self.assertIn(text, output)
        self.assertIn("set VALKEY_SERVER", output)
        self.assertRegex(text, r"\*\*Servers:\*\* tarn \d+\.\d+\.\d+")
        self.assertEqual(re.findall(r"### (.*), (?:no pipeline|pipeline 16)", text),
                         ["GET", "GET", "SET", "SET", "MGET of 10 keys", "MGET of 10 keys"])
        self.assertEqual([line[:2] for line in cells(text)], [["tarn", "1"], ["tarn", "2"]] * 6)
        for line in cells(text):
            self.assertRegex(" ".join(line[2:]), r"^[\d,.]+ [\d.]+ n/a [\d,.]+ [\d,.]+ [\d.]+ [\d.]+%")


if __name__ == "__main__":
    outcome = unittest.main(exit=False).result
    failures = len(outcome.failures) + len(outcome.errors)
    print(f"{outcome.testsRun - failures} passed, {failures} failed")
    sys.exit(failures != 0)
