"""The decisions of the preStop hook. helm/releases.py runs the hook in pods."""

import runpy
import unittest
from pathlib import Path

HOOK = runpy.run_path(str(Path(__file__).parents[2] / "utils/container/prestop"))
Pod, reason_to_wait, is_shutdown = HOOK["Pod"], HOOK["reason_to_wait"], HOOK["is_shutdown"]
HEALTHY = Pod("", True, "")


class PreStopTest(unittest.TestCase):

    def test_the_last_copy_waits_even_if_it_is_not_ready_or_dns_is_down(self) -> None:
        own = Pod("1", False, "last copy")
        for pods in ([], [own], [own, None, None], [own, HEALTHY, HEALTHY, None]):
            self.assertFalse(is_shutdown(pods))
            self.assertEqual(reason_to_wait(own, pods), "last copy")

    def test_pods_that_are_deleted_together_take_turns(self) -> None:
        first, second, _ = pods = [Pod("1", True, ""), Pod("2", True, ""), HEALTHY]
        self.assertFalse(is_shutdown(pods) or reason_to_wait(first, pods))
        self.assertTrue(reason_to_wait(second, pods))

    def test_a_broken_pod_can_be_replaced_while_another_waits_for_it(self) -> None:
        waiting, broken = pods = [Pod("1", True, "last copy"), Pod("2", False, "")]
        self.assertFalse(is_shutdown(pods) or reason_to_wait(broken, pods))
        self.assertTrue(reason_to_wait(waiting, pods))

    def test_an_isolated_pod_stops_if_all_others_work(self) -> None:
        own = Pod("1", False, "no leader")
        self.assertFalse(reason_to_wait(own, [own, HEALTHY, HEALTHY]))

    def test_deleting_all_running_pods_is_a_shutdown(self) -> None:
        self.assertTrue(is_shutdown([Pod("1", True, "quorum"), Pod("2", True, "quorum"), None]))
