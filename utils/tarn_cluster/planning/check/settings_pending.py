"""Edits of the nodes' files that have not taken effect: yet, or at all. Pure functions."""

from __future__ import annotations

import hashlib
import os
from typing import Dict, Iterator, List, Tuple

from ...model.cluster import Cluster
from ...model.node import Node, PendingEdit, named
from ...model.settings import USER, accepts_logins_of, shown
from .trouble import Finding, Trouble, either

# The states of CONFIG PENDING, and how the notes name them.
_STATES = {"restart": "pending restart", "reload": "pending restart or reload (SIGHUP)",
           "acl-load": "pending restart or ACL LOAD"}


def _edit_text(edit: PendingEdit) -> str:
    """Returns the name of an edited option, user or file."""
    return f"{USER} {shown(edit.name)}" if edit.kind == USER else shown(edit.name)


def pending_notes(cluster: Cluster) -> List[str]:
    """Names the edits that await a restart or reload, and the lines that an override hides."""
    notes = [f"Note: {title} on {nodes}: {names}" for state, title in _STATES.items() for names, nodes in _edits(cluster, state)]
    return notes + [f"Note: the cluster's overrides hide these settings in the configuration of {nodes}: {names}\n    "
                    + either("to keep an override, delete the line or give it the same value, and reload the node",
                             "to use the line of an option: " + cluster.suggest("config", "reset", "NAME"),
                             *(["to use the line of a user: " + cluster.suggest("users", "reset", "NAME")]
                               if f"{USER} " in names else []))
                    for names, nodes in _edits(cluster, "overridden")]


def _edits(cluster: Cluster, state: str) -> List[Tuple[str, str]]:
    """Returns each list of names that have this state of CONFIG PENDING, with the nodes that report the list."""
    groups: Dict[str, List[Node]] = {}
    for node in sorted(cluster.nodes.values(), key=lambda node: node.address):
        if names := [_edit_text(edit) for edit in node.pending_edits if edit.state == state]:
            groups.setdefault(", ".join(names), []).append(node)
    return [(names, named(node.address for node in group)) for names, group in groups.items()]


def of_files(cluster: Cluster) -> Iterator[Finding]:
    """Files that would prevent a restart, and edited limits that seem mistyped."""
    for state, text, advice in (
            ("too-small", "the edited {names} on {nodes} is below 1 MiB, and probably lacks a percent sign or a unit",
             "correct the config file before a reload or restart"),
            ("unresponsive", "{nodes} may be unable to restart, because the disk with its config file does not respond",
             "check that disk"),
            ("invalid", "{nodes} could not restart, because {names} is missing, unreadable or invalid",
             "run `tarn-server --check-config` on that node's config file")):
        for names, nodes in _edits(cluster, state):
            yield Finding(Trouble.FILE_INVALID, text.format(names=names, nodes=nodes), advice)


def _hides_requirepass(node: Node) -> bool:
    """Whether the default user can log in, but not with requirepass. Only the node's own definition counts;
    _override_notes() covers overrides."""
    password = (node.options or {}).get("requirepass")
    override = node.user_overrides.get("default")
    rules = override.own if override else (node.users or {}).get("default")
    if not password or not rules or "on" not in rules.split(" "):
        return False
    digest = hashlib.sha256(os.fsencode(password)).hexdigest()
    is_in_use = not override or accepts_logins_of(override.rules, rules)
    return is_in_use and " #" in rules and not accepts_logins_of(rules, f"on #{digest}")


def _overrides_requirepass(node: Node) -> bool:
    """Whether an override lets the default user log in with other passwords than requirepass, or without one."""
    password = (node.options or {}).get("requirepass")
    rules = (node.users or {}).get("default", "").split(" ")
    if not password or "default" not in node.user_overrides or "on" not in rules:
        return False
    return f"#{hashlib.sha256(os.fsencode(password)).hexdigest()}" not in rules


def _override_notes(cluster: Cluster) -> List[str]:
    """Names the nodes whose requirepass an override has replaced. `restore --with-config` can cause this unnoticed,
    but a password rotation with `users set` leaves the same state."""
    addresses = sorted(node.address for node in cluster.nodes.values() if _overrides_requirepass(node))
    return [f"Note: requirepass is not the password of the user default on {named(addresses)}, because the cluster has an "
            "override of that user, from `users set` or `restore --with-config`. If that is intended, update "
            "requirepass.\n    otherwise, to use the password and permissions in the config files: "
            f"{cluster.suggest('users', 'reset', 'default')}"] if addresses else []


def requirepass_warnings(cluster: Cluster) -> List[str]:
    """Names the nodes where requirepass is not the password in effect. An operator who changed the password with
    ACL SETUSER leaves the same state, so this is no failure."""
    nodes = sorted(filter(_hides_requirepass, cluster.nodes.values()), key=lambda node: node.address)
    if not nodes:
        return _override_notes(cluster)
    words = (("users", "set", "default", "resetpass", "-") if any("default" in node.user_overrides for node in nodes) else
             ("config", "set", "requirepass", "-"))
    return [f"Warning: requirepass has no effect on {named(node.address for node in nodes)}: the user default has another "
            "password, usually from a `user default` line in the config file or ACL file. If you changed requirepass, "
            f"the old password is still valid.\n    to set the password that should apply: {cluster.suggest(*words)}"]
