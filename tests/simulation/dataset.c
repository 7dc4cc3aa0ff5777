#include "tests/simulation/dataset.h"

#include "base/assertion.h"
#include "base/memory.h"
#include "core/commands/families.h"
#include "core/store/image/digest.h"
#include "node/worker/connection/denial_log.h"
#include "node/worker/connection/gate.h"
#include "node/worker/connection/slow_log.h"
#include "node/worker/connection/work_budget.h"
#include "node/worker/slots/cutting.h"
#include "node/worker/store/recording.h"
#include "node/worker/tick/worker_setup.h"
#include "tests/simulation/drill.h"

/* Time does not pass while something runs. */
static int64_t no_clock(void) {
    return 1;
}

/* ---- lifecycle ---- */

struct dataset *dataset_new(const struct dataset_plan *plan) {
    const uint64_t seeds[2] = {plan->seed, ~plan->seed};
    struct dataset *dataset = memory_alloc_zeroed(sizeof(*dataset));
    struct node *node = &dataset->node;
    dataset->seed = plan->seed;
    store_options_init(&dataset->store_options);
    worker_options_init(&dataset->options);
    node->worker_count = plan->workers;
    node->keyspace = keyspace_new(&dataset->store_options, plan->workers, plan->databases, seeds);
    node->commands = command_table_new(data_command_families, data_command_families_count);
    node->options = &dataset->options;
    node->store_options = &dataset->store_options;
    users_init(&node_state_writable(node)->users);
    denial_log_init(&node->denials);
    stop_init(&node->stop);
    quorum_init(&node->quorum, NULL, NULL);
    slow_log_init(&node->slow_log);
    work_budget_init(&node->work_budget);
    for (uint32_t i = 0; i < plan->workers; i++) {
        struct worker *worker = worker_new(node, i);
        ASSERT(worker != NULL);
        node->workers[i] = worker;
        worker->executor.clock_us = no_clock;
        random_seed(&worker->random, plan->seed + i);
        recording_configure(worker);
        drill_attach(worker_store(worker));
    }
    dataset_set_time(dataset, plan->now_ms);
    return dataset;
}

void dataset_free(struct dataset *dataset) {
    struct node *node = &dataset->node;
    if (node_state(node)->cutting != NULL) {
        cutting_end(node_state(node)->cutting);
    }
    struct cold_space *spaces[sizeof(node->workers) / sizeof(node->workers[0])] = {NULL};
    for (uint32_t i = 0; i < node->worker_count; i++) {
        spaces[i] = drill_space_of(node->keyspace->stores[i]);
        worker_free(node->workers[i]);
    }
    slow_log_free(&node->slow_log);
    denial_log_free(&node->denials);
    users_free(&node_state_writable(node)->users);
    stop_destroy(&node->stop);
    keyspace_free(node->keyspace);
    for (uint32_t i = 0; i < node->worker_count; i++) {
        drill_space_free(spaces[i]);
    }
    command_table_free((struct command_table *)(uintptr_t)node->commands);
    store_options_clear(&dataset->store_options);
    worker_options_clear(&dataset->options);
    memory_free(dataset);
}

void dataset_set_time(struct dataset *dataset, int64_t now_ms) {
    for (uint32_t i = 0; i < dataset->node.worker_count; i++) {
        struct worker *worker = dataset->node.workers[i];
        worker->now_ms = now_ms;
        store_tick(worker_store(worker), now_ms);
        drill_step(worker_store(worker));
    }
}

/* ---- commands ---- */

void dataset_command_add(struct dataset_command *command, struct span argument) {
    ASSERT(command->count < DATASET_ARGS_MAX);
    uint32_t i = command->count++;
    if (argument.length < BLOCK_BYTES_MIN) {
        command->args[i] = span_of(memory_copy(argument.bytes, argument.length), argument.length);
        return;
    }
    struct block *block = block_try_new(argument.length);
    ASSERT(block != NULL);
    memcpy(block->bytes, argument.bytes, argument.length);
    block->length = argument.length;
    command->blocks[i] = block;
    command->args[i] = block_span(block);
}

