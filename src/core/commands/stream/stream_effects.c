#include "core/commands/stream/stream_effects.h"

#include "base/varint.h"
#include "core/store/stream/stream_type.h"
#include "core/store/value.h"

/* ---- what effects hold ---- */

static void put_id(struct buffer *buffer, struct stream_id id) {
    varint_append(buffer, id.ms);
    varint_append(buffer, id.sequence);
}

static bool take_id(struct span *rest, struct stream_id *id) {
    return varint_read(rest, &id->ms) && varint_read(rest, &id->sequence);
}

struct span stream_effect_id(char place[STREAM_ID_BYTES_MAX], struct stream_id id) {
    char *end = varint_write(varint_write(place, id.ms), id.sequence);
    return span_of(place, (size_t)(end - place));
}

void stream_effect_ids_add(struct stream_effect_ids *ids, struct stream_id id) {
    varint_append(&ids->bytes, varint_zigzag((int64_t)(id.ms - ids->last.ms)));
    varint_append(&ids->bytes, id.sequence);
    ids->last = id;
}

bool stream_effect_ids_next(struct stream_effect_ids *ids, struct stream_id *id) {
    struct span before = ids->rest;
    if (before.length == 0 || !take_id(&ids->rest, id)) {
        ids->rest = before;
        return false;
    }
    id->ms = ids->last.ms + (uint64_t)varint_unzigzag(id->ms);
    ids->last = *id;
    return true;
}

void stream_effect_delivery_begin(struct buffer *value, const struct stream_delivery *delivery) {
    varint_append(value, delivery->consumer.length);
    buffer_append_span(value, delivery->consumer);
    varint_append(value, delivery->count);
}

bool stream_effect_delivery_read(struct span *value, struct stream_delivery *delivery) {
    return varint_read_span(value, &delivery->consumer) && varint_read(value, &delivery->count);
}

void stream_effect_group(struct buffer *value, struct stream_id last_id, int64_t entries_read) {
    put_id(value, last_id);
    varint_append(value, varint_zigzag(entries_read));
}

void stream_effect_set(struct buffer *value, const struct stream_value *stream) {
    put_id(value, stream->last_id);
    put_id(value, stream->max_deleted_id);
    varint_append(value, stream->entries_added);
}

void stream_effect_producers(struct buffer *value, const struct producers_numbers *numbers) {
    varint_append(value, numbers->duration_s);
    varint_append(value, numbers->messages_max);
    varint_append(value, numbers->duplicates);
}

bool stream_effect_producers_read(struct span value, struct producers_numbers *numbers) {
    return varint_read(&value, &numbers->duration_s) &&
           varint_read(&value, &numbers->messages_max) &&
           varint_read(&value, &numbers->duplicates) && value.length == 0 &&
           producers_numbers_are_valid(numbers);
}

void stream_effect_produced(struct buffer *value, const struct produced *produced) {
    put_id(value, produced->id);
    buffer_append_span(value, produced->name);
}

bool stream_effect_produced_read(const struct effect *effect, struct produced *produced) {
    *produced = (struct produced){.producer = effect->field, .name = effect->value};
    return take_id(&produced->name, &produced->id) && produced->producer.length != 0;
}

/* ---- applying ---- */

static struct stream_value *stream_at(const struct place *place) {
    return place->cell == NULL ? NULL : stream_of(table_cell_element(*place->cell));
}

static struct stream_value *stream_for(struct place *place) {
    if (place->cell == NULL) {
        value_begin(place, VALUE_STREAM);
        stream_value_unpack(place->store, place->cell);
    }
    return stream_at(place);
}

static struct stream_group *group_at(const struct place *place, const struct effect *effect) {
    const struct stream_value *stream = stream_at(place);
    return stream == NULL ? NULL : stream_find_group(stream, effect->field);
}

int64_t stream_effect_add(struct place *place, const struct effect *effect) {
    struct span field = effect->field;
    struct stream_id id;
    take_id(&field, &id);
    struct stream_value *stream = stream_for(place);
    stream_add(place->store, stream, id, effect->value);
    return (int64_t)stream_length(stream);
}

int64_t stream_effect_delete(struct place *place, const struct effect *effect) {
    struct span field = effect->field;
    struct stream_id id;
    take_id(&field, &id);
    return stream_delete(place->store, stream_at(place), id);
}

int64_t stream_effect_trim(struct place *place, const struct effect *effect) {
    struct stream_value *stream = stream_at(place);
    uint64_t count = stream_length(stream) - (uint64_t)effect->number;
    stream_trim(place->store, stream, count);
    return (int64_t)count;
}

