"""Several servers, and a project, share one data directory."""

import itertools
import shutil
import subprocess
import time
from pathlib import Path

from compat.cluster import wait_until
from directory_servers import AOF, NO_AOF, NO_SAVE, REDIS, TARN, Directory

CACHE = ("--dbfilename", "cache.rdb", *NO_AOF, *NO_SAVE)
QUEUE = ("--dbfilename", "queue.rdb", *NO_SAVE, *AOF)
MAIL = ("--dbfilename", "mail.rdb", *NO_SAVE, *AOF)


def set_wal(server, value):
    """Turns the WAL on or off, and waits for the snapshot that this takes."""
    rewrites = server.link.info("persistence")["aof_rewrites"]
    server.link.config_set("appendonly", value)

    def is_done():
        info = server.link.info("persistence")
        return info["aof_rewrites"] > rewrites and not info["aof_rewrite_in_progress"]
    wait_until("the WAL has changed", is_done)
    assert server.link.info("persistence")["aof_last_bgrewrite_status"] == "ok", server.log


def tarn_log(*words):
    return subprocess.run([Path(TARN).with_name("tarn-log"), *words], capture_output=True, text=True, check=False, timeout=120)


class Neighbors(Directory):
    def test_each_server_finds_its_data_in_any_order(self):
        cache = self.start(TARN, *CACHE, name="cache")
        self.assertEqual(self.files(), [])
        self.write(TARN, *QUEUE, name="queue", queue=1)
        self.assertIn("log belongs to the stopped server with dbfilename queue.rdb",
                      self.write(TARN, *MAIL, name="mail", mail=1).warnings)
        cache.stop()
        self.assertEqual([name for name in self.files() if name.endswith("log")], ["log", "mail.rdb-log"])
        wanted = {"cache": (CACHE, []), "queue": (QUEUE, ["queue"]), "mail": (MAIL, ["mail"])}
        for order in itertools.permutations(wanted):
            servers = {name: self.start(TARN, *wanted[name][0], name=name) for name in order}
            for name, server in servers.items():
                self.assertEqual(server.link.keys(), wanted[name][1])
                server.kill()
        self.move_away("log", "tarn-owner", "mail.rdb-tarn-owner")
        self.assertEqual(self.keys(TARN, *MAIL, name="mail"), ["mail"])

    def test_servers_that_start_and_save_together_stay_apart(self):
        options = {str(i): ("--dbfilename", f"{'long' * 10 * (i % 2)}{i}.rdb", *(AOF if i < 3 else NO_AOF)) for i in range(6)}
        for is_first in True, False:
            servers = {name: self.spawn(TARN, *words, name=name) for name, words in options.items()}
            for name, server in servers.items():
                self.assertIsNone(server.wait(), server.log)
                self.assertEqual(server.link.keys(), [] if is_first else [name])
                server.link.set(name, 1)
            for server in servers.values():
                server.process.terminate()
            for server in servers.values():
                self.assertEqual(server.process.wait(120), 0, server.log)

    def test_a_second_server_with_the_same_dbfilename_is_refused(self):
        for options in AOF, (*NO_AOF, "--cluster-enabled", "yes"):
            first = self.start(TARN, *options)
            self.assertIn("its own dbfilename", self.refused(69, *options, "--dbfilename", "dump", name="second"))
            first.kill()
            self.move_away(*self.files())

    def test_a_server_keeps_its_wal_if_its_port_or_dbfilename_changes(self):
        self.write(TARN, *QUEUE, name="queue", queue=1)
        self.write(TARN, *MAIL, name="mail", mail=1)
        self.assertEqual(self.keys(TARN, *MAIL, name="new port"), ["mail"])
        self.assertEqual(self.keys(TARN, *CACHE, name="new port"), [])
        self.write(REDIS, "--dbfilename", "redis.rdb", name="new port", redis=1)
        self.assertEqual(self.keys(TARN, "--dbfilename", "redis.rdb", name="new port"), ["redis"])
        self.move_away("redis.*")
        server = self.start(TARN, "--dbfilename", "post.rdb", name="new port")
        self.assertIn("Taking over mail.rdb-log from dbfilename mail.rdb, because the port is the same", server.warnings)
        server.link.save()
        server.link.set("later", 1)
        server.kill()
        (self.dir / "post.snapshot").rename(self.dir / "letters.snapshot")
        self.assertEqual(self.keys(TARN, "--dbfilename", "letters.rdb", name="third port"), ["later", "mail"])

    def test_a_replica_does_not_take_the_wal_of_its_primary(self):
        primary = self.start(TARN, *QUEUE, name="queue")
        primary.link.set("a", 1)
        options = ("--dbfilename", "replica.rdb", *NO_AOF)
        replica = self.start(TARN, *options, "--replicaof", "127.0.0.1", str(self.ports["queue"]), name="replica")
        wait_until("the replica has synced", lambda: primary.link.wait(1, 100) == 1)
        replica.stop()
        primary.link.set("b", 1)
        primary.stop()
        self.assertEqual(self.keys(TARN, *options, name="replica"), ["a"])
        self.assertEqual(self.keys(TARN, *QUEUE, name="queue"), ["a", "b"])
        files = {path: path.read_bytes() for path in self.dir.glob("replica.*") if path.is_file()}
        self.assertEqual(tarn_log("cut", self.dir, "0").returncode, 0)
        self.assertEqual({path: path.read_bytes() for path in self.dir.glob("replica.*") if path.is_file()}, files)

    def test_a_server_without_a_wal_leaves_the_later_files_of_a_neighbor_alone(self):
        cache = self.start(TARN, *CACHE, name="cache")
        queue = self.start(TARN, *QUEUE, name="queue")
        queue.link.set("queue", "x" * 2000000)
        for value in "no", "yes":
            set_wal(queue, value)
        cache.link.config_set("log-size-max", "1mb")
        time.sleep(2)   # The server measures its files within a second, and nothing shows that it has.
        cache.link.set("cache", 1)
        cache.link.save()
        self.assertEqual((cache.link.info("persistence")["tarn_disk_old_log_bytes"], "log.old" in self.files()), (0, True))
        cache.link.config_set("log-size-max", "1gb")
        set_wal(cache, "yes")
        cache.link.set("logged", 1)
        cache.kill()
        queue.kill()
        self.assertEqual(self.keys(TARN, *CACHE, name="cache"), ["cache", "logged"])
        self.assertEqual(self.keys(TARN, *QUEUE, name="queue"), ["queue"])

    def test_only_its_owner_removes_a_temporary_file(self):
        for name in "temp-1-2.snapshot", "temp-mail.rdb-1-2.snapshot":
            (self.dir / name).write_text("TARNSNAP")
        self.keys(TARN, *QUEUE, name="queue")
        self.assertEqual(len(list(self.dir.glob("temp-*"))), 2)
        self.keys(TARN, *MAIL, name="mail")
        self.assertEqual([path.name for path in self.dir.glob("temp-*")], ["temp-1-2.snapshot"])

    def test_a_deleted_owner_file_is_written_again(self):
        self.start(TARN, *QUEUE, name="queue").link.set("queue", 1)
        self.move_away("tarn-owner")
        wait_until("the file is back", lambda: "tarn-owner" in self.files() and (self.dir / "tarn-owner").read_text())
        self.assertEqual(self.keys(TARN, *MAIL, name="mail"), [])

    def test_cluster_nodes_keep_their_ids(self):
        options = {str(i): ("--cluster-enabled", "yes", "--dbfilename", f"{i}.rdb", *(NO_AOF if i else AOF)) for i in range(3)}
        ids = {}
        for order in list(options), reversed(options):
            servers = {name: self.start(TARN, *options[name], name=name) for name in order}
            for name, server in servers.items():
                node_id = server.link.execute_command("CLUSTER MYID")
                self.assertEqual(ids.setdefault(name, node_id), node_id)
                server.kill()
        self.assertEqual(len(set(ids.values())), 3)

    def test_tarn_log_works_on_the_files_of_the_named_server(self):
        self.write(TARN, name="main", main=1)
        options = ("--dbfilename", "mail.rdb")
        self.write(TARN, *options, name="mail", early=1)
        wal = self.dir / "mail.rdb-log"
        position = tarn_log("verify", wal).stdout.split(" to ")[1].split(",")[0]
        self.write(TARN, *options, name="mail", late=1)
        result = tarn_log("cut", self.dir, position)
        self.assertEqual(result.returncode, 64)
        self.assertIn(str(wal), result.stderr)
        result = tarn_log("cut", wal, position)
        self.assertEqual(result.returncode, 0, result.stderr)
        self.assertEqual(self.keys(TARN, *options, name="mail"), ["early"])
        self.assertEqual(self.keys(REDIS, name="main"), ["main"])
        self.dir, = self.dir.glob("before-cut-*")
        self.assertEqual(self.keys(TARN, *options, name="mail"), ["early", "late"])


