"""The states. Each is an arrangement of servers, and conditions that are then brought about in order."""

from __future__ import annotations

import itertools
import os
import resource
import select
import signal
import socket
import struct
from dataclasses import dataclass
from typing import Callable

from compat.server import port_pick
from lab import Lab, Node, encode, wait_until

# No timeout ends a state, or lets a slow machine cause another one.
CLUSTER = ("--cluster-enabled yes --cluster-node-timeout 600000 --cluster-forward-timeout 600000 "
           "--cluster-allow-replica-migration no")
SLOT_OF_X = 16287  # The slot of the key "b" is 3300.
LONG_MS = 600000
MUX_DATA, MUX_OPEN = 0, 1

Step = Callable[[Lab], None]

# ---- arrangements ----


def use(lab: Lab, node: Node) -> None:
    """Sends the requests to the node's main port."""
    lab.entry, lab.node, lab.port = node, node, node.port
    node.expect("PING", "PONG")


def server(lab: Lab) -> None:
    """A single server."""
    use(lab, lab.start())


def server_without_debug(lab: Lab) -> None:
    """A single server that protects DEBUG."""
    use(lab, lab.start("--enable-debug-command no"))


def form(lab: Lab, count: int, slots: list[str], options: str = "") -> list[Node]:
    """Creates a cluster. The first nodes get the slot ranges."""
    nodes = [lab.start(f"{CLUSTER} {options}") for _ in range(count)]
    for node in nodes:
        node.expect("PING", "PONG")
    for node in nodes[1:]:
        nodes[0].tell(f"CLUSTER MEET 127.0.0.1 {node.port}")
    for node in nodes:
        node.expect("CLUSTER INFO", f"cluster_known_nodes:{count}\r")
    for node, ranges in zip(nodes, slots):
        node.expect(f"CLUSTER ADDSLOTSRANGE {ranges}", "OK")
    for node in nodes:
        node.expect("CLUSTER INFO", "cluster_state:ok")
    nodes[0].expect("SET {x}probe 1", "OK")
    use(lab, nodes[0])
    return nodes


def owner(lab: Lab) -> None:
    """A cluster of one node."""
    form(lab, 1, ["0 16383"])


def two_shards(lab: Lab) -> None:
    """The node has the key x, and the other shard has the key b."""
    form(lab, 2, ["8192 16383", "0 8191"])


def other_shard(lab: Lab) -> None:
    """The node has the key b, and the other shard has the key x."""
    two_shards(lab)
    use(lab, lab.nodes[1])


def replicated(lab: Lab, count: int = 2, options: str = "") -> None:
    """The primary of a cluster's only shard, which has one replica."""
    primary, follower = form(lab, count, ["0 16383"], options)[:2]
    follower.expect(f"CLUSTER REPLICATE {primary.id()}", "OK")
    wait_until("the replica is in sync",
               lambda: "In sync with this primary: 1" in (primary.directory / "server.log").read_text())


def three_voters(lab: Lab) -> None:
    """The same, with a third node, so that the primary needs another node for its lease."""
    replicated(lab, 3, "--cluster-node-timeout 4000")  # The lease must be able to end.
    for node in lab.nodes:
        node.expect("INFO cluster", "tarn_cluster_voters:3")


def cluster_replica(lab: Lab) -> None:
    """The replica of a cluster's only shard."""
    replicated(lab)
    use(lab, lab.nodes[1])
    lab.node.expect("INFO replication", "master_link_status:up")


def standalone_port(lab: Lab) -> None:
    """The standalone port of the node that has all slots."""
    owner(lab)
    lab.port = lab.entry.standalone_port


def forwarded(lab: Lab) -> None:
    """The standalone port of a node without slots. The conditions apply to the node that has all slots."""
    lab.entry = form(lab, 2, ["0 16383"])[1]
    lab.port = lab.entry.standalone_port


def entry_node(lab: Lab) -> None:
    """The same, but the conditions apply to the entry node."""
    forwarded(lab)
    lab.node = lab.entry


def cross_shard(lab: Lab) -> None:
    """The standalone port of the node with the key b. The conditions apply to the node with the key x. They must
    hold no requests: those keep their locks on the other shard, so the order of arrival would decide."""
    two_shards(lab)
    lab.entry = lab.nodes[1]
    lab.port = lab.entry.standalone_port


