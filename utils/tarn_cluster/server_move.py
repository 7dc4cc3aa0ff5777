"""Puts one server in the place of another: it copies it as a replica, and takes over in a short pause.

No write is lost, whatever fails. During the pause the source is made a replica before the target becomes a
primary. So writes that the pause held are refused by the source, and no two servers take writes.
"""

from __future__ import annotations

import signal
import time
from dataclasses import dataclass
from typing import Callable, Dict, List, Sequence

from .effort import size_text, time_text
from .link import LOCAL_HOST, Access, Address, Link, NodeError
from .node import count_text, database_keys, info_lines, parse_info
from .source_types import check_types
from .suggestion import suggest

PAUSE_SECONDS = 10.0            # how long writes wait if this program dies
CATCH_UP_SECONDS = 4.0          # of a pause, for the last writes to arrive
PAUSES_MAX = 5
NEAR_BYTES = 1 << 20            # so close behind, the target catches up within a pause
POLL_SECONDS = 0.02
TELL_SECONDS = 5.0
LINK_SECONDS_MAX = 60.0         # without a link and without a sync, the copy has failed
ROLE_SECONDS_MAX = 30.0
END_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
NOWHERE = (LOCAL_HOST, 0)       # a replica of this address is read-only and copies nobody
# A primary replicates BF.ADD as it came, so a replica creates the filter with its own defaults.
FILTER_OPTIONS = ("bf-error-rate", "bf-initial-size", "bf-expansion-factor")


class HalfDone(NodeError):
    """The source is no primary any more, and the target is none yet, or does not tell."""


class NotPromoted(NodeError):
    """The target is certain to be a replica still, so the source may take writes again."""


@dataclass
class Server:
    """One of the two."""

    link: Link
    access: Access

    @property
    def address(self) -> Address:
        """Where clients reach it."""
        return self.link.address

    def info(self) -> Dict[str, str]:
        """INFO as it is now."""
        return parse_info(self.link.text("INFO"))

    def option(self, name: str) -> str:
        """The value of an option; nothing if the server does not tell, as without the command CONFIG."""
        answer = self.link.ask_each([("CONFIG", "GET", name)])[0]
        return bytes(answer[1]).decode(errors="replace") if isinstance(answer, list) and answer else ""

    def follow(self, host: str, port: int) -> None:
        """Makes it a replica."""
        self.link.ask("REPLICAOF", host, port)

    def lead(self) -> None:
        """Makes it a primary, and waits until it is one."""
        self.link.ask("REPLICAOF", "NO", "ONE")
        until = time.monotonic() + ROLE_SECONDS_MAX
        while self.info()["role"] != "master":
            if time.monotonic() > until:
                raise NodeError(f"timed out waiting for {self.address} to become a primary")
            time.sleep(POLL_SECONDS)

    def let_in(self, other: Server) -> None:
        """Gives it the password of the server that it is to copy, or takes away one that this server would refuse.
        It speaks TLS to that server if we do."""
        if (self.option("tls-replication") == "yes") != bool(other.access.tls):
            self.link.ask("CONFIG", "SET", "tls-replication", "yes" if other.access.tls else "no")
        for option, value in (("masteruser", other.access.user), ("masterauth", other.access.password)):
            if self.option(option) != value:
                self.link.ask("CONFIG", "SET", option, value)

    def keep_role(self) -> bool:
        """Writes its role to its configuration file, if it has one."""
        try:
            self.link.ask("CONFIG", "REWRITE")
            return True
        except NodeError:
            return False


def program_of(info: Dict[str, str]) -> str:
    """Its name and version."""
    names = {"tarn_version": "Tarn", "valkey_version": "valkey-server", "redis_version": "redis-server"}
    return next(f"{name} {info[field]}" for field, name in names.items() if field in info)


def keys_of(info: Dict[str, str]) -> int:
    """How many keys all databases have."""
    return sum(database_keys(info).values())


def replicas_of(info: Dict[str, str]) -> List[Dict[str, str]]:
    """The rows of a primary's replicas."""
    return info_lines(info, "slave")


def check_same_options(source: Server, target: Server, names: Sequence[str]) -> None:
    """Refuses numeric options with which the target would make other values of the source's commands."""
    values = ((name, source.option(name), target.option(name)) for name in names)
    words = [word for name, old, new in values if old and new and float(old) != float(new) for word in (name, old)]
    if words:
        raise NodeError(f"{target.address} must use the same settings as {source.address} to replicate from it: "
                        + suggest(target.address, target.access, "tarn-cluster", "config", "set", *words))


