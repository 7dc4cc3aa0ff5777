"""The verbs `config` and `users`. They work on a cluster, and on a server with its replicas."""

from __future__ import annotations

import argparse
import fnmatch
import getpass
import os
import re
import sys
from contextlib import closing, suppress
from typing import Callable, Dict, List, Mapping, Sequence

from rich.console import Console

from ...command_line import NOT_FINISHED, agreed
from ...connection.link import Access, Link, NodeError
from ...model.capacity import parse_size
from ...model.cluster import read_info
from ...model.labels import Names
from ...model.node import Node, count_text, named
from ...model.output_limit import low_limit_advice
from ...model.settings import (OPTION, USER, Setting, differences, names_of, option_text, read_node_settings, read_settings,
                               rule_text, setting_of, shown, values_of)
from ...model.single_server import read_servers
from ...planning.capacity_plans import announce, option_shortages
from ...planning.check.findings import remedy_of
from ...planning.check.settings_pending import of_files, pending_notes, requirepass_warnings
from ...planning.option_risks import PERCENT_OPTIONS, option_risks
from ...planning.quorums import QUORUM_OPTIONS, option_warnings
from ...planning.settings_overrides import Command, Overrides
from ...planning.user_risks import Rules, lockout_warnings, rules_of
from ..common.settings_change import can_store, send, store, user_command

DIFFERENT = 1                   # the exit code if nodes differ, or could not be compared
READ_COMMANDS = {USER: "ACL LIST", OPTION: "CONFIG GET"}


