#include "node/forwarding/destination.h"

#include "base/hash/hash.h"
#include "core/commands/sort/sort_pattern.h"
#include "node/forwarding/catalog_words.h"
#include "node/forwarding/command_reach.h"
#include "node/forwarding/fanout_kinds.h"
#include "node/worker/admission/route.h"
#include "node/worker/admission/search_reach.h"
#include "node/worker/admission/slot_admission.h"
#include "node/worker/request/databases.h"
#include "node/worker/session/tracking_commands.h"

#define SPANS_NODES                                                                                \
    "ERR A command in this transaction must run on several nodes. Send it outside of MULTI"
#define MIXES_OVERRIDES                                                                            \
    "ERR A transaction cannot change the cluster's users or options and also access or watch keys"
#define SPANS_SHARDS                                                                               \
    "CROSSSLOT This command cannot run across shards. Use it in an unsharded database, or send "   \
    "it to the main port of each primary"
#define SPANS_ALL_DATA                                                                             \
    "CROSSSLOT This command cannot run across shards, whichever database is selected. Send it to " \
    "the main port of each primary"

/* A destination that is being found. */
struct search {
    const struct connection *connection;
    const struct cluster *cluster;
    struct destination found;
    bool needs_saves; /* a queued command reports the saves of several nodes */
    bool has_search;  /* an FT command is queued */
};

/* Notes that the request needs the owner of a slot. */
static void add_slot(void *context, uint16_t slot) {
    struct search *search = context;
    struct destination *found = &search->found;
    const struct cluster *cluster = search->cluster;
    const uint16_t shard = cluster->map->slots[slot].owner;
    if (found->kind == DESTINATION_FRONT) {
        *found = (struct destination){
            .kind = DESTINATION_SHARD, .slot = slot, .shard = shard, .is_at_rest = true};
    } else if (found->kind == DESTINATION_SHARD && found->shard != shard) {
        found->kind = DESTINATION_SHARDS;
    }
    found->is_at_rest &= slot_set_has(&cluster->plain, slot);
}

/* Notes that the request needs all keys of spread databases. */
static void add_all_slots(struct search *search) {
    const struct map *map = search->cluster->map;
    const uint16_t shard = map->slots[SLOT_ANCHOR].owner;
    add_slot(search, SLOT_ANCHOR);
    if (shard != MAP_NOBODY && map->shards[shard].slots != map->slots_owned) {
        search->found.kind = DESTINATION_SHARDS;
    }
}

bool destination_needs_all_slots(const struct connection *connection, uint32_t database,
                                 const struct queued_command *command) {
    const struct cluster *cluster = connection->home->node->cluster;
    const struct command *row = command->command->command;
    uint32_t named[2];
    if (UNLIKELY(row->databases.first != 0) && databases_named(connection, command, named) == 2 &&
        named[0] != named[1] &&
        !(cluster_keeps_whole(cluster, named[0]) && cluster_keeps_whole(cluster, named[1]))) {
        return true;
    }
    return needs_whole_database(row) &&
           ((row->rules & RULE_FLUSHES_ALL) != 0 || !cluster_keeps_whole(cluster, database));
}

bool destination_finds_keys(const struct connection *connection, uint32_t database,
                            const struct queued_command *command) {
    const struct cluster *cluster = connection->home->node->cluster;
    const struct command *row = command->command->command;
    if (LIKELY(row->reads_any_key == NULL) || cluster_keeps_whole(cluster, database) ||
        !row->reads_any_key(command->args, command->args_count)) {
        return false;
    }
    const struct map *map = cluster->map;
    const uint16_t shard = map->slots[slot_of_key(command->args[1])].owner;
    /* With a destination on another shard, SORT runs on the coordinator, which has no keys. */
    uint32_t keys[2];
    bool finds = command_keys(row, command->args, command->args_count, keys, 2) == 2 &&
                 map->slots[slot_of_key(command->args[keys[1]])].owner != shard;
    for (uint32_t i = 2; i < command->args_count; i++) {
        const struct sort_pattern pattern = sort_pattern_parse(command->args[i]);
        uint16_t slot = 0;
        finds |= pattern.has_star &&
                 (!sort_pattern_find_slot(&pattern, &slot) || map->slots[slot].owner != shard);
    }
    return finds && shard != MAP_NOBODY && map->shards[shard].slots != map->slots_owned;
}

