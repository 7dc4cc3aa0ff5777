#include "node/worker/request/script_needs.h"

#include "core/execute/script_traits.h"
#include "node/worker/request/databases.h"
#include "node/worker/state/cluster.h"

/* The first argument of EVAL or FCALL after the number of keys. */
#define FIRST_SCRIPT_ARGUMENT 3

struct needs_walk {
    struct worker *worker;
    uint32_t database;
    bool is_queue;
    struct script_needs needs;
};

/* Returns the traits of the command's script, given the command's arguments. */
static struct script_traits traits_of(struct needs_walk *walk,
                                      const struct queued_command *command) {
    const struct node *node = walk->worker->node;
    struct script_traits traits = {.flags = 0};
    const enum script_lookup lookup = node->script_texts->traits(walk->worker, command, &traits);
    walk->needs.stop |= lookup == SCRIPT_NEEDS_STOP;
    if (lookup == SCRIPT_IS_MISSING && walk->is_queue) {
        script_traits_add_unknown(&traits); /* The script may be loaded before its turn. */
    }
    for (uint32_t i = FIRST_SCRIPT_ARGUMENT; traits.has_unknown_commands && i < command->args_count;
         i++) {
        script_traits_add_word(&traits, node->commands, command->args[i]);
    }
    return traits;
}

/* Whether each key that the command declares has a hash tag. */
static bool has_tagged_keys(const struct queued_command *command) {
    uint64_t count = 0;
    bool has_tags = number_parse_unsigned(command->args[FIRST_SCRIPT_ARGUMENT - 1], &count) &&
                    count <= command->args_count - FIRST_SCRIPT_ARGUMENT;
    for (uint64_t i = 0; has_tags && i < count; i++) {
        has_tags = slot_key_has_tag(command->args[FIRST_SCRIPT_ARGUMENT + i]);
    }
    return has_tags;
}

/* Adds the needs of one command. */
static void add_command(struct needs_walk *walk, const struct queued_command *command) {
    const struct cluster *cluster = walk->worker->node->cluster;
    const struct command *row = command->command->command;
    struct script_needs *needs = &walk->needs;
    if ((row->rules & RULE_RUNS_SCRIPT) == 0) {
        needs->shard |= (needs_of_row(row) & NEED_FUNCTIONS) != 0;
        return;
    }
    const struct script_traits traits = traits_of(walk, command);
    /* All keys of an unsharded database have the same lock. */
    const bool is_unsharded = cluster != NULL && cluster_keeps_whole(cluster, walk->database);
    const bool uses_any_slot =
        traits.has_undeclared_keys || (traits.has_derived_keys && !has_tagged_keys(command));
    needs->any_slot |= uses_any_slot;
    needs->shard |= uses_any_slot && (!is_unsharded || traits.leaves_database);
    needs->only_reads =
        !walk->is_queue && !needs->stop &&
        (!traits.has_effects || !needs_has_access(walk->worker, command, ACCESS_EFFECTS));
    if ((row->flags & COMMAND_READONLY) != 0) {
        return;
    }
    needs->features = traits.features > needs->features ? traits.features : needs->features;
    if (walk->is_queue) {
        const unsigned declared = queued_command_flags(walk->worker, command);
        needs->flags |= (declared & COMMAND_MAY_REPLICATE) != 0 ? traits.flags : 0;
        needs->adds_data |=
            traits.adds_data && (declared & (COMMAND_WRITE | COMMAND_MAY_REPLICATE)) != 0;
    }
}

struct script_needs script_needs_of_queue(struct worker *worker,
                                          const struct connection *connection) {
    const struct transaction *transaction = connection->transaction;
    if (transaction == NULL || (transaction->needs.rules & RULE_RUNS_SCRIPT) == 0) {
        return (struct script_needs){.shard = transaction != NULL &&
                                              (transaction->needs.any & NEED_FUNCTIONS) != 0};
    }
    struct needs_walk walk = {.worker = worker, .is_queue = true};
    for (struct request_walk queue = databases_walk_queue(connection); request_walk_next(&queue);) {
        walk.database = queue.database;
        add_command(&walk, queue.command);
    }
    return walk.needs;
}

struct script_needs script_needs_of(struct worker *worker, const struct connection *connection,
                                    const struct request *request) {
    if ((request->command->command->rules & RULE_RUNS_QUEUE) != 0) {
        return script_needs_of_queue(worker, connection);
    }
    const struct queued_command command = request_command(connection, request);
    struct needs_walk walk = {.worker = worker, .database = connection->database};
    add_command(&walk, &command);
    return walk.needs;
}
