"""A connection to one node. Every failure names the node and what was asked."""

from __future__ import annotations

import re
import socket
import ssl
from contextlib import ExitStack
from typing import Any, Dict, List, NamedTuple, Optional, Sequence, Union

import redis  # type: ignore[import]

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
TLS_REQUIRED_TEXT = "ERR This port requires TLS"
TLS_ADVICE = "This port requires TLS. Add --tls, and --cacert FILE for a private CA"
# OpenSSL's verification errors for a certificate whose issuer is not trusted.
UNTRUSTED_CODES = (2, 18, 19, 20, 21)
MAXCLIENTS_TEXT = "max number of clients reached"
# An empty request that asks Tarn for a reserved connection. Redis ignores it, but a proxy might not, so it is sent only
# after the error above.
RESERVED_MARK = b"*-1\r\n"
# tarn-cluster takes the password from the first of these variables that is set.
PASSWORD_VARIABLES = ("REDISCLI_AUTH", "TARN_PASSWORD", "TARN_AUTH")

Word = Union[str, bytes, int]
Refusal = redis.ResponseError   # an error that a node answers


class NodeError(Exception):
    """A node did not answer, or refused. The text is for the user."""


class PasswordError(NodeError):
    """A node wants a password, or another one."""


class WaitingError(PasswordError):
    """A node that waits for its cluster-peers does not know this login yet."""


class RejectedError(NodeError):
    """A server accepted the TCP connection but did not serve it, for example because of TLS or maxclients."""


class RefusedError(NodeError):
    """A node has answered a command with an error."""

    @property
    def is_forbidden(self) -> bool:
        """Whether the cause is an ACL rule, or a renamed or absent command. redis-py removes the code NOPERM."""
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


def open_socket(address: Address, access: Access) -> socket.socket:
    """Connects without redis-py, and does not log in. A Unix socket never uses TLS. Failures are OSErrors."""
    with ExitStack() as on_failure:
        if address.port:
            connection = on_failure.enter_context(socket.create_connection(address, CONNECT_SECONDS_MAX))
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            connection = access.tls.wrap(connection, address.host) if access.tls else connection
        else:
            connection = on_failure.enter_context(socket.socket(socket.AF_UNIX))
            connection.settimeout(CONNECT_SECONDS_MAX)
            connection.connect(address.host)
        on_failure.pop_all()
    return connection


class _Parser(redis.connection.DefaultParser):  # type: ignore[misc,valid-type]
    """Each version of redis-py turns more errors into exceptions of their own, and drops their first word. With
    this table all versions behave alike: any other error is a Refusal with its whole text, but for "ERR"."""

    EXCEPTION_CLASSES = {"ERR": {MAXCLIENTS_TEXT: redis.ConnectionError},
                         "LOADING": redis.BusyLoadingError, "NOAUTH": redis.AuthenticationError}
    is_login_deferred = False

    def parse_error(self, response: str) -> Any:    # pylint: disable=arguments-differ
        """Keeps the connection to a waiting node open, so that the node can be inspected. Missing TLS is a
        connection failure, even in reply to AUTH."""
        if response.startswith(TLS_REQUIRED_TEXT):
            return redis.ConnectionError(TLS_ADVICE)
        if response.startswith(LOGIN_DEFERRED_TEXT):
            self.is_login_deferred = True
            return b"OK"
        return Refusal(response) if response.startswith(WAITING_TEXT) else super().parse_error(response)


class _Connection(redis.Connection):  # type: ignore[misc]
    """A connection over TCP, TLS or a Unix socket. redis-py's own class for TLS would read the files for each
    connection, and knows no --sni."""

    def __init__(self, access: Access, is_reserved: bool, **options: Any) -> None:
        super().__init__(**options)
        self._access = access
        self._is_reserved = is_reserved
        self._needs_mark = False

    def _connect(self) -> socket.socket:
        self._needs_mark = self._is_reserved
        if not self.port:
            connection = open_socket(Address(self.host, 0), self._access)
            connection.settimeout(self.socket_timeout)
            return connection
        plain: socket.socket = super()._connect()
        return self._access.tls.wrap(plain, self.host) if self._access.tls else plain

    def send_packed_command(self, command: Any, check_health: bool = True) -> None:
        """Sends the mark of a reserved connection in one write with the first command, which may be the login."""
        if self._is_reserved:
            self.connect()
        if self._needs_mark and command:
            self._needs_mark = False
            command = [RESERVED_MARK + b"".join(command)]
        super().send_packed_command(command, check_health)


def _is_rejection(error: BaseException) -> bool:
    """Whether a running server caused this connection failure. redis-py wraps the socket's error, if there is one."""
    cause = error if isinstance(error, OSError) else error.__context__
    if isinstance(cause, OSError):
        return isinstance(cause, (ssl.SSLError, ConnectionResetError, BrokenPipeError))
    return not isinstance(error, redis.TimeoutError)


