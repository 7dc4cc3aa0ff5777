"""Makes a node of a cluster refuse writes, and records there how far a move has come.

A node of Redis Cluster cannot become the replica of a stranger. So the fence is a value of min-replicas-to-write that
no primary can meet. Writes get NOREPLICAS, also in scripts and transactions. Replicas get the value, too, so the fence
outlasts a failover. The digits of the value are S LLLLL NNN: the stage, and the node's own min-replicas-max-lag and
min-replicas-to-write. So a later run on any machine can finish the move, or restore both options.
"""

from __future__ import annotations

import enum
import time
from typing import Any, List, NamedTuple, Sequence

from .link import Link, NodeError, Refusal
from .wire import SILENCE_SECONDS_MAX, Command, Wire

COUNT_OPTION = "min-replicas-to-write"
LAG_OPTION = "min-replicas-max-lag"     # 0 turns the other option off
FENCE_LAG = 1
LAG_UNIT = 1000
STAGE_UNIT = 100_000_000


class Stage(enum.IntEnum):
    """A node's place in a move."""

    OPEN = 0        # no move; the node has its own options
    COPYING = 1     # target with an incomplete copy
    READY = 2       # target with a complete copy
    CLOSED = 3      # source; may still be opened again
    MOVED = 4       # source; the target may have taken writes


class Fence(NamedTuple):
    """A node's stage, and the values that its options have without a move."""

    stage: Stage
    replicas: int
    lag_seconds: int

    @staticmethod
    def read(link: Link) -> Fence:
        """Asks a node."""
        count, lag = (int(link.ask("CONFIG", "GET", name)[1]) for name in (COUNT_OPTION, LAG_OPTION))
        stage, rest = divmod(count, STAGE_UNIT)
        if Stage.OPEN < stage <= Stage.MOVED:
            return Fence(Stage(stage), rest % LAG_UNIT, rest // LAG_UNIT)
        if count >= LAG_UNIT or lag * LAG_UNIT >= STAGE_UNIT:
            raise NodeError(f"{link.address} needs {COUNT_OPTION} below {LAG_UNIT} and {LAG_OPTION} below "
                            f"{STAGE_UNIT // LAG_UNIT} for a move")
        return Fence(Stage.OPEN, count, lag)

    def write(self, link: Link, stage: Stage) -> None:
        """Puts the node into a stage, with one command."""
        count, lag = self.replicas, self.lag_seconds
        if stage != Stage.OPEN:
            count += stage * STAGE_UNIT + lag * LAG_UNIT
            lag = FENCE_LAG
        link.ask("CONFIG", "SET", COUNT_OPTION, count, LAG_OPTION, lag)


def write_through(wire: Wire, link: Link, commands: Sequence[Command]) -> List[Any]:
    """Runs writes at a fenced redis-server, while its other clients stay fenced. Returns the replies.

    The pipeline lifts the fence, writes, and sets the fence again. MULTI cannot do that: the fence refuses to queue a
    write. But Redis runs all that it has read from one client without serving another. So a WAIT holds the pipeline
    back until all of it has arrived. If the tool dies before that, nothing runs."""
    # The pipeline is sent only when the WAIT blocks. Valkey 9 stalls at a command of which it has parsed a part before.
    wire.send([("CLIENT", "ID"), ("WAIT", STAGE_UNIT, 0)])
    client = wire.receive(1)[0]
    if isinstance(client, Refusal) or " flags=b " not in link.text("CLIENT", "LIST", "ID", client):
        raise NodeError(f"{link.address} refuses CLIENT ID or WAIT")
    begin = wire.sent_bytes
    wire.send([("CONFIG", "SET", LAG_OPTION, 0), *commands, ("CONFIG", "SET", LAG_OPTION, FENCE_LAG)])
    until = time.monotonic() + SILENCE_SECONDS_MAX
    while True:
        row = dict(field.partition("=")[::2] for field in link.text("CLIENT", "LIST", "ID", client).split())
        if not row or time.monotonic() > until:
            raise NodeError(f"{link.address} does not take {wire.sent_bytes - begin:,} bytes of keys at once: check "
                            "its client-query-buffer-limit")
        # Later servers parse ahead, which empties the query buffer. They count the bytes that they have read.
        arrived = int(row["tot-net-in"]) if "tot-net-in" in row else begin + int(row["qbuf"])
        if arrived >= wire.sent_bytes and link.ask("CLIENT", "UNBLOCK", client):
            return wire.receive(len(commands) + 3)[2:-1]
