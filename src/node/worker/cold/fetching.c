#include "node/worker/cold/fetching.h"

#include "base/headroom.h"
#include "core/commands/value_needs.h"
#include "core/store/cold/cold_space.h"
#include "node/worker/cold/cold_reads.h"
#include "node/worker/connection/connection_control.h"
#include "node/worker/connection/connection_output.h"
#include "node/worker/connection/gate.h"
#include "node/worker/connection/waits.h"
#include "node/worker/request/databases.h"
#include "node/worker/slots/removal.h"
#include "node/worker/state/cluster.h"
#include "node/worker/state/connection_state.h"
#include "node/worker/store/locks.h"

/* The cold values of one list of requests. */
struct fetch {
    struct list link;              /* in fetching.queued or fetching.reading */
    struct connection *connection; /* NULL: the connection was freed during the read */
    struct cold_batch *batch;      /* for the requests before `end` */
    struct cold_batch *supplement; /* values that these requests have lacked later; or NULL */
    uint32_t end;
    uint32_t held_index; /* of the request that has waited last */
};

struct fetching {
    struct list arrivals; /* connections that this tick has parked */
    struct list parked;   /* connections that earlier ticks have parked */
    struct list queued;   /* fetches that wait for FETCHING_WORKER_BYTES */
    struct list reading;
    size_t reading_bytes;
};

/* ---- fetched values ---- */

/* The record's value, or NULL. `fetch` may be NULL. */
static const char *fetch_find(const struct fetch *fetch, const struct cold_record *record) {
    const char *value = fetch == NULL ? NULL : cold_batch_find(fetch->batch, record);
    return value == NULL && fetch != NULL && fetch->supplement != NULL
               ? cold_batch_find(fetch->supplement, record)
               : value;
}

/* The batch that the connection waits for, or has waited for last. */
static struct cold_batch *fetch_last_batch(const struct fetch *fetch) {
    return fetch->supplement != NULL ? fetch->supplement : fetch->batch;
}

/* Frees the fetch with its batches. */
static void fetch_free(struct fetch *fetch) {
    cold_batch_free(fetch->batch);
    cold_batch_free(fetch->supplement);
    memory_free(fetch);
}

/* The fetch of the connection whose request runs on the worker, or NULL. */
static const struct fetch *running_fetch(const struct worker *worker) {
    const struct connection *running = worker->running;
    return running == NULL || running->requests == NULL ? NULL : running->requests->fetch;
}

/* For call_place(): warms the value if the running connection has fetched it. */
static bool warm_fetched(struct call_environment *environment, const struct place *place) {
    const struct fetch *fetch =
        running_fetch(LIST_ENTRY(environment, struct worker, executor.environment));
    return fetch != NULL &&
           (cold_batch_warm(fetch->batch, place) ||
            (fetch->supplement != NULL && cold_batch_warm(fetch->supplement, place)));
}

bool fetching_has_value(const struct worker *worker, const struct store *store,
                        const struct entry *entry) {
    const struct cold_record record = cold_record_of(store, entry);
    return fetch_find(running_fetch(worker), &record) != NULL;
}

const char *fetching_find(const struct worker *worker, const struct cold_record *record) {
    return fetch_find(running_fetch(worker), record);
}

/* ---- the search for cold values ---- */

struct search {
    struct worker *worker;
    const struct fetch *fetch; /* the search leaves its values out; or NULL */
    struct cold_batch *batch;  /* takes the records. NULL: the search ends at the first record */
    uint32_t database;
    bool is_ahead; /* the search has passed the request that has to wait */
    bool is_over;
};

/* Adds a record to the search's batch, or ends the search at a limit. */
static void search_add(struct search *search, const struct cold_record *record) {
    search->is_over =
        search->batch == NULL ||
        (search->is_ahead
             ? cold_batch_bytes(search->batch) + record->length > FETCHING_AHEAD_BYTES_MAX
             : cold_batch_bytes(search->batch) >= FETCHING_REQUEST_BYTES);
    if (!search->is_over) {
        cold_batch_add(search->batch, record);
    }
}

/* Looks a key up, and adds its record if the value is cold. The key of a later request is left out
 * if its store is busy. */
