"""Tarn takes the place of redis-server in its directory, and gives it back.

TARN_SWAP_SEED and TARN_SWAP_ROUNDS select the run of the seeded test.
"""

import os
import random
import re
import shutil
import time
from collections import Counter

from directory_servers import AOF, MANIFEST, NO_AOF, NO_SAVE, REDIS, TARN, Directory

EX_DATAERR, EX_NOINPUT, EX_UNAVAILABLE, EX_SOFTWARE, EX_CONFIG = 65, 66, 69, 70, 78


class Imports(Directory):
    def age_aof(self, seconds):
        for path in (self.dir / "appendonlydir").iterdir():
            os.utime(path, (time.time() - seconds,) * 2)

    def write_both(self):
        """Leaves an AOF and an RDB file with different keys."""
        self.write(REDIS, *AOF, *NO_SAVE, aof=1)
        self.write(REDIS, rdb=1)

    def test_the_newer_rdb_file_is_imported_unless_appendonly_is_set(self):
        self.write_both()
        self.age_aof(60)
        server = self.start(TARN)
        self.assertEqual(server.link.keys(), ["rdb"])
        self.assertIn(f"{MANIFEST} is not loaded, because appendonly is not set, and the RDB file is newer", server.warnings)
        server.stop()
        self.assertFalse(list(self.dir.glob("*.kept-*")))
        self.move_away("log", "dump.snapshot")
        self.assertEqual(self.keys(TARN, *AOF), ["aof"])

    def test_an_rdb_file_that_was_not_imported_survives_restarts_and_saves(self):
        self.write_both()
        self.age_aof(-60)
        original = (self.dir / "dump.rdb").read_bytes()
        self.assertIn("and not dump.rdb", self.write(TARN, *NO_SAVE).warnings)
        server = self.start(TARN)
        self.assertEqual(server.link.keys(), ["aof"])
        server.link.save()
        server.stop()
        kept, = self.dir.glob("dump.rdb.kept-*")
        self.assertEqual(kept.read_bytes(), original)
        self.assertIn(kept.name, server.warnings)

    def test_a_replica_and_a_new_dbfilename_keep_the_rdb_file(self):
        self.write(REDIS, rdb=1)
        shutil.copy(self.dir / "dump.rdb", self.dir / "other.rdb")
        server = self.start(TARN, "--replicaof", "127.0.0.1", "1", "--enable-protected-configs", "yes")
        server.link.execute_command("REPLICAOF", "NO", "ONE")
        server.link.save()
        server.link.config_set("dbfilename", "other.rdb")
        server.link.save()
        self.assertEqual(len(list(self.dir.glob("*.rdb.kept-*"))), 2)

    def test_copying_touching_and_deleting_are_no_change(self):
        self.write(REDIS, a=1)
        self.write(TARN, *AOF, *NO_SAVE, b=1)
        os.utime(self.dir / "dump.rdb", (1, 1))
        self.assertEqual(self.keys(TARN), ["a", "b"])
        self.move_away(*self.files())
        self.write(REDIS, *AOF, *NO_SAVE, a=1)
        self.write(TARN, *AOF, b=1)
        self.keys(REDIS, *AOF)
        self.age_aof(-60)
        self.dir = shutil.copytree(self.dir, self.top / "copy", copy_function=shutil.copy)
        self.assertEqual(self.keys(TARN, *AOF), ["a", "b"])
        for path in sorted((self.dir / "appendonlydir").iterdir()):
            path.unlink()
            self.assertEqual(self.keys(TARN, *AOF), ["a", "b"])

    def test_a_changed_aof_stops_a_primary_and_not_a_replica(self):
        self.write(REDIS, *AOF, *NO_SAVE, a=1)
        self.write(TARN, *AOF, b=1)
        self.write(REDIS, *AOF, *NO_SAVE, c=1)
        self.refused(EX_CONFIG, "--check-config")
        for options in AOF, NO_AOF, ():
            self.assertIn(f"has written to {MANIFEST}", self.refused(EX_SOFTWARE, *options))
        self.assertIn(f"has written to {MANIFEST}", self.switch(*AOF, code=EX_SOFTWARE))
        self.assertIn(f"{MANIFEST} is not loaded", self.start(TARN, *AOF, "--replicaof", "127.0.0.1", "1").warnings)

    def test_a_restored_rdb_file_wins_over_the_aof_that_was_imported(self):
        self.write(REDIS, *AOF, a=1)
        self.write(TARN, *AOF, b=1)
        backup = (self.dir / "dump.rdb").read_bytes()
        self.write(TARN, *AOF, c=1)
        self.move_away("log", "undo", "dump.snapshot")
        (self.dir / "dump.rdb").write_bytes(backup)
        self.assertEqual(self.keys(TARN, *AOF), ["a", "b"])

    def test_the_aof_of_a_neighbor_is_not_imported_or_replaced(self):
        cache = ("--dbfilename", "cache.rdb")
        self.write(REDIS, *cache, name="cache", page=1)
        self.write(REDIS, *AOF, "--dbfilename", "queue.rdb", job=1)
        self.assertEqual(self.keys(TARN, *cache, name="cache"), ["page"])
        self.write(REDIS, *AOF, "--dbfilename", "queue.rdb", more=1)
        self.assertEqual(self.keys(TARN, *cache, name="cache"), ["page"])
        self.assertIn("No AOF was written", self.switch(*cache, name="cache"))
        self.assertEqual(self.keys(REDIS, *AOF, "--dbfilename", "queue.rdb"), ["job", "more"])

    def test_a_neighbor_without_an_rdb_file_keeps_its_aof(self):
        options = (*AOF, *NO_SAVE, "--dbfilename", "queue.rdb")
        queue = self.start(REDIS, *options, name="queue")
        queue.link.set("job", 1)
        for mine in (), NO_AOF:
            self.move_away("dump.*", "log", "tarn-owner")
            self.write(TARN, *mine, page=1)
            queue.link.incr("job")
            self.assertEqual(self.keys(TARN, *mine), ["page"])
        self.assertIn("a running server writes", self.switch(*AOF, code=EX_UNAVAILABLE))
        queue.stop()
        self.write(TARN, *NO_AOF)
        self.assertIn("No AOF was written", self.switch(*NO_AOF))
        self.assertEqual(self.keys(REDIS, *options, name="queue"), ["job"])

    def test_an_aof_that_was_passed_over_is_imported_later(self):
        self.write(TARN, a=1)
        self.switch()
        self.write(REDIS, *AOF, *NO_SAVE, b=1)
        self.assertEqual(self.write(TARN, *NO_AOF, *NO_SAVE).warnings.count("is not loaded"), 1)
        self.assertEqual(self.keys(TARN, *AOF), ["a", "b"])

    def test_a_switch_leaves_the_default_aof_name_to_a_stopped_neighbor(self):
        queue = (*AOF, *NO_SAVE, "--dbfilename", "queue.rdb")
        for program in REDIS, TARN:
            self.move_away(*self.files())
            self.write(program, *queue, name="queue", job=1)
            self.write(TARN, *NO_AOF, page=1)
            self.switch(*NO_AOF)
            self.assertEqual(self.keys(program, *queue, name="queue"), ["job"])


