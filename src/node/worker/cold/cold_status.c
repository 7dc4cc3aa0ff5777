#include "node/worker/cold/cold_status.h"

#include "core/store/cold/cold_space.h"
#include "core/store/cold/cold_sweep.h"
#include "node/worker/state/node.h"
#include "node/worker/state/shortage.h"

/* Memory is nearly full when less than this part of maxmemory is free. */
#define FREE_PART 10

static const struct {
    const char *name;
    const char *advice;
} statuses[] = {
    [COLD_STATUS_OFF] = {"off", NULL},
    [COLD_STATUS_OK] = {"ok", NULL},
    [COLD_STATUS_DRAINING] = {"draining", NULL},
    [COLD_STATUS_SHARE_FULL] = {"share_full", "Tiered storage is full. Raise cold-size-max."},
    [COLD_STATUS_DISK_FULL] =
        {"disk_full",
         "The disk that holds cold-dir is full. Free some space, or enlarge the disk."},
    [COLD_STATUS_MEMORY_FULL] = {"memory_full",
                                 "Memory is filled by keys and by values that cannot be moved to "
                                 "tiered storage. Raise maxmemory."},
    [COLD_STATUS_WRITE_ERROR] = {"write_error", "Writes to cold-dir are failing. Check the disk."},
};

/* Whether data nearly fills the memory, and no store has enough values left to spill. */
static bool is_memory_full(const struct node *node) {
    for (uint32_t i = 0; i < node->worker_count; i++) {
        if (!cold_sweep_is_exhausted(node->keyspace->stores[i])) {
            return false;
        }
    }
    return !node_has_flag(node, NODE_IS_LOADING) && !shortage_is_tolerated(node) &&
           node_is_over_memory_by(node, -node->store_options->maxmemory / FREE_PART);
}

enum cold_status cold_status_of(const struct node *node) {
    const struct cold_space *space = node_cold(node);
    if (space == NULL) {
        return COLD_STATUS_OFF;
    }
    const uint64_t size_max = cold_figure(&space->size_max);
    if (size_max == 0) {
        return cold_figure(&space->figures.keys) == 0 ? COLD_STATUS_OFF : COLD_STATUS_DRAINING;
    }
    if (atomic_load(&space->write_error) != 0) {
        return COLD_STATUS_WRITE_ERROR;
    }
    if (cold_space_room(space) == COLD_NO_ROOM) {
        return cold_space_limit(space) < size_max ? COLD_STATUS_DISK_FULL : COLD_STATUS_SHARE_FULL;
    }
    return is_memory_full(node) ? COLD_STATUS_MEMORY_FULL : COLD_STATUS_OK;
}

const char *cold_status_name(enum cold_status status) {
    return statuses[status].name;
}

const char *cold_status_advice(enum cold_status status) {
    return statuses[status].advice;
}

uint64_t cold_status_live_bytes(const struct node *node) {
    return node_cold(node) == NULL ? 0 : cold_figure(&node_cold(node)->figures.live_bytes);
}

uint64_t cold_status_data_bytes(const struct node *node) {
    return node_heap_bytes(node) + node_hidden_bytes(node) + cold_status_live_bytes(node);
}
