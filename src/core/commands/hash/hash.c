#include "core/commands/hash/hash.h"

#include "core/commands/arguments.h"

#include <math.h>
#include <stdckdint.h>

bool hash_read(struct call *call, struct entry **entry) {
    bool is_wrong;
    *entry = call_read_typed(call, call->args[1], VALUE_HASH, &is_wrong);
    return !is_wrong;
}

/* The value of a field of a hash that may not be there. */
static bool read_field(struct call *call, const struct entry *entry, struct span field,
                       char *scratch, struct span *value) {
    if (entry == NULL) {
        return false;
    }
    uint16_t slot = call->first_key == 1 ? call->first_slot : slot_of_key(call->args[1]);
    struct timed_value found;
    bool is_there = hash_find(call, call_store(call, slot), entry, field, scratch, &found);
    *value = is_there ? found.value : span_of(NULL, 0);
    return is_there;
}

/* A field whose time has come goes, so that it counts as new. */
static void forget_past(struct call *call, struct place *place, struct span field) {
    const struct entry *entry = place_entry(place);
    char scratch[HASH_SCRATCH_BYTES];
    struct timed_value found;
    if (entry != NULL && UNLIKELY(entry_is_expiring_hash(entry)) &&
        expiring_value_get(place->store, entry, field, scratch, &found) &&
        timed_value_is_past(&found, call_past_ms(call))) {
        place->store->statistics.expired_fields++;
        call_emit(call, place,
                  &(struct effect){
                      .kind = EFFECT_HASH_DELETE, .event = EVENT_HEXPIRED_ID, .field = field});
    }
}

/* Emits an effect that sets a field. Returns 1 if the field is new. */
static int64_t emit_put(struct call *call, struct place *place, const struct effect *effect) {
    forget_past(call, place, effect->field);
    arguments_notify_new(call, place);
    return call_emit(call, place, effect);
}

int64_t hash_put(struct call *call, struct place *place, struct span field,
                 const struct timed_value *value, enum event event) {
    return emit_put(
        call, place,
        &(struct effect){
            .kind = value->expiry_ms == ENTRY_NO_EXPIRY ? EFFECT_HASH_PUT : EFFECT_FIELD_PUT,
            .event = event,
            .field = field,
            .value = value->value,
            .expiry_ms = value->expiry_ms,
        });
}

static int64_t put(struct call *call, struct place *place, struct span field, struct span value,
                   enum event event) {
    return hash_put(call, place, field,
                    &(struct timed_value){.value = value, .expiry_ms = ENTRY_NO_EXPIRY}, event);
}

/* ---- HSET, HSETNX, HMSET ---- */

/* Sets the pairs behind the key; answers how many fields are new, or -1 when the reply says why
 * not. */
static int64_t put_pairs(struct call *call) {
    if (call->args_count % 2 != 0) {
        call_reply_wrong_arity(call);
        return -1;
    }
    struct place place;
    if (!call_write_typed(call, call->args[1], VALUE_HASH, &place)) {
        return -1;
    }
    /* As in Redis, more pairs than a pack may have make a table at once. */
    const bool is_table =
        call->args_count / 2 - 1 > place.store->options->hash_max_listpack_entries;
    int64_t added = 0;
    for (uint32_t i = 2; i < call->args_count; i += 2) {
        added += emit_put(call, &place,
                          &(struct effect){
                              .kind = EFFECT_HASH_PUT,
                              .event = i + 2 == call->args_count ? EVENT_HSET_ID : EVENT_NONE,
                              .is_table = is_table && i == 2,
                              .field = call->args[i],
                              .value = call->args[i + 1],
                              .expiry_ms = ENTRY_NO_EXPIRY,
                          });
    }
    return added;
}

static void hset(struct call *call) {
    int64_t added = put_pairs(call);
    if (added >= 0) {
        reply_integer(call->reply, added);
    }
}

static void hmset(struct call *call) {
    if (put_pairs(call) >= 0) {
        reply_ok(call->reply);
    }
}

static void hsetnx(struct call *call) {
    struct place place;
    if (!call_write_typed(call, call->args[1], VALUE_HASH, &place)) {
        return;
    }
    char scratch[HASH_SCRATCH_BYTES];
    struct timed_value found;
    bool is_there = hash_find_at(call, &place, call->args[2], scratch, &found);
    if (!is_there) {
        put(call, &place, call->args[2], call->args[3], EVENT_HSET_ID);
    }
    reply_integer(call->reply, !is_there);
}

/* ---- HDEL ---- */

static void delete_field(struct call *call, struct place *place, uint32_t i, enum event event) {
    call_emit(call, place,
              &(struct effect){.kind = EFFECT_HASH_DELETE, .event = event, .field = call->args[i]});
}

