#include "node/worker/running/searching.h"

#include "base/headroom.h"
#include "core/search/syntax/syntax_error.h"
#include "node/worker/access/permission.h"
#include "node/worker/cold/cold_reads.h"
#include "node/worker/cold/fetching.h"
#include "node/worker/state/deadlines.h"
#include "node/worker/state/shortage.h"
#include "node/worker/store/locks.h"

/* The delay of a search whose index waits for the disk or for memory. */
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

/* ---- memory for indexes ---- */

/* A replica that ignores maxmemory fills its indexes as it stores its keys: without that limit. */
static enum index_memory index_memory_of(struct worker *worker) {
    struct node *node = worker->node;
    const int64_t slack_bytes = node->store_options->maxmemory / SEARCHING_SLACK_PART;
    if (node->store_options->maxmemory == 0 || !shortage_exceeds(worker, slack_bytes) ||
        shortage_forbids_eviction(worker) || shortage_is_tolerated(node)) {
        return INDEX_MEMORY_AVAILABLE;
    }
    node_refresh_memory(node);
    if (!shortage_exceeds(worker, slack_bytes)) {
        return INDEX_MEMORY_AVAILABLE;
    }
    return shortage_means_of(worker) == REMOVAL_IMPOSSIBLE ? INDEX_MEMORY_LACKING
                                                           : INDEX_MEMORY_AWAITED;
}

void searching_limit_filling(struct worker *worker) {
    const enum index_memory memory = index_memory_of(worker);
    for (uint64_t left = worker->locks.usable; left != 0; left &= left - 1) {
        search_indexes_set_memory(worker->node->keyspace->stores[locks_first(left)], memory);
    }
}

void searching_refuse(const struct searching *searching, struct span index_name) {
    reply_error_format(&searching->connection->reply,
                       "OOM The search index '%.*s' is incomplete, because it does not fit in "
                       "memory. " SEARCH_MEMORY_REMEDIES,
                       SYNTAX_SHOWN(index_name));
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
    searching_limit_filling(worker);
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
