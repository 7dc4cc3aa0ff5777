"""Reads the keys of a cache trace. The user names a trace as FILE or FILE:FORMAT.

    text        one request per line; the key ends at the first whitespace or comma. The default
    csv=COLUMN  CSV with a header. A .csv file defaults to csv=key
    be32, be64  binary keys of 32 or 64 bits

Compression with gzip or xz is recognized by content. A byte order mark, CRLF and blank lines are ignored.
"""

from __future__ import annotations

import contextlib
import csv
import gzip
import io
import itertools
import lzma
import re
import zlib
from collections.abc import Iterator
from pathlib import Path
from typing import IO, NamedTuple

KEY_BYTES = {"be32": 4, "be64": 8}
FORMATS = "text, csv=COLUMN, be32 or be64"
LINE_LENGTH_MAX = 65536
CONTROL_CHARACTER = re.compile(r"[\x00-\x08\x0e-\x1f]")
FIRST_COLUMN = re.compile(r"[^\s,]+")


class TraceError(RuntimeError):
    """A trace or a corpus cannot be read. The message names the file and the cause."""


class TraceFile(NamedTuple):
    path: Path
    format: str

    @property
    def name(self) -> str:
        """The file's name without the usual extensions."""
        return re.sub(r"(?<=.)(\.(trace|txt|csv|bin|gz|xz))+$", "", self.path.name)


def argument_parse(argument: str) -> TraceFile:
    """Splits FILE[:FORMAT]. The name of an existing file may contain colons."""
    path, colon, form = argument.rpartition(":")
    if not colon or Path(argument).exists():
        path, form = argument, "csv" if ".csv" in Path(argument.lower()).suffixes else "text"
    if not re.fullmatch(r"text|csv(=.+)?|be32|be64", form):
        raise TraceError(f"{path}: unknown format '{form}'. Use {FORMATS}")
    return TraceFile(Path(path), "csv=key" if form == "csv" else form)


def decompressed(path: Path) -> IO[bytes]:
    """Opens a plain or compressed file."""
    if path.exists() and not path.is_file():
        raise ValueError("not a regular file")
    with open(path, "rb") as file:
        magic = file.read(6)
    if magic.startswith(b"\x1f\x8b\x08") or path.suffix == ".gz":
        return gzip.open(path)
    if magic == b"\xfd7zXZ\0" or path.suffix == ".xz":
        return lzma.open(path)
    if path.suffix in (".zst", ".bz2", ".zip", ".lz4"):
        raise ValueError(f"{path.suffix} files are not supported. Decompress the file first")
    return open(path, "rb")


def binary_keys(file: IO[bytes], width: int) -> Iterator[str]:
    """The keys as decimal numbers, so that the format does not affect the sizes derived from them."""
    while key := file.read(width):
        if len(key) < width:
            raise ValueError(f"the size is not a multiple of {width} bytes")
        yield str(int.from_bytes(key, "big"))


def lines(file: IO[bytes]) -> Iterator[str]:
    """The stripped lines, including blank ones."""
    encoding = "utf-16" if file.read(2) in (b"\xff\xfe", b"\xfe\xff") else "utf-8-sig"
    file.seek(0)
    with io.TextIOWrapper(file, encoding=encoding, errors="backslashreplace") as text:
        for number, line in enumerate(iter(lambda: text.readline(LINE_LENGTH_MAX + 1), ""), 1):
            if CONTROL_CHARACTER.search(line):
                raise ValueError(f"line {number} is not text. For binary keys, append :be32 or :be64 to the file name")
            if len(line) > LINE_LENGTH_MAX:
                raise ValueError(f"line {number} is longer than {LINE_LENGTH_MAX} characters")
            yield line.strip()


def text_keys(file: IO[bytes]) -> Iterator[str]:
    """The first column of each line."""
    for number, line in enumerate(lines(file), 1):
        if key := FIRST_COLUMN.match(line):
            yield key[0]
        elif line:
            raise ValueError(f"line {number} has no key in its first column")


def csv_keys(file: IO[bytes], column: str) -> Iterator[str]:
    """The named column of each row after the header."""
    reader = csv.reader(lines(file), skipinitialspace=True, strict=True)
    rows = filter(None, reader)
    try:
        header = [name.strip() for name in next(rows, [column])]
        if column not in header:
            raise ValueError(f"no column '{column}' among {', '.join(header)}. Append :csv=COLUMN to the file name")
        index = header.index(column)
        for row in rows:
            if index >= len(row) or not row[index]:
                raise ValueError(f"line {reader.line_num} has no value in column '{column}'")
            yield row[index].strip()
    except csv.Error as error:
        raise ValueError(f"line {reader.line_num} is not valid CSV: {error}") from error


@contextlib.contextmanager
def reading(path: Path) -> Iterator[IO[bytes]]:
    """Opens a plain or compressed file. A read error or ValueError in the block becomes a TraceError."""
    try:
        with decompressed(path) as file:
            yield file
    except (EOFError, gzip.BadGzipFile, lzma.LZMAError, zlib.error) as error:
        raise TraceError(f"{path}: cannot decompress: {error}") from error
    except OSError as error:
        raise TraceError(f"{path}: {error.strerror}") from error
    except ValueError as error:
        raise TraceError(f"{path}: {error}") from error


def keys_read(trace: TraceFile, requests_max: int) -> list[str]:
    """The keys of the first requests. The rest of the file is not read."""
    with reading(trace.path) as file:
        if trace.format in KEY_BYTES:
            source = binary_keys(file, KEY_BYTES[trace.format])
        elif trace.format == "text":
            source = text_keys(file)
        else:
            source = csv_keys(file, trace.format.removeprefix("csv="))
        keys = list(itertools.islice(source, requests_max))
    if not keys:
        raise TraceError(f"{trace.path}: the trace has no requests")
    return keys
