"""Backups to buckets as companies set them up, and through outages. They must work with Debian's rclone and a current one."""

import itertools
import json
import os
import re
import shutil
import subprocess
import threading
import unittest
from pathlib import Path
from typing import Any, Callable, Dict, List, Tuple
from unittest import mock

from advice import TOP, eventually
from mock_bucket import MockBucket, Refusal, Request
from restore_test import REFUSED
from s3_server import rclone
from tarn_cluster.subcommands.backup.backup import UnknownFormat, parse_description
from tarn_cluster.subcommands.backup.retry import TransientError
from tarn_cluster.subcommands.backup.s3_options import VERSION_FOR_CRYPT, VERSION_WITHOUT_LIMITS, configure_s3
from tarn_cluster.subcommands.backup.storage import RemoteStorage
from tarn_cluster.subcommands.undo.undo_job import UndoJob
from undo_test import Tools

URL = "s3://bucket/x"
CURRENT_RCLONE = "rclone=1.73.3"
UPGRADE = "install rclone 1.61 or later"
BUSY, DENIED = (503, "SlowDown"), (403, "AccessDenied")


def is_upload(request: Request) -> bool:
    """Whether the request creates an object, and so may have an ACL."""
    return request.method in ("PUT", "POST") and "uploadId" not in request.query


class InstalledRclone(Tools):
    """The server has enough data for a multipart upload."""

    def setUp(self) -> None:
        super().setUp()
        self.bucket = MockBucket(self)
        self.version = tuple(map(int, re.findall(r"\d+", subprocess.check_output(["rclone", "version"], text=True))[:2]))
        self.node = self.start()
        self.node.ask("SET", "key", os.urandom(200_000))
        self.patch("tarn_cluster.subcommands.backup.retry.DELAY_SECONDS_MIN", 0)
        os.environ["RCLONE_LOW_LEVEL_RETRIES"] = "1"    # The tool must retry by itself.

    def patch(self, name: str, value: object) -> None:
        patch = mock.patch(name, value)
        patch.start()
        self.addCleanup(patch.stop)

    def assert_restorable(self) -> None:
        data = self.data()
        self.flush()
        self.tool("restore", URL, "--yes")
        self.assertTrue(self.data() == data)

    def test_a_kms_bucket_of_another_account_gets_its_default_key_and_the_acl_that_it_demands(self) -> None:
        self.bucket.is_encrypted = True
        self.bucket.refuse = lambda request: DENIED if is_upload(request) and \
            request.headers.get("x-amz-acl") != "bucket-owner-full-control" else None
        os.environ.update(RCLONE_S3_PROVIDER="Minio")   # Like AWS, it has rclone check the ETag of a multipart upload.
        self.tool("backup", URL)
        self.assertFalse([name for request in self.bucket.requests for name in request.headers if "encryption" in name])
        self.assert_restorable()

    def test_a_bucket_without_acls_works(self) -> None:
        self.bucket.refuse = lambda request: (400, "AccessControlListNotSupported") \
            if request.headers.get("x-amz-acl") == "private" else None
        self.tool("backup", URL)
        self.assertIn("x/cluster.json", self.bucket.objects)

    def test_r2_and_a_login_without_the_permission_for_acls_need_a_newer_rclone(self) -> None:
        self.bucket.reports_versions = True
        is_old = self.version < VERSION_WITHOUT_LIMITS
        refusals: List[Callable[[Request], Refusal]] = [
            lambda request: (501, "NotImplemented") if "versionId" in request.query else None,
            lambda request: DENIED if "x-amz-acl" in request.headers else None]
        for number, self.bucket.refuse in enumerate(refusals):
            said = self.tool("backup", f"{URL}{number}", status=REFUSED if is_old else 0)
            self.assertEqual(UPGRADE in said, is_old, said)

    def test_a_crypt_remote_in_a_kms_bucket_needs_a_newer_rclone(self) -> None:
        self.bucket.is_encrypted = True
        os.environ.update(RCLONE_CONFIG_SECRET_TYPE="crypt", RCLONE_CONFIG_SECRET_REMOTE=":s3:bucket/x",
                          RCLONE_CONFIG_SECRET_PASSWORD=rclone("obscure", "password")[0])
        configure_s3(environment := dict(os.environ), URL)
        os.environ.update(environment)
        is_old = self.version < VERSION_FOR_CRYPT
        said = self.tool("backup", "secret://x", "--data-only", status=REFUSED if is_old else 0)
        self.assertEqual("install rclone 1.62 or later" in said, is_old, said)

    def test_permissions_for_a_path_suffice_and_missing_ones_are_named(self) -> None:
        self.bucket.refuse = lambda request: DENIED if request.key and not request.key.startswith("x/") else None
        self.tool("backup", URL, "--data-only")
        self.assertRegex(self.tool("backup", "s3://bucket/y", status=REFUSED), "AccessDenied.*s3:PutObject")
        self.bucket.refuse = lambda request: DENIED if request.key else None
        self.assertRegex(self.tool("restore", URL, status=REFUSED), "cannot read .*cluster.json.*s3:GetObject")

    def test_a_bucket_that_corrupts_uploads_is_not_taken_for_an_encrypted_one(self) -> None:
        self.bucket.alter = bytes.upper
        self.assertIn("other contents than were uploaded", self.tool("backup", URL, status=REFUSED))
        self.assertEqual(self.bucket.objects, {})

    def test_each_step_survives_a_503(self) -> None:
        self.node.ask("SET", "key", "small")
        self.tool("backup", f"{URL}/2001-01-01T000000Z", "--data-only")
        seen: Dict[Tuple[str, str], int] = {}

        def refuse_at_first(request: Request) -> Refusal:
            """rclone sends a request twice before it fails."""
            step = request.method, os.path.splitext(request.key)[1]
            seen[step] = seen.get(step, 0) + 1
            return BUSY if request.method != "HEAD" and seen[step] <= 2 else None
        self.bucket.refuse = refuse_at_first
        self.assertIn("Deleted 1 old backup", self.tool("backup", URL, "--keep", 1, "--data-only"))
        self.assertEqual(sorted(map(os.path.basename, self.bucket.objects)), ["cluster.json", "shard-1.rdb"])
        self.assertIn("1 key restored", self.tool("restore", f"s3://bucket/{os.path.dirname(min(self.bucket.objects))}",
                                                  "--yes", "--replace"))

    def test_a_lasting_503_ends_the_retries(self) -> None:
        self.patch("tarn_cluster.subcommands.backup.retry.RETRY_SECONDS", 0)
        self.bucket.refuse = lambda _: BUSY
        self.assertRaisesRegex(TransientError, "SlowDown", RemoteStorage(URL).list, "s3://bucket")

    def test_an_archived_or_locked_backup_hides_no_other(self) -> None:
        self.tool("backup", URL, "--data-only")
        model, self.bucket.objects = self.bucket.objects, {}
        for year, key in itertools.product((2001, 2002, 2003), model):
            self.bucket.objects[f"x/{year}-01-01T000000Z/{os.path.basename(key)}"] = model[key]
        refusals = {("GET", "x/2003"): (403, "InvalidObjectState"), ("DELETE", "x/2002"): DENIED}
        self.bucket.refuse = lambda request: refusals.get((request.method, request.key[:6]))
        self.assertRegex(self.tool("backup", URL, "--keep", 1, "--data-only", status=1),
                         "Deleted 1 old backup.\nSkipped 1 unreadable backup.*2003.*\n.*could not be deleted.*2002")
        self.assertRegex(self.tool("restore", URL, status=REFUSED), "2002-01-01T000000Z  about 1 key\n.*Skipped.*2003.*GLACIER")


