"""The capacity rule in tarn-cluster and tarn-scale. Plans uses described nodes, and the other classes use real servers."""

import importlib.machinery
import importlib.util
import io
import os
import sys
import unittest
from contextlib import redirect_stderr, redirect_stdout
from typing import Dict, List, Sequence, Tuple
from unittest import mock

import sizing_test
import undo_test
from compat.cluster import wait_until
from tarn_cluster.connection.link import Access, Address, NodeError
from tarn_cluster.model.capacity import Capacity, Fit, Policy, Verdict, capacity_judge, info_with
from tarn_cluster.model.cluster import Cluster, read_cluster
from tarn_cluster.model.node import Node, own_row, owners_of
from tarn_cluster.model.settings import OPTION, setting_of
from tarn_cluster.model.slots import ANCHOR, Move
from tarn_cluster.planning import capacity_plans, reassignment
from tarn_cluster.planning.capacity_plans import Shortage
from tarn_cluster.planning.check.findings import remedy_of
from tarn_cluster.subcommands.common.atomic_move import AtomicMover

MIB = 1 << 20
REFUSED = 69
VOLATILE = {"maxmemory_policy": "volatile-lru"}
TIERED = {"tarn_cold_status": "ok", "tarn_cold_share_bytes": 500 * MIB}
COMPRESSING = {"tarn_compression_enabled": 1}


def described(name: str, used_mib: int, slots: Tuple[int, ...] = (), primary: str = "", **info: object) -> Node:
    """Returns a node of Tarn with a maxmemory of 100 MiB, and 1,000 keys per MiB."""
    fields = {"tarn_version": "0.5.0", "maxmemory": 100 * MIB, "maxmemory_policy": "noeviction", "used_memory": used_mib * MIB,
              "used_memory_dataset": used_mib * MIB, "db0": f"keys={used_mib * 1000}", **info}
    return Node(name, Address(name, 1), 0, frozenset(), primary, slots, {}, {},
                info={field: str(value) for field, value in fields.items() if value is not None})


def cluster_of(*nodes: Node) -> Cluster:
    """Returns a cluster in which each primary's data is spread evenly over its slots."""
    cluster = Cluster({node.id: node for node in nodes}, Access())
    for node in nodes:
        node.owners = owners_of(nodes)
        for slot in node.slots:
            cluster.keys[slot] = node.keys // len(node.slots)
            cluster.bytes[slot] = node.number("used_memory_dataset") // len(node.slots)
    return cluster


def shortages_of(cluster: Cluster, *moves: Move) -> List[Shortage]:
    sizes = [cluster.bytes.get(slot, 0) for slot in range(ANCHOR + 1)]
    return capacity_plans.move_shortages(cluster, capacity_plans.arrivals_of(cluster, moves, sizes))


def outcome(shortages: Sequence[Shortage]) -> str:
    return "refuses" if any(shortage.needs_force for shortage in shortages) else "warns" if shortages else "passes"


