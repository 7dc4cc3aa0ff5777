"""The decisions of the preStop hook. helm/releases.py runs the hook in pods."""

import runpy
import unittest
from pathlib import Path

HOOK = runpy.run_path(str(Path(__file__).parents[2] / "utils/container/prestop"))
Pod, reason_to_wait, is_shutdown = HOOK["Pod"], HOOK["reason_to_wait"], HOOK["is_shutdown"]
HEALTHY = Pod("", True, "", 3)
A_MINUTE_LATER = 60 * 10**9


class PreStopTest(unittest.TestCase):

    def test_the_last_copy_waits_even_if_it_is_not_ready_or_dns_is_down(self) -> None:
        own = Pod("1", False, "last copy")
        for pods in ([], [own], [own, None, None], [own, HEALTHY, HEALTHY, None]):
            self.assertFalse(is_shutdown(own, pods))
            self.assertEqual(reason_to_wait(own, pods), "last copy")

    def test_pods_that_are_deleted_together_take_turns(self) -> None:
        first, second, _ = pods = [Pod("1", True, ""), Pod("2", True, ""), HEALTHY]
        self.assertFalse(is_shutdown(first, pods) or reason_to_wait(first, pods))
        self.assertTrue(reason_to_wait(second, pods))

    def test_a_broken_pod_can_be_replaced_while_another_waits_for_it(self) -> None:
        waiting, broken = pods = [Pod("1", True, "last copy"), Pod("2", False, "")]
        self.assertFalse(is_shutdown(waiting, pods) or reason_to_wait(broken, pods))
        self.assertTrue(reason_to_wait(waiting, pods))

    def test_an_isolated_pod_stops_if_all_others_work(self) -> None:
        own = Pod("1", False, "no leader")
        self.assertFalse(reason_to_wait(own, [own, HEALTHY, HEALTHY]))

    def test_deleting_all_running_pods_is_a_shutdown(self) -> None:
        for is_ready in (True, False):
            pods = [Pod("1", is_ready, "quorum"), Pod("2", is_ready, "quorum"), None]
            self.assertTrue(is_shutdown(pods[0], pods) and is_shutdown(pods[1], pods))

    def test_deleting_the_broken_pods_that_block_an_update_spares_the_last_copy(self) -> None:
        pods = [Pod("1-a", False, "last copy"), *(Pod(f"{A_MINUTE_LATER}-{name}", False, "no leader") for name in "bc")]
        self.assertEqual([is_shutdown(pod, pods) for pod in pods], [False, True, True])

    def test_the_last_copy_waits_for_pending_pods_although_other_shards_are_ready(self) -> None:
        own = Pod("1", False, "last copy", 6)
        for nodes in (6, 0):    # A server without a topology reports no size.
            self.assertEqual(reason_to_wait(own, [own, *[Pod("", True, "", nodes)] * 4]), "last copy")
            self.assertFalse(reason_to_wait(own, [own, *[Pod("", True, "", nodes)] * 5]))
