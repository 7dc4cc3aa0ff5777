/* Removal: keys that go without a command. Expired ones, found by core/store/expiry.h, and those
 * that memory has no room for, picked by core/store/eviction.h. All go by an effect. A worker
 * expires the keys of its own store.
 *
 * Each piece of work is bounded. When one was not enough, the worker is woken for the next.
 *
 * Meanwhile commands may go on, but what needs memory takes no more of it than evictions give.
 *
 * A worker that is short of memory evicts from the store with the best victims. If that store is
 * busy, its own worker is asked to make room ahead of need. Meanwhile memory may go somewhat beyond
 * the limit.
 *
 * A cluster node that owns no slots and receives none evicts nothing.
 */
#ifndef TARN_WORKER_REMOVAL_H
#define TARN_WORKER_REMOVAL_H

#include "node/worker/state/worker.h"

/* Keys that one command may evict at a maxmemory-eviction-tenacity of 0, and how many more per step
 * up to 10. From there on it grows by 15 percent per step, and 100 has no limit. All commands of a
 * tick together may evict TICK_EVICTIONS_MAX, or what one may if that is more. */
#define REMOVAL_EVICTIONS_MIN 16
#define REMOVAL_EVICTIONS_PER_TENACITY 8

/* How far beyond the limit, and below it: this part of maxmemory. */
#define REMOVAL_SLACK_PART 256
#define REMOVAL_SLACK_BYTES_MAX ((int64_t)1024 * 1024)

/* What the commands of a tick may add to memory that has to shrink: less than its evictions free,
 * were they of the smallest entries. */
#define REMOVAL_GROWTH_BYTES 4096

/* Elements of what was dropped that go in place of one eviction. */
#define REMOVAL_BURIED_ELEMENTS 16

/* Begins a tick, which may evict again. */
static inline void removal_begin_tick(struct worker *worker) {
    worker->removal.evicts_on = false;
}

/* Deletes an entry without an event. The worker can use the slot's store. */
void removal_delete(struct worker *worker, uint32_t database, uint16_t slot,
                    const struct entry *entry);

/* A bounded piece of active expiry; nearly free while nothing is due. */
void removal_expire_step(struct worker *worker);
/* A bounded piece of eviction, when memory is short and nobody runs commands here. */
void removal_evict_step(struct worker *worker);
/* A bounded step of core/store/adaptive/rebase.h in the worker's store, which must be usable. */
void removal_rebase_step(struct worker *worker);
/* Samples the worker's store, and publishes its best score. At least once per housekeeping
 * period. */
void removal_publish(struct worker *worker);
/* Publishes the store's memory, and how good its keys are to evict, without waiting for the next
 * period. The worker's store must be usable for the caller. */
void removal_note_keys(struct worker *worker);
/* Calls removal_note_keys() for each store that this worker may use now. */
void removal_note_usable_keys(struct worker *worker);

enum removal_room {
    REMOVAL_ROOM,
    REMOVAL_ROOM_COMES, /* not yet, but there is something to evict */
    REMOVAL_NO_ROOM,
};

/* Evicts until memory is below maxmemory, within the effort that maxmemory-eviction-tenacity
 * sets. */
enum removal_room removal_make_room(struct worker *worker);

/* Whether so many more bytes fit below maxmemory, which is set. Evicts nothing. */
bool removal_has_room_for(struct worker *worker, size_t size_bytes);

/* Before a command: one compare while there is no limit. */
static inline enum removal_room worker_make_room(struct worker *worker) {
    return LIKELY(worker->node->store_options->maxmemory == 0) ? REMOVAL_ROOM
                                                               : removal_make_room(worker);
}

#endif
