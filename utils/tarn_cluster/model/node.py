"""One node of a cluster, and how servers describe nodes and slots."""

from __future__ import annotations

import os
import re
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, Dict, FrozenSet, Iterable, List, NamedTuple, Optional, Sequence, Set, Tuple

from ..connection.link import Address, Link, NodeError, Refusal
from .database_set import DatabaseSet, is_sharded, sharded_in
from .health import HealthWarning, parse_health
from .jobs import Dialect, Job
from .slots import SLOTS

FORMER_COUNT = "tarn_undo_former_logs"      # an INFO field
# The options of the ports for clients that do not know clusters: plain, and with TLS.
STANDALONE = ("cluster-standalone-port", "cluster-standalone-tls-port")
SENTINEL = ("sentinel-port", "sentinel-tls-port")
NAMED_MAX = 6                   # addresses in one line
DEFAULT_SITE = "default"        # of a node without cluster-site


class Place(NamedTuple):
    """Where a node stands. An empty zone is one like others."""

    address: Address
    zone: str
    is_standby: bool = False

    @property
    def host(self) -> str:
        """Nodes of one host fail together, too."""
        return self.address.host


class Sites(NamedTuple):
    """The sites in one node's topology."""

    home: str = DEFAULT_SITE    # during a switchover, its target
    standby: str = ""           # empty if there is none
    is_switching: bool = False
    generation: int = 0         # the number of promotions

    def other(self, site: str) -> str:
        """Returns the name of the other site."""
        return self.standby if site == self.home else self.home


class UserOverride(NamedTuple):
    """A row of ACL OVERRIDES VERBOSE, without the name."""

    rules: Optional[str]        # None: the user is deleted
    own: Optional[str]          # None: the node does not define the user
    file_state: str             # of that definition, since the override was created


class PendingEdit(NamedTuple):
    """A row of CONFIG PENDING."""

    kind: str                   # option, user or file
    name: str
    state: str                  # restart, reload, acl-load, invalid, too-small or overridden


