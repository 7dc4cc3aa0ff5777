"""What the standby site has of each shard, and how `status` describes it. Pure functions."""

from __future__ import annotations

from typing import Any, Dict, List, NamedTuple, Optional, Sequence

from .cluster import Cluster
from .effort import size_text
from .fence import COUNT_OPTION, Stage, stage_of
from .node import Node, brief_ranges, count_text, named, slot_ranges

EPOCH_FLOOR_STEP = 1_000_000    # src/core/oplog/epoch_floor.h
STANDBY_NODES_MIN = 2           # per shard: a node cannot be promoted during a full sync


class Lag(NamedTuple):
    """How far a copy is behind its primary."""

    seconds: float
    bytes: int

    def __str__(self) -> str:
        return f"{self.seconds:,.2f} s, {size_text(self.bytes)}"


def lag_of(node: Node) -> Optional[Lag]:
    """Returns the lag that a primary reports for the other site, or that a standby node reports for itself."""
    if node.info.get("tarn_site_lag_ms", "-1") == "-1":
        return None
    return Lag(node.number("tarn_site_lag_ms") / 1000, node.number("tarn_site_lag_bytes"))


def is_candidate(node: Node) -> bool:
    """Whether a promotion could choose the node. If the node is unreachable from here, the topology decides."""
    if node.problem:
        return node.is_complete and "fail" not in node.flags
    return node.is_complete and bool(node.number("tarn_site_candidate"))


class SiteShard(NamedTuple):
    """The nodes that one site has of a shard with slots."""

    primary: Node               # may be in either site
    nodes: List[Node]

    @property
    def title(self) -> str:
        """Names the shard in a sentence."""
        return f"slots {brief_ranges(self.primary.slots)}"

    @property
    def candidates(self) -> List[Node]:
        """The nodes with a complete copy."""
        return list(filter(is_candidate, self.nodes))

    @property
    def lag(self) -> Optional[Lag]:
        """The primary's measurement, or else that of the most recent copy."""
        return lag_of(self.primary) or min(filter(None, map(lag_of, self.candidates)), default=None)

    @property
    def quorum(self) -> int:
        """The number of nodes that the site needs in order to accept writes."""
        counts = (int((node.options or {}).get(COUNT_OPTION, 0)) for node in self.nodes)
        return max([self.primary.quorum, *(node.quorum for node in self.nodes),
                    *(count + 1 for count in counts if stage_of(count) == Stage.OPEN)])

    @property
    def wanted(self) -> int:
        """The number of nodes that a standby site should have."""
        return max(self.quorum, STANDBY_NODES_MIN)


def site_shards(cluster: Cluster, site: str) -> List[SiteShard]:
    """Returns the site's part of each shard, in the order of their slots."""
    return sorted((SiteShard(shard[0], [node for node in shard if node.site == site])
                   for shard in cluster.shards if shard[0].slots), key=lambda shard: shard.primary.slots[0])


def standby_shards(cluster: Cluster) -> List[SiteShard]:
    """Returns the standby site's part of each shard, or nothing if there is no standby site."""
    return site_shards(cluster, cluster.sites.standby) if cluster.sites.standby else []


def is_standby_down(cluster: Cluster) -> bool:
    """Whether the home site has marked all standby nodes as failed."""
    return bool(cluster.sites.standby) and all("fail" in node.flags for node in cluster.site_nodes(cluster.sites.standby))


def suggest_at(cluster: Cluster, site: str, *words: object) -> str:
    """Returns a command line that connects to a node of the site."""
    node = min(cluster.site_nodes(site), key=lambda node: (bool(node.problem), "myself" not in node.flags))
    return Cluster(cluster.nodes, cluster.access, asked=node.address).suggest(*words)


def switch_progress(nodes: Sequence[Node]) -> str:
    """Describes how far a switchover has come."""
    primaries = [node for node in nodes if node.slots]
    moved = sum(not node.is_standby for node in primaries)
    return f"{moved} of {count_text(len(primaries), 'shard')} switched" + (", moving the votes" if moved == len(primaries) else "")


