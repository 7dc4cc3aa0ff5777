#include "core/oplog/gap.h"

#include "base/io/clock.h"
#include "base/io/disk_guard.h"
#include "core/oplog/engine.h"

#include <errno.h>
#include <string.h>

#define BYPASS_POLL_US 10000

static struct segment_name name_at(const struct list *link) {
    return LIST_ENTRY(link, const struct segment_record, link)->name;
}

static bool is_after(struct segment_name one, struct segment_name other) {
    return one.first != other.first ? one.first > other.first : one.epoch > other.epoch;
}

/* Returns the ID of the tail that takes new writes, or 0. */
static uint64_t active_tail(const struct oplog *oplog) {
    ASSERT_HELD(&oplog->mutex);
    return oplog->direct.state == TAIL_READY ? oplog->direct.tail->id : 0;
}

/* Whether the active tail is deleted or altered. Releases the mutex meanwhile. */
static bool check_tail(struct oplog *oplog) {
    const struct disk *disk = oplog->plan.disk;
    const uint64_t id = active_tail(oplog);
    if (id == 0) {
        return false;
    }
    struct file_stamp stamp = oplog->direct.tail->stamp;
    mutex_unlock(&oplog->mutex);
    const bool is_lost =
        disk_lacks(disk, TAIL_NAME) || file_stamp_detect_change(&stamp, disk, TAIL_NAME);
    mutex_lock(&oplog->mutex);
    return is_lost && active_tail(oplog) == id;
}

static uint64_t smaller(uint64_t one, uint64_t other) {
    return one < other ? one : other;
}

/* Returns the size below which the WAL itself does not truncate the segment at present. */
static uint64_t size_min(const struct oplog *oplog, const struct segment_record *record) {
    ASSERT_HELD(&oplog->mutex);
    if (record->stamp.kind != FILE_STAMP_ACTIVE) {
        return record->stamp.size_bytes;
    }
    const uint64_t first = record->name.first;
    const bool is_last = record->link.next == &oplog->segments;
    const uint64_t end = smaller(atomic_load(&oplog->synced),
                                 is_last ? UINT64_MAX : name_at(record->link.next).first);
    const uint64_t used = segment_offset(first, end > first ? end : first);
    const uint64_t allocated = smaller(smaller(record->stamp.size_bytes, oplog->file_room),
                                       atomic_load(&oplog->segment_bytes));
    return is_last && oplog->file != NULL && allocated > used ? allocated : used;
}

/* Whether the writer may have replaced or truncated the segment since its stamp was copied. */
static bool is_outdated(const struct oplog *oplog, const struct segment_record *record,
                        const struct file_stamp *copy) {
    const bool is_empty = record->name.first == atomic_load(&oplog->written);
    return (is_empty && (oplog->is_writing || oplog->write_error != 0)) ||
           record->stamp.inode != copy->inode || size_min(oplog, record) < copy->size_bytes;
}

/* Returns the samples to verify now, and takes the next ones. They are one check old, because
 * writes that follow an overwrite are intact. They are void if a rebuild has moved their record
 * batches. */
static struct segment_samples rotate_samples(const struct oplog *oplog,
                                             struct segment_record *record) {
    ASSERT_HELD(&oplog->mutex);
    const struct segment_samples samples =
        record->sampled.last.offset != 0 ? record->sampled : record->latest;
    record->sampled = record->latest;
    const bool are_void = record->stamp.kind != FILE_STAMP_ACTIVE ||
                          (record->link.next != &oplog->segments &&
                           samples.last.offset >= segment_offset(record->name.first,
                                                                 name_at(record->link.next).first));
    return are_void ? (struct segment_samples){.is_direct = false} : samples;
}

/* Whether the file certainly has other bytes in place of the sample. */
static bool lacks_sample(const struct disk *disk, const char *name,
                         const struct segment_sample *sample, bool is_direct) {
    if (sample->offset == 0) {
        return false;
    }
    unsigned char found[sizeof(sample->header)];
    const size_t count = is_direct
                             ? disk_peek_direct(disk, name, found, sizeof(found), sample->offset)
                             : disk_peek(disk, name, found, sizeof(found), sample->offset);
    return count == sizeof(found) && memcmp(found, sample->header, sizeof(found)) != 0;
}

enum verdict { SEGMENT_INTACT, SEGMENT_LOST, SEGMENT_UNKNOWN };

/* Checks one segment, and stamps it again once it is finished. Releases the mutex meanwhile. After
 * SEGMENT_UNKNOWN the record may be gone: the writer removes segments after a failed sync. */
