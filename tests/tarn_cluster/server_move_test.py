"""utils/move-from-redis between a real redis-server and Tarn, while a client writes."""

import os
import subprocess
import tempfile
import threading
import unittest
from unittest import mock

from compat.cluster import wait_until
from compat.server import REDIS_SERVER, Server
from tarn_cluster.connection.link import Access, Address, Link, NodeError, Refusal
from tarn_cluster.move_from_redis import server_move

from cluster_test import TARN_SERVER, TOP

KEYS = 100
WRITES_MIN = 300
OPTIONS = ("--repl-diskless-sync-delay", "0")


class Writer(threading.Thread):
    """Writes ever larger numbers, and goes to the other server when one refuses."""

    def __init__(self, links):
        super().__init__()
        self.links = links
        self.last = {}          # key -> the value that was acknowledged last
        self.count = 0
        self.enough = threading.Semaphore(0)
        self.ending = False
        self.start()

    def run(self):
        while not self.ending:
            key = "key:%d" % (self.count % KEYS)
            try:
                answer = self.links[0].ask_each([("SET", key, self.count)])[0]
            except NodeError as error:
                answer = Refusal(error)
            if isinstance(answer, Refusal):
                self.links.reverse()
                continue
            self.last[key] = self.count
            self.count += 1
            if self.count % WRITES_MIN == 0:
                self.enough.release()

    def end(self):
        """Ends after more writes."""
        while self.enough.acquire(blocking=False):      # pylint: disable=consider-using-with
            pass
        self.enough.acquire()                           # pylint: disable=consider-using-with
        self.ending = True
        self.join()


class SavedCopyTest(unittest.TestCase):
    """A target that says where it is with saving its copy."""

    def copy(self, *saving):
        """Whether the roles are changed, after so many looks."""
        base = {"master_link_status": "up", "master_sync_in_progress": "0", "loading": "0", "aof_enabled": "1"}
        source, target = mock.Mock(address=Address("127.0.0.1", 1)), mock.Mock()
        target.info.side_effect = [
            {**base, "aof_rewrite_in_progress": is_saving, "aof_last_bgrewrite_status": status}
            for is_saving, status in saving]
        work = server_move.ServerMove(source, target, False, print)
        with mock.patch.multiple(work, _missing_bytes=mock.Mock(return_value=0), _take_over=mock.DEFAULT,
                                 _note_rejected=mock.DEFAULT, _verify=mock.DEFAULT, _retire=mock.DEFAULT) as steps:
            work.run()
        return steps["_take_over"].called, target.info.call_count

    def test_clients_need_not_wait_until_the_copy_is_on_disk(self):
        self.assertEqual(self.copy(("0", "ok"), ("1", "ok"), ("1", "ok"), ("0", "ok"), ("0", "ok"), ("0", "ok")),
                         (True, 5))

    def test_a_copy_that_cannot_be_saved_changes_no_roles(self):
        with self.assertRaisesRegex(NodeError, "cannot save the copied data"):
            self.copy(("1", "ok"), ("0", "err"), ("0", "ok"), ("0", "ok"))


