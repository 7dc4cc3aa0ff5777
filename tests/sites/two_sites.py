"""A cluster of real servers in two sites, east and west. East starts as the home site.

    with TwoSites(shards=2, copies=2, config="write-quorum 2") as cluster:
        cluster.form()
        cluster.east.ask("SET", "key", "value")
        cluster.link.cut()
        cluster.promote(cluster.west)

If the block fails, the state and the end of the server log of each node are printed. With TARN_TEST_KEEP=yes, the
data directories and the server logs are not deleted.
"""

from __future__ import annotations

import os
import shutil
import ssl
import subprocess
import tempfile
import time
from contextlib import closing, suppress
from http.client import HTTPConnection
from pathlib import Path
from typing import Any, Callable, TypeVar

from compat.server import die_with_parent
from network import Namespace, WanLink
from tarn_cluster.connection.link import Access, Address, NodeError, Word
from tarn_cluster.connection.tls import Tls
from tarn_cluster.connection.wire import Wire

TOP = Path(__file__).resolve().parents[2]
TARN_SERVER = os.path.abspath(os.environ.get("TARN_SERVER", TOP / "build/test/tarn-server"))
EAST_HOST, WEST_HOST = "192.0.2.1", "192.0.2.2"
SLOTS = 16384
WAIT_SECONDS_MAX = 90
T = TypeVar("T")


def wait_until(what: str, condition: Callable[[], T]) -> T:
    """Returns the first true result of the condition. A NodeError counts as false."""
    deadline, failure = time.monotonic() + WAIT_SECONDS_MAX, ""
    while time.monotonic() < deadline:
        try:
            if result := condition():
                return result
        except NodeError as error:
            failure = f"; last error: {error}"
        time.sleep(0.05)
    raise AssertionError(f"timed out waiting until {what}{failure}")


def pairs(reply: list[Any]) -> dict[str, Any]:
    """Converts a RESP2 map."""
    return {name.decode(): value.decode() if isinstance(value, bytes) else value
            for name, value in zip(reply[::2], reply[1::2])}


class Node:
    """One server. It keeps its ports and its directory across restarts."""

    def __init__(self, site: Site, port: int) -> None:
        self.site = site
        self.port, self.standalone_port, self.sentinel_port, self.replica_port, self.metrics_port = range(
            port, port + 5000, 1000)
        self.address = Address(site.host, port)
        self.directory = site.cluster.root / f"{site.name}-{port}"
        self.process: subprocess.Popen[bytes] | None = None
        self._idle_wires: list[Wire] = []

    def __repr__(self) -> str:
        return self.directory.name

    def start(self, *options: str) -> None:
        """Starts the server without waiting for it."""
        cluster = self.site.cluster
        port = "tls-port" if cluster.access.tls else "port"
        self.directory.mkdir(exist_ok=True)
        config = self.directory.with_suffix(".conf")
        config.write_text(
            f"dir {self.directory}\nbind {self.site.host} 127.0.0.1\nprotected-mode no\ncluster-enabled yes\n"
            f"cluster-site {self.site.name}\n{port} {self.port}\ncluster-standalone-{port} {self.standalone_port}\n"
            f"sentinel-{port} {self.sentinel_port}\nsentinel-replica-{port} {self.replica_port}\n"
            f"metrics-port {self.metrics_port}\nworkers 1\nenable-debug-command yes\n{cluster.config}\n")
        with self.site.entered(), self.directory.with_suffix(".log").open("ab") as log:
            self.process = subprocess.Popen(  # pylint: disable=consider-using-with,subprocess-popen-preexec-fn
                [cluster.server, config, *options], stdout=log, stderr=log, preexec_fn=die_with_parent)

    def kill(self) -> None:
        """Ends the server with SIGKILL."""
        if self.process:
            self.process.kill()
            self.process.wait()
            self.process = None
        with suppress(IndexError):
            while True:
                self._idle_wires.pop().close()

    def connect(self, port: int = 0) -> Wire:
        """Connects from the node's own site, by default to the main port."""
        return self.site.connect(Address(self.site.host, port or self.port))

    def ask(self, *words: Word, port: int = 0) -> Any:
        """Sends one command on a new connection. Raises NodeError if it fails."""
        with closing(self.connect(port)) as wire:
            return wire.ask(*words)

    def poll(self, *words: Word) -> Any:
        """Sends a read-only command, on an idle connection if one works. TLS handshakes would overload a test that
        polls."""
        with suppress(IndexError, NodeError):
            return self._poll_on(self._idle_wires.pop(), words)
        return self._poll_on(self.connect(), words)

    def _poll_on(self, wire: Wire, words: tuple[Word, ...]) -> Any:
        try:
            reply = wire.ask(*words)
        except NodeError:
            wire.close()
            raise
        self._idle_wires.append(wire)
        return reply

    def info(self, *sections: str) -> dict[str, str]:
        """The fields of INFO."""
        return dict(line.split(":", 1) for line in self.poll("INFO", *sections).decode().splitlines() if ":" in line)

    def id(self) -> str:
        """The node ID."""
        return self.poll("CLUSTER", "MYID").decode()

    def sites(self) -> dict[str, Any]:
        """The reply to CLUSTER SITES, with "nodes" indexed by ID."""
        reply = pairs(self.poll("CLUSTER", "SITES"))
        return {**reply, "nodes": {node["id"]: node for node in map(pairs, reply["nodes"])}}

    def http(self, path: str) -> tuple[int, str]:
        """The status and the body of a GET request to the metrics port."""
        with self.site.entered(), closing(HTTPConnection("127.0.0.1", self.metrics_port, WAIT_SECONDS_MAX)) as http:
            http.request("GET", path)
            response = http.getresponse()
            return response.status, response.read().decode()

    def log(self) -> str:
        """The server log of all runs."""
        return self.directory.with_suffix(".log").read_text(errors="replace")


