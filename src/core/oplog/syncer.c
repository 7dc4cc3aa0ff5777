#include "core/oplog/engine.h"

#include "base/assertion.h"
#include "base/io/clock.h"
#include "base/io/disk_watch.h"
#include "base/logger.h"
#include "base/memory.h"

#include <string.h>

#define WAIT_FOR_EVER INT64_MAX
/* Spare frames are freed after this long without a sync. */
#define SPARE_KEPT_US ((int64_t)2 * OPLOG_SYNC_PERIOD_MS * 1000)

/* What one sync covers. */
struct sync_work {
    uint64_t synced; /* before this sync */
    uint64_t target;
    struct disk_file *file;
    uint64_t file_first; /* if there is a file */
    struct tail_place file_tail;
    const struct tail *tail; /* stays while any of its frames is not synced */
    uint64_t tail_end;       /* ring address behind the target */
    struct list full;
    bool has_names;
};

static void list_move(struct list *from, struct list *to) {
    for (struct list *link; (link = list_pop_front(from)) != NULL;) {
        list_push_back(to, link);
    }
}

/* Returns the end of the next direct write of the range: see oplog_share_disk(). */
static uint64_t write_end(const struct oplog *oplog, struct tail_range range) {
    const uint64_t end = (range.begin / OPLOG_SHARED_WRITE_BYTES + 1) * OPLOG_SHARED_WRITE_BYTES;
    const bool splits =
        end < range.end && atomic_load(&oplog->shares_disk) && !oplog_syncs_always(oplog) &&
        clock_monotonic_us() - oplog->sync_began_us < (int64_t)OPLOG_SHARED_SYNC_MS * 1000;
    return splits ? end : range.end;
}

/* Copies a direct segment's unsynced frames from the tail to its file. */
static int store(const struct oplog *oplog, const struct sync_work *work,
                 const struct full_segment *segment) {
    uint64_t from = work->synced > segment->first ? work->synced : segment->first;
    struct tail_range range = {.address = segment->tail.address,
                               .begin = segment_offset(segment->first, from),
                               .end = segment->size};
    if (segment->tail.id == 0 || range.begin >= range.end) {
        return 0;
    }
    ASSERT(work->tail != NULL);
    ASSERT(work->tail->id == segment->tail.id);
    int status = 0;
    while (status == 0 && range.begin < range.end) {
        struct tail_range piece = range;
        piece.end = write_end(oplog, range);
        status = tail_store(work->tail, segment->file, piece);
        range.begin = piece.end;
    }
    return status;
}

/* Stores and syncs the segments, without the mutex. Full segments are closed even after a failure,
 * because a failed sync is never repeated. */
static int sync_files(struct oplog *oplog, struct sync_work *work) {
    const struct disk *disk = oplog->plan.disk;
    int status = 0;
    for (struct list *link; (link = list_pop_front(&work->full)) != NULL;) {
        struct full_segment *full = LIST_ENTRY(link, struct full_segment, link);
        status = status != 0 ? status : store(oplog, work, full);
        if (status == 0) {
            /* Room set aside that was not needed: no harm if it stays. */
            disk->truncate(full->file, full->size);
            status = disk->sync(full->file);
        }
        disk->close(full->file);
        memory_free(full);
    }
    if (status == 0 && work->file != NULL) {
        status = store(oplog, work,
                       &(struct full_segment){
                           .file = work->file,
                           .first = work->file_first,
                           .size = segment_offset(work->file_first, work->target),
                           .tail = work->file_tail,
                       });
        status = status != 0 ? status : disk->sync(work->file);
    }
    if (status == 0 && work->has_names) {
        status = disk->sync_names(disk->context);
    }
    return status;
}

/* Samples the current segment for gap.c, if it is direct. Looks only at the final block of the
 * record batches that have just been synced. */
