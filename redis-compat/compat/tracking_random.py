"""Random reads, writes and changes of options by clients that track, on both servers. After each step, every
client must have heard of the same keys on both."""

import random
import time
from typing import Optional

from .arrangements import SPREAD, Arrangement
from .flush_notices import Repeats
from .resp import Connection, Frame
from .server import Pair

CLIENTS = 5
LATE_SECONDS_MAX = 60
KEYS = ("a", "ab", "abc", "b", "{a}1", "{a}2", "c")
PREFIXES = ("a", "ab", "b", "{", "c")
# K is a key, N a number that is new each time. Each write either changes its key or fails: Redis also
# invalidates after some commands that change nothing.
READS = ("GET K", "MGET K K K", "EXISTS K K", "TYPE K", "STRLEN K", "HGET K f", "LLEN K", "SCARD K",
         "ZSCORE K m", "XLEN K", "GETRANGE K 0 1")
WRITES = ("SET K N", "SET K N NX", "MSET K N K N", "DEL K K", "APPEND K N", "HSET K f N g N", "RPUSH K N",
          "LPOP K", "SADD K N", "ZADD K N m", "XADD K N-1 f v", "EXPIRE K 100000", "PERSIST K", "GETDEL K",
          "RENAME K K", "COPY K K REPLACE")
OTHERS = ("CLIENT CACHING yes", "CLIENT CACHING no", "CLIENT GETNAME", "SELECT 0", "SELECT 1")

Heard = list[Optional[bytes]]


class Client:
    """A connection, and the subscriber that gets its invalidations if it redirects them."""

    def __init__(self, port: int, arrangement: Arrangement, protocol: int, redirects: bool) -> None:
        self.heard: Heard = []
        self.repeats = Repeats(arrangement)
        self.connection = arrangement.enter(Connection(port))
        self.connection.command("HELLO", protocol)
        self.subscriber: Optional[Connection] = None
        self.redirect: list[str] = []
        if redirects:
            self.subscriber = Connection(port)
            self.subscriber.command("HELLO", protocol)
            self.redirect = ["REDIRECT", self.subscriber.command("CLIENT", "ID").payload.decode()]
            self.subscriber.command("SUBSCRIBE", "__redis__:invalidate")

    def ask(self, connection: Connection, *words: str) -> Frame:
        """Returns the reply, and notes the invalidations that come before it."""
        frame: Frame = connection.command(*words)
        while frame.children and frame.children[0].payload in (b"invalidate", b"message"):
            keys = frame.children[-1]
            self.heard += [None] if keys.is_null else [key.payload for key in keys.children]
            frame = connection.read()
        return frame

    def run(self, words: list[str]) -> bytes:
        """Runs a command, and returns its reply."""
        more = self.redirect if words[:3] == ["CLIENT", "TRACKING", "on"] else []
        reply: bytes = self.ask(self.connection, *words, *more).raw
        return reply

    def listen(self) -> None:
        """Notes the invalidations that have reached the node. CLIENT GETNAME leaves CLIENT CACHING in force."""
        if self.subscriber is None:
            self.ask(self.connection, "CLIENT", "GETNAME")
        else:
            self.ask(self.subscriber, "PING")

    def take_heard(self) -> Heard:
        """All invalidations so far, sorted."""
        self.listen()
        heard, self.heard = self.heard, []
        return sorted(heard, key=repr)

    def await_heard(self, expected: Heard) -> Heard:
        """Likewise, but waits for a while if there are fewer than the reference has sent. Repeated notices of a
        flush are left out."""
        deadline = time.monotonic() + LATE_SECONDS_MAX
        if None in expected:
            self.repeats.note_flush()
        heard: Heard = []
        while True:
            heard += self.take_heard()
            while heard.count(None) > expected.count(None) and self.repeats.take():
                heard.remove(None)
            if len(heard) >= len(expected) or time.monotonic() > deadline:
                return sorted(heard, key=repr)
            time.sleep(0.001)

    def close(self) -> None:
        """Closes both connections."""
        for connection in filter(None, (self.connection, self.subscriber)):
            connection.close()


