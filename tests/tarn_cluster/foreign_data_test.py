"""Imports data of Redis 8.10 and 8.12, Valkey and Dragonfly by every route. The input is generated here, not by those servers."""

import re
import socket
import struct
import subprocess
from contextlib import contextmanager
from pathlib import Path
from typing import Dict, Iterator, List, Sequence, Union

from compat.cluster import wait_until
from json_dialects_test import EXPIRY_MS, answer_handshake
from restore_test import rdb_string
from tarn_cluster.connection.link import NodeError
from tarn_cluster.connection.resp import encode
from undo_test import TARN_SERVER, Node, Tools

NAMES = (b"7", b"age", b"name")
VALUES = (b"", b"42", b"Ada")
WIDE = {b"field:%04d" % i: b"%070d" % i for i in range(1000)}
ROUNDED = (b"1.234567890123456789", b"25000000000000000001", b"-9223372036854775809", b"1e-400", b"0.10000000000000001")
EXACT = (b"1.50", b"0.1", b"12.5E+2", b"-0", b"0.000e5", b"18446744073709551615", b"25000000000000000000",
         b"0.30000000000000004", b"0.00000012", b'"1.234567890123456789"')
LATIN_1 = b'{"city":"K\xf6ln"}'


def number(value: int) -> bytes:
    """A number in the 64-bit RDB length encoding."""
    return b"\x81" + struct.pack(">Q", value)


def strings(items: Sequence[bytes]) -> bytes:
    """Consecutive RDB strings. Small numbers use the integer encoding."""
    return b"".join(bytes([0xc0, int(item)]) if len(item) < 3 and item.isdigit() else rdb_string(item) for item in items)


def listpack(*items: bytes) -> bytes:
    """A listpack of short strings and numbers below 128."""
    body = b"".join(bytes([int(item), 1]) if item.isdigit() else bytes([0x80 | len(item), *item, len(item) + 1])
                    for item in items)
    return struct.pack("<IH", len(body) + 7, len(items)) + body + b"\xff"


def compressed(text: bytes) -> bytes:
    """An RDB string of up to 32 bytes as one LZF literal."""
    return bytes([0xc3, len(text) + 1, len(text), len(text) - 1]) + text


def template(template_id: int, names: Sequence[bytes]) -> bytes:
    """The record of a hash template."""
    return b"\xf2" + number(template_id) + number(len(names)) + strings(names)


def records(payloads: Dict[bytes, bytes]) -> bytes:
    """The RDB records of keys with these payloads."""
    return b"".join(payload[:1] + rdb_string(key) + payload[1:] for key, payload in payloads.items())


def replicated(payload: bytes, version: int = 15) -> bytes:
    """Adds a footer without a checksum, as Redis does when it replicates HIMPORT SET."""
    return payload + struct.pack("<HQ", version, 0)


def dump(payload: bytes, version: int = 15) -> bytes:
    """Adds a footer with a checksum, as DUMP does."""
    payload += struct.pack("<H", version)
    crc = 0
    for byte in payload:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x95AC9329AC4BC9B5 * (crc & 1)
    return payload + struct.pack("<Q", crc)


def document(text: bytes) -> bytes:
    """The payload of a JSON document."""
    return b"\x07" + number(0x45E25238DF912C03) + b"\x05" + rdb_string(text) + b"\x00"


def valkey_file(texts: Dict[bytes, bytes]) -> bytes:
    """An RDB file of Valkey with these documents."""
    keys = records({key: document(text) for key, text in texts.items()})
    return b"REDIS0011\xfa" + strings([b"valkey-ver", b"8.1.0"]) + keys + b"\xff" + bytes(8)


PACKED_VALUES = listpack(b"5", *VALUES)
SELF_CONTAINED = {
    b"packed-packed": b"\x1d\x00" + rdb_string(listpack(*NAMES)) + rdb_string(PACKED_VALUES),
    b"plain-packed": b"\x1d\x01\x03" + strings(NAMES) + compressed(PACKED_VALUES),
    b"packed-plain": b"\x1f\x00" + compressed(listpack(*NAMES)) + strings(VALUES),
    b"plain-plain": b"\x1f\x01\x03" + strings(NAMES) + strings(VALUES)}
