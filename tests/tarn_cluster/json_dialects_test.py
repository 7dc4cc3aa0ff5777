"""JSON writes from the stream or the append only file of another server have the results that they had there."""

import socket
from contextlib import closing
from pathlib import Path
from typing import Any, List, Tuple

from compat.cluster import wait_until
from restore_test import rdb_string
from tarn_cluster.connection.resp import encode
from tarn_cluster.connection.wire import Wire
from undo_test import Node, Tools

EXPIRY_MS = 4 * 10**12
VERSIONS = ((b"valkey-ver", b"9.1.0"), (b"redis-ver", b"8.0.0"), (b"redis-ver", b"7.4.2"))
# A document, a command without its key, and the documents that Valkey and Redis make of them.
WRITES = (
    ("1", "SET $ 2", "2", "2"),
    ("1", "MSET . 2", "2", "2"),
    ("[1]", "MSET $[0] 2 0 $[?(@>5)] 3", "[2]", "[1]"),
    ('[{"a":1},{},3]', "SET $[*].a 2", '[{"a":2},{"a":2},3]', '[{"a":2},{},3]'),
    ('[{"a":1},{}]', "SET $..a 2", '[{"a":2},{}]', '[{"a":2},{}]'),
    ('{"a":1}', "SET $['a','b'] 2", '{"a":2}', '{"a":2}'),
    ('{"a":1}', "SET $[?(@.a==1)].a 2", '{"a":2}', '{"a":1}'),
    ('[{"a":1},{"a":2},{}]', "DEL $[?(@.a!=1)]", '[{"a":1},{}]', '[{"a":1}]'),
    ('{"a":1}', "DEL $[?(@.a==1)]", '{"a":1}', '{"a":1}'),
    ("[[1],[1,2]]", "DEL $[*][-2]", "[[1],[2]]", "[[],[2]]"),
    ('["s",true,1.5,null]', "CLEAR $[*]", '["",false,0.0,null]', '["s",true,0,null]'),
    ("[1,2,3]", "ARRTRIM $ -2 5", "[1,2,3]", "[2,3]"),
    ("[1,2,3]", "ARRTRIM $ 0 -1", "[]", "[1,2,3]"),
    ("[]", "ARRINSERT $ -1 7", "[7]", "[]"),
    ("[1.5,0.25]", "NUMMULTBY $[*] 2", "[3,0.5]", "[3.0,0.5]"),
    ("10000000000", "NUMMULTBY $ 10000000000", "1e20", "10000000000"),
    ("9007199254740993", "NUMINCRBY $ 2", "9007199254740995", "9007199254740995"))


def empty_file(version: Tuple[bytes, bytes]) -> bytes:
    """An RDB file that only names its server."""
    return b"REDIS0009\xfa" + b"".join(map(rdb_string, version)) + b"\xff" + bytes(8)


def commands() -> bytes:
    """Each of WRITES on a key with an expiry, and a JSON.DEL that empties a root."""
    stream = b""
    for key, (document, command, _, _) in enumerate(WRITES):
        name, *arguments = command.split()
        stream += encode("JSON.SET", key, "$", document) + encode("PEXPIREAT", key, EXPIRY_MS)
        stream += encode("JSON." + name, key, *arguments)
    return stream + encode("JSON.SET", "root", "$", '{"a":1}') + encode("JSON.DEL", "root", "a") + encode("SET", "end", 1)


def answer_handshake(link: socket.socket) -> None:
    """Answers a replica's requests before PSYNC, as a primary that knows no REPLCONF option."""
    link.settimeout(60)
    with link.makefile("rb") as requests:
        for line in requests:
            if line == b"PSYNC\r\n":
                return
            link.sendall({b"PING\r\n": b"+PONG\r\n", b"REPLCONF\r\n": b"-ERR syntax error\r\n"}.get(line, b""))


class JsonDialects(Tools):
    """Each test is named after what it proves."""

    def check_results(self, node: Node, version: Tuple[bytes, bytes]) -> None:
        """The node has what commands() leave on a server of this version."""
        is_valkey = version[0] == b"valkey-ver"
        for key, (_, command, of_valkey, of_redis) in enumerate(WRITES):
            loses_expiry = is_valkey and command.startswith(("SET $ ", "MSET . "))
            self.assertEqual((node.text("JSON.GET", key), node.ask("PEXPIRETIME", key)),
                             (of_valkey if is_valkey else of_redis, -1 if loses_expiry else EXPIRY_MS), (version, command))
        self.assertEqual(node.ask("JSON.GET", "root"), None if version[1] == b"8.0.0" else b"{}", version)

    def test_an_append_only_file_is_read_by_the_rules_of_its_server(self) -> None:
        for version in VERSIONS:
            folder = Path(self.folder, version[1].decode())
            folder.mkdir()
            (folder / "appendonly.aof").write_bytes(empty_file(version) + commands())
            self.check_results(self.start("--dir", str(folder), "--appendonly", "yes"), version)

    def test_a_replica_takes_the_rules_of_each_new_primary(self) -> None:
        node = self.start()
        for version in VERSIONS:
            with socket.create_server(("127.0.0.1", 0)) as listener:
                listener.settimeout(60)
                node.ask_in_turn([("REPLICAOF", "NO", "ONE"), ("DEL", "end"), ("REPLICAOF", *listener.getsockname())])
                with listener.accept()[0] as link:
                    answer_handshake(link)
                    file = empty_file(version)
                    link.sendall(b"+FULLRESYNC %s 0\r\n$%d\r\n" % (b"a" * 40, len(file)) + file + commands())
                    wait_until("the end of the stream", lambda: node.ask("EXISTS", "end"))
            self.check_results(node, version)

    def test_a_replica_of_valkey_gets_the_expiry_again_behind_a_new_root(self) -> None:
        node = self.start("--repl-diskless-sync-delay", "0")
        node.ask_in_turn([("JSON.SET", "doc", "$", "[1]"), ("PEXPIREAT", "doc", EXPIRY_MS)])
        with closing(Wire(node.address, node.access)) as replica:
            replica.ask("PSYNC", "?", -1)
            replica.skip_file()
            node.ask_in_turn([("JSON.SET", "doc", "$[0]", 2), ("JSON.CLEAR", "doc"), ("SET", "end", 1)])
            stream: List[Any] = []
            while not any(b"end" in words for words in stream):
                stream += replica.receive(1)
        self.assertEqual([words[2] for words in stream if b"doc" in words], [b"$[0]", b"$", b"%d" % EXPIRY_MS])
