"""How utils/tarn-cluster has nodes move slots atomically. The tests with real nodes run on Tarn, and on the servers
that LATER_SERVERS names, if these offer such moves. Scripted nodes play what only other servers do."""

import json
import os
import signal
import subprocess
import unittest
from typing import Any, Callable, Iterator, List, Sequence, Tuple
from unittest import mock

from compat.cluster import Node, serves, wait_until
from tarn_cluster.connection.link import Access, Address, Link, NodeError, Word
from tarn_cluster.main import main
from tarn_cluster.model.jobs import DIALECTS, Dialect, find_dialect
from tarn_cluster.model.slots import SLOTS, Move
from tarn_cluster.subcommands.common import atomic_move
from tarn_cluster.subcommands.common.atomic_move import AtomicMover, why_not_atomic
from tarn_cluster.subcommands.common.members import create, new_nodes
from tarn_cluster.subcommands.topology import verbs

from backup_test import WHOLE
from cluster_test import LATER_SERVERS, OPEN_SLOT, TARN_SERVER, TOP
from reading_test import A, B, C, cluster

TOOL = os.path.join(TOP, "utils", "tarn-cluster")
KEY = "{78296}a"                # in OPEN_SLOT
IMPORT, EXPORT = DIALECTS
LONG_USEC = 600000000


def reshard(giver: Node, taker: Node) -> List[str]:
    """The words that move the slots around KEY."""
    return ["reshard", "--from", giver.address, "--to", taker.address, "--slot", "70-79,90", "--yes"]


def pause(source: Node, is_paused: bool) -> None:
    """Lets the jobs of this source stand still. Other servers than Tarn go on only with the next job."""
    if source.ask("DEBUG", "PAUSE-MOVES", "copying" if is_paused else "off") != b"OK":
        source.ask("CONFIG", "SET", "rdb-key-save-delay", LONG_USEC if is_paused else 0)


def states(node: Node) -> List[str]:
    """The states of its jobs, the newest first."""
    link = Link(Address("127.0.0.1", node.port), Access(), 60)
    try:
        return [job.state for job in find_dialect(link)[1]]
    finally:
        link.close()


