"""Finds the main TCP port of a server that the user has named by its standalone port or its Unix socket."""

from __future__ import annotations

import re
from contextlib import closing, suppress
from typing import Dict, Iterator, Optional

from ..connection.link import LOCAL_HOST, Access, Address, Link, NodeError
from .node import info_lines, own_row, parse_info

# A server that hangs is reported by the command itself, which waits longer.
PROBE_SECONDS_MAX = 2.0
LOCAL_BY_WILDCARD = {"*": LOCAL_HOST, "0.0.0.0": LOCAL_HOST, "::": "::1", "::*": "::1"}


def _read_info(link: Link) -> Dict[str, str]:
    """Returns the section of INFO that describes the server and its listeners."""
    return parse_info(link.text("INFO", "server"))


def _is_same_server(link: Link, info: Dict[str, str]) -> bool:
    """Whether the link leads to the process that has sent this INFO. Closes the link."""
    with closing(link), suppress(NodeError):
        return _read_info(link).get("run_id") == info["run_id"]
    return False


def behind_standalone_port(given: Address, access: Access, info: Dict[str, str]) -> Optional[Address]:
    """Returns the main port, if INFO is from a standalone port, and the same server answers at the address that it
    announces. Behind a port mapping, that address may belong to another server. The certificate of the main port may
    match the name that was given."""
    if "tarn_node_address" not in info:
        return None
    if access.tls and access.tls.names:
        access.tls.names.listed.setdefault(given, [given.host])
    address = Address.parse(info["tarn_node_address"])
    return address if _is_same_server(Link(address, access), info) else None


def _tcp_candidates(link: Link, info: Dict[str, str]) -> Iterator[Address]:
    """Yields the address that a cluster node announces, and then those at which the server listens."""
    if info.get("redis_mode", info.get("server_mode")) == "cluster":
        yield own_row(link).address
    kind = "tls" if link.access.tls else "tcp"
    for line in (text for name, text in info.items() if name.startswith("listener") and text.startswith(f"name={kind},")):
        port = int(line.rpartition("port=")[2])
        for host in re.findall("bind=-?([^,]+)", line):
            yield Address(LOCAL_BY_WILDCARD.get(host, host), port)
    if not info_lines(info, "listener"):      # before Redis 7.2
        yield Address(LOCAL_HOST, int(info["tcp_port"]))


def tcp_address(path: Address, access: Access) -> Optional[Address]:
    """Returns a TCP address at which the server of a Unix socket answers, or None. The run ID must match, because the
    socket may lead into a container."""
    with closing(Link(path, access)) as link:
        info = _read_info(link)
        for address in _tcp_candidates(link, info):
            if address.port and _is_same_server(Link(address, access, PROBE_SECONDS_MAX), info):
                return address
    return None


def main_address(given: Address, access: Access) -> Address:
    """Returns the address by which the cluster knows a node. Any other address stays as it is: that of a main port, of
    a server without a cluster, or of a server that does not answer at both ports."""
    with closing(Link(given, access, PROBE_SECONDS_MAX)) as link, suppress(NodeError):
        info = _read_info(link)
        if not given.port and info.get("redis_mode", info.get("server_mode")) == "cluster":
            return tcp_address(given, access) or given
        return behind_standalone_port(given, access, info) or given
    return given
