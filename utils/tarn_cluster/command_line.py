"""What the programs have in common: options, passwords, questions and exit codes."""

from __future__ import annotations

import argparse
import getpass
import os
import re
import sys
from itertools import takewhile
from pathlib import Path
from typing import Callable, NoReturn, Optional, Sequence, TypeVar

from . import VERSION
from .connection import tls
from .connection.endpoint import Login, hide_passwords
from .connection.link import PASSWORD_VARIABLES, Access, Address, Link, LoadingError, NodeError, PasswordError, RefusedError

NOT_FINISHED = 1                # interrupted, or the user did not agree
USAGE_ERROR = 64
FAILURE = 69
INTERRUPTED = 130
READER_GONE = 141               # as if SIGPIPE had ended it: a change may not have begun
Value = TypeVar("Value")


class Declined(Exception):
    """The user did not agree to the plan."""


def own_commit() -> str:
    """Returns the commit that `make install` recorded, or else the commit of the source tree."""
    import subprocess   # pylint: disable=import-outside-toplevel
    package = Path(__file__).resolve().parent
    try:
        if (package / "commit.txt").exists():
            return (package / "commit.txt").read_text(encoding="ascii").strip()
        return subprocess.check_output([package.parent / "source-commit"], text=True).strip()
    except (OSError, subprocess.CalledProcessError):
        return "unknown"


class _PrintVersion(argparse.Action):
    """Looks up the commit only when --version is given, because that may run git."""

    def __call__(self, parser: argparse.ArgumentParser, *_args: object, **_keywords: object) -> None:
        print(f"{parser.prog} {VERSION} (commit {own_commit()})")
        parser.exit()


class Parser(argparse.ArgumentParser):
    """Errors have the exit code that the other programs use, and quote no password."""

    def error(self, message: str) -> NoReturn:
        self.exit(USAGE_ERROR, f"{self.prog}: {hide_passwords(message)}; see --help\n")

    def refuse_password_options(self, words: Sequence[str], variables: str) -> None:
        """Refuses options such as -a of redis-cli. Call this before parsing, because argparse would take the password
        for another argument, and quote it. `variables` names the environment variables to use instead."""
        for word in takewhile(lambda word: word != "--", words):
            name = word.partition("=")[0]
            if re.fullmatch("-a|--[a-z-]*(pass|password|auth)", name):
                self.error(f"there is no option {name}: put the password in {variables}, or in a URL")

    def add_version(self) -> None:
        """Adds the option --version."""
        self.add_argument("--version", action=_PrintVersion, nargs=0, help="print the version and commit")


def checked(parse: Callable[[str], Value]) -> Callable[[str], Value]:
    """argparse shows the text of this error only."""
    def call(text: str) -> Value:
        try:
            return parse(text)
        except ValueError as error:
            raise argparse.ArgumentTypeError(str(error)) from None
    return call


def add_plan_options(parser: Parser) -> None:
    """Options of everything that changes something."""
    parser.add_argument("--dry-run", action="store_true", help="print the plan and exit without changing anything")
    parser.add_argument("--yes", action="store_true", help="do not ask for confirmation")


def add_force_option(parser: Parser) -> None:
    """Adds the option that overrides the capacity rule."""
    parser.add_argument("--force", action="store_true",
                        help="continue even if data clearly does not fit in a node's memory or disk, which evicts keys or stops writes")


def agreed(args: argparse.Namespace) -> bool:
    """Whether to carry out the plan that was shown; False with --dry-run."""
    if args.dry_run or args.yes:
        return not args.dry_run
    try:
        answer = input("Continue? [y/N] ")
    except EOFError:
        answer = ""
    if answer.strip().lower() not in ("y", "yes"):
        raise Declined("Nothing was changed. Use --yes to skip the confirmation prompt.")
    return True


def load_tls(args: argparse.Namespace) -> tls.Tls:
    """TLS as the options say."""
    try:
        return tls.load(args)
    except ValueError as error:
        raise NodeError(str(error)) from None


def find_access(address: Address, login: Login, encryption: Optional[tls.Tls], *variables: str,
                keeps_password: bool = False, is_optional: bool = False, refuses_eviction: bool = False) -> Access:
    """Logs in with the password of a URL, or else that in the first of `variables` that is set; by default these are
    PASSWORD_VARIABLES. On a terminal, the user is asked if that fails and the first variable is not set. With
    `keeps_password`, a password that this server does not need is kept for other servers. With `is_optional`, only a
    rejected login is an error: the server may hang, or reject PING."""
    variables = variables or PASSWORD_VARIABLES
    variable = "" if login.password else next((name for name in variables if os.environ.get(name)), "")
    given = Access(login.user, login.password or os.environ.get(variable, ""), encryption, variable, refuses_eviction)
    try:
        accepted = _log_in(address, given, is_optional)
        return given if keeps_password else accepted
    except PasswordError as error:
        if login.password:
            raise PasswordError(f"{str(error).rstrip('.')}. The password was read from the URL") from None
        if variable == variables[0] or not sys.stdin.isatty():
            advice = f"The password was read from {variable}" if variable else f"Set {variables[0]} to the password"
            raise PasswordError(f"{str(error).rstrip('.')}. {advice}") from None
    return _log_in(address, given._replace(password=getpass.getpass(f"Password for {address}: "), variable=""), is_optional)


def _log_in(address: Address, access: Access, is_optional: bool = False) -> Access:
    """Returns the access that has worked. A server without a password takes none."""
    link = Link(address, access)
    try:
        link.ask("PING")
    except LoadingError:
        pass    # A replica whose full sync was interrupted answers this way until it is recovered.
    except RefusedError as error:
        # A server without a working disk or primary rejects PING, but can still be inspected and configured.
        if not is_optional and "MISCONF" not in str(error) and "MASTERDOWN" not in str(error):
            raise
    except NodeError as error:
        if not is_optional or isinstance(error, PasswordError):
            raise
    finally:
        link.close()
    return link.access


def run(program: str, work: Callable[[], int]) -> int:
    """The exit code; failures are told in a line."""
    try:
        return work()
    except NodeError as error:
        print(f"{program}: {error}", file=sys.stderr)
        return FAILURE
    except Declined as declined:
        print(declined)
        return NOT_FINISHED
    except BrokenPipeError:
        # The reader, such as head, has enough. Python would complain once more at the end.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return READER_GONE
    except KeyboardInterrupt:
        print(file=sys.stderr)      # after ^C
        return INTERRUPTED
