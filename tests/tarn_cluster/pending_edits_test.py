"""Edits of the config file and the ACL file survive rewrites, take effect later, and are reported until then."""

import fcntl
import hashlib
import signal
import subprocess
from contextlib import closing
from pathlib import Path
from typing import List
from unittest import mock

import advice
from advice import Machine, eventually
from compat.server import port_pick
from tarn_cluster.connection.link import Access, Link, NodeError, PasswordError

RIGHTS = "~* &* +@all"
ADMIN = f"user admin on >admin {RIGHTS}"
RELOADED = "Received SIGHUP"


def hashed(password: str) -> str:
    """Returns the ACL rule for the hash of a password."""
    return "#" + hashlib.sha256(password.encode()).hexdigest()


def file_of(node: Machine) -> Path:
    """Returns the node's config file."""
    return Path(node.directory + ".conf")


def edit(path: Path, old: str, new: str) -> None:
    """Replaces text in a file. If `old` is empty, appends a line."""
    text = path.read_text(encoding="utf-8")
    assert old in text, text
    path.write_text(text.replace(old, new) if old else f"{text}{new}\n", encoding="utf-8")


def reload(node: Machine) -> None:
    """Sends SIGHUP. Commands that follow wait for the reload, because it stops the workers."""
    count = node.log().count(RELOADED)
    assert node.process
    node.process.send_signal(signal.SIGHUP)
    eventually(lambda: node.log().count(RELOADED) > count)


def option(node: Machine, name: str) -> str:
    """Returns the running value of an option."""
    return str(node.ask("CONFIG", "GET", name)[1].decode())


def pending(node: Machine) -> List[str]:
    """Returns the rows of CONFIG PENDING."""
    return sorted(b" ".join(row).decode() for row in node.ask("CONFIG", "PENDING"))


def accepted(node: Machine, user: str, *passwords: str) -> List[str]:
    """Returns the passwords with which the user can log in."""
    def works(password: str) -> bool:
        with closing(Link(node.address, Access(user=user, password=password))) as link:
            try:
                link.ask("ACL", "WHOAMI")
            except PasswordError:
                return False
        return True
    return list(filter(works, passwords))


class Single(advice.Scenarios):
    """Starts single servers."""

    def server(self, *config: str) -> Machine:
        """Starts a server that is no cluster node."""
        return self.start("cluster-enabled no", *config)

    def write_file(self, name: str, *lines: str) -> Path:
        """Creates a file in the test's directory."""
        path = Path(self.folder, name)
        path.write_text("".join(f"{line}\n" for line in lines), encoding="utf-8")
        return path


