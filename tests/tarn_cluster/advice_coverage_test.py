"""No trouble can be added to `check` without a scenario that follows its advice."""

import ast
import importlib
import re
import unittest
from pathlib import Path

import advice
from operations_test import read
from tarn_cluster.planning.check.findings import ADVISED_HERE, FOUND_HERE
from tarn_cluster.planning.check.trouble import Trouble

# The finding that `check` reports for each of the server's health warnings.
WARNINGS = {"no_map": Trouble.NO_TOPOLOGY, "two_clusters": Trouble.TWO_CLUSTERS, "no_majority": Trouble.NO_MAJORITY,
            "shard_down": Trouble.SHARD_DOWN, "no_quorum": Trouble.NO_QUORUM, "disk_full": Trouble.DISK_FULL,
            "disk_fails": Trouble.DISK_FAILS, "disk_low": Trouble.DISK_LOW, "half_moved": Trouble.MIGRATION_UNFINISHED,
            "few_voters": Trouble.FEW_VOTERS, "voters_together": Trouble.VOTERS_TOGETHER, "single_copy": Trouble.NO_REPLICA,
            "one_zone": Trouble.COPIES_TOGETHER, "one_host": Trouble.COPIES_TOGETHER,
            "users_differ": Trouble.SETTING_DIFFERS, "options_differ": Trouble.SETTING_DIFFERS,
            "home_unreachable": Trouble.HOME_UNREACHABLE, "site_awaits_contact": Trouble.SITE_AWAITS_CONTACT,
            "switchover_unfinished": Trouble.SWITCHOVER_UNFINISHED, "no_standby_copy": Trouble.NO_STANDBY_COPY,
            "few_standby_nodes": Trouble.FEW_STANDBY_NODES}


class Coverage(unittest.TestCase):
    """Each test is named after what it proves."""

    def test_each_trouble_has_a_scenario(self) -> None:
        for path in Path(__file__).parent.glob("advice_*_test.py"):
            importlib.import_module(path.stem)
        self.assertEqual(advice.COVERED, set(Trouble))

    def test_each_finding_has_a_trouble_of_its_own(self) -> None:
        sources = (path.read_text(encoding="utf-8") for path in Path(advice.TOP, "utils", "tarn_cluster").rglob("*.py"))
        kinds = [ast.unparse(node.args[0]) for source in sources if "Finding" in source for node in ast.walk(ast.parse(source))
                 if isinstance(node, ast.Call) and re.search(r"\bFinding(\._make)?$", ast.unparse(node.func))]
        self.assertCountEqual(kinds, [f"Trouble.{kind.name}" for kind in Trouble])

    def test_each_health_warning_has_a_trouble(self) -> None:
        titles = dict(re.findall(r'\] =\s+\{"(\w+)",\s+"(.*?)"', read("src/core/cluster/member/safety/weakness.c")))
        self.assertCountEqual(titles, WARNINGS)
        self.assertEqual([title for title in titles.values() if not title.startswith(ADVISED_HERE + FOUND_HERE)], [])
