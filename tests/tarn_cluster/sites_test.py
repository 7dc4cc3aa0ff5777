"""The subcommand `site`, and the other subcommands in a cluster with a standby site."""

import os
import sys
import time
import urllib.request
from unittest import mock

from advice import TARN_SERVER, TOP, Machine, eventually
from compat.server import REDIS_SERVER, port_pick
from site_scenarios import EAST, WEST, SiteScenarios
from tarn_cluster.connection.link import NodeError
from tarn_cluster.model import cluster

sys.path.append(os.path.join(TOP, "tests", "page"))
from browser import Browser, find_chromium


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

    def test_a_site_is_named_at_runtime_and_lost_writes_are_pointed_out(self) -> None:
        east, west = self.start(), self.start(WEST)
        self.tool("create", east, west, "--yes")
        self.fill()
        east.ask("CONFIG", "SET", *EAST.split())
        eventually(lambda: self.sites(west)["home"] == "east")
        self.assertRaisesRegex(NodeError, "cannot be renamed", east.ask, "CONFIG", "SET", *WEST.split())
        east.start(WEST)
        eventually(lambda: east.ask("SET", "restarted", "yes") and self.sites(west)["promotable"])
        self.assertIn("has cluster-site west, but is in site east", self.check(east)[0])
        west.kill()
        east.ask("SET", "lost", "write")
        east.kill()
        west.start()
        self.site(west, "promote")
        east.start(EAST)
        eventually(lambda: self.sites(west)["promotable"])
        self.assertIn(f"divergence files: {east}", self.check(west)[0])
        self.assertIn(f"divergence files: {east}", self.site(west, "switch", "east", "--force", "--dry-run"))
        self.assertNotIn("Next steps", self.site(west, "promote", status=69))

    def test_info_names_the_site_of_the_current_topology(self) -> None:
        (node,), _ = self.create_sites(1, 1)
        for name in ("north", "south", "east"):
            node.ask("CONFIG", "SET", "cluster-site", name)
            eventually(lambda name=name: self.sites(node)["home"] == name)
            self.assertEqual(node.info("tarn_site_home"), name)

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


class Monitoring(SiteScenarios):
    """The metrics and the web UI of both sites. Screenshots are left beside the server, as by tests/page/run."""

    def start(self, *config: str, port: int = 0) -> Machine:
        return super().start(*config, f"metrics-port {port_pick()}", port=port)

    @staticmethod
    def url(node: Machine) -> str:
        return f"http://127.0.0.1:{int(node.ask('CONFIG', 'GET', 'metrics-port')[1])}/"

    def metrics(self, node: Machine) -> str:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(self.url(node) + "metrics") as response:
            return response.read().decode()

    def test_metrics_tell_standby_nodes_from_replicas(self) -> None:
        (primary, replica), (standby,) = self.create_sites(2, 1)
        for line in ('tarn_site_info{own="east",home="east",standby="west"} 1', "tarn_site_is_standby 0", "tarn_shard_members 2",
                     "tarn_site_promotable 1", "tarn_site_lag_seconds 0", "tarn_site_lag_bytes 0"):
            eventually(lambda line=line: f"\n{line}\n" in self.metrics(primary))
        for name in ("wal", "sent"):
            self.assertRegex(self.metrics(primary), rf"\ntarn_site_link_{name}_bytes_total [1-9]")
        self.assertNotIn("\ntarn_site_lag_seconds", self.metrics(replica))
        self.assertIn("\ntarn_site_is_standby 1", self.metrics(standby))
        self.assertNotIn("\ntarn_is_in_sync", self.metrics(standby))

    def test_the_web_ui_shows_both_sides_of_a_partition(self) -> None:
        browser = Browser(find_chromium() or self.skipTest("Chromium is not installed"))
        self.addCleanup(browser.close)
        east, west = self.create_sites(4, 4, "cluster-node-timeout 4000", shards=2)
        screenshots = os.path.join(os.path.dirname(TARN_SERVER), "screenshots")
        os.makedirs(screenshots, exist_ok=True)
        browser.emulate(1200, "light")
        browser.open(self.url(east[0]))
        browser.wait_for("#sites", "A promotion is possible now", "2 of 2 ready")
        browser.wait_for("#nodes", "site west", "standby", without="not in sync")
        browser.screenshot(os.path.join(screenshots, "sites.png"))
        self.freeze(west)
        browser.wait_for("#sites", "The standby site is unreachable")
        browser.wait_for("#health", "Site west is unreachable", without="A node has failed")
        self.freeze(west, False)
        self.verify()
        self.lose(*east)
        browser.open(self.url(west[0]))
        browser.wait_for("#health", "The home site is unreachable", "site promote", without="recover")
        browser.wait_for("#sites", "A promotion is possible now", "since the last contact")
        browser.wait_for("#memory", f"{len(self.data)} keys")
        browser.screenshot(os.path.join(screenshots, "sites-cut-off.png"))
        self.assertEqual(browser.complaints, [])
