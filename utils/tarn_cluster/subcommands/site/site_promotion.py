"""The subcommand `site promote`. No step waits for the lost site, whose addresses may drop all packets."""

from __future__ import annotations

import threading
import time
from contextlib import closing, suppress
from typing import List, Tuple

from ...command_line import NOT_FINISHED, agreed
from ...connection.link import Link, NodeError, RefusedError
from ...model.cluster import Cluster, read_cluster
from ...model.node import Node, named, parse_info
from ...model.settings import read_settings
from ...model.sites import site_shards
from ...model.writability import check_disks, disk_problem, write_problem
from ..common.members import PATIENCE_SECONDS, wait_until
from ..common.run import Run
from .site_plans import Promotion, accepts_writes, plan_promotion, writable

PROBE_SECONDS = 0.6             # for an answer from the other site
RETRY_SECONDS = 3               # the nodes need a moment to notice that the other site is gone
POLL_SECONDS = 0.1
TRANSIENT_ERRORS = ("still reaches the other site", "has a newer cluster topology", "already in progress")


class PromotionRun(Run):
    """One call of `site promote`."""

    def promote(self) -> int:
        """Makes the site of --node the home site. A second run only waits for the result of the first."""
        cluster, promoter = self._read_site()
        site, other = promoter.site, cluster.sites.other(promoter.site)
        if _is_home(cluster, site):
            # No standby node is complete between a promotion and the return of the other site.
            if not cluster.sites.generation or any(node.is_complete for node in cluster.site_nodes(other)):
                raise NodeError(f"site {site} is already the home site, unless {other} was promoted without its knowledge. "
                                "To promote a site, name one of its nodes with --node. See: " + cluster.suggest("check"))
            self.say(f"Site {site} is already the home site.")
            return 0 if self.args.dry_run else self._finish(cluster, site)
        plan = plan_promotion(cluster, promoter, _probe(cluster, other))
        self.say(f"Site {site} becomes the home site, without site {other}.")
        self.say_list("Shards", plan.shards)
        self.say("The lag in seconds includes the time since the last contact. The bytes count only writes known by then.")
        self.say_list("Risks", plan.risks)
        self.say_list("Risks that need --force", plan.objections)
        if plan.objections and not self.args.force:
            raise NodeError("nothing was changed. Resolve the risks that need --force, or accept them with that option")
        if not agreed(self.args):
            return 0
        self._send(plan if self.args.yes else self._plan_again(plan))
        self.say(f"Site {site} is now the home site.")
        return self._finish(cluster, site)

    def _read_site(self) -> Tuple[Cluster, Node]:
        """Reads the site of --node. Returns the newest topology on a working disk, and the node that has it."""
        with closing(Link(self.args.node, self.access)) as link:
            wait_until(f"{link.address} has received the topology of the promoted site. If its disk is full, use another node",
                       lambda: "tarn_site_fenced:1" not in link.text("INFO", "cluster"))
        cluster = read_cluster(self.args.node, self.access, counts_slots=False, skips=lambda node, own: node.site != own.site)
        self.use_names(cluster).require_standby()
        check_disks(cluster, cluster.nodes.values(), is_emergency=True)
        newest = max(cluster.nodes.values(), key=lambda node: (
            not node.problem and not node.disk_error, node.number("tarn_cluster_topology_index"), "myself" in node.flags))
        if newest.problem:
            raise NodeError(newest.problem)
        if "myself" not in newest.flags:
            cluster = _read_running(cluster, newest)
        return read_settings(cluster), cluster.nodes[newest.id]

    def _plan_again(self, confirmed: Promotion) -> Promotion:
        """Returns a current plan. Raises NodeError if it has risks that the user has not seen."""
        cluster, promoter = self._read_site()
        plan = plan_promotion(cluster, promoter, [])
        if new := [line for line in plan.objections if line not in confirmed.objections]:
            raise NodeError(f"the site has changed since the plan was made. {new[0]} Run the command again")
        return plan

    def _send(self, plan: Promotion) -> None:
        """Sends the promotion. Retries for RETRY_SECONDS after the first transient refusal, which may itself be late."""
        deadline = 0.0
        while True:
            try:
                with closing(Link(plan.promoter.address, self.access, PATIENCE_SECONDS)) as link:
                    link.ask("CLUSTER", "SITE", "PROMOTE", *["FORCE"] * self.args.force)
                return
            except RefusedError as error:
                if "already in the home site" in str(error) or "The site was promoted" in str(error):
                    return      # _finish() verifies the result.
                deadline = deadline or time.monotonic() + RETRY_SECONDS
                if time.monotonic() > deadline or not any(text in str(error) for text in TRANSIENT_ERRORS):
                    raise NodeError(str(error).replace(" FORCE", " --force")) from None
            time.sleep(POLL_SECONDS)
            plan = self._plan_again(plan)

    def _finish(self, cluster: Cluster, site: str) -> int:
        """Waits until the shards accept writes, and prints the next steps."""
        guide = min(cluster.site_nodes(site), key=lambda node: (bool(node.problem), "myself" not in node.flags))
        shards = site_shards(cluster, site)
        problems = []
        if short := [shard for shard in shards if len(writable(shard)) < shard.quorum]:
            self.say(f"Too few nodes are running and able to write for {named(shard.title for shard in short)}. Start or "
                     "repair the others. If they are permanently lost: " + cluster.suggest("recover"))
        elif problems := _await_writes(cluster, guide):
            self.say_list("These primaries reject writes", problems)
        else:
            self.say("All shards accept writes.")
        other = cluster.sites.other(site)
        self.say_list("Next steps", [
            f"1. Direct the clients to site {site}, and keep them away from {other} until the sites have reconnected.",
            f"2. When {other} returns, it becomes the standby site by itself. To watch: " + cluster.suggest("site", "status"),
            "3. Its former primaries save the lost writes. To preview their replay, run in each data directory: "
            f"tarn-log diverged replay . {guide.address.host} {guide.address.port}",
            "4. To switch back: " + cluster.suggest("site", "switch", other),
            f"If {other} is permanently lost: " + cluster.suggest("site", "remove", other)])
        return NOT_FINISHED if short or problems else 0


