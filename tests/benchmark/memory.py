"""Resident memory per key, beyond the bytes of key and value: Tarn and its peers."""

import statistics
import time

from peers import Target, figures_measure, heading, line, line_of_limit, medians

KEYS = 2_000_000
HASHES = 200_000
KEY_SIZE = 16
SIZES = (8, 32, 64, 200)
HASH_FIELDS = 10
HASH_VALUE = 10
SETTLE_SECONDS = 1.0
STRING_TARGET = 20  # bytes per key on average
EXPIRY_TARGET = 4   # more bytes per key
HASH_TARGET = Target(0.55)


def growth(bench, program, words):
    """Bytes of RSS that the fill added."""
    with program.start({0}) as server:
        time.sleep(SETTLE_SECONDS)
        empty = server.rss_bytes()
        bench.fill(server, *words)
        time.sleep(SETTLE_SECONDS)
        return server.rss_bytes() - empty


def string_overheads(bench, size, expiry):
    """Measures and prints what each program takes for a key beyond its name and value."""
    words = ["--command", "set", "--keys", KEYS, "--size", size] + (["--expiry"] if expiry else [])
    figures = figures_measure(bench.programs, lambda program: growth(bench, program, words) / KEYS - KEY_SIZE - size)
    print(medians(bench, f"values of {size}{', with expiry' if expiry else ''}", figures), flush=True)
    return figures


def mean_overheads(bench, expiry):
    """Each program's average over the sizes of values."""
    of_sizes = [string_overheads(bench, size, expiry) for size in SIZES]
    return {name: [statistics.mean(figures[name][0] for figures in of_sizes)]
            for name in of_sizes[0] if all(name in figures for figures in of_sizes)}


def run(bench):
    """Prints the table."""
    print(heading(bench, f"memory: RSS beyond key and value, bytes per key, {KEYS} keys"), flush=True)
    plain = mean_overheads(bench, False)
    more = {name: [figure[0] - plain[name][0]] for name, figure in mean_overheads(bench, True).items()}
    print(line_of_limit(bench, "memory of a key", plain, STRING_TARGET))
    print(line_of_limit(bench, "memory of an expiry", more, EXPIRY_TARGET), flush=True)
    words = ["--command", "hset", "--prefix", "hsh:", "--keys", HASHES, "--fields", HASH_FIELDS,
             "--size", HASH_VALUE]
    each = figures_measure(bench.programs, lambda program: growth(bench, program, words) / HASHES)
    print(line(bench, "a hash of 10, all its bytes", each, HASH_TARGET), flush=True)
