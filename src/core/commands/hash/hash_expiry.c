#include "core/commands/hash/hash.h"

#include "core/commands/arguments.h"
#include "core/commands/hash/hash_arguments.h"
#include "core/store/fields.h"

#define PREFETCHED_FIELDS 16

/* Numbers of the replies, one for each field. */
enum {
    NO_SUCH_FIELD = -2,
    NEVER = -1,
    CONDITION_FAILS = 0,
    DONE = 1,
    DELETED = 2,
};

void hash_prefetch_fields(const struct hash_changes *changes,
                          const struct hash_arguments *arguments, uint32_t i) {
    if ((i - arguments->first) % PREFETCHED_FIELDS != 0 || i + 1 == arguments->end) {
        return;
    }
    const struct entry *entry = place_entry(changes->place);
    const struct table *table = entry == NULL ? NULL : type_of(entry)->table(entry);
    struct table_prospect prospects[PREFETCHED_FIELDS];
    uint32_t count = 0;
    for (; table != NULL && count < PREFETCHED_FIELDS && i + count < arguments->end; count++) {
        prospects[count] = (struct table_prospect){
            .table = table,
            .hash = fields_hash(changes->place->store, changes->call->args[i + count])};
    }
    table_prefetch(prospects, count, 1);
}

/* ---- HEXPIRE and its kin ---- */

static const struct hash_form expire_form = {
    .first = 3,
    .taken = HASH_NX | HASH_XX | HASH_GT | HASH_LT,
    .step = 1,
    .bad_count = "ERR Parameter `numFields` should be greater than 0",
};

/* No expiry counts as one that never comes. */
static bool condition_holds(unsigned given, int64_t old_ms, int64_t new_ms) {
    bool expires = old_ms != ENTRY_NO_EXPIRY;
    switch (given) {
    case HASH_NX:
        return !expires;
    case HASH_XX:
        return expires;
    case HASH_GT:
        return expires && new_ms > old_ms;
    case HASH_LT:
        return !expires || new_ms < old_ms;
    default:
        return true;
    }
}

/* Answers what the reply says of the field. */
static int expire_field(struct hash_changes *changes, struct span field,
                        const struct hash_arguments *arguments) {
    char scratch[HASH_SCRATCH_BYTES];
    struct timed_value found;
    if (!hash_find_at(changes->call, changes->place, field, scratch, &found)) {
        return NO_SUCH_FIELD;
    }
    if (!condition_holds(arguments->given, found.expiry_ms, arguments->expiry_ms)) {
        return CONDITION_FAILS;
    }
    hash_expire(changes, field, arguments->expiry_ms);
    return call_is_past(changes->call, arguments->expiry_ms) ? DELETED : DONE;
}

void hash_expire(struct hash_changes *changes, struct span field, int64_t expiry_ms) {
    struct effect *effect = &changes->unrecorded;
    if (effect->kind != 0) {
        effect->event = EVENT_NONE;
        call_record(changes->call, changes->place, effect);
    }
    if (expiry_ms != ENTRY_NO_EXPIRY && call_is_past(changes->call, expiry_ms)) {
        *effect =
            (struct effect){.kind = EFFECT_HASH_DELETE, .event = EVENT_HDEL_ID, .field = field};
    } else {
        *effect = (struct effect){
            .kind = EFFECT_FIELD_EXPIRE_AT,
            .event = expiry_ms == ENTRY_NO_EXPIRY ? EVENT_HPERSIST_ID : EVENT_HEXPIRE_ID,
            .field = field,
            .expiry_ms = expiry_ms,
        };
    }
    effect_apply(changes->place, effect);
}

void hash_changes_end(struct hash_changes *changes) {
    if (changes->unrecorded.kind != 0) {
        call_record(changes->call, changes->place, &changes->unrecorded);
        arguments_notify_end(changes->call, changes->place);
    }
}

static void set_expiry(struct call *call, int64_t base_ms, int64_t unit_ms) {
    struct place place;
    struct hash_arguments arguments;
    int64_t expiry_ms;
    if (!call_write_typed(call, call->args[1], VALUE_HASH, &place) ||
        !hash_arguments_moment(call, 2, base_ms, unit_ms, &expiry_ms) ||
        !hash_arguments_parse(call, &expire_form, &arguments)) {
        return;
    }
    arguments.expiry_ms = expiry_ms;
    struct hash_changes changes = {.call = call, .place = &place};
    reply_array(call->reply, arguments.end - arguments.first);
    for (uint32_t i = arguments.first; i < arguments.end; i++) {
        hash_prefetch_fields(&changes, &arguments, i);
        reply_integer(call->reply, expire_field(&changes, call->args[i], &arguments));
    }
    hash_changes_end(&changes);
}

static void hexpire(struct call *call) {
    set_expiry(call, call->now_ms, 1000);
}

static void hpexpire(struct call *call) {
    set_expiry(call, call->now_ms, 1);
}

static void hexpireat(struct call *call) {
    set_expiry(call, 0, 1000);
}

static void hpexpireat(struct call *call) {
    set_expiry(call, 0, 1);
}

/* ---- HTTL and its kin, HPERSIST ---- */

static const struct hash_form fields_form = {
    .first = 2,
    .step = 1,
    .bad_count = "ERR Number of fields must be a positive integer",
};

