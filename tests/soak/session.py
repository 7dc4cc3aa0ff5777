"""The life of one cluster. Each round has these steps:

1. The operator makes a mistake (mistakes.py), and follows the advice of `check` (repairs.py).
2. As soon as `check` approves at any node, a node that /health/stoppable releases is stopped. That must be harmless.
3. The node starts again. All listed machines must form one healthy cluster, and the history is checked (workload.py).

Throughout, no step may evict keys unannounced (evictions.py), and advice must end its finding (repairs.py).
"""

from __future__ import annotations

import itertools
import random
from pathlib import Path
from typing import Callable, Sequence

from deployment import FILE_USER, Deployment
from machines import STANDALONE_PORT, Machine
from repairs import Repairs
from workload import Loss, Workload


class Session:
    """A deployment with its clients and its operator."""

    def __init__(self, deployment: Deployment, seed: int, rate: int) -> None:
        self.deployment = deployment
        self.random = random.Random(seed)
        self.workload = Workload(deployment, rate)
        self.repairs = Repairs(deployment)
        self.numbers = itertools.count()
        self.old_disks: dict[Machine, list[Path]] = {}
        self.has_quorum = self.has_wal = False

    def shuffled(self, machines: Sequence[Machine]) -> list[Machine]:
        """Returns the machines in a random order."""
        return self.random.sample(machines, len(machines))

    def victim(self) -> Machine:
        """Returns a primary half of the time, and otherwise any member that may be stopped."""
        machines, wants_primary = self.shuffled(self.deployment.stoppable()), self.random.random() < 0.5
        return next((machine for machine in machines if wants_primary and machine.is_healthy("primary")), machines[0])

    def stop_somehow(self, *machines: Machine) -> None:
        """Stops or kills servers. Without a write quorum, only the clean stop of a single node promises to lose nothing."""
        is_clean = self.random.random() < 0.5
        if not self.has_quorum and (not is_clean or len(machines) > 1):
            self.workload.allow(Loss.LATEST if self.has_wal or is_clean or len(machines) == 1 else Loss.ALL)
        self.deployment.stop(*machines, is_clean=is_clean)

    def administer(self, *words: str) -> None:
        """Changes the shared configuration. The command must be safe to repeat."""
        self.deployment.note(" ".join(words))
        self.deployment.wait(f"{words[:2]} succeeds", lambda: self.deployment.ask(
            self.deployment.site()[0], *words, port=STANDALONE_PORT) is not None)

    def revoke(self, login: tuple[str, str]) -> None:
        """Deletes a user. The reply promises that all running nodes have applied the deletion."""
        self.administer("ACL", "DELUSER", login[0])
        self.workload.revoked.append(login)

    def form(self) -> None:
        """Starts all machines for the first time, and writes the first data."""
        deployment = self.deployment
        deployment.start(*self.shuffled(deployment.members))
        self.settle()
        deployment.edit(deployment.members, is_first_start=False)
        quorum = deployment.ask(deployment.members[0], "CONFIG", "GET", "write-quorum")[1]
        self.has_wal = deployment.ask(deployment.members[0], "CONFIG", "GET", "appendonly")[1] == b"yes"
        self.has_quorum = self.has_wal if quorum == b"auto" else int(quorum) > 1
        self.revoke(FILE_USER)
        if deployment.variant.has_compression:
            self._overfill()
        self.workload.begin()
        self.workload.await_progress(deployment.members, "to the new cluster")
        self.workload.verify()

    def _overfill(self) -> None:
        """Writes more data than the nodes could hold uncompressed, so that they stay near maxmemory."""
        deployment = self.deployment

        def is_overfilled() -> bool:
            for number in itertools.islice(self.numbers, 20):
                deployment.ask(deployment.site()[0], "SETRANGE", f"filler:{number}", 200000, number, port=STANDALONE_PORT)
            return all(int(fields["tarn_compressed_original_bytes"]) > int(fields["maxmemory"]) // 2
                       for fields in (deployment.info(machine, "memory") for machine in deployment.members))
        deployment.wait("all nodes compress values", is_overfilled)

    def play(self, mistake: Callable[[Session], None]) -> None:
        """Runs one round."""
        deployment = self.deployment
        self.workload.begin()
        self.workload.await_progress(deployment.members, "before the mistake")
        mistake(self)
        if self.workload.loss != Loss.NONE:     # The permitted loss must not excuse the stop.
            self._end_period()
            self.workload.begin()
        self._stop_when_approved()
        while self.repairs.reverts:     # An unreported change must not break the restart of any node.
            deployment.wait("all nodes are ready", lambda: all(machine.is_healthy("ready") for machine in deployment.members))
            self.roll()
            deployment.note("revert the change, which was neither reported nor harmful")
            self.repairs.reverts.popitem()[1]()
        self._end_period()

    def _end_period(self) -> None:
        """Checks the history and the evictions of the period, once the cluster is healthy."""
        self.settle()
        self.workload.await_progress(self.deployment.members, "after the repair")
        self.deployment.evictions.verify(self.deployment.members)
        self.deployment.evictions.finish()
        self.workload.verify()

    def _stop_when_approved(self) -> None:
        deployment, victim = self.deployment, self.victim()
        asked = itertools.cycle(self.shuffled(deployment.members))
        deployment.wait(f"check and /health/stoppable approve stopping {victim}",
                        lambda: self.repairs.check(next(asked)) and deployment.is_stoppable(victim))
        self.restart_harmlessly(victim)

    def restart_harmlessly(self, victim: Machine, while_down: Callable[[], object] = lambda: None) -> None:
        """Restarts a node. While it is down, every other node that was ready must serve all keys."""
        others = [machine for machine in self.deployment.members if machine is not victim and machine.is_healthy("ready")]
        self.deployment.stop(victim)
        self.workload.await_progress(others, f"after the approved stop of {victim}")
        self.deployment.evictions.verify(others)
        while_down()
        self.deployment.start(victim)

    def restart_when_stoppable(self, machine: Machine, while_down: Callable[[], object] = lambda: None) -> None:
        """Restarts a node as Kubernetes does, guided only by the health checks."""
        self.deployment.wait(f"{machine} is stoppable", lambda: self.deployment.is_stoppable(machine))
        self.restart_harmlessly(machine, while_down)
        self.deployment.wait(f"{machine} is ready", lambda: machine.is_healthy("ready"))

    def roll(self) -> None:
        """Restarts all members, one at a time."""
        for machine in self.shuffled(self.deployment.stoppable()):
            self.restart_when_stoppable(machine)

    def settle(self) -> None:
        """Follows advice until exactly the listed machines form one healthy cluster."""
        members, turns = self.deployment.members, itertools.count()

        def is_settled() -> bool:
            unready = [machine for machine in members if not machine.is_healthy("ready")]
            asked = unready + members[:1] if unready else members
            return self.repairs.check(asked[next(turns) % len(asked)]) and not unready and self.is_one_cluster()
        self.deployment.wait("all listed machines form one healthy cluster", is_settled)
        self.repairs.finish()

    def is_one_cluster(self) -> bool:
        """Whether each member knows all members, and no other node."""
        views = [self.deployment.ask(machine, "CLUSTER", "NODES").splitlines() for machine in self.deployment.members]
        ids = sorted(row.split()[0] for view in views for row in view if b"myself" in row)
        return all(sorted(row.split()[0] for row in view) == ids for view in views)
