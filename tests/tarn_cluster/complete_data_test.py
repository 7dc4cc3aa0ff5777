"""One data set goes through every tool that copies or recovers data. Each success must leave all of it in place.

A row of TABLE names a layout and a procedure. The procedure yields after each tool that has reported success, with the
servers that must then have the expected contents. Migrations leave out the types that the Redis server lacks.
"""

from __future__ import annotations

import io
import os
import subprocess
import time
from contextlib import closing, redirect_stdout
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Callable, Iterator
from unittest import mock

import data_set
from advice import TARN_SERVER, Machine, eventually
from cluster_move_test import PAUSE_MS
from cluster_test import LATER_SERVERS
from compat.server import REDIS_SERVER, port_pick
from data_set import Contents, DataSet
from site_scenarios import EAST, WEST, SiteScenarios
from tarn_cluster.connection.link import Access, Address
from tarn_cluster.connection.wire import Wire
from tarn_cluster.move_from_redis import main as move_from_redis
from tarn_cluster.subcommands.backup.backup_moment import ExportError

REDIS = [REDIS_SERVER, *LATER_SERVERS][-1]
SINGLE = "cluster-enabled no"
# For procedures without failures, so that a busy machine causes no failover.
PATIENT = "cluster-node-timeout 15000"

Nodes = list[Machine]
Results = Iterator[tuple[str, Nodes]]


