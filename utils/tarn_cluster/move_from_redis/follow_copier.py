"""From Redis to Tarn: each Tarn primary gets the slots of one primary of Redis, and follows that primary."""

from __future__ import annotations

import time
from typing import Dict, List, Set

from ..connection.link import NodeError, Word
from ..model.node import Node, count_text, owners_of, ranges_of, read_nodes
from .copier import Copier
from .server import REPLAY_OPTIONS, check_same_options, is_local
from .side import Side, Tick, wait_for

DOWN_SECONDS_MAX = 5.0      # a link that has failed for so long ends the run


def pair_primaries(sources: List[Node], targets: List[Node]) -> Dict[str, Node]:
    """Returns a source for the ID of each target that gets one. Few slots have to change their owner."""
    pairs: Dict[str, Node] = {}
    free = list(sources)
    for target in sorted(targets, key=lambda node: -len(node.slots))[:len(sources)]:
        slots = set(target.slots)
        shared = [len(slots.intersection(source.slots)) for source in free]
        pairs[target.id] = free.pop(shared.index(max(shared)))
    return pairs


class FollowCopier(Copier):
    """The data goes from server to server, by CLUSTER FOLLOW."""

    def __init__(self, source: Side, target: Side) -> None:
        super().__init__(source, target)
        self._pairs = pair_primaries(source.primaries, [shard[0] for shard in target.cluster.shards])
        self._followers = [node for node in target.nodes if node.id in self._pairs]
        self._down_since: Dict[str, float] = {}

    def check(self) -> None:
        wanted = len(self.source.primaries)
        if not len(self.target.primaries) <= wanted <= len(self._pairs):
            raise NodeError(f"Redis has {count_text(wanted, 'shard')}, but Tarn has {len(self.target.cluster.shards)}. "
                            "Create the Tarn cluster with the same number of shards, and resize it after the migration")
        for node in self._followers:
            source = self._pairs[node.id]
            if is_local(source.address) and not is_local(node.address):
                raise NodeError(f"{node.address} cannot reach a primary that announces itself as {source.address}")
            check_same_options(self.source.server(source), self.target.server(node), REPLAY_OPTIONS)

    def plan_lines(self) -> List[str]:
        lines = []
        for node in self._followers:
            source = self._pairs[node.id]
            gained = len(set(source.slots) - set(node.slots))
            scope = "all databases" if self.source.cluster.is_single else count_text(len(source.slots), "slot")
            lines.append(f"{node.address} replicates from {source.address}: {scope}, {count_text(source.keys, 'key')}"
                         + (f". {gained:,} of these slots are reassigned to it first." if gained else "."))
        return lines

    def copy(self, tick: Tick) -> None:
        access = self.source.cluster.access
        options: List[Word] = ["TLS"] if access.tls else []
        if access.password:
            options += ["AUTH", access.user or "default", access.password]
        for node in self._followers:
            self.target.link(node).ask("CLUSTER", "FOLLOW", *self._pairs[node.id].address, *options)
        self._arrange_slots()
        self.catch_up(tick)

    def _arrange_slots(self) -> None:
        """Gives each follower the slots of its source. The copy deletes the keys of the former slots."""
        wanted = {node.id: self._pairs[node.id].slots for node in self._followers}
        for node in self._followers:
            self._change_slots(node, "DELSLOTSRANGE", set(node.slots) - set(wanted[node.id]))
        for node in self._followers:
            gained = set(wanted[node.id]) - set(node.slots)
            self._wait_until_free(node, gained)
            self._change_slots(node, "ADDSLOTSRANGE", gained)
        self.target.set_slots(wanted)

    def _wait_until_free(self, node: Node, slots: Set[int]) -> None:
        """Waits until the node has learned that the slots have no owner. ADDSLOTSRANGE reports a failure."""
        until = time.monotonic() + DOWN_SECONDS_MAX

        def is_over() -> bool:
            owners = owners_of(read_nodes(self.target.link(node)))
            return not any(owners[slot] for slot in slots) or time.monotonic() > until
        wait_for(is_over, lambda: None)

    def _change_slots(self, node: Node, subcommand: str, slots: Set[int]) -> None:
        """Adds or deletes slots, if there are any."""
        if slots:
            self.target.link(node).ask("CLUSTER", subcommand, *(slot for ends in ranges_of(slots) for slot in ends))

    def catch_up(self, tick: Tick) -> None:
        offsets = self.source.offsets()

        def has_all(node: Node) -> bool:
            return self._applied_offset(node) >= offsets[self._pairs[node.id].id]
        wait_for(lambda: all(self.target.each(self._followers, has_all)), tick)

    def _applied_offset(self, node: Node) -> int:
        """Returns how far the node has applied its source's stream, or -1 while the link is not up."""
        info, source = self.target.info(node, "replication"), self._pairs[node.id].address
        if (info.get("tarn_follow_host"), info.get("tarn_follow_port")) != (source.host, str(source.port)):
            raise NodeError(f"{node.address} is no longer replicating from {source}, possibly because of a failover")
        if info["tarn_follow_status"] == "up":
            self._down_since.pop(node.id, None)
            return int(info["tarn_follow_offset"])
        now = time.monotonic()
        if (info["tarn_follow_status"] == "down" and info["tarn_follow_error"]
                and now - self._down_since.setdefault(node.id, now) > DOWN_SECONDS_MAX):
            raise NodeError(f"{node.address} cannot replicate from {source}: {info['tarn_follow_error']}")
        return -1

    def end(self) -> None:
        self.target.each(self._followers, lambda node: self.target.link(node).ask("CLUSTER", "FOLLOW", "NO", "ONE"))
