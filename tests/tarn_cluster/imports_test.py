"""The tools import only what the command line needs, because imports take most of their startup time."""

import subprocess
import sys
import unittest
from pathlib import Path

UTILS = Path(__file__).resolve().parents[2] / "utils"
LIST_MODULES = """import atexit, runpy, sys
atexit.register(lambda: print(*sys.modules, file=sys.stderr))
sys.argv.pop(0)
runpy.run_path(sys.argv[0], run_name="__main__")"""


def packages(program: str, *words: str) -> set[str]:
    """Returns the packages that a run with --help imports: those of the tool, and libraries."""
    modules = subprocess.run([sys.executable, "-c", LIST_MODULES, UTILS / program, *words, "--help"], cwd=UTILS, check=True,
                             capture_output=True, text=True).stderr.split()
    return ({name.removeprefix("tarn_cluster.") for name in modules
             if name.startswith("tarn_cluster.") and UTILS.joinpath(*name.split(".")).is_dir()}
            | {"redis", "rich"}.intersection(modules))


class Imports(unittest.TestCase):
    """Each test is named after what it proves."""

    def test_the_overview_imports_no_subcommand(self) -> None:
        self.assertEqual(packages("tarn-cluster"), {"connection"})

    def test_a_subcommand_imports_no_unrelated_one(self) -> None:
        for verb, wanted in (("check", "status"), ("remove", "topology"), ("config", "settings"), ("undo", "undo")):
            found = {name for name in packages("tarn-cluster", verb) if name.startswith(("subcommands.", "move_from_redis"))}
            self.assertEqual(found, {"subcommands.common", f"subcommands.{wanted}"})

    def test_move_from_redis_needs_no_library_and_no_subcommand(self) -> None:
        self.assertEqual(packages("move-from-redis") & {"redis", "rich", "subcommands"}, set())
