/* Search reach: which shards an FT command needs in a cluster. Every one needs the shard of
 * SLOT_ANCHOR, which decides on the definitions. Those that use documents also need every other
 * shard with keys of the database. node/forwarding/fanout_search.c asks these shards.
 *
 * Thread: the worker that has the connection. Nothing is changed.
 */
#ifndef TARN_WORKER_SEARCH_REACH_H
#define TARN_WORKER_SEARCH_REACH_H

#include "core/cluster/map/search_layout.h"
#include "node/worker/state/cluster.h"

/* It ends with a period, because " script: NAME" may follow. */
#define SEARCH_SPANS_SHARDS                                                                        \
    "CROSSSLOT A search command cannot run in a transaction or script that needs several shards, " \
    "or whose database is on several shards. Send it by itself, or use an unsharded database."

static inline bool search_reach_applies(const struct command *row) {
    return (row->categories & CATEGORY_SEARCH) != 0;
}

/* Whether the FT command is FT.DROPINDEX with DD. */
static inline bool search_reach_deletes(const struct queued_command *command) {
    return command->args_count == 3 && span_is(command->args[2], "dd") &&
           strcmp(command->command->full_name, "ft.dropindex") == 0;
}

/* Whether the FT command reads or deletes documents. */
static inline bool search_reach_uses_keys(const struct queued_command *command) {
    return (command->command->command->flags & COMMAND_WRITE) != 0
               ? search_reach_deletes(command)
               : (command->command->command->rules & RULE_SEARCHES) != 0;
}

/* Whether a shard other than that of SLOT_ANCHOR can have keys of the database. */
static inline bool search_reach_spans_shards(const struct cluster *cluster, uint32_t database) {
    const struct map *map = cluster->map;
    const uint16_t anchor = map->slots[SLOT_ANCHOR].owner;
    return !cluster_keeps_whole(cluster, database) && anchor != MAP_NOBODY &&
           (map->shards[anchor].slots != map->slots_owned || cluster->has_open_slots);
}

/* Whether the node may store keys that the FT command must not count: search_layout.h. A deletion
 * removes every copy. */
static inline bool search_reach_omits_keys(const struct cluster *cluster,
                                           const struct connection *connection,
                                           const struct queued_command *command) {
    if (cluster == nullptr || cluster_keeps_whole(cluster, connection->database) ||
        (command->command->command->flags & COMMAND_WRITE) != 0) {
        return false;
    }
    const uint16_t shard = cluster->map->nodes[cluster->myself].shard;
    for (uint32_t slot = 0; (slot = slot_set_next(&cluster->unsaved, slot)) < SLOTS; slot++) {
        if (!search_layout_imports(cluster->map, shard, (uint16_t)slot)) {
            return true;
        }
    }
    return connection->remote.copies != nullptr;
}

/* Whether such a command counts this key. */
static inline bool search_reach_shows(const struct cluster *cluster,
                                      const struct connection *connection, struct span key) {
    return search_layout_shows(cluster->map, cluster->map->nodes[cluster->myself].shard,
                               connection->remote.copies, key);
}

/* Whether forwarding routes this request of a client of the main port. That is so for an FT command
 * outside of MULTI, unless admission is going to refuse it for its unsharded database 0. */
static inline bool search_reach_forwards(const struct cluster *cluster,
                                         const struct connection *connection,
                                         const struct request *request) {
    if (cluster == NULL || request->command == NULL ||
        LIKELY(!search_reach_applies(request->command->command))) {
        return false;
    }
    const bool is_barred = connection->database == 0 && cluster_keeps_whole(cluster, 0) &&
                           !connection_sees_all_databases(connection);
    return connection->face == FACE_OWN && !connection_in_multi(connection) &&
           (!is_barred || connection->remote.operation != NULL);
}

#endif
