/* Shortage: whether the node exceeds maxmemory, and by which means it can free memory. The answers
 * follow from what the workers have published, so they need no lock. slots/removal.h acts on them.
 *
 * Thread: any worker.
 */
#ifndef TARN_WORKER_SHORTAGE_H
#define TARN_WORKER_SHORTAGE_H

#include "node/worker/state/worker.h"

/* Whether compression is expected to free memory in the owner's store. */
bool shortage_store_can_compress(const struct worker *owner);

/* Whether compression is expected to free memory. Any node, and any worker. */
bool shortage_can_compress(const struct node *node);

/* Whether the owner's store may still have values that can go to disk. */
bool shortage_store_can_spill(const struct worker *owner);

/* Whether spilling can free memory, now or after a wait. */
bool shortage_can_spill(const struct node *node);

/* The most excess that is tolerated: the largest string that a client may send by default. */
#define SPILLING_EXCESS_BYTES_MAX ((int64_t)512 * 1024 * 1024)

/* Whether maxmemory-policy has to leave an excess alone, because the excess is not data: the stores
 * take less than nine tenths of maxmemory. Evicting a cold key frees few bytes, so the buffer
 * of one large request or reply would otherwise cost all keys. */
bool shortage_is_tolerated(const struct node *node);

/* Returns the best offer of all stores except the owner's. */
uint64_t shortage_best_other_offer(const struct worker *owner);

/* Whether the node uses more than maxmemory and so many bytes, which may be negative. */
bool shortage_exceeds(const struct worker *worker, int64_t bytes);

/* Whether no key may be evicted: values can be compressed or go to disk, or the excess is only
 * clients' buffers. */
bool shortage_spares_keys(const struct node *node);

/* Whether this node must not evict. A replica's primary evicts for both. Evictions are not logged
 * while data is loading, nor while a cluster node has no link to a primary and may become one, and
 * later log records may build on the key. A new primary first looks for a replica with more
 * memory. */
bool shortage_forbids_eviction(const struct worker *worker);

/* Whether this cluster node follows no primary, but the topology gives it no slots to write to. A
 * removed replica is in that state while it still has its copy. Evictions would make room for no
 * write, so the keys stay. The check is slow only on such a node. */
bool shortage_lacks_slots(const struct node *node);

/* Whether any store may have something to evict. */
bool shortage_has_offer(const struct worker *worker);

enum removal_means {
    REMOVAL_BY_EVICTING,
    REMOVAL_BY_SHRINKING, /* compression or tiered storage, which may also tolerate an excess */
    REMOVAL_IMPOSSIBLE,
};

/* Returns how the node would free memory now. The caller need not hold the lock of a store. */
enum removal_means shortage_means_of(const struct worker *worker);

/* Has the memory measured again, unless the last result is still valid. Call it before a decision
 * against a client or a key, which an outdated result must not cause. */
void node_refresh_memory(struct node *node);

#endif
