"""What the nodes of a cluster say of themselves and of each other, read at one time."""

from __future__ import annotations

import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any, Callable, Container, Dict, Iterable, List, Mapping, Optional, Sequence, Tuple

from ..connection.link import (NO_EVICT, Access, Address, Link, LoadingError, NodeError, PasswordError, Refusal, RefusedError,
                               RejectedError, is_socket_path)
from ..connection.suggestion import suggest
from ..connection.tls import resolve
from .capacity import capacity_of
from .database_set import DatabaseSet, is_sharded
from .health import parse_health
from .jobs import RUNNING, Job, find_dialect
from .labels import assign_names
from .node import (STANDALONE, Node, Sites, database_keys, is_replacement, named_fields, owners_of, parse_info,
                   parse_peers, parse_zones, read_nodes, read_peers, read_sites)
from .output_limit import low_limit_advice
from .relocation import new_addresses
from .slots import ANCHOR, SLOTS, Holder

VOTERS_LEAST = 3                # with fewer, nodes of Tarn report a weakness
READERS = 32
SAMPLES_PER_SLOT = 5
STATS_FREE_BYTES = 1024  # of a node's free memory for each slot in a request for statistics
STATS_SLOTS_MIN = 512  # in such a request to a full node


@dataclass
class Cluster:
    """All nodes by their IDs."""

    nodes: Dict[str, Node]
    access: Access
    keys: List[int] = field(default_factory=lambda: [0] * SLOTS)     # in each slot
    # Where servers count them: the bytes in slots, and the processor time that their commands have taken.
    bytes: Dict[int, int] = field(default_factory=dict)
    spent_usec: Dict[int, int] = field(default_factory=dict)
    # Where the asked node answered, if the map has it elsewhere and no leader can change that.
    moved_to: Optional[Address] = None
    read_at: float = field(default_factory=time.monotonic)
    asked: Optional[Address] = None     # the node that has named the others
    is_single: bool = False             # a server without a cluster, and its replicas
    foreign_peer: Optional[Address] = None      # of a lone node: one of its cluster-peers that is in another cluster
    sites: Sites = Sites()
    may_have_planner: bool = False      # the asked node runs Tarn, in a cluster of several nodes

    @cached_property
    def placement(self) -> Dict[str, Any]:
        """The reply to CLUSTER PLACEMENT, if there is one. It is fetched on first use."""
        return ask_placement(self) if self.may_have_planner else {}

    def suggest(self, *words: object) -> str:
        """Returns a command line of tarn-cluster for this cluster, which the user can paste."""
        return suggest(self.asked or next(iter(self.nodes.values())).address, self.access, "tarn-cluster", *words)

    @property
    def owners(self) -> Tuple[str, ...]:
        """The owner of each slot, or an empty text."""
        return owners_of(self.nodes.values())

    @property
    def shards(self) -> List[List[Node]]:
        """Each primary with its replicas. Their order depends on addresses alone: it stays when slots move
        and when a replica takes over."""
        found = [[primary] + sorted((node for node in self.nodes.values()
                                     if node.primary_id == primary.id), key=lambda node: (node.is_standby, node.address))
                 for primary in self.nodes.values() if not primary.primary_id]
        return sorted(found, key=lambda shard: min(node.address for node in shard))

    @property
    def outsider(self) -> Optional[Node]:
        """The asked node, if it has no cluster: it is new, was removed, has lost its data, or waits for its peers.
        A node that has claimed the slots of a stray RDB file counts too, if its peers have a cluster."""
        if not self.foreign_peer and any(node.slots or node.is_loading for node in self.nodes.values()):
            return None
        return next((node for node in self.nodes.values()
                     if "myself" in node.flags and (len(self.nodes) == 1 or node.peers_state == "waiting")), None)

    @property
    def is_tarn(self) -> bool:
        """The nodes form a Tarn cluster."""
        return not self.is_single and any(node.is_tarn for node in self.nodes.values())

    @property
    def lacks_majority(self) -> bool:
        """No reachable node knows a leader, and this is more than a brief election."""
        nodes = [node for node in self.nodes.values() if not node.is_standby or node.info or self.sites.is_switching]
        return (not any(node.info.get("tarn_cluster_leader") for node in nodes)
                and any(node.warns("no_majority") or node.problem and not node.is_loading for node in nodes) and self.is_tarn)

    @property
    def is_cut_off(self) -> bool:
        """The asked node is in the standby site, which knows no leader, and this is more than a brief election."""
        standby = self.site_nodes(self.sites.standby)
        return (self.is_asked_in_standby and not any(node.info.get("tarn_cluster_leader") for node in standby)
                and (self.lacks_majority or any(node.warns("home_unreachable") for node in standby)))

    @property
    def is_asked_in_standby(self) -> bool:
        """The topology comes from a node of the standby site."""
        return any(node.is_standby and "myself" in node.flags for node in self.nodes.values())

    def site_nodes(self, site: str) -> List[Node]:
        """Returns the nodes of a site, ordered by address."""
        return sorted((node for node in self.nodes.values() if node.site == site), key=lambda node: node.address)

    def require_standby(self) -> None:
        """Raises NodeError unless the cluster has two sites."""
        if not self.sites.standby:
            raise NodeError("the cluster has no standby site. To add one, start Tarn nodes with another cluster-site, and "
                            "run: " + self.suggest("site", "add", "HOST:PORT..."))

    @property
    def spares(self) -> List[Node]:
        """Nodes with cluster-peers that wait for more nodes to form a shard. They must not receive slots yet."""
        return [node for node in self.nodes.values() if node.number("cluster_peers_spare") and not node.slots]

    @property
    def idle_nodes(self) -> List[Node]:
        """Running primaries without slots, keys or replicas."""
        return [node for node, *replicas in self.shards if not (replicas or node.slots or node.keys or node.failed)]

    @property
    def running_jobs(self) -> List[Job]:
        """The atomic moves under way, as the side that has started each one tells."""
        return [job for node in self.nodes.values() for job in node.jobs
                if job.state == RUNNING and node.dialect and {job.source, job.target} <= self.nodes.keys()
                and node.id == (job.target if node.dialect.asks_target else job.source)]

    @property
    def sharded_databases(self) -> Optional[DatabaseSet]:
        """The sharded databases in the newest topology, or None if no node supports unsharded databases."""
        nodes = [node for node in self.nodes.values() if node.sharded_databases is not None]
        return max(nodes, key=lambda node: node.number("tarn_cluster_topology_index")).sharded_databases if nodes else None

    def is_sharded(self, database: int) -> bool:
        """Whether the keys of this database go with their slots."""
        return is_sharded(self.sharded_databases, database)

    @property
    def used_databases(self) -> int:
        """A number above each database that has had keys, as far as the nodes tell."""
        return max([1, *(node.number("tarn_cluster_databases_used") for node in self.nodes.values()),
                    *(number + 1 for node in self.nodes.values() for number in database_keys(node.info))])

    @property
    def anchored(self) -> Optional[Node]:
        """The primary that has the anchor, if its whole databases have keys."""
        return next((node for node in self.nodes.values() if node.whole_keys and ANCHOR in node.slots), None)

    def find(self, name: str, prefers_lost: bool = False) -> Node:
        """A node by its address, its port, the beginning of its ID, or another name, if only one fits. An emptied node
        that has joined again shares its address with its lost predecessor."""
        found = [node for node in self.nodes.values()
                 if name in (str(node.address), str(node.address.port))
                 or len(name) >= 4 and node.id.startswith(name)] or self._named(name)
        found = found or [node for node in self.nodes.values() if node.label == name]
        if prefers_lost and len(found) > 1:
            found = [node for node in found if node.problem] or found
        if len(found) != 1:
            raise NodeError(f"'{name}' matches {'more than one' if found else 'no'} node in this cluster. The nodes are: "
                            + ", ".join(sorted(node.label for node in self.nodes.values())))
        return found[0]

    def _named(self, name: str) -> List[Node]:
        """Returns the nodes that a HOST:PORT means: by their announced host name, else by asking the node there, else
        by the name's IP addresses, if the cluster uses only one of them. The port may be a standalone port, which can
        also stand alone. The server at the path of a Unix socket is asked for its ID."""
        if is_socket_path(name):
            with closing(Link(Address(name, 0), self.access)) as link:
                run_id = parse_info(link.text("INFO", "server")).get("run_id", "")
            return [node for node in self.nodes.values() if node.info.get("run_id") == run_id]
        if name.isdecimal():
            return [node for node in self.nodes.values() if int(name) in map(node.ports.get, STANDALONE)]
        addresses = parse_peers(name) if ":" in name else []
        if len(addresses) != 1:
            return []
        address = addresses[0]
        at_port = [node for node in self.nodes.values()
                   if address.port in (node.address.port, *map(node.ports.get, STANDALONE))]
        found = [node for node in at_port if node.hostname == address.host] or self._answering_at(address)
        if found:
            return found
        hosts = resolve(address.host)
        found = [node for node in at_port if node.address.host in hosts]
        return found if len({node.address for node in found}) == 1 else []

    def _answering_at(self, address: Address) -> List[Node]:
        """Returns the member that answers at an entry of cluster-peers, and any predecessor with its address. Another
        address is not contacted, because it may be mistyped, or belong to a load balancer."""
        with suppress(NodeError):
            with closing(Link(self.asked or next(iter(self.nodes.values())).address, self.access)) as link:
                if address not in read_peers(link):
                    return []
            with closing(Link(address, self.access)) as link:
                member = self.nodes.get(link.text("CLUSTER", "MYID"))
            return [node for node in self.nodes.values() if member and node.address == member.address]
        return []

    def link(self, node: Node, answer_seconds_max: float = 10) -> Link:
        """A new connection to a node."""
        return Link(node.address, self.access, answer_seconds_max)

    def holders(self, shares: Mapping[str, float]) -> Dict[str, Holder]:
        """The primaries that can have slots, for a plan; shares by ID, 0 for other spares, and 1 for the rest."""
        shares = {**{node.id: 0.0 for node in self.spares}, **shares}
        anchored = self.anchored
        return {shard[0].id: Holder(shard[0].slots, shares.get(shard[0].id, 1.0), shard[0].zone,
                                    (ANCHOR,) if shard[0] is anchored else ())
                for shard in self.shards if not shard[0].failed and (shard[0].slots or not shard[0].is_standby)}


