#include "core/commands/effect.h"

#include "base/buffer.h"
#include "core/commands/bloom/bloom_effects.h"
#include "core/commands/catalog_changes.h"
#include "core/commands/collection_effects.h"
#include "core/commands/effect_codec.h"
#include "core/commands/json/json_effects.h"
#include "core/commands/log_export.h"
#include "core/commands/stream/stream_effects.h"
#include "core/store/access.h"
#include "core/store/adaptive/adaptive.h"
#include "core/store/change_journal.h"
#include "core/store/cold/cold.h"
#include "core/store/cold/cold_drill.h"
#include "core/store/compression/compression_visits.h"
#include "core/store/features.h"
#include "core/store/image/cut.h"
#include "core/store/payload/value_codec.h"
#include "core/store/shadow_cache.h"
#include "core/store/slot_memory.h"
#include "core/store/sorted_set/sorted_value.h"
#include "core/store/store_indexes.h"
#include "core/store/usage/large_values.h"
#include "core/store/value.h"

/* Stores a string, and returns whether the key is new. Inlined, it would slow down other kinds. */
static __attribute__((noinline)) int64_t value_put(struct place *place,
                                                   const struct effect *effect) {
    struct string_put put = {
        .bytes = effect->value,
        .block = effect->block,
        .expiry_ms = effect->expiry_ms,
        .is_raw = effect->is_raw,
        .is_text = effect->is_text,
    };
    int64_t is_new = place->cell == NULL;
    place->cell = value_string_put(place->store, place->database, place->slot, place->hash,
                                   place->key, place->cell, &put);
    return is_new;
}

static int64_t key_delete(struct place *place, const struct effect *effect) {
    (void)effect;
    if (place->cell == NULL) {
        return 0;
    }
    place_remove(place);
    return 1;
}

static int64_t key_expire_at(struct place *place, const struct effect *effect) {
    if (place->cell == NULL) {
        return 0;
    }
    struct entry *entry = table_cell_element(*place->cell);
    int64_t old_ms = entry_expiry(entry);
    entry = entry_with_expiry(&place->store->heap, entry, effect->expiry_ms);
    table_cell_move(place->cell, entry);
    store_expiry_changed(place->store, place->database, place->slot, old_ms, effect->expiry_ms);
    return 1;
}

/* Overwrites a part of a string, and returns its new length. The command has already reserved the
 * memory, so the heap does not show that the string becomes large. */
static int64_t string_patch(struct place *place, const struct effect *effect) {
    if (place->cell == NULL) {
        struct string_put empty = {
            .bytes = span_of("", 0), .expiry_ms = ENTRY_NO_EXPIRY, .is_raw = true};
        place->cell = value_string_put(place->store, place->database, place->slot, place->hash,
                                       place->key, NULL, &empty);
    }
    const size_t old_length = value_string_length(table_cell_element(*place->cell));
    bool is_done =
        value_string_patch(place->store, place->cell, (size_t)effect->number, effect->value);
    ASSERT(is_done);
    const size_t length = value_string_length(table_cell_element(*place->cell));
    if (length / LARGE_VALUE_BYTES_MIN != old_length / LARGE_VALUE_BYTES_MIN) {
        large_values_offer(place->store, place->slot, place->hash, length);
    }
    return (int64_t)length;
}

/* Stores an integer, and returns whether the key is new. Inlined, it would slow down SET. */
static __attribute__((noinline)) int64_t integer_put(struct place *place,
                                                     const struct effect *effect) {
    if (place->cell != NULL) {
        value_string_set_integer(place->store, place->cell, effect->number);
        return 0;
    }
    char text[NUMBER_TEXT_BYTES_MAX];
    struct string_put put = {
        .bytes = span_of(text, number_format(text, effect->number)),
        .expiry_ms = ENTRY_NO_EXPIRY,
    };
    place->cell = value_string_put(place->store, place->database, place->slot, place->hash,
                                   place->key, NULL, &put);
    return 1;
}

/* Replaces the key with a complete value. Returns whether the key is new. */
static int64_t value_restore(struct place *place, const struct effect *effect) {
    int64_t is_new = place->cell == NULL;
    struct value_content own = VALUE_CONTENT_EMPTY;
    struct value_content *content = effect->content;
    if (effect->source != NULL) {
        ASSERT(effect->source->store == place->store);
        own = value_content_take(effect->source);
        content = &own;
    } else if (content == NULL || content->kind == ENTRY_KINDS) {
        enum value_decode_status status = (effect->is_table ? value_decode_large : value_decode)(
            place->store, effect->value, &own);
        ASSERT(status == VALUE_DECODED);
        content = &own;
    }
    value_content_put(place, &(struct value_content_put){.content = content,
                                                         .expiry_ms = effect->expiry_ms,
                                                         .access = effect->number});
    if (effect->is_table) {
        type_of(table_cell_element(*place->cell))->unpack(place->store, place->cell);
    }
    large_values_measure(place, 0);
    return is_new;
}

