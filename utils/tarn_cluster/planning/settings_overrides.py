"""Reads the users and options that a cluster stores as overrides, and the nodes' own settings that they hide."""

from __future__ import annotations

import os
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from typing import Any, Dict, FrozenSet, List, NamedTuple, Optional, Sequence, Tuple

from ..connection.link import NodeError
from ..model.cluster import READERS, Cluster
from ..model.node import Node, count_of, named, parse_info
from ..model.settings import OPTION, USER, Setting, Variant, override_text
from .quorums import attainable_quorum

Command = Sequence[str]


class Override(NamedTuple):
    """One row of ACL OVERRIDES or CONFIG OVERRIDES."""

    value: Optional[str]        # None: the user is deleted
    hidden: Optional[str]       # the node's own value. None: the node does not define the user


class NodeOverrides(NamedTuple):
    """The overrides as one node reports them."""

    node: Node
    info: Dict[str, str]                    # CLUSTER INFO
    rows: Dict[str, Dict[str, Override]]    # by kind and name
    shared_options: FrozenSet[str]          # the options that can have an override


def _rows(answer: Any) -> Dict[str, Override]:
    """Parses a list of overrides. An error reply counts as an empty list."""
    return {os.fsdecode(row[0]): Override(*map(override_text, row[1:3]))
            for row in (answer if isinstance(answer, list) else ())}


def _read_node(cluster: Cluster, node: Node) -> Optional[NodeOverrides]:
    """Returns None if the node is unreachable, has not joined yet, or has never used overrides."""
    try:
        with closing(cluster.link(node)) as link:
            info = parse_info(link.text("CLUSTER", "INFO"))
            if "cluster_shared_config" not in info or info.get("cluster_peers_state") == "waiting":
                return None
            users, options, shared = map(_rows, link.ask_each(
                [("ACL", "OVERRIDES"), ("CONFIG", "OVERRIDES"), ("CONFIG", "OVERRIDES", "ALL")]))
    except NodeError:
        return None
    return NodeOverrides(node, info, {USER: users, OPTION: options}, frozenset(shared))


class Overrides:
    """The overrides of a cluster. There are none on other servers."""

    def __init__(self, cluster: Cluster) -> None:
        nodes = sorted((node for node in cluster.nodes.values()
                        if not node.problem and node.is_tarn and node.info.get("cluster_enabled") == "1"),
                       key=lambda node: node.address)
        with ThreadPoolExecutor(READERS) as readers:
            reports = [report for report in readers.map(lambda node: _read_node(cluster, node), nodes) if report]
        # The first node is the one best able to commit a change.
        self._reports = sorted(reports, reverse=True, key=lambda report: (
            bool(report.node.info.get("tarn_cluster_leader")), int(report.info["cluster_overrides_version"])))

    @property
    def nodes(self) -> List[Node]:
        """The nodes that can reset an override, best first."""
        return [report.node for report in self._reports]

    @property
    def writers(self) -> List[Node]:
        """The nodes with cluster-shared-config, best first."""
        return [report.node for report in self._reports if report.info["cluster_shared_config"] == "yes"]

    @property
    def ignoring(self) -> List[Node]:
        """The nodes that run with cluster-ignore-overrides."""
        return [report.node for report in self._reports if report.info["cluster_overrides_ignored"] == "1"]

    def names(self, kind: str) -> List[str]:
        """Returns the names of the users or options that have an override."""
        return sorted(self._reports[0].rows[kind]) if self._reports else []

    def rows(self, kind: str, name: str) -> List[Override]:
        """Returns the override of a setting as each node reports it."""
        return [report.rows[kind][name] for report in self._reports if name in report.rows[kind]]

    def hidden_values(self, kind: str, name: str) -> Dict[str, str]:
        """Returns the nodes' own values that an override hides, by node ID."""
        rows = {report.node.id: report.rows[kind].get(name) for report in self._reports}
        return {node_id: row.hidden for node_id, row in rows.items() if row and row.hidden is not None}

    def lines(self, kind: str, name: str) -> List[str]:
        """Describes the override of a setting and what it hides, without passwords or hashes."""
        if not self._reports or name not in self._reports[0].rows[kind]:
            return []
        override = Variant(self._reports[0].rows[kind][name].value, [])
        setting = Setting(kind, name, [override])
        hidden: Dict[str, Variant] = {}
        for report in self._reports:
            value = report.rows[kind].get(name, Override(None, None)).hidden
            if value is not None:
                hidden.setdefault(value, Variant(value, [])).nodes.append(report.node)
        return [f"    cluster override: {'deleted' if override.value is None else setting.text_of(override)}",
                *(f"    hides the configuration of {named(node.label for node in variant.nodes)}: "
                  f"{setting.text_of(variant)}" for variant in hidden.values())]

    def split(self, commands: Sequence[Command]) -> Tuple[List[Command], List[Command]]:
        """Splits ACL SETUSER, ACL DELUSER and CONFIG SET commands into those that commit overrides on one of the
        writers, and those that must run on each node."""
        if not self.writers:
            return [], list(commands)
        shared: List[Command] = []
        local: List[Command] = []
        for container, action, *words in commands:
            if container == "ACL":
                shared.append(("ACL", "OVERRIDE", "SET" if action == "SETUSER" else "DELETE", *words))
                continue
            if not self._reports[0].shared_options:
                raise NodeError(f"{self.nodes[0].address} rejected CONFIG OVERRIDES: specify another user with --user")
            parts: Dict[bool, List[str]] = {True: [], False: []}
            for name, value in zip(words[::2], words[1::2]):
                # A node of an earlier version ignores the override of an option that it does not share.
                is_shared = [name.lower() in report.shared_options for report in self._reports if report.shared_options]
                for part in {is_shared[0], all(is_shared)}:
                    parts[part] += name, value
            if parts[True]:
                shared.append(("CONFIG", "OVERRIDE", "SET", *parts[True]))
            if parts[False]:
                local.append(("CONFIG", "SET", *parts[False]))
        return shared, local


def lowered_quorum_notes(cluster: Cluster) -> List[str]:
    """Describes quorums that an override has lowered, as `recover` does, although all shards have enough nodes again."""
    if not any(node.number("cluster_overrides_version") for node in cluster.nodes.values()):
        return []
    overrides, notes = Overrides(cluster), []
    copies = attainable_quorum(cluster)
    for option, limit in (("write-quorum", copies), ("min-replicas-to-write", copies - 1)):
        rows = overrides.rows(OPTION, option)
        configured = max((count_of(row.hidden or 0) for row in rows), default=0)
        if rows and count_of(rows[0].value or 0) < configured <= limit:
            notes.append(f"Note: an override lowers {option} from {configured} to {rows[0].value}, although every shard has "
                         f"enough nodes. Unless this is intended, run: {cluster.suggest('config', 'reset', option)}")
    return notes
