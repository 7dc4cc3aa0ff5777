"""Real applications run under load: on six peers with default settings, and while a cluster that shards only database 1 grows
from one shard to three.

The programs in ../applications take a role and a standalone port, and exit with an error if anything fails:

    produce   adds jobs and prints "added N", until the file "stop" exists
    work      runs jobs and prints "done N", until SIGTERM
    cache     changes and rereads cached data and prints "checked N", until the file "stop" exists
    verify    checks that the queue has no unfinished or failed jobs
    workers   prints "workers N", the result of BullMQ's getWorkers()

No node fails, so every job must run exactly once.
"""

import collections
import os
import re
import subprocess
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Callable

from .arrangements import NODE_OPTIONS, SLOTS
from .moves import range_with, ranges_of, text_of
from .resp import Connection
from .server import Server, die_with_parent, port_pick
from .smoke import TOP, Skipped, SmokeError, expect, npm_modules, tool_run

PYTHON = "/usr/bin/python3"
PROGRAMS = {"BullMQ": ("node", "bullmq_jobs.js"), "Laravel": ("php", "laravel.php"), "RQ": (PYTHON, "rq_jobs.py"),
            "cacheops": (PYTHON, "django_rows.py")}
QUEUES = ("BullMQ", "Laravel", "RQ")
CACHES = ("Laravel", "cacheops")
SHARDS = 3
PEERS = 6
# Long enough for a busy machine. A longer timeout would slow down the elections when nodes join.
NODE_TIMEOUT_MS = 5000
OPTIONS = (*NODE_OPTIONS, "--bind", "127.0.0.1", "--cluster-sharded-databases", "1")
# Progress that each process must make in each topology. A cache's steps cover all of its keys.
STEPS = {"produce": 20, "work": 5, "cache": 25}
WAIT_SECONDS_MAX = 180


def ask(port: int, *words: object) -> str:
    """Runs one command, and returns its reply as text. An error reply fails the test."""
    with closing(Connection(port)) as connection:
        reply = connection.command(*words)
    if reply.is_error:
        raise SmokeError(f"{words}: {text_of(reply)}")
    return text_of(reply)


def command_of(name: str, role: str, port: int) -> list[str]:
    """Returns the command line of an application in one role."""
    interpreter, file = PROGRAMS[name]
    return ["env", f"NODE_PATH={npm_modules()}", interpreter, os.path.join(TOP, "applications", file), role, str(port)]


class Process:
    """An application that runs in the background until `stack` is closed."""

    def __init__(self, stack: ExitStack, directory: Path, name: str, role: str, port: int) -> None:
        self.name, self.role = name, role
        self.output = directory / f"{name}-{role}-{port}"
        with self.output.open("ab") as output:
            # pylint: disable-next=subprocess-popen-preexec-fn,consider-using-with
            self.child = stack.enter_context(subprocess.Popen(
                command_of(name, role, port), cwd=directory, stdin=subprocess.DEVNULL, stdout=output, stderr=output,
                preexec_fn=die_with_parent))
        stack.callback(self.child.kill)

    def numbers(self) -> list[str]:
        """Returns the numbers of the jobs or steps that the process has reported."""
        return re.findall(r"^(?:added|done|checked) (\d+)\n", self.output.read_text(), re.MULTILINE)

    def describe(self) -> str:
        """Returns the state and the last output, for a failure message."""
        text = re.sub(r"(?m)^(added|done|checked) \d+\n", "", self.output.read_text())
        return f"{self.output.name}: {len(self.numbers())} steps, exit code {self.child.poll()} {text[-1500:]}"


