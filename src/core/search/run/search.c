#include "core/search/run/search.h"

#include "base/compare.h"
#include "base/headroom.h"
#include "base/memory.h"
#include "core/search/run/aggregate_page.h"
#include "core/search/run/row_reader.h"
#include "core/search/run/search_merge.h"
#include "core/search/run/search_output.h"
#include "core/search/run/search_part.h"
#include "core/search/run/search_question.h"

#include <math.h>
#include <stdlib.h>

/* The rows of a block are matched together. Blocks grow, because the bound for distances is loose
 * at first. */
#define BLOCK_ROWS_MIN 32
#define BLOCK_ROWS_MAX VECTOR_SCAN_ROWS_MAX
/* How many candidates ahead a row is prefetched. */
#define PREFETCHED_ROWS 8
/* The row of a candidate that has been considered. */
#define ROW_DONE UINT32_MAX
/* The row of a hit whose rank an earlier question has found. */
constexpr uint32_t ROW_UNKNOWN = UINT32_MAX;

/* A shard answers ASK_SCAN with contents up to this size, plus an amount for each hit that is
 * comparable to the cost of its rank. Thus most first pages need no further round. */
constexpr size_t OFFERED_BYTES = (size_t)256 * 1024;
constexpr size_t OFFERED_BYTES_PER_HIT = 256;
/* It sends no contents if the offset exceeds the size of the page by more than this. */
constexpr size_t OFFERED_OFFSET_MAX = 50;

/* Estimates, in the units of core/search/index/search_index.h. */
#define MATCH_WORK 3
#define PERMISSION_WORK 6
#define CANDIDATE_WORK 12
#define HIT_WORK 30
#define FIND_WORK 10
/* The work between two checks of TIMEOUT in a transaction or a script. */
constexpr int64_t TIMED_WORK = 20000;

#define INVALID_QUESTION "ERR The argument of " SEARCH_PART_WORD " is invalid"

enum phase {
    PHASE_COUNT,
    PHASE_FIND,
    PHASE_SCAN,
    PHASE_SORT,
    PHASE_LOAD,
    PHASE_WRITE,
    PHASE_REPLY,
    PHASE_END
};

struct search {
    struct search_request *request;
    struct matcher *matcher;
    struct vector_probe *probe; /* NULL without a vector clause */
    struct row_reader reader;
    struct search_output output;
    struct aggregate_page *page; /* NULL unless the output is paged */
    uint64_t *counts;
    enum search_ask asked; /* ASK_WHOLE for a client's own command */
    size_t fixed_bytes;    /* an estimate of the memory that does not grow */

    enum phase phase;
    bool has_paused;      /* the stores may have changed since the search began */
    bool checks_keys;     /* the user may not read all keys of the index */
    bool has_grown;       /* since the last check of the memory */
    size_t checked_bytes; /* the memory is checked again at this size */

    /* The place of count and scan. */
    uint32_t store;
    uint32_t cursor;
    struct vector_candidate *block; /* the rows before the cursor that are being considered */
    size_t block_capacity;
    size_t block_count;
    size_t block_at; /* the earlier candidates are done */
    size_t scanned_rows;
    size_t load_at;     /* the earlier hits are loaded */
    size_t named_bytes; /* the end of the question, with the hits that remain to be found */

    /* For the current run. */
    struct call *call;
    struct search_host *host;
    bool is_stale; /* an index has been replaced, or `checks_keys` is no longer right */
    unsigned awaited_count;

    uint64_t serials[]; /* of the index in each store */
};

static void search_free(void *state) {
    struct search *search = state;
    search_output_free(&search->output);
    row_reader_free(&search->reader);
    if (search->probe != NULL) {
        vector_probe_free(search->probe);
    }
    aggregate_page_free(search->page);
    matcher_free(search->matcher);
    search_request_free(search->request);
    memory_free(search->counts);
    memory_free(search->block);
    memory_free(search);
}

/* Returns the memory that depends on the results. */
static size_t result_bytes(const struct search *search) {
    return search_output_bytes(&search->output) + search->reader.content.capacity +
           search->reader.text.capacity + search->reader.sort_text.capacity;
}

static size_t state_bytes(const struct search *search) {
    return search->fixed_bytes + result_bytes(search) + matcher_bytes(search->matcher) +
           aggregate_page_bytes(search->page) + search->block_capacity * sizeof(*search->block);
}

