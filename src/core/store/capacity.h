/* The capacity rule: whether a node can hold its data, and more data, without evicting keys or
 * rejecting writes. Failovers, site promotions, /health/stoppable, the balancer and slot migrations
 * use it. utils/tarn_cluster/model/capacity.py is the same rule in Python.
 *
 * The rule cannot know how well new data compresses, or how much of it can go to tiered storage.
 * Data that fits only by these means is therefore uncertain.
 *
 * Pure functions.
 */
#ifndef TARN_STORE_CAPACITY_H
#define TARN_STORE_CAPACITY_H

#include <stdint.h>

/* A node's behavior at maxmemory. The values are sent on the cluster bus, and must not change. */
enum capacity_policy {
    CAPACITY_REJECTS,
    CAPACITY_EVICTS_VOLATILE, /* keys with a TTL, which are often sessions rather than a cache */
    CAPACITY_EVICTS_ANY,
};

struct capacity_options {
    uint64_t limit_bytes; /* maxmemory; 0: unlimited or unknown */
    enum capacity_policy policy;
    bool compresses;
};

struct capacity_usage {
    uint64_t used_bytes;      /* the memory that counts toward maxmemory */
    uint64_t saved_bytes;     /* by compression */
    uint64_t cold_bytes;      /* of values in tiered storage */
    uint64_t cold_free_bytes; /* that tiered storage can still take */
    uint64_t free_disk_bytes; /* in `dir`; 0: unknown, or the node has no WAL on disk */
    bool has_evicted;         /* since startup */
};

/* All zeros describe a node of unknown size, which can hold anything. */
struct capacity {
    struct capacity_options options;
    struct capacity_usage usage;
};

enum capacity_fit { CAPACITY_FITS, CAPACITY_UNCERTAIN, CAPACITY_EXCEEDED };

struct capacity_verdict {
    enum capacity_fit fit;
    uint64_t excess_bytes; /* above maxmemory, before any further compression or tiering */
    /* A planned step must not go on by itself: it would leave the node unable to accept writes, or
     * evict keys with a TTL from a node that is not evicting already. */
    bool is_harmful;
};

/* Judges the node after it has received `added_bytes`. With 0, judges the data that it has. */
struct capacity_verdict capacity_judge(const struct capacity *node, uint64_t added_bytes);

/* Returns the size on the target of data that takes `bytes` of the source's memory and tiered
 * storage. */
uint64_t capacity_arrival_bytes(const struct capacity *source, uint64_t bytes,
                                const struct capacity *target);

/* Judges a replica with a complete copy of the primary's data, which it may not have yet. */
struct capacity_verdict capacity_judge_copy(const struct capacity *replica,
                                            const struct capacity *primary);

/* Returns how much of its data the node could not keep as a primary. */
uint64_t capacity_loss_bytes(const struct capacity *node);

/* Whether `node` would lose more of the same data than `other`. A full cache is always near its
 * limit, so a small difference between nodes of the same size does not count. */
bool capacity_is_worse(const struct capacity *node, const struct capacity *other);

/* Whether the node's WAL cannot take `added_bytes`. */
bool capacity_lacks_disk(const struct capacity *node, uint64_t added_bytes);

/* Returns "evict keys" or "reject writes", for messages. */
const char *capacity_consequence(const struct capacity *node);

#endif
