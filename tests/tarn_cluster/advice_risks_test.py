"""Lasting risks are visible: deleted files, frequent restarts and a lowered quorum."""

import json
import os
import re
import shutil
from contextlib import closing
from functools import partial
from http.client import HTTPConnection
from pathlib import Path

import advice
from advice import Machine, covers, eventually
from compat.server import port_pick
from tarn_cluster.planning.check.trouble import Trouble

LARGE = b"x" * 20000
SEGMENTS = "log/*[0-9]*"


def delete(*paths: Path) -> None:
    """Deletes files and directories. The server may already be creating them again."""
    assert paths
    for path in paths:
        if path.is_dir():
            shutil.rmtree(path, ignore_errors=True)
        else:
            path.unlink(missing_ok=True)


def alter(path: Path, how: str, old: bytes) -> None:
    """Truncates a file, or puts its old content back as cp, mv or rsync --inplace would."""
    if how == "move":
        path.with_name("copy").write_bytes(old)
        path.with_name("copy").replace(path)
    elif how == "inplace":
        with path.open("r+b") as file:
            file.write(old)
    elif how == "copy":
        path.write_bytes(old)
    else:
        os.truncate(path, 200 if how == "shorten" else 0)


def wait_for_repair(node: Machine, losses: int = 1) -> None:
    """Waits until the node has noticed so many losses, and has all its files again."""
    eventually(lambda: int(node.info("tarn_file_losses")) >= losses and node.info("tarn_files_missing") == "0")


