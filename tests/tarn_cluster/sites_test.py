"""The subcommand `site`, and the other subcommands in a cluster with a standby site."""

import os
import time
from unittest import mock

from advice import eventually
from compat.server import REDIS_SERVER
from site_scenarios import EAST, WEST, SiteScenarios
from tarn_cluster import cluster


class Sites(SiteScenarios):
    """Each test is named after what it proves."""

    def test_a_switchover_and_a_promotion_keep_the_data(self) -> None:
        self.use_password("secret")
        (east,), (west,) = self.create_sites(1, 1, "requirepass secret")
        self.assertIn("has no replica", self.check(west)[0])
        self.assertIn("no site 'north'", self.site(east, "switch", "north", status=69))
        self.assertIn("already the home site", self.site(east, "promote", status=69))
        self.assertIn("still running", self.site(west, "promote", status=69))
        self.assertIn("still has primaries", self.site(east, "remove", "east", status=69))
        self.assertIn("nothing to detach", self.site(east, "detach"))
        east.ask("ACL", "SETUSER", "app", "on")
        self.assertIn("user app", self.site(east, "switch", "west", status=69))
        self.site(east, "switch", "west", "--force", "--dry-run")
        self.assertEqual(self.sites(east)["home"], "east")
        self.site(east, "switch", "west", "--force")
        self.assertEqual(west.info("role"), "master")
        self.assertIn("already the home site", self.site(east, "switch", "west"))

        eventually(lambda: self.sites(east)["promotable"])
        self.freeze([west])
        self.assertIn("40 keys", self.tool("site", "promote", "--node", east, typed="n\n", status=1))
        with mock.patch.object(cluster, "read_info", wraps=cluster.read_info) as read_info:
            for _ in range(2):
                self.assertIn("All shards accept writes", self.site(east, "promote"))
        self.assertEqual({call.args[0].address for call in read_info.call_args_list}, {east.address})
        self.assertEqual(east.info("tarn_site_generation"), "1")
        west.kill()
        self.write("promoted")
        self.assertTrue(self._has_all_data())

    def test_a_forced_promotion_says_how_to_regain_the_quorum(self) -> None:
        east, west = self.create_sites(2, 2, "write-quorum 2")
        self.lose(*east, west[1])
        self.assertIn(f"{west[1]} may have newer data", self.site(west[0], "promote", status=69))
        said = self.site(west[0], "promote", "--force", status=1)
        self.run_line(next(line for line in said.splitlines() if "Too few nodes" in line), {})
        self.write("recovered")
        self.assertTrue(self._has_all_data())

    def test_a_running_cluster_gains_a_site_grows_shrinks_and_loses_it(self) -> None:
        first = self.create(3, EAST)[0]
        at = ("--yes", "--node", first)
        self.assertIn("no standby site", self.site(first, "detach", status=69))
        primary, replica, stray = self.start(), self.start(), self.start('cluster-site ""')
        self.assertIn("another cluster-site", self.site(first, "add", primary, status=69))
        self.assertIn("cluster-site east", self.tool("add", stray, *at, status=69))
        stray.kill()
        west = [self.start(WEST) for _ in range(4)]
        for _ in range(2):
            self.assertIn("possible now", self.site(first, "add", *west[:2], "--copy-config"))
        self.assertIn("needs a replica in site west", self.tool("add", primary, *at, status=69))
        self.tool("add", primary, "--with-replica", replica, "--with-replica", west[2], *at)
        self.assertIn(f"replica of {primary}", self.tool("add", west[3], *at))
        self.assertIn("nothing to heal", self.tool("heal", *at))
        self.verify()
        reshard = ("reshard", "--from", first, "--to", primary, "--slots", 100, *at)
        self.assertIn("key by key", self.tool(*reshard, "--key-by-key", status=69))
        self.lose(*west)
        eventually(lambda: not self.sites(first)["connected"])
        self.run_line(self.tool(*reshard, status=69).partition("you can run")[2], {})
        self.tool(*reshard)
        self.restart(west)
        self.verify()
        self.tool("remove", primary, *at)
        primary.kill()
        self.verify()
        self.site(west[0], "remove", "west")
        self.assertEqual([node.ask("DBSIZE") for node in west], [0] * 4)
        self.lose(*west)
        self.verify()

    def test_backup_undo_and_replace_respect_the_sites(self) -> None:
        east, west = self.create_sites(3, 2, "undo-window 3600")
        for name, nodes in (("east", east), ("west", west)):
            said = self.tool("backup", os.path.join(self.folder, name), "--node", nodes[0])
            self.assertRegex(said, f"slots from ({'|'.join(map(str, nodes))})\n")
        self.lose(west[1])
        eventually(lambda: b"fail" in east[0].ask("CLUSTER", "NODES"))
        before = time.time()
        time.sleep(0.1)
        east[0].ask("DEL", "key:1")
        self.tool("undo", "--to", f"@{before:.3f}", "--yes", "--node", west[0])
        wrong = self.start(EAST)
        self.assertIn("another site", self.tool("replace", west[1], wrong, "--yes", "--node", east[0], status=69))
        wrong.kill()
        self.tool("replace", west[1], self.start(), "--yes", "--node", east[0])
        self.verify()

    def test_create_rejects_unusable_layouts(self) -> None:
        nodes = [self.start(site) for site in (EAST, EAST, WEST, "cluster-site north")]
        self.assertIn("at most two sites", self.tool("create", *nodes, "--yes", status=69))
        self.assertIn("each of the 2 shards", self.tool("create", *nodes[:3], "--yes", status=69))
        self.assertIn("in the home site", self.tool("create", *nodes[:3], "--replicas", 2, "--yes", status=69))

    def test_redis_has_no_standby_site(self) -> None:
        self.program = REDIS_SERVER
        node = self.create(2)[0]
        self.assertIsNone(self.sites(node))
        self.assertIn("no standby site", self.site(node, "promote", status=69))
