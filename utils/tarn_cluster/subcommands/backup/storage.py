"""The same file operations for local paths and for URLs. Only SCHEME://... is a URL: "a:b" is a local name."""

from __future__ import annotations

import json
import os
import re
import threading
from contextlib import contextmanager, suppress
from typing import IO, Any, Callable, ContextManager, Dict, Iterator, Optional, Union

from ...connection.endpoint import is_url
from .rclone import MissingError, Rclone
from .rdb import CHUNK_BYTES, FileError
from .retry import TransientError, with_retries
from .s3_options import DENIED, OWNER_ACL, WITHOUT_ETAGS, options_after

Listing = Dict[str, Optional[int]]      # the size of each file by its name; None for a directory


def mistyped_url_warning(path: str) -> str:
    """Returns a warning for a local path such as s3:/bucket or s3:bucket, and otherwise an empty string."""
    found = None if is_url(path) else re.match(r"([A-Za-z][\w.-]*):/?(.*)", path)
    if not found or re.search(r"\d\d$", found[1]):      # a time of day, as in backup-03:00
        return ""
    return (f"Warning: {path} is a local path on this machine. For remote storage, use {found[1]}://{found[2]}. "
            f"To avoid this warning, use ./{path}")


def path_or_url(text: str) -> str:
    """Parses the location of a backup."""
    if not (text.partition("://")[2].strip("/") if is_url(text) else text):
        raise ValueError("expected a directory, or a URL such as s3://BUCKET/PATH")
    if re.match(r"[^/]+://[^/]*:.*@|(?i:rediss?|valkeys?|unix)://.*(@|password=)", text):
        raise ValueError("a URL cannot contain credentials: configure them in rclone")
    return text.rstrip("/") if is_url(text) else text


class LocalStorage:
    """This machine's file system. Failures raise FileError."""

    def list(self, path: str) -> Listing:
        """Lists a directory; a missing one is empty. A symbolic link counts as a file."""
        with suppress(MissingError), _failing_to("list", path), os.scandir(path) as entries:
            return {entry.name: None if entry.is_dir(follow_symlinks=False) else entry.stat(follow_symlinks=False).st_size
                    for entry in entries}
        return {}

    def read(self, path: str) -> bytes:
        """Returns the contents of a small file, or raises MissingError."""
        with _failing_to("read", path), open(path, "rb") as file:
            return file.read()

    @contextmanager
    def create(self, path: str, _expected_bytes: int = 0) -> Iterator[IO[bytes]]:
        """Creates or replaces a file, which is durable when the block ends. Only its owner can read a new file."""
        with _failing_to("write", path), open(path, "wb", opener=lambda name, flags: os.open(name, flags, 0o600)) as file:
            yield file
            file.flush()
            os.fsync(file.fileno())

    def write(self, path: str, content: bytes) -> None:
        """Creates or replaces a small file."""
        with self.create(path) as file:
            file.write(content)

    def delete(self, path: str) -> None:
        """Deletes a file, if it exists."""
        with suppress(MissingError), _failing_to("delete", path):
            os.remove(path)

    def delete_if_empty(self, path: str) -> None:
        """Tries to delete a directory."""
        with suppress(OSError):
            os.rmdir(path)


