"""utils/move-from-redis between a single redis-server, with or without Sentinels, and a running one-shard cluster."""

import contextlib
import os
import shutil
import signal
import subprocess
import tempfile
import threading
import time
import unittest
from typing import Any, Callable, Dict, List, Optional, Sequence
from unittest import mock

from cluster_move_test import FAR_MS, PAUSE_MS, VALUES, TwoClusters, address_of, ask
from cluster_test import LATER_SERVERS, TARN_SERVER, TOP
from compat.cluster import FUNCTION, Node, wait_until
from compat.server import REDIS_SERVER, Server, die_with_parent, port_pick
from sentinel_move_test import NAME, answers, named_port
from tarn_cluster.connection.link import Access, Address, DatabaseLink, Link, NodeError
from tarn_cluster.connection.wire import Wire
from tarn_cluster.model.fence import Fence, Stage
from tarn_cluster.model.node import are_all_online, database_keys, parse_info
from tarn_cluster.move_from_redis import main as move_from_redis, replica_copier
from tarn_cluster.move_from_redis.sentinel_move import Sentinel
from tarn_cluster.move_from_redis.shard_move import ShardMove
from tarn_cluster.move_from_redis.shard_side import ShardSide
from tarn_cluster.subcommands.backup import backup_config
from tls_test import WithCertificates

REDIS_OPTIONS = ("--repl-diskless-sync-delay", "0", "--repl-diskless-sync", "no")
# Commands that a cluster client could not send. STREAM_RESULT has the keys that they leave in each database.
STREAM: List[Sequence[Any]] = [
    ("SET", "flushed", 1), ("FLUSHALL",), ("MSET", "a", 1, "b", 2, "c", 3), ("RENAME", "a", "d"), ("MOVE", "b", 2),
    ("RPUSH", "names", "d"), ("SORT", "names", "BY", "nosort", "GET", "*", "STORE", "sorted"), ("DEL", "names"),
    ("RENAME", "sorted", "d"), ("MULTI",), ("INCR", "c"), ("SELECT", 5), ("MSET", "e", 5, "f", 6), ("EXEC",),
    ("COPY", "e", "g", "DB", 15),
    ("EVAL", "redis.call('INCR', 'e') redis.call('SELECT', 7) redis.call('SET', 'h', 1)", 0), ("SWAPDB", 0, 5),
    ("SELECT", 7), ("FLUSHDB",), ("FUNCTION", "LOAD", "REPLACE", FUNCTION)]
STREAM_RESULT = {0: {b"e": b"6", b"f": b"6"}, 2: {b"b": b"2"}, 5: {b"c": b"4", b"d": [b"1"]}, 15: {b"g": b"5"}}


def at(port: int, database: int = 0) -> Link:
    """Returns a new connection to a local server."""
    return DatabaseLink(Address("127.0.0.1", port), Access(), database)


def info(port: int) -> Dict[str, str]:
    """Returns a server's INFO."""
    return parse_info(at(port).text("INFO"))


def standalone(node: Node) -> int:
    """Returns a node's standalone port."""
    return int(ask(node, "CONFIG", "GET", "cluster-standalone-port")[1])


def contents(port: int) -> Dict[int, Dict[bytes, Any]]:
    """Returns the strings and lists of all databases."""
    def value(link: Link, key: bytes) -> Any:
        return link.ask("LRANGE", key, 0, -1) if link.ask("TYPE", key) == b"list" else link.ask("GET", key)
    links = {number: at(port, number) for number in database_keys(info(port))}
    return {number: {key: value(link, key) for key in link.ask("KEYS", "*")} for number, link in links.items()}


