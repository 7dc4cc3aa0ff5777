/* Slot load: what clients cost in each slot of a cluster's node: bytes of requests and replies, and
 * processor time. The worker that runs a command counts it for the slot of its keys, which is its
 * own then. Time and the number of operations come from the samples of the executor.
 *
 * Bytes are counted in node_slot(), which each request looks at anyway. What would be too much for
 * the numbers there goes on to node.slot_loads.
 *
 * Commands in whole databases count for SLOT_ANCHOR. They do not lock its store, so each worker has
 * figures of its own for them, behind those of the slots.
 */
#ifndef TARN_WORKER_SLOT_LOAD_H
#define TARN_WORKER_SLOT_LOAD_H

#include "node/worker/state/worker.h"

struct slot_load {
    uint64_t read_bytes;
    uint64_t written_bytes;
    uint64_t cpu_us;
    uint64_t operations;
};

/* Begins to count; before the workers run. */
void slot_load_begin(struct node *node);
void slot_load_end(struct node *node);

/* A run of a command, which began with executor_begin(). */
struct slot_run {
    const struct queued_command *command;
    const struct request *known; /* what is known of its request, or NULL */
    uint32_t database;
    size_t written_bytes;
    bool is_timed;
    int64_t duration_us; /* 0 if it was not timed */
    uint64_t weight;
};

void slot_load_count_rarely(const struct worker *worker, const struct slot_run *run);

static inline void slot_load_add(struct node *node, uint16_t slot, size_t read, size_t written) {
    struct node_slot *place = node_slot_writable(node, slot);
    uint64_t read_bytes = place->read_bytes + (uint64_t)read;
    uint64_t written_bytes = place->written_bytes + (uint64_t)written;
    if (UNLIKELY((read_bytes | written_bytes) > UINT32_MAX)) {
        node->slot_loads[slot].read_bytes += read_bytes;
        node->slot_loads[slot].written_bytes += written_bytes;
        read_bytes = 0;
        written_bytes = 0;
    }
    place->read_bytes = (uint32_t)read_bytes;
    place->written_bytes = (uint32_t)written_bytes;
}

static inline void slot_load_count(const struct worker *worker, const struct slot_run *run) {
    const struct request *known = run->known;
    if (worker->node->slot_loads == NULL) {
        return;
    }
    if (UNLIKELY(known == NULL || known->first_key == 0 || run->is_timed ||
                 keyspace_keeps_whole(worker->node->keyspace, run->database))) {
        slot_load_count_rarely(worker, run);
    } else {
        slot_load_add(worker->node, known->first_slot, known->bytes, run->written_bytes);
    }
}

/* A script's time counts for the slot of its first declared key. What its commands have added to
 * that slot meanwhile is part of that time. */
struct slot_script {
    struct slot_load *load; /* NULL: the command is no such script, or nothing is counted */
    uint64_t cpu_us;        /* before the script */
};
struct slot_script slot_load_begin_script(const struct worker *worker, uint32_t database,
                                          const struct queued_command *command);
static inline void slot_load_end_script(const struct slot_script *script, uint64_t duration_us) {
    if (script->load != NULL && script->load->cpu_us < script->cpu_us + duration_us) {
        script->load->cpu_us = script->cpu_us + duration_us;
    }
}

/* On the slot's worker, or under a stop. Only under a stop do whole databases count. */
struct slot_load slot_load_read(const struct node *node, uint16_t slot);
void slot_load_forget(struct node *node, uint16_t slot);

#endif
