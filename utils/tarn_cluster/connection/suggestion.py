"""Commands that a tool suggests. A user can paste them into a shell. No command contains a password."""

from __future__ import annotations

import os
import shlex
import shutil
import sys

from .link import PASSWORD_VARIABLES, Access, Address


def suggest(node: Address, access: Access, program: str, *words: object) -> str:
    """Returns a command line of tarn-cluster or redis-cli that reaches `node` as this run does: with the same user
    and the same options of TLS.

        suggest(node, access, "tarn-cluster", "remove", address)
        suggest(node, access, "redis-cli", "CLUSTER", "FAILOVER")

    If the value of an option may begin with a dash, pass both as one word: f"--match={pattern}"."""
    user = ["--user", access.user] if access.user else []
    login = [*user, *(access.tls.words if access.tls else ())]
    if program == "redis-cli":
        place = ["-h", node.host, "-p", str(node.port)] if node.port else ["-s", node.host]
        prompt = ["--askpass"] if access.password and not access.variable else []
        line = [program, *place, *(login if node.port else user), *prompt, *words]
    else:
        line = [_path_of(program), *words, "--node", node, *login]
    return _password_prefix(access, program) + " ".join(quote(str(word)) for word in line)


def quote(word: str) -> str:
    """Returns one word for a shell. Characters that would steer a terminal are written as escapes, in $'...'."""
    if word.isprintable():
        return shlex.quote(word)
    return "$'" + "".join(chr(byte) if 32 <= byte < 127 and byte not in b"'\\!" else f"\\x{byte:02x}"
                          for byte in os.fsencode(word)) + "'"


def _path_of(program: str) -> str:
    """A tool that is not installed needs the folder from which this run was started."""
    beside = os.path.join(os.path.dirname(sys.argv[0]), program)
    return beside if not shutil.which(program) and os.path.isfile(beside) else program


def _password_prefix(access: Access, program: str) -> str:
    """Returns an assignment that passes on this run's password variable, if the program would read another one."""
    read = PASSWORD_VARIABLES[:1] if program == "redis-cli" else PASSWORD_VARIABLES
    found = next((name for name in read if os.environ.get(name)), "")
    return "" if access.variable in ("", found) else f'{read[0]}="${access.variable}" '