class Site(Namespace):
    """The nodes in one namespace. After TwoSites.form(), nodes[i] is in shard i % shards."""

    def __init__(self, cluster: TwoSites, name: str, hosts: tuple[str, str], first_port: int) -> None:
        super().__init__(*hosts)
        self.cluster, self.name, self._first_port = cluster, name, first_port
        self.nodes: list[Node] = []

    def add_node(self) -> Node:
        """Adds a node that is neither started nor joined."""
        self.nodes.append(Node(self, self._first_port + len(self.nodes)))
        return self.nodes[-1]

    def running(self) -> list[Node]:
        """The nodes that were started and not killed."""
        return [node for node in self.nodes if node.process]

    def shard(self, index: int) -> list[Node]:
        """The running nodes of a shard."""
        return [node for node in self.nodes[index::self.cluster.shards] if node.process]

    def primary(self, shard: int = 0) -> Node:
        """Waits until the shard has a primary in this site."""
        return wait_until(f"{self.name} has a primary", lambda: [
            node for node in self.shard(shard) if node.poll("ROLE")[0] == b"master"])[0]

    def head(self, shard: int = 0) -> Node:
        """Waits until the shard has a head in this site."""
        return wait_until(f"{self.name} has a head", lambda: [
            node for node in self.shard(shard) if node.sites()["nodes"][node.id()]["head"]])[0]

    def start(self) -> None:
        """Starts the nodes that are not running, and waits until they answer."""
        for node in self.nodes:
            if not node.process:
                node.start()
        wait_until(f"the nodes of {self.name} answer", lambda: all(node.id() for node in self.nodes))

    def kill(self) -> None:
        """Kills all nodes at once."""
        for process in [node.process for node in self.nodes if node.process]:
            process.kill()
        for node in self.nodes:
            node.kill()

    def connect(self, address: Address) -> Wire:
        """Connects from this site to an address in either site."""
        with self.entered():
            return Wire(address, self.cluster.access)

    def ask(self, *words: Word) -> Any:
        """Sends one command to a standalone port of this site."""
        node = self.running()[0]
        return node.ask(*words, port=node.standalone_port)

    def tool(self, *words: object, status: int | None = 0, stdin: str = "") -> str:
        """Runs tarn-cluster in this site, and returns its output. Checks the exit status unless that is None."""
        access = self.cluster.access
        login = {"REDISCLI_AUTH": access.password} if access.password else {}
        with self.entered():
            done = subprocess.run([TOP / "utils/tarn-cluster", *map(str, words), *(access.tls.words if access.tls else ())],
                                  env={**os.environ, **login, "TARN_SERVER": self.cluster.server}, input=stdin,
                                  text=True, check=False, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        assert status in (None, done.returncode), f"tarn-cluster {words} exited with {done.returncode}:\n{done.stdout}"
        return done.stdout


class TwoSites:
    """Both sites and their link. `copies` is the number of nodes per shard in each site, or a pair for east and
    west. `config` has lines for every node's configuration file. Raises SkipTest without namespaces or TUN."""

    def __init__(self, shards: int = 1, copies: int | tuple[int, int] = 1, *, config: str = "",
                 round_trip_ms: float = 80, tls: bool = False, password: str = "", server: str = TARN_SERVER) -> None:
        self.shards, self.server = shards, server
        self.east = Site(self, "east", (EAST_HOST, WEST_HOST), 7000)
        self.west = Site(self, "west", (WEST_HOST, EAST_HOST), 7100)
        self.link = WanLink(os.path.join(os.path.dirname(server), "tests/sites/relay"), self.east, self.west)
        self.link.shape(round_trip_ms)
        self.root = Path(tempfile.mkdtemp(prefix="tarn-sites-"))
        self.config = f'cluster-secret between-nodes\nrequirepass "{password}"\n{config}'
        self.access = Access(password=password, tls=self._enable_tls() if tls else None)
        for site, count in zip((self.east, self.west), (copies, copies) if isinstance(copies, int) else copies):
            for _ in range(shards * count):
                site.add_node()

    def __enter__(self) -> TwoSites:
        return self

    def __exit__(self, kind: type | None, *_: object) -> None:
        try:
            if kind:
                self.describe()
        finally:
            self.close()

    def _enable_tls(self) -> Tls:
        subprocess.run([TOP / "utils/certificates", self.root], check=True)
        ca, certificate, key = (str(self.root / name) for name in ("ca.crt", "client.crt", "client.key"))
        self.config += (f"\nport 0\ntls-cluster yes\ntls-replication yes\ntls-ca-cert-file {ca}\n"
                        f"tls-cert-file {self.root}/server.crt\ntls-key-file {self.root}/server.key")
        context = ssl.create_default_context(cafile=ca)
        context.check_hostname = False
        context.load_cert_chain(certificate, key)
        return Tls(context, "", words=("--tls", "--cacert", ca, "--cert", certificate, "--key", key))

    def running(self) -> list[Node]:
        """The running nodes of both sites."""
        return self.east.running() + self.west.running()

    def other(self, site: Site) -> Site:
        """The opposite site."""
        return self.west if site is self.east else self.east

    def form(self) -> None:
        """Starts all nodes, divides the slots evenly among the shards, and waits until the cluster has settled."""
        self.east.start()
        self.west.start()
        nodes = self.running()
        for index, node in enumerate(nodes[:self.shards]):
            node.ask("CLUSTER", "ADDSLOTSRANGE", SLOTS * index // self.shards, SLOTS * (index + 1) // self.shards - 1)
        for node in nodes[1:]:
            nodes[0].ask("CLUSTER", "MEET", *node.address)
        wait_until("all nodes have met", lambda: all(len(node.sites()["nodes"]) == len(nodes) for node in nodes))
        for index in range(self.shards, len(nodes)):
            wait_until("the node is a replica",
                       lambda i=index: nodes[i].ask("CLUSTER", "REPLICATE", nodes[i % self.shards].id()))
        self.settle(self.east)

    def settle(self, home: Site) -> None:
        """Waits until all running nodes agree that those in `home` are in sync, and that the others are complete."""
        def is_settled() -> bool:
            flags = {node.id(): "in-sync" if node.site is home else "complete" for node in self.running()}
            return all(view["home"] == home.name and not view["switching"]
                       and all(view["nodes"].get(node_id, {}).get(flag) for node_id, flag in flags.items())
                       for view in map(Node.sites, self.running())) and all(
                           b"cluster_state:ok" in node.poll("CLUSTER", "INFO") for node in home.running())
        wait_until(f"the cluster has settled with {home.name} as its home site", is_settled)

    def switch(self, target: Site) -> None:
        """Carries out a switchover."""
        wait_until("the switchover starts", lambda: target.running()[0].ask("CLUSTER", "SITE", "SWITCH", target.name))
        self.settle(target)

    def promote(self, site: Site, *words: str) -> None:
        """Repeats CLUSTER SITE PROMOTE on the site's node with the newest topology until it is accepted."""
        def newest() -> Node:
            return max(site.running(), key=lambda node: int(node.info("cluster")["tarn_cluster_topology_index"]))
        wait_until(f"{site.name} is promoted", lambda: newest().ask("CLUSTER", "SITE", "PROMOTE", *words))

    def describe(self) -> None:
        """Prints the state and the end of the server log of each running node."""
        for node in self.running():
            print(f"== {node}", *node.log().splitlines()[-12:], sep="\n")
            with suppress(NodeError):
                print(*(f"{name}:{value}" for name, value in node.info().items()
                        if name.startswith(("role", "master_port", "master_link_status", "tarn_site"))),
                      node.sites()["nodes"].get(node.id()))

    def close(self) -> None:
        """Ends all processes, and deletes their files."""
        for site in (self.east, self.west):
            site.kill()
            site.close()
        self.link.close()
        if os.environ.get("TARN_TEST_KEEP") == "yes":
            print(f"kept {self.root}")
        else:
            shutil.rmtree(self.root)