class Plans(unittest.TestCase):
    """Each test is named after what it proves."""

    MERGE = Move("a", "b", (0, 1))

    def setUp(self) -> None:
        patch = mock.patch.object(capacity_plans, "read_savable_bytes", return_value=None)
        self.savable = patch.start()
        self.addCleanup(patch.stop)

    def merge(self, source: Dict[str, object], target: Dict[str, object], used_mib: int = 60) -> List[Shortage]:
        return shortages_of(cluster_of(described("a", 60, (0, 1), **source), described("b", used_mib, (2,), **target)), self.MERGE)

    def test_the_rule_tolerates_the_error_of_an_estimate(self) -> None:
        node = Capacity(1000, Policy.EVICTS_VOLATILE, used_bytes=600)
        self.assertEqual([capacity_judge(node, added) for added in (400, 410, 411)],
                         [Verdict(Fit.FITS), Verdict(Fit.UNCERTAIN, 10), Verdict(Fit.EXCEEDED, 11, True)])

    def test_only_a_certain_and_harmful_migration_is_refused(self) -> None:
        for source, target, used_mib, expected in (
                ({}, {}, 40, "passes"), ({}, {"maxmemory": 0}, 60, "passes"), ({}, {}, 60, "refuses"),
                ({}, VOLATILE, 60, "refuses"), ({}, {"maxmemory_policy": "allkeys-lru"}, 60, "warns"),
                ({}, {**VOLATILE, "evicted_keys": 5}, 99, "warns"), ({}, {**VOLATILE, "evicted_keys": 5}, 60, "refuses"),
                ({}, {"mem_not_counted_for_evict": 20 * MIB}, 60, "passes"),
                ({"tarn_version": None}, {}, 60, "warns"), ({}, {"tarn_version": None}, 60, "warns"),
                ({}, TIERED, 60, "warns"), ({}, TIERED, 110, "warns"),
                ({}, {**TIERED, "tarn_cold_status": "disk_full"}, 60, "refuses"),
                ({}, {**TIERED, "tarn_cold_bytes": 490 * MIB}, 60, "refuses"), ({}, COMPRESSING, 60, "warns"),
                ({"tarn_compression_saved_bytes": 50 * MIB}, {}, 10, "refuses"),
                ({"tarn_compression_saved_bytes": 50 * MIB}, COMPRESSING, 10, "passes"),
                ({}, {"maxmemory": 0, "tarn_memory_limit": 100 * MIB}, 60, "warns"),
                ({}, {"aof_enabled": 1, "tarn_disk_free_bytes": 0}, 10, "refuses"),
                ({}, {"aof_enabled": 1, "tarn_disk_free_bytes": 0, "tarn_undo_disk_bytes": 1 << 30}, 10, "warns"),
                ({}, {"aof_enabled": 1, "tarn_disk_free_bytes": -1}, 10, "passes"),
                ({}, {"aof_enabled": 0, "tarn_disk_free_bytes": 0}, 10, "passes")):
            with self.subTest(source=source, target=target, used_mib=used_mib):
                self.assertEqual(outcome(self.merge(source, target, used_mib)), expected)

    def test_compression_helps_only_as_far_as_its_estimate(self) -> None:
        for savable_mib, expected in ((0, "refuses"), (5, "refuses"), (9, "warns")):
            self.savable.return_value = savable_mib * MIB
            self.assertEqual(outcome(self.merge({}, COMPRESSING)), expected)

    def test_a_target_receives_everything_before_it_gives_slots_away(self) -> None:
        cluster = cluster_of(described("a", 60, (0, 1)), described("b", 60, (2, 3)), described("c", 60, (4, 5)))
        moves = Move("a", "b", (0,)), Move("c", "b", (4,)), Move("b", "a", (2,))
        self.assertEqual([outcome(shortages_of(cluster, *some)) for some in (moves[:1], moves)], ["passes", "refuses"])

    def test_copies_of_other_slots_do_not_count_unless_they_were_imported_key_by_key(self) -> None:
        cluster = cluster_of(described("a", 60, (0, 1)), described("b", 30, (2,)))
        cluster.nodes["b"].info = described("b", 80).info
        self.assertEqual(outcome(shortages_of(cluster, self.MERGE)), "passes")
        cluster.nodes["b"].importing = {0: "a"}
        self.assertEqual(outcome(shortages_of(cluster, self.MERGE)), "refuses")

    def test_without_slot_statistics_the_size_comes_from_info(self) -> None:
        source = described("a", 60, (0, ANCHOR), tarn_cluster_sharded_databases="0", db0="keys=2", db1="keys=5000")
        cluster = cluster_of(source, described("b", 60, (2,)))
        self.assertTrue(source.whole_keys)
        cluster.bytes.clear()
        cluster.keys[0] = cluster.keys[ANCHOR] = 0
        self.assertEqual([outcome(shortages_of(cluster, Move("a", "b", (slot,)))) for slot in (0, ANCHOR)], ["passes", "warns"])

    def test_a_small_replica_is_named_and_passed_over(self) -> None:
        primary = described("b", 30, (2,), **VOLATILE)
        small, large = (described(name, 30, primary="b", maxmemory=size * MIB, **VOLATILE)
                        for name, size in (("s", 50), ("l", 100)))
        cluster = cluster_of(described("a", 60, (0, 1)), primary, small, large)
        self.assertEqual([(each.node, each.needs_force) for each in shortages_of(cluster, self.MERGE)], [(small, False)])
        arrivals = [capacity_plans.Arrival(cluster.nodes["a"], 60 * MIB, 60 * MIB, is_exact=True)]
        self.assertIs(capacity_plans.best_successor(primary, (small, large), arrivals), large)
        self.assertEqual([outcome(capacity_plans.failover_shortages(cluster, primary, node, arrivals)) for node in (small, large)],
                         ["refuses", "passes"])
        self.assertEqual([outcome(capacity_plans.copy_shortages(cluster.nodes["a"], node)) for node in (small, large)],
                         ["warns", "passes"])

    def test_the_nodes_of_an_emptied_shard_are_judged_by_the_data_after_the_migration(self) -> None:
        def lines(*moves: Move, places: Sequence[Tuple[str, str]] = ()) -> str:
            sizes = [cluster.bytes.get(slot, 0) for slot in range(ANCHOR + 1)]
            return "\n".join(reassignment.plan_lines(cluster, moves, capacity_plans.arrivals_of(cluster, moves, sizes), dict(places)))
        small = {"maxmemory": 50 * MIB}
        cluster = cluster_of(described("a", 30, (0, 1), **small), described("r", 30, primary="a", **small),
                             described("b", 30, (2,)), described("c", 10, (3,)))
        self.assertEqual(lines(Move("a", "b", (0,))), "")
        self.assertNotIn("Warning", lines(Move("a", "b", (0,)), Move("a", "c", (1,))))
        self.assertRegex(lines(self.MERGE), "a:1 gives up its last slot.*follow: r:1.\n"
                                            "Warning: if a:1 joins the shard of b:1: .* about 60.0 MiB.*\nWarning: if r:1 joins")
        self.assertRegex(lines(self.MERGE, places=[("r", "c")]), r"chooses\.\nWarning: if a:1 .*\nr:1 becomes a replica of c:1.$")
        for options in ({"cluster-allow-replica-migration": "no"}, {"cluster-rebalance-weight": "0"}):
            cluster.nodes["a"].options = options
            self.assertEqual(lines(self.MERGE), "")

    def test_check_notes_only_a_replica_that_is_weaker_than_its_primary(self) -> None:
        for used_mib, limit_mib, count in ((103, 100, 0), (100, 50, 1), (5, 50, 1), (100, 0, 0)):
            cluster = cluster_of(described("a", 103, (0,)), described("r", used_mib, primary="a", maxmemory=limit_mib * MIB))
            self.assertEqual(len(capacity_plans.replica_notes(cluster)), count)

    def test_options_that_displace_data_need_force_only_if_they_evict_keys_with_a_ttl(self) -> None:
        compressed = {**VOLATILE, **COMPRESSING, "tarn_compression_saved_bytes": 90 * MIB}
        tiered = {**VOLATILE, **TIERED, "tarn_cold_bytes": 90 * MIB}
        for info, options, expected in (
                (VOLATILE, {"maxmemory": "50MB"}, "refuses"), (VOLATILE, {"maxmemory": "61mb"}, "passes"),
                (VOLATILE, {"maxmemory": "0"}, "passes"), (VOLATILE, {"maxmemory": "lots"}, "passes"),
                ({**VOLATILE, "maxmemory": 0, "total_system_memory": 100 * MIB}, {"maxmemory": "50%"}, "refuses"),
                ({}, {"maxmemory": "50mb"}, "warns"), ({}, {"maxmemory": "50mb", "maxmemory-policy": "volatile-ttl"}, "refuses"),
                ({**VOLATILE, "evicted_keys": 1}, {"maxmemory": "50mb"}, "refuses"),
                ({**VOLATILE, "evicted_keys": 1, "maxmemory": 60 * MIB}, {"maxmemory": "50mb"}, "warns"),
                ({**VOLATILE, "maxmemory": 1}, {"maxmemory": "50mb"}, "passes"),
                (compressed, {"value-compression": "no"}, "refuses"), (compressed, {"maxmemory": "50mb"}, "warns"),
                (compressed, {"value-compression": "no", "maxmemory": "1gb"}, "passes"),
                (tiered, {"cold-size-max": "0"}, "refuses"), (tiered, {"cold-size-max": "1gb"}, "passes"),
                (tiered, {"maxmemory": "50mb"}, "warns"), (tiered, {"timeout": "5"}, "passes")):
            with self.subTest(info=info, options=options):
                cluster = cluster_of(described("a", 60, (0,), **info))
                self.assertEqual(outcome(capacity_plans.option_shortages(cluster, {"a": options})), expected)

    def test_advice_does_not_lower_a_limit_below_the_data(self) -> None:
        for used_mib, value in ((10, str(100 * MIB)), (150, "VALUE")):
            nodes = [described("a", 10, (0,)), described("b", 10, (1,)), described("c", used_mib, (2,))]
            nodes[2].info = info_with(nodes[2], {"maxmemory": "1gb"})
            for node in nodes:
                node.options = {"maxmemory": node.info["maxmemory"]}
            self.assertIn(f"maxmemory {value} ", remedy_of(cluster_of(*nodes), setting_of(nodes, OPTION, "maxmemory")))

    def test_key_by_key_is_not_advised_for_a_lack_of_space(self) -> None:
        cluster = cluster_of(described("a", 1, (0, 1)), described("b", 1, (2,)))
        cluster.nodes["a"].dialect = mock.Mock()
        for error, lacks_space, is_advised in (
                ("The target has reached its maxmemory", False, False), ("OOM command not allowed", False, False),
                ("The target cannot write its append-only log: No space left on device", False, False),
                ("A replica cannot save a snapshot", False, False),
                ("Connection lost", True, False), ("Connection lost", False, True)):
            mover = AtomicMover(cluster, [self.MERGE], [], print, lacks_space)
            with mock.patch.object(mover, "_look", side_effect=NodeError(error)), self.assertRaises(NodeError) as raised, \
                    mock.patch("tarn_cluster.subcommands.common.atomic_move.PATIENCE_SECONDS", 0):
                mover.run()
            self.assertEqual("--key-by-key" in str(raised.exception), is_advised, error)


