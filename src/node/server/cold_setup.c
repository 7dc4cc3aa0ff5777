#include "node/server/cold_setup.h"

#include "core/store/cold/cold.h"
#include "core/store/cold/cold_drill.h"
#include "node/worker/cold/cold_threads.h"

#include <errno.h>
#include <stdlib.h>

/* Whether the node runs the drill of tests. The variable reaches all servers that a test suite
 * starts, also through tools, and changes no config file. */
static bool drills(const struct node *node) {
    const char *wanted = TARN_CHECKS ? getenv(COLD_DRILL_VARIABLE) : NULL;
    return node->store_options->cold_spills_all || (wanted != NULL && strcmp(wanted, "yes") == 0);
}

/* Opens and claims cold-dir, and removes old cold files. Returns 0 or a negative errno. */
static int open_folder(struct disk *disk, const char *path) {
    int error = disk_open(disk, path);
    if (error != 0) {
        return error;
    }
    error = disk->lock(disk->context);
    error = error != 0 ? error : cold_space_clean(disk);
    if (error != 0) {
        disk_close(disk);
    }
    return error;
}

/* Makes the node's space. False: `error` says why not. */
static bool open_space(struct node *node, struct buffer *error) {
    const char *path = node->store_options->cold_dir;
    struct disk disk;
    const int status = open_folder(&disk, path);
    if (status != 0) {
        buffer_format(error, "Cannot use cold-dir '%s': %s", path,
                      status == -EBUSY ? "the folder is in use, and cold values need their own"
                                       : strerror(-status));
        return false;
    }
    struct cold_space *space = cold_threads_start(&(struct cold_space_plan){
        .disk = &disk,
        .secret = node->keyspace->secret,
        .buffer_bytes = drills(node) ? COLD_BLOCK_BYTES : COLD_BUFFER_BYTES,
        .value_bytes_min = drills(node) ? 1 : COLD_VALUE_BYTES_MIN,
    });
    if (space == NULL) {
        buffer_format(error, "Cannot start a thread for cold values: %s", strerror(errno));
        return false;
    }
    for (uint32_t i = 0; i < node->worker_count; i++) {
        cold_attach(node->keyspace->stores[i], space);
        if (drills(node)) {
            cold_drill_begin(node->keyspace->stores[i]);
        }
    }
    atomic_store(&node_state_writable(node)->cold, space);
    return true;
}

bool cold_setup_apply(struct server *server, struct buffer *error) {
    struct node *node = &server->node;
    ASSERT(node_is_stopped(node));
    int64_t size_max = node->store_options->cold_size_max;
    if (size_max != 0 && !server->options->server.appendonly) {
        buffer_append_string(error, "cold-size-max needs appendonly yes: values on disk are "
                                    "rebuilt from the snapshot and the log");
        return false;
    }
    if (drills(node) && !TARN_CHECKS) {
        buffer_append_string(error, "cold-spills-all needs a build with --enable-checks");
        return false;
    }
    if (drills(node) && size_max == 0) {
        size_max = COLD_DRILL_SIZE_MAX;
    }
    if (size_max != 0 && node_cold(node) == NULL && !open_space(node, error)) {
        return false;
    }
    if (node_cold(node) != NULL) {
        atomic_store(&node_cold(node)->size_max, (uint64_t)size_max);
    }
    return true;
}
