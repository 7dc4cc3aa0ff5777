"""Puts Tarn in the place of a primary that Sentinels watch. The Sentinels promote Tarn, so their clients follow.

Tarn copies the primary as a replica that must not be promoted. Shortly before the pause it gets the best priority. In
the pause the primary stops taking writes, as in server_move.py, and SENTINEL FAILOVER then chooses Tarn. The Sentinels
make the other replicas follow Tarn.
"""

from __future__ import annotations

import time
from typing import Any, Callable, Dict, List, Optional

from ..connection.link import Address, Link, NodeError, RefusedError
from ..model.node import count_text, parse_info
from .server import POLL_SECONDS, ROLE_SECONDS_MAX, Server, can_follow, stored_password_lines
from .server_move import NotPromoted, ServerMove

NEVER = "0"                     # values of replica-priority
FIRST = "1"
NOTICE_SECONDS_MAX = 60.0       # a Sentinel reads INFO of each server every 10 s

Record = Dict[str, str]


def _record(fields: List[Any]) -> Record:
    """The fields that a Sentinel tells of one server."""
    texts = [bytes(field).decode(errors="replace") for field in fields]
    return dict(zip(texts[::2], texts[1::2]))


class Sentinel:
    """One Sentinel, and the name of the group that it watches."""

    def __init__(self, link: Link, name: str) -> None:
        self.link, self.name = link, name

    def check(self) -> None:
        """Refuses a server that is no Sentinel of Redis, and a name that the Sentinel does not know."""
        info = parse_info(self.link.text("INFO", "server"))
        if "sentinel" not in (info.get("redis_mode"), info.get("server_mode")) or "tarn_version" in info:
            raise NodeError(f"{self.link.address} is not a redis-sentinel: with --sentinel, HOST PORT must be the "
                            "address of a Sentinel")
        names = [_record(fields)["name"] for fields in self.link.ask("SENTINEL", "MASTERS")]
        if self.name not in names:
            raise NodeError(f"{self.link.address} does not monitor a group named '{self.name}'. It monitors: "
                            + (", ".join(names) or "none"))

    def primary(self) -> Record:
        """What the Sentinel knows of the group's primary."""
        return _record(self.link.ask("SENTINEL", "MASTER", self.name))

    def named(self) -> Address:
        """Where the Sentinel sends clients now."""
        host, port = self.link.ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", self.name)
        return Address(host.decode(), int(port))

    def replicas(self) -> List[Record]:
        """What the Sentinel knows of each replica."""
        return [_record(fields) for fields in self.link.ask("SENTINEL", "REPLICAS", self.name)]

    def peers(self) -> List[Record]:
        """The other Sentinels of the group. Port 0 marks an entry without a valid address."""
        rows = (_record(fields) for fields in self.link.ask("SENTINEL", "SENTINELS", self.name))
        return [row for row in rows if row["port"] != "0"]