class Projects(Directory):
    def test_the_log_directory_of_a_project_stays_as_it_is(self):
        (self.dir / "log").mkdir()
        (self.dir / "log/development.log").write_text("GET /\n")
        self.write(TARN, *NO_AOF, *NO_SAVE)
        self.assertEqual(self.files(), ["log"])
        server = self.start(TARN)
        self.assertIn("log belongs to another program", server.warnings)
        for value in "no", "yes":
            set_wal(server, value)
        server.link.set("a", 1)
        server.kill()
        self.assertEqual(tarn_log("verify", self.dir).returncode, 0)
        self.assertEqual([path.name for path in (self.dir / "log").iterdir()], ["development.log"])
        shutil.rmtree(self.dir / "log")
        self.assertEqual(self.keys(TARN), ["a"])

    def test_point_in_time_recovery_finds_the_earlier_snapshots(self):
        (self.dir / "log").write_text("a file")
        self.write(REDIS, a=1)
        link = self.start(TARN).link
        link.set("b", 1)
        link.flushall()
        link.save()
        job = link.execute_command("UNDO", "APPLY", "AT", link.info("persistence")["tarn_undo_earliest_ms"])
        status = wait_until("the job has ended", lambda: {"done", "failed"} & set(map(str, link.execute_command("UNDO", "STATUS", job))))
        self.assertEqual((status, link.get("a")), ({"done"}, "1"))

    def test_the_server_log_can_be_in_that_directory(self):
        (self.dir / "log").mkdir()
        server = self.spawn(TARN, "--logfile", "log/redis.log")
        server.log_path = self.dir / "log/redis.log"
        wait_until("the server log exists", lambda: server.log_path.exists() or server.process.poll())
        self.assertIsNone(server.wait())
        self.assertIn("dump.rdb-log", self.files())

    def test_a_project_may_write_into_the_directory_of_the_wal(self):
        self.write(TARN, *AOF, *NO_SAVE, a=1)
        (self.dir / "log/development.log").write_text("GET /\n")
        self.write(TARN, *NO_SAVE, b=1)
        self.switch()
        self.assertEqual((self.dir / "log/development.log").read_text(), "GET /\n")
        self.write(TARN, *AOF, *NO_SAVE, c=1)
        self.assertEqual(self.keys(TARN), ["a", "b", "c"])
        self.assertIn("dump.rdb-log", self.files())
