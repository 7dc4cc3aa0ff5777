"""utils/move-from-redis between a real Redis Cluster and a cluster of Tarn, while a client writes."""

import contextlib
import functools
import os
import signal
import subprocess
import threading
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Callable, Dict, List, Sequence, Tuple
from unittest import mock

from cluster_test import LATER_SERVERS, TARN_SERVER, TOP, Client
from compat.cluster import FUNCTION, Node, wait_until
from compat.server import REDIS_SERVER, Server, port_pick
from tarn_cluster.connection.link import Access, Address, DatabaseLink, Link, NodeError, Refusal
from tarn_cluster.connection.wire import Wire
from tarn_cluster.model import fence
from tarn_cluster.model.fence import Fence, Stage, write_through
from tarn_cluster.model.settings import read_settings
from tarn_cluster.model.slots import slot_of
from tarn_cluster.move_from_redis import cluster_move, follow_copier
from tarn_cluster.move_from_redis.cluster_move import Choices, ClusterMove
from tarn_cluster.move_from_redis.comparison import Comparison
from tarn_cluster.move_from_redis.follow_copier import FollowCopier
from tarn_cluster.move_from_redis.key_copier import KeyCopier
from tarn_cluster.move_from_redis.side import Side
from tarn_cluster.planning.check.findings import findings
from tls_test import WithCertificates

LISTS = 20
PAUSE_MS = 8000         # a loaded machine needs more than the default
FAR_MS = 4102444800000
COMMON = "repl-diskless-sync-delay 0\nrepl-ping-replica-period 1\ncluster-node-timeout 15000\n"
MANY = [str(number) for number in range(2400)]
VALUES: List[Sequence[Any]] = [
    ("SET", "text", os.urandom(2_000_000), "PXAT", FAR_MS), ("HSET", "hash", "a", 1), ("SADD", "set", 3, 1, 2),
    ("ZADD", "scores", 0.1, "a", "inf", "b"), ("PFADD", "visitors", *MANY[:99]), ("XADD", "stream", "1-1", "a", 1),
    ("HSET", "large-hash", *MANY), ("SADD", "large-set", *MANY), ("ZADD", "large-scores", *MANY),
    ("RPUSH", "large-list", *MANY)]


def address_of(node: Node) -> Address:
    """The node's port without TLS."""
    return Address("127.0.0.1", node.port)


def ask(node: Node, *words: Any) -> Any:
    """The reply of one node; an error is a Refusal."""
    return Link(address_of(node), Access()).ask_each([words])[0]


def tamper(node: Node, *words: Any) -> None:
    """Writes to a fenced redis-server."""
    with contextlib.closing(Wire(address_of(node), Access())) as wire:
        write_through(wire, Link(address_of(node), Access()), [words])


def owner(nodes: List[Node], key: str) -> Node:
    """The primary that has a key."""
    found: Node = wait_until("a node serves the key",
                             lambda: next((node for node in nodes if ask(node, "EXISTS", key) in (0, 1)), None))
    return found


def takes_writes(nodes: List[Node]) -> bool:
    """Whether the cluster has no fence."""
    return not isinstance(ask(owner(nodes, "probe"), "DEL", "probe"), Refusal)


class Writer(threading.Thread):
    """Appends unique numbers to lists. Goes to the other cluster when one refuses writes."""

    def __init__(self, *seeds: Node) -> None:
        super().__init__(daemon=True)
        self.seeds = [address_of(node) for node in seeds]
        self.acknowledged: List[int] = []
        self.in_doubt: List[int] = []
        self.gap_seconds_max = 0.0      # between two acknowledged writes, for the benchmark
        self.ending = False
        self.start()
        self.write_more()

    def run(self) -> None:
        links: Dict[Address, Link] = {}
        address, number, last = self.seeds[0], 0, time.monotonic()
        while not self.ending:
            if address not in links:
                links[address] = Link(address, Access())
            try:
                reply = links[address].ask_each([("RPUSH", f"list:{number % LISTS}", number)])[0]
            except NodeError:
                self.in_doubt.append(number)
                address, reply = self.seeds[0], None
            if str(reply).startswith("MOVED"):
                address = Address.parse(str(reply).split()[2])
                continue
            if isinstance(reply, int):
                self.acknowledged.append(number)
                self.gap_seconds_max, last = max(self.gap_seconds_max, time.monotonic() - last), time.monotonic()
            elif str(reply).startswith(("NOREPLICAS", "READONLY")):
                self.seeds.reverse()
                address = self.seeds[0]
            number += 1
            time.sleep(0.003)

    def write_more(self) -> None:
        """Waits until each list has got more."""
        count = len(self.acknowledged)
        wait_until("writes are acknowledged", lambda: len(self.acknowledged) > count + LISTS)


