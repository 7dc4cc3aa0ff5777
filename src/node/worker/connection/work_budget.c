#include "node/worker/connection/work_budget.h"

#include "base/compare.h"
#include "base/io/clock.h"
#include "base/io/mutex_ranks.h"
#include "node/worker/connection/overflow.h"

/* The shares without a turn use at most half of the budget, which leaves space for replies. */
constexpr size_t SHARED_BYTES_MAX = WORK_BUDGET_BYTES / 2;
/* Unsent replies up to this size delay no command. */
constexpr size_t UNSENT_BYTES_MIN = WORK_BUDGET_BYTES / 8;
/* The clients with at least this much unsent output have stalled unless they together read as much
 * within STALL_US. That time is long enough for overflow.h to act first. */
constexpr size_t PROGRESS_BYTES = (size_t)1024 * 1024;
constexpr int64_t STALL_US = (int64_t)(OVERFLOW_STALL_MS + 1000) * US_PER_MS;

void work_budget_init(struct work_budget *budget) {
    *budget = (struct work_budget){};
    mutex_init(&budget->mutex, MUTEX_WORK_BUDGET);
    for (enum work_turn turn = 0; turn < WORK_TURNS; turn++) {
        list_init(&budget->waiting[turn]);
    }
}

/* Doubles the sum, because buffers have spare capacity, and a share lags one step behind. */
uint64_t work_budget_bound(const struct node *node) {
    const struct work_budget *budget = &node->work_budget;
    /* A reply is added before its share leaves, so this order misses neither. */
    const uint64_t working_bytes = atomic_load(&budget->working_bytes);
    return 2 * (working_bytes + atomic_load(&budget->unsent_bytes));
}

static bool has_waiters(const struct work_budget *budget) {
    bool has_any = false;
    for (enum work_turn turn = 0; turn < WORK_TURNS; turn++) {
        has_any |= !list_is_empty(&budget->waiting[turn]);
    }
    return has_any;
}

/* Ends a change of the budget. With `has_freed`, waiting commands may be able to continue. */
static void unlock(struct node *node, bool has_freed) {
    struct work_budget *budget = &node->work_budget;
    const bool wakes = has_freed && has_waiters(budget);
    const bool is_tight = atomic_load(&budget->shared_bytes) >= SHARED_BYTES_MAX / 2 ||
                          work_budget_unsent_excess(node) > 0;
    if (is_tight != work_budget_is_tight(node)) {
        atomic_store(&budget->is_tight, is_tight);
    }
    mutex_unlock(&budget->mutex);
    if (wakes) {
        parking_wake(node, HOLD_WORK_BUDGET);
        for (uint32_t i = 0; i < node->worker_count; i++) {
            worker_ask_chores(node->workers[i]); /* Long reads advance with the stores' chores. */
        }
    }
}

void work_budget_pause(struct node *node, bool is_paused) {
    mutex_lock(&node->work_budget.mutex);
    node->work_budget.is_paused = is_paused;
    unlock(node, false);
}

/* ---- unsent replies ---- */

size_t work_budget_bytes(const struct node *node) {
    const uint64_t maxmemory = (uint64_t)node->store_options->maxmemory;
    const uint64_t counted = node_counted_memory(node);
    return maxmemory == 0 ? SIZE_MAX : WORK_BUDGET_BYTES + maxmemory - SMALLER(counted, maxmemory);
}

/* Returns by how much the unsent replies exceed the budget less `spare_bytes`. */
static uint64_t excess_beside(const struct node *node, size_t spare_bytes) {
    const uint64_t unsent = atomic_load(&node->work_budget.unsent_bytes);
    if (unsent <= UNSENT_BYTES_MIN) {
        return 0;
    }
    const uint64_t allowed = work_budget_bytes(node) - spare_bytes;
    const uint64_t used = unsent + atomic_load(&node->work_budget.shared_bytes);
    return used > allowed ? SMALLER(used - allowed, unsent) : 0;
}

uint64_t work_budget_unsent_excess(const struct node *node) {
    return excess_beside(node, 0);
}

/* Leaves the other half for the reply that each pipeline adds before it waits. */
bool work_budget_is_filling(const struct node *node) {
    return excess_beside(node, WORK_BUDGET_BYTES / 2) > 0;
}

