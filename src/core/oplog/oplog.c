#include "core/oplog/oplog.h"

#include "base/assertion.h"
#include "base/io/clock.h"
#include "base/io/files.h"
#include "base/io/mutex_ranks.h"
#include "base/io/thread.h"
#include "base/logger.h"
#include "base/memory.h"
#include "core/oplog/engine.h"
#include "core/oplog/epoch_floor.h"
#include "core/oplog/reader.h"
#include "core/oplog/segments.h"
#include "core/oplog/settling.h"

#include <errno.h>
#include <sys/uio.h>
#include <time.h>

/* ---- what the steps share ---- */

bool oplog_error_is_news(struct oplog *oplog, int status) {
    bool is_news = !oplog->has_told_error && !file_lacks_room(-status);
    oplog->has_told_error |= is_news;
    return is_news;
}

bool oplog_error_update(struct oplog *oplog) {
    if (oplog->write_error == 0) {
        oplog->awaits_room = false;
        oplog->room_tries = 0;
    }
    int error =
        oplog->write_error != 0 && !oplog->awaits_room ? oplog->write_error : oplog->sync_error;
    int before = atomic_exchange(&oplog->error, error);
    if (error == 0 && oplog->has_told_error) {
        oplog->has_told_error = false;
        log_warning("The log can be written and synced again: the append-only log has recovered "
                    "from the disk error.");
    }
    if (before == 0 && error != 0) {
        pthread_cond_broadcast(&oplog->settled);
    }
    return (before == 0) != (error == 0);
}

void oplog_tell_progress(struct oplog *oplog) {
    ASSERT_HELD(&oplog->mutex);
    mutex_unlock(&oplog->mutex);
    oplog->plan.progress(oplog->plan.context);
    mutex_lock(&oplog->mutex);
}

/* ---- appending ---- */

/* Writing a larger frame takes milliseconds, in which the appending thread would serve no reads. */
#define APPENDER_WRITE_BYTES_MAX ((uint64_t)4 * 1024 * 1024)

/* Whether the file is idle, and the frame that was appended just now may go there at once. */
static bool may_write_directly(const struct oplog *oplog, const struct held_frame *frame) {
    return oplog->pending.next == &frame->link && list_is_empty(&oplog->turns) &&
           frame->bytes <= APPENDER_WRITE_BYTES_MAX && !oplog->is_writing && !oplog->is_syncing &&
           !oplog->must_rebuild && !segment_is_full(oplog, frame->position) &&
           direct_takes(oplog, frame) && !direct_must_wait(oplog, frame) &&
           oplog->unsynced_bytes < OPLOG_UNSYNCED_BYTES_MAX &&
           atomic_load_explicit(&oplog->error, memory_order_relaxed) == 0;
}

/* With the mutex: gives the frame its place in the order. */
static struct held_frame *append_pending(struct oplog *oplog, struct oplog_batch *batch,
                                         struct frame_header *header) {
    ASSERT_HELD(&oplog->mutex);
    struct held_frame *frame = held_frame_take(oplog);
    struct oplog_batch room = frame->content;
    frame->content = *batch;
    *batch = room;
    frame->bytes = OPLOG_FRAME_HEADER_BYTES + header->length;
    frame->held_bytes = sizeof(*frame) + oplog_batch_held_bytes(&frame->content);
    frame->position = atomic_load_explicit(&oplog->end, memory_order_relaxed);
    frame->time_ms = header->time_ms;
    header->position = frame->position;
    header->synced = atomic_load_explicit(&oplog->synced, memory_order_relaxed);
    frame_header_write(frame->header, header, &oplog->origin.history);
    list_push_back(&oplog->pending, &frame->link);
    atomic_fetch_add_explicit(&oplog->pending_bytes, frame->held_bytes, memory_order_relaxed);
    atomic_store_explicit(&oplog->end, held_frame_end(frame), memory_order_release);
    oplog->appends++;
    return frame;
}

/* With the mutex, which it lets go: appends, and writes at once if it may. Answers the position
 * behind it. */
static uint64_t append_unlock(struct oplog *oplog, struct oplog_batch *batch,
                              struct frame_header *header) {
    ASSERT_HELD(&oplog->mutex);
    bool is_news = false;
    struct held_frame *frame = append_pending(oplog, batch, header);
    uint64_t end = held_frame_end(frame);
    if (may_write_directly(oplog, frame)) {
        oplog->is_writing = true;
        mutex_unlock(&oplog->mutex);
        int status = writer_write_frames(oplog, &frame->link, 1);
        mutex_lock(&oplog->mutex);
        oplog->is_writing = false;
        writer_written(oplog, 1, status);
        is_news = oplog_error_update(oplog);
    } else {
        oplog->appends_handed_over++;
        pthread_cond_signal(&oplog->writer_wake);
    }
    mutex_unlock(&oplog->mutex);
    if (is_news) {
        oplog->plan.progress(oplog->plan.context);
    }
    return end;
}

