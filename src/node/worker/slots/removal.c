#include "node/worker/slots/removal.h"

#include "base/memory.h"
#include "core/commands/stream/stream.h"
#include "core/store/adaptive/adaptive.h"
#include "core/store/adaptive/rebase.h"
#include "core/store/cold/cold_sweep.h"
#include "core/store/compression/compression_sweep.h"
#include "core/store/eviction.h"
#include "core/store/expiry.h"
#include "core/store/shadow_cache.h"
#include "node/worker/cold/compressing.h"
#include "node/worker/cold/spilling.h"
#include "node/worker/connection/gate.h"
#include "node/worker/connection/overflow.h"
#include "node/worker/request/key_holds.h"
#include "node/worker/slots/memory_warning.h"
#include "node/worker/slots/replica_expiry.h"
#include "node/worker/slots/victim_store.h"
#include "node/worker/state/shortage.h"
#include "node/worker/store/locks.h"

#include <string.h>

#define REFRESHES_PER_CLOCK_TICK 4
#define TENACITY_MAX 100
#define TENACITY_LINEAR_MAX 10
/* Keys up to this length are copied without an allocation. */
#define SHORT_KEY_BYTES 256
/* Limits on the evictions of one tick while client buffers grow faster than keys are evicted. */
#define URGENT_BYTES_MAX ((uint64_t)2 * 1024 * 1024)
#define URGENT_EVICTIONS_MAX 16384

/* ---- latency ---- */

/* Something ended that took so long: for LATENCY. */
static void note_latency(const struct worker *worker, const char *event, int64_t duration_us) {
    struct node *node = worker->node;
    int64_t threshold_ms = node->options->latency_monitor_threshold;
    if (threshold_ms > 0 && duration_us / 1000 >= threshold_ms && node->latency_event != NULL) {
        node->latency_event(node, event, duration_us / 1000);
    }
}

/* ---- one key ---- */

struct departure {
    const struct entry *entry;
    uint32_t database;
    uint16_t slot;
    enum event event;
    const char *latency_event;
};

/* Deletes an entry by an effect. For EVENT_HEXPIRED_ID, deletes only the expired fields of a hash,
 * or the expired IDMP messages of a stream. */
static void delete_entry(struct worker *worker, const struct departure *departure,
                         struct span key) {
    struct call call = {
        .environment = &worker->executor.environment,
        .database = departure->database,
        .now_ms = worker->now_ms,
    };
    if (worker->running == NULL) {
        gate_begin_group(worker);
    }
    struct place place = {
        .store = keyspace_store(worker->node->keyspace, departure->slot),
        .key = key,
        .database = departure->database,
        .slot = departure->slot,
    };
    place.hash = store_hash(place.store, place.key);
    place_find(&place);
    ASSERT(place.cell != NULL && table_cell_element(*place.cell) == departure->entry);
    atomic_fetch_add_explicit(&worker->removal.count, 1, memory_order_relaxed);
    if (departure->event == EVENT_EVICTED_ID) {
        shadow_cache_add(&place);
    }
    if (departure->event == EVENT_HEXPIRED_ID && entry_is_stream(departure->entry)) {
        stream_expire_producers(&call, &place, EXPIRY_BUCKET_ENTRIES_MAX);
    } else if (departure->event == EVENT_HEXPIRED_ID) {
        call_expire_fields(&call, &place, EXPIRY_BUCKET_ENTRIES_MAX);
    } else {
        call_emit(&call, &place,
                  &(struct effect){.kind = EFFECT_KEY_DELETE, .event = departure->event});
    }
}

/* Deletes an entry of a usable store. The key is copied: observers are told of it when it is
 * gone. If there is no memory for that, it stays for the next time. */
