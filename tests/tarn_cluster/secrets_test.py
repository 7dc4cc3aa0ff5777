"""Passwords stay out of MONITOR, SLOWLOG, the WAL and the output of the tools, and files with their hashes are private.
Restricted users cannot obtain the cluster secret, and without one, a new node needs the password.
The tools accept URLs, Unix sockets and standalone ports."""

import hashlib
import io
import socket
import subprocess
import tarfile
from contextlib import closing, redirect_stderr
from pathlib import Path
from unittest import mock

import advice
from advice import eventually
from compat.server import port_pick
from tarn_cluster import main
from tarn_cluster.connection.endpoint import Endpoint, parse_endpoint
from tarn_cluster.connection.link import Access, Address, Link, NodeError
from tarn_cluster.move_from_redis import main as move_from_redis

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

    def test_only_a_user_with_all_permissions_obtains_the_cluster_secret(self) -> None:
        self.use_password("sesame-0")
        ports = [port_pick(), port_pick()]
        for port in ports:
            self.start(f"cluster-standalone-port {port}", "cluster-secret sesame-1", "cluster-alternate-secret sesame-2",
                       "requirepass sesame-0", "masterauth sesame-0", "user app on >app ~* &* +@all -flushall")
        node = self.create(2, shards=2)[0]
        self.assertLessEqual({b"sesame-0", b"sesame-1", b"sesame-2"}, set(node.ask("CONFIG", "GET", "*")))
        for address in node.address, Address("127.0.0.1", ports[0]):
            with closing(Link(address, Access(user="app", password="app"))) as link:
                eventually(lambda link=link: link.ask("DBSIZE"))
                shown = repr(link.ask_each([
                    ("CONFIG", "GET", "*"), ("CONFIG", "GET", "CLUSTER-SECRET", "*secre[t]"), ("CONFIG", "OVERRIDES", "ALL"),
                    ("CONFIG", "PENDING"), ("INFO", "everything"),
                    ("MULTI",), ("SET", "a", 1), ("SET", "b", 1), ("CONFIG", "GET", "*"), ("EXEC",)]))
                self.assertEqual(("maxmemory" in shown, "sesame" in shown), (True, False))
                for name in "cluster-secret", "Cluster-Alternate-Secret":
                    self.assertRaisesRegex(NodeError, "all permissions", link.ask, "CONFIG", "SET", name, "chosen")
        self.assertNotIn("chosen", repr([each.ask("CONFIG", "GET", "*") for each in self.machines]))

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