/* The entry goes over as it is, when its key stays; else a new one takes over its content. */
static int64_t key_move(struct place *place, const struct effect *effect) {
    if (place->cell == NULL) {
        return 0;
    }
    struct store *store = place->store;
    struct place target = {
        .store = store,
        .key = effect->field,
        .hash = store_hash(store, effect->field),
        .database = (uint32_t)effect->number,
        .slot = place->slot,
    };
    place_find(&target);
    if (target.cell != NULL && target.cell == place->cell) {
        return 1;
    }
    cut_before_change(store, target.database, target.slot, target.hash);
    if (target.cell != NULL) {
        place_remove(&target);
    }
    place_find(place);
    struct entry *entry = store_take(store, place->database, place->slot, place->hash, place->cell);
    /* Copying clears the mark of a visit, which cannot follow the key (compression_visits.h). */
    if (!span_equal(place->key, target.key) || entry_is_marked(entry)) {
        struct entry_plan plan = entry_plan_of(entry);
        plan.key = target.key;
        struct entry *renamed = entry_new(&store->heap, &plan);
        entry_free(&store->heap, entry);
        entry = renamed;
    }
    target.cell = store_add(store, target.database, target.slot, target.hash, entry);
    large_values_measure(&target, 0);
    watch_touch(&store->watches, target.database, target.key, WATCH_ALL);
    if (store->journal != NULL) {
        change_journal_add(store->journal, change_journal_key(target.database, target.hash));
    }
    place->cell = NULL;
    return 1;
}

/* ---- what replayed effects must fit ---- */

static enum effect_replay_status check_patch(const struct place *place,
                                             const struct effect *effect) {
    uint64_t length_max = (uint64_t)place->store->options->proto_max_bulk_len;
    if (length_max < EFFECT_STRING_BYTES_MAX) {
        length_max = EFFECT_STRING_BYTES_MAX;
    }
    /* A negative number is beyond every length. */
    if (effect->value.length > length_max ||
        (uint64_t)effect->number > length_max - effect->value.length) {
        return EFFECT_REPLAY_OUT_OF_RANGE;
    }
    size_t length = (size_t)effect->number + effect->value.length;
    return value_string_reserve(place->store, place->cell, length) ? EFFECT_REPLAY_DONE
                                                                   : EFFECT_REPLAY_OUT_OF_MEMORY;
}

static enum effect_replay_status check_move(const struct place *place,
                                            const struct effect *effect) {
    if (effect->field.length > ENTRY_KEY_BYTES_MAX) {
        return EFFECT_REPLAY_OUT_OF_RANGE;
    }
    if ((uint64_t)effect->number >= place->store->database_count) {
        return EFFECT_REPLAY_WRONG_DATABASE;
    }
    return slot_of_key(effect->field) == place->slot ? EFFECT_REPLAY_DONE
                                                     : EFFECT_REPLAY_WRONG_SLOT;
}

/* ---- rows ---- */

#define JSON_ROW(more_parts)                                                                       \
    .parts = EFFECT_PART_KEY | EFFECT_PART_FIELD | (more_parts), .types = 1 << VALUE_JSON,         \
    .check = json_effect_check, .apply = json_effect_apply,                                        \
    .write_commands = json_effect_commands, .write_text = json_effect_text

