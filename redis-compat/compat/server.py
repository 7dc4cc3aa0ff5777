"""Starts and stops a server (redis-server or Tarn) in a directory of its own on a free port."""

import ctypes
import functools
import os
import random
import re
import shutil
import signal
import socket
import subprocess
import tempfile
import time

from .resp import Closed, Connection, FramingError, Timeout

# The reference: what the environment's REDIS_SERVER names, or Debian's.
REDIS_SERVER = os.environ.get("REDIS_SERVER") or "/usr/bin/redis-server"
START_SECONDS_MAX = 120
STOP_SECONDS_MAX = 60
PR_SET_PDEATHSIG = 1
LIBC = ctypes.CDLL(None)


class StartError(Exception):
    """The server did not come up; the text holds the end of its log."""


# Below those that the system gives to clients, 32768 and more, as is what a node of a cluster speaks to
# others on, 10000 above: parts that run at once must not take each other's. Those from 17001 on are for
# what utils/cluster starts.
PORTS = (11000, 17000)
BUS_OFFSET = 10000


def is_free(port):
    with socket.socket() as probe:
        try:
            probe.bind(("127.0.0.1", port))
            return True
        except OSError:
            return False


# Not the module's own, whose state the processes that run parts have in common.
RANDOM = random.SystemRandom()


TAKEN = []


def take(port):
    """No other part, and no test of tests/integration, gets the port before this process ends, though its
    server may be away for a while: an abstract socket has its name."""
    name = socket.socket(socket.AF_UNIX)
    try:
        name.bind("\0tarn-port-%d" % port)
    except OSError:
        name.close()
        return False
    TAKEN.append(name)
    return True


def port_pick():
    """Reserves a free port. The reservation comes first: a probe binds the port for a moment, which would
    make the server of another test fail to start."""
    while True:
        port = RANDOM.randrange(*PORTS)
        if take(port) and is_free(port) and is_free(port + BUS_OFFSET):
            return port


@functools.lru_cache()
def unused_port() -> int:
    """A port that this process has reserved, and at which nothing listens."""
    return port_pick()


@functools.lru_cache()
def reference_is(wanted: str) -> bool:
    """Whether the reference is that program in that version or a later one: "redis-8.8", "valkey-9"."""
    program, version = wanted.split("-")
    return (reference_version() >= tuple(int(number) for number in version.split(".")) and
            subprocess.run([REDIS_SERVER, "--version"], stdout=subprocess.PIPE,
                           check=False).stdout.lower().startswith(program.encode()))


@functools.lru_cache()
def has_jemalloc(program: str) -> bool:
    """Whether the server uses jemalloc. A sanitized one does not, and counts only its data toward maxmemory."""
    return b"malloc=jemalloc" in subprocess.run([program, "--version"], stdout=subprocess.PIPE, check=False).stdout


@functools.lru_cache()
def reference_version():
    """The version of the reference, as numbers. Raises StartError if REDIS_SERVER is no such program."""
    try:
        output = subprocess.run([REDIS_SERVER, "--version"], stdout=subprocess.PIPE, check=False).stdout
    except OSError as error:
        raise StartError("REDIS_SERVER: %s" % error) from None
    version = re.search(rb" server v=([\d.]+)", output)
    if version is None:
        raise StartError("REDIS_SERVER: %s is no redis-server" % REDIS_SERVER)
    return tuple(int(number) for number in version.group(1).split(b"."))


@functools.lru_cache()
def reference_architecture() -> str:
    """Returns "arm64" or "other". The reference may run under an emulator, so its ELF header decides."""
    with open(shutil.which(REDIS_SERVER) or REDIS_SERVER, "rb") as program:
        header = program.read(20)
    return "arm64" if header.startswith(b"\x7fELF") and header.endswith(b"\xb7\x00") else "other"


def die_with_parent():
    LIBC.prctl(PR_SET_PDEATHSIG, signal.SIGKILL)


