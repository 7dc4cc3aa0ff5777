"""The slow way of a restore, which also serves clusters of Redis and files that only Redis reads.

A local server loads one file after the other, and MIGRATE
sends its keys to the owners of their slots. MIGRATE tells the time that a key has left, so a key would expire later
by as long as it was on its way. Keys with an expiry therefore go by DUMP and RESTORE, with the moment, unless
MIGRATE goes from Tarn to Tarn and tells the moment itself."""

from __future__ import annotations

import time
from concurrent.futures import Future, FIRST_COMPLETED, ThreadPoolExecutor, wait
from contextlib import closing
from typing import Collection, Dict, Iterable, List, Mapping, Optional, Sequence, Set, Tuple

from ...connection.link import Address, Link, NodeError, Refusal, Word
from ...connection.resp import encode
from ...model.database_set import is_sharded
from ...model.index_info import creation_of, read_indexes
from ...model.node import count_text, database_keys, parse_info
from ...model.search_indexes import Definition
from ...model.slots import ANCHOR, SLOTS, slot_of
from ..backup.backup import Shard
from .local_server import LocalServer
from .rdb_batches import Sample
from .restore import PATIENCE_SECONDS, RETRY_SECONDS, Restore, target_lead_seconds
from .restore_probe import Probe

LANES = 4                       # batches that are sent at once
LISTED_KEYS = 1000              # in one batch
MIGRATED_KEYS = 100             # in one command
AHEAD_SECONDS_MAX = 1           # of this machine's clock
EXPIRED_COUNTERS = ("expired_keys", "expired_subkeys", "expired_fields")     # in INFO; the last one is Valkey's
MIGRATE_TIMEOUT_MS = 60000
# One step of SCAN. Returns the cursor and the keys to probe. Small strings all have one format, so most are skipped.
PROBED_KEYS_SCRIPT = """
local step, keys = redis.call('SCAN', ARGV[1], 'COUNT', ARGV[2]), {}
for i, key in ipairs(step[2]) do
    if i == 1 or redis.call('TYPE', key).ok ~= 'string' or redis.call('STRLEN', key) > 1000000 then
        keys[#keys + 1] = key
    end
end
return {step[1], keys}"""


