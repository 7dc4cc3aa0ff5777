#define _GNU_SOURCE 1

#include "base/io/mutex.h"

#include "base/io/mutex_ranks.h"

#include <stdio.h>

#define MUTEX_FACT_BYTES 128

static void set_rank(struct mutex *mutex, enum mutex_rank rank) {
    ASSERT(rank > MUTEX_UNRANKED && rank < MUTEX_RANKS_END);
#if TARN_CHECKS
    mutex->rank = rank;
#else
    (void)mutex;
#endif
}

void mutex_init(struct mutex *mutex, enum mutex_rank rank) {
    const int failed = pthread_mutex_init(&mutex->pthread, NULL);
    ASSERT(failed == 0);
    set_rank(mutex, rank);
}

void mutex_init_spinning(struct mutex *mutex, enum mutex_rank rank) {
    pthread_mutexattr_t attributes;
    int failed = pthread_mutexattr_init(&attributes);
#ifdef __GLIBC__
    /* Adaptive mutexes are a glibc extension. Other C libraries use their default type. */
    failed |= pthread_mutexattr_settype(&attributes, PTHREAD_MUTEX_ADAPTIVE_NP);
#endif
    failed |= pthread_mutex_init(&mutex->pthread, &attributes);
    ASSERT(failed == 0);
    pthread_mutexattr_destroy(&attributes);
    set_rank(mutex, rank);
}

#if TARN_CHECKS

#define MUTEX_RANK_NAME(name, guards) [MUTEX_##name] = "MUTEX_" #name,
static const char *const rank_names[MUTEX_RANKS_END] = {MUTEX_RANKS(MUTEX_RANK_NAME)};

/* The mutexes that this thread holds, by rank. */
static thread_local const struct mutex *held[MUTEX_RANKS_END];

/* Fails an assertion if this thread holds a mutex of rank FIRST or of a later one. */
static void assert_none_held_from(unsigned first, const struct mutex *taken) {
    for (unsigned rank = first; rank < MUTEX_RANKS_END; rank++) {
        if (held[rank] != NULL) {
            char fact[MUTEX_FACT_BYTES];
            (void)snprintf(fact, sizeof(fact), "%s may be taken while %s is held",
                           rank_names[taken->rank], rank_names[rank]);
            assertion_failed(__FILE__, __LINE__, fact);
        }
    }
}

bool mutex_is_held(const struct mutex *mutex) {
    return held[mutex->rank] == mutex;
}

void mutex_check_lock(const struct mutex *mutex) {
    ASSERT(mutex->rank != MUTEX_UNRANKED);
    assert_none_held_from(mutex->rank, mutex);
    held[mutex->rank] = mutex;
}

void mutex_check_unlock(const struct mutex *mutex) {
    ASSERT_HELD(mutex);
    held[mutex->rank] = NULL;
}

void mutex_check_wait(const struct mutex *mutex) {
    ASSERT_HELD(mutex);
    assert_none_held_from(mutex->rank + 1, mutex);
}

#endif
