"""The base class of the subcommands that read a whole cluster."""

from __future__ import annotations

import argparse
import time
from typing import List, Optional, Sequence, Tuple

from rich.console import Console

from ...connection.link import Access, NodeError
from ...model.cluster import Cluster, read_again, read_cluster, slot_load
from ...model.labels import Names
from ...model.single_server import read_servers


class Run:
    """One call of the program."""

    names = Names()     # of the cluster that was read last

    def __init__(self, args: argparse.Namespace, console: Console, access: Access) -> None:
        self.args = args
        self.console = console
        self.access = access

    def say(self, text: str) -> None:
        """Prints a line, in which nodes have their names in cluster-peers."""
        self.console.print(self.names(text), soft_wrap=True)

    def say_list(self, title: str, lines: Sequence[str]) -> None:
        """Prints indented lines under a title, or nothing if there are none."""
        if lines:
            self.say("\n    ".join([f"{title}:", *lines]))

    def use_names(self, cluster: Cluster) -> Cluster:
        """Makes say() use the names of this cluster's nodes, and returns the cluster."""
        self.names = Names(cluster.nodes.values())
        return cluster

    def read(self) -> Cluster:
        """The cluster of --node."""
        return self.use_names(read_cluster(self.args.node, self.access))

    def read_nodes(self) -> Cluster:
        """The same without the figures of the slots, which is much faster."""
        return self.use_names(read_cluster(self.args.node, self.access, counts_slots=False))

    def _read_load(self, before: Cluster, seconds: float) -> Tuple[Cluster, List[Optional[float]]]:
        """Reads the cluster again so much later, and the load of its slots meanwhile."""
        time.sleep(max(before.read_at + seconds - time.monotonic(), 0))
        try:
            after = read_servers(self.args.node, self.access) if seconds else before
        except NodeError:
            if before.is_single:
                raise
            after = read_again(before)
        return after, slot_load(before, after)
