"""Tests whether the target of a restore can decode values, without storing them.

RESTORE with an expiration time in the past decodes its payload and discards it. Without REPLACE, it never changes an
existing key."""

from __future__ import annotations

import itertools
import secrets
from contextlib import closing
from typing import List, Sequence

from ...connection.link import DatabaseLink, NodeError, Refusal
from ...model.cluster import Cluster
from ...model.node import Node, printable
from ...model.slots import ANCHOR, slot_of
from .rdb_batches import Sample
from .restore import PATIENCE_SECONDS

# Other errors, such as NOPERM, OOM or MOVED, say nothing about the value.
FORMAT_ERRORS = ("Bad data format", "DUMP payload")


class Probe:
    """Asks one primary of each server version. Failed checks raise NodeError."""

    def __init__(self, cluster: Cluster) -> None:
        primaries = [node for node in cluster.nodes.values() if node.slots]
        is_unsharded = not cluster.is_sharded(0)    # then only the anchor's primary serves the probes
        versions = {tuple(node.info.get(name) for name in ("redis_version", "tarn_version", "tarn_commit")): node
                    for node in primaries if not is_unsharded or ANCHOR in node.slots}
        self._links = [(DatabaseLink(node.address, cluster.access, 0, PATIENCE_SECONDS, is_unsharded=is_unsharded),
                        _unused_key(node)) for node in versions.values()]
        self._limits: List[int] = []
        for node in primaries:
            with closing(cluster.link(node)) as link:
                reply = link.ask_each([("CONFIG", "GET", "proto-max-bulk-len")])[0]
            if isinstance(reply, list) and reply:
                self._limits.append(int(reply[1]))

    def check_size(self, path: str, size_bytes: int) -> None:
        """Fails if a payload of this size is too large for every primary."""
        if self._limits and size_bytes > max(self._limits):
            raise NodeError(f"{path} has a value of {size_bytes:,} bytes: raise proto-max-bulk-len on the target")

    def check_values(self, path: str, samples: Sequence[Sample]) -> None:
        """Fails if the target cannot decode one of these values."""
        self.check_size(path, max((len(sample.payload) for sample in samples), default=0))
        for link, key in self._links:
            replies = link.ask_each([("RESTORE", key, 1, sample.payload, "ABSTTL") for sample in samples])
            for sample, reply in zip(samples, replies):
                if isinstance(reply, Refusal) and str(reply).startswith(FORMAT_ERRORS):
                    name = printable(sample.key)
                    hint = ". The target may lack this data type or encoding: Redis 7 needs a module for JSON, for example"
                    raise NodeError(f"{link.address} cannot decode the key {name} in {path}: "
                                    + str(reply).replace(key, name) + hint)

    def close(self) -> None:
        """Closes the connections."""
        for link, _ in self._links:
            link.close()


def _unused_key(node: Node) -> str:
    """Returns a random key in one of the node's slots."""
    slots, prefix = set(node.slots), f"tarn-probe:{secrets.token_hex(8)}:"
    return next(key for number in itertools.count() if slot_of((key := f"{prefix}{number}").encode()) in slots)
