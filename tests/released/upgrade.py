"""Upgrades a cluster of OLD to NEW, node by node, while a client writes: utils/upgrade-test.

    upgrade.py OLD NEW [--defaults] [--level 0|9|14] [--full-stop]    paths of two tarn-servers

The cluster of OLD has agreed on that feature level (default: 0). Half-way, when each shard has a node of
either version, replicas take over by hand, a primary is killed, a slot moves, and one node goes back to
OLD. In the end the level rises, OLD is refused, and all that was acknowledged is there.

--full-stop is for an OLD before 0.5.0: its nodes are refused by name, and are upgraded all at once.

The nodes use write-quorum 2, or with --defaults the default of their version. OLD may then replicate
asynchronously, so only primaries of NEW are killed.
"""

import argparse
import os
import re
import signal
import subprocess
import sys
from pathlib import Path

COMPAT = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "redis-compat")
sys.path.insert(0, COMPAT)

# The path comes first. pylint: disable=wrong-import-position
from compat import cluster as compat
from compat.cluster import Cluster, Node
from compat.resp import Connection
from compat.smoke import SmokeError, expect

OPTIONS = "cluster-node-timeout 1000\nenable-debug-command yes\n"
WRITER_SECONDS_MAX = 300
OUTDATED = "runs a version of Tarn before 0.5.0. Upgrade all nodes to 0.5.0 first"
LAST_RAISE = "feature level from 14 to"


def restart(node: Node, program: str) -> None:
    """Stops the node if it runs, and starts the program on its directory."""
    node.signal(signal.SIGTERM)
    node.server.arguments[0] = program
    node.restart()


def has_logged(nodes: list[Node], text: str) -> bool:
    """Whether the server log of one of the nodes has the text."""
    return any(text in Path(node.server.log_path).read_text("utf-8") for node in nodes)


def await_log(nodes: list[Node], text: str) -> None:
    """Waits until one of the nodes has logged the text."""
    compat.wait_until(f"a node logs '{text}'", lambda: has_logged(nodes, text))
    print(f"logged: {text}", flush=True)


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
        """Restarts the node with another program, by default the new version, and waits for the cluster."""
        restart(node, program or self.new)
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


def agree_on(upgrade: Upgrade, level: int) -> None:
    """Makes a cluster of 0.5.0 agree on a feature level, which that version does when it first needs one."""
    if level == 14:
        expect(upgrade.primary(16383).ask("FT.CREATE", "index", "SCHEMA", "title", "TEXT").decode(), "OK")
    elif level == 9:
        node = upgrade.replica(0)
        arguments = node.server.arguments
        node.server.arguments = [*arguments, "--cluster-copies", "2", "--cluster-peers",
                                 " ".join(peer.address for peer in upgrade.cluster.nodes)]
        upgrade.replace(node, arguments[0])
        # The entry for the level in the Raft log (member_state.h): its kind, its sender, two numbers, and the level.
        entry = re.compile(b"\x05" + re.escape(bytes.fromhex(node.id)) + b".{16}\x09\x00", re.DOTALL)
        compat.wait_until("the level is agreed", lambda: any(
            entry.search(path.read_bytes()) for path in Path(node.server.directory, "cluster").iterdir()))
        node.server.arguments = arguments
        upgrade.replace(node, arguments[0])


def half_way(upgrade: Upgrade, slots: list[int]) -> None:
    upgrade.take_over(slots[0])
    upgrade.take_over(slots[0])
    upgrade.kill(slots[1])
    upgrade.kill(slots[1])
    upgrade.take_over(slots[2])
    upgrade.move(slots[0], upgrade.primary(slots[2]))
    upgrade.move(slots[0], upgrade.primary(slots[1]))
    for slot, tag in zip(slots[1:], compat.TAGS[1:]):
        expect(upgrade.primary(slot).ask("JSON.SET", f"{{{tag}}}:document", "$", "1").decode(), "OK")


def check_names_old_primaries(upgrade: Upgrade, slots: list[int]) -> None:
    """Only the replicas have write-quorum auto. That is no difference in options, but the shards are still asynchronous."""
    said = subprocess.run([os.path.join(COMPAT, "..", "utils", "tarn-cluster"), "check", "--node", upgrade.cluster.first.address],
                          check=False, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True).stdout
    for slot in slots:
        expect(said, f"{upgrade.primary(slot).address}.* still replicates asynchronously")
    if said.count("write-quorum") != 1:
        raise SmokeError(f"check reports another problem with write-quorum:\n{said}")


