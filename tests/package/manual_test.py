"""The config blocks of the manual start a server, and the files for production make working clusters."""

import os
import re
import subprocess
import tempfile
import textwrap
import unittest
from contextlib import closing
from functools import partial
from http.client import HTTPConnection
from pathlib import Path
from typing import Dict, Iterator, List, Sequence, Tuple

import redis

from compat.cluster import wait_until
from compat.server import die_with_parent, port_pick

TOP = Path(__file__).parents[2]
SERVER = os.path.abspath(os.environ["TARN_SERVER"])
PAGES = [TOP / "README.md", *sorted(TOP.glob("docs/*.md"))]


def blocks(page: Path) -> Iterator[Tuple[str, str]]:
    """The language and the text of each code block."""
    for language, text in re.findall(r"(?ms)^ *```(\w*)\n(.*?)^ *```$", page.read_text(encoding="utf-8")):
        yield language, textwrap.dedent(text)


def configs(page: Path) -> List[str]:
    """The blocks that are marked as config lines."""
    return [text for language, text in blocks(page) if language == "conf"]


def is_ready(metrics_port: int) -> bool:
    """Whether the node passes its readiness check."""
    with closing(HTTPConnection("127.0.0.1", metrics_port)) as http:
        http.request("GET", "/health/ready")
        return http.getresponse().status == 200


class ManualTest(unittest.TestCase):
    """Each test is named after what it proves."""

    def setUp(self) -> None:
        folder = tempfile.TemporaryDirectory()  # pylint: disable=consider-using-with
        self.addCleanup(folder.cleanup)
        self.folder = Path(folder.name)
        subprocess.run([TOP / "utils/certificates", self.folder], check=True, capture_output=True)

    def start(self, config: str, peers: Sequence[int] = (), index: int = 0) -> Dict[str, int]:
        """Starts a server on loopback, with free ports and temporary folders in the place of the
        manual's. Returns the free port for each port number of the manual. The server has the port
        `peers[index]`, and these ports replace the list in cluster-peers."""
        home = Path(tempfile.mkdtemp(dir=self.folder))
        peers = peers or [port_pick()]
        ports = {"6379": peers[index]}
        config = re.sub(r"(?m)(?<=^cluster-peers ).*", " ".join(f"127.0.0.1:{port}" for port in peers), config)
        config = re.sub(r"(?m)(?<=port )[1-9]\d*$", lambda number: str(ports.setdefault(number[0], port_pick())),
                        "port 6379\nlogfile /var/log/tarn/tarn-server.log\n" + config)
        config = re.sub(r"/var/(lib|log)/tarn", str(home), config).replace("/etc/tarn", str(self.folder))
        (home / "tarn.conf").write_text(config)
        log = home / "tarn-server.log"
        with log.open("a") as output:
            # pylint: disable-next=consider-using-with,subprocess-popen-preexec-fn
            server = subprocess.Popen([SERVER, "tarn.conf", "--bind", "127.0.0.1"], cwd=home, stderr=output,
                                      preexec_fn=die_with_parent)
        self.addCleanup(server.wait)
        self.addCleanup(server.kill)
        wait_until("the server has started", lambda: server.poll() is not None or "Ready to accept" in log.read_text())
        self.assertIsNone(server.poll(), log.read_text())
        return ports

    def test_each_config_block_starts_a_server(self) -> None:
        """A block is used as it stands, with its comments."""
        for page in PAGES:
            for config in configs(page):
                with self.subTest(page=page.name, config=config):
                    self.start(config)

    def test_no_config_block_lacks_its_mark(self) -> None:
        """An unmarked block would escape the test above."""
        printed = subprocess.run([SERVER, "--print-config"], check=True, capture_output=True, text=True).stdout
        options = {"user", *re.findall(r"(?m)^#?([a-z][\w-]+) ", printed)}
        self.assertIn("cluster-enabled", options)
        for page in PAGES:
            for language, text in blocks(page):
                first = re.search(r"(?m)^[^#\s]+", text)
                self.assertFalse(not language and first and first[0] in options, f"{page.name}:\n{text}")

    def test_the_files_for_production_make_clusters_that_serve_the_application(self) -> None:
        """The lines for caches, TLS and queues are appended to the file for three nodes, as the guide says."""
        sessions, cache, tls, queues = (configs(TOP / f"docs/{name}.md")[-1]
                                        for name in ("three-nodes", "caches", "security", "queues"))
        authority = str(self.folder / "ca.crt")
        for config in sessions + cache, sessions + tls, sessions + queues:
            with self.subTest(config=config):
                peers = [port_pick() for _ in set(re.findall(r"tarn-\d+:6379", config))]
                nodes = [self.start(config.replace("ZONE", f"zone-{index}"), peers, index)
                         for index in range(len(peers))]
                for node in nodes:
                    wait_until("the node is ready", partial(is_ready, node["9121"]))
                first, *_, last = (redis.Redis("127.0.0.1", node["6380"], db=1, username="app", password="APP-PASSWORD",
                                               ssl=tls in config, ssl_ca_certs=authority) for node in nodes)
                with first, last:
                    first.lpush("jobs", "mail")
                    self.assertEqual(last.rpop("jobs"), b"mail")
                    self.assertRaises(redis.exceptions.NoPermissionError, first.flushall)