static struct frame_header header_of(const struct oplog_batch *batch, int64_t time_ms) {
    return (struct frame_header){
        .length = oplog_batch_bytes(batch),
        .time_ms = time_ms,
        .checksum = oplog_batch_checksum(batch),
    };
}

/* With the mutex, so that nothing is added behind the reading of the clock. */
static int64_t time_of(int64_t time_ms) {
    return time_ms == OPLOG_NOW ? clock_wall_ms() : time_ms;
}

void oplog_set_padding(struct oplog *oplog, oplog_padding padding) {
    if (atomic_load(&oplog->padding) != padding) {
        atomic_store(&oplog->owed_bytes, 0);
        atomic_store(&oplog->padding, padding);
    }
}

void oplog_owe_padding(struct oplog *oplog, uint64_t bytes) {
    if (atomic_load(&oplog->padding) != NULL) {
        atomic_fetch_add(&oplog->owed_bytes, bytes);
    }
}

bool oplog_owes_padding(const struct oplog *oplog) {
    return atomic_load(&oplog->owed_bytes) != 0;
}

static void pad(struct oplog *oplog, struct oplog_batch *batch) {
    const oplog_padding padding = atomic_load_explicit(&oplog->padding, memory_order_relaxed);
    if (UNLIKELY(padding != NULL)) {
        padding(batch, atomic_exchange(&oplog->owed_bytes, 0));
    }
}

uint64_t oplog_append(struct oplog *oplog, struct oplog_batch *batch, int64_t time_ms) {
    pad(oplog, batch);
    struct frame_header header = header_of(batch, time_ms);
    ASSERT(header.length > 0);
    mutex_lock(&oplog->mutex);
    header.time_ms = time_of(time_ms);
    if (UNLIKELY(oplog_batch_bytes(&oplog->open) != 0)) {
        struct frame_header earlier = header_of(&oplog->open, header.time_ms);
        append_pending(oplog, &oplog->open, &earlier);
    }
    return append_unlock(oplog, batch, &header);
}

uint64_t oplog_add(struct oplog *oplog, struct oplog_batch *batch) {
    pad(oplog, batch);
    mutex_lock(&oplog->mutex);
    oplog_batch_move(&oplog->open, batch);
    uint64_t position = atomic_load_explicit(&oplog->end, memory_order_relaxed) +
                        OPLOG_FRAME_HEADER_BYTES + oplog_batch_bytes(&oplog->open);
    atomic_store_explicit(&oplog->added, position, memory_order_release);
    mutex_unlock(&oplog->mutex);
    return position;
}

void oplog_seal(struct oplog *oplog, int64_t time_ms) {
    mutex_lock(&oplog->mutex);
    if (oplog_batch_bytes(&oplog->open) == 0) {
        mutex_unlock(&oplog->mutex);
        return;
    }
    struct frame_header header = header_of(&oplog->open, time_of(time_ms));
    append_unlock(oplog, &oplog->open, &header);
}

enum oplog_received oplog_append_frame(struct oplog *oplog,
                                       const struct oplog_received_frame *received,
                                       struct oplog_batch *batch) {
    struct frame_header header = header_of(batch, received->time_ms);
    if (header.length == 0 ||
        header.length > UINT64_MAX - OPLOG_FRAME_HEADER_BYTES - received->position ||
        (received->has_checksum && received->checksum != header.checksum)) {
        return OPLOG_NOT_CONTENT;
    }
    mutex_lock(&oplog->mutex);
    if (received->position != atomic_load_explicit(&oplog->end, memory_order_relaxed)) {
        mutex_unlock(&oplog->mutex);
        return OPLOG_NOT_AT_END;
    }
    append_unlock(oplog, batch, &header);
    return OPLOG_RECEIVED;
}

/* ---- histories ---- */

/* With the mutex. A log that begins at 0 counts as whole without a snapshot. So data that only a
 * snapshot can have begins behind it. */
static void leave_beginning(struct oplog *oplog, struct history_origin *origin) {
    ASSERT_HELD(&oplog->mutex);
    if (origin->is_unrelated && origin->begin == 0) {
        origin->begin = 1;
        atomic_store(&oplog->end, 1);
        atomic_store(&oplog->written, 1);
        direct_written(oplog);
    }
}

