"""`tarn-cluster recover`: its choice of copies, its refusals, and interruptions. advice_*_test.py has the disasters."""

import argparse
import unittest
from contextlib import ExitStack
from dataclasses import replace
from typing import Any, Dict, List, Sequence
from unittest import mock

import advice
from advice import eventually
from compat.server import port_pick
from tarn_cluster.connection.link import Access, Address, Link, NodeError, RejectedError, Word
from tarn_cluster.model.cluster import Cluster
from tarn_cluster.model.node import Node, UserOverride, is_replacement, parse_nodes
from tarn_cluster.planning.check.findings import of_settings
from tarn_cluster.planning.check.findings_membership import of_membership
from tarn_cluster.planning.check.findings_users import of_users
from tarn_cluster.planning.check.trouble import Trouble
from tarn_cluster.subcommands.recover import recovery
from tarn_cluster.subcommands.recover.recovery_plan import loss_lines, make_plan
from tarn_cluster.subcommands.recover.survivors import Survivors, View


def survivors(*copies: Dict[str, Any]) -> Survivors:
    """Returns a shard of five voters whose primary is lost. The replicas get the IDs 0, 1 and so on."""
    nodes = {"lost": Node("lost", Address("host", 9), 0, frozenset(), "", tuple(range(16384)), {}, {}, problem="gone",
                          is_connected=False)}
    in_sync = {str(i) for i, copy in enumerate(copies) if copy.get("in_sync")}
    views = []
    for i, copy in enumerate(copies):
        nodes[str(i)] = Node(str(i), Address("host", i + 1), 0, frozenset(), "lost", (), {}, {}, info={
            "slave_repl_offset": str(copy.get("offset", 50)), "tarn_log_history": copy.get("history", "2:a"),
            "tarn_cluster_is_rolled_back": str(copy.get("rolled_back", 0)),
            "tarn_cluster_is_voter": "1", "tarn_cluster_voters": "5"})
        views.append(View(nodes[str(i)], nodes, in_sync, (1, 1)))
    return Survivors(Cluster(nodes, Access()), views[0], views, [], set(),
                     shard_keys={str(i): copy.get("keys", 5) for i, copy in enumerate(copies)})


