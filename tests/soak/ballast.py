"""Bulk data that fills memory and disks. The values are random, so that they do not compress."""

from __future__ import annotations

from typing import Any, Sequence

from machines import STANDALONE_PORT
from session import Session
from tarn_cluster.connection.resp import Command

MIB = 1 << 20
VALUE_BYTES = 16000
# One pipeline stays far below maxmemory-clients, even on a small node.
KEYS_PER_BATCH = 16
TTL_SECONDS = 30 * 86400    # outlasts the jumps of the clocks


class Ballast:
    """The keys of one round. Only these keys have a TTL, so a volatile policy never evicts the lists of the clients."""

    def __init__(self, session: Session) -> None:
        self.session, self.deployment = session, session.deployment
        self.prefix = f"ballast-{next(session.numbers)}"
        self.keys: list[str] = []

    def _send(self, commands: Sequence[Command]) -> list[Any]:
        """Returns the replies of a ready node, including errors."""
        machines = self.deployment.site()
        entry = next((machine for machine in machines if machine.is_healthy("ready")), machines[0])
        with self.deployment.connect(entry, STANDALONE_PORT) as wire:
            wire.ask("AUTH", self.deployment.password)
            return wire.ask_each(commands)

    def add_batch(self) -> str:
        """Writes a few more keys. Returns the first error, or an empty string."""
        keys = [f"{self.prefix}:{len(self.keys) + number}" for number in range(KEYS_PER_BATCH)]
        replies = self._send([("SET", key, self.session.random.randbytes(VALUE_BYTES), "EX", TTL_SECONDS) for key in keys])
        error = next((str(reply) for reply in replies if reply != b"OK"), "")
        if not error:
            self.keys += keys
        return error

    def add(self, size_bytes: int) -> None:
        """Writes so much data. Every write must succeed in the end."""
        self.deployment.note(f"write {size_bytes / MIB:.0f} MiB")
        for _ in range(size_bytes // VALUE_BYTES // KEYS_PER_BATCH):
            self.deployment.wait("the bulk data is written", lambda: not self.add_batch())

    def expect_complete(self, when: str) -> None:
        """Fails if an acknowledged key is missing."""
        replies: list[Any] = []

        def is_counted() -> bool:
            replies[:] = self._send([("EXISTS", *self.keys)])
            return isinstance(replies[0], int)
        self.deployment.wait("the bulk data is counted", is_counted)
        assert replies[0] == len(self.keys), f"{len(self.keys) - replies[0]} of {len(self.keys)} keys are missing {when}"

    def delete(self) -> None:
        """Deletes all keys, including those of a batch that failed, and repeats that until it is acknowledged."""
        self.deployment.note(f"delete {len(self.keys) * VALUE_BYTES / MIB:.0f} MiB")
        keys = [f"{self.prefix}:{number}" for number in range(len(self.keys) + KEYS_PER_BATCH)]
        errors = set()

        def is_deleted() -> bool:
            reply = self._send([("DEL", *keys)])[0]
            if not isinstance(reply, int) and str(reply) not in errors:
                errors.add(str(reply))
                self.deployment.note(f"DEL: {reply}")
            return isinstance(reply, int)
        self.deployment.wait("the deletion of the bulk data is acknowledged", is_deleted)
        self.keys = []