class ServerMove:
    """One move, of which each step is told."""

    def __init__(self, source: Server, target: Server, ends_source: bool, say: Callable[[str], None]) -> None:
        self.source, self.target = source, target
        self.ends_source = ends_source
        self.say = say

    # ---- before anything changes ----

    def check(self) -> None:
        """Refuses what could not end well."""
        source, target = self.source.info(), self.target.info()
        if source["run_id"] == target["run_id"]:
            raise NodeError(f"{self.source.address} and {self.target.address} are the same server")
        for server, info in ((self.source, source), (self.target, target)):
            if info.get("cluster_enabled") == "1":
                raise NodeError(f"{server.address} is a cluster node, but the other server is not. Redis Cluster "
                                "migrates only to and from a Tarn cluster: create one with tarn-cluster create")
        if source["role"] != "master":
            raise NodeError(f"{self.source.address} is a replica of {source['master_host']}:{source['master_port']}: "
                            "migrate that primary instead")
        self._check_watchers()
        if "tarn_version" not in source:
            check_same_options(self.source, self.target, FILTER_OPTIONS)
        if is_local(self.source.address) and not is_local(self.target.address):
            raise NodeError(f"{self.target.address} cannot reach the other server at the loopback address "
                            f"{self.source.address}: specify its network address")
        if "tarn_version" in source and "tarn_version" not in target and _major(target) < 7:
            raise NodeError(f"{self.target.address} is too old: migrating from Tarn requires redis-server 7.0 or later")
        check_types(self.source.link, self.target.link)

    def _check_watchers(self) -> None:
        """Refuses a source that a Sentinel watches."""
        if b"name=sentinel-" in self.source.link.ask("CLIENT", "LIST"):
            raise NodeError(f"Sentinel monitors {self.source.address} and would revert the switchover: specify a "
                            "Sentinel's address with --sentinel NAME, or first send SENTINEL REMOVE NAME to each "
                            "Sentinel")

    def plan_text(self) -> str:
        """What it will do."""
        source, target = self.source.info(), self.target.info()
        size = int(source["used_memory"]) + int(source.get("tarn_cold_bytes", 0))
        text = (f"{program_of(target)} at {self.target.address} will replace {program_of(source)} at "
                f"{self.source.address}:\n  It copies {count_text(keys_of(source), 'key')} ({size_text(size)}). "
                "Clients are served during the copy.\n  Writes are paused briefly while it becomes the primary.\n  "
                f"Then {self.source.address} {self._end_of(source)}.")
        if keys_of(target):
            text += f"\n{count_text(keys_of(target), 'key')} on {self.target.address} will be DELETED."
        return text + self._orphans_text(source)

    def _orphans_text(self, source: Dict[str, str]) -> str:
        """The plan's line about replicas that lose their primary, if there are any."""
        if not self.ends_source or not replicas_of(source):
            return ""
        return (f"\nReplicas of {self.source.address} will be without a primary: "
                + ", ".join(f"{row['ip']}:{row['port']}" for row in replicas_of(source)))

    def _end_of(self, source: Dict[str, str]) -> str:
        if self.ends_source:
            return "is shut down"
        return ("becomes a replica of the new server" if can_follow(source) else
                "rejects writes and keeps its data as of the switchover")

    # ---- the move ----

    def run(self) -> None:
        """Ends with clients of the source being refused writes, or with everything as it was."""
        try:
            self._copy()
            place = self._take_over()
        except HalfDone:
            raise
        except BaseException:
            self._give_up()
            raise
        self._retire(place)

    def _give_up(self) -> None:
        """Ends the target's copying, after a failure that has changed nothing at the source."""
        self.target.lead()

    def _promote(self) -> None:
        """Makes the target the primary. The source takes no writes at that time."""
        self.target.lead()

    def _advice(self, place: Address) -> str:
        """The last sentence of a move that has succeeded."""
        return f"Clients must use {place} now."

    def _copy(self) -> None:
        self.target.let_in(self.source)
        self.target.follow(*self.source.address)
        started = told = linked = time.monotonic()
        problem = ""
        was_ready = False
        while True:
            info, now = self.target.info(), time.monotonic()
            is_ready = (info["master_link_status"] == "up" and self._missing_bytes() <= NEAR_BYTES
                        and self._is_saved(info))
            if is_ready and was_ready:      # Tarn begins to save its copy a moment after the link is up.
                break
            was_ready = is_ready
            is_busy = "1" in (info["master_sync_in_progress"], info["loading"], info["aof_rewrite_in_progress"])
            linked = now if is_busy or info["master_link_status"] == "up" else linked
            problem = info.get("master_link_error", "") or problem
            if now - linked > LINK_SECONDS_MAX:
                raise NodeError(f"{self.target.address} cannot replicate from {self.source.address}: "
                                + (problem or "see its server log for the cause"))
            if now - told > TELL_SECONDS:
                told = now
                self.say(f"  {_progress(info) if is_busy else f'no link to {self.source.address} yet'}"
                         + (f": {problem}" if problem and not is_busy else ""))
            time.sleep(POLL_SECONDS * 10)
        self.say(f"Copied in {time_text(time.monotonic() - started)}.")

    def _is_saved(self, info: Dict[str, str]) -> bool:
        """Whether the target has its copy on disk, if it keeps a log: as a primary it would let writes wait for that."""
        if info["aof_enabled"] == "1" and info["aof_last_bgrewrite_status"] != "ok":
            raise NodeError(f"{self.target.address} cannot save the copied data to disk: see its server log for the cause")
        return info["aof_rewrite_in_progress"] == "0"

    def _take_over(self) -> Address:
        """Changes the roles. Answers where the source reaches the target."""
        for _ in range(PAUSES_MAX):
            began = time.monotonic()
            self.source.link.ask("CLIENT", "PAUSE", int(PAUSE_SECONDS * 1000), "WRITE")
            try:
                while self._missing_bytes() and time.monotonic() - began < CATCH_UP_SECONDS:
                    time.sleep(POLL_SECONDS)
                if not self._missing_bytes():
                    return self._change_roles(began)
            finally:
                self.source.link.ask("CLIENT", "UNPAUSE")
            self.say("  The new server did not catch up during the pause. Writes have resumed, and the switchover will "
                     "be retried.")
            time.sleep(CATCH_UP_SECONDS)
        raise NodeError(f"{self.target.address} cannot keep up with the write rate: the switchover was canceled")

    def _change_roles(self, began: float) -> Address:
        # Ended between the next steps, this program would leave nobody who takes writes. They take seconds at most.
        signal.pthread_sigmask(signal.SIG_BLOCK, END_SIGNALS)
        row = self._row(self.source.info())
        self.source.follow(*NOWHERE)
        if time.monotonic() - began > PAUSE_SECONDS:
            # The pause may have ended before: a write that the target lacks is possible.
            self.source.lead()
            raise NodeError(f"{self.source.address} responded too late: the switchover was canceled")
        try:
            self._promote()
        except NotPromoted as error:
            self.source.lead()
            raise NodeError(f"{error}: the switchover was canceled") from None
        except NodeError as error:
            raise HalfDone(f"{error}\n{self.source.address} no longer accepts writes. If ROLE on {self.target.address} "
                           "does not return master, shut that server down, then send REPLICAOF NO ONE to "
                           f"{self.source.address}") from None
        self.say(f"Writes were paused for {(time.monotonic() - began) * 1000:.0f} ms.")
        # A replica tells its port of the kind that its own link has.
        is_other_kind = bool(self.source.access.tls) != bool(self.target.access.tls)
        return Address(row["ip"], self.target.address.port if is_other_kind else int(row["port"]))

    def _retire(self, place: Address) -> None:
        """Ends the source, or has it follow the target."""
        self.target.keep_role()
        try:
            source = self.source.info()
            if self.ends_source:
                self._shut_down()
            elif can_follow(source):
                self.source.let_in(self.target)
                self.source.follow(*place)
            if not self.ends_source and not self.source.keep_role():
                self.say(f"{self.source.address} cannot save its new role to a config file, so after a restart it "
                         "would accept writes again, on stale data.")
            end = self._end_of(source)
        except NodeError as error:
            end = f"rejects writes, but is not replicating from the new server ({error})"
        self.say(f"{self.source.address} {end}. {self._advice(place)}")

    def _shut_down(self) -> None:
        try:
            refusal = self.source.link.ask_each([("SHUTDOWN",)])[0]
        except NodeError:
            return      # It closes the connection.
        self.say(f"cannot shut down {self.source.address}: {refusal}")

    # ---- how far it is ----

    def _missing_bytes(self) -> int:
        """How much of the source's writes the target does not have."""
        source = self.source.info()
        row = self._row(source)
        if row.get("state") != "online":
            return NEAR_BYTES + 1
        if "tarn_version" in source:
            return int(row["lag_bytes"])
        return max(int(source["master_repl_offset"]) - int(self.target.info()["slave_repl_offset"]), 0)

    def _row(self, source: Dict[str, str]) -> Dict[str, str]:
        """What the source says of the target as its replica; nothing if it is none at the moment."""
        port = self.target.option("tls-port") if self.source.access.tls else ""
        port = port if port not in ("", "0") else self.target.info()["tcp_port"]
        rows = [row for row in replicas_of(source) if row["port"] == port]
        named = [row for row in rows if row["ip"] == self.target.address.host]
        if len(rows) > 1 and len(named) != 1:
            raise NodeError(f"{self.source.address} has several replicas on port {port}: specify the new server by its "
                            "network address")
        return (named or rows or [{}])[0]


def is_local(address: Address) -> bool:
    """Whether only this machine reaches the address."""
    return address.host in (LOCAL_HOST, "::1", "localhost")


def can_follow(source: Dict[str, str]) -> bool:
    """Whether it could read data of Tarn."""
    return "tarn_version" in source or _major(source) >= 7


def _major(info: Dict[str, str]) -> int:
    return int(info["redis_version"].split(".")[0])


def _progress(info: Dict[str, str]) -> str:
    if info["master_link_status"] == "up":
        return "saving the copied data to disk"
    done, total = (int(info.get(f"master_sync_{name}_bytes", "0")) for name in ("read", "total"))
    if not done:
        return "waiting for the source to create its snapshot, or for the target to load it"
    return f"{size_text(done)} of {size_text(total)}" if total > done else size_text(done)
