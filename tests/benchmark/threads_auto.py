"""`auto`: whether `workers auto` is ever slower than one worker.

The rows are a server with few and with many connections, a cluster of six nodes on one machine,
and a replica that applies commands over several keys. Everything shares two cores.
"""

import concurrent.futures
import contextlib
import os
import random
import signal
import time
from typing import Callable, Iterator

from failover import encode
from persistence import ALL_CORES
from replication import attach, is_synced, wait_until
from peers import Bench, in_turns
from rows import KEYS
from server import Server, free_port, store_start
from threads import DEFAULT_LOG, GET, SET, chosen, verdict
from threads_report import Result, median_of, ratio_of

# A row measures one round on its servers.
Measure = Callable[[str, int], Result]

WORKERS = ("1", "auto")
THROUGHPUT_TARGET = 0.97  # of that with one worker; two runs of one server differ by as much
COMMANDS = {"get": GET, "set": SET}
SHARDS = 3
SLOTS = 16384
WAIT_SECONDS_MAX = 120
BACKLOG_COMMANDS = 200_000
BACKLOG_PIPELINE = 1000
VALUE = "v" * 64

SERVER_ROWS = {f"{command}{pipeline}-c{connections}": (words, pipeline, connections)
               for command, words in COMMANDS.items() for pipeline in (1, 16)
               for connections in (1, 2, 8, 50, 500)}
CLUSTER_ROWS = {f"cluster-{command}{pipeline}": (words, pipeline, 16)
                for command, words in COMMANDS.items() for pipeline in (1, 16)}
REPLICA_ROWS = ("replica-set", "replica-mset", "replica-exec")


def load_words(bench: Bench, row: tuple[str, int, int], number: int) -> list[object]:
    words, pipeline, connections = row
    return ["--words", words, "--pipeline", pipeline, "--connections", connections,
            "--keys", bench.keys or KEYS, "--seconds", bench.seconds, "--seed", number + 1]


@contextlib.contextmanager
def server_rows(bench: Bench, workers: str) -> Iterator[Measure]:
    with store_start(bench.tarn, ALL_CORES, workers, DEFAULT_LOG) as server:
        bench.fill(server, "--command", "set", "--keys", bench.keys or KEYS, core=-1)
        yield lambda name, number: bench.load(server, *load_words(bench, SERVER_ROWS[name], number),
                                              core=-1)


# ---- six nodes ----

