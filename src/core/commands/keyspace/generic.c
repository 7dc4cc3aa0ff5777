#include "core/commands/keyspace/generic.h"

#include "core/commands/arguments.h"
#include "core/commands/keyspace/copying.h"
#include "core/commands/keyspace/keys.h"
#include "core/commands/note.h"
#include "core/commands/result_size.h"
#include "core/commands/value_needs.h"
#include "core/store/cold/cold.h"
#include "core/store/hash/shaped_hash.h"
#include "core/store/payload/value_codec.h"
#include "core/store/shadow_cache.h"

/* ---- deleting and asking ---- */

static_assert(NOTE_ELEMENTS_MIN < COLD_LOCATOR_ELEMENTS_MAX, "a locator counts far enough");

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

/* What goes to the target, in place of what is there, with its expiry. */
struct carriage {
    struct place *source;
    struct place *target;
    enum copying_kind kind;
    enum event event;
};

static void carry_string(struct call *call, const struct carriage *carriage) {
    const struct entry *entry = place_entry(carriage->source);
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

/* Puts a collection at the target. A large one has been prepared by `copying`. For a pack, that is
 * NULL, and its bytes are copied. Only a shape cannot leave its store, so it is decoded there. */
static void carry_collection(struct call *call, const struct carriage *carriage,
                             struct copying *copying) {
    const struct entry *entry = place_entry(carriage->source);
    struct buffer pack = BUFFER_EMPTY;
    struct value_content content = VALUE_CONTENT_EMPTY;
    struct effect effect = {
        .kind = EFFECT_VALUE_RESTORE,
        .event = carriage->event,
        .content = &content,
        .number = VALUE_ACCESS_NEW,
        .expiry_ms = entry_expiry(entry),
    };
    if (copying != NULL) {
        effect.is_table = true;
        effect.value = encoding_payload(&copying->payload);
        effect.block = copying->payload.block;
        effect.content = &copying->clone.content;
        effect.source = carriage->kind == COPYING_HANDS_OVER ? carriage->source : NULL;
    } else {
        const bool is_decoded =
            entry_is_shaped_hash(entry) && carriage->source->store != carriage->target->store;
        if (is_decoded || call_is_observed(call)) {
            value_encode(entry, false, &pack);
            effect.value = buffer_span(&pack);
        }
        if (!is_decoded) {
            content = value_content_take(carriage->source);
        }
    }
    call_emit(call, carriage->target, &effect);
    buffer_free(&pack);
}

/* Replaces the target with the source's value. `copying` is as for carry_collection(). */
static void replace_target(struct call *call, const struct carriage *carriage,
                           struct copying *copying) {
    struct place *target = carriage->target;
    if (place_entry(target) != NULL) {
        call_emit(call, target, &(struct effect){.kind = EFFECT_KEY_DELETE});
    }
    call_notify(call, EVENT_NEW_ID, target->key);
    if (value_type_of(place_entry(carriage->source)) == VALUE_STRING) {
        carry_string(call, carriage);
    } else {
        carry_collection(call, carriage, copying);
    }
}

/* Continues to prepare a large collection, and replaces the target once that is done. */
static bool carry_large(struct call *call, const struct carriage *carriage,
                        struct copying *copying) {
    const struct copying_plan plan = {
        .kind = carriage->kind, .source = carriage->source, .target = carriage->target};
    if (!copying_run(copying, call, &plan)) {
        return false;
    }
    replace_target(call, carriage, copying);
    return true;
}

/* Puts the source's value at the target. Returns false if nothing has changed, because the command
 * has to run again or because the reply says that memory is lacking. */
static bool carry(struct call *call, const struct carriage *carriage) {
    if (!entry_kind_is_large(entry_kind(place_entry(carriage->source)))) {
        replace_target(call, carriage, NULL);
        return true;
    }
    if (call->copying != NULL) {
        return carry_large(call, carriage, call->copying);
    }
    struct copying at_once;
    copying_init(&at_once);
    const bool is_done = carry_large(call, carriage, &at_once);
    copying_end(&at_once);
    return is_done;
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

/* Subtracts a renamed string's block from the growth of the target's heap. RENAME allocates no new
 * block, and reported growth would make the server read the allocator's statistics needlessly. */
static void discount_block(struct place *target) {
    const struct entry *entry = place_entry(target);
    if (entry_kind_bits(entry) == ENTRY_BLOCK) {
        struct heap *heap = &target->store->heap;
        const size_t bytes = block_occupied_bytes(entry_block(entry));
        heap->grown_bytes -= bytes < heap->grown_bytes ? bytes : heap->grown_bytes;
    }
}

/* Puts the value under the new name, and deletes the old one. Returns as carry(). */
static bool rename_over_slots(struct call *call, struct place *source, struct place *target) {
    const uint32_t access = entry_access(place_entry(source));
    const enum copying_kind kind =
        can_hand_over(source, target->store) ? COPYING_HANDS_OVER : COPYING_REPLACES;
    if (!carry(call, &(struct carriage){.source = source, .target = target, .kind = kind})) {
        return false;
    }
    discount_block(target);
    entry_set_access(place_entry(target), access);
    call_emit(call, source,
              &(struct effect){.kind = EFFECT_KEY_DELETE, .event = EVENT_RENAME_FROM_ID});
    return true;
}

/* Renames the key, unless the new name is taken and must not be. Returns as carry(). */
static bool rename_key(struct call *call, struct place *source, bool must_be_new,
                       bool *is_renamed) {
    struct place target;
    *is_renamed = keys_write(call, call->args[2], &target) == NULL || !must_be_new;
    if (!*is_renamed) {
        return true;
    }
    struct replacement types = {.before = arguments_type_at(&target),
                                .after = arguments_type_at(source)};
    if (source->slot == target.slot) {
        rename_in_slot(call, source, &target);
    } else if (!rename_over_slots(call, source, &target)) {
        return false;
    }
    call_notify(call, EVENT_RENAME_TO_ID, target.key);
    arguments_notify_replaced(call, target.key, types);
    call->changes = 1; /* However many effects carried it. */
    return true;
}

/* Sets whether the key has the new name now. Returns false after an error reply, or if the
 * command has to run again. */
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

/* Whether there is memory for a copy of a pack. If not, the reply says so. A large string is
 * shared instead, and a large collection is checked while it is prepared. */
static bool may_copy(struct call *call, struct place *source) {
    const struct entry *entry = place_entry(source);
    return value_type_of(entry) == VALUE_STRING || entry_kind_is_large(entry_kind(entry)) ||
           result_size_check(call, value_memory_bytes(source->store, entry, 0), false);
}

/* Copies the key if the options allow it, and replies, unless the command has to run again. */
static void copy_key(struct call *call, const struct copy_options *options) {
    struct place source;
    if (call_read(call, call->args[1]) == NULL) {
        reply_integer(call->reply, 0);
        return;
    }
    call_place(call, call->args[1], &source);
    uint32_t before = enter_database(call, options->database);
    struct place target;
    bool is_free = keys_write(call, call->args[2], &target) == NULL;
    struct replacement types = {.before = arguments_type_at(&target)};
    if (!is_free && !options->replaces) {
        reply_integer(call->reply, 0);
    } else if (may_copy(call, &source) &&
               carry(call, &(struct carriage){.source = &source,
                                              .target = &target,
                                              .kind = COPYING_DUPLICATES,
                                              .event = EVENT_COPY_TO_ID})) {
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
 * carries only the effect in the sharded database. Returns as carry(). */
static bool move_by_copy(struct call *call, struct place *source, struct place *target) {
    if (entry_is_cold(place_entry(source))) {
        cold_warm(source);
    }
    const uint32_t access = entry_access(place_entry(source));
    const uint32_t before = enter_database(call, target->database);
    const bool is_done = carry(
        call, &(struct carriage){.source = source, .target = target, .kind = COPYING_HANDS_OVER});
    call->database = before;
    if (!is_done) {
        return false;
    }
    entry_set_access(place_entry(target), access);
    call_emit(call, source,
              &(struct effect){.kind = EFFECT_KEY_DELETE, .event = EVENT_MOVE_FROM_ID});
    call->changes = 1;
    return true;
}

/* Moves the key unless the other database has it, and replies, unless the command has to run
 * again. */
static void move_key(struct call *call, uint32_t database) {
    struct place source;
    if (keys_write(call, call->args[1], &source) == NULL) {
        reply_integer(call->reply, 0);
        return;
    }
    struct place target;
    uint32_t before = enter_database(call, database);
    bool is_free = keys_write(call, call->args[1], &target) == NULL;
    call->database = before;
    if (!is_free) {
        reply_integer(call->reply, 0);
        return;
    }
    const struct keyspace *keyspace = call->environment->keyspace;
    if (keyspace_keeps_whole(keyspace, database) != keyspace_keeps_whole(keyspace, before)) {
        if (!move_by_copy(call, &source, &target)) {
            return;
        }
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
    reply_integer(call->reply, 1);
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
    move_key(call, database);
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
        .rules = RULE_COPIES_VALUE,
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
        .rules = RULE_COPIES_VALUE,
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
        .rules = RULE_COPIES_VALUE,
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
        .rules = RULE_COPIES_VALUE,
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