class Servers(undo_test.Tools):
    """Helpers for clusters whose shards have 8 MiB of incompressible sessions each."""

    KEYS = 2000

    def fill(self, node: undo_test.Node) -> int:
        """Writes the sessions to one slot of the node, and returns that slot."""
        slots = own_row(node).slots
        tag = next(tag for tag in range(100) if undo_test.slot_of(b"%d" % tag) in slots)
        sizing_test.write(node, [["SET", f"{{{tag}}}{i}", os.urandom(4000), "EX", 86400] for i in range(self.KEYS)])
        return undo_test.slot_of(b"%d" % tag)

    def limit(self, node: undo_test.Node, free_mib: float, policy: str = "volatile-lru") -> None:
        """Sets a maxmemory that leaves so much memory free."""
        used = int(node.info("used_memory")) - int(node.info("mem_not_counted_for_evict"))
        node.ask("CONFIG", "SET", "maxmemory", used + int(free_mib * MIB), "maxmemory-policy", policy)

    def form(self, count: int, *options: str, replicas: int = 0) -> List[undo_test.Node]:
        """Creates a cluster, and returns its nodes."""
        nodes = [self.start(*undo_test.IN_CLUSTER, *options) for _ in range(count)]
        self.tool("create", *nodes, "--replicas", replicas, "--yes")
        self.settle()
        return nodes


