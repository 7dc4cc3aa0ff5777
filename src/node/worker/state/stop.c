#include "node/worker/state/stop.h"

#include "base/assertion.h"
#include "base/io/mutex_ranks.h"
#include "node/worker/state/connection.h"
#include "node/worker/state/connection_state.h"
#include "node/worker/state/node.h"
#include "node/worker/state/worker.h"

void stop_init(struct stop *stop) {
    mutex_init(&stop->mutex, MUTEX_STOP);
    int failed = pthread_cond_init(&stop->changed, NULL) | pthread_cond_init(&stop->halted, NULL);
    ASSERT(failed == 0);
    atomic_init(&stop->is_wanted, false);
    list_init(&stop->waiting);
    list_init(&stop->visits);
    stop->is_asked = false;
    stop->executor = NULL;
    stop->parked_workers = 0;
    stop->gone_workers = 0;
    stop->resting_workers = 0;
    stop->taker = NULL;
    atomic_init(&stop->is_taken, false);
    stop->stops = 0;
    atomic_init(&stop->holder, 0);
    atomic_init(&stop->started_workers, 0);
}

void stop_destroy(struct stop *stop) {
    ASSERT(stop->executor == NULL);
    mutex_destroy(&stop->mutex);
    pthread_cond_destroy(&stop->changed);
    pthread_cond_destroy(&stop->halted);
}

void stop_wait(struct node *node, struct connection *connection) {
    struct stop *stop = &node->stop;
    mutex_lock(&stop->mutex);
    connection_move(connection, CONNECTION_STOP_QUEUED, &stop->waiting);
    atomic_store_explicit(&stop->is_wanted, true, memory_order_release);
    mutex_unlock(&stop->mutex);
}

void stop_ask(struct node *node) {
    struct stop *stop = &node->stop;
    mutex_lock(&stop->mutex);
    stop->is_asked = true;
    atomic_store_explicit(&stop->is_wanted, true, memory_order_release);
    mutex_unlock(&stop->mutex);
}

/* With the mutex. */
static void visit_push(struct node *node, struct visit *visit) {
    ASSERT_HELD(&node->stop.mutex);
    struct stop *stop = &node->stop;
    list_push_back(&stop->visits, &visit->link);
    atomic_store_explicit(&stop->is_wanted, true, memory_order_release);
    loop_wake(node->workers[0]->loop);
}

void stop_post(struct node *node, struct visit *visit) {
    mutex_lock(&node->stop.mutex);
    visit_push(node, visit);
    mutex_unlock(&node->stop.mutex);
}

void stop_visit(struct node *node, void (*run)(void *context), void *context) {
    struct stop *stop = &node->stop;
    /* It lives on the stack of the thread that waits for it. */
    struct visit visit = {.run = run, .context = context, .waits = true};
    mutex_lock(&stop->mutex);
    visit_push(node, &visit);
    while (!visit.is_done) {
        mutex_wait(&stop->changed, &stop->mutex);
    }
    mutex_unlock(&stop->mutex);
}

uint64_t stop_count(struct stop *stop) {
    mutex_lock(&stop->mutex);
    const uint64_t stops = stop->stops;
    mutex_unlock(&stop->mutex);
    return stops;
}

bool stop_is_held(const struct stop *stop) {
    return atomic_load_explicit(&stop->holder, memory_order_relaxed) == (uintptr_t)pthread_self() ||
           atomic_load_explicit(&stop->started_workers, memory_order_relaxed) == 0;
}

void stop_hold(struct stop *stop) {
    atomic_store_explicit(&stop->holder, (uintptr_t)pthread_self(), memory_order_relaxed);
}

void stop_enter(struct worker *worker) {
    if (worker->node->worker_count == 1) {
        stop_hold(&worker->node->stop);
    }
}

void stop_leave(struct worker *worker) {
    struct stop *stop = &worker->node->stop;
    ASSERT_IN_TESTS(node_constants_are_unchanged(worker->node));
    if (worker->node->worker_count == 1) {
        atomic_store_explicit(&stop->holder, 0, memory_order_relaxed);
    }
    mutex_lock(&stop->mutex);
    stop->gone_workers |= worker_bit(worker);
    pthread_cond_broadcast(&stop->halted);
    mutex_unlock(&stop->mutex);
}
