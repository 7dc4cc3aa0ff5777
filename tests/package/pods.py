"""Runs the image as an engine would, and the example for Kubernetes as its controllers would.

    pods.py ROOT IMAGE.JSON

utils/package-test starts this in namespaces of its own, so no process, mount or address outlives it.
Names are lines of a shared /etc/hosts.
"""

import base64
import json
import os
import re
import shlex
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Any, Callable, Dict, List, Sequence, Tuple

import yaml

EXAMPLE = Path(__file__).parents[2] / "utils/container/kubernetes.yaml"
PASSWORD = "a \"quoted' pass\\word $HOME #1"
PATIENCE_SECONDS = 180


def shell(script: str, *words: object) -> None:
    subprocess.run(["sh", "-ec", script, "-", *map(str, words)], check=True)


def wait(what: str, happened: Callable[[], bool]) -> None:
    deadline = time.monotonic() + PATIENCE_SECONDS
    while not happened():
        assert time.monotonic() < deadline, f"this did not happen: {what}"
        time.sleep(0.5)


class Engine:
    """A read-only image, and a network in which each container gets a new address."""

    def __init__(self, root: str, description: str, work: Path) -> None:
        self.root, self.work = root, work
        self.config = json.loads(Path(description).read_text(encoding="utf-8"))["OCIv1"]["config"]
        self.addresses = 0
        self.names: Dict[str, str] = {}
        (work / "hosts").touch(0o644)
        (work / "secret").mkdir(0o755)
        (work / "secret/password").write_text(PASSWORD + "\n")
        (work / "secret/cluster-secret").write_text("of the nodes\n")
        shell("""mkdir -p "$1/secret"; touch "$1/etc/hosts"; echo 'hosts: files' >"$1/etc/nsswitch.conf"
            mount --bind -o ro "$1" "$1"; mount --rbind /dev "$1/dev"
            mount --bind -o ro "$2/hosts" "$1/etc/hosts"; mount --bind -o ro "$2/secret" "$1/secret"
            mkdir -p /run/netns; mount -t tmpfs none /run/netns
            ip link add bridge0 type bridge; ip link set bridge0 up""", root, work)

    def network(self, name: str) -> str:
        """A new network namespace, to which the name leads from now on."""
        self.addresses += 1
        network, address = f"pod{self.addresses}", f"10.99.0.{self.addresses}"
        shell("""ip netns add $1; ip link add $1 type veth peer eth0 netns $1; ip link set $1 master bridge0 up
            ip -n $1 address add $2/24 dev eth0; ip -n $1 link set eth0 up; ip -n $1 link set lo up""",
              network, address)
        self.register(name, address)
        return network

    def register(self, name: str, address: str) -> None:
        """Publishes the address of a new container."""
        self.names[name] = f"{address} {name}.tarn.shop.svc.cluster.local {name}.tarn {name}\n"
        self.write_hosts("".join(self.names.values()))

    def write_hosts(self, lines: str) -> None:
        """Replaces all names. The file is mounted and in use, so it changes in place and never shrinks."""
        with open(self.work / "hosts", "r+", encoding="utf-8") as hosts:
            hosts.write(f"127.0.0.1 localhost\n{lines}".ljust(os.fstat(hosts.fileno()).st_size, "\n"))


