"""A link for bulk transfers of keys, and for the stream of a primary."""

from __future__ import annotations

from typing import Any, List, Optional, Sequence

from .link import CAPA_DATABASES, Access, Address, Link, NodeError
from .resp import READ_BYTES, Command, Connection, ProtocolError

SILENCE_SECONDS_MAX = 60.0


class Wire(Link):
    """Connects at once and never again, so a restart of the node is an error. Every error reply is a Refusal, even
    LOADING and NOAUTH."""

    def __init__(self, address: Address, access: Access, is_unsharded: bool = False) -> None:
        """Connects in database 0, which needs a capability if it `is_unsharded`."""
        super().__init__(address, access, SILENCE_SECONDS_MAX)
        self._database = 0
        self._has_connected = False
        with self.borrow() as connection:
            self.connection = connection
        if is_unsharded:
            self.ask_each([CAPA_DATABASES])

    def set_timeout(self, seconds: Optional[float]) -> None:
        """Sets how long the node may be silent. None is for ever."""
        with self.borrow() as connection:
            connection.socket.settimeout(seconds)

    def select(self, database: int) -> Wire:
        """Selects a database, which may be an unsharded one of Tarn. Returns this link."""
        if database != self._database:
            self.ask_each([CAPA_DATABASES])
            self.ask("SELECT", database)
            self._database = database
        return self

    def ask_each(self, commands: Sequence[Command]) -> List[Any]:
        """Returns the replies to a pipeline. An error is a Refusal in the list."""
        self.send(commands)
        return self.receive(len(commands))

    def send(self, commands: Sequence[Command]) -> None:
        """Sends commands, and reads nothing."""
        with self.borrow() as connection:
            connection.send(commands)

    def receive(self, count: int) -> List[Any]:
        """Reads this number of replies."""
        with self.borrow() as connection:
            return connection.read_replies(count)

    def skip_file(self) -> None:
        """Skips the RDB file after the reply to PSYNC."""
        with self.borrow() as connection:
            while not (head := connection.read_line()):
                pass
            missing = int(head[1:])
            while missing:
                missing -= len(connection.read_some(min(missing, READ_BYTES)))

    def read_arrived(self) -> List[Any]:
        """Waits for a command of a primary. Returns it with all others that have begun to arrive."""
        with self.borrow() as connection:
            return connection.read_arrived()

    def _connect(self) -> Connection:
        if self._has_connected:
            raise ProtocolError("the connection was closed")
        self._has_connected = True
        return super()._connect()

    def _refusal(self, words: Command, error: Exception) -> NodeError:
        """Names only the command, because its arguments are keys and values."""
        return super()._refusal([words[0].decode() if isinstance(words[0], bytes) else words[0]], error)
