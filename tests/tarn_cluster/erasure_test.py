"""Deleted values leave the disk, other users cannot read the files, and a missing unit deletes no history."""

import os
import signal
import stat
import subprocess
import time
from contextlib import suppress
from pathlib import Path

import redis
from compat.cluster import wait_until
from directory_servers import AOF, NO_AOF, NO_SAVE, TARN, Directory, Process

SECRET = "card-4111-7395-0268-1537"
SHORT = ("--undo-window", "1s", "--rdbcompression", "no")
TOOL = Path(__file__).parents[2] / "utils/tarn-cluster"


def files_with_secret(directory: Path) -> list[str]:
    """Searches all files of a running server."""
    names = []
    for top, _, files in os.walk(directory):
        for path in (Path(top, name) for name in files):
            with suppress(FileNotFoundError):
                if SECRET.encode() in path.read_bytes():
                    names.append(str(path.relative_to(directory)))
    return names


def count_snapshots(server: Process) -> int:
    """Includes a snapshot that has not finished."""
    return server.log.count("Background saving started")


class Erasure(Directory):
    """Each test is named after what it proves."""

    def start_in(self, name: str, *options: str) -> Process:
        """Starts a server with a short window in a directory of its own."""
        (self.dir / name).mkdir(exist_ok=True)
        return self.start(TARN, "--dir", str(self.dir / name), *SHORT, *options, name=name)

    def follow(self, replica: Process, name: str) -> None:
        """Returns when the server has synced from the one with this name."""
        replica.link.replicaof("127.0.0.1", self.ports[name])
        wait_until("the replica has synced", lambda: replica.link.info("replication")["master_link_status"] == "up")

    def test_deleted_values_leave_every_file_of_a_quiet_server(self) -> None:
        options = {"primary": (), "restarted": (), "direct": ("--log-direct", "yes", "--log-segment-size", "1mb"),
                   "manual": (*AOF, *NO_SAVE), "cache": (*NO_AOF, "--save", "3600 1"), "switched": (), "expired": (),
                   "tiered": ("--cold-size-max", "256mb", "--cold-spills-all", "yes")}
        servers = {name: self.start_in(name, *words) for name, words in options.items()}
        replica = self.start_in("replica", "--replicaof", "127.0.0.1", str(self.ports["primary"]))
        wait_until("the replica has synced", lambda: replica.link.info("replication")["master_link_status"] == "up")
        for server in servers.values():
            server.link.mset({"{a}secret": SECRET, "{a}stays": "x" * 10000})
        servers["expired"].link.pexpire("{a}secret", 1000)
        wait_until("the value is in tiered storage", lambda: files_with_secret(self.dir / "tiered/cold"))
        for name in "primary", "restarted", "manual", "cache", "expired":
            servers[name].link.save()
        servers["switched"].link.config_set("appendonly", "no")
        servers["primary"].link.set("{a}secret", "overwritten")
        for name in options.keys() - {"primary", "expired"}:
            servers[name].link.delete("{a}secret")
        servers["restarted"].kill()
        servers |= {"restarted": self.start_in("restarted"), "replica": replica}
        with suppress(AssertionError):
            wait_until("no file has the value", lambda: time.sleep(0.5) or not files_with_secret(self.dir))
        self.assertEqual(files_with_secret(self.dir), [])
        for name, server in servers.items():
            self.assertLessEqual(count_snapshots(server), 3, name)
            server.kill()
            self.assertEqual(self.start_in(name, *options.get(name, ())).link.strlen("{a}stays"), 10000, name)

    def test_deleted_values_leave_after_a_failover_but_divergent_writes_stay(self) -> None:
        servers = {name: self.start_in(name) for name in ("old", "new", "sibling", "isolated", "promoted")}
        for name, primary in ("new", "old"), ("sibling", "old"), ("promoted", "isolated"):
            servers[primary].link.set("common", 1)      # An empty WAL would count as unrelated.
            self.follow(servers[name], primary)
        servers["promoted"].link.replicaof("NO", "ONE")
        servers["isolated"].link.set("lost", "divergent")
        servers["new"].link.replicaof("NO", "ONE")
        for name in "sibling", "old":
            self.follow(servers[name], "new")
        for name in "new", "promoted":
            servers[name].link.set("secret", SECRET)
            servers[name].link.delete("secret")
        self.assertEqual(servers["new"].link.wait(2, 0), 2)
        servers["promoted"].stop()
        servers["promoted"] = self.start_in("promoted")
        with suppress(AssertionError):
            wait_until("no file has the value", lambda: time.sleep(0.5) or not files_with_secret(self.dir))
        self.assertEqual(files_with_secret(self.dir), [])
        self.follow(servers["isolated"], "promoted")
        self.assertTrue(any(b"divergent" in path.read_bytes() for path in self.dir.glob("isolated/divergence/*")))

    def test_a_demoted_cache_stores_nothing(self) -> None:
        old, new = self.start_in("old", *NO_SAVE), self.start_in("new", *NO_SAVE)
        self.follow(new, "old")
        old.link.set("stays", 1)
        self.assertEqual(old.link.wait(1, 0), 1)
        new.link.replicaof("NO", "ONE")
        old.link.set("secret", SECRET)
        self.follow(old, "new")
        self.assertEqual(old.link.keys(), ["stays"])
        self.assertEqual(os.listdir(self.dir / "old"), [])
        self.assertIn("Discarded 1 log records", old.warnings)

    def test_bgrewriteaof_does_not_bring_back_keys_that_a_cache_has_deleted(self) -> None:
        server = self.start(TARN, *NO_SAVE)
        server.link.set("secret", SECRET)
        server.link.bgrewriteaof()
        wait_until("no rewrite runs", lambda: not server.link.info("persistence")["aof_rewrite_in_progress"])
        server.link.delete("secret")
        server.stop()
        self.assertEqual(self.keys(TARN, *NO_SAVE), [])

    def test_deleted_values_leave_a_server_that_never_runs_for_a_whole_window(self) -> None:
        options = {"stopped": (), "killed": (), "manual": (*AOF, *NO_SAVE)}

        def start_all() -> dict[str, Process]:
            return {name: self.start_in(name, "--undo-window", "4s", *words) for name, words in options.items()}

        servers = start_all()
        for server in servers.values():
            server.link.set("secret", SECRET)
            server.link.save()
            server.link.delete("secret")
        for _ in range(20):
            time.sleep(2.5)
            for name, server in servers.items():
                (server.kill if name == "killed" else server.stop)()
            if not files_with_secret(self.dir):
                break
            servers = start_all()
        self.assertEqual(files_with_secret(self.dir), [])

    def test_downtime_and_a_shorter_window_do_not_delete_the_history_at_startup(self) -> None:
        server = self.start(TARN, *AOF, *NO_SAVE)
        server.link.set("secret", SECRET)
        written_ms = time.time() * 1000
        server.link.delete("secret")
        server.link.save()
        time.sleep(8)
        for downtime in 0, 8:
            server.stop()
            time.sleep(downtime)
            server = self.start(TARN, *AOF, *NO_SAVE, "--undo-window", "8s")
            time.sleep(1.5)
            self.assertLess(server.link.info("persistence")["tarn_undo_earliest_ms"], written_ms)

    def test_a_file_with_another_name_is_not_replaced(self) -> None:
        server = self.start_in("main", *AOF, *NO_SAVE, "--enable-protected-configs", "yes")
        server.link.set("secret", SECRET)
        server.link.save()
        server.link.config_set("dbfilename", "backup.rdb")
        server.link.save()
        server.link.delete("secret")
        wait_until("the WAL is erased", lambda: not files_with_secret(self.dir / "main/log"))
        self.assertIn("main/backup.rdb", files_with_secret(self.dir))

    def test_only_the_rdb_file_follows_the_umask(self) -> None:
        self.addCleanup(os.umask, os.umask(0o022))
        server = self.start(TARN)
        for value in range(2):
            server.link.set("key", value)
            server.link.save()
        server.stop()
        export = self.dir / "export.aof"
        subprocess.run([Path(TARN).with_name("tarn-log"), "export-aof", self.dir / "log", export], check=True, capture_output=True)
        public = {"dump.rdb", "tarn-owner"}
        self.assertEqual({path.name for path in self.dir.rglob("*") if path.stat().st_mode & 0o077}, public)
        export.unlink()
        (self.dir / "undo/letter").write_text("of another program")
        for path in self.dir.rglob("*"):        # as version 0.5.0 left them
            path.chmod(0o755 if path.is_dir() else 0o644)
        self.start(TARN)
        self.assertEqual({path.name for path in self.dir.rglob("*") if stat.filemode(path.stat().st_mode) == "-rw-r--r--"},
                         public | {"letter", "lock", "reserve", "dump.rdb.id"})      # The last three have no data.

    def test_check_lists_the_files_that_stay(self) -> None:
        self.write(TARN, key=1)
        (self.dir / "dump.rdb.kept-1").write_text(SECRET)
        (self.dir / "divergence").mkdir()
        (self.dir / "divergence/slot-1-1.aof").write_text(SECRET)
        self.start(TARN)
        said = subprocess.run([TOOL, "check", "--node", f"127.0.0.1:{self.ports['main']}"], check=True, capture_output=True, text=True)
        self.assertIn("may contain deleted values: divergence, dump.rdb.kept-1.", said.stdout)

    def test_a_number_without_a_unit_does_not_shorten_the_window(self) -> None:
        config = self.top / "tarn.conf"
        config.write_text("undo-window 6\n")

        def start(*options: str) -> Process:
            server = Process([TARN, str(config), *self.command(TARN, options, "main")[1:]], self.ports["main"], self.top / "log")
            self.addCleanup(server.kill)
            self.assertIsNone(server.wait())
            return server

        def window() -> int:
            return server.link.info("persistence")["tarn_undo_window_seconds"]

        server = start()
        self.assertEqual(window(), 6)       # A new directory has no history to lose.
        check = subprocess.run([TARN, "--check-config", config, "--dir", self.top], capture_output=True, text=True, check=True)
        for text in server.warnings, check.stdout:
            self.assertRegex(text, "'undo-window' has no unit, so it means 6 seconds. Startup ignores .* 6h for hours")
        server.link.config_set("undo-window", "2h")
        for name in "undo-window", "undo-window-size", "log-size-max", "divergence-size-max":
            self.assertRaisesRegex(redis.ResponseError, "a unit", server.link.config_set, name, 24)
        wait_until("the window is recorded", lambda: any("7200" in path.read_text() for path in self.dir.glob("undo-status")))
        for options in ("--undo-window", "7"), ():
            server.stop()
            server = start(*options)
            self.assertEqual(window(), 7200)
            self.assertIn("Ignoring undo-window", server.warnings)
        server.process.send_signal(signal.SIGHUP)
        wait_until("the reload is refused", lambda: "needs a unit" in server.log)
        self.assertEqual(window(), 7200)
        config.write_text("undo-window 6s\n")
        server.process.send_signal(signal.SIGHUP)
        wait_until("the loss is announced", lambda: "lowered from 7200 to 6 seconds" in server.warnings)
        server.link.config_set("undo-window", "5m")
        server.link.config_rewrite()
        self.assertIn("undo-window 300s\n", config.read_text())
