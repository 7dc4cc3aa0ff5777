"""`neighbors`: the latency of a modest client beside greedy clients and background work. See README.md."""

from __future__ import annotations

import os
import statistics
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import NamedTuple

import cold_overhead
import neighbors_clients as clients
from aging import compression_print, info_number, judged
from compression_options import OPTION, server_options
from neighbors_clients import KEYS, MODEST, Client, running
from peers import Bench, in_turns
from report import BAR_HEIGHT, MARGIN, ROW_GAP, svg_bar, svg_rule, svg_start, svg_text
from server import Server, free_port, tick_figures

ALL_CORES = os.sched_getaffinity(0)
SERVER_CORES = {min(ALL_CORES)}
RUN_SECONDS = 4  # for each second of --seconds
WARMUP_SECONDS, WAIT_SECONDS_MAX = 0.2, 120
NOISE_MS = 5     # a lower p99 always passes
MEMORY_SHARE = 0.8  # with --value-compression: maxmemory, of the uncompressed data
THROUGHPUT_TARGET, INSTRUCTIONS_TARGET = 0.9, 1.02
TARN, BEFORE = "Tarn", "Tarn, --before"

Result = dict[str, float]


class Row(NamedTuple):
    """Greedy clients beside the modest one."""

    name: str
    title: str
    greedy: Client
    target: float = 0.05   # the modest client's p99, of that on the first peer
    appendonly: str = ""   # for all servers; empty: each server's default
    modest: Client = MODEST


ROWS = (Row("sets", "50 pipelines of 2,000 SETs", clients.SETS),
        Row("lranges", "8 pipelines of 200 LRANGEs", clients.LRANGES),
        Row("scripts", "8 pipelines of 200 scripts", clients.SCRIPTS),
        Row("keys", "KEYS, twice a second", clients.ALL_KEYS),
        Row("hgetall", "HGETALL of 500,000 fields", clients.HGETALL, modest=clients.MODEST_FIELDS),
        Row("large-gets", "20 clients GET 1 MiB", clients.LARGE_GETS, 0.5),
        Row("large-sets", "20 clients SET 1 MiB", clients.LARGE_SETS, 1),
        Row("large-sets-no", "The same, appendonly no", clients.LARGE_SETS, 0.5, "no"),
        Row("large-sets-yes", "The same, appendonly yes", clients.LARGE_SETS, 0.5, "yes"))
# The peers have no search, so these rows must reach NOISE_MS.
SEARCH_ROWS = (Row("search-vectors", "8 clients scan 100,000 vectors", clients.VECTOR_SEARCHES),
               Row("search-text", "8 clients rank by 200 words", clients.TEXT_SEARCHES),
               Row("search-groups", "8 clients group 100,000 documents", clients.AGGREGATIONS))


class Service(NamedTuple):
    """The servers behind one port."""

    primary: Server
    port: int
    nodes: list[Server]


def wait_until(condition: Callable[[], bool], what: str) -> None:
    """Polls until the condition holds."""
    deadline = time.monotonic() + WAIT_SECONDS_MAX
    while not condition():
        if time.monotonic() > deadline:
            raise RuntimeError(f"timed out while waiting for {what}")
        time.sleep(0.05)


def is_saving(server: Server) -> bool:
    return "_in_progress:1" in server.ask("INFO", "persistence")


def start(stack: ExitStack, binary: str, cores: set[int], options: list[str], port: int = 0) -> Server:
    """Starts a server with its default persistence."""
    port, directory = port or free_port(), tempfile.mkdtemp(prefix="tarn-benchmark-")
    command = [binary, "--port", str(port), "--bind", "127.0.0.1", "--dir", directory, *options]
    server = stack.enter_context(Server(command, port, cores, directory))
    stack.callback(server.process.kill)
    server.wait_until_loaded()
    return server


def start_cluster(stack: ExitStack, binary: str) -> Service:
    """The README's three nodes, entered at the standalone port of a replica, so that all requests share a link."""
    ports = [(free_port(), free_port(), free_port()) for _ in range(3)]
    peers = " ".join(f"127.0.0.1:{port}@{bus}" for port, bus, _ in ports)
    nodes = [start(stack, binary, ALL_CORES, [
        "--cluster-peers", peers, "--cluster-port", str(bus), "--cluster-secret", "neighbors-benchmark", "--workers",
        "1", "--write-quorum", "2", "--cluster-standalone-port", str(entry)], port) for port, bus, entry in ports]

    def is_primary(node: Server) -> bool:
        return node.ask("INFO", "replication").count("state=online") == 2

    wait_until(lambda: any(map(is_primary, nodes)) and
               all("cluster_state:ok" in node.ask("CLUSTER", "INFO") for node in nodes), "the cluster")
    primary = next(filter(is_primary, nodes))
    return Service(primary, ports[nodes.index(primary) - 1][2], nodes)


