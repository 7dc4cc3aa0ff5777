#include "core/commands/call.h"

#include "base/numbers.h"
#include "core/commands/command.h"
#include "core/commands/value_needs.h"
#include "core/store/access.h"
#include "core/store/cold/cold.h"
#include "core/store/compression/compression.h"
#include "core/store/hash/expiring_value.h"

/* Deletes the key at place because its time has come. */
static void let_go(struct call *call, struct place *place) {
    place->store->statistics.expired_keys++;
    call_emit(call, place, &(struct effect){.kind = EFFECT_KEY_DELETE, .event = EVENT_EXPIRED_ID});
}

void call_expire_fields(struct call *call, struct place *place, size_t count_max) {
    int64_t past_ms = call_past_ms(call);
    const struct entry *entry = place_entry(place);
    size_t count = expiring_value_count_past(entry, past_ms);
    /* One effect for the whole key would not name the fields. */
    if (count == expiring_value_count(entry) && !call_tells_fields(call)) {
        place->store->statistics.expired_fields += count;
        call_emit(call, place,
                  &(struct effect){.kind = EFFECT_KEY_DELETE, .event = EVENT_HEXPIRED_ID});
        call_notify(call, EVENT_DEL_ID, place->key);
        return;
    }
    struct buffer name = BUFFER_EMPTY;
    for (count = count < count_max ? count : count_max; count != 0; count--) {
        char scratch[ELEMENT_SCRATCH_BYTES];
        struct span found;
        bool is_found = expiring_value_find_past(place_entry(place), past_ms, scratch, &found);
        ASSERT(is_found);
        buffer_clear(&name);
        buffer_append_span(&name, found);
        place->store->statistics.expired_fields++;
        call_emit(call, place,
                  &(struct effect){.kind = EFFECT_HASH_DELETE,
                                   .event = count == 1 ? EVENT_HEXPIRED_ID : EVENT_NONE,
                                   .field = buffer_span(&name)});
    }
    buffer_free(&name);
    if (place->cell == NULL) {
        call_notify(call, EVENT_DEL_ID, place->key);
    }
}

/* None of the hash's fields is left for this call. */
static void let_hash_go(struct call *call, struct place *place) {
    if (call->keeps_expired) {
        place->cell = NULL;
    } else {
        call_expire_fields(call, place, SIZE_MAX);
    }
}

/* Warms the cold value at the place, if the command needs the value. Waits for the disk unless the
 * value was fetched ahead. With RULE_COPIES_STRINGS, a string may stay compressed. */
static __attribute__((noinline)) void warm(const struct call *call, const struct place *place) {
    struct call_environment *environment = call->environment;
    if (call->command != NULL && (call->command->rules & RULE_COPIES_STRINGS) != 0 &&
        compression_visit_try_skip(place)) {
        return;
    }
    if (value_is_needed(call->command, call->args, call->args_count, place->key) &&
        (environment->warm_fetched == NULL || !environment->warm_fetched(environment, place))) {
        cold_warm(place);
    }
}

void call_place(struct call *call, struct span key, struct place *place) {
    place->key = key;
    place->database = call->database;
    if (LIKELY(call->first_key != 0 && key.bytes == call->args[call->first_key].bytes)) {
        place->slot = call->first_slot;
        place->hash = call->first_hash;
        place->store = call_store(call, place->slot);
    } else {
        place->slot = slot_of_key(key);
        place->store = call_store(call, place->slot);
        place->hash = store_hash(place->store, key);
    }
    place_find(place);
    if (place->cell != NULL) {
        const struct entry *entry = table_cell_element(*place->cell);
        if (UNLIKELY(entry_has(entry, ENTRY_FLAG_EXPIRY)) &&
            call_is_past(call, entry_expiry(entry))) {
            if (call->keeps_expired) {
                place->cell = NULL;
            } else {
                let_go(call, place);
            }
        } else if (UNLIKELY(entry_is_expiring_hash(entry)) &&
                   expiring_value_is_past(entry, call_past_ms(call))) {
            let_hash_go(call, place);
        } else if (UNLIKELY(entry_is_cold(entry))) {
            warm(call, place);
        }
    }
    if (UNLIKELY(call->reader != 0)) {
        call->environment->observer.read(call->environment->observer.context, call, place);
    }
}