class CurrentRclone(InstalledRclone):
    def setUp(self) -> None:
        found = subprocess.check_output([f"{TOP}/tests/with-server", CURRENT_RCLONE, "PROGRAM", "printenv", "PROGRAM"], text=True)
        if "skipped:" in found:
            self.skipTest(f"{CURRENT_RCLONE} is not available: {found.strip().rpartition(': ')[2]}")
        patch = mock.patch.dict(os.environ, PATH=f"{os.path.dirname(found.splitlines()[-1])}:{os.environ['PATH']}")
        patch.start()
        self.addCleanup(patch.stop)
        super().setUp()


class Pauses(Tools):
    def test_a_transfer_that_the_node_drops_during_a_pause_is_repeated(self) -> None:
        """For --at, the test cancels the job, as the node would do after a minute."""
        bucket, node = MockBucket(self), self.start("--repl-timeout", "1")
        os.environ.update(RCLONE_S3_UPLOAD_CONCURRENCY="1", RCLONE_BUFFER_SIZE="0")
        node.ask_in_turn([("SET", number, os.urandom(1 << 20)) for number in range(24)])
        has_paused = threading.Event()
        jobs = mock.Mock(wraps=UndoJob)

        def pause_once(request: Request) -> None:
            if "partNumber" in request.query and not has_paused.is_set():
                has_paused.set()
                if words:
                    node.ask("UNDO", "CANCEL", jobs.call_args.args[1])
                else:
                    eventually(lambda: "did not read any data" in node.server.log_tail())
        bucket.refuse = pause_once
        with mock.patch("tarn_cluster.subcommands.backup.backup.PAUSE_SECONDS_MIN", 0), mock.patch("tarn_cluster.subcommands.backup.retry.DELAY_SECONDS_MIN", 0), \
                mock.patch("tarn_cluster.subcommands.undo.undo_job.UndoJob", jobs):
            for words in [], ["--at", "now"]:
                bucket.objects.clear()
                bucket.requests.clear()
                has_paused.clear()
                self.assertIn(" 24.0 MiB ", self.tool("backup", URL, *words))
                self.assertEqual(sum("uploads" in request.query for request in bucket.requests), 2)
                self.tool("restore", URL, "--dry-run")

    def test_a_node_that_restarts_empty_before_a_repeated_transfer_replaces_no_backup(self) -> None:
        bucket, node = MockBucket(self), self.start("--appendonly", "no", "--save", "")
        node.ask("SET", "key", "value")
        self.tool("backup", f"{URL}/2001-01-01T000000Z", "--data-only")
        before, create = dict(bucket.objects), RemoteStorage.create
        has_failed = threading.Event()

        def fail_once(storage: RemoteStorage, path: str, expected_bytes: int = 0) -> Any:
            if path.endswith(".rdb") and not has_failed.is_set():
                has_failed.set()
                node.server.process.kill()
                node.server.process.wait()
                node.server.start()
                raise TransientError("SlowDown")
            return create(storage, path, expected_bytes)
        with mock.patch.object(RemoteStorage, "create", fail_once):
            self.assertIn("has restarted", self.tool("backup", URL, "--keep", 1, "--data-only", status=REFUSED))
        self.assertEqual(bucket.objects, before)

    def test_only_the_first_listing_has_a_short_time_limit(self) -> None:
        bucket = MockBucket(self)
        storage = RemoteStorage(URL)
        storage.write(f"{URL}/file", b"text")
        self.assertEqual(storage.list(URL), {"file": 4})
        with mock.patch("tarn_cluster.subcommands.backup.rclone.ANSWER_SECONDS_MAX", 1e-6):
            self.assertEqual((storage.list(URL), storage.read(f"{URL}/file")), ({"file": 4}, b"text"))
            storage.delete(f"{URL}/file")
        self.assertEqual(bucket.objects, {})


