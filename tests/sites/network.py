"""Two network namespaces, joined by a link with delay, jitter and loss. Neither can reach any other network."""

from __future__ import annotations

import ctypes
import fcntl
import os
import socket
import struct
import subprocess
import threading
import unittest
from contextlib import contextmanager
from typing import Iterator

LIBC = ctypes.CDLL(None, use_errno=True)
CLONE_NEWNET = 0x40000000
TUNSETIFF, IFF_TUN, IFF_NO_PI, IFF_UP = 0x400454CA, 0x1, 0x1000, 0x1
SIOCSIFFLAGS, SIOCSIFADDR, SIOCSIFDSTADDR, SIOCSIFTXQLEN = 0x8914, 0x8916, 0x8918, 0x8943
OWN_NAMESPACE = "/proc/thread-self/ns/net"
DEVICE = b"wan"
DEVICE_QUEUE_PACKETS = 10000


def _check(status: int) -> None:
    if status != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


@contextmanager
def _restoring_namespace() -> Iterator[None]:
    with open(OWN_NAMESPACE, "rb") as previous:
        try:
            yield
        finally:
            _check(LIBC.setns(previous.fileno(), CLONE_NEWNET))


def _configure(fd: int, request: int, value: bytes, device: bytes = DEVICE) -> None:
    fcntl.ioctl(fd, request, struct.pack("16s24s", device, value))


def try_private_loopback() -> None:
    """Moves the calling thread to a new namespace in which all ports are free, if it has the privilege."""
    if LIBC.unshare(CLONE_NEWNET) == 0:
        with socket.socket() as control:
            _configure(control.fileno(), SIOCSIFFLAGS, struct.pack("H", IFF_UP), b"lo")


class Namespace:
    """A network namespace with a loopback device, and a TUN device that leads to `peer_host`."""

    def __init__(self, host: str, peer_host: str) -> None:
        self.host = host
        try:
            with _restoring_namespace():
                _check(LIBC.unshare(CLONE_NEWNET))
                self._fd = os.open(OWN_NAMESPACE, os.O_RDONLY)
                self.tun = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
                _configure(self.tun, TUNSETIFF, struct.pack("H", IFF_TUN | IFF_NO_PI))
        except OSError as error:
            raise unittest.SkipTest(f"cannot create a network namespace with a TUN device: {error.strerror}") from None
        with self.entered(), socket.socket() as control:
            for request, address in ((SIOCSIFADDR, host), (SIOCSIFDSTADDR, peer_host)):
                _configure(control.fileno(), request, struct.pack("HH4s", socket.AF_INET, 0, socket.inet_aton(address)))
            _configure(control.fileno(), SIOCSIFTXQLEN, struct.pack("i", DEVICE_QUEUE_PACKETS))
            for device in (b"lo", DEVICE):
                _configure(control.fileno(), SIOCSIFFLAGS, struct.pack("H", IFF_UP), device)

    @contextmanager
    def entered(self) -> Iterator[None]:
        """Moves the calling thread here. The sockets, threads and processes that it creates stay here."""
        with _restoring_namespace():
            _check(LIBC.setns(self._fd, CLONE_NEWNET))
            yield

    def close(self) -> None:
        """Releases the namespace."""
        os.close(self.tun)
        os.close(self._fd)


class WanLink:
    """Controls relay.c, which carries the packets between two namespaces."""

    def __init__(self, program: str, first: Namespace, second: Namespace) -> None:
        self._ends = (first, second)
        self._relay = subprocess.Popen(  # pylint: disable=consider-using-with
            [program, str(first.tun), str(second.tun)], pass_fds=(first.tun, second.tun), bufsize=0,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self._lock = threading.Lock()
        self._delay_us = self._jitter_us = self._loss = 0.0
        self._fault = ""
        self._bytes_per_second = 0

    def shape(self, round_trip_ms: float, jitter_ms: float = 0, loss: float = 0) -> None:
        """Each direction adds up to `jitter_ms` to its delay, and drops the fraction `loss` of its packets."""
        self._delay_us, self._jitter_us, self._loss = round_trip_ms * 500, jitter_ms * 1000, loss
        self._exchange()

    def limit(self, bytes_per_second: int) -> None:
        """Limits the rate of each direction; 0 removes the limit."""
        self._bytes_per_second = bytes_per_second
        self._exchange()

    def cut(self) -> None:
        """Drops all new packets until heal()."""
        self._fault = "cut"
        self._exchange()

    def stall(self) -> None:
        """Holds all packets until heal()."""
        self._fault = "stall"
        self._exchange()

    def heal(self) -> None:
        """Ends a cut or a stall."""
        self._fault = ""
        self._exchange()

    def bytes_from(self, source: Namespace) -> int:
        """The bytes delivered from this side so far, including TCP and IP headers."""
        return self._exchange()[self._ends.index(source)]

    def close(self) -> None:
        """Ends the relay."""
        self._relay.communicate()

    def _exchange(self) -> list[int]:
        assert self._relay.stdin and self._relay.stdout
        with self._lock:
            loss = 1 if self._fault == "cut" else self._loss
            self._relay.stdin.write(b"%d %d %d %d %d\n" % (
                self._delay_us, self._jitter_us, loss * 1e6, self._fault == "stall", self._bytes_per_second))
            return [int(word) for word in self._relay.stdout.readline().split()]