/* With the mutex. */
static void turn_push(struct oplog *oplog, const struct history_origin *origin) {
    ASSERT_HELD(&oplog->mutex);
    struct pending_turn *turn = memory_alloc(sizeof(*turn));
    turn->origin = *origin;
    leave_beginning(oplog, &turn->origin);
    ASSERT(oplog_batch_bytes(&oplog->open) == 0);
    list_push_back(&oplog->turns, &turn->link);
    oplog->origin = turn->origin;
    if (origin->is_unrelated) {
        /* Who goes on in this history elsewhere knows of none before it. */
        oplog->origin.parent = (struct history){0};
    }
    if (oplog->sync_wanted < oplog->origin.begin) {
        oplog->sync_wanted = oplog->origin.begin;
    }
    pthread_cond_signal(&oplog->writer_wake);
    pthread_cond_signal(&oplog->syncer_wake);
}

enum oplog_received oplog_turn(struct oplog *oplog, const struct history_origin *origin) {
    enum oplog_received answer = OPLOG_RECEIVED;
    mutex_lock(&oplog->mutex);
    if (!history_equal(&origin->parent, &oplog->origin.history) ||
        origin->history.epoch <= oplog->origin.history.epoch ||
        origin->history.epoch == UINT64_MAX) {
        answer = OPLOG_NOT_A_CHILD;
    } else if (origin->begin != atomic_load_explicit(&oplog->end, memory_order_relaxed)) {
        answer = OPLOG_NOT_AT_END;
    } else {
        turn_push(oplog, origin);
    }
    mutex_unlock(&oplog->mutex);
    return answer;
}

void oplog_set_epoch_floor(struct oplog *oplog, uint64_t epoch_floor) {
    mutex_lock(&oplog->mutex);
    oplog->epoch_floor = epoch_floor;
    mutex_unlock(&oplog->mutex);
}

/* Begins a new history at the end of the WAL. */
static struct history_origin turn_to_child(struct oplog *oplog, bool is_unrelated) {
    mutex_lock(&oplog->mutex);
    struct history_origin origin = {
        .history = history_fork(&oplog->origin.history),
        .parent = oplog->origin.history,
        .begin = atomic_load_explicit(&oplog->end, memory_order_relaxed),
        .is_unrelated = is_unrelated,
    };
    origin.history.epoch = epoch_floor_apply(origin.history.epoch, oplog->epoch_floor);
    turn_push(oplog, &origin);
    origin.begin = oplog->origin.begin;
    mutex_unlock(&oplog->mutex);
    return origin;
}

struct history_origin oplog_fork(struct oplog *oplog) {
    return turn_to_child(oplog, false);
}

struct history_origin oplog_part(struct oplog *oplog) {
    return turn_to_child(oplog, true);
}

struct history_origin oplog_origin(struct oplog *oplog) {
    mutex_lock(&oplog->mutex);
    struct history_origin origin = oplog->origin;
    mutex_unlock(&oplog->mutex);
    return origin;
}

/* ---- frames in memory ---- */

static const struct held_frame *find_held(const struct list *frames, uint64_t position) {
    LIST_FOR_EACH(link, frames) {
        const struct held_frame *frame = LIST_ENTRY(link, struct held_frame, link);
        if (frame->position >= position) {
            return frame->position == position ? frame : NULL;
        }
    }
    return NULL;
}

static void copy_content(const struct oplog_batch *batch, struct buffer *content) {
    struct iovec *parts = memory_alloc(oplog_batch_parts_max(batch) * sizeof(*parts));
    size_t count = oplog_batch_parts(batch, parts);
    for (size_t i = 0; i < count; i++) {
        buffer_append(content, parts[i].iov_base, parts[i].iov_len);
    }
    memory_free(parts);
}

bool oplog_read_held(struct oplog *oplog, uint64_t position, struct buffer *content,
                     struct oplog_frame *frame) {
    buffer_clear(content);
    mutex_lock(&oplog->mutex);
    const struct held_frame *held = find_held(&oplog->unsynced, position);
    held = held != NULL ? held : find_held(&oplog->pending, position);
    if (held != NULL) {
        copy_content(&held->content, content);
        *frame = (struct oplog_frame){.content = buffer_span(content),
                                      .position = position,
                                      .end = held_frame_end(held),
                                      .time_ms = held->time_ms};
    }
    mutex_unlock(&oplog->mutex);
    return held != NULL;
}

/* ---- opening ---- */