BY_ID = {b"id-packed": b"\x1e" + rdb_string(PACKED_VALUES), b"id-plain": b"\x20\x05" + strings(VALUES)}
FILE = (b"REDIS0015\xfa" + strings([b"redis-ver", b"8.10.0"]) + template(1 << 40, list(WIDE)) + template(5, NAMES)
        + b"\xfe\x00\xfc" + struct.pack("<Q", EXPIRY_MS) + records({**BY_ID, **SELF_CONTAINED})
        + records({b"wide": b"\x20" + number(1 << 40) + strings(list(WIDE.values()))}) + b"\xff" + bytes(8))
STREAM = b"".join([*(encode("RESTORE", b"new:" + key, 0, replicated(payload), "REPLACE")
                     for key, payload in SELF_CONTAINED.items()),
                   encode("RPUSH", "list", 1, 2, 3), encode("LMOVEM", "list", "end", "LEFT", "RIGHT", "EXACTLY", 2, "BULK")])

# Version 17, with a dictionary of the search module, an array and a set with expiring members.
MIXED_FILE = (b"REDIS0017" + FILE[9:-9] + b"\xf7" + number(0xB1C76DCA97B4D001) + b"\x02\x01\x05\x03idx\x00"
              + records({b"array\xff": b"\x1c\x01\x00\x00\x03\x01v", b"set": b"\x23" + bytes(8) + b"\x01\x01\x01m"})
              + FILE[-9:])
MIXED_LIST = ('Skipped 1 unsupported module record: data of the module "scdtype00"', "key: sparse array",
              r'"array\xff" in database 0', "key: set with member expiration")
