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
    node_state_writable(node)->has_own_pause = true;
    node_apply_pauses(node);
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
    node_state_writable(node)->has_own_pause = false;
    node_end_pause(node);
}
