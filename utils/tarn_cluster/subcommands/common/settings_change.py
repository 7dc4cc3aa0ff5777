"""Changes the users and options of a node, and stores them in the node's files."""

from __future__ import annotations

import os
import re
from contextlib import closing, suppress
from typing import Callable, Dict, List, Optional, Sequence

from ...connection.link import Access, Address, Link, NodeError, PasswordError, Refusal, RefusedError
from ...model.cluster import Cluster
from ...model.node import Node, parse_info
from ...model.settings import (OPTION, USER, differences_of, is_secret, read_node_settings, read_settings, rule_text,
                               settable_value, shown)
from ...planning.settings_overrides import Command, Overrides


def user_command(name: str, rules: Optional[str]) -> Command:
    """Returns the command that makes a user as ACL LIST has shown it. Without rules, the command deletes the user."""
    return ("ACL", "DELUSER", name) if rules is None else ("ACL", "SETUSER", name, "reset", *rules.split(" "))


def send(link: Link, command: Command) -> None:
    """Runs CONFIG SET or an ACL command. The text of a RefusedError has no password."""
    answer = link.ask_each([[os.fsencode(word) for word in command]])[0]
    if isinstance(answer, Refusal):
        reason = re.sub(r"(?<=modifier ').*(?=': )|(?<=starting at ').*", lambda rule: rule_text(rule[0]),
                        str(answer).partition(", with args")[0])
        raise RefusedError(f"{link.address} rejected {' '.join(command[:2])}: {shown(reason)}")


def _store_command(node: Node, kind: str) -> Command:
    """Returns the command that stores the node's users or options, or nothing if the node has no file for them."""
    if kind == USER and (node.options or {}).get("aclfile"):
        return "ACL", "SAVE"
    return ("CONFIG", "REWRITE") if node.info.get("config_file") else ()


def can_store(node: Node, kinds: Sequence[str]) -> bool:
    """Whether the node has files for these kinds of settings."""
    return all(_store_command(node, kind) for kind in kinds)


def store(link: Link, node: Node, kinds: Sequence[str]) -> None:
    """Has the node write the files that it has for these kinds of settings."""
    try:
        for command in sorted({tuple(_store_command(node, kind)) for kind in kinds} - {()}):
            send(link, command)
    except NodeError as error:
        raise NodeError(f"{str(error).rstrip('.')}. The change is active on that node, but only until a restart") from None


def find_newcomer_access(address: Address, access: Access) -> Access:
    """Returns a login that works at a node which may still lack the cluster's users: our own, none, or our password
    as the default user."""
    for attempt in (access, Access(tls=access.tls), access._replace(user="")):
        with closing(Link(address, attempt)) as link, suppress(PasswordError):
            link.ask("PING")
            return link.access
    return access


class Alignment:
    """The settings in which a joining node differs from its cluster, and their copy to that node."""

    def __init__(self, cluster: Cluster, node: Node, link: Link) -> None:
        """Compares the node with the cluster. `settings` lists the differences that joining will not remove."""
        self._node, self._link, self._access = node, link, cluster.access
        others = [other for other in read_settings(cluster).nodes.values() if other.id != node.id]
        read_node_settings(node, link)
        self._is_known = bool(node.users and node.options and any(other.users and other.options for other in others))
        # Primaries without slots may be as new as this node.
        self._differences = differences_of(node, [other for other in others if other.slots or other.primary_id] or others)
        answer = link.ask_each([("CLUSTER", "INFO")])[0]
        self._is_waiting = isinstance(answer, bytes) and parse_info(answer.decode()).get("cluster_peers_state") == "waiting"
        # Overrides reach the node when it joins. Only the tool's own user is needed before that.
        overrides = Overrides(cluster)
        own_user = (USER, cluster.access.user or "default")
        ignores_overrides = (node.options or {}).get("cluster-ignore-overrides") == "yes"
        self.settings = [setting for setting in self._differences
                         if ignores_overrides or setting.name not in overrides.names(setting.kind) or setting[:2] == own_user]
        self._kinds = sorted({setting.kind for setting in self.settings})

    def new_options(self, copies: bool) -> Dict[str, str]:
        """Returns the option values that the node will get from overrides and, if `copies`, from the copied settings."""
        return {setting.name: setting.variants[0].value or "" for setting in self._differences
                if setting.kind == OPTION and (copies or setting not in self.settings)}

    def plan_lines(self, copies: bool,
                   remedy: str = "Use --copy-config to copy the cluster's users and options to the node first.") -> List[str]:
        """Returns what differs, and what this run does about it. `remedy` is the advice for differences that remain."""
        address = self._node.address
        lines = [f"{address} differs from the cluster:"] if self.settings else []
        for setting in self.settings:
            usual, own = map(setting.text_of, setting.variants)
            lines.append(f"    {setting.title}: {own}; the cluster: {usual}")
        if self._is_waiting:
            lines.append(f"{address} receives the cluster's overrides when it joins. Its other users and options come "
                         "from its config file.")
        elif not self._is_known:
            lines.append(f"Cannot compare all users and options of {address}: this requires permission to run ACL LIST "
                         "and CONFIG GET.")
            if copies:
                raise NodeError(lines[-1])
        elif self.settings and not copies:
            lines.append(f"These differences will remain. {remedy}")
            if any(setting.kind == USER and setting.variants[1].value is not None for setting in self.settings):
                lines.append(f"Warning: logins that the cluster has revoked may work on {address}.")
        elif self.settings:
            lines.append("The cluster's users and options are copied to the node first."
                         + ("" if can_store(self._node, self._kinds) else
                            " The node has no config file, so they are lost when it restarts."))
        return lines

    def copy(self, say: Callable[[str], None]) -> None:
        """Changes the node, and stores the changes. Raises NodeError if the node refuses a vital setting.
        Afterwards the link has the cluster's login."""
        if self._is_waiting:
            return
        # A node that refuses an option gets no secrets. The link's own user may lose its rights, so it comes last.
        own_user = self._link.access.user or "default"
        for setting in sorted(self.settings, key=lambda setting: (
                setting.kind == USER, setting.name == own_user, is_secret(setting.name))):
            value = setting.variants[0].value
            try:
                send(self._link, ("CONFIG", "SET", setting.name, settable_value(setting.name, value or ""))
                     if setting.kind == OPTION else user_command(setting.name, value))
            except RefusedError as error:
                text = f"{error}. Set the {setting.title} in the node's config file, and restart the node"
                if setting.is_vital:
                    raise NodeError(text) from None
                say(f"{text}.")
        self._link.log_in(self._access)
        try:
            store(self._link, self._node, self._kinds)
        except NodeError as error:
            say(f"{error}.")
