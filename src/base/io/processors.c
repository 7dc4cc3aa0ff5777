#define _GNU_SOURCE 1

#include "base/io/processors.h"

#include "base/io/control_group.h"

#include <sched.h>
#include <unistd.h>

uint32_t processors_count(void) {
    cpu_set_t set;
    /* This fails on machines with more processors than a cpu_set_t holds. */
    long count = sched_getaffinity(0, sizeof(set), &set) == 0 ? CPU_COUNT(&set)
                                                              : sysconf(_SC_NPROCESSORS_ONLN);
    uint32_t limit = control_group_processors("");
    return count < 1 ? 1 : count < limit ? (uint32_t)count : limit;
}