/* Applies rule 6, and returns whether commands with large replies must wait. */
static bool await_readers(struct node *node) {
    struct work_budget *budget = &node->work_budget;
    ASSERT_HELD(&budget->mutex);
    const bool has_several =
        atomic_load(&budget->unsent_bytes) - budget->largest_bytes > UNSENT_BYTES_MIN;
    const uint64_t excess = has_several ? work_budget_unsent_excess(node) : 0;
    budget->excused_bytes = SMALLER(budget->excused_bytes, excess);
    if (excess == budget->excused_bytes) {
        budget->stall_us = 0;
        return false;
    }
    const int64_t now_us = clock_monotonic_us();
    if (budget->stall_us == 0 || budget->progress_bytes >= PROGRESS_BYTES) {
        budget->stall_us = now_us + STALL_US;
        budget->progress_bytes = 0;
    } else if (now_us >= budget->stall_us) {
        budget->excused_bytes = excess;
        budget->stall_us = 0;
    }
    return budget->stall_us != 0;
}

/* Sets the size of the connection's unsent replies. */
static void set_unsent(struct work_budget *budget, struct connection *connection, size_t bytes) {
    ASSERT_HELD(&budget->mutex);
    ASSERT(atomic_load(&budget->unsent_bytes) >= connection->replies.unsent_bytes);
    atomic_fetch_add(&budget->unsent_bytes, bytes - connection->replies.unsent_bytes);
    connection->replies.unsent_bytes = bytes;
    connection->replies.has_long &= bytes != 0;
    if (bytes > budget->largest_bytes || budget->largest_reader == connection) {
        budget->largest_reader = connection;
        budget->largest_bytes = bytes;
    }
}

/* Returns whether the bytes are counted. */
static bool add_unsent(struct connection *connection, size_t bytes) {
    struct node *node = connection->home->node;
    if (node->store_options->maxmemory == 0 || bytes < WORK_BUDGET_REPLY_BYTES_MIN) {
        return false;
    }
    mutex_lock(&node->work_budget.mutex);
    set_unsent(&node->work_budget, connection, connection->replies.unsent_bytes + bytes);
    unlock(node, false);
    return true;
}

void work_budget_add_reply(struct connection *connection, size_t bytes) {
    connection->replies.has_long |= add_unsent(connection, bytes);
}

void work_budget_add_output(struct connection *connection, bool is_long) {
    const size_t bytes = connection_output_bytes(connection);
    add_unsent(connection, bytes - SMALLER(bytes, connection->replies.unsent_bytes));
    connection->replies.has_long |= is_long && connection->replies.unsent_bytes != 0;
}

void work_budget_note_write(struct connection *connection, size_t sent_bytes, size_t left_bytes) {
    struct node *node = connection->home->node;
    const size_t unsent_bytes = connection->replies.unsent_bytes;
    mutex_lock(&node->work_budget.mutex);
    set_unsent(&node->work_budget, connection, SMALLER(unsent_bytes, left_bytes));
    node->work_budget.progress_bytes += unsent_bytes >= PROGRESS_BYTES ? sent_bytes : 0;
    unlock(node, left_bytes < unsent_bytes);
}

/* ---- working memory ---- */

/* A client may send a whole pipeline before it reads, so its commands must not wait for its own
 * replies. overflow_holds() paces such a client instead. */
void work_share_init(struct work_share *share, const struct connection *connection,
                     enum work_turn turn) {
    *share = (struct work_share){
        .turn = turn,
        .ignores_readers = connection->replies.unsent_bytes >= WORK_BUDGET_FREE_BYTES,
    };
    list_init(&share->link);
}

static bool has_turn(const struct work_budget *budget, const struct work_share *share) {
    return budget->holders[share->turn] == share;
}

static void resize(struct work_budget *budget, struct work_share *share, size_t bytes) {
    ASSERT_HELD(&budget->mutex);
    ASSERT(atomic_load(&budget->working_bytes) >= share->size_bytes);
    atomic_fetch_add(&budget->working_bytes, bytes - share->size_bytes);
    if (!has_turn(budget, share)) {
        atomic_fetch_add(&budget->shared_bytes, bytes - share->size_bytes);
    }
    share->size_bytes = bytes;
}

/* Gives a free turn to the first share in its queue, and returns whether this share got it. With
 * `may_overtake`, any share can take it, so that none waits behind those that await readers. */