class ServerRestore(Restore):
    """The program is a server. Files are restored in turn."""

    _database = 0                   # that is being sent
    _key_bytes = 0.0                # of the file under way ...
    _carries_expiries = False       # ... and whether its keys with an expiry must do without MIGRATE

    def check(self, probes_target: bool) -> None:
        """Loads each file once. The local server may accept values that the target rejects, so these are probed."""
        for shard in self._shards:
            with self._load(shard) as server:
                while not server.is_ready():
                    pass
                if probes_target:
                    self._probe_file(server, shard)

    def _probe_file(self, server: LocalServer, shard: Shard) -> None:
        """Has the target decode the values of the loaded file, in the databases that the target has."""
        with closing(server.link()) as link:
            databases = database_keys(parse_info(link.text("INFO", "keyspace")))
        for database in (number for number in databases if not self._why_no_database(number)):
            with closing(Probe(self._cluster)) as probe, closing(server.link(PATIENCE_SECONDS, database)) as link:
                cursor = b""
                while cursor != b"0":
                    cursor, keys = link.ask("EVAL", PROBED_KEYS_SCRIPT, 0, cursor or b"0", MIGRATED_KEYS)
                    payloads = link.ask_each([("DUMP", key) for key in keys])
                    probe.check_values(shard.path, [Sample(key, payload) for key, payload in zip(keys, payloads)
                                                    if isinstance(payload, bytes)])

    def _load(self, shard: Shard) -> LocalServer:
        """Starts a local server that loads the file."""
        return LocalServer(self._program, shard.path, max(shard.used_databases, self._cluster.used_databases))

    def run(self) -> None:
        """Returns when all keys have been sent, or after `stop`."""
        for shard in self._shards:
            if self.stop.is_set():
                return
            with self._load(shard) as server:
                while not server.is_ready():
                    if self.stop.is_set():
                        return
                with closing(server.link()) as link:
                    self._send_functions(shard, link)
                    self._send_indexes(shard, link)
                    sizes = database_keys(parse_info(link.text("INFO", "keyspace")))
                self._key_bytes = shard.size_bytes / max(sum(sizes.values()), 1)
                for database in sorted(sizes):
                    self._database = database
                    self._restore_database(server, shard, sizes[database])
                self._report_early_expiration(server, shard)

    def _report_early_expiration(self, server: LocalServer, shard: Shard) -> None:
        """Adds a problem if the local server has expired data by a clock that is ahead of the target's. Redis before
        version 7 does not count the keys that expire during loading."""
        ahead_seconds = -target_lead_seconds(self._cluster)
        if ahead_seconds <= AHEAD_SECONDS_MAX:
            return
        with closing(server.link()) as link:
            info = parse_info(link.text("INFO"))
        if info.get("rdb_last_load_keys_expired") != "0" or any(info.get(name, "0") != "0" for name in EXPIRED_COUNTERS):
            self.problems.append(f"Warning: this machine's clock is {ahead_seconds:.1f} s ahead of the target's, so data in "
                                 f"{shard.path} may have expired early: synchronize the clocks, and restore again with "
                                 "--replace.")

    def _restore_database(self, server: LocalServer, shard: Shard, size: int) -> None:
        """Sends the loaded file's keys of the database under way, or notes why the cluster cannot take them."""
        slots = set(shard.slots or range(SLOTS))
        if not is_sharded(shard.sharded_databases, self._database):
            slots = set(range(SLOTS)) if ANCHOR in slots else set()
        slots = {slot for slot in slots if self._is_selected(self._database, slot)}
        if not slots or self.stop.is_set():
            return
        if refusal := self._why_no_database(self._database):
            self._note_left_out(shard, self._database, size, refusal)
            return
        with closing(server.link(database=self._database)) as link:
            self._carries_expiries = self._must_carry_expiries(link)
            try:
                self._send(server, link, slots)
            finally:
                # A key may be listed twice; those that were kept or left out are still here.
                self.restored += size - int(link.ask("DBSIZE"))

    def _must_carry_expiries(self, link: Link) -> bool:
        """Whether the database has keys that expire, and MIGRATE would not keep their moments. Tarn keeps them."""
        info = parse_info(link.text("INFO"))
        is_exact = self._is_tarn and not self._carries_all and "tarn_version" in info
        return not is_exact and ",expires=0," not in info.get(f"db{self._database}", "")

    @property
    def _carries_all(self) -> bool:
        """Whether MIGRATE cannot be used. The local server has no certificate, and may not select a whole
        database at the cluster's port."""
        return bool(self._access.tls) or self._is_whole(self._database)

    def _send_functions(self, shard: Shard, link: Link) -> None:
        """Sends the functions of the loaded file to all primaries, even those that the local server cannot run."""
        payload = link.ask_each([("FUNCTION", "DUMP")])[0]
        if isinstance(payload, bytes):
            self._restore_functions(shard, payload)

    def _send_indexes(self, shard: Shard, link: Link) -> None:
        """Creates the search indexes of the loaded file. Only Tarn loads the definitions that a backup has."""
        if "tarn_version" in link.text("INFO", "server"):
            for database, name, reply in read_indexes(link):
                self._restore_index(shard, Definition(database, name, encode(*creation_of(reply).words)))

    def _send(self, server: LocalServer, link: Link, slots: Set[int]) -> None:
        """Lists all keys, and has a few batches under way. Keys of other slots than the shard's are left out.
        Before and after an atomic move a node has such copies, and the owner's file has the true values."""
        cursor, jobs = b"", set()       # type: Tuple[bytes, Set[Future[None]]]
        with ThreadPoolExecutor(LANES) as lanes:
            try:
                while cursor != b"0" and not self.stop.is_set():
                    cursor, keys = link.ask("SCAN", cursor or b"0", "COUNT", LISTED_KEYS)
                    jobs.add(lanes.submit(self._send_batch, server, [key for key in keys if slot_of(key) in slots]))
                    if len(jobs) > LANES:
                        done, jobs = wait(jobs, return_when=FIRST_COMPLETED)
                        for job in done:
                            job.result()
                for job in jobs:
                    job.result()
            except BaseException:
                self.stop.set()
                raise

    def _send_batch(self, server: LocalServer, keys: List[bytes]) -> None:
        """Sends keys until none is left, but for those that the cluster has."""
        link = server.link(2 * MIGRATE_TIMEOUT_MS / 1000, self._database)
        deadline = time.monotonic() + PATIENCE_SECONDS
        while keys:
            left, failure = self._try(link, keys)
            self._count_done(len(keys) - len(left), self._key_bytes)
            has_progress = len(left) < len(keys)
            keys = left
            if has_progress:
                deadline = time.monotonic() + PATIENCE_SECONDS
            elif keys:
                if time.monotonic() > deadline or self.stop.is_set():
                    raise NodeError(f"the cluster did not accept {count_text(len(keys), 'key')}: {failure}")
                time.sleep(RETRY_SECONDS)
                self._look_again()
        link.close()

    def _try(self, link: Link, keys: Sequence[bytes]) -> Tuple[List[bytes], str]:
        """Sends keys. Answers those that are still to be sent, and a reason."""
        expiries = _expiries(link, keys) if self._carries_expiries else {}
        # MIGRATE cannot connect to a Unix socket.
        carries_all = self._carries_all or not self._owner_of(self._database, 0).port
        migrated = self._parts(key for key in keys if not carries_all and key not in expiries)
        carried = self._parts(key for key in keys if carries_all or key in expiries)
        answers = [*link.ask_each([self._migrate(*part) for part in migrated]),
                   *(self._carry(link, *part, expiries) for part in carried)]
        left: List[bytes] = []
        failure = ""
        for (address, part), answer in zip([*migrated, *carried], answers):
            if not isinstance(answer, Refusal):
                continue
            # Some of them may have arrived.
            there = _existing(link, part)
            if "BUSYKEY" in str(answer):
                owner = self._link(address, self._database)
                busy = _existing(owner, there)
                owner.close()
                with self._lock:
                    self.kept |= {(self._database, key) for key in busy}
                    self.kept_count = len(self.kept)
                there -= busy
            if there:
                failure = str(answer)
                left += there
        return left, failure

    def _parts(self, keys: Iterable[bytes]) -> List[Tuple[Address, List[bytes]]]:
        """The keys by their owners, as many together as one command takes."""
        groups: Dict[Address, List[bytes]] = {}
        for key in keys:
            groups.setdefault(self._owner_of(self._database, slot_of(key)), []).append(key)
        return [(address, group[first:first + MIGRATED_KEYS]) for address, group in groups.items()
                for first in range(0, len(group), MIGRATED_KEYS)]

    def _migrate(self, address: Address, keys: Sequence[bytes]) -> List[Word]:
        words: List[Word] = ["MIGRATE", address.host, address.port, "", self._database, MIGRATE_TIMEOUT_MS]
        if self._wishes.replaces:
            words.append("REPLACE")
        if self._access.password:
            words += ["AUTH2", self._access.user or "default", self._access.password]
        return [*words, "KEYS", *keys]

    def _carry(self, link: Link, address: Address, keys: Sequence[bytes],
               expiries: Mapping[bytes, int]) -> Optional[Refusal]:
        """Does what MIGRATE would, with exact expiries."""
        found = [(key, expiries.get(key, 0), payload, "ABSTTL")
                 for key, payload in zip(keys, link.ask_each([("DUMP", key) for key in keys])) if payload is not None]
        owner = self._link(address, self._database)
        try:
            answers = owner.ask_each([("RESTORE", *words, *["REPLACE"] * self._wishes.replaces) for words in found])
        except NodeError as error:
            return Refusal(str(error))
        finally:
            owner.close()
        arrived = [words[0] for words, answer in zip(found, answers) if not isinstance(answer, Refusal)]
        if arrived:
            link.ask("DEL", *arrived)
        return next((answer for answer in answers if isinstance(answer, Refusal)), None)


def _expiries(link: Link, keys: Sequence[bytes]) -> Dict[bytes, int]:
    """The moments at which keys expire, in ms since 1970. A server before Redis 7 tells only the time left."""
    moments = link.ask_each([("PEXPIRETIME", key) for key in keys])
    if isinstance(moments[0], Refusal):
        now_ms = int(time.time() * 1000)
        moments = [now_ms + left_ms if left_ms >= 0 else left_ms
                   for left_ms in link.ask_each([("PTTL", key) for key in keys])]
    return {key: moment for key, moment in zip(keys, moments) if moment > 0}


def _existing(link: Link, keys: Collection[bytes]) -> Set[bytes]:
    answers = link.ask_each([("EXISTS", key) for key in keys])
    return {key for key, answer in zip(keys, answers) if answer == 1}
