"""Unattended backups: retention, signals, the metrics, the documented login, and primaries that are down."""

import json
import os
import re
import shutil
import signal
import socket
import subprocess
from pathlib import Path
from typing import Any, List, Set
from unittest import mock

from advice import TARN_SERVER, TOP, Machine, eventually
from compat.server import port_pick
from restore_test import REFUSED
from s3_server import isolate_rclone
from site_scenarios import SiteScenarios
from tarn_cluster.model.node import named_fields
from tarn_cluster.subcommands.backup import backup
from tarn_cluster.subcommands.backup.backup_draft import Draft, locked
from tarn_cluster.subcommands.backup.backup_status import DUE_FIELD, SUCCESS_FIELD
from tarn_cluster.subcommands.backup.rclone import Rclone, UnresponsiveError

SINGLE = "cluster-enabled no"
# The manual of version 0.4.0 has these rules.
RELEASED_LOGIN = ("on >PASSWORD ~* +info +ping +time +cluster +sync +psync +replconf +undo -undo|apply +acl|list +acl|overrides "
                  "+config|overrides")


def documented_login() -> str:
    """Returns the ACL rules of the user `backup` in the manual."""
    return str(re.findall(r"(?m)^ACL SETUSER backup (.*)", Path(TOP, "docs/restore.md").read_text("utf-8"))[0])


def denied(*nodes: Machine) -> Set[bytes]:
    """Returns the commands that these nodes have denied to the user `backup`."""
    entries = (named_fields(entry) for node in nodes for entry in node.ask("ACL", "LOG", 100))
    return {entry["object"] for entry in entries if entry["username"] == b"backup"}


