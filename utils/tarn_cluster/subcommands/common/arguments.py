"""The options that most subcommands have, and the login that they describe."""

from __future__ import annotations

import argparse
import os
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

from ...command_line import Parser, checked, find_access, load_tls
from ...connection import tls
from ...connection.endpoint import FORMS_TEXT, Login, login_of, parse_endpoint_loosely, take_endpoints
from ...connection.link import Access, Address, Link, NodeError, PasswordError
from ...model.cluster import READERS
from ...model.main_port import main_address


def parse_count(text: str) -> int:
    """Parses a non-negative integer."""
    if not text.isdigit():
        raise ValueError(f"'{text}' is not a non-negative integer")
    return int(text)


def add_node_options(parser: Parser, has_tls: bool = True) -> None:
    """Adds the options for the connection to the first node."""
    parser.add_argument("--node", type=checked(parse_endpoint_loosely), metavar="ADDRESS",
                        default=os.environ.get("TARN_NODE", "127.0.0.1:6379"),
                        help=f"connect to this node or server (default: $TARN_NODE, or 127.0.0.1:6379). {FORMS_TEXT} "
                             "A host or a port alone is also accepted")
    parser.add_argument("--user", default="", help="authenticate as this ACL user")
    if has_tls:
        tls.add_options(parser)


def add_json_option(parser: Parser | argparse._MutuallyExclusiveGroup) -> None:
    """Adds --json."""
    parser.add_argument("--json", action="store_true", help="print the output as JSON")


def connect(parser: Parser, args: argparse.Namespace, **choices: bool) -> Access:
    """Logs in to --node with the `choices` of find_access(). Afterwards `args` has main ports instead of URLs.
    `refuses_eviction` is for the subcommands that find and correct a low maxmemory-clients."""
    try:
        login = login_of(take_endpoints(args), args.user)
    except ValueError as error:
        parser.error(str(error))
    encryption = load_tls(args) if login.is_tls or tls.is_wanted(args) else None
    if args.verb == "backup":
        args.node, access = _first_available([args.node, *args.fallback_node], login, encryption)
        access = access._replace(is_for_backup=True)
    else:
        access = find_access(args.node, login, encryption, **choices)
    _use_main_ports(args, access)
    return access


def _first_available(nodes: list[Address], login: Login, encryption: tls.Tls | None) -> tuple[Address, Access]:
    """Logs in to the first node that serves requests, or else to the last one. A wrong password is an error at once."""
    for node, following in zip(nodes, nodes[1:]):
        try:
            access = find_access(node, login, encryption, refuses_eviction=True)
            with closing(Link(node, access)) as link:
                link.ask("PING")    # The login also accepts a node that is loading.
            return node, access
        except PasswordError:
            raise
        except NodeError as error:
            print(f"Warning: {str(error).rstrip('.')}. Trying {following}.", file=sys.stderr)
    return nodes[-1], find_access(nodes[-1], login, encryption, refuses_eviction=True)


def _use_main_ports(args: argparse.Namespace, access: Access) -> None:
    """Replaces the standalone ports and Unix sockets of cluster nodes in the arguments with their main ports."""
    given = {name: getattr(args, name) for name in ("node", "address", "with_replica") if hasattr(args, name)}
    addresses = list({address for value in given.values() for address in ([value] if isinstance(value, Address) else value)})
    with ThreadPoolExecutor(READERS) as readers:
        found = dict(zip(addresses, readers.map(lambda address: main_address(address, access), addresses)))
    for name, value in given.items():
        setattr(args, name, found[value] if isinstance(value, Address) else [found[address] for address in value])