def limit_memory(bench: Bench, binary: str, service: Service) -> None:
    """Lowers maxmemory below the size of the data. Only the small strings have a TTL, so the other keys stay."""
    def counted_bytes() -> int:
        return (info_number(service.primary, "memory", "used_memory")
                - info_number(service.primary, "memory", "mem_not_counted_for_evict"))

    limit = int(counted_bytes() * MEMORY_SHARE)
    for node in service.nodes:
        if server_options(bench, binary):
            node.ask("CONFIG", "SET", OPTION, "yes")
        node.ask("CONFIG", "SET", "maxmemory-policy", "volatile-lru", "maxmemory", str(limit))
    wait_until(lambda: counted_bytes() < limit * 1.01, "the data to fit in maxmemory")


def start_service(stack: ExitStack, bench: Bench, binary: str, setup: str, appendonly: str = "", *,
                  has_documents: bool = False) -> Service:
    """Starts and fills the servers of a setup, which is the prefix of its rows."""
    if setup == "cluster-":
        service = start_cluster(stack, binary)
    else:
        options = ["--appendonly", appendonly] if appendonly else []
        options += ["--workers", str(max(2, len(ALL_CORES) - 1))] if setup else []
        server = start(stack, binary, ALL_CORES if setup else SERVER_CORES, options)
        service = Service(server, server.port, [server])
    clients.fill(bench, service.primary)
    if has_documents:
        clients.fill_documents(service.primary)
    wait_until(lambda: not is_saving(service.primary), "a snapshot")
    if bench.options.value_compression:
        limit_memory(bench, binary, service)
    return service


def time_ticks(server: Server) -> None:
    """Makes Tarn time every tick instead of a sample, and forget the earlier ticks."""
    server.ask("CONFIG", "SET", "latency-monitor-threshold", "1000")
    server.ask("CONFIG", "RESETSTAT")


def longest_tick_ms(server: Server) -> float:
    return max(worker["max"] for worker in tick_figures(server).values()) / 1000


def measure(bench: Bench, service: Service, row: Row, seconds: float) -> Result:
    """One round. The throughput of a long read is the inverse of its median duration."""
    clients.pipelines_file(bench, row.modest)
    with running(bench, row.greedy, service.port, seconds + WARMUP_SECONDS) as greedy:
        time.sleep(WARMUP_SECONDS)
        with running(bench, row.modest, service.port, seconds) as result:
            pass
    result["greedy"] = 1000 / greedy["p50_ms"] if row.greedy.rate else greedy["per_second"]
    wait_until(lambda: not is_saving(service.primary), "a snapshot")
    return result


def measure_tick(bench: Bench, service: Service, row: Row) -> float:
    """The primary's longest tick. It gets a round of its own, because the latency monitor costs throughput."""
    time_ticks(service.primary)
    measure(bench, service, row, bench.seconds)
    service.primary.ask("CONFIG", "SET", "latency-monitor-threshold", "0")
    return longest_tick_ms(service.primary)


def compare(bench: Bench, services: dict[str, Service], setup: str, row: Row) -> dict[str, float]:
    """Prints and judges the medians of interleaved rounds. Returns each server's p99."""
    rounds: dict[str, list[Result]] = {name: [] for name in services}
    for number in range(bench.rounds):
        for name in in_turns(list(services), number):
            rounds[name].append(measure(bench, services[name], row, bench.seconds * RUN_SECONDS))
    medians = {name: {field: statistics.median(result[field] for result in results) for field in results[0]}
               for name, results in rounds.items()}
    for name, median in medians.items():
        tick = f"{measure_tick(bench, services[name], row):.2f}" if name == TARN else ""
        spread = " ".join(f"{result['p99_ms']:.1f}" for result in rounds[name])
        print(f"{setup + row.name:<24}{name:<16}{median['p50_ms']:>8.2f}{median['p99_ms']:>8.2f}"
              f"{median['max_ms']:>8.1f}{tick:>9}{median['greedy']:>11.1f}   {spread}", flush=True)
    compression_print(bench, services[TARN].primary)
    if not setup:
        peer_ms = 0 if row in SEARCH_ROWS else medians[bench.peers[0].name.capitalize()]["p99_ms"]
        judged(bench, f"  {row.name}: p99 in ms", medians[TARN]["p99_ms"], max(NOISE_MS, row.target * peer_ms))
    if BEFORE in medians:
        name = f"  {setup}{row.name}: greedy throughput, of --before"
        ratio = statistics.median(now["greedy"] / then["greedy"] for now, then in zip(rounds[TARN], rounds[BEFORE]))
        print(f"{name}: {ratio:.2f} {bench.judge(name, ratio, THROUGHPUT_TARGET, at_least=True)}", flush=True)
    return {name: median["p99_ms"] for name, median in medians.items() if name != BEFORE}


def table(bench: Bench, setup: str) -> dict[str, dict[str, float]]:
    """Runs the wanted rows of a setup. Only a single core is compared with the peers."""
    binaries = {TARN: bench.tarn, **({BEFORE: bench.options.before} if bench.options.before else {}),
                **{peer.name.capitalize(): peer.binary for peer in bench.peers if not setup}}
    results = {}
    for appendonly in ("",) if setup else ("", "no", "yes"):
        rows = [row for row in ROWS if row.appendonly == appendonly and bench.wants_row(setup + row.name)]
        with ExitStack() as stack:
            services = {name: start_service(stack, bench, binary, setup, appendonly)
                        for name, binary in binaries.items() if rows}
            results |= {row.title: compare(bench, services, setup, row) for row in rows}
    return results


