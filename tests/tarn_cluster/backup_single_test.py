"""Backups of single servers and of released versions, and the checks that `restore` makes before it writes."""

import hashlib
import json
import os
import re
import shlex
import shutil
import subprocess
from itertools import product
from pathlib import Path

from compat.cluster import wait_until
from compat.server import REDIS_SERVER
from restore_test import LIBRARY, MANY, REFUSED, rdb_file, rdb_string
from tarn_cluster.model.slots import slot_of
from undo_test import DATA, TARN_SERVER, TOP, Node, Tools

EXPIRY_MS = 4_000_000_000_123
# An integer set whose members are out of order. Its lengths are right, and redis-server loads it.
UNSORTED_SET = b"\x0b\x03bad" + rdb_string(b"\x02\0\0\0\x02\0\0\0\x09\0\x01\0")


class SingleServers(Tools):
    """The tool uses the server that was started last."""

    def use(self, *options: str, program: str = TARN_SERVER) -> Node:
        self.nodes.clear()
        return self.start("--repl-diskless-sync-delay", "0", *options, program=program)

    def released_backup(self, *files: bytes) -> str:
        """Writes a backup with only the fields that all released versions write."""
        rows = []
        for number, content in enumerate(files, 1):
            Path(self.folder, f"shard-{number}.rdb").write_bytes(content)
            rows.append({"file": f"shard-{number}.rdb", "bytes": len(content), "slots": "0-16383", "keys_about": 1,
                         "sha256": hashlib.sha256(content).hexdigest(), "version": "Tarn 0.1.0"})
        Path(self.folder, "cluster.json").write_text(json.dumps({"format": 1, "started": "then", "shards": rows}), "ascii")
        return self.folder

    def json_record(self) -> bytes:
        """Returns the RDB record of a JSON key."""
        node = self.use()
        node.ask("JSON.SET", "doc", "$", "[1]")
        payload: bytes = node.ask("DUMP", "doc")
        return payload[:1] + b"\x03doc" + payload[1:-10]

    @staticmethod
    def await_sync(replica: Node, keys: int) -> None:
        wait_until("the replica has synced", lambda: replica.info("master_link_status") == "up" and len(replica.data()) == keys)

    @staticmethod
    def crash(node: Node, loses_files: bool = False) -> None:
        """Kills the server, and starts it again."""
        node.server.process.kill()
        node.server.process.wait()
        node.close()
        if loses_files:
            node.server.remove()
            os.mkdir(node.server.directory)
        node.server.start()

    def restore_rescued(self, status: int = 0) -> None:
        """Runs the commands that `check` prints for the only rescue snapshot."""
        said = self.tool("check", status=status)
        self.assertIn("restarted empty or REPLICAOF named an unrelated server", said)
        self.assertNotIn("failover", said)
        (export, restore), = re.findall("tarn-snapshot (.*) && tarn-cluster (.*)", said)
        subprocess.run([Path(TARN_SERVER).resolve().with_name("tarn-snapshot"), *shlex.split(export)], cwd=self.folder,
                       check=True, capture_output=True)
        verb, rdb, *options = shlex.split(restore)
        self.tool(verb, Path(self.folder, rdb), *options, "--yes")

    def test_a_persistent_replica_keeps_a_copy_when_its_primary_restarts_empty(self) -> None:
        for program in TARN_SERVER, REDIS_SERVER:
            with self.subTest(program):
                primary = self.use("--appendonly", "no", program=program)
                primary.ask_in_turn([("SET", *pair) for pair in DATA.items()])
                follows = ("--replicaof", "127.0.0.1", str(primary.server.port))
                replica, cache = self.start(*follows), self.start(*follows, "--appendonly", "no")
                for node in replica, cache:
                    self.await_sync(node, len(DATA))
                self.crash(replica)     # The sync after a restart is no loss.
                self.await_sync(replica, len(DATA))
                self.crash(primary, loses_files=True)
                for node in replica, cache:
                    self.await_sync(node, 0)
                self.assertEqual([node.info("tarn_rescue_snapshots") for node in (replica, cache)], ["1", "0"])
                self.assertIn("may have restarted empty", replica.server.log_tail(100))
                self.crash(replica)
                self.await_sync(replica, 0)
                self.restore_rescued(status=1)      # The servers differ in appendonly.
                self.assertEqual(primary.data(), DATA)

    def test_a_mistaken_replicaof_keeps_a_copy(self) -> None:
        for program, options in product((TARN_SERVER, REDIS_SERVER), ((), ("--appendonly", "no", "--save", "3600 1"))):
            with self.subTest((program, options)):
                other, node = self.use(program=program), self.use(*options)
                other.ask("SET", "other", 1)
                node.ask_in_turn([("SET", *pair) for pair in DATA.items()])
                node.ask("REPLICAOF", *other.address)
                self.await_sync(node, 1)
                node.ask_in_turn([("REPLICAOF", "NO", "ONE"), ("FLUSHALL",)])
                self.restore_rescued()
                self.assertEqual(node.data(), DATA)

    def test_repeated_losses_keep_at_most_64_copies(self) -> None:
        other, node = self.use(), self.use()
        earlier = [Path(node.server.directory, f"rescue-{time:020}-{1:020}-00000000.snapshot") for time in range(64)]
        for path in earlier:
            path.write_bytes(b"TARNSNAP")
        node.ask_in_turn([("SET", "key", 1), ("REPLICAOF", *other.address)])
        self.await_sync(node, 0)
        self.assertEqual(node.info("tarn_rescue_snapshots"), "64")
        self.assertEqual([path for path in earlier if not path.exists()], [earlier[1]])

    def test_data_goes_from_redis_to_tarn_to_redis_to_a_cluster(self) -> None:
        self.use(program=REDIS_SERVER).ask_in_turn([
            *(("SET", *pair) for pair in DATA.items()), ("FUNCTION", "LOAD", LIBRARY), ("SELECT", 9),
            ("HSET", "hash", "a", 1), ("PEXPIREAT", "hash", EXPIRY_MS), ("ACL", "SETUSER", "app", "on", ">secret")])
        for number, program in enumerate((TARN_SERVER, REDIS_SERVER)):
            backup = Path(self.folder, str(number))
            self.assertIn(f" from {self.nodes[0]} to ", self.tool("backup", backup))
            node = self.use(program=program)
            self.assertIn("201 keys restored", self.tool("restore", backup, "--yes", "--with-config"))
            self.assertEqual(node.data(), DATA)
            self.assertEqual(node.ask_each([("FCALL", "f", 0), ("SELECT", 9), ("PEXPIRETIME", "hash"),
                                            ("AUTH", "app", "secret")]), [7, b"OK", EXPIRY_MS, b"OK"])
        self.tool("backup", Path(self.folder, "last"))
        self.nodes.clear()
        self.create(2)
        self.flush()
        self.assertIn("201 keys restored", self.tool("restore", Path(self.folder, "last"), "--yes"))
        self.assertEqual(self.data(), DATA)

    def test_only_the_selected_slots_are_restored(self) -> None:
        self.use().ask_in_turn([*(("SET", *pair) for pair in DATA.items()), ("FUNCTION", "LOAD", LIBRARY)])
        backup = Path(self.folder, "backup")
        self.tool("backup", backup)
        wanted = {key: value for key, value in DATA.items() if 100 <= slot_of(key) <= 8000}
        for words in ([], ["--server", TARN_SERVER]):
            node = self.use()
            self.assertIn(f"{len(wanted)} keys restored", self.tool("restore", backup, "--slots", "100-8000", "--yes", *words))
            self.assertEqual((node.data(), node.ask("FUNCTION", "LIST")), (wanted, []))

    def test_a_replica_can_be_backed_up_but_not_restored_into(self) -> None:
        primary = self.use()
        primary.ask("SET", "a", 1)
        replica = self.use("--replicaof", "127.0.0.1", str(primary.address.port))
        wait_until("the replica is in sync", lambda: replica.info("master_link_status") == "up")
        backup = Path(self.folder, "backup")
        self.tool("backup", backup)
        self.assertIn(f"specify its primary, {primary}", self.tool("restore", backup, "--yes", status=REFUSED))
        self.assertIn("existed in the server:\n    a\n", self.tool("restore", backup, "--yes", "--node", primary))

    def test_nothing_is_written_if_the_last_record_cannot_be_decoded(self) -> None:
        document = self.json_record()
        tarn, redis = self.use("--proto-max-bulk-len", "1mb"), self.use(program=REDIS_SERVER)
        large = b"\x00\x05large" + rdb_string(os.urandom(2 << 20))
        for node, record, words, reason in (
                (tarn, UNSORTED_SET, [], "key bad in database 0: the value is corrupt"),
                (tarn, UNSORTED_SET, ["--server", REDIS_SERVER], "cannot decode the key bad"),
                (tarn, document, ["--server", REDIS_SERVER], "cannot load"),
                (tarn, document, ["--server", REDIS_SERVER, "--dry-run"], "cannot load"),
                (tarn, large, [], "raise proto-max-bulk-len"),
                (redis, document, [], "cannot decode the key doc.*may lack this data type")):
            backup = self.released_backup(rdb_file(DATA), rdb_file(MANY, record))
            self.assertRegex(self.tool("restore", backup, "--yes", "--node", node, *words, status=REFUSED),
                             f"(?s){reason}.*Nothing was restored")
            self.assertEqual(node.ask("DBSIZE"), 0)

    def test_a_tree_that_was_built_in_place_restores_a_released_backup(self) -> None:
        backup = self.released_backup(rdb_file(DATA), rdb_file({}, self.json_record()))
        node, tree = self.use(), Path(self.folder, "tree")
        self.assertIn("has no users or overrides", self.tool("restore", backup, "--with-config", "--yes", status=REFUSED))
        shutil.copytree(Path(TOP, "utils/tarn_cluster"), tree / "utils/tarn_cluster")
        shutil.copy(Path(TOP, "utils/tarn-cluster"), tree / "utils")
        (tree / "tarn-snapshot").symlink_to(Path(TARN_SERVER).resolve().with_name("tarn-snapshot"))
        said = subprocess.check_output([tree / "utils/tarn-cluster", "restore", backup, "--yes", "--node", str(node)],
                                       env={"PATH": self.folder}, text=True)
        self.assertIn("201 keys restored", said)
        self.assertEqual((node.ask("DBSIZE"), node.ask("JSON.GET", "doc")), (201, b"[1]"))