class CompleteData(SiteScenarios):
    """Has one test for each row of TABLE."""

    data_set = DataSet()
    expected: Contents = {}

    # ---- layouts ----

    def server(self) -> Nodes:
        return [self.start(SINGLE)]

    def cluster(self, shards: int = 2, copies: int = 1, sharded: str = "0,2", sites: tuple[str, ...] = ("",),
                config: str = PATIENT) -> Nodes:
        nodes = [self.start(site, config, f"cluster-standalone-port {port_pick()}", f"cluster-sharded-databases {sharded}",
                            "cluster-standalone-scope cluster") for site in sites for _ in range(shards * copies)]
        self.tool("create", *nodes, "--replicas", copies - 1, "--yes")
        self.await_equal_copies(nodes)
        return nodes

    def redis(self, count: int) -> Nodes:
        """Starts a single server, or a cluster with several shards."""
        with mock.patch.object(self, "program", REDIS), mock.patch("advice.REDIS_SERVER", REDIS):
            nodes = [self.start(SINGLE if count == 1 else PATIENT) for _ in range(count)]
        if count > 1:
            self.tool("create", *nodes, "--replicas", 0, "--yes")
        return nodes

    # ---- data ----

    @staticmethod
    def connect(node: Machine) -> closing[Wire]:
        """Connects to the standalone port, if the server has one."""
        port = int([0, *node.ask("CONFIG", "GET", "cluster-standalone-port")][-1])
        return closing(Wire(Address(node.address.host, port or node.address.port), Access()))

    def read(self, nodes: Nodes) -> Contents:
        """Returns the combined contents of these servers."""
        contents: Contents = {}
        for node in nodes:
            with self.connect(node) as wire:
                contents.update(data_set.read(wire))
        return contents

    def populate(self, node: Machine) -> None:
        with self.connect(node) as wire:
            self.data_set.write(wire)
        self.expected = self.read([node])
        self.assertEqual({place for place, _ in self.expected}, {*self.data_set.databases, "library"})

    def advance(self, node: Machine) -> None:
        """Changes the latest data set, and adds another."""
        with self.connect(node) as wire:
            self.data_set.change(wire)
        self.data_set = replace(self.data_set, name=f"after_{self.data_set.name}")
        self.populate(node)

    def damage(self, node: Machine) -> str:
        """Changes, adds and flushes data. Returns a time before that."""
        time.sleep(0.005)
        before, expected = f"@{time.time():.3f}", self.expected
        time.sleep(0.005)
        self.advance(node)
        self.expected = expected
        with self.connect(node) as wire:
            wire.ask_in_turn([("SELECT", self.data_set.databases[1]), ("FLUSHDB",)])
        return before

    @staticmethod
    def await_equal_copies(nodes: Nodes) -> None:
        def are_equal() -> bool:
            copies = {(node.ask("CLUSTER", "MYSHARDID"), node.ask("DEBUG", "DIGEST"), len(node.ask("FUNCTION", "LIST")))
                      for node in nodes}
            return len(copies) == len({copy[0] for copy in copies}) and all(
                node.info("master_link_status") != "down" and b"cluster_state:ok" in node.ask("CLUSTER", "INFO")
                for node in nodes)
        eventually(are_equal)

    # ---- procedures ----

    def back_up_and_restore(self, nodes: Nodes) -> Results:
        """The targets have other shards, and shard other databases."""
        self.populate(nodes[0])
        self.advance(nodes[0])
        with mock.patch("tarn_cluster.subcommands.backup.backup_verbs.present_backup", side_effect=ExportError("separate snapshots")):
            self.tool("backup", f"{self.folder}/plain", "--node", nodes[0])
        self.tool("backup", f"{self.folder}/now", "--node", nodes[0], *["--at", "now"] * (len(nodes) == 1))
        self.tool("backup", f"{self.folder}/earlier", "--at", self.damage(nodes[0]), "--node", nodes[0])
        self.lose(*nodes)
        server, cluster = self.server()[0], self.cluster(3, sharded="9")[0]
        for name, target, *words in (("plain", cluster), ("now", server), ("earlier", cluster, "--server", TARN_SERVER)):
            with self.connect(target) as wire:
                wire.ask_in_turn([("FLUSHALL",), ("FUNCTION", "FLUSH")])
            self.tool("restore", f"{self.folder}/{name}", "--yes", "--node", target, *words)
            yield f"restoring the backup '{name}'", [target]

    def undo(self, nodes: Nodes) -> Results:
        self.populate(nodes[0])
        self.advance(nodes[0])
        self.tool("undo", "--to", self.damage(nodes[0]), "--functions", "--yes", "--node", nodes[0])
        yield "undo --to", nodes[:1]
        with self.connect(nodes[0]) as wire:
            wire.ask_in_turn([("FLUSHALL",), ("FUNCTION", "FLUSH")])
        for command in ("FLUSHALL", "FUNCTION FLUSH"):
            self.tool("undo", "--before", command, "--yes", "--node", nodes[0])
        yield "undo --before", nodes[:1]

    def migrate(self, nodes: Nodes) -> Results:
        """Migrates to Redis, and from there to new servers."""
        is_sharded = sum(node.info("role") == "master" for node in nodes) > 1
        redis = self.redis(2 if is_sharded else 1)
        with self.connect(redis[0]) as wire:
            self.data_set = (DataSet(databases=(0,)) if is_sharded else DataSet()).limited_to(wire)

        def move(tarn: Nodes, *words: str) -> None:
            pause = ["--pause", str(PAUSE_MS)] if len(tarn) > 1 else []
            with redirect_stdout(io.StringIO()) as said:
                code = move_from_redis.main([*map(str, redis[0].address), "--tarn", str(tarn[0]), "--yes", *pause, *words])
            self.assertEqual(code, 0, said.getvalue())
        self.populate(nodes[0])
        self.advance(nodes[0])
        move(nodes, "--back")
        self.lose(*nodes)
        yield "migrating to Redis", redis
        if not is_sharded:
            self.advance(redis[0])
        nodes = self.server() if len(nodes) == 1 else self.cluster() if is_sharded else self.cluster(1, 2)
        move(nodes)
        self.lose(*redis)
        yield "migrating from Redis", nodes[:1]

    def recover(self, nodes: Nodes) -> Results:
        """Loses all primaries, and with them the majority."""
        self.populate(nodes[0])
        self.advance(nodes[0])
        self.await_equal_copies(nodes)
        self.lose(*[node for node in nodes if node.info("role") == "master"])
        eventually(lambda: " recover " in self.check(self.running[0])[0])
        self.tool("recover", "--node", self.running[0], typed="y\ny\n")
        yield "recover", self.running[:1]

    def switch(self, nodes: Nodes) -> Results:
        self.populate(nodes[0])
        for site, old, new in ("west", nodes[0], nodes[-1]), ("east", nodes[-1], nodes[0]):
            self.await_equal_copies(nodes)
            self.advance(old)
            self.site(old, "switch", site)
            yield f"the switchover to {site}", [new]

    def promote_and_replay(self, nodes: Nodes) -> Results:
        """The home site accepts writes that the standby site misses."""
        east, west = nodes[:2], nodes[2:]
        self.populate(east[0])
        self.await_equal_copies(nodes)
        replicated = self.expected
        self.stop(*west)
        self.advance(east[0])
        self.lose(*east)
        self.restart(west)
        self.site(west[0], "promote")
        self.expected, acknowledged = replicated, self.expected
        yield "the promotion", west[:1]
        self.expected = acknowledged
        self.restart(east)
        self.await_equal_copies(nodes)
        for attempt in "the replay", "a second replay":
            with self.connect(west[0]) as wire:
                self.replay(east[0], wire.address)
            self.replay(east[1], west[0].address)
            yield attempt, west[:1]

    def fail_over_and_replay(self, nodes: Nodes) -> Results:
        """The old primary accepts writes after its replica was promoted."""
        old, new = nodes[0], self.start(SINGLE)
        self.populate(old)
        new.ask("REPLICAOF", *old.address)
        eventually(lambda: new.info("master_link_status") == "up" and self.read([new]) == self.expected)
        new.ask("REPLICAOF", "NO", "ONE")
        self.advance(old)
        old.ask("REPLICAOF", *new.address)
        eventually(lambda: old.info("master_link_status") == "up")
        self.replay(old, new.address)
        yield "the replay", [new]

    def stop(self, *nodes: Machine) -> None:
        """Shuts servers down cleanly."""
        for node in nodes:
            assert node.process
            node.process.terminate()
            self.assertEqual(node.process.wait(), 0)
            node.process = None

    def replay(self, node: Machine, target: Address) -> None:
        done = subprocess.run([Path(TARN_SERVER).with_name("tarn-log"), "diverged", "replay",
                               os.path.join(node.directory, "divergence"), *map(str, target), "--write"],
                              check=False, capture_output=True, text=True)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)


