"""The command line of move-from-redis."""

from __future__ import annotations

import argparse
import signal
import sys
import time
from typing import Optional, Sequence, Tuple, Union

from ..command_line import Parser, add_plan_options, agreed, checked, find_access, load_tls, run
from ..connection import tls
from ..connection.endpoint import FORMS_TEXT, Endpoint, Login, login_of, parse_endpoint, parse_endpoint_loosely, parse_url_or_path
from ..connection.link import Address, Link, LoadingError, NodeError, require_tcp
from ..model.main_port import tcp_address
from .cluster_move import PAUSE_MS, Choices, ClusterMove
from .comparison import SAMPLE_KEYS
from .follow_copier import FollowCopier
from .index_copy import IndexCopy
from .key_copier import KeyCopier
from .sentinel_group import SentinelGroup
from .sentinel_move import Sentinel, SentinelMove
from .server import POLL_SECONDS, Server, program_of
from .server_move import END_SIGNALS, ServerMove
from .server_side import ServerSide
from .shard_move import Parties, ShardMove
from .shard_side import ShardSide, node_address
from .side import Side

PAUSE_MS_MAX = 60_000
LOADING_SECONDS_MAX = 3.0


def new_parser() -> Parser:
    """The command line of move-from-redis."""
    parser = Parser(prog="move-from-redis",
                    description="Migrate from a running redis-server to Tarn without losing writes: copy the data, "
                                "pause writes briefly, and switch over. A single redis-server, with or without "
                                "Sentinels, migrates to a Tarn server or to a running Tarn cluster with one shard. If "
                                "both addresses are cluster nodes, the entire cluster is migrated.",
                    epilog=f"{FORMS_TEXT} Passwords that are not in a URL are read from REDISCLI_AUTH (redis-server), "
                           "TARN_AUTH (Tarn) and SENTINEL_AUTH (Sentinel), or prompted for.")
    parser.add_argument("host", metavar="HOST",
                        help="host of the redis-server or Sentinel; without PORT, its ADDRESS")
    parser.add_argument("port", nargs="?", type=checked(_port), metavar="PORT", help="port of the redis-server or Sentinel")
    parser.add_argument("--tarn", type=checked(parse_endpoint_loosely), metavar="ADDRESS", default="127.0.0.1:6379",
                        help="address of the Tarn server, or of any cluster node or its standalone port; existing data "
                             "is replaced, but a cluster must be empty to receive a single redis-server (default: "
                             "127.0.0.1:6379)")
    parser.add_argument("--back", action="store_true", help="migrate from Tarn back to the redis-server")
    parser.add_argument("--sentinel", metavar="NAME",
                        help="treat HOST PORT as a Sentinel, and make Tarn the primary of its group NAME (with --back "
                             "from a cluster, the redis-server); Sentinel clients switch automatically")
    parser.add_argument("--redis", type=checked(parse_endpoint_loosely), metavar="ADDRESS",
                        help="address of the redis-server, if the Sentinels already direct clients to a Tarn cluster "
                             "(default: the redis-server that replicates from the cluster)")
    parser.add_argument("--end", action="store_true",
                        help="shut down the old server or cluster (default: leave it running read-only)")
    parser.add_argument("--pause", type=checked(_pause_ms), metavar="MS",
                        help="maximum time to pause writes during the switchover, if Tarn is a cluster "
                             f"(default: {PAUSE_MS})")
    parser.add_argument("--sample", type=checked(_sample), default=SAMPLE_KEYS, metavar="KEYS",
                        help=f"number of keys to verify per shard, or 'all' (default: {SAMPLE_KEYS})")
    parser.add_argument("--skip-unsupported", action="store_true",
                        help="skip and list data that Tarn does not support, such as module keys and some search indexes")
    parser.add_argument("--indexes-only", action="store_true",
                        help="copy only the definitions of search indexes, for example after importing a file")
    for option, name in (("--user", "the redis-server"), ("--tarn-user", "Tarn"), ("--sentinel-user", "the Sentinel")):
        parser.add_argument(option, default="", metavar="NAME", help=f"authenticate to {name} as this ACL user")
    parser.add_version()
    add_plan_options(parser)
    tls.add_options(parser)
    parser.add_argument("--plain", choices=("redis", "tarn"),
                        help="connect to this server without TLS, while the other one uses TLS")
    return parser


def _port(text: str) -> int:
    """The value of PORT."""
    if parse_url_or_path(text):
        raise ValueError("a URL or the path of a Unix socket replaces both HOST and PORT")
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