class Verbs(Servers):
    """Each test is named after what it proves."""

    def test_sessions_are_evicted_only_with_force(self) -> None:
        source, target = self.form(2)    # The last shard owns slot 16383.
        self.fill(target)
        slot = self.fill(source)
        self.limit(target, 4)
        for words in (("remove", source), ("drain", source, "--key-by-key"), ("rebalance", f"--weight={source}=0"),
                      ("reshard", "--from", source, "--to", target, "--slot", slot)):
            self.assertRegex(self.tool(*words, "--yes", status=REFUSED),
                             rf"(?s){target} would evict keys: .* [34]\.\d MiB more than its maxmemory.*--force")
        self.assertIn("config set maxmemory SIZE", self.tool("databases", "--unshard", 0, status=REFUSED))
        self.tool("config", "set", "maxmemory", "9mb", "--node", target, "--yes", status=REFUSED)
        target.ask("CONFIG", "SET", "value-compression", "yes")
        self.tool("remove", source, "--yes", status=REFUSED)
        target.ask("CONFIG", "SET", "value-compression", "no")
        for rules in (("-cluster|slot-stats",), ("-cluster|slot-stats", "-memory", "-cluster|countkeysinslot")):
            for node in self.nodes:
                node.ask("ACL", "SETUSER", "default", *rules)
            self.assertIn(f"{target} may evict keys", self.tool("remove", source, "--dry-run"))
        for node in self.nodes:
            node.ask("ACL", "SETUSER", "default", "+@all")
        self.assertEqual([node.ask("DBSIZE") for node in self.nodes], [self.KEYS] * 2)
        self.assertIn("would evict keys", self.tool("remove", source, "--yes", "--force"))
        self.assertNotEqual(target.info("evicted_keys"), "0")
        self.assertIn("would evict keys", self.tool("config", "set", "maxmemory", "11mb", "--node", target, "--yes", "--force"))

    def test_reading_a_nearly_full_node_evicts_nothing(self) -> None:
        node, = self.form(1)    # The statistics of all slots make the largest reply.
        other = self.start(*undo_test.IN_CLUSTER)
        self.tool("add", other, "--yes")
        slot = self.fill(node)

        def requests_of_a_reading() -> int:
            node.ask("CONFIG", "RESETSTAT")
            cluster = read_cluster(node.address, Access())
            self.assertEqual((cluster.keys[slot], len(cluster.bytes)), (self.KEYS, ANCHOR + 1))
            return int(node.text("INFO", "commandstats").partition("slot-stats:calls=")[2].partition(",")[0])
        self.assertEqual(requests_of_a_reading(), 1)
        self.limit(node, 32)
        self.assertEqual(requests_of_a_reading(), 1)
        self.limit(node, 0.5)
        self.tool("status")
        self.tool("check", status=1)    # The node has no replica.
        self.tool("remove", other, "--yes")
        self.assertEqual(node.ask("DBSIZE"), self.KEYS)
        self.assertGreater(requests_of_a_reading(), 1)

    def test_a_plan_names_the_small_nodes_that_become_replicas_of_another_shard(self) -> None:
        nodes = self.form(4, replicas=1)
        source, target = self.primaries()
        replica = next(node for node in nodes if own_row(node).primary_id == own_row(source).id)
        self.fill(source)
        self.fill(target)
        wait_until("the replica has all keys", lambda: replica.ask("DBSIZE") == self.KEYS)
        self.assertNotIn("evict keys", self.tool("drain", source, "--dry-run"))
        self.limit(source, 4)
        self.limit(replica, 4)
        for words in (("drain", source), ("remove", source), ("rebalance", f"--weight={source}=0"),
                      ("reshard", "--from", source, "--to", target, "--slots", len(own_row(source).slots))):
            said = self.tool(*words, "--dry-run")
            self.assertIn(f"the replica {replica} would evict keys", said)
            for text in (f"{source} gives up its last slot, and becomes a replica of {target}", f"the replica {source} would evict keys"):
                self.assertEqual(text in said, words[0] != "remove", said)
        self.assertNotIn("evict keys", self.tool("reshard", "--from", source, "--to", target, "--slots", 1, "--dry-run"))
        plan, _, outcome_text = self.tool("drain", source, "--yes").partition(" moved in ")
        self.assertEqual((plan.count("would evict keys"), outcome_text.count("would evict keys")), (2, 0))
        wait_until("both have joined the target", lambda: {own_row(node).primary_id for node in (source, replica)} == {own_row(target).id})

    def test_a_refused_drain_names_a_primary_that_can_hold_all_slots(self) -> None:
        source, *others = self.form(3)
        self.fill(source)
        for node in others:
            self.limit(node, 4)
        self.assertNotIn("reshard", self.tool("drain", source, "--yes", status=REFUSED))
        # Only one of them would receive the keys, so the limit of the other one is lifted.
        small, large = others if f"{others[0]} would evict" in self.tool("drain", source, "--yes", status=REFUSED) else others[::-1]
        large.ask("CONFIG", "SET", "maxmemory", 0)
        words = ("reshard", "--from", source, "--to", large, "--slots", len(own_row(source).slots))
        for verb in ("drain", "remove"):
            self.assertIn(" ".join(map(str, words)), self.tool(verb, source, "--yes", status=REFUSED))
        self.tool(*words, "--yes")
        self.assertEqual((small.ask("DBSIZE"), large.ask("DBSIZE")), (0, self.KEYS))

    def test_a_user_who_gets_no_estimate_of_compression_is_only_warned(self) -> None:
        target, source = self.form(2, "--value-compression", "yes")
        self.fill(source)
        self.limit(target, 4)
        self.tool("drain", source, "--dry-run", status=REFUSED)
        source.ask("ACL", "SETUSER", "default", "resetkeys", "~other:*")
        self.assertIn("unless its values compress well", self.tool("drain", source, "--dry-run"))

    def test_no_advice_fills_a_shard_that_cannot_evict(self) -> None:
        target, source = self.form(2)
        slot = self.fill(source)
        self.limit(target, 4, "noeviction")
        self.assertNotRegex(self.tool("remove", source, "--yes", "--key-by-key", status=REFUSED), "use --force")
        self.assertEqual((target.ask("DBSIZE"), own_row(source).migrating), (0, {}))
        move = ("reshard", "--from", source, "--to", target, "--slot", slot, "--yes", "--force")
        said = self.tool(*move, status=REFUSED)
        self.assertRegex(said, "has failed: .*maxmemory")
        self.assertNotIn("--key-by-key", said)
        wait_until("the target has dropped the copy", lambda: not target.info("db0"))
        self.assertIn("Raise its maxmemory", self.tool(*move, "--key-by-key", status=REFUSED))
        self.assertIn("config set maxmemory SIZE", self.tool("heal", "--yes", status=REFUSED))
        self.tool("config", "set", "maxmemory", "1gb", "--yes")
        self.assertNotIn("Warning", self.tool("heal", "--yes"))
        self.assertEqual(target.ask("DBSIZE"), self.KEYS)

    def test_new_nodes_and_overrides_are_judged_by_the_limits_that_will_apply(self) -> None:
        old, = self.form(1, "--maxmemory-policy", "volatile-lru", "--cluster-shared-config", "yes")
        sizing_test.write(old, [["SET", i, os.urandom(4000), "EX", 86400] for i in range(2 * self.KEYS)])
        new = self.start(*undo_test.IN_CLUSTER, "--maxmemory", "10mb", "--maxmemory-policy", "volatile-lru")
        self.assertIn(f"{new} would evict keys", self.tool("add", new, "--yes", status=REFUSED))
        self.assertEqual(new.text("CLUSTER", "NODES").count("\n"), 1)
        self.assertNotIn("evict keys", self.tool("add", new, "--copy-config", "--dry-run"))
        self.assertIn(f"the replica {new} would evict keys", self.tool("add", new, "--as-replica-of", old, "--yes"))
        wait_until("the replica has all keys", lambda: new.info("master_link_status") == "up")
        self.tool("config", "set", "maxmemory", "1gb", "--yes")
        self.assertIn(f"the replica {new} would evict keys", self.tool("config", "reset", "maxmemory", "--dry-run"))

    def test_an_undersized_replica_is_only_a_note_of_check(self) -> None:
        primary = self.start("--maxmemory-policy", "volatile-lru")
        sizing_test.write(primary, [["SET", i, os.urandom(4000), "EX", 86400] for i in range(self.KEYS)])
        replica = self.start("--maxmemory-policy", "volatile-lru", "--replicaof", "127.0.0.1", str(primary.address.port))
        wait_until("the replica has all keys", lambda: replica.info("master_link_status") == "up")
        self.assertIn("All is well", self.tool("check"))
        self.limit(replica, -4)
        self.assertRegex(self.tool("check"), f"Note: the replica {replica} lacks memory.*\n.*replica_too_small.*\nNo other problems")


