"""history, diff, undo and backup --at of utils/tarn-cluster, with real servers. The tool runs in the test's process,
and each test takes its servers through several cases: both save time."""

import io
import json
import os
import re
import shlex
import signal
import struct
import tempfile
import unittest
from contextlib import contextmanager, redirect_stderr, redirect_stdout, suppress
from typing import Any, Callable, Dict, Iterator, List, Optional, Sequence, Set, Tuple, Union
from unittest import mock

from compat.cluster import wait_until
from compat.server import REDIS_SERVER, Server
from tarn_cluster.connection.link import Access, Address, Link, LoadingError, Word
from tarn_cluster.main import main
from tarn_cluster.model.node import own_row, parse_info, read_nodes
from tarn_cluster.model.slots import slot_of
from tarn_cluster.subcommands.undo.undo_job import UndoJob, UndoJobs

TOP = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
TARN_SERVER = os.environ.get("TARN_SERVER", os.path.join(TOP, "build", "test", "tarn-server"))
DATA = {b"key:%d" % i: b"%d" % i for i in range(200)}
IN_CLUSTER = ("--cluster-enabled", "yes", "--cluster-node-timeout", "15000")
ANSWER_SECONDS_MAX = 120
LIBRARY = "#!lua name=old\nredis.register_function('old', function() return 1 end)"


class Node(Link):
    """A server that keeps its log, and a connection to it."""

    def __init__(self, program: str, *options: str, config: Optional[str] = None) -> None:
        self.server = Server(program, ("--appendonly", "yes", *options), workers=1 if program == TARN_SERVER else None,
                             config=config)
        super().__init__(Address("127.0.0.1", self.server.port), Access(), ANSWER_SECONDS_MAX)

    def __str__(self) -> str:
        return str(self.address)

    def ask_each(self, commands: Sequence[Sequence[Word]]) -> List[Any]:
        """Waits while a replica loads its copy."""
        def answers() -> Optional[List[List[Any]]]:
            with suppress(LoadingError):
                return [Link.ask_each(self, commands)]
            return None
        return wait_until("the node has loaded its data", answers)[0]

    def info(self, name: str) -> str:
        """A field of INFO."""
        return parse_info(self.text("INFO")).get(name, "")

    def now_ms(self) -> int:
        """The server's time."""
        seconds, microseconds = self.ask("TIME")
        return int(seconds) * 1000 + int(microseconds) // 1000

    def data(self) -> Dict[bytes, bytes]:
        """All keys of the selected database, with their values."""
        keys = self.ask("KEYS", "*")
        return dict(zip(keys, self.ask_each([("GET", key) for key in keys])))


