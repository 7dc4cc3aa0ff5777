#include "core/commands/sorted_set/sorted_merge.h"

#include "base/memory.h"
#include "core/store/set/set_value.h"

#include <math.h>
#include <stdlib.h>

/* ---- sources ---- */

static int compare_sources(const void *one, const void *other) {
    const struct sorted_source *a = one;
    const struct sorted_source *b = other;
    if (a->count != b->count) {
        return a->count < b->count ? -1 : 1;
    }
    return a->place < b->place ? -1 : 1;
}

static void order_sources(const struct sorted_merge *merge) {
    qsort(merge->sources, merge->count, sizeof(*merge->sources), compare_sources);
}

/* Of an element of a set, which has no value, or of a sorted set. */
static double score_of(struct span value) {
    return value.length == 0 ? 1 : score_read(value);
}

static bool find(const struct sorted_source *source, struct span name, double *score) {
    if (source->entry == NULL) {
        return false;
    }
    if (value_type_of(source->entry) == VALUE_SET) {
        *score = 1;
        return set_value_has(source->store, source->entry, name);
    }
    return sorted_value_score(source->store, source->entry, name, score);
}

/* Visits members until *is_done, which may be NULL. */
static void walk(const struct sorted_source *source, element_visit *visit, void *context,
                 const bool *is_done) {
    uint64_t position = 0;
    if (source->entry == NULL) {
        return;
    }
    do {
        position = type_of(source->entry)->walk(source->entry, position, visit, context);
    } while (position != 0 && (is_done == NULL || !*is_done));
}

/* ---- scores ---- */

static void aggregate(enum sorted_aggregate how, double score, double *total) {
    switch (how) {
    case SORTED_SUM:
    case SORTED_COUNT:
        *total += score;
        if (isnan(*total)) { /* inf - inf */
            *total = 0;
        }
        break;
    case SORTED_MIN:
        *total = score < *total ? score : *total;
        break;
    case SORTED_MAX:
        *total = score > *total ? score : *total;
        break;
    }
}

/* The number that a source adds for a member, before its weight: the score, or 1 for AGGREGATE
 * COUNT. */
static double score_for(enum sorted_aggregate how, double score) {
    return how == SORTED_COUNT ? 1 : score;
}

static double first_score(const struct sorted_source *source, double score) {
    double weighted = source->weight * score;
    return isnan(weighted) ? 0 : weighted; /* 0 * inf */
}

/* ---- an index of the result ---- */

/* Open addressing. A cell is 0, or the upper half of the name's hash and, below, the place of the
 * member in the result, from 1 on. That half also says where the cell is, so that the index can
 * grow without the names. */
struct index {
    struct sorted_result *result;
    const struct store *store;
    uint64_t *cells;
    uint64_t cells_count; /* a power of two; half of them are free at least */
};

#define HALF_BITS 32
/* A larger index grows with the result, whose memory is checked. */
#define INITIAL_CELLS_MAX ((uint64_t)512 * 1024)

static void index_open(struct index *index, struct sorted_result *result, const struct store *store,
                       uint64_t members) {
    *index = (struct index){.result = result, .store = store, .cells_count = 2};
    while (index->cells_count < 2 * members && index->cells_count < INITIAL_CELLS_MAX) {
        index->cells_count *= 2;
    }
    index->cells = memory_alloc_zeroed(index->cells_count * sizeof(*index->cells));
}

/* The cell that has the member, or would have it. */
static uint64_t *index_find(const struct index *index, struct span name, uint64_t *half) {
    *half = hash_bytes(name, index->store->secret) >> HALF_BITS;
    for (uint64_t i = *half;; i++) {
        uint64_t *cell = &index->cells[i & (index->cells_count - 1)];
        if (*cell == 0 || (*cell >> HALF_BITS == *half &&
                           span_equal(index->result->members[(uint32_t)*cell - 1].name, name))) {
            return cell;
        }
    }
}

static void index_grow(struct index *index) {
    uint64_t *before = index->cells;
    uint64_t before_count = index->cells_count;
    index->cells_count *= 2;
    index->cells = memory_alloc_zeroed(index->cells_count * sizeof(*index->cells));
    for (uint64_t i = 0; i < before_count; i++) {
        uint64_t place = before[i] >> HALF_BITS;
        while (before[i] != 0 && index->cells[place & (index->cells_count - 1)] != 0) {
            place++;
        }
        if (before[i] != 0) {
            index->cells[place & (index->cells_count - 1)] = before[i];
        }
    }
    memory_free(before);
}

/* cell: where the member would be. */
static void index_add(struct index *index, uint64_t *cell, uint64_t half,
                      const struct sorted_member *member) {
    ASSERT(index->result->count < UINT32_MAX);
    if (!sorted_result_add(index->result, member->name, member->score)) {
        return;
    }
    *cell = half << HALF_BITS | index->result->count;
    if (2 * index->result->count > index->cells_count) {
        index_grow(index);
    }
}

/* ---- union ---- */

struct union_visit {
    struct index index;
    const struct sorted_source *source;
    enum sorted_aggregate aggregate;
};