def cluster_form(nodes: list[Server], bus_ports: list[int]) -> None:
    """The first nodes get the slots, divided as the load generator's --parts divides them. Each of
    the others replicates one of them."""
    def all_say(text: str) -> bool:
        return all(text in node.ask("CLUSTER", "INFO") for node in nodes)

    for node, bus_port in zip(nodes[1:], bus_ports[1:]):
        nodes[0].ask("CLUSTER", "MEET", "127.0.0.1", str(node.port), str(bus_port))
    wait_until("the nodes do not meet", lambda: all_say(f"cluster_known_nodes:{len(nodes)}"),
               WAIT_SECONDS_MAX)
    for shard in range(SHARDS):
        slots = [slot for slot in range(SLOTS) if slot * SHARDS // SLOTS == shard]
        nodes[shard].ask("CLUSTER", "ADDSLOTSRANGE", str(slots[0]), str(slots[-1]))
    wait_until("the cluster does not serve", lambda: all_say("cluster_state:ok"), WAIT_SECONDS_MAX)
    for primary, replica in zip(nodes, nodes[SHARDS:]):
        replica.ask("CLUSTER", "REPLICATE", primary.ask("CLUSTER", "MYID"))
    wait_until("the replicas do not follow", lambda: all(map(is_synced, nodes[SHARDS:])),
               WAIT_SECONDS_MAX)


def cluster_measure(bench: Bench, nodes: list[Server], words: list[object]) -> Result:
    """A load for each primary, all at once. The CPU time is that of all nodes."""
    def load(shard: int) -> Result:
        return bench.load(nodes[shard], *words, "--warmup", 0, "--parts", SHARDS, "--part", shard,
                          core=-1)

    before = sum(node.cpu_seconds() for node in nodes)
    with concurrent.futures.ThreadPoolExecutor(SHARDS) as pool:
        results = list(pool.map(load, range(SHARDS)))
    seconds = sum(node.cpu_seconds() for node in nodes) - before
    return {"per_second": sum(result["per_second"] for result in results),
            "cpu_us": seconds * 1e6 / sum(result["commands"] for result in results)}


@contextlib.contextmanager
def cluster_rows(bench: Bench, workers: str) -> Iterator[Measure]:
    with contextlib.ExitStack() as stack:
        nodes, bus_ports = [], []
        for _ in range(2 * SHARDS):
            bus_ports.append(free_port())
            options = DEFAULT_LOG + ("--cluster-enabled", "yes", "--cluster-port", str(bus_ports[-1]))
            nodes.append(stack.enter_context(store_start(bench.tarn, ALL_CORES, workers, options)))
        cluster_form(nodes, bus_ports)
        for shard in range(SHARDS):
            bench.fill(nodes[shard], "--command", "set", "--keys", bench.keys or KEYS,
                       "--parts", SHARDS, "--part", shard, core=-1)
        yield lambda name, number: cluster_measure(bench, nodes,
                                                   load_words(bench, CLUSTER_ROWS[name], number))


# ---- a replica ----

def backlog_request(name: str, one: str, other: str) -> bytes:
    if name == "replica-set":
        return encode("SET", one, VALUE)
    if name == "replica-mset":
        return encode("MSET", one, VALUE, other, VALUE)
    return encode("MULTI") + encode("SET", one, VALUE) + encode("SET", other, VALUE) + encode("EXEC")


def backlog_write(primary: Server, name: str, commands: int, number: int) -> None:
    keys = random.Random(number)
    with primary.connect() as stream:
        for _ in range(commands // BACKLOG_PIPELINE):
            names = [f"key:{keys.randrange(KEYS):012}" for _ in range(2 * BACKLOG_PIPELINE)]
            stream.write(b"".join(backlog_request(name, *pair) for pair in zip(names[::2], names[1::2])))
            stream.write(encode("PING"))
            stream.flush()
            while (line := stream.readline()) != b"+PONG\r\n":
                if line[:1] in (b"-", b""):
                    raise RuntimeError(f"{name}: the primary answers {line!r}")


def replica_measure(bench: Bench, primary: Server, replica: Server, name: str, number: int) -> Result:
    """The primary takes writes while the replica stands still. The replica then applies them as
    fast as it can. The last write has keys of all its stores, so it shows when all are done."""
    commands = BACKLOG_COMMANDS // (4 if bench.quick else 1)
    marks = [f"{name}:{number}:{i}" for i in range(256)]
    os.kill(replica.pid, signal.SIGSTOP)
    try:
        backlog_write(primary, name, commands, number)
        primary.ask("MSET", *(word for mark in marks for word in (mark, "")))
        cpu_before, began = replica.cpu_seconds(), time.monotonic()
    finally:
        os.kill(replica.pid, signal.SIGCONT)
    wait_until("the replica does not catch up", lambda: replica.ask("EXISTS", *marks) == str(len(marks)),
               WAIT_SECONDS_MAX)
    return {"per_second": commands / (time.monotonic() - began),
            "cpu_us": (replica.cpu_seconds() - cpu_before) * 1e6 / commands}


@contextlib.contextmanager
def replica_rows(bench: Bench, workers: str) -> Iterator[Measure]:
    with store_start(bench.tarn, ALL_CORES, 1, DEFAULT_LOG) as primary, \
            store_start(bench.tarn, ALL_CORES, workers, DEFAULT_LOG) as replica:
        attach(primary, replica)
        yield lambda name, number: replica_measure(bench, primary, replica, name, number)


# ---- the table ----

def table_line(bench: Bench, name: str, runs: list[list[Result]]) -> str:
    return (f"{name:<16}" + "".join(f"{median_of(one, 'cpu_us'):>8.2f}" for one in runs)
            + "".join(f"{median_of(one, 'per_second') / 1e3:>8.1f}" for one in runs)
            + verdict(bench, f"auto-{name}", ratio_of(runs[-1], runs[0], "per_second"),
                      THROUGHPUT_TARGET, at_least=True)).rstrip()


def run(bench: Bench) -> None:
    workers = bench.options.workers.split(",") if bench.options.workers else list(WORKERS)
    wanted = chosen(bench, [*SERVER_ROWS, *CLUSTER_ROWS, *REPLICA_ROWS])
    columns = "".join(f"{count:>8}" for count in workers)
    print("\nauto: servers with the default log and load on the same two cores; -cN: N connections\n"
          f"{'':<16}{'CPU, us':>{len(columns)}}{'thousand/s':>{len(columns)}}\n"
          f"{'load':<16}{columns}{columns}{'ratio':>7} target", flush=True)
    for start, rows in ((server_rows, SERVER_ROWS), (cluster_rows, CLUSTER_ROWS),
                        (replica_rows, REPLICA_ROWS)):
        names = [name for name in rows if name in wanted]
        if not names:
            continue
        with contextlib.ExitStack() as stack:
            measures = [stack.enter_context(start(bench, count)) for count in workers]
            for name in names:
                runs: list[list[Result]] = [[] for _ in measures]
                for number in range(bench.rounds):
                    for measure, of_one in in_turns(list(zip(measures, runs)), number):
                        of_one.append(measure(name, number))
                print(table_line(bench, name, runs), flush=True)
