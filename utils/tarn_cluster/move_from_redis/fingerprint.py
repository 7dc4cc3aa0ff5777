"""Reads keys in a form that is equal on all kinds of server. DUMP is not: it shows a value's encoding."""

from __future__ import annotations

from typing import Any, Iterator, List, NamedTuple, Optional, Sequence

from ..connection.link import Refusal, Word
from ..connection.resp import Command
from ..connection.wire import Wire

PAGE_ELEMENTS = 1000        # a larger collection is read in pages, so that the server's clients need not wait
PAGE_BYTES = 1 << 18        # the same for a string
LENGTH_COMMANDS = {b"string": "STRLEN", b"hash": "HLEN", b"list": "LLEN", b"set": "SCARD", b"zset": "ZCARD",
                   b"stream": "XLEN"}
WHOLE_COMMANDS = {b"string": ["GETRANGE", "0", "-1"], b"hash": ["HGETALL"], b"list": ["LRANGE", "0", "-1"],
                  b"set": ["SMEMBERS"], b"zset": ["ZRANGE", "0", "-1", "WITHSCORES"], b"stream": ["XRANGE", "-", "+"]}
TARN_KINDS = {b"bloomfltr": b"MBbloom--"}   # Valkey has its own name for the type of Bloom filters
GROUP_FIELDS = (b"name", b"pending", b"last-delivered-id")


class Fingerprint(NamedTuple):
    """A key at one moment. Equal keys have equal fingerprints within one process."""

    kind: bytes
    expiry_ms: int
    length: int
    content: Optional[int]      # a hash; None if the content was not read

    @property
    def is_large(self) -> bool:
        """Whether the value has more than one page."""
        return self.length > (PAGE_BYTES if self.kind == b"string" else PAGE_ELEMENTS)


def read_fingerprints(wire: Wire, keys: Sequence[bytes], reads_large: bool,
                      reads_expiry: bool = True) -> List[Fingerprint]:
    """Reads keys in three round trips, and then each large one. A key that changes meanwhile gets any fingerprint.
    Without `reads_expiry`, the fingerprint shows only whether the key has a TTL: Redis 6.2 lacks PEXPIRETIME."""
    heads = wire.ask_in_turn([(name, key) for key in keys for name in (b"TYPE", b"PEXPIRETIME" if reads_expiry else b"PTTL")])
    lengths = _ask(wire, [(LENGTH_COMMANDS.get(kind, "EXISTS"), key) for key, kind in zip(keys, heads[::2])])
    found = [Fingerprint(TARN_KINDS.get(kind, kind), expiry if reads_expiry else min(expiry, 0), length or 0, None)
             for kind, expiry, length in zip(heads[::2], heads[1::2], lengths)]
    small = [at for at, head in enumerate(found) if head.kind in LENGTH_COMMANDS and not head.is_large]
    for at, reply in zip(small, _ask(wire, [_whole_command(keys[at], found[at].kind) for at in small])):
        found[at] = Fingerprint(*found[at][:3], _hash_of(found[at].kind, iter([reply] if reply else [])))
    for at, (key, head) in enumerate(zip(keys, found)):
        if head.is_large and reads_large:
            found[at] = head._replace(content=_hash_of(head.kind, _pages(wire, key, head)))
        if head.kind == b"stream":
            found[at] = head._replace(content=hash((found[at].content, _hash_groups(wire, key))))
    return found


def _ask(wire: Wire, commands: Sequence[Command]) -> List[Any]:
    """Returns None for a key that has gone or has another type by now. Other errors are raised if they last."""
    replies = wire.ask_each(commands)
    for at, reply in enumerate(replies):
        if isinstance(reply, Refusal):
            replies[at] = None if str(reply).startswith(("WRONGTYPE", "no such key")) else wire.ask(*commands[at])
    return replies


def _whole_command(key: bytes, kind: bytes) -> Command:
    """Returns the command that reads a small value."""
    name, *rest = WHOLE_COMMANDS[kind]
    return (name, key, *rest)


def _pages(wire: Wire, key: bytes, head: Fingerprint) -> Iterator[Any]:
    """Yields the parts of a large value."""
    if head.kind in (b"hash", b"set"):
        cursor, name = b"", "HSCAN" if head.kind == b"hash" else "SSCAN"
        while cursor != b"0":
            cursor, page = _ask(wire, [(name, key, cursor or 0, "COUNT", PAGE_ELEMENTS)])[0] or (b"0", [])
            yield page
        return
    size, start = PAGE_BYTES if head.kind == b"string" else PAGE_ELEMENTS, b"-"
    name, _, _, *options = WHOLE_COMMANDS[head.kind]
    for first in range(0, head.length, size):
        bounds: List[Word] = [start, "+", "COUNT", size] if head.kind == b"stream" else [first, first + size - 1]
        page = _ask(wire, [(name, key, *bounds, *options)])[0]
        if not page:
            return
        yield page
        start = b"(" + page[-1][0] if head.kind == b"stream" else start


def _hash_of(kind: bytes, pages: Iterator[Any]) -> int:
    """Returns a hash of a value. A scan has no order and may repeat elements. Servers print scores differently."""
    if kind == b"string":
        # Bytes 8 to 15 of a HyperLogLog are a cache of its count.
        return hash(tuple(hash(page[:8] + page[16:] if page.startswith(b"HYLL") else page) for page in pages))
    if kind == b"set":
        return sum({hash(member) for page in pages for member in page})
    if kind == b"hash":
        return sum({hash(repr(pair)) for page in pages for pair in zip(page[::2], page[1::2])})
    if kind == b"zset":
        pages = ([page[::2], [float(score) + 0.0 for score in page[1::2]]] for page in pages)
    return hash(tuple(hash(repr(page)) for page in pages))


def _hash_groups(wire: Wire, key: bytes) -> int:
    """Returns a hash of where the consumer groups of a stream stand."""
    groups = (dict(zip(row[::2], row[1::2])) for row in _ask(wire, [("XINFO", "GROUPS", key)])[0] or [])
    return hash(frozenset(tuple(group[field] for field in GROUP_FIELDS) for group in groups))
