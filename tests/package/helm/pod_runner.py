"""Starts a pod's command with exactly the variables and mounts that its spec declares."""

import os
import re
from abc import ABC, abstractmethod
from contextlib import suppress
from pathlib import Path
from typing import Any

from pods import Container, Engine


class PodRunner(ABC):
    """A subclass supplies the objects that pods refer to."""

    def __init__(self, engine: Engine) -> None:
        self.engine = engine
        self.containers: dict[str, Container] = {}      # the latest of each pod name

    @abstractmethod
    def claim(self, name: str) -> Path | None:
        """Returns the directory of a claim, or None if the claim is not usable."""

    @abstractmethod
    def data(self, kind: str, name: str) -> dict[str, bytes]:
        """Returns the contents of one of the secrets or configmaps."""

    def signal(self, name: str, number: int) -> None:
        """Signals the pod's process, if it is still running."""
        with suppress(ValueError, ProcessLookupError):
            os.kill(int(self.containers[name].first_process()), number)

    def start_pod(self, pod: Any) -> bool:
        """Returns false if the pod must wait for a volume or a Secret."""
        name, spec = pod["metadata"]["name"], pod["spec"]
        container = spec["containers"][0]
        volumes = {volume["name"]: self._volume(pod, volume) for volume in spec["volumes"]}
        secrets = [self.data("secrets", row["secretRef"]["name"]) for row in container.get("envFrom", ())]
        if not all([*volumes.values(), *secrets]):
            return False
        env = {key: value.decode() for secret in secrets for key, value in secret.items()}
        env |= {row["name"]: value for row in container["env"] if (value := self._variable(pod, row)) is not None}
        args = [re.sub(r"\$\((\w+)\)", lambda found: env[found[1]], word) for word in container.get("args", [])]
        mounts = [(volumes[mount["name"]], mount["mountPath"]) for mount in container["volumeMounts"]]
        self.containers[name] = Container(self.engine, name, args, env, spec["securityContext"]["runAsUser"],
                                          container.get("command", ()), mounts)
        return True

    def _variable(self, pod: Any, row: Any) -> str | None:
        if "value" in row:
            return row["value"]
        (kind, source), = row["valueFrom"].items()
        if kind == "fieldRef":
            part, field, label = re.fullmatch(r"(\w+)\.(\w+)(?:\['(.*)'\])?", source["fieldPath"]).groups()
            return pod[part][field].get(label, "") if label else pod[part][field]
        data = self.data("secrets" if kind == "secretKeyRef" else "configmaps", source["name"])
        return None if source.get("optional") and source["key"] not in data else data[source["key"]].decode()

    def _volume(self, pod: Any, volume: Any) -> Path | None:
        """Returns the volume's directory, or None if a source is missing."""
        directory = (self.claim(volume["persistentVolumeClaim"]["claimName"]) if "persistentVolumeClaim" in volume
                     else self.engine.work / f"{pod['metadata']['uid']}-{volume['name']}")
        if not directory:
            return None
        directory.mkdir(exist_ok=True)
        if "emptyDir" in volume or "persistentVolumeClaim" in volume:
            os.chown(directory, 0, pod["spec"]["securityContext"]["fsGroup"])
            directory.chmod(0o2770)
            return directory
        for entry in volume.get("projected", {}).get("sources", [volume]):
            source = entry.get("secret") or entry["configMap"]
            data = self.data("secrets" if "secret" in entry else "configmaps", source.get("name") or source["secretName"])
            for item in source.get("items", [{"key": key, "path": key} for key in data]):
                if item["key"] in data:
                    (directory / item["path"]).write_bytes(data[item["key"]])
                elif not source.get("optional"):
                    return None
        return directory
