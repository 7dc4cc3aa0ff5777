#!/usr/bin/python3
"""Tests the parts of `utils/benchmark misses` that need no server. Ends with "N passed, M failed"."""

import gzip
import lzma
import struct
import sys
import tempfile
import unittest
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

sys.dont_write_bytecode = True
import misses_chart
import misses_results
import trace_files
from cache_simulation import lru, s3_fifo
from cache_workload import Workload, mixed_bytes

KEYS = ["7", "300", "7"]
TEXT = b"7\n300\n7\n"


def read(argument: str, content: bytes, requests_max: int = 100) -> list[str]:
    with tempfile.TemporaryDirectory() as directory:
        Path(directory, argument.partition(":")[0]).write_bytes(content)
        return trace_files.keys_read(trace_files.argument_parse(f"{directory}/{argument}"), requests_max)


def missed(simulate: Any, requests: str, capacity_bytes: int) -> str:
    """Each letter is a key. A lowercase key takes 1 byte, and an uppercase key 3."""
    sizes = [3 if chr(code).isupper() else 1 for code in range(128)]
    return bytes(simulate(requests.encode(), sizes, capacity_bytes)[0]).decode()


def case(*misses: int) -> misses_results.Case:
    runs = {cache: {"misses": count} for cache, count in zip(misses_results.CACHES, misses)}
    return misses_results.Case("tuning", "trace", "mixed", 10, 100, 10, 1000, runs)


class Traces(unittest.TestCase):
    def test_all_formats_give_the_same_keys(self) -> None:
        for argument, content in (
                ("t", b"7 1 0\n300,x\n7\ty"), ("t.gz", gzip.compress(TEXT)), ("t", lzma.compress(TEXT, preset=0)),
                ("t.csv", b'note,key\n"a,b",7\n,300\nc,"7"\n'), ("t:csv=id", b"id\n" + TEXT),
                ("t:be32", struct.pack(">3I", 7, 300, 7)), ("t:be64", gzip.compress(struct.pack(">3Q", 7, 300, 7)))):
            self.assertEqual(read(argument, content), KEYS, content)

    def test_bom_crlf_and_blank_lines_are_ignored(self) -> None:
        for encoding in ("utf-8-sig", "utf-16"):
            for argument, header in (("t", ""), ("t.csv", "key\r\n"), ("t.csv", "\r\nkey\r\n")):
                self.assertEqual(read(argument, f"{header}7\r\n\r\n300\r\n \r\n7\r\n\r\n".encode(encoding)), KEYS)

    def test_reading_stops_at_the_limit(self) -> None:
        self.assertEqual(read("t", TEXT + b"\0", 3), KEYS)

    def test_errors_name_the_file_and_the_cause(self) -> None:
        for argument, content, cause in (
                ("t", b"\n", "no requests"), ("t.csv", b"", "no requests"), ("t:be16", TEXT, "unknown format"),
                ("t", b"\0\0\0\7", "append :be32"), ("t:be64", bytes(12), "multiple of 8"),
                ("t", b"7\n\n,8\n", "line 3 has no key"), ("t", b"7" * 70000, "line 1 is longer"),
                ("t.csv", b"a,b\n1,2\n", "no column 'key' among a, b"), ("t:csv=b", b"a,b\n\n1\n", "line 3 has no"),
                ("t.csv", b'key\n"7\n', "not valid CSV"), ("t.xz", TEXT, "cannot decompress"),
                ("t.gz", gzip.compress(TEXT)[:-10], "cannot decompress"), ("t.zst", TEXT, "not supported")):
            with self.assertRaisesRegex(trace_files.TraceError, f"/{argument.partition(':')[0]}: .*{cause}"):
                read(argument, content)

    def test_mixed_sizes_are_log_uniform(self) -> None:
        sizes = sorted(mixed_bytes(str(key)) for key in range(2001))
        for size, expected in zip(sizes[::500], (100, 316, 1000, 3162, 10_000)):
            self.assertAlmostEqual(size / expected, 1, delta=0.15)

    def test_a_range_of_requests_is_encoded_with_sizes(self) -> None:
        self.assertEqual(Workload("", "", "mixed", KEYS).encoded(1, 3),
                         struct.pack("4I", 1, mixed_bytes("300"), 0, mixed_bytes("7")))


class Simulators(unittest.TestCase):
    def test_lru_evicts_the_least_recently_used_key(self) -> None:
        self.assertEqual(missed(lru, "abacab", 2), "abcb")

    def test_capacity_is_in_bytes(self) -> None:
        for simulate in (lru, s3_fifo):
            self.assertEqual(missed(simulate, "abcXcb", 4), "abcXb")

    def test_a_key_larger_than_the_cache_evicts_nothing(self) -> None:
        for simulate in (lru, s3_fifo):
            self.assertEqual(missed(simulate, "aXXa", 2), "aXX")

    def test_s3_fifo_keeps_a_key_with_two_hits_through_a_scan(self) -> None:
        self.assertEqual(missed(s3_fifo, "aaabbstuvwxyzab", 3), "abstuvwxyzb")

    def test_s3_fifo_promotes_only_recent_ghosts(self) -> None:
        self.assertEqual(missed(s3_fifo, "abcdawxyza", 3), "abcdawxyz")
        self.assertEqual(missed(s3_fifo, "abcdefawxyza", 3), "abcdefawxyza")

    def test_s3_fifo_reinserts_a_key_with_hits_in_the_main_queue(self) -> None:
        self.assertEqual(missed(s3_fifo, "aaabbbcdacdab", 3), "abcdcdb")


class Results(unittest.TestCase):
    def test_the_estimate_is_compared_with_the_larger_cache(self) -> None:
        measured = case(50)
        measured.runs[misses_results.TARN][misses_results.ESTIMATE] = 75
        measured.runs[misses_results.TARN_DOUBLE] = {"misses": 30}
        self.assertEqual(measured.estimate_error(), 5)

    def test_chart_shows_geometric_means_against_the_better_redis_policy(self) -> None:
        image = misses_chart.chart({"policy": "p", "redis": "r"}, [case(2, 8, 72, 8, 4), case(8, 32, 8, 8, 1)])
        captions = [text.text for text in ElementTree.fromstring(image).findall("{*}text")]
        self.assertEqual(captions[-6:-1], ["0.50", "2.00", "3.00", "1.00", "0.25"])

    def test_manual_shows_the_published_results(self) -> None:
        if misses_chart.PUBLISHED.exists() or misses_chart.IMAGE.exists():
            image = misses_chart.chart(*misses_results.results_read(misses_chart.PUBLISHED))
            self.assertTrue(image == misses_chart.IMAGE.read_text(encoding="utf-8"),
                            "run tests/benchmark/misses_chart.py")


if __name__ == "__main__":
    outcome = unittest.main(exit=False).result
    failures = len(outcome.failures) + len(outcome.errors)
    print(f"{outcome.testsRun - failures} passed, {failures} failed")
    sys.exit(failures != 0)