def _first_endpoint(args: argparse.Namespace) -> Endpoint:
    """Returns the server that the positional arguments name. A mistake is a ValueError."""
    if args.port is None:
        return parse_endpoint(args.host)
    if parse_url_or_path(args.host):
        raise ValueError("PORT cannot follow a URL or the path of a Unix socket")
    return Endpoint(Address(args.host, args.port))


def _encryptions(args: argparse.Namespace, redis: Sequence[Endpoint]) -> Tuple[Optional[tls.Tls], Optional[tls.Tls]]:
    """Returns the TLS settings of the Redis side and of Tarn. The options apply to both sides, and rediss:// to its
    own. If only the other side has rediss://, redis:// has the effect of --plain."""
    schemes = {"redis": {endpoint.is_tls for endpoint in redis}, "tarn": {args.tarn.is_tls}}
    if True in schemes.get(args.plain, ()):
        raise ValueError(f"--plain {args.plain} contradicts the URL, which asks for TLS")
    has_tls_url = any(True in given for given in schemes.values())
    encryption = load_tls(args) if has_tls_url or tls.is_wanted(args) else None

    def of_side(side: str) -> Optional[tls.Tls]:
        is_plain = args.plain == side or has_tls_url and False in schemes[side] or not tls.is_wanted(args)
        return encryption if True in schemes[side] or not is_plain else None
    return of_side("redis"), of_side("tarn")


def _server(address: Address, login: Login, encryption: Optional[tls.Tls], variable: str) -> Server:
    """Logs in to a server. Waits briefly while it loads data, as the old redis-server does after a migration.
    A Unix socket is replaced with the server's TCP port, if it has one, because replication needs that."""
    access = find_access(address, login, encryption, variable)
    server = Server(Link(address if address.port else tcp_address(address, access) or address, access), access)
    until = time.monotonic() + LOADING_SECONDS_MAX
    while True:
        try:
            server.link.ask_each([("PING",)])
            return server
        except LoadingError:
            if time.monotonic() > until:
                raise
        time.sleep(POLL_SECONDS)


def _check_programs(redis: Server, tarn: Server) -> None:
    """Exchanged addresses would replace the data by that of the new, empty server."""
    for server, is_tarn in ((redis, False), (tarn, True)):
        info = server.info()
        if "sentinel" in (info.get("redis_mode"), info.get("server_mode")) and not is_tarn:
            raise NodeError(f"{server.address} is a Sentinel: add --sentinel NAME")
        if ("tarn_version" in info) != is_tarn:
            raise NodeError(f"{server.address} is {program_of(info)}: HOST PORT must be the redis-server, and --tarn "
                            "HOST:PORT must be Tarn")


def _check_ports(source: Server, target: Server, needs_both: bool) -> None:
    """Refuses a source that has only a Unix socket. With `needs_both`, other servers connect to the target too, or
    identify it by its port."""
    if not source.address.port:
        raise NodeError(f"{source.address} is a Unix socket, and no TCP port of that server answers, but replication "
                        "needs one. Open a port with CONFIG SET port, or stop the clients and use tarn-cluster backup "
                        "and restore")
    if needs_both:
        require_tcp(target.address)


def _say(text: str) -> None:
    """Tells of a step at once."""
    print(text, flush=True)


def _new_cluster_move(args: argparse.Namespace, redis: Server, new: Side) -> ClusterMove:
    """Connects to all nodes of both clusters."""
    old = Side(redis.address, redis.access)
    return ClusterMove(KeyCopier(new, old) if args.back else FollowCopier(old, new),
                       Choices(args.end, args.pause or PAUSE_MS, args.sample), _say)


def _new_shard_move(args: argparse.Namespace, redis: Server, shard: ShardSide,
                    sentinels: Optional[SentinelGroup]) -> ShardMove:
    """Connects to the replicas of a single redis-server, for a migration to or from a cluster."""
    single = ServerSide(redis.address, redis.access, needs_replicas=sentinels is not None)
    choices = Choices(args.end, args.pause or PAUSE_MS, args.sample)
    return ShardMove(Parties(single, shard, sentinels), args.back, choices, _say)


