#include "node/worker/running/searching.h"

#include "base/headroom.h"
#include "base/io/clock.h"
#include "core/access/permit.h"
#include "core/search/run/search_host.h"
#include "core/search/run/search_merge.h"
#include "core/search/run/search_output.h"
#include "core/search/syntax/syntax_error.h"
#include "node/worker/access/permission.h"
#include "node/worker/admission/search_reach.h"
#include "node/worker/cold/cold_reads.h"
#include "node/worker/cold/fetching.h"
#include "node/worker/connection/gate.h"
#include "node/worker/connection/work_budget.h"
#include "node/worker/state/deadlines.h"
#include "node/worker/state/shortage.h"
#include "node/worker/store/locks.h"
#include "node/worker/store/notes.h"

/* The delay of a search whose index waits for the disk or for memory. */
#define INDEX_RETRY_MS 1

/* The state of one run. */
struct searching {
    struct search_host host;
    struct worker *worker;
    struct connection *connection;
    struct command_attempt attempt; /* for a restricted user */
    struct cold_batch *batch;       /* the values that the next run needs, or NULL */
    int64_t began_us;               /* monotonic */
};

/* The state between runs: two fields of the host. */
struct long_search {
    void *state;
    void (*release)(void *state);
};

/* ---- the host's functions ---- */

static bool may_read_key(const struct search_host *host, struct span key) {
    const struct searching *searching = (const struct searching *)host;
    return permit_found_key(searching->connection->user, &searching->attempt, key);
}

/* These two replace the user's functions on a node that stores keys of other shards. */
static bool may_read_own_key(const struct search_host *host, struct span key) {
    const struct searching *searching = (const struct searching *)host;
    const struct connection *connection = searching->connection;
    return search_reach_shows(searching->worker->node->cluster, connection, key) &&
           ((connection->flags & CONNECTION_RESTRICTED) == 0 || may_read_key(host, key));
}

