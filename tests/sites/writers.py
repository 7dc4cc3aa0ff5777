"""Clients for the cluster port, the standalone port and the Sentinel port that record what they see."""

from __future__ import annotations

import random
import threading
import time
from binascii import crc_hqx
from typing import Any

from list_history import Operation
from tarn_cluster.connection.link import Access, Address, NodeError, Refusal
from tarn_cluster.connection.wire import Wire
from two_sites import SLOTS, Site, TwoSites, wait_until

REPLY_SECONDS_MAX = 3
PAUSE_SECONDS = 0.01
PAUSE_AFTER_ERROR_SECONDS = 0.1
READ_SHARE = 0.2
WAITSTANDBY_SHARE = 0.05
WAITSTANDBY_MS = 300


def slot_of(key: str) -> int:
    """The slot of a key without a hash tag."""
    return crc_hqx(key.encode(), 0) % SLOTS


class Writer(threading.Thread):
    """A client that is configured with the nodes of its own site only. It never repeats a request."""

    def __init__(self, site: Site, keys: list[str], is_write_only: bool) -> None:
        super().__init__(name=f"{site.name}-{type(self).__name__}", daemon=True)
        self.site, self.keys, self.is_write_only = site, keys, is_write_only
        self.history: list[Operation] = []
        self.last_success = 0.0     # when the last acknowledged write began
        self.last_error = ""
        self.stopping = threading.Event()
        self.node = random.choice(site.nodes)
        self._wires: dict[Address, Wire] = {}

    def route(self, key: str) -> Address:
        """Where to send a request."""
        raise NotImplementedError

    def wire(self, address: Address) -> Wire:
        """The connection to the address, which is opened on first use."""
        if address not in self._wires:
            access = self.site.cluster.access
            with self.site.entered():
                wire = self._wires[address] = Wire(address, Access(tls=access.tls))
            wire.set_timeout(REPLY_SECONDS_MAX)     # It must apply to AUTH, too.
            if access.password:
                wire.ask("AUTH", "default", access.password)
        return self._wires[address]

    def reset(self) -> None:
        """Closes all connections, and forgets the routes."""
        while self._wires:
            self._wires.popitem()[1].close()
        self.node = random.choice(self.site.nodes)

    def refused(self, error: str) -> None:
        """Reacts to an error reply."""
        raise NodeError(error)

    def run(self) -> None:
        while not self.stopping.wait(PAUSE_SECONDS):
            try:
                self._request(random.choice(self.keys))
            except NodeError as error:
                self.last_error = str(error)
                self.reset()
                self.stopping.wait(PAUSE_AFTER_ERROR_SECONDS)
        self.reset()

    def _draws(self, share: float) -> bool:
        return not self.is_write_only and random.random() < share

    def _request(self, key: str) -> None:
        wire = self.wire(self.route(key))
        site = self.site if wire.address.host == self.site.host else self.site.cluster.other(self.site)
        value = b"" if self._draws(READ_SHARE) else f"<{key} {self.name} {len(self.history)}>".encode()
        operation = Operation(key, value, site.name, time.monotonic())
        self.history.append(operation)
        reply = wire.ask_each([("RPUSH", key, value) if value else ("LLEN", key)])[0]
        if isinstance(reply, Refusal):
            self.refused(str(reply))
            return
        operation.length, operation.ended = reply, time.monotonic()
        if value:
            self.last_success = operation.began
            if self._draws(WAITSTANDBY_SHARE):
                operation.is_on_standby = wire.ask("WAITSTANDBY", WAITSTANDBY_MS) == 1


class StandaloneWriter(Writer):
    """Sends everything to one node."""

    def route(self, key: str) -> Address:
        return Address(self.site.host, self.node.standalone_port)


class SentinelWriter(Writer):
    """Asks a Sentinel port for the primary after each failure."""

    _primary: Address | None = None

    def route(self, key: str) -> Address:
        if not self._primary:
            sentinel = self.wire(Address(self.site.host, self.node.sentinel_port))
            reply = sentinel.ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")
            if not reply:
                raise NodeError("Sentinel knows no primary")
            self._primary = Address(reply[0].decode(), int(reply[1]))
        return self._primary

    def reset(self) -> None:
        super().reset()
        self._primary = None


class ClusterWriter(Writer):
    """Reads CLUSTER SLOTS after each redirection or failure."""

    _ranges: Any = None

    def route(self, key: str) -> Address:
        self._ranges = self._ranges or self.wire(self.node.address).ask("CLUSTER", "SLOTS")
        for first, last, primary, *_ in self._ranges:
            if first <= slot_of(key) <= last:
                return Address(primary[0].decode(), primary[1])
        raise NodeError("the slot has no owner")

    def refused(self, error: str) -> None:
        self._ranges = None
        if not error.startswith("MOVED"):
            super().refused(error)

    def reset(self) -> None:
        super().reset()
        self._ranges = None


class Writers:
    """A writer of each kind in each site, for the duration of a with block."""

    def __init__(self, cluster: TwoSites, keys: list[str], is_write_only: bool = False) -> None:
        self._writers = [kind(site, keys, is_write_only) for site in (cluster.east, cluster.west)
                         for kind in (StandaloneWriter, SentinelWriter, ClusterWriter)]

    def __enter__(self) -> Writers:
        for writer in self._writers:
            writer.start()
        return self

    def __exit__(self, kind: type | None, *_: object) -> None:
        for writer in self._writers:
            writer.stopping.set()
        for writer in self._writers:
            writer.join()
            if kind:
                print(f"last error of {writer.name}: {writer.last_error}")

    def history(self) -> list[Operation]:
        """The operations of all writers."""
        return [operation for writer in self._writers for operation in writer.history]

    def longest_pause(self) -> float:
        """The most seconds that a writer has spent between two successful requests."""
        ends = [[operation.ended for operation in writer.history if operation.length is not None]
                for writer in self._writers]
        return max(later - earlier for times in ends for earlier, later in zip(times, times[1:]))

    def await_progress(self, site: Site | None = None) -> None:
        """Waits until each writer, or each one in the site, has completed a new write."""
        now = time.monotonic()
        for writer in self._writers:
            if site in (None, writer.site):
                wait_until(f"{writer.name} writes", lambda writer=writer: writer.last_success > now)
