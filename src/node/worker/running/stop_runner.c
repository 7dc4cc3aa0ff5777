#include "node/worker/running/stop_runner.h"

#include "node/worker/connection/gate.h"
#include "node/worker/pubsub/notices.h"
#include "node/worker/running/run_stage.h"
#include "node/worker/slots/applying.h"
#include "node/worker/slots/removal.h"
#include "node/worker/state/connection_state.h"

/* Waits for the condition variable, and then until no takeover is in progress, because the taker
 * may use all of this worker's state. The caller holds the mutex. */
static void rest(struct stop *stop, const struct worker *worker, pthread_cond_t *condition) {
    ASSERT_HELD(&stop->mutex);
    stop->resting_workers |= worker_bit(worker);
    if (stop->taker != NULL) {
        pthread_cond_broadcast(&stop->halted);
    }
    do {
        mutex_wait(condition, &stop->mutex);
    } while (stop->taker != NULL);
    stop->resting_workers &= ~worker_bit(worker);
}

/* Wakes all other workers, and answers their bits. */
static uint64_t wake_others(const struct worker *worker) {
    uint64_t others = node_all_workers(worker->node) & ~worker_bit(worker);
    for (uint64_t left = others; left != 0; left &= left - 1) {
        loop_wake(worker->node->workers[locks_first(left)]->loop);
    }
    return others;
}

/* Whether all workers but the executor stand still. With the mutex. */
static bool are_all_parked(const struct stop *stop) {
    const uint64_t still = stop->parked_workers | stop->gone_workers | worker_bit(stop->executor);
    return (node_all_workers(stop->executor->node) & ~still) == 0;
}

/* Waits until all other workers stand still. With the mutex. */
static void halt(struct stop *stop, const struct worker *executor) {
    ASSERT_HELD(&stop->mutex);
    wake_others(executor);
    while (stop->taker != NULL || !are_all_parked(stop)) {
        rest(stop, executor, &stop->halted);
    }
}

/* All other workers stand still now. */
static void begin_alone(struct worker *executor) {
    stop_hold(&executor->node->stop);
    locks_begin_alone(executor);
}

/* Before the others go on: does for all stores what a release of their locks would do. */
static void end_alone(struct worker *executor) {
    const struct node *node = executor->node;
    gate_append(executor);
    worker_publish_memory(executor);
    for (uint32_t i = 0; i < node->worker_count; i++) {
        removal_note_keys(node->workers[i]);
        if (node->workers[i]->has_leaving) {
            notices_send(node->workers[i]);
        }
    }
    locks_end_alone(executor);
    ASSERT_IN_TESTS(node_constants_are_unchanged(node));
    if (node->worker_count > 1) {
        atomic_store_explicit(&executor->node->stop.holder, 0, memory_order_relaxed);
    }
}

/* Takes the next connection that waits for the stop, or returns NULL. The others stay in the list,
 * where a script that becomes busy finds them (busy.h). */
static struct connection *take_call(struct stop *stop) {
    mutex_lock(&stop->mutex);
    struct connection *connection =
        list_is_empty(&stop->waiting)
            ? NULL
            : connection_dequeue(&stop->waiting, CONNECTION_STOP_QUEUED, CONNECTION_RUNNING);
    mutex_unlock(&stop->mutex);
    return connection;
}

/* Runs the waiting calls, and the visits that waited when the stop began. Clients that wait for a
 * ready key come before each call. The stores of a replica are first brought to one moment. */
