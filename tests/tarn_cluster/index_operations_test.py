"""Search indexes in a migration, and in INFO, the metrics and `tarn-cluster memory`. No test has a search module: the
replies of FT.INFO and the records in files are written here, in the formats of RediSearch 2.10 and Valkey's manual."""

import io
import json
import struct
import subprocess
from contextlib import closing, redirect_stderr, redirect_stdout
from http.client import HTTPConnection
from pathlib import Path
from typing import Any, List, Sequence, Union
from unittest import mock

from compat.cluster import wait_until
from compat.server import REDIS_SERVER, port_pick
from foreign_data_test import number, primary_of, records, server_log
from restore_test import rdb_string
from tarn_cluster.connection.link import Access, Address, Link, Refusal
from tarn_cluster.connection.resp import encode
from tarn_cluster.model.index_info import IndexInfo, creation_of, read_indexes
from tarn_cluster.model.node import named_fields, parse_info
from tarn_cluster.move_from_redis import main as move_from_redis
from tarn_cluster.move_from_redis.index_copy import IndexCopy
from undo_test import IN_CLUSTER, Node, Tools

FULL = (b"ON HASH PREFIX 2 a: b: SCORE 0.5 STOPWORDS 2 bar foo SCHEMA t AS title TEXT WEIGHT 2.5 NOSTEM SORTABLE UNF "
        b"g TAG SEPARATOR ; CASESENSITIVE SORTABLE n NUMERIC SORTABLE NOINDEX "
        b"v VECTOR HNSW 10 TYPE FLOAT32 DIM 7 DISTANCE_METRIC COSINE M 33 EF_CONSTRUCTION 77").split()
HOSTILE = [b"it's $(x) `y` \"z\" \\n!", b"ON", b"JSON", b"PREFIX", b"2", b"-a\nb\x1b\xff", "é*".encode(), b"SCHEMA",
           b'$["a b"]', b"AS", b"#", b"TAG"]


def redis_reply(*fields: bytes, definition: bytes = b"", options: bytes = b"") -> List[Any]:
    """FT.INFO of RediSearch, for an index of all hashes."""
    return [b"index_options", options.split(), b"index_definition",
            [b"key_type", b"HASH", b"prefixes", [b""], b"default_score", b"1", b"indexes_all", b"false", *definition.split()],
            b"attributes", [[b"identifier", b"f", b"attribute", b"f", b"type", *field.split()] for field in fields]]


TAGS = IndexInfo(0, b"tags", redis_reply(b"TAG SEPARATOR ,", options=b"NOHL"))
PLACES = IndexInfo(0, b"places", redis_reply(b"GEO"))


def items(*values: Union[int, float, bytes]) -> bytes:
    """The items of a module's record."""
    return b"".join(b"\x05" + rdb_string(value) if isinstance(value, bytes) else
                    b"\x04" + struct.pack("<d", value) if isinstance(value, float) else b"\x02" + number(value % (1 << 64))
                    for value in values)


def stored_index(name: bytes) -> bytes:
    """An index with two fields, a language field, a synonym and an alias."""
    return items(name + b"\0", 0x80153, 2, b"title\0", 1, b"t\0", 1, 0, -1, 0, 1.0, b"g\0", 0, 8, 0, -1, 6, b",", b"HASH\0",
                 1, b"a:\0", 0, 1, b"language\0", 0, 0, 1.0, 0, 1, b"word\0", 1, b"group\0", -1000, 1, b"alias\0")


def rdb_with(module: int, record: bytes) -> bytes:
    """An RDB file with a module's record and one key."""
    return (b"REDIS0012\xf7" + number(module) + items(1) + record + b"\0" + records({b"key": b"\x00\x01v"})
            + b"\xff" + bytes(8))


