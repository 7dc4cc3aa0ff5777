"""Harness for tests that cause a trouble on real servers and follow the advice of `tarn-cluster check`.

    class Example(advice.Scenarios):
        @covers(Trouble.NODE_FAILED, nodes=2)
        def lost_replica(self) -> None:
            self.create(3)[2].kill()
            self.follow("permanently lost")

This generates test_lost_replica_at_0 and _at_1, which take the advice from different running nodes. Each test fails
unless it followed advice for its trouble, and all running nodes end up in one healthy cluster with all data.
"""

import ctypes
import io
import mmap
import os
import re
import shlex
import shutil
import subprocess
import tempfile
import time
import unittest
from contextlib import closing, redirect_stderr, redirect_stdout
from typing import Any, Callable, Dict, List, Optional, Sequence, Set, Tuple
from unittest import mock

from compat.server import REDIS_SERVER, die_with_parent, port_pick
from tarn_cluster.connection.link import Access, Address, Link, NodeError, Word
from tarn_cluster.main import main
from tarn_cluster.model.node import Node, online_ids, own_row, parse_info, read_nodes
from tarn_cluster.model.slots import slot_of
from tarn_cluster.planning.check.trouble import Finding, Trouble
from tarn_cluster.subcommands.status import status_verbs

TOP = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
TARN_SERVER = os.path.abspath(os.environ.get("TARN_SERVER", os.path.join(TOP, "build", "test", "tarn-server")))
PATIENCE_SECONDS = int(os.environ.get("TARN_ADVICE_SECONDS", "120"))
POLL_SECONDS = 0.5
COMMAND = re.compile(r"(?:^|: )((?:\S*tarn-cluster|redis-cli) .*)")
COVERED: Set[Trouble] = set()
Scenario = Callable[[Any], None]


class DiskCalls(ctypes.Structure):
    """struct cold_disk_calls of tests/integration/cold_disk.h."""

    _fields_ = [("stall", ctypes.c_bool), ("delay_us", ctypes.c_int), ("error", ctypes.c_int),
                ("error_once", ctypes.c_int), ("waiting", ctypes.c_int), ("count", ctypes.c_longlong)]


class Faults(ctypes.Structure):
    """struct injection of tests/integration/injector.h."""

    _fields_ = [*((name, DiskCalls) for name in ("read", "write", "sync", "directory", "lookup")),
                ("path_part", ctypes.c_char * 64), ("includes_server_log", ctypes.c_bool), ("is_full", ctypes.c_bool),
                ("clock_offset_seconds", ctypes.c_longlong), ("signatures", DiskCalls)]


def build_injector(directory: str) -> str:
    """Compiles the fault injector, and returns its path."""
    library = os.path.join(directory, "injector.so")
    compiler = subprocess.check_output([f"{TOP}/deps/compiler"], text=True).split()
    subprocess.run([*compiler, "-std=c23", "-fPIC", "-shared", f"-I{TOP}", f"{TOP}/tests/integration/injector.c",
                    "-o", library, "-ldl"], check=True)
    return library


