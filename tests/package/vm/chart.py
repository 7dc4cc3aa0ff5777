"""Runs the Helm chart and the real image on one Kubernetes node, while a client writes to the Service.

    chart.py WORK      WORK: the directory of utils/package-test

The virtual machine runs the kubelet, containerd, kube-proxy and the pods. The control plane, the scheduler, CoreDNS,
an S3 server and the client run outside the emulator. Volumes are local directories.
"""

import json
import sys
import unittest
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from bucket import SECRET, Bucket
from control_plane import CONTROLLERS, PORT, ControlPlane
from machine import GUEST_ADDRESS, HOST_ADDRESS, PASSWORD, PATIENCE_SECONDS, Machine, Writer, connect, step, wait
from pods import shell

POD_NETWORK, SERVICE_NETWORK = "10.97.0.0/24", "10.98.0.0/24"   # as in prepare-node and control_plane.py
VOLUMES = 8
TIMEOUT = f"--timeout={PATIENCE_SECONDS}s"
# The kubelet deletes a pod's log with the pod, but a hard link stays.
KEEP_LOGS = "cp -alf /var/log/pods /root || true"
# Six pods share one slow CPU.
VALUES = {"image": {"repository": "localhost/tarn", "pullPolicy": "Never"}, "auth": {"password": PASSWORD},
          "resources": {"requests": {"cpu": "100m"}}, "jobResources": {"requests": {"cpu": "100m"}}, "backup": {"enabled": True},
          "commonConfiguration": "cluster-node-timeout 30000\nappendfsync always"}
# Answers are cached for 30 seconds, as in many clusters. No query is forwarded.
COREFILE = """cluster.local {
    errors
    cache 30
    kubernetes {
        kubeconfig kubeconfig test
        ttl 30
    }
}
. {
    template ANY ANY {
        rcode NXDOMAIN
    }
}
"""


