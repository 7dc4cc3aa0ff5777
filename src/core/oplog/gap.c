#include "core/oplog/gap.h"

#include "base/io/clock.h"
#include "base/io/disk_guard.h"
#include "base/memory.h"
#include "core/oplog/engine.h"

#include <errno.h>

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

/* Finds the newest missing segment. Releases the mutex while it accesses the disk. */
static struct oplog_gap find_segment(struct oplog *oplog) {
    ASSERT_HELD(&oplog->mutex);
    struct segment_name *names = memory_alloc(oplog->segments_count * sizeof(*names));
    size_t count = 0;
    LIST_FOR_EACH(link, &oplog->segments) {
        names[count++] = name_at(link);
    }
    mutex_unlock(&oplog->mutex);
    struct oplog_gap gap = {.last.first = UINT64_MAX};
    while (count > 0 && !gap.has_segments) {
        char name[SEGMENT_NAME_BYTES];
        gap.end = gap.last.first;
        gap.last = names[--count];
        segment_name_write(name, gap.last);
        gap.has_segments = disk_lacks(oplog->plan.disk, name);
    }
    memory_free(names);
    mutex_lock(&oplog->mutex);
    return gap;
}

struct oplog_gap oplog_gap_find(struct oplog *oplog) {
    mutex_lock(&oplog->mutex);
    const uint64_t tail_id = active_tail(oplog);
    const uint64_t failures = oplog->failures;
    const bool is_rebuilding = oplog->must_rebuild;
    mutex_unlock(&oplog->mutex);
    const bool lacks_tail = tail_id != 0 && disk_lacks(oplog->plan.disk, TAIL_NAME);
    mutex_lock(&oplog->mutex);
    struct oplog_gap gap = find_segment(oplog);
    /* After a failed sync, the writer removes segments itself. */
    gap.has_segments &= !is_rebuilding && oplog->failures == failures;
    gap.is_growing = (lacks_tail && active_tail(oplog) == tail_id) ||
                     (gap.has_segments && !is_after(name_at(oplog->segments.previous), gap.last));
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
        memory_free(LIST_ENTRY(list_pop_front(&oplog->segments), struct segment_record, link));
        oplog->segments_count--;
    }
    mutex_unlock(&oplog->mutex);
}
