"""JSON documents, Bloom filters and search indexes on their way in and out: stored versions, files, the stream to a
replica, the check before a move, undo and restore, and what clients ask first."""

import os
import struct
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from typing import Any, List, Sequence, Union
from unittest import mock

from compat.cluster import wait_until
from compat.server import REDIS_SERVER
from foreign_data_test import server_log
from restore_test import rdb_file, rdb_string
from tarn_cluster.connection.link import Access, Link, NodeError, Word
from tarn_cluster.connection.resp import encode
from tarn_cluster.connection.wire import Wire
from tarn_cluster.move_from_redis.fingerprint import read_fingerprints
from tarn_cluster.move_from_redis.source_types import check_types
from undo_test import IN_CLUSTER, TARN_SERVER, TOP, Node, Tools

SCHEMA = ("PREFIX", 1, "doc:", "SCHEMA", "n", "NUMERIC")
DEPTH_MAX = 128
CBOR_TEXTS = {
    "a2616201616182f4f5": '{"b":1,"a":[false,true]}', "8380a0f6": "[[],{},null]", "07": "7",
    "841818201bffffffffffffffff3b7fffffffffffffff": "[24,-1,18446744073709551615,-9223372036854775808]",
    "66225c0a00c3bc": r'"\"\\\n\u0000ü"',
    "85f93c00f98000fa3dcccccdfb3ff199999999999af97c00": "[1.0,-0.0,0.10000000149011612,1.1,null]",
    "84d8404200ffd84842ff7fd845420180d84d420180": "[[0,255],[-1,127],[32769],[-32767]]",
    "83d84644ffffffffd84e44ffffffffd84040": "[[4294967295],[-1],[]]",
    "82d84748" + "ff" * 8 + "d84f48" + "ff" * 8: "[[18446744073709551615],[-1]]",
    "d85446662e00c10100": "[0.1,-2.5,6e-8]", "da0001000042cd3d": "[0.1]",
    "d85548cdcccc3d0100803f": "[0.1,1.0000001]", "d856489a9999999999b93f": "[0.1]",
    "81" * DEPTH_MAX + "01": "[" * DEPTH_MAX + "1" + "]" * DEPTH_MAX}
WRONG_CBOR = ("", "8201", "0101", "a10101", "a18001", "61ff", "6261", "4101", "9f01ff", "f7", "c001", "d8554100",
              "3b" + "ff" * 8, "9b" + "ff" * 8, "7b" + "ff" * 8, "81" * DEPTH_MAX + "80", "81" * 10000 + "01")
CHANGES: Sequence[Sequence[Word]] = (
    ("JSON.SET", "doc", "$", '{"n":1,"list":[1,2,3],"it\'s \\"odd\\"":{"s":"a"},"on":true}'),
    ("JSON.NUMINCRBY", "doc", "$.n", "0.5"), ("JSON.ARRINSERT", "doc", "$.list", 1, '"x"', "{}"),
    ("JSON.ARRTRIM", "doc", "$.list", 1, 3), ("JSON.ARRPOP", "doc", ".list"), ("JSON.STRAPPEND", "doc", "$..s", '"b"'),
    ("JSON.MERGE", "doc", "$", '{"on":null,"new":[null]}'), ("JSON.SET", "large", "$", str(list(range(5000)))),
    ("JSON.DEL", "large", "$[7]"), ("BF.RESERVE", "filter", "0.001", 10), ("BF.MADD", "filter", *range(40)),
    ("BF.INSERT", "seeded", "CAPACITY", 10, "SEED", "s" * 32, "ITEMS", *range(40)))


def stored_json(version: int, *items: Union[int, float, bytes]) -> bytes:
    """The body of a module value "ReJSON-RL"."""
    return b"\x81" + struct.pack(">Q", 0x45e25238df912c00 + version) + b"".join(
        b"\x05" + rdb_string(item) if isinstance(item, bytes) else
        b"\x02\x81" + struct.pack(">q", item) if isinstance(item, int) else b"\x04" + struct.pack("<d", item)
        for item in items) + b"\x00"


def dumped(body: bytes) -> bytes:
    """The payload for RESTORE of a module value, with the CRC-64 of Redis."""
    payload, crc = b"\x07" + body + b"\x0a\x00", 0
    for byte in payload:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x95ac9329ac4bc9b5 * (crc & 1)
    return payload + struct.pack("<Q", crc)


def dumps_of(node: Node) -> List[Any]:
    """All keys with their payloads."""
    return [(key, node.ask("DUMP", key)) for key in sorted(node.ask("KEYS", "*"))]


