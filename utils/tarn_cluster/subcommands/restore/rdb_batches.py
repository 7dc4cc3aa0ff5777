"""The keys of an RDB file as pipelines of commands. tarn-snapshot makes them: src/tools/rdb_batches.h has the form."""

from __future__ import annotations

import contextlib
import fcntl
import io
import subprocess
import threading
from typing import List, NamedTuple, Optional, Sequence

from ...connection.link import NodeError
from ...connection.resp import encode

PIPE_BYTES = 1 << 20


class DecodeError(NodeError):
    """tarn-snapshot could not read a file to its end."""


class Input(NamedTuple):
    """An RDB file, or a pipe that delivers it."""

    name: str
    pipe: Optional[int] = None

    @property
    def path(self) -> str:
        """The path that tarn-snapshot opens."""
        return self.name if self.pipe is None else f"/dev/fd/{self.pipe}"

    @property
    def descriptors(self) -> List[int]:
        """The descriptors that tarn-snapshot must inherit."""
        return [] if self.pipe is None else [self.pipe]


class Batch(NamedTuple):
    """Commands for keys of one database and one group of slots, the payload of the file's functions, or a search index."""

    kind: str                   # keys, functions or index
    database: int
    group: int
    size: int                   # how many commands; for an index, the length of its name
    keys: int
    content: bytes


class Command(NamedTuple):
    """The command for one key."""

    key: bytes
    request: bytes


def commands_of(pipeline: bytes) -> List[List[Command]]:
    """Splits a pipeline into its commands, and each MSET or MSETNX into one for each key. This is slow, and only
    needed when a node has refused keys."""
    stream = io.BytesIO(pipeline)
    commands = []
    while (start := stream.tell()) < len(pipeline):
        name, *words = [stream.read(int(stream.readline()[1:]) + 2)[:-2] for _ in range(int(stream.readline()[1:]))]
        if name.startswith(b"MSET"):
            commands.append([Command(key, encode(name, key, value)) for key, value in zip(words[::2], words[1::2])])
        else:
            commands.append([Command(words[0], pipeline[start:stream.tell()])])
    return commands


class Sample(NamedTuple):
    """A key and its value in the format of DUMP."""

    key: bytes
    payload: bytes


class Content(NamedTuple):
    """A summary of a valid file."""

    keys: int
    payload_bytes_max: int
    samples: List[Sample]       # the smallest value of each format
    skipped: List[str]          # tarn-snapshot's list of the unsupported data


def check_file(program: str, now_ms: int, file: Input, skips_unsupported: bool = False) -> Content:
    """Decodes every value in the file. Raises NodeError if Tarn cannot decode one."""
    flags = ["--check", *["--skip-unsupported"] * skips_unsupported, "--now", str(now_ms)]
    done = subprocess.run([program, "batches", file.path, *flags], stdin=subprocess.DEVNULL,
                          capture_output=True, check=False, pass_fds=file.descriptors)
    if done.returncode:
        raise _failure(program, file, done.returncode, done.stderr)
    stream = io.BytesIO(done.stdout)
    skipped = done.stderr.decode(errors="replace").splitlines()
    content = Content(int(stream.readline()), int(stream.readline()), [], skipped)
    while line := stream.readline():
        key_bytes, payload_bytes = map(int, line.split())
        content.samples.append(Sample(stream.read(key_bytes), stream.read(payload_bytes)))
    return content


def _failure(program: str, file: Input, exit_code: int, said: bytes) -> DecodeError:
    """The error for a run of tarn-snapshot that has failed."""
    if said.startswith(b"usage:"):
        return DecodeError(f"{program} is older than tarn-cluster: upgrade it, or specify a server binary with --server")
    return DecodeError(said.decode(errors="replace").strip().replace(file.path, file.name)
                       or f"{program} exited with code {exit_code}")


class BatchReader:
    """One run of tarn-snapshot. Several threads may take batches."""

    def __init__(self, program: str, file: Input, group_of_slot: Sequence[int], flags: Sequence[str]) -> None:
        self._program = program
        self._file = file
        self._lock = threading.Lock()
        self._has_ended = False
        # Ctrl-C is for us. If we are killed, the program ends at its next write.
        self._process = subprocess.Popen(  # pylint: disable=consider-using-with
            [program, "batches", file.path, *flags], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
            stderr=subprocess.PIPE, start_new_session=True, pass_fds=file.descriptors)
        assert self._process.stdin and self._process.stdout and self._process.stderr
        self._output, self._errors = self._process.stdout, self._process.stderr
        with contextlib.suppress(OSError, AttributeError):
            fcntl.fcntl(self._output, fcntl.F_SETPIPE_SZ, PIPE_BYTES)
        with contextlib.suppress(BrokenPipeError), self._process.stdin as groups:
            groups.write("".join([f"{group}\n" for group in group_of_slot]).encode())

    def take(self) -> Optional[Batch]:
        """Returns the next batch, or None at the end. One caller gets a NodeError if the file was not read whole."""
        with self._lock:
            if self._has_ended:
                return None
            line = self._output.readline()
            if line.endswith(b"\n"):
                database, group, size, keys, size_bytes = map(int, line.split()[1:])
                content = self._output.read(size_bytes)
                if len(content) == size_bytes:
                    return Batch(line.split()[0].decode(), database, group, size, keys, content)
            self._has_ended = True
            said = self._errors.read()
            if self._process.wait():
                raise _failure(self._program, self._file, self._process.returncode, said)
            return None

    def close(self) -> None:
        """Ends the program."""
        with self._process:
            self._process.kill()
