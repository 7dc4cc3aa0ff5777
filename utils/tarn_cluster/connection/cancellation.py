"""Cancels a backup or restore, so that it can clean up even if a node or the storage hangs."""

from __future__ import annotations

import signal
import threading
from contextlib import ExitStack, contextmanager
from types import FrameType
from typing import Callable, Iterator, Optional

from .link import NodeError

POLL_SECONDS = 0.1


class Stopped(NodeError):
    """The user canceled the work, or another shard's failure did."""


@contextmanager
def on_stop(stop: Optional[threading.Event], unblock: Callable[[], None]) -> Iterator[None]:
    """Calls `unblock` in another thread if `stop` is set while the block runs."""
    has_ended = threading.Event()

    def watch() -> None:
        while stop and not has_ended.wait(POLL_SECONDS):
            if stop.is_set():
                unblock()
                return
    watcher = threading.Thread(target=watch, daemon=True)
    watcher.start()
    try:
        yield
    finally:
        has_ended.set()
        watcher.join()


@contextmanager
def graceful_termination() -> Iterator[None]:
    """Makes SIGTERM and SIGHUP act like Ctrl-C. A signal that is ignored, as under nohup, stays ignored."""
    def interrupt(number: int, frame: Optional[FrameType]) -> None:
        handler = signal.getsignal(signal.SIGINT)
        if not callable(handler):
            raise KeyboardInterrupt
        handler(number, frame)
    with ExitStack() as cleanups:
        for number in (signal.SIGTERM, signal.SIGHUP):
            if signal.getsignal(number) == signal.SIG_DFL:
                cleanups.callback(signal.signal, number, signal.signal(number, interrupt))
        yield
