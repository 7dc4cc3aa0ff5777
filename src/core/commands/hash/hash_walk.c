#include "core/commands/hash/hash.h"

#include "core/commands/collection.h"
#include "core/commands/long_read/reads.h"

/* ---- HGETALL, HKEYS, HVALS ---- */

void hash_reply_pair(struct span field, struct span value, void *context) {
    struct reply *reply = context;
    if (!reply_is_full(reply)) {
        char *place = buffer_reserve(&reply->buffer, 2 * (REPLY_HEADER_BYTES_MAX + 2) +
                                                         field.length + value.length);
        buffer_commit(&reply->buffer,
                      (size_t)(reply_write_bulk(reply_write_bulk(place, field), value) - place));
    }
}

static void reply_value_only(struct span field, struct span value, void *reply) {
    (void)field;
    if (!reply_is_full(reply)) {
        reply_bulk(reply, value);
    }
}

/* How many fields visit_fields() will visit. */
static size_t count_fields(const struct call *call, const struct entry *entry) {
    if (entry == NULL) {
        return 0;
    }
    return LIKELY(!entry_is_expiring_hash(entry))
               ? hash_value_length(entry)
               : expiring_value_view.count(entry, call_past_ms(call));
}

/* Replies with the fields of a hash that may be missing. */
static void visit_fields(struct call *call, const struct entry *entry, hash_visit *visit) {
    if (entry != NULL) {
        table_reply(call, entry, visit);
    }
}

static void hgetall(struct call *call) {
    struct entry *entry;
    if (hash_read(call, &entry)) {
        reply_map(call->reply, count_fields(call, entry));
        visit_fields(call, entry, hash_reply_pair);
    }
}

static void reply_each(struct call *call, hash_visit *visit) {
    struct entry *entry;
    if (hash_read(call, &entry)) {
        reply_array(call->reply, count_fields(call, entry));
        visit_fields(call, entry, visit);
    }
}

static void hkeys(struct call *call) {
    reply_each(call, collection_of_hash.name);
}

static void hvals(struct call *call) {
    reply_each(call, reply_value_only);
}

static void hscan(struct call *call) {
    collection_scan(call, &collection_of_hash);
}

/* ---- rows ---- */

static const char *const tips_of_any_order[] = {"nondeterministic_output_order", NULL};

const struct command hash_walk_commands[] = {
    {
        .name = "hgetall",
        .arity = 2,
        .flags = COMMAND_READONLY,
        .rules = RULE_READS_LONG,
        .keys = COMMAND_FIRST_KEY(KEY_RO | KEY_ACCESS),
        .run = hgetall,
        .group = "hash",
        .since = "2.0.0",
        .complexity = "O(N) where N is the number of fields in the hash.",
        .summary = "Returns all fields of a hash with their values.",
        .syntax = "key",
        .tips = tips_of_any_order,
    },
    {
        .name = "hkeys",
        .arity = 2,
        .flags = COMMAND_READONLY,
        .rules = RULE_READS_LONG,
        .keys = COMMAND_FIRST_KEY(KEY_RO | KEY_ACCESS),
        .run = hkeys,
        .group = "hash",
        .since = "2.0.0",
        .complexity = "O(N) where N is the number of fields in the hash.",
        .summary = "Returns all fields of a hash.",
        .syntax = "key",
        .tips = tips_of_any_order,
    },
    {
        .name = "hscan",
        .arity = -3,
        .flags = COMMAND_READONLY,
        .keys = COMMAND_FIRST_KEY(KEY_RO | KEY_ACCESS),
        .run = hscan,
        .group = "hash",
        .since = "2.8.0",
        .complexity =
            "O(1) per call, O(N) for a complete iteration where N is the number of fields.",
        .summary = "Iterates over the fields of a hash with a cursor.",
        .syntax = "key cursor [MATCH pattern] [COUNT count] [NOVALUES]@7.4.0",
        .tips = COMMAND_TIPS("nondeterministic_output"),
    },
    {
        .name = "hvals",
        .arity = 2,
        .flags = COMMAND_READONLY,
        .rules = RULE_READS_LONG,
        .keys = COMMAND_FIRST_KEY(KEY_RO | KEY_ACCESS),
        .run = hvals,
        .group = "hash",
        .since = "2.0.0",
        .complexity = "O(N) where N is the number of fields in the hash.",
        .summary = "Returns all values of a hash.",
        .syntax = "key",
        .tips = tips_of_any_order,
    },
    {.name = NULL},
};
