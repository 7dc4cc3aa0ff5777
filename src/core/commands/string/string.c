#include "core/commands/string/string.h"

#include "core/commands/arguments.h"
#include "core/commands/string/string_options.h"
#include "core/commands/value_needs.h"
#include "core/store/access.h"

#define SET_ALLOWED (SET_NX | SET_XX | SET_COMPARISONS | SET_GET | SET_KEEPTTL | SET_EXPIRIES)
#define GETEX_ALLOWED (SET_PERSIST | SET_EXPIRIES)
#define MSETEX_ALLOWED (SET_NX | SET_XX | SET_KEEPTTL | SET_EXPIRIES)

/* ---- writing a whole value ---- */

void string_put(struct call *call, struct place *place, uint32_t i, enum event event,
                int64_t expiry_ms) {
    arguments_notify_put(call, place, VALUE_STRING);
    if (UNLIKELY(maxmemory_policy_is_lfu(call->environment->options->maxmemory_policy)) &&
        place->cell != NULL && !call->no_touch) {
        store_touch(place, table_cell_element(*place->cell));
    }
    call_emit(call, place,
              &(struct effect){
                  .kind = EFFECT_VALUE_PUT,
                  .event = event,
                  .value = call->args[i],
                  .block = call_block(call, i),
                  .expiry_ms = expiry_ms,
              });
}

struct span string_at(struct call *call, struct span key, char *scratch) {
    struct place place;
    call_place(call, key, &place);
    const struct entry *entry = place_entry(&place);
    return entry == NULL ? span_of("", 0) : value_string(entry, scratch);
}

/* Replies with the value of the key, the first argument. False: it has another type, and the reply
 * says so. *entry is NULL when there is no such key. */
static bool reply_value(struct call *call, struct entry **entry) {
    bool is_wrong;
    *entry = call_read_typed(call, call->args[1], VALUE_STRING, &is_wrong);
    if (*entry != NULL) {
        call_reply_string(call, *entry);
    } else if (!is_wrong) {
        reply_null(call->reply);
    }
    return !is_wrong;
}

/* ---- SET ---- */

/* Replies with the old string if GET asks for it, and finds out whether the options let the key be
 * set. False: they do not, or the key has another type and the reply says so. */
static bool may_set(struct call *call, const struct set_options *options) {
    bool replies_old = (options->given & SET_GET) != 0;
    struct entry *old = NULL;
    if (replies_old && !reply_value(call, &old)) {
        return false;
    }
    if ((options->given & SET_COMPARISONS) != 0) {
        bool is_wrong = false;
        old = replies_old ? old : call_read_typed(call, call->args[1], VALUE_STRING, &is_wrong);
        if (is_wrong) {
            return false;
        }
        if (set_options_hold(call, options, old)) {
            return true;
        }
    } else {
        struct place place;
        call_place(call, call->args[1], &place);
        if ((options->given & (place.cell == NULL ? SET_XX : SET_NX)) == 0) {
            return true;
        }
    }
    if (!replies_old) {
        reply_null(call->reply);
    }
    return false;
}

/* Sets a key to argument i. expiry_ms: what the options say of it. */
static void put_under(struct call *call, struct span key, uint32_t i,
                      const struct set_options *options, int64_t expiry_ms) {
    struct place place;
    call_place(call, key, &place);
    if ((options->given & SET_KEEPTTL) != 0 && place.cell != NULL) {
        expiry_ms = entry_expiry(table_cell_element(*place.cell));
    }
    string_put(call, &place, i, EVENT_SET_ID, expiry_ms);
    if (options->expiry != 0) {
        call_notify(call, EVENT_EXPIRE_ID, place.key);
    }
}

/* Sets the first key to argument i under the options. */
static void set_under(struct call *call, uint32_t i, const struct set_options *options) {
    int64_t expiry_ms;
    if (set_options_expiry(call, options, &expiry_ms) && set_options_check_digest(call, options) &&
        may_set(call, options)) {
        put_under(call, call->args[1], i, options, expiry_ms);
        if ((options->given & SET_GET) == 0) {
            reply_ok(call->reply);
        }
    }
}

static void set(struct call *call) {
    if (LIKELY(call->args_count == 3)) {
        struct place place;
        call_place(call, call->args[1], &place);
        string_put(call, &place, 2, EVENT_SET_ID, ENTRY_NO_EXPIRY);
        reply_ok(call->reply);
        return;
    }
    struct set_options options;
    if (set_options_parse(call, 3, SET_ALLOWED, &options)) {
        set_under(call, 2, &options);
    }
}

static void setex(struct call *call) {
    set_under(call, 3, &(struct set_options){.given = SET_EX, .expiry = 2});
}

static void psetex(struct call *call) {
    set_under(call, 3, &(struct set_options){.given = SET_PX, .expiry = 2});
}

