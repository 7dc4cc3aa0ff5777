/* Match terms: maps term IDs to the query's scored words. One pass over a row's cells then finds
 * the nodes that scoring must visit, however many words the query has. The map affects only the
 * speed of scoring, never its result.
 */
#ifndef TARN_SEARCH_MATCH_TERMS_H
#define TARN_SEARCH_MATCH_TERMS_H

#include "core/search/index/matcher_parts.h"

#define MATCH_TERMS_BUCKETS 4096

struct match_terms {
    uint64_t attachment; /* in which the map is valid */
    struct buffer links;
    uint32_t buckets[MATCH_TERMS_BUCKETS]; /* the position after the first link, or 0 */
    uint8_t unmapped[];                    /* 1 for each scored node that every row visits */
};

/* Sets matcher.visits to 1 for each scored node that may match the row, and to 0 for the others. */
void match_terms_find(struct matcher *matcher, const struct index_row *row);
void match_terms_free(struct match_terms *terms);

/* Returns false if the cell is certainly no term of the node. Call match_terms_find() first, unless
 * `terms` is null. */
static inline bool match_terms_allow(const struct match_terms *terms, uint32_t node,
                                     uint32_t cell) {
    return terms == nullptr || terms->buckets[cell % MATCH_TERMS_BUCKETS] != 0 ||
           terms->unmapped[node] != 0;
}

#endif
