"""Edits of the nodes' files that have not taken effect: yet, or at all. Pure functions."""

from __future__ import annotations

import hashlib
import os
from typing import Dict, List

from ...model.cluster import Cluster
from ...model.node import Node, PendingEdit, named
from ...model.settings import OPTION, USER, accepts_logins_of, shown

# The states of CONFIG PENDING, and how the notes name them.
_STATES = {"restart": "pending restart", "reload": "pending restart or reload (SIGHUP)",
           "acl-load": "pending restart or ACL LOAD"}


def _edit_text(edit: PendingEdit) -> str:
    """Returns the name of an edited option or user."""
    return shown(edit.name) if edit.kind == OPTION else f"{USER} {shown(edit.name)}"


def pending_notes(cluster: Cluster) -> List[str]:
    """Names the edits that await a restart or reload, the limits among them that seem mistyped, and the files that
    would prevent a restart."""
    nodes = sorted(cluster.nodes.values(), key=lambda node: node.address)
    notes = []
    for state, title in _STATES.items():
        groups: Dict[str, List[Node]] = {}
        for node in nodes:
            if names := [_edit_text(edit) for edit in node.pending_edits if edit.state == state]:
                groups.setdefault(", ".join(names), []).append(node)
        notes += [f"Note: {title} on {named(node.address for node in group)}: {names}" for names, group in groups.items()]
    tiny: Dict[str, List[Node]] = {}
    for node in nodes:
        for edit in node.pending_edits:
            if edit.state == "too-small":
                tiny.setdefault(shown(edit.name), []).append(node)
    notes += [f"Warning: the edited {name} on {named(node.address for node in group)} is below 1 MiB, and probably lacks "
              "a percent sign or a unit. Correct the config file before a reload or restart"
              + (", which would evict keys or reject writes." if name == "maxmemory" else ".") for name, group in tiny.items()]
    notes += [f"Warning: {node.address} may be unable to restart, because the disk with its config file does not respond."
              for node in nodes if any(edit.state == "unresponsive" for edit in node.pending_edits)]
    return notes + [f"Warning: {node.address} could not restart, because {shown(edit.name)} is missing, unreadable or "
                    "invalid. Run `tarn-server --check-config` on that node's config file."
                    for node in nodes for edit in node.pending_edits if edit.state == "invalid"]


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
