#include "node/transactions/plan.h"

#include "base/memory.h"
#include "core/execute/script_reach.h"
#include "node/forwarding/inlet.h"
#include "node/worker/admission/route.h"
#include "node/worker/admission/slot_admission.h"
#include "node/worker/request/client_counts.h"
#include "node/worker/request/databases.h"
#include "node/worker/request/script_evidence.h"

#define NEEDS_ONE_SHARD                                                                            \
    "CROSSSLOT This command requires all keys of its databases to be on one shard. Use it with "   \
    "unsharded databases"

/* How a command is cut if it needs several shards. */
struct cut {
    uint32_t step; /* arguments for each key; 0: each shard gets the whole command */
    enum merge merge;
    const char *piece; /* what the shards run, for a command that only a plan can cut */
};

static const struct cut cuts[] = {
    [CROSS_SHARD_SPLIT_VALUES] = {1, MERGE_VALUES, NULL},
    [CROSS_SHARD_SPLIT_DOCUMENTS] = {1, MERGE_VALUES, "json.mget"},
    [CROSS_SHARD_SPLIT_PAIRS] = {2, MERGE_FIRST, NULL},
    [CROSS_SHARD_SPLIT_SUM] = {1, MERGE_SUM, NULL},
    [CROSS_SHARD_SPLIT_WATCH] = {1, MERGE_FIXED, HELPER_EXISTS},
    [CROSS_SHARD_ALL_FIRST] = {0, MERGE_FIRST, NULL},
    [CROSS_SHARD_ALL_SUM] = {0, MERGE_SUM, NULL},
    [CROSS_SHARD_ALL_NAMES] = {0, MERGE_NAMES, NULL},
    [CROSS_SHARD_ALL_ANY] = {0, MERGE_ANY, NULL},
};

/* ---- the shards of a request ---- */

/* The shards that some commands need. */
struct reach {
    const struct map *map;
    uint64_t shards[MAP_NODES_MAX / 64];
    uint32_t count;
    bool lacks_owner;
    bool has_slot; /* the latest command has needed one */
};

/* Adds a shard, or notes that a slot has no owner. */
static void reach_shard(struct reach *reach, uint16_t shard) {
    reach->has_slot = true;
    if (shard == MAP_NOBODY) {
        reach->lacks_owner = true;
    } else if ((reach->shards[shard / 64] >> shard % 64 & 1) == 0) {
        reach->shards[shard / 64] |= UINT64_C(1) << shard % 64;
        reach->count++;
    }
}

/* Adds the owner of a slot to the struct reach in `context`. */
static void reach_slot(void *context, uint16_t slot) {
    struct reach *reach = context;
    reach_shard(reach, reach->map->slots[slot].owner);
}

/* Adds the shards of one command about data. Returns destination_needs_all_slots(). */
static bool reach_command(const struct plan *plan, const struct plan_command *planned,
                          struct reach *reach) {
    const struct queued_command *command = &planned->command;
    const bool needs_all =
        destination_needs_all_slots(plan->connection, planned->database, command);
    reach->has_slot = false;
    if (needs_all || destination_finds_keys(plan->connection, planned->database, command)) {
        for (uint16_t shard = 0; shard < plan->map->shards_count; shard++) {
            if (plan->map->shards[shard].slots != 0) {
                reach_shard(reach, shard);
            }
        }
    }
    if (!needs_whole_database(command->command->command)) {
        cluster_each_owning_slot(plan->connection, planned->database, command, reach_slot, reach);
    }
    if (!reach->has_slot) {
        reach_slot(reach, SLOT_ANCHOR);
    }
    return needs_all;
}

/* Lists the request's commands, each with its database. */
static void list_commands(struct plan *plan, const struct request *request) {
    const struct connection *connection = plan->connection;
    const struct transaction *transaction = connection->transaction;
    plan->is_exec = (request->command->command->rules & RULE_RUNS_QUEUE) != 0;
    plan->commands_count = plan->is_exec ? transaction->commands_count : 1;
    plan->commands = memory_alloc_zeroed((plan->commands_count + 1) * sizeof(*plan->commands));
    uint32_t database = connection->database;
    for (uint32_t i = 0; i < plan->commands_count; i++) {
        struct plan_command *planned = &plan->commands[i];
        planned->command =
            plan->is_exec ? transaction->commands[i] : request_command(connection, request);
        planned->database = database;
        reply_init(&planned->fixed, connection->reply.protocol);
        database = databases_behind(connection, &planned->command, database);
    }
}

