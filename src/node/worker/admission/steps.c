#include "node/worker/admission/steps.h"

#include "node/worker/cold/fetching.h"
#include "node/worker/store/locks.h"

struct steps {
    struct worker *worker;
    uint16_t slots[STEPS_KEYS_MAX]; /* of the keys so far */
    uint32_t count;
    uint32_t noted;    /* how many of these slots were in stores that have been released */
    unsigned versions; /* the sum of theirs. Versions only grow, so it changes if one does */
    bool is_refused;
};

bool steps_are_possible(const struct worker *worker, const struct request *request) {
    /* A second run would tell of missing keys twice. In a cluster, admission may have to look at
     * all keys at once. The stores of a replica show one moment only while all are locked. */
    return (request->command->command->rules & RULE_READS_IN_STEPS) != 0 &&
           request->args_count <= STEPS_KEYS_MAX + 1 && worker->node->cluster == NULL &&
           !node_state(worker->node)->is_replica &&
           (worker->executor.environment.observer.event_classes & EVENT_KEY_MISS) == 0;
}

/* The sum of the versions that the slots from `first` up to before `end` have now. */
static unsigned versions_of(const struct steps *steps, uint32_t first, uint32_t end) {
    const struct keyspace *keyspace = steps->worker->node->keyspace;
    unsigned sum = 0;
    for (uint32_t i = first; i < end; i++) {
        sum += atomic_load_explicit(&keyspace->versions[steps->slots[i]], memory_order_relaxed);
    }
    return sum;
}

/* Locks the store of the key in argument i. Releases the others first if another worker asks for
 * one, or if it has to wait. A cold value ends the run, because fetching needs all stores. */
static bool reach(void *context, struct call *call, uint32_t i) {
    struct steps *steps = context;
    struct worker *worker = steps->worker;
    uint16_t slot = slot_of_key(call->args[i]);
    uint64_t store = node_store_bit(worker->node, slot);
    if (!worker_has_slot(worker, slot) &&
        (atomic_load_explicit(&worker->locks.is_asked, memory_order_relaxed) ||
         !locks_try_at_once(worker, store))) {
        steps->versions += versions_of(steps, steps->noted, steps->count);
        steps->noted = steps->count;
        locks_release(worker);
        steps->is_refused = !locks_try(worker, store);
    }
    steps->slots[steps->count++] = slot;
    call->first_key = i;
    call->first_slot = slot;
    call->first_hash = hash_bytes(call->args[i], worker->node->keyspace->secret);
    if (UNLIKELY(worker->may_fetch) && !steps->is_refused) {
        steps->is_refused = fetching_is_needed(worker, call);
    }
    return !steps->is_refused;
}

bool steps_run(struct worker *worker, struct call *call) {
    struct steps steps = {.worker = worker};
    struct call_environment *environment = call->environment;
    const uint64_t hits = environment->hits;
    const uint64_t misses = environment->misses;
    const struct reply_mark mark = reply_mark_here(call->reply);
    const struct call_steps calls = {.reach = reach, .context = &steps};
    call->steps = &calls;
    executor_run(&worker->executor, call);
    call->steps = NULL;
    /* In a store with a later time than the call's, a key may have expired for others already. */
    if (LIKELY(!steps.is_refused && !worker->is_late &&
               versions_of(&steps, 0, steps.noted) == steps.versions)) {
        return true;
    }
    reply_rewind(call->reply, mark);
    environment->hits = hits;
    environment->misses = misses;
    return false;
}
