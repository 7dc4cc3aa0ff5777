"""Sends requests in one state, and reads their verdicts from the replies and from CLIENT LIST."""

from __future__ import annotations

import re
import select
import time
from typing import Any, Callable

from lab import WAIT_SECONDS_MAX, Client, Error, Lab, Words, encode
from states import State

# The reply of a script is an array unless the script itself is refused.
CALL = "return {redis.pcall(unpack(ARGV))}"
SPOILED = "EXECABORT Transaction discarded because of previous errors."
CONTEXTS = ("alone", "queued", "exec", "exec of an earlier queue", "script", "read-only script")

# Requests whose arguments decide their verdict. The keys x and b are in different slots.
EXTRA: dict[str, Words] = {
    "(unknown)": ["nosuch"],
    "(unknown subcommand)": ["config", "nosuch"],
    "(wrong arity)": ["set"],
    "(cross-slot read)": ["mget", "x", "b"],
    "(cross-slot write)": ["mset", "x", "1", "b", "1"],
    "(cross-slot deletion)": ["del", "x", "b"],
    "(read of another key)": ["get", "b"],
    "(write of another key)": ["set", "b", "1"],
    "(counted read)": ["sintercard", "1", "x"],
    "(counted write)": ["lmpop", "1", "x", "left"],
    "(database 1)": ["select", "1"],
    "(script without keys)": ["eval", "return 1", "0"],
    "(script that reads)": ["eval", "return redis.call('exists', 'x')", "1", "x"],
    "(script that deletes)": ["eval", "return redis.call('del', 'x')", "1", "x"],
    "(script that deletes and adds)": ["eval", "redis.call('del', 'x') return redis.call('set', 'x', 1)", "1", "x"],
    "(script with an undeclared key)": ["eval", "return redis.call('exists', 'x')", "1", "b"],
    "(shebang)": ["eval", "#!lua\nreturn 1", "1", "x"],
    "(shebang no-writes)": ["eval", "#!lua flags=no-writes\nreturn 1", "1", "x"],
    "(shebang allow-oom)": ["eval", "#!lua flags=allow-oom\nreturn 1", "1", "x"],
    "(shebang allow-stale)": ["eval", "#!lua flags=no-writes,allow-stale\nreturn 1", "0"],
    "(stale read)": ["eval", "#!lua flags=no-writes,allow-stale\nreturn redis.call('exists', 'x')", "1", "x"],
}

# These are repeated at the end, to show that the state has lasted. Each is the first of its group.
PROBES = ("append", "(cross-slot read)")

# No argument makes these harmless: they change the cluster or the files, or take long. They are only queued.
SPARED = {"cluster flushslots", "cluster bumpepoch", "cluster cancelslotmigrations", "bgrewriteaof", "save", "sync",
          "pfselftest", "command"}

# An error with one of these codes is the command's own, so the command has run ...
OWN_CODES = ("ERR", "WRONGTYPE", "WRONGPASS", "NOSCRIPT", "NOTBUSY", "NOGROUP", "NOPROTO", "INVALIDOBJ", "BUSYKEY")
# ... except for these.
REFUSALS = re.compile(
    r"ERR (Protocol error|unknown (sub)?command '|wrong number of arguments for 'set'|Can't execute|"
    r"Replica can't interact|Command not allowed inside|DEBUG command not allowed|MODULE command not allowed|Can not execute|"
    r"This Redis command is not allowed|Write commands are not allowed|ACL failure in script|Script attempted|"
    r"Unknown Redis command called|.* Sentinel)")
# Parts of errors that name the request, or differ from run to run.
VARIABLE = [(re.compile(pattern), replacement) for pattern, replacement in (
    (r"127\.0\.0\.1:\d+", "ADDRESS"), (r"(the|execute|command|subcommand) '[^']*'", r"\1 NAME"),
    (r", with args beginning with.*| script: \w+, on @user_script.*|\. Try \w+ HELP\.", ""),
    (r"(related files use) .*", r"\1 SIZE of ..."),
    (r"(MISCONF .{50}\S*) .*", r"\1 ..."), (r"\b\d+(\.\d+)? ?(bytes|[KMG]i?B)", "SIZE"))]

