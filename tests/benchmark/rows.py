"""The rows of the CPU table: which load each runs, and what it is measured against."""

from dataclasses import dataclass

KEYS = 1_000_000
LARGE_KEYS = 256
FIELDS = 4
KEY_SIZE = 16
SIZES = {"": 64, "-1k": 1024, "-1m": 1024 * 1024}


def request_size(*lengths):
    """Bytes of a request whose arguments have these lengths."""
    return len(f"*{len(lengths)}\r\n") + sum(len(f"${n}\r\n") + n + 2 for n in lengths)


@dataclass(frozen=True)
class Row:
    name: str
    command: str
    pipeline: int
    size: int

    @property
    def large(self):
        return self.size >= 1024 * 1024

    def key_words(self):
        prefix = {"hset": "hsh:", "hget": "hsh:", "incr": "cnt:"}.get(self.command, "key:")
        words = ["--prefix", prefix, "--keys", LARGE_KEYS if self.large else KEYS,
                 "--size", self.size]
        return words + (["--fields", FIELDS] if prefix == "hsh:" else [])

    def load_words(self):
        return self.key_words() + ["--command", self.command, "--pipeline", self.pipeline]

    def fill_words(self):
        """What makes the keys: every row of these words finds them all."""
        command = {"hget": "hset", "hset": "hset", "incr": "incr"}.get(self.command, "set")
        return self.key_words() + ["--command", command]

    def bare_words(self):
        get = f"2:{request_size(3, KEY_SIZE)}"
        put = f"3:{request_size(3, KEY_SIZE, self.size)}"
        bulk = ["--bulk", str(self.size)]
        return {
            "get": ["--request", get] + bulk,
            "set": ["--request", put, "--ok"],
            "mixed": ["--request", get, "--request", put] + bulk,
            "hset": ["--request", f"4:{request_size(4, KEY_SIZE, 6, self.size)}", "--number"],
            "hget": ["--request", f"3:{request_size(4, KEY_SIZE, 6)}"] + bulk,
            "incr": ["--request", f"2:{request_size(4, KEY_SIZE)}", "--number"],
        }[self.command]


def rows_make():
    rows = [Row(f"{command}{pipeline}", command, pipeline, SIZES[""])
            for pipeline in (1, 16, 64)
            for command in ("get", "set", "mixed", "hset", "hget", "incr")]
    rows += [Row(f"{command}{pipeline}-1k", command, pipeline, SIZES["-1k"])
             for pipeline in (1, 16, 64) for command in ("get", "set", "mixed")]
    rows += [Row(f"{command}1-1m", command, 1, SIZES["-1m"])
             for command in ("get", "set", "mixed")]
    return {row.name: row for row in rows}


ROWS = rows_make()

# Row -> the highest ratio to the best peer that meets the target.
TARGETS = {
    "get1": 0.95,
    "set1": 0.95,
    "get16": 0.60,
    "set16": 0.60,
    "get64": 0.45,
    "set64": 0.45,
    "get16-1k": 0.60,
    "set16-1k": 0.60,
    "get1-1m": 1.0,
    "set1-1m": 0.75,
}
