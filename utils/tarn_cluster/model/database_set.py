"""Sets of database numbers, in the text form of cluster-sharded-databases."""

from __future__ import annotations

import re
from functools import lru_cache
from itertools import groupby
from typing import FrozenSet, Mapping, Optional, Set

DATABASES_MAX = 65536
INFO_FIELD = "tarn_cluster_sharded_databases"

DatabaseSet = FrozenSet[int]


@lru_cache(maxsize=8)
def parse_databases(text: str) -> DatabaseSet:
    """Parses "none", or numbers and ranges separated by commas or spaces. Raises ValueError for other text."""
    if text.lower() == "none":
        return frozenset()
    numbers: Set[int] = set()
    for item in text.replace(",", " ").split() or [""]:
        found = re.fullmatch(r"([0-9]+)(?:-([0-9]+))?", item)
        if not found or not int(found[1]) <= int(found[2] or found[1]) < DATABASES_MAX:
            raise ValueError(f"'{text}' is not a valid set of databases: expected 'none', or numbers and ranges below "
                             f"{DATABASES_MAX}, such as 0,2,5-9")
        numbers.update(range(int(found[1]), int(found[2] or found[1]) + 1))
    return frozenset(numbers)


def databases_text(databases: DatabaseSet) -> str:
    """Formats a set as the server does."""
    runs = [[number for _, number in run] for _, run in groupby(enumerate(sorted(databases)), lambda pair: pair[1] - pair[0])]
    return ",".join(str(run[0]) if len(run) == 1 else f"{run[0]}-{run[-1]}" for run in runs) or "none"


def threshold_of(databases: Optional[DatabaseSet]) -> Optional[int]:
    """Returns N for the set {0, ..., N - 1} with N >= 1. Backups store such sets as this threshold."""
    return len(databases) if databases and max(databases) < len(databases) else None


def from_threshold(threshold: int) -> Optional[DatabaseSet]:
    """Returns the set that a threshold describes, or None for 0."""
    return parse_databases(f"0-{threshold - 1}") if threshold else None


def sharded_in(info: Mapping[str, str]) -> Optional[DatabaseSet]:
    """Returns the sharded databases that INFO reports, or None if the server has no unsharded databases."""
    return parse_databases(info[INFO_FIELD]) if INFO_FIELD in info else None


def is_sharded(sharded: Optional[DatabaseSet], database: int) -> bool:
    """Whether the database is in a set of sharded databases, where None stands for all."""
    return sharded is None or database in sharded
