"""The servers whose past is asked for, and their clocks. A server without a cluster is one shard with all slots."""

from __future__ import annotations

import time
from typing import AbstractSet, Dict, List, NamedTuple, Sequence

from .cluster import Cluster, read_cluster
from .link import Access, Address, Link, NodeError
from .node import Node, check_port, parse_info
from .plan import SLOTS
from .undo_job import UndoJobs

EARLIEST = "tarn_undo_earliest_ms"
CHAIN_MAX = 8                   # replicas of replicas
APART_MS_MAX = 100              # harmless between the clocks of two nodes ...
AHEAD_MS_MAX = 1000             # ... and between a node's and this machine's
FENCE_MS_MAX = 2000             # how long a run waits for the slowest clock


class Shards:
    """The nodes as they were read last."""

    def __init__(self, seed: Address, access: Access) -> None:
        self._seeds = [seed]
        info = read_info(seed, access)
        self.is_single = info.get("cluster_enabled") != "1"
        self.cluster = self._read(seed, access)
        self._seeds += [node.address for node in self.cluster.nodes.values() if node.address != seed]

    @property
    def primaries(self) -> List[Node]:
        """All primaries, also those without slots."""
        return [shard[0] for shard in self.cluster.shards]

    def owners(self, slots: AbstractSet[int]) -> List[Node]:
        """The primaries that own some of these slots."""
        return [node for node in self.primaries if not slots.isdisjoint(node.slots)]

    def primary_of(self, name: str) -> Node:
        """The primary of the shard that has the named node."""
        node = self.cluster.find(name)
        return self.cluster.nodes.get(node.primary_id, node)

    def read_again(self) -> None:
        """Asks another node each time, since a node that is cut off does not learn of a failover."""
        failure = NodeError("no node answers")
        for _ in range(len(self._seeds)):
            self._seeds.append(self._seeds.pop(0))
            try:
                cluster = self._read(self._seeds[0], self.cluster.access)
                if self.is_single:
                    _check_successor(self.primaries[0], cluster.shards[0][0])
                self.cluster = cluster
                return
            except NodeError as error:
                failure = error
        raise failure

    def _read(self, address: Address, access: Access) -> Cluster:
        if not self.is_single:
            return read_cluster(address, access, counts_slots=False)
        info = read_info(address, access)
        for _ in range(CHAIN_MAX):
            if "master_host" not in info:
                node = Node("-", address, 0, frozenset(), "", tuple(range(SLOTS)), {}, {}, info=info)
                return Cluster({node.id: node}, access)
            replica, address = address, Address(info["master_host"], int(info["master_port"]))
            try:
                info = read_info(address, access)
            except NodeError as error:
                raise NodeError(f"{replica} is a replica of {address}, and {error}") from None
        raise NodeError(f"{address} is a replica of replicas: name the primary with --node")


def read_info(address: Address, access: Access) -> Dict[str, str]:
    """The fields of a node's INFO. A port that hides a cluster is refused, since its node would pass for a single
    server."""
    link = Link(address, access)
    try:
        info = parse_info(link.text("INFO"))
        if info.get("cluster_enabled") != "1":
            check_port(link)
        return info
    finally:
        link.close()


def _check_successor(before: Node, after: Node) -> None:
    """REPLICAOF can point a server to one with other data, which an undo must not touch."""
    if after.address != before.address and before.info.get("master_replid") not in (
            after.info.get("master_replid"), after.info.get("master_replid2")):
        raise NodeError(f"the primary is {after.address} now, which has not taken over from {before.address}")


def why_unfit(node: Node) -> str:
    """Why the node cannot run UNDO now; empty if it can."""
    if node.failed:
        return node.problem or f"{node.address} has failed"
    if not node.is_tarn:
        program = "Valkey" if "valkey_version" in node.info else "redis-server"
        return f"{node.address} is {program}, which keeps no past: only Tarn can go back"
    if node.is_loading:
        return f"{node.address} is loading its data"
    if EARLIEST not in node.info:
        return f"{node.address} runs an older Tarn without the command UNDO: upgrade it first"
    return ""


def check_fit(nodes: Sequence[Node]) -> None:
    """Raises an error for the first node that cannot run UNDO."""
    for node in nodes:
        if why_unfit(node):
            raise NodeError(why_unfit(node))


def no_past_text(node: Node) -> str:
    """The sentence about a node that can rebuild no moment at all."""
    return f"{node.address} has no past to go back to" + (
        ": that needs appendonly yes" if node.info.get("aof_enabled") == "0" else "")


class Clock(NamedTuple):
    """A node's answer to TIME. The answer takes a while, so its lead over our clock is known within bounds."""

    address: Address
    now_ms: int
    ahead_ms_min: float
    ahead_ms_max: float


def read_clocks(jobs: UndoJobs, nodes: Sequence[Node]) -> List[Clock]:
    """The clocks of these nodes."""
    def read(node: Node) -> Clock:
        link = Link(node.address, jobs.access)
        try:
            link.ask("PING")    # to connect is no part of the round trip
            asked_ms = time.time() * 1000
            seconds, microseconds = link.ask("TIME")
            answered_ms = time.time() * 1000
        finally:
            link.close()
        now_ms = int(seconds) * 1000 + int(microseconds) / 1000
        return Clock(node.address, int(now_ms), now_ms - answered_ms, now_ms - asked_ms)
    return jobs.all(read, nodes)


def clock_warnings(clocks: Sequence[Clock]) -> List[str]:
    """Sentences about clocks that certainly differ by more than is harmless."""
    fast = max(clocks, key=lambda clock: clock.ahead_ms_min)
    slow = min(clocks, key=lambda clock: clock.ahead_ms_max)
    found = []
    if (apart_ms := fast.ahead_ms_min - slow.ahead_ms_max) > APART_MS_MAX:
        found.append(f"Warning: the clock of {fast.address} is {apart_ms / 1000:.1f} s ahead of that of {slow.address}. "
                     "Their moments differ by as much.")
    off_ms, clock, side = max((fast.ahead_ms_min, fast, "ahead of"), (-slow.ahead_ms_max, slow, "behind"))
    if off_ms > AHEAD_MS_MAX:
        found.append(f"Warning: the clock of {clock.address} is {off_ms / 1000:.1f} s {side} this machine's. "
                     "All times here are the servers'.")
    return found


def fence_ms(jobs: UndoJobs, nodes: Sequence[Node]) -> int:
    """A time that all these nodes have passed, so no later write is part of its moment. All earlier writes are,
    unless a clock is more than FENCE_MS_MAX ahead of another."""
    times = [clock.now_ms for clock in read_clocks(jobs, nodes)]
    fence = min(max(times), min(times) + FENCE_MS_MAX)
    time.sleep((fence - min(times) + 2) / 1000)
    return fence
