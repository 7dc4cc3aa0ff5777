"""Runs jobs as processes, and measures them.

Each job is a session of its own. This identifies its servers, both to count them and to end those that it
leaves behind.
"""

from __future__ import annotations

import contextlib
import os
import re
import shutil
import signal
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

from . import sanitizers
from .manifest import Cost
from .results import Result, judge
from .schedule import Job, next_job

LOGS = Path("build/logs")
SAMPLE_SECONDS = 0.25
LOW_PRIORITY = 10
# The CPU time that Linux gives to that priority, relative to the default priority.
LOW_PRIORITY_SHARE = 0.1


def sessions() -> dict[int, list[int]]:
    """The process IDs in each session of this machine."""
    found: dict[int, list[int]] = {}
    for pid in map(int, filter(str.isdigit, os.listdir("/proc"))):
        with contextlib.suppress(OSError):
            found.setdefault(os.getsid(pid), []).append(pid)
    return found


def is_server(pid: int) -> bool:
    """Whether the process is a live server. Debian's redis-server is a link to redis-check-rdb."""
    try:
        return os.readlink(f"/proc/{pid}/exe").endswith(("server", "redis-check-rdb"))
    except OSError:
        return False


class Process:
    """A running job. Its output and its sanitizer reports go to a directory under LOGS."""

    def __init__(self, job: Job) -> None:
        self.job = job
        self.logs = (LOGS / job.stage / re.sub(r"[^\w.]+", "-", job.name)[:200]).absolute()
        shutil.rmtree(self.logs, ignore_errors=True)
        self.logs.mkdir(parents=True)
        self.started = time.monotonic()
        self.charged_seconds = 0.0
        self.watched = self.started
        self.servers = 0
        self.is_late = False
        reports = sanitizers.environment(self.logs)
        self.priority = 0 if job.compiles or job.cost.servers > 0 else LOW_PRIORITY
        with open(self.logs / "output", "wb") as output:
            self.child = subprocess.Popen(  # pylint: disable=consider-using-with
                ["nice", "-n", str(self.priority), *job.arguments], cwd=job.directory, start_new_session=True,
                env={**os.environ, **reports, **job.environment}, stdin=subprocess.DEVNULL, stdout=output,
                stderr=subprocess.STDOUT)
        if self.priority:
            # If Linux groups processes by session, a nice value only has an effect inside the session.
            with contextlib.suppress(OSError):
                Path(f"/proc/{self.child.pid}/autogroup").write_text(str(self.priority), encoding="ascii")

    def kill(self) -> None:
        """Ends every process of the job."""
        for pid in sessions().get(self.child.pid, []):
            with contextlib.suppress(OSError):
                os.kill(pid, signal.SIGKILL)

    def watch(self, members: list[int], timeout_seconds: float, running: list[Process]) -> None:
        """Counts the servers among the job's processes, and ends a test that takes too long.

        While jobs with a higher priority run, only the job's share of the time counts toward the limit.
        """
        self.servers = max(self.servers, sum(map(is_server, members)))
        now = time.monotonic()
        share = LOW_PRIORITY_SHARE if any(other.priority < self.priority for other in running) else 1
        self.charged_seconds += (now - self.watched) * share
        self.watched = now
        if self.job.has_timeout and self.charged_seconds > timeout_seconds:
            self.is_late = True
            self.kill()

    def stop(self) -> None:
        """Ends the job early. make needs SIGTERM to delete the file that it was writing."""
        with contextlib.suppress(OSError, subprocess.TimeoutExpired):
            os.killpg(self.child.pid, signal.SIGTERM)
            self.child.wait(2)
        self.kill()

    def result(self) -> Result | None:
        """Returns None while the job is running."""
        pid, status, usage = os.wait4(self.child.pid, os.WNOHANG)
        if pid == 0:
            return None
        self.child.returncode = os.waitstatus_to_exitcode(status)
        self.kill()
        cost = Cost(self.servers, time.monotonic() - self.started, usage.ru_utime + usage.ru_stime)
        output = (self.logs / "output").read_text(errors="replace")
        if self.is_late:
            output += f"\nkilled after {cost.seconds:.0f} s (PROGRAM_TIMEOUT_SECONDS)\n"
        return judge(self.job, cost, self.child.returncode, output, sanitizers.reports(self.logs))


def run(jobs: list[Job], cores: int, timeout_seconds: float, report: Callable[[Result], None]) -> None:
    """Runs each job once, and reports its result. A job is not started if one that it needs has failed."""
    waiting = list(jobs)
    running: list[Process] = []
    failed: set[Job] = set()
    try:
        while waiting or running:
            while job := next_job(waiting, [process.job for process in running], cores):
                waiting.remove(job)
                if failed.isdisjoint(job.needs):
                    running.append(Process(job))
                else:
                    failed.add(job)
                    report(Result(job, Cost(0, 0, 0), skips=["not run, because its build failed"]))
            wait_for_exit(running)
            members = sessions()
            for process in list(running):
                process.watch(members.get(process.child.pid, []), timeout_seconds, running)
                if result := process.result():
                    running.remove(process)
                    if result.failed:
                        failed.add(process.job)
                    report(result)
    finally:
        for process in running:
            process.stop()


def wait_for_exit(running: list[Process]) -> None:
    """Returns when a job has exited, or after SAMPLE_SECONDS."""
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGCHLD])
    if running and os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT) is None:
        signal.sigtimedwait([signal.SIGCHLD], SAMPLE_SECONDS)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGCHLD])