class Cluster:
    """A Kubernetes cluster whose namespace enforces the "restricted" Pod Security Standard."""

    def __init__(self, machine: Machine, cleanup: ExitStack) -> None:
        self.machine = machine
        self.api = ControlPlane(machine.work, cleanup, "0.0.0.0", f"{CONTROLLERS},persistentvolume-binder")
        self.api.start("kube-scheduler", "--kubeconfig kubeconfig --secure-port 0 --leader-elect=false")
        (machine.work / "Corefile").write_text(COREFILE)
        self.api.start("coredns", "-conf Corefile")
        self.create("v1", "Namespace", self.api.namespace)
        self.kubectl("label", "namespace", self.api.namespace, "pod-security.kubernetes.io/enforce=restricted")
        self._add_volumes()
        self._add_node()

    def kubectl(self, *words: object, stdin: str = "") -> str:
        return self.api.run("kubectl", *words, stdin=stdin)

    def create(self, version: str, kind: str, name: str, **fields: Any) -> None:
        self.kubectl("create", "-f", "-", stdin=json.dumps({"apiVersion": version, "kind": kind, "metadata": {"name": name}, **fields}))

    def _add_volumes(self) -> None:
        """Like a new file system, each volume belongs to root and has a lost+found directory."""
        self.machine.run(f"mkdir -p -m 700 /volumes/{{1..{VOLUMES}}}/lost+found")
        self.create("storage.k8s.io/v1", "StorageClass", "local", provisioner="kubernetes.io/no-provisioner",
                    volumeBindingMode="WaitForFirstConsumer")
        self.kubectl("annotate", "storageclass/local", "storageclass.kubernetes.io/is-default-class=true")
        any_node = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "Exists"}]}
        for number in range(1, VOLUMES + 1):
            self.create("v1", "PersistentVolume", f"volume-{number}", spec={
                "storageClassName": "local", "capacity": {"storage": "20Gi"}, "accessModes": ["ReadWriteOnce"],
                "local": {"path": f"/volumes/{number}"}, "nodeAffinity": {"required": {"nodeSelectorTerms": [any_node]}}})

    def _add_node(self) -> None:
        shell('ip route add "$2" via "$1"; ip route add "$3" via "$1"', GUEST_ADDRESS, POD_NETWORK, SERVICE_NETWORK)
        config = json.loads(self.api.kubeconfig.read_text())
        config["clusters"][0]["cluster"] = {"server": f"https://{HOST_ADDRESS}:{PORT}", "tls-server-name": "localhost",
                                            "certificate-authority": "ca.crt"}
        self.machine.run(f"""cd /etc/kubernetes
            echo '{json.dumps(config)}' >kubeconfig
            echo '{(self.api.work / "ca.crt").read_text()}' >ca.crt""")
        self.start_node()
        self.kubectl("wait", TIMEOUT, "--for=create", "node/guest")
        self.kubectl("wait", TIMEOUT, "--for=condition=ready", "node/guest")
        # The controller that removes this taint does not run, because it would evict the pods of a slow node.
        self.kubectl("taint", "node", "guest", "node.kubernetes.io/not-ready-")

    def start_node(self) -> None:
        self.machine.run(f"""cd /etc/kubernetes
            modprobe -a br_netfilter nf_conntrack
            systemctl set-environment GOGC=800 GODEBUG=asyncpreemptoff=1   # saves CPU time
            systemctl start containerd
            systemd-run --same-dir -u kubelet kubelet --kubeconfig kubeconfig --config kubelet.yaml \
                --node-ip {GUEST_ADDRESS} --housekeeping-interval 10m
            systemd-run --same-dir -u kube-proxy kube-proxy --kubeconfig kubeconfig --proxy-mode nftables --iptables-sync-period 10m""")

    def deploy(self, version: str, *options: str) -> None:
        """Installs or upgrades to the chart and the image of a version: "released" or "current"."""
        chart = self.machine.work / version
        # The probes are not configurable. In a copy of the chart, their periods and timeouts become ten times as long.
        shell('cp -RT "$1" "$2"; sed -Ei "s/(period|timeout)Seconds: [0-9]+/&0/" "$2/templates/statefulset.yaml"',
              self.machine.root.parent / version / "source/utils/helm/tarn", chart)
        self.api.run("helm", "upgrade", "--install", "tarn", chart, "-f", "-", f"--set=image.tag={version}", *options,
                     "--wait", "--wait-for-jobs", TIMEOUT, stdin=json.dumps(VALUES))
        self.kubectl("rollout", "status", "statefulset/tarn", TIMEOUT)

    def run_backup(self, name: str) -> None:
        """Runs the CronJob once, as the Job `name`. Its first attempt must succeed."""
        self.kubectl("create", "job", name, "--from=cronjob/tarn-backup")
        wait("an attempt has ended", lambda: self.kubectl("get", "job", name, "-o", "jsonpath={.status.succeeded}{.status.failed}"))
        assert not self.kubectl("get", "pods", "--field-selector=status.phase=Failed"), "a Job needed a second attempt"

    def pods(self) -> dict[str, Any]:
        """Returns the status of each server's pod."""
        items = self.api.request("GET", "pods?labelSelector=statefulset.kubernetes.io/pod-name")["items"]
        return {item["metadata"]["name"]: item["status"] for item in items}

    def ask(self, pod: str, *command: str) -> Any:
        with connect(self.pods()[pod]["podIP"]) as client:
            return client.execute_command(*command)

    def wait_for_shards(self, shards: int, restarts: int = 0) -> None:
        """Waits until the shards have three ready pods each, no other nodes, and similar numbers of slots."""
        def is_so() -> bool:
            containers = [status for pod in self.pods().values() for status in pod.get("containerStatuses", ())]
            assert all(status["restartCount"] <= restarts for status in containers), containers
            if sum(status["ready"] and status["restartCount"] == restarts for status in containers) != 3 * shards:
                return False
            rows = [line.split() for line in self.ask("tarn-0", "CLUSTER", "NODES").splitlines()]
            slots = {row[0]: sum(int(span.split("-")[-1]) - int(span.split("-")[0]) + 1 for span in row[8:] if "[" not in span)
                     for row in rows if row[3] == "-"}
            return len(slots) == shards and all(count > 12000 / shards and sum(row[3] == primary for row in rows) == 2
                                                for primary, count in slots.items())
        wait(f"there are {shards} complete shards", is_so)