SERVER, CLUSTER = CompleteData.server, CompleteData.cluster
TWO_SITES = partial(CLUSTER, sites=(EAST, WEST), config="")
TABLE = {
    "backup_of_a_server": (SERVER, CompleteData.back_up_and_restore),
    "backup_of_a_cluster": (partial(CLUSTER, copies=2), CompleteData.back_up_and_restore),
    "undo_on_a_server": (SERVER, CompleteData.undo),
    "undo_in_a_cluster": (CLUSTER, CompleteData.undo),
    "migration_of_a_server": (SERVER, CompleteData.migrate),
    "migration_of_one_shard": (partial(CLUSTER, shards=1, copies=2), CompleteData.migrate),
    "migration_of_a_cluster": (CLUSTER, CompleteData.migrate),
    "recover": (partial(CLUSTER, copies=2, config=""), CompleteData.recover),
    "switchover": (TWO_SITES, CompleteData.switch),
    "promotion_and_replay": (TWO_SITES, CompleteData.promote_and_replay),
    "replay_on_a_server": (SERVER, CompleteData.fail_over_and_replay),
}


def _test_of(layout: Callable[..., Nodes], procedure: Callable[..., Results]) -> Callable[[CompleteData], None]:
    def test(self: CompleteData) -> None:
        for step, nodes in procedure(self, layout(self)):
            data_set.expect_equal(self.read(nodes), self.expected, f"after {step}")
    return test


for row_name, row in TABLE.items():
    setattr(CompleteData, f"test_{row_name}", _test_of(*row))
