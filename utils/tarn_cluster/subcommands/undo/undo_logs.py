"""The logs in which a past can be: those of primaries, of replicas, and the former logs of drained nodes."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Dict, Iterable, List, Sequence, Tuple

from ...connection.link import Word
from ...model.node import Node

EARLIEST = "tarn_undo_earliest_ms"
OFFSET = "tarn_undo_offset"


@dataclass
class FormerLog(Node):
    """The log of a shard that a node has left. It passes for a node without slots, at that node's address."""

    left_ms: int = 0    # when the node left; also the log's id there
    history: str = ""   # the same for all members of the shard
    end: int = 0


def former_logs(nodes: Iterable[Node]) -> List[FormerLog]:
    """The former logs that these nodes list in INFO."""
    return [FormerLog(f"{node.id}-{line['id']}", node.address, node.bus_port, node.flags, "", (), {}, {},
                      info={**node.info, EARLIEST: line["earliest_ms"]}, name=node.name,
                      left_ms=int(line["id"]), history=line["history"], end=int(line["end"]))
            for node in nodes for line in node.lines("tarn_undo_former")]


def former_shards(nodes: Iterable[Node]) -> List[List[Node]]:
    """The former logs of these nodes, by shard. The log that ends last comes first."""
    shards: Dict[str, List[Node]] = {}
    for log in sorted(former_logs(nodes), key=lambda log: -log.end):
        shards.setdefault(log.history, []).append(log)
    return list(shards.values())


def log_words(node: Node) -> Tuple[Word, ...]:
    """The words that make a job of UNDO read this log."""
    if isinstance(node, FormerLog):
        return "FORMER", node.left_ms
    return ()


def has_past(node: Node) -> bool:
    """Whether the node can rebuild some moment now."""
    return not node.failed and not node.is_loading and EARLIEST in node.info and node.number(EARLIEST) >= 0


def widest(members: Sequence[Node]) -> List[Node]:
    """The logs that have all of a shard's past: that of the first member with a past, and that of the member which
    reaches back furthest, if that is another one."""
    able = list(filter(has_past, members))
    oldest = min(able, key=lambda node: node.number(EARLIEST), default=None)
    return able[:1] + ([oldest] if oldest and oldest is not able[0] else [])