int64_t stream_effect_put(struct place *place, const struct effect *effect) {
    struct stream_value *stream = stream_at(place);
    struct span value = effect->value;
    take_id(&value, &stream->last_id);
    take_id(&value, &stream->max_deleted_id);
    varint_read(&value, &stream->entries_added);
    return 1;
}

int64_t stream_effect_group_put(struct place *place, const struct effect *effect) {
    struct stream_value *stream = stream_for(place);
    struct stream_group *group = stream_find_group(stream, effect->field);
    int64_t is_new = group == NULL;
    if (group == NULL) {
        group = stream_add_group(place->store, stream, effect->field);
    }
    struct span value = effect->value;
    uint64_t entries_read;
    take_id(&value, &group->last_id);
    varint_read(&value, &entries_read);
    group->entries_read = varint_unzigzag(entries_read);
    return is_new;
}

int64_t stream_effect_group_delete(struct place *place, const struct effect *effect) {
    stream_remove_group(place->store, stream_at(place), group_at(place, effect));
    return 1;
}

static struct stream_consumer *consumer_for(const struct place *place, struct stream_group *group,
                                            struct span name) {
    struct stream_consumer *consumer = group_find(group, name);
    return consumer != NULL ? consumer
                            : stream_add_consumer(place->store, stream_at(place), group, name);
}

int64_t stream_effect_consumer_create(struct place *place, const struct effect *effect) {
    consumer_for(place, group_at(place, effect), effect->value)->seen_ms = effect->number;
    return 1;
}

int64_t stream_effect_consumer_delete(struct place *place, const struct effect *effect) {
    struct stream_group *group = group_at(place, effect);
    struct stream_consumer *consumer = group_find(group, effect->value);
    int64_t pending = (int64_t)pending_count(&consumer->pending);
    stream_remove_consumer(place->store, stream_at(place), group, consumer);
    return pending;
}

/* A consumer is active when it gets entries that it had not, or when the effect has no ids and says
 * only that. One that reads its own pending entries again is not, as in Redis. */
int64_t stream_effect_deliver(struct place *place, const struct effect *effect) {
    struct stream_group *group = group_at(place, effect);
    struct stream_effect_ids ids = {.rest = effect->value};
    struct stream_delivery delivery = {.count = 0};
    stream_effect_delivery_read(&ids.rest, &delivery);
    struct stream_consumer *consumer = consumer_for(place, group, delivery.consumer);
    struct pending pending = {
        .time_ms = effect->number, .count = delivery.count, .consumer = consumer->number};
    bool is_active = ids.rest.length == 0;
    uint64_t count_before = pending_count(&consumer->pending);
    while (stream_effect_ids_next(&ids, &pending.id)) {
        stream_deliver(place->store, stream_at(place), group, &pending);
    }
    is_active |= pending_count(&consumer->pending) > count_before;
    consumer->seen_ms = effect->number > consumer->seen_ms ? effect->number : consumer->seen_ms;
    if (is_active && effect->number > consumer->active_ms) {
        consumer->active_ms = effect->number;
    }
    return 1;
}

int64_t stream_effect_acknowledge(struct place *place, const struct effect *effect) {
    struct stream_group *group = group_at(place, effect);
    struct stream_effect_ids ids = {.rest = effect->value};
    struct stream_id id;
    int64_t count = 0;
    while (stream_effect_ids_next(&ids, &id)) {
        count += stream_acknowledge(place->store, stream_at(place), group, id);
    }
    return count;
}

int64_t stream_effect_release(struct place *place, const struct effect *effect) {
    struct stream_group *group = group_at(place, effect);
    struct pending pending = {.time_ms = group->last_release + 1,
                              .count = (uint64_t)effect->number};
    struct span value = effect->value;
    take_id(&value, &pending.id);
    stream_deliver(place->store, stream_at(place), group, &pending);
    return 1;
}

int64_t stream_effect_producers_put(struct place *place, const struct effect *effect) {
    struct stream_value *stream = stream_at(place);
    struct producers_numbers numbers = stream_producers_for(place->store, stream)->numbers;
    stream_effect_producers_read(effect->value, &numbers);
    stream_set_producers(place->store, stream, &numbers);
    return 1;
}

/* Adds the message, and schedules its expiry. */
int64_t stream_effect_remember(struct place *place, const struct effect *effect) {
    struct producers *producers = stream_producers_for(place->store, stream_at(place));
    struct produced produced;
    stream_effect_produced_read(effect, &produced);
    producers_put(place->store, producers, &produced);
    producers->numbers.added++;
    store_note_producers(place->store, place->database, place->slot, place_entry(place));
    return 1;
}

int64_t stream_effect_forget(struct place *place, const struct effect *effect) {
    producers_forget(place->store, stream_at(place)->producers, effect->field,
                     (uint64_t)effect->number);
    return 1;
}

/* Adds an element exactly as an image has it, with the times and counters that no command can
 * set. */
