"""Wrong clocks, on the servers and on the machine of the tool, destroy no data."""

import ctypes
import glob
import mmap
import os
import re
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import List
from unittest import mock

from advice import Faults, build_injector
from compat.cluster import wait_until
from compat.server import port_pick
from tarn_cluster.connection.link import Access, Address, Link
from tarn_cluster.model.node import own_row
from tarn_cluster.model.slots import slot_of
from undo_test import ANSWER_SECONDS_MAX, DATA, IN_CLUSTER, TARN_SERVER, Node, Tools

HOUR = 3600
TTL = 1800
REFUSED = 69


class ShiftedClocks(Tools):
    """The fault injector shifts the wall clock of each server."""

    def setUp(self) -> None:
        super().setUp()
        library, table = build_injector(self.folder), os.memfd_create("faults")
        self.addCleanup(os.close, table)
        os.ftruncate(table, 65536 * ctypes.sizeof(Faults))
        self.table = mmap.mmap(table, 0)
        self.popen = partial(subprocess.Popen, pass_fds=[table],
                             env={**os.environ, "LD_PRELOAD": library, "TARN_INJECTOR": str(table)})

    def start(self, *options: str, program: str = TARN_SERVER) -> Node:
        with mock.patch("subprocess.Popen", self.popen):
            return super().start(*options, program=program)

    def shift(self, node: Node, seconds: int) -> None:
        """Sets how far the node's clock is ahead."""
        Faults.from_buffer(self.table, node.address.port * ctypes.sizeof(Faults)).clock_offset_seconds = seconds

    def step(self, node: Node, seconds: int) -> None:
        """Shifts the clock of an idle primary, and waits for its note in the WAL."""
        end = node.info("tarn_undo_offset")
        self.shift(node, seconds)
        wait_until("the step is in the WAL", lambda: node.info("tarn_undo_offset") != end)

    def restart(self, node: Node, seconds: int) -> None:
        """Kills the node, and starts it with a clock that is so far ahead."""
        node.close()
        node.server.process.kill()
        node.server.process.wait()
        self.shift(node, seconds)
        with mock.patch("subprocess.Popen", self.popen):
            node.server.start()

    def fail_over_to(self, node: Node) -> None:
        """Makes the node the primary of the only shard."""
        wait_until("the node is the primary", lambda: node.ask_each([("CLUSTER", "FAILOVER")]) and self.primaries() == [node])
        self.settle()