struct entry *call_read(struct call *call, struct span key) {
    struct place place;
    call_place(call, key, &place);
    if (place.cell == NULL) {
        call->environment->misses++;
        access_note_miss(&place, !call->no_touch);
        call_notify(call, EVENT_KEY_MISS_ID, key);
        return NULL;
    }
    struct entry *entry = table_cell_element(*place.cell);
    call->environment->hits++;
    if (LIKELY(!call->no_touch)) {
        store_touch(&place, entry);
    }
    return entry;
}

/* For clients, an expiring hash is a hash like others. */
static bool has_other_type(const struct entry *entry, enum value_type type) {
    return value_type_of(entry) != type && !(type == VALUE_HASH && entry_is_expiring_hash(entry));
}

/* The rare end of call_read_typed(). Inlined, it would make every GET save more registers. */
static __attribute__((noinline)) struct entry *check_type(struct call *call, struct entry *entry,
                                                          enum value_type type, bool *is_wrong) {
    *is_wrong = has_other_type(entry, type);
    if (*is_wrong) {
        call_reply_wrong_type(call);
        return NULL;
    }
    return entry;
}

struct entry *call_read_typed(struct call *call, struct span key, enum value_type type,
                              bool *is_wrong) {
    struct entry *entry = call_read(call, key);
    if (UNLIKELY(entry != NULL && !entry_is_direct(entry, type))) {
        return check_type(call, entry, type, is_wrong);
    }
    *is_wrong = false;
    return entry;
}

bool call_write_typed(struct call *call, struct span key, enum value_type type,
                      struct place *place) {
    call_place(call, key, place);
    if (place->cell == NULL) {
        return true;
    }
    struct entry *entry = table_cell_element(*place->cell);
    if (!call->no_touch) {
        store_touch(place, entry);
    }
    if (UNLIKELY(!entry_is_direct(entry, type)) && has_other_type(entry, type)) {
        call_reply_wrong_type(call);
        return false;
    }
    return true;
}

void call_notify(struct call *call, enum event event, struct span key) {
    const struct call_observer *observer = &call->environment->observer;
    if (UNLIKELY(observer->event_classes != 0) && event != EVENT_NONE &&
        (observer->event_classes & event_class_of(event)) != 0) {
        observer->event(observer->context, call, event, key);
    }
}

/* Tells clients that cache the key. A run of effects on one key of one database tells them once. */
static void invalidate(struct call *call, const struct place *place, const struct effect *effect) {
    const struct call_observer *observer = &call->environment->observer;
    const uint64_t hash = place->hash + place->database;
    if (effect_invalidates(effect) &&
        (hash != call->changed_hash || effect->kind == EFFECT_KEY_MOVE)) {
        call->changed_hash = hash;
        observer->changed(observer->context, call, place, effect);
    }
}

void call_invalidate_all(struct call *call) {
    const struct call_observer *observer = &call->environment->observer;
    if (observer->changed != NULL && !call->has_changed_all) {
        call->has_changed_all = true;
        observer->changed(observer->context, call, NULL, NULL);
    }
}

void call_notify_effect(struct call *call, const struct effect *effect, struct span key) {
    const struct call_observer *observer = &call->environment->observer;
    if (call_tells_fields(call) &&
        (effect_is_of_field(effect->kind) || effect->event == EVENT_HEXPIRED_ID)) {
        observer->field(observer->context, effect, key);
    }
    call_notify(call, effect->event, key);
}