class Link:
    """Connects when it is first asked, and again after a failure."""

    def __init__(self, address: Address, access: Access,
                 answer_seconds_max: float = ANSWER_SECONDS_MAX) -> None:
        self.address = address
        self.access = access
        self._answer_seconds_max = answer_seconds_max
        self._is_reserved = False
        self._connection = self._new()

    def ask(self, *words: Word) -> Any:
        """The answer to one command: bytes, numbers and lists of them."""
        answer = self.ask_each([words])[0]
        if isinstance(answer, Refusal):
            raise self._refusal(words, answer)
        return answer

    def text(self, *words: Word) -> str:
        """The answer as text."""
        answer = self.ask(*words)
        return answer.decode(errors="replace") if isinstance(answer, bytes) else str(answer)

    def ask_each(self, commands: Sequence[Sequence[Word]]) -> List[Any]:
        """The answers to commands that are sent together. An error is a Refusal in the list. If the node is at
        maxclients, the commands have not run, and are sent again on a reserved connection."""
        is_new = getattr(self._connection, "_sock") is None
        try:
            setup = [NO_EVICT] if is_new and self.access.refuses_eviction else []
            packed: Any = self._connection.pack_commands([*setup, *commands])
            self._connection.send_packed_command(packed)
            return [self._answer() for _ in (*setup, *commands)][len(setup):]
        except redis.AuthenticationError as error:
            if getattr(self._connection, "_parser").is_login_deferred:
                raise WaitingError(f"{self.address} is waiting to join its cluster, and until then accepts only the "
                                   "logins in its config file") from None
            raise PasswordError(f"{self.address}: {error}") from None
        except redis.BusyLoadingError:
            self.close()
            raise LoadingError(f"{self.address} is loading its data") from None
        except Refusal as error:
            # From signing in: errors of the commands are answers.
            self.close()
            if not any(text in str(error) for text in NO_PASSWORD_TEXTS):
                raise PasswordError(f"{self.address}: {error}") from None
            self.access = Access(tls=self.access.tls, refuses_eviction=self.access.refuses_eviction)
        except (redis.RedisError, OSError) as error:
            self.close()
            if str(error) != MAXCLIENTS_TEXT or self._is_reserved or not is_new:
                kind = RejectedError if _is_rejection(error) else NodeError
                raise kind(self._failure_text(error, is_new)) from None
            self._is_reserved = True
        self._connection = self._new()
        return Link.ask_each(self, commands)

    def _failure_text(self, error: BaseException, is_new: bool) -> str:
        """Describes a connection failure, with advice if TLS may be the cause. `is_new` means that the server has not
        yet answered on this connection."""
        cause = error if isinstance(error, OSError) else error.__context__
        if isinstance(cause, ssl.SSLError):
            reason = re.sub(r"^\[.*?\] | \(_ssl\.c:\d+\)", "", str(cause)).rstrip(".")
            if getattr(cause, "verify_code", None) in UNTRUSTED_CODES:
                reason += ". Specify the CA that signed the server's certificate with --cacert FILE"
            return f"the TLS connection to {self.address} failed: {reason}"
        if str(error) == TLS_ADVICE:
            return f"{self.address} rejected the connection: {TLS_ADVICE}"
        reason = str(error).rpartition(f"{self.address.host}:{self.address.port}. ")[2].rstrip(".")
        if is_new and self.address.port and not self.access.tls and isinstance(cause, ConnectionResetError):
            reason += ". If this is a TLS port, add --tls"      # Redis resets a plaintext connection.
        return f"{self.address} does not answer: {reason}"

    def ask_together(self, commands: Sequence[Sequence[Word]]) -> None:
        """Runs commands as one transaction; each must succeed."""
        answers = self.ask_each([("MULTI",), *commands, ("EXEC",)])
        # If a command is refused before it runs, EXEC has an error as well.
        results = answers[-1] if isinstance(answers[-1], list) else answers[1:]
        for words, answer in zip([*commands, ("EXEC",)], results):
            if isinstance(answer, Refusal):
                raise self._refusal(words, answer)

    def ask_in_turn(self, commands: Sequence[Sequence[Word]]) -> None:
        """Runs commands without a transaction; each must succeed."""
        for words, answer in zip(commands, self.ask_each(commands)):
            if isinstance(answer, Refusal):
                raise self._refusal(words, answer)

    def close(self) -> None:
        """Ends the connection."""
        self._connection.disconnect()

    def log_in(self, access: Access) -> None:
        """Uses another login from now on."""
        self.close()
        self.access = access
        self._connection = self._new()

    def _new(self) -> redis.Connection:
        """Returns a connection that speaks RESP2. It is not open yet."""
        common: Dict[str, Any] = {"username": self.access.user or None, "password": self.access.password or None,
                  "socket_timeout": self._answer_seconds_max, "parser_class": _Parser}
        if redis.VERSION[0] >= 5:
            common["protocol"] = 2
        common.update(host=self.address.host, port=self.address.port, socket_connect_timeout=CONNECT_SECONDS_MAX)
        return _Connection(self.access, self._is_reserved, **common)

    def _answer(self) -> Any:
        try:
            return self._connection.read_response()
        except Refusal as error:
            return error

    def _refusal(self, words: Sequence[Word], error: Exception) -> NodeError:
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
        self._is_selected = False

    def ask_each(self, commands: Sequence[Sequence[Word]]) -> List[Any]:
        """Selects the database on a new connection. No command is sent before that has worked."""
        if self.database and not self._is_selected:
            # Other servers refuse or ignore the capability.
            answer = super().ask_each([CAPA_DATABASES, ("SELECT", self.database)])[1]
            if isinstance(answer, Refusal):
                raise self._refusal(("SELECT", self.database), answer)
        elif self._is_unsharded and not self._is_selected:
            answer = super().ask_each([CAPA_DATABASES])[0]
            if isinstance(answer, Refusal):
                raise self._refusal(CAPA_DATABASES, answer)
        self._is_selected = True
        return super().ask_each(commands)

    def close(self) -> None:
        """Ends the connection."""
        self._is_selected = False
        super().close()
