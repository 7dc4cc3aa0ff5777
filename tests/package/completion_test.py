"""The completion of tarn-cluster in bash."""

import os
import subprocess
import unittest
from pathlib import Path

COMPLETION = Path(__file__).parents[2] / "utils/completions/tarn-cluster"


def offered(*words: str) -> str:
    """What is offered for the last word: "paths" if that is left to bash."""
    script = """. "$0"; compopt() { printf paths; }
        COMP_WORDS=(tarn-cluster "$@") COMP_CWORD=$#; _tarn_cluster; printf %s "${COMPREPLY[*]}" """
    return subprocess.check_output(["bash", "-c", script, COMPLETION, *words], text=True,
                                   env={**os.environ, "PATH": f"{COMPLETION.parents[1]}:{os.environ['PATH']}"})


class CompletionTest(unittest.TestCase):

    def test_paths_are_offered_where_they_are_expected(self) -> None:
        for words in (["backup", ""], ["restore", "--yes", "/v"], ["restore", "--server", ""],
                      ["undo", "--keys", ""]):
            self.assertEqual(offered(*words), "paths")

    def test_help_is_offered_before_a_verb(self) -> None:
        self.assertEqual(offered("--").split(), ["--help", "--version"])

    def test_subcommands_of_every_group_are_offered(self) -> None:
        self.assertEqual(offered("re").split(), ["report", "remove", "rebalance", "reshard", "restore", "replace", "recover"])
