"""The backup timer fires once a day, also when daylight saving time begins or ends."""

import os
import re
import shutil
import subprocess
import unittest
from datetime import datetime, timedelta
from pathlib import Path

TIMER = Path(__file__).parents[2] / "utils/systemd/tarn-backup.timer"
DAYS = 366
# These zones omit the hours that begin at 03:00, 02:00, 01:00 and 00:00.
ZONES = ("Europe/Helsinki", "America/New_York", "Europe/London", "America/Santiago")


class TimerTest(unittest.TestCase):
    """systemd-analyze computes the times as systemd does."""

    @unittest.skipUnless(shutil.which("systemd-analyze"), "systemd is not installed")
    def test_runs_are_24_hours_apart_in_every_time_zone(self) -> None:
        (calendar,) = re.findall(r"(?m)^OnCalendar=(.*)", TIMER.read_text(encoding="utf-8"))
        for zone in ZONES:
            text = subprocess.check_output(["systemd-analyze", "calendar", "--base-time=2027-01-01", f"--iterations={DAYS}", calendar],
                                           env={"PATH": os.environ["PATH"], "TZ": zone}, text=True)
            runs = [datetime.fromisoformat(found) for found in re.findall(r"\(in UTC\): \w+ (.*) UTC", text)]
            self.assertEqual(len(runs), DAYS, zone)
            self.assertEqual({later - earlier for earlier, later in zip(runs, runs[1:])}, {timedelta(days=1)}, zone)
