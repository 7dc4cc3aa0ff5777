"""utils/source-commit identifies every kind of source tree."""

import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

TOP = Path(__file__).parents[2]
IMPORT = "git init -q -b main; git add .; git commit -q -m import"


class CommitTest(unittest.TestCase):
    """Each test starts with a repository that has one commit."""

    def setUp(self) -> None:
        self.tree = Path(tempfile.mkdtemp(prefix="with a space "))
        self.addCleanup(shutil.rmtree, self.tree)
        (self.tree / "utils").mkdir()
        for name in ("utils/source-commit", "utils/.gitattributes", "configure.ac", "NEWS"):
            shutil.copy(TOP / name, self.tree / name)
        # In a release tarball, the original already contains a commit.
        (self.tree / "utils/source-commit.txt").write_text("$Format:%H$\n")
        self.commit = self.shell(f"{IMPORT}; git rev-parse HEAD")[:8]

    def shell(self, script: str) -> str:
        """Runs a script in the repository, and returns its output, including errors."""
        env = {"PATH": os.environ["PATH"], "GIT_AUTHOR_NAME": "test", "GIT_COMMITTER_NAME": "test",
               "EMAIL": "test@localhost"}
        return subprocess.check_output(["sh", "-ec", script], cwd=self.tree, env=env, text=True,
                                       stderr=subprocess.STDOUT).strip()

    def expect(self, script: str, commit: str) -> None:
        """Checks the commit of the directory in which the script ends."""
        self.assertEqual(self.shell(f"{script}; utils/source-commit"), commit)

    def test_only_changes_of_source_code_make_a_clone_dirty(self) -> None:
        self.expect("echo >>NEWS; touch configure.ac utils/untracked", self.commit)
        self.expect("echo >>configure.ac", f"{self.commit}-dirty")
        self.expect("git worktree add -q other; cd other", self.commit)

    def test_a_foreign_repository_is_ignored(self) -> None:
        self.expect("mkdir copy; cp -R utils copy; cd copy", "unknown")
        self.expect('export GIT_DIR="$PWD/.git"; cd copy', "unknown")

    def test_a_release_keeps_its_commit_in_another_repository(self) -> None:
        self.expect("mkdir copy; cp -R utils copy; utils/source-commit --record copy; cd copy", self.commit)
        self.expect(f"cd copy; {IMPORT}", self.commit)

    def test_git_archive_records_the_commit(self) -> None:
        self.expect("git archive --prefix=copy/ HEAD | tar -xf -; cd copy", self.commit)

    def test_the_refs_are_enough_for_the_container_build(self) -> None:
        for change in ("true", "git pack-refs --all", "git checkout -q --detach"):
            self.expect(f"{change}; rm -rf copy; mkdir copy; cp -R .git utils copy; cd copy; rm -rf .git/objects; "
                        "utils/source-commit --record .; rm -rf .git", self.commit)
