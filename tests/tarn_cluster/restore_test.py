"""The fast way of `tarn-cluster restore`: many batches, keys that exist, bad files, moves and failovers."""

import os
import struct
import subprocess
import threading
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Callable, Dict, Iterator, Optional, Sequence
from unittest import mock

from compat.cluster import wait_until
from tarn_cluster.connection.resp import Connection
from tarn_cluster.model.node import own_row, read_libraries
from tarn_cluster.subcommands.restore.rdb_batches import Batch, BatchReader
from undo_test import DATA, TARN_SERVER, Tools

# Enough for several batches. Names and values look like RESP.
MANY = {b"many\r\n$%d" % i: b"\r\n+OK\r\n%050d" % i for i in range(6000)}
LIBRARY = b"#!lua name=a\nredis.register_function('f',function()return 7 end)"
EXPIRED = b"\xfc" + struct.pack("<q", 1000) + b"\x00\x05key:1\x03old"
EMPTY_SET = b"\x02\x05empty\x00"
ABSENT_DATABASE = b"\xfe\x3f\x00\x01a\x01b"
INCOMPLETE, REFUSED = 1, 69


def rdb_string(text: bytes) -> bytes:
    """A string in the form of RDB files."""
    return b"\x80" + struct.pack(">I", len(text)) + text


def rdb_file(strings: Dict[bytes, bytes], more: bytes = b"") -> bytes:
    """An RDB file without a checksum."""
    keys = b"".join(b"\x00" + rdb_string(key) + rdb_string(value) for key, value in strings.items())
    return b"REDIS0010" + keys + more + b"\xff" + bytes(8)


@contextmanager
def before_the_first_batch(event: Callable[[], None]) -> Iterator[None]:
    """The event happens when the tool has grouped the slots by their owners."""
    take, events, lock = BatchReader.take, [event], threading.Lock()

    def take_later(reader: BatchReader) -> Optional[Batch]:
        with lock:
            if events:
                events.pop()()
        return take(reader)
    with mock.patch.object(BatchReader, "take", take_later):
        yield
    assert not events


