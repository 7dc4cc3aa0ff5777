"""The files that are made from the table of metrics: they are current, and each alert fires when it should."""

import json
import os
import re
import subprocess
import tempfile
import unittest
from typing import Any, Dict, Tuple

TOP = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
TARN_SERVER = os.path.abspath(os.environ["TARN_SERVER"])
ALERTS = os.path.join(TOP, "utils", "monitoring", "alerts.yml")
DASHBOARD = os.path.join(TOP, "utils", "monitoring", "dashboard.json")
MANUAL = os.path.join(TOP, "docs", "metrics.md")

MINUTES = 70
# The series of a node without trouble: the first value, and what each minute adds.
HEALTHY = {
    "up": "1+0",
    "tarn_clock_seconds": "1+60",
    "tarn_workers": "4+0",
    "redis_uptime_in_seconds": "90000+60",
    'tarn_worker_silent_seconds{worker="0"}': "1+0",
    "redis_rejected_connections_total": "5+0",
    'tarn_wait_seconds_sum{cause="log"}': "0+1",
    'tarn_wait_seconds_count{cause="log"}': "0+1000",
    "tarn_hot_key_share": "0.9+0",
    "tarn_hot_key_commands_per_second": "100+0",
    'redis_instance_info{maxmemory_policy="noeviction"}': "1+0",
    "redis_rdb_last_bgsave_status": "1+0",
    "redis_aof_last_bgrewrite_status": "1+0",
    "redis_aof_last_write_status": "1+0",
    "tarn_log_failures_total": "5+0",
    "tarn_log_is_at_max": "0+0",
    "tarn_files_missing": "0+0",
    "tarn_file_losses_total": "1+0",
    "redis_start_time_seconds": "1+0x30 2 3 4+0",
    "tarn_disk_full_in_seconds": "90000+0",
    "tarn_quorum_timeouts_total": "5+0",
    "tarn_divergences_total": "1+0",
    "tarn_digest_differences_total": "5+0",
    "redis_cluster_state": "1+0",
    "redis_cluster_known_nodes": "1+0",
    "redis_cluster_slots_assigned": "16000+0",
    'tarn_cluster_weaknesses{kind="single_copy"}': "0+0",
    'tarn_cluster_weaknesses{kind="users_differ"}': "1+0",     # of another node
    'tarn_cluster_weaknesses{kind="one_host"}': "1+0",
    'tarn_health{kind="one_host",severity="note"}': "1+0",
    "tarn_cluster_config_differs": "0+0",
    'tarn_slots_moving{direction="out"}': "0+0",
    "tarn_shard_slots": "5000+0",
    'tarn_cluster_weaknesses{kind="home_unreachable"}': "0+0",
    "tarn_site_promotable": "1+0",
    "tarn_cluster_script_failures_total": "5+0",
    "tarn_forward_timeouts_total": "5+0",
}
# What such a node has with values on disk.
COLD = {
    **HEALTHY,
    "tarn_cold_timed_reads_total": "0+1000",
    "tarn_cold_read_seconds_total": "0+5",
    "tarn_cold_read_errors_total": "5+0",
    "tarn_cold_write_errors_total": "5+0",
}
# A session store that once evicted keys.
SESSIONS = {
    **{name.replace('"noeviction"', '"volatile-lru"'): values for name, values in HEALTHY.items()},
    "redis_evicted_keys_total": "5+0",
}
# A standby node that is cut off has this symptom, which must not raise an alert of its own.
CUT_OFF = {**HEALTHY, "redis_cluster_state": "0+0"}
# For each alert, the one series that differs.
TROUBLES: Dict[str, Tuple[str, str]] = {
    "TarnDown": ("up", "0+0"),
    "TarnTargetVanished": ("up", "1+0x30 _"),
    "TarnRestarting": ("redis_start_time_seconds", "1+60"),
    "TarnFilesMissing": ("tarn_files_missing", "1+0"),
    "TarnFilesDeleted": ("tarn_file_losses_total", "1+1"),
    "TarnClockSkew": ("tarn_clock_seconds", "40+60"),
    "TarnWorkerStuck": ('tarn_worker_silent_seconds{worker="0"}', "0+60"),
    "TarnConnectionsRejected": ("redis_rejected_connections_total", "5+1"),
    "TarnCommandsWaiting": ('tarn_wait_seconds_count{cause="log"}', "0+2"),
    "TarnHotKey": ("tarn_hot_key_commands_per_second", "50000+0"),
    "TarnVolatileEviction": ("redis_evicted_keys_total", "5+1"),
    "TarnColdReadsSlow": ("tarn_cold_read_seconds_total", "0+30"),
    "TarnColdReadsFailing": ("tarn_cold_read_errors_total", "5+1"),
    "TarnColdWritesFailing": ("tarn_cold_write_errors_total", "5+1"),
    "TarnSnapshotFailed": ("redis_aof_last_bgrewrite_status", "0+0"),
    "TarnBackupOverdue": ("tarn_backup_due_timestamp_seconds", "600+0"),
    "TarnLogFailing": ("tarn_log_failures_total", "5+1"),
    "TarnWritesRefused": ("tarn_log_is_at_max", "1+0"),
    "TarnDiskFullSoon": ("tarn_disk_full_in_seconds", "9000-60"),
    "TarnQuorumTimeouts": ("tarn_quorum_timeouts_total", "5+1"),
    "TarnDivergence": ("redis_uptime_in_seconds", "0+30"),
    "TarnCopiesDiffer": ("tarn_digest_differences_total", "5+1"),
    "TarnClusterDown": ("redis_cluster_state", "0+0"),
    "TarnClusterWeakness": ('tarn_cluster_weaknesses{kind="single_copy"}', "1+0"),
    "TarnConfigDiffers": ("tarn_cluster_config_differs", "1+0"),
    "TarnMoveStuck": ('tarn_slots_moving{direction="out"}', "10+0"),
    "TarnScriptsCrossShards": ("tarn_cluster_script_failures_total", "5+1"),
    "TarnHomeSiteUnreachable": ('tarn_cluster_weaknesses{kind="home_unreachable"}', "1+0"),
    "TarnSiteNotPromotable": ("tarn_site_promotable", "0+0"),
    "TarnRescueSnapshot": ("tarn_rescue_snapshots", "1+0"),
    "TarnRescueFailing": ("tarn_rescue_failing", "1+0"),
    "TarnForwardingFails": ("tarn_forward_timeouts_total", "5+1"),
}
# For each alert of the health rules, one of its codes. tests/unit/core/health tests their thresholds.
RULES = {
    "TarnCertificateExpiring": "certificate_expiring", "TarnClientsNearLimit": "clients_near_limit",
    "TarnMemoryNearLimit": "memory_low", "TarnReplicaTooSmall": "replica_too_small", "TarnContainerMemory": "container_unguarded",
    "TarnColdKeysFillMemory": "cold_keys_fill_memory", "TarnColdNearLimit": "cold_low", "TarnLogNearLimit": "log_near_limit",
    "TarnDiskLow": "disk_space", "TarnReplicaLagging": "replica_lagging", "TarnReplicaLinkDown": "replica_disconnected",
    "TarnQuorumLowered": "quorum_lowered", "TarnSiteLagging": "standby_lagging", "TarnTransactionStuck": "transaction_stuck",
    "TarnHealthWarning": "no_successor",
}
TROUBLES.update({alert: (f'tarn_health{{kind="{code}"}}', "1+0") for alert, code in RULES.items()})