/* Whether the log that was found may be gone on from. */
static bool may_go_on(const struct oplog_plan *plan, const struct segments *segments) {
    for (size_t i = 0; i < segments->count; i++) {
        const struct segment_name *name = &segments->found[i].name;
        if (name->first > plan->begin || name->epoch > plan->history.epoch ||
            (name->epoch == plan->history.epoch && !plan->is_continued)) {
            return false;
        }
    }
    if (!plan->is_continued || segments->count == 0) {
        return true;
    }
    const struct segment_found *last = &segments->found[segments->count - 1];
    return last->problem == NULL && history_equal(&last->header.history, &plan->history);
}

/* Takes the segments that the folder has already into the log's list. */
static void segments_keep(struct oplog *oplog, const struct segments *segments) {
    for (size_t i = 0; i < segments->count; i++) {
        struct segment_record *record = memory_alloc(sizeof(*record));
        *record = (struct segment_record){.name = segments->found[i].name,
                                          .time_ms = segments->found[i].time_ms};
        list_push_back(&oplog->segments, &record->link);
        oplog->segments_count++;
    }
}

/* Claims the folder, checks the log in it, and begins the first segment. */
static int segments_begin(struct oplog *oplog) {
    const struct disk *disk = oplog->plan.disk;
    struct segments segments = SEGMENTS_EMPTY;
    int status = disk->lock(disk->context);
    status = status != 0 ? status : segments_read(&segments, disk);
    if (status == 0 && !may_go_on(&oplog->plan, &segments)) {
        status = -EEXIST;
    }
    /* A close that failed has left its tail, and no recovery may have come since. */
    status = status != 0 ? status : oplog_settle_tail(disk);
    if (status == 0) {
        segments_keep(oplog, &segments);
        mutex_lock(&oplog->mutex);
        status = writer_begin(oplog);
        mutex_unlock(&oplog->mutex);
    }
    segments_free(&segments);
    return status;
}

static void segments_forget(struct oplog *oplog) {
    for (struct list *link; (link = list_pop_front(&oplog->segments)) != NULL;) {
        segment_record_free(LIST_ENTRY(link, struct segment_record, link));
    }
    file_stamp_release(&oplog->next_stamp);
}

static void conditions_init(struct oplog *oplog) {
    clock_condition_init(&oplog->writer_wake);
    clock_condition_init(&oplog->syncer_wake);
    clock_condition_init(&oplog->settled);
    /* Workers take it for a moment while they have stores: a short spin is cheaper than a sleep. */
    mutex_init_spinning(&oplog->mutex, MUTEX_OPLOG);
}

/* Frees the log, whose files are closed and whose frames are freed. */
static void oplog_free(struct oplog *oplog) {
    segments_forget(oplog);
    mutex_destroy(&oplog->mutex);
    pthread_cond_destroy(&oplog->writer_wake);
    pthread_cond_destroy(&oplog->syncer_wake);
    pthread_cond_destroy(&oplog->settled);
    memory_free(oplog);
}

/* Closes the tail. Its file goes only if all frames in it are synced: otherwise it has the only
 * copy of frames whose replies have left. */
static void tail_leave(struct oplog *oplog, bool may_remove) {
    struct direct *direct = &oplog->direct;
    tail_close(direct->tail);
    if (may_remove && direct->has_made_file &&
        atomic_load(&oplog->synced) >= direct->end_position) {
        tail_remove(oplog->plan.disk);
    }
}

/* Starts the threads that write and sync the log. */
static void threads_start(struct oplog *oplog) {
    int error = thread_start(&oplog->writer, THREAD_LOG_WRITER, writer_main, oplog);
    error =
        error != 0 ? error : thread_start(&oplog->syncer, THREAD_LOG_SYNCER, syncer_main, oplog);
    ASSERT(error == 0);
}

/* Initializes the lists, positions and settings from the plan. */
static void state_init(struct oplog *oplog) {
    const struct oplog_plan *plan = &oplog->plan;
    list_init(&oplog->turns);
    list_init(&oplog->pending);
    list_init(&oplog->unsynced);
    list_init(&oplog->spare);
    list_init(&oplog->full);
    list_init(&oplog->segments);
    atomic_init(&oplog->end, plan->begin);
    atomic_init(&oplog->written, plan->begin);
    atomic_init(&oplog->synced, plan->begin);
    atomic_init(&oplog->sync, (int)plan->sync);
    atomic_init(&oplog->segment_bytes, plan->segment_bytes);
    oplog->direct.mode = plan->direct;
    oplog->room_step = plan->room_bytes_min != 0 ? plan->room_bytes_min : OPLOG_ROOM_BYTES_MIN;
}