class SettingsRun:
    """One call of `config` or `users`."""

    def __init__(self, args: argparse.Namespace, console: Console, access: Access) -> None:
        self.args = args
        self.console = console
        if advice := low_limit_advice(args.node, access):       # first, because reading the cluster may fail
            self.say(f"Warning: {advice}")
        self.cluster = read_settings(read_servers(args.node, access, counts_slots=False))
        self.nodes = sorted(self.cluster.nodes.values(), key=lambda node: node.address)
        self.overrides = Overrides(self.cluster)
        self._names = Names(self.nodes)
        self._changes_login = False
        self._new_links: Dict[str, Link] = {}       # to the nodes that already have the new requirepass, by ID

    def say(self, text: str) -> None:
        """A line for the user."""
        self.console.print(text, soft_wrap=True)

    def _say_named(self, text: str) -> None:
        """Prints a line in which nodes have their names. The line must not contain the value of an option."""
        self.say(self._names(text))

    def config(self) -> int:
        """Shows, sets or resets options."""
        if self.args.action == "reset":
            return self._reset(OPTION, [name.lower() for name in self.args.words])
        if self.args.action != "set":
            return self._show(OPTION)
        pairs = [(name.lower(), _ask(f"Value of {shown(name)}") if value == "-" else value)
                 for name, value in zip(self.args.words[::2], self.args.words[1::2])]
        if self.args.dry_run:
            for name, value in pairs:
                self._validate(name, value)
        if "requirepass" in dict(pairs):
            self._prepare_password(dict(pairs)["requirepass"])
        for name, value in pairs:
            self._show_setting(setting_of(self.nodes, OPTION, name))
            # An unknown name may be a misspelt name of a password.
            is_known = any(name in (node.options or ()) for node in self.nodes)
            self.say(f"{shown(name)} will be set to {option_text(name, value) if is_known else 'the given value'}.")
        for line in option_warnings(self.cluster, dict(pairs)):
            self._say_named(line)
        self._check_capacity(dict.fromkeys(self.cluster.nodes, dict(pairs)))
        kinds = (OPTION, USER) if "requirepass" in dict(pairs) else (OPTION,)
        return self._change([("CONFIG", "SET", *(word for pair in pairs for word in pair))], kinds)

    def _validate(self, name: str, value: str) -> None:
        """Rejects an unknown option or an invalid size limit in a dry run. Servers validate a value only by applying it,
        so other values are not checked."""
        def has_option(node: Node) -> bool:
            if name in (node.options or ()):
                return True
            with closing(self.cluster.link(node)) as link:      # CONFIG GET * omits hidden options.
                return os.fsencode(name) in link.ask("CONFIG", "GET", os.fsencode(name))[::2]
        readable = [node for node in self.nodes if node.options is not None]
        if readable and not any(map(has_option, readable)):
            raise NodeError(f"no node has the option {shown(name)}")
        is_percentage = re.fullmatch("[0-9]+%", value) and int(value[:-1]) <= 100
        if name in PERCENT_OPTIONS and not is_percentage and parse_size(value) is None:
            raise NodeError(f"{name} must be a size such as 100mb, or a percentage up to 100%")

    def _check_capacity(self, options: Mapping[str, Mapping[str, str]]) -> None:
        """Announces the risks of these options, by node ID, and the nodes whose data would not fit. Refuses a harmful
        eviction without --force."""
        for line in option_risks(self.cluster, options):
            self._say_named(line)
        announce(option_shortages(self.cluster, options), self._say_named, self.args.force,
                 "Delete keys first, or choose higher limits.")

    def _prepare_password(self, password: str) -> None:
        """Logs in to the nodes where an earlier run has set this requirepass. Refuses a change that needs an override."""
        remedy = self.cluster.suggest("users", "set", "default", "resetpass", "-" if password else "nopass")
        if "default" in self.overrides.names(USER):
            raise NodeError(f"the cluster's override of the user default hides requirepass. Use: {remedy}")
        self._changes_login = self.cluster.access.user in ("", "default")
        for node in self.nodes:
            if node.problem and self._changes_login:
                with closing(Link(node.address, self.cluster.access._replace(password=password))) as link, suppress(NodeError):
                    if not self.cluster.is_single and link.text("CLUSTER", "MYID") != node.id:
                        continue
                    read_info(node, link)
                    read_node_settings(node, link)
                    node.problem, self._new_links[node.id] = "", link
            if node.problem and self.overrides.writers:
                raise NodeError(f"{node.problem.rstrip('.')}. That node would keep the old requirepass, so nothing was "
                                f"changed. To change the password for the whole cluster, use: {remedy}")

    def users(self) -> int:
        """Shows, changes or resets users."""
        if self.args.action == "reset":
            return self._reset(USER, self.args.words)
        plans: Dict[str, Callable[..., List[Command]]] = {
            "set": self._plan_rules, "delete": self._plan_deletion, "copy": self._plan_copy}
        if self.args.action not in plans:
            return self._show(USER)
        return self._change(plans[self.args.action](*self.args.words), (USER,))

    # ---- showing ----

    def _require_readable(self, kind: str) -> None:
        """Fails if no node has reported this kind of settings."""
        if all(values_of(node, kind) is None for node in self.nodes):
            first = self.nodes[0]
            raise NodeError(first.problem or f"{first.address} rejected {READ_COMMANDS[kind]}: specify another user with --user")

    def _show(self, kind: str) -> int:
        """Shows the settings that the user has named, or else those that differ."""
        silent = [node for node in self.nodes if values_of(node, kind) is None]
        self._require_readable(kind)
        settings = self._matching(kind) if self.args.action else differences(self.nodes, [kind])
        for setting in settings:
            self._show_setting(setting)
            if not self.args.action:
                self.say(f"    To make them equal: {remedy_of(self.cluster, setting)}")
        if not settings:
            self.say(f"The {kind}s are the same on {count_text(len(self.nodes) - len(silent), 'node')}.")
        if not self.args.action:
            self._show_overrides(kind, [setting.name for setting in settings])
        for note in (*pending_notes(self.cluster), *requirepass_warnings(self.cluster),
                     *(f"Warning: {finding.text}\n    {finding.command}" for finding in of_files(self.cluster))):
            self._say_named(note)
        for node in silent:
            self.say("Not compared: " + Names([node])(node.problem or f"{node.address} rejected {READ_COMMANDS[kind]}"))
        return DIFFERENT if silent or settings and not self.args.action else 0

    def _show_overrides(self, kind: str, shown_names: Sequence[str]) -> None:
        """Lists the overrides that have not been shown yet."""
        names = self.overrides.names(kind)
        for name in names:
            if name not in shown_names:
                self.say("\n".join([f"{kind} {shown(name)}", *self.overrides.lines(kind, name)]))
        if names:
            self.say(f"To use the config files again, run `{'users' if kind == USER else 'config'} reset NAME`.")
        if kind == OPTION and self.overrides.names(USER):
            self.say(f"The cluster also overrides these users: {', '.join(map(shown, self.overrides.names(USER)))}")
        if self.overrides.ignoring:
            self.say("Warning: these nodes ignore the overrides until they restart without cluster-ignore-overrides: "
                     + named(node.label for node in self.overrides.ignoring))

    def _matching(self, kind: str) -> List[Setting]:
        """Returns the settings that match the given patterns, including users that the cluster has deleted."""
        names: List[str] = []
        for pattern in self.args.words:
            found = fnmatch.filter(names_of(self.nodes, kind) + self.overrides.names(kind),
                                   pattern if kind == USER else pattern.lower())
            if not found:
                raise NodeError(f"no node has the {kind} {shown(pattern)}")
            names += found
        return [setting_of(self.nodes, kind, name) for name in dict.fromkeys(names)]

    def _show_setting(self, setting: Setting) -> None:
        """Prints the value on each node, and the override if there is one."""
        if setting.variants:
            self.say(setting.title)
        for variant in setting.variants:
            where = "all nodes" if len(variant.nodes) == len(self.nodes) else named(node.label for node in variant.nodes)
            self.say(f"    {where}: {setting.text_of(variant)}")
        for line in self.overrides.lines(setting.kind, setting.name):
            self.say(line)

    # ---- changing users: each function shows its plan, and returns the commands ----

    def _check_lockout(self, changes: Callable[[Node], Mapping[str, Rules]]) -> None:
        """Warns if these changed users of each node leave no administrator."""
        for line in lockout_warnings(self.nodes, changes):
            self._say_named(line)

    def _plan_rules(self, name: str, *given: str) -> List[Command]:
        """An override adds the rules to the user of one node. Otherwise each node adds them to its own."""
        if rule_text(name) != shown(name):
            raise NodeError("the user name must come before the ACL rules")
        rules = [">" + _ask(f"New password for {shown(name)}") if rule == "-" else rule for rule in given]
        setting = setting_of(self.nodes, USER, name)
        self._show_setting(setting)
        self.say(f"{shown(name)} will be updated with these ACL rules: {' '.join(map(rule_text, rules))}")
        if len(setting.variants) > 1 and "reset" not in rules and self.overrides.writers:
            self.say(f"These rules are added to those on {self.overrides.writers[0].label}, and all nodes get the "
                     "result. Start with the rule `reset` to replace all rules.")
        elif len(setting.variants) > 1 and "reset" not in rules:
            self.say("Each node adds these rules to the user's existing rules, so the user may still differ between "
                     "nodes. Start with the rule `reset` to replace all rules.")

        def changed(node: Node) -> Dict[str, Rules]:
            model = self.overrides.writers[0] if self.overrides.writers else node
            return {name: [*(rules_of((model.users or {}).get(name)) or ()), *rules]}
        self._check_lockout(changed)
        return [("ACL", "SETUSER", name, *rules)]

    def _plan_deletion(self, *names: str) -> List[Command]:
        """A name that no node knows gets a warning, and no override."""
        if self.cluster.access.user in names:
            raise NodeError("cannot delete the user that tarn-cluster is authenticated as: specify another user with "
                            "--user")
        deleted = []
        for name in names:
            self._show_setting(setting_of(self.nodes, USER, name))
            # This is no error: a repeated command has to store the deletion where that has failed.
            is_absent = all(node.users and name not in node.users for node in self.nodes)
            is_absent &= not any(row.value for row in self.overrides.rows(USER, name))
            self.say(f"Warning: no node has the user {shown(name)}. Check the name." if is_absent else
                     f"{shown(name)} will be deleted, and its connections will be closed.")
            if not is_absent or not self.overrides.writers or name in self.overrides.names(USER):
                deleted.append(name)
        self._check_lockout(lambda _: dict.fromkeys(deleted))
        return [("ACL", "DELUSER", *deleted)] if deleted else []

    def _plan_copy(self, source: str, *names: str) -> List[Command]:
        """All nodes get these users as the source has them."""
        model = self.cluster.find(source)
        if model.users is None:
            raise NodeError(model.problem or f"{model.address} rejected ACL LIST")
        for name in names:
            if name not in model.users:
                raise NodeError(f"{model.address} has no user {shown(name)}")
            self._show_setting(setting_of(self.nodes, USER, name))
            self.say(f"The rules and passwords of {shown(name)} will be copied from {model.label}.")
        copied = {name: rules_of(model.users[name]) for name in names}
        self._check_lockout(lambda _: copied)
        return [user_command(name, model.users[name]) for name in names]

    # ---- changing all nodes ----

    def _reset(self, kind: str, names: Sequence[str]) -> int:
        """Asks, then removes overrides. A name without an override is no error, so the command can be repeated."""
        found = [name for name in names if name in self.overrides.names(kind)]
        self._require_readable(kind)
        for name in names:
            if name not in found:
                self.say(f"The cluster has no override for the {kind} {shown(name)}.")
                continue
            self._show_setting(setting_of(self.nodes, kind, name))
            self.say(f"The override of {shown(name)} will be removed, and each node will use its own configuration."
                     + (" Nodes that do not define this user will delete it." if kind == USER else ""))
        configured = {name: max((row.hidden or "0" for row in self.overrides.rows(kind, name)), key=int)
                      for name in found if kind == OPTION and name in QUORUM_OPTIONS}
        for line in option_warnings(self.cluster, configured):
            self._say_named(line)
        hidden = {name: self.overrides.hidden_values(kind, name) for name in found}
        if kind == USER:
            self._check_lockout(lambda node: {name: rules_of(values.get(node.id)) for name, values in hidden.items()})
        else:
            self._check_capacity({node.id: {name: values[node.id] for name, values in hidden.items() if node.id in values}
                                  for node in self.nodes})
        if found and agreed(self.args):
            self._commit(self.overrides.nodes[0], [("ACL" if kind == USER else "CONFIG", "OVERRIDE", "RESET", *found)])
        return 0

    def _commit(self, node: Node, commands: Sequence[Command]) -> None:
        """Changes the cluster's overrides through one node."""
        with closing(self.cluster.link(node)) as link:
            for command in commands:
                send(link, command)
        self.say("Stored in the cluster. The change survives restarts, and reaches nodes that are down or join later.")
        unreached = [each.label for each in self.nodes if each.problem or each.failed]
        if unreached and commands[0][0] == "ACL":
            self.say(f"Warning: revoked logins may work on these nodes until they reconnect: {named(unreached)}")

    def _change(self, commands: Sequence[Command], kinds: Sequence[str]) -> int:
        """Asks, then commits the changes that the cluster can store. The others run on each node that answers, which
        then saves these kinds of settings to its files."""
        if not commands:
            self.say("Nothing was changed.")
            return 0
        shared, local = self.overrides.split(commands)
        if local and self.overrides.writers:
            self.say(f"Not shared by the cluster, and set on each node: {', '.join(map(shown, local[0][2::2]))}")
        elif local and any(self.overrides.names(kind) for kind in kinds):
            self.say("Warning: cluster-shared-config is off, so existing overrides stay, and apply again after a restart.")
        nodes = self._plan_each(kinds) if local else []
        if not agreed(self.args):
            return 0
        if shared:
            self._commit(self.overrides.writers[0], shared)
        is_done = not local or self._change_each(nodes, local, kinds) and len(nodes) == len(self.nodes)
        return 0 if is_done else NOT_FINISHED

    def _plan_each(self, kinds: Sequence[str]) -> List[Node]:
        """Returns the nodes that answer. Names those that will miss the change, or cannot save it."""
        nodes = [node for node in self.nodes if not node.problem]
        if not nodes:
            raise NodeError(self.nodes[0].problem)
        for node in self.nodes:
            if node.problem:
                how = f", with --node {node.address} and logged in with the old password" if self._changes_login else ""
                self.say(f"{Names([node])(node.problem).rstrip('.')}. Repeat this command when that node is back{how}.")
        fleeting = [node.label for node in nodes if not can_store(node, kinds)]
        if fleeting:
            self.say(f"These nodes have no config file, so the change lasts only until a restart: {named(fleeting)}")
        return nodes

    def _change_each(self, nodes: Sequence[Node], commands: Sequence[Command], kinds: Sequence[str]) -> bool:
        """Returns whether all has worked. A refusal of the first node ends the run, since the value may be wrong."""
        changed = stored = failed = 0
        for node in nodes:
            try:
                with closing(self._new_links.get(node.id) or self.cluster.link(node)) as link:
                    for command in commands:
                        send(link, command)
                    changed += 1
                    store(link, node, kinds)
                stored += can_store(node, kinds)
            except NodeError as error:
                if not changed:
                    raise
                failed += 1
                self._say_named(f"{error}.")
        self.say(f"Changed on {changed} of {count_text(len(self.nodes), 'node')}, and stored on {stored}.")
        if stored < len(self.nodes):
            self._warn_unsaved(len(self.nodes) - stored)
        return not failed

    def _warn_unsaved(self, count: int) -> None:
        """Explains what a restart does to a change that some nodes have not saved."""
        effect = "lets a deleted user log in again" if self.args.action == "delete" else "undoes it"
        self.say(f"Warning: the change is not saved on {count_text(count, 'node')}, where a restart {effect}. `check` "
                 "only compares nodes, and reports nothing once all have restarted. Edit the nodes' configuration too.")
        if not self.overrides.writers and any(node.is_tarn and node.number("cluster_enabled") for node in self.nodes):
            self.say("With `cluster-shared-config yes`, the cluster stores users and shared options without a file.")


def _ask(what: str) -> str:
    """Reads a secret from the terminal, or one line of the standard input."""
    try:
        secret = getpass.getpass(f"{what}: ") if sys.stdin.isatty() else input().lstrip("\ufeff").rstrip("\r")
    except EOFError:
        secret = ""
    if not secret:
        raise NodeError(f"{what}: no value was entered")
    return secret
