#include "core/commands/hash/hash.h"

#include "core/commands/arguments.h"
#include "core/commands/hash/hash_arguments.h"
#include "core/commands/result_size.h"

/* Answers whether the field is there. */
static bool reply_found(struct call *call, struct place *place, struct span field,
                        struct timed_value *found) {
    char scratch[HASH_SCRATCH_BYTES];
    bool is_there = hash_find_at(call, place, field, scratch, found);
    if (reply_is_full(call->reply)) {
        return is_there; /* What the command changes it changes all the same. */
    }
    if (is_there) {
        reply_bulk(call->reply, found->value);
    } else {
        reply_null(call->reply);
    }
    return is_there;
}

/* ---- HGETEX ---- */

static const struct hash_form getex_form = {
    .first = 2,
    .taken = HASH_TIMES | HASH_PERSIST,
    .step = 1,
    .bad_count = "ERR invalid number of fields",
    .too_many_times = "ERR Only one of EX, PX, EXAT, PXAT or PERSIST arguments can be specified",
};

static void hgetex(struct call *call) {
    struct place place;
    struct hash_arguments arguments;
    if (!hash_arguments_parse(call, &getex_form, &arguments) ||
        !call_write_typed(call, call->args[1], VALUE_HASH, &place)) {
        return;
    }
    struct hash_changes changes = {.call = call, .place = &place};
    reply_array(call->reply, arguments.end - arguments.first);
    for (uint32_t i = arguments.first; i < arguments.end; i++) {
        struct timed_value found;
        hash_prefetch_fields(&changes, &arguments, i);
        if (reply_found(call, &place, call->args[i], &found) && arguments.given != 0 &&
            (arguments.given != HASH_PERSIST || found.expiry_ms != ENTRY_NO_EXPIRY)) {
            hash_expire(&changes, call->args[i], arguments.expiry_ms);
        }
    }
    hash_changes_end(&changes);
}

/* ---- HGETDEL ---- */

static const struct hash_form getdel_form = {
    .first = 2,
    .step = 1,
    .bad_count = "ERR Number of fields must be a positive integer",
};

static void hgetdel(struct call *call) {
    struct place place;
    struct hash_arguments arguments;
    if (!call_write_typed(call, call->args[1], VALUE_HASH, &place) ||
        !hash_arguments_parse(call, &getdel_form, &arguments)) {
        return;
    }
    struct hash_changes changes = {.call = call, .place = &place};
    reply_array(call->reply, arguments.end - arguments.first);
    for (uint32_t i = arguments.first; i < arguments.end; i++) {
        struct timed_value found;
        if (reply_found(call, &place, call->args[i], &found)) {
            hash_expire(&changes, call->args[i], 0); /* A time that is past deletes. */
        }
        result_reply_keep(call->reply);
    }
    hash_changes_end(&changes);
}

/* ---- HSETEX ---- */

static const struct hash_form setex_form = {
    .first = 2,
    .taken = HASH_TIMES | HASH_KEEPTTL | HASH_FNX | HASH_FXX | HASH_NX | HASH_XX,
    .step = 2,
    .bad_count = "ERR invalid number of fields",
    .too_many_times = "ERR Only one of EX, PX, EXAT, PXAT or KEEPTTL arguments can be specified",
};

/* Of the key, and of each field. */
static bool conditions_hold(const struct call *call, struct place *place,
                            const struct hash_arguments *arguments) {
    unsigned given = arguments->given;
    bool is_there = place->cell != NULL;
    if (((given & HASH_NX) != 0 && is_there) || ((given & HASH_XX) != 0 && !is_there)) {
        return false;
    }
    if ((given & (HASH_FNX | HASH_FXX)) == 0) {
        return true;
    }
    for (uint32_t i = arguments->first; i < arguments->end; i += 2) {
        char scratch[HASH_SCRATCH_BYTES];
        struct timed_value found;
        if (hash_find_at(call, place, call->args[i], scratch, &found) !=
            ((given & HASH_FXX) != 0)) {
            return false;
        }
    }
    return true;
}