class SentinelMove(ServerMove):
    """One move of a group. The source is the group's primary."""

    def __init__(self, sentinel: Sentinel, source: Server, target: Server, ends_source: bool,
                 say: Callable[[str], None], sample: Optional[int]) -> None:
        super().__init__(source, target, ends_source, say, sample)
        self.sentinel = sentinel
        self._target_id = target.info()["run_id"]
        self._priority = target.option("replica-priority")
        self._place = target.address        # of the target, as the Sentinel has it

    # ---- before anything changes ----

    def _check_watchers(self) -> None:
        """Refuses a group in which the Sentinel would not choose the target, or could not log in to it."""
        flags = self.sentinel.primary()["flags"]
        if flags != "master":
            raise NodeError(f"The Sentinel flags {self.source.address} as {flags}: try again when the group is healthy")
        for row in self.sentinel.replicas():
            if row["slave-priority"] == FIRST and row["runid"] != self._target_id:
                raise NodeError(f"The Sentinel could promote {row['name']} instead of Tarn: raise that replica's "
                                f"replica-priority above {FIRST}")
        if bool(self.source.access.tls) != bool(self.target.access.tls):
            raise NodeError("Sentinel uses one TLS setting for all servers in a group: enable TLS on both servers or "
                            "on neither")

    def plan_text(self) -> str:
        """What the move will do, with the Sentinels' part."""
        others = [row for row in self.sentinel.replicas() if row["runid"] != self._target_id]
        text = super().plan_text() + f"\nThe Sentinels of '{self.sentinel.name}' then direct their clients to Tarn."
        if others and can_follow(self.source.info()):
            text += f" They reconfigure {count_text(len(others), 'other replica')} to replicate from Tarn."
        elif others:
            text += ("\nReplicas older than Redis 7.0 cannot replicate from Tarn. Shut them down afterwards, or a "
                     "Sentinel may promote one with stale data: " + ", ".join(row["name"] for row in others))
        return "\n".join([text, *stored_password_lines(self.target.address, self.source.address, self.source.access)])

    def _orphans_text(self, source: Dict[str, str]) -> str:
        """No replica is left without a primary: the Sentinels see to them."""
        return ""

    # ---- the move ----

    def _copy(self) -> None:
        """Copies the source, and waits until the Sentinel has the target as its first choice."""
        self._set_priority(NEVER)
        super()._copy()
        self._set_priority(FIRST)
        self.say("Waiting for the Sentinel to discover the new replica.")
        until = time.monotonic() + NOTICE_SECONDS_MAX
        while not self._is_first_choice():
            if time.monotonic() > until:
                raise NodeError(f"The Sentinel cannot connect to {self.target.address}. Tarn must accept the "
                                "credentials that the Sentinels use for this group (auth-user, auth-pass)")
            time.sleep(POLL_SECONDS * 10)

    def _is_first_choice(self) -> bool:
        """Whether the Sentinel reaches the target, and knows its priority. Notes the target's address there."""
        for row in self.sentinel.replicas():
            if (row["runid"], row["flags"], row["slave-priority"]) == (self._target_id, "slave", FIRST):
                self._place = Address(row["ip"], int(row["port"]))
                return True
        return False

    def _promote(self) -> None:
        """Has the Sentinel promote the target, and waits until the Sentinel names it. The target keeps the group's
        login, because a later failover makes it a replica again."""
        try:
            self.sentinel.link.ask("SENTINEL", "FAILOVER", self.sentinel.name)
        except RefusedError as error:
            raise NotPromoted(str(error)) from None
        until = time.monotonic() + ROLE_SECONDS_MAX
        while self.sentinel.named() != self._place:
            if time.monotonic() > until:
                raise NodeError(f"The Sentinel reports {self.sentinel.named()} as the primary instead of {self._place}")
            time.sleep(POLL_SECONDS)
        self.target.link.close()        # The Sentinel has closed the clients of the server that it has promoted.
        self._set_priority(self._priority)

    def _give_up(self) -> None:
        """Leaves the target a replica that is never promoted. The Sentinels would make a primary follow again."""
        self._set_priority(NEVER)
        self.say(f"{self.target.address} stays in the Sentinel group with replica-priority {NEVER}. To remove it, shut "
                 f"it down and send SENTINEL RESET {self.sentinel.name} to each Sentinel.")

    def _retire(self, place: Address) -> None:
        """Also closes the source's clients, as a Sentinel does: some ask again only then."""
        try:
            self.source.link.ask_each([("CLIENT", "KILL", "TYPE", kind) for kind in ("normal", "pubsub")])
        except NodeError as error:
            self.say(f"Could not disconnect the clients of the old primary: {error}")
        super()._retire(self._place)

    def _advice(self, place: Address) -> str:
        """The clients need no change."""
        return f"The Sentinels now direct clients to {place}."

    def _set_priority(self, priority: str) -> None:
        """Sets the target's rank in the Sentinels' choice."""
        self.target.link.ask("CONFIG", "SET", "replica-priority", priority)