int64_t stream_effect_element(struct place *place, const struct effect *effect) {
    stream_for(place);
    const bool is_new = stream_type.add(place->store, place->cell, effect->field, effect->value);
    store_note_producers(place->store, place->database, place->slot, place_entry(place));
    return is_new;
}

/* ---- what replayed effects must fit ---- */

static bool are_ids(struct span value) {
    struct stream_effect_ids ids = {.rest = value};
    struct stream_id id;
    while (stream_effect_ids_next(&ids, &id)) {
    }
    return ids.rest.length == 0;
}

static bool are_group_numbers(struct span value) {
    struct stream_id id;
    uint64_t number;
    return take_id(&value, &id) && varint_read(&value, &number) && value.length == 0;
}

static bool are_stream_numbers(struct span value) {
    struct stream_id id;
    return take_id(&value, &id) && are_group_numbers(value);
}

static bool has_room_for(const struct stream_group *group, struct span consumer) {
    return group_consumer_count(group) < STREAM_NAMES_MAX || group_find(group, consumer) != NULL;
}

static bool fits_group(const struct stream_group *group, const struct effect *effect) {
    struct span value = effect->value;
    struct stream_delivery delivery = {.count = 0};
    if (group == NULL) {
        return false;
    }
    switch (effect->kind) {
    case EFFECT_STREAM_CONSUMER_CREATE:
        return has_room_for(group, value);
    case EFFECT_STREAM_CONSUMER_DELETE:
        return group_find(group, value) != NULL;
    case EFFECT_STREAM_DELIVER:
        return effect->number >= 0 && stream_effect_delivery_read(&value, &delivery) &&
               has_room_for(group, delivery.consumer) && are_ids(value);
    case EFFECT_STREAM_ACKNOWLEDGE:
        return are_ids(value);
    case EFFECT_STREAM_RELEASE:
        return take_id(&value, &(struct stream_id){0, 0}) && value.length == 0;
    default:
        return effect->kind == EFFECT_STREAM_GROUP_DELETE;
    }
}

static bool fits_producers(const struct producers *producers, const struct effect *effect) {
    const struct producer *producer = producers_find(producers, effect->field);
    struct producers_numbers numbers;
    struct produced produced;
    switch (effect->kind) {
    case EFFECT_STREAM_PRODUCERS_PUT:
        return stream_effect_producers_read(effect->value, &numbers);
    case EFFECT_STREAM_REMEMBER:
        return stream_effect_produced_read(effect, &produced) &&
               producers_have_room(producers, effect->field);
    default:
        return producer != NULL && (uint64_t)effect->number <= producer->messages.element_count;
    }
}

static bool fits(const struct place *place, const struct effect *effect) {
    const struct stream_value *stream = stream_at(place);
    struct span field = effect->field;
    struct stream_id id;
    switch (effect->kind) {
    case EFFECT_STREAM_ADD:
        return take_id(&field, &id) && field.length == 0 && !stream_id_is_zero(id) &&
               stream_fields_are_valid(effect->value) &&
               (stream == NULL || stream_id_compare(id, stream->last_id) > 0);
    case EFFECT_STREAM_DELETE:
        return stream != NULL && take_id(&field, &id) && field.length == 0;
    case EFFECT_STREAM_TRIM:
        return stream != NULL && effect->number >= 0 &&
               (uint64_t)effect->number <= stream_length(stream);
    case EFFECT_STREAM_PUT:
        return stream != NULL && are_stream_numbers(effect->value);
    case EFFECT_STREAM_GROUP_CREATE:
    case EFFECT_STREAM_GROUP_PUT:
        return are_group_numbers(effect->value) &&
               (stream == NULL || stream_group_count(stream) < STREAM_NAMES_MAX ||
                stream_find_group(stream, effect->field) != NULL);
    case EFFECT_STREAM_PRODUCERS_PUT:
    case EFFECT_STREAM_REMEMBER:
    case EFFECT_STREAM_FORGET:
        return stream != NULL && fits_producers(stream->producers, effect);
    case EFFECT_STREAM_ELEMENT:
        return stream_type.is_element(effect->field, effect->value);
    default:
        return fits_group(group_at(place, effect), effect);
    }
}

enum effect_replay_status stream_effect_check(const struct place *place,
                                              const struct effect *effect) {
    if (!fits(place, effect)) {
        return EFFECT_REPLAY_OUT_OF_RANGE;
    }
    if (effect->value.length >= BLOCK_BYTES_MIN) {
        struct block *block = block_try_new(2 * effect->value.length);
        if (block == NULL) {
            return EFFECT_REPLAY_OUT_OF_MEMORY;
        }
        block_release(block);
    }
    return EFFECT_REPLAY_DONE;
}