def eventually(attempt: Callable[[], Any]) -> Any:
    """Repeats an attempt until it returns a true value. On timeout, its last failure is raised."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    pause_seconds = 0.05
    while True:
        try:
            result = attempt()
            assert result, "the condition did not become true"
            return result
        except (AssertionError, NodeError):
            if time.monotonic() > deadline:
                raise
        time.sleep(pause_seconds)
        pause_seconds = min(2 * pause_seconds, POLL_SECONDS)


class Machine:
    """A server with its address, configuration file and disk."""

    def __init__(self, test: "Scenarios", config: Sequence[str], port: int) -> None:
        self.test = test
        self.access = Access(password=os.environ.get("REDISCLI_AUTH", ""))
        self.address = Address("127.0.0.1", port)
        self.directory = os.path.join(test.folder, str(port))
        self.process: Optional[subprocess.Popen[bytes]] = None
        self.start("cluster-enabled yes", "cluster-node-timeout 2000", "bind 127.0.0.1", "appendonly yes", 'save ""',
                   "enable-debug-command yes", "repl-diskless-sync-delay 0",
                   *([] if test.program == REDIS_SERVER else ["workers 1", "cluster-secret right", "write-quorum-timeout 0"]),
                   *config)

    def __str__(self) -> str:
        return str(self.address)

    def start(self, *config: str, waits: bool = True) -> None:
        """Appends these lines to the configuration file, and starts or restarts the server."""
        self.kill()
        os.makedirs(self.directory, exist_ok=True)
        with open(self.directory + ".conf", "a", encoding="utf-8") as file, open(self.directory + ".log", "ab") as log:
            print("", *config, sep="\n", file=file, flush=True)
            # pylint: disable-next=consider-using-with,subprocess-popen-preexec-fn
            self.process = subprocess.Popen(
                [self.test.program, file.name, "--port", str(self.address.port), "--dir", self.directory],
                stdout=log, stderr=log, preexec_fn=die_with_parent, **self.test.injection)
        if waits:
            eventually(lambda: self.ask("PING"))

    def kill(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()
            self.process = None

    def wipe(self) -> None:
        """Restarts the server with an empty disk."""
        self.kill()
        shutil.rmtree(self.directory)
        self.start()

    def link(self) -> "closing[Link]":
        return closing(Link(self.address, self.access, PATIENCE_SECONDS))

    def ask(self, *words: Word) -> Any:
        with self.link() as link:
            return link.ask(*words)

    def info(self, name: str) -> str:
        return parse_info(self.ask("INFO", "everything").decode()).get(name, "")

    def row(self) -> Node:
        with self.link() as link:
            return own_row(link)

    def log(self) -> str:
        with open(self.directory + ".log", encoding="utf-8", errors="replace") as file:
            return file.read()

    @property
    def faults(self) -> Faults:
        """Needs Scenarios.enable_faults()."""
        return Faults.from_buffer(mmap.mmap(self.test.injection["pass_fds"][0], 0), self.address.port * ctypes.sizeof(Faults))


def covers(kind: Trouble, nodes: int = 3) -> Callable[[Scenario], Scenario]:
    """Declares the trouble that a scenario causes, and at how many nodes its advice is tried."""
    def declare(scenario: Scenario) -> Scenario:
        setattr(scenario, "covers", (kind, nodes))
        return scenario
    return declare


def _test_of(scenario: Scenario, kind: Trouble, position: int) -> Scenario:
    def test(self: "Scenarios") -> None:
        self.kind, self.position = kind, position
        try:
            scenario(self)
            self.assertIn(kind, self.followed)
            self.verify()
        except (AssertionError, NodeError):
            for node in self.machines:
                print(f"---- {node}", *node.log().splitlines()[-8:], sep="\n")
            raise
    return test


class Scenarios(unittest.TestCase):
    """Runs the tool in this process, which saves its startup time."""

    program = TARN_SERVER
    kind = Trouble.NO_MAJORITY
    position = 0

    def __init_subclass__(cls, *args: Any, **options: Any) -> None:
        super().__init_subclass__(*args, **options)
        for name, scenario in list(vars(cls).items()):
            kind, nodes = getattr(scenario, "covers", (None, 0))
            for position in range(nodes):
                setattr(cls, f"test_{name}_at_{position}", _test_of(scenario, kind, position))
                COVERED.add(kind)

    def setUp(self) -> None:
        self.folder = tempfile.mkdtemp(prefix="tarn-advice-")
        self.addCleanup(shutil.rmtree, self.folder)
        self.machines: List[Machine] = []
        self.config: Sequence[str] = ()     # of nodes that are started from now on
        self.data: Dict[bytes, bytes] = {}  # what the cluster must contain at the end
        self.followed: Set[Trouble] = set()
        self.injection: Dict[str, Any] = {}
        self.login: Sequence[str] = ()      # options of `check`
        os.environ["TARN_SERVER"] = TARN_SERVER

    # ---- setup ----

    def use_password(self, password: str) -> None:
        """Sets the password with which the tool and the test log in."""
        patch = mock.patch.dict(os.environ, REDISCLI_AUTH=password)
        patch.start()
        self.addCleanup(patch.stop)
        for node in self.machines:
            node.access = Access(password=password)

    def enable_faults(self) -> None:
        """Preloads the fault injector into the servers that start from now on."""
        library, table = build_injector(self.folder), os.memfd_create("faults")
        self.addCleanup(os.close, table)
        os.ftruncate(table, 65536 * ctypes.sizeof(Faults))
        self.injection = {"pass_fds": [table], "env": {**os.environ, "LD_PRELOAD": library, "TARN_INJECTOR": str(table)}}

    def start(self, *config: str, port: int = 0) -> Machine:
        node = Machine(self, [*self.config, *config], port or port_pick())
        self.addCleanup(node.kill)
        self.machines.append(node)
        return node

    def create(self, count: int, *config: str, shards: int = 1) -> List[Machine]:
        """Starts nodes until `count` run, and creates a cluster with data."""
        self.config = config
        while len(self.machines) < count:
            self.start()
        self.tool("create", *self.machines, "--replicas", count // shards - 1, "--yes")
        return self.fill()

    def fill(self) -> List[Machine]:
        """Writes the first keys. Returns the nodes shard by shard, each primary before its replicas."""
        self.write("key")
        eventually(self._has_all_data)
        rows = {node: node.row() for node in self.running}
        slots = {row.id: row.slots[:1] for row in rows.values()}
        self.machines.sort(key=lambda node: (slots[rows[node].primary_id or rows[node].id], rows[node].primary_id))
        return self.running

    def write(self, prefix: str, count: int = 40, value: bytes = b"value") -> None:
        new = {f"{prefix}:{i}".encode(): value + b"%d" % i for i in range(count)}
        # A replica with a hung disk stops answering once it has the first write, so all nodes are asked before that.
        for node, slots in [(node, set(node.row().slots)) for node in self.running]:
            with node.link() as link:
                link.ask_in_turn([("SET", *pair) for pair in new.items() if slot_of(pair[0]) in slots])
        self.data.update(new)

    def lose(self, *nodes: Machine) -> None:
        """Kills nodes at the same time, so that the cluster cannot adapt in between."""
        for node in nodes:
            assert node.process
            node.process.kill()
        for node in nodes:
            node.kill()

    def drop_from_sync(self, replica: Machine, primary: Machine) -> None:
        """Stops a replica, and waits until its primary has removed it from the in-sync set."""
        replica_id = replica.row().id
        replica.kill()
        eventually(lambda: re.search(rf"{replica_id} \S+ slave,fail ", primary.ask("CLUSTER", "NODES").decode()))
        self.write(f"after {replica}")

    @property
    def running(self) -> List[Machine]:
        return [node for node in self.machines if node.process]

    @property
    def asked(self) -> Machine:
        """The node whose advice this test follows."""
        return self.running[self.position % len(self.running)]

    # ---- the operator ----

    def tool(self, *words: object, status: Optional[int] = 0, typed: str = "") -> str:
        said = io.StringIO()
        with redirect_stdout(said), redirect_stderr(said), mock.patch("sys.stdin", io.StringIO(typed)):
            code = main(list(map(str, words)))
        self.assertIn(status, (code, None), f"{' '.join(map(str, words))}\n{said.getvalue()}")
        return said.getvalue()

    def check(self, node: Machine) -> Tuple[str, List[Finding]]:
        """Returns the output of `check`, and the findings behind it."""
        found: List[Finding] = []
        find = status_verbs.findings
        with mock.patch.object(status_verbs, "findings", lambda cluster: found.extend(find(cluster)) or found):
            return self.tool("check", "--node", node, *self.login, status=None), found

    def advice(self, phrase: str, kind: Optional[Trouble] = None, at: Optional[Machine] = None) -> str:
        """Waits until `check` reports the trouble, and returns the printed line of advice that contains the phrase."""
        def printed() -> str:
            said, found = self.check(at or self.asked)
            lines = [line.strip() for finding in found if finding.kind == (kind or self.kind)
                     for line in finding.command.splitlines() if phrase in line and line in said]
            self.assertTrue(lines, said)
            return lines[0]
        return str(eventually(printed))

    def follow(self, phrase: str = "", by_hand: Optional[Callable[[], object]] = None, *, kind: Optional[Trouble] = None,
               at: Optional[Machine] = None, values: Optional[Dict[str, object]] = None) -> str:
        """Follows one line of advice: `by_hand` does what its prose says, and then its commands run as printed."""
        line = self.advice(phrase, kind, at)
        self.assertTrue(by_hand or COMMAND.search(line), line)
        self.followed.add(kind or self.kind)
        if by_hand:
            by_hand()
        return self.run_line(line, values or {})

    def run_line(self, line: str, values: Dict[str, object]) -> str:
        """Runs the commands in a line, and confirms their plans. Each HOST:PORT becomes a new node, and `values` fills
        in the other placeholders."""
        said = ""
        for command in (part for found in COMMAND.findall(line.strip()) for part in found.split(" && ")):
            program, *words = (str(self.start() if word == "HOST:PORT" else values.get(word, word))
                               for word in shlex.split(command))
            if program == "redis-cli":
                result = subprocess.run([program, "-e", *words], check=False, capture_output=True, text=True)
                self.assertEqual(result.returncode, 0, f"{command}\n{result.stdout}{result.stderr}")
                said += result.stdout
            else:
                said += self.tool(*words, typed="y\ny\n", status=int(words[0] == "check"))
        return said

    def regrow(self, recovery: str = "") -> None:
        """Follows the advice that restores three nodes, and the output of `recover` about raising the quorum again."""
        while len(self.running) < 3:
            self.follow(" add ", kind=Trouble.FEW_VOTERS)
        for line in re.findall("After adding nodes.*", recovery):
            self.run_line(line, {})

    # ---- the outcome ----

    def verify(self) -> None:
        """All running nodes form one healthy cluster that has all data and accepts writes."""
        self.login = ()
        for node in self.running:
            eventually(lambda node=node: self.tool("check", "--node", node))
        eventually(self._is_one_cluster)
        eventually(lambda: self.write("last") or True)
        eventually(self._has_all_data)

    def _is_one_cluster(self) -> bool:
        ids = {node.row().id for node in self.running}
        for node in self.running:
            with node.link() as link:
                self.assertEqual({row.id for row in read_nodes(link)}, ids)
                if self.program != REDIS_SERVER:
                    self.assertEqual(online_ids(link.ask("CLUSTER", "SHARDS")), ids)
        return True

    def _has_all_data(self) -> bool:
        for node in self.running:
            with node.link() as link:
                own = own_row(link)
                slots = set(next(row.slots for row in read_nodes(link) if row.id == (own.primary_id or own.id)))
                keys = [key for key in self.data if slot_of(key) in slots]
                _, count, *values = link.ask_each([("READONLY",), ("DBSIZE",), *(("GET", key) for key in keys)])
            self.assertEqual(count, len(keys), str(node))
            self.assertEqual([key for key, value in zip(keys, values) if value != self.data[key]], [], str(node))
        return True