Verdicts = dict[tuple[str, str], str]  # By request and context.


def list_requests() -> dict[str, Words]:
    """Every command and subcommand with the fewest arguments, but at least one if it takes any, and EXTRA. All
    arguments are "x": admission takes them for keys, and most commands then fail without changing anything."""
    lab = Lab()
    try:
        node = lab.start()
        node.expect("PING", "PONG")
        rows = node.tell("COMMAND")
    finally:
        lab.close()
    requests = {}
    for row in rows + [subcommand for row in rows for subcommand in row[9]]:
        words, arity = row[0].split("|"), int(row[1])
        count = arity if arity > 0 else max(-arity, len(words) + 1)
        if not row[9]:
            requests[" ".join(words)] = words + ["x"] * (count - len(words))
        elif arity == -1:
            requests[words[0]] = words
    for name in ("publish", "spublish"):
        requests[name][1] = "{x}unheard"  # A message would pass for a subscriber's reply.
    return dict(sorted(requests.items())) | EXTRA


def refusal_in(reply: Any) -> str:
    """The error in its recorded form, or "" unless the reply is a refusal."""
    if not isinstance(reply, Error):
        return ""
    code = reply.partition(" ")[0]
    if "LASTSAVE needs a reply" in reply:  # The command has run, and another node was slow.
        return ""
    if (code in OWN_CODES or not (code.isupper() and code.isalpha())) and not REFUSALS.match(reply):
        return ""
    text = str(reply)
    for pattern, replacement in VARIABLE:
        text = pattern.sub(replacement, text)
    return text.strip()


def verdict_of_request(reply: Any) -> str:
    """The verdict for a command that is sent alone, or after MULTI."""
    return refusal_in(reply) or ("is queued" if reply == "QUEUED" else "runs")


def verdict_of_group(reply: Any) -> str:
    """The verdict for EXEC or a script, or else for the one command in it."""
    if isinstance(reply, list):
        return "inside: " + refusal if reply and (refusal := refusal_in(reply[0])) else "runs"
    return "nil" if reply is None else refusal_in(reply) or str(reply)


