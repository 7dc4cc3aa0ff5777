"""Each kind of migration names the options that differ, and refuses a copy that lacks functions or keys."""

from typing import Any, Callable, Dict, List, Optional
from unittest import TestCase, mock

from cluster_move_test import PAUSE_MS, TwoClusters
from cluster_test import TARN_SERVER
from compat.server import REDIS_SERVER
from sentinel_move_test import NAME
from shard_move_test import Setup, at
from tarn_cluster.connection.link import Link, NodeError
from tarn_cluster.model.libraries import libraries_of, valkey_dependencies
from tarn_cluster.move_from_redis import cluster_move, comparison, main as move_from_redis, server_move
from tarn_cluster.move_from_redis.cluster_fit import check_libraries

LIBRARY = "#!lua name=shop\nredis.register_function('sell', function() return 1 end)"
# Loads only on the version of the server that is filled in.
PICKY_LIBRARY = "#!lua name=picky\nif redis.REDIS_VERSION == '%s' then redis.register_function('f', function() end) end"


def new_move(*words: object) -> Any:
    """Returns a checked migration."""
    move = move_from_redis.new_move(move_from_redis.new_parser().parse_args(["127.0.0.1", *map(str, words)]))
    move.say = lambda text: None
    move.check()
    return move


def before_the_pause(fault: Callable[[], object]) -> Any:
    """Returns a context in which the fault follows the comparison that runs while clients are served."""
    real = comparison.Comparison.compare_serving
    return mock.patch.object(comparison.Comparison, "compare_serving", lambda *args, **more: (real(*args, **more), fault()))


