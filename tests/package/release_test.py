"""The logic of utils/release, with stubs for its tools. "utils/package-test publish" uses the real ones."""

import hashlib
import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

TOP = Path(__file__).parents[2]
CHART = "utils/helm/tarn/Chart.yaml"
FILES = {
    "configure.ac": "AC_INIT([tarn], [1.2.3], [], [tarn], [])\n",
    "utils/tarn_cluster/__init__.py": 'VERSION = "1.2.3"\n',
    CHART: 'version: 1.2.3\nappVersion: "1.2.3"\n',
    "NEWS": "Read this first.\n\nTarn 1.2.3\n\n  A summary\n  of two lines.\n\n  Fixes\n  * One\n    fix.\n  * Another.\n\n"
            "Tarn 1.2.2 (commit 0123456)\n\n  * Old.\n",
}
ASSETS = ["tarn-1.2.3.tar.xz", "tarn-1.2.3.tgz"] + [
    name.format(architecture) for architecture in ("amd64", "arm64")
    for name in ("tarn-server_1.2.3_{}.deb", "tarn-server-dbgsym_1.2.3_{}.deb", "tarn-tools_1.2.3_{}.deb",
                 "tarn-tools-dbgsym_1.2.3_{}.deb", "tarn-1.2.3-image-{}.tar.gz")]
# Records its arguments. FAILING is a pattern for the calls that fail, and VIEW the error of "gh release view".
STUB = """#!/bin/sh
call="${0##*/} $*"
echo "$call" >>calls
case $call in
$FAILING) exit 1 ;;
"gh release view"*) [ -z "$VIEW" ] || { echo "$VIEW" >&2; exit 1; } ;;
esac
"""


