/* Cold errand: a job of the cold space that wakes its owner at the end, and that the owner may drop
 * at any time without waiting for the disk.
 *
 * Lifecycle: set `work` and `free`; cold_errand_start(), or not; cold_errand_drop(). The job owns
 * the errand's data from the start until cold_errand_is_done(). Thread: the owner's.
 */
#ifndef TARN_STORE_COLD_ERRAND_H
#define TARN_STORE_COLD_ERRAND_H

#include "core/store/cold/cold_space.h"
#include "core/store/cold/cold_waker.h"

struct cold_errand {
    struct cold_job job;
    void (*work)(struct cold_errand *errand); /* any thread; waits for the disk */
    void (*free)(struct cold_errand *errand); /* any thread */

    struct cold_space *space; /* NULL: not started */
    struct cold_waker waker;
    /* Written with the space's mutex. */
    atomic_bool is_done;
    bool is_dropped;
};

/* Submits the job. Without a waker, the work is done before the function returns. */
void cold_errand_start(struct cold_errand *errand, struct cold_space *space,
                       struct cold_waker waker);

static inline bool cold_errand_is_done(const struct cold_errand *errand) {
    return atomic_load(&errand->is_done);
}

/* Frees the errand, now or at the end of its job. The waker is not called afterwards. */
void cold_errand_drop(struct cold_errand *errand);

#endif