def entry_replica(lab: Lab) -> None:
    """The standalone port of a replica."""
    cluster_replica(lab)
    lab.port = lab.entry.standalone_port


def sentinel_port(lab: Lab) -> None:
    """The Sentinel port."""
    owner(lab)
    lab.port = lab.entry.sentinel_port


def without_users(lab: Lab) -> None:
    """A node that waits to join its peers, which are down."""
    ports = [port_pick() for _ in range(3)]
    peers = " ".join(f"127.0.0.1:{port}" for port in ports)
    use(lab, lab.start(f"--cluster-peers {peers} --cluster-secret secret", ports[0]))
    lab.node.expect("GET x", "waiting to join")


def loading(lab: Lab) -> None:
    """A server whose import of an RDB file outlasts the test. During its first moments it holds requests instead."""
    source = lab.start()
    source.expect("SET key 1", "OK")
    source.tell("SAVE")
    source.kill()
    for path in source.directory.iterdir():
        if path.is_file() and path.name != "dump.rdb":
            path.unlink()
        elif path.is_dir():
            path.rename(f"{lab.directory}/{path.name}")
    source.restart("--key-load-delay 2000000000")
    lab.entry, lab.node, lab.port = source, source, source.port
    source.expect("GET x", "LOADING")


# ---- conditions of the client ----


def sends(*commands: str) -> Step:
    """The client sends the commands before each request."""
    return lambda lab: lab.setup.extend(command.split(" ") for command in commands)


def user_rules(rules: str) -> Step:
    """The rules of the client's user change."""
    return lambda lab: lab.entry.tell(f"ACL SETUSER default {rules}")


def monitor(lab: Lab) -> None:
    """The client is a monitor. A second MONITOR has no reply."""
    sends("MONITOR")(lab)
    lab.spared.add("monitor")


def lost_watch(lab: Lab) -> None:
    """The client watches a key that then changes."""
    lab.node.tell("SET {x}watched 1")
    sends("WATCH {x}watched", "EXPIRE {x}watched 100000")(lab)
    if lab.entry is not lab.node:
        # One shard refuses this script and another finds the change. Their random IDs decide which is asked first.
        lab.spared.add("(script with an undeclared key)")


# ---- conditions of the node ----


def configured(options: str, probe: str = "PING", reply: str = "") -> Step:
    """Options change, which the reply to the probe shows."""
    def step(lab: Lab) -> None:
        lab.node.tell(f"CONFIG SET {options}")
        lab.node.expect(probe, reply)
    return step


def full(lab: Lab) -> None:
    """The data exceeds maxmemory."""
    lab.node.admin.ask("SET", "{x}kept", "1")  # With a sanitizer, only data counts as used memory.
    lab.node.admin.ask("SET", "{b}kept", "1")
    lab.node.tell("CONFIG SET maxmemory 1")
    lab.node.expect("INFO memory", "maxmemory:1\r")


def block_snapshots(lab: Lab) -> None:
    """A directory in the place of the snapshot makes snapshots fail, so the WAL cannot be trimmed either."""
    path = lab.node.directory / "dump.snapshot"
    if path.is_file():
        path.unlink()
    path.mkdir(exist_ok=True)
    assert lab.node.admin.ask("CONFIG", "SET", "save", "3600 1000000") == "OK"
    lab.node.expect("SAVE", "ERR")


def failed_snapshot(lab: Lab) -> None:
    """The last snapshot has failed."""
    block_snapshots(lab)
    lab.node.tell("CONFIG SET stop-writes-on-bgsave-error yes")
    lab.node.expect("PING", "MISCONF Redis is configured")


def full_log(lab: Lab) -> None:
    """The WAL has reached log-size-max."""
    lab.node.tell("CONFIG SET stop-writes-on-bgsave-error no log-size-max 2mb")
    block_snapshots(lab)
    lab.node.expect("PING", "PONG")
    while lab.node.admin.ask("SET", "{x}large", "x" * 100000) == "OK":
        pass
    lab.node.expect("SET x 1", "MISCONF The append-only log and")


