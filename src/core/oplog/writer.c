#define _GNU_SOURCE 1

#include "core/oplog/engine.h"

#include "base/assertion.h"
#include "base/io/clock.h"
#include "base/io/disk_guard.h"
#include "base/io/disk_watch.h"
#include "base/io/files.h"
#include "base/io/own_file.h"
#include "base/logger.h"
#include "base/memory.h"

#include <errno.h>
#include <string.h>
#include <sys/uio.h>

#define FEW_PARTS 16

/* ---- frames ---- */

/* The segment that frames are written to. */
struct target {
    struct disk_file *file;
    uint64_t first;
    struct tail_place tail;
};

/* Writes the parts at an offset of the segment: to its file, or to the tail if it is direct. The
 * parts have room for one more. */
static int target_write(const struct oplog *oplog, const struct target *target,
                        struct tail_write write, uint64_t offset) {
    if (target->tail.id == 0) {
        return oplog->plan.disk->write(target->file, write.parts, write.count, offset);
    }
    write.address = target->tail.address + offset;
    write.keep = atomic_load(&oplog->direct.keep);
    return tail_write(oplog->direct.tail, &write);
}

/* Writes `count` frames, which follow one another in their list. Without the mutex. */
static int frames_write(const struct oplog *oplog, const struct target *target,
                        struct list *first_link, size_t count) {
    size_t parts_max = 1; /* for the tail's end marker */
    struct list *link = NULL;
    for (size_t i = 0; i < count; i++) {
        /* What follows the last one is not ours to look at: it may be appended just now. */
        link = i == 0 ? first_link : link->next;
        parts_max += 1 + oplog_batch_parts_max(&LIST_ENTRY(link, struct held_frame, link)->content);
    }
    struct iovec few[FEW_PARTS] = {{0}};
    struct iovec *parts =
        parts_max <= FEW_PARTS ? few : memory_alloc(parts_max * sizeof(struct iovec));
    size_t parts_count = 0;
    for (size_t i = 0; i < count; i++) {
        link = i == 0 ? first_link : link->next;
        struct held_frame *frame = LIST_ENTRY(link, struct held_frame, link);
        parts[parts_count++] =
            (struct iovec){.iov_base = frame->header, .iov_len = OPLOG_FRAME_HEADER_BYTES};
        parts_count += oplog_batch_parts(&frame->content, parts + parts_count);
    }
    uint64_t position = LIST_ENTRY(first_link, struct held_frame, link)->position;
    int status =
        target_write(oplog, target, (struct tail_write){.parts = parts, .count = parts_count},
                     segment_offset(target->first, position));
    if (parts != few) {
        memory_free(parts);
    }
    return status;
}

int writer_write_frames(const struct oplog *oplog, struct list *first_link, size_t count) {
    struct target target = {
        .file = oplog->file, .first = oplog->file_first, .tail = oplog->file_tail};
    return frames_write(oplog, &target, first_link, count);
}

/* Notes the error of a write, and when to try again. */
static void written_failed(struct oplog *oplog, int status) {
    direct_retire(oplog);
    oplog->failures++;
    oplog->last_error = -status;
    oplog->write_error = -status;
    oplog->awaits_room =
        oplog->expects_room && file_lacks_room(-status) && oplog->room_tries++ < OPLOG_ROOM_TRIES;
    oplog->retry_at_us = clock_monotonic_us() + (int64_t)OPLOG_RETRY_MS * 1000;
    if (oplog_error_is_news(oplog, status)) {
        log_warning("Error writing to the log: %s. Writes are refused until the append-only log is "
                    "writable again. Check the disk.",
                    strerror(-status));
    }
}

static bool wants_next(const struct oplog *oplog) {
    uint64_t written = atomic_load_explicit(&oplog->written, memory_order_relaxed);
    return oplog->next_file == NULL && !oplog->next_was_tried && oplog->file != NULL &&
           written - oplog->file_first >=
               atomic_load_explicit(&oplog->segment_bytes, memory_order_relaxed) / 2;
}

