/* The phases count and scan of search.h. */
#include "core/search/run/search_state.h"

#include "base/compare.h"
#include "base/memory.h"
#include "core/search/run/search_part.h"

#include <math.h>
#include <stdlib.h>

/* The rows of a block are matched together. Blocks grow, because the bound for distances is loose
 * at first. */
constexpr size_t BLOCK_ROWS_MIN = 32;
constexpr size_t BLOCK_ROWS_MAX = VECTOR_SCAN_ROWS_MAX;
/* How many candidates ahead a row is prefetched. */
constexpr size_t PREFETCHED_ROWS = 8;
/* The row of a candidate that has been considered. */
constexpr uint32_t ROW_DONE = UINT32_MAX;

/* Estimates, in the units of core/search/index/search_index.h. */
constexpr int64_t MATCH_WORK = 3;
constexpr int64_t CANDIDATE_WORK = 12;

/* Calls `walk` for the rest of each store. Returns false if the run has to end first. */
static bool walk_stores(struct search *search, bool (*walk)(struct search *search)) {
    for (; search->store < search_keyspace(search)->store_count; search->store++) {
        if (!search_settle(search, search->store, &search->reader.source)) {
            return false;
        }
        matcher_attach(search->matcher, search->reader.source.index);
        if (!walk(search)) {
            return false;
        }
        search->cursor = 0;
    }
    search->store = 0;
    return true;
}

/* ---- counts ---- */

static bool count_store(struct search *search) {
    matcher_hide(search->matcher, search->checks_keys ? search_hides : nullptr, search);
    do {
        matcher_count(search->matcher, &search->cursor, search->counts, &search->host->work_left);
    } while (search->cursor != MATCHER_END && search->host->work_left > 0);
    return search->cursor == MATCHER_END;
}

bool search_count(struct search *search) {
    if (!walk_stores(search, count_store)) {
        return false;
    }
    search->phase = search->output.is_part ? PHASE_REPLY : PHASE_SCAN;
    if (search->output.is_part) {
        struct buffer *part = &search->output.written.buffer;
        search_part_begin(part, PART_COUNTS, search->request->definition);
        search_part_write_counts(part, search->counts, matcher_counts_length(search->matcher));
    }
    return true;
}

/* ---- the scan ---- */

bool search_rank_row(struct search *search, struct rank *rank) {
    const struct search_request *request = search->request;
    const struct vector_clause *clause = &request->query->vector;
    struct row_reader *reader = &search->reader;
    if (search->probe != nullptr &&
        (!row_reader_distance(reader, search->probe, &rank->distance) ||
         (clause->kind == VECTOR_CLAUSE_RANGE && !(rank->distance <= clause->radius)))) {
        return false;
    }
    if (request->needs_scores) {
        search->host->work_left -= matcher_score_work(search->matcher, reader->row);
        rank->score = matcher_score(search->matcher, reader->row, request->scorer, search->counts);
    }
    if (search->page != nullptr) {
        search->host->work_left -= pipeline_add_work(request->pipeline);
        return aggregate_page_rank(search->page, reader, rank);
    }
    if (request->order.criterion == HITS_BY_VALUE && request->limit != 0) {
        rank->value = row_reader_sort_value(reader);
    }
    return reader->status == ROW_READ;
}

/* Gives a match to the pipeline or to the hits. Does nothing if its content cannot be read. */
static void keep_match(struct search *search, const struct rank *rank) {
    struct row_reader *reader = &search->reader;
    struct search_output *output = &search->output;
    const bool streams = search_output_streams(output);
    if (!streams && !hits_would_take(&output->hits, rank)) {
        return;
    }
    const bool is_eager = page_window_contains(&output->window, search->request->order, rank) &&
                          search_may_load(search);
    const struct span content =
        streams || is_eager ? row_reader_content(reader, rank) : (struct span){};
    if (reader->status != ROW_READ) {
        return;
    }
    search_charge_copy(search, content.length);
    if (streams) {
        search->host->work_left -= pipeline_add_work(search->request->pipeline);
        search_output_feed(output, rank->key, content);
        return;
    }
    struct hit *hit = search_add_hit(search, rank, search->store);
    hit->row = reader->row;
    hit->version = search_row_version(reader->source.index, reader->row);
    if (is_eager) {
        hits_load(&output->hits, hit, content);
    }
}

/* Considers a row that passes the filter. Returns false if its value has to be fetched first. */
static bool consider(struct search *search, uint32_t row) {
    struct row_reader *reader = &search->reader;
    struct rank rank = {.key = search_row_key(reader->source.index, row)};
    search->host->work_left -= MATCH_WORK;
    if (search_hides(search, rank.key)) {
        return true;
    }
    row_reader_begin(reader, row);
    if (search_rank_row(search, &rank)) {
        keep_match(search, &rank);
        search->output.total += reader->status == ROW_READ ? 1 : 0;
    }
    row_reader_end(reader);
    return reader->status != ROW_AWAITED;
}

