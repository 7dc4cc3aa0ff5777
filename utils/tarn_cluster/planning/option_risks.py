"""Warnings for the plan of new option values that lock clients out, or that give up durability. Pure functions.

capacity_plans.py judges the limits on data, and quorums.py the quorums.
"""

from __future__ import annotations

import re
from typing import Dict, Iterator, List, Mapping

from ..model.capacity import parse_limit, parse_size
from ..model.cluster import Cluster
from ..model.effort import size_text
from ..model.node import Node, named

CLIENTS_OPTION = "maxmemory-clients"
CLIENT_MEMORY_MIN = 128 << 10       # as in client_memory_limit(), src/node/worker/connection/client_eviction.c
WAL_BYTES_MIN = 1 << 20             # a lower log-size-max acts as this
PERCENT_OPTIONS = ("maxmemory", CLIENTS_OPTION, "log-size-max", "undo-window-size")     # take a size or a percentage
PLAUSIBLE_BYTES_MIN = 100_000       # a smaller size without a unit is probably a typing error
SECONDS_OF_UNIT = {"": 1, "s": 1, "m": 60, "h": 3600, "d": 86400}

Options = Mapping[str, str]


def option_risks(cluster: Cluster, options: Mapping[str, Options]) -> List[str]:
    """Returns the warnings about new option values, which are given by node ID. Nodes with the same risk share a line.
    The server rejects invalid values, so they are ignored."""
    nodes = [node for node in sorted(cluster.nodes.values(), key=lambda node: node.address) if node.id in options]
    lines = list(dict.fromkeys(line for node in nodes for line in _unit_warnings(options[node.id])))
    affected: Dict[str, List[Node]] = {}
    for node in nodes:
        for risk in (_of_client_memory, _of_connections, _of_client_buffers, _of_wal, _of_undo_window):
            for text in risk(node, options[node.id]) if node.info else ():
                affected.setdefault(text, []).append(node)
    return lines + [f"Warning: on {named(node.address for node in group)}, {text}." for text, group in affected.items()]


def _unit_warnings(options: Options) -> Iterator[str]:
    """Names the sizes that seem to lack a percent sign or a unit."""
    for name in PERCENT_OPTIONS:
        value = options.get(name, "")
        if re.fullmatch("[0-9]+", value) and 0 < int(value) < PLAUSIBLE_BYTES_MIN:
            percent = f"{value}% or " if int(value) <= 100 else ""
            yield f"Warning: {name} {value} means {value} bytes. Did you mean {percent}{value}mb?"


def _client_memory_limit(node: Node, options: Options) -> int:
    """Returns the bytes that all clients of the node may use with these options, or 0 if there is no limit."""
    text = {**(node.options or {}), **options}.get(CLIENTS_OPTION, "")
    if re.fullmatch("[0-9]+%", text):
        maxmemory = parse_limit(node, options.get("maxmemory", node.info.get("maxmemory", ""))) or 0
        return max(maxmemory * int(text[:-1]) // 100, CLIENT_MEMORY_MIN) if maxmemory and int(text[:-1]) else 0
    size = parse_size(text)
    return max(size, CLIENT_MEMORY_MIN) if size else 0


def _of_client_memory(node: Node, options: Options) -> Iterator[str]:
    """A percentage follows maxmemory, so that option can lower the limit too."""
    limit, used = _client_memory_limit(node, options), node.number("mem_clients_normal")
    if not limit or CLIENTS_OPTION not in options and limit == _client_memory_limit(node, {}):
        return
    subject = f"{CLIENTS_OPTION} will allow {size_text(limit)} for all clients together"
    if limit < used:
        yield f"{subject}, but they use {size_text(used)}. Clients will be disconnected"
    elif limit == CLIENT_MEMORY_MIN:
        yield f"{subject}, which is the minimum. All but a few small clients will be disconnected"


def _of_connections(node: Node, options: Options) -> Iterator[str]:
    """The count includes the tool's own connection, so a limit that equals it has a free place afterwards."""
    limit, count = options.get("maxclients", ""), node.number("connected_clients")
    if limit.isdecimal() and 0 < int(limit) < count:
        yield f"maxclients will be {int(limit)}, but {count} clients are connected. New connections will be rejected"


def _of_client_buffers(node: Node, options: Options) -> Iterator[str]:
    """Compares the hard limits on a single client with the largest recent buffers, which INFO does not list by class."""
    largest = node.number("client_recent_max_input_buffer")
    if 0 < (limit := parse_size(options.get("client-query-buffer-limit", "")) or 0) < largest:
        yield (f"client-query-buffer-limit will be {size_text(limit)}, but a client recently needed {size_text(largest)}. "
               "Such clients will be disconnected")
    words = options.get("client-output-buffer-limit", "").lower().split()
    for kind, hard in zip(words[::4], words[1::4]):
        needed = max(CLIENT_MEMORY_MIN, node.number("client_recent_max_output_buffer") if kind == "normal" else 0)
        if kind in ("normal", "pubsub", "replica", "slave") and 0 < (limit := parse_size(hard) or 0) < needed:
            yield (f"client-output-buffer-limit will be only {size_text(limit)} for {kind} clients. Those with more unread "
                   "output will be disconnected")


def _of_wal(node: Node, options: Options) -> Iterator[str]:
    """Describes what the node gives up with a smaller WAL, or without one."""
    limit, used = parse_size(options.get("log-size-max", "")), node.number("tarn_log_size") + node.number("tarn_undo_disk_bytes")
    if limit and max(limit, WAL_BYTES_MIN) < used:
        yield (f"log-size-max will be {size_text(limit)}, but the append-only log (WAL) already uses {size_text(used)}. "
               "Retention will be shortened, and writes may be rejected until space is freed")
    if options.get("appendonly", "").lower() == "no" and node.number("aof_enabled"):
        yield ("the append-only log (WAL) will be turned off. After a crash, a node will lack all writes since its last snapshot"
               + (". Point-in-time recovery (undo) and backup --at will stop working" if node.is_tarn else ""))


def _of_undo_window(node: Node, options: Options) -> Iterator[str]:
    """Describes the history that a shorter or smaller window deletes."""
    match = re.fullmatch("([0-9]+)([smhd]?)", options.get("undo-window", "").lower())
    before = node.number("tarn_undo_window_seconds")
    if match and node.number("aof_enabled") and (after := int(match[1]) * SECONDS_OF_UNIT[match[2]]) < before:
        yield (f"undo-window will shrink from {before} to {after} seconds. Older point-in-time recovery history will be "
               "deleted, and raising the value does not bring it back")
    limit, used = parse_size(options.get("undo-window-size", "")), node.number("tarn_undo_disk_bytes")
    if limit and limit < used:
        yield (f"undo-window-size will be {size_text(limit)}, but point-in-time recovery already uses {size_text(used)}. "
               "Older history will be deleted")
