"""Reports nodes without value-compression that have or receive data which another node keeps compressed."""

from __future__ import annotations

from typing import Iterable, Iterator, List, Sequence, Tuple

from ...model.capacity import Capacity, capacity_judge, capacity_of, stored_bytes
from ...model.cluster import Cluster
from ...model.effort import size_text
from ...model.node import Node, named
from ...model.slots import Move
from .trouble import Finding, Trouble

OPTION = "value-compression"
ENABLED = "tarn_compression_enabled"


def lacks_compression(node: Node) -> bool:
    """Whether the option is known to be off or unsupported. A joining node has the options that it will be given."""
    if node.options:
        return node.options.get(OPTION) != "yes"
    return "used_memory" in node.info and not node.number(ENABLED)


def target_warnings(source: str, saved_bytes: int, targets: Iterable[Node]) -> List[str]:
    """Returns a plan's warning if the source has compressed data, and a target will not compress it."""
    lacking = [node.address for node in targets if lacks_compression(node)]
    if not saved_bytes or not lacking:
        return []
    return [f"Warning: {OPTION} saves {size_text(saved_bytes)} on {source}, but is off or unsupported on {named(lacking)}. "
            "Enable it there first, or make sure that the uncompressed data fits in memory."]


def copy_warnings(source: Node, *targets: Node) -> List[str]:
    """Like target_warnings(), for the data of one node."""
    return target_warnings(str(source.address), source.saved_bytes, targets)


def move_warnings(cluster: Cluster, moves: Sequence[Move]) -> Iterator[str]:
    """Yields the warnings for slot migrations. The replicas of a target receive the data too."""
    for source in sorted({move.source for move in moves}):
        targets = {move.target for move in moves if move.source == source}
        yield from copy_warnings(cluster.nodes[source],
                                 *(node for node in cluster.nodes.values() if (node.primary_id or node.id) in targets))


def _plain_replicas(cluster: Cluster) -> Iterator[Tuple[Node, bool]]:
    """Yields each replica without the option whose primary has compressed data, and whether the data fits there."""
    for primary, *replicas in cluster.shards:
        for node in filter(lacks_compression, replicas if primary.saved_bytes else []):
            limit = node.number("maxmemory") or node.number("tarn_memory_limit")
            # A complete copy shows the real size.
            model = node if node.info.get("master_link_status") == "up" and not node.number("evicted_keys") else primary
            verdict = capacity_judge(Capacity(limit), stored_bytes(capacity_of(model)) + model.saved_bytes)
            yield node, verdict.excess_bytes <= node.number("tarn_cold_share_bytes")


def compression_notes(cluster: Cluster) -> Iterator[str]:
    """Yields the notes of `check` about nodes without the option that need more memory than they seem to."""
    yield from (f"Note: {node.address} has no {OPTION}, so it needs more memory than its primary."
                for node, fits in _plain_replicas(cluster) if fits)
    yield from (f"Note: {OPTION} is off on {node.address}, but some values are still compressed. After a restart, "
                f"they need {size_text(node.saved_bytes)} more. Raise maxmemory first, or enable the option again."
                for node in cluster.nodes.values() if node.saved_bytes and not node.number(ENABLED))


def of_compression(cluster: Cluster) -> Iterator[Finding]:
    """Replicas, also in a standby site, that have too little memory for the uncompressed data of their primary."""
    for node, fits in _plain_replicas(cluster):
        if not fits:
            yield Finding(Trouble.COMPRESSION_MISSING,
                          f"{node.address} has no {OPTION}, and too little memory for its primary's data",
                          cluster.suggest("config", "set", OPTION, "yes") if ENABLED in node.info else "raise its maxmemory")