def fill_in(dice: random.Random, form: str, step: int) -> list[str]:
    """The words of a command of this form."""
    return [dice.choice(KEYS) if word == "K" else word.replace("N", str(step)) if word[0] == "N" and
            word != "NX" else word for word in form.split()]


def options_draw(dice: random.Random, is_broadcast: bool) -> list[str]:
    """A CLIENT TRACKING command, which may be refused."""
    if dice.random() < 0.3:
        return ["CLIENT", "TRACKING", "off"]
    if is_broadcast:
        words = ["BCAST", "PREFIX", dice.choice(PREFIXES)]
    else:
        words = dice.choice([[], [], ["OPTIN"], ["OPTOUT"]])
    return ["CLIENT", "TRACKING", "on", *words] + (["NOLOOP"] if dice.random() < 0.3 else [])


def commands_draw(dice: random.Random, is_broadcast: bool, step: int) -> list[list[str]]:
    """One step: a command or a transaction."""
    chance = dice.random()
    if chance < 0.08:
        return [options_draw(dice, is_broadcast)]
    if chance < 0.09:
        return [[dice.choice(("FLUSHALL", "FLUSHDB"))]]
    if chance < 0.2:
        queue = [fill_in(dice, dice.choice(READS + WRITES), 10 * step + i) for i in range(3)]
        return [["MULTI"], *queue, ["EXEC"]]
    return [fill_in(dice, dice.choice(2 * READS + WRITES + OTHERS), 10 * step)]


def seed_run(pair: Pair, protocol: int, seed: int, steps: int, may_be_late: bool) -> Optional[str]:
    """Returns None, or where the servers part. The last two clients use BCAST. With `may_be_late`, Tarn's
    invalidations may come behind the reply to a PING."""
    dice = random.Random(seed)

    def connect(port: int, who: int) -> Client:
        """A new client with this number."""
        return Client(port, pair.arrangement, protocol, protocol == 2 or who % 2 == 1)

    sides = [[connect(server.port, who) for who in range(CLIENTS)] for server in pair.sides]
    switched_off: set[int] = set()
    history = []
    try:
        for step in range(steps):
            who = dice.randrange(CLIENTS)
            commands = commands_draw(dice, who >= CLIENTS - 2, step) if step else [["FLUSHALL"]]
            if commands[0] == ["CLIENT", "TRACKING", "off"]:
                switched_off.add(who)
            if may_be_late and commands[0][:3] == ["CLIENT", "TRACKING", "on"]:
                commands.append(["DBSIZE"])   # A client hears of a flush only from nodes that it has used.
                # Redis still tells of keys that were read before CLIENT TRACKING off. Another node of Tarn forgets
                # those after an idle second. A new connection has none on either side.
                if who in switched_off:
                    switched_off.remove(who)
                    for clients, server in zip(sides, pair.sides):
                        clients[who].close()
                        clients[who] = connect(server.port, who)
            if pair.arrangement == SPREAD and commands[0][0] == "SELECT":
                commands = [["SELECT", "0"]]   # The same name in another database may belong to another shard.
            commands = [pair.arrangement.adapt(" ".join(words)).split() for words in commands]
            history.append(f"    @{who} " + "; ".join(" ".join(words) for words in commands))
            replies = [[clients[who].run(words) for words in commands] for clients in sides]
            expected = [client.take_heard() for client in sides[0]]
            heard = [client.await_heard(keys) if may_be_late else client.take_heard()
                     for client, keys in zip(sides[1], expected)]
            seen = list(zip(replies, (expected, heard)))
            if seen[0] != seen[1]:
                return "\n".join([f"  step {step}, after:", *history[-15:], f"  redis {seen[0]}",
                                  f"  tarn  {seen[1]}"])
        return None
    finally:
        for client in sides[0] + sides[1]:
            client.close()
