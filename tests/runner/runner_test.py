#!/usr/bin/python3
"""Tests the runner of utils/test, and checks that tests/manifest is complete. Ends with "N passed, M failed"."""

import json
import os
import random
import select
import sys
import tempfile
import unittest
from collections import Counter
from pathlib import Path
from unittest import mock

sys.dont_write_bytecode = True
sys.path[0] = str(Path(__file__).resolve().parents[1])
os.chdir(Path(sys.path[0]).parent)

from runner import coverage, execute, manifest, plan, schedule, selection
from runner.manifest import Cost
from runner.schedule import Job

ROWS = manifest.read()


def shell(script, **fields):
    return Job("stage", script, ["sh", "-c", script], Cost(0, 1, 1), **fields)


class Manifest(unittest.TestCase):
    def test_every_test_program_has_a_row(self):
        self.assertEqual(manifest.unlisted(ROWS), [], "add a row for each to tests/manifest")
        self.assertIn("tests/integration/acl_test", manifest.unlisted([]))

    def test_every_row_names_a_program(self):
        self.assertEqual([row.program for row in ROWS if not row.is_compiled and not os.path.isfile(row.program)], [])

    def test_no_test_is_listed_twice(self):
        self.assertEqual([key for key, count in Counter((row.stage, row.command) for row in ROWS).items() if count > 1], [])

    def test_the_first_tier_needs_only_one_build(self):
        self.assertLessEqual({run.build for run in selection.of_tier(ROWS, "test")}, {"test", "-"})

    def test_the_full_matrix_contains_both_tiers(self):
        runs = selection.of_tier(ROWS, "test") + selection.of_tier(ROWS, "ci")
        self.assertEqual({(run.row, run.build) for run in runs} -
                         {(run.row, run.build) for run in selection.of_stage(ROWS, "all")}, set())

    def test_a_malformed_row_is_named_by_its_line(self):
        for row in ("test test - 1 1 1", "weekly test - 1 1 1 a", "ci memory - 1 1 1 a", "ci test - -1 nan 1 a"):
            with self.assertRaisesRegex(ValueError, "tests/manifest:2: "):
                manifest.parse(f"[unit]\n{row}\n")

    def test_recording_changes_only_the_cost(self):
        text = "# top\n[unit]\nci thread both 1 1 1 a --b  # why\ntest test - 0 1 1 c\n"
        lines = manifest.with_costs(text, {manifest.parse(text)[0]: Cost(3, 4.04, 5)}).splitlines()
        self.assertEqual([" ".join(line.split()) for line in lines],
                         ["# top", "[unit]", "ci thread both 3 4.0 5.0 a --b # why", "test test - 0 1 1 c"])


class Selection(unittest.TestCase):
    def test_released_stage_names_select_tests(self):
        for word in ("build unit compat cluster integration layers links format lint monitoring page package cold "
                     "thread address fuzz address-all thread-all cold-all rest").split():
            self.assertTrue(selection.of_stage(ROWS, word), word)

    def test_a_program_has_several_names(self):
        path = "tests/unit/node/worker/stop_test"
        for word in ("stop_test", "node/worker/stop", f"./{path}.c", os.path.abspath(path)):
            self.assertEqual([run.row.program for run in selection.of_words(ROWS, [word])], [path])
        with self.assertRaises(ValueError):
            selection.of_words(ROWS, ["top_test"])

    def test_a_sanitizer_applies_to_the_servers_of_a_named_integration_test(self):
        [job] = plan.Plan(selection.of_words(ROWS, ["thread", "integration/acl"]), 2).tests
        self.assertEqual((job.directory, job.environment["TARN_SERVER"]),
                         ("build/test", os.path.abspath("build/thread/tarn-server")))

    def test_quick_runs_only_the_sample_of_a_slow_program(self):
        rows = manifest.parse("[unit]\nall test - 0 99 99 a_test\ntest test - 0 1 1 a_test few\nall test - 0 1 1 b_test\n")
        runs, omitted = selection.of_change(rows, ["a_test", "b_test"], 10)
        self.assertEqual(([run.row.command for run in runs], omitted), ([("a_test", "few"), ("b_test",)], []))

    def test_a_row_sets_variables_after_its_program(self):
        rows = manifest.parse("[compat]\nci test - 1 1 1 run ROUNDS=2 --node=a=b all\n")
        [job] = plan.Plan(selection.of_tier(rows, "ci"), 2).tests
        self.assertEqual((job.arguments, job.environment["ROUNDS"]), (["run", "--node=a=b", "all"], "2"))


