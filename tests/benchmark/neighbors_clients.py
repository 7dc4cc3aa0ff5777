"""The data and the clients of `utils/benchmark neighbors`."""

from __future__ import annotations

import hashlib
import json
import os
import random
import struct
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import NamedTuple

from compression_options import compressible_text
from elements import Command, encoded, many, send_encoded
from peers import Bench
from server import Server

KEYS, FIELDS, ELEMENTS, LARGE_KEYS = 1_000_000, 500_000, 1000, 20
DOCUMENTS, DIMENSIONS, DOCUMENT_WORDS, VOCABULARY, GROUPS = 100_000, 256, 30, 10_000, 1000
MIB = 1 << 20
COMPRESSIBLE_BYTES = 256
CLIENT_CORE = max(os.sched_getaffinity(0))
DRAIN_SECONDS_MAX = 120
SCRIPT = "for i = 1, 200 do redis.call('GET', KEYS[1]) end return 1"


class Client(NamedTuple):
    """Connections that send the same kind of request."""

    name: str
    request: Callable[[int], list[bytes]]  # from the request's number
    connections: int = 1
    pipeline: int = 1
    rate: int = 0        # pipelines a second; 0: as many as the server answers
    distinct: int = 1    # pipelines, after which they repeat


def small_set(_number: int = 0) -> list[bytes]:
    return [b"SET", b"key:%012d" % random.randrange(KEYS), random.randbytes(64)]


def compressible(words: list[bytes]) -> list[bytes]:
    """The request for --value-compression. A small SET gets a compressible value, and a TTL that permits eviction."""
    if words[0] != b"SET" or not words[1].startswith(b"key:"):
        return words
    start = random.randrange(len(compressible_text()) - COMPRESSIBLE_BYTES)
    return [*words[:2], compressible_text()[start:start + COMPRESSIBLE_BYTES], b"EX", b"86400"]


def modest_request(number: int) -> list[bytes]:
    return small_set() if number % 5 == 0 else [b"GET", small_set()[1]]


def field_request(number: int) -> list[bytes]:
    """The modest client's requests, but its writes change the hash that another client reads."""
    write = [b"HSET", b"hash", b"field:%06d" % random.randrange(FIELDS), b"%012d" % number]
    return write if number % 5 == 0 else modest_request(number)


def vector() -> bytes:
    return struct.pack(f"<{DIMENSIONS}f", *(byte - 127.5 for byte in random.randbytes(DIMENSIONS)))


def vector_search(_number: int) -> list[bytes]:
    return [b"FT.SEARCH", b"documents", b"*=>[KNN 10 @vector $near]", b"PARAMS", b"2", b"near", vector(), b"DIALECT", b"2"]


def text_search(number: int) -> list[bytes]:
    """Ranks most documents, by a hundred words and a prefix of another hundred."""
    words = b"|".join(b"w%04d" % word for word in random.sample(range(VOCABULARY), 100))
    return [b"FT.SEARCH", b"documents", b"%b|w%02d*" % (words, number), b"WITHSCORES", b"DIALECT", b"2"]


def aggregation(_number: int) -> list[bytes]:
    return b"FT.AGGREGATE documents * GROUPBY 1 @group REDUCE AVG 1 @number AS mean SORTBY 2 @mean DESC MAX 10".split()


MODEST = Client("modest", modest_request, rate=1000, distinct=20_000)
MODEST_FIELDS = MODEST._replace(name="fields", request=field_request)
SETS = Client("sets", small_set, 50, 2000, distinct=150)
LRANGES = Client("lranges", lambda _: [b"LRANGE", b"list", b"0", b"-1"], 8, 200)
SCRIPTS = Client("scripts", lambda _: [b"EVALSHA", hashlib.sha1(SCRIPT.encode()).hexdigest().encode(), b"1",
                                       small_set()[1]], 8, 200)
ALL_KEYS = Client("keys", lambda _: [b"KEYS", b"*"], rate=2)
HGETALL = Client("hgetall", lambda _: [b"HGETALL", b"hash"], rate=2)
LARGE_GETS = Client("large-gets", lambda number: [b"GET", b"big:%012d" % number], 20, distinct=LARGE_KEYS)
LARGE_SETS = Client("large-sets", lambda number: [b"SET", b"big:%012d" % number, random.randbytes(MIB)], 20,
                    distinct=LARGE_KEYS)
