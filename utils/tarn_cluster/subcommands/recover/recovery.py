"""The subcommand `recover`: shows a recovery plan, asks, and carries it out.

The tool keeps no state. The order of the steps lets a second run derive the remaining ones from the cluster. In
particular, lost nodes are removed only after their shards have new members: until then, they show where an emptied
node belongs, and they keep a stale replica from being elected.
"""

from __future__ import annotations

import argparse
import time
from contextlib import closing, suppress
from dataclasses import replace
from typing import Callable, Dict, FrozenSet, Iterator, List, Optional, Tuple

from ...command_line import Parser, add_plan_options, agreed, checked
from ...connection.endpoint import parse_endpoint
from ...connection.link import Access, Link, LoadingError, NodeError, PasswordError, RefusedError, Word, ip_address
from ...connection.suggestion import suggest
from ...model.cluster import Cluster, find_foreign_peer, read_cluster
from ...model.node import Node, count_of, named, online_ids, parse_info, read_nodes, slot_ranges
from ...model.settings import OPTION, USER, Setting, differences, read_settings
from ...model.slots import SLOTS
from ...model.writability import check_disks, disk_problem, memory_shortage, write_problem
from ...planning.check.findings import remedy_of
from ...planning.check.findings_membership import EMPTY_OLD_NODES, STOP_DRILL, discard_stray, is_superseded, suspects_drill
from ...planning.check.findings_users import of_users
from ...planning.check.trouble import either
from ...planning.quorums import intention_words
from ...planning.settings_overrides import Overrides
from ..common import heal
from ..common.arguments import add_node_options, connect
from ..common.members import NO_FUNCTIONS_BYTES, PATIENCE_SECONDS, wait_until
from ..common.run import Run
from ..common.screen import new_console
from ..common.settings_change import Alignment
from ..settings.settings_verbs import SettingsRun
from .recovery_plan import RecoveryPlan, ShardPlan, loss_lines, make_plan, step_lines
from .recovery_sites import home_survivors
from .survivors import Survivors, View, is_serving, survey

# An election, or the detection of a failure, may still be under way. A refusal is final only after this time.
SETTLE_SECONDS = 5
ELECTION_SECONDS = 2            # for an automatic failover, which a forced one must not preempt
JOIN_SECONDS = 15               # for waiting peers to join, once the cluster has a leader
POLL_SECONDS = 0.3
MERGE_LOSS = ("Writes that only the old cluster accepted, even if they were acknowledged. Its primaries save their keys in "
              "divergence files, which `tarn-log diverged keys DIR` lists. Keys of unsharded databases may instead stay on "
              "their old primary, which `tarn-cluster check` then reports.")


def add_options(parser: Parser, _verb: str) -> None:
    """Adds the options of the subcommand."""
    add_node_options(parser)
    add_plan_options(parser)
    parser.add_argument("address", nargs="*", type=checked(parse_endpoint), metavar="ADDRESS",
                        help="a surviving node that --node does not know, or an empty node to add as a replacement")


def execute(parser: Parser, args: argparse.Namespace) -> int:
    """Runs the subcommand, and returns the exit code."""
    access = connect(parser, args, keeps_password=True)
    return RecoveryRun(args, new_console(), access).recover()


