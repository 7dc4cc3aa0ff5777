/* The phases find, sort and load of search.h. */
#include "core/search/run/search_state.h"

/* The row of a hit whose rank an earlier question has found. */
constexpr uint32_t ROW_UNKNOWN = UINT32_MAX;
/* A shard answers ASK_SCAN without contents if the offset exceeds the page's size by more. */
constexpr size_t OFFERED_OFFSET_MAX = 50;
/* An estimate, in the units of core/search/index/search_index.h. */
constexpr int64_t FIND_WORK = 10;

bool search_find(struct search *search) {
    struct row_source sources[KEYSPACE_STORES_MAX];
    if (!search_settle_all(search, sources)) {
        return false;
    }
    const struct span question = search->call->args[search->call->args_count - 1];
    struct span rest =
        span_of(question.bytes + question.length - search->named_bytes, search->named_bytes);
    while (rest.length != 0) {
        struct rank rank;
        if (!hit_read(&rest, &rank, &(struct property){})) {
            reply_error(search->call->reply, SEARCH_INVALID_QUESTION);
            search->phase = PHASE_END;
            return false;
        }
        search->named_bytes = rest.length;
        const bool may_read = !search_hides(search, rank.key);
        for (uint32_t i = 0, row; may_read && i < search_keyspace(search)->store_count; i++) {
            search->host->work_left -= FIND_WORK;
            if (search_index_find_row(sources[i].index, rank.key, &row) &&
                hits_would_take(&search->output.hits, &rank)) {
                search_add_hit(search, &rank, i)->row = ROW_UNKNOWN;
                break;
            }
        }
        if (!search_may_go_on(search)) {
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

bool search_sort(struct search *search) {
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
    if (!matcher_accepts(search->matcher, search->reader.row) || !search_rank_row(search, &rank)) {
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
        (!search_index_find_row(index, hit->rank.key, &row) ||
         search_hides(search, hit->rank.key))) {
        return HIT_GONE;
    }
    row_reader_begin(reader, row);
    enum verdict verdict = row == hit->row && search_row_version(index, row) == hit->version
                               ? HIT_STAYS
                               : rank_again(search, hit);
    if (verdict == HIT_STAYS) {
        const struct span content = row_reader_content(reader, &hit->rank);
        if (reader->status == ROW_READ) {
            search_charge_copy(search, content.length);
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
        return; /* search_check_memory() ends the search. */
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

bool search_load(struct search *search) {
    struct row_source sources[KEYSPACE_STORES_MAX];
    if (!search_settle_all(search, sources)) {
        return false;
    }
    const size_t end = search_output_end(&search->output);
    for (size_t i = search->load_at; i < end && search_may_load(search); i++) {
        const struct hit *hit = search->output.hits.items[i];
        if (!hit->is_loaded) {
            search->reader.source = sources[hit->store];
            load_at(search, i);
        }
        if (search->phase != PHASE_LOAD) {
            return search->awaited_count == 0;
        }
        search->load_at += hit->is_loaded && i == search->load_at ? 1 : 0;
        if (!search_may_go_on(search)) {
            break;
        }
    }
    if ((search->load_at != end && search_may_load(search)) || search->phase != PHASE_LOAD) {
        return false;
    }
    search->phase = PHASE_WRITE;
    return true;
}
