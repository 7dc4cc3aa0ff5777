"""A real S3 server on loopback, and a proxy that interrupts its transfers.

Static keys, an explicit endpoint and disabled telemetry ensure that no other address is contacted.
"""

import json
import os
import shutil
import socket
import subprocess
import threading
import unittest
from contextlib import suppress
from pathlib import Path
from typing import Dict, List
from unittest import mock

from advice import TOP, eventually
from compat.server import die_with_parent, port_pick

PACKAGE = "seaweedfs=4.18"
PARTS = ("master", "volume", "filer", "s3")
KEY, SECRET = "test-key", "test-secret"
LARGE_BYTES = 1 << 20


class Proxy:
    """Applies `fault`, which is "hang" or "cut", to each connection that has carried LARGE_BYTES in one direction."""

    def __init__(self, target_port: int, address: str = "127.0.0.1") -> None:
        self.fault = ""
        self.has_struck = threading.Event()
        self.is_released = threading.Event()    # cuts the hanging connections
        self._target = ("127.0.0.1", target_port)
        self._listener = socket.create_server((address, 0))
        self.port: int = self._listener.getsockname()[1]
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self) -> None:
        while True:
            ends = self._listener.accept()[0], socket.create_connection(self._target)
            for pair in ends, ends[::-1]:
                threading.Thread(target=self._copy, args=pair, daemon=True).start()

    def _copy(self, source: socket.socket, target: socket.socket) -> None:
        size_bytes = 0
        with suppress(OSError):
            while part := source.recv(1 << 16):
                size_bytes += len(part)
                if (fault := self.fault) and size_bytes > LARGE_BYTES:
                    self.has_struck.set()
                    if fault == "hang":
                        self.is_released.wait()
                    break
                target.sendall(part)
        for end in source, target:
            with suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)


def isolate_rclone(test: unittest.TestCase, variables: Dict[str, str]) -> None:
    """Replaces this machine's storage configuration with these variables."""
    if not shutil.which("rclone"):
        test.skipTest("rclone is not installed")
    kept = {name: value for name, value in os.environ.items()
            if not name.startswith(("AWS_", "RCLONE_")) and not name.lower().endswith("_proxy")}
    patch = mock.patch.dict(os.environ, {**kept, "RCLONE_CONFIG": os.devnull, **variables}, clear=True)
    patch.start()
    test.addCleanup(patch.stop)


def start_s3(test: unittest.TestCase, directory: Path, address: str = "127.0.0.1") -> Proxy:
    """Starts SeaweedFS with the bucket "bucket". s3:// then leads through the proxy, and the remote "direct" does not.

    The proxy listens on `address`, which a test with its own network can set for its pods."""
    found = subprocess.check_output([f"{TOP}/tests/with-server", PACKAGE, "PROGRAM", "printenv", "PROGRAM"], text=True).strip()
    if "skipped:" in found:
        test.skipTest(f"SeaweedFS is not available: {found.rpartition(': ')[2]}")
    ports = {f"{part}.port{kind}": port_pick() for part in PARTS for kind in ("", ".grpc")}
    proxy = Proxy(ports["s3.port"], address)
    direct = {"TYPE": "s3", "PROVIDER": "Other", "ACCESS_KEY_ID": KEY, "SECRET_ACCESS_KEY": SECRET,
              "ENDPOINT": f"http://127.0.0.1:{ports['s3.port']}"}
    isolate_rclone(test, {"AWS_ACCESS_KEY_ID": KEY, "AWS_SECRET_ACCESS_KEY": SECRET, "AWS_EC2_METADATA_DISABLED": "true",
                          "AWS_ENDPOINT_URL": f"http://{address}:{proxy.port}", "RCLONE_LOW_LEVEL_RETRIES": "1",
                          **{f"RCLONE_CONFIG_DIRECT_{name}": value for name, value in direct.items()}})
    directory.mkdir()
    (directory / "s3.json").write_text(json.dumps({"identities": [
        {"name": "test", "credentials": [{"accessKey": KEY, "secretKey": SECRET}], "actions": ["Admin"]}]}))
    # pylint: disable-next=consider-using-with,subprocess-popen-preexec-fn
    server = subprocess.Popen(
        [Path(found.splitlines()[-1]).with_name("weed"), "-logtostderr", "server", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1",
         "-master.telemetry=false", "-master.volumeSizeLimitMB=64", "-volume.max=32", "-s3", "-s3.config=s3.json",
         "-master.peers=none", "-s3.port.iceberg=0", "-s3.localSocket=s3.sock", "-filer.localSocket=filer.sock",
         *(f"-{name}={port}" for name, port in ports.items())],
        cwd=directory, env={}, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, preexec_fn=die_with_parent)
    for part in PARTS:
        test.addCleanup(Path(f"/tmp/seaweedfs-{part}-grpc-{ports[f'{part}.port.grpc']}.sock").unlink, missing_ok=True)
    test.addCleanup(server.wait)
    test.addCleanup(server.kill)
    test.addCleanup(proxy.is_released.set)
    eventually(lambda: _listens(ports["s3.port"]))
    eventually(lambda: rclone("rcat", "direct:bucket/unrelated", content=b"text") == [])
    return proxy


def _listens(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def rclone(*words: str, content: bytes = b"") -> List[str]:
    """Runs rclone, and returns its sorted lines."""
    done = subprocess.run(["rclone", *words], input=content, capture_output=True, check=False)
    assert done.returncode == 0, done.stderr
    return sorted(done.stdout.decode().splitlines())
