"""`tarn-log diverged replay` restores each saved write, or names it and fails."""

import os
import re
import shlex
from contextlib import closing
from typing import Any, Dict, List, Tuple

import advice
import family_test
import site_scenarios
import undo_test
from advice import Machine, eventually
from compat.server import port_pick
from tarn_cluster.connection.link import Access, Address, Link

INCOMPLETE, UNAVAILABLE = os.EX_DATAERR, os.EX_UNAVAILABLE
HOUR = 3600
SLOT = 3300  # of {b}
BASE = """RPUSH list a b; HSET hash a 1; SADD set a; ZADD sorted 1 a; SET text a; XADD stream 1-1 a 1; SET gone 1;
    XGROUP CREATE stream group 0; JSON.SET doc $ [1]; BF.ADD bloom a; RPUSH {r}old a; SET moved 1"""
LOST = """RPUSH list c; LPOP list; HSET hash b 2 c 3; HEXPIRE hash 9000 FIELDS 1 a; HSET hash d 4; SADD set b; DEL gone;
    ZADD sorted 2 b; APPEND text b; XADD stream 2-1 b 2; XREADGROUP GROUP group one STREAMS stream >; XACK stream group 1-1;
    EXPIRE doc 9000; JSON.SET doc $ [2]; JSON.ARRAPPEND doc $ 3; BF.ADD bloom b; PFADD unique a b; EXPIRE {r}old 9000;
    RENAME {r}old {r}new; RPUSH {r}old b; SET counter 1 EX 9000; INCR counter"""
READERS = {b"hash": ("HGETALL {}", "HPEXPIRETIME {} FIELDS 2 a b"), b"stream": ("XRANGE {} - +", "XPENDING {} group")}


def write(link: Link, commands: str) -> None:
    link.ask_in_turn([shlex.split(command) for command in commands.split(";")])


def library(name: str, result: int = 1) -> str:
    return f"FUNCTION LOAD REPLACE '#!lua name={name}\nredis.register_function(\"{name}\", function() return {result} end)'"


def contents(link: Link) -> Dict[Tuple[int, bytes], Any]:
    """Returns the values and expiration times in databases 0 to 2, except those of the filler keys."""
    found = {}
    for database in (2, 1, 0):
        link.ask("SELECT", database)
        for key in link.ask("KEYS", "[^k]*"):
            commands = ("PEXPIRETIME {}", *READERS.get(link.ask("TYPE", key), ("DUMP {}",)))
            found[database, key] = link.ask_each([command.format(key.decode()).split() for command in commands])
    return found


def replay(directory: object, address: Address, *options: str, status: int = 0) -> str:
    done = family_test.run(f"{family_test.BUILT}/tarn-log", "diverged", "replay", directory, *address, "--write", *options)
    causes = re.sub("(?m)^(slot=|.* goes: |.* stopped early ).*\n", "", done.stdout)
    assert done.returncode == status, f"{done.returncode}\n{causes[-4000:]}"
    return done.stdout


def unrestored(output: str) -> List[str]:
    return re.findall(r'key="(.*)".*NOT RESTORED', output)


