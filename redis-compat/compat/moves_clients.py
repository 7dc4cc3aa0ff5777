"""The clients of a run with moves: ioredis, node-redis, redis-py and redis-cli -c behind one interface.

A client gets a batch of commands, and answers a text or a Failure for each. The libraries run in
processes of their own, which read a batch as one line of JSON and answer with one.
"""

import json
import os
import random
import subprocess
import tempfile
import time
from dataclasses import dataclass
from typing import Optional, Protocol, Sequence, Union

from .smoke import TOP, Skipped, SmokeError, npm_modules

Command = tuple[str, ...]
NIL = "nil"


@dataclass(frozen=True)
class Failure:
    """An error, or no reply. The command may have run or not."""

    text: str


Answer = Union[str, Failure]
STUCK_SECONDS = 30


class Client(Protocol):
    """What all clients do."""

    name: str

    def run(self, batch: Sequence[Command]) -> list[Answer]:
        """The commands of a batch may run in any order."""

    def close(self) -> None:
        """Ends its process."""


class Library:
    """A client library with its default timeouts and retries."""

    def __init__(self, name: str, program: Sequence[str], env: Optional[dict[str, str]] = None) -> None:
        self.name = name
        # pylint: disable=consider-using-with
        # A library's stderr is shown only if its process exits.
        self._complaints = tempfile.TemporaryFile("w+")
        self._start = lambda: subprocess.Popen(program, env=env, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                               stderr=self._complaints, text=True)
        self._process = self._start()
        self._clean_at = time.monotonic()  # of the last batch without a failure

    def run(self, batch: Sequence[Command]) -> list[Answer]:
        assert self._process.stdin and self._process.stdout
        try:
            print(json.dumps(batch), file=self._process.stdin, flush=True)
        except BrokenPipeError:
            pass
        line = self._process.stdout.readline()
        if not line:
            status = self._process.wait()
            self._complaints.seek(0)
            raise SmokeError(f"it has ended with status {status}:\n{self._complaints.read()[-2000:]}")
        answers = [Failure(reply["error"]) if isinstance(reply, dict) else NIL if reply is None else str(reply)
                   for reply in json.loads(line)]
        if not any(isinstance(answer, Failure) for answer in answers):
            self._clean_at = time.monotonic()
        elif time.monotonic() > self._clean_at + STUCK_SECONDS:
            # Libraries have faults that a kill can set off. A fault of the cluster would hit the next process, too.
            print(f"  {self.name} does not recover, and is started again", flush=True)
            self.close()
            self._process = self._start()
            self._clean_at = time.monotonic()
        return answers

    def close(self) -> None:
        self._process.kill()
        self._process.wait()


class RedisCli:
    """One `redis-cli -c` for each batch, which begins at any node."""

    name = "redis-cli"

    def __init__(self, ports: Sequence[int], timeout_s: float) -> None:
        self._ports = ports
        self._timeout_s = timeout_s

    def run(self, batch: Sequence[Command]) -> list[Answer]:
        try:
            output = subprocess.run(
                ["redis-cli", "-c", "--csv", "-p", str(random.choice(self._ports))], check=False,
                input="".join(" ".join(command) + "\n" for command in batch), text=True,
                stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=self._timeout_s).stdout
        except subprocess.TimeoutExpired:
            output = "no answer in time"
        answers: list[Answer] = []
        for line in output.splitlines():
            if line.startswith("ERROR,"):
                answers.append(Failure(line.removeprefix("ERROR,").strip('"')))
            elif line.startswith('"') or line.lstrip("-").isdigit() or line == "NULL":
                answers.append(NIL if line == "NULL" else line.strip('"'))
            elif not line.startswith("-> Redirected"):
                # A connection has failed. Later lines cannot be matched with their commands.
                return (answers + [Failure(line)] * len(batch))[:len(batch)]
        return answers + [Failure("no answer")] * (len(batch) - len(answers))

    def close(self) -> None:
        """No process outlives its batch."""


def clients_start(ports: Sequence[int], timeout_s: float) -> list[Client]:
    """All clients that this machine has. Each gives up a command after that time."""
    words = [str(timeout_s), *map(str, ports)]
    try:
        env = dict(os.environ, NODE_PATH=npm_modules())
        in_node = ["ioredis", "node-redis"]
    except Skipped as skipped:
        print(f"skipped: ioredis and node-redis while slots move: {skipped}", flush=True)
        in_node = []
    return [RedisCli(ports, timeout_s),
            Library("redis-py", ["/usr/bin/python3", "-B", os.path.join(TOP, "compat", "batches_redis_py.py"),
                                 *words]),
            *(Library(name, ["node", os.path.join(TOP, "npm", "batches.js"), name, *words], env)
              for name in in_node)]