def copy_indexes(args: argparse.Namespace) -> int:
    """Carries out --indexes-only, which needs neither replication nor administrative commands."""
    try:
        first = _first_endpoint(args)
        redis_login, tarn_login = login_of([first], args.user), login_of([args.tarn], args.tarn_user)
        redis_encryption, tarn_encryption = _encryptions(args, [first])
    except ValueError as error:
        new_parser().error(str(error))
    tarn = _server(args.tarn.address, tarn_login, tarn_encryption, "TARN_AUTH")
    redis = _server(first.address, redis_login, redis_encryption, "REDISCLI_AUTH")
    _check_programs(redis, tarn)
    source, target = (tarn, redis) if args.back else (redis, tarn)
    indexes = IndexCopy(source.link, [target.link], _say)
    indexes.read(args.skip_unsupported)
    lines = indexes.plan_lines()
    print("\n".join(lines) or f"{source.address} has no search indexes.")
    if lines and agreed(args):
        indexes.create()
        indexes.check_created()
    return 0


def new_move(args: argparse.Namespace) -> Union[ServerMove, ClusterMove]:
    """Connects to the servers, and chooses the kind of migration. With --sentinel, the Sentinel names the redis-server."""
    try:
        first, named = _first_endpoint(args), [args.redis] if args.redis else []
        redis_login = login_of([first] if args.sentinel is None else named, args.user)
        sentinel_login = login_of([] if args.sentinel is None else [first], args.sentinel_user)
        tarn_login = login_of([args.tarn], args.tarn_user)
        redis_encryption, tarn_encryption = _encryptions(args, [first, *named])
    except ValueError as error:
        new_parser().error(str(error))
    address = first.address
    tarn = _server(args.tarn.address, tarn_login, tarn_encryption, "TARN_AUTH")
    node = node_address(tarn)
    sentinel = sentinels = None
    if args.sentinel is not None:
        sentinel = Sentinel(_server(address, sentinel_login, redis_encryption, "SENTINEL_AUTH").link, args.sentinel)
        sentinel.check()
        if node is not None:
            sentinels = SentinelGroup(sentinel)
            address = args.redis.address if args.redis else sentinels.find_redis(ShardSide(node, tarn.access))
        elif args.back or args.redis:
            new_parser().error("--sentinel can be combined with --back or --redis only if Tarn is a cluster. To leave a "
                               "single Tarn server, use SENTINEL FAILOVER")
        else:
            address = sentinel.named()
    redis = _server(address, redis_login, redis_encryption, "REDISCLI_AUTH")
    _check_programs(redis, tarn)
    source, target = (tarn, redis) if args.back else (redis, tarn)
    _check_ports(source, target, needs_both=args.back or node is not None or sentinel is not None)
    is_redis_cluster = redis.info().get("cluster_enabled") == "1"
    if node is not None and is_redis_cluster:
        return _new_cluster_move(args, redis, Side(node, tarn.access))
    if node is not None:
        return _new_shard_move(args, redis, ShardSide(node, tarn.access), sentinels)
    if not is_redis_cluster and args.pause is not None:
        raise NodeError(f"--pause applies only to clusters, but {tarn.address} is a standalone server")
    if sentinel is not None:
        return SentinelMove(sentinel, redis, tarn, args.end, _say, args.sample)
    return ServerMove(source, target, args.end, _say, args.sample)


def move(args: argparse.Namespace) -> int:
    """Shows the plan, and carries it out."""
    work = new_move(args)
    work.skipping.is_wanted = args.skip_unsupported
    work.check()
    print(work.plan_text())
    if agreed(args):
        with work.skipping.enabled():
            work.run()
        work.indexes.check_created("The switchover is complete, and all keys were migrated. However, ")
    return 0


def main(words: Optional[Sequence[str]] = None) -> int:
    """Runs a migration, and returns the exit code."""
    words = sys.argv[1:] if words is None else words
    new_parser().refuse_password_options(words, "REDISCLI_AUTH or TARN_AUTH")
    args = new_parser().parse_intermixed_args(words)
    if args.redis and args.sentinel is None:
        new_parser().error("--redis requires --sentinel")
    if args.back and args.skip_unsupported:
        new_parser().error("--skip-unsupported cannot be combined with --back")
    if args.indexes_only and (args.sentinel is not None or args.end):
        new_parser().error("--indexes-only cannot be combined with --sentinel or --end")
    for number in END_SIGNALS:
        # A closed terminal is to undo what has begun, as Ctrl-C does.
        signal.signal(number, signal.default_int_handler)
    return run("move-from-redis", lambda: copy_indexes(args) if args.indexes_only else move(args))
