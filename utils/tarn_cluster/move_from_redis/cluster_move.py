"""Puts one cluster in the place of another while clients write. fence.py explains the stages.

    step                                        source    target
    1. copy and compare                         OPEN      COPYING
    2. pause, catch up, compare the rest        OPEN
    3. fence the source                         CLOSED    READY
    4. confirm that no write is missing
    5. commit                                   MOVED
    6. open the target, end the pause                     OPEN

No acknowledged write is lost: step 4 comes after the fence, and includes the target's replicas. The pause only spares
clients errors, so nothing depends on its length. The move is committed once one node is MOVED. A failure before that
opens the source again. After that, this run or a later one only finishes steps 5 and 6.
"""

from __future__ import annotations

import contextlib
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Callable, Iterator, List, NamedTuple, Optional

from ..connection.link import Link, NodeError
from ..model.effort import size_text, time_text
from ..model.fence import OPTIONS, Stage
from ..model.node import Node, count_text
from .cluster_fit import check_at_rest, check_databases, check_libraries, check_memory, check_no_fence_override
from .comparison import SAMPLE_KEYS, Comparison
from .copier import Copier, TryAgain
from .fence_override import close_target, store_fence
from .index_copy import IndexCopy
from .server import can_follow, program_of
from .server_move import END_SIGNALS, PAUSES_MAX, TELL_SECONDS
from .side import Side, Tick
from .skipping import Skipping
from .visible_settings import settings_lines

PAUSE_MS = 900
USABLE_PART = 0.8       # of a pause, for steps 2 to 4
COMPARING_PART = 0.15   # of a pause, for the keys that change all the time
CLOSED_PAUSES_MAX = 2   # steps 3 and 4 may keep the source closed for so many times the pause
WATCH_SECONDS = 1.0
REST_SECONDS = 1.0      # between two pauses
APPROACHES_MAX = 10
TARGET_STAGES = {Stage.COPYING, Stage.READY}


class Choices(NamedTuple):
    """The options of the command line."""

    ends_source: bool = False
    pause_ms: int = PAUSE_MS
    sample: Optional[int] = SAMPLE_KEYS     # None: all keys


@contextlib.contextmanager
def _uninterrupted() -> Iterator[None]:
    """Delays Ctrl-C and its like until the end of the block. A signal mask would not cover the other threads."""
    caught: List[int] = []
    handlers = [signal.signal(number, lambda got, _: caught.append(got)) for number in END_SIGNALS]
    try:
        yield
    finally:
        for number, handler in zip(END_SIGNALS, handlers):
            signal.signal(number, handler)
    if caught:
        raise KeyboardInterrupt


def _primary_links(side: Side) -> List[Link]:
    """Returns the links to the primaries. A target may get its slots only later."""
    return [side.link(node) for node in side.primaries or [shard[0] for shard in side.cluster.shards]]


