/* Records: what a shard has promised or decided in transactions over shards. A record is no key. It
 * has a slot, a name and a value, changes only by the effects record_put and record_delete, and
 * stands in the image of its slot. So it survives restarts and failovers.
 *
 * The first byte of a name is an enum record_kind, and the rest is the id of the transaction.
 * core/transactions/ has the forms of ids and values. The store reads only RECORD_RESERVES.
 *
 * A record belongs to its shard, whoever owns its slot. Flushes, eviction, moves, undo, digests and
 * RDB files leave records out.
 *
 * Thread: the one that has the store.
 */
#ifndef TARN_STORE_RECORDS_H
#define TARN_STORE_RECORDS_H

#include "base/list.h"
#include "base/span.h"

#include <stdint.h>

#define RECORD_NAME_BYTES_MAX 64
/* Ends the value of a RECORD_PART that reserves the shard (pins.h). No command ends with these
 * bytes, and every version skips them as empty lines when it runs the part. */
#define RECORD_RESERVES "\n\n"

struct store;

/* Permanent. */
enum record_kind {
    RECORD_PART = 'p',     /* pins its slot. The value has the commands that the shard will run */
    RECORD_PIN = 's',      /* pins a further slot of that part. It has no value */
    RECORD_DECISION = 'd', /* the transaction has committed. The value names its other shards */
};

struct record {
    struct list link; /* in records.all */
    struct span name;
    struct span value;
    uint16_t slot;
    int64_t since_ms;      /* store.now_ms when this node got the record */
    struct list slot_link; /* in records.slots */
    struct record *next;   /* in its chain of records.buckets */
};

/* A set of records. Only records.c uses the fields. */
struct records {
    struct list all;
    struct list *slots;      /* by slot - store.slot_first; NULL before the first record */
    struct record **buckets; /* chains, by the hash of slot and name */
    size_t bucket_count;     /* a power of two, or 0 */
    size_t count;
};

/* Whether a record may have this name. */
static inline bool record_name_is_valid(struct span name) {
    return name.length >= 1 && name.length <= RECORD_NAME_BYTES_MAX;
}

/* Whether a record with this valid name pins its slot. */
static inline bool record_name_pins(struct span name) {
    return name.bytes[0] == RECORD_PART || name.bytes[0] == RECORD_PIN;
}

/* Makes an empty set. */
void records_init(struct records *records);

/* NULL: the slot has no record of this name. */
const struct record *records_find(const struct store *store, uint16_t slot, struct span name);
/* The store's records, by `link`, the oldest first. */
const struct list *records_all(const struct store *store);
/* The slot's oldest record, and the record behind one in its slot. NULL: there is none. */
const struct record *records_first_in(const struct store *store, uint16_t slot);
const struct record *records_next_in(const struct store *store, const struct record *record);
/* For effects: copies the value, in the place of one with the same slot and name. NULL deletes. */
void records_change(struct store *store, uint16_t slot, struct span name, const struct span *value);
/* Drops all records without an effect, before the store is loaded anew or freed. */
void records_clear(struct store *store);

/* The records of an incoming image are gathered beside those of its slot, like its keys
 * (store_take_incoming()). They pin nothing until they take the place of the slot's records. */
void records_put_incoming(struct store *store, uint16_t slot, struct span name, struct span value);
void records_take_incoming(struct store *store, uint16_t slot);
void records_drop_incoming(struct store *store, uint16_t slot);
void records_drop_all_incoming(struct store *store);

#endif
