"""The operator backs up, restores, undoes, replays, migrates and changes sites while the clocks differ and jump.

Each function writes its own data set (tests/tarn_cluster/data_set.py). After a tool reports success, the cluster must
have all of it. The workload checks its lists afterwards, as in every round.
"""

from __future__ import annotations

import os
import shutil
import subprocess
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Callable, Iterator

import data_set
import mistakes
from compat.server import REDIS_SERVER
from configurations import TOP, Variant
from machines import PORT, STANDALONE_PORT, SUBNET, Machine
from session import Session
from tarn_cluster.connection.link import Access, Address
from tarn_cluster.connection.wire import SILENCE_SECONDS_MAX, Wire

OFFSETS_SECONDS = (0, 3, 40, 3600, 90_000)
REDIS = Address(f"{SUBNET}.1", PORT)    # on the operator's machine
PAUSE_MS = 8000
BACKUP_REPEATS_MAX = 2


class Incident:
    """The data set of one round, and the contents that it must have."""

    def __init__(self, session: Session, data: data_set.DataSet | None = None) -> None:
        self.session, self.deployment = session, session.deployment
        self.data = data or data_set.DataSet()
        self.expected: data_set.Contents = {}
        self.apply(self.data.write)

    def jump(self) -> None:
        """Gives each clock a new offset. With TLS, a slow clock would reject the new certificates."""
        choose, signs = self.session.random.choice, (1,) if self.deployment.tls else (1, -1)
        offsets = {machine.label: choose(signs) * choose(OFFSETS_SECONDS) for machine in self.deployment.members}
        self.deployment.note(f"set the clock offsets, in seconds: {offsets}")
        for label, seconds in offsets.items():
            self.deployment.network.clocks.shift(label, seconds)

    @contextmanager
    def connect(self) -> Iterator[Wire]:
        """Logs in at a standalone port of the home site."""
        with self.deployment.connect(self.session.random.choice(self.deployment.site()), STANDALONE_PORT) as wire:
            wire.set_timeout(SILENCE_SECONDS_MAX)
            wire.ask("AUTH", self.deployment.password)
            yield wire

    def read(self) -> data_set.Contents:
        """Returns the current contents of the data set."""
        with self.connect() as wire:
            return data_set.read(wire, self.data.name)

    def apply(self, writes: Callable[[Wire], None]) -> None:
        """Writes between two jumps of the clocks, and expects the result from now on."""
        self.jump()
        with self.connect() as wire:
            writes(wire)
        self.expected = self.read()
        self.jump()

    def expect(self, when: str) -> None:
        """Fails unless the cluster has the expected contents."""
        data_set.expect_equal(self.read(), self.expected, when)
        self.deployment.note(f"verified {len(self.expected)} keys and libraries {when}")

    def delete(self) -> None:
        """Deletes the data set."""
        with self.connect() as wire:
            for database in self.data.databases:
                wire.ask("SELECT", database)
                wire.ask("DEL", self.data.name, *wire.ask("KEYS", f"{self.data.name}*"))
            wire.ask("FUNCTION", "FLUSH")

    def await_copies(self) -> None:
        """Waits until every node has the data set, so that no permitted loss can include it."""
        with self.without_clients():
            self.session.workload.await_equal_copies()

    @contextmanager
    def without_clients(self) -> Iterator[None]:
        """Stops the workload during the block."""
        self.session.workload.detach(*self.deployment.members)
        yield
        self.session.workload.attach(*self.deployment.members)

    def primaries(self) -> list[Machine]:
        """Returns the machines that own slots."""
        return [machine for machine in self.deployment.site() if any(
            b"myself" in row and row.split()[8:] for row in self.deployment.ask(machine, "CLUSTER", "NODES").splitlines())]

    def tool(self, *words: str) -> None:
        """Runs tarn-cluster, which must succeed."""
        code, said = self.deployment.tool(*words, at=self.session.victim())
        for _ in range(BACKUP_REPEATS_MAX):
            if code and "run the backup again" in said:     # The cache rebalances by itself.
                self.deployment.watch(mistakes.LINGER_SECONDS)
                code, said = self.deployment.tool(*words, at=self.session.victim())
        assert code == 0, f"tarn-cluster {words[0]} exited with code {code}:\n{said}"

    def undo(self, *options: str) -> None:
        """Runs an undo. If the tool refuses because the shards' clocks differ, each shard is undone by itself."""
        words, before = ("undo", *options, "--yes"), self.read()
        code, said = self.deployment.tool(*words, at=self.session.victim())
        if code:
            assert code == os.EX_UNAVAILABLE and "--shard" in said, f"undo exited with code {code}:\n{said}"
            data_set.expect_equal(self.read(), before, "after a refused undo")
            for machine in self.primaries():
                self.tool(*words, "--shard", self.deployment.ask(machine, "CLUSTER", "MYID").decode())

    def program(self, *words: object) -> None:
        """Runs another tool, which must succeed."""
        password = self.deployment.password
        done = subprocess.run([*map(str, words), *(("--tls", *self.deployment.tls.words) if self.deployment.tls else ())],
                              env={**os.environ, "REDISCLI_AUTH": password, "TARN_AUTH": password}, check=False, text=True,
                              errors="replace", stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.deployment.note(f"{' '.join(done.args)}: exit code {done.returncode}\n{done.stdout}")
        assert done.returncode == 0, f"{words[0]} exited with code {done.returncode}"

    def settle(self) -> None:
        """Synchronizes the clocks, which `check` requires, and follows its advice."""
        self.deployment.note("synchronize the clocks")
        self.deployment.network.clocks.synchronize()
        self.session.settle()

    def close(self) -> None:
        """Checks the data set once more in the healthy cluster, and deletes it from all copies."""
        self.settle()
        self.expect("with synchronized clocks")
        self.delete()


def restore_backup(session: Session) -> None:
    """Takes a backup under load, deletes the data set, and restores it beside the keys that still exist."""
    incident = Incident(session)
    incident.apply(incident.data.change)
    for words in [(), *[("--at", "now")] * session.has_wal]:
        directory = str(session.deployment.root / f"backup-{next(session.numbers)}")
        incident.tool("backup", directory, *words)
        incident.delete()
        incident.jump()
        incident.tool("restore", directory, "--yes")
        incident.expect("after the restore")
    incident.close()


def undo_flush(session: Session) -> None:
    """Reverts FLUSHALL and FUNCTION FLUSH, which keeps a later write, or rolls all three back."""
    incident, is_rollback = Incident(session), session.random.choice((False, True))
    later = f"later-{incident.data.name}"
    incident.apply(incident.data.change)
    with incident.without_clients():
        with incident.connect() as wire:
            wire.ask_in_turn([("FLUSHALL",), ("FUNCTION", "FLUSH"), ("SET", later, 1)])
        incident.jump()
        for words in [("FLUSHALL", "--rollback", "--functions")] if is_rollback else [("FLUSHALL",), ("FUNCTION FLUSH",)]:
            incident.undo("--before", *words)
        incident.expect("after the undo")
        with incident.connect() as wire:
            assert wire.ask("DEL", later) == (not is_rollback), f"wrong result for a later write (rollback: {is_rollback})"
    incident.close()


def migrate_out_and_in(session: Session) -> None:
    """Migrates to a redis-server, changes the data there, and migrates back. Meanwhile, clients keep trying Tarn."""
    deployment = session.deployment
    directory = deployment.root / f"redis-{next(session.numbers)}"
    directory.mkdir()
    # The repair after change_option can leave this override, which move-from-redis tells the operator to remove.
    deployment.tool("config", "reset", "min-replicas-to-write", at=deployment.site()[0])
    with subprocess.Popen(["setpriv", "--pdeathsig", "KILL", REDIS_SERVER, "--bind", REDIS.host, "--port", str(REDIS.port),
                           "--requirepass", deployment.password, "--repl-diskless-sync-delay", "0", "--logfile", "log"],
                          cwd=directory) as process:
        try:
            access = Access(password=deployment.password)
            deployment.wait("redis-server answers", lambda: Wire(REDIS, access).close() or True)
            words = TOP / "utils/move-from-redis", *REDIS, "--yes", "--pause", PAUSE_MS, "--tarn"
            with closing(Wire(REDIS, access)) as redis:
                incident = Incident(session, data_set.DataSet().limited_to(redis))
                incident.program(*words, f"{session.victim().ip}:{PORT}", "--back")
                data_set.expect_equal(data_set.read(redis, incident.data.name), incident.expected, "on Redis")
                incident.data.change(redis)
                incident.expected = data_set.read(redis, incident.data.name)
            incident.jump()
            incident.program(*words, f"{session.victim().ip}:{PORT}", "--end")
        finally:
            process.kill()
    incident.expect("after the migration")
    incident.close()


def recover_last_copy(session: Session) -> None:
    """Follows the advice to run `recover`, when one node of the only shard is left."""
    incident, deployment = Incident(session), session.deployment
    incident.await_copies()
    mistakes.empty_most_disks(session)
    deployment.wait("all nodes are ready", lambda: all(machine.is_healthy("ready") for machine in deployment.members)
                    or session.repairs.check(session.random.choice(deployment.site())))
    incident.close()


def switch_with_wrong_clocks(session: Session) -> None:
    """Switches sites right after the last write."""
    incident = Incident(session)
    mistakes.switch_sites(session)
    incident.expect("after the switchover")
    incident.close()


def promote_and_replay(session: Session) -> None:
    """Promotes a standby site that has missed writes, and replays them from the old primaries."""
    incident, deployment = Incident(session), session.deployment
    incident.await_copies()
    for machine in deployment.members:      # The workload has accepted the losses of earlier rounds.
        shutil.rmtree(machine.data / "divergence", ignore_errors=True)
    deployment.stop(*deployment.site(is_home=False))
    replicated = incident.expected
    incident.apply(incident.data.change)
    primaries = incident.primaries()
    mistakes.promote_standby(session)
    data_set.expect_equal(incident.read(), replicated, "after the promotion")
    incident.settle()
    incident.await_copies()
    incident.jump()
    for machine in primaries:
        incident.program(Path(os.environ["TARN_SERVER"]).with_name("tarn-log"), "diverged", "replay",
                         machine.data / "divergence", session.random.choice(deployment.site()).ip,
                         session.random.choice((PORT, STANDALONE_PORT)), "--write",
                         *(word for other in primaries if other is not machine
                           for word in ("--evidence", other.data / "divergence")))
    incident.expect("after the replay")
    incident.close()


def possible(variant: Variant) -> dict[str, Callable[[Session], None]]:
    """Returns the mistakes and the recoveries that apply to a variant, by name. The cache has two shards and no WAL.
    Debian's Redis cannot receive a search index."""
    has_wal = variant.source != "cache"
    has_one_shard = variant.source != "cache" and variant.scale == 1
    recoveries = {restore_backup: True, undo_flush: has_wal,
                  migrate_out_and_in: has_one_shard and not variant.has_tls and not variant.has_search,
                  recover_last_copy: has_one_shard and not variant.has_spare,
                  switch_with_wrong_clocks: variant.has_standby,
                  promote_and_replay: has_wal and variant.has_standby}
    return {**mistakes.possible(variant), **{each.__name__: each for each, applies in recoveries.items() if applies}}
