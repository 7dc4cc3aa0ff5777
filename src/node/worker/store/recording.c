#include "node/worker/store/recording.h"

#include "base/paging.h"
#include "node/worker/connection/gate.h"
#include "node/worker/slots/replica_expiry.h"
#include "node/worker/store/notes.h"

#include <string.h>

/* The usual size of a log record without its key, field and value. */
#define RECORD_HEAD_BYTES 8

/* Adds a log record with a very large value to the batch. The value's copy is a paged block. */
static void write_paged(struct worker *worker, struct effect_record entry) {
    struct block *block = NULL;
    if (paging_try_reserve_block(&block, entry.effect.value.length)) {
        block->length = entry.effect.value.length;
        memcpy(block->bytes, entry.effect.value.bytes, block->length);
        entry.effect.block = block;
        entry.effect.value = block_span(block);
    }
    gate_record(worker, &entry);
    block_release(block);
}

/* Observes an effect on a primary: adds its log record to the worker's batch, and counts it. */
static void record(void *context, const struct call *call, const struct place *place,
                   const struct effect *effect) {
    struct worker *worker = context;
    size_t size_bytes = effect->field.length + effect->value.length;
    if (worker->running != NULL && gate_is_write(call)) {
        worker->running->flags |= CONNECTION_HAS_WRITTEN | CONNECTION_WROTE;
        worker->running->pacing.recent_bytes += size_bytes;
    }
    struct effect_record entry = {.effect = *effect, .slot = EFFECT_NODE_SLOT};
    if (LIKELY(place != NULL)) {
        size_bytes += place->key.length;
        entry.key = place->key;
        entry.database = place->database;
        entry.slot = place->slot;
        gate_open_slot(worker, place->slot);
        if (LIKELY(!effect_is_of_record(effect->kind))) {
            notes_count_key(worker, call, place, effect);
        }
    } else {
        gate_open_all(worker);
    }
    executor_count_log(&worker->executor, call->command, RECORD_HEAD_BYTES + size_bytes);
    if (UNLIKELY(effect->value.length >= PACING_HEAVY_BYTES)) {
        worker->may_hold = true; /* The rest of this tick could fill the WAL. */
        if (effect->value.length >= PAGING_BUFFER_BYTES_MIN && effect->block == NULL) {
            write_paged(worker, entry);
            return;
        }
    }
    gate_record(worker, &entry);
}

/* Observes an effect on a replica: logs it unless the log is a copy of the primary's, and remembers
 * the expiries that the replica's own clients set. */
static void record_of_replica(void *context, const struct call *call, const struct place *place,
                              const struct effect *effect) {
    const struct worker *worker = context;
    if (node_state(worker->node)->log != NULL && !node_state(worker->node)->is_replica) {
        record(context, call, place, effect);
    }
    if (place != NULL && !call->is_of_primary && !effect_is_of_record(effect->kind)) {
        replica_expiry_note(worker->node, place, effect);
    }
}

/* Observes an effect on a primary that has a watch. */
static void record_watched(void *context, const struct call *call, const struct place *place,
                           const struct effect *effect) {
    const struct worker *worker = context;
    const struct node_state *state = node_state(worker->node);
    if (state->log != NULL) {
        record(context, call, place, effect);
    }
    state->watch->written(state->watch->context, worker, place, effect);
}

/* Each case has its own observer of effects, so that a usual write checks for none of the
 * others. */
static void choose_recorder(struct worker *worker) {
    const struct node_state *state = node_state(worker->node);
    struct call_observer *observer = &worker->executor.environment.observer;
    if (node_is_led(worker->node)) {
        observer->effect = record_of_replica;
    } else if (state->watch != NULL) {
        observer->effect = record_watched;
    } else {
        observer->effect = state->log == NULL ? NULL : record;
    }
}

void recording_set_watch(struct node *node, const struct write_watch *watch) {
    ASSERT(node_is_stopped(node));
    node_state_writable(node)->watch = watch;
    for (uint32_t i = 0; i < node->worker_count; i++) {
        choose_recorder(node->workers[i]);
    }
}

void recording_configure(struct worker *worker) {
    ASSERT(node_is_stopped(worker->node));
    struct call_observer *observer = &worker->executor.environment.observer;
    observer->context = worker;
    choose_recorder(worker);
    observer->databases =
        node_state(worker->node)->log == NULL ? notes_report_flush : notes_count_databases;
    observer->large_deletion = node_state(worker->node)->log == NULL ? NULL : notes_mark_command;
    if (!node_is_led(worker->node)) {
        replica_expiry_forget(worker);
    }
    gate_follow_log(worker);
}
