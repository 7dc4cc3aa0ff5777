#include "core/commands/keyspace/generic.h"

#include "base/paging.h"
#include "core/commands/arguments.h"
#include "core/commands/keyspace/keys.h"
#include "core/commands/note.h"
#include "core/commands/result_size.h"
#include "core/commands/value_needs.h"
#include "core/store/cold/cold.h"
#include "core/store/payload/value_codec.h"
#include "core/store/shadow_cache.h"

/* ---- deleting and asking ---- */

_Static_assert(NOTE_ELEMENTS_MIN < COLD_LOCATOR_ELEMENTS_MAX, "a locator counts far enough");

/* Whether the key is a collection whose deletion leaves a note in the log. */
static bool is_large_collection(struct place *place) {
    const struct entry *entry = place_entry(place);
    if (entry_is_cold(entry)) {
        const struct cold_locator locator = entry_locator(entry);
        return value_type_of(entry) != VALUE_STRING &&
               (locator.elements > NOTE_ELEMENTS_MIN || locator.length > NOTE_COLLECTION_BYTES_MIN);
    }
    return !entry_is_string(entry) &&
           (type_of(entry)->count(entry) > NOTE_ELEMENTS_MIN ||
            value_memory_bytes(place->store, entry, 1) > NOTE_COLLECTION_BYTES_MIN);
}

/* DEL and UNLINK. */
static void del(struct call *call) {
    const struct call_observer *observer = &call->environment->observer;
    int64_t deleted = 0;
    bool has_large = false;
    for (uint32_t i = 1; i < call->args_count; i++) {
        struct place place;
        call_place(call, call->args[i], &place);
        if (place.cell != NULL) {
            has_large |= observer->large_deletion != NULL && is_large_collection(&place);
            deleted += call_emit(
                call, &place, &(struct effect){.kind = EFFECT_KEY_DELETE, .event = EVENT_DEL_ID});
        } else if (place.store->shadow != NULL) {
            shadow_cache_forget(&place);
        }
    }
    if (UNLIKELY(has_large)) {
        observer->large_deletion(observer->context, (uint64_t)deleted);
    }
    reply_integer(call->reply, deleted);
}

static void exists(struct call *call) {
    int64_t count = 0;
    for (uint32_t i = 1; i < call->args_count && call_reach(call, i); i++) {
        count += keys_peek(call, call->args[i]) != NULL;
    }
    reply_integer(call->reply, count);
}

/* Touches even for a client that set NO-TOUCH: it asks for it. */
static void touch(struct call *call) {
    int64_t count = 0;
    call->no_touch = false;
    for (uint32_t i = 1; i < call->args_count; i++) {
        count += call_read(call, call->args[i]) != NULL;
    }
    reply_integer(call->reply, count);
}

static void type(struct call *call) {
    const struct entry *entry = keys_peek(call, call->args[1]);
    reply_status(call->reply, entry == NULL ? "none" : value_type_name(value_type_of(entry)));
}

/* ---- carrying a value to another key ---- */

/* The call looks at another database; answers the one before. */
static uint32_t enter_database(struct call *call, uint32_t database) {
    uint32_t before = call->database;
    call->database = database;
    return before;
}

static void notify_in(struct call *call, uint32_t database, enum event event, struct span key) {
    uint32_t before = enter_database(call, database);
    call_notify(call, event, key);
    call->database = before;
}

/* So many elements tell how much room all take. */
#define SAMPLED_ELEMENTS 64

/* What goes to the target, in place of what is there, with its expiry. */
struct carriage {
    const struct entry *entry;
    struct place *source; /* the entry's, when its store can give the value away; NULL: a copy */
    struct place *target;
    enum event event;
};

static void carry_string(struct call *call, const struct carriage *carriage) {
    const struct entry *entry = carriage->entry;
    char scratch[NUMBER_TEXT_BYTES_MAX];
    enum entry_kind kind = entry_kind(entry);
    call_emit(call, carriage->target,
              &(struct effect){
                  .kind = EFFECT_VALUE_PUT,
                  .event = carriage->event,
                  .value = value_string(entry, scratch),
                  .block = kind == ENTRY_BLOCK ? entry_block(entry) : NULL,
                  .is_raw = entry_has(entry, ENTRY_FLAG_RAW),
                  .is_text = kind != ENTRY_INTEGER,
                  .expiry_ms = entry_expiry(entry),
              });
}