class Tools(unittest.TestCase):
    """Starts servers, and runs the tool in this process."""

    def setUp(self) -> None:
        self.nodes: List[Node] = []     # the tool is pointed to the first
        folder = tempfile.TemporaryDirectory()  # pylint: disable=consider-using-with
        self.addCleanup(folder.cleanup)
        self.folder = folder.name
        os.environ["TARN_SERVER"] = TARN_SERVER
        for patch in (mock.patch("tarn_cluster.subcommands.undo.undo_run.ROUND_PAUSE_SECONDS", 0.2),
                      mock.patch("tarn_cluster.subcommands.undo.undo_run.FAILOVER_SECONDS_MAX", ANSWER_SECONDS_MAX)):
            patch.start()
            self.addCleanup(patch.stop)

    def start(self, *options: str, program: str = TARN_SERVER) -> Node:
        return self.adopt(Node(program, *options))

    def adopt(self, node: Node) -> Node:
        """Adds a running node to the test, which ends it."""
        self.addCleanup(node.server.kill)
        self.addCleanup(node.close)
        self.nodes.append(node)
        return node

    def create(self, count: int, replicas: int = 0) -> None:
        """Makes a cluster that has DATA."""
        self.tool("create", *[self.start(*IN_CLUSTER) for _ in range(count)], "--replicas", replicas, "--yes")
        self.settle()
        self.write(DATA)

    def settle(self) -> None:
        def is_settled() -> bool:
            views = {frozenset((row.id, row.primary_id, row.slots) for row in read_nodes(node)) for node in self.nodes}
            return len(views) == 1 and all("cluster_state:ok" in node.text("CLUSTER", "INFO")
                                           and node.info("master_link_status") != "down" for node in self.nodes)
        wait_until("the nodes agree, and serve", is_settled)

    def primaries(self) -> List[Node]:
        return [node for node in self.nodes if node.info("role") == "master"]

    def write(self, data: Dict[bytes, bytes]) -> None:
        for node in self.primaries():
            slots = set(own_row(node).slots)
            node.ask_in_turn([("SET", key, value) for key, value in data.items() if slot_of(key) in slots])

    def flush(self) -> None:
        for node in self.primaries():
            node.ask("FLUSHALL")

    def data(self) -> Dict[bytes, bytes]:
        return {key: value for node in self.primaries() for key, value in node.data().items()}

    def evict(self, node: Node, key: str) -> None:
        """Evicts a key of the selected database. No other key may have a TTL."""
        node.ask("CONFIG", "SET", "maxmemory-policy", "volatile-random", "maxmemory", 20 << 20)
        node.ask("EVAL", "redis.call('SETRANGE', 'ballast', 30000000, 'x')", 0)
        wait_until("the key is evicted", lambda: not node.ask("EXISTS", key))
        node.ask_in_turn([("CONFIG", "SET", "maxmemory", 0), ("DEL", "ballast")])

    def moment(self) -> str:
        """A time after all writes so far, and before all later ones."""
        time_ms = self.nodes[0].now_ms()
        wait_until("the time has passed", lambda: self.nodes[0].now_ms() > time_ms)
        return f"@{time_ms // 1000}.{time_ms % 1000:03}"

    def tool(self, verb: str, *words: Any, status: int = 0, typed: bytes = b"") -> str:
        """What the tool prints; it must end with this exit code."""
        said = io.StringIO()
        code: Union[int, str, None]
        with redirect_stdout(said), redirect_stderr(said), mock.patch("sys.stdin", io.TextIOWrapper(io.BytesIO(typed))):
            try:
                code = main([verb, "--node", str(self.nodes[0]), *map(str, words)])
            except SystemExit as end:
                code = end.code
        self.assertEqual(code, status, said.getvalue())
        return said.getvalue()

    def follow(self, said: str, advice: str) -> str:
        """Runs the command that the tool has printed after these words."""
        return self.tool(*shlex.split(re.findall(advice + ": tarn-cluster (.*)", said)[-1]), "--yes")

    @contextmanager
    def at_apply(self, node: Node, event: Callable[[UndoJobs], None]) -> Iterator[None]:
        """The event happens once, after the plan and just before the node gets its APPLY."""
        begin, events = UndoJobs.begin, [event]

        def begin_later(jobs: UndoJobs, address: Address, *words: Word) -> Any:
            if events and (address, words[0]) == (node.address, "APPLY"):
                events.pop()(jobs)
            return begin(jobs, address, *words)
        with mock.patch.object(UndoJobs, "begin", begin_later):
            yield
        self.assertEqual(events, [])


