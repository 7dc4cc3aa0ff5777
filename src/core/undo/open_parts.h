/* Open parts: the transactions over shards that had pinned a slot at a moment. Such a shard had
 * promised its part and not yet run it, while another shard may have run its own. So the data of
 * that moment may have half of the transaction.
 *
 * They are collected from the records (core/store/records.h) that a rebuilding meets anyway. The
 * log's effects come first, and the base's images later. Both may come several times.
 *
 * Memory: the records that were open at the base or at one position of the log, without values.
 *
 * Lifecycle: a zeroed struct, open_parts_free(). One owner, one thread at a time.
 */
#ifndef TARN_PAST_OPEN_PARTS_H
#define TARN_PAST_OPEN_PARTS_H

#include "core/commands/effect_codec.h"

struct open_parts {
    struct store_options options;
    struct store *store; /* has the records; NULL before the first one */
};

void open_parts_free(struct open_parts *parts);

/* Takes a record_put or record_delete that stands between the slot's image and the moment. */
void open_parts_take_effect(struct open_parts *parts, const struct effect_record *record);
/* Takes a record of the base's image, after all effects have come once. */
void open_parts_take_image(struct open_parts *parts, uint16_t slot, struct span name);

/* Appends a line "ID SLOTS\n" for each transaction, such as "1a2b3c4d-3-17 5,10-12". The id is
 * that of promise_id_format(). */
void open_parts_format(const struct open_parts *parts, struct buffer *lines);
/* Takes the first of these lines. False: there is none left. */
bool open_parts_next(struct span *lines, struct span *id, struct span *slots);

#endif