class Clocks(ShiftedClocks):
    """Each test is named after what it proves."""

    def candidates(self, *words: str) -> List[str]:
        """The candidates with which an undo is refused."""
        return re.findall(r"(?m)^  (\S+/\S+) \(", self.tool("undo", *words, "--yes", status=REFUSED))

    def check_backup(self, *words: str) -> None:
        """A backup brings back the current data."""
        data, folder = self.data(), os.path.join(self.folder, str(len(os.listdir(self.folder))))
        self.tool("backup", folder, *words)
        self.flush()
        self.tool("restore", folder, "--yes")
        self.assertEqual(self.data(), data)

    def check_jump(self, seconds: int) -> None:
        """DATA is written under a wrong clock, which is then corrected."""
        node = self.start()
        node.ask("SET", "first", 1)
        early = self.moment()
        self.shift(node, seconds)
        node.ask("FLUSHALL")
        node.ask_each([("SET", *pair) for pair in DATA.items()])
        node.ask("SAVE")
        self.check_backup("--at", "now")
        self.shift(node, 0)
        moment = self.moment()
        node.ask("SET", "mistake", 1)
        self.check_backup("--at", "now")
        self.assertTrue(self.candidates("--to", self.candidates("--to", early)[0], "--keep-newer", "--until", moment))
        before, after = self.candidates("--to", moment)
        self.tool("undo", "--to", after, "--yes")
        self.assertEqual(node.data(), DATA)
        said = self.tool("undo", "--to", before, "--yes")
        self.assertEqual(node.data(), {b"first": b"1"})
        self.follow(said, "To take this undo back")
        self.shift(node, -2 * HOUR)
        node.ask("FLUSHALL")
        self.shift(node, 0)
        self.tool("undo", "--before", "FLUSHALL", "--yes")
        self.assertEqual(node.data(), DATA)

    def test_a_jump_ahead_beyond_the_retention(self) -> None:
        self.check_jump(5 * HOUR)

    def test_a_jump_back_beyond_the_retention(self) -> None:
        self.check_jump(-5 * HOUR)

    def test_a_slow_clock_that_was_corrected(self) -> None:
        node = self.start()
        node.ask("SET", "key", "first")
        self.step(node, -HOUR)
        node.ask("SET", "key", "good")
        time.sleep(0.02)    # The server measures a step to within a few milliseconds.
        moment = f"@{time.time():.3f}"
        time.sleep(0.02)
        node.ask("SET", "key", "bad")
        self.step(node, 0)
        node.ask("SET", "key", "later")
        later = self.moment()
        self.assertIn("is ambiguous", self.tool("backup", os.path.join(self.folder, "at"), "--at", moment, status=REFUSED))
        self.tool("undo", "--to", self.candidates("--to", moment)[-2], "--yes")
        self.assertEqual(node.data(), {b"key": b"good"})
        self.tool("undo", "--to", later, "--yes")
        self.assertEqual(node.data(), {b"key": b"later"})

    def write_under_a_slow_clock(self, node: Node) -> str:
        """Returns the true time between a good and a bad write."""
        node.ask("SET", "key", "good")
        time.sleep(0.02)    # The server measures a step to within a few milliseconds.
        moment = f"@{time.time():.3f}"
        time.sleep(0.02)
        node.ask("SET", "key", "bad")
        wait_until("the clock is saved", lambda: any(map(os.path.getsize, glob.glob(f"{node.server.directory}/clock-status"))))
        return moment

    def start_slow(self, *options: str) -> Node:
        """Starts a node whose clock has always been slow."""
        port = port_pick()
        Faults.from_buffer(self.table, port * ctypes.sizeof(Faults)).clock_offset_seconds = -TTL
        with mock.patch("compat.server.port_pick", return_value=port):
            return self.start(*options)

    def test_a_step_during_a_restart(self) -> None:
        node = self.start_slow()
        moment = self.write_under_a_slow_clock(node)
        end = int(node.info("master_repl_offset"))
        self.restart(node, 0)
        wait_until("the step is in the WAL", lambda: int(node.info("master_repl_offset")) > end)
        node.ask("SET", "key", "later")
        later = self.moment()
        self.restart(node, 0)
        self.tool("undo", "--to", self.candidates("--to", moment)[0], "--yes")
        self.assertEqual(node.data(), {b"key": b"good"})
        self.tool("undo", "--to", later, "--yes")
        self.assertEqual(node.data(), {b"key": b"later"})

    def test_a_step_during_a_restart_as_a_replica(self) -> None:
        self.tool("create", self.start_slow(*IN_CLUSTER), self.start_slow(*IN_CLUSTER), "--replicas", 1, "--yes")
        self.settle()
        former, successor = sorted(self.nodes, key=lambda node: node.info("role"))
        self.restart(successor, 0)
        self.settle()
        moment = self.write_under_a_slow_clock(former)
        self.fail_over_to(successor)
        self.restart(former, 0)
        self.settle()
        wait_until("the replica reports the step", lambda: former.info("tarn_undo_clock_step_ms"))
        good = self.candidates("--to", moment)[0]
        self.tool("diff", "--at", self.moment())
        self.fail_over_to(former)
        wait_until("the step is in the WAL", lambda: not former.info("tarn_undo_clock_step_ms"))
        self.assertIn(good, self.candidates("--to", moment))
        self.tool("undo", "--to", good, "--yes")
        self.assertEqual(self.data(), {b"key": b"good"})

    def test_a_former_primary_with_a_slow_clock(self) -> None:
        for node in (self.start(*IN_CLUSTER), self.start(*IN_CLUSTER)):
            self.shift(node, -HOUR)
        self.tool("create", *self.nodes, "--replicas", 1, "--yes")
        self.settle()
        former, successor = sorted(self.nodes, key=lambda node: node.info("role"))
        self.shift(successor, 0)
        former.ask("SET", "key", "good")
        time.sleep(0.3)     # The skew is known only to within a round trip.
        moment = f"@{time.time():.3f}"
        time.sleep(0.3)
        former.ask("SET", "key", "bad")
        self.fail_over_to(successor)
        self.tool("undo", "--to", self.candidates("--to", moment)[0], "--yes")
        self.assertEqual(self.data(), {b"key": b"good"})
        time.sleep(0.3)
        self.tool("diff", "--at", f"@{time.time():.3f}")

    def test_shards_whose_clocks_differ(self) -> None:
        self.create(2)
        self.shift(self.nodes[1], HOUR)
        self.write(dict.fromkeys(DATA, b"good"))
        time.sleep(0.5)     # The skew is known only to within a round trip.
        moment = self.moment()
        time.sleep(0.5)
        self.write(dict.fromkeys(DATA, b"bad"))
        self.check_backup("--at", "now")
        self.assertIn("is ambiguous", self.tool("undo", "--before", "FLUSHALL", "--yes", status=REFUSED))
        said = self.tool("undo", "--to", self.candidates("--to", moment)[0], "--yes")
        self.assertEqual(self.data(), dict.fromkeys(DATA, b"good"))
        self.follow(said, "To take this undo back")
        self.assertEqual(self.data(), dict.fromkeys(DATA, b"bad"))

    def test_now_splits_no_cross_shard_transaction(self) -> None:
        ports = [port_pick() for _ in range(3)]
        self.tool("create", *(self.start(*IN_CLUSTER, "--cluster-standalone-port", str(port)) for port in ports),
                  "--replicas", 0, "--yes")
        self.settle()
        self.shift(self.nodes[1], HOUR)
        groups = list(zip(*([key for key in DATA if slot_of(key) in slots][:8]
                            for slots in (set(own_row(node).slots) for node in self.nodes))))
        self.write({key: b"" for keys in groups for key in keys})
        stop = threading.Event()

        def write(index: int) -> None:
            client = Link(Address("127.0.0.1", ports[index % 3]), Access(), ANSWER_SECONDS_MAX)
            self.addCleanup(client.close)
            appends = [("APPEND", key, "x") for key in groups[index % len(groups)]]
            while not stop.is_set():
                client.ask_in_turn([("MULTI",), *appends, ("EXEC",)] * 20)

        def check_data() -> None:
            data = self.data()
            for keys in groups:
                self.assertEqual([len(data[key]) for key in keys], [len(data[keys[0]])] * 3)

        folders = [os.path.join(self.folder, f"backup{i}") for i in range(4)]
        with ThreadPoolExecutor(12) as threads:
            writers = threads.map(write, range(12))
            try:
                said = [self.tool("backup", folder, *["--at", "now"] * (folder == folders[0])) for folder in folders]
                said.append(self.tool("undo", "--to", "now", "--match", "absent", "--yes"))
            finally:
                stop.set()
            list(writers)
        for folder in folders:
            self.tool("restore", folder, "--replace", "--yes")
            check_data()
        said.append(self.tool("undo", "--to", re.findall(r"back: .*--to (\S+)", said[-1])[0], "--yes"))
        check_data()
        self.assertNotIn("may split", "".join(said))

    def test_a_command_with_a_wrong_timestamp_rolls_no_other_shard_back(self) -> None:
        for node in (self.start(*IN_CLUSTER), self.start(*IN_CLUSTER)):
            self.shift(node, -200)
        self.tool("create", *self.nodes, "--replicas", 0, "--yes")
        self.settle()
        for node in self.nodes:
            self.shift(node, 0)
        self.write(DATA)
        self.shift(self.nodes[0], -100)
        self.nodes[0].ask("FLUSHALL")
        self.shift(self.nodes[0], 0)
        self.assertIn("--shard", self.tool("undo", "--before", "FLUSHALL", "--yes", status=REFUSED))
        self.tool("undo", "--before", "FLUSHALL", "--shard", self.nodes[0], "--yes")
        self.assertEqual(self.data(), DATA)

    def test_the_tools_run_on_a_machine_that_is_ahead(self) -> None:
        node = self.start()
        self.shift(node, -HOUR)
        node.ask("SET", "session", 1, "EX", TTL)
        self.check_backup()
        self.check_backup("--at", "now")
        file, programs = os.path.join(self.folder, "now.rdb"), os.path.dirname(TARN_SERVER)
        subprocess.run([f"{programs}/tarn-log", "export", node.server.directory, file], check=True, capture_output=True)
        self.assertRegex(subprocess.check_output([f"{programs}/tarn-snapshot", "import", file, f"{file}.snapshot"], text=True),
                         r"\b1 keys")
        self.assertIn("synchronize the clocks", self.tool("restore", os.path.join(self.folder, "1"), "--server", TARN_SERVER,
                                                          "--yes", status=1))
        node.ask("EXPIRE", "session", 2 * HOUR)
        self.tool("backup", folder := os.path.join(self.folder, "lasting"))
        self.flush()
        self.tool("restore", folder, "--server", TARN_SERVER, "--yes")
        self.assertEqual(node.data(), {b"session": b"1"})

    def test_a_rollback_to_before_a_corrupt_record(self) -> None:
        node = self.start("--appendfsync", "always")
        node.ask("SET", "first", 1)
        moment = self.moment()
        for value in ("intact", "corrupt", os.urandom(1 << 20)):
            node.ask("SET", "later", value)
        with open(min(glob.glob(f"{node.server.directory}/log/0*.log")), "r+b") as segment:
            segment.seek(segment.read(4096).index(b"corrupt"))
            segment.write(b"?")
        self.tool("undo", "--to", moment, "--yes")
        self.assertEqual(node.data(), {b"first": b"1"})

    def test_a_replica_that_is_ahead_keeps_what_it_syncs_and_loads(self) -> None:
        primary, replica = self.start(), self.start()
        self.shift(replica, HOUR)
        primary.ask_in_turn([("SET", "key", 1, "EX", TTL), ("HSETEX", "hash", "EX", TTL, "FIELDS", 1, "field", 1)])
        replica.ask("REPLICAOF", *primary.address)
        wait_until("the replica is in sync", lambda: replica.info("master_link_status") == "up")
        replica.ask_in_turn([("EXISTS", "key", "hash"), ("DEBUG", "RELOAD")])
        self.shift(replica, 0)
        self.assertEqual(replica.ask("EXISTS", "key", "hash"), 2)

    def test_cross_shard_commands_use_the_clocks_of_the_primaries(self) -> None:
        ports = [port_pick() for _ in range(3)]
        self.tool("create", *(self.start(*IN_CLUSTER, "--cluster-standalone-port", str(port)) for port in ports),
                  "--replicas", 0, "--yes")
        self.settle()
        client = Link(Address("127.0.0.1", ports[0]), Access(), ANSWER_SECONDS_MAX)
        self.addCleanup(client.close)
        own, one, other = (next(f"{{{i}}}" for i in range(100) if slot_of(b"%d" % i) in slots)
                           for slots in (own_row(node).slots for node in self.nodes))
        for seconds, two in ((HOUR, other), (-HOUR, other), (HOUR, own), (-HOUR, own)):
            self.flush()
            self.shift(self.nodes[0], seconds)
            client.ask_in_turn([("SADD", one, 1), ("EXPIRE", one, TTL), ("SADD", two, 2), ("EXPIRE", two, TTL)])
            self.assertCountEqual(client.ask("SUNION", one, two), [b"1", b"2"])
            self.assertEqual(client.ask("MSETNX", one, 1, two + "new", 1), 0)
            self.assertEqual(client.ask("MSETEX", 2, one, 1, two + "new", 1, "NX", "EX", TTL), 0)
            client.ask("MSETEX", 2, one + "ex", 1, two + "ex", 1, "EX", TTL)
            self.assertEqual(client.ask("EXISTS", one, two, one + "ex", two + "ex"), 4)
            client.ask("HSETEX", one + "hash", "EX", TTL, "FIELDS", 1, "old", 1)
            began_ms = self.nodes[1].now_ms()
            client.ask_together([("SET", one + "text", 1, "EX", TTL), ("XADD", one + "stream", "*", "field", 1),
                                 ("HSETEX", one + "hash", "EX", TTL, "FIELDS", 1, "new", 1),
                                 *(("COPY", one + name, two + name) for name in ("text", "stream", "hash"))])
            self.assertEqual(client.ask("HLEN", one + "hash"), 2)
            for time_ms in (client.ask("PEXPIRETIME", one + "text") - TTL * 1000,
                            client.ask("HPEXPIRETIME", one + "hash", "FIELDS", 1, "new")[0] - TTL * 1000,
                            int(client.ask("XRANGE", one + "stream", "-", "+")[0][0].split(b"-")[0])):
                self.assertAlmostEqual(time_ms, began_ms, delta=TTL * 1000)