class Trials:
    """Each request has its own connection, and all of them take each step together."""

    def __init__(self, lab: Lab, requests: dict[str, Words]) -> None:
        self.lab = lab
        self.requests = requests
        self.clients = {name: Client(lab.port) for name in requests}
        self.verdicts: Verdicts = {}

    def _causes(self, waiting: list[Client]) -> dict[Client, str]:
        """The lasting causes for which the clients wait, on the entry node or on the owner."""
        lab = self.lab
        if lab.is_busy:
            # CLIENT LIST is refused. Each round trip takes a tick, which serves all connections with input.
            for _ in range(len(waiting) + 2):
                lab.node.admin.ask("TIME")
            return dict.fromkeys(waiting, " or ".join(sorted(lab.holds)))
        lines = "".join(node.tell("CLIENT LIST") for node in dict.fromkeys((lab.entry, lab.node)))
        causes = {int(port): cause for port, cause in re.findall(r" addr=[\d.]+:(\d+) .* waiting-for=(\w+)", lines)
                  if cause in lab.holds}
        return {client: causes[port] for client in waiting if (port := client.socket.getsockname()[1]) in causes}

    def _settle(self, clients: list[Client]) -> dict[Client, str]:
        """Waits until each client has its replies or is held. Returns the causes."""
        waiting = {client.socket.fileno(): client for client in clients}
        poll = select.poll()
        for descriptor in waiting:
            poll.register(descriptor, select.POLLIN)
        deadline = time.monotonic() + WAIT_SECONDS_MAX
        causes: dict[Client, str] = {}
        while waiting:
            events = poll.poll(20)
            for descriptor, _ in events:
                client = waiting[descriptor]
                client.receive()
                if client.is_done:
                    poll.unregister(descriptor)
                    del waiting[descriptor]
            if events:
                causes = {}
            elif len(causes) == len(waiting):
                break
            elif time.monotonic() > deadline:
                names = [name for name, client in self.clients.items() if not client.is_done and client not in causes]
                raise AssertionError(f"neither answered nor held for an expected cause: {', '.join(names)}")
            elif self.lab.holds:
                causes = self._causes(list(waiting.values()))
        return causes

    def step(self, context: str, commands: dict[str, list[Words]], judge: Callable[[Any], str] | None) -> list[str]:
        """Sends each request's commands, and judges the last reply. Returns the requests that got it."""
        for name, words in commands.items():
            if name not in self.clients:
                self.clients[name] = Client(self.lab.port)
            self.clients[name].send(encode(*words), len(words))
        causes = self._settle([self.clients[name] for name in commands])
        answered = []
        for name in commands:
            client = self.clients[name]
            if client in causes or len(client.replies) < client.expected:
                self.verdicts[name, context] = (("" if judge else "beforehand: ") +
                                                (f"held for {causes[client]}" if client in causes else "closed"))
            else:
                answered.append(name)
                if judge:
                    self.verdicts[name, context] = judge(client.replies[-1])
            if (name not in answered[-1:] or (name == "quit" and judge) or
                    isinstance(client.replies[-1], Error) and client.replies[-1].startswith("ERR Protocol error")):
                self.clients.pop(name).socket.close()
        return [name for name in answered if name in self.clients]

    def attempt(self, context: str, commands: dict[str, list[Words]], judge: Callable[[Any], str]) -> list[str]:
        """A step on connections that are as new, except for the state's setup and all but the last command."""
        while self.lab.holds_reset and self.clients:
            self.clients.popitem()[1].socket.close()
        before = {name: [["RESET"]] * (name in self.clients) + self.lab.setup + words[:-1]
                  for name, words in commands.items()}
        if not self.lab.holds:
            return self.step(context, {name: before[name] + words[-1:] for name, words in commands.items()}, judge)
        ready = self.step(context, {name: words for name, words in before.items() if words}, None)
        ready += [name for name, words in before.items() if not words]
        return self.step(context, {name: commands[name][-1:] for name in ready}, judge)

    def queue(self) -> list[str]:
        """Sends MULTI and each request. Returns the requests that were answered."""
        return self.attempt("queued", {name: [["MULTI"], words] for name, words in self.requests.items()},
                            verdict_of_request)

    def execute(self, context: str, names: list[str]) -> None:
        """Sends EXEC for the requests that are queued or were refused."""
        spared = SPARED | self.lab.spared
        names = [name for name in names if name not in spared and self.verdicts[name, "queued"] != "runs"]
        self.step(context, {name: [["EXEC"]] for name in names}, verdict_of_group)
        for name in names:
            if self.verdicts[name, context] == ("runs" if self.verdicts[name, "queued"] == "is queued" else SPOILED):
                self.verdicts[name, context] = "follows"

    def run(self, state: State) -> Verdicts:
        """Enters the state, and tries each request in each context."""
        queued = self.queue()
        state.enter(self.lab)
        self.execute("exec of an earlier queue", queued)
        spared = SPARED | self.lab.spared
        harmless = {name: words for name, words in self.requests.items() if name not in spared}
        self.attempt("alone", {name: [words] for name, words in harmless.items()}, verdict_of_request)
        # A command that MULTI cannot queue is refused there, so it is harmless, too.
        self.execute("exec", self.queue())
        for context, command in (("script", "EVAL"), ("read-only script", "EVAL_RO")):
            self.attempt(context, {name: [[command, CALL, "1", "x", *words]] for name, words in harmless.items()},
                         verdict_of_group)
        for name in PROBES:
            self.attempt("again", {name: [self.requests[name]]}, verdict_of_request)
            assert self.verdicts.pop((name, "again")) == self.verdicts[name, "alone"], "a request has ended the state"
        return self.verdicts


def try_state(state: State, requests: dict[str, Words]) -> Verdicts:
    """Returns the verdicts for the requests in the state."""
    lab = Lab()
    try:
        state.arrange(lab)
        trials = Trials(lab, requests)
        verdicts = trials.run(state)
        assert lab.node.process.poll() is None and lab.entry.process.poll() is None, "a server has ended"
        return verdicts
    finally:
        lab.close()
