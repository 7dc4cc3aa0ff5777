"""Scripts: CPU per call and memory, Tarn beside its peers."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterator
from dataclasses import dataclass, replace

from elements import BUSY, PIPELINE, SERVER_CORE, Command, Row, cpu_table, element, send, used_bytes
from peers import Bench, Program, Target, figures_measure, heading, line
from server import is_like_redis

KEYS = 1000
VALUE_BYTES = 64
SCRIPTS = 1000
MEMORY = Target(of_old_redis=0.7)
DOCUMENT = json.dumps({
    "id": 4711,
    "name": "a record like many others",
    "tags": ["red", "green", "blue"],
    "rows": [{"number": number, "ratio": number / 8, "text": f"row {number}",
              "is_open": number % 2 == 0} for number in range(34)],
}, separators=(",", ":"))

ONE_CALL = "return redis.call('GET', KEYS[1])"
# The load generator splits a request at spaces, so the text of an EVAL has none.
ONE_CALL_BY_TEXT = "EVAL return(redis.call('GET',KEYS[1])) 1 key:#"
# A counter with a time to live, as rate limiters have it.
THREE_CALLS = """
redis.call('SET', KEYS[1], 0, 'EX', ARGV[2], 'NX')
local used = redis.call('INCRBY', KEYS[1], ARGV[1])
local rest_ms = redis.call('PTTL', KEYS[1])
return {used, rest_ms}
"""
ADDITIONS = """
local sum = 0
for i = 1, 1000000 do
    sum = sum + i
end
return sum
"""
DECODE_AND_ENCODE = """
local document = cjson.decode(redis.call('GET', KEYS[1]))
return #cjson.encode(document)
"""


@dataclass(frozen=True)
class Script:
    """One script under load."""

    name: str
    source: str
    target: Target
    words: str  # behind the script's SHA-1; "#" is a random number
    pipeline: int = PIPELINE
    text_bytes: int = 0  # of the answer, for the bare responder

    def fill(self) -> Iterator[Command]:
        """The script, and the keys that it reads."""
        yield ["SCRIPT", "LOAD", self.source]
        yield ["SET", "document", DOCUMENT]
        yield from (["SET", f"key:{number:09d}", "x" * VALUE_BYTES] for number in range(KEYS))

    def row(self) -> Row:
        """For the load generator."""
        sha = hashlib.sha1(self.source.encode()).hexdigest()
        return Row(self.name, f"EVALSHA {sha} {self.words}", self.target, self.fill, self.pipeline,
                   1 if self.pipeline == 1 else 50, self.text_bytes, KEYS)


SCRIPTS_RUN = [
    Script("one redis.call()", ONE_CALL, BUSY, "1 key:#", text_bytes=VALUE_BYTES),
    Script("rate limiter, three calls", THREE_CALLS, BUSY, "1 limit:# 1 60"),
    Script("a million additions", ADDITIONS, Target(), "0", 1),
    Script("cjson, 2 KB there and back", DECODE_AND_ENCODE, Target(of_old_redis=0.8), "1 document"),
]


def loaded() -> Iterator[Command]:
    """Scripts of some lines each."""
    for number in range(SCRIPTS):
        yield ["SCRIPT", "LOAD", f"local name = '{element(number)}'{THREE_CALLS}"]


def loaded_kb(program: Program) -> float:
    """What they take. The used_memory of Redis and Valkey leaves out what their interpreters have."""
    names = ["used_memory_vm_total"] if is_like_redis(program.binary) else []
    with program.start({SERVER_CORE}) as server:
        before = used_bytes(server, *names)
        send(server, loaded())
        return (used_bytes(server, *names) - before) / 1e3


def run(bench: Bench) -> None:
    """Prints both tables."""
    rows = [script.row() for script in SCRIPTS_RUN]
    rows.append(replace(rows[0], name="EVAL, one redis.call()", words=ONE_CALL_BY_TEXT))
    cpu_table(bench, "scripts: CPU per EVALSHA or EVAL, microseconds", rows)
    name = f"{SCRIPTS} loaded scripts"
    if bench.wants_row(name):
        print(heading(bench, "scripts: memory, KB"))
        print(line(bench, name, figures_measure(bench.programs, loaded_kb), MEMORY), flush=True)
