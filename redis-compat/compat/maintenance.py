"""An unchanged node-redis is told of moves and failovers: CLIENT MAINT_NOTIFICATIONS.

In the suite the client is idle during each change. So only a push can correct its map, and a single MOVED
is a failure. `python3 -m compat.maintenance SERVER`, in redis-compat/, makes the same changes under load,
with and without the pushes, and prints what the client met."""

import json
import os
import re
import select
import signal
import subprocess
import sys
from typing import Callable

from .cluster import SETTLE_SECONDS_MAX, SLOTS, Node, slot_move, wait_until
from .server import REDIS_SERVER
from .smoke import TOP, Skipped, SmokeError, npm_modules

OPTIONS = "shutdown-timeout 120\n"
LOAD_LOOPS = 8
KEPT_SLOT = SLOTS - 1  # It stays with the first shard.


class Scene:
    """A primary with all slots and its replica, an empty primary, and the client."""

    def __init__(self) -> None:
        self.nodes: list[Node] = []
        self.client: subprocess.Popen[bytes] | None = None

    def start_nodes(self, program: str) -> None:
        """nodes[0] is the first shard's primary, nodes[1] its replica, nodes[2] the other primary."""
        for _ in range(3):
            self.nodes.append(Node(program, 2, OPTIONS))
        primary, replica = self.nodes[0], self.nodes[1]
        primary.ask("CLUSTER", "ADDSLOTSRANGE", 0, SLOTS - 1)
        for node in self.nodes[1:]:
            primary.ask("CLUSTER", "MEET", "127.0.0.1", node.port)
        wait_until("the nodes meet", lambda: all(
            len(node.nodes()) == 3 and b"cluster_state:ok" in node.ask("CLUSTER", "INFO") for node in self.nodes))
        wait_until("the replica follows", lambda: replica.ask("CLUSTER", "REPLICATE", primary.id) == b"OK")

    def start_client(self, loops: int, mode: str) -> None:
        """Starts node-redis, and waits until it has used the cluster."""
        self.client = subprocess.Popen(  # pylint: disable=consider-using-with
            ["node", os.path.join(TOP, "npm", "told_node_redis.js"), str(self.nodes[2].port), str(loops), mode],
            env=dict(os.environ, NODE_PATH=npm_modules()), bufsize=0,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.expect_owner(KEPT_SLOT, self.nodes[0])

    def expect_owner(self, slot: int, owner: Node) -> None:
        """Waits until the client's map has this owner, and the client has written to all its keys."""
        assert self.client and self.client.stdin and self.client.stdout
        self.client.stdin.write(b"%d %d\n" % (slot, owner.port))
        if not select.select([self.client.stdout], [], [], SETTLE_SECONDS_MAX)[0]:
            raise SmokeError("node-redis never learned that slot %d is at %s" % (slot, owner.address))
        line = self.client.stdout.readline()
        if line != b"done\n":
            raise SmokeError("node-redis failed: %r" % (line + self.client.communicate()[0]))

    def end_client(self) -> list[str]:
        """Returns the errors that the client has met."""
        assert self.client
        errors: list[str] = json.loads(self.client.communicate(timeout=SETTLE_SECONDS_MAX)[0])
        return errors

    def moved_count(self) -> int:
        """How often the nodes that run have answered MOVED."""
        return sum(int(count) for node in self.nodes if node.server.alive() for count in
                   re.findall(rb"errorstat_MOVED:count=(\d+)", node.ask("INFO", "errorstats")))

    def kill(self) -> None:
        """Ends all processes."""
        if self.client and self.client.poll() is None:
            self.client.kill()
            self.client.wait()
        for node in self.nodes:
            node.kill()


def classic_move(scene: Scene) -> None:
    """a classic move"""
    primary, _, other = scene.nodes
    slot = int(primary.ask("CLUSTER", "KEYSLOT", "told:0"))
    slot_move(primary, other, slot)
    scene.expect_owner(slot, other)


def atomic_move(scene: Scene) -> None:
    """an atomic move"""
    primary, _, other = scene.nodes
    slot = int(primary.ask("CLUSTER", "KEYSLOT", "told:1"))
    answer = primary.ask("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", other.id)
    if answer != b"OK":
        raise SmokeError("MIGRATESLOTS: %r" % answer)
    scene.expect_owner(slot, other)


def await_in_sync(primary: Node) -> None:
    """Waits until the primary's replica can take over."""
    def has_replica() -> bool:
        with open(primary.server.log_path, encoding="utf-8") as log:
            return re.findall(r"In sync with this primary: (\d+)", log.read())[-1:] == ["1"]
    wait_until("the replica is in sync", has_replica)


def failover(scene: Scene) -> None:
    """CLUSTER FAILOVER"""
    primary, replica, other = scene.nodes
    answer = replica.ask("CLUSTER", "FAILOVER")
    if answer != b"OK":
        raise SmokeError("CLUSTER FAILOVER: %r" % answer)
    scene.nodes = [replica, primary, other]
    scene.expect_owner(KEPT_SLOT, replica)


def shutdown(scene: Scene) -> None:
    """SIGTERM of a primary"""
    primary, replica, _ = scene.nodes
    await_in_sync(primary)
    primary.signal(signal.SIGTERM)
    primary.server.process.wait()
    scene.expect_owner(KEPT_SLOT, replica)


# The suite leaves out SIGTERM: on a busy machine the client can need more than the second that it gets.
CHANGES: tuple[Callable[[Scene], None], ...] = (classic_move, atomic_move, failover)


def told_client(program: str) -> None:
    """node-redis follows moves and planned failovers by pushes alone, without an error or a MOVED"""
    if program == REDIS_SERVER:
        raise Skipped("redis-server sends no such pushes")
    npm_modules()
    scene = Scene()
    try:
        scene.start_nodes(program)
        scene.start_client(0, "auto")
        for change in CHANGES:
            change(scene)
            if scene.moved_count() != 0:
                raise SmokeError("%s: the client got MOVED" % change.__doc__)
        errors = scene.end_client()
        if errors:
            raise SmokeError("node-redis met errors: %s" % errors)
    finally:
        scene.kill()


def measure(program: str) -> None:
    """Prints the errors and redirections of a busy client in each change."""
    for mode in ("disabled", "auto"):
        scene = Scene()
        try:
            scene.start_nodes(program)
            for change in (*CHANGES, shutdown):
                scene.start_client(LOAD_LOOPS, mode)
                for node in scene.nodes:
                    node.ask("CONFIG", "RESETSTAT")
                change(scene)
                errors = scene.end_client()
                print("notifications %-8s %-20s %d MOVED at the nodes that still run, %d errors %s" % (
                    mode, change.__doc__, scene.moved_count(), len(errors), sorted(set(errors))), flush=True)
        finally:
            scene.kill()


if __name__ == "__main__":
    measure(os.path.abspath(sys.argv[1]))
