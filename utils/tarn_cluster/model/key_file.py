"""A file with one key in each line. A key with odd bytes stands in quotes, as redis-cli prints it."""

from __future__ import annotations

import codecs
import re
import sys
from typing import Set

from ..connection.link import NodeError

# The mark of UTF-32 begins like that of UTF-16.
_MARKS = ((codecs.BOM_UTF32_LE, "utf-32"), (codecs.BOM_UTF32_BE, "utf-32"),
          (codecs.BOM_UTF16_LE, "utf-16"), (codecs.BOM_UTF16_BE, "utf-16"))
_ESCAPES = {b"n": b"\n", b"r": b"\r", b"t": b"\t", b"b": b"\b", b"a": b"\a"}
_ESCAPE = re.compile(rb"\\(x[0-9a-fA-F]{2}|.)")
# On a terminal, redis-cli puts a number before each key of a list.
_QUOTE_BEGINS = re.compile(rb'\s*(?:\d+\) +)*"')
_QUOTED = re.compile(rb'([^"\\]*(?:\\.[^"\\]*)*)"\s*')


def read_keys(path: str) -> Set[bytes]:
    """The keys of a file, or with "-" of the standard input. There is at least one."""
    name = "standard input" if path == "-" else repr(path)
    try:
        if path == "-":
            return parse_keys(sys.stdin.buffer.read())
        with open(path, "rb") as file:
            return parse_keys(file.read())
    except OSError as error:
        raise NodeError(f"cannot read {name}: {error.strerror}") from None
    except ValueError as error:
        raise NodeError(f"{name}: {error}") from None


def parse_keys(content: bytes) -> Set[bytes]:
    """The keys in the bytes of such a file. Raises ValueError."""
    keys = set()
    for number, line in enumerate(_as_utf8(content).splitlines(), 1):
        # Files that were joined have a mark at the beginning of each.
        line = line[len(codecs.BOM_UTF8):] if line.startswith(codecs.BOM_UTF8) else line
        if line.strip():
            try:
                keys.add(_parse_line(line))
            except ValueError as error:
                raise ValueError(f"line {number} {error}") from None
    if not keys:
        raise ValueError("the file contains no keys")
    return keys


def key_text(key: bytes) -> str:
    """A key as it is shown. Such a text is a valid line of a file of keys."""
    text = key.decode(errors="surrogateescape")
    if text and text.isprintable() and not any(sign in text for sign in ' "'):
        return text
    return '"' + "".join("\\" + chr(byte) if byte in b'"\\' else chr(byte) if 32 <= byte < 127 else f"\\x{byte:02x}"
                         for byte in key) + '"'


def _as_utf8(content: bytes) -> bytes:
    """Other files than those in UTF-16 or UTF-32 keep their bytes."""
    encoding = next((name for mark, name in _MARKS if content.startswith(mark)), "")
    if not encoding and b"\0" in content:
        # Without a mark, UTF-16 shows by the zero in most of its pairs of bytes.
        encoding = next((name for name, high in (("utf-16-le", content[1::2]), ("utf-16-be", content[::2]))
                         if high.count(0) * 2 > len(high)), "")
    try:
        return content.decode(encoding).encode() if encoding else content
    except UnicodeError:
        raise ValueError(f"the file has a {encoding.upper()} byte order mark, but is not valid in that encoding") from None


def _parse_line(line: bytes) -> bytes:
    if begin := _QUOTE_BEGINS.match(line):
        quoted = _QUOTED.fullmatch(line, begin.end())
        if not quoted:
            raise ValueError('begins with a quote but is not a single quoted key: use \\" for a quote inside a key')
        return _ESCAPE.sub(lambda found: bytes([int(found[1][1:], 16)]) if len(found[1]) > 1
                           else _ESCAPES.get(found[1], found[1]), quoted[1])
    if 0 in line:
        raise ValueError('contains a NUL byte: quote and escape such a key, as in "a\\x00b"')
    if line != line.strip():
        # The key with the space and the key without it may both exist.
        raise ValueError("begins or ends with whitespace: remove the whitespace, or quote the key as "
                         f"{key_text(line[:200])}")
    return line