static inline void search_key(struct search *search, struct span key, uint16_t slot,
                              uint64_t hash) {
    struct worker *worker = search->worker;
    if (!worker_has_slot(worker, slot) &&
        !(search->is_ahead && locks_try(worker, node_store_bit(worker->node, slot)))) {
        return;
    }
    const struct store *store = keyspace_store(worker->node->keyspace, slot);
    const struct table_cell *cell = store_find(store, search->database, slot, hash, key);
    const struct entry *entry = cell == NULL ? NULL : table_cell_element(*cell);
    if (entry == NULL || !entry_is_on_disk(entry) ||
        (entry_has(entry, ENTRY_FLAG_EXPIRY) && entry_expiry(entry) <= worker->now_ms)) {
        return;
    }
    const struct cold_record record = cold_record_of(store, entry);
    if (fetch_find(search->fetch, &record) == NULL) {
        search_add(search, &record);
    }
}

/* Searches a key of a data command, or a declared key of a script, unless the search is over. */
static bool search_needed_key(void *context, struct span key) {
    struct search *search = context;
    if (!search->is_over) {
        search_key(search, key, slot_of_key(key),
                   hash_bytes(key, search->worker->node->keyspace->secret));
    }
    return !search->is_over;
}

/* Searches one command. SELECT counts for the commands behind it. */
static void search_command(struct search *search, const struct connection *connection,
                           const struct queued_command *command) {
    const struct command *row = command->command->command;
    if (row->skips_value == value_skip_all || !command_arity_fits(row, command->args_count)) {
        return;
    }
    if (row->session == NULL || (row->rules & RULE_RUNS_SCRIPT) != 0) {
        value_needs_visit(row, command->args, command->args_count, search_needed_key, search);
    }
    search->database = databases_behind(connection, command, search->database);
}

/* Searches the queue of EXEC, unless EXEC is not going to run the queue. */
static void search_queue(struct search *search, const struct connection *connection) {
    const struct transaction *transaction = connection->transaction;
    if (!connection_in_multi(connection) || transaction->is_aborted ||
        (transaction->is_part && !remote_step_of(connection).runs_queue)) {
        return;
    }
    for (struct request_walk walk = databases_walk_queue(connection);
         !search->is_over && request_walk_next(&walk);) {
        search_command(search, connection, walk.command);
    }
}

/* Searches one request, whose command is known and fits its arity. The commands of a later EXEC are
 * still requests. */
static inline void search_request(struct search *search, const struct connection *connection,
                                  const struct request *request) {
    const struct command *row = request->command->command;
    struct span *args = request_args(connection, request);
    if (LIKELY(request_has_one_key(request))) {
        if (value_is_needed(row, args, request->args_count, args[request->first_key])) {
            search_key(search, args[request->first_key], request->first_slot, request->first_hash);
        }
    } else if ((row->rules & RULE_RUNS_QUEUE) == 0) {
        search_command(search, connection,
                       &(struct queued_command){.command = request->command,
                                                .args = args,
                                                .args_count = request->args_count});
    } else if (!search->is_ahead) {
        search_queue(search, connection);
    }
}

/* Searches the requests behind the next one. Returns the index of the first request that the search
 * has not finished. */
static uint32_t search_ahead(struct search *search, const struct connection *connection) {
    const struct request_list *list = connection->requests;
    search->is_ahead = true;
    const uint32_t end = request_list_batch_end(list);
    for (uint32_t i = list->next + 1; i < end; i++) {
        const struct request *request = &list->items[i];
        if (request->is_known && request->command != NULL &&
            command_arity_fits(request->command->command, request->args_count)) {
            search_request(search, connection, request);
        }
        if (search->is_over) {
            return i;
        }
    }
    return end;
}

bool fetching_is_needed(struct worker *worker, const struct call *call) {
    const struct span key = call->args[call->first_key];
    struct search search = {
        .worker = worker, .fetch = running_fetch(worker), .database = call->database};
    if (value_is_needed(call->command, call->args, call->args_count, key)) {
        search_key(&search, key, call->first_slot, call->first_hash);
    }
    return search.is_over;
}

/* ---- waiting ---- */

static void fetch_done(struct worker *worker, void *context);

/* Whether the available memory holds the batch and the values that are warmed from it. The batches
 * that other workers are reading may not be resident yet. */
static bool batch_fits(const struct worker *worker, const struct cold_batch *batch) {
    const size_t bytes = cold_batch_bytes(batch);
    return bytes <= HEADROOM_SMALL_BYTES ||
           headroom_has_pages(2 * bytes +
                              cold_figure(&node_cold(worker->node)->figures.batch_bytes));
}

/* Has the fetch's last batch read. */
static void fetch_start(struct worker *worker, struct fetch *fetch) {
    list_push_back(&worker->fetching->reading, &fetch->link);
    worker->fetching->reading_bytes += cold_batch_bytes(fetch_last_batch(fetch));
    cold_batch_start(worker, fetch_last_batch(fetch), fetch_done, fetch);
}

