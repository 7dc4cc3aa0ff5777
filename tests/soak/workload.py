"""A client at every machine, and the checks of what the clients have seen.

Clients append unique values to lists. The reply to RPUSH is the value's position, so two acknowledgments of one position
prove two histories. Each period between two calls of verify() has its own lists.
"""

from __future__ import annotations

import enum
import itertools
import random
import threading
import time
from contextlib import suppress
from typing import Sequence

import documents
import list_history
from deployment import FILE_USER, Deployment
from list_history import Operation
from machines import PORT, STANDALONE_PORT, Machine
from tarn_cluster.connection.link import LOGIN_DEFERRED_TEXT, NodeError
from tarn_cluster.connection.wire import Wire
from writers import SLOTS, slot_of

KEYS_PER_SHARD = 2
READ_SHARE = 0.2
SEARCH_SHARE = 0.1
PAUSE_AFTER_ERROR_SECONDS = 0.2
REQUESTS_PER_LOGIN = 4


class Loss(enum.IntEnum):
    """The acknowledged writes that docs/guarantees.md allows a period to lose."""

    NONE = 0
    LATEST = 1      # its own, because all earlier writes had reached every copy
    ALL = 2


class Client:
    """Uses one machine's standalone port, whatever its health checks say, and tries the revoked logins there."""

    def __init__(self, workload: Workload, machine: Machine) -> None:
        self.workload, self.deployment, self.machine = workload, workload.deployment, machine
        self.written: dict[str, float] = {}     # when the last acknowledged write to each key began
        self.last_error = ""
        self.stopping = threading.Event()
        self.threads = [threading.Thread(target=target, daemon=True) for target in (self._use_keys, self._try_logins)]
        for thread in self.threads:
            thread.start()

    def _use_keys(self) -> None:
        """Sends requests until the client is stopped, and reconnects after each error."""
        keys, source = itertools.cycle(self.workload.keys), random.Random()
        while not self.stopping.is_set():
            try:
                with self.deployment.connect(self.machine, STANDALONE_PORT) as wire:
                    wire.ask("AUTH", self.deployment.password)
                    while not self.stopping.wait(self.workload.pause_seconds):
                        self._request(wire, next(keys))
                        if self.deployment.variant.has_search and source.random() < SEARCH_SHARE:
                            wire.ask_in_turn(list(documents.requests(source)))
            except NodeError as error:
                self.last_error = str(error)
                self.stopping.wait(PAUSE_AFTER_ERROR_SECONDS)

    def _request(self, wire: Wire, key: str) -> None:
        value = b"" if random.random() < READ_SHARE else b"%d" % next(self.workload.numbers)
        operation = Operation(key, value, self.machine.label, time.monotonic())
        self.workload.history.append(operation)
        operation.length = wire.ask("RPUSH", key, value) if value else wire.ask("LLEN", key)
        operation.ended = time.monotonic()
        if value:
            self.written[key] = operation.began
            other = self.workload.positions.setdefault((key, operation.length), operation)
            if other is not operation and self.workload.loss == Loss.NONE:
                self.deployment.violations.append(f"two writable histories, or a lost write: {other} and {operation}")

    def _try_logins(self) -> None:
        while not self.stopping.wait(REQUESTS_PER_LOGIN * self.workload.pause_seconds):
            with suppress(NodeError), self.deployment.connect(self.machine, random.choice((PORT, STANDALONE_PORT))) as wire:
                while not self.stopping.is_set():
                    logins = list(self.workload.revoked)
                    for login, reply in zip(logins, wire.ask_each([("AUTH", *login) for login in logins])):
                        works = reply == b"OK" or (LOGIN_DEFERRED_TEXT in str(reply) and self._may_inspect(wire, login))
                        if works and not self._is_excused(wire, login):
                            self.deployment.violations.append(f"a revoked login works at {wire.address}: {login}")
                    self.stopping.wait(REQUESTS_PER_LOGIN * self.workload.pause_seconds)

    @staticmethod
    def _may_inspect(wire: Wire, login: tuple[str, str]) -> bool:
        """Whether a user that only the cluster defined gets access, although AUTH has replied LOADING."""
        _, before, _, after = wire.ask_each([("RESET",), ("PING",), ("AUTH", *login), ("PING",)])
        return login != FILE_USER and "NOAUTH" in str(before) and after == b"PONG"

    def _is_excused(self, wire: Wire, login: tuple[str, str]) -> bool:
        """A node that has lost cluster/ has only the users of its own file. It must refuse reads."""
        if login not in self.workload.missed.get(self.machine, []):
            return False
        replies = wire.ask_each([("AUTH", *login), ("READONLY",), *(("LLEN", key) for key in self.workload.keys)])
        return not any(isinstance(reply, int) for reply in replies)