class TwoClusters(unittest.TestCase):
    """A cluster of Redis and one of Tarn."""

    redis: List[Node]
    tarn: List[Node]

    def start(self, program: str, firsts: Sequence[int], replicas: int = 0, options: str = "") -> List[Node]:
        """Starts a primary for the slots from each of `firsts` on, and replicas for so many of the primaries."""
        nodes = [Node(program, options=COMMON + options.format(port=port_pick()))
                 for _ in range(len(firsts) + replicas)]
        for node, first, end in zip(nodes, firsts, [*firsts[1:], 16384]):
            node.ask("CLUSTER", "ADDSLOTSRANGE", first, end - 1)
        for node in nodes:
            self.addCleanup(node.kill)
        for node in nodes[1:]:
            node.ask("CLUSTER", "MEET", "127.0.0.1", nodes[0].port)
        wait_until("the nodes meet", lambda: all(set(node.nodes()) == {one.id for one in nodes} for node in nodes))
        for primary, replica in zip(nodes, nodes[len(firsts):]):
            replica.ask("CLUSTER", "REPLICATE", primary.id)
        self.settle(nodes)
        return nodes

    @staticmethod
    def settle(nodes: List[Node]) -> None:
        """Waits until all nodes agree, and the replicas have their links."""
        def is_settled() -> bool:
            views = [{name: row[1:] for name, row in node.nodes().items()} for node in nodes]
            return all(view == views[0] and b"cluster_state:ok" in node.ask("CLUSTER", "INFO")
                       and b"link_status:down" not in node.ask("INFO", "replication") for node, view in zip(nodes, views))
        wait_until("the cluster settles", is_settled)

    def tool(self, *words: str, status: int = 0) -> str:
        """What the tool prints; it must end with this exit code."""
        done = subprocess.run([os.path.join(TOP, "utils", "move-from-redis"), "127.0.0.1", str(self.redis[0].port),
                               "--tarn", self.tarn[0].address, "--yes", "--pause", str(PAUSE_MS), *words],
                              check=False, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.assertEqual(done.returncode, status, done.stdout)
        return done.stdout

    def new_move(self, is_back: bool = False) -> ClusterMove:
        """A move in this process, into which a test can put faults."""
        redis, tarn = (Side(address_of(nodes[0]), Access()) for nodes in (self.redis, self.tarn))
        move = ClusterMove(KeyCopier(tarn, redis) if is_back else FollowCopier(redis, tarn),
                           Choices(pause_ms=PAUSE_MS), lambda text: None)
        move.check()
        return move

    def run_with(self, step: str, fault: Callable[[], object], is_back: bool = False) -> None:
        """Runs a move with a fault behind the first call of a step of its copier."""
        move = self.new_move(is_back)
        real, faults = getattr(move.copier, step), [fault]

        def faulty(*arguments: Any) -> None:
            real(*arguments)
            if faults:
                faults.pop()()
        with mock.patch.object(move.copier, step, faulty), mock.patch.object(cluster_move, "REST_SECONDS", 0):
            move.run()

    def check_writes(self, writer: Writer, nodes: List[Node]) -> None:
        """Ends the writer. The cluster must have each acknowledged write once and in order, and no refused one."""
        writer.write_more()
        writer.ending = True
        writer.join()
        client = Client(nodes[0].port)
        for index in range(LISTS):
            found = [int(text) for text in client.ask("LRANGE", f"list:{index}", 0, -1)]
            self.assertEqual([number for number in found if number not in writer.in_doubt],
                             [number for number in writer.acknowledged if number % LISTS == index])


class OverAndBack(TwoClusters):
    """Moves that succeed."""

    def over_and_back(self, program: str) -> None:
        """Six nodes on each side, with different slots."""
        self.redis = self.start(program, (0, 3000, 12000), 3, "min-replicas-max-lag 77\nuser app on nopass\n")
        self.tarn = self.start(TARN_SERVER, (0, 1000, 2000), 3, "write-quorum 2\nworkers 2\n")
        timed = [] if program == REDIS_SERVER else [("HPEXPIREAT", "hash", FAR_MS, "FIELDS", 1, "a")]
        for words in [*VALUES, *timed]:
            self.assertNotIsInstance(ask(owner(self.redis, words[1]), *words), Refusal)
        ask(owner(self.redis, "stream"), "XGROUP", "CREATE", "stream", "group", 0)
        ask(owner(self.redis, "stream"), "XREADGROUP", "GROUP", "group", "one", "STREAMS", "stream", ">")
        for node in self.redis[:3]:
            ask(node, "FUNCTION", "LOAD", FUNCTION)
        Client(self.tarn[0].port).ask("SET", "former", 1)
        writer = Writer(self.redis[0], self.tarn[0])

        output = self.tool()
        for text in ("missing on nodes of the new cluster: app",
                     "1 key in the new cluster will be DELETED", "Compared 30 keys: no difference"):
            self.assertIn(text, output)
        writer.write_more()
        self.assertFalse(takes_writes(self.redis))
        self.assertEqual(sorted(node.slots() for node in self.tarn), [0, 0, 0, 3000, 4384, 9000])
        self.assertIn("copies NOTHING", self.tool())

        self.assertIn("Compared 30 keys: no difference", self.tool("--back", "--sample", "all"))
        self.check_writes(writer, self.redis)
        self.assertFalse(takes_writes(self.tarn))
        for nodes in (self.redis, self.tarn):
            found = findings(read_settings(Side(address_of(nodes[0]), Access()).cluster))
            self.assertEqual("move-from-redis has disabled writes" in str(found), nodes is self.tarn)
        self.assertEqual(ask(self.redis[1], "FCALL", "answer", 0), 42)
        self.assertEqual(ask(owner(self.redis, "text"), "PEXPIRETIME", "text"), FAR_MS)
        self.assertEqual(ask(owner(self.redis, "stream"), "XPENDING", "stream", "group")[0], 1)
        self.assertEqual(ask(self.redis[5], "CONFIG", "GET", "min-replicas-max-lag")[1], b"77")
        if timed:
            self.assertEqual(ask(owner(self.redis, "hash"), "HPEXPIRETIME", "hash", "FIELDS", 1, "a"), [FAR_MS])

    def test_no_acknowledged_write_is_lost(self) -> None:
        """With Debian's redis-server."""
        self.over_and_back(REDIS_SERVER)

    def test_later_servers_move_too(self) -> None:
        """With each of LATER_SERVERS."""
        for program in LATER_SERVERS:
            with self.subTest(program):
                self.over_and_back(program)
            self.doCleanups()

    def test_transactions_over_shards_go_back_whole(self) -> None:
        """Tarn has more shards than Redis, and a client of its standalone port."""
        self.redis = self.start(REDIS_SERVER, (0,))
        self.tarn = self.start(TARN_SERVER, (0, 8000), 0, "cluster-standalone-port {port}\n")
        self.assertIn("Redis has 1 shard, but Tarn has 2", self.tool(status=69))
        with mock.patch("tarn_cluster.move_from_redis.side.Server.option", return_value="auto"), \
                self.assertRaisesRegex(NodeError, "rebalancing"):
            self.new_move(True)
        front = Address("127.0.0.1", int(ask(self.tarn[0], "CONFIG", "GET", "cluster-standalone-port")[1]))
        DatabaseLink(front, Access(), 3).ask("SET", "a", 1)
        with self.assertRaisesRegex(NodeError, "Database 3 contains keys"):
            self.new_move(True)
        link, written = Link(front, Access()), [0]
        link.ask("FLUSHALL")

        def write() -> None:
            with contextlib.suppress(NodeError):
                while link.ask("MSET", "a", written[-1] + 1, "b", written[-1] + 1):
                    written.append(written[-1] + 1)
        thread = threading.Thread(target=write, daemon=True)
        thread.start()
        wait_until("a transaction commits", lambda: written[-1])
        self.tool("--back", "--end")
        thread.join()
        self.assertEqual([int(ask(self.redis[0], "GET", key)) for key in "ab"], [written[-1]] * 2)
        wait_until("Tarn ends", lambda: not any(node.server.alive() for node in self.tarn))


class Faults(TwoClusters):
    """Moves that are disturbed."""

    def fail_over(self, nodes: List[Node], *options: str) -> None:
        """Promotes the cluster's replica."""
        replica = next(node for node in nodes if ask(node, "ROLE")[0] == b"slave")
        if nodes is self.tarn:
            self.assertEqual(ask(replica, "CLUSTER", "FAILOVER", *options), b"OK")
        else:  # Redis refuses while the replica has no bus link to its primary.
            wait_until("the failover begins", lambda: ask(replica, "CLUSTER", "FAILOVER", *options) == b"OK")
        wait_until("the replica is a primary", lambda: ask(replica, "ROLE")[0] == b"master")
        self.settle(nodes)

    def move_slot(self) -> None:
        """Gives an empty slot of Redis to the other shard."""
        old = owner(self.redis, "empty")
        new = next(node for node in self.redis if node is not old and node.slots())
        ask(new, "CLUSTER", "SETSLOT", slot_of(b"empty"), "IMPORTING", old.id)
        for node in (new, old):
            ask(node, "CLUSTER", "SETSLOT", slot_of(b"empty"), "NODE", new.id)
        self.settle(self.redis)

    def test_a_changed_cluster_leaves_the_clients_where_they_were(self) -> None:
        """Then the same move succeeds, and its fence outlasts a failover and a restart."""
        self.redis, self.tarn = (self.start(program, (0, 8000), 1) for program in (REDIS_SERVER, TARN_SERVER))
        writer = Writer(self.redis[0], self.tarn[0])
        faults: List[Any] = [("copy", lambda: self.fail_over(self.redis), "failover"),
                             ("copy", lambda: self.fail_over(self.tarn), "failover"),
                             ("confirm", self.move_slot, "slot migration")]
        for step, fault, text in faults:
            with self.assertRaisesRegex(NodeError, text):
                self.run_with(step, fault)
            self.assertEqual((takes_writes(self.redis), takes_writes(self.tarn)), (True, False))
        # A shell starts its background jobs with SIGINT ignored.
        self.addCleanup(signal.signal, signal.SIGINT, signal.signal(signal.SIGINT, signal.default_int_handler))
        with self.assertRaises(KeyboardInterrupt):
            self.run_with("copy", lambda: signal.raise_signal(signal.SIGINT))
        self.assertFalse(any(b"tarn_follow" in ask(node, "INFO", "replication") for node in self.tarn))
        with self.assertRaisesRegex(NodeError, "unfinished migration"):
            self.new_move(True)
        self.new_move().run()
        self.fail_over(self.tarn)
        self.check_writes(writer, self.tarn)
        self.redis[1].signal(signal.SIGKILL)
        self.redis[1].restart()
        self.fail_over(self.redis, "TAKEOVER")
        for key in "ab":
            self.assertIn("NOREPLICAS", str(ask(owner(self.redis, key), "EVAL", "redis.call('DEL', KEYS[1])", 1, key)))

    def die_at(self, stage: Stage, is_back: bool) -> None:
        """Ends a move as a killed tool would, when the stage has reached one node. The pause runs out."""
        move = self.new_move(is_back)
        side = move.source if stage in (Stage.CLOSED, Stage.MOVED) else move.target
        real = side.set_stage

        def dying(wanted: Stage) -> None:
            if wanted == stage:
                link = side.link(side.nodes[0])
                Fence.read(link).write(link, stage)
                raise SystemExit
            real(wanted)
        with mock.patch.object(side, "set_stage", dying), mock.patch.object(move, "_give_up"), \
                self.assertRaises(SystemExit):
            move.run()
        move.source.ask_primaries("CLIENT", "UNPAUSE")
        if is_back:
            move.copier.end()

    def test_a_second_run_repairs_what_a_killed_run_has_left(self) -> None:
        """In each stage, and in both directions."""
        self.redis, self.tarn = (self.start(program, (0, 8000)) for program in (REDIS_SERVER, TARN_SERVER))
        writer = Writer(self.redis[0], self.tarn[0])
        for stage in (Stage.READY, Stage.CLOSED, Stage.MOVED, Stage.OPEN):
            for is_back in (False, True):
                self.die_at(stage, is_back)
                if stage == Stage.OPEN:
                    writer.write_more()
                self.new_move(is_back).run()
                writer.write_more()
        self.check_writes(writer, self.redis)

    def test_a_wrong_copy_does_not_take_over(self) -> None:
        """Differences, a flush, and a value that Redis cannot have."""
        self.redis, self.tarn = (self.start(program, (0,)) for program in (REDIS_SERVER, TARN_SERVER))
        redis, tarn = self.redis[0], self.tarn[0]
        for words in VALUES:
            ask(tarn, *words)
        faults: List[Any] = [
            (redis, ("HMSET", "hash", "a", 2), "'hash' has a different content"),
            (redis, ("HMSET", "large-hash", 1200, 0), "'large-hash' has a different content"),
            (redis, ("PEXPIREAT", "set", FAR_MS), "'set' has a different expiry"),
            (redis, ("UNLINK", "scores"), "'scores' is missing"), (redis, ("HMSET", "more", 1, 1), "10 keys .* the source has 9"),
            (tarn, ("HEXPIRE", "hash", 999, "FIELDS", 1, "a"), "rejected the hash 'hash'")]
        for node, words, text in faults:
            with self.assertRaisesRegex(NodeError, text):
                self.run_with("copy", functools.partial(tamper if node is redis else ask, node, *words), True)
            self.assertEqual((takes_writes(self.redis), takes_writes(self.tarn)), (False, True))
        ask(tarn, "DEL", "hash")
        with self.assertRaisesRegex(NodeError, "executed FLUSH"):
            self.run_with("copy", lambda: ask(tarn, "FLUSHALL"), True)

    def test_a_write_between_the_pause_and_the_fence_arrives(self) -> None:
        """The pause ends too early."""
        self.redis, self.tarn = (self.start(program, (0,)) for program in (REDIS_SERVER, TARN_SERVER))
        real, late = Side.set_stage, []

        def write_first(side: Side, stage: Stage) -> None:
            if stage == Stage.CLOSED and side.address not in late:
                late.append(side.address)
                side.ask_primaries("CLIENT", "UNPAUSE")
                side.ask_primaries("INCR", "late")
            real(side, stage)
        with mock.patch.object(Side, "set_stage", write_first):
            self.new_move().run()
            self.new_move(True).run()
        self.assertEqual(ask(self.redis[0], "GET", "late"), b"2")

    def test_blocked_clients_of_the_new_cluster_take_nothing_out_of_the_copy(self) -> None:
        """Workers have connected too early, one of them through the standalone port of another node."""
        self.redis = self.start(REDIS_SERVER, (0,))
        self.tarn = self.start(TARN_SERVER, (0,), 1, "cluster-standalone-port {port}\n")
        front = Address("127.0.0.1", int(ask(self.tarn[1], "CONFIG", "GET", "cluster-standalone-port")[1]))

        def block(address: Address, node: Node, key: str) -> None:
            wire = Wire(address, Access())
            self.addCleanup(wire.close)
            wire.send([("BLPOP", key, 0)])
            wait_until("the worker waits", lambda: b"blocked_clients:1" in ask(node, "INFO", "clients"))
        block(address_of(self.tarn[0]), self.tarn[0], "jobs")
        block(front, self.tarn[1], "jobs")
        ask(self.redis[0], "RPUSH", "jobs", 1, 2, 3)
        self.new_move().run()
        ask(self.redis[0], "CONFIG", "SET", "min-replicas-to-write", 0)
        block(address_of(self.redis[0]), self.redis[0], "mails")
        ask(self.tarn[0], "RPUSH", "mails", 1, 2, 3)
        self.new_move(True).run()
        self.assertEqual([ask(self.redis[0], "LLEN", key) for key in ("jobs", "mails")], [3, 3])

    def test_a_switch_that_hangs_opens_the_old_cluster_and_does_not_commit(self) -> None:
        """The last step before the commit hangs until the old cluster has acknowledged a write."""
        self.redis, self.tarn = (self.start(program, (0,)) for program in (REDIS_SERVER, TARN_SERVER))

        def hang() -> None:
            ask(self.redis[0], "CLIENT", "UNPAUSE")
            wait_until("the old cluster opens", lambda: takes_writes(self.redis))
        with mock.patch.object(cluster_move, "CLOSED_PAUSES_MAX", 0.25), self.assertRaisesRegex(NodeError, "within"):
            self.run_with("end", hang)
        self.assertEqual((takes_writes(self.redis), takes_writes(self.tarn)), (True, False))

    def test_busy_keys_are_compared_only_while_the_pause_has_time(self) -> None:
        """25 keys differ until the pause, which has time for one batch."""
        self.redis, self.tarn = (self.start(program, (0,)) for program in (REDIS_SERVER, TARN_SERVER))
        pairs = [f"{{busy}}{number}" for number in range(50)]
        ask(self.redis[0], "MSET", *pairs)
        move = self.new_move()
        comparison = Comparison(move.source, move.target, lambda tick: None, None)
        comparison.compare_serving(lambda: None)
        ask(self.tarn[0], "MSET", *pairs)
        comparison.compare_paused(0, lambda: None)
        self.assertIn("Compared 10 keys: no differences. 15 more", comparison.result_text())

    def test_obstacles_are_named(self) -> None:
        """By CLUSTER FOLLOW, and by the tool."""
        self.redis, self.tarn = self.start(REDIS_SERVER, (0,)), self.start(TARN_SERVER, (0,), 1)
        tarn, place = self.tarn[0], address_of(self.redis[0])
        refusals: List[Any] = [(("a\r\nb", place.port), "host"), ((place.host, 65536), "port"),
                               ((*place, "AUTH", "me"), "syntax"), ((*place, "TLS"), "certificates")]
        for words, text in refusals:
            self.assertIn(text, str(ask(tarn, "CLUSTER", "FOLLOW", *words)))
        self.assertIn("only be used on a primary", str(ask(self.tarn[1], "CLUSTER", "FOLLOW", *place)))
        ask(tarn, "CLUSTER", "FOLLOW", *address_of(self.tarn[1]))
        wait_until("the link fails", lambda: b"the source is a Tarn server" in ask(tarn, "INFO", "replication"))
        self.assertIn("READONLY", str(ask(tarn, "SET", "a", 1)))
        self.assertEqual(ask(tarn, "ROLE")[0], b"master")
        self.assertIn(b"master", ask(tarn, "HELLO"))
        for option, bad, good, text in (("hll-sparse-max-bytes", "9", "3000", "set hll-sparse-max-bytes 3000"),
                                        ("maxmemory", "1", "0", "fit")):
            ask(tarn, "CONFIG", "SET", option, bad)
            with self.assertRaisesRegex(NodeError, text):
                self.new_move().run()
            ask(tarn, "CONFIG", "SET", option, good)
        ask(self.redis[0], "ACL", "SETUSER", "default", "-psync")
        with self.assertRaisesRegex(NodeError, "NOPERM"), mock.patch.object(follow_copier, "DOWN_SECONDS_MAX", 0):
            self.new_move().run()


class ThroughTheFence(unittest.TestCase):
    """The tool's writes to a fenced server."""

    def connect(self, program: str, *options: str) -> Tuple[Wire, Link]:
        """Starts a fenced server. Returns two connections."""
        server = Server(program, ["--min-replicas-to-write", "9", *options])
        self.addCleanup(server.kill)
        wire = Wire(Address("127.0.0.1", server.port), Access())
        self.addCleanup(wire.close)
        return wire, Link(wire.address, Access())

    def write_slowly(self, program: str, threads: str) -> None:
        """Sends a pipeline in parts. Another client tries to write behind each part."""
        wire, other = self.connect(program, "--io-threads", threads)
        real = wire.connection.socket

        def trickle(request: bytes) -> None:
            for at in range(0, len(request), 100):
                real.sendall(request[at:at + 100])
                other.ask_each([("INCR", "stray")])
        slow = mock.Mock(sendall=lambda request: senders.submit(trickle, request))
        with ThreadPoolExecutor(1) as senders, mock.patch.object(wire.connection, "socket", slow):
            replies = write_through(wire, Link(wire.address, Access()), [("INCR", "own")] * 300)
        self.assertEqual(replies, list(range(1, 301)))
        self.assertIsNone(other.ask("GET", "stray"))
        self.assertIn("NOREPLICAS", str(other.ask_each([("INCR", "stray")])))

    def test_other_clients_stay_fenced_on_a_slow_network(self) -> None:
        """With each kind of server."""
        for program in [REDIS_SERVER, *LATER_SERVERS]:
            for threads in "12":
                with self.subTest(program, threads=threads):
                    self.write_slowly(program, threads)

    def test_a_write_inside_the_pipeline_is_detected(self) -> None:
        """As at a server that lets its clients take turns."""
        def in_turns(wire: Wire, other: Link, commands: List[Any]) -> List[Any]:
            replies = wire.ask_each(commands[:2])
            other.ask("INCR", "stray")
            return replies + wire.ask_each(commands[2:])
        for program in [REDIS_SERVER, *LATER_SERVERS]:
            with mock.patch.object(fence, "_ask_at_once", in_turns), self.assertRaisesRegex(NodeError, "another client"):
                write_through(*self.connect(program), [("INCR", "own")])

    def test_a_value_that_is_too_long_leaves_the_fence_in_place(self) -> None:
        """Redis would close the connection before the end of the pipeline."""
        wire, link = self.connect(REDIS_SERVER, "--proto-max-bulk-len", "1mb")
        with self.assertRaises(NodeError) as caught:
            write_through(wire, link, [("SET", "long", bytes(2_000_000))])
        self.assertIn("NOREPLICAS", str(link.ask_each([("INCR", "stray")])))
        self.assertIn("proto-max-bulk-len", str(caught.exception))


class Secured(WithCertificates):
    """Clusters of one node with TLS and different users."""

    def start(self, program: str, user: str) -> Link:
        """Starts a cluster, and returns a link of its only user."""
        port = port_pick()
        server = Server(program, [*self.server_options, "--tls-port", str(port), "--tls-cluster", "yes",
                                  "--cluster-enabled", "yes", "--repl-diskless-sync-delay", "0", "--masterauth", "own"])
        self.addCleanup(server.kill)
        Link(Address("127.0.0.1", server.port), Access()).ask_in_turn([
            ("CLUSTER", "ADDSLOTSRANGE", 0, 16383), ("CONFIG", "SET", "slowlog-log-slower-than", 0, "slowlog-max-len", 9999),
            ("ACL", "SETUSER", user, "on", f">{user}-password", "~*", "&*", "+@all"), ("ACL", "SETUSER", "default", "off")])
        link = Link(Address("127.0.0.1", port), Access(user, f"{user}-password", self.tls))
        wait_until("the cluster serves", lambda: "cluster_state:ok" in link.text("CLUSTER", "INFO"))
        return link

    def test_each_cluster_keeps_its_own_login(self) -> None:
        """The password of Redis stays out of Tarn's options and its slow log."""
        redis, tarn = self.start(REDIS_SERVER, "admin"), self.start(TARN_SERVER, "owner")
        words = [*redis.address, "--tarn", tarn.address, "--user", "admin", "--tarn-user", "owner", "--yes",
                 "--pause", PAUSE_MS, *self.tool_options]
        redis.ask("INCR", "count")
        with mock.patch.dict(os.environ, TARN_AUTH="owner-password"):
            self.assertIn("cannot rewrite their config files", self.run_tool("move-from-redis", *words))
            self.assertEqual(tarn.ask("INCR", "count"), 2)
            self.assertEqual(tarn.ask("CONFIG", "GET", "masterauth")[1], b"own")
            self.assertNotIn("admin-password", tarn.text("SLOWLOG", "GET", -1))
            self.assertIn("Compared 0 keys", self.run_tool("move-from-redis", *words, "--back", "--sample", 0))
        redis.close()
        self.assertEqual(redis.ask("INCR", "count"), 3)
