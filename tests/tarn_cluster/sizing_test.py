"""tarn-cluster plan: its estimates against a real server, its errors, and the manual's table."""

import contextlib
import io
import json
import os
import random
import re
import string
import struct
import unittest
from typing import List, Sequence, Tuple

from compat.cluster import wait_until
from compat.server import Server
from tarn_cluster.connection.link import Access, Address, Link, NodeError
from tarn_cluster.main import main
from tarn_cluster.model.effort import size_text
from tarn_cluster.subcommands.diagnostics import footprint
from tarn_cluster.subcommands.diagnostics.footprint import Key
from tarn_cluster.subcommands.diagnostics.sizing import FRAGMENTATION, MIB, OWN_BYTES

TOP = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..")
TARN_SERVER = os.environ.get("TARN_SERVER", os.path.join(TOP, "build", "test", "tarn-server"))
TOLERANCE = 0.1
BATCH = 500
SNAPSHOT_END_BYTES = 128
# How many keys, and of which kind.
DATA_SETS = (
    (8000, Key("string", 24, 16, 0, 0, False)),
    (4000, Key("string", 24, 300, 0, 0, True)),
    (200, Key("string", 24, 5000, 0, 0, False)),
    (50, Key("string", 24, 100000, 0, 0, False)),
    (2000, Key("hash", 24, 20, 10, 8, False)),
    (8, Key("hash", 24, 100, 1000, 8, False)),
    (1000, Key("list", 24, 30, 10, 0, False)),
    (8, Key("list", 24, 100, 2000, 0, False)),
    (1000, Key("set", 24, 16, 10, 0, False)),
    (8, Key("set", 24, 16, 2000, 0, False)),
    (1000, Key("zset", 24, 16, 10, 0, False)),
    (8, Key("zset", 24, 16, 2000, 0, False)),
    (300, Key("json", 24, 1000, 0, 0, False)),
    (4, Key("json", 24, 100000, 0, 0, False)),
    (100, Key("bloom", 24, 0, 100, 0, False)),
    (2, Key("bloom", 24, 0, 5000, 0, False, 0.0001)),
)


def plan(*words: str) -> Tuple[int, str]:
    """The exit code, and what the verb has printed."""
    output = io.StringIO()
    with contextlib.redirect_stdout(output), contextlib.redirect_stderr(output):
        try:
            code = main(["plan", *words])
        except SystemExit as end:
            code = end.code
    return code, output.getvalue()


def needs(words: str) -> dict:
    """The bytes of one node."""
    return json.loads(plan(*words.split(), "--json")[1])