VECTOR_SEARCHES = Client("vectors", vector_search, 8, 4, distinct=8)
TEXT_SEARCHES = Client("text", text_search, 8, distinct=8)
AGGREGATIONS = Client("aggregations", aggregation, 8)


def collections() -> Iterator[Command]:
    yield from many("RPUSH", "list", lambda number: [f"element:{number:04}"], ELEMENTS)
    yield from many("HSET", "hash", lambda number: [f"field:{number:06}", f"{number:012}"], FIELDS)


def fill(bench: Bench, server: Server) -> None:
    """Creates the data of all clients."""
    if bench.options.value_compression:
        bench.fill(server, "--command", "set", "--keys", KEYS, "--size", COMPRESSIBLE_BYTES, "--values", "text",
                   "--expiry")
    else:
        bench.fill(server, "--command", "set", "--keys", KEYS, "--size", 64, "--values", "random")
    bench.load(server, "--fill", "--command", "set", "--prefix", "big:", "--keys", LARGE_KEYS, "--size", MIB,
               "--connections", 1)
    if any(server.ask("EXISTS", client.request(0)[1].decode()) != "1" for client in (SETS, LARGE_GETS)):
        raise RuntimeError("the load generator and the clients name their keys differently")
    send_encoded(server, encoded(collections))
    server.ask("SCRIPT", "LOAD", SCRIPT)


def request_bytes(words: list[bytes]) -> bytes:
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%b\r\n" % (len(word), word) for word in words)


def fill_documents(server: Server) -> None:
    """Creates the index of the searches, and its documents."""
    server.ask(*f"FT.CREATE documents PREFIX 1 document: SCHEMA text TEXT group TAG number NUMERIC vector VECTOR FLAT 6 "
               f"TYPE FLOAT32 DIM {DIMENSIONS} DISTANCE_METRIC COSINE".split())
    words = [b"w%04d" % word for word in range(VOCABULARY)]
    send_encoded(server, (request_bytes([b"HSET", b"document:%d" % number, b"group", b"g%d" % (number % GROUPS),
                                         b"text", b" ".join(random.choices(words, k=DOCUMENT_WORDS)),
                                         b"number", b"%d" % number, b"vector", vector()]) for number in range(DOCUMENTS)))
    if f"search_total_num_docs_in_indexes:{DOCUMENTS}\r" not in server.ask("INFO", "search"):
        raise RuntimeError("the documents are not indexed")


def pipelines_file(bench: Bench, client: Client) -> Path:
    """The client's requests, in the format of neighbors_load.c."""
    path = Path(bench.directory, f"neighbors-{client.name}")
    if not path.exists():
        with path.open("wb") as file:
            for first in range(0, client.distinct * client.pipeline, client.pipeline):
                requests = map(client.request, range(first, first + client.pipeline))
                pipeline = b"".join(
                    map(request_bytes, map(compressible, requests) if bench.options.value_compression else requests))
                file.write(b"%d\n%b" % (len(pipeline), pipeline))
    return path


@contextmanager
def running(bench: Bench, client: Client, port: int, seconds: float) -> Iterator[dict[str, float]]:
    """Runs the client beside the block, and waits for it. The dictionary has its results after the block."""
    binary = Path(bench.directory, "neighbors_load")
    if not binary.exists():
        bench.compile(binary.name, "program", "replies")
    command = [binary, port, pipelines_file(bench, client), client.pipeline, client.connections, client.rate,
               round(seconds * 1000)]
    result: dict[str, float] = {}
    with subprocess.Popen(list(map(str, command)), stdout=subprocess.PIPE) as process:
        try:
            os.sched_setaffinity(process.pid, {CLIENT_CORE})
            if client.rate == MODEST.rate:
                # Otherwise its latency includes waits for the core that it shares with the greedy clients.
                with suppress(PermissionError):
                    os.sched_setscheduler(process.pid, os.SCHED_FIFO, os.sched_param(1))
            yield result
            output = process.communicate(timeout=seconds + DRAIN_SECONDS_MAX)[0]
        finally:
            process.kill()
    if not output:
        raise RuntimeError(f"the client '{client.name}' has failed")
    result.update(json.loads(output))
