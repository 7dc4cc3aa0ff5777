"""The command line of move-from-redis."""

from __future__ import annotations

import argparse
import signal
from typing import Optional, Sequence, Union

from . import tls
from .cluster_move import PAUSE_MS, SAMPLE_KEYS, Choices, ClusterMove
from .command_line import Parser, add_plan_options, agreed, checked, find_access, load_tls, run
from .follow_copier import FollowCopier
from .key_copier import KeyCopier
from .link import Address, Link, NodeError
from .node import check_port
from .sentinel_move import Sentinel, SentinelMove
from .server_move import END_SIGNALS, Server, ServerMove, program_of
from .side import Side

PAUSE_MS_MAX = 60_000


def new_parser() -> Parser:
    """The command line of move-from-redis."""
    parser = Parser(prog="move-from-redis",
                    description="Migrate from a running redis-server to Tarn without losing writes: copy the data, "
                                "pause writes briefly, and switch over. If both addresses are cluster nodes, the "
                                "entire cluster is migrated.",
                    epilog="Passwords are read from REDISCLI_AUTH (redis-server), TARN_AUTH (Tarn) and SENTINEL_AUTH "
                           "(Sentinel), or prompted for.")
    parser.add_argument("host", metavar="HOST", help="host of the redis-server or Sentinel")
    parser.add_argument("port", type=checked(_port), metavar="PORT", help="port of the redis-server or Sentinel")
    parser.add_argument("--tarn", type=checked(Address.parse_loosely), metavar="HOST:PORT", default="127.0.0.1:6379",
                        help="address of the Tarn server, whose existing data is replaced (default: 127.0.0.1:6379)")
    way = parser.add_mutually_exclusive_group()
    way.add_argument("--back", action="store_true", help="migrate from Tarn back to the redis-server")
    way.add_argument("--sentinel", metavar="NAME",
                     help="treat HOST PORT as a Sentinel, and make Tarn the primary of its group NAME; Sentinel "
                          "clients switch automatically")
    parser.add_argument("--end", action="store_true",
                        help="shut down the old server or cluster (default: leave it running read-only)")
    parser.add_argument("--pause", type=checked(_pause_ms), metavar="MS",
                        help=f"maximum time to pause writes during the switchover; clusters only (default: {PAUSE_MS})")
    parser.add_argument("--sample", type=checked(_sample), default=SAMPLE_KEYS, metavar="KEYS",
                        help=f"number of keys to verify per shard, or 'all'; clusters only (default: {SAMPLE_KEYS})")
    for option, name in (("--user", "the redis-server"), ("--tarn-user", "Tarn"), ("--sentinel-user", "the Sentinel")):
        parser.add_argument(option, default="", metavar="NAME", help=f"authenticate to {name} as this ACL user")
    parser.add_version()
    add_plan_options(parser)
    tls.add_options(parser)
    parser.add_argument("--plain", choices=("redis", "tarn"),
                        help="connect to this server without TLS, while the other one uses TLS")
    return parser


def _port(text: str) -> int:
    return Address.parse(text).port


def _count(text: str) -> int:
    """A number from 0 on."""
    if not text.isascii() or not text.isdigit():
        raise ValueError(f"'{text}' is not a non-negative integer")
    return int(text)


def _sample(text: str) -> Optional[int]:
    """The value of --sample."""
    return None if text == "all" else _count(text)


def _pause_ms(text: str) -> int:
    """The value of --pause."""
    if not 0 < _count(text) <= PAUSE_MS_MAX:
        raise ValueError(f"the pause must be between 1 and {PAUSE_MS_MAX} ms")
    return int(text)


def _server(address: Address, user: str, encryption: Optional[tls.Tls], variable: str) -> Server:
    access = find_access(address, user, encryption, variable)
    return Server(Link(address, access), access)


def _check_programs(redis: Server, tarn: Server) -> None:
    """Exchanged addresses would replace the data by that of the new, empty server."""
    for server, is_tarn in ((redis, False), (tarn, True)):
        info = server.info()
        if "sentinel" in (info.get("redis_mode"), info.get("server_mode")) and not is_tarn:
            raise NodeError(f"{server.address} is a Sentinel: add --sentinel NAME")
        if ("tarn_version" in info) != is_tarn:
            raise NodeError(f"{server.address} is {program_of(info)}: HOST PORT must be the redis-server, and --tarn "
                            "HOST:PORT must be Tarn")


def _say(text: str) -> None:
    """Tells of a step at once."""
    print(text, flush=True)


def _new_cluster_move(args: argparse.Namespace, redis: Server, tarn: Server) -> ClusterMove:
    """Connects to all nodes of both clusters."""
    old, new = Side(redis.address, redis.access), Side(tarn.address, tarn.access)
    return ClusterMove(KeyCopier(new, old) if args.back else FollowCopier(old, new),
                       Choices(args.end, args.pause or PAUSE_MS, args.sample), _say)


def _new_move(args: argparse.Namespace) -> Union[ServerMove, ClusterMove]:
    """Connects to the servers. With --sentinel, the Sentinel tells which redis-server is meant."""
    encryption = load_tls(args) if tls.is_wanted(args) else None
    redis_encryption = None if args.plain == "redis" else encryption
    address = Address(args.host, args.port)
    sentinel = None
    if args.sentinel is not None:
        sentinel = Sentinel(_server(address, args.sentinel_user, redis_encryption, "SENTINEL_AUTH").link, args.sentinel)
        sentinel.check()
        address = sentinel.named()
    redis = _server(address, args.user, redis_encryption, "REDISCLI_AUTH")
    tarn = _server(args.tarn, args.tarn_user, None if args.plain == "tarn" else encryption, "TARN_AUTH")
    _check_programs(redis, tarn)
    if redis.info().get("cluster_enabled") == "1":
        check_port(tarn.link)
        if tarn.info().get("cluster_enabled") == "1":
            return _new_cluster_move(args, redis, tarn)
    elif args.pause is not None or args.sample != SAMPLE_KEYS:
        raise NodeError(f"--pause and --sample apply only to clusters, but {redis.address} is a standalone server")
    if sentinel is not None:
        return SentinelMove(sentinel, redis, tarn, args.end, _say)
    return ServerMove(*(tarn, redis) if args.back else (redis, tarn), args.end, _say)


def move(args: argparse.Namespace) -> int:
    """Shows the plan, and carries it out."""
    work = _new_move(args)
    work.check()
    print(work.plan_text())
    if agreed(args):
        work.run()
    return 0


def main(words: Optional[Sequence[str]] = None) -> int:
    """Answers the exit code."""
    args = new_parser().parse_args(words)
    for number in END_SIGNALS:
        # A closed terminal is to undo what has begun, as Ctrl-C does.
        signal.signal(number, signal.default_int_handler)
    return run("move-from-redis", lambda: move(args))
