#include "core/oplog/recovery.h"

#include "base/assertion.h"
#include "base/io/own_file.h"
#include "base/memory.h"
#include "core/oplog/segments.h"
#include "core/oplog/settling.h"
#include "core/oplog/tail.h"
#include "core/oplog/tail_check.h"

#include <errno.h>
#include <sys/uio.h>

/* ---- cutting ---- */

/* An empty segment that begins at the position stays: it is what is known of its history. */
static bool stands_behind(const struct segment_found *found, uint64_t position) {
    return found->name.first > position ||
           (found->name.first == position && found->problem != NULL);
}

/* Makes an empty segment, durably. */
static int segment_begin(const struct disk *disk, const struct segment_found *begun) {
    unsigned char bytes[OPLOG_SEGMENT_HEADER_BYTES];
    segment_header_write(bytes, &begun->header);
    int status = 0;
    struct disk_file *file = own_file_make(disk, NEXT_SEGMENT_NAME, OWN_FILE_MAGIC, &status);
    if (file == NULL) {
        return status;
    }
    struct iovec part = {.iov_base = bytes, .iov_len = sizeof(bytes)};
    status = disk->write(file, &part, 1, 0);
    status = status != 0 ? status : disk->sync(file);
    disk->close(file);
    char name[SEGMENT_NAME_BYTES];
    segment_name_write(name, begun->name);
    status = status != 0 ? status : disk->rename(disk->context, NEXT_SEGMENT_NAME, name);
    return status != 0 ? status : disk->sync_names(disk->context);
}

/* If power fails during a cut, the file can have its old size, with zeros in a part of the tail. In
 * a tail that had been synced, the frames behind the zeros say so, and the log would count as
 * damaged. So the log goes on in an empty segment meanwhile: then nobody reads that tail. */
static int synced_cut(const struct disk *disk, const struct segment_found *found,
                      uint64_t position) {
    if (found->problem != NULL) {
        return segment_cut(found, position, disk);
    }
    struct segment_found empty = *found;
    empty.name.first = position;
    empty.header.first = position;
    empty.header.tail = TAIL_NOWHERE;
    int status = segment_begin(disk, &empty);
    if (status != 0 || found->name.first == position) {
        return status; /* The old one had the same name, and is gone. */
    }
    status = segment_cut(found, position, disk);
    status = status != 0 ? status : segment_remove(&empty, disk);
    return status != 0 ? status : disk->sync_names(disk->context);
}

static int log_cut(const struct disk *disk, uint64_t position, bool was_synced) {
    struct segments segments = SEGMENTS_EMPTY;
    int status = segments_read(&segments, disk);
    if (status != 0) {
        return status;
    }
    size_t kept = segments.count;
    while (kept > 0 && stands_behind(&segments.found[kept - 1], position)) {
        kept--;
    }
    status = segments_remove_from(&segments, kept, disk);
    const struct segment_found *last = kept > 0 ? &segments.found[kept - 1] : NULL;
    if (status == 0 && last != NULL && last->size > segment_offset(last->name.first, position)) {
        status = was_synced ? synced_cut(disk, last, position) : segment_cut(last, position, disk);
    }
    segments_free(&segments);
    return status;
}

int oplog_cut(const struct disk *disk, uint64_t position) {
    int status = oplog_settle_tail(disk);
    return status != 0 ? status : log_cut(disk, position, true);
}

/* The oldest go first: what is left after a loss of power still knows the last history. The
 * tail goes last, since it completes the segments that are left. Without them it means nothing. */
int oplog_remove(const struct disk *disk) {
    struct segments segments = SEGMENTS_EMPTY;
    int status = segments_read(&segments, disk);
    for (size_t i = 0; status == 0 && i < segments.count; i++) {
        status = segment_remove(&segments.found[i], disk);
        status = status != 0 ? status : disk->sync_names(disk->context);
    }
    segments_free(&segments);
    return status != 0 ? status : tail_remove(disk);
}

/* ---- histories ---- */