class Container:
    """One run of the image. Its volume is the one that the last container of that name had.

    `command` replaces the entrypoint, and `mounts` are pairs of a directory and its path in the container."""

    def __init__(self, engine: Engine, name: str, args: Sequence[str], env: Dict[str, str], user: int,
                 command: Sequence[str] = (), mounts: Sequence[Tuple[Path, str]] = ()) -> None:
        volume = engine.work / name
        volume.mkdir(exist_ok=True)
        if user:
            os.chown(volume, 0, user)  # as fsGroup does
            volume.chmod(0o2770)
        self.log = engine.work / f"{name}.log"
        self.as_user = ["env", "-i", "PATH=/usr/local/bin:/usr/bin", *(f"{key}={env[key]}" for key in env)]
        if user:
            self.as_user += ["setpriv", f"--reuid={user}", f"--regid={user}", "--clear-groups",
                             "--no-new-privs", "--bounding-set=-all"]
        script = "".join(shlex.join(["mount", "--bind", str(source), engine.root + target]) + "; "
                         for source, target in [(volume, "/data"), *mounts])
        script += 'mount -t proc proc "$1/proc"; root=$1; shift; exec chroot "$root" "$@"'
        words = [*command, *args] if command else [*engine.config["Entrypoint"], *(args or engine.config["Cmd"])]
        with open(self.log, "ab") as log:
            os.chown(self.log, user, user)  # so that hooks can reopen it, as under runc
            self.outer = subprocess.Popen(  # pylint: disable=consider-using-with
                ["nsenter", f"--net=/run/netns/{engine.network(name)}", "unshare", "--mount", "--pid", "--fork",
                 "sh", "-ec", script, "-", engine.root, "env", "-C", engine.config["WorkingDir"],
                 *self.as_user, *words],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def first_process(self) -> str:
        return subprocess.run(["pgrep", "-P", str(self.outer.pid)], stdout=subprocess.PIPE, check=False,
                              text=True).stdout.strip()

    def run(self, *command: str) -> "subprocess.CompletedProcess[str]":
        """As `docker exec`."""
        assert self.outer.poll() is None, self.log.read_text()
        enter = ["nsenter", "--target", self.first_process(), "--all", "--root", "--wd"]
        return subprocess.run([*enter, *self.as_user, *command], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, check=False, text=True, timeout=PATIENCE_SECONDS)

    def ask(self, *words: str) -> str:
        return self.run("tarn-entrypoint", "redis-cli", *words).stdout.strip()

    def stop(self, number: int = signal.SIGTERM) -> int:
        os.kill(int(self.first_process()), number)
        return self.outer.wait(PATIENCE_SECONDS)


def try_alone(engine: Engine) -> None:
    print("  started by root, the server is process 1 of user 999, and lets other hosts in")
    server = Container(engine, "alone", [], {}, 0)
    wait("the server answers", lambda: server.ask("-h", "alone.tarn", "set", "key", "value") == "OK")
    assert re.search(r"Name:\ttarn-server\n.*Uid:\t999\t", server.run("cat", "/proc/1/status").stdout, re.DOTALL)
    assert server.stop() == 0

    print("  the next container has the data, and takes a command that was written for Redis")
    server = Container(engine, "alone", ["redis-server", "--appendonly", "yes"],
                       {"TARN_PASSWORD_FILE": "/secret/password"}, 0)
    wait("the server has its data", lambda: server.ask("get", "key") == "value")
    assert server.run("tarn-scale", "--help").returncode == 0
    assert "NOAUTH" in server.run("redis-cli", "ping").stdout
    assert server.stop() == 0


def pod_start(engine: Engine, name: str, spec: Dict[str, Any], machine: str) -> Container:
    fields = {"metadata.name": name, "metadata.namespace": "shop", "spec.nodeName": machine}
    container = spec["containers"][0]
    env = {row["name"]: row.get("value") or fields[row["valueFrom"]["fieldRef"]["fieldPath"]]
           for row in container["env"]}
    args = [re.sub(r"\$\((\w+)\)", lambda found: env[found[1]], word) for word in container["args"]]
    return Container(engine, name, args, env, spec["securityContext"]["runAsUser"])


def passes(pod: Container, spec: Dict[str, Any], probe: str) -> bool:
    """Whether the pod answers this probe of the example with the status 200. A probe has no password."""
    container = spec["containers"][0]
    get = container[probe]["httpGet"]
    port = next(row["containerPort"] for row in container["ports"] if row["name"] == get["port"])
    return pod.run("bash", "-c", f'exec 3<>/dev/tcp/127.0.0.1/{port}; printf %s "$0" >&3; cat <&3',
                   f"GET {get['path']} HTTP/1.0\r\n\r\n").stdout.startswith("HTTP/1.1 200")


def try_example(engine: Engine) -> None:
    specs = {item["kind"]: item["spec"] for item in yaml.safe_load_all(EXAMPLE.read_text(encoding="utf-8"))}
    count, spec = specs["StatefulSet"]["replicas"], specs["StatefulSet"]["template"]["spec"]
    keys = [f"key{i}" for i in range(20)]

    def start(i: int) -> Container:
        return pod_start(engine, f"tarn-{i}", spec, f"machine-{i // 2}")

    def start_job() -> Container:
        return pod_start(engine, "job", specs["Job"]["template"]["spec"], "machine-0")

    def wait_for(pod: Container) -> None:
        wait("a pod is ready", lambda: passes(pod, spec, "readinessProbe") and passes(pod, spec, "livenessProbe"))
        wait("it sees a whole cluster", lambda: "cluster_state:ok" in pod.ask("cluster", "info")
             and "fail" not in pod.ask("cluster", "nodes"))

    def check_keys() -> None:
        for key in keys:
            wait(f"{key} is served", lambda key=key: pods[0].ask("-c", "get", key) == key)
            wait(f"{key} is served at the standalone port",
                 lambda key=key: pods[0].ask("-h", "tarn-1.tarn", "-p", "6380", "get", key) == key)

    print("  the job makes a cluster of the pods, whose clients are sent to names")
    job = start_job()
    pods: List[Container] = [start(i) for i in range(count)]
    assert job.outer.wait(PATIENCE_SECONDS) == 0, job.log.read_text()
    moved = re.compile(r"MOVED \d+ tarn-\d\.tarn\.shop\.svc\.cluster\.local:6379")
    wait("a client is sent to a name", lambda: any(moved.match(pod.ask("get", "key")) for pod in pods))
    for key in keys:
        wait(f"{key} is written", lambda key=key: pods[0].ask("-c", "set", key, key) == "OK")
    assert "cluster_size:1" in pods[0].ask("cluster", "info").split(), "the operator has not chosen sharding"
    assert pods[0].run("tarn-entrypoint", "tarn-cluster", "rebalance", "--yes").returncode == 0
    wait("check finds nothing", lambda: pods[0].run("tarn-entrypoint", "tarn-cluster", "check").returncode == 0)
    login = base64.b64encode(f"default:{PASSWORD}".encode()).decode()
    assert "\nredis_up 1\n" in pods[0].run(
        "bash", "-c", 'exec 3<>/dev/tcp/tarn-1.tarn/9121; printf %s "$0" >&3; cat <&3',
        f"GET /metrics HTTP/1.1\r\nHost: tarn-1.tarn\r\nAuthorization: Basic {login}\r\n\r\n").stdout

    print("  an update replaces one pod after the other")
    for i in reversed(range(count)):
        assert pods[i].run(*spec["containers"][0]["lifecycle"]["preStop"]["exec"]["command"]).returncode == 0
        assert pods[i].stop() == 0
        pods[i] = start(i)
        wait_for(pods[i])
    check_keys()

    print("  all pods are killed, and find each other at new addresses; the job changes nothing")
    for pod in pods:
        pod.stop(signal.SIGKILL)
    pods = [start(i) for i in range(count)]
    for pod in pods:
        wait_for(pod)
    assert start_job().outer.wait(PATIENCE_SECONDS) == 0
    check_keys()
    for pod in pods:
        pod.stop(signal.SIGKILL)


def main(root: str, description: str) -> None:
    os.umask(0o022)
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as work:
        engine = Engine(root, description, Path(work))
        try:
            try_alone(engine)
            try_example(engine)
        except (AssertionError, subprocess.TimeoutExpired):
            shell('tail -n 15 "$1"/*.log', work)
            raise


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2])