/* Whether the WAL has been written so much that its preallocation is to double. */
static bool wants_room(const struct oplog *oplog) {
    const uint64_t written = atomic_load_explicit(&oplog->written, memory_order_relaxed);
    return oplog->room_step < atomic_load_explicit(&oplog->segment_bytes, memory_order_relaxed) &&
           written - oplog->plan.begin >= oplog->room_step / 2 && !oplog->is_disk_full &&
           !oplog->is_stopping;
}

/* Whether the current segment is to end although it is not full: see oplog_end_segment() and
 * oplog_set_disk_full(). */
static bool ends_early(const struct oplog *oplog) {
    const uint64_t written = atomic_load_explicit(&oplog->written, memory_order_relaxed);
    if (segment_meets_boundary(oplog, written)) {
        return true;
    }
    return oplog->is_disk_full &&
           oplog->file_room < atomic_load_explicit(&oplog->segment_bytes, memory_order_relaxed) &&
           (oplog->file_room != 0 || written - oplog->file_first >= OPLOG_UNALLOCATED_BYTES_MAX);
}

/* Returns whether to wake the syncer after a write. A new segment needs a sync in every mode,
 * because its predecessor cannot be closed or trimmed before that. */
static bool wants_sync(const struct oplog *oplog) {
    return atomic_load_explicit(&oplog->sync, memory_order_relaxed) == OPLOG_SYNC_ALWAYS ||
           oplog->names_changed || oplog->unsynced_bytes >= OPLOG_SYNC_BYTES ||
           oplog->sync_error != 0 ||
           oplog->sync_wanted > atomic_load_explicit(&oplog->synced, memory_order_relaxed);
}

void writer_written(struct oplog *oplog, size_t count, int status) {
    if (status != 0) {
        written_failed(oplog, status);
        pthread_cond_signal(&oplog->writer_wake);
        return;
    }
    oplog->write_error = 0;
    struct segment_record *last = LIST_ENTRY(oplog->segments.previous, struct segment_record, link);
    if (last->time_ms == 0 && count > 0) {
        last->time_ms = LIST_ENTRY(oplog->pending.next, struct held_frame, link)->time_ms;
    }
    for (size_t i = 0; i < count; i++) {
        struct list *link = list_pop_front(&oplog->pending);
        struct held_frame *frame = LIST_ENTRY(link, struct held_frame, link);
        atomic_fetch_sub_explicit(&oplog->pending_bytes, frame->held_bytes, memory_order_relaxed);
        oplog->unsynced_bytes += frame->held_bytes;
        list_push_back(&oplog->unsynced, link);
        if (oplog->file_tail.id == 0) {
            last->latest.last.offset = segment_offset(last->name.first, frame->position);
            memcpy(last->latest.last.header, frame->header, sizeof(frame->header));
        }
        atomic_store_explicit(&oplog->written, held_frame_end(frame), memory_order_release);
    }
    direct_written(oplog);
    if (!list_is_empty(&oplog->pending) || oplog->must_rebuild || wants_next(oplog) ||
        wants_room(oplog) || ends_early(oplog)) {
        pthread_cond_signal(&oplog->writer_wake);
    }
    if (wants_sync(oplog)) {
        pthread_cond_signal(&oplog->syncer_wake);
    }
}

/* As many of the list's frames, from `link` on, as fit into one write and, if it is not 0, before
 * a position. */
static size_t frames_at_once(const struct list *frames, const struct list *link,
                             uint64_t position_max) {
    size_t count = 0;
    size_t parts = 0;
    for (; link != frames; link = link->next) {
        const struct held_frame *frame = LIST_ENTRY(link, const struct held_frame, link);
        parts += 1 + oplog_batch_parts_max(&frame->content);
        if (count > 0 &&
            (parts > WRITE_PARTS_MAX || (position_max != 0 && frame->position >= position_max))) {
            break;
        }
        count++;
    }
    return count;
}

/* How many of the first `count` pending frames the current segment takes now; at least one. */
static size_t frames_taken(const struct oplog *oplog, size_t count) {
    const struct list *link = oplog->pending.next;
    for (size_t taken = 1; taken < count; taken++) {
        link = link->next;
        const struct held_frame *frame = LIST_ENTRY(link, const struct held_frame, link);
        if (!direct_takes(oplog, frame) || direct_must_wait(oplog, frame)) {
            return taken;
        }
    }
    return count;
}

