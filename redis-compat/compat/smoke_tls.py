"""Smoke runs with TLS: what utils/run starts, used by Redis' tools, client libraries and openssl."""

import contextlib
import os
import re
import subprocess
import tempfile
from typing import Dict, Iterator, List, Tuple

from .cluster import RUN, lock_run_ports, wait_until
from .server import REDIS_SERVER, die_with_parent, port_pick
from .smoke import TOP, Skipped, expect, npm_modules, tool_run


def _environment(program: str, folder: str) -> Dict[str, str]:
    if program == REDIS_SERVER:
        raise Skipped("it starts Tarn")
    return dict(os.environ, TARN_SERVER=os.path.abspath(program), TARN_TLS_FOLDER=folder, TARN_CLUSTER_FOLDER=folder)


def _cli_options(folder: str) -> List[str]:
    return ["--tls", "--cacert", f"{folder}/ca.crt", "--cert", f"{folder}/client.crt", "--key", f"{folder}/client.key"]


@contextlib.contextmanager
def _started(program: str) -> Iterator[Tuple[str, str]]:
    """Runs utils/run --tls. Gives the port and the folder of the certificates."""
    port = str(port_pick())
    with tempfile.TemporaryDirectory(prefix="redis-compat-") as folder:
        with subprocess.Popen(  # pylint: disable=subprocess-popen-preexec-fn
                [RUN, "--tls", "--port", port, "--dir", folder, "--workers", "3", "--metrics-port", "0"],
                stdout=subprocess.DEVNULL, env=_environment(program, folder), preexec_fn=die_with_parent) as server:
            try:
                wait_until("the server answers",
                           lambda: tool_run(["redis-cli", "-p", port, *_cli_options(folder), "PING"]) == "PONG\n")
                yield port, folder
            finally:
                server.kill()


def tls_tools(program: str) -> None:
    """utils/run --tls with redis-cli and redis-benchmark (both hiredis), redis-py and openssl s_client"""
    with _started(program) as (port, folder):
        options = ["-p", port, *_cli_options(folder)]
        expect(tool_run(["redis-cli", *options], b"SET a b\nGET a\n"), "^OK\nb\n$")
        expect(tool_run(["redis-cli", "-p", port, "PING"]), "This port requires TLS")
        expect(tool_run(["redis-benchmark", *options, "-q", "-t", "set,get", "-n", "400", "-c", "5", "-P", "16",
                         "-d", "50000"]), "GET: .* requests per second")
        tool_run(["/usr/bin/python3", "-B", os.path.join(TOP, "compat", "check_redis_py.py"), port],
                 env=_environment(program, folder))
        s_client = ["openssl", "s_client", "-connect", f"127.0.0.1:{port}", "-ign_eof", "-verify_return_error",
                    "-verify_hostname", "localhost", "-CAfile", f"{folder}/ca.crt", "-cert", f"{folder}/client.crt",
                    "-key", f"{folder}/client.key"]
        for version in ("2", "3"):
            for session, kind in (("-sess_out", "New"), ("-sess_in", "Reused")):
                expect(tool_run([*s_client, f"-tls1_{version}", session, f"{folder}/session"], b"PING\r\nQUIT\r\n"),
                       rf"{kind}, TLSv1\.{version}", r"\+PONG")
        tool_run(["redis-cli", *options, "CONFIG", "SET", "tls-protocols", "TLSv1.2", "tls-session-caching", "no",
                  "tls-ciphers", "ECDHE-ECDSA-AES128-SHA256"])
        expect(tool_run([*s_client, "-reconnect"], b"QUIT\r\n"),
               r"(?s)^(?!.*Reused).*New, TLSv1\.2, Cipher is ECDHE-ECDSA-AES128-SHA256")


def tls_node_clients(program: str) -> None:
    """ioredis and node-redis with TLS"""
    modules = npm_modules()
    with _started(program) as (port, folder):
        for script, protocol in (("check_ioredis.js", "2"), ("check_node_redis.js", "3")):
            tool_run(["node", os.path.join(TOP, "npm", script), port, protocol],
                     env=dict(_environment(program, folder), NODE_PATH=modules))


def utils_run_cluster_tls(program: str) -> None:
    """utils/run --cluster --tls, and redis-cli in it"""
    with lock_run_ports(), tempfile.TemporaryDirectory(prefix="redis-compat-") as folder:
        environment = _environment(program, folder)
        try:
            output = tool_run([RUN, "--cluster", "--tls", "--cluster-node-timeout", "5000"], env=environment)
            expect(output, r"6 nodes in 1 shard \(and 2 without slots\)", "Use all shards: ",
                   re.escape(" ".join(_cli_options(folder))))
            port = re.findall(r"redis-cli -c -p (\d+)", output)[0]
            cli = ["redis-cli", *_cli_options(folder)]
            wait_until("a key is set", lambda: tool_run([*cli, "-c", "-p", port, "SET", "key", "value"]) == "OK\n")
            wait_until("the check finds nothing", lambda: tool_run([*cli, "--cluster", "check", f"127.0.0.1:{port}"]))
        finally:
            tool_run([RUN, "--cluster", "stop"], env=environment)


SMOKES = (tls_tools, tls_node_clients)
# It looks for free ports as utils_run_cluster does, so the two must not run at once.
CLUSTER_SMOKES = (utils_run_cluster_tls,)
