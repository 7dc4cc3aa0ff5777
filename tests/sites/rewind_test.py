"""After a promotion, the old home site saves its lost writes and rewinds from its own files."""

from __future__ import annotations

import os
import subprocess
import unittest
from contextlib import closing
from pathlib import Path
from typing import Any

from two_sites import TARN_SERVER, Node, TwoSites, wait_until

# Without an undo window, only the standby site makes a node retain earlier files.
CONFIG = "undo-window 0\nlog-segment-size 1mb\ncluster-node-timeout 2000\n"


def write_keys(node: Node, count: int, size: int = 100) -> None:
    """Writes incompressible values to scattered slots."""
    with closing(node.connect()) as wire:
        for first in range(0, count, 500):
            wire.ask_in_turn([("SET", f"key:{i}", os.urandom(size)) for i in range(first, min(count, first + 500))])


def write(node: Node, commands: str) -> None:
    """Runs commands that are separated by semicolons."""
    with closing(node.connect(node.standalone_port)) as wire:
        wire.ask_in_turn([command.split() for command in commands.split(";")])


def write_all_types(node: Node, word: str) -> None:
    """Changes a value of each type in two databases. Most of the changes are not idempotent."""
    for database in (0, 3):
        write(node, f"SELECT {database}; APPEND string {word * 50}; INCR counter; RPUSH list {word}; SADD set {word};"
                    f"HSET hash {word} 1; HEXPIRE hash 9000 FIELDS 1 {word}; ZINCRBY sorted 1 {word};"
                    f'XADD stream * {word} 1; JSON.SET json $ "{word}"; BF.ADD bloom {word}; SET volatile {word} EX 9000')


def load_function(node: Node, name: str) -> None:
    """Adds a function library."""
    node.ask("FUNCTION", "LOAD", f"#!lua name={name}\nredis.register_function('{name}', function() return 1 end)")


def offset(node: Node) -> int:
    """The end of the node's WAL."""
    return int(node.info("replication")["master_repl_offset"])


def contents(node: Node) -> tuple[Any, ...]:
    """What must be equal on all nodes of a shard."""
    return node.ask("DEBUG", "DIGEST"), sorted(library[1] for library in node.ask("FUNCTION", "LIST"))


def catch_up(primary: Node, nodes: list[Node]) -> None:
    """Waits until the nodes have the primary's WAL."""
    end = offset(primary)
    wait_until("the replicas have caught up", lambda: all(offset(node) >= end for node in nodes))


def save(primary: Node) -> None:
    """Takes a snapshot on each node of the primary's site."""
    catch_up(primary, primary.site.running())
    for node in primary.site.running():
        node.ask("SAVE")


def outrun_retention(primary: Node) -> None:
    """Writes more WAL than the primary may retain for the other site."""
    primary.ask("CONFIG", "SET", "log-size-max", "16mb")
    for _ in range(10):
        write_keys(primary, 2000, 1000)
        save(primary)


def cut_off(cluster: TwoSites) -> None:
    """Promotes west while east keeps running."""
    catch_up(cluster.east.primary(), cluster.running())
    cluster.link.cut()
    cluster.promote(cluster.west)
    wait_until("west serves", lambda: cluster.west.ask("SET", "promoted", "yes"))


def take_peak_mib(node: Node) -> int:
    """Returns the node's peak resident memory, and resets the peak to the current size."""
    assert node.process
    process = Path(f"/proc/{node.process.pid}")
    peak_kib = int((process / "status").read_text().split("VmHWM:")[1].split()[0])
    (process / "clear_refs").write_text("5")
    return peak_kib // 1024


