"""The rows of `utils/benchmark commands`. command_load.py explains the templates.

Every command that reads or writes data needs a row here, or an entry in EXEMPT.
"""

from __future__ import annotations

from dataclasses import replace

from command_load import Row, Size, Uses

# All servers store a small collection in a compact encoding, and a large one in a table, a tree or a list of nodes.
SMALL = Size("small", elements=16, part=4, value_bytes=64)
LARGE = Size("large", elements=5000, part=1000, value_bytes=1 << 17)
ELEMENT, PART, KEY = Uses.ELEMENT, Uses.PART, Uses.KEY
SERVER_OPTIONS = ("--enable-debug-command", "yes")

EXEMPT = {
    "bf.load": "only replays Valkey's append-only file",
    "clusterscan": "needs a cluster",
    "ft._list": "manages indexes", "ft.create": "manages indexes", "ft.dropindex": "manages indexes",
    "ft.info": "manages indexes", "ft.aggregate": "has its own benchmark", "ft.search": "has its own benchmark",
    "function|delete": "manages libraries", "function|flush": "manages libraries",
    "function|restore": "manages libraries",
    "lolwut": "prints something else in each server",
    "migrate": "needs a second server",
    "undo|apply": "needs the WAL, and has its own benchmark",
}

FAR = "4000000000"  # a point in time, in seconds
STRING = "SET {k} {value}"
STRINGS = "MSET {k} {value} {k}2 {value}"
VOLATILE = "SET {k} {value} EX 100000"
MANY_KEYS = "MSET {all:E,N}"
SPARSE_BITS = "SETRANGE {k} {bytes} x"
HASH = "HSET {k} {all:E,vE}"
COUNTERS = "HSET {k} {all:E,N}"
VOLATILE_HASH = HASH + "; HEXPIRE {k} 100000 FIELDS {count} {all:E}"
LIST = "RPUSH {k} {all:E}"
NUMBERS = "RPUSH {k} {all:N}"
SET = "SADD {k} {all:E}"
SETS = SET + "; SADD {k}2 {all:xE} {part:E}"
INTEGER_SET = "SADD {k} {all:N}"
INTEGER_SETS = INTEGER_SET + "; SADD {k}2 {all:-N} {part:N}"
SORTED = "ZADD {k} {all:N,E}"
FRACTIONS = "ZADD {k} {all:N.137,E}"
SORTED_SETS = SORTED + "; ZADD {k}2 {all:N,xE} {part:N,E}"
LEXICAL = "ZADD {k} {all:0,E}"
PLACES = "GEOADD {k} {all:position,E}"
HLL = "PFADD {k} {all:E}"
HLLS = HLL + "; PFADD {k}2 {all:xE}"
STREAM = "*XADD {k} {n}-0 field {e}"
GROUP = STREAM + "; XGROUP CREATE {k} group 0"
PENDING = GROUP + "; XREADGROUP GROUP group reader STREAMS {k} >"
FILTER = "BF.RESERVE {k} 0.01 {count}; BF.MADD {k} {all:E}"
DOCUMENT = ('JSON.SET {k} $ {{"number":1,"flag":true,"text":"abc","array":[],"object":{{}}}};'
            "JSON.ARRAPPEND {k} .array {all:N}; *JSON.SET {k} .object.{e} {n}")
SCRIPT = "return(redis.call('GET',KEYS[1]))"
LIBRARY = ("#!lua\tname=bench\nredis.register_function{{function_name='get',flags={{'no-writes'}},"
           "callback=function(keys)return(redis.call('GET',keys[1]))end}}")


def plain(data: str, *commands: str, uses: Uses = Uses.NOTHING, label: str = "") -> list[Row]:
    """Rows that differ only in their commands."""
    return [Row(command, data, uses, label) for command in commands]


def subcommands(data: str, *commands: str, uses: Uses = Uses.NOTHING) -> list[Row]:
    """Rows that are labeled with their second word."""
    return [Row(command, data, uses, command.split()[1]) for command in commands]


