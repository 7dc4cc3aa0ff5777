"""A single redis-server and its replicas as one side of a migration. They count as one shard that owns all slots."""

from __future__ import annotations

from contextlib import closing
from typing import Dict, List, Optional, Tuple

from ..connection.link import Access, Address, Link, NodeError
from ..model.cluster import Cluster, read_info
from ..model.fence import Fence, Stage
from ..model.node import Node
from ..model.slots import SLOTS
from .server import Server
from .side import Side


def _read_server(address: Address, access: Access, primary_id: str) -> Node:
    """Reads one server. Its run_id serves as the node ID."""
    node = Node("", address, 0, frozenset(), primary_id, () if primary_id else tuple(range(SLOTS)), {}, {})
    with closing(Link(address, access)) as link:
        read_info(node, link)
    node.id = node.info["run_id"]
    return node


def _read_servers(address: Address, access: Access) -> Tuple[List[Node], List[str]]:
    """Returns the server followed by its direct and indirect replicas, and an error for each unreachable replica."""
    primary = _read_server(address, access, "")
    nodes, waiting, problems = {primary.id: primary}, [primary], []
    while waiting:
        # Backup clients and CLUSTER FOLLOW announce port 0.
        for row in (row for row in waiting.pop().lines("slave") if row["port"] != "0"):
            try:
                replica = _read_server(Address(row["ip"], int(row["port"])), access, primary.id)
            except NodeError as error:
                problems.append(str(error))
                continue
            if replica.info["role"] == "slave" and nodes.setdefault(replica.id, replica) is replica:
                waiting.append(replica)
    return list(nodes.values()), problems


class LoneServer(Side):
    """A server without its replicas, for comparisons. It has no fence, so it need not allow CONFIG."""

    noun = "server"

    def __init__(self, server: Server) -> None:
        node = _read_server(server.address, server.access, "")
        super().__init__(server.address, server.access, Cluster({node.id: node}, server.access, is_single=True))
        self._links[node.id] = server.link

    @property
    def title(self) -> str:
        return f"server {self.address}"

    def _read_fences(self) -> Dict[str, Fence]:
        return {}


class ServerSide(Side):
    """`primary` is the server that the user has named, even while it replicates from Tarn."""

    noun = "server"

    def __init__(self, address: Address, access: Access, needs_replicas: bool) -> None:
        nodes, self.problems = _read_servers(address, access)
        if self.problems and needs_replicas:
            raise NodeError(f"{self.problems[0]}. A Sentinel could promote this replica during the switchover: make it "
                            "accessible, or shut it down")
        super().__init__(address, access, Cluster({node.id: node for node in nodes}, access, is_single=True))
        self.primary, *self.replicas = nodes

    @property
    def title(self) -> str:
        return f"server {self.address}"

    def followed(self) -> Optional[Address]:
        """Returns the address that the server replicates from, or None if it is a primary."""
        info = self.info(self.primary, "replication")
        return Address(info["master_host"], int(info["master_port"])) if info["role"] == "slave" else None

    def set_node_stage(self, node: Node, stage: Stage) -> None:
        """Fences replicas only at the source, where a Sentinel could promote them. At the target, a full sync
        disconnects them, so a later run might not find them to lift the fence."""
        is_exempt = node is not self.primary and stage in (Stage.COPYING, Stage.READY)
        super().set_node_stage(node, Stage.OPEN if is_exempt else stage)

    def _find_change(self, node: Node) -> str:
        """Detects a restart or a failover. The migration itself changes the role of a target."""
        if self.info(node, "server")["run_id"] != node.id:
            return "was restarted"
        is_target = self.stage(node) in (Stage.COPYING, Stage.READY)
        if not is_target and self.info(node, "replication")["role"] != node.info["role"]:
            return "has changed its role, possibly because of a failover"
        return ""
