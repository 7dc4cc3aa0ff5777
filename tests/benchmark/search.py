"""Search: the CPU time and memory of vector indexes, beside RediSearch if --search-module names it.

A document has a tag, a number and a vector. The vectors are Fashion-MNIST images, randomly rotated and normalized,
or those of --search-vectors. Queries ask for the ten nearest neighbors by COSINE, without a pipeline. The FLAT
results are the reference for the recall of HNSW. The rows are `hash` and `json`.
"""

from __future__ import annotations

import argparse
import gzip
import os
import statistics
import struct
import subprocess
import tempfile
import time
from array import array
from collections.abc import Iterable, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field
from itertools import islice
from typing import Any

from aging import info_number
from command_load import cpu_ns, encode, reply_read
from peers import Bench
from server import Refused, Server, store_start

IMAGES = "/usr/share/datasets/fashion-mnist/train-images-idx3-ubyte.gz"
IMAGE_HEADER_BYTES = 16
IMAGE_PIXELS = 784
DOCUMENTS = 20000
QUERIES = 200
NEIGHBORS = 10
DOCUMENTS_PER_TAG = 20
FILTER_QUERIES = 2000
INSERT_PIPELINE = 16
RECALL_MIN = 0.98
EF_RUNTIMES = (10, 15, 20, 30, 40, 60, 80, 120, 160, 320, 640)
INDEXING_SECONDS_MAX = 600
SERVER_CORE = 0

FLAT_QUERY = "FLAT query, us"
HNSW_QUERY = "HNSW query, us"
HNSW_OF_FLAT = "HNSW query beside FLAT, us"
FILTER_QUERY = "query by tag and number, us"
HNSW_INSERT = "HNSW insert, us"
RESTART = "HNSW restart, ms"
RESTART_CPU = "HNSW restart, ms of CPU"
# The highest ratios to RediSearch that pass.
TARGETS = {FLAT_QUERY: 0.5, HNSW_OF_FLAT: 0.25, HNSW_QUERY: None, FILTER_QUERY: 1.0, "FLAT insert, us": None,
           HNSW_INSERT: 0.1, RESTART: 0.1, RESTART_CPU: None, "FLAT index, bytes per key": 0.35,
           "HNSW index, bytes per key": 0.35}


def add_options(parser: argparse.ArgumentParser) -> None:
    """Adds the options of this benchmark."""
    group = parser.add_argument_group("search")
    group.add_argument("--search-module", metavar="FILE",
                       help="compare with this RediSearch module, loaded into the first REDIS_SERVER")
    group.add_argument("--search-vectors", metavar="FILE",
                       help="use the vectors of this .fvecs file instead of Fashion-MNIST")


# ---- data ----

def images_read(bench: Bench, count: int) -> list[bytes]:
    """Fashion-MNIST images as vectors of floats."""
    with gzip.open(IMAGES) as file:
        pixels = file.read(IMAGE_HEADER_BYTES + count * IMAGE_PIXELS)[IMAGE_HEADER_BYTES:]
    floats = subprocess.run([bench.compile("search_images", "program", flags=["-lm"])], input=pixels,
                            stdout=subprocess.PIPE, check=True).stdout
    return [floats[at:at + 4 * IMAGE_PIXELS] for at in range(0, len(floats), 4 * IMAGE_PIXELS)]


def fvecs_read(path: str, count: int) -> list[bytes]:
    """Each vector of the file is its number of dimensions and its floats, all of four bytes."""
    vectors: list[bytes] = []
    with open(path, "rb") as file:
        while len(vectors) < count and len(head := file.read(4)) == 4:
            vectors.append(file.read(4 * struct.unpack("<I", head)[0]))
    if len(vectors) < QUERIES + DOCUMENTS_PER_TAG or len(set(map(len, vectors))) != 1:
        raise RuntimeError(f"{path} needs at least {QUERIES + DOCUMENTS_PER_TAG} vectors with equal dimensions")
    return vectors