def search_table(bench: Bench, setup: str) -> None:
    """Runs the wanted search rows of a setup, on Tarn alone."""
    if rows := [row for row in SEARCH_ROWS if bench.wants_row(setup + row.name)]:
        with ExitStack() as stack:
            service = start_service(stack, bench, bench.tarn, setup, has_documents=True)
            for row in rows:
                compare(bench, {TARN: service}, setup, row)


def chart(results: dict[str, dict[str, float]]) -> str:
    """A bar for each row and server, on one scale from zero."""
    left, top, width = 216, 76, 800
    names = list(next(iter(results.values())))
    height = len(names) * BAR_HEIGHT + ROW_GAP
    scale = (width - left - 60) / max(max(row.values()) for row in results.values())
    parts = svg_start(width, top + len(results) * height + MARGIN,
                      "p99 of a modest client beside greedy clients, in ms (lower is better)")
    parts += [svg_bar(MARGIN + index * 120, 48, BAR_HEIGHT - 2, index, name) for index, name in enumerate(names)]
    for position, (title, row) in enumerate(results.items()):
        y = top + position * height
        parts += [svg_rule(y, width), svg_text(MARGIN, y + height / 2 + 4, title)]
        parts += [svg_bar(left, y + ROW_GAP // 2 + 1 + index * BAR_HEIGHT, p99 * scale, index, f"{p99:.1f}")
                  for index, p99 in enumerate(row.values())]
    return "\n".join([*parts, "</svg>\n"])


def snapshot(_bench: Bench, server: Server) -> None:
    server.ask("BGSAVE")
    wait_until(lambda: not is_saving(server), "a snapshot")


def full_sync(bench: Bench, server: Server) -> None:
    with ExitStack() as stack:
        replica = start(stack, bench.tarn, {clients.CLIENT_CORE}, ["--replicaof", "127.0.0.1", str(server.port)])
        wait_until(lambda: "master_link_status:up" in replica.ask("INFO", "replication"), "a full sync")


def expire_at_once(server: Server) -> None:
    """Gives all strings the same expiration time, and returns shortly before it."""
    due = time.time() + 3
    server.ask("EVAL", f"for i = 0, {KEYS - 1} do redis.call('PEXPIREAT', string.format('key:%012d', i), ARGV[1]) end",
               "0", str(round(due * 1000)))
    time.sleep(max(0.0, due - WARMUP_SECONDS - time.time()))


def expiry(_bench: Bench, server: Server) -> None:
    wait_until(lambda: int(server.ask("DBSIZE")) < KEYS // 10, "the keys to expire")


def eviction(_bench: Bench, server: Server) -> None:
    """Halves the memory."""
    limit = info_number(server, "memory", "used_memory") // 2
    server.ask("CONFIG", "SET", "maxmemory-policy", "allkeys-lfu", "maxmemory", str(limit))
    wait_until(lambda: info_number(server, "memory", "used_memory") < limit * 1.1, "eviction")


def background(bench: Bench, name: str, job: Callable[[Bench, Server], None]) -> None:
    """The modest client during the first second of a job of Tarn, and the longest tick of the whole job."""
    clients.pipelines_file(bench, MODEST)
    with ExitStack() as stack:
        server = start_service(stack, bench, bench.tarn, "").primary
        if job is expiry:
            expire_at_once(server)
        time_ticks(server)
        with running(bench, MODEST, server.port, 1) as result:
            job(bench, server)
        print(f"{name:<24}{TARN:<16}{result['p50_ms']:>8.2f}{result['p99_ms']:>8.2f}{result['max_ms']:>8.1f}"
              f"{longest_tick_ms(server):>9.2f}", flush=True)


def run(bench: Bench) -> None:
    """All rows, or those of --rows."""
    print(f"\n{'neighbors':<40}{'p50 ms':>8}{'p99 ms':>8}{'max ms':>8}{'tick ms':>9}{'greedy/s':>11}   p99 by round")
    if results := table(bench, ""):
        image = Path(bench.options.output, "neighbors.svg")
        image.parent.mkdir(parents=True, exist_ok=True)
        image.write_text(chart(results), encoding="utf-8")
        print(f"chart: {image}")
    table(bench, "workers-")
    table(bench, "cluster-")
    for setup in "", "workers-", "cluster-":
        search_table(bench, setup)
    for name, job in ("snapshot", snapshot), ("full-sync", full_sync), ("expiry", expiry), ("eviction", eviction):
        if bench.wants_row(name):
            background(bench, name, job)
    if bench.wants_row("instructions") and bench.options.before:
        for command, counts in cold_overhead.instructions(bench, cold_overhead.programs_of(bench)[:2]).items():
            before, now = (count[0] for count in counts.values())
            judged(bench, f"instructions per {command.upper()} ({now:.0f}), of --before", now / before,
                   INSTRUCTIONS_TARGET)
