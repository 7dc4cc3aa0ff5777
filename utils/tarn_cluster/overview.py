"""The text of `tarn-cluster --help`: the common options, and the subcommands by task."""

from __future__ import annotations

from textwrap import fill
from typing import Mapping

from .connection.endpoint import FORMS_TEXT

COLUMNS = 79
GROUPS = {
    "Inspect": ("status", "check", "memory", "report", "plan"),
    "Configure": ("config", "users", "databases", "scripts"),
    "Create and resize": ("create", "add", "remove", "drain", "rebalance", "reshard"),
    "Back up and undo": ("backup", "restore", "history", "diff", "undo"),
    "Repair, and switch sites": ("heal", "replace", "recover", "site"),
}
INTRODUCTION = """\
Inspect, resize, back up and repair a Tarn server or cluster, or a cluster of
Valkey or Redis 7 or later. Run `tarn-cluster SUBCOMMAND --help` for details.
If something is wrong, start with `tarn-cluster check --node HOST:PORT`.

Common options, after the subcommand:
  --node ADDRESS  connect to this server, or to this node of the cluster
                  (default: $TARN_NODE, or 127.0.0.1:6379)
  --user NAME     authenticate as this ACL user
  --cacert FILE   connect with TLS, and trust the CA certificates in this file
  --dry-run       print the plan of a change, and change nothing
  --yes           make the change without asking for confirmation"""
NOTES = (f"{FORMS_TEXT} A password that is not in a URL is read from REDISCLI_AUTH, TARN_PASSWORD or TARN_AUTH, or "
         "prompted for. NODE is a node's ADDRESS, its port, or a prefix of its ID.")


def overview(summaries: Mapping[str, str]) -> str:
    """Formats the help from each subcommand's summary. Bash completion finds the names by their indentation."""
    assert sorted(summaries) == sorted(name for names in GROUPS.values() for name in names)

    def row(name: str) -> str:
        return fill(summaries[name], COLUMNS, initial_indent=f"    {name:<11}", subsequent_indent=" " * 15)

    groups = ("\n".join([f"{title}:", *map(row, names)]) for title, names in GROUPS.items())
    return "\n\n".join([INTRODUCTION, *groups, fill(NOTES, COLUMNS)])