/* Ends the wait of the fetch's connection, or frees the fetch if the connection is gone. */
static void fetch_resume(struct worker *worker, struct fetch *fetch) {
    struct connection *connection = fetch->connection;
    if (connection == NULL) {
        fetch_free(fetch);
        return;
    }
    ASSERT_IN_TESTS(connection_state(connection) == CONNECTION_PARKING ||
                    connection_state(connection) == CONNECTION_PARKED);
    if (connection->home == worker && connection->is_away) {
        connection_arrived(connection);
    }
    connection_move(connection, CONNECTION_RUNNABLE, &worker->queues.runnable);
}

/* Starts the queued fetches in their order, as far as the worker's budget allows. A batch that no
 * longer fits in memory stays unread. */
static void start_queued(struct worker *worker) {
    struct fetching *fetching = worker->fetching;
    while (!list_is_empty(&fetching->queued) && fetching->reading_bytes < FETCHING_WORKER_BYTES) {
        struct fetch *fetch = LIST_ENTRY(list_pop_front(&fetching->queued), struct fetch, link);
        if (batch_fits(worker, fetch_last_batch(fetch))) {
            fetch_start(worker, fetch);
        } else {
            fetch_resume(worker, fetch);
        }
    }
}

/* The values are read: the connection goes on. */
static void fetch_done(struct worker *worker, void *context) {
    struct fetch *fetch = context;
    list_remove(&fetch->link);
    worker->fetching->reading_bytes -= cold_batch_bytes(fetch_last_batch(fetch));
    fetch_resume(worker, fetch);
    start_queued(worker);
}

/* Whether the worker may touch the connection's socket and output. */
static bool is_at_home(const struct worker *worker, const struct connection *connection) {
    return connection->home == worker && !connection->is_away;
}

/* Parks the fetch's connection on this worker, and has the last batch read. */
static void park(struct worker *worker, struct fetch *fetch) {
    ASSERT_IN_TESTS(locks_is_own_thread(worker));
    if (worker->fetching == NULL) {
        worker->fetching = memory_alloc_zeroed(sizeof(*worker->fetching));
        list_init(&worker->fetching->arrivals);
        list_init(&worker->fetching->parked);
        list_init(&worker->fetching->queued);
        list_init(&worker->fetching->reading);
    }
    struct connection *connection = fetch->connection;
    ASSERT(connection_state(connection) == CONNECTION_RUNNING);
    waits_hold(worker, connection, WAIT_FOR_COLD);
    connection_move(connection, CONNECTION_PARKING, &worker->fetching->arrivals);
    if (is_at_home(worker, connection)) {
        connection_mark_output(connection);
    }
    if (cold_batch_bytes(fetch_last_batch(fetch)) <= FETCHING_SMALL_BYTES_MAX ||
        worker->fetching->reading_bytes < FETCHING_WORKER_BYTES) {
        fetch_start(worker, fetch);
    } else {
        list_push_back(&worker->fetching->queued, &fetch->link);
    }
}

/* Fetches for the next request and those behind it. An earlier batch stays while some of its
 * requests are still to run. Out of line, so that a warm request saves few registers. */
__attribute__((noinline)) static enum fetching_outcome
fetch_begin(struct worker *worker, struct connection *connection, bool is_stopped) {
    struct request_list *list = connection->requests;
    const struct request *request = &list->items[list->next];
    /* Other clients wait for a stop, and for the pins of a step. */
    if (!is_stopped && !request->is_step && worker_make_room(worker) == REMOVAL_ROOM_COMES) {
        return FETCHING_LACKS_MEMORY;
    }
    ASSERT_IN_TESTS(list->fetch == NULL || !list_is_linked(&list->fetch->link));
    if (list->fetch != NULL && list->next >= list->fetch->end) {
        fetching_drop(list);
    } else if (list->fetch != NULL) {
        cold_batch_free(list->fetch->supplement);
        list->fetch->supplement = NULL;
    }
    struct search search = {.worker = worker,
                            .fetch = list->fetch,
                            .batch = cold_batch_new(),
                            .database = connection->database};
    search_request(&search, connection, request);
    /* Making room may have evicted the key. Without a batch, the worker reads value by value. */
    if (cold_batch_bytes(search.batch) == 0 || !batch_fits(worker, search.batch)) {
        cold_batch_free(search.batch);
        return FETCHING_READY;
    }
    const uint32_t end = search_ahead(&search, connection);
    if (list->fetch == NULL) {
        list->fetch = memory_alloc(sizeof(*list->fetch));
        *list->fetch = (struct fetch){.connection = connection, .batch = search.batch, .end = end};
    } else {
        list->fetch->supplement = search.batch;
    }
    list->fetch->held_index = list->next;
    park(worker, list->fetch);
    return FETCHING_PARKED;
}