def local_nodes(shard: Sequence[Node]) -> List[Node]:
    """Returns the primary and the replicas that count for quorums and failovers: not those of the other site."""
    return [node for node in shard if node.is_standby == shard[0].is_standby or node.is_in_sync]


def living_shards(cluster: Cluster, includes_empty: bool = False) -> List[List[Node]]:
    """Shards with slots whose primary lives, without failed nodes and nodes of the other site. `includes_empty`
    adds those without slots."""
    return [[node for node in local_nodes(shard) if not node.failed] for shard in cluster.shards
            if (shard[0].slots or includes_empty) and not shard[0].failed]


def read_cluster(address: Address, access: Access, counts_slots: bool = True,
                 skips: Optional[Callable[[Node, Node], bool]] = None) -> Cluster:
    """Asks one node for the others, and then each of them. The statistics of the slots take most of the time.
    A node is not contacted if `skips` is true of it and the first node."""
    link = Link(address, access)
    try:
        nodes = read_nodes(link)
        sites = read_sites(link, nodes)
        zones = parse_zones(link.ask_each([("CLUSTER", "SHARDS")])[0])
        info = parse_info(link.text("INFO", "cluster"))
        lacks_leader = info.get("tarn_cluster_leader") == ""
        own = next(node for node in nodes if "myself" in node.flags)
        wanted = [node for node in nodes if not (skips and skips(node, own))]
        moved = new_addresses(link, wanted) if lacks_leader and len(nodes) > 1 else {}
        if "fenced" in parse_health(info):
            moved[own.id] = address     # A clone's topology has the address of its original.
    finally:
        link.close()
    cluster = Cluster({node.id: node for node in nodes}, access, asked=address, sites=sites)
    for node in nodes:
        node.zone = zones.get(node.id, "")
        node.address = moved.get(node.id, node.address)
        if skips and skips(node, own):
            node.problem = f"{node.address} was not contacted"
    with ThreadPoolExecutor(READERS) as readers:
        for stats in readers.map(lambda node: _read_node(node, access, counts_slots), [node for node in nodes if not node.problem]):
            for slot, facts in stats.items():
                cluster.keys[slot] = facts["key-count"]
                if "memory-bytes" in facts:
                    cluster.bytes[slot] = facts["memory-bytes"]
                if "cpu-usec" in facts:
                    cluster.spent_usec[slot] = facts["cpu-usec"]
    assign_names(cluster.nodes)
    if lacks_leader and any("myself" in node.flags and node.problem and node.address != address for node in nodes):
        cluster.moved_to = address
    if len(nodes) == 1:
        cluster.foreign_peer = find_foreign_peer(nodes[0], access)
    cluster.may_have_planner = own.is_tarn and len(nodes) > 1
    return cluster


