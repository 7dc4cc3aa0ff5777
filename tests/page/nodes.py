"""A cluster for the page to show, and a little load on it."""

import binascii
import random
import threading
import time
from typing import Callable, Dict, List, TypeVar

from compat.resp import Closed, Connection, Frame, Timeout, command_encode
from compat.server import Server, port_pick

PATIENCE_S = 120
SLOTS = 16384
Answer = TypeVar("Answer")


def wait_until(what: str, condition: Callable[[], Answer]) -> Answer:
    deadline = time.monotonic() + PATIENCE_S
    while not (answer := condition()):
        assert time.monotonic() < deadline, f"this did not happen: {what}"
        time.sleep(0.1)
    return answer


class Node(Server):
    def __init__(self, program: str, *options: str, has_page: bool = True, port: int = 0, config: str = "") -> None:
        self.page_port = port_pick() if has_page else 0
        self.front_port = port_pick()
        if "--cluster-enabled" in options:
            options += ("--cluster-standalone-port", str(self.front_port))
        super().__init__(program, ["--metrics-port", str(self.page_port), "--slowlog-log-slower-than", "-1", *options],
                         config=config, port=port)
        self.address = f"127.0.0.1:{self.port}"
        self.url = f"http://127.0.0.1:{self.page_port}/"

    def ask(self, *words: object) -> Frame:
        connection = Connection(self.port)
        try:
            return connection.command(*words)
        finally:
            connection.close()

    def order(self, *words: object) -> None:
        """Repeats the command until it succeeds: the cluster may be in an election."""
        wait_until(f"{self.address} accepts {words}", lambda: not self.ask(*words).is_error)

    def id(self) -> str:
        return self.ask("CLUSTER", "MYID").payload.decode()


class Cluster:
    """Three shards of two nodes. The last node has no page, and so is as silent as an earlier version.

    Only the second shard fails over, so a busy machine cannot change the roles in the others."""

    def __init__(self) -> None:
        self.nodes: List[Node] = []
        self.load_lock = threading.Lock()
        self.is_loaded = True

    def start(self, program: str) -> None:
        for i in range(6):
            self.nodes.append(Node(program, "--cluster-enabled", "yes", "--cluster-node-timeout", "8000",
                                   "--cluster-replica-no-failover", "yes" if i in (3, 5) else "no",
                                   "--workers", str(1 + i % 2), has_page=i < 5))
        for node in self.nodes[1:]:
            self.nodes[0].order("CLUSTER", "MEET", "127.0.0.1", node.port)
        self.wait_for_all(b"cluster_known_nodes:6")
        for i in range(3):
            self.nodes[i].order("CLUSTER", "ADDSLOTSRANGE", SLOTS * i // 3, SLOTS * (i + 1) // 3 - 1)
            self.nodes[i + 3].order("CLUSTER", "REPLICATE", self.nodes[i].id())
        self.wait_for_all(b"cluster_state:ok")

    def wait_for_all(self, line: bytes) -> None:
        wait_until(f"all nodes say {line!r}", lambda: all(line in node.ask("CLUSTER", "INFO").raw for node in self.nodes))

    def owners(self) -> List[Node]:
        """Returns the primary of each slot."""
        by_port = {node.port: node for node in self.nodes}
        owners = [self.nodes[0]] * SLOTS
        for run in self.nodes[0].ask("CLUSTER", "SLOTS").children:
            first, last = (int(end.payload) for end in run.children[:2])
            owners[first:last + 1] = [by_port[int(run.children[2].children[1].payload)]] * (last - first + 1)
        return owners

    def send_batch(self, hot_keys: Dict[bytes, int]) -> None:
        commands = [[b"SET", b"item:%d" % random.randrange(20000), b"v" * 100] for _ in range(random.randrange(100, 160))]
        commands += [[b"INCR", key] for key, count in hot_keys.items() for _ in range(count)]
        owners = self.owners()
        batches: Dict[Node, List[bytes]] = {}
        for command in commands:
            batches.setdefault(owners[binascii.crc_hqx(command[1], 0) % SLOTS], []).append(command_encode(command))
        for node, batch in batches.items():
            if node.alive():
                connection = Connection(node.port)
                connection.send(b"".join(batch) + b"QUIT\r\n")
                connection.read_to_end()
                connection.close()

    def load(self, hot_keys: Dict[bytes, int]) -> None:
        """Sends commands until stop(). `hot_keys` tells how often each of these keys is in a batch."""
        while self.is_loaded:
            with self.load_lock:
                try:
                    self.send_batch(hot_keys)
                except (OSError, Closed, Timeout):
                    pass  # A node was killed.
            time.sleep(0.25)

    def stop(self) -> None:
        self.is_loaded = False
        for node in self.nodes:
            node.kill()
