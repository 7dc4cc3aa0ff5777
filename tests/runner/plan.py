"""Turns runs into jobs, and adds the builds and the packages that they need."""

from __future__ import annotations

import os
import shutil
import subprocess
from dataclasses import replace
from pathlib import Path

from .manifest import SANITIZERS, Cost
from .schedule import Job
from .selection import Run, cold_exemptions

# The stages that run compilers or linters.
COMPILING_STAGES = ("build", "format", "lint", "safeguards")
NEWER_SERVERS = {"redis-8": "redis-server=8.8.0", "valkey-9": "valkey-server=9.1.0"}
# The groups of deps/packages that a stage needs, besides those of its build.
PACKAGES = {
    "layers": "", "unit": "", "fuzz": "", "safeguards": "",
    "links": "cluster",
    "format": "format",
    "lint": "lint",
    "build": "release cluster",
    "integration": "servers tls",
    "scenarios": "servers tls",
    "cluster": "servers cluster storage tls",
    "sites": "servers cluster tls",
    "soak": "servers cluster kubernetes tls",
    "monitoring": "servers cluster monitoring tls",
    "applications": "servers clients cluster applications",
    "page": "page",
    "package": "release cli cluster kubernetes manual monitoring servers storage tls",
}
PACKAGES_DEFAULT = "servers clients cluster release tls"
# This estimate only makes builds start before the short checks.
BUILD_COST = Cost(0, 100, 200)
# A sanitizer roughly doubles the CPU time of a test.
SANITIZER_FACTOR = 2


def packages(runs: list[Run]) -> list[str]:
    """The groups of deps/packages that the runs need."""
    groups = {group for run in runs for group in PACKAGES.get(run.row.stage, PACKAGES_DEFAULT).split()}
    if any(run.build != "-" for run in runs):
        groups |= {"run", "programs"}
    if any(run.build in SANITIZERS for run in runs):
        groups.add("fuzz")
    return sorted(groups)


def environment_of(run: Run) -> dict[str, str]:
    """The variables that select the server and its settings."""
    variables = {"TARN_SERVER": os.path.abspath(f"build/{run.build}/tarn-server")}
    if run.build in SANITIZERS:
        variables["TARN_CRASH_ROUNDS"] = os.environ.get("TARN_CRASH_ROUNDS", "6")
    if run.build != "thread":  # That build retries parked requests as a release build does.
        variables["TARN_TEST_WAKE_UPS"] = os.environ.get("TARN_TEST_WAKE_UPS", "yes")
    if run.stage == "thread-all":
        variables["TARN_TEST_WORKERS"] = os.environ.get("TARN_TEST_WORKERS", "4")
    if run.stage in ("cold", "cold-all", "compressed"):
        variables.update(TARN_TEST_COLD="yes", TARN_TEST_WARM=" ".join(cold_exemptions()))
    if run.stage == "compressed":
        variables["TARN_TEST_COMPRESSED"] = "yes"
    if run.stage == "moving":
        variables["TARN_TEST_MOVING"] = "yes"
    if run.row.stage not in COMPILING_STAGES:
        variables["JOBS"] = "1"  # The scheduler decides what runs in parallel.
    return variables | run.row.variables


def arguments_of(run: Run) -> list[str]:
    """The command line of a test."""
    row = run.row
    arguments = [row.program, *row.arguments]
    if row.program.startswith(("tests/tarn_cluster/", "tests/sites/")):
        arguments.insert(0, "tests/tarn_cluster/run")
    if row.stage == "fuzz":
        arguments += [os.path.abspath(f"tests/fuzz/corpus/{Path(row.program).name}"),
                      os.environ.get("FUZZ_MUTATIONS", "5000"), os.environ.get("FUZZ_SEED", "1")]
    if row.stage in NEWER_SERVERS:
        variable = "REDIS_SERVER" if row.program == "redis-compat/run" else "LATER_SERVERS"
        arguments[:0] = [os.path.abspath("tests/with-server"), NEWER_SERVERS[row.stage], variable]
    return arguments


