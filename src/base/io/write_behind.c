#include "base/io/write_behind.h"

#include "base/assertion.h"
#include "base/io/disk_watch.h"
#include "base/io/offload.h"

#include <fcntl.h>

#define SYNC_BYTES_MIN ((uint64_t)1024 * 1024)

/* Syncs the file, and frees its clean pages for the next writes if the caller wants that. */
static void sync_file(void *context) {
    struct write_behind *state = context;
    state->error = state->disk->sync(state->file);
    if (state->drops_cache && state->disk->descriptor != NULL) {
        disk_watch_begin(0);
        (void)posix_fadvise(state->disk->descriptor(state->file), 0, (off_t)state->size_bytes,
                            POSIX_FADV_DONTNEED);
        disk_watch_end();
    }
}

int write_behind_advance(struct write_behind *state, const struct disk *disk,
                         struct disk_file *file, uint64_t size_bytes) {
    ASSERT(size_bytes >= state->size_bytes);
    const uint64_t unsynced = size_bytes - state->size_bytes;
    const bool is_full = unsynced >= WRITE_BEHIND_SYNC_BYTES;
    if (!is_full && (unsynced < SYNC_BYTES_MIN || unsynced < state->size_bytes)) {
        return 0;
    }
    if (state->helper != NULL) {
        offload_wait(state->helper, UINT64_MAX);
    } else if (is_full && disk->descriptor != NULL) {
        state->helper = offload_new(THREAD_FILE_SYNCER);
    }
    if (state->error != 0) {
        return state->error;
    }
    state->disk = disk;
    state->file = file;
    state->size_bytes = size_bytes;
    if (state->helper != NULL) {
        offload_start(state->helper, sync_file, state);
        return 0;
    }
    sync_file(state);
    return state->error;
}

int write_behind_finish(struct write_behind *state) {
    if (state->helper != NULL) {
        offload_free(state->helper);
        state->helper = NULL;
    }
    return state->error;
}