class Options(Single):
    """Each test is named after what it proves."""

    def test_changed_added_deleted_and_repeated_lines_survive(self) -> None:
        node = self.server("timeout 100", "databases 4", "maxclients 500", "save 900 1", "slowlog-max-len 5")
        node.ask("CONFIG", "SET", "slowlog-max-len", 6, "hz", 30)
        for old, new in (("timeout 100", "TIMEOUT  200"), ("databases 4\n", ""), ("maxclients 500\n", ""), ("", "save 60 5"),
                         ("", "tcp-backlog 100"), ("", "rename-command flushall wipe"), ("", "hz 10")):
            edit(file_of(node), old, new)
        expected = ["option databases restart", "option maxclients reload", "option rename-command restart",
                    "option save reload", "option tcp-backlog restart", "option timeout reload"]
        for _ in range(2):
            node.ask("CONFIG", "REWRITE")
            self.assertEqual(pending(node), expected)
        self.assertIn("TIMEOUT  200\n", file_of(node).read_text(encoding="utf-8"))
        reload(node)
        self.assertEqual([option(node, name) for name in ("timeout", "save", "databases")], ["200", "900 1 60 5", "4"])
        node.ask("CONFIG", "REWRITE")
        self.assertEqual(pending(node), [row for row in expected if row.endswith("restart")])
        node.start()
        self.assertEqual([option(node, name) for name in ("databases", "tcp-backlog", "slowlog-max-len", "timeout")],
                         ["16", "100", "6", "200"])
        self.assertEqual(pending(node), [])

    def test_the_later_of_an_edit_and_a_command_wins(self) -> None:
        node = self.server("timeout 1", "hz 11", "slowlog-max-len 1", "masterauth one")
        node.ask("CONFIG", "SET", "timeout", 2)
        for old, new in (("hz 11", "hz 12"), ("max-len 1", "max-len 2"), ("masterauth one", "masterauth two"),
                         ("", "replicaof 127.0.0.1 1")):
            edit(file_of(node), old, new)
        node.ask("CONFIG", "SET", "hz", 13, "slowlog-max-len", 1)
        node.ask("REPLICAOF", "127.0.0.1", port := port_pick())
        for temporary in "other", "one":    # as move-from-redis does
            node.ask("CONFIG", "SET", "masterauth", temporary)
        edit(file_of(node), "timeout 1\n", "timeout 3\n")
        node.ask("CONFIG", "REWRITE")
        node.start()
        self.assertEqual([option(node, name) for name in ("timeout", "hz", "slowlog-max-len", "masterauth", "replicaof")],
                         ["3", "13", "1", "two", f"127.0.0.1 {port}"])

    def test_edits_of_included_files_survive(self) -> None:
        first = self.write_file("1.inc", "timeout 1", "hz 11", "maxclients 500")
        node = self.server(f"include {self.folder}/*.inc", "slowlog-max-len 1")
        node.ask("CONFIG", "SET", "timeout", 2)
        self.write_file("2.inc", "tcp-backlog 100")
        self.assertEqual(pending(node), ["option tcp-backlog restart"])
        first.write_text("timeout 3\nhz 12\n", encoding="utf-8")
        edit(file_of(node), "", f"include {self.write_file('last', 'slowlog-max-len 2')}")
        node.ask("CONFIG", "SET", "hz", 11)
        node.ask("CONFIG", "REWRITE")
        self.assertNotIn("maxclients", file_of(node).read_text(encoding="utf-8"))
        node.start()
        self.assertEqual([option(node, name) for name in ("timeout", "hz", "tcp-backlog", "slowlog-max-len")],
                         ["3", "11", "100", "2"])

    def test_a_limit_without_its_percent_sign_is_reported_before_it_applies(self) -> None:
        node = self.server("maxmemory 75%")

        def check_config() -> str:
            return subprocess.run([advice.TARN_SERVER, "--check-config", file_of(node)], stdout=subprocess.PIPE,
                                  stderr=subprocess.STDOUT, text=True, check=False).stdout
        edit(file_of(node), "maxmemory 75%", "maxmemory 75")
        self.assertRegex(check_config(), "(?s)FATAL.*maxmemory is only 75 bytes")
        self.assertIn(f"the edited maxmemory on {node} is below 1 MiB", self.tool("check", "--node", node, status=1))
        for old, new in ("75", "70%"), ("70%", "100mb"), ("100mb", "0"):
            edit(file_of(node), f"maxmemory {old}\n", f"maxmemory {new}\n")
            self.assertNotRegex(check_config(), "Warning|FATAL")
            self.assertEqual(pending(node), ["option maxmemory reload"])

    def test_an_invalid_line_is_reported_and_costs_no_edit(self) -> None:
        node = self.server("timeout 1", "hz 11", "user ann on >a")
        for old, new in ("timeout 1\n", "timeout 2s\n"), ("hz 11", "hz 12"), ("", "user bob on >b +gte"):
            edit(file_of(node), old, new)
        node.ask("CONFIG", "SET", "slowlog-max-len", 6)
        node.ask("ACL", "SETUSER", "eve", "on", ">e", "+acl")
        node.ask("CONFIG", "REWRITE")
        self.assertIn(f"{file_of(node)} is missing, unreadable or invalid", self.tool("config", "--node", node))
        edit(file_of(node), "timeout 2s", "timeout 2")
        edit(file_of(node), "+gte", "+get")
        node.start()
        self.assertEqual([option(node, name) for name in ("timeout", "hz", "slowlog-max-len")], ["2", "12", "6"])
        self.assertEqual(node.ask("ACL", "USERS"), [b"ann", b"bob", b"default", b"eve"])

    def test_a_replicaof_that_changes_nothing_still_wins_over_an_earlier_edit(self) -> None:
        node, port = self.server(), port_pick()
        for words, saved in (("NO", "ONE"), ""), (("127.0.0.1", port), f"127.0.0.1 {port}"):
            node.ask("REPLICAOF", *words)
            edit(file_of(node), "", "replicaof 127.0.0.1 1")
            node.ask("REPLICAOF", *words)
            node.ask("CONFIG", "REWRITE")
            node.start()
            self.assertEqual(option(node, "replicaof"), saved)

    def test_commands_do_not_wait_for_a_hung_disk(self) -> None:
        acl_file = self.write_file("users.acl")
        node = self.server(f"aclfile {acl_file}")
        self.addCleanup(signal.signal, signal.SIGIO, signal.signal(signal.SIGIO, signal.SIG_IGN))
        for path, line in (file_of(node), "timeout 200"), (acl_file, "user ann on"):
            edit(path, "", line)
            with path.open("r+b") as file:
                fcntl.fcntl(file, fcntl.F_SETLEASE, fcntl.F_WRLCK)      # This blocks the server's open().
                for command in "CONFIG SET hz 11", "ACL SETUSER bob", "ACL DELUSER bob", "REPLICAOF NO ONE":
                    node.ask(*command.split())
                self.assertRaisesRegex(NodeError, "the disk does not respond", pending, node)
                self.assertIn("the disk with its config file does not respond", self.tool("check", "--node", node, status=1))
            node.ask("CONFIG", "REWRITE")
        self.assertEqual(pending(node), ["option timeout reload", "user ann acl-load"])


