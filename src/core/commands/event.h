/* Keyspace events: what Redis tells subscribers of __keyspace@db__ and __keyevent@db__ channels.
 * An effect carries the number of its event, so that replicas tell the same. Numbers are permanent.
 */
#ifndef TARN_COMMANDS_EVENT_H
#define TARN_COMMANDS_EVENT_H

#include <stdint.h>

/* Classes, by the letters of notify-keyspace-events. The values are Redis' own, since scripts know
 * them. */
enum event_class {
    EVENT_KEYSPACE = 1 << 0,      /* K: publish to __keyspace@<db>__ channels */
    EVENT_KEYEVENT = 1 << 1,      /* E: publish to __keyevent@<db>__ channels */
    EVENT_GENERIC = 1 << 2,       /* g */
    EVENT_STRING = 1 << 3,        /* $ */
    EVENT_LIST = 1 << 4,          /* l */
    EVENT_SET = 1 << 5,           /* s */
    EVENT_HASH = 1 << 6,          /* h */
    EVENT_SORTED_SET = 1 << 7,    /* z */
    EVENT_EXPIRED = 1 << 8,       /* x */
    EVENT_EVICTED = 1 << 9,       /* e */
    EVENT_STREAM = 1 << 10,       /* t */
    EVENT_KEY_MISS = 1 << 11,     /* m, not part of A */
    EVENT_MODULE = 1 << 13,       /* d */
    EVENT_NEW = 1 << 14,          /* n, not part of A */
    EVENT_OVERWRITTEN = 1 << 15,  /* o, not part of A */
    EVENT_TYPE_CHANGED = 1 << 16, /* c, not part of A */
    /* Channels that name the fields of hashes: node/worker/pubsub/field_events.h. */
    EVENT_SUBKEYSPACE = 1 << 19,      /* S */
    EVENT_SUBKEYEVENT = 1 << 20,      /* T */
    EVENT_SUBKEYSPACEITEM = 1 << 21,  /* I */
    EVENT_SUBKEYSPACEEVENT = 1 << 22, /* V */
    EVENT_SUBKEYS =
        EVENT_SUBKEYSPACE | EVENT_SUBKEYEVENT | EVENT_SUBKEYSPACEITEM | EVENT_SUBKEYSPACEEVENT,
    /* A */
    EVENT_ALL = EVENT_GENERIC | EVENT_STRING | EVENT_LIST | EVENT_SET | EVENT_HASH |
                EVENT_SORTED_SET | EVENT_EXPIRED | EVENT_EVICTED | EVENT_STREAM | EVENT_MODULE,
};