/* A collection that is given away is written only for the log. */
static void carry_collection(struct call *call, const struct carriage *carriage) {
    const struct entry *entry = carriage->entry;
    struct buffer payload = BUFFER_EMPTY;
    if (carriage->source == NULL || call_is_observed(call)) {
        struct paging paging = PAGING_OF_BUFFERS;
        paging_begin(&paging);
        /* About what it takes where it is: a payload that grows is copied again and again. */
        buffer_reserve(&payload,
                       value_memory_bytes(carriage->target->store, entry, SAMPLED_ELEMENTS));
        value_encode(entry, false, &payload);
        paging_end(&paging);
    }
    call_emit(call, carriage->target,
              &(struct effect){
                  .kind = EFFECT_VALUE_RESTORE,
                  .event = carriage->event,
                  .is_table = entry_kind_is_large(entry_kind(entry)),
                  .value = buffer_span(&payload),
                  .source = carriage->source,
                  .number = VALUE_ACCESS_NEW,
                  .expiry_ms = entry_expiry(entry),
              });
    buffer_free(&payload);
}

static void carry(struct call *call, const struct carriage *carriage) {
    struct place *target = carriage->target;
    if (target->cell != NULL) {
        call_emit(call, target, &(struct effect){.kind = EFFECT_KEY_DELETE});
    }
    call_notify(call, EVENT_NEW_ID, target->key);
    if (value_type_of(carriage->entry) == VALUE_STRING) {
        carry_string(call, carriage);
    } else {
        carry_collection(call, carriage);
    }
}

/* ---- RENAME ---- */

static void rename_in_slot(struct call *call, struct place *source, struct place *target) {
    call_notify(call, EVENT_NEW_ID, target->key);
    call_emit(call, source,
              &(struct effect){
                  .kind = EFFECT_KEY_MOVE,
                  .event = EVENT_RENAME_FROM_ID,
                  .field = target->key,
                  .number = call->database,
              });
}

/* Whether a value can go to another slot of the target store without a copy. It is copied if the
 * store counts memory per slot. Otherwise a collection's memory would still count for its old
 * slot. */
static bool can_hand_over(const struct place *source, const struct store *target) {
    return source->store == target && target->slot_bytes == NULL;
}

/* Whether there is memory for the copy that a rename may make. If not, the reply says so. */
static bool may_rename(struct call *call, struct place *source, const struct place *target) {
    const struct entry *entry = place_entry(source);
    return target->slot == source->slot || can_hand_over(source, target->store) ||
           !entry_kind_is_large(entry_kind(entry)) ||
           result_size_check(call, value_memory_bytes(source->store, entry, 0), true);
}

/* Puts the value under the new name, and deletes the old one. */
static void rename_over_slots(struct call *call, struct place *source, struct place *target) {
    bool hands_over = can_hand_over(source, target->store);
    const struct entry *entry = place_entry(source);
    uint32_t access = entry_access(entry);
    carry(call, &(struct carriage){
                    .entry = entry,
                    .source = hands_over ? source : NULL,
                    .target = target,
                });
    entry_set_access(place_entry(target), access);
    call_emit(call, source,
              &(struct effect){.kind = EFFECT_KEY_DELETE, .event = EVENT_RENAME_FROM_ID});
}

/* Renames the key, unless the new name is taken and must not be. Returns false after an error
 * reply. */
static bool rename_key(struct call *call, struct place *source, bool must_be_new,
                       bool *is_renamed) {
    struct place target;
    *is_renamed = keys_write(call, call->args[2], &target) == NULL || !must_be_new;
    if (!*is_renamed) {
        return true;
    }
    if (!may_rename(call, source, &target)) {
        return false;
    }
    struct replacement types = {.before = arguments_type_at(&target),
                                .after = arguments_type_at(source)};
    if (source->slot == target.slot) {
        rename_in_slot(call, source, &target);
    } else {
        rename_over_slots(call, source, &target);
    }
    call_notify(call, EVENT_RENAME_TO_ID, target.key);
    arguments_notify_replaced(call, target.key, types);
    call->changes = 1; /* However many effects carried it. */
    return true;
}

