"""Promotions, failbacks and switchovers under load, at a round trip of 80 ms with jitter and packet loss.

TARN_SITE_ROUNDS sets the number of rounds in the long tests (20). A round is a promotion and a switchover.
"""

import os
import unittest
from contextlib import closing

from drill import Drill
from two_sites import TwoSites

ROUNDS = int(os.environ.get("TARN_SITE_ROUNDS", "20"))
PROMOTIONS = (Drill.promote_after_cut, Drill.promote_after_crash) * 3 + (Drill.promote_during_switch,)
SWITCHOVERS = (Drill.switch, Drill.switch_and_resume, Drill.switch_and_turn_back, Drill.switch_after_partition,
               Drill.switch_with_cut_at_failover)
LIBRARY = "#!lua name=drill\nredis.register_function('length', function(keys) return #redis.call('GET', keys[1]) end)"
COLD_KEYS, COLD_VALUE_BYTES = 500, 1000


def run_rounds(cluster: TwoSites, rounds: int) -> Drill:
    """Every third round, beginning with the first, runs during resharding."""
    cluster.link.shape(80, jitter_ms=10, loss=0.005)
    drill = Drill(cluster)
    switchovers = SWITCHOVERS + ((Drill.switch_with_crash,) if "write-quorum 2" in cluster.config else ())
    for number in range(rounds):
        for steps in (PROMOTIONS, switchovers):
            print(f"round {number + 1}, ", end="")
            drill.run(steps[number % len(steps)], is_resharding=number % 3 == 0)
    return drill


class Drills(unittest.TestCase):
    """Each test has its own cluster."""

    def test_one_round(self) -> None:
        with TwoSites(shards=2) as cluster:
            cluster.form()
            run_rounds(cluster, 1)

    def test_write_quorum_auto(self) -> None:
        with TwoSites(shards=3) as cluster:
            cluster.form()
            run_rounds(cluster, ROUNDS)

    def test_write_quorum_2(self) -> None:
        with TwoSites(shards=2, copies=2, config="write-quorum 2") as cluster:
            cluster.form()
            run_rounds(cluster, ROUNDS)

    def test_tls_users_functions_and_tiered_storage(self) -> None:
        # The longer timeout allows for the TLS handshakes of eight nodes on a busy machine.
        config = ("write-quorum 2\nworkers 3\ncluster-node-timeout 3000\ncluster-shared-config yes\n"
                  "appendonly yes\nmaxmemory 256mb\ncold-size-max 1gb\ncold-spills-all yes")
        values = {f"cold:{index}": os.urandom(COLD_VALUE_BYTES) for index in range(COLD_KEYS)}
        with TwoSites(shards=2, copies=2, config=config, tls=True, password="admin-password") as cluster:
            cluster.form()
            cluster.east.ask("ACL", "SETUSER", "app", "on", ">app-password", "~cold:*", "+fcall", "+get")
            cluster.east.ask("FUNCTION", "LOAD", LIBRARY)
            node = cluster.east.nodes[0]
            with closing(node.connect(node.standalone_port)) as wire:
                wire.ask_in_turn([("SET", *pair) for pair in values.items()])
                self.assertEqual(wire.ask("WAITSTANDBY", 30000), 1)
            home = run_rounds(cluster, ROUNDS).home
            for node in cluster.running():
                self.assertGreater(int(node.info("cold")["tarn_cold_keys"]), 0)
                self.assertEqual(len(node.ask("FUNCTION", "LIST")), 1)
                with closing(node.connect(node.standalone_port)) as wire:
                    wire.ask("AUTH", "app", "app-password")
                    self.assertEqual(wire.ask("FCALL", "length", 1, "cold:0"), COLD_VALUE_BYTES)
                    if node.site is home:
                        self.assertTrue(wire.ask_in_turn([("GET", key) for key in values]) == list(values.values()))
