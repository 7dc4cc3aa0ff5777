"""From Tarn back to Redis: the tool copies each key, and copies a key again when it has changed.

A node of Redis Cluster refuses REPLICAOF, so the data must come from a client. Replaying Tarn's commands there would be
wrong: the node is a primary, and would expire a key before the command arrives that extends its life. Copying whole
keys has no such race, and the two clusters may have different shards.
"""

from __future__ import annotations

import time
from typing import Any, Dict, List

from ..connection.link import NodeError, Refusal
from ..connection.resp import Command
from ..connection.wire import Wire
from ..model.fence import close_blocked_clients, write_through
from ..model.node import Node, printable, read_libraries
from .copier import Copier, TryAgain
from .key_watch import KeyWatch
from .side import POLL_SECONDS, Batch, Side, Tick, wait_for

PIPELINE_BYTES_MAX = 1 << 23
NO_EXPIRY, NO_KEY = -1, -2      # replies of PEXPIRETIME


def _hash_commands(source: Wire, key: bytes) -> List[Command]:
    """Returns commands that build a hash field by field, with the expiries of its fields."""
    pairs = source.ask("HGETALL", key)
    fields = pairs[::2]
    expiries = source.ask_each([("HPEXPIRETIME", key, "FIELDS", len(fields), *fields)])[0]
    if isinstance(expiries, Refusal):       # The hash has gone meanwhile.
        return [("UNLINK", key)]
    expiry = source.ask("PEXPIRETIME", key)
    return [("UNLINK", key), ("HSET", key, *pairs),
            *(("HPEXPIREAT", key, max(moment, 1), "FIELDS", 1, field)
              for field, moment in zip(fields, expiries) if moment != NO_EXPIRY),
            *([] if expiry == NO_EXPIRY else [("PEXPIREAT", key, expiry)])]


class KeyCopier(Copier):
    """The data passes through this process, by DUMP and RESTORE."""

    def __init__(self, source: Side, target: Side) -> None:
        super().__init__(source, target)
        self._watches: List[KeyWatch] = []
        self._due: List[Batch] = []         # changed keys; a pause that ends early leaves some

    def check(self) -> None:
        if not all(self.target.cluster.owners):
            raise NodeError(f"Some slots have no owner in the cluster of {self.target.address}")
        self._read_libraries()

    def plan_lines(self) -> List[str]:
        return ["This tool copies the keys itself. The slot assignment of the Redis cluster does not change."]

    def _read_libraries(self) -> Dict[bytes, bytes]:
        """Returns the libraries of all shards. Each primary of Redis gets all of them."""
        found: Dict[bytes, bytes] = {}
        for node in self.source.primaries:
            for name, code in read_libraries(self.source.link(node)).items():
                if found.setdefault(name, code) != code:
                    raise NodeError(f"The function library {printable(name)} on {node.address} differs from the one on "
                                    "another shard: load the same version on all primaries")
        return found

    def copy(self, tick: Tick) -> None:
        for node in self.source.primaries:
            self._watches.append(KeyWatch(self.source, node))
        libraries = self._read_libraries()
        names = ["FLUSHALL", "FUNCTION FLUSH", *(f"the function library '{printable(name)}'" for name in libraries)]
        commands: List[Command] = [("FLUSHALL", "ASYNC"), ("FUNCTION", "FLUSH"),
                                   *(("FUNCTION", "LOAD", code) for code in libraries.values())]
        for node in self.target.primaries:
            close_blocked_clients(self.target.link(node))
            for name, reply in zip(names, self._write(node, 0, commands)):
                if isinstance(reply, Refusal):
                    raise NodeError(f"{node.address} rejected {name}: {reply}")
        for batch in self.source.scan():
            self._copy_keys(batch)
            tick()
        self.catch_up(tick)

    def catch_up(self, tick: Tick) -> None:
        self._wait_for_watches(tick)
        self._due += [batch for watch in self._watches for batch in watch.take()]
        while self._due:
            tick()
            self._copy_keys(self._due.pop())

    def _wait_for_watches(self, tick: Tick) -> None:
        """Waits until all changes that the source has made so far are noted."""
        offsets = self.source.offsets()
        wait_for(lambda: all(watch.has_reached(offsets[watch.node.id]) for watch in self._watches), tick)

    def _copy_keys(self, batch: Batch) -> None:
        """Copies or deletes keys. A key that changes between DUMP and PEXPIRETIME is due again anyway."""
        source = self.source.wire(batch.node, batch.database)
        for part in self.target.route(batch):
            replies = source.ask_in_turn([(name, key) for key in part.keys for name in (b"DUMP", b"PEXPIRETIME")])
            commands: List[Command] = [
                ("UNLINK", key) if payload is None or expiry == NO_KEY else
                ("RESTORE", key, max(expiry, 0), payload, b"REPLACE", b"ABSTTL")
                for key, payload, expiry in zip(part.keys, replies[::2], replies[1::2])]
            for key, reply in zip(part.keys, self._write(part.node, part.database, commands)):
                if isinstance(reply, Refusal):
                    self._copy_refused(source, part, key, reply)

    def _copy_refused(self, source: Wire, part: Batch, key: bytes, refusal: Exception) -> None:
        """Valkey has fields that expire, but not their form of DUMP. Any other refusal ends the run."""
        kind = source.ask("TYPE", key)
        commands: List[Command] = [("UNLINK", key)] if kind == b"none" else []
        if kind == b"hash" and "payload" in str(refusal):
            commands = _hash_commands(source, key)
        if not commands or any(isinstance(reply, Refusal) for reply in self._write(part.node, part.database, commands)):
            hint = ". This value requires a later version of the server" if "payload" in str(refusal) else ""
            raise NodeError(f"{part.node.address} rejected the {printable(kind)} '{printable(key)}': {refusal}{hint}")

    def _write(self, node: Node, database: int, commands: List[Command]) -> List[Any]:
        """Writes to a primary of the target, in pipelines that fit into its query buffer. Returns the replies."""
        size = sum(len(word) for words in commands for word in words if isinstance(word, bytes))
        half = len(commands) // 2
        if size > PIPELINE_BYTES_MAX and half:
            return self._write(node, database, commands[:half]) + self._write(node, database, commands[half:])
        return write_through(self.target.wire(node, database), self.target.link(node), commands)

    def pause(self, pause_ms: int, tick: Tick) -> None:
        """Pauses each shard between two transactions over shards, because a paused transaction keeps its slots.
        Transactions pin shards in the order of their IDs. So new ones wait at a paused shard, and hold nothing."""
        ids = self.source.ask_primaries("CLUSTER", "MYSHARDID")
        for _, node in sorted(zip(ids, self.source.primaries), key=lambda pair: bytes(pair[0])):
            link = self.source.link(node)
            while link.ask("CLIENT", "PAUSE", pause_ms, "WRITE") and self._has_transactions(node):
                link.ask("CLIENT", "UNPAUSE")
                tick()
                time.sleep(POLL_SECONDS)

    def _has_transactions(self, node: Node) -> bool:
        """Whether a cross-shard transaction is in progress at a primary."""
        return self.source.info(node, "forwarding").get("tarn_forward_has_pins") == "1"

    def confirm(self, tick: Tick) -> None:
        if any(self.source.each(self.source.primaries, self._has_transactions)):
            raise TryAgain("A cross-shard transaction is in progress")
        self.catch_up(tick)

    def end(self) -> None:
        while self._watches:
            self._watches.pop().close()
