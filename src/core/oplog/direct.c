/* Decides which segments are direct, and makes and removes their tail. See engine.h.
 *
 * A plain segment is the answer to every hard case: a file system without direct writes, a disk
 * without room for a whole segment, a large frame, a failed write and a failed sync.
 */
#include "core/oplog/engine.h"

#include "base/assertion.h"
#include "base/io/clock.h"
#include "base/logger.h"

#include <errno.h>
#include <string.h>

/* A frame takes at most this part of the ring, and a sync is due when as much is unsynced. So a
 * frame never waits for room unless a sync is due. */
#define RING_PARTS 4
#define US_PER_SECOND 1000000

/* ---- frames ---- */

/* Whether a frame of this size may go to the tail at all. */
static bool suits_tail(const struct direct *direct, uint64_t frame_bytes) {
    return direct->state == TAIL_READY && frame_bytes <= direct->tail->ring_bytes / RING_PARTS;
}

/* Whether the ring can be written up to this address, and the end marker after it. */
static bool ring_reaches(const struct direct *direct, uint64_t address) {
    return address + TAIL_MARKER_BYTES <= atomic_load(&direct->keep) + direct->tail->ring_bytes;
}

bool direct_takes(const struct oplog *oplog, const struct held_frame *frame) {
    if (oplog->file_tail.id == 0) {
        return true;
    }
    /* A store writes whole blocks, and must stay inside the room that is set aside. */
    uint64_t room = oplog->file_room - oplog->file_room % oplog->plan.disk->block_bytes;
    return suits_tail(&oplog->direct, frame->bytes) &&
           segment_offset(oplog->file_first, held_frame_end(frame)) <= room;
}

/* The frame may turn out to begin a new segment, so the room for that segment's header counts. */
bool direct_must_wait(const struct oplog *oplog, const struct held_frame *frame) {
    if (oplog->file_tail.id == 0 || !suits_tail(&oplog->direct, frame->bytes)) {
        return false;
    }
    uint64_t end =
        oplog->file_tail.address + segment_offset(oplog->file_first, held_frame_end(frame));
    return !ring_reaches(&oplog->direct, end + TAIL_MARKER_BYTES + oplog->plan.disk->block_bytes +
                                             OPLOG_SEGMENT_HEADER_BYTES);
}

void direct_written(struct oplog *oplog) {
    ASSERT_HELD(&oplog->mutex);
    struct direct *direct = &oplog->direct;
    if (oplog->file_tail.id == 0) {
        return;
    }
    uint64_t written = atomic_load_explicit(&oplog->written, memory_order_relaxed);
    direct->end = oplog->file_tail.address + segment_offset(oplog->file_first, written);
    direct->end_position = written;
    if (direct->end - atomic_load(&direct->keep) >= direct->tail->ring_bytes / RING_PARTS &&
        oplog->sync_wanted < written) {
        oplog->sync_wanted = written;
    }
}

/* ---- segments ---- */

/* Bytes of frames in the current segment. */
static uint64_t segment_used(const struct oplog *oplog) {
    return atomic_load_explicit(&oplog->written, memory_order_relaxed) - oplog->file_first;
}

/* Whether the mode, and the speed at which the current segment fills, ask for direct segments. */
static bool is_wanted(const struct oplog *oplog) {
    const struct direct *direct = &oplog->direct;
    if (direct->mode != OPLOG_DIRECT_AUTO) {
        return direct->mode == OPLOG_DIRECT_YES;
    }
    uint64_t rate = OPLOG_DIRECT_BYTES_PER_SECOND / (direct->state == TAIL_NONE ? 1 : 2);
    uint64_t took_us = (uint64_t)(clock_monotonic_us() - direct->segment_began_us);
    return atomic_load(&oplog->segment_bytes) >= OPLOG_DIRECT_SEGMENT_BYTES_MIN &&
           segment_used(oplog) * US_PER_SECOND / rate >= took_us;
}

/* The size that the ring of a new tail gets. */
static uint64_t ring_bytes_wanted(const struct oplog *oplog) {
    return tail_ring_bytes(oplog->plan.disk, atomic_load(&oplog->segment_bytes));
}

struct tail_place direct_choose(struct oplog *oplog, uint64_t frame_bytes) {
    ASSERT_HELD(&oplog->mutex);
    struct direct *direct = &oplog->direct;
    if (direct->state == TAIL_READY &&
        (!is_wanted(oplog) || direct->tail->ring_bytes != ring_bytes_wanted(oplog))) {
        direct_retire(oplog);
    }
    if (!suits_tail(direct, frame_bytes)) {
        return TAIL_NOWHERE;
    }
    /* The previous segment's end marker stays: a reader may not know yet that it has ended. */
    uint64_t block_bytes = oplog->plan.disk->block_bytes;
    uint64_t address =
        (direct->end + TAIL_MARKER_BYTES + block_bytes - 1) / block_bytes * block_bytes;
    return ring_reaches(direct, address + OPLOG_SEGMENT_HEADER_BYTES + frame_bytes)
               ? (struct tail_place){.id = direct->tail->id, .address = address}
               : TAIL_NOWHERE;
}

