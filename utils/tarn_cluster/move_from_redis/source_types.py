"""Finds data at the source of a move that the target cannot hold, before anything is copied."""

from __future__ import annotations

from collections import Counter
from contextlib import closing, suppress
from typing import Dict, Iterator, List, NamedTuple, Optional, Set, Tuple

from ..connection.link import DatabaseLink, Link, NodeError, Refusal, RefusedError
from ..model.database_set import is_sharded, sharded_in
from ..model.node import count_text, database_keys, parse_info, printable

SCANNED_KEYS = 1000             # in one step
COMMON_TYPES = frozenset({b"none", b"string", b"list", b"set", b"zset", b"hash", b"stream"})
# A server that has the command has the type.
COMMAND_OF_TYPE = {b"ReJSON-RL": "json.get", b"MBbloom--": "bf.loadchunk", b"bloomfltr": "bf.load",
                   b"MBbloomCF": "cf.add", b"array": "arget", b"bitmap": "bitconvert", b"pathhash": "phset"}
# The commands above tell enough about these modules. Any other module may have types of its own.
KNOWN_MODULES = frozenset({"ReJSON", "json", "bf", "lua"})
MEANINGS = {b"ReJSON-RL": "JSON", b"MBbloom--": "Redis Bloom filter", b"bloomfltr": "Valkey Bloom filter",
            b"MBbloomCF": "cuckoo filter", b"CMSk-TYPE": "count-min sketch", b"TopK-TYPE": "top-k",
            b"TDIS-TYPE": "t-digest", b"TSDB-TYPE": "time series"}
# One step of SCAN. Returns the cursor, and for each type its name, its count and one key.
COUNT_SCRIPT = """
local step, rows, row_of = redis.call('SCAN', ARGV[1], 'COUNT', ARGV[2]), {}, {}
for _, key in ipairs(step[2]) do
    local name = redis.call('TYPE', key).ok
    if not row_of[name] then
        row_of[name] = {name, 0, key}
        rows[#rows + 1] = row_of[name]
    end
    row_of[name][2] = row_of[name][2] + 1
end
return {step[1], rows}"""


class Unsupported(NamedTuple):
    """Data of the source that the target cannot hold."""

    types: Set[bytes]           # as TYPE names them
    lines: List[str]            # one for each type


def find_unsupported(source: Link, target: Link) -> Unsupported:
    """Finds the types of the source's keys that the target lacks.

    Finds nothing for a user who may not ask. The copy then stops at the first such key."""
    found = Unsupported(set(), [])
    taken, offered = _types_of(target), _types_of(source)
    if taken is None or offered is None:
        return found
    if {b"MBbloom--", b"bloomfltr"} <= offered and b"bloomfltr" in taken:
        taken.add(b"MBbloom--")     # TYPE of Tarn has one name for both kinds of filters
    other_modules = _modules_of(source) - _modules_of(target) - KNOWN_MODULES - {"search"}
    if "search" in _modules_of(source) and not _is_tarn(source):
        other_modules.add("search")     # Unlike Tarn's search, the module has key types of its own.
    if other_modules or not offered <= taken:
        with suppress(RefusedError):
            lines = _keys_beyond(source, taken)
            found.types.update(lines)
            found.lines.extend(lines.values())
    return found


def check_types(source: Link, target: Link) -> None:
    """Raises a NodeError that names the unsupported data, if there is any."""
    if lines := find_unsupported(source, target).lines:
        advice = ("Remove this data, keep it on another server, or skip it with --skip-unsupported:"
                  if _is_tarn(target) else
                  "Remove this data, or keep it on another server:")
        raise NodeError("\n    ".join([f"{source.address} has data that {target.address} does not support. Nothing was "
                                       f"copied. {advice}", *lines]))


def _is_tarn(link: Link) -> bool:
    return "tarn_version" in parse_info(link.text("INFO", "server"))


def _types_of(link: Link) -> Optional[Set[bytes]]:
    """The types that a server is known to have, or None if the server does not tell."""
    rows = link.ask_each([("COMMAND", "INFO", *COMMAND_OF_TYPE.values())])[0]
    if isinstance(rows, Refusal):
        return None
    return {*COMMON_TYPES, *(name for name, row in zip(COMMAND_OF_TYPE, rows) if row)}


def _modules_of(link: Link) -> Set[str]:
    """The names of a server's modules. INFO is asked, because MODULE LIST is often forbidden."""
    return {line.partition("=")[2].partition(",")[0] for line in link.text("INFO", "modules").splitlines()
            if line.startswith("module:name=")}


def _keys_beyond(source: Link, taken: Set[bytes]) -> Dict[bytes, str]:
    """Looks at all keys. Returns a line for each type that is not taken."""
    counts: Counter[bytes] = Counter()
    examples: Dict[bytes, str] = {}
    info = parse_info(source.text("INFO"))
    for database in sorted(database_keys(info)):
        is_unsharded = not is_sharded(sharded_in(info), database)
        with closing(DatabaseLink(source.address, source.access, database, is_unsharded=is_unsharded)) as link:
            for name, count, key in _scan_types(link):
                if name not in taken:
                    counts[name] += count
                    examples.setdefault(name, f'"{printable(key)}" in database {database}')
    return {name: f"{count_text(count, 'key')} of type "
                  f"{printable(name)}{f' ({MEANINGS[name]})' if name in MEANINGS else ''}, such as {examples[name]}"
            for name, count in counts.most_common()}


def _scan_types(link: Link) -> Iterator[Tuple[bytes, int, bytes]]:
    """Yields types, each with a count and a key. Where scripts are refused, TYPE is sent for each key."""
    cursor, has_scripts = b"", True
    while cursor != b"0":
        step = link.ask_each([("EVAL_RO", COUNT_SCRIPT, 0, cursor or b"0", SCANNED_KEYS)])[0] if has_scripts else None
        if isinstance(step, list):
            cursor, rows = step
            yield from rows
        else:
            has_scripts = False
            cursor, keys = link.ask("SCAN", cursor or b"0", "COUNT", SCANNED_KEYS)
            names = link.ask_each([("TYPE", key) for key in keys])
            yield from ((name, 1, key) for name, key in zip(names, keys) if isinstance(name, bytes))
