/* Promise: the id of a transaction over shards, and the values of its records
 * (core/store/records.h). Numbers are little endian. The forms are permanent.
 *
 * An id, which the decider's pin gives:
 *   OFFSET  SIZE  MEANING
 *   0       20    the decider's shard
 *   20      8     that shard's epoch
 *   28      8     the holder of the pin (core/store/pins.h)
 *   36      2     the slot in which the decision stands
 *
 * The value of RECORD_PART:
 *   0       8     the time of the pin, in ms since the epoch. The commands run at this time
 *   8       4     the database of the first command
 *   12      2     count of pinned slots, each of which follows in 2 bytes, ascending
 *   ...     ...   the commands, as a client sends them. If their user is limited, the command
 *                 "" as USER comes first
 *   ...     2     RECORD_RESERVES, only if the part reserves the shard
 *
 * The value of RECORD_DECISION:
 *   0       8     the time of the decision
 *   8       ...   the id of each other shard that writes, 20 bytes each
 *
 * No state, any thread. What is read is checked.
 */
#ifndef TARN_TRANSACTIONS_PROMISE_H
#define TARN_TRANSACTIONS_PROMISE_H

#include "base/buffer.h"
#include "core/store/records.h"

#define PROMISE_SHARD_BYTES 20
#define PROMISE_ID_BYTES 38
#define PROMISE_NAME_BYTES (1 + PROMISE_ID_BYTES)

struct promise_id {
    unsigned char shard[PROMISE_SHARD_BYTES];
    uint64_t epoch;
    uint64_t holder;
    uint16_t slot;
};

void promise_id_write(const struct promise_id *id, char bytes[PROMISE_ID_BYTES]);
/* False: the bytes are no id. */
bool promise_id_read(struct span bytes, struct promise_id *id);
/* Appends the id as operators see it: the first digits of the shard's id, epoch and holder. */
void promise_id_format(const struct promise_id *id, struct buffer *text);

/* Writes the name of the transaction's record of this kind, and returns it. */
struct span promise_name(enum record_kind kind, const struct promise_id *id,
                         char name[PROMISE_NAME_BYTES]);
/* False: this is no name of a record. */
bool promise_name_read(struct span name, enum record_kind *kind, struct promise_id *id);

struct promise_part {
    int64_t time_ms;
    uint32_t database;
    struct span slots; /* 2 bytes each; at least one */
    struct span commands;
};

/* Appends all but the commands, which the caller appends behind. */
void promise_part_write(const struct promise_part *part, struct buffer *out);
/* The spans point into the value. False: it is no part. */
bool promise_part_read(struct span value, struct promise_part *part);

struct promise_decision {
    int64_t time_ms;
    struct span shards; /* PROMISE_SHARD_BYTES each */
};

void promise_decision_write(const struct promise_decision *decision, struct buffer *out);
bool promise_decision_read(struct span value, struct promise_decision *decision);

/* Whether the bytes are a list of slots: 2 bytes each, ascending, at least one. */
bool promise_slots_are_valid(struct span slots);

#endif