DRAGONFLY = {b"doc": b"\x1e" + rdb_string(b'{"a":1}'),
             b"old": b"\x1f\x02" + strings([b"f", b"v", b"%d" % (EXPIRY_MS // 1000 - 1675209600), b"g", b"w"]) + b"\xc0\xff",
             b"new": b"\x16\x02\x01f\x01v" + struct.pack("<q", EXPIRY_MS // 1000 * 1000) + b"\x01g\x01w" + b"\xff" * 8}


def server_log(node: Node) -> str:
    """Everything that the node has logged."""
    return Path(node.server.log_path).read_text(encoding="utf-8")


def rounded_keys(log: str) -> List[bytes]:
    """The documents that a log reports as rounded."""
    return [key.encode() for key in re.findall('Rounded numbers in JSON document "(.*)" in database 0', log)]


@contextmanager
def primary_of(node: Node, file: bytes, stream: bytes) -> Iterator[socket.socket]:
    """Sends the node a full sync and a stream, whose last command must create the key "end"."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(60)
        node.ask("REPLICAOF", *listener.getsockname())
        with listener.accept()[0] as link:
            answer_handshake(link)
            link.sendall(b"+FULLRESYNC %s 0\r\n$%d\r\n" % (b"a" * 40, len(file)) + file + stream)
            wait_until("the end of the stream", lambda: node.ask("EXISTS", "end"))
            yield link


class ForeignData(Tools):
    """Each test is named after what it proves."""

    def save(self, name: str, content: bytes) -> Path:
        """Writes a file to the test's directory."""
        path = Path(self.folder, name)
        path.write_bytes(content)
        return path

    def snapshot_tool(self, *words: Union[str, Path], status: int = 0) -> str:
        """Runs tarn-snapshot, and returns all that it prints."""
        done = subprocess.run([Path(TARN_SERVER).with_name("tarn-snapshot"), *words], cwd=self.folder,
                              capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, status, done.stderr)
        return done.stdout + done.stderr

    def check_hashes(self, node: Node, has_stream: bool = False) -> None:
        """The node has the data of FILE, and optionally that of STREAM."""
        keys = [b"wide", *BY_ID, *SELF_CONTAINED] + [b"new:" + key for key in SELF_CONTAINED if has_stream]
        for key in keys:
            pairs = node.ask("HGETALL", key)
            self.assertEqual(dict(zip(pairs[::2], pairs[1::2])), WIDE if key == b"wide" else dict(zip(NAMES, VALUES)), key)
            self.assertEqual(node.ask("PEXPIRETIME", key), EXPIRY_MS if key == b"id-packed" else -1)
        self.assertEqual(node.ask("OBJECT", "ENCODING", "id-plain"), b"listpack")
        self.assertEqual(node.ask("LRANGE", "end", 0, -1), [b"1", b"2"] * has_stream)

    def test_version_15_loads_from_an_rdb_file(self) -> None:
        self.save("dump.rdb", FILE)
        self.check_hashes(self.start("--dir", self.folder))

    def test_version_15_loads_from_an_append_only_file(self) -> None:
        self.save("appendonly.aof", FILE + STREAM)
        self.check_hashes(self.start("--dir", self.folder), has_stream=True)

    def test_version_15_is_replicated_until_a_command_is_unknown(self) -> None:
        node = self.start()
        with primary_of(node, FILE, encode("JSON.SET", "doc", "$", "[1]") + STREAM) as link:
            self.check_hashes(node, has_stream=True)
            link.sendall(encode("JSON.DEL", "doc", "$[?(@ in [1,2])]"))
            wait_until("the link is down", lambda: node.info("master_link_status") == "down")
            wait_until("the command is named", lambda: 'command "JSON.DEL" on key "doc"' in server_log(node))

    def test_the_tools_read_version_15(self) -> None:
        self.snapshot_tool("import", self.save("new.rdb", FILE), "dump.snapshot")
        self.snapshot_tool("export", "dump.snapshot", "old.rdb")
        self.assertEqual(Path(self.folder, "old.rdb").read_bytes()[:9], b"REDIS0010")
        self.create(1)
        for name in "new.rdb", "old.rdb":
            self.flush()
            self.tool("restore", Path(self.folder, name), "--yes")
            self.check_hashes(self.nodes[0])

    def check_list(self, text: str) -> None:
        """The text lists the unsupported data of MIXED_FILE."""
        for line in MIXED_LIST:
            self.assertIn(line, text)

    def test_the_server_skips_unsupported_data_on_request(self) -> None:
        stream = encode("FT.SUGADD", "words") + STREAM
        self.save("appendonly.aof", MIXED_FILE + stream)
        started, replica = self.start("--dir", self.folder, "--import-skip-unsupported", "yes"), self.start()
        replica.ask("CONFIG", "SET", "import-skip-unsupported", "yes")
        with primary_of(replica, MIXED_FILE, stream):
            for node in started, replica:
                self.check_hashes(node, has_stream=True)
                wait_until("the command is listed", lambda node=node: "unsupported command: FT.SUGADD" in server_log(node))
                self.check_list(server_log(node))

    def test_a_replica_retries_when_skipping_is_enabled(self) -> None:
        node = self.start()
        with socket.create_server(("127.0.0.1", 0)) as listener:
            listener.settimeout(30)     # shorter than the pause after a refusal
            node.ask("REPLICAOF", *listener.getsockname())
            with listener.accept()[0] as link:
                answer_handshake(link)
                link.sendall(b"+FULLRESYNC %s 0\r\n$%d\r\n" % (b"a" * 40, len(MIXED_FILE)) + MIXED_FILE)
                wait_until("the file is refused", lambda: "import-skip-unsupported yes" in server_log(node))
            node.ask("CONFIG", "SET", "import-skip-unsupported", "yes")
            listener.accept()[0].close()
        self.assertIn("RDB file from the primary at byte", server_log(node))

    def test_a_refused_restore_ends_with_the_advice_to_skip(self) -> None:
        self.start()
        said = self.tool("restore", self.save("mixed.rdb", MIXED_FILE), "--yes", status=69)
        self.assertIn("--skip-unsupported", said.splitlines()[-1])
        self.assertNotRegex(said, "from .*: 0 keys")

    def test_unreadable_files_are_explained(self) -> None:
        for content, text in ((b"REDIS0018\xff" + bytes(8), r"found 18 \(Redis\). Upgrade Tarn"),
                              (b"REDIS0017\x1c\x01k" + b"\xbf" * 20, 'key "k" in database 0, a sparse array'),
                              (b"REDIS0017\x23\x01k" + bytes(8) + b"\x01\x01\x3f", 'key "k" in database 0, a set with')):
            path = self.save("bad.rdb", content)
            with self.subTest(text):
                self.assertRegex(self.snapshot_tool("import", path, "dump.snapshot", "--skip-unsupported", status=65), text)

    def test_the_tools_skip_unsupported_data_on_request(self) -> None:
        path = self.save("mixed.rdb", MIXED_FILE)
        self.assertRegex(self.snapshot_tool("import", path, "dump.snapshot", status=65), "scdtype00.*--skip-unsupported")
        output = self.snapshot_tool("import", path, "dump.snapshot", "--skip-unsupported", "--databases", "2")
        self.check_list(output)
        self.assertIn("0 function libraries; skipped:", output)
        self.create(1)
        self.check_list(self.tool("restore", path, "--skip-unsupported", "--yes"))
        self.check_hashes(self.nodes[0])

    def test_member_ttls_of_keydb_are_dropped_only_on_request(self) -> None:
        ttl = (b"\xfa" + strings([b"keydb-subexpire-key", b"m"])
               + b"\xfa" + strings([b"keydb-subexpire-when", b"%d" % EXPIRY_MS]))
        path = self.save("keydb.rdb", b"REDIS0009" + records({b"set": b"\x02\x01\x01m" + ttl, b"text": b"\x00\x01v"})
                         + b"\xff" + bytes(8))
        self.assertRegex(self.snapshot_tool("import", path, "dump.snapshot", status=65),
                         'key "set" in database 0 has a KeyDB member TTL.*--skip-unsupported')
        self.assertRegex(self.snapshot_tool("import", path, "dump.snapshot", "--skip-unsupported"),
                         '^2 keys.*\nSkipped 1 unsupported key attribute: a KeyDB member TTL\n    "set" in database 0\n$')

    def test_dragonfly_and_current_payloads_are_converted(self) -> None:
        file = b"REDIS0009\xfa" + strings([b"df-ver", b"df-v1.40.0"]) + records(DRAGONFLY) + b"\xff" + bytes(8)
        self.save("dump.rdb", file.ljust(4096, b"x"))
        node = self.start("--dir", self.folder)
        for key, payload in DRAGONFLY.items():
            node.ask("RESTORE", b"dump:" + key, 0, dump(payload, 9))
        node.ask("RESTORE", "valkey", 0, dump(DRAGONFLY[b"new"], 81))
        node.ask("RESTORE", "redis", 0, dump(SELF_CONTAINED[b"plain-plain"], 17))
        self.assertEqual(node.ask("HGET", "redis", "name"), b"Ada")
        for key in "doc", "dump:doc":
            self.assertEqual(node.ask("JSON.GET", key), b'{"a":1}')
        for key in "old", "new", "dump:old", "dump:new", "valkey":
            self.assertEqual(node.ask("HEXPIRETIME", key, "FIELDS", 2, "f", "g"), [EXPIRY_MS // 1000, -1], key)

    def test_restore_rejects_inconsistent_and_unknown_payloads(self) -> None:
        node = self.start()
        invalid = [*BY_ID.values(), b"\x1f\x01\x00", b"\x1f\x02\x01\x01n\x01v", b"\x1f\x01\x02\x01n\x01n\x01v\x01w"]
        invalid += [b"\x1d\x01\x01\x01n" + rdb_string(listpack(*items))
                    for items in ((), (b"5",), (b"id", b"v"), (b"5", b"v", b"w"))]
        for payload in SELF_CONTAINED.values():
            invalid += [payload + b"\x00", *(payload[:end] for end in range(len(payload)))]
        valid = SELF_CONTAINED[b"plain-plain"]
        for dumped, error in [*((dump(payload), "Bad data format") for payload in invalid),
                              (dump(b"\x28\x00"), 'key "k" is a value of unknown RDB type 40'),
                              (dump(document(LATIN_1)), 'key "k".*invalid UTF-8 at line 1 column 11'),
                              (replicated(valid)[:-1] + b"\x01", "checksum")]:
            with self.assertRaisesRegex(NodeError, error, msg=dumped):
                node.ask("RESTORE", "k", 0, dumped)

    def test_an_import_names_rounded_documents_and_invalid_utf_8(self) -> None:
        path = self.save("dump.rdb", valkey_file({text: b"[%s,1.0e0]" % text for text in ROUNDED + EXACT}))
        self.assertEqual(rounded_keys(self.snapshot_tool("import", path, "numbers.snapshot")), list(ROUNDED))
        path = self.save("dump.rdb", valkey_file({b"invoice": LATIN_1}))
        self.assertRegex(self.snapshot_tool("import", path, "text.snapshot", status=65), '"invoice".*invalid UTF-8')

    def test_replication_and_restore_name_rounded_documents(self) -> None:
        node, long = self.start(), ROUNDED[0]
        node.ask_in_turn([("JSON.SET", "client", "$", long), ("RESTORE", "restored\n", 0, dump(document(long)))])
        stream = (encode("JSON.SET", "set", "$", long) + encode("JSON.ARRAPPEND", "array", "$", long, 1)
                  + encode("JSON.MSET", "exact", "$", 1, "mset", "$", long, "end", "$", 1))
        with primary_of(node, valkey_file({b"synced": long, b"array": b"[]"}), stream):
            self.assertEqual(set(rounded_keys(server_log(node))), {b"restored\\x0a", b"synced", b"set", b"array", b"mset"})
