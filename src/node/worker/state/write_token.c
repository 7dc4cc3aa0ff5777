#include "node/worker/state/write_token.h"

#include "node/worker/state/worker.h"

#include <sched.h>

/* How often a script looks for the token before it makes room for its worker's other clients. Most
 * scripts have it for a few microseconds. */
#define TOKEN_LOOKS_MAX 200
/* Beyond so many looks, others may need the processor to go on. */
#define TOKEN_LOOKS_WITHOUT_YIELD 100

bool write_token_try(struct worker *worker) {
    struct write_token *token = &worker->node->write_token;
    uint64_t nobody = 0;
    /* In order with the wish to be woken, or both sides could miss each other. */
    return atomic_load(&token->holder) == 0 &&
           atomic_compare_exchange_strong(&token->holder, &nobody, worker_bit(worker));
}

bool write_token_take(struct worker *worker) {
    struct write_token *token = &worker->node->write_token;
    for (int looks = 0; looks < TOKEN_LOOKS_MAX; looks++) {
        if (write_token_try(worker)) {
            return true;
        }
        if (stop_is_taken(&worker->node->stop)) {
            break; /* Its holder waits for this worker. */
        }
        if (looks >= TOKEN_LOOKS_WITHOUT_YIELD) {
            sched_yield();
        }
    }
    /* Asks to be woken, then looks again: it may have become free in between. Then others of this
     * worker that wait are woken when it is given back. */
    atomic_fetch_or(&token->waiting, worker_bit(worker));
    return write_token_try(worker);
}

bool write_token_is_awaited(const struct worker *worker) {
    const struct write_token *token = &worker->node->write_token;
    return (atomic_load_explicit(&token->waiting, memory_order_relaxed) & worker_bit(worker)) != 0;
}

void write_token_give_back(struct worker *worker) {
    const struct node *node = worker->node;
    struct write_token *token = &worker->node->write_token;
    atomic_store(&token->holder, 0);
    if (LIKELY(atomic_load(&token->waiting) == 0)) {
        return;
    }
    uint64_t waiting = atomic_exchange(&token->waiting, 0);
    for (uint32_t i = 0; i < node->worker_count; i++) {
        if ((waiting >> i & 1) != 0) {
            parking_wake_worker(node->workers[i], HOLD_TOKEN);
        }
    }
}