class Users(Single):
    """Each test is named after what it proves."""

    LINES = (ADMIN, *(f"user {name} on >old +acl" for name in ("ann", "bob", "cat", "dan")))

    def change_users(self, node: Machine, path: Path, state: str, *save: str) -> None:
        """Edits some users in the file, changes others at run time, and saves them."""
        node.ask("ACL", "SETUSER", "dan", ">earlier")
        for old, new in (("ann on >old", "ann on >new"), ("user bob on >old +acl\n", ""), ("cat on >old", "cat on >new"),
                         ("dan on >old", "dan on >new"), ("", "user eve on >new +acl")):
            edit(path, old, new)
        node.ask("ACL", "SETUSER", "cat", "+get", "<old", ">later")
        node.ask("ACL", "SETUSER", "fay", "on", ">new", "+acl")
        for _ in range(2):
            node.ask(*save)
            self.assertEqual(pending(node), [f"user {name} {state}" for name in ("ann", "bob", "cat", "dan", "eve")])
        self.assertEqual(accepted(node, "ann", "old", "new"), ["old"])

    def expect_users(self, node: Machine) -> None:
        """Checks that the changes of change_users() are in effect."""
        self.assertEqual([accepted(node, name, "old", "new", "earlier", "later")
                          for name in ("ann", "bob", "cat", "dan", "eve", "fay")],
                         [["new"], [], ["new", "later"], ["new"], ["new"], ["new"]])
        self.assertIn(b"+get", node.ask("ACL", "GETUSER", "cat")[5])
        self.assertEqual(pending(node), [])

    def test_user_lines_are_merged_one_by_one(self) -> None:
        node = self.server(*self.LINES)
        self.change_users(node, file_of(node), "reload", "CONFIG", "REWRITE")
        self.assertIn("user ann on >new +acl\n", file_of(node).read_text(encoding="utf-8"))
        for apply in reload, Machine.start:
            apply(node)
            self.expect_users(node)

    def test_included_users_are_merged_one_by_one(self) -> None:
        path = self.write_file("users.conf", *self.LINES)
        node = self.server(f"include {path}")
        self.change_users(node, path, "reload", "CONFIG", "REWRITE")
        reload(node)
        self.expect_users(node)

    def test_an_acl_file_is_merged_unless_it_is_invalid(self) -> None:
        path = self.write_file("users.acl", *self.LINES)
        node = self.server(f"aclfile {path}")
        self.change_users(node, path, "acl-load", "ACL", "SAVE")
        node.ask("ACL", "LOAD")
        self.expect_users(node)
        edit(path, "", "user gus on +gte")
        self.assertEqual(pending(node), [f"file {path} invalid"])
        self.assertRaises(NodeError, node.ask, "ACL", "SAVE")
        self.assertIn("+gte", path.read_text(encoding="utf-8"))
        path.unlink()
        path.symlink_to(path)       # Even root cannot read this.
        self.assertRaises(NodeError, node.ask, "ACL", "SAVE")
        self.assertIn("invalid or unreadable. Fix or delete it. Too many levels", node.log())
        path.unlink()
        self.assertEqual(pending(node), [f"file {path} invalid"])
        node.ask("ACL", "SAVE")
        node.start()
        self.expect_users(node)

    def test_a_revocation_survives_while_the_config_file_is_missing(self) -> None:
        for returns in True, False:
            node = self.server(*self.LINES)
            node.ask("ACL", "SETUSER", "ann", "resetpass", ">new")
            edit(file_of(node), "user bob on >old +acl\n", "")
            edit(file_of(node), "cat on >old", "cat on >new")
            self.assertEqual(pending(node), ["user bob reload", "user cat reload"])
            moved = file_of(node).rename(Path(self.folder, "moved"))
            self.assertIn(f"file {file_of(node)} invalid", pending(node))
            if returns:
                moved.rename(file_of(node))
            node.ask("CONFIG", "REWRITE")
            node.start()
            self.assertEqual([accepted(node, name, "old", "new") for name in ("ann", "bob", "cat", "dan")],
                             [["new"], [], ["new"], ["old"]])

    def test_a_pending_acl_file_gets_no_user_lines_beside_it(self) -> None:
        node = self.server(ADMIN)
        edit(file_of(node), ADMIN, f"aclfile {self.write_file('users.acl', 'user ann on')}")
        node.ask("ACL", "SETUSER", "bob")
        node.ask("CONFIG", "REWRITE")
        node.start()
        self.assertEqual(node.ask("ACL", "USERS"), [b"ann", b"default"])


