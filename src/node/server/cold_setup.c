#include "node/server/cold_setup.h"

#include "core/store/cold/cold.h"
#include "node/worker/cold/cold_threads.h"

#include <errno.h>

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
        .buffer_bytes = COLD_BUFFER_BYTES,
        .value_bytes_min = COLD_VALUE_BYTES_MIN,
    });
    if (space == NULL) {
        buffer_format(error, "Cannot start a thread for cold values: %s", strerror(errno));
        return false;
    }
    for (uint32_t i = 0; i < node->worker_count; i++) {
        cold_attach(node->keyspace->stores[i], space);
    }
    atomic_store(&node_state_writable(node)->cold, space);
    return true;
}

bool cold_setup_apply(struct server *server, struct buffer *error) {
    struct node *node = &server->node;
    ASSERT(node_is_stopped(node));
    const int64_t size_max = node->store_options->cold_size_max;
    if (size_max != 0 && !server->options->server.appendonly) {
        buffer_append_string(error, "cold-size-max needs appendonly yes: values on disk are "
                                    "rebuilt from the snapshot and the log");
        return false;
    }
    if (size_max != 0 && node_cold(node) == NULL && !open_space(node, error)) {
        return false;
    }
    if (node_cold(node) != NULL) {
        atomic_store(&node_cold(node)->size_max, (uint64_t)size_max);
    }
    return true;
}
