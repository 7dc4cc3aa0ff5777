"""Backups to a real S3 server. One test has all steps, because that server takes seconds to start."""

import os
import re
import signal
import subprocess
from contextlib import ExitStack
from pathlib import Path
from typing import List
from unittest import mock

from advice import PATIENCE_SECONDS
from compat.server import REDIS_SERVER
from restore_test import REFUSED
from s3_server import Proxy, rclone, start_s3
from tarn_cluster.subcommands.backup.rdb import FileError
from tarn_cluster.subcommands.backup.storage import RemoteStorage
from tarn_cluster.subcommands.restore.restore_by_batches import BatchRestore
from undo_test import TOP, Tools

SERIES = "s3://bucket/tarn"
# The tool has no room for a local copy.
TOOL = ["prlimit", "--fsize=65536", f"{TOP}/utils/tarn-cluster"]


def files() -> List[str]:
    return rclone("lsf", "-R", "--files-only", "direct:bucket/tarn")


class S3(Tools):
    """The large value needs a multipart upload."""

    def test_a_lost_cluster_is_restored_despite_interrupted_transfers(self) -> None:
        proxy = start_s3(self, Path(self.folder, "s3"))
        for name in "RETRY_SECONDS", "DELAY_SECONDS_MIN":
            patch = mock.patch(f"tarn_cluster.subcommands.backup.retry.{name}", 0)
            patch.start()
            self.addCleanup(patch.stop)
        self.create(2)
        self.write({b"large": os.urandom(6 << 20)})
        for node in self.nodes:
            node.ask("ACL", "SETUSER", "app", "on", ">secret")
        data = self.data()
        with mock.patch.dict(os.environ, AWS_SECRET_ACCESS_KEY="wrong"):
            self.assertRegex(self.tool("backup", SERIES, status=REFUSED), "cannot list s3://.*SignatureDoesNotMatch")
        with mock.patch.dict(os.environ, AWS_CA_BUNDLE="absent.pem"):
            self.assertRegex(self.tool("backup", SERIES, status=REFUSED), "--ca-cert.*absent.pem")
        for url in "s3://mistyped/tarn", "direct://mistyped/tarn":
            self.assertIn("'mistyped' does not exist", self.tool("backup", url, status=REFUSED))
        subprocess.run([*TOOL, "backup", SERIES, "--keep=1", f"--node={self.nodes[0]}"], check=True, stdout=subprocess.DEVNULL)
        self.interrupt_uploads(proxy)
        with mock.patch("tarn_cluster.subcommands.backup.backup_series.ABANDONED_SECONDS", 0):
            self.assertIn("Deleted 1 old backup.", self.tool("backup", SERIES, "--keep", 1, "--at", "now"))
        self.assertEqual(list(map(os.path.basename, files())), ["cluster.json", "config.json", "shard-1.rdb", "shard-2.rdb"])
        while self.nodes:
            self.nodes.pop().server.kill()

        self.create(1)
        self.flush()
        (url,) = re.findall(r"(\S+)  about 201 keys", self.tool("restore", SERIES, status=REFUSED))
        self.assertIn("already exists", self.tool("backup", url, status=REFUSED))
        self.interrupt_downloads(proxy, url)
        subprocess.run([*TOOL, "restore", url, "--with-config", "--yes", f"--node={self.nodes[0]}"], check=True,
                       stdout=subprocess.DEVNULL)
        self.assertTrue(self.data() == data)
        self.assertIn(b"app", self.nodes[0].ask("ACL", "USERS"))
        redis = self.start(program=REDIS_SERVER)
        said = self.tool("restore", url.replace("s3:", "direct:"), "--yes", "--node", redis)
        self.assertTrue(redis.data() == data)
        self.assertFalse(os.path.exists(re.findall(r"Downloading .* to (\S+)\. ", said)[0]))

    def interrupt_uploads(self, proxy: Proxy) -> None:
        """No failed upload looks complete, or costs the previous backup."""
        before = files()
        proxy.fault = "cut"
        self.assertRegex(self.tool("backup", SERIES, "--keep", 1, status=REFUSED), r"cannot write s3://\S+rdb: rclone")
        proxy.fault = "hang"
        for number, status in (signal.SIGTERM, 1), (signal.SIGKILL, -signal.SIGKILL):
            self.assertEqual(files(), before)
            proxy.has_struck.clear()
            with subprocess.Popen([*TOOL, "backup", SERIES, "--keep=1", f"--node={self.nodes[0]}"],
                                  stdout=subprocess.DEVNULL) as tool:
                self.assertTrue(proxy.has_struck.wait(PATIENCE_SECONDS))
                tool.send_signal(number)
            self.assertEqual(tool.returncode, status)
        proxy.fault = ""
        killed = f"{SERIES}/{os.path.dirname(files()[-1])}"
        self.assertIn("not a complete backup", self.tool("restore", killed, status=REFUSED))
        self.assertIn("in progress or was killed", self.tool("backup", killed, status=REFUSED))

    def interrupt_downloads(self, proxy: Proxy, url: str) -> None:
        """An interrupted download resumes. A lasting failure is reported both during the check and after it."""
        proxy.has_struck.clear()
        proxy.fault = "cut"
        self.tool("restore", url, "--dry-run")
        self.assertTrue(proxy.has_struck.is_set())
        proxy.fault = ""
        failure = FileError("cannot read the file")
        with mock.patch.object(RemoteStorage, "download", side_effect=failure):
            self.assertIn(str(failure), self.tool("restore", url, "--yes", status=REFUSED))
        self.assertEqual(self.data(), {})
        with ExitStack() as patches, mock.patch.object(BatchRestore, "check", lambda *_, **__: patches.enter_context(
                mock.patch.object(RemoteStorage, "download", side_effect=failure))):
            self.assertIn(str(failure), self.tool("restore", url, "--yes", status=REFUSED))