class RecoveryRun(Run):
    """One call of `recover`."""

    _merged: FrozenSet[str] = frozenset()       # the nodes of clusters that this run has merged
    _reminders: Tuple[str, ...] = ()            # how to raise the options that this run has lowered

    def recover(self) -> int:
        """Brings a cluster back into service with the nodes that are left."""
        found = self._survey()
        node = found.newest.node
        self.use_names(found.cluster)
        if len(found.newest.rows) == 1 and (peer := find_foreign_peer(node, self.access)):
            raise NodeError(f"{node.address} has claimed slots outside the cluster of its peer {peer}. Recovering it would "
                            f"create a second cluster.\n    {discard_stray(found.cluster, node)}")
        self._refuse_drill(found)
        try:
            if _separated(found):
                if not self._reconnect(found):
                    return 0
                found = self._survey()
            return self._restore_service(found)
        finally:
            if self._merged:
                with suppress(NodeError):
                    self._report_users(read_cluster(node.address, self.access, counts_slots=False))

    def _refuse_drill(self, found: Survivors) -> None:
        """Raises NodeError if old nodes suspect a drill, unless the user has named a node of each cluster.
        Neither repeating the command of a drill nor recovering production may merge the two."""
        leaders = {view.node.info.get("tarn_cluster_leader") for view in found.views if suspects_drill(view.node)} - {None, ""}
        old = [view.node for view in found.views if view.node.info.get("tarn_cluster_leader") in leaders]
        # Nodes without a leader may be production during an election.
        old = old or [view.node for view in _separated(found) if found.newest.leads and _hesitates(view.node)]
        given = [view.node for view in found.views if view.node.id in {*found.listed, found.start_id}]
        old_ids = {node.id for node in old}
        names_old = any(node.id in old_ids for node in given)
        names_recovered = any(node.id not in old_ids and node.info.get("tarn_cluster_leader") for node in given)
        if old and not (names_old and names_recovered):
            merge = suggest(old[0].address, self.access, "tarn-cluster", "recover", "RECOVERED-NODE")
            raise NodeError(either(f"the cluster of {old[0].address} is running beside a recovered cluster that may have started "
                                   "from a cloned disk, so nothing was changed", STOP_DRILL,
                                   f"after a real recovery, stop the old cluster's clients, then run: {merge}"))

    def _restore_service(self, found: Survivors) -> int:
        """Plans the recovery of connected survivors, asks, and carries it out."""
        found, plan = self._plan(found)
        steps = list(step_lines(plan))
        if not steps:
            self.say("There is nothing to recover. To list other problems: " + found.cluster.suggest("check"))
            return 0
        self._show(found, plan)
        if not agreed(self.args):
            return 0
        if not self.args.yes:
            found, plan = self._plan(self._survey())
            if list(step_lines(plan)) != steps:
                raise NodeError("the cluster has changed since the plan was made, so the plan was not carried out. Run "
                                "the command again")
        try:
            self._apply(found, plan)
        except NodeError as error:
            raise NodeError("\n".join([f"{str(error).rstrip('.')}. Recovery is not finished: run the command again",
                                       *self._reminders])) from None
        self._verify_writes(plan.seed or found.newest.node)
        self.say("The cluster is recovered.")
        self.say("To check its redundancy: " + found.cluster.suggest("check"))
        return 0

    def _survey(self) -> Survivors:
        """Finds the surviving nodes of the home site, and tests their disks."""
        found = survey(self.args.node, self.args.address, self.access)
        found.merged.update(self._merged)
        found = home_survivors(found)
        check_disks(found.cluster, [*found.cluster.nodes.values(), *found.empty], is_emergency=True)
        return found

    def _plan(self, found: Survivors) -> Tuple[Survivors, RecoveryPlan]:
        """Plans the recovery. While the voters may still elect an in-sync replica, surveys the cluster again."""
        began = time.monotonic()
        while time.monotonic() < began + SETTLE_SECONDS:
            with suppress(NodeError):
                plan = make_plan(found)
                may_elect = not plan.seed and any(shard.copy and shard.copy.is_in_sync for shard in plan.shards)
                if not may_elect or time.monotonic() >= began + ELECTION_SECONDS:
                    return found, plan
            time.sleep(POLL_SECONDS)
            found = self._survey()
        return found, make_plan(found)

    def _show(self, found: Survivors, plan: RecoveryPlan) -> None:
        """Prints the plan and its risks."""
        losses = list(loss_lines(plan, found))
        newcomers = list(self._compare_newcomers(found, plan))
        self.say(f"Surviving nodes: {named(sorted(view.node.address for view in found.views))}")
        for title, lines in (("Lost nodes", [node.problem for node in plan.lost]),
                             ("Nodes that need repair", [text for node in found.cluster.nodes.values()
                                                         for text in (disk_problem(node), memory_shortage(node)) if text]),
                             ("New nodes", newcomers),
                             ("Plan", [f"{i}. {line}" for i, line in enumerate(step_lines(plan), 1)]),
                             ("What will be lost", ([MERGE_LOSS] if self._merged else []) + losses or ["No data."])):
            self.say_list(title, lines)
        if found.standby and all(node.problem for node in found.standby):
            self.say(f"Site {found.cluster.sites.standby} is unreachable. Make sure that nobody has promoted it.")
        if found.skipped:
            self.say(f"Waiting nodes join by themselves, which may make some steps unnecessary: {named(found.skipped)}")
        if any(losses or not node.successor_id for node in plan.lost):
            self.say("If a lost node can be restarted with its data, do that instead. Otherwise, make sure that the lost "
                     "nodes stay stopped" + (", or they can form a second cluster." if plan.seed else "."))

    def _compare_newcomers(self, found: Survivors, plan: RecoveryPlan) -> Iterator[str]:
        """Describes how the joining nodes differ from the cluster. Refuses a node that would expose the data."""
        for node in (node for shard in plan.shards for node in shard.added if node in found.empty):
            if (node.peers_state != "waiting" and not self._needs_password(node) and self._needs_password(found.newest.node)
                    and "default" not in Overrides(found.cluster).names(USER)):
                raise NodeError(f"{node.address} requires no password, unlike the cluster: set its requirepass and "
                                "masterauth first, or stop it")
            with closing(found.cluster.link(node)) as link:
                yield from Alignment(found.cluster, node, link).plan_lines(False, "Correct the node's config file first.")

    # ---- survivors that are separated from each other ----

    def _reconnect(self, found: Survivors) -> bool:
        """Introduces the survivors to each other, after which they may need no recovery. False: this is a dry run."""
        others = [view.node for view in _separated(found)]
        is_split = found.newest.leads
        self.say(f"The clusters of {found.newest.node.address} and {named(node.address for node in others)} will be merged. "
                 "The recovered cluster's data is kept." if is_split else
                 f"These nodes have new addresses, and will be reconnected: {named(node.address for node in others)}")
        if is_split:
            self.say_list("What will be lost", [MERGE_LOSS])
            self._compare_users(Cluster({view.node.id: view.node for view in found.views}, self.access, asked=self.args.node))
        if not agreed(self.args):
            return False
        for node in others:
            self._meet(found.newest.node, node)
        if is_split:
            self._merged = frozenset(view.node.id for view in found.views)

        def is_connected() -> bool:
            now = self._survey()
            return not _separated(now) and not any(view.node.warns("two_clusters") for view in now.views)
        wait_until("the surviving nodes are connected"
                   + (f". If the clusters cannot be merged, {EMPTY_OLD_NODES}" if is_split else ""), is_connected)
        if is_split:
            self._wait_for_saved_keys()
        return True

    def _compare_users(self, both: Cluster) -> None:
        """Shows the users that a merge leaves different. Either cluster may have revoked a login, so none is copied."""
        users = _differing_users(read_settings(both))
        self.say_list("Users that differ", [
            f"{user.title} on {named(node.address for node in variant.nodes)}: {user.text_of(variant)}"
            for user in users for variant in user.variants])
        if users:
            self.say("These differences will remain, so revoked logins may still work. Correct them after the merge: "
                     + both.suggest("users"))
        if any(node.users is None for node in both.nodes.values()):
            self.say("Cannot compare the users of all nodes: this requires permission to run ACL LIST.")

    def _report_users(self, merged: Cluster) -> None:
        """Prints the commands that correct the users after a merge."""
        for user in _differing_users(read_settings(merged)):
            self.say_list(f"Warning: the {user.title} differs between nodes, so a revoked login may still work",
                          [remedy_of(merged, user)])
        for finding in of_users(merged):
            self.say_list(f"Warning: {finding.text}", [finding.command])

    def _wait_for_saved_keys(self) -> None:
        """Waits while the shards that lost their slots move keys to divergence files. Only empty nodes become replicas."""
        before, deadline = 0, 0.0
        while keys := sum(node.keys - sum(node.whole_keys.values())
                          for shard in self._survey().cluster.shards if not shard[0].slots for node in shard):
            if not before:
                self.say("Waiting for the old nodes to save their keys.")
            if not before or keys < before:
                before, deadline = keys, time.monotonic() + PATIENCE_SECONDS
            elif time.monotonic() > deadline:
                self.say("Some old nodes still have keys, and cannot become replicas: check their server logs.")
                return
            time.sleep(POLL_SECONDS)

    # ---- the steps ----

    def _apply(self, found: Survivors, plan: RecoveryPlan) -> None:
        """Carries out the plan. Each reminder is printed before its change, because a second run cannot derive it."""
        guide = plan.seed or found.newest.node      # stays a member, and receives the cluster-wide commands
        unwritable = frozenset(node.id for node in found.cluster.nodes.values() if disk_problem(node))
        if slots := plan.damaged_slots:
            # Restoring the other slots would bring back keys that were deleted after the backup.
            words = ["restore", "DIR", *(["--slots", slot_ranges(slots)] if len(slots) < SLOTS else [])]
            self.say("To restore the lost keys from a backup after the recovery: " + found.cluster.suggest(*words))
        if plan.seed:
            self._ask(guide, "CLUSTER", "OVERRIDE")
        for node in found.cluster.nodes.values():
            if not node.problem and node.id not in unwritable:
                self._wait_for_leader(guide, node)
        self._promote_copies(plan)
        if found.skipped and plan.seed:
            plan = self._include_skipped(found, plan)
            self._promote_copies(plan)
        for shard in plan.shards:
            for node in shard.added:
                self._add(guide, node, shard)
        for node in sorted(plan.lost, key=lambda node: not node.primary_id):    # replicas first
            self._remove(guide, node)
        if plan.options:
            self._lower_options(guide, plan)
        self._copy_functions(plan)
        self._wait_for_replicas(guide, [node for shard in plan.shards for node in shard.members
                                        if not node.is_standby and node.id not in unwritable])
        if plan.unowned:
            cluster = read_cluster(guide.address, self.access, counts_slots=False)
            for name, slots in heal.free_slots(cluster).items():
                self._ask(cluster.nodes[name], "CLUSTER", "ADDSLOTS", *slots)
        if "write-quorum" in plan.options:
            quorum = count_of(plan.options["write-quorum"][1])
            # Until the topology has the new value, a write waits for the old quorum.
            wait_until("all shards use the new write-quorum", lambda: all(
                node.quorum <= quorum for node in read_cluster(guide.address, self.access, False).nodes.values() if node.slots))
        wait_until("all shards serve their slots", lambda: _serves(read_cluster(guide.address, self.access, False), unwritable))

    def _verify_writes(self, guide: Node) -> None:
        """Raises NodeError if a primary lacks the disk or the memory for writes."""
        cluster = read_cluster(guide.address, self.access, counts_slots=False, skips=lambda node, _: not node.slots)
        primaries = [node for node in cluster.nodes.values() if node.slots]
        check_disks(cluster, primaries)
        if problems := list(filter(None, map(write_problem, primaries))):
            raise NodeError("\n    ".join(["the plan was carried out, but these primaries reject writes:", *problems,
                                           "See: " + cluster.suggest("check")]))

    def _include_skipped(self, found: Survivors, plan: RecoveryPlan) -> RecoveryPlan:
        """Lets the waiting peers join, and plans again. A new plan is used only if it gives up nothing more."""
        losses, lost = set(loss_lines(plan, found)), {node.id for node in plan.lost}
        deadline = time.monotonic() + JOIN_SECONDS
        while time.monotonic() < deadline:
            time.sleep(POLL_SECONDS)
            with suppress(NodeError):
                now = self._survey()
                new = make_plan(now)
                if (not now.skipped and not new.seed and all(view.node.id in now.cluster.nodes for view in now.views)
                        and losses.issuperset(loss_lines(new, now)) and lost.issuperset(node.id for node in new.lost)):
                    return new
        return plan

    def _promote_copies(self, plan: RecoveryPlan) -> None:
        for shard in plan.shards:
            if shard.nodes and shard.copy:
                self._promote(shard.nodes[0], shard)

    def _wait_for_leader(self, guide: Node, node: Node) -> None:
        """Waits until a survivor has a leader. A survivor that suspects a drill is told to join the guide."""
        def has_leader() -> bool:
            now = replace(node, info=parse_info(link.text("INFO", "cluster")))
            if _hesitates(now):
                self._meet(guide, node)
            return bool(now.info.get("tarn_cluster_leader"))
        with closing(Link(node.address, self.access)) as link:
            wait_until(f"{node.address} has found the leader. Check that its cluster bus port is reachable", has_leader)

    def _promote(self, node: Node, shard: ShardPlan) -> None:
        """Forces a failover, unless the cluster elects a primary first. That primary may have accepted writes already."""
        def is_done() -> bool:
            owner = self._owner(node, shard)
            return owner.id == node.id or owner.id != shard.primary.id
        if not is_done():
            self._repeat(node, ("CLUSTER", "FAILOVER", "TAKEOVER"), is_done)
        owner = self._owner(node, shard)
        if owner.id != node.id:
            self.say(f"The cluster has elected {owner.address} instead of {node.address}, which saves any additional "
                     "writes in divergence files.")

    def _add(self, guide: Node, node: Node, shard: ShardPlan) -> None:
        """Makes a node a member of the shard, and its primary if the shard has no survivor."""
        if node.peers_state != "waiting" and node.id not in self._rows(guide):
            self._meet(guide, node)
        if node.peers_state == "waiting":
            self.say(f"{node.address} must join by itself. It was last waiting for {node.waiting_for}.")

        def has_joined() -> bool:
            owner = self._rows(node).get(self._owner(guide, shard).id)
            return bool(owner and owner.slots)
        wait_until(f"{node.address} has joined the cluster", has_joined)

        def follows() -> bool:
            """Tries again if the shard has just failed over, as it does in an unfinished switchover."""
            primary_id = self._owner(node, shard).id
            try:
                if self._rows(node)[node.id].primary_id != primary_id:
                    self._ask(node, "CLUSTER", "REPLICATE", primary_id)
            except RefusedError as error:
                if "only replicate a master" not in str(error):
                    raise
                return False
            return True
        wait_until(f"{node.address} is a replica", follows)
        if node is shard.members[0]:
            self._promote(node, shard)
            wait_until(f"{guide.address} knows the new primary", lambda: self._owner(guide, shard).id != shard.primary.id)

    def _remove(self, guide: Node, lost: Node) -> None:
        """Removes a lost node, unless a cluster with cluster-peers has done so already."""
        def is_removable() -> bool:
            rows = self._rows(guide)
            row = rows.get(lost.id)
            return not row or not row.slots or "fail" in row.flags and all(
                other.primary_id != lost.id for other in rows.values())
        wait_until(f"{lost.address} is marked as failed", is_removable)
        rows = self._rows(guide)
        # A replica refuses to remove its own primary, even one without slots.
        asked = guide if rows[guide.id].primary_id != lost.id else next(
            row for row in rows.values() if row.slots and "fail" not in row.flags)
        try:
            self._ask(asked, "CLUSTER", "FORGET", lost.id)
        except RefusedError as error:
            if "Unknown node" not in str(error):
                raise

    def _lower_options(self, guide: Node, plan: RecoveryPlan) -> None:
        """Runs `config set`. A node that cannot save the change is reported there, and serves all the same."""
        words = [word for option, (_, new) in plan.options.items() for word in (option, new)]
        args = {**vars(self.args), "node": guide.address, "action": "set", "words": words, "yes": True, "force": False}
        settings = SettingsRun(argparse.Namespace(**args), self.console, self.access)
        for option, (old, _) in plan.options.items():
            # A new override must be removed later, or it would keep hiding the configuration files.
            is_new_override = settings.overrides.writers and option not in settings.overrides.names(OPTION)
            if option == "write-quorum" and not is_new_override:
                settings.args.words += intention_words(settings.nodes, old)
            undo = ("reset", option) if is_new_override else ("set", option, str(old))
            self._reminders += (f"After adding nodes, raise {option} again: {settings.cluster.suggest('config', *undo)}",)
            self.say(self._reminders[-1])
        settings.config()

    def _wait_for_replicas(self, guide: Node, nodes: List[Node]) -> None:
        """Waits until the nodes are in sync. A full sync may take any time, so only time without one counts."""
        self.say("Waiting for the replicas to synchronize.")
        deadline = time.monotonic() + PATIENCE_SECONDS
        with closing(Link(guide.address, self.access)) as link:
            while nodes:
                with suppress(LoadingError):
                    online = online_ids(link.ask("CLUSTER", "SHARDS"))
                    nodes = [node for node in nodes if node.id not in online]
                if any(b"master_sync_in_progress:1" in self._ask(node, "INFO", "replication") for node in nodes):
                    deadline = time.monotonic() + PATIENCE_SECONDS
                if time.monotonic() > deadline:
                    raise NodeError(f"{named(node.address for node in nodes)} did not synchronize: check the server logs")
                time.sleep(POLL_SECONDS if nodes else 0)

    def _copy_functions(self, plan: RecoveryPlan) -> None:
        """Gives shards that start empty the function libraries of a surviving shard. Such a shard has its write quorum
        within moments, so this step need not wait for the full syncs of other shards."""
        primaries = [(self._owner(shard.members[0], shard), shard) for shard in plan.shards if shard.members]
        source: Optional[Node] = next((node for node, shard in primaries if not shard.starts_empty), None)
        for node, shard in primaries:
            if source and shard.starts_empty and len(dump := self._ask(source, "FUNCTION", "DUMP")) > NO_FUNCTIONS_BYTES:
                self._repeat(node, ("FUNCTION", "RESTORE", dump, "REPLACE"))

    # ---- single commands ----

    def _ask(self, node: Node, *words: Word) -> bytes:
        with closing(Link(node.address, self.access, PATIENCE_SECONDS)) as link:
            return bytes(link.ask(*words))

    def _repeat(self, node: Node, words: Tuple[Word, ...], is_done: Optional[Callable[[], bool]] = None) -> None:
        """Repeats a command for a limited time: until `is_done`, or by default until the node accepts the command."""
        deadline = time.monotonic() + PATIENCE_SECONDS
        while True:
            failure = NodeError(f"{node.address} accepted {words[0]!s} {words[1]!s}, but it had no effect: check its server log")
            try:
                self._ask(node, *words)
                if not is_done or is_done():
                    return
            except RefusedError as error:
                failure = error
            time.sleep(POLL_SECONDS)
            if is_done and is_done():
                return
            if time.monotonic() > deadline:
                raise failure

    def _needs_password(self, node: Node) -> bool:
        with closing(Link(node.address, Access(tls=self.access.tls))) as link:
            try:
                link.ask_each([("INFO", "server")])
            except PasswordError:
                return True
        return False

    def _meet(self, member: Node, node: Node) -> None:
        self._ask(member, "CLUSTER", "MEET", ip_address(node.address), node.address.port, node.bus_port)

    def _rows(self, node: Node) -> Dict[str, Node]:
        with closing(Link(node.address, self.access)) as link:
            return {row.id: row for row in read_nodes(link)}

    def _owner(self, asked: Node, shard: ShardPlan) -> Node:
        """Returns the shard's current primary, as one node sees it."""
        return next((row for row in self._rows(asked).values() if shard.primary.slots[0] in row.slots), shard.primary)


