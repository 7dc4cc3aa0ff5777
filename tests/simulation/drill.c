#include "tests/simulation/drill.h"

#include "base/memory.h"
#include "core/store/cold/cold_drill.h"
#include "core/store/cold/cold_store.h"
#include "tests/simulation/disk.h"

#include <stdio.h>
#include <stdlib.h>

struct drill_disk {
    struct simulated_disk *simulated;
    struct disk disk;
};

static void lose(void *context, const char *report) {
    (void)context;
    fprintf(stderr, "a cold value is lost: %s\n", report);
    abort();
}

static bool is_requested(const char *variable) {
    const char *wanted = getenv(variable);
    return wanted != NULL && strcmp(wanted, "yes") == 0;
}

struct store *drill_attach(struct store *store) {
    if (!is_requested(COLD_DRILL_VARIABLE)) {
        return store;
    }
    struct drill_disk *disk = memory_alloc(sizeof(*disk));
    disk->simulated = simulated_disk_new(1);
    disk->disk = simulated_disk_interface(disk->simulated);
    struct cold_space *space = cold_space_new(&(struct cold_space_plan){
        .disk = &disk->disk,
        .buffer_bytes = COLD_BLOCK_BYTES,
        .value_bytes_min = 1,
        .context = disk,
        .lose = lose,
    });
    atomic_store(&space->size_max, COLD_DRILL_SIZE_MAX);
    cold_attach(store, space);
    cold_drill_begin(store);
    if (is_requested(COLD_DRILL_COMPRESSION_VARIABLE)) {
        cold_drill_compress(store);
    }
    return store;
}

void drill_step(struct store *store) {
    struct cold_space *space = drill_space_of(store);
    if (space != NULL) {
        cold_drill_renew(store);
        cold_compaction_step(store, false);
        while (cold_space_write(space)) {
        }
    }
}

void drill_store_free(struct store *store) {
    struct cold_space *space = drill_space_of(store);
    store_free(store);
    drill_space_free(space);
}

struct cold_space *drill_space_of(const struct store *store) {
    return store == NULL || store->cold == NULL ? NULL : store->cold->space;
}

void drill_space_free(struct cold_space *space) {
    if (space != NULL) {
        struct drill_disk *disk = space->plan.context;
        cold_space_free(space);
        simulated_disk_free(disk->simulated);
        memory_free(disk);
    }
}
