"""Lets nodes join a cluster, and leave it."""

from __future__ import annotations

import math
import time
from contextlib import ExitStack, closing, suppress
from functools import partial
from typing import Callable, Container, Dict, Iterable, List, Mapping, Optional, Sequence, Tuple

from ...connection.link import Access, Address, Link, LoadingError, NodeError, Refusal, ip_address, require_tcp
from ...connection.suggestion import suggest
from ...model.cluster import VOTERS_LEAST, Cluster, read_cluster
from ...model.database_set import DatabaseSet, databases_text, sharded_in, threshold_of
from ...model.health import parse_health
from ...model.jobs import find_dialect
from ...model.node import (Node, Place, count_text, database_keys, online_ids, own_row, owners_of, parse_info, read_nodes,
                           read_sites)
from ...model.slots import SLOTS

PATIENCE_SECONDS = 60
MEET_SECONDS = 5
CLEANUP_SECONDS = 3             # a node saves and deletes the last keys of a lost slot in the background
VOTE_TRANSFER_SECONDS = 10      # in addition to the server's own delay
NODE_TIMEOUT_SECONDS_MAX = 60   # the server clamps cluster-node-timeout to this value
NO_FUNCTIONS_BYTES = 10         # of a dump: version and checksum


class Newcomer:
    """A server that is in no cluster yet: it has neither slots nor keys, and knows only nodes in `company`."""

    def __init__(self, address: Address, access: Access, company: Container[str] = ()) -> None:
        self.link = Link(address, access)
        rows = read_nodes(self.link)
        require_tcp(address)
        if access.password and not self.link.access.password:
            raise NodeError(f"{address} requires no password, unlike the cluster: set its requirepass and masterauth "
                            "first" + ("" if company else ", or use --copy-config"))
        self.row = next(row for row in rows if "myself" in row.flags)
        self.known = {row.id for row in rows}
        if any(name != self.row.id and name not in company for name in self.known):
            raise _member_error(address, access, len(rows) - 1)
        if self.row.slots and len(rows) == 1:
            raise NodeError(f"{address} already owns {count_text(len(self.row.slots), 'slot')}: run `CLUSTER RESET` on "
                            "it first")
        if any(database_keys(parse_info(self.link.text("INFO", "keyspace"))).values()):
            raise NodeError(f"{address} has keys: a new node must be empty")
        zone = self.link.ask_each([("CONFIG", "GET", "availability-zone")])[0]
        self.row.zone = zone[1].decode(errors="replace") if isinstance(zone, list) and zone else ""
        self.row.info = parse_info(self.link.text("CLUSTER", "INFO") + self.link.text("INFO", "server", "cluster"))
        if self.row.peers_state == "waiting":
            raise NodeError(f"{address} has cluster-peers, so it forms or joins its cluster without a command. It is "
                            f"waiting: {self.row.waiting_for}")
        if self.row.peers_state and company:
            raise NodeError(f"{address} has cluster-peers, so a new cluster would compete with theirs: see "
                            + suggest(address, access, "tarn-cluster", "check"))
        self.row.dialect = find_dialect(self.link)[0]
        read_sites(self.link, [self.row])

    @property
    def place(self) -> Place:
        """The node's address, zone and site."""
        return self.row.place


def _member_error(address: Address, access: Access, others: int) -> NodeError:
    return NodeError(f"{address} is already in a cluster with {count_text(others, 'other node')}: see "
                     + suggest(address, access, "tarn-cluster", "status"))


def new_nodes(addresses: Sequence[Address], access: Access) -> List[Newcomer]:
    """Nodes for a new cluster. They may know each other from a run that was interrupted. The first node's site
    becomes the home site."""
    company = set()
    for address in addresses:
        link = Link(address, access)
        company.add(own_row(link).id)
        link.close()
    nodes = [Newcomer(address, access, company) for address in addresses]
    if len(sites := sorted({node.row.site for node in nodes})) > 2:
        raise NodeError(f"a cluster has at most two sites, but these nodes are in {', '.join(sites)}: check their cluster-site")
    for node in nodes:
        node.row.is_standby = node.row.site != nodes[0].row.site
    return nodes


