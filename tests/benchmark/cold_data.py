"""What the measurements of values on disk share: the data, which is ten times maxmemory, and Tarn's options."""

from __future__ import annotations

import argparse
import re
import time
from collections.abc import Callable
from dataclasses import dataclass

from server import Server

MIB = 1024 * 1024
VALUE_BYTES = 1024
DATA_PER_MEMORY = 10
DISK_PER_DATA = 4
POLL_SECONDS = 0.05
WAIT_SECONDS_MAX = 1800


@dataclass(frozen=True)
class Data:
    """Values of 1 KiB that cannot be compressed, for a server with so much memory."""

    memory_mib: int

    @property
    def keys(self) -> int:
        return DATA_PER_MEMORY * self.memory_mib * MIB // VALUE_BYTES

    def options(self) -> list[str]:
        """Tarn's options."""
        return ["--appendonly", "yes", "--maxmemory", f"{self.memory_mib}mb",
                "--cold-size-max", str(DISK_PER_DATA * self.keys * VALUE_BYTES)]

    def set_words(self) -> list[object]:
        """The load generator's arguments to write the keys."""
        return ["--command", "set", "--keys", self.keys, "--size", VALUE_BYTES, "--values", "random"]

    def get_words(self) -> list[object]:
        """The load generator's arguments to read the keys."""
        return ["--command", "get", "--keys", self.keys]


def mib_of(text: str) -> int:
    """Parses the argument of --maxmemory."""
    found = re.fullmatch(r"([1-9]\d*)([mg])b", text.lower())
    if not found:
        raise argparse.ArgumentTypeError(f"{text} is not a size such as 32mb or 1gb")
    return int(found[1]) * (1024 if found[2] == "g" else 1)


def fields_of(server: Server, section: str = "all") -> dict[str, str]:
    """The fields of INFO."""
    return dict(text.split(":", 1) for text in server.ask("INFO", section).splitlines() if ":" in text)


def wait_until(what: str, is_done: Callable[[], bool]) -> None:
    """Returns once the function returns true."""
    deadline = time.monotonic() + WAIT_SECONDS_MAX
    while not is_done():
        if time.monotonic() > deadline:
            raise RuntimeError(f"waited in vain until {what}")
        time.sleep(POLL_SECONDS)
