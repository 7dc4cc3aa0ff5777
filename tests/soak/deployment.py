"""The machines of one configuration, and the basic actions of their operator."""

from __future__ import annotations

import io
import os
import shutil
import signal
import ssl
import time
from contextlib import closing, redirect_stderr, redirect_stdout
from dataclasses import replace
from pathlib import Path
from typing import Any, Callable, Sequence
from unittest import mock

from configurations import TOP, Settings, Variant
from evictions import Evictions
from machines import PORT, REPLY_SECONDS_MAX, Machine, Network, run
from tarn_cluster.connection.link import Access, Address, NodeError, Word
from tarn_cluster.connection.tls import Tls
from tarn_cluster.connection.wire import Wire
from tarn_cluster.main import main
from tarn_cluster.model.node import parse_info

STALL_SECONDS_MAX = int(os.environ.get("TARN_SOAK_STALL_MS", "90000")) / 1000
POLL_SECONDS_MAX = 0.7
FILE_USER = ("former", "former-password")
CAS = ("first-ca", "second-ca")


class Deployment:
    """`members` are the listed peers of both sites. `strangers` are all other running machines."""

    def __init__(self, root: Path, variant: Variant, note: Callable[[str], None]) -> None:
        self.root, self.variant, self.note = root, variant, note
        self.configuration = variant.read()
        self.network = Network(root)
        self.password = Settings.password
        self.home = "east"
        self.ca = CAS[0]
        self.tls = self._create_certificates() if variant.has_tls else None
        self.violations: list[str] = []     # found by other threads
        self.evictions = Evictions(self._count_evictions, note)
        self.members: list[Machine] = []
        self.strangers: list[Machine] = []
        self.survivor: Machine | None = None    # a member that must never be stopped
        lines = ("enable-debug-command yes", f"user {FILE_USER[0]} on >{FILE_USER[1]} ~* +@all",
                 *(["workers 3"] if variant.has_workers else []),
                 *(["maxmemory 32mb"] if variant.has_compression else []),
                 *(["value-compression yes"] if variant.has_compression or os.environ.get("TARN_TEST_COMPRESSED") else []))
        for site, remote in (("east", "west"), ("west", "east")) if variant.has_standby else (("east", ""),):
            for index in range(self.configuration.nodes):
                settings = Settings(site, index, remote, is_first_start=site == self.home, lines=lines)
                self.members.append(self.new_machine(f"{site}-{index}", settings))
        self.publish_names()

    def _create_certificates(self) -> Tls:
        """Clients and tools trust both CAs."""
        for name in CAS:
            run(TOP / "utils/certificates", self.root / name)
        bundle = self.root / "ca.crt"
        bundle.write_text("".join((self.root / name / "ca.crt").read_text() for name in CAS))
        context = ssl.create_default_context(cafile=bundle)
        context.check_hostname = False
        return Tls(context, "", words=("--cacert", str(bundle)))

    # ---- machines ----

    def new_machine(self, label: str, settings: Settings) -> Machine:
        """Returns a machine with an empty disk, whose server is not running."""
        machine = Machine(self.network, label, self.configuration, settings)
        if self.tls:
            self.install_certificate(machine, self.ca)
        return machine

    def install_certificate(self, machine: Machine, ca: str, trusts_both: bool = False) -> None:
        """Overwrites the machine's CA file, certificate and key."""
        sources = ("ca.crt" if trusts_both else f"{ca}/ca.crt", f"{ca}/server.crt", f"{ca}/server.key")
        for source, target in zip(sources, self.configuration.tls_paths):
            shutil.copy(self.root / source, machine.path(target))

    def publish_names(self) -> None:
        """Makes DNS resolve exactly the current names of the members."""
        self.network.names = {"localhost": "127.0.0.1", **{machine.name: machine.ip for machine in self.members}}
        self.network.publish()

    def site(self, is_home: bool = True) -> list[Machine]:
        """Returns the members of the home site or of the standby site."""
        return [machine for machine in self.members if (machine.settings.site == self.home) == is_home]

    def stoppable(self) -> list[Machine]:
        """Returns all members except the survivor."""
        return [machine for machine in self.members if machine is not self.survivor]

    def shards(self) -> list[list[Machine]]:
        """Returns the machines of the home site by shard, each primary first. A spare is a shard of its own."""
        shards: dict[bytes, list[Machine]] = {}
        for machine in sorted(self.site(), key=lambda each: self.info(each, "replication")["role"] != "master"):
            shards.setdefault(self.ask(machine, "CLUSTER", "MYSHARDID"), []).append(machine)
        return list(shards.values())

    def fullest_shard(self) -> list[Machine]:
        """Returns the shard with the most keys. Without a sharded database, the others are empty."""
        return max(self.shards(), key=lambda shard: self.ask(shard[0], "DBSIZE"))

    def slots(self, machine: Machine) -> set[tuple[bytes, ...]]:
        """Returns the slot ranges and unfinished migrations of each primary, as this machine sees them."""
        return {ranges for row in self.ask(machine, "CLUSTER", "NODES").splitlines() if (ranges := tuple(row.split()[8:]))}

    def is_stoppable(self, machine: Machine) -> bool:
        """Whether /health/stoppable approves. An approval begins a step, which may evict only if the body says so."""
        said = machine.health("stoppable")
        if said is not None:
            self.evictions.verify(self.members)
            self.evictions.record_step(f"/health/stoppable approved stopping {machine}", said)
        return said is not None

    @staticmethod
    def edit(machines: Sequence[Machine], **changes: Any) -> None:
        """Changes settings, which take effect at the next startup."""
        for machine in machines:
            machine.settings = replace(machine.settings, **changes)

    def start(self, *machines: Machine) -> None:
        """Starts servers. Afterwards they handle signals, but may not be ready."""
        self.note(f"start {list(machines)}")
        for machine in machines:
            machine.start()
        self.wait("the servers listen", lambda: all(machine.is_healthy("alive") for machine in machines))

    def stop(self, *machines: Machine, is_clean: bool = True) -> None:
        """Stops servers at the same time."""
        self.note(f"{'stop' if is_clean else 'kill'} {list(machines)}")
        assert self.survivor not in machines, f"{self.survivor} must never be restarted"
        self.evictions.verify(machines)
        for machine in machines:
            machine.send(signal.SIGTERM if is_clean else signal.SIGKILL)
        for machine in machines:
            machine.reap(0 if is_clean else -signal.SIGKILL)

    def restart(self, machine: Machine) -> None:
        """Stops a server cleanly, and starts it with its current settings."""
        self.stop(machine)
        self.start(machine)

    # ---- requests ----

    def connect(self, machine: Machine, port: int) -> closing[Wire]:
        """Connects without logging in."""
        wire = Wire(Address(machine.ip, port), Access(tls=self.tls))
        wire.set_timeout(REPLY_SECONDS_MAX)
        return closing(wire)

    def ask(self, machine: Machine, *words: Word, port: int = PORT) -> Any:
        """Sends one command as the administrator."""
        with self.connect(machine, port) as wire:
            wire.set_timeout(STALL_SECONDS_MAX)
            wire.ask("AUTH", self.password)
            return wire.ask(*words)

    def info(self, machine: Machine, section: str) -> dict[str, str]:
        """Returns the fields of one section of INFO."""
        return parse_info(self.ask(machine, "INFO", section).decode())

    def _count_evictions(self, machine: Machine) -> int:
        """Unlike info(), gives up soon on a server that does not answer."""
        with self.connect(machine, PORT) as wire:
            stats = wire.ask_in_turn([("AUTH", self.password), ("INFO", "stats")])[1]
        return int(parse_info(stats.decode())["evicted_keys"])

    def tool(self, *words: str, at: Machine | None = None) -> tuple[int, str]:
        """Runs tarn-cluster in this process, and confirms its plans. Returns its exit code and its output.
        Each command except `check` is a step, which may evict only if it says so and succeeds."""
        if words[0] != "check":
            self.evictions.verify(self.members)
        if at:
            words += ("--node", f"{at.name if at in self.members else at.ip}:{PORT}", *(self.tls.words if self.tls else ()))
        os.environ["REDISCLI_AUTH"] = self.password
        said = io.StringIO()
        with redirect_stdout(said), redirect_stderr(said), mock.patch("sys.stdin", io.StringIO("y\ny\n")):
            code = main(words)
        if words[0] != "check":
            self.note(f"tarn-cluster {' '.join(words)}: exit code {code}\n{said.getvalue()}")
            self.evictions.record_step(f"tarn-cluster {words[0]} exited with code {code}", "" if code else said.getvalue())
        return code, said.getvalue()

    # ---- waiting ----

    def watch(self, seconds: float, condition: Callable[[], object] = lambda: False) -> bool:
        """Returns whether the condition becomes true in time. A NodeError counts as false. Fails as soon as a server
        exits or a client sees a violation."""
        deadline, pause_seconds, failure = time.monotonic() + seconds, 0.03, ""
        while True:
            for machine in self.members + self.strangers:
                machine.expect_alive()
            assert not self.violations, self.violations[0]
            try:
                if condition():
                    return True
            except NodeError as error:
                if failure != str(error):
                    self.note(failure := str(error))
            if time.monotonic() >= deadline:
                return False
            time.sleep(pause_seconds)
            pause_seconds = min(1.5 * pause_seconds, POLL_SECONDS_MAX)

    def wait(self, what: str, condition: Callable[[], object]) -> None:
        """Like watch(), but the condition must become true."""
        assert self.watch(STALL_SECONDS_MAX, condition), f"no progress: timed out waiting until {what}"