static bool take_turn(struct work_budget *budget, struct work_share *share, bool may_overtake) {
    const bool is_next = may_overtake || budget->waiting[share->turn].next == &share->link;
    if (!is_next || budget->holders[share->turn] != nullptr) {
        return false;
    }
    budget->holders[share->turn] = share;
    atomic_fetch_sub(&budget->shared_bytes, share->size_bytes);
    return true;
}

/* Decides on a share that is not free, and queues it unless it is admitted. Its own size counts
 * twice, so that a few large commands leave space for small ones. */
static bool decide(struct node *node, struct work_share *share) {
    struct work_budget *budget = &node->work_budget;
    const bool readers_are_behind = await_readers(node);
    const bool awaits_readers =
        readers_are_behind && share->has_large_reply && !share->ignores_readers;
    if (!list_is_linked(&share->link)) {
        list_push_back(&budget->waiting[share->turn], &share->link);
    }
    const bool is_admitted =
        has_turn(budget, share)
            ? !awaits_readers || share->has_passed_readers
            : !awaits_readers &&
                  (atomic_load(&budget->shared_bytes) + share->size_bytes < SHARED_BYTES_MAX ||
                   take_turn(budget, share, readers_are_behind));
    if (is_admitted) {
        list_remove(&share->link);
        share->has_passed_readers = share->has_large_reply;
    }
    return is_admitted;
}

/* Unlocks, and wakes the waiters if the share has left the queue while the turn is free. */
static bool end_decision(struct node *node, const struct work_share *share, bool was_waiting,
                         bool is_admitted) {
    unlock(node, was_waiting && is_admitted && node->work_budget.holders[share->turn] == nullptr);
    return is_admitted;
}

bool work_budget_admit(struct node *node, struct work_share *share, size_t bytes) {
    struct work_budget *budget = &node->work_budget;
    mutex_lock(&budget->mutex);
    resize(budget, share, LARGER(bytes, share->reserved_bytes));
    const bool was_waiting = list_is_linked(&share->link);
    const bool is_paused = budget->is_paused && share->turn != WORK_TURN_COLLECT;
    const bool is_free = bytes < LARGER(WORK_BUDGET_FREE_BYTES, share->reserved_bytes);
    return end_decision(node, share, was_waiting,
                        !is_paused && ((is_free && !was_waiting) || decide(node, share)));
}

bool work_budget_reserve(struct node *node, struct work_share *share, size_t bytes) {
    struct work_budget *budget = &node->work_budget;
    mutex_lock(&budget->mutex);
    resize(budget, share, bytes);
    const bool was_waiting = list_is_linked(&share->link);
    const bool is_admitted = share->reserved_bytes != 0 || decide(node, share);
    share->reserved_bytes = is_admitted ? bytes : 0;
    resize(budget, share, share->reserved_bytes);
    return end_decision(node, share, was_waiting, is_admitted);
}

void work_budget_resize(struct node *node, struct work_share *share, size_t bytes) {
    mutex_lock(&node->work_budget.mutex);
    share->reserved_bytes = 0;
    resize(&node->work_budget, share, bytes);
    unlock(node, false);
}

void work_budget_update(struct node *node, struct work_share *share, size_t bytes) {
    mutex_lock(&node->work_budget.mutex);
    resize(&node->work_budget, share, LARGER(bytes, share->reserved_bytes));
    unlock(node, false);
}

/* Takes the turn or the place in its queue away from a share. Returns whether it had either. */
static bool release(struct work_budget *budget, struct work_share *share) {
    ASSERT_HELD(&budget->mutex);
    const bool had_place = has_turn(budget, share) || list_is_linked(&share->link);
    list_remove(&share->link);
    if (has_turn(budget, share)) {
        budget->holders[share->turn] = nullptr;
        atomic_fetch_add(&budget->shared_bytes, share->size_bytes);
    }
    return had_place;
}

void work_budget_yield(struct node *node, struct work_share *share) {
    mutex_lock(&node->work_budget.mutex);
    if (share->reserved_bytes != 0) {
        share->reserved_bytes = 0;
        resize(&node->work_budget, share, 0);
    }
    unlock(node, release(&node->work_budget, share));
}

void work_budget_leave(struct node *node, struct work_share *share) {
    struct work_budget *budget = &node->work_budget;
    mutex_lock(&budget->mutex);
    const bool was_large = share->size_bytes >= WORK_BUDGET_FREE_BYTES;
    resize(budget, share, 0);
    unlock(node, release(budget, share) || was_large);
}
