#include "core/commands/image_effects.h"

#include "core/commands/stream/stream_effects.h"
#include "core/store/adaptive/rebase.h"
#include "core/store/cold/cold.h"
#include "core/store/hash/expiring_value.h"
#include "core/store/payload/value_codec.h"
#include "core/store/slot_memory.h"
#include "core/store/stream/stream_type.h"

enum effect_replay_status image_effects_replay(struct call *call,
                                               const struct effect_record *record) {
    struct store *store = call_store(call, record->slot);
    const enum effect_replay_status status = effect_replay_to_store(store, record);
    if (status != EFFECT_REPLAY_DONE) {
        return status;
    }
    call->changes++;
    const struct call_observer *observer = &call->environment->observer;
    if (observer->effect != NULL) {
        const struct place place = {
            .store = store, .key = record->key, .database = record->database, .slot = record->slot};
        struct effect silent = record->effect;
        silent.event = EVENT_NONE;
        observer->effect(observer->context, call, &place, &silent);
    }
    return EFFECT_REPLAY_DONE;
}

static enum effect_replay_status emit(struct call *call, const struct image_record *record,
                                      const struct effect *effect) {
    return image_effects_replay(call, &(struct effect_record){.effect = *effect,
                                                              .key = record->key.key,
                                                              .database = record->database,
                                                              .slot = record->slot});
}

/* The record's key, warm, or NULL. A key may go to disk between two of its records. */
static struct entry *entry_of(const struct call *call, const struct image_record *record) {
    struct place place = {.store = call_store(call, record->slot),
                          .key = record->key.key,
                          .database = record->database,
                          .slot = record->slot};
    place.hash = store_hash(place.store, place.key);
    place_find(&place);
    if (place_is_cold(&place)) {
        cold_warm(&place);
    }
    return place.cell == NULL ? NULL : table_cell_element(*place.cell);
}

/* ---- strings and packs ---- */

static enum effect_replay_status load_string(struct call *call, const struct image_record *record) {
    char digits[NUMBER_TEXT_BYTES_MAX];
    struct effect effect = {
        .kind = EFFECT_VALUE_PUT,
        .value = record->value,
        .is_raw = record->key.is_raw,
        .is_text = record->kind != IMAGE_INTEGER,
        .expiry_ms = record->key.expiry_ms,
    };
    if (record->kind == IMAGE_INTEGER) {
        effect.value = span_of(digits, number_format(digits, record->integer));
    }
    return emit(call, record, &effect);
}

/* A part must continue its string. Otherwise a few bytes could ask for gigabytes of zeros. */
static enum effect_replay_status load_later_part(struct call *call,
                                                 const struct image_record *record) {
    const struct entry *entry = entry_of(call, record);
    if (entry == NULL || value_type_of(entry) != VALUE_STRING ||
        value_string_length(entry) != record->offset) {
        return EFFECT_REPLAY_DAMAGED_VALUE;
    }
    return emit(call, record,
                &(struct effect){.kind = EFFECT_STRING_PATCH,
                                 .value = record->value,
                                 .number = (int64_t)record->offset});
}

static enum effect_replay_status load_pack(struct call *call, const struct image_record *record) {
    struct store *store = call_store(call, record->slot);
    struct buffer payload = BUFFER_EMPTY;
    store_charge(store, record->slot);
    struct entry *entry =
        entry_new(&store->heap, &(struct entry_plan){.kind = entry_kind_of_pack(record->key.type),
                                                     .expiry_ms = ENTRY_NO_EXPIRY,
                                                     .key = span_of("", 0),
                                                     .value = record->value});
    value_encode(entry, false, &payload);
    entry_free(&store->heap, entry);
    const enum effect_replay_status status =
        emit(call, record,
             &(struct effect){.kind = EFFECT_VALUE_RESTORE,
                              .value = buffer_span(&payload),
                              .number = VALUE_ACCESS_NEW,
                              .expiry_ms = record->key.expiry_ms});
    buffer_free(&payload);
    return status;
}

/* ---- elements ---- */