/* Replies with the expiries, less base_ms, in units that have begun. */
static void reply_expiries(struct call *call, int64_t base_ms, int64_t unit_ms) {
    struct entry *entry;
    struct hash_arguments arguments;
    if (!hash_read(call, &entry) || !hash_arguments_parse(call, &fields_form, &arguments)) {
        return;
    }
    const struct store *store = call_store(call, slot_of_key(call->args[1]));
    reply_array(call->reply, arguments.end - arguments.first);
    for (uint32_t i = arguments.first; i < arguments.end; i++) {
        char scratch[HASH_SCRATCH_BYTES];
        struct timed_value found;
        if (entry == NULL || !hash_find(call, store, entry, call->args[i], scratch, &found)) {
            reply_integer(call->reply, NO_SUCH_FIELD);
        } else if (found.expiry_ms == ENTRY_NO_EXPIRY) {
            reply_integer(call->reply, NEVER);
        } else {
            reply_integer(call->reply, (found.expiry_ms - base_ms + unit_ms - 1) / unit_ms);
        }
    }
}

static void httl(struct call *call) {
    reply_expiries(call, call->now_ms, 1000);
}

static void hpttl(struct call *call) {
    reply_expiries(call, call->now_ms, 1);
}

static void hexpiretime(struct call *call) {
    reply_expiries(call, 0, 1000);
}

static void hpexpiretime(struct call *call) {
    reply_expiries(call, 0, 1);
}

static void hpersist(struct call *call) {
    struct place place;
    struct hash_arguments arguments;
    if (!call_write_typed(call, call->args[1], VALUE_HASH, &place) ||
        !hash_arguments_parse(call, &fields_form, &arguments)) {
        return;
    }
    struct hash_changes changes = {.call = call, .place = &place};
    reply_array(call->reply, arguments.end - arguments.first);
    for (uint32_t i = arguments.first; i < arguments.end; i++) {
        char scratch[HASH_SCRATCH_BYTES];
        struct timed_value found;
        hash_prefetch_fields(&changes, &arguments, i);
        if (!hash_find_at(call, &place, call->args[i], scratch, &found)) {
            reply_integer(call->reply, NO_SUCH_FIELD);
        } else if (found.expiry_ms == ENTRY_NO_EXPIRY) {
            reply_integer(call->reply, NEVER);
        } else {
            hash_expire(&changes, call->args[i], ENTRY_NO_EXPIRY);
            reply_integer(call->reply, DONE);
        }
    }
    hash_changes_end(&changes);
}

/* ---- rows ---- */

#define EXPIRE_ROW                                                                                 \
    .arity = -6, .flags = COMMAND_WRITE | COMMAND_FAST,                                            \
    .keys = COMMAND_FIRST_KEY(KEY_RW | KEY_UPDATE), .group = "hash", .since = "7.4.0",             \
    .complexity = "O(N) where N is the number of fields given."
#define TIME_ROW                                                                                   \
    .arity = -5, .flags = COMMAND_READONLY | COMMAND_FAST,                                         \
    .keys = COMMAND_FIRST_KEY(KEY_RO | KEY_ACCESS), .group = "hash", .since = "7.4.0",             \
    .complexity = "O(N) where N is the number of fields given.",                                   \
    .syntax = "key FIELDS numfields field [field ...]"
#define CONDITIONS_AND_FIELDS " [NX | XX | GT | LT] FIELDS numfields field [field ...]"

const struct command hash_expiry_commands[] = {
    {
        .name = "hexpire",
        EXPIRE_ROW,
        .run = hexpire,
        .summary = "Sets the TTL of hash fields in seconds.",
        .syntax = "key seconds" CONDITIONS_AND_FIELDS,
    },
    {
        .name = "hpexpire",
        EXPIRE_ROW,
        .run = hpexpire,
        .summary = "Sets the TTL of hash fields in milliseconds.",
        .syntax = "key milliseconds" CONDITIONS_AND_FIELDS,
    },
    {
        .name = "hexpireat",
        EXPIRE_ROW,
        .run = hexpireat,
        .summary = "Sets hash fields to expire at a Unix time in seconds.",
        .syntax = "key unix-time-seconds" CONDITIONS_AND_FIELDS,
    },
    {
        .name = "hpexpireat",
        EXPIRE_ROW,
        .run = hpexpireat,
        .summary = "Sets hash fields to expire at a Unix time in milliseconds.",
        .syntax = "key unix-time-milliseconds" CONDITIONS_AND_FIELDS,
    },
    {
        .name = "httl",
        TIME_ROW,
        .run = httl,
        .summary = "Returns the remaining TTL of hash fields in seconds.",
        .tips = COMMAND_TIPS("nondeterministic_output"),
    },
    {
        .name = "hpttl",
        TIME_ROW,
        .run = hpttl,
        .summary = "Returns the remaining TTL of hash fields in milliseconds.",
        .tips = COMMAND_TIPS("nondeterministic_output"),
    },
    {
        .name = "hexpiretime",
        TIME_ROW,
        .run = hexpiretime,
        .summary = "Returns the Unix time in seconds at which fields of a hash expire.",
    },
    {
        .name = "hpexpiretime",
        TIME_ROW,
        .run = hpexpiretime,
        .summary = "Returns the Unix time in milliseconds at which fields of a hash expire.",
    },
    {
        .name = "hpersist",
        .arity = -5,
        .flags = COMMAND_WRITE | COMMAND_FAST,
        .keys = COMMAND_FIRST_KEY(KEY_RW | KEY_UPDATE),
        .run = hpersist,
        .group = "hash",
        .since = "7.4.0",
        .complexity = "O(N) where N is the number of fields given.",
        .summary = "Removes the TTL from hash fields.",
        .syntax = "key FIELDS numfields field [field ...]",
    },
    {.name = NULL},
};
