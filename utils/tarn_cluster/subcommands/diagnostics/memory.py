"""The subcommand `memory`: merges the MEMORY PATTERNS reports of all nodes.

Keys are counted on one node of each shard. Requests are counted on all nodes, because replicas serve reads."""

from __future__ import annotations

import argparse
import json
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import asdict, dataclass, field
from typing import Any, Dict, Iterable, List, Optional, Sequence, Tuple

from ...command_line import Parser, checked
from ...connection.link import NodeError, Refusal
from ...model.cluster import READERS, Cluster
from ...model.effort import size_text
from ...model.index_info import read_indexes
from ...model.key_file import key_text
from ...model.labels import Names
from ...model.memory_patterns import ANSWER_SECONDS_MAX, read_patterns
from ...model.node import Node, count_text, named_fields
from ...model.single_server import read_servers
from ..common.arguments import add_node_options, connect, parse_count
from ..common.screen import new_console

LARGEST_KEYS_SHOWN = 10
NOTABLE_SHARE = 0.01
SAVABLE_BYTES_MIN = 1 << 20     # dictionaries would use up a smaller saving
LOW_HIT_RATIO = 0.2
MIB = 1 << 20
WORD_COLUMNS = ("type", "TTL", "node", "pattern", "key", "index")


@dataclass
class Group:  # pylint: disable=too-many-instance-attributes
    """The keys of one pattern, or of all unnamed ones. The field names are those of --json."""

    db: Optional[int] = None
    pattern: Optional[str] = None
    types: List[str] = field(default_factory=list)
    keys: int = 0
    bytes: int = 0
    disk_bytes: int = 0
    saved_bytes: int = 0        # by value-compression
    savable_bytes: int = 0      # an estimate for the values that are not compressed
    keys_without_ttl: int = 0
    requests_per_second: float = 0
    hits_per_second: float = 0
    misses_per_second: float = 0

    def add(self, other: Group) -> None:
        """Adds the other group's types and amounts."""
        self.types = sorted({*self.types, *other.types})
        self.keys += other.keys
        self.bytes += other.bytes
        self.disk_bytes += other.disk_bytes
        self.saved_bytes += other.saved_bytes
        self.savable_bytes += other.savable_bytes
        self.keys_without_ttl += other.keys_without_ttl
        self.requests_per_second += other.requests_per_second
        self.hits_per_second += other.hits_per_second
        self.misses_per_second += other.misses_per_second

    @property
    def hit_ratio(self) -> Optional[float]:
        """The share of reads that found their key, or None without reads."""
        reads = self.hits_per_second + self.misses_per_second
        return self.hits_per_second / reads if reads else None

    def as_json(self) -> Dict[str, Any]:
        """Returns the group's object in --json."""
        return {**asdict(self), "hit_ratio": self.hit_ratio}


def _sum(groups: Iterable[Group]) -> Group:
    total = Group()
    for group in groups:
        total.add(group)
    return total


@dataclass
class Report:  # pylint: disable=too-many-instance-attributes
    """The merged replies."""

    groups: Dict[Tuple[int, str], Group] = field(default_factory=dict)
    other: Group = field(default_factory=Group)
    largest: List[Dict[str, Any]] = field(default_factory=list)
    indexes: List[Dict[str, Any]] = field(default_factory=list)
    problems: List[str] = field(default_factory=list)
    names: Names = Names()
    is_exact: bool = True
    seconds: int = 0    # 0: no node has replied

    def add(self, node: Node, reply: Dict[str, Any], counts_keys: bool) -> None:
        """Adds a node's requests, and optionally its keys."""
        seconds = reply["seconds"]
        self.seconds = max(self.seconds, seconds)
        for row in map(named_fields, [*reply["patterns"], reply["other"]]):
            part = Group(requests_per_second=row["requests"] / seconds, hits_per_second=row["hits"] / seconds,
                         misses_per_second=row["misses"] / seconds)
            if counts_keys:
                part.add(Group(types=[name.decode() for name in row["types"]], keys=row["keys"], bytes=row["bytes"],
                               disk_bytes=row["disk-bytes"], keys_without_ttl=row["keys-without-ttl"],
                               saved_bytes=row.get("saved-bytes", 0), savable_bytes=row.get("savable-bytes", 0)))
            if "pattern" not in row:
                self.other.add(part)
            elif part.keys or part.requests_per_second:
                name = row["db"], key_text(row["pattern"])
                self.groups.setdefault(name, Group(*name)).add(part)
        if counts_keys:
            self.is_exact &= bool(reply["exact"])
            self.largest += [{"db": row["db"], "key": None if row["key"] is None else key_text(row["key"]),
                              "truncated": bool(row["truncated"]), "type": row["type"].decode(), "bytes": row["bytes"],
                              "disk_bytes": row["disk-bytes"], "has_ttl": bool(row["has-ttl"]), "node": str(node.address)}
                             for row in map(named_fields, reply["largest"])]
            self.largest.sort(key=lambda key: -key["bytes"] - key["disk_bytes"])

    @property
    def patterns(self) -> List[Group]:
        """The named groups, the largest first."""
        return sorted(self.groups.values(), key=lambda group: (-group.bytes, -group.requests_per_second))

    @property
    def total(self) -> Group:
        """The sum of all groups."""
        return _sum([*self.groups.values(), self.other])


