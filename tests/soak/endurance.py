"""Endurance mode: one cluster lives for the whole run, and one node, the survivor, is never restarted.

Rounds of mistakes alternate with samples of the survivor's resources. README.md explains what makes the samples comparable.
"""

from __future__ import annotations

import itertools
import os
import random
import re
import shutil
import signal
import statistics
import time
from contextlib import suppress
from typing import Callable, Iterator, NamedTuple, Sequence

import documents
import mistakes
from machines import STANDALONE_PORT, Machine
from session import Session
from tarn_cluster.connection.link import NodeError
from tarn_cluster.connection.resp import Command
from writers import slot_of

# These mistakes cannot spare a node, or change its limits.
EXCLUDED = ("start_alone_with_keys", "change_names", "restart_everything", "rotate_secrets", "promote_standby",
            "promote_moved_standby", "promote_and_replay", "fill_memory", "downsize_replica", "downsize_all_replicas",
            "remove_shard", "drain_shard", "fill_disks", "stop_full_replica", "reboot_slowly")
# With the default sizes, the WAL would grow for hours before it is in steady state.
LINES = ("log-segment-size 512kb", "undo-window-size 19mb", "repl-absent-log-size 1mb", "divergence-size-max 512kb")
GROWTH_MAX = 0.1
MINUTES_PER_SAMPLE = 5
SAMPLE_ATTEMPTS = 3
# A batch is one pipeline on a new connection. The WAL and snapshots of one phase exceed undo-window-size.
BATCHES_PER_PHASE = 300
BATCH_SECONDS = 0.05
KEYS_PER_BATCH = 50
KEYS = 2000
VALUE_BYTES_MAX = 2400
BATCHES_PER_READING = 7
BATCHES_PER_SNAPSHOT = 50   # The number of automatic snapshots would depend on the speed of the disk.
TTL_SECONDS = 30 * 86400    # outlasts the jumps of the clocks
REVOKED_LOGINS_KEPT = 4
MIB = 1 << 20


class Sample(NamedTuple):
    """The survivor's resources under the standard load."""

    resident_mib: float
    descriptors: float
    disk_mib: float
    cpu_us_per_request: float
    cpu_relative_to_peers: float

    def __str__(self) -> str:
        return ", ".join(f"{name} {value:.3f}" for name, value in zip(Sample._fields, self))


def batch(number: int, keys: Sequence[str]) -> Iterator[Command]:
    """Yields requests of a cache, a session store and a queue. They leave a bounded amount of data."""
    source = random.Random(number)
    for index in range(number * KEYS_PER_BATCH, (number + 1) * KEYS_PER_BATCH):
        yield "SET", keys[index % KEYS], source.randbytes(source.randrange(VALUE_BYTES_MAX)), "EX", TTL_SECONDS
    for key in source.sample(keys, KEYS_PER_BATCH):
        yield "GET", key
    key = f"load:{{{number % 10}}}"
    yield from [("SET", f"brief:{number}", 1, "PX", 100), ("PUBLISH", "load", number),
                ("MULTI",), ("HSET", f"{key}:hash", number, 1), ("ZADD", "load:ranks", number, number), ("EXEC",),
                ("LPUSH", f"{key}:jobs", number), ("BLMOVE", f"{key}:jobs", f"{key}:taken", "RIGHT", "LEFT", 1),
                ("EVAL", "return redis.call('LPOP', KEYS[1])", 1, f"{key}:taken"),
                ("XADD", f"{key}:events", "MAXLEN", 10, "*", "number", number)]


def compare(second: Sequence[Sample], last: Sequence[Sample]) -> list[str]:
    """Prints the medians of two quarters, and returns the names of those that have grown too much."""
    grown = []
    print(f"{f'median of {len(last)} samples':24} {'second quarter':>15} {'last quarter':>15} {'change':>9}")
    for name in Sample._fields:
        before, after = (statistics.median(getattr(sample, name) for sample in quarter) for quarter in (second, last))
        is_judged = name != "cpu_us_per_request"    # It depends on the other load of the machine.
        print(f"{name:24} {before:15.3f} {after:15.3f} {after / before - 1:+9.1%}{'' if is_judged else ' (not judged)'}")
        if is_judged and after > before * (1 + GROWTH_MAX):
            grown.append(name)
    return grown