class Backups(SiteScenarios):
    """Each test runs in an empty working directory."""

    def setUp(self) -> None:
        super().setUp()
        self.addCleanup(os.chdir, os.getcwd())
        os.mkdir(f"{self.folder}/work")
        os.chdir(f"{self.folder}/work")

    def use_remote(self) -> None:
        """Makes here:// lead to the working directory."""
        isolate_rclone(self, {"RCLONE_CONFIG_HERE_TYPE": "alias", "RCLONE_CONFIG_HERE_REMOTE": os.getcwd()})

    def backup(self, node: Machine, *words: object, status: int = 0) -> str:
        return self.tool("backup", *words, "--node", node, status=status)

    def assert_stale_backup_has_all_data(self, node: Machine, *login: str) -> None:
        self.assertIn("add --allow-stale", self.backup(node, "stale", *login, status=REFUSED))
        self.assertIn("may lack their latest writes.\n", self.backup(node, "stale", "--allow-stale", *login))
        target = self.start(SINGLE)
        self.assertIn("may lack their latest writes.\n", self.tool("restore", "stale", "--yes", "--node", target))
        self.assertEqual(target.ask("MGET", *self.data), list(self.data.values()))

    def test_no_tool_takes_a_url_for_a_local_path(self) -> None:
        self.use_remote()
        node = self.start(SINGLE)
        node.ask("SAVE")
        os.makedirs("local:/bucket")    # as an earlier version has left it
        url = "local://bucket/x.rdb"
        for words in ([], ["--at", "now"], ["--keep", "1"]):
            self.assertIn("no remote named 'local'", self.backup(node, url, *words, status=REFUSED))
        with mock.patch.dict(os.environ, PATH=self.folder):
            self.assertIn("Install the package rclone", self.backup(node, url, status=REFUSED))
        log, snapshot = (Path(TARN_SERVER).with_name(name) for name in ("tarn-log", "tarn-snapshot"))
        for command in ([log, "export", node.directory], [log, "export-aof", node.directory], [log, "verify"],
                        [snapshot, "export", node.directory], [snapshot, "import", f"{node.directory}/dump.rdb"],
                        [snapshot, "batches"], [f"{TOP}/utils/certificates"],
                        [f"{TOP}/utils/tarn-cluster", "report", "--node", str(node)]):
            done = subprocess.run([*command, url], input="", capture_output=True, text=True, check=False)
            self.assertTrue(done.returncode and "is a URL" in done.stderr, done)
        self.assertEqual(os.listdir("local:/bucket"), [])
        self.assertIn("set AWS_ENDPOINT_URL", self.backup(node, "https://127.0.0.1/bucket", status=REFUSED))
        for path in "here:name", "here:/name":
            self.assertRegex(self.backup(node, path), "is a local path.* here://name")
        self.assertTrue(os.path.exists("here:name/cluster.json"))

    def test_an_unresponsive_endpoint_is_reported(self) -> None:
        with socket.create_server(("127.0.0.1", 0)) as silent, mock.patch("tarn_cluster.subcommands.backup.rclone.ANSWER_SECONDS_MAX", 0.3):
            isolate_rclone(self, {"AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_EC2_METADATA_DISABLED": "true",
                                  "AWS_ENDPOINT_URL": f"http://127.0.0.1:{silent.getsockname()[1]}"})
            self.assertIn("endpoint did not respond", self.backup(self.start(SINGLE), "S3://bucket/x", status=REFUSED))

    def test_a_refused_first_connection_is_reported_without_waiting(self) -> None:
        with socket.socket() as closed, mock.patch("tarn_cluster.subcommands.backup.retry.time") as clock:
            closed.bind(("127.0.0.1", 0))
            clock.monotonic.side_effect = AssertionError("the request was retried")
            isolate_rclone(self, {"AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_EC2_METADATA_DISABLED": "true",
                                  "AWS_ENDPOINT_URL": f"http://127.0.0.1:{closed.getsockname()[1]}", "RCLONE_LOW_LEVEL_RETRIES": "1"})
            self.assertIn("connection refused", self.backup(self.start(SINGLE), "s3://bucket/x", status=REFUSED))

    def test_a_stalled_transfer_ends(self) -> None:
        with socket.create_server(("127.0.0.1", 0)) as silent:
            isolate_rclone(self, {"AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_EC2_METADATA_DISABLED": "true",
                                  "AWS_ENDPOINT_URL": f"http://127.0.0.1:{silent.getsockname()[1]}"})
            url = "s3://bucket/x"
            remote = Rclone(url)
            with mock.patch("tarn_cluster.subcommands.backup.rclone.STALL_SECONDS_MAX", 0.3):
                for size_bytes in 1, 64 << 20:      # The small upload stalls after its last write.
                    with self.assertRaises(UnresponsiveError), remote.upload(url, size_bytes) as pipe:
                        pipe.write(bytes(size_bytes))
                with self.assertRaises(UnresponsiveError), remote.output("read", url, "cat") as pipe:
                    pipe.read(1)

    def test_a_fallback_node_is_used_only_while_the_first_is_down(self) -> None:
        first, second = self.start(SINGLE), self.start(SINGLE)
        self.assertIn(f"from {first} to", self.backup(first, "before", "--fallback-node", second))
        self.lose(first)
        self.assertIn(f"from {second} to", self.backup(first, "after", "--fallback-node", second))

    def test_retention_keeps_good_backups_and_unrelated_files(self) -> None:
        node = self.start(SINGLE)
        self.backup(node, "model")
        paths = [Path(f"series/{year}-01-01T000000Z") for year in (*range(2001, 2008), 2999)]
        old, annotated, unrelated, link, _good, damaged, stale, _future = paths
        killed, running = (Path(f"{path}.partial") for path in paths[:2])
        for path in {*paths, killed, running, Path("series/manual")} - {link}:
            shutil.copytree("model", path)
        link.symlink_to("../model")
        (annotated / "notes").touch()
        (unrelated / "cluster.json").write_text("{}")
        (damaged / "shard-1.rdb").write_text("REDIS")
        facts = json.loads(Path("model/cluster.json").read_bytes())
        facts["shards"][0]["stale"] = True
        (stale / "cluster.json").write_text(json.dumps(facts))
        before = set(Path().rglob("*"))
        doomed = {old, killed, *(path / name for path in (old, annotated, killed) for name in os.listdir("model"))}
        with locked(str(running)):
            self.assertIn("Deleted 2 old backups", self.backup(node, "series", "--keep", 2))
        self.assertEqual(before - set(Path().rglob("*")), doomed)

    def test_retention_keeps_the_backups_of_other_servers(self) -> None:
        nodes = [*self.create(1), self.start(SINGLE), self.start(SINGLE)]
        for year, node in enumerate(nodes, 2001):
            self.backup(node, f"series/{year}-01-01T000000Z")
        nodes[1].start()
        for node in nodes[:2]:
            self.assertRegex(self.backup(node, "series", "--keep", 1), "Deleted 1 old backup.\nKept 2 backups of another")

    def test_empty_backups_do_not_replace_the_last_one_with_keys(self) -> None:
        node = self.start(SINGLE)
        for year, command in enumerate((["INCR", "key"], ["INCR", "key"], ["FLUSHALL"]), 2001):
            node.ask(*command)
            self.backup(node, f"series/{year}-01-01T000000Z")
        self.assertIn("Deleted 2 old backups", self.backup(node, "series", "--keep", 1))
        self.assertIn("2002-01-01T000000Z", os.listdir("series"))

    def test_a_slot_that_migrates_away_and_back_aborts_the_backup(self) -> None:
        """Only separate snapshots, as of nodes without a WAL, are affected."""
        nodes, fetch = self.create(2, "appendonly no", shards=2), backup.fetch
        slot = nodes[0].row().slots[-1]

        def migrate(source: Machine, target: Machine) -> None:
            if is_atomic:
                eventually(lambda: source.ask("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", target.row().id))
            else:
                target.ask("CLUSTER", "SETSLOT", slot, "IMPORTING", source.row().id)
                source.ask("CLUSTER", "SETSLOT", slot, "MIGRATING", target.row().id)
                for node in (target, source):
                    node.ask("CLUSTER", "SETSLOT", slot, "NODE", target.row().id)
            eventually(lambda: slot in target.row().slots and slot not in source.row().slots)

        def fetch_without_slot(address: object, *args: Any, **options: Any) -> Any:
            if address == nodes[0].address:
                migrate(*nodes)
            fetched = fetch(address, *args, **options)
            if address == nodes[0].address:
                migrate(*reversed(nodes))
            return fetched
        with mock.patch.object(backup, "fetch", fetch_without_slot), mock.patch.object(backup, "LANES", 1):
            for is_atomic in (False, True):
                self.assertIn("slots were migrated", self.backup(nodes[0], "new", status=REFUSED), is_atomic)
        self.backup(nodes[0], "new")

    def test_remote_files_are_verified_and_have_one_writer(self) -> None:
        self.use_remote()
        node, mark = self.start(SINGLE), Draft.mark
        node.ask("SET", "key", "value")
        with mock.patch.object(Draft, "mark", lambda draft, name: mark(draft) and mark(draft, name)):
            self.assertIn("in progress", self.backup(node, "here://raced", status=REFUSED))
        self.assertEqual(len(os.listdir("raced")), 1)
        self.backup(node, "here://new/", "--data-only")
        self.assertIn("1 key restored", self.tool("restore", "here://new/shard-1.rdb", "--replace", "--yes", "--node", node))
        path = Path("new/shard-1.rdb")
        path.write_bytes(path.read_bytes().replace(b"value", b"VALUE"))
        self.assertIn("does not match the one in cluster.json", self.tool("restore", "here://new", "--node", node, status=REFUSED))

    def test_sigterm_deletes_the_draft_even_if_the_node_hangs(self) -> None:
        node, fetch = self.start(SINGLE), backup.fetch

        def fetch_after_signal(*args: Any, **options: Any) -> Any:
            self.freeze([node])
            os.kill(os.getpid(), signal.SIGTERM)
            return fetch(*args, **options)
        with mock.patch.object(backup, "fetch", fetch_after_signal), mock.patch("tarn_cluster.subcommands.backup.rdb.SILENCE_SECONDS_MAX", None):
            self.assertIn("no backup was created", self.backup(node, "new", status=1))
        self.assertEqual(os.listdir(), [])

    def test_writes_do_not_end_a_slow_backup(self) -> None:
        node = self.start(SINGLE, "client-output-buffer-limit replica 1mb 0 0")
        count_bytes = backup.Backup._count  # pylint: disable=protected-access
        node.ask("SET", "large", os.urandom(24 << 20))

        def count(job: backup.Backup, size_bytes: int) -> None:
            if size_bytes and not job.done.bytes:
                node.ask("SET", "later", os.urandom(2 << 20))
            count_bytes(job, size_bytes)
        with mock.patch.object(backup.Backup, "_count", count):
            self.backup(node, "new")

    def test_the_documented_login_and_the_times_outlast_the_primaries(self) -> None:
        nodes = self.create(4, f"user backup {documented_login()}", f"user released {RELEASED_LOGIN}", shards=2)

        def times(node: Machine) -> List[str]:
            return [node.info(SUCCESS_FIELD), node.info(DUE_FIELD)]
        with mock.patch.dict(os.environ, TARN_PASSWORD="PASSWORD"):
            for words in (["old"], ["old-moment", "--at", "now"]):
                self.assertNotRegex(self.backup(nodes[0], *words, "--user", "released"), "Not in the backup|Warning")
            for words in (["once"], ["series", "--keep", "1", "--at", "now"]):
                self.assertEqual(nodes[0].info(DUE_FIELD), "")
                self.assertNotRegex(self.backup(nodes[0], *words, "--user", "backup"), "Not in the backup|Warning")
            self.assertEqual(denied(*nodes), set())
            success, due = expected = times(nodes[0])
            self.assertEqual(int(due) - int(success), 26 * 3600)
            self.lose(nodes[0], nodes[2], nodes[3])
            self.assertIn("no reachable node has a complete copy",
                          self.backup(nodes[1], "series", "--keep", 1, "--allow-stale", "--user", "backup", status=REFUSED))
        self.assertEqual(denied(nodes[1]), set())
        saved = b"".join(int(time).to_bytes(8, "little") for time in expected)
        eventually(lambda: saved in b"".join(map(Path.read_bytes, Path(nodes[1].directory).glob("backup-status"))))
        nodes[1].start()
        self.assertEqual(times(nodes[1]), expected)

    def test_the_documented_login_is_denied_nothing_by_a_lone_node(self) -> None:
        port, user = port_pick(), f"user backup {documented_login()}"
        single = self.start(SINGLE, user)
        member = self.start(f"cluster-peers 127.0.0.1:{port}", "cluster-copies 1", "write-quorum 1", user, port=port)
        eventually(lambda: member.ask("SET", "a", 1))
        with mock.patch.dict(os.environ, TARN_PASSWORD="PASSWORD"):
            for node in single, member:
                for words in [], ["--at", "now"]:
                    self.backup(node, f"{node}-{len(words)}".replace(":", "-"), *words, "--user", "backup")
        self.assertEqual(denied(single, member), set())

    def test_the_documented_login_cannot_change_a_cluster_even_if_it_had_the_released_rules(self) -> None:
        node = self.start()
        for rules in RELEASED_LOGIN, documented_login():
            node.ask("ACL", "SETUSER", "backup", *rules.split())
        for command in ("CLUSTER RESET HARD", "CLUSTER SITE PROMOTE", "CLUSTER FAILOVER TAKEOVER", "CLUSTER FORGET a",
                        "CLUSTER FLUSHSLOTS", "CLUSTER OVERRIDE", "CLUSTER MIGRATION IMPORT 0 1", "CLUSTER MEET a 1",
                        "UNDO APPLY AT 1", "PSYNC ? -1"):
            self.assertIn(b"no permissions", node.ask("ACL", "DRYRUN", "backup", *command.split()), command)

    def test_a_schedule_that_never_succeeds_becomes_due(self) -> None:
        node = self.start(SINGLE)
        Path("file").touch()
        self.backup(node, "file", "--keep", 1, status=REFUSED)
        due = node.info(DUE_FIELD)
        self.assertTrue(due and not node.info(SUCCESS_FIELD))
        self.backup(node, "file", "--alert-after", 100, status=REFUSED)
        self.backup(node, "manual")
        self.assertEqual(node.info(DUE_FIELD), due)
        self.backup(node, "last", "--alert-after", 0)
        self.assertEqual(node.info(DUE_FIELD), "")

    def test_the_standby_site_is_backed_up_without_the_home_site(self) -> None:
        east, west = self.create_sites(2, 2, shards=2)
        eventually(lambda: sum(node.ask("DBSIZE") for node in west) == len(self.data) and self.sites(west[0])["promotable"])
        for node in west:
            node.ask("ACL", "SETUSER", "backup", *documented_login().split())
        self.lose(*east)
        with mock.patch.dict(os.environ, TARN_PASSWORD="PASSWORD"):
            self.assert_stale_backup_has_all_data(west[0], "--user", "backup")
        self.assertEqual(denied(*west), set())

    def test_a_stale_backup_replaces_no_good_one(self) -> None:
        primary, replica = self.create(2, "appendonly no", "cluster-replica-no-failover yes")
        eventually(lambda: replica.ask("DBSIZE") == len(self.data))
        self.backup(primary, "series/2001-01-01T000000Z", "--allow-stale")
        replica.ask("REPLCONF", "tarn-backup-success", 1)
        self.lose(primary)
        self.assert_stale_backup_has_all_data(replica)
        self.backup(replica, "series", "--keep", 1, "--allow-stale")
        self.assertEqual((len(os.listdir("series")), replica.info(SUCCESS_FIELD)), (2, "1"))
        replica.start()
        self.assertIn("no reachable node has a complete copy", self.backup(replica, "empty", "--allow-stale", status=REFUSED))
