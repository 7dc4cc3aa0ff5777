"""`redis-cli --cluster fix` on each kind of open or uncovered slot, and atomic moves by valkey-cli.

The tool's other flows are in redis-compat/compat/cluster.py. The tests use Debian's redis-cli, and also the
redis-cli beside each program of LATER_SERVERS.
"""

import binascii
import itertools
import os
import signal
import subprocess
import unittest

from compat.cluster import SLOTS, Cluster, Node, cluster_cli, owner_of, serves, wait_until
from compat.resp import Connection, command_encode
from compat.smoke import tool_run

TOP = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
TARN_SERVER = os.environ.get("TARN_SERVER", os.path.join(TOP, "build", "test", "tarn-server"))
LATER_TOOLS = [os.path.join(os.path.dirname(server), "redis-cli")
               for server in os.environ.get("LATER_SERVERS", "").split()]
KEYS = 25  # more than the tool moves with one MIGRATE


class Slot:
    """A slot with KEYS keys at its owner, which a test leaves in disorder."""

    def __init__(self, cluster: Cluster, tag: str) -> None:
        self.number = binascii.crc_hqx(tag.encode(), 0) % SLOTS
        self.keys = [f"{{{tag}}}{i}" for i in range(KEYS)]
        self.unmoved = list(self.keys)
        self.owner = owner_of(cluster, self.number)
        self.second, self.third = (node for node in cluster.nodes if node is not self.owner)
        ask_ok(self.owner, "MSET", *(word for key in self.keys for word in (key, key)))

    def mark(self, node: Node, *words: str) -> None:
        ask_ok(node, "CLUSTER", "SETSLOT", self.number, *words)

    def begin_move(self, target: Node, keys: int) -> None:
        """Opens the slot on both sides, and moves so many keys."""
        self.mark(target, "IMPORTING", self.owner.id)
        self.mark(self.owner, "MIGRATING", target.id)
        moved, self.unmoved = self.unmoved[:keys], self.unmoved[keys:]
        if moved:
            ask_ok(self.owner, "MIGRATE", "127.0.0.1", target.port, "", 0, 60000, "KEYS", *moved)


def ask_ok(node: Node, *words: object) -> None:
    reply = node.ask(*words)
    assert reply == b"OK", f"{words}: {reply!r}"