void direct_entered(struct oplog *oplog) {
    ASSERT_HELD(&oplog->mutex);
    struct direct *direct = &oplog->direct;
    direct->was_tried = false;
    direct->segment_began_us = clock_monotonic_us();
    if (oplog->file_tail.id != 0) {
        direct->end = oplog->file_tail.address + OPLOG_SEGMENT_HEADER_BYTES;
        direct->end_position = oplog->file_first;
        direct->segments++;
    }
}

/* ---- the tail ---- */

void direct_retire(struct oplog *oplog) {
    ASSERT_HELD(&oplog->mutex);
    oplog->direct.was_tried = true;
    if (oplog->direct.state != TAIL_NONE) {
        oplog->direct.state = TAIL_RETIRED;
    }
}

/* Whether a tail is to be made. Half a segment tells the speed, and leaves time for the filling. */
static bool wants_tail(const struct oplog *oplog) {
    const struct direct *direct = &oplog->direct;
    if (direct->was_tried || direct->is_refused || oplog->plan.disk->block_bytes == 0) {
        return false;
    }
    return (direct->mode == OPLOG_DIRECT_YES ||
            segment_used(oplog) >= atomic_load(&oplog->segment_bytes) / 2) &&
           is_wanted(oplog);
}

bool direct_has_work(const struct oplog *oplog) {
    const struct direct *direct = &oplog->direct;
    if (oplog->is_stopping) {
        return false;
    }
    switch (direct->state) {
    case TAIL_NONE:
        return wants_tail(oplog);
    case TAIL_FILLING:
        return true;
    case TAIL_RETIRED:
        /* Recovery needs the tail until the name of a plain segment is durable. */
        return oplog->file != NULL && oplog->file_tail.id == 0 && !oplog->names_changed &&
               oplog->durable_first == oplog->file_first &&
               atomic_load(&oplog->synced) >= direct->end_position;
    default:
        return false;
    }
}

/* Makes the tail's file. After a failure the next segment is plain. */
static void tail_begin(struct oplog *oplog) {
    struct direct *direct = &oplog->direct;
    struct tail *tail = NULL;
    direct->was_tried = true;
    direct->has_made_file = true;
    mutex_unlock(&oplog->mutex);
    int status = tail_make(oplog->plan.disk, ring_bytes_wanted(oplog), &tail);
    mutex_lock(&oplog->mutex);
    direct->tail = tail;
    direct->state = status == 0 ? TAIL_FILLING : TAIL_NONE;
    direct->is_refused = status == -EOPNOTSUPP;
    if (direct->is_refused) {
        log_notice("The append-only log is using the page cache because log-direct requires ext4 "
                   "or XFS with direct I/O support.");
    } else if (status != 0) {
        log_verbose("Cannot create the \"tail\" file of the append-only log, will retry: %s",
                    strerror(-status));
    }
}

/* Fills one piece of the tail. Frames that come meanwhile wait for no more than that. */
static void tail_go_on(struct oplog *oplog) {
    struct direct *direct = &oplog->direct;
    mutex_unlock(&oplog->mutex);
    int status = tail_fill(direct->tail);
    mutex_lock(&oplog->mutex);
    if (status != 0) {
        direct_retire(oplog);
    } else if (direct->state == TAIL_FILLING && tail_is_filled(direct->tail)) {
        direct->state = TAIL_READY;
    }
}

/* Removes the tail. If the file stays, it has only frames that their segments have, too; the next
 * tail, the close or the next start removes it. */
static void tail_end(struct oplog *oplog) {
    const struct disk *disk = oplog->plan.disk;
    struct tail *tail = oplog->direct.tail;
    oplog->direct.tail = NULL;
    oplog->direct.state = TAIL_NONE;
    mutex_unlock(&oplog->mutex);
    tail_close(tail);
    disk->remove(disk->context, TAIL_NAME);
    mutex_lock(&oplog->mutex);
    oplog->names_changed = true;
    pthread_cond_signal(&oplog->syncer_wake);
}

void direct_step(struct oplog *oplog) {
    ASSERT_HELD(&oplog->mutex);
    if (oplog->direct.state == TAIL_NONE) {
        tail_begin(oplog);
    } else if (oplog->direct.state == TAIL_FILLING) {
        tail_go_on(oplog);
    } else {
        ASSERT(oplog->direct.state == TAIL_RETIRED);
        tail_end(oplog);
    }
}

void oplog_set_direct(struct oplog *oplog, enum oplog_direct direct) {
    mutex_lock(&oplog->mutex);
    oplog->direct.mode = direct;
    if (direct == OPLOG_DIRECT_NO) {
        direct_retire(oplog);
    }
    pthread_cond_signal(&oplog->writer_wake);
    mutex_unlock(&oplog->mutex);
}