/* ---- segments ---- */

/* Returns the size to preallocate for a segment, including its header. */
static uint64_t room_wanted(const struct oplog *oplog) {
    ASSERT_HELD(&oplog->mutex);
    const uint64_t whole = atomic_load_explicit(&oplog->segment_bytes, memory_order_relaxed);
    /* A direct segment cannot grow beyond its preallocation. */
    const bool is_whole =
        oplog->room_step >= whole || oplog->direct.state != TAIL_NONE || oplog->is_disk_full;
    return OPLOG_SEGMENT_HEADER_BYTES + (is_whole ? whole : oplog->room_step);
}

/* Creates a segment's file under its temporary name, and preallocates *room bytes. Sets *room to 0
 * if they are not available. Without the mutex. */
static int next_make(const struct oplog *oplog, struct disk_file **made, uint64_t *room) {
    const struct disk *disk = oplog->plan.disk;
    int error = 0;
    struct disk_file *file = own_file_make(disk, NEXT_SEGMENT_NAME, OWN_FILE_MAGIC, &error);
    if (file == NULL) {
        *room = 0;
        return error;
    }
    if (disk->allocate(file, *room) != 0) {
        /* Writes will report when the remaining space is used up. */
        disk->truncate(file, 0);
        *room = 0;
    }
    *made = file;
    return 0;
}

/* Withdraws an offer to the syncer, so that the writer may use next_file without the mutex. */
static void take_next(struct oplog *oplog) {
    ASSERT_HELD(&oplog->mutex);
    ASSERT(oplog->next_owner != NEXT_OF_SYNCER);
    if (oplog->next_owner == NEXT_OFFERED) {
        oplog->next_owner = NEXT_OF_WRITER;
        oplog->next_was_tried = false;
    }
}

static void next_drop(struct oplog *oplog) {
    file_stamp_release(&oplog->next_stamp);
    oplog->plan.disk->close(oplog->next_file);
    oplog->next_file = NULL;
    oplog->next_tail = TAIL_NOWHERE;
    atomic_store(&oplog->next_room, 0);
}

/* Creates the next segment's file with `room` bytes, unless one was made in advance and still
 * exists. Called without the mutex, by the thread that has set is_writing. */
static int next_ensure(struct oplog *oplog, uint64_t room) {
    if (oplog->next_file != NULL && disk_lacks(oplog->plan.disk, NEXT_SEGMENT_NAME)) {
        next_drop(oplog);
    }
    if (oplog->next_file != NULL) {
        return 0;
    }
    int status = next_make(oplog, &oplog->next_file, &room);
    atomic_store(&oplog->next_room, room);
    return status;
}

/* A segment that is to begin. */
struct beginning {
    const struct history_origin *origin;
    uint64_t first;
    uint64_t frame_bytes;   /* of its first frame; 0: not known */
    uint64_t room;          /* to preallocate, if its file does not exist yet */
    bool is_durable;        /* before any frame is written to it */
    struct tail_place tail; /* if it can be direct */
};

/* Writes the header to the next file, and to the tail if the segment has a place there. */
static int next_write_header(struct oplog *oplog, const struct beginning *beginning) {
    const struct history_origin *origin = beginning->origin;
    unsigned char bytes[OPLOG_SEGMENT_HEADER_BYTES];
    struct segment_header header = {
        .history = origin->history,
        .parent = origin->parent,
        .is_unrelated = origin->is_unrelated,
        .begin = origin->begin,
        .first = beginning->first,
        .tail = beginning->tail,
    };
    memcpy(header.node_id, oplog->plan.node_id, OPLOG_NODE_ID_BYTES);
    segment_header_write(bytes, &header);
    struct iovec parts[2] = {{.iov_base = bytes, .iov_len = sizeof(bytes)}};
    int status = oplog->plan.disk->write(oplog->next_file, parts, 1, 0);
    if (status != 0 || beginning->tail.id == 0) {
        return status;
    }
    return target_write(oplog, &(struct target){.tail = beginning->tail},
                        (struct tail_write){.parts = parts, .count = 1}, 0);
}