/* Notes what one command about data needs if it runs in this database. A command whose keys cannot
 * be found needs nothing. */
static void add_command(struct search *search, uint32_t database,
                        const struct queued_command *command) {
    if (destination_finds_keys(search->connection, database, command)) {
        search->found.kind = DESTINATION_SHARDS;
    } else if (destination_needs_all_slots(search->connection, database, command)) {
        add_all_slots(search);
    } else if (needs_whole_database(command->command->command)) {
        add_slot(search, SLOT_ANCHOR);
    } else {
        cluster_each_owning_slot(search->connection, database, command, add_slot, search);
    }
}

/* Notes the keys behind the subcommand of DEBUG. Only DIGEST-VALUE has more than one. */
static void add_debug_keys(struct search *search, uint32_t database,
                           const struct queued_command *command) {
    const uint32_t end = span_is(command->args[1], "digest-value") ? UINT32_MAX : 3;
    for (uint32_t i = 2; i < command->args_count && i < end; i++) {
        add_slot(search,
                 cluster_owning_slot(search->cluster, database, slot_of_key(command->args[i])));
    }
    if (search->found.kind == DESTINATION_SHARDS) {
        search->found.error = CLUSTER_CROSSES_SHARDS;
    }
}

/* Whether a command with this reach needs more than one node by the map. */
static bool needs_several(const struct cluster *cluster, uint32_t database, enum reach reach) {
    const struct map *map = cluster->map;
    const uint16_t anchor = map->slots[SLOT_ANCHOR].owner;
    const uint32_t anchor_slots = anchor == MAP_NOBODY ? 0 : map->shards[anchor].slots;
    switch (reach) {
    case REACH_DATABASE:
        return !cluster_keeps_whole(cluster, database) && anchor_slots != map->slots_owned;
    case REACH_ALL_DATA:
        return anchor_slots != map->slots_owned;
    case REACH_KEYSPACE:
        return !cluster->is_primary ||
               map->shards[map->nodes[cluster->myself].shard].slots != map->slots_owned;
    case REACH_SAVES:
        return !cluster->is_primary || map->shards_count > 1;
    case REACH_PRIMARIES:
        return map->shards_count > 1;
    case REACH_NODES:
    case REACH_WRITTEN:
        return map->nodes_count > 1;
    default:
        return false;
    }
}

/* The reply to a command with this reach that needs several nodes and cannot run on them. */
static const char *error_of_reach(enum reach reach) {
    if (reach == REACH_ALL_DATA) {
        return SPANS_ALL_DATA;
    }
    return reach == REACH_DATABASE ? SPANS_SHARDS : SPANS_NODES;
}

/* Notes what an FT command needs. A transaction cannot wait for other shards, so it may have one
 * only if the database is on a single shard. */
static void add_search(struct search *search, uint32_t database,
                       const struct queued_command *command, bool is_queued) {
    const bool spans_shards = search_reach_spans_shards(search->cluster, database);
    add_slot(search, SLOT_ANCHOR);
    search->has_search |= is_queued;
    if (is_queued && spans_shards) {
        search->found =
            (struct destination){.kind = DESTINATION_SHARDS, .error = SEARCH_SPANS_SHARDS};
    } else if (spans_shards && search_reach_uses_keys(command)) {
        search->found = (struct destination){.kind = DESTINATION_FANOUT, .fanout = &fanout_search};
    }
}

/* Notes what any one command needs, alone or in the queue of EXEC. Returns whether the command must
 * run on a primary, also if it has named no slot. */