def _promotion_text(cluster: Cluster) -> str:
    """Says whether the standby site could be promoted now."""
    nodes = cluster.site_nodes(cluster.sites.standby)
    if is_standby_down(cluster) and all(node.problem for node in nodes):
        is_detached = not any(node.is_complete for node in nodes)
        return "unknown, because the site is unreachable" + (" and detached" if is_detached else "")
    if lacking := [slot for shard in standby_shards(cluster) if not shard.candidates for slot in shard.primary.slots]:
        return f"not possible without losing older data: the site has no complete copy of slots {brief_ranges(lacking)}"
    if down := [node.address for node in nodes if node.blocks_promotion]:
        return f"possible, but needs --force if these nodes are down: {named(down)}"
    return "possible now"


def replay_notes(cluster: Cluster) -> List[str]:
    """Points out the writes that a promotion has discarded. The nodes do not know whether they were replayed."""
    nodes = [node.address for node in cluster.site_nodes(cluster.sites.standby) if node.number("tarn_divergence_effects")]
    if not nodes or not cluster.sites.generation:
        return []
    return [f"Note: these nodes have saved lost writes in divergence files: {named(nodes)}. If you have not replayed them, "
            "do so before a switchover. See: tarn-log diverged replay"]


def _name_notes(cluster: Cluster) -> List[str]:
    """Points out the nodes whose cluster-site the cluster has rejected, if their options were read."""
    return [f"Note: {node.address} has cluster-site {name}, but is in site {node.site}. Correct the option"
            for node in cluster.nodes.values() if (name := (node.options or {}).get("cluster-site")) and name != node.site]


def _ready_count(cluster: Cluster, shard: SiteShard) -> int:
    """Counts the candidates. In a cut-off standby site nobody marks nodes as failed, so they must answer."""
    return sum(not (cluster.is_cut_off and node.problem) for node in shard.candidates)


def status_lines(cluster: Cluster) -> List[str]:
    """Returns what `status` prints about the sites."""
    sites = cluster.sites
    if not sites.standby:
        return []
    lines = [f"{role} site: {site}, {count_text(len(cluster.site_nodes(site)), 'node')}"
             + (f", unreachable from {other}" if is_down else "")
             for role, site, other, is_down in (("Home", sites.home, sites.standby, cluster.is_cut_off),
                                                ("Standby", sites.standby, sites.home, is_standby_down(cluster)))]
    if sites.is_switching:
        return [*lines, f"Switchover to {sites.home} in progress: {switch_progress(list(cluster.nodes.values()))}"]
    lines += (f"    {shard.title}: lag {shard.lag or 'unknown'}; {_ready_count(cluster, shard)} of "
              f"{count_text(len(shard.nodes), 'node')} ready" for shard in standby_shards(cluster))
    return [*lines, f"Promotion of {sites.standby}: {_promotion_text(cluster)}", *replay_notes(cluster),
            *_name_notes(cluster)]


def as_json(cluster: Cluster) -> Optional[Dict[str, Any]]:
    """Returns the field `sites` of `status --json`. An unknown lag is null."""
    sites, shards = cluster.sites, standby_shards(cluster)
    if not sites.standby:
        return None
    return {
        "home": sites.home, "standby": sites.standby, "switching": sites.is_switching, "generation": sites.generation,
        "connected": not cluster.is_cut_off and not is_standby_down(cluster),
        "promotable": bool(shards) and all(shard.candidates for shard in shards),
        "shards": [{"shard": shard.primary.id, "slots": slot_ranges(shard.primary.slots),
                    "standby_nodes": len(shard.nodes), "ready_nodes": _ready_count(cluster, shard),
                    "lag_seconds": shard.lag.seconds if shard.lag else None,
                    "lag_bytes": shard.lag.bytes if shard.lag else None} for shard in shards],
    }
