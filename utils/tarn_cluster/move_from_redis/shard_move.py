"""Migrates a single redis-server, with or without Sentinels, into a running one-shard cluster, or back.

The steps and guarantees are those of cluster_move.py. The fence covers the Redis replicas, so a Sentinel failover cannot
bypass it. Two steps follow the commit, and a later run can repeat both:

1. The Sentinels direct their clients to the target, and forget the source.
2. The old redis-server becomes a replica of Tarn, so that it serves current data and is ready for --back.
"""

from __future__ import annotations

import contextlib
import time
from typing import Callable, Dict, NamedTuple, Optional

from ..connection.link import Address, NodeError
from ..connection.suggestion import suggest
from ..model.fence import Stage
from ..model.node import Node, count_text
from .cluster_move import Choices, ClusterMove, store_options
from .follow_copier import FollowCopier
from .replica_copier import ReplicaCopier
from .sentinel_group import SentinelGroup, check_login, sentinel_users
from .server import can_follow, program_of, stored_password_lines
from .server_move import NOWHERE
from .server_side import ServerSide
from .shard_side import ShardSide

VERSION_MIN = (6, 2, 7)     # In earlier versions, scripts ignore min-replicas-to-write.


class Parties(NamedTuple):
    """The servers that take part in the migration."""

    redis: ServerSide
    tarn: ShardSide
    sentinels: Optional[SentinelGroup]


