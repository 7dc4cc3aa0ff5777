#include "node/worker/request/databases.h"

#include "node/worker/state/cluster.h"

/* ---- what commands name ---- */

/* Returns what decides the databases that the connection can name. */
static struct database_view view_of(const struct connection *connection) {
    return (struct database_view){.keyspace = connection->home->node->keyspace,
                                  .has_unsharded = connection_sees_all_databases(connection)};
}

struct request_walk databases_walk_queue(const struct connection *connection) {
    const struct transaction *transaction = connection->transaction;
    return (struct request_walk){.database = connection->database,
                                 .view = view_of(connection),
                                 .queue = transaction == NULL ? NULL : transaction->commands,
                                 .count = transaction == NULL ? 0 : transaction->commands_count};
}

struct request_walk databases_walk(const struct connection *connection,
                                   const struct request *request) {
    return (request->command->command->rules & RULE_RUNS_QUEUE) != 0
               ? databases_walk_queue(connection)
               : (struct request_walk){.database = connection->database,
                                       .single = request_command(connection, request),
                                       .count = 1};
}

uint32_t databases_named(const struct connection *connection, const struct queued_command *command,
                         uint32_t databases[2]) {
    return command->command->command->databases.first == 0
               ? 0
               : database_view_named(view_of(connection), command, databases);
}

uint32_t databases_highest_named(const struct connection *connection,
                                 const struct queued_command *command) {
    uint32_t databases[2] = {0, 0};
    if (databases_named(connection, command, databases) == 0) {
        return 0;
    }
    return databases[0] > databases[1] ? databases[0] : databases[1];
}

uint32_t databases_behind(const struct connection *connection, const struct queued_command *command,
                          uint32_t database) {
    uint32_t named[2];
    const bool selects = command->command->command->databases.is_selected &&
                         databases_named(connection, command, named) > 0;
    return selects ? named[0] : database;
}

uint32_t databases_of_queue(const struct connection *connection) {
    const struct transaction *transaction = connection->transaction;
    uint32_t named[2];
    for (uint32_t i = transaction->behind_select; i > 0; i--) {
        const struct queued_command *queued = &transaction->commands[i - 1];
        if (queued->command->command->databases.is_selected &&
            databases_named(connection, queued, named) > 0) {
            return named[0];
        }
    }
    return connection->database;
}

bool databases_is_lacking(const struct cluster *cluster, uint32_t database, struct buffer *error) {
    const uint32_t least = atomic_load(&cluster->anchor.least_databases);
    const uint32_t node = atomic_load(&cluster->anchor.poorest_node);
    if (least == 0 || database < least || node >= cluster->map->nodes_count) {
        return false;
    }
    const struct map_facts *facts = &cluster->map->nodes[node].facts;
    buffer_format(error, "ERR DB index is out of range: the node %s:%u has only %u databases",
                  map_facts_host(facts), map_facts_port(facts, false), least);
    return true;
}

/* ---- the anchor ---- */

void databases_look(struct worker *worker) {
    const struct store *store = worker_store(worker);
    uint32_t count = store->database_count;
    while (count > 0 && (store_keys(store, count - 1) == 0 || store_is_sharded(store, count - 1))) {
        count--;
    }
    atomic_store(&worker->node->cluster->anchor.filled_databases[worker->index],
                 node_has_flag(worker->node, NODE_IS_LOADING) ? 0 : 1 + count);
}

bool databases_read_filled(const struct anchor *anchor, uint32_t store_count, uint32_t *filled) {
    *filled = 0;
    for (uint32_t i = 0; i < store_count; i++) {
        const uint32_t count = atomic_load(&anchor->filled_databases[i]);
        if (count == 0) {
            return false;
        }
        *filled = count - 1 > *filled ? count - 1 : *filled;
    }
    return true;
}
