#include "node/worker/running/holds.h"

#include "base/io/clock.h"
#include "node/worker/admission/node_refusals.h"
#include "node/worker/admission/pin_waits.h"
#include "node/worker/admission/slot_holds.h"
#include "node/worker/admission/write_pacing.h"
#include "node/worker/connection/gate.h"
#include "node/worker/connection/large_replies.h"
#include "node/worker/connection/overflow.h"
#include "node/worker/connection/refusal.h"
#include "node/worker/connection/work_budget.h"
#include "node/worker/running/delays.h"
#include "node/worker/state/cluster.h"
#include "node/worker/state/connection_state.h"
#include "node/worker/state/deadlines.h"
#include "node/worker/state/progress.h"
#include "node/worker/state/read_leases.h"
#include "node/worker/state/shortage.h"
#include "node/worker/store/locks.h"

#include <stdio.h>

/* All parked requests are retried after this many housekeeping periods. */
#define RETRY_ALL_PERIODS (1000 / HOUSEKEEPING_PERIOD_MS)
/* A wake-up counts as lost after this many firings of the timer. Unlike a clock, this count stands
 * still while the process does. */
#define LOST_AFTER_CHECKS (2000 / PARKING_CHECK_MS)

/* ---- conditions ---- */

/* For a request that only yields to the other clients. */
static bool at_once(struct worker *worker) {
    (void)worker;
    return true;
}

/* For requests whose own check decides when their time is over. */
static bool at_timer(struct worker *worker) {
    return worker->parking.check_is_due;
}

/* The same, at the time that the check has passed to deadlines_add(). */
static bool at_deadline(struct worker *worker) {
    return worker->deadlines.is_over;
}

/* The timer also ends this wait, because no event announces that a request no longer counts as
 * large. */
static bool large_reply_has_left(struct worker *worker) {
    return !worker->overflow.is_on || !large_replies_are_awaited(worker) || at_timer(worker);
}

/* This tick's write stage may end the wait, so another tick must follow. */
static bool receivers_have_caught_up(struct worker *worker) {
    deadlines_add(worker, deadline_us_in(OVERFLOW_RETRY_MS));
    return !worker->overflow.is_on || !overflow_awaits_writes(worker);
}

static bool log_has_space(struct worker *worker) {
    return !gate_awaits_space(worker);
}

static bool users_are_known(struct worker *worker) {
    return !node_has_flag(worker->node, NODE_AWAITS_USERS);
}

static bool replicas_know_map(struct worker *worker) {
    progress_await_quorum(worker);
    return read_leases_know_map(worker->node);
}

static bool loading_wait_is_over(struct worker *worker) {
    return !node_has_flag(worker->node, NODE_IS_LOADING) ||
           clock_monotonic_us() >= node_state(worker->node)->loading_refuses_from_us;
}

static bool lease_wait_is_over(struct worker *worker) {
    return !worker->lease.is_lacking ||
           worker->lease.boot_ms >= atomic_load(&worker->node->cluster->refuses_from_ms);
}

/* Each tick lets some small writes pass while values are being compressed. */
static bool writes_are_exempt(struct worker *worker) {
    return shortage_can_compress(worker->node);
}

/* No event announces that the open KEYS commands have begun to wait for the work budget. */
static bool keys_may_overtake(struct worker *worker) {
    return at_timer(worker) && work_budget_is_tight(worker->node);
}

/* ---- the rows ---- */

struct hold_row {
    const char *name;
    enum wait_cause counts_as;
    /* Whether the requests may go on; NULL if only parking_wake() tells. */
    bool (*has_ended)(struct worker *worker);
    /* Set if a retry itself helps to end the cause, as eviction does. Each tick then retries the
     * first request, and the others once that one has left. */
    bool retries_first;
};

#define ROW(hold, ...) [HOLD_##hold] = {.name = "HOLD_" #hold, .counts_as = __VA_ARGS__}

