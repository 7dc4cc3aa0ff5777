"""The raw results of `misses`. A results file has one line of JSON for the settings, then one for each case."""

from __future__ import annotations

import json
import statistics
from collections.abc import Iterable
from pathlib import Path
from typing import Any, NamedTuple

TARN, TARN_DOUBLE = "Tarn", "Tarn, twice the memory"
REDIS_LRU, REDIS_LFU, EXACT_LRU, S3_FIFO = "Redis LRU", "Redis LFU", "exact LRU", "S3-FIFO"
CACHES = (TARN, REDIS_LRU, REDIS_LFU, EXACT_LRU, S3_FIFO)
ESTIMATE, RECENTLY_EVICTED = "tarn_double_memory_hit_perc", "tarn_misses_recently_evicted"
MAIN_PERCENT = 10


class Case(NamedTuple):
    """One workload with one amount of memory."""

    group: str
    trace: str
    sizes: str
    percent: float
    requests: int
    keys: int
    capacity_bytes: int
    runs: dict[str, dict[str, float]]   # cache -> misses, missed_bytes, resident_keys, and Tarn's INFO fields

    def miss_percent(self, cache: str) -> float:
        return 100 * self.runs[cache]["misses"] / self.requests

    def of_redis(self, cache: str = TARN, field: str = "misses") -> float:
        """A cache's result relative to the Redis policy that is better in this field."""
        return self.runs[cache][field] / min(self.runs[REDIS_LRU][field], self.runs[REDIS_LFU][field])

    def estimate_error(self) -> float:
        """The estimated hit ratio with twice the memory minus the real one, in percentage points."""
        return self.runs[TARN][ESTIMATE] - (100 - self.miss_percent(TARN_DOUBLE))


def mean_of_redis(cases: list[Case], cache: str = TARN, field: str = "misses") -> float:
    """The geometric mean of Case.of_redis()."""
    return statistics.geometric_mean(case.of_redis(cache, field) for case in cases)


def grouped(cases: list[Case], *fields: str) -> list[list[Case]]:
    """Groups the cases that agree in these fields, in order of first appearance."""
    groups: dict[tuple[Any, ...], list[Case]] = {}
    for case in cases:
        groups.setdefault(tuple(getattr(case, field) for field in fields), []).append(case)
    return list(groups.values())


def main_percent(percents: Iterable[float]) -> float:
    """The percentage to use where only one is measured or shown."""
    return min(percents, key=lambda percent: abs(percent - MAIN_PERCENT))


def results_read(path: Path) -> tuple[dict[str, Any], list[Case]]:
    """The settings and the cases of a results file."""
    settings, *cases = map(json.loads, path.read_text(encoding="utf-8").splitlines())
    return settings, [Case(**case) for case in cases]
