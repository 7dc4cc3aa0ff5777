#include "node/worker/request/script_footprint.h"

#include "core/commands/sort/sort_pattern.h"
#include "node/worker/request/databases.h"
#include "node/worker/state/cluster.h"

#include <stdio.h>
#include <string.h>

/* Adds an access, with the first declared key as a sample if that key is in the same database.
 * Returns NULL if the database already has an access, or the footprint is full. */
static struct unsafe_access *add_access(struct script_footprint *footprint, uint32_t database,
                                        enum unsafe_reason reason) {
    for (uint32_t i = 0; i < footprint->count; i++) {
        if (footprint->accesses[i].database == database) {
            /* FLUSHALL takes precedence, because unsharding the database does not help it. */
            return reason == UNSAFE_FLUSHES_ALL ? &footprint->accesses[i] : NULL;
        }
    }
    if (footprint->count == FOOTPRINT_DATABASES_MAX) {
        return NULL;
    }
    struct unsafe_access *access = &footprint->accesses[footprint->count++];
    access->database = database;
    access->reason = reason;
    access->command[0] = '\0';
    access->key_count = 0;
    if (footprint->first_key != NULL && database == footprint->database) {
        unsafe_access_add_key(access, *footprint->first_key);
    }
    return access;
}

void script_footprint_begin(struct script_footprint *footprint, const struct connection *connection,
                            uint32_t database, const struct span *keys, uint32_t keys_count) {
    /* The accesses are large, and are initialized only when they are added. */
    footprint->connection = connection;
    footprint->cluster = connection->home->node->cluster;
    footprint->first_key = keys_count > 0 ? keys : NULL;
    footprint->database = database;
    footprint->slot = keys_count > 0 ? slot_of_key(keys[0]) : (uint16_t)SLOT_ANCHOR;
    footprint->has_failed = false;
    footprint->count = 0;
    for (uint32_t i = 1; i < keys_count; i++) {
        if (slot_of_key(keys[i]) != footprint->slot) {
            unsafe_access_add_key(add_access(footprint, database, UNSAFE_DECLARED_KEYS), keys[i]);
            return;
        }
    }
}

void script_footprint_note_refusal(struct script_footprint *footprint) {
    footprint->has_failed = true;
    add_access(footprint, footprint->database, UNSAFE_UNDECLARED_KEY);
}

/* Whether a cluster client has chosen one of several shards for a script without keys. Such a
 * script is usually sent to every primary, and is meant to see only that primary's keys. */
static bool runs_per_shard(const struct script_footprint *footprint) {
    const struct map *map = footprint->cluster->map;
    return footprint->first_key == NULL && !connection_sees_one_server(footprint->connection) &&
           map->shards[map->nodes[footprint->cluster->myself].shard].slots != map->slots_owned;
}

void script_footprint_add_key(struct script_footprint *footprint, uint32_t database,
                              struct span key, uint16_t slot) {
    const struct cluster *cluster = footprint->cluster;
    if (runs_per_shard(footprint) && slot_set_has(&cluster->whole, slot)) {
        return;
    }
    enum unsafe_reason reason = UNSAFE_UNDECLARED_KEY;
    if (database != footprint->database && footprint->first_key != NULL) {
        if (slot == footprint->slot && !cluster_keeps_whole(cluster, database) &&
            !cluster_keeps_whole(cluster, footprint->database)) {
            return;
        }
        reason = UNSAFE_DATABASES;
        add_access(footprint, footprint->database, reason);
    }
    struct unsafe_access *access = add_access(footprint, database, reason);
    if (access != NULL) {
        unsafe_access_add_key(access, key);
    }
}

/* Notes that a command can use any key of the database. */
static void add_keyspace(struct script_footprint *footprint, uint32_t database,
                         const struct command *row) {
    const enum unsafe_reason reason =
        (row->rules & RULE_FLUSHES_ALL) != 0 ? UNSAFE_FLUSHES_ALL : UNSAFE_KEYSPACE;
    if (database != footprint->database && footprint->first_key != NULL) {
        add_access(footprint, footprint->database, UNSAFE_DATABASES);
    }
    struct unsafe_access *access = add_access(footprint, database, reason);
    if (access != NULL) {
        access->reason = reason;
        snprintf(access->command, sizeof(access->command), "%s", row->name);
    }
}

/* Notes the BY and GET patterns of SORT that can leave the sorted key's slot. SORT itself refuses
 * those that can leave the shard. */
static void add_patterns(struct script_footprint *footprint, const struct queued_command *command) {
    const struct cluster *cluster = footprint->cluster;
    const uint32_t database = footprint->connection->database;
    for (uint32_t i = 2; i < command->args_count; i++) {
        const struct sort_pattern pattern = sort_pattern_parse(command->args[i]);
        uint16_t slot = 0;
        const bool has_slot = pattern.has_star && sort_pattern_find_slot(&pattern, &slot);
        if (!pattern.has_star || (has_slot && slot == slot_of_key(command->args[1]))) {
            continue;
        }
        add_keyspace(footprint, database, command->command->command);
        footprint->has_failed |= !cluster_keeps_whole(cluster, database) &&
                                 (has_slot ? !slot_set_has(&cluster->whole, slot)
                                           : slot_set_next_missing(&cluster->whole, 0) < SLOTS);
    }
}

void script_footprint_add_command(struct script_footprint *footprint,
                                  const struct queued_command *command) {
    const struct connection *connection = footprint->connection;
    const struct command *row = command->command->command;
    uint32_t named[2];
    if (row->reads_any_key != NULL) {
        if (connection_sees_all_databases(connection) &&
            row->reads_any_key(command->args, command->args_count)) {
            add_patterns(footprint, command);
        }
    } else if (databases_named(connection, command, named) == 2) {
        add_keyspace(footprint, named[0], row);
        add_keyspace(footprint, named[1], row);
    } else if (row->databases.first == 0 && strcmp(row->name, "help") != 0 &&
               !runs_per_shard(footprint)) {
        add_keyspace(footprint, connection->database, row);
    }
}
