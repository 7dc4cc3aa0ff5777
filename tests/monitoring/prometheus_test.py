"""A real Prometheus scrapes a cluster of a primary and its replica, which also has a standby node.

It asks the primary at metrics-port by TLS, and the replica at its clients' port, as a user who may only run INFO.
"""

import base64
import http.client
import json
import os
import re
import shutil
import subprocess
import tempfile
import unittest
import urllib.parse
from typing import Any, Dict, List, Set

from compat.cluster import wait_until
from compat.resp import Connection
from compat.server import Server, die_with_parent, port_pick
from documents_test import ALERTS, DASHBOARD, MANUAL, TARN_SERVER, TOP, promtool, read

HOT_KEY = b'hot "key"\n\\\xff\xc3\xa9'
AUTHORIZATION = "Basic " + base64.b64encode(b"watcher:eyes").decode()
ANSWER_SECONDS_MAX = 180

# What public dashboards for redis_exporter ask for: names without "redis_", by the labels that they need.
PUBLIC = {
    "": """up uptime_in_seconds connected_clients blocked_clients config_maxclients connections_received_total
        rejected_connections_total commands_processed_total keyspace_hits_total keyspace_misses_total
        expired_keys_total evicted_keys_total memory_used_bytes memory_max_bytes memory_used_rss_bytes
        mem_fragmentation_ratio memory_fragmentation_ratio total_system_memory_bytes net_input_bytes_total
        net_output_bytes_total rdb_changes_since_last_save rdb_last_save_timestamp_seconds slowlog_last_id
        connected_slaves master_repl_offset cluster_state cluster_slots_ok cluster_slots_fail""",
    "cmd": "commands_total commands_duration_seconds_total",
    "cmd le": "commands_latencies_usec_bucket",
    "cmd quantile": "latency_percentiles_usec",
    "db": "db_keys db_keys_expiring",
    "role redis_version": "instance_info",
    "master_host master_port": "master_last_io_seconds_ago master_link_up slave_repl_offset",
    "slave_ip slave_port slave_state": "connected_slave_offset_bytes connected_slave_lag_seconds",
}