@dataclass
class Node:  # pylint: disable=too-many-instance-attributes
    """A node: its row of CLUSTER NODES, and what it answered itself."""

    id: str
    address: Address
    bus_port: int
    flags: FrozenSet[str]
    primary_id: str                 # of a replica; otherwise empty
    slots: Tuple[int, ...]
    migrating: Dict[int, str]       # slots that it gives away -> ID of the target
    importing: Dict[int, str]       # slots that it takes over -> ID of the source
    zone: str = ""
    problem: str = ""               # why it did not answer
    info: Dict[str, str] = field(default_factory=dict)
    dialect: Optional[Dialect] = None               # its commands for atomic moves
    jobs: List[Job] = field(default_factory=list)   # such moves, also the last ones that have ended
    owners: Tuple[str, ...] = ()    # the owner of each slot, as this node sees it
    # How far its clock is ahead of ours, at least and at most: an answer takes a while.
    clock_ahead_seconds: Tuple[float, float] = (0, 0)
    # Each user's rules, and all options, if read_settings() could read them. They contain secrets.
    users: Optional[Dict[str, str]] = field(default=None, repr=False)
    lost_users: Dict[str, Optional[str]] = field(default_factory=dict, repr=False)    # None: a lost deletion
    user_overrides: Dict[str, UserOverride] = field(default_factory=dict, repr=False)
    options: Optional[Dict[str, str]] = field(default=None, repr=False)
    pending_edits: List[PendingEdit] = field(default_factory=list)  # also from read_settings()
    is_connected: bool = True       # to the node that reported this row, on the cluster bus
    successor_id: str = ""          # of the node that has replaced this one at its address
    hostname: str = ""              # cluster-announce-hostname
    name: str = ""                  # its entry in cluster-peers, as HOST:PORT
    epoch: int = 0                  # the config epoch
    clone_of: str = ""              # the ID of a fenced server that answers at this node's address
    occupant: Optional[Node] = None     # a server that answers at this node's address, and knows no other nodes
    rejects_login: bool = False
    remedy: str = ""                # for `problem`, if its cause is known
    owned_keys: Dict[int, int] = field(default_factory=dict)    # by database, if INFO also counts a migration's copies
    disk_error: str = ""            # of the test write in writability.check_disks()
    site: str = DEFAULT_SITE
    # These three are known only in a cluster with two sites.
    is_standby: bool = False
    is_in_sync: bool = False
    is_complete: bool = False       # it lacks at most the latest writes of its shard

    @property
    def label(self) -> str:
        """How people know the node: by its name in cluster-peers, or else by its address."""
        return self.name or str(self.address)

    @property
    def blocks_promotion(self) -> bool:
        """The node does not answer, but may have the best copy. A promotion of its site then needs --force."""
        return bool(self.problem) and (self.is_complete or "fail" not in self.flags)

    @property
    def health(self) -> Dict[str, HealthWarning]:
        """The node's health warnings, by their codes."""
        return parse_health(self.info, self.options)

    def warns(self, code: str) -> bool:
        """Whether the node reports this health warning, such as no_majority."""
        return code in self.health

    @property
    def fence(self) -> str:
        """Why the node serves nothing although it has data, and what to do; or an empty text."""
        return warning.advice if (warning := self.health.get("fenced")) else ""

    @property
    def peers_state(self) -> str:
        """waiting, member or removed; empty without cluster-peers."""
        return self.info.get("cluster_peers_state", "")

    @property
    def waiting_for(self) -> str:
        """Why a node with cluster-peers has not joined yet. Omits a command of the server, which lacks our login options."""
        return re.sub(r"\. [^.]*run: .*", "", self.info.get("cluster_peers_waiting_for", ""))

    def number(self, name: str) -> int:
        """A field of INFO; 0 if it is missing."""
        text = self.info.get(name, "")
        return int(text) if text.lstrip("-").isdigit() else 0

    @property
    def saved_bytes(self) -> int:
        """How much larger the compressed values are without value-compression."""
        return self.number("tarn_compression_saved_bytes")

    def data_bytes(self, memory: str = "used_memory") -> int:
        """That field of INFO, as it would be without tiered storage and compression."""
        return self.number(memory) + self.number("tarn_cold_bytes") + self.saved_bytes

    def lines(self, prefix: str) -> List[Dict[str, str]]:
        """The pairs of each line of INFO whose name is the prefix and a number."""
        return info_lines(self.info, prefix)

    @property
    def ports(self) -> Dict[str, int]:
        """The open standalone and Sentinel ports, by their options."""
        return {line["name"]: int(line["port"]) for line in self.lines("listener")
                if line.get("name") in STANDALONE + SENTINEL}

    @property
    def keys(self) -> int:
        """How many it has, as INFO counts them."""
        return sum(database_keys(self.info).values())

    @property
    def sharded_databases(self) -> Optional[DatabaseSet]:
        """The databases whose keys go with their slots. The others are stored on the anchor's shard.
        None: the server has no unsharded databases."""
        return sharded_in(self.info)

    @property
    def whole_keys(self) -> Dict[int, int]:
        """The number of keys in each whole database that has some."""
        sharded = self.sharded_databases
        return {number: keys for number, keys in database_keys(self.info).items() if not is_sharded(sharded, number)}

    @property
    def is_tarn(self) -> bool:
        """It has said that it is a tarn-server."""
        return "tarn_version" in self.info

    @property
    def is_outdated(self) -> bool:
        """It runs a version of Tarn before 0.5.0, which current nodes refuse."""
        return self.info.get("tarn_version", "").startswith(("0.1.", "0.2.", "0.3.", "0.4."))

    @property
    def is_loading(self) -> bool:
        """It runs, and will serve once it has loaded its data."""
        return self.info.get("loading") == "1"

    @property
    def quorum(self) -> int:
        """How many copies of its shard have each write before it is confirmed."""
        return max(self.number("tarn_cluster_quorum"), 1)

    @property
    def knows_auto_quorum(self) -> bool:
        """It is a cluster node whose version accepts `write-quorum auto`."""
        return "tarn_cluster_quorum_is_auto" in self.info

    @property
    def place(self) -> Place:
        """Where it stands."""
        return Place(self.address, self.zone, self.is_standby)

    @property
    def failed(self) -> bool:
        """It does not answer us, or the others say that it is lost."""
        return bool(self.problem or "fail" in self.flags)


def parse_info(text: str) -> Dict[str, str]:
    """INFO as names and values."""
    return dict(line.split(":", 1) for line in text.splitlines() if ":" in line)


def info_lines(info: Dict[str, str], prefix: str) -> List[Dict[str, str]]:
    """The pairs of each numbered line of INFO, such as listener0:name=tcp,port=6379."""
    return [dict(pair.partition("=")[::2] for pair in text.split(",")) for name, text in info.items()
            if name.startswith(prefix) and name[len(prefix):].isdigit()]


def database_keys(info: Dict[str, str]) -> Dict[int, int]:
    """The number of keys in each database that INFO lists."""
    return {int(name[2:]): int(facts.split(",")[0].partition("=")[2])
            for name, facts in info.items() if name.startswith("db") and name[2:].isdigit()}


