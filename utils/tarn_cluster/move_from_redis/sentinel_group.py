"""Makes all Redis Sentinels of a group direct their clients to a Tarn cluster, or back to a redis-server.

SENTINEL FAILOVER cannot do this, because a cluster node is never a replica in the group. Instead, each Sentinel gets the
hello message with which Sentinels announce a failover to each other: the new address and a higher configuration epoch.
It then publishes +switch-master and keeps all of the group's settings, which SENTINEL REMOVE and MONITOR would lose.
Afterward, SENTINEL RESET makes it forget the old servers, so that it cannot promote one of them.
"""

from __future__ import annotations

import re
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Dict, Optional, Set

from ..connection.link import Address, Link, NodeError, ip_address
from ..model.fence import read_clients
from ..model.node import STANDALONE
from .sentinel_move import Sentinel
from .server import is_local
from .server_side import ServerSide
from .shard_side import ShardSide, aliases
from .side import Side, wait_for

HELLO_CHANNEL = "__sentinel__:hello"
SENDER = "127.0.0.1,0," + "0" * 40      # address, port and ID; Sentinels never connect to port 0
EPOCH_STEP = 1000                       # outbids elections that have not produced a configuration yet
REDISCOVERY_SECONDS_MAX = 3.0           # Sentinels announce themselves every two seconds


def sentinel_users(side: Side) -> Set[str]:
    """Returns the ACL users as which Sentinels are connected to the nodes."""
    return {row["user"] for node in side.nodes for row in read_clients(side.link(node))
            if row["name"].startswith("sentinel-")}


def _password_hashes(link: Link, user: str) -> Optional[Set[bytes]]:
    """Returns the hashes of the passwords that a user can log in with, or None if any password works."""
    reply = link.ask("ACL", "GETUSER", user) or [b"flags", []]
    fields = dict(zip(reply[::2], reply[1::2]))
    if b"on" not in fields[b"flags"]:
        return set()
    return None if b"nopass" in fields[b"flags"] else set(fields[b"passwords"])


def check_login(source: Side, target: Side) -> None:
    """Refuses a target that the Sentinels could not log in to. They do not reveal their password, so the target must
    accept every password that their user has at the source."""
    if bool(source.cluster.access.tls) != bool(target.cluster.access.tls):
        raise NodeError("Sentinel uses one TLS setting for all servers in a group: enable TLS on both sides or on neither")
    for user in sorted(sentinel_users(source)):
        old = _password_hashes(source.link(source.primaries[0]), user)
        for node in target.nodes:
            new = _password_hashes(target.link(node), user)
            if new is not None and (old is None or not old <= new):
                raise NodeError(f"The Sentinels log in as the user '{user}', which {node.address} might reject. Give this "
                                f"user the same passwords there as on {source.primaries[0].address}")


class SentinelGroup:
    """One Sentinel and all of its peers, which must be up."""

    def __init__(self, first: Sentinel) -> None:
        self.name = first.name
        self.members = [first, *(Sentinel(Link(Address(row["ip"], int(row["port"])), first.link.access), self.name)
                                 for row in first.peers())]
        for member in self.members:
            try:
                member.check()
                # These arguments have no effect. They test the permissions that the switchover needs.
                member.link.ask_in_turn([("PUBLISH", HELLO_CHANNEL, ""), ("SENTINEL", "RESET", "")])
            except NodeError as error:
                raise NodeError(f"{error}. The migration must reconfigure every Sentinel. If one is gone permanently, send "
                                f"SENTINEL RESET {self.name} to the others") from None
        self._resolves_names = all(
            member.link.ask_each([("SENTINEL", "CONFIG", "GET", "resolve-hostnames")])[0] == [b"resolve-hostnames", b"yes"]
            for member in self.members)

    def find_redis(self, shard: ShardSide) -> Address:
        """Returns the group's Redis primary. Once the Sentinels name Tarn, that is the server that replicates from Tarn."""
        for address in (member.named() for member in self.members):
            if not shard.has_address(address):
                return address
        found = shard.external_replicas()
        if len(found) != 1:
            raise NodeError(f"The Sentinels already direct clients to the {shard.title}. Specify the redis-server with "
                            "--redis HOST:PORT")
        try:
            ip_address(found[0])
        except NodeError as error:
            raise NodeError(f"{error}. The redis-server replicates from that address, but may listen on another one. "
                            "Specify it with --redis HOST:PORT") from None
        return found[0]

    def check_primary(self, redis: ServerSide) -> None:
        """Raises NodeError unless all Sentinels name the server, and none has begun to replace it."""
        for member in self.members:
            row = member.primary()
            is_named = row["runid"] == redis.primary.id or (row["ip"], int(row["port"])) == redis.address
            if not is_named or {"s_down", "o_down", "failover_in_progress"} & set(row["flags"].split(",")):
                raise NodeError(f"The Sentinel {member.link.address} does not report {redis.address} as a healthy primary, "
                                "possibly because of a failover. Try again when the group is healthy")

    def usable(self, address: Address) -> Address:
        """Returns the address in a form that the Sentinels accept. By default, they reject host names."""
        for member in self.members:
            if is_local(address) and not is_local(member.link.address):
                raise NodeError(f"The Sentinel {member.link.address} cannot reach the loopback address {address}: use "
                                "that server's network address")
        return address if self._resolves_names else Address(ip_address(address), address.port)

    def standalone_addresses(self, shard: ShardSide) -> Dict[str, Address]:
        """Returns an address for each node ID, the primary's first. Refuses nodes that cannot work with Sentinels."""
        found = {}
        for node in [shard.primary, *(node for node in shard.nodes if node.primary_id == shard.primary.id)]:
            address = shard.standalone_address(node)
            if address is None:
                raise NodeError(f"The Sentinels need a standalone port to direct clients to: restart {node.address} with "
                                + STANDALONE[bool(shard.cluster.access.tls)])
            found[node.id] = self.usable(address)
        return found

    def redirect(self, address: Address) -> None:
        """Makes all Sentinels name the address. A Sentinel that fails does not delay the others."""
        def announce(member: Sentinel) -> None:
            epoch = int(member.primary()["config-epoch"]) + EPOCH_STEP
            member.link.ask("PUBLISH", HELLO_CHANNEL, f"{SENDER},{epoch},{self.name},{address.host},{address.port},{epoch}")
            named = member.named()
            if named != address and (named.port != address.port or named.host not in aliases(address.host)):
                raise NodeError(f"The Sentinel {member.link.address} reports {named} as the primary instead of {address}")
        with ThreadPoolExecutor(len(self.members)) as threads:
            futures = [threads.submit(announce, member) for member in self.members]
        for future in futures:
            future.result()

    def forget_old_servers(self) -> None:
        """Resets the Sentinels one at a time, because some clients ignore a Sentinel that knows no peers."""
        for member in self.members:
            self._reset(member)

    def _reset(self, member: Sentinel) -> None:
        """Resets one Sentinel, and gives it time to find its peers again."""
        member.link.ask("SENTINEL", "RESET", re.sub(r"[*?[\\]", r"\\\g<0>", self.name))
        until = time.monotonic() + REDISCOVERY_SECONDS_MAX
        wait_for(lambda: len(member.peers()) >= len(self.members) - 1 or time.monotonic() > until, lambda: None)
