"""Passwords stay out of MONITOR, SLOWLOG and the WAL, and files with their hashes are private."""

import socket
import subprocess
from contextlib import closing
from pathlib import Path

import advice
from advice import eventually
from compat.server import port_pick
from tarn_cluster.link import Access, Address, Link

SECRET = b"sesame"


class Secrets(advice.Scenarios):
    """Each test is named after what it proves."""

    def test_commands_leave_no_password_behind(self) -> None:
        ports = [port_pick(), port_pick()]
        for port in ports:
            self.start(f"cluster-standalone-port {port}", "slowlog-log-slower-than 0", "slowlog-max-len 10000")
        nodes = self.create(2, shards=2)
        migrate = ("MIGRATE", "127.0.0.1", ports[1])
        with closing(Link(Address("127.0.0.1", ports[0]), Access())) as link, \
                socket.create_connection(("127.0.0.1", ports[0]), advice.PATIENCE_SECONDS) as monitor, monitor.makefile("rb") as lines:
            eventually(lambda: link.ask("MSET", "a", 1, "b", 1))
            monitor.sendall(b"MONITOR\r\n")
            seen = lines.readline()
            replies = link.ask_each([
                ("AUTH", "too", "many", SECRET), ("HELLO", 9, "AUTH", "user", SECRET), (*migrate, "a", 0, 1, "TYPO", "AUTH", SECRET),
                ("CONFIG", "SET", "sentinel-requirepass", SECRET), ("ACL", "SETUSER", "user", b">" + SECRET),
                ("CONFIG", "SET", "masterauth", SECRET, "odd"), ("ACL", "DRYRUN", "user", "AUTH", SECRET),
                ("CONFIG", "SET", "requirepas", SECRET), ("CONFIG", "SET", "timeout", "requirepass", SECRET),
                ("COMMAND", "GETKEYS", *migrate, "a", 0, 1, "AUTH", SECRET),
                ("MULTI",), ("MSET", "a", 2, "b", 2), (*migrate, "{a}none", 0, 1, "AUTH", SECRET),
                (*migrate, "", 0, 1, "AUTH2", "user", SECRET, "KEYS", "{b}none"), ("HELLO", 2, "AUTH", "default", SECRET), ("EXEC",)])
            self.assertEqual(len(replies[-1]), 4)
            link.ask("ECHO", "the-end")
            while b"the-end" not in seen:
                seen += next(lines)
            slow = repr([server.ask("SLOWLOG", "GET", -1) for server in (link, *nodes)]).encode()
        wal = b"".join(path.read_bytes().rstrip(b"\0") for path in Path(self.folder).glob("*/log/*[0-9]*"))
        for name, text in (("MONITOR", seen), ("SLOWLOG", slow), ("WAL", wal)):
            with self.subTest(name):
                self.assertEqual((text.count(SECRET), b"(redacted)" in text), (0, True))

    def test_files_with_credentials_are_private(self) -> None:
        users = Path(self.folder, "users.acl")
        users.touch()
        node = self.start(f"aclfile {users}")
        files = [users, Path(node.directory + ".conf")]
        for before, after in ((0o644, 0o600), (0o640, 0o640)):
            for path in files:
                path.chmod(before)
            node.ask("ACL", "SAVE")
            node.ask("CONFIG", "REWRITE")
            self.assertEqual([path.stat().st_mode & 0o777 for path in files], [after] * 2)
        for name in "raft.log", "member.node":
            self.assertEqual(Path(node.directory, "cluster", name).stat().st_mode & 0o777, 0o600)

    def test_a_remaining_plaintext_port_is_logged(self) -> None:
        subprocess.run([Path(advice.TOP, "utils", "certificates"), self.folder], check=True, capture_output=True)
        node = self.start(f"cluster-standalone-port {port_pick()}", f"tls-port {port_pick()}", f"tls-ca-cert-file {self.folder}/ca.crt",
                          f"tls-cert-file {self.folder}/server.crt", f"tls-key-file {self.folder}/server.key")
        self.assertNotIn("without TLS", node.log())
        node.ask("CONFIG", "SET", "port", 0)
        eventually(lambda: "Move its clients to cluster-standalone-tls-port" in node.log())