def parse_nodes(text: str, asked: Address) -> List[Node]:
    """CLUSTER NODES, without nodes that are only just met. A node that has met nobody does not know its own
    host: it is the one we asked."""
    nodes = []
    for line in text.splitlines():
        node_id, place, flags, primary_id, *rest = line.split(" ")
        if "handshake" in flags:
            continue
        place, hostname = f"{place},".split(",")[:2]
        place, _, bus_port = place.partition("@")
        host, _, port = place.rpartition(":")
        slots: List[int] = []
        migrating, importing = {}, {}
        for word in rest[4:]:
            if "->-" in word:
                migrating[int(word[1:].split("-")[0])] = word.rstrip("]").split("->-")[1]
            elif "-<-" in word:
                importing[int(word[1:].split("-")[0])] = word.rstrip("]").split("-<-")[1]
            else:
                first, _, last = word.partition("-")
                slots.extend(range(int(first), int(last or first) + 1))
        nodes.append(Node(node_id, Address(host or asked.tcp_host, int(port)), int(bus_port),
                          frozenset(flags.split(",")), primary_id if primary_id != "-" else "",
                          tuple(slots), migrating, importing, is_connected=rest[3] == "connected", hostname=hostname,
                          epoch=int(rest[2])))
    return nodes


def is_replacement(old: Node, rows: Sequence[Node], has_data: bool) -> bool:
    """Whether the server at an old node's address, whose topology is `rows`, has replaced that node. Otherwise it
    has only received the IP address, and the old node may still have its data."""
    own = next(row for row in rows if "myself" in row.flags)
    is_empty = not has_data and not own.slots
    is_member = any(row.id == old.id for row in rows)
    is_new = is_empty and len(rows) == 1
    if own.hostname and old.hostname:
        return own.hostname == old.hostname and (is_new or is_member)
    return is_new or is_empty and is_member and own.address == old.address and own.primary_id in ("", old.id, old.primary_id)


def parse_peers(text: str) -> List[Address]:
    """Returns the client addresses in a value of cluster-peers."""
    found = []
    for peer in text.split():
        with suppress(ValueError):
            found.append(Address.parse(peer.partition("@")[0]))
    return found


def _lacks_config_get(link: Link) -> bool:
    """Whether ACL LIST shows no rule that could allow CONFIG GET to our user."""
    users = link.ask_each([("ACL", "LIST")])[0] if link.access.user else None
    for line in users if isinstance(users, list) else ():
        _, name, rules = os.fsdecode(line).split(" ", 2)
        if name == link.access.user:
            return not re.search(r"\+(@|config(\|get)?([ )]|$))", rules)
    return False


def read_peers(link: Link, option: str = "cluster-peers") -> List[Address]:
    """Returns a list of peers of the node. It is empty if the server lacks the option, or our user may not read it.
    A backup checks that first, so that each run does not add an entry to ACL LOG."""
    if link.access.is_for_backup and _lacks_config_get(link):
        return []
    reply = link.ask_each([("CONFIG", "GET", option)])[0]
    return parse_peers(reply[1].decode(errors="replace")) if isinstance(reply, list) and reply else []


def _note_names(link: Link, nodes: Iterable[Node]) -> None:
    """Lets the certificates of these nodes match the names that a verified server has for them."""
    names = link.access.tls.names if link.access.tls else None
    if names is not None:
        names.announced.update({node.address: node.hostname for node in nodes if node.hostname})
        if link.address not in names.listed:
            peers = link.address, *read_peers(link), *read_peers(link, "cluster-remote-peers")
            names.listed[link.address] = [peer.host for peer in peers]


def check_port(link: Link) -> None:
    """Raises NodeError if the link goes to a standalone port or a Sentinel port. Those ports hide the cluster,
    but only a node of a cluster has figures of forwarding."""
    answer = link.ask_each([("INFO", "server", "cluster", "forwarding")])[0]
    info = parse_info(answer.decode(errors="replace")) if isinstance(answer, bytes) else {}
    if info.get("redis_mode") == "sentinel":
        kind = "a Sentinel port"
    elif info.get("cluster_enabled") == "0" and "tarn_forward_requests" in info:
        kind = "the standalone port of a cluster node"
    else:
        return
    raise NodeError(f"{link.address} is {kind}: use the `port` or `tls-port` from the node's config file")


def read_nodes(link: Link) -> List[Node]:
    """The nodes that one of them knows."""
    try:
        nodes = parse_nodes(link.text("CLUSTER", "NODES"), link.address)
        _note_names(link, nodes)
        return nodes
    except NodeError as error:
        if "cluster support disabled" in str(error) or "unknown command" in str(error):
            check_port(link)
        if "cluster support disabled" in str(error):
            raise NodeError(f"{link.address} is not a cluster node: start it with cluster-enabled yes") from None
        raise


