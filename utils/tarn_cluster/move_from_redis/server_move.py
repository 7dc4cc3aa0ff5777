"""Puts one server in the place of another: it copies it as a replica, verifies the copy, and takes over in a pause.

No write is lost, whatever fails. During the pause the source is made a replica before the target becomes a
primary. So writes that the pause held are refused by the source, and no two servers take writes.
"""

from __future__ import annotations

import signal
import time
from functools import cached_property
from typing import Callable, Dict, Optional, Tuple

from ..connection.link import LOCAL_HOST, Address, NodeError
from ..model.effort import size_text, time_text
from ..model.node import count_text, parse_info
from .cluster_fit import OverMemory, check_libraries, check_memory, is_same_cache
from .comparison import SAMPLE_KEYS, Comparison
from .copier import TryAgain
from .index_copy import IndexCopy
from .server import (POLL_SECONDS, REPLAY_OPTIONS, Server, can_follow, check_same_options, is_local, keys_of, program_of,
                     replicas_of, stored_password_lines)
from .server_side import LoneServer
from .side import Tick, wait_for
from .skipping import Skipping
from .visible_settings import settings_lines

PAUSE_SECONDS = 10.0            # how long writes wait if this program dies
CATCH_UP_SECONDS = 4.0          # of a pause, for the last writes to arrive
COMPARING_SECONDS = 0.1         # of a pause, for the keys that change all the time
PAUSES_MAX = 5
NEAR_BYTES = 1 << 20            # so close behind, the target catches up within a pause
TELL_SECONDS = 5.0
LINK_SECONDS_MAX = 60.0         # without a link and without a sync, the copy has failed
END_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
NOWHERE = (LOCAL_HOST, 0)       # a replica of this address is read-only and copies nobody


class HalfDone(NodeError):
    """The source is no primary any more, and the target is none yet, or does not tell."""


class NotPromoted(NodeError):
    """The target is certain to be a replica still, so the source may take writes again."""