REDISEARCH, VALKEY_SEARCH = 0x7EDFE29DD7B1D017, 0x564F9279AADC8401
FILE = rdb_with(REDISEARCH, items(2) + stored_index(b"first") + stored_index(b"second\n"))
STREAM = b"".join(encode(*line.split()) for line in (
    "FT._CREATEIFNX third SCHEMA p GEO", "FT._ALTERIFNX third SCHEMA ADD q TAG", "FT._ALIASADDIFNX alias third",
    "FT.CREATE plain SCHEMA t TAG", "FT.CREATE places SCHEMA p GEO", "FT.CREATE brief SCHEMA t TAG", "FT.DROPINDEX brief",
    "FT._DROPINDEXIFX first _FORCEKEEPDOCS", "SET end 1"))


def named_in(text: str) -> List[str]:
    """The indexes that an import has reported as skipped."""
    return sorted(line.partition('    index "')[2][:-1] for line in text.splitlines() if '    index "' in line)


def definitions(server: Link) -> List[Any]:
    """All indexes of a server, with the arguments that create them."""
    return [(database, name, creation_of(reply).words) for database, name, reply in read_indexes(server)]


def search_counts(server: Link, *sections: str) -> List[int]:
    """Indexes, documents, unsuitable documents and bytes, as INFO reports them."""
    info = parse_info(server.text("INFO", *sections))
    return [int(info.get(f"search_{name}", 0))
            for name in ("number_of_indexes", "total_num_docs_in_indexes", "errors_indexing_failures", "used_memory_indexes")]