static void setnx(struct call *call) {
    struct place place;
    call_place(call, call->args[1], &place);
    bool is_new = place.cell == NULL;
    if (is_new) {
        string_put(call, &place, 2, EVENT_SET_ID, ENTRY_NO_EXPIRY);
    }
    reply_integer(call->reply, is_new);
}

/* ---- GET ---- */

static void get(struct call *call) {
    struct entry *entry;
    reply_value(call, &entry);
}

static void getset(struct call *call) {
    struct entry *entry;
    if (reply_value(call, &entry)) {
        struct place place;
        call_place(call, call->args[1], &place);
        string_put(call, &place, 2, EVENT_SET_ID, ENTRY_NO_EXPIRY);
    }
}

static void getdel(struct call *call) {
    struct entry *entry;
    if (reply_value(call, &entry) && entry != NULL) {
        struct place place;
        call_place(call, call->args[1], &place);
        call_emit(call, &place, &(struct effect){.kind = EFFECT_KEY_DELETE, .event = EVENT_DEL_ID});
    }
}

/* What GETEX makes of the expiry; false: nothing changes. */
static bool getex_effect(const struct call *call, const struct entry *entry,
                         const struct set_options *options, int64_t expiry_ms,
                         struct effect *effect) {
    *effect = (struct effect){.kind = EFFECT_KEY_EXPIRE_AT, .expiry_ms = expiry_ms};
    if ((options->given & (SET_EXAT | SET_PXAT)) != 0 && call_is_past(call, expiry_ms)) {
        effect->kind = EFFECT_KEY_DELETE;
        effect->event = EVENT_DEL_ID;
        return true;
    }
    if (options->expiry != 0) {
        effect->event = EVENT_EXPIRE_ID;
        return true;
    }
    effect->event = EVENT_PERSIST_ID;
    return (options->given & SET_PERSIST) != 0 && entry_has(entry, ENTRY_FLAG_EXPIRY);
}

static void getex(struct call *call) {
    struct set_options options;
    if (!set_options_parse(call, 2, GETEX_ALLOWED, &options)) {
        return;
    }
    bool is_wrong;
    struct entry *entry = call_read_typed(call, call->args[1], VALUE_STRING, &is_wrong);
    if (entry == NULL) {
        if (!is_wrong) {
            reply_null(call->reply);
        }
        return;
    }
    int64_t expiry_ms;
    if (!set_options_expiry(call, &options, &expiry_ms)) {
        return;
    }
    call_reply_string(call, entry);
    struct effect effect;
    if (getex_effect(call, entry, &options, expiry_ms, &effect)) {
        struct place place;
        call_place(call, call->args[1], &place);
        call_emit(call, &place, &effect);
    }
}

/* ---- many keys ---- */

static void mget(struct call *call) {
    reply_array(call->reply, call->args_count - 1);
    for (uint32_t i = 1; i < call->args_count && !reply_is_full(call->reply) && call_reach(call, i);
         i++) {
        struct entry *entry = call_read(call, call->args[i]);
        if (entry == NULL || value_type_of(entry) != VALUE_STRING) {
            reply_null(call->reply);
        } else {
            call_reply_string(call, entry);
        }
    }
}

/* False: a key has no value, and the reply says so. */
static bool pairs_are_whole(struct call *call) {
    if (call->args_count % 2 == 0) {
        call_reply_wrong_arity(call);
        return false;
    }
    return true;
}

static void put_pairs(struct call *call) {
    for (uint32_t i = 1; i < call->args_count; i += 2) {
        struct place place;
        call_place(call, call->args[i], &place);
        string_put(call, &place, i + 1, EVENT_SET_ID, ENTRY_NO_EXPIRY);
    }
}

static void mset(struct call *call) {
    if (pairs_are_whole(call)) {
        put_pairs(call);
        reply_ok(call->reply);
    }
}

static void msetnx(struct call *call) {
    if (!pairs_are_whole(call)) {
        return;
    }
    for (uint32_t i = 1; i < call->args_count; i += 2) {
        struct place place;
        call_place(call, call->args[i], &place);
        if (place.cell != NULL) {
            reply_integer(call->reply, 0);
            return;
        }
    }
    put_pairs(call);
    reply_integer(call->reply, 1);
}

/* How many keys MSETEX sets. 0: the reply says what is wrong with the number. */
static uint32_t msetex_keys(struct call *call) {
    static const char error[] = "ERR invalid numkeys value";
    int64_t count;
    if (!call_integer(call, 1, &count, error)) {
        return 0;
    }
    if (count < 1 || count > INT32_MAX) {
        reply_error(call->reply, error);
        return 0;
    }
    if (count > (call->args_count - 2) / 2) {
        reply_error(call->reply, "ERR wrong number of key-value pairs");
        return 0;
    }
    return (uint32_t)count;
}