class ClusterMove:
    """One run: check(), plan_text(), run()."""

    def __init__(self, copier: Copier, choices: Choices, say: Callable[[str], None]) -> None:
        self.source, self.target = copier.source, copier.target
        self.copier = copier
        self.choices = choices
        self.say = say
        self.skipping = Skipping()
        self.indexes = IndexCopy(_primary_links(self.source)[0], _primary_links(self.target), say)
        self._comparison = Comparison(self.source, self.target, copier.catch_up, choices.sample, self.skipping)
        self._is_committed = Stage.MOVED in self.source.stages

    # ---- before anything changes ----

    def check(self) -> None:
        """Refuses a move that could not end well, or that would replace newer data by older."""
        if self.source.stages & TARGET_STAGES:
            raise NodeError(f"The {self.source.title} is the target of an unfinished migration. Run that "
                            "migration again first")
        if self._is_committed:
            is_unused = self.target.stages == {Stage.OPEN} and not any(node.keys for node in self.target.nodes)
            if is_unused or not self.target.stages <= {Stage.READY, Stage.OPEN}:
                raise NodeError(f"The {self.source.title} has already been migrated to another {self.target.noun}")
            self.indexes.read(may_skip=True)
            return
        if not self.source.primaries:
            raise NodeError(f"The {self.source.title} serves no slots")
        check_at_rest(self.source)
        check_at_rest(self.target)
        check_no_fence_override(self.source)
        check_databases(self.source, self.target)
        self.copier.check()
        check_libraries(self.source, self.target)
        self.skipping.check(self.source, self.target)
        self.indexes.read(self.skipping.is_wanted)

    def plan_text(self) -> str:
        """What the run will do."""
        if self._is_committed:
            return "\n".join([f"The {self.source.title} has already been migrated. This run copies NOTHING. It only "
                              f"completes the switchover: the old {self.source.noun} {self._end_text()}.",
                              *self.indexes.plan_lines()])
        old, new = (("" if side.cluster.is_single else "the cluster of ")
                    + f"{program_of(side.nodes[0].info)} at {side.address}" for side in (self.source, self.target))
        keys, doomed = (sum(node.keys for node in side.primaries) for side in (self.source, self.target))
        memory = size_text(sum(node.data_bytes() for node in self.source.primaries))
        sample = self.choices.sample
        is_whole = sample is None or all(node.keys <= sample for node in self.source.primaries)
        text = "\n  ".join([
            f"{new.replace('the ', 'The ', 1)} will replace {old}:", *self.copier.plan_lines(),
            f"The migration copies and verifies {count_text(keys, 'key')} ({memory}) while clients are still served.",
            *([] if is_whole else [f"Verification counts all keys and compares {sample:,} per shard: see --sample."]),
            f"Writes are paused for at most {self.choices.pause_ms} ms during the switchover.",
            f"Then the old {self.source.noun} {self._end_text()}."])
        text = "\n".join([text, *settings_lines(self.source, self.target), *self.skipping.plan_lines(),
                          *self.indexes.plan_lines()])
        return text + (f"\n{self._deletion_text(doomed)}" if doomed else "")

    def _deletion_text(self, keys: int) -> str:
        """Warns about the keys that the target has now."""
        return f"{count_text(keys, 'key')} in the new cluster will be DELETED."

    def _end_text(self) -> str:
        """What becomes of the source."""
        return "is shut down" if self.choices.ends_source else "rejects writes and keeps its data as of the switchover"

    # ---- the move ----

    def run(self) -> None:
        """Ends with the target taking the writes, or with the source still taking them."""
        try:
            if self._is_committed:
                self._commit()
                self.indexes.create()
                self._retire()
            else:
                self._copy()
                self._switch()
        except BaseException:
            with _uninterrupted():
                self._give_up()
            raise

    def _watching(self, progress: Callable[[], str]) -> Tick:
        """Returns a tick that ends the run if a cluster changes, and that tells the progress now and then."""
        watched = told = time.monotonic()

        def tick() -> None:
            nonlocal watched, told
            if time.monotonic() - watched > WATCH_SECONDS:
                self._check_clusters()
                watched = time.monotonic()
            if watched - told > TELL_SECONDS:
                told = watched
                self.say(f"  {progress()}")
        return tick

    def _check_clusters(self) -> None:
        """Raises NodeError if the move cannot end well any more."""
        self.source.check_unchanged()
        self.target.check_unchanged()
        check_databases(self.source, self.target)
        check_memory(self.target)

    def _copy(self) -> None:
        """Step 1. A killed run may have left the source closed."""
        began = time.monotonic()
        self.source.set_stage(Stage.OPEN)
        close_target(self.target)
        self.copier.copy(self._watching(self.copier.progress_text))
        self.say(f"Copied in {time_text(time.monotonic() - began)}.")
        self._check_clusters()
        self._comparison.compare_serving(self._watching(lambda: f"{count_text(self._comparison.count, 'key')} compared"))

    def _switch(self) -> None:
        """Steps 2 to 6, with several attempts."""
        for left in reversed(range(PAUSES_MAX)):
            self.indexes.read(self.skipping.is_wanted)
            self._approach()
            with _uninterrupted():
                try:
                    self._switch_in_pause()
                    self._retire()
                    return
                except TryAgain as reason:
                    if not left:
                        raise NodeError(str(reason)) from None
                    self._reopen_source()
                    self.target.set_stage(Stage.COPYING)
                    self.say(f"  {reason}. Writes have resumed, and the switchover will be retried.")
            time.sleep(REST_SECONDS)

    def _approach(self) -> None:
        """Catches up until little is left for the pause."""
        tick = self._watching(lambda: f"waiting for the new {self.target.noun} and its replicas to catch up")
        self._check_clusters()
        for _ in range(APPROACHES_MAX):
            began = time.monotonic()
            self.copier.catch_up(tick)
            self.target.wait_for_replicas(tick)
            if (time.monotonic() - began) * 1000 < self.choices.pause_ms / 10:
                return

    def _switch_in_pause(self) -> None:
        """One attempt."""
        began = time.monotonic()

        def tick() -> None:
            if (time.monotonic() - began) * 1000 > self.choices.pause_ms * USABLE_PART:
                raise TryAgain(f"The new {self.target.noun} did not catch up within --pause {self.choices.pause_ms} ms")
        self.copier.pause(self.choices.pause_ms, tick)
        self.copier.catch_up(tick)
        self._comparison.compare_paused(self.choices.pause_ms / 1000 * COMPARING_PART, tick)
        tick()
        self.target.set_stage(Stage.READY)
        with self._closed_source():
            self.copier.confirm(tick)
            self.target.wait_for_replicas(tick)
            self._check_clusters()
            tick()
            self.copier.end()
        self._commit()
        self.say(f"Writes were paused for {(time.monotonic() - began) * 1000:.0f} ms.")
        self.say(self._comparison.result_text())
        self.indexes.create()

    @contextlib.contextmanager
    def _closed_source(self) -> Iterator[None]:
        """Closes the source. If the block hangs at a silent node, a thread opens the source again for its clients.
        The block then ends with an exception, because the target may lack their writes."""
        has_ended = threading.Event()

        def open_if_late() -> bool:
            if has_ended.wait(self.choices.pause_ms / 1000 * CLOSED_PAUSES_MAX):
                return False
            self.source.open_aside()
            return True
        with ThreadPoolExecutor(1) as thread:
            watchdog = thread.submit(open_if_late)
            try:
                self.source.set_stage(Stage.CLOSED)
                yield
            finally:
                has_ended.set()
                was_opened = watchdog.result()
        if was_opened:
            raise NodeError(f"A node did not respond within --pause {self.choices.pause_ms} ms")

    def _commit(self) -> None:
        """Steps 5 and 6. A node of the source that fails now must not keep the target closed."""
        self._is_committed = True
        try:
            self.source.set_stage(Stage.MOVED)
        except NodeError:
            if Stage.MOVED not in self.source.stages:
                raise
        self._open_target()
        with contextlib.suppress(NodeError):
            self.source.ask_primaries("CLIENT", "UNPAUSE")

    def _open_target(self) -> None:
        """Lets clients write to the target."""
        self.target.set_stage(Stage.OPEN)

    def _reopen_source(self) -> None:
        """Lets the source's clients write again, at all nodes that answer."""
        try:
            self.source.set_stage(Stage.OPEN)
        finally:
            self.source.ask_primaries("CLIENT", "UNPAUSE")

    def _give_up(self) -> None:
        """Undoes an uncommitted move as far as the nodes answer, and tells where the clients belong."""
        if self._is_committed:
            self.say(f"The {self.target.title} now holds the current data. If one of its nodes rejects "
                     "writes, run this command again to complete the switchover.")
            return
        self.source.reconnect()
        self.target.reconnect()
        try:
            self._reopen_source()
        except NodeError:
            self.say("A node of the source is unreachable. It may reject writes until you run this command again.")
        for step in (self.copier.end, lambda: self.target.set_stage(Stage.COPYING)):
            with contextlib.suppress(NodeError):
                step()
        self.say(f"Clients must keep using {self._source_text()}. The target {self.target.noun} has an incomplete copy "
                 "and rejects writes. Run this command again to start over.")

    def _source_text(self) -> str:
        """Names what clients use before the switchover."""
        return f"the source {self.source.noun} ({self.source.address})"

    # ---- afterwards ----

    def _retire(self) -> None:
        """Stores the stages, and sends the source's clients away."""
        self._store_target()
        self._store_source()
        self.source.each(self.source.nodes, self._dismiss)
        self.say(f"The old {self.source.noun} {self._end_text()}. Clients must use "
                 f"{', '.join(str(node.address) for node in self.target.primaries)} now.")

    def _store_target(self) -> None:
        """Saves the target's stage in its configuration files."""
        self.skipping.disable()
        store_options(self.target)

    def _store_source(self) -> None:
        """Saves the source's fence in its configuration files, or else as an override. Warns if neither works."""
        forgetful = store_options(self.source)
        if forgetful and store_fence(self.source):
            self.say("The write block is stored as a cluster override, so it survives restarts. Migrating to this cluster "
                     f"again removes it. To remove it manually: {self.source.cluster.suggest('config', 'reset', *OPTIONS)}")
        elif forgetful:
            self.say("These nodes cannot rewrite their config files, so after a restart they would accept writes "
                     f"again, on stale data: {', '.join(forgetful)}. Stop them and disable automatic restarts, or "
                     f"copy their current values of {' and '.join(OPTIONS)} (see CONFIG GET) into their configuration.")

    def _dismiss(self, node: Node) -> None:
        """Shuts a node down, or closes its clients: blocked ones and subscribers would wait there for ever."""
        link = self.source.link(node)
        with contextlib.suppress(NodeError):        # SHUTDOWN closes the connection.
            link.ask_each([("CLIENT", "KILL", "TYPE", kind) for kind in ("normal", "pubsub")])
            if self.choices.ends_source:
                words = ["SHUTDOWN", "NOW"] if can_follow(node.info) else ["SHUTDOWN"]
                self.say(f"cannot shut down {node.address}: {link.ask_each([words])[0]}")


def store_options(side: Side) -> List[str]:
    """Has all nodes rewrite their configuration files. Returns the addresses of the nodes that cannot."""
    kept = side.each(side.nodes, lambda node: side.server(node).keep_role())
    return [str(node.address) for node, is_kept in zip(side.nodes, kept) if not is_kept]
