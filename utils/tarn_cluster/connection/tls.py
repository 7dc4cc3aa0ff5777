"""TLS to servers, with the options of redis-cli."""

from __future__ import annotations

import argparse
import socket
import ssl
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Iterator, NamedTuple, Optional

from . import revocation

IP_ADDRESS_MISMATCH = 64        # OpenSSL's X509_V_ERR_IP_ADDRESS_MISMATCH


def resolve(host: str) -> set[str]:
    """Returns the IP addresses of a host, or none if the lookup fails."""
    with suppress(OSError, UnicodeError):
        return {str(row[4][0]) for row in socket.getaddrinfo(host, None)}
    return set()


@dataclass
class Names:
    """The DNS names of cluster nodes, which the topology lists by IP address. Each key is a host and a port."""

    announced: dict[tuple[str, int], str] = field(default_factory=dict)
    listed: dict[tuple[str, int], list[str]] = field(default_factory=dict)      # the peers of the node there
    verified: dict[tuple[str, int], str] = field(default_factory=dict)          # by the last handshake

    def candidates(self, address: tuple[str, int]) -> Iterator[str]:
        """Yields the node's announced hostname, and then the listed names that resolve to its address."""
        if address in self.announced:
            yield self.announced[address]
        for name in sorted(set().union(*self.listed.values())):
            if name != address[0] and address[0] in resolve(name):
                yield name


class Tls(NamedTuple):
    """How connections are encrypted, and which servers are trusted."""

    context: ssl.SSLContext
    server_name: str            # that certificates must have; empty: see load()
    revoked: frozenset[revocation.Identity] = frozenset()
    words: tuple[str, ...] = ("--tls",)     # the options that ask tarn-cluster or redis-cli for the same
    names: Optional[Names] = None           # only if each certificate must match its own server

    def wrap(self, connection: socket.socket, host: str) -> socket.socket:
        """Returns an encrypted connection. If the certificate lacks a node's IP address, this is a new connection on
        which it has matched one of the node's names. Failures are OSErrors."""
        if self.names is None:
            return self._shake_hands(connection, host)
        address, seconds = (host, connection.getpeername()[1]), connection.gettimeout()
        try:
            return self._shake_hands(connection, self.names.verified.get(address, host))
        except ssl.SSLCertVerificationError as error:
            if not self.names.verified.pop(address, "") and error.verify_code != IP_ADDRESS_MISMATCH:
                raise
            for name in self.names.candidates(address):
                with socket.create_connection(address, seconds) as plain, suppress(ssl.SSLCertVerificationError, UnicodeError):
                    plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                    secure = self._shake_hands(plain, name)
                    self.names.verified[address] = name
                    return secure
            raise

    def _shake_hands(self, connection: socket.socket, host: str) -> socket.socket:
        """Shakes hands, and sends the server's name (SNI). Failures are OSErrors."""
        secure = self.context.wrap_socket(connection, server_hostname=self.server_name or host)
        certificate = secure.getpeercert(binary_form=True) if self.revoked else None
        if certificate and revocation.identity_of(certificate) in self.revoked:
            secure.close()
            raise ssl.SSLError(ssl.SSL_ERROR_SSL, "certificate verify failed: certificate revoked")
        return secure


def add_options(parser: argparse.ArgumentParser, has_key: bool = True) -> None:
    """Adds --tls and the options for its files. Without `has_key`, the caller adds an option --key of its own."""
    group = parser.add_argument_group("TLS")
    group.add_argument("--tls", action="store_true", help="connect with TLS; implied by each of the following options")
    group.add_argument("--cacert", metavar="FILE",
                       help="trust the CA certificates in this file (default: the system's CAs)")
    group.add_argument("--cacertdir", metavar="DIR",
                       help="trust the CA certificates in this directory, prepared with openssl rehash")
    group.add_argument("--cert", metavar="FILE", help="authenticate with this client certificate")
    if has_key:
        group.add_argument("--key", metavar="FILE", help="private key of the client certificate")
    group.add_argument("--sni", metavar="NAME", help="require server certificates to match this name")


def is_wanted(args: argparse.Namespace) -> bool:
    """A forgotten --tls must not send a password in plain text."""
    return any((args.tls, args.cacert, args.cacertdir, args.cert, args.key, args.sni))


def load(args: argparse.Namespace) -> Tls:
    """Reads the files; a ValueError names the one that is wrong.

    Without --sni, a certificate of a public authority must be for the host that we connect to. One of an authority
    that the user has named may be for any name, as with redis-cli: a cluster names its nodes by address."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    authorities = args.cacert or args.cacertdir
    context.check_hostname = bool(args.sni or not authorities)
    if args.key and not args.cert:
        raise ValueError("--key needs --cert")
    files = authorities
    try:
        if authorities:
            context.load_verify_locations(args.cacert, args.cacertdir)
        else:
            context.load_default_certs()
        files = " with ".join(filter(None, (args.cert, args.key)))
        if args.cert:
            context.load_cert_chain(args.cert, args.key)
    except OSError as error:
        raise ValueError(f"cannot load {files}: {error.strerror or error}") from None
    given = [word for name in ("cacert", "cacertdir", "cert", "key", "sni") if getattr(args, name)
             for word in (f"--{name}", getattr(args, name))]
    return Tls(context, args.sni or "", revocation.load(args.cacert, args.cacertdir), ("--tls", *given),
               None if args.sni or authorities else Names())