static void history_add(struct oplog_recovery *recovery,
                        const struct oplog_recovery_history *next) {
    size_t count = recovery->histories_count;
    if (count == 0 || !history_equal(&recovery->histories[count - 1].history, &next->history)) {
        recovery->histories[recovery->histories_count++] = *next;
    }
}

static void histories_list(struct oplog_recovery *recovery, const struct segments *segments) {
    recovery->histories =
        memory_alloc((segments->count + 1) * sizeof(struct oplog_recovery_history));
    for (size_t i = 0; i < segments->count; i++) {
        const struct segment_found *found = &segments->found[i];
        if (found->problem == NULL) {
            if (i == 0 && !history_is_none(&found->header.parent)) {
                history_add(recovery,
                            &(struct oplog_recovery_history){.history = found->header.parent});
            }
            /* A start that goes on in an unrelated history writes its header without a parent. */
            bool is_unrelated =
                found->header.is_unrelated || history_is_none(&found->header.parent);
            history_add(recovery, &(struct oplog_recovery_history){
                                      .history = found->header.history,
                                      .begin = found->header.begin,
                                      .is_unrelated = is_unrelated,
                                  });
            memcpy(recovery->node_id, found->header.node_id, sizeof(recovery->node_id));
        }
    }
}

/* Whether the snapshot's end is a place of this log, or one that it had. */
static bool has_place(const struct oplog_recovery *recovery, const struct history *history,
                      uint64_t position) {
    for (size_t i = 0; i < recovery->histories_count; i++) {
        bool is_last = i + 1 == recovery->histories_count;
        if (history_equal(&recovery->histories[i].history, history)) {
            return position >= recovery->histories[i].begin &&
                   (is_last || position <= recovery->histories[i + 1].begin);
        }
    }
    return false;
}

static enum oplog_status check_place(const struct oplog_recovery_plan *plan,
                                     struct oplog_recovery *recovery) {
    bool is_whole = plan->history == NULL || history_is_none(plan->history);
    if (is_whole || has_place(recovery, plan->history, plan->from)) {
        return OPLOG_DONE;
    }
    char wanted[HISTORY_TEXT_BYTES];
    char last[HISTORY_TEXT_BYTES];
    history_format(last, &recovery->history);
    buffer_format(
        &recovery->report,
        "The append-only log does not belong to the snapshot: the snapshot was taken at WAL offset "
        "%llu of replication history %s, which is not part of this WAL (current history: %s). ",
        (unsigned long long)plan->from, history_format(wanted, plan->history), last);
    return OPLOG_DAMAGED;
}

/* ---- reading ---- */

static enum oplog_status report_errno(struct oplog_recovery *recovery, const char *what,
                                      int status) {
    buffer_format(&recovery->report, "Cannot %s: %s. ", what, strerror(-status));
    return OPLOG_FAILED;
}

static enum oplog_status status_of(enum oplog_read read) {
    switch (read) {
    case OPLOG_READ_TORN:
        return OPLOG_TORN;
    case OPLOG_READ_DAMAGED:
        return OPLOG_DAMAGED;
    case OPLOG_READ_FAILED:
        return OPLOG_FAILED;
    default:
        return OPLOG_DONE;
    }
}

/* Gives all frames to apply(). *synced: up to which their headers say that the log was synced. */
static enum oplog_status read_all(const struct oplog_recovery_plan *plan,
                                  struct oplog_recovery *recovery, uint64_t *synced) {
    struct oplog_reader_plan reader_plan = {
        .disk = plan->disk,
        .from = plan->from,
        .to = OPLOG_READ_ALL,
        .report = &recovery->report,
    };
    struct oplog_reader *reader = NULL;
    enum oplog_read read = oplog_reader_open(&reader_plan, &reader);
    if (reader == NULL) {
        return status_of(read);
    }
    struct oplog_frame frame;
    while ((read = oplog_reader_next(reader, &frame)) == OPLOG_READ_FRAME) {
        recovery->frames++;
        recovery->bytes += frame.content.length;
        if (!plan->apply(plan->context, &frame)) {
            oplog_reader_close(reader);
            return OPLOG_STOPPED;
        }
    }
    *synced = oplog_reader_synced(reader);
    recovery->end = oplog_reader_position(reader);
    recovery->bytes_cut = oplog_reader_torn_bytes(reader);
    oplog_reader_close(reader);
    return status_of(read);
}

