"""The subcommands that add and replace nodes, and migrate slots."""

from __future__ import annotations

import argparse
from typing import Dict, List, Optional, Sequence, Union

from rich.console import Console

from ...command_line import NOT_FINISHED, agreed
from ...connection.link import Access, Address, NodeError
from ...model.cluster import Cluster, read_bytes, read_cluster, slot_load
from ...model.database_set import databases_text
from ...model.effort import amount_of, measure_echo, plan_text
from ...model.node import Node, Place, count_text, named, slot_ranges
from ...model.settings import read_settings
from ...model.sites import status_lines as site_lines
from ...model.slots import ANCHOR, SLOTS, Move
from ...planning import capacity_plans, plan, quorums, reassignment, sharding_choice, site_layout, unsafe_scripts
from ...planning.check import compression
from ...planning.check.findings import of_settings, unsharded_notes
from ...planning.check.findings_membership import LONE_NODE_WARNING, outsider_finding
from ...planning.check.findings_sites import require_leader
from ...planning.check.forwarding import NO_PORTS, port_lines
from ...planning.layout import shards_of, with_standby
from ...planning.placement import zone_warnings
from ...planning.reassignment import shard_for
from ..common import heal
from ..common.atomic_move import AtomicMover, running_moves, why_not_atomic
from ..common.joiner import Joiner
from ..common.members import (choose_sharded, create, forget, is_begun, new_nodes, read_after_election, replicate, set_sharded,
                              settle, slots_of, wait_for_copies, wait_for_standby)
from ..common.move import Mover
from ..common.run import Run
from ..common.screen import show_moves, show_status, watch

LOAD_SECONDS = 10              # for that which `rebalance` evens out


