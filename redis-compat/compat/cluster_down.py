"""A cluster that is down: what a replica and a primary that live still answer, byte for byte."""

import signal
from itertools import zip_longest

from .cluster import Node, wait_until
from .resp import Connection
from .server import REDIS_SERVER
from .smoke import SmokeError

OPTIONS = """cluster-node-timeout %d
cluster-replica-no-failover yes
repl-diskless-sync-delay 0
"""
# After it a node is missed: soon, if a test kills some; else never, however busy the machine is.
SOON_MS = 1000
LATE_MS = 30000
ALL_SLOTS = ((0, 16383),)
# Keys of slot 15495, 3300 and 6388.
COMMANDS = (
    "GET {a}key", "SET {a}key value", "MGET {a}one {a}two", "MGET {a}one {b}two", "EXISTS {a}key",
    "BLPOP {a}list 0.01", "XREAD STREAMS {a}stream 0", "PFCOUNT {a}count", "SPUBLISH {a}channel text",
    "GET {b}key", "SET {b}key value", "GET {none}key", "SET {none}key value", "PING", "DBSIZE")
# The state of the cluster by cluster-require-full-coverage.
ALWAYS_DOWN = {"yes": "fail", "no": "fail"}


class Shards:
    """Nodes that are joined by CLUSTER commands: the first ones own slots, the others follow them."""

    def __init__(self, program, slots, replicas, workers=None, timeout_ms=LATE_MS):
        count = len(slots) * (1 + replicas)
        self.nodes = []
        try:
            for number in range(count):
                self.nodes.append(Node(program, workers, OPTIONS % timeout_ms))
                if program == REDIS_SERVER:
                    self.nodes[-1].ask("CLUSTER", "SET-CONFIG-EPOCH", number + 1)
            for node, (first, last) in zip(self.nodes, slots):
                node.ask("CLUSTER", "ADDSLOTSRANGE", first, last)
            for node in self.nodes[1:]:
                self.nodes[0].ask("CLUSTER", "MEET", "127.0.0.1", node.port)
            wait_until("all nodes know each other, and who owns which slots", lambda: all(
                {name: owned for name, (_, _, owned) in node.nodes().items()} ==
                {other.id: last - first + 1 for other, (first, last) in
                 zip_longest(self.nodes, slots, fillvalue=(0, -1))} for node in self.nodes))
            for number, node in enumerate(self.nodes[len(slots):]):
                self.replicate(node, self.nodes[number % len(slots)])
            wait_until("all nodes know the replicas", lambda: all(
                sum("slave" in flags for flags, _, _ in node.nodes().values()) == count - len(slots)
                for node in self.nodes))
        except BaseException:
            self.kill()
            raise

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.kill()

    def kill(self):
        for node in self.nodes:
            node.kill()

    @staticmethod
    def replicate(node, primary):
        wait_until("a node becomes a replica", lambda: node.ask(
            "CLUSTER", "REPLICATE", primary.id) == b"OK")
        wait_until("it follows", lambda: b"master_link_status:up" in node.ask("INFO", "replication"))

    def await_well(self):
        """A redis-server that has just started says for a while that its cluster is down."""
        wait_until("the cluster is well", lambda: all(
            b"cluster_state:ok" in node.ask("CLUSTER", "INFO") for node in self.nodes))

    def answers(self, node, states):
        """Of each command in each mode, with the numbers of nodes in the place of their ports."""
        found = {}
        for coverage, state in states.items():
            node.ask("CONFIG", "SET", "cluster-require-full-coverage", coverage)
            wait_until("the cluster's state is %s" % state, lambda line=b"cluster_state:%s\r" % state.encode():
                       line in node.ask("CLUSTER", "INFO"))
            for reads in ("no", "yes"):
                node.ask("CONFIG", "SET", "cluster-allow-reads-when-down", reads)
                for readonly in (False, True):
                    for command in COMMANDS:
                        found[coverage, reads, readonly, command] = self.answer(node, readonly, command)
        return found

    def answer(self, node, readonly, command):
        connection = Connection(node.port)
        if readonly:
            connection.command("READONLY")
        text = connection.command(*command.split()).raw.decode()
        connection.close()
        for number, other in enumerate(self.nodes):
            text = text.replace(":%d" % other.port, ":node %d" % number)
        return text


def await_down(node, keys=("{a}key", "{b}key"), coverage="no"):
    """Waits until the node refuses these keys. With full coverage, Tarn refuses the keys of other nodes as soon as
    it suspects one, so by default this waits without it. A primary serves its own keys until its lease ends."""
    node.ask("CONFIG", "SET", "cluster-require-full-coverage", coverage)
    wait_until("the cluster is down", lambda: all(b"CLUSTERDOWN" in (node.ask("GET", key) or b"") for key in keys))


def primary_lost(program):
    """the only primary is lost, and a replica may not take over"""
    with Shards(program, ALL_SLOTS, 2, timeout_ms=SOON_MS) as shards:
        shards.await_well()
        shards.nodes[0].signal(signal.SIGKILL)
        await_down(shards.nodes[1])
        return shards.answers(shards.nodes[1], ALWAYS_DOWN)


def majority_lost(program):
    """the only primary and one of two replicas are lost"""
    with Shards(program, ALL_SLOTS, 2, timeout_ms=SOON_MS) as shards:
        shards.await_well()
        shards.nodes[0].signal(signal.SIGKILL)
        shards.nodes[2].signal(signal.SIGKILL)
        await_down(shards.nodes[1])
        return shards.answers(shards.nodes[1], ALWAYS_DOWN)


def others_lost(program):
    """a primary is the only node that is left"""
    with Shards(program, ((0, 5000), (5001, 10000), (10001, 16383)), 1, timeout_ms=SOON_MS) as shards:
        shards.await_well()
        for node in shards.nodes[1:]:
            node.signal(signal.SIGKILL)
        await_down(shards.nodes[0])
        return shards.answers(shards.nodes[0], ALWAYS_DOWN)


def other_primaries_lost(program):
    """two of three primaries without replicas are lost at once"""
    with Shards(program, ((0, 5000), (5001, 10000), (10001, 16383)), 0, timeout_ms=SOON_MS) as shards:
        shards.await_well()
        for node in shards.nodes[1:]:
            node.signal(signal.SIGKILL)
        await_down(shards.nodes[0], ("{b}key",), "yes")
        # Without full coverage, Tarn goes on to serve the slots of a primary that lives.
        return shards.answers(shards.nodes[0], {"yes": "fail"})


def slot_missing(program):
    """slots are nobody's"""
    with Shards(program, ((0, 6000), (6500, 16383)), 1) as shards:
        return shards.answers(shards.nodes[3], {"yes": "fail", "no": "ok"})


def cluster_that_is_down(program):
    """a cluster that is down answers as one of redis-server: a primary, most nodes or a slot is missing"""
    for part in (primary_lost, majority_lost, others_lost, other_primaries_lost, slot_missing):
        wanted = part(REDIS_SERVER)
        got = part(program)
        for mode, text in wanted.items():
            if got[mode] != text:
                raise SmokeError("%s; full coverage %s, reads when down %s, READONLY %s: %s\n%r, but "
                                 "redis-server: %r" % (part.__doc__, *mode, got[mode], text))
