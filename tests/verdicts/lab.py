"""Servers and connections for one state. Everything ends with the lab."""

from __future__ import annotations

import os
import re
import select
import shutil
import signal
import socket
import struct
import subprocess
import tempfile
import time
from pathlib import Path
from typing import Any, Callable, Sequence

from compat.server import die_with_parent, port_pick

TOP = Path(__file__).resolve().parents[2]
TARN_SERVER = os.path.abspath(os.environ.get("TARN_SERVER", TOP / "build/test/tarn-server"))
WAIT_SECONDS_MAX = float(os.environ.get("VERDICTS_WAIT_SECONDS", "90"))
MONITOR_LINE = re.compile(r"\d+\.\d+ \[\d+ ")

Words = Sequence[str]


class Error(str):
    """An error reply."""


class Status(str):
    """A status reply."""


def encode(*commands: Words) -> bytes:
    """The commands in RESP."""
    return "".join(f"*{len(words)}\r\n" + "".join(f"${len(word)}\r\n{word}\r\n" for word in words)
                   for words in commands).encode("latin-1")


def parse(text: str, at: int) -> tuple[Any, int]:
    """Returns the reply that begins at the offset, and its end. Raises ValueError if it is incomplete."""
    end = text.index("\r\n", at)
    kind, line, at = text[at], text[at + 1:end], end + 2
    if kind in "$=" and line != "-1":
        end = at + int(line)
        if len(text) < end + 2:
            raise ValueError
        return text[at:end], end + 2
    if kind in "*~>%" and line != "-1":
        items = []
        for _ in range(int(line) * (2 if kind == "%" else 1)):
            item, at = parse(text, at)
            items.append(item)
        return items, at
    return Error(line) if kind == "-" else Status(line) if kind == "+" else None if kind in "$*_" else line, at


def wait_until(what: str, condition: Callable[[], Any]) -> Any:
    """Returns the first true result of the condition."""
    deadline = time.monotonic() + WAIT_SECONDS_MAX
    while not (result := condition()):
        assert time.monotonic() < deadline, f"timed out waiting until {what}"
        time.sleep(0.02)
    return result


class Client:
    """A connection that collects its replies. It skips the lines of MONITOR."""

    def __init__(self, port: int) -> None:
        self.socket = socket.socket()
        # A reset, because thousands of closed connections would otherwise keep their ports.
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        try:
            self.socket.connect(("127.0.0.1", port))
        except OSError:
            self.socket.close()
            raise
        self.replies: list[Any] = []
        self.expected = 0
        self.is_closed = False
        self._input = ""

    @property
    def is_done(self) -> bool:
        """Whether no further reply is expected."""
        return self.is_closed or len(self.replies) >= self.expected

    def send(self, data: bytes, replies: int) -> None:
        """Sends requests, and forgets the earlier replies."""
        self.replies, self.expected = [], replies
        self.socket.sendall(data)

    def receive(self) -> None:
        """Reads once from the socket."""
        try:
            data = self.socket.recv(65536)
        except ConnectionResetError:
            data = b""
        self.is_closed = not data
        text, at = self._input + data.decode("latin-1"), 0
        try:
            while at < len(text):
                reply, at = parse(text, at)
                if not (isinstance(reply, Status) and MONITOR_LINE.match(reply)):
                    self.replies.append(reply)
        except ValueError:
            pass
        self._input = text[at:]

    def ask(self, *words: str) -> Any:
        """Returns the reply to one command."""
        self.send(encode(words), 1)
        while not self.is_done:
            poll = select.poll()
            poll.register(self.socket, select.POLLIN)
            assert poll.poll(WAIT_SECONDS_MAX * 1000), f"no reply to {words[:4]}"
            self.receive()
        return self.replies[0] if self.replies else Error("closed")

    def tell(self, command: str) -> Any:
        """Runs a command that must succeed. Its words are separated by spaces."""
        reply = self.ask(*command.split(" "))
        assert not isinstance(reply, Error), f"{command}: {reply}"
        return reply


