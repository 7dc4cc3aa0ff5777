"""Has the nodes move slots by themselves, so that clients see neither ASK nor TRYAGAIN. This side only starts jobs
(jobs.py), watches them and cancels them. If it is killed, the jobs go on, and no slot stays half moved.

Each look at a task begins with what the node says, so an answer that was lost, a failover and a job of an earlier
run need no care of their own: a job that carries the task's slots is followed, and otherwise one is started.
"""

from __future__ import annotations

import re
import threading
import time
from collections import Counter
from dataclasses import dataclass
from typing import Callable, Dict, Iterator, List, Optional, Sequence, Set, Tuple

from ...connection.link import Link, NodeError, RefusedError
from ...model.cluster import Cluster
from ...model.effort import Amount, amount_of
from ...model.jobs import DONE, FAILED, RUNNING, Dialect, Job, read_jobs
from ...model.node import Node, ranges_of, read_nodes, slot_ranges
from ...model.slots import Move
from ...planning.capacity_plans import memory_remedy
from .members import settle

JOBS_MAX = 16                   # at once
NODE_JOBS_MAX = 4               # of these, from or to one node; Redis runs only one
# Redis and Valkey hand a job's slots over at its end, so a failure loses all of its work. Each job costs a fork.
JOB_BYTES_MAX = 256 << 20
RETRIES_MAX = 30                # Redis would try for ever
PATIENCE_SECONDS = 60           # for a node that does not answer: a replica may take over
POLL_SECONDS = 0.02             # at first; the longer a job runs, the less often it is looked at
POLL_SECONDS_MAX = 0.2
RETRY_SECONDS = 0.5
SHOWN_RANGES_CHARACTERS = 60
# Refusals that pass: the node is busy with other jobs, or a failover is under way.
PASSING = ("another ASM task", "migrations are running", "not allowed on replica", "only be used on primary",
           "has failed", "Unknown node", "CLUSTERDOWN", "TRYAGAIN")
# Failures that a key-by-key migration would meet too, but only after it has filled the target.
LACK_OF_MEMORY = re.compile(r"memory|\bOOM\b")
LACK_OF_DISK = re.compile(r"disk|[Nn]o space|quota|cannot (write|save)")


class JobError(NodeError):
    """A job has ended without its slots, or has been given up."""


def why_not_atomic(cluster: Cluster, begun: Sequence[Move]) -> str:
    """Why slots have to move key by key once the begun moves are finished; nothing if they need not."""
    living = [node for node in cluster.nodes.values() if not node.failed]
    for node in living:
        if not node.dialect or node.dialect is not living[0].dialect:
            return f"{node.address} does not support atomic slot migration"
    marked = {slot for node in living for slot in (*node.migrating, *node.importing)}
    marked -= {slot for move in begun for slot in move.slots}
    return ("an earlier migration left these slots marked as migrating or importing: "
            f"{slot_ranges(marked)}") if marked else ""


def running_moves(cluster: Cluster) -> List[Move]:
    """The slots that jobs are still moving between living nodes: jobs of an earlier run, or of the balancer."""
    owners = cluster.owners
    moves = [Move(job.source, job.target, tuple(slot for slot in job.slots if owners[slot] == job.source))
             for job in cluster.running_jobs
             if not (cluster.nodes[job.source].failed or cluster.nodes[job.target].failed)]
    return [move for move in moves if move.slots]


@dataclass
class Task:
    """Slots that one job is to carry."""

    move: Move
    left: Tuple[int, ...]           # that have not arrived
    job_id: str = ""
    is_own: bool = False            # this run has asked for the job, and may cancel it
    told_error: str = ""
    trouble_since: Optional[float] = None
    next_look: float = 0
    pause_seconds: float = POLL_SECONDS


