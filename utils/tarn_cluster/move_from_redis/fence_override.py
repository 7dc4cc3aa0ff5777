"""Stores the fence of a migrated Tarn cluster as an override, so that it survives restarts without writable files."""

from __future__ import annotations

from ..connection.link import ANSWER_SECONDS_MAX, NodeError
from ..model.fence import OPTIONS, Stage, has_fence
from ..planning.settings_overrides import Overrides
from .side import Side

PAUSE_MS_MAX = int(3000 * ANSWER_SECONDS_MAX)   # outlasts the three requests of close_target()


def store_fence(source: Side) -> bool:
    """Stores the fence of a committed migration. Returns False if the cluster has no shared configuration, or fails."""
    writers = [node for node in Overrides(source.cluster).writers if source.stage(node) == Stage.MOVED]
    if not writers:
        return False
    link = source.link(writers[0])
    try:
        link.ask("CONFIG", "OVERRIDE", "SET", *link.ask("CONFIG", "GET", *OPTIONS))
    except NodeError:
        return False
    return True


def close_target(target: Side) -> None:
    """Puts the target into the stage COPYING, and removes a fence that an earlier migration has stored."""
    link = target.link(target.nodes[0])
    rows = link.ask_each([("CONFIG", "OVERRIDES")])[0] if target.nodes[0].is_tarn else None
    if not isinstance(rows, list) or not has_fence({row[0].decode(): row[1].decode(errors="replace") for row in rows}):
        target.set_stage(Stage.COPYING)
        return
    try:
        # The reset lifts the fence, so writes must wait until the new one is in place.
        target.ask_primaries("CLIENT", "PAUSE", PAUSE_MS_MAX, "WRITE")
        link.ask("CONFIG", "OVERRIDE", "RESET", *OPTIONS)
    finally:
        target.set_stage(Stage.COPYING)
        target.ask_primaries("CLIENT", "UNPAUSE")
