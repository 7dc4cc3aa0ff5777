"""Follows the advice that `tarn-cluster check` prints.

The operator repairs nothing unprompted, and does not judge whether advice is wise. Missing advice therefore ends in a
timeout, and harmful advice in a failed check of the workload.

Following the printed advice must end each finding. Once one line has been carried out, the operator neither repeats it
nor tries an alternative while the finding lasts. Only a command that fails is tried again.
"""

from __future__ import annotations

import re
import shlex
import time
from pathlib import Path
from typing import Callable, NamedTuple

from advice import COMMAND
from deployment import STALL_SECONDS_MAX, Deployment
from machines import Machine

# Like a person, the operator does not react to a finding that disappears at once.
REACTION_SECONDS = 4
# This limit is below that of the surrounding wait, so that the failure names the advice.
EFFECT_SECONDS_MAX = STALL_SECONDS_MAX * 2 / 3
ADDRESS = re.compile(r"[\w.-]+:\d+")
FINDING = re.compile(r"(?m)^(\S.*)\n((?:    .*\n)+)")
NODE_OPTION = re.compile(r"--node \S+")
EMPTY = re.compile(r"(?i)restart (\S+|this node) with an empty data directory|Decide which data to keep")
PROMOTION = re.compile(r"to move the whole cluster there: \S*tarn-cluster (.*)")
PLACEHOLDER = re.compile(r" (HOST:PORT|[A-Z-]*NODE|MEMBER|VALUE|SIZE|FILE|-) ")
SIZE = re.compile(r"(?<=config set )(\S+) SIZE")
FREE_DISK = re.compile(r"(?i)free (up|some) disk space")
FLAG = re.compile(r"or add (--[\w-]+)")


class Followed(NamedTuple):
    """A line of advice that has been carried out, and the machine whose `check` printed it."""

    line: str
    machine: Machine
    when: float


class Repairs:
    """The operator's knowledge, which decides between the alternatives in a piece of advice."""

    def __init__(self, deployment: Deployment) -> None:
        self.deployment = deployment
        self.has_lost_nodes = False
        self.reverts: dict[str, Callable[[], object]] = {}  # of recent changes, by the word that a finding must contain
        self.sizes: dict[str, str] = {}     # the limits that the operator can afford, by option
        self.foreign_files: dict[Machine, Path] = {}    # that the operator may delete
        self._followed: dict[tuple[str, ...], Followed] = {}    # by the advice and the addresses of a lasting finding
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
        lasting = {(key, *ADDRESS.findall(text)): (text, advice) for key, (text, advice) in findings.items()}
        self._followed = {name: followed for name, followed in self._followed.items()
                          if name in lasting or followed.machine is not machine}
        for name, (text, advice) in lasting.items():
            if followed := self._followed.get(name):
                assert now - followed.when < EFFECT_SECONDS_MAX, \
                    f"following the advice did not end the finding: {text}\n    {followed.line}"
            elif now - since[name[0]] >= REACTION_SECONDS and self._follow_any(name, text, advice, machine):
                self._since.clear()
                break
        return code == 0

    def follow_refusal(self, said: str, *words: str, at: Machine) -> None:
        """Follows the first advice in the output of a command that has failed. The command must then succeed."""
        for line in map(str.strip, said.splitlines()):
            if flag := FLAG.search(line):
                self.deployment.note(f"follow: {line}")
                words += (flag[1],)
            if flag or self._follow(said, line) is not None:
                code, said = self.deployment.tool(*words, at=at)
                assert code == 0, f"following the advice did not let {words[0]} succeed: {line}"
                return
        raise AssertionError(f"{words[0]} failed without advice that the operator can follow")

    def finish(self) -> None:
        """Forgets the findings and losses of an incident that is over."""
        self.has_lost_nodes = False
        self._followed.clear()
        self._said.clear()
        self._since.clear()

    def _follow_any(self, name: tuple[str, ...], text: str, advice: str, machine: Machine) -> bool:
        """Follows the first line of a finding's advice that applies. Returns whether there is one."""
        for line in map(str.strip, advice.splitlines()):
            if (is_done := self._follow(text, line)) is not None:
                if is_done:
                    self._followed[name] = Followed(line, machine, time.monotonic())
                return True
        return False

    def _follow(self, text: str, line: str) -> bool | None:
        """Returns whether the line was carried out successfully, or None if it does not apply or only says to wait."""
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
        if FREE_DISK.search(line) and (full := [machine for machine in self.foreign_files
                                                if f"{machine.ip}:" in text or f"{machine.name}:" in text]):
            self.deployment.note(f"follow at {full[0]}: {line}")
            self.foreign_files.pop(full[0]).unlink()
            return True
        line = SIZE.sub(lambda found: f"{found[1]} {self.sizes.get(found[1], 'SIZE')}", line)
        command = COMMAND.search(line)
        if not command or "redis-cli" in line or PLACEHOLDER.search(command[1]) or not self._holds(line[:command.start()]):
            return None
        self.deployment.note(f"follow: {line}")
        code, said = self.deployment.tool(*shlex.split(command[1])[1:])
        if promotion := PROMOTION.search(said):     # `recover` has found a shard's best copy in the standby site.
            self.deployment.note(f"follow: {promotion[0]}")
            code = self.deployment.tool(*shlex.split(promotion[1]))[0]
            if code == 0:
                self.deployment.home = self.deployment.site(is_home=False)[0].settings.site
        return code == 0

    def _holds(self, condition: str) -> bool:
        """Whether the words before a command describe the situation."""
        if re.search("permanently lost|is lost", condition):
            return self.has_lost_nodes
        if re.search("(?i)raise (the limit|maxmemory)", condition):
            return bool(self.sizes)
        return condition in ("", "if the user was deleted", "to rejoin its cluster", "to wait for it")

    def _named(self, text: str) -> Machine | None:
        """Returns the running machine whose address begins the text."""
        return next((machine for machine in self.deployment.members + self.deployment.strangers
                     if machine.process and text.partition(":")[0] in (machine.ip, machine.name)), None)