/* Sets whether the key has the new name now. Returns false after an error reply. */
static bool rename_or_refuse(struct call *call, bool must_be_new, bool *is_renamed) {
    struct place source;
    if (keys_write(call, call->args[1], &source) == NULL) {
        reply_error(call->reply, "ERR no such key");
        return false;
    }
    if (span_equal(call->args[1], call->args[2])) {
        *is_renamed = !must_be_new;
        return true;
    }
    return rename_key(call, &source, must_be_new, is_renamed);
}

static void rename_command(struct call *call) {
    bool is_renamed;
    if (rename_or_refuse(call, false, &is_renamed)) {
        reply_ok(call->reply);
    }
}

static void renamenx(struct call *call) {
    bool is_renamed;
    if (rename_or_refuse(call, true, &is_renamed)) {
        reply_integer(call->reply, is_renamed);
    }
}

/* ---- COPY and MOVE ---- */

/* Parses argument i as the number of a database. False: the reply says why it is none. */
static bool parse_database(struct call *call, uint32_t i, uint32_t *database) {
    int64_t number;
    if (!call_integer(call, i, &number, NULL)) {
        return false;
    }
    if (number < INT32_MIN || number > INT32_MAX) {
        reply_error_format(call->reply, "ERR value is out of range, value must between %d and %d",
                           INT32_MIN, INT32_MAX);
        return false;
    }
    const struct keyspace *keyspace = call->environment->keyspace;
    if (number < 0 || number >= keyspace->database_count) {
        reply_error(call->reply, "ERR DB index is out of range");
        return false;
    }
    if (keyspace_keeps_whole(keyspace, (uint32_t)number) && !call->sees_all_databases) {
        reply_error(call->reply, "ERR DB index is out of range" KEYSPACE_WHOLE_HINT);
        return false;
    }
    *database = (uint32_t)number;
    return true;
}

struct copy_options {
    uint32_t database;
    bool replaces;
};

/* False: the reply says what is wrong. */
static bool parse_copy_options(struct call *call, struct copy_options *options) {
    *options = (struct copy_options){.database = call->database};
    for (uint32_t i = 3; i < call->args_count; i++) {
        if (span_is(call->args[i], "replace")) {
            options->replaces = true;
        } else if (span_is(call->args[i], "db") && i + 1 < call->args_count) {
            if (!parse_database(call, ++i, &options->database)) {
                return false;
            }
        } else {
            call_reply_syntax_error(call);
            return false;
        }
    }
    return true;
}

static void reply_same_object(struct call *call) {
    reply_error(call->reply, "ERR source and destination objects are the same");
}

/* Whether there is memory for a copy of the value. If not, the reply says so. A large string
 * is shared instead. All elements are measured, because a sample can be far off either way. */
static bool may_copy(struct call *call, const struct entry *source) {
    const struct store *store = call_store(call, slot_of_key(call->args[1]));
    return value_type_of(source) == VALUE_STRING ||
           result_size_check(call, value_memory_bytes(store, source, 0), false);
}

/* Copies the key if the options allow it, and replies. */
static void copy_key(struct call *call, const struct copy_options *options) {
    struct entry *source = call_read(call, call->args[1]);
    if (source == NULL) {
        reply_integer(call->reply, 0);
        return;
    }
    uint32_t before = enter_database(call, options->database);
    struct place target;
    bool is_free = keys_write(call, call->args[2], &target) == NULL;
    /* An expired target has been let go: that moves no entry. */
    if (!is_free && !options->replaces) {
        reply_integer(call->reply, 0);
    } else if (may_copy(call, source)) {
        struct replacement types = {.before = arguments_type_at(&target)};
        carry(call,
              &(struct carriage){.entry = source, .target = &target, .event = EVENT_COPY_TO_ID});
        types.after = arguments_type_at(&target);
        arguments_notify_replaced(call, target.key, types);
        call->changes = 1;
        reply_integer(call->reply, 1);
    }
    call->database = before;
}

static void copy(struct call *call) {
    struct copy_options options;
    if (!parse_copy_options(call, &options)) {
        return;
    }
    if (options.database == call->database && span_equal(call->args[1], call->args[2])) {
        reply_same_object(call);
        return;
    }
    copy_key(call, &options);
}

/* Moves a key between a spread and a whole database by one effect in each. A move of the key's slot
 * carries only the effect in the spread database. */
