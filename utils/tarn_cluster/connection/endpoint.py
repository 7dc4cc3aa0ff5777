"""How a command line names a server: as an address, the path of a Unix socket, or a URL with a login.

    redis://[[USER:]PASSWORD@][HOST][:PORT][/DATABASE]      also valkey://
    rediss://...                                            with TLS; also valkeys://
    unix://[[USER:]PASSWORD@]/PATH
    PATH                                                    contains a slash, or ends with .sock

A URL may end with the parameters db, username and password, as in redis-py. src/tools/server_url.h accepts the same
forms. No message quotes a URL, because the password may be in any part of a malformed one."""

from __future__ import annotations

import argparse
import re
import sys
from dataclasses import dataclass, field, replace
from typing import Any, Iterable, List, NamedTuple, Optional, Union
from urllib.parse import unquote, urlsplit

from .link import LOCAL_HOST, USUAL_PORT, Address, is_socket_path

TLS_BY_SCHEME = {"redis": False, "valkey": False, "rediss": True, "valkeys": True, "unix": None}
PARAMETERS = ("db", "username", "password")
MALFORMED = "the URL is malformed. Percent-encode special characters in the password"
FORMS_TEXT = ("ADDRESS is HOST:PORT, the path of a Unix socket, unix:///PATH, or redis://[[USER:]PASSWORD@]HOST[:PORT]; "
              "rediss:// uses TLS.")


@dataclass(frozen=True)
class Endpoint:
    """A parsed argument. Only its address may be shown or stored."""

    address: Address
    user: str = ""
    password: str = field(default="", repr=False)
    is_tls: Optional[bool] = None       # None: no scheme says so
    database: int = 0
    is_name: bool = False               # it selects one of a cluster's nodes


class Login(NamedTuple):
    """What the URLs and --user say about connections to a server or cluster."""

    user: str
    password: str
    is_tls: bool


def is_url(path: str) -> bool:
    """Whether the first component of the path is a scheme."""
    return re.match(r"[^/]+://", path) is not None


def local_path(text: str) -> str:
    """Parses an argument that must not be a URL."""
    if is_url(text):
        raise ValueError(f"'{text}' is a URL: specify a local path")
    return text


def _parse_url(text: str) -> Endpoint:
    """Parses a URL. A login without a colon is a password, as in redis-cli, unless a parameter has the password."""
    if text.partition("://")[0].lower() not in TLS_BY_SCHEME:
        raise ValueError("a URL must begin with redis://, rediss://, valkey://, valkeys:// or unix://")
    try:
        url = urlsplit(text)
        query = {name: unquote(value, errors="strict") for name, _, value in
                 (pair.partition("=") for pair in url.query.split("&") if pair)}
        user, password = (unquote(part or "", errors="strict") for part in (url.username, url.password))
        port = USUAL_PORT if url.port is None else url.port
    except ValueError:
        raise ValueError(MALFORMED) from None
    if url.password is None and not query.get("password"):
        user, password = "", user
    if not query.keys() <= set(PARAMETERS):
        # A question mark in a password makes the rest of the URL look like parameters.
        raise ValueError(MALFORMED if "@" in url.query else "a URL can have only the parameters db, username and password")
    if url.scheme == "unix" and (url.netloc.rpartition("@")[2] or len(url.path) < 2):
        raise ValueError("a unix:// URL needs an absolute path, as in unix:///run/tarn.sock")
    database = ("" if url.scheme == "unix" else url.path[1:]) or query.get("db", "0")
    if "#" in text or not port or not re.fullmatch("[0-9]+", database):
        raise ValueError(MALFORMED)
    address = Address(unquote(url.path), 0) if url.scheme == "unix" else Address(unquote(url.hostname or LOCAL_HOST), port)
    return Endpoint(address, user or query.get("username", ""), password or query.get("password", ""),
                    TLS_BY_SCHEME[url.scheme], int(database))


def parse_url_or_path(text: str) -> Optional[Endpoint]:
    """Returns None if the text is neither. Refuses a login in any other form, such as HOST:PORT,password=PASSWORD.
    HOST:PORT@BUS-PORT is the only other form with an @ after a colon."""
    if "://" in text:
        return _parse_url(text)
    if re.search(r"(?is):.*@(?!\d+(,|$))|[,;\s]password=", text):
        raise ValueError("an address with a login must be a URL, such as one that begins with redis://")
    return Endpoint(Address(text, 0)) if is_socket_path(text) else None


def parse_endpoint(text: str) -> Endpoint:
    """Parses a URL, a path, HOST:PORT, or a port."""
    return parse_url_or_path(text) or Endpoint(Address.parse(text))


def parse_endpoint_loosely(text: str) -> Endpoint:
    """Like parse_endpoint(), but also accepts a host alone."""
    return parse_url_or_path(text) or Endpoint(Address.parse_loosely(text))


def parse_name(text: str) -> Union[Endpoint, str]:
    """Parses the name of a node. Anything but a URL or a path is left to Cluster.find()."""
    endpoint = parse_url_or_path(text)
    return replace(endpoint, is_name=True) if endpoint else text


def hide_passwords(message: str) -> str:
    """Removes logins from a message that may quote any argument."""
    return re.sub(r"(?s)(://|:(?=\S*@)).*@", r"\1***@", re.sub(r"(?is)(password=).*", r"\1***", message))


def take_endpoints(args: argparse.Namespace) -> List[Endpoint]:
    """Returns all endpoints in the arguments, and leaves only their addresses there: as text, in the case of a name."""
    found: List[Endpoint] = []

    def take(value: Any) -> Any:
        if isinstance(value, Endpoint):
            found.append(value)
            return str(value.address) if value.is_name else value.address
        return type(value)(map(take, value)) if type(value) in (list, tuple) else value
    vars(args).update({name: take(value) for name, value in vars(args).items()})
    return found


def login_of(endpoints: Iterable[Endpoint], user: str) -> Login:
    """Combines the URLs of one server or cluster with the user from an option. A conflict is a ValueError. Warns of
    a database number, because the user may expect it to limit the command."""
    endpoints = list(endpoints)
    users = {user, *(endpoint.user for endpoint in endpoints)} - {""}
    passwords = {endpoint.password for endpoint in endpoints} - {""}
    if len(users) > 1 or len(passwords) > 1:
        raise ValueError(f"the arguments have different {'users' if len(users) > 1 else 'passwords'}, but one login is "
                         "used for all nodes")
    if any(endpoint.database for endpoint in endpoints):
        print("Warning: the database number in the URL is ignored. It does not limit the command to that database.",
              file=sys.stderr)
    return Login(min(users, default=""), min(passwords, default=""), any(endpoint.is_tls for endpoint in endpoints))
