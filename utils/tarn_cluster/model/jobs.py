"""Jobs: slots that two nodes move by themselves, atomically. There are two sets of commands for them. In Redis the
target imports, in Valkey the source exports. Tarn has both, and gets those of Redis, which can cancel a single job."""

from __future__ import annotations

from typing import Any, Dict, List, NamedTuple, Optional, Sequence, Tuple, Union

from ..connection.link import Link, Refusal, Word

RUNNING, DONE, FAILED, CANCELLED = "running", "done", "failed", "cancelled"


class Job(NamedTuple):
    """A job as a node describes it. Source and target are IDs of nodes."""

    id: str
    source: str
    target: str
    slots: Tuple[int, ...]
    state: str                      # one of the four above
    error: str                      # the last one, also while the job tries again
    retries: int
    slots_left: int                 # Tarn hands slots over in batches, other servers all at the end


class Import:
    """The commands of Redis 8.4 and later, which go to the target."""

    asks_target = True
    listing = ("CLUSTER", "MIGRATION", "STATUS", "ALL")

    @staticmethod
    def asking_for(job_id: str) -> Sequence[Word]:
        """The command that lists this job, and as few others as it can."""
        return "CLUSTER", "MIGRATION", "STATUS", "ID", job_id

    @staticmethod
    def start(link: Link, ranges: Sequence[int], _target_id: str) -> str:
        """Starts a job for ranges of slots, each a first and a last one. Answers its ID."""
        return link.text("CLUSTER", "MIGRATION", "IMPORT", *ranges)

    @staticmethod
    def cancel(link: Link, job_id: str) -> None:
        """Ends a job, unless it has ended."""
        link.ask("CLUSTER", "MIGRATION", "CANCEL", "ID", job_id)

    @staticmethod
    def parse(row: Dict[str, Any]) -> Job:
        """Redis calls a job "failed" between two attempts, too. Such a job has no end time."""
        slots = _parse_ranges(row["slots"])
        state = {"completed": DONE, "canceled": CANCELLED, "failed": FAILED if row["end_time"] > 0 else RUNNING}
        return Job(row["id"], row["source"], row["dest"], slots, state.get(row["state"], RUNNING),
                   row["last_error"], row["retries"], row.get("slots_left", len(slots)))


class Export:
    """The commands of Valkey 9 and later, which go to the source."""

    asks_target = False
    listing = ("CLUSTER", "GETSLOTMIGRATIONS")

    @staticmethod
    def asking_for(_job_id: str) -> Sequence[Word]:
        """Valkey always lists all jobs."""
        return Export.listing

    @staticmethod
    def start(link: Link, ranges: Sequence[int], target_id: str) -> str:
        """Starts a job. Its ID is not in the answer: the job is the one that is new in the list."""
        before = {job.id for job in read_jobs(link, Export())}
        words: List[Word] = ["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", *ranges, "NODE", target_id]
        link.ask(*words)
        return next((job.id for job in read_jobs(link, Export())
                     if job.id not in before and job.slots[0] == ranges[0]), "")

    @staticmethod
    def cancel(link: Link, _job_id: str) -> None:
        """Ends all jobs of this source. It answers an error if none is left."""
        link.ask_each([("CLUSTER", "CANCELSLOTMIGRATIONS")])

    @staticmethod
    def parse(row: Dict[str, Any]) -> Job:
        """A replica does not name the nodes."""
        slots = _parse_ranges(row["slot_ranges"])
        state = {"success": DONE, "cancelled": CANCELLED, "failed": FAILED}
        return Job(row["name"], row.get("source_node", ""), row.get("target_node", ""), slots,
                   state.get(row["state"], RUNNING), row["message"], 0, row.get("slots_left", len(slots)))


Dialect = Union[Import, Export]
DIALECTS: Tuple[Dialect, ...] = (Import(), Export())


def find_dialect(link: Link, prefers_export: bool = False) -> Tuple[Optional[Dialect], List[Job]]:
    """Returns the commands that the node has, and that our user may send, with the node's jobs. `prefers_export` suits
    a read-only login, because ACLs cannot allow Import's listing without also allowing migrations."""
    for dialect in reversed(DIALECTS) if prefers_export else DIALECTS:
        rows = link.ask_each([dialect.listing])[0]
        if not isinstance(rows, Refusal):
            return dialect, _parse_jobs(rows, dialect)
    return None, []


def read_jobs(link: Link, dialect: Dialect, job_id: str = "") -> List[Job]:
    """The jobs of a node, as source and as target; with those that ended last. With an ID, others may be missing."""
    return _parse_jobs(link.ask(*dialect.asking_for(job_id) if job_id else dialect.listing), dialect)


def _parse_jobs(rows: Sequence[Sequence[Any]], dialect: Dialect) -> List[Job]:
    def plain(value: Any) -> Any:
        return " ".join(value.decode(errors="replace").split()) if isinstance(value, bytes) else value
    return [dialect.parse({plain(name): plain(value) for name, value in zip(row[::2], row[1::2])}) for row in rows]


def _parse_ranges(text: str) -> Tuple[int, ...]:
    """The slots of "70-80 90-90"."""
    slots: List[int] = []
    for word in text.split():
        first, _, last = word.partition("-")
        slots.extend(range(int(first), int(last or first) + 1))
    return tuple(slots)
