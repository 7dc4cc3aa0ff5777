"""A standby site survives a home site that has lost its data, and only nodes that can write become primaries."""

import errno
import os
import re
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import List, Sequence, Tuple

from advice import TARN_SERVER, Machine, covers, eventually
from site_scenarios import SiteScenarios
from tarn_cluster.connection.link import NodeError
from tarn_cluster.model.cluster import read_cluster
from tarn_cluster.model.slots import slot_of
from tarn_cluster.planning.check.trouble import Trouble
from tarn_cluster.subcommands.site.site_plans import plan_promotion

LIBRARY = "#!lua name=kept\nredis.register_function('kept', function() return 1 end)"


def snapshots(node: Machine) -> List[Path]:
    return sorted(Path(node.directory).glob("rescue-*.snapshot"))


def await_following(primary: Machine, nodes: Sequence[Machine]) -> None:
    eventually(lambda: primary.info("role") == "master" and all(
        node.info("master_link_status") == "up" and node.info("master_replid") == primary.info("master_replid") for node in nodes))


class Rescue(SiteScenarios):
    """The home site restarts without some of its data."""

    def restore(self, snapshot: Path, *options: str) -> None:
        """Takes the documented steps."""
        rdb = snapshot.with_suffix(".rdb")
        subprocess.run([os.path.join(os.path.dirname(TARN_SERVER), "tarn-snapshot"), "export", snapshot, rdb],
                       check=True, capture_output=True)
        self.tool("restore", rdb, *options, "--yes", "--node", self.running[0])

    def test_repeated_empty_restarts_replace_no_copy(self) -> None:
        (east,), west = self.create_sites(1, 2, "appendonly no")
        self.assertIn(f"appendonly is off on {east}", self.check(east)[0])
        east.ask("FUNCTION", "LOAD", LIBRARY)
        for prefix, count in (("first", 1), ("", 1), ("second", 2)):
            if prefix:
                self.write(prefix)
            eventually(lambda: all(node.ask("DBSIZE") == east.ask("DBSIZE") for node in west))
            east.start()
            await_following(east, west)
            self.assertEqual([(node.ask("DBSIZE"), len(snapshots(node))) for node in west], [(0, count)] * 2)
        west[0].start()
        newest_first = [path.name for path in reversed(snapshots(west[0]))]
        eventually(lambda: re.findall(r"also on .* restore (\S+)\.rdb", self.check(east)[0]) == newest_first)
        for snapshot in snapshots(west[0]):
            self.assertIn(str(snapshot), west[0].log())
            self.restore(snapshot)
        eventually(self._has_all_data)
        self.assertEqual(east.ask("FCALL", "kept", 0), 1)

    def test_a_migration_between_losses_makes_the_order_unknown(self) -> None:
        east, west = self.create_sites(2, 2, "appendonly no", shards=2)
        standby = dict(zip(east, west))
        target, source = sorted(east, key=lambda node: slot_of(b"key") in node.row().slots)

        def lose_data(node: Machine) -> None:
            eventually(lambda: standby[node].ask("DBSIZE") == node.ask("DBSIZE"))
            node.start()
            await_following(node, [standby[node]])
            eventually(self._is_one_cluster)

        lose_data(target)
        lose_data(source)   # Its history now has the higher epoch.
        eventually(lambda: source.ask("SET", "key", "older"))
        lose_data(source)
        eventually(lambda: self.check(source)[0].count("restore rescue-") == 3)
        eventually(lambda: self.tool("reshard", "--from", source, "--to", target, "--slot", slot_of(b"key"), "--yes", "--node", source))
        eventually(lambda: target.ask("SET", "key", "newer"))
        lose_data(target)
        self.assertLess(snapshots(standby[target])[-1].name, snapshots(standby[source])[-1].name)
        said = self.check(source)[0]
        self.assertIn("The order of the rescue snapshots is unknown", said)
        self.assertEqual((said.count("has a snapshot"), said.count("restore rescue-")), (4, 0))

    def test_a_full_disk_gives_up_only_the_smaller_copies(self) -> None:
        self.enable_faults()
        (east,), (west,) = self.create_sites(1, 1, "appendonly no")
        earlier = [Path(west.directory, f"rescue-{0:020}-{offset:020}-00000000.snapshot") for offset in range(1, 5)]
        for path, size in zip(earlier, (1, 20, 90, 30)):
            path.write_bytes(b"TARNSNAP" * size)
        east.start()
        await_following(east, [west])
        *kept, largest = snapshots(west)
        self.assertEqual(kept, earlier)
        self.write("second", 1)
        eventually(lambda: west.ask("DBSIZE"))
        west.faults.path_part, west.faults.is_full = b".snapshot", True
        east.start()
        eventually(lambda: west.info("tarn_rescue_failing") == "1")
        west.faults.is_full = False
        await_following(east, [west])
        self.assertEqual(snapshots(west)[:-1], [earlier[0], largest])
        self.assertIn(f"Deleted the rescue snapshot {earlier[1]}", west.log())
        eventually(lambda: "deleted 3 rescue snapshots" in self.check(east)[0])

    def test_a_rolled_back_home_is_rescued_but_a_complete_one_is_not(self) -> None:
        (east,), west = self.create_sites(1, 2)
        log, old = os.path.join(east.directory, "log"), os.path.join(self.folder, "old")
        east.kill()
        subprocess.run(["cp", "-a", "--sparse=always", log, old], check=True)
        east.start()
        await_following(east, west)
        self.write("key", 60, b"newer")
        eventually(self._has_all_data)
        east.kill()
        shutil.rmtree(log)
        os.rename(old, log)
        east.start()
        await_following(east, west)
        self.assertEqual([(node.ask("DBSIZE"), len(snapshots(node))) for node in west], [(40, 1)] * 2)
        self.restore(snapshots(west[1])[0], "--replace")
        eventually(self._has_all_data)

    def fail_one_rescue(self) -> Tuple[Machine, Machine, Machine]:
        """Returns an emptied home node, the head that follows it, and a node that cannot save its copy."""
        self.enable_faults()
        (east,), west = self.create_sites(1, 2, "appendonly no")
        follower, head = sorted(west, key=lambda node: node.info("connected_slaves"))
        follower.faults.path_part, follower.faults.is_full = b".snapshot", True
        east.start()
        eventually(lambda: follower.info("tarn_rescue_failing") == "1")
        await_following(east, [head])
        return east, head, follower

    def finish_rescue(self, head: Machine, follower: Machine) -> None:
        """Repairs the follower's disk after it has contacted its new primary, and expects the snapshot."""
        eventually(lambda: head.info("role") == "master" and follower.row().primary_id == head.row().id)
        failures = follower.log().count("Background saving error")
        eventually(lambda: follower.log().count("Background saving error") > failures or not follower.ask("DBSIZE"))
        self.assertEqual(follower.ask("DBSIZE"), 40)
        follower.faults.is_full = False
        await_following(head, [follower])
        self.assertEqual(len(snapshots(follower)), 1)

    def test_a_raw_switchover_keeps_an_unsaved_copy(self) -> None:
        east, head, follower = self.fail_one_rescue()
        eventually(lambda: east.ask("CLUSTER", "SITE", "SWITCH", "west"))
        self.finish_rescue(head, follower)

    def test_a_change_of_sites_names_and_keeps_an_unsaved_copy(self) -> None:
        east, head, follower = self.fail_one_rescue()
        objection = f"{follower} has not saved"
        eventually(lambda: objection in self.site(east, "switch", "west", "--dry-run", status=69))
        east.kill()
        said = self.site(head, "promote", status=69)
        self.assertIn(objection, said)
        self.assertIn(f"rescue snapshots on {head}", said)
        eventually(lambda: head.ask("CLUSTER", "SITE", "PROMOTE"))
        self.finish_rescue(head, follower)

    def test_a_promotion_prefers_the_later_history_to_the_longer_one(self) -> None:
        self.check_later_history("appendonly no")

    def test_the_order_of_histories_is_in_the_wal(self) -> None:
        self.check_later_history("appendonly yes")

    def check_later_history(self, config: str) -> None:
        """Only the head follows an emptied home site. All standby nodes restart before the promotion."""
        (east,), west = self.create_sites(1, 2, config)
        follower, head = sorted(west, key=lambda node: node.info("connected_slaves"))
        eventually(lambda: follower.ask("DBSIZE") == 40)
        follower.ask("CONFIG", "SET", "cluster-secret", "wrong")     # It cannot sync again.
        east.kill()
        shutil.rmtree(Path(east.directory, "log"), ignore_errors=True)
        east.start()
        await_following(east, [head])
        self.write("later", 2)
        eventually(lambda: head.ask("DBSIZE") == 2)
        east.kill()
        for node in west:
            eventually(lambda node=node: node.ask("SAVE"))
        self.restart(west)
        plan = eventually(lambda: self.site(head, "promote", "--dry-run"))
        self.assertIn(f"2 keys on {head}", plan)
        self.assertIn(f"{follower} has 40 keys from another history", plan)
        eventually(lambda: head.ask("CLUSTER", "SITE", "PROMOTE"))
        self.assertEqual((head.info("role"), head.ask("DBSIZE")), ("master", 2))
        await_following(head, [follower])
        self.assertEqual(len(snapshots(follower)), 1)

    def miss_a_loss(self, is_rollback: bool) -> Tuple[Machine, Machine, Machine]:
        """Returns a home node that has lost data, a node that follows it, and a node that has been down since before."""
        (east,), (west, absent) = self.create_sites(1, 2, "appendonly no")
        if is_rollback:
            eventually(lambda: east.ask("SAVE"))
        self.write("lost", 5)
        eventually(lambda: absent.ask("DBSIZE") == 45 and absent.ask("SAVE"))
        absent.kill()
        east.start()
        await_following(east, [west])
        return east, west, absent

    def test_a_node_that_returns_after_a_promotion_saves_its_copy_in_order(self) -> None:
        east, west, absent = self.miss_a_loss(is_rollback=False)
        self.write("later", 1)
        eventually(lambda: west.ask("DBSIZE") == 1)
        offset = int(west.info("slave_repl_offset"))
        east.start()
        await_following(east, [west])
        east.kill()
        eventually(lambda: west.ask("CLUSTER", "SITE", "PROMOTE", "FORCE"))
        older, newer = sorted(snapshots(west), key=os.path.getmtime)
        self.assertGreaterEqual(int(newer.name.split("-")[2]), offset)
        older.unlink()
        absent.start()
        await_following(west, [absent])
        (saved_last,) = snapshots(absent)
        eventually(lambda: re.findall(r"export (\S+)", self.check(west)[0]) == [str(newer), str(saved_last)])

    def test_a_node_that_returns_after_a_switchover_saves_despite_a_restart(self) -> None:
        self.enable_faults()
        east, west, absent = self.miss_a_loss(is_rollback=True)
        eventually(lambda: east.ask("CLUSTER", "SITE", "SWITCH", "west"))
        await_following(west, [east])
        absent.faults.path_part, absent.faults.is_full = b".snapshot", True
        for _ in range(2):
            absent.start()
            eventually(lambda: absent.info("tarn_rescue_failing") == "1")
        absent.faults.is_full = False
        await_following(west, [absent])
        self.assertEqual((len(snapshots(absent)), snapshots(east)), (1, []))
        self.assertIn("saved its copy (45 keys)", absent.log())

    def test_a_node_that_returns_after_a_failback_saves_its_copy(self) -> None:
        east, west, absent = self.miss_a_loss(is_rollback=True)
        east.kill()
        eventually(lambda: west.ask("CLUSTER", "SITE", "PROMOTE", "FORCE"))
        east.start()
        await_following(west, [east])
        eventually(lambda: west.ask("CLUSTER", "SITE", "SWITCH", "east"))
        await_following(east, [west])
        absent.start()
        await_following(east, [absent])
        self.assertIn("saved its copy (45 keys)", absent.log())

    def test_ordinary_failovers_save_nothing(self) -> None:
        east, west = self.create_sites(3, 1, "appendonly no")
        for turn in range(3):
            (primary,) = (node for node in east if node.info("role") == "master")
            if turn:
                eventually(lambda node=primary: node.ask("SAVE"))
            primary.kill()
            (successor,) = eventually(lambda: [node for node in east if node.process and node.info("role") == "master"])
            primary.start()
            await_following(successor, [primary])
            eventually(self._is_one_cluster)
            self.write(f"turn{turn}", 1)
        self.assertEqual([node for node in east + west if "rescue snapshot" in node.log()], [])

    def test_the_advice_is_the_safe_value(self) -> None:
        (east,), west = self.create_sites(1, 2, "appendonly no")
        west[0].ask("CONFIG", "SET", "appendonly", "yes")
        for said in self.check(east)[0], self.site(east, "switch", "west", status=69):
            self.assertEqual(set(re.findall(r"config set appendonly (\w+)", said)), {"yes"})

    def test_a_change_of_shards_saves_nothing(self) -> None:
        east, west = self.create_sites(2, 4, shards=2)
        west[3].ask("CLUSTER", "REPLICATE", east[0].row().id)
        await_following(east[0], west[3:])
        self.tool("remove", east[1], "--yes", "--node", east[0])
        await_following(east[0], west)
        self.assertEqual(list(map(snapshots, west)), [[]] * 4)

    @covers(Trouble.RESCUE_FAILS, nodes=1)
    def the_standby_nodes_cannot_save(self) -> None:
        self.enable_faults()
        east, west = self.create_sites(3, 2, "appendonly no")
        for node in west:
            node.faults.path_part, node.faults.is_full = b".snapshot", True
        self.restart(east)
        self.advice("disk space")
        self.assertEqual([(node.ask("DBSIZE"), node.info("tarn_site_candidate")) for node in west], [(40, "1")] * 2)
        self.follow("disk space", lambda: [setattr(node.faults, "is_full", False) for node in west])
        self.restore(eventually(lambda: snapshots(west[0]))[0])