def one_size(*rows: Row) -> list[Row]:
    """Rows whose work does not depend on a size."""
    return [replace(row, size=SMALL) for row in rows]


def may_be_empty(*rows: Row) -> list[Row]:
    """Rows whose reply may be 0, null or empty."""
    return [replace(row, may_be_empty=True) for row in rows]


STRING_ROWS = [
    *plain(STRING, "GET {k}", "SET {k} {value}", "GETSET {k} {value}", "SETEX {k} 1000 {value}", "STRLEN {k}",
           "PSETEX {k} 1000000 {value}", "GETEX {k} EX 1000", "GETRANGE {k} 1 -2", "SUBSTR {k} 1 -2", "DIGEST {k}",
           "SETRANGE {k} 1 {value}"),
    Row("SET {k} {value} EX 1000 GET", STRING, label="EX GET"),
    Row("SET {k} {value} IFEQ {value}", STRING, label="IFEQ"),
    Row("SETRANGE {k} {n} abc", STRING, label="of 3 bytes"),
    Row("APPEND {k} {e}", STRING, ELEMENT),
    *plain(STRING, "GETDEL {k}", "DELEX {k} IFEQ {value}", "DELIFEQ {k} {value}", uses=KEY),
    *plain("", "SETNX {k} {value}", uses=KEY),
    *plain(MANY_KEYS, "MGET {part:E}", "MSET {part:E,N}", "MSETEX {part} {part:E,N} EX 1000"),
    Row("MSETNX {part:{k}E,N}", "DEL {part:{k}E}", KEY),
    *one_size(*plain("SET {k} 1000000000", "INCR {k}", "DECR {k}", "INCRBY {k} 7", "DECRBY {k} 7",
                     "INCRBYFLOAT {k} 0.25", "INCREX {k} BYINT 7 EX 1000")),
    *(Row(command, "SET {k} {value}; SET {k}2 x; APPEND {k}2 {value}", label=label, size=size)
      for command, label in (("LCS {k} {k}2", ""), ("LCS {k} {k}2 LEN", "LEN"))
      for size in (SMALL, LARGE._replace(value_bytes=500))),
]

BITMAP_ROWS = [
    *plain(STRING, "BITCOUNT {k}", "BITFIELD {k} INCRBY u8 {n} 1 GET i16 {n}", "BITFIELD_RO {k} GET u8 {n}"),
    *may_be_empty(*plain(STRING, "GETBIT {k} {n}", "SETBIT {k} {n} 1")),
    Row("BITPOS {k} 1", SPARSE_BITS),
    *subcommands(STRINGS, "BITOP NOT {k}3 {k}",
                 *(f"BITOP {operation} {{k}}3 {{k}} {{k}}2" for operation in ("AND", "OR", "XOR", "DIFF", "ONE"))),
]

