#include "base/io/clock.h"

#include "base/assertion.h"
#include "base/io/mutex.h"

#include <errno.h>
#include <time.h>

static struct timespec read_clock(clockid_t clock) {
    struct timespec time;
    /* Fails only for a clock that the kernel does not know, and it knows all of these. */
    int result = clock_gettime(clock, &time);
    ASSERT(result == 0);
    return time;
}

static int64_t read_us(clockid_t clock) {
    struct timespec time = read_clock(clock);
    return (int64_t)time.tv_sec * 1000000 + time.tv_nsec / 1000;
}

static int64_t read_ms(clockid_t clock) {
    struct timespec time = read_clock(clock);
    return (int64_t)time.tv_sec * 1000 + time.tv_nsec / 1000000;
}

int64_t clock_wall_ms(void) {
    return read_ms(CLOCK_REALTIME);
}

int64_t clock_wall_us(void) {
    return read_us(CLOCK_REALTIME);
}

int64_t clock_monotonic_us(void) {
    return read_us(CLOCK_MONOTONIC);
}

int64_t clock_coarse_us(void) {
    return read_us(CLOCK_MONOTONIC_COARSE);
}

void clock_condition_init(pthread_cond_t *condition) {
    pthread_condattr_t attributes;
    int failed = pthread_condattr_init(&attributes);
    failed |= pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
    failed |= pthread_cond_init(condition, &attributes);
    ASSERT(failed == 0);
    pthread_condattr_destroy(&attributes);
}

bool clock_condition_wait(pthread_cond_t *condition, struct mutex *mutex, int64_t until_us) {
    if (until_us == INT64_MAX) {
        mutex_wait(condition, mutex);
        return true;
    }
    if (TARN_CHECKS) {
        mutex_check_wait(mutex);
    }
    struct timespec until = {.tv_sec = until_us / 1000000, .tv_nsec = until_us % 1000000 * 1000};
    return pthread_cond_timedwait(condition, &mutex->pthread, &until) != ETIMEDOUT;
}

int64_t clock_boot_ms(void) {
    return read_ms(CLOCK_BOOTTIME);
}

int64_t clock_boot_us(void) {
    return read_us(CLOCK_BOOTTIME);
}

int64_t clock_thread_cpu_ns(void) {
    struct timespec time = read_clock(CLOCK_THREAD_CPUTIME_ID);
    return (int64_t)time.tv_sec * 1000000000 + time.tv_nsec;
}