class Rewinds(unittest.TestCase):
    """Each test has its own cluster with one shard."""

    def fail_back(self, cluster: TwoSites, rewinds: bool = True) -> None:
        """Heals the link, and checks how east gets the data of west."""
        log_starts = {node: len(node.log()) for node in cluster.east.nodes}
        cluster.link.heal()
        cluster.east.start()
        cluster.settle(cluster.west)
        catch_up(cluster.west.primary(), cluster.running())
        for node, start in log_starts.items():
            self.assertEqual(contents(node), contents(cluster.west.primary()))
            self.assertEqual("Rewound" in node.log()[start:], rewinds)
            self.assertEqual("sync: receiving" in node.log()[start:], not rewinds)

    def test_one_rewind_of_all_types(self) -> None:
        with TwoSites(copies=(2, 1), config=f"{CONFIG}workers 3\ncluster-node-timeout 1000", round_trip_ms=2) as cluster:
            cluster.form()
            old = cluster.east.primary()
            write_all_types(old, "saved")
            save(old)
            write_all_types(old, "logged")
            write(old, "RPUSH untouched once")
            cut_off(cluster)
            old = cluster.east.primary()
            write_all_types(old, "lost")
            save(old)
            self.fail_back(cluster)

    def test_a_large_key_is_not_in_memory_twice(self) -> None:
        with TwoSites(config=f"{CONFIG}workers 2\ncluster-node-timeout 1000", round_trip_ms=2) as cluster:
            cluster.form()
            old = cluster.east.primary()
            for _ in range(80):
                old.ask("RPUSH", "large", *["x" * 1024] * 1024)
            save(old)
            cut_off(cluster)
            old.ask("RPUSH", "large", "lost")
            take_peak_mib(old)
            before_mib = take_peak_mib(old)
            self.fail_back(cluster)
            self.assertLess(take_peak_mib(old) - before_mib, 40)

    def test_slots_that_were_large_at_different_times_do_not_add_up(self) -> None:
        config = f"{CONFIG}workers 2\ncluster-node-timeout 1000\nauto-aof-rewrite-percentage 0"
        with TwoSites(config=config, round_trip_ms=2) as cluster:
            cluster.form()
            old = cluster.east.primary()
            for key in ("earlier", "later"):
                old.ask("DEL", "earlier")
                for _ in range(40):
                    old.ask("RPUSH", key, *["x" * 1024] * 1024)
            cut_off(cluster)
            old.ask("RPUSH", "earlier", "lost")
            self.fail_back(cluster)
            self.assertIn("Rewinding 1 slots", old.log())
            self.assertIn("Rewound 16384 slots", old.log())

    def test_traffic_is_bounded_and_lost_writes_can_be_replayed(self) -> None:
        with TwoSites(copies=(2, 1), config=CONFIG) as cluster:
            cluster.form()
            old = cluster.east.primary()
            write_keys(old, 100_000, 500)
            save(old)
            cut_off(cluster)
            fork = offset(old)
            write_keys(old, 25_000)
            lost = old.ask("GET", "key:24999")
            save(old)
            save(old)
            new = cluster.west.primary()
            write_keys(new, 10_000, 500)
            save(new)
            sites = (cluster.east, cluster.west)
            before = sum(map(cluster.link.bytes_from, sites))
            self.fail_back(cluster)
            traffic = sum(map(cluster.link.bytes_from, sites)) - before
            print(f"{traffic} bytes crossed the link for {offset(new) - fork} bytes of new WAL")
            self.assertLess(traffic, 2 * (offset(new) - fork))
            for node in cluster.east.nodes:
                self.assertEqual(node.info()["tarn_divergence_keys"], "25000")
            save(new)
            with cluster.west.entered():
                subprocess.run([os.path.join(os.path.dirname(TARN_SERVER), "tarn-log"), "diverged", "replay",
                                old.directory / "divergence", *map(str, new.address), "--write"],
                               check=False, capture_output=True)
            self.assertEqual(new.ask("GET", "key:24999"), lost)

    def test_flushes_functions_and_restarts_with_tiered_storage(self) -> None:
        config = f"{CONFIG}workers 2\nmaxmemory 40mb\ncold-size-max 400mb"
        with TwoSites(copies=(2, 1), config=config, round_trip_ms=2) as cluster:
            cluster.form()
            old = cluster.east.primary()
            load_function(old, "saved")
            write_all_types(old, "saved")
            write_keys(old, 8000, 8000)
            save(old)
            load_function(old, "logged")
            write(old, "SWAPDB 3 4;" + ";".join(f"APPEND key:{i} logged" for i in range(1000)))
            cut_off(cluster)
            load_function(old, "lost")
            write(old, "SWAPDB 4 5; FLUSHALL")
            write_keys(old, 3000, 1000)
            save(old)
            cluster.east.nodes[1].kill()
            assert old.process
            old.process.terminate()
            old.process.wait()
            old.kill()
            cluster.east.start()
            for node in cluster.east.nodes:
                wait_until("the restarted node has saved", lambda node=node: node.ask("SAVE"))
            self.fail_back(cluster)
            self.assertGreater(int(old.info("everything")["tarn_cold_keys"]), 0)

    def test_a_restart_completes_an_interrupted_rewind(self) -> None:
        with TwoSites(config=CONFIG, round_trip_ms=2) as cluster:
            cluster.form()
            old = cluster.east.primary()
            old.ask("DEBUG", "POPULATE", 500_000)
            save(old)
            cut_off(cluster)
            at_fork = contents(old)
            write(old, "FLUSHALL")
            save(old)
            cluster.link.heal()
            wait_until("the rewind begins", lambda: "Rewinding" in old.log())
            cluster.link.cut()
            old.kill()
            old.start()
            wait_until("the data is loaded", lambda: old.info()["loading"] == "0")
            if "Rewound" not in old.log():
                self.assertEqual(contents(old), at_fork)
            cluster.link.heal()
            cluster.settle(cluster.west)
            self.assertEqual(contents(old), contents(cluster.west.primary()))
            self.assertNotIn("sync: receiving", old.log())

    def test_slots_are_copied_beyond_the_disk_limit(self) -> None:
        with TwoSites(copies=(2, 1), config=f"{CONFIG}undo-window-size 16kb", round_trip_ms=2) as cluster:
            cluster.form()
            old = cluster.east.primary()
            write_keys(old, 5000, 1000)
            save(old)
            wait_until("the start of the WAL is deleted", lambda: save(old) or not any(
                list(node.directory.glob(f"log/{0:020}*")) for node in cluster.east.nodes))
            cut_off(cluster)
            write_keys(old, 100)
            save(old)
            self.fail_back(cluster, rewinds=False)
            self.assertIn("no usable snapshot from before", old.log())
            self.assertEqual(old.info()["tarn_divergence_keys"], "100")

    def test_exactly_the_lost_writes_are_saved_behind_a_head_that_was_copied(self) -> None:
        with TwoSites(copies=(2, 1), config=CONFIG, round_trip_ms=2) as cluster:
            cluster.form()
            old = cluster.east.primary()
            write_keys(old, 500)
            cut_off(cluster)
            write_keys(old, 100)
            save(old)
            outrun_retention(cluster.west.primary())
            self.fail_back(cluster, rewinds=False)
            for node in cluster.east.nodes:
                self.assertEqual(node.info()["tarn_divergence_keys"], "100")

    def test_an_interrupted_full_sync_is_remembered_across_restarts(self) -> None:
        with TwoSites(config=CONFIG, round_trip_ms=2) as cluster:
            cluster.form()
            primary, standby = cluster.east.primary(), cluster.west.head()
            marker = standby.directory / "sync-in-progress"
            self.assertFalse(marker.exists())
            standby.kill()
            outrun_retention(primary)
            standby.start("--rdb-key-save-delay", "100000")
            wait_until("the sync begins", marker.exists)
            cluster.link.cut()
            for _ in range(2):
                standby.kill()
                standby.start()
                wait_until("the data is loaded", lambda: standby.info()["loading"] == "0")
                wait_until("the node has its role", lambda: standby.info().get("master_host"))
                self.assertEqual(standby.info()["tarn_site_candidate"], "0")
            cluster.link.heal()
            wait_until("the sync ends", lambda: standby.info()["tarn_site_candidate"] == "1" and not marker.exists())
