#include "node/worker/slots/victim_store.h"

#include "core/store/eviction_offer.h"
#include "node/worker/state/worker.h"

/* A substitute for a busy store may have fewer keys by one part in this many. */
#define SUBSTITUTE_PARTS 16

static uint64_t offer_of(const struct worker *owner) {
    return atomic_load_explicit(&owner->removal.eviction_best, memory_order_acquire);
}

/* Draws one of the stores with the highest score. Returns NULL if there is no offer. */
static struct worker *draw(struct worker *worker) {
    struct worker *drawn = NULL;
    uint64_t best = 0;
    uint64_t tied_keys = 0;
    for (uint32_t i = 0; i < worker->node->worker_count; i++) {
        const uint64_t offer = offer_of(worker->node->workers[i]);
        const uint64_t score = eviction_offer_score(offer);
        if (offer == EVICTION_OFFER_NONE || score < best) {
            continue;
        }
        const uint64_t keys = eviction_offer_keys(offer);
        tied_keys = score == best ? tied_keys + keys : keys;
        best = score;
        if (tied_keys == keys || random_below(&worker->random, tied_keys) < keys) {
            drawn = worker->node->workers[i];
        }
    }
    return drawn;
}

/* Returns a usable store that ties with the busy one, to save the wait for its lock. A clearly
 * smaller store does not qualify, or it could be drained. Returns `busy` if there is none. */
static struct worker *substitute(const struct worker *worker, struct worker *busy) {
    const uint64_t wanted = offer_of(busy);
    const uint64_t keys = eviction_offer_keys(wanted);
    for (uint64_t left = worker->locks.usable; left != 0; left &= left - 1) {
        struct worker *owner = worker->node->workers[locks_first(left)];
        const uint64_t offer = offer_of(owner);
        if (eviction_offer_score(offer) == eviction_offer_score(wanted) &&
            eviction_offer_keys(offer) >= keys - keys / SUBSTITUTE_PARTS) {
            return owner;
        }
    }
    return busy;
}

struct worker *victim_store_choose(struct worker *worker) {
    if (worker->node->worker_count == 1) {
        return offer_of(worker) == EVICTION_OFFER_NONE ? NULL : worker;
    }
    struct worker *owner = draw(worker);
    const bool is_busy = owner != NULL && (worker->locks.usable & worker_bit(owner)) == 0 &&
                         atomic_load_explicit(&owner->locks.state, memory_order_relaxed) != 0;
    return is_busy ? substitute(worker, owner) : owner;
}
