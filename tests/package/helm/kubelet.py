"""Stands in for the scheduler, the kubelet, volumes and DNS: runs the API server's pods with the engine of pods.py.

Names come from the real EndpointSlices. There is no proxy, so a Service's name leads directly to its pods.
"""

import base64
import http.client
import json
import os
import signal
import threading
import time
from contextlib import closing, suppress
from pathlib import Path
from typing import Any

from control_plane import BRIDGE_ADDRESS, TOP, ControlPlane
from pod_runner import PodRunner
from pods import Container, Engine, shell

MACHINES = 3
POLL_SECONDS = 0.5


class HostEngine(Engine):
    """Its image is this machine's root file system, with the programs that the Containerfile adds."""

    def __init__(self, work: Path) -> None:
        shell("""cd "$1"; mkdir -p root scratch upper/usr/local/bin upper/usr/share/tarn upper/etc
            (cd upper; mkdir data config tls backup; echo 'multi on' >etc/host.conf)
            cp "$3" "$2/utils/tarn-cluster" upper/usr/local/bin
            cp -r "$2/utils/tarn_cluster" upper/usr/share/tarn
            mkdir upper/usr/local/share; ln -s /usr/share/tarn upper/usr/local/share/tarn
            grep '^COPY utils/' "$2/utils/container/Containerfile" | while read -r _ from to; do cp "$2/$from" "upper$to"; done
            chmod -R a+rX upper
            mount -t overlay -o lowerdir=/,upperdir=upper,workdir=scratch overlay root""",
              work, TOP, Path(os.environ["TARN_SERVER"]).resolve())
        config = {"WorkingDir": "/data", "Entrypoint": ["tarn-entrypoint"], "Cmd": ["tarn-server"]}
        (work / "image.json").write_text(json.dumps({"OCIv1": {"config": config}}))
        super().__init__(str(work / "root"), str(work / "image.json"), work)
        shell("ip link set lo up; ip link set bridge0 address 02:00:00:00:00:01; ip address add $1/24 dev bridge0",
              BRIDGE_ADDRESS)

    def register(self, name: str, address: str) -> None:
        self.names[name] = address