def ask_placement(cluster: Cluster, busy: Container[str] = ()) -> Dict[str, Any]:
    """Returns the reply to CLUSTER PLACEMENT, or nothing if the asked node does not give one. Busy nodes, by their IDs,
    are about to get slots, so they must not become replicas."""
    words = [*(("IDLE", node.id) for node in cluster.idle_nodes),
             *(("DOWN", node.id) for node in cluster.nodes.values() if node.failed),
             *(("DOWN", node.id) for node in cluster.idle_nodes if node.id in busy)]
    if cluster.asked:
        with closing(Link(cluster.asked, cluster.access)) as link, suppress(NodeError):
            return named_fields(link.ask("CLUSTER", "PLACEMENT", *(word for pair in words for word in pair)))
    return {}


def find_foreign_peer(node: Node, access: Access) -> Optional[Address]:
    """Returns a peer of a lone node with data, if the peer's cluster does not include the node and has more slots.
    A node with all slots may be the last survivor, so only a larger cluster that has a leader outranks it."""
    if not (node.peers_state and node.slots or node.peers_state == "waiting" and node.keys):
        return None

    def is_foreign(peer: Address) -> bool:
        with closing(Link(peer, access)) as link, suppress(NodeError):
            rows = read_nodes(link)
            slots = sum(len(row.slots) for row in rows)
            has_leader = bool(parse_info(link.text("INFO", "cluster")).get("tarn_cluster_leader"))
            return all(row.id != node.id for row in rows) and (
                slots > len(node.slots) or slots == SLOTS and len(rows) > 1 and has_leader)
        return False
    peers: List[Address] = []
    with closing(Link(node.address, access)) as link, suppress(NodeError):
        peers = read_peers(link)
    with ThreadPoolExecutor(READERS) as readers:
        return next((peer for peer, found in zip(peers, readers.map(is_foreign, peers)) if found), None)


