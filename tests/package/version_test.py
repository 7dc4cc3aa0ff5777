"""The version of the packages grows from commit to commit, in dpkg's order."""

import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

TOP = Path(__file__).parents[2]


class VersionTest(unittest.TestCase):

    def test_each_commit_has_a_higher_version(self) -> None:
        tree = Path(tempfile.mkdtemp(prefix="with a space "))
        self.addCleanup(shutil.rmtree, tree)
        (tree / "utils").mkdir()
        shutil.copy(TOP / "utils/package", tree / "utils")
        shutil.copy(TOP / "configure.ac", tree)

        def version_after(script: str, seconds: int = 0) -> str:
            env = {"PATH": os.environ["PATH"], "GIT_COMMITTER_DATE": f"{1_000_000_000 + seconds} +0000",
                   "GIT_AUTHOR_NAME": "test", "GIT_COMMITTER_NAME": "test", "EMAIL": "test@localhost"}
            return subprocess.check_output(["sh", "-ec", f"{script}; utils/package --version"], cwd=tree, env=env,
                                           text=True).strip()

        commit = "git commit -q --allow-empty -m change"
        versions = [version_after(f"git init -q -b main; git add .; {commit}", 10)]
        # In the same second, by a clock that is behind, and later.
        versions += [version_after(commit, seconds) for seconds in (10, 5, 20)]
        versions.append(version_after(f'{commit}; git clone -q --depth 1 "file://$PWD" shallow; cd shallow', 30))
        versions.append(version_after("echo >>configure.ac"))
        for earlier, later in zip(versions, versions[1:]):
            self.assertEqual(subprocess.call(["dpkg", "--compare-versions", earlier, "lt", later]), 0, versions)