class Undo(Tools):
    """Each test is named after what it proves."""

    def test_a_cluster_with_replicas_goes_back_before_flushall_and_forth_again(self) -> None:
        self.create(4, replicas=1)
        first, second = self.primaries()
        first.ask("CLIENT", "SETNAME", "[bold]job")
        self.flush()
        self.flush()
        since = {b"key:1": b"new", b"\x1b[2J": b"new"}
        self.write(since)

        shards = json.loads(self.tool("history", "--json"))["shards"]
        self.assertEqual(sum(note["keys"] for shard in shards for note in shard["notes"]), len(DATA))
        self.assertEqual(sum(minute["written"] for shard in shards for minute in shard["minutes"]), len(DATA) + 2)
        self.assertRegex(self.tool("history"), rf"(?s){first} retains history since .*\(\[bold\]job\) +default +FLUSHALL")
        found = json.loads(self.tool("diff", "--before", "flushall", "--rollback", "--json"))
        self.assertEqual([found[kind] for kind in ("missing", "changed", "added")], [len(DATA) - 1, 1, 1])

        said = self.tool("undo", "--before", "FLUSHALL", "--rollback", status=1, typed=b"n\n")
        for text in ("Ignoring a later", "changed: key:1", 'added: "\\x1b[2J"', "overwrites 1 changed key and removes 1 added"):
            self.assertIn(text, said)
        self.tool("undo", "--before", "FLUSHALL", "--yes", "--dry-run")
        self.assertEqual(self.data(), since)
        said = self.tool("undo", "--before", "FLUSHALL", "--rollback", typed=b"y\n")
        self.assertIn("199 keys recreated, 1 overwritten and 1 removed", said)
        self.assertEqual(self.data(), DATA)
        wait_until("the replicas have it", lambda: sum(node.ask("DBSIZE") for node in self.nodes) == 2 * len(DATA))
        self.assertIn("nothing to undo", self.tool("undo", "--before", "FLUSHALL"))

        self.follow(said, "To take this undo back")
        self.assertEqual(self.data(), since)
        self.tool("undo", "--before", "undo", "--yes")
        self.assertEqual(self.data(), DATA)

        # One shard alone is flushed, and the other one keeps what is written later.
        kept = second.data()
        first.ask("FLUSHDB")
        later = dict.fromkeys(kept, b"later")
        self.write(later)
        self.assertIn("not run this FLUSHDB are also rolled back. Use --shard",
                      self.tool("diff", "--before", "FLUSHDB", "--rollback"))
        self.assertIn("not run this FLUSHDB are not changed", self.tool("undo", "--before", "FLUSHDB", "--yes"))
        self.assertEqual(self.data(), {**DATA, **later})

    def test_a_flush_is_reverted_only_in_its_database(self) -> None:
        node = self.start()

        def contents() -> List[Dict[bytes, bytes]]:
            return [node.ask("SELECT", database) and node.data() for database in (2, 1, 0)][::-1]
        node.ask_in_turn([("MSET", "order:1", "unpaid", "session", 1), ("SET", "evicted", 1, "EX", 9999), ("SELECT", 2),
                          ("SET", "earlier", 1), ("FLUSHDB",), ("SELECT", 1), ("MSET", "page", "old", "renewed", "old"),
                          ("FLUSHDB",), ("SET", "renewed", "new"), ("SELECT", 0), ("DEL", "session"),
                          ("MSET", "order:1", "paid", "order:2", "paid")])
        self.evict(node, "evicted")
        orders = node.data()
        said = self.tool("undo", "--before", "FLUSHDB", "--yes")
        self.assertIn("This reverts FLUSHDB for all keys in database 1", said)
        self.assertEqual(contents(), [orders, {b"page": b"old", b"renewed": b"new"}, {}])
        self.tool("undo", *re.findall("To undo it as well, use (.*)", said)[0].split(), "--yes")
        self.follow(said, "To take this undo back")
        self.assertEqual(contents(), [orders, {b"renewed": b"new"}, {b"earlier": b"1"}])

        # The note of a transaction names only one of the databases that it has flushed.
        before = contents()
        node.ask_together([("SELECT", 1), ("FLUSHDB",), ("SELECT", 2), ("FLUSHDB",)])
        self.tool("undo", "--before", "FLUSHDB", "--yes")
        self.assertEqual(contents(), before)
        node.ask_in_turn([("SWAPDB", 1, 2), ("DEL", "order:2")])
        self.tool("undo", "--before", "SWAPDB", "--yes")
        self.assertEqual(contents(), [{b"order:1": b"paid"}, *before[1:]])
        self.assertIn("omit --rollback", self.tool("undo", "--before", "SWAPDB", "--rollback", "--yes"))
        self.assertEqual(contents(), before)

    def test_only_what_the_command_changed_is_reverted(self) -> None:
        node = self.start()
        node.ask_in_turn([("RPUSH", "first", *range(1001)), ("RPUSH", "second", *range(1001)), ("SET", "evicted", 1, "EX", 9999),
                          ("FT.CREATE", "dropped", "SCHEMA", "n", "TAG"), ("DEL", "first"), ("UNLINK", "second"),
                          ("FT.DROPINDEX", "dropped"), ("FUNCTION", "LOAD", LIBRARY)])
        self.evict(node, "evicted")
        for command in ("DEL", "UNLINK"):   # The second undo must not revert the first.
            self.tool("undo", "--before", command, "--functions", "--yes")
        self.assertEqual((sorted(node.ask("KEYS", "*")), node.ask("FT._LIST"), len(node.ask("FUNCTION", "LIST"))),
                         ([b"first", b"second"], [], 1))
        self.tool("undo", "--before", "UNDO", "--yes")
        self.assertEqual(node.ask("KEYS", "*"), [b"first"])

        node.ask_in_turn([("FUNCTION", "FLUSH"), ("FUNCTION", "LOAD", LIBRARY.replace("old", "new"))])
        self.tool("undo", "--before", "FUNCTION FLUSH", "--yes")
        self.assertEqual(len(node.ask("FUNCTION", "LIST")), 2)

        # The advice for an earlier flush keeps later writes, too.
        self.moment()
        node.ask_in_turn([("FLUSHALL",), ("SET", "between", 1), ("FLUSHALL",)])
        self.moment()
        node.ask("SET", "later", 1)
        said = self.tool("undo", "--before", "FLUSHALL", "--dry-run")
        self.tool("undo", *re.findall("To undo both, .* use (.*)", said)[0].split(), "--yes")
        self.assertEqual(sorted(node.ask("KEYS", "*")), [b"first", b"later"])

    def test_a_backup_has_one_point_in_time_or_says_why_not(self) -> None:
        self.create(4, replicas=1)
        primaries = self.primaries()
        replicas = [node for node in self.nodes if node not in primaries]
        folders = (os.path.join(self.folder, str(number)) for number in range(9))

        def back_up(*words: str) -> Tuple[str, Set[str]]:
            """Returns the output, and the nodes that supplied the files."""
            said = self.tool("backup", folder := next(folders), *words)
            with open(os.path.join(folder, "cluster.json"), encoding="utf-8") as file:
                description = json.load(file)
            self.assertEqual(sum(shard["keys_about"] for shard in description["shards"]), len(DATA))
            self.assertEqual("moment" in description, "cannot be captured at one point in time" not in said, said)
            return said, {shard["node"] for shard in description["shards"]}
        for denying, expected, words in (((), replicas, ()), (replicas, primaries, ("--allow-stale",))):
            for node in denying:
                node.ask("ACL", "SETUSER", "default", "-undo|export")
            said, suppliers = back_up(*words)
            self.assertIn("contains the data as of", said)
            self.assertEqual(suppliers, set(map(str, expected)))
        primaries[0].ask("ACL", "SETUSER", "default", "-undo|export")
        self.assertRegex(back_up()[0], "one point in time: .*NOPERM.*can split cross-shard transactions")
        primaries[1].ask("CONFIG", "SET", "appendonly", "no")
        wait_until("it has no past", lambda: primaries[1].info("tarn_undo_earliest_ms") == "-1")
        self.assertRegex(back_up()[0], "one point in time: .*needs appendonly yes")

    def test_an_undo_goes_on_after_a_failover_and_can_be_interrupted(self) -> None:
        self.create(3, replicas=2)
        old, new = self.primaries()[0], next(node for node in self.nodes if node.info("role") != "master")
        self.flush()

        def fail_over(_jobs: UndoJobs) -> None:
            new.ask("CLUSTER", "FAILOVER")
            wait_until("the replica is the only primary", lambda: self.primaries() == [new])
        with self.at_apply(old, fail_over):
            self.assertIn("Retrying the affected slots", self.tool("undo", "--before", "FLUSHALL", "--yes"))
        self.assertEqual(new.data(), DATA)

        def interrupt(jobs: UndoJobs) -> None:
            os.kill(os.getpid(), signal.SIGINT)
            jobs.stop.wait(ANSWER_SECONDS_MAX)
        self.settle()
        self.flush()
        with self.at_apply(new, interrupt):
            said = self.tool("undo", "--before", "FLUSHALL", "--yes", status=1)
        self.assertEqual(self.data(), {})
        self.follow(said, "The undo is incomplete. To finish it")
        self.assertEqual(self.data(), DATA)

    def test_a_single_server_takes_back_only_the_chosen_keys(self) -> None:
        node = self.start()
        odd = b"\xff\n"
        for database in (3, 0):
            node.ask_in_turn([("SELECT", database), ("MSET", "a:1", 1, "a:2", 2, "b", 3, odd, 4)])
        then = self.moment()
        node.ask_in_turn([("FLUSHALL",), ("MSET", "a:3", 5, "c", 6)])
        self.assertIn("b (db 3)", self.tool("diff", "--at", then, "--match", "b"))
        said = self.tool("undo", "--to", then, "--match", "a:*", "--db", 0, "--yes")
        self.assertEqual(node.data(), {b"a:1": b"1", b"a:2": b"2", b"c": b"6"})
        self.assertNotIn("db3", node.text("INFO", "keyspace"))
        node.ask("SET", "c", 7)
        self.follow(said, "To take this undo back")
        self.assertEqual(node.data(), {b"a:3": b"5", b"c": b"7"})

        copy = self.start("--replicaof", "127.0.0.1", str(node.address.port))
        wait_until("the replica has its copy", lambda: copy.info("master_link_status") == "up")
        said = self.tool("undo", "--at", then, "--keys", "-", "--yes", "--node", copy,
                         typed='b\r\n\r\n"\\xff\\n"\r\nb\r\nnever'.encode("utf-16"))
        self.assertIn(f"its primary, {node}", said)
        self.assertEqual(node.data(), {b"a:3": b"5", b"c": b"7", b"b": b"3", odd: b"4"})
        node.ask("SELECT", 3)
        self.assertEqual(node.data(), {b"b": b"3", odd: b"4"})
        self.assertIn("contains the data as of", self.tool("backup", os.path.join(self.folder, "b"), "--at", "now"))

        self.assertIn("Not found at the recovery point or now: 1 named key",
                      self.tool("diff", "--at", then, "--keys", "-", "--db", 3, typed=b"b\na:1\ntypo"))
        node.ask("CONFIG", "SET", "maxmemory", 1)
        self.assertIn("for lack of memory", self.tool("undo", "--to", then, "--yes", status=1))

    def test_several_patterns_select_the_keys_that_match_any_of_them(self) -> None:
        self.create(2)
        self.flush()
        self.write({b"key:10": b"newer"})
        words = ("--before", "FLUSHALL", "--keep-newer", "--match", "key:1?", "--match", "key:?0", "--match=-x")
        chosen = {key: value for key, value in DATA.items() if re.fullmatch(b"key:(1.|.0)", key)}
        self.assertEqual(json.loads(self.tool("diff", *words, "--json"))["missing"], len(chosen) - 1)
        listed = self.tool("history", "--match", "key:11", "--match", "key:22", "--event", "set")
        self.assertEqual(set(re.findall(r"key:\d+", listed)), {"key:11", "key:22"})

        with mock.patch("tarn_cluster.model.cluster.parse_info", lambda text: {**parse_info(text), "tarn_version": "0.4.0"}):
            self.assertIn("runs a version of Tarn before 0.5.0", self.tool("undo", *words, "--yes", status=69))
        said = self.tool("undo", *words, "--yes")
        self.assertIn("that match key:1? or key:?0 or -x", said)
        self.assertEqual(self.data(), {**chosen, b"key:10": b"newer"})
        self.follow(said, "To take this undo back")
        self.assertEqual(self.data(), {b"key:10": b"newer"})

        node = self.nodes[0]
        refusals = node.ask_each([("UNDO", "DIFF", *("MATCH", "a") * count) for count in (64, 65)])
        self.assertRegex(" ".join(map(str, refusals)), "point in time is missing.* at most 64 times")
        self.write({b"": b"empty"})
        self.assertEqual(json.loads(self.tool("diff", *words[:2], "--rollback", "--match", "a", "--match", "*", "--json"))["added"], 1)

    def test_transactions_that_the_moment_may_cut_are_named(self) -> None:
        self.tool("create", *[self.start(*IN_CLUSTER, "--enable-debug-command", "yes") for _ in range(3)],
                  "--replicas", 0, "--yes")
        self.settle()
        self.write(DATA)
        node = self.nodes[0]
        slot = own_row(node).slots[0]
        # A further pin of a transaction: kind, the decider's shard, its epoch, the holder, the slot of the decision.
        name = b"s" + b"\xab" * 20 + struct.pack("<QQH", 2, 7, 0)
        node.ask("DEBUG", "RECORD", slot, name, "")
        during = self.moment()
        node.ask("DEBUG", "RECORD", slot, name)
        after = self.moment()
        self.flush()
        warning = f"transaction abababab-2-7. Other shards may include its writes, but they are not yet in slot {slot}."
        self.assertNotIn("transaction", self.tool("diff", "--at", after))
        self.assertEqual(json.loads(self.tool("diff", "--at", during, "--json"))["open_transactions"],
                         [{"id": "abababab-2-7", "slots": str(slot)}])
        self.assertIn(warning, self.tool("backup", os.path.join(self.folder, "cut"), "--at", during))
        self.assertIn(warning, self.tool("undo", "--to", during, "--yes"))
        self.assertEqual(self.data(), DATA)
        self.assertEqual(node.ask("DEBUG", "RECORD"), [])

    def test_keys_get_the_room_that_later_removals_make(self) -> None:
        node = self.start()
        node.ask("SETRANGE", "early", 5_000_000, "x")
        then = self.moment()
        node.ask_in_turn([("FLUSHALL",), ("SELECT", 1), ("SETRANGE", "late", 20_000_000, "x"), ("SELECT", 0)])
        node.ask("CONFIG", "SET", "maxmemory", 20_000_000)
        self.assertIn("1 key recreated, 0 overwritten and 1 removed", self.tool("undo", "--to", then, "--yes"))
        self.assertEqual(node.ask("STRLEN", "early"), 5_000_001)

    def test_what_cannot_be_done_is_refused_before_anything_changes(self) -> None:
        node = self.start()
        node.ask("SET", "a", 1)
        then = self.moment()
        node.ask("SET", "a", 2)
        for words, status, reason in (
                (["--to", "2100-01-01 00:00"], 69, "is in the future"), (["--to", "10m"], 64, "is not a valid time"),
                (["--before", "FLUSHALL"], 69, "no record of FLUSHALL"), (["--to", then, "--db", 99], 69, "rejected UNDO"),
                (["--to", then, "--keys", os.devnull], 69, "contains no keys"), (["--to", then, "--match", ""], 64, "is empty"),
                (["--to", then, "--keys", os.path.join(self.folder, "none")], 69, "cannot read"),
                (["--to", then, "--db", 0, "--db", 1], 64, "only once"),
                (["--before", "DEL", "--rollback", "--keep-newer"], 64, "not allowed with"),
                (["--to", then, *(f"--match={number}" for number in range(65))], 64, "at most 64 times"),
                (["--to", then, "--shard", "7"], 69, "matches no node"),
                (["--to", then, "--node", self.start("--appendonly", "no")], 69, "needs appendonly yes")):
            self.assertIn(reason, self.tool("undo", *words, "--yes", status=status))
        said = self.tool("undo", "--to", "24h ago", "--yes", status=69)
        self.tool("diff", "--at", re.findall(r"only since (\S+), which is the earliest recovery point", said)[0])
        other = self.start(program=REDIS_SERVER)
        for words in (["history"], ["diff", "--at", then], ["undo", "--to", then], ["backup", self.folder, "--at", "now"]):
            self.assertRegex(self.tool(*words, "--node", other, status=69), r"\A[^\n]*recovery requires Tarn\n\Z")
        job = node.ask("UNDO", "DIFF", "AT", node.now_ms(), "SUPPLIED")
        with mock.patch("tarn_cluster.subcommands.undo.undo_job.BUSY_SECONDS_MAX", 0):
            self.assertIn(f"UNDO CANCEL {job} to cancel it", self.tool("undo", "--to", then, "--yes", status=69))
        self.assertEqual(node.data(), {b"a": b"2"})

    def test_former_owners_supply_the_past_of_moved_slots(self) -> None:
        self.create(2)
        first, second = self.primaries()
        moved = sorted({slot_of(key) for key in first.data()})[:4]
        then = self.moment()
        wrong = dict.fromkeys(DATA, b"wrong")
        self.write(wrong)
        young = self.start(*IN_CLUSTER)
        first.ask("CLUSTER", "MEET", *young.address)
        self.settle()

        def move(slot: int, target: Node, *words: str) -> None:
            self.tool("reshard", "--from", first, "--to", target, "--slot", slot, "--yes", *words)
            self.settle()
        move(moved[0], second)
        move(moved[1], second, "--key-by-key")
        move(moved[2], young)

        # Ctrl-C while two jobs wait for the tool: both end, so the nodes take new ones.
        def interrupt(job: UndoJob, _piece: bytes) -> None:
            os.kill(os.getpid(), signal.SIGINT)
            job.wait()
        with mock.patch.object(UndoJob, "write", interrupt):
            self.tool("diff", "--at", then, "--shard", second, status=130)
        for node in (first, second):
            node.ask("UNDO", "HISTORY")
        said = self.tool("undo", "--to", then, typed=b"y\n")
        self.assertIn(f"{second}  reads the history of 2 slots ({moved[0]},{moved[1]}) from {first}", said)
        self.assertIn(f"{young}  reads the history of slot {moved[2]} from {first}", said)
        self.assertEqual(self.data(), DATA)
        self.tool("undo", "--before", "UNDO", "--yes")
        self.assertEqual(self.data(), wrong)
        named = [next(key for key in DATA if slot_of(key) == slot) for slot in moved[::3]]
        self.tool("undo", "--to", then, "--keys", "-", "--yes", typed=b"\n".join(named))
        self.assertEqual(self.data(), {**wrong, **{key: DATA[key] for key in named}})

        backup = os.path.join(self.folder, "backup")
        self.tool("backup", backup, "--at", then)

        # Without its log, the first node has no past for itself or for others.
        first.ask("CONFIG", "SET", "appendonly", "no")
        wait_until("it has no past", lambda: first.info("tarn_undo_earliest_ms") == "-1")
        self.assertRegex(self.tool("undo", "--to", then, "--yes", status=69), f"{first} has no history.*--shard.*{second}")
        self.assertRegex(self.tool("backup", backup + "2", "--at", then, status=69), f"{first} has no history")
        self.assertEqual(os.listdir(self.folder), ["backup"])
        self.write(wrong)
        said = self.tool("undo", "--to", then, "--shard", second, "--yes", status=1)
        self.assertIn(f"Not undone: 2 slots ({moved[0]},{moved[1]}): no node retains their history", said)
        self.assertEqual(second.data(), {key: b"wrong" if slot_of(key) in moved else DATA[key] for key in second.data()})

        self.flush()
        self.assertRegex(self.tool("restore", backup, "--yes"), r"2 files from 2\S+ \(point-in-time backup\)")
        self.assertEqual(self.data(), DATA)

    def test_a_slot_that_moves_during_an_undo_gets_another_round(self) -> None:
        self.create(2)
        first, second = self.primaries()
        slot = slot_of(min(first.data()))
        self.flush()

        def move(_jobs: UndoJobs) -> None:
            second.ask("CLUSTER", "MIGRATION", "IMPORT", slot, slot)
            wait_until("the slot has moved", lambda: slot in own_row(second).slots and slot not in own_row(first).slots)
        with self.at_apply(first, move):
            self.tool("undo", "--before", "FLUSHALL", "--yes")
        self.assertEqual(self.data(), DATA)

        # A slot that was half moved at the moment was whole at no node.
        first.ask("CLUSTER", "SETSLOT", slot, "IMPORTING", own_row(second).id)
        second.ask("CLUSTER", "SETSLOT", slot, "MIGRATING", own_row(first).id)
        said = self.tool("backup", os.path.join(self.folder, "backup"), "--at", "now", status=69)
        self.assertIn(f"no backup was created: no node retains slot {slot} as of", said)


if __name__ == "__main__":
    unittest.main()
