"""The tool and the web UI use the same shard letters and node names, and report the same risks."""

import base64
import json
import re
import subprocess
import unittest
from contextlib import closing
from http.client import HTTPConnection
from typing import Any, Dict, List
from unittest import mock

from advice import TOP
from compat.cluster import wait_until
from peer_nodes import PASSWORD, Peer, PeersCase
from reading_test import A, B, C, cluster
from tarn_cluster.model.labels import Names, letter_rank, lettered
from tarn_cluster.subcommands.status.status_verbs import StatusRun

PAIR = (f"{A} 10.0.0.1:7000@17000 myself,master - 0 0 1 connected 0-16383\n"
        f"{B} 10.0.0.2:7000@17000 slave {A} 0 0 1 connected\n")


def labels(since_ms: int, **letters: str) -> Dict[str, str]:
    """Returns INFO labels. Each keyword is the character of which a node's ID consists."""
    rows = {f"tarn_label{i}": f"id={name * 40},shard={letter},name=" for i, (name, letter) in enumerate(letters.items())}
    return {"tarn_letters_since_ms": str(since_ms), **rows}


class Rules(unittest.TestCase):
    """Tests without servers."""

    def test_the_oldest_remembered_letters_win(self) -> None:
        found = cluster()
        self.assertEqual([(letter, shard[0].id) for letter, shard in lettered(found.shards).items()], [("A", A), ("B", B)])
        found.nodes[A].info = labels(0, a="A", b="B")
        found.nodes[B].info = labels(9, a="B", b="A")
        found.nodes[C].info = labels(5, a="AA", b="Z")
        self.assertEqual([(letter, shard[0].id) for letter, shard in lettered(found.shards).items()], [("Z", B), ("AA", A)])
        self.assertEqual(list(map(letter_rank, ("A", "Z", "AA", "AMJ"))), [0, 25, 26, 1023])

    def test_a_shard_without_a_letter_of_its_own_gets_a_free_one(self) -> None:
        found = cluster()
        for known in labels(1, b="A"), labels(1, a="A", b="A"):
            found.nodes[A].info = known
            self.assertEqual({letter: shard[0].id for letter, shard in lettered(found.shards).items()}, {"A": B, "B": A})

    def test_names_replace_whole_addresses_outside_commands(self) -> None:
        nodes = cluster().nodes
        nodes[A].name, nodes[B].name = "one:6379", "two:6379"
        names = Names(nodes.values())
        self.assertEqual(names("10.0.0.1:7000: (::1:7001, [::1]:7001, 10.0.0.3:7002) on 10.0.0.1:7000."),
                         "one:6379: (two:6379, two:6379, 10.0.0.3:7002) on one:6379.")
        for text in ("110.0.0.1:7000 10.0.0.1:70001 lock:10.0.0.1:7000 10.0.0.1:7000:x",
                     '    last ran 12:00; sample keys: "load:{10.0.0.1:7000}", "10.0.0.1:7000"',
                     "run: utils/tarn-cluster remove 10.0.0.1:7000 --node 10.0.0.1:7000"):
            self.assertEqual(names(text), text)
        nodes[C].address, nodes[C].name = nodes[A].address, "three:6379"
        self.assertEqual(Names(nodes.values())("10.0.0.1:7000"), "10.0.0.1:7000")

    def test_a_node_is_found_by_a_name_that_does_not_resolve_here(self) -> None:
        found = cluster()
        found.nodes[C].name = "tarn-2:6379"
        with mock.patch.object(found, "_named", return_value=[]):
            self.assertEqual(found.find("tarn-2:6379").id, C)

    def test_the_severity_of_a_rule_decides_the_exit_code(self) -> None:
        def line(severity: str) -> dict:
            return {"tarn_rules_checked": "1", "tarn_health_later": f"{severity} | node | It is odd | by 3 | fix it"}
        for info, status, text in (({"tarn_rules_checked": "1"}, 0, "^All is well.$"),
                                   (line("note"), 0, r"^Note: it is odd \(10.0.0.1:7000\): by 3 \[later\]. Fix it.\nNo other"),
                                   (line("warning"), 1, r"^It is odd \(10.0.0.1:7000\): by 3 \[later\]\n    fix it$"),
                                   ({"tarn_version": "0.5.0", "tarn_cluster_weaknesses": "disk_full=1"}, 1, r"\[disk_full\]"),
                                   ({"tarn_version": "0.5.0"}, 0, "of 10.0.0.1:7000 were not checked.*\nNo other")):
            pair, run = cluster(PAIR), mock.Mock()
            pair.nodes[A].info = info
            self.assertEqual(StatusRun.check_cluster(run, pair), status)
            self.assertRegex("\n".join(call.args[0] for call in run.say.call_args_list), text)


