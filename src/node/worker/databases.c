#include "node/worker/databases.h"

#include "base/numbers.h"
#include "core/store/spread_keys.h"
#include "node/worker/cluster.h"

/* ---- what commands name ---- */

/* Reads the number of a database. False: the connection cannot use such a database. */
static bool parse(const struct connection *connection, struct span text, uint32_t *database) {
    const struct keyspace *keyspace = connection->home->node->keyspace;
    int64_t number;
    if (!number_parse(text, &number) || number < 0 || number >= keyspace->database_count) {
        return false;
    }
    *database = (uint32_t)number;
    return !keyspace_keeps_whole(keyspace, *database) || connection_sees_all_databases(connection);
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

/* ---- the anchor ---- */

uint32_t databases_open_count(const struct cluster *cluster) {
    const struct map *map = cluster->map;
    const bool stays = slot_set_has(&cluster->staying, SLOT_ANCHOR) &&
                       map->slots[SLOT_ANCHOR].importer == MAP_NOBODY;
    return map->is_anchored || stays ? STORE_DATABASES_MAX : 0;
}

enum databases_filling databases_ask_to_fill(struct cluster *cluster, uint32_t database) {
    const struct map_slot *anchor = &cluster->map->slots[SLOT_ANCHOR];
    if (database < databases_open_count(cluster)) {
        return DATABASES_MAY_FILL;
    }
    if (anchor->migrating_to != MAP_NOBODY || anchor->importer != MAP_NOBODY) {
        return DATABASES_ARE_BARRED;
    }
    atomic_store(&cluster->anchor.wanted_databases, database + 1);
    return DATABASES_MUST_WAIT;
}

void databases_look(struct worker *worker) {
    atomic_uint_least64_t *filled = &worker->node->cluster->anchor.filled_stores;
    const bool is_filled = store_whole_keys(worker_store(worker)) > 0;
    if (is_filled != ((atomic_load(filled) & worker_bit(worker)) != 0)) {
        atomic_fetch_xor(filled, worker_bit(worker));
    }
}