static void let_go(struct worker *worker, const struct departure *departure) {
    char bytes[SHORT_KEY_BYTES];
    struct span key = entry_key(departure->entry);
    char *copy = key.length <= sizeof(bytes) ? bytes : memory_try_alloc(key.length);
    if (copy == NULL) {
        return;
    }
    memcpy(copy, key.bytes, key.length);
    key.bytes = copy;
    if (LIKELY(worker->node->options->latency_monitor_threshold == 0)) {
        delete_entry(worker, departure, key);
    } else {
        int64_t began_us = worker->executor.clock_us();
        delete_entry(worker, departure, key);
        note_latency(worker, departure->latency_event, worker->executor.clock_us() - began_us);
    }
    if (copy != bytes) {
        memory_free(copy);
    }
}

void removal_delete(struct worker *worker, uint32_t database, uint16_t slot,
                    const struct entry *entry) {
    let_go(worker, &(struct departure){.entry = entry,
                                       .database = database,
                                       .slot = slot,
                                       .event = EVENT_NONE,
                                       .latency_event = "slot-drop-del"});
}

/* ---- the next piece ---- */

/* Schedules the next step of active expiry. */
static void wake_in(struct worker *worker, uint64_t wait_ms) {
    worker_ask_chores_in(worker, &worker->removal.timer, wait_ms);
}

/* A cycle began at that moment and is over. Answers the time that it took. */
static int64_t end_cycle(const struct worker *worker, const char *event, int64_t began_us) {
    int64_t duration_us = worker->executor.clock_us() - began_us;
    note_latency(worker, event, duration_us);
    return duration_us;
}

/* ---- expiry ---- */

static void expire_one(void *context, uint32_t database, uint16_t slot, const struct entry *entry) {
    const struct worker *worker = context;
    int64_t expiry_ms = entry_expiry(entry);
    bool is_whole = expiry_ms != ENTRY_NO_EXPIRY && expiry_ms <= worker->now_ms;
    if (!is_whole && key_holds_any(worker->node) &&
        key_holds_has_key(worker->node, entry_key(entry))) {
        return;
    }
    let_go(context, &(struct departure){
                        .entry = entry,
                        .database = database,
                        .slot = slot,
                        .event = is_whole ? EVENT_EXPIRED_ID : EVENT_HEXPIRED_ID,
                        .latency_event = "expire-del",
                    });
}

/* One that a client wrote to this replica. INFO counts it in `expired_keys`, as on a primary. */
static void expire_own(struct worker *worker, const struct place *place) {
    worker_store(worker)->statistics.expired_keys++;
    expire_one(worker, place->database, place->slot, table_cell_element(*place->cell));
}

static void expire_own_step(struct worker *worker) {
    replica_expiry_step(worker, expire_own);
    if (worker_store_state(worker)->replica_names != NULL &&
        expiry_is_due(worker_store_state(worker)->replica_names, worker->now_ms)) {
        wake_in(worker,
                expiry_wait_ms(worker_store_state(worker)->replica_names, TICK_EXPIRE_BUCKETS_MAX));
    }
}

void removal_expire_step(struct worker *worker) {
    struct store *store = worker_store(worker);
    if (UNLIKELY(worker_store_state(worker)->replica_names != NULL) && node_is_led(worker->node) &&
        !worker->is_paused && !atomic_load(&node_state(worker->node)->active_expire_is_off)) {
        expire_own_step(worker);
    }
    if (LIKELY(!expiry_is_due(store, worker->now_ms)) || worker->is_paused ||
        node_is_led(worker->node) ||
        atomic_load_explicit(&node_state(worker->node)->active_expire_is_off,
                             memory_order_relaxed)) {
        return;
    }
    int64_t began_us = worker->executor.clock_us();
    struct expiry_work work =
        expiry_step(store, worker->now_ms, TICK_EXPIRE_BUCKETS_MAX, expire_one, worker);
    worker->work.buckets += work.units;
    worker->work.expire_us += (uint64_t)end_cycle(worker, "expire-cycle", began_us);
    if (expiry_is_due(store, worker->now_ms)) {
        wake_in(worker, expiry_wait_ms(store, TICK_EXPIRE_BUCKETS_MAX));
    }
}

