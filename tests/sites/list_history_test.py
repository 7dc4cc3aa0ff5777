"""The checker of the drills rejects each kind of violation."""

import unittest
from dataclasses import replace

from list_history import Operation, Promotion, check

FIRST = Operation("a", b"1", "east", began=1, ended=2, length=1)
SECOND = Operation("a", b"2", "east", began=3, ended=4, length=2)
OTHER_KEY = Operation("b", b"3", "east", began=5, ended=6, length=1)
PROMOTION = Promotion("east", began=10, fenced=20, shards={"a": 0, "b": 0})


class Checker(unittest.TestCase):
    """Histories of a few operations."""

    def test_each_shard_may_lose_its_own_suffix(self) -> None:
        promotion = replace(PROMOTION, shards={"a": 0, "b": 1})
        self.assertEqual(check([FIRST, SECOND, OTHER_KEY], {"a": [b"1"], "b": [b"3"]}, promotion), [SECOND])

    def test_violations_are_rejected(self) -> None:
        for message, history, lists, promotion in (
                ("applied twice", [FIRST], {"a": [b"1", b"1"]}, None),
                ("never written", [], {"a": [b"1"]}, None),
                ("changed its position", [FIRST, SECOND], {"a": [b"2"]}, PROMOTION),
                ("follows a later", [replace(FIRST, began=5, ended=6), SECOND], {"a": [b"1", b"2"]}, None),
                ("stale", [FIRST, replace(SECOND, value=b"", length=0)], {"a": [b"1"]}, None),
                ("did not exist", [FIRST, replace(SECOND, value=b"")], {"a": [b"1"]}, None),
                ("write was lost", [FIRST], {"a": []}, None),
                ("write was lost", [replace(FIRST, began=21, ended=22)], {"a": []}, PROMOTION),
                ("write was lost", [replace(FIRST, site="west", began=11, ended=12)], {"a": []}, PROMOTION),
                ("after WAITSTANDBY", [replace(FIRST, is_on_standby=True)], {"a": []}, PROMOTION),
                ("not a suffix", [FIRST, OTHER_KEY], {"a": [], "b": [b"3"]}, PROMOTION)):
            with self.subTest(message), self.assertRaisesRegex(AssertionError, message):
                check(history, lists, promotion)
