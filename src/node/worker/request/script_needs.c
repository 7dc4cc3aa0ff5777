#include "node/worker/request/script_needs.h"

#include "core/execute/script_traits.h"
#include "node/worker/request/databases.h"
#include "node/worker/request/script_evidence.h"
#include "node/worker/state/cluster.h"

/* The first argument of EVAL or FCALL after the number of keys. */
#define FIRST_SCRIPT_ARGUMENT 3

#define SCRIPT_IS_NOT_LOADED                                                                       \
    "NOSCRIPT A script or function of the transaction does not exist. Load it first"

struct needs_walk {
    struct worker *worker;
    const struct connection *connection;
    uint32_t database;
    bool is_queue;
    struct script_rules rules; /* none, unless the walk looks for a refusal */
    struct script_needs needs;
    const char *refusal;
};

/* Returns the traits of the command's script, given the command's arguments. */
static struct script_traits traits_of(struct needs_walk *walk, const struct queued_command *command,
                                      enum script_lookup *lookup) {
    const struct node *node = walk->worker->node;
    struct script_traits traits = {.flags = 0};
    *lookup = node->script_texts->traits(walk->worker, command, &traits);
    walk->needs.stop |= *lookup == SCRIPT_NEEDS_STOP;
    if (*lookup == SCRIPT_IS_MISSING && walk->is_queue) {
        script_traits_add_unknown(&traits); /* The script may be loaded before its turn. */
    }
    for (uint32_t i = FIRST_SCRIPT_ARGUMENT; traits.has_unknown_commands && i < command->args_count;
         i++) {
        script_traits_add_word(&traits, node->commands, command->args[i]);
    }
    return traits;
}

/* Splits the arguments into KEYS and ARGV. Returns false if the number of keys is invalid. */
[[nodiscard]] static bool read_arguments(const struct queued_command *command,
                                         struct script_arguments *arguments) {
    const uint32_t total = command->args_count - FIRST_SCRIPT_ARGUMENT;
    uint64_t count = 0;
    if (!number_parse_unsigned(command->args[FIRST_SCRIPT_ARGUMENT - 1], &count) || count > total) {
        return false;
    }
    const struct span *keys = command->args + FIRST_SCRIPT_ARGUMENT;
    *arguments = (struct script_arguments){.keys = keys,
                                           .keys_count = (uint32_t)count,
                                           .args = keys + count,
                                           .args_count = total - (uint32_t)count};
    return true;
}

/* Whether each key that the command declares has a hash tag. */
static bool has_tagged_keys(const struct queued_command *command) {
    struct script_arguments arguments;
    bool has_tags = read_arguments(command, &arguments);
    for (uint32_t i = 0; has_tags && i < arguments.keys_count; i++) {
        has_tags = slot_key_has_tag(arguments.keys[i]);
    }
    return has_tags;
}

/* Whether the script may use slots other than those of its declared keys. */
static bool may_use_any_slot(const struct script_traits *traits,
                             const struct queued_command *command) {
    return traits->has_undeclared_keys || (traits->has_derived_keys && !has_tagged_keys(command));
}

/* Applies the walk's rules to one script. With SCRIPT_NEEDS_STOP the traits are empty, and the
 * request is admitted again in a stop. */
static void judge(struct needs_walk *walk, const struct queued_command *command,
                  const struct script_traits *traits, enum script_lookup lookup) {
    const bool may_write = (command->command->command->flags & COMMAND_READONLY) == 0 &&
                           (traits->flags & COMMAND_WRITE) != 0;
    struct script_trial trial = {
        .rules = walk->rules,
        .traits = *traits,
        .is_sharded = !cluster_keeps_whole(walk->worker->node->cluster, walk->database),
        .leaves_writes = walk->is_queue || may_write,
        .uses_any_slot = may_use_any_slot(traits, command),
    };
    if (lookup == SCRIPT_IS_MISSING && walk->rules.needs_prediction) {
        walk->refusal = SCRIPT_IS_NOT_LOADED;
    } else if (read_arguments(command, &trial.arguments)) {
        walk->refusal = script_reach_refusal(&trial);
        if (walk->refusal != nullptr) {
            script_evidence_record_refusal(walk->worker, walk->connection, walk->database, command);
        }
    }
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
    enum script_lookup lookup;
    const struct script_traits traits = traits_of(walk, command, &lookup);
    if ((walk->rules.keeps_one_slot || walk->rules.needs_prediction) && walk->refusal == nullptr) {
        judge(walk, command, &traits, lookup);
    }
    /* All keys of an unsharded database have the same lock. */
    const bool is_unsharded = cluster != NULL && cluster_keeps_whole(cluster, walk->database);
    const bool uses_any_slot = may_use_any_slot(&traits, command);
    needs->any_slot |= uses_any_slot;
    needs->shard |= uses_any_slot && (!is_unsharded || traits.leaves_database);
    needs->only_reads =
        !walk->is_queue && !needs->stop &&
        (!traits.has_effects || !needs_has_access(walk->worker, command, ACCESS_EFFECTS));
    if ((row->flags & COMMAND_READONLY) != 0) {
        return;
    }
    if (walk->is_queue) {
        const unsigned declared = queued_command_flags(walk->worker, command);
        needs->flags |= (declared & COMMAND_MAY_REPLICATE) != 0 ? traits.flags : 0;
        needs->adds_data |=
            traits.adds_data && (declared & (COMMAND_WRITE | COMMAND_MAY_REPLICATE)) != 0;
    }
}

/* Adds the needs of each command in the queue of the walk's connection. */
static void add_queue(struct needs_walk *walk) {
    walk->is_queue = true;
    for (struct request_walk queue = databases_walk_queue(walk->connection);
         request_walk_next(&queue);) {
        walk->database = queue.database;
        add_command(walk, queue.command);
    }
}

struct script_needs script_needs_of_queue(struct worker *worker,
                                          const struct connection *connection) {
    const struct transaction *transaction = connection->transaction;
    if (transaction == NULL || (transaction->needs.rules & RULE_RUNS_SCRIPT) == 0) {
        return (struct script_needs){.shard = transaction != NULL &&
                                              (transaction->needs.any & NEED_FUNCTIONS) != 0};
    }
    struct needs_walk walk = {.worker = worker, .connection = connection};
    add_queue(&walk);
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

const char *script_needs_refusal(struct worker *worker, const struct connection *connection,
                                 const struct request *request, struct script_rules rules) {
    struct needs_walk walk = {.worker = worker,
                              .connection = connection,
                              .database = connection->database,
                              .rules = rules};
    if ((request->command->command->rules & RULE_RUNS_QUEUE) != 0) {
        add_queue(&walk);
    } else if (!cluster_keeps_whole(worker->node->cluster, connection->database)) {
        const struct queued_command command = request_command(connection, request);
        add_command(&walk, &command);
    }
    return walk.refusal;
}
