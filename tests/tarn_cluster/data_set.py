"""A data set with every type, TTLs, functions, several databases and cross-shard transactions, and a reader for it.

The reader uses only the commands of applications. It shares no comparison code with the tools, and uses neither DUMP
nor digests. Both need a single server or a standalone port, except that read() also accepts a node of Redis Cluster.
"""

from __future__ import annotations

import hashlib
import random
import re
import time
from dataclasses import dataclass, replace
from typing import Any, Iterator

from tarn_cluster.connection.link import Refusal
from tarn_cluster.connection.resp import Command
from tarn_cluster.connection.wire import Wire

FAR_MS = 4_102_444_800_123
# The slots of these hash tags are 3300 and 15495, so they are on different shards.
LOW, HIGH = "{b}", "{a}"
MANY = range(1200)      # exceeds the limits of the compact encodings
DIFFERENCES_SHOWN = 12
INFO_ATTEMPTS, INFO_PAUSE_SECONDS = 40, 0.25

Contents = dict[tuple[object, bytes], Any]      # by database and key, or by "library" and name


@dataclass(frozen=True)
class DataSet:
    """All keys and libraries begin with `name`. By default, a cluster shards only database 0."""

    name: str = "first"
    databases: tuple[int, ...] = (0, 2, 9)
    has_field_ttls: bool = True
    has_modules: bool = True

    def limited_to(self, wire: Wire) -> DataSet:
        """Leaves out what this server cannot store."""
        field_ttls, *modules = wire.ask("COMMAND", "INFO", "hpexpireat", "json.set", "bf.add")
        return replace(self, has_field_ttls=bool(field_ttls), has_modules=all(modules))

    def write(self, wire: Wire) -> None:
        """Creates all keys and libraries."""
        self._run(wire, list(self._creations()), 1)
        wire.ask("FUNCTION", "LOAD", self._library("doomed", 1))

    def change(self, wire: Wire) -> None:
        """Changes or deletes most of what write() has created. The WAL then has parts of values."""
        self._run(wire, list(self._changes()), 2)
        wire.ask("FUNCTION", "DELETE", f"{self.name}_doomed")

    def _run(self, wire: Wire, commands: list[Command], version: int) -> None:
        """Runs the commands for both hash tags in each database, and then the transactions."""
        low, high = (f"{self.name}:{tag}" for tag in (LOW, HIGH))
        wire.ask("FUNCTION", "LOAD", "REPLACE", self._library("version", version))
        for database in self.databases:
            wire.ask_in_turn([("SELECT", database), *(
                [prefix + word[1:] if isinstance(word, str) and word.startswith("@") else word for word in command]
                for prefix in (low, high) for command in commands)])
            wire.ask_in_turn([("MSET", f"{low}order", version, f"{high}payment", database),
                          ("LMOVE", f"{low}list", f"{high}list", "LEFT", "RIGHT"),
                          ("SUNIONSTORE", f"{low}union", f"{low}set", f"{high}numbers"),
                          ("SET", f"{low}renamed", version, "PXAT", FAR_MS), ("RENAME", f"{low}renamed", f"{high}renamed")])
        transfers = [command for database in self.databases for command in (
            ("SELECT", database), ("DECRBY", f"{low}balance", 10), ("INCRBY", f"{high}balance", 10))]
        replies = wire.ask_in_turn([("MULTI",), *transfers, ("EXEC",)])[-1]
        assert replies and not any(isinstance(reply, Refusal) for reply in replies), replies

    def _library(self, suffix: str, result: int) -> str:
        name = f"{self.name}_{suffix}"
        return (f"#!lua name={name}\nredis.register_function{{function_name='{name}', flags={{'no-writes'}}, "
                f"callback=function() return {result} end}}")

    def _creations(self) -> Iterator[Command]:
        """A word that begins with "@" is a key."""
        yield from [
            ("SET", "@text", "text"), ("SET", "@empty\r\n\0é", ""), ("SET", "@number", -7), ("SET", "@doomed", 1),
            ("SET", "@large", random.Random(0).randbytes(70_000)), ("SETBIT", "@bits", 999, 1), ("PFADD", "@visitors", 1, 2),
            ("RPUSH", "@list", *"abcdef"), ("RPUSH", "@large-list", *MANY), ("SADD", "@set", *"abc"),
            ("SADD", "@numbers", 3, 1, 2), ("SADD", "@large-set", *MANY), ("HSET", "@hash", *"a1b2c3"),
            ("HSET", "@large-hash", *MANY), ("ZADD", "@scores", "0.1", "a", "-inf", "b", "1e300", "c"),
            ("ZADD", "@large-scores", *MANY), ("GEOADD", "@places", "13.4", "52.5", "Berlin"),
            *(("XADD", "@stream", f"{number}-1", "field", number) for number in range(1, 6)), ("XDEL", "@stream", "5-1"),
            ("XGROUP", "CREATE", "@stream", "group", 0), ("XGROUP", "CREATECONSUMER", "@stream", "group", "idle"),
            ("XREADGROUP", "GROUP", "group", "busy", "COUNT", 2, "STREAMS", "@stream", ">"),
            ("XGROUP", "CREATE", "@empty-stream", "group", "$", "MKSTREAM"), ("EVAL", "redis.call('SET', KEYS[1], 1)", 1, "@lua")]
        if self.has_field_ttls:
            yield from [("HPEXPIREAT", "@hash", FAR_MS - 1, "FIELDS", 2, "a", "b"),
                        ("HPEXPIREAT", "@large-hash", FAR_MS - 2, "FIELDS", 1, 100)]
        if self.has_modules:
            yield from [("JSON.SET", "@document", "$", '{"z":[1,2.5,null],"a":{"text":"é"}}'),
                        ("BF.RESERVE", "@filter", "0.01", 20), ("BF.MADD", "@filter", *range(30))]
        for number, key in enumerate(("text", "large", "list", "set", "hash", "scores", "stream", "document", "filter")):
            yield "PEXPIREAT", f"@{key}", FAR_MS + number

    def _changes(self) -> Iterator[Command]:
        yield from [
            ("APPEND", "@text", "more"), ("INCR", "@number"), ("DEL", "@doomed"), ("SETRANGE", "@large", 40_000, "x"),
            ("SETBIT", "@bits", 5, 1), ("PFADD", "@visitors", 3), ("LSET", "@large-list", 600, "x"), ("RPOP", "@list"),
            ("SREM", "@large-set", 5), ("PERSIST", "@set"), ("PEXPIREAT", "@numbers", FAR_MS), ("HINCRBY", "@hash", "a", 1),
            ("HDEL", "@large-hash", 2), ("ZINCRBY", "@scores", "0.2", "a"), ("ZPOPMIN", "@large-scores"),
            ("XADD", "@stream", "6-1", "field", 6), ("XACK", "@stream", "group", "1-1"),
            # As in Redis, a server whose clock is behind would replace a future delivery time by its own.
            ("XCLAIM", "@stream", "group", "other", 0, "2-1", "TIME", 1_000_000), ("RENAME", "@places", "@cities")]
        if self.has_field_ttls:
            yield from [("HPERSIST", "@hash", "FIELDS", 1, "b"), ("HPEXPIREAT", "@large-hash", FAR_MS, "FIELDS", 1, 4)]
        if self.has_modules:
            yield from [("JSON.ARRAPPEND", "@document", "$.z", "true"), ("BF.MADD", "@filter", *range(30, 70))]


