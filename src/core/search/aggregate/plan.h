/* Plan: the steps of FT.AGGREGATE, arranged in stages. A stage filters its rows, and then either
 * groups or orders all of them. Its result is the input of the next stage. The last stage orders.
 *
 *   LOAD  FILTER  GROUPBY  SORTBY  LIMIT  FILTER
 *         \- stage 0 ---/  \- stage 1 -/  \- stage 2, which keeps the order -/
 */
#ifndef TARN_SEARCH_PLAN_H
#define TARN_SEARCH_PLAN_H

#include "core/search/aggregate/expression.h"
#include "core/search/aggregate/pipeline.h"

#define PLAN_STEPS_MAX 64
/* The limit for the arguments of all steps together, each with one byte for its separator. */
#define PLAN_BYTES_MAX ((size_t)1024 * 1024)
#define PLAN_COLUMNS_MAX 1024
#define PLAN_SORT_KEYS_MAX 8
/* The number of rows that SORTBY keeps without MAX or LIMIT, as in RediSearch. */
#define PLAN_SORTED_ROWS_DEFAULT 10

enum reducer_kind {
    REDUCER_COUNT,
    REDUCER_COUNT_DISTINCT,
    REDUCER_SUM,
    REDUCER_MIN,
    REDUCER_MAX,
    REDUCER_AVG,
    REDUCER_STDDEV,
    REDUCER_QUANTILE,
};

struct reducer {
    enum reducer_kind kind;
    uint32_t column; /* except for COUNT */
    double quantile;
};

/* A group's row has its keys, and then the results of the reducers. */
struct grouping_plan {
    uint32_t *keys;
    uint32_t keys_count;
    struct reducer *reducers;
    uint32_t reducers_count;
};

struct ordering_plan {
    struct {
        uint32_t column;
        bool is_descending;
    } keys[PLAN_SORT_KEYS_MAX];
    uint32_t keys_count;
    uint64_t first; /* the ranks of the rows that are kept */
    uint64_t end;
};

struct columns {
    struct span *names; /* empty for LOAD *, and for a column that a later LOAD has replaced */
    bool *are_computed; /* the values are distances or sums, for example, and not the documents' */
    uint32_t count;
};

struct stage_plan {
    struct columns *columns; /* of the rows that enter the stage */
    struct expression *filters[PLAN_STEPS_MAX];
    uint32_t filters_count;
    bool is_grouping;
    struct grouping_plan grouping;
    struct ordering_plan ordering;
};

struct plan {
    struct span *args; /* copies of the arguments of all steps */
    uint32_t args_count;
    size_t args_bytes;
    uint32_t steps_count;
    struct buffer allocations; /* the addresses of everything that the plan owns */
    /* These are set by plan_resolve(). */
    struct pipeline_input *inputs; /* one for each column of the first stage */
    struct stage_plan *stages[PLAN_STEPS_MAX + 1];
    uint32_t stages_count;
};

/* A plan starts out zeroed. */
void plan_clear(struct plan *plan);
/* These implement pipeline_parse_step() and pipeline_end_parsing(). */
enum pipeline_parsing plan_add_step(struct plan *plan, const struct span *args, uint32_t args_count,
                                    uint32_t *at, struct buffer *error);
bool plan_resolve(struct plan *plan, const struct index_definition *definition,
                  const struct vector_clause *vector, struct buffer *error);

#endif
