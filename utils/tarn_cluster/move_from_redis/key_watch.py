"""Learns which keys of a Tarn primary change, from the stream that the primary sends to a replica of Redis."""

from __future__ import annotations

import secrets
import threading
from typing import Dict, List, Optional, Set

from ..connection.link import NodeError
from ..connection.wire import Wire
from ..model.node import Node, printable
from .server import replicas_of
from .side import BATCH_KEYS, Batch, Side

WITHOUT_DATA = (b"ping", b"multi", b"exec", b"replconf", b"publish", b"spublish")


def _key_places(rows: List[List[object]]) -> Dict[bytes, slice]:
    """Returns where each command has its keys, from the reply to COMMAND."""
    places = {b"xgroup": slice(2, 3)}
    for name, _, _, first, last, step, *_ in rows:
        if isinstance(name, bytes) and isinstance(last, int) and first:
            places[name.lower()] = slice(first, last + 1 or None, step)
    return places


class KeyWatch:
    """A thread reads the stream. It acknowledges an offset only after it has noted the keys up to there."""

    def __init__(self, side: Side, node: Node) -> None:
        self.node = node
        self._side = side
        self._name = f"move-from-redis-{secrets.token_hex(4)}"
        self._lock = threading.Lock()                   # of _changed
        self._changed: Dict[int, Set[bytes]] = {}       # by database
        self._failure: Optional[NodeError] = None
        self._wire = Wire(node.address, side.cluster.access)
        places = _key_places(self._wire.ask("COMMAND"))
        self._wire.ask("REPLCONF", "ip-address", self._name, "rdb-filter-only", "functions")
        offset = int(self._wire.ask("PSYNC", "?", -1).split()[2])
        self._wire.skip_file()
        self._wire.connection.read_bytes = offset
        self._wire.set_timeout(None)
        threading.Thread(target=self._read, args=(places,), daemon=True).start()

    def has_reached(self, position: int) -> bool:
        """Whether the changes up to this position of the primary's log are noted."""
        if self._failure:
            raise self._failure
        return any(row["ip"] == self._name and int(row["offset"]) >= position
                   for row in replicas_of(self._side.info(self.node, "replication")))

    def take(self) -> List[Batch]:
        """Returns the keys that have changed since the last call."""
        with self._lock:
            changed, self._changed = self._changed, {}
        lists = {database: list(keys) for database, keys in changed.items()}
        return [Batch(self.node, database, keys[at:at + BATCH_KEYS])
                for database, keys in lists.items() for at in range(0, len(keys), BATCH_KEYS)]

    def close(self) -> None:
        """Ends the link, and so the thread."""
        self._wire.close()

    def _read(self, places: Dict[bytes, slice]) -> None:
        """The thread."""
        database = 0
        try:
            while True:
                self._wire.send([("REPLCONF", "ACK", self._wire.connection.read_bytes)])
                for name, *words in self._wire.read_arrived():
                    if name.lower() == b"select":
                        database = int(words[0])
                    elif name.lower() not in WITHOUT_DATA:
                        self._note(database, [name.lower(), *words], places)
        except NodeError as error:
            self._failure = error

    def _note(self, database: int, words: List[bytes], places: Dict[bytes, slice]) -> None:
        """Notes the keys of one command. A change without keys, such as FLUSHALL, ends the run."""
        if words[0] not in places:
            raise NodeError(f"{self.node.address} executed {printable(words[0].upper())} during the copy, and this "
                            "command cannot be migrated")
        is_transfer = words[0] == b"move" or words[0] == b"copy" and len(words) > 4
        others = [int(words[2 if words[0] == b"move" else 4])] if is_transfer else []
        with self._lock:
            for number in (database, *others):
                self._changed.setdefault(number, set()).update(words[places[words[0]]])
