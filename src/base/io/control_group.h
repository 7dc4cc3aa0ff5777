/* Control groups: the limits that Linux sets for a container or a service.
 *
 *  1. Versions 1 and 2 are read, at their usual mount points below /sys/fs/cgroup.
 *  2. A limit of a parent group binds its children, so the lowest limit counts.
 *  3. Each call reads the files again. Any thread may call.
 *
 * `root` stands before all paths: "", or the folder of a test.
 */
#ifndef TARN_IO_CONTROL_GROUP_H
#define TARN_IO_CONTROL_GROUP_H

#include <stdint.h>

/* The limit of this process in whole processors, at least 1. UINT32_MAX if there is no limit. */
uint32_t control_group_processors(const char *root);

#define CONTROL_GROUP_CORE 1000 /* the quota of one whole processor */

struct group_cpu {
    uint32_t quota;     /* in thousandths of a processor, at least 1. UINT32_MAX: no limit */
    uint64_t throttles; /* periods in which the kernel has stopped one of the limited groups */
};

/* Reads the CPU quota of this process. Returns false as control_group_memory() does. */
bool control_group_cpu(const char *root, struct group_cpu *cpu);

struct group_memory {
    uint64_t limit_bytes; /* 0: no group has a limit */
    /* The memory of all processes in the group that has the limit. Caches of files are left out,
     * because the kernel drops them before it kills a process. */
    uint64_t used_bytes;
};

/* Reads the memory limit of this process. Returns false if a file could not be read for a passing
 * reason, such as a lack of descriptors. `memory` is then not valid. */
bool control_group_memory(const char *root, struct group_memory *memory);

/* Returns the free swap space that the machine has and the cgroups allow this process. */
uint64_t control_group_free_swap(const char *root);

#endif