def install(cluster: Cluster) -> Writer:
    step("the released chart is installed")
    cluster.deploy("released")
    cluster.wait_for_shards(1)
    return Writer(cluster.api.request("GET", "services/tarn")["spec"]["clusterIP"], pause_seconds=0.5)


def upgrade(cluster: Cluster) -> None:
    step("an upgrade replaces all pods, and maxmemory follows their memory limit")
    released = cluster.ask("tarn-0", "INFO")["redis_git_sha1"]
    cluster.deploy("current", "--reuse-values")
    cluster.wait_for_shards(1)
    for pod in cluster.pods():
        info = cluster.ask(pod, "INFO")
        assert info["redis_git_sha1"] != released and info["maxmemory"] >> 20 == 1024 * 70 // 100, info


def lose_volume(cluster: Cluster) -> None:
    step("the primary's pod and volume are deleted, and the new pod rejoins")
    pod = next(pod for pod in cluster.pods() if cluster.ask(pod, "ROLE")[0] == "master")
    old_id = cluster.ask(pod, "CLUSTER", "MYID")
    wait("the volume is gone", cluster.api.delete(f"pvc/data-{pod}", f"pod/{pod}"))
    cluster.wait_for_shards(1)
    assert old_id not in cluster.ask(pod, "CLUSTER", "NODES")


def add_shard(cluster: Cluster) -> None:
    step("a second shard joins, and gets slots")
    cluster.deploy("current", "--set=shards=2,shardedDatabases=0")
    cluster.wait_for_shards(2)


def back_up(cluster: Cluster) -> None:
    step("the backup Job saves both shards")
    cluster.run_backup("backup")
    cluster.machine.expect("2", 'ls "$(dirname /volumes/*/tarn/*/cluster.json)"/*.rdb | wc -l')


def back_up_to_s3(cluster: Cluster) -> None:
    step("with backup.url, the backup Job uploads both shards to an S3 server")
    with ExitStack() as cleanup:
        owner = unittest.TestCase()
        cleanup.callback(owner.doCleanups)
        bucket = Bucket(owner, cluster.machine.work / "s3", HOST_ADDRESS)
        cluster.create("v1", "Secret", SECRET, stringData=bucket.keys)
        cluster.deploy("current", "--reuse-values", f"--set-json=backup={json.dumps(bucket.values)}")
        cluster.run_backup("backup-s3")
        files = bucket.files()
        assert [file.name for file in files] == ["cluster.json", "config.json", "shard-1.rdb", "shard-2.rdb"], files


def cut_power(cluster: Cluster) -> None:
    step("after a power cut, all pods find each other at new addresses")
    cluster.machine.cut_power()
    cluster.machine.boot()
    cluster.start_node()
    cluster.wait_for_shards(2, restarts=1)


def delete_all_pods(cluster: Cluster) -> None:
    step("all pods are deleted together, and return")
    wait("the old pods are gone", cluster.api.delete("pods", *cluster.pods()))
    cluster.wait_for_shards(2)


def uninstall(cluster: Cluster) -> None:
    step("uninstalling stops all pods")
    cluster.api.run("helm", "uninstall", "tarn")
    wait("the pods are gone", lambda: not cluster.pods())


def main() -> None:
    machine = Machine(Path(sys.argv[1]) / "node", memory_gib=8)
    with ExitStack() as cleanup, machine.collecting(f"journalctl -n 500; {KEEP_LOGS}; tail -n 200 /root/pods/*/*/*"):
        cluster = Cluster(machine, cleanup)
        writer = install(cluster)
        with writer.writing():
            for change in (upgrade, lose_volume, add_shard, back_up, back_up_to_s3, cut_power, delete_all_pods):
                machine.run(KEEP_LOGS)
                change(cluster)
                writer.wait_for_writes(10)
                writer.verify()
                machine.expect_no_oom_kill()
        uninstall(cluster)


if __name__ == "__main__":
    main()