class ReleaseTest(unittest.TestCase):
    """Each test starts with a tagged commit whose files have all been built."""

    def setUp(self) -> None:
        self.tree = Path(tempfile.mkdtemp(prefix="with a space "))
        self.addCleanup(shutil.rmtree, self.tree)
        self.assets = self.tree / "build/release/assets"
        files = {**FILES, **{f"build/release/assets/{name}": name for name in ASSETS},
                 **{f"bin/{name}": STUB for name in ("buildah", "gh", "gunzip", "helm")},
                 **{name: (TOP / name).read_text() for name in ("utils/release", "utils/package")}}
        for name, text in files.items():
            (self.tree / name).parent.mkdir(parents=True, exist_ok=True)
            (self.tree / name).write_text(text)
            (self.tree / name).chmod(0o755)
        self.shell("git init -q -b main; git add configure.ac NEWS utils; git commit -qm release; git tag -am 1 v1.2.3")

    def shell(self, script: str, status: int = 0) -> str:
        """Runs a script in the repository, checks its exit status, and returns its output, including errors."""
        env = {"PATH": f"{self.tree}/bin:{os.environ['PATH']}", "GIT_AUTHOR_NAME": "test", "GIT_COMMITTER_NAME": "test",
               "EMAIL": "test@localhost", "TEST_SKIP_INSTALL": "yes", "IMAGE": "registry.invalid/Owner/Name",
               "VIEW": "release not found"}
        done = subprocess.run(["sh", "-ec", script], cwd=self.tree, env=env, text=True, check=False,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.assertEqual(done.returncode, status, done.stdout)
        return done.stdout

    def uploads(self) -> list[str]:
        """The calls that have uploaded something, or tried to."""
        calls = self.tree / "calls"
        return [call for call in (calls.read_text().splitlines() if calls.exists() else [])
                if " push " in call or call.startswith("gh release create")]

    def test_each_version_in_the_tree_must_match_the_tag(self) -> None:
        self.shell("utils/release check v1.2.3")
        for name, line in (("configure.ac", 1), ("utils/tarn_cluster/__init__.py", 1), (CHART, 1), (CHART, 2), ("NEWS", 3)):
            output = self.shell(f"sed -i {line}s/1.2.3/1.2.30/ {name}; git commit -qam change; git tag -f v1.2.3; "
                                "utils/release check v1.2.3", 65)
            self.assertRegex(output, rf"v1.2.3:\n  {name}\S* has the version '1.2.30'\n$")
            self.shell("git reset -q --hard HEAD^")

    def test_the_versions_in_this_source_tree_agree(self) -> None:
        for name in FILES:
            shutil.copy(TOP / name, self.tree / name)
        output = self.shell("utils/release check v0.0.0", 65)
        versions = [line.split("'")[1] for line in output.splitlines() if "has the version" in line]
        self.assertEqual(versions, versions[:1] * 5)
        self.assertRegex(versions[0], r"^\d+\.\d+\.\d+$")

    def test_only_a_finished_and_tagged_commit_is_published(self) -> None:
        retag = "git commit -qam change; git tag -f v1.2.3"
        for change, message in (("git commit -q --allow-empty -m later", "names another commit"),
                                ("git tag -d v1.2.3", "does not exist"),
                                ("echo >>NEWS", "uncommitted changes"),
                                (f"sed -i '3s/$/ (in development)/' NEWS; {retag}", "in development"),
                                (f"sed -i 5,11d NEWS; {retag}", "NEWS is empty")):
            start = self.shell("git rev-parse HEAD").strip()
            self.assertIn(message, self.shell(f"{change}; utils/release check v1.2.3", 65))
            self.shell("utils/release publish v1.2.3", 65)
            self.shell(f"git reset -q --hard {start}; git tag -f v1.2.3")
        self.assertIn("has the form", self.shell("git tag v1.2.3-rc1; utils/release publish v1.2.3-rc1", 65))
        self.assertEqual(self.uploads(), [])

    def test_the_notes_are_the_first_entry_of_news(self) -> None:
        self.assertEqual(self.shell("utils/release notes"), "A summary of two lines.\n\n### Fixes\n* One fix.\n* Another.\n\n")

    def test_a_release_has_each_file_and_no_other(self) -> None:
        (self.assets / "tarn-1.2.2.tar.xz").write_text("from an earlier release")
        self.shell("utils/release publish v1.2.3")
        self.assertEqual((self.assets / "SHA256SUMS").read_text().splitlines(),
                         [f"{hashlib.sha256(name.encode()).hexdigest()}  {name}" for name in ASSETS])
        self.assertEqual(self.uploads()[-1].split(f" {self.assets}/")[1:], [*ASSETS, "SHA256SUMS"])
        self.assertIn("* One fix.", (self.tree / "build/release/notes.md").read_text())

    def test_nothing_is_published_while_a_file_is_missing(self) -> None:
        (self.assets / "tarn-tools_1.2.3_arm64.deb").unlink()
        self.assertIn("tarn-tools_1.2.3_arm64.deb", self.shell("utils/release publish v1.2.3", 66))
        self.assertEqual(self.uploads(), [])

    def test_an_existing_release_keeps_its_image(self) -> None:
        self.assertIn("already exists", self.shell("VIEW= utils/release publish v1.2.3", 73))
        self.assertIn("HTTP 502", self.shell("VIEW='HTTP 502' utils/release publish v1.2.3", 69))
        self.assertEqual(self.uploads(), [])

    def test_a_failed_push_creates_no_release(self) -> None:
        for pattern in ("buildah*push*", "helm push*"):
            self.shell(f"FAILING='{pattern}' utils/release publish v1.2.3", 1)
        self.assertEqual({call.split()[0] for call in self.uploads()}, {"buildah", "helm"})

    def test_only_the_highest_version_becomes_latest(self) -> None:
        image = "docker://registry.invalid/owner/name"
        for other_tag, tags in (("v1.2.2", ["1.2.3", "latest"]), ("v1.10.0", ["1.2.3"])):
            self.shell(f"rm -f calls; git tag {other_tag}; utils/release publish v1.2.3")
            *pushes, release = self.uploads()
            self.assertEqual([call.split()[-1] for call in pushes],
                             [*(f"{image}:{tag}" for tag in tags), "oci://registry.invalid/owner/charts"])
            self.assertIn("--latest=true" if "latest" in tags else "--latest=false", release)

    def test_the_image_name_must_include_a_registry_and_no_tag(self) -> None:
        for name in ("", "tarn", "owner/tarn", "registry.invalid/owner/tarn:1.2.3", "https://registry.invalid/owner/tarn"):
            self.assertIn("IMAGE must", self.shell(f"IMAGE={name} utils/release publish v1.2.3", 64))
        self.assertEqual(self.uploads(), [])
