"""The entry script of the container, with a real server. The server listens only on a Unix socket."""

import os
import shutil
import signal
import subprocess
import tempfile
import time
import unittest
from pathlib import Path

import redis

ENTRYPOINT = Path(__file__).parents[2] / "utils/container/entrypoint"
AWKWARD = " a \"b\" 'c' \\x41 \\n $HOME `id` #ü\t%s\nport 1 ".encode()


class EntrypointTest(unittest.TestCase):

    def setUp(self) -> None:
        # User 999 must be able to reach the program and the data.
        self.folder = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, self.folder)
        self.folder.chmod(0o755)
        shutil.copyfile(os.environ["TARN_SERVER"], self.folder / "tarn-server")
        (self.folder / "tarn-server").chmod(0o755)
        self.data = self.folder / "data"
        self.data.mkdir()
        self.env = {"PATH": f"{self.folder}:{os.environ['PATH']}", "TARN_DATA": str(self.data)}

    def file(self, name: str, content: bytes, mode: int = 0o644) -> str:
        (self.folder / name).write_bytes(content)
        (self.folder / name).chmod(mode)
        return str(self.folder / name)

    def entry(self, *args: str, given: bytes = b"", **env: str) -> "subprocess.CompletedProcess[bytes]":
        return subprocess.run([ENTRYPOINT, *args], env={**self.env, **env}, cwd=self.data, input=given,
                              capture_output=True, check=False)

    def options(self, *args: str, given: bytes = b"") -> bytes:
        done = self.entry(*args, "--print-config", given=given)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout

    def test_arguments_reach_the_server(self) -> None:
        config = self.file("my.conf", b"maxclients 77\n")
        for args in (["--maxclients", "77"], [config], ["tarn-server", config], ["redis-server", config]):
            self.assertIn(b"\nmaxclients 77\n", self.options(*args))
        for args in (["-"], [self.file("empty.conf", b""), "-"]):
            self.assertIn(b"\nmaxclients 77\n", self.options(*args, given=b"maxclients 77"))

    def test_protected_mode_is_off_unless_somebody_sets_it(self) -> None:
        self.assertIn(b"\nprotected-mode no\n", self.options())
        self.assertIn(b"\nprotected-mode no\n", self.options(self.file("a.conf", b"# protected-mode yes\n")))
        config = self.file("b.conf", b"\xef\xbb\xbfProtected-Mode yes\r\n")
        including = self.file("c.conf", f"include {config}".encode())
        for args in ([config], [including], ["--protected-mode", "yes"]):
            self.assertIn(b"\nprotected-mode yes\n", self.options(*args))

    def test_another_program_runs_as_the_caller_and_gets_the_password(self) -> None:
        done = self.entry("sh", "-c", 'printf %s "$(id -u)$REDISCLI_AUTH"; exit 7',
                          TARN_PASSWORD_FILE=self.file("password", AWKWARD + b"\n"))
        self.assertEqual((done.returncode, done.stdout), (7, b"%d%s" % (os.getuid(), AWKWARD)))

    def test_each_name_of_the_server_reads_the_variables(self) -> None:
        (self.folder / "redis-server").symlink_to(ENTRYPOINT)
        for args in ([str(self.folder / "tarn-server")], ["/usr/local/bin/redis-server"],
                     ["sh", "-c", 'redis-server "$0"']):
            self.assertIn(b"\nprotected-mode no\n", self.options(*args))
            self.assertIn(b"SECRET is empty", self.entry(*args, "--check-config", TARN_CLUSTER_SECRET="").stderr)

    def test_a_server_that_a_shell_starts_gets_a_warning(self) -> None:
        self.assertIn(b"ignores TARN_PASSWORD", self.entry("sh", "-c", "tarn-server --version").stderr)
        self.assertEqual(self.entry("sh", "-c", ": tarn-entrypoint tarn-server").stderr, b"")

    def test_a_password_that_is_missing_refuses_the_start(self) -> None:
        for reason, env in (
                (b"is not a file", {"TARN_PASSWORD_FILE": str(self.folder / "absent")}),
                (b"is not a file", {"TARN_PASSWORD_FILE": str(self.folder)}),
                (b"empty file", {"TARN_PASSWORD_FILE": self.file("empty", b"\r\n")}),
                (b"UTF-8", {"TARN_PASSWORD_FILE": self.file("wide", "secret".encode("utf-16"))}),
                (b"is empty", {"TARN_PASSWORD": ""}),
                (b"both set", {"TARN_PASSWORD": "a", "TARN_PASSWORD_FILE": self.file("b", b"b")})):
            done = self.entry("--check-config", **env)
            self.assertEqual(done.returncode, 78)
            self.assertIn(reason, done.stderr)

    def test_the_server_takes_the_place_of_the_script_and_its_secrets_stay_text(self) -> None:
        (self.data / "of-root").touch()
        (self.data / "link").symlink_to(self.file("outside", b""))
        env = {**self.env, "TARN_CLUSTER_SECRET": "of the nodes", "TARN_CLUSTER_ALTERNATE_SECRET": "next",
               "TARN_PASSWORD_FILE": self.file("password", b"\xef\xbb\xbf" + AWKWARD + b"\r\n", 0o400)}
        with subprocess.Popen([ENTRYPOINT, "--port", "0", "--unixsocket", "socket", "--set-proc-title", "no"],
                              env=env, cwd=self.data, stdout=subprocess.DEVNULL, umask=0o022) as server:
            try:
                client = self.connect(server)
                self.assertEqual(client.info("server")["process_id"], server.pid)
                self.assertEqual(client.config_get("requirepass", "cluster-secret"),
                                 {"requirepass": AWKWARD.decode(), "cluster-secret": "of the nodes"})
                self.assertEqual(client.config_get("cluster-alternate-secret"), {"cluster-alternate-secret": "next"})
                self.assertEqual(Path(f"/proc/{server.pid}/cmdline").read_bytes(),
                                 b"tarn-server\0--port\x000\0--unixsocket\0socket\0--set-proc-title\0no\0-\0")
                client.set("key", "value")
                client.close()
                server.send_signal(signal.SIGTERM)
                self.assertEqual(server.wait(), 0)
            finally:
                server.kill()
        user = os.getuid() or 999
        snapshot = (self.data / "dump.rdb").stat()
        self.assertEqual((snapshot.st_uid, snapshot.st_mode & 0o777), (user, 0o600))
        self.assertEqual((self.data / "of-root").stat().st_uid, user)
        self.assertEqual((self.folder / "outside").stat().st_uid, os.getuid())

    def connect(self, server: "subprocess.Popen[bytes]") -> redis.Redis:
        """Waits until the server has loaded its data."""
        while True:
            self.assertIsNone(server.poll())
            client = redis.Redis(unix_socket_path=str(self.data / "socket"), password=AWKWARD)
            try:
                client.get("key")
                return client
            except redis.AuthenticationError:
                raise
            except redis.ConnectionError:
                time.sleep(0.02)
