"""Runs the pods of rendered releases without Kubernetes. Nothing is restarted, and Services include pods that are not ready."""

import base64
import json
import signal
import uuid
from pathlib import Path
from typing import Any

import yaml
from control_plane import CHART, Clients
from kubelet import HostEngine, passes_readiness
from pod_runner import PodRunner
from pods import PATIENCE_SECONDS, Container, wait


class Namespace(PodRunner):
    """Holds the objects that Helm has rendered and those that the test has supplied, by "kind/name"."""

    def __init__(self, engine: HostEngine) -> None:
        super().__init__(engine)
        self.clients = Clients(engine.work)
        self.objects: dict[str, Any] = {}
        self.notes = ""         # of the latest release
        self._servers: list[Any] = []
        self._uid = uuid.uuid4().hex

    def close(self) -> None:
        for name, container in self.containers.items():
            self.signal(name, signal.SIGKILL)
            container.outer.wait(PATIENCE_SECONDS)

    def claim(self, name: str) -> Path | None:
        return self.engine.work / f"{self._uid}-{name}" if f"PersistentVolumeClaim/{name}" in self.objects else None

    def data(self, kind: str, name: str) -> dict[str, bytes]:
        item = self.objects.get(f"{'Secret' if kind == 'secrets' else 'ConfigMap'}/{name}", {})
        return {key: base64.b64decode(value) if kind == "secrets" else value.encode() for key, value in item.get("data", {}).items()}

    def add_secret(self, name: str, data: dict[str, str]) -> None:
        self.objects[f"Secret/{name}"] = {"data": {key: base64.b64encode(text.encode()) for key, text in data.items()}}

    def render(self, values: dict[str, Any], release: str = "tarn") -> None:
        """Adds or replaces the objects of a release. Running pods are not affected."""
        found = json.loads(self.clients.run("helm", "install", release, CHART, "--dry-run=client", "-o", "json", "-f", "-",
                                            stdin=json.dumps(values)))
        self.notes = found["info"]["notes"]
        for text in found["manifest"], *(hook["manifest"] for hook in found["hooks"]):
            self.objects |= {f"{item['kind']}/{item['metadata']['name']}": item for item in yaml.load_all(text, yaml.CSafeLoader)}

    def install(self, values: dict[str, Any], release: str = "tarn") -> list[Container]:
        """Starts the servers of a release, and waits until they are ready."""
        self.render(values, release)
        spec = self.objects[f"StatefulSet/{release}"]["spec"]
        pods = []
        for number in range(spec["replicas"]):
            name, volumes = f"{release}-{number}", list(spec["template"]["spec"]["volumes"])
            for claim in spec.get("volumeClaimTemplates", ()):
                volume = claim["metadata"]["name"]
                self.objects[f"PersistentVolumeClaim/{volume}-{name}"] = claim
                volumes.append({"name": volume, "persistentVolumeClaim": {"claimName": f"{volume}-{name}"}})
            pods.append(self._start(name, spec["template"], volumes=volumes, nodeName=f"machine-{number}", subdomain=spec["serviceName"]))
        self._servers += pods
        self._publish_names()
        for pod in pods:
            wait(f"{pod['metadata']['name']} is ready", lambda pod=pod: self._is_ready(pod))
        return [self.containers[pod["metadata"]["name"]] for pod in pods]

    def run_job(self, prefix: str) -> tuple[int, str]:
        """Runs one pod of the Job or CronJob whose "kind/name" starts with the prefix. Returns its exit code and its log."""
        (spec,) = (item["spec"] for name, item in self.objects.items() if name.startswith(prefix))
        name = f"job-{uuid.uuid4().hex[:8]}"
        self._start(name, (spec["jobTemplate"]["spec"] if "jobTemplate" in spec else spec)["template"])
        return self.containers[name].outer.wait(PATIENCE_SECONDS), self.containers[name].log.read_text()

    def _start(self, name: str, template: Any, **fields: Any) -> Any:
        pod = {"metadata": {**template["metadata"], "name": name, "uid": uuid.uuid4().hex}, "spec": template["spec"] | fields}
        assert self.start_pod(pod), f"a volume or Secret of {name} is missing"
        return pod

    def _is_ready(self, pod: Any) -> bool:
        name = pod["metadata"]["name"]
        assert self.containers[name].outer.poll() is None, self.containers[name].log.read_text()
        return passes_readiness(self.engine.names[name], pod["spec"]["containers"][0])

    def _publish_names(self) -> None:
        lines = []
        for key, item in self.objects.items():
            kind, _, service = key.partition("/")
            for pod in self._servers:
                if kind == "Service" and item["spec"]["selector"].items() <= pod["metadata"]["labels"].items():
                    name = pod["metadata"]["name"]
                    hosts = [service] + [f"{name}.{service}"] * (service == pod["spec"]["subdomain"])
                    lines += [f"{self.engine.names[name]} {host}.{self.clients.namespace}.svc.cluster.local {host}\n" for host in hosts]
        self.engine.write_hosts("".join(lines))
