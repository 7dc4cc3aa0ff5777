/* Sweep: chooses the values that go to disk. The sweep walks round the store while memory is short,
 * and spills about the idlest quarter of the warm bytes that it passes. So the values of
 * neighbouring slots lie side by side in the files, and a cut can read them in runs.
 *
 * One thread: the store's.
 */
#ifndef TARN_STORE_COLD_SWEEP_H
#define TARN_STORE_COLD_SWEEP_H

#include "core/store/cold/cold_ranking.h"
#include "core/store/cold/cold_walk.h"

#include <stdatomic.h>

/* A step of the sweep ends once it has spilled so many bytes. */
#define COLD_STEP_BYTES ((size_t)64 * 1024)

struct cold_sweep {
    struct cold_walk walk;
    struct cold_ranking ranking;
    unsigned threshold; /* the lowest score that is spilled */
    int64_t threshold_ms;
    atomic_int_least64_t last_use_ms; /* of a value at the threshold */

    /* Upper bounds of the bytes that could be spilled: those that a round has passed and left, and
     * all that the heap has grown by since the round began. */
    uint64_t spillable_bytes; /* by the last whole round */
    uint64_t round_bytes;     /* by the running round */
    size_t heap_bytes;        /* at the last review */
    int64_t round_ended_ms;
    atomic_bool is_exhausted;
    atomic_size_t exhausted_heap_bytes_max; /* a larger heap is no longer exhausted */
};

/* One bounded step. The caller has asked cold_space_room(). Never inside a command. */
void cold_sweep_step(struct store *store);

/* Whether nine tenths of the store's memory cannot go to disk. Any thread. */
bool cold_sweep_is_exhausted(const struct store *store);
/* Brings that answer up to date with the growth of the heap. If keys are about to be evicted or
 * refused (`is_pressing`), an old answer is dropped, so that a new round checks it. */
void cold_sweep_review(struct store *store, bool is_pressing);

/* Whether the next review would leave the store exhausted, if its heap has so many bytes. Another
 * worker can see a heap's growth before the store's own worker has reviewed it. Any thread. */
bool cold_sweep_is_exhausted_at(const struct store *store, size_t heap_bytes);

/* Whether the sweep of `store` takes clearly idler values than that of `other`. A sweep that rests
 * seems to get idler values as time passes. Any thread. */
bool cold_sweep_is_idler(const struct store *store, const struct store *other);

/* Whether a cold entry was used so lately, or so often, that its value belongs in memory. */
bool cold_sweep_wants(const struct store *store, const struct entry *entry);

#endif