/* Accounts for bytes that the search keeps. */
static void charge_copy(struct search *search, size_t bytes) {
    search->has_grown = true;
    search->host->work_left -= (int64_t)(bytes / SEARCH_COPIED_BYTES_PER_WORK);
}

/* Ends the search with an error if it has outgrown the memory that a reply may have. */
static bool check_memory(struct search *search) {
    const size_t bytes = result_bytes(search);
    search->has_grown = false;
    const bool is_too_large = search->reader.status == ROW_TOO_LARGE || search->output.lacks_memory;
    if (bytes < search->checked_bytes && !is_too_large) {
        return true;
    }
    struct reply *reply = search->call->reply;
    search->checked_bytes = headroom_next_check(bytes);
    if (is_too_large || !reply_has_memory_for(reply, bytes)) {
        reply_refuse(reply, reply_mark_here(reply));
        search->phase = PHASE_END;
    }
    return search->phase != PHASE_END;
}

/* Whether this run may take up another row or hit. */
static bool may_go_on(struct search *search) {
    const bool needs_check = search->has_grown || search->reader.status == ROW_TOO_LARGE;
    return (!needs_check || check_memory(search)) && search->host->work_left > 0 &&
           search->awaited_count < SEARCH_AWAITED_VALUES_MAX;
}

/* ---- stores ---- */

static const struct keyspace *keyspace_of(const struct search *search) {
    return search->call->environment->keyspace;
}

/* Whether the run has a store. */
static bool has_store(const struct search *search, uint32_t store) {
    const uint64_t *usable = search->call->environment->usable_stores;
    return usable == NULL || (*usable >> store & 1) != 0;
}

static bool has_all_stores(const struct search *search) {
    for (uint32_t i = 0; i < keyspace_of(search)->store_count; i++) {
        if (!has_store(search, i)) {
            return false;
        }
    }
    return true;
}

static struct search_index *find_index(const struct search *search, uint32_t store) {
    return search_index_find(keyspace_of(search)->stores[store], search->call->database,
                             search->request->definition->name);
}

/* Settles the index of a store, and describes it in `source`. Returns false if this run cannot use
 * the index. */
static bool settle(struct search *search, uint32_t store, struct row_source *source) {
    if (!has_store(search, store)) {
        return false;
    }
    struct search_index *index = find_index(search, store);
    search->is_stale = index == NULL || search_index_serial(index) != search->serials[store];
    *source = (struct row_source){
        .call = search->call, .store = keyspace_of(search)->stores[store], .index = index};
    return !search->is_stale && search_host_settle(search->host, index, search->reader.began_ms);
}

/* Settles the indexes of all stores. Returns false if this run cannot use one of them. */
static bool settle_all(struct search *search, struct row_source *sources) {
    for (uint32_t i = 0; i < keyspace_of(search)->store_count; i++) {
        if (!settle(search, i, &sources[i])) {
            return false;
        }
    }
    return true;
}

