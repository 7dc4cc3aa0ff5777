"""The jobs of the command UNDO. A node runs one at a time, and a job goes on when its client leaves. So a job that
the tool gives up is cancelled."""

from __future__ import annotations

import re
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from typing import Any, Callable, Dict, Iterator, List, Sequence, Set, TypeVar, Union

from ...connection.cancellation import Stopped
from ...connection.link import Access, Address, Link, NodeError, Refusal, RefusedError, Word
from ...model.node import parse_slots, printable

ANSWER_SECONDS_MAX = 30         # a command may have millions of keys
BUSY_SECONDS_MAX = 15           # for the job of somebody else
CANCEL_SECONDS_MAX = 10
PAUSE_SECONDS_MIN = 0.002
PAUSE_SECONDS_MAX = 0.1
THREADS_MAX = 256
Item = TypeVar("Item")
Result = TypeVar("Result")


class FinalError(NodeError):
    """Another attempt would not help, or is not wanted."""


class AmbiguousTime(FinalError):
    """A time can mean several recovery points. The message lists them."""


class UndoJob:
    """A job that a node has begun."""

    def __init__(self, link: Link, job_id: int, stop: threading.Event) -> None:
        self.status: Dict[str, Any] = {"state": "running"}      # the last answer to UNDO STATUS
        self._link, self._id, self._stop = link, job_id, stop

    @property
    def part_done(self) -> float:
        """How far the job is, from 0 to 1."""
        return float(self.status.get("slots_done", 0) / max(self.status.get("slots_total", 0), 1))

    @property
    def has_ended(self) -> bool:
        """The node has told the job's last numbers."""
        return self.status["state"] in ("done", "failed")

    @property
    def offset(self) -> str:
        """The WAL offset of the job's recovery point."""
        return str(self.status.get("offset", b"").decode())

    def slots(self, name: str) -> Set[int]:
        """A field of the status that lists slots."""
        text = self.status[name].decode()
        return set(parse_slots(text)) if text else set()

    def note_open_transactions(self, found: Dict[str, Set[int]]) -> None:
        """Adds the slots of each transaction over shards that was open at the job's moment, by its ID."""
        for name, slots in self.status.get("transactions", ()):
            found.setdefault(name.decode(), set()).update(parse_slots(slots.decode()))

    def wait(self, state: str = "done") -> None:
        """Returns when the job is done, or in this state."""
        for _ in _polls(self._stop):
            self._refresh()
            if self.status["state"] in (state, "done"):
                return
            if self.status["state"] == "failed":
                error = printable(self.status["error"]).rstrip(".")
                if error == "cancelled":
                    raise FinalError(f"another client canceled the undo job on {self._link.address}")
                if " is ambiguous" in error:
                    raise AmbiguousTime(f"{self._link.address}: " + error.replace(": ", ":\n  ").replace("; ", "\n  "))
                raise (FinalError if error.startswith("too many") else NodeError)(f"{self._link.address}: {error}")

    def read(self) -> bytes:
        """The next piece of an export; empty at the end."""
        pieces = (self._link.ask("UNDO", "READ", self._id) for _ in _polls(self._stop))
        return bytes(next(piece for piece in pieces if piece is not None))

    def write(self, piece: bytes) -> None:
        """Passes on the next piece of a supplied snapshot; an empty piece ends it."""
        for _ in _polls(self._stop):
            if self._link.ask("UNDO", "WRITE", self._id, piece):
                return

    def cancel(self) -> None:
        """Ends the job, unless it has ended or the node does not answer."""
        deadline = time.monotonic() + CANCEL_SECONDS_MAX
        with suppress(NodeError):
            while not self.has_ended and time.monotonic() < deadline:
                self._link.ask_each([("UNDO", "CANCEL", self._id)])
                time.sleep(PAUSE_SECONDS_MIN)
                try:
                    self._refresh()
                except RefusedError as refusal:
                    if "BUSY" not in str(refusal):
                        raise
                    time.sleep(PAUSE_SECONDS_MAX)

    def _refresh(self) -> None:
        pairs = self._link.ask("UNDO", "STATUS", self._id)
        status = {name.decode(): value for name, value in zip(pairs[::2], pairs[1::2])}
        self.status = {**status, "state": status["state"].decode()}


