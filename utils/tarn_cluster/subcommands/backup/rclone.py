"""Runs rclone, which does all access to remote storage.

The URL NAME://PATH means rclone's NAME:PATH. Unless a remote is named s3, s3:// is configured by the environment.
Other schemes never select a backend by themselves, because some backends, such as "local" and "memory", are not remote.
"""

from __future__ import annotations

import io
import os
import re
import selectors
import shutil
import subprocess
import tempfile
import threading
from contextlib import contextmanager, suppress
from typing import IO, Any, Dict, Iterator, Mapping, Optional, Sequence, Tuple, Type

from ...connection.cancellation import Stopped, on_stop
from ...connection.link import PASSWORD_VARIABLES
from ...model.node import printable
from .rdb import FileError
from .retry import TransientError
from .s3_options import configure_s3, download_advice, upload_advice

NOT_FOUND_CODES = (3, 4)
EXIT_SECONDS_MAX = 5            # after SIGTERM, to abort a multipart upload
ANSWER_SECONDS_MAX = 60         # for the first command; rclone's own timeout is multiplied by two levels of retries
STALL_SECONDS_MAX = 960         # a pause of ten minutes, five more until rclone replaces a dead connection, and a margin
UPLOAD_RATE_MIN = 1 << 20       # bytes per second, for backends that upload only after the end of their input
SHORT_RETRIES = "3"             # few enough that rclone reports a refused connection within ANSWER_SECONDS_MAX
ERROR_CHARACTERS_MAX = 600
# Without these options, a typing error would create a bucket.
NO_NEW_BUCKETS = {"RCLONE_S3_NO_CHECK_BUCKET": "true", "RCLONE_GCS_NO_CHECK_BUCKET": "true",
                  "RCLONE_AZUREBLOB_NO_CHECK_CONTAINER": "true"}
WRAPPER_TYPES = ("alias", "chunker", "combine", "compress", "crypt", "hasher", "union")     # these can lead to S3
S3_PARTS_MAX = 10000
S3_PART_MIB_DEFAULT = 5
# rclone has no exit code for transient failures, so they are recognized by the wording of its backends and of Go.
BUSY = re.compile(r"(?i)\b(?:status ?code|error|response):? \(?(?:408|429|50[0234])\b|\b(?:SlowDown|RequestTimeout)\b|"
                  r"\b(?:Service Unavailable|Too Many Requests|Bad Gateway|Gateway Timeout)\b")
DISCONNECTED = re.compile(r"\b(?:dial|read|write) tcp\b|\bEOF\b|\bconnection (?:reset|lost|broken)\b|\bbroken pipe\b|"
                          r"\btimeout (?:awaiting|exceeded)\b|\bhandshake timeout\b|\bclosed (?:idle|network) connection\b")


class MissingError(FileError):
    """The remote file or directory does not exist."""


class UnresponsiveError(FileError):
    """A command has made no progress for too long."""

    def __init__(self, failure: str, seconds: Optional[float]) -> None:
        super().__init__(f"{failure}: the storage endpoint did not respond for {seconds} s. Check its address and the network, "
                         "or set RCLONE_TIMEOUT=5m to wait longer")


class _TimedPipe(io.RawIOBase):
    """Owns a pipe to or from rclone. An operation raises UnresponsiveError if it waits for `seconds`."""

    def __init__(self, pipe: IO[bytes], failure: str, seconds: Optional[float]) -> None:
        super().__init__()
        self.name = pipe.name
        self.written_bytes = 0
        self._pipe, self._failure, self._seconds = pipe, failure, seconds
        self._selector = selectors.PollSelector()
        self._selector.register(pipe, selectors.EVENT_WRITE if pipe.writable() else selectors.EVENT_READ)
        os.set_blocking(pipe.fileno(), False)

    def readable(self) -> bool:
        return self._pipe.readable()

    def writable(self) -> bool:
        return self._pipe.writable()

    def readinto(self, buffer: Any) -> int:
        self._wait()
        return os.readv(self._pipe.fileno(), [buffer])

    def write(self, content: Any) -> int:
        self._wait()
        count = os.write(self._pipe.fileno(), content)
        self.written_bytes += count
        return count

    def close(self) -> None:
        self._pipe.close()
        super().close()

    def _wait(self) -> None:
        if not self._selector.select(self._seconds):
            raise UnresponsiveError(self._failure, self._seconds)


