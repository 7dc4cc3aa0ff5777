"""Tests of utils/cluster, which runs the local cluster of "utils/run --cluster"."""

import os
import subprocess
from pathlib import Path

import undo_test


class LocalCluster(undo_test.Tools):
    """Each test is named after what it proves."""

    def test_stop_succeeds_if_no_process_reaps_the_nodes(self) -> None:
        # This process does not reap the server, like the first process of a container that runs "sleep infinity".
        directory = Path(self.folder)
        (directory / "port").write_text("7001\n", encoding="ascii")
        (directory / "7001").mkdir()
        process = self.start("--pidfile", str(directory / "7001" / "server.pid")).server.process
        output = subprocess.run([os.path.join(undo_test.TOP, "utils", "cluster"), "stop"], check=True, text=True,
                                env={**os.environ, "TARN_CLUSTER_FOLDER": self.folder}, stdout=subprocess.PIPE).stdout
        self.assertIn("Stopped 1 nodes", output)
        self.assertEqual(process.poll(), 0, "the server must have exited before the command returns")
