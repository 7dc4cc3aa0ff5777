"""The health warnings of a server. Tarn judges itself by the table in src/core/health/health_rules.c."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from itertools import chain
from typing import NamedTuple

PREFIX = "tarn_health_"
SEPARATOR = " | "
# INFO health has this field even if no rule applies.
CHECKED = "tarn_rules_checked"


class HealthWarning(NamedTuple):
    """A rule that applies to a server."""

    code: str
    severity: str       # critical, warning or note
    scope: str          # node, or cluster if all nodes report the same and the title names the nodes concerned
    title: str
    detail: str = ""
    advice: str = ""

    @property
    def sentence(self) -> str:
        """The warning as the server log has it."""
        return f"{self.title}: {self.advice}." if self.advice else f"{self.title}."


def parse_health(info: Mapping[str, str], options: Mapping[str, str] | None = None) -> dict[str, HealthWarning]:
    """Returns the warnings by their codes. Without INFO health, these are only the ones of INFO cluster, and plain failures."""
    found = _of_rules(info) if CHECKED in info else chain(_of_cluster(info), _of_failures(info, options or {}))
    return {warning.code: warning for warning in found}


def _of_rules(info: Mapping[str, str]) -> Iterator[HealthWarning]:
    for name, value in info.items():
        if name.startswith(PREFIX):
            yield HealthWarning(name.removeprefix(PREFIX), *value.split(SEPARATOR)[:5])


def _of_cluster(info: Mapping[str, str]) -> Iterator[HealthWarning]:
    """Each count that is not 0 has a sentence. One more sentence comes first if the node itself has a problem. Tarn 0.5.0
    gives that problem no code, so it counts as the most severe one."""
    pairs = (pair.partition("=") for pair in info.get("tarn_cluster_weaknesses", "").split(","))
    codes = [code for code, _, count in pairs if count not in ("", "0")]
    sentences = list(filter(None, info.get("tarn_cluster_weakness", "").split(SEPARATOR)))
    if len(sentences) > len(codes):
        yield HealthWarning(info.get("tarn_cluster_problem", "fenced"), "critical", "node", "The node has a problem",
                            advice=sentences.pop(0))
    for code, sentence in zip(codes, sentences or codes):
        title, _, advice = sentence.removesuffix(".").partition(": ")
        yield HealthWarning(code, "warning", "node" if code == "cannot_reconnect" else "cluster", title, advice=advice)


def _of_failures(info: Mapping[str, str], options: Mapping[str, str]) -> Iterator[HealthWarning]:
    """Redis, Valkey and Tarn 0.5.0 have no table of rules, so only the failures that their INFO states are found."""
    limit, used = int(info.get("maxmemory", 0)), int(info.get("used_memory", 0)) - int(info.get("mem_not_counted_for_evict", 0))
    down_seconds = int(info.get("master_link_down_since_seconds", 0))    # -1: it has never had a connection
    for code, title, applies in (
            ("log_fails", "The append-only log cannot be written", info.get("aof_last_write_status") == "err"),
            ("snapshot_failed", "The last snapshot failed", info.get("rdb_last_bgsave_status") == "err"),
            ("files_missing", "Data files were deleted, altered or moved", info.get("tarn_files_missing") == "1"),
            ("memory_full", "Memory is full, so writes are refused",
             info.get("role") == "master" and info.get("maxmemory_policy") == "noeviction"
             and info.get("tarn_cold_enabled") != "1" and 0 < limit <= used),
            ("replica_disconnected", "The replica has no connection to its primary",
             not 0 <= down_seconds <= int(options.get("repl-ping-replica-period", 0)) and info.get("master_sync_in_progress") == "0")):
        if applies:
            yield HealthWarning(code, "critical", "node", title, advice="check its server log")