def failed_log(lab: Lab) -> None:
    """A write to the WAL has failed."""
    large = "x" * 8192
    lab.node.admin.ask("SET", "{x}large", large)
    resource.prlimit(lab.node.process.pid, resource.RLIMIT_FSIZE, (4096, resource.RLIM_INFINITY))
    writer = lab.connect(lab.node.port)
    writer.ask("AUTH", "admin", "any")
    writer.send(encode(["SET", "large", large]), 1)
    lab.node.expect("INFO persistence", "aof_last_write_status:err")


def replica(lab: Lab) -> None:
    """The server becomes the replica of a primary that never answers."""
    lab.node.tell(f"REPLICAOF 127.0.0.1 {lab.listen().getsockname()[1]}")


def linked_replica(lab: Lab) -> None:
    """The server becomes the replica of another one."""
    primary = lab.start()
    primary.expect("PING", "PONG")
    lab.node.tell(f"REPLICAOF 127.0.0.1 {primary.port}")
    lab.node.expect("INFO replication", "master_link_status:up")


def incomplete(lab: Lab) -> None:
    """The server is a replica that has received only a part of its full sync."""
    primary, listener = lab.start(), lab.listen()
    primary.expect("PING", "PONG")
    for number in range(200):
        primary.admin.ask("SET", f"key:{number}", os.urandom(4000).decode("latin-1"))
    lab.node.tell(f"REPLICAOF 127.0.0.1 {listener.getsockname()[1]}")
    near, far = listener.accept()[0], lab.connect(primary.port).socket
    lab.sockets.append(near)
    left = 400000

    def relay() -> bool:
        nonlocal left
        for source, target in ((near, far), (far, near)):
            try:
                data = source.recv(left, socket.MSG_DONTWAIT)
            except BlockingIOError:
                continue
            target.sendall(data)
            left -= len(data) if source is far else 0
        return left == 0
    wait_until("a part of the data has passed", relay)
    lab.node.expect("GET x", "LOADING")


def paused_writes(lab: Lab) -> None:
    """CLIENT PAUSE WRITE."""
    lab.node.tell(f"CLIENT PAUSE {LONG_MS} WRITE")
    lab.holds.add("pause")
    lab.spared.add("client unpause")
    if lab.entry is not lab.node:
        lab.spared |= {"publish", "spublish"}  # The owner holds them, but the entry node waits only briefly.


def paused(lab: Lab) -> None:
    """CLIENT PAUSE ALL. A monitor is exempt, so it can still list the clients."""
    lab.node.tell("MONITOR")
    paused_writes(lab)
    lab.node.tell(f"CLIENT PAUSE {LONG_MS} ALL")
    lab.holds_reset = True


def shutting_down(lab: Lab) -> None:
    """SHUTDOWN waits for a replica."""
    follower = lab.start(f"--replicaof 127.0.0.1 {lab.node.port}")
    follower.expect("INFO replication", "master_link_status:up")
    lab.node.tell("CONFIG SET shutdown-timeout 1000 repl-timeout 1000")
    follower.freeze()
    lab.node.tell("SET key 1")
    lab.node.process.send_signal(signal.SIGTERM)
    lab.node.expect("INFO server", "shutdown_in_milliseconds")
    lab.holds.add("pause")


def held_key(lab: Lab) -> None:
    """MIGRATE sends the key x to a server that never answers."""
    lab.node.tell("SET x 1")
    listener, sender = lab.listen(), lab.connect(lab.node.port)
    sender.ask("AUTH", "admin", "any")
    sender.send(encode(["MIGRATE", "127.0.0.1", str(listener.getsockname()[1]), "x", "0", str(LONG_MS)]), 1)
    lab.sockets.append(listener.accept()[0])
    lab.holds.add("move")


def busy(lab: Lab) -> None:
    """A script has exceeded busy-reply-threshold."""
    lab.node.tell("CONFIG SET busy-reply-threshold 1")
    runner = lab.connect(lab.node.port)
    runner.ask("AUTH", "admin", "any")
    runner.send(encode(["EVAL_RO", "#!lua flags=no-writes,allow-stale\nwhile true do end", "0"]), 1)
    lab.node.expect("TIME", "BUSY")
    lab.spared.add("script kill")
    if lab.entry is not lab.node:
        lab.spared.add("monitor")  # Its reply may wait until the owner has confirmed it.
    lab.is_busy = True


