#!/usr/bin/python3
"""Moves a Redis Cluster of six nodes to Tarn and back under a writer. Prints the times, and the writer's longest gap.

    tests/benchmark/from_redis.py TARN_SERVER REDIS_SERVER [KEYS]
"""

import os
import subprocess
import sys
import time

TOP = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
sys.path[:0] = [os.path.join(TOP, name) for name in ("utils", "redis-compat", "tests/tarn_cluster")]

# pylint: disable=wrong-import-position
from cluster_move_test import TwoClusters, Writer, address_of
from tarn_cluster.connection.link import Access
from tarn_cluster.move_from_redis.side import BATCH_KEYS, Batch, Side

FIRST_SLOTS = (0, 5461, 10923)
KEYS = 100_000
VALUE_BYTES = 100


def fill(side: Side, count: int) -> None:
    """Writes so many strings."""
    for first in range(0, count, BATCH_KEYS):
        keys = [b"key:%d" % number for number in range(first, min(first + BATCH_KEYS, count))]
        for part in side.route(Batch(side.nodes[0], 0, keys)):
            side.wire(part.node).ask_in_turn([("SET", key, os.urandom(VALUE_BYTES)) for key in part.keys])


def main(tarn_server: str, redis_server: str, keys: int) -> None:
    """Runs both directions, and checks the writes."""
    both = TwoClusters()
    try:
        redis = both.start(redis_server, FIRST_SLOTS, 3)
        tarn = both.start(tarn_server, FIRST_SLOTS, 3, "write-quorum 2\n")
        for node in tarn:
            node.ask("CONFIG", "SET", "appendonly", "yes")
        fill(Side(address_of(redis[0]), Access()), keys)
        writer = Writer(redis[0], tarn[0])
        for way in ([], ["--back"]):
            began, writer.gap_seconds_max = time.monotonic(), 0.0
            subprocess.run([os.path.join(TOP, "utils", "move-from-redis"), "127.0.0.1", str(redis[0].port), "--tarn",
                            tarn[0].address, "--yes", *way], check=True)
            writer.write_more()
            print(f"== {time.monotonic() - began:.1f} s in all; longest gap between two acknowledged writes: "
                  f"{writer.gap_seconds_max * 1000:.0f} ms", flush=True)
        both.check_writes(writer, redis)
    finally:
        both.doCleanups()


if __name__ == "__main__":
    if len(sys.argv) not in (3, 4):
        sys.exit(__doc__)
    main(os.path.abspath(sys.argv[1]), sys.argv[2], int(sys.argv[3]) if sys.argv[3:] else KEYS)
