"""The definitions of search indexes, as a backup or an undo brings them back. They are created by FT.CREATE on the shard
of the anchor slot, and the other shards adopt them."""

from __future__ import annotations

import io
from contextlib import closing
from typing import Callable, List, NamedTuple, Sequence

from ..connection.link import Link, NodeError, RefusedError
from .node import printable

LinkTo = Callable[[int], Link]      # connects to the anchor's primary, in this database


class Definition(NamedTuple):
    """An index. Its source is a RESP array with the arguments of FT.CREATE that follow the name."""

    database: int
    name: bytes
    source: bytes

    @property
    def label(self) -> str:
        """Names the index for the user."""
        return f"index {printable(self.name)}" + (f" of database {self.database}" if self.database else "")

    def create(self, link: Link) -> None:
        """Raises NodeError if the server refuses the index."""
        stream = io.BytesIO(self.source)
        try:
            words = [stream.read(int(stream.readline()[1:]) + 2)[:-2] for _ in range(int(stream.readline()[1:]))]
        except ValueError:
            raise NodeError("its definition is corrupt") from None
        link.ask("FT.CREATE", self.name, *words)

    def exists(self, link: Link) -> bool:
        """Whether the link's database has an index of this name."""
        return self.name in link.ask("FT._LIST")


def missing_indexes(definitions: Sequence[Definition], link_to: LinkTo) -> List[Definition]:
    """Returns the definitions whose names no index has now. One that cannot be looked up counts as missing, but a
    lack of permissions raises RefusedError."""
    def is_missing(definition: Definition) -> bool:
        try:
            with closing(link_to(definition.database)) as link:
                return not definition.exists(link)
        except RefusedError as error:
            if error.is_forbidden:
                raise
            return True
        except NodeError:
            return True
    return list(filter(is_missing, definitions))
