"""The advice of `check` in a cluster with a standby site."""

from advice import covers, eventually
from site_scenarios import EAST, SiteScenarios
from tarn_cluster.planning.check.trouble import Trouble

CUT, HEALED = "cluster-secret wrong", "cluster-secret right"


class Outages(SiteScenarios):
    """One site is down or cut off."""

    @covers(Trouble.HOME_UNREACHABLE, nodes=1)
    def the_home_site_is_lost(self) -> None:
        east, west = self.create_sites(3, 3, "write-quorum 2")
        self.lose(*east)
        self.await_warnings(west[0], "home_unreachable")
        self.assertNotIn("recover", self.check(west[0])[0])
        for verb in ("recover", "heal"):
            self.assertIn("site promote", self.tool(verb, "--yes", "--node", west[0], status=69))
        self.assertEqual([self.sites(west[0])[name] for name in ("connected", "promotable")], [False, True])
        self.follow("is lost")
        self.write("promoted")
        self.restart(east)

    @covers(Trouble.SITE_NOT_FENCED, nodes=1)
    def a_site_that_is_only_cut_off_is_promoted(self) -> None:
        _, west = self.create_sites(3, 3)
        self.restart(west, CUT)
        self.advice("are running", Trouble.HOME_UNREACHABLE, west[0])
        self.assertIn("still running", self.site(west[0], "promote", status=69))
        self.site(west[0], "promote", "--force")
        self.assertIn("was promoted", self.site(self.asked, "detach", status=69))
        self.follow("restore the link", lambda: [node.ask("CONFIG", "SET", *HEALED.split()) for node in west])

    @covers(Trouble.STANDBY_UNREACHABLE, nodes=1)
    def the_standby_site_is_lost(self) -> None:
        east, west = self.create_sites(3, 2)
        self.lose(*west)
        self.await_warnings(east[0], "no_standby_copy")
        self.assertEqual([finding.kind for finding in self.check(east[0])[1]], [self.kind])
        self.assertIn("nothing to recover", self.tool("recover", "--yes", "--node", east[0]))
        self.assertIn("0 ready nodes", self.site(east[0], "switch", "west", "--force", status=69))
        self.follow("permanently lost")

    @covers(Trouble.SITE_AWAITS_CONTACT, nodes=1)
    def the_home_site_restarts_alone(self) -> None:
        east, west = self.create_sites(3, 2)
        self.lose(*west)
        self.restart(east)
        self.await_warnings(east[0], "site_awaits_contact", "no_standby_copy")
        self.assertIn("site detach", self.tool("recover", "--yes", "--node", east[0], status=69))
        self.follow("not promoted")
        eventually(lambda: self.write("detached") or True)
        self.restart(west)

    @covers(Trouble.SWITCHOVER_UNFINISHED, nodes=1)
    def a_switchover_loses_its_target(self) -> None:
        east, west = self.create_sites(3, 2, "cluster-node-timeout 5000")
        self.freeze(west)
        east[0].ask("CLUSTER", "SITE", "SWITCH", "west")
        self.lose(*west)
        self.assertIn("Resuming", self.site(east[0], "switch", "west", "--timeout", 1, status=1))
        self.follow("turn back")
        self.restart(west)

    @covers(Trouble.NO_MAJORITY, nodes=1)
    def the_home_site_loses_its_majority(self) -> None:
        east, _ = self.create_sites(3, 2)
        self.lose(*east[:2])
        self.assertIn(f"Promote {east[2]} ", self.follow("permanently lost"))
        self.config = (EAST,)
        for _ in range(2):
            self.follow(" add ", kind=Trouble.FEW_VOTERS)


class Copies(SiteScenarios):
    """Both sites run, but a shard is not protected."""

    @covers(Trouble.FEW_STANDBY_NODES, nodes=1)
    def the_standby_site_is_smaller_than_the_quorum(self) -> None:
        east, _ = self.create_sites(3, 2, "write-quorum 3")
        self.await_warnings(east[0], "few_standby_nodes")
        self.assertIn("writes need 3", self.site(east[0], "switch", "west", "--force", status=69))
        self.follow()

    @covers(Trouble.NO_STANDBY_COPY, nodes=1)
    def all_standby_nodes_follow_one_shard(self) -> None:
        east, west = self.create_sites(4, 4, shards=2)
        for node in west[2:]:
            self.assertIn("Warning: site west", self.tool("add", node, "--as-replica-of", east[0], "--yes", "--node", east[0]))
        eventually(lambda: [shard["ready_nodes"] for shard in self.sites(east[0])["shards"]] == [4, 0])
        self.follow(" heal ")

    @covers(Trouble.STANDBY_LAGGING, nodes=1)
    def the_standby_site_cannot_log_in(self) -> None:
        east, west = self.create_sites(3, 2)
        for node in west:
            node.ask("CONFIG", "SET", *CUT.split())
            node.ask("CLIENT", "KILL", "TYPE", "master")
        self.write("late")
        self.advice("server logs")
        self.assertIn("The lag of", self.site(east[0], "switch", "west", status=69))
        self.follow("server logs", lambda: [node.ask("CONFIG", "SET", *HEALED.split()) for node in west])

    @covers(Trouble.SHARD_DOWN, nodes=1)
    def only_the_standby_site_has_a_shard(self) -> None:
        east, _ = self.create_sites(3, 6, shards=3)
        self.lose(east[2])
        self.advice("recover")
        self.followed.add(self.kind)
        refusal = self.tool("recover", "--yes", "--node", east[0], status=69)
        self.run_line(next(line for line in refusal.splitlines() if "only this copy" in line), {})
        self.tool("recover", *(self.start(EAST) for _ in range(4)), "--yes", "--node", east[0])
