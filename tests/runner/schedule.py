"""Decides which job starts next. This module is pure: it starts no process and reads no clock.

Leases and failure detection run on real time, so an overloaded machine causes failovers that no test
asked for. These rules prevent that:

1. Compilers and linters finish before the first test starts.
2. The running tests have at most SERVERS_PER_CORE servers for each core.
3. Their average CPU demand is at most LOAD_PER_CORE for each core.
4. Tests without servers run at a low priority, one for each core, and use the CPU time that is left.

A job that exceeds a limit by itself runs when no other job of its kind does.
"""

from __future__ import annotations

from dataclasses import dataclass, field

from .manifest import Cost, Row

SERVERS_PER_CORE = 12
LOAD_PER_CORE = 1.0
# A test that mostly waits still needs the CPU at short notice.
LOAD_MIN = 0.15
# Each job that compiles uses all cores. A second one fills the gaps while the first configures or links.
COMPILING_JOBS_MAX = 2


@dataclass(eq=False)
class Job:
    """One process that the runner starts, exactly once."""

    stage: str
    name: str
    arguments: list[str]
    cost: Cost
    directory: str = "."
    environment: dict[str, str] = field(default_factory=dict)
    compiles: bool = False
    is_test: bool = True
    is_one_check: bool = False  # counts once, however many inputs it reports
    needs: list[Job] = field(default_factory=list)
    row: Row | None = None  # the row whose cost this run measures

    @property
    def has_timeout(self) -> bool:
        """Whether the job is killed if it takes too long. Builds and lint can be slow without being stuck."""
        return self.is_test and self.stage != "lint"

    @property
    def load(self) -> float:
        """The average number of cores that the job keeps busy."""
        return max(LOAD_MIN, self.cost.cpu_seconds / max(self.cost.seconds, 0.1))


def fits(job: Job, running: list[Job], cores: int) -> bool:
    """Whether the job can start beside the running jobs."""
    if job.compiles:
        return len(running) < min(cores, COMPILING_JOBS_MAX)
    if job.cost.servers == 0:
        return sum(other.cost.servers == 0 for other in running) < cores
    jobs = [other for other in running if other.cost.servers > 0] + [job]
    return len(jobs) == 1 or (sum(other.cost.servers for other in jobs) <= SERVERS_PER_CORE * cores and
                              sum(other.load for other in jobs) <= LOAD_PER_CORE * cores)


def next_job(waiting: list[Job], running: list[Job], cores: int) -> Job | None:
    """The longest waiting job that can start now. Short jobs come last, so that all cores finish together."""
    unfinished = {*waiting, *running}
    is_compiling = any(job.compiles for job in unfinished)
    ready = [job for job in waiting
             if job.compiles == is_compiling and unfinished.isdisjoint(job.needs) and fits(job, running, cores)]
    return max(ready, key=lambda job: job.cost.seconds, default=None)
