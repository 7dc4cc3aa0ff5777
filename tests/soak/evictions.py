"""The invariant that no approved step evicts unannounced.

A step is a restart that /health/stoppable has approved, or a command of tarn-cluster. The clients alone never fill a
node, so every eviction is attributed to the latest step. A node that starts to evict after an announcement stays full,
and may continue until the end of the round.
"""

from __future__ import annotations

import re
from contextlib import suppress
from typing import Callable, Iterable

from machines import Machine
from tarn_cluster.connection.link import NodeError

ANNOUNCEMENT = re.compile(r"(?i)\bevict")   # The policy name "noeviction" announces nothing.


class Evictions:
    """The evicted_keys counters of all servers, and the step that is responsible for their growth."""

    def __init__(self, read_count: Callable[[Machine], int], note: Callable[[str], None]) -> None:
        self._read_count, self._note = read_count, note
        self._counts: dict[object, int] = {}    # by process, because a restart resets the counter
        self._step, self._said = "the formation of the cluster", ""
        self._excused: set[Machine] = set()

    def record_step(self, step: str, said: str) -> None:
        """Attributes further evictions to a step. The caller must have called verify() before the step began."""
        self._step, self._said = step, said

    def verify(self, machines: Iterable[Machine]) -> None:
        """Fails if a machine has evicted keys unannounced. A server that does not answer is checked by a later call."""
        for machine in (machine for machine in machines if machine.process):
            with suppress(NodeError):
                count = self._read_count(machine)
                if added := count - self._counts.get(machine.process, 0):
                    assert machine in self._excused or ANNOUNCEMENT.search(self._said), \
                        f"unannounced eviction: {machine} evicted {added} keys after {self._step}, which said: {self._said}"
                    self._note(f"{machine} evicted {added} keys, as announced")
                    self._excused.add(machine)
                    self._counts[machine.process] = count

    def has_evicted(self, machine: Machine) -> bool:
        """Whether verify() has seen an eviction since the server's startup."""
        return machine.process in self._counts

    def finish(self) -> None:
        """Ends a round. Its announcements excuse no later eviction."""
        self._excused.clear()
        self.record_step("the end of the previous round", "")
