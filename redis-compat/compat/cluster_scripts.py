"""Scripts and functions in a cluster: redirections, and keys that a script does not name, byte for byte."""

import hashlib
import re

from .cluster_down import Shards
from .resp import Connection
from .server import REDIS_SERVER
from .smoke import SmokeError

# The first node has the slots of b (3300) and f, the second that of a. The others are their replicas.
SLOTS = ((0, 8191), (8192, 16383))
MOVED_SLOT = 3300
GET = "return redis.call('GET', KEYS[1])"
FLAGS = ("", "#!lua\n", "#!lua flags=no-writes\n", "#!lua flags=allow-cross-slot-keys\n",
         "#!lua flags=no-cluster\n")
LIBRARY = """#!lua name=%s
local function get(keys, args) return redis.call('GET', args[1] or keys[1]) end
redis.register_function{function_name='%s', callback=get%s}"""

# Redis 7.4 tells these two cases apart from a key of another node.
LATER_ERRORS = re.compile(r"Command '\w+' in script attempted to access keys that don't hash to the same slot|"
                          r"Unable to execute command '\w+' in script because .* of the slot")
NOT_LOCAL = "Script attempted to access a non local key in a cluster node"


def library(name, flags):
    return LIBRARY % (name, name, flags and ", flags={'%s'}" % flags)


def plain_steps():
    """(node, words) with all slots at rest."""
    for node in (0, 1):
        for name, flags in (("plain", ""), ("cross", "allow-cross-slot-keys"), ("alone", "no-cluster")):
            yield node, ("FUNCTION", "LOAD", library(name, flags))
    yield from ((0, ("SET", "b", "1")), (0, ("SET", "f", "2")), (1, ("SET", "a", "3")))
    for flags in FLAGS:
        for keys in (("a",), ("b",), ("b", "f"), ("b", "a")):
            yield 0, ("EVAL", flags + GET, len(keys)) + keys
            yield 0, ("EVAL_RO", flags + GET, len(keys)) + keys
        for call in ("'GET', 'a'", "'GET', 'f'", "'MGET', 'b', 'f'", "'SET', 'f', 4", "'SET', 'a', 4"):
            yield 0, ("EVAL", "%sreturn redis.call(%s)" % (flags, call), 1, "b")
            yield 0, ("EVAL", "%sreturn redis.pcall(%s)" % (flags, call), 0)
        yield 0, ("EVAL", flags + "redis.call('INCR', 'b') return redis.call('INCR', 'f')", 0)
        yield 0, ("EVAL", flags + "redis.call('INCR', 'b') return redis.call('INCR', 'a')", 1, "b")
        yield 0, ("MGET", "b")
    for name in ("plain", "cross", "alone"):
        for words in ((1, "a"), (1, "b"), (2, "b", "f"), (1, "b", "f"), (1, "b", "a"), (0, "f")):
            yield 0, ("FCALL", name) + words
    sha = hashlib.sha1(GET.encode()).hexdigest()
    yield from ((node, ("EVALSHA", sha, 1, key)) for node in (0, 1) for key in ("a", "b"))
    yield 0, ("WAIT", 1, 60000)
    for readonly in ("READWRITE", "READONLY"):
        yield 2, (readonly,)
        for flags in FLAGS:
            yield from ((2, ("EVAL", flags + GET, 1, key)) for key in ("a", "b"))
            yield 2, ("EVAL", flags + "return redis.call('SET', KEYS[1], 1)", 1, "b")
        yield from ((2, (command, "plain", 1, "b")) for command in ("FCALL", "FCALL_RO"))


def moving_steps():
    """While the slot of b is on its way from the first node to the second, and {b}2 is on neither."""
    for node in (0, 1):
        for asks in (False, True):
            for words in ((GET, 1, "{b}1"), (GET, 1, "{b}2"), (GET, 2, "{b}1", "{b}2"),
                          ("return redis.call('GET', '{b}2')", 1, "{b}1"),
                          ("return redis.call('GET', '{b}1')", 0),
                          ("return redis.call('MGET', '{b}1', '{b}2')", 0),
                          ("return redis.call('SET', '{b}3', 1)", 1, "{b}1")):
                if asks:
                    yield node, ("ASKING",)
                yield node, ("EVAL",) + words
            yield 1, ("ASKING",)
            yield 1, ("DEL", "{b}3")


def answers(program, workers):
    """(node, words) and what was answered, in order."""
    found = []
    with Shards(program, SLOTS, 1, workers) as shards:
        shards.await_well()
        connections = [Connection(node.port) for node in shards.nodes]

        def ask(node, words):
            text = connections[node].command(*map(str, words)).raw.decode()
            for number, other in enumerate(shards.nodes):
                text = text.replace(":%d" % other.port, ":node %d" % number)
            found.append(((node, words), text))

        for step in plain_steps():
            ask(*step)
        ask(0, ("SET", "{b}1", "value"))
        source = shards.nodes[0]
        target = shards.nodes[1]
        target.ask("CLUSTER", "SETSLOT", MOVED_SLOT, "IMPORTING", source.id)
        source.ask("CLUSTER", "SETSLOT", MOVED_SLOT, "MIGRATING", target.id)
        for step in moving_steps():
            ask(*step)
        for connection in connections:
            connection.close()
    return found


def scripts_in_a_cluster(program):
    """scripts and functions in a cluster are redirected and refused as by redis-server"""
    wanted = answers(REDIS_SERVER, None)
    for workers in (None,) if program == REDIS_SERVER else (1, 3):
        for (step, text), (_, got) in zip(wanted, answers(program, workers)):
            if text not in (got, LATER_ERRORS.sub(NOT_LOCAL, got)):
                raise SmokeError("%s workers, node %d, %s:\n%r, but redis-server: %r" % (
                    workers, *step, got, text))