static void move_by_copy(struct call *call, struct place *source, struct place *target) {
    if (entry_is_cold(place_entry(source))) {
        cold_warm(source);
    }
    const struct entry *entry = place_entry(source);
    const uint32_t access = entry_access(entry);
    const uint32_t before = enter_database(call, target->database);
    carry(call, &(struct carriage){.entry = entry, .source = source, .target = target});
    call->database = before;
    entry_set_access(place_entry(target), access);
    call_emit(call, source,
              &(struct effect){.kind = EFFECT_KEY_DELETE, .event = EVENT_MOVE_FROM_ID});
    call->changes = 1;
}

/* Answers whether the key is in the other database now. */
static bool move_key(struct call *call, uint32_t database) {
    struct place source;
    if (keys_write(call, call->args[1], &source) == NULL) {
        return false;
    }
    struct place target;
    uint32_t before = enter_database(call, database);
    bool is_free = keys_write(call, call->args[1], &target) == NULL;
    call->database = before;
    if (!is_free) {
        return false;
    }
    const struct keyspace *keyspace = call->environment->keyspace;
    if (keyspace_keeps_whole(keyspace, database) != keyspace_keeps_whole(keyspace, before)) {
        move_by_copy(call, &source, &target);
    } else {
        notify_in(call, database, EVENT_NEW_ID, call->args[1]);
        call_emit(call, &source,
                  &(struct effect){
                      .kind = EFFECT_KEY_MOVE,
                      .event = EVENT_MOVE_FROM_ID,
                      .field = call->args[1],
                      .number = database,
                  });
    }
    notify_in(call, database, EVENT_MOVE_TO_ID, call->args[1]);
    return true;
}

/* Without a sharded database above 0, the cluster's own port refuses MOVE as Redis does. */
static void move(struct call *call) {
    uint32_t database;
    if (keyspace_limits_to_database_0(call->environment->keyspace) && !call->sees_all_databases) {
        reply_error(call->reply, "ERR MOVE is not allowed in cluster mode" KEYSPACE_WHOLE_HINT);
        return;
    }
    if (!parse_database(call, 2, &database)) {
        return;
    }
    if (database == call->database) {
        reply_same_object(call);
        return;
    }
    reply_integer(call->reply, move_key(call, database));
}

/* ---- rows ---- */

/* Within a slot the entry only gets another name. The log of another slot needs the value. */
static bool rename_skips_value(const struct span *args, uint32_t args_count, struct span key) {
    return value_skip_all_but_first(args, args_count, key) ||
           slot_of_key(args[1]) == slot_of_key(args[2]);
}

static const char *const tips_of_sums[] = {"request_policy:multi_shard", "response_policy:agg_sum",
                                           NULL};

