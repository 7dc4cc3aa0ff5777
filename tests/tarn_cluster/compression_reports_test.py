"""What the server and utils/tarn-cluster report about value compression."""

import json
import os
import random
from typing import Any, Dict

import sizing_test
import undo_test
from compat.cluster import wait_until
from compat.server import port_pick
from tarn_cluster.connection.link import Access, Address, Link
from tarn_cluster.model.node import named_fields, own_row, parse_info

COMPRESSING = ("--maxmemory", "12mb", "--value-compression", "yes")
IN_CLUSTER = (*undo_test.IN_CLUSTER, "--cluster-shared-config", "yes")
SAVED = "tarn_compression_saved_bytes"
PHRASES = [random.Random(i).randbytes(50).hex() for i in range(100)]


def fill(node: undo_test.Node, prefix: str = "text", keys: int = 4000) -> None:
    """Writes values of 4 kB that compress well only with a dictionary."""
    sizing_test.write(node, [["SET", f"{prefix}:{i}", "".join(random.Random(i).sample(PHRASES, 40))] for i in range(keys)])


class Reports(undo_test.Tools):
    """Each test is named after what it proves."""

    def patterns(self) -> Dict[str, Any]:
        return {row["pattern"]: row for row in json.loads(self.tool("memory", "--json"))["patterns"]}

    def test_the_estimate_predicts_the_saving(self) -> None:
        node = self.start()
        fill(node)
        sizing_test.write(node, [["SET", f"random:{i}", os.urandom(1000)] for i in range(1000)])
        before = self.patterns()
        self.assertEqual(before["random:*"]["savable_bytes"], 0)
        self.assertIn("could save about", self.tool("memory"))
        node.ask("CONFIG", "SET", "maxmemory", "1mb")
        self.assertIn("value-compression is off", node.text("MEMORY", "DOCTOR"))
        node.ask("CONFIG", "SET", "value-compression", "yes")
        wait_until("the values are compressed", lambda: int(node.info("tarn_compressed_keys")) > 3900)
        after = self.patterns()["text:*"]
        for saving in (before["text:*"]["bytes"] - after["bytes"], after["saved_bytes"], int(node.info(SAVED))):
            self.assertAlmostEqual(before["text:*"]["savable_bytes"] / saving, 1, delta=0.15)
        node.ask("CONFIG", "SET", "value-compression", "no")
        node.ask("CONFIG", "RESETSTAT")
        self.assertEqual(node.info("tarn_compressions"), "0")
        self.assertIn("compression saves", self.tool("memory"))

    def test_a_user_who_cannot_read_all_keys_gets_no_estimate(self) -> None:
        node = self.start()
        fill(node, keys=300)
        for keys in ("~*", "~text:*"):
            node.ask("ACL", "SETUSER", "default", "resetkeys", keys)
            row = named_fields(named_fields(node.ask("MEMORY", "PATTERNS"))["patterns"][0])
            self.assertEqual(row["savable-bytes"] > 0, keys == "~*")

    def test_one_start_warns_after_a_run_with_the_option(self) -> None:
        node = self.start()
        server, path = node.server, f"{node.server.directory}/compression-used"
        node.ask("CONFIG", "SET", "value-compression", "yes")
        wait_until("the option is noted", lambda: os.path.exists(path) and "no effect without maxmemory" in server.log_tail())
        for _ in range(2):
            server.process.kill()
            server.process.wait()
            server.start()
            wait_until("the file is removed", lambda: not os.path.exists(path))
            self.assertEqual(server.log_tail(200).count("previous run used value compression"), 1)

    def test_check_notes_values_that_stay_compressed_without_the_option(self) -> None:
        node = self.start(*COMPRESSING)
        fill(node)
        node.ask("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "value-compression", "no")
        self.assertIn("still compressed", self.tool("check"))

    def test_replicas_and_targets_without_the_option_are_named(self) -> None:
        node = self.start(*COMPRESSING)
        fill(node)
        self.tool("backup", f"{self.folder}/backup")
        other = self.start("--maxmemory", "12mb")
        warning = f"off or unsupported on {other}"
        self.assertIn(warning, self.tool("restore", f"{self.folder}/backup", "--node", other, "--dry-run"))
        other.ask("REPLICAOF", "127.0.0.1", node.address.port)
        wait_until("the replica warns", lambda: "set value-compression yes" in other.server.log_tail())
        self.assertIn(f"{other} has no value-compression", self.tool("check", status=1))

    def test_a_cluster_shares_the_option_and_migrates_what_fits_compressed(self) -> None:
        port = port_pick()
        source = self.start(*IN_CLUSTER, "--cluster-standalone-port", str(port))
        target = self.start(*IN_CLUSTER, "--maxmemory", "12mb", "--cluster-standalone-port", str(port_pick()))
        self.tool("create", source, target, "--replicas", 0, "--yes")
        self.settle()
        tag = next(tag for tag in range(100) if undo_test.slot_of(b"%d" % tag) in own_row(source).slots)
        slots = ("--slot", undo_test.slot_of(b"%d" % tag))
        fill(source, f"{{{tag}}}")
        link = Link(Address("127.0.0.1", port), Access(), undo_test.ANSWER_SECONDS_MAX)
        self.addCleanup(link.close)
        link.ask("CONFIG", "SET", "value-compression", "yes", "cluster-standalone-scope", "cluster")
        wait_until("the target has the option", lambda: target.info("tarn_compression_enabled") == "1")
        self.tool("reshard", "--from", source, "--to", target, *slots, "--yes")
        wait_until("the saving is merged", lambda: int(parse_info(link.text("INFO", "memory"))[SAVED]))
        self.assertEqual(parse_info(link.text("INFO", "memory"))["tarn_compression_enabled"], "1")
        source.ask("CONFIG", "SET", "value-compression", "no")
        self.assertIn(f"unsupported on {source}", self.tool("reshard", "--from", target, "--to", source, *slots, "--dry-run"))
        new = self.start(*IN_CLUSTER)
        self.assertNotIn("unsupported on", self.tool("add", new, "--as-replica-of", target, "--dry-run"))
        target.server.process.terminate()
        target.server.process.wait()
        target.server.start()
        self.assertNotIn("previous run", target.server.log_tail(200))
