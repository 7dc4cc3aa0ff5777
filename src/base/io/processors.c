#define _GNU_SOURCE 1

#include "base/io/processors.h"

#include "base/io/control_group.h"
#include "base/units.h"

#include <sched.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

uint32_t processors_allowed(void) {
    cpu_set_t set;
    /* This fails on machines with more processors than a cpu_set_t holds. */
    long count = sched_getaffinity(0, sizeof(set), &set) == 0 ? CPU_COUNT(&set)
                                                              : sysconf(_SC_NPROCESSORS_ONLN);
    return count < 1 ? 1 : (uint32_t)count;
}

uint32_t processors_count(void) {
    const uint32_t count = processors_allowed();
    const uint32_t limit = control_group_processors("");
    return count < limit ? count : limit;
}

int64_t processors_used_us(void) {
    struct timespec time = {0};
    clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &time);
    return (int64_t)time.tv_sec * US_PER_SECOND + time.tv_nsec / NS_PER_US;
}

uint64_t processors_thread_switches(void) {
    struct rusage usage = {0};
    getrusage(RUSAGE_THREAD, &usage);
    return (uint64_t)(usage.ru_nvcsw + usage.ru_nivcsw);
}
