#include "node/worker/state/parking.h"

#include "base/compare.h"
#include "base/memory.h"
#include "node/worker/state/connection_state.h"
#include "node/worker/state/progress.h"
#include "node/worker/state/worker.h"

#include <stdlib.h>
#include <string.h>

void parking_init(struct parking *parking) {
    for (enum hold hold = 0; hold < HOLDS; hold++) {
        list_init(&parking->queues[hold]);
    }
    const char *setting = TARN_CHECKS ? getenv("TARN_TEST_WAKE_UPS") : NULL;
    parking->checks_wake_ups = setting != NULL && strcmp(setting, "yes") == 0;
}

void parking_end(struct worker *worker) {
    for (enum hold hold = 0; hold < HOLDS; hold++) {
        connection_move_all(&worker->parking.queues[hold], CONNECTION_DROPPED, NULL);
    }
    loop_timer_stop(worker->loop, &worker->parking.timer);
}

/* ---- holding ---- */

/* Returns the ticket of the connection at a link of a queue. */
static int64_t ticket_at(struct list *link) {
    return connection_at(link)->waits.place.ticket;
}

/* Called by the loop every PARKING_CHECK_MS while requests are parked. */
static void timer_fired(void *context) {
    struct parking *parking = context;
    parking->check_is_due = true;
}

void parking_start_timer(struct worker *worker) {
    struct parking *parking = &worker->parking;
    if (!loop_timer_is_running(&parking->timer)) {
        loop_timer_start(worker->loop, &parking->timer, PARKING_CHECK_MS, 0, timer_fired, parking);
    }
}

void parking_draw_ticket(struct worker *worker, struct connection *connection, int64_t now_us) {
    struct parking *parking = &worker->parking;
    parking->last_ticket = now_us > parking->last_ticket ? now_us : parking->last_ticket + 1;
    connection->waits.place.ticket = parking->last_ticket;
}

/* Puts the connection into a queue. The oldest request comes first; the others are sorted when they
 * are released. */
static void enqueue(struct worker *worker, struct connection *connection, enum hold hold) {
    ASSERT_IN_TESTS(worker_may_touch(worker));
    struct parking *parking = &worker->parking;
    struct parking_place *place = &connection->waits.place;
    struct list *queue = &parking->queues[hold];
    const bool is_first = !list_is_empty(queue) && place->ticket < ticket_at(queue->next);
    *place = (struct parking_place){.ticket = place->ticket, .hold = hold};
    connection_move(connection, CONNECTION_HELD, is_first ? queue->next : queue);
    parking->occupied |= HOLD_BIT(hold);
    parking->has_delays = true;
    if (hold == HOLD_WOKEN || (atomic_load(&parking->armed) & HOLD_BIT(hold)) == 0) {
        loop_wake(worker->loop);
    }
}

void parking_park(struct worker *worker, struct connection *connection, enum hold hold) {
    ASSERT(hold < HOLDS);
    if ((connection->flags & CONNECTION_WAITED) == 0) {
        parking_draw_ticket(worker, connection, worker->executor.clock_us());
    }
    enqueue(worker, connection, hold);
    parking_start_timer(worker);
}

bool parking_is_empty(const struct worker *worker, enum hold hold) {
    return list_is_empty(&worker->parking.queues[hold]);
}

uint32_t parking_count(const struct worker *worker, enum hold hold) {
    const struct list *queue = &worker->parking.queues[hold];
    uint32_t count = 0;
    for (const struct list *link = queue->next; link != queue; link = link->next) {
        count++;
    }
    return count;
}

/* ---- waking ---- */

void parking_wake_worker(struct worker *worker, enum hold hold) {
    atomic_uint_least64_t *armed = &worker->parking.armed;
    if ((atomic_load(armed) & HOLD_BIT(hold)) != 0 &&
        (atomic_fetch_and(armed, ~HOLD_BIT(hold)) & HOLD_BIT(hold)) != 0) {
        loop_wake(worker->loop);
    }
}

void parking_wake(const struct node *node, enum hold hold) {
    /* A worker whose bit is not seen here must see the change when it retries. */
    atomic_thread_fence(memory_order_seq_cst);
    for (uint32_t i = 0; i < node->worker_count; i++) {
        if (node->workers[i] != NULL) {
            parking_wake_worker(node->workers[i], hold);
        }
    }
}