class ShardMove(ClusterMove):
    """One run: check(), plan_text(), run()."""

    def __init__(self, parties: Parties, is_back: bool, choices: Choices, say: Callable[[str], None]) -> None:
        self.redis, self.tarn, self.sentinels = parties
        super().__init__(ReplicaCopier(self.tarn, self.redis) if is_back else FollowCopier(self.redis, self.tarn),
                         choices, say)
        self._is_back = is_back
        self._entries: Dict[str, Address] = {}      # where Sentinels can send clients, by node ID, best first

    # ---- before anything changes ----

    def check(self) -> None:
        self.tarn.check_one_shard()
        info = self.redis.primary.info
        if tuple(map(int, info["redis_version"].split("."))) < VERSION_MIN:
            raise NodeError(f"{self.redis.address} runs {program_of(info)}, but migrating into a cluster requires "
                            f"{'.'.join(map(str, VERSION_MIN))} or later: upgrade it")
        followed = self.redis.followed()
        may_follow = self._is_back or self._is_committed
        if followed and not (may_follow and (followed == NOWHERE or self.tarn.has_address(followed))):
            raise NodeError(f"{self.redis.address} is a replica of {followed}: specify a primary, or promote this server "
                            "with REPLICAOF NO ONE")
        super().check()
        if self.sentinels:
            self._entries = ({self.redis.primary.id: self.sentinels.usable(self.redis.address)} if self._is_back else
                             self.sentinels.standalone_addresses(self.tarn))
        self._check_sentinels()
        self._check_empty()

    def _check_sentinels(self) -> None:
        """Refuses Sentinels that would interfere with the migration, or that could not follow it."""
        if not self.sentinels and sentinel_users(self.source):
            raise NodeError(f"Sentinel monitors the {self.source.title}: specify a Sentinel's address with --sentinel "
                            "NAME, or first send SENTINEL REMOVE NAME to each Sentinel")
        if self._is_committed:
            return
        if self._is_back and sentinel_users(self.redis):
            raise NodeError(f"Sentinel monitors {self.redis.address} and would start a failover during the copy: send "
                            "SENTINEL REMOVE NAME to each Sentinel, and monitor the server again after the migration")
        if self.sentinels:
            check_login(self.source, self.target)
            if not self._is_back:
                self.sentinels.check_primary(self.redis)

    def _check_empty(self) -> None:
        """Refuses a target with keys of its own. A fence or replication shows that the keys are only a copy."""
        node = self.target.primaries[0]
        keys = sum(self.target.databases(node).values())
        if not keys or self._is_committed or self.target.stage(node) != Stage.OPEN or node.info["role"] != "master":
            return
        source_keys = sum(self.source.databases(self.source.primaries[0]).values())
        text = (f"The {self.target.title} contains {count_text(keys, 'key')}, which the migration would replace with "
                f"{count_text(source_keys, 'key')} from the {self.source.title}. The target may hold the current data: "
                "check the direction (--back), and whether the migration has already finished.")
        if source_keys:
            access = self.target.cluster.access
            backup = suggest(node.address, access, "tarn-cluster", "backup", time.strftime("backup-%Y%m%d-%H%M%S"))
            text += (" If the target's keys are obsolete, back them up and then delete them:\n"
                     f"    {backup} && {suggest(node.address, access, 'redis-cli', 'FLUSHALL')}")
        raise NodeError(text)

    def plan_text(self) -> str:
        """Adds what the migration means for Redis, its replicas and its clients."""
        lines = [super().plan_text(), *(f"This Redis replica is left unchanged: {text}." for text in self.redis.problems)]
        if self._redis_follows():
            lines += stored_password_lines(self.redis.address, self.tarn.primary.address, self.tarn.cluster.access)
        if self.sentinels:
            lines.append(f"The Sentinels of '{self.sentinels.name}' then direct their clients to "
                         f"{next(iter(self._entries.values()))}.")
        elif not self._is_back and not any(node.ports for node in self.tarn.nodes):
            lines.append("No node has a cluster-standalone-port. Applications need one" + (
                " unless they use a cluster client and only database 0." if self.tarn.cluster.is_sharded(0)
                else ", because database 0 is unsharded."))
        return "\n".join(lines)

    def _deletion_text(self, keys: int) -> str:
        return f"The new {self.target.noun} holds an earlier copy with {count_text(keys, 'key')}, which will be REPLACED."

    def _redis_follows(self) -> bool:
        """Whether the redis-server replicates from Tarn after this run."""
        return not self._is_back and not self.choices.ends_source and can_follow(self.redis.primary.info)

    def _end_text(self) -> str:
        return "becomes a read-only replica of the new cluster" if self._redis_follows() else super()._end_text()

    def _source_text(self) -> str:
        return f"the primary of the Sentinel group '{self.sentinels.name}'" if self.sentinels else super()._source_text()

    # ---- the migration ----

    def run(self) -> None:
        """Checks the target again, because the confirmation prompt may have taken a long time."""
        self.source.reconnect()
        self.target.reconnect()
        self._check_empty()
        super().run()

    def _check_clusters(self) -> None:
        if self.sentinels and not self._is_back:
            self.sentinels.check_primary(self.redis)
        super()._check_clusters()

    def _reopen_source(self) -> None:
        """Also rewrites the configuration files, in which a Sentinel failover may have saved the fence."""
        try:
            super()._reopen_source()
        finally:
            if self.sentinels and not self._is_back:
                store_options(self.source)

    def _open_target(self) -> None:
        """Also redirects the Sentinels' clients, to another node if the primary has just failed."""
        try:
            super()._open_target()
        finally:
            opened = [address for node_id, address in self._entries.items()
                      if self.target.stage(self.target.cluster.nodes[node_id]) == Stage.OPEN]
            if self.sentinels and opened:
                try:
                    self.sentinels.redirect(opened[0])
                finally:
                    self.source.each(self.source.nodes, self._disconnect_clients)

    def _disconnect_clients(self, node: Node) -> None:
        """Makes the node's clients ask the Sentinels again. Their paused writes have not run."""
        with contextlib.suppress(NodeError):
            self.source.link(node).ask_each([("CLIENT", "KILL", "TYPE", kind) for kind in ("normal", "pubsub")])

    def _give_up(self) -> None:
        super()._give_up()
        if self.sentinels and self._is_committed:
            self.say(f"To finish reconfiguring the Sentinels, run this command again with --redis {self.redis.address} "
                     "when all servers are up.")

    # ---- afterward ----

    def _retire(self) -> None:
        """Also updates the Sentinels, and demotes the redis-server."""
        self._store_target()
        self._store_source()
        if self.sentinels:
            self.sentinels.forget_old_servers()
            self.source.reconnect()
        end = self._end_text()
        if not self._is_back:
            try:
                self._demote_redis()
            except NodeError as error:
                end = f"rejects writes, but could not be reconfigured ({error})"
        self.source.each(self.source.nodes, self._dismiss)
        self.say(f"The old {self.source.noun} {end}. {self._advice()}")

    def _demote_redis(self) -> None:
        """Makes the old primary a replica. Its own replicas no longer need the fence, as no Sentinel knows them."""
        self.redis.each(self.redis.replicas, lambda node: self.redis.set_node_stage(node, Stage.OPEN))
        server = self.redis.server(self.redis.primary)
        try:
            if self._redis_follows():
                server.let_in(self.tarn.server(self.tarn.primary))
                server.follow(*self.tarn.primary.address)
            elif not self.choices.ends_source:
                server.follow(*NOWHERE)
        finally:
            store_options(self.redis)

    def _advice(self) -> str:
        """Tells where clients belong after the switchover."""
        if not self.sentinels:
            return f"Clients must use {self.redis.address if self._is_back else self.tarn.clients_text()} now."
        text = f"The Sentinels now direct clients to {self.sentinels.members[0].named()}."
        return text if self._is_back else (f"{text}\nFor fast failovers, point the clients at {self.tarn.clients_text()}, "
                                           "and then stop the Redis Sentinels.")