def cost_of(run: Run) -> Cost:
    """The expected cost of a run, which is higher if the manifest's was measured without a sanitizer."""
    cost = run.row.cost
    if run.build in SANITIZERS and run.row.build not in SANITIZERS:
        return replace(cost, cpu_seconds=SANITIZER_FACTOR * cost.cpu_seconds)
    return cost


def has_commit(commit: str) -> bool:
    """Whether the commit can be built. A release archive and a shallow clone have no history."""
    return bool(shutil.which("git")) and subprocess.run(["git", "cat-file", "-e", f"{commit}^{{commit}}"],
                                                        check=False, capture_output=True).returncode == 0


class Plan:
    """The jobs of a list of runs. Each build is one job, however many tests need it."""

    def __init__(self, runs: list[Run], cores: int) -> None:
        self.cores = cores
        self.builds: dict[str, Job] = {}
        self.tests = [self.test(run) for run in dict.fromkeys(runs)]
        # Lint jobs share a cache, so a later one skips the files that an earlier one has checked.
        lints = [job for job in self.tests if job.arguments[0] == "tests/lint"]
        for earlier, later in zip(lints, lints[1:]):
            later.needs.append(earlier)

    def build(self, name: str, arguments: list[str], needs: list[Job]) -> Job:
        """Returns the build job of this name, which is created at the first call."""
        return self.builds.setdefault(name, Job("compile", name, arguments, BUILD_COST, compiles=True, is_test=False,
                                                needs=needs))

    def server(self, build: str) -> Job:
        """The job that builds the server and its tools."""
        option = "--for-tests" if build == "test" else f"--for-tests={build}"
        return self.build(f"build/{build}", ["utils/build", f"build/{build}", option], [])

    def programs(self, build: str, target: str) -> Job:
        """Adds a target to the job that builds test programs. These are not optimized, and gold links them
        if it is installed: together that saves two thirds of the time."""
        make = ["flock", f"build/{build}", "make", "-s", "--no-print-directory", "-C", f"build/{build}",
                f"-j{self.cores}", "V=1", "CFLAGS=-O0 -g1"]
        if shutil.which("ld.gold"):
            make += ["LDFLAGS=-fuse-ld=gold", "LUA_LAYOUT="]
        job = self.build(f"test programs in build/{build}", make, [self.server(build)])
        job.arguments += ["fuzzers", f"FUZZERS+={Path(target).name}"] if target.startswith("tests/fuzz/") else [target]
        return job

    def test(self, run: Run) -> Job:
        """The job of one run."""
        row = run.row
        is_listed_form = run.build == row.build and run.stage in (row.stage, row.build)
        variants = [word for word in (run.build, run.stage) if word in (*SANITIZERS, *NEWER_SERVERS, "cold", "cold-all")]
        variants = [run.stage] if run.stage in ("moving", "compressed") else variants
        job = Job(run.stage, " ".join(row.command) + (f" [{variants[0]}]" if variants else ""), arguments_of(run),
                  cost_of(run), environment=environment_of(run), compiles=row.stage in COMPILING_STAGES,
                  is_one_check=row.stage == "fuzz", row=row if is_listed_form else None,
                  needs=[] if run.build == "-" else [self.server(run.build)])
        if row.is_compiled:
            build = run.build
            if build in SANITIZERS and row.program.startswith("tests/integration/"):
                # Only the servers of an integration test are sanitized.
                job.needs.append(self.programs(build, "test-servers"))
                build = "test"
            job.needs.append(self.programs(build, row.program))
            job.directory = f"build/{build}"
        elif row.stage == "safeguards" and row.command[1].startswith("--"):
            job.needs.append(self.programs(run.build, "unit-tests"))
        elif row.stage == "safeguards":
            job.needs.append(self.programs(run.build, "tests/simulation/transactions_simulation"))
        elif row.stage == "upgrade":
            commit = row.command[1]
            if has_commit(commit):
                job.needs.append(self.build(f"build of {commit}", ["tests/released/build", commit, "--quick"], []))
            else:
                job.arguments = ["echo", f"skipped: no upgrade test, because git does not have commit {commit}"]
        return job
