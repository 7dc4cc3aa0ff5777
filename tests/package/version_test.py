"""The version of the packages grows from commit to commit, in dpkg's order."""

import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

TOP = Path(__file__).parents[2]
COMMIT = "git commit -qa --allow-empty -m change"


class VersionTest(unittest.TestCase):

    def setUp(self) -> None:
        self.tree = Path(tempfile.mkdtemp(prefix="with a space "))
        self.addCleanup(shutil.rmtree, self.tree)
        (self.tree / "utils").mkdir()
        shutil.copy(TOP / "utils/package", self.tree / "utils")
        (self.tree / "configure.ac").write_text("AC_INIT([tarn], [1.2.3], [], [tarn], [])\n")

    def version_after(self, script: str, seconds: int = 0) -> str:
        """Runs a script whose commits have the given time, and returns the version of the directory it ends in."""
        env = {"PATH": os.environ["PATH"], "GIT_COMMITTER_DATE": f"{1_000_000_000 + seconds} +0000",
               "GIT_AUTHOR_NAME": "test", "GIT_COMMITTER_NAME": "test", "EMAIL": "test@localhost"}
        return subprocess.check_output(["sh", "-ec", f"{script}; utils/package --version"], cwd=self.tree, env=env,
                                       text=True).strip()

    def assert_ascending(self, versions: list[str]) -> None:
        for earlier, later in zip(versions, versions[1:]):
            self.assertEqual(subprocess.call(["dpkg", "--compare-versions", earlier, "lt", later]), 0, versions)

    def test_each_commit_has_a_higher_version(self) -> None:
        versions = [self.version_after(f"git init -q -b main; git add .; {COMMIT}", 10)]
        # In the same second, by a clock that is behind, and later.
        versions += [self.version_after(COMMIT, seconds) for seconds in (10, 5, 20)]
        versions.append(self.version_after(f'{COMMIT}; git clone -q --depth 1 "file://$PWD" shallow; cd shallow', 30))
        versions.append(self.version_after("echo >>configure.ac"))
        self.assert_ascending(versions)

    def test_a_release_is_between_the_snapshots_before_and_after_its_tag(self) -> None:
        before = self.version_after(f"git init -q -b main; git add .; {COMMIT}", 10)
        self.assertEqual(self.version_after(f"{COMMIT}; git tag -am release v1.2.3", 20), "1.2.3")
        changed = self.version_after("echo >>configure.ac")
        after = self.version_after(COMMIT, 30)
        following = self.version_after(f"sed -i s/1.2.3/1.2.4/ configure.ac; {COMMIT}", 40)
        # Up to version 0.4.0, all packages had the form of the first one.
        self.assert_ascending(["1.2.2+20300101000000.1.g01234567", before, "1.2.3", after, changed, following, "1.2.4"])
        self.assertEqual(self.version_after("git checkout -q v1.2.3^"), before)

    def test_without_git_news_tells_a_release_from_a_snapshot(self) -> None:
        snapshot = self.version_after("mkdir docs src; touch Makefile.am; echo 'Tarn 1.2.3 (in development)' >NEWS")
        self.assert_ascending(["1.2.2", snapshot, "1.2.3"])
        self.assertEqual(self.version_after("echo 'Tarn 1.2.3' >NEWS"), "1.2.3")
