"""Undos that keep later writes, and pasts that the owner of a slot does not have, with real servers."""

import glob
import itertools
import json
import os
import unittest

from compat.cluster import wait_until
from tarn_cluster.model.node import own_row
from tarn_cluster.model.slots import slot_of
from tarn_cluster.subcommands.undo.undo_marks import GAP_MS_MAX, Cover, uncovered
from undo_test import DATA, IN_CLUSTER, Node, Tools

KEEPING = ("--before", "FLUSHALL")


class Operations(Tools):
    """Changes a cluster as an operator would."""

    def join(self, primary: Node) -> Node:
        """Starts a new replica, and waits for its copy."""
        node = self.start(*IN_CLUSTER)
        self.tool("add", node, "--as-replica-of", primary, "--yes")
        self.await_copy(node)
        return node

    def await_copy(self, node: Node) -> None:
        wait_until("the node follows, and has a past",
                   lambda: node.info("master_link_status") == "up" and node.info("tarn_undo_earliest_ms") != "-1")

    def promote(self, node: Node) -> None:
        node.ask("CLUSTER", "FAILOVER")
        wait_until("the replica has taken over", lambda: node.info("role") == "master")
        self.settle()

    def drain(self, node: Node) -> None:
        self.assertNotIn("undo first", self.tool("drain", node, "--yes"))
        self.await_copy(node)
        self.settle()

    def move(self, slot: int, source: Node, target: Node, *words: str) -> None:
        self.tool("reshard", "--from", source, "--to", target, "--slot", slot, "--yes", *words)
        self.settle()

    def restart(self, node: Node) -> None:
        node.close()
        node.server.process.kill()
        node.server.process.wait()
        node.server.start()
        self.settle()


