"""The command line of utils/test, whose header is the help text."""

from __future__ import annotations

import compileall
import os
import signal
import subprocess
import sys
import time
from dataclasses import replace

from . import coverage, execute, manifest, plan, results, selection
from .schedule import Job

# The words that are neither a stage nor a test.
MODES = ("--list", "--record", "coverage", "prepare", "quick")


def setting(name: str, default: int) -> int:
    """The positive integer in an environment variable. Raises ValueError for any other value."""
    text = os.environ.get(name) or str(default)
    if not text.isdecimal() or int(text) == 0:
        raise ValueError(f"{name} must be a positive integer, not '{text}'")
    return int(text)


def install_groups(groups: list[str], is_required: bool = True) -> None:
    """Installs the missing packages of these groups of deps/packages."""
    if groups and os.environ.get("TEST_SKIP_INSTALL") != "yes":
        subprocess.run(["deps/install", *groups], check=is_required)


def choose(words: list[str]) -> tuple[list[selection.Run], list[str]]:
    """The runs that the command line asks for, and the tests that "quick" leaves out."""
    rows = manifest.read()
    runs = selection.of_words(rows, [word for word in words if word not in MODES])
    omitted: list[str] = []
    if "quick" in words:
        os.environ.setdefault("TARN_CRASH_ROUNDS", "6")
        install_groups(["release"])  # tests/affected needs git.
        affected = subprocess.run(["tests/affected"], check=True, stdout=subprocess.PIPE, text=True).stdout.split()
        nearest, omitted = selection.of_change(rows, affected, setting("QUICK_SECONDS", 110))
        runs += nearest
    runs = runs or selection.of_tier(rows, "ci" if "prepare" in words else "test")
    if "coverage" in words:
        if any(word.removesuffix("-all") in manifest.SANITIZERS for word in words):
            raise ValueError("coverage cannot be combined with a sanitizer")
        runs = [replace(run, build="coverage", stage=run.row.stage) for run in runs
                if run.build != "-" and run.row.stage not in plan.COMPILING_STAGES]
        if not runs:
            raise ValueError("these stages execute no code of the server, so they have no coverage")
    return runs, omitted


def run_jobs(jobs: list[Job], cores: int, timeout_seconds: int) -> list[results.Result]:
    """Runs the jobs, and prints each result as it arrives."""
    finished = []

    def report(result: results.Result) -> None:
        results.show(result)
        finished.append(result)

    # The tools write no bytecode themselves, and would compile their modules at each of a thousand starts.
    for package in ("utils/tarn_cluster", "redis-compat/compat"):
        compileall.compile_dir(package, quiet=2)
    print(f"== jobs: {len(jobs)}, cores: {cores}. Builds come first; a new one takes a few minutes", flush=True)
    execute.run(jobs, cores, timeout_seconds, report)
    return finished


def record(finished: list[results.Result]) -> None:
    """Writes the costs of the tests that ran completely to the manifest. Sampling can miss a short-lived server,
    so a test that had servers keeps at least one."""
    costs = {row: replace(result.cost, servers=max(result.cost.servers, min(row.cost.servers, 1)))
             for result in finished if (row := result.job.row) and not result.failed and not result.skips}
    manifest.PATH.write_text(manifest.with_costs(manifest.PATH.read_text(encoding="utf-8-sig"), costs), encoding="utf-8")


def test(words: list[str]) -> int:
    """Carries out the command line. Returns 1 if a test or a build has failed."""
    started = time.monotonic()
    cores = setting("JOBS", len(os.sched_getaffinity(0)))
    timeout_seconds = setting("PROGRAM_TIMEOUT_SECONDS", 1200)
    runs, omitted = choose(words)
    if "--list" in words:
        signal.signal(signal.SIGPIPE, signal.SIG_DFL)
        print(f"{'stage':12}servers seconds     CPU  test")
        for job in plan.Plan(runs, cores).tests:
            print(f"{job.stage:12}{job.cost.servers:7}{job.cost.seconds:8.1f}{job.cost.cpu_seconds:8.1f}  {job.name}")
        return 0
    install_groups(plan.packages(runs))
    if any(run.stage == "page" for run in runs):
        install_groups(["browser"], is_required=False)  # Without Chromium, the steps that need it are skipped.
    jobs = plan.Plan(runs, cores)
    if "coverage" in words:
        coverage.reset()
    finished = run_jobs([*jobs.builds.values(), *([] if words == ["prepare"] else jobs.tests)], cores, timeout_seconds)
    if "--record" in words:
        record(finished)
    if "coverage" in words:
        coverage.report()
    if omitted:
        print("== no time was left for: utils/test", *omitted)
    results.summarize(finished, time.monotonic() - started)
    return int(any(result.failed for result in finished))


def main() -> int:
    """Returns the exit status. A signal ends the running tests, too."""
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) != signal.SIG_IGN:
            signal.signal(number, lambda received, _: sys.exit(128 + received))
    try:
        return test(sys.argv[1:])
    except ValueError as error:
        print(f"utils/test: {error}", file=sys.stderr)
        return os.EX_USAGE
    except subprocess.CalledProcessError as error:
        print(f"utils/test: {error.cmd[0]} failed", file=sys.stderr)
        return error.returncode