/* ---- eviction ---- */

/* As shortage_exceeds(), but measures the memory again before it answers true. Otherwise keys
 * could be evicted, or a client get an OOM error, for memory that has been freed meanwhile. */
static bool is_short_of_memory_now(struct worker *worker, int64_t bytes) {
    if (LIKELY(!shortage_exceeds(worker, bytes))) {
        return false;
    }
    worker_publish_memory(worker);
    node_refresh_memory(worker->node);
    return shortage_exceeds(worker, bytes);
}

bool removal_has_room_for(struct worker *worker, size_t size_bytes) {
    return !is_short_of_memory_now(worker, -(int64_t)size_bytes);
}

/* Around the limit, while one worker evicts for another. */
static int64_t slack_of(const struct store_options *options) {
    int64_t part = options->maxmemory / REMOVAL_SLACK_PART;
    return part < REMOVAL_SLACK_BYTES_MAX ? part : REMOVAL_SLACK_BYTES_MAX;
}

/* As in Redis, where it is a time: linear, then exponential. */
static uint32_t evictions_max(const struct store_options *options) {
    int64_t tenacity = options->maxmemory_eviction_tenacity;
    if (tenacity >= TENACITY_MAX) {
        return UINT32_MAX;
    }
    int64_t linear = tenacity < TENACITY_LINEAR_MAX ? tenacity : TENACITY_LINEAR_MAX;
    double max = REMOVAL_EVICTIONS_MIN + (double)linear * REMOVAL_EVICTIONS_PER_TENACITY;
    for (int64_t i = TENACITY_LINEAR_MAX; i < tenacity; i++) {
        max *= 1.15;
    }
    return (uint32_t)max;
}

/* Returns the offer of this worker's store. Deleted data that is not freed yet is
 * better than any key: freeing it costs nobody anything, even with the policy noeviction. */
static uint64_t best_of(const struct worker *worker) {
    return list_is_empty(&worker_store(worker)->graveyard) ? eviction_best(worker_store(worker))
                                                           : EVICTION_OFFER_GARBAGE;
}

/* Renews the offers of all stores that are not busy. Otherwise a store that once found no good
 * victim would be passed over, while the others lose useful keys. */
static void renew_offers(struct worker *worker) {
    for (uint32_t i = 0; i < worker->node->worker_count; i++) {
        locks_visit(worker, worker->node->workers[i], removal_publish);
    }
}

/* Renews the offers as the adaptive clock advances, because each tick changes the scores. */
static void follow_adaptive_clock(struct worker *worker) {
    const struct node *node = worker->node;
    if (node->worker_count > 1 &&
        maxmemory_policy_is_adaptive(node->store_options->maxmemory_policy) &&
        adaptive_clock_claim(&node->keyspace->adaptive_clock,
                             (node->worker_count - 1) / REFRESHES_PER_CLOCK_TICK + 1)) {
        renew_offers(worker);
    }
}

/* Returns the worker whose store has the best keys to evict, or NULL if no store has any. */
static struct worker *best_owner(struct worker *worker) {
    removal_note_usable_keys(worker);
    return victim_store_choose(worker);
}

/* Locks the owner's store for evictions. If it is busy, the owner is asked to evict. */
static bool lock_or_ask(struct worker *worker, struct worker *owner) {
    if (locks_try(worker, worker_bit(owner))) {
        return true;
    }
    if (!atomic_load(&owner->removal.is_asked_for_room) &&
        !atomic_exchange(&owner->removal.is_asked_for_room, true)) {
        worker_ask_chores(owner);
    }
    return false;
}