/* The first changes to a log that has passed its checks: settles the tail, and cuts a torn end. */
static enum oplog_status settle_and_cut(const struct oplog_recovery_plan *plan,
                                        struct oplog_recovery *recovery) {
    if (recovery->is_torn && plan->is_torn_refused) {
        return OPLOG_TORN;
    }
    int status = oplog_settle_tail(plan->disk);
    if (status != 0) {
        return report_errno(recovery, "copy the file \"" TAIL_NAME "\" into the WAL segments",
                            status);
    }
    status = recovery->is_torn ? log_cut(plan->disk, recovery->end, false) : 0;
    return status != 0
               ? report_errno(recovery,
                              "truncate the incomplete write at the end of the append-only log",
                              status)
               : OPLOG_DONE;
}

/* Writes what the file holds from the offset on anew, and syncs it. After a failed sync the kernel
 * may hold bytes that it takes for written although they are not: only a new write makes it try
 * again. */
static int file_rewrite(const struct disk *disk, struct disk_file *file, uint64_t offset) {
    char *bytes = memory_alloc(OPLOG_READ_BYTES_MIN);
    int64_t count;
    int status = 0;
    while (status == 0 && (count = disk->read(file, bytes, OPLOG_READ_BYTES_MIN, offset)) != 0) {
        if (count < 0) {
            status = (int)count;
        } else {
            struct iovec part = {.iov_base = bytes, .iov_len = (size_t)count};
            status = disk->write(file, &part, 1, offset);
            offset += (uint64_t)count;
        }
    }
    memory_free(bytes);
    return status != 0 ? status : disk->sync(file);
}

static int segment_rewrite(const struct disk *disk, const struct segment_found *found,
                           uint64_t synced) {
    char name[SEGMENT_NAME_BYTES];
    segment_name_write(name, found->name);
    int error = 0;
    struct disk_file *file = disk->open(disk->context, name, false, &error);
    if (file == NULL) {
        return error;
    }
    uint64_t first = found->name.first;
    int status = file_rewrite(disk, file, synced > first ? segment_offset(first, synced) : 0);
    disk->close(file);
    return status;
}

/* What was read may still be in the kernel's memory only, and the header of the next history will
 * say that all before it is durable. */
static enum oplog_status make_durable(const struct oplog_recovery_plan *plan,
                                      struct oplog_recovery *recovery, uint64_t synced) {
    /* First the room behind the last frame goes: there is no use in writing zeros. */
    int status = log_cut(plan->disk, recovery->end, false);
    struct segments segments = SEGMENTS_EMPTY;
    status = status != 0 ? status : segments_read(&segments, plan->disk);
    for (size_t i = 0; status == 0 && i < segments.count; i++) {
        uint64_t end =
            i + 1 < segments.count ? segments.found[i + 1].name.first : recovery->end + 1;
        if (end > synced && end > plan->from) {
            status = segment_rewrite(plan->disk, &segments.found[i], synced);
        }
    }
    status = status != 0 ? status : plan->disk->sync_names(plan->disk->context);
    segments_free(&segments);
    return status != 0 ? report_errno(recovery, "sync the append-only log to disk", status)
                       : OPLOG_DONE;
}

/* The snapshot holds more than the log does: it had been synced before the log was. */
static enum oplog_status replace_by_snapshot(const struct oplog_recovery_plan *plan,
                                             struct oplog_recovery *recovery) {
    int status = oplog_remove(plan->disk);
    if (status != 0) {
        return report_errno(
            recovery, "remove an append-only log that the snapshot has made obsolete", status);
    }
    recovery->is_behind = true;
    recovery->end = plan->from;
    recovery->history = *plan->history;
    return OPLOG_DONE;
}

