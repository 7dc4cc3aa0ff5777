"""Finds the nodes that are left of a cluster, and the newest topology among them. Changes no server."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass, field, replace
from typing import Dict, List, NamedTuple, Optional, Sequence, Set, Tuple, Union

from ...connection.link import (Access, Address, Link, LoadingError, NodeError, PasswordError, RefusedError, RejectedError,
                                WaitingError)
from ...model.cluster import READERS, Cluster, read_info
from ...model.node import Node, Sites, is_replacement, online_ids, parse_info, parse_peers, parse_zones, read_nodes, read_sites
from ...model.relocation import new_addresses
from ...model.slots import ANCHOR
from ..common.heal import count_keys

BUS_PORT_DISTANCE = 10000
# These order topologies. CLUSTER OVERRIDE keeps the epoch but restarts the index.
VERSION_FIELDS = ("cluster_current_epoch", "tarn_cluster_topology_index", "cluster_overrides_version")
OPTIONS = ("cluster-peers", "cluster-port", "cluster-announce-bus-port", "write-quorum", "min-replicas-to-write")


class View(NamedTuple):
    """What one server reports about itself and its cluster."""

    node: Node                  # with the address at which it answered
    rows: Dict[str, Node]       # its topology
    in_sync: Set[str]           # IDs
    version: Tuple[int, ...]
    sites: Sites = Sites()
    moved: Tuple[Address, ...] = ()     # the new addresses of nodes that were found by name

    @property
    def is_alone(self) -> bool:
        """The server belongs to no cluster."""
        return len(self.rows) == 1 and not self.node.slots

    @property
    def leads(self) -> bool:
        """The server is the leader of its cluster."""
        return bool(self.node.number("tarn_cluster_is_leader"))

    @property
    def has_moved(self) -> bool:
        """The server answered at another address than its topology lists."""
        return self.rows[self.node.id].address != self.node.address

    def hears(self, node_id: str) -> bool:
        """Whether the server has a working cluster bus connection to that node. Only a leader can clear the `fail`
        flag, so that flag is ignored while the server has no leader."""
        row = self.rows.get(node_id)
        down = {"fail", "fail?"} if self.node.info.get("tarn_cluster_leader") else {"fail?"}
        return row is not None and row.is_connected and not row.flags & down


@dataclass
class Survivors:
    """The result of a survey."""

    cluster: Cluster            # the newest topology; lost nodes have a `problem`
    newest: View
    views: List[View]           # of all nodes that answered, except those that are alone
    empty: List[Node]           # servers outside the cluster that may join it
    listed: Set[str]            # IDs of the nodes that the user named
    start_id: str = ""          # of the node at which the survey began
    merged: Set[str] = field(default_factory=set)               # IDs of the nodes of clusters that were just merged
    shard_keys: Dict[str, int] = field(default_factory=dict)    # by node ID, for shards without a serving primary
    skipped: List[Address] = field(default_factory=list)        # waiting peers that do not know our login yet
    standby: List[Node] = field(default_factory=list)           # nodes that the recovery leaves alone

    @property
    def lost(self) -> List[Node]:
        """The members that are unreachable or have lost their data."""
        return sorted((node for node in self.cluster.nodes.values() if node.problem), key=lambda node: node.address)

    @property
    def returned(self) -> List[Address]:
        """The nodes that a recovery has removed, and that run again with their old data. They either wait for a
        topology forever, or have revived the old cluster, which still lists a node that knows none of them."""
        found = {view.node.address for view in self.views
                 if view.node.warns("no_map") and view.node.id not in self.newest.rows}
        for leader in (view for view in self.views if view.leads):
            side = [view.node for view in self.views if view.node.info.get("tarn_cluster_leader") == leader.node.id]
            if any(view.node.warns("two_clusters") and not view.node.warns("no_map") and view.node.id in leader.rows
                   and all(node.id not in view.rows for node in side) for view in self.views):
                found.update(node.address for node in side)
        return sorted(found)


def is_serving(primary: Node) -> bool:
    """A restarted primary reports the role of a replica until it is elected again."""
    return not primary.problem and primary.info.get("role") == "master"


def survey(start: Address, listed: Sequence[Address], access: Access) -> Survivors:
    """Asks the given nodes, their cluster-peers, and every node that a survivor knows."""
    answers = _explore([start, *listed], access)
    by_id: Dict[str, View] = {}
    for answer in answers.values():
        # A node may answer at several addresses. The one in the topology is preferred.
        if isinstance(answer, View) and (answer.node.id not in by_id or not answer.has_moved):
            by_id[answer.node.id] = answer
    views = list(by_id.values())
    members = _related(views)
    named: Set[str] = set()
    start_id = ""
    skipped = sorted(address for address, answer in answers.items() if isinstance(answer, WaitingError))
    for address in (start, *(address for address in listed if address not in skipped)):
        view = answers[address]
        if isinstance(view, NodeError):
            raise view
        if not view.is_alone and view.node.id not in members:
            raise NodeError(f"{address} belongs to a different cluster")
        start_id = start_id or view.node.id
        if address in listed:
            named.add(view.node.id)
            if view.is_alone and view.node.keys:
                raise NodeError(f"{address} has keys but belongs to no cluster: a new node must be empty")
    informed = [view for view in members.values() if not view.node.warns("no_map")]
    if not informed:
        raise NodeError(f"{start} belongs to no cluster, and no surviving node was found. Add the address of a node that "
                        "still has its data. If there is none, set up a new cluster and restore a backup. Nodes with "
                        "`cluster-bootstrap no` form one only after you restart them all with `cluster-bootstrap yes`")
    newest = max(informed, key=lambda view: (view.sites.generation, view.leads, not view.node.is_standby, view.version))
    cluster = Cluster({name: _member(row, members.get(name), answers.get(row.address))
                       for name, row in newest.rows.items()}, access, asked=newest.node.address, sites=newest.sites)
    successors = {node.successor_id for node in cluster.nodes.values()}
    empty = [view.node for view in views if view.is_alone and not view.node.keys and view.node.id not in cluster.nodes
             and (view.node.id in named | successors or view.node.peers_state == "waiting")]
    found = Survivors(cluster, newest, list(members.values()), sorted(empty, key=lambda node: node.address), named,
                      start_id=start_id, skipped=skipped)
    for shard in cluster.shards:
        if shard[0].slots and not is_serving(shard[0]):
            found.shard_keys.update({node.id: keys_in(cluster, node, shard[0].slots) for node in shard if not node.problem})
    return found


def _explore(first: Sequence[Address], access: Access) -> Dict[Address, Union[View, NodeError]]:
    """Follows addresses until no new one appears. A node of another cluster at a reused address is not followed."""
    answers: Dict[Address, Union[View, NodeError]] = {}
    waiting = list(dict.fromkeys(first))
    with ThreadPoolExecutor(READERS) as readers:
        while waiting:
            answers.update(zip(waiting, readers.map(lambda address: _ask(address, access), waiting)))
            views = [view for view in answers.values() if isinstance(view, View)]
            sources = _related(views).values() or views
            waiting = sorted({address for view in sources for address in _addresses(view)} - answers.keys())
    return answers


def _addresses(view: View) -> List[Address]:
    found = [] if view.is_alone else [row.address for row in view.rows.values()]
    return [*found, *view.moved, *parse_peers((view.node.options or {}).get("cluster-peers", ""))]


def _related(views: Sequence[View]) -> Dict[str, View]:
    """Returns the first view that has a cluster, and all views that share nodes with it, directly or not."""
    candidates = [view for view in views if not view.is_alone]
    known = set(candidates[0].rows) if candidates else set()
    found: Dict[str, View] = {}
    while more := [view for view in candidates if view.node.id not in found and not known.isdisjoint(view.rows)]:
        for view in more:
            found[view.node.id] = view
            known.update(view.rows)
    return found


def _ask(address: Address, access: Access) -> Union[View, NodeError]:
    """Returns the error of an unreachable server. A server that runs but cannot be read raises its error, because it
    may have the best copy or serve clients. A waiting peer does neither, so its error is returned too."""
    with closing(Link(address, access)) as link:
        try:
            is_loading = parse_info(link.text("INFO", "persistence")).get("loading") == "1"
        except RefusedError:
            raise
        except WaitingError as error:
            return error
        except PasswordError as error:
            raise PasswordError(f"{str(error).rstrip('.')}. Use the cluster's current login, with a surviving node as "
                                f"--node. If {address} is empty, stop it until the cluster is recovered") from None
        except RejectedError as error:
            raise RejectedError(f"{error}. A server is running at that address, so the node does not count as lost. "
                                "Check its TLS settings and maxclients, or stop it") from None
        except NodeError as error:
            return error
        if is_loading:
            raise LoadingError(f"{address} is loading its data: wait for it, because it may have the best copy")
        rows = {row.id: row for row in read_nodes(link)}
        sites = read_sites(link, rows.values())
        shards = link.ask("CLUSTER", "SHARDS")
        node = replace(next(row for row in rows.values() if "myself" in row.flags), address=address)
        node.zone = parse_zones(shards).get(node.id, "")
        read_info(node, link)
        if not node.is_tarn:
            raise NodeError(f"{address} is not a Tarn node: recover supports only Tarn clusters")
        node.info = {**parse_info(link.text("CLUSTER", "INFO")), **node.info}
        options = link.ask("CONFIG", "GET", *OPTIONS)
        node.options = {name.decode(): value.decode(errors="replace") for name, value in zip(options[::2], options[1::2])}
        if address.port != rows[node.id].address.port and len(rows) > 1:
            node.bus_port = _configured_bus_port(node)
        in_sync = {row.id for row in rows.values() if row.is_in_sync} if sites.standby else online_ids(shards)
        moved = {} if node.info.get("tarn_cluster_leader") or len(rows) == 1 else new_addresses(link, list(rows.values()))
        return View(node, rows, in_sync, tuple(map(node.number, VERSION_FIELDS)), sites, tuple(moved.values()))


def _configured_bus_port(node: Node) -> int:
    """Without a leader, the topology still lists the old ports of a node that has moved."""
    options = node.options or {}
    return (int(options.get("cluster-announce-bus-port", 0)) or int(options.get("cluster-port", 0))
            or node.address.port + BUS_PORT_DISTANCE)


def _member(row: Node, view: Optional[View], occupant: Union[View, NodeError, None]) -> Node:
    """Combines a row of the newest topology with the node's own answer, or with the answer from its address."""
    if view:
        return replace(view.node, flags=row.flags - {"fail"}, primary_id=row.primary_id, slots=row.slots,
                       is_standby=row.is_standby)
    if isinstance(occupant, View):
        if not is_replacement(row, list(occupant.rows.values()), occupant.node.keys > 0):
            return replace(row, problem=f"{row.address} (old node ID {row.id[:8]}) is missing: another node now uses its address")
        return replace(row, problem=f"{row.address} (old node ID {row.id[:8]}) was emptied or replaced",
                       successor_id=occupant.node.id)
    return replace(row, problem=str(occupant))


def keys_in(cluster: Cluster, node: Node, slots: Sequence[int]) -> int:
    """Counts a node's keys in these slots. A replica that changed shards may still hold only its old shard's keys."""
    if not node.keys:
        return 0
    try:
        return sum(count_keys(cluster, node, slots)) + (sum(node.whole_keys.values()) if ANCHOR in slots else 0)
    except LoadingError:
        return node.keys    # An incomplete copy reports only its total.
