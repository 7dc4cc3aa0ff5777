"""A connection to one node. Every failure names the node and what was asked."""

from __future__ import annotations

import re
import socket
import ssl
from contextlib import ExitStack, contextmanager
from typing import Any, Iterator, List, NamedTuple, Optional, Sequence

from .resp import Command, Connection, ProtocolError, Refusal, Word
from .tls import Tls

CONNECT_SECONDS_MAX = 3.0
CAPA_DATABASES = ("CLIENT", "CAPA", "databases")    # gives access to unsharded databases at a cluster's main port
NO_EVICT = ("CLIENT", "NO-EVICT", "ON")             # exempts a connection from maxmemory-clients
ANSWER_SECONDS_MAX = 10.0
LOCAL_HOST = "127.0.0.1"
USUAL_PORT = 6379
# How a server without a password answers AUTH: since Redis 6, and before.
NO_PASSWORD_TEXTS = ("without any password configured", "but no password is set")
# How a node answers AUTH, and commands other than inspection, while it waits for its cluster-peers.
LOGIN_DEFERRED_TEXT = "LOADING Logins allow only inspection"
WAITING_TEXT = "LOADING This node is waiting to join"
# How a TLS port answers a plaintext request.
TLS_REQUIRED_TEXT = "This port requires TLS"
TLS_ADVICE = "This port requires TLS. Add --tls, and --cacert FILE for a private CA"
# OpenSSL's verification errors for a certificate whose issuer is not trusted.
UNTRUSTED_CODES = (2, 18, 19, 20, 21)
MAXCLIENTS_TEXT = "max number of clients reached"
# An empty request that asks Tarn for a reserved connection. Redis ignores it, but a proxy might not, so it is sent only
# after the error above.
RESERVED_MARK = b"*-1\r\n"
# tarn-cluster takes the password from the first of these variables that is set.
PASSWORD_VARIABLES = ("REDISCLI_AUTH", "TARN_PASSWORD", "TARN_AUTH")


class NodeError(Exception):
    """A node did not answer, or refused. The text is for the user."""


class PasswordError(NodeError):
    """A node wants a password, or another one."""


class WaitingError(PasswordError):
    """A node that waits for its cluster-peers does not know this login yet."""


class RejectedError(NodeError):
    """A server accepted the TCP connection but did not serve it, for example because of TLS or maxclients."""


class _FullError(RejectedError):
    """A server is at maxclients."""


class RefusedError(NodeError):
    """A node has answered a command with an error."""

    @property
    def is_forbidden(self) -> bool:
        """Whether the cause is an ACL rule, or a renamed or absent command."""
        return any(text in str(self).lower() for text in ("no permissions", "unknown command"))


class LoadingError(NodeError):
    """A node runs, but is loading its data."""


class Address(NamedTuple):
    """Where clients reach a node. With the port 0, the host is the path of a unix socket."""

    host: str
    port: int

    def __str__(self) -> str:
        return f"{self.host}:{self.port}" if self.port else self.host

    @property
    def tcp_host(self) -> str:
        """The host of the server's other ports. The server of a Unix socket is on this machine."""
        return self.host if self.port else LOCAL_HOST

    @staticmethod
    def parse(text: str) -> Address:
        """HOST:PORT, or a port of this machine; the host may be an IPv6 address, in brackets or not."""
        host, colon, port = text.rpartition(":")
        host = host[1:-1] if host.startswith("[") and host.endswith("]") else host
        host = host if colon else LOCAL_HOST
        if not host or not port.isascii() or not port.isdigit() or not 0 < int(port) < 65536:
            raise ValueError(f"'{text}' is not a valid address: expected HOST:PORT")
        return Address(host, int(port))

    @staticmethod
    def parse_loosely(text: str) -> Address:
        """The same, or a host alone, which means the usual port."""
        is_host = text and ":" not in text and not text.isdigit()
        return Address(text, USUAL_PORT) if is_host else Address.parse(text)


def is_socket_path(text: str) -> bool:
    """Whether an argument that is not a URL names a Unix socket."""
    return "/" in text or text.endswith(".sock")


def require_tcp(address: Address) -> None:
    """Refuses a Unix socket for a server to which other servers must connect."""
    if not address.port:
        raise NodeError(f"{address} is a Unix socket, and no TCP port of that server answers. Other servers must connect "
                        "to it: specify its HOST:PORT, with --tls for a TLS port")


