#include "node/worker/tick/worker_setup.h"

#include "base/io/clock.h"
#include "base/memory.h"
#include "core/store/adaptive/rebase.h"
#include "node/worker/cold/cold_reads.h"
#include "node/worker/cold/fetching.h"
#include "node/worker/connection/connection_output.h"
#include "node/worker/connection/quorum_gate.h"
#include "node/worker/connection/shared_pushes.h"
#include "node/worker/hot/hot_keys.h"
#include "node/worker/hot/hot_tracking.h"
#include "node/worker/pubsub/notices.h"
#include "node/worker/pubsub/pubsub.h"
#include "node/worker/running/holds.h"
#include "node/worker/running/mail.h"
#include "node/worker/running/parsing.h"
#include "node/worker/slots/applying.h"
#include "node/worker/slots/loading.h"
#include "node/worker/slots/removal.h"
#include "node/worker/slots/replica_expiry.h"
#include "node/worker/state/connection_state.h"
#include "node/worker/state/deadlines.h"
#include "node/worker/state/read_leases.h"
#include "node/worker/state/trackers.h"
#include "node/worker/state/worker.h"
#include "node/worker/tick/connection_life.h"
#include "node/worker/tick/listeners.h"

#include <string.h>

/* ---- options ---- */

void worker_configure(struct worker *worker) {
    ASSERT(node_is_stopped(worker->node));
    const struct worker_options *options = worker->node->options;
    worker->executor.tracks_latency = options->latency_tracking;
    hot_keys_configure(worker);
    read_leases_follow_quorum(worker->node);
    hot_tracking_configure(worker);
    worker_configure_notes(worker);
    rebase_follow_policy(worker->node->keyspace);
    removal_note_keys(worker);
    pubsub_notify_configure(worker);
    applying_note_listeners(worker);
    LIST_FOR_EACH(link, &worker->connections) {
        struct connection *connection = LIST_ENTRY(link, struct connection, link);
        connection_limit_reply(connection);
        quorum_gate_configure(connection);
    }
}

void worker_configure_all(const struct node *node) {
    for (uint32_t i = 0; i < node->worker_count; i++) {
        if (node->workers[i] != NULL) {
            worker_configure(node->workers[i]);
        }
    }
}

/* ---- lifecycle ---- */

/* Calls `visit` with each queue of connections. */
static void each_queue(struct worker_queues *queues, void (*visit)(struct list *queue)) {
    struct list *const lists[] = {&queues->readable,    &queues->read_backlog, &queues->runnable,
                                  &queues->run_backlog, &queues->group,        &queues->suspended,
                                  &queues->blocked,     &queues->lookers,      &queues->awaiting,
                                  &queues->overdue,     &queues->stopping};
    for (size_t i = 0; i < sizeof(lists) / sizeof(lists[0]); i++) {
        visit(lists[i]);
    }
    for (uint32_t i = 0; i < KEYSPACE_STORES_MAX; i++) {
        visit(&queues->leaving[i]);
    }
}