class Plans(unittest.TestCase):
    """Each test is named after what it proves."""

    def test_the_best_copy_is_promoted(self) -> None:
        for better, worse in (({"offset": 51}, {}),
                              ({"offset": 51}, {"in_sync": True}),
                              ({"history": "3:b"}, {"offset": 99}),
                              ({"in_sync": True}, {"history": "7:b", "offset": 99}),
                              ({}, {"offset": 0, "keys": 99, "history": "3:b"}),
                              ({"offset": 0}, {"keys": 0, "history": "7:b"}),
                              ({"in_sync": True, "keys": 0}, {"offset": 49}),
                              ({"in_sync": True}, {"in_sync": True, "rolled_back": 1, "history": "7:b", "keys": 0}),
                              ({}, {"in_sync": True, "keys": 0, "offset": 0, "history": ""})):
            for copies in ((better, worse), (worse, better)):
                self.assertEqual(make_plan(survivors(*copies)).shards[0].members[0].id, str(copies.index(better)), copies)

    def test_the_loss_depends_on_the_copy(self) -> None:
        for copy, loss in (({"offset": 0}, "INCOMPLETE"), ({"keys": 0}, "ALL KEYS"), ({}, "NOT in sync")):
            found = survivors(copy)
            self.assertIn(loss, next(loss_lines(make_plan(found), found)))

    def test_a_running_majority_is_not_overridden(self) -> None:
        with self.assertRaisesRegex(NodeError, "most voters are running"):
            make_plan(survivors({}, {}, {}))

    def test_a_former_voter_does_not_complete_a_majority(self) -> None:
        found = survivors({}, {})
        found.newest.node.info["tarn_cluster_voters"] = "3"
        for view in found.views:
            view.node.info["tarn_cluster_weaknesses"] = "no_majority=1"
        found.cluster.nodes["1"].flags = frozenset({"fail"})
        self.assertTrue(make_plan(found).seed)
        found.cluster.nodes["1"].is_connected = False
        with self.assertRaisesRegex(NodeError, "most voters are running"):
            make_plan(found)

    def test_a_node_that_a_survivor_hears_is_not_lost(self) -> None:
        found = survivors({})
        found.cluster.nodes["lost"].is_connected = True
        with self.assertRaisesRegex(NodeError, "still connected"):
            make_plan(found)

    def test_a_fail_flag_counts_only_while_a_leader_can_clear_it(self) -> None:
        found = survivors({})
        found.cluster.nodes["lost"].is_connected = True
        found.cluster.nodes["lost"].flags = frozenset({"fail"})
        with self.assertRaisesRegex(NodeError, "still connected"):
            make_plan(found)
        found.newest.node.info.update(tarn_cluster_leader="0", tarn_cluster_is_leader="1")
        self.assertEqual([node.id for node in make_plan(found).lost], ["lost"])

    def test_a_survivor_must_have_detected_the_loss_of_its_leader(self) -> None:
        found = survivors({})
        found.newest.node.info["tarn_cluster_leader"] = "lost"
        with self.assertRaisesRegex(NodeError, "not yet detected"):
            make_plan(found)

    def test_a_donor_keeps_its_only_in_sync_replica(self) -> None:
        found = survivors({}, {"in_sync": True})
        nodes = found.cluster.nodes
        nodes["lost"] = replace(nodes["lost"], problem="", slots=(0,), info={"role": "master"}, options={"write-quorum": "2"})
        nodes["small"] = replace(nodes["lost"], id="small", address=Address("host", 10), slots=(1,))
        found.newest.node.info["tarn_cluster_is_leader"] = "1"
        self.assertEqual([[node.id for node in shard.members] for shard in make_plan(found).shards],
                         [["lost", "1"], ["small", "0"]])

    def test_a_reused_address_is_not_a_replacement(self) -> None:
        old, stranger = parse_nodes("old ip:1@2,pod-0 master - 0 0 1 connected 5\nx ip:7@8 master - 0 0 1 connected",
                                    Address("ip", 1))
        for place, primary, others, has_data, expected in (
                ("ip:1@2", "-", [], False, True), ("ip:1@2", "old", [old], False, True),
                ("ip:1@2,pod-0", "old", [old], True, True), ("ip:1@2,pod-1", "-", [], False, False),
                ("ip:1@2", "old", [old], True, False), ("ip:1@2", "x", [old, stranger], False, False),
                ("before:1@2", "old", [old], False, False), ("ip:1@2", "-", [stranger], False, False)):
            rows = parse_nodes(f"new {place} myself {primary} 0 0 1 connected", old.address) + others
            self.assertEqual(is_replacement(old, rows, has_data), expected, rows)

    def test_a_loading_node_is_not_missing(self) -> None:
        cluster = survivors({}, {}).cluster
        cluster.nodes["1"].problem, cluster.nodes["1"].info = "loading", {"loading": "1", "tarn_version": "1"}
        finding = of_membership(cluster)[0]
        self.assertRegex(finding.text, "Missing nodes: host:9$")
        self.assertIn("wait for loading to finish on host:2", finding.command)

    def test_the_users_of_the_majority_are_not_assumed_to_be_current(self) -> None:
        cluster = survivors({}, {}).cluster
        for revoked in {}, {"app": "off #a +@all"}, {"app": "on #a +get"}, {"app": "on #b +get"}:
            for node in cluster.nodes.values():
                node.users = revoked if node.id == "0" else {"app": "on #a +@all"}
            self.assertRegex(next(of_settings(cluster)).command,
                             "if NODE has .* copy NODE app" if revoked else "is new: .*\n.*was deleted: .* delete app")

    def test_storing_one_revocation_does_not_undo_another(self) -> None:
        cluster = survivors({}).cluster
        first, second = cluster.nodes["0"], cluster.nodes["lost"]
        first.user_overrides = second.user_overrides = {"app": UserOverride("on #a #b", None, "unchanged")}
        first.users = {"app": "on #a"}
        for users, words in ({}, "delete app"), ({"app": "off #a"}, "copy host:9"), ({"app": "on #b"}, "set app resetpass"):
            second.users = users
            self.assertIn(words, next(of_users(cluster)).command)

    def test_a_takeover_without_effect_ends(self) -> None:
        found = survivors({})
        run = recovery.RecoveryRun(argparse.Namespace(yes=True, dry_run=False), mock.Mock(), Access())
        with mock.patch.multiple(run, _survey=lambda: found, _rows=lambda _: found.cluster.nodes,
                                 _ask=mock.Mock(side_effect=[b"OK"] * 9), _wait_for_leader=mock.Mock()), \
                mock.patch.object(recovery, "PATIENCE_SECONDS", 0), self.assertRaisesRegex(NodeError, "no effect"):
            run.recover()