def _add_indexes(report: Report, cluster: Cluster) -> None:
    """Adds the search indexes, the largest first. One node answers FT.INFO for all shards."""
    node = next((node for node in cluster.nodes.values() if node.slots and not node.problem), None)
    if node is None:
        return
    try:
        with closing(cluster.link(node, ANSWER_SECONDS_MAX)) as link:
            for database, name, reply in read_indexes(link):
                if isinstance(reply, Refusal):
                    raise NodeError(f"{node.address} rejected FT.INFO: {reply}")
                info = named_fields(reply)
                report.indexes.append({"db": database, "index": key_text(name), "documents": int(info["num_docs"]),
                                       "bytes": round(float(info["total_index_memory_sz_mb"]) * MIB),
                                       "vector_bytes": round(float(info["vector_index_sz_mb"]) * MIB)})
    except NodeError as error:
        report.problems.append(f"{str(error).rstrip('.')}. Search indexes are missing from this report.")
    report.indexes.sort(key=lambda index: -index["bytes"])


def read_report(cluster: Cluster) -> Report:
    """Asks all nodes at once. If a primary does not reply, its keys are counted on a replica."""
    with ThreadPoolExecutor(READERS) as readers:
        replies = dict(zip(cluster.nodes, readers.map(lambda node: read_patterns(cluster, node), cluster.nodes.values())))
    report = Report(names=Names(cluster.nodes.values()))
    for shard in cluster.shards:
        counted = next((node for node in shard if not isinstance(replies[node.id], str)), None)
        for node in shard:
            reply = replies[node.id]
            if isinstance(reply, str):
                missing = "keys and requests" if node.slots and not counted else "requests"
                source = f" Its keys were counted on the replica {counted.address}, which may lag." if node.slots and counted else ""
                report.problems.append(f"{reply.rstrip('.')}. Its {missing} are not included.{source}")
            else:
                report.add(node, reply, node is counted)
    if not report.seconds:
        raise NodeError("\n".join(map(str, replies.values())))
    _add_indexes(report, cluster)
    return report


def _percent(part: float, whole: float) -> str:
    return f"{part / whole:.0%}" if whole else "-"


def _rate(per_second: float) -> str:
    return f"{per_second:,.0f}" if per_second >= 10 else f"{per_second:.2g}"


def _table(rows: Sequence[Dict[str, str]], hidden: Sequence[str]) -> List[str]:
    """Aligns rows under their column names. Names come last, so that a narrow terminal truncates nothing."""
    if not rows:
        return []
    names = [name for name in rows[0] if name not in hidden]
    rows = [dict(zip(names, names)), *rows]
    widths = {name: max(len(row[name]) for row in rows) for name in names}
    return ["", *("  ".join(row[name].ljust(widths[name]) if name in WORD_COLUMNS else row[name].rjust(widths[name])
                            for name in names).rstrip() for row in rows)]


def _group_row(group: Group, total: Group, is_exact: bool) -> Dict[str, str]:
    """Formats a group. Hits show that it has keys, even if the sample has none of them."""
    keys = f"{group.keys:,}" if group.keys or is_exact or not group.hits_per_second else "few"
    return {"memory": size_text(group.bytes), "share": _percent(group.bytes, total.bytes),
            "on disk": size_text(group.disk_bytes), "saved": size_text(group.saved_bytes),
            "savable": _percent(group.savable_bytes, group.bytes), "keys": keys,
            "no TTL": _percent(group.keys_without_ttl, group.keys), "requests/s": _rate(group.requests_per_second),
            "hit ratio": _percent(group.hits_per_second, group.hits_per_second + group.misses_per_second),
            "type": "mixed" if len(group.types) > 2 else ",".join(group.types) or "-",
            "db": "" if group.db is None else str(group.db), "pattern": group.pattern or "(other)"}


def _key_row(key: Dict[str, Any], names: Names) -> Dict[str, str]:
    """Formats one of the largest keys."""
    return {"memory": size_text(key["bytes"]), "on disk": size_text(key["disk_bytes"]), "type": key["type"],
            "TTL": "yes" if key["has_ttl"] else "no", "node": names(key["node"]), "db": str(key["db"]),
            "key": key["key"] + "..." * key["truncated"] if key["key"] else "(not permitted)"}


