/* Effects that change streams, and the content of their parts. Numbers are varints, an id is two.
 *
 *   KIND                     FIELD  VALUE
 *   stream_add               id     the entry's fields, as in core/store/stream/stream_entries.h
 *   stream_delete            id     -
 *   stream_set               -      last id, largest deleted id, entries added
 *   stream_group_create      group  last id, entries read (zigzag)
 *   stream_group_set         group  the same
 *   stream_group_delete      group  -
 *   stream_consumer_create   group  consumer
 *   stream_consumer_delete   group  consumer
 *   stream_deliver           group  length of the consumer's name, name, count of deliveries, ids
 *   stream_acknowledge       group  ids
 *   stream_release           group  id; `number` is the count of deliveries
 *   stream_producers_put     -      duration, most messages, duplicates
 *   stream_remember          producer  id of the entry, name of the message
 *   stream_element           the name and the value of an element (core/store/stream/stream_type.h)
 *
 * In a list of ids, ms is the distance to the id before (zigzag). `number` is how many entries stay
 * (stream_trim), or a time in ms.
 *
 * Two of them also say when a consumer that is there asked: stream_consumer_create that it asked,
 * stream_deliver without ids that it got entries which it had already.
 */
#ifndef TARN_COMMANDS_STREAM_EFFECTS_H
#define TARN_COMMANDS_STREAM_EFFECTS_H

#include "base/buffer.h"
#include "core/commands/effect_codec.h"
#include "core/store/stream/stream_value.h"

/* ---- what effects hold ---- */

#define STREAM_ID_BYTES_MAX 20

struct span stream_effect_id(char place[STREAM_ID_BYTES_MAX], struct stream_id id);

/* A list of ids in the making or in reading. */
struct stream_effect_ids {
    struct buffer bytes;   /* in the making */
    struct span rest;      /* in reading */
    struct stream_id last; /* of the list so far */
};

void stream_effect_ids_add(struct stream_effect_ids *ids, struct stream_id id);
/* False: there are no more, or they are damaged: then rest is not empty. */
bool stream_effect_ids_next(struct stream_effect_ids *ids, struct stream_id *id);

/* The fixed part of a delivery, before its ids. */
struct stream_delivery {
    struct span consumer;
    uint64_t count;
};
void stream_effect_delivery_begin(struct buffer *value, const struct stream_delivery *delivery);
bool stream_effect_delivery_read(struct span *value, struct stream_delivery *delivery);

void stream_effect_group(struct buffer *value, struct stream_id last_id, int64_t entries_read);
void stream_effect_set(struct buffer *value, const struct stream_value *stream);
void stream_effect_producers(struct buffer *value, const struct producers_numbers *numbers);
/* Leaves `added` as it is. False: the value is damaged. */
bool stream_effect_producers_read(struct span value, struct producers_numbers *numbers);
void stream_effect_produced(struct buffer *value, const struct produced *produced);
bool stream_effect_produced_read(const struct effect *effect, struct produced *produced);

/* ---- applying ---- */

int64_t stream_effect_add(struct place *place, const struct effect *effect);
int64_t stream_effect_delete(struct place *place, const struct effect *effect);
int64_t stream_effect_trim(struct place *place, const struct effect *effect);
int64_t stream_effect_put(struct place *place, const struct effect *effect);
int64_t stream_effect_group_put(struct place *place, const struct effect *effect);
int64_t stream_effect_group_delete(struct place *place, const struct effect *effect);
int64_t stream_effect_consumer_create(struct place *place, const struct effect *effect);
int64_t stream_effect_consumer_delete(struct place *place, const struct effect *effect);
int64_t stream_effect_deliver(struct place *place, const struct effect *effect);
int64_t stream_effect_acknowledge(struct place *place, const struct effect *effect);
int64_t stream_effect_release(struct place *place, const struct effect *effect);
int64_t stream_effect_producers_put(struct place *place, const struct effect *effect);
int64_t stream_effect_remember(struct place *place, const struct effect *effect);
int64_t stream_effect_forget(struct place *place, const struct effect *effect);
int64_t stream_effect_element(struct place *place, const struct effect *effect);

/* Of any of these, when it is replayed. */
enum effect_replay_status stream_effect_check(const struct place *place,
                                              const struct effect *effect);

/* ---- for redis-server, and for people ---- */

void stream_effect_commands(const struct effect_record *record, struct buffer *commands);
void stream_element_commands(const struct effect_record *record, struct buffer *commands);
void stream_effect_text(const struct effect_record *record, struct buffer *text);

#endif
