"""The subcommand `remove`, for one node or a whole shard.

1. The leaving nodes get LEAVING_OPTIONS, so that they receive no data.
2. Their slots migrate to the other shards.
3. The cluster forgets them. A Tarn cluster does that in one step, so a shard is never half removed.

A repeated run finds the remaining slots on the nodes, and continues there.
"""

from __future__ import annotations

from contextlib import ExitStack
from typing import Sequence

from ...command_line import NOT_FINISHED, agreed
from ...connection.link import NodeError, RefusedError
from ...model.cluster import Cluster
from ...model.node import FORMER_COUNT, Node, named
from ...planning import quorums, reassignment
from ..common.members import forget, refuse_stray_keys, set_temporarily
from .verbs import TopologyRun

# The first option keeps a node from joining another shard when the last slot leaves, which would start a full sync.
# The second, which only Tarn has, keeps the balancer from migrating slots back.
LEAVING_OPTIONS = {"cluster-allow-replica-migration": "no", "cluster-rebalance-weight": "0"}


class RemovalRun(TopologyRun):
    """One call of `remove`."""

    def remove(self) -> int:
        """Drains the leaving nodes and takes them out of the cluster, unless stray keys remain on them."""
        cluster = self._read_to_move()
        node = cluster.find(self.args.name, prefers_lost=True)
        leaving = _shard_of(cluster, node) if self.args.shard else [node]
        node = leaving[0]
        _check_removable(cluster, leaving)
        if any(move.target == node.id for move in self._half_moved):
            raise NodeError(f"an unfinished slot migration has copied keys to {node.address}. First run: {cluster.suggest('heal')}")
        has_slots = bool(node.slots) or any(move.source == node.id for move in self._begun)
        moves = self._plan_drain(cluster, node, not self.args.shard) if has_slots else []
        self._announce_removal(cluster, leaving)
        if not has_slots and not self.args.shard:
            self._places = reassignment.place_replicas(cluster, [], node)
            self._announce_roles(cluster, [])
        if not (self._agreed_on(cluster, moves, node) if has_slots else agreed(self.args)):
            return 0
        with ExitStack() as restore:
            if has_slots or self.args.shard:
                self._keep_data_away(cluster, leaving, restore)
            if has_slots and self._carry_out(cluster, moves):
                self.say("No node was removed. Run the same command again to resume.")
                return NOT_FINISHED
            self._forget(leaving)
        self._advise(leaving)
        return 0

    def _announce_removal(self, cluster: Cluster, leaving: Sequence[Node]) -> None:
        """Prints who leaves, and the consequences. Refuses to end automatic failover by removing a shard."""
        node = leaving[0]
        if self.args.shard:
            self.say(f"The shard of {node.address} leaves the cluster, with these nodes: {named(each.address for each in leaving)}.")
        else:
            self.say(f"{node.address} leaves the cluster" + ("." if node.failed else ", and its data is deleted."))
            if node.slots and len(_shard_of(cluster, node)) > 1:
                self.say("Removing a primary removes its whole shard, but keeps its replicas. To remove them too, add --shard. "
                         "To retire only this node, first send CLUSTER FAILOVER to one of its replicas.")
            for line in quorums.removal_warnings(cluster, node):
                self.say(line)
        for line in quorums.failover_warnings(cluster, leaving):
            self.say(line)
            if self.args.shard and not self.args.force:
                raise NodeError("too few voters would remain, so nothing was changed. Add nodes to the other shards first, "
                                "or use --force")
        if any(each.slots and each.number("tarn_undo_reach_seconds") or each.number(FORMER_COUNT) for each in leaving):
            self.say(f"History that only this {'shard' if self.args.shard else 'node'} retains will no longer be available "
                     "for point-in-time recovery.")

    def _keep_data_away(self, cluster: Cluster, leaving: Sequence[Node], restore: ExitStack) -> None:
        """Sets LEAVING_OPTIONS until `restore` is closed. A user without CONFIG SET can still remove a single node."""
        try:
            for node in (node for node in leaving if not node.failed):
                set_temporarily(cluster.link(node), LEAVING_OPTIONS, restore)
        except RefusedError as error:
            if self.args.shard:
                raise NodeError(f"{error}\nRemoving a shard needs CONFIG GET and CONFIG SET. Nothing was changed.") from None

    def _forget(self, planned: Sequence[Node]) -> None:
        """Takes the drained nodes out of the cluster, unless it has changed since the plan was shown."""
        cluster = self.read_nodes()
        node = cluster.nodes.get(planned[0].id)
        leaving = [] if not node else _shard_of(cluster, node) if self.args.shard else [node]
        if {each.id for each in leaving} != {each.id for each in planned} or leaving[0].slots:
            raise NodeError("the shard has received slots or changed its nodes since the plan was made, so no node was "
                            f"removed. See {cluster.suggest('status')}")
        refuse_stray_keys(cluster, leaving[0])
        if not self.args.shard:
            # The planned replicas may already have followed the last slot to its new owner.
            self._place_anew([copy.id for copy in cluster.nodes.values()
                              if copy.primary_id == leaving[0].id or copy.id in self._places], leaving[0])
        forget(cluster, *reversed(leaving))

    def _advise(self, removed: Sequence[Node]) -> None:
        """Reports the removal, and what is left to do by hand."""
        for node in removed:
            self.say(f"{node.address} is no longer in the cluster.")
        them = "them" if len(removed) > 1 else "it"
        condition = "if it is still running" if them == "it" and removed[0].failed else f"unless you need {them} elsewhere"
        self.say(f"Stop {them} {condition}, because later changes to users do not reach {them}.")
        if listed := [node.address for node in removed if node.peers_state or node.name]:
            self.say(f"Delete {named(listed)} from cluster-peers on every node. A listed node joins again if it starts "
                     "with an empty data directory.")


def _shard_of(cluster: Cluster, node: Node) -> list[Node]:
    """Returns the node's shard, the primary first."""
    return next((shard for shard in cluster.shards if any(each is node for each in shard)), [node])


def _check_removable(cluster: Cluster, leaving: Sequence[Node]) -> None:
    """Raises NodeError if one of these nodes cannot leave now."""
    for node in leaving:
        if node.is_loading:
            raise NodeError(f"{node.address} is loading its data: wait for it, or stop it")
        if node.failed and node.slots:
            raise NodeError(f"{node.address} has failed and owns slots. If it is permanently lost, run: "
                            + cluster.suggest(*(["recover"] if cluster.is_tarn else ["replace", str(node.address), "HOST:PORT"])))
    if len(leaving) == len(cluster.nodes) > 1:
        raise NodeError("the last shard cannot be removed. Add a shard first, or simply stop the nodes")
