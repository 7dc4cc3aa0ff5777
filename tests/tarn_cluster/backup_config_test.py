"""Users and overrides in backups, and `restore --with-config`."""

import hashlib
import json
import os
from pathlib import Path
from typing import Any, Dict
from unittest import mock

from compat.cluster import wait_until
from restore_test import REFUSED
from tarn_cluster.connection.link import Access
from undo_test import DATA, IN_CLUSTER, Tools

HASH = hashlib.sha256(b"secret").hexdigest()
ADMIN = ("on", ">secret", "~*", "&*", "+@all")
INCOMPLETE = 1


class Configuration(Tools):
    """Every user in these tests has the password "secret"."""

    @property
    def backup(self) -> Path:
        return Path(self.folder, "backup")

    def tool_as(self, user: str, *words: Any, status: int = 0) -> str:
        with mock.patch.dict(os.environ, REDISCLI_AUTH="secret"):
            return self.tool(*words, "--user", user, status=status)

    def restore(self, *words: str, status: int = 0) -> str:
        said = self.tool("restore", self.backup, "--yes", "--with-config", *words, status=status)
        self.assertNotIn(HASH, said)
        return said

    def edit(self, **members: Dict[str, Any]) -> None:
        """Replaces parts of the backup's configuration."""
        path = self.backup / "config.json"
        facts = json.loads(path.read_bytes())
        facts.update(members)
        path.write_text(json.dumps(facts), "ascii")

    def create_with(self, *options: str) -> None:
        """Creates a new cluster of two shards."""
        self.nodes.clear()
        self.tool("create", *[self.start(*IN_CLUSTER, *options) for _ in range(2)], "--yes")
        self.settle()

    def test_a_backup_keeps_hashes_private_and_says_what_it_left_out(self) -> None:
        node = self.start()
        node.ask("ACL", "SETUSER", "copier", "on", ">secret", "+ping", "+info", "+sync", "+replconf")
        for name, words in ("plain", []), ("moment", ["--at", "now"]):
            path = Path(self.folder, name, "config.json")
            self.assertIn("configuration: 2 users.", self.tool("backup", path.parent, *words))
            self.assertIn(HASH, path.read_text("ascii"))
            self.assertEqual((path.stat().st_mode & 0o777, path.parent.stat().st_mode & 0o777), (0o600, 0o700))
            description = path.with_name("cluster.json")
            self.assertNotIn(HASH, description.read_text("ascii"))
            self.assertEqual(description.stat().st_mode, path.with_name("shard-1.rdb").stat().st_mode)
        self.tool("backup", Path(self.folder, "data"), "--data-only")
        self.assertFalse(Path(self.folder, "data/config.json").exists())
        omission = "Not in the backup: users, because this login cannot run ACL LIST"
        self.assertIn(omission, self.tool_as("copier", "backup", self.backup))
        self.assertIn(omission, self.restore(status=REFUSED))
        self.edit(users={"app": 5})
        self.assertIn("is damaged", self.restore(status=REFUSED))
        self.assertIn("0 keys restored", self.tool("restore", self.backup, "--yes"))

    def test_a_short_undo_window_is_restored_and_copied_to_a_new_node(self) -> None:
        self.create_with()
        self.tool("backup", self.backup)
        self.edit(option_overrides={"undo-window": "300"})
        self.assertIn("1 option restored", self.restore())
        self.create_with("--undo-window", "5m")
        node = self.start(*IN_CLUSTER)
        self.tool("add", node, "--copy-config", "--yes")
        self.assertEqual(node.info("tarn_undo_window_seconds"), "300")

    def test_a_memory_limit_that_would_evict_the_restored_keys_is_left_out(self) -> None:
        node = self.start("--cold-size-max", "0", "--maxmemory", "0")
        limit = int(node.info("used_memory")) + (4 << 20)
        node.ask("SETRANGE", "large", 2 * limit, "x")
        self.tool("backup", self.backup)
        node.ask("FLUSHALL", "SYNC")
        self.edit(option_overrides={"maxmemory": str(limit), "maxmemory-policy": "allkeys-lru"})
        self.assertRegex(self.restore(status=INCOMPLETE), "1 option restored.\nNot restored: option maxmemory, because .* uses")
        self.assertEqual((node.info("maxmemory"), node.ask("DBSIZE")), ("0", 1))
        self.edit(option_overrides={"maxmemory": "70%"})
        self.assertIn("1 option restored", self.restore())

    def test_users_need_the_flag_and_the_own_login_is_disabled_last(self) -> None:
        source = self.start()
        source.ask_in_turn([*(("SET", *pair) for pair in DATA.items()), ("ACL", "SETUSER", "root", *ADMIN),
                            ("ACL", "SETUSER", b"gr\xfc\x1b", "on", ">secret", "(~a:* +get)"),
                            ("ACL", "SETUSER", "default", "off", "-@all")])
        source.log_in(Access("root", "secret"))
        self.tool_as("root", "backup", self.backup)
        self.create_with("--cluster-secret", "shared between the nodes")
        self.assertIn("also has 3 users", self.tool("restore", self.backup, "--yes"))
        self.assertRegex(self.restore("--dry-run"), r"(?s)user gr\\xfc\\x1b: create.*login as default will stop working")
        self.assertEqual([node.ask("ACL", "USERS") for node in self.nodes], [[b"default"]] * 2)
        self.flush()
        self.assertIn("3 users and 0 options restored", self.restore())
        for node in self.nodes:
            node.log_in(source.access)
            self.assertEqual(node.ask("ACL", "LIST"), source.ask("ACL", "LIST"))
        self.assertEqual(self.data(), DATA)

    def test_changes_that_could_lock_out_the_operator_or_a_replica_are_left_out(self) -> None:
        users = Path(self.folder, "users.acl")
        users.write_text(f"user writer {' '.join(ADMIN)} -acl|setuser\n", "ascii")
        node = self.start("--aclfile", str(users))
        node.ask("SET", "a", 1)
        self.tool("backup", self.backup)
        node.ask("FLUSHALL")
        self.edit(users={"default": "off", "root": "on +nosuchcommand", "app": "on"},
                  option_overrides={"timeout": "900", "nosuchoption": "1"})
        self.assertIn("NOPERM", self.tool_as("writer", "restore", self.backup, "--yes", "--with-config", status=REFUSED))
        self.assertEqual(node.ask("DBSIZE"), 0)
        self.assertRegex(self.restore(status=INCOMPLETE), "(?s)kept: writer.*1 user and 1 option restored.*nosuchcommand"
                                                          ".*user default, because you may need.*no such option")
        self.assertRegex(users.read_text("ascii"), "user app on.*\nuser default on")
        self.assertEqual(node.ask("CONFIG", "GET", "timeout")[1], b"900")

        replica = self.start("--replicaof", "127.0.0.1", str(node.address.port))
        wait_until("the replica is in sync", lambda: replica.info("master_link_status") == "up")
        self.edit(users={"default": f"on #{HASH} ~* &* +@all"}, option_overrides={})
        self.assertIn(f"{replica} could no longer authenticate", self.restore(status=INCOMPLETE))
        replica.ask("CONFIG", "SET", "masterauth", "secret")
        self.restore()
        self.assertRegex(users.read_text("ascii"), f"user default .*{HASH}")
        self.assertIn(HASH, replica.text("ACL", "GETUSER", "default"))

    def test_the_plan_names_the_logins_that_change(self) -> None:
        node = self.start()
        node.ask_in_turn([("ACL", "SETUSER", name, "on", ">secret") for name in ("app", "gone", "locked", "reader", "same")])
        self.tool("backup", self.backup)
        self.assertNotIn("Warning", self.restore("--dry-run"))
        node.ask_in_turn([("ACL", "SETUSER", "app", "resetpass", ">current"), ("ACL", "DELUSER", "gone"),
                          ("ACL", "SETUSER", "locked", "off"), ("ACL", "SETUSER", "reader", "+get")])
        said = self.restore("--dry-run")
        for text in ("user app: replace (accepts a password that does not work now, loses 1 current password)\n",
                     "user reader: replace (gets other permissions)\n", "even if they were revoked since: app, gone, locked. "):
            self.assertIn(text, said)
        self.edit(users={"default": "off"}, option_overrides={"appendonly": "no"})
        self.assertRegex(self.restore("--dry-run"), "(?s)can no longer log in.*last administrator.*will be turned off")

    def test_overrides_are_restored_as_overrides(self) -> None:
        options = ("--cluster-shared-config", "yes", "--cluster-secret", "shared between the nodes",
                   "--user", "retired", "on", "--user", "copier", *ADMIN, "-acl", "-config")
        self.create_with(*options)
        wait_until("overrides are enabled", lambda: "shared_config:yes" in self.nodes[0].text("CLUSTER", "INFO"))
        self.nodes[0].ask_in_turn([("ACL", "OVERRIDE", "SET", "root", *ADMIN), ("ACL", "OVERRIDE", "DELETE", "retired"),
                                   ("CONFIG", "OVERRIDE", "SET", "timeout", 900, "maxmemory", "1gb"),
                                   ("ACL", "OVERRIDE", "SET", "default", "off")])
        listings = [("ACL", "OVERRIDES"), ("CONFIG", "OVERRIDES"), ("ACL", "LIST"), ("CONFIG", "GET", "timeout")]
        expected = self.nodes[0].ask_each(listings)
        self.assertIn("3 users and 5 overrides", self.tool_as("root", "backup", self.backup))
        self.assertRegex(self.tool_as("copier", "backup", Path(self.folder, "limited")),
                         "Not in the backup: user overrides.*\nNot in the backup: option overrides")
        self.create_with(*options)
        wait_until("overrides are enabled", lambda: "shared_config:yes" in self.nodes[0].text("CLUSTER", "INFO"))
        self.assertIn("stored as overrides", self.restore("--dry-run"))
        self.assertEqual(self.nodes[0].ask_each(listings[:2]), [[], []])
        self.assertIn("3 users and 2 options restored", self.restore())
        wait_until("all nodes have the overrides", lambda: all(node.ask_each(listings) == expected for node in self.nodes))