/* One row per event: number, name, class. Add at the end. */
#define EVENT_ROWS(ROW)                                                                            \
    ROW(1, SET, "set", EVENT_STRING)                                                               \
    ROW(2, SETRANGE, "setrange", EVENT_STRING)                                                     \
    ROW(3, APPEND, "append", EVENT_STRING)                                                         \
    ROW(4, INCRBY, "incrby", EVENT_STRING)                                                         \
    ROW(5, INCRBYFLOAT, "incrbyfloat", EVENT_STRING)                                               \
    ROW(6, SETBIT, "setbit", EVENT_STRING)                                                         \
    ROW(7, DEL, "del", EVENT_GENERIC)                                                              \
    ROW(8, EXPIRE, "expire", EVENT_GENERIC)                                                        \
    ROW(9, PERSIST, "persist", EVENT_GENERIC)                                                      \
    ROW(10, RENAME_FROM, "rename_from", EVENT_GENERIC)                                             \
    ROW(11, RENAME_TO, "rename_to", EVENT_GENERIC)                                                 \
    ROW(12, MOVE_FROM, "move_from", EVENT_GENERIC)                                                 \
    ROW(13, MOVE_TO, "move_to", EVENT_GENERIC)                                                     \
    ROW(14, COPY_TO, "copy_to", EVENT_GENERIC)                                                     \
    ROW(15, EXPIRED, "expired", EVENT_EXPIRED)                                                     \
    ROW(16, EVICTED, "evicted", EVENT_EVICTED)                                                     \
    ROW(17, KEY_MISS, "keymiss", EVENT_KEY_MISS)                                                   \
    ROW(18, NEW, "new", EVENT_NEW)                                                                 \
    ROW(19, HSET, "hset", EVENT_HASH)                                                              \
    ROW(20, HDEL, "hdel", EVENT_HASH)                                                              \
    ROW(21, HINCRBY, "hincrby", EVENT_HASH)                                                        \
    ROW(22, HINCRBYFLOAT, "hincrbyfloat", EVENT_HASH)                                              \
    ROW(23, RESTORE, "restore", EVENT_GENERIC)                                                     \
    ROW(24, LPUSH, "lpush", EVENT_LIST)                                                            \
    ROW(25, RPUSH, "rpush", EVENT_LIST)                                                            \
    ROW(26, LPOP, "lpop", EVENT_LIST)                                                              \
    ROW(27, RPOP, "rpop", EVENT_LIST)                                                              \
    ROW(28, LSET, "lset", EVENT_LIST)                                                              \
    ROW(29, LINSERT, "linsert", EVENT_LIST)                                                        \
    ROW(30, LREM, "lrem", EVENT_LIST)                                                              \
    ROW(31, LTRIM, "ltrim", EVENT_LIST)                                                            \
    ROW(32, SORTSTORE, "sortstore", EVENT_LIST)                                                    \
    ROW(33, SADD, "sadd", EVENT_SET)                                                               \
    ROW(34, SREM, "srem", EVENT_SET)                                                               \
    ROW(35, SPOP, "spop", EVENT_SET)                                                               \
    ROW(36, SINTERSTORE, "sinterstore", EVENT_SET)                                                 \
    ROW(37, SUNIONSTORE, "sunionstore", EVENT_SET)                                                 \
    ROW(38, SDIFFSTORE, "sdiffstore", EVENT_SET)                                                   \
    ROW(39, ZADD, "zadd", EVENT_SORTED_SET)                                                        \
    ROW(40, ZINCR, "zincr", EVENT_SORTED_SET)                                                      \
    ROW(41, ZREM, "zrem", EVENT_SORTED_SET)                                                        \
    ROW(42, ZREMRANGEBYRANK, "zremrangebyrank", EVENT_SORTED_SET)                                  \
    ROW(43, ZREMRANGEBYSCORE, "zremrangebyscore", EVENT_SORTED_SET)                                \
    ROW(44, ZREMRANGEBYLEX, "zremrangebylex", EVENT_SORTED_SET)                                    \
    ROW(45, ZPOPMIN, "zpopmin", EVENT_SORTED_SET)                                                  \
    ROW(46, ZPOPMAX, "zpopmax", EVENT_SORTED_SET)                                                  \
    ROW(47, ZRANGESTORE, "zrangestore", EVENT_SORTED_SET)                                          \
    ROW(48, ZUNIONSTORE, "zunionstore", EVENT_SORTED_SET)                                          \
    ROW(49, ZINTERSTORE, "zinterstore", EVENT_SORTED_SET)                                          \
    ROW(50, ZDIFFSTORE, "zdiffstore", EVENT_SORTED_SET)                                            \
    ROW(51, XADD, "xadd", EVENT_STREAM)                                                            \
    ROW(52, XDEL, "xdel", EVENT_STREAM)                                                            \
    ROW(53, XTRIM, "xtrim", EVENT_STREAM)                                                          \
    ROW(54, XSETID, "xsetid", EVENT_STREAM)                                                        \
    ROW(55, XGROUP_CREATE, "xgroup-create", EVENT_STREAM)                                          \
    ROW(56, XGROUP_SETID, "xgroup-setid", EVENT_STREAM)                                            \
    ROW(57, XGROUP_DESTROY, "xgroup-destroy", EVENT_STREAM)                                        \
    ROW(58, XGROUP_CREATECONSUMER, "xgroup-createconsumer", EVENT_STREAM)                          \
    ROW(59, XGROUP_DELCONSUMER, "xgroup-delconsumer", EVENT_STREAM)                                \
    ROW(60, HEXPIRE, "hexpire", EVENT_HASH)                                                        \
    ROW(61, HEXPIRED, "hexpired", EVENT_HASH)                                                      \
    ROW(62, HPERSIST, "hpersist", EVENT_HASH)                                                      \
    ROW(63, PFADD, "pfadd", EVENT_STRING)                                                          \
    ROW(64, GEOSEARCHSTORE, "geosearchstore", EVENT_SORTED_SET)                                    \
    ROW(65, GEORADIUSSTORE, "georadiusstore", EVENT_SORTED_SET)                                    \
    ROW(66, OVERWRITTEN, "overwritten", EVENT_OVERWRITTEN)                                         \
    ROW(67, TYPE_CHANGED, "type_changed", EVENT_TYPE_CHANGED)                                      \
    ROW(68, BLOOM_ADD, "bloom.add", EVENT_GENERIC)                                                 \
    ROW(69, BLOOM_RESERVE, "bloom.reserve", EVENT_GENERIC)                                         \
    ROW(70, JSON_SET, "json.set", EVENT_MODULE)                                                    \
    ROW(71, JSON_MSET, "json.mset", EVENT_MODULE)                                                  \
    ROW(72, JSON_MERGE, "json.merge", EVENT_MODULE)                                                \
    ROW(73, JSON_DEL, "json.del", EVENT_MODULE)                                                    \
    ROW(74, JSON_CLEAR, "json.clear", EVENT_MODULE)                                                \
    ROW(75, JSON_NUMINCRBY, "json.numincrby", EVENT_MODULE)                                        \
    ROW(76, JSON_NUMMULTBY, "json.nummultby", EVENT_MODULE)                                        \
    ROW(77, JSON_NUMPOWBY, "json.numpowby", EVENT_MODULE)                                          \
    ROW(78, JSON_TOGGLE, "json.toggle", EVENT_MODULE)                                              \
    ROW(79, JSON_STRAPPEND, "json.strappend", EVENT_MODULE)                                        \
    ROW(80, JSON_ARRAPPEND, "json.arrappend", EVENT_MODULE)                                        \
    ROW(81, JSON_ARRINSERT, "json.arrinsert", EVENT_MODULE)                                        \
    ROW(82, JSON_ARRPOP, "json.arrpop", EVENT_MODULE)                                              \
    ROW(83, JSON_ARRTRIM, "json.arrtrim", EVENT_MODULE)

enum event {
    EVENT_NONE = 0,
#define EVENT_NUMBER(number, word, name, class) EVENT_##word##_ID = (number),
    EVENT_ROWS(EVENT_NUMBER)
#undef EVENT_NUMBER
};

/* No command has asked for the change: something has expired, or was evicted. */
static inline bool event_is_unasked(enum event event) {
    return event == EVENT_EXPIRED_ID || event == EVENT_EVICTED_ID || event == EVENT_HEXPIRED_ID;
}

/* The number, which came from outside, is an event's or EVENT_NONE. */
bool event_is_known(unsigned number);
const char *event_name(enum event event);
enum event_class event_class_of(enum event event);

#endif
