#include "node/worker/slots/slot_load.h"

#include "base/memory.h"

/* Places between two workers' figures, which keeps them in different cache lines. */
#define WHOLE_DISTANCE 4

void slot_load_begin(struct node *node) {
    node->slot_loads = memory_alloc_zeroed((SLOTS + WHOLE_DISTANCE * (size_t)KEYSPACE_STORES_MAX) *
                                           sizeof(*node->slot_loads));
}

/* The figures of a worker's commands in whole databases. */
static struct slot_load *whole_load(const struct node *node, uint32_t worker_index) {
    return &node->slot_loads[SLOTS + WHOLE_DISTANCE * worker_index];
}

void slot_load_end(struct node *node) {
    memory_free(node->slot_loads);
    node->slot_loads = NULL;
}

/* Of its first key, or SLOTS. */
static uint32_t slot_of(const struct queued_command *command) {
    uint32_t first;
    int keys =
        command_keys(command->command->command, command->args, command->args_count, &first, 1);
    return keys < 1 ? SLOTS : slot_of_key(command->args[first]);
}

static size_t line_bytes(size_t number) {
    size_t bytes = sizeof("$0\r\n") - 1;
    for (; number >= 10; number /= 10) {
        bytes++;
    }
    return bytes;
}

/* Returns the size that the command would have on the wire. */
static size_t command_bytes(const struct queued_command *command) {
    size_t bytes = line_bytes(command->args_count);
    for (uint32_t i = 0; i < command->args_count; i++) {
        bytes += line_bytes(command->args[i].length) + command->args[i].length + 2;
    }
    return bytes;
}

void slot_load_count_rarely(const struct worker *worker, const struct slot_run *run) {
    struct node *node = worker->node;
    bool is_known = run->known != NULL && run->known->first_key != 0;
    uint32_t slot = is_known ? run->known->first_slot : slot_of(run->command);
    const bool is_whole = keyspace_keeps_whole(node->keyspace, run->database);
    /* A blocked command may be served from a later key, without the store of its first one. */
    if (slot == SLOTS || (!is_whole && !worker_has_slot(worker, (uint16_t)slot))) {
        return;
    }
    struct slot_load *load = &node->slot_loads[slot];
    const size_t read_bytes = run->known != NULL ? run->known->bytes : command_bytes(run->command);
    if (is_whole) {
        load = whole_load(node, worker->index);
        load->read_bytes += read_bytes;
        load->written_bytes += run->written_bytes;
    } else {
        slot_load_add(node, (uint16_t)slot, read_bytes, run->written_bytes);
    }
    load->cpu_us += (uint64_t)run->duration_us * run->weight;
    load->operations += run->is_timed ? run->weight : 0;
}

struct slot_script slot_load_begin_script(const struct worker *worker, uint32_t database,
                                          const struct queued_command *command) {
    struct slot_load *loads = worker->node->slot_loads;
    bool counts = loads != NULL && (command->command->command->rules & RULE_RUNS_SCRIPT) != 0;
    if (counts && keyspace_keeps_whole(worker->node->keyspace, database)) {
        struct slot_load *load = whole_load(worker->node, worker->index);
        return (struct slot_script){.load = load, .cpu_us = load->cpu_us};
    }
    uint32_t slot = counts ? slot_of(command) : SLOTS;
    if (slot == SLOTS || !worker_has_slot(worker, (uint16_t)slot)) {
        return (struct slot_script){.load = NULL};
    }
    return (struct slot_script){.load = &loads[slot], .cpu_us = loads[slot].cpu_us};
}

struct slot_load slot_load_read(const struct node *node, uint16_t slot) {
    struct slot_load load = node->slot_loads[slot];
    load.read_bytes += node_slot(node, slot)->read_bytes;
    load.written_bytes += node_slot(node, slot)->written_bytes;
    for (uint32_t i = 0; slot == SLOT_ANCHOR && node_is_stopped(node) && i < node->worker_count;
         i++) {
        const struct slot_load *whole = whole_load(node, i);
        load.read_bytes += whole->read_bytes;
        load.written_bytes += whole->written_bytes;
        load.cpu_us += whole->cpu_us;
        load.operations += whole->operations;
    }
    return load;
}

void slot_load_forget(struct node *node, uint16_t slot) {
    node->slot_loads[slot] = (struct slot_load){.cpu_us = 0};
    node_slot_writable(node, slot)->read_bytes = 0;
    node_slot_writable(node, slot)->written_bytes = 0;
    for (uint32_t i = 0; slot == SLOT_ANCHOR && i < node->worker_count; i++) {
        *whole_load(node, i) = (struct slot_load){.cpu_us = 0};
    }
}
