"""The undo checker of the tool. Each round damages a cluster, writes on while the cluster changes its shape, runs
`undo --keep-newer` beside a writer, and compares every key with a model.

TARN_UNDO_SEED and TARN_UNDO_ROUNDS choose the seed and the number of rounds."""

import itertools
import os
import random
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor
from typing import Callable, Dict, List, Set

from tarn_cluster.model.node import own_row
from tarn_cluster.model.slots import slot_of
from undo_newer_test import Operations
from undo_test import DATA, IN_CLUSTER

SEED = int(os.environ.get("TARN_UNDO_SEED", "1"))
ROUNDS = int(os.environ.get("TARN_UNDO_ROUNDS", "2"))
KEYS = [b"key:%d" % i for i in range(600)]
WRITES = 40                     # between two operations
OPERATIONS_PER_ROUND = 3
WRITER_PAUSE_SECONDS = 0.005


class Checker(Operations):
    """`model` has the keys as clients have written them, and `written` the names since the damage."""

    def setUp(self) -> None:
        super().setUp()
        self.random = random.Random(SEED)
        self.model = dict(DATA)
        self.written: Set[bytes] = set()
        self.values = itertools.count()

    def write_keys(self, keys: List[bytes], goes_on: Callable[[], bool] = lambda: True) -> None:
        """Gives each key a unique value, or deletes it. A DEL that finds nothing is no write."""
        owners = {slot: node for node in self.primaries() for slot in own_row(node).slots}
        for key in itertools.takewhile(lambda _: goes_on(), keys):
            node, number = owners[slot_of(key)], next(self.values)
            if number % 3:
                self.model[key] = b"value %d" % number
                node.ask("SET", key, self.model[key])
                self.written.add(key)
            elif node.ask("DEL", key):
                self.model.pop(key, None)
                self.written.add(key)

    def operate(self, name: str) -> None:
        """Changes the cluster's shape. No node leaves, so every past stays."""
        if name == "add" or len(self.primaries()) == 1:
            self.tool("add", self.start(*IN_CLUSTER), "--yes")
            self.settle()
        source, target = self.random.sample(self.primaries(), 2)
        if name == "drain":
            self.drain(source)
        elif name == "new replica":
            self.promote(self.join(source))
        elif name == "kill":
            self.restart(self.random.choice([node for node in self.nodes if node.info("connected_slaves") == "0"]))
        elif name != "add":
            slots = set(own_row(source).slots)
            key = self.random.choice([key for key in KEYS if slot_of(key) in slots])
            self.move(slot_of(key), source, target, *["--key-by-key"] * (name == "key by key"))
            if name == "there and back":
                self.write_keys([key, key])
                self.move(slot_of(key), target, source)

    def damage(self, is_flush: bool) -> List[str]:
        """Returns the options that name the damage."""
        then = self.moment()
        if is_flush:
            self.flush()
            return ["--before", "FLUSHALL"]
        self.write_keys(self.random.sample(KEYS, len(KEYS) // 2))
        return ["--to", then, "--until", self.moment()]

    def undo_beside_a_writer(self, options: List[str]) -> None:
        has_ended = threading.Event()
        with ThreadPoolExecutor() as threads:
            writer = threads.submit(self.write_keys, self.random.sample(KEYS, len(KEYS) // 3),
                                    lambda: not has_ended.wait(WRITER_PAUSE_SECONDS))
            try:
                self.tool("undo", *options, "--keep-newer", "--yes")
            finally:
                has_ended.set()
            writer.result()

    def test_only_the_damage_goes_through_drains_moves_and_new_replicas(self) -> None:
        self.create(2)
        names = ["add", "drain", "new replica", "kill", "key by key", "there and back"]
        schedule = (name for _ in itertools.count() for name in self.random.sample(names, len(names)))
        for number in range(ROUNDS):
            self.write_keys(self.random.sample(KEYS, len(KEYS) // 2))
            before: Dict[bytes, bytes] = dict(self.model)
            options = self.damage(is_flush=(number + SEED) % 2 == 0)
            self.written.clear()
            operations = list(itertools.islice(schedule, OPERATIONS_PER_ROUND))
            for name in operations:
                self.write_keys(self.random.sample(KEYS, WRITES))
                self.operate(name)
            self.undo_beside_a_writer(options)
            self.model = {key: value for key in KEYS if (value := (self.model if key in self.written else before).get(key))}
            self.assertEqual(set(self.data().items()), set(self.model.items()),
                             f"TARN_UNDO_SEED={SEED}, round {number}: {options}, {operations}")


if __name__ == "__main__":
    unittest.main()