/* Whether the first shard's id is below the second one's. Unlike the numbers of shards, this order
 * is the same in all maps, so fronts with different maps cannot wait for each other. */
static bool comes_before(const struct map *map, uint16_t one, uint16_t other) {
    return memcmp(map->shards[one].id, map->shards[other].id, MAP_ID_BYTES) < 0;
}

/* Gives the plan one more part, and keeps the parts' shards in order. The parts are still empty. */
static void insert_shard(struct plan *plan, uint16_t shard) {
    uint32_t place = plan->parts_count++;
    for (; place > 0 && comes_before(plan->map, shard, plan->parts[place - 1].shard); place--) {
        plan->parts[place].shard = plan->parts[place - 1].shard;
    }
    plan->parts[place].shard = shard;
}

/* Makes an empty part for each shard that the commands or the watched keys need. */
static void make_parts(struct plan *plan) {
    const struct transaction *transaction = plan->connection->transaction;
    struct reach reach = {.map = plan->map};
    for (uint32_t i = 0; plan->is_exec && i < transaction->tunnels_count; i++) {
        reach_slot(&reach, transaction->tunnels[i].slot);
    }
    for (uint32_t i = 0; i < plan->commands_count; i++) {
        if (needs_data(plan->commands[i].command.command->command)) {
            reach_command(plan, &plan->commands[i], &reach);
        }
    }
    plan->lacks_owner = reach.lacks_owner;
    plan->parts = memory_alloc_zeroed((reach.count + 1) * sizeof(*plan->parts));
    for (uint16_t shard = 0; shard < plan->map->shards_count; shard++) {
        if ((reach.shards[shard / 64] >> shard % 64 & 1) != 0) {
            struct plan_part *part = &plan->parts[plan->parts_count];
            insert_shard(plan, shard);
            part->database = plan->connection->database;
            reply_init(&part->commands, 2);
            reply_init(&part->answers, 2);
        }
    }
}

void plan_make(struct plan *plan, const struct connection *connection,
               const struct request *request) {
    *plan = (struct plan){.connection = connection,
                          .map = map_borrow(connection->home->node->cluster->map)};
    list_commands(plan, request);
    make_parts(plan);
    for (uint32_t i = 0; i < plan->commands_count && !plan->lacks_owner; i++) {
        plan_cut(plan, &plan->commands[i]);
    }
}

void plan_free(struct plan *plan) {
    for (uint32_t i = 0; i < plan->parts_count; i++) {
        reply_free(&plan->parts[i].commands);
        reply_free(&plan->parts[i].answers);
        buffer_free(&plan->parts[i].messages);
        buffer_free(&plan->parts[i].shown);
    }
    for (uint32_t i = 0; i < plan->commands_count; i++) {
        reply_free(&plan->commands[i].fixed);
    }
    memory_free(plan->parts);
    memory_free(plan->commands);
    buffer_free(&plan->pieces);
    map_return(plan->map);
}

/* ---- parts ---- */

