#!/usr/bin/python3
"""Migrates a single Redis into a three-node cluster and back under a writer, without and with three Sentinels. Prints
the tool's write pause and the writer's longest gap.

    tests/benchmark/from_single_redis.py TARN_SERVER REDIS_SERVER [KEYS]
"""

import os
import sys
from unittest import mock

TOP = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
sys.path[:0] = [os.path.join(TOP, name) for name in ("utils", "redis-compat", "tests/tarn_cluster")]

# pylint: disable=wrong-import-position
from shard_move_test import Setup, at
from tarn_cluster.move_from_redis.cluster_move import PAUSE_MS

KEYS = 100_000
VALUE_BYTES = 100


def measure(redis_server: str, keys: int, sentinels: int) -> None:
    """Runs both directions, and checks the writes."""
    setup = Setup()
    try:
        setup.start(program=redis_server)
        for node in setup.tarn:
            node.ask("CONFIG", "SET", "appendonly", "yes")
        at(setup.redis).ask("DEBUG", "POPULATE", keys, "key", VALUE_BYTES)
        if sentinels:
            setup.start_sentinels(sentinels, redis_server)
        writer = setup.new_writer()
        for way in ([], ["--back"]):
            if way:
                setup.wait_for_redis()
            writer.gap_seconds_max = 0.0
            print(setup.tool("--pause", str(PAUSE_MS), "--sample", "1000", *way), end="")
            writer.write_more()
            print(f"== longest gap between two acknowledged writes: {writer.gap_seconds_max * 1000:.0f} ms", flush=True)
        setup.check_writes(writer, setup.redis)
    finally:
        setup.doCleanups()


if __name__ == "__main__":
    if len(sys.argv) not in (3, 4):
        sys.exit(__doc__)
    with mock.patch("shard_move_test.TARN_SERVER", os.path.abspath(sys.argv[1])):
        for count in (0, 3):
            measure(sys.argv[2], int(sys.argv[3]) if sys.argv[3:] else KEYS, count)
