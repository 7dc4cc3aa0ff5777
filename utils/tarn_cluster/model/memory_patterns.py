"""Reads a node's MEMORY PATTERNS report."""

from __future__ import annotations

from contextlib import closing, suppress
from typing import Any, Dict, Optional, Union

from ..connection.link import NodeError, Refusal
from .cluster import Cluster
from .node import Node, named_fields
from .versions import version_of

ANSWER_SECONDS_MAX = 60


def read_patterns(cluster: Cluster, node: Node) -> Union[Dict[str, Any], str]:
    """Returns the node's reply, or the reason why there is none."""
    if node.problem:
        return node.problem
    try:
        with closing(cluster.link(node, ANSWER_SECONDS_MAX)) as link:
            reply = link.ask_each([("MEMORY", "PATTERNS")])[0]
    except NodeError as error:
        return str(error)
    if not isinstance(reply, Refusal):
        return named_fields(reply)
    if "unknown subcommand" in str(reply).lower():
        return f"{node.address} runs {version_of(node)}, which does not support this report: it requires Tarn"
    return f"{node.address} refused MEMORY PATTERNS: {reply}"


def read_savable_bytes(cluster: Cluster, node: Node) -> Optional[int]:
    """Returns the node's estimate of what value-compression can still save, or None if it gives none. A user who may not
    read all keys gets an estimate of 0, so 0 counts only if ACL GETUSER shows that access."""
    reply = read_patterns(cluster, node)
    rows = [] if isinstance(reply, str) else [named_fields(row) for row in (*reply["patterns"], reply["other"])]
    if not rows or "savable-bytes" not in rows[0]:
        return None
    if savable := sum(row["savable-bytes"] for row in rows):
        return int(savable)
    with closing(cluster.link(node)) as link, suppress(NodeError):
        user = named_fields(link.ask("ACL", "GETUSER", cluster.access.user or "default") or ())
        if {b"~*", b"%R~*"} & set(user.get("keys", b"").split()) and user.get("databases", b"alldbs") == b"alldbs":
            return 0
    return None
