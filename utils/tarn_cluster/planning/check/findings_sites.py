"""Findings about a cluster with a standby site. Pure functions."""

from __future__ import annotations

from typing import Iterator, List

from ...connection.link import NodeError
from ...model.cluster import Cluster
from ...model.node import count_text, named
from ...model.sites import SiteShard, is_standby_down, standby_shards, suggest_at, switch_progress
from ..placement import reassignments
from .trouble import Finding, Trouble, either

RESTORE_LINK = "restore the link between the sites"


def of_site_outage(cluster: Cluster) -> List[Finding]:
    """Returns the finding that must be fixed first, if any. The usual advice, such as `recover`, would do harm."""
    return [*_of_separation(cluster), *_of_restart(cluster)][:1]


def require_leader(cluster: Cluster) -> None:
    """Raises NodeError if the topology cannot or must not change because the sites are separated."""
    for finding in _of_separation(cluster):
        raise NodeError(either(finding.text, finding.command))


def _of_separation(cluster: Cluster) -> Iterator[Finding]:
    home, standby = cluster.sites.home, cluster.sites.standby
    for node in cluster.nodes.values():
        if "myself" in node.flags and node.number("tarn_site_fenced"):
            yield _home_unreachable(f"{node.address} is fenced: a site was promoted, and has not sent its topology yet",
                                    [f"restart the nodes of the promoted site, or {RESTORE_LINK}"])
    if not standby:
        return
    nodes = [node for node in cluster.nodes.values() if node.info.get("tarn_site_home")]
    newest = max(nodes, key=lambda node: node.number("tarn_site_generation"), default=None)
    if newest and (old := [node.address for node in nodes if node.site != newest.info["tarn_site_home"]
                           and node.number("tarn_site_generation") < newest.number("tarn_site_generation")]):
        yield Finding(Trouble.SITE_NOT_FENCED,
                      f"site {newest.info['tarn_site_home']} was promoted, but these nodes have not heard of it and may "
                      f"still accept writes: {named(old)}", f"stop these nodes, or {RESTORE_LINK}")
    elif cluster.sites.is_switching and cluster.lacks_majority:
        yield _switchover(cluster, either(
            f"no majority of the voters is reachable: restart the missing nodes, or {RESTORE_LINK}",
            *(f"if site {lost} is lost: " + suggest_at(cluster, left, "site", "promote")
              for lost, left in ((home, standby), (standby, home)) if any(node.site == left for node in nodes))))
    elif cluster.is_cut_off:
        remedies = [f"restart the nodes of {home}, or {RESTORE_LINK}"]
        if any(node.site == home for node in nodes):
            remedies.append(f"nodes of {home} are running: " + suggest_at(cluster, home, "check"))
        if not any(node.info.get("tarn_cluster_leader") for node in nodes):
            remedies.append(f"if site {home} is lost: " + cluster.suggest("site", "promote"))
        yield _home_unreachable(f"the standby site, {standby}, cannot reach a leader in the home site, {home}", remedies)


def _home_unreachable(text: str, remedies: List[str]) -> Finding:
    return Finding(Trouble.HOME_UNREACHABLE, text, either(*remedies))


def _of_restart(cluster: Cluster) -> Iterator[Finding]:
    waiting = [node for node in cluster.nodes.values()
               if node.number("tarn_site_awaits_contact") and node.info.get("tarn_cluster_leader")]
    if waiting and cluster.sites.standby:
        site, other = waiting[0].site, cluster.sites.other(waiting[0].site)
        yield Finding(Trouble.SITE_AWAITS_CONTACT,
                      f"site {site} has restarted and elects no primaries, because site {other} may have been promoted",
                      either(f"restart the nodes of {other}, or {RESTORE_LINK}", f"if you are sure that {other} was not promoted: "
                             + suggest_at(cluster, site, "site", "promote" if cluster.sites.is_switching else "detach")))


def _switchover(cluster: Cluster, advice: str) -> Finding:
    return Finding(Trouble.SWITCHOVER_UNFINISHED, f"the switchover to site {cluster.sites.home} is unfinished: "
                   + switch_progress(list(cluster.nodes.values())), advice)


def of_standby(cluster: Cluster) -> Iterator[Finding]:
    """Returns what would make a promotion fail, or lose more than the latest writes."""
    home, standby = cluster.sites.home, cluster.sites.standby
    if cluster.sites.is_switching:
        yield _switchover(cluster, either(
            "to wait for it: " + cluster.suggest("site", "switch", home),
            "to turn back: " + cluster.suggest("site", "switch", standby),
            *(f"if site {lost} is lost: " + suggest_at(cluster, cluster.sites.other(lost), "site", "promote")
              for lost in (home, standby) if all(node.failed for node in cluster.site_nodes(lost)))))
    elif is_standby_down(cluster):
        remedies = [f"restart the nodes of {standby}, or {RESTORE_LINK}"]
        if any(node.is_complete for node in cluster.site_nodes(standby)):
            remedies.append("to migrate slots in the meantime: " + cluster.suggest("site", "detach"))
        yield Finding(Trouble.STANDBY_UNREACHABLE, f"the standby site, {standby}, is unreachable and receives no writes",
                      either(*remedies, "if it is permanently lost: " + cluster.suggest("site", "remove", standby)))
    else:
        healed = {move.primary.id for move in reassignments(cluster) if move.node.is_standby}
        for shard in standby_shards(cluster):
            yield from _of_shard(shard, standby, cluster.suggest("heal") if shard.primary.id in healed else
                                 f"start a node with cluster-site {standby}, then run: "
                                 + cluster.suggest("site", "add", "HOST:PORT"))


def _of_shard(shard: SiteShard, standby: str, add_node: str) -> Iterator[Finding]:
    if not shard.candidates:
        yield Finding(Trouble.NO_STANDBY_COPY, f"site {standby} has no complete copy of {shard.title}, so it cannot be promoted",
                      f"make sure that these nodes run, and let them synchronize: {named(node.address for node in shard.nodes)}"
                      if shard.nodes else add_node)
    elif shard.lag and shard.primary.warns("standby_lagging"):
        yield Finding(Trouble.STANDBY_LAGGING, f"site {standby} is lagging on {shard.title}: {shard.lag}",
                      "check the bandwidth between the sites, and the disks and server logs of "
                      + named(node.address for node in shard.nodes))
    if 0 < len(shard.nodes) < shard.wanted:
        yield Finding(Trouble.FEW_STANDBY_NODES, f"site {standby} has only {count_text(len(shard.nodes), 'node')} for {shard.title}: "
                      + (f"after a promotion, writes would need {shard.quorum}" if len(shard.nodes) < shard.quorum else
                         "a promotion is not possible while that node is down or in a full sync"), add_node)
