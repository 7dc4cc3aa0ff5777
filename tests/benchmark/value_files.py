"""Reads a corpus: a file with one value on each line.

A value is any bytes except a line feed. The file may be compressed with gzip or xz. A byte order mark, CRLF, blank
lines and duplicates are ignored. UTF-16 is converted to UTF-8.
"""

from __future__ import annotations

import codecs
import itertools
import re
from array import array
from pathlib import Path
from random import Random
from typing import NamedTuple

import trace_files

VALUE_BYTES_MAX = 1 << 20   # as in replay.c


class Corpus(NamedTuple):
    """Distinct values, ready for replay.c. The key with number N has value N."""

    group: str
    name: str
    value_bytes: list[int]
    path: Path
    position: int = 0   # in its group
    group_size: int = 1


def name_of(path: Path) -> str:
    """The file's name without the usual extensions."""
    return re.sub(r"(?<=.)(\.(values|txt|jsonl|ndjson|gz|xz))+$", "", path.name)


def values_read(path: Path) -> list[bytes]:
    """The distinct values, in the order of the file."""
    with trace_files.reading(path) as file:
        content = file.read()
        if content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
            content = content.decode("utf-16").encode()
        lines = [line.removesuffix(b"\r") for line in content.removeprefix(codecs.BOM_UTF8).split(b"\n")]
        for number, line in enumerate(lines, 1):
            if len(line) > VALUE_BYTES_MAX:
                raise ValueError(f"line {number} is longer than {VALUE_BYTES_MAX} bytes. Put one value on each line")
        values = list(dict.fromkeys(line for line in lines if line.strip()))
        if not values:
            raise ValueError("the file has no values")
        return values


def corpus_write(group: str, name: str, values: list[bytes], path: Path) -> Corpus:
    """Writes the values in the format of replay.c."""
    sizes = [len(value) for value in values]
    with open(path, "wb") as file:
        array("Q", itertools.accumulate(sizes[:-1], initial=8 * len(sizes))).tofile(file)
        file.writelines(values)
    return Corpus(group, name, sizes, path)


def randomized(corpus: Corpus, seed: int) -> Corpus:
    """Random bytes with the sizes of the corpus. The result is valid until the next call."""
    values = list(map(Random(seed).randbytes, corpus.value_bytes))
    return corpus_write(corpus.group, corpus.name, values, corpus.path.with_name("random-values"))