static const struct effect_kind_row kind_rows[] = {
    [EFFECT_VALUE_PUT] = {.name = "value_put",
                          .parts = EFFECT_PART_KEY | EFFECT_PART_VALUE | EFFECT_PART_EXPIRY,
                          .flags = EFFECT_FLAG_RAW | EFFECT_FLAG_TEXT,
                          .keeps_blocks = true,
                          .apply = value_put,
                          .write_commands = log_export_value_put},
    [EFFECT_KEY_DELETE] = {.name = "key_delete",
                           .parts = EFFECT_PART_KEY,
                           .apply = key_delete,
                           .command = "DEL key"},
    [EFFECT_KEY_EXPIRE_AT] = {.name = "key_expire_at",
                              .parts = EFFECT_PART_KEY | EFFECT_PART_EXPIRY,
                              .apply = key_expire_at,
                              .write_commands = log_export_key_expire_at},
    [EFFECT_STRING_PATCH] = {.name = "string_patch",
                             .parts = EFFECT_PART_KEY | EFFECT_PART_VALUE | EFFECT_PART_NUMBER,
                             .types = 1 << VALUE_STRING,
                             .check = check_patch,
                             .apply = string_patch,
                             .command = "SETRANGE key number value"},
    [EFFECT_INTEGER_PUT] = {.name = "integer_put",
                            .parts = EFFECT_PART_KEY | EFFECT_PART_NUMBER,
                            .types = 1 << VALUE_STRING,
                            .apply = integer_put,
                            .command = "SET key number KEEPTTL"},
    [EFFECT_HASH_PUT] = {.name = "hash_put",
                         .parts = EFFECT_PART_KEY | EFFECT_PART_FIELD | EFFECT_PART_VALUE,
                         .flags = EFFECT_FLAG_TABLE,
                         .loads_type = VALUE_HASH,
                         .types = 1 << VALUE_HASH | 1 << VALUE_EXPIRING_HASH,
                         .apply = hash_effect_put,
                         .command = "HSET key field value"},
    [EFFECT_HASH_DELETE] = {.name = "hash_delete",
                            .parts = EFFECT_PART_KEY | EFFECT_PART_FIELD,
                            .types = 1 << VALUE_HASH | 1 << VALUE_EXPIRING_HASH,
                            .apply = hash_effect_delete,
                            .command = "HDEL key field"},
    [EFFECT_KEY_MOVE] = {.name = "key_move",
                         .parts = EFFECT_PART_KEY | EFFECT_PART_FIELD | EFFECT_PART_NUMBER,
                         .check = check_move,
                         .apply = key_move,
                         .write_commands = log_export_key_move},
    [EFFECT_DATABASE_FLUSH] = {.name = "database_flush",
                               .parts = EFFECT_PART_NUMBER,
                               .command = "FLUSHDB"},
    [EFFECT_DATABASE_SWAP] = {.name = "database_swap",
                              .parts = EFFECT_PART_NUMBER,
                              .write_commands = log_export_database_swap},
    [EFFECT_VALUE_RESTORE] = {.name = "value_restore",
                              .parts = EFFECT_PART_KEY | EFFECT_PART_VALUE | EFFECT_PART_NUMBER |
                                       EFFECT_PART_EXPIRY,
                              .flags = EFFECT_FLAG_TABLE,
                              .apply = value_restore,
                              .write_commands = log_export_value_restore},
    [EFFECT_SLOT_DIGEST] = {.name = "slot_digest",
                            .parts = EFFECT_PART_SLOT | EFFECT_PART_NUMBER,
                            .flags = EFFECT_FLAG_KEYS},
    [EFFECT_MESSAGE] = {.name = "message",
                        .parts = EFFECT_PART_FIELD | EFFECT_PART_VALUE | EFFECT_PART_NUMBER,
                        .write_commands = log_export_message},
    [EFFECT_PROBE] = {.name = "probe",
                      .parts = EFFECT_PART_KEY | EFFECT_PART_VALUE | EFFECT_PART_EXPIRY,
                      .apply = value_put,
                      .write_commands = log_export_value_put},
    [EFFECT_LIST_PUSH_FIRST] = {.name = "list_push_first",
                                .parts = EFFECT_PART_KEY | EFFECT_PART_VALUE,
                                .types = 1 << VALUE_LIST,
                                .keeps_blocks = true,
                                .apply = list_effect_push_first,
                                .command = "LPUSH key value"},
    [EFFECT_LIST_PUSH_LAST] = {.name = "list_push_last",
                               .parts = EFFECT_PART_KEY | EFFECT_PART_VALUE,
                               .loads_type = VALUE_LIST,
                               .types = 1 << VALUE_LIST,
                               .keeps_blocks = true,
                               .apply = list_effect_push_last,
                               .command = "RPUSH key value"},
    [EFFECT_LIST_POP_FIRST] = {.name = "list_pop_first",
                               .parts = EFFECT_PART_KEY | EFFECT_PART_NUMBER,
                               .types = 1 << VALUE_LIST,
                               .check = list_effect_check_count,
                               .apply = list_effect_pop_first,
                               .command = "LPOP key number"},
    [EFFECT_LIST_POP_LAST] = {.name = "list_pop_last",
                              .parts = EFFECT_PART_KEY | EFFECT_PART_NUMBER,
                              .types = 1 << VALUE_LIST,
                              .check = list_effect_check_count,
                              .apply = list_effect_pop_last,
                              .command = "RPOP key number"},
    [EFFECT_LIST_PUT] = {.name = "list_put",
                         .parts = EFFECT_PART_KEY | EFFECT_PART_VALUE | EFFECT_PART_NUMBER,
                         .types = 1 << VALUE_LIST,
                         .check = list_effect_check_place,
                         .keeps_blocks = true,
                         .apply = list_effect_put,
                         .command = "LSET key number value"},
    [EFFECT_LIST_INSERT_BEFORE] = {.name = "list_insert_before",
                                   .parts = EFFECT_PART_KEY | EFFECT_PART_FIELD |
                                            EFFECT_PART_VALUE | EFFECT_PART_NUMBER,
                                   .types = 1 << VALUE_LIST,
                                   .check = list_effect_check_place,
                                   .keeps_blocks = true,
                                   .apply = list_effect_insert_before,
                                   .command = "LINSERT key BEFORE field value"},
    [EFFECT_LIST_INSERT_AFTER] = {.name = "list_insert_after",
                                  .parts = EFFECT_PART_KEY | EFFECT_PART_FIELD | EFFECT_PART_VALUE |
                                           EFFECT_PART_NUMBER,
                                  .types = 1 << VALUE_LIST,
                                  .check = list_effect_check_place,
                                  .keeps_blocks = true,
                                  .apply = list_effect_insert_after,
                                  .command = "LINSERT key AFTER field value"},
    [EFFECT_LIST_REMOVE] = {.name = "list_remove",
                            .parts = EFFECT_PART_KEY | EFFECT_PART_VALUE | EFFECT_PART_NUMBER,
                            .types = 1 << VALUE_LIST,
                            .apply = list_effect_remove,
                            .command = "LREM key number value"},
    [EFFECT_SET_ADD] = {.name = "set_add",
                        .parts = EFFECT_PART_KEY | EFFECT_PART_FIELD,
                        .loads_type = VALUE_SET,
                        .types = 1 << VALUE_SET,
                        .apply = set_effect_add,
                        .command = "SADD key field"},
    [EFFECT_SET_REMOVE] = {.name = "set_remove",
                           .parts = EFFECT_PART_KEY | EFFECT_PART_FIELD,
                           .types = 1 << VALUE_SET,
                           .apply = set_effect_remove,
                           .command = "SREM key field"},
    [EFFECT_SORTED_PUT] = {.name = "sorted_put",
                           .parts = EFFECT_PART_KEY | EFFECT_PART_FIELD | EFFECT_PART_VALUE,
                           .loads_type = VALUE_SORTED_SET,
                           .types = 1 << VALUE_SORTED_SET,
                           .is_value = score_is_valid,
                           .apply = sorted_effect_put,
                           .write_commands = log_export_sorted_put},
    [EFFECT_SORTED_REMOVE] = {.name = "sorted_remove",
                              .parts = EFFECT_PART_KEY | EFFECT_PART_FIELD,
                              .types = 1 << VALUE_SORTED_SET,
                              .apply = sorted_effect_remove,
                              .command = "ZREM key field"},
    [EFFECT_STREAM_ADD] = {.name = "stream_add",
                           .parts = EFFECT_PART_KEY | EFFECT_PART_FIELD | EFFECT_PART_VALUE,
                           .types = 1 << VALUE_STREAM,
                           .check = stream_effect_check,
                           .apply = stream_effect_add,
                           .write_commands = stream_effect_commands,
                           .write_text = stream_effect_text},
    [EFFECT_STREAM_DELETE] = {.name = "stream_delete",
                              .parts = EFFECT_PART_KEY | EFFECT_PART_FIELD,
                              .types = 1 << VALUE_STREAM,
                              .check = stream_effect_check,
                              .apply = stream_effect_delete,
                              .write_commands = stream_effect_commands,
                              .write_text = stream_effect_text},
    [EFFECT_STREAM_TRIM] = {.name = "stream_trim",
                            .parts = EFFECT_PART_KEY | EFFECT_PART_NUMBER,
                            .types = 1 << VALUE_STREAM,
                            .check = stream_effect_check,
                            .apply = stream_effect_trim,
                            .command = "XTRIM key MAXLEN number"},
    [EFFECT_STREAM_PUT] = {.name = "stream_put",
                           .parts = EFFECT_PART_KEY | EFFECT_PART_VALUE,
                           .types = 1 << VALUE_STREAM,
                           .check = stream_effect_check,
                           .apply = stream_effect_put,
                           .write_commands = stream_effect_commands,
                           .write_text = stream_effect_text},
    [EFFECT_STREAM_GROUP_CREATE] = {.name = "stream_group_create",
                                    .parts =
                                        EFFECT_PART_KEY | EFFECT_PART_FIELD | EFFECT_PART_VALUE,
                                    .types = 1 << VALUE_STREAM,
                                    .check = stream_effect_check,
                                    .apply = stream_effect_group_put,
                                    .write_commands = stream_effect_commands,
                                    .write_text = stream_effect_text},
    [EFFECT_STREAM_GROUP_PUT] = {.name = "stream_group_put",
                                 .parts = EFFECT_PART_KEY | EFFECT_PART_FIELD | EFFECT_PART_VALUE,
                                 .types = 1 << VALUE_STREAM,
                                 .check = stream_effect_check,
                                 .apply = stream_effect_group_put,
                                 .write_commands = stream_effect_commands,
                                 .write_text = stream_effect_text},
    [EFFECT_STREAM_GROUP_DELETE] = {.name = "stream_group_delete",
                                    .parts = EFFECT_PART_KEY | EFFECT_PART_FIELD,
                                    .types = 1 << VALUE_STREAM,
                                    .check = stream_effect_check,
                                    .apply = stream_effect_group_delete,
                                    .command = "XGROUP DESTROY key field"},
    [EFFECT_STREAM_CONSUMER_CREATE] = {.name = "stream_consumer_create",
                                       .parts = EFFECT_PART_KEY | EFFECT_PART_FIELD |
                                                EFFECT_PART_VALUE | EFFECT_PART_NUMBER,
                                       .types = 1 << VALUE_STREAM,
                                       .check = stream_effect_check,
                                       .apply = stream_effect_consumer_create,
                                       .command = "XGROUP CREATECONSUMER key field value"},
    [EFFECT_STREAM_CONSUMER_DELETE] = {.name = "stream_consumer_delete",
                                       .parts =
                                           EFFECT_PART_KEY | EFFECT_PART_FIELD | EFFECT_PART_VALUE,
                                       .types = 1 << VALUE_STREAM,
                                       .check = stream_effect_check,
                                       .apply = stream_effect_consumer_delete,
                                       .command = "XGROUP DELCONSUMER key field value"},
    [EFFECT_STREAM_DELIVER] = {.name = "stream_deliver",
                               .parts = EFFECT_PART_KEY | EFFECT_PART_FIELD | EFFECT_PART_VALUE |
                                        EFFECT_PART_NUMBER,
                               .types = 1 << VALUE_STREAM,
                               .check = stream_effect_check,
                               .apply = stream_effect_deliver,
                               .write_commands = stream_effect_commands,
                               .write_text = stream_effect_text},
    [EFFECT_STREAM_ACKNOWLEDGE] = {.name = "stream_acknowledge",
                                   .parts = EFFECT_PART_KEY | EFFECT_PART_FIELD | EFFECT_PART_VALUE,
                                   .types = 1 << VALUE_STREAM,
                                   .check = stream_effect_check,
                                   .apply = stream_effect_acknowledge,
                                   .write_commands = stream_effect_commands,
                                   .write_text = stream_effect_text},
    [EFFECT_FIELD_PUT] = {.name = "field_put",
                          .parts = EFFECT_PART_KEY | EFFECT_PART_FIELD | EFFECT_PART_VALUE |
                                   EFFECT_PART_EXPIRY,
                          .loads_type = VALUE_EXPIRING_HASH,
                          .types = 1 << VALUE_HASH | 1 << VALUE_EXPIRING_HASH,
                          .check = hash_effect_check_expiry,
                          .apply = hash_effect_put_field,
                          .write_commands = log_export_field_put},
    [EFFECT_FIELD_EXPIRE_AT] = {.name = "field_expire_at",
                                .parts = EFFECT_PART_KEY | EFFECT_PART_FIELD | EFFECT_PART_EXPIRY,
                                .types = 1 << VALUE_HASH | 1 << VALUE_EXPIRING_HASH,
                                .check = hash_effect_check_expiry,
                                .apply = hash_effect_expire_field,
                                .write_commands = log_export_field_expire_at},
    [EFFECT_LIBRARY_PUT] = {.name = "library_put",
                            .parts = EFFECT_PART_FIELD | EFFECT_PART_VALUE,
                            .command = "FUNCTION LOAD REPLACE value"},
    [EFFECT_LIBRARY_DELETE] = {.name = "library_delete",
                               .parts = EFFECT_PART_FIELD,
                               .write_commands = log_export_library_delete},
    [EFFECT_STREAM_RELEASE] = {.name = "stream_release",
                               .needs_redis_8_8 = true,
                               .parts = EFFECT_PART_KEY | EFFECT_PART_FIELD | EFFECT_PART_VALUE |
                                        EFFECT_PART_NUMBER,
                               .types = 1 << VALUE_STREAM,
                               .check = stream_effect_check,
                               .apply = stream_effect_release,
                               .write_commands = stream_effect_commands,
                               .write_text = stream_effect_text},
    [EFFECT_STREAM_PRODUCERS_PUT] = {.name = "stream_producers_put",
                                     .needs_redis_8_8 = true,
                                     .parts = EFFECT_PART_KEY | EFFECT_PART_VALUE,
                                     .types = 1 << VALUE_STREAM,
                                     .check = stream_effect_check,
                                     .apply = stream_effect_producers_put,
                                     .write_commands = stream_effect_commands,
                                     .write_text = stream_effect_text},
    [EFFECT_STREAM_REMEMBER] = {.name = "stream_remember",
                                .needs_redis_8_8 = true,
                                .parts = EFFECT_PART_KEY | EFFECT_PART_FIELD | EFFECT_PART_VALUE,
                                .types = 1 << VALUE_STREAM,
                                .check = stream_effect_check,
                                .apply = stream_effect_remember,
                                .write_commands = stream_effect_commands,
                                .write_text = stream_effect_text},
    [EFFECT_STREAM_FORGET] = {.name = "stream_forget",
                              .needs_redis_8_8 = true,
                              .parts = EFFECT_PART_KEY | EFFECT_PART_FIELD | EFFECT_PART_NUMBER,
                              .types = 1 << VALUE_STREAM,
                              .check = stream_effect_check,
                              .apply = stream_effect_forget},
    [EFFECT_STREAM_ELEMENT] = {.name = "stream_element",
                               .parts = EFFECT_PART_KEY | EFFECT_PART_FIELD | EFFECT_PART_VALUE,
                               .loads_type = VALUE_STREAM,
                               .types = 1 << VALUE_STREAM,
                               .check = stream_effect_check,
                               .apply = stream_effect_element,
                               .write_commands = stream_element_commands},
    [EFFECT_RECORD_PUT] = {.name = "record_put",
                           .parts = EFFECT_PART_SLOT | EFFECT_PART_FIELD | EFFECT_PART_VALUE,
                           .write_text = log_export_record_text},
    [EFFECT_RECORD_DELETE] = {.name = "record_delete",
                              .parts = EFFECT_PART_SLOT | EFFECT_PART_FIELD,
                              .write_text = log_export_record_text},
    [EFFECT_BLOOM_CREATE] = {.name = "bloom_create",
                             .parts = EFFECT_PART_KEY | EFFECT_PART_FIELD,
                             .types = 1 << VALUE_BLOOM,
                             .check = bloom_effect_check,
                             .apply = bloom_effect_element,
                             .write_commands = bloom_effect_create_commands,
                             .write_text = bloom_effect_text},
    [EFFECT_BLOOM_GROW] = {.name = "bloom_grow",
                           .parts = EFFECT_PART_KEY | EFFECT_PART_VALUE,
                           .types = 1 << VALUE_BLOOM,
                           .check = bloom_effect_check,
                           .apply = bloom_effect_grow,
                           .write_text = bloom_effect_text},
    [EFFECT_BLOOM_ADD] = {.name = "bloom_add",
                          .parts = EFFECT_PART_KEY | EFFECT_PART_FIELD,
                          .types = 1 << VALUE_BLOOM,
                          .check = bloom_effect_check,
                          .apply = bloom_effect_add,
                          .command = "BF.ADD key field"},
    [EFFECT_BLOOM_ELEMENT] = {.name = "bloom_element",
                              .parts = EFFECT_PART_KEY | EFFECT_PART_FIELD | EFFECT_PART_VALUE,
                              .loads_type = VALUE_BLOOM,
                              .types = 1 << VALUE_BLOOM,
                              .check = bloom_effect_check,
                              .apply = bloom_effect_element,
                              .write_commands = bloom_effect_element_commands,
                              .write_text = bloom_effect_text},
    [EFFECT_JSON_PUT] = {.name = "json_put",
                         JSON_ROW(EFFECT_PART_VALUE),
                         .loads_type = VALUE_JSON,
                         .place_element = json_effect_place_element},
    [EFFECT_JSON_APPEND] = {.name = "json_append", JSON_ROW(EFFECT_PART_VALUE)},
    [EFFECT_JSON_INSERT] = {.name = "json_insert",
                            JSON_ROW(EFFECT_PART_VALUE | EFFECT_PART_NUMBER)},
    [EFFECT_JSON_MERGE] = {.name = "json_merge", JSON_ROW(EFFECT_PART_VALUE)},
    [EFFECT_JSON_REMOVE] = {.name = "json_remove", JSON_ROW(EFFECT_PART_NUMBER)},
    [EFFECT_INDEX_CHANGE] = {.name = "index_change",
                             .parts = EFFECT_PART_FIELD | EFFECT_PART_VALUE | EFFECT_PART_NUMBER,
                             .write_commands = log_export_index_change},
};
static_assert(sizeof(kind_rows) / sizeof(kind_rows[0]) == EFFECT_KINDS, "every kind has a row");
static_assert(EFFECT_KINDS <= UINT8_MAX + 1, "a kind fits its byte in the log");
static_assert(FEATURES_KNOWN <= UINT8_MAX, "a level fits the rows");

