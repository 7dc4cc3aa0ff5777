/* Rebase: keeps the access bits of the adaptive policies meaningful when their frame of reference
 * changes.
 *
 *   EVENT                         TREATMENT
 *   a key leaves in an image      the bits become portable: an age instead of a time
 *   a key arrives                 portable, LRU or LFU bits become usage
 *   the policy becomes adaptive   a sweep converts LRU or LFU bits to usage
 *   the policy changes back       a sweep marks every key as new
 *   a replay of the log ends      a sweep makes up for the reads that the log does not show
 *   the clock advances            a slow sweep limits ages before they wrap
 *
 * Portable bits are permanent: 15 bits of ones, the inverted age group (6 bits) and the counter
 * (3 bits). LRU, also in earlier versions, reads them as arbitrary idle times in the right order.
 * They have no read flag: a key that has been read is exported with a counter of at least 1.
 *
 * A sweep takes bounded steps. The caller has the store's lock.
 */
#ifndef TARN_STORE_REBASE_H
#define TARN_STORE_REBASE_H

#include "core/store/cold/cold_walk.h"
#include "core/store/keyspace.h"

struct rebase {
    struct cold_walk walk;
    uint32_t stepped; /* the time of the last step */
    /* The tasks of the current round, with their times. */
    bool changes_policy;
    uint32_t policy_changed;
    bool ends_replay;
    uint32_t replay_began;
    uint32_t replay_ended;
    /* From the store's last eviction to the end of the replay. Stores load at different speeds. */
    uint32_t quiet_ticks;
};

static inline bool rebase_is_pending(const struct rebase *rebase) {
    return rebase->changes_policy || rebase->ends_replay;
}

/* Applies maxmemory-policy to all stores, if it has changed. Under a stop of all workers. */
void rebase_follow_policy(struct keyspace *keyspace);

/* Takes a step of the sweep if one is due. `is_replaying`: the node is a replica or is loading.
 * Returns true if the next step should follow at once. */
bool rebase_step(struct store *store, bool is_replaying);

/* Returns access bits as the current round will leave them. The bits may already have been
 * converted. Requires an adaptive policy. */
uint32_t rebase_apply(const struct store *store, uint32_t access);

/* Returns an entry's access bits, corrected in case the sweep has not reached the entry yet.
 * Requires an adaptive policy. */
static inline uint32_t rebase_access(const struct store *store, const struct entry *entry) {
    return UNLIKELY(rebase_is_pending(store->rebase)) ? rebase_apply(store, entry_access(entry))
                                                      : entry_access(entry);
}

/* Convert access bits for and from other nodes and files. They change nothing under other
 * policies. */
uint32_t rebase_export(const struct store *store, uint32_t access);
uint32_t rebase_import(const struct store *store, uint32_t access);

#endif