class Pair(undo_test.Tools):
    """A primary writes on after its replica was promoted."""

    def setUp(self) -> None:
        super().setUp()
        self.old, self.new = (self.start("--enable-debug-command", "yes") for _ in range(2))

    def diverge(self, shared: str, lost: str) -> None:
        write(self.old, shared)
        self.new.ask("REPLICAOF", *self.old.address)
        eventually(lambda: self.new.info("master_link_status") == "up")
        self.new.ask("REPLICAOF", "NO", "ONE")
        write(self.old, lost)
        self.old.ask("REPLICAOF", *self.new.address)
        eventually(lambda: self.old.info("tarn_divergences") == "1")

    def replay(self, *options: str, status: int = 0) -> str:
        return replay(self.old.server.directory, self.new.address, *options, status=status)

    def test_an_expiration_time_that_has_passed_neither_loses_nor_revives_a_key(self) -> None:
        self.diverge("PING", """MULTI; SET kept 1 PX 1; PERSIST kept; HSET hash a 1; HPEXPIRE hash 1 FIELDS 1 a;
            HPERSIST hash FIELDS 1 a; RPUSH list a; PEXPIRE list 1; LPOP list; RPUSH list b; SET counter 1 PX 500;
            INCR counter; EXEC""")
        due_ms = self.new.now_ms() + 500
        eventually(lambda: self.new.now_ms() > due_ms)
        self.replay()
        self.assertEqual([self.new.ask("TTL", key) for key in ("kept", "hash", "list", "counter")], [-1, -1, -1, -2])
        self.assertEqual(self.new.ask("HTTL", "hash", "FIELDS", 1, "a"), [-1])

    def test_libraries_are_restored_and_flushes_and_swaps_are_named(self) -> None:
        self.diverge(f"{library('deleted')}; SELECT 3; SET flushed 1", f"""FLUSHDB; FUNCTION DELETE deleted; {library('lost')};
            {library('both')}; SWAPDB 1 2; SELECT 1; SET swapped 1; SELECT 0; SET plain 1""")
        write(self.new, library("both", 2))
        output = self.replay(status=INCOMPLETE)
        self.assertEqual(unrestored(output), ["swapped"])
        self.assertRegex(output, "database=3 was flushed.*\nSWAPDB 1 2 is not replayed")
        self.assertEqual(self.new.ask_each([("FCALL", "lost", 0), ("FCALL", "both", 0), ("GET", "plain")]), [1, 2, b"1"])
        self.assertEqual(len(self.new.ask("FUNCTION", "LIST")), 2)

    def test_refused_keys_are_named_and_a_later_replay_restores_them(self) -> None:
        self.diverge("PING", f"DEBUG POPULATE 100; RPUSH secret a; SETRANGE large 2000000 x; {library('lost')}")
        write(self.new, "CONFIG SET maxmemory 1 maxmemory-policy noeviction")
        output = self.replay(status=UNAVAILABLE)
        self.assertIn("OOM", output)
        self.assertEqual(len(unrestored(output)), 102)
        write(self.new, "CONFIG SET maxmemory 0 proto-max-bulk-len 1mb; ACL SETUSER limited on nopass ~key:* ~large +@all -multi")
        self.replay("--user", "limited", status=UNAVAILABLE)
        self.assertEqual(self.new.ask("DBSIZE"), 0)
        write(self.new, "ACL SETUSER limited +multi")
        self.assertEqual(unrestored(self.replay("--user", "limited", status=UNAVAILABLE)), ["large", "secret"])
        write(self.new, "CONFIG SET proto-max-bulk-len 8mb")
        self.assertIn("2 keys restored, 100 skipped", self.replay())
        self.assertEqual(self.new.ask("DBSIZE"), 102)


