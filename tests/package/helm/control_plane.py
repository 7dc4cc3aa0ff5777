"""A real etcd, API server and controller manager, and the clients for them."""

import http.client
import json
import os
import secrets
import ssl
import subprocess
from collections.abc import Callable
from contextlib import ExitStack, closing, suppress
from pathlib import Path
from typing import Any

from pods import wait

TOP = Path(__file__).parents[3]
CHART = TOP / "utils/helm/tarn"
TOOLS = Path(os.environ["KUBERNETES_TOOLS"])
PORT = 6443
# The test's own address in the network of the pods.
BRIDGE_ADDRESS = "10.99.0.254"
CONTROLLERS = "statefulset,job,endpointslice,garbagecollector,serviceaccount,pvc-protection,disruption"


class Refused(AssertionError):
    """A client failed. The text is its output."""


class Clients:
    """Runs helm and kubectl without the user's environment or kubeconfig."""

    def __init__(self, work: Path, port: int = 0) -> None:
        self.work, self.token, self.namespace = work, secrets.token_hex(), "shop"
        self.kubeconfig = work / "kubeconfig"
        self.kubeconfig.touch(0o600)
        self.kubeconfig.write_text(json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{"name": "test", "cluster": {"server": f"https://127.0.0.1:{port}",
                                                      "certificate-authority": str(work / "ca.crt")}}],
            "users": [{"name": "test", "user": {"token": self.token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}]}))

    def run(self, program: str, *words: object, stdin: str = "") -> str:
        done = subprocess.run([TOOLS / program, "--kubeconfig", self.kubeconfig, "-n", self.namespace, *map(str, words)],
                              env={"HOME": str(self.work)}, input=stdin, capture_output=True, text=True, check=False)
        if done.returncode:
            raise Refused(done.stdout + done.stderr)
        return done.stdout

    def delete(self, *words: str) -> Callable[[], bool]:
        """Starts to delete objects, and returns a function that tells whether they are gone.

        kubectl's own wait can hang if a StatefulSet reuses a name at once, so this compares UIDs.
        """
        def read_uids() -> set[str]:
            return set(self.run("kubectl", "get", *words, "--ignore-not-found", "--no-headers",
                                "-o", "custom-columns=:metadata.uid").split())
        old = read_uids()
        assert old, f"nothing to delete: {words}"
        self.run("kubectl", "delete", "--wait=false", *words)
        return lambda: old.isdisjoint(read_uids())


class ControlPlane(Clients):
    """Uses fixed ports, so it must run in a network namespace of its own."""

    def __init__(self, work: Path, cleanup: ExitStack, bind: str = "127.0.0.1", controllers: str = CONTROLLERS) -> None:
        super().__init__(work, PORT)
        self.cleanup = cleanup
        subprocess.run([TOP / "utils/certificates", work], check=True)
        self.tls = ssl.create_default_context(cafile=work / "ca.crt")
        (work / "tokens").write_text(f"{self.token},test,test,system:masters\n")

        def is_ready() -> bool:
            assert server.poll() is None, (work / "kube-apiserver.out").read_text()
            with suppress(OSError):
                return self.request("GET", "/api/v1/namespaces/default")["kind"] == "Namespace"
            return False

        self.start("etcd", "--listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379 "
                           "--listen-peer-urls http://127.0.0.1:2380")
        server = self.start("kube-apiserver", f"""--etcd-servers http://127.0.0.1:2379 --bind-address {bind} --secure-port {PORT}
            --advertise-address {BRIDGE_ADDRESS} --service-cluster-ip-range 10.98.0.0/24 --token-auth-file tokens
            --tls-cert-file server.crt --tls-private-key-file server.key --service-account-issuer test
            --kubelet-preferred-address-types InternalIP
            --service-account-key-file client.crt --service-account-signing-key-file client.key""")
        wait("the API server is ready", is_ready)
        self.start("kube-controller-manager",
                   f"--kubeconfig kubeconfig --secure-port 0 --leader-elect=false --controllers {controllers}")

    def start(self, program: str, options: str) -> subprocess.Popen[bytes]:
        """Runs a program until the cleanup. Its output goes to PROGRAM.out."""
        with open(self.work / f"{program}.out", "wb") as log:
            # pylint: disable=consider-using-with
            process = self.cleanup.enter_context(
                subprocess.Popen([TOOLS / program, *options.split()], cwd=self.work, env={}, stdout=log, stderr=log))
        self.cleanup.callback(process.kill)
        return process

    def request(self, method: str, path: str, body: Any = None) -> Any:
        """Returns an object, or a Status. A relative path is in the current namespace."""
        path = path if path.startswith("/") else f"/api/v1/namespaces/{self.namespace}/{path}"
        headers = {"Authorization": f"Bearer {self.token}",
                   "Content-Type": "application/merge-patch+json" if method == "PATCH" else "application/json"}
        with closing(http.client.HTTPSConnection("127.0.0.1", PORT, timeout=60, context=self.tls)) as connection:
            connection.request(method, path, body and json.dumps(body), headers)
            return json.load(connection.getresponse())
