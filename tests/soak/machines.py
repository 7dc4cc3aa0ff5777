"""Machines on a private network. Each has its own network namespace, so servers use their documented ports."""

from __future__ import annotations

import ctypes
import itertools
import os
import re
import shutil
import signal
import subprocess
import time
import unittest
from contextlib import closing, suppress
from http.client import HTTPConnection, HTTPException
from pathlib import Path

from clocks import Clocks
from configurations import TOP, Chart, Documented, Settings

CLONE_NEWNET, CLONE_NEWNS = 0x40000000, 0x20000
SUBNET = "192.0.2"
PORT, STANDALONE_PORT, METRICS_PORT = 6379, 6380, 9121
REPLY_SECONDS_MAX = 5
STOP_SECONDS_MAX = 90
HOSTS_BYTES = 8192
# These paths are moved into a machine's directory.
PATHS = re.compile(r"(?<![\w/.])/(?:etc/tarn|var/lib/tarn|var/log/tarn|data|config|secret|tls)\b")
# Reports go to standard error, also under utils/test.
SANITIZERS = {"ASAN_OPTIONS": "quarantine_size_mb=16:verify_asan_link_order=0",
              "TSAN_OPTIONS": "halt_on_error=1:allow_addr2line=1",
              "UBSAN_OPTIONS": "print_stacktrace=1"}
REPORT = re.compile(r"(?s)(?:(?:ERROR|WARNING): \w+Sanitizer|runtime error): .{,6000}")


def run(*words: object) -> None:
    """Runs a program, which must succeed."""
    subprocess.run(list(map(str, words)), check=True)


class Network:
    """A bridge, a hosts file and the clocks. The calling process moves into this network, and can reach no other."""

    def __init__(self, root: Path) -> None:
        if ctypes.CDLL(None).unshare(CLONE_NEWNET | CLONE_NEWNS) != 0:
            raise unittest.SkipTest("no permission to create namespaces")
        self.root = root
        self.clocks = Clocks(root)
        self.names = {"localhost": "127.0.0.1"}
        self.numbers = itertools.cycle(range(2, 255))
        run("mount", "--make-rprivate", "/")
        for name, text in ("hosts", ""), ("nsswitch.conf", "hosts: files\n"):
            (root / name).write_text(text)
            run("mount", "--bind", root / name, f"/etc/{name}")
        run("sh", "-ec", "ip link set lo up; ip link add name lan address 02:00:00:00:00:01 type bridge; "
            f"ip address add {SUBNET}.1/24 dev lan; ip link set lan up")
        (root / "bin").mkdir()
        (root / "bin/tarn-server").symlink_to(os.environ["TARN_SERVER"])
        (root / "bin/tarn-entrypoint").symlink_to(TOP / "utils/container/entrypoint")

    def new_address(self) -> str:
        """Returns an address that no name refers to."""
        return next(ip for number in self.numbers if (ip := f"{SUBNET}.{number}") not in self.names.values())

    def publish(self) -> None:
        """Updates the hosts file with one write, so that no lookup finds it empty."""
        with open(self.root / "hosts", "r+b", buffering=0) as file:
            file.write("".join(f"{ip} {name}\n" for name, ip in self.names.items()).encode().ljust(HOSTS_BYTES, b"\n"))


