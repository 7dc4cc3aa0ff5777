"""Each feature of the chart works when its rendered command runs with its rendered mounts and variables.

The containers have a read-only root file system and the pods' user. releases.py covers what needs Kubernetes' controllers.
"""

import base64
import http.client
import os
import re
import ssl
import subprocess
import tempfile
import unittest
from contextlib import closing
from pathlib import Path
from typing import Any

import yaml
from bucket import SECRET, URL, Bucket
from control_plane import BRIDGE_ADDRESS, TOP
from kubelet import HostEngine
from pods import PASSWORD, Container, shell, wait
from rendered import Namespace

EVERYTHING = yaml.safe_load(Path(__file__).with_name("everything.yaml").read_text(encoding="utf-8"))
TLS = ("--tls", "--cacert", "/tls/ca.crt", "--cert", "/tls/tls.crt", "--key", "/tls/tls.key")
BACKUP = "CronJob/tarn-backup"


class Commands(unittest.TestCase):
    """Each test installs its releases into an empty namespace."""

    @classmethod
    def setUpClass(cls) -> None:
        assert os.getpid() == 1, "start this suite with ./run"
        os.umask(0o022)
        cls.work = Path(tempfile.mkdtemp(prefix="tarn-helm-"))
        shell('mount -t tmpfs none "$1"', cls.work)
        cls.addClassCleanup(shell, 'umount --lazy "$1"; rmdir "$1"', cls.work)
        cls.engine = HostEngine(cls.work)

    def setUp(self) -> None:
        self.namespace = self.enterContext(closing(Namespace(self.engine)))

    def complete(self, job: str) -> str:
        """Runs a Job that must succeed, and returns its log."""
        code, log = self.namespace.run_job(job)
        self.assertEqual(code, 0, log)
        return log

    def is_retried(self, code: int) -> bool:
        """Applies the backup Job's policy to an exit code."""
        rules = self.namespace.objects[BACKUP]["spec"]["jobTemplate"]["spec"]["podFailurePolicy"]["rules"]
        return not any(rule["action"] == "FailJob" and code in rule["onExitCodes"]["values"] for rule in rules)

    def run_notes(self) -> None:
        """Runs the commands that Helm prints after an installation."""
        commands = re.findall(r"kubectl exec .* (\S+) -- (.*)", self.namespace.notes)
        self.assertTrue(commands)
        for pod, command in commands:
            done = self.namespace.containers[pod].run(*command.split())
            self.assertEqual(done.returncode, 0, f"{command}: {done.stdout}")

    def scrape(self, pod: str) -> str:
        """Fetches the metrics as the ServiceMonitor prescribes."""
        def read(source: Any) -> bytes:
            return self.namespace.data("secrets", source["name"])[source["key"]]

        endpoint = self.namespace.objects["ServiceMonitor/tarn"]["spec"]["endpoints"][0]
        login, tls = endpoint["basicAuth"], endpoint["tlsConfig"]
        context = ssl.create_default_context(cadata=read(tls["ca"]["secret"]).decode())
        (self.work / "client.pem").write_bytes(read(tls["cert"]["secret"]) + b"\n" + read(tls["keySecret"]))
        context.load_cert_chain(self.work / "client.pem")
        ports = self.namespace.objects["Service/tarn-headless"]["spec"]["ports"]
        port = next(row["port"] for row in ports if row["name"] == endpoint["port"])
        with closing(http.client.HTTPConnection(self.engine.names[pod], port, 60)) as connection:
            connection.connect()
            connection.sock = context.wrap_socket(connection.sock, server_hostname=tls["serverName"])
            token = base64.b64encode(read(login["username"]) + b":" + read(login["password"])).decode()
            connection.request("GET", "/metrics", headers={"Authorization": f"Basic {token}", "Host": tls["serverName"]})
            return connection.getresponse().read().decode()

    def write(self, pod: Container, *options: str) -> None:
        wait("a write succeeds", lambda: pod.ask(*options, "set", "key", "value") == "OK")

    def test_the_default_cluster_serves_passes_its_hooks_and_backs_up_to_a_volume(self) -> None:
        pods = self.namespace.install({"backup": {"enabled": True, "keep": 1}})
        self.write(pods[0], "-h", "tarn", "-p", "6380")
        self.assertIn("NOAUTH", pods[0].run("redis-cli", "get", "key").stdout)
        self.run_notes()
        self.complete("Job/tarn-check")
        self.complete("Job/tarn-bind")
        self.complete(BACKUP)
        self.assertIn("Deleted 1 old backup", self.complete(BACKUP))
        (file,) = self.namespace.claim("tarn-backup").glob("tarn/*/*.rdb")
        self.assertIn(b"value", file.read_bytes())
        container = self.namespace.objects["StatefulSet/tarn"]["spec"]["template"]["spec"]["containers"][0]
        self.assertEqual(pods[2].run(*container["lifecycle"]["preStop"]["exec"]["command"]).returncode, 0)

    def test_the_example_of_the_manual_backs_up_to_s3(self) -> None:
        bucket = Bucket(self, self.work / "s3", BRIDGE_ADDRESS)
        example = re.search(r"```yaml\n(backup:.*?)```", (TOP / "docs/helm.md").read_text(encoding="utf-8"), re.DOTALL)
        backup = yaml.safe_load(example[1])["backup"] | {"extraEnvVars": bucket.values["extraEnvVars"]}
        pod = self.namespace.install({"backup": backup})[0]
        self.write(pod, "-p", "6380")

        self.namespace.add_secret(SECRET, bucket.keys | {"AWS_SECRET_ACCESS_KEY": "wrong"})
        code, log = self.namespace.run_job(BACKUP)
        self.assertTrue(code and self.is_retried(code), log)
        self.namespace.add_secret(SECRET, bucket.keys)
        self.complete(BACKUP)
        files = bucket.files()
        self.assertEqual([file.name for file in files], ["cluster.json", "config.json", "shard-1.rdb"])

        self.assertEqual(pod.ask("-p", "6380", "del", "key"), "1")
        variables = bucket.keys | {row["name"]: row["value"] for row in backup["extraEnvVars"]}
        # The test's image has no tarn-snapshot, so a local server decodes the file.
        done = pod.run("env", "TMPDIR=/data", *map("=".join, variables.items()), "tarn-entrypoint", "tarn-cluster", "restore",
                       f"{URL}/{files[0].parent}", "--node", "tarn-cluster:6379", "--server", "/usr/local/bin/tarn-server", "--yes")
        self.assertEqual(pod.ask("-p", "6380", "get", "key"), "value", done.stdout)

    def test_every_option_works_with_tls(self) -> None:
        self.namespace.add_secret("shop-passwords", {"admin": PASSWORD, "app": "secret", "next": "alternate"})
        auth = EVERYTHING["auth"] | {"existingSecretAlternatePasswordKey": "next", "alternateClusterSecret": "second"}
        backup = {"enabled": True, "extraFlags": ["--at", "now"], "alertAfterHours": 2}
        pod = self.namespace.install(EVERYTHING | {"auth": auth, "backup": backup, "replica": {"replicaCount": 3}})[0]

        def ask(*words: str) -> str:
            return pod.run("redis-cli", *TLS, "--no-auth-warning", *words).stdout.strip()
        self.complete("Job/tarn-join")
        self.complete("Job/tarn-check")
        self.run_notes()
        host, port = ask("-h", "tarn", "-p", "26379", "sentinel", "get-master-addr-by-name", "orders").split()
        app = ("-h", host, "-p", port, "--user", "app", "--pass", "secret")
        self.assertEqual(ask(*app, "set", "app:1", "value"), "OK")
        self.assertIn("NOPERM", ask(*app, "set", "other", "value"))
        for option, value in {"availability-zone": "east", "maxclients": "500", "maxmemory-policy": "allkeys-lfu",
                              "cluster-relaxed": "yes", "cluster-standalone-replica-reads": "yes"}.items():
            self.assertEqual(ask("-a", "alternate", "config", "get", option), f"{option}\n{value}")
        self.assertNotIn("\ntarn_backup_", self.scrape("tarn-3"))
        self.complete(BACKUP)
        times = dict(re.findall(r"(?m)^tarn_backup_(\w+)_timestamp_seconds (\S+)", self.scrape("tarn-3")))
        self.assertEqual(float(times["due"]) - float(times["last_success"]), 2 * 3600)

    def test_a_single_node_uses_supplied_certificates_volumes_and_remotes(self) -> None:
        directory = self.work / "certificates"
        subprocess.run([TOP / "utils/certificates", directory], check=True)
        self.namespace.add_secret("mine", {name: (directory / name).read_text() for name in ("ca.crt", "server.crt", "server.key")})
        self.namespace.add_secret("extra", {"extra.conf": "maxclients 321\n"})
        self.namespace.add_secret("remote", {"RCLONE_CONFIG_VAULT_TYPE": "alias", "RCLONE_CONFIG_VAULT_REMOTE": "/tmp"})
        pod, = self.namespace.install({
            "architecture": "standalone", "persistence": {"enabled": False},
            "tls": {"enabled": True, "existingSecret": "mine", "certFilename": "server.crt", "certKeyFilename": "server.key"},
            "extraVolumes": [{"name": "extra", "secret": {"secretName": "extra"}}],
            "extraVolumeMounts": [{"name": "extra", "mountPath": "/mnt"}],
            "extraEnvVars": [{"name": "FILE", "value": "/mnt/extra.conf"}], "extraFlags": ["--include", "$(FILE)"],
            "backup": {"enabled": True, "url": "vault://a b/", "existingSecret": "remote", "keep": 0}})
        self.assertEqual(pod.ask(*TLS, "config", "get", "maxclients"), "maxclients\n321")
        self.run_notes()
        self.complete("Job/tarn-check")
        self.complete(BACKUP)
        self.assertEqual(len(list(self.work.glob("*-tmp/a b/tarn/*/cluster.json"))), 1)

    def test_a_failed_pruning_exits_with_1_and_is_not_retried(self) -> None:
        self.namespace.objects["PersistentVolumeClaim/mine"] = {}
        pod, = self.namespace.install({"architecture": "standalone", "auth": {"enabled": False},
                                       "backup": {"enabled": True, "keep": 1, "persistence": {"existingClaim": "mine"}}})
        self.write(pod)
        self.complete(BACKUP)
        (old,) = self.namespace.claim("mine").glob("tarn/*")
        old.chmod(0o500)
        code, log = self.namespace.run_job(BACKUP)
        self.assertEqual((code, self.is_retried(code)), (1, False), log)
        self.assertIn("The backup is complete, but", log)
        self.assertEqual(len(list(old.parent.glob("*/cluster.json"))), 2)

        pod.stop()
        code, log = self.namespace.run_job(BACKUP)
        self.assertTrue(code and self.is_retried(code), log)

    def test_a_standby_site_joins_and_backs_up(self) -> None:
        for site, other in ("east", "west"), ("west", "east"):
            peers = [f"tarn-{other}-0.tarn-{other}-headless.shop.svc.cluster.local"]
            pods = self.namespace.install({"auth": {"password": PASSWORD, "clusterSecret": "shared"}, "backup": {"enabled": site == "west"},
                                           "site": {"name": site, "remotePeers": peers, "bootstrap": site == "east"}}, f"tarn-{site}")
            if site == "east":
                self.write(pods[0], "-p", "6380")
        wait("the standby site can take over", lambda: "tarn_site_promotable:1" in pods[0].ask("info", "cluster"))
        self.run_notes()
        self.complete("CronJob/tarn-west-backup")
        (file,) = self.namespace.claim("tarn-west-backup").glob("tarn-west/*/*.rdb")
        self.assertIn(b"value", file.read_bytes())