KEY_ROWS = [
    *one_size(*plain(VOLATILE, "EXPIRE {k} 1000", "PEXPIRE {k} 1000000", f"EXPIREAT {{k}} {FAR}", "TTL {k}", "PTTL {k}",
                     f"PEXPIREAT {{k}} {FAR}000", "EXPIRETIME {k}", "PEXPIRETIME {k}", "TYPE {k}"),
              Row("PERSIST {k}", VOLATILE, KEY),
              *may_be_empty(*subcommands(STRING, "OBJECT REFCOUNT {k}", "OBJECT IDLETIME {k}"),
                            *subcommands(f"CONFIG SET maxmemory-policy allkeys-lfu; {STRING}", "OBJECT FREQ {k}"))),
    *subcommands(HASH, "OBJECT ENCODING {k}", "MEMORY USAGE {k}"),
    *plain(MANY_KEYS, "EXISTS {part:E}", "TOUCH {part:E}", "KEYS *", "SCAN 0 COUNT {part}", "RANDOMKEY", "DBSIZE"),
    Row("KEYS *1", MANY_KEYS, label="with a pattern"),
    Row("SCAN 0 COUNT {part} MATCH *1 TYPE string", MANY_KEYS, label="with filters"),
    *plain("MSET {part:{k}E,N}", "DEL {part:{k}E}", "UNLINK {part:{k}E}", uses=KEY, label="of many keys"),
    *(Row(f"MSET {{all:E,N}}; {flush} SYNC", label=f"and {flush}") for flush in ("FLUSHDB", "FLUSHALL")),
    Row("SWAPDB 0 1", MANY_KEYS),
    *plain(NUMBERS, "SORT {k}", "SORT_RO {k} DESC LIMIT 0 10"),
    Row("SORT {k} ALPHA STORE {k}2", SET, label="ALPHA STORE"),
    Row("SORT {k} BY * GET *", f"{LIST}; {MANY_KEYS}", label="BY GET"),
    Row("RESTORE-ASKING {k}2 0 {saved} REPLACE", STRING, save="DUMP {k}"),
    Row("RENAMENX {k} {k}2; RENAMENX {k}2 {k}", STRING, label="and back"),
    Row("MOVE {k} 1; SELECT 1; MOVE {k} 0; SELECT 0", HASH, label="and back"),
    *(row for kind, data in (("string", STRING), ("hash", HASH), ("list", LIST), ("set", SET), ("sorted set", SORTED),
                             ("stream", STREAM)) for row in (
        *plain(data, "DEL {k}", "UNLINK {k}", uses=KEY, label=kind),
        *plain(data, "DUMP {k}", "COPY {k} {k}2 REPLACE", label=kind),
        Row("RESTORE {k}2 0 {saved} REPLACE", data, label=kind, save="DUMP {k}"),
        Row("RENAME {k} {k}2; RENAME {k}2 {k}", data, label=f"{kind} and back"))),
]

FIELDS = "FIELDS {part} {part:E}"
HASH_ROWS = [
    *plain(HASH, "HGET {k} {e}", "HEXISTS {k} {e}", "HSTRLEN {k} {e}", "HLEN {k}", "HMGET {k} {part:E}", "HGETALL {k}",
           "HKEYS {k}", "HVALS {k}", "HSCAN {k} 0 COUNT {part}", "HRANDFIELD {k}", "HMSET {k} {part:E,wE}"),
    *may_be_empty(Row("HSET {k} {e} {n}", HASH)),
    Row("HSET {k} {all:E,vE}", "", KEY, "of a new key"),
    Row("HGETALL {k}", VOLATILE_HASH, label="with TTLs"),
    Row("HRANDFIELD {k} {part} WITHVALUES", HASH, label="of many"),
    Row("HRANDFIELD {k} -{part}", HASH, label="with repeats"),
    *plain(COUNTERS, "HINCRBY {k} {e} 1", "HINCRBYFLOAT {k} {e} 0.25"),
    *plain(HASH, "HDEL {k} {e}", "HSETNX {k} x{e} {n}", uses=ELEMENT),
    Row("HDEL {k} {part:E}", HASH, PART, "of many"),
    *plain(HASH, f"HGETDEL {{k}} {FIELDS}", f"HEXPIRE {{k}} 1000 {FIELDS}", f"HEXPIREAT {{k}} {FAR} {FIELDS}", uses=PART),
    Row("HEXPIRE {k} 1000 FIELDS 1 {e}", HASH, ELEMENT, "of one"),
    *plain(VOLATILE_HASH, f"HPEXPIRE {{k}} 100000{{n}} {FIELDS}", f"HPEXPIREAT {{k}} {FAR}000 {FIELDS}",
           f"HGETEX {{k}} EX 1000 {FIELDS}", "HSETEX {k} EX 1000 FIELDS {part} {part:E,wE}",
           *(f"{name} {{k}} {FIELDS}" for name in ("HTTL", "HPTTL", "HEXPIRETIME", "HPEXPIRETIME"))),
    Row(f"HPERSIST {{k}} {FIELDS}", VOLATILE_HASH, PART),
]