def is_begun(shards: Sequence[Sequence[Newcomer]], owner_count: int) -> bool:
    """Whether an interrupted run began to make this cluster. One that is ready, or another one, is an error."""
    nodes = [node for shard in shards for node in shard]
    missing = len(nodes)
    for i, (primary, *copies) in enumerate(shards):
        for node, slots, source in ((primary, slots_of(i, owner_count), ""),
                                    *((copy, (), primary.row.id) for copy in copies)):
            has = node.row.slots, node.row.primary_id
            if has[0] not in ((), slots) or has[1] not in ("", source):
                raise NodeError(f"{node.place.address} already has different slots or a different primary in a "
                                "cluster: see "
                                + suggest(node.place.address, node.link.access, "tarn-cluster", "status"))
            missing -= has == (slots, source)
    if not missing:
        raise _member_error(nodes[0].place.address, nodes[0].link.access, len(nodes) - 1)
    return any(len(node.known) > 1 for node in nodes)


def slots_of(shard: int, owner_count: int) -> Tuple[int, ...]:
    """Returns a new shard's slots, if the first `owner_count` shards share them equally."""
    return tuple(range(SLOTS * shard // owner_count, min(SLOTS * (shard + 1) // owner_count, SLOTS)))


def read_sharded(link: Link) -> Optional[DatabaseSet]:
    """Returns the sharded databases in a node's topology, or None if it has no unsharded databases."""
    return sharded_in(parse_info(link.text("INFO", "cluster")))


def set_sharded(link: Link, wanted: DatabaseSet) -> None:
    """Sets the sharded databases of the node's cluster."""
    words = ("CLUSTER", "SET-SHARDED-DATABASES", databases_text(wanted))

    def is_accepted() -> bool:
        answer = link.ask_each([words])[0]
        if isinstance(answer, Refusal) and not str(answer).startswith("TRYAGAIN"):
            raise NodeError(f"{link.address} rejected {' '.join(words)}: {answer}")
        return not isinstance(answer, Refusal)
    wait_until("the cluster accepts the sharded databases", is_accepted)


def choose_sharded(nodes: Iterable[Newcomer], wanted: Optional[DatabaseSet]) -> Optional[DatabaseSet]:
    """Returns the set that a new cluster will shard, or None for the default. Without `wanted`, the nodes' options
    decide, by the rule that the servers use when they meet."""
    found = {node.place.address: read_sharded(node.link) for node in nodes}
    if wanted is not None:
        for address, sharded in found.items():
            if sharded is None:
                raise NodeError(f"{address} does not support --sharded-databases")
        return wanted
    chosen = {sharded: address for address, sharded in found.items() if sharded is not None and sharded != {0}}
    if len(chosen) > 1 and not all(map(threshold_of, chosen)):
        raise NodeError("the nodes are configured to shard different databases ("
                        + "; ".join(f"{address}: {databases_text(sharded)}" for sharded, address in chosen.items())
                        + "): choose a set with --sharded-databases")
    return max(chosen, key=len) if chosen else None


def create(shards: Sequence[Sequence[Newcomer]], owner_count: int = 0) -> None:
    """Creates a cluster in which the first `owner_count` shards, by default all, get slots. The standby nodes join last,
    because the first site that owns slots becomes the home site."""
    home = [[node for node in shard if not node.row.is_standby] for shard in shards]
    _create_home(home, owner_count or len(shards))
    standby = [(node, shard[0]) for shard in shards for node in shard if node.row.is_standby]
    if not standby:
        return
    _meet(shards[0][0].link, [node for node, _ in standby])
    for node, primary in standby:
        wait_until(f"{node.place.address} has joined the cluster", partial(_knows, node.link, primary.row.id))
        _replicate(node.link, node.row.id, primary.row.id, [primary.link])
    wait_for_standby([node.link for node, _ in standby])
    _wait_for_group([node.link for shard in home for node in shard], all(len(shard) > 1 for shard in home),
                    [node.link for node, _ in standby])


def _knows(link: Link, node_id: str) -> bool:
    return node_id in link.text("CLUSTER", "NODES")


def wait_for_standby(links: Sequence[Link]) -> None:
    """Waits until these standby replicas have complete copies. A full sync may take any time, so only time without
    one counts toward the timeout."""
    waiting = list(links)

    def has_advanced() -> bool:
        texts = {link: link.text("INFO", "cluster", "replication") for link in waiting}
        waiting[:] = (link for link, text in texts.items()
                      if "tarn_site_candidate:1" not in text or "master_link_status:up" not in text)
        return not waiting or any("master_sync_in_progress:1" in text for text in texts.values())
    while waiting:
        wait_until("the standby nodes have synchronized. Check their server logs", has_advanced)
        time.sleep(0.2 if waiting else 0)


def _create_home(shards: Sequence[Sequence[Newcomer]], owner_count: int) -> None:
    """Joins new nodes, the primary of each shard first, and gives the first shards equal numbers of slots. What an
    interrupted run has done stays. Returns when the cluster could replace a lost primary."""
    nodes = [node for shard in shards for node in shard]
    for epoch, node in enumerate(nodes, 1):
        # Two nodes of redis-server with one epoch would first have to find that out.
        node.link.ask_each([("CLUSTER", "SET-CONFIG-EPOCH", epoch)])
    _meet(nodes[0].link, nodes[1:])
    wait_until("all nodes know each other", lambda: all(
        len(read_nodes(node.link)) >= len(nodes) for node in nodes))
    for i, shard in enumerate(shards[:owner_count]):
        if not shard[0].row.slots:
            slots = slots_of(i, owner_count)
            shard[0].link.ask("CLUSTER", "ADDSLOTSRANGE", slots[0], slots[-1])
    links = [node.link for node in nodes]
    for shard in shards:
        for node in shard[1:]:
            _replicate(node.link, node.row.id, shard[0].row.id, links)
    wait_until("the cluster state is ok", lambda: all(_state(node.link) == "ok" for node in nodes))
    wait_for_copies(links)
    if all(node.row.is_tarn for node in nodes):
        _wait_for_group(links, has_replicas=all(len(shard) > 1 for shard in shards))


def wait_for_copies(links: Sequence[Link]) -> None:
    """Waits until the replicas among these nodes follow their primaries."""
    wait_until("all replicas have synchronized with their primaries. Check the replicas' server logs: if a password is set, "
               "they need masterauth or cluster-secret",
               lambda: all("master_link_status:down" not in link.text("INFO", "replication") for link in links))


def _wait_for_group(links: Sequence[Link], has_replicas: bool, standby: Sequence[Link] = ()) -> None:
    """Waits until nodes of Tarn have their in-sync sets and voters, and no longer report the weaknesses of their
    beginning."""
    ids = {own_row(link).id for link in links}
    wait_until("all replicas are in sync", lambda: all(ids <= online_ids(link.ask("CLUSTER", "SHARDS")) for link in links))
    options = [link.ask_each([("CONFIG", "GET", "cluster-voters")])[0] for link in links]
    wants_voters = len(links) >= VOTERS_LEAST and all(
        isinstance(option, list) and not 0 < int(option[1]) < VOTERS_LEAST for option in options)
    passing = ["no_map", "no_majority", *["no_standby_copy"] * bool(standby),
               *["few_voters"] * wants_voters, *["single_copy"] * has_replicas]

    def is_whole(link: Link) -> bool:
        info = parse_info(link.text("INFO", "cluster"))
        return (parse_health(info).keys().isdisjoint(passing)
                and (not wants_voters or int(info["tarn_cluster_voters"]) >= VOTERS_LEAST))
    wait_until("the nodes have chosen their voters", lambda: all(map(is_whole, [*links, *standby])))
    if not wants_voters:
        _wait_for_voting_primary(links)


def _wait_for_voting_primary(links: Sequence[Link]) -> None:
    """Waits until no replica is a voter, in a cluster with a single voter. Until then, the loss of that replica needs manual
    recovery. The replica keeps its vote for 1.2 node timeouts. The cluster works meanwhile, so a timeout is not an error."""
    def is_voting_replica(link: Link) -> bool:
        info = parse_info(link.text("INFO", "cluster", "replication"))
        return info.get("role") == "slave" and info.get("tarn_cluster_is_voter") == "1"
    deadline = time.monotonic() + VOTE_TRANSFER_SECONDS + 2 * max(map(_node_timeout_seconds, links))
    while time.monotonic() < deadline and any(map(is_voting_replica, links)):
        time.sleep(0.1)


def _node_timeout_seconds(link: Link) -> float:
    """Returns the node's cluster-node-timeout, or the default if our user may not read it."""
    answer = link.ask_each([("CONFIG", "GET", "cluster-node-timeout")])[0]
    milliseconds = int(answer[1]) if isinstance(answer, list) and answer else 0
    return min(milliseconds / 1000 or 1, NODE_TIMEOUT_SECONDS_MAX)


def read_after_election(read: Callable[[], Cluster], address: Address) -> Cluster:
    """Reads the cluster. If its majority is in doubt, waits until it has a leader or reports the loss. The nodes need up to
    two node timeouts for that."""
    cluster = read()
    if _is_majority_in_doubt(cluster):
        with closing(Link(address, cluster.access)) as link:
            deadline = time.monotonic() + 1 + 2 * _node_timeout_seconds(link)
        while time.monotonic() < deadline and _is_majority_in_doubt(cluster):
            time.sleep(0.2)
            cluster = read()
    return cluster


def _is_majority_in_doubt(cluster: Cluster) -> bool:
    """Whether the leader or half of the voters are unreachable, but no node warns of that yet."""
    nodes = cluster.nodes.values()
    voters = max(node.number("tarn_cluster_voters") for node in nodes)
    reached = sum(node.number("tarn_cluster_is_voter") for node in nodes)
    lacks_voters = voters > 0 and 2 * reached <= voters and any(node.problem for node in nodes)
    return ((cluster.lacks_majority or lacks_voters)
            and not any(node.warns("no_majority") or node.warns("home_unreachable") for node in nodes))


def join(cluster: Cluster, node: Newcomer) -> Cluster:
    """Lets a new node join, with the functions that the others have. Returns the cluster with it. The plan may
    have counted it among the nodes already."""
    # A primary without slots may have just become a replica, which rejects commands during its full sync.
    first = max((shard[0] for shard in cluster.shards if not shard[0].failed and shard[0].id != node.row.id),
                key=lambda primary: bool(primary.slots))
    link = cluster.link(first)
    library = link.ask_each([("FUNCTION", "DUMP")])[0]
    # A change that only the new node has, even an empty one, would count as a divergence.
    if isinstance(library, bytes) and len(library) > NO_FUNCTIONS_BYTES:
        node.link.ask("FUNCTION", "RESTORE", library, "REPLACE")
    _meet(link, [node])
    links = [cluster.link(other) for other in cluster.nodes.values() if not other.failed] + [node.link]
    wait_until(f"all nodes know {node.place.address}", lambda: all(
        node.row.id in other.text("CLUSTER", "NODES") and first.id in other.text("CLUSTER", "NODES")
        for other in links))
    # A node of redis-server refuses keys until it trusts what it has heard.
    wait_until(f"{node.place.address} reports the same cluster state as the other nodes",
               lambda: _state(node.link) == _state(link))
    return read_cluster(first.address, cluster.access, counts_slots=False)


def replicate(cluster: Cluster, node: Node, primary_id: str) -> None:
    """Makes a node a replica, and waits until all others know."""
    links = [cluster.link(other) for other in cluster.nodes.values() if not other.failed]
    _replicate(cluster.link(node), node.id, primary_id, links)


def _replicate(link: Link, node_id: str, primary_id: str, others: Sequence[Link]) -> None:
    def tried() -> bool:
        answer = link.ask_each([("CLUSTER", "REPLICATE", primary_id)])[0]
        # It may hear of its primary only now.
        if isinstance(answer, Refusal) and "Unknown node" not in str(answer):
            raise NodeError(f"{link.address} cannot become a replica: {answer}")
        return not isinstance(answer, Refusal)
    wait_until(f"{link.address} becomes a replica", tried)
    wait_until(f"all nodes know that {link.address} is a replica", lambda: all(
        node.primary_id == primary_id for other in others
        for node in read_nodes(other) if node.id == node_id))


def settle(cluster: Cluster) -> None:
    """Waits until all nodes that answer see the same owners, and serve the slots if all owners live."""
    alive = {node.id: cluster.link(node) for node in cluster.nodes.values() if not node.failed}

    def settled() -> bool:
        views = {owners_of(read_nodes(link)) for link in alive.values()}
        return len(views) == 1 and (not set(views.pop()) <= set(alive) or all(
            _state(link) == "ok" for link in alive.values()))
    wait_until("all nodes agree on slot ownership", settled)
    for link in alive.values():
        link.close()


def refuse_stray_keys(cluster: Cluster, node: Node) -> None:
    """Refuses to remove a drained primary of Tarn that still has keys of other nodes' slots. It could not be reset, and
    outside the cluster it would never save them. For a node with keys of unassigned slots, the server decides."""
    if not cluster.is_tarn or node.problem or node.primary_id or not node.keys:
        return
    unassigned = set(range(SLOTS)).difference(*(other.slots for other in cluster.nodes.values()))
    fewest, deadline = math.inf, 0.0
    with closing(Link(node.address, cluster.access)) as link:
        if unassigned and any(link.ask_each([("CLUSTER", "COUNTKEYSINSLOT", slot) for slot in unassigned])):
            return
        while keys := _keys_as_primary(link):
            if keys < fewest:       # A large shard takes long to delete the keys that it has sent.
                fewest, deadline = keys, time.monotonic() + CLEANUP_SECONDS
            elif time.monotonic() > deadline:
                raise NodeError(f"{node.address} stays in the cluster, because it has {count_text(keys, 'stray key')} in "
                                "slots of other nodes. Return stray keys to their owners with `redis-cli --cluster fix "
                                f"{node.address} --cluster-search-multiple-owners`, and repeat this command. For "
                                "alternatives, see docs/moves.md#key-by-key-migration")
            time.sleep(0.1)


def _keys_as_primary(link: Link) -> int:
    """Counts the node's keys. Returns 0 for a replica, which a drained primary can become at any moment."""
    info = parse_info(link.text("INFO", "replication", "keyspace"))
    return sum(database_keys(info).values()) if info.get("role") == "master" else 0


def forget(cluster: Cluster, *old: Node, resets: bool = True) -> None:
    """Takes nodes out of the cluster, atomically in Tarn. With `resets`, each running one is alone and empty afterwards."""
    commands = [("CLUSTER", "FORGET", node.id) for node in old]
    for node in cluster.nodes.values():
        if node.failed or any(node.id == other.id for other in old):
            continue
        with closing(cluster.link(node)) as link:
            if node.is_tarn and len(old) > 1:
                link.ask_together(commands)
                continue
            for other, answer in zip(old, link.ask_each(commands)):
                if isinstance(answer, Refusal) and "Unknown node" not in str(answer):
                    raise NodeError(f"{node.address} rejected CLUSTER FORGET for {other.address}: {answer}")
    for node in old:
        if resets and not node.problem:
            # With a new ID it can join again at once: the others refuse the old one for a minute.
            with closing(cluster.link(node)) as link:
                link.ask("CLUSTER", "RESET", "HARD")


def set_temporarily(link: Link, options: Mapping[str, str], restore: ExitStack) -> None:
    """Sets those of the options that the node has, until `restore` is closed. Closes the link."""
    def reset(name: bytes, previous: bytes) -> None:
        with closing(link), suppress(NodeError):    # A restart restores the option, too.
            link.ask("CONFIG", "SET", name, previous)
    with closing(link):
        for name, value in options.items():
            if pair := link.ask("CONFIG", "GET", name):
                restore.callback(reset, *pair)
                link.ask("CONFIG", "SET", name, value)


def _state(link: Link) -> str:
    return parse_info(link.text("CLUSTER", "INFO"))["cluster_state"]


def _meet(link: Link, nodes: Sequence[Newcomer]) -> None:
    """Introduces nodes. On a busy machine redis-server gives up waiting for a new node: it is told again."""
    told: Dict[str, float] = {}

    def have_met() -> bool:
        known = {row.id for row in read_nodes(link)}
        for node in nodes:
            now = time.monotonic()
            if node.row.id not in known and now >= told.get(node.row.id, now):
                told[node.row.id] = now + MEET_SECONDS
                address = node.place.address
                try:
                    link.ask("CLUSTER", "MEET", ip_address(address), address.port, node.row.bus_port)
                except NodeError as error:
                    if "Node authentication failed" not in str(error):
                        raise
                    # A member that runs 0.5.0 cannot log in, so a new node trusts it only if it connects itself.
                    node.link.ask("CLUSTER", "MEET", ip_address(link.address), link.address.port, own_row(link).bus_port)
        return all(node.row.id in known for node in nodes)
    wait_until(f"{link.address} is connected to the new nodes", have_met)


def wait_until(what: str, happened: Callable[[], bool]) -> None:
    """Asks until something has happened. A new replica refuses questions while it loads its copy."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while True:
        with suppress(LoadingError):
            if happened():
                return
        if time.monotonic() > deadline:
            raise NodeError(f"timed out after {PATIENCE_SECONDS} s waiting until {what}")
        time.sleep(0.1)