/* Evicts one key of the store. */
static void evict_one(struct worker *worker, struct store *store, struct eviction_victim victim) {
    memory_warning_before_eviction(worker);
    store->statistics.evicted_keys++;
    compression_sweep_note_eviction(store);
    let_go(worker, &(struct departure){
                       .entry = victim.entry,
                       .database = victim.database,
                       .slot = victim.slot,
                       .event = EVENT_EVICTED_ID,
                       .latency_event = "eviction-del",
                   });
}

/* Of the whole tick, whoever evicts in it. */
static uint64_t tick_evictions_max(const struct store_options *options) {
    uint32_t most = evictions_max(options);
    return most > TICK_EVICTIONS_MAX ? most : TICK_EVICTIONS_MAX;
}

/* The goal and the budget of a series of evictions. */
struct eviction_run {
    int64_t excess_bytes; /* memory may exceed the limit by this much; it can be negative */
    uint32_t steps_left;
    uint64_t urgent_goal_bytes; /* above this counted memory, the tick may evict more; 0: never */
};

/* Whether the run may exceed the ordinary evictions of a tick. */
static bool is_urgent(const struct worker *worker, const struct eviction_run *run) {
    return run->urgent_goal_bytes != 0 && worker->work.evictions < URGENT_EVICTIONS_MAX &&
           node_counted_memory(worker->node) > run->urgent_goal_bytes;
}

enum run_outcome {
    RUN_DONE,      /* the goal is reached, or the budget is spent */
    RUN_TURN_OVER, /* the store must be chosen again */
    RUN_NO_KEYS,   /* there is nothing left to evict */
    RUN_BUSY,      /* the chosen store is busy, and its worker has been asked to evict */
};

/* Evicts from the owner's store, which is usable, until the run or the store's turn is over. */
static enum run_outcome evict_some(struct worker *worker, struct worker *owner,
                                   struct eviction_run *run) {
    struct store *store = worker_store(owner);
    const uint32_t stores = worker->node->worker_count;
    const uint64_t tick_max = tick_evictions_max(store->options);
    while (shortage_exceeds(worker, run->excess_bytes) && !shortage_spares_keys(worker->node)) {
        if (worker->work.evictions >= tick_max && !is_urgent(worker, run)) {
            worker->removal.evicts_on = true;
            return RUN_DONE;
        }
        if (run->steps_left == 0) {
            return RUN_DONE;
        }
        const bool buries = !list_is_empty(&store->graveyard);
        if (stores > 1 && !buries && eviction_ends_turn(store, stores)) {
            renew_offers(worker);
            return RUN_TURN_OVER;
        }
        run->steps_left--;
        worker->work.evictions++;
        struct eviction_victim victim;
        if (buries) {
            /* What is on its way out goes before what is not. */
            store_bury_step(store, REMOVAL_BURIED_ELEMENTS);
        } else if (!eviction_pick(store, &victim)) {
            if (!eviction_is_possible(store)) {
                return RUN_NO_KEYS;
            }
        } else if (stores > 1 &&
                   eviction_defers(store, &victim, shortage_best_other_offer(owner))) {
            return RUN_TURN_OVER;
        } else {
            evict_one(worker, store, victim);
        }
    }
    return RUN_DONE;
}

/* Like evict_some(), and then publishes the store's memory and its next offer. */
static enum run_outcome evict_from(struct worker *worker, struct worker *owner,
                                   struct eviction_run *run) {
    compression_sweep_review(worker_store(owner));
    const enum run_outcome outcome = evict_some(worker, owner, run);
    compression_sweep_review(worker_store(owner));
    if (worker_store(owner)->cold != NULL) {
        /* Otherwise the evictions would hide that new, spillable values have come. */
        cold_sweep_review(worker_store(owner), false);
    }
    worker_publish_heap(owner);
    atomic_store_explicit(&owner->removal.eviction_best,
                          outcome == RUN_NO_KEYS ? EVICTION_OFFER_NONE : best_of(owner),
                          memory_order_release);
    return outcome;
}

