#!/usr/bin/python3
"""Measures a cluster with a standby site, and compares the results with their targets. Each shard has two nodes in
each site. The benchmark needs network namespaces and TUN devices: run it as root, or in "unshare -rn"."""

from __future__ import annotations

import argparse
import json
import os
import subprocess
import sys
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from statistics import median, quantiles

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [os.path.join(HERE, name) for name in ("../../utils", "../../redis-compat", "../sites")]
sys.dont_write_bytecode = True

# pylint: disable=wrong-import-position
from server import compile_command
from two_sites import Node, Site, TwoSites, wait_until
from writers import Writers

KEYS = 200_000
VALUE_BYTES = 256
WRITES_PER_SECOND = 20_000
LOAD_SOURCES = ("load", "generator", "options", "parts", "program", "replies")
# Longer than the cluster takes to notice that the other site is unreachable.
FAULT_SECONDS = 4
LAG_SECONDS = 10
DIVERGING_SECONDS = 2


def report(name: str, result: float, target: float, details: str) -> None:
    """Prints a row."""
    print(f"{name:44}{result:8.2f}{target:8g}  {'met' if result <= target else 'MISSED':8}{details}", flush=True)


def load(node: Node, *words: object) -> dict[str, float]:
    """Sets random keys to JSON-like values, and returns the results of the load generator."""
    command = [node.site.cluster.root / "load", "--port", node.port, "--command", "set", "--values", "text",
               "--size", VALUE_BYTES, "--keys", KEYS, "--connections", 20, "--seed", time.time_ns() % 10**6 + 1, *words]
    with node.site.entered():
        return json.loads(subprocess.run(list(map(str, command)), stdout=subprocess.PIPE, check=True).stdout)


def steady_load(node: Node, seconds: float) -> dict[str, float]:
    """Writes at a fixed rate."""
    return load(node, "--rate", WRITES_PER_SECOND, "--warmup", 0, "--seconds", seconds)


def wal_offset(node: Node) -> int:
    """The end of the node's WAL."""
    return int(node.info("persistence")["tarn_log_position"])


def link_bytes(cluster: TwoSites) -> int:
    """All traffic in both directions so far, including headers and the cluster bus."""
    return cluster.link.bytes_from(cluster.east) + cluster.link.bytes_from(cluster.west)


def catch_up(home: Site) -> None:
    """Waits until all nodes of a cluster with one shard have the current WAL."""
    home.cluster.settle(home)
    primary = home.primary()
    offset, history = wal_offset(primary), primary.info()["tarn_log_history"]
    wait_until("the standby site has caught up", lambda: all(
        node.info()["tarn_log_history"] == history and wal_offset(node) >= offset for node in home.cluster.running()))


def measure_latency(cluster: TwoSites, rounds: int) -> None:
    """The home site's p99 in the first seconds of a fault. The result is that of the worse fault."""
    samples: list[list[float]] = [[], [], []]
    for _ in range(rounds):
        for p99s, condition in zip(samples, (cluster.link.heal, cluster.link.cut, cluster.link.stall)):
            condition()
            p99s.append(steady_load(cluster.east.primary(), FAULT_SECONDS)["p99_us"])
            cluster.link.heal()
            catch_up(cluster.east)
    healthy, cut, stalled = map(median, samples)
    report("p99 during a cut or stall / healthy", max(cut, stalled) / healthy, 1.1,
           f"healthy {healthy:.0f} us, cut {cut:.0f} us, stalled {stalled:.0f} us")


def measure_stream(cluster: TwoSites) -> None:
    """The time from sending a write until the standby node after the head shows it, and the traffic meanwhile."""
    primary = cluster.east.primary()
    last = next(node for node in cluster.west.nodes if node is not cluster.west.head())
    steady_load(primary, 2)     # TCP leaves slow start.
    offset, sent = wal_offset(primary), link_bytes(cluster)
    lags_ms, reported_ms = [], []
    with ThreadPoolExecutor() as pool, closing(primary.connect()) as source, closing(last.connect()) as target:
        target.ask("READONLY")
        running = pool.submit(steady_load, primary, LAG_SECONDS)
        while not running.done():
            began, number = time.monotonic(), source.ask("INCR", "probe")
            while int(target.ask("GET", "probe") or 0) < number:
                time.sleep(0.002)
            lags_ms.append((time.monotonic() - began) * 1000)
            reported_ms.append(int(primary.info("cluster")["tarn_site_lag_ms"]))
    catch_up(cluster.east)
    rate = running.result()["per_second"]
    if rate < 0.95 * WRITES_PER_SECOND:
        print(f"The machine is too busy for {WRITES_PER_SECOND:,} writes/s, so these results do not test the targets.")
    report(f"lag at {rate:,.0f} writes/s, p99, ms",
           quantiles(lags_ms, n=100, method="inclusive")[-1], 200,
           f"median {median(lags_ms):.0f}; tarn_site_lag_ms: median {median(reported_ms):.0f}, max {max(reported_ms)}")
    report_traffic("bytes on the link / WAL", link_bytes(cluster) - sent, wal_offset(primary) - offset, 0.6)


