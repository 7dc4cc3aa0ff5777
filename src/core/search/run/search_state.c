#include "core/search/run/search_state.h"

#include "base/headroom.h"

size_t search_result_bytes(const struct search *search) {
    return search_output_bytes(&search->output) + search->reader.content.capacity +
           search->reader.text.capacity + search->reader.sort_text.capacity;
}

bool search_check_memory(struct search *search) {
    const size_t bytes = search_result_bytes(search);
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

/* Whether the run has a store. */
static bool has_store(const struct search *search, uint32_t store) {
    const uint64_t *usable = search->call->environment->usable_stores;
    return usable == nullptr || (*usable >> store & 1) != 0;
}

bool search_has_all_stores(const struct search *search) {
    for (uint32_t i = 0; i < search_keyspace(search)->store_count; i++) {
        if (!has_store(search, i)) {
            return false;
        }
    }
    return true;
}

struct search_index *search_index_in(const struct search *search, uint32_t store) {
    return search_index_find(search_keyspace(search)->stores[store], search->call->database,
                             search->request->definition->name);
}

bool search_settle(struct search *search, uint32_t store, struct row_source *source) {
    if (!has_store(search, store)) {
        return false;
    }
    struct search_index *index = search_index_in(search, store);
    search->is_stale = index == nullptr || search_index_serial(index) != search->serials[store];
    *source = (struct row_source){
        .call = search->call, .store = search_keyspace(search)->stores[store], .index = index};
    return !search->is_stale && search_host_settle(search->host, index, search->reader.began_ms);
}

bool search_settle_all(struct search *search, struct row_source *sources) {
    for (uint32_t i = 0; i < search_keyspace(search)->store_count; i++) {
        if (!search_settle(search, i, &sources[i])) {
            return false;
        }
    }
    return true;
}
