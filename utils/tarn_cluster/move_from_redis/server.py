"""One server that takes part in a migration, and what its INFO says about it."""

from __future__ import annotations

import time
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Dict, List, Sequence

from ..connection.link import LOCAL_HOST, Access, Address, Link, NodeError
from ..connection.suggestion import suggest
from ..model.node import database_keys, info_lines, parse_info

POLL_SECONDS = 0.02
ROLE_SECONDS_MAX = 30.0
# A primary replicates BF.ADD as it came, so a replica creates the filter with its own defaults.
FILTER_OPTIONS = ("bf-error-rate", "bf-initial-size", "bf-expansion-factor")
REPLAY_OPTIONS = (*FILTER_OPTIONS, "hll-sparse-max-bytes")


@dataclass
class Server:
    """The source or the target."""

    link: Link
    access: Access
    _own_login: Dict[str, str] = field(default_factory=dict, init=False, repr=False)    # what let_in() has replaced

    @property
    def address(self) -> Address:
        """Where clients reach it."""
        return self.link.address

    def info(self) -> Dict[str, str]:
        """INFO as it is now."""
        return parse_info(self.link.text("INFO"))

    def option(self, name: str) -> str:
        """The value of an option; nothing if the server does not tell, as without the command CONFIG."""
        answer = self.link.ask_each([("CONFIG", "GET", name)])[0]
        return bytes(answer[1]).decode(errors="replace") if isinstance(answer, list) and answer else ""

    def follow(self, host: str, port: int) -> None:
        """Makes it a replica."""
        self.link.ask("REPLICAOF", host, port)

    def lead(self, *, abandons_sync: bool = False) -> None:
        """Makes it a primary, and waits until it is one. During a full sync, Tarn refuses that unless `abandons_sync` is set."""
        try:
            self.link.ask("REPLICAOF", "NO", "ONE")
        except NodeError as error:
            if not abandons_sync or "NO ONE FORCE" not in str(error):
                raise
            self.link.ask("REPLICAOF", "NO", "ONE", "FORCE")
        until = time.monotonic() + ROLE_SECONDS_MAX
        while self.info()["role"] != "master":
            if time.monotonic() > until:
                raise NodeError(f"timed out waiting for {self.address} to become a primary")
            time.sleep(POLL_SECONDS)

    def let_in(self, other: Server) -> None:
        """Configures this server to replicate from `other` with the tool's login, and with TLS if the tool uses it.
        restore_login() reverts the change."""
        if (self.option("tls-replication") == "yes") != bool(other.access.tls):
            self._own_login.setdefault("tls-replication", "no" if other.access.tls else "yes")
            self.link.ask("CONFIG", "SET", "tls-replication", "yes" if other.access.tls else "no")
        for option, value in (("masteruser", other.access.user), ("masterauth", other.access.password)):
            if (own := self.option(option)) != value:
                self._own_login.setdefault(option, own)
                self.link.ask("CONFIG", "SET", option, value)

    def restore_login(self) -> None:
        """Resets the options that let_in() has changed, so that CONFIG REWRITE does not store another server's password.
        A failure is ignored, because a primary does not use these options to serve clients."""
        with suppress(NodeError):
            while self._own_login:
                self.link.ask("CONFIG", "SET", *self._own_login.popitem())

    def keep_role(self) -> bool:
        """Writes its role to its configuration file, if it has one."""
        try:
            self.link.ask("CONFIG", "REWRITE")
            return True
        except NodeError:
            return False


def stored_password_lines(replica: Address, primary: Address, access: Access) -> List[str]:
    """Returns the plan's line about a server that keeps the password in `access`, if there is one."""
    return [f"{replica} stores the password of {primary} as masterauth, also in its config file."] if access.password else []


def program_of(info: Dict[str, str]) -> str:
    """Returns the name and version of the server that has sent this INFO."""
    names = {"tarn_version": "Tarn", "valkey_version": "valkey-server", "redis_version": "redis-server"}
    return next(f"{name} {info[key]}" for key, name in names.items() if key in info)


def keys_of(info: Dict[str, str]) -> int:
    """How many keys all databases have."""
    return sum(database_keys(info).values())


def replicas_of(info: Dict[str, str]) -> List[Dict[str, str]]:
    """The rows of a primary's replicas."""
    return info_lines(info, "slave")


def check_same_options(source: Server, target: Server, names: Sequence[str]) -> None:
    """Refuses numeric options with which the target would make other values of the source's commands."""
    values = ((name, source.option(name), target.option(name)) for name in names)
    words = [word for name, old, new in values if old and new and float(old) != float(new) for word in (name, old)]
    if words:
        raise NodeError(f"{target.address} must use the same settings as {source.address} to replicate from it: "
                        + suggest(target.address, target.access, "tarn-cluster", "config", "set", *words))


def is_local(address: Address) -> bool:
    """Whether only this machine reaches the address."""
    return address.tcp_host in (LOCAL_HOST, "::1", "localhost")


def can_follow(source: Dict[str, str]) -> bool:
    """Whether it could read data of Tarn."""
    return "tarn_version" in source or _major(source) >= 7


def _major(info: Dict[str, str]) -> int:
    return int(info["redis_version"].split(".")[0])