def read(wire: Wire, prefix: str = "") -> Contents:
    """Returns the keys of all databases and the libraries whose names begin with the prefix."""
    contents: Contents = {}
    has_field_ttls = DataSet().limited_to(wire).has_field_ttls
    for database in _used_databases(wire):
        for key in wire.ask_in_turn([("SELECT", database), ("KEYS", f"{prefix}*")])[1]:
            kind, expiry_ms = wire.ask_in_turn([("TYPE", key), ("PEXPIRETIME", key)])
            contents[database, key] = kind, expiry_ms, _read_value(wire, key, kind, has_field_ttls)
    wire.ask("SELECT", 0)
    for library in map(_pairs, wire.ask("FUNCTION", "LIST", "LIBRARYNAME", f"{prefix}*", "WITHCODE")):
        name = library[b"library_name"]
        # The keys make each shard run the function. A node of Redis Cluster redirects one of the calls.
        results = wire.ask_each([("FCALL_RO", name, 1, tag) for tag in (LOW, HIGH)])
        contents["library", name] = {str(result) for result in results if "MOVED" not in str(result)}, library[b"library_code"]
    return contents


def _used_databases(wire: Wire) -> list[int]:
    """Returns the databases that have keys. At a standalone port, INFO omits a slow shard, and says so."""
    for _ in range(INFO_ATTEMPTS):
        text = wire.ask("INFO", "keyspace")
        if b"shards are missing" not in text:
            return [int(number) for number in re.findall(rb"db(\d+):", text)]
        time.sleep(INFO_PAUSE_SECONDS)
    raise AssertionError(f"INFO keyspace stays incomplete: {text!r}")


def _pairs(reply: list[Any]) -> dict[Any, Any]:
    return dict(zip(reply[::2], reply[1::2]))


def _read_value(wire: Wire, key: bytes, kind: bytes, has_field_ttls: bool) -> Any:
    """Returns everything that an application can learn about a value, except idle times and encodings."""
    if kind == b"hash":
        fields = _pairs(wire.ask("HGETALL", key))
        expiries = wire.ask("HPEXPIRETIME", key, "FIELDS", len(fields), *fields) if has_field_ttls else []
        return {field: expiry_ms for field, expiry_ms in zip(fields, expiries) if expiry_ms != -1}, fields
    if kind == b"stream":
        stream = _pairs(wire.ask("XINFO", "STREAM", key, "FULL", "COUNT", 0))
        groups = [(group[b"name"], group[b"last-delivered-id"], [_pairs(each)[b"name"] for each in group[b"consumers"]],
                   group[b"pending"]) for group in map(_pairs, stream[b"groups"])]
        return groups, [stream[name] for name in (b"last-generated-id", b"max-deleted-entry-id", b"entries-added", b"entries")]
    return {b"string": lambda: hashlib.sha256(text).hexdigest() if len(text := wire.ask("GET", key)) > 64 else text,
            b"list": lambda: wire.ask("LRANGE", key, 0, -1),
            b"set": lambda: sorted(wire.ask("SMEMBERS", key)),
            b"zset": lambda: [(member, float(score))
                              for member, score in _pairs(wire.ask("ZRANGE", key, 0, -1, "WITHSCORES")).items()],
            b"ReJSON-RL": lambda: wire.ask("JSON.GET", key),
            b"MBbloom--": lambda: wire.ask_in_turn([("BF.INFO", key), ("BF.MEXISTS", key, *range(200))])}[kind]()


def expect_equal(found: Contents, expected: Contents, when: str) -> None:
    """Fails with the first differences."""
    lines = [f"{name}: expected {expected.get(name)!s:.250}, found {found.get(name)!s:.250}"
             for name in sorted({*expected, *found}, key=str) if found.get(name) != expected.get(name)]
    assert not lines, "\n".join([f"{len(lines)} of {len(expected)} keys and libraries differ {when}:",
                                 *lines[:DIFFERENCES_SHOWN]])