/* The effect of this kind that adds an element, which image_read() has checked. */
static struct effect effect_of_element(enum effect_kind kind, struct span name, struct span value) {
    struct effect effect = {
        .kind = kind, .field = name, .value = value, .expiry_ms = ENTRY_NO_EXPIRY};
    if (kind == EFFECT_FIELD_PUT) {
        const struct timed_value timed = stamp_read(value);
        effect.value = timed.value;
        effect.expiry_ms = timed.expiry_ms;
    }
    return effect;
}

/* Emits the effect that adds an element, after the effect's row has found the element's place. */
static enum effect_replay_status emit_element(struct call *call, const struct image_record *record,
                                              struct effect effect) {
    const struct effect_kind_row *row = effect_kind_find(effect.kind);
    struct buffer room = BUFFER_EMPTY;
    const bool has_place =
        row->place_element == NULL || row->place_element(entry_of(call, record), &effect, &room);
    const enum effect_replay_status status =
        has_place ? emit(call, record, &effect) : EFFECT_REPLAY_DAMAGED_VALUE;
    buffer_free(&room);
    return status;
}

/* A stream's numbers come before its entries, but a redis-server that follows the log accepts them
 * only afterwards. So they are written again once the stream has all entries. */
static enum effect_replay_status repeat_stream_numbers(struct call *call,
                                                       const struct image_record *record) {
    struct buffer numbers = BUFFER_EMPTY;
    stream_effect_set(&numbers, stream_of(entry_of(call, record)));
    const enum effect_replay_status status = emit(
        call, record, &(struct effect){.kind = EFFECT_STREAM_PUT, .value = buffer_span(&numbers)});
    buffer_free(&numbers);
    return status;
}

/* Whether this element shows that no more entries of the stream will come. */
static bool ends_entries(const struct stream_value *stream, struct span name) {
    struct stream_id last;
    return name.bytes[0] == STREAM_ELEMENT_GROUP ||
           (name.bytes[0] == STREAM_ELEMENT_ENTRY && entries_last(&stream->entries, &last) &&
            stream_id_compare(last, stream->last_id) == 0);
}

/* Adds the record's elements one by one. A key's first record also sets the expiry. */
static enum effect_replay_status load_elements(struct call *call,
                                               const struct image_record *record) {
    enum effect_replay_status status = EFFECT_REPLAY_DONE;
    const enum effect_kind kind = effect_kind_loading(record->key.type);
    struct span elements = record->value;
    struct span name;
    struct span value;
    while (status == EFFECT_REPLAY_DONE && image_next_element(&elements, &name, &value)) {
        status = emit_element(call, record, effect_of_element(kind, name, value));
        if (status == EFFECT_REPLAY_DONE && record->key.type == VALUE_STREAM &&
            ends_entries(stream_of(entry_of(call, record)), name)) {
            status = repeat_stream_numbers(call, record);
        }
    }
    if (status != EFFECT_REPLAY_DONE || record->is_more ||
        record->key.expiry_ms == ENTRY_NO_EXPIRY) {
        return status;
    }
    return emit(call, record,
                &(struct effect){.kind = EFFECT_KEY_EXPIRE_AT, .expiry_ms = record->key.expiry_ms});
}

/* ---- a record ---- */

static enum effect_replay_status load(struct call *call, const struct image_record *record) {
    switch (record->kind) {
    case IMAGE_PACK:
        return load_pack(call, record);
    case IMAGE_ELEMENTS:
        return load_elements(call, record);
    default:
        return record->offset > 0 ? load_later_part(call, record) : load_string(call, record);
    }
}

enum effect_replay_status image_effects_load(struct call *call, const struct image_record *record) {
    if (record->database >= call->environment->keyspace->database_count) {
        return EFFECT_REPLAY_WRONG_DATABASE;
    }
    const enum effect_replay_status status = load(call, record);
    if (status == EFFECT_REPLAY_DONE && record->key.has_access) {
        /* The log has no access data. */
        entry_set_access(entry_of(call, record),
                         rebase_import(call_store(call, record->slot), record->key.access));
    }
    return status;
}