/* Calls `walk` for the rest of each store. Returns false if the run has to end first. */
static bool walk_stores(struct search *search, bool (*walk)(struct search *search)) {
    for (; search->store < keyspace_of(search)->store_count; search->store++) {
        if (!settle(search, search->store, &search->reader.source)) {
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

static bool is_hidden(void *context, struct span key) {
    struct search *search = context;
    if (!search->checks_keys) {
        return false;
    }
    search->host->work_left -= PERMISSION_WORK;
    return !search_host_may_read(search->host, key);
}

static bool count_store(struct search *search) {
    matcher_hide(search->matcher, search->checks_keys ? is_hidden : NULL, search);
    do {
        matcher_count(search->matcher, &search->cursor, search->counts, &search->host->work_left);
    } while (search->cursor != MATCHER_END && search->host->work_left > 0);
    return search->cursor == MATCHER_END;
}

static bool count(struct search *search) {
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

/* Computes the rank of the reader's row, which passes the filter. `rank` has its key. Returns false
 * if the row is no match after all, or cannot be read. */
static bool rank_row(struct search *search, struct rank *rank) {
    const struct search_request *request = search->request;
    const struct vector_clause *clause = &request->query->vector;
    struct row_reader *reader = &search->reader;
    if (search->probe != NULL &&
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

/* Whether the search may keep another content. */
static bool may_load(const struct search *search) {
    const struct hits *hits = &search->output.hits;
    return search->asked != ASK_SCAN ||
           hits->content_bytes < OFFERED_BYTES + hits->count * OFFERED_BYTES_PER_HIT;
}

static struct hit *add_hit(struct search *search, const struct rank *rank, uint32_t store) {
    search->host->work_left -= HIT_WORK;
    charge_copy(search, rank->key.length + rank->value.text.length);
    struct hit *hit = hits_add(&search->output.hits, rank);
    hit->store = (uint8_t)store;
    return hit;
}

/* Gives a match to the pipeline or to the hits. Does nothing if its content cannot be read. */
static void keep_match(struct search *search, const struct rank *rank) {
    struct row_reader *reader = &search->reader;
    struct search_output *output = &search->output;
    const bool streams = search_output_streams(output);
    if (!streams && !hits_would_take(&output->hits, rank)) {
        return;
    }
    const bool is_eager =
        page_window_contains(&output->window, search->request->order, rank) && may_load(search);
    const struct span content =
        streams || is_eager ? row_reader_content(reader, rank) : (struct span){0};
    if (reader->status != ROW_READ) {
        return;
    }
    charge_copy(search, content.length);
    if (streams) {
        search->host->work_left -= pipeline_add_work(search->request->pipeline);
        search_output_feed(output, rank->key, content);
        return;
    }
    struct hit *hit = add_hit(search, rank, search->store);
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
    if (is_hidden(search, rank.key)) {
        return true;
    }
    row_reader_begin(reader, row);
    if (rank_row(search, &rank)) {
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
    return clause->kind == VECTOR_CLAUSE_KNN && worst != NULL ? (float)worst->rank.distance
                                                              : INFINITY;
}

/* Considers the rest of the block. With `is_old`, an earlier run has matched its rows. Returns
 * whether the block is done. */
static bool consider_block(struct search *search, bool is_old) {
    /* A vector search rules out most candidates without reading their rows. */
    size_t prefetched = search->probe == NULL ? search->block_at : search->block_count;
    for (size_t i = search->block_at; i < search->block_count; i++) {
        for (; prefetched < search->block_count && prefetched <= i + PREFETCHED_ROWS;
             prefetched++) {
            matcher_prefetch(search->matcher, search->block[prefetched].row);
        }
        struct vector_candidate *candidate = &search->block[i];
        const bool is_done = candidate->row == ROW_DONE ||
                             (search->probe != NULL && candidate->low > distance_max(search)) ||
                             (is_old && !matcher_still_accepts(search->matcher, candidate->row)) ||
                             consider(search, candidate->row);
        candidate->row = is_done ? ROW_DONE : candidate->row;
        search->block_at += is_done && i == search->block_at ? 1 : 0;
        search->awaited_count += is_done ? 0 : 1;
        if (!may_go_on(search)) {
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
    if (search->probe != NULL && search->host->may_pause) {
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
    if (request->capacity == 0 && request->pipeline == NULL && search->probe == NULL &&
        !search->checks_keys) {
        search->output.total += count;
        return;
    }
    if (count > search->block_capacity) {
        search->block_capacity = count;
        search->block = memory_realloc(search->block, count * sizeof(*search->block));
    }
    if (search->probe != NULL && count != 0) {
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
        if (!is_first && !may_go_on(search)) {
            return false;
        }
        match_block(search);
        if (!consider_block(search, false)) {
            return false;
        }
    }
    return true;
}

static bool scan(struct search *search) {
    const bool is_knn = search_request_is_knn(search->request);
    if ((!is_knn || search->request->capacity != 0) && !walk_stores(search, scan_store)) {
        return false;
    }
    search->output.total = is_knn ? search->output.hits.count : search->output.total;
    search->phase = PHASE_SORT;
    return true;
}

/* Makes hits of the ranks in ASK_FETCH whose keys this node has. */
static bool find(struct search *search) {
    struct row_source sources[KEYSPACE_STORES_MAX];
    if (!settle_all(search, sources)) {
        return false;
    }
    const struct span question = search->call->args[search->call->args_count - 1];
    struct span rest =
        span_of(question.bytes + question.length - search->named_bytes, search->named_bytes);
    while (rest.length != 0) {
        struct rank rank;
        if (!hit_read(&rest, &rank, &(struct property){})) {
            reply_error(search->call->reply, INVALID_QUESTION);
            search->phase = PHASE_END;
            return false;
        }
        search->named_bytes = rest.length;
        const bool may_read = !is_hidden(search, rank.key);
        for (uint32_t i = 0, row; may_read && i < keyspace_of(search)->store_count; i++) {
            search->host->work_left -= FIND_WORK;
            if (search_index_find_row(sources[i].index, rank.key, &row) &&
                hits_would_take(&search->output.hits, &rank)) {
                add_hit(search, &rank, i)->row = ROW_UNKNOWN;
                break;
            }
        }
        if (!may_go_on(search)) {
            return false;
        }
    }
    search->phase = PHASE_SORT;
    return true;
}

/* Whether the search loads hits after its scan, rather than leave that to the entry node. */
static bool loads_after_scan(const struct search *search) {
    const struct search_request *request = search->request;
    const struct page_window *window = &search->output.window;
    if (search->asked == ASK_SCAN) {
        return window->margin == 0 && request->offset <= request->limit + OFFERED_OFFSET_MAX;
    }
    return search->asked != ASK_RESCAN && !page_window_is_last(window);
}

static bool sort(struct search *search) {
    if (!hits_sort(&search->output.hits, search->request->order, &search->host->work_left)) {
        return false;
    }
    search->load_at = search_output_first(&search->output);
    const bool has_page = search->load_at < search_output_end(&search->output);
    search->phase = has_page && loads_after_scan(search) ? PHASE_LOAD : PHASE_WRITE;
    return true;
}

/* ---- loading ---- */

enum verdict { HIT_STAYS, HIT_AWAITED, HIT_GONE, HIT_MOVED };

/* Ranks the reader's row again, because its document has been written since it became the hit. */
static enum verdict rank_again(struct search *search, struct hit *hit) {
    const struct search_request *request = search->request;
    struct rank rank = {.key = hit->rank.key};
    matcher_attach(search->matcher, search->reader.source.index);
    if (!matcher_accepts(search->matcher, search->reader.row) || !rank_row(search, &rank)) {
        return search->reader.status == ROW_AWAITED ? HIT_AWAITED : HIT_GONE;
    }
    if (rank_compare(request->selection, &rank, &hit->rank) != 0 ||
        rank_compare(request->order, &rank, &hit->rank) != 0) {
        return HIT_MOVED;
    }
    hit->rank.score = rank.score;
    hit->rank.distance = rank.distance;
    return HIT_STAYS;
}

/* Loads a hit from the reader's index, if the hit still holds its place. */
static enum verdict load_hit(struct search *search, struct hit *hit) {
    struct row_reader *reader = &search->reader;
    const struct search_index *index = reader->source.index;
    uint32_t row = hit->row;
    search->host->work_left -= HIT_WORK;
    if ((search->has_paused || row == ROW_UNKNOWN) &&
        (!search_index_find_row(index, hit->rank.key, &row) || is_hidden(search, hit->rank.key))) {
        return HIT_GONE;
    }
    row_reader_begin(reader, row);
    enum verdict verdict = row == hit->row && search_row_version(index, row) == hit->version
                               ? HIT_STAYS
                               : rank_again(search, hit);
    if (verdict == HIT_STAYS) {
        const struct span content = row_reader_content(reader, &hit->rank);
        if (reader->status == ROW_READ) {
            charge_copy(search, content.length);
            hits_load(&search->output.hits, hit, content);
        } else {
            verdict = reader->status == ROW_AWAITED ? HIT_AWAITED : HIT_GONE;
        }
    }
    row_reader_end(reader);
    return verdict;
}

/* Whether a hit can be left out without another match taking its place. */
static bool may_drop(const struct search *search) {
    const struct hits *hits = &search->output.hits;
    return hits->count < hits->capacity && search_output_end(&search->output) == hits->count;
}

static void scan_again(struct search *search) {
    search_output_widen(&search->output);
    search->phase = PHASE_SCAN;
}

/* Loads the sorted hit at an index. */
static void load_at(struct search *search, size_t i) {
    struct hit **items = search->output.hits.items;
    const enum verdict verdict = load_hit(search, items[i]);
    if (search->reader.status == ROW_TOO_LARGE) {
        return; /* check_memory() ends the search. */
    }
    if (verdict == HIT_AWAITED) {
        search->awaited_count++;
    } else if (verdict != HIT_STAYS && search->asked == ASK_FETCH) {
        items[i]->is_loaded = items[i]->is_dropped = true; /* The entry node will miss it. */
    } else if (verdict == HIT_GONE && may_drop(search)) {
        items[i]->is_loaded = items[i]->is_dropped = true;
        search->output.total--;
    } else if (verdict != HIT_STAYS) {
        scan_again(search);
    }
}

static bool load(struct search *search) {
    struct row_source sources[KEYSPACE_STORES_MAX];
    if (!settle_all(search, sources)) {
        return false;
    }
    const size_t end = search_output_end(&search->output);
    for (size_t i = search->load_at; i < end && may_load(search); i++) {
        const struct hit *hit = search->output.hits.items[i];
        if (!hit->is_loaded) {
            search->reader.source = sources[hit->store];
            load_at(search, i);
        }
        if (search->phase != PHASE_LOAD) {
            return search->awaited_count == 0;
        }
        search->load_at += hit->is_loaded && i == search->load_at ? 1 : 0;
        if (!may_go_on(search)) {
            break;
        }
    }
    if ((search->load_at != end && may_load(search)) || search->phase != PHASE_LOAD) {
        return false;
    }
    search->phase = PHASE_WRITE;
    return true;
}

/* ---- the reply ---- */

static bool write_output(struct search *search) {
    const bool is_done = search_output_write(&search->output, search->call->reply->protocol,
                                             &search->host->work_left);
    if (!check_memory(search) || !is_done) {
        return false;
    }
    search->phase = PHASE_REPLY;
    return true;
}

static bool send_reply(struct search *search) {
    if (!has_all_stores(search)) {
        return false;
    }
    search_output_reply(&search->output, search->call->reply);
    search->phase = PHASE_END;
    return true;
}

/* ---- runs ---- */

/* Continues the search until it ends, or the run has to end. */
static void run_phases(struct search *search) {
    /* Each returns false if the run has to end. */
    static bool (*const phases[PHASE_END])(struct search * search) = {
        [PHASE_COUNT] = count,      [PHASE_FIND] = find, [PHASE_SCAN] = scan,
        [PHASE_SORT] = sort,        [PHASE_LOAD] = load, [PHASE_WRITE] = write_output,
        [PHASE_REPLY] = send_reply,
    };
    while (!search->is_stale && search->phase != PHASE_END && phases[search->phase](search)) {
    }
}

/* Runs a search that may not pause until it ends, or until its TIMEOUT. The time begins once its
 * indexes are up to date, and nothing can change them afterward. */
static void run_timed(struct search *search) {
    struct search_host *host = search->host;
    struct row_source sources[KEYSPACE_STORES_MAX];
    if (!settle_all(search, sources)) {
        return;
    }
    const int64_t began_us = host->clock_us();
    do {
        host->work_left = TIMED_WORK;
        run_phases(search);
    } while (search->phase != PHASE_END &&
             !search_has_timed_out(host->timeout_ms, host->clock_us() - began_us));
    if (search->phase != PHASE_END) {
        reply_error(search->call->reply, SEARCH_TIMEOUT_ERROR);
        search->phase = PHASE_END;
    }
}

void search_resume(struct call *call) {
    struct search_host *host = call->environment->search_host;
    struct search *search = host->state;
    search->call = call;
    search->host = host;
    host->timeout_ms = search->request->timeout_ms;
    search->is_stale =
        search->has_paused &&
        search->checks_keys != search_host_confines(host, search->request->definition);
    search->awaited_count = 0;
    if (!host->may_pause && host->timeout_ms != 0 && host->clock_us != nullptr) {
        run_timed(search);
    } else {
        run_phases(search);
    }
    if (search->is_stale) {
        search_free(search);
        search_host_pause(host, NULL, NULL);
    } else if (search->phase != PHASE_END) {
        const bool needs_all = search->phase == PHASE_FIND || search->phase == PHASE_LOAD ||
                               search->phase == PHASE_REPLY;
        search->has_paused = true;
        search_host_pause(host, search, search_free);
        host->next_stores = needs_all ? 0 : UINT64_C(1) << search->store;
        host->state_bytes = state_bytes(search);
        host->reply_bytes = search_output_reply_bytes(&search->output);
    }
}

/* Estimates the memory of the parsed request. It keeps most bytes of the arguments once. */
static size_t request_bytes(const struct search_request *request,
                            const struct search_arguments *arguments) {
    size_t bytes = sizeof(*request) + request->query->nodes_count * sizeof(struct query_node) +
                   request->selectors_count * sizeof(struct value_selector);
    for (uint32_t i = 0; i < arguments->args_count; i++) {
        bytes += arguments->args[i].length;
    }
    return bytes;
}

static struct search *search_new(struct call *call, struct search_request *request, bool may_page) {
    const uint32_t store_count = call->environment->keyspace->store_count;
    const struct vector_clause *clause = &request->query->vector;
    struct search *search = memory_alloc(sizeof(*search) + store_count * sizeof(uint64_t));
    *search = (struct search){
        .request = request,
        .matcher = matcher_new(request->query, request->definition),
        .reader = {.request = request, .began_ms = call->now_ms},
        .phase = PHASE_SCAN,
        .checked_bytes = REPLY_UNCHECKED_BYTES,
        .checks_keys = search_host_confines(call->environment->search_host, request->definition),
        .call = call,
    };
    search->fixed_bytes = memory_block_bytes(search);
    search_output_init(&search->output, request, may_page);
    search->page = search->output.is_paged ? aggregate_page_new(request) : nullptr;
    search->output.may_seal = call->environment->search_host->may_pause;
    if (clause->kind != VECTOR_CLAUSE_NONE) {
        search->probe = vector_probe_new(&request->definition->fields[clause->field].vector,
                                         clause->vector, clause->kind == VECTOR_CLAUSE_KNN);
        search->fixed_bytes += memory_block_bytes(search->probe);
    }
    if (request->needs_scores && matcher_counts_length(search->matcher) != 0) {
        search->counts =
            memory_alloc_zeroed(matcher_counts_length(search->matcher) * sizeof(uint64_t));
        search->fixed_bytes += memory_block_bytes(search->counts);
        search->phase = PHASE_COUNT;
    }
    for (uint32_t i = 0; i < store_count; i++) {
        search->serials[i] = search_index_serial(find_index(search, i));
    }
    return search;
}

/* Returns false if an entry node's question does not suit the request. */
static bool take_question(struct search *search, const struct search_question *question) {
    struct search_output *output = &search->output;
    output->is_part = true;
    output->sends_spare_hits = question->kind == ASK_SCAN || question->kind == ASK_RESCAN;
    search->asked = question->kind;
    if (question->counts.length != 0) {
        search->phase = PHASE_SCAN;
        if (search->counts == NULL ||
            !search_part_add_counts(question->counts, search->counts,
                                    matcher_counts_length(search->matcher))) {
            return false;
        }
    }
    if (question->kind == ASK_WHOLE || question->kind == ASK_SCAN) {
        return question->rest.length == 0;
    }
    if (search->phase != PHASE_SCAN || search_output_streams(output)) {
        return false;
    }
    if (question->kind == ASK_FETCH) {
        search->named_bytes = question->rest.length;
        search->phase = PHASE_FIND;
    } else if (!page_window_read(&output->window, question->rest)) {
        return false;
    }
    search_output_restart(output);
    return true;
}

void search_begin(struct call *call, enum search_kind kind, struct index_definition *definition) {
    struct search_host *host = call->environment->search_host;
    const bool is_part = call->args_count > 4 && search_is_part(call->args, call->args_count);
    const struct search_arguments arguments = {
        .kind = kind,
        .args = call->args,
        .args_count = call->args_count - (is_part ? 2 : 0),
        .default_dialect =
            is_part ? 0 : (unsigned)call->environment->options->search_default_dialect,
        .is_for_old_node = is_part && host->has_old_nodes};
    struct buffer error = BUFFER_EMPTY;
    struct search_request *request = search_request_parse(&arguments, definition, &error);
    if (request == NULL) {
        reply_error_format(call->reply, "%.*s", (int)error.length, error.bytes);
        buffer_free(&error);
        return;
    }
    struct search_question question = {};
    const bool is_valid =
        !is_part || search_question_read(call->args[call->args_count - 1], &question);
    struct search *search = search_new(call, request, !is_part || question.kind != ASK_WHOLE);
    search->fixed_bytes += request_bytes(request, &arguments);
    host->state = search;
    host->release = search_free;
    if (!is_valid || (is_part && !take_question(search, &question))) {
        reply_error(call->reply, INVALID_QUESTION);
        return;
    }
    search_resume(call);
}