def read_sites(link: Link, nodes: Iterable[Node]) -> Sites:
    """Returns the sites that a server knows, and fills in the site of each node. Other servers have one site."""
    info = parse_info(link.text("INFO", "cluster"))
    if not info.get("tarn_site_standby"):
        for node in nodes:
            node.site = info.get("tarn_site", DEFAULT_SITE)
        return Sites(info.get("tarn_site_home", DEFAULT_SITE))
    reply = named_fields(link.ask("CLUSTER", "SITES"))
    rows = {row["id"].decode(): row for row in map(named_fields, reply["nodes"])}
    for node in nodes:
        if row := rows.get(node.id):
            node.site, node.is_standby = row["site"].decode(), row["site"] != reply["home"]
            node.is_in_sync, node.is_complete = bool(row["in-sync"]), bool(row["complete"] or row["in-sync"])
    return Sites(reply["home"].decode(), reply["standby"].decode(), bool(reply["switching"]), reply["generation"])


def own_row(link: Link) -> Node:
    """What a node says of itself."""
    return next(node for node in read_nodes(link) if "myself" in node.flags)


def parse_zones(shards: Any) -> Dict[str, str]:
    """The zone of each node that has one, from CLUSTER SHARDS. Servers before Redis 7 have no such command."""
    zones = {}
    for shard in [] if isinstance(shards, Refusal) else shards:
        for member in named_fields(shard)["nodes"]:
            facts = named_fields(member)
            zones[facts["id"].decode()] = facts.get("availability-zone", b"").decode(errors="replace")
    return zones


def are_all_online(shards: Any) -> bool:
    """Whether CLUSTER SHARDS calls each node online. In Tarn these are the members of the in-sync sets."""
    return all(named_fields(member)["health"] == b"online" for shard in shards for member in named_fields(shard)["nodes"])


def online_ids(shards: Any) -> Set[str]:
    """Returns the nodes that CLUSTER SHARDS calls online."""
    members = (named_fields(member) for shard in shards for member in named_fields(shard)["nodes"])
    return {member["id"].decode() for member in members if member["health"] == b"online"}


def read_libraries(link: Link) -> Dict[bytes, bytes]:
    """The code of each library of functions, by its name."""
    return {row["library_name"]: row["library_code"] for row in map(named_fields, link.ask("FUNCTION", "LIST", "WITHCODE"))}


def named_fields(pairs: Sequence[Any]) -> Dict[str, Any]:
    """Converts a RESP2 map reply."""
    return {name.decode(): value for name, value in zip(pairs[::2], pairs[1::2])}


def owners_of(nodes: Iterable[Node]) -> Tuple[str, ...]:
    """The ID of the owner of each slot, or an empty text."""
    owners = [""] * SLOTS
    for node in nodes:
        for slot in node.slots:
            owners[slot] = node.id
    return tuple(owners)


def count_of(value: object) -> int:
    """Returns the number that a quorum option demands in any case. That is 1 for `write-quorum auto`."""
    return 1 if value == "auto" else int(str(value))


def count_text(count: int, noun: str) -> str:
    """How many there are: 1 node, 1,204 keys."""
    return f"{count:,} {noun}{'' if count == 1 else 's'}"


def named(things: Iterable[object]) -> str:
    """The first names, and the number of the others."""
    names = list(map(str, things))
    return ", ".join(names[:NAMED_MAX]) + (f" and {len(names) - NAMED_MAX} more" if len(names) > NAMED_MAX else "")


def printable(text: bytes) -> str:
    """Text of clients without what would steer a terminal or begin a new line."""
    return "".join(sign if sign.isprintable() else sign.encode("unicode_escape").decode()
                   for sign in text.decode(errors="backslashreplace"))


def ranges_of(slots: Iterable[int]) -> List[List[int]]:
    """The first and the last slot of each run of neighbours."""
    ranges: List[List[int]] = []
    for slot in sorted(slots):
        if ranges and ranges[-1][1] == slot - 1:
            ranges[-1][1] = slot
        else:
            ranges.append([slot, slot])
    return ranges


def slot_ranges(slots: Iterable[int]) -> str:
    """Slots as people write them: 0-5460,5462."""
    return ",".join(str(first) if first == last else f"{first}-{last}" for first, last in ranges_of(slots))


def brief_ranges(slots: Iterable[int]) -> str:
    """Returns the first ranges and the number of the others. For prose only: a command needs slot_ranges()."""
    ranges = slot_ranges(slots).split(",")
    rest = len(ranges) - NAMED_MAX
    return ",".join(ranges[:NAMED_MAX]) + (f" and {count_text(rest, 'more range')}" if rest > 0 else "")


def parse_slots(text: str) -> Tuple[int, ...]:
    """The opposite of slot_ranges."""
    slots: Set[int] = set()
    for part in text.split(","):
        first, dash, last = part.strip().partition("-")
        last = last if dash else first
        if not (first + last).isascii() or not first.isdigit() or not last.isdigit() \
                or not int(first) <= int(last) < SLOTS:
            raise ValueError(f"'{part}' is not a valid slot range: expected a value such as 5 or 5-10, up to {SLOTS - 1}")
        slots.update(range(int(first), int(last) + 1))
    return tuple(sorted(slots))
