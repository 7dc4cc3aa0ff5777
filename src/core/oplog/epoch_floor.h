/* The epoch floor orders the histories of a shard that has a standby site.
 *
 * A history's epoch is normally its parent's plus one, so it would start over when the home site
 * loses its data. A new primary therefore begins no lower than a multiple of its shard's config
 * epoch. That epoch grows with every election, and survives CLUSTER OVERRIDE and merges. Every
 * version stores and compares history epochs, so only the primary has to know about the floor.
 *
 * Only a primary may use the floor: an empty replica with a high epoch would win elections.
 */
#ifndef TARN_OPLOG_EPOCH_FLOOR_H
#define TARN_OPLOG_EPOCH_FLOOR_H

#include <stdint.h>

/* Leaves space for the histories that begin without an election, as when appendonly is changed.
 * utils/tarn_cluster/model/sites.py has the same constant. */
#define EPOCH_FLOOR_STEP UINT64_C(1000000)

struct oplog;

/* Returns the floor for a config epoch. Users can set that epoch, so the result saturates. */
static inline uint64_t epoch_floor_of(uint64_t config_epoch) {
    const uint64_t limit = INT64_MAX / EPOCH_FLOOR_STEP;
    return (config_epoch < limit ? config_epoch : limit) * EPOCH_FLOOR_STEP;
}

/* Returns the epoch, or the floor if that is higher. */
static inline uint64_t epoch_floor_apply(uint64_t epoch, uint64_t epoch_floor) {
    return epoch > epoch_floor ? epoch : epoch_floor;
}

/* Sets the lowest epoch for oplog_fork() and oplog_part(). Any thread. */
void oplog_set_epoch_floor(struct oplog *oplog, uint64_t epoch_floor);

#endif