LIST_ROWS = [
    *plain(LIST, "LLEN {k}", "LINDEX {k} {half}", "LRANGE {k} 0 -1", "LSET {k} {half} {e}", "RPOPLPUSH {k} {k}",
           "BRPOPLPUSH {k} {k} 1"),
    *may_be_empty(Row("LPOS {k} {e}", LIST)),
    Row("LRANGE {k} 0 -1", NUMBERS, label="of integers"),
    *plain(LIST, "LPUSH {k} {e}", "RPUSH {k} {e}", "LPUSHX {k} {e}", "RPUSHX {k} {e}", "LPOP {k}", "RPOP {k}",
           "BLPOP {k} 1", "BRPOP {k} 1", "LMOVE {k} {k}2 LEFT RIGHT", "BLMOVE {k} {k}2 RIGHT LEFT 1", "LTRIM {k} 1 -1",
           "LINSERT {k} BEFORE {e} x{e}", "LREM {k} 1 {e}", uses=ELEMENT),
    *plain(LIST, "LPUSH {k} {part:E}", "RPUSH {k} {part:E}", "LPOP {k} {part}", "RPOP {k} {part}",
           "LTRIM {k} {part} -1", uses=PART, label="of many"),
    Row("LREM {k} 0 same", "RPUSH {k} {all:E,same}", KEY, "of many"),
    *plain(LIST, "LMPOP 1 {k} LEFT COUNT {part}", "BLMPOP 1 1 {k} RIGHT COUNT {part}",
           "LMOVEM {k} {k}2 LEFT RIGHT COUNT {part} BULK", "BLMOVEM {k} {k}2 LEFT RIGHT 1 COUNT {part} OBO", uses=PART),
]

ALGEBRA = ("SINTER {k} {k}2", "SUNION {k} {k}2", "SDIFF {k} {k}2", "SINTERSTORE {k}3 {k} {k}2",
           "SUNIONSTORE {k}3 {k} {k}2", "SDIFFSTORE {k}3 {k} {k}2", "SINTERCARD 2 {k} {k}2")
SET_ROWS = [
    *plain(SET, "SCARD {k}", "SISMEMBER {k} {e}", "SMISMEMBER {k} {part:E}", "SMEMBERS {k}", "SRANDMEMBER {k}",
           "SSCAN {k} 0 COUNT {part}"),
    Row("SRANDMEMBER {k} {part}", SET, label="of many"),
    Row("SRANDMEMBER {k} -{part}", SET, label="with repeats"),
    *plain(SET, "SADD {k} x{e}", "SREM {k} {e}", "SPOP {k}", "SMOVE {k} {k}2 {e}", uses=ELEMENT),
    *plain(SET, "SREM {k} {part:E}", "SPOP {k} {part}", uses=PART, label="of many"),
    Row("SADD {k} {all:E}", "", KEY, "of a new key"),
    *plain(SETS, *ALGEBRA, "SUNIONCARD 2 {k} {k}2", "SDIFFCARD 2 {k} {k}2"),
    *plain(INTEGER_SETS, *ALGEBRA, "SMEMBERS {k}", "SMISMEMBER {k} {part:N}", label="of integers"),
    *plain(INTEGER_SET, "SADD {k} {part:-N}", "SREM {k} {part:N}", "SPOP {k} {part}", uses=PART, label="of integers"),
]

