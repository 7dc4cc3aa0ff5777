"""How utils/tarn-cluster fetches files from nodes, and reads backups. A listener plays the node."""

import fcntl
import hashlib
import io
import os
import re
import socket
import tempfile
import threading
import unittest
from unittest import mock

from tarn_cluster.connection.link import Access, Address, NodeError
from tarn_cluster.model.slots import slot_of
from tarn_cluster.subcommands.backup.backup import Backup, Shard, Source, read_backup, sources, verify
from tarn_cluster.subcommands.backup.rdb import fetch

from reading_test import A, B, C, NODES, cluster

FILE = b"REDIS0011" + bytes(range(256)) * 3000
MARK = b"m" * 40
SENT = b"$%d\r\n%s" % (len(FILE), FILE)
WHOLE = re.sub(r" \[[^]]*\]", "", NODES)      # no slot is on its way


class FakeNode:
    """Sends one answer to SYNC, and `first` to what comes before it."""

    def __init__(self, answer, first=b"+OK\r\n", orders=2):
        self.words = []         # of each command that it got
        self._answer, self._first, self._orders = answer, first, orders
        self._listener = socket.create_server(("127.0.0.1", 0))
        self._listener.settimeout(30)
        self.address = Address(*self._listener.getsockname())
        self._thread = threading.Thread(target=self._serve)
        self._thread.start()

    def _serve(self):
        connection = self._listener.accept()[0]
        with connection, connection.makefile("rb") as stream:
            for number in range(self._orders + 1):
                count = int(stream.readline()[1:])
                self.words.append([stream.readline() and stream.readline().strip() for _ in range(count)])
                connection.sendall(self._first if number < self._orders else self._answer)
                if not self._first.startswith(b"+"):
                    return

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self._thread.join()
        self._listener.close()


def fetched(node, access=Access()):
    """What is written, and the result."""
    file = io.BytesIO()
    with node:
        result = fetch(node.address, access, file, lambda size: None)
    return file.getvalue(), result


class Fetching(unittest.TestCase):
    """Each test is named after what it proves."""

    def test_a_file_arrives_whole_in_both_forms(self):
        for answer in (b"\n\n" + SENT, b"\n$EOF:%s\r\n%s%s" % (MARK, FILE, MARK)):
            file, result = fetched(FakeNode(answer))
            self.assertEqual(file, FILE)
            self.assertEqual(result, (len(FILE), hashlib.sha256(FILE).hexdigest()))

    def test_a_file_that_breaks_off_or_is_none_is_an_error(self):
        for answer, reason in ((b"$%d\r\n%s" % (len(FILE) + 1, FILE), "closed before"),
                               (b"$EOF:%s\r\n%s%s" % (MARK, FILE, MARK[:39]), "closed before"),
                               (b"$EOF:short\r\n", "unexpected reply"), (b"$x\r\n", "invalid"),
                               (b"$5\r\nredis", "not an RDB file"), (b"$0\r\n", "not an RDB file"),
                               (b"-NOMASTERLINK Can't SYNC\r\n", "NOMASTERLINK"), (b"\n", "closed")):
            with self.assertRaisesRegex(NodeError, "127.0.0.1:.*" + reason, msg=answer[:20]):
                fetched(FakeNode(answer))

    def test_the_password_comes_first(self):
        node = FakeNode(SENT, orders=3)
        fetched(node, Access("", "secret"))
        self.assertEqual(node.words[0], [b"AUTH", b"secret"])
        with self.assertRaisesRegex(NodeError, "WRONGPASS"):
            fetched(FakeNode(SENT, b"-WRONGPASS invalid\r\n"), Access("me", "secret"))

    def test_a_node_that_dies_leaves_no_backup(self):
        with tempfile.TemporaryDirectory() as top, FakeNode(SENT) as first, FakeNode(SENT[:-1]) as second:
            nodes = cluster(WHOLE)
            del nodes.nodes[C]
            nodes.nodes[A].address, nodes.nodes[B].address = first.address, second.address
            with self.assertRaisesRegex(NodeError, f"{second.address}: .*closed before"):
                Backup(nodes, os.path.join(top, "new")).run()
            self.assertEqual(os.listdir(top), [])

    def test_a_replica_that_lacks_acknowledged_writes_is_not_used(self):
        with tempfile.TemporaryDirectory() as top, FakeNode(SENT) as fake:
            nodes = cluster(WHOLE)
            replica, primary = nodes.nodes[C], nodes.nodes[nodes.nodes[C].primary_id]
            primary.address, replica.address = fake.address, fake.address
            primary.info["master_repl_offset"], replica.info["slave_repl_offset"] = "101", "100"
            job = Backup(nodes, os.path.join(top, "new"), [Source(primary.slots, (replica, primary))])
            with mock.patch("tarn_cluster.subcommands.backup.backup.CATCH_UP_SECONDS_MAX", -1), mock.patch.object(job, "_conclude", dict):
                job.run()
            self.assertIn("lacks the latest writes", "".join(job.notes))

    def test_two_runs_do_not_write_the_same_backup(self):
        with tempfile.TemporaryDirectory() as top:
            os.mkdir(os.path.join(top, "new.partial"))
            lock = os.open(os.path.join(top, "new.partial"), os.O_RDONLY)
            fcntl.flock(lock, fcntl.LOCK_EX)
            nodes = cluster(WHOLE)
            for node in nodes.nodes.values():
                node.address = Address("127.0.0.1", 1)
            with self.assertRaisesRegex(NodeError, "in progress"):
                Backup(nodes, os.path.join(top, "new")).run()
            os.close(lock)
            self.assertEqual(os.listdir(top), ["new.partial"])


