"""Extends the advice harness to clusters with the sites east and west, all on loopback."""

import json
import signal
from typing import Any, List, Sequence, Tuple

import advice
from advice import Machine, eventually
from tarn_cluster.model.node import read_nodes, read_sites

EAST, WEST = "cluster-site east", "cluster-site west"


class SiteScenarios(advice.Scenarios):
    """East begins as the home site."""

    def create_sites(self, home: int, standby: int, *config: str, shards: int = 1) -> Tuple[List[Machine], List[Machine]]:
        """Returns the nodes of east and of west, shard by shard. Later nodes start in west by default."""
        self.config = (*config, WEST)
        east = [self.start(EAST) for _ in range(home)]
        west = [self.start() for _ in range(standby)]
        self.tool("create", *east, *west, "--replicas", home // shards - 1, "--yes")
        nodes = self.fill()
        return [node for node in nodes if node in east], [node for node in nodes if node in west]

    def site(self, node: Machine, *words: object, status: int = 0) -> str:
        return self.tool("site", *words, "--node", node, *self.login, status=status, typed="y\n")

    def sites(self, node: Machine) -> Any:
        return json.loads(self.site(node, "status", "--json"))

    def restart(self, nodes: Sequence[Machine], *config: str) -> None:
        self.lose(*(node for node in nodes if node.process))
        for node in nodes:
            node.start(*config)

    @staticmethod
    def freeze(nodes: Sequence[Machine], is_frozen: bool = True) -> None:
        """A frozen node accepts connections but never answers."""
        for node in nodes:
            assert node.process
            node.process.send_signal(signal.SIGSTOP if is_frozen else signal.SIGCONT)

    @staticmethod
    def warnings(node: Machine) -> List[str]:
        """Returns the node's health warnings, except the one that loopback causes."""
        pairs = (pair.split("=") for pair in node.info("tarn_cluster_weaknesses").split(","))
        return [kind for kind, count in pairs if count != "0" and kind != "one_host"]

    def await_warnings(self, node: Machine, *kinds: str) -> None:
        eventually(lambda: self.assertCountEqual(self.warnings(node), kinds) or True)

    def _is_one_cluster(self) -> bool:
        for node in self.running:
            with node.link() as link:
                rows = read_nodes(link)
                if not read_sites(link, rows).standby:
                    return super()._is_one_cluster()
            self.assertCountEqual([row.address for row in rows], [other.address for other in self.running])
            self.assertTrue(all(row.is_complete and row.is_in_sync != row.is_standby for row in rows))
        return True
