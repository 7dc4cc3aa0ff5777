"""Wrong clocks on released nodes. `utils/upgrade-test COMMIT --clocks` runs these tests, and sets OLD_SERVER."""

import os
import time

from clocks_test import HOUR, REFUSED, ShiftedClocks
from undo_test import DATA, IN_CLUSTER, TARN_SERVER, Node

LISTED_MAX = 10000      # changes in a key history


class ReleasedClocks(ShiftedClocks):
    """Nodes run the released version by default."""

    def start(self, *options: str, program: str = "") -> Node:
        return super().start(*options, program=program or os.environ["OLD_SERVER"])

    def check_refusal(self, moment: str, reason: str) -> None:
        self.assertIn(reason, self.tool("undo", "--to", moment, "--yes", status=REFUSED))
        self.assertIn(reason, self.tool("backup", os.path.join(self.folder, "at"), "--at", moment, status=REFUSED))

    def test_healthy_nodes_are_rolled_back_until_their_clocks_differ(self) -> None:
        self.create(2)
        moment = self.moment()
        self.flush()
        self.follow(self.tool("undo", "--to", moment, "--yes"), "To take this undo back")
        self.assertEqual(self.data(), {})
        self.shift(self.nodes[1], HOUR)
        self.check_refusal(moment, f"the clock on {self.nodes[1]} differs")
        self.shift(self.nodes[1], 0)
        self.tool("undo", "--to", moment, "--yes")
        self.assertEqual(self.data(), DATA)

    def test_one_fast_timestamp_in_a_long_wal(self) -> None:
        node = self.start()
        node.ask("SET", "first", 1)
        self.shift(node, HOUR)
        node.ask("SET", "fast", 1)
        self.shift(node, 0)
        self.check_refusal("now", "set back")
        node.ask_each([("SET", *pair) for pair in DATA.items()])
        moment = self.moment()
        self.shift(node, 2 * HOUR)
        node.ask_each([("SET", key, 1) for key in range(LISTED_MAX + 1)])
        self.assertIn("set back", self.tool("undo", "--to", "90m ago", "--yes", status=REFUSED))
        self.tool("undo", "--to", moment, "--trust-timestamps", "--yes")
        self.assertEqual(node.data(), {b"first": b"1"})

    def test_a_current_replica_knows_a_step_forward(self) -> None:
        former, successor = self.start(*IN_CLUSTER, program=TARN_SERVER), self.start(*IN_CLUSTER)
        self.shift(former, -HOUR)
        self.tool("create", former, successor, "--replicas", 1, "--yes")
        self.fail_over_to(former)
        former.ask("SET", "key", "good")
        time.sleep(0.02)    # The server measures a step to within a few milliseconds.
        moment = f"@{time.time():.3f}"
        time.sleep(0.02)
        former.ask("SET", "key", "bad")
        self.step(former, 0)
        self.fail_over_to(successor)
        self.check_refusal(moment, "the clock was")