struct plan_part *plan_part_of_shard(const struct plan *plan, uint16_t shard) {
    uint32_t low = 0;
    uint32_t high = shard == MAP_NOBODY ? 0 : plan->parts_count;
    while (low < high) {
        const uint32_t middle = low + (high - low) / 2;
        if (comes_before(plan->map, plan->parts[middle].shard, shard)) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low < plan->parts_count && plan->parts[low].shard == shard ? &plan->parts[low] : NULL;
}

struct plan_part *plan_part_of_key(const struct plan *plan, uint32_t database, struct span key) {
    const uint16_t slot =
        database_set_has(&plan->map->sharded, database) ? slot_of_key(key) : SLOT_ANCHOR;
    return plan_part_of_shard(plan, plan->map->slots[slot].owner);
}

struct reply *plan_add(struct plan *plan, const struct plan_piece *piece) {
    struct plan_part *part = piece->part;
    ASSERT(part != NULL);
    if (part->database != piece->database) {
        reply_array(&part->commands, 2);
        reply_bulk_string(&part->commands, "select");
        reply_bulk_integer(&part->commands, piece->database);
        buffer_append_byte(&part->shown, false);
        part->database = piece->database;
    }
    if (piece->of != NULL) {
        const uint16_t index = (uint16_t)(part - plan->parts);
        if (piece->of->pieces_count++ == 0) {
            piece->of->first_piece = (uint32_t)(plan->pieces.length / sizeof(index));
        }
        buffer_append(&plan->pieces, &index, sizeof(index));
    }
    buffer_append_byte(&part->shown, piece->of != NULL || piece->is_taken);
    part->writes |= piece->writes;
    plan->writes |= piece->writes;
    reply_array(&part->commands, piece->args_count);
    return &part->commands;
}

void plan_add_name(struct plan *plan, uint32_t database, struct span key) {
    struct reply *out =
        plan_add(plan, &(struct plan_piece){.part = plan_part_of_key(plan, database, key),
                                            .database = database,
                                            .args_count = 2});
    reply_bulk_string(out, HELPER_TYPE);
    reply_bulk(out, key);
}

void plan_clear_parts(struct plan *plan) {
    for (uint32_t i = 0; i < plan->parts_count; i++) {
        struct plan_part *part = &plan->parts[i];
        reply_clear(&part->commands);
        buffer_clear(&part->shown);
        part->database = plan->connection->database;
        part->writes = false;
    }
    for (uint32_t i = 0; i < plan->commands_count; i++) {
        plan->commands[i].pieces_count = 0;
    }
    buffer_clear(&plan->pieces);
    plan->writes = false;
}

/* ---- cutting ---- */

/* The row of `cuts` for the command's strategy, or NULL. */
static const struct cut *cut_of(const struct command *row) {
    const bool is_cut =
        row->cross_shard != CROSS_SHARD_COPY && row->cross_shard < sizeof(cuts) / sizeof(cuts[0]);
    return is_cut ? &cuts[row->cross_shard] : NULL;
}

bool plan_finds_key_cut(const struct command *row, struct key_cut *cut) {
    const struct cut *found = cut_of(row);
    if (found == NULL || found->step == 0 || found->piece != NULL) {
        return false;
    }
    *cut = (struct key_cut){.step = found->step, .merge = found->merge};
    return true;
}

bool plan_may_write(const struct plan *plan, const struct plan_command *planned) {
    return needs_has_access(plan->connection->home, &planned->command, ACCESS_EFFECTS);
}

/* The piece of a command for one part. */
static struct plan_piece piece_of(const struct plan *plan, struct plan_command *planned,
                                  struct plan_part *part) {
    return (struct plan_piece){
        .part = part,
        .database = planned->database,
        .args_count = planned->command.args_count,
        .writes = plan_may_write(plan, planned),
        .of = planned,
    };
}

/* Adds the whole command to a part. EVALSHA becomes EVAL, so that a record has the script's
 * text. */
static void add_whole(struct plan *plan, struct plan_command *planned, struct plan_part *part) {
    const struct node *node = plan->connection->home->node;
    const struct queued_command *command = &planned->command;
    const struct plan_piece piece = piece_of(plan, planned, part);
    struct reply *out = plan_add(plan, &piece);
    struct buffer text = BUFFER_EMPTY;
    uint32_t i = 0;
    if (node->script_texts->find(node, command, &text)) {
        reply_bulk_string(
            out, (command->command->command->flags & COMMAND_READONLY) != 0 ? "eval_ro" : "eval");
        reply_bulk(out, buffer_span(&text));
        i = 2;
    }
    buffer_free(&text);
    for (; i < command->args_count; i++) {
        inlet_add_argument(out, command, i);
    }
}

uint32_t plan_keys_end(const struct queued_command *command) {
    return command->args_count + 1 - (uint32_t)-command->command->command->keys[0].last;
}

/* Gives each shard the command with its own keys, which begin at the first argument, and with any
 * arguments after the keys. */
static void add_by_key(struct plan *plan, struct plan_command *planned, const struct cut *cut) {
    const struct queued_command *command = &planned->command;
    uint32_t *counts = memory_alloc_zeroed(plan->parts_count * sizeof(*counts));
    uint16_t *parts = memory_alloc(command->args_count * sizeof(*parts));
    const uint32_t end = plan_keys_end(command);
    for (uint32_t i = 1; i < end; i += cut->step) {
        parts[i] =
            (uint16_t)(plan_part_of_key(plan, planned->database, command->args[i]) - plan->parts);
        counts[parts[i]] += cut->step;
    }
    for (uint32_t i = 0; i < plan->parts_count; i++) {
        if (counts[i] != 0) {
            struct plan_piece piece = piece_of(plan, planned, &plan->parts[i]);
            piece.args_count = 1 + counts[i] + command->args_count - end;
            reply_bulk_string(plan_add(plan, &piece),
                              cut->piece != NULL ? cut->piece : command->command->full_name);
        }
    }
    for (uint32_t i = 1; i < end; i++) {
        inlet_add_argument(&plan->parts[parts[i - (i - 1) % cut->step]].commands, command, i);
    }
    for (uint32_t part = 0; part < plan->parts_count; part++) {
        for (uint32_t i = end; counts[part] != 0 && i < command->args_count; i++) {
            inlet_add_argument(&plan->parts[part].commands, command, i);
        }
    }
    memory_free(parts);
    memory_free(counts);
}

/* Cuts a command that needs several shards. */
static void cut_over_shards(struct plan *plan, struct plan_command *planned) {
    const struct queued_command *command = &planned->command;
    const struct command *row = command->command->command;
    const struct cut *cut = cut_of(row);
    if (cut == NULL && (row->rules & RULE_RUNS_SCRIPT) != 0) {
        plan->error = SCRIPT_DECLARES_SLOTS;
        script_evidence_record_refusal(plan->connection->home, plan->connection, planned->database,
                                       command);
    } else if (cut == NULL &&
               destination_needs_all_slots(plan->connection, planned->database, command)) {
        plan->error = NEEDS_ONE_SHARD;
    } else if (cut == NULL && row->session != NULL) {
        plan->error = CLUSTER_CROSSES_SHARDS;
    } else if (cut == NULL) {
        planned->merge = MERGE_CARRIES;
        plan->carries = true;
    } else if (cut->step == 0) {
        planned->merge = cut->merge;
        for (uint32_t i = 0; i < plan->parts_count; i++) {
            if (plan->map->shards[plan->parts[i].shard].slots != 0) {
                add_whole(plan, planned, &plan->parts[i]);
            }
        }
    } else if ((command->args_count - 1) % cut->step != 0) {
        planned->merge = MERGE_FIXED;
        reply_clear(&planned->fixed);
        reply_error_format(&planned->fixed, "ERR wrong number of arguments for '%s' command",
                           row->name);
        for (uint32_t i = 1; i < command->args_count; i += cut->step) {
            plan_add_name(plan, planned->database, command->args[i]); /* No part may be empty. */
        }
    } else {
        planned->merge = cut->merge;
        add_by_key(plan, planned, cut);
    }
}

void plan_cut(struct plan *plan, struct plan_command *planned) {
    const struct command *row = planned->command.command->command;
    if (!needs_data(row)) {
        planned->merge = MERGE_FRONT;
        return;
    }
    struct reach reach = {.map = plan->map};
    plan->needs_all_slots |= reach_command(plan, planned, &reach);
    plan->has_script |= (row->rules & RULE_RUNS_SCRIPT) != 0;
    if (reach.count > 1 || destination_is_watch(planned->command.command)) {
        cut_over_shards(plan, planned);
        return;
    }
    planned->merge = MERGE_FIRST;
    for (uint32_t i = 0; i < plan->parts_count; i++) {
        const uint16_t shard = plan->parts[i].shard;
        if ((reach.shards[shard / 64] >> shard % 64 & 1) != 0) {
            add_whole(plan, planned, &plan->parts[i]);
        }
    }
}
