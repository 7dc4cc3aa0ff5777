"""The configurations that Tarn recommends, read from the README, the manual and the Helm chart.

This module only fills in what a user fills in: names, zones and secrets. A missing placeholder is an error.
"""

from __future__ import annotations

import base64
import functools
import json
import os
import re
import subprocess
import unittest
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import yaml

TOP = Path(__file__).resolve().parents[2]
CHART = TOP / "utils/helm/tarn"
ZONES = 3
ADDITION = re.compile("standby|tls|workers|compression|aged|spare|search|defaults|x[1-6]")


@dataclass(frozen=True)
class Settings:
    """The operator's choices for one machine."""

    site: str
    index: int                      # in the site's list of peers
    remote_site: str = ""
    domain: str = "one.test"
    secret: str = "first-secret"
    alternate_secret: str = ""
    password: str = "first-password"
    alternate_password: str = ""
    is_first_start: bool = True
    lines: tuple[str, ...] = ()     # appended to the configuration file


@dataclass
class Installation:
    """How a machine runs its server. Paths are those of a real machine."""

    files: dict[str, str]
    command: list[str]
    environment: dict[str, str] = field(default_factory=dict)


@functools.lru_cache
def blocks(page: str) -> dict[str, str]:
    """Returns the first configuration block of each section of a page, by heading."""
    sections = re.split(r"(?m)^## ", (TOP / page).read_text())
    return {section.partition("\n")[0]: found[1] for section in sections
            if (found := re.search(r"(?s)```conf\n(.*?)```", section))}


def fill(text: str, pattern: str, value: str) -> str:
    """Replaces a placeholder, which must exist."""
    text, count = re.subn(pattern, value, text, flags=re.MULTILINE)
    assert count, f"the documented configuration has no {pattern}:\n{text}"
    return text


def extend(base: str, lines: str) -> str:
    """Appends lines to a configuration. The last line for an option or user wins, so the earlier ones are left out, and
    each placeholder occurs once."""
    for setting in re.findall(r"(?m)^(?:user )?[\w-]+ ", lines):
        base = re.sub(rf"(?m)^{setting}.*\n", "", base)
    return base + lines


class Documented:
    """A configuration block, installed as in the Debian package."""

    data_path = "/var/lib/tarn"
    tls_paths = ("/etc/tarn/ca.crt", "/etc/tarn/server.crt", "/etc/tarn/server.key")

    def __init__(self, text: str, has_tls: bool, scale: int, spares: int) -> None:
        self.text = text + (blocks("docs/security.md")["TLS in a cluster"] if has_tls else "")
        if scale > 1 and "cluster-sharded-databases" not in text:
            self.text += "cluster-sharded-databases 0\n"
        self.nodes = scale * len(re.findall(r"(?m)^cluster-peers (.*)", text)[0].split()) + spares

    @staticmethod
    def name(site: str, index: int, domain: str) -> str:
        """Returns a machine's DNS name."""
        return f"tarn-{index}.{site}.{domain}"

    def install(self, settings: Settings) -> Installation:
        """Fills in the block, and adds the lines that the manual prescribes for sites and for rotating secrets."""
        def peers(site: str, count: int) -> str:
            return " ".join(f"{self.name(site, index, settings.domain)}:6379" for index in range(count))
        text = self.text
        if settings.remote_site:
            text = fill(text, "^cluster-peers .*", blocks("docs/sites.md")["Set up"])
            text = fill(text, "(?<=^cluster-site ).*", settings.site)
            text = fill(text, "(?<=^cluster-remote-peers ).*", peers(settings.remote_site, 2))
        text = fill(text, "(?<=^cluster-peers ).*", peers(settings.site, self.nodes))
        text = fill(text, r"\bSECRET$", settings.secret)
        text = fill(text, r"(?<=^requirepass )\S*PASSWORD$", settings.password)
        lines = [text.replace("ZONE", f"{settings.site}-{settings.index % ZONES}")]
        if settings.remote_site and settings.is_first_start:
            lines.append("cluster-bootstrap yes")
        if settings.alternate_secret:
            lines.append(f"cluster-alternate-secret {settings.alternate_secret}")
        if settings.alternate_password:
            lines.append(f"user default on >{settings.password} >{settings.alternate_password} ~* &* +@all")
        return Installation({"/etc/tarn/tarn.conf": "\n".join([*lines, *settings.lines, ""])},
                            ["tarn-server", "/etc/tarn/tarn.conf", "--dir", self.data_path])


@functools.lru_cache
def helm() -> str:
    """Returns the path of Helm, which is installed on first use."""
    said = os.environ.get("KUBERNETES_TOOLS") or subprocess.check_output(
        [TOP / "tests/package/helm/run", "templates", "--print-tools"], text=True).splitlines()[-1]
    if said.startswith("skipped: "):
        raise unittest.SkipTest(said.removeprefix("skipped: "))
    return f"{said}/helm"


@functools.lru_cache
def render(namespace: str, values: str) -> dict[str, Any]:
    """Returns the chart's objects by kind."""
    text = subprocess.check_output([helm(), "template", "tarn", CHART, "-n", namespace, "-f", "-"], input=values, text=True)
    return {item["kind"]: item for item in yaml.load_all(text, yaml.CSafeLoader) if item}