class Endurance:
    """The schedule and the measurements of a cluster that has been formed."""

    def __init__(self, session: Session) -> None:
        self.session, self.deployment = session, session.deployment
        self.survivor = self.deployment.members[0]
        assert self.survivor.process
        self.pid = self.survivor.process.pid
        self.keys: list[str] = []

    def run(self, minutes: float, names: Sequence[str], play: Callable[[str], None]) -> None:
        """Plays the mistakes again and again, at least one between two samples. Fails if a resource has grown."""
        turns = itertools.chain.from_iterable(self.session.random.sample(names, len(names)) for _ in itertools.count())
        per_quarter, began = max(1, int(minutes / 4 / MINUTES_PER_SAMPLE)), time.monotonic()
        samples, rounds = [], 0
        self.deployment.survivor = self.survivor
        for number in range(1, 4 * per_quarter + 1):
            due = began + 60 * minutes * number / (4 * per_quarter) - 2 * BATCHES_PER_PHASE * BATCH_SECONDS
            for name in turns:
                play(name)
                rounds += 1
                if time.monotonic() >= due:
                    break
            samples.append(self._sample())
            print(f"minute {(time.monotonic() - began) / 60:.1f}, {rounds} rounds: {samples[-1]}", flush=True)
        self.deployment.survivor = None
        grown = compare(samples[per_quarter:2 * per_quarter], samples[-per_quarter:])
        assert not grown, f"growth of more than {GROWTH_MAX:.0%} at {self.survivor}: {', '.join(grown)}"

    def _sample(self) -> Sample:
        """Measures the survivor as a primary. An overloaded machine can cause a failover, which spoils one attempt."""
        self.deployment.note("== sample")
        self._forget_rounds()
        for _ in range(SAMPLE_ATTEMPTS):
            if self.survivor not in self.deployment.site():
                mistakes.switch_sites(self.session)
            self.session.settle()
            self._give_up_leadership()
            self.session.settle()
            self.deployment.wait(f"{self.survivor} is a primary", self._take_over)
            try:
                self._choose_keys()
                self._measure()     # Refills the data set and the retained WAL, which a round may have discarded.
                sample = self._measure()
            except NodeError as error:
                print(f"repeating a sample: {error}", flush=True)
                continue
            if self.survivor.is_healthy("primary"):
                with open(self.deployment.root / "samples", "ab") as file:
                    file.write(f"== {sample}\n".encode() + self.deployment.ask(self.survivor, "INFO", "everything"))
                return sample
        raise AssertionError(f"{self.survivor} does not serve the standard load as a primary")

    def _give_up_leadership(self) -> None:
        """Suspends the survivor until another node is the Raft leader, because that role costs CPU time."""
        def leads(machine: Machine) -> bool:
            return self.deployment.info(machine, "cluster")["tarn_cluster_is_leader"] == "1"
        if leads(self.survivor):
            self.deployment.note(f"freeze {self.survivor}, which is the Raft leader")
            self.survivor.send(signal.SIGSTOP)
            self.deployment.wait("another node leads", lambda: any(map(leads, self.deployment.stoppable())))
            self.survivor.send(signal.SIGCONT)

    def _take_over(self) -> bool:
        if not self.survivor.is_healthy("primary"):
            self.deployment.ask(self.survivor, "CLUSTER", "FAILOVER")
        return self.deployment.watch(mistakes.LINGER_SECONDS, lambda: self.survivor.is_healthy("primary"))

    def _forget_rounds(self) -> None:
        """Deletes what the test itself accumulates: lists, logins to try, disk snapshots and backups."""
        deployment, workload = self.deployment, self.session.workload
        deployment.wait("the lists are deleted",
                        lambda: deployment.ask(self.survivor, "DEL", *workload.verified, port=STANDALONE_PORT) is not None)
        workload.verified.clear()
        del workload.revoked[1:-REVOKED_LOGINS_KEPT]
        for disks in self.session.old_disks.values():
            while len(disks) > 2:
                shutil.rmtree(disks.pop(1))
        for pattern in "backup-*", "redis-*", f"copy-*{deployment.configuration.data_path}":
            for directory in deployment.root.glob(pattern):
                shutil.rmtree(directory)

    def _choose_keys(self) -> None:
        """Gives each shard an equal part of the load's keys, wherever the balancer has put the slots."""
        shards: dict[bytes, set[int]] = {}
        for row in self.deployment.ask(self.survivor, "CLUSTER", "NODES").splitlines():
            for first, last in re.findall(rb" (\d+)(?:-(\d+))?", row.partition(b"connected")[2]):
                shards.setdefault(row, set()).update(range(int(first), int(last or first) + 1))
        names = (f"load:{number}" for number in itertools.count())
        keys = [next(name for name in names if slot_of(name) in slots)
                for slots in itertools.islice(itertools.cycle(shards.values()), KEYS)]
        if unused := set(self.keys) - set(keys):
            self.deployment.ask(self.survivor, "DEL", *unused, port=STANDALONE_PORT)
        self.keys = keys

    def _measure(self) -> Sample:
        """Sends the standard load at a fixed pace, and returns the averages."""
        readings, requests = [], 0
        before = {machine: machine.cpu_seconds() for machine in self.deployment.members}
        for number in range(BATCHES_PER_PHASE):
            due = time.monotonic() + BATCH_SECONDS
            with self.deployment.connect(self.survivor, STANDALONE_PORT) as wire:
                wire.ask("AUTH", self.deployment.password)
                requests += len(wire.ask_in_turn(list(batch(number, self.keys))))
                if self.deployment.variant.has_search:
                    requests += len(wire.ask_in_turn(list(documents.requests(random.Random(number)))))
            if number % BATCHES_PER_SNAPSHOT == 0:
                self.deployment.wait("a snapshot is saved", lambda: self.deployment.ask(self.survivor, "SAVE"))
            time.sleep(max(0, due - time.monotonic()))
            if number % BATCHES_PER_READING == 0:
                readings.append((self._resident_bytes(), len(os.listdir(f"/proc/{self.pid}/fd")), self._disk_bytes()))
        spent = {machine: machine.cpu_seconds() - seconds for machine, seconds in before.items()}
        server_seconds = spent.pop(self.survivor)
        resident, descriptors, disk = map(statistics.fmean, zip(*readings))
        return Sample(resident / MIB, descriptors, disk / MIB, 1e6 * server_seconds / requests,
                      server_seconds / statistics.fmean(spent.values()))

    def _resident_bytes(self) -> int:
        with open(f"/proc/{self.pid}/statm", encoding="ascii") as file:
            return int(file.read().split()[1]) * os.sysconf("SC_PAGESIZE")

    def _disk_bytes(self) -> int:
        """Returns the space of the data directory and of deleted files that are still open. Hard links count once."""
        blocks = {}
        for top in self.survivor.data, f"/proc/{self.pid}/fd":
            for directory, _, names in os.walk(top):
                for name in names:
                    with suppress(FileNotFoundError):
                        status = os.stat(f"{directory}/{name}")
                        if top is self.survivor.data or status.st_nlink == 0:
                            blocks[status.st_dev, status.st_ino] = status.st_blocks
        return 512 * sum(blocks.values())