struct oplog *oplog_open(const struct oplog_plan *plan, int *error) {
    ASSERT(!history_is_none(&plan->history) && plan->history.epoch > plan->parent.epoch);
    ASSERT(!plan->is_continued || plan->history_begin <= plan->begin);
    struct oplog *oplog = memory_alloc_zeroed(sizeof(*oplog));
    oplog->plan = *plan;
    if (oplog->plan.segment_bytes == 0) {
        oplog->plan.segment_bytes = OPLOG_SEGMENT_BYTES;
    }
    oplog->origin = (struct history_origin){
        .history = plan->history,
        .parent = plan->parent,
        .begin = plan->is_continued ? plan->history_begin : plan->begin,
        .is_unrelated = plan->is_unrelated,
    };
    oplog->writing = oplog->origin;
    state_init(oplog);
    conditions_init(oplog);
    *error = segments_begin(oplog);
    if (*error != 0) {
        tail_leave(oplog, true);
        oplog_free(oplog);
        return NULL;
    }
    oplog->sync_began_us = clock_monotonic_us();
    if (!plan->is_stepwise) {
        threads_start(oplog);
    }
    return oplog;
}

/* ---- closing ---- */

static void threads_stop(struct oplog *oplog) {
    mutex_lock(&oplog->mutex);
    oplog->is_stopping = true;
    pthread_cond_signal(&oplog->writer_wake);
    pthread_cond_signal(&oplog->syncer_wake);
    mutex_unlock(&oplog->mutex);
    if (!oplog->plan.is_stepwise) {
        thread_join(&oplog->writer);
        thread_join(&oplog->syncer);
    }
}

/* Writes and syncs what is left, until all is done or something fails. */
static int finish(struct oplog *oplog) {
    mutex_lock(&oplog->mutex);
    uint64_t failures_max = oplog->failures + 1;
    while (oplog->failures < failures_max && (writer_step(oplog) || syncer_step(oplog))) {
    }
    bool is_done =
        atomic_load(&oplog->synced) == atomic_load(&oplog->end) && list_is_empty(&oplog->turns);
    int status = is_done ? 0 : -(oplog->last_error != 0 ? oplog->last_error : EIO);
    mutex_unlock(&oplog->mutex);
    return status;
}

static void turns_forget(struct oplog *oplog) {
    for (struct list *link; (link = list_pop_front(&oplog->turns)) != NULL;) {
        memory_free(LIST_ENTRY(link, struct pending_turn, link));
    }
}

/* Closes the segments. Returns whether recovery can tell where the last one ends without the
 * tail. */
static bool files_close(struct oplog *oplog) {
    const struct disk *disk = oplog->plan.disk;
    for (struct list *link; (link = list_pop_front(&oplog->full)) != NULL;) {
        struct full_segment *full = LIST_ENTRY(link, struct full_segment, link);
        disk->close(full->file);
        memory_free(full);
    }
    bool is_complete = false;
    if (oplog->file != NULL) {
        const int status = disk->truncate(
            oplog->file, segment_offset(oplog->file_first, atomic_load(&oplog->written)));
        is_complete = oplog->file_tail.id == 0 || (status == 0 && disk->sync(oplog->file) == 0);
        disk->close(oplog->file);
    }
    if (oplog->next_file != NULL) {
        disk->close(oplog->next_file);
        disk->remove(disk->context, NEXT_SEGMENT_NAME);
    }
    return is_complete;
}

int oplog_close(struct oplog *oplog) {
    threads_stop(oplog);
    /* The syncer may free the open frame's buffer for as long as it runs. */
    ASSERT(oplog_batch_bytes(&oplog->open) == 0);
    oplog_batch_free(&oplog->open);
    int status = finish(oplog);
    tail_leave(oplog, files_close(oplog));
    turns_forget(oplog);
    held_frames_free(&oplog->pending);
    held_frames_free(&oplog->unsynced);
    held_frames_free(&oplog->spare);
    oplog_free(oplog);
    return status;
}

/* ---- asking ---- */

uint64_t oplog_end_position(const struct oplog *oplog) {
    return atomic_load_explicit(&oplog->end, memory_order_acquire);
}

uint64_t oplog_open_position(const struct oplog *oplog) {
    uint64_t added = atomic_load_explicit(&oplog->added, memory_order_acquire);
    uint64_t end = oplog_end_position(oplog);
    return added > end ? added : end;
}

uint64_t oplog_written_position(const struct oplog *oplog) {
    return atomic_load_explicit(&oplog->written, memory_order_acquire);
}

