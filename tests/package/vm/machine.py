"""A virtual machine that QEMU emulates with one CPU, and a client that writes to it from outside.

The guest's only network device leads to the test's own network namespace, which has no other link. utils/package-test
creates that namespace. The test is its process 1, so QEMU cannot outlive the test.
"""

import itertools
import os
import shutil
import socket
import subprocess
import threading
import time
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Callable, Iterator

import redis
from pods import shell

GUEST_ADDRESS, HOST_ADDRESS = "10.99.0.1", "10.99.0.254"
SHELL_PORT = 2323   # as in prepare-guest
PATIENCE_SECONDS = 1800
PASSWORD = "test-password"
WRITES_MAX = 1_000_000
# With norandmaps, QEMU can reuse a program's translated code. The checks of the timers fail on a busy host.
# Coarse timers save context switches, which are slow to emulate.
KERNEL_OPTIONS = "root=/dev/vda rw console=ttyS0 quiet panic=-1 mitigations=off norandmaps no_timer_check tsc=reliable highres=off"


def step(text: str) -> None:
    print(f"  {text}")


def wait(what: str, happened: Callable[[], object]) -> None:
    """Polls slowly, because the guest's CPU time is scarce. A connection error counts as "not yet"."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while True:
        with suppress(OSError, redis.ConnectionError, redis.TimeoutError):
            if happened():
                return
        assert time.monotonic() < deadline, f"this did not happen: {what}"
        time.sleep(2)


def connect(address: str = GUEST_ADDRESS, port: int = 6379, timeout: int = 120) -> redis.Redis:
    return redis.Redis(address, port, password=PASSWORD, socket_timeout=timeout, socket_connect_timeout=10,
                       decode_responses=True)


class Machine:
    """Boots a new disk with the files of ROOT. The directory ROOT.run has the disk and the console's output."""

    def __init__(self, root: Path, memory_gib: int) -> None:
        assert os.getpid() == 1, "start this test with utils/package-test"
        self.root, self.memory_gib, self.work = root, memory_gib, root.with_suffix(".run")
        shutil.rmtree(self.work, ignore_errors=True)
        self.work.mkdir()
        shell("""truncate -s 32G "$2"; mkfs.ext4 -q -d "$1" "$2"
            ip link set lo up; ip tuntap add tap0 mode tap; ip address add "$3/24" dev tap0; ip link set tap0 up""",
              root, self.work / "disk", HOST_ADDRESS)
        self.boot()

    def boot(self) -> None:
        """Starts QEMU, and waits until systemd has started all units."""
        self.qemu = subprocess.Popen([  # pylint: disable=consider-using-with
            *f"""qemu-system-x86_64 -accel tcg -cpu Westmere -smp 1 -m {self.memory_gib}G -nodefaults -display none -no-reboot
                -drive file=disk,format=raw,if=virtio -nic tap,ifname=tap0,script=no,downscript=no,model=virtio-net-pci
                -chardev file,id=console,path=console.log,append=on -serial chardev:console""".split(),
            "-kernel", self.root / "boot/kernel", "-initrd", self.root / "boot/initrd",
            "-append", KERNEL_OPTIONS], cwd=self.work)
        wait("the guest has booted", lambda: self.run("systemctl is-system-running --wait || true") in ("running", "degraded"))
        self.expect("", "systemctl --failed --no-legend; ip route show default")

    def reboot(self) -> None:
        self.run("systemd-run --on-active=3 --timer-property=AccuracySec=1 systemctl reboot")
        self.qemu.wait(PATIENCE_SECONDS)
        self.boot()

    def cut_power(self) -> None:
        """Loses the guest's page cache. Unlike a real disk, the virtual one keeps writes that were not flushed."""
        self.qemu.kill()
        self.qemu.wait()

    def run(self, script: str) -> str:
        """Runs a Bash script as root in the guest, and returns its output. Every command must succeed."""
        assert self.qemu.poll() is None, f"QEMU has exited: see {self.work}/console.log"
        with socket.create_connection((GUEST_ADDRESS, SHELL_PORT), 30) as connection:
            connection.settimeout(PATIENCE_SECONDS)
            connection.sendall(script.encode())
            connection.shutdown(socket.SHUT_WR)
            output, _, code = connection.makefile(errors="replace").read().rpartition("exit code ")
        assert code == "0\n", f"{script}\n{output}exit code {code}"
        return output.strip()

    def expect(self, expected: str, script: str) -> None:
        found = self.run(script)
        assert found == expected, f"{script}\nexpected: {expected}\nfound: {found}"

    def expect_no_oom_kill(self) -> None:
        self.expect("oom_kill 0", "grep oom_kill /proc/vmstat")

    @contextmanager
    def collecting(self, script: str) -> Iterator[None]:
        """After a failure, saves the output of the script."""
        try:
            yield
        except Exception:
            (self.work / "failure.log").write_text(self.run(f"set +e; {script}; true"))
            print(f"FAILED: see {self.work}/failure.log")
            raise


class Writer:
    """Writes each key once, and remembers the acknowledged keys."""

    def __init__(self, address: str, pause_seconds: float) -> None:
        self.address, self.pause_seconds = address, pause_seconds
        self.numbers = itertools.count()
        self.acknowledged: list[int] = []
        self.errors: list[str] = []

    @staticmethod
    def value(number: int) -> str:
        return f"{number}," * (1 + number * 37 % 500)

    def _write(self, done: threading.Event) -> None:
        with connect(self.address, timeout=15) as client:
            while not done.wait(self.pause_seconds) and (number := next(self.numbers)) < WRITES_MAX:
                try:
                    client.set(number, self.value(number))
                    self.acknowledged.append(number)
                except redis.RedisError as error:
                    self.errors.append(str(error))
                    done.wait(0.5)

    @contextmanager
    def writing(self, connections: int = 1) -> Iterator[None]:
        done = threading.Event()
        threads = [threading.Thread(target=self._write, args=(done,)) for _ in range(connections)]
        for thread in threads:
            thread.start()
        try:
            self.wait_for_writes(20)
            yield
        finally:
            done.set()
            for thread in threads:
                thread.join()

    def wait_for_writes(self, count: int) -> None:
        target = len(self.acknowledged) + count
        wait("writes succeed", lambda: len(self.acknowledged) >= target)

    def verify(self) -> None:
        """Checks the value of every acknowledged key, and reports the errors since the last check."""
        numbers, errors, self.errors = list(self.acknowledged), self.errors, []
        with connect(self.address) as client:
            for start in range(0, len(numbers), 200):
                batch = numbers[start:start + 200]
                lost = [number for number, value in zip(batch, client.mget(batch)) if value != self.value(number)]
                assert not lost, f"acknowledged writes are lost: {lost}"
        step(f"  all {len(numbers)} acknowledged writes exist; {len(errors)} failed {sorted(set(errors)) or ''}")