class Machine:
    """An address, a disk and a server process."""

    def __init__(self, network: Network, label: str, configuration: Documented | Chart, settings: Settings) -> None:
        self.network, self.label, self.configuration, self.settings = network, label, configuration, settings
        self.root = network.root / label
        self.data = self.path(configuration.data_path)
        self.output = self.path("/var/log/tarn/tarn-server.log")
        self.process: subprocess.Popen[bytes] | None = None
        self.ip = ""
        self.added_uptime_seconds = 0
        self._installed: list[Path] = []
        self._enter = ["nsenter", f"--net={self.root}/net"]
        self.output.touch()
        self.path("/net").touch()
        run("unshare", f"--net={self.root}/net", "ip", "link", "set", "lo", "up")
        run("ip", "link", "add", "name", label, "up", "master", "lan", "type", "veth", "peer", "name", "eth0",
            "netns", self.root / "net")
        self.set_address(network.new_address())

    def __repr__(self) -> str:
        return f"{self.label} ({self.ip})"

    @property
    def name(self) -> str:
        """The DNS name of the machine that these settings were written for."""
        return self.configuration.name(self.settings.site, self.settings.index, self.settings.domain)

    def path(self, path: str) -> Path:
        """Returns where a path of this machine really is, and creates its parent directory."""
        real = self.root / path.lstrip("/")
        real.parent.mkdir(parents=True, exist_ok=True)
        return real

    def set_address(self, ip: str) -> None:
        """The hardware address follows from the IP address, so that no ARP cache becomes stale."""
        self.ip = ip
        run(*self._enter, "sh", "-ec", f"ip address flush dev eth0; ip address add {ip}/24 dev eth0; "
            f"ip link set eth0 address 02:00:00:00:00:{int(ip.rpartition('.')[2]):02x} up")

    def start(self) -> None:
        """Installs the current settings, and starts the server without waiting for it."""
        def relocate(text: str) -> str:
            return PATHS.sub(rf"{self.root}\g<0>", text)
        assert not self.process
        installation = self.configuration.install(self.settings)
        while self._installed:
            self._installed.pop().unlink()
        for path, text in installation.files.items():
            self._installed.append(self.path(path))
            self.path(path).write_text(relocate(text))
        self.data.mkdir(exist_ok=True)
        environment = {**os.environ, **SANITIZERS, "PATH": f"{self.network.root}/bin:{os.environ['PATH']}",
                       **self.network.clocks.environment(self.label),
                       **{name: relocate(value) for name, value in installation.environment.items()}}
        added = self.added_uptime_seconds
        aging = ["unshare", "--time", f"--monotonic={added}", f"--boottime={added}"] if added else []
        with self.output.open("ab") as output:
            self.process = subprocess.Popen(  # pylint: disable=consider-using-with
                [*self._enter, *aging, "setpriv", "--pdeathsig", "KILL", *map(relocate, installation.command)],
                env=environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output)

    def send(self, number: signal.Signals) -> None:
        """Sends a signal to the server, which must be running."""
        self.expect_alive()
        assert self.process
        self.process.send_signal(number)

    def reap(self, expected: int) -> None:
        """Waits until the server has exited with this status."""
        assert self.process
        with suppress(subprocess.TimeoutExpired):
            self.process.wait(STOP_SECONDS_MAX)
        self.expect_no_report()
        assert self.process.returncode == expected, f"the exit status of {self} is {self.process.returncode}"
        self.process = None

    def expect_alive(self) -> None:
        """Fails if the server has exited by itself."""
        if self.process and self.process.poll() is not None:
            self.expect_no_report()
            raise AssertionError(f"{self} exited by itself with status {self.process.returncode}")

    def expect_no_report(self) -> None:
        """Fails if a sanitizer has reported an error."""
        report = REPORT.search(self.output.read_text(errors="replace"))
        assert not report, f"sanitizer report of {self}: {report[0]}"

    def copy_disk(self, target: Path) -> None:
        """Takes a disk snapshot of the running server."""
        assert self.process
        self.send(signal.SIGSTOP)
        os.waitid(os.P_PID, self.process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
        run("cp", "-a", "--sparse=always", self.data, target)
        self.send(signal.SIGCONT)

    def replace_disk(self, source: Path | None = None) -> None:
        """Gives the stopped server an empty disk, or a copy of a disk snapshot."""
        assert not self.process
        if self.data.is_mount():
            run("umount", self.data)
        shutil.rmtree(self.data, ignore_errors=True)
        if source:
            run("cp", "-a", source, self.data)

    def resize_disk(self, free_bytes: int) -> None:
        """Leaves so much free disk space. The first call moves the data to a tmpfs, and needs a stopped server."""
        if not self.data.is_mount():
            assert not self.process
            former = self.data.rename(self.data.with_name("former-disk"))
            self.data.mkdir()
            run("mount", "-t", "tmpfs", "none", self.data)
            run("cp", "-aT", former, self.data)
            shutil.rmtree(former)
        run("mount", "-o", f"remount,size={shutil.disk_usage(self.data).used + free_bytes}", self.data)

    def cpu_seconds(self) -> float:
        """Returns the CPU time of the server, including its threads that have ended."""
        clock = ctypes.c_int()
        assert self.process and ctypes.CDLL(None).clock_getcpuclockid(self.process.pid, ctypes.byref(clock)) == 0
        return time.clock_gettime(clock.value)

    def is_healthy(self, check: str) -> bool:
        """Whether /health/CHECK returns 200."""
        return self.health(check) is not None

    def health(self, check: str) -> str | None:
        """Returns the body of /health/CHECK if its status is 200."""
        with suppress(OSError, HTTPException), closing(HTTPConnection(self.ip, METRICS_PORT, REPLY_SECONDS_MAX)) as http:
            http.request("GET", f"/health/{check}")
            response = http.getresponse()
            if response.status == 200:
                return response.read().decode()
        return None