@mock.patch.object(cluster_move, "PAUSES_MAX", 1)
@mock.patch.object(server_move, "PAUSES_MAX", 1)
class Migrations(Setup):
    """After each refusal, the source must still accept writes."""

    def refuse(self, source: int, words: List[object], pattern: str) -> None:
        with self.assertRaisesRegex(NodeError, pattern):
            new_move(*words).run()
        at(source).ask("SET", "key", "value")

    def try_both_ways(self, tarn: int, *words: object, goes_back: bool = True) -> None:
        redis = at(self.redis)
        self.assertNotIn("Options", new_move(*words).plan_text())
        redis.ask("CONFIG", "SET", "maxmemory", "1gb", "maxmemory-policy", "allkeys-lru", "notify-keyspace-events", "Ex")
        self.assertRegex(new_move(*words).plan_text(), 'maxmemory .*1073741824 -> .*\n.*allkeys-lru -> noeviction\n.*Ex -> ""')
        picky = PICKY_LIBRARY % redis.text("EVAL", "return redis.REDIS_VERSION", 0)
        with before_the_pause(lambda: redis.ask("FUNCTION", "LOAD", LIBRARY)), self.hiding_libraries(tarn):
            self.refuse(self.redis, [*words], "'shop' is missing")
        if not goes_back:
            return
        at(self.redis).ask("FUNCTION", "LOAD", picky)
        self.refuse(self.redis, [*words], "'picky' is missing")
        at(self.redis).ask("FUNCTION", "DELETE", "picky")
        new_move(*words).run()
        self.assertIn("noeviction -> allkeys-lru", new_move(*words, "--back").plan_text())
        with self.hiding_libraries(self.redis):
            self.refuse(tarn, [*words, "--back"], "'shop' is missing")

    @staticmethod
    def hiding_libraries(port: int) -> Any:
        """Returns a context in which this server seems to have no libraries."""
        def read(link: Link) -> Optional[Dict[bytes, bytes]]:
            return {} if link.address.port == port else libraries_of(link)
        return mock.patch.object(comparison, "libraries_of", read)

    def test_server(self) -> None:
        self.redis, tarn = self.start_redis(), self.start_redis(program=TARN_SERVER)
        self.try_both_ways(tarn, self.redis, "--tarn", tarn)

    def test_sentinel(self) -> None:
        self.redis, tarn = self.start_redis(), self.start_redis(program=TARN_SERVER)
        self.start_sentinels(1)
        self.try_both_ways(tarn, self.sentinels[0], "--sentinel", NAME, "--tarn", tarn, goes_back=False)

    def test_shard(self) -> None:
        self.start(1)
        self.try_both_ways(self.tarn[0].port, self.redis, "--tarn", self.tarn[0].port, "--pause", PAUSE_MS)

    def test_cluster(self) -> None:
        starter = TwoClusters()
        self.addCleanup(starter.doCleanups)
        self.redis, tarn = (starter.start(program, (0,))[0].port for program in (REDIS_SERVER, TARN_SERVER))
        self.try_both_ways(tarn, self.redis, "--tarn", tarn, "--pause", PAUSE_MS)

    def test_a_single_server_must_have_all_keys(self) -> None:
        self.redis, tarn = self.start_redis("--replica-read-only", "no"), self.start_redis(program=TARN_SERVER)
        at(tarn).ask("SET", "key", "value")
        for fault, pattern in ((lambda: at(self.redis).ask("DEL", "key"), "The copy has 0 keys"),
                               (lambda: at(self.redis).ask("SADD", "both", 1) and at(tarn).ask("RPUSH", "both", 1),
                                "rejected a replicated command"),
                               (lambda: at(self.redis).ask("CONFIG", "SET", "maxmemory", 1), "does not fit")):
            with before_the_pause(fault):
                self.refuse(tarn, [self.redis, "--tarn", tarn, "--back"], pattern)

    def test_a_full_cache_migrates_without_access_to_keys_and_functions(self) -> None:
        cache = "--maxmemory-policy", "allkeys-lru", "--maxmemory"
        self.redis, tarn = self.start_redis(*cache, "1gb"), self.start_redis(*cache, "1gb", program=TARN_SERVER)
        at(tarn).ask("CONFIG", "SET", "maxmemory", 1)
        redis, words = at(self.redis), [self.redis, "--tarn", tarn]
        redis.ask("FUNCTION", "LOAD", LIBRARY)
        redis.ask("FUNCTION", "LOAD", PICKY_LIBRARY % redis.text("EVAL", "return redis.REDIS_VERSION", 0))
        redis.ask("ACL", "SETUSER", "default", "-@read", "-function|list")
        self.refuse(self.redis, words, "lacks 1 function")
        redis.ask("FUNCTION", "DELETE", "picky")
        self.refuse(self.redis, [*words, "--sample", "all"], "Cannot verify the copy")
        move, said = new_move(*words), []
        move.say = said.append
        move.run()
        self.assertRegex("".join(said), "functions were only counted.*\n.*keys were only counted.*\n.*will evict keys")


class ValkeyLibraries(TestCase):
    """Valkey's Lua object `server` is found without running the library."""

    def test_only_the_global_object_counts(self) -> None:
        for code in b"server.register_function('f', f)", b"return 'a'..server.call('PING')", b"local call = server.pcall":
            self.assertTrue(valkey_dependencies({b"shop": code}), code)
        for code in (b"-- server.call", b"--[[\nserver.call]]", b"return 'server.log'", b"observer.call()", b"a.server.log",
                     b"local server = redis server.call()", b"function f(a, server) return server.log end"):
            self.assertFalse(valkey_dependencies({b"shop": code}), code)

    def test_the_migration_is_refused_only_if_a_target_node_lacks_the_object(self) -> None:
        capable = [mock.Mock(info={"valkey_version": "9.1.0"}), mock.Mock(info={"tarn_version": "0.4.0"})]
        for node in capable:
            source = mock.Mock(primaries=[node])
            source.link().ask.return_value = [[b"library_name", b"shop", b"library_code", b"server.call()"]]
            check_libraries(source, mock.Mock(nodes=capable))
            with self.assertRaisesRegex(NodeError, "'shop' uses server.call"):
                check_libraries(source, mock.Mock(nodes=[node, mock.Mock(info={"redis_version": "8.8.0"})]))