class ServerMove:
    """One move, of which each step is told."""

    def __init__(self, source: Server, target: Server, ends_source: bool, say: Callable[[str], None],
                 sample: Optional[int] = SAMPLE_KEYS) -> None:
        self.source, self.target = source, target
        self.ends_source = ends_source
        self.say = say
        self.skipping = Skipping()
        self.indexes = IndexCopy(source.link, [target.link], say)
        self._sample = sample
        self._rejected_before = 0       # replicated commands that failed on the target before this run
        self._eviction_text = ""

    @cached_property
    def _sides(self) -> Tuple[LoneServer, LoneServer]:
        """The source and the target, for the checks that all migrations share."""
        return LoneServer(self.source), LoneServer(self.target)

    @cached_property
    def _comparison(self) -> Comparison:
        """Compares the target with the source."""
        return Comparison(*self._sides, self._catch_up, self._sample, self.skipping)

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
            check_same_options(self.source, self.target, REPLAY_OPTIONS)
        if is_local(self.source.address) and not is_local(self.target.address):
            raise NodeError(f"{self.target.address} cannot reach the other server at the loopback address "
                            f"{self.source.address}: specify its network address")
        if "tarn_version" in source and not can_follow(target):
            raise NodeError(f"{self.target.address} is too old: migrating from Tarn requires redis-server 7.0 or later")
        self.skipping.check(*self._sides)
        self.indexes.read(self.skipping.is_wanted)
        check_libraries(*self._sides)

    def _check_watchers(self) -> None:
        """Refuses a source that a Sentinel watches."""
        if b"name=sentinel-" in self.source.link.ask("CLIENT", "LIST"):
            raise NodeError(f"Sentinel monitors {self.source.address} and would revert the switchover: specify a "
                            "Sentinel's address with --sentinel NAME, or first send SENTINEL REMOVE NAME to each "
                            "Sentinel")

    def plan_text(self) -> str:
        """Describes what the migration will do."""
        source, target = self.source.info(), self.target.info()
        size = sum(int(source.get(name, 0)) for name in ("used_memory", "tarn_cold_bytes", "tarn_compression_saved_bytes"))
        text = (f"{program_of(target)} at {self.target.address} will replace {program_of(source)} at "
                f"{self.source.address}:\n  It copies {count_text(keys_of(source), 'key')} ({size_text(size)}) and verifies "
                f"{'them' if self._sample is None or keys_of(source) <= self._sample else 'a sample (see --sample)'}. "
                "Clients are served during the copy.\n  Writes are paused briefly while it becomes the primary.\n  "
                f"Then {self.source.address} {self._end_of(source)}.")
        if not self.ends_source and self._can_follow(source):
            text = "\n".join([text, *stored_password_lines(self.source.address, self.target.address, self.target.access)])
        text = "\n".join([text, *settings_lines(*self._sides), *self.skipping.plan_lines(), *self.indexes.plan_lines()])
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
        """Says what becomes of the source."""
        if self.ends_source:
            return "is shut down"
        return ("becomes a replica of the new server" if self._can_follow(source) else
                "rejects writes and keeps its data as of the switchover")

    def _can_follow(self, source: Dict[str, str]) -> bool:
        """Whether the source can replicate from the target, which needs a TCP port for that."""
        return can_follow(source) and bool(self.target.address.port)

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
        """Ends the target's replication and restores its login, after a failure that has not changed the source."""
        self.target.lead(abandons_sync=True)
        self.target.restore_login()

    def _promote(self) -> None:
        """Makes the target the primary, and restores its login. The source takes no writes at that time."""
        self.target.lead()
        self.target.restore_login()

    def _advice(self, place: Address) -> str:
        """The last sentence of a move that has succeeded."""
        return f"Clients must use {place} now."

    def _copy(self) -> None:
        """Makes the target a replica, waits until it is nearly current, and verifies its data."""
        self._note_rejected()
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
            if info.get("master_link_error"):       # Only a request that names the section gets the name of a refused key.
                problem = parse_info(self.target.link.text("INFO", "replication")).get("master_link_error") or problem
            if now - linked > LINK_SECONDS_MAX:
                raise NodeError(f"{self.target.address} cannot replicate from {self.source.address}: "
                                + (problem or "see its server log for the cause"))
            if now - told > TELL_SECONDS:
                told = now
                self.say(f"  {_progress(info) if is_busy else f'no link to {self.source.address} yet'}"
                         + (f": {problem}" if problem and not is_busy else ""))
            time.sleep(POLL_SECONDS * 10)
        self.say(f"Copied in {time_text(time.monotonic() - started)}.")
        self._verify()

    def _count_rejected(self) -> int:
        """Returns how many replicated commands have failed on the target. Redis still acknowledges them."""
        return int(self.target.info().get("unexpected_error_replies", 0))

    def _note_rejected(self) -> None:
        """Forces a full sync if the target's present copy may lack a write."""
        self._rejected_before = self._count_rejected()
        if self._rejected_before:
            self.target.lead()

    def _verify(self) -> None:
        """Compares keys and functions while clients are served. Only --sample makes access to keys mandatory."""
        told = linked = time.monotonic()

        def tick() -> None:
            nonlocal told, linked
            now = time.monotonic()
            if self._row(self.source.info()).get("state") == "online" and self.target.info()["role"] != "master":
                linked = now
            if now - linked > LINK_SECONDS_MAX:
                raise NodeError(f"{self.target.address} has stopped replicating from {self.source.address}: see its "
                                "server log for the cause")
            if now - told > TELL_SECONDS:
                told = now
                self.say(f"  {count_text(self._comparison.count, 'key')} compared")
        self._check_target()
        self._comparison.compare_serving(tick, needs_keys=self._sample != SAMPLE_KEYS)
        for side in self._sides:
            side.close_wires()

    def _check_target(self) -> None:
        """Refuses a target that has skipped a write, or that exceeds its memory limit, which is normal only for a cache."""
        if self._count_rejected() > self._rejected_before:
            raise NodeError(f"{self.target.address} rejected a replicated command, so its copy is incomplete. Its server "
                            "log names the command. Stop using that command, or upgrade the server")
        try:
            check_memory(self._sides[1])
        except OverMemory:
            if not is_same_cache(*(side.nodes[0] for side in self._sides)):
                raise
            self._eviction_text = f"\nWarning: {self.target.address} has reached its maxmemory, and will evict keys."

    def _catch_up(self, tick: Tick) -> None:
        """Returns when the target has all writes that the source had at the call."""
        offset = int(self.source.info()["master_repl_offset"])
        wait_for(lambda: not self._missing_bytes() or int(self._row(self.source.info()).get("offset", -1)) >= offset, tick)

    def _is_saved(self, info: Dict[str, str]) -> bool:
        """Whether the target has its copy on disk, if it keeps a log: as a primary it would let writes wait for that."""
        if info["aof_enabled"] == "1" and info["aof_last_bgrewrite_status"] != "ok":
            raise NodeError(f"{self.target.address} cannot save the copied data to disk: see its server log for the cause")
        return info["aof_rewrite_in_progress"] == "0"

    def _take_over(self) -> Address:
        """Pauses writes, completes the comparison, and changes the roles. Returns where the source reaches the target."""
        problem = ""
        for _ in range(PAUSES_MAX):
            if problem:
                self.say(f"  {problem}. Writes have resumed, and the switchover will be retried.")
                time.sleep(CATCH_UP_SECONDS)
            self.indexes.read(self.skipping.is_wanted)
            began = time.monotonic()
            self.source.link.ask("CLIENT", "PAUSE", int(PAUSE_SECONDS * 1000), "WRITE")
            try:
                while self._missing_bytes():
                    if time.monotonic() - began > CATCH_UP_SECONDS:
                        raise TryAgain(f"{self.target.address} cannot keep up with the write rate")
                    time.sleep(POLL_SECONDS)
                self._check_target()
                self._comparison.compare_paused(COMPARING_SECONDS, lambda: None)
                return self._change_roles(began)
            except TryAgain as reason:
                problem = str(reason)
            finally:
                self.source.link.ask("CLIENT", "UNPAUSE")
        raise NodeError(f"{problem}: the switchover was canceled")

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
        self.say(self._comparison.result_text() + self._eviction_text)
        self.indexes.create()
        if not self.target.address.port:
            return self.target.address
        # A replica tells its port of the kind that its own link has.
        is_other_kind = bool(self.source.access.tls) != bool(self.target.access.tls)
        return Address(row["ip"], self.target.address.port if is_other_kind else int(row["port"]))

    def _retire(self, place: Address) -> None:
        """Ends the source, or has it follow the target."""
        self.skipping.disable()
        self.target.keep_role()
        try:
            source = self.source.info()
            if self.ends_source:
                self._shut_down()
            elif self._can_follow(source):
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


def _progress(info: Dict[str, str]) -> str:
    if info["master_link_status"] == "up":
        return "saving the copied data to disk"
    done, total = (int(info.get(f"master_sync_{name}_bytes", "0")) for name in ("read", "total"))
    if not done:
        return "waiting for the source to create its snapshot, or for the target to load it"
    return f"{size_text(done)} of {size_text(total)}" if total > done else size_text(done)
