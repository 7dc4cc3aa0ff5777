"""docs/operations.md names what the product says today."""

import glob
import os
import re
import unittest
from typing import List

TOP = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..")


def read(pattern: str) -> str:
    """The text of these files. Strings that go on in the next line are joined."""
    texts = []
    for path in glob.glob(os.path.join(glob.escape(TOP), pattern), recursive=True):
        with open(path, encoding="utf-8") as file:
            texts.append(re.sub(r'"\s*\\?\n\s*f?"', "", file.read()))
    return "".join(texts)


def quoted_under(heading: str) -> List[str]:
    """What the first column of the section's tables quotes."""
    section = read("docs/operations.md").split(f"\n## {heading}\n")[1].split("\n##")[0]
    cells = re.findall(r"^\| (.*?) \|", section, re.MULTILINE)
    quoted = [text for cell in cells for text in re.findall(r"`([^`]*)`", cell)]
    assert quoted
    return quoted


class Operations(unittest.TestCase):
    """Each test is named after what it proves."""

    def test_each_cause_of_waits_has_a_row(self) -> None:
        """In the order of the server's table."""
        self.assertEqual(quoted_under("Why is a client slow?"),
                         re.findall(r'\] =\s+\{"(\w+)"', read("src/core/execute/wait_causes.c")))

    def test_each_alert_has_a_row(self) -> None:
        """And no row is left of an alert that is gone."""
        self.assertEqual(set(quoted_under("Alerts")),
                         set(re.findall(r"- alert: (\w+)", read("utils/monitoring/alerts.yml"))))

    def test_warnings_and_findings_are_quoted_as_they_are_written(self) -> None:
        """An operator searches the page for the words of a line."""
        for heading, pattern in (("Warnings in the log", "src/**/*.c"),
                                 ("Findings of tarn-cluster check", "utils/tarn_cluster/planning/check/*.py")):
            source = read(pattern) + read("src/core/health/*.c")
            self.assertEqual([text for text in quoted_under(heading) if text not in source], [])