SORTED_SET_ROWS = [
    *plain(SORTED, "ZCARD {k}", "ZSCORE {k} {e}", "ZMSCORE {k} {part:E}", "ZCOUNT {k} {n} +inf", "ZINCRBY {k} 7 {e}",
           "ZRANGE {k} 0 -1", "ZREVRANGE {k} 0 -1 WITHSCORES", "ZRANGEBYSCORE {k} {n} +inf LIMIT 0 10",
           "ZREVRANGEBYSCORE {k} +inf 0 LIMIT {half} 10", "ZRANGESTORE {k}2 {k} 0 {part}", "ZRANDMEMBER {k}",
           "ZSCAN {k} 0 COUNT {part}"),
    *may_be_empty(*plain(SORTED, "ZRANK {k} {e}", "ZREVRANK {k} {e}")),
    *plain(FRACTIONS, "ZRANGE {k} 0 -1 WITHSCORES", "ZSCORE {k} {e}", "ZINCRBY {k} 0.1 {e}", "ZSCAN {k} 0 COUNT {part}",
           label="with fractions"),
    Row("ZRANDMEMBER {k} {part} WITHSCORES", SORTED, label="of many"),
    Row("ZRANDMEMBER {k} -{part}", SORTED, label="with repeats"),
    *plain(LEXICAL, "ZLEXCOUNT {k} [{e} +", "ZRANGEBYLEX {k} [{e} + LIMIT 0 10", "ZREVRANGEBYLEX {k} + -"),
    Row("ZREMRANGEBYLEX {k} - (e{half:09}", LEXICAL, KEY),
    *plain(SORTED, "ZADD {k} {n} x{e}", "ZREM {k} {e}", "ZPOPMIN {k}", "ZPOPMAX {k}", "BZPOPMIN {k} 1", "BZPOPMAX {k} 1",
           "ZREMRANGEBYRANK {k} 0 0", "ZREMRANGEBYSCORE {k} {n} {n}", uses=ELEMENT),
    *plain(SORTED, "ZREM {k} {part:E}", "ZPOPMIN {k} {part}", "ZPOPMAX {k} {part}", uses=PART, label="of many"),
    *plain(SORTED, "ZREMRANGEBYRANK {k} 0 {half}", "ZREMRANGEBYSCORE {k} -inf {half}", uses=KEY, label="of many"),
    *plain(SORTED, "ZMPOP 1 {k} MIN COUNT {part}", "BZMPOP 1 1 {k} MAX COUNT {part}", uses=PART),
    Row("ZADD {k} {all:N,E}", "", KEY, "of a new key"),
    Row("ZADD {k} CH {part:-N,E}", SORTED, PART, "of new scores"),
    *plain(SORTED_SETS, "ZINTER 2 {k} {k}2", "ZUNION 2 {k} {k}2 WITHSCORES", "ZDIFF 2 {k} {k}2", "ZINTERCARD 2 {k} {k}2",
           "ZINTERSTORE {k}3 2 {k} {k}2", "ZUNIONSTORE {k}3 2 {k} {k}2", "ZDIFFSTORE {k}3 2 {k} {k}2"),
]

GEO_ROWS = [
    Row("GEOADD {k} {position} x{e}", PLACES, ELEMENT),
    *plain(PLACES, "GEODIST {k} {e} e000000001", "GEOHASH {k} {part:E}", "GEOPOS {k} {part:E}",
           "GEORADIUS {k} 0.5 0.5 30 km WITHDIST ASC", "GEORADIUS_RO {k} 0.5 0.5 30 km WITHCOORD",
           "GEORADIUSBYMEMBER {k} {e} 30 km", "GEORADIUSBYMEMBER_RO {k} {e} 30 km COUNT 10",
           "GEOSEARCH {k} FROMMEMBER {e} BYBOX 50 50 km", "GEOSEARCHSTORE {k}2 {k} FROMMEMBER {e} BYRADIUS 30 km"),
]

HYPERLOGLOG_ROWS = [
    *may_be_empty(Row("PFADD {k} x{e}", HLL, ELEMENT)),
    Row("PFADD {k} {all:E}", "", KEY, "of a new key"),
    *plain(HLLS, "PFCOUNT {k}", "PFMERGE {k}3 {k} {k}2", "PFDEBUG ENCODING {k}"),
    Row("PFCOUNT {k} {k}2", HLLS, label="of two"),
]