static void put_fields(struct call *call, struct place *place,
                       const struct hash_arguments *arguments, int64_t expiry_ms) {
    for (uint32_t i = arguments->first; i < arguments->end; i += 2) {
        char scratch[HASH_SCRATCH_BYTES];
        struct timed_value value = {.expiry_ms = expiry_ms};
        if ((arguments->given & HASH_KEEPTTL) != 0 &&
            !hash_find_at(call, place, call->args[i], scratch, &value)) {
            value.expiry_ms = ENTRY_NO_EXPIRY;
        }
        value.value = call->args[i + 1];
        hash_put(call, place, call->args[i], &value,
                 i + 2 == arguments->end ? EVENT_HSET_ID : EVENT_NONE);
    }
}

/* As redis-server does with a time that is past: the fields are set, and go at once. */
static void put_and_delete(struct call *call, struct place *place,
                           const struct hash_arguments *arguments) {
    struct hash_changes changes = {.call = call, .place = place};
    put_fields(call, place, arguments, ENTRY_NO_EXPIRY);
    for (uint32_t i = arguments->first; i < arguments->end; i += 2) {
        char scratch[HASH_SCRATCH_BYTES];
        struct timed_value found;
        if (hash_find_at(call, place, call->args[i], scratch, &found)) {
            hash_expire(&changes, call->args[i], arguments->expiry_ms);
        }
    }
    hash_changes_end(&changes);
}

static void hsetex(struct call *call) {
    struct place place;
    struct hash_arguments arguments;
    if (!hash_arguments_parse(call, &setex_form, &arguments) ||
        !call_write_typed(call, call->args[1], VALUE_HASH, &place)) {
        return;
    }
    bool is_set = conditions_hold(call, &place, &arguments);
    if (is_set && arguments.expiry_ms != ENTRY_NO_EXPIRY &&
        call_is_past(call, arguments.expiry_ms)) {
        put_and_delete(call, &place, &arguments);
    } else if (is_set) {
        put_fields(call, &place, &arguments, arguments.expiry_ms);
        if (arguments.expiry_ms != ENTRY_NO_EXPIRY) {
            call_notify(call, EVENT_HEXPIRE_ID, place.key);
        }
    }
    reply_integer(call->reply, is_set);
}

/* ---- rows ---- */

const struct command hash_timed_commands[] = {
    {
        .name = "hgetdel",
        .arity = -5,
        .flags = COMMAND_WRITE | COMMAND_FAST,
        .rules = RULE_DELETES,
        .keys = COMMAND_FIRST_KEY(KEY_RW | KEY_ACCESS | KEY_DELETE),
        .run = hgetdel,
        .group = "hash",
        .since = "8.0.0",
        .complexity = "O(N) where N is the number of fields given.",
        .summary = "Deletes hash fields and returns their values.",
        .syntax = "key FIELDS numfields field [field ...]",
    },
    {
        .name = "hgetex",
        .arity = -5,
        .flags = COMMAND_WRITE | COMMAND_FAST,
        .keys = COMMAND_FIRST_KEY(KEY_RW | KEY_ACCESS | KEY_UPDATE),
        .run = hgetex,
        .group = "hash",
        .since = "8.0.0",
        .complexity = "O(N) where N is the number of fields given.",
        .summary = "Returns the values of fields of a hash, and sets or removes their TTLs.",
        .syntax = "key [EX seconds | PX milliseconds | EXAT unix-time-seconds | "
                  "PXAT unix-time-milliseconds | PERSIST] FIELDS numfields field [field ...]",
    },
    {
        .name = "hsetex",
        .arity = -6,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM | COMMAND_FAST,
        .keys = COMMAND_FIRST_KEY(KEY_RW | KEY_UPDATE),
        .run = hsetex,
        .group = "hash",
        .since = "8.0.0",
        .complexity = "O(N) where N is the number of fields given.",
        .summary = "Sets fields of a hash together with their TTLs.",
        .syntax = "key [NX | XX] [FNX | FXX] [EX seconds | PX milliseconds | "
                  "EXAT unix-time-seconds | PXAT unix-time-milliseconds | KEEPTTL] "
                  "FIELDS numfields field value [field value ...]",
    },
    {.name = NULL},
};
