"""Whether a node has the disk and the memory to be a primary. Replicas ignore maxmemory, and idle ones do not use their
disk, so a healthy replica proves neither."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from typing import Iterable, Iterator, Optional

from ..connection.link import NodeError
from .capacity import (Fit, Policy, capacity_consequence, capacity_judge, capacity_of, compression_slack_bytes, is_smaller,
                       stored_bytes)
from .cluster import READERS, Cluster
from .effort import size_text
from .node import Node

SAVE_ERROR = "error saving the cluster node config: "
TIMEOUT_ERROR = "The disk is not responding"
WAL_BYTES_MIN = 64 << 20        # as in the health warning disk_low
MEMORY_PART_MAX = 0.9


def check_disks(cluster: Cluster, nodes: Iterable[Node], is_emergency: bool = False) -> None:
    """Lets the running nodes write a test file, and sets their `disk_error`. In an
    emergency, slow disks pass if no node has a better one."""
    def check(node: Node) -> None:
        with closing(cluster.link(node)) as link, suppress(NodeError):
            node.disk_error = str(link.ask_each([("CLUSTER", "SAVECONFIG")])[0]).partition(SAVE_ERROR)[2]
    running = [node for node in nodes if node.info and not node.problem]
    with ThreadPoolExecutor(READERS) as readers:
        list(readers.map(check, running))
    if is_emergency and all(node.disk_error for node in running):
        for node in running:
            node.disk_error = "" if node.disk_error == TIMEOUT_ERROR else node.disk_error


def disk_problem(node: Node) -> str:
    """Says why the node cannot write, or returns an empty string."""
    reason = node.disk_error
    if not reason and node.number("tarn_log_is_at_max"):
        reason = "the disk is full, or the append-only log has reached log-size-max"
    if not reason and node.info.get("aof_last_write_status", "ok") != "ok":
        reason = "the last write to the append-only log failed"
    return reason and f"{node.address} cannot write to its disk ({reason})"


def write_problem(primary: Node) -> str:
    """Says why a primary rejects writes for lack of disk or memory, or returns an empty string."""
    capacity = capacity_of(primary)
    is_over = capacity_judge(capacity, 0).fit != Fit.FITS
    if is_over and capacity.policy == Policy.REJECTS and primary.info.get("tarn_cold_status") != "ok":
        return f"{primary.address} uses more memory than its maxmemory of {size_text(capacity.limit_bytes)}"
    return disk_problem(primary)


def memory_shortage(node: Node, primary: Optional[Node] = None) -> str:
    """Says why a replica's maxmemory is too low, or returns an empty string. A cache is meant to be full, so a nearly
    full node counts only if its limit is lower than that of the primary."""
    capacity = capacity_of(node)
    used, limit = capacity.used_bytes, capacity.limit_bytes
    is_undersized = primary is not None and is_smaller(capacity, capacity_of(primary)) and node.info.get("tarn_cold_status") != "ok"
    # A node compresses only as much as it must, so it is nearly full even if much more would fit.
    used_max = limit + compression_slack_bytes(capacity) if capacity.compresses and node.saved_bytes else limit * MEMORY_PART_MAX
    if capacity_judge(capacity, 0).fit != Fit.EXCEEDED and not (is_undersized and 0 < used_max < used):
        return ""
    return (f"{node.address} lacks memory: it uses {size_text(used)}, and its maxmemory is {size_text(limit)}. As a primary, "
            f"it would {'soon ' if used <= limit else ''}{capacity_consequence(capacity)}"
            + (". Unlike its primary, it has no value-compression"
               if primary and primary.saved_bytes and not node.number("tarn_compression_enabled") else ""))


def shortages(node: Node, primary: Node) -> Iterator[str]:
    """Describes each resource that the replica lacks to replace the primary."""
    if text := memory_shortage(node, primary):
        yield text
    if node.warns("container_memory") or node.warns("container_unguarded"):
        yield f"{node.address} is close to the memory limit of its cgroup, {size_text(node.number('tarn_memory_limit'))}"
    if node.info.get("tarn_cold_status") in ("share_full", "disk_full", "write_error"):
        yield f"{node.address} cannot move more values to disk: its tiered storage is full or failing"
    free = int(node.info.get("tarn_disk_free_bytes", -1))
    needed = WAL_BYTES_MIN + stored_bytes(capacity_of(node)) + node.saved_bytes
    saves = node.number("aof_enabled") or (node.options or {}).get("save")
    if text := disk_problem(node):
        yield text
    elif node.info.get("rdb_last_bgsave_status", "ok") != "ok":
        yield f"{node.address} could not write its last snapshot to disk, and may reject writes"
    elif saves and 0 <= free < needed - node.number("tarn_undo_disk_bytes"):
        yield f"{node.address} lacks disk space: {size_text(free)} is free, but its WAL and a snapshot may need {size_text(needed)}"