class Scale(Servers):
    """Runs tarn-scale with a local server for each pod."""

    def scale(self, pods: Sequence[undo_test.Node], *words: str, status: int = 0) -> str:
        """Drains the cluster to one shard of these pods, and returns the output."""
        loader = importlib.machinery.SourceFileLoader("scale", f"{undo_test.TOP}/utils/container/scale")
        scale = importlib.util.module_from_spec(importlib.util.spec_from_loader(loader.name, loader))
        loader.exec_module(scale)
        staying = {own_row(pod).id for pod in pods}
        leaving = {name: name[:8] for name in (own_row(node).id for node in self.nodes) if name not in staying}
        said = io.StringIO()
        with mock.patch.object(scale, "pod_address", lambda number: pods[number].address), redirect_stdout(said), \
                mock.patch.object(scale.Resize, "leaving", return_value=leaving), redirect_stderr(said), \
                mock.patch.dict(os.environ, TARN_POD_ADDRESS="%d"), \
                mock.patch.object(sys, "argv", ["tarn-scale", "drain", "--shards=1", "--replicas=2", *words]):
            self.assertEqual(scale.main(), status, said.getvalue())
        return said.getvalue()

    def test_drain_checks_migrations_and_failovers_first_and_promotes_the_replica_that_fits(self) -> None:
        self.form(4, replicas=3)
        primary, = self.primaries()
        pods = [node for node in self.nodes if node is not primary]
        other = self.start(*undo_test.IN_CLUSTER)
        self.tool("add", other, "--yes")
        self.fill(primary)
        self.fill(other)
        self.limit(primary, 4)
        self.assertIn(f"{primary} would evict keys", self.scale(pods, "--yes", status=REFUSED))
        primary.ask("CONFIG", "SET", "maxmemory", 0)
        for pod in pods:
            self.limit(pod, 1)  # too small even after the primary has evicted down to its own limit
        self.assertIn(f"as the successor of {primary}", self.scale(pods, "--yes", status=REFUSED))
        self.assertEqual(other.ask("DBSIZE"), self.KEYS)
        large = max(pods, key=lambda pod: pod.address)
        large.ask("CONFIG", "SET", "maxmemory", 0)
        self.limit(primary, 4)
        self.scale(pods, "--yes", "--force")
        self.assertEqual(large.info("role"), "master")

    def test_a_forced_drain_leaves_the_slots_on_a_pod_that_is_too_small(self) -> None:
        self.form(4, replicas=3)
        primary, = self.primaries()
        pods = [node for node in self.nodes if node is not primary]
        self.fill(primary)
        for pod in pods:
            self.limit(pod, 0.5)
        self.scale(pods, "--yes", "--force")
        self.assertEqual(sorted(pod.info("role") for pod in pods), ["master", "slave", "slave"])

    def test_an_aborted_drain_lets_the_leaving_pods_be_promoted_again(self) -> None:
        self.form(4, replicas=3)
        primary, = self.primaries()
        pods = [node for node in self.nodes if node is not primary]
        self.fill(primary)
        for pod in pods:
            self.limit(pod, 0.5)
        during = []

        def abort(*_: object) -> None:
            during.append(primary.ask("CONFIG", "GET", "cluster-replica-no-failover")[1])
            raise NodeError("the connection was lost")
        with mock.patch("tarn_cluster.subcommands.common.members.forget", abort):
            self.scale(pods, "--yes", "--force", status=REFUSED)
        self.assertEqual([*during, primary.ask("CONFIG", "GET", "cluster-replica-no-failover")[1]], [b"yes", b"no"])