class RemoteStorage:
    """The remote of a URL, with the methods of LocalStorage. Setting `stop` cancels them.

    All methods but create() retry after a transient failure."""

    def __init__(self, url: str, stop: Optional[threading.Event] = None) -> None:
        self.rclone = Rclone(url)
        self.rclone.stop = stop
        self._has_answered = False
        self._has_written = False
        self._reads_back = False    # rclone cannot verify uploads to this bucket

    def list(self, path: str) -> Listing:
        """The listing of a file contains that file. A missing S3 bucket is an error, because some servers would
        create it at the first upload."""
        with suppress(MissingError):
            try:
                rows = self._list_rows(path)
            except FileError as error:
                # rclone first asks whether the path is a file, which a policy for PATH/* forbids. A slash skips that request.
                if not DENIED.search(str(error)):
                    raise
                rows = self._list_rows(f"{path}/")
            return {row["Name"]: None if row["IsDir"] else row["Size"] for row in rows}
        if self.rclone.is_s3:
            scheme, _, rest = path.partition("://")
            bucket, _, prefix = rest.strip("/").partition("/")
            if not prefix:
                raise FileError(f"the bucket '{bucket}' does not exist: check its name, or create it")
            self.list(f"{scheme}://{bucket}")
        return {}

    def _list_rows(self, path: str) -> Any:
        """Returns rclone's listing. Only the first one of all has a short time limit."""
        is_first, self._has_answered = not self._has_answered, True     # Callers give up if it gets no answer.
        return json.loads(with_retries(lambda: self.rclone.run("list", path, "lsjson", "--no-modtime", "--no-mimetype",
                                                               is_first=is_first), self.rclone.stop))

    def read(self, path: str) -> bytes:
        """An empty file counts as missing. In a bucket, rclone takes a file for an empty directory whenever its HEAD
        request fails, so only a listing tells whether the file exists."""
        def attempt() -> bytes:
            return with_retries(lambda: self.rclone.run("read", path, "cat", "--max-depth=1"), self.rclone.stop)
        if content := attempt():
            return content
        if not self.list(os.path.dirname(path)).get(os.path.basename(path)):
            raise MissingError(f"{path} is missing")
        if content := attempt():
            return content
        raise FileError(f"cannot read {path}, although it is listed: check the permission to read it (s3:GetObject)")

    def download(self, path: str, size_bytes: int, write: Callable[[bytes], object]) -> None:
        """Passes on a large file in parts, and resumes an interrupted transfer. The caller must verify the result."""
        offset = 0

        def advance() -> bool:
            """Returns whether the file has ended. A transfer that has made progress does not count as a failure."""
            nonlocal offset
            start = offset
            try:
                with self.rclone.output("read", path, "cat", f"--offset={start}") as pipe:
                    while part := pipe.read(CHUNK_BYTES):
                        offset += len(part)
                        write(part)
            except TransientError:
                if offset == start:
                    raise
                return offset >= size_bytes
            return True
        while not with_retries(advance, self.rclone.stop):
            pass

    def create(self, path: str, expected_bytes: int = 0) -> ContextManager[IO[bytes]]:
        """Call write() for another file first, so that the options suit the bucket."""
        return self.rclone.upload(path, expected_bytes)

    def write(self, path: str, content: bytes) -> None:
        """The remote decides who may read the file. The first call finds the options that a bucket needs."""
        refusal = None
        while True:
            try:
                with_retries(lambda: self._upload(path, content), self.rclone.stop)
                break
            except FileError as error:
                options = options_after(str(error)) if self.rclone.may_be_s3 and not self._has_written else {}
                if not self.rclone.add_options(options):
                    raise refusal or error from None    # The ACL was only a guess, so its own error would mislead.
                refusal = error if options is OWNER_ACL else None
                self._reads_back |= options is WITHOUT_ETAGS
        self._has_written = True
        if self._reads_back and self.read(path) != content:
            raise FileError(f"cannot write {path}: the storage returns other contents than were uploaded")

    def _upload(self, path: str, content: bytes) -> None:
        with self.create(path) as file:
            file.write(content)

    def delete(self, path: str) -> None:
        """Deletes one file, and never a directory. rclone gets its full number of retries, because it takes a failed
        HEAD request for a missing file."""
        def attempt() -> None:
            with self.rclone.output("delete", path, "deletefile", "--retries=1") as pipe:
                pipe.read()
        with suppress(MissingError):
            with_retries(attempt, self.rclone.stop)

    def delete_if_empty(self, path: str) -> None:
        """Keeps a top-level directory, which may be a bucket."""
        if "/" in os.path.normpath(path.partition("://")[2]).strip("/"):
            with suppress(FileError):
                self.rclone.run("delete", path, "rmdir", "--retries=1")


Storage = Union[LocalStorage, RemoteStorage]


def storage_of(path: str) -> Storage:
    """Returns the storage that has this path or URL."""
    return RemoteStorage(path) if is_url(path) else LocalStorage()


@contextmanager
def _failing_to(action: str, path: str) -> Iterator[None]:
    """Turns an OSError into a FileError."""
    try:
        yield
    except OSError as error:
        kind = MissingError if isinstance(error, FileNotFoundError) else FileError
        raise kind(f"cannot {action} {path}: {error.strerror}") from None