class TopologyRun(Run):
    """One call of a subcommand that changes nodes or slots."""

    def __init__(self, args: argparse.Namespace, console: Console, access: Access) -> None:
        super().__init__(args, console, access)
        self._running: List[Move] = []     # atomic moves that were under way before this run
        # What an interrupted run left: slots that have moved in part, and marks without a meaning.
        self._half_moved: List[Move] = []
        self._stale: heal.Slots = {}
        self._sizes: List[float] = []   # the bytes of slots that are to move
        self._lacks_space = False       # the plan has warned of a lack of memory or disk space
        self._places: Dict[str, str] = {}   # the new primaries of the replicas of a node that is drained or removed

    @property
    def _begun(self) -> List[Move]:
        return [*self._running, *self._half_moved]

    # ---- moving slots ----

    def reshard(self) -> int:
        """Moves a named part of one node's slots to another."""
        cluster = self._read_to_move()
        source, target = (self._primary(cluster, name) for name in (self.args.source, self.args.target))
        if source is target:
            raise NodeError(f"{source.address} cannot move slots to itself")
        holders = cluster.holders({})
        if self.args.slot:
            # A run that was interrupted has moved some already.
            wanted = set(self.args.slot) - set(target.slots)
            if wanted - set(source.slots):
                raise NodeError(f"{source.address} does not own {slot_ranges(wanted - set(source.slots))}")
            moves = [Move(source.id, target.id, tuple(sorted(wanted)))] if wanted else []
        elif self.args.bytes:
            sizes = read_bytes(cluster, source.slots)
            moves = plan.take(holders, source.id, target.id, sizes, self.args.bytes)
        else:
            if self.args.slots > len(source.slots):
                raise NodeError(f"{source.address} has only {count_text(len(source.slots), 'slot')}")
            moves = plan.take(holders, source.id, target.id, plan.ALIKE, self.args.slots)
        return self._move(cluster, moves)

    def rebalance(self) -> int:
        """Evens out slots, keys, bytes or load."""
        cluster = self._read_to_move()
        holders = cluster.holders({self._primary(cluster, name).id: share
                                   for name, share in self.args.weight})
        if not sum(holder.share for holder in holders.values()):
            raise NodeError("at least one node needs a weight above 0")
        by = self.args.by
        loads = self._operations(cluster) if by in ("operations", "all") else plan.NOTHING
        sizes = plan.NOTHING if by == "slots" else read_bytes(cluster, range(SLOTS))
        weights = {"slots": plan.ALIKE, "keys": cluster.keys, "operations": loads}.get(by, sizes)
        return self._move(cluster, plan.rebalance(holders, weights, self.args.threshold / 100, sizes,
                                                  loads if by == "all" else plan.NOTHING))

    def _operations(self, cluster: Cluster) -> List[float]:
        """The microseconds of processor time that each slot takes in a second, measured now."""
        if cluster.spent_usec:
            self.say(f"Measuring per-slot load for {LOAD_SECONDS} s.")
        load = self._read_load(cluster, LOAD_SECONDS if cluster.spent_usec else 0)[1]
        unknown = [str(node.address) for node in cluster.nodes.values()
                   if any(load[slot] is None for slot in node.slots)]
        if unknown:
            raise NodeError(f"per-slot load is not available from {', '.join(unknown)}: CLUSTER SLOT-STATS does not "
                            "report cpu-usec")
        return [(part or 0) * 1e6 for part in load]

    def drain(self) -> int:
        """Moves all slots of a node away."""
        cluster = self._read_to_move()
        node = cluster.find(self.args.name)
        if node.primary_id:
            self.say(f"{node.address} is a replica: it has no slots. There is nothing to drain.")
            return 0
        node = self._primary(cluster, self.args.name)
        moves = self._plan_drain(cluster, node)
        if not moves and not self._begun and not self._places:
            self.say("No slots need to be migrated.")
            return 0
        if not self._agreed_on(cluster, moves):
            return 0
        code = self._carry_out(cluster, moves)
        if not self.read_nodes().nodes[node.id].slots:
            # They would all follow to one new owner.
            self._place_anew(list(self._places), node)
        return code

    # ---- nodes ----

    def create(self) -> int:
        """Makes a cluster of new nodes."""
        if len(set(self.args.address)) < len(self.args.address):
            raise NodeError("the same address is listed twice")
        nodes = {node.place: node for node in new_nodes(self.args.address, self.access)}
        home, standby = ([place for place in nodes if place.is_standby == wanted] for wanted in (False, True))
        if len(home) <= self.args.replicas:
            raise NodeError(f"a cluster with {count_text(self.args.replicas, 'replica')} per primary needs at least "
                            f"{self.args.replicas + 1} nodes{' in the home site' if standby else ''}, but got {len(home)}")
        if len({node.row.id for node in nodes.values()}) < len(nodes):
            raise NodeError("two of these addresses belong to the same node")
        shards = with_standby(shards_of(home, self.args.replicas), standby)
        if standby:
            self.say(f"Home site: {nodes[home[0]].row.site}. Standby site: {nodes[standby[0]].row.site}.")
        if 0 < len(standby) < len(shards):
            raise NodeError(f"the standby site needs a node for each of the {len(shards)} shards, but has {len(standby)}")
        owner_count = 1 if self.args.defer_sharding else len(shards)
        for i, shard in enumerate(shards):
            slots = slots_of(i, owner_count)
            self.say(f"{_place_text(shard[0])}: " + (f"slots {slots[0]}-{slots[-1]}" if slots else "no slots")
                     + "".join(f"\n    {'standby' if place.is_standby else 'replica'} {_place_text(place)}" for place in shard[1:]))
            if self.args.zones and len({(place.is_standby, place.zone) for place in shard}) < len(shard):
                raise NodeError("two nodes of this shard would be in the same zone; check the availability-zone option "
                                "of each node")
        new = [[nodes[place] for place in shard] for shard in shards]
        sharded = choose_sharded(nodes.values(), self.args.sharded_databases)
        if sharded is not None:
            self.say(f"Sharded databases: {databases_text(sharded)}")
        if owner_count > 1:
            for line in sharding_choice.explanation((node.row for node in nodes.values()), frozenset({0}) if sharded is None else sharded,
                                                    "use --defer-sharding, or choose another database with --sharded-databases."):
                self.say(line)
        if is_begun(new, owner_count):
            self.say("Resuming an interrupted attempt to create a cluster from these nodes.")
        if not agreed(self.args):
            return 0
        if self.args.sharded_databases is not None:
            for node in nodes.values():
                set_sharded(node.link, self.args.sharded_databases)
        create(new, owner_count)
        cluster = read_settings(read_cluster(self.args.address[0], self.access))
        show_status(self.console, cluster, slot_load(cluster, cluster))
        for finding in of_settings(cluster):
            self.say(f"{finding.text}\n    {finding.command}")
        if not port_lines(cluster) and all(node.is_tarn for node in cluster.nodes.values()):
            self.say(NO_PORTS)
        return 0

    def add(self) -> int:
        """Joins a node, or goes on with one that joined, and gives it slots or a primary."""
        cluster = self._read_to_move()
        joiners = self._joiners(cluster, [self.args.address, *self.args.with_replica])
        if not self.args.as_replica_of and any(joiner.node.peers_state and (joiner.is_new or joiner.node in cluster.spares)
                                               for joiner in joiners):
            return self._add_peers(joiners)
        if joiners[0].node.is_standby and not self.args.as_replica_of:
            if self.args.with_replica:
                raise NodeError(f"the primary of a new shard must be in the home site, {cluster.sites.home}")
            return self._add_standby(cluster, joiners)
        return self._add_replica(cluster, joiners[0]) if self.args.as_replica_of else self._add_shard(cluster, *joiners)

    def _add_standby(self, cluster: Cluster, joiners: Sequence[Joiner]) -> int:
        """Makes nodes of the standby site replicas of the shards that need them most, and waits for their copies."""
        nodes = [joiner.node for joiner in joiners]
        if home := [node.address for node in nodes if not node.is_standby or node.slots]:
            raise NodeError(f"a standby node needs another cluster-site than {cluster.sites.home}, and no slots: {named(home)}")
        pairs = site_layout.assign(cluster, [node for node in nodes if not node.primary_id])
        self.say(f"Home site: {cluster.sites.home}. Standby site: {nodes[0].site}.")
        for node, primary in pairs:
            self._plan_replica(cluster, node, primary)
        if bare := [shard[0].address for shard in cluster.shards if shard[0].slots and not any(node.is_standby for node in shard)]:
            self.say(f"Warning: the site cannot be promoted until it also has replicas of {named(bare)}.")
        if not agreed(self.args):
            return 0
        joined = self.read_nodes()
        for joiner in joiners:
            joined = joiner.admit(joined)
        for node, primary in pairs:
            replicate(joined, node, primary.id)
        self.say("Waiting for the standby nodes to synchronize. They continue if you interrupt this command.")
        wait_for_standby([cluster.link(node) for node in nodes])
        self.say("\n".join(site_lines(self.read_nodes())))
        return 0

    def _add_peers(self, joiners: Sequence[Joiner]) -> int:
        """Admits nodes with cluster-peers. The cluster chooses their shards, so no slots are migrated."""
        cluster = self.read_nodes()
        for joiner in joiners:
            self.say(f"{joiner.node.address} {'joins' if joiner.is_new else 'is in'} the cluster.")
        self.say("With cluster-peers, the cluster places new nodes: they fill shards that lack copies, and then form new "
                 "shards. To give a new shard its slots: " + cluster.suggest("rebalance"))
        for line in unsafe_scripts.growth_warnings(cluster):
            self.say(line)
        if agreed(self.args):
            for joiner in joiners:
                joiner.admit(self.read_nodes())
        return 0

    def _add_replica(self, cluster: Cluster, replica: Joiner) -> int:
        primary = self._primary(cluster, self.args.as_replica_of)
        self._plan_replica(cluster, replica.node, primary)
        if agreed(self.args):
            replicate(replica.admit(cluster), replica.node, primary.id)
        return 0

    def _add_shard(self, cluster: Cluster, primary: Joiner, *replicas: Joiner) -> int:
        """The replicas follow before the first slot arrives, because a write-quorum needs them from then on."""
        member = primary.node
        if member.primary_id:
            raise NodeError(f"{member.address} is already a replica")
        if primary.is_new:
            self.say(f"{member.address} joins the cluster.")
        for replica in replicas:
            self._plan_replica(cluster, replica.node, member)
        moves = plan.fill(cluster.holders({member.id: 1}), member.id, cluster.keys)
        if not moves and not primary.is_new:
            self.say(f"{member.address} already has its share of the slots.")
            if not self.args.copy_config and not replicas:
                return 0
        if not self._agreed_on(cluster, moves):
            return 0
        joined = primary.admit(self.read_nodes())
        for replica in replicas:
            joined = replica.admit(joined)
            replicate(joined, replica.node, member.id)
        wait_for_copies([cluster.link(replica.node) for replica in replicas])
        wait_for_standby([cluster.link(replica.node) for replica in replicas if replica.node.is_standby])
        return self._carry_out(cluster, moves)

    def _plan_replica(self, cluster: Cluster, node: Node, primary: Node) -> None:
        """Shows that the node becomes a replica, and counts it as one for the rest of the plan."""
        if node.slots:
            raise NodeError(f"{node.address} has slots: drain it first")
        self.say(f"{node.address} becomes a replica of {primary.address}.")
        if node.primary_id != primary.id:
            for line in (*quorums.removal_warnings(cluster, node), *compression.copy_warnings(primary, node)):
                self.say(line)
            self._warn_of_copy(primary, node)
        node.primary_id = primary.id

    def _warn_of_copy(self, primary: Node, node: Node) -> None:
        """Warns if a future replica is too small for the data of its primary."""
        capacity_plans.announce(capacity_plans.copy_shortages(primary, node), self.say)

    def replace(self) -> int:
        """Puts a new node in the place of one that is gone for good."""
        cluster = self._read_to_move()
        old = cluster.find(self.args.name, prefers_lost=True)
        if old.is_loading:
            raise NodeError(f"cannot replace {old.address}: it is loading its data")
        if not old.problem and old.peers_state:
            raise NodeError(f"{old.address} is still running. To replace a node in cluster-peers, stop it, and start the new "
                            "node under the same name with an empty data directory")
        if not old.problem:
            steps = [cluster.suggest("add", self.args.address, "--as-replica-of", cluster.nodes.get(old.primary_id, old).address),
                     *[f"# Once {self.args.address} is in sync, send it CLUSTER FAILOVER."] * (not old.primary_id),
                     cluster.suggest("remove", old.address)]
            raise NodeError("\n    ".join([f"{old.address} is still running. To replace a running node:", *steps]))
        if not old.flags & {"fail", "fail?"} and not old.successor_id:
            raise NodeError(f"{old.problem.rstrip('.')}. However, the other nodes can still reach it. If it is "
                            "permanently lost, wait until they mark it as failed")
        copies = [str(node.address) for node in cluster.nodes.values()
                  if node.primary_id == old.id and not node.failed]
        if old.slots and copies:
            raise NodeError(f"{old.address} has replicas: {', '.join(copies)}. One of them should take over; if none "
                            "does, " + ("run: " + cluster.suggest("recover", self.args.address) if cluster.is_tarn else
                                        "send CLUSTER FAILOVER TAKEOVER to one"))
        joiner = self._joiner(cluster, self.args.address)
        member = joiner.node
        if member.slots or member.primary_id not in ("", old.primary_id):
            raise NodeError(f"{member.address} is already a primary or replica in this cluster")
        if member.is_standby != old.is_standby:
            raise NodeError(f"{member.address} cannot replace a node of another site. Restart it with cluster-site {old.site}")
        primary_id = "" if old.slots else old.primary_id or shard_for(cluster, member.place)
        # A slot that was on its way from the lost node has keys where it went.
        owners = [(node, sorted(set(node.importing) & set(old.slots)))
                  for node in cluster.nodes.values() if not node.failed]
        rest = sorted(set(old.slots) - {slot for _, slots in owners for slot in slots})
        if old.slots:
            self.say(f"{member.address} takes over {count_text(len(rest), 'slot')} of {old.address}. The slots will be "
                     "empty, because no other node has their keys.")
        else:
            self.say(f"{member.address} becomes a replica of {cluster.nodes[primary_id].address}.")
            for line in compression.copy_warnings(cluster.nodes[primary_id], member):
                self.say(line)
            self._warn_of_copy(cluster.nodes[primary_id], member)
        if not agreed(self.args):
            return 0
        cluster = joiner.admit(cluster)
        forget(cluster, old)
        if old.slots:
            for node, slots in [*owners, (member, rest)]:
                if slots:
                    cluster.link(node).ask("CLUSTER", "ADDSLOTS", *slots)
            settle(self.read_nodes())
        else:
            replicate(cluster, member, primary_id)
        return 0

    def heal(self) -> int:
        """Fixes what an interrupted run or a lost node left behind. Refuses a peer that is outside its cluster."""
        cluster = self._read_to_move()
        if cluster.outsider and cluster.outsider.peers_state:
            finding = outsider_finding(cluster, cluster.outsider)
            raise NodeError(f"{finding.text.rstrip('.')}. Assigning slots to it could create a second cluster.\n"
                            f"    {finding.command}")
        steps = heal.steps(cluster, self._stale)
        for step in steps:
            self.say(f"{step.text}.")
            if step.reassignment:
                self._warn_of_copy(step.reassignment.primary, step.reassignment.node)
        if len(cluster.nodes) == 1 and not all(cluster.owners):
            self.say(LONE_NODE_WARNING)
        for line in heal.peer_warnings(cluster):
            self.say(line)
        if not steps and not self._begun:
            self.say("There is nothing to heal. To list problems that need manual recovery: " + cluster.suggest("check"))
            return 0
        if not self._agreed_on(cluster, []):
            return 0
        for step in steps:
            step.run()
        if steps:
            settle(cluster)
        return self._carry_out(cluster, [])

    # ---- what the verbs share ----

    def _read_to_move(self) -> Cluster:
        """Reads the cluster and its settings, and counts migrating slots as moved. Fails without a majority of voters."""
        cluster = read_after_election(self.read, self.args.node)
        require_leader(cluster)
        if cluster.lacks_majority and any(node.warns("no_majority") for node in cluster.nodes.values()):
            raise NodeError("no majority of the voters is reachable, so the cluster topology cannot change. Restart the "
                            "missing nodes or, if they are permanently lost, run: " + cluster.suggest("recover"))
        self._running = running_moves(cluster)
        self._half_moved, self._stale = heal.unfinished(cluster)
        for move in self._begun:
            source, target = cluster.nodes[move.source], cluster.nodes[move.target]
            source.slots = tuple(sorted(set(source.slots) - set(move.slots)))
            target.slots = tuple(sorted({*target.slots, *move.slots}))
        return read_settings(cluster)

    def _joiner(self, cluster: Cluster, address: Address) -> Joiner:
        return Joiner(cluster, address, self.args.copy_config, self.say)

    def _joiners(self, cluster: Cluster, addresses: Sequence[Address]) -> List[Joiner]:
        """Prepares new nodes, and counts them as members for the rest of the plan."""
        joiners = [self._joiner(cluster, address) for address in addresses]
        if len({joiner.node.id for joiner in joiners}) < len(joiners):
            raise NodeError("two of these addresses belong to the same node")
        if len({joiner.node.site for joiner in joiners if joiner.node.is_standby}) > 1:
            raise NodeError("a cluster has at most two sites: give all standby nodes the same cluster-site")
        cluster.nodes.update({joiner.node.id: joiner.node for joiner in joiners})
        return joiners

    def _primary(self, cluster: Cluster, name: str) -> Node:
        node = cluster.find(name)
        if node.primary_id:
            raise NodeError(f"{node.address} is a replica: specify its primary, {cluster.nodes[node.primary_id].address}")
        if node.failed:
            raise NodeError(node.problem or f"{node.address} has failed")
        if node.is_standby and not node.slots:
            raise NodeError(f"{node.address} is in the standby site: specify a primary in {cluster.sites.home}")
        return node

    def _plan_drain(self, cluster: Cluster, node: Node, places_replicas: bool = True) -> List[Move]:
        """Returns the migrations that empty a primary, and chooses new shards for its replicas."""
        holders = cluster.holders({})
        if not any(holder.share for name, holder in holders.items() if name != node.id):
            raise NodeError(f"there is no other primary to take the slots of {node.address}, and the last shard cannot "
                            "be removed or drained. Add a shard first")
        away = [slot for slot in node.importing if cluster.owners[slot] not in ("", node.id)]
        if away:
            raise NodeError(f"{node.address} has keys of slots that it was importing from a failed node: "
                            f"{slot_ranges(away)}. Restart or replace the failed node first")
        moves = plan.drain(sharding_choice.targets(cluster, holders, node.id), node.id, cluster.keys)
        self._places = reassignment.place_replicas(cluster, moves, node) if places_replicas else {}
        if self._places:
            self.say("The node's replicas are reassigned to the shards that need them most.")
        return moves

    def _place_anew(self, copies: Sequence[str], leaving: Node) -> None:
        """Gives replicas, by their IDs, their planned primaries. If the cluster has changed, chooses and warns again."""
        for copy_id in copies:
            cluster = self.read_nodes()
            copy = cluster.nodes[copy_id]
            if copy.failed:
                continue
            primary = cluster.nodes.get(self._places.get(copy_id, ""))
            if not primary or not primary.slots or primary.failed:
                primary = cluster.nodes[shard_for(cluster, copy.place, [leaving.id])]
                self._warn_of_copy(primary, copy)
            replicate(cluster, copy, primary.id)

    def _announce_roles(self, cluster: Cluster, moves: Sequence[Move], removed: Optional[Node] = None) -> None:
        """Shows the nodes that change their shard after the migrations, and warns of those that are too small."""
        every = [*self._begun, *moves] if self._sizes else []
        arrivals = capacity_plans.arrivals_of(cluster, every, self._sizes)
        for line in reassignment.plan_lines(cluster, every, arrivals, self._places, removed):
            self.say(line)

    def _move(self, cluster: Cluster, moves: Sequence[Move]) -> int:
        if not moves and not self._begun:
            self.say("No slots need to be migrated.")
            return 0
        return self._carry_out(cluster, moves) if self._agreed_on(cluster, moves) else 0

    def _agreed_on(self, cluster: Cluster, moves: Sequence[Move], removed: Optional[Node] = None) -> bool:
        """Shows which slots move and how, and asks. Raises NodeError if their data clearly does not fit. The `removed` node
        leaves the cluster afterwards."""
        if self._running:
            self.say("Some of these slots are already being migrated; those migrations will finish first.")
        if self._half_moved:
            self.say("An interrupted run left some of these slots partially migrated; they are migrated first.")
        why_not = self._why_not_atomic(cluster)
        site_layout.check_moves(cluster, moves, why_not)
        anchored = cluster.anchored
        takes_whole = anchored is not None and any(ANCHOR in move.slots for move in moves)
        if takes_whole and why_not:
            raise NodeError(f"slot {ANCHOR} holds unsharded databases with keys, which require atomic slot "
                            f"migration. These slots would move key by key: {why_not}")
        every = [*self._begun, *moves]
        if every:
            self._sizes = read_bytes(cluster, [slot for move in every for slot in move.slots])
            show_moves(self.console, cluster, every, self._sizes)
            self.say(plan_text(amount_of(every, cluster.keys, self._sizes), max(
                _echo_seconds(cluster, name) for name in {move.source for move in every}),
                not why_not and not self._half_moved))
        if anchored is not None and takes_whole:
            self.say(f"The unsharded databases move with slot {ANCHOR}: "
                     f"{count_text(sum(anchored.whole_keys.values()), 'key')}.")
        if moves:
            self.say(f"The slots move key by key: {why_not}." if why_not else "The slots move atomically.")
            for line in (*unsharded_notes(cluster), *sharding_choice.plan_lines(cluster, moves),
                         *zone_warnings(cluster, {move.target for move in moves})):
                self.say(line)
        for line in compression.move_warnings(cluster, moves):
            self.say(line)
        remedy = " Use --with-replica HOST:PORT to add a replica in the same site first." if self.args.verb == "add" else ""
        for line in quorums.move_warnings(cluster, moves, remedy):
            self.say(line)
        # A joining node is already part of `cluster`, but the remedy must name only current members.
        for line in unsafe_scripts.growth_warnings(self.read_nodes()) if unsafe_scripts.may_break(cluster, moves) else ():
            self.say(line)
        self._announce_roles(cluster, moves, removed)
        self._check_capacity(cluster, moves)
        return agreed(self.args)

    def _check_capacity(self, cluster: Cluster, moves: Sequence[Move]) -> None:
        """Announces what the targets lack, and refuses a harmful plan without --force. A refusal cannot stop the migrations that
        are already running, so these alone cause none."""
        arrivals = capacity_plans.arrivals_of(cluster, [*self._begun, *moves], self._sizes)
        targets = {move.target for move in (*self._half_moved, *moves)}
        shortages = [shortage._replace(needs_force=shortage.needs_force and (shortage.node.primary_id or shortage.node.id) in targets)
                     for shortage in capacity_plans.move_shortages(cluster, arrivals)]
        self._lacks_space = bool(shortages)
        # `config set` does not reach a node that has yet to join.
        is_joining = self.args.verb == "add" and not self._half_moved
        remedy = "Raise the maxmemory of that node first." if is_joining else capacity_plans.memory_remedy(cluster)
        if shortages and moves and self.args.verb in ("drain", "remove"):
            remedy += self._reshard_remedy(cluster, cluster.nodes[moves[0].source])
        capacity_plans.announce(shortages, self.say, self.args.force, remedy)

    def _reshard_remedy(self, cluster: Cluster, source: Node) -> str:
        """Returns the advice to migrate all slots of the source to one primary that can hold them, if there is one."""
        for target in (cluster.nodes[name] for name, holder in cluster.holders({}).items() if holder.share and name != source.id):
            moves = [*self._begun, Move(source.id, target.id, source.slots)]
            if not capacity_plans.move_shortages(cluster, capacity_plans.arrivals_of(cluster, moves, self._sizes)):
                return (f"\nAlternatively, first migrate all slots to {target.address}, which can hold them: "
                        + cluster.suggest("reshard", "--from", source.address, "--to", target.address, "--slots", len(source.slots)))
        return ""

    def _why_not_atomic(self, cluster: Cluster) -> str:
        return "--key-by-key was specified" if self.args.key_by_key else why_not_atomic(cluster, self._half_moved)

    def _carry_out(self, cluster: Cluster, moves: Sequence[Move]) -> int:
        """Finishes the moves that were begun, each in its own way, and then makes these."""
        code = self._carry_out_part(cluster, self._running, True) \
            or self._carry_out_part(cluster, self._half_moved, False)
        return code or self._carry_out_part(cluster, moves, not self._why_not_atomic(cluster))

    def _carry_out_part(self, cluster: Cluster, moves: Sequence[Move], is_atomic: bool) -> int:
        """Moves slots, shows how far that is, and tells the outcome."""
        if not moves:
            return 0
        mover: Union[AtomicMover, Mover] = (AtomicMover(cluster, moves, self._sizes, self.say, self._lacks_space) if is_atomic
                                            else Mover(cluster, moves, self._sizes))
        total = amount_of(moves, cluster.keys, self._sizes)
        seconds = watch(self.console, mover, total, "Canceling the slot migrations that this command started."
                        if is_atomic else "Stopping after the slots that are currently being migrated.")
        self.say(f"{mover.done.slots:,} of {count_text(total.slots, 'slot')} and {count_text(mover.done.keys, 'key')} "
                 f"moved in {seconds:.1f} s.")
        if mover.left:
            self.say(f"Not moved: {slot_ranges(mover.left)}")
        return NOT_FINISHED if mover.left else 0


def _echo_seconds(cluster: Cluster, name: str) -> float:
    link = cluster.link(cluster.nodes[name])
    seconds = measure_echo(link)
    link.close()
    return seconds


def _place_text(place: Place) -> str:
    return f"{place.address}" + (f" in {place.zone}" if place.zone else "")