class Workload:
    """The encoded requests for documents in hashes or in JSON."""

    def __init__(self, vectors: list[bytes], is_json: bool) -> None:
        self.is_json = is_json
        self.dimensions = len(vectors[0]) // 4
        self.probes = vectors[-QUERIES:]
        self.tags = max(1, (len(vectors) - QUERIES) // DOCUMENTS_PER_TAG)
        self.inserts = [self.insert(number, vector) for number, vector in enumerate(vectors[:-QUERIES])]

    def insert(self, number: int, vector: bytes) -> bytes:
        """The request that writes one document."""
        key, user = f"doc:{number}", f"u{number % self.tags}"
        if not self.is_json:
            return encode(["HSET", key, "user", user, "time", str(number), "vector", vector.decode("latin-1")])
        floats = ",".join(map(repr, array("f", vector)))
        return encode(["JSON.SET", key, "$", f'{{"user":"{user}","time":{number},"vector":[{floats}]}}'])

    def create(self, algorithm: str) -> list[str]:
        """The command that creates the index."""
        user, number, vector = (f"$.{name} AS {name}" if self.is_json else name for name in ("user", "time", "vector"))
        return (f"FT.CREATE index ON {'JSON' if self.is_json else 'HASH'} PREFIX 1 doc: SCHEMA {user} TAG "
                f"{number} NUMERIC {vector} VECTOR {algorithm} 6 TYPE FLOAT32 DIM {self.dimensions} "
                "DISTANCE_METRIC COSINE").split()

    def nearest(self, tuning: str = "") -> list[bytes]:
        """The KNN queries."""
        query = f"*=>[KNN {NEIGHBORS} @vector $v {tuning}AS distance]"
        return [encode(["FT.SEARCH", "index", query, "PARAMS", "2", "v", probe.decode("latin-1"), "RETURN", "1",
                        "distance", "SORTBY", "distance", "DIALECT", "2"]) for probe in self.probes]

    def filters(self) -> list[bytes]:
        """Queries that each match a quarter of the documents of one tag."""
        quarter = len(self.inserts) // 4
        return [encode(["FT.SEARCH", "index",
                        f"@user:{{u{number % self.tags}}} @time:[{number % 4 * quarter} ({(number % 4 + 1) * quarter}]",
                        "RETURN", "1", "time", "DIALECT", "2"]) for number in range(FILTER_QUERIES)]


# ---- measuring ----

def exchange(server: Server, requests: Iterable[bytes], pipeline: int = 1) -> tuple[float, list[Any]]:
    """Sends the requests. Returns the server's CPU time for each in microseconds, and the replies."""
    replies: list[Any] = []
    rest = iter(requests)
    with server.connect() as stream:
        began_ns = cpu_ns(server)
        while batch := list(islice(rest, pipeline)):
            stream.write(b"".join(batch))
            stream.flush()
            replies += [reply_read(stream) for _ in batch]
        return (cpu_ns(server) - began_ns) / 1000 / len(replies), replies


def keys_of(replies: list[Any]) -> list[set[str]]:
    """The keys that each search has found."""
    return [set(reply[1::2]) for reply in replies]


def share_found(found: list[set[str]], wanted: list[set[str]]) -> float:
    """The recall."""
    return sum(len(ours & theirs) for ours, theirs in zip(found, wanted)) / sum(map(len, wanted))


def wait_until_indexed(server: Server, documents: int) -> None:
    """Polls FT.INFO until the index has all documents."""
    server.wait_until_loaded()
    deadline = time.monotonic() + INDEXING_SECONDS_MAX
    while time.monotonic() < deadline:
        reply = exchange(server, [encode(["FT.INFO", "index"])])[1][0]
        fields = dict(zip(reply[::2], reply[1::2]))
        if int(fields["num_docs"]) == documents and int(fields["indexing"]) == 0:
            return
        time.sleep(0.01)
    raise RuntimeError(f"{server.process.args[0]} has not indexed {documents} documents")


@dataclass
class Contender:
    """A program with one server for each algorithm, and its results."""

    binary: str
    extra: Sequence[str] = ()
    servers: dict[str, Server] = field(default_factory=dict)
    results: dict[str, float] = field(default_factory=dict)
    tuning: str = ""
    recall: float = 0

    def start(self, directory: str | None = None) -> Server:
        """A new server."""
        return store_start(self.binary, {SERVER_CORE}, extra=self.extra, directory=directory)

    def load(self, stack: ExitStack, workload: Workload, directory: str) -> None:
        """Measures inserts, memory and a restart, and leaves the servers running."""
        documents = len(workload.inserts)
        with self.start() as server:
            exchange(server, workload.inserts, INSERT_PIPELINE)
            plain_bytes = info_number(server, "memory", "used_memory")
        for algorithm, kept in (("FLAT", None), ("HNSW", directory)):
            server = self.servers[algorithm] = stack.enter_context(self.start(kept))
            server.ask(*workload.create(algorithm))
            began_ns = cpu_ns(server)
            exchange(server, workload.inserts, INSERT_PIPELINE)
            wait_until_indexed(server, documents)
            self.results[f"{algorithm} insert, us"] = (cpu_ns(server) - began_ns) / 1000 / documents
            self.results[f"{algorithm} index, bytes per key"] = (
                info_number(server, "memory", "used_memory") - plain_bytes) / documents
        server.ask("SAVE")
        server.stop()
        began = time.monotonic()
        server = self.servers["HNSW"] = stack.enter_context(self.start(directory))
        wait_until_indexed(server, documents)
        self.results[RESTART] = (time.monotonic() - began) * 1000
        self.results[RESTART_CPU] = cpu_ns(server) / 1e6

    def tune(self, workload: Workload, exact: list[set[str]]) -> None:
        """Finds the lowest EF_RUNTIME that reaches the recall. That option has no effect on Tarn."""
        for candidates in EF_RUNTIMES:
            self.tuning = f"EF_RUNTIME {candidates} "
            self.recall = share_found(keys_of(exchange(self.servers["HNSW"], workload.nearest(self.tuning))[1]), exact)
            if self.recall >= RECALL_MIN:
                return


def queries_measure(bench: Bench, contenders: list[Contender], workload: Workload) -> None:
    """Measures each kind of query on each contender in turn."""
    for name, algorithm in ((FLAT_QUERY, "FLAT"), (HNSW_QUERY, "HNSW"), (FILTER_QUERY, "FLAT")):
        loads = [workload.filters() if name == FILTER_QUERY else
                 workload.nearest(contender.tuning if algorithm == "HNSW" else "") for contender in contenders]
        rounds = [[exchange(contender.servers[algorithm], load)[0] for contender, load in zip(contenders, loads)]
                  for _ in range(bench.rounds)]
        for contender, times in zip(contenders, zip(*rounds)):
            contender.results[name] = statistics.median(times)
    for contender in contenders:
        contender.results[HNSW_OF_FLAT] = contender.results[HNSW_QUERY if contender is contenders[0] else FLAT_QUERY]


def contenders_find(bench: Bench, workload: Workload) -> list[Contender]:
    """Tarn, and RediSearch if it can index these documents."""
    if not bench.options.search_module:
        return [Contender(bench.tarn)]
    peer = Contender(bench.redis, ("--loadmodule", os.path.abspath(bench.options.search_module), "TIMEOUT", "0"))
    with peer.start() as server:
        try:
            server.ask(*workload.create("FLAT"))
        except Refused as error:
            print(f"RediSearch is left out: {error}")
            return [Contender(bench.tarn)]
    return [Contender(bench.tarn), peer]


def table_run(bench: Bench, row: str, workload: Workload) -> None:
    """Measures and prints one table. The targets apply to hashes."""
    print(f"\nsearch, {row}: {len(workload.inserts)} vectors of {workload.dimensions} dimensions", flush=True)
    tarn, *peers = contenders = contenders_find(bench, workload)
    with ExitStack() as stack:
        for contender in contenders:
            contender.load(stack, workload, tempfile.mkdtemp(dir=bench.directory))
        exact, *theirs = ([keys_of(exchange(contender.servers["FLAT"], load)[1])
                           for load in (workload.nearest(), workload.filters())] for contender in contenders)
        for contender in contenders:
            contender.tune(workload, exact[0])
        queries_measure(bench, contenders, workload)
    print(f"{'':30}{'tarn':>10}" + (f"{'RediSearch':>12}{'ratio':>8}" if peers else ""))
    for name, target in TARGETS.items():
        line = f"{name:30}{tarn.results[name]:10.1f}"
        for peer in peers:
            ratio = tarn.results[name] / peer.results[name]
            verdict = bench.judge(name, ratio, None if workload.is_json else target)
            line += f"{peer.results[name]:12.1f}{ratio:8.2f} {verdict}"
        if peers or name != HNSW_OF_FLAT:
            print(line.rstrip())
    print(f"HNSW recall: {tarn.recall:.4f} {bench.judge(f'{row} recall', tarn.recall, RECALL_MIN, at_least=True)}")
    for peer, found in zip(peers, theirs):
        print(f"RediSearch: recall {peer.recall:.4f} with {peer.tuning.strip()}; it has "
              f"{share_found(found[0], exact[0]):.4f} of Tarn's FLAT results")
        if found[1] != exact[1]:
            raise RuntimeError("Tarn and RediSearch have found different keys by tag and number")


def run(bench: Bench) -> None:
    """Prints a table for hashes, and one for JSON."""
    path = bench.options.search_vectors
    if not os.path.exists(path or IMAGES):
        print(f"\nsearch is left out: {path or IMAGES} was not found. Install Debian's dataset-fashion-mnist, or use "
              "--search-vectors.")
        return
    count = (bench.keys or DOCUMENTS) + QUERIES
    vectors = fvecs_read(path, count) if path else images_read(bench, count)
    for row in filter(bench.wants_row, ("hash", "json")):
        table_run(bench, row, Workload(vectors, row == "json"))