class Requirepass(Single):
    """Each test is named after what it proves."""

    def setUp(self) -> None:
        super().setUp()
        self.use_password("old")

    def change_password(self, node: Machine) -> None:
        """Edits requirepass, which a rewrite may have quoted."""
        edit(file_of(node), "requirepass ", "# requirepass ")
        edit(file_of(node), "", "requirepass new")

    def expect_new_password(self, node: Machine) -> None:
        """Checks that only the new password works, after a reload and after a restart."""
        reload(node)
        self.assertEqual(accepted(node, "default", "old", "new"), ["new"])
        self.use_password("new")
        node.start()
        self.assertEqual(accepted(node, "default", "old", "new"), ["new"])
        self.assertNotIn("requirepass", self.tool("check", "--node", node))
        self.use_password("old")

    def test_a_rewrite_does_not_hide_later_edits(self) -> None:
        for line in "", f"user default on sanitize-payload {hashed('old')} {RIGHTS}", f"user default on nopass {RIGHTS} -keys":
            node = self.server("requirepass old", ADMIN, line)
            node.ask("ACL", "SETUSER", "ann")
            node.ask("CONFIG", "REWRITE")
            self.assertNotIn(hashed("old"), file_of(node).read_text(encoding="utf-8"))
            self.change_password(node)
            self.expect_new_password(node)

    def test_a_saved_default_user_does_not_hide_a_pending_edit(self) -> None:
        for line, save in (ADMIN, ("CONFIG", "REWRITE")), (f"aclfile {self.write_file('users.acl', ADMIN)}", ("ACL", "SAVE")):
            node = self.server("requirepass old", line)
            self.change_password(node)
            node.ask("ACL", "SETUSER", "default", "-keys")
            node.ask(*save)
            self.expect_new_password(node)

    def test_a_rewrite_never_leaves_the_default_user_without_a_password(self) -> None:
        node = self.server("requirepass old", ADMIN, f"user default on >old {RIGHTS}")
        edit(file_of(node), "requirepass old\n", "")
        node.ask("CONFIG", "REWRITE")
        node.start()
        self.assertEqual(accepted(node, "default", "old", "any"), ["old"])

    def test_a_new_requirepass_leaves_no_nopass_line_that_redis_would_obey(self) -> None:
        for rules in RIGHTS, f"{RIGHTS} -keys":
            node = self.server("requirepass old", f"user default on nopass {rules}")
            node.ask("CONFIG", "SET", "requirepass", "new")
            node.access = Access(password="new")
            node.ask("CONFIG", "REWRITE")
            self.assertNotIn("nopass", file_of(node).read_text(encoding="utf-8"))

    def test_a_rewritten_password_wins_over_the_command_line_as_in_redis(self) -> None:
        for arguments in "--requirepass old", "- <<END\nrequirepass old\nEND":
            script = self.write_file("server", "#!/bin/sh", f'exec {type(self).program} "$@" {arguments}')
            script.chmod(0o755)
            with mock.patch.object(self, "program", str(script)):
                node = self.server(ADMIN)
                node.ask("CONFIG", "REWRITE")
                self.assertNotIn("user default", file_of(node).read_text(encoding="utf-8"))
                node.access = Access("admin", "admin")
                node.ask("CONFIG", "SET", "requirepass", "new")
                edit(file_of(node), "", "requirepass ignored")
                for _ in range(2):
                    node.ask("CONFIG", "REWRITE")
                    node.start()
                    self.assertEqual(accepted(node, "default", "old", "new"), ["new"])
                node.ask("CONFIG", "SET", "requirepass", "newer")
                node.ask("CONFIG", "REWRITE")
                node.access = Access("default", "newer")
                node.ask("ACL", "DELUSER", "admin")
                node.ask("CONFIG", "REWRITE")
                node.start()
                self.assertEqual(accepted(node, "default", "old", "newer"), ["newer"])

    def test_check_reports_a_hidden_password_and_its_advice_replaces_it(self) -> None:
        default = f"user default on sanitize-payload {hashed('old')} {RIGHTS}"
        for lines in (ADMIN, default), (f"aclfile {self.write_file('users.acl', default)}",):
            node = self.server("requirepass old", *lines)
            self.assertNotIn("requirepass", self.tool("check", "--node", node))
            self.change_password(node)
            reload(node)
            said = self.tool("check", "--node", node)
            self.assertRegex(said, f"requirepass has no effect on {node}.*\n.*config set requirepass -")
            self.assertNotIn("All is well", said)
            self.tool("config", "set", "requirepass", "-", "--node", node, "--yes", typed="new\n")
            self.expect_new_password(node)