/* Whether all keys exist, or none of them, as XX and NX want it. */
static bool may_set_all(struct call *call, uint32_t end, unsigned given) {
    for (uint32_t i = 2; (given & (SET_NX | SET_XX)) != 0 && i < end; i += 2) {
        struct place place;
        call_place(call, call->args[i], &place);
        if ((given & (place.cell == NULL ? SET_XX : SET_NX)) != 0) {
            return false;
        }
    }
    return true;
}

static void msetex(struct call *call) {
    uint32_t end = 2 + 2 * msetex_keys(call);
    struct set_options options;
    int64_t expiry_ms;
    if (end == 2 || !set_options_parse(call, end, MSETEX_ALLOWED, &options) ||
        !set_options_expiry(call, &options, &expiry_ms)) {
        return;
    }
    bool is_set = may_set_all(call, end, options.given);
    for (uint32_t i = 2; is_set && i < end; i += 2) {
        put_under(call, call->args[i], i + 1, &options, expiry_ms);
    }
    reply_integer(call->reply, is_set);
}

/* ---- rows ---- */

/* GET and the comparisons tell something of the old value. */
static unsigned set_key_flags(const struct span *args, uint32_t args_count) {
    for (uint32_t i = 3; i < args_count; i++) {
        if (span_is(args[i], "get") || span_is(args[i], "ifeq") || span_is(args[i], "ifne") ||
            span_is(args[i], "ifdeq") || span_is(args[i], "ifdne")) {
            return KEY_RW | KEY_ACCESS | KEY_UPDATE;
        }
    }
    return KEY_OW | KEY_UPDATE;
}

/* SET needs the old value only for GET and the comparisons. */
static bool set_skips_value(const struct span *args, uint32_t args_count, struct span key) {
    (void)key;
    return (set_key_flags(args, args_count) & KEY_ACCESS) == 0;
}

