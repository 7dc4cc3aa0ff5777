/* Connection budgets: how the process's file descriptors are divided.
 *
 *   budget             limit
 *   clients            maxclients
 *   Sentinel clients   sentinel-maxclients
 *   link candidates    BUDGETS_CANDIDATES_MAX: see link_candidate.h
 *
 * Established links between nodes, and the tunnels in them, count toward none of these limits. If
 * the open file limit is too low, the budgets shrink so that descriptors remain for links.
 *
 * The functions are pure.
 */
#ifndef TARN_WORKER_BUDGETS_H
#define TARN_WORKER_BUDGETS_H

#include <stdint.h>

/* Descriptors for data files, listeners and event loops. */
#define BUDGETS_FILES 32
#define BUDGETS_CANDIDATES_MIN 4
#define BUDGETS_CANDIDATES_MAX 256

struct budgets_demand {
    uint64_t descriptors; /* the open file limit */
    uint64_t clients;
    uint64_t sentinel_clients; /* 0 without a Sentinel port */
    uint32_t nodes;            /* in the cluster; 0 without a cluster */
    uint32_t workers;
};

struct budgets {
    uint64_t clients;
    uint64_t sentinel_clients;
    uint64_t candidates;
    /* No client may have a descriptor of this number or higher. The kernel assigns the lowest free
     * number, so the rest stays available for links however many files are open. */
    uint64_t first_reserved_fd;
};

/* Returns an open file limit that meets the whole demand. Ignores `descriptors`. */
uint64_t budgets_descriptors(const struct budgets_demand *demand);
/* Returns the largest budgets that fit the open file limit and do not exceed the demand. */
struct budgets budgets_divide(const struct budgets_demand *demand);

#endif