static void sample_direct(struct oplog *oplog, const struct sync_work *work,
                          const struct list *frames) {
    ASSERT_HELD(&oplog->mutex);
    if (work->file == NULL || work->file_tail.id == 0) {
        return;
    }
    struct segment_record *record =
        LIST_ENTRY(oplog->segments.previous, struct segment_record, link);
    if (record->name.first != work->file_first) {
        return;
    }
    const uint64_t end = segment_offset(work->file_first, work->target);
    for (const struct list *link = frames->previous; link != frames; link = link->previous) {
        const struct held_frame *frame = LIST_ENTRY(link, const struct held_frame, link);
        if (frame->position < work->file_first) {
            return;
        }
        struct segment_sample sample = {.offset =
                                            segment_offset(work->file_first, frame->position)};
        memcpy(sample.header, frame->header, sizeof(sample.header));
        if (link == frames->previous) {
            record->latest.is_direct = true;
            record->latest.last = sample;
        }
        if (sample.offset < end - end % oplog->plan.disk->block_bytes) {
            record->latest.settled = sample;
            return;
        }
    }
}

/* With the mutex, which is let go while buffers are freed. These count as the log's memory until
 * then: it would seem to be data otherwise, and maxmemory would evict keys at each sync. */
static void sync_succeeded(struct oplog *oplog, const struct sync_work *work) {
    ASSERT_HELD(&oplog->mutex);
    uint64_t target = work->target;
    struct list frames;
    list_init(&frames);
    uint64_t bytes = 0;
    while (!list_is_empty(&oplog->unsynced)) {
        struct held_frame *frame = LIST_ENTRY(oplog->unsynced.next, struct held_frame, link);
        if (held_frame_end(frame) > target) {
            break;
        }
        list_remove(&frame->link);
        list_push_back(&frames, &frame->link);
        bytes += frame->held_bytes;
    }
    sample_direct(oplog, work, &frames);
    oplog->unsynced_bytes -= bytes;
    oplog->synced_bytes = bytes;
    oplog->syncs++;
    oplog->last_sync_ms = clock_wall_ms();
    oplog->sync_error = 0;
    atomic_store_explicit(&oplog->synced, target, memory_order_release);
    if (work->tail_end != 0) {
        /* The next store writes the last block again. */
        atomic_store(&oplog->direct.keep,
                     work->tail_end - work->tail_end % oplog->plan.disk->block_bytes);
    }
    if (work->file != NULL) {
        oplog->durable_first = work->file_first;
    }
    mutex_unlock(&oplog->mutex);
    held_frames_clear(&frames);
    mutex_lock(&oplog->mutex);
    held_frames_keep(oplog, &frames, bytes);
    mutex_unlock(&oplog->mutex);
    held_frames_free(&frames);
    mutex_lock(&oplog->mutex);
    oplog->synced_bytes = 0;
}

static void sync_failed(struct oplog *oplog, int status) {
    oplog->failures++;
    oplog->last_error = -status;
    oplog->must_rebuild = true;
    if (oplog_error_is_news(oplog, status)) {
        log_warning("Error syncing the log: %s. Writes are refused until the unsynced records have "
                    "been rewritten to a new WAL segment. Check the disk.",
                    strerror(-status));
    }
    oplog->sync_error = -status;
    oplog->retry_at_us = clock_monotonic_us() + (int64_t)OPLOG_RETRY_MS * 1000;
    oplog->write_error = -status;
}

bool syncer_step(struct oplog *oplog) {
    ASSERT_HELD(&oplog->mutex);
    struct sync_work work = {
        .synced = atomic_load_explicit(&oplog->synced, memory_order_relaxed),
        .target = atomic_load_explicit(&oplog->written, memory_order_relaxed),
        .file = oplog->file,
        .file_first = oplog->file_first,
        .file_tail = oplog->file_tail,
        .tail = oplog->direct.tail,
        .tail_end = oplog->direct.end,
        .has_names = oplog->names_changed,
    };
    bool has_work = work.target != atomic_load(&oplog->synced) || !list_is_empty(&oplog->full) ||
                    work.has_names || oplog->sync_error != 0;
    if (oplog->must_rebuild || oplog->is_syncing || oplog->next_owner == NEXT_OF_SYNCER ||
        !has_work) {
        return false;
    }
    list_init(&work.full);
    list_move(&oplog->full, &work.full);
    oplog->names_changed = false;
    oplog->is_syncing = true;
    oplog->sync_began_us = clock_monotonic_us();
    mutex_unlock(&oplog->mutex);
    disk_watch_await_sync(oplog_syncs_always(oplog));
    int status = sync_files(oplog, &work);
    int64_t took_us = clock_monotonic_us() - oplog->sync_began_us;
    mutex_lock(&oplog->mutex);
    oplog->is_syncing = false;
    oplog->syncs_delayed += took_us > (int64_t)OPLOG_SYNC_PERIOD_MS * 1000;
    if (status == 0) {
        sync_succeeded(oplog, &work);
    } else {
        sync_failed(oplog, status);
    }
    oplog_error_update(oplog);
    pthread_cond_broadcast(&oplog->settled);
    if (oplog->must_rebuild || !list_is_empty(&oplog->pending) || !list_is_empty(&oplog->turns) ||
        direct_has_work(oplog)) {
        pthread_cond_signal(&oplog->writer_wake);
    }
    oplog_tell_progress(oplog);
    writer_make_offered_next(oplog);
    return true;
}