def read(path: str) -> str:
    """The text of a file."""
    with open(path, encoding="utf-8") as file:
        return file.read()


def promtool(*words: str, text: str = "") -> str:
    """What promtool objects to; nothing if it is content."""
    done = subprocess.run(["promtool", *words], input=text, text=True, check=False,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    return f"{done.stdout}exit code {done.returncode}" if done.returncode else ""


def series_of(node: str, series: Dict[str, str]) -> Any:
    """The series of one node, as promtool's tests have them."""
    labelled = {name if "{" in name else name + "{}": values for name, values in series.items()}
    return [{"series": name.replace("{", f'{{instance="{node}",'), "values": f"{values}x{MINUTES}"}
            for name, values in labelled.items()]


class Documents(unittest.TestCase):
    """No server runs for these."""

    def test_files_are_current(self) -> None:
        for option, path in (("--print-alerts", ALERTS), ("--print-dashboard", DASHBOARD), ("--print-metrics", MANUAL)):
            made = subprocess.run([TARN_SERVER, option], check=True, text=True, stdout=subprocess.PIPE).stdout
            self.assertEqual(read(path), made.partition("## Alerts\n")[0], "run utils/monitoring/generate")

    def test_the_manual_has_a_row_for_each_alert(self) -> None:
        rows = "".join(re.findall(r"(?m)^\| `Tarn[^|]*", read(os.path.join(TOP, "docs", "operations.md"))))
        self.assertCountEqual(re.findall(r"Tarn\w+", rows), re.findall(r"- alert: (\w+)", read(ALERTS)))

    def test_each_alert_that_a_health_rule_names_exists(self) -> None:
        rows = re.findall(r"(?m)^\| `\w+` \| (critical|warning|note) \|.*\| (\w*) \|$", read(MANUAL))
        self.assertGreater(len(rows), len(RULES))
        named = {alert for severity, alert in rows if alert or severity != "note"}
        self.assertEqual(named - set(re.findall(r"- alert: (\w+)", read(ALERTS))), set())

    def test_promtool_accepts_the_rules(self) -> None:
        self.assertEqual(promtool("check", "rules", ALERTS), "")

    def test_each_alert_fires_for_its_trouble_and_for_no_other(self) -> None:
        self.assertEqual({*TROUBLES, "TarnBackupMissing"}, set(re.findall(r"- alert: (\w+)", read(ALERTS))))
        series = series_of("healthy", HEALTHY)
        series += series_of("cold", COLD)
        cache = {name.replace("noeviction", "allkeys-lru"): values for name, values in COLD.items()}
        for job, successor in (("moved", {'up{job="moved"}': "_x40 1+0"}),
                               ("removed", {'up{job="removed"}': "1+0", 'redis_cluster_known_nodes{job="removed"}': "1+0"})):
            series += series_of("old", {f'{name}{{job="{job}"}}': "1+0x30 _" for name in ("up", "tarn_workers")})
            series += series_of("new", successor)
        for node, due in ("missed a backup", "600+0"), ("backed up", "90000+0"):
            series += series_of(node, {'tarn_backup_due_timestamp_seconds{job="scheduled"}': due})
        series += series_of("sessions", SESSIONS)
        series += series_of("evicting cache", {**cache, "redis_evicted_keys_total": "5+1"})
        for alert, (name, values) in TROUBLES.items():
            usual = (COLD if "Cold" in alert else CUT_OFF if "HomeSite" in alert
                     else SESSIONS if alert == "TarnVolatileEviction" else HEALTHY)
            series += series_of(alert, {**usual, name: values})
        firing = {"expr": 'count by (alertname, instance) (ALERTS{alertstate="firing"})', "eval_time": f"{MINUTES}m",
                  "exp_samples": [{"labels": f'{{alertname="{alert}",instance="{alert}"}}', "value": 1}
                                  for alert in TROUBLES]}
        with tempfile.NamedTemporaryFile("w", prefix="tarn-test-") as file:
            json.dump({"rule_files": [ALERTS], "tests": [{"interval": "1m", "input_series": series,
                                                          "promql_expr_test": [firing]}]}, file)
            file.flush()
            self.assertEqual(promtool("test", "rules", file.name), "")

    def test_an_alert_fires_if_no_scheduled_backup_has_ever_succeeded(self) -> None:
        """This takes a day, so the rules are evaluated less often. One node of each job has missed all reports."""
        due, success = "tarn_backup_due_timestamp_seconds", "tarn_backup_last_success_timestamp_seconds"
        jobs = {"never ran": [], "always fails": [due], "only manual": [success], "works": [due, success]}
        names = [f'{name}{{job="{job}",instance="1",backups="scheduled"}}' for job, metrics in jobs.items() for name in metrics]
        names += [f'up{{job="{job}",instance="2",backups="scheduled"}}' for job in jobs] + ['up{job="cache"}']
        checks = [{"expr": 'count by (job) (ALERTS{alertname="TarnBackupMissing",alertstate="firing"})', "eval_time": time,
                   "exp_samples": [{"labels": f'{{job="{job}"}}', "value": 1} for job in firing]}
                  for time, firing in (("25h", []), ("27h", list(jobs)[:-1]))]
        series = [{"series": name, "values": "1x27"} for name in names]
        with tempfile.NamedTemporaryFile("w", prefix="tarn-test-") as file:
            json.dump({"rule_files": [ALERTS], "evaluation_interval": "1h",
                       "tests": [{"interval": "1h", "input_series": series, "promql_expr_test": checks}]}, file)
            file.flush()
            self.assertEqual(promtool("test", "rules", file.name), "")

    def test_panels_do_not_overlap(self) -> None:
        places = [panel["gridPos"] for panel in json.loads(read(DASHBOARD))["panels"]]
        cells = [(place["x"] + x, place["y"] + y) for place in places for x in range(place["w"])
                 for y in range(place["h"])]
        self.assertEqual(len(cells), len(set(cells)))
        self.assertEqual(max(x for x, _ in cells), 23)