class RealNodes(unittest.TestCase):
    """Each test is named after what it proves."""

    def nodes(self, program: str, count: int, replicas: int = 0) -> List[Node]:
        """A new cluster, whose first node has KEY."""
        nodes = [Node(program) for _ in range(count)]
        for node in nodes:
            self.addCleanup(node.kill)
        new = new_nodes([Address("127.0.0.1", node.port) for node in nodes], Access())
        shards = count // (replicas + 1)
        create([new[i::shards] for i in range(shards)])
        wait_until("the key is written", lambda: nodes[0].ask("SET", KEY, "1") == b"OK")
        return nodes

    def pairs(self) -> Iterator[Tuple[Node, Node]]:
        """A source and a target of each server that offers atomic moves."""
        for program in (TARN_SERVER, *LATER_SERVERS):
            source, target = self.nodes(program, 2)
            if program == TARN_SERVER or source.ask("CLUSTER", "MIGRATION").startswith(b"ERR wrong") \
                    or source.ask("CLUSTER", "MIGRATESLOTS").startswith(b"ERR wrong"):
                yield source, target

    def begin(self, node: Node, *words: str) -> "subprocess.Popen[str]":
        """Starts the tool."""
        running = subprocess.Popen(  # pylint: disable=consider-using-with
            [TOOL, *words, "--node", node.address], text=True, env={**os.environ, "PYTHONUNBUFFERED": "1"},
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.addCleanup(running.kill)
        return running

    def end(self, running: "subprocess.Popen[str]", status: int = 0) -> str:
        """What the tool prints from here on; it must end with this exit code."""
        assert running.stdout
        with running.stdout:
            said = running.stdout.read()
        self.assertEqual(running.wait(), status, said)
        return said

    def tool(self, node: Node, *words: str, status: int = 0) -> str:
        """Runs the tool to its end."""
        return self.end(self.begin(node, *words), status)

    def test_slots_move_atomically_unless_the_user_says_otherwise(self) -> None:
        for source, target in self.pairs():
            self.assertIn("key by key", self.tool(source, *reshard(source, target), "--key-by-key"))
            self.assertEqual((target.ask("GET", KEY), states(source)), (b"1", []))
            said = self.tool(source, *reshard(target, source))
            self.assertIn("The slots move atomically.\n11 of 11 slots and 1 key moved", said)
            self.assertEqual((source.ask("GET", KEY), states(source)), (b"1", ["done"]))

    def test_ctrl_c_cancels_a_job_and_a_job_that_fails_tells_why(self) -> None:
        for source, target in self.pairs():
            pause(source, True)
            running = self.begin(source, *reshard(source, target))
            wait_until("the job runs", lambda node=source: states(node) == ["running"])
            running.send_signal(signal.SIGINT)
            self.assertIn("Not moved: 70-79,90", self.end(running, 1))
            self.assertIn("cancelled", states(source) + states(target))
            pause(source, False)
            # Redis imports beyond its maxmemory.
            if b"tarn_version" in source.ask("INFO") or b"valkey" in source.ask("INFO"):
                target.ask("CONFIG", "SET", "maxmemory", 1)
                self.assertRegex(self.tool(source, *reshard(source, target), "--force", status=69),
                                 f"70-79,90 from {source.address} to {target.address} has failed: .*memory")
            self.assertEqual(source.ask("GET", KEY), b"1")

    def test_a_dry_run_removes_no_node_whose_last_slots_leave_meanwhile(self) -> None:
        source, target = self.nodes(TARN_SERVER, 2)

        def move_all(_: object) -> bool:
            """Takes the place of the question."""
            source.ask("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 0, SLOTS // 2 - 1, "NODE", target.id)
            wait_until("all slots have moved", lambda: source.slots() == 0 and target.slots() == SLOTS)
            return False
        with mock.patch.object(verbs, "agreed", side_effect=move_all) as agreed:
            self.assertEqual(main(["remove", source.address, "--dry-run", "--node", target.address]), 0)
        agreed.assert_called_once()
        self.assertIn(source.id, target.nodes())

    def test_a_node_with_stray_keys_is_removed_only_after_it_has_returned_them(self) -> None:
        owner, other = self.nodes(TARN_SERVER, 2)
        self.assertEqual(other.ask("CLUSTER", "SETSLOT", OPEN_SLOT, "IMPORTING", owner.id), b"OK")
        self.assertEqual(owner.ask("MIGRATE", "127.0.0.1", other.port, KEY, 0, 60000), b"OK")
        self.assertEqual(other.ask("CLUSTER", "SETSLOT", OPEN_SLOT, "STABLE"), b"OK")
        self.assertIn("has 1 stray key", self.tool(owner, "remove", other.address, "--yes", status=69))
        self.assertEqual(owner.ask("CLUSTER", "DELSLOTS", 0), b"OK")
        said = self.tool(owner, "remove", other.address, "--yes", status=69)
        self.assertIn(other.id, owner.nodes())
        self.assertEqual(owner.ask("CLUSTER", "ADDSLOTS", 0), b"OK")
        wait_until("both nodes serve keys", lambda: all(b"cluster_state:ok" in node.ask("CLUSTER", "INFO")
                                                        for node in (owner, other)))
        subprocess.run(said.split("`")[1].split(), check=True, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL)
        self.tool(owner, "remove", other.address, "--yes")
        self.assertNotIn(other.id, owner.nodes())
        self.assertEqual(owner.ask("GET", KEY), b"1")

    def test_a_job_outlives_the_tool_and_a_later_run_follows_it_through_a_failover(self) -> None:
        nodes = self.nodes(TARN_SERVER, 4, 1)
        source, target, _, heir = nodes
        wait_until("the replica is in sync", lambda: "primary: 1 replicas" in target.server.log_tail(1000))
        wait_until("three nodes vote", lambda: b"tarn_cluster_voters:3" in source.ask("INFO", "cluster"))
        pause(source, True)
        running = self.begin(source, *reshard(source, target))
        wait_until("the job runs", lambda: states(source) == states(target) == ["running"])
        running.kill()
        self.end(running, -signal.SIGKILL)
        moves = json.loads(self.tool(source, "status", "--json"))["moves"]
        self.assertEqual([(move["slots"], move["target"]) for move in moves], [("70-79,90", target.id)])
        running = self.begin(source, *reshard(source, target))
        assert running.stdout
        self.assertIn("slots are already being migrated", running.stdout.readline())
        target.signal(signal.SIGKILL)
        wait_until("the replica has taken over", lambda: "master" in source.nodes()[heir.id][0])
        pause(source, False)
        self.assertIn("11 of 11 slots", self.end(running))
        wait_until("the heir serves the key", lambda: serves(heir, OPEN_SLOT) and heir.ask("GET", KEY) == b"1")
        self.assertEqual(states(source), ["done"])


class ScriptedLink(Link):
    """A function answers in place of a node."""

    def __init__(self, address: Address, answer: Callable[[Sequence[Word]], Any]) -> None:
        super().__init__(address, Access())
        self.answer = answer

    def ask_each(self, commands: Sequence[Sequence[Word]]) -> List[Any]:
        return [self.answer(words) for words in commands]


def redis_row(number: int, state: bytes, error: bytes = b"", retries: int = 0) -> List[Any]:
    """A job of one slot, as Redis 8.8 lists it."""
    return [b"id", b"%d" % number, b"slots", b"%d-%d" % (number, number), b"source", A.encode(), b"dest", B.encode(),
            b"state", state, b"last_error", error, b"retries", retries, b"end_time", 1 if state == b"completed" else -1]


class ScriptedNodes(unittest.TestCase):
    """Slots 1 to 3 move from A to B, and each is large enough for a job of its own."""

    def move(self, dialect: Dialect, answer: Callable[[Sequence[Word]], Any]) -> AtomicMover:
        """Runs a mover. CLUSTER NODES shows the old owner."""
        nodes = cluster(WHOLE)
        for node in nodes.nodes.values():
            node.dialect = dialect
        mover = AtomicMover(nodes, [Move(A, B, (1, 2, 3))], [atomic_move.JOB_BYTES_MAX] * SLOTS, lambda text: None)
        with mock.patch.object(AtomicMover, "_settle"), mock.patch.object(
                nodes, "link", lambda node: ScriptedLink(
                    node.address, lambda words: WHOLE.encode() if words[1] == "NODES" else answer(words))):
            mover.run()
        return mover

    def test_a_node_of_redis_gets_one_job_at_a_time(self) -> None:
        events: List[str] = []

        def answer(words: Sequence[Word]) -> Any:
            if words[2] == "IMPORT":
                events.append(f"start {words[3]}")
                return b"%d" % int(words[3])
            if words[3] == "ID":
                events.append(f"end {words[4]!s}")
                return [redis_row(int(words[4]), b"completed")]
            return []
        self.assertEqual(self.move(IMPORT, answer).done.slots, 3)
        self.assertEqual(events, ["start 1", "end 1", "start 2", "end 2", "start 3", "end 3"])

    def test_a_node_of_valkey_gets_several_jobs_at_once(self) -> None:
        started: List[Word] = []

        def answer(words: Sequence[Word]) -> Any:
            if words[1] == "MIGRATESLOTS":
                started.append(words[3])
                return b"OK"
            state = b"success" if len(started) == 3 else b"snapshotting"
            return [[b"name", b"%d" % int(slot), b"slot_ranges", b"%d-%d" % (int(slot), int(slot)), b"state", state,
                     b"message", b""] for slot in started]
        self.assertEqual(self.move(EXPORT, answer).left, [])
        self.assertEqual(started, [1, 2, 3])

    def test_a_job_that_redis_tries_for_ever_is_cancelled(self) -> None:
        looks: List[Word] = []

        def answer(words: Sequence[Word]) -> Any:
            looks.append(words[2])
            if words[2] != "STATUS":
                return b"1"
            return [redis_row(1, b"failed", b"-NOAUTH\r\n", 10 * len(looks) - 20)] if words[3] == "ID" else []
        with self.assertRaisesRegex(NodeError, "has failed 30 times: -NOAUTH\n0 of 3 slots"):
            self.move(IMPORT, answer)
        self.assertEqual(looks, ["STATUS", "IMPORT", "STATUS", "STATUS", "STATUS", "CANCEL"])

    def test_older_nodes_and_marks_of_the_classic_way_rule_atomic_moves_out(self) -> None:
        nodes = cluster()
        nodes.nodes[A].dialect = nodes.nodes[B].dialect = IMPORT
        self.assertEqual(why_not_atomic(nodes, []), "10.0.0.3:7002 does not support atomic slot migration")
        nodes.nodes[C].problem = "does not answer"
        self.assertIn("marked as migrating or importing: 9000", why_not_atomic(nodes, [Move(A, B, (5,))]))
        self.assertEqual(why_not_atomic(nodes, [Move(A, B, (5, 9000))]), "")


if __name__ == "__main__":
    unittest.main()
