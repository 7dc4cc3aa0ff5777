/* WAL offsets as text, which name a recovery point without a clock.
 *
 *   TIME/5f0c9a1e:4711,c27d03b8:90210
 *
 * Each item has the first digits of a replication ID and an offset in that history. So one list can
 * serve all shards: each node takes the item of its own WAL, also after a failover or a restart.
 *
 *   5f0c9a1e:4711+96+310+1
 *
 * An item may continue with positions, each as its distance from the previous one. All but the last
 * are late commits: groups that belong to the point, because their cross-shard transactions do.
 * Any other part that ends before the last position is excluded on all shards.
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

/* An iterator over the late commits of an item. A zeroed struct has none. */
struct late_commits {
    struct span distances; /* points into the list */
    uint64_t position;     /* the item's offset, then the current commit */
    uint64_t end;          /* the item's last position */
};

/* Advances to the next commit before `end`. Returns false if there is none. */
bool late_commits_next(struct late_commits *late);

enum log_offset_match {
    LOG_OFFSET_FOUND,
    LOG_OFFSET_ABSENT,   /* no item is of this WAL */
    LOG_OFFSET_REPLACED, /* unrelated data has replaced the data of that history */
};

/* Finds the position that the list names in these segments. An offset that a failover has discarded
 * becomes the position of that failover, and so does `late->end`. */
enum log_offset_match log_offsets_find(struct span offsets, const struct segments *segments,
                                       uint64_t *position, struct late_commits *late);

#endif
