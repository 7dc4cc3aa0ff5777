"""The users and options of nodes, and how they differ. No text for people has a password or its hash."""

from __future__ import annotations

import os
import re
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from itertools import groupby
from typing import Dict, Hashable, Iterable, List, NamedTuple, Optional, Sequence, Set, Tuple

from ..connection.link import Link, NodeError
from .cluster import READERS, Cluster
from .node import Node, PendingEdit, UserOverride, count_of, count_text, parse_info, printable

USER, OPTION = "user", "option"
# `check` reports these options. The nodes compare the same ones, in this order: OPTION_CRITICAL in src/base/option.h.
VITAL_OPTIONS = ("appendonly", "appendfsync", "write-quorum", "min-replicas-to-write", "undo-window",
                 "maxmemory-policy", "databases", "notify-keyspace-events", "proto-max-bulk-len", "sentinel-name",
                 "cluster-node-timeout", "cluster-require-full-coverage", "cluster-allow-cross-slot",
                 "cluster-relaxed", "cluster-rebalance", "cluster-unsafe-scripts-window", "value-compression", "cluster-secret")
# These options are neither compared nor copied.
_OWN_OPTION = re.compile(r"""
    (.*-)?port | bind.* | .*announce.* | unixsocket.* | rdma-.* | metrics-hosts | availability-zone   # its place
  | (.*-)?dir | .*file | .*filename | .*dirname | tls-.* | syslog-.*                                  # its files
  | workers | io-threads.* | .*cpulist | daemonize | supervised | log-direct | protected-mode         # its machine
  | replicaof | .*-priority | .*-no-failover | cluster-rebalance-weight                               # its role
  | requirepass | cluster-(sharded-)?databases  # a part of the default user, and of the cluster's map
  | cluster-(shared-config | ignore-overrides | (remote-)?peers | copies | bootstrap | site)          # set at startup
  | .*slave.* | .*ziplist.* | lua-time-limit | primaryauth | primaryuser | commandlog-.*execution-.*  # second names
""", re.VERBOSE)
_SECRET_OPTION = re.compile(r".*(pass|password|auth|secret)|hash-seed", re.IGNORECASE)
HIDDEN = "(hidden)"


class Variant(NamedTuple):
    """One value of a setting, and the nodes that have it."""

    value: Optional[str]        # of an option, or the rules of a user. None: the user does not exist
    nodes: List[Node]


class Setting(NamedTuple):
    """A user or an option, on all nodes that have told it."""

    kind: str
    name: str
    variants: List[Variant]     # the usual one first

    @property
    def title(self) -> str:
        """Kind and name, for people."""
        return f"{self.kind} {shown(self.name)}"

    @property
    def is_vital(self) -> bool:
        """A difference in this setting needs a person."""
        return self.kind == USER or self.name in VITAL_OPTIONS

    @property
    def may_be_rotating(self) -> bool:
        """The nodes differ only in the passwords of this user, or in a cluster secret that has an alternate."""
        if self.kind == OPTION:
            return self.name in ("cluster-secret", "cluster-alternate-secret") and any(
                (node.options or {}).get("cluster-alternate-secret") for variant in self.variants for node in variant.nodes)
        values = [variant.value or "" for variant in self.variants]
        return all(map(_hashes, values)) and len(
            {_meaning(USER, " ".join(rule for rule in _rules(value) if rule[0] != "#")) for value in values}) == 1

    def text_of(self, variant: Variant) -> str:
        """The value of one variant, for people."""
        usual = self.variants[0].value
        if variant.value is None:
            return "missing"
        if self.kind == OPTION:
            is_other = is_secret(self.name) and usual and variant.value not in ("", usual)
            return "(another value)" if is_other else option_text(self.name, variant.value)
        hashes = _hashes(variant.value)
        is_other = usual and _hashes(usual) not in ([], hashes)
        passwords = f", {count_text(len(hashes), 'other password' if is_other else 'password')}" if hashes else ""
        return shown(" ".join(rule for rule in _rules(variant.value) if rule not in hashes)) + passwords


