"""The source files of the tree: their languages, what they include, and which tests belong to them.

Paths are relative to the top of the tree. tests/lint, tests/affected and utils/mutants use this module.
"""

from __future__ import annotations

import functools
import os
import re
import subprocess
import sys
from pathlib import Path

TOP = Path(__file__).resolve().parent.parent
FOLDERS = (".ci", "deps", "redis-compat", "src", "tests", "utils")
NOT_SOURCES = ("node_modules", "__pycache__", "corpus")
SUFFIXES = {".c": "c", ".h": "c", ".py": "python", ".sh": "shell", ".init": "shell", ".postinst": "shell",
            ".prerm": "shell", ".postrm": "shell"}

# The integration tests that try what a folder of src/ does inside the server. Its subfolders get them, too.
INTEGRATION = {
    "base/io": "crash power disk",
    "base/io/tls": "tls tls_goodbye tls_peers tls_links",
    "core/access": "acl acl_files acl_reach",
    "core/oplog": "crash power durability log diverged",
    "core/store/compaction": "resident_memory",
    "core/snapshot": "snapshot crash power",
    "core/replication": "replication failover healing",
    "core/cluster/member": "cluster cluster_failover moving",
    "core/cluster/map": "cluster moving",
    "core/moves": "move_commands move_faults move_data",
    "core/undo": "undo log_past undo_checker",
    "node/worker": "connection client waiting pubsub quorum takeover",
    "node/worker/access": "acl acl_files acl_reach",
    "node/worker/connection": "resident_memory",
    "node/config": "config administration",
    "node/scripts": "scripts script_workers",
    "node/snapshot": "persistence crash power durability snapshot shutdown disk full_disk folder rdb backup",
    "node/moves": "move_commands move_faults move_data moving",
    "node/moves/migrate": "migrate moving",
    "node/replication": "replication failover power pause quorum healing diverged redis_link link_clients",
    "node/undo": "undo undo_writers undo_checker",
    "node/cluster": "cluster cluster_failover moving features",
    "node/server": "server persistence info config administration shutdown durability import backup folder",
    "tools": "log snapshot log_past diverged",
}


@functools.lru_cache(maxsize=None)
def text(path: str) -> str:
    """The content of a file, or nothing if the file is gone."""
    file = TOP / path
    return file.read_text(errors="replace") if file.is_file() else ""


def language(path: str) -> str:
    """The language of a source file, or "". A script without a suffix is known by its first line."""
    if path.endswith(".js"):
        # A folder with a tsconfig.json has its own check: tests/page/run.
        return "" if text(str(Path(path).with_name("tsconfig.json"))) else "javascript"
    if "." in Path(path).name:
        return SUFFIXES.get(Path(path).suffix, "")
    first = text(path).partition("\n")[0]
    if not first.startswith("#!"):
        return ""
    return "python" if "python" in first else "shell" if first.endswith("sh") else ""


@functools.lru_cache(maxsize=None)
def all_sources() -> list[str]:
    """Every file that has a language, sorted."""
    found = []
    for top in FOLDERS:
        for folder, folders, files in os.walk(TOP / top):
            folders[:] = [name for name in folders if name not in NOT_SOURCES]
            found += [os.path.relpath(os.path.join(folder, name), TOP) for name in files]
    return sorted(path for path in found if language(path))


def changed_files(commit: str = "HEAD") -> list[str]:
    """The files that differ from the commit, and the files that git does not know yet."""
    found = []
    for command in (["diff", "--name-only", commit], ["ls-files", "--others", "--exclude-standard"]):
        done = subprocess.run(["git", *command, "-z"], cwd=TOP, check=False, stdout=subprocess.PIPE)
        if done.returncode != 0:
            sys.exit("git cannot tell which files have changed")
        found += os.fsdecode(done.stdout).split("\0")[:-1]
    return found


@functools.lru_cache(maxsize=None)
def includes(path: str) -> frozenset[str]:
    """The files of the tree that a file includes. For Python: each module whose name stands in an import."""
    if language(path) == "python":
        imports = " ".join(re.findall(r"^\s*(?:from|import) (?:[^(\n]*\([^)]*|.*)", text(path), flags=re.MULTILINE))
        words = set(re.findall(r"\w+", imports))
        return frozenset(other for other in all_sources() if other.endswith(".py") and Path(other).stem in words)
    if language(path) == "javascript":
        required = re.findall(r"require\('\./(\w+)'\)", text(path))
        return frozenset(str(Path(path).with_name(f"{name}.js")) for name in required)
    names = re.findall(r'^\s*#\s*include "(.*)"', text(path), flags=re.MULTILINE)
    places = ("src", "", os.path.dirname(path))
    return frozenset(file for name in names for place in places if text(file := os.path.join(place, name)))


def closure(path: str, within: str = "") -> set[str]:
    """A file and all that it includes. Only files whose path begins with `within` are searched further.

    A header under tests/ brings its source file along, since a test program is linked with both."""
    found = {path}
    left = [path]
    while left:
        for name in includes(left.pop()):
            parts = {name, re.sub(r"\.h$", ".c", name)} if name.startswith("tests/") else {name}
            left += [part for part in parts - found if part.startswith(within)]
            found |= parts
    return found


@functools.lru_cache(maxsize=None)
def programs() -> dict[str, set[str]]:
    """The test programs in C, each with its files under tests/ and the headers of src/ that these include."""
    return {path[:-2]: closure(path, "tests/") for path in all_sources()
            if re.fullmatch(r"tests/.*_(test|simulation)\.c", path)}


def is_integration(program: str) -> bool:
    """Whether the program starts servers or tools."""
    return program.startswith("tests/integration/")


def tests_for(path: str) -> list[str]:
    """The test programs that may notice a mistake in a file of C, the nearest first."""
    if not path.startswith("src/"):
        return [program for program, files in programs().items() if path in files]
    name = Path(path).stem
    folders = [str(folder) for folder in Path(path).relative_to("src").parents][:-1]
    home = next((f"tests/unit/{folder}" for folder in folders if (TOP / "tests/unit" / folder).is_dir()), "")
    near = [program for program in programs() if os.path.dirname(program) == home]
    own = [program for program in near if Path(program).name.startswith(f"{name}_")]
    header = re.sub(r"\.c$", ".h", path)
    users = [program for program, files in programs().items() if header in files and not is_integration(program)]
    subjects = (f"{name}_", f"{Path(path).parent.name}_")
    named = [program for program in programs() if is_integration(program) and Path(program).name.startswith(subjects)]
    words = " ".join(INTEGRATION.get(folder, "") for folder in folders).split()
    return list(dict.fromkeys(own + named + users + near + [f"tests/integration/{word}_test" for word in words]))
