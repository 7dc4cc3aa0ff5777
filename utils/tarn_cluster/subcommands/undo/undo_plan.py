"""Which node has the past of each slot. That is its owner, unless the slot has moved since the moment."""

from __future__ import annotations

from typing import AbstractSet, Dict, List, NamedTuple, Sequence, Set, Tuple

from ...connection.link import NodeError
from ...model.node import Node, slot_ranges
from ...model.times import moment_text
from .undo_job import AmbiguousTime, UndoJobs
from .undo_logs import EARLIEST, FormerLog, former_logs
from .undo_notes import Goal, Moment
from .undo_shards import Shards, no_past_text, read_info, why_unfit

SLOTS_TEXT_MAX = 200
# Why slots are left.
NO_SOURCE = "no node retains their history"
NO_MARKS = "newer keys cannot be identified, because part of the WAL since the unwanted change is missing"
NO_OWNER = "they have no owner; run {} for details"
MOVING = "they are being migrated; if the migration was interrupted, run {} to finish it"


class TooEarly(NodeError):
    """A node does not reach back to the moment."""

    def __init__(self, node: Node, earliest_ms: int) -> None:
        super().__init__(no_past_text(node) if earliest_ms < 0 else
                         f"{node.address} retains history only since {moment_text(earliest_ms)}")
        self.earliest_ms = earliest_ms


class Step(NamedTuple):
    """Slots of one owner whose past one node has."""

    owner: Node
    source: Node
    moment: Moment              # at the source
    slots: Tuple[int, ...]


