"""The verb plan: the memory and disk that a data set needs. It asks no server."""

from __future__ import annotations

import argparse
import contextlib
import json
import math
import re
from typing import Callable, Dict, List, NamedTuple

from ...command_line import Parser, checked
from ...model.effort import size_text
from ...model.node import count_text
from . import footprint
from .footprint import Key

MIB = 1 << 20
COUNT_UNITS = {"": 1, "k": 10**3, "m": 10**6, "g": 10**9, "b": 10**9}
SIZE_UNITS = {"": 1, "b": 1, **{letter + rest: 1 << bits for letter, bits in (("k", 10), ("m", 20), ("g", 30))
                                for rest in ("", "b", "ib")}}
COUNT_MAX = 10**13
VALUE_BYTES_MAX = 512 * MIB
NODES_MAX = 1024

EMPTY_SERVER_BYTES = 2 * MIB        # used_memory without keys, and the first bytes of each slot's table
CLIENTS_BYTES = 32 * MIB
GROWTH = 1.1                        # maxmemory over the data: the alerts begin near the limit
FRAGMENTATION = 1.15                # partly empty slabs, after keys were deleted or have changed their sizes
OWN_BYTES = 192 * MIB               # beside maxmemory: the buffers of the log, of a snapshot and of links
REWRITE_BYTES_MIN = 64 * MIB        # auto-aof-rewrite-min-size
SEGMENTS_BYTES = 128 * MIB          # the partly used segments at both ends of the log
ABSENT_LOG_BYTES = 1024 * MIB       # repl-absent-log-size
LOG_PART_MAX = 3 / 8                # of the disk: from 3/4 of log-size-max on, which is half of it, log is given up
DISK_PART_MAX = 0.9                 # a fuller disk is reported
COLD_FILES = 1.5                    # cold-size-max over the values on disk
COLD_GROWTH = 1.15                  # their share over the values on disk: the alert begins at nine tenths
COLD_KEYS_PART_MAX = 0.8            # of maxmemory: the policy applies when keys take nine tenths
COLD_BYTES_MIN = 64 * MIB           # a cold-size-max that suits any number of workers


class Needs(NamedTuple):
    """Bytes of one node."""

    data: int
    maxmemory: int
    memory: int
    snapshot: int
    log: int
    disk: int
    log_per_second: int
    cold: int
    cold_size_max: int


def _number(units: Dict[str, int], least: int, most: int, example: str) -> Callable[[str], int]:
    """A parser for a number with one of these units."""
    def parse(text: str) -> int:
        plain = re.sub(r"_|(?<=\d),(?=\d{3}(?!\d))", "", text.strip().lower())
        found = re.fullmatch(r"(\d{1,20}(?:\.\d{1,20})?) ?([a-z]*)", plain, re.ASCII)
        if not found or found[2] not in units:
            raise ValueError(f"{text!r} is not a valid number: expected a value such as {example}")
        number = round(float(found[1]) * units[found[2]], 3)
        if not least <= number <= most:
            raise ValueError(f"{text!r} is not between {least:,} and {most:,}")
        if units[found[2]] == 1 and not number.is_integer():
            raise ValueError(f"{text!r} is not an integer")
        return round(number)
    return checked(parse)


def _parse_rate(text: str) -> float:
    """Parses the part of a filter's answers that may be wrong."""
    with contextlib.suppress(ValueError):
        if 0 < float(text) / 2 < 0.5:
            return float(text)
    raise ValueError(f"{text!r} is not a rate between 0 and 1: expected a value such as 0.01 or 1e-6")