def ip_address(address: Address) -> str:
    """Nodes meet by numbers, not by names. Of the numbers of a name, a node may listen on one only."""
    require_tcp(address)
    try:
        with socket.create_connection(address, CONNECT_SECONDS_MAX) as connection:
            return str(connection.getpeername()[0])
    except OSError as error:
        raise NodeError(f"{address} does not answer: {error.strerror or error}") from None


class Access(NamedTuple):
    """With what all nodes let us in; the server's default user without a name."""

    user: str = ""
    password: str = ""
    tls: Optional[Tls] = None
    variable: str = ""          # of the environment, if the password came from there
    refuses_eviction: bool = False      # each connection begins with NO_EVICT, and ignores an error from it
    is_for_backup: bool = False         # avoids commands that the backup login of the manual lacks


def _open_socket(address: Address, tls: Optional[Tls], answer_seconds_max: float) -> socket.socket:
    """Connects to a server. A Unix socket never uses TLS. Failures are OSErrors."""
    with ExitStack() as on_failure:
        if address.port:
            connection = on_failure.enter_context(socket.create_connection(address, CONNECT_SECONDS_MAX))
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        else:
            connection = on_failure.enter_context(socket.socket(socket.AF_UNIX))
            connection.settimeout(CONNECT_SECONDS_MAX)
            connection.connect(address.host)
        connection.settimeout(answer_seconds_max)
        connection = tls.wrap(connection, address.host) if tls and address.port else connection
        on_failure.pop_all()
    return connection