/* Returns the distance beyond which no row can be a hit. */
static float distance_max(const struct search *search) {
    const struct vector_clause *clause = &search->request->query->vector;
    if (clause->kind == VECTOR_CLAUSE_RANGE) {
        return (float)clause->radius;
    }
    const struct hit *worst = hits_worst(&search->output.hits);
    return clause->kind == VECTOR_CLAUSE_KNN && worst != nullptr ? (float)worst->rank.distance
                                                                 : INFINITY;
}

/* Considers the rest of the block. With `is_old`, an earlier run has matched its rows. Returns
 * whether the block is done. */
static bool consider_block(struct search *search, bool is_old) {
    /* A vector search rules out most candidates without reading their rows. */
    size_t prefetched = search->probe == nullptr ? search->block_at : search->block_count;
    for (size_t i = search->block_at; i < search->block_count; i++) {
        for (; prefetched < search->block_count && prefetched <= i + PREFETCHED_ROWS;
             prefetched++) {
            matcher_prefetch(search->matcher, search->block[prefetched].row);
        }
        struct vector_candidate *candidate = &search->block[i];
        const bool is_done = candidate->row == ROW_DONE ||
                             (search->probe != nullptr && candidate->low > distance_max(search)) ||
                             (is_old && !matcher_still_accepts(search->matcher, candidate->row)) ||
                             consider(search, candidate->row);
        candidate->row = is_done ? ROW_DONE : candidate->row;
        search->block_at += is_done && i == search->block_at ? 1 : 0;
        search->awaited_count += is_done ? 0 : 1;
        if (!search_may_go_on(search)) {
            break;
        }
    }
    return search->block_at == search->block_count && search->phase == PHASE_SCAN;
}

static int compare_candidates(const void *one, const void *other) {
    const struct vector_candidate *first = one;
    const struct vector_candidate *second = other;
    return COMPARE(first->low, second->low);
}

static const struct vector_column *probed_column(const struct search *search) {
    return search_index_vectors(search->reader.source.index, search->request->query->vector.field);
}

/* Makes a block of the rows that may be near enough. For KNN, the most promising ones come first,
 * so that they rule out the others. */
static void probe_rows(struct search *search, const uint32_t *rows, size_t count) {
    const struct vector_column *column = probed_column(search);
    search->block_count =
        vector_probe_scan(search->probe, column, rows, count, distance_max(search), search->block);
    search->host->work_left -= (int64_t)(count * vector_probe_work(search->probe, column));
    if (search_request_is_knn(search->request) && search->block_count > 1) {
        qsort(search->block, search->block_count, sizeof(*search->block), compare_candidates);
        search->host->work_left -= (int64_t)search->block_count * CANDIDATE_WORK;
    }
}

/* Returns the size of the next block. */
static size_t block_rows(const struct search *search) {
    size_t rows = search->scanned_rows < BLOCK_ROWS_MAX ? search->scanned_rows : BLOCK_ROWS_MAX;
    if (search->probe != nullptr && search->host->may_pause) {
        const int64_t affordable =
            search->host->work_left / (vector_probe_work(search->probe, probed_column(search)) + 1);
        rows = affordable < (int64_t)rows ? (size_t)(affordable < 0 ? 0 : affordable) : rows;
    }
    return rows < BLOCK_ROWS_MIN ? BLOCK_ROWS_MIN : rows;
}

/* Replaces the block with the next rows that pass the filter. */
static void match_block(struct search *search) {
    const struct search_request *request = search->request;
    uint32_t rows[BLOCK_ROWS_MAX];
    const size_t count = matcher_next(search->matcher, &search->cursor, rows, block_rows(search),
                                      &search->host->work_left);
    search->scanned_rows += count;
    search->block_at = search->block_count = 0;
    if (request->capacity == 0 && request->pipeline == nullptr && search->probe == nullptr &&
        !search->checks_keys) {
        search->output.total += count;
        return;
    }
    if (count > search->block_capacity) {
        search->block_capacity = count;
        search->block = memory_realloc(search->block, count * sizeof(*search->block));
    }
    if (search->probe != nullptr && count != 0) {
        probe_rows(search, rows, count);
        return;
    }
    for (; search->block_count < count; search->block_count++) {
        search->block[search->block_count].row = rows[search->block_count];
    }
}

static bool scan_store(struct search *search) {
    const bool has_old_block = search->block_at < search->block_count;
    if (has_old_block && !consider_block(search, true)) {
        return false;
    }
    for (bool is_first = !has_old_block; search->cursor != MATCHER_END; is_first = false) {
        if (!is_first && !search_may_go_on(search)) {
            return false;
        }
        match_block(search);
        if (!consider_block(search, false)) {
            return false;
        }
    }
    return true;
}

bool search_scan(struct search *search) {
    const bool is_knn = search_request_is_knn(search->request);
    if ((!is_knn || search->request->capacity != 0) && !walk_stores(search, scan_store)) {
        return false;
    }
    search->output.total = is_knn ? search->output.hits.count : search->output.total;
    search->phase = PHASE_SORT;
    return true;
}
