"""Carries the search indexes of a migration's source over to its target.

Replication carries no definitions between Redis and Tarn, and the target rejects FT.CREATE until the switchover. The old
server then loses its indexes, as soon as it replicates from the new one. So the definitions are read last just before
the switchover, and the tool prints the command for every index that it does not create.
"""

from __future__ import annotations

import os
from contextlib import closing
from typing import Callable, List, NamedTuple, Optional, Sequence

from ..connection.link import Link, NodeError, Refusal, RefusedError
from ..connection.suggestion import suggest
from ..model.index_info import creation_of, database_link, has_indexes_in_all_databases, has_search, read_indexes
from ..model.node import printable


class Index(NamedTuple):
    """An index of the source."""

    database: int
    name: bytes
    words: List[bytes]      # the arguments of FT.CREATE after the name; empty if they are unknown
    obstacle: str           # why the target cannot have it

    @property
    def label(self) -> str:
        """Names the index for the user."""
        return f'"{printable(self.name)}"' + (f" in database {self.database}" if self.database else "")


def _has_synonyms(source: Link, name: bytes) -> bool:
    reply = source.ask_each([("FT.SYNDUMP", name)])[0]
    return isinstance(reply, list) and bool(reply)


class IndexCopy:
    """First read(), then create() once the target accepts writes, and at last check_created()."""

    def __init__(self, source: Link, targets: Sequence[Link], say: Callable[[str], None]) -> None:
        """All nodes of a source have the same definitions. `targets` has every primary of the other side."""
        self._source, self._targets = source, targets
        self._say = say
        self._indexes: List[Index] = []
        self._unlisted = ""             # why the source's indexes are unknown
        self._failed: List[Index] = []

    # ---- before the switchover ----

    def read(self, may_skip: bool) -> None:
        """Reads the source's definitions. Raises NodeError if the target cannot have one, unless that `may_skip`."""
        try:
            self._indexes, self._unlisted = self._read_source(), ""
        except RefusedError as error:
            self._indexes, self._unlisted = [], f"The search indexes cannot be listed: {error}"
        if not may_skip and (lines := self._skipped_lines()):
            source, target = self._source, self._targets[0]
            advice = ("Drop them with FT.DROPINDEX, which keeps their keys" +
                      (", or skip them with --skip-unsupported" if "tarn_version" in target.text("INFO", "server") else ""))
            raise NodeError("\n".join([f"{source.address} has search indexes that cannot be created on {target.address}. "
                                       f"{advice}:", *lines]))

    def _read_source(self) -> List[Index]:
        found = list(read_indexes(self._source))
        if not found:
            return []
        target = self._targets[0]
        can_search, takes_all_databases = has_search(target), has_indexes_in_all_databases(target)
        indexes = []
        for database, name, reply in found:
            words, obstacles = creation_of(reply)
            if not database and _has_synonyms(self._source, name):
                obstacles.append("synonyms are not supported")
            if not can_search:
                obstacles = ["the target has no search"]
            elif database and not takes_all_databases:
                obstacles = ["Redis has indexes only in database 0"]
            indexes.append(Index(database, name, words, "; ".join(obstacles)))
        return indexes

    def plan_lines(self) -> List[str]:
        """Names the indexes, with their commands."""
        lines = []
        if wanted := [index for index in self._indexes if not index.obstacle]:
            lines += ["These commands will create the search indexes. Aliases, PHONETIC and TEMPORARY are not copied, "
                      "because FT.INFO does not show them:", *(f"  {self._command(index)}" for index in wanted)]
        if skipped := self._skipped_lines():
            lines += ["These search indexes are SKIPPED, but not their keys:", *skipped]
        return lines

    def _skipped_lines(self) -> List[str]:
        return [f"  {self._unlisted}"] if self._unlisted else self._obstacle_lines(self._indexes)

    def _obstacle_lines(self, indexes: Sequence[Index]) -> List[str]:
        """Explains each index that has an obstacle, and gives its command as a starting point."""
        lines = []
        for index in (index for index in indexes if index.obstacle):
            lines.append(f"  {index.label}: {index.obstacle}")
            lines += [f"    {self._command(index)}"] if index.words else []
        return lines

    def _command(self, index: Index) -> str:
        """Returns the FT.CREATE for a shell. An argument cannot contain a zero byte, so redis-cli must unescape that."""
        words = [b"FT.CREATE", index.name, *index.words]
        options = ["-n", str(index.database)] if index.database else []
        if any(b"\0" in word for word in words):
            options.append("--quoted-input")
            words = [b'"%s"' % b"".join(b"%c" % byte if bytes([byte]).isalnum() else b"\\x%02x" % byte for byte in word)
                     for word in words]
        return suggest(self._targets[0].address, self._targets[0].access, "redis-cli", *options, *map(os.fsdecode, words))

    # ---- afterward ----

    def create(self) -> None:
        """Creates the indexes. Raises no NodeError, because the switchover must be completed whatever fails here."""
        wanted = [index for index in self._indexes if not index.obstacle]
        outage: Optional[NodeError] = None
        for index in wanted:
            try:
                obstacle = str(outage) if outage else self._create_one(index)
            except RefusedError as error:
                obstacle = str(error)
            except NodeError as error:
                obstacle, outage = str(error), error
            if obstacle:
                self._failed.append(index._replace(obstacle=obstacle))
        if created := len(wanted) - len(self._failed):
            self._say(f"Created {_indexes_text(created)}.")
        if skipped := self._skipped_lines():
            self._say("\n".join(["These search indexes were skipped:", *skipped]))

    def _create_one(self, index: Index) -> str:
        """Returns the obstacle, if any. The index may exist already: a cluster may pass it on by itself, and an
        application or an earlier run may have created it."""
        for target in self._targets:
            with closing(database_link(target, index.database)) as link:
                reply = link.ask_each([("FT.CREATE", index.name, *index.words)])[0]
                if not isinstance(reply, Refusal):
                    continue
                if "already exists" not in str(reply):
                    return printable(str(reply).encode())
                if target is self._targets[0] and creation_of(link.ask("FT.INFO", index.name)).words != index.words:
                    return "the target has another index with this name: drop that first"
        return ""

    def check_created(self, done_text: str = "") -> None:
        """Raises NodeError if create() has failed for any index. `done_text` says what has succeeded."""
        if self._failed:
            raise NodeError("\n".join([f"{done_text}{_indexes_text(len(self._failed))} could not be created on "
                                       f"{self._targets[0].address}. Fix the cause, and run these commands:",
                                       *self._obstacle_lines(self._failed)]))


def _indexes_text(count: int) -> str:
    return "1 search index" if count == 1 else f"{count:,} search indexes"
