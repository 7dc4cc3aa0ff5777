"""Runs rclone, which does all access to remote storage.

The URL NAME://PATH means rclone's NAME:PATH. Unless a remote is named s3, s3:// is configured by the environment.
Other schemes never select a backend by themselves, because some backends, such as "local" and "memory", are not remote.
"""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import tempfile
import threading
from contextlib import contextmanager, suppress
from typing import IO, Dict, Iterator, Optional, Sequence

from .cancellation import Stopped, on_stop
from .link import PASSWORD_VARIABLES
from .node import printable
from .rdb import FileError

NOT_FOUND_CODES = (3, 4)
EXIT_SECONDS_MAX = 5            # after SIGTERM, to abort a multipart upload
ERROR_CHARACTERS_MAX = 600
S3_PARTS_MAX = 10000
S3_PART_MIB_DEFAULT = 5
# The variables of the AWS tools, with their options in rclone. The first one that is set wins.
S3_OPTIONS = {"AWS_ACCESS_KEY_ID": "ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY": "SECRET_ACCESS_KEY",
              "AWS_SESSION_TOKEN": "SESSION_TOKEN", "AWS_REGION": "REGION", "AWS_DEFAULT_REGION": "REGION",
              "AWS_ENDPOINT_URL_S3": "ENDPOINT", "AWS_ENDPOINT_URL": "ENDPOINT"}


class MissingError(FileError):
    """The remote file or directory does not exist."""


class Rclone:
    """One remote. Failures raise FileError. Once `stop` is set, running commands end and raise Stopped."""

    def __init__(self, url: str) -> None:
        self.stop: Optional[threading.Event] = None
        self._environment = {name: value for name, value in os.environ.items() if name not in PASSWORD_VARIABLES}
        scheme = url.partition("://")[0]
        with self._start(["listremotes"], f"cannot access {url}", self._environment) as output:
            remotes = output.read().decode(errors="replace").splitlines()
        self._prefix = f"{scheme}:"
        if self._prefix not in remotes:
            if scheme != "s3":
                raise FileError(f"cannot access {url}: rclone has no remote named '{scheme}'. Create it with "
                                "`rclone config`, or use s3://BUCKET/PATH")
            self._prefix = ":s3:"
            _configure_s3(self._environment, url)

    @contextmanager
    def output(self, action: str, url: str, *command: str) -> Iterator[IO[bytes]]:
        """Runs a command on the URL. The caller must read all of its output. `action` is a verb for error messages."""
        with self._start([*command, self._path(url)], f"cannot {action} {url}", self._environment) as pipe:
            yield pipe

    def run(self, action: str, url: str, *command: str) -> bytes:
        """Like output(), but returns the whole output."""
        with self.output(action, url, *command) as pipe:
            return pipe.read()

    @contextmanager
    def upload(self, url: str, expected_bytes: int) -> Iterator[IO[bytes]]:
        """Streams to a file. S3 limits the number of parts, so they are sized for twice the expected bytes."""
        environment = dict(self._environment)
        if (part_mib := (2 * expected_bytes // S3_PARTS_MAX >> 20) + 1) > S3_PART_MIB_DEFAULT:
            environment.setdefault("RCLONE_S3_CHUNK_SIZE", f"{part_mib}M")
        with self._start(["rcat", self._path(url)], f"cannot write {url}", environment) as pipe:
            yield pipe

    def _path(self, url: str) -> str:
        return self._prefix + url.partition("://")[2]

    @contextmanager
    def _start(self, words: Sequence[str], failure: str, environment: Dict[str, str]) -> Iterator[IO[bytes]]:
        """Yields the input of rcat, or the output of another command. rclone has exited when the block is left."""
        with tempfile.TemporaryFile() as errors:
            process = _spawn(words, failure, environment, errors)
            pipe = process.stdin or process.stdout
            assert pipe
            is_broken = False
            try:
                with on_stop(self.stop, lambda: _terminate(process)):
                    try:
                        yield pipe
                        pipe.close()
                    except (BrokenPipeError, FileError):
                        is_broken = True
                        with suppress(subprocess.TimeoutExpired):
                            process.wait(EXIT_SECONDS_MAX)
                    else:
                        process.wait()
            finally:
                # In this order, because rclone would take the end of its input for the end of the file.
                _terminate(process)
                with suppress(OSError):
                    pipe.close()
            if process.returncode or is_broken:
                if self.stop and self.stop.is_set():
                    raise Stopped("interrupted")
                kind = MissingError if process.returncode in NOT_FOUND_CODES else FileError
                raise kind(f"{failure}: rclone: {_last_message(errors) or f'exit code {process.returncode}'}")


def _configure_s3(environment: Dict[str, str], url: str) -> None:
    """Adds the options for s3://. rclone's own variables take precedence."""
    for variable, option in S3_OPTIONS.items():
        if environment.get(variable):
            environment.setdefault(f"RCLONE_S3_{option}", environment[variable])
    if not environment.get("RCLONE_S3_ACCESS_KEY_ID") and not environment.get("RCLONE_S3_ENV_AUTH"):
        raise FileError(f"cannot access {url}: no credentials. Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or "
                        "RCLONE_S3_ENV_AUTH=true for a profile or an IAM role")
    environment.setdefault("RCLONE_S3_PROVIDER", "Other" if environment.get("RCLONE_S3_ENDPOINT") else "AWS")
    environment.setdefault("RCLONE_S3_NO_CHECK_BUCKET", "true")     # or a typing error would create a bucket


def _spawn(words: Sequence[str], failure: str, environment: Dict[str, str], errors: IO[bytes]) -> subprocess.Popen[bytes]:
    """Starts rclone in a session of its own, so that Ctrl-C reaches only this process. It ends if we are killed."""
    if not shutil.which("rclone"):
        raise FileError(f"{failure}: URLs need rclone. Install the package rclone")
    stdin, stdout = (subprocess.PIPE, subprocess.DEVNULL) if words[0] == "rcat" else (subprocess.DEVNULL, subprocess.PIPE)
    try:
        return subprocess.Popen(["setpriv", "--pdeathsig", "KILL", "rclone", *words, "--ask-password=false", "--progress=false"],
                                stdin=stdin, stdout=stdout, stderr=errors, env=environment, start_new_session=True)
    except OSError as error:
        raise FileError(f"{failure}: cannot run rclone: {error}") from None


def _terminate(process: subprocess.Popen[bytes]) -> None:
    """Ends the process, if it still runs."""
    process.terminate()
    try:
        process.wait(EXIT_SECONDS_MAX)
    except subprocess.TimeoutExpired:
        process.kill()
        process.wait()


def _last_message(errors: IO[bytes]) -> str:
    """Returns the last entry of rclone's log as one line, without its time."""
    errors.seek(0)
    entry = re.split(rb"(?m)^\d{4}/\d\d/\d\d [\d:]+ ", errors.read())[-1]
    return printable(b" ".join(entry.split()))[:ERROR_CHARACTERS_MAX]