class Writer(threading.Thread):
    """Appends each number to two lists in different slots and databases, atomically. After an error, it reconnects to
    the port that `choose` returns."""

    def __init__(self, choose: Callable[[], int]) -> None:
        super().__init__(daemon=True)
        self.choose = choose
        self.acknowledged: List[int] = []
        self.gap_seconds_max = 0.0      # between two acknowledged writes, for the benchmark
        self.is_ending = False
        self.start()
        self.write_more()

    def run(self) -> None:
        link: Optional[Link] = None
        number, last = 0, time.monotonic()
        while not self.is_ending:
            number += 1
            try:
                link = link or at(self.choose())
                link.ask_together([("SELECT", 0), ("RPUSH", "left", number), ("SELECT", 3), ("RPUSH", "right", number)])
                self.acknowledged.append(number)
                self.gap_seconds_max, last = max(self.gap_seconds_max, time.monotonic() - last), time.monotonic()
            except NodeError:
                link = None
            time.sleep(0.01)

    def write_more(self) -> None:
        """Waits for more acknowledged writes."""
        count = len(self.acknowledged)
        wait_until("writes are acknowledged", lambda: len(self.acknowledged) > count + 3)


class Setup(unittest.TestCase):
    """A redis-server, optionally with a replica and Sentinels, and a Tarn cluster."""

    redis: int
    replica: int
    tarn: List[Node]
    sentinels: Sequence[int] = ()

    def start_redis(self, *options: str, program: str = REDIS_SERVER) -> int:
        """Starts a redis-server, and returns its port."""
        server = Server(program, [*REDIS_OPTIONS, *options])
        self.addCleanup(server.kill)
        return int(server.port)

    def start(self, nodes: int = 3, program: str = REDIS_SERVER, firsts: Sequence[int] = (0,), options: str = "") -> None:
        """Starts Redis, and a cluster with a shard for the slots from each of `firsts` on."""
        self.redis = self.start_redis(program=program)
        starter = TwoClusters()
        self.addCleanup(starter.doCleanups)
        self.tarn = starter.start(TARN_SERVER, firsts, nodes - len(firsts), "cluster-standalone-port {port}\nworkers 2\n"
                                  + options + ("write-quorum 2\n" if nodes == 3 else ""))
        for node in self.tarn[2:]:
            node.ask("CLUSTER", "REPLICATE", self.tarn[0].id)
        starter.settle(self.tarn)
        wait_until("the replicas are in sync", lambda: are_all_online(ask(self.tarn[0], "CLUSTER", "SHARDS")))

    def start_sentinels(self, count: int, program: str = REDIS_SERVER) -> None:
        """Adds a replica and Sentinels."""
        self.replica = self.start_redis("--replicaof", "127.0.0.1", str(self.redis), program=program)
        wait_until("the replica is in sync", lambda: info(self.replica)["master_link_status"] == "up")
        self.sentinels = [port_pick() for _ in range(count)]
        for port in self.sentinels:
            self.start_sentinel(program, f"port {port}\nsentinel monitor {NAME} 127.0.0.1 {self.redis} {count // 2 + 1}\n")
        wait_until("the Sentinels answer", lambda: all(answers(at(port)) for port in self.sentinels))
        for port in self.sentinels:
            at(port).ask_each([("SENTINEL", "DEBUG", "INFO-PERIOD", 200, "PUBLISH-PERIOD", 500)])
        wait_until("the Sentinels know the group",
                   lambda: all(f"slaves=1,sentinels={count}" in info(port)["master0"] for port in self.sentinels))

    def start_sentinel(self, program: str, config: str, *options: str) -> None:
        """Starts a Sentinel that ends with the test."""
        folder = tempfile.mkdtemp(prefix="tarn-sentinel-")
        self.addCleanup(shutil.rmtree, folder)
        path = os.path.join(folder, "sentinel.conf")
        with open(path, "w", encoding="ascii") as file:
            file.write(f"bind 127.0.0.1\n{config}")
        # pylint: disable-next=consider-using-with,subprocess-popen-preexec-fn
        process = subprocess.Popen([program, path, "--sentinel", *options], stdout=subprocess.DEVNULL,
                                   preexec_fn=die_with_parent)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)

    def words(self, *more: str) -> List[str]:
        """Returns the tool's arguments. --tarn names the standalone port of the last node."""
        source = [str(self.sentinels[0]), "--sentinel", NAME] if self.sentinels else [str(self.redis)]
        return ["127.0.0.1", *source, "--tarn", str(standalone(self.tarn[-1])), "--yes", "--pause", str(PAUSE_MS), *more]

    def tool(self, *more: str) -> str:
        """Runs the tool, which must succeed, and returns its output."""
        done = subprocess.run([os.path.join(TOP, "utils", "move-from-redis"), *self.words(*more)], check=False, text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.assertEqual(done.returncode, 0, done.stdout)
        return done.stdout

    def new_move(self, *more: str) -> ShardMove:
        """Returns a checked migration in this process, into which a test can inject faults."""
        move = move_from_redis.new_move(move_from_redis.new_parser().parse_args(self.words(*more)))
        assert isinstance(move, ShardMove)
        move.say = lambda text: None
        move.check()
        return move

    def run_with(self, step: str, fault: Callable[[], object], *more: str) -> None:
        """Runs a migration with a fault after the first call of a step of its copier."""
        move = self.new_move(*more)
        real, faults = getattr(move.copier, step), [fault]

        def faulty(*arguments: Any) -> None:
            real(*arguments)
            if faults:
                faults.pop()()
        with mock.patch.object(move.copier, step, faulty):
            move.run()

    def new_writer(self) -> Writer:
        """Starts a client that asks the last Sentinel, or else uses Redis whenever it has no fence."""
        entry = standalone(self.tarn[-1])

        def choose() -> int:
            if self.sentinels:
                return named_port(at(self.sentinels[-1]))
            return self.redis if Fence.read(at(self.redis)).stage in (Stage.OPEN, Stage.CLOSED) else entry
        writer = Writer(choose)
        self.addCleanup(setattr, writer, "is_ending", True)
        return writer

    def check_writes(self, writer: Writer, port: int) -> None:
        """Stops the writer. Both lists must have each acknowledged write once and in order."""
        writer.write_more()
        writer.is_ending = True
        writer.join()
        found, wanted = at(port).ask("LRANGE", "left", 0, -1), set(writer.acknowledged)
        self.assertEqual(at(port, 3).ask("LRANGE", "right", 0, -1), found)
        self.assertEqual([int(text) for text in found if int(text) in wanted], writer.acknowledged)

    def wait_for_redis(self) -> None:
        """Waits until the old servers replicate from Tarn."""
        def is_in_sync() -> bool:
            old = info(self.redis)
            new = info(self.replica) if self.sentinels else old
            return old["master_link_status"] == new["master_link_status"] == "up" and (
                old["master_replid"] == new["master_replid"])
        wait_until("Redis replicates from Tarn", is_in_sync)

    def fail_over(self) -> None:
        """Promotes a Tarn replica."""
        replica = next(node for node in self.tarn if ask(node, "ROLE")[0] == b"slave")
        self.assertEqual(ask(replica, "CLUSTER", "FAILOVER"), b"OK")
        wait_until("the replica is a primary", lambda: ask(replica, "ROLE")[0] == b"master")
        TwoClusters.settle(self.tarn)


class Single(Setup):
    """Without Sentinels."""

    def over_and_back(self, program: str) -> None:
        """Migrates in both directions under a writer, with a failover in between."""
        self.start(program=program)
        at(self.redis, 9).ask_in_turn([*VALUES, ("FUNCTION", "LOAD", FUNCTION), ("ACL", "SETUSER", "app")])
        writer, entry = self.new_writer(), standalone(self.tarn[1])
        output = self.tool()
        for text in ("missing on nodes of the new cluster: app", "Compared 12 keys: no differences", f":{entry}"):
            self.assertIn(text, output)
        self.assertEqual([database_keys(info(node.port)) for node in self.tarn], [{0: 1, 3: 1, 9: 10}] * 3)
        self.wait_for_redis()
        self.assertIn("READONLY", str(at(self.redis).ask_each([("SET", "late", 1)])))
        self.assertIn("copies NOTHING", self.tool())
        self.fail_over()
        writer.write_more()
        self.wait_for_redis()
        self.assertIn("Compared 12 keys: no differences", self.tool("--back"))
        self.check_writes(writer, self.redis)
        self.assertIn("NOREPLICAS", str(at(entry).ask_each([("SET", "late", 1)])))
        self.assertEqual(at(self.redis, 9).ask_each([("FCALL", "answer", 0), ("PEXPIRETIME", "text")]), [42, FAR_MS])

    def test_no_acknowledged_write_is_lost(self) -> None:
        """With Debian's redis-server, and each of LATER_SERVERS."""
        for program in [REDIS_SERVER, *LATER_SERVERS]:
            with self.subTest(program):
                self.over_and_back(program)
            self.doCleanups()

    def test_commands_across_slots_and_databases_are_replicated(self) -> None:
        """They run after the full sync, in both directions. A promoted replica has their result, too."""
        self.start(2)
        entry = standalone(self.tarn[0])
        self.run_with("copy", lambda: at(self.redis).ask_in_turn(STREAM), "--end")
        self.assertFalse(answers(at(self.redis)))
        self.fail_over()
        self.assertEqual(contents(entry), STREAM_RESULT)
        self.assertIn("answers", at(entry).text("FUNCTION", "LIST"))
        wait_until("the cluster knows its databases", lambda: info(self.tarn[1].port)["tarn_cluster_is_anchored"] == "1")
        self.redis = self.start_redis("--appendonly", "yes")
        self.run_with("copy", lambda: at(entry).ask_in_turn(STREAM), "--back")
        self.assertEqual(contents(self.redis), STREAM_RESULT)

    def test_a_failover_or_an_interrupt_leaves_the_source_in_service(self) -> None:
        """The next run succeeds."""
        self.start()
        writer = self.new_writer()
        self.addCleanup(signal.signal, signal.SIGINT, signal.signal(signal.SIGINT, signal.default_int_handler))
        for way, step in (((), "confirm"), (("--back",), "copy")):
            with self.assertRaisesRegex(NodeError, "failover"):
                self.run_with(step, self.fail_over, *way)
            writer.write_more()
            with self.assertRaises(KeyboardInterrupt):
                self.run_with("copy", lambda: signal.raise_signal(signal.SIGINT), *way)
            writer.write_more()
            self.new_move(*way).run()
        self.check_writes(writer, self.redis)

    def follow_advice(self, reason: str, *more: str) -> None:
        """Expects a refusal, and runs the commands that it suggests."""
        with self.assertRaisesRegex(NodeError, reason) as caught:
            self.new_move(*more)
        for command in str(caught.exception).splitlines()[1:]:
            with tempfile.TemporaryDirectory() as directory:
                subprocess.run(command, shell=True, check=True, input=b"y\n", stdout=subprocess.DEVNULL, cwd=directory,
                               env={**os.environ, "PATH": f"{TOP}/utils:{os.environ['PATH']}"})

    def test_shared_configuration_never_lifts_the_fence(self) -> None:
        """The cluster also has automatic rebalancing, as in the Helm chart."""
        self.start(1, options="cluster-shared-config yes\ncluster-rebalance auto\n")
        entry = standalone(self.tarn[0])
        at(entry).ask("CONFIG", "SET", "min-replicas-max-lag", 0)

        def change_another_option() -> None:
            at(entry).ask("CONFIG", "SET", "timeout", 999)
            self.assertIn("NOREPLICAS", str(ask(self.tarn[0], "SET", "early", 1)))
        self.run_with("end", change_another_option)
        self.assertEqual(Fence.read(at(entry)), (Stage.OPEN, 0, 0))
        self.follow_advice("cluster override", "--back")
        self.new_move("--back").run()
        self.tarn[0].signal(signal.SIGKILL)
        self.tarn[0].restart()
        wait_until("the node rejects writes", lambda: "NOREPLICAS" in str(ask(self.tarn[0], "SET", "late", 1)))

    def test_an_override_keeps_the_fence_without_a_writable_file(self) -> None:
        """Backups omit it, and the next migration into the cluster removes it."""
        self.start(1, options="cluster-shared-config yes\nmin-replicas-max-lag 77\n")
        node = self.tarn[0]
        ask(node, "SET", "key", 1)
        self.enterContext(mock.patch("tarn_cluster.move_from_redis.server_move.Server.keep_role", return_value=False))
        self.new_move("--back").run()
        node.signal(signal.SIGKILL)
        node.restart()
        wait_until("the node rejects writes", lambda: "NOREPLICAS" in str(ask(node, "SET", "late", 1)))
        repeated = self.new_move("--back")
        repeated.run()
        self.assertEqual(backup_config.read_config(repeated.tarn.cluster).option_overrides, {})
        self.new_move().run()
        self.assertEqual((ask(node, "CONFIG", "OVERRIDES"), Fence.read(at(node.port))), ([], (Stage.OPEN, 0, 77)))
        self.assertEqual(ask(node, "INCR", "key"), 2)

    def test_the_advice_for_an_unfit_target_works(self) -> None:
        """The target has two shards and a key."""
        self.start(2, firsts=(0, 8000))
        at(standalone(self.tarn[0]), 4).ask("SET", "own", 1)
        at(self.redis).ask("SET", "key", 1)
        for reason in ("has 2 shards", "contains 1 key.* with 1 key.*current data.*\n.* backup .* && .*FLUSHALL"):
            self.follow_advice(reason)
            wait_until("the empty node is a replica", lambda: any(ask(node, "ROLE")[0] == b"slave" for node in self.tarn))
            TwoClusters.settle(self.tarn)
        with self.assertRaisesRegex(NodeError, "server .* contains 1 key.* with 0 keys") as caught:
            self.new_move("--back")
        self.assertNotIn("FLUSHALL", str(caught.exception))
        self.new_move().run()
        self.assertEqual(contents(standalone(self.tarn[0])), {0: {b"key": b"1"}})

    def test_a_loading_server_is_awaited(self) -> None:
        """The wait has a time limit."""
        self.start(1)
        self.redis = self.start_redis("--enable-debug-command", "yes", "--key-load-delay", "10000",
                                      "--loading-process-events-interval-bytes", "1024")
        at(self.redis).ask_in_turn([("SET", number, os.urandom(1024)) for number in range(6000)])
        threading.Thread(target=at(self.redis).ask, args=("DEBUG", "RELOAD"), daemon=True).start()
        wait_until("Redis is loading", lambda: info(self.redis)["loading"] == "1")
        with mock.patch.object(move_from_redis, "LOADING_SECONDS_MAX", 0), self.assertRaisesRegex(NodeError, "is loading"):
            self.new_move()
        with mock.patch.object(move_from_redis, "time") as clock:
            clock.monotonic.return_value = 0
            clock.sleep.side_effect = lambda _: at(self.redis).ask("CONFIG", "SET", "key-load-delay", 0)
            self.assertEqual(self.new_move().redis.primary.info["loading"], "0")

    def test_data_that_the_target_cannot_hold_stops_the_migration(self) -> None:
        """Tarn lacks a database. Redis 7.0 lacks hash field TTLs, both in the stream and in an RDB file."""
        self.start(1)
        self.redis = self.start_redis("--databases", "20")
        at(self.redis, 17).ask("SET", "key", 1)
        with self.assertRaisesRegex(NodeError, "with databases 18"):
            self.new_move()
        at(self.redis).ask("FLUSHALL")
        ask(self.tarn[0], "HSET", "hash", "a", 1)
        with self.assertRaisesRegex(NodeError, "rejected a replicated command"):
            self.run_with("copy", lambda: ask(self.tarn[0], "HEXPIRE", "hash", 999, "FIELDS", 1, "a"), "--back")
        with self.assertRaisesRegex(NodeError, "full sync"), mock.patch.object(replica_copier, "FULL_SYNCS_MAX", 1):
            self.new_move("--back").run()
        self.assertEqual(ask(self.tarn[0], "HSET", "hash", "b", 1), 1)


class WithSentinels(Setup):
    """The client knows only the Redis Sentinels."""

    def test_clients_follow_in_both_directions(self) -> None:
        """The Sentinels announce the switch, and cannot promote an old server afterward."""
        self.start()
        self.start_sentinels(3)
        writer, entry = self.new_writer(), standalone(self.tarn[0])
        with mock.patch.object(self, "sentinels", ()), self.assertRaisesRegex(NodeError, "with --sentinel NAME"):
            self.new_move()
        with contextlib.closing(Wire(at(self.sentinels[1]).address, Access())) as events:
            events.ask("SUBSCRIBE", "+switch-master")
            self.assertIn(f"now direct clients to 127.0.0.1:{entry}", self.tool())
            self.assertEqual(events.receive(1)[0][2].decode(), f"{NAME} 127.0.0.1 {self.redis} 127.0.0.1 {entry}")
        writer.write_more()
        for port in self.sentinels:
            self.assertEqual(named_port(at(port)), entry)
            self.assertFalse({self.redis, self.replica} & {int(row["port"]) for row in Sentinel(at(port), NAME).replicas()})
        self.wait_for_redis()
        with mock.patch.object(ShardSide, "external_replicas", return_value=[Address("127.0.0.1", port_pick())]), \
                self.assertRaisesRegex(NodeError, "does not answer.*--redis HOST:PORT"):
            self.new_move("--back")
        self.tool("--back")
        self.check_writes(writer, self.redis)
        wait_until("the group is as before", lambda: all(
            info(port)["master0"].endswith(f":{self.redis},slaves=1,sentinels=3") for port in self.sentinels))
        self.assertEqual(Fence.read(at(self.replica)).stage, Stage.OPEN)

    def test_a_sentinel_failover_never_promotes_tarn_or_bypasses_the_fence(self) -> None:
        """It happens just before the commit. The next run migrates the new primary."""
        self.start(1)
        self.start_sentinels(1)
        sentinel = Sentinel(at(self.sentinels[0]), NAME)

        def fail_over() -> None:
            at(self.redis).ask("CLIENT", "UNPAUSE")
            wait_until("the Sentinel sees the import", lambda: len(sentinel.replicas()) == 2)
            self.assertEqual({int(row["port"]) for row in sentinel.replicas()}, {0, self.replica})
            wait_until("the failover begins", lambda: sentinel.link.ask_each([("SENTINEL", "FAILOVER", NAME)]) == [b"OK"])
            wait_until("the replica is promoted", lambda: sentinel.named().port == self.replica)
            self.assertIn("NOREPLICAS", str(at(self.replica).ask_each([("SET", "key", 1)])))
        with self.assertRaisesRegex(NodeError, "failover"):
            self.run_with("confirm", fail_over, "--pause", "60000")
        self.assertEqual(at(self.replica).ask("SET", "key", 1), b"OK")
        # Otherwise, the Sentinel would wait for the import until down-after-milliseconds have passed.
        sentinel.link.ask("SENTINEL", "SET", NAME, "failover-timeout", 1)
        wait_until("the failover ends", lambda: sentinel.primary()["port"] == str(self.replica))
        wait_until("the old primary is a replica", lambda: at(self.replica).ask("ROLE")[2])
        writer = self.new_writer()
        self.new_move().run()
        self.assertEqual(ask(self.tarn[0], "GET", "key"), b"1")
        self.check_writes(writer, standalone(self.tarn[0]))

    def test_a_second_run_repairs_what_a_killed_run_has_left(self) -> None:
        """The tool dies before the commit, after it, and after it has redirected the Sentinels."""
        self.start(1)
        self.start_sentinels(1)
        # After four such periods, the Sentinel would demote the old primary and close the next run's connections.
        at(self.sentinels[0]).ask("SENTINEL", "DEBUG", "PUBLISH-PERIOD", 60000)
        writer = self.new_writer()
        for way in ((), ("--back",)):
            words = (*way, "--redis", str(self.redis))
            for step in ("_commit", "_open_target", "_retire"):
                move = self.new_move(*words)
                with mock.patch.object(move, step, side_effect=SystemExit), mock.patch.object(move, "_give_up"), \
                        self.assertRaises(SystemExit):
                    move.run()
                move.source.ask_primaries("CLIENT", "UNPAUSE")
            self.new_move(*words).run()
            writer.write_more()
            if not way:
                self.wait_for_redis()
        self.check_writes(writer, self.redis)

    def test_a_primary_that_dies_at_the_commit_loses_no_write(self) -> None:
        """The Sentinels send their clients to a surviving node."""
        self.start()
        self.start_sentinels(1)
        writer = self.new_writer()
        for node in self.tarn:
            ask(node, "CONFIG", "SET", "cluster-node-timeout", 2000)
        with self.assertRaisesRegex(NodeError, f"{address_of(self.tarn[0])} does not answer"):
            self.run_with("end", self.tarn[0].server.kill)
        self.check_writes(writer, standalone(self.tarn[1]))


class Secured(Setup, WithCertificates):
    """Redis, its Sentinel and Tarn use TLS and different passwords."""

    def test_each_side_keeps_its_own_login(self) -> None:
        """The migration is refused until Tarn has the Sentinel's user."""
        redis, node, entry, sentinel = (port_pick() for _ in range(4))
        watcher = ("ACL", "SETUSER", "watcher", "on", ">watching", "&*", "+@all")
        at(self.start_redis(*self.server_options, "--tls-port", str(redis))).ask_in_turn(
            [watcher, ("INCR", "count"), ("CONFIG", "SET", "requirepass", "admin-password")])
        server = Server(TARN_SERVER, [*self.server_options, "--tls-port", str(node), "--cluster-enabled", "yes",
                                      "--cluster-standalone-tls-port", str(entry)])
        self.addCleanup(server.kill)
        at(server.port).ask_in_turn([("CLUSTER", "ADDSLOTSRANGE", 0, 16383), ("ACL", "SETUSER", "owner", "on", ">own", "~*",
                                                                              "+@all"), ("ACL", "SETUSER", "default", "off")])
        self.start_sentinel(REDIS_SERVER, f"port 0\ntls-port {sentinel}\ntls-replication yes\nrequirepass guard\n"
                            f"sentinel monitor {NAME} 127.0.0.1 {redis} 1\nsentinel auth-user {NAME} watcher\n"
                            f"sentinel auth-pass {NAME} watching\n", *self.server_options)

        def login(port: int, user: str, password: str) -> Link:
            return Link(Address("127.0.0.1", port), Access(user, password, self.tls))
        wait_until("the Sentinel connects", lambda: "sentinel-" in login(redis, "", "admin-password").text("CLIENT", "LIST"))
        words = ["move-from-redis", "127.0.0.1", str(sentinel), "--sentinel", NAME, "--tarn", str(entry), "--tarn-user",
                 "owner", "--yes", "--pause", str(PAUSE_MS), *self.tool_options]
        with mock.patch.dict(os.environ, TARN_AUTH="own", SENTINEL_AUTH="guard"):
            self.assertIn("log in as the user 'watcher'", self.run_tool(*words, status=69))
            login(node, "owner", "own").ask(*watcher)
            self.run_tool(*words)
            self.assertEqual(login(named_port(login(sentinel, "", "guard")), "owner", "own").ask("INCR", "count"), 2)
            wait_until("the Sentinel logs in", lambda: "user=watcher" in login(node, "owner", "own").text("CLIENT", "LIST"))
            self.run_tool(*words, "--back", "--redis", redis)
        self.assertEqual([login(redis, "", "admin-password").ask("CONFIG", "GET", name)[1]
                          for name in ("masteruser", "masterauth")], [b"", b"admin-password"])
        self.assertEqual(login(named_port(login(sentinel, "", "guard")), "", "admin-password").ask("INCR", "count"), 3)
