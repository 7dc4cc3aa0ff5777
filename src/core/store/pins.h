/* Pins: which slots of a node belong to a transaction over shards. Other requests for a pinned slot
 * wait, and its keys neither expire nor are evicted. Keys of whole databases count as keys of
 * SLOT_ANCHOR.
 *
 * A slot is pinned while it has a holder, or a record that pins (records.h). A holder is a number
 * that stands for one tunnel's transaction. It lives in memory only.
 *
 * A transaction whose script may use undeclared keys also reserves the shard. No other transaction
 * then locks any slot, and no slot or key leaves the shard. Ordinary commands are not affected.
 *
 * Invariants
 *  1. A slot gets a holder or such a record only while its store is locked. SLOT_ANCHOR gets a
 *     holder only while all stores are. So a thread that has locked a key's store and finds its
 *     slot free may use the key.
 *  2. `count` is above 0 while any slot is pinned.
 *
 * Thread: any. A zeroed struct has no pins.
 */
#ifndef TARN_STORE_PINS_H
#define TARN_STORE_PINS_H

#include "core/store/slot.h"

#include <stdatomic.h>

struct pins {
    atomic_uint count;                    /* transactions that hold slots, and records that pin */
    atomic_uint records;                  /* of all kinds, in all stores */
    atomic_uint reservations;             /* tunnels and records that reserve the shard */
    atomic_uint parts;                    /* records of prepared parts ... */
    atomic_uint attended_parts;           /* ... and those of them that still have their tunnel */
    atomic_bool has_had_records;          /* since the start */
    atomic_uint_least64_t holders[SLOTS]; /* 0: none */
    atomic_uint recorded[SLOTS];          /* records that pin the slot */
};

/* Whether any slot may be pinned. NULL, for a node in no cluster, is allowed. */
static inline bool pins_any(const struct pins *pins) {
    return pins != NULL && UNLIKELY(atomic_load(&pins->count) != 0);
}

static inline bool pins_has(const struct pins *pins, uint16_t slot) {
    return pins_any(pins) &&
           (atomic_load(&pins->holders[slot]) != 0 || atomic_load(&pins->recorded[slot]) != 0);
}

/* Whether a transaction has reserved the shard. */
static inline bool pins_is_reserved(const struct pins *pins) {
    return pins_any(pins) && atomic_load(&pins->reservations) != 0;
}

/* Whether a prepared part has lost its coordinator. Its locks may last indefinitely. */
static inline bool pins_has_orphan(const struct pins *pins) {
    return atomic_load(&pins->parts) > atomic_load(&pins->attended_parts);
}

#endif
