"""Applies the users and overrides of a backup: `restore --with-config`.

Three rules prevent a lockout:
1. All connections are opened before the first change, and stay open.
2. The tool's own user is changed last, and only if all other users were restored. It is never deleted.
3. The user with which the nodes authenticate to each other is changed only if it accepts their password afterwards.
"""

from __future__ import annotations

import hashlib
import os
from contextlib import ExitStack, closing, suppress
from dataclasses import replace
from typing import Dict, List, Optional, Sequence, Tuple

from ...connection.link import Link, NodeError, RefusedError
from ...model.capacity import Fit, capacity_judge, capacity_of, parse_limit
from ...model.cluster import Cluster, read_info
from ...model.effort import size_text
from ...model.node import Node, count_text, named
from ...model.settings import OPTION, USER, names_of, option_text, read_settings, settable_value, setting_of, shown
from ...planning.option_risks import option_risks
from ...planning.quorums import option_warnings
from ...planning.settings_overrides import Command, Overrides
from ...planning.user_risks import gains_passwords, lockout_warnings, login_changes, rules_of
from ..backup.backup_config import SavedConfig
from ..common.settings_change import can_store, send, store, user_command

# ACL SETUSER applies all rules or none, and names the first invalid one. With this last rule it only validates.
INVALID_RULE = "tarn-cluster-validation"
OVERRIDE_ACTIONS = {"SETUSER": "SET", "DELUSER": "DELETE", "SET": "SET"}
ANSWER_SECONDS_MAX = 60

Links = Sequence[Tuple[Node, Link]]


def accepts(rules: Optional[str], password: str) -> bool:
    """Whether a user with these rules can log in with the password."""
    words = (rules or "").split(" ")
    return "on" in words and ("nopass" in words or f"#{hashlib.sha256(os.fsencode(password)).hexdigest()}" in words)