static const struct hold_row rows[HOLDS] = {
    ROW(WOKEN, WAIT_FOR_NOTHING, at_once),
    ROW(GATE, WAIT_FOR_NOTHING),
    ROW(STORE, WAIT_FOR_STORE, locks_may_retry),
    ROW(READY_KEYS, WAIT_FOR_STORE, at_once),
    ROW(OUTPUT, WAIT_FOR_MEMORY, at_timer),
    ROW(LARGE_REPLY, WAIT_FOR_MEMORY, large_reply_has_left),
    ROW(RECEIVERS, WAIT_FOR_MEMORY, receivers_have_caught_up),
    ROW(LOG_SPACE, WAIT_FOR_LOG, log_has_space),
    ROW(LOG_BACKLOG, WAIT_FOR_LOG, write_pacing_may_retry),
    ROW(QUORUM_BACKLOG, WAIT_FOR_QUORUM, write_pacing_may_retry),
    ROW(SNAPSHOT, WAIT_FOR_SNAPSHOT),
    ROW(SCRIPT, WAIT_FOR_STORE),
    ROW(USERS, WAIT_FOR_CLUSTER, users_are_known),
    ROW(SLOT, WAIT_FOR_MOVE, slot_holds_window_is_due),
    ROW(READ_LEASES, WAIT_FOR_MOVE, replicas_know_map),
    ROW(HANDOVER, WAIT_FOR_PAUSE),
    ROW(PINS, WAIT_FOR_TRANSACTION, pin_waits_review),
    ROW(LOADING, WAIT_FOR_LOADING, loading_wait_is_over),
    ROW(LEASE, WAIT_FOR_CLUSTER, lease_wait_is_over),
    ROW(KEY, WAIT_FOR_MOVE),
    ROW(LONG_COMMAND, WAIT_FOR_STORE),
    ROW(FEATURES, WAIT_FOR_CLUSTER),
    ROW(PLAN, WAIT_FOR_CLUSTER),
    ROW(MEMORY, WAIT_FOR_MEMORY, writes_are_exempt, .retries_first = true),
    ROW(PUBLISH, WAIT_FOR_MEMORY, .retries_first = true),
    ROW(TOKEN, WAIT_FOR_STORE),
    ROW(KEYS_READ, WAIT_FOR_STORE, keys_may_overtake),
    ROW(INDEX, WAIT_FOR_COLD, at_deadline),
    ROW(WORK_BUDGET, WAIT_FOR_MEMORY, at_timer),
    ROW(VALIDATION, WAIT_FOR_NOTHING, at_deadline),
    ROW(KEEP, WAIT_FOR_NOTHING, at_timer),
};

enum wait_cause holds_wait_cause(enum hold hold) {
    ASSERT(rows[hold].name != NULL);
    return rows[hold].counts_as;
}

/* ---- lost wake-ups ---- */

/* Aborts, naming the first of these causes. */
static void report_lost(uint64_t holds) {
    char fact[128];
    snprintf(fact, sizeof(fact), "a request that waits for %s is woken when it can run",
             rows[__builtin_ctzll(holds)].name);
    assertion_failed(__FILE__, __LINE__, fact);
}

/* Marks the requests of the causes in `events` that have not ended, because this tick retries them
 * anyway. Aborts if a suspected cause has still not ended after LOST_AFTER_CHECKS. */
static void probe(struct worker *worker, uint64_t ended, uint64_t events) {
    struct parking *parking = &worker->parking;
    parking->suspected &= ~ended;
    parking->suspected_checks =
        parking->suspected == 0 ? 0 : parking->suspected_checks + parking->check_is_due;
    if (parking->suspected_checks >= LOST_AFTER_CHECKS) {
        report_lost(parking->suspected);
    }
    for (uint64_t left = events & ~ended; left != 0; left &= left - 1) {
        LIST_FOR_EACH(link, &parking->queues[__builtin_ctzll(left)]) {
            connection_at(link)->waits.place.probed_tick = worker->tick.count;
        }
    }
}