class SaveOff(Directory):
    """The meaning of save "" without an appendonly line."""

    def test_nothing_is_stored(self) -> None:
        self.assertIn("Persistence is off", self.write(TARN, *NO_SAVE, a=1).log)
        self.assertEqual(self.files(), [])
        self.start(TARN, *NO_SAVE, name="neighbor")
        self.assertEqual(self.keys(TARN, *NO_SAVE), [])

    def test_existing_files_are_loaded(self) -> None:
        for program, options in (REDIS, ()), (REDIS, (*AOF, *NO_SAVE)), (TARN, NO_AOF):
            self.write(program, *options, a=1)
            self.assertIn("To keep new writes", self.write(TARN, *NO_SAVE, b=1).warnings)
            self.assertEqual(self.keys(TARN, *NO_SAVE), ["a"])
            self.move_away(*self.files())

    def test_an_existing_wal_stays_on_but_that_of_a_neighbor_does_not_count(self) -> None:
        self.write(TARN, *AOF, *NO_SAVE, a=1)
        self.assertIn("already has one", self.write(TARN, *NO_SAVE, b=1).warnings)
        self.assertEqual(self.keys(TARN, *NO_SAVE), ["a", "b"])
        cache = (*NO_SAVE, "--dbfilename", "cache.rdb")
        self.write(TARN, *cache, name="cache", c=1)
        self.assertEqual(self.keys(TARN, *cache, name="cache"), [])

    def test_a_replica_keeps_a_wal_that_has_no_segments_yet(self) -> None:
        self.write(TARN, "--replicaof", "127.0.0.1", "1")
        self.assertEqual(self.start(TARN, *NO_SAVE).link.config_get("appendonly"), {"appendonly": "yes"})