def shown(text: str) -> str:
    """Returns text of a server or of the command line without what would steer a terminal."""
    return printable(os.fsencode(text))


def is_secret(option: str) -> bool:
    """Whether the option's value is a password."""
    return bool(_SECRET_OPTION.fullmatch(option))


def settable_value(name: str, value: str) -> str:
    """Converts a value of CONFIG GET to one for CONFIG SET, which needs a unit in order to shorten undo-window."""
    return f"{value}s" if name == "undo-window" and value.isdecimal() else value


def option_text(name: str, value: str) -> str:
    """Returns an option's value for people."""
    return '""' if not value else HIDDEN if is_secret(name) else shown(value)


def rule_text(rule: str) -> str:
    """Returns an argument of ACL SETUSER for people. The argument may be several rules, by mistake."""
    return shown(re.sub(r"(^|[\s(])([><#!]).*", rf"\1\2{HIDDEN}", rule, flags=re.DOTALL))


# ---- reading ----

def override_text(value: Optional[bytes]) -> Optional[str]:
    """Decodes a value of ACL or CONFIG OVERRIDES."""
    return None if value is None else os.fsdecode(value)


def _read_user_overrides(link: Link) -> Dict[str, UserOverride]:
    """Returns nothing if our user may not read the overrides."""
    rows = link.ask_each([("ACL", "OVERRIDES", "VERBOSE")])[0]
    return {os.fsdecode(row[0]): UserOverride(override_text(row[1]), override_text(row[2]), row[3].decode())
            for row in rows} if isinstance(rows, list) else {}


def _take_users(node: Node, reply: object) -> None:
    """Stores the reply to ACL LIST, unless it is an error."""
    if isinstance(reply, list):
        node.users = {name: rules for _, name, rules in (os.fsdecode(line).split(" ", 2) for line in reply)}


def read_node_settings(node: Node, link: Link) -> None:
    """Fills in the node's users and options, as far as our user may read them."""
    earlier = _read_user_overrides(link) if node.number("cluster_overrides_version") else {}
    users, options, memory = link.ask_each([("ACL", "LIST"), ("CONFIG", "GET", "*"), ("INFO", "memory")])
    # An override that has changed meanwhile cannot be compared with its user.
    node.user_overrides = dict(sorted(earlier.items() & _read_user_overrides(link).items())) if earlier else {}
    lost = link.ask_each([("ACL", "OVERRIDES", "LOST")])[0] if node.info.get("cluster_shared_config") else None
    if isinstance(lost, list):
        node.lost_users = {os.fsdecode(row[0]): override_text(row[1]) for row in lost}
    pending = link.ask_each([("CONFIG", "PENDING")])[0] if node.is_tarn else None
    if isinstance(pending, list):
        node.pending_edits = [PendingEdit(*map(os.fsdecode, row[:3])) for row in pending]
    elif "the disk does not respond" in str(pending):
        node.pending_edits = [PendingEdit("file", "", "unresponsive")]
    _take_users(node, users)
    if isinstance(options, list):
        node.options = {name.decode(): os.fsdecode(value or b"") for name, value in zip(options[::2], options[1::2])}
        # CONFIG GET shows a part of the machine's memory as bytes.
        percent = parse_info(memory.decode() if isinstance(memory, bytes) else "").get("tarn_maxmemory_percent", "0")
        if percent != "0":
            node.options["maxmemory"] = f"{percent}%"


def read_settings(cluster: Cluster, only_users: bool = False) -> Cluster:
    """Fills in the users and options of all nodes that answer. Returns the cluster. `only_users` needs no other command
    than ACL LIST."""
    def read(node: Node) -> None:
        with closing(cluster.link(node)) as link, suppress(NodeError):
            if only_users:
                _take_users(node, link.ask_each([("ACL", "LIST")])[0])
            else:
                read_node_settings(node, link)
    with ThreadPoolExecutor(READERS) as readers:
        list(readers.map(read, (node for node in cluster.nodes.values() if not node.problem)))
    return cluster