class Chart:
    """The chart's pods, with their ConfigMap, Secret, start script and entry point."""

    data_path = "/data"
    tls_paths = ("/tls/ca.crt", "/tls/tls.crt", "/tls/tls.key")

    def __init__(self, has_tls: bool, scale: int) -> None:
        self.values = {"shards": scale, "tls": {"enabled": has_tls, "existingSecret": "certificates"}}
        if scale > 1:
            self.values["shardedDatabases"] = "0"
        self.nodes = render("default", json.dumps(self.values))["StatefulSet"]["spec"]["replicas"]

    @staticmethod
    def name(site: str, index: int, domain: str) -> str:
        """Returns a pod's DNS name. Each site is a Kubernetes namespace."""
        return f"tarn-{index}.tarn-headless.{site}.svc.{domain}"

    def install(self, settings: Settings) -> Installation:
        """Renders the chart, and resolves the pod's volumes and variables as a kubelet does."""
        values = {**self.values, "clusterDomain": settings.domain, "commonConfiguration": "\n".join(settings.lines),
                  "auth": {"password": settings.password, "alternatePassword": settings.alternate_password,
                           "clusterSecret": settings.secret, "alternateClusterSecret": settings.alternate_secret}}
        if settings.remote_site:
            values["site"] = {"name": settings.site, "bootstrap": settings.is_first_start,
                              "remotePeers": [self.name(settings.remote_site, index, settings.domain) for index in (0, 1)]}
        objects = render(settings.site, json.dumps(values))
        pod = objects["StatefulSet"]["spec"]["template"]["spec"]
        files = {f"/config/{name}": text for name, text in objects["ConfigMap"]["data"].items()}
        for source in next(volume for volume in pod["volumes"] if volume["name"] == "secret")["projected"]["sources"]:
            for item in source["secret"]["items"]:
                if item["key"] in objects["Secret"]["data"]:
                    files[f"/secret/{item['path']}"] = base64.b64decode(objects["Secret"]["data"][item["key"]]).decode()
        fields = {"metadata.name": f"tarn-{settings.index}", "spec.nodeName": f"{settings.site}-{settings.index % ZONES}"}
        container = pod["containers"][0]
        environment = {item["name"]: item["value"] if "value" in item else fields[item["valueFrom"]["fieldRef"]["fieldPath"]]
                       for item in container["env"]}
        command = [re.sub(r"\$\((\w+)\)", lambda found: environment[found[1]], word)
                   for word in container["command"] + container["args"]]
        return Installation(files, command, {**environment, "SKIP_DROP_PRIVS": "yes"})


def documented() -> dict[str, str]:
    """Returns the cluster configurations of the README and of the guide, by name."""
    sessions = blocks("docs/three-nodes.md")["Run on three machines"]
    cache = extend(sessions, blocks("docs/caches.md")["Run a cache on a cluster"])
    return {"readme": next(text for text in blocks("README.md").values() if "cluster-peers" in text),
            # The user chooses which database to shard. The workload's cross-shard requests use database 0.
            "cache": fill(cache, "(?<=^cluster-sharded-databases ).*", "0"),
            "sessions": sessions,
            "queues": extend(sessions, blocks("docs/queues.md")["Run queues on a cluster"])}


def sources() -> list[str]:
    """Returns the names of all configurations."""
    return [*documented(), "chart"]


class Variant:
    """A configuration and its additions, written as in "sessions+standby+tls+workers+x2". "x2" doubles the nodes."""

    def __init__(self, text: str) -> None:
        self.text = text
        self.source, *words = text.split("+")
        if self.source not in sources() or not all(ADDITION.fullmatch(word) for word in words):
            raise ValueError(text)
        self.has_standby, self.has_tls, self.has_workers = (word in words for word in ("standby", "tls", "workers"))
        self.has_compression, self.is_aged = "compression" in words, "aged" in words
        self.has_spare, self.has_search = "spare" in words, "search" in words
        self.has_defaults = "defaults" in words
        if (self.has_spare or self.has_defaults) and self.source == "chart":
            raise ValueError(text)
        self.scale = next((int(word[1:]) for word in words if word.startswith("x")), 1)

    def read(self) -> Documented | Chart:
        """Reads the configuration from its source."""
        if self.source == "chart":
            return Chart(self.has_tls, self.scale)
        text = documented()[self.source]
        if self.has_defaults:
            text = fill(text, r"^write-quorum .*\n", "")
        return Documented(text, self.has_tls, self.scale, int(self.has_spare))

    @staticmethod
    def of_seed(seed: int) -> Variant:
        """Consecutive seeds rotate through the sources. Four rotations give each source every pair of choices among
        standby site, TLS and workers, and eight give it every combination."""
        additions = ("", "+standby+tls", "+tls+workers+x2", "+standby+workers", "+tls", "+standby", "+workers+x2",
                     "+standby+tls+workers")
        rotation, source = divmod(seed, len(sources()))
        return Variant(sources()[source] + additions[(rotation ^ source) % len(additions)])
