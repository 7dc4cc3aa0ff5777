"""The ACL users and overrides in a backup. They are in the file config.json, which earlier versions ignore."""

from __future__ import annotations

import os
from contextlib import closing
from dataclasses import dataclass, field
from typing import Any, Dict, List, Optional

from ...model.cluster import Cluster
from ...model.fence import without_fence
from ...model.node import count_text, named
from ...model.settings import USER, names_of, read_settings, setting_of, shown
from ...planning.settings_overrides import Overrides


@dataclass(repr=False)
class SavedConfig:
    """A user is stored as its rules in ACL LIST, which include password hashes."""

    users: Dict[str, str] = field(default_factory=dict)
    user_overrides: Dict[str, Optional[str]] = field(default_factory=dict)     # None: the user was deleted
    option_overrides: Dict[str, str] = field(default_factory=dict)
    left_out: List[str] = field(default_factory=list)                          # each with its reason

    @staticmethod
    def parse(member: Dict[str, Any]) -> SavedConfig:
        """Reads the contents of config.json. Raises KeyError, TypeError, ValueError or AttributeError if it is malformed."""
        config = SavedConfig(member["users"], member["user_overrides"], member["option_overrides"], member["left_out"])
        texts = [*config.users.values(), *config.option_overrides.values(), *config.left_out,
                 *(rules for rules in config.user_overrides.values() if rules is not None)]
        for text in (*texts, *config.users, *config.user_overrides, *config.option_overrides):
            os.fsencode(text)       # fails for anything but a string that a server can have sent
        return config

    @property
    def summary(self) -> str:
        """For example "2 users and 1 override". Empty if nothing was saved."""
        counts = (len(self.users), "user"), (len(self.user_overrides) + len(self.option_overrides), "override")
        return " and ".join(count_text(count, noun) for count, noun in counts if count)

    @property
    def omissions(self) -> List[str]:
        """A sentence for each part that was left out."""
        return [f"Not in the backup: {shown(text)}." for text in self.left_out]


def read_config(cluster: Cluster) -> SavedConfig:
    """Reads the users and overrides that our login may read. Where nodes differ, takes the users of the majority."""
    config = SavedConfig()
    nodes = [node for node in read_settings(cluster, only_users=True).nodes.values() if not node.problem]
    users = [setting_of(nodes, USER, name) for name in names_of(nodes, USER)]
    config.users = {user.name: user.variants[0].value for user in users if user.variants[0].value is not None}
    if not users:
        config.left_out.append("users, because this login cannot run ACL LIST")
    config.left_out += [f"{user.title} as defined on {named(node.address for node in variant.nodes)}, because other "
                        "nodes differ" for user in users for variant in user.variants[1:] if variant.value is not None]
    # Overrides ranks no node if our login may not run CLUSTER INFO, and it does not report refusals.
    sources = Overrides(cluster).nodes or [node for node in nodes if node.is_tarn and not cluster.is_single]
    if sources:
        with closing(cluster.link(sources[0])) as link:
            user_rows, option_rows = link.ask_each([("ACL", "OVERRIDES"), ("CONFIG", "OVERRIDES")])
        config.user_overrides = _parse_overrides(user_rows, "user", "ACL", config.left_out)
        config.option_overrides = without_fence(_parse_overrides(option_rows, "option", "CONFIG", config.left_out))
    return config


def _parse_overrides(rows: Any, kind: str, command: str, left_out: List[str]) -> Dict[str, Any]:
    """Returns the overrides by name. An error is added to `left_out`, unless the server predates overrides."""
    if isinstance(rows, list):
        return {os.fsdecode(name): None if value is None else os.fsdecode(value) for name, value, *_ in rows}
    if "unknown subcommand" not in str(rows):
        left_out.append(f"{kind} overrides, because this login cannot run {command} OVERRIDES")
    return {}
