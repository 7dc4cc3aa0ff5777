#include "core/oplog/segments.h"

#include "base/memory.h"

#include <errno.h>
#include <stdlib.h>

struct listing {
    struct segments *segments;
    size_t capacity;
};

static void name_found(void *context, const char *text) {
    struct listing *listing = context;
    struct segments *segments = listing->segments;
    struct segment_name name;
    if (!segment_name_read(text, &name)) {
        return;
    }
    if (segments->count == listing->capacity) {
        listing->capacity = listing->capacity * 2 + 16;
        segments->found =
            memory_realloc(segments->found, listing->capacity * sizeof(struct segment_found));
    }
    segments->found[segments->count++] = (struct segment_found){.name = name};
}

static int names_compare(const void *a, const void *b) {
    const struct segment_name *x = &((const struct segment_found *)a)->name;
    const struct segment_name *y = &((const struct segment_found *)b)->name;
    if (x->first != y->first) {
        return x->first < y->first ? -1 : 1;
    }
    return x->epoch < y->epoch ? -1 : x->epoch > y->epoch;
}

static int header_read(struct segment_found *found, const struct disk *disk) {
    char name[SEGMENT_NAME_BYTES];
    segment_name_write(name, found->name);
    int error = 0;
    struct disk_file *file = disk->open(disk->context, name, false, &error);
    if (file == NULL) {
        return error;
    }
    unsigned char bytes[OPLOG_SEGMENT_HEADER_BYTES + OPLOG_FRAME_HEADER_BYTES];
    int64_t size = disk->size(file);
    int64_t length = size < 0 ? size : disk->read(file, bytes, sizeof(bytes), 0);
    disk->close(file);
    if (length < 0) {
        return (int)length;
    }
    found->size = (uint64_t)size;
    if (length < OPLOG_SEGMENT_HEADER_BYTES) {
        found->problem = "a truncated segment header";
        return 0;
    }
    found->problem = segment_header_read(bytes, &found->header);
    if (found->problem == NULL && (found->header.first != found->name.first ||
                                   found->header.history.epoch != found->name.epoch)) {
        found->problem = "a segment header that does not match the file name";
    }
    struct frame_header frame;
    if (found->problem == NULL && length == sizeof(bytes) &&
        frame_header_read(bytes + OPLOG_SEGMENT_HEADER_BYTES, &found->header.history, &frame) &&
        frame.position == found->header.first) {
        found->time_ms = frame.time_ms;
    }
    return 0;
}

int segments_read(struct segments *segments, const struct disk *disk) {
    segments_free(segments);
    struct listing listing = {.segments = segments};
    int status = disk->list(disk->context, name_found, &listing);
    size_t count = 0;
    for (size_t i = 0; status == 0 && i < segments->count; i++) {
        status = header_read(&segments->found[i], disk);
        if (status == 0) {
            segments->found[count++] = segments->found[i];
        } else if (status == -ENOENT) {
            status = 0;
        }
    }
    if (status != 0) {
        segments_free(segments);
        return status;
    }
    segments->count = count;
    if (count > 1) {
        qsort(segments->found, count, sizeof(struct segment_found), names_compare);
    }
    return 0;
}

void segments_free(struct segments *segments) {
    memory_free(segments->found);
    *segments = SEGMENTS_EMPTY;
}

bool segment_begins_empty(const struct segment_found *found) {
    return found->problem == NULL && found->name.first == 0 &&
           history_is_none(&found->header.parent) && !found->header.is_unrelated;
}

int segment_remove(const struct segment_found *found, const struct disk *disk) {
    char name[SEGMENT_NAME_BYTES];
    segment_name_write(name, found->name);
    return disk->remove(disk->context, name);
}

int segment_cut(const struct segment_found *found, uint64_t position, const struct disk *disk) {
    char name[SEGMENT_NAME_BYTES];
    segment_name_write(name, found->name);
    int error = 0;
    struct disk_file *file = disk->open(disk->context, name, false, &error);
    if (file == NULL) {
        return error;
    }
    int status = disk->truncate(file, segment_offset(found->name.first, position));
    status = status != 0 ? status : disk->sync(file);
    disk->close(file);
    return status;
}

/* A cut that failed can have left a half tail in a file, hidden by the segment behind it. That tail
 * goes for good before this segment does, also if the file has the right size: the size may not be
 * on disk yet. */
static int hidden_cut(const struct segment_found *found, const struct disk *disk) {
    const struct segment_found *before = found - 1;
    uint64_t position = found->name.first;
    return before->size < segment_offset(before->name.first, position)
               ? 0
               : segment_cut(before, position, disk);
}

/* The newest go first, so that the log never has a hole. */
int segments_remove_from(const struct segments *segments, size_t index, const struct disk *disk) {
    /* After a failure, the names that were found may not be on disk yet. */
    int status = disk->sync_names(disk->context);
    for (size_t i = segments->count; status == 0 && i > index; i--) {
        status = i > 1 ? hidden_cut(&segments->found[i - 1], disk) : 0;
        status = status != 0 ? status : segment_remove(&segments->found[i - 1], disk);
        status = status != 0 ? status : disk->sync_names(disk->context);
    }
    return status;
}

const char *segment_follows(const struct segment_found *earlier,
                            const struct segment_found *later) {
    const struct segment_header *before = &earlier->header;
    const struct segment_header *after = &later->header;
    if (history_equal(&before->history, &after->history)) {
        return NULL;
    }
    if (!history_equal(&before->history, &after->parent)) {
        return "a segment that does not continue the replication history of the previous segment";
    }
    if (after->begin != after->first) {
        return "a replication history whose first segment is missing";
    }
    return NULL;
}
