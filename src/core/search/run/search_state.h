/* Search state: what the files of search.h share. search_scan.c has the phases count and scan,
 * search_load.c has find, sort and load, and search.c runs them. */
#ifndef TARN_SEARCH_SEARCH_STATE_H
#define TARN_SEARCH_SEARCH_STATE_H

#include "core/search/run/aggregate_page.h"
#include "core/search/run/row_reader.h"
#include "core/search/run/search.h"
#include "core/search/run/search_merge.h"
#include "core/search/run/search_output.h"
#include "core/search/run/search_question.h"

/* A shard answers ASK_SCAN with contents up to this size, plus an amount for each hit that is
 * comparable to the cost of its rank. Thus most first pages need no further round. */
constexpr size_t OFFERED_BYTES = (size_t)256 * 1024;
constexpr size_t OFFERED_BYTES_PER_HIT = 256;

/* Estimates, in the units of core/search/index/search_index.h. */
constexpr int64_t PERMISSION_WORK = 6;
constexpr int64_t HIT_WORK = 30;

#define SEARCH_INVALID_QUESTION "ERR The argument of " SEARCH_PART_WORD " is invalid"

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
    struct vector_probe *probe; /* nullptr without a vector clause */
    struct row_reader reader;
    struct search_output output;
    struct aggregate_page *page; /* nullptr unless the output is paged */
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

/* ---- stores ---- */

static inline const struct keyspace *search_keyspace(const struct search *search) {
    return search->call->environment->keyspace;
}

bool search_has_all_stores(const struct search *search);
/* Returns the search's index in a store, or nullptr. */
struct search_index *search_index_in(const struct search *search, uint32_t store);
/* Settles the index of a store, and describes it in `source`. Returns false if this run cannot use
 * the index. */
[[nodiscard]] bool search_settle(struct search *search, uint32_t store, struct row_source *source);
/* The same for all stores, with one source for each. */
[[nodiscard]] bool search_settle_all(struct search *search, struct row_source *sources);

/* Whether the user may not read a key. The context is the search. */
static inline bool search_hides(void *context, struct span key) {
    struct search *search = context;
    if (!search->checks_keys) {
        return false;
    }
    search->host->work_left -= PERMISSION_WORK;
    return !search_host_may_read(search->host, key);
}

/* ---- memory and work ---- */

/* Returns the memory that depends on the results. */
size_t search_result_bytes(const struct search *search);
/* Ends the search with an error, and returns false, if it has outgrown the memory that a reply may
 * have. */
[[nodiscard]] bool search_check_memory(struct search *search);

/* Accounts for bytes that the search keeps. */
static inline void search_charge_copy(struct search *search, size_t bytes) {
    search->has_grown = true;
    search->host->work_left -= (int64_t)(bytes / SEARCH_COPIED_BYTES_PER_WORK);
}

/* Whether this run may take up another row or hit. */
static inline bool search_may_go_on(struct search *search) {
    const bool needs_check = search->has_grown || search->reader.status == ROW_TOO_LARGE;
    return (!needs_check || search_check_memory(search)) && search->host->work_left > 0 &&
           search->awaited_count < SEARCH_AWAITED_VALUES_MAX;
}

/* Whether the search may keep another content. */
static inline bool search_may_load(const struct search *search) {
    const struct hits *hits = &search->output.hits;
    return search->asked != ASK_SCAN ||
           hits->content_bytes < OFFERED_BYTES + hits->count * OFFERED_BYTES_PER_HIT;
}

static inline struct hit *search_add_hit(struct search *search, const struct rank *rank,
                                         uint32_t store) {
    search->host->work_left -= HIT_WORK;
    search_charge_copy(search, rank->key.length + rank->value.text.length);
    struct hit *hit = hits_add(&search->output.hits, rank);
    hit->store = (uint8_t)store;
    return hit;
}

/* Computes the rank of the reader's row, which passes the filter. `rank` has its key. Returns false
 * if the row is no match after all, or cannot be read. */
[[nodiscard]] bool search_rank_row(struct search *search, struct rank *rank);

/* ---- phases: each returns false if the run has to end ---- */

[[nodiscard]] bool search_count(struct search *search);
[[nodiscard]] bool search_scan(struct search *search);
/* Makes hits of the ranks in ASK_FETCH whose keys this node has. */
[[nodiscard]] bool search_find(struct search *search);
[[nodiscard]] bool search_sort(struct search *search);
[[nodiscard]] bool search_load(struct search *search);

#endif
