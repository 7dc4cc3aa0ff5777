"""From a one-shard cluster back to a single redis-server, which replicates from the shard's primary.

Redis skips a replicated command that it cannot run, and still acknowledges it. So a copy is complete only if the offset
has arrived and Redis has counted no such error.
"""

from __future__ import annotations

import time
from typing import Dict, List, Optional, Tuple

from ..connection.link import NodeError
from ..model.fence import read_clients
from .copier import Copier
from .server import can_follow, is_local, replicas_of
from .server_side import ServerSide
from .shard_side import ShardSide, aliases
from .side import Tick, wait_for

DOWN_SECONDS_MAX = 15.0     # without a link or a running sync
FULL_SYNCS_MAX = 3          # Redis asks again and again for an RDB file that it cannot load
LINK_OPTIONS = ("masteruser", "masterauth", "tls-replication")


class ReplicaCopier(Copier):
    """The data goes from server to server, by REPLICAOF."""

    source: ShardSide
    target: ServerSide

    def __init__(self, source: ShardSide, target: ServerSide) -> None:
        super().__init__(source, target)
        self._redis = target.server(target.primary)
        self._listed_as: Optional[Tuple[str, str]] = None       # IP address and port in the primary's INFO
        self._linked_at = 0.0
        self._errors = 0
        self._own_options = self._read_own_options()

    def _read_own_options(self) -> Dict[str, str]:
        """Returns the replication options that Redis needs after a later failover, preferably those of a replica."""
        model = self.target.server((self.target.replicas or [self.target.primary])[0])
        options = {name: model.option(name) for name in LINK_OPTIONS}
        password = self.source.cluster.access.password
        if not self.target.replicas and (self.target.followed() or password and options["masterauth"] == password):
            # An earlier run has replaced the server's login with Tarn's.
            options.update(masteruser="", masterauth=options["masterauth"] and model.option("requirepass"))
        return options

    def check(self) -> None:
        for node in self.target.nodes:
            if not can_follow(node.info):
                raise NodeError(f"{node.address} is too old: migrating from Tarn requires redis-server 7.0 or later")
        if is_local(self.source.primary.address) and not is_local(self.target.address):
            raise NodeError(f"{self.target.address} cannot reach a primary that announces itself as "
                            f"{self.source.primary.address}")

    def plan_lines(self) -> List[str]:
        return [f"{self.target.address} replicates all databases from {self.source.primary.address}."]

    def copy(self, tick: Tick) -> None:
        self._errors = self._count_errors()
        if self._errors:
            self._redis.lead()      # A new replication ID forces a full sync.
        self._redis.let_in(self.source.server(self.source.primary))
        self._redis.follow(*self.source.primary.address)
        self._linked_at = time.monotonic()
        self.catch_up(tick)
        wait_for(self._is_saved, tick)

    def _is_saved(self) -> bool:
        """Whether Redis has rewritten its AOF after the full sync, if it keeps one."""
        info = self.target.info(self.target.primary, "persistence")
        if info["aof_enabled"] == "1" and info["aof_last_bgrewrite_status"] != "ok":
            raise NodeError(f"{self.target.address} cannot save the copied data to disk: see its server log for the cause")
        return info["aof_rewrite_in_progress"] == info["aof_rewrite_scheduled"] == "0"

    def catch_up(self, tick: Tick) -> None:
        offset = self.source.offsets()[self.source.primary.id]
        wait_for(lambda: self._is_linked() and self._acknowledged_offset() >= offset, tick)
        if self._count_errors() != self._errors:
            raise NodeError(f"{self.target.address} rejected a replicated command, so its copy is incomplete. Its server "
                            "log names the command. Stop using that command, or upgrade the server")

    def _count_errors(self) -> int:
        """Returns how many replicated commands have failed on Redis."""
        return int(self.target.info(self.target.primary, "stats")["unexpected_error_replies"])

    def _is_linked(self) -> bool:
        """Whether the replication link is up. Raises NodeError if waiting will not help."""
        primary = self.source.primary
        info = self.target.info(self.target.primary, "replication")
        if (info.get("master_host"), info.get("master_port")) != (primary.address.host, str(primary.address.port)):
            raise NodeError(f"{self.target.address} is no longer replicating from {primary.address}")
        if info["master_link_status"] == "up":
            self._linked_at = time.monotonic()
            return True
        if info["master_sync_in_progress"] == "1" or any(row["state"] != "online" for row in self._rows()):
            self._linked_at = time.monotonic()
        if int(self.source.info(primary, "stats")["sync_full"]) - primary.number("sync_full") > FULL_SYNCS_MAX:
            raise NodeError(f"{self.target.address} cannot complete a full sync: see its server log for the cause. Hash "
                            "field TTLs require Redis 7.4, and some streams require Redis 8.8")
        if time.monotonic() - self._linked_at > DOWN_SECONDS_MAX:
            raise NodeError(f"{self.target.address} cannot replicate from {primary.address}: see its server log for the "
                            "cause")
        return False

    def _rows(self) -> List[Dict[str, str]]:
        """Returns the replicas of the Tarn primary."""
        return replicas_of(self.source.info(self.source.primary, "replication"))

    def _acknowledged_offset(self) -> int:
        """Returns the WAL offset up to which Redis has applied the writes, or -1 if that is unknown."""
        # Redis reports its offset only once a second, unless a client waits for replicas.
        self.source.link(self.source.primary).ask("WAIT", len(self._rows()) + 1, 1)
        self._listed_as = self._listed_as or self._identify()
        return min((int(row["offset"]) for row in self._rows() if (row["ip"], row["port"]) == self._listed_as), default=-1)

    def _identify(self) -> Tuple[str, str]:
        """Finds Redis among the primary's replicas. The Tarn replicas often have the same port number."""
        names = ["replica-announce-port", *(["tls-port"] if self.source.cluster.access.tls else []), "port"]
        port = next((value for value in map(self._redis.option, names) if value not in ("", "0")), "0")
        hosts = {self._redis.option("replica-announce-ip"), *aliases(self.target.address.host),
                 *(row["laddr"].rpartition(":")[0].strip("[]") for row in read_clients(self._redis.link, "TYPE", "master"))}
        found = {row["ip"] for row in self._rows() if row["port"] == port and row["ip"] in hosts}
        if len(found) != 1:
            raise NodeError(f"Cannot identify {self.target.address} among the replicas of {self.source.primary.address}: "
                            "set replica-announce-ip on the redis-server")
        return found.pop(), port

    def end(self) -> None:
        self._redis.lead()
        for name, value in self._own_options.items():
            if self._redis.option(name) != value:
                self._redis.link.ask("CONFIG", "SET", name, value)