enum effect_kind effect_kind_loading(enum value_type type) {
    ASSERT(type != VALUE_STRING);
    unsigned kind = 0;
    while (kind_rows[kind].loads_type != type) {
        kind++;
        ASSERT(kind < EFFECT_KINDS);
    }
    return (enum effect_kind)kind;
}

const struct effect_kind_row *effect_kind_find(unsigned kind) {
    return kind < EFFECT_KINDS && kind_rows[kind].name != NULL ? &kind_rows[kind] : NULL;
}

/* ---- applying ---- */

/* Applies an effect that may enlarge a collection. Inlined, it would make SET save more
 * registers. */
static __attribute__((noinline)) int64_t apply_growing(struct place *place,
                                                       const struct effect *effect) {
    const size_t heap_bytes = place->store->heap.used_bytes;
    ASSERT(kind_rows[effect->kind].apply != NULL);
    const int64_t outcome = kind_rows[effect->kind].apply(place, effect);
    large_values_note_growth(place, heap_bytes);
    return outcome;
}

/* Changes the data. Frequent kinds that enlarge no collection are called directly. */
static int64_t apply(struct place *place, const struct effect *effect) {
    if (LIKELY(effect->kind == EFFECT_VALUE_PUT)) {
        return value_put(place, effect);
    }
    switch (effect->kind) {
    case EFFECT_INTEGER_PUT:
        return integer_put(place, effect);
    case EFFECT_HASH_DELETE:
        return hash_effect_delete(place, effect);
    default:
        return apply_growing(place, effect);
    }
}

