"""Upgrades a cluster of OLD to NEW, node by node, while a client writes: utils/upgrade-test.

    upgrade.py OLD NEW [--defaults]    paths of two tarn-servers

Half-way, when each shard has a node of either version, replicas take over by hand, a primary is
killed, a slot moves, and a command that needs what OLD does not know is refused. One node goes back to
OLD. In the end the command is accepted, and all that was acknowledged is there.

The nodes use write-quorum 2, or with --defaults the default of their version. OLD may then replicate
asynchronously, so only primaries of NEW are killed.
"""

import os
import signal
import subprocess
import sys

COMPAT = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "redis-compat")
sys.path.insert(0, COMPAT)

# The path comes first. pylint: disable=wrong-import-position
from compat import cluster as compat
from compat.cluster import Cluster, Node
from compat.resp import Connection, Frame
from compat.smoke import SmokeError, expect

OPTIONS = "cluster-node-timeout 1000\nenable-debug-command yes\n"
WRITER_SECONDS_MAX = 300
VALKEY_LIBRARY = "#!lua name=valkey\nserver.register_function('f', function() return 1 end)"
# Versions before 0.4.0 lack the global `server`, but can load this library.
PORTABLE_LIBRARY = """#!lua name=portable
local api = redis or server
api.register_function('g', function() return pcall(function() return server end) end)"""


class Upgrade:
    """A cluster of three shards, of a primary and a replica each."""

    def __init__(self, cluster: Cluster, new: str, has_quorum: bool) -> None:
        self.cluster = cluster
        self.new = new
        self.has_quorum = has_quorum

    def version(self, node: Node) -> str:
        return "new" if node.server.arguments[0] == self.new else "old"

    def primary(self, slot: int) -> Node:
        self.cluster.settle()
        return compat.primary_of(self.cluster, slot, None)

    def replica(self, slot: int) -> Node:
        primary = self.primary(slot)
        nodes = self.cluster.first.nodes()
        return next(node for node in self.cluster.nodes if nodes[node.id][1] == primary.id)

    def replace(self, node: Node, program: str = "") -> None:
        """Stops the node, and starts another program on its folder: by default the new version."""
        node.signal(signal.SIGTERM)
        node.server.process.wait()
        node.server.arguments[0] = program or self.new
        node.restart()
        self.cluster.settle()
        print(f"the node at {node.address} is {self.version(node)}", flush=True)

    def take_over(self, slot: int) -> None:
        old, new = self.primary(slot), self.replica(slot)
        compat.wait_until("the replica takes over", lambda: new.ask("CLUSTER", "FAILOVER") == b"OK")
        compat.wait_until("it is the primary", lambda: self.primary(slot) is new)
        print(f"by hand: {self.version(new)} takes over from {self.version(old)}", flush=True)

    def is_in_sync(self, witness: Node) -> bool:
        """Whether this node sees every node in the in-sync set of its shard."""
        connection = Connection(witness.port)
        reply = connection.command("CLUSTER", "SHARDS")
        connection.close()
        return bool(reply.raw.count(b"online") == len(self.cluster.nodes))

    def kill(self, slot: int) -> None:
        """Kills the primary. One that could lose acknowledged writes gets a planned failover instead."""
        killed = self.primary(slot)
        if not self.has_quorum and self.version(killed) == "old":
            self.take_over(slot)
            return
        compat.wait_until("all replicas are in sync", lambda: self.is_in_sync(killed))
        compat.killed(self.cluster, slot)
        print(f"killed: {self.version(self.primary(slot))} takes over from {self.version(killed)}",
              flush=True)

    def move(self, slot: int, target: Node) -> None:
        source = self.primary(slot)
        compat.slot_move(source, target, slot)
        self.cluster.settle()
        print(f"a slot moves from {self.version(source)} to {self.version(target)}", flush=True)

    def write_new(self, slot: int, tag: str) -> Frame:
        """By a kind of effect that version 0.1.0 does not know."""
        connection = Connection(self.primary(slot).port)
        reply = connection.command("DEBUG", "PROBE", f"{{{tag}}}:new", "value")
        connection.close()
        print(f"what is new: {reply.payload.decode()}", flush=True)
        return reply

    def old_knows_new(self, slots: list[int]) -> bool:
        """Whether the old version has that kind of effect, too: commit e1a56f1 has, 0.1.0 has not."""
        return any(not self.write_new(slot, tag).is_error
                   for slot, tag in zip(slots, compat.TAGS)
                   if self.version(self.primary(slot)) == "old")


def load_library(node: Node, source: str) -> str:
    """Loads a function library. Returns the reply or the error."""
    connection = Connection(node.port)
    reply = connection.command("FUNCTION", "LOAD", source)
    connection.close()
    return reply.payload.decode()