def add_options(parser: Parser, _verb: str) -> None:
    """The options of the verb."""
    many = _number(COUNT_UNITS, 1, COUNT_MAX, "5000, 250K, 100M or 1.5G")
    size = _number(SIZE_UNITS, 0, VALUE_BYTES_MAX, "300, 4K or 1.5M")
    add = parser.add_argument
    add("--keys", type=many, required=True, metavar="N", help="number of keys, such as 100M (100 million)")
    add("--value", type=size, required=True, metavar="SIZE",
        help="average size in bytes of a string, a minified JSON document, or one collection element, such as 300 or 4K")
    add("--key", type=size, default=24, metavar="SIZE", help="average size of a key name in bytes (default: 24)")
    add("--expiry", action="store_true", help="assume that the keys have a TTL")
    add("--type", choices=footprint.TYPES, default="string", help="data type of the values (default: string)")
    add("--elements", type=many, metavar="N",
        help="number of elements per hash, list, set or zset, or the capacity of a Bloom filter")
    add("--error-rate", type=checked(_parse_rate), metavar="RATE",
        help=f"false positive rate of a Bloom filter (default: {footprint.FILTER_ERROR_RATE})")
    add("--field", type=size, metavar="SIZE", help="average size of a hash field name in bytes (default: 8)")
    add("--shards", type=_number({"": 1}, 1, NODES_MAX, "3"), default=1, metavar="N",
        help="number of shards (default: 1)")
    add("--replicas", type=_number({"": 1}, 0, NODES_MAX - 1, "2"), default=0, metavar="N",
        help="number of replicas per primary (default: 0)")
    add("--writes", type=_number(COUNT_UNITS, 0, COUNT_MAX, "5000 or 250K"), default=0, metavar="N",
        help="strings or elements written per second, across all shards (default: 0)")
    add("--disk-speed", type=_number(SIZE_UNITS, MIB, 1 << 40, "200M or 2G"), default=200 * MIB, metavar="SIZE",
        help="disk write throughput of each node in bytes per second (default: 200M)")
    add("--no-rdb", action="store_true", help='assume that the nodes run with save "" and write no RDB files')
    add("--warm", type=_number({"": 1, "%": 1}, 0, 100, "10"), metavar="PERCENT",
        help="assume tiered storage (cold-size-max), with this percentage of the values in memory")
    add("--json", action="store_true", help="print the requirements of one node as JSON, in bytes")


def _key_of(args: argparse.Namespace) -> Key:
    """Returns the average key. ValueError: the options do not go together."""
    if args.type != "bloom" and args.error_rate is not None:
        raise ValueError("--error-rate needs --type bloom")
    has_elements = args.type not in ("string", "json")
    if not has_elements and args.elements is not None:
        raise ValueError("--elements needs a --type that has elements, such as hash")
    if has_elements and args.elements is None:
        raise ValueError(f"--type {args.type} needs --elements")
    if args.type != "hash" and args.field is not None:
        raise ValueError("--field needs --type hash")
    if args.shards * (1 + args.replicas) > NODES_MAX:
        raise ValueError(f"--shards and --replicas exceed the limit of {NODES_MAX} nodes per cluster")
    return Key(args.type, args.key, args.value, args.elements or 0, 8 if args.field is None else args.field,
               args.expiry, args.error_rate or footprint.FILTER_ERROR_RATE)


def needs_of(key: Key, args: argparse.Namespace) -> Needs:
    """What each node needs. ValueError: its disk cannot take the writes."""
    keys = math.ceil(args.keys / args.shards)
    data = keys * footprint.memory_bytes(key) + EMPTY_SERVER_BYTES
    keys_bytes = cold = cold_size_max = 0.0
    if args.warm is not None:
        if not footprint.cold_bytes(key):
            raise ValueError("--warm does not apply: tiered storage keeps values of this type and size in memory")
        cold_keys = keys * (1 - args.warm / 100)
        keys_bytes = keys * footprint.cold_memory_bytes(key)
        data -= cold_keys * (footprint.memory_bytes(key) - footprint.cold_memory_bytes(key))
        cold = cold_keys * footprint.cold_bytes(key)
        cold_size_max = max(cold * COLD_GROWTH * COLD_FILES, COLD_BYTES_MIN)
    maxmemory = max(data * GROWTH, keys_bytes / COLD_KEYS_PART_MAX) + CLIENTS_BYTES
    snapshot = keys * footprint.file_bytes(key)
    files = snapshot * (1 if args.no_rdb else 2)
    log_per_second = args.writes / args.shards * footprint.write_bytes(key)
    if 2 * log_per_second > args.disk_speed:
        raise ValueError(f"--writes produces {size_text(log_per_second)} of WAL per second on each node, and snapshots "
                         f"double that. This exceeds the --disk-speed of {size_text(args.disk_speed)}: use more "
                         "--shards or a faster disk")
    # A snapshot begins when the log has grown by the size of the data. The log goes on growing meanwhile.
    snapshot_seconds = files / (args.disk_speed - log_per_second)
    log = (max(snapshot, REWRITE_BYTES_MIN) + log_per_second * snapshot_seconds + SEGMENTS_BYTES
           + (ABSENT_LOG_BYTES if args.replicas else 0))
    # New files are written beside the old ones.
    disk = max((2 * files + log) / DISK_PART_MAX, log / LOG_PART_MAX)
    if cold_size_max:
        # The server's budget (src/node/server/cold_budget.h) counts three copies of all that may be stored.
        copies = 3 * (cold_size_max / COLD_FILES + maxmemory) + files - snapshot + 2 * SEGMENTS_BYTES
        disk = max(disk, copies / DISK_PART_MAX) + cold_size_max / DISK_PART_MAX
    return Needs(data=round(data), maxmemory=round(maxmemory), memory=round(maxmemory * FRAGMENTATION + OWN_BYTES),
                 snapshot=snapshot, log=round(log), disk=round(disk), log_per_second=round(log_per_second),
                 cold=round(cold), cold_size_max=round(cold_size_max))


