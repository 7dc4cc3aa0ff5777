#include "core/oplog/backlog.h"

#include "core/oplog/engine.h"

#define RESERVE_DIVISOR 8
#define WRITE_DIVISOR 4

bool backlog_fits(uint64_t window_bytes, uint64_t used_bytes, uint64_t size_bytes) {
    const uint64_t size_max = window_bytes / WRITE_DIVISOR;
    return used_bytes + (size_bytes < size_max ? size_bytes : size_max) <=
           window_bytes - window_bytes / RESERVE_DIVISOR;
}

bool backlog_has_room(struct oplog *oplog, uint64_t size_bytes) {
    const struct direct *direct = &oplog->direct;
    mutex_lock(&oplog->mutex);
    const uint64_t unwritten = backlog_unwritten_bytes(oplog);
    const bool has_room =
        backlog_fits(OPLOG_UNSYNCED_BYTES_MAX, oplog->unsynced_bytes + unwritten, size_bytes) &&
        (oplog->file_tail.id == 0 ||
         backlog_fits(direct->tail->ring_bytes,
                      direct->end - atomic_load(&direct->keep) + unwritten, size_bytes));
    mutex_unlock(&oplog->mutex);
    return has_room;
}

uint64_t backlog_unwritten_bytes(const struct oplog *oplog) {
    /* Both offsets only grow, so the lower one must be read first. */
    const uint64_t written = oplog_written_position(oplog);
    return oplog_open_position(oplog) - written;
}
