"""Revocations that an override would undo, and the manual's first example for users."""

import re
import shlex
from contextlib import closing
from pathlib import Path
from typing import List

import advice
from advice import Machine, covers, eventually
from site_scenarios import SiteScenarios
from tarn_cluster.connection.link import Access, Link, PasswordError
from tarn_cluster.planning.check.trouble import Trouble


def accepts(node: Machine, user: str, password: str) -> bool:
    """Whether the login works."""
    with closing(Link(node.address, Access(user, password), advice.PATIENCE_SECONDS)) as link:
        try:
            return link.text("ACL", "WHOAMI") == user
        except PasswordError:
            return False


class Users(advice.Scenarios):
    """Each scenario is named after the change."""

    def create_with_overrides(self, *names: str) -> List[Machine]:
        """Creates a cluster in which each user has the password "old" from an ACL file, and an override."""
        self.write_users(*(f"{name} on >old" for name in names))
        nodes = self.create(3, "cluster-shared-config yes", f"aclfile {self.folder}/users.acl")
        for name in names:
            eventually(lambda name=name: nodes[0].ask("ACL", "OVERRIDE", "SET", name, "~*"))
        return nodes

    def write_users(self, *users: str) -> None:
        """Replaces the ACL file that all nodes share, and reloads it."""
        Path(self.folder, "users.acl").write_text("".join(f"user {user} +@all\n" for user in users), encoding="utf-8")
        for node in self.running:
            node.ask("ACL", "LOAD")

    def reported_users(self) -> List[str]:
        return [re.findall(r"the user (\w+)", finding.text)[0] for finding in self.check(self.asked)[1]
                if finding.kind == self.kind]

    @covers(Trouble.REVOCATION_NOT_STORED, nodes=1)
    def logins_are_revoked_on_each_node(self) -> None:
        names = ["deleted", "disabled", "rotated"]
        for node in self.create_with_overrides(*names, "limited"):
            for line in ("DELUSER deleted", "SETUSER disabled off", "SETUSER rotated resetpass >new", "SETUSER limited -get"):
                node.ask("ACL", *line.split())
        self.assertEqual(self.reported_users(), names)
        self.assertIn("apply again after a restart: limited.", self.check(self.asked)[0])
        for name in names:
            self.follow(name)
        for node in self.running:
            node.ask("ACL", "LOAD")
            self.assertEqual([name for name in names if accepts(node, name, "old")], [])
            self.assertTrue(accepts(node, "rotated", "new"))

    @covers(Trouble.OVERRIDE_KEEPS_LOGIN, nodes=1)
    def logins_are_revoked_in_the_files(self) -> None:
        names = ["added", "deleted", "disabled", "rotated", "twice"]
        node = self.create_with_overrides(*names[1:], "rotating", "newer", "moved")[0]
        node.ask("ACL", "OVERRIDE", "SET", "added", "on", ">old", "+@all")
        for name in "twice", "newer", "moved":
            node.ask("ACL", "OVERRIDE", "SET", name, "resetpass", ">stored")
        self.assertEqual(self.reported_users(), [])
        self.write_users("disabled off >old", "rotated on >new", "twice on >new", "added on >new",
                         "rotating on >old >new", "newer on >old")
        node.ask("ACL", "OVERRIDE", "SET", "rotated", "-get", ">new")
        self.assertEqual(self.reported_users(), names)
        self.assertIn("files do not: moved.", self.check(node)[0])
        self.tool(*shlex.split(self.advice("users set twice").partition("tarn-cluster ")[2]), typed="newest\ny\n")
        for name in names[:-1]:
            self.follow(f"reset {name}")
            self.assertFalse(accepts(node, name, "old"))
        self.assertEqual([accepts(node, "twice", password) for password in ("stored", "newest")], [False, True])

    def test_a_node_that_restarts_without_a_leader_rejects_a_deleted_user(self) -> None:
        voter, witness, late = self.create(3, "cluster-shared-config yes", "user gone on >old +@all")
        eventually(lambda: voter.ask("ACL", "OVERRIDE", "SET", "gone", "~*"))
        self.lose(late)
        eventually(lambda: [node.info("tarn_cluster_is_voter") for node in (voter, witness)] == ["1", "0"])
        eventually(lambda: voter.ask("ACL", "OVERRIDE", "DELETE", "gone"))
        eventually(lambda: not accepts(witness, "gone", "old"))
        for stopped in voter, witness:
            self.lose(stopped)
            late.start()
            self.assertEqual(eventually(lambda: late.ask("ACL", "USERS")), [b"default"])
        late.ask("CLUSTER", "OVERRIDE")
        self.assertFalse(accepts(late, "gone", "old"))

    def test_the_first_example_of_the_manual_survives_a_restart(self) -> None:
        page = Path(advice.TOP, "docs/security.md").read_text("utf-8")
        example = re.findall(r"(?m)^\$ tarn-cluster (users set .*) --yes$", page)[:3]
        self.use_password("PASSWORD")
        nodes = self.create(3, "cluster-shared-config yes", "requirepass PASSWORD", "write-quorum 2")
        self.config = ()
        single = self.start("cluster-enabled no", "requirepass PASSWORD")
        for line in example:
            for node in nodes[0], single:
                self.tool(*shlex.split(line), "--node", node, typed="y\n")
        for node in self.running:
            node.access = Access("admin", "ADMIN-PASSWORD")
        for node in nodes[2], single:
            node.start()
        for node in self.running:
            self.assertEqual((accepts(node, "shop", "SHOP-PASSWORD"), accepts(node, "default", "PASSWORD")), (True, False))
        self.use_password("ADMIN-PASSWORD")
        eventually(lambda: self.tool("check", "--node", nodes[0], "--user", "admin"))


