"""The version and commit of these tools, and of the nodes of a cluster."""

from __future__ import annotations

from typing import Dict, List

from .cluster import Cluster
from .node import Node, named


def version_of(node: Node) -> str:
    """Returns the node's program and version. Backup manifests and `status --json` contain this text."""
    if "tarn_version" in node.info:
        return f"Tarn {node.info['tarn_version']}"
    return f"Redis {node.info.get('redis_version', '?')}"


def _nodes_by_build(cluster: Cluster) -> Dict[str, List[Node]]:
    """Groups the reachable nodes by version and commit."""
    groups: Dict[str, List[Node]] = {}
    for node in cluster.nodes.values():
        if node.info:
            commit = node.info.get("tarn_commit")
            groups.setdefault(version_of(node) + (f" (commit {commit})" if commit else ""), []).append(node)
    return groups


def version_notes(cluster: Cluster) -> List[str]:
    """Returns a note if the nodes run different builds. This is normal during an upgrade, so it is not a finding."""
    if outdated := [node.address for node in cluster.nodes.values() if node.is_outdated]:
        return [f"Warning: these tools and current nodes do not support Tarn before 0.5.0, which runs on {named(outdated)}. "
                "Upgrade all nodes to 0.5.0 first, or stop and upgrade all at once."]
    groups = _nodes_by_build(cluster)
    if len(groups) < 2:
        return []
    builds = "; ".join(f"{build} on {named(node.address for node in groups[build])}" for build in sorted(groups))
    return [f"Note: the nodes have different versions: {builds}. Upgrade the older nodes to finish the upgrade."]


def version_lines(cluster: Cluster) -> List[str]:
    """Returns what `status` prints about versions."""
    return version_notes(cluster) or [f"Version: {build}" for build in _nodes_by_build(cluster)]