/* Finds the last unrelated history if no snapshot has its data, and nothing was written in it. 0:
 * there is none. */
static size_t unsaved_find(const struct oplog_recovery_plan *plan,
                           const struct oplog_recovery *recovery) {
    size_t i = recovery->histories_count;
    while (i > 1) {
        const struct oplog_recovery_history *found = &recovery->histories[--i];
        if (plan->history != NULL && history_equal(&found->history, plan->history)) {
            return 0;
        }
        if (found->is_unrelated) {
            return found->begin == recovery->end ? i : 0;
        }
    }
    return 0;
}

/* Removes that history, since the disk has only the data of the one before. Nodes that copied the
 * unsaved data would take the two for the same. */
static enum oplog_status unsaved_remove(const struct oplog_recovery_plan *plan,
                                        struct oplog_recovery *recovery) {
    size_t unsaved = unsaved_find(plan, recovery);
    if (unsaved == 0) {
        return OPLOG_DONE;
    }
    struct segments segments = SEGMENTS_EMPTY;
    int status = segments_read(&segments, plan->disk);
    size_t kept = segments.count;
    while (kept > 0 &&
           segments.found[kept - 1].name.epoch >= recovery->histories[unsaved].history.epoch) {
        kept--;
    }
    status = status != 0 ? status : segments_remove_from(&segments, kept, plan->disk);
    segments_free(&segments);
    recovery->histories_count = unsaved;
    recovery->history = recovery->histories[unsaved - 1].history;
    return status != 0
               ? report_errno(recovery, "remove WAL segments whose base snapshot was never saved",
                              status)
               : OPLOG_DONE;
}

static enum oplog_status look_around(const struct oplog_recovery_plan *plan,
                                     struct oplog_recovery *recovery) {
    int status = plan->disk->lock(plan->disk->context);
    if (status != 0) {
        return report_errno(recovery,
                            status == -EBUSY
                                ? "use the WAL directory because another process has locked it"
                                : "lock the WAL directory",
                            status);
    }
    struct segments segments = SEGMENTS_EMPTY;
    status = segments_read(&segments, plan->disk);
    if (status != 0) {
        return report_errno(recovery, "list the WAL segments", status);
    }
    histories_list(recovery, &segments);
    recovery->is_found = segments.count > 0;
    if (recovery->histories_count > 0) {
        recovery->history = recovery->histories[recovery->histories_count - 1].history;
    } else if (plan->history != NULL) {
        recovery->history = *plan->history;
    }
    segments_free(&segments);
    return OPLOG_DONE;
}

enum oplog_status oplog_recover(const struct oplog_recovery_plan *plan,
                                struct oplog_recovery *recovery) {
    ASSERT(plan->from == 0 || (plan->history != NULL && !history_is_none(plan->history)));
    *recovery = (struct oplog_recovery){.end = plan->from, .report = BUFFER_EMPTY};
    enum oplog_status status = look_around(plan, recovery);
    if (status != OPLOG_DONE || !recovery->is_found) {
        return status;
    }
    status = check_place(plan, recovery);
    if (status != OPLOG_DONE) {
        return status;
    }
    uint64_t synced = 0;
    status = read_all(plan, recovery, &synced);
    if (status == OPLOG_DONE) {
        status = status_of(tail_check(plan->disk, recovery->end, &recovery->report));
    }
    recovery->is_torn = status == OPLOG_TORN;
    if (status == OPLOG_DONE || status == OPLOG_TORN) {
        status = settle_and_cut(plan, recovery);
    }
    if (status == OPLOG_DONE && recovery->end < plan->from) {
        return replace_by_snapshot(plan, recovery);
    }
    status = status == OPLOG_DONE ? unsaved_remove(plan, recovery) : status;
    return status == OPLOG_DONE ? make_durable(plan, recovery, synced) : status;
}

void oplog_recovery_free(struct oplog_recovery *recovery) {
    buffer_free(&recovery->report);
    memory_free(recovery->histories);
    recovery->histories = NULL;
    recovery->histories_count = 0;
}