class Admission(advice.Scenarios):
    """Clusters with a password and no cluster-secret."""

    def setUp(self) -> None:
        super().setUp()
        self.config = ('cluster-secret ""', "user app on >app ~* &* +@all -@dangerous")
        self.use_password("sesame")

    def start_with(self, password: str, *config: str) -> advice.Machine:
        self.use_password(password)
        return self.start(f'requirepass "{password}"', *config)

    def meet(self, node: advice.Machine, password: str, other: advice.Machine) -> None:
        with closing(Link(node.address, Access(password=password), advice.PATIENCE_SECONDS)) as link:
            link.ask("CLUSTER", "MEET", "127.0.0.1", other.address.port)

    def test_a_new_node_needs_the_password(self) -> None:
        member = self.start_with("sesame")
        member.ask("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
        for password, config in ("", ()), ("wrong", ("masterauth wrong",)), ("", ("masteruser app", "masterauth app")):
            stranger = self.start_with(password, *config)
            self.assertRaisesRegex(NodeError, "Node authentication failed", self.meet, stranger, password, member)
            self.assertRaisesRegex(NodeError, "Node authentication failed", self.meet, member, "sesame", stranger)
            stranger.kill()
        self.meet(self.start_with("", "masterauth sesame"), "", member)
        self.meet(self.start_with("outdated", "masterauth sesame"), "outdated", member)
        self.use_password("sesame")
        eventually(lambda: len(member.ask("CLUSTER", "NODES").splitlines()) == 3)

    def test_members_stay_connected_after_password_changes_and_a_removed_node_stays_out(self) -> None:
        nodes = [self.start(f"user default on #{hashlib.sha256(SECRET).hexdigest()} ~* &* +@all") for _ in range(3)]
        subprocess.run(["redis-cli", "--cluster", "create", *map(str, nodes), "--cluster-yes"], check=True, capture_output=True)
        new = self.start("requirepass sesame")
        subprocess.run(["redis-cli", "--cluster", "add-node", str(new), str(nodes[0])], check=True, capture_output=True)
        eventually(self._is_one_cluster)
        for node in nodes:
            node.ask("CONFIG", "SET", "requirepass", f"of-{node}")
            node.access = Access(password=f"of-{node}")
        new.start()
        eventually(lambda: new.info("tarn_cluster_links") == "3")
        nodes[0].ask("CLUSTER", "FORGET", new.row().id)
        eventually(lambda: len(new.ask("CLUSTER", "NODES").splitlines()) == 1)
        self.assertRaisesRegex(NodeError, "Node authentication failed", self.meet, new, "sesame", nodes[0])


class Endpoints(advice.Scenarios):
    """Each test is named after what it proves."""

    def test_urls_and_paths_name_a_server_and_a_login(self) -> None:
        for text, expected in (
                ("redis://", Endpoint(Address("127.0.0.1", 6379), is_tls=False)),
                ("VALKEY://secret@db:7001/3", Endpoint(Address("db", 7001), "", "secret", False, 3)),
                ("rediss://a%20b:p%40:@%2f%zz+@[::1]", Endpoint(Address("::1", 6379), "a b", "p@:@/%zz+", True)),
                ("valkeys://app:@[::1]:7001?db=2", Endpoint(Address("::1", 7001), "app", "", True, 2)),
                ("unix://:secret@/run/a%20b@c.sock", Endpoint(Address("/run/a b@c.sock", 0), "", "secret")),
                ("unix://app@/s?db=1&password=a%26b", Endpoint(Address("/s", 0), "app", "a&b", None, 1)),
                ("/run/tarn@1/a%20b", Endpoint(Address("/run/tarn@1/a%20b", 0))),
                ("tarn.sock", Endpoint(Address("tarn.sock", 0)))):
            self.assertEqual(parse_endpoint(text), expected)

    def test_usage_errors_quote_no_password(self) -> None:
        url = "redis://:sesame@127.0.0.1:1"
        malformed = ("http://:sesame@db", "redis://:sesame/x@db", "redis://:1/sesame@db", "redis://:1?sesame@db",
                     "redis://:1#sesame@db", "redis://:[sesame@db", "redis://:sesame%ff@db", "redis://sesame@db:0",
                     "redis:/:sesame@db", "app:sesame@db:1", "unix://sesame@db/s", "redis://db?pasword=sesame",
                     "db:1,password=sesame", "db,Password=sesame", "db:1,ssl=true,password=sesame/x")
        for program, words in (
                *((main, ["status", "--node", text]) for text in malformed),
                (main, ["--node", url, "status"]), (main, ["status", url]), (main, ["status", "unix:///s?password=sesame"]),
                (main, ["backup", "redis://sesame@db"]), (main, ["rebalance", "--weight", url]),
                (main, ["add", url, "--node", "redis://:other@127.0.0.1:1"]),
                (main, ["status", "--user", "one", "--node", "redis://two:sesame@127.0.0.1:1"]),
                (main, ["status", "-a", "sesame"]), (main, ["-a", "sesame", "status"]), (main, ["status", "--password=sesame"]),
                (main, ["status", "db:1,password=sesame"]), (move_from_redis, ["127.0.0.1", "--pass", "sesame"]),
                (move_from_redis, [url, "1"]), (move_from_redis, ["127.0.0.1", url]),
                (move_from_redis, ["rediss://sesame@127.0.0.1:1", "--plain", "redis"])):
            with self.subTest(words), redirect_stderr(io.StringIO()) as said, \
                    mock.patch.object(Link, "ask_each", side_effect=AssertionError("no server may be contacted")):
                with self.assertRaisesRegex(SystemExit, "64"):
                    program.main(words)
                self.assertNotIn("sesame", said.getvalue())

    def test_usage_errors_say_how_to_name_a_server(self) -> None:
        for words, hint in ((["check", "redis://127.0.0.1:1"], "--node ADDRESS"), (["check", "127.0.0.1:1"], "--node ADDRESS"),
                            (["check", "--node", "redis://:1?x@127.0.0.1:1"], "Percent-encode")):
            with self.subTest(words), redirect_stderr(io.StringIO()) as said:
                self.assertRaisesRegex(SystemExit, "64", main.main, words)
                self.assertIn(hint, said.getvalue())

    def test_a_server_with_only_a_unix_socket_is_backed_up_and_recovered(self) -> None:
        self.start("cluster-enabled no", f"unixsocket {self.folder}/s", "undo-window 3600")
        with closing(Link(Address(f"{self.folder}/s", 0), Access())) as link:
            link.ask_in_turn([("CONFIG", "SET", "port", 0, "requirepass", "se@sesame"), ("SET", "key", "value")])
            login = ("--node", f"unix://:se%40sesame@{self.folder}/s?db=1")
            said = self.tool("memory", *login) + self.tool("backup", f"{self.folder}/backup", *login)
            for words in (("undo", "--before", "FLUSHALL"), ("restore", f"{self.folder}/backup"),
                          ("restore", f"{self.folder}/backup", "--server", self.program)):
                link.ask("FLUSHALL")
                said += self.tool(*words, "--yes", *login)
                self.assertEqual(link.ask("GET", "key"), b"value")
        said += self.tool("report", f"{self.folder}/report.tgz", *login)
        said += self.tool("status", "--node", f"unix://wrong-sesame@{self.folder}/s", status=69)
        self.assertIn("database number in the URL is ignored", said)
        with tarfile.open(f"{self.folder}/report.tgz") as archive:
            archive.extractall(f"{self.folder}/backup")
        files = b"".join(path.read_bytes() for path in Path(self.folder, "backup").rglob("*") if path.is_file())
        self.assertIn(b"tarn_version", files)
        self.assertNotIn(SECRET, said.encode() + files)

    def test_sockets_and_standalone_ports_stand_for_their_nodes(self) -> None:
        ports = [port_pick() for _ in range(3)]
        nodes = [self.start(f"cluster-standalone-port {port}", f"unixsocket {self.folder}/{port}") for port in ports]
        paths = [f"{self.folder}/{port}" for port in ports]
        self.tool("create", paths[0], f"redis://127.0.0.1:{ports[1]}", "--yes")
        self.tool("add", ports[2], "--as-replica-of", f"unix://{paths[0]}", "--node", ports[1], "--yes")
        self.assertEqual(nodes[2].row().primary_id, nodes[0].row().id)
        for name in (ports[2], f"redis://127.0.0.1:{ports[2]}", paths[2]):
            self.assertIn(str(nodes[2]), self.tool("remove", name, "--dry-run", "--node", paths[1]))

    def test_a_mapped_standalone_port_does_not_lead_to_another_server(self) -> None:
        other, port = self.start("cluster-enabled no"), port_pick()
        self.start(f"cluster-standalone-port {port}", f"cluster-announce-port {other.address.port}")
        self.assertIn("standalone port", self.tool("backup", f"{self.folder}/backup", "--node", port, status=69))
