"""The labels that people see, here and in the web UI: a letter for each shard, and the name of each node in cluster-peers.

The servers report both in INFO labels. Connections, JSON fields and suggested commands keep using addresses, because a name
may not resolve on this machine.
"""

from __future__ import annotations

import itertools
import re
import string
from typing import Dict, Iterable, Iterator, List, Mapping, Sequence

from .node import Node

# An IPv4 or IPv6 address or a host name, with a port. Some texts of the server put an IPv6 address in brackets.
ADDRESS = re.compile(r"(?<![\w.:/-])(?:\[[\da-fA-F:.]+\]|[\w.:-]+):\d+(?![\w-]|[.:]\w)")
# The rest of a line stays as it is from here on: a command from suggest(), or the keys of a script.
VERBATIM = re.compile(r"tarn-cluster (?=.* --node )|redis-cli |; sample keys: ")


def _rows(node: Node) -> Dict[str, Dict[str, str]]:
    """Returns the labels that a node knows, by node ID."""
    return {row["id"]: row for row in node.lines("tarn_label")}


def assign_names(nodes: Mapping[str, Node]) -> None:
    """Sets the name of each node that some node's cluster-peers lists. The lists differ while a cluster grows.
    A fenced node that was asked directly keeps that address: it may be a clone, whose name leads to the original."""
    for witness in nodes.values():
        for node_id, row in _rows(witness).items():
            node = nodes.get(node_id)
            if row.get("name") and node and not (node.fence and "myself" in node.flags):
                node.name = row["name"]


def _alphabet() -> Iterator[str]:
    """Yields A to Z, then AA and so on."""
    for length in itertools.count(1):
        yield from map("".join, itertools.product(string.ascii_uppercase, repeat=length))


def letter_rank(letter: str) -> int:
    """Returns 0 for A, and 26 for AA."""
    return sum((ord(sign) - ord("A") + 1) * 26 ** place for place, sign in enumerate(reversed(letter))) - 1


def lettered(shards: Sequence[List[Node]]) -> Dict[str, List[Node]]:
    """Returns the shards by their letters, in alphabetical order.

    Only nodes with a web UI remember letters, and they agree on the oldest set. Without such a node, the letters come from
    the newest topology. A shard that is missing there gets the first free letter, as do the shards of other servers."""
    witnesses = [node for shard in shards for node in shard if "tarn_letters_since_ms" in node.info]
    witness = min(witnesses, default=None, key=lambda node: (
        node.number("tarn_letters_since_ms") or float("inf"), -node.number("tarn_cluster_topology_index")))
    rows = _rows(witness) if witness else {}
    found = {rows[shard[0].id]["shard"]: shard for shard in shards if shard[0].id in rows}
    known = {shard[0].id for shard in found.values()}
    free = (letter for letter in _alphabet() if letter not in found)
    for shard in shards:
        if shard[0].id not in known:
            found[next(free)] = shard
    return dict(sorted(found.items(), key=lambda item: letter_rank(item[0])))


class Names:
    """Replaces the addresses in a sentence with names."""

    def __init__(self, nodes: Iterable[Node] = ()) -> None:
        labels: Dict[str, str] = {}
        for node in nodes:
            address = str(node.address)
            # A new node can receive the IP address of a failed one. Such an address is ambiguous, and stays.
            labels[address] = node.label if labels.get(address, node.label) == node.label else address
        self._labels = {address: label for address, label in labels.items() if label != address}

    def _label(self, match: re.Match[str]) -> str:
        return self._labels.get(match[0].replace("[", "").replace("]", ""), match[0])

    def __call__(self, text: str) -> str:
        """Returns the text with names, except in suggested commands and in keys."""
        lines = []
        for line in text.split("\n"):
            end = verbatim.start() if (verbatim := VERBATIM.search(line)) else len(line)
            lines.append(ADDRESS.sub(self._label, line[:end]) + line[end:])
        return "\n".join(lines)