class Writability(SiteScenarios):
    """Idle replicas have not noticed that they could not serve."""

    def test_a_switchover_and_a_promotion_name_shortages(self) -> None:
        self.enable_faults()
        (east,), west = self.create_sites(1, 3)
        west[0].faults.is_full = True
        west[1].faults.sync.error = errno.EIO
        west[2].ask("CONFIG", "SET", "maxmemory", 1)
        texts = (f"{west[0]} cannot write", f"{west[1]} cannot write", f"{west[2]} lacks memory")
        said = self.site(east, "switch", "west", status=69)
        self.assertEqual([text for text in texts if text not in said], [], said)
        east.kill()
        said = self.site(west[0], "promote", status=69)
        self.assertEqual([text for text in texts if text not in said], [], said)
        self.assertRaisesRegex(NodeError, "cannot save the promotion", west[0].ask, "CLUSTER", "SITE", "PROMOTE", "FORCE")
        self.assertIn("more memory than", self.site(west[0], "promote", "--force", status=1))
        west[2].ask("CONFIG", "SET", "maxmemory", 0)
        self.assertIn("All shards accept writes", self.site(west[2], "promote"))
        self.assertEqual([west[2].ask("INCR", "new"), west[2].ask("DBSIZE")], [1, 41])

    def test_saveconfig_makes_only_its_client_wait(self) -> None:
        self.enable_faults()
        node = self.start()
        node.faults.path_part, node.faults.sync.stall = b"write-check", True
        with ThreadPoolExecutor() as pool, node.link() as link:
            reply = pool.submit(node.ask, "CLUSTER", "SAVECONFIG")
            eventually(lambda: node.faults.sync.waiting)
            self.assertEqual(link.ask_each([("MULTI",), ("CLUSTER", "SAVECONFIG"), ("EXEC",)])[2], [b"OK"])
            self.assertEqual(link.ask("EVAL", "return redis.call('CLUSTER', 'SAVECONFIG')", 0), b"OK")
            node.faults.sync.stall = False
            self.assertEqual(reply.result(), b"OK")

    def test_a_promotion_accepts_slow_disks_if_all_are_slow(self) -> None:
        self.enable_faults()
        (east,), west = self.create_sites(1, 2)
        east.kill()
        for node in west:
            node.faults.path_part, node.faults.sync.delay_us = b"write-check", 5_500_000
        self.assertIn("All shards accept writes", self.site(west[0], "promote", "--yes"))

    def test_force_tries_a_promotion_if_all_disks_are_nearly_full(self) -> None:
        self.enable_faults()
        (east,), west = self.create_sites(1, 2)
        east.kill()
        for node in west:
            node.faults.path_part, node.faults.is_full = b"write-check", True
        self.site(west[0], "promote", status=69)
        self.assertIn("is now the home site", self.site(west[0], "promote", "--force", status=1))
        eventually(lambda: self.write("new") or True)
        eventually(self._has_all_data)

    def test_a_promotion_names_the_newer_copy_that_it_passes_over(self) -> None:
        _, west = self.create_sites(1, 2)
        cluster = read_cluster(west[0].address, west[0].access)
        older, newer = cluster.site_nodes("west")
        older.info["slave_repl_offset"], newer.info["slave_repl_offset"], newer.disk_error = "100", "161", "full"
        self.assertIn(f"{newer.address} has newer writes to slots 0-16383 than {older.address} (61 B of WAL)",
                      "".join(plan_promotion(cluster, older, []).risks))

    def test_recover_passes_over_a_full_disk(self) -> None:
        self.enable_faults()
        nodes = self.create(5, "cluster-voters 5")
        eventually(lambda: all(node.info("tarn_cluster_voters") == "5" for node in nodes))
        self.lose(*nodes[:3])
        plan = eventually(lambda: self.tool("recover", "--dry-run", "--node", nodes[3]))
        healthy, full = sorted(nodes[3:], key=lambda node: f"Promote {node} " in plan)
        healthy.faults.is_full = full.faults.is_full = True
        self.assertIn("cannot write", self.tool("recover", "--yes", "--node", full, status=69))
        healthy.faults.is_full = False
        self.assertIn(f"{full} cannot write", self.tool("recover", "--yes", "--node", full))
        self.assertEqual(healthy.ask("SET", "key:0", "value0"), b"OK")
        full.faults.is_full = False
        eventually(self._is_one_cluster)
        eventually(self._has_all_data)