# ---- conditions of the cluster ----


def migrating(lab: Lab) -> None:
    """CLUSTER SETSLOT has marked the slot of x on both nodes."""
    source, target = lab.nodes
    source.tell("DEL {x}probe")
    target.expect(f"CLUSTER SETSLOT {SLOT_OF_X} IMPORTING {source.id()}", "OK")
    source.expect(f"CLUSTER SETSLOT {SLOT_OF_X} MIGRATING {target.id()}", "OK")
    source.expect("GET x", "ASK")


def moving(stage: str) -> Step:
    """An atomic slot migration of the slot of x stands still in the stage."""
    def step(lab: Lab) -> None:
        source, target = lab.nodes
        source.tell(f"DEBUG PAUSE-MOVES {stage}")
        target.tell(f"CLUSTER MIGRATION IMPORT {SLOT_OF_X} {SLOT_OF_X}")
        probe = ["DEL", "x"] if stage == "ending" else ["GET", "x"]
        client = lab.connect(source.port)
        client.ask("AUTH", "admin", "any")
        client.send(encode(probe), 1)

        def is_held() -> bool:
            if select.select([client.socket], [], [], 0)[0]:
                client.receive()
                client.send(encode(probe), 1)
            return "waiting-for=move" in source.tell("CLIENT LIST")
        wait_until("the slot is held", is_held)
        lab.holds.add("move")
    return step


def locked(lab: Lab) -> None:
    """The test acts as the coordinator of a cross-shard transaction, and locks the slot of x."""
    link = lab.connect(lab.node.port)
    link.ask("AUTH", "admin", "any")
    link.tell(f"REPLCONF tarn-forward 1 capa tarn-origin-{link.ask('CLUSTER', 'MYID')}{0:040}1")
    words = encode(["", "client", "admin", "127.0.0.1:1", "", "0", "2", "0", "1", "0", "0", "0", "0", "0"],
                   ["", "part", "0"], ["DEL", "x"], ["", "exec", "p", "", ""])  # See step_words.h.
    link.socket.sendall(struct.pack("<IIII", 0, MUX_OPEN << 24, 0, len(words) | MUX_DATA << 24) + words)
    lab.node.expect("INFO everything", "tarn_forward_has_pins:1")
    lab.holds.add("transaction")


def lacks_slot(lab: Lab) -> None:
    """One slot has no owner."""
    lab.nodes[0].expect("CLUSTER DELSLOTS 8192", "OK")
    for node in lab.nodes:
        node.expect("CLUSTER INFO", "cluster_state:fail")


def no_lease(lab: Lab) -> None:
    """The other voters are down, so the primary's lease has ended."""
    for node in lab.nodes[1:]:
        node.freeze()
    lab.node.expect("CLUSTER INFO", "cluster_state:fail")
    lab.node.expect("FLUSHDB x", "CLUSTERDOWN")
    lab.spared.add("cluster override")


def busy_without_lease(lab: Lab) -> None:
    """Both. WATCH runs beside a busy script, and its reply then waits for the lease."""
    no_lease(lab)
    busy(lab)
    lab.holds.add("cluster")


ARRANGEMENTS: dict[str, Step] = {step.__name__.replace("_", " "): step for step in (
    server, server_without_debug, loading, owner, two_shards, other_shard, three_voters, cluster_replica,
    standalone_port, forwarded, entry_node, cross_shard, entry_replica, sentinel_port, without_users)}