class Sites(site_scenarios.SiteScenarios):
    """A home site with two shards writes on without its standby site, which is then promoted."""

    def start(self, *config: str, port: int = 0) -> Machine:
        return super().start(*config, f"cluster-standalone-port {port_pick()}", port=port)

    @staticmethod
    def standalone(node: Machine) -> Address:
        return Address("127.0.0.1", int(node.ask("CONFIG", "GET", "cluster-standalone-port")[1]))

    def diverge(self, keys: int = 3000) -> Tuple[List[Machine], List[Machine], Any]:
        """Returns both sites, and the contents that were lost."""
        east, west = self.create_sites(2, 2, "cluster-node-timeout 5000", shards=2)
        with closing(Link(self.standalone(east[0]), Access())) as link:
            write(link, f"FLUSHALL; {BASE}; SELECT 1; {BASE}; WAITSTANDBY 0")
            self.lose(*west)
            write(link, f"{LOST}; MOVE moved 2; SELECT 0; {LOST}; MOVE moved 1; SET a 1; MOVE a 2; {library('lost')}")
            link.ask("MSET", *(f"key:{i // 2}" for i in range(2 * keys)))
            write(link, "MULTI; RPUSH {a}order 1; RPUSH {b}payment 1; EXEC; RPUSH {b}payment 2; MSET {a}both 1 {b}both 1")
            expected = contents(link)
        self.lose(*east)
        self.restart(west)
        eventually(lambda: self.site(west[0], "promote"))
        self.restart(east)
        eventually(self._is_one_cluster)
        eventually(lambda: all(node.info("tarn_divergences") == "1" for node in east))
        return east, west, expected

    def expect_contents(self, node: Machine, expected: Any) -> None:
        with closing(Link(self.standalone(node), Access())) as link:
            self.assertEqual(contents(link), expected)
            self.assertEqual(len(link.ask("KEYS", "key:*")), 3000)
            self.assertEqual([link.ask("FCALL", "lost", 1, key) for key in "ab"], [1, 1])

    def test_all_writes_return_through_either_port_in_few_round_trips(self) -> None:
        east, west, expected = self.diverge()
        replay(east[0].directory, self.standalone(west[1]))
        replay(east[1].directory, west[0].address, "--evidence", east[0].directory)
        for node in west:
            self.assertLess(int(re.findall(r"\d+", node.info("cmdstat_exec"))[0]), 10)
        for node in east:
            replay(node.directory, west[0].address)
        self.expect_contents(west[0], expected)

    def test_an_atomic_migration_is_not_a_newer_write(self) -> None:
        east, west, expected = self.diverge()
        for source, target, slots in ((0, 1, "0-7000"), (1, 0, "12000-16383"), (1, 0, "0-4000")):
            eventually(lambda words=("--from", west[source], "--to", west[target], "--slot", slots): self.tool(
                "reshard", "--node", west[0], *words, "--yes"))
            if source == 0:
                west[1].ask("SET", "{b}both", "newer")
                expected[0, b"{b}both"][1] = west[1].ask("DUMP", "{b}both")
        for node in east:
            replay(node.directory, west[0].address)
        self.expect_contents(west[0], expected)