uint64_t oplog_synced_position(const struct oplog *oplog) {
    return atomic_load_explicit(&oplog->synced, memory_order_acquire);
}

bool oplog_syncs_always(const struct oplog *oplog) {
    return atomic_load_explicit(&oplog->sync, memory_order_relaxed) == OPLOG_SYNC_ALWAYS;
}

uint64_t oplog_safe_position(const struct oplog *oplog) {
    return oplog_syncs_always(oplog) ? oplog_synced_position(oplog) : oplog_written_position(oplog);
}

int oplog_error(const struct oplog *oplog) {
    return atomic_load_explicit(&oplog->error, memory_order_relaxed);
}

void oplog_expect_room(struct oplog *oplog, bool is_expected) {
    mutex_lock(&oplog->mutex);
    oplog->expects_room = is_expected;
    mutex_unlock(&oplog->mutex);
}

bool oplog_lacks_room(const struct oplog *oplog) {
    return file_lacks_room(atomic_load(&oplog->write_error));
}

bool oplog_is_full(const struct oplog *oplog) {
    const uint64_t end_max = atomic_load_explicit(&oplog->end_max, memory_order_relaxed);
    return atomic_load_explicit(&oplog->pending_bytes, memory_order_relaxed) >=
               OPLOG_PENDING_BYTES_MAX ||
           (end_max != 0 && atomic_load_explicit(&oplog->end, memory_order_relaxed) >= end_max);
}

bool oplog_limit_end(struct oplog *oplog, uint64_t position) {
    return atomic_exchange(&oplog->end_max, position) != position;
}

static uint64_t list_count(const struct list *list) {
    uint64_t count = 0;
    LIST_FOR_EACH(link, list) {
        count++;
    }
    return count;
}

static uint64_t first_position(const struct oplog *oplog) {
    return LIST_ENTRY(oplog->segments.next, struct segment_record, link)->name.first;
}

/* With the mutex. */
static uint64_t unwritten_bytes(const struct oplog *oplog) {
    ASSERT_HELD(&oplog->mutex);
    uint64_t bytes = atomic_load(&oplog->next_room);
    if (oplog->file != NULL) {
        uint64_t used = segment_offset(oplog->file_first, atomic_load(&oplog->written));
        bytes += oplog->file_room > used ? oplog->file_room - used : 0;
    }
    return bytes;
}

/* The size of the tail's file, or 0. With the mutex. */
static uint64_t tail_bytes(const struct oplog *oplog) {
    const struct tail *tail = oplog->direct.tail;
    return tail == NULL ? 0 : tail->ring_offset + tail->ring_bytes;
}

/* Bytes of the segment headers, and of the frames before the position. With the mutex. */
static uint64_t used_bytes(const struct oplog *oplog, uint64_t position) {
    ASSERT_HELD(&oplog->mutex);
    return position - first_position(oplog) + oplog->segments_count * OPLOG_SEGMENT_HEADER_BYTES;
}

/* The size of all segment files, with their room set aside. With the mutex. */
static uint64_t segment_files_bytes(const struct oplog *oplog) {
    return used_bytes(oplog, atomic_load(&oplog->written)) + unwritten_bytes(oplog);
}

uint64_t oplog_disk_bytes(struct oplog *oplog) {
    mutex_lock(&oplog->mutex);
    uint64_t bytes = segment_files_bytes(oplog) + tail_bytes(oplog);
    mutex_unlock(&oplog->mutex);
    return bytes;
}

struct oplog_space oplog_space_read(struct oplog *oplog) {
    mutex_lock(&oplog->mutex);
    uint64_t end = atomic_load(&oplog->end);
    uint64_t used = used_bytes(oplog, end);
    uint64_t files = segment_files_bytes(oplog);
    /* Takes the larger figure, because pending frames go into preallocated space first. */
    uint64_t total = (used > files ? used : files) + tail_bytes(oplog);
    mutex_unlock(&oplog->mutex);
    return (struct oplog_space){.end = end, .used_bytes = used, .total_bytes = total};
}