class Kubelet(PodRunner, threading.Thread):
    """Runs the pods of the current namespace. A container that exits is not restarted."""

    def __init__(self, api: ControlPlane, engine: HostEngine) -> None:
        PodRunner.__init__(self, engine)
        threading.Thread.__init__(self, daemon=True)
        self.api = api
        self.unschedulable: set[str] = set()
        self.neighbors = 1                              # consecutive pods that share a machine
        self.endpoints: dict[str, list[str]] = {}       # the addresses of each Service
        self.done = threading.Event()
        self._statuses: dict[str, Any] = {}             # by the UID of each started pod
        self._stopping: set[str] = set()
        self._hosts = ""
        for i in range(MACHINES):
            api.request("POST", "/api/v1/nodes", {"metadata": {"name": f"machine-{i}"}})

    def run(self) -> None:
        while not self.done.wait(POLL_SECONDS):
            for pod in self.api.request("GET", "pods")["items"]:
                self._sync(pod)
            self._publish_names()
        for name in self.containers:
            self.signal(name, signal.SIGKILL)

    def claim(self, name: str) -> Path | None:
        """Binds a claim at its first use, and returns its directory."""
        claim = self.api.request("PATCH", f"persistentvolumeclaims/{name}/status", {"status": {"phase": "Bound"}})
        is_usable = "uid" in claim["metadata"] and "deletionTimestamp" not in claim["metadata"]
        return self.engine.work / claim["metadata"]["uid"] if is_usable else None

    def data(self, kind: str, name: str) -> dict[str, bytes]:
        """Returns the contents of one of the secrets or configmaps."""
        return {key: base64.b64decode(value) if kind == "secrets" else value.encode()
                for key, value in self.api.request("GET", f"{kind}/{name}").get("data", {}).items()}

    def _sync(self, pod: Any) -> None:
        name, uid = pod["metadata"]["name"], pod["metadata"]["uid"]
        if uid in self._statuses:
            self._report(pod)
        if "deletionTimestamp" in pod["metadata"]:
            if uid not in self._statuses or self._statuses[uid]["phase"] != "Running":
                self.api.request("DELETE", f"pods/{name}", {"gracePeriodSeconds": 0, "preconditions": {"uid": uid}})
            elif uid not in self._stopping:
                self._stopping.add(uid)
                threading.Thread(target=self._terminate, args=(pod, self.containers[name]), daemon=True).start()
        elif "nodeName" not in pod["spec"]:
            if name not in self.unschedulable:
                index = int(pod["metadata"]["labels"].get("apps.kubernetes.io/pod-index", 0))
                machine = f"machine-{index // self.neighbors % MACHINES}"
                self.api.request("POST", f"pods/{name}/binding", {"metadata": {"name": name}, "target": {"name": machine}})
        elif uid not in self._statuses and self.start_pod(pod):
            self._statuses[uid] = {}

    def _terminate(self, pod: Any, container: Container) -> None:
        if lifecycle := pod["spec"]["containers"][0].get("lifecycle"):
            with suppress(AssertionError):      # The container has already exited.
                print(container.run(*lifecycle["preStop"]["exec"]["command"]).stdout, end="")
        if container.outer.poll() is None:
            self.signal(pod["metadata"]["name"], signal.SIGTERM)

    def _report(self, pod: Any) -> None:
        """Updates the pod's status. A Job's podFailurePolicy needs the exit code."""
        name, uid = pod["metadata"]["name"], pod["metadata"]["uid"]
        address, code = self.engine.names[name], self.containers[name].outer.poll()
        is_ready = code is None and passes_readiness(address, pod["spec"]["containers"][0])
        status = {"phase": {None: "Running", 0: "Succeeded"}.get(code, "Failed"), "ready": str(is_ready)}
        if status != self._statuses[uid]:
            self._statuses[uid] = status
            now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
            exits = [] if code is None else [{"name": pod["spec"]["containers"][0]["name"], "state": {"terminated": {"exitCode": code}}}]
            self.api.request("PATCH", f"pods/{name}/status", {"metadata": {"uid": uid}, "status": {
                "phase": status["phase"], "podIP": address, "podIPs": [{"ip": address}], "containerStatuses": exits,
                "conditions": [{"type": "Ready", "status": status["ready"], "lastTransitionTime": now}]}})

    def _publish_names(self) -> None:
        endpoints: dict[str, list[str]] = {}
        lines, namespace = [], self.api.namespace
        for item in self.api.request("GET", f"/apis/discovery.k8s.io/v1/namespaces/{namespace}/endpointslices")["items"]:
            service = item["metadata"]["labels"]["kubernetes.io/service-name"]
            for endpoint in item["endpoints"] or []:
                if endpoint["conditions"]["ready"]:
                    address = endpoint["addresses"][0]
                    endpoints.setdefault(service, []).append(address)
                    names = [service] + ([f"{endpoint['hostname']}.{service}"] if "hostname" in endpoint else [])
                    lines += [f"{address} {name}.{namespace}.svc.cluster.local {name}\n" for name in names]
        if (hosts := "".join(sorted(lines))) != self._hosts:
            self.engine.write_hosts(hosts)
        self.endpoints, self._hosts = endpoints, hosts


def passes_readiness(address: str, container: Any) -> bool:
    if "readinessProbe" not in container:
        return True
    probe = container["readinessProbe"]
    port = next(row["containerPort"] for row in container["ports"] if row["name"] == probe["httpGet"]["port"])
    with suppress(OSError), closing(http.client.HTTPConnection(address, port, probe["timeoutSeconds"])) as connection:
        connection.request("GET", probe["httpGet"]["path"])
        return connection.getresponse().status == 200
    return False