class ServerMoveTest(unittest.TestCase):
    """One redis-server and one Tarn, each with a password of its own."""

    def setUp(self):
        self.redis = self.start(REDIS_SERVER, ("--requirepass", "r", *OPTIONS), "r")
        self.tarn = self.start(TARN_SERVER, ("--requirepass", "t"), "t")

    def start(self, program, options, password):
        """A link to a new server."""
        server = Server(program, options)
        self.addCleanup(server.kill)
        return Link(Address("127.0.0.1", server.port), Access("", password))

    def begin(self, *words):
        """The program, just started."""
        return subprocess.Popen(
            [os.path.join(TOP, "utils", "move-from-redis"), "127.0.0.1", str(self.redis.address.port), "--tarn",
             str(self.tarn.address), *words], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT, env={**os.environ, "REDISCLI_AUTH": "r", "TARN_AUTH": "t"})

    def move(self, *words):
        """What the program prints, and its exit code."""
        with self.begin(*words) as program:
            output = program.communicate(timeout=120)[0]
        return output.decode(), program.returncode

    def wait_for(self, link, line):
        """Until INFO has this line."""
        wait_until(line, lambda: line in link.text("INFO", "replication").splitlines())

    def test_no_acknowledged_write_is_lost_on_the_way_over_and_back(self):
        self.tarn.ask("SET", "old", "x")
        writer = Writer([Link(link.address, link.access) for link in (self.redis, self.tarn)])
        try:
            for words, to, away in (((), self.tarn, self.redis), (("--back", "--end"), self.redis, self.tarn)):
                output, code = self.move("--yes", *words)
                self.assertEqual(code, 0, output)
                self.assertIn("must use %s now" % str(to.address), output)
                self.assertIn("role:master", to.text("INFO", "replication"))
                if not words:
                    self.assertIn("role:slave", away.text("INFO", "replication"))
        finally:
            writer.end()
        with self.assertRaises(NodeError):
            self.tarn.ask("PING")
        self.assertIsNone(self.redis.ask("GET", "old"))
        self.assertEqual({key: int(self.redis.ask("GET", key)) for key in writer.last}, writer.last)

    def test_urls_name_both_servers_and_only_the_source_needs_a_tcp_port(self):
        with tempfile.TemporaryDirectory() as folder:
            self.redis = self.start(REDIS_SERVER, ("--unixsocket", f"{folder}/r", "--requirepass", "r/", *OPTIONS), "r/")
            self.start(TARN_SERVER, ("--unixsocket", f"{folder}/t"), "")
            tarn = Link(Address(f"{folder}/t", 0), Access())
            self.addCleanup(tarn.close)
            tarn.ask("CONFIG", "SET", "port", 0)
            self.redis.ask("SET", "key", "value")
            words = [os.path.join(TOP, "utils", "move-from-redis"), f"unix://:r%2F@{folder}/r", "--tarn", f"{folder}/t", "--yes"]
            for more, code, text in ((["--back"], 69, "replication needs one"), ([], 0, f"must use {folder}/t now")):
                result = subprocess.run([*words, *more], capture_output=True, text=True, timeout=120, check=False)
                self.assertIn(text, result.stdout + result.stderr)
                self.assertEqual(result.returncode, code)
            self.assertEqual(tarn.ask("GET", "key"), b"value")
            self.assertIn("READONLY", str(self.redis.ask_each([("SET", "key", "stale")])))

    def test_only_the_old_server_stores_a_password(self) -> None:
        with tempfile.NamedTemporaryFile("w") as config:
            server = Server(TARN_SERVER, ("--requirepass", "t", "--masterauth", "own"), config=config.name)
            self.addCleanup(server.kill)
            self.tarn = Link(Address("127.0.0.1", server.port), Access("", "t"))
            output, code = self.move("--yes")
            self.assertEqual(code, 0, output)
            with open(config.name, encoding="utf-8") as rewritten:
                self.assertIn('masterauth "own"', rewritten.read())
        self.assertIn(f"{self.redis.address} stores the password of {self.tarn.address}", output)

    def test_nothing_is_changed_without_consent(self):
        self.tarn.ask("SET", "old", "x")
        output, code = self.move()
        self.assertEqual(code, 1, output)
        self.assertIn("1 key on %s will be DELETED" % str(self.tarn.address), output)
        self.assertEqual(self.tarn.ask("GET", "old"), b"x")

    def test_a_copy_that_fails_leaves_both_as_they_were(self):
        self.redis.ask("ACL", "SETUSER", "app", "on", ">a", "~*", "&*", "+@all", "-psync", "-sync")
        self.tarn.ask("SET", "old", "x")
        source = server_move.Server(self.redis, Access("app", "a"))

        def hear(text):
            """The time is over once it is known what is wrong."""
            if "NOPERM" in text:
                server_move.LINK_SECONDS_MAX = 0
        work = server_move.ServerMove(source, server_move.Server(self.tarn, self.tarn.access), False, hear)
        with mock.patch.multiple(server_move, TELL_SECONDS=0, LINK_SECONDS_MAX=60), self.assertRaisesRegex(
                NodeError, "cannot replicate from .*NOPERM"):
            work.run()
        self.assertEqual(self.tarn.ask("GET", "old"), b"x")
        for link in (self.redis, self.tarn):
            self.assertEqual(link.ask("SET", "new", "y"), b"OK")

    def test_servers_that_cannot_change_places_are_refused(self):
        self.tarn.ask("REPLICAOF", "127.0.0.1", 1)
        output, code = self.move("--back", "--yes")
        self.assertEqual(code, 69)
        self.assertIn("is a replica of 127.0.0.1:1", output)
        self.redis.ask("CLIENT", "SETNAME", "sentinel-0123-cmd")
        output, code = self.move("--yes")
        self.assertEqual(code, 69)
        self.assertIn("Sentinel monitors", output)

    def test_exchanged_addresses_are_refused(self):
        for link in (self.redis, self.tarn):
            link.ask("CONFIG", "SET", "requirepass", "")
        self.redis.ask("SET", "old", "x")
        self.redis, self.tarn = self.tarn, self.redis
        output, code = self.move("--yes")
        self.assertEqual(code, 69)
        self.assertIn("--tarn HOST:PORT must be Tarn", output)
        self.assertEqual(self.tarn.ask("GET", "old"), b"x")

    def test_a_server_forgets_its_password_for_a_primary_that_has_none(self):
        self.redis.ask("CONFIG", "SET", "masterauth", "r")
        self.tarn.ask("CONFIG", "SET", "requirepass", "")
        output, code = self.move("--yes")
        self.assertEqual(code, 0, output)
        self.wait_for(self.redis, "master_link_status:up")

    def test_a_server_without_config_is_moved_and_clients_learn_where_to_go(self):
        for password in ("", "t"):
            self.redis = self.start(REDIS_SERVER, ("--rename-command", "CONFIG", "", *OPTIONS), "")
            self.tarn.ask("CONFIG", "SET", "requirepass", password)
            output, code = self.move("--yes")
            self.assertEqual(code, 0, output)
            self.assertIn("must use %s now" % str(self.tarn.address), output)
            self.assertEqual("is not replicating" in output, password != "", output)
            self.assertNotIn("'t'", output)

    def test_a_program_that_is_ended_during_the_copy_leaves_two_primaries(self):
        self.redis.ask("CONFIG", "SET", "repl-diskless-sync-delay", 1000)
        with self.begin("--yes") as program:
            self.wait_for(self.tarn, "role:slave")
            program.terminate()
            output = program.communicate(timeout=60)[0].decode()
        self.assertEqual(program.returncode, 130, output)
        for link in (self.redis, self.tarn):
            self.assertIn("role:master", link.text("INFO", "replication").splitlines())


if __name__ == "__main__":
    unittest.main()