class Restoring(Tools):
    """Each test takes its cluster through several cases."""

    def restore(self, content: bytes, *words: str, status: int = 0) -> str:
        """Restores one RDB file, and returns what the tool prints."""
        path = Path(self.folder, "dump.rdb")
        path.write_bytes(content)
        return self.tool("restore", path, "--yes", *words, status=status)

    def test_alternating_databases_share_batches(self) -> None:
        path = Path(self.folder, "dump.rdb")
        path.write_bytes(rdb_file({}, b"".join(b"\xfe\x80" + struct.pack(">I", database) + b"\x00\x01k\x01v"
                                               for database in [0, 1] * 50 + [256, 0])))
        output = subprocess.check_output([Path(TARN_SERVER).with_name("tarn-snapshot"), "batches", path, "--set"],
                                         input=b"0\n" * 16384)
        headers = [line.split() for line in output.splitlines() if line.startswith(b"keys ")]
        self.assertCountEqual([(int(words[1]), int(words[4])) for words in headers], [(0, 50), (1, 50), (256, 1), (0, 1)])

    def test_keys_are_restored_kept_or_refused_and_the_output_is_short(self) -> None:
        self.create(1)
        node = self.nodes[0]
        self.assertIn("to the end of the file", self.restore(rdb_file(MANY)[:-20], status=REFUSED))
        self.assertIn("Unexpected EOF reading RDB file", self.restore(
            rdb_file(MANY)[:-20], "--server", "redis-server", status=REFUSED))
        self.assertEqual(self.data(), DATA)

        said = self.restore(rdb_file(MANY, EXPIRED + EMPTY_SET + b"\xf5" + rdb_string(LIBRARY) + ABSENT_DATABASE),
                            "--replace", status=INCOMPLETE)
        self.assertRegex(said, "6,000 keys restored.*\n1 key of database 63 ")
        self.assertEqual(self.data(), {**DATA, **MANY})
        self.assertEqual(node.ask("FCALL", "f", 0), 7)

        again = rdb_file({**MANY, b"key:1": b"other", b"new": b"1"})
        self.assertRegex(self.restore(again),
                         r"\n1 key restored.*\nKept 6,001 keys that already existed.*\n(    .*\n){20}    and 5,981 more")
        self.assertEqual(node.ask("GET", "key:1"), b"1")
        self.assertEqual(self.restore(rdb_file(DATA), "--list-kept").count("\n    key:"), len(DATA))

        self.assertNotIn("Warning", said)
        node.ask("CONFIG", "SET", "maxmemory", int(node.info("used_memory")) + 4_000_000, "maxmemory-policy", "allkeys-lru")
        self.assertIn(" evicted ", self.restore(rdb_file({b"large:%d" % i: os.urandom(4000) for i in range(3000)}),
                                                status=INCOMPLETE))
        node.ask("CONFIG", "SET", "maxmemory", 1, "maxmemory-policy", "noeviction")
        with mock.patch("tarn_cluster.subcommands.restore.restore_by_batches.PATIENCE_SECONDS", 0):
            self.assertIn("did not accept 1 key: OOM", self.restore(rdb_file({b"full": b"1"}), status=REFUSED))
        node.ask("ACL", "SETUSER", "default", "resetkeys", "~key:*")
        self.assertIn("rejected the key secret: NOPERM", self.restore(rdb_file({b"secret": b"1"}), status=REFUSED))

    def test_strings_of_one_slot_share_commands_and_a_key_written_meanwhile_stays(self) -> None:
        self.create(1)
        node = self.nodes[0]
        tagged = {b"{a}%d" % i: b"%d" % i for i in range(300)}
        expiry_ms = 4_000_000_000_123
        expiring = b"".join(b"\xfc" + struct.pack("<q", expiry_ms) + b"\x00" + rdb_string(key) + b"\x03old"
                            for key in (b"{a}x", b"{a}y"))
        node.ask("FLUSHALL")
        with before_the_first_batch(lambda: node.ask("MSET", "{a}299", "new", "{a}x", "new")):
            self.assertRegex(self.restore(rdb_file(tagged, expiring)), r"\n300 keys restored.*\nKept 2 keys")
        self.assertEqual(self.data(), {**tagged, b"{a}299": b"new", b"{a}x": b"new", b"{a}y": b"old"})
        self.assertEqual(node.ask("PEXPIRETIME", "{a}y"), expiry_ms)
        # Three runs of up to 128 keys, and then each of the last run's 44 keys.
        self.assertIn("cmdstat_msetnx:calls=47,", node.text("INFO", "commandstats"))

        node.ask("ACL", "SETUSER", "default", "-mset")
        self.assertIn("302 keys restored", self.restore(rdb_file(tagged, expiring), "--replace"))
        self.assertEqual(node.ask("GET", "{a}299"), b"299")

    def test_a_restore_follows_a_move_and_a_failover(self) -> None:
        self.create(4, replicas=1)
        first, second = self.primaries()
        heir = next(node for node in self.nodes if node.info("master_port") == str(first.address.port))

        def move_and_fail_over() -> None:
            slots = own_row(first).slots[:200]
            second.ask("CLUSTER", "MIGRATION", "IMPORT", slots[0], slots[-1])
            wait_until("the slots have moved", lambda: set(slots) <= set(own_row(second).slots))
            self.settle()
            heir.ask("CLUSTER", "FAILOVER")
            wait_until("the replica has taken over", lambda: heir.info("role") == "master")
            self.settle()
        with before_the_first_batch(move_and_fail_over):
            self.assertRegex(self.restore(rdb_file(MANY), status=INCOMPLETE), "6,000 keys restored.*\nWarning: .* was replaced")
        self.assertEqual(self.data(), {**DATA, **MANY})

    def test_functions_and_databases_wait_for_a_primary_that_does_not_answer(self) -> None:
        self.create(1)
        send, failing = Connection.send, [("FUNCTION", "RESTORE"), ("SELECT", 63)]

        def fail_once(connection: Connection, commands: Sequence[Any]) -> None:
            if commands and commands[-1][:2] in failing:
                failing.remove(commands[-1][:2])
                raise TimeoutError
            send(connection, commands)
        with mock.patch.object(Connection, "send", fail_once):
            self.restore(rdb_file({}, b"\xf5" + rdb_string(LIBRARY) + ABSENT_DATABASE), status=INCOMPLETE)
        self.assertEqual((failing, self.nodes[0].ask("FCALL", "f", 0)), ([], 7))

    def test_each_library_is_restored_kept_or_reported(self) -> None:
        node = self.start()
        long = LIBRARY.replace(b"=a", b"=long").replace(b"'f'", b"'g'") + b"\n-- server.call" * 2000

        def libraries(*codes: bytes) -> bytes:
            return rdb_file({}, b"".join(b"\xf5" + rdb_string(code) for code in codes))
        for method in (), ("--server", TARN_SERVER), ("--server", "redis-server"):
            node.ask_in_turn([("FUNCTION", "FLUSH"), ("FUNCTION", "LOAD", LIBRARY.replace(b"7", b"8"))])
            self.assertRegex(self.restore(libraries(LIBRARY, long), *method), "Kept .* 'a' has different code")
            self.assertEqual((node.ask("FCALL", "f", 0), read_libraries(node)[b"long"]), (8, long))
        for code, text in ((b"#!lua name=b\nabsent()", "'b' is missing: .*absent"),
                           (LIBRARY.replace(b"=a", b"=b"), "'b' is missing: .*f already exists")):
            for method in (), ("--server", TARN_SERVER):
                self.assertRegex(self.restore(libraries(code), "--replace", *method, status=INCOMPLETE), text)
        valkey = libraries(LIBRARY.replace(b"7", b"server.call('ECHO', 'runs')"))
        self.restore(valkey, "--replace")
        self.assertEqual(node.ask("FCALL", "f", 0), b"runs")
        redis = self.start(program="redis-server")
        self.assertIn("'a' uses server.call", self.restore(valkey, "--node", str(redis), status=INCOMPLETE))

    def test_libraries_need_only_function_restore_and_may_exchange_functions(self) -> None:
        node = self.start()
        node.ask("ACL", "SETUSER", "default", "-function", "+function|restore")

        def libraries(**functions: str) -> bytes:
            return rdb_file({}, b"".join(b"\xf5" + rdb_string(
                f"#!lua name={name}\nredis.register_function('{function}',function()return'{name}'end)".encode())
                for name, function in functions.items()))
        self.assertIn("not compared", self.restore(libraries(a="f")))
        self.assertIn("were kept", self.restore(libraries(a="f", b="g")))
        self.assertEqual(node.ask("FCALL", "g", 0), b"b")
        self.restore(libraries(a="g", b="f"), "--replace")
        self.assertEqual(node.ask("FCALL", "g", 0), b"a")
        self.assertIn("'c' is missing", self.restore(libraries(c="f"), status=INCOMPLETE))

    def test_the_libraries_of_all_shards_are_restored(self) -> None:
        self.create(2)
        for node, code in zip(self.nodes, (LIBRARY, LIBRARY.replace(b"=a", b"=b").replace(b"'f'", b"'g'"))):
            node.ask("FUNCTION", "LOAD", code)
        target = self.start()
        self.tool("backup", f"{self.folder}/first")
        self.tool("restore", f"{self.folder}/first", "--yes", "--node", target)
        self.assertCountEqual(read_libraries(target), (b"a", b"b"))
        self.nodes[1].ask("FUNCTION", "LOAD", LIBRARY.replace(b"7", b"8"))
        self.tool("backup", f"{self.folder}/second")
        self.assertIn("'a' has different code in another file",
                      self.tool("restore", f"{self.folder}/second", "--yes", "--node", target, status=INCOMPLETE))

    def test_tarn_snapshot_names_wrong_input(self) -> None:
        program = os.path.join(os.path.dirname(TARN_SERVER), "tarn-snapshot")
        for words, groups, code, part in (([self.folder], "0\n16384\n", 65, "line 2 of the input"),
                                          ([self.folder], "0\r\n" * 16384, 74, "Is a directory"),
                                          ([f"{self.folder}/none", "--count"], "", 66, "No such file"),
                                          ([self.folder, "--other"], "", 64, "usage:")):
            done = subprocess.run([program, "batches", *words], input=groups, capture_output=True, text=True, check=False)
            self.assertEqual((done.returncode, done.stdout), (code, ""))
            self.assertIn(part, done.stderr)
