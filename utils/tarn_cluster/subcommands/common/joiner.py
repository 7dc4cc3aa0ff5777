"""A node that `add` or `replace` brings into a cluster: first its part of the plan, then its admission."""

from __future__ import annotations

from typing import Callable, Optional

from ...connection.link import Address, Link, NodeError, PasswordError
from ...model.capacity import info_with
from ...model.cluster import Cluster
from ...model.node import own_row, parse_info
from ...planning.site_layout import joins_standby
from .members import Newcomer, join
from .settings_change import Alignment, find_newcomer_access


class Joiner:
    """A new node, or a node that has joined in a run that was interrupted."""

    def __init__(self, cluster: Cluster, address: Address, copies_config: bool, say: Callable[[str], None]) -> None:
        """Shows how the node differs from the cluster. Changes no server."""
        self._copies_config, self._say = copies_config, say
        link = Link(address, find_newcomer_access(address, cluster.access) if copies_config else cluster.access)
        try:
            member = cluster.nodes.get(own_row(link).id)
        except PasswordError as error:
            raise NodeError(f"{error} --copy-config can copy the cluster's ACL users to the new node if the node has "
                            "no password, or if its requirepass is the password in use") from None
        self._newcomer: Optional[Newcomer] = None
        if not member:
            link.close()
            self._newcomer = Newcomer(address, link.access if copies_config else cluster.access)
            member, link = self._newcomer.row, self._newcomer.link
            member.is_standby = joins_standby(cluster, member)
            member.info.update(parse_info(link.text("INFO", "memory", "persistence", "cold")))
        self.node = member      # with the options that the node will have
        self._alignment = Alignment(cluster, member, link)
        for line in self._alignment.plan_lines(copies_config):
            say(line)
        if member.options:
            changes = self._alignment.new_options(copies_config)
            member.options.update(changes)
            member.info = info_with(member, changes)

    @property
    def is_new(self) -> bool:
        """The node was not in the cluster when this run began."""
        return self._newcomer is not None

    def admit(self, cluster: Cluster) -> Cluster:
        """Lets the node join. Returns the cluster with the node."""
        if self._copies_config:
            self._alignment.copy(self._say)
        return join(cluster, self._newcomer) if self._newcomer else cluster
