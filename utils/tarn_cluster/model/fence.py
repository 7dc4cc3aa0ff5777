"""Makes a node of a cluster refuse writes, and records there how far a move has come.

A node of Redis Cluster cannot become the replica of a stranger. So the fence is a value of min-replicas-to-write that
no primary can meet. Writes get NOREPLICAS, also in scripts and transactions. Replicas get the value, too, so the fence
outlasts a failover. The digits of the value are S LLLLL NNN: the stage, and the node's own min-replicas-max-lag and
min-replicas-to-write. So a later run on any machine can finish the move, or restore both options.
"""

from __future__ import annotations

import enum
import re
import time
from typing import Any, Callable, Dict, List, NamedTuple, Sequence

from ..connection.link import ANSWER_SECONDS_MAX, Link, NodeError, Refusal, RefusedError, Word
from ..connection.resp import Command
from ..connection.wire import Wire

COUNT_OPTION = "min-replicas-to-write"
LAG_OPTION = "min-replicas-max-lag"     # 0 turns the other option off
OPTIONS = (COUNT_OPTION, LAG_OPTION)
FENCE_LAG = 1
LAG_UNIT = 1000
STAGE_UNIT = 100_000_000
STATISTICS = ("INFO", "commandstats")
BULK_LIMIT_MIN = 1 << 20                # the lowest proto-max-bulk-len


class Stage(enum.IntEnum):
    """A node's place in a move."""

    OPEN = 0        # no move; the node has its own options
    COPYING = 1     # target with an incomplete copy
    READY = 2       # target with a complete copy
    CLOSED = 3      # source; may still be opened again
    MOVED = 4       # source; the target may have taken writes


