"""The verbs `config` and `users`. They work on a cluster, and on a server with its replicas."""

from __future__ import annotations

import argparse
import fnmatch
import getpass
import sys
from contextlib import closing
from typing import Callable, Dict, List, Sequence

from rich.console import Console

from .command_line import NOT_FINISHED, agreed
from .findings import remedy_of
from .link import Access, NodeError
from .node import Node, count_text, named
from .quorums import option_warnings
from .settings import (OPTION, USER, Setting, differences, names_of, option_text, read_settings, rule_text,
                       setting_of, shown, values_of)
from .settings_change import Command, can_store, send, store, user_command
from .single_server import read_servers

DIFFERENT = 1                   # the exit code if nodes differ, or could not be compared


class SettingsRun:
    """One call of `config` or `users`."""

    def __init__(self, args: argparse.Namespace, console: Console, access: Access) -> None:
        self.args = args
        self.console = console
        self.cluster = read_settings(read_servers(args.node, access, counts_slots=False))
        self.nodes = sorted(self.cluster.nodes.values(), key=lambda node: node.address)

    def say(self, text: str) -> None:
        """A line for the user."""
        self.console.print(text, soft_wrap=True)

    def config(self) -> int:
        """Shows or sets options."""
        if self.args.action != "set":
            return self._show(OPTION)
        pairs = [(name.lower(), _ask(f"Value of {shown(name)}") if value == "-" else value)
                 for name, value in zip(self.args.words[::2], self.args.words[1::2])]
        for name, value in pairs:
            self._show_setting(setting_of(self.nodes, OPTION, name))
            # An unknown name may be a misspelt name of a password.
            is_known = any(name in (node.options or ()) for node in self.nodes)
            self.say(f"{shown(name)} will be set to {option_text(name, value) if is_known else 'the given value'}.")
        for line in option_warnings(self.cluster, dict(pairs).get("write-quorum", "")):
            self.say(line)
        kinds = (OPTION, USER) if "requirepass" in dict(pairs) else (OPTION,)
        return self._change([("CONFIG", "SET", *(word for pair in pairs for word in pair))], kinds)

    def users(self) -> int:
        """Shows or changes users."""
        plans: Dict[str, Callable[..., List[Command]]] = {
            "set": self._plan_rules, "delete": self._plan_deletion, "copy": self._plan_copy}
        if self.args.action not in plans:
            return self._show(USER)
        return self._change(plans[self.args.action](*self.args.words), (USER,))

    # ---- showing ----

    def _show(self, kind: str) -> int:
        """Shows the settings that the user has named, or else those that differ."""
        silent = [node for node in self.nodes if values_of(node, kind) is None]
        refusal = f"rejected {'ACL LIST' if kind == USER else 'CONFIG GET'}"
        if len(silent) == len(self.nodes):
            raise NodeError(silent[0].problem or f"{silent[0].address} {refusal}: specify another user with --user")
        settings = self._matching(kind) if self.args.action else differences(self.nodes, [kind])
        for setting in settings:
            self._show_setting(setting)
            if not self.args.action:
                self.say(f"    To make them equal: {remedy_of(self.cluster, setting)}")
        if not settings:
            self.say(f"The {kind}s are the same on {count_text(len(self.nodes) - len(silent), 'node')}.")
        for node in silent:
            self.say(f"Not compared: {node.problem or f'{node.address} {refusal}'}")
        return DIFFERENT if silent or settings and not self.args.action else 0

    def _matching(self, kind: str) -> List[Setting]:
        names: List[str] = []
        for pattern in self.args.words:
            found = fnmatch.filter(names_of(self.nodes, kind), pattern if kind == USER else pattern.lower())
            if not found:
                raise NodeError(f"no node has the {kind} {shown(pattern)}")
            names += found
        return [setting_of(self.nodes, kind, name) for name in dict.fromkeys(names)]

    def _show_setting(self, setting: Setting) -> None:
        if setting.variants:
            self.say(setting.title)
        for variant in setting.variants:
            where = "all nodes" if len(variant.nodes) == len(self.nodes) else named(node.address for node in variant.nodes)
            self.say(f"    {where}: {setting.text_of(variant)}")

    # ---- changing users: each function shows its plan, and returns the commands ----

    def _plan_rules(self, name: str, *given: str) -> List[Command]:
        if rule_text(name) != shown(name):
            raise NodeError("the user name must come before the ACL rules")
        rules = [">" + _ask(f"New password for {shown(name)}") if rule == "-" else rule for rule in given]
        setting = setting_of(self.nodes, USER, name)
        self._show_setting(setting)
        self.say(f"{shown(name)} will be updated with these ACL rules: {' '.join(map(rule_text, rules))}")
        if len(setting.variants) > 1 and "reset" not in rules:
            self.say("Each node adds these rules to the user's existing rules, so the user may still differ between "
                     "nodes. Start with the rule `reset` to replace all rules.")
        return [("ACL", "SETUSER", name, *rules)]

    def _plan_deletion(self, *names: str) -> List[Command]:
        if self.cluster.access.user in names:
            raise NodeError("cannot delete the user that tarn-cluster is authenticated as: specify another user with "
                            "--user")
        for name in names:
            self._show_setting(setting_of(self.nodes, USER, name))
            # This is no error: a repeated command has to store the deletion where that has failed.
            is_absent = all(node.users and name not in node.users for node in self.nodes)
            self.say(f"Warning: no node has the user {shown(name)}. Check the name." if is_absent else
                     f"{shown(name)} will be deleted, and its connections will be closed.")
        return [("ACL", "DELUSER", *names)]

    def _plan_copy(self, source: str, *names: str) -> List[Command]:
        model = self.cluster.find(source)
        if model.users is None:
            raise NodeError(model.problem or f"{model.address} rejected ACL LIST")
        for name in names:
            if name not in model.users:
                raise NodeError(f"{model.address} has no user {shown(name)}")
            self._show_setting(setting_of(self.nodes, USER, name))
            self.say(f"The rules and passwords of {shown(name)} will be copied from {model.address}.")
        return [user_command(name, model.users[name]) for name in names]

    # ---- changing all nodes ----

    def _change(self, commands: Sequence[Command], kinds: Sequence[str]) -> int:
        """Asks, then runs the commands on each node that answers, and stores these kinds of settings."""
        nodes = [node for node in self.nodes if not node.problem]
        if not nodes:
            raise NodeError(self.nodes[0].problem)
        for node in self.nodes:
            if node.problem:
                self.say(f"{node.problem.rstrip('.')}. Repeat this command when that node is back.")
        fleeting = [node.address for node in nodes if not can_store(node, kinds)]
        if fleeting:
            self.say(f"These nodes have no config file, so the change lasts only until a restart: {named(fleeting)}")
        if not agreed(self.args):
            return 0
        return 0 if self._change_each(nodes, commands, kinds) and len(nodes) == len(self.nodes) else NOT_FINISHED

    def _change_each(self, nodes: Sequence[Node], commands: Sequence[Command], kinds: Sequence[str]) -> bool:
        """Returns whether all has worked. A refusal of the first node ends the run, since the value may be wrong."""
        changed = stored = failed = 0
        for node in nodes:
            try:
                with closing(self.cluster.link(node)) as link:
                    for command in commands:
                        send(link, command)
                    changed += 1
                    store(link, node, kinds)
                stored += can_store(node, kinds)
            except NodeError as error:
                if not changed:
                    raise
                failed += 1
                self.say(f"{error}.")
        self.say(f"Changed on {changed} of {count_text(len(self.nodes), 'node')}, and stored on {stored}.")
        return not failed


def _ask(what: str) -> str:
    """Reads a secret from the terminal, or one line of the standard input."""
    try:
        secret = getpass.getpass(f"{what}: ") if sys.stdin.isatty() else input().lstrip("\ufeff").rstrip("\r")
    except EOFError:
        secret = ""
    if not secret:
        raise NodeError(f"{what}: no value was entered")
    return secret
