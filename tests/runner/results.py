"""Interprets the output of jobs, and prints the report of a run."""

from __future__ import annotations

import re
from collections import Counter
from dataclasses import dataclass, field

from .manifest import Cost
from .schedule import Job

CHECK_COUNTS = re.compile(r"^\d+%: Checks: (\d+), Failures: (\d+), Errors: (\d+)$", re.MULTILINE)
PLAIN_COUNTS = re.compile(r"^(\d+) passed, (\d+) failed$", re.MULTILINE)
SKIP = re.compile(r"^ *skipped: (.*)", re.MULTILINE)
OUTPUT_LINES_MAX = 200
REPORT_LINES_MAX = 60


@dataclass
class Result:
    """The outcome of a job. `details` explains a failure."""

    job: Job
    cost: Cost
    passed: int = 0
    failed: int = 0
    skips: list[str] = field(default_factory=list)
    details: str = ""


def judge(job: Job, cost: Cost, status: int, output: str, reports: list[str]) -> Result:
    """Counts the checks of a finished job. Whatever its output says, a job fails if its exit status is not 0,
    if a sanitizer reported an error, or if it is a test that neither checked nor skipped anything."""
    result = Result(job, cost, skips=SKIP.findall(output))
    if totals := PLAIN_COUNTS.findall(output):
        result.passed, result.failed = map(int, totals[-1])
    elif suites := CHECK_COUNTS.findall(output):
        result.failed = sum(int(failures) + int(errors) for _, failures, errors in suites)
        # Check counts a skipped test as passed.
        result.passed = max(0, sum(int(checks) for checks, _, _ in suites) - result.failed - len(result.skips))
    if job.is_one_check:
        result.passed = min(result.passed, 1)
    if status != 0 or (job.is_test and not result.passed and not result.skips):
        result.failed = max(result.failed, 1)
    lines = output.splitlines()[-OUTPUT_LINES_MAX:]
    for report in reports:
        result.failed += 1
        lines += report.splitlines()[:REPORT_LINES_MAX]
    if result.failed:
        result.details = "\n    | ".join([f"  {job.name}: FAILED in stage {job.stage}, exit status {status}", *lines])
    return result


def show(result: Result) -> None:
    """Prints one line for a job that passed, or the details of a failure."""
    if result.failed:
        print(result.details, flush=True)
    elif result.cost.seconds > 0:
        outcome = f"{result.passed} passed" if result.job.is_test else "done"
        skips = f", {len(result.skips)} skipped" if result.skips else ""
        print(f"  {result.job.name}: {outcome}{skips} ({result.cost.seconds:.1f} s, "
              f"CPU {result.cost.cpu_seconds:.1f} s)", flush=True)


def counts(results: list[Result]) -> str:
    """The sum of the results, in the form of a run's last line."""
    return f"{sum(result.passed for result in results)} passed, {sum(result.failed for result in results)} failed"


def summarize(results: list[Result], seconds: float) -> None:
    """Prints the failures again, then a line for each stage, the reasons for skips, and the totals."""
    for result in results:
        if result.failed:
            print(f"== failed in {result.job.stage}:\n{result.details}")
    for stage in dict.fromkeys(result.job.stage for result in results):
        own = [result for result in results if result.job.stage == stage]
        outcome = counts(own) if any(result.job.is_test or result.failed for result in own) else "done"
        print(f"== {stage}: {outcome} (CPU {sum(result.cost.cpu_seconds for result in own):.0f} s)")
    for reason, count in sorted(Counter(reason for result in results for reason in result.skips).items()):
        print(f"skipped: {count} {reason}")
    print(f"== elapsed time: {int(seconds // 60)} min {int(seconds % 60)} s")
    print(counts(results))