static bool add_any(struct search *search, uint32_t database, const struct queued_command *command,
                    bool is_queued) {
    if (search->cluster->shares_config && command_reach_only_commits(search->cluster, command)) {
        return false;
    }
    if (search_reach_applies(command->command->command)) {
        add_search(search, database, command, is_queued);
        return true;
    }
    const struct command_reach *row = command_reach_of(search->cluster, command);
    if (row->reach == REACH_OWN) {
        const bool needs_shard = needs_data(command->command->command);
        if (needs_shard) {
            add_command(search, database, command);
        }
        return needs_shard;
    }
    const bool is_of_data = row->reach == REACH_DATABASE || row->reach == REACH_ALL_DATA;
    const bool spans_nodes = needs_several(search->cluster, database, row->reach);
    const bool needs_more = spans_nodes && !(is_queued && row->is_queued_anywhere);
    search->needs_saves |=
        spans_nodes && is_queued && (row->reach == REACH_SAVES || row->fanout == &fanout_lastsave);
    if (needs_more && is_queued && needs_whole_database(command->command->command)) {
        add_all_slots(search);
    } else if (needs_more) {
        search->found = (struct destination){
            .kind = is_queued || row->fanout == NULL ? DESTINATION_SHARDS : DESTINATION_FANOUT,
            .error = error_of_reach(row->reach),
            .fanout = row->fanout,
        };
    } else if (row->reach == REACH_KEYS) {
        add_debug_keys(search, database, command);
    } else if (is_of_data) {
        add_slot(search, SLOT_ANCHOR);
    }
    return row->reach != REACH_NODES && row->reach != REACH_KEYSPACE && row->reach != REACH_SAVES;
}

/* Whether the client's commands about clients and statistics cover several nodes. */
static bool has_cluster_scope(const struct search *search) {
    const struct connection *connection = search->connection;
    return connection->face == FACE_STANDALONE && search->cluster->map->nodes_count > 1 &&
           connection->home->node->options->cluster_standalone_scope == SCOPE_CLUSTER;
}

/* Notes the shards on which the client watches keys. */
static void add_watched(struct search *search) {
    const struct transaction *transaction = search->connection->transaction;
    for (uint32_t i = 0; i < transaction->tunnels_count; i++) {
        add_slot(search, transaction->tunnels[i].slot);
    }
    if (transaction->watched_count > 0) {
        const struct watched_key *first = &transaction->watched[0];
        add_slot(search, cluster_owning_slot(search->cluster, first->database, first->slot));
    }
}

/* Notes what EXEC needs. Returns whether that is any shard at all. A transaction that does not run
 * needs none. */
static bool add_transaction(struct search *search) {
    const struct connection *connection = search->connection;
    const struct transaction *transaction = connection->transaction;
    if (!connection_in_multi(connection) || transaction->is_aborted ||
        transaction->has_lost_watch || transaction->answers != NULL) {
        return false;
    }
    bool needs_shard = false;
    bool commits = false;
    /* In a forwarded transaction, the entry node has decided where configuration changes run.
     * This node must not decide again, because an earlier version shares fewer options. */
    const bool is_forwarded = connection->face == FACE_TUNNEL && connection->forwarder == NULL;
    for (struct request_walk walk = databases_walk_queue(connection); request_walk_next(&walk);) {
        if (is_forwarded && (walk.command->command->command->rules & RULE_CHANGES_CONFIG) != 0) {
            continue;
        }
        if (UNLIKELY(walk.command->command->parent != nullptr) && has_cluster_scope(search) &&
            command_reach_controls_clients(walk.command)) {
            search->found = (struct destination){.kind = DESTINATION_SHARDS, .error = SPANS_NODES};
            return false;
        }
        needs_shard |= add_any(search, walk.database, walk.command, true);
        commits |=
            search->cluster->shares_config && command_reach_commits(search->cluster, walk.command);
    }
    add_watched(search);
    if (search->has_search && search->found.kind == DESTINATION_SHARDS &&
        search->found.error == NULL) {
        search->found.error = SEARCH_SPANS_SHARDS;
    }
    /* Overrides are committed before EXEC runs, and could not be undone if it then failed. */
    if (commits && search->found.error == NULL &&
        (needs_shard || search->found.kind != DESTINATION_FRONT)) {
        search->found = (struct destination){.kind = DESTINATION_SHARDS, .error = MIXES_OVERRIDES};
    }
    return needs_shard;
}

/* Returns the fanout with which an entry node extends a command that one node could answer in part,
 * or NULL. The search has found that node. */