class ConfigRestore:
    """The constructor plans the changes, and raises NodeError if our login may not make them."""

    def __init__(self, cluster: Cluster, saved: SavedConfig) -> None:
        self.problems: List[str] = []       # what is not restored, and why
        self._cluster = read_settings(cluster)
        self._saved = saved
        self._own_user = cluster.access.user or "default"
        self._nodes = [node for node in cluster.nodes.values() if not node.problem]
        self._users: Dict[str, Optional[str]] = {}
        self._options: Dict[str, str] = {}
        for node in self._nodes:
            if node.users is None or node.options is None:
                raise NodeError(f"--with-config needs permission to run ACL LIST and CONFIG GET on {node.address}: "
                                "specify another user with --user")
        writers = Overrides(cluster).writers
        self._is_shared = bool(writers)
        self._targets = writers or self._nodes
        with closing(cluster.link(self._targets[0])) as link:
            self._plan_users(link)
            self._plan_options(link)

    # ---- planning ----

    def _plan_users(self, link: Link) -> None:
        """Selects the users to change. A user that is already equal does not become a new override."""
        if not self._is_shared:
            self.problems += [f"Not restored on {node.address}: the node is unreachable"
                              for node in self._cluster.nodes.values() if node.problem]
        users: Dict[str, Optional[str]] = {**self._saved.users, **self._saved.user_overrides}
        for name in sorted(users, key=lambda name: name == self._own_user):
            rules = users[name]
            model = replace(self._nodes[0], users={} if rules is None else {name: rules})
            is_equal = len(setting_of([model, *self._nodes], USER, name).variants) == 1
            if is_equal and not (self._is_shared and name in self._saved.user_overrides):
                continue
            if reason := self._why_invalid(link, name, rules) or ("" if is_equal else self._why_unsafe(name, rules)):
                self.problems.append(f"Not restored: user {shown(name)}, because {reason}")
            else:
                self._users[name] = rules

    def _why_invalid(self, link: Link, name: str, rules: Optional[str]) -> str:
        """Returns the target's objection to the rules, or an empty string."""
        error = self._probe(link, user_command(name, f"{rules or 'off'} {INVALID_RULE}"))
        return "" if INVALID_RULE in error else error

    def _why_unsafe(self, name: str, rules: Optional[str]) -> str:
        """Returns how the change could lock out the nodes or the operator, or an empty string."""
        has_replicas = any(node.primary_id for node in self._cluster.nodes.values())
        for node in self._nodes:
            options = node.options or {}
            if self._cluster.is_single:
                logs_in = bool(node.primary_id)
            else:
                logs_in = len(self._cluster.nodes) > 1 and not options.get("cluster-secret") if node.is_tarn else has_replicas
            if logs_in and name == (options.get("masteruser") or "default") \
                    and not accepts(rules, options.get("masterauth", "")):
                if "masterauth" not in options:
                    return (f"this login cannot read how {node.address} authenticates to other nodes. Specify a user with "
                            "all permissions with --user")
                return (f"{node.address} could no longer authenticate to other nodes. First set masteruser and "
                        "masterauth to a login from the backup, or set cluster-secret in a Tarn cluster")
        if name == self._own_user and rules is None:
            return "the backup deletes it, and this command is logged in with it. Specify another user with --user"
        if name == self._own_user and self.problems:
            return "you may need this login to fix the problems above"
        return ""

    def _plan_options(self, link: Link) -> None:
        """Selects the options that the target has."""
        if self._saved.option_overrides:
            self._probe(link, ("CONFIG", "SET", INVALID_RULE, ""))
        for name, value in self._saved.option_overrides.items():
            if link.ask("CONFIG", "GET", os.fsencode(name)):
                self._options[name] = value
            else:
                self.problems.append(f"Not restored: option {shown(name)}, because {link.address} has no such option")

    def _probe(self, link: Link, command: Command) -> str:
        """Sends an invalid command, and returns its error. Raises NodeError if our login may not run the command."""
        try:
            self._send(link, command)
        except RefusedError as error:
            if "NOPERM" in str(error):
                raise NodeError(f"{error}. For --with-config, specify another user with --user") from None
            return str(error)
        return ""

    def plan_lines(self) -> List[str]:
        """Describes the changes, the logins that they affect, and their risks, without secrets."""
        existing = set(names_of(self._nodes, USER))
        lines = [f"    option {shown(name)}: set to {option_text(name, value)}" for name, value in self._options.items()]
        for name, rules in self._users.items():
            changes = ", ".join(login_changes(self._definitions(name), rules))
            lines.append(f"    user {shown(name)}: {'delete' if rules is None else 'replace' if name in existing else 'create'}"
                         + (f" ({changes})" if changes else ""))
        lines.insert(0, "No users or options will be changed." if not lines else
                     f"After the keys, these changes are {'stored as overrides' if self._is_shared else 'applied'}:")
        if others := sorted(existing - {*self._saved.users, *self._saved.user_overrides}):
            lines.append(f"Users that are not in the backup are kept: {named(map(shown, others))}")
        lines += self._login_warnings()
        if self._own_user in self._users and not accepts(self._users[self._own_user], self._cluster.access.password):
            lines.append(f"Warning: your current login as {shown(self._own_user)} will stop working. Make sure that you "
                         "know an administrator's password from the time of the backup.")
        unsaved = [node.address for node in self._nodes if not can_store(node, self._kinds)]
        if unsaved and not self._is_shared:
            lines.append(f"These nodes have no config file, so the changes last only until a restart: {named(unsaved)}")
        # apply() skips a maxmemory that is too low.
        options = {name: value for name, value in self._options.items() if name != "maxmemory" or not self._why_too_small(value)}
        lines += option_risks(self._cluster, dict.fromkeys(self._cluster.nodes, options))
        return [*lines, *option_warnings(self._cluster, self._options), *self._saved.omissions, *self._problem_lines()]

    def _definitions(self, name: str) -> List[Optional[str]]:
        """Returns the user's current rules on each node, or None for a node that lacks the user."""
        return [(node.users or {}).get(name) for node in self._nodes]

    def _login_warnings(self) -> List[str]:
        """Names all users whose passwords may have been revoked since the backup, and warns of a lockout."""
        lines = lockout_warnings(self._nodes, lambda _: {name: rules_of(rules) for name, rules in self._users.items()})
        if names := [shown(name) for name, rules in self._users.items() if gains_passwords(self._definitions(name), rules)]:
            lines.append("Warning: these logins will work as they did in the backup, even if they were revoked since: "
                         f"{', '.join(names)}. To replace a password afterwards, run: "
                         + self._cluster.suggest("users", "set", "NAME", "resetpass", "-"))
        return lines

    def _problem_lines(self) -> List[str]:
        return [f"{problem.rstrip('.')}." for problem in self.problems]

    @property
    def _kinds(self) -> List[str]:
        return [USER] * bool(self._users) + [OPTION] * bool(self._options)

    # ---- applying ----

    def apply(self) -> List[str]:
        """Makes the changes, and returns the lines that report the result. Failures are added to `problems`."""
        with ExitStack() as cleanups:
            links = self._connect(cleanups)
            if "maxmemory" in self._options and (reason := self._why_too_small(self._options["maxmemory"])):
                self.problems.append(f"Not restored: option maxmemory, because {reason}")
                del self._options["maxmemory"]
            options = sum(self._change(links, f"option {shown(name)}", ("CONFIG", "SET", name, settable_value(name, value)))
                          for name, value in self._options.items())
            others = [name for name in self._users if name != self._own_user]
            users = sum(self._change_user(links, name) for name in others)
            # Our own user may lose the permission to save.
            self._save(links, self._kinds)
            if self._own_user in self._users and users < len(others):
                self.problems.append(f"Not restored: user {shown(self._own_user)}, because you may need this login to "
                                     "fix the problems above")
            elif self._own_user in self._users:
                users += self._change_user(links, self._own_user)
                self._save(links, [USER])
        return [f"{count_text(users, 'user')} and {count_text(options, 'option')} restored.", *self._problem_lines()]

    def _why_too_small(self, maxmemory: str) -> str:
        """Returns why this limit could evict the restored keys, or an empty string."""
        for node in self._nodes:
            try:
                with closing(self._cluster.link(node)) as link:
                    read_info(node, link)
            except NodeError as error:
                return f"the memory usage is unknown: {error}"
            limit = parse_limit(node, maxmemory)
            if limit is None or not maxmemory.rstrip("%").isdecimal():
                return f"{shown(maxmemory)} is neither a number of bytes nor a percentage"
            old = capacity_of(node)
            if not 0 < old.limit_bytes <= limit and capacity_judge(replace(old, limit_bytes=limit), 0).fit != Fit.FITS:
                return f"{node.address} uses {size_text(old.used_bytes)}, which exceeds the backup's limit of {size_text(limit)}"
        return ""

    def _connect(self, cleanups: ExitStack) -> Links:
        """Logs in at every node. Overrides need only one node."""
        links = [(node, cleanups.enter_context(closing(self._cluster.link(node, ANSWER_SECONDS_MAX))))
                 for node in self._targets]
        for node, link in links if self._is_shared else []:
            with suppress(NodeError):
                link.ask("PING")
                return [(node, link)]
        try:
            for _, link in links:
                link.ask("PING")
        except NodeError as error:
            raise NodeError(f"the keys were restored, but no users or options: {error}") from None
        return links

    def _send(self, link: Link, command: Command) -> None:
        """Sends ACL SETUSER, ACL DELUSER or CONFIG SET, as an override if the cluster shares its configuration."""
        send(link, (command[0], "OVERRIDE", OVERRIDE_ACTIONS[command[1]], *command[2:]) if self._is_shared else command)

    def _change_user(self, links: Links, name: str) -> bool:
        return self._change(links, f"user {shown(name)}", user_command(name, self._users[name]))

    def _change(self, links: Links, title: str, command: Command) -> bool:
        """Returns whether all nodes accepted the command."""
        count = len(self.problems)
        for _, link in links:
            try:
                self._send(link, command)
            except NodeError as error:
                self.problems.append(f"Not restored: {title}, because {error}")
        return len(self.problems) == count

    def _save(self, links: Links, kinds: Sequence[str]) -> None:
        """Makes the nodes write their config or ACL files. Overrides need no file."""
        for node, link in [] if self._is_shared else links:
            try:
                store(link, node, kinds)
            except NodeError as error:
                problem = f"{error}. To keep it, run that command there as an administrator"
                if problem not in self.problems:
                    self.problems.append(problem)
