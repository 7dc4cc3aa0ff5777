#!/usr/bin/python3
"""Tests the parts of `utils/benchmark compression` that need no server. Ends with "N passed, M failed"."""

import gzip
import lzma
import struct
import sys
import tempfile
import unittest
from pathlib import Path
from xml.etree import ElementTree

sys.dont_write_bytecode = True
import compression_chart
import value_files
from compression_cache import OFF, ON
from compression_misses import sampled


def read(content: bytes) -> list[bytes]:
    with tempfile.TemporaryDirectory() as directory:
        Path(directory, "corpus").write_bytes(content)
        return value_files.values_read(Path(directory, "corpus"))


class Values(unittest.TestCase):
    def test_all_formats_give_the_same_distinct_values(self) -> None:
        text = "a, é\r\n\r\n b \r\na, é"
        for content in (text.replace("\r", "").encode(), text.encode("utf-16"), gzip.compress(text.encode("utf-8-sig")),
                        lzma.compress(text.encode(), preset=0)):
            self.assertEqual(read(content), ["a, é".encode(), b" b "])

    def test_binary_values_are_unchanged(self) -> None:
        self.assertEqual(read(b"\0\xff\r\x85\n"), [b"\0\xff\r\x85"])

    def test_errors_name_the_file_and_the_cause(self) -> None:
        for content, cause in ((b" \r\n", "no values"), (b"a\n" + bytes(2 << 20), "line 2 is longer"),
                               (gzip.compress(b"a\n")[:-10], "cannot decompress")):
            with self.assertRaisesRegex(RuntimeError, f"/corpus: .*{cause}"):
                read(content)

    def test_each_key_has_the_offset_of_its_own_value(self) -> None:
        with tempfile.TemporaryDirectory() as directory:
            corpus = value_files.corpus_write("", "", [b"abc", b"de"], Path(directory, "values"))
            self.assertEqual(corpus.path.read_bytes(), struct.pack("2Q", 16, 19) + b"abcde")

    def test_a_sample_keeps_all_requests_of_its_keys(self) -> None:
        requests, share = sampled(list("abcd" * 3), 2, 1)
        self.assertEqual((requests, share), (sorted(set(requests)) * 3, 0.5))
        self.assertEqual(len(requests), 6)


class Results(unittest.TestCase):
    def test_chart_shows_keys_per_resident_byte_against_the_best_peer(self) -> None:
        runs = {name: {"keys": keys, "resident_bytes": size}
                for name, keys, size in ((ON, 60, 20), (OFF, 12, 10), ("redis", 20, 40), ("valkey", 10, 10))}
        image = compression_chart.chart([{"group": "g", "corpus": "<", "values": 1, "corpus_bytes": 1, "runs": runs}])
        captions = [text.text for text in ElementTree.fromstring(image).findall("{*}text")]
        self.assertEqual(captions[-5:-1], ["3.00", "1.20", "0.50", "1.00"])

    def test_manual_shows_the_published_results(self) -> None:
        if compression_chart.PUBLISHED.exists() or compression_chart.IMAGE.exists():
            image = compression_chart.chart(compression_chart.capacities_read(compression_chart.PUBLISHED))
            self.assertTrue(image == compression_chart.IMAGE.read_text(encoding="utf-8"),
                            "run tests/benchmark/compression_chart.py")


if __name__ == "__main__":
    outcome = unittest.main(exit=False).result
    failures = len(outcome.failures) + len(outcome.errors)
    print(f"{outcome.testsRun - failures} passed, {failures} failed")
    sys.exit(failures != 0)
