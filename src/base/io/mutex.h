/* Mutex: a pthread mutex that has a rank in the order of all mutexes.
 *
 *  1. A thread takes mutexes in the order of their ranks (mutex_ranks.h). It never holds two of one
 *     rank. So no threads can wait for each other's mutexes in a circle.
 *  2. A thread may release its mutexes in any order.
 *  3. A wait for a condition takes the mutex again, so the thread must hold no later mutex.
 *
 * Test builds (TARN_CHECKS) assert these rules. In other builds a mutex has the size and the cost
 * of the pthread mutex.
 *
 * Lifecycle: mutex_init() of mutex_ranks.h, mutex_destroy().
 */
#ifndef TARN_IO_MUTEX_H
#define TARN_IO_MUTEX_H

#include "base/assertion.h"

#include <pthread.h>

struct mutex {
    pthread_mutex_t pthread;
#if TARN_CHECKS
    unsigned rank; /* enum mutex_rank */
#endif
};

/* The first statement of a function whose caller must hold the mutex. Only test builds check it. */
#define ASSERT_HELD(mutex) ASSERT_IN_TESTS(mutex_is_held(mutex))

/* The checks of test builds, which keep a list of the mutexes that each thread holds. */
bool mutex_is_held(const struct mutex *mutex);
void mutex_check_lock(const struct mutex *mutex);
void mutex_check_unlock(const struct mutex *mutex);
void mutex_check_wait(const struct mutex *mutex);

static inline void mutex_lock(struct mutex *mutex) {
    if (TARN_CHECKS) {
        mutex_check_lock(mutex);
    }
    pthread_mutex_lock(&mutex->pthread);
}

static inline void mutex_unlock(struct mutex *mutex) {
    if (TARN_CHECKS) {
        mutex_check_unlock(mutex);
    }
    pthread_mutex_unlock(&mutex->pthread);
}

/* pthread_cond_wait(). For a wait with a time limit, see clock_condition_wait(). */
static inline void mutex_wait(pthread_cond_t *condition, struct mutex *mutex) {
    if (TARN_CHECKS) {
        mutex_check_wait(mutex);
    }
    pthread_cond_wait(condition, &mutex->pthread);
}

static inline void mutex_destroy(struct mutex *mutex) {
    pthread_mutex_destroy(&mutex->pthread);
}

#endif