/* Whether the next file has all of its room set aside, and enough for its first frame. */
static bool next_has_room(const struct oplog *oplog, uint64_t frame_bytes) {
    const struct disk *disk = oplog->plan.disk;
    uint64_t room = atomic_load(&oplog->next_room);
    return room - room % disk->block_bytes >= OPLOG_SEGMENT_HEADER_BYTES + frame_bytes &&
           disk->size(oplog->next_file) >= (int64_t)room;
}

/* Gives the next file the header of a direct segment, or of a plain one if that fails. */
static int next_prepare(struct oplog *oplog, struct beginning beginning) {
    if (beginning.tail.id != 0 && next_has_room(oplog, beginning.frame_bytes) &&
        next_write_header(oplog, &beginning) == 0 &&
        oplog->plan.disk->set_direct(oplog->next_file, true) == 0) {
        oplog->next_tail = beginning.tail;
        return 0;
    }
    beginning.tail = TAIL_NOWHERE;
    return next_write_header(oplog, &beginning);
}

/* Stamps the next file, and gives it the name of a segment. */
static int next_rename(struct oplog *oplog, const struct history_origin *origin, uint64_t first) {
    char name[SEGMENT_NAME_BYTES];
    segment_name_write(name, (struct segment_name){
                                 .first = first,
                                 .epoch = origin->history.epoch,
                             });
    const struct disk *disk = oplog->plan.disk;
    file_stamp_release(&oplog->next_stamp);
    oplog->next_stamp = file_stamp_active(disk, NEXT_SEGMENT_NAME);
    return disk->rename(disk->context, NEXT_SEGMENT_NAME, name);
}

/* The next file, which has its name now, is the one to write to. With the mutex. */
static void next_enter(struct oplog *oplog, uint64_t first) {
    oplog->file = oplog->next_file;
    oplog->file_first = first;
    oplog->file_room = atomic_exchange(&oplog->next_room, 0);
    oplog->file_tail = oplog->next_tail;
    direct_entered(oplog);
    oplog->next_file = NULL;
    oplog->next_tail = TAIL_NOWHERE;
    oplog->next_was_tried = false;
    oplog->names_changed = true;
    oplog->must_renew = false;
    struct segment_record *last = LIST_ENTRY(oplog->segments.previous, struct segment_record, link);
    uint64_t epoch = oplog->writing.history.epoch;
    /* After a failed sync, or an opening where nothing was behind it, it may have taken the place
     * of one with that name. */
    if (list_is_empty(&oplog->segments) || last->name.first != first || last->name.epoch != epoch) {
        struct segment_record *record = memory_alloc(sizeof(*record));
        *record = (struct segment_record){.name = {.first = first, .epoch = epoch}};
        list_push_back(&oplog->segments, &record->link);
        oplog->segments_count++;
        last = record;
    }
    file_stamp_release(&last->stamp);
    last->stamp = oplog->next_stamp;
    last->is_altered = false;
    oplog->next_stamp = (struct file_stamp){.kind = FILE_STAMP_BLANK};
}

/* Gives the next file its header and its name. Without the mutex. */
static int next_name(struct oplog *oplog, const struct beginning *beginning) {
    const struct disk *disk = oplog->plan.disk;
    bool is_durable = beginning->is_durable;
    int status = next_ensure(oplog, beginning->room);
    status = status != 0 ? status : next_prepare(oplog, *beginning);
    status = status != 0 || !is_durable ? status : disk->sync(oplog->next_file);
    status = status != 0 ? status : next_rename(oplog, beginning->origin, beginning->first);
    status = status != 0 || !is_durable ? status : disk->sync_names(disk->context);
    if (status != 0 && oplog->next_file != NULL && (is_durable || oplog->next_tail.id != 0)) {
        next_drop(oplog);
    }
    return status;
}

/* Makes the next file ready for next_enter(), direct if it can be. By the thread that has set
 * is_writing. With the mutex, which is let go meanwhile. */
static int next_begin(struct oplog *oplog, struct beginning beginning) {
    ASSERT_HELD(&oplog->mutex);
    take_next(oplog);
    beginning.tail = direct_choose(oplog, beginning.frame_bytes);
    beginning.room = room_wanted(oplog);
    mutex_unlock(&oplog->mutex);
    int status = next_name(oplog, &beginning);
    mutex_lock(&oplog->mutex);
    if (oplog->next_tail.id != beginning.tail.id) {
        direct_retire(oplog);
    }
    return status;
}

