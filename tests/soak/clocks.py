"""Wall clocks that a test can shift, one for each named machine. They keep their offsets across restarts."""

import ctypes
import mmap
from pathlib import Path
from typing import Dict

from advice import Faults, build_injector


class Clocks:
    """Keeps the fault injector and one file per clock in a directory."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._library = build_injector(str(directory))
        self._faults: Dict[str, Faults] = {}
        self.base_seconds = 0   # added to all clocks

    def environment(self, name: str) -> Dict[str, str]:
        """Returns the variables that give a program this clock."""
        path = self._directory / f"{name}.clock"
        if name not in self._faults:
            with path.open("w+b") as file:
                file.truncate(ctypes.sizeof(Faults))
                self._faults[name] = Faults.from_buffer(mmap.mmap(file.fileno(), 0))
            self.shift(name, 0)
        return {"LD_PRELOAD": self._library, "TARN_INJECTOR_CLOCK": str(path)}

    def shift(self, name: str, seconds: int) -> None:
        """Sets a clock to the common time plus so many seconds."""
        self._faults[name].clock_offset_seconds = self.base_seconds + seconds

    def synchronize(self) -> None:
        """Sets all clocks to the common time."""
        for name in self._faults:
            self.shift(name, 0)
