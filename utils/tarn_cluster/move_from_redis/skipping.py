"""The option --skip-unsupported of move-from-redis. The target does the skipping; this module enables it there, and
tells the plan and the verification which data will be missing."""

from __future__ import annotations

from contextlib import contextmanager, suppress
from typing import Iterator, List, Optional, Set

from ..connection.link import NodeError
from .server import Server
from .side import BATCH_KEYS, Side, Tick
from .source_types import check_types, find_unsupported

OPTION = "import-skip-unsupported"


class Skipping:
    """First check(), then the migration within enabled(). Without `is_wanted`, unsupported data is refused."""

    def __init__(self) -> None:
        self.is_wanted = False
        self.types: Set[bytes] = set()      # of the source's keys that are skipped
        self._lines: List[str] = []
        self._target: Optional[Side] = None
        self._changed: List[Server] = []    # on which enabled() has set the option

    def check(self, source: Side, target: Side) -> None:
        """Looks for unsupported data. Raises NodeError if there is any that may not be skipped."""
        first = target.nodes[0]
        if not self.is_wanted:
            for node in source.primaries:
                check_types(source.link(node), target.link(first))
            return
        for node in target.nodes:
            if not target.server(node).option(OPTION):
                raise NodeError(f"--skip-unsupported requires Tarn and the command CONFIG on {node.address}")
        self._target = target
        for node in source.primaries:
            found = find_unsupported(source.link(node), target.link(first))
            self.types |= found.types
            self._lines += [f"  {node.address}: {line}" for line in found.lines]

    def plan_lines(self) -> List[str]:
        """Warns about the data that will be missing."""
        if self._target is None:
            return []
        return ["Unsupported data is SKIPPED, and listed in Tarn's server log. It is LOST if the old server then "
                "replicates from Tarn, which replaces its files. To keep the data, first run SAVE there, and copy "
                "dump.rdb to another directory.", *self._lines]

    @contextmanager
    def enabled(self) -> Iterator[None]:
        """Makes the target skip unsupported data within the block."""
        try:
            for server in map(self._target.server, self._target.nodes) if self._target else []:
                if server.option(OPTION) == "no":
                    self._changed.append(server)
                    server.link.ask("CONFIG", "SET", OPTION, "yes")
            yield
        finally:
            self.disable()

    def disable(self) -> None:
        """Resets the option on the target. Call this before CONFIG REWRITE, which would add the option to the
        configuration file for good."""
        while self._changed:
            with suppress(NodeError):
                self._changed.pop().link.ask("CONFIG", "SET", OPTION, "no")

    def count_lasting(self, source: Side, tick: Tick) -> int:
        """Counts the skipped keys that have no expiry. Scans the source once for each of their types."""
        count = 0
        for node in source.primaries if self.types else []:
            for database in source.databases(node):
                wire = source.wire(node, database)
                lasting: Set[bytes] = set()     # SCAN may return a key twice
                for name in self.types:
                    cursor = b""
                    while cursor != b"0":
                        tick()
                        cursor, keys = wire.ask("SCAN", cursor or 0, "COUNT", BATCH_KEYS, "TYPE", name)
                        lasting.update(key for key, left in zip(keys, wire.ask_each([("PTTL", key) for key in keys]))
                                       if left == -1)
                count += len(lasting)
        return count