class Reading(unittest.TestCase):
    """Which nodes a backup asks, and which folders are one."""

    def test_a_replica_is_asked_if_it_has_all_data(self):
        nodes = cluster(WHOLE)
        nodes.nodes[B].info = {"master_repl_offset": "5000000"}
        for status, offset, asked in (("up", 4999999, [C, B]), ("up", 1000, [B]), ("down", 5000000, [B])):
            nodes.nodes[C].info = {"master_link_status": status, "slave_repl_offset": str(offset)}
            self.assertEqual([[node.id for node in source.nodes] for source in sources(nodes)], [[A], asked])

    def test_a_cluster_that_lacks_data_is_not_backed_up(self):
        for text, reason in ((NODES, "partially migrated: 5,9000"), (WHOLE.replace("0-8191", "1-8191"), "unassigned"),
                             (WHOLE.replace("master -", "master,fail -"), "has failed")):
            with self.assertRaisesRegex(NodeError, reason):
                sources(cluster(text))

    def test_only_a_whole_folder_is_a_backup(self):
        with tempfile.TemporaryDirectory() as folder:
            description = os.path.join(folder, "cluster.json")
            with self.assertRaisesRegex(NodeError, "not a complete backup"):
                read_backup(folder)
            for text in ("", "[]", "{}", '{"format": 1}', '{"format": 1, "started": "", "shards": [5]}'):
                with open(description, "w", encoding="utf-8") as file:
                    file.write(text)
                with self.assertRaisesRegex(NodeError, "is damaged", msg=text):
                    read_backup(folder)
            shard = Shard(description, 0, hashlib.sha256(text.encode()).hexdigest(), 0, "")
            verify(shard)
            with self.assertRaisesRegex(NodeError, "is damaged"):
                verify(shard._replace(sha256="0"))

    def test_keys_have_the_slots_of_redis(self):
        keys = b"123456789", b"{78296}a", b"a{}b{78296}", b"{}", b"{a", b"a{b}{c}"
        self.assertEqual([slot_of(key) for key in keys], [12739, 77, 6633, 15257, 10276, 3300])


if __name__ == "__main__":
    unittest.main()
