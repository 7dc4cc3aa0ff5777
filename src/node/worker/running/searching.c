#include "node/worker/running/searching.h"

#include "base/headroom.h"
#include "node/worker/access/permission.h"
#include "node/worker/cold/cold_reads.h"
#include "node/worker/cold/fetching.h"
#include "node/worker/state/deadlines.h"

/* The delay of a search whose index is reading values from disk. */
#define INDEX_RETRY_MS 1

/* ---- the host's functions ---- */

static bool may_read_key(const struct search_host *host, struct span key) {
    const struct searching *searching = (const struct searching *)host;
    return permit_found_key(searching->connection->user, &searching->attempt, key);
}

static bool may_use_prefix(const struct search_host *host, struct span prefix,
                           enum key_right right) {
    const struct searching *searching = (const struct searching *)host;
    return permit_found_prefix(searching->connection->user, &searching->attempt, prefix,
                               right == KEY_RIGHT_READ ? PATTERN_READ : PATTERN_WRITE);
}

/* Adds a value to the next batch, unless it has been fetched. The command itself reads a value that
 * does not fit twice in memory. */
static bool fetch_value(struct search_host *host, const struct store *store,
                        const struct entry *entry, struct span *value) {
    struct searching *searching = (struct searching *)host;
    const struct cold_record record = cold_record_of(store, entry);
    const char *fetched = fetching_find(searching->worker, &record);
    if (fetched != NULL) {
        *value = span_of(fetched, record.length);
        return true;
    }
    if (!headroom_has_pages(2 * (size_t)record.length)) {
        return true;
    }
    if (searching->batch == NULL) {
        searching->batch = cold_batch_new();
    }
    if (cold_batch_bytes(searching->batch) < SEARCHING_FETCH_BYTES) {
        cold_batch_add(searching->batch, &record);
    }
    return false;
}

/* ---- runs ---- */

void searching_begin(struct searching *searching, struct worker *worker,
                     struct connection *connection, const struct queued_command *command,
                     bool may_pause) {
    *searching = (struct searching){
        .host = search_host_unlimited(), .worker = worker, .connection = connection};
    struct search_host *host = &searching->host;
    if ((connection->flags & CONNECTION_RESTRICTED) != 0) {
        searching->attempt = permission_attempt(connection, command);
        host->may_read_key = may_read_key;
        host->may_use_prefix = may_use_prefix;
    }
    if (may_pause) {
        const struct long_search *earlier = connection->requests->search;
        host->may_pause = true;
        host->work_left = SEARCHING_STEP_WORK;
        host->fetch_value = fetch_value;
        host->state = earlier == NULL ? NULL : earlier->state;
        host->release = earlier == NULL ? NULL : earlier->release;
    }
    worker->executor.environment.search_host = host;
}

bool searching_pause(struct searching *searching, int64_t duration_us) {
    const struct search_host *host = &searching->host;
    struct worker *worker = searching->worker;
    struct request_list *list = searching->connection->requests;
    worker->executor.environment.search_host = NULL;
    if (list->search == NULL) {
        list->search = memory_alloc_zeroed(sizeof(*list->search));
    }
    *list->search = (struct long_search){
        .state = host->state,
        .release = host->release,
        .next_stores = host->next_stores,
        .state_bytes = host->state_bytes,
        .ran_us = list->search->ran_us + duration_us,
    };
    list->items[list->next].tries = 0; /* The request has made progress, so it needs no stop. */
    if (searching->batch != NULL) {
        fetching_read(worker, searching->connection, searching->batch);
    } else if (host->awaits_index) {
        deadlines_add(worker, deadline_us_in(INDEX_RETRY_MS));
    }
    return searching->batch != NULL;
}

int64_t searching_end(struct searching *searching) {
    const struct search_host *host = &searching->host;
    searching->worker->executor.environment.search_host = NULL;
    cold_batch_free(searching->batch);
    if (host->state != NULL) {
        host->release(host->state);
    }
    struct request_list *list = searching->connection->requests;
    if (!host->may_pause || list->search == NULL) {
        return 0;
    }
    const int64_t ran_us = list->search->ran_us;
    list->search->state = NULL;
    long_search_drop(&list->search);
    return ran_us;
}