class AtomicMover:
    """Carries out moves. Another thread may read what is done, and set `stop`."""

    def __init__(self, cluster: Cluster, moves: Sequence[Move], sizes: Sequence[float],
                 tell: Callable[[str], None], lacks_space: bool = False) -> None:
        """`lacks_space`: the plan has warned that a target may lack memory or disk space."""
        self.cluster = cluster
        self.done = Amount()
        self.stop = threading.Event()   # cancels the jobs that this run has started
        self._sizes = sizes
        self._tell = tell
        self._lacks_space = lacks_space
        first = next(node for node in cluster.nodes.values() if node.dialect)
        assert first.dialect
        self._dialect: Dialect = first.dialect
        self._is_tarn = first.is_tarn
        self._tasks = [Task(part, part.slots) for move in moves
                       for part in ([move] if self._is_tarn else _parts(move, sizes))]
        self._links: Dict[str, Link] = {}
        self._failure: Optional[NodeError] = None

    @property
    def left(self) -> List[int]:
        """Slots that have not moved."""
        return [slot for task in self._tasks for slot in task.left]

    def run(self) -> None:
        """Returns when all has moved, or after `stop`. The first failure cancels the other jobs."""
        waiting, active = list(self._tasks), []     # type: List[Task], List[Task]
        try:
            while active or waiting and not self.stop.is_set():
                if not self.stop.is_set():
                    active += self._admit(waiting, active)
                active = [task for task in active if self._goes_on(task)]
                time.sleep(POLL_SECONDS if active else 0)
            if not self._failure:
                self._settle()
        finally:
            for link in self._links.values():
                link.close()
        if self._failure:
            total = sum(len(task.move.slots) for task in self._tasks)
            raise NodeError(f"{self._failure}\n{self.done.slots:,} of {total:,} slots have moved. "
                            + self._advice(str(self._failure)))

    def _advice(self, error: str) -> str:
        """Returns how to continue after a failure. Some servers do not report that the cause was a lack of space."""
        resume = "Run the same command again to resume"
        if LACK_OF_MEMORY.search(error):
            return f"{memory_remedy(self.cluster)}\n{resume}."
        if LACK_OF_DISK.search(error):
            return f"Free up disk space on that node first, or repair its disk. {resume}."
        if self._lacks_space or self.cluster.sites.standby:
            return f"{resume}."
        return f"{resume}, or add --key-by-key to migrate the slots with MIGRATE."

    def _admit(self, waiting: List[Task], active: Sequence[Task]) -> List[Task]:
        """Takes the waiting tasks whose nodes have room for another job."""
        node_jobs_max = NODE_JOBS_MAX if self._is_tarn or not self._dialect.asks_target else 1
        jobs = Counter(name for task in active for name in task.move[:2])
        admitted: List[Task] = []
        for task in list(waiting):
            pair = task.move.source, task.move.target
            if len(active) + len(admitted) < JOBS_MAX and all(jobs[name] < node_jobs_max for name in pair):
                jobs.update(pair)
                admitted.append(task)
                waiting.remove(task)
        return admitted

    def _goes_on(self, task: Task) -> bool:
        """Looks at a task, and has patience with trouble that may pass. False: the task is over."""
        now = time.monotonic()
        if now < task.next_look:
            return True
        try:
            goes_on = self._look(task)
            task.trouble_since = None
            task.next_look = now + task.pause_seconds
            task.pause_seconds = min(task.pause_seconds * 1.2, POLL_SECONDS_MAX)
            return goes_on
        except NodeError as error:
            task.trouble_since = task.trouble_since or now
            patience = 0 if self.stop.is_set() else PATIENCE_SECONDS
            if _may_pass(error) and now - task.trouble_since < patience:
                task.next_look = time.monotonic() + RETRY_SECONDS
                self._follow_failovers()
                return True
            self._failure = self._failure or error
            self.stop.set()
            return False

    def _look(self, task: Task) -> bool:
        """Follows, starts or cancels the task's job. False: no job runs for it any more."""
        link = self._link(self._asked(task))
        job = _job_of(task, read_jobs(link, self._dialect, task.job_id))
        if job and job.state == RUNNING:
            return self._follow(task, job, link)
        self._note_left(task, () if job and job.state == DONE and set(task.left) <= set(job.slots)
                        else self._missing(task, link))
        if not task.left or self.stop.is_set():
            return False
        if job and job.state != DONE:
            raise JobError(f"{self._describe(task)} {'has' if job.state == FAILED else 'was'} {job.state}: "
                           + self._errors(task, job))
        task.is_own, task.job_id = True, ""
        task.job_id = self._dialect.start(link, [end for ends in ranges_of(task.left) for end in ends],
                                          self._primary(task.move.target).id)
        return True

    def _follow(self, task: Task, job: Job, link: Link) -> bool:
        """Notes how far a running job is. False: the job is of somebody else, and is left to run."""
        task.job_id = job.id
        # Tarn hands the lowest slots over first. The true owners count once the job has ended.
        self._note_left(task, task.left[max(len(task.left) - job.slots_left, 0):])
        if job.error and job.error != task.told_error:
            task.told_error = job.error
            self._tell(f"Retrying {self._describe(task)}. Last error: {job.error}")
        gives_up = job.retries >= RETRIES_MAX and not self._is_tarn
        if task.is_own and (gives_up or self.stop.is_set()):
            self._dialect.cancel(link, job.id)
        if gives_up:
            raise JobError(f"{self._describe(task)} has failed {job.retries} times: {job.error}")
        return task.is_own or not self.stop.is_set()

    def _missing(self, task: Task, link: Link) -> Tuple[int, ...]:
        """The task's slots that the target's shard does not own, as the asked node sees it."""
        rows = {row.id: row for row in read_nodes(link)}
        target = rows.get(task.move.target)
        owner = rows.get(target.primary_id, target) if target else None
        return tuple(sorted(set(task.move.slots) - set(owner.slots if owner else ())))

    def _note_left(self, task: Task, left: Tuple[int, ...]) -> None:
        """Counts the slots that have arrived, with the keys and bytes that they had when the plan was made."""
        if left != task.left:
            before, after = (amount_of([task.move._replace(slots=slots)], self.cluster.keys, self._sizes)
                             for slots in (task.left, left))
            self.done = Amount(self.done.slots + before.slots - after.slots, self.done.keys + before.keys - after.keys,
                               self.done.bytes + before.bytes - after.bytes)
            task.left = left

    def _errors(self, task: Task, job: Job) -> str:
        """Why a job has ended. Valkey's source often knows only that the target has closed the link."""
        errors = [job.error]
        if not self._dialect.asks_target:
            try:
                errors += [f"the target reports: {other.error}"
                           for other in read_jobs(self._link(self._primary(task.move.target)), self._dialect)
                           if other.id == job.id and other.error not in ("", job.error)]
            except NodeError:
                pass
        return "; ".join(filter(None, errors)) or "the node reported no reason"

    def _describe(self, task: Task) -> str:
        ranges = slot_ranges(task.left)
        if len(ranges) > SHOWN_RANGES_CHARACTERS:
            ranges = ranges[:SHOWN_RANGES_CHARACTERS].rpartition(",")[0] + ",..."
        return (f"the migration of slots {ranges} from {self.cluster.nodes[task.move.source].address} to "
                f"{self.cluster.nodes[task.move.target].address}")

    # ---- nodes ----

    def _primary(self, name: str) -> Node:
        """The node, or the one that has taken its place."""
        node = self.cluster.nodes[name]
        return self.cluster.nodes.get(node.primary_id, node)

    def _asked(self, task: Task) -> Node:
        return self._primary(task.move.target if self._dialect.asks_target else task.move.source)

    def _link(self, node: Node) -> Link:
        if node.id not in self._links:
            self._links[node.id] = self.cluster.link(node)
        return self._links[node.id]

    def _settle(self) -> None:
        """Waits until the nodes agree on the new owners, without those that were lost meanwhile."""
        for node in self.cluster.nodes.values():
            try:
                if not node.failed:
                    self._link(node).ask("PING")
            except NodeError as error:
                node.problem = str(error)
        settle(self.cluster)

    def _follow_failovers(self) -> None:
        """Asks any node which nodes are replicas now."""
        for node in sorted(self.cluster.nodes.values(), key=lambda node: node.failed):
            try:
                rows = read_nodes(self._link(node))
            except NodeError as error:
                node.problem = str(error)
                continue
            for row in rows:
                self.cluster.nodes.setdefault(row.id, row).primary_id = row.primary_id
            return


def _parts(move: Move, sizes: Sequence[float]) -> Iterator[Move]:
    """Cuts a move into jobs of bounded size."""
    first, size = 0, 0.0
    for i, slot in enumerate(move.slots):
        if size and size + sizes[slot] > JOB_BYTES_MAX:
            yield move._replace(slots=move.slots[first:i])
            first, size = i, 0.0
        size += sizes[slot]
    yield move._replace(slots=move.slots[first:])


def _job_of(task: Task, jobs: Sequence[Job]) -> Optional[Job]:
    """The job that the task follows; at first, any that is moving some of its slots."""
    wanted: Set[int] = set(task.left)
    return next((job for job in jobs if (job.id == task.job_id if task.job_id else
                                         job.state == RUNNING and not wanted.isdisjoint(job.slots))), None)


def _may_pass(error: NodeError) -> bool:
    if isinstance(error, RefusedError):
        return any(text in str(error) for text in PASSING)
    return not isinstance(error, JobError)
