/* INFO merge: writes the reply to a cluster-wide INFO. The entry node's own reply supplies the
 * sections, the order of their fields, and all values that are not numbers. Thread: any.
 */
#ifndef TARN_FORWARDING_INFO_MERGE_H
#define TARN_FORWARDING_INFO_MERGE_H

#include "core/forwarding/info_ledger.h"

/* Begins the field with a command's latency histogram. Its parts are `calls`, `max`, and the
 * numbers of the buckets. Percentiles themselves could not be merged. */
#define INFO_HISTOGRAM_PREFIX "histogram_"

struct info_merge {
    struct span own;                   /* the entry node's reply */
    const struct info_report *reports; /* of all nodes, including the entry node */
    size_t reports_count;
    const double *percentiles; /* for latencystats: 0 to 100 */
    size_t percentiles_count;
};

/* Updates the ledger, and writes the reply into an empty buffer. */
void info_merge(const struct info_merge *merge, struct info_ledger *ledger, struct buffer *out);

#endif