/* A group that reads a stream does not change the key, as in Redis. Clients that read for a group
 * hear when the group is deleted, and when entries are released. */
static unsigned touch_of_group(const struct effect *effect) {
    return effect->kind == EFFECT_STREAM_GROUP_DELETE || effect->kind == EFFECT_STREAM_RELEASE
               ? WATCH_READIES
               : 0;
}

/* Effects on a stream that leave its entries as they are. */
static bool is_of_group(enum effect_kind kind) {
    return (kind >= EFFECT_STREAM_PUT && kind <= EFFECT_STREAM_ACKNOWLEDGE) ||
           (kind >= EFFECT_STREAM_RELEASE && kind <= EFFECT_STREAM_FORGET);
}

/* Of the effects on groups, only those count that can create the key. */
bool effect_invalidates(const struct effect *effect) {
    const enum effect_kind kind = effect->kind;
    const bool may_create = kind == EFFECT_STREAM_PUT || kind == EFFECT_STREAM_GROUP_CREATE;
    return effect_changes_data(kind) && !effect_is_of_definition(kind) &&
           !effect_keeps_value(effect) && (!is_of_group(kind) || may_create);
}

/* That an expired key goes changes nothing for WATCH: EXEC looks at the time itself. A key with
 * another expiry holds nothing new. */