void parking_wake_all(const struct node *node) {
    ASSERT_IN_TESTS(node_is_stopped(node));
    for (uint32_t i = 0; i < node->worker_count; i++) {
        struct worker *worker = node->workers[i];
        worker->parking.retries_all = true;
        progress_note_change(worker);
        if (worker->parking.occupied != 0) {
            loop_wake(worker->loop);
        }
    }
}

void parking_wake_connection(struct connection *connection, uint64_t holds) {
    struct parking_place *place = &connection->waits.place;
    if (connection->is_away || (holds & HOLD_BIT(place->hold)) == 0) {
        return;
    }
    place->probed_tick = 0;
    if (connection_state(connection) == CONNECTION_HELD && place->hold != HOLD_WOKEN) {
        enqueue(connection->home, connection, HOLD_WOKEN);
    }
}

/* ---- retrying ---- */

uint64_t parking_take_wake_ups(struct worker *worker) {
    ASSERT_IN_TESTS(worker_may_touch(worker));
    struct parking *parking = &worker->parking;
    const uint64_t woken = parking->occupied & ~atomic_load(&parking->armed);
    if (woken != 0) {
        atomic_fetch_or(&parking->armed, woken);
        atomic_thread_fence(memory_order_seq_cst); /* The retries may use relaxed loads. */
    }
    return woken;
}

/* Orders links of connections by ascending ticket. */
static int compare_tickets(const void *one, const void *other) {
    const int64_t one_ticket = ticket_at(*(struct list *const *)one);
    const int64_t other_ticket = ticket_at(*(struct list *const *)other);
    return COMPARE(one_ticket, other_ticket);
}

/* Sorts the runnable connections after `before`, which have just been released, and counts them. */
static void order_released(struct worker *worker, const struct list *before) {
    size_t count = 0;
    bool is_sorted = true;
    for (struct list *link = before->next; link != &worker->queues.runnable; link = link->next) {
        is_sorted &= count++ == 0 || ticket_at(link->previous) <= ticket_at(link);
    }
    worker->parking.retries += count;
    if (is_sorted) {
        return;
    }
    struct list **links = memory_alloc(count * sizeof(*links));
    for (size_t i = 0; i < count; i++) {
        links[i] = i == 0 ? before->next : links[i - 1]->next;
    }
    qsort(links, count, sizeof(*links), compare_tickets);
    for (size_t i = 0; i < count; i++) {
        connection_move(connection_at(links[i]), CONNECTION_RUNNABLE, &worker->queues.runnable);
    }
    memory_free(links);
}

void parking_release(struct worker *worker, uint64_t holds, uint64_t firsts) {
    struct parking *parking = &worker->parking;
    const struct list *before = worker->queues.runnable.previous;
    for (uint64_t left = parking->occupied; left != 0; left &= left - 1) {
        const enum hold hold = (enum hold)__builtin_ctzll(left);
        struct list *queue = &parking->queues[hold];
        if ((holds & HOLD_BIT(hold)) != 0) {
            connection_move_all(queue, CONNECTION_RUNNABLE, &worker->queues.runnable);
        } else if ((firsts & HOLD_BIT(hold)) != 0 && !list_is_empty(queue)) {
            connection_move(connection_at(queue->next), CONNECTION_RUNNABLE,
                            &worker->queues.runnable);
        }
        if (list_is_empty(queue)) {
            parking->occupied &= ~HOLD_BIT(hold);
        }
    }
    order_released(worker, before);
}

void parking_release_if(struct worker *worker, bool (*is_due)(struct connection *connection)) {
    const struct list *before = worker->queues.runnable.previous;
    for (uint64_t left = worker->parking.occupied; left != 0; left &= left - 1) {
        struct list *queue = &worker->parking.queues[__builtin_ctzll(left)];
        for (struct list *link = queue->next; link != queue;) {
            struct connection *connection = connection_at(link);
            link = link->next;
            if (is_due(connection)) {
                connection_move(connection, CONNECTION_RUNNABLE, &worker->queues.runnable);
            }
        }
    }
    order_released(worker, before);
}