class Site:
    """A cluster, and the applications that use it."""

    def __init__(self, stack: ExitStack, program: str) -> None:
        self.stack, self.program = stack, program
        # pylint: disable-next=consider-using-with
        self.directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="redis-compat-")))
        self.nodes: list[Server] = []   # add_shard() puts each primary before its replica
        self.ports: list[int] = []      # their standalone ports
        self.processes: list[Process] = []

    def start(self, name: str, role: str, port: int) -> None:
        """Starts an application."""
        self.processes.append(Process(self.stack, self.directory, name, role, port))

    def wait(self, what: str, condition: Callable[[], bool]) -> None:
        """Polls a condition. Fails as soon as an application fails."""
        deadline = time.monotonic() + WAIT_SECONDS_MAX
        while True:
            is_met = condition()
            if any(process.child.poll() for process in self.processes) or time.monotonic() > deadline:
                raise SmokeError("\n".join([f"with {len(self.nodes)} nodes, failed while waiting until {what}",
                                            *(process.describe() for process in self.processes),
                                            *(node.log_tail(30 if not node.alive() else 3) for node in self.nodes)]))
            if is_met:
                return
            time.sleep(0.1)

    def wait_for_progress(self) -> None:
        """Waits until every process has done more work."""
        wanted = {process: len(process.numbers()) + STEPS[process.role] for process in self.processes}
        self.wait("all applications make progress",
                  lambda: all(len(process.numbers()) >= count for process, count in wanted.items()))

    def add_shard(self) -> None:
        """Creates or grows the cluster with tarn-cluster, and starts workers at the new nodes."""
        for _ in range(2):
            self.ports.append(port_pick())
            self.nodes.append(Server(self.program, (*OPTIONS, "--cluster-standalone-port", str(self.ports[-1])),
                                     "tarn-server", 2))
            self.stack.callback(self.nodes[-1].kill)
            self.nodes[-1].configure("cluster-node-timeout", NODE_TIMEOUT_MS)
        first, primary, replica = (f"127.0.0.1:{self.nodes[i].port}" for i in (0, -2, -1))
        words = (["create", primary, replica, "--replicas", "1"] if primary == first else
                 ["add", primary, "--with-replica", replica, "--node", first])
        tool_run([os.path.join(TOP, "..", "utils", "tarn-cluster"), *words, "--yes"])
        for name in QUEUES:
            self.start(name, "work", self.ports[-2])
        self.start("BullMQ", "work", self.ports[-1])

    def start_peers(self) -> None:
        """Starts peers that choose no sharded databases, and a worker of each queue at a node of each shard."""
        ports = [port_pick() for _ in range(PEERS)]
        self.ports = [port_pick() for _ in ports]

        def start(port: int, standalone_port: int) -> Server:
            # The first two options restore the defaults that Server overrides.
            node = Server(self.program, ("--appendonly", "yes", "--save", "3600 1", "--bind", "127.0.0.1",
                                         "--cluster-peers", " ".join(f"127.0.0.1:{peer}" for peer in ports),
                                         "--cluster-node-timeout", str(NODE_TIMEOUT_MS),
                                         "--cluster-standalone-port", str(standalone_port)), "tarn-server", port=port)
            self.stack.callback(node.kill)
            return node
        # A server dies with the thread that has started it.
        self.nodes = list(self.stack.enter_context(ThreadPoolExecutor(PEERS)).map(start, ports, self.ports))
        self.wait("the peers form a cluster", lambda: all("cluster_state:ok" in ask(port, "CLUSTER", "INFO") for port in ports))
        for port in {ask(node.port, "CLUSTER", "MYSHARDID"): port for node, port in zip(self.nodes, self.ports)}.values():
            for name in QUEUES:
                self.start(name, "work", port)

    def start_load(self) -> None:
        """Starts the producers and the caches, and waits until all applications work."""
        for role, names in (("produce", QUEUES), ("cache", CACHES)):
            for name in names:
                self.start(name, role, self.ports[1])
        self.wait_for_progress()

    def migrate_unsharded_databases(self) -> None:
        """Migrates the last slot, and with it database 0, to another shard."""
        def owner() -> int:
            return range_with(ranges_of(self.nodes[0]), SLOTS - 1)[2]
        source = owner()
        target = next(node.port for node in self.nodes[::2] if node.port != source)
        ask(source, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", SLOTS - 1, SLOTS - 1,
            "NODE", ask(target, "CLUSTER", "MYID"))
        self.wait("database 0 has migrated", lambda: owner() == target)

    def jobs(self, role: str) -> collections.Counter[tuple[str, str]]:
        """Counts how often the processes of a role have reported each job of each queue."""
        return collections.Counter((process.name, number) for process in self.processes if process.role == role
                                   for number in process.numbers())

    def drain(self) -> None:
        """Stops the load, lets the workers finish all jobs, and then stops the workers."""
        (self.directory / "stop").touch()
        self.wait("the load stops",
                  lambda: all(process.role == "work" or process.child.poll() == 0 for process in self.processes))
        self.wait("every job has run", lambda: not self.jobs("produce") - self.jobs("work"))
        for process in self.processes:
            process.child.terminate()
        self.wait("the workers exit", lambda: all(process.child.poll() == 0 for process in self.processes))

    def verify(self) -> None:
        """Checks the drained queues and the locks."""
        if repeated := self.jobs("work") - self.jobs("produce"):
            raise SmokeError(f"jobs ran more than once: {sorted(repeated)}")
        port = self.ports[-1]
        for name in QUEUES:
            tool_run(command_of(name, "verify", port))
        # cacheops stores a lock in place of the query's result.
        locks = ask(port, "KEYS", "*:lock").split() + [
            key for key in ask(port, "KEYS", "q:" + "?" * 32).split() if ask(port, "STRLEN", key) == str(len("LOCK"))]
        if locks:
            raise SmokeError(f"locks are still held: {locks}")
        print(f"applications: {self.jobs('work').total()} jobs, {self.jobs('cache').total()} cache checks", flush=True)


def require_packages() -> None:
    """Skips the test before any server starts, unless the applications and Node.js are installed."""
    missing = subprocess.run([os.path.join(TOP, "..", "deps", "install"), "--list", "clients", "applications"],
                             capture_output=True, check=False)
    if missing.returncode or missing.stdout:
        raise Skipped("packages are missing: run deps/install clients applications")
    npm_modules()


def applications_on_default_peers(program: str) -> None:
    """BullMQ, Laravel, django-cacheops and RQ work unchanged on six peers with default settings"""
    require_packages()
    with ExitStack() as stack:
        site = Site(stack, program)
        site.start_peers()
        site.start_load()
        site.drain()
        site.verify()
        for node in site.nodes:
            expect(ask(node.port, "INFO", "cluster"), r"tarn_cluster_script_failures:0\b")


def applications_through_growth(program: str) -> None:
    """BullMQ, Laravel, django-cacheops and RQ lose nothing while one shard grows to three"""
    require_packages()
    with ExitStack() as stack:
        site = Site(stack, program)
        site.add_shard()
        site.start_load()
        for _ in range(SHARDS - 1):
            site.add_shard()
            site.wait_for_progress()
        site.migrate_unsharded_databases()
        site.wait_for_progress()
        for port in (site.ports[0], site.ports[-1]):
            expect(tool_run(command_of("BullMQ", "workers", port)), f"workers {len(site.nodes)}\n")
        site.drain()
        site.verify()
        site.wait("one shard has database 0, and all have database 1", lambda: [1, SHARDS] == [
            sum(f"db{database}:" in ask(node.port, "INFO", "keyspace") for node in site.nodes[::2])
            for database in (0, 1)])