class Damage(Tools):
    def test_odd_descriptions_are_reported_as_damaged(self) -> None:
        self.start().ask("SET", "key", "value")
        good, odd = (Path(self.folder, "series", f"{year}-01-01T000000Z") for year in (2001, 2002))
        self.tool("backup", good)
        shutil.copytree(good, odd)
        facts = json.loads((good / "cluster.json").read_bytes())
        row = facts["shards"][0]
        changes: List[Dict[str, Any]] = [
            {"shards": []}, {"shards": [row, row]}, {"format": 0}, {"format": "1"}, {"started": "\ud800"},
            {"spread_databases": float("inf")},
            *({"shards": [{**row, "file": name}]} for name in ("", "..", "a\0", 1)),
            *(change for number in (float("inf"), float("nan"), 10 ** 400, -1, None) for change in (
                {"used_databases": number}, {"compression_saved_bytes": number}, {"shards": [{**row, "bytes": number}]},
                {"shards": [{**row, "keys_about": number}]}))]
        for text in ("[" * 100_000, *(json.dumps({**facts, **change}) for change in changes)):
            self.assertRaisesRegex(UnknownFormat, "is damaged", parse_description, "x", text.encode())
        config = json.loads((good / "config.json").read_bytes())
        for text in "[" * 100_000, json.dumps({**config, "users": {"\ud800": "on"}}):
            (odd / "config.json").write_text(text)
            self.assertIn("config.json is damaged", self.tool("restore", odd, "--with-config", status=REFUSED))
        (odd / "cluster.json").write_text("[" * 100_000)
        (good / "shard-1.rdb").unlink()
        self.assertRegex(self.tool("restore", good.parent, status=REFUSED), "2001.*a file is missing.*\n.*Skipped.*2002.*damaged")
        self.assertRegex(self.tool("backup", good.parent, "--keep", 1), "Deleted 1 old backup.\nSkipped 1 unreadable backup")


class Providers(unittest.TestCase):
    def test_the_endpoint_selects_the_provider(self) -> None:
        for endpoint, provider in (("", "AWS"), ("https://account.eu.r2.cloudflarestorage.com/", "Cloudflare"),
                                   ("https://s3.example.com", "Other")):
            environment = {"AWS_ACCESS_KEY_ID": "key", "AWS_ENDPOINT_URL": endpoint}
            configure_s3(environment, URL)
            self.assertEqual(environment["RCLONE_S3_PROVIDER"], provider)