def read_again(cluster: Cluster) -> Cluster:
    """The cluster as any node shows it that still answers."""
    failure = NodeError("no node of the cluster is reachable")
    for node in sorted(cluster.nodes.values(), key=lambda node: node.failed):
        try:
            return read_cluster(node.address, cluster.access)
        except NodeError as error:
            failure = error
    raise failure


def slot_load(before: Cluster, after: Cluster) -> List[Optional[float]]:
    """The part of a processor that commands on each slot took between two readings; None where a server does
    not count it."""
    seconds = max(after.read_at - before.read_at, 0.001)
    load: List[Optional[float]] = [None] * SLOTS
    for slot, spent in after.spent_usec.items():
        # Servers count anew after a restart, and when a slot has moved.
        begin = before.spent_usec.get(slot, 0)
        load[slot] = (spent - begin if spent >= begin else spent) / 1e6 / seconds
    return load


def read_info(node: Node, link: Link) -> None:
    """Fills in the node's INFO, and how its clock stands to ours."""
    asked_at = time.time()
    text = link.text("INFO", "everything")
    answered_at = time.time()
    node.info = parse_info(text)
    if node.is_tarn:    # Only a request that names these sections gets the health rules and the clients' names.
        node.info.update(parse_info(link.text("INFO", "health", "forwarding")))
    clock = node.number("server_time_usec") / 1e6
    node.clock_ahead_seconds = clock - answered_at, clock - asked_at


def _with_cluster_info(info: Dict[str, str], link: Link) -> Dict[str, str]:
    """Adds the fields of CLUSTER INFO, unless the node rejects the command. Where both have a field, that of INFO
    wins, because CLUSTER INFO encodes colons."""
    state = link.ask_each([("CLUSTER", "INFO")])[0]
    return {**parse_info(state.decode(errors="replace")), **info} if isinstance(state, bytes) else dict(info)


