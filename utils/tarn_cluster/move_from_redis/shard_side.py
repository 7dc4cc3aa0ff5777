"""A Tarn cluster with one shard as one side of a migration, and the addresses at which it acts as a single server."""

from __future__ import annotations

import socket
from typing import List, Optional, Set

from ..connection.link import Address, NodeError
from ..model.main_port import behind_standalone_port
from ..model.node import SENTINEL, STANDALONE, Node, check_port, count_text
from ..model.slots import SLOTS
from ..planning.capacity_plans import merge_steps
from .server import Server
from .side import Side


def node_address(tarn: Server) -> Optional[Address]:
    """Returns the regular port of a cluster node, given that port or its standalone port. None: it is no Tarn node."""
    info = tarn.info()
    if "tarn_version" not in info:
        return None
    if address := behind_standalone_port(tarn.address, tarn.access, info):
        return address
    check_port(tarn.link)
    return tarn.address if info.get("cluster_enabled") == "1" else None


def aliases(host: str) -> Set[str]:
    """Returns the host and the IP addresses that it resolves to."""
    try:
        return {host, *(str(row[4][0]) for row in socket.getaddrinfo(host, None))}
    except (OSError, UnicodeError):
        return {host}


class ShardSide(Side):
    """Call check_one_shard() before using `primary`."""

    @property
    def primary(self) -> Node:
        """The owner of all slots."""
        return self.primaries[0]

    def check_one_shard(self) -> None:
        """Raises NodeError unless one shard owns all slots. Shards without slots do no harm."""
        if not self.primaries:
            raise NodeError(f"The {self.title} serves no slots. Create the cluster with tarn-cluster create, or start "
                            "all nodes in cluster-peers")
        if len(self.primaries) > 1:
            commands = [self.cluster.suggest("reshard", "--from", node.address, "--to", self.primary.address, "--slots",
                                             len(node.slots)) for node in self.primaries[1:]]
            if self.server(self.primary).option("cluster-rebalance") == "auto":
                commands.insert(0, self.cluster.suggest("config", "set", "cluster-rebalance", "off"))
            raise NodeError("\n    ".join([
                f"The {self.title} has {len(self.primaries)} shards, but a single redis-server migrates only to or from "
                "one shard. You can add shards after the migration. First assign all slots to one shard:",
                *merge_steps(self.cluster, self.primary), *commands]))
        if len(self.primary.slots) < SLOTS:
            raise NodeError(f"The {self.title} has {count_text(SLOTS - len(self.primary.slots), 'slot')} without an "
                            f"owner: {self.cluster.suggest('heal')}")

    def _announced(self, node: Node, option: str) -> Address:
        """Returns the address of one of the node's open ports, as the node announces it to clients."""
        announced = self.server(node).option("cluster-announce-" + option.replace("cluster-", ""))
        return Address(node.address.host, int(announced or 0) or node.ports[option])

    def standalone_address(self, node: Node) -> Optional[Address]:
        """Returns the node's standalone port, with TLS if this tool uses TLS. None: the node has no such port."""
        option = STANDALONE[bool(self.cluster.access.tls)]
        return self._announced(node, option) if option in node.ports else None

    def client_addresses(self, options: List[str]) -> List[Address]:
        """Returns the addresses of all open ports with these option names."""
        return [self._announced(node, option) for node in self.nodes for option in options if option in node.ports]

    def clients_text(self) -> str:
        """Lists the addresses that applications can use."""
        standalone, sentinel = (", ".join(map(str, self.client_addresses(list(options))))
                                for options in (STANDALONE, SENTINEL))
        if not standalone:
            return str(self.primary.address)
        return f"a standalone port ({standalone})" + (f" or the Sentinel ports ({sentinel})" if sentinel else "")

    def has_address(self, address: Address) -> bool:
        """Whether the address is a client port of one of the nodes."""
        own = [*(node.address for node in self.nodes), *self.client_addresses(list(STANDALONE)),
               *(Address(node.address.host, int(row["port"])) for node in self.nodes for row in node.lines("listener")
                 if "port" in row)]
        return any(port == address.port and aliases(host) & aliases(address.host) for host, port in own)

    def external_replicas(self) -> List[Address]:
        """Returns the servers outside the cluster that replicate from one of its nodes."""
        found = (Address(row["ip"], int(row["port"])) for node in self.nodes for row in node.lines("slave"))
        return [address for address in found if address.port and not self.has_address(address)]