/* A field is deleted when the next one to go is found: the last one carries the event. */
static void hdel(struct call *call) {
    struct place place;
    if (!call_write_typed(call, call->args[1], VALUE_HASH, &place)) {
        return;
    }
    int64_t deleted = 0;
    uint32_t waiting = 0;
    for (uint32_t i = 2; i < call->args_count; i++) {
        char scratch[HASH_SCRATCH_BYTES];
        struct timed_value found;
        if (!hash_find_at(call, &place, call->args[i], scratch, &found) ||
            (waiting != 0 && span_equal(call->args[waiting], call->args[i]))) {
            continue;
        }
        if (waiting != 0) {
            delete_field(call, &place, waiting, EVENT_NONE);
        }
        waiting = i;
        deleted++;
    }
    if (waiting != 0) {
        delete_field(call, &place, waiting, EVENT_HDEL_ID);
        arguments_notify_end(call, &place);
    }
    reply_integer(call->reply, deleted);
}

/* ---- HGET, HMGET, HEXISTS, HLEN, HSTRLEN ---- */

static void reply_field(struct call *call, const struct entry *entry, struct span field) {
    char scratch[HASH_SCRATCH_BYTES];
    struct span value;
    if (read_field(call, entry, field, scratch, &value)) {
        reply_bulk(call->reply, value);
    } else {
        reply_null(call->reply);
    }
}

static void hget(struct call *call) {
    struct entry *entry;
    if (hash_read(call, &entry)) {
        reply_field(call, entry, call->args[2]);
    }
}

static void hmget(struct call *call) {
    struct entry *entry;
    if (!hash_read(call, &entry)) {
        return;
    }
    reply_array(call->reply, call->args_count - 2);
    for (uint32_t i = 2; i < call->args_count && !reply_is_full(call->reply); i++) {
        reply_field(call, entry, call->args[i]);
    }
}

static void hexists(struct call *call) {
    struct entry *entry;
    if (hash_read(call, &entry)) {
        char scratch[HASH_SCRATCH_BYTES];
        struct span value;
        reply_integer(call->reply, read_field(call, entry, call->args[2], scratch, &value));
    }
}

/* Fields whose time has come count until they are removed, as in redis-server. */
static size_t hash_length(const struct entry *entry) {
    return LIKELY(!entry_is_expiring_hash(entry)) ? hash_value_length(entry)
                                                  : expiring_value_count(entry);
}

static void hlen(struct call *call) {
    struct entry *entry;
    if (hash_read(call, &entry)) {
        reply_integer(call->reply, entry == NULL ? 0 : (int64_t)hash_length(entry));
    }
}

static void hstrlen(struct call *call) {
    struct entry *entry;
    if (hash_read(call, &entry)) {
        char scratch[HASH_SCRATCH_BYTES];
        struct span value;
        bool is_there = read_field(call, entry, call->args[2], scratch, &value);
        reply_integer(call->reply, is_there ? (int64_t)value.length : 0);
    }
}

/* ---- HINCRBY, HINCRBYFLOAT ---- */

static void hincrby(struct call *call) {
    int64_t increment;
    struct place place;
    if (!call_integer(call, 3, &increment, NULL) ||
        !call_write_typed(call, call->args[1], VALUE_HASH, &place)) {
        return;
    }
    char scratch[HASH_SCRATCH_BYTES];
    struct timed_value value = {.expiry_ms = ENTRY_NO_EXPIRY};
    int64_t number = 0;
    bool is_there = hash_find_at(call, &place, call->args[2], scratch, &value);
    if (is_there && !number_parse(value.value, &number)) {
        reply_error(call->reply, "ERR hash value is not an integer");
        return;
    }
    if (ckd_add(&number, number, increment)) {
        reply_error(call->reply, "ERR increment or decrement would overflow");
        return;
    }
    char text[NUMBER_TEXT_BYTES_MAX];
    value.value = span_of(text, number_format(text, number));
    value.expiry_ms = is_there ? value.expiry_ms : ENTRY_NO_EXPIRY;
    hash_put(call, &place, call->args[2], &value, EVENT_HINCRBY_ID);
    reply_integer(call->reply, number);
}

static void hincrbyfloat(struct call *call) {
    long double increment;
    if (!number_parse_long_double(call->args[3], &increment)) {
        reply_error(call->reply, "ERR value is not a valid float");
        return;
    }
    if (!isfinite(increment)) {
        reply_error(call->reply, "ERR value is NaN or Infinity");
        return;
    }
    struct place place;
    if (!call_write_typed(call, call->args[1], VALUE_HASH, &place)) {
        return;
    }
    char scratch[HASH_SCRATCH_BYTES];
    struct timed_value value = {.expiry_ms = ENTRY_NO_EXPIRY};
    long double number = 0;
    bool is_there = hash_find_at(call, &place, call->args[2], scratch, &value);
    if (is_there && !number_parse_long_double(value.value, &number)) {
        reply_error(call->reply, "ERR hash value is not a float");
        return;
    }
    number += increment;
    if (!isfinite(number)) {
        reply_error(call->reply, "ERR increment would produce NaN or Infinity");
        return;
    }
    char text[NUMBER_LONG_DOUBLE_TEXT_BYTES_MAX];
    value.value = span_of(text, number_format_long_double(text, number));
    value.expiry_ms = is_there ? value.expiry_ms : ENTRY_NO_EXPIRY;
    hash_put(call, &place, call->args[2], &value, EVENT_HINCRBYFLOAT_ID);
    reply_bulk(call->reply, value.value);
}