static void union_visit(struct span name, struct span value, void *context) {
    struct union_visit *visit = context;
    uint64_t half;
    uint64_t *cell = index_find(&visit->index, name, &half);
    double score = first_score(visit->source, score_for(visit->aggregate, score_of(value)));
    if (*cell != 0) {
        aggregate(visit->aggregate, score,
                  &visit->index.result->members[(uint32_t)*cell - 1].score);
    } else {
        index_add(&visit->index, cell, half, &(struct sorted_member){.name = name, .score = score});
    }
}

void sorted_merge_union(const struct sorted_merge *merge, struct sorted_result *result) {
    struct union_visit visit = {.aggregate = merge->aggregate};
    order_sources(merge);
    const struct sorted_source *largest = &merge->sources[merge->count - 1];
    index_open(&visit.index, result, largest->store, largest->count);
    for (uint32_t i = 0; i < merge->count; i++) {
        visit.source = &merge->sources[i];
        walk(visit.source, union_visit, &visit, NULL);
    }
    memory_free(visit.index.cells);
}

/* ---- intersection ---- */

struct intersection_visit {
    const struct sorted_merge *merge;
    struct sorted_result *result; /* NULL: only counts */
    uint64_t count;
    uint64_t limit; /* 0: none */
    bool is_done;
};

/* The smallest source is walked, and its members are looked for in the others. */
static void intersection_visit(struct span name, struct span value, void *context) {
    struct intersection_visit *visit = context;
    const struct sorted_merge *merge = visit->merge;
    const struct sorted_source *first = &merge->sources[0];
    double total = first_score(first, score_for(merge->aggregate, score_of(value)));
    if (visit->is_done) {
        return;
    }
    for (uint32_t i = 1; i < merge->count; i++) {
        const struct sorted_source *source = &merge->sources[i];
        double score = score_of(value);
        if (source->entry != first->entry && !find(source, name, &score)) {
            return;
        }
        aggregate(merge->aggregate, source->weight * score_for(merge->aggregate, score), &total);
    }
    visit->count++;
    visit->is_done = visit->count == visit->limit;
    if (visit->result != NULL) {
        sorted_result_add(visit->result, name, total);
    }
}

static uint64_t intersect(const struct sorted_merge *merge, struct sorted_result *result,
                          uint64_t limit) {
    struct intersection_visit visit = {.merge = merge, .result = result, .limit = limit};
    order_sources(merge);
    walk(&merge->sources[0], intersection_visit, &visit, &visit.is_done);
    return visit.count;
}

void sorted_merge_intersection(const struct sorted_merge *merge, struct sorted_result *result) {
    intersect(merge, result, 0);
}

uint64_t sorted_merge_count(const struct sorted_merge *merge, uint64_t limit) {
    return intersect(merge, NULL, limit);
}

/* ---- difference ---- */

struct difference_visit {
    const struct sorted_merge *merge;
    struct index index;
};

static void keep_if_nowhere_else(struct span name, struct span value, void *context) {
    const struct difference_visit *visit = context;
    const struct sorted_merge *merge = visit->merge;
    double score;
    for (uint32_t i = 1; i < merge->count; i++) {
        if (find(&merge->sources[i], name, &score)) {
            return;
        }
    }
    sorted_result_add(visit->index.result, name, score_of(value));
}

static void take(struct span name, struct span value, void *context) {
    struct difference_visit *visit = context;
    uint64_t half;
    uint64_t *cell = index_find(&visit->index, name, &half);
    index_add(&visit->index, cell, half,
              &(struct sorted_member){.name = name, .score = score_of(value)});
}

/* No member has this score: one that has it is to go. */
#define DROPPED ((double)NAN)

static void drop(struct span name, struct span value, void *context) {
    struct difference_visit *visit = context;
    (void)value;
    uint64_t half;
    const uint64_t *cell = index_find(&visit->index, name, &half);
    if (*cell != 0) {
        visit->index.result->members[(uint32_t)*cell - 1].score = DROPPED;
    }
}

static void drop_each(struct difference_visit *visit) {
    const struct sorted_merge *merge = visit->merge;
    struct sorted_result *result = visit->index.result;
    index_open(&visit->index, result, merge->sources[0].store, merge->sources[0].count);
    walk(&merge->sources[0], take, visit, NULL);
    for (uint32_t i = 1; i < merge->count; i++) {
        walk(&merge->sources[i], drop, visit, NULL);
    }
    size_t kept = 0;
    for (size_t i = 0; i < result->count; i++) {
        if (!isnan(result->members[i].score)) {
            result->members[kept++] = result->members[i];
        }
    }
    result->count = kept;
    memory_free(visit->index.cells);
}

/* Looks for each member of the first source in all others, or goes through the others, whatever is
 * less. */
void sorted_merge_difference(const struct sorted_merge *merge, struct sorted_result *result) {
    struct difference_visit visit = {.merge = merge, .index = {.result = result}};
    uint64_t others = 0;
    for (uint32_t i = 1; i < merge->count; i++) {
        others += merge->sources[i].count;
    }
    if ((uint64_t)merge->sources[0].count * (merge->count - 1) <= others) {
        walk(&merge->sources[0], keep_if_nowhere_else, &visit, NULL);
    } else {
        drop_each(&visit);
    }
}