static unsigned touch_of(const struct effect *effect, bool is_new) {
    if (is_of_group(effect->kind) && !is_new) {
        return touch_of_group(effect);
    }
    return (effect->event == EVENT_EXPIRED_ID ? 0 : WATCH_CHANGES) |
           (effect->kind == EFFECT_KEY_EXPIRE_AT ? 0 : WATCH_READIES);
}

/* Resets the idle time of a key that EFFECT has changed, for the LRM policies. Expired IDMP
 * messages are no modification by a client. */
static void note_modification(struct place *place, const struct effect *effect) {
    if (place->cell != NULL && !effect_keeps_value(effect) && effect->event != EVENT_RESTORE_ID &&
        effect->kind != EFFECT_STREAM_FORGET) {
        entry_set_access(table_cell_element(*place->cell), store_access_new(place->store));
    }
}

/* Whether the effect resets its key's age. RESTORE can bring access data. A deleted field may have
 * expired, and HDEL touches the key by itself. A stream forgets messages without any client. */
static bool is_use(const struct effect *effect) {
    return effect->kind == EFFECT_VALUE_RESTORE
               ? effect->number == VALUE_ACCESS_NEW
               : effect->kind != EFFECT_HASH_DELETE && effect->kind != EFFECT_STREAM_FORGET;
}

