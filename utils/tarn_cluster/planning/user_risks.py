"""What a change of ACL users does to logins, for plans. No text has a password or its hash. Pure functions."""

from __future__ import annotations

import hashlib
import os
from typing import Callable, FrozenSet, List, Mapping, NamedTuple, Optional, Sequence

from ..model.node import Node, count_text, named
from ..model.settings import have_same_rules, shown

ANY_PASSWORD = "nopass"
# The names by which a rule allows or denies ACL SETUSER. A user with that command can repair any other user.
ADMINISTRATION = ("@all", "@admin", "@dangerous", "@slow", "acl", "acl|setuser")
LOGIN_WORDS = ("on", "off", ANY_PASSWORD)

Rules = Optional[Sequence[str]]     # arguments of ACL SETUSER for a new user. None: the user does not exist


class Login(NamedTuple):
    """The parts of a user that decide about a lockout."""

    passwords: FrozenSet[str]       # the hashes that log in, or ANY_PASSWORD. Empty for a disabled user
    may_set_users: bool

    @property
    def is_administrator(self) -> bool:
        """Whether somebody can log in as this user, and change users."""
        return bool(self.passwords) and self.may_set_users


def rules_of(listed: Optional[str]) -> Rules:
    """Splits a user as ACL LIST shows it."""
    return None if listed is None else listed.split(" ")


def login_of(rules: Rules) -> Login:
    """Applies the rules from left to right, as the server does."""
    is_enabled = False
    passwords: FrozenSet[str] = frozenset()
    grants = [False]        # of the main rules, and then of each selector
    is_in_selector = False
    for rule in rules or ():
        word = rule.lower()
        if is_in_selector or word.startswith("("):
            grants += [] if is_in_selector else [False]
            for part in word.strip("()").split():
                grants[-1] = _grant_after(grants[-1], part)
            is_in_selector = not word.endswith(")")
        elif word == "reset":
            is_enabled, passwords, grants = False, frozenset(), [False]
        elif word == "clearselectors":
            del grants[1:]
        elif word in ("on", "off"):
            is_enabled = word == "on"
        else:
            passwords, grants[0] = _passwords_after(passwords, rule), _grant_after(grants[0], word)
    return Login(passwords if is_enabled else frozenset(), any(grants))


def _grant_after(is_granted: bool, word: str) -> bool:
    """Whether ACL SETUSER is allowed after one more rule, which is in lowercase."""
    if word in ("allcommands", "nocommands"):
        return word == "allcommands"
    return word[0] == "+" if word.startswith(("+", "-")) and word[1:] in ADMINISTRATION else is_granted


def _passwords_after(passwords: FrozenSet[str], rule: str) -> FrozenSet[str]:
    """Returns the passwords after one more rule."""
    if rule.lower() in (ANY_PASSWORD, "resetpass"):
        return frozenset({rule.lower()} - {"resetpass"})
    digest = hashlib.sha256(os.fsencode(rule[1:])).hexdigest() if rule.startswith((">", "<")) else rule[1:]
    if rule.startswith((">", "#")):
        return passwords - {ANY_PASSWORD} | {digest}
    return passwords - {digest} if rule.startswith(("<", "!")) else passwords


def lockout_warnings(nodes: Sequence[Node], changes: Callable[[Node], Mapping[str, Rules]]) -> List[str]:
    """Warns if nodes would lose their last administrator. `changes` returns a node's changed users, by name."""
    locked, last = [], set()
    for node in nodes:
        users = {name: rules_of(listed) for name, listed in (node.users or {}).items()}
        before = [name for name, rules in users.items() if login_of(rules).is_administrator]
        if before and not any(login_of(rules).is_administrator for rules in {**users, **changes(node)}.values()):
            locked.append(node.address)
            last.update(before)
    if not locked:
        return []
    return [f"Warning: this disables the last administrator ({named(map(shown, sorted(last)))}) on {named(locked)}. No user "
            "will be able to log in and run ACL SETUSER, so you could not take the change back without editing the "
            "configuration or restarting a node. Create another administrator first."]


def gains_passwords(current: Sequence[Optional[str]], new: Optional[str]) -> bool:
    """Whether the new definition of a user accepts a password that one of its current definitions rejects."""
    passwords = login_of(rules_of(new)).passwords
    return any(ANY_PASSWORD not in old and passwords - old for old in (login_of(rules_of(text)).passwords for text in current))


def login_changes(current: Sequence[Optional[str]], new: Optional[str]) -> List[str]:
    """Describes how a new definition differs from a user's current ones on all nodes. All are in the form of ACL LIST."""
    passwords = login_of(rules_of(new)).passwords
    accepted = {password for text in current for password in login_of(rules_of(text)).passwords}
    changes = []
    if gains_passwords(current, new):
        changes.append("needs no password" if ANY_PASSWORD in passwords else "accepts a password that does not work now")
    if accepted and not passwords:
        changes.append("can no longer log in")
    elif ANY_PASSWORD not in passwords and (lost := accepted - passwords):
        changes.append("needs a password" if ANY_PASSWORD in lost else f"loses {count_text(len(lost), 'current password')}")
    if new is not None and any(text is not None and not have_same_rules(_permissions(text), _permissions(new)) for text in current):
        changes.append("gets other permissions")
    return changes


def _permissions(listed: str) -> str:
    """Returns a user's rules without those about logging in."""
    return " ".join(rule for rule in listed.split(" ") if rule not in LOGIN_WORDS and not rule.startswith("#"))