class Link:
    """Connects when it is first asked, and again after a failure."""

    def __init__(self, address: Address, access: Access,
                 answer_seconds_max: float = ANSWER_SECONDS_MAX) -> None:
        self.address = address
        self.access = access
        self._answer_seconds_max = answer_seconds_max
        self._connection: Optional[Connection] = None
        self._is_reserved = False
        self._is_login_deferred = False
        self._is_interrupted = False

    def ask(self, *words: Word) -> Any:
        """The answer to one command: bytes, numbers and lists of them."""
        return self.ask_in_turn([words])[0]

    def text(self, *words: Word) -> str:
        """The answer as text."""
        answer = self.ask(*words)
        return answer.decode(errors="replace") if isinstance(answer, bytes) else str(answer)

    def ask_each(self, commands: Sequence[Command]) -> List[Any]:
        """The answers to commands that are sent together. An error is a Refusal in the list. If the node is at
        maxclients, the commands have not run, and are sent again on a reserved connection."""
        is_new = self._connection is None
        try:
            with self.borrow() as connection:
                return self._exchange(connection, commands)
        except _FullError:
            if self._is_reserved or not is_new:
                raise
        self._is_reserved = True
        return Link.ask_each(self, commands)

    @contextmanager
    def borrow(self) -> Iterator[Connection]:
        """Lends the connection, after connecting and logging in if necessary. An exception closes the connection, because
        replies may be unread. A failure of the socket or the protocol becomes a NodeError."""
        is_new = self._connection is None
        try:
            yield self._connection or self._connect()
        except (OSError, ValueError) as error:      # ValueError: another thread has closed the connection
            self.close()
            raise self._failure(error, is_new) from None
        except BaseException:
            self.close()
            raise

    def _connect(self) -> Connection:
        """Opens the connection, and logs in. A server without a password makes this link forget its login."""
        connection = self._connection = Connection(_open_socket(self.address, self.access.tls, self._answer_seconds_max),
                                                   RESERVED_MARK if self._is_reserved else b"")
        if self._is_interrupted:
            connection.interrupt()
        self._is_login_deferred = False
        if self.access.user or self.access.password:
            answer = self._exchange(connection, [("AUTH", *filter(None, [self.access.user]), self.access.password)])[0]
            if isinstance(answer, Refusal):
                if not any(text in str(answer) for text in NO_PASSWORD_TEXTS):
                    raise PasswordError(f"{self.address}: {answer}")
                self.access = self.access._replace(user="", password="", variable="")
        if self.access.refuses_eviction:
            self._exchange(connection, [NO_EVICT])
        return connection

    def _exchange(self, connection: Connection, commands: Sequence[Command]) -> List[Any]:
        """Returns the answers. Checks each before it reads the next, because some errors end the connection."""
        connection.send(commands)
        answers = (connection.read_replies(1)[0] for _ in commands)
        return [self._check(answer) if isinstance(answer, Refusal) else answer for answer in answers]

    def _check(self, refusal: Refusal) -> Any:
        """Raises the errors that concern the connection or the whole node, and returns any other answer. The connection
        to a node that waits for its cluster-peers stays open, so that the node can be inspected."""
        text = str(refusal)
        if text.startswith(LOGIN_DEFERRED_TEXT):
            self._is_login_deferred = True
            return b"OK"
        if text.startswith("LOADING ") and not text.startswith(WAITING_TEXT):
            raise LoadingError(f"{self.address} is loading its data")
        if text.startswith("NOAUTH ") and self._is_login_deferred:
            raise WaitingError(f"{self.address} is waiting to join its cluster, and until then accepts only the "
                               "logins in its config file")
        if text.startswith("NOAUTH "):
            raise PasswordError(f"{self.address}: {text.removeprefix('NOAUTH ')}")
        if text.startswith(TLS_REQUIRED_TEXT):
            raise RejectedError(f"{self.address} rejected the connection: {TLS_ADVICE}")
        if text == MAXCLIENTS_TEXT:
            raise _FullError(f"{self.address} does not answer: {text}")
        return refusal

    def _failure(self, error: Exception, is_new: bool) -> NodeError:
        """Describes a connection failure, with advice if TLS may be the cause. `is_new` means that the server has not
        yet answered on this connection."""
        if isinstance(error, ssl.SSLError):
            reason = re.sub(r"^\[.*?\] | \(_ssl\.c:\d+\)", "", str(error)).rstrip(".")
            if getattr(error, "verify_code", None) in UNTRUSTED_CODES:
                reason += ". Specify the CA that signed the server's certificate with --cacert FILE"
            return RejectedError(f"the TLS connection to {self.address} failed: {reason}")
        reason = "timed out" if isinstance(error, TimeoutError) else getattr(error, "strerror", None) or str(error)
        if is_new and self.address.port and not self.access.tls and isinstance(error, ConnectionResetError):
            reason += ". If this is a TLS port, add --tls"      # Redis resets a plaintext connection.
        kind = RejectedError if isinstance(error, (ProtocolError, ConnectionResetError, BrokenPipeError)) else NodeError
        return kind(f"{self.address} does not answer: {reason}")

    def ask_together(self, commands: Sequence[Command]) -> None:
        """Runs commands as one transaction; each must succeed."""
        answers = self.ask_each([("MULTI",), *commands, ("EXEC",)])
        # If a command is refused before it runs, EXEC has an error as well.
        results = answers[-1] if isinstance(answers[-1], list) else answers[1:]
        for words, answer in zip([*commands, ("EXEC",)], results):
            if isinstance(answer, Refusal):
                raise self._refusal(words, answer)

    def ask_in_turn(self, commands: Sequence[Command]) -> List[Any]:
        """Runs commands without a transaction, and returns their answers; each must succeed."""
        answers = self.ask_each(commands)
        for words, answer in zip(commands, answers):
            if isinstance(answer, Refusal):
                raise self._refusal(words, answer)
        return answers

    def interrupt(self) -> None:
        """Makes the current request of another thread fail, and all later ones."""
        self._is_interrupted = True
        if connection := self._connection:
            connection.interrupt()

    def close(self) -> None:
        """Ends the connection. A thread that reads from it gets a NodeError."""
        connection, self._connection = self._connection, None
        if connection:
            connection.close()

    def log_in(self, access: Access) -> None:
        """Uses another login from now on."""
        self.close()
        self.access = access

    def _refusal(self, words: Command, error: Exception) -> NodeError:
        # Some commands have a password among their later words, which an unknown command's error repeats.
        command = " ".join(str(word) for word in words[:3])
        return RefusedError(f"{self.address} rejected {command}: {str(error).partition(', with args')[0]}")


class DatabaseLink(Link):
    """A link whose commands run in one database, which may be a whole one of a Tarn cluster."""

    def __init__(self, address: Address, access: Access, database: int,
                 answer_seconds_max: float = ANSWER_SECONDS_MAX, *, is_unsharded: bool = False) -> None:
        """Database 0 needs no setup commands, unless it `is_unsharded`."""
        super().__init__(address, access, answer_seconds_max)
        self.database = database
        self._is_unsharded = is_unsharded

    def _connect(self) -> Connection:
        """Also selects the database. No command is sent before that has worked."""
        connection = super()._connect()
        if self.database or self._is_unsharded:
            # Other servers refuse or ignore the capability, so only the last answer counts.
            commands: List[Command] = [CAPA_DATABASES, ("SELECT", self.database)] if self.database else [CAPA_DATABASES]
            if isinstance(answer := self._exchange(connection, commands)[-1], Refusal):
                raise self._refusal(commands[-1], answer)
        return connection
