"""Reads function libraries from servers and FUNCTION DUMP payloads, and checks that a copy of them works."""

from __future__ import annotations

import io
import re
from typing import Dict, Iterable, List, Optional

from ..connection.link import Link, NodeError, RefusedError
from .node import parse_info, printable, read_libraries

Libraries = Dict[bytes, bytes]      # code by name

LIBRARY_OPCODE = b"\xf5"
FOOTER_BYTES = 10
DUMP_VERSION = b"\x0a\x00"          # of Redis 7.0, which all servers with functions accept
CRC64_POLYNOMIAL = 0x95ac9329ac4bc9b5
LZF_MARK = b"\xc3"
NAME = re.compile(rb"""(?i)\bname=["']?(\w+)""")
COMMENT_OR_STRING = re.compile(rb"""(?s)(?:--)?\[(=*)\[.*?\]\1\]|--[^\n]*|"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'""")
VALKEY_API = re.compile(rb"(?<!\w)(?<!\w\.)server\s*\.\s*(?:p?call|register_function|(?:error|status)_reply|log|sha1hex|"
                        rb"setresp|set_repl|acl_check_cmd)\b")
OWN_VARIABLE = re.compile(rb"\b(?:local\s+|for\s+|function[\w\s.:]*\(\s*)(?:\w+\s*,\s*)*server\b")


def libraries_of(link: Link) -> Optional[Libraries]:
    """Returns the libraries that a server has loaded, or None if it has some but does not allow FUNCTION LIST."""
    try:
        return read_libraries(link)
    except RefusedError as error:
        if not count_functions(link):
            return {}
        if error.is_forbidden:
            return None
        raise


def count_functions(link: Link) -> int:
    """Returns the number of callable functions, without the FUNCTION command."""
    return int(parse_info(link.text("INFO", "memory")).get("number_of_functions", 0))


def differences(wanted: Libraries, found: Libraries) -> List[str]:
    """Describes each wanted library that is missing or has other code."""
    return [f"the function library '{printable(name)}' " + ("has different code" if name in found else "is missing")
            for name, code in sorted(wanted.items()) if found.get(name) != code]


def has_server_object(info: Dict[str, str]) -> bool:
    """Whether the server with this INFO has the Lua object `server`."""
    return "valkey_version" in info or "tarn_version" in info


def valkey_dependencies(libraries: Libraries) -> List[str]:
    """Describes each library that uses Valkey's Lua object `server`. A server without it may load the library,
    but its calls fail."""
    bare = {name: COMMENT_OR_STRING.sub(b" ", code) for name, code in sorted(libraries.items())}
    return [f"the function library '{printable(name)}' uses {printable(found[0])}, which needs Valkey, or Tarn, "
            "on every node: replace 'server.' with 'redis.', and load it again"
            for name, code in bare.items() if (found := VALKEY_API.search(code)) and not OWN_VARIABLE.search(code)]


def build_dump(codes: Iterable[bytes]) -> bytes:
    """Returns a payload for FUNCTION RESTORE with these libraries."""
    body = b"".join(LIBRARY_OPCODE + b"\x80" + len(code).to_bytes(4, "big") + code for code in codes) + DUMP_VERSION
    table, crc = list(range(256)), 0
    for _ in range(8):
        table = [entry >> 1 ^ (CRC64_POLYNOMIAL if entry & 1 else 0) for entry in table]
    for byte in body:
        crc = table[(crc ^ byte) & 0xff] ^ crc >> 8
    return body + crc.to_bytes(8, "little")


def parse_dump(payload: bytes) -> Libraries:
    """Returns the libraries in a payload that a server or tarn-snapshot has just produced."""
    stream, libraries = io.BytesIO(payload[:-FOOTER_BYTES]), {}
    while opcode := stream.read(1):
        code = _read_string(stream) if opcode == LIBRARY_OPCODE else b""
        name = NAME.search(code.partition(b"\n")[0])
        if not name:
            raise NodeError("the backup has a function library in an unknown format")
        libraries[name[1]] = code
    return libraries


def _read_length(stream: io.BytesIO) -> int:
    """Reads an RDB length of 6, 14, 32 or 64 bits."""
    first = stream.read(1)[0]
    if first < 0x80:
        return first if first < 0x40 else (first & 0x3f) << 8 | stream.read(1)[0]
    return int.from_bytes(stream.read(4 if first == 0x80 else 8), "big")


def _read_string(stream: io.BytesIO) -> bytes:
    """Reads an RDB string, which may be compressed with LZF."""
    if stream.read(1) != LZF_MARK:
        stream.seek(-1, io.SEEK_CUR)
        return stream.read(_read_length(stream))
    _, size, text = _read_length(stream), _read_length(stream), bytearray()
    while len(text) < size:
        count, low = divmod(stream.read(1)[0], 32)
        if not count:
            text += stream.read(low + 1)
            continue
        count += stream.read(1)[0] if count == 7 else 0
        distance = (low << 8 | stream.read(1)[0]) + 1
        for _ in range(count + 2):
            text.append(text[-distance])
    return bytes(text)
