/* Reads the health warnings of INFO cluster, which the node's cluster member reports.
 *
 * tarn_cluster_weakness has one sentence for tarn_cluster_problem, if that field is present. One
 * sentence follows for each count in tarn_cluster_weaknesses that is not 0, in the same order.
 *
 * Pure functions.
 */
#ifndef TARN_HEALTH_CLUSTER_WARNINGS_H
#define TARN_HEALTH_CLUSTER_WARNINGS_H

#include "base/span.h"

/* The three fields. They refer to the text of INFO. */
struct cluster_warnings {
    struct span problem;
    struct span sentences;
    struct span counts;
};

struct cluster_warnings cluster_warnings_read(struct span info);
/* Returns whether INFO has the warning or problem with this code. `sentence` becomes its text,
 * which is empty if INFO had no space for it. */
[[nodiscard]] bool cluster_warning_find(struct cluster_warnings warnings, const char *code,
                                        struct span *sentence);
/* Removes the part before the first `separator` from `text`, and returns that part. Without a
 * separator, the part is the whole text. */
struct span cluster_warning_take(struct span *text, const char *separator);

#endif
