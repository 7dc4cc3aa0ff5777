"""One of the two clusters of move-from-redis: connections to all of its nodes, and what is asked of all of them."""

from __future__ import annotations

import time
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import closing
from typing import Any, Callable, Dict, Iterable, Iterator, List, NamedTuple, Optional, Set, Tuple, TypeVar

from ..connection.link import Access, Address, Link, NodeError, Word
from ..connection.wire import Wire
from ..model.cluster import READERS, Cluster, read_cluster
from ..model.fence import Fence, Stage
from ..model.node import Node, database_keys, parse_info, parse_nodes
from ..model.slots import ANCHOR, slot_of
from .server import Server

BATCH_KEYS = 500
POLL_SECONDS = 0.002

Value = TypeVar("Value")
Tick = Callable[[], None]       # is called between the steps of a long job, and raises an exception to end the job


class Batch(NamedTuple):
    """Keys of one database of one primary."""

    node: Node
    database: int
    keys: List[bytes]


def wait_for(condition: Callable[[], bool], tick: Tick) -> None:
    """Polls until the condition holds. Polls become rarer the longer that takes."""
    began = time.monotonic()
    while not condition():
        tick()
        time.sleep(min(POLL_SECONDS + (time.monotonic() - began) / 10, 0.2))


class Side:
    """A cluster whose nodes all answer. Its roles and slots must stay as they were read."""

    noun = "cluster"        # for messages

    def __init__(self, address: Address, access: Access, cluster: Optional[Cluster] = None) -> None:
        self.address = address
        self.cluster = cluster or read_cluster(address, access, counts_slots=False)
        for node in self.nodes:
            if node.failed:
                raise NodeError(f"{node.problem or f'{node.address} has failed'}. All nodes must be up for the "
                                "migration: start that node, or remove it from its cluster")
        self._links = {node.id: self.cluster.link(node) for node in self.nodes}
        self._wires: Dict[str, Wire] = {}
        self._threads = ThreadPoolExecutor(READERS)
        self._fences = self._read_fences()
        self._owners = self.cluster.owners

    @property
    def title(self) -> str:
        """Names this side in a message, after "the"."""
        return f"cluster of {self.address}"

    @property
    def nodes(self) -> List[Node]:
        """All nodes."""
        return sorted(self.cluster.nodes.values(), key=lambda node: node.address)

    @property
    def primaries(self) -> List[Node]:
        """The primaries that have slots."""
        return [node for node in self.nodes if node.slots]

    def link(self, node: Node) -> Link:
        """The connection for single commands."""
        return self._links[node.id]

    def reconnect(self) -> None:
        """Makes the next commands use new connections, because a failover or restart may have closed the old ones."""
        for link in self._links.values():
            link.close()

    def close_wires(self) -> None:
        """Closes the connections for keys, which a server's idle timeout could break. wire() opens new ones."""
        while self._wires:
            self._wires.popitem()[1].close()

    def wire(self, node: Node, database: int = 0) -> Wire:
        """The connection for keys."""
        if node.id not in self._wires:
            self._wires[node.id] = Wire(node.address, self.cluster.access, is_unsharded=not self.cluster.is_sharded(0))
        return self._wires[node.id].select(database)

    def each(self, nodes: Iterable[Node], work: Callable[[Node], Value]) -> List[Value]:
        """Works on the nodes at once. A failure is raised only when the work on all nodes has ended."""
        futures = [self._threads.submit(work, node) for node in nodes]
        try:
            return [future.result() for future in futures]
        finally:
            wait(futures)

    def ask_primaries(self, *words: Word) -> List[Any]:
        """Sends one command to all primaries."""
        return self.each(self.primaries, lambda node: self.link(node).ask(*words))

    def info(self, node: Node, section: str) -> Dict[str, str]:
        """A section of INFO as it is now."""
        return parse_info(self.link(node).text("INFO", section))

    def server(self, node: Node) -> Server:
        """The node as a single server, for its options."""
        return Server(self.link(node), self.cluster.access)

    # ---- the fence ----

    def _read_fences(self) -> Dict[str, Fence]:
        """Returns the fence of each node, by its ID."""
        return {node.id: Fence.read(self.link(node)) for node in self.nodes}

    @property
    def stages(self) -> Set[Stage]:
        """The stages that the nodes have last confirmed."""
        return {fence.stage for fence in self._fences.values()}

    def stage(self, node: Node) -> Stage:
        """The stage that one node has last confirmed."""
        return self._fences[node.id].stage

    def set_stage(self, stage: Stage) -> None:
        """Puts all nodes into the stage."""
        self.each(self.nodes, lambda node: self.set_node_stage(node, stage))

    def set_node_stage(self, node: Node, stage: Stage) -> None:
        """Puts one node into the stage."""
        self._fences[node.id].write(self.link(node), stage)
        self._fences[node.id] = self._fences[node.id]._replace(stage=stage)

    def open_aside(self) -> None:
        """Lifts the fence over new connections, so another thread may be using the links. `stages` does not change."""
        def write(node: Node) -> None:
            with closing(self.cluster.link(node)) as link:
                self._fences[node.id].write(link, Stage.OPEN)
        self.each(self.nodes, write)

    # ---- roles and slots ----

    def set_slots(self, slots: Dict[str, Tuple[int, ...]]) -> None:
        """Notes the slots that this run has given to the primaries, by their IDs."""
        for node in self.nodes:
            node.slots = slots.get(node.id, ())
        self._owners = self.cluster.owners

    def check_unchanged(self) -> None:
        """Raises NodeError after a restart, a failover, a move of slots, or if a node has joined."""
        for node, change in zip(self.nodes, self.each(self.nodes, self._find_change)):
            if change:
                raise NodeError(f"{node.address} {change}")

    def _find_change(self, node: Node) -> str:
        """Asks the node about itself, because other nodes of Redis learn of a change later."""
        lines = self.link(node).text("CLUSTER", "NODES").splitlines()
        now = parse_nodes(next(line for line in lines if "myself" in line.split()[2]), node.address)[0]
        if self.info(node, "server")["run_id"] != node.info["run_id"]:
            return "was restarted"
        if now.primary_id != node.primary_id:
            return "has changed its role or its primary, possibly because of a failover"
        if now.slots != node.slots or now.migrating or now.importing:
            return "is involved in a slot migration"
        return "" if len(lines) == len(self.cluster.nodes) else "reports that the number of cluster nodes has changed"

    def offsets(self) -> Dict[str, int]:
        """The end of each primary's replication stream, by the primary's ID."""
        return dict(self.each(self.primaries,
                              lambda node: (node.id, int(self.info(node, "replication")["master_repl_offset"]))))

    def wait_for_replicas(self, tick: Tick) -> None:
        """Waits until all replicas have the writes that their primaries have now."""
        offsets = self.offsets()

        def has_all(node: Node) -> bool:
            info = self.info(node, "replication")
            return info.get("master_link_status") == "up" and int(info["slave_repl_offset"]) >= offsets[node.primary_id]
        replicas = [node for node in self.nodes if node.primary_id in offsets]
        wait_for(lambda: all(self.each(replicas, has_all)), tick)

    # ---- data ----

    def databases(self, node: Node) -> Dict[int, int]:
        """The number of keys in each database of a node that has some."""
        return database_keys(self.info(node, "keyspace"))

    def scan(self, keys_max: Optional[int] = None) -> Iterator[Batch]:
        """Yields all keys, or up to so many of each database of each primary."""
        for node in self.primaries:
            for database in self.databases(node):
                cursor, left = b"", keys_max
                while cursor != b"0" and left != 0:
                    cursor, keys = self.wire(node, database).ask("SCAN", cursor or 0, "COUNT", BATCH_KEYS)
                    yield Batch(node, database, keys[:left])
                    left = None if left is None else max(left - len(keys), 0)

    def route(self, batch: Batch) -> List[Batch]:
        """Splits keys of the other cluster by their owners in this one."""
        parts: Dict[str, List[bytes]] = {}
        is_sharded = self.cluster.is_sharded(batch.database)
        for key in batch.keys:
            parts.setdefault(self._owners[slot_of(key) if is_sharded else ANCHOR], []).append(key)
        return [Batch(self.cluster.nodes[owner], batch.database, keys) for owner, keys in parts.items()]
