"""The servers whose past is asked for, and their clocks. A server without a cluster is one shard with all slots."""

from __future__ import annotations

import time
from contextlib import closing, suppress
from typing import AbstractSet, Callable, Dict, List, NamedTuple, Sequence

from ...connection.link import Access, Address, Link, NodeError
from ...model.cluster import Cluster, read_cluster
from ...model.node import FORMER_COUNT, Node, check_port, parse_info
from ...model.slots import SLOTS
from .undo_job import UndoJobs
from .undo_logs import former_shards, widest

CHAIN_MAX = 8                   # replicas of replicas
APART_MS_MAX = 100              # harmless between the clocks of two nodes ...
AHEAD_MS_MAX = 1000             # ... and between a node's and this machine's
CLOCK_SAMPLES = 4
JOIN_SECONDS_MAX = 10           # how long a run waits for a node that copies its data
JOIN_PAUSE_SECONDS = 0.2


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

    def logs_of(self, primary: Node) -> List[Node]:
        """The one or two members whose logs have all the past of a primary's shard; the newest log comes first."""
        return widest([primary, *(node for node in self.cluster.nodes.values() if node.primary_id == primary.id)])

    def former_logs(self) -> List[List[Node]]:
        """The same for each shard that nodes have left."""
        return list(filter(None, map(widest, former_shards(self.cluster.nodes.values()))))

    def logs(self) -> List[List[Node]]:
        """The same for all shards, present and former, that have a past."""
        return [*filter(None, map(self.logs_of, self.primaries)), *self.former_logs()]

    def wait_for_joiners(self, say: Callable[[str], None]) -> None:
        """Waits a little for replicas that copy their data. A node that was just drained is one, and cannot read its
        former log meanwhile."""
        for turn in range(int(JOIN_SECONDS_MAX / JOIN_PAUSE_SECONDS)):
            primaries = {node.id for node in self.primaries if not node.failed and FORMER_COUNT in node.info}
            joiners = [node for node in self.cluster.nodes.values() if node.primary_id in primaries and not node.failed
                       and not node.is_standby and (node.is_loading or node.info.get("master_link_status") != "up")]
            if self.is_single or not joiners:
                return
            if turn == 0:
                say(f"Waiting up to {JOIN_SECONDS_MAX} s for {joiners[0].address} to start replicating from its primary.")
            time.sleep(JOIN_PAUSE_SECONDS)
            self.cluster = self._read(self._seeds[0], self.cluster.access)

    def primary_of(self, name: str) -> Node:
        """The primary of the shard that has the named node."""
        node = self.cluster.find(name)
        return self.cluster.nodes.get(node.primary_id, node)

    def read_again(self) -> None:
        """Asks another node each time, since a node that is cut off does not learn of a failover."""
        failure = NodeError("no node is reachable")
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
                return Cluster({member.id: member for member in (node, *_read_replicas(node, access))}, access)
            replica, address = address, Address(info["master_host"], int(info["master_port"]))
            try:
                info = read_info(address, access)
            except NodeError as error:
                raise NodeError(f"{replica} is a replica of {address}, and {error}") from None
        raise NodeError(f"the replication chain at {address} is too long to follow: specify the primary with --node")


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


def _read_replicas(primary: Node, access: Access) -> List[Node]:
    """The replicas of a server without a cluster, unless the server has all of its undo window itself."""
    replicas = []
    if primary.number("tarn_undo_reach_seconds") < primary.number("tarn_undo_window_seconds"):
        for line in primary.lines("slave"):
            address = Address(line["ip"], int(line["port"]))
            with suppress(NodeError):
                info = read_info(address, access) if address.port else {}
                if info.get("master_link_status") == "up" and info.get("master_replid") == primary.info["master_replid"]:
                    replicas.append(Node(str(address), address, 0, frozenset(), primary.id, (), {}, {}, info=info))
    return replicas