def get(port: int, path: str) -> str:
    """The body of a response with status 200; nothing if there is none."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=ANSWER_SECONDS_MAX)
    try:
        connection.request("GET", path, headers={"Authorization": AUTHORIZATION})
        response = connection.getresponse()
        return response.read().decode() if response.status == 200 else ""
    except OSError:
        return ""
    finally:
        connection.close()


def run_prometheus(folder: str, port: int, config: Dict[str, Any]) -> "subprocess.Popen[bytes]":
    """Starts Prometheus in the folder. Its config file is JSON, which is YAML, too."""
    with open(f"{folder}/prometheus.yml", "w", encoding="utf-8") as file:
        json.dump(config, file)
    # pylint: disable-next=subprocess-popen-preexec-fn
    return subprocess.Popen(["prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=data",
                             f"--web.listen-address=127.0.0.1:{port}", "--log.level=error"],
                            cwd=folder, preexec_fn=die_with_parent)


def names_in(text: str) -> Set[str]:
    """The names of metrics, without the endings of histograms."""
    return set(re.findall(r"(?<![\w{,])((?:redis|tarn)_\w+?)(?:_bucket|_sum|_count)?\b", text))


def until_ok(client: Connection, *words: Any) -> None:
    """Repeats a command until it is not refused."""
    wait_until(f"{words} succeeds", lambda: not client.command(*words).raw.startswith(b"-"))


def own_slots(client: Connection, first: int, last: int) -> None:
    """Gives the node its slots. An attempt whose outcome is unknown may have done so."""
    def has_them() -> bool:
        client.command("CLUSTER", "ADDSLOTSRANGE", str(first), str(last))
        return f" {first}-{last}".encode() in client.command("CLUSTER", "NODES").raw
    wait_until("the slots are owned", has_them)


class Moves(unittest.TestCase):
    """Two primaries, and no Prometheus."""

    def test_marked_slots_count_at_both_ends(self) -> None:
        ports, clients = [], []
        for slots in ((0, 9), (10, 16383)):
            node = Server(TARN_SERVER, ["--bind", "127.0.0.1", "--cluster-enabled", "yes",
                                        "--metrics-allow", "127.0.0.1"])
            self.addCleanup(node.kill)
            client = Connection(node.port)
            self.addCleanup(client.close)
            client.command("ACL", "SETUSER", "watcher", "on", ">eyes", "+info")
            own_slots(client, *slots)
            ports.append(node.port)
            clients.append(client)
        ids = [client.command("CLUSTER", "MYID").raw.split()[1] for client in clients]
        until_ok(clients[0], "CLUSTER", "MEET", "127.0.0.1", str(ports[1]))
        for slot in ("3", "4"):
            until_ok(clients[1], "CLUSTER", "SETSLOT", slot, "IMPORTING", ids[0])
            until_ok(clients[0], "CLUSTER", "SETSLOT", slot, "MIGRATING", ids[1])
        moving = 'tarn_slots_moving{{direction="in"}} {}\ntarn_slots_moving{{direction="out"}} {}\n'
        wait_until("two slots leave", lambda: moving.format(0, 2) in get(ports[0], "/metrics"))
        wait_until("two slots arrive", lambda: moving.format(2, 0) in get(ports[1], "/metrics"))


class Scraped(unittest.TestCase):
    """All tests share one cluster and one Prometheus."""

    folder: str
    metrics_port: int
    prometheus_port: int
    nodes: List[Server]
    client: Connection

    @classmethod
    def setUpClass(cls) -> None:
        cls.folder = tempfile.mkdtemp(prefix="tarn-test-")
        cls.addClassCleanup(shutil.rmtree, cls.folder)
        subprocess.run([os.path.join(TOP, "utils", "certificates"), cls.folder], check=True)
        cls.metrics_port = port_pick()
        cls.prometheus_port = port_pick()
        cls.start_cluster()
        cls.start_prometheus()
        wait_until("both nodes are scraped", lambda: cls.api("query", query="count(redis_connected_slaves) == 2"))

    @classmethod
    def start_cluster(cls) -> None:
        """Leaves a shard with all slots, in which each metric has a sample."""
        tls = ["--tls-port", str(port_pick()), "--tls-ca-cert-file", f"{cls.folder}/ca.crt",
               "--tls-cert-file", f"{cls.folder}/server.crt", "--tls-key-file", f"{cls.folder}/server.key"]
        cls.nodes = []
        clients = []
        front_port = port_pick()
        for options in (["--metrics-port", str(cls.metrics_port), "--cold-size-max", "1gb", *tls],
                        ["--metrics-allow", "127.0.0.1", "--cluster-standalone-port", str(front_port)],
                        ["--cluster-site", "west"]):
            node = Server(TARN_SERVER, ["--bind", "127.0.0.1", "--cluster-enabled", "yes", "--appendonly", "yes",
                                        "--appendfsync", "always", "--cluster-replica-no-failover", "yes", *options],
                          workers=2)
            cls.addClassCleanup(node.kill)
            cls.nodes.append(node)
            clients.append(Connection(node.port))
            cls.addClassCleanup(clients[-1].close)
            clients[-1].command("ACL", "SETUSER", "watcher", "on", ">eyes", "+info", "%R~hot*")
        cls.client = clients[0]
        replica = clients[1]
        until_ok(cls.client, "CLUSTER", "MEET", "127.0.0.1", str(cls.nodes[1].port))
        until_ok(replica, "CLUSTER", "REPLICATE", cls.client.command("CLUSTER", "MYID").raw.split()[1])
        own_slots(cls.client, 0, 16383)
        until_ok(cls.client, "CLUSTER", "MEET", "127.0.0.1", str(cls.nodes[2].port))
        until_ok(clients[2], "CLUSTER", "REPLICATE", cls.client.command("CLUSTER", "MYID").raw.split()[1])
        until_ok(cls.client, "REPLCONF", "tarn-backup-success", "1", "tarn-backup-due", str(1 << 40))
        cls.client.command("CLIENT", "PAUSE", "1000", "WRITE")
        until_ok(cls.client, "SET", HOT_KEY, "1", "EX", "100000")
        front = Connection(front_port)
        cls.addClassCleanup(front.close)
        until_ok(front, "SET", HOT_KEY, "1", "KEEPTTL")

    @classmethod
    def start_prometheus(cls) -> None:
        """Starts a Prometheus that logs in at both nodes."""
        login = {"basic_auth": {"username": "watcher", "password": "eyes"}}
        config = {
            "global": {"scrape_interval": "2s", "evaluation_interval": "2s"},
            "rule_files": [ALERTS],
            "scrape_configs": [
                {"job_name": "primary", "scheme": "https", **login,
                 "tls_config": {"ca_file": "ca.crt", "cert_file": "client.crt", "key_file": "client.key"},
                 "static_configs": [{"targets": [f"127.0.0.1:{cls.metrics_port}"]}]},
                {"job_name": "replica", **login, "static_configs": [{"targets": [f"127.0.0.1:{cls.nodes[1].port}"]}]},
            ],
        }
        process = run_prometheus(cls.folder, cls.prometheus_port, config)
        cls.addClassCleanup(process.wait)
        cls.addClassCleanup(process.kill)

    @classmethod
    def api(cls, path: str, **parameters: str) -> Any:
        """The result of a call of Prometheus' API; None if it fails."""
        body = get(cls.prometheus_port, f"/api/v1/{path}?{urllib.parse.urlencode(parameters)}")
        data = json.loads(body)["data"] if body else None
        return data["result"] if data and path == "query" else data

    def expect(self, query: str) -> List[Dict[str, Any]]:
        """Waits until the query has a result. Meanwhile the hot key stays hot, and a command fails."""
        def ask() -> Any:
            result = self.api("query", query=query)
            for _ in range(0 if result else 50):
                self.client.command("GET", HOT_KEY)
                self.client.command("LLEN", HOT_KEY)
            return result
        return wait_until(query, ask)

    def test_every_metric_of_the_table_arrives(self) -> None:
        for name, kind in re.findall(r"^\| `(\w+)` \| (\w+) \|", read(MANUAL).partition("## Health rules")[0], re.MULTILINE):
            self.expect(f"last_over_time({name}{'_bucket' if kind == 'histogram' else ''}[1h])")

    def test_promtool_has_no_objection_to_the_text(self) -> None:
        self.expect("tarn_hot_key_share")
        for port in (self.metrics_port, self.nodes[1].port):
            text = get(port, "/metrics")
            self.assertIn("\nredis_up 1\n", text)
            self.assertEqual(promtool("check", "metrics", text=text), "")

    def test_names_and_labels_of_public_dashboards_are_there(self) -> None:
        for labels, names in PUBLIC.items():
            for name in names.split():
                selector = ",".join(f'{label}!=""' for label in labels.split())
                self.expect(f"redis_{name}{{{selector}}}")

    def test_a_hot_key_arrives_without_its_name(self) -> None:
        self.assertNotIn("key", self.expect('tarn_hot_key_share{job="primary"}')[0]["metric"])

    def test_figures_of_the_cluster_are_right(self) -> None:
        for query in ("sum(tarn_shard_members_in_sync) == 4", "sum(tarn_is_in_sync) == 2", "sum(redis_db_keys) == 2",
                      "min(tarn_shard_slots) == 16384", "min(redis_cluster_state) == 1", "max(tarn_slots_moving) == 0",
                      'redis_instance_info{job="replica",role="slave"}', "redis_master_link_up == 1",
                      f'tarn_replica_lag_seconds{{slave_port="{self.nodes[1].port}"}} == 0',
                      'tarn_cold_status{job="primary",status="ok"}', "count(tarn_cold_status) == 1",
                      'tarn_cluster_weaknesses{kind="few_voters"} == 1',
                      'tarn_certificate_expires_in_seconds{use="server"} > 30 * 86400',
                      'ALERTS{alertname="TarnClusterWeakness",kind="few_voters"}'):
            self.expect(query)

    def test_rules_and_panels_run_and_name_only_metrics_of_the_table(self) -> None:
        known = names_in(" ".join(re.findall(r"^\| `(\w+)`", read(MANUAL).partition("## Health rules")[0], re.MULTILINE)))
        queries = [rule["query"] for rule in self.api("rules")["groups"][0]["rules"]]
        panels = json.loads(read(DASHBOARD))["panels"]
        queries += [panel["targets"][0]["expr"] for panel in panels if "targets" in panel]
        for query in queries:
            self.assertLessEqual(names_in(query), known)
            self.assertNotEqual(names_in(query), set())
            query = re.sub(r"\$(job|instance)", ".*", query).replace("$__rate_interval", "1m")
            self.assertIsNotNone(self.api("query", query=query), query)