class Sources:
    """Asks the owners of some slots which slots they had at the moment. Other nodes are asked only for the rest: first
    the primaries, then the replicas, and then the former logs of drained nodes."""

    def __init__(self, jobs: UndoJobs, shards: Shards, goal: Goal, slots: AbstractSet[int]) -> None:
        self.slots_of: Dict[str, Set[int]] = {}     # by the ID of the source; no slot is in two
        self.missing = set(slots)
        self.failures: Dict[str, NodeError] = {}    # by the ID of the node
        self._jobs, self._shards, self._goal, self._slots = jobs, shards, goal, slots
        self._owners = shards.owners(slots)
        former: List[Node] = [*former_logs(shards.cluster.nodes.values())]
        self.logs = {**shards.cluster.nodes, **{log.id: log for log in former}}
        asked = {node.id for node in self._owners}
        others = [node for node in shards.cluster.nodes.values() if node.id not in asked]
        for nodes in (self._owners, [node for node in others if not node.primary_id and not node.is_standby],
                      [node for node in others if node.primary_id and not node.is_standby], former,
                      [node for node in others if node.primary_id and node.is_standby]):
            if self.missing:
                self._ask(nodes)

    def check(self, advises_shard: bool) -> None:
        """Raises an error if an owner has failed to find the moment. An owner that is too young does no harm if
        others have the past of all its slots, or if those slots came from a node that is gone."""
        early = []
        for node in self._owners:
            failure = self.failures.get(node.id)
            if failure and not isinstance(failure, TooEarly):
                raise failure
            if isinstance(failure, TooEarly) and self._is_to_blame(node):
                oldest = self._shards.logs_of(node)[1:]
                early.append(TooEarly(oldest[0], oldest[0].number(EARLIEST)) if oldest else failure)
        if not early:
            return
        worst = max(early, key=lambda failure: (failure.earliest_ms < 0, failure.earliest_ms))
        text = str(worst) if worst.earliest_ms < 0 else \
            f"{moment_text(self._goal.time_ms)} is too early: {worst}, which is the earliest recovery point"
        able = [str(node.address) for node in self._owners if node.id not in self.failures]
        if able and advises_shard:
            text += f". Use --shard NODE to select a single shard; these shards retain enough history: {', '.join(able)}"
        raise NodeError(text)

    def steps(self) -> Tuple[List[Step], Dict[int, str]]:
        """The work for each owner, and the slots that must be left, each with the reason."""
        cluster = self._shards.cluster
        no_owner, moving = NO_OWNER.format(cluster.suggest("check")), MOVING.format(cluster.suggest("heal"))
        left = {slot: no_owner for slot, owner in enumerate(cluster.owners) if not owner and slot in self._slots}
        left.update((slot, moving) for node in cluster.nodes.values()
                    for slot in (*node.migrating, *node.importing) if slot in self._slots)
        unasked = [failure for name, failure in self.failures.items() if not self.logs[name].primary_id
                   and not (isinstance(failure, TooEarly) and self._began_without(self.logs[name]))]
        reason = NO_SOURCE + (f" ({unasked[0]})" if unasked else "")
        left.update((slot, reason) for slot in self.missing)
        steps = []
        for owner in self._owners:
            if owner.id in self.failures and self._is_to_blame(owner):
                left.update(dict.fromkeys(self.missing.intersection(owner.slots), str(self.failures[owner.id])))
            owned = set(owner.slots).difference(left)
            for name, slots in self.slots_of.items():
                if common := owned & slots:
                    source = self.logs[name]
                    steps.append(Step(owner, source, self._goal.moment_at(source), tuple(sorted(common))))
        return sorted(steps, key=lambda step: step.source is not step.owner), left

    def _is_to_blame(self, owner: Node) -> bool:
        """Whether slots lack their past because this owner has failed to find the moment."""
        return not self.missing.isdisjoint(owner.slots) and not (self.slots_of and self._began_without(owner))

    def _began_without(self, node: Node) -> bool:
        """Whether a node's past begins after the moment, and without any of the missing slots."""
        failure = self.failures[node.id]
        if not self.missing or not isinstance(failure, TooEarly) or failure.earliest_ms < 0:
            return False
        try:
            job = self._jobs.finish(node.address, "FIND", *Goal(failure.earliest_ms).moment_at(node).words)
        except NodeError:
            return False
        return self.missing.isdisjoint(job.slots("slots"))

    def _ask(self, nodes: Sequence[Node]) -> None:
        claims = []
        for node, result in zip(nodes, self._jobs.each(self._find, nodes)):
            if isinstance(result, NodeError):
                self.failures[node.id] = result
            else:
                claims.append((node, result))
        # Clocks differ, so two nodes may claim a slot that was moving. Its owner comes first.
        for node, slots in [*((node, had.intersection(node.slots)) for node, had in claims), *claims]:
            if taken := slots & self.missing:
                self.slots_of.setdefault(node.id, set()).update(taken)
                self.missing -= taken

    def _find(self, node: Node) -> Set[int]:
        """The slots that the node had at the recovery point."""
        if why_unfit(node):
            raise NodeError(why_unfit(node))
        if node.number(EARLIEST) < 0:
            raise TooEarly(node, -1)
        moment = self._goal.moment_at(node)
        try:
            job = self._jobs.finish(node.address, "FIND", *moment.words)
        except AmbiguousTime:
            raise
        except NodeError:
            info = node.info if isinstance(node, FormerLog) else read_info(node.address, self._jobs.access)
            earliest_ms = int(info.get(EARLIEST, -1))
            if not 0 <= earliest_ms <= moment.time_ms:
                raise TooEarly(node, earliest_ms) from None
            raise
        # A replica may not have received all writes yet, and the job's offset omits late commits.
        if not node.primary_id and "+" not in self._goal.offsets:
            self._goal.found_offsets[node.id] = job.offset
        return job.slots("slots")


def slots_text(slots: Sequence[int]) -> str:
    """Slots in a sentence. A long list is cut."""
    ranges = slot_ranges(slots)
    if len(ranges) > SLOTS_TEXT_MAX:
        ranges = ranges[:SLOTS_TEXT_MAX].rpartition(",")[0] + ",..."
    return f"slot {ranges}" if len(slots) == 1 else f"{len(slots):,} slots ({ranges})"
