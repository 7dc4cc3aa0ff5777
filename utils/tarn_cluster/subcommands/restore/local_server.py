"""A server of our own on this machine that has loaded an RDB file."""

from __future__ import annotations

import os
import shutil
import subprocess
import tempfile
import time
from pathlib import Path
from typing import Optional

from ...connection.link import Access, Address, DatabaseLink, Link, NodeError

PROGRAMS = ("tarn-server", "redis-server")
# Build directories in a source tree: that of utils/run, and the customary one for `../configure`.
BUILD_FOLDERS = ("build/server", "build")
USUAL_DATABASES = 16
LOG_LINES = 3
# After a failed load, redis-server prints a check of the file, which would hide the cause.
CHECK_PREFIXES = ("[offset ", "[info]", "[additional info]", "--- ")
POLL_SECONDS = 0.05


def _program_folders() -> str:
    """Returns the directories to search for programs, in the form of PATH. A tree that was built in place comes first,
    because installed programs may be older."""
    # `make install` puts the package in PREFIX/share/tarn/tarn_cluster, so `top` is then PREFIX/share.
    top = str(Path(__file__).resolve().parents[4])
    return os.pathsep.join([top, os.environ.get("PATH", os.defpath), *(os.path.join(top, name) for name in BUILD_FOLDERS),
                            os.path.join(top, "../bin")])


def find_snapshot_tool() -> Optional[str]:
    """Returns tarn-snapshot, if it is installed. The one beside TARN_SERVER comes first."""
    beside = os.path.dirname(os.environ.get("TARN_SERVER", ""))
    return shutil.which("tarn-snapshot", path=os.pathsep.join(filter(None, [beside, _program_folders()])))


def find_program(version: str) -> str:
    """The server to load a file of this version with: the same kind, if it is installed."""
    named = os.environ.get("TARN_SERVER", "")
    found = {"tarn-server": named or shutil.which("tarn-server", path=_program_folders()),
             "redis-server": shutil.which("redis-server")}
    for name in sorted(PROGRAMS, key=lambda name: name.startswith("redis") != version.startswith("Redis")):
        program = found[name]
        if program:
            return program
    raise NodeError("cannot find tarn-server or redis-server to load the RDB files: specify one with --server")


class LocalServer:
    """Listens on a unix socket that only this user reaches. It ends with this process, however that ends."""

    def __init__(self, program: str, path: str, databases: int = 1) -> None:
        self._program = program
        self._path = path
        self._folder = tempfile.mkdtemp(prefix="tarn-restore-")
        self._socket = os.path.join(self._folder, "socket")
        self._log = os.path.join(self._folder, "server.log")
        os.symlink(path, os.path.join(self._folder, "dump.rdb"))
        words = ["setpriv", "--pdeathsig", "KILL", program, "--port", "0", "--unixsocket", self._socket,
                 "--unixsocketperm", "700", "--dir", self._folder, "--dbfilename", "dump.rdb",
                 "--appendonly", "no", "--save", "", "--databases", str(max(databases, USUAL_DATABASES))]
        with open(self._log, "wb") as log:
            # Ctrl-C is for us; the server ends after us.
            self._process = subprocess.Popen(  # pylint: disable=consider-using-with
                words, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)

    def __enter__(self) -> LocalServer:
        return self

    def __exit__(self, *_: object) -> None:
        self._process.kill()
        self._process.wait()
        shutil.rmtree(self._folder, ignore_errors=True)

    def link(self, answer_seconds_max: float = 10, database: int = 0) -> Link:
        """A new connection, in that database."""
        return DatabaseLink(Address(self._socket, 0), Access(), database, answer_seconds_max)

    def is_ready(self) -> bool:
        """Whether the server has loaded its file. Waits a moment if not. Raises NodeError if the load has failed."""
        if self._process.poll() is not None:
            with open(self._log, encoding="utf-8", errors="replace") as log:
                lines = [line for line in log if not line.startswith(CHECK_PREFIXES)]
            said = "".join(lines[-LOG_LINES:]).strip()
            raise NodeError(f"{self._program} cannot load {self._path}; use --server to try another server "
                            f"binary:\n{said}")
        link = self.link()
        try:
            link.ask("PING")
            return True
        except NodeError:
            time.sleep(POLL_SECONDS)
            return False
        finally:
            link.close()
