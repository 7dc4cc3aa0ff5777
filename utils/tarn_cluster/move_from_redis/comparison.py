"""Compares the keys and functions of both sides while clients write, so that a difference is found before the switch.

A key that differs may only have changed between the two reads. It becomes a suspect, and is read again after the target
has caught up. Keys that change all the time are compared in the pause, as far as its time allows.
"""

from __future__ import annotations

import time
from typing import Callable, Dict, Iterable, List, NamedTuple, Optional, Tuple

from ..connection.link import NodeError, RefusedError
from ..model.libraries import Libraries, count_functions, differences as library_differences, libraries_of
from ..model.node import count_text, info_lines, printable
from .cluster_fit import check_libraries
from .copier import TryAgain
from .fingerprint import Fingerprint, read_fingerprints
from .server import can_follow
from .side import BATCH_KEYS, Batch, Side, Tick
from .skipping import Skipping

SAMPLE_KEYS = 100_000   # of each shard; this process compares far more slowly than the servers copy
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


def _libraries(side: Side) -> Dict[str, Optional[Libraries]]:
    """Returns the libraries of each primary, by its ID."""
    return dict(side.each(side.primaries, lambda node: (node.id, libraries_of(side.link(node)))))


class Comparison:
    """First compare_serving(), then compare_paused() in each pause."""

    def __init__(self, source: Side, target: Side, catch_up: Callable[[Tick], None], sample: Optional[int],
                 skipping: Optional[Skipping] = None) -> None:
        """`catch_up` returns when the target has all writes that the source had at the call."""
        self._source, self._target = source, target
        self._catch_up = catch_up
        self._sample = sample
        self._skipping = skipping or Skipping()
        self._lasting_skipped = 0       # unsupported keys without an expiry, before the first pause
        self._suspects: List[Place] = []
        self._cleared = 0       # so many suspects were equal in a pause
        self._functions_text = self._skipped_text = ""      # sentences of the result
        self.count = 0

    def compare_serving(self, tick: Tick, needs_keys: bool = True) -> None:
        """Compares the functions, all keys or the sample, and then the suspects. Without `needs_keys`, a forbidden
        read only ends the sample early."""
        # A lasting difference is reported without a pause. A library that was just loaded arrives within the rounds.
        for left in reversed(range(ROUNDS)):
            self._catch_up(tick)
            if not (problem := self._compare_libraries()):
                break
            if not left:
                raise NodeError(problem)
        first: Differences = {}
        try:
            for batch in self._source.scan(self._sample):
                first.update(self._compare([batch], True, tick))
                self.count += len(batch.keys)
        except RefusedError as error:
            if needs_keys or not error.is_forbidden:
                raise NodeError(f"Cannot verify the copy: {error}. With --sample 0, keys are only counted") from None
            self._skipped_text = f"\nWarning: the remaining keys were only counted, because {error}."
        last = steady = first
        for _ in range(ROUNDS if first else 0):
            self._catch_up(tick)
            last = self._compare(self._batches(last), True, tick)
            steady = {place: pair for place, pair in steady.items() if last.get(place) == pair}
        # The pause is too short for large values. A small one, such as a lock, may repeat its states by chance.
        large = {place: pair for place, pair in steady.items() if pair[0].is_large}
        if large:
            raise NodeError(_difference_text(large))
        self._suspects = sorted(last, key=lambda place: place not in steady)
        self._lasting_skipped = self._skipping.count_lasting(self._source, tick)

    def compare_paused(self, seconds: float, tick: Tick) -> None:
        """Compares suspects for about so long, the numbers of keys, and the functions. The target has caught up. After
        a difference, the next call begins with the same keys."""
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
        old, new = _lasting_keys(self._source) - self._lasting_skipped, _lasting_keys(self._target)
        if old != new:
            raise TryAgain(f"The copy has {count_text(new, 'key')} without an expiry, but the source has {old:,}"
                           + (" supported ones, unless clients have created or deleted skipped keys meanwhile"
                              if self._skipping.is_wanted else ""))
        check_libraries(self._source, self._target)
        if problem := self._compare_libraries():
            raise TryAgain(problem)

    def _compare_libraries(self) -> str:
        """Describes a difference, if there is one. Each primary needs the libraries of its slots' previous owners."""
        old, new = _libraries(self._source), _libraries(self._target)
        self._functions_text = " The functions are equal too." if any(old.values()) else ""
        for source_id, target_id in sorted(filter(all, set(zip(self._source.cluster.owners, self._target.cluster.owners)))):
            source, target = self._source.cluster.nodes[source_id], self._target.cluster.nodes[target_id]
            wanted, found = old[source_id], new[target_id]
            if wanted is None or found is None:
                self._functions_text = ("\nWarning: the functions were only counted, because "
                                        f"{(source if wanted is None else target).address} does not allow FUNCTION LIST.")
                missing = count_functions(self._source.link(source)) - count_functions(self._target.link(target))
                problems = [f"it lacks {count_text(missing, 'function')}"] if missing > 0 else []
            else:
                problems = library_differences(wanted, found)
            if problems:
                return (f"The copy on {target.address} differs from the source: {', '.join(problems)}. See its server "
                        "log for the cause")
        return ""

    def result_text(self) -> str:
        """Tells what was compared, and what could not be."""
        left = len(self._suspects) - self._cleared
        return (f"Compared {count_text(self.count - left, 'key')}: no differences."
                + (f" {left:,} more changed too often to be compared." if left else "")
                + self._functions_text + self._skipped_text)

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
                for key, one, other in zip(part.keys, old, new):
                    if one.kind in self._skipping.types and other.kind == b"none":
                        self.count -= 1     # A skipped key is not compared.
                    elif one != other:
                        differences[Place(batch.node.id, batch.database, key)] = one, other
        return differences
