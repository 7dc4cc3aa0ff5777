"""Removes passwords, password hashes, values, script bodies and key names from what `report` collects. Pure functions.

Key names count as private, because they often contain session tokens or email addresses. Secrets are removed by
their position, never by searching for their text: the gaps would reveal a password that is a common word."""

from __future__ import annotations

import re
from typing import Any, Container, Dict, List, NamedTuple, Sequence

from ...model.node import count_text, printable
from ...model.settings import HIDDEN, is_secret

# A script can return any word as an error code, and INFO errorstats lists it.
_ERROR_CODES = """ASK BUSY BUSYGROUP BUSYKEY CLUSTERDOWN CROSSSLOT DENIED ERR EXECABORT INVALIDOBJ IOERR LOADING MASTERDOWN
    MISCONF MOVED NOAUTH NOGROUP NOMASTERLINK NOPERM NOPROTO NOQUORUM NOREPLICAS NOSCRIPT NOTBUSY OOM READONLY REDIRECT
    TRYAGAIN UNBLOCKED UNKILLABLE WRONGPASS WRONGTYPE""".split()
# In each pattern, the text after the first group is private.
_SECRETS = (
    rf"^(errorstat_)(?!(?:{'|'.join(_ERROR_CODES)}):count=).*(?=:count=)",
    r"(with args beginning with: ).*",      # another server has echoed a command, possibly AUTH
    r"(from the primary, found ).*",        # a part of the replication stream
    r"(://)[^\s/]*(?=@)",
)
_KEY_NAMES = (r"^(tarn_hotkey_\d+:.*?,key=).*", r"(; sample keys: ).*", r"""(\bkey )["'].*""")
_PRIVATE_OPTION = re.compile(r"user|rename-command|debug-context|.*(token|credential|api.?key).*", re.IGNORECASE)

# How the slow log shortens and annotates commands.
_MORE_BYTES = re.compile(rb"(.{32,128})\.\.\. \((\d+) more bytes\)", re.DOTALL)
_MORE_ARGUMENTS = re.compile(rb"\.\.\. \((\d+) more arguments\)")
_WAIT = re.compile(rb"\.\.\. \(waited for [a-z]+(, last of \d+ commands)?\)")
_REDACTED = b"(redacted)"


class KeyRange(NamedTuple):
    """The positions of a command's keys, as in COMMAND INFO. A negative `last` counts from the end."""

    first: int = 0
    last: int = 0
    step: int = 0


Commands = Dict[str, KeyRange]      # by full name, such as config|set


def parse_commands(rows: Sequence[Any]) -> Commands:
    """Converts the reply to COMMAND."""
    subcommands = [subcommand for row in rows if len(row) > 9 for subcommand in row[9]]
    return {printable(row[0]).lower(): KeyRange(*row[3:6]) for row in (*rows, *subcommands)}


def redact(content: Any, shows_keys: bool) -> Any:
    """Returns a text, or a structure for JSON, without the private parts that server messages are known to quote."""
    if isinstance(content, dict):
        return {name: redact(value, shows_keys) for name, value in content.items()}
    if isinstance(content, (list, tuple)):
        return [redact(value, shows_keys) for value in content]
    if isinstance(content, bytes):
        content = content.decode(errors="backslashreplace").replace("\r\n", "\n")
    if isinstance(content, str):
        for pattern in _SECRETS if shows_keys else _SECRETS + _KEY_NAMES:
            content = re.sub(pattern, rf"\1{HIDDEN}", content, flags=re.MULTILINE)
    return content


def _is_private(option: str) -> bool:
    """Whether the option's value is, or may contain, a secret."""
    return is_secret(option) or bool(_PRIVATE_OPTION.fullmatch(option))


def config_text(reply: Sequence[bytes]) -> str:
    """Formats the reply to CONFIG GET. A secret option shows only whether it is set."""
    options = {printable(name): printable(value or b"") for name, value in zip(reply[::2], reply[1::2])}
    return "".join(f"{name} {HIDDEN}\n" if value and _is_private(name) else f'{name} "{value}"\n'
                   for name, value in sorted(options.items()))


def users_text(reply: Sequence[bytes]) -> str:
    """Formats the reply to ACL LIST."""
    return "".join(re.sub(r" #[0-9a-f]{64}", f" #{HIDDEN}", printable(line)) + "\n" for line in reply)


def event_text(text: str) -> str:
    """Returns an event of the web UI without the values of a private option."""
    change = re.match(r"Option (\S+) was changed", text)
    return change[0] if change and _is_private(change[1]) else text


def _key_positions(name: str, keys: KeyRange, words: Sequence[bytes]) -> Container[int]:
    """Returns the positions that certainly hold keys."""
    if _WAIT.fullmatch(words[-1]):
        return (name.count("|") + 1,)   # Such an entry has only the command's first key.
    if name.startswith(("eval", "fcall")):
        count = int(words[2]) if len(words) > 2 and words[2].isdigit() else 0
        return range(3, 3 + count) if 3 + count <= len(words) else ()
    last = keys.last if keys.last >= 0 else len(words) + keys.last
    return range(keys.first, last + 1, keys.step) if keys.first > 0 and keys.step > 0 else ()


def _length_text(word: bytes) -> str:
    """Returns the placeholder for an argument, with the length that the client sent."""
    cut = _MORE_BYTES.fullmatch(word)
    return f"<{count_text(len(cut[1]) + int(cut[2]) if cut else len(word), 'byte')}>"


def command_text(words: Sequence[bytes], commands: Commands, shows_keys: bool) -> str:
    """Formats a slow log entry as the command's name and the lengths of its arguments. A script keeps its SHA-1 digest,
    and a function its name. A name that is not in `commands` is hidden, because `rename-command` makes it a secret."""
    candidates = (printable(b"|".join(words[:count])).lower() for count in (2, 1))
    name = next((candidate for candidate in candidates if candidate in commands), "")
    texts: List[str] = name.upper().split("|") if name else [HIDDEN]
    keys = _key_positions(name, commands[name], words) if name and shows_keys else ()
    names_script = len(words) > 2 and words[2].isdigit() and (
        name.startswith("fcall") and re.fullmatch(rb"\w+", words[1])
        or name.startswith("evalsha") and re.fullmatch(rb"[0-9a-fA-F]{40}", words[1]))
    for i in range(len(texts), len(words)):
        is_note = i == len(words) - 1 and (_WAIT.fullmatch(words[i]) or _MORE_ARGUMENTS.fullmatch(words[i]))
        if is_note or words[i] == _REDACTED or i == 1 and names_script:
            texts.append(printable(words[i]))
        else:
            texts.append(f'"{printable(words[i])}"' if i in keys else _length_text(words[i]))
    return " ".join(texts)