static enum verdict check_segment(struct oplog *oplog, struct segment_record *record) {
    const struct disk *disk = oplog->plan.disk;
    const uint64_t failures = oplog->failures;
    const bool is_finished =
        record->name.first < oplog->durable_first || record->name.first < oplog->plan.begin;
    struct file_stamp before = record->stamp;
    before.size_bytes = size_min(oplog, record);
    const struct segment_samples samples = rotate_samples(oplog, record);
    char name[SEGMENT_NAME_BYTES];
    segment_name_write(name, record->name);
    mutex_unlock(&oplog->mutex);
    /* The new stamp comes first, so that no change falls between the two. */
    const bool needs_stamp = is_finished && before.kind != FILE_STAMP_FINISHED;
    const struct file_stamp fresh = needs_stamp ? file_stamp_finished(disk, name) : before;
    struct file_stamp after = before;
    const bool is_altered = file_stamp_detect_change(&after, disk, name) ||
                            lacks_sample(disk, name, &samples.last, samples.is_direct) ||
                            lacks_sample(disk, name, &samples.settled, samples.is_direct);
    const bool is_deleted = disk_lacks(disk, name);
    mutex_lock(&oplog->mutex);
    if (oplog->failures != failures) {
        return SEGMENT_UNKNOWN;
    }
    record->is_altered |= is_altered && !is_outdated(oplog, record, &before);
    if (is_finished) {
        file_stamp_release(&record->stamp);
        record->stamp = needs_stamp ? fresh : after;
    }
    return is_deleted || record->is_altered ? SEGMENT_LOST : SEGMENT_INTACT;
}

/* Finds the newest lost segment. Releases the mutex while it accesses the disk. */
static struct oplog_gap find_segment(struct oplog *oplog) {
    ASSERT_HELD(&oplog->mutex);
    struct oplog_gap gap = {.last.first = UINT64_MAX};
    enum verdict verdict = oplog->must_rebuild ? SEGMENT_UNKNOWN : SEGMENT_INTACT;
    struct list *link = &oplog->segments;
    while (verdict == SEGMENT_INTACT && link->previous != &oplog->segments) {
        link = link->previous;
        gap.end = gap.last.first;
        gap.last = name_at(link);
        verdict = check_segment(oplog, LIST_ENTRY(link, struct segment_record, link));
    }
    gap.has_segments = verdict == SEGMENT_LOST;
    return gap;
}

struct oplog_gap oplog_gap_find(struct oplog *oplog) {
    mutex_lock(&oplog->mutex);
    const bool lacks_tail = check_tail(oplog);
    struct oplog_gap gap = find_segment(oplog);
    gap.is_growing =
        lacks_tail || (gap.has_segments && !is_after(name_at(oplog->segments.previous), gap.last));
    mutex_unlock(&oplog->mutex);
    return gap;
}

void oplog_gap_bypass(struct oplog *oplog) {
    ASSERT(!oplog->plan.is_stepwise);
    mutex_lock(&oplog->mutex);
    const uint64_t failures = oplog->failures; /* The deletion may have caused earlier ones. */
    oplog->must_rebuild = true;
    pthread_cond_signal(&oplog->writer_wake);
    while (oplog->must_rebuild && oplog->failures == failures) {
        clock_condition_wait(&oplog->settled, &oplog->mutex, clock_monotonic_us() + BYPASS_POLL_US);
    }
    mutex_unlock(&oplog->mutex);
}

/* Whether the oldest segment belongs to the gap or precedes it, and all its writes are synced. */
static bool may_remove_oldest(const struct oplog *oplog, const struct oplog_gap *gap) {
    ASSERT_HELD(&oplog->mutex);
    const struct list *oldest = oplog->segments.next;
    return oplog->segments_count > 1 && !is_after(name_at(oldest), gap->last) &&
           name_at(oldest->next).first <= atomic_load(&oplog->synced);
}

void oplog_gap_trim(struct oplog *oplog, const struct oplog_gap *gap) {
    const struct disk *disk = oplog->plan.disk;
    if (!gap->has_segments || oplog_sync_wait(oplog) != 0) {
        return;
    }
    mutex_lock(&oplog->mutex);
    while (may_remove_oldest(oplog, gap)) {
        char name[SEGMENT_NAME_BYTES];
        segment_name_write(name, name_at(oplog->segments.next));
        mutex_unlock(&oplog->mutex);
        int error = disk->remove(disk->context, name);
        error = error != 0 ? error : disk->sync_names(disk->context);
        mutex_lock(&oplog->mutex);
        if (error != 0 && error != -ENOENT) {
            break;
        }
        segment_record_free(
            LIST_ENTRY(list_pop_front(&oplog->segments), struct segment_record, link));
        oplog->segments_count--;
    }
    mutex_unlock(&oplog->mutex);
}