IDS = "IDS {part} {part:N-0}"
STREAM_ROWS = [
    Row("XADD {k} * field {e}", STREAM, ELEMENT),
    Row("XADD {k} MAXLEN {count} * field {e}", STREAM, label="MAXLEN"),
    Row("XADD {k} MAXLEN ~ {count} * field {e}", STREAM, label="MAXLEN ~"),
    *plain(STREAM, "XLEN {k}", "XRANGE {k} - +", "XREVRANGE {k} + - COUNT {part}", "XREAD COUNT 10 STREAMS {k} {half}",
           "XSETID {k} {count}-1", "XCFGSET {k} IDMP-MAXSIZE 100"),
    *plain(STREAM, "XDEL {k} {n}-0", "XIDMPRECORD {k} producer {e} {n}-0", uses=ELEMENT),
    Row(f"XDELEX {{k}} {IDS}", STREAM, PART),
    Row("XTRIM {k} MAXLEN {half}", STREAM, KEY),
    Row("XREADGROUP GROUP group reader COUNT 1 STREAMS {k} >", GROUP, ELEMENT),
    Row("XREADGROUP GROUP group reader COUNT {part} STREAMS {k} >", GROUP, PART, "of many"),
    Row("XREADGROUP GROUP group reader COUNT {part} STREAMS {k} 0", PENDING, label="of pending entries"),
    Row("XACK {k} group {n}-0", PENDING, ELEMENT),
    Row("XACK {k} group {part:N-0}", PENDING, PART, "of many"),
    *plain(PENDING, f"XACKDEL {{k}} group {IDS}", f"XNACK {{k}} group FAIL {IDS}", uses=PART),
    *plain(PENDING, "XPENDING {k} group", "XCLAIM {k} group other 0 {part:N-0}",
           "XAUTOCLAIM {k} group other 0 0 COUNT {part}"),
    Row("XPENDING {k} group - + {part}", PENDING, label="of a range"),
    *subcommands(PENDING, "XINFO STREAM {k}", "XINFO GROUPS {k}", "XINFO CONSUMERS {k} group",
                 "XGROUP SETID {k} group {n}-0"),
    Row("XINFO STREAM {k} FULL COUNT {part}", PENDING, label="STREAM FULL"),
    *subcommands(GROUP, "XGROUP CREATE {k} {e} $", "XGROUP CREATECONSUMER {k} group {e}", uses=ELEMENT),
    *subcommands(PENDING, "XGROUP DELCONSUMER {k} group reader", "XGROUP DESTROY {k} group", uses=KEY),
]

# Redis and Valkey have these two groups only with modules, which --peer can load.
JSON_ROWS = [
    *plain(DOCUMENT, "JSON.GET {k} $", "JSON.MGET {k} {k} $.number", "JSON.RESP {k}", "JSON.TYPE {k} $.array",
           "JSON.SET {k} $.object.{e} 1", "JSON.MSET {k} $.object.{e} 1", 'JSON.MERGE {k} $.object {{"{e}":1}}',
           "JSON.ARRLEN {k} $.array", "JSON.ARRINDEX {k} $.array {half}", "JSON.OBJKEYS {k} $.object",
           "JSON.OBJLEN {k} $.object", "JSON.STRLEN {k} $.text", "JSON.TOGGLE {k} $.flag",
           "JSON.NUMINCRBY {k} $.number 1", "JSON.NUMMULTBY {k} $.number 1", "JSON.NUMPOWBY {k} $.number 1"),
    *subcommands(DOCUMENT, "JSON.DEBUG MEMORY {k}", "JSON.DEBUG FIELDS {k}", "JSON.DEBUG DEPTH {k}"),
    *plain(DOCUMENT, "JSON.ARRAPPEND {k} $.array 1", "JSON.ARRINSERT {k} $.array {half} 1", "JSON.ARRPOP {k} $.array",
           'JSON.STRAPPEND {k} $.text "x"', "JSON.DEL {k} $.object.{e}", "JSON.FORGET {k} $.array[0]", uses=ELEMENT),
    *plain(DOCUMENT, "JSON.ARRTRIM {k} $.array 1 {half}", "JSON.CLEAR {k} $.array", uses=KEY),
]

BLOOM_ROWS = [
    *plain(FILTER, "BF.EXISTS {k} {e}", "BF.MEXISTS {k} {part:E}", "BF.CARD {k}", "BF.INFO {k}", "BF.DEBUG {k}",
           "BF.SCANDUMP {k} 1"),
    *may_be_empty(Row("BF.ADD {k} x{e}", FILTER, ELEMENT)),
    *plain(FILTER, "BF.MADD {k} {part:xE}", "BF.INSERT {k} ITEMS {part:xE}", uses=PART),
    Row("BF.RESERVE {k} 0.01 {count}", "", KEY),
    Row("BF.LOADCHUNK {k}2 1 {saved}", FILTER, KEY, save="BF.SCANDUMP {k} 0"),
]