static bool covers_no_prefix(const struct search_host *, struct span, enum key_right) {
    return false;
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

/* ---- runs ---- */

struct search_preview searching_preview(const struct node *node,
                                        const struct queued_command *request) {
    return search_request_preview(request->command->full_name, request->args, request->args_count,
                                  node->store_options);
}

size_t searching_query_bytes(const struct queued_command *request) {
    constexpr size_t bytes_per_character = 40; /* for a list of short tags */
    const bool has_query =
        (request->command->command->rules & RULE_SEARCHES) != 0 && request->args_count > 2;
    const size_t bytes = has_query ? request->args[2].length * bytes_per_character : 0;
    return bytes < WORK_BUDGET_FREE_BYTES ? 0 : bytes;
}

/* Prepares a host without limits on its work. */
static void begin_run(struct searching *searching, const struct long_call *run) {
    *searching = (struct searching){
        .host = search_host_unlimited(), .worker = run->worker, .connection = run->connection};
    searching->host.clock_us = clock_monotonic_us;
    searching->host.has_old_nodes =
        atomic_load(&run->worker->node->features.agreed) < FEATURES_SEARCH;
    if ((run->connection->flags & CONNECTION_RESTRICTED) != 0) {
        searching->attempt = permission_attempt(run->connection, run->request);
        searching->host.may_read_key = may_read_key;
        searching->host.may_use_prefix = may_use_prefix;
    }
    if (search_reach_omits_keys(run->worker->node->cluster, run->connection, run->request)) {
        searching->host.may_read_key = may_read_own_key;
        searching->host.may_use_prefix = covers_no_prefix;
    }
}

/* Runs the command once. Returns whether it has ended, and has then freed the host's state. */
static bool run_hosted(struct searching *searching, const struct long_call *run) {
    struct search_host *host = &searching->host;
    struct executor *executor = &run->worker->executor;
    searching_limit_filling(run->worker);
    executor->environment.search_host = host;
    executor_run(executor, run->call);
    executor->environment.search_host = nullptr;
    run->connection->flags |= CONNECTION_FOLLOWS;
    if (host->lacks_memory) {
        reply_error_format(run->call->reply,
                           "OOM The search index '%.*s' is incomplete, because it does not fit in "
                           "memory. " SEARCH_MEMORY_REMEDIES,
                           SYNTAX_SHOWN(run->call->args[1]));
    } else if (host->is_unfinished) {
        return false;
    }
    cold_batch_free(searching->batch);
    if (host->state != nullptr) {
        host->release(host->state);
    }
    return true;
}

void searching_run_at_once(const struct long_call *run) {
    struct searching searching;
    begin_run(&searching, run);
    const bool has_ended = run_hosted(&searching, run);
    ASSERT(has_ended);
}

/* Makes a long query reserve the memory that its first run takes, and starts its TIMEOUT. */
static void prepare(const struct long_call *run) {
    struct long_command *command = run->command;
    command->expected_bytes = searching_query_bytes(run->request);
    if (command->expected_bytes != 0) {
        struct queued_command request = *run->request;
        request.args_count -= search_is_part(request.args, request.args_count) ? 2 : 0;
        command->timeout = (struct long_timeout){
            .limit_ms = searching_preview(run->worker->node, &request).timeout_ms,
            .since_us = clock_monotonic_us()};
    }
}

/* Keeps the state after an unfinished run, and arranges the next one. */
static enum long_step pause_search(const struct searching *searching, const struct long_call *run) {
    const struct search_host *host = &searching->host;
    struct long_command *command = run->command;
    struct long_search *search =
        command->state != nullptr ? command->state : memory_alloc(sizeof(*search));
    *search = (struct long_search){.state = host->state, .release = host->release};
    command->timeout = (struct long_timeout){
        .limit_ms = host->timeout_ms,
        .before_us = long_timeout_used_us(&command->timeout, searching->began_us),
        .since_us = host->is_settling ? 0 : searching->began_us,
    };
    command->state = search;
    command->size_bytes = host->state_bytes;
    command->reply_bytes = host->reply_bytes;
    command->next_stores = host->next_stores;
    if (notes_may_be_due(run->worker)) { /* FT.DROPINDEX DD is noted with its first step. */
        notes_end_command(run->worker, run->connection, run->request, 0);
    }
    if (searching->batch != nullptr) {
        fetching_read(run->worker, run->connection, searching->batch);
        return LONG_AWAITS_VALUES;
    }
    if (host->awaits_index) {
        deadlines_add(run->worker, deadline_us_in(INDEX_RETRY_MS));
        return LONG_AWAITS_INDEX;
    }
    return LONG_PAUSED;
}

static enum long_step run_search(const struct long_call *run) {
    const struct long_search *earlier = run->command->state;
    struct searching searching;
    struct search_host *host = &searching.host;
    begin_run(&searching, run);
    searching.began_us = clock_monotonic_us();
    host->may_pause = true;
    /* While the budget is tight, a run must not produce a large reply without being admitted. */
    host->work_left =
        work_budget_is_tight(run->worker->node) && !run->command->share.has_large_reply
            ? WORK_BUDGET_FREE_BYTES / SEARCH_COPIED_BYTES_PER_WORK
            : SEARCHING_STEP_WORK;
    host->fetch_value = fetch_value;
    if (earlier != nullptr) {
        host->state = earlier->state;
        host->release = earlier->release;
    }
    const bool has_begun = host->state != nullptr;
    const bool has_ended = run_hosted(&searching, run);
    if (has_begun && run->call->changes > 0 && gate_is_write(run->call)) {
        notes_add_step(run->worker, run->connection, run->request, run->call->changes);
    }
    if (!has_ended) {
        return pause_search(&searching, run);
    }
    memory_free(run->command->state);
    return LONG_DONE;
}

static void drop(void *state) {
    struct long_search *search = state;
    if (search->state != nullptr) {
        search->release(search->state);
    }
    memory_free(search);
}

const struct long_kind searching_kind = {
    .run = run_search, .drop = drop, .prepare = prepare, .turn = WORK_TURN_RUN};
