"""Logins that were revoked on some nodes or in their files, but that the cluster still accepts. Pure functions."""

from __future__ import annotations

from typing import Dict, Iterator, List, NamedTuple, Optional

from ...model.cluster import Cluster
from ...model.node import Node, UserOverride, named
from ...model.settings import accepts_logins_of, have_same_rules, shown
from .trouble import Finding, Trouble, either


class _View(NamedTuple):
    """An overridden user on one node."""

    node: Node
    active: Optional[str]       # the rules in effect. None: the user does not exist
    override: UserOverride


def _views(cluster: Cluster) -> Dict[str, List[_View]]:
    """Returns the users that have an override, by name."""
    views: Dict[str, List[_View]] = {}
    for node in sorted(cluster.nodes.values(), key=lambda node: node.address):
        if node.users is not None:
            for name, override in node.user_overrides.items():
                views.setdefault(name, []).append(_View(node, node.users.get(name), override))
    return views


def _revoking_nodes(views: List[_View]) -> List[Node]:
    """Returns the nodes where a local command has revoked a login of the override."""
    return [view.node for view in views if not view.node.number("cluster_overrides_ignored")
            and not accepts_logins_of(view.active, view.override.rules)]


def _revoking_words(name: str, nodes: List[Node]) -> List[str]:
    """Returns the arguments of `users` that keep the revocations of all these nodes."""
    rules = [(node.users or {}).get(name) for node in nodes]
    if None in rules:
        return ["delete", name]
    for node, own in zip(nodes, rules):
        if all(accepts_logins_of(other, own) for other in rules):
            return ["copy", str(node.address), name]
    return ["set", name, "resetpass", "-"]


def _file_state(views: List[_View]) -> str:
    """Returns how the files came to reject a login of the override, as ACL OVERRIDES VERBOSE names it. The result is
    empty if some file accepts the logins, or is as it was before the override. That includes a rotation in progress."""
    states = {view.override.file_state for view in views}
    if "unchanged" in states or any(accepts_logins_of(view.override.own, view.override.rules) for view in views):
        return ""
    if states == {"unknown"} and all(view.override.own is None for view in views):
        return ""
    return next((state for state in ("changed", "retired") if state in states), "unknown")


def _lost_revocations(cluster: Cluster, *, are_deletions: bool) -> List[str]:
    """Returns the users that accept a login which a lost deletion, or another lost change, had revoked."""
    return sorted({name for node in cluster.nodes.values() for name, rules in node.lost_users.items()
                   if (rules is None) == are_deletions and not accepts_logins_of(rules, (node.users or {}).get(name))})


def of_users(cluster: Cluster) -> Iterator[Finding]:
    """Revoked logins that work, or that will work again."""
    for name in _lost_revocations(cluster, are_deletions=True):
        yield Finding(Trouble.DELETION_LOST,
                      f"the user {shown(name)} can log in, although it was deleted on nodes that were separated from "
                      "this cluster",
                      either("to delete it again: " + cluster.suggest("users", "delete", name),
                             "to keep it: " + cluster.suggest("users", "set", name, "on")))
    for name, views in _views(cluster).items():
        if nodes := _revoking_nodes(views):
            words = _revoking_words(name, nodes)
            is_deleted = words[0] == "delete"
            yield Finding(Trouble.REVOCATION_NOT_STORED,
                          f"the user {shown(name)} was {'deleted' if is_deleted else 'disabled or lost a password'} on "
                          f"{named(node.address for node in nodes)}, but the cluster's override will undo that at the "
                          "next restart", "to make the change permanent: " + cluster.suggest("users", *words))
        elif _file_state(views) == "changed":
            yield Finding(Trouble.OVERRIDE_KEEPS_LOGIN,
                          f"the cluster's override of the user {shown(name)} keeps a password valid, although the "
                          "configuration files have since replaced it or revoked the user",
                          either("to use the files, including their permissions: " + cluster.suggest("users", "reset", name),
                                 "to keep the override, set its password: "
                                 + cluster.suggest("users", "set", name, "resetpass", "-")))


def user_notes(cluster: Cluster) -> List[str]:
    """Describes differences between users and their overrides that may be deliberate."""
    users = {shown(name): views for name, views in _views(cluster).items() if not _revoking_nodes(views)}
    local = [name for name, views in users.items()
             if not all(have_same_rules(view.active, view.override.rules) for view in views)]
    unclear = [name for name, views in users.items() if _file_state(views) in ("retired", "unknown")]
    return [f"Note: {text}: {named(names)}. See: {cluster.suggest('users')}" for text, names in (
        ("these users differ from their overrides, which apply again after a restart", local),
        ("these users accept passwords that separated nodes did not, so set their passwords again",
         [shown(name) for name in _lost_revocations(cluster, are_deletions=False)]),
        ("the overrides of these users accept passwords that the configuration files do not", unclear)) if names]