class WayBack(Directory):
    def test_redis_loads_all_types_with_and_without_its_aof(self):
        self.write(REDIS, *AOF, old=1, deleted=1)
        tarn = self.start(TARN, *AOF)
        self.assertIn(f"{MANIFEST} is stale", tarn.warnings)
        for command in ("DEL deleted", "SET string 1 PXAT 4000000000000", "HSET hash a 1", "RPUSH list a b", "SADD set a",
                        "ZADD zset 1.5 a", "XADD stream 1-1 a 1", "XGROUP CREATE stream group 0", "COPY old far DB 9"):
            tarn.link.execute_command(*command.split())
        tarn.link.function_load("#!lua name=lib\nredis.register_function('one', function() return 1 end)")
        tarn.kill()
        self.assertIn("Wrote 8 keys", self.switch(*AOF))
        for options in AOF, NO_AOF:
            server = self.start(REDIS, *options)
            link = server.link
            self.assertEqual(sorted(link.keys()), ["hash", "list", "old", "set", "stream", "string", "zset"])
            self.assertEqual((link.pexpiretime("string"), link.hgetall("hash"), link.lrange("list", 0, -1), link.zscore("zset", "a"),
                              len(link.xinfo_groups("stream")), link.fcall("one", 0), link.info("keyspace")["db9"]["keys"]),
                             (4000000000000, {"a": "1"}, ["a", "b"], 1.5, 1, 1, 1))
            server.kill()
        kept, = (self.dir / "appendonlydir").glob("*.kept-*")
        self.assertEqual(self.keys(REDIS, *AOF, "--dir", str(kept.parent), "--appenddirname", kept.name), ["deleted", "old"])
        self.assertIn("no Tarn data", self.switch(*AOF, code=EX_NOINPUT))
        self.write(REDIS, *AOF, later=1)
        self.assertIn("later", self.keys(TARN, *AOF))

    def test_the_switch_needs_the_name_of_the_imported_aof(self):
        options = (*AOF, "--appenddirname", "aof")
        self.write(REDIS, *options, a=1)
        self.write(TARN, *options, b=1)
        self.assertIn("would stay stale", self.switch(code=EX_CONFIG))
        self.switch(*options)
        self.assertEqual(self.keys(REDIS, *options), ["a", "b"])
        self.write(REDIS, *options, c=1)
        self.write(TARN, *options, *NO_AOF, d=1)
        self.assertIn("would stay stale", self.switch(code=EX_CONFIG))

    def test_the_switch_needs_the_dbfilename(self):
        self.keys(TARN, "--dbfilename", "queue.rdb")
        self.assertIn("belongs to dbfilename queue.rdb", self.switch(code=EX_NOINPUT))

    def test_a_single_file_is_replaced_with_a_single_file(self):
        (self.dir / "appendonly.aof").write_bytes(b"*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\n1\r\n")
        self.write(TARN, b=1)
        self.assertIn("start Redis 7.0 or Valkey 7.2", self.switch())
        self.assertNotIn("appendonlydir", self.files())
        self.assertEqual(self.keys(REDIS, *AOF), ["a", "b"])

    def test_root_leaves_its_files_to_the_owner_of_the_directory(self):
        if os.geteuid() != 0:
            self.skipTest("needs root")
        self.write(TARN, *AOF, *NO_SAVE, a=1)
        before = set(self.dir.rglob("*"))
        os.chown(self.dir, 12345, 12345)
        self.switch()
        created = [path for path in set(self.dir.rglob("*")) - before if "log.old" not in path.parts]
        self.assertEqual({path.name: path.stat().st_uid for path in created}, {path.name: 12345 for path in created})

    def test_a_server_that_never_had_a_key_can_switch(self):
        self.keys(TARN)
        self.assertIn("Wrote 0 keys", self.switch())
        self.assertEqual(self.keys(REDIS, *AOF), [])

    def test_the_switch_refuses_running_servers_cluster_nodes_and_incomplete_data(self):
        self.write(TARN, *NO_AOF, a=1)
        for options, name in (NO_AOF, "main"), (AOF, "other port"):
            server = self.start(TARN, *options)
            self.switch(*options, name=name, code=EX_UNAVAILABLE)
            server.stop()
        self.assertIn("move-from-redis", self.switch("--cluster-enabled", "yes", code=EX_CONFIG))
        self.keys(TARN, "--cluster-enabled", "yes")
        self.assertIn("move-from-redis", self.switch(code=EX_CONFIG))
        self.move_away("cluster")
        (self.dir / "sync-in-progress").touch()
        self.assertIn("incomplete", self.switch(code=EX_DATAERR))

    def test_a_failed_switch_leaves_the_data_to_tarn(self):
        self.write(TARN, *AOF, *NO_SAVE, a=1)
        (self.dir / "appendonlydir").write_text("a file")
        self.assertIn("cannot write the AOF", self.switch(code=74))
        self.write(TARN, *NO_SAVE, b=1)
        self.move_away("appendonlydir")
        self.switch()
        self.assertEqual(self.keys(REDIS, *AOF), ["a", "b"])