static void execute(struct stop *stop, struct worker *worker) {
    ASSERT_IN_TESTS(stop->executor == NULL);
    ASSERT_IN_TESTS(stop->taker == NULL);
    struct list visits;
    struct list done;
    list_init(&visits);
    list_init(&done);
    for (struct list *link; (link = list_pop_front(&stop->visits)) != NULL;) {
        list_push_back(&visits, link);
    }
    stop->executor = worker;
    stop->is_asked = false;
    stop->parked_workers = 0;
    stop->stops++;
    halt(stop, worker);
    mutex_unlock(&stop->mutex);

    begin_alone(worker);
    worker_read_clock(worker);
    if (node_state(worker->node)->is_replica) {
        applying_catch_up(worker, node_all_workers(worker->node));
    }
    serving_step(worker);
    for (struct connection *connection; (connection = take_call(stop)) != NULL;) {
        worker_run_stopped(worker, connection);
        serving_step(worker);
    }
    gate_append(worker);
    for (struct list *link; (link = list_pop_front(&visits)) != NULL;) {
        struct visit *visit = LIST_ENTRY(link, struct visit, link);
        bool waits = visit->waits;
        visit->run(visit->context);
        parking_wake_all(worker->node);
        if (waits) {
            list_push_back(&done, link);
        }
    }
    end_alone(worker);

    mutex_lock(&stop->mutex);
    for (struct list *link; (link = list_pop_front(&done)) != NULL;) {
        LIST_ENTRY(link, struct visit, link)->is_done = true;
    }
    stop->executor = NULL;
    pthread_cond_broadcast(&stop->changed);
}

/* Waits for the end of the current stop. The last worker to arrive wakes the executor. */
static void stand_still(struct stop *stop, const struct worker *worker) {
    uint64_t number = stop->stops;
    stop->parked_workers |= worker_bit(worker);
    if (are_all_parked(stop)) {
        pthread_cond_broadcast(&stop->halted);
    }
    while (stop->executor != NULL && stop->stops == number) {
        rest(stop, worker, &stop->changed);
    }
}

bool stop_serve(struct worker *worker) {
    struct stop *stop = &worker->node->stop;
    if (!atomic_load_explicit(&stop->is_wanted, memory_order_acquire)) {
        return false;
    }
    ASSERT_IN_TESTS(worker->locks.taken == 0);
    ASSERT_IN_TESTS(oplog_batch_bytes(&worker->batch) == 0);
    worker_publish_memory(worker); /* The tick has changed it. */
    mutex_lock(&stop->mutex);
    for (;;) {
        if (stop->taker != NULL) {
            rest(stop, worker, &stop->changed);
        } else if (stop->executor != NULL) {
            stand_still(stop, worker);
        } else if (stop->is_asked || !list_is_empty(&stop->waiting) ||
                   !list_is_empty(&stop->visits)) {
            execute(stop, worker);
        } else {
            atomic_store_explicit(&stop->is_wanted, false, memory_order_release);
            break;
        }
    }
    mutex_unlock(&stop->mutex);
    gate_follow(worker);
    return true;
}

void stop_take_over(struct worker *worker) {
    struct stop *stop = &worker->node->stop;
    mutex_lock(&stop->mutex);
    ASSERT(stop->taker == NULL && !worker->is_alone);
    stop->taker = worker;
    atomic_store_explicit(&stop->is_taken, true, memory_order_release);
    atomic_store_explicit(&stop->is_wanted, true, memory_order_release);
    uint64_t others = wake_others(worker);
    while ((others & ~(stop->resting_workers | stop->gone_workers)) != 0) {
        mutex_wait(&stop->halted, &stop->mutex);
    }
    mutex_unlock(&stop->mutex);
    begin_alone(worker);
}

void stop_give_back(struct worker *worker) {
    struct stop *stop = &worker->node->stop;
    ASSERT(node_is_stopped(worker->node));
    ASSERT_IN_TESTS(worker->is_alone);
    serving_step(worker);
    end_alone(worker);
    gate_follow(worker);
    mutex_lock(&stop->mutex);
    stop->taker = NULL;
    atomic_store_explicit(&stop->is_taken, false, memory_order_release);
    pthread_cond_broadcast(&stop->halted); /* An executor may be waiting. */
    pthread_cond_broadcast(&stop->changed);
    mutex_unlock(&stop->mutex);
}