def stage_of(count: int) -> Stage:
    """Returns the stage that a value of min-replicas-to-write stands for."""
    return Stage(count // STAGE_UNIT) if count // STAGE_UNIT <= Stage.MOVED else Stage.OPEN


def has_fence(overrides: Dict[str, str]) -> bool:
    """Whether these option overrides contain a fence, as opposed to a user's own values."""
    return stage_of(int(overrides.get(COUNT_OPTION, 0))) != Stage.OPEN


def without_fence(overrides: Dict[str, str]) -> Dict[str, str]:
    """Returns option overrides that can be applied to another cluster without blocking its writes."""
    return {name: value for name, value in overrides.items() if name not in OPTIONS or not has_fence(overrides)}


class Fence(NamedTuple):
    """A node's stage, and the values that its options have without a move."""

    stage: Stage
    replicas: int
    lag_seconds: int

    @staticmethod
    def read(link: Link) -> Fence:
        """Asks a node."""
        count, lag = (int(link.ask("CONFIG", "GET", name)[1]) for name in (COUNT_OPTION, LAG_OPTION))
        if stage_of(count) != Stage.OPEN:
            rest = count % STAGE_UNIT
            return Fence(stage_of(count), rest % LAG_UNIT, rest // LAG_UNIT)
        if count >= LAG_UNIT or lag * LAG_UNIT >= STAGE_UNIT:
            raise NodeError(f"{link.address} needs {COUNT_OPTION} below {LAG_UNIT} and {LAG_OPTION} below "
                            f"{STAGE_UNIT // LAG_UNIT} for the migration")
        return Fence(Stage.OPEN, count, lag)

    def write(self, link: Link, stage: Stage) -> None:
        """Puts the node into a stage atomically."""
        count, lag = self.replicas, self.lag_seconds
        if stage != Stage.OPEN:
            count += stage * STAGE_UNIT + lag * LAG_UNIT
            lag = FENCE_LAG
        try:
            link.ask("CONFIG", "SET", COUNT_OPTION, count, LAG_OPTION, lag)
        except RefusedError as error:
            if "wrong number of arguments" not in str(error):
                raise
            # Redis 6.2 sets one option per command.
            link.ask_together([("CONFIG", "SET", COUNT_OPTION, count), ("CONFIG", "SET", LAG_OPTION, lag)])


def read_clients(link: Link, *filters: Word) -> List[Dict[str, str]]:
    """Returns the rows of CLIENT LIST."""
    return [dict(field.partition("=")[::2] for field in line.split())
            for line in link.text("CLIENT", "LIST", *filters).splitlines()]


def close_blocked_clients(link: Link) -> None:
    """A BLPOP that began before the fence would take elements out of the keys that write_through() writes."""
    link.ask_in_turn([("CLIENT", "KILL", "ID", row["id"]) for row in read_clients(link) if "b" in row["flags"]])


def write_through(wire: Wire, link: Link, commands: Sequence[Command]) -> List[Any]:
    """Runs writes at a fenced redis-server, while its other clients stay fenced. Returns the replies.

    The pipeline lifts the fence, writes, and sets the fence again. MULTI cannot do that: the fence refuses to queue a
    write. But Redis runs all that it has read from one client without serving another. Redis does not promise that, so
    its count of commands must confirm it."""
    _check_lengths(link, commands)
    lifted: List[Command] = [("CONFIG", "SET", LAG_OPTION, 0), *commands, ("CONFIG", "SET", LAG_OPTION, FENCE_LAG)]
    before, _, *replies, fenced, after = _ask_at_once(wire, link, [STATISTICS, *lifted, STATISTICS])
    for reply in (before, fenced, after):
        if isinstance(reply, Refusal):
            raise NodeError(f"{link.address} rejected INFO or CONFIG SET: {reply}")
    if _count_calls(after) - _count_calls(before) > 1 + len(lifted):
        raise NodeError(f"{link.address} served another client while keys were being copied to it. Writes by that "
                        "client will not be kept. Do not connect clients to the new cluster before the switchover")
    return replies


def _count_calls(statistics: bytes) -> int:
    """Returns how many commands a server has run, without CONFIG GET: Valkey 9.1 calls that inside FUNCTION FLUSH."""
    return sum(int(calls) for name, calls in re.findall(rb"cmdstat_(\S+):calls=(\d+)", statistics)
               if name != b"config|get")


def _check_lengths(link: Link, commands: Sequence[Command]) -> None:
    """A word that is too long would end the connection in the middle of the pipeline, with the fence lifted."""
    longest = max((len(word) for words in commands for word in words if isinstance(word, bytes)), default=0)
    if longest > BULK_LIMIT_MIN and longest > int(link.ask("CONFIG", "GET", "proto-max-bulk-len")[1]):
        raise NodeError(f"{link.address} needs a proto-max-bulk-len of at least {longest} to accept a large value")


def _ask_at_once(wire: Wire, link: Link, commands: Sequence[Command]) -> List[Any]:
    """A WAIT holds the pipeline back until all of it has arrived. If the tool dies before that, nothing runs."""
    wire.send([("CLIENT", "ID"), ("WAIT", STAGE_UNIT, 0)])
    client = wire.receive(1)[0]
    # The pipeline is sent only when the WAIT blocks. Valkey 9 stalls at a command of which it has parsed a part before.
    if isinstance(client, Refusal) or not _wait_for_client(link, client, lambda row: "b" in row["flags"]):
        raise NodeError(f"{link.address} rejected CLIENT ID or WAIT, which the migration requires")
    begin = wire.connection.sent_bytes
    wire.send(commands)

    def has_arrived(row: Dict[str, str]) -> bool:
        # Later servers parse ahead, which empties the query buffer. They count the bytes that they have read.
        return int(row.get("tot-net-in") or begin + int(row["qbuf"])) >= wire.connection.sent_bytes
    if not _wait_for_client(link, client, has_arrived):
        raise NodeError(f"{link.address} did not accept a batch of {wire.connection.sent_bytes - begin:,} bytes: check its "
                        "client-query-buffer-limit")
    link.ask("CLIENT", "UNBLOCK", client)
    return wire.receive(1 + len(commands))[1:]


def _wait_for_client(link: Link, client: int, condition: Callable[[Dict[str, str]], bool]) -> bool:
    """Polls a row of CLIENT LIST until it meets the condition. Returns False if the client goes, or time runs out."""
    until = time.monotonic() + ANSWER_SECONDS_MAX
    while True:
        rows = read_clients(link, "ID", client)
        if rows and condition(rows[0]):
            return True
        if not rows or time.monotonic() > until:
            return False
