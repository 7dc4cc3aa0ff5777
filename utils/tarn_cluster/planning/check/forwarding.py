"""The ports at which a cluster looks like one server, and what the nodes forward there. Pure functions."""

from __future__ import annotations

from typing import Dict, List, NamedTuple, Tuple

from ...model.cluster import Cluster
from ...model.effort import size_text
from ...model.node import SENTINEL, STANDALONE, Node, count_text, named

CLIENTS = {STANDALONE: "Addresses for standalone clients", SENTINEL: "Addresses for Sentinel clients"}
LINKS_MAX = 12                  # lines of `status`
CLIENTS_MAX = 5                 # likewise
NO_PORTS = ("Only cluster-aware clients can use this cluster. To support other clients, start the nodes with "
            "cluster-standalone-port and, optionally, sentinel-port: see docs/one-server.md")


class Peer(NamedTuple):
    """What a front has forwarded to one node since the front's start."""

    front: str
    to: str
    is_needed: bool             # that node has slots now
    state: str
    requests: int
    round_trip_usec: int
    bytes: int
    trouble: str


def peers(cluster: Cluster) -> List[Peer]:
    """The links of all nodes: refused ones first, then the busiest."""
    found = [Peer(str(node.address), str(owner.address), bool(owner.slots), line["state"], int(line["requests"]),
                  int(line["round_trip_usec"]), int(line["sent_bytes"]) + int(line["received_bytes"]),
                  line["trouble"])
             for node in cluster.nodes.values() for line in node.lines("tarn_forward_peer")
             if (owner := cluster.nodes.get(line["id"]))]
    return sorted(found, key=lambda peer: (peer.state != "refused", -peer.requests, peer.front, peer.to))


def _living(cluster: Cluster) -> List[Node]:
    """The nodes that have answered, by their addresses."""
    return sorted((node for node in cluster.nodes.values() if node.info and not node.problem),
                  key=lambda node: node.address)


def port_lines(cluster: Cluster) -> List[str]:
    """For each kind of port that is open, a line with the addresses that clients are to use."""
    lines = []
    for options, clients in CLIENTS.items():
        for option, manner in zip(options, ("", " with TLS")):
            addresses = [str(node.address._replace(port=node.ports[option]))
                         for node in _living(cluster) if option in node.ports]
            if addresses:
                lines.append(f"{clients}{manner}: {named(addresses)}")
    return lines


def _trouble_text(peer: Peer) -> str:
    """Describes a link's last error. A closed link keeps its error until a request needs it, or a failed node recovers."""
    if not peer.trouble:
        return "; reconnects on demand" if peer.state == "down" else ""
    if peer.state == "down":
        return f"; reconnects on demand (last error: {peer.trouble})"
    return f"; {peer.state}: {peer.trouble}"


def traffic_lines(cluster: Cluster) -> List[str]:
    """How much was forwarded, to whom, and how long that took. No lines if nothing was."""
    links = peers(cluster)
    if not links:
        return []

    def total(name: str) -> int:
        return sum(node.number(f"tarn_forward_{name}") for node in cluster.nodes.values())
    lines = [f"Forwarded so far: {count_text(total('requests'), 'request')}. Retried: {total('retries'):,}. Timed out: "
             f"{total('timeouts'):,}. Cross-shard errors: {total('cross_shard_errors'):,}. Clients disconnected: "
             f"{total('closed_clients'):,}"]
    for peer in links[:LINKS_MAX]:
        lines.append(f"  {peer.front} to {peer.to}: {count_text(peer.requests, 'request')}, {size_text(peer.bytes)}"
                     + (f", {peer.round_trip_usec / 1000:.2f} ms round trip" if peer.round_trip_usec else "")
                     + _trouble_text(peer))
    if len(links) > LINKS_MAX:
        lines.append(f"  and {count_text(len(links) - LINKS_MAX, 'more link')}; use --json to list all")
    return lines


class OrderingLoss(NamedTuple):
    """The time that an application has lost to strict ordering across shards in the last ten minutes."""

    name: str
    library: str
    host: str
    waits: int
    lost_usec: int


def ordering_losses(cluster: Cluster) -> List[OrderingLoss]:
    """Each client's loss summed over its entry nodes, largest first. Nodes omit trivial losses."""
    sums: Dict[Tuple[str, str, str], Tuple[int, int]] = {}
    for node in cluster.nodes.values():
        for line in node.lines("tarn_forward_ordering_client"):
            client = (line["name"], line["library"], line["host"])
            waits, lost_usec = sums.get(client, (0, 0))
            sums[client] = (waits + int(line["waits"]), lost_usec + int(line["lost_usec"]))
    return sorted((OrderingLoss(*client, *cost) for client, cost in sums.items()), key=lambda loss: -loss.lost_usec)


def _client_text(loss: OrderingLoss) -> str:
    """Identifies the client, unless the nodes hide it from this user."""
    if not loss.host:
        return "hidden clients (their names need the CLIENT LIST permission)"
    return f"{loss.name or 'unnamed client'}{f' ({loss.library})' if loss.library else ''} at {loss.host}"


def ordering_lines(cluster: Cluster) -> List[str]:
    """The clients that lose the most time to strict ordering, and the remedy. Empty if there are none."""
    lines = [f"  {_client_text(loss)}: {loss.lost_usec / 1e6:,.1f} s in {count_text(loss.waits, 'round trip')}"
             for loss in ordering_losses(cluster)[:CLIENTS_MAX]]
    if not lines:
        return []
    return ["Time that pipelines lost to strict ordering across shards in the last 10 minutes:", *lines,
            "  To avoid this, use relaxed order (CLIENT RELAXED ON or cluster-relaxed yes), wrap the pipeline in MULTI, "
            "or use an unsharded database. Relaxed order gives up atomicity and order across shards: see "
            "docs/transactions.md"]
