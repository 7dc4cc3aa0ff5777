"""Collects one node's files for `report`. Every command is read-only, and any of them may fail."""

from __future__ import annotations

import re
import time
from contextlib import closing
from dataclasses import dataclass, field
from typing import Any, Callable, Dict, List, NamedTuple, Sequence

from ...connection.link import Access, Address, Link, LoadingError, NodeError, RefusedError
from ...model.node import named_fields, printable
from .report_redaction import Commands, KeyRange, command_text, config_text, parse_commands, users_text

ANSWER_SECONDS_MAX = 5.0
LOG_ENTRIES_MAX = 1024


class Source(NamedTuple):
    """A command whose reply becomes a file."""

    file: str
    command: str
    convert: Callable[[Any], Any] = lambda reply: reply
    is_optional: bool = False       # some versions lack the command


def _maps(reply: Sequence[Any]) -> List[Dict[str, Any]]:
    """Converts a list of RESP2 maps."""
    return [named_fields(row) for row in reply]


def _latency_events(reply: Sequence[Any]) -> List[Dict[str, Any]]:
    """Names the columns of LATENCY LATEST."""
    return [dict(zip(("event", "time", "latest_ms", "max_ms"), row)) for row in reply]


CONFIG = Source("config.txt", "CONFIG GET *", config_text)
INFO = Source("info.txt", "INFO everything hotkeys")
COMMAND_LOGS = {    # with the unit of each log
    Source("slow-commands.txt", f"SLOWLOG GET {LOG_ENTRIES_MAX}"): "us",
    Source("large-requests.txt", f"COMMANDLOG GET {LOG_ENTRIES_MAX} large-request", is_optional=True): "bytes",
    Source("large-replies.txt", f"COMMANDLOG GET {LOG_ENTRIES_MAX} large-reply", is_optional=True): "bytes",
}
# Commands that wait for every worker come last.
# ACL LOG is left out, because a mistaken login can put a password in place of the user name.
SOURCES = (
    *COMMAND_LOGS,
    CONFIG,
    Source("users.txt", "ACL LIST", users_text),
    Source("latency.json", "LATENCY LATEST", _latency_events),
    Source("cluster-nodes.txt", "CLUSTER NODES"),
    Source("cluster-info.txt", "CLUSTER INFO"),
    Source("cluster-links.json", "CLUSTER LINKS", _maps, is_optional=True),
    Source("slot-migrations.json", "CLUSTER GETSLOTMIGRATIONS", _maps, is_optional=True),
    INFO,
    Source("clients.txt", "CLIENT LIST"),
)


def utc_text(seconds: float) -> str:
    """Formats a Unix time."""
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(seconds))


@dataclass
class NodeReport:
    """One node's replies, which are not redacted yet."""

    address: Address
    id: str = ""                    # empty without a cluster
    replies: Dict[Source, Any] = field(default_factory=dict, repr=False)
    commands: Commands = field(default_factory=dict, repr=False)
    gaps: List[str] = field(default_factory=list)       # what is missing, and why

    def collect(self, access: Access, is_single: bool) -> None:
        """Runs the commands. The first timeout ends the attempt, so a hung node costs only one."""
        refused: Dict[str, List[str]] = {}
        with closing(Link(self.address, access, ANSWER_SECONDS_MAX)) as link:
            try:
                self._read_sources(link, is_single, refused)
                if any(self.replies.get(log) for log in COMMAND_LOGS):
                    rows = link.ask_each([("COMMAND",)])[0]
                    self.commands.update(parse_commands(rows) if isinstance(rows, list) else {})
            except NodeError as error:
                self.gaps.append(str(error).replace(str(self.address), "the node", 1))
        self.gaps += [f"{', '.join(dict.fromkeys(names))}: {reason}" for reason, names in refused.items()]

    def _read_sources(self, link: Link, is_single: bool, refused: Dict[str, List[str]]) -> None:
        """Fills in the replies, and adds each rejected command to `refused`, under its reason."""
        for source in SOURCES:
            words = source.command.split()
            if is_single and words[0] == "CLUSTER":
                continue
            try:
                self.replies[source] = link.ask(*words)
            except (RefusedError, LoadingError) as error:
                reason = _reason(error)
                if not (source.is_optional and reason == "unknown command" or "cluster support disabled" in reason):
                    refused.setdefault(reason, []).append(" ".join(filter(str.isupper, words)))
        # INFO names the commands that have run, even if the user may not run COMMAND.
        names = re.findall(rb"^cmdstat_([^:]+):", self.replies.get(INFO, b""), re.MULTILINE)
        self.commands = dict.fromkeys(map(printable, names), KeyRange())

    def option(self, name: str) -> str:
        """Returns an option's value, or an empty string if it is unknown."""
        return printable(named_fields(self.replies.get(CONFIG, ())).get(name, b""))

    def files(self, commands: Commands, shows_keys: bool) -> Dict[str, Any]:
        """Returns the content of each file, by its name."""
        def log_text(entries: Sequence[Any], unit: str) -> str:
            return "".join(f"{utc_text(seconds)} {amount:>9} {unit}  addr={printable(client)} name={printable(name)}  "
                           f"{command_text(words, commands, shows_keys)}\n"
                           for _, seconds, amount, words, client, name, *_ in entries)
        return {source.file: log_text(reply, COMMAND_LOGS[source]) if source in COMMAND_LOGS else source.convert(reply)
                for source, reply in self.replies.items()}


def _reason(error: NodeError) -> str:
    """Returns why a command was rejected, in words that are the same for all commands and nodes."""
    if isinstance(error, LoadingError):
        return "the node is loading its data"
    reason = str(error).partition(": ")[2]
    if "no permissions" in reason:
        return "permission denied"
    return "unknown command" if re.match("unknown (sub)?command", reason, re.IGNORECASE) else reason