def _check_successor(before: Node, after: Node) -> None:
    """REPLICAOF can point a server to one with other data, which an undo must not touch."""
    if after.address != before.address and before.info.get("master_replid") not in (
            after.info.get("master_replid"), after.info.get("master_replid2")):
        raise NodeError(f"the primary is now {after.address}, which does not share the replication history of "
                        f"{before.address}")


def why_unfit(node: Node) -> str:
    """Why the node cannot run UNDO now; empty if it can."""
    if node.failed:
        return node.problem or f"{node.address} has failed"
    if not node.is_tarn:
        program = "Valkey" if "valkey_version" in node.info else "redis-server"
        return f"{node.address} is {program}: point-in-time recovery requires Tarn"
    if node.is_loading:
        return f"{node.address} is loading its data"
    if node.is_outdated:
        return f"{node.address} runs a version of Tarn before 0.5.0: use the tools of that version, or upgrade it first"
    return ""


def check_fit(nodes: Sequence[Node]) -> None:
    """Raises an error for the first node that cannot run UNDO."""
    for node in nodes:
        if why_unfit(node):
            raise NodeError(why_unfit(node))


def check_keeps_newer(nodes: Sequence[Node]) -> None:
    """Raises an error for the first node that cannot tell which keys were written since a moment."""
    for node in nodes:
        if node.info.get("aof_enabled") == "0":
            raise NodeError(f"keeping later writes needs appendonly yes on {node.address}")


def no_past_text(node: Node) -> str:
    """The sentence about a node that can rebuild no moment at all."""
    return f"{node.address} has no history for point-in-time recovery" + (
        ", which needs appendonly yes" if node.info.get("aof_enabled") == "0" else "")


class Clock(NamedTuple):
    """A node's answer to TIME. The answer takes a while, so its lead over our clock is known within bounds."""

    address: Address
    now_ms: int
    ahead_ms_min: float
    ahead_ms_max: float

    def lead_ms(self, other: Clock) -> int:
        """How far this clock is ahead of the other one; 0 unless they certainly differ."""
        least_ms, most_ms = self.ahead_ms_min - other.ahead_ms_max, self.ahead_ms_max - other.ahead_ms_min
        return 0 if least_ms <= 0 <= most_ms else round((least_ms + most_ms) / 2)


def read_clocks(jobs: UndoJobs, nodes: Sequence[Node]) -> List[Clock]:
    """The clocks of these nodes, each from the fastest of a few round trips."""
    def sample(link: Link) -> Clock:
        asked_ms = time.time() * 1000
        seconds, microseconds = link.ask("TIME")
        answered_ms = time.time() * 1000
        now_ms = int(seconds) * 1000 + int(microseconds) / 1000
        return Clock(link.address, int(now_ms), now_ms - answered_ms, now_ms - asked_ms)

    def read(node: Node) -> Clock:
        with closing(Link(node.address, jobs.access)) as link:
            samples = [sample(link) for _ in range(CLOCK_SAMPLES)]
        return min(samples, key=lambda clock: clock.ahead_ms_max - clock.ahead_ms_min)._replace(now_ms=samples[-1].now_ms)
    return jobs.all(read, nodes)


def clock_warnings(clocks: Sequence[Clock]) -> List[str]:
    """Sentences about clocks that certainly differ by more than is harmless."""
    fast = max(clocks, key=lambda clock: clock.ahead_ms_min)
    slow = min(clocks, key=lambda clock: clock.ahead_ms_max)
    found = []
    if (apart_ms := fast.ahead_ms_min - slow.ahead_ms_max) > APART_MS_MAX:
        found.append(f"Warning: the clock on {fast.address} is {apart_ms / 1000:.1f} s ahead of the clock on "
                     f"{slow.address}. Their timestamps differ by the same amount.")
    off_ms, clock, side = max((fast.ahead_ms_min, fast, "ahead of"), (-slow.ahead_ms_max, slow, "behind"))
    if off_ms > AHEAD_MS_MAX:
        found.append(f"Warning: the clock on {clock.address} is {off_ms / 1000:.1f} s {side} this machine's. All times "
                     "refer to the server clocks.")
    return found
