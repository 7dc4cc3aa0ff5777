"""ACL DRYRUN on both sides: every form of rule against every command that both servers have."""

import itertools
import re

from .differences import Differences
from .resp import Connection, command_encode

RULES = (
    "", "+@all", "allcommands allkeys allchannels", "+@all ~* &* nocommands", "+@all ~* resetkeys",
    "+@all &* resetchannels", "+@all ~* &* reset +get",
    # Commands, subcommands, first arguments.
    "~* +GET +set -set", "~* +@all -get", "+config -config|set", "+config|get", "+@all -client +client|id",
    "+client|id -client", "~* +select|1 +get|A", "~* +get|a -get", "~* +get|a -@string", "+@all -@slow +acl",
    "~* &* +@read +@write -@dangerous -@blocking",
    # Keys and channels.
    "+@all ~a", "+@all ~b", "+@all ~a ~b", "+@all %R~*", "+@all %W~*", "+@all %R~a %W~b", "+@all %W~a %R~b",
    "+@all %RW~[ab]", "+@all %R~a %w~a", "+@all %R~? %W~a*", "+@all ~\\a ~[^a]", "+@all ~* &a", "+@all ~* &a*",
    "+@all ~* &[ab]",
    # Selectors.
    "+@read ~a (+@write ~b)", "(+@all ~a) (+@all ~b)", "(+@all %R~*) (+@all %W~*)", "+@all (~* &* +get)",
    "+get ~a ( +@pubsub &a )", "(+@all ~* &*) clearselectors",
)
# Only a valkey-server of version 9.1 or later knows these.
DATABASE_RULES = (
    "+@all ~* &* db=0", "+@all ~* &* db=1,2", "+@all ~* &* resetdbs", "+@all ~* &* resetdbs alldbs",
    "+get db=1", "+@all ~a db=1 (+@read ~* db=0)",
)
# Commands whose keys, channels or databases depend on other arguments.
COMMANDS = (
    "set a 1 get", "bitfield a get u8 0", "bitfield a set u8 0 1", "sort a store b", "sort b by store",
    "sort a limit 0 1 store a store b", "georadius a 0 0 1 m store b", "georadius b 0 0 1 m storedist a",
    "georadiusbymember a x 1 m store b", "xread count 1 streams a b 0 0", "xreadgroup group g c streams a b > >",
    "migrate host 1 a 0 1", "migrate host 1 '' 0 1 auth keys keys a b", "eval x 2 a b", "eval x 0 a",
    "eval_ro x 1 a", "fcall f 1 b", "fcall_ro f 1 a", "zunionstore b 1 a", "zinterstore a 2 a b", "zunion 2 a b",
    "sintercard 1 a", "lmpop 2 a b left", "blmpop 0 1 b left", "bzmpop 0 1 a min", "bitop and b a a",
    "mset a b a b", "mget a b c", "psubscribe a*", "psubscribe a [ab]", "subscribe a ab", "select 0", "select 1",
    "get A", "swapdb 1 2", "swapdb 0 1", "move a 1", "copy a b db 1",
)


def arities_of(connection: Connection) -> dict[bytes, int]:
    """All commands and subcommands by their full names."""
    arities = {}
    for command in connection.command("COMMAND").children:
        for row in [command, *command.children[9].children]:
            arities[row.children[0].payload] = int(row.children[1].payload)
    return arities


def commands_of(connections: list[Connection]) -> list[list[bytes]]:
    """The shortest call of each common command, with the arguments a, b, a ..., and then COMMANDS."""
    reference, subject = (arities_of(connection) for connection in connections)
    commands = []
    for name in sorted(reference.keys() & subject.keys()):
        words = name.split(b"|")
        missing = max(abs(reference[name]), abs(subject[name])) - len(words)
        commands.append(words + list(itertools.islice(itertools.cycle((b"a", b"b")), missing)))
    return commands + [[word.strip(b"'") for word in text.encode().split()] for text in COMMANDS]


def verdicts(connection: Connection, rules: str, commands: list[list[bytes]]) -> list[bytes]:
    """What DRYRUN says of each command, in the words of Redis 7.2."""
    answer = connection.command("ACL", "SETUSER", "u", "reset", *rules.split())
    if answer.is_error:
        return [answer.payload] * len(commands)
    connection.send(b"".join(command_encode([b"ACL", b"DRYRUN", b"u", *words]) for words in commands))
    return [re.sub(rb"^This user", b"User u", connection.read().payload) for _ in commands]


def acl_table_check(connections: list[Connection], differences: Differences) -> str | None:
    """Returns None or the text that lists what differs and is not allowed."""
    reference, subject = connections
    commands = commands_of(connections)
    # The reference runs without the modules that bring these categories.
    categories = [name.payload.decode() for name in subject.command("ACL", "CAT").children
                  if name.payload not in (b"json", b"bloom", b"search")]
    table = [*RULES, *(f"~* &* {start}@{name}" for name in categories for start in ("+", "+@all -"))]
    if not reference.command("ACL", "SETUSER", "u", "alldbs").is_error:
        table += DATABASE_RULES
    problems: dict[bytes, str] = {}
    for rules in table:
        for words, wanted, got in zip(commands, *(verdicts(side, rules, commands) for side in connections)):
            if wanted != got and not differences.allowed([b"ACL DRYRUN u", *words], wanted, got):
                text = b" ".join(words)
                problems.setdefault(text, f"  {text!r} with '{rules}': {got!r}, Redis says {wanted!r}")
    return "\n".join(problems.values()) or None