# ---- comparing ----

def values_of(node: Node, kind: str) -> Optional[Dict[str, str]]:
    """Returns the node's users or options by their names. None: the node has not told them."""
    return node.users if kind == USER else node.options


def setting_of(nodes: Iterable[Node], kind: str, name: str) -> Setting:
    """Groups the nodes by their value. The usual value is that of most nodes, or else that of most slots. A node
    whose version lacks an option is left out."""
    variants: Dict[Hashable, Variant] = {}
    nodes = sorted(nodes, key=lambda node: node.address)
    # Beside nodes of 0.5.0, write-quorum auto compares as 1.
    is_count = (kind, name) == (OPTION, "write-quorum") and any(node.options and not node.knows_auto_quorum for node in nodes)
    for node in nodes:
        values = values_of(node, kind)
        if values is not None and (kind == USER or name in values):
            meaning = count_of(values[name]) if is_count else _meaning(kind, values.get(name))
            variants.setdefault(meaning, Variant(values.get(name), [])).nodes.append(node)
    return Setting(kind, name, sorted(variants.values(), reverse=True, key=lambda variant: (
        len(variant.nodes), sum(len(node.slots) for node in variant.nodes), variant.value is not None)))


def names_of(nodes: Iterable[Node], kind: str) -> List[str]:
    """Returns the names of the users or options that any of the nodes has."""
    return sorted({name for node in nodes for name in values_of(node, kind) or ()})


def differences(nodes: Sequence[Node], kinds: Sequence[str] = (USER, OPTION)) -> List[Setting]:
    """Returns the settings that the nodes should share, but do not."""
    settings = (setting_of(nodes, kind, name) for kind in kinds for name in names_of(nodes, kind)
                if kind == USER or not _OWN_OPTION.fullmatch(name))
    return [setting for setting in settings if len(setting.variants) > 1]


def differences_of(node: Node, others: Sequence[Node]) -> List[Setting]:
    """Returns the settings in which one node differs from most others. Each has two variants: the usual one, and
    the node's."""
    found = []
    for kind, name, _ in differences([node, *others]):
        pair = setting_of(others, kind, name).variants[:1] + setting_of([node], kind, name).variants
        if len({_meaning(kind, variant.value) for variant in pair}) == 2:
            found.append(Setting(kind, name, pair))
    return found


def have_same_rules(user: Optional[str], other: Optional[str]) -> bool:
    """Whether two definitions of a user have the same effect."""
    return _meaning(USER, user) == _meaning(USER, other)


def accepts_logins_of(user: Optional[str], other: Optional[str]) -> bool:
    """Whether every password that works with the rules `other` also works with the rules `user`."""
    def logins(text: Optional[str]) -> Set[str]:
        rules = _rules(text or "")
        return {rule for rule in rules if rule == "nopass" or rule[0] == "#"} if "on" in rules else set()
    return "nopass" in logins(user) or logins(other) <= logins(user)


def _rules(text: str) -> List[str]:
    """The rules of a user, without the flags that versions of Redis and Valkey list differently."""
    return [rule for rule in text.split(" ") if rule not in ("", "sanitize-payload", "skip-sanitize-payload", "alldbs")]


def _hashes(text: str) -> List[str]:
    return sorted(rule for rule in _rules(text) if rule[0] == "#")


def _meaning(kind: str, value: Optional[str]) -> Hashable:
    """Returns a key that is equal for values with the same effect."""
    if kind == OPTION or value is None:
        return value
    first, *selectors = value.split(" (")
    return tuple(_runs(text) for text in (first, *(selector[:-1] for selector in selectors)))


def _runs(selector: str) -> Tuple[Hashable, ...]:
    """The order of rules counts only between a rule with + and a rule with -."""
    return tuple(frozenset(run) for _, run in groupby(_rules(selector), key=lambda rule: rule[0] == "+"))