class Server:
    """One running server. `options` is what follows the port, directory and log defaults."""

    def __init__(self, program, options=(), label="redis", workers=None, config=None, *, port=0):
        """`config` is the path of a config file that comes before all options. `port` is from port_pick(), or 0."""
        self.program = program
        self.label = label
        self.port = port or port_pick()
        self.owner_port = self.port   # A cluster has another: arrangements.py
        self.directory = tempfile.mkdtemp(prefix="redis-compat-")
        self.log_path = os.path.join(self.directory, "server.log")
        self.arguments = [program] + ([config] if config else [])
        self.arguments += ["--port", str(self.port), "--dir", self.directory, "--save", "",
                           "--appendonly", "no", "--enable-debug-command", "yes"]
        if workers is not None:
            self.arguments += ["--workers", str(workers)]
        self.arguments += list(options)
        self.process = None
        self.start()

    def start(self):
        """Starts the process, and waits until it has loaded its data. Raises StartError if it exits or takes too long."""
        with open(self.log_path, "ab") as log:
            self.process = subprocess.Popen(self.arguments, stdin=subprocess.DEVNULL, stdout=log,
                                            stderr=log, cwd=self.directory, preexec_fn=die_with_parent)
        deadline = time.monotonic() + START_SECONDS_MAX
        while time.monotonic() < deadline:
            if self.process.poll() is not None:
                break
            try:
                connection = Connection(self.port, 1.0)
                # Without the password, NOAUTH would hide that the server is loading.
                if "--requirepass" in self.arguments:
                    connection.command("AUTH", self.arguments[self.arguments.index("--requirepass") + 1])
                # INFO comes first, because a PING that gets LOADING would appear in the error statistics.
                info = connection.command("INFO", "server", "persistence").raw
                is_ready = b"\r\nloading:1\r\n" not in info and not connection.command("PING").raw.startswith(b"-LOADING")
                # Another part's server may have been quicker on this port.
                pid = re.search(rb"\r\nprocess_id:(\d+)\r\n", info)
                connection.end()
                if is_ready and (pid is None or int(pid[1]) == self.process.pid):
                    return
                time.sleep(0.005)
            except (OSError, Timeout, Closed, FramingError):
                time.sleep(0.005)
        tail = self.log_tail()
        self.kill()
        raise StartError("%s did not start:\n%s\n%s" % (self.label, " ".join(self.arguments), tail))

    def alive(self):
        return self.process.poll() is None

    def configure(self, name, value):
        connection = Connection(self.port)
        connection.command("CONFIG", "SET", name, value)
        connection.close()

    def empty(self):
        """Deletes all keys."""
        connection = Connection(self.port)
        connection.command("FLUSHALL")
        connection.end()

    def log_tail(self, lines=30):
        try:
            with open(self.log_path, "rb") as log:
                return b"\n".join(log.read().splitlines()[-lines:]).decode("utf-8", "replace")
        except OSError:
            return ""

    def stop(self):
        """Ends it as an init system would and returns its exit status."""
        if self.alive():
            self.process.send_signal(signal.SIGTERM)
        try:
            status = self.process.wait(STOP_SECONDS_MAX)
        except subprocess.TimeoutExpired:
            status = None
        if status == 0:
            self.remove()
        return status

    def kill(self):
        """Ends it at once; for servers of which nothing is asked any more."""
        if self.process.poll() is None:
            self.process.kill()
        self.process.wait()
        self.remove()

    def remove(self):
        shutil.rmtree(self.directory, ignore_errors=True)


class Pair:
    """The reference and the server under test, side by side."""

    def __init__(self, tarn_program, workers, options=(), newer_options=(), *, arrangement):
        """`newer_options` are those that Redis has since 7.2. arrangements.py has the arrangements."""
        self.arrangement = arrangement
        newest = (*options, *newer_options)
        known = newest if reference_version() >= (7, 2) else options
        self.reference = Server(REDIS_SERVER, known, "redis-server")
        try:
            if tarn_program is None:
                self.subject = Server(REDIS_SERVER, known, "redis-server (self-test)")
            else:
                # The slow log of Redis has no waits, and on a busy machine any command may wait.
                own = ("--slow-wait-threshold", "-1")
                self.subject = arrangement.start(tarn_program, (*own, *newest), workers)
        except StartError:
            self.reference.kill()
            raise

    @property
    def sides(self):
        return (self.reference, self.subject)

    def alive(self):
        return self.reference.alive() and self.subject.alive()

    def stop(self):
        """Returns a text about an unclean end of the subject, or None."""
        self.reference.kill()
        log = self.subject.log_tail()
        status = self.subject.stop()
        if status == 0:
            return None
        log = self.subject.log_tail() or log
        self.subject.kill()
        return "%s ended with status %s on SIGTERM\n%s" % (self.subject.label, status, log)