def _await_writes(cluster: Cluster, guide: Node) -> List[str]:
    """Waits until the shards of the guide's site serve. Returns what keeps their primaries from writing. A node whose
    disk fails cannot store the new topology, so nothing waits for it."""
    problems: List[str] = []

    def is_settled() -> bool:
        now = _read_running(cluster, guide)
        shards = site_shards(now, guide.site)
        problems[:] = filter(None, (write_problem(shard.primary) for shard in shards))
        return _is_home(now, guide.site) and (bool(problems) or all(map(accepts_writes, shards)) and all(
            node.number("tarn_site_generation") == now.sites.generation and not node.number("tarn_site_fenced")
            for node in now.nodes.values() if not node.failed and not disk_problem(node)))
    wait_until("all shards accept writes. See: " + cluster.suggest("check"), is_settled)
    return problems


def _is_home(cluster: Cluster, site: str) -> bool:
    return cluster.sites.home == site and not cluster.sites.is_switching


def _read_running(cluster: Cluster, asked: Node) -> Cluster:
    """Reads the nodes that have answered before, and keeps the results of their test writes."""
    answered = {node.id for node in cluster.nodes.values() if node.info}
    now = read_cluster(asked.address, cluster.access, counts_slots=False, skips=lambda node, _: node.id not in answered)
    for name in answered & now.nodes.keys():
        now.nodes[name].disk_error = cluster.nodes[name].disk_error
    return now


def _probe(cluster: Cluster, site: str) -> List[Node]:
    """Returns the site's nodes that answer promptly and have a leader. Daemon threads delay neither this call nor the
    exit of the program, even while they resolve a name."""
    serving: List[Node] = []

    def ask(node: Node) -> None:
        with closing(cluster.link(node)) as link, suppress(NodeError):
            if parse_info(link.text("INFO", "cluster")).get("tarn_cluster_leader") in cluster.nodes:
                serving.append(node)
    threads = [threading.Thread(target=ask, args=(node,), daemon=True) for node in cluster.site_nodes(site)]
    for thread in threads:
        thread.start()
    deadline = time.monotonic() + PROBE_SECONDS
    for thread in threads:
        thread.join(max(deadline - time.monotonic(), 0))
    return list(serving)
