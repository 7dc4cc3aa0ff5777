#include "base/io/disk_probe.h"

#include "base/io/files.h"
#include "base/io/offload.h"
#include "base/memory.h"

#define WAIT_MS 5

struct disk_probe {
    struct offload *offload;
    struct disk_space measured; /* belongs to the job while it runs */
    struct disk_space known;
};

/* Fills a struct disk_space. May block. */
static void measure(void *argument) {
    struct disk_space *space = argument;
    space->size_bytes = file_system_size(".");
    space->free_bytes = file_system_free(".");
}

struct disk_probe *disk_probe_new(void) {
    struct disk_probe *probe = memory_alloc_zeroed(sizeof(*probe));
    probe->offload = offload_new(THREAD_DISK_PROBE);
    measure(&probe->measured);
    return probe;
}

void disk_probe_free(struct disk_probe *probe) {
    offload_free(probe->offload);
    memory_free(probe);
}

struct disk_space disk_probe_measure(struct disk_probe *probe) {
    if (offload_wait(probe->offload, 0)) {
        probe->known = probe->measured;
        offload_start(probe->offload, measure, &probe->measured);
        if (offload_wait(probe->offload, WAIT_MS)) {
            probe->known = probe->measured;
        }
    }
    return probe->known;
}