/* ---- rows ---- */

const struct command hash_commands[] = {
    {
        .name = "hdel",
        .arity = -3,
        .flags = COMMAND_WRITE | COMMAND_FAST,
        .rules = RULE_DELETES,
        .keys = COMMAND_FIRST_KEY(KEY_RW | KEY_DELETE),
        .element = 2,
        .run = hdel,
        .group = "hash",
        .since = "2.0.0",
        .complexity = "O(N) where N is the number of fields given.",
        .summary = "Deletes fields from a hash. An empty hash is deleted.",
        .syntax = "key field [field ...]",
    },
    {
        .name = "hexists",
        .arity = 3,
        .flags = COMMAND_READONLY | COMMAND_FAST,
        .keys = COMMAND_FIRST_KEY(KEY_RO),
        .element = 2,
        .run = hexists,
        .group = "hash",
        .since = "2.0.0",
        .complexity = "O(1)",
        .summary = "Checks whether a hash has a field.",
        .syntax = "key field",
    },
    {
        .name = "hget",
        .arity = 3,
        .flags = COMMAND_READONLY | COMMAND_FAST,
        .keys = COMMAND_FIRST_KEY(KEY_RO | KEY_ACCESS),
        .element = 2,
        .run = hget,
        .group = "hash",
        .since = "2.0.0",
        .complexity = "O(1)",
        .summary = "Returns the value of a field of a hash.",
        .syntax = "key field",
    },
    {
        .name = "hincrby",
        .arity = 4,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM | COMMAND_FAST,
        .keys = COMMAND_FIRST_KEY(KEY_RW | KEY_ACCESS | KEY_UPDATE),
        .element = 2,
        .run = hincrby,
        .group = "hash",
        .since = "2.0.0",
        .complexity = "O(1)",
        .summary = "Adds an integer to a hash field. A missing field counts as 0.",
        .syntax = "key field increment",
    },
    {
        .name = "hincrbyfloat",
        .arity = 4,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM | COMMAND_FAST,
        .keys = COMMAND_FIRST_KEY(KEY_RW | KEY_ACCESS | KEY_UPDATE),
        .element = 2,
        .run = hincrbyfloat,
        .group = "hash",
        .since = "2.6.0",
        .complexity = "O(1)",
        .summary = "Adds a floating-point number to a hash field. A missing field counts as 0.",
        .syntax = "key field increment(double)",
    },
    {
        .name = "hlen",
        .arity = 2,
        .flags = COMMAND_READONLY | COMMAND_FAST,
        .keys = COMMAND_FIRST_KEY(KEY_RO),
        .run = hlen,
        .group = "hash",
        .since = "2.0.0",
        .complexity = "O(1)",
        .summary = "Returns the number of fields in a hash.",
        .syntax = "key",
    },
    {
        .name = "hmget",
        .arity = -3,
        .flags = COMMAND_READONLY | COMMAND_FAST,
        .keys = COMMAND_FIRST_KEY(KEY_RO | KEY_ACCESS),
        .element = 2,
        .run = hmget,
        .group = "hash",
        .since = "2.0.0",
        .complexity = "O(N) where N is the number of fields requested.",
        .summary = "Returns the values of the given fields of a hash.",
        .syntax = "key field [field ...]",
    },
    {
        .name = "hmset",
        .arity = -4,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM | COMMAND_FAST,
        .keys = COMMAND_FIRST_KEY(KEY_RW | KEY_UPDATE),
        .element = 2,
        .run = hmset,
        .group = "hash",
        .since = "2.0.0",
        .complexity = "O(N) where N is the number of fields given.",
        .summary = "Sets several fields of a hash.",
        .syntax = "key field value [field value ...]",
        .deprecated_since = "4.0.0",
        .replaced_by = "`HSET` with multiple field-value pairs",
    },
    {
        .name = "hset",
        .arity = -4,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM | COMMAND_FAST,
        .keys = COMMAND_FIRST_KEY(KEY_RW | KEY_UPDATE),
        .element = 2,
        .run = hset,
        .group = "hash",
        .since = "2.0.0",
        .complexity = "O(N) where N is the number of fields given.",
        .summary = "Sets fields of a hash, creating the hash if needed.",
        .syntax = "key field value [field value ...]",
    },
    {
        .name = "hsetnx",
        .arity = 4,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM | COMMAND_FAST,
        .keys = COMMAND_FIRST_KEY(KEY_RW | KEY_INSERT),
        .element = 2,
        .run = hsetnx,
        .group = "hash",
        .since = "2.0.0",
        .complexity = "O(1)",
        .summary = "Sets a field of a hash if it does not exist.",
        .syntax = "key field value",
    },
    {
        .name = "hstrlen",
        .arity = 3,
        .flags = COMMAND_READONLY | COMMAND_FAST,
        .keys = COMMAND_FIRST_KEY(KEY_RO),
        .element = 2,
        .run = hstrlen,
        .group = "hash",
        .since = "3.2.0",
        .complexity = "O(1)",
        .summary = "Returns the length of a hash field's value in bytes.",
        .syntax = "key field",
    },
    {.name = NULL},
};
