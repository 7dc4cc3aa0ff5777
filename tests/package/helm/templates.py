"""The chart passes helm lint, and renders valid objects."""

import base64
import copy
import hashlib
import json
import os
import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path
from typing import Any

import yaml
from control_plane import CHART, TOP, Clients, Refused
from kubernetes_test import check

EVERYTHING = Path(__file__).with_name("everything.yaml")


def without_recent_fields(item: Any) -> Any:
    """Removes the fields that are newer than Debian's schema. In releases.py, the API server checks them."""
    if item["kind"] == "CronJob":
        item = copy.deepcopy(item)
        item["spec"].pop("timeZone", None)
        item["spec"]["jobTemplate"]["spec"].pop("podFailurePolicy", None)
    return item


class Templates(unittest.TestCase):

    def setUp(self) -> None:
        self.work = Path(self.enterContext(tempfile.TemporaryDirectory()))  # pylint: disable=consider-using-with
        self.clients = Clients(self.work)

    def render(self, *options: object, release: str = "tarn", chart: Path = CHART) -> dict[str, Any]:
        """Returns the objects by "kind/name". Those of Kubernetes itself are checked against its schema."""
        found = {}
        for item in yaml.load_all(self.clients.run("helm", "template", release, chart, *options), yaml.CSafeLoader):
            name = f"{item['kind']}/{item['metadata']['name']}"
            self.assertNotIn(name, found)
            if "coreos" not in item["apiVersion"]:
                check(without_recent_fields(item), f"V1{item['kind']}", name)
            found[name] = item
        return found

    def options(self, found: dict[str, Any]) -> set[str]:
        """Returns the options that the server reads from the rendered configuration."""
        config = found["ConfigMap/tarn"]["data"]["tarn.conf"].replace("dir /data", "")
        command = [os.environ["TARN_SERVER"], "--print-config", "-"]
        return set(subprocess.check_output(command, input=config, text=True).splitlines())

    def test_lint(self) -> None:
        for options in ([], ["-f", EVERYTHING], ["--set", "architecture=standalone,auth.enabled=false"]):
            self.assertIn("0 chart(s) failed", self.clients.run("helm", "lint", "--strict", CHART, *options))

    def test_the_version_and_the_alerts_are_current(self) -> None:
        version = yaml.safe_load((CHART / "Chart.yaml").read_text())["appVersion"]
        self.assertIn(f"AC_INIT([tarn], [{version}]", (TOP / "configure.ac").read_text())
        self.assertEqual((CHART / "files/alerts.yml").read_text(), (TOP / "utils/monitoring/alerts.yml").read_text(),
                         "run utils/monitoring/generate")

    def test_the_default_is_three_copies_behind_one_port(self) -> None:
        found = self.render()
        self.assertEqual(found["StatefulSet/tarn"]["spec"]["replicas"], 3)
        self.assertEqual(found["Service/tarn"]["spec"]["ports"],
                         [{"name": "tcp-redis", "port": 6379, "targetPort": "standalone"}])
        self.assertLessEqual({"write-quorum 2", "cluster-copies 3", "cluster-relaxed no",
                              "cluster-standalone-scope cluster", "cluster-standalone-replica-reads no"}, self.options(found))
        self.assertEqual(found["StatefulSet/tarn"], self.render()["StatefulSet/tarn"], "each upgrade would restart pods")

    def test_the_web_port_answers_to_the_names_of_the_release(self) -> None:
        found = self.render("--namespace", "shop", "--set", "auth.enabled=false,metrics.hosts={tarn.example.com}")
        hosts = next(line for line in self.options(found) if line.startswith("metrics-hosts ")).replace('"', "").split()
        self.assertLessEqual({"tarn-headless.shop", "*.tarn-headless.shop.svc.cluster.local", "tarn.example.com"}, set(hosts))

    def test_a_cache_can_have_relaxed_order_and_replica_reads(self) -> None:
        found = self.render("--set", "shardedDatabases=1,relaxedOrder=true,replicaReads.enabled=true")
        self.assertLessEqual({"cluster-sharded-databases 1", "cluster-relaxed yes", "cluster-standalone-replica-reads yes",
                              "cluster-replica-reads lease"}, self.options(found))

    def test_the_server_and_the_hook_get_the_sharded_databases_unless_an_option_sets_them(self) -> None:
        for values, wanted in {"shardedDatabases=none": ["none"], r"shardedDatabases=0\,2-5": ["0,2-5"],
                               "shards=1": [], "shards=2,shardedDatabases=0": ["0"],
                               "shardedDatabases=null,replicaReads=null,site=null": [],
                               "shards=2,commonConfiguration=cluster-databases 4": [],
                               "shards=2,extraFlags={--cluster-databases 4}": []}.items():
            found = self.render("--set", values)
            hook = " ".join(found["Job/tarn-check"]["spec"]["template"]["spec"]["containers"][0]["args"])
            for text in (found["ConfigMap/tarn"]["data"]["tarn.conf"], hook):
                self.assertEqual(re.findall(r"-sharded-databases (\S+)", text), wanted, values)

    def test_the_server_accepts_the_options_of_the_compose_file(self) -> None:
        words = yaml.safe_load((TOP / "utils/container/compose.yaml").read_text())["x-node"]["command"]
        effective = subprocess.check_output([os.environ["TARN_SERVER"], *words, "--print-config"], text=True)
        self.assertIn("cluster-standalone-scope cluster", effective.splitlines())
        self.assertNotIn("--cluster-sharded-databases", words)

    def test_only_an_explicit_write_quorum_of_1_is_asynchronous(self) -> None:
        for value, wanted in {"auto": [], "1": ["1"], "2": ["2"]}.items():
            found = self.render("--set", f"shards=2,shardedDatabases=0,replica.replicaCount=1,writeQuorum={value}")
            self.assertEqual(re.findall(r"(?m)^write-quorum (.*)", found["ConfigMap/tarn"]["data"]["tarn.conf"]), wanted)

    def test_the_checksum_of_supplied_passwords_has_a_secret_salt(self) -> None:
        for values in ("auth.password=a", "architecture=standalone,auth.acl.users[0].username=u,auth.acl.users[0].password=a"):
            first, second = (self.render("--set", values) for _ in range(2))
            self.assertIn("checksum-salt", first["Secret/tarn"]["data"])
            self.assertNotEqual(first["StatefulSet/tarn"], second["StatefulSet/tarn"])
        first, same, changed = (self.render("--set", f"auth.clusterSecret=s,auth.password={text}") for text in "aab")
        self.assertEqual(first, same)
        self.assertNotEqual(first["StatefulSet/tarn"], changed["StatefulSet/tarn"])

    def test_alternate_credentials_reach_the_server(self) -> None:
        found = self.render("--set", "auth.existingSecret=mine,auth.existingSecretAlternatePasswordKey=next,"
                            "auth.alternateClusterSecret=second,auth.acl.users[0].username=app,"
                            "auth.acl.users[0].password=old,auth.acl.users[0].alternatePassword=new")
        secrets = {"mine": {"redis-password": b"old", "next": b"new\n"},
                   "tarn": {key: base64.b64decode(text) for key, text in found["Secret/tarn"]["data"].items()}}
        for source in found["StatefulSet/tarn"]["spec"]["template"]["spec"]["volumes"][1]["projected"]["sources"]:
            item = source["secret"]["items"][0]
            (self.work / item["path"]).write_bytes(secrets[source["secret"]["name"]][item["key"]])
        files = found["ConfigMap/tarn"]["data"]
        (self.work / "users").write_text(files["users"])
        script = re.sub("/secret/|/config/", "./", files["start.sh"])
        script = re.sub("exec tarn-entrypoint .* - <<", 'cat "$TARN_CLUSTER_ALTERNATE_SECRET_FILE" - <<', script)
        output = subprocess.check_output(["sh", "-c", script], cwd=self.work, text=True)
        hashes = " ".join(f"#{hashlib.sha256(password).hexdigest()}" for password in (b"old", b"new"))
        self.assertEqual(output.replace('"', "").splitlines(),
                         ["second", *(f"user {name} {hashes} on ~* &* +@all" for name in ("app", "default"))])

    def test_bad_values_are_refused_by_name(self) -> None:
        for values, cause in {
                "shards=0": "shards", "persistance.size=1Gi": "persistance", "persistence.size=8GB": "size",
                "replica.replicaCount=1": "three pods", "writeQuorum=4": "writeQuorum", "tls.enabled=true": "tls.existingSecret",
                "architecture=standalone,shards=2": "architecture=replication", "shards=100": "300 pods.*255",
                "auth.existingSecretAlternateClusterKey=next": "requires auth.existingSecret",
                "auth.alternatePassword=a,commonConfiguration=user default off": "replace the default user",
                "shards=2": "requires shardedDatabases", "shardedDatabases=all": "shardedDatabases", "shardedDatabases=10-9": "lower number",
                "sentinel.enabled=true,service.ports.sentinel=6379": "must differ",
                "backup.enabled=true,backup.schedule=daily": "not a cron schedule",
                "resources.limits.memory=512m": "resources.limits.memory.*thousandths",
                "auth.acl.users[0].username=app": "needs a password", "auth.acl.users[0].username=a b": "username"}.items():
            with self.assertRaisesRegex(Refused, cause):
                self.render("--set", values)

    def test_a_site_joins_the_other_one_with_supplied_secrets(self) -> None:
        site = "site.name=west,site.remotePeers={east-0,[fd00::1]:6379},auth.password=a,auth.clusterSecret=b"
        found = self.render("--set", f"{site},networkPolicy.enabled=true,networkPolicy.remoteSite[0].ipBlock.cidr=10.2.0.0/16")
        self.assertLessEqual({"cluster-site west", "cluster-remote-peers east-0 [fd00::1]:6379", "cluster-bootstrap no"},
                             {line.replace('"', "") for line in self.options(found)})
        self.assertIn({"ipBlock": {"cidr": "10.2.0.0/16"}}, found["NetworkPolicy/tarn"]["spec"]["ingress"][0]["from"])
        for values, cause in {"site.name=": "requires site.name", "auth.clusterSecret=": "same password",
                              "tls.enabled=true,tls.autoGenerated=true": "same CA", "networkPolicy.enabled=true": "remoteSite",
                              "site.remotePeers={tarn-0.tarn-headless.shop.svc.cluster.local}": "this release"}.items():
            with self.assertRaisesRegex(Refused, cause):
                self.render("--set", site, "--set", values)

    def test_unusual_but_valid_values_are_accepted(self) -> None:
        for values in ("shards=85,shardedDatabases=0,backup.schedule=@daily,resources=null,service.ports.sentinel=6379",
                       "backup.schedule=*/5 1-3 ? * MON-fri,resources.limits.memory=1.5Gi,jobResources.limits.memory=500M"):
            self.assertIn("CronJob/tarn-backup", self.render("--set", f"backup.enabled=true,{values}"))

    def test_a_hung_backup_ends_before_the_next_daily_one(self) -> None:
        job = self.render("--set", "backup.enabled=true")["CronJob/tarn-backup"]["spec"]["jobTemplate"]["spec"]
        self.assertLess(job["activeDeadlineSeconds"], 24 * 3600)

    def test_the_default_schedule_is_in_utc_and_others_keep_their_time_zone(self) -> None:
        for values, zone in {"keep=1": "Etc/UTC", "timeZone=null": "Etc/UTC", "schedule=0 5 * * *": None,
                             "timeZone=Europe/Paris": "Europe/Paris"}.items():
            found = self.render("--set", f"backup.enabled=true,backup.{values}")
            self.assertEqual(found["CronJob/tarn-backup"]["spec"].get("timeZone"), zone, values)

    def test_earlier_kubernetes_gets_no_unknown_fields_and_no_retries(self) -> None:
        item = self.render("--set", "backup.enabled=true", "--kube-version", "v1.24.9-eks-1")["CronJob/tarn-backup"]
        self.assertEqual(item, without_recent_fields(item))
        self.assertEqual(item["spec"]["jobTemplate"]["spec"]["backoffLimit"], 0)

    def test_an_alert_fires_if_no_scheduled_backup_has_ever_succeeded(self) -> None:
        due, success = "tarn_backup_due_timestamp_seconds", "tarn_backup_last_success_timestamp_seconds"
        ours = 'namespace="shop",service="tarn-headless",job="tarn-headless",instance="tarn-0"'
        # The values, the metrics of a pod, and the hour after which the alert fires.
        for values, metrics, hour in (
                ("enabled=true", [], 26), ("enabled=true,backup.alertAfterHours=2", [], 2),
                ("enabled=true,backup.alertAfterHours=null", [f"{due}{{{ours}}}"], 26),
                ("enabled=true", [f"{success}{{{ours}}}", f'{due}{{namespace="other"}}', f'{success}{{namespace="other"}}'], 26),
                ("enabled=true", [f"{due}{{{ours}}}", f"{success}{{{ours}}}"], None),
                ("enabled=true,backup.alertAfterHours=0", [], None), ("enabled=false", [], None)):
            found = self.render("--set", f"metrics.prometheusRule.enabled=true,backup.{values}")
            rules = [rule for rule in found["PrometheusRule/tarn"]["spec"]["groups"][0]["rules"] if "Backup" in rule["alert"]]
            (self.work / "rules.yml").write_text(json.dumps({"groups": [{"name": "tarn", "rules": rules}]}))
            series = [{"series": name, "values": "999999x1800"} for name in metrics]
            series.append({"series": f"up{{{ours}}}", "values": "1x60 stale _x10 1x1800"})      # The pod is replaced.
            firing = [{"labels": '{alertname="TarnBackupMissing",namespace="shop"}', "value": 1}]
            checks = [{"expr": 'count by (alertname, namespace) (ALERTS{alertstate="firing"})', "eval_time": f"{minute:.0f}m",
                       "exp_samples": samples}
                      for minute, samples in ([(hour * 60 - 5, []), (hour * 60 + 5, firing)] if hour else [(27 * 60, [])])]
            (self.work / "test.yml").write_text(json.dumps({"rule_files": ["rules.yml"], "tests": [
                {"interval": "1m", "input_series": series, "promql_expr_test": checks}]}))
            done = subprocess.run(["promtool", "test", "rules", self.work / "test.yml"], capture_output=True, text=True, check=False)
            self.assertEqual(done.returncode, 0, f"{values} {metrics}: {done.stdout}{done.stderr}")

    def test_backups_to_a_url_need_no_volume(self) -> None:
        found = self.render("--set", "backup.enabled=true,backup.url=s3://bucket/a b/,backup.existingSecret=keys,backup.keep=0",
                            "--set", "backup.extraEnvVars[0].name=AWS_REGION,backup.activeDeadlineSeconds=7200")
        self.assertNotIn("PersistentVolumeClaim/tarn-backup", found)
        job = found["CronJob/tarn-backup"]["spec"]["jobTemplate"]["spec"]
        container = job["template"]["spec"]["containers"][0]
        self.assertEqual(container["args"], ["tarn-cluster", "backup", "s3://bucket/a b/tarn", "--keep", "all",
                                             "--alert-after", "26", "--node", "tarn-cluster:6379"])
        self.assertEqual((job["activeDeadlineSeconds"], container["envFrom"], container["env"][-1]),
                         (7200, [{"secretRef": {"name": "keys"}}], {"name": "AWS_REGION"}))
        self.assertNotIn("persistentVolumeClaim", str(job))
        self.assertRaisesRegex(Refused, "url", self.render, "--set", "backup.url=bucket/path")

    def test_unusual_release_names_give_valid_and_distinct_names(self) -> None:
        names = [name for release in ("a" * 53, "a" * 52 + "b", "1.5")
                 for name in self.render("-f", EVERYTHING, "--set", "shards=2", release=release)]
        self.assertEqual(len(names), len(set(names)))
        for kind, name in (name.split("/") for name in names):
            self.assertRegex(name, "^[a-z][-a-z0-9]*$")
            self.assertLessEqual(len(name), 52 if kind in ("StatefulSet", "CronJob") else 63)

    def test_an_existing_secret_can_have_the_name_of_the_release(self) -> None:
        self.assertNotIn("Secret/tarn", self.render("--set", "auth.existingSecret=tarn"))

    def test_a_parent_can_embed_the_chart_several_times(self) -> None:
        parent = self.work / "parent"
        shutil.copytree(CHART, parent / "charts/tarn")
        (parent / "Chart.yaml").write_text(json.dumps({"apiVersion": "v2", "name": "app", "version": "1.0.0", "dependencies": [
            {"name": "tarn", "version": "*", "alias": alias, "condition": f"{alias}.enabled"}
            for alias in ("redis", "jobQueue", "unused")]}))
        (parent / "values.yaml").write_text(json.dumps({
            "global": {"imageRegistry": "mirror.example", "defaultStorageClass": "fast", "unrelated": 1},
            "redis": {"enabled": True, "image": {"repository": "tarn", "tag": 20260101}}, "unused": {"enabled": False}}))
        found = self.render(release="app", chart=parent)
        self.assertNotIn("StatefulSet/app-unused", found)
        cache, queue = (found[f"StatefulSet/app-{name}"]["spec"] for name in ("redis", "jobqueue"))
        self.assertNotEqual(cache["selector"], queue["selector"])
        self.assertNotEqual(found["Secret/app-redis"]["data"], found["Secret/app-jobqueue"]["data"])
        self.assertEqual(cache["template"]["spec"]["containers"][0]["image"], "mirror.example/tarn:20260101")
        self.assertEqual(cache["volumeClaimTemplates"][0]["spec"]["storageClassName"], "fast")

    def test_monitoring_covers_each_pod_of_this_release_once(self) -> None:
        found = self.render("-f", EVERYTHING)
        selector = found["ServiceMonitor/tarn"]["spec"]["selector"]["matchLabels"]
        self.assertEqual([name for name, item in found.items() if selector.items() <= item["metadata"]["labels"].items()],
                         ["Service/tarn-headless"])
        rules = found["PrometheusRule/tarn"]["spec"]
        (self.work / "rules.yml").write_text(json.dumps(rules))
        subprocess.run(["promtool", "check", "rules", self.work / "rules.yml"], check=True, stdout=subprocess.DEVNULL)
        for rule in rules["groups"][0]["rules"]:
            self.assertIn('{namespace="shop",service="tarn-headless"', rule["expr"])

    def test_the_network_policy_opens_every_client_port_but_not_the_bus(self) -> None:
        found = self.render("-f", EVERYTHING)
        ports = re.findall(r"port ([1-9]\d+)", found["ConfigMap/tarn"]["data"]["tarn.conf"])
        _, clients, metrics = found["NetworkPolicy/tarn"]["spec"]["ingress"]
        self.assertCountEqual([str(row["port"]) for row in clients["ports"] + metrics["ports"]], ports)
        self.assertEqual(clients["from"], [{"podSelector": {"matchLabels": {"tarn-client": "true"}}}])
