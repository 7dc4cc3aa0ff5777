"""The lines of a migration's plan about users and options that are not copied, and that applications would notice."""

from __future__ import annotations

from typing import Dict, List

from ..model.fence import COUNT_OPTION, LAG_UNIT, Stage, stage_of
from ..model.node import Node, printable
from ..planning.check.compression import target_warnings
from .cluster_fit import missing_users
from .server import FILTER_OPTIONS
from .side import Side

# What each option affects. An option that one side does not report is not compared.
EFFECTS = {
    "maxmemory": "memory limit",
    "maxmemory-policy": "eviction",
    "notify-keyspace-events": "keyspace notifications",
    "databases": "SELECT",
    "requirepass": "authentication",
    "acl-pubsub-default": "channel permissions",
    "timeout": "idle connections",
    "maxclients": "connection limit",
    "maxmemory-clients": "client eviction",
    "client-output-buffer-limit": "slow readers and subscribers",
    "client-query-buffer-limit": "request size",
    "proto-max-bulk-len": "value size",
    "busy-reply-threshold": "BUSY errors",
    "tracking-table-max-keys": "client-side caching",
    "appendonly": "durability",
    "appendfsync": "durability",
    "save": "durability",
    "write-quorum": "durability",
    COUNT_OPTION: "NOREPLICAS errors",
    "stop-writes-on-bgsave-error": "MISCONF errors",
    "replica-read-only": "writes to replicas",
    "replica-serve-stale-data": "reads from replicas",
    "stream-idmp-duration": "idempotent XADD",
    "stream-idmp-maxsize": "idempotent XADD",
    **dict.fromkeys(FILTER_OPTIONS, "new Bloom filters"),
    "search-default-dialect": "search queries",
    "cluster-require-full-coverage": "CLUSTERDOWN errors",
    "cluster-allow-reads-when-down": "CLUSTERDOWN errors",
    "cluster-allow-pubsubshard-when-down": "CLUSTERDOWN errors",
    "cluster-preferred-endpoint-type": "redirections",
    "cluster-allow-cross-slot": "CROSSSLOT errors",
}
# How a server behaves that does not have the option.
IMPLIED = {"write-quorum": "1", "cluster-allow-cross-slot": "no"}


def settings_lines(source: Side, target: Side) -> List[str]:
    """Lists the users that the target lacks, and the options that differ."""
    users = missing_users(source, target)
    lines = [f"ACL users are not copied. These users are missing on {'' if target.cluster.is_single else 'nodes of '}"
             f"the new {target.noun}: {', '.join(users)}."] if users else []
    lines += target_warnings(f"the {source.title}", sum(node.saved_bytes for node in source.primaries), target.nodes)
    # Any replica of the target can become a primary.
    old, new = _read_options(source, source.primaries), _read_options(target, target.nodes)
    if not old or not new:
        return [*lines, f"Options are not copied, and the {(target if old else source).title} does not allow CONFIG GET. "
                "Compare at least maxmemory, maxmemory-policy and notify-keyspace-events yourself."]
    ignored = _harmless(old, new)
    if source.cluster.is_single or target.cluster.is_single:
        ignored += [name for name in EFFECTS if name.startswith("cluster-")]
    rows = [f"  {name} ({effect}): " + ("differs" if name == "requirepass" else f"{_text(old[name])} -> {_text(new[name])}")
            for name, effect in EFFECTS.items() if name in old and name in new and name not in ignored
            and old[name] != new[name]]
    if rows:
        lines += ["Options are not copied. These differences affect applications (old -> new):", *rows,
                  f"To keep an old value, set it on the new {target.noun} first."]
    return lines


def _harmless(old: Dict[str, List[str]], new: Dict[str, List[str]]) -> List[str]:
    """Returns the options whose difference would take nothing from applications."""
    names = ["appendonly", "appendfsync"] if old.get("appendonly") == ["no"] else []
    if new.get("appendonly") == ["yes"] or old.get("save") == [""]:
        names.append("save")
    return names + [name for name in ("databases", "maxclients", "write-quorum") if name in old and name in new
                    and min(map(_strength, new[name])) >= max(map(_strength, old[name]))]


def _strength(value: str) -> float:
    """Orders the values of an option. write-quorum auto is safer than 1, and less safe than 2."""
    return 1.5 if value == "auto" else int(value)


def _read_options(side: Side, nodes: List[Node]) -> Dict[str, List[str]]:
    """Returns the distinct values of each option on these nodes, or nothing if they refuse CONFIG GET."""
    replies = side.each(nodes, lambda node: side.link(node).ask_each([("CONFIG", "GET", name) for name in EFFECTS]))
    options = {name: sorted({_normalized(name, printable(reply[1])) if reply else IMPLIED[name] for reply in column
                             if isinstance(reply, list) and (reply or name in IMPLIED)})
               for name, column in zip(EFFECTS, zip(*replies))}
    return {name: values for name, values in options.items() if values}


def _normalized(name: str, value: str) -> str:
    """Returns a form of the value that is equal on all servers that treat applications alike."""
    if name == "notify-keyspace-events":
        return "".join(sorted(value))
    if name == "client-output-buffer-limit":
        classes = zip(*[iter(value.split())] * 4)
        return " ".join(word for words in classes if words[0] in ("normal", "pubsub") for word in words)
    if name == COUNT_OPTION and stage_of(int(value)) != Stage.OPEN:
        return str(int(value) % LAG_UNIT)
    return f"{float(value):.12g}" if name in FILTER_OPTIONS else value


def _text(values: List[str]) -> str:
    """Shows values as in a configuration file."""
    return " or ".join(f'"{value}"' if not value or " " in value else value for value in values)
