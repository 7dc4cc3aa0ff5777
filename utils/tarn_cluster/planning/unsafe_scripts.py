"""Scripts and functions that need their database on one shard, as CLUSTER UNSAFE-SCRIPTS reports them, and the remedy."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from typing import Any, Collection, Dict, List, NamedTuple, Optional, Sequence, Tuple

from ..connection.link import NodeError
from ..model.cluster import READERS, Cluster
from ..model.node import Node, count_text, printable
from ..model.slots import ANCHOR, Move
from ..model.times import moment_text
from .capacity_plans import merge_steps

AT_RISK = "tarn_cluster_unsafe_scripts"     # INFO fields; other servers lack them
FAILING = "tarn_cluster_failing_scripts"
FAILING_MS = 3_600_000                      # the period that FAILING covers
SHOWN_MAX = 10
REASONS = {
    "declared-keys": "declares keys in several slots",
    "undeclared-key": "uses an undeclared key that may be on another shard",
    "databases": "uses keys in several databases",
}
NO_PERMISSION = "No node returned the list. Check that this user has the permission +cluster|unsafe-scripts."


class Script(NamedTuple):
    """One script or function in one database. The field names appear in `scripts --json`."""

    db: int
    type: str
    name: str
    reason: str
    command: str
    keys: Tuple[str, ...]       # escaped samples, as far as the user may read them
    at_risk: bool               # the script can fail with the current set of sharded databases
    last_run_ms: int
    last_failure_ms: int        # 0 if it has not failed

    @staticmethod
    def parse(reply: Sequence[Any]) -> Script:
        """Converts one entry of the server's reply."""
        row: Dict[str, Any] = {name.decode().replace("-", "_"): printable(value) if isinstance(value, bytes) else value
                               for name, value in zip(reply[::2], reply[1::2])}
        row.update(keys=tuple(map(printable, row["keys"])), at_risk=bool(row["at_risk"]))
        return Script(*(row[name] for name in Script._fields))

    def describe(self) -> str:
        """Two indented lines: what the script does, then when it ran and with which keys."""
        reason = REASONS.get(self.reason) or f"calls {self.command.upper()}"
        time = moment_text((self.last_failure_ms or self.last_run_ms) // 1000 * 1000)
        samples = ", ".join(f'"{key}"' for key in self.keys)
        return (f"  Database {self.db}: {self.type} {self.name} {reason}\n"
                f"    last {'failed' if self.last_failure_ms else 'ran'} {time}" + (samples and f"; sample keys: {samples}"))


def recording_nodes(cluster: Cluster) -> List[Node]:
    """The reachable nodes whose version records unsafe scripts."""
    return [node for node in cluster.nodes.values() if AT_RISK in node.info and not node.problem]


def read(cluster: Cluster) -> Optional[List[Script]]:
    """Returns the scripts, the failed ones first, or None if no node lists them for this user. Every node is asked,
    because the nodes exchange their entries with a delay."""
    def ask(node: Node) -> Optional[List[Script]]:
        with suppress(NodeError), closing(cluster.link(node)) as link:
            return [Script.parse(row) for row in link.ask("CLUSTER", "UNSAFE-SCRIPTS")]
        return None
    with ThreadPoolExecutor(READERS) as readers:
        replies = [reply for reply in readers.map(ask, recording_nodes(cluster)) if reply is not None]
    copies = sorted((script for reply in replies for script in reply),
                    key=lambda script: (script.last_failure_ms, script.last_run_ms))
    latest = {(script.db, script.type, script.name): script for script in copies}
    return sorted(latest.values(), key=lambda script: (not script.last_failure_ms, script)) if replies else None


def report(cluster: Cluster, scripts: Sequence[Script]) -> List[str]:
    """The output of `tarn-cluster scripts`."""
    at_risk = [script for script in scripts if script.at_risk]
    others = [script for script in scripts if not script.at_risk]
    lines = [] if scripts else ["No recently run script or function is unsafe to shard."]
    if others:
        lines += ["These scripts work as long as their databases stay unsharded:", *map(Script.describe, others)]
    if at_risk:
        lines += ["These scripts can fail if several shards own slots:", *map(Script.describe, at_risk),
                  *_remedy(cluster, at_risk), *_balancer_lines(cluster)]
    return lines


def growth_warnings(cluster: Cluster) -> List[str]:
    """Names the scripts that another shard can break, and the remedy."""
    scripts = read(cluster)
    at_risk = [script for script in scripts or () if script.at_risk]
    count = _count(cluster, AT_RISK) if scripts is None else len(at_risk)
    return [f"Warning: {count_text(count, 'script')} can fail if several shards own slots. A script that fails halfway "
            "keeps its earlier writes.", *_details(cluster, at_risk)] if count else []


def may_break(cluster: Cluster, moves: Sequence[Move]) -> bool:
    """Whether a plan puts known scripts at risk. Gathering all slots on one of their current owners does not."""
    slots = {node.id: len(node.slots) for node in _owners(cluster)}
    before = set(slots)
    for move in moves:
        slots[move.source] -= len(move.slots)
        slots[move.target] = slots.get(move.target, 0) + len(move.slots)
    after = {owner for owner, count in slots.items() if count}
    if not moves or len(after) == 1 and after <= before:
        return False
    return _count(cluster, AT_RISK) > 0 or any(script.at_risk for script in read(cluster) or ())


def sharding_warnings(cluster: Cluster, databases: Collection[int]) -> List[str]:
    """Names the scripts that are put at risk by sharding these databases."""
    if not databases or not recording_nodes(cluster):
        return []
    scripts = read(cluster)
    if scripts is None:
        return [f"Warning: cannot check for scripts that are unsafe to shard. {NO_PERMISSION}"]
    found = [script for script in scripts if script.db in databases]
    return [f"Warning: after this change, {count_text(len(found), 'script')} can fail if several shards own slots.",
            *_listing(cluster, found),
            "Leave their databases unsharded, or give the keys of each script a common hash tag."] if found else []


def check_notes(cluster: Cluster) -> List[str]:
    """Names the scripts that have failed across shards in the last hour, or that the balancer is waiting on."""
    if len(_owners(cluster)) < 2:
        waiting = _balancer_lines(cluster)
        return [*growth_warnings(cluster), *waiting] if waiting else []
    scripts = read(cluster)
    since_ms = _count(cluster, "server_time_usec") // 1000 - FAILING_MS
    failed = [script for script in scripts or () if script.at_risk and script.last_failure_ms > since_ms]
    count = _count(cluster, FAILING) if scripts is None else len(failed)
    return [f"Warning: {count_text(count, 'script')} failed across shards in the last hour.",
            *_details(cluster, failed)] if count else []


def status_lines(cluster: Cluster) -> List[str]:
    """A summary for `status`."""
    at_risk, failing = _count(cluster, AT_RISK), _count(cluster, FAILING)
    summary = (f"{count_text(failing, 'script')} failed across shards in the last hour" if failing else
               f"{count_text(at_risk, 'script')} can fail if several shards own slots")
    return [f"{summary}. For the remedy: {cluster.suggest('scripts')}", *_balancer_lines(cluster)] if at_risk else []


def _count(cluster: Cluster, field: str) -> int:
    """The largest value of an INFO field."""
    return max((node.number(field) for node in recording_nodes(cluster)), default=0)


def _owners(cluster: Cluster) -> List[Node]:
    """The primaries with slots. The one with the unsharded databases comes first."""
    return sorted((node for node in cluster.nodes.values() if node.slots),
                  key=lambda node: (ANCHOR not in node.slots, node.address))


def _ask_pairs(cluster: Cluster, node: Node, *words: str) -> Dict[bytes, Any]:
    """A reply of names and values, or nothing if the node refuses the command."""
    with suppress(NodeError), closing(cluster.link(node)) as link:
        reply = link.ask(*words)
        return dict(zip(reply[::2], reply[1::2]))
    return {}


def _balancer_lines(cluster: Cluster) -> List[str]:
    """Says how to decide, if the balancer is waiting because of scripts."""
    if not _count(cluster, AT_RISK):
        return []
    leader = max(recording_nodes(cluster), key=lambda node: node.number("tarn_cluster_is_leader"))
    if b"scripts would fail" not in _ask_pairs(cluster, leader, "CLUSTER", "REBALANCE").get(b"message", b""):
        return []
    return ["The balancer gives no slots to a second shard until you apply the remedy, or accept the failures with: "
            + cluster.suggest("rebalance")]


def _listing(cluster: Cluster, scripts: Sequence[Script]) -> List[str]:
    """Describes the first scripts, and counts the rest."""
    rest = [f"  and {len(scripts) - SHOWN_MAX} more: {cluster.suggest('scripts')}"] if len(scripts) > SHOWN_MAX else []
    return [*map(Script.describe, scripts[:SHOWN_MAX]), *rest]


def _details(cluster: Cluster, scripts: Sequence[Script]) -> List[str]:
    """The scripts and their remedy. An empty list means that the user may not read them."""
    return [*_listing(cluster, scripts), *_remedy(cluster, scripts)] if scripts else [NO_PERMISSION]


def _remedy(cluster: Cluster, scripts: Sequence[Script]) -> List[str]:
    """The ways to keep these scripts working."""
    databases = sorted({script.db for script in scripts if cluster.is_sharded(script.db)})
    lines = _unshard_steps(cluster, ",".join(map(str, databases))) if databases else []
    if databases:
        lines.append("Alternatively, point the application at an unsharded database, or declare each script's keys and "
                     "give them a common hash tag.")
    if any(script.reason == "flushall" for script in scripts):
        lines.append("FLUSHALL in a script fails even in an unsharded database. Replace it with FLUSHDB.")
    return [*lines, f"After changing the application, clear this warning with: {cluster.suggest('scripts', '--reset')}"]


def steps_on_one_shard(cluster: Cluster, steps: List[str]) -> List[str]:
    """Surrounds commands with those that migrate all slots to one shard and back. The other primaries must not become
    replicas meanwhile, or they could not take slots again. If the data does not fit on one shard, the first step raises
    maxmemory."""
    owners = _owners(cluster)
    weights = [f"--weight={shard[0].address}=0" for shard in cluster.shards
               if shard[0] is not owners[0] and not shard[0].failed]
    steps = [cluster.suggest("rebalance", *weights), *steps, cluster.suggest("rebalance")]
    paused = {"cluster-allow-replica-migration": "no", "cluster-rebalance": "off"}
    options = _ask_pairs(cluster, owners[-1], "CONFIG", "GET", *paused)
    current = {name.decode(): value.decode() for name, value in sorted(options.items()) if value in (b"yes", b"auto")}
    if current:
        steps = [cluster.suggest("config", "set", *(word for name in current for word in (name, paused[name]))), *steps,
                 cluster.suggest("config", "set", *(word for pair in current.items() for word in pair))]
    return [*merge_steps(cluster, owners[0]), *steps]


def _unshard_steps(cluster: Cluster, databases: str) -> List[str]:
    """The commands that unshard databases. With several shards, all slots must first return to one of them."""
    owners = _owners(cluster)
    text = (f"To keep these scripts working, unshard database {databases}"
            f"{'' if len(owners) > 1 else ' before a second shard gets slots'}. Its clients must then use the standalone port.")
    steps = [cluster.suggest("databases", "--unshard", databases)]
    if len(owners) > 1:
        text += f" These steps need enough memory on the shard of {owners[0].address} for all of the cluster's data."
        steps = steps_on_one_shard(cluster, steps)
    return [text, *(f"    {step}" for step in steps)]
