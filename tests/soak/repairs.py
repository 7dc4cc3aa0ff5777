"""Follows the advice that `tarn-cluster check` prints.

The operator repairs nothing unprompted, and does not judge whether advice is wise. Missing advice therefore ends in a
timeout, and harmful advice in a failed check of the workload.
"""

from __future__ import annotations

import re
import shlex
import time
from typing import Callable

from advice import COMMAND
from deployment import Deployment
from machines import Machine

# Like a person, the operator does not react to a finding that disappears at once.
REACTION_SECONDS = 4
FINDING = re.compile(r"(?m)^(\S.*)\n((?:    .*\n)+)")
NODE_OPTION = re.compile(r"--node \S+")
EMPTY = re.compile(r"(?i)restart (\S+|this node) with an empty data directory|Decide which data to keep")
PROMOTION = re.compile(r"to move the whole cluster there: \S*tarn-cluster (.*)")
PLACEHOLDER = re.compile(r" (HOST:PORT|[A-Z-]*NODE|MEMBER|VALUE|SIZE|FILE|-) ")


class Repairs:
    """The operator's knowledge, which decides between the alternatives in a piece of advice."""

    def __init__(self, deployment: Deployment) -> None:
        self.deployment = deployment
        self.has_lost_nodes = False
        self.reverts: dict[str, Callable[[], object]] = {}  # of recent changes, by the word that a finding must contain
        self._said: dict[Machine, str] = {}
        self._since: dict[Machine, dict[str, float]] = {}

    def check(self, machine: Machine) -> bool:
        """Returns whether `check` approves at this machine. Otherwise, follows at most one line of its advice."""
        code, said = self.deployment.tool("check", at=machine)
        if code and said != self._said.get(machine):
            self.deployment.note(f"check at {machine}:\n{said}")
        self._said[machine] = said
        findings = {NODE_OPTION.sub("", advice): (text, advice) for text, advice in FINDING.findall(said)}
        now = time.monotonic()
        since = {key: min((seen.get(key, now) for seen in self._since.values()), default=now) for key in findings}
        self._since[machine] = since
        if any(now - since[key] >= REACTION_SECONDS and self._follow(text, line.strip())
               for key, (text, advice) in findings.items() for line in advice.splitlines()):
            self._since.clear()
        return code == 0

    def finish(self) -> None:
        """Forgets the findings and losses of an incident that is over."""
        self.has_lost_nodes = False
        self._said.clear()
        self._since.clear()

    def _follow(self, text: str, line: str) -> bool:
        """Returns False if the line does not apply, or only says to wait."""
        if words := [word for word in self.reverts if word in f"{text} {line}"]:
            self.deployment.note(f"revert the change, because of: {text}: {line}")
            self.reverts.pop(words[0])()
            return True
        if (found := EMPTY.search(line)) and (machine := self._named(found[1] or "") or self._named(text)):
            self.deployment.note(f"follow: {line}")
            self.deployment.stop(machine)
            machine.replace_disk()
            self.deployment.start(machine)
            return True
        command = COMMAND.search(line)
        if not command or "redis-cli" in line or PLACEHOLDER.search(command[1]) or not self._holds(line[:command.start()]):
            return False
        self.deployment.note(f"follow: {line}")
        _, said = self.deployment.tool(*shlex.split(command[1])[1:])
        if promotion := PROMOTION.search(said):     # `recover` has found a shard's best copy in the standby site.
            self.deployment.note(f"follow: {promotion[0]}")
            if self.deployment.tool(*shlex.split(promotion[1]))[0] == 0:
                self.deployment.home = self.deployment.site(is_home=False)[0].settings.site
        return True

    def _holds(self, condition: str) -> bool:
        """Whether the words before a command describe the situation."""
        if re.search("permanently lost|is lost", condition):
            return self.has_lost_nodes
        return condition in ("", "if the user was deleted", "to rejoin its cluster", "to wait for it")

    def _named(self, text: str) -> Machine | None:
        """Returns the running machine whose address begins the text."""
        return next((machine for machine in self.deployment.members + self.deployment.strangers
                     if machine.process and text.partition(":")[0] in (machine.ip, machine.name)), None)