/* Evicts from the best stores, one turn after another. Never returns RUN_TURN_OVER. */
static enum run_outcome evict(struct worker *worker, struct eviction_run run) {
    follow_adaptive_clock(worker);
    struct worker *owner = best_owner(worker);
    if (owner == NULL) {
        return RUN_NO_KEYS;
    }
    const int64_t began_us = worker->executor.clock_us();
    enum run_outcome outcome;
    do {
        outcome = lock_or_ask(worker, owner) ? evict_from(worker, owner, &run) : RUN_BUSY;
    } while (outcome != RUN_DONE && outcome != RUN_BUSY && (owner = best_owner(worker)) != NULL);
    end_cycle(worker, "eviction-cycle", began_us);
    return owner == NULL ? RUN_NO_KEYS : outcome;
}

/* Evictions go on, here or elsewhere: what memory holds now, and a little more, is the most that it
 * may until they are done. */
static enum removal_room room_meanwhile(struct worker *worker) {
    uint64_t used = node_counted_memory(worker->node);
    if (used + REMOVAL_GROWTH_BYTES < worker->removal.memory_ceiling) {
        worker->removal.memory_ceiling = used + REMOVAL_GROWTH_BYTES;
    }
    return used <= worker->removal.memory_ceiling ? REMOVAL_ROOM : REMOVAL_ROOM_COMES;
}

/* How far memory may exceed the limit while nothing can be evicted. Pinned keys can soon be evicted
 * again, so a cache refuses no write for a short pin. */
static int64_t slack_for_pins(const struct worker *worker) {
    const struct store_options *options = worker->node->store_options;
    return pins_any(worker->node->keyspace->pins) &&
                   options->maxmemory_policy != MAXMEMORY_NO_EVICTION
               ? slack_of(options)
               : 0;
}

/* Compresses, spills or evicts, in that order. Out of line, so that a command with free memory
 * saves no registers for it. */
__attribute__((noinline)) static enum removal_room relieve_shortage(struct worker *worker) {
    const struct store_options *options = worker->node->store_options;
    if (node_compresses(worker->node)) {
        compressing_repay(worker); /* This often suffices, and is cheaper than a measurement. */
    }
    if (!is_short_of_memory_now(worker, 0)) {
        return REMOVAL_ROOM;
    }
    if (node_compresses(worker->node)) {
        const enum removal_room room = compressing_make_room(worker);
        if (room != REMOVAL_NO_ROOM) {
            return room;
        }
    }
    if (node_cold(worker->node) != NULL) {
        const enum removal_room room = spilling_make_room(worker);
        if (room != REMOVAL_NO_ROOM) {
            return room;
        }
    }
    if (worker->is_paused || shortage_forbids_eviction(worker)) {
        return REMOVAL_ROOM;
    }
    /* No command is refused for the keys that stay. Without any, maxmemory applies as usual. */
    if (shortage_has_offer(worker) && shortage_lacks_slots(worker->node)) {
        return REMOVAL_ROOM;
    }
    /* A write that would have to wait for memory may use all evictions left in this tick. Otherwise
     * its evictions would make room for later writes, which would overtake it. */
    bool is_held = node_counted_memory(worker->node) > worker->removal.memory_ceiling;
    const uint32_t steps = is_held ? UINT32_MAX : evictions_max(options);
    const enum run_outcome outcome = evict(worker, (struct eviction_run){.steps_left = steps});
    if (outcome == RUN_BUSY) {
        return shortage_exceeds(worker, slack_of(options)) ? room_meanwhile(worker) : REMOVAL_ROOM;
    }
    if (outcome == RUN_DONE) {
        enum removal_room room =
            shortage_exceeds(worker, 0) ? room_meanwhile(worker) : REMOVAL_ROOM;
        worker->removal.evicts_on |= room == REMOVAL_ROOM_COMES;
        return room;
    }
    /* Looks once more: another worker may have freed memory in the meantime. */
    return shortage_exceeds(worker, slack_for_pins(worker)) ? REMOVAL_NO_ROOM : REMOVAL_ROOM;
}

