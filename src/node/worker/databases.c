#include "node/worker/databases.h"

#include "base/numbers.h"
#include "node/worker/cluster.h"

/* ---- what commands name ---- */

/* Reads the number of a database. False: the connection cannot select such a database. */
static bool parse(const struct connection *connection, struct span text, uint32_t *database) {
    const struct keyspace *keyspace = connection->home->node->keyspace;
    int64_t number;
    if (!number_parse(text, &number) || number < 0 || number >= keyspace->database_count) {
        return false;
    }
    *database = (uint32_t)number;
    return *database == 0 || !keyspace_keeps_whole(keyspace, *database) ||
           connection_sees_all_databases(connection);
}

uint32_t databases_named(const struct connection *connection, const struct queued_command *command,
                         uint32_t databases[2]) {
    const struct database_spec *spec = &command->command->command->databases;
    uint32_t count = 0;
    for (uint32_t i = spec->first; i != 0 && i < command->args_count && count < 2; i++) {
        if (spec->keyword != NULL && !span_is(command->args[i - 1], spec->keyword)) {
            continue;
        }
        count = spec->keyword == NULL ? count : 0; /* Of several DB options the last one counts. */
        if (!parse(connection, command->args[i], &databases[count++])) {
            return 0;
        }
    }
    return count;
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

bool databases_are_open(const struct cluster *cluster) {
    const struct map *map = cluster->map;
    const struct map_slot *anchor = &map->slots[SLOT_ANCHOR];
    return map->is_anchored ||
           (anchor->migrating_to == MAP_NOBODY && anchor->importer == MAP_NOBODY);
}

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
