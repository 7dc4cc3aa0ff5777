#include "node/forwarding/link_vacancy.h"

#include "base/io/clock.h"
#include "base/memory.h"
#include "node/forwarding/forward_link.h"
#include "node/worker/connection/connection_output.h"

/* Sends the output that the worker's subscribers have been waiting for. */
static void release_output(struct worker *worker, struct post *post) {
    LIST_FOR_EACH(link, &worker->connections) {
        struct connection *connection = LIST_ENTRY(link, struct connection, link);
        if (!connection->is_away && connection->subscriptions != NULL) {
            connection_mark_output(connection);
        }
    }
    memory_free(post);
}

/* Stops counting the link's promise. The node's last promise releases the subscribers. */
static void unbind(struct forward_link *link) {
    struct node *node = link->forwarding->worker->node;
    link->is_bound = false;
    if (atomic_fetch_sub(&node->counters.vacancy_promises, 1) != 1 || link->forwarding->is_over) {
        return;
    }
    for (uint32_t i = 0; i < node->worker_count; i++) {
        struct post *post = memory_alloc_zeroed(sizeof(*post));
        post->run = release_output;
        worker_post(node->workers[i], post);
    }
}

/* Whether the node has no subscribers, and has had none recently. */
static bool is_vacant(const struct worker *worker) {
    const struct node_counters *counters = &worker->node->counters;
    return atomic_load(&counters->client_topics) == 0 &&
           worker->steady_ms - atomic_load(&counters->unsubscribed_ms) >= LINK_VACANCY_DELAY_MS;
}

void link_vacancy_step(struct forward_link *link) {
    const struct worker *worker = link->forwarding->worker;
    struct vacancy *vacancy = &link->mux.vacancy;
    if (LIKELY(!link->is_bound && vacancy->state != VACANCY_REQUESTED)) {
        return;
    }
    if (!link->is_bound && is_vacant(worker)) {
        link->is_bound = true;
        atomic_fetch_add(&worker->node->counters.vacancy_promises, 1);
    }
    const bool may_promise = link->is_bound && is_vacant(worker);
    if (may_promise && vacancy->state == VACANCY_PROMISED) {
        return;
    }
    mux_send_vacancy(&link->mux,
                     vacancy_step(vacancy, may_promise, clock_monotonic_us() / US_PER_MS));
    if (link->is_bound && !vacancy_binds(vacancy)) {
        unbind(link);
    }
}
