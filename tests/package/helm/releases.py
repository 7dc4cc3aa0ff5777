"""Installs, upgrades and scales releases with real Kubernetes controllers, while a client writes.

tests/manifest selects the tests by the first word of their names: lifecycle, scaling, sites or example.
"""

import json
import os
import random
import signal
import subprocess
import tempfile
import threading
import unittest
import uuid
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any, Iterator

import redis
import yaml
from control_plane import CHART, TOOLS, TOP, ControlPlane, Refused
from kubelet import HostEngine, Kubelet
from pods import EXAMPLE, PASSWORD, Container, shell, wait

EVERYTHING = yaml.safe_load(Path(__file__).with_name("everything.yaml").read_text(encoding="utf-8"))
TLS = ("--tls", "--cacert", "/tls/ca.crt", "--cert", "/tls/tls.crt", "--key", "/tls/tls.key")
RELEASED_EXAMPLE = "2dece86:utils/container/kubernetes.yaml"


class Releases(unittest.TestCase):
    """Each test has a Kubernetes namespace that enforces the "restricted" Pod Security Standard."""

    @classmethod
    def setUpClass(cls) -> None:
        assert os.getpid() == 1, "start this suite with ./run"
        os.umask(0o022)
        cleanup = cls.enterClassContext(ExitStack())
        work = Path(tempfile.mkdtemp(prefix="tarn-helm-"))
        shell('mount -t tmpfs none "$1"', work)
        cleanup.callback(shell, 'umount --lazy "$1"; rmdir "$1"', work)
        cls.engine = HostEngine(work)
        cls.api = ControlPlane(work, cleanup)

    def setUp(self) -> None:
        self.api.namespace = f"shop-{uuid.uuid4().hex[:4]}"
        self.api.request("POST", "/api/v1/namespaces", {"metadata": {
            "name": self.api.namespace, "labels": {"pod-security.kubernetes.io/enforce": "restricted"}}})
        self.release = self.name = "tarn"
        self.values: dict[str, Any] = {"minReadySeconds": 0}
        self.kubelet = Kubelet(self.api, self.engine)
        self.kubelet.start()

    def tearDown(self) -> None:
        self.kubelet.done.set()
        self.kubelet.join()
        logs = TOP / "build/logs/helm" / self.id().rpartition(".")[2]
        shell('rm -rf "$2"; mkdir -p "$2"; find "$1" -maxdepth 1 -name "*.log" -exec mv -t "$2" {} +', self.engine.work, logs)

    def kubectl(self, *words: object, stdin: str = "") -> str:
        return self.api.run("kubectl", *words, stdin=stdin)

    def upgrade(self, waits: bool = True, **values: Any) -> None:
        """Installs or upgrades the release. The values stay in effect if Helm accepts them."""
        self.api.run("helm", "upgrade", "--install", self.release, CHART, "-f", "-", *["--wait"] * waits,
                     stdin=json.dumps(self.values | values))
        self.values |= values
        self.name = self.kubectl("get", "statefulset", "-l", f"app.kubernetes.io/instance={self.release}",
                                 "-o", "jsonpath={.items[0].metadata.name}")
        if waits:
            self.wait_for_rollout()

    def wait_for_rollout(self) -> None:
        def is_complete() -> bool:
            item = self.api.request("GET", f"/apis/apps/v1/namespaces/{self.api.namespace}/statefulsets/{self.name}")
            counts = {item["status"].get(field) for field in ("replicas", "readyReplicas", "updatedReplicas")}
            return item["status"].get("observedGeneration") == item["metadata"]["generation"] and counts == {item["spec"]["replicas"]}
        wait("all pods are updated and ready", is_complete)

    def pod(self, number: int) -> Container:
        return self.kubelet.containers[f"{self.name}-{number}"]

    def nodes(self, *options: str) -> list[list[str]]:
        return [line.split() for line in self.pod(0).ask(*options, "cluster", "nodes").splitlines()]

    def wait_for_shards(self, shards: int, copies: int, *options: str) -> None:
        """Waits until the cluster has only these nodes, and similar numbers of slots in all shards."""
        def is_so() -> bool:
            rows = self.nodes(*options)
            slots = {row[0]: sum(int(span.split("-")[-1]) - int(span.split("-")[0]) + 1 for span in row[8:] if "[" not in span)
                     for row in rows if row[3:4] == ["-"]}
            return len(slots) == shards and all(count > 12000 / shards and sum(row[3] == primary for row in rows) == copies - 1
                                                for primary, count in slots.items())
        wait(f"there are {shards} shards of {copies} nodes", is_so)

    def take_down(self, number: int) -> None:
        """Kills a pod, and keeps its successor pending."""
        name = f"{self.name}-{number}"
        self.kubelet.unschedulable.add(name)
        self.kubelet.signal(name, signal.SIGKILL)
        wait("the pod is pending", lambda: "nodeName" not in self.api.request("GET", f"pods/{name}").get("spec", ["nodeName"]))

    def drain(self, shards: int, replicas: int) -> None:
        done = self.pod(0).run("tarn-entrypoint", "tarn-scale", "drain", f"--shards={shards}", f"--replicas={replicas}", "--yes")
        self.assertEqual(done.returncode, 0, done.stdout)
        wait("drained pods are not ready", lambda: len(self.kubelet.endpoints.get(self.name, ())) == shards * (replicas + 1))

    def backups(self, runs: int) -> list[Path]:
        """Runs the CronJob, and returns the backups that it has kept."""
        for run in range(runs):
            self.kubectl("create", "job", f"backup-{run}", f"--from=cronjob/{self.name}-backup")
            self.kubectl("wait", "--for=condition=complete", "--timeout=2m", f"job/backup-{run}")
        return list(self.kubelet.claim(f"{self.name}-backup").glob("*/*/*.rdb"))

    @contextmanager
    def writer(self, service: str = "tarn", key: str = "redis-password") -> Iterator[list[int]]:
        """Writes to the Service's endpoints. Yields the acknowledged keys, and finally checks that all exist."""
        password = self.kubelet.data("secrets", self.name)[key]
        written, done = [], threading.Event()

        def connect() -> redis.Redis:
            return redis.Redis(random.choice(self.kubelet.endpoints[service]), 6380, password=password, socket_timeout=10)

        def write() -> None:
            while not done.wait(0.05):
                with suppress(redis.RedisError, KeyError), connect() as client:
                    client.set(len(written), "value")
                    written.append(len(written))
        thread = threading.Thread(target=write)
        thread.start()
        try:
            wait("writes succeed", lambda: len(written) > 20)
            yield written
        finally:
            done.set()
            thread.join()
        with connect() as client:
            self.assertEqual(client.exists(*written), len(written))

    def expect_update_to_wait(self, number: int, reason: str, written: list[int]) -> None:
        """The controller deletes this pod although another is down. It must keep serving until that one returns."""
        pod = self.pod(number)
        wait("the hook waits", lambda: f"Delaying shutdown. {reason}" in pod.log.read_text() or pod.outer.poll() is not None)
        self.assertIsNone(pod.outer.poll())
        count = len(written)
        wait("writes continue", lambda: len(written) > count + 150)
        self.assertIsNone(pod.outer.poll())
        self.kubelet.unschedulable.clear()
        self.wait_for_rollout()

    def test_lifecycle_with_a_degraded_upgrade_a_lost_volume_and_a_shutdown(self) -> None:
        self.upgrade()
        self.wait_for_shards(1, 3)
        secrets = self.kubelet.data("secrets", "tarn")
        with self.writer() as written:
            self.take_down(0)
            self.upgrade(waits=False, commonConfiguration="maxclients 777")
            self.expect_update_to_wait(2, "The shard needs this node", written)
            self.assertEqual({self.pod(i).ask("config", "get", "maxclients") for i in range(3)}, {"maxclients\n777"})
            self.assertEqual(self.kubelet.data("secrets", "tarn"), secrets)

            primary = next(i for i in range(3) if self.pod(i).ask("role").startswith("master"))
            old_id = self.pod(primary).ask("cluster", "myid")
            self.take_down(primary)
            wait("the volume is gone", self.api.delete(f"pvc/data-tarn-{primary}", f"pod/tarn-{primary}"))
            self.kubelet.unschedulable.clear()
            self.wait_for_rollout()
            self.wait_for_shards(1, 3)
            self.assertNotIn(old_id, [row[0] for row in self.nodes()])

            for replicas in (0, 3):
                self.kubectl("scale", "statefulset/tarn", f"--replicas={replicas}")
                wait("the pods follow", lambda count=replicas: len(self.kubelet.endpoints.get("tarn-headless", ())) == count)
            self.wait_for_rollout()
            wait("check passes", lambda: self.pod(0).run("tarn-entrypoint", "tarn-cluster", "check").returncode == 0)

        # Like Argo CD, render without access to the installed Secret.
        self.kubectl("create", "-f", "-", stdin=self.api.run("helm", "template", "tarn", CHART, "-s", "templates/jobs.yaml"))
        self.expect_refusal_in_log("generated a new cluster secret")
        self.take_down(0)
        self.take_down(1)
        self.api.run("helm", "uninstall", "tarn")
        wait("even the last copy stops", lambda: self.pod(2).outer.poll() is not None)

    def expect_refusal_in_log(self, text: str) -> None:
        wait(text, lambda: any(text in log.read_text() for log in self.engine.work.glob("tarn-check-*.log")))

    def test_scaling_up_down_and_up_again(self) -> None:
        self.upgrade()
        with self.writer():
            with self.assertRaisesRegex(Refused, "requires shardedDatabases"):
                self.upgrade(shards=2)
            self.upgrade(shards=2, shardedDatabases=0)
            self.wait_for_shards(2, 3)
            with self.assertRaisesRegex(Refused, "tarn-scale drain --shards 1 --replicas 2"):
                self.upgrade(shards=1)
            with self.assertRaisesRegex(Refused, "tarn-check"):
                self.api.run("helm", "rollback", "tarn", 1)
            self.expect_refusal_in_log("not drained: tarn-3, tarn-4, tarn-5")
            self.api.run("helm", "rollback", "tarn")    # clears the state pending-rollback
            self.drain(1, 2)
            self.upgrade(shards=1)
            self.wait_for_shards(1, 3)
            self.upgrade(shards=2)
            self.wait_for_shards(2, 3)

    def test_scaling_with_other_sharded_databases(self) -> None:
        self.upgrade(shardedDatabases="none")
        with self.writer():
            with self.assertRaisesRegex(Refused, "tarn-check"):
                self.upgrade(shards=2, shardedDatabases=1)
            self.expect_refusal_in_log("tarn-cluster databases --sharded 1")
            done = self.pod(0).run("tarn-entrypoint", "tarn-cluster", "databases", "--sharded", "1", "--yes")
            self.assertEqual(done.returncode, 0, done.stdout)
            self.upgrade(shards=2, shardedDatabases=1)
            self.wait_for_shards(2, 3)
            self.assertIn("tarn_cluster_sharded_databases:1", self.pod(5).ask("info", "cluster").split())

    def test_scaling_of_interleaved_shards_and_of_replicas_without_persistence(self) -> None:
        self.kubelet.neighbors = 2
        self.upgrade(shards=2, shardedDatabases=0, persistence={"enabled": False}, auth={"password": PASSWORD})
        self.wait_for_shards(2, 3)
        self.assertNotEqual(self.pod(0).ask("cluster", "myshardid"), self.pod(1).ask("cluster", "myshardid"))
        with self.writer():
            self.drain(1, 2)
            self.upgrade(shards=1)
            self.wait_for_shards(1, 3)
            self.upgrade(replica={"replicaCount": 3})
            self.wait_for_shards(1, 4)
            self.drain(1, 2)
            self.wait_for_shards(1, 3)

    def test_sites_are_added_grown_switched_and_drained(self) -> None:
        def use(site: str) -> None:
            self.release = self.name = f"tarn-{site}"
            other = "tarn-west" if site == "east" else "tarn-east"
            self.values["site"] = {"name": site, "remotePeers": [
                f"{other}-{i}.{other}-headless.{self.api.namespace}.svc.cluster.local" for i in range(2)]}

        def await_info(*lines: str) -> None:
            wait(" ".join(lines), lambda: set(lines) <= set(self.pod(0).ask("info", "cluster").split()))

        self.release = "tarn-east"
        self.upgrade(auth={"password": PASSWORD, "clusterSecret": "shared"}, commonConfiguration="cluster-node-timeout 3000")
        with self.writer("tarn-east"):
            for shards in (1, 2):
                for site in ("east", "west"):
                    use(site)
                    self.upgrade(shards=shards, shardedDatabases=0)
                self.wait_for_shards(shards, 6)
            with self.assertRaisesRegex(Refused, "only once"):
                self.upgrade(site={"name": "north"})
            self.assertIn("drain its release first",
                          self.pod(0).run("tarn-entrypoint", "tarn-scale", "drain", "--shards=1", "--replicas=2", "--yes").stdout)
            wait("the switchover begins", lambda: self.pod(0).ask("cluster", "site", "switch", "west") == "OK")
            await_info("tarn_site_home:west", "tarn_site_switching:0")
            for site in ("west", "east"):
                use(site)
                self.drain(1, 2)
                self.upgrade(shards=1)
            self.wait_for_shards(1, 6)
            await_info("tarn_site_promotable:1")

    def test_lifecycle_with_every_option_and_the_longest_name(self) -> None:
        for kind in ("ServiceMonitor", "PrometheusRule"):
            group, plural = "monitoring.coreos.com", f"{kind.lower()}s"
            schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
            self.api.request("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", {
                "metadata": {"name": f"{plural}.{group}"},
                "spec": {"group": group, "scope": "Namespaced", "names": {"kind": kind, "plural": plural},
                         "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}]}})
        self.kubectl("wait", "--for=condition=established", "crd", "--all")
        secret = f"{self.api.namespace}-passwords"
        self.api.request("POST", "secrets", {"metadata": {"name": secret},
                                             "stringData": {"admin": PASSWORD, "app": f"{PASSWORD}!\r\n"}})
        self.release = "long" * 13 + "1"
        self.kubelet.unschedulable.add(self.last_pod_name())
        self.upgrade(waits=False, **EVERYTHING)
        wait("two pods run", lambda: len(self.kubelet.endpoints.get(f"{self.name}-headless", ())) == 2)
        self.assertNotIn(self.name, self.kubelet.endpoints, "Sentinel clients would reach a pod that is not ready")
        self.kubelet.unschedulable.clear()
        self.wait_for_rollout()

        def ask(*words: str) -> str:
            return self.pod(0).run("redis-cli", *TLS, "--no-auth-warning", *words).stdout.strip()
        host, port = ask("-h", self.name, "-p", "26379", "sentinel", "get-master-addr-by-name", "orders").split()
        app = ("-h", host, "-p", port, "--user", "app", "--pass", f"{PASSWORD}!")
        self.assertEqual(ask(*app, "set", "it's$(id)\"", "value"), "OK")
        self.assertEqual(ask(*app, "get", "shared:1"), "")
        self.assertIn("NOPERM", ask(*app, "set", "shared:1", "value"))
        self.assertEqual(ask("auth", "prometheus", EVERYTHING["auth"]["acl"]["users"][1]["password"]), "OK")
        for option, value in {"availability-zone": "east", "maxclients": "500", "maxmemory-policy": "allkeys-lfu"}.items():
            self.assertEqual(self.pod(0).ask(*TLS, "config", "get", option), f"{option}\n{value}")
        self.assertEqual(len(self.backups(3)), 2)

        self.api.request("PATCH", f"secrets/{secret}", {"stringData": {"admin": "rotated"}})
        self.upgrade(replica={"replicaCount": 3})
        self.assertEqual(ask("-p", "6380", "-a", "rotated", "dbsize"), "1")
        self.drain(1, 2)
        self.upgrade(waits=False, replica={"replicaCount": 2})

    def last_pod_name(self) -> str:
        text = self.api.run("helm", "template", self.release, CHART, "-s", "templates/statefulset.yaml")
        return yaml.safe_load(text)["metadata"]["name"] + "-2"

    def test_lifecycle_with_a_rolled_back_secret_and_tls_turned_on_and_off(self) -> None:
        self.upgrade()
        with self.writer() as written:
            old = self.pod(2)
            self.upgrade(waits=False, auth={"clusterSecret": "another"})
            wait("one pod is cut off", lambda: self.pod(2) is not old and self.pod(2).ask("ping") == "PONG")
            self.api.run("helm", "rollback", "tarn")
            self.wait_for_rollout()
        for options in (TLS, ()):
            self.upgrade(waits=False, tls={"enabled": bool(options), "autoGenerated": True})
            wait("the old pods are gone", self.api.delete("pods", "-l", "app.kubernetes.io/instance=tarn"))
            self.wait_for_rollout()
            self.assertEqual(self.pod(0).ask(*options, "-p", "6380", "exists", *map(str, written)), str(len(written)))

    def test_lifecycle_with_rotated_credentials(self) -> None:
        self.upgrade(auth={"password": PASSWORD, "clusterSecret": "old"})
        with self.writer():
            self.upgrade(auth={"password": PASSWORD, "alternatePassword": "next",
                               "clusterSecret": "old", "alternateClusterSecret": "new"})
            self.upgrade(auth={"password": "next", "alternatePassword": PASSWORD,
                               "clusterSecret": "new", "alternateClusterSecret": "old"})
        self.upgrade(auth={"password": "next", "clusterSecret": "new"})
        self.assertIn("WRONGPASS", self.pod(0).ask("auth", PASSWORD))
        self.wait_for_shards(1, 3)

    def test_lifecycle_of_a_single_node(self) -> None:
        self.upgrade(architecture="standalone", auth={"enabled": False}, backup={"enabled": True})
        wait("the Service answers", lambda: self.pod(0).ask("-h", "tarn", "set", "key", "value") == "OK")
        self.upgrade(auth={"enabled": True, "password": PASSWORD}, image={"tag": "next"})
        pod = self.pod(0)
        self.upgrade()
        self.assertIs(self.pod(0), pod, "the salt of the checksum must survive an upgrade")
        self.assertIn("NOAUTH", self.pod(0).run("redis-cli", "get", "key").stdout)
        self.assertEqual(self.pod(0).ask("get", "key"), "value")
        with self.assertRaisesRegex(Refused, "architecture cannot be changed"):
            self.upgrade(architecture="replication")
        self.assertIn(b"value", self.backups(1)[0].read_bytes())

    def test_lifecycle_of_a_backup_job_that_is_retried_only_until_it_has_stored_a_backup(self) -> None:
        def exit_codes() -> list[int]:
            return sorted(map(int, self.kubectl("get", "pods", "-l", "job-name=second", "-o", "jsonpath={..exitCode}").split()))

        self.upgrade(architecture="standalone", backup={"enabled": True, "keep": 1})
        old = self.backups(1)[0].parent
        old.chmod(0o500)
        self.take_down(0)
        self.kubectl("create", "job", "second", "--from=cronjob/tarn-backup")
        wait("an attempt has failed", exit_codes)
        self.kubelet.unschedulable.clear()
        self.kubectl("wait", "--for=condition=failed", "--timeout=3m", "job/second")
        self.assertEqual(exit_codes()[:2], [1, os.EX_UNAVAILABLE])
        self.assertEqual(len(list(old.parent.glob("*/cluster.json"))), 2)

    def test_example_applies_over_its_released_version_and_keeps_the_last_copy(self) -> None:
        released = subprocess.run(["git", "-C", TOP, "show", RELEASED_EXAMPLE], capture_output=True, text=True, check=False)
        if released.returncode:
            self.skipTest("git does not have the released example")
        self.api.request("POST", "secrets", {"metadata": {"name": "tarn"},
                                             "stringData": {"password": PASSWORD, "cluster-secret": "secret"}})
        for text in (released.stdout, EXAMPLE.read_text(encoding="utf-8")):
            self.kubectl("apply", "-f", "-", stdin=text.replace("minReadySeconds: 10", "minReadySeconds: 0"))
            self.kubectl("wait", "--for=condition=complete", "--timeout=3m", "job/tarn-create")
            self.wait_for_rollout()
        shards = [self.pod(i).ask("cluster", "myshardid") for i in range(6)]
        self.take_down(shards.index(shards[5]))
        with self.writer("tarn-standalone", "password") as written:
            self.kubectl("set", "image", "statefulset/tarn", "tarn=registry.example/tarn:next")
            self.expect_update_to_wait(5, "The node has the last available copy", written)

    def test_example_for_compose_forms_a_cluster(self) -> None:
        services = json.loads(subprocess.check_output(
            [TOOLS / "docker-compose", "-f", TOP / "utils/container/compose.yaml", "config", "--format", "json"],
            env={"HOME": str(self.engine.work), "DOCKER_HOST": f"unix://{self.engine.work}/no-daemon",
                 "TARN_PASSWORD": "pass word", "TARN_CLUSTER_SECRET": "secret"}))["services"]
        for command, reply in ((("set", "key", "value"), "OK"), (("get", "key"), "value")):
            for name, service in services.items():
                self.kubelet.containers[name] = Container(self.engine, name, service["command"], service["environment"], 0)
            self.engine.write_hosts("".join(f"{self.engine.names[name]} {name}\n" for name in services))
            wait("all containers are healthy", lambda: not any(
                self.kubelet.containers[name].run(*service["healthcheck"]["test"][1:]).returncode
                for name, service in services.items()))
            self.wait_for_shards(1, 3)
            self.assertEqual(self.pod(1).ask("-p", "6380", *command), reply)
            for i in range(3):
                self.pod(i).stop(signal.SIGKILL)
