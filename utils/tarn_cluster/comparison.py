"""Compares two clusters while clients write to the source, so that a difference is found before the switch.

A key that differs may only have changed between the two reads. It becomes a suspect, and is read again after the target
has caught up. Keys that change all the time are compared in the pause, as far as its time allows.
"""

from __future__ import annotations

import time
from typing import Dict, Iterable, List, NamedTuple, Optional, Tuple

from .copier import Copier, TryAgain
from .fingerprint import Fingerprint, read_fingerprints
from .link import NodeError
from .node import count_text, info_lines, printable
from .server_move import can_follow
from .side import BATCH_KEYS, Batch, Side, Tick

ROUNDS = 3
PAUSED_BATCH_KEYS = 10


class Place(NamedTuple):
    """A key of the source."""

    node_id: str
    database: int
    key: bytes


Differences = Dict[Place, Tuple[Fingerprint, Fingerprint]]      # of the source and of the target


def _difference_text(differences: Differences) -> str:
    """Names the first key that differs, and how."""
    place, (old, new) = next(iter(differences.items()))
    aspect = next(name for name, one, other in zip(("type", "expiry", "length", "content"), old, new) if one != other)
    return (f"The copy differs from the source in {count_text(len(differences), 'key')}: '{printable(place.key)}' "
            + ("is missing" if new.kind == b"none" else f"has a different {aspect}"))


def _lasting_keys(side: Side) -> int:
    """Counts the keys without an expiry. The two clusters need not remove expired keys at the same moment."""
    infos = side.each(side.primaries, lambda node: side.info(node, "keyspace"))
    return sum(int(row["keys"]) - int(row["expires"]) for info in infos for row in info_lines(info, "db"))


class Comparison:
    """First compare_serving(), then compare_paused() in each pause."""

    def __init__(self, copier: Copier, sample: Optional[int]) -> None:
        self._copier = copier
        self._source, self._target = copier.source, copier.target
        self._sample = sample
        self._suspects: List[Place] = []
        self._cleared = 0       # so many suspects were equal in a pause
        self.count = 0

    def compare_serving(self, tick: Tick) -> None:
        """Compares all keys or the sample, and then the suspects."""
        first: Differences = {}
        for batch in self._source.scan(self._sample):
            first.update(self._compare([batch], True, tick))
            self.count += len(batch.keys)
        last = steady = first
        for _ in range(ROUNDS):
            self._copier.catch_up(tick)
            last = self._compare(self._batches(last), True, tick)
            steady = {place: pair for place, pair in steady.items() if last.get(place) == pair}
        # The pause is too short for large values. A small one, such as a lock, may repeat its states by chance.
        large = {place: pair for place, pair in steady.items() if pair[0].is_large}
        if large:
            raise NodeError(_difference_text(large))
        self._suspects = sorted(last, key=lambda place: place not in steady)

    def compare_paused(self, seconds: float, tick: Tick) -> None:
        """Compares suspects for about so long, and the numbers of keys. The target has caught up. After a difference,
        the next call begins with the same keys."""
        until = time.monotonic() + seconds
        while self._cleared < len(self._suspects):
            places = self._suspects[self._cleared:self._cleared + PAUSED_BATCH_KEYS]
            differences = self._compare(self._batches(places), False, tick)
            # A key may expire between the two reads, but only once.
            differences = self._compare(self._batches(differences), False, tick)
            if differences:
                raise TryAgain(_difference_text(differences))
            self._cleared += len(places)
            if time.monotonic() > until:
                break
        old, new = _lasting_keys(self._source), _lasting_keys(self._target)
        if old != new:
            raise TryAgain(f"The copy has {count_text(new, 'key')} without an expiry, but the source has {old:,}")

    def result_text(self) -> str:
        """Tells what was compared."""
        left = len(self._suspects) - self._cleared
        return (f"Compared {count_text(self.count - left, 'key')}: no differences."
                + (f" {left:,} more changed too often to be compared." if left else ""))

    def _batches(self, places: Iterable[Place]) -> List[Batch]:
        """Groups keys for pipelines."""
        groups: Dict[Tuple[str, int], List[bytes]] = {}
        for place in places:
            groups.setdefault((place.node_id, place.database), []).append(place.key)
        return [Batch(self._source.cluster.nodes[node_id], database, keys[at:at + BATCH_KEYS])
                for (node_id, database), keys in groups.items() for at in range(0, len(keys), BATCH_KEYS)]

    def _compare(self, batches: List[Batch], reads_large: bool, tick: Tick) -> Differences:
        """Reads keys in both clusters."""
        differences: Differences = {}
        for batch in batches:
            depth = reads_large, can_follow(batch.node.info)
            for part in self._target.route(batch):
                tick()
                old = read_fingerprints(self._source.wire(batch.node, batch.database), part.keys, *depth)
                new = read_fingerprints(self._target.wire(part.node, part.database), part.keys, *depth)
                differences.update({Place(batch.node.id, batch.database, key): (one, other)
                                    for key, one, other in zip(part.keys, old, new) if one != other})
        return differences