class Instance:
    """One server's place in the directory. Its data is a list of unique tokens."""

    def __init__(self, test, name, names):
        self.test, self.name, self.names = test, name, names
        self.server = None
        self.program = None
        self.options = ()
        self.promised = []      # what the last server that kept anything must have kept
        self.keeper = None      # that server's program
        self.files = []         # the files that have the promised data, if the keeper is Redis
        self.was_warned = False
        self.unsaved = []       # later states, which servers without persistence had
        self.of_tarn = [], []   # the promised and the unsaved data when Tarn last stopped
        self.rdb = names[1] if names else "dump.rdb"
        self.aof = f"appendonlydir/{names[3]}.manifest" if names else MANIFEST

    def follow_advice(self, warnings):
        """Does what a refusal says, for one of its two choices."""
        keep, load = re.search(r"To keep the Tarn data, move (.*?) elsewhere\. To load .*?, move (.*?) elsewhere", warnings).groups()
        keeps = self.test.random.random() < 0.3
        self.test.history.append(f"{self.name}: move {keep if keeps else load}")
        self.test.move_away(*re.split(r", | and ", keep if keeps else load))
        if keeps:
            self.promised, self.unsaved, self.keeper = *self.of_tarn, TARN
        elif "with appendonly yes" in warnings:
            self.options = (*self.options, *AOF)

    def start(self):
        test = self.test
        switches = self.program == TARN and test.random.random() < 0.7
        program = test.random.choice((TARN, TARN, REDIS))
        if program == REDIS and switches:
            output = test.switch(*self.names, *self.options, name=self.name, code=(0, EX_NOINPUT))
            switches = "Wrote" in output
        self.options = test.random.choice(((), AOF, AOF, NO_AOF)) + test.random.choice(((), (), NO_SAVE))
        if program == REDIS and switches and "No AOF" in output:
            self.options += NO_AOF
        self.program = program
        test.history.append(f"{self.name}: {'switch, ' * (program == REDIS and switches)}{os.path.basename(program)} {self.options}")
        self.server = test.spawn(program, *self.names, *self.options, "--appendfsync", "always", name=self.name)
        if self.server.wait() is not None:
            test.assertEqual((program, self.server.wait()), (TARN, EX_SOFTWARE), self.server.log)
            test.outcomes["refused"] += 1
            self.follow_advice(self.server.warnings)
            self.server = test.start(TARN, *self.names, *self.options, name=self.name)
        self.check(program == REDIS and switches)
        if program == REDIS and switches:
            self.keeper, self.files = REDIS, [self.rdb, self.aof]

    def check(self, has_switched):
        """Compares the loaded data with the promise."""
        test = self.test
        data = self.server.link.lrange("tokens", 0, -1)
        is_kept = data == self.promised or data in self.unsaved
        if self.program == TARN and not is_kept:
            test.assertEqual(self.keeper, REDIS, f"Tarn has lost its own data: {data}, {self.promised}\n{self.server.log}")
            test.assertTrue(any(f"{name} is not loaded" in self.server.warnings or f"and not {name}" in self.server.warnings
                                for name in self.files), f"older data in silence: {data}, {self.promised}\n{self.server.log}")
        elif self.program == REDIS and self.keeper == TARN and not is_kept:
            test.assertFalse(has_switched, f"the switch has lost data: {data}, {self.promised}")
            test.assertTrue(self.was_warned, f"Tarn has not warned: {data}, {self.promised}")
        test.outcomes["switched" if has_switched else "kept" if is_kept else "warned" if self.program == TARN else "stale"] += 1
        self.unsaved.append(data)

    def stop(self):
        test, server = self.test, self.server
        for _ in range(test.random.randrange(1, 4)):
            server.link.rpush("tokens", f"{self.name}-{test.random.getrandbits(32):x}")
            self.unsaved.append(server.link.lrange("tokens", 0, -1))
        settings = {**server.link.config_get("appendonly"), **server.link.config_get("save")}
        is_clean = test.random.random() < 0.6
        (server.stop if is_clean else server.kill)()
        test.history.append(f"{self.name}: {'stop' if is_clean else 'kill'}")
        files = [self.aof] * (settings["appendonly"] == "yes") + [self.rdb] * (is_clean and settings["save"] != "")
        if files:
            self.promised, self.keeper, self.files, self.unsaved = self.unsaved[-1], self.program, files, []
            # Without a WAL, Tarn keeps the RDB file current, and Redis' rules apply to it.
            self.was_warned = "--switch-to-redis" in server.log or files == [self.rdb]
        if self.program == TARN:
            self.of_tarn = self.promised, list(self.unsaved)
        self.server = None


class Alternation(Directory):
    def setUp(self):
        super().setUp()
        self.seed = int(os.environ.get("TARN_SWAP_SEED", "1"))
        self.random = random.Random(self.seed)
        self.outcomes = Counter()
        self.history = []

    def test_each_start_has_the_promised_data_or_says_why_not(self):
        instances = (Instance(self, "main", ()),
                     Instance(self, "neighbor", ("--dbfilename", "queue.rdb", "--appendfilename", "queue.aof")))
        rounds = int(os.environ.get("TARN_SWAP_ROUNDS", "120"))
        for step in range(2 * rounds):
            instance = instances[step > rounds // 2 and self.random.random() < 0.4]
            with self.subTest(f"TARN_SWAP_SEED={self.seed}", step=step, name=instance.name):
                (instance.stop if instance.server else instance.start)()
                continue
            print(*self.history[-20:], sep="\n")
            return
        print(dict(self.outcomes))
        self.assertLessEqual({"kept", "switched", "refused"}, set(self.outcomes))
