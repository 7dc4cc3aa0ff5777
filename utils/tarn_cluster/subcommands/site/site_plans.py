"""Decides whether a switchover or a promotion is safe, and describes its risks. Pure functions."""

from __future__ import annotations

from typing import Iterator, List, NamedTuple, Optional, Sequence, Tuple

from ...model.cluster import Cluster
from ...model.effort import size_text
from ...model.node import Node, count_text, named
from ...model.sites import EPOCH_FLOOR_STEP, SiteShard, is_candidate, lag_of, site_shards, standby_shards
from ...model.writability import disk_problem, memory_shortage, shortages
from ...planning.check.findings import of_settings


def switch_errors(cluster: Cluster) -> Iterator[str]:
    """Returns the reasons why the standby site could not accept writes."""
    for shard in standby_shards(cluster):
        ready = sum("fail" not in node.flags and not disk_problem(node) for node in shard.candidates)
        if "fail" in shard.primary.flags:
            yield f"The primary of {shard.title} has failed."
        elif ready < shard.quorum:
            yield (f"Site {cluster.sites.standby} has {count_text(ready, 'ready node')} for {shard.title}, but writes need "
                   f"{shard.quorum}.")
            yield from (f"{text}." for text in map(disk_problem, shard.nodes) if text)


def _awaits_rescue(node: Node) -> bool:
    """Whether the node stays with an older history until it has saved a rescue snapshot."""
    return bool(node.number("tarn_rescue_in_progress") or node.number("tarn_rescue_failing"))


def _share_history(one: Node, other: Node) -> bool:
    return one.info.get("master_replid") == other.info.get("master_replid")


def _unsaved_copies(shard: SiteShard, primary: Node) -> Iterator[str]:
    """Names the nodes that cannot follow the primary until they have saved their rescue snapshot."""
    for node in shard.nodes:
        if _awaits_rescue(node) and not _share_history(node, primary):
            yield (f"{node.address} has not saved its rescue snapshot yet. Until it has, it does not replicate or count "
                   "toward the write quorum.")


SWITCH_LAG_SECONDS_MAX = 5      # writes pause while the standby site catches up


def switch_objections(cluster: Cluster) -> Iterator[str]:
    """Returns the reasons against a switchover that --force overrides."""
    for shard in standby_shards(cluster):
        if not shard.lag or shard.lag.seconds > SWITCH_LAG_SECONDS_MAX:
            yield f"The lag of {shard.title} is {shard.lag or 'unknown'}. The limit is {SWITCH_LAG_SECONDS_MAX} s."
        yield from (f"{text}." for node in shard.nodes for text in shortages(node, shard.primary))
        yield from _unsaved_copies(shard, shard.primary)
    for finding in of_settings(cluster):
        yield f"Clients may fail after the switchover, because {finding.text}\n    {finding.command}"
    if unread := [node.address for node in cluster.nodes.values()
                  if "fail" not in node.flags and (node.users is None or node.options is None)]:
        yield (f"Users and options were not compared, because ACL LIST or CONFIG GET failed on {named(unread)}. "
               "Connect as a user that may run them and CLUSTER SITE.")


class Promotion(NamedTuple):
    """The expected result of promoting a site. The nodes make the final choice of primaries."""

    promoter: Node              # has the newest topology, and receives the command
    shards: List[str]
    risks: List[str]
    objections: List[str]       # risks that need --force


def running(shard: SiteShard) -> List[Node]:
    """Returns the nodes that answer. Failure flags come from the lost site, so they do not count."""
    return [node for node in shard.nodes if not node.problem]


def writable(shard: SiteShard) -> List[Node]:
    """Returns the running nodes that can count toward a write quorum."""
    return [node for node in running(shard) if not disk_problem(node)]


def _epoch(shard: SiteShard, node: Node) -> int:
    """Returns the epoch of the node's history, or 0 if it has no WAL yet."""
    return max(other.number("tarn_site_history_epoch") for other in running(shard) if _share_history(node, other))


def _recency(shard: SiteShard, node: Node) -> Tuple[float, ...]:
    """Returns a key that sorts the newest copy last, like is_newer() in site_promotion.c."""
    epoch = _epoch(shard, node)
    is_saving = all(_awaits_rescue(other) for other in running(shard) if _share_history(node, other))
    return epoch >= EPOCH_FLOOR_STEP or not is_saving, epoch, node.number("slave_repl_offset")


def _best_copy(shard: SiteShard) -> Optional[Node]:
    """Predicts the choice of the nodes."""
    def rank(node: Node) -> Tuple[float, ...]:
        return (is_candidate(node), not disk_problem(node), node is shard.primary, *_recency(shard, node),
                not memory_shortage(node))
    return max(running(shard), key=rank) if running(shard) else None