def _read_slot_stats(node: Node, link: Link) -> Optional[List[Any]]:
    """Returns the rows of CLUSTER SLOT-STATS, or None if the node rejects the command. A reply counts toward maxmemory,
    and one for all slots would evict 2 MiB of keys from a full node. Such a node is asked for a few slots at a time."""
    capacity = capacity_of(node)
    free_bytes = capacity.limit_bytes - capacity.used_bytes
    count = max(free_bytes // STATS_FREE_BYTES, STATS_SLOTS_MIN) if capacity.limit_bytes else SLOTS
    # A replica would repeat its primary's statistics. One slot shows whether it rejects requests while loading.
    slots = sorted(node.slots) or [0]
    rows: List[Any] = []
    for start in range(0, len(slots), count):
        group = slots[start:start + count]
        # The reply can exceed a low maxmemory-clients, and a disconnected node would count as failed.
        stats = link.ask_each([NO_EVICT, ("CLUSTER", "SLOT-STATS", "SLOTSRANGE", group[0], group[-1])])[1]
        if not isinstance(stats, list):
            return None
        rows += stats
    return rows


def _count_owned_keys(node: Node, link: Link) -> Dict[int, int]:
    """Returns the size of each sharded database without the copies of a migration, as far as the node reports it."""
    numbers = sorted(database_keys(node.info).keys() - node.whole_keys.keys())
    try:
        replies = link.ask_each([words for number in numbers for words in (["SELECT", str(number)], ["DBSIZE"])])
    except NodeError:
        return {}
    return {number: size for number, selected, size in zip(numbers, replies[::2], replies[1::2])
            if not isinstance(selected, Refusal) and isinstance(size, int)}


def _read_node(node: Node, access: Access, counts_slots: bool) -> Dict[int, Dict[str, int]]:
    """Fills in what only the node itself knows, and returns the statistics of each of its slots."""
    link = Link(node.address, access)
    try:
        read_info(node, link)
        view = read_nodes(link)
        own = next(row for row in view if "myself" in row.flags)
        if own.id != node.id:
            if len(view) == 1:
                own.info = _with_cluster_info(node.info, link)
                node.occupant = own
            if node.fence:
                node.clone_of = own.id
            if is_replacement(node, view, node.keys > 0 or node.is_loading):
                node.successor_id = own.id
            node.info = {}
            raise NodeError(f"{node.address} now has a different node ID: "
                            + ("the node was reset or replaced" if node.successor_id else "another node uses its address"))
        node.owners, node.migrating, node.importing = owners_of(view), own.migrating, own.importing
        node.info = _with_cluster_info(node.info, link)
        if node.info.get("tarn_site_standby") and not node.zone:
            # CLUSTER SHARDS leaves out the replicas of the other site.
            node.zone = parse_zones(link.ask_each([("CLUSTER", "SHARDS")])[0]).get(node.id, "")
        node.dialect, node.jobs = find_dialect(link, prefers_export=access.is_for_backup and node.is_tarn)
        if not counts_slots:
            return {}
        stats = _read_slot_stats(node, link)
        if stats is not None:
            mine = set(node.slots)
            by_slot = {slot: {name.decode(): count for name, count in zip(facts[::2], facts[1::2])}
                       for slot, facts in stats if slot in mine}
            has_copies = node.jobs and mine and node.keys > sum(facts["key-count"] for facts in by_slot.values())
            if node.is_tarn and has_copies and not access.is_for_backup:
                node.owned_keys = _count_owned_keys(node, link)
            return by_slot
        counts = link.ask_each([("CLUSTER", "COUNTKEYSINSLOT", slot) for slot in node.slots])
        return {slot: {"key-count": count} for slot, count in zip(node.slots, counts)
                if isinstance(count, int)}
    except NodeError as error:
        # A replica in a full sync describes its cluster, but rejects other questions. It has not failed.
        is_syncing = isinstance(error, LoadingError) and node.owners and node.is_tarn and not node.is_loading
        node.problem = "" if is_syncing else str(error)
        node.rejects_login = isinstance(error, PasswordError)
        if isinstance(error, RejectedError) and not access.is_for_backup:
            node.remedy = low_limit_advice(node.address, access)
        elif isinstance(error, RefusedError) and " BUSY " in node.problem:
            node.remedy = ("wait for the script, or end it. For a function, use FUNCTION KILL instead: "
                           + suggest(node.address, access, "redis-cli", "SCRIPT", "KILL"))
        return {}
    finally:
        link.close()


def read_bytes(cluster: Cluster, slots: Iterable[int]) -> List[float]:
    """The bytes in each of these slots; 0 for the others. Where a server does not count them, they are
    estimated from some keys of each slot."""
    sizes = [0.0] * SLOTS
    wanted = set(slots)
    for slot in wanted & set(cluster.bytes):
        sizes[slot] = cluster.bytes[slot]
    wanted -= set(cluster.bytes)
    for node in cluster.nodes.values():
        mine = [slot for slot in {*node.slots, *node.migrating} if slot in wanted and cluster.keys[slot]]
        if not mine or node.failed:
            continue
        link = cluster.link(node)
        names = link.ask_each([("CLUSTER", "GETKEYSINSLOT", slot, SAMPLES_PER_SLOT) for slot in mine])
        asked = [(slot, key) for slot, keys in zip(mine, names) if isinstance(keys, list)
                 for key in keys]
        found: Dict[int, List[int]] = {}
        for (slot, _), size in zip(asked, link.ask_each([("MEMORY", "USAGE", key) for _, key in asked])):
            if isinstance(size, int):
                found.setdefault(slot, []).append(size)
        for slot, samples in found.items():
            sizes[slot] = sum(samples) / len(samples) * cluster.keys[slot]
        link.close()
    return sizes