int writer_begin(struct oplog *oplog) {
    uint64_t first = oplog->plan.begin;
    oplog->file_first = first;
    while (direct_has_work(oplog)) {
        direct_step(oplog);
    }
    int status = next_begin(
        oplog, (struct beginning){.origin = &oplog->writing, .first = first, .is_durable = true});
    if (status != 0) {
        return status;
    }
    next_enter(oplog, first);
    oplog->names_changed = false;
    return 0;
}

static void segment_leave(struct oplog *oplog) {
    struct full_segment *full = memory_alloc(sizeof(*full));
    full->file = oplog->file;
    full->first = oplog->file_first;
    full->tail = oplog->file_tail;
    full->size = segment_offset(oplog->file_first,
                                atomic_load_explicit(&oplog->written, memory_order_relaxed));
    list_push_back(&oplog->full, &full->link);
    oplog->file = NULL;
    oplog->file_tail = TAIL_NOWHERE;
}

/* ---- after a failed sync ---- */

/* The oldest segment that begins behind `first`. The newer ones go on where the new one is left,
 * until it is their turn: whenever the process ends, all is there. With the mutex. */
static struct segment_record *superseded_find(const struct oplog *oplog, uint64_t first) {
    ASSERT_HELD(&oplog->mutex);
    LIST_FOR_EACH(link, &oplog->segments) {
        struct segment_record *record = LIST_ENTRY(link, struct segment_record, link);
        if (record->name.first > first) {
            return record;
        }
    }
    return NULL;
}

/* Removes what the segment that begins at `first` takes the place of. Without the mutex. */
static int superseded_remove(struct oplog *oplog, uint64_t first) {
    const struct disk *disk = oplog->plan.disk;
    int status = 0;
    mutex_lock(&oplog->mutex);
    for (struct segment_record *record;
         status == 0 && (record = superseded_find(oplog, first)) != NULL;) {
        char name[SEGMENT_NAME_BYTES];
        segment_name_write(name, record->name);
        mutex_unlock(&oplog->mutex);
        status = disk->remove(disk->context, name);
        mutex_lock(&oplog->mutex);
        if (status == 0 || status == -ENOENT) {
            status = 0;
            list_remove(&record->link);
            oplog->segments_count--;
            segment_record_free(record);
        }
    }
    mutex_unlock(&oplog->mutex);
    return status;
}

/* Writes all unsynced frames to a new segment, which replaces the segments from its position on.
 * Without the mutex. */
static int rewrite_unsynced(struct oplog *oplog, struct beginning beginning) {
    const uint64_t first = beginning.first;
    int status = next_ensure(oplog, beginning.room);
    status = status != 0 ? status : next_write_header(oplog, &beginning);
    struct target target = {.file = oplog->next_file, .first = first};
    struct list *link = oplog->unsynced.next;
    while (status == 0 && link != &oplog->unsynced) {
        size_t count = frames_at_once(&oplog->unsynced, link, 0);
        status = frames_write(oplog, &target, link, count);
        for (size_t i = 0; i < count; i++) {
            link = link->next;
        }
    }
    /* It may take the place of the history's first segment, which is always durable. */
    status = status != 0 ? status : oplog->plan.disk->sync(oplog->next_file);
    /* The old segments go last: until then they may be all that outlives the process. */
    status = status != 0 ? status : next_rename(oplog, &oplog->writing, first);
    return status != 0 ? status : superseded_remove(oplog, first);
}

static void files_drop(struct oplog *oplog) {
    for (struct list *link; (link = list_pop_front(&oplog->full)) != NULL;) {
        struct full_segment *full = LIST_ENTRY(link, struct full_segment, link);
        oplog->plan.disk->close(full->file);
        memory_free(full);
    }
    if (oplog->file != NULL) {
        oplog->plan.disk->close(oplog->file);
        oplog->file = NULL;
        oplog->file_tail = TAIL_NOWHERE;
    }
}