def _differing_users(cluster: Cluster) -> List[Setting]:
    """Returns the users that differ between nodes, except those that an override will make equal."""
    nodes = list(cluster.nodes.values())
    return [user for user in differences(nodes, [USER]) if not any(user.name in node.user_overrides for node in nodes)]


def _hesitates(node: Node) -> bool:
    """Whether a node has no leader, and stays out of the recovered cluster because that may be a drill."""
    return suspects_drill(node) and not node.info.get("tarn_cluster_leader")


def _separated(found: Survivors) -> List[View]:
    """Returns the nodes that need CLUSTER MEET: the leaders of other clusters after a split, or members that have not joined
    the recovered cluster. Without a leader, returns the survivors that are unreachable at new addresses."""
    newest = found.newest
    others = [view for view in found.views if view is not newest]
    if newest.leads:
        # One side warns before the other.
        is_split = any(view.node.warns("two_clusters") or is_superseded(view.node) for view in found.views)
        return ([view for view in others if view.leads and is_split]
                or [view for view in others if _hesitates(view.node) and view.node.id in newest.rows])
    return [view for view in others if (row := newest.rows.get(view.node.id))
            and row.address != view.node.address and not row.is_connected]


def _serves(cluster: Cluster, unwritable: FrozenSet[str]) -> bool:
    """Whether all nodes of the home site serve, and their health warnings about the outage have ended. Replicas that
    cannot write do not count, because they cannot store the new topology. They look like a second cluster until they can."""
    warnings = ("no_majority", "shard_down", "no_quorum", *([] if unwritable else ["two_clusters"]))
    return all(node.info.get("cluster_state") == "ok" and (is_serving(node) or not node.slots)
               and not any(map(node.warns, warnings))
               for node in cluster.nodes.values() if not node.is_standby and (node.slots or node.id not in unwritable))
