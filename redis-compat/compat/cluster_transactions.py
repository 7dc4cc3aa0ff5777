"""Transactions on a slot that is on its way to another node: redirections, byte for byte."""

from .cluster_down import Shards
from .resp import Connection
from .server import REDIS_SERVER
from .smoke import SmokeError

SLOTS = ((0, 8191), (8192, 16383))
# The slot of b, at first the first node's. {b}1 is there, {b}2 is on neither node.
MOVED_SLOT = 3300
QUEUES = (
    (),
    ("PING",),
    ("GET {b}1",),
    ("GET {b}2",),
    ("GET {b}2", "GET {b}1"),
    ("GET {b}1", "PING", "SET {b}2 value", "GET {b}1"),
    ("MGET {b}1 {b}2",),
    ("MGET {b}2 {b}3",),
    ("MGET {b}1 a",),
    ("GET f", "GET {b}1"),
    ("GET f", "GET {b}2"),
    ("GET a",),
    ("BLPOP {b}2 0",),
    ("XREAD STREAMS {b}2 0",),
    ("EVAL return#1 1 {b}1",),
    ("EVAL return#1 1 {b}2",),
    ("EVAL return#1 2 {b}1 {b}2",),
    # SPUBLISH is not here: Tarn runs it in a transaction as it does alone, and redis-server 7.0 answers ASK.
    ("WATCH {b}1",),
)


def steps():
    """(connection, command): two for each node."""
    for node in (0, 1):
        for asks in (False, True):
            for end in ("EXEC", "DISCARD"):
                for queue in QUEUES:
                    if asks:
                        yield node, "ASKING"
                    yield from ((node, command) for command in ("MULTI",) + queue + (end, "GET {b}1"))
    for command in ("WATCH {b}1", "WATCH {b}2", "SPUBLISH {b}channel text", "SSUBSCRIBE {b}channel",
                    "SUNSUBSCRIBE {b}channel"):
        yield from ((node, command) for node in (2, 1))
    # The key leaves between its command and EXEC.
    yield from ((0, "MULTI"), (0, "GET {b}1"), (2, "DEL {b}1"), (0, "EXEC"), (0, "EXEC"))


def answers(program, workers):
    """(connection, command) and what was answered, in order."""
    found = []
    with Shards(program, SLOTS, 0, workers) as shards:
        shards.await_well()
        source = shards.nodes[0]
        target = shards.nodes[1]
        source.ask("SET", "{b}1", "value")
        target.ask("CLUSTER", "SETSLOT", MOVED_SLOT, "IMPORTING", source.id)
        source.ask("CLUSTER", "SETSLOT", MOVED_SLOT, "MIGRATING", target.id)
        connections = [Connection(node.port) for node in (source, target, source)]
        for number, command in steps():
            words = [word.replace("#", " ") for word in command.split()]
            text = connections[number].command(*words).raw.decode()
            for node in (source, target):
                text = text.replace(":%d" % node.port, ":node %d" % shards.nodes.index(node))
            found.append(((number, command), text))
        for connection in connections:
            connection.close()
    return found


def transactions_in_a_cluster(program):
    """transactions on a slot that is on its way are redirected as by redis-server"""
    wanted = answers(REDIS_SERVER, None)
    for workers in (None,) if program == REDIS_SERVER else (1, 3):
        for (step, text), (_, got) in zip(wanted, answers(program, workers)):
            if got != text:
                raise SmokeError("%s workers, connection %d, %s:\n%r, but redis-server: %r" % (
                    workers, *step, got, text))