static inline void record(struct call *call, const struct place *place,
                          const struct effect *effect) {
    call->changes += !effect_keeps_value(effect);
    const struct call_observer *observer = &call->environment->observer;
    if (observer->effect != NULL) {
        observer->effect(observer->context, call, place, effect);
    }
    if (UNLIKELY(tracked_keys_are_used(&place->store->tracked))) {
        invalidate(call, place, effect);
    }
    if (UNLIKELY(observer->event_classes != 0)) {
        call_notify_effect(call, effect, place->key);
    }
}

void call_record(struct call *call, const struct place *place, const struct effect *effect) {
    record(call, place, effect);
}

int64_t call_emit(struct call *call, struct place *place, const struct effect *effect) {
    int64_t outcome = effect_apply(place, effect);
    record(call, place, effect);
    return outcome;
}

uint64_t call_emit_to_database(struct call *call, const struct effect *effect) {
    const struct keyspace *keyspace = call->environment->keyspace;
    uint64_t removed = 0;
    for (uint32_t i = 0; i < keyspace->store_count; i++) {
        removed += effect_apply_to_database(keyspace->stores[i], effect);
    }
    call->changes += effect->kind == EFFECT_DATABASE_FLUSH ? removed : 1;
    const struct call_observer *observer = &call->environment->observer;
    if (observer->effect != NULL) {
        observer->effect(observer->context, call, NULL, effect);
    }
    if (effect_invalidates(effect)) {
        call_invalidate_all(call);
    }
    return removed;
}

void call_emit_record(struct call *call, uint16_t slot, struct span name,
                      const struct span *value) {
    const struct effect effect = {
        .kind = value != NULL ? EFFECT_RECORD_PUT : EFFECT_RECORD_DELETE,
        .field = name,
        .value = value != NULL ? *value : span_of(NULL, 0),
        .expiry_ms = ENTRY_NO_EXPIRY,
    };
    const struct place place = {.store = call_store(call, slot), .slot = slot};
    const struct call_observer *observer = &call->environment->observer;
    /* The observer comes first: the name may lie in the record that the effect frees. */
    if (observer->effect != NULL) {
        observer->effect(observer->context, call, &place, &effect);
    }
    effect_apply_to_record(place.store, slot, &effect);
    call->changes++;
}

/* Decompresses a string directly into the reply, for RULE_COPIES_STRINGS. */
static __attribute__((noinline)) void reply_compressed(struct call *call,
                                                       const struct entry *entry) {
    ASSERT(entry_is_compressed(entry));
    struct buffer *buffer = &call->reply->buffer;
    const size_t length = entry_locator(entry).length;
    reply_header(call->reply, '$', (int64_t)length);
    compression_read(call_store(call, slot_of_key(entry_key(entry))), entry,
                     buffer_reserve(buffer, length + 2));
    buffer_commit(buffer, length);
    buffer_append(buffer, "\r\n", 2);
}

void call_reply_string(struct call *call, const struct entry *entry) {
    if (UNLIKELY(entry_is_cold(entry))) {
        reply_compressed(call, entry);
        return;
    }
    if (UNLIKELY(entry_kind_bits(entry) == ENTRY_BLOCK)) {
        struct block *block = entry_block(entry);
        reply_bulk_block(call->reply, block, 0, block->length);
        return;
    }
    char scratch[NUMBER_TEXT_BYTES_MAX];
    reply_bulk(call->reply, value_string(entry, scratch));
}

void call_reply_wrong_type(struct call *call) {
    reply_error(call->reply, "WRONGTYPE Operation against a key holding the wrong kind of value");
}

void call_reply_syntax_error(struct call *call) {
    reply_error(call->reply, "ERR syntax error");
}

void call_reply_wrong_arity(struct call *call) {
    reply_error_format(call->reply, "ERR wrong number of arguments for '%s' command",
                       call->command->name);
}

bool call_integer(struct call *call, uint32_t i, int64_t *number, const char *error) {
    if (LIKELY(number_parse(call->args[i], number))) {
        return true;
    }
    reply_error(call->reply, error == NULL ? "ERR value is not an integer or out of range" : error);
    return false;
}
