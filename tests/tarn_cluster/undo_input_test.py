"""What `tarn-cluster undo` makes of times, files of keys, notes and clocks. No server is needed."""

import os
import random
import time
import unittest
from datetime import datetime
from typing import Dict, List, Optional
from unittest import mock

from tarn_cluster.connection.link import Access, Address, NodeError
from tarn_cluster.model.key_file import key_text, parse_keys
from tarn_cluster.model.node import Node
from tarn_cluster.model.times import moment_text, parse_time
from tarn_cluster.subcommands.undo.undo_notes import GoalBefore, History, Minute, Note, Sought
from tarn_cluster.subcommands.undo.undo_screen import history_lines
from tarn_cluster.subcommands.undo.undo_shards import Clock, clock_warnings

NOW_MS = 1798281725250          # 2026-12-26T10:42:05.250Z
MINUTE_MS = 60000
TIMES = {"now": "26T11:42:05.250", "11:42": "26T11:42:00", "11:42:05.25": "26T11:42:05.250", "9:05": "26T09:05:00",
         "11:42:06": "25T11:42:06", "10:42Z": "26T11:42:00", "90s ago": "26T11:40:35.250", " 2H  ago": "26T09:42:05.250",
         "10m ago": "26T11:32:05.250", "@1798281725": "26T11:42:05", "@1798281725.123456": "26T11:42:05.123",
         "2026-12-24 08:00:01": "24T08:00:01", "2026-12-24T08:00:01.5Z": "24T09:00:01.500",
         "2026-12-24 08:00 UTC": "24T09:00:00", "2026-12-24 08:00:01 -0230": "24T11:30:01"}
KEYS = b'a\n\nuser:\xc3\xa4 1\n"\\x00\\xff\\n\\"\\\\"\na\n  \n 2) "b "\n""'


def mutated(sample: bytes, dice: random.Random) -> bytes:
    """The sample with a few bytes replaced, added or taken out."""
    for _ in range(dice.randint(1, 3)):
        at = dice.randint(0, len(sample))
        sample = sample[:at] + bytes(dice.choices(b'0129:.-+ @"\\x\n\0\xff\xfe', k=dice.randint(0, 2))) \
            + sample[at + dice.randint(0, 2):]
    return sample


def node(port: int) -> Node:
    """A primary with one slot that reaches back a day."""
    return Node(str(port), Address("h", port), 0, frozenset(), "", (port,), {}, {},
                info={"tarn_undo_earliest_ms": str(NOW_MS - 1440 * MINUTE_MS)})


def note(ago_ms: int, keys: int, command: str = "FLUSHALL", name: str = "") -> Note:
    """Its position grows with its time."""
    return Note(NOW_MS - ago_ms, NOW_MS - ago_ms, command, "", "c:1", name, "default", keys)


