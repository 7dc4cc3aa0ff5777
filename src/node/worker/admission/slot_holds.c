#include "node/worker/admission/slot_holds.h"

#include "node/worker/admission/search_reach.h"
#include "node/worker/admission/slot_admission.h"
#include "node/worker/request/client_transaction.h"
#include "node/worker/request/databases.h"
#include "node/worker/request/key_holds.h"
#include "node/worker/state/cluster.h"

static uint8_t stronger(uint8_t one, uint8_t other) {
    return one > other ? one : other;
}

void slot_holds_set(struct node *node, const struct slot_set *slots, enum slot_hold level) {
    ASSERT(node_is_stopped(node));
    struct cluster *cluster = node->cluster;
    struct slot_holds *holds = &cluster->holds;
    for (uint32_t slot = 0; (slot = slot_set_next(slots, slot)) < SLOTS; slot++) {
        holds->levels[slot] = (uint8_t)level;
    }
    holds->strongest = SLOT_HOLD_NONE;
    holds->strongest_owned = SLOT_HOLD_NONE;
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        if (holds->levels[slot] == SLOT_HOLD_NONE) {
            continue;
        }
        holds->strongest = stronger(holds->strongest, holds->levels[slot]);
        if (slot_set_has(&cluster->whole, slot)) {
            holds->strongest_owned = stronger(holds->strongest_owned, holds->levels[slot]);
        }
    }
    parking_wake(node, HOLD_SLOT);
    key_holds_wake(node);
}

struct search {
    const struct slot_holds *holds;
    uint8_t strongest;
    bool has_names;
};

static void look_at_slot(void *context, uint16_t slot) {
    struct search *search = context;
    search->strongest = stronger(search->strongest, search->holds->levels[slot]);
    search->has_names = true;
}

/* Returns the strongest hold that applies to the command, if it runs in that database. */
static uint8_t hold_of(const struct worker *worker, const struct connection *connection,
                       uint32_t database, const struct queued_command *queued) {
    const struct command *command = queued->command->command;
    struct search search = {.holds = &worker->node->cluster->holds};
    cluster_each_owning_slot(connection, database, queued, look_at_slot, &search);
    const bool writes = needs_has_access(worker, queued, ACCESS_KEYS);
    /* These commands may use any key of the shard. */
    if ((command->rules & RULE_RUNS_SCRIPT) != 0 || search_reach_applies(command)) {
        search.strongest = writes ? search.holds->strongest
                                  : stronger(search.strongest, search.holds->strongest_owned);
    } else if (!search.has_names && writes) {
        search.strongest = search.holds->strongest;
    } else if (!search.has_names && (command->categories & CATEGORY_KEYSPACE) != 0 &&
               cluster_keeps_whole(worker->node->cluster, database)) {
        look_at_slot(&search, SLOT_ANCHOR); /* DBSIZE, KEYS and SCAN read the anchor's keys. */
    } else if (command->reads_any_key != NULL && search.holds->strongest_owned == SLOT_HOLD_ALL &&
               connection_sees_all_databases(connection)) {
        search.strongest = SLOT_HOLD_ALL; /* SORT's patterns may name a slot that is in doubt. */
    }
    return writes || search.strongest == SLOT_HOLD_ALL ? search.strongest : SLOT_HOLD_NONE;
}

/* The same for a request that runs now. A key that EXEC watches counts as a read, because its
 * slot's new owner may have changed it. */
static uint8_t hold_of_request(const struct worker *worker, const struct connection *connection,
                               const struct request *request) {
    const struct cluster *cluster = worker->node->cluster;
    const struct transaction *transaction = connection->transaction;
    const bool is_exec = transaction_is_exec(connection, request->command->command);
    uint8_t strongest = SLOT_HOLD_NONE;
    for (struct request_walk walk = databases_walk(connection, request);
         request_walk_next(&walk);) {
        strongest = stronger(strongest, hold_of(worker, connection, walk.database, walk.command));
    }
    for (uint32_t i = 0; is_exec && i < transaction->watched_count; i++) {
        const struct watched_key *watched = &transaction->watched[i];
        const uint16_t slot = cluster_owning_slot(cluster, watched->database, watched->slot);
        if (cluster->holds.levels[slot] == SLOT_HOLD_ALL) {
            return SLOT_HOLD_ALL;
        }
    }
    return strongest;
}

/* Timer callback: wakes the worker's slowed writes. */
static void window_is_due(void *context) {
    parking_wake_worker(context, HOLD_SLOT);
}

bool slot_holds_window_is_due(struct worker *worker) {
    return loop_timer_is_running(&worker->slow_window.timer) &&
           worker->lease.boot_ms - worker->slow_window.opened_ms >= SLOT_HOLD_SLOW_PERIOD_MS;
}

/* Whether slowed writes may run in this millisecond. If not, sets a timer for the next chance. */
static bool open_window(struct worker *worker) {
    uint64_t passed_ms = worker->lease.boot_ms - worker->slow_window.opened_ms;
    if (passed_ms == 0 || passed_ms >= SLOT_HOLD_SLOW_PERIOD_MS) {
        worker->slow_window.opened_ms = worker->lease.boot_ms;
        return true;
    }
    if (!loop_timer_is_running(&worker->slow_window.timer)) {
        loop_timer_start(worker->loop, &worker->slow_window.timer,
                         SLOT_HOLD_SLOW_PERIOD_MS - passed_ms, 0, window_is_due, worker);
    }
    return false;
}

bool slot_holds_delay(struct worker *worker, const struct connection *connection,
                      const struct request *request) {
    if (request_is_queued(connection, request)) {
        const struct queued_command command = request_command(connection, request);
        /* A queued command waits only while the owner is in doubt. EXEC checks the weaker holds. */
        return hold_of(worker, connection, databases_of_queue(connection), &command) ==
               SLOT_HOLD_ALL;
    }
    const uint8_t level = hold_of_request(worker, connection, request);
    return level == SLOT_HOLD_SLOW ? !open_window(worker) : level != SLOT_HOLD_NONE;
}

bool slot_holds_keep_blocked(const struct worker *worker, uint32_t database,
                             const struct queued_command *command) {
    const struct cluster *cluster = worker->node->cluster;
    struct search search = {.holds = &cluster->holds};
    if (cluster_keeps_whole(cluster, database)) {
        look_at_slot(&search, SLOT_ANCHOR);
    } else {
        cluster_each_slot(command, look_at_slot, &search);
    }
    const bool writes = (command->command->command->flags & COMMAND_WRITE) != 0;
    return search.strongest >= (writes ? SLOT_HOLD_WRITES : SLOT_HOLD_ALL);
}