def half_way(upgrade: Upgrade, slots: list[int]) -> None:
    upgrade.take_over(slots[0])
    upgrade.take_over(slots[0])
    upgrade.kill(slots[1])
    upgrade.kill(slots[1])
    upgrade.take_over(slots[2])
    upgrade.move(slots[0], upgrade.primary(slots[2]))
    upgrade.move(slots[0], upgrade.primary(slots[1]))
    answer = upgrade.write_new(slots[2], compat.TAGS[2])
    old = [node for node in upgrade.cluster.nodes if upgrade.version(node) == "old"]
    if upgrade.old_knows_new(slots):
        expect(answer.payload.decode(), "OK")
        expect(load_library(upgrade.primary(slots[2]), PORTABLE_LIBRARY), "portable")
    else:
        expect(answer.payload.decode(), "Upgrade them first: ", *[node.address for node in old])


def check_names_old_primaries(upgrade: Upgrade, slots: list[int]) -> None:
    """Only the replicas have write-quorum auto. That is no difference in options, but the shards are still asynchronous."""
    said = subprocess.run([os.path.join(COMPAT, "..", "utils", "tarn-cluster"), "check", "--node", upgrade.cluster.first.address],
                          check=False, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True).stdout
    for slot in slots:
        expect(said, f"{upgrade.primary(slot).address}.* still replicates asynchronously")
    if said.count("write-quorum") != 1:
        raise SmokeError(f"check reports another problem with write-quorum:\n{said}")


def upgrade_all(upgrade: Upgrade, slots: list[int]) -> None:
    """Upgrades the replicas, takes one node back to the old version, and then upgrades all nodes."""
    old = upgrade.cluster.first.server.arguments[0]
    knows_server = upgrade.cluster.first.ask("EVAL", "return pcall(function() return server end) and 1 or 0", 0) == b"1"
    for slot in slots:
        upgrade.replace(upgrade.replica(slot))
    if not upgrade.has_quorum:
        check_names_old_primaries(upgrade, slots)
    half_way(upgrade, slots)
    if not knows_server:
        expect(load_library(upgrade.primary(slots[2]), VALKEY_LIBRARY), "Upgrade them first: ")
    upgrade.replace(upgrade.primary(slots[2]), old)
    for node in upgrade.cluster.nodes:
        if upgrade.version(node) == "old":
            upgrade.replace(node)
    compat.wait_until("what is new is written",
                      lambda: not upgrade.write_new(slots[2], compat.TAGS[2]).is_error)
    compat.wait_until("the library is accepted",
                      lambda: load_library(upgrade.primary(slots[2]), VALKEY_LIBRARY) == "valkey")
    upgrade.kill(slots[2])


def run(old: str, new: str, has_quorum: bool) -> None:
    """Upgrades a cluster beside a writer, and raises SmokeError if the writer misses a key."""
    with Cluster(old, 1, options=OPTIONS + ("write-quorum 2\n" if has_quorum else "")) as cluster:
        # A node of the harness has `--appendonly no` on its command line, which overrides OPTIONS.
        for node in cluster.nodes:
            node.server.configure("appendonly", "yes")
            node.server.arguments += ["--appendonly", "yes"]
        slots = [int(cluster.first.ask("CLUSTER", "KEYSLOT", tag)) for tag in compat.TAGS]
        with subprocess.Popen(
                ["/usr/bin/python3", os.path.join(COMPAT, "compat", "check_redis_py_failures.py"),
                 str(cluster.first.port), "--no-streams", *compat.TAGS],
                stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as writer:
            try:
                upgrade_all(Upgrade(cluster, new, has_quorum), slots)
                output = writer.communicate(timeout=WRITER_SECONDS_MAX)[0].decode()
            finally:
                writer.kill()
        if writer.returncode != 0:
            raise SmokeError(f"the client that wrote meanwhile has failed:\n{output}")
        expect(output, r"(?m)^\d{3,} acknowledged")
        print(f"a client wrote meanwhile: {output.splitlines()[-1]}")


def main() -> None:
    """Runs one upgrade, which utils/test counts as one check."""
    if len(sys.argv) < 3 or sys.argv[3:] not in ([], ["--defaults"]):
        sys.exit(__doc__)
    try:
        run(sys.argv[1], sys.argv[2], has_quorum="--defaults" not in sys.argv)
    except SmokeError as error:
        sys.exit(f"FAILED: {error}")
    print("upgraded; nothing that was acknowledged is lost")
    print("1 passed, 0 failed")


if __name__ == "__main__":
    main()