/* With the mutex, which is let go meanwhile: a new segment for all that no sync has covered. */
static void rebuild(struct oplog *oplog) {
    ASSERT_HELD(&oplog->mutex);
    oplog->is_writing = true;
    take_next(oplog);
    files_drop(oplog);
    direct_retire(oplog);
    uint64_t first = atomic_load(&oplog->synced);
    const struct beginning beginning = {
        .origin = &oplog->writing, .first = first, .room = room_wanted(oplog)};
    mutex_unlock(&oplog->mutex);
    int status = rewrite_unsynced(oplog, beginning);
    mutex_lock(&oplog->mutex);
    oplog->is_writing = false;
    if (status != 0) {
        if (oplog->next_file != NULL) {
            next_drop(oplog);
        }
        written_failed(oplog, status);
        return;
    }
    next_enter(oplog, first);
    oplog->must_rebuild = false;
    oplog->write_error = 0;
    pthread_cond_signal(&oplog->syncer_wake);
}

/* ---- turns ---- */

static const struct history_origin *first_turn(const struct oplog *oplog) {
    return list_is_empty(&oplog->turns)
               ? NULL
               : &LIST_ENTRY(oplog->turns.next, struct pending_turn, link)->origin;
}

/* All before the next history is written. */
static bool turn_is_next(const struct oplog *oplog) {
    const struct history_origin *origin = first_turn(oplog);
    return origin != NULL &&
           origin->begin == atomic_load_explicit(&oplog->written, memory_order_relaxed);
}

/* And synced, names included. */
static bool turn_is_due(const struct oplog *oplog) {
    return turn_is_next(oplog) && !oplog->is_syncing && !oplog->names_changed &&
           list_is_empty(&oplog->full) && list_is_empty(&oplog->unsynced);
}

/* With the mutex, which is let go meanwhile. */
static void turn_enter(struct oplog *oplog) {
    ASSERT_HELD(&oplog->mutex);
    struct pending_turn *turn = LIST_ENTRY(oplog->turns.next, struct pending_turn, link);
    const struct history_origin *origin = &turn->origin;
    oplog->is_writing = true;
    int status = next_begin(
        oplog, (struct beginning){.origin = origin, .first = origin->begin, .is_durable = true});
    oplog->is_writing = false;
    if (status != 0) {
        written_failed(oplog, status);
        return;
    }
    if (oplog->file != NULL) {
        segment_leave(oplog);
    }
    oplog->writing = *origin;
    next_enter(oplog, origin->begin);
    oplog->names_changed = false;
    oplog->write_error = 0;
    list_remove(&turn->link);
    memory_free(turn);
    pthread_cond_broadcast(&oplog->settled);
    pthread_cond_signal(&oplog->syncer_wake);
}

/* ---- the thread ---- */

/* Whether the frame has to begin a new segment. */
static bool needs_segment(const struct oplog *oplog, const struct held_frame *frame) {
    return segment_is_full(oplog, frame->position) || !direct_takes(oplog, frame);
}

/* Whether a frame is pending that waits for neither a turn nor the syncer. */
static bool may_write(const struct oplog *oplog) {
    if (list_is_empty(&oplog->pending) || turn_is_next(oplog)) {
        return false;
    }
    const struct held_frame *frame = LIST_ENTRY(oplog->pending.next, struct held_frame, link);
    return oplog->unsynced_bytes < OPLOG_UNSYNCED_BYTES_MAX && !direct_must_wait(oplog, frame) &&
           !(oplog->next_owner == NEXT_OF_SYNCER && needs_segment(oplog, frame));
}

/* Where the segment that is written to ends at the latest. */
static uint64_t position_max(const struct oplog *oplog) {
    uint64_t full =
        oplog->file_first + atomic_load_explicit(&oplog->segment_bytes, memory_order_relaxed);
    full = segment_meets_boundary(oplog, full) ? oplog->boundary : full;
    const struct history_origin *origin = first_turn(oplog);
    return origin != NULL && origin->begin < full ? origin->begin : full;
}