CONDITIONS: dict[str, Step] = {
    **{step.__name__.replace("_", " "): step for step in (
        monitor, lost_watch, full, failed_snapshot, full_log, failed_log, replica, linked_replica, incomplete, paused_writes,
        paused, shutting_down, held_key, busy, migrating, locked, lacks_slot, no_lease, busy_without_lease)},
    "password": user_rules("resetpass >secret"),
    "denied commands": user_rules("-@write -@admin -@pubsub"),
    "denied keys": user_rules("resetkeys resetchannels ~other &other"),
    "subscribed": sends("SUBSCRIBE other"),
    "subscribed in RESP3": sends("HELLO 3", "SUBSCRIBE other"),
    "redirects": sends("CLIENT CAPA redirect"),
    "asking": sends("ASKING"),
    "readonly": sends("READONLY"),
    "few replicas": configured("min-replicas-to-write 2"),
    "writable": configured("replica-read-only no"),
    "stale": configured("replica-serve-stale-data no"),
    "reads when down": configured("cluster-allow-reads-when-down yes"),
    "move holds writes": moving("ending"),
    "move holds all": moving("committing"),
}


@dataclass(frozen=True)
class State:
    """`is_complete`: every request is sent. Otherwise one request stands for each group."""

    name: str
    is_complete: bool

    def arrange(self, lab: Lab) -> None:
        """Starts the servers."""
        ARRANGEMENTS[self.name.partition(": ")[0]](lab)

    def enter(self, lab: Lab) -> None:
        """Brings the conditions about."""
        for name in filter(None, self.name.partition(": ")[2].split(" + ")):
            CONDITIONS[name](lab)


def under(arrangement: str, conditions: str) -> list[str]:
    """The names of the states of an arrangement. Commas separate them."""
    return [f"{arrangement}: {each}" for each in conditions.split(", ")]


SINGLE = [
    *ARRANGEMENTS,
    *under("server", "password, denied commands, denied keys, subscribed, subscribed in RESP3, monitor, lost watch, "
           "full, few replicas, failed snapshot, full log, failed log, linked replica, linked replica + writable, "
           "linked replica + redirects, replica + stale, incomplete, paused writes, paused, shutting down, held key, "
           "busy"),
    *under("owner", "lacks slot, lacks slot + reads when down, locked"),
    *under("two shards", "migrating, move holds writes, move holds all"),
    *under("other shard", "migrating + asking"),
    *under("three voters", "no lease, reads when down + no lease"),
    *under("cluster replica", "readonly"),
    *under("forwarded", "denied commands, full, few replicas, paused writes, locked"),
    *under("entry node", "full, paused writes"),
]

# In an order in which each can be brought about after the earlier ones.
OF_SERVER = ("held key", "full log", "failed log", "failed snapshot", "few replicas", "full", "replica",
             "replica + stale", "paused writes", "denied commands", "busy", "subscribed")

COMBINED = [
    *(f"server: {first} + {second}" for first, second in itertools.combinations(OF_SERVER, 2)
      if (first, second) not in (("replica", "replica + stale"), ("full log", "failed log"))),
    *under("server", "password + subscribed, full + password, password + busy, paused + password, "
           "replica + redirects + stale, incomplete + stale, incomplete + redirects, lost watch + full, "
           "denied commands + monitor, paused writes + monitor"),
    *under("server without debug", "password"),
    *under("loading", "password, full, paused writes"),
    *under("without users", "subscribed"),
    *under("sentinel port", "password, busy, paused, failed snapshot"),
    *under("other shard", "denied commands, full, few replicas, paused writes, busy, lacks slot, migrating"),
    *under("owner", "full + locked, locked + paused writes, locked + few replicas, locked + lacks slot, "
           "lacks slot + paused writes, lacks slot + busy, lacks slot + full"),
    *under("two shards", "migrating + busy, migrating + paused writes, migrating + full, "
           "move holds writes + paused writes, move holds writes + few replicas, full + move holds all"),
    *under("three voters", "few replicas + no lease, full + no lease, no lease + paused writes, "
           "reads when down + busy without lease"),
    *under("cluster replica", "readonly + full, readonly + paused writes"),
    *under("standalone port", "full, few replicas, paused writes, locked"),
    *under("forwarded", "password, subscribed, lost watch, failed snapshot, full log, held key, busy, "
           "move holds writes, few replicas + full, few replicas + paused writes"),
    *under("cross shard", "denied keys, lost watch, full, few replicas, failed snapshot"),
    *under("entry node", "few replicas, failed snapshot, busy, paused"),
]

STATES = [State(name, True) for name in SINGLE] + [State(name, False) for name in COMBINED]