void oplog_figures_read(struct oplog *oplog, struct oplog_figures *figures) {
    mutex_lock(&oplog->mutex);
    uint64_t segments = oplog->segments_count;
    *figures = (struct oplog_figures){
        .start = first_position(oplog),
        .end = atomic_load(&oplog->end),
        .written = atomic_load(&oplog->written),
        .synced = atomic_load(&oplog->synced),
        .pending_bytes = atomic_load(&oplog->pending_bytes),
        .unsynced_bytes = oplog->unsynced_bytes,
        .spare_bytes =
            oplog->spare_bytes + oplog->synced_bytes + oplog_batch_held_bytes(&oplog->open),
        .segments = segments,
        .direct_segments = oplog->direct.segments,
        .tail_bytes = tail_bytes(oplog),
        .is_direct = oplog->file_tail.id != 0,
        .turns_pending = list_count(&oplog->turns),
        .appends = oplog->appends,
        .appends_handed_over = oplog->appends_handed_over,
        .syncs = oplog->syncs,
        .syncs_delayed = oplog->syncs_delayed,
        .failures = oplog->failures,
        .last_sync_ms = oplog->last_sync_ms,
        .last_error = oplog->last_error,
    };
    figures->size_bytes = figures->written - figures->start + segments * OPLOG_SEGMENT_HEADER_BYTES;
    mutex_unlock(&oplog->mutex);
}

/* ---- asking for more ---- */

void oplog_set_sync(struct oplog *oplog, enum oplog_sync sync) {
    mutex_lock(&oplog->mutex);
    atomic_store(&oplog->sync, (int)sync);
    pthread_cond_signal(&oplog->syncer_wake);
    mutex_unlock(&oplog->mutex);
    oplog->plan.progress(oplog->plan.context);
}

void oplog_share_disk(struct oplog *oplog, bool is_shared) {
    atomic_store(&oplog->shares_disk, is_shared);
}

bool oplog_set_segment_bytes(struct oplog *oplog, uint64_t bytes) {
    mutex_lock(&oplog->mutex);
    bool is_new = atomic_exchange(&oplog->segment_bytes, bytes) != bytes;
    if (is_new) {
        oplog->must_fit = true;
        pthread_cond_signal(&oplog->writer_wake);
    }
    mutex_unlock(&oplog->mutex);
    return is_new;
}

void oplog_set_disk_full(struct oplog *oplog, bool is_full) {
    mutex_lock(&oplog->mutex);
    if (oplog->is_disk_full != is_full) {
        oplog->is_disk_full = is_full;
        pthread_cond_signal(&oplog->writer_wake);
    }
    mutex_unlock(&oplog->mutex);
}

void oplog_renew(struct oplog *oplog) {
    mutex_lock(&oplog->mutex);
    oplog->must_renew = segment_is_full(oplog, atomic_load(&oplog->written));
    pthread_cond_signal(&oplog->writer_wake);
    mutex_unlock(&oplog->mutex);
}

void oplog_end_segment(struct oplog *oplog) {
    mutex_lock(&oplog->mutex);
    oplog->boundary = atomic_load(&oplog->end);
    if (oplog->file_first < oplog->boundary) {
        direct_retire(oplog); /* The ring has copies of earlier frames. */
    }
    pthread_cond_signal(&oplog->writer_wake);
    mutex_unlock(&oplog->mutex);
}

/* With the mutex: all frames before the position, and all turns up to it. */
static bool is_durable(const struct oplog *oplog, uint64_t position) {
    ASSERT_HELD(&oplog->mutex);
    return atomic_load(&oplog->synced) >= position &&
           (list_is_empty(&oplog->turns) ||
            LIST_ENTRY(oplog->turns.next, struct pending_turn, link)->origin.begin > position);
}

void oplog_sync_soon(struct oplog *oplog) {
    mutex_lock(&oplog->mutex);
    uint64_t wanted = atomic_load(&oplog->end);
    if (oplog->sync_wanted < wanted) {
        oplog->sync_wanted = wanted;
    }
    pthread_cond_signal(&oplog->writer_wake);
    pthread_cond_signal(&oplog->syncer_wake);
    mutex_unlock(&oplog->mutex);
}

int oplog_sync_wait(struct oplog *oplog) {
    mutex_lock(&oplog->mutex);
    uint64_t wanted = atomic_load(&oplog->end);
    if (oplog->sync_wanted < wanted) {
        oplog->sync_wanted = wanted;
    }
    while (!is_durable(oplog, wanted) && atomic_load(&oplog->error) == 0) {
        if (oplog->plan.is_stepwise) {
            writer_step(oplog);
            syncer_step(oplog);
        } else {
            pthread_cond_signal(&oplog->writer_wake);
            pthread_cond_signal(&oplog->syncer_wake);
            mutex_wait(&oplog->settled, &oplog->mutex);
        }
    }
    int status = is_durable(oplog, wanted) ? 0 : -atomic_load(&oplog->error);
    mutex_unlock(&oplog->mutex);
    return status;
}

