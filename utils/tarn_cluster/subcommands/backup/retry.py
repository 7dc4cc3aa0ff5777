"""Repeats work that has failed because the storage was busy or unreachable.

rclone retries single requests, but gives up on a small upload within seconds, and cannot repeat a stream.
"""

from __future__ import annotations

import threading
import time
from typing import Callable, Optional, TypeVar

from ...connection.cancellation import Stopped
from .rdb import FileError

RETRY_SECONDS = 60              # counted from the first failure
ATTEMPTS_MIN = 3                # even if each of them takes longer than that
DELAY_SECONDS_MIN = 1.0
DELAY_SECONDS_MAX = 8.0
Result = TypeVar("Result")


class TransientError(FileError):
    """The storage has failed in a way that may pass, such as HTTP status 503."""


def with_retries(work: Callable[[], Result], stop: Optional[threading.Event]) -> Result:
    """Repeats the work while it raises TransientError, within the limits above. Raises Stopped once `stop` is set."""
    attempts, delay_seconds, deadline = 0, DELAY_SECONDS_MIN, 0.0
    while True:
        try:
            return work()
        except TransientError:
            attempts += 1
            deadline = deadline or time.monotonic() + RETRY_SECONDS
            if attempts >= ATTEMPTS_MIN and time.monotonic() >= deadline:
                raise
        if (stop or threading.Event()).wait(delay_seconds):
            raise Stopped("interrupted")
        delay_seconds = min(2 * delay_seconds, DELAY_SECONDS_MAX)