/* With the mutex, which is let go meanwhile: one write of what is pending. */
static void write_pending(struct oplog *oplog) {
    ASSERT_HELD(&oplog->mutex);
    oplog->is_writing = true;
    const struct held_frame *frame = LIST_ENTRY(oplog->pending.next, struct held_frame, link);
    uint64_t first = frame->position;
    if (oplog->file != NULL && needs_segment(oplog, frame)) {
        segment_leave(oplog);
    }
    int status = 0;
    if (oplog->file == NULL) {
        /* In place of an empty direct segment, which may be the first one of its history. */
        bool is_replacing = first == oplog->file_first;
        status = next_begin(oplog, (struct beginning){.origin = &oplog->writing,
                                                      .first = first,
                                                      .frame_bytes = frame->bytes,
                                                      .is_durable = is_replacing});
        if (status == 0) {
            next_enter(oplog, first);
        }
    }
    size_t count = 0;
    if (status == 0) {
        struct list *link = oplog->pending.next;
        count = frames_taken(oplog, frames_at_once(&oplog->pending, link, position_max(oplog)));
        mutex_unlock(&oplog->mutex);
        status = writer_write_frames(oplog, link, count);
        mutex_lock(&oplog->mutex);
    }
    oplog->is_writing = false;
    writer_written(oplog, count, status);
}

/* Creates the next segment's file in advance. With the mutex, which is released meanwhile. */
static void make_next_ahead(struct oplog *oplog) {
    uint64_t room = room_wanted(oplog);
    mutex_unlock(&oplog->mutex);
    struct disk_file *file = NULL;
    int status = next_make(oplog, &file, &room);
    mutex_lock(&oplog->mutex);
    oplog->next_file = file;
    atomic_store(&oplog->next_room, room);
    if (status != 0) {
        log_verbose("Cannot create the next WAL segment, will retry: %s", strerror(-status));
    }
}

/* Creates the next segment's file, or offers that job to a busy syncer. */
static void prepare_next(struct oplog *oplog) {
    oplog->next_was_tried = true;
    if (oplog->is_syncing || oplog->unsynced_bytes >= OPLOG_SYNC_BYTES) {
        oplog->next_owner = NEXT_OFFERED;
    } else {
        make_next_ahead(oplog);
    }
}

void writer_make_offered_next(struct oplog *oplog) {
    ASSERT_HELD(&oplog->mutex);
    if (oplog->next_owner == NEXT_OFFERED && !oplog->must_rebuild) {
        ASSERT(oplog->next_file == NULL);
        oplog->next_owner = NEXT_OF_SYNCER;
        make_next_ahead(oplog);
        oplog->next_owner = NEXT_OF_WRITER;
        pthread_cond_signal(&oplog->writer_wake);
    }
}

/* ---- room ---- */

/* Without the mutex, by who has set is_writing. Room that cannot be let go stays. */
static void room_cut(const struct oplog *oplog, struct disk_file *file, uint64_t *room,
                     uint64_t size) {
    if (file != NULL && *room > size && oplog->plan.disk->truncate(file, size) == 0) {
        *room = size;
    }
}

/* With the mutex, which is let go meanwhile. */
static void room_fit(struct oplog *oplog) {
    ASSERT_HELD(&oplog->mutex);
    uint64_t size = OPLOG_SEGMENT_HEADER_BYTES +
                    atomic_load_explicit(&oplog->segment_bytes, memory_order_relaxed);
    uint64_t used = segment_offset(oplog->file_first,
                                   atomic_load_explicit(&oplog->written, memory_order_relaxed));
    uint64_t kept = used > size ? used : size;
    if (oplog->file_tail.id != 0) {
        /* The store of the last frame writes a whole block. */
        uint64_t block_bytes = oplog->plan.disk->block_bytes;
        kept = (kept + block_bytes - 1) / block_bytes * block_bytes;
    }
    uint64_t file_room = oplog->file_room;
    uint64_t next_room = atomic_load(&oplog->next_room);
    take_next(oplog);
    oplog->must_fit = false;
    oplog->is_writing = true;
    mutex_unlock(&oplog->mutex);
    room_cut(oplog, oplog->file, &file_room, kept);
    room_cut(oplog, oplog->next_file, &next_room, size);
    mutex_lock(&oplog->mutex);
    oplog->is_writing = false;
    oplog->file_room = file_room;
    atomic_store(&oplog->next_room, next_room);
}

