"""The S3 server of the tool's tests, for pods in the test's own network.

    bucket.py      installs the server; the test cannot do that, because its network has no route out
"""

import os
import subprocess
import sys
import unittest
from pathlib import Path
from typing import Any

TOP = Path(__file__).resolve().parents[3]
sys.path += [str(TOP / directory) for directory in ("tests/tarn_cluster", "redis-compat", "utils")]
from s3_server import PACKAGE, rclone, start_s3  # pylint: disable=wrong-import-position

URL = "s3://bucket/production"
SECRET = "s3-keys"


class Bucket:
    """Runs until the cleanups of `test`. `values` are those of docs/helm.md, and `keys` is the content of their Secret."""

    def __init__(self, test: unittest.TestCase, directory: Path, address: str) -> None:
        start_s3(test, directory, address)
        self.keys = {name: os.environ[name] for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY")}
        variables = {"AWS_REGION": "eu-west-1", "AWS_ENDPOINT_URL": os.environ["AWS_ENDPOINT_URL"], "AWS_EC2_METADATA_DISABLED": "true"}
        self.values: dict[str, Any] = {"enabled": True, "url": URL, "existingSecret": SECRET,
                                       "extraEnvVars": [{"name": name, "value": value} for name, value in variables.items()]}

    @staticmethod
    def files() -> list[Path]:
        """Returns the objects below URL."""
        return [Path(name) for name in rclone("lsf", "-R", "--files-only", URL.replace("s3://", "direct:"))]


if __name__ == "__main__":
    subprocess.run([TOP / "tests/with-server", PACKAGE, "PROGRAM", "true"], check=True)