def report_traffic(name: str, sent_bytes: int, wal_bytes: int, target: float) -> None:
    """Prints a row with the ratio of both sizes."""
    report(name, sent_bytes / wal_bytes, target, f"link {sent_bytes / 1e6:.1f} MB, WAL {wal_bytes / 1e6:.1f} MB")


def measure_failback(cluster: TwoSites) -> None:
    """Both sites write to nearly all slots during a partition. Only the new home site's WAL counts."""
    offset = wal_offset(cluster.east.primary())
    cluster.link.cut()
    steady_load(cluster.east.primary(), DIVERGING_SECONDS)
    cluster.east.kill()
    cluster.promote(cluster.west)
    cluster.settle(cluster.west)
    steady_load(cluster.west.primary(), DIVERGING_SECONDS)
    sent = link_bytes(cluster)
    cluster.link.heal()
    cluster.east.start()
    catch_up(cluster.west)
    report_traffic("bytes of a failback / WAL since the cut", link_bytes(cluster) - sent,
                   wal_offset(cluster.west.primary()) - offset, 2)


def measure_switchovers(cluster: TwoSites, rounds: int) -> None:
    """The longest interval between two replies to one client, of clients at all kinds of port in both sites."""
    pauses = []
    for target in (cluster.west, cluster.east) * rounds:
        with Writers(cluster, [f"list:{index}" for index in range(100)], is_write_only=True) as writers:
            writers.await_progress()
            cluster.switch(target)
            writers.await_progress()
        pauses.append(writers.longest_pause())
    report("write pause in a switchover, s", median(pauses), 1, f"min {min(pauses):.2f}, max {max(pauses):.2f}")


def measure_promotions(cluster: TwoSites, rounds: int) -> None:
    """From starting tarn-cluster, right after the home site was lost, until a write to both shards succeeds."""
    seconds, home = [], cluster.east
    for _ in range(rounds):
        old, home = home, cluster.other(home)
        cluster.link.cut()
        old.kill()
        began = time.monotonic()
        with ThreadPoolExecutor() as pool:
            tool = pool.submit(home.tool, "site", "promote", "--node", home.nodes[0].address, "--yes")
            wait_until("the site is promoted", lambda: home.nodes[0].sites()["home"] == home.name)
            wait_until("writes succeed", lambda: all(home.ask("INCR", key) for key in "ab"))
            seconds.append(time.monotonic() - began)
            tool.result()
        cluster.link.heal()
        old.start()
        cluster.settle(home)
    report("from promote to the first write, s", median(seconds), 5, f"min {min(seconds):.2f}, max {max(seconds):.2f}")


def main() -> None:
    """Measures the data stream with one shard, and the changes of the home site with two."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("server", type=os.path.abspath, help="the tarn-server to measure, in its build directory")
    parser.add_argument("--only", choices=("stream", "roles"), help="run only one half")
    parser.add_argument("--round-trip", metavar="MS", type=float, default=80, help="between the sites (default: 80)")
    parser.add_argument("--write-quorum", type=int, choices=(1, 2), default=1, help="of all shards (default: 1)")
    parser.add_argument("--rounds", type=int, default=3, help="repetitions for each median (default: 3)")
    options = parser.parse_args()
    settings = {"copies": 2, "server": options.server, "round_trip_ms": options.round_trip,
                "config": f"write-quorum {options.write_quorum}"}
    print(f"{f'round trip {options.round_trip:g} ms, write-quorum {options.write_quorum}':44}  result  target")
    if options.only != "roles":
        with TwoSites(shards=1, **settings) as cluster:
            subprocess.run([*compile_command(), "-o", cluster.root / "load",
                            *(os.path.join(HERE, f"{name}.c") for name in LOAD_SOURCES)], check=True)
            cluster.form()
            load(cluster.east.primary(), "--fill", "--pipeline", 16)
            catch_up(cluster.east)
            measure_latency(cluster, options.rounds)
            measure_stream(cluster)
            measure_failback(cluster)
    if options.only != "stream":
        with TwoSites(shards=2, **settings) as cluster:
            cluster.form()
            measure_switchovers(cluster, options.rounds)
            measure_promotions(cluster, options.rounds)


if __name__ == "__main__":
    try:
        main()
    except (unittest.SkipTest, OSError) as error:
        sys.exit(f"sites.py: {error}")