class Risks(advice.Scenarios):
    """Each test is named after what it proves."""

    def single(self, *config: str) -> Machine:
        """Starts a server with 80 keys, in a snapshot and several later WAL segments."""
        node = self.start("cluster-enabled no", "log-segment-size 256kb", *config)
        for i in range(80):
            node.ask("SET", i, LARGE)
            if i == 10:
                node.ask("SAVE")
        return node

    def test_a_server_survives_a_crash_after_any_deletion(self) -> None:
        cases = [("dump.snapshot", slice(None)), (SEGMENTS, slice(2, 3)), (SEGMENTS, slice(-1, None)), ("log", slice(None)),
                 ("*", slice(None)), ("", slice(None))]
        for config in (("appendfsync always",), ("log-direct yes", "cold-size-max 100mb")):
            nodes = [self.single(*config) for _ in cases]
            for node, (pattern, part) in zip(nodes, cases):
                home = Path(node.directory)
                delete(*(sorted(home.glob(pattern))[part] if pattern else [home]))
                # Writes are refused briefly if the directory vanishes while the server is replacing its files.
                eventually(partial(node.ask, "SET", "during", 1))
            for node, case in zip(nodes, cases):
                with self.subTest(config=config, case=case):
                    wait_for_repair(node)
                    node.ask("SET", "after", 1)
                    node.start()
                    self.assertEqual(node.ask("DBSIZE"), 82)
                    node.kill()

    def test_a_server_survives_a_crash_after_files_are_overwritten(self) -> None:
        cases = [("dump.snapshot", 0, "empty", "no"), ("dump.snapshot", 0, "copy", "no"), (SEGMENTS, 2, "shorten", "no"),
                 (SEGMENTS, -1, "shorten", "no"), (SEGMENTS, -1, "copy", "no"), (SEGMENTS, -1, "move", "no"),
                 (SEGMENTS, -1, "empty", "yes"), (SEGMENTS, -1, "copy", "yes")]
        nodes = [self.single("appendfsync always", f"log-direct {direct}") for *_, direct in cases]
        for node, (pattern, index, how, _) in zip(nodes, cases):
            path = sorted(Path(node.directory).glob(pattern))[index]
            old = path.read_bytes()
            node.ask("SET", "before", LARGE)
            if pattern != SEGMENTS:
                node.ask("SAVE")
            alter(path, how, old)
            node.ask("SET", "during", 1)
        for node, case in zip(nodes, cases):
            with self.subTest(case=case):
                wait_for_repair(node)
                node.start()
                self.assertEqual(node.ask("DBSIZE"), 82)

    def test_a_segment_overwritten_in_place_is_detected(self) -> None:
        node = self.start("cluster-enabled no", "log-segment-size 256kb", "log-direct no")
        path = max(Path(node.directory).glob(SEGMENTS))
        old = path.read_bytes()
        node.ask("SET", "key", 1)
        alter(path, "inplace", old.ljust(4096, b"\0"))
        wait_for_repair(node)
        node.start()
        self.assertEqual(node.ask("DBSIZE"), 1)

    def test_a_direct_segment_overwritten_in_place_is_detected(self) -> None:
        for is_idle in (True, False):
            with self.subTest(is_idle=is_idle):
                node = self.single("log-direct yes", "appendfsync always")
                if not Path(node.directory, "log/tail").exists():
                    self.skipTest("the file system has no direct IO")
                while int(node.info("tarn_log_direct_segments")) < 1:
                    node.ask("SET", "lost", "x" * 5000)
                path = max(Path(node.directory).glob(SEGMENTS))
                old, value = path.read_bytes(), b"y" * (1 if is_idle else 5000)
                node.ask("SET", "lost", value)
                node.ask("SET", "last", 1)
                alter(path, "inplace", old)
                if not is_idle:
                    node.ask("SET", "last", 2)      # writes the final block again
                wait_for_repair(node)
                node.start()
                self.assertEqual(node.ask("GET", "lost"), value)

    def test_unrelated_content_is_moved_aside(self) -> None:
        node = self.single()
        home = Path(node.directory)
        names = ("log/reserve", "log/next", "log/lock", "dump.snapshot")
        for name in names:
            alter(home / name, "move", b"mine")
        wait_for_repair(node)
        node.kill()
        os.truncate(home / "dump.rdb", 0)
        node.start()
        self.assertEqual(node.ask("DBSIZE"), 80)
        self.assertEqual([path.read_bytes()[:4] for path in home.glob("lost+found.*")], [b"mine"] * len(names))

    def test_an_emptied_tail_does_not_reach_the_segment(self) -> None:
        node = self.single("log-direct yes", "appendfsync always")
        tail = Path(node.directory, "log/tail")
        if not tail.exists():
            self.skipTest("the file system has no direct IO")
        os.truncate(tail, 0)
        eventually(lambda: node.ask("SET", "after", 1))
        node.start()
        self.assertEqual(node.ask("DBSIZE"), 81)

    def test_touched_files_and_a_slow_save_are_no_loss(self) -> None:
        self.enable_faults()
        node = self.single()
        node.ask("SAVE")
        for path in (*Path(node.directory).glob(SEGMENTS), Path(node.directory, "dump.snapshot")):
            os.utime(path)
        node.faults.sync.delay_us = 1_200_000       # a check runs between the rename and the end of the save
        node.ask("BGSAVE")
        eventually(lambda: node.info("rdb_bgsave_in_progress") == "0")
        self.assertEqual(node.info("tarn_file_losses"), "0")

    def test_a_cluster_survives_overwritten_state_files(self) -> None:
        nodes = self.create(3)
        names = [node.row().id for node in nodes]
        for node, name, how in zip(nodes, ("raft.log", "raft.log", "member.node"), ("empty", "copy", "empty")):
            path = Path(node.directory, "cluster", name)
            with path.open("rb") as file:
                alter(path, how, file.read())
                eventually(lambda file=file: os.fstat(file.fileno()).st_nlink == 0)
        self.lose(*nodes)
        for node in nodes:
            node.start(waits=False)
        self.verify()
        self.assertEqual([node.row().id for node in nodes], names)

    def test_deleting_old_segments_needs_no_snapshot(self) -> None:
        node = self.single()
        node.ask("SAVE")
        node.ask("SET", "after", 1)
        delete(sorted(Path(node.directory).glob(SEGMENTS))[2])
        wait_for_repair(node)
        self.assertEqual(node.info("aof_rewrites"), "0")
        node.start()
        self.assertEqual(node.ask("DBSIZE"), 81)

    def test_a_shutdown_right_after_a_deletion_saves_everything(self) -> None:
        node = self.create(1)[0]
        name = node.row().id
        delete(*Path(node.directory).iterdir())
        assert node.process
        node.process.terminate()
        self.assertEqual(node.process.wait(), 0)
        node.start()
        self.assertEqual((node.row().id, node.ask("DBSIZE")), (name, len(self.data)))

    def test_a_shutdown_that_cannot_replace_deleted_files_fails(self) -> None:
        node = self.single('save ""', "appendonly yes")
        moved = Path(node.directory).rename(node.directory + ".moved")
        Path(node.directory).touch()
        delete(moved)
        eventually(lambda: node.info("tarn_files_missing") == "1")
        assert node.process
        node.process.terminate()
        self.assertEqual(node.process.wait(), os.EX_IOERR)

    def test_a_cluster_survives_the_deletion_of_all_its_files(self) -> None:
        nodes = self.create(3, "write-quorum 2")
        names = [node.row().id for node in nodes]
        delete(*(path for node in nodes for path in Path(node.directory).iterdir()))
        self.write("during")
        for node in nodes:
            wait_for_repair(node, losses=2)
        self.verify()
        self.assertIn("were deleted, altered or moved", self.check(nodes[0])[0])
        self.lose(*nodes)
        for node in nodes:
            node.start(waits=False)
        self.verify()
        self.assertEqual([node.row().id for node in nodes], names)

    @covers(Trouble.FILES_MISSING, nodes=1)
    def a_directory_is_moved(self) -> None:
        node = self.create(3)[0]
        os.rename(node.directory, node.directory + ".moved")
        eventually(lambda: "Move it back" in node.log())
        self.follow("server log", lambda: os.rename(node.directory + ".moved", node.directory))

    def test_frequent_restarts_get_a_note(self) -> None:
        node = self.create(1)[0]
        for _ in range(4):
            self.assertNotIn("has restarted", self.check(node)[0])
            node.start()
        self.assertIn("has restarted 4 times", self.check(node)[0])

    @covers(Trouble.NO_MAJORITY, nodes=1)
    def recover_overwrites_the_quorum(self) -> None:
        left, *lost = self.create(3, "write-quorum 2")
        self.lose(*lost)
        self.follow("permanently lost")
        left.start()
        self.assertEqual(left.info("tarn_cluster_quorum_lowered_from"), "2")
        self.assertNotIn("was lowered", self.check(left)[0])
        self.config = ()
        self.regrow()
        self.verify()
        note, = (line for line in self.check(left)[0].splitlines() if "write-quorum was lowered from 2 to auto" in line)
        self.run_line(note, {})
        self.assertEqual(left.info("tarn_cluster_quorum_lowered_from"), "0")

    def test_a_full_cache_is_healthy_if_it_can_evict(self) -> None:
        node = self.single("appendonly no")
        node.ask("CONFIG", "SET", "maxmemory", node.info("used_memory"))
        for policy, status in (("noeviction", 1), ("volatile-lru", 1), ("allkeys-lru", 0)):
            node.ask("CONFIG", "SET", "maxmemory-policy", policy)
            self.tool("check", "--node", node, status=status)

    def test_check_the_web_ui_and_the_metrics_report_the_same_rules(self) -> None:
        port, cgroup = port_pick(), Path(self.folder, "sys/fs/cgroup")
        cgroup.mkdir(parents=True)
        (cgroup / "memory.max").write_text(f"{100 << 20}\n")
        (cgroup / "memory.current").write_text(f"{80 << 20}\n")
        node = self.single(f"metrics-port {port}", f"control-group-root {self.folder}", "maxmemory 0")

        def get(path: str) -> str:
            with closing(HTTPConnection("127.0.0.1", port)) as connection:
                connection.request("GET", path)
                return connection.getresponse().read().decode()

        def agree_on(expected: set) -> bool:
            said, found = self.check(node)
            views = [re.findall(r'tarn_health{kind="(\w+)",severity="[cw]', get("/metrics")),
                     [rule["code"] for rule in json.loads(get("/data"))["health"] if rule["severity"] != "note"],
                     re.findall(r"\[(\w+)\]", " ".join(finding.text for finding in found))]
            self.assertEqual(list(map(set, views)), [expected] * 3, said)
            return True
        for options, expected in ((("maxmemory", 0), {"container_unguarded"}), (("maxmemory", "75mb"), set()),
                                  (("maxmemory", int(node.info("used_memory")) * 21 // 20), {"memory_low"}),
                                  (("maxmemory-policy", "allkeys-lru"), set())):
            node.ask("CONFIG", "SET", *options)
            eventually(partial(agree_on, expected))
