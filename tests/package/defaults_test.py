"""What new installations get: the config file, and the save rule of the entry script and of utils/run."""

import os
import re
import subprocess
import tempfile
import unittest
from pathlib import Path
from typing import List

TOP = Path(__file__).parents[2]
WITHOUT_WAL = "3600 1 300 100 60 10000"


def output(*words: object, given: str = "") -> str:
    """What a program prints that must succeed. The entry script changes neither its user nor any file."""
    return subprocess.run([str(word) for word in words], input=given, env={**os.environ, "SKIP_DROP_PRIVS": "1"},
                          capture_output=True, text=True, check=True).stdout


def settings(text: str) -> List[str]:
    """The lines of a config file that are no comments."""
    return re.findall(r"(?m)^[^#\n].*", text)


class DefaultsTest(unittest.TestCase):
    """Each test is named after what it proves."""

    def setUp(self) -> None:
        self.server = os.path.abspath(os.environ["TARN_SERVER"])
        folder = tempfile.TemporaryDirectory()  # pylint: disable=consider-using-with
        self.addCleanup(folder.cleanup)
        self.file = Path(folder.name) / "tarn.conf"

    def test_a_new_file_sets_only_the_given_options(self) -> None:
        """The built-in save rules need no line."""
        for words, lines in (([], []), (["--port", "6379"], ["port 6379"]), (["--save", ""], ['save ""']),
                             (["--save", "60 1"], ["save 60 1"]), (["--appendonly", "no"], ["appendonly no"])):
            self.assertEqual(settings(output(self.server, "--print-new-config", *words)), lines)

    def test_the_comments_of_a_new_file_are_all_other_options_with_their_defaults(self) -> None:
        """Removing each # gives the file of --print-config."""
        uncommented = re.sub(r"(?m)^#(?=[a-z])", "", output(self.server, "--print-new-config"))
        self.assertEqual(settings(uncommented), settings(output(self.server, "--print-config")))

    def test_the_package_finds_the_lines_that_it_changes(self) -> None:
        """The package's file comes from the expressions of sed in debian/rules."""
        rules = (TOP / "utils/debian/rules").read_text()
        script = "\n".join(re.findall(r"-e '(s\|.*\|)'", rules))
        packaged = output("sed", script, given=output(self.server, "--print-new-config"))
        self.assertCountEqual(settings(packaged), ["bind 127.0.0.1 -::1", "dir /var/lib/tarn",
                                                   "logfile /var/log/tarn/tarn-server.log"])

    def test_the_file_of_the_image_keeps_protected_mode_on(self) -> None:
        """The entry script switches protected mode off unless the file has a line for it."""
        words = re.search(r"tarn-server (--print.*) >", (TOP / "utils/container/Containerfile").read_text())[1]
        self.file.write_text(output(self.server, *words.split()))
        lines = settings(output(TOP / "utils/container/entrypoint", self.server, self.file, "--print-config"))
        self.assertIn("protected-mode yes", lines)
        self.assertIn("save 3600 1", lines)

    def test_the_scripts_save_hourly_unless_the_caller_decides_or_has_no_log(self) -> None:
        """The scripts leave the rules to the server."""
        self.file.write_text("appendonly no\n")
        cases = (([], "3600 1"), (["--appendonly", "yes"], "3600 1"), (["--appendonly", "no"], WITHOUT_WAL),
                 (["--AppendOnly no"], WITHOUT_WAL), (["--save", "60", "1"], "60 1"), (["--save", ""], '""'),
                 ([self.file], WITHOUT_WAL), (["--include", self.file], WITHOUT_WAL), (["-"], "3600 1"))
        for script in ([TOP / "utils/container/entrypoint", self.server], [TOP / "utils/run"]):
            for words, rules in cases:
                with self.subTest(script=script[0].name, words=words):
                    text = output(*script, *words, "--dir", self.file.parent, "--print-config")
                    self.assertIn(f"save {rules}", settings(text))