class ModuleTypes(Tools):
    """Each test is named after what it proves."""

    def start_with(self, name: str, content: bytes) -> Node:
        """Starts a server in a folder that has only this file of Redis."""
        folder = Path(self.folder, str(len(self.nodes)))
        folder.mkdir()
        (folder / name).write_bytes(content)
        return self.start("--dir", str(folder), "--appendonly", "yes" if name.endswith(".aof") else "no")

    def test_each_stored_version_of_json_is_read_and_version_3_is_written(self) -> None:
        texts = {stored_json(4, bytes.fromhex(cbor)): text for cbor, text in CBOR_TEXTS.items()}
        texts[stored_json(0, 0x20, 2, 0x80, b"z", 0x40, 5, 1, 0x10, b"1", 0x10, b"0", 8, -5, 4, 2.0,
                          0x80, b"a\t", 2, b"12")] = r'{"z":[null,true,false,-5,2.0],"a\t":"12"}'
        for body in (stored_json(2, b"[1]", 0), stored_json(2, b"[1]", 1, b"index", b"$"), stored_json(3, b"[ 1 ]")):
            texts[body] = "[1]"
        node = self.start_with("dump.rdb", rdb_file({}, b"".join(b"\x07" + rdb_string(body) + body for body in texts)))
        for body, text in texts.items():
            node.ask("RESTORE", "doc", 0, dumped(body), "REPLACE")
            self.assertEqual([node.text("JSON.GET", key) for key in (body, b"doc")], [text, text])
            self.assertEqual(node.ask("DUMP", "doc")[1:10], stored_json(3)[:9])
        for body in (*(stored_json(4, bytes.fromhex(cbor)) for cbor in WRONG_CBOR), stored_json(4, b"\x01", 1),
                     stored_json(0, 0x40, 2, 1), stored_json(0, 0x20, 1, 2, b"a", 1), stored_json(0, 0x80, b"a"),
                     stored_json(0, 3), stored_json(2, b"[", 0), stored_json(2, b"1", 1), stored_json(5, b"1")):
            with self.assertRaisesRegex(NodeError, "Bad data format", msg=body[:40]):
                node.ask("RESTORE", "doc", 0, dumped(body), "REPLACE")
        self.assertEqual(node.text("JSON.GET", "doc"), "[1]")

    def test_files_and_the_stream_to_a_replica_of_redis_give_the_same_values(self) -> None:
        node = self.start("--repl-diskless-sync-delay", "0")
        with closing(Wire(node.address, node.access)) as replica:
            replica.ask("PSYNC", "?", -1)
            replica.skip_file()
            node.ask_in_turn([*CHANGES, ("SET", "end", 1)])
            stream: List[Any] = []
            while not any(b"end" in words for words in stream):
                stream += [words for words in replica.receive(1) if words[0] != b"PING"]
            stream += [["EXEC"]] * (stream.count([b"MULTI"]) - stream.count([b"EXEC"]))
        node.ask("SAVE")
        for name, content in (("dump.rdb", Path(node.server.directory, "dump.rdb").read_bytes()),
                              ("appendonly.aof", b"".join(encode(*words) for words in stream)),
                              ("appendonly.aof", b"".join(encode(*words) for words in (*CHANGES, ("SET", "end", 1))))):
            self.assertEqual(dumps_of(self.start_with(name, content)), dumps_of(node))

    def test_a_move_names_the_types_that_its_target_lacks(self) -> None:
        tarn, redis = self.start(), self.start(program=REDIS_SERVER)
        tarn.ask("MSET", *range(5000))
        check_types(tarn, redis)
        tarn.ask_in_turn([("SELECT", 3), *CHANGES, ("DEL", "seeded")])
        check_types(tarn, tarn)
        for rule in ("+@all", "-eval_ro"):
            tarn.ask("ACL", "SETUSER", "default", rule)
            done = subprocess.run([os.path.join(TOP, "utils", "move-from-redis"), "127.0.0.1", str(redis.address.port),
                                   "--tarn", str(tarn), "--back", "--yes"], capture_output=True, text=True, check=False)
            self.assertRegex(done.stderr, r'2 keys of type ReJSON-RL \(JSON\).*\n.*1 key of type MBbloom--.*'
                                          '"filter" in database 3')
            self.assertEqual((done.returncode, redis.info("role")), (69, "master"))

    def test_a_move_skips_arrays_and_vector_sets_on_request(self) -> None:
        if not (programs := os.environ.get("LATER_SERVERS", "").split()):
            self.skipTest("LATER_SERVERS does not name Redis 8.8")
        configs = [Path(self.folder, name) for name in ("single.conf", "shard.conf")]
        for config in configs:
            config.touch()
        single = self.adopt(Node(TARN_SERVER, config=str(configs[0])))
        shard = self.adopt(Node(TARN_SERVER, *IN_CLUSTER, config=str(configs[1])))
        self.tool("create", shard, "--replicas", 0, "--yes")
        for tarn, config in zip((single, shard), configs):
            redis = self.start("--repl-diskless-sync-delay", "0", program=programs[0])
            redis.ask_in_turn([("SET", "text", 1), ("ARSET", "array", 7, "x"), ("ARINSERT", "brief", "x"),
                               ("EXPIRE", "brief", 1000), ("VADD", "vectors", "VALUES", 2, 1, 2, "element")])
            words = [os.path.join(TOP, "utils", "move-from-redis"), "127.0.0.1", str(redis.address.port),
                     "--tarn", str(tarn), "--yes"]
            refused = subprocess.run(words, capture_output=True, text=True, check=False)
            self.assertRegex(refused.stderr, "--skip-unsupported:\n.*2 keys of type array")
            done = subprocess.run([*words, "--skip-unsupported"], capture_output=True, text=True, check=False)
            self.assertEqual(done.returncode, 0, done.stderr)
            self.assertRegex(done.stdout, "(?s)run SAVE.*1 key of type vectorset.*Compared 1 key:")
            self.assertEqual((tarn.ask("KEYS", "*"), tarn.ask("CONFIG", "GET", "import-skip-unsupported")[1]),
                             ([b"text"], b"no"))
            self.assertIn("CONFIG REWRITE", config.read_text("utf-8"))
            self.assertNotIn("import-skip-unsupported", config.read_text("utf-8"))

    def test_a_replica_of_redis_gets_no_search_index(self) -> None:
        node = self.start("--repl-diskless-sync-delay", "0")
        node.ask("FT.CREATE", "first", *SCHEMA)
        replica = self.start("--replicaof", "127.0.0.1", str(node.address.port), "--loglevel", "debug", program=REDIS_SERVER)
        wait_until("the replica has synced", lambda: replica.info("master_link_status") == "up")
        node.ask_in_turn([("FT.CREATE", "second", *SCHEMA), ("HSET", "doc:1", "n", 1), ("FT.DROPINDEX", "first", "DD"),
                          ("SET", "end", 1)])
        wait_until("the stream has arrived", lambda: replica.ask("KEYS", "*") == [b"end"])
        self.assertEqual(replica.info("unexpected_error_replies"), "0")
        self.assertNotIn("tarn-search", server_log(replica))

    def check_indexes_come_back(self, node: Node) -> None:
        """Loses an index and its documents in three ways, and gets them back by undo and restore."""
        def documents() -> Any:
            return node.ask("FT.SEARCH", "books", "@n:[2 3]", "NOCONTENT", "SORTBY", "n")
        wait_until("the index is created", lambda: node.ask_each([("FT.CREATE", "books", *SCHEMA)]) in ([b"OK"], ["OK"]))
        for owner in self.primaries():
            owner.ask_each([("HSET", f"doc:{n}", "n", n) for n in range(8)])    # Other shards' keys are refused.
        backup = os.path.join(self.folder, "backup")
        self.tool("backup", backup)
        self.flush()
        self.assertIn("The search index books is missing now.", self.tool("diff", "--before", "FLUSHALL"))
        for words in ("--match", "doc:2", "--dry-run"), ("--keys", "-", "--yes"):
            self.assertIn("index books is missing, and is not recreated",
                          self.tool("undo", "--before", "FLUSHALL", *words, typed=b"doc:2\n"))
        self.assertIn("The search index books was recreated.", self.tool("undo", "--before", "FLUSHALL", "--yes"))
        self.assertEqual(documents(), [2, b"doc:2", b"doc:3"])
        node.ask("FT.DROPINDEX", "books", "DD")
        self.tool("undo", "--before", "FT.DROPINDEX", "--yes")
        self.assertEqual(documents(), [2, b"doc:2", b"doc:3"])
        self.flush()
        self.assertIn("Created the search index books.", self.tool("restore", backup, "--yes"))
        self.assertIn("Replaced the search index books.", self.tool("restore", backup, "--yes", "--replace"))
        self.assertEqual(documents(), [2, b"doc:2", b"doc:3"])
        self.assertIn("Kept the existing search index books", self.tool("restore", backup, "--yes"))
        self.flush()
        self.tool("restore", backup, "--yes", "--server", TARN_SERVER)
        self.assertEqual(documents(), [2, b"doc:2", b"doc:3"])

    def check_all_steps_of_a_drop_are_undone(self, node: Node) -> None:
        """Another client writes while FT.DROPINDEX DD runs. --keep-newer keeps those writes, and restores all documents."""
        for owner in self.primaries():
            owner.ask_each([("HSET", f"doc:{n}", "n", n) for n in range(3000)])
        self.assertEqual(node.ask("FT.SEARCH", "books", "*", "LIMIT", 0, 0), [3000])
        listed, written = self.tool("history").count("FT.DROPINDEX"), 0
        with closing(Link(node.address, Access())) as dropper, ThreadPoolExecutor(1) as pool:
            drop = pool.submit(dropper.ask, "FT.DROPINDEX", "books", "DD")
            while not written or not drop.done():
                written += 1
                for owner in self.primaries():
                    owner.ask_each([("SET", f"newer:{written}", 1)])
            drop.result()
        said = self.tool("undo", "--before", "FT.DROPINDEX", "--keep-newer", "--yes")
        self.assertIn("3,000 keys recreated, 0 overwritten and 0 removed", said)
        self.assertNotRegex(said, "_PART|Ignoring")
        self.assertEqual(self.tool("history").count("FT.DROPINDEX"), listed + len(self.primaries()))
        self.assertEqual(sum(len(owner.ask("KEYS", "newer:*")) for owner in self.primaries()), written)
        self.assertEqual(node.ask("FT.SEARCH", "books", "*", "LIMIT", 0, 0), [3000])

    def check_only_the_latest_drop_is_undone(self, node: Node) -> None:
        """A drop without DD follows one with DD. Then the index gets another definition."""
        node.ask("FT.DROPINDEX", "books", "DD")
        node.ask("FT.CREATE", "books", *SCHEMA)
        self.moment()
        node.ask("FT.DROPINDEX", "books")
        self.assertIn("The search index books was recreated.", self.tool("undo", "--before", "FT.DROPINDEX", "--yes"))
        self.assertEqual(node.ask("FT.SEARCH", "books", "*"), [0])
        point = self.moment()
        self.assertNotIn("books", self.tool("undo", "--to", point, "--yes"))
        node.ask("FT.DROPINDEX", "books")
        node.ask("FT.CREATE", "books", *SCHEMA, "t", "TAG")
        self.assertIn("index books has another definition now, which is kept", self.tool("undo", "--to", point, "--yes"))

    def test_undo_and_restore_bring_search_indexes_back_to_a_server(self) -> None:
        node = self.start()
        self.check_indexes_come_back(node)
        self.check_all_steps_of_a_drop_are_undone(node)
        self.check_only_the_latest_drop_is_undone(node)
        node.ask("ACL", "SETUSER", "default", "-@search")
        said = self.tool("undo", "--to", self.moment(), "--yes")
        self.assertIn("search indexes are neither compared nor recreated", said)
        self.assertNotIn("books", said)

    def test_undo_and_restore_bring_search_indexes_back_to_a_cluster(self) -> None:
        self.create(2)
        self.check_indexes_come_back(self.nodes[0])
        self.check_all_steps_of_a_drop_are_undone(self.nodes[0])
        self.check_only_the_latest_drop_is_undone(self.nodes[0])

    def test_a_filter_of_valkey_compares_equal_to_its_copy(self) -> None:
        valkey = mock.Mock()
        valkey.ask_in_turn.return_value = [b"bloomfltr", -1]
        valkey.ask_each.side_effect = lambda commands: [1] * len(commands)
        with closing(Wire(self.start().address, Access())) as wire:
            wire.ask_in_turn(CHANGES)
            self.assertEqual(read_fingerprints(valkey, [b"seeded"], True), read_fingerprints(wire, [b"seeded"], True))

    def test_a_refusal_names_the_command_as_text(self) -> None:
        with closing(Wire(self.start().address, Access())) as wire, self.assertRaisesRegex(NodeError, "rejected DUMP:"):
            wire.ask(b"DUMP")

    def test_clients_find_the_three_modules(self) -> None:
        node = self.start()
        major, minor = map(int, node.info("redis_version").split(".")[:2])
        modules = [[b"name", name, b"ver", major * 10000 + minor * 100, b"path", b"", b"args", []]
                   for name in (b"ReJSON", b"bf", b"search")]
        self.assertEqual((node.ask("MODULE", "LIST"), node.ask("HELLO")[-1]), (modules, modules))
        self.assertRegex(node.text("INFO", "modules"), "module:name=ReJSON,ver=.*\nmodule:name=bf,ver=")
        self.assertEqual([row and row[3:6] for row in node.ask("COMMAND", "INFO", "JSON.SET", "BF.ADD", "FT.SEARCH")],
                         [[1, 1, 1], [1, 1, 1], [0, 0, 0]])
        self.assertEqual({name[:3] for name in node.ask("COMMAND", "LIST", "FILTERBY", "MODULE", "bf")}, {b"bf."})
        node.ask_in_turn(CHANGES)
        for option, line in (("--bigkeys", "2 MBbloom--s with"), ("--memkeys", "Biggest ReJSON-RL found '?\"large")):
            self.assertRegex(subprocess.check_output(["redis-cli", "-p", str(node.address.port), option], text=True), line)