class IndexOperations(Tools):
    """Each test is named after what it proves."""

    def move(self, source: Node, target: Node, *words: str, status: int = 0) -> str:
        """Runs move-from-redis in this process, and returns what it prints."""
        said = io.StringIO()
        with redirect_stdout(said), redirect_stderr(said), mock.patch("signal.signal"), mock.patch("signal.pthread_sigmask"):
            code = move_from_redis.main([str(source), "--tarn", str(target), "--yes", *words])
        self.assertEqual(code, status, said.getvalue())
        return said.getvalue()

    def start_redis(self, indexes: Sequence[IndexInfo]) -> Node:
        """Starts a Redis with one hash, for which the tool finds these indexes."""
        redis = self.start("--repl-diskless-sync-delay", "0", program=REDIS_SERVER)
        redis.ask("HSET", "key", "f", "red")
        patch = mock.patch("tarn_cluster.move_from_redis.index_copy.read_indexes", lambda _: indexes)
        patch.start()
        self.addCleanup(patch.stop)
        return redis

    def test_printed_commands_create_the_same_indexes(self) -> None:
        source, target = self.start(), self.start()
        source.ask_in_turn([("FT.CREATE", "full", *FULL), ("FT.CREATE", *HOSTILE), ("SELECT", 9),
                            ("FT.CREATE", b'zero\0"', "SCHEMA", "f", "TEXT")])
        self.assertEqual(definitions(source)[:2], [(0, b"full", FULL), (0, HOSTILE[0], HOSTILE[1:])])
        copy = IndexCopy(source, [target], print)
        copy.read(may_skip=False)
        self.assertTrue(all(line.isprintable() for line in copy.plan_lines()))
        subprocess.run(["bash"], input="\n".join(copy.plan_lines()[1:]), text=True, capture_output=True, check=True)
        self.assertEqual((len(definitions(target)), definitions(target)), (3, definitions(source)))

    def test_the_tool_and_the_server_agree_on_what_is_unsupported(self) -> None:
        node = self.start()
        vector = b"VECTOR algorithm %b data_type %b dim 2 distance_metric L2"
        for reply, word in ((PLACES.reply, "GEO"), (redis_reply(b"GEOSHAPE coord_system FLAT"), "GEOSHAPE"),
                            (redis_reply(b"TEXT WEIGHT 1 INDEXEMPTY"), "INDEXEMPTY"),
                            (redis_reply(vector % (b"FLAT", b"FLOAT64")), "FLOAT64"),
                            (redis_reply(vector % (b"SVS-VAMANA", b"FLOAT32")), "SVS-VAMANA"),
                            (redis_reply(b"NUMERIC", options=b"NOFREQS"), "NOFREQS"),
                            (redis_reply(b"NUMERIC", definition=b"filter @f>1"), "FILTER"),
                            (redis_reply(b"NUMERIC", definition=b"default_language german"), "LANGUAGE")):
            words, obstacles = creation_of(reply)
            self.assertRegex("".join(obstacles), f"^{word} .*not supported$")
            self.assertRegex(str(node.ask_each([("FT.CREATE", "index", *words)])[0]), f"{word} .*not supported")
        for reply in Refusal("Unknown index name"), redis_reply(b"VECTOR"):
            self.assertEqual([len(part) for part in creation_of(reply)], [0, 1])

    def test_replies_of_valkey_are_translated(self) -> None:
        vector = [b"dimensions", 3, b"distance_metric", b"IP", b"data_type", b"FLOAT32",
                  b"algorithm", [b"name", b"HNSW", b"m", 4, b"ef_construction", 9, b"ef_runtime", 10]]
        fields = [b"identifier g attribute g user_indexed_memory 0 type TAG SEPARATOR 1 CASESENSITIVE 0 SORTABLE 1 UNF 0".split(),
                  b"identifier t attribute u type TEXT WITH_SUFFIX_TRIE 0 NO_STEM 1 WEIGHT 1".split(),
                  [*b"identifier v attribute v type VECTOR index".split(), vector]]
        reply = [b"index_definition", [b"key_type", b"HASH", b"prefixes", [], b"default_score", b"1", b"score_field", b""],
                 b"attributes", fields, b"stop_words", [], b"min_stem_size", 4, b"language", b"english"]
        self.assertEqual(creation_of(reply), (b"ON HASH STOPWORDS 0 SCHEMA g TAG SEPARATOR 1 SORTABLE t AS u TEXT NOSTEM v VECTOR "
                                              b"HNSW 10 TYPE FLOAT32 DIM 3 DISTANCE_METRIC IP M 4 EF_CONSTRUCTION 9".split(), []))

    def test_a_migration_creates_indexes_and_skips_others_only_on_request(self) -> None:
        single, shard = self.start(), self.start(*IN_CLUSTER)
        self.tool("create", shard, "--replicas", 0, "--yes")
        for tarn in single, shard:
            redis = self.start_redis([PLACES, TAGS])
            self.assertRegex(self.move(redis, tarn, status=69), '--skip-unsupported:\n  "places": GEO of the field "f"')
            self.assertEqual(tarn.ask("DBSIZE"), 0)
            self.assertRegex(self.move(redis, tarn, "--skip-unsupported"),
                             "Created 1 search index.\nThese search indexes were skipped:\n.*\n.*FT.CREATE places .* f GEO\n")
            self.assertEqual(tarn.ask("FT.SEARCH", "tags", "@f:{red}", "NOCONTENT"), [1, b"key"])

    def test_a_failed_creation_is_reported_and_can_be_repeated(self) -> None:
        indexes: List[IndexInfo] = []
        redis, tarn = self.start_redis(indexes), self.start()
        tarn.ask("ACL", "SETUSER", "default", "-ft.create")
        # The index appears during the copy.
        with mock.patch("tarn_cluster.move_from_redis.server_move.ServerMove._verify", lambda _: indexes.append(TAGS)):
            self.assertRegex(self.move(redis, tarn, status=69), "(?s)Clients must use.*all keys were migrated.*NOPERM.*FT.CREATE tags")
        tarn.ask_in_turn([("ACL", "SETUSER", "default", "+ft.create"), ("FT.CREATE", "tags", "SCHEMA", "other", "TAG")])
        self.assertIn("another index with this name", self.move(redis, tarn, "--indexes-only", status=69))
        tarn.ask("FT.DROPINDEX", "tags")
        for _ in range(2):
            self.move(redis, tarn, "--indexes-only")
        self.assertEqual(tarn.ask("FT.SEARCH", "tags", "@f:{red}", "NOCONTENT"), [1, b"key"])
        self.assertIn("the target has no search", self.move(redis, tarn, "--back", status=69))

    def test_imports_keep_all_keys_and_name_the_indexes(self) -> None:
        Path(self.folder, "appendonly.aof").write_bytes(FILE + STREAM)
        started, replica = self.start("--dir", self.folder), self.start()
        self.assertEqual(named_in(server_log(started)), ["places", r"second\n", "third"])
        self.assertEqual((started.ask("FT._LIST"), started.ask("DBSIZE")), ([b"plain"], 2))
        with primary_of(replica, FILE, STREAM) as link:
            link.sendall(encode("FT.DROPINDEX", "plain", "DD"))
            wait_until("the drop is refused", lambda: "deletes the documents" in server_log(replica))
        self.assertLessEqual({"first", r"second\n", "third", "plain"}, set(named_in(server_log(replica))))
        for content, names, is_complete in ((FILE, ["first", r"second\n"], True),
                                            (rdb_with(REDISEARCH, items(2) + stored_index(b"only")), ["only"], False),
                                            (rdb_with(VALKEY_SEARCH, items(0x010000, 1, b"opaque")), [], False)):
            Path(self.folder, "file.rdb").write_bytes(content)
            started.ask("FLUSHALL")
            said = self.tool("restore", Path(self.folder, "file.rdb"), "--yes")
            self.assertEqual((named_in(said), "FT._LIST" not in said, started.ask("GET", "key")), (names, is_complete, b"v"))
            self.assertIn("--indexes-only", said)

    def test_a_cluster_reports_each_index_once(self) -> None:
        web, front = port_pick(), port_pick()
        first = self.start(*IN_CLUSTER, "--workers", "2", "--metrics-port", str(web), "--cluster-standalone-port", str(front),
                           "--cluster-standalone-scope", "cluster")
        self.tool("create", first, *[self.start(*IN_CLUSTER) for _ in range(3)], "--replicas", 1, "--yes")
        self.settle()
        self.assertNotIn("# Search", first.text("INFO"))
        with closing(Link(Address("127.0.0.1", front), Access())) as entry:
            entry.ask_in_turn([("FT.CREATE", "numbers", "SCHEMA", "n", "NUMERIC"), ("HSET", "unsuitable", "n", "x"),
                               *(("HSET", f"key:{i}", "n", i) for i in range(100)),
                               ("SELECT", 3), ("FT.CREATE", "empty", "SCHEMA", "t", "TAG")])
            wait_until("all nodes have indexed their keys",
                       lambda: sum(sum(search_counts(node)[:3]) for node in self.nodes) == 4 * 2 + 2 * 101)
            indexes = json.loads(self.tool("memory", "--json"))["indexes"]
            self.assertEqual([(row["db"], row["index"], row["documents"]) for row in indexes], [(0, "numbers", 100), (3, "empty", 0)])
            for words in (), ("search",):
                wait_until("INFO has the totals", lambda words=words: search_counts(entry, *words)
                           == [2, 100, 1, sum(row["bytes"] for row in indexes)])
        self.assertRegex(self.tool("memory"), r"Search indexes use another .*\n.*documents.*\n.* 100 +0 +numbers\n")
        size = first.info("search_used_memory_indexes")
        self.assertEqual(named_fields(first.ask("MEMORY", "STATS"))["search.indexes"], int(size))
        with closing(HTTPConnection("127.0.0.1", web, timeout=60)) as connection:
            connection.request("GET", "/metrics")
            self.assertIn(f"\nredis_search_used_memory_indexes_bytes {size}\n", connection.getresponse().read().decode())