class Node:
    """One server. `admin` is a connection of a user that the states leave unrestricted."""

    def __init__(self, lab: Lab, options: str, port: int = 0) -> None:
        self.lab = lab
        self.port = port or port_pick()
        self.directory = Path(tempfile.mkdtemp(dir=lab.directory))
        self.options = options.split()
        self.standalone_port = self.sentinel_port = 0
        if "--cluster-" in options:
            self.standalone_port, self.sentinel_port = port_pick(), port_pick()
            self.options += ["--cluster-standalone-port", str(self.standalone_port),
                             "--sentinel-port", str(self.sentinel_port)]
        self.process = self._spawn()
        self._admin: Client | None = None

    def _spawn(self) -> subprocess.Popen[bytes]:
        with (self.directory / "server.log").open("ab") as log:
            return subprocess.Popen(  # pylint: disable=subprocess-popen-preexec-fn
                [TARN_SERVER, "--port", str(self.port), "--bind", "127.0.0.1", "--dir", self.directory, "--save", "",
                 "--appendonly", "yes", "--workers", os.environ.get("TARN_TEST_WORKERS", "1"), "--enable-debug-command", "yes",
                 "--user", "admin", "on", "nopass", "~*", "&*", "+@all", *self.options],
                stdout=log, stderr=log, preexec_fn=die_with_parent)

    def _try_connect(self) -> Client | None:
        assert self.process.poll() is None, (self.directory / "server.log").read_text()
        try:
            return self.lab.connect(self.port)
        except ConnectionRefusedError:
            return None

    @property
    def admin(self) -> Client:
        """Connects at the first use, as soon as the server listens."""
        if self._admin is None or self._admin.is_closed:
            self._admin = wait_until("the server listens", self._try_connect)
            self._admin.ask("AUTH", "admin", "any")
        return self._admin

    def tell(self, command: str) -> Any:
        """Runs a command that must succeed."""
        return self.admin.tell(command)

    def expect(self, command: str, part: str) -> None:
        """Repeats the command until its reply contains the text."""
        wait_until(f"{command} answers {part}", lambda: part in str(self.admin.ask(*command.split(" "))))

    def id(self) -> str:
        """The node ID."""
        return self.tell("CLUSTER MYID")

    def freeze(self) -> None:
        """Stops the process, and waits until all of its threads stand still."""
        self.process.send_signal(signal.SIGSTOP)
        os.waitpid(self.process.pid, os.WUNTRACED)

    def kill(self) -> None:
        """Ends the process."""
        self.process.kill()
        self.process.wait()

    def restart(self, options: str) -> None:
        """Starts the killed server again, with further options."""
        self.options += options.split()
        self.process, self._admin = self._spawn(), None


class Lab:
    """A state's servers. The requests go to `port` of `entry`, and the conditions apply to `node`."""

    entry: Node
    node: Node
    port: int

    def __init__(self) -> None:
        self.directory = tempfile.mkdtemp(prefix="tarn-verdicts-")
        self.nodes: list[Node] = []
        self.sockets: list[socket.socket] = []
        self.setup: list[Words] = []  # What a client sends before each request.
        self.holds: set[str] = set()  # The causes for which requests wait as long as the state lasts.
        self.spared: set[str] = set()  # The commands that would end the state.
        self.holds_reset = False  # Only a new connection is in its initial state.
        self.is_busy = False  # CLIENT LIST is refused.

    def start(self, options: str = "", port: int = 0) -> Node:
        """Starts a server without waiting for it."""
        self.nodes.append(Node(self, options, port))
        return self.nodes[-1]

    def connect(self, port: int) -> Client:
        """Opens a connection that stays open."""
        client = Client(port)
        self.sockets.append(client.socket)
        return client

    def listen(self) -> socket.socket:
        """Returns a listening socket at a free port."""
        listener = socket.create_server(("127.0.0.1", 0))
        listener.settimeout(WAIT_SECONDS_MAX)
        self.sockets.append(listener)
        return listener

    def close(self) -> None:
        """Ends the servers, and deletes their files."""
        for node in self.nodes:
            node.kill()
        for each in self.sockets:
            each.close()
        shutil.rmtree(self.directory)