def _shard_line(shard: SiteShard) -> str:
    best = _best_copy(shard)
    if not best:
        return f"{shard.title}: no running node"
    state = "already the primary" if best is shard.primary else f"lag {lag_of(best) or 'unknown'}"
    return f"{shard.title}: {state}; {count_text(best.keys, 'key')} on {best.address}"


def _shard_objections(shard: SiteShard) -> Iterator[str]:
    if not running(shard):
        yield f"No running node has {shard.title}. They stay unavailable until the other site returns."
    elif not any(map(is_candidate, running(shard))):
        yield f"The copy of {shard.title} is INCOMPLETE, so keys of any age may be lost."
    best = _best_copy(shard)
    if best:
        yield from _unsaved_copies(shard, best)
    if best and disk_problem(best):
        yield f"The best copy of {shard.title} is on a node that cannot write. Fix its disk first."
    if best and memory_shortage(best):
        yield f"The best copy of {shard.title} is on a node that lacks memory. Raise its maxmemory first."


def _passed_over(shard: SiteShard) -> Iterator[str]:
    """Describes the writes that are lost because a newer copy cannot become the primary."""
    best = _best_copy(shard)
    for node in running(shard):
        if best and is_candidate(node) and disk_problem(node) and _recency(shard, node) > _recency(shard, best):
            lead = node.number("slave_repl_offset") - best.number("slave_repl_offset")
            amount = f" ({size_text(lead)} of WAL)" if _share_history(node, best) else ""
            yield (f"{node.address} has newer writes to {shard.title} than {best.address}{amount}. They are lost, even if "
                   "WAITSTANDBY acknowledged them, unless you fix its disk first.")


def _other_histories(shard: SiteShard) -> Iterator[str]:
    """Names the copies that may predate a loss of data. INFO does not tell them from copies that missed a failover."""
    best = _best_copy(shard)
    for node in running(shard):
        if best and node.keys and not _share_history(node, best):
            yield (f"{node.address} has {count_text(node.keys, 'key')} from another history of {shard.title}, and will "
                   "replace them. It first saves what the new primary lacks, in a rescue snapshot or in divergence files.")


def _risks(cluster: Cluster, site: str, other: str) -> Iterator[str]:
    shards, nodes = site_shards(cluster, site), cluster.site_nodes(site)
    yield f"Writes that have not reached {site} are lost, even if they were acknowledged."
    yield f"Repeat recent deletions of users and changes of passwords, which {site} may have missed."
    yield f"If {other} is only cut off, it accepts writes until the sites reconnect. Stop its nodes or its clients."
    if {node.info.get("tarn_cluster_leader") for node in nodes} & {node.id for node in cluster.site_nodes(other)}:
        yield f"Site {site} has just heard from {other}, which may still be running."
    if len(shards) > 1:
        yield "A recent cross-shard transaction may survive on only some of its shards."
    if cluster.running_jobs:
        yield "Running slot migrations are canceled."
    for shard in shards:
        yield from (f"{text}." for node in running(shard) for text in (disk_problem(node), memory_shortage(node)) if text)
        yield from _passed_over(shard)
        yield from _other_histories(shard)
        if 0 < len(writable(shard)) < shard.quorum:
            yield (f"Writes to {shard.title} need {shard.quorum} nodes, but {site} has {len(writable(shard))}. They fail "
                   "until you add nodes, or lower write-quorum and min-replicas-to-write.")
        elif len(writable(shard)) == 1:
            yield f"The primary of {shard.title} will have no replica."
    if rescued := [node.address for node in nodes if node.number("tarn_rescue_snapshots")]:
        yield f"A promotion does not restore the rescue snapshots on {named(rescued)}. See: " + cluster.suggest("check")
    if differing := [node.address for node in nodes if node.number("tarn_cluster_config_differs")]:
        yield f"Users or critical options differ from the rest of the cluster on {named(differing)}."


def plan_promotion(cluster: Cluster, promoter: Node, serving: Sequence[Node]) -> Promotion:
    """Plans the promotion of the promoter's site. `serving` are nodes of the other site that still have a leader."""
    site, other = promoter.site, cluster.sites.other(promoter.site)
    shards = site_shards(cluster, site)
    objections = [line for shard in shards for line in _shard_objections(shard)]
    objections += (f"{node.address} may have newer data, but is {'still loading it' if node.is_loading else 'not responding'}."
                   for node in cluster.site_nodes(site) if node.blocks_promotion)
    if serving:
        objections.insert(0, f"Site {other} is still running. If the sites are connected, a switchover loses nothing: "
                          + cluster.suggest("site", "switch", site))
    return Promotion(promoter, list(map(_shard_line, shards)), list(_risks(cluster, site, other)), objections)


def accepts_writes(shard: SiteShard) -> bool:
    """Whether the shard's primary serves, and has its write quorum."""
    primary = shard.primary
    return (primary.info.get("role") == "master" and primary.info.get("cluster_state") == "ok"
            and sum(node.is_in_sync for node in running(shard)) >= shard.quorum)
