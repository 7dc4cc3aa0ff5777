#include "node/worker/tick/busy.h"

#include "node/worker/connection/gate.h"
#include "node/worker/running/mail.h"
#include "node/worker/state/connection_state.h"
#include "node/worker/state/worker.h"
#include "node/worker/tick/tick.h"

static void put_aside(struct worker *worker, struct connection *connection) {
    list_remove(&connection->write_link);
    list_push_back(&worker->put_aside, &connection->write_link);
}

/* Hands each connection of the list back to its home, which runs the pending request again. */
static void send_home(struct list *connections) {
    while (!list_is_empty(connections)) {
        struct connection *connection = connection_at(connections->next);
        mail_send(connection->home, connection, connection->home->index);
    }
}

/* No stop begins or goes on before the script has ended. So requests that wait for a stop go home,
 * and are answered like all others while the script is busy. */
static void recall_from_stop(struct worker *worker) {
    struct stop *stop = &worker->node->stop;
    ASSERT(worker_is_alone(worker));
    mutex_lock(&stop->mutex);
    send_home(&stop->waiting);
    mutex_unlock(&stop->mutex);
    if (oplog_batch_bytes(&worker->batch) == 0) { /* Else their replies may depend on the batch. */
        LIST_FOR_EACH(link, &worker->queues.stopping) {
            gate_carry(worker, connection_at(link));
        }
        send_home(&worker->queues.stopping);
    }
}

void busy_begin(struct worker *worker, const char *error, bool has_written) {
    /* So what others have changed in this tick can be answered. What a transaction has changed
     * before the script began stays with what comes behind it. */
    if (!has_written && !worker->gate.group.is_open) {
        gate_append(worker);
    } else if (node_state(worker->node)->log != NULL) {
        oplog_seal(node_state(worker->node)->log, OPLOG_NOW); /* It has nothing of the script. */
    }
    recall_from_stop(worker);
    if (oplog_batch_bytes(&worker->batch) != 0) {
        while (!list_is_empty(&worker->writable)) {
            put_aside(worker, LIST_ENTRY(worker->writable.next, struct connection, write_link));
        }
    }
    /* The script uses its reply. */
    struct connection *running = worker->running;
    if (running != NULL && running->home == worker) {
        put_aside(worker, running);
    }
    node_state_writable(worker->node)->busy_error = error;
}

/* The requests that are answered here use fields of the worker that belong to the script's run.
 * These fields are put back afterwards. */
void busy_step(struct worker *worker) {
    const struct node *node = worker->node;
    struct connection *running = worker->running;
    uint64_t redacted_args = worker->redacted_args;
    const struct record_group group = worker->gate.group;
    bool is_late = worker->is_late;
    int64_t time_us = worker->time_us;
    worker->is_late = false; /* The script's time stands. */
    for (uint32_t i = 0; i < node->worker_count; i++) {
        worker_serve_busy(node->workers[i]);
    }
    worker->is_late = is_late;
    worker->time_us = time_us;
    gate_resume_group(worker, group);
    worker->redacted_args = redacted_args;
    worker->running = running;
}

void busy_end(struct worker *worker) {
    node_state_writable(worker->node)->busy_error = NULL;
    parking_wake_all(worker->node);
    for (struct list *link; (link = list_pop_front(&worker->put_aside)) != NULL;) {
        list_push_back(&worker->writable, link);
    }
}