/* When the next sync is due. With the mutex. */
static int64_t due_us(const struct oplog *oplog, int64_t now_us) {
    ASSERT_HELD(&oplog->mutex);
    uint64_t synced = atomic_load_explicit(&oplog->synced, memory_order_relaxed);
    bool is_all_synced = atomic_load_explicit(&oplog->written, memory_order_relaxed) == synced;
    if (oplog->must_rebuild) {
        return WAIT_FOR_EVER;
    }
    if (oplog->sync_error != 0 || oplog->names_changed || !list_is_empty(&oplog->full)) {
        return now_us;
    }
    enum oplog_sync sync =
        (enum oplog_sync)atomic_load_explicit(&oplog->sync, memory_order_relaxed);
    if (!is_all_synced && (sync == OPLOG_SYNC_ALWAYS || oplog->sync_wanted > synced ||
                           oplog->unsynced_bytes >= OPLOG_SYNC_BYTES)) {
        return now_us;
    }
    if (sync != OPLOG_SYNC_EVERYSEC) {
        return WAIT_FOR_EVER;
    }
    /* Looked for each period, so that an append need not wake anybody. */
    int64_t next_us = oplog->sync_began_us + (int64_t)OPLOG_SYNC_PERIOD_MS * 1000;
    if (!is_all_synced) {
        return next_us;
    }
    return next_us > now_us ? next_us : now_us + (int64_t)OPLOG_SYNC_PERIOD_MS * 1000;
}

/* Returns the memory of the open frame if it is empty, and else 0. Sealing gives that frame the
 * buffer of a spare one. */
static uint64_t unused_open_bytes(const struct oplog *oplog) {
    return oplog_batch_bytes(&oplog->open) == 0 ? oplog_batch_held_bytes(&oplog->open) : 0;
}

/* Frees the spare frames, and the buffer of an empty open frame. They count as the log's memory
 * until they are gone. With the mutex, which is released meanwhile. */
static void free_spare_frames(struct oplog *oplog) {
    struct list frames;
    list_init(&frames);
    oplog->synced_bytes = oplog->spare_bytes + unused_open_bytes(oplog);
    struct oplog_batch unused = OPLOG_BATCH_EMPTY;
    if (unused_open_bytes(oplog) != 0) {
        unused = oplog->open;
        oplog->open = OPLOG_BATCH_EMPTY;
    }
    held_frames_keep(oplog, &frames, 0);
    mutex_unlock(&oplog->mutex);
    held_frames_free(&frames);
    oplog_batch_free(&unused);
    memory_forget_freed();
    mutex_lock(&oplog->mutex);
    oplog->synced_bytes = 0;
}

void syncer_main(void *context) {
    struct oplog *oplog = context;
    mutex_lock(&oplog->mutex);
    while (!oplog->is_stopping) {
        int64_t now_us = clock_monotonic_us();
        int64_t until_us = due_us(oplog, now_us);
        const bool has_spares = oplog->spare_bytes + unused_open_bytes(oplog) != 0;
        const int64_t idle_us = has_spares ? oplog->sync_began_us + SPARE_KEPT_US : WAIT_FOR_EVER;
        if (until_us <= now_us) {
            syncer_step(oplog);
        } else if (idle_us <= now_us) {
            free_spare_frames(oplog);
        } else {
            clock_condition_wait(&oplog->syncer_wake, &oplog->mutex,
                                 until_us < idle_us ? until_us : idle_us);
        }
    }
    mutex_unlock(&oplog->mutex);
}
