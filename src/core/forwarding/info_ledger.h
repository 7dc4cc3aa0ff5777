/* INFO ledger: what an entry node remembers so that cluster-wide counters do not decrease.
 * Prometheus treats any decrease as a reset, and would report the whole remaining sum as new load.
 *
 *  1. A node that does not answer counts with its last report. Once the cluster has marked the
 *     node as failed, only its counters remain.
 *  2. When a node restarts or leaves, its last counters are added to the retired counters.
 *  3. Reports include the sender's retired counters, and the receiver keeps the larger of each. So
 *     entry nodes behind a load balancer converge on the same totals.
 *  4. CONFIG RESETSTAT begins a new generation. A ledger that sees a later generation is cleared.
 *
 * Lifecycle: zeroed; info_ledger_free(). Thread: any one at a time.
 */
#ifndef TARN_FORWARDING_INFO_LEDGER_H
#define TARN_FORWARDING_INFO_LEDGER_H

#include "core/forwarding/info_sums.h"

#include <stdint.h>

/* The titles of the sections that carry a ledger between nodes. Clients never see them. */
#define INFO_LEDGER_TITLE "Ledger"
#define INFO_RETIRED_TITLE "Retired"

/* The sections that cover the cluster. */
enum info_section {
    INFO_CLIENTS,
    INFO_MEMORY,
    INFO_SEARCH,
    INFO_STATS,
    INFO_ERRORS,
    INFO_COMMANDS, /* this section and the next one are not among the default ones */
    INFO_LATENCIES,
    INFO_SECTIONS,
};
extern const char *const info_section_names[INFO_SECTIONS];
/* Returns the section with this title, or INFO_SECTIONS if it describes only one node. */
enum info_section info_section_titled(struct span title);

/* One node of the current topology. */
struct info_report {
    struct span id;
    struct span text;  /* its reply to INFO, or empty */
    bool is_own;       /* it is the entry node, which always replies */
    bool serves_slots; /* it is a primary with slots, so its memory and indexes count */
    bool has_failed;
};

struct info_ledger {
    struct info_record *records; /* the last report of each other node */
    size_t records_count;
    struct buffer retired; /* lines for info_sums_add() */
    int64_t generation;
};

/* Records the reports of all nodes, and fills empty sums with the settled totals. These stay valid
 * until the ledger or the reports change. Returns the number of nodes whose share is missing,
 * outdated or incomplete. */
uint32_t info_ledger_sum(struct info_ledger *ledger, const struct info_report *reports,
                         size_t count, struct info_sums *sums);
/* Appends the ledger's sections to this node's report. */
void info_ledger_write(const struct info_ledger *ledger, struct buffer *report);
/* Forgets all counters, and begins a new generation. The time is from the wall clock. */
void info_ledger_reset(struct info_ledger *ledger, int64_t now_ms);
/* Leaves a zeroed ledger. */
void info_ledger_free(struct info_ledger *ledger);

#endif