class Schedule(unittest.TestCase):
    def test_a_sanitized_run_reserves_more_cpu_time(self):
        row = manifest.Row("soak", "all", "test", "both", Cost(8, 100, 100), ("tests/soak/run",))
        plain, sanitized = plan.Plan([selection.Run(row, build, "soak") for build in ("test", "thread")], 2).tests
        small = Job("", "", [], Cost(1, 10, 1))
        self.assertTrue(schedule.fits(small, [plain], 2))
        self.assertFalse(schedule.fits(small, [sanitized], 2))

    def test_limits_hold_and_every_job_starts(self):
        for seed in range(50):
            draw = random.Random(seed)
            cores = draw.randint(1, 4)
            waiting = [Job("", "", [], Cost(0, 1, 1), compiles=True) for _ in range(4)]
            waiting[0].needs = [waiting[3]]
            waiting += [Job("", "", [], Cost(draw.choice((0, 1, 6, 9, 99)), 9, draw.choice((1, 9, 18)))) for _ in range(40)]
            running = []
            while waiting:
                while job := schedule.next_job(waiting, running, cores):
                    self.assertFalse(set(job.needs) & {*waiting, *running}, seed)
                    waiting.remove(job)
                    running.append(job)
                self.assertEqual(len({job.compiles for job in running}), 1, seed)
                served = [job for job in running if job.cost.servers]
                if len(served) > 1:
                    self.assertLessEqual(sum(job.cost.servers for job in served), schedule.SERVERS_PER_CORE * cores, seed)
                    self.assertLessEqual(sum(job.load for job in served), schedule.LOAD_PER_CORE * cores, seed)
                running.remove(draw.choice(running))


class Execution(unittest.TestCase):
    def setUp(self):
        directory = tempfile.TemporaryDirectory()  # pylint: disable=consider-using-with
        self.addCleanup(directory.cleanup)
        self.directory = Path(directory.name)

    def counts(self, *jobs, timeout=600):
        results = []
        with mock.patch.object(execute, "LOGS", self.directory):
            execute.run(list(jobs), 1, timeout, results.append)
        return [(result.passed, result.failed, len(result.skips)) for result in results]

    def test_output_status_and_sanitizer_reports_all_count(self):
        report = """echo '1 passed, 0 failed'; eval "${TSAN_OPTIONS%%:*}"; echo >"$log_path.1" """
        for script, wanted in {
            "echo '3 passed, 0 failed'": (3, 0, 0),
            "echo '3 passed, 2 failed'": (3, 2, 0),
            "echo '3 passed, 0 failed'; kill -9 $$": (3, 1, 0),
            "echo '0 passed, 0 failed'": (0, 1, 0),
            "true": (0, 1, 0),
            "echo 'skipped: no tool'": (0, 0, 1),
            "echo '  skipped: no root'; echo '60%: Checks: 5, Failures: 1, Errors: 1'": (2, 2, 1),
            report + "data race": (1, 1, 0),
            report + "WARNING: AddressSanitizer failed to allocate 9 bytes": (1, 0, 0),
        }.items():
            self.assertEqual(self.counts(shell(script)), [wanted], script)

    def test_a_failed_test_is_not_rerun(self):
        self.assertEqual(self.counts(shell("echo ran >>runs; false", directory=self.directory)), [(0, 1, 0)])
        self.assertEqual((self.directory / "runs").read_text(), "ran\n")

    def test_a_stale_program_does_not_run_after_a_failed_build(self):
        build = shell("false", compiles=True, is_test=False)
        self.assertEqual(self.counts(build, shell("echo '1 passed, 0 failed'", needs=[build])), [(0, 1, 0), (0, 0, 1)])

    def test_a_hung_test_fails(self):
        self.assertEqual(self.counts(shell("sleep 100; echo '1 passed, 0 failed'"), timeout=0), [(0, 1, 0)])

    def test_time_spent_behind_tests_with_servers_counts_less(self):
        with mock.patch.object(execute, "LOGS", self.directory), mock.patch.object(execute, "time") as clock:
            clock.monotonic.return_value = 0
            process = execute.Process(shell("sleep 100"))
            self.addCleanup(process.stop)
            for now, others, is_late in (500, [mock.Mock(priority=0)], False), (540, [], False), (560, [], True):
                clock.monotonic.return_value = now
                process.watch([], 100, [process, *others])
                self.assertEqual(process.is_late, is_late, now)

    def test_processes_that_a_test_leaves_behind_are_ended(self):
        os.mkfifo(self.directory / "held")
        held = os.open(self.directory / "held", os.O_RDONLY | os.O_NONBLOCK)
        self.addCleanup(os.close, held)
        self.counts(shell("exec 3>held; sleep 100 &", directory=self.directory))
        self.assertEqual(select.select([held], [], [], 60)[0], [held])


class Coverage(unittest.TestCase):
    def test_a_line_counts_once_and_only_in_src(self):
        def report(path, *counts):
            lines = [{"line_number": number, "count": count} for number, count in enumerate(counts)]
            return json.dumps({"files": [{"file": os.path.abspath(path), "lines": lines}]})
        lines = coverage.merge([report("src/base/a.h", 5, 0), report("src/base/a.h", 0, 0),
                                report("src/core/store/json/b.c", 1, 1), report("tests/c.c", 0)])
        self.assertEqual([line.split() for line in coverage.table(lines)[1:]], [
            ["src/base", "2", "1", "50.0%"], ["src/core/store", "2", "2", "100.0%"], ["total", "4", "3", "75.0%"]])


if __name__ == "__main__":
    outcome = unittest.main(exit=False).result
    failures = len(outcome.failures) + len(outcome.errors)
    print(f"{outcome.testsRun - failures} passed, {failures} failed")
    sys.exit(failures != 0)