struct worker *worker_new(struct node *node, uint32_t index) {
    struct worker *worker = memory_alloc_aligned(CACHE_LINE_BYTES, sizeof(*worker));
    memset(worker, 0, sizeof(*worker));
    worker->node = node;
    worker->index = index;
    worker->tick.requests_max = TICK_REQUESTS_MAX;
    worker->private_store = node->keyspace->stores[index];
    worker_store(worker)->background = node->background;
    worker_store(worker)->watches.alarm = &worker->may_hold;
    worker->loop = loop_new();
    if (worker->loop == NULL) {
        memory_free(worker);
        return NULL;
    }
    worker->removal.memory_ceiling = UINT64_MAX;
    worker->locks.usable = node->worker_count == 1;
    atomic_init(&worker->has_chores, true);
    mailbox_init(&worker->mail.posts);
    mailbox_init(&worker->mail.store_posts);
    mailbox_init(&worker->mail.travellers);
    mailbox_init(&worker->mail.newcomers);
    uint64_t seed = 0;
    random_seed_bytes(&seed, sizeof(seed));
    random_seed(&worker->random, seed);
    executor_init(&worker->executor, node->commands, clock_monotonic_us);
    worker->executor.environment = (struct call_environment){
        .usable_stores = &worker->locks.usable,
        .keyspace = node->keyspace,
        .options = node->store_options,
        .random = &worker->random,
    };
    list_init(&worker->connections);
    each_queue(&worker->queues, list_init);
    list_init(&worker->serving.served);
    list_init(&worker->quorum_gates);
    list_init(&worker->writable);
    list_init(&worker->put_aside);
    list_init(&worker->gate.gated);
    worker->gate.due_us = DEADLINE_NEVER;
    parking_init(&worker->parking);
    list_init(&worker->closing);
    list_init(&worker->monitors);
    list_init(&worker->spares.lists);
    worker->pubsub = pubsub_new(worker);
    worker->notices = notices_new();
    shared_pushes_join(worker);
    worker_configure(worker);
    worker_read_clock(worker);
    store_tick(worker_store(worker), worker->now_ms);
    worker->steady_ms = clock_monotonic_us() / 1000;
    return worker;
}

static void drop_queue(struct list *queue) {
    connection_move_all(queue, CONNECTION_DROPPED, NULL);
}

/* Connections of any home leave the places where they wait to run here. */
static void drop_travellers(struct worker *worker) {
    mailbox_take_all(&worker->mail.travellers);
    fetching_end(worker);
    each_queue(&worker->queues, drop_queue);
    parking_end(worker);
}

static void end_remote(struct worker *worker) {
    worker_run_remote(worker, REMOTE_END);
}

/* Lets go of what workers hold of each other: all threads have ended, the worker may be the first
 * of several to be freed, and connections may be anywhere. */
static void part(const struct node *node) {
    void (*const steps[])(struct worker *) = {drop_travellers, end_remote,
                                              mail_run_posts,  worker_close_connections,
                                              mail_run_posts,  mail_run_store_posts};
    for (size_t step = 0; step < sizeof(steps) / sizeof(steps[0]); step++) {
        for (uint32_t i = 0; i < node->worker_count; i++) {
            if (node->workers[i] != NULL) {
                steps[step](node->workers[i]);
            }
        }
    }
}

void worker_free(struct worker *worker) {
    if (TARN_CHECKS) {
        holds_check_end(worker);
    }
    worker_listen_stop(worker);
    part(worker->node);
    worker_run_remote(worker, REMOTE_FREE);
    cold_reads_free(worker);
    trackers_free(worker->node);
    worker->node->workers[worker->index] = NULL;
    loop_timer_stop(worker->loop, &worker->housekeeping.cron);
    loop_timer_stop(worker->loop, &worker->removal.timer);
    loop_timer_stop(worker->loop, &worker->cold_timer);
    loop_timer_stop(worker->loop, &worker->compacting.timer);
    loop_timer_stop(worker->loop, &worker->slow_window.timer);
    loop_timer_stop(worker->loop, &worker->deadlines.timer);
    pubsub_free(worker->pubsub);
    notices_free(worker->notices);
    shared_pushes_leave(worker);
    while (worker->spares.inputs_count > 0) {
        memory_free(worker->spares.inputs[--worker->spares.inputs_count]);
    }
    for (struct list *link; (link = list_pop_front(&worker->spares.lists)) != NULL;) {
        request_list_free(LIST_ENTRY(link, struct request_list, link));
    }
    worker_store(worker)->background = NULL;
    worker_store(worker)->watches.alarm = NULL;
    executor_free(&worker->executor);
    oplog_batch_free(&worker->batch);
    key_tally_free(&worker->notes.group_keys);
    buffer_free(&worker->pin_claims.claims);
    loading_forget(worker);
    loop_free(worker->loop);
    replica_expiry_forget(worker);
    memory_free(worker);
}
