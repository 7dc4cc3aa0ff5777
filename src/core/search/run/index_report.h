/* Index report: the reply of FT.INFO. Its fields have the names and positions of RediSearch 2.10,
 * because clients read them by position. Metrics that Tarn does not have are 0.
 */
#ifndef TARN_SEARCH_INDEX_REPORT_H
#define TARN_SEARCH_INDEX_REPORT_H

#include "base/protocol/reply.h"
#include "core/search/index/search_index.h"

/* The positions in an array of sums over stores and shards. They are sent between nodes. */
enum index_sum {
    SUM_DOCUMENTS,
    SUM_TERMS, /* a word counts once in each store that has it */
    SUM_RECORDS,
    SUM_FAILURES,
    SUM_BYTES,
    SUM_VECTOR_BYTES,
    SUM_KEYS_TO_SCAN,
    SUM_KEYS,   /* of the database */
    SUM_PAUSED, /* the stores in which filling lacks memory */
    INDEX_SUMS,
};

void index_report_reply(const struct index_definition *definition, const uint64_t *sums,
                        const struct index_failure *failure, struct reply *reply);

#endif
