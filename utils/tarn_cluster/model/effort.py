"""How much there is to do, and about how long it takes.

The time depends on the machines, the network and what clients do meanwhile. So a short measurement tells how
fast the cluster answers now, and the figures below tell how its answers compare with moving data.
"""

from __future__ import annotations

import time
from typing import Iterable, NamedTuple, Sequence

from ..connection.link import Link, NodeError
from .node import count_text
from .slots import Move

# What moving costs, in times of one answered ECHO of 1 KiB in a pipeline.
ECHOES_PER_SLOT = 75.0
ECHOES_PER_KEY = 5.0
ECHOES_PER_BYTE = 5.0 / 1024
# The same for an atomic move, where slots cost nothing.
ATOMIC_ECHOES_PER_KEY = 0.5
ATOMIC_ECHOES_PER_BYTE = 1.0 / 1024
PROBE_ECHOES = 500
PROBE_ROUNDS = 3
PROBE_TEXT = b"x" * 1024


class Amount(NamedTuple):
    """A part of the work, or all of it."""

    slots: int = 0
    keys: int = 0
    bytes: float = 0

    @property
    def echoes(self) -> float:
        """How much work it is."""
        return self.slots * ECHOES_PER_SLOT + self.keys * ECHOES_PER_KEY + self.bytes * ECHOES_PER_BYTE


def amount_of(moves: Iterable[Move], keys: Sequence[int], sizes: Sequence[float]) -> Amount:
    """What these moves bring elsewhere; keys and bytes are of each slot."""
    slots = [slot for move in moves for slot in move.slots]
    return Amount(len(slots), sum(keys[slot] for slot in slots), sum(sizes[slot] for slot in slots))


def measure_echo(link: Link) -> float:
    """The seconds that a node takes for one ECHO of 1 KiB in a pipeline; 0 if it does not tell."""
    best = float("inf")
    try:
        for _ in range(PROBE_ROUNDS):
            started = time.monotonic()
            link.ask_each([("ECHO", PROBE_TEXT)] * PROBE_ECHOES)
            best = min(best, time.monotonic() - started)
    except NodeError:
        return 0
    return best / PROBE_ECHOES


def size_text(count: float) -> str:
    """Bytes as people read them."""
    for unit in ("B", "KiB", "MiB", "GiB"):
        if count < 1024:
            return f"{count:.0f} {unit}" if unit == "B" or count >= 100 else f"{count:.1f} {unit}"
        count /= 1024
    return f"{count:.1f} TiB"


def time_text(seconds: float) -> str:
    """A time as people say it: 5 s, 3 min, 2.5 h."""
    if seconds < 100:
        return f"{max(seconds, 1):.0f} s"
    return f"{seconds / 60:.0f} min" if seconds < 6000 else f"{seconds / 3600:.1f} h"


def plan_text(total: Amount, echo_seconds: float, is_atomic: bool = False) -> str:
    """How much moves, and about how long that takes."""
    text = f"{count_text(total.keys, 'key')}, about {size_text(total.bytes)}"
    if total.slots:
        text = f"{count_text(total.slots, 'slot')}, {text}"
    if not echo_seconds:
        return text
    echoes = total.keys * ATOMIC_ECHOES_PER_KEY + total.bytes * ATOMIC_ECHOES_PER_BYTE if is_atomic else total.echoes
    return f"{text}; estimated time: {time_text(echoes * echo_seconds)}"


def progress_text(total: Amount, done: Amount, seconds: float) -> str:
    """How far it is, how fast, and how long the rest takes at this speed."""
    parts = []
    if total.slots:
        parts.append(f"{done.slots:,} of {count_text(total.slots, 'slot')}")
    if total.keys:
        parts.append(f"{count_text(done.keys, 'key')}, {done.keys / seconds:,.0f} keys/s")
    if total.bytes or done.bytes or not parts:
        parts.append(f"{size_text(done.bytes)}, {size_text(done.bytes / seconds)}/s")
    if 0 < done.echoes < total.echoes:
        parts.append(f"{time_text(seconds * (total.echoes / done.echoes - 1))} left")
    return ", ".join(parts)