/* Doubles the preallocation as often as is due, and extends the current segment to it. After a
 * failure, writes extend the file themselves. With the mutex, which is released meanwhile. */
static void room_grow(struct oplog *oplog) {
    ASSERT_HELD(&oplog->mutex);
    while (wants_room(oplog)) {
        oplog->room_step *= 2;
    }
    const struct disk *disk = oplog->plan.disk;
    const uint64_t room = room_wanted(oplog);
    const uint64_t used = segment_offset(oplog->file_first, atomic_load(&oplog->written));
    const uint64_t size = used > oplog->file_room ? used : oplog->file_room;
    if (oplog->file == NULL || oplog->file_tail.id != 0 || room <= size) {
        return;
    }
    oplog->is_writing = true;
    mutex_unlock(&oplog->mutex);
    const int status = disk->allocate(oplog->file, room);
    if (status != 0) {
        /* A failed allocation may keep the blocks that it found. */
        disk->truncate(oplog->file, size);
    }
    mutex_lock(&oplog->mutex);
    oplog->is_writing = false;
    oplog->file_room = status == 0 ? room : oplog->file_room;
}

/* Whether the next segment is to begin although no frame is waiting for it. */
static bool renew_is_due(const struct oplog *oplog) {
    uint64_t written = atomic_load_explicit(&oplog->written, memory_order_relaxed);
    return list_is_empty(&oplog->turns) && oplog->file != NULL && written > oplog->file_first &&
           ((oplog->must_renew && segment_is_full(oplog, written)) || ends_early(oplog));
}

/* With the mutex, which is let go meanwhile. */
static void renew(struct oplog *oplog) {
    ASSERT_HELD(&oplog->mutex);
    uint64_t first = atomic_load_explicit(&oplog->written, memory_order_relaxed);
    oplog->must_renew = false;
    oplog->is_writing = true;
    segment_leave(oplog);
    int status = next_begin(oplog, (struct beginning){.origin = &oplog->writing, .first = first});
    oplog->is_writing = false;
    if (status == 0) {
        next_enter(oplog, first);
    } else {
        log_verbose("Cannot switch to the next WAL segment, will retry: %s", strerror(-status));
    }
    pthread_cond_signal(&oplog->syncer_wake);
}

bool writer_step(struct oplog *oplog) {
    ASSERT_HELD(&oplog->mutex);
    if (oplog->is_writing || (oplog->next_owner == NEXT_OF_SYNCER && !may_write(oplog))) {
        return false;
    }
    if (oplog->must_rebuild) {
        if (oplog->is_syncing || oplog->next_owner == NEXT_OF_SYNCER) {
            return false;
        }
        rebuild(oplog);
    } else if (turn_is_due(oplog)) {
        turn_enter(oplog);
    } else if (wants_room(oplog)) {
        room_grow(oplog);
        return true;
    } else if (may_write(oplog)) {
        write_pending(oplog);
    } else if (oplog->must_fit) {
        room_fit(oplog);
        return true;
    } else if (renew_is_due(oplog)) {
        renew(oplog);
        return true;
    } else if (wants_next(oplog)) {
        prepare_next(oplog);
        return true;
    } else if (direct_has_work(oplog)) {
        direct_step(oplog);
        return true;
    } else {
        return false;
    }
    oplog_error_update(oplog);
    oplog_tell_progress(oplog);
    return true;
}

void writer_main(void *context) {
    struct oplog *oplog = context;
    mutex_lock(&oplog->mutex);
    while (!oplog->is_stopping) {
        /* Even without appendfsync always, writes wait once too much of the WAL is unsynced. */
        disk_watch_await_sync(!oplog->is_writing && !list_is_empty(&oplog->pending) &&
                              !may_write(oplog));
        if (oplog->write_error != 0 && clock_monotonic_us() < oplog->retry_at_us) {
            clock_condition_wait(&oplog->writer_wake, &oplog->mutex, oplog->retry_at_us);
        } else if (!writer_step(oplog)) {
            mutex_wait(&oplog->writer_wake, &oplog->mutex);
        }
    }
    mutex_unlock(&oplog->mutex);
}
