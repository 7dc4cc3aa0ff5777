"""Long random pipelines through an entry node, compared reply by reply with redis-server.

An entry node batches consecutive reads, writes or PUBLISH commands, so a pipeline here consists of stretches of one
kind. With a single client, relaxed order must give the same replies as strict order.
"""

import functools
import time
from contextlib import ExitStack, closing
from typing import Callable, Optional

from .differences import Differences
from .generator import CONNECTIONS, SCANS, Generator, Operation
from .generator_pieces import BIG_VALUES
from .random_run import Divergence, RandomRun, failure_text
from .resp import Connection, Frame
from .runner import Variant, outcome_read
from .server import Pair

KEYS = [b"key:%d" % i for i in range(60)]
LARGE_KEYS = [b"large:%d" % i for i in range(6)]
CHANNELS = [b"news", b"news:local", b"sport", b"unheard"]
LAST_MESSAGE = b"the last message"
STRETCH_LENGTHS = (1, 2, 3, 5, 9, 31, 33, 70, 150)
# More requests, and more bytes, than an entry node forwards at once.
LONG_STRETCH = 2200
LARGE_STRETCH = 60

Maker = Callable[[], list[bytes]]


class PipelineGenerator(Generator):
    """Generates commands that need no pause and no earlier reply. `reads` has the names of read-only commands."""

    def __init__(self, seed: int, reads: set[bytes]) -> None:
        super().__init__(seed, int(time.time() * 1000))
        self.reads = reads

    def operations(self, count: int) -> list[Operation]:
        """Returns at least `count` commands in short stretches, and each kind of long stretch once."""
        kinds: list[Maker] = [self.any_command, self.any_command, functools.partial(self.any_command, is_read=True),
                              self.plain_read, self.plain_write, self.publish]
        stretches: list[tuple[Maker, int]] = []
        while count > 0:
            stretches.append((self.random.choice(kinds), self.random.choice(STRETCH_LENGTHS)))
            count -= stretches[-1][1]
        out: list[Operation] = []
        connection = 0
        for maker, length in stretches:
            for _ in range(length):
                self.emit(out, connection, self.exec if self.queueing[connection] and self.chance(0.08) else maker)
            if self.chance(0.2):
                self.emit(out, connection, lambda: [b"SELECT", b"0"])
            if self.chance(0.05):
                connection = self.random.randrange(CONNECTIONS)
        return out + [Operation("command", connection, args) for args in self.long_stretches()]

    def long_stretches(self) -> list[list[bytes]]:
        """Returns well-formed commands, so that no error ends a stretch before the entry node's limits do."""
        commands = [[b"DISCARD"], [b"UNWATCH"]]
        # A SORT pattern locks all shards, whichever database is the sharded one.
        for database in (b"1", b"0"):
            commands += [[b"SELECT", database], [b"RPUSH", b"ids", b"3", b"1", b"2"], [b"SORT", b"ids", b"GET", b"key:*"]]
        for maker in (self.plain_write, self.plain_read, self.publish):
            commands += [maker() for _ in range(LONG_STRETCH)]
        commands += [[b"SET", self.pick(LARGE_KEYS), self.pick(BIG_VALUES)] for _ in range(LARGE_STRETCH)]
        return commands + [[b"GET", self.pick(LARGE_KEYS + KEYS[:2])] for _ in range(5 * LARGE_STRETCH)]

    def any_command(self, is_read: bool = False) -> list[bytes]:
        """Returns a command of the ordinary random runs."""
        makers, weights = zip(*self.makers)
        while True:
            self.short_allowed = self.as_it_is = False
            args: Optional[list[bytes]] = self.random.choices(makers, weights)[0]()
            if args and args[0] not in SCANS and (not is_read or args[0] in self.reads):
                return args

    def plain_read(self) -> list[bytes]:
        """Returns a read of strings. LLEN adds WRONGTYPE errors to the stretch."""
        if self.chance(0.2):
            return [self.pick([b"MGET", b"EXISTS"]), *self.some(KEYS, 10)]
        return [self.pick([b"GET", b"GET", b"GET", b"STRLEN", b"TYPE", b"LLEN"]), self.pick(KEYS)]

    def plain_write(self) -> list[bytes]:
        """Returns a write of strings. Most replies depend on the order of the earlier writes."""
        key, number = self.pick(KEYS), b"%d" % self.random.randrange(1000)
        if self.chance(0.03):
            return [b"DEL", *self.some(KEYS, 3)] if self.chance(0.5) else [b"MSET", key, number, self.pick(KEYS), b"x"]
        return [self.pick([b"SET", b"GETSET", b"INCRBY", b"APPEND"]), key, number]

    def publish(self) -> list[bytes]:
        """Returns a message for a channel with zero, one or two subscribers."""
        return [b"PUBLISH", self.pick(CHANNELS), b"%d" % self.random.randrange(10 ** 6)]


class PipelineRun(RandomRun):
    """Sends all consecutive commands of a connection at once, and also compares what subscribers receive."""

    batch_max = 20_000
    batch_bytes_max = 16 << 20

    def run(self, operations: list[Operation]) -> None:
        """Raises Divergence at the first reply or message that differs."""
        with ExitStack() as stack:
            local = [self.subscribe(stack, side.port, "SUBSCRIBE", "news", "sport") for side in self.pair.sides]
            remote = [self.subscribe(stack, side.owner_port, "PSUBSCRIBE", "news*") for side in self.pair.sides]
            last = Operation("command", 0, [b"PUBLISH", b"news", LAST_MESSAGE])
            super().run([*operations, Operation("command", 0, [b"DISCARD"]), last])
            for subscribers in (local, remote):
                expected = b""
                while LAST_MESSAGE not in expected:
                    expected, got = subscribers[0].read().raw, outcome_read(subscribers[1]).raw
                    if expected != got:
                        raise Divergence(len(operations), [b"PUBLISH"], expected, got, "at a subscriber", True)

    def transaction_compare(self, index: int, operation: Operation, queue: list[list[bytes]], reference: Frame,
                            subject: Frame) -> None:
        """Accepts lower counts from PUBLISH, which inside MULTI counts only the executing node's subscribers."""
        for i, (args, expected, got) in enumerate(zip(queue, reference.children, subject.children or ())):
            if args[0] == b"PUBLISH" and expected.kind == got.kind == b":" and int(got.payload) < int(expected.payload):
                subject.children[i] = expected
        super().transaction_compare(index, operation, queue, reference, subject)

    @staticmethod
    def subscribe(stack: ExitStack, port: int, command: str, *channels: str) -> Connection:
        """Returns a subscriber that lasts until `stack` is closed."""
        connection = Connection(port)
        stack.callback(connection.end)
        for channel in channels:
            connection.command(command, channel)
        return connection


def seed_run(pair: Pair, variant: Variant, seed: int, steps: int, differences: Differences) -> Optional[str]:
    """Returns None, or the description of the failure."""
    with closing(Connection(pair.reference.port)) as connection:
        names = connection.command("COMMAND", "LIST", "FILTERBY", "ACLCAT", "read").children
    operations = PipelineGenerator(seed, {name.payload.upper() for name in names}).operations(steps)
    for operation in operations:
        operation.args = pair.arrangement.adapt_args(operation.args)
    run = PipelineRun(pair, variant.protocol, differences)
    try:
        run.run(operations)
    except Divergence as divergence:
        repeat = f"--only pipelines --seed {seed} --steps {steps}"
        return str(failure_text(seed, repeat, variant, divergence, run, operations))
    except OSError as error:
        return f"  connection failed: {error}"
    return None
