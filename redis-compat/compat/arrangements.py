"""Arrangements: what stands on Tarn's side of a comparison. That is one server, or a cluster that clients reach
at the standalone port of one node. The reference is always one standalone redis-server."""

import dataclasses
import re
import subprocess
import time
from typing import Optional, Sequence

from .resp import Closed, Connection, FramingError, Timeout
from .server import Server, StartError, port_pick

SLOTS = 16384
FORM_SECONDS_MAX = 120
ANCHORING_DATABASE = 8
# A busy machine must not cause a failover, or end a forwarded request.
NODE_TIMEOUT_MS = 60000
NODE_OPTIONS = ("--cluster-enabled", "yes", "--cluster-secret", "the secret of redis-compat",
                "--cluster-forward-timeout", "120000")
# Forms the cluster if the options of a case close the default user.
FORMING_USER = ("--user", "forming", "on", "nopass", "+@all")
# What precedes a 0 that names a database, in a command or in the pattern of a reply.
DATABASE_0 = re.compile(r"(\b(?:SELECT|DB|SWAPDB|SWAPDB \S+|MOVE \S+) |__key\w+@|\bdb=|\\ndb|\\\[)0(?![\d.])")


@dataclasses.dataclass(frozen=True)
class Arrangement:
    """The nodes, and the database in which clients begin. Without shards there is one server."""

    name: str
    shards: int = 0
    has_replica: bool = False   # of the first shard
    database: int = 0           # one digit, so that replies keep their lengths
    options: tuple[str, ...] = ()   # of each node

    def adapt(self, text: str) -> str:
        """A command or a line of a script, as both sides get it. The arrangement's database takes the place of
        database 0."""
        if self.database != 0:
            text = DATABASE_0.sub(rf"\g<1>{self.database}", text)
            text = DATABASE_0.sub(rf"\g<1>{self.database}", text)   # SWAPDB has two.
        return text

    def adapt_args(self, args: Sequence[bytes]) -> list[bytes]:
        """Likewise, for a generated command, whose keys and values may be any bytes. PING takes the place
        of SWAPDB if the run uses a sharded database."""
        name = args[0].upper()
        if self in (SPREAD, UNSHARDED) and name == b"SWAPDB":
            return [b"PING"]
        first = {b"SELECT": 1, b"SWAPDB": 1, b"MOVE": 2, b"COPY": 3}.get(name, len(args))
        return [b"%d" % self.database if i >= first and arg == b"0" else arg for i, arg in enumerate(args)]

    def enter(self, connection: Connection) -> Connection:
        """Selects the arrangement's database on a new connection, and returns the connection."""
        if self.database != 0:
            connection.command("SELECT", self.database)
        return connection

    def start(self, program: str, options: Sequence[str], workers: int) -> "Server | Front":
        """Starts Tarn's side. Each node gets the options."""
        if self.shards == 0:
            return Server(program, options, "tarn-server", workers)
        return Front(self, program, (*self.options, *options), workers)


ALONE = Arrangement("alone")
REPLICA = Arrangement("replica", shards=1, has_replica=True)
WHOLE = Arrangement("whole", shards=3, database=9)
# The option lets scripts use every slot of their shard, so that more of them can be compared.
SPREAD = Arrangement("spread", shards=3, options=("--cluster-allow-cross-slot", "yes"))
UNSHARDED = Arrangement("unsharded", shards=3, options=("--cluster-sharded-databases", "1"))
ARRANGEMENTS = {arrangement.name: arrangement for arrangement in (ALONE, REPLICA, WHOLE, SPREAD, UNSHARDED)}