class Rclone:
    """One remote. Failures raise FileError. Once `stop` is set, running commands end and raise Stopped."""

    def __init__(self, url: str) -> None:
        self.stop: Optional[threading.Event] = None
        self._environment = {name: value for name, value in {**NO_NEW_BUCKETS, **os.environ}.items()
                             if name not in (*PASSWORD_VARIABLES, "TARN_NODE")}
        with self._start(["listremotes", "--long"], f"cannot access {url}", self._environment) as output:
            types = dict(re.findall(r"(?m)^([^:\n]+): *(\S*)", output.read().decode(errors="replace")))
        scheme = url.partition("://")[0]
        scheme = scheme if scheme in types else scheme.lower()
        self._prefix = f"{scheme}:"
        if scheme not in types:
            if scheme in ("http", "https"):
                raise FileError(f"cannot access {url}: set AWS_ENDPOINT_URL to the address of the S3 server, and use "
                                "s3://BUCKET/PATH")
            if scheme != "s3":
                raise FileError(f"cannot access {url}: rclone has no remote named '{scheme}'. Create it with "
                                "`rclone config`, or use s3://BUCKET/PATH")
            self._prefix = ":s3:"
            configure_s3(self._environment, url)
        self.is_s3 = types.get(scheme, "s3") == "s3"
        self.may_be_s3 = self.is_s3 or types[scheme] in WRAPPER_TYPES
        # The AWS library in rclone 1.60 fails if it sees this variable.
        if (bundle := self._environment.pop("AWS_CA_BUNDLE", "")) and self.may_be_s3:
            self._environment.setdefault("RCLONE_CA_CERT", bundle)

    @contextmanager
    def output(self, action: str, url: str, *command: str) -> Iterator[IO[bytes]]:
        """Runs a command on the URL. The caller must read all of its output. `action` is a verb for error messages."""
        with self._start([*command, self._path(url)], f"cannot {action} {url}", self._environment) as pipe:
            yield pipe

    def run(self, action: str, url: str, *command: str, is_first: bool = False) -> bytes:
        """Returns the output of a short command. With `is_first`, the storage has not answered yet, so a failure to reach
        it is reported soon, as a probable mistake in the configuration."""
        environment = {"RCLONE_LOW_LEVEL_RETRIES": SHORT_RETRIES, **self._environment}
        with self._start([*command, self._path(url)], f"cannot {action} {url}", environment, is_first) as pipe:
            return pipe.read()

    @contextmanager
    def upload(self, url: str, expected_bytes: int) -> Iterator[IO[bytes]]:
        """Streams to a file. S3 limits the number of parts, so they are sized for twice the expected bytes."""
        environment = dict(self._environment)
        if (part_mib := (2 * expected_bytes // S3_PARTS_MAX >> 20) + 1) > S3_PART_MIB_DEFAULT:
            environment.setdefault("RCLONE_S3_CHUNK_SIZE", f"{part_mib}M")
        with self._start(["rcat", self._path(url)], f"cannot write {url}", environment) as pipe:
            yield pipe

    def add_options(self, options: Mapping[str, str]) -> bool:
        """Sets those of the variables that are not set yet, for all later commands. Returns whether there were any."""
        is_changed = not options.keys() <= self._environment.keys()
        self._environment = {**options, **self._environment}
        return is_changed

    def _version(self) -> Tuple[int, ...]:
        """Returns rclone's major and minor version, or an empty tuple."""
        with suppress(FileError), self._start(["version"], "cannot run rclone", self._environment) as pipe:
            if found := re.match(rb"rclone v(\d+)\.(\d+)", pipe.read()):
                return int(found[1]), int(found[2])
        return ()

    def _path(self, url: str) -> str:
        return self._prefix + url.partition("://")[2]

    @contextmanager
    def _start(self, words: Sequence[str], failure: str, environment: Dict[str, str],
               is_first: bool = False) -> Iterator[IO[bytes]]:
        """Yields the input of rcat, or the output of another command. rclone has exited when the block is left.

        Each wait for rclone is limited, unless the user has set rclone's own timeout.
        """
        seconds = None if "RCLONE_TIMEOUT" in environment else ANSWER_SECONDS_MAX if is_first else STALL_SECONDS_MAX
        with tempfile.TemporaryFile() as errors:
            process = _spawn(words, failure, environment, errors)
            pipe = process.stdin or process.stdout
            assert pipe
            timed = _TimedPipe(pipe, failure, seconds)
            pipe = io.BufferedWriter(timed) if process.stdin else io.BufferedReader(timed)
            is_broken = False
            try:
                with on_stop(self.stop, lambda: _terminate(process)):
                    try:
                        yield pipe
                        pipe.flush()    # close() would end the input even after a timeout
                        pipe.close()
                    except (UnresponsiveError, TransientError):
                        raise
                    except (BrokenPipeError, FileError):
                        is_broken = True
                        with suppress(subprocess.TimeoutExpired):
                            process.wait(EXIT_SECONDS_MAX)
                    else:
                        if seconds and timed.written_bytes and not self.is_s3:
                            seconds += timed.written_bytes // UPLOAD_RATE_MIN
                        process.wait(seconds)
            except subprocess.TimeoutExpired:
                raise UnresponsiveError(failure, seconds) from None
            finally:
                # In this order, because rclone would take the end of its input for the end of the file.
                _terminate(process)
                with suppress(OSError, UnresponsiveError):
                    pipe.close()
            if process.returncode or is_broken:
                if self.stop and self.stop.is_set():
                    raise Stopped("interrupted")
                message = _last_message(errors) or f"exit code {process.returncode}"
                raise _error_class(process.returncode, message, is_first)(
                    f"{failure}: rclone: {message[:ERROR_CHARACTERS_MAX]}{self._advice(words[0], message)}")

    def _advice(self, command: str, message: str) -> str:
        """Returns sentences on permissions and versions to append to rclone's error."""
        if not self.may_be_s3 or command not in ("cat", "rcat"):
            return ""
        return download_advice(message) if command == "cat" else upload_advice(message, self._version())


def _error_class(exit_code: int, message: str, is_first: bool) -> Type[FileError]:
    """Classifies a failure of rclone."""
    if exit_code in NOT_FOUND_CODES:
        return MissingError
    return TransientError if BUSY.search(message) or not is_first and DISCONNECTED.search(message) else FileError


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
    """Returns the last entry of rclone's log as one line, without its time and the name of rclone's command."""
    errors.seek(0)
    entry = re.split(rb"(?m)^\d{4}/\d\d/\d\d [\d:]+ ", errors.read())[-1]
    entry = re.sub(rb"^(?:[A-Z]+ ?: )?Failed to \w+(?: with \d+ errors: last error was)?: (?:error in ListJSON: )?", b"", entry)
    return printable(b" ".join(entry.split()))
