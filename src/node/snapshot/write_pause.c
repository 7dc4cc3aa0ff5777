#include "node/snapshot/write_pause.h"

#include "node/worker/connection/connection_control.h"
#include "node/worker/connection/gate.h"
#include "node/worker/state/progress.h"
#include "node/worker/state/worker.h"

void write_pause_begin(struct write_pause *pause) {
    ASSERT(node_is_stopped(pause->node));
    struct node *node = pause->node;
    if (pause->holders++ > 0) {
        return;
    }
    progress_await_begin(node);
    pause->mode = atomic_load(&node_state(node)->pause_mode);
    pause->until_ms = atomic_load(&node_state(node)->pause_until_ms);
    if (pause->mode == PAUSE_NONE) {
        atomic_store(&node_state_writable(node)->pause_mode, PAUSE_WRITE);
    }
    atomic_store(&node_state_writable(node)->pause_until_ms, INT64_MAX);
    for (uint32_t i = 0; i < node->worker_count; i++) {
        node->workers[i]->is_paused = true;
    }
}

/* A CLIENT PAUSE goes on, if it was on: each worker sees when its time is over. */
void write_pause_end(struct write_pause *pause) {
    ASSERT(node_is_stopped(pause->node));
    struct node *node = pause->node;
    ASSERT(pause->holders > 0);
    if (--pause->holders > 0) {
        return;
    }
    progress_await_end(node);
    atomic_store(&node_state_writable(node)->pause_mode, pause->mode);
    atomic_store(&node_state_writable(node)->pause_until_ms, pause->until_ms);
    for (uint32_t i = 0; i < node->worker_count; i++) {
        worker_end_pause(node->workers[i]);
        node->workers[i]->is_paused = pause->mode != PAUSE_NONE;
        loop_wake(node->workers[i]->loop);
    }
}