class Agreement(PeersCase):
    """Tests that compare the tool's output with the data of the web UI."""

    def tool(self, *words: str, status: int = 0) -> str:
        """Runs tarn-cluster at the first peer."""
        result = subprocess.run([f"{TOP}/utils/tarn-cluster", *words, "--node", str(self.peers[0].port)], check=False, text=True,
                                capture_output=True, env={"PATH": "/usr/bin:/bin", "REDISCLI_AUTH": PASSWORD,
                                                          "PYTHONDONTWRITEBYTECODE": "1"})
        self.assertEqual(result.returncode, status, result.stdout + result.stderr)
        return result.stdout

    @staticmethod
    def web(peer: Peer) -> List[Dict[str, Any]]:
        """Returns the reports of a peer's web UI."""
        login = base64.b64encode(f"default:{PASSWORD}".encode()).decode()
        with closing(HTTPConnection("127.0.0.1", peer.metrics_port, timeout=60)) as connection:
            connection.request("GET", "/data?samples=1", headers={"Authorization": f"Basic {login}"})
            response = connection.getresponse()
            return list(map(json.loads, response.read().splitlines())) if response.status == 200 else []

    def web_letters(self, peer: Peer) -> Dict[str, str]:
        """Returns the letter of each node's shard in the web UI, by the node's name."""
        return {node["peer_name"]: report["letters"][node["shard"]][1]
                for report in self.web(peer) for node in report.get("nodes", ())}

    def tool_letters(self) -> Dict[str, str]:
        """Returns the letter of each primary in `status`, by its name."""
        return {name: letter for letter, name in re.findall(r"(?m)^([A-Z]) +(\S+) .*primary", self.tool("status"))}

    def test_letters_follow_the_peers_and_outlast_a_removed_shard(self) -> None:
        first, second, third = self.configure(3)
        for peer in first, second, third:
            peer.start("--cluster-copies", "1", "--write-quorum", "1", "--cluster-sharded-databases", "0",
                       *["--metrics-port", "0"] * (peer is not third))
        expected = {f"localhost:{peer.port}": letter for peer, letter in zip(self.peers, "ABC")}
        wait_until("the cluster is formed", lambda: all(peer.info().get("cluster_state") == "ok" for peer in self.peers))
        wait_until("the web UI has the letters", lambda: third.ask("INFO", "labels").count("since_ms:0") == 0)
        self.assertEqual((self.web_letters(third), self.tool_letters()), (expected, expected))
        self.assertRegex(self.tool("remove", f"localhost:{second.port}", "--yes"), f"(?m)^localhost:{second.port} +localhost:")
        del expected[f"localhost:{second.port}"]
        self.assertEqual(self.tool_letters(), expected)
        wait_until("the web UI agrees", lambda: self.web_letters(third) == expected)
        self.assertNotIn("tarn_label", first.ask("INFO", "everything", port=first.standalone_port))

    def test_other_subcommands_name_the_nodes_but_not_keys_or_values(self) -> None:
        first = self.form()[0]
        primary = next(peer for peer in self.peers if peer.info()["role"] == "master")
        name, address = f"localhost:{primary.port}", f"127.0.0.1:{primary.port}"
        for words in ("SET", address, 1), ("FLUSHALL",):
            primary.ask(*words, port=primary.standalone_port)
        self.assertIn("slots from localhost:", self.tool("backup", f"{self.root}/backup"))
        self.assertIn(f"{name} retains history", self.tool("history"))
        self.assertEqual(json.loads(self.tool("diff", "--before", "FLUSHALL", "--json"))["shards"][0]["node"], address)
        for words in ("diff",), ("undo", "--yes"):
            said = self.tool(*words, "--before", "FLUSHALL")
            self.assertRegex(said, rf"(?m)^  {name}  .* before FLUSHALL")
            self.assertRegex(said, rf"(?m)^shard +missing.*\n{name} +1 .*\n +missing: \"?{address}")
        self.assertIn(f"--node 127.0.0.1:{first.port}", said)
        self.assertIn(f"copied from {name}.", self.tool("users", "copy", address, "former", "--dry-run"))
        with open(first.config, "a", encoding="utf-8") as file:
            file.write("timeout 330\n")
        primary.ask("CONFIG", "SET", "proc-title-template", address)
        said = self.tool("config", "get", "proc-title-template")
        self.assertRegex(said, rf"{name}: \"?{address}")
        self.assertRegex(said, r"pending restart or reload \(SIGHUP\) on (localhost:\d+(, )?){3}: timeout")

    def test_a_failed_node_keeps_its_name_and_one_host_is_a_note(self) -> None:
        first, _, third = self.form()
        self.assertRegex(self.tool("check"), r"Note: the loss of one host would stop a shard: .*\nNo other problems")
        wait_until("the web UI shows all nodes", lambda: len(self.web_letters(first)) == 3)
        third.stop()
        name, address = f"localhost:{third.port}", f"127.0.0.1:{third.port}"
        wait_until("the event has the name", lambda: f"{name} went down" in str(self.web(first)))
        said = self.tool("check", status=1)
        self.assertRegex(said, f"{name} has failed\n.*\n.*\n.*tarn-cluster remove {address} ")
        self.assertRegex(self.tool("status"), f"{name} +{address} +replica +failed")
        members = json.loads(self.tool("status", "--json"))["members"]
        self.assertIn((address, name, "A"), [(row["address"], row["name"], row["shard_letter"]) for row in members])
