/* Read set: the keys that one shard has read for a read stretch (read_stretch.h), and their
 * validation. Reads are numbered from 0 in the order in which they ran. A read is still valid if
 * none of its keys has changed or expired, and the shard still serves their slots.
 *
 * Validation waits for locked slots, because the transaction that holds the lock may already be
 * visible on another shard. It takes no locks itself.
 *
 * A pure step. A zeroed set is empty.
 */
#ifndef TARN_TRANSACTIONS_READ_SET_H
#define TARN_TRANSACTIONS_READ_SET_H

#include "base/buffer.h"
#include "core/store/change_journal.h"
#include "core/store/pins.h"

#define READ_SET_WAITS UINT32_MAX

struct read_key {
    uint64_t key;      /* change_journal_key() */
    uint64_t position; /* in the journal; set by read_set_add() */
    int64_t expiry_ms; /* when the value changes without a write, or INT64_MAX */
    uint32_t read;
    uint16_t slot;
};

struct read_set {
    struct buffer keys;     /* struct read_key, ordered by read */
    struct buffer journals; /* each journal in use, with its earliest position */
    size_t unlocked_count;  /* leading keys whose slots validation has found unlocked */
};

/* Adds a key that has just been read. The caller still holds the lock of the journal's store. */
void read_set_add(struct read_set *set, struct change_journal *journal, struct read_key key);
/* Frees the keys, and leaves an empty set. */
void read_set_free(struct read_set *set);

struct read_validation {
    uint32_t reads_count; /* only these leading reads matter */
    int64_t now_ms;
    const struct pins *pins;
    bool may_wait; /* false: a locked slot counts as changed */
    bool (*serves)(const void *context, uint16_t slot);
    const void *context;
};

/* Returns the number of leading reads that are still valid. Returns READ_SET_WAITS if the caller
 * must try again after a slot has been unlocked. */
uint32_t read_set_validate(struct read_set *set, const struct read_validation *validation);

#endif
