"""history and undo --before for requests that are large only when all shards are counted."""

import itertools
import json
import unittest
from typing import List, Sequence, Tuple

from compat.server import port_pick
from tarn_cluster.connection.link import Access, Address, Link, Word
from tarn_cluster.model.node import own_row
from tarn_cluster.model.slots import slot_of
from tarn_cluster.subcommands.undo.undo_cut import Step, Wal, cut
from undo_test import ANSWER_SECONDS_MAX, IN_CLUSTER, Tools

FILL = "for i = 1, ARGV[1] do redis.call('SET', KEYS[1] .. i, 'bad') end"


def pairs(keys: Sequence[str], value: str) -> List[str]:
    """The arguments of an MSET."""
    return [word for key in keys for word in (key, value)]


class CrossShard(Tools):
    """Three shards, and a client at a standalone port."""

    def setUp(self) -> None:
        super().setUp()
        ports = [port_pick() for _ in range(3)]
        self.tool("create", *(self.start(*IN_CLUSTER, "--cluster-standalone-port", str(port)) for port in ports),
                  "--replicas", 0, "--yes")
        self.settle()
        self.client = Link(Address("127.0.0.1", ports[0]), Access(), ANSWER_SECONDS_MAX)
        self.addCleanup(self.client.close)
        self.tags = [next(f"{{{i}}}" for i in itertools.count() if slot_of(b"%d" % i) in slots)
                     for slots in (set(own_row(node).slots) for node in self.nodes)]

    def keys(self, name: str, *counts: int) -> List[str]:
        """The given number of key names for each shard."""
        return [f"{tag}{name}{i}" for tag, count in zip(self.tags, counts) for i in range(count)]

    def listed(self) -> List[List[Tuple[str, int]]]:
        """Each shard's bulk changes."""
        shards = {shard["node"]: shard for shard in json.loads(self.tool("history", "--json"))["shards"]}
        return [[(note["command"], note["keys"]) for note in shards[str(node)]["notes"]] for node in self.nodes]

    def check_undo(self, name: str, *mistake: Sequence[Word]) -> None:
        """The undo reverts the whole mistake, and keeps the write before it."""
        self.client.ask("MSET", *pairs(self.tags, self.moment()))
        before = self.data()
        self.moment()
        self.client.ask_each(mistake)
        self.assertFalse(self.data() == before)
        self.assertNotIn("may split", self.tool("undo", "--before", name, "--yes"))
        self.assertTrue(self.data() == before, name)

    def test_undo_finds_every_part_of_the_latest_request(self) -> None:
        old, keys = self.keys("old", 1001, 1, 1), self.keys("key", 1, 500, 500)
        self.client.ask_each([("MSET", *pairs(old + keys, "good")), ("DEL", *old)])
        self.check_undo("DEL", ("DEL", *keys))
        self.client.ask("MSET", *pairs(old, "good"))
        self.check_undo("MSET", ("MSET", *pairs(self.keys("key", 0, 501, 500), "bad")))
        self.check_undo("MSETNX", ("MSETNX", *pairs(self.keys("new", 500, 1, 500), "bad")))
        self.check_undo("EXEC", ("MULTI",), *(("SET", key, "bad") for key in keys), ("EXEC",))
        self.check_undo("EXEC", ("MULTI",), *(("EVAL", FILL, 1, tag, 400) for tag in self.tags), ("EXEC",))
        self.check_undo("UNLINK", ("CLIENT", "RELAXED", "ON"), ("GET", "a"), ("UNLINK", *keys), ("GET", "b"))

    def test_undo_keeps_another_request_on_another_shard(self) -> None:
        first, second = self.keys("key", 1001, 0, 0), self.keys("key", 0, 1001, 0)
        for name, good, bad in (
                ("MSET", [("MSET", *pairs(first, "a"))], [("MSET", *pairs(second, "b"))]),
                ("EVAL", [("EVAL", FILL, 1, self.tags[0], 1001)], [("EVAL", FILL, 1, self.tags[1], 1001)]),
                ("EXEC", *([("MULTI",), *(("SET", key, "c") for key in keys), ("EXEC",)] for keys in (first, second)))):
            self.client.ask_each(good)
            self.check_undo(name, *bad)

    def test_history_counts_each_key_of_a_request_once(self) -> None:
        self.client.ask("MSET", *pairs(self.keys("key", 500, 499, 1), "not large"))
        self.client.ask("MSET", *pairs(self.keys("key", 500, 500, 1), "large"))
        self.client.ask("SADD", self.tags[0], *range(1001))
        self.client.ask("DEL", self.tags[0], *self.keys("key", 0, 2, 0))
        self.assertEqual(self.listed(), [[("MSET", 500), ("DEL", 1)], [("MSET", 500), ("DEL", 2)], [("MSET", 1)]])
        self.assertIn("before MSET", self.tool("undo", "--before", "MSET", "--shard", self.nodes[2], "--dry-run"))
        self.tool("reshard", "--from", self.nodes[0], "--to", self.nodes[1], "--slot", slot_of(self.tags[0].encode()), "--yes")
        self.client.ask("FLUSHALL")
        self.assertEqual([notes[-1] for notes in self.listed()], [("FLUSHALL", 0), ("FLUSHALL", 998), ("FLUSHALL", 1)])
        self.tool("reshard", "--from", self.nodes[1], "--to", self.nodes[2], "--slot", slot_of(self.tags[0].encode()), "--yes")
        self.settle()
        self.assertEqual(self.tool("undo", "--before", "FLUSHALL", "--yes").count("(998 keys)"), 1)
        self.assertEqual(self.client.ask("DBSIZE"), 999)


class Cut(unittest.TestCase):
    """One transaction on two shards. Both have the initial offset 100 and the limit 200."""

    def test_a_transaction_is_included_on_all_shards_or_on_none(self) -> None:
        for decision, part, expected in (
                (50, [("p", 40, 0), ("c", 150, 45)], "a:100,b:100+50+1"),       # the commit is late
                (None, [("c", 150, 0)], "a:100,b:100+50+1"),                    # decided before the start
                (50, [("p", 120, 0), ("c", 150, 125)], "a:100,b:125+25+1"),     # the prepare is late, too
                (50, [("p", 40, 0), ("c", 150, 155)], "a:100,b:155"),           # a flush cannot be reordered
                (150, [("p", 40, 0), ("c", 50, 45)], "a:155,b:100"),            # the decision is late
                (150, [("p", 40, 0), ("c", 150, 45)], "a:100,b:100+51"),        # excluded
                (None, [("p", 40, 0), ("e", 150, 0)], "a:100,b:100+51"),        # aborted
                (150, [("p", 120, 0)], "a:100,b:100"),                          # not begun
                (50, [("p", 120, 0)], None),                                    # not finished
                (None, [], None),                                               # prepared before the start
                (None, [("p", 40, 0), ("c", 250, 45)], None)):                  # the decision may be unread
            decisions = [Step("d", "id", decision, decision + 5)] if decision else []
            steps = [Step(kind, "id", position, needs) for kind, position, needs in part]
            self.assertEqual(cut([Wal("a", 100, 200, set(), decisions), Wal("b", 100, 200, {"id"}, steps)]), expected, part)


if __name__ == "__main__":
    unittest.main()