class UndoJobs:
    """Begins the jobs of one run, from any thread. After `stop`, whatever waits for a job raises Stopped."""

    def __init__(self, access: Access, say: Callable[[str], None]) -> None:
        self.access = access
        self.say = say
        self.stop = threading.Event()
        self.client_name = "tarn-cluster"
        self._locks: Dict[Address, threading.RLock] = {}

    def lock(self, address: Address) -> threading.RLock:
        """The lock that a thread has while its job runs at this node."""
        return self._locks.setdefault(address, threading.RLock())

    @contextmanager
    def begin(self, address: Address, *words: Word) -> Iterator[UndoJob]:
        """Sends UNDO with these words. The job has ended when the block is left."""
        with self.lock(address), closing(Link(address, self.access, ANSWER_SECONDS_MAX)) as link:
            job = UndoJob(link, self._send(link, words), self.stop)
            try:
                yield job
            finally:
                job.cancel()
                if not job.has_ended and (self.stop.is_set() or words[0] == "APPLY"):
                    self.say(f"{address} did not acknowledge the cancellation, so its undo job may still be running.")

    def finish(self, address: Address, *words: Word) -> UndoJob:
        """Runs a job to its end."""
        with self.begin(address, *words) as job:
            job.wait()
        return job

    def each(self, work: Callable[[Item], Result], items: Sequence[Item]) -> List[Union[Result, NodeError]]:
        """Does the work for all items at once, and answers each result or failure. Ctrl-C cancels the jobs."""
        def attempt(item: Item) -> Union[Result, NodeError]:
            try:
                return work(item)
            except NodeError as error:
                return error
        with ThreadPoolExecutor(THREADS_MAX) as threads:
            try:
                return list(threads.map(attempt, items))
            except BaseException:
                self.stop.set()
                raise

    def all(self, work: Callable[[Item], Result], items: Sequence[Item]) -> List[Result]:
        """The same, but a failure is raised."""
        results = []
        for result in self.each(work, items):
            if isinstance(result, NodeError):
                raise result
            results.append(result)
        return results

    def _send(self, link: Link, words: Sequence[Word]) -> int:
        """Answers the ID of the new job. Waits a little if the node has another one."""
        began, has_told = time.monotonic(), False
        for _ in _polls(self.stop):
            # A user who may not set a name can do without it. The login of a backup is such a user.
            naming = [] if link.access.is_for_backup else [("CLIENT", "SETNAME", self.client_name)]
            answer = link.ask_each([*naming, ("UNDO", *words)])[-1]
            if not isinstance(answer, Refusal):
                break
            busy = re.search(r"job (\d+) is still running", str(answer))
            if not busy:
                raise RefusedError(f"{link.address} rejected UNDO {words[0]!s}: {printable(str(answer).encode())}")
            waited = time.monotonic() - began
            if waited > BUSY_SECONDS_MAX:
                raise FinalError(f"{link.address} is busy with another undo job. On that node, run UNDO STATUS "
                                 f"{busy[1]} to inspect the job or UNDO CANCEL {busy[1]} to cancel it")
            if waited > 1 and not has_told:
                has_told = True
                self.say(f"Waiting for undo job {busy[1]}, which is running on {link.address}.")
        return int(answer)


def _polls(stop: threading.Event) -> Iterator[None]:
    """Yields at once, and then after growing pauses."""
    pause_seconds = 0.0
    while not stop.wait(pause_seconds):
        yield
        pause_seconds = min(max(pause_seconds * 1.5, PAUSE_SECONDS_MIN), PAUSE_SECONDS_MAX)
    raise Stopped("interrupted")