enum removal_room removal_make_room(struct worker *worker) {
    return LIKELY(!shortage_exceeds(worker, 0)) ? REMOVAL_ROOM : relieve_shortage(worker);
}

/* Wakes the other workers: their clients may wait for the memory that was freed here. */
static void wake_others(const struct worker *worker) {
    for (uint32_t i = 0; i < worker->node->worker_count; i++) {
        if (i != worker->index) {
            loop_wake(worker->node->workers[i]->loop);
        }
    }
}

void removal_note_keys(struct worker *worker) {
    /* First: whoever finds that there is nothing to free here looks at this again. */
    worker_publish_heap(worker);
    if (LIKELY(worker->node->store_options->maxmemory == 0)) {
        return;
    }
    uint64_t told = atomic_load_explicit(&worker->removal.eviction_best, memory_order_relaxed);
    bool buries = !list_is_empty(&worker_store(worker)->graveyard);
    if (buries != (told == EVICTION_OFFER_GARBAGE) ||
        (buries || eviction_is_possible(worker_store(worker))) != (told != EVICTION_OFFER_NONE)) {
        atomic_store_explicit(&worker->removal.eviction_best, best_of(worker),
                              memory_order_release);
    }
}

void removal_note_usable_keys(struct worker *worker) {
    for (uint64_t left = worker->locks.usable; left != 0; left &= left - 1) {
        removal_note_keys(worker->node->workers[locks_first(left)]);
    }
}

/* Returns eviction_run.urgent_goal_bytes for this tick. */
static uint64_t urgent_goal(const struct worker *worker) {
    const struct node *node = worker->node;
    const uint64_t counted = node_counted_memory(node);
    const uint64_t urgent = overflow_urgent_bytes(node);
    const uint64_t bytes = urgent < URGENT_BYTES_MAX ? urgent : URGENT_BYTES_MAX;
    return bytes == 0 || bytes > counted || overflow_awaits_writes(worker) ? 0 : counted - bytes;
}

void removal_evict_step(struct worker *worker) {
    const struct store_options *options = worker->node->store_options;
    if (LIKELY(options->maxmemory == 0) || worker->is_paused || shortage_forbids_eviction(worker)) {
        return;
    }
    removal_note_keys(worker);
    bool is_asked = atomic_load_explicit(&worker->removal.is_asked_for_room, memory_order_relaxed);
    int64_t bytes = is_asked ? -slack_of(options) : 0;
    if (!shortage_spares_keys(worker->node) && is_short_of_memory_now(worker, bytes) &&
        !shortage_lacks_slots(worker->node)) {
        evict(worker, (struct eviction_run){.excess_bytes = bytes,
                                            .steps_left = UINT32_MAX,
                                            .urgent_goal_bytes = urgent_goal(worker)});
    } else {
        worker->removal.memory_ceiling = UINT64_MAX;
    }
    if (is_asked) {
        atomic_store(&worker->removal.is_asked_for_room, worker->removal.evicts_on);
        wake_others(worker);
    }
}

void removal_rebase_step(struct worker *worker) {
    if (rebase_step(worker_store(worker),
                    node_is_led(worker->node) || node_has_flag(worker->node, NODE_IS_LOADING))) {
        worker_ask_chores(worker);
    }
}

void removal_publish(struct worker *worker) {
    if (worker_store(worker)->adaptive != NULL) {
        removal_rebase_step(worker); /* An idle worker may have missed a promotion. */
        adaptive_review(worker_store(worker));
    }
    uint64_t best = EVICTION_OFFER_UNKNOWN;
    if (worker->node->store_options->maxmemory != 0) {
        eviction_look(worker_store(worker));
        best = best_of(worker);
    }
    atomic_store_explicit(&worker->removal.eviction_best, best, memory_order_relaxed);
}
