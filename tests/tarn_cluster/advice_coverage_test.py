"""No trouble can be added to `check` without a scenario that follows its advice."""

import importlib
import re
import unittest
from pathlib import Path

import advice
from operations_test import read
from tarn_cluster.planning.check.findings_health import NOTED_ELSEWHERE, REMEDIES, REPORTED_ELSEWHERE
from tarn_cluster.planning.check.trouble import Trouble


class Coverage(unittest.TestCase):
    """Each test is named after what it proves."""

    def test_each_trouble_has_a_scenario(self) -> None:
        for path in Path(__file__).parent.glob("advice_*_test.py"):
            importlib.import_module(path.stem)
        self.assertEqual(advice.COVERED, set(Trouble))

    def test_the_tool_and_the_web_ui_name_only_rules_that_exist(self) -> None:
        rules = re.findall(r'(?:CRITICAL|WARNING|NOTE)\(\s*"(\w+)"', read("src/core/health/health_rules.c"))
        self.assertCountEqual(rules, set(rules))
        paths = [*Path(advice.TOP, "utils", "tarn_cluster").rglob("*.py"), *Path(advice.TOP, "src/node/server/page").rglob("*.js")]
        calls = (call for path in paths for call in re.findall(r"warns\((.*?)\)", path.read_text(encoding="utf-8")))
        named = {*REMEDIES, *REPORTED_ELSEWHERE, *NOTED_ELSEWHERE, *re.findall(r'"(\w+)"', " ".join(calls))}
        self.assertEqual(named - set(rules), set())