class Guards(advice.Scenarios):
    """Each test is named after what it proves."""

    def test_heal_warns_at_a_lone_node_but_assigns_its_slots(self) -> None:
        node = self.start()
        self.assertNotIn("heal", self.check(node)[0])
        self.assertIn("second cluster", self.tool("heal", "--node", node, "--yes"))
        self.assertEqual(len(node.row().slots), 16384)
        node.ask("CLUSTER", "DELSLOTS", *range(0, 400, 2))
        self.assertIn(" 0,2,4,6,8,10 and 194 more ranges", self.check(node)[0])
        self.advice("second cluster", Trouble.UNOWNED_SLOTS)

    def test_a_node_that_rejects_connections_is_not_lost(self) -> None:
        left, full = self.create(2)
        with full.link() as link, ExitStack() as reserved:
            link.ask("CONFIG", "SET", "maxclients", 1)
            with self.assertRaisesRegex(RejectedError, "max number of clients"):
                for _ in range(100):
                    reserved.enter_context(full.link()).ask("PING")
            self.assertIn("does not count as lost", self.tool("recover", "--node", left, "--yes", status=69))

    def test_status_answers_at_maxclients(self) -> None:
        self.use_password("sesame")
        full = self.create(1, "requirepass sesame")[0]
        with full.link() as link:
            link.ask("CONFIG", "SET", "maxclients", 1)
            self.assertIn('"problem": ""', self.tool("status", "--json", "--node", full))

    def test_a_rejected_login_is_not_a_network_problem(self) -> None:
        left, other = self.create(2)
        other.ask("CONFIG", "SET", "requirepass", "other")
        self.advice("rejects this login", Trouble.NODE_UNREACHABLE, left)

    def test_a_replacement_is_compared_with_the_cluster(self) -> None:
        self.use_password("sesame")
        member = self.create(1, "requirepass sesame")[0]
        new = self.start('requirepass ""', "maxmemory-policy allkeys-lru")
        self.assertIn("requires no password", self.tool("recover", new, member, "--node", new, "--yes", status=69))
        new.ask("CONFIG", "SET", "requirepass", "sesame")
        self.assertIn("allkeys-lru; the cluster: noeviction", self.tool("recover", new, "--node", member, "--dry-run"))


class Runs(advice.Scenarios):
    """Each test is named after what it proves."""

    def test_nothing_changes_without_need_and_consent(self) -> None:
        *lost, left = self.create(3, "write-quorum 2")
        self.assertIn("nothing to recover", self.tool("recover", *lost, "--node", left, "--yes"))
        stranger = self.start()
        stranger.ask("CLUSTER", "ADDSLOTS", 1)
        self.assertIn("different cluster", self.tool("recover", stranger, "--node", left, "--yes", status=69))
        self.lose(stranger, *lost)
        self.assertIn("does not answer", self.tool("recover", stranger, "--node", left, "--yes", status=69))
        eventually(lambda: "What will be lost" in self.tool("recover", "--node", left, "--dry-run"))
        self.assertIn("Nothing was changed", self.tool("recover", "--node", left, status=1, typed="n\n"))

        def answer_late(_prompt: str) -> str:
            for node in lost:
                node.start()
            self.verify()
            return "y"
        with mock.patch("builtins.input", answer_late):
            self.assertIn("has changed since", self.tool("recover", "--node", left, status=69))
        self.assertEqual([left.info(f"cmdstat_cluster|{name}") for name in ("override", "failover", "forget")], [""] * 3)

    def test_a_run_can_be_interrupted_after_each_change(self) -> None:
        gone, emptied, left = self.create(3, "write-quorum 3")
        self.lose(gone, emptied)
        emptied.wipe()
        changes: List[Word] = []
        ask_each = Link.ask_each

        def interrupt(link: Link, commands: Sequence[Sequence[Word]]) -> List[Any]:
            answers = ask_each(link, commands)
            if answers == [b"OK"] and commands[0][0] in ("CLUSTER", "CONFIG", b"CONFIG") and commands[0][1] != "SAVECONFIG":
                changes.append(commands[0][1])
                if commands[0][1] not in (b"SET", b"REWRITE") or changes.count(commands[0][1]) == 1:
                    raise KeyboardInterrupt
            return answers
        said: List[str] = []
        with mock.patch.object(Link, "ask_each", interrupt), mock.patch.object(recovery.RecoveryRun, "say", said.append):
            eventually(lambda: self.tool("recover", "--node", left, "--yes") is not None)
        self.assertRegex("\n".join(said), "(?s)raise write-quorum again.*Waiting for the replicas")
        self.assertEqual([changes.count(name) for name in ("OVERRIDE", "MEET", "REPLICATE", "FORGET")], [1, 1, 1, 2])
        self.tool("recover", self.start("write-quorum 2"), "--node", emptied, "--yes")
        self.verify()

    def test_survivors_at_new_addresses_are_reconnected_without_an_override(self) -> None:
        self.lose(*self.create(3))
        for node in self.machines:
            node.address = node.address._replace(port=port_pick())
            node.start()
        self.assertIn("may have moved too", self.tool("recover", "--node", self.asked, "--yes", status=69))
        self.assertIn("nothing to recover", self.tool("recover", *self.running, "--node", self.asked, "--yes"))
        self.verify()

    def test_restarted_survivors_know_the_last_slot_migration(self) -> None:
        nodes = self.create(6, shards=2)
        self.tool("reshard", "--from", nodes[0], "--to", nodes[3], "--slot", "0-3000", "--node", nodes[0], "--yes")
        self.verify()
        self.lose(*nodes)
        for node in nodes[2::3]:
            node.start()
        self.tool("recover", self.start(), self.start(), "--node", nodes[2], "--yes")
        self.verify()