def _describe(key: Key, args: argparse.Namespace) -> str:
    """Repeats the data set in words."""
    size = size_text(key.value_bytes)
    values = {"string": f"strings of {size}", "json": f"JSON documents of {size}",
              "bloom": f"Bloom filters for {count_text(key.elements, 'item')} at an error rate of {key.error_rate:g}"
              }.get(key.type, f"each a {key.type} with {count_text(key.elements, 'element')} of {size}")
    return (f"{count_text(args.keys, 'key')} of {size_text(key.name_bytes)}, {values}"
            f"{', with expiry' if key.has_expiry else ''}. "
            f"{count_text(args.shards, 'shard')} with {count_text(args.replicas, 'replica')}.")


def _lines(key: Key, args: argparse.Namespace, needs: Needs) -> List[str]:
    """Returns the table of what the nodes need."""
    nodes = args.shards * (1 + args.replicas)
    on_disk = f", {footprint.cold_memory_bytes(key)} with its value on disk" if needs.cold_size_max else ""
    rows = [("Memory", needs.memory, "for the machine or container"),
            ("  maxmemory", needs.maxmemory, "data, 10% headroom, and client buffers"),
            ("  data", needs.data, f"used_memory: {footprint.memory_bytes(key):,.0f} bytes per key{on_disk}"),
            ("Disk", needs.disk, "WAL, plus old and new files during a save"),
            *([("  cold files", needs.cold_size_max, f"cold-size-max, for {size_text(needs.cold)} of values")]
              if needs.cold_size_max else []),
            ("  snapshot", needs.snapshot, "less if the values compress"),
            *([] if args.no_rdb else [("  RDB file", needs.snapshot, "none with --no-rdb")]),
            ("  WAL", needs.log, "peak size, excluding undo-window retention"),
            *([("WAL/second", needs.log_per_second, "written to disk and sent to each replica")] if args.writes else [])]

    def line(name: str, each: str, together: str, remark: str) -> str:
        return f"{name:<12}{each:>11}{together if nodes > 1 else '':>{12 if nodes > 1 else 0}}  {remark}".rstrip()
    return [_describe(key, args), "", line("", "each node", f"{nodes} nodes", ""),
            *(line(name, size_text(size), size_text(size * nodes), remark) for name, size, remark in rows)]


def report(args: argparse.Namespace) -> str:
    """What the verb prints. ValueError: the options do not go together."""
    key = _key_of(args)
    needs = needs_of(key, args)
    if args.json:
        return json.dumps({f"{name}_bytes": size for name, size in needs._asdict().items()}, indent=2)
    return "\n".join(_lines(key, args, needs))


def execute(parser: Parser, args: argparse.Namespace) -> int:
    """Runs the subcommand, and returns the exit code."""
    try:
        print(report(args), flush=True)
    except ValueError as error:
        parser.error(str(error))
    return 0