FUNCTION = f"FUNCTION LOAD REPLACE {LIBRARY}"
OTHER_ROWS = [
    *plain(STRING, f"EVAL {SCRIPT} 1 {{k}}", f"EVAL_RO {SCRIPT} 1 {{k}}", "ECHO {value}"),
    *(Row(f"{name} {{saved}} 1 {{k}}", STRING, save=f"SCRIPT LOAD {SCRIPT}") for name in ("EVALSHA", "EVALSHA_RO")),
    *plain(f"{STRING}; {FUNCTION}", "FCALL get 1 {k}", "FCALL_RO get 1 {k}"),
    Row("MULTI; SET {k} {value}; GET {k}; EXEC", label="and EXEC"),
    Row("WATCH {part:E}; UNWATCH", MANY_KEYS, label="and UNWATCH"),
    *may_be_empty(*plain("", "PUBLISH channel {value}", "SPUBLISH channel {value}")),
    *one_size(*plain("", "PING hello", "TIME", "SELECT 0", "HELLO 2", "ROLE", "LASTSAVE", "COMMAND"),
              *may_be_empty(Row("WAIT 0 0"), *subcommands("", "SLOWLOG GET", "PUBSUB CHANNELS", "LATENCY LATEST")),
              *subcommands("", FUNCTION, f"SCRIPT LOAD {SCRIPT}", "CLIENT SETNAME name", "CLIENT SETINFO lib-name name",
                           "CLIENT INFO", "CLIENT LIST", "CLIENT ID", "CONFIG GET maxmemory", "ACL WHOAMI",
                           "COMMAND INFO get", "COMMAND DOCS", "MEMORY STATS")),
]

# Ordinary uses that have a stricter target or a particular size.
WEEK = " ".join(f"{{k}}:{day}" for day in range(7))
DAYS = ";".join(f"PFADD {{k}}:{day} {{all:{day}E}}" for day in range(7))
DAY, BITMAP = LARGE._replace(elements=20_000), LARGE._replace(value_bytes=1 << 20)
SPECIAL_ROWS = [
    Row(f"PFMERGE {{k}} {WEEK}", DAYS, label="of seven", size=DAY, target=0.9),
    Row(f"PFCOUNT {WEEK}", DAYS, label="of seven", size=DAY, target=0.9),
    Row("PFADD {k} x{e} y{e} z{e}; PFCOUNT {k}", HLL, ELEMENT, "and PFCOUNT", size=DAY, target=0.9),
    Row("BITCOUNT {k}", STRING, label="of 1 MiB", size=BITMAP),
    Row("BITOP AND {k}3 {k} {k}2", STRINGS, label="of 1 MiB", size=BITMAP),
    Row("INFO", "DEBUG POPULATE 200000", label="with 200,000 keys", size=LARGE, target=1),
    Row("SET {k} {value}; FLUSHDB", label="and FLUSHDB", size=SMALL, target=1),
    Row("KEYS *", "DEBUG POPULATE 100", label="among 100 keys", size=SMALL, target=1),
]

GROUPS = {"Strings": STRING_ROWS, "Bitmaps": BITMAP_ROWS, "Keys": KEY_ROWS, "Hashes": HASH_ROWS, "Lists": LIST_ROWS,
          "Sets": SET_ROWS, "Sorted sets": SORTED_SET_ROWS, "Geospatial": GEO_ROWS, "HyperLogLogs": HYPERLOGLOG_ROWS,
          "Streams": STREAM_ROWS, "JSON": JSON_ROWS, "Bloom filters": BLOOM_ROWS, "Scripts and server": OTHER_ROWS,
          "Special cases": SPECIAL_ROWS}
ROWS = [replace(row, group=group) for group, rows in GROUPS.items() for row in rows]