def upgrade_all(upgrade: Upgrade, slots: list[int], level: int) -> None:
    """Upgrades the replicas, takes one node back to the old version, and then upgrades all nodes."""
    nodes = upgrade.cluster.nodes
    old = nodes[0].server.arguments[0]
    agree_on(upgrade, level)
    for slot in slots:
        upgrade.replace(upgrade.replica(slot))
    if level < 14:
        await_log(nodes, f"feature level from {level} to 14")
    if not upgrade.has_quorum:
        check_names_old_primaries(upgrade, slots)
    half_way(upgrade, slots)
    upgrade.replace(upgrade.primary(slots[2]), old)
    if has_logged(nodes, LAST_RAISE) or (level == 14 and has_logged(nodes, "feature level")):
        raise SmokeError("the feature level has risen beside nodes of the old version")
    for node in nodes:
        if upgrade.version(node) == "old":
            upgrade.replace(node)
    await_log(nodes, LAST_RAISE)
    upgrade.kill(slots[2])
    late = upgrade.replica(slots[2])
    restart(late, old)
    await_log(nodes, f"Node {late.address} is refused, because it runs an older version")
    upgrade.replace(late)


def check_refusals(cluster: Cluster, old: Node) -> None:
    """The bus, replication and forwarding refuse the node, which is a replica of a version before 0.5.0."""
    others = [node for node in cluster.nodes if node is not old]
    await_log(others, f"Node {old.address} is refused, because it {OUTDATED}")
    await_log(others, f"Rejected replica {old.address}, which {OUTDATED}")
    origin = f"tarn-origin-{old.id}{0:040}1"
    compat.wait_until("forwarding is refused", lambda: b"too old" in others[0].ask("REPLCONF", "tarn-forward", 1, "capa", origin))


def stop_and_upgrade(upgrade: Upgrade) -> None:
    """Tries a rolling upgrade, which is refused and can be taken back. Then upgrades with a full stop."""
    cluster = upgrade.cluster
    old = cluster.first.server.arguments[0]
    cluster.fill()
    primary, late = upgrade.primary(0), upgrade.replica(0)
    restart(late, upgrade.new)
    await_log([late], f"Node {primary.address} is refused, because it {OUTDATED}")
    upgrade.replace(late, old)
    compat.wait_until("all replicas are in sync", lambda: upgrade.is_in_sync(primary))
    for node in [late, *cluster.nodes]:
        node.signal(signal.SIGTERM)
    for node in cluster.nodes:
        node.server.process.wait()
    for node in cluster.nodes:
        if node is not late:
            restart(node, upgrade.new)
    await_log(cluster.nodes, "feature level from")
    restart(late, old)
    check_refusals(cluster, late)
    upgrade.replace(late)
    await_log(cluster.nodes, LAST_RAISE)
    cluster.verify()


def run(args: argparse.Namespace) -> None:
    """Upgrades a cluster, and raises SmokeError if a key is missing."""
    with Cluster(args.old, 1, options=OPTIONS + ("" if args.defaults else "write-quorum 2\n")) as cluster:
        upgrade = Upgrade(cluster, args.new, not args.defaults)
        # A node of the harness has `--appendonly no` on its command line, which overrides OPTIONS.
        for node in cluster.nodes:
            node.server.configure("appendonly", "yes")
            node.server.arguments += ["--appendonly", "yes"]
        if args.full_stop:
            stop_and_upgrade(upgrade)
            return
        slots = [int(cluster.first.ask("CLUSTER", "KEYSLOT", tag)) for tag in compat.TAGS]
        with subprocess.Popen(
                ["/usr/bin/python3", os.path.join(COMPAT, "compat", "check_redis_py_failures.py"),
                 str(cluster.first.port), "--no-streams", *compat.TAGS],
                stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as writer:
            try:
                upgrade_all(upgrade, slots, args.level)
                output = writer.communicate(timeout=WRITER_SECONDS_MAX)[0].decode()
            finally:
                writer.kill()
        if writer.returncode != 0:
            raise SmokeError(f"the client that wrote meanwhile has failed:\n{output}")
        expect(output, r"(?m)^\d{3,} acknowledged")
        print(f"a client wrote meanwhile: {output.splitlines()[-1]}")


def main() -> None:
    """Runs one upgrade, which utils/test counts as one check."""
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("old")
    parser.add_argument("new")
    parser.add_argument("--defaults", action="store_true")
    parser.add_argument("--level", type=int, choices=(0, 9, 14), default=0)
    parser.add_argument("--full-stop", action="store_true")
    try:
        run(parser.parse_args())
    except SmokeError as error:
        sys.exit(f"FAILED: {error}")
    print("upgraded; nothing that was acknowledged is lost")
    print("1 passed, 0 failed")


if __name__ == "__main__":
    main()