def command_for(key: Key, tag: str, chance: random.Random) -> List[object]:
    """Writes one key, with values that do not compress. The tag puts all keys in one slot, whose table is then as
    full as those of a server with millions of keys."""
    name = b"{%s}" % tag.encode() + chance.randbytes(key.name_bytes - 3)
    if key.type == "string":
        return ["SET", name, chance.randbytes(key.value_bytes), *(["EX", 100000] if key.has_expiry else [])]
    if key.type == "json":
        def word() -> str:
            return "".join(chance.choices(string.ascii_letters, k=7))
        rows = [{word(): word(), word(): word() + word(), word(): chance.randrange(10**6)}
                for _ in range(key.value_bytes // 66)]
        return ["JSON.SET", name, "$", json.dumps(rows, separators=(",", ":"))]
    if key.type == "bloom":
        return ["BF.INSERT", name, "CAPACITY", key.elements, "ERROR", key.error_rate, "ITEMS",
                *(chance.randbytes(8) for _ in range(key.elements))]
    words = [{"hash": "HSET", "list": "RPUSH", "set": "SADD", "zset": "ZADD"}[key.type], name]
    for index in range(key.elements):
        before = {"hash": [f"f{index}".ljust(key.field_bytes, "-")], "zset": [10**12 + chance.getrandbits(36)]}
        words += [*before.get(key.type, []), chance.randbytes(key.value_bytes)]
    return words


def field(link: Link, name: str) -> int:
    """A number of INFO."""
    return int(re.search(rf"\n{name}:(\d+)", link.text("INFO"))[1])


def write(link: Link, commands: Sequence[List[object]]) -> None:
    """Runs the commands in pipelines."""
    for first in range(0, len(commands), BATCH):
        link.ask_in_turn(commands[first:first + BATCH])


def size_without_index(path: str) -> int:
    """Returns the size of a saved file. A snapshot's index is left out: it repeats a WAL offset for each slot, and
    its compressed size varies with that number by several KB, which is a tenth of the smallest data sets."""
    if path.endswith(".rdb"):
        return os.path.getsize(path)
    with open(path, "rb") as file:
        file.seek(-SNAPSHOT_END_BYTES, os.SEEK_END)
        _, _, index_offset = struct.unpack_from("<8sQQ", file.read())
    return index_offset


class Sizing(unittest.TestCase):
    """Each test is named after what it proves."""

    def expect_near(self, estimate: float, real: float, what: str) -> None:
        """The estimate is within the tolerance."""
        with self.subTest(what):
            self.assertAlmostEqual(estimate / real, 1, delta=TOLERANCE, msg=f"estimated {estimate}, found {real}")

    def test_the_estimates_are_near_what_a_server_takes(self) -> None:
        """The node is a cluster of one, since CLUSTER SLOT-STATS tells the exact memory of a slot."""
        server = Server(TARN_SERVER, ("--cluster-enabled", "yes", "--appendonly", "yes", "--workers", "1",
                                      "--auto-aof-rewrite-percentage", "0", "--cluster-node-timeout", "60000"))
        self.addCleanup(server.kill)
        link = Link(Address("127.0.0.1", server.port), Access(), 600)
        self.addCleanup(link.close)

        def has_slots() -> bool:
            with contextlib.suppress(NodeError):  # before the first election, or if it has the slots already
                link.ask("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
            return "cluster_state:ok" in link.text("CLUSTER", "INFO")

        wait_until("the node has its slots", has_slots)
        link.ask("SAVE")
        empty = {name: size_without_index(os.path.join(server.directory, name))
                 for name in ("dump.snapshot", "dump.rdb")}
        chance = random.Random(1)
        for tag, (count, key) in zip("abcdefghijklmnopqrstuvwxyz", DATA_SETS):
            slot = link.ask("CLUSTER", "KEYSLOT", tag)
            link.ask("FLUSHALL", "SYNC")
            position = field(link, "tarn_log_position")
            write(link, [command_for(key, tag, chance) for _ in range(count)])
            figures = link.ask("CLUSTER", "SLOT-STATS", "SLOTSRANGE", slot, slot)[0][1]
            self.expect_near(count * footprint.memory_bytes(key), figures[figures.index(b"memory-bytes") + 1],
                             f"memory of {key}")
            if key.type in ("string", "json"):
                self.expect_near(count * footprint.write_bytes(key), field(link, "tarn_log_position") - position,
                                 f"log of {key}")
            link.ask("SAVE")
            for name, empty_bytes in empty.items():
                with self.subTest(f"{name} of {key}"):
                    # The lengths and names that keys have in common compress.
                    real = size_without_index(os.path.join(server.directory, name)) - empty_bytes
                    self.assertTrue(0.6 < real / (count * footprint.file_bytes(key)) < 1 + TOLERANCE, real)

    def test_shards_share_the_data_and_writes_and_replicas_add_log(self) -> None:
        """Each option changes the figure that it is about."""
        base = "--keys 100M --value 300 "
        one = needs(base)
        self.assertEqual(needs("--keys 100_000_000 --value 300B"), one)
        self.assertEqual(needs(base + "--shards 4")["snapshot_bytes"] * 4, one["snapshot_bytes"])
        self.assertEqual(needs(base + "--replicas 1")["log_bytes"], one["log_bytes"] + (1 << 30))
        self.assertGreater(needs(base + "--writes 50K")["log_bytes"], one["log_bytes"])
        self.assertLess(needs(base + "--no-rdb")["disk_bytes"], one["disk_bytes"])
        self.assertGreater(needs(base + "--expiry")["snapshot_bytes"], one["snapshot_bytes"])
        self.assertIn("6 nodes", plan(*base.split(), "--shards", "3", "--replicas", "1")[1])

    def test_bad_input_is_refused_with_its_cause(self) -> None:
        """One line, and the exit code of a wrong command line."""
        for words, part in (("--keys 1M", "--value"), ("--keys many --value 1", "'many' is not a valid number"),
                            ("--keys 0,000 --value 1", "not between 1 and"),
                            ("--keys 1.5 --value 1", "not an integer"),
                            ("--keys 1,5M --value 1", "not a valid number"), ("--keys nan --value 1", "not a valid number"),
                            ("--keys 1M --value 1G", "not between 0 and 536,870,912"),
                            ("--keys 1M --value 1 --type hash", "needs --elements"),
                            ("--keys 1M --value 1 --elements 5", "needs a --type"),
                            ("--keys 1M --value 1 --field 5", "needs --type hash"),
                            ("--keys 1M --value 1 --error-rate 0.1", "needs --type bloom"),
                            ("--keys 1M --type bloom --elements 5 --error-rate 1", "not a rate between"),
                            ("--keys 1M --value 1 --shards 600 --replicas 1", "1024 nodes"),
                            ("--keys 1M --value 63 --warm 10", "--warm does not apply"),
                            ("--keys 1M --value 1M --writes 1K", "--disk-speed")):
            code, text = plan(*words.split())
            self.assertEqual((code, text.count("\n")), (64, 1), text)
            self.assertIn(part, text)

    def test_the_manual_has_what_the_command_prints(self) -> None:
        """A failure shows the text that belongs there."""
        with open(os.path.join(TOP, "docs", "monitoring.md"), encoding="utf-8") as file:
            manual = file.read()
        words, shown = re.search(r"\$ tarn-cluster plan (.*?)\n(.*?)```", manual, re.DOTALL).groups()
        self.assertEqual(shown, plan(*words.split())[1])

    def test_the_rule_for_free_memory_is_that_of_the_plan(self) -> None:
        """The manual's sentence and table follow from the plan's constants, and each setting obeys the rule."""
        with open(os.path.join(TOP, "docs", "monitoring.md"), encoding="utf-8") as file:
            manual = file.read()
        self.assertIn(f"Leave {FRAGMENTATION - 1:.0%} of `maxmemory`, plus {size_text(OWN_BYTES)}, free", manual)
        rows = re.findall(r"(?m)^\| ([\d.]+) ([MG])iB \| ([\d,]+) MiB \| `maxmemory (\d+)%`", manual)
        self.assertTrue(rows)
        for size, unit, largest, percent in rows:
            memory = float(size) * MIB * (1024 if unit == "G" else 1)
            allowed = (memory - OWN_BYTES) / FRAGMENTATION
            self.assertEqual(largest, f"{int(allowed / MIB):,}")
            self.assertLessEqual(memory * int(percent) / 100, allowed)