class Front:
    """A cluster that is used like a Server. `port` is the standalone port of the replica, or else of the first
    primary. The last primary has the whole databases, so either node forwards all their requests.
    `owner_port` is the standalone port of the last primary."""

    label = "a node of tarn-server"

    def __init__(self, arrangement: Arrangement, program: str, options: Sequence[str], workers: int) -> None:
        self.logs_in = "--requirepass" in options or "default" in options
        self.nodes: list[Server] = []
        ports = [port_pick() for _ in range(arrangement.shards + arrangement.has_replica)]
        self.port: int = ports[-1 if arrangement.has_replica else 0]
        self.owner_port: int = ports[arrangement.shards - 1]
        try:
            for port in ports:
                own = (*NODE_OPTIONS, "--cluster-standalone-port", str(port), *(FORMING_USER * self.logs_in))
                self.nodes.append(Server(program, (*own, *options), "tarn-server", workers))
            self.primaries = self.nodes[:arrangement.shards]
            self.form()
        except StartError:
            self.kill()
            raise

    def ask_until(self, node: Server, wanted: str, *words: object, present: bool = True) -> bytes:
        """Repeats a command at the node's cluster port until the text is present in the reply, or absent from it.
        Returns the payload."""
        deadline = time.monotonic() + FORM_SECONDS_MAX
        try:
            connection = Connection(node.port)
            if self.logs_in:
                connection.command("AUTH", FORMING_USER[1], "any")
            while (wanted.encode() in (reply := connection.command(*words)).raw) != present:
                if time.monotonic() > deadline:
                    raise Timeout(reply.raw)
                time.sleep(0.02)
            connection.end()
        except (OSError, Timeout, Closed, FramingError) as error:
            raise StartError(f"{words} was not answered {'with' if present else 'without'} {wanted}: {error}\n"
                             f"{self.log_tail()}") from None
        return bytes(reply.payload)

    def form(self) -> None:
        """Makes one cluster of the nodes, and waits until all of them serve."""
        first, count = self.nodes[0], len(self.primaries)
        for node in self.nodes[1:]:
            self.ask_until(first, "+OK", "CLUSTER", "MEET", "127.0.0.1", node.port)
        for node in self.nodes:
            self.ask_until(node, f"cluster_known_nodes:{len(self.nodes)}\r", "CLUSTER", "INFO")
        for node in self.nodes:   # Only now, since a new node's first election takes a share of the timeout.
            self.ask_until(node, "+OK", "CONFIG", "SET", "cluster-node-timeout", NODE_TIMEOUT_MS)
        for i, node in enumerate(self.primaries):
            self.ask_until(node, "+OK", "CLUSTER", "ADDSLOTSRANGE", i * SLOTS // count,
                           (i + 1) * SLOTS // count - 1)
        for node in self.nodes[count:]:
            self.ask_until(node, "+OK", "CLUSTER", "REPLICATE", self.ask_until(first, "$", "CLUSTER", "MYID"))
            self.ask_until(node, "master_link_status:up", "INFO", "replication")
        for node in self.nodes:
            self.ask_until(node, "cluster_state:ok", "CLUSTER", "INFO")
            # A node that stalled before the timeout was raised has been marked as failed.
            self.ask_until(node, ",fail", "CLUSTER", "NODES", present=False)
            self.ask_until(node, "+OK", "CONFIG", "RESETSTAT")   # Forming has met errors.

    @property
    def process(self) -> "subprocess.Popen[bytes]":
        """The process of a node that has ended, or else of the first node."""
        process: "subprocess.Popen[bytes]" = min(self.nodes, key=lambda node: bool(node.alive())).process
        return process

    def alive(self) -> bool:
        """Whether all nodes run."""
        return all(node.alive() for node in self.nodes)

    def configure(self, name: str, value: str) -> None:
        """Sets an option on every node."""
        for node in self.nodes:
            self.ask_until(node, "+OK", "CONFIG", "SET", name, value)

    def empty(self) -> None:
        """Deletes all keys, shard by shard."""
        for node in self.primaries:
            node.empty()

    def anchor(self) -> None:
        """Puts a key into a whole database that no run uses, and waits for the change of the map that follows. Such
        a change may invalidate tracked keys, so the change must not come in the middle of a run."""
        connection = Connection(self.port)
        connection.command("SELECT", ANCHORING_DATABASE)
        connection.command("SET", "anchor", "stays")
        connection.end()
        for node in self.nodes:
            self.ask_until(node, "tarn_cluster_is_anchored:1", "INFO", "cluster")

    def log_tail(self) -> str:
        """The end of each node's log."""
        return "\n".join(f"--- the node at port {node.port}\n{node.log_tail()}" for node in self.nodes)

    def stop(self) -> Optional[int]:
        """Ends the nodes as an init system would, the replica first. Returns the first status that is not 0."""
        statuses = [node.stop() for node in reversed(self.nodes)]
        return next((status for status in statuses if status != 0), 0)

    def kill(self) -> None:
        """Ends all nodes at once."""
        for node in self.nodes:
            node.kill()
