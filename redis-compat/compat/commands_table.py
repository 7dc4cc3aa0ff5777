"""Generates docs/commands.md from a running Tarn's COMMAND DOCS and the notes in command-notes.txt."""

import fnmatch
import pathlib
import re
import textwrap
from typing import Any, Dict, List, Tuple

from .resp import Connection
from .server import Server, port_pick

NOTES_PATH = pathlib.Path(__file__).resolve().parent.parent / "command-notes.txt"
SYNTAX_COLUMNS = 88
# The groups of COMMAND DOCS, in the order of the page.
GROUP_TITLES = {"string": "String", "bitmap": "Bitmap", "hash": "Hash", "generic": "Key", "list": "List",
                "set": "Set", "sorted-set": "Sorted set", "stream": "Stream", "geo": "Geospatial",
                "hyperloglog": "HyperLogLog", "json": "JSON", "bf": "Bloom filter", "search": "Search",
                "transactions": "Transaction", "pubsub": "Publish and subscribe", "connection": "Connection",
                "server": "Server", "scripting": "Script and function", "cluster": "Cluster", "sentinel": "Sentinel"}

Fields = Dict[str, Any]


class TableError(Exception):
    """The notes or the group titles do not match the server's commands."""


def decoded(reply: Any) -> Any:
    """Converts a RESP3 reply to dictionaries, lists and strings."""
    if reply.raw[:1] not in b"%*~":
        return reply.payload.decode()
    items = [decoded(child) for child in reply.children]
    return dict(zip(items[::2], items[1::2])) if reply.raw.startswith(b"%") else items


def docs_at(port: int) -> Dict[str, Fields]:
    """Returns the documentation of each command and subcommand on a port, by names such as CLIENT LIST."""
    connection = Connection(port)
    connection.command("HELLO", "3")
    docs = decoded(connection.command("COMMAND", "DOCS"))
    connection.close()
    for fields in list(docs.values()):
        docs.update(fields.get("subcommands", {}))
    return {name.upper().replace("|", " "): fields for name, fields in docs.items()}


def commands_of(program: str) -> Dict[str, Fields]:
    """Starts a cluster node and returns all its commands. Only the Sentinel port lists SENTINEL."""
    sentinel_port = port_pick()
    server = Server(program, ("--bind", "127.0.0.1", "--cluster-enabled", "yes", "--sentinel-port", str(sentinel_port),
                              "--cluster-standalone-port", str(port_pick())), "tarn-server")
    try:
        return {**docs_at(sentinel_port), **docs_at(server.port)}
    finally:
        server.kill()


def argument_syntax(argument: Fields) -> str:
    """Formats one argument of COMMAND DOCS, including its nested arguments."""
    flags, token = argument.get("flags", ()), argument.get("token", "")
    parts = [argument_syntax(part) for part in argument.get("arguments", ())]
    if argument["type"] == "oneof":
        value = " | ".join(parts)
        if token or "optional" not in flags or "multiple" in flags:
            value = f"<{value}>"
    else:
        value = "" if argument["type"] == "pure-token" else " ".join(parts) or argument["name"]
    text = f"{token} {value}".strip()
    if "multiple" in flags:
        text += f" [{text if 'multiple_token' in flags else value} ...]"
    return f"[{text}]" if "optional" in flags else text


def notes_read(names: List[str]) -> Tuple[str, Dict[str, List[str]]]:
    """Returns the introduction of the page and the notes for each command. Every pattern must match a command."""
    _, introduction, *entries = NOTES_PATH.read_text(encoding="utf-8").split("\n@ ")
    notes: Dict[str, List[str]] = {name: [] for name in names}
    for entry in entries:
        patterns, _, text = entry.partition("\n")
        for pattern in patterns.split(", "):
            matches = fnmatch.filter(names, pattern)
            if not matches:
                raise TableError(f"{NOTES_PATH.name}: no command matches {pattern}")
            for name in matches:
                notes[name].append(text.strip())
    return introduction.partition("\n")[2].strip(), notes


def command_blocks(name: str, fields: Fields) -> List[str]:
    """Returns the heading, summary and syntax of one command as Markdown blocks."""
    blocks = [f"### {name}", fields["summary"]]
    if "deprecated_since" in fields:
        blocks[1] += f" Deprecated since Redis {fields['deprecated_since']}, but supported."
    if "arguments" in fields:
        syntax = textwrap.fill(" ".join([name, *map(argument_syntax, fields["arguments"])]), SYNTAX_COLUMNS,
                               subsequent_indent="    ", break_on_hyphens=False)
        blocks.append(f"```text\n{syntax}\n```")
    return blocks


def heading_link(heading: str) -> str:
    """Returns a Markdown link to a heading on the same page."""
    anchor = re.sub(r"[^\w-]", "", heading.lower().replace(" ", "-"))
    return f"[{heading}](#{anchor})"


def page_text(commands: Dict[str, Fields]) -> str:
    """Returns the whole page. Subcommands are listed in the group of their parent command."""
    introduction, notes = notes_read(list(commands))
    groups: Dict[str, List[str]] = {group: [] for group in GROUP_TITLES}
    for name in sorted(commands):
        group = commands[name.split()[0]]["group"]
        if group not in groups:
            raise TableError(f"add the group {group} of {name} to GROUP_TITLES")
        groups[group].append(name)
    sections = {f"{GROUP_TITLES[group]} commands": names for group, names in groups.items() if names}
    blocks = [introduction, "\n".join(f"- {heading_link(title)}" for title in sections)]
    for title, names in sections.items():
        blocks += [f"## {title}", ", ".join(heading_link(name) for name in names if " " not in name)]
        for name in names:
            blocks += command_blocks(name, commands[name]) + notes[name]
    return "\n\n".join(blocks)
