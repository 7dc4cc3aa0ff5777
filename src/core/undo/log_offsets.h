/* WAL offsets as text, which name a recovery point without a clock.
 *
 *   TIME/5f0c9a1e:4711,c27d03b8:90210
 *
 * Each item has the first digits of a replication ID and an offset in that history. So one list can
 * serve all shards: each node takes the item of its own WAL, also after a failover or a restart.
 *
 * Pure functions.
 */
#ifndef TARN_PAST_LOG_OFFSETS_H
#define TARN_PAST_LOG_OFFSETS_H

#include "base/buffer.h"
#include "core/oplog/segments.h"

#define LOG_OFFSET_TEXT_BYTES 32 /* of one item, with its zero */

/* Moves the list from the end of `time` to `offsets`, which is empty if there is no list. Returns
 * false if the list is malformed. */
bool log_offsets_split(struct span *time, struct span *offsets);

/* Writes one item, and returns `text`. */
const char *log_offset_format(char text[LOG_OFFSET_TEXT_BYTES], const struct history *history,
                              uint64_t position);
/* The same for a position in these segments. */
const char *log_offset_format_in(char text[LOG_OFFSET_TEXT_BYTES], const struct segments *segments,
                                 uint64_t position);

enum log_offset_match {
    LOG_OFFSET_FOUND,
    LOG_OFFSET_ABSENT,   /* no item is of this WAL */
    LOG_OFFSET_REPLACED, /* unrelated data has replaced the data of that history */
};

/* Finds the position that the list names in these segments. An offset that a failover has discarded
 * becomes the position of that failover. */
enum log_offset_match log_offsets_find(struct span offsets, const struct segments *segments,
                                       uint64_t *position);

#endif