class InCluster(advice.Scenarios):
    """Each test is named after what it proves."""

    def test_check_notes_that_a_restored_password_replaces_requirepass(self) -> None:
        backup = f"{self.folder}/backup"
        self.use_password("old")
        old = self.create(1, "cluster-shared-config yes", "requirepass old")[0]
        self.tool("backup", backup, "--node", old)
        self.lose(old)
        self.machines.clear()
        self.use_password("new")
        node = self.create(1, "cluster-shared-config yes", "requirepass new")[0]
        self.assertNotIn("requirepass", self.tool("check", "--node", node, status=None))
        self.tool("restore", backup, "--with-config", "--yes", "--node", node)
        self.assertEqual(accepted(node, "default", "old", "new"), ["old"])
        self.use_password("old")
        self.assertRegex(self.tool("check", "--node", node, status=None),
                         f"Note: requirepass is not the password of the user default on {node}.*\n.*users reset default")
        self.tool("users", "reset", "default", "--yes", "--node", node)
        self.assertEqual(accepted(node, "default", "old", "new"), ["new"])
        self.use_password("new")
        self.assertNotIn("requirepass", self.tool("check", "--node", node, status=None))

    def test_the_tool_keeps_and_reports_edits_without_failing(self) -> None:
        peers = [port_pick() for _ in range(3)]
        self.config = (f"cluster-peers {' '.join(f'127.0.0.1:{port}' for port in peers)}", "timeout 1")
        first, second, third = (self.start(port=port) for port in peers)
        self.verify()
        for node in first, second:
            edit(file_of(node), "", "cluster-bootstrap no")
        edit(file_of(first), "timeout 1\n", "timeout 2\n")
        edit(file_of(third), "", f"cluster-remote-peers 127.0.0.1:{port_pick()}")
        for words in ("set", "timeout", 3), ("reset", "timeout"), ("set", "cluster-rebalance", "suggest"):
            self.tool("config", *words, "--node", first, "--yes")
        self.assertNotIn("cluster-bootstrap", file_of(third).read_text(encoding="utf-8"))
        both = ", ".join(map(str, sorted((first.address, second.address))))
        for verb in "check", "config":
            said = eventually(lambda verb=verb: self.tool(verb, "--node", third))
            self.assertIn(f"pending restart on {both}: cluster-bootstrap\n", said)
            self.assertIn(f"pending restart or reload (SIGHUP) on {first}: timeout\n", said)
        first.start()
        self.assertEqual((option(first, "cluster-bootstrap"), option(first, "timeout")), ("no", "2"))