static const struct fanout_kind *extension_of(const struct search *search,
                                              const struct queued_command *command) {
    const struct connection *connection = search->connection;
    const struct command *row = command->command->command;
    const struct cluster *cluster = search->cluster;
    const struct map *map = cluster->map;
    if (row->keys[0].flags != 0 || connection->face != FACE_STANDALONE ||
        connection_in_multi(connection) || map->nodes_count == 1) {
        return NULL;
    }
    if ((row->flags & COMMAND_BY_CURSOR) != 0) {
        const bool has_owner =
            search->found.kind == DESTINATION_SHARD && search->found.shard != MAP_NOBODY;
        return has_owner && needs_several(cluster, connection->database, REACH_DATABASE)
                   ? &fanout_scan
                   : NULL;
    }
    if (connection->replica_words != NULL && connection->replica_words->wants_file &&
        strcmp(command->command->full_name, "sync") == 0) {
        return map->shards[map->nodes[cluster->myself].shard].slots == SLOTS ? NULL : &fanout_rdb;
    }
    const struct fanout_kind *kind = command_reach_extension(command, has_cluster_scope(search));
    const bool is_needless = kind == &fanout_function_stats &&
                             !needs_several(cluster, connection->database, REACH_ALL_DATA);
    return is_needless ? NULL : kind;
}

struct destination destination_of(const struct worker *worker, const struct connection *connection,
                                  const struct request *request) {
    struct search search = {.connection = connection, .cluster = worker->node->cluster};
    const struct command *row = request->command->command;
    const uint32_t database =
        connection_in_multi(connection) ? databases_of_queue(connection) : connection->database;
    if (LIKELY(request_has_one_key(request) && row->databases.first == 0 &&
               row->reads_any_key == NULL)) {
        add_slot(&search, cluster_owning_slot(search.cluster, database, request->first_slot));
        return search.found;
    }
    const struct queued_command command = request_command(connection, request);
    bool needs_shard = false;
    if ((row->rules & RULE_RUNS_QUEUE) != 0) {
        needs_shard = add_transaction(&search);
        if (UNLIKELY(search.needs_saves) && connection->face == FACE_STANDALONE &&
            connection->transaction->saves == NULL && search.found.error == NULL) {
            return (struct destination){.kind = DESTINATION_FANOUT,
                                        .fanout = &fanout_saves_for_exec};
        }
    } else if (destination_is_watch(request->command)) {
        if (!connection_in_multi(connection)) { /* Else the front refuses it. */
            add_command(&search, database, &command);
            /* EXEC may need other shards, too. Its pins see only keys that tunnels watch. */
            const struct map *map = search.cluster->map;
            search.found.is_at_rest &=
                map->shards[map->nodes[search.cluster->myself].shard].slots == map->slots_owned;
        }
    } else {
        needs_shard = add_any(&search, database, &command, false);
        const struct fanout_kind *extension = extension_of(&search, &command);
        if (extension != NULL) {
            return (struct destination){.kind = DESTINATION_FANOUT, .fanout = extension};
        }
    }
    if (needs_shard && search.found.kind == DESTINATION_FRONT) {
        add_slot(&search, SLOT_ANCHOR);
    }
    return search.found;
}

int64_t destination_shard_digest(const struct map *map, uint16_t shard) {
    struct slot_set slots = {.bits = {0}};
    map_add_slots(map, shard, &slots);
    return (
        int64_t)(hash_bytes(span_of(slots.bits, sizeof(slots.bits)), map->shards[shard].epoch) >>
                 1);
}

enum queued_place destination_of_queued(const struct command_entry *entry) {
    const struct command *row = entry->command;
    if (row->databases.is_selected || (row->flags & COMMAND_NO_AUTH) != 0 ||
        row->session == client_caching_command) {
        return QUEUED_AT_BOTH;
    }
    /* The reply of PING, too, depends on the client's subscriptions. */
    const bool subscribes = (row->rules & RULE_WHILE_SUBSCRIBED) != 0;
    const bool is_of_client = entry->parent != NULL && (row->flags & COMMAND_NO_SCRIPT) != 0 &&
                              (row->categories & CATEGORY_CONNECTION) != 0;
    const bool chooses_replicas = row->arity == 1 && (strcmp(entry->full_name, "readonly") == 0 ||
                                                      strcmp(entry->full_name, "readwrite") == 0);
    return subscribes || is_of_client || chooses_replicas ? QUEUED_AT_FRONT : QUEUED_AT_OWNER;
}
