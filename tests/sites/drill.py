"""Promotions and switchovers under load. Each step writes its own keys, and is checked when the cluster has settled."""

from __future__ import annotations

import os
import random
import re
import subprocess
import threading
import time
from contextlib import closing, contextmanager, nullcontext, suppress
from typing import Any, Callable, Iterator

import list_history
from list_history import Operation, Promotion
from tarn_cluster.connection.link import NodeError
from two_sites import SLOTS, Node, Site, TwoSites, pairs, wait_until
from writers import Writers, slot_of

KEYS_PER_STEP = 48
# Resharding migrates these slots from shard to shard.
MIGRATING = range(2000)
# Longer than an election after a restart takes.
FENCE_WATCH_SECONDS = 3
FINAL_STATES = ("completed", "failed", "canceled")


def migrations(node: Node) -> list[dict[str, Any]]:
    """The node's running and recent slot migrations."""
    return [pairs(task) for task in node.poll("CLUSTER", "MIGRATION", "STATUS", "ALL")]


class Drill:
    """The steps, for a cluster that has been formed."""

    def __init__(self, cluster: TwoSites) -> None:
        self.cluster = cluster
        self.home = cluster.east
        self._lists: dict[str, list[bytes]] = {}    # as the earlier steps left them
        self._unacknowledged: set[bytes] = set()
        self._migrations = 0

    @property
    def standby(self) -> Site:
        """The site that is not home."""
        return self.cluster.other(self.home)

    def run(self, step: Callable[[Drill, Writers], Promotion | None], is_resharding: bool) -> None:
        """Runs a step under load, checks the result, and prints a summary."""
        print(f"{step.__name__}{', resharding' if is_resharding else ''}: ", end="", flush=True)
        began, self._migrations = time.monotonic(), 0
        log_sizes = {node: len(node.log()) for node in self.cluster.running()}
        keys = [f"list:{len(self._lists) + index}" for index in range(KEYS_PER_STEP)]
        with Writers(self.cluster, keys) as writers:
            wait_until("WAITSTANDBY succeeds", lambda: any(write.is_on_standby for write in writers.history()))
            with self._resharding() if is_resharding else nullcontext():
                time.sleep(random.random())
                promotion = step(self, writers)
                self.cluster.settle(self.home)
            writers.await_progress()
        wait_until("all copies are equal", self._copies_are_equal)
        if promotion:
            promotion.shards = {key: ((slot_of(key) + 1) * self.cluster.shards - 1) // SLOTS
                                for key in keys if slot_of(key) not in MIGRATING}
        history = writers.history()
        lost = list_history.check(history, self._read_lists(keys), promotion)
        self._unacknowledged.update(write.value for write in history if write.length is None)
        self._check_divergence_files(lost)
        for node, size in log_sizes.items():
            self._check_no_slot_was_copied(node, node.log()[size:])
        print(f"{sum(bool(write.value and write.length) for write in history)} writes, "
              f"{sum(write.is_on_standby for write in history)} with WAITSTANDBY, {len(lost)} in divergence files, "
              f"{self._migrations} migrations, {time.monotonic() - began:.0f} s", flush=True)

    # ---- switchovers ----

    def switch(self, _: Writers) -> None:
        """An undisturbed switchover."""
        self.home = self.standby
        self._finish_switch()

    def switch_after_partition(self, writers: Writers) -> None:
        """The home site serves during a partition, and the switchover begins while the standby site lags."""
        with self._partition():
            writers.await_progress(self.home)
        self._begin_switch()

    def switch_and_resume(self, _: Writers) -> None:
        """A partition interrupts the switchover."""
        self._begin_switch()
        with self._partition():
            pass
        wait_until("the sites are in contact again",
                   lambda: any(node.info("cluster").get("tarn_cluster_leader") for node in self.home.nodes))
        self._finish_switch()

    def switch_with_cut_at_failover(self, _: Writers) -> None:
        """A partition begins when a primary has moved, while the old site still has the votes."""
        self._begin_switch(seconds_max=0)
        self.home.primary()
        time.sleep(random.uniform(0, 0.1))
        with self._partition():
            pass

    def switch_and_turn_back(self, _: Writers) -> None:
        """The operator reverses the switchover."""
        self._begin_switch()
        self._begin_switch()

    def switch_with_crash(self, _: Writers) -> None:
        """A node crashes and restarts during the switchover. This is lossless only with a write quorum."""
        self._begin_switch()
        node = random.choice(self.cluster.running())
        node.kill()
        time.sleep(random.uniform(0, 3))
        node.site.start()

    def _begin_switch(self, seconds_max: float = 1.5) -> None:
        """Returns at a random point of the switchover."""
        node = self.home.nodes[0]
        self.home = self.standby
        wait_until("the switchover begins", lambda: node.ask("CLUSTER", "SITE", "SWITCH", self.home.name))
        time.sleep(random.uniform(0, seconds_max))

    def _finish_switch(self) -> None:
        self.home.tool("site", "switch", self.home.name, "--node", self.home.nodes[0].address, "--yes")

    @contextmanager
    def _partition(self) -> Iterator[None]:
        random.choice((self.cluster.link.cut, self.cluster.link.stall))()
        time.sleep(random.uniform(0.3, 4))
        yield
        self.cluster.link.heal()

    # ---- promotions ----

    def promote_after_cut(self, writers: Writers) -> Promotion:
        """The home site is only cut off, and accepts writes until it hears of the promotion."""
        old = self.home
        random.choice((self.cluster.link.cut, self.cluster.link.stall))()
        began = self._promote(writers)
        writers.await_progress(old)
        generation = self.home.nodes[0].info("cluster")["tarn_site_generation"]
        self.cluster.link.heal()
        wait_until("the old site is fenced",
                   lambda: all(node.info("cluster")["tarn_site_generation"] == generation for node in old.nodes))
        return Promotion(old.name, began, time.monotonic())

    def promote_after_crash(self, writers: Writers) -> Promotion:
        """The home site dies. It restarts before the link returns, and must not serve."""
        old = self.home
        self.cluster.link.cut()
        time.sleep(random.uniform(0, 0.3))
        old.kill()
        killed = time.monotonic()
        began = self._promote(writers)
        old.start()
        time.sleep(FENCE_WATCH_SECONDS)
        self.cluster.link.heal()
        return Promotion(old.name, began, killed)

    def promote_during_switch(self, writers: Writers) -> Promotion:
        """The old home site dies during a switchover. The tool may find that no promotion is needed."""
        old = self.home
        self._begin_switch()
        self.cluster.link.cut()
        old.kill()
        killed, self.home = time.monotonic(), old
        began = self._promote(writers, status=None)
        self.cluster.link.heal()
        old.start()
        return Promotion(old.name, began, killed)

    def _promote(self, writers: Writers, status: int | None = 0) -> float:
        """Promotes the standby site, and returns when that began."""
        self.home = self.standby
        time.sleep(0.5)     # Packets that were in flight arrive.
        began = time.monotonic()
        said = self.home.tool("site", "promote", "--node", random.choice(self.home.nodes).address, "--yes", status=status)
        assert "All shards accept writes" in said or "already the home site, unless" in said, said
        writers.await_progress(self.home)
        return began

    # ---- resharding ----

    @contextmanager
    def _resharding(self) -> Iterator[None]:
        """Keeps a migration running. One completes before the block, and another one after it."""
        def migrate() -> None:
            while not stopping.wait(0.2):
                for node in self.cluster.running():
                    with suppress(NodeError):
                        self._import_slots(node, completed)

        def await_migration() -> None:
            count = len(completed)
            wait_until("a migration completes", lambda: len(completed) > count)

        stopping = threading.Event()
        completed = {task["id"] for node in self.cluster.running() for task in migrations(node)}
        earlier = len(completed)
        thread = threading.Thread(target=migrate, daemon=True)
        thread.start()
        try:
            await_migration()
            yield
            await_migration()
        finally:
            stopping.set()
            thread.join()
        wait_until("the last migration ends", lambda: all(
            task["state"] in FINAL_STATES for node in self.home.nodes for task in migrations(node)))
        self._migrations = len(completed) - earlier

    @staticmethod
    def _import_slots(node: Node, completed: set[str]) -> None:
        """Makes an idle primary import the first range of the migrating slots that it lacks."""
        if node.poll("ROLE")[0] != b"master":
            return
        tasks = migrations(node)
        completed.update(task["id"] for task in tasks if task["state"] == "completed")
        if all(task["state"] in FINAL_STATES for task in tasks):
            for first, last, primary, *_ in node.poll("CLUSTER", "SLOTS"):
                if first in MIGRATING and primary[1] != node.port:
                    node.ask("CLUSTER", "MIGRATION", "IMPORT", first, min(last, MIGRATING[-1]))
                    return

    # ---- checks ----

    def _copies_are_equal(self) -> bool:
        return all(len({node.poll("DEBUG", "DIGEST") for node in self.home.shard(index) + self.standby.shard(index)}) == 1
                   for index in range(self.cluster.shards))

    def _read_lists(self, keys: list[str]) -> dict[str, list[bytes]]:
        """Returns these lists, and checks that those of the earlier steps are unchanged. TCP may still deliver a
        write long after its client has timed out."""
        def read() -> dict[str, list[bytes]]:
            with closing(node.connect(node.standalone_port)) as wire:
                return dict(zip(all_keys, wire.ask_in_turn([("LRANGE", key, 0, -1) for key in all_keys])))

        node, all_keys = self.home.nodes[0], [*self._lists, *keys]
        lists = wait_until("the lists are read", read)
        changed = [key for key, values in self._lists.items() if lists[key][:len(values)] != values
                   or not self._unacknowledged.issuperset(lists[key][len(values):])]
        assert not changed, f"older data has changed: {changed}"
        self._lists = lists
        return {key: lists[key] for key in keys}

    def _check_divergence_files(self, lost: list[Operation]) -> None:
        saved: set[bytes] = set()
        export = self.cluster.root / "diverged.aof"
        for directory in (node.directory / "divergence" for node in self.standby.nodes):
            if lost and any(directory.glob("*.log")):
                subprocess.run([os.path.join(os.path.dirname(self.cluster.server), "tarn-log"), "diverged",
                                "export-aof", directory, export], check=True, stdout=subprocess.DEVNULL)
                saved.update(re.findall(rb"<list:[^<>]+>", export.read_bytes()))
                export.unlink()
        missing = [write for write in lost if write.value not in saved]
        assert not missing, f"{len(missing)} of {len(lost)} lost writes are in no divergence file: {missing[:5]}"

    @staticmethod
    def _check_no_slot_was_copied(node: Node, log: str) -> None:
        """Replicas must catch up from the WAL alone. A repair would hide a difference between the copies."""
        copies = re.findall(r".*after receiving [1-9]\d* slot snapshot.*", log)
        assert not copies, f"{node} sent slot snapshots: {copies}"
        assert node.info("replication")["tarn_digest_slots_healed"] == "0", f"{node} repaired a replica"