/* Applies an effect in a cache with value compression, and reports a string that needs it. */
static __attribute__((noinline)) int64_t apply_compressible(struct place *place,
                                                            const struct effect *effect) {
    const size_t heap_bytes = place->store->heap.used_bytes;
    const bool was_plain = place->cell != NULL && !place_is_cold(place);
    const int64_t outcome = apply(place, effect);
    if (effect->kind == EFFECT_VALUE_PUT && !was_plain) {
        compression_visit_written(place, heap_bytes);
    }
    return outcome;
}

/* Applies an effect, and reports it to the shadow cache and to the adaptive policy. */
static __attribute__((noinline)) int64_t apply_in_cache(struct place *place,
                                                        const struct effect *effect) {
    struct store *store = place->store;
    if (place->cell == NULL && store->shadow != NULL) {
        shadow_cache_forget(place);
    }
    /* Only a store that has evicted keys has a shadow cache. */
    const bool may_compress = store->compression != NULL && store->shadow != NULL;
    if (store->adaptive == NULL) {
        return may_compress ? apply_compressible(place, effect) : apply(place, effect);
    }
    struct adaptive_change change = {
        .is_eviction = effect->event == EVENT_EVICTED_ID,
        .is_rename = effect->event == EVENT_RENAME_FROM_ID || effect->event == EVENT_MOVE_FROM_ID,
        .is_use = is_use(effect),
        .needs_value = kind_rows[effect->kind].types != 0,
    };
    adaptive_before_change(place, &change);
    const int64_t outcome = may_compress ? apply_compressible(place, effect) : apply(place, effect);
    adaptive_after_change(place, &change);
    return outcome;
}

bool effect_needs_value(enum effect_kind kind) {
    return kind_rows[kind].types != 0 && kind != EFFECT_INTEGER_PUT;
}

/* Tells the search indexes of an effect that has been applied. */
static __attribute__((noinline)) void tell_indexes(const struct place *place,
                                                   const struct effect *effect, int64_t outcome) {
    struct key_change change = {.kind = KEY_CHANGE_ANY, .field = effect->field};
    struct json_edit edit;
    if (effect->kind == EFFECT_KEY_EXPIRE_AT) {
        change.kind = KEY_CHANGE_EXPIRY;
    } else if (effect->kind == EFFECT_HASH_PUT || effect->kind == EFFECT_HASH_DELETE) {
        change.kind = KEY_CHANGE_FIELD;
    } else if (effect->kind >= EFFECT_JSON_PUT && effect->kind <= EFFECT_JSON_REMOVE) {
        edit = json_edit_of(effect);
        change.kind = KEY_CHANGE_JSON;
        change.edit = &edit;
        change.is_of_scalar = outcome == JSON_CHANGED_SCALAR;
    }
    place->store->indexes->hooks->after_key(place, &change);
    if (effect->kind == EFFECT_KEY_MOVE) {
        store_indexes_after_key(&(struct place){.store = place->store,
                                                .key = effect->field,
                                                .hash = store_hash(place->store, effect->field),
                                                .database = (uint32_t)effect->number,
                                                .slot = place->slot});
    }
}

int64_t effect_apply(struct place *place, const struct effect *effect) {
    store_charge(place->store, place->slot);
    store_raise_version(place->store, place->slot);
    place_refresh(place);
    if (place_is_cold(place) && effect_needs_value(effect->kind)) {
        cold_warm(place);
    }
    cut_before_change(place->store, place->database, place->slot, place->hash);
    bool is_new = place->cell == NULL;
    cold_drill_note(place->store, place->database, place->slot, place->hash);
    const bool is_cache = place->store->adaptive != NULL || place->store->shadow != NULL;
    int64_t outcome = is_cache ? apply_in_cache(place, effect) : apply(place, effect);
    place->change_count = place->store->change_count;
    if (UNLIKELY(maxmemory_policy_is_lrm(place->store->options->maxmemory_policy)) && !is_new) {
        note_modification(place, effect);
    }
    if (UNLIKELY(watch_table_is_used(&place->store->watches)) && !effect_keeps_value(effect)) {
        watch_touch(&place->store->watches, place->database, place->key, touch_of(effect, is_new));
    }
    if (UNLIKELY(place->store->journal != NULL)) {
        change_journal_add(place->store->journal, change_journal_key(place->database, place->hash));
    }
    if (store_has_indexes(place->store)) {
        tell_indexes(place, effect, outcome);
    }
    return outcome;
}