void holds_check_run(struct worker *worker, struct parking_place place) {
    struct parking *parking = &worker->parking;
    if (place.probed_tick == worker->tick.count) {
        parking->suspected |= HOLD_BIT(place.hold);
        parking->occupied |= HOLD_BIT(place.hold); /* The next ticks look for the wake-up. */
        parking_start_timer(worker);
    }
}

void holds_check_end(const struct worker *worker) {
    const struct parking *parking = &worker->parking;
    const uint64_t lost = parking->suspected & atomic_load(&parking->armed);
    if (lost != 0 && !parking->retries_all) {
        report_lost(lost);
    }
}

/* ---- the step ---- */

/* Returns a value that changes with each state that refuses requests and can change without a stop.
 * The causes and flags tell which rows apply, and the other bits are details that these rows
 * test. */
static uint64_t node_state_of(const struct worker *worker) {
    const struct node *node = worker->node;
    const unsigned details =
        (unsigned)worker->log_has_failed | (unsigned)worker->is_paused << 1 |
        (unsigned)admission_has_replicas(node) << 2 |
        (unsigned)quorum_lacks_space(&node->quorum, node_write_quorum(node) - 1) << 3;
    return (uint64_t)node_flags(node) << 32 | refusal_causes(worker) << 4 | details;
}

/* Whether the node has changed since the last call. */
static bool take_node_change(struct worker *worker) {
    struct parking *parking = &worker->parking;
    const uint64_t state = node_state_of(worker);
    const bool has_changed = parking->retries_all || state != parking->node_state;
    parking->retries_all = false;
    parking->node_state = state;
    return has_changed;
}

/* Whether the queue begins with another request than at the last call. */
static bool take_new_first(struct parking *parking, enum hold hold) {
    struct list *queue = &parking->queues[hold];
    const int64_t before = parking->first_tickets[hold];
    parking->first_tickets[hold] =
        list_is_empty(queue) ? 0 : connection_at(queue->next)->waits.place.ticket;
    return parking->first_tickets[hold] != before;
}

/* Whether a parked request has timed out or is abandoned. Notes if it must be checked again. */
static bool check_delay(struct connection *connection) {
    if (!delay_needs_timer(connection)) {
        return false;
    }
    connection->home->parking.has_delays = true;
    return delay_is_over(connection);
}

void holds_step(struct worker *worker) {
    struct parking *parking = &worker->parking;
    uint64_t ended = parking_take_wake_ups(worker) | (take_node_change(worker) ? HOLDS_ALL : 0);
    uint64_t firsts = 0;
    uint64_t events = 0;
    for (uint64_t left = parking->occupied; left != 0; left &= left - 1) {
        const enum hold hold = (enum hold)__builtin_ctzll(left);
        const struct hold_row *row = &rows[hold];
        firsts |= row->retries_first ? HOLD_BIT(hold) : 0;
        events |= !row->retries_first && row->has_ended == NULL ? HOLD_BIT(hold) : 0;
        if ((row->retries_first && take_new_first(parking, hold)) ||
            (row->has_ended != NULL && row->has_ended(worker))) {
            ended |= HOLD_BIT(hold);
        }
    }
    if (TARN_CHECKS && parking->checks_wake_ups) {
        probe(worker, ended, events);
        ended |= events;
    }
    const bool retries_all =
        worker->housekeeping.is_due && (worker->housekeeping.runs + 1) % RETRY_ALL_PERIODS == 0;
    parking_release(worker, retries_all ? HOLDS_ALL : ended, firsts);
    if (parking->check_is_due && parking->has_delays) {
        parking->has_delays = false;
        parking_release_if(worker, check_delay);
    }
    parking->check_is_due = false;
    parking->occupied |= parking->suspected;
    if (parking->occupied != 0) {
        parking_start_timer(worker);
    }
}