class Workload:
    """All clients, and their history in the current period."""

    def __init__(self, deployment: Deployment, rate: int) -> None:
        self.deployment = deployment
        self.pause_seconds = len(deployment.members) / rate
        self.numbers = itertools.count()
        self.clients: dict[Machine, Client] = {}
        self.revoked: list[tuple[str, str]] = []
        self.missed: dict[Machine, list[tuple[str, str]]] = {}  # revocations that cannot reach a machine in this period
        self.verified: dict[str, list[bytes]] = {}
        self.keys: list[str] = []
        self.history: list[Operation] = []
        self.positions: dict[tuple[str, int | None], Operation] = {}
        self.loss = Loss.NONE
        self.expects_index = False

    def begin(self) -> None:
        """Starts a period, with new keys that are spread evenly across the slots."""
        count = KEYS_PER_SHARD * len(self.deployment.site()) // 2
        names = (f"list:{number}" for number in self.numbers)
        self.keys = [next(name for name in names if slot_of(name) * count // SLOTS == part) for part in range(count)]
        self.history, self.positions, self.missed, self.loss = [], {}, {}, Loss.NONE
        self.attach(*self.deployment.members)

    def attach(self, *machines: Machine) -> None:
        """Starts clients."""
        self.clients.update({machine: Client(self, machine) for machine in machines})

    def detach(self, *machines: Machine) -> None:
        """Stops clients after their current requests."""
        for machine in machines:
            self.clients[machine].stopping.set()
        for machine in machines:
            for thread in self.clients.pop(machine).threads:
                thread.join()

    def allow(self, loss: Loss) -> None:
        """Permits a loss until the end of this period."""
        self.loss = max(self.loss, loss)

    def await_progress(self, machines: Sequence[Machine], when: str) -> None:
        """Waits until every key has been written through each of the machines."""
        now = time.monotonic()
        self.deployment.wait(f"clients write {when}", lambda: all(
            self.clients[machine].written.get(key, 0) > now for machine in machines for key in self.keys))

    def await_equal_copies(self) -> None:
        """Waits until all nodes of each shard have the same keys. The clients must be stopped."""
        self.deployment.wait("all copies are equal", self._are_copies_equal)

    def verify(self) -> None:
        """Ends the period. Checks its history, and that the lists of earlier periods are unchanged."""
        self.detach(*self.clients)
        self.await_equal_copies()
        lists: dict[str, list[bytes]] = {}
        self.deployment.wait("the lists are read", lambda: self._read(lists))
        for key, values in self.verified.items():
            assert lists[key] == values or self.loss == Loss.ALL, \
                f"lost writes: {key} had {len(values)} values on every copy, and now has {len(lists[key])}"
        history = self.history if self.loss == Loss.NONE else [
            Operation(operation.key, operation.value, operation.site, operation.began) for operation in self.history]
        list_history.check(history, {key: lists[key] for key in self.keys}, None)
        self.verified = lists
        self.deployment.note(f"verified {len(self.positions)} acknowledged writes; permitted loss: {self.loss.name}")
        if self.deployment.variant.has_search:
            self.deployment.wait("the index is compared with the keys", self._verify_index)

    def _verify_index(self) -> bool:
        """Compares the search index with the keys. Creates it at first, and after a permitted loss of all data."""
        with self.deployment.connect(random.choice(self.deployment.site()), STANDALONE_PORT) as wire:
            wire.ask("AUTH", self.deployment.password)
            if self.expects_index and self.loss != Loss.ALL:
                assert documents.has_index(wire), "the definition of the search index is lost"
                assert wire.ask("EXISTS", *documents.QUIET_KEYS) == len(documents.QUIET_KEYS), "documents are lost"
            elif not documents.has_index(wire):
                wire.ask(*documents.CREATE)
            self.deployment.note(f"verified the index of {documents.verify(wire)} documents")
            documents.prepare(wire)
        self.await_equal_copies()
        self.expects_index = True
        return True

    def _read(self, lists: dict[str, list[bytes]]) -> bool:
        keys = [*self.verified, *self.keys]
        with self.deployment.connect(self.deployment.site()[0], STANDALONE_PORT) as wire:
            wire.ask("AUTH", self.deployment.password)
            lists.update(zip(keys, wire.ask_in_turn([("LRANGE", key, 0, -1) for key in keys])))
        return True

    def _are_copies_equal(self) -> bool:
        copies = {(self.deployment.ask(machine, "CLUSTER", "MYSHARDID"), self.deployment.ask(machine, "DEBUG", "DIGEST"))
                  for machine in self.deployment.members}
        return len(copies) == len(dict(copies))
