#include "node/worker/slots/slot_load.h"

#include "base/memory.h"

void slot_load_begin(struct node *node) {
    node->slot_loads = memory_alloc_zeroed(SLOTS * sizeof(*node->slot_loads));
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

/* On the wire: what was parsed and its large values, or what the arguments alone take. */
static size_t request_bytes(const struct queued_command *command, const struct request *known) {
    size_t bytes = known == NULL ? line_bytes(command->args_count) : known->bytes;
    for (uint32_t i = 0; i < command->args_count; i++) {
        size_t length = command->args[i].length;
        if (known == NULL) {
            bytes += line_bytes(length) + length + 2;
        } else if (command->blocks != NULL && command->blocks[i] != NULL) {
            bytes += length;
        }
    }
    return bytes;
}

void slot_load_count_rarely(const struct worker *worker, const struct slot_run *run) {
    struct node *node = worker->node;
    bool is_known = run->known != NULL && run->known->first_key != 0;
    uint32_t slot = is_known ? run->known->first_slot : slot_of(run->command);
    if (slot != SLOTS) {
        slot_load_add(node, (uint16_t)slot, request_bytes(run->command, run->known),
                      run->written_bytes);
        node->slot_loads[slot].cpu_us += (uint64_t)run->duration_us * run->weight;
        node->slot_loads[slot].operations += run->is_timed ? run->weight : 0;
    }
}

struct slot_script slot_load_begin_script(const struct worker *worker,
                                          const struct queued_command *command) {
    struct slot_load *loads = worker->node->slot_loads;
    bool counts = loads != NULL && (command->command->command->rules & RULE_RUNS_SCRIPT) != 0;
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
    return load;
}

void slot_load_forget(struct node *node, uint16_t slot) {
    node->slot_loads[slot] = (struct slot_load){.cpu_us = 0};
    node_slot_writable(node, slot)->read_bytes = 0;
    node_slot_writable(node, slot)->written_bytes = 0;
}
