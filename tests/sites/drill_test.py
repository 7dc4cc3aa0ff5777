"""Switchovers and promotions over a long-distance link."""

import unittest

from two_sites import TwoSites, wait_until


class Drills(unittest.TestCase):
    """Each test has its own cluster."""

    def test_one_round(self) -> None:
        with TwoSites(shards=2) as cluster:
            cluster.form()
            cluster.east.ask("SET", "key", "value")
            cluster.switch(cluster.west)
            cluster.link.cut()
            cluster.promote(cluster.east)
            self.assertEqual(wait_until("east serves", lambda: cluster.east.ask("GET", "key")), b"value")
            cluster.link.heal()
            cluster.settle(cluster.east)
