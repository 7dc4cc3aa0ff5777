"""What cluster_move.py needs of a way to carry the data: follow_copier.py to Tarn, key_copier.py back to Redis
Cluster, and replica_copier.py back to a single Redis."""

from __future__ import annotations

import abc
from typing import List

from ..model.node import count_text
from .side import Side, Tick


class TryAgain(Exception):
    """This pause cannot end with the switch, but a later one may. The text gives the reason."""


class Copier(abc.ABC):
    """Keeps the target equal to the source while clients write to the source."""

    def __init__(self, source: Side, target: Side) -> None:
        self.source, self.target = source, target

    @abc.abstractmethod
    def check(self) -> None:
        """Refuses clusters that do not fit."""

    @abc.abstractmethod
    def plan_lines(self) -> List[str]:
        """Tells how the data will travel."""

    @abc.abstractmethod
    def copy(self, tick: Tick) -> None:
        """Replaces the target's data. The target is fenced."""

    def progress_text(self) -> str:
        """Reports the progress of copy()."""
        keys = sum(sum(found.values()) for found in self.target.each(self.target.primaries, self.target.databases))
        return f"{count_text(keys, 'key')} copied"

    @abc.abstractmethod
    def catch_up(self, tick: Tick) -> None:
        """Returns when the target's primaries have all writes that the source had at the call."""

    def pause(self, pause_ms: int, _tick: Tick) -> None:
        """Makes the source's writes wait."""
        self.source.ask_primaries("CLIENT", "PAUSE", pause_ms, "WRITE")

    def confirm(self, tick: Tick) -> None:
        """Makes sure that the target lacks no write. Both clusters are fenced."""
        self.catch_up(tick)

    @abc.abstractmethod
    def end(self) -> None:
        """Stops the copying, if it runs."""