class KeepNewer(Operations):
    """Each test is named after what it proves."""

    def test_only_the_damage_is_taken_back(self) -> None:
        node = self.start()
        node.ask_in_turn([("MSET", "back", 1, "renewed", 1, "ended", 1, "same", 1, "renamed", 1), ("RPUSH", "queue", "old"),
                          ("SADD", "set", "old"), ("FLUSHALL",), ("FLUSHALL",), ("RPUSH", "queue", "new"),
                          ("MSET", "renewed", 2, "ended", 2, "same", 1, "fresh", 2, "{renamed}", 2), ("DEL", "ended"),
                          ("RENAME", "{renamed}", "renamed"), ("SELECT", 1), ("SET", "back", 2), ("SELECT", 0)])
        self.assertIn("To keep them, omit --rollback", self.tool("undo", *KEEPING, "--rollback", "--dry-run"))
        found = json.loads(self.tool("diff", *KEEPING, "--json"))
        self.assertEqual([found[kind] for kind in ("missing", "changed", "added", "kept", "lost")], [2, 0, 0, 2, 4])
        self.assertIn("4 kept keys is not restored:\n    ended\n    queue\n    renamed\n    renewed\n",
                      self.tool("undo", *KEEPING, "--dry-run"))
        said = self.tool("undo", *KEEPING, typed=b"y\n")
        self.assertEqual(node.ask("MGET", "back", "renewed", "ended", "renamed", "fresh"), [b"1", b"2", None, b"2", b"2"])
        self.assertEqual(node.ask("LRANGE", "queue", 0, -1), [b"new"])

        # The way back keeps newer keys, too. The writes of an undo make no key newer.
        node.ask("SET", "fresh", 3)
        self.follow(said, "To take this undo back")
        self.assertEqual((node.ask("EXISTS", "back", "set"), node.ask("GET", "fresh")), (0, b"3"))
        said = self.tool("undo", *KEEPING, "--yes", "--keys", "-", typed=b'back\nset\ntypo\nsame\n"\\x1b"')
        self.assertEqual(node.ask("EXISTS", "back", "set"), 2)
        self.assertIn('at the recovery point or now: 2 named keys.\n    "\\x1b"\n    typo\n', said)

    def test_expiry_and_eviction_make_no_key_newer(self) -> None:
        node = self.start("--enable-debug-command", "yes")
        node.ask_in_turn([("DEBUG", "SET-ACTIVE-EXPIRE", 0), ("MSET", "expired", 1, "evicted", 1, "spared", 1),
                          ("HSET", "hash", "a", 1, "b", 1, "c", 1), ("SELECT", 1), ("SET", "flushed", 1), ("SELECT", 0)])
        then = self.moment()
        node.ask_in_turn([("PEXPIRE", "expired", 1), ("EXPIRE", "evicted", 9999), ("SET", "junk", 2),
                          ("HPEXPIRE", "hash", 1, "FIELDS", 2, "a", "b")])
        until = self.moment()
        node.ask("DEBUG", "SET-ACTIVE-EXPIRE", 1)
        wait_until("all has expired", lambda: (node.info("expired_keys"), node.info("expired_subkeys")) == ("1", "2"))
        node.ask("CONFIG", "SET", "maxmemory-policy", "volatile-random", "maxmemory", 1)
        wait_until("the key is evicted", lambda: not node.ask("EXISTS", "evicted"))
        node.ask_in_turn([("CONFIG", "SET", "maxmemory", 0), ("SET", "spared", 3), ("SELECT", 1), ("FLUSHDB",), ("SELECT", 0)])
        for words, status, reason in (((then, "--keep-newer"), 64, "needs --until"),
                                      ((then, "--until", until, "--rollback"), 64, "cannot be combined"),
                                      ((until, "--until", then, "--keep-newer"), 69, "is before the recovery point")):
            self.assertIn(reason, self.tool("undo", "--yes", "--to", *words, status=status))
        self.assertNotRegex(self.tool("undo", "--to", then, "--until", until, "--yes"), "lost|not restored")
        self.assertEqual(node.ask("MGET", "expired", "evicted", "spared", "junk"), [b"1", b"1", b"3", None])
        self.assertEqual((node.ask("HLEN", "hash"), node.info("db1")), (3, ""))

    def test_a_key_that_is_written_while_the_job_runs_stays(self) -> None:
        node = self.start()
        node.ask("MSET", "written", 1, "deleted", 1, "back", 1)
        then_ms = self.moment()[1:].replace(".", "")
        node.ask("MSET", "written", 2, "deleted", 2, "back", 2)
        until_ms = self.moment()[1:].replace(".", "")
        job = node.ask_each([("UNDO", "APPLY", "AT", then_ms, "KEEPNEWER", "UNTIL", until_ms),
                             ("CLIENT", "PAUSE", 600000, "WRITE")])[0]

        def status(name: bytes) -> bytes:
            fields = node.ask("UNDO", "STATUS", job)
            return bytes(fields[fields.index(name) + 1])
        wait_until("the job has read the log", lambda: status(b"cover"))
        node.ask_each([("CLIENT", "UNPAUSE"), ("SET", "written", 3), ("DEL", "deleted")])
        wait_until("the job is done", lambda: status(b"state") == b"done")
        self.assertEqual(node.data(), {b"written": b"3", b"back": b"1"})

    def test_the_plan_counts_a_key_that_is_written_meanwhile_as_kept(self) -> None:
        node = self.start()
        then_ms = self.moment()[1:].replace(".", "")
        job = node.ask_each([("UNDO", "DIFF", "AT", then_ms, "KEEPNEWER", "UNTIL", then_ms), ("SET", "first", 1)])[0]
        names, status = itertools.count(), {b"state": b"running"}
        while status[b"state"] == b"running":
            fields = node.ask_each([("SET", next(names), 1), ("UNDO", "STATUS", job)])[1]
            status = dict(zip(fields[::2], fields[1::2]))
        self.assertEqual((status[b"state"], status[b"added"], bool(status[b"kept"])), (b"done", 0, True))

    def test_a_replica_supplies_the_past_that_its_young_primary_lacks(self) -> None:
        old = self.start()
        old.ask_in_turn([("MSET", "a", 1, "b", 1, "c", 1), ("FLUSHALL",), ("SET", "b", 2)])
        self.moment()
        new = self.start("--replicaof", *map(str, old.address))
        self.await_copy(new)
        old.ask("FAILOVER")
        self.await_copy(old)
        new.ask("SET", "c", 3)
        self.assertRegex(self.tool("history"), rf"(?s){new} retains history .* using the WAL of {old}.* FLUSHALL")
        self.tool("undo", *KEEPING, "--yes")
        self.assertEqual(new.data(), {b"a": b"1", b"b": b"2", b"c": b"3"})

    def test_a_drained_node_keeps_its_past_until_the_window_has_passed(self) -> None:
        self.create(2)
        drained = self.nodes[1]
        drained.ask("SAVE")
        early, late = sorted(drained.data())[:2]
        then = self.moment()
        drained.ask_in_turn([("FLUSHALL",), ("SET", early, "newer")])
        self.drain(drained)
        self.restart(drained)
        self.promote(drained)       # so the node supplies the past to itself
        drained.ask("SET", late, "newer")
        self.assertRegex(self.tool("history"), rf"(?s)The shard that {drained} left .* FLUSHALL")
        self.assertIn("1 kept key is not restored", self.tool("diff", *KEEPING, "--keys", "-", typed=early))
        self.tool("undo", *KEEPING, "--yes")
        self.assertEqual(self.data(), {**DATA, early: b"newer", late: b"newer"})
        self.assertIn("from 2 shards", self.tool("backup", os.path.join(self.folder, "backup"), "--at", then))

        folders = os.path.join(drained.server.directory, "undo", "former-*")
        self.assertEqual(len(glob.glob(folders)), 1)
        drained.ask("CONFIG", "SET", "undo-window", "1s")
        wait_until("the former log is removed", lambda: drained.info("tarn_undo_former_logs") == "0")
        self.assertEqual(glob.glob(folders), [])

    def test_a_slot_migrates_after_shards_were_flushed_at_different_times(self) -> None:
        self.create(2)
        first, second = self.primaries()
        key = min(second.data())
        first.ask("FLUSHALL")
        flushed_ms = first.now_ms()
        wait_until("no difference of clocks explains the delay", lambda: second.now_ms() > flushed_ms + GAP_MS_MAX)
        second.ask_in_turn([("FLUSHALL",), ("SET", b"{%s}" % key, "newer")])
        self.move(slot_of(key), second, first)
        self.tool("undo", *KEEPING, "--yes")
        self.assertEqual(self.data(), {**DATA, b"{%s}" % key: b"newer"})

    def test_the_flush_of_a_drained_shard_is_no_part_of_a_later_flush(self) -> None:
        self.create(3)
        flushed, spared, drained = self.primaries()
        drained.ask("FLUSHALL")
        self.drain(drained)
        for is_after_undo in (False, True):
            spared.ask("APPEND", min(spared.data()), "between the flushes")
            before = self.data()
            flushed.ask("FLUSHALL")
            said = self.tool("undo", "--before", "FLUSHALL", "--rollback", "--yes")
            self.assertEqual(self.data(), before)
            self.assertEqual("another FLUSHALL" not in said, is_after_undo, said)

    def test_slots_are_left_if_a_node_with_a_part_of_their_past_is_gone(self) -> None:
        self.create(2)
        first, gone = self.primaries()
        own, visitor = first.data(), min(first.data())
        self.flush()
        self.move(slot_of(visitor), first, gone)
        gone.ask("SET", visitor, "newer")
        arrived_ms = gone.now_ms()
        wait_until("no difference of clocks explains the visit", lambda: gone.now_ms() > arrived_ms + GAP_MS_MAX)
        self.tool("add", self.start(*IN_CLUSTER), "--yes")
        self.assertIn("no longer be available for point-in-time", self.tool("remove", gone, "--yes"))
        self.nodes.remove(gone)
        self.settle()
        said = self.tool("undo", *KEEPING, "--yes", status=1)
        self.assertIn(f"Not undone: slot {slot_of(visitor)}: newer keys cannot be identified", said)
        self.assertRegex(said, r"Not undone: 8,192 slots \S+ no node retains their history\.")
        self.assertEqual(self.data(), {**own, visitor: b"newer"})

    def test_clients_are_told_from_migrate_in_a_half_moved_slot(self) -> None:
        self.create(2)
        slot, names = slot_of(b"a"), ["{a}moved", "{a}deleted", "{a}written"]
        target, source = sorted(self.nodes, key=lambda node: slot in own_row(node).slots)
        source.ask_in_turn([("SET", name, "good") for name in names])
        then = self.moment()
        source.ask_in_turn([("SET", name, "bad") for name in names])
        until = self.moment()
        target.ask("CLUSTER", "SETSLOT", slot, "IMPORTING", own_row(source).id)
        source.ask_in_turn([("CLUSTER", "SETSLOT", slot, "MIGRATING", own_row(target).id), ("DEL", names[1]),
                            ("MIGRATE", *target.address, "", 0, 60000, "KEYS", *names)])
        target.ask_in_turn([("ASKING",), ("SET", names[2], "newer")])
        self.tool("heal", "--yes")
        self.settle()
        self.tool("undo", "--to", then, "--until", until, "--keep-newer", "--yes")
        self.assertEqual(target.ask("MGET", *names), [b"good", None, b"newer"])

    def test_logs_must_cover_a_slot_without_a_gap(self) -> None:
        covers = [Cover.parse("0 0-4\n5000 0\n", True), Cover.parse("0 \n5900 1\n6100 1-2\n", True),
                  Cover.parse("4000 3\n", False)]
        self.assertEqual(uncovered(covers, range(6), 100), {2, 3, 4, 5})
        self.assertEqual(uncovered(covers, range(3), 7000), set())


if __name__ == "__main__":
    unittest.main()
