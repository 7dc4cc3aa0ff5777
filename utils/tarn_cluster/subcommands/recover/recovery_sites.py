"""Limits `recover` to the home site. Pure functions.

An unreachable standby node may only be cut off, so it is not removed as lost. A standby copy is never promoted, and
never overwritten with a worse one.
"""

from __future__ import annotations

from dataclasses import replace

from ...connection.link import NodeError
from ...connection.suggestion import suggest
from ...model.node import Node, brief_ranges
from ...model.sites import suggest_at
from ...planning.check.findings_sites import of_site_outage
from ...planning.check.trouble import either
from .survivors import Survivors


def home_survivors(found: Survivors) -> Survivors:
    """Returns the survey without the standby nodes. Raises NodeError if the cluster needs a `site` command instead."""
    cluster, sites = found.cluster, found.cluster.sites
    if not sites.standby:
        return found
    if fenced := [view.node.address for view in found.views if view.node.number("tarn_site_generation") > sites.generation]:
        raise NodeError(f"{fenced[0]} has heard that the other site was promoted. Restore the link between the sites")
    for finding in of_site_outage(cluster):
        raise NodeError(either(finding.text, finding.command))
    if sites.is_switching or all(node.problem for node in cluster.site_nodes(sites.home)):
        raise NodeError(either("recover needs a running node in the home site, and no switchover in progress",
                               "see: " + cluster.suggest("check"), "if the other site is lost: " + cluster.suggest("site", "promote")))
    for node in found.empty:
        if node.id in found.listed and node.site != sites.home:
            raise NodeError(f"{node.address} is not in the home site, {sites.home}. To add a standby node: "
                            + cluster.suggest("site", "add", node.address))
    # The nodes of a shard without any survivor must all be removed before its slots can be reassigned.
    left_out = {node.id: node for shard in cluster.shards if not all(node.problem for node in shard) or not shard[0].slots
                for node in shard if node.is_standby and not node.slots}
    return replace(found, cluster=replace(cluster, nodes={name: node for name, node in cluster.nodes.items() if name not in left_out}),
                   views=[view for view in found.views if view.node.id not in left_out],
                   empty=[node for node in found.empty if node.site == sites.home], standby=list(left_out.values()))


def better_standby_error(found: Survivors, primary: Node, copy: Node) -> NodeError:
    """Returns the error for a shard whose best copy is in the standby site."""
    cluster = replace(found.cluster, nodes={copy.id: copy})
    remedies = ["to move the whole cluster there: " + suggest_at(cluster, copy.site, "site", "promote", "--force")]
    if found.newest.leads:
        remedies.append("to promote only this copy, and then repeat recover with empty nodes of the home site: "
                        + suggest(copy.address, cluster.access, "redis-cli", "CLUSTER", "FAILOVER", "TAKEOVER"))
    return NodeError(either(f"the best copy of slots {brief_ranges(primary.slots)} is on {copy.address} in the standby site, "
                            "which recover does not promote", *remedies))
