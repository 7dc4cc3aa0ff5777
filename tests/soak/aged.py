"""The addition +aged: a new cluster whose clocks, WAL offsets and epochs are about to pass the limits of narrow integers.

The server needs no support for this. Uptimes come from time namespaces, the date from the fault injector, and the WAL
offset from an empty snapshot.
"""

from __future__ import annotations

import ctypes
import itertools
import os
import struct
import time

from machines import STANDALONE_PORT
from session import Session

# 19 January 2038. The 24-bit LRU clock wraps in the same second.
DATE_SECONDS = 2**31
# 2^32 ms, 2^48 microseconds (a multiple of 2^32 microseconds), and 2^31 ms.
UPTIMES_SECONDS = (2**32 // 1000, 2**48 // 10**6, 2**31 // 1000)
WAL_OFFSET = EPOCH = 2**32
LEAD_BYTES = 1 << 20
LEAD_EPOCHS = 3


def _checksum(content: bytes, seed: int = 0) -> int:
    function = ctypes.CDLL("libxxhash.so.0").XXH3_64bits_withSeed
    function.argtypes, function.restype = (ctypes.c_char_p, ctypes.c_size_t, ctypes.c_uint64), ctypes.c_uint64
    return int(function(content, len(content), seed))


def _empty_snapshot(epoch: int, offset: int, time_ms: int) -> bytes:
    """Returns a file in the format of src/core/snapshot/snapshot_file.h."""
    version, databases, index_kind, index_offset, file_bytes = 1, 16, 4, 128, 304
    number, index = struct.Struct("<Q").pack, bytes(16)
    header = struct.pack("<8sIIQ40sQQ40x", b"TARNSNAP", version, databases, epoch, os.urandom(40), offset, time_ms)
    chunk = struct.pack("<B7xQQ", index_kind, len(index), len(index))
    seed, chunk_checksum = _checksum(header), number(_checksum(index, _checksum(chunk, index_offset)))
    end = struct.pack("<8s4Q16xQ56x", b"TARNSEND", file_bytes, index_offset, offset, time_ms, _checksum(chunk_checksum, seed))
    return header + number(seed) + chunk + chunk_checksum + index + end + number(_checksum(end, seed))


def form(session: Session, lead_seconds: int) -> None:
    """Creates the cluster so many seconds before its clocks reach their limits, and passes the limits under load."""
    deployment, first = session.deployment, session.deployment.members[0]
    clocks, due = deployment.network.clocks, time.monotonic() + lead_seconds
    if not deployment.tls:      # The certificates would have expired.
        clocks.base_seconds = DATE_SECONDS - lead_seconds - int(time.time())
    for machine, uptime in zip(deployment.members, itertools.cycle(UPTIMES_SECONDS)):
        machine.added_uptime_seconds = uptime - int(due)
    first.data.mkdir()
    (first.data / "dump.snapshot").write_bytes(
        _empty_snapshot(EPOCH - LEAD_EPOCHS, WAL_OFFSET - LEAD_BYTES, int(1000 * (time.time() + clocks.base_seconds))))
    session.form()

    def has_passed_offset() -> bool:
        key = f"padding:{next(session.numbers)}"
        deployment.ask(first, "SET", key, bytes(LEAD_BYTES // 4), port=STANDALONE_PORT)
        deployment.ask(first, "DEL", key, port=STANDALONE_PORT)
        return any(int(deployment.info(machine, "replication")["master_repl_offset"]) > WAL_OFFSET
                   for machine in deployment.members)
    session.workload.begin()
    deployment.note(f"the clocks reach their limits in {due - time.monotonic():.1f} s")
    deployment.wait("the WAL offset passes its limit", has_passed_offset)
    deployment.watch(due + 1 - time.monotonic())
    session.workload.await_progress(deployment.members, "after the limits")
    session.workload.verify()
