"""The actions of the subcommand `site`. Promotion is in site_promotion.py."""

from __future__ import annotations

import itertools
import json
import time
from contextlib import closing
from typing import Optional

from ...command_line import NOT_FINISHED, agreed
from ...connection.link import NodeError
from ...model import sites
from ...model.cluster import Cluster, read_cluster
from ...model.node import Node, named, read_nodes, read_sites
from ...model.settings import read_settings
from ...model.writability import check_disks, write_problem
from ...planning.check.findings_sites import require_leader
from ..common.members import PATIENCE_SECONDS, forget
from ..topology.verbs import TopologyRun
from .site_plans import switch_errors, switch_objections

POLL_SECONDS = 0.1


class SiteRun(TopologyRun):
    """One call of `site`."""

    def status(self) -> int:
        """Shows the sites, the lag of each shard, and whether a promotion is possible."""
        cluster = self.read_nodes()
        if self.args.json:
            print(json.dumps(sites.as_json(cluster), indent=2))
        else:
            self.say("\n".join(sites.status_lines(cluster)) or "The cluster has no standby site.")
        return 0

    def add(self) -> int:
        """Adds nodes to the standby site, which may be new."""
        cluster = self._read_to_move()
        return self._add_standby(cluster, self._joiners(cluster, self.args.address))

    def remove(self) -> int:
        """Removes all nodes of the standby site."""
        cluster = self._read_sites(self.args.site)
        nodes = cluster.site_nodes(self.args.site)
        if self.args.site == cluster.sites.home or cluster.sites.is_switching or any(node.slots for node in nodes):
            raise NodeError(f"site {self.args.site} still has primaries or voters. First run: "
                            + cluster.suggest("site", "switch", cluster.sites.other(self.args.site)))
        self.say(f"Site {self.args.site} leaves the cluster, which will then not survive the loss of {cluster.sites.home}.")
        if running := [node.address for node in nodes if not node.failed]:
            self.say(f"The data of these nodes is deleted: {named(running)}.")
        if down := [node.address for node in nodes if node.failed]:
            self.say(f"These nodes are unreachable, and keep their data: {named(down)}. Stop them, and empty their data "
                     f"directories before they run again. If {self.args.site} has been promoted and reconnects, it becomes "
                     f"the home site despite this removal, and the later writes of {cluster.sites.home} are rolled back.")
        if not agreed(self.args):
            return 0
        for node in nodes:
            del cluster.nodes[node.id]
        for node in sorted(nodes, key=lambda node: not node.primary_id):    # replicas first
            forget(cluster, node, resets=not node.failed)
        self.say(f"Site {self.args.site} is no longer in the cluster.")
        return 0

    def detach(self) -> int:
        """Lets the home site continue without an unreachable standby site."""
        cluster = self._read_sites()
        home, standby = cluster.sites.home, cluster.sites.standby
        if cluster.sites.is_switching:
            raise NodeError("a switchover is in progress. See: " + cluster.suggest("check"))
        if all(not node.failed and node.info.get("tarn_cluster_leader") for node in cluster.site_nodes(standby)):
            self.say(f"Site {standby} is connected. There is nothing to detach.")
            return 0
        self.say(f"Site {home} stops waiting for site {standby}: it elects primaries after a restart, and migrates slots.")
        self.say_list("Risks", [
            f"If {standby} has been promoted, both sites will accept writes. When they reconnect, the writes of {home} are "
            f"removed and saved in divergence files. Make sure that nobody has promoted {standby}.",
            f"Until {standby} has reconnected and caught up, promoting it loses all changes since the last contact."])
        if agreed(self.args):
            _ask_leader(cluster, "DETACH")
            self.say(f"Site {standby} is detached. It reattaches by itself when it is reachable again.")
        return 0

    def switch(self) -> int:
        """Starts, resumes or reverses a switchover. The cluster carries it out, even if this program exits."""
        target = self.args.site
        cluster = self._read_sites(target)
        other = cluster.sites.other(target)
        if cluster.sites.is_switching:
            self.say(f"Resuming the switchover to {target}." if target == cluster.sites.home else
                     f"The unfinished switchover to {other} is reversed, and {target} becomes the home site again.")
        elif target == cluster.sites.home:
            self.say(f"Site {target} is already the home site.")
            return 0
        else:
            self._check_switch(read_settings(cluster))
        if not agreed(self.args):
            return 0
        started = time.monotonic()
        _ask_leader(cluster, "SWITCH", target)
        try:
            if self._watch_switch(cluster, started + self.args.timeout):
                self.say(f"Site {target} is now the home site, and {other} is the standby site. The switchover took "
                         f"{time.monotonic() - started:.1f} s.")
                return self._verify_switch(cluster)
        except KeyboardInterrupt:
            pass
        self.say_list("The switchover is not finished, and continues in the cluster", [
            "to see what delays it: " + cluster.suggest("check"), "to keep waiting: " + cluster.suggest("site", "switch", target),
            "to turn back: " + cluster.suggest("site", "switch", other)])
        return NOT_FINISHED

    def _read_sites(self, name: Optional[str] = None) -> Cluster:
        """Reads a cluster that has two sites, including the named one, and that can change its topology."""
        cluster = self.read_nodes()
        cluster.require_standby()
        if name not in (None, cluster.sites.home, cluster.sites.standby):
            raise NodeError(f"there is no site '{name}'. The sites are {cluster.sites.home} and {cluster.sites.standby}")
        require_leader(cluster)
        return cluster

    def _check_switch(self, cluster: Cluster) -> None:
        """Prints the plan of a new switchover. Raises NodeError if it must not start."""
        check_disks(cluster, cluster.site_nodes(cluster.sites.standby))
        if errors := list(switch_errors(cluster)):
            raise NodeError("\n    ".join(["a switchover is not possible now:", *errors, "See: " + cluster.suggest("check")]))
        self.say(f"Site {cluster.sites.standby} becomes the home site, and {cluster.sites.home} the standby site. Each shard "
                 "pauses its writes briefly, and loses none.")
        self.say_list("Shards", [f"{shard.title}: lag {shard.lag or 'unknown'}" for shard in sites.standby_shards(cluster)])
        for note in sites.replay_notes(cluster):
            self.say(note)
        objections = list(switch_objections(cluster))
        self.say_list("Risks that need --force", objections)
        if objections and not self.args.force:
            raise NodeError("nothing was changed. Resolve the risks that need --force, or accept them with that option")

    def _verify_switch(self, cluster: Cluster) -> int:
        """Names the new primaries that reject writes, and returns the exit code."""
        asked = min(cluster.site_nodes(self.args.site), key=lambda node: node.failed)
        now = read_cluster(self.args.node if asked.failed else asked.address, self.access, counts_slots=False,
                           skips=lambda node, _: not node.slots)
        problems = [text for node in now.nodes.values() if node.slots and (text := write_problem(node))]
        self.say_list("These primaries reject writes", problems)
        return NOT_FINISHED if problems else 0

    def _watch_switch(self, cluster: Cluster, deadline: float) -> bool:
        """Prints the progress. Returns True once each connected node reports the end, and False at the deadline."""
        nodes = [node for node in cluster.nodes.values() if not node.failed]
        for node in itertools.cycle(sorted(nodes, key=lambda node: "myself" not in node.flags)):
            shown, has_begun = "", False
            with closing(cluster.link(node)) as link:
                while time.monotonic() < deadline:
                    time.sleep(POLL_SECONDS)
                    try:
                        rows = read_nodes(link)
                        now = read_sites(link, rows)
                        if now.home == self.args.site and not now.is_switching and self._is_known_everywhere(cluster, node):
                            return True
                    except NodeError:
                        break
                    if has_begun and now.standby == self.args.site:
                        raise NodeError(f"another command has made {now.home} the home site")
                    has_begun = now.home == self.args.site
                    if has_begun and shown != (shown := sites.switch_progress(rows)):
                        self.say(shown)
            if time.monotonic() >= deadline:
                break
        return False

    @staticmethod
    def _is_known_everywhere(cluster: Cluster, asked: Node) -> bool:
        now = read_cluster(asked.address, cluster.access, counts_slots=False, skips=lambda node, _: node.failed)
        return all(node.info.get("tarn_site_home") == now.sites.home and not node.number("tarn_site_switching")
                   for node in now.nodes.values() if not node.failed)


def _ask_leader(cluster: Cluster, *words: str) -> None:
    """Sends CLUSTER SITE to the leader, or else to a node that can forward it."""
    node = max(cluster.nodes.values(), key=lambda node: (
        not node.problem, node.number("tarn_cluster_is_leader"), bool(node.info.get("tarn_cluster_leader"))))
    with closing(cluster.link(node, PATIENCE_SECONDS)) as link:
        link.ask("CLUSTER", "SITE", *words)