void dataset_command_clear(struct dataset_command *command) {
    for (uint32_t i = 0; i < command->count; i++) {
        if (command->blocks[i] != NULL) {
            block_release(command->blocks[i]);
        } else {
            memory_free((void *)(uintptr_t)command->args[i].bytes);
        }
    }
    *command = (struct dataset_command){0};
}

static const struct command *subcommand_of(const struct command *row, struct span word) {
    for (row = row->subcommands; row->name != NULL; row++) {
        if (span_is(word, row->name)) {
            return row;
        }
    }
    ASSERT(false);
    return NULL;
}

static const struct command *row_of(const struct dataset_command *command) {
    for (size_t family = 0; family < data_command_families_count; family++) {
        for (const struct command *row = data_command_families[family]; row->name != NULL; row++) {
            if (span_is(command->args[0], row->name)) {
                return row->subcommands == NULL ? row : subcommand_of(row, command->args[1]);
            }
        }
    }
    ASSERT(false);
    return NULL;
}

/* Of all keys; -1: there are none, or of several workers. */
static int owner_of(const struct keyspace *keyspace, const struct dataset_command *command) {
    uint32_t indexes[DATASET_ARGS_MAX];
    int count =
        command_keys(row_of(command), command->args, command->count, indexes, DATASET_ARGS_MAX);
    int owner = -1;
    for (int i = 0; i < count; i++) {
        int other = keyspace->owners[slot_of_key(command->args[indexes[i]])];
        if (owner >= 0 && owner != other) {
            return -1;
        }
        owner = other;
    }
    return owner;
}

struct worker *dataset_worker_of(const struct dataset *dataset,
                                 const struct dataset_command *command) {
    int owner = owner_of(dataset->node.keyspace, command);
    return owner < 0 ? NULL : dataset->node.workers[owner];
}

void dataset_run(struct worker *worker, const struct dataset_command *command) {
    struct reply reply;
    reply_init(&reply, 2);
    struct call call = {
        .environment = &worker->executor.environment,
        .command = row_of(command),
        .args = command->args,
        .blocks = command->blocks,
        .args_count = command->count,
        .database = command->database,
        .reply = &reply,
        .now_ms = worker->now_ms,
    };
    ASSERT(command_arity_fits(call.command, call.args_count));
    executor_run(&worker->executor, &call);
    ASSERT(reply_bytes(&reply) != 0);
    reply_free(&reply);
    drill_step(worker_store(worker));
}

/* ---- digests ---- */

static void look_at(struct dataset *dataset, uint16_t slot) {
    const struct store *store = keyspace_store(dataset->node.keyspace, slot);
    uint64_t digest = digest_slot(store, slot, dataset->seed);
    dataset->digest += digest - dataset->digests[slot];
    dataset->digests[slot] = digest;
}

/* A slot that holds nothing has the digest 0: of so few keys most do not. */
uint64_t dataset_digest(struct dataset *dataset) {
    const struct keyspace *keyspace = dataset->node.keyspace;
    memset(dataset->digests, 0, sizeof(dataset->digests));
    dataset->digest = 0;
    for (uint32_t i = 0; i < keyspace->store_count; i++) {
        const struct store *store = keyspace->stores[i];
        for (uint32_t database = 0; database < keyspace->database_count; database++) {
            for (uint32_t slot = store_next_slot(store, database, store->slot_first); slot < SLOTS;
                 slot = store_next_slot(store, database, slot + 1)) {
                look_at(dataset, (uint16_t)slot);
            }
        }
    }
    return dataset->digest;
}

uint64_t dataset_digest_changed(struct dataset *dataset, const struct worker *worker) {
    if (worker->gate.has_changed_all) {
        return dataset_digest(dataset);
    }
    for (uint32_t i = 0; i < worker->gate.changed_count; i++) {
        look_at(dataset, worker->gate.changed_slots[i]);
    }
    return dataset->digest;
}