class Tools(unittest.TestCase):
    """Three primaries with two workers each."""

    def setUp(self) -> None:
        self.cluster = self.enterContext(Cluster(TARN_SERVER, 0, 2))
        self.tags = (f"tag{i}" for i in itertools.count())

    def slots(self, *key_counts: int) -> list[tuple[str, Slot, int]]:
        """A new slot for each tool and each count of keys that are to move."""
        return [(tool, Slot(self.cluster, next(self.tags)), keys)
                for tool in ("redis-cli", *LATER_TOOLS) for keys in key_counts]

    def agree(self) -> None:
        """Waits until all nodes have applied the last change of the map. Each node proposes one more."""
        for node in self.cluster.nodes:
            slot = next(slot for slot in range(0, SLOTS, 2000) if serves(node, slot))
            ask_ok(node, "CLUSTER", "SETSLOT", slot, "MIGRATING", node.id)
            ask_ok(node, "CLUSTER", "SETSLOT", slot, "STABLE")

    def fix(self, tool: str, slot: Slot, *options: str) -> None:
        """One run of the tool closes the slot, and a client finds every key."""
        self.agree()
        output = tool_run([tool, "--cluster", "fix", self.cluster.first.address, *options], b"yes\n" * 3)
        self.assertIn("Fixing", output)
        self.agree()
        self.cluster.check()
        counts = sorted(int(node.ask("CLUSTER", "COUNTKEYSINSLOT", slot.number)) for node in self.cluster.nodes)
        self.assertEqual(counts, [0, 0, KEYS], output)
        found = cluster_cli(self.cluster.first.port, "".join(f"GET {key}\n" for key in slot.keys))
        self.assertEqual(found.split(), slot.keys, output)

    def test_fix_closes_a_slot_that_is_open_on_both_sides(self) -> None:
        for tool, slot, keys in self.slots(0, 3, KEYS - 3, KEYS):
            slot.begin_move(slot.second, keys)
            self.fix(tool, slot)

    def test_fix_closes_a_slot_that_is_open_on_one_side(self) -> None:
        for tool, slot, keys in self.slots(0, 3, KEYS - 3):
            slot.begin_move(slot.second, keys)
            slot.mark(slot.owner, "STABLE")
            self.fix(tool, slot)
        for tool, slot, keys in self.slots(0, 3, KEYS - 3):
            slot.begin_move(slot.second, keys)
            slot.mark(slot.second, "STABLE")
            self.fix(tool, slot)

    def test_fix_closes_a_slot_with_two_importers(self) -> None:
        for tool, slot, keys in self.slots(0, 3, KEYS - 6):
            slot.begin_move(slot.second, keys)
            slot.begin_move(slot.third, min(keys, 3))
            self.fix(tool, slot)

    def test_fix_finds_multiple_owners_of_a_closed_slot(self) -> None:
        for tool, slot, keys in self.slots(KEYS - 3):  # The search asks about every slot: one case only.
            slot.begin_move(slot.second, keys)
            slot.mark(slot.owner, "STABLE")
            slot.mark(slot.second, "STABLE")
            self.fix(tool, slot, "--cluster-search-multiple-owners")

    def test_fix_covers_a_slot_without_an_owner(self) -> None:
        for is_open in True, False:
            for tool, slot, keys in self.slots(0, 3, KEYS - 3, KEYS):
                slot.begin_move(slot.second, keys)
                if not is_open:
                    slot.mark(slot.second, "STABLE")
                ask_ok(slot.owner, "CLUSTER", "DELSLOTS", slot.number)
                self.fix(tool, slot)

    def test_a_lagging_node_accepts_the_next_step_of_fix(self) -> None:
        """The tool assigns a slot at one node, and immediately sends DELSLOTS for it to another node."""
        wait_until("all nodes vote", lambda: all(
            b"tarn_cluster_voters:3" in node.ask("INFO", "cluster") for node in self.cluster.nodes))
        late, other = [node for node in self.cluster.nodes
                       if f"tarn_cluster_leader:{node.id}".encode() not in node.ask("INFO", "cluster")]
        first = next(slot for slot in range(0, SLOTS, 2000) if serves(late, slot))
        connection = Connection(late.port)
        self.addCleanup(connection.close)
        for slot in range(first, first + 5):
            ask_ok(late, "CLUSTER", "DELSLOTS", slot)
            late.signal(signal.SIGSTOP)
            ask_ok(other, "CLUSTER", "ADDSLOTS", slot)
            connection.send(command_encode([b"CLUSTER", b"DELSLOTS", b"%d" % slot]))
            late.signal(signal.SIGCONT)
            self.assertEqual(connection.read().payload, b"OK")

    def test_fix_takes_the_slots_of_a_dead_primary_only_if_told_to(self) -> None:
        first, second, lost = self.cluster.nodes
        # The tool takes one slot at a time, so the node keeps only three.
        ask_ok(lost, "CLUSTER", "DELSLOTSRANGE", 10923, 16380)
        wait_until("the slots are free", lambda: first.ask("CLUSTER", "ADDSLOTSRANGE", 10923, 16380) == b"OK")
        wait_until("all nodes vote", lambda: b"tarn_cluster_voters:3" in first.ask("INFO", "cluster"))
        self.agree_on_failure(lost)
        command = ["redis-cli", "--cluster", "fix", first.address]
        refused = subprocess.run(command, input=b"yes\n", capture_output=True, check=False)
        self.assertIn(b"unreachable masters is dangerous", refused.stdout)
        tool_run([*command, "--cluster-fix-with-unreachable-masters"], b"yes\n")
        wait_until("two nodes own all slots", lambda: first.slots() + second.slots() == SLOTS)

    def agree_on_failure(self, lost: Node) -> None:
        """Kills the node, and waits until the others know."""
        lost.kill()
        self.cluster.nodes.remove(lost)
        wait_until("the node has failed", lambda: all(
            b"cluster_slots_fail:3\r" in node.ask("CLUSTER", "INFO") for node in self.cluster.nodes))

    def test_an_atomic_move_starts_as_valkey_cli_asks_for_it(self) -> None:
        _, slot, _ = self.slots(0)[0]
        ask_ok(slot.owner, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE\0", slot.number, slot.number, "NODE", slot.second.id)
        wait_until("the slot has moved", lambda: serves(slot.second, slot.number))
        self.cluster.check()
        for tool in LATER_TOOLS:
            if tool_run([tool, "--version"]).startswith("valkey-cli 9.1"):
                self.move_with_valkey_cli(tool)

    def move_with_valkey_cli(self, tool: str) -> None:
        first, second, third = self.cluster.nodes
        self.cluster.fill()
        before = second.slots()
        atomic = "--cluster-use-atomic-slot-migration"
        tool_run([tool, "--cluster", "reshard", first.address, atomic, "--cluster-from", "all",
                  "--cluster-to", second.id, "--cluster-slots", "1000", "--cluster-yes"])
        self.cluster.check()
        self.assertAlmostEqual(second.slots(), before + 1000, delta=1)
        tool_run([tool, "--cluster", "rebalance", first.address, atomic, "--cluster-weight", f"{third.id}=2"])
        self.cluster.check()
        self.assertAlmostEqual(third.slots(), SLOTS // 2, delta=2)
        self.cluster.verify()