class Migrations(advice.Scenarios):
    """A primary has the slot of {b} when it fails. Another shard, with a wrong clock, has it earlier or later."""

    def setUp(self) -> None:
        super().setUp()
        self.enable_faults()
        nodes = self.create(4, "cluster-node-timeout 5000", "cluster-replica-no-failover yes", "log-segment-size 1mb", shards=2)
        self.old, self.new, self.other, _ = nodes
        eventually(lambda: sum(node.info("tarn_cluster_is_voter") == "1" for node in nodes) >= 3)

    def migrate(self, source: Machine, target: Machine) -> None:
        eventually(lambda: source.ask("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", SLOT, SLOT, "NODE", target.row().id))
        eventually(lambda: SLOT in target.row().slots and SLOT not in source.row().slots)

    @staticmethod
    def send(node: Machine, command: str) -> None:
        """Repeats the command while the node refuses it, as a primary does without a lease."""
        eventually(lambda: node.ask(*command.split()))

    def lose_writes(self, command: str) -> None:
        eventually(lambda: self.new.info("master_repl_offset") == self.old.info("master_repl_offset"))
        self.new.ask("SAVE")
        self.new.kill()
        self.send(self.old, command)

    def fail_over(self) -> None:
        eventually(lambda: sum(node.info("tarn_cluster_is_voter") == "1" for node in self.running) >= 3)
        self.old.kill()
        self.new.start()
        eventually(lambda: self.new.info("role") == "master" or not self.new.ask("CLUSTER", "FAILOVER", "TAKEOVER"))
        self.old.start()
        eventually(lambda: self.old.info("tarn_divergences") == "1" and self.old.info("master_link_status") == "up")
        eventually(lambda: all(b"cluster_state:ok" in node.ask("CLUSTER", "INFO") for node in self.running))

    def replay(self, status: int = 0) -> List[str]:
        return unrestored(replay(self.old.directory, self.new.address, status=status))

    def test_a_slow_clock_hides_no_newer_write(self) -> None:
        self.lose_writes("MSET {b}both lost {b}only lost")
        self.fail_over()
        self.other.faults.clock_offset_seconds = -HOUR
        self.migrate(self.new, self.other)
        self.other.ask("SET", "{b}both", "newer")
        self.migrate(self.other, self.new)
        self.other.faults.clock_offset_seconds = 0
        self.replay()
        self.assertEqual(self.new.ask("MGET", "{b}both", "{b}only"), [b"newer", b"lost"])

    def test_a_slow_clock_hides_no_gap_in_the_wal(self) -> None:
        self.lose_writes("SET {b}both lost")
        self.fail_over()
        self.other.faults.clock_offset_seconds = -HOUR
        self.migrate(self.new, self.other)
        self.other.ask("SET", "{b}both", "newer")
        self.other.ask("DEL", "{b}both")
        end = int(self.other.info("master_repl_offset"))
        eventually(lambda: self.other.ask("SET", "a", os.urandom(1 << 20)) and self.other.ask("SAVE")
                   and int(self.other.info("repl_backlog_first_byte_offset")) > end)
        self.other.ask("SET", "a", 1)
        self.other.faults.clock_offset_seconds = 0
        self.assertEqual(self.replay(INCOMPLETE), ["{b}both"])
        # Now the WAL shows an arrival of the slot, but not the first one.
        self.other.faults.clock_offset_seconds = -HOUR
        self.migrate(self.other, self.new)
        self.migrate(self.new, self.other)
        self.other.faults.clock_offset_seconds = 0
        self.assertEqual(self.replay(INCOMPLETE), ["{b}both"])
        self.assertIsNone(self.other.ask("GET", "{b}both"))

    def test_a_shard_that_has_left_hides_no_deletion(self) -> None:
        self.lose_writes("SET {b}deleted lost")
        self.fail_over()
        visitor = self.start()
        eventually(lambda: self.new.ask("CLUSTER", "MEET", *visitor.address))
        self.migrate(self.new, visitor)
        self.send(visitor, "SET {b}deleted newer")
        self.send(visitor, "DEL {b}deleted")
        self.migrate(visitor, self.other)
        eventually(lambda: self.tool("remove", "--node", self.new, visitor, "--yes"))
        self.assertEqual(self.replay(INCOMPLETE), ["{b}deleted"])
        self.migrate(self.other, self.new)
        self.assertEqual(self.replay(INCOMPLETE), ["{b}deleted"])

    def test_writes_on_an_intermediate_owner_are_newer(self) -> None:
        self.lose_writes("MSET {b}both lost {b}deleted lost {b}only lost")
        self.fail_over()
        last = self.start()
        eventually(lambda: self.new.ask("CLUSTER", "MEET", *last.address))
        self.migrate(self.new, self.other)
        self.send(self.other, "MSET {b}both newer {b}deleted newer")
        self.send(self.other, "DEL {b}deleted")
        self.migrate(self.other, last)
        eventually(lambda: any(row[2][1] == last.address.port for row in self.new.ask("CLUSTER", "SLOTS")))
        self.replay()
        self.assertEqual(last.ask("MGET", "{b}both", "{b}deleted", "{b}only"), [b"newer", None, b"lost"])

    def test_a_fast_clock_makes_no_earlier_write_newer(self) -> None:
        self.other.faults.clock_offset_seconds = HOUR
        self.migrate(self.old, self.other)
        self.send(self.other, "MSET {b}early 1 {b}both 1 {b}deleted 1")
        self.migrate(self.other, self.old)
        self.other.faults.clock_offset_seconds = 0
        self.lose_writes("MSET {b}early lost {b}both lost {b}deleted lost")
        self.fail_over()
        self.send(self.new, "DEL {b}deleted")
        dry_run = family_test.run(f"{family_test.BUILT}/tarn-log", "diverged", "replay", self.old.directory, *self.new.address)
        self.assertIn("2 keys would be restored", dry_run.stdout)
        self.migrate(self.new, self.other)
        self.other.ask("SET", "{b}both", "newer")
        self.assertEqual(self.replay(INCOMPLETE), ["{b}early"])

    def test_updates_that_a_migration_took_along_are_not_applied_twice(self) -> None:
        self.lose_writes("RPUSH {b}jobs one")
        self.migrate(self.old, self.other)
        self.fail_over()
        self.assertEqual(self.replay(INCOMPLETE), ["{b}jobs"])
        self.assertEqual(self.other.ask("LLEN", "{b}jobs"), 1)
