#include "base/io/disk_probe.h"

#include "base/io/disk.h"
#include "base/io/disk_watch.h"
#include "base/io/files.h"
#include "base/io/offload.h"
#include "base/memory.h"

#include <stdio.h>
#include <sys/stat.h>

#define WAIT_MS 5

struct measurement {
    char name[DISK_NAME_BYTES_MAX]; /* of the file to examine, or empty */
    struct disk_space space;
};

struct disk_probe {
    struct offload *offload;
    struct measurement measured; /* belongs to the job while it runs */
    struct disk_space known;
    char name[DISK_NAME_BYTES_MAX]; /* for the next measurement */
};

/* Fills a struct measurement. May block. */
static void measure(void *argument) {
    struct measurement *measurement = argument;
    measurement->space.size_bytes = file_system_size(".");
    measurement->space.free_bytes = file_system_free(".");
    if (measurement->name[0] != '\0') {
        struct stat file;
        disk_watch_begin(0);
        measurement->space.file_modified_s =
            stat(measurement->name, &file) == 0 ? file.st_mtime : 0;
        disk_watch_end();
    }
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

void disk_probe_set_file(struct disk_probe *probe, const char *name) {
    snprintf(probe->name, sizeof(probe->name), "%s", name);
}

struct disk_space disk_probe_measure(struct disk_probe *probe) {
    if (offload_wait(probe->offload, 0)) {
        probe->known = probe->measured.space;
        snprintf(probe->measured.name, sizeof(probe->measured.name), "%s", probe->name);
        offload_start(probe->offload, measure, &probe->measured);
        if (offload_wait(probe->offload, WAIT_MS)) {
            probe->known = probe->measured.space;
        }
    }
    return probe->known;
}