void effect_apply_to_record(struct store *store, uint16_t slot, const struct effect *effect) {
    ASSERT(effect_is_of_record(effect->kind));
    records_change(store, slot, effect->field,
                   effect->kind == EFFECT_RECORD_PUT ? &effect->value : NULL);
}

/* ---- a fault ---- */

static void flip(struct buffer *bytes, uint64_t bit) {
    bit %= 8 * (uint64_t)bytes->length;
    bytes->bytes[bit / 8] ^= (char)(1 << bit % 8);
}

/* The first element with a value, or the first one. */
struct first_element {
    struct buffer name;
    struct buffer value;
    bool is_found;
};

static void first_element_visit(struct span name, struct span value, void *context) {
    struct first_element *first = context;
    if (!first->is_found || (first->value.length == 0 && value.length != 0)) {
        buffer_clear(&first->name);
        buffer_append_span(&first->name, name);
        buffer_append_span(&first->value, value);
        first->is_found = true;
    }
}

/* Adds the first element again with one bit flipped, unless the type refuses such an element. */
static bool flip_in_collection(struct place *place, uint64_t bit) {
    const struct entry *entry = table_cell_element(*place->cell);
    struct first_element first = {.name = BUFFER_EMPTY, .value = BUFFER_EMPTY};
    value_each(entry, first_element_visit, &first);
    struct buffer *bytes = first.value.length != 0 ? &first.value : &first.name;
    bool has_bytes = bytes->length != 0;
    if (has_bytes) {
        flip(bytes, bit);
        has_bytes = type_of(entry)->is_element == NULL ||
                    type_of(entry)->is_element(buffer_span(&first.name), buffer_span(&first.value));
    }
    if (has_bytes) {
        cut_before_change(place->store, place->database, place->slot, place->hash);
        type_of(entry)->add(place->store, place->cell, buffer_span(&first.name),
                            buffer_span(&first.value));
        watch_touch(&place->store->watches, place->database, place->key, WATCH_ALL);
        store_indexes_after_key(place);
    }
    buffer_free(&first.name);
    buffer_free(&first.value);
    return has_bytes;
}

static bool flip_in_string(struct place *place, uint64_t bit) {
    char scratch[NUMBER_TEXT_BYTES_MAX];
    struct buffer text = BUFFER_EMPTY;
    buffer_append_span(&text, value_string(table_cell_element(*place->cell), scratch));
    bool has_bytes = text.length != 0;
    if (has_bytes) {
        flip(&text, bit);
        effect_apply(place,
                     &(struct effect){.kind = EFFECT_STRING_PATCH, .value = buffer_span(&text)});
    }
    buffer_free(&text);
    return has_bytes;
}

bool effect_flip_bit(struct place *place, uint64_t bit) {
    const struct entry *entry = place_entry(place);
    if (entry == NULL) {
        return false;
    }
    const bool is_string = value_type_of(entry) == VALUE_STRING;
    if (entry_is_cold(entry)) {
        cold_warm(place);
    }
    return is_string ? flip_in_string(place, bit) : flip_in_collection(place, bit);
}

/* ---- node scope ---- */

/* A flush changes the watched keys that exist: one that has expired was gone before. */
static bool exists(uint32_t database, struct span key, void *context) {
    const struct store *store = context;
    return store_has(store, database, key, store->now_ms);
}

struct swap {
    const struct store *store;
    uint32_t other;
};

/* A swap changes the watched keys that exist on either side. */
static bool exists_on_either_side(uint32_t database, struct span key, void *context) {
    const struct swap *swap = context;
    struct store *store = (struct store *)swap->store;
    return exists(database, key, store) || exists(swap->other, key, store);
}

uint64_t effect_apply_to_database(struct store *store, const struct effect *effect) {
    if (effect_is_of_library(effect->kind)) {
        if (store_owns(store, 0)) { /* Only that store has them. */
            libraries_change(&store->libraries, effect->field,
                             effect->kind == EFFECT_LIBRARY_PUT ? &effect->value : NULL);
        }
        return 0;
    }
    if (effect->kind == EFFECT_INDEX_CHANGE) {
        if (store_owns(store, 0) && store->catalog != NULL) {
            catalog_apply(store->catalog, effect);
        }
        return 0;
    }
    change_journal_add_all(store->journal);
    if (effect->kind == EFFECT_DATABASE_FLUSH) {
        uint32_t database = (uint32_t)effect->number;
        watch_touch_database(&store->watches, database, exists, store);
        return store_flush(store, database);
    }
    ASSERT(effect->kind == EFFECT_DATABASE_SWAP);
    uint32_t first = (uint32_t)((uint64_t)effect->number >> 32);
    uint32_t second = (uint32_t)effect->number;
    struct swap swap = {.store = store, .other = second};
    watch_touch_database(&store->watches, first, exists_on_either_side, &swap);
    swap.other = first;
    watch_touch_database(&store->watches, second, exists_on_either_side, &swap);
    store_swap(store, first, second);
    return 0;
}
