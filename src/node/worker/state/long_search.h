/* Long search: what a command with RULE_SEARCHES keeps between its runs (running/searching.h). It
 * belongs to the next request of its list. Whatever ends that request without a last run must call
 * long_search_drop(): a refusal, forwarding, or a closed socket.
 *
 * Thread: the worker that has the connection.
 */
#ifndef TARN_WORKER_LONG_SEARCH_H
#define TARN_WORKER_LONG_SEARCH_H

#include "base/memory.h"

struct long_search {
    /* These are fields of core/search/run/search_host.h. */
    void *state;
    void (*release)(void *state);
    uint64_t next_stores;
    size_t state_bytes;

    int64_t ran_us; /* the duration of the runs so far */
};

/* Frees what `place` points to, which may be NULL, and clears it. */
static inline void long_search_drop(struct long_search **place) {
    struct long_search *search = *place;
    if (search == NULL) {
        return;
    }
    *place = NULL;
    if (search->state != NULL) {
        search->release(search->state);
    }
    memory_free(search);
}

#endif