const struct command string_commands[] = {
    {
        .name = "get",
        .arity = 2,
        .flags = COMMAND_READONLY | COMMAND_FAST,
        .keys = COMMAND_FIRST_KEY(KEY_RO | KEY_ACCESS),
        .rules = RULE_COPIES_STRINGS,
        .run = get,
        .group = "string",
        .since = "1.0.0",
        .complexity = "O(1)",
        .summary = "Returns the string at a key.",
        .syntax = "key",
    },
    {
        .name = "getdel",
        .arity = 2,
        .flags = COMMAND_WRITE | COMMAND_FAST,
        .rules = RULE_DELETES,
        .keys = COMMAND_FIRST_KEY(KEY_RW | KEY_ACCESS | KEY_DELETE),
        .run = getdel,
        .group = "string",
        .since = "6.2.0",
        .complexity = "O(1)",
        .summary = "Returns the string at a key and deletes the key.",
        .syntax = "key",
    },
    {
        .name = "getex",
        .arity = -2,
        .flags = COMMAND_WRITE | COMMAND_FAST,
        .keys = {{.flags = KEY_RW | KEY_ACCESS | KEY_UPDATE,
                  .begin = 1,
                  .step = 1,
                  .notes = "RW and UPDATE because it changes the TTL"}},
        .run = getex,
        .group = "string",
        .since = "6.2.0",
        .complexity = "O(1)",
        .summary = "Returns the string at a key and sets or removes the key's expiry.",
        .syntax = "key [expiration=EX seconds|PX milliseconds|EXAT unix-time-seconds|PXAT "
                  "unix-time-milliseconds|PERSIST]",
    },
    {
        .name = "getset",
        .arity = 3,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM | COMMAND_FAST,
        .keys = COMMAND_FIRST_KEY(KEY_RW | KEY_ACCESS | KEY_UPDATE),
        .run = getset,
        .group = "string",
        .since = "1.0.0",
        .complexity = "O(1)",
        .summary = "Sets a key to a string and returns the previous value.",
        .syntax = "key value",
        .deprecated_since = "6.2.0",
        .replaced_by = "`SET` with the `!GET` argument",
    },
    {
        .name = "mget",
        .arity = -2,
        .flags = COMMAND_READONLY | COMMAND_FAST,
        .keys = {{.flags = KEY_RO | KEY_ACCESS, .begin = 1, .last = -1, .step = 1}},
        .rules = RULE_READS_IN_STEPS | RULE_COPIES_STRINGS,
        .run = mget,
        .cross_shard = CROSS_SHARD_SPLIT_VALUES,
        .group = "string",
        .since = "1.0.0",
        .complexity = "O(N) where N is the number of keys",
        .summary = "Returns the strings at several keys.",
        .syntax = "key [key ...]",
        .tips = COMMAND_TIPS("request_policy:multi_shard"),
    },
    {
        .name = "mset",
        .arity = -3,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM | COMMAND_SAMPLED,
        .keys = {{.flags = KEY_OW | KEY_UPDATE, .begin = 1, .last = -1, .step = 2}},
        .run = mset,
        .skips_value = value_skip_all,
        .cross_shard = CROSS_SHARD_SPLIT_PAIRS,
        .group = "string",
        .since = "1.0.1",
        .complexity = "O(N) where N is the number of keys",
        .summary = "Sets several keys atomically.",
        .syntax = "key value [key value ...]",
        .tips = COMMAND_TIPS("request_policy:multi_shard", "response_policy:all_succeeded"),
    },
    {
        .name = "msetex",
        .arity = -4,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM | COMMAND_MOVABLE_KEYS,
        .keys = {{.flags = KEY_OW | KEY_UPDATE, .begin = 1, .keynum_first = 1, .keynum_step = 2}},
        .run = msetex,
        .skips_value = value_skip_all,
        .cross_shard = CROSS_SHARD_SETS_TTLS,
        .group = "string",
        .since = "8.4.0",
        .complexity = "O(N) where N is the number of keys",
        .summary = "Sets several keys atomically with a shared TTL.",
        .syntax = "numkeys key value [key value ...] [condition=NX|XX] [expiration=EX seconds|PX "
                  "milliseconds|EXAT unix-time-seconds|PXAT unix-time-milliseconds|KEEPTTL]",
        .tips = COMMAND_TIPS("request_policy:multi_shard", "response_policy:all_succeeded"),
    },
    {
        .name = "msetnx",
        .arity = -3,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM,
        .keys = {{.flags = KEY_OW | KEY_INSERT, .begin = 1, .last = -1, .step = 2}},
        .run = msetnx,
        .skips_value = value_skip_all,
        .group = "string",
        .since = "1.0.1",
        .complexity = "O(N) where N is the number of keys",
        .summary = "Sets several keys atomically if none of them exists.",
        .syntax = "key value [key value ...]",
        .tips = COMMAND_TIPS("request_policy:multi_shard", "response_policy:agg_min"),
    },
    {
        .name = "psetex",
        .arity = 4,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM | COMMAND_SAMPLED,
        .keys = COMMAND_FIRST_KEY(KEY_OW | KEY_UPDATE),
        .run = psetex,
        .skips_value = value_skip_all,
        .group = "string",
        .since = "2.6.0",
        .complexity = "O(1)",
        .summary = "Sets a key to a string with a TTL in milliseconds.",
        .syntax = "key milliseconds value",
        .deprecated_since = "2.6.12",
        .replaced_by = "`SET` with the `PX` argument",
    },
    {
        .name = "set",
        .arity = -3,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM | COMMAND_SAMPLED,
        .keys = {{.flags = KEY_RW | KEY_ACCESS | KEY_UPDATE | KEY_VARIABLE_FLAGS,
                  .begin = 1,
                  .step = 1,
                  .notes = "RW and ACCESS due to the optional `GET` argument"}},
        .rules = RULE_SHARES_VALUE,
        .run = set,
        .skips_value = set_skips_value,
        .find_key_flags = set_key_flags,
        .group = "string",
        .since = "1.0.0",
        .complexity = "O(1)",
        .summary = "Sets a key to a string, replacing any existing value.",
        .syntax = "key value [condition=NX|XX|IFEQ ifeq-value@8.4.0|IFNE ifne-value@8.4.0|IFDEQ "
                  "ifdeq-digest@8.4.0|IFDNE ifdne-digest@8.4.0]@2.6.12 [GET]@6.2.0 [expiration=EX "
                  "seconds@2.6.12|PX milliseconds@2.6.12|EXAT unix-time-seconds@6.2.0|PXAT "
                  "unix-time-milliseconds@6.2.0|KEEPTTL@6.0.0]",
    },
    {
        .name = "setex",
        .arity = 4,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM | COMMAND_SAMPLED,
        .keys = COMMAND_FIRST_KEY(KEY_OW | KEY_UPDATE),
        .run = setex,
        .skips_value = value_skip_all,
        .group = "string",
        .since = "2.0.0",
        .complexity = "O(1)",
        .summary = "Sets a key to a string with a TTL in seconds.",
        .syntax = "key seconds value",
        .deprecated_since = "2.6.12",
        .replaced_by = "`SET` with the `EX` argument",
    },
    {
        .name = "setnx",
        .arity = 3,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM | COMMAND_FAST,
        .keys = COMMAND_FIRST_KEY(KEY_OW | KEY_INSERT),
        .run = setnx,
        .skips_value = value_skip_all,
        .group = "string",
        .since = "1.0.0",
        .complexity = "O(1)",
        .summary = "Sets a key to a string if the key does not exist.",
        .syntax = "key value",
        .deprecated_since = "2.6.12",
        .replaced_by = "`SET` with the `NX` argument",
    },
    {.name = NULL},
};