/* Whether the segment before this one is of no use to anybody. A segment that is not durable needs
 * the one before: if power fails, nothing else tells the history that it belonged to. */
static bool is_enough(const struct oplog *oplog, const struct segment_record *record,
                      uint64_t position) {
    uint64_t first = record->name.first;
    bool is_known = first <= oplog->durable_first || first == oplog->plan.begin ||
                    first == oplog->writing.begin ||
                    record->name.epoch < oplog->writing.history.epoch;
    return first <= position && is_known;
}

/* A segment that begins at the position stays: where histories without a frame follow one another,
 * it may be all that tells of the one that the position is of. */
static bool is_before(const struct segment_record *record, uint64_t position) {
    return record->name.first < position;
}

/* Takes the oldest record, if it may go. */
static struct segment_record *trim_take(struct oplog *oplog, uint64_t position) {
    struct segment_record *oldest = NULL;
    mutex_lock(&oplog->mutex);
    struct list *first = oplog->segments.next;
    if (first->next != &oplog->segments &&
        is_before(LIST_ENTRY(first, struct segment_record, link), position) &&
        is_enough(oplog, LIST_ENTRY(first->next, struct segment_record, link), position)) {
        oldest = LIST_ENTRY(first, struct segment_record, link);
        list_remove(first);
        oplog->segments_count--;
    }
    mutex_unlock(&oplog->mutex);
    return oldest;
}

/* The names are synced one by one: if only some of the removals outlived a loss of power, the log
 * would have a hole. */
int oplog_trim(struct oplog *oplog, uint64_t position) {
    const struct disk *disk = oplog->plan.disk;
    int removed = 0;
    for (struct segment_record *record; (record = trim_take(oplog, position)) != NULL;) {
        char name[SEGMENT_NAME_BYTES];
        segment_name_write(name, record->name);
        file_stamp_release(&record->stamp);
        int status = disk->remove(disk->context, name);
        status = status == -ENOENT ? 0 : status;
        bool is_removed = status == 0;
        status = status != 0 ? status : disk->sync_names(disk->context);
        if (!is_removed) {
            mutex_lock(&oplog->mutex);
            list_push_front(&oplog->segments, &record->link);
            oplog->segments_count++;
            mutex_unlock(&oplog->mutex);
        } else {
            segment_record_free(record);
            removed++;
        }
        if (status != 0) {
            break;
        }
    }
    return removed;
}

/* Marks the oldest such segment, and writes its name. False: there is none. */
static bool uncache_take(struct oplog *oplog, uint64_t position, char name[SEGMENT_NAME_BYTES]) {
    struct segment_record *found = NULL;
    bool is_taken = false;
    mutex_lock(&oplog->mutex);
    LIST_FOR_EACH(link, &oplog->segments) {
        struct segment_record *record = LIST_ENTRY(link, struct segment_record, link);
        if (found != NULL) {
            is_taken = record->name.first <= position;
            break;
        }
        found = record->is_uncached ? NULL : record;
    }
    if (is_taken) {
        found->is_uncached = true;
        segment_name_write(name, found->name);
    }
    mutex_unlock(&oplog->mutex);
    return is_taken;
}

void oplog_uncache(struct oplog *oplog, uint64_t position) {
    const struct disk *disk = oplog->plan.disk;
    char name[SEGMENT_NAME_BYTES];
    while (disk->uncache != NULL && uncache_take(oplog, position, name)) {
        disk->uncache(disk->context, name);
    }
}

struct oplog_segment *oplog_segments(struct oplog *oplog, size_t *count) {
    mutex_lock(&oplog->mutex);
    struct oplog_segment *segments =
        memory_alloc(oplog->segments_count * sizeof(struct oplog_segment));
    *count = 0;
    LIST_FOR_EACH(link, &oplog->segments) {
        const struct segment_record *record = LIST_ENTRY(link, struct segment_record, link);
        segments[(*count)++] =
            (struct oplog_segment){.first = record->name.first, .time_ms = record->time_ms};
    }
    mutex_unlock(&oplog->mutex);
    return segments;
}

/* ---- steps ---- */

bool oplog_step_write(struct oplog *oplog) {
    ASSERT(oplog->plan.is_stepwise);
    mutex_lock(&oplog->mutex);
    bool has_done = writer_step(oplog);
    mutex_unlock(&oplog->mutex);
    return has_done;
}

bool oplog_step_sync(struct oplog *oplog) {
    ASSERT(oplog->plan.is_stepwise);
    mutex_lock(&oplog->mutex);
    bool has_done = syncer_step(oplog);
    mutex_unlock(&oplog->mutex);
    return has_done;
}
