"""Times as people write them, and as the tool prints them. Every printed time can be read again."""

from __future__ import annotations

import re
from datetime import date, datetime, time, timedelta, timezone
from typing import NamedTuple, Optional, Union

UNIT_MS = {"s": 1000, "m": 60000, "h": 3600000, "d": 86400000}
YEARS = range(1969, 9999)
FORMS = "10:42:05, '2026-12-26 10:42:05+01:00', @1798281725 or '10m ago'"
_AGO = re.compile(r"(\d{1,11}) ?([smhd]) ago", re.ASCII)
_UNIX = re.compile(r"@(\d{1,11})(?:\.(\d+))?", re.ASCII)
_CLOCK = re.compile(r"(?:(\d{4}-\d\d-\d\d)[ t])?(\d\d?):(\d\d)(?::(\d\d)(?:\.(\d+))?)?"
                    r"(?: ?(z|utc|[+-](?:[01]\d|2[0-3]):?[0-5]\d))?", re.ASCII)
_OFFSET = r"[0-9a-f]{8}:\d{1,18}(?:\+\d{1,18})*"
_OFFSETS = re.compile(rf"([^/]+)/({_OFFSET}(?:,{_OFFSET})*)", re.ASCII)


class Point(NamedTuple):
    """A recovery point. A node uses the time only if none of the offsets is of its WAL: src/core/undo/log_offsets.h."""

    time_ms: int
    offsets: str = ""

    @property
    def word(self) -> Union[int, str]:
        """The argument for UNDO."""
        return f"{self.time_ms}/{self.offsets}" if self.offsets else self.time_ms

    @property
    def text(self) -> str:
        """The argument for the command line."""
        return moment_text(self.time_ms) + (f"/{self.offsets}" if self.offsets else "")


class When(NamedTuple):
    """A time of the command line. Without `unix_ms` it depends on the servers' clock."""

    unix_ms: Optional[int] = None
    time_of_day: Optional[time] = None
    ago_ms: int = 0
    offsets: str = ""

    @property
    def is_now(self) -> bool:
        """The user means the present."""
        return self == When()

    @property
    def is_relative(self) -> bool:
        """The user counts back from the present."""
        return self.unix_ms is None and self.time_of_day is None

    def resolve(self, now_ms: int) -> int:
        """The time in Unix ms. A time of day is the latest one that is not in the future. Raises ValueError."""
        if self.unix_ms is not None:
            return max(self.unix_ms, 0)
        if self.time_of_day is None:
            return max(now_ms - self.ago_ms, 0)
        today = datetime.fromtimestamp(now_ms // 1000, self.time_of_day.tzinfo).date()
        moment = datetime.combine(today, self.time_of_day)
        if min(_unix_ms(moment), _unix_ms(moment.replace(fold=1))) > now_ms:
            moment -= timedelta(days=1)
        return _only_unix_ms(moment)


def parse_time(text: str) -> When:
    """Reads any form of a time. Raises ValueError."""
    plain = " ".join(text.lower().split())
    if found := _OFFSETS.fullmatch(plain):
        return parse_time(found[1])._replace(offsets=found[2])
    if plain == "now":
        return When()
    if found := _AGO.fullmatch(plain):
        return When(ago_ms=int(found[1]) * UNIT_MS[found[2]])
    if found := _UNIX.fullmatch(plain):
        return When(int(found[1]) * 1000 + _fraction_ms(found[2]))
    found = _CLOCK.fullmatch(plain)
    if not found:
        raise ValueError(f"{text!r} is not a valid time: expected a value such as {FORMS}")
    try:
        clock = time(int(found[2]), int(found[3]), int(found[4] or 0), _fraction_ms(found[5]) * 1000, _zone(found[6]))
        day = date.fromisoformat(found[1]) if found[1] else None
        if day and day.year not in YEARS:
            raise ValueError("the year is out of range")
    except ValueError as error:
        raise ValueError(f"{text!r} is not a valid time: {error}") from None
    return When(_only_unix_ms(datetime.combine(day, clock))) if day else When(time_of_day=clock)


def moment_text(unix_ms: int) -> str:
    """A time in the local zone. It has no space, so a shell needs no quotes for it."""
    local = datetime.fromtimestamp(unix_ms // 1000, timezone.utc).astimezone()
    text = local.replace(microsecond=unix_ms % 1000 * 1000).isoformat(
        timespec="milliseconds" if unix_ms % 1000 else "seconds")
    return text.replace("+00:00", "Z")


def _fraction_ms(digits: Optional[str]) -> int:
    return int((digits or "").ljust(3, "0")[:3])


def _zone(text: Optional[str]) -> Optional[timezone]:
    if not text:
        return None
    if text.isalpha():
        return timezone.utc
    offset = timedelta(hours=int(text[1:3]), minutes=int(text[-2:]))
    return timezone(-offset if text[0] == "-" else offset)


def _unix_ms(moment: datetime) -> int:
    return round(moment.timestamp() * 1000)


def _only_unix_ms(moment: datetime) -> int:
    """Where summer time begins or ends, a local time has two readings."""
    first, second = _unix_ms(moment), _unix_ms(moment.replace(fold=1))
    if first != second:
        raise ValueError(f"the local time {moment:%Y-%m-%d %H:%M:%S} "
                         f"{'occurs twice' if first < second else 'does not exist'} because of a daylight saving time "
                         f"change: add the UTC offset, as in {moment_text(min(first, second))} or "
                         f"{moment_text(max(first, second))}")
    return first