class Input(unittest.TestCase):
    """Each test is named after what it proves."""

    def setUp(self) -> None:
        os.environ["TZ"] = "CET-1CEST,M3.5.0,M10.5.0/3"
        time.tzset()

    def test_times_are_read_in_each_form_and_printed_times_are_read_back(self) -> None:
        for text, local in TIMES.items():
            self.assertEqual(moment_text(parse_time(text).resolve(NOW_MS)), f"2026-12-{local}+01:00")
        for text in ("", "10", "25:00", "10m", "2026-02-30 10:00", "2026-12-26", "@1798281725250", "0001-01-01 00:00"):
            with self.assertRaisesRegex(ValueError, "is not a valid time", msg=text):
                parse_time(text)
        for text, reason in (("2026-10-25 02:30", "occurs twice"), ("2026-03-29 02:30", "does not exist")):
            with self.assertRaisesRegex(ValueError, reason + ".*add the UTC offset"):
                parse_time(text)
        with self.assertRaisesRegex(ValueError, "occurs twice"):
            parse_time("02:30").resolve(int(datetime(2026, 10, 25, 4).timestamp() * 1000))
        dice = random.Random(1)
        for text in list(TIMES) * 100:
            try:
                time_ms = parse_time(mutated(text.encode(), dice).decode("latin-1")).resolve(NOW_MS)
            except ValueError:
                continue
            self.assertEqual(parse_time(moment_text(time_ms)).resolve(0), time_ms)

    def test_a_file_of_keys_is_read_however_it_was_saved_and_printed_keys_are_read_back(self) -> None:
        keys = {b"a", "user:ä 1".encode(), b'\0\xff\n"\\', b"b ", b""}
        files = [KEYS.decode().replace("\n", end).encode(encoding) for end in ("\n", "\r\n", "\r")
                 for encoding in ("utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "utf-32")]
        for content in files:
            self.assertEqual(parse_keys(content), keys, content)
        for content, reason in ((b"", "no key"), (b"\xef\xbb\xbf\r\n \n", "no key"), (b'a\n"b', "line 2 .*quote"),
                                (b'"a" "b"', "not a single"), (b"a \n", 'whitespace.*"a "'), (b"abc\0def", "NUL byte"),
                                (b"\xff\xfea", "UTF-16.*not valid")):
            with self.assertRaisesRegex(ValueError, reason, msg=content):
                parse_keys(content)
        dice = random.Random(1)
        for content in files * 100:
            try:
                keys = parse_keys(mutated(content, dice))
            except ValueError:
                continue
            texts = [key_text(key) for key in keys]
            self.assertTrue(all(text.isprintable() for text in texts))
            self.assertEqual(parse_keys("\n".join(texts).encode()), keys)

    def before(self, command: str, logs: Dict[int, List[Note]], database: Optional[int] = None) -> GoalBefore:
        """The goal over nodes with these notes, by port."""
        def read(_jobs: object, asked: Node, since_ms: int) -> History:
            return History([entry for entry in logs[asked.address.port] if entry.time_ms >= since_ms], 0, [])
        jobs = mock.Mock(access=Access(), all=lambda work, items: [work(item) for item in items])
        with mock.patch("tarn_cluster.subcommands.undo.undo_notes.read_history", read):
            return GoalBefore(jobs, [[node(port)] for port in logs], Sought(command, database), NOW_MS)

    def test_each_shard_goes_before_its_own_note_of_the_last_command_that_changed_keys(self) -> None:
        long_ms = 100 * MINUTE_MS
        logs = {1: [note(long_ms + 20, 5), note(long_ms + 1, 0)], 2: [note(long_ms, 7), note(50, 0)],
                3: [note(long_ms + 90000, 9), note(9, 2000, "DEL")]}
        goal = self.before("FLUSHALL", logs)
        self.assertEqual([goal.moment_at(node(port)).note for port in logs], [logs[1][0], logs[2][0], None])
        self.assertEqual(goal.moment_at(node(3)).words, ("AT", NOW_MS - long_ms - 21))
        self.assertRegex("\n".join(goal.remarks), "that changed no keys.\n.*changed 9 keys shortly before")
        with self.assertRaisesRegex(NodeError, "no record of SWAPDB, only of DEL, FLUSHALL"):
            self.before("SWAPDB", logs)

    def test_flushes_by_hand_are_one_change_unless_an_undo_came_between(self) -> None:
        logs = {1: [note(40000, 5)], 2: [note(45000, 6), note(30000, 0, "UNDO")], 3: [note(9000, 7), note(50, 0, "UNDO")]}
        goal = self.before("FLUSHALL", logs)
        self.assertEqual([goal.moment_at(node(port)).note for port in logs], [logs[1][0], None, logs[3][0]])
        self.assertEqual(goal.remarks, [])

    def test_the_plan_warns_of_a_command_with_other_arguments_in_the_same_millisecond(self) -> None:
        """Version 0.5.0 notes the shares of a relaxed request in this way."""
        logs = {port: [note(100, 600, "UNLINK")._replace(arguments=f"key{port}", transaction="")] for port in (1, 2)}
        self.assertRegex("\n".join(self.before("UNLINK", logs).remarks), "another UNLINK changed 600 keys.*--until")

    def test_a_database_chooses_among_the_notes_of_flushdb(self) -> None:
        logs = {1: [note(300, 5, "FLUSHDB"), note(100, 6, "FLUSHDB")._replace(arguments="async (db 1)")]}
        self.assertEqual([self.before("FLUSHDB", logs, database).moment_at(node(1)).note for database in (0, 1, None)],
                         [logs[1][0], logs[1][1], logs[1][1]])
        with self.assertRaisesRegex(NodeError, "no record of FLUSHDB in database 2. "):
            self.before("FLUSHDB", logs, 2)

    def test_an_undo_that_took_minutes_is_one_change(self) -> None:
        name = f"tarn-cluster-{NOW_MS - 30 * MINUTE_MS}"
        logs = {1: [note(31 * MINUTE_MS, 0, "UNDO", "tarn-cluster-1"), note(29 * MINUTE_MS, 0, "UNDO", name),
                    note(5, 0, "UNDO", name)], 2: [note(20 * MINUTE_MS, 0, "UNDO", name)]}
        goal = self.before("UNDO", logs)
        self.assertEqual([goal.moment_at(node(port)).note for port in logs], [logs[1][1], logs[2][0]])

    def test_clocks_are_warned_of_only_if_they_certainly_differ(self) -> None:
        def warnings(*leads_ms: int, trip_ms: int = 1) -> str:
            return " ".join(clock_warnings([Clock(Address("h", i + 1), 0, lead - trip_ms, lead + trip_ms)
                                            for i, lead in enumerate(leads_ms)]))
        self.assertEqual(warnings(0, 50) + warnings(0, 3000, trip_ms=2500), "")
        self.assertIn("h:2 is 0.5 s ahead of the clock on h:1", warnings(0, 500))
        self.assertIn("60.0 s behind this machine's", warnings(-MINUTE_MS, -MINUTE_MS))

    def test_a_terminal_gets_the_latest_and_the_largest_of_a_long_history(self) -> None:
        history = History([note(1000 - i, 7777 if i == 3 else 2000) for i in range(100)], 0,
                          [Minute(NOW_MS + i * MINUTE_MS, 1, 8888 if i == 9 else 0, 0, 0) for i in range(60)])
        lines = history_lines([node(1)], history, True)
        self.assertLess(len(lines), 25)
        for text in ("7,777", "8,888", moment_text(history.notes[-1].before_ms), "100 bulk changes and 60 minutes"):
            self.assertIn(text, "\n".join(lines))
        self.assertGreater(len(history_lines([node(1)], history, False)), 160)


if __name__ == "__main__":
    unittest.main()