class LostChanges(SiteScenarios):
    """Revocations that the cluster cannot apply when the old site returns."""

    @covers(Trouble.DELETION_LOST, nodes=1)
    def revocations_miss_a_promotion_and_do_not_fit(self) -> None:
        names = ["deleted", "kept", "rotated"]
        wide = "w" * 20_000     # Its deletion cannot be purged, and fills the space that is reserved for deletions.
        east, west = self.create_sites(3, 3, "cluster-shared-config yes", f"user {wide} off",
                                       *(f"user {name} on >old +@all" for name in names))
        eventually(lambda: east[0].ask("ACL", "OVERRIDE", "SET", "other", "~*"))
        self.lose(*west)
        east[0].ask("ACL", "OVERRIDE", "DELETE", "deleted", "kept")
        east[0].ask("ACL", "OVERRIDE", "SET", "rotated", "resetpass", ">new")
        self.lose(*east)
        self.restart(west)
        self.follow("is lost", kind=Trouble.HOME_UNREACHABLE)
        eventually(lambda: west[0].ask("ACL", "OVERRIDE", "SET", "filler", "~x"))
        used = int(west[0].ask("CLUSTER", "INFO").partition(b"cluster_overrides_bytes:")[2].split()[0])
        west[0].ask("ACL", "OVERRIDE", "SET", "filler", "resetkeys", "~" + "x" * (128 * 1024 - used - len(wide) - 20))
        west[0].ask("ACL", "OVERRIDE", "DELETE", wide)
        self.restart(east)
        eventually(lambda: all(node.ask("ACL", "OVERRIDES", "LOST") for node in east))
        for saved in Path(self.folder).glob("*/cluster/member.users"):
            saved.unlink()      # Otherwise the cluster would apply the changes once there is space.
        self.restart(east)
        eventually(lambda: west[0].ask("ACL", "OVERRIDE", "RESET", "filler"))
        self.follow("users delete deleted")
        self.follow("users set kept")
        self.assertIn("passwords again: rotated.", self.check(west[0])[0])
        self.assertEqual([name for name in names if accepts(west[0], name, "old")], names[1:])
        self.tool("users", "set", "rotated", "resetpass", ">new", "--yes", "--node", west[0])
        eventually(lambda: not list(Path(self.folder).glob("*/cluster/member.lost")))