enum fetching_outcome fetching_prepare(struct worker *worker, struct connection *connection,
                                       bool is_stopped, bool *is_cold) {
    const struct request_list *list = connection->requests;
    if (list->fetch != NULL && list->fetch->held_index == list->next) {
        *is_cold = true;
        return FETCHING_READY;
    }
    struct search search = {
        .worker = worker, .fetch = list->fetch, .database = connection->database};
    search_request(&search, connection, &list->items[list->next]);
    *is_cold = search.is_over;
    return search.is_over ? fetch_begin(worker, connection, is_stopped) : FETCHING_READY;
}

void fetching_read(struct worker *worker, struct connection *connection, struct cold_batch *batch) {
    struct request_list *list = connection->requests;
    if (list->fetch != NULL) {
        fetching_drop(list);
    }
    list->fetch = memory_alloc(sizeof(*list->fetch));
    *list->fetch = (struct fetch){
        .connection = connection, .batch = batch, .end = list->next + 1, .held_index = list->next};
    park(worker, list->fetch);
}

/* ---- the tick ---- */

/* Every worker gets warm_fetched(), because a connection takes its values along when it travels. */
void fetching_begin_tick(struct worker *worker) {
    worker->may_fetch = cold_figure(&node_cold(worker->node)->figures.keys) != 0;
    worker->executor.environment.warm_fetched = warm_fetched;
    if (worker->cold_reads != NULL) {
        cold_reads_collect(worker);
    }
}

/* Whether the connection's output can wait for the replies that follow. Pushes cannot. */
static bool output_can_wait(const struct connection *connection) {
    return connection_output_bytes(connection) < CONNECTION_OUTPUT_CHECK_BYTES &&
           !connection->closes && !connection->is_gated && connection->output.passed_bytes == 0 &&
           (connection->flags & CONNECTION_QUORUM) == 0 && connection->face != FACE_TUNNEL &&
           connection->subscriptions == NULL && connection->tracker == NULL;
}

/* Earlier replies pass the lease and the gate in their own tick. Only their write waits. */
void fetching_settle(struct worker *worker) {
    while (!list_is_empty(&worker->fetching->arrivals)) {
        struct connection *connection = connection_at(worker->fetching->arrivals.next);
        connection_move(connection, CONNECTION_PARKED, &worker->fetching->parked);
        const bool may_leave = cluster_may_leave(worker, connection);
        if (!is_at_home(worker, connection)) {
            gate_carry(worker, connection);
        } else if (may_leave && output_can_wait(connection)) {
            list_remove(&connection->write_link);
            (void)gate_holds(worker, connection);
        }
    }
}

/* A batch holds its files, and a blocked connection may wait for ever. */
void fetching_sweep(struct connection *connection) {
    struct request_list *list = connection->requests;
    if (list == NULL || list->fetch == NULL) {
        return;
    }
    if (list_is_linked(&list->fetch->link)) {
        connection_mark_output(connection);
    } else if (connection_is_kept(connection)) {
        fetching_drop(list);
    }
}

/* ---- the end ---- */

/* A read that is under way keeps its memory, so it counts against the budget until its end. */
void fetching_drop(struct request_list *list) {
    if (list_is_linked(&list->fetch->link)) {
        list->fetch->connection = NULL;
    } else {
        fetch_free(list->fetch);
    }
    list->fetch = NULL;
}

/* Frees the fetches of the list, and unparks their connections. */
static void end_fetches(struct list *fetches) {
    for (struct list *link; (link = list_pop_front(fetches)) != NULL;) {
        struct fetch *fetch = LIST_ENTRY(link, struct fetch, link);
        if (fetch->connection != NULL) {
            connection_move(fetch->connection, CONNECTION_DROPPED, NULL);
            fetch->connection->requests->fetch = NULL;
        }
        fetch_free(fetch);
    }
}

void fetching_end(struct worker *worker) {
    if (worker->fetching != NULL) {
        end_fetches(&worker->fetching->queued);
        end_fetches(&worker->fetching->reading);
        memory_free(worker->fetching);
        worker->fetching = NULL;
    }
}