const struct command generic_commands[] = {
    {
        .name = "copy",
        .arity = -3,
        .flags = COMMAND_WRITE | COMMAND_DENY_OOM,
        .categories = CATEGORY_KEYSPACE,
        .keys = {{.flags = KEY_RO | KEY_ACCESS, .begin = 1, .step = 1},
                 {.flags = KEY_OW | KEY_UPDATE, .begin = 2, .step = 1}},
        .databases = {.first = 4, .keyword = "db"},
        .run = copy,
        .skips_value = value_skip_all_but_first,
        .cross_shard = CROSS_SHARD_IF_FREE,
        .group = "generic",
        .since = "6.2.0",
        .complexity = "O(N) where N is the number of elements in a collection; O(1) for strings",
        .summary = "Copies the value and TTL of a key to another key.",
        .syntax = "source destination [DB destination-db] [REPLACE]",
    },
    {
        .name = "del",
        .arity = -2,
        .flags = COMMAND_WRITE,
        .rules = RULE_DELETES,
        .categories = CATEGORY_KEYSPACE,
        .keys = {{.flags = KEY_RM | KEY_DELETE, .begin = 1, .last = -1, .step = 1}},
        .run = del,
        .skips_value = value_skip_all,
        .cross_shard = CROSS_SHARD_SPLIT_SUM,
        .group = "generic",
        .since = "1.0.0",
        .complexity = "O(N) where N is the number of keys; large values are freed incrementally",
        .summary = "Deletes keys.",
        .syntax = "key [key ...]",
        .tips = tips_of_sums,
    },
    {
        .name = "exists",
        .arity = -2,
        .flags = COMMAND_READONLY | COMMAND_FAST,
        .categories = CATEGORY_KEYSPACE,
        .keys = {{.flags = KEY_RO, .begin = 1, .last = -1, .step = 1}},
        .rules = RULE_READS_IN_STEPS,
        .run = exists,
        .skips_value = value_skip_all,
        .cross_shard = CROSS_SHARD_SPLIT_SUM,
        .group = "generic",
        .since = "1.0.0",
        .complexity = "O(N) where N is the number of keys",
        .summary = "Returns how many of the keys exist.",
        .syntax = "key [key ...]",
        .tips = tips_of_sums,
    },
    {
        .name = "move",
        .arity = 3,
        .flags = COMMAND_WRITE | COMMAND_FAST,
        .categories = CATEGORY_KEYSPACE,
        .keys = {{.flags = KEY_RW | KEY_ACCESS | KEY_UPDATE, .begin = 1, .step = 1}},
        .databases = {.first = 2},
        .run = move,
        .skips_value = value_skip_all,
        .cross_shard = CROSS_SHARD_IF_FREE,
        .group = "generic",
        .since = "1.0.0",
        .complexity = "O(1)",
        .summary = "Moves a key to another database.",
        .syntax = "key db",
    },
    {
        .name = "rename",
        .arity = 3,
        .flags = COMMAND_WRITE,
        .categories = CATEGORY_KEYSPACE,
        .keys = {{.flags = KEY_RW | KEY_ACCESS | KEY_DELETE, .begin = 1, .step = 1},
                 {.flags = KEY_OW | KEY_UPDATE, .begin = 2, .step = 1}},
        .run = rename_command,
        .skips_value = rename_skips_value,
        .group = "generic",
        .since = "1.0.0",
        .complexity =
            "O(1); O(N) where N is the number of elements in a collection that changes its slot",
        .summary = "Renames a key, replacing any key that has the new name.",
        .syntax = "key newkey",
    },
    {
        .name = "renamenx",
        .arity = 3,
        .flags = COMMAND_WRITE | COMMAND_FAST,
        .categories = CATEGORY_KEYSPACE,
        .keys = {{.flags = KEY_RW | KEY_ACCESS | KEY_DELETE, .begin = 1, .step = 1},
                 {.flags = KEY_OW | KEY_INSERT, .begin = 2, .step = 1}},
        .run = renamenx,
        .skips_value = rename_skips_value,
        .cross_shard = CROSS_SHARD_IF_FREE,
        .group = "generic",
        .since = "1.0.0",
        .complexity =
            "O(1); O(N) where N is the number of elements in a collection that changes its slot",
        .summary = "Renames a key unless the new name is already in use.",
        .syntax = "key newkey",
    },
    {
        .name = "touch",
        .arity = -2,
        .flags = COMMAND_READONLY | COMMAND_FAST,
        .categories = CATEGORY_KEYSPACE,
        .keys = {{.flags = KEY_RO, .begin = 1, .last = -1, .step = 1}},
        .run = touch,
        .skips_value = value_skip_all,
        .cross_shard = CROSS_SHARD_SPLIT_SUM,
        .group = "generic",
        .since = "3.2.1",
        .complexity = "O(N) where N is the number of keys",
        .summary = "Marks keys as accessed and returns how many of them exist.",
        .syntax = "key [key ...]",
        .tips = tips_of_sums,
    },
    {
        .name = "type",
        .arity = 2,
        .flags = COMMAND_READONLY | COMMAND_FAST,
        .categories = CATEGORY_KEYSPACE,
        .keys = {{.flags = KEY_RO, .begin = 1, .step = 1}},
        .run = type,
        .skips_value = value_skip_all,
        .group = "generic",
        .since = "1.0.0",
        .complexity = "O(1)",
        .summary = "Returns the type of the value at a key.",
        .syntax = "key",
    },
    {
        .name = "unlink",
        .arity = -2,
        .flags = COMMAND_WRITE | COMMAND_FAST,
        .rules = RULE_DELETES,
        .categories = CATEGORY_KEYSPACE,
        .keys = {{.flags = KEY_RM | KEY_DELETE, .begin = 1, .last = -1, .step = 1}},
        .run = del,
        .skips_value = value_skip_all,
        .cross_shard = CROSS_SHARD_SPLIT_SUM,
        .group = "generic",
        .since = "4.0.0",
        .complexity = "O(N) where N is the number of keys; large values are freed incrementally",
        .summary = "Deletes keys. Like DEL in Tarn, it frees large values incrementally.",
        .syntax = "key [key ...]",
        .tips = tips_of_sums,
    },
    {.name = NULL},
};