def _index_lines(indexes: Sequence[Dict[str, Any]], top: int) -> List[str]:
    """Shows the `top` largest search indexes."""
    if not indexes:
        return []
    rows = [{"memory": size_text(index["bytes"]), "vectors": size_text(index["vector_bytes"]),
             "documents": f"{index['documents']:,}", "db": str(index["db"]), "index": index["index"]} for index in indexes[:top]]
    return ["", f"Search indexes use another {size_text(sum(index['bytes'] for index in indexes))}:", *_table(rows, ())[1:],
            *([f"Use --top {len(indexes)} to show all indexes."] if len(indexes) > top else [])]


def report_lines(report: Report, top: int, is_single: bool) -> List[str]:
    """Shows the `top` largest patterns, and all others with a notable share of the requests, misses or disk space."""
    total, shown, rest = report.total, [], _sum([report.other])
    for rank, group in enumerate(report.patterns):
        if rank < top or any(getattr(group, name) > NOTABLE_SHARE * getattr(total, name)
                             for name in ("requests_per_second", "misses_per_second", "disk_bytes")):
            shown.append(group)
        else:
            rest.add(group)
    hidden = ["on disk"] * (not total.disk_bytes) + ["saved"] * (not total.saved_bytes) + ["node"] * is_single
    if total.savable_bytes < max(SAVABLE_BYTES_MIN, NOTABLE_SHARE * total.bytes):
        hidden.append("savable")
    lines = [f"{'' if report.is_exact else 'About '}{count_text(total.keys, 'key')}, {size_text(total.bytes)} in memory"
             + (f" and {size_text(total.disk_bytes)} on disk" if total.disk_bytes else "")
             + f". Requests are averaged over {count_text(report.seconds, 'second')}."]
    if total.saved_bytes:
        lines.append(f"Value compression saves {size_text(total.saved_bytes)}.")
    if "savable" not in hidden:
        lines.append(f"Near maxmemory, value-compression could save about {size_text(total.savable_bytes)}"
                     f"{' more' if total.saved_bytes else ''} ({_percent(total.savable_bytes, total.bytes)}).")
    lines += _table([_group_row(group, total, report.is_exact) for group in (*shown, rest)
                     if group.keys or group.requests_per_second], hidden)
    if omitted := len(report.patterns) - len(shown):
        lines.append(f"(other) includes {count_text(omitted, 'more pattern')}: use --top {len(report.patterns)} to show all.")
    if report.other.keys or report.other.requests_per_second:
        lines.append("(other) includes patterns that are too small to list, or that this user may not see.")
    useless = [f"Low hit ratio: {group.pattern} in database {group.db} has {group.hit_ratio:.0%} hits, and causes "
               f"{_percent(group.misses_per_second, total.misses_per_second)} of all misses."
               for group in sorted(shown, key=lambda group: -group.misses_per_second)
               if group.misses_per_second > NOTABLE_SHARE * total.requests_per_second and (group.hit_ratio or 0) < LOW_HIT_RATIO]
    if useless:
        lines += ["", *useless]
    lines += _index_lines(report.indexes, top)
    if report.largest:
        lines += ["", "Largest keys:", *_table([_key_row(key, report.names) for key in report.largest[:LARGEST_KEYS_SHOWN]],
                                               hidden)[1:]]
    return [*lines, "", *map(report.names, report.problems)] if report.problems else lines


def add_options(parser: Parser, _verb: str) -> None:
    """Adds the options of the subcommand."""
    add_node_options(parser)
    parser.add_argument("--top", type=checked(parse_count), default=20, metavar="N",
                        help="show the N largest patterns, in addition to the busiest ones (default: 20)")
    parser.add_argument("--json", action="store_true", help="print all patterns as JSON")


def execute(parser: Parser, args: argparse.Namespace) -> int:
    """Prints the report. Returns 1 if a node is missing from it."""
    access, console = connect(parser, args), new_console()
    cluster = read_servers(args.node, access, counts_slots=False)
    report = read_report(cluster)
    if args.json:
        print(json.dumps({"exact": report.is_exact, "seconds": report.seconds, "total": report.total.as_json(),
                          "patterns": [group.as_json() for group in report.patterns], "other": report.other.as_json(),
                          "largest": report.largest, "indexes": report.indexes, "problems": report.problems},
                         indent=2), flush=True)
    else:
        console.print("\n".join(report_lines(report, args.top, cluster.is_single)), soft_wrap=True)
    return 1 if report.problems else 0
