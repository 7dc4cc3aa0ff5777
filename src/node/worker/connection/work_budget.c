#include "node/worker/connection/work_budget.h"

#include "base/compare.h"
#include "base/io/clock.h"
#include "base/io/mutex_ranks.h"
#include "node/worker/connection/overflow.h"

/* This part of the budget is reserved for unsent replies, so a few of them delay no command. */
constexpr size_t UNSENT_BYTES_MIN = WORK_BUDGET_BYTES / 8;
constexpr size_t SHARED_BYTES_MAX = WORK_BUDGET_BYTES - UNSENT_BYTES_MIN;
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

/* Buffers have spare capacity, and a share is updated only after each step of its command. */
uint64_t work_budget_bound(const struct node *node) {
    const struct work_budget *budget = &node->work_budget;
    /* A reply is added before its share leaves, so this order misses neither. */
    const uint64_t working_bytes = atomic_load(&budget->working_bytes);
    return 2 * (working_bytes + atomic_load(&budget->unsent_bytes));
}

static bool has_waiters(const struct work_budget *budget) {
    return !list_is_empty(&budget->waiting[WORK_TURN_RUN]) ||
           !list_is_empty(&budget->waiting[WORK_TURN_COLLECT]);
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

uint64_t work_budget_unsent_excess(const struct node *node) {
    const uint64_t unsent = atomic_load(&node->work_budget.unsent_bytes);
    const uint64_t maxmemory = (uint64_t)node->store_options->maxmemory;
    if (unsent <= UNSENT_BYTES_MIN || maxmemory == 0) {
        return 0;
    }
    const uint64_t counted = node_counted_memory(node);
    const uint64_t allowed = WORK_BUDGET_BYTES + maxmemory - SMALLER(counted, maxmemory);
    const uint64_t used = unsent + atomic_load(&node->work_budget.shared_bytes);
    return used > allowed ? SMALLER(used - allowed, unsent) : 0;
}

/* Applies rule 4, and returns whether commands with large replies must wait. */
static bool await_readers(struct node *node) {
    struct work_budget *budget = &node->work_budget;
    ASSERT_HELD(&budget->mutex);
    const uint64_t excess = work_budget_unsent_excess(node);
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

void work_budget_add_reply(struct connection *connection, size_t bytes) {
    struct node *node = connection->home->node;
    if (bytes < WORK_BUDGET_FREE_BYTES || node->store_options->maxmemory == 0) {
        return;
    }
    connection->replies.unsent_bytes += bytes;
    mutex_lock(&node->work_budget.mutex);
    atomic_fetch_add(&node->work_budget.unsent_bytes, bytes);
    unlock(node, false);
}

void work_budget_note_write(struct connection *connection, size_t sent_bytes, size_t left_bytes) {
    struct node *node = connection->home->node;
    struct work_budget *budget = &node->work_budget;
    const size_t unsent_bytes = connection->replies.unsent_bytes;
    const size_t freed_bytes = unsent_bytes - SMALLER(unsent_bytes, left_bytes);
    connection->replies.unsent_bytes -= freed_bytes;
    mutex_lock(&budget->mutex);
    ASSERT(atomic_load(&budget->unsent_bytes) >= unsent_bytes);
    atomic_fetch_sub(&budget->unsent_bytes, freed_bytes);
    budget->progress_bytes += unsent_bytes >= PROGRESS_BYTES ? sent_bytes : 0;
    unlock(node, freed_bytes != 0);
}

/* ---- working memory ---- */

/* A client may send a whole pipeline before it reads, so its commands must not wait for its own
 * replies. overflow_holds() paces such a client instead. */
void work_share_init(struct work_share *share, const struct connection *connection,
                     enum work_turn turn, bool has_large_reply) {
    *share = (struct work_share){
        .turn = turn,
        .ignores_readers =
            !has_large_reply || connection->replies.unsent_bytes >= OVERFLOW_CLIENT_BYTES_MIN,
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

/* Queues a share for its turn, and returns whether it has the turn now. */
static bool take_turn(struct work_budget *budget, struct work_share *share, bool awaits_readers) {
    struct list *queue = &budget->waiting[share->turn];
    if (!list_is_linked(&share->link)) {
        list_push_back(queue, &share->link);
    }
    const bool is_next = awaits_readers ? share->ignores_readers : queue->next == &share->link;
    if (!is_next || budget->holders[share->turn] != nullptr) {
        return false;
    }
    list_remove(&share->link);
    budget->holders[share->turn] = share;
    atomic_fetch_sub(&budget->shared_bytes, share->size_bytes);
    return true;
}

/* Decides on a share that is not free. Its own size counts twice, so that a few large commands
 * leave space for small ones. */
static bool decide(struct node *node, struct work_share *share) {
    struct work_budget *budget = &node->work_budget;
    const bool awaits_readers = await_readers(node);
    const bool fits = atomic_load(&budget->shared_bytes) + share->size_bytes < SHARED_BYTES_MAX &&
                      (share->ignores_readers || work_budget_unsent_excess(node) == 0);
    if (fits) {
        list_remove(&share->link);
    }
    return fits || take_turn(budget, share, awaits_readers);
}

bool work_budget_admit(struct node *node, struct work_share *share, size_t bytes) {
    struct work_budget *budget = &node->work_budget;
    mutex_lock(&budget->mutex);
    resize(budget, share, bytes);
    const bool was_waiting = list_is_linked(&share->link);
    const bool is_paused = budget->is_paused && share->turn == WORK_TURN_RUN;
    const bool is_admitted =
        !is_paused && (has_turn(budget, share) ||
                       (bytes < WORK_BUDGET_FREE_BYTES && !was_waiting) || decide(node, share));
    unlock(node, was_waiting && is_admitted && budget->holders[share->turn] == nullptr);
    return is_admitted;
}

bool work_budget_admit_again(struct node *node, struct work_share *share) {
    struct work_budget *budget = &node->work_budget;
    mutex_lock(&budget->mutex);
    resize(budget, share, 0);
    const bool is_admitted =
        has_turn(budget, share) || take_turn(budget, share, await_readers(node));
    unlock(node, false);
    return is_admitted;
}

void work_budget_resize(struct node *node, struct work_share *share, size_t bytes) {
    mutex_lock(&node->work_budget.mutex);
    resize(&node->work_budget, share, bytes);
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
    unlock(node, release(&node->work_budget, share));
}

void work_budget_leave(struct node *node, struct work_share *share) {
    struct work_budget *budget = &node->work_budget;
    mutex_lock(&budget->mutex);
    const bool was_large = share->size_bytes >= WORK_BUDGET_FREE_BYTES;
    resize(budget, share, 0);
    unlock(node, release(budget, share) || was_large);
}
