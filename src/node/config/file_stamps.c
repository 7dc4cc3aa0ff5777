/* A record is a struct stamp, followed by the path and a zero byte. */
#include "node/config/file_stamps.h"

#include "base/io/clock.h"

#include <sys/stat.h>

/* The kernel takes file timestamps from a clock that advances once per scheduler tick. */
#define TIMESTAMP_STEP_MS 20

struct stamp {
    uint64_t inode;
    int64_t size_bytes;
    int64_t changed_ms;
};

/* Returns the stamp of PATH, which is zero if there is no such file. */
static struct stamp stamp_of(const char *path) {
    struct stat status;
    if (stat(path, &status) != 0) {
        return (struct stamp){0};
    }
    return (struct stamp){
        .inode = status.st_ino,
        .size_bytes = status.st_size,
        .changed_ms = (int64_t)status.st_ctim.tv_sec * 1000 + status.st_ctim.tv_nsec / 1000000,
    };
}

void file_stamps_add(struct file_stamps *stamps, const char *path) {
    const struct stamp stamp = stamp_of(path);
    const int64_t age_ms = clock_wall_ms() - stamp.changed_ms;
    stamps->is_uncertain |= age_ms > -TIMESTAMP_STEP_MS && age_ms < TIMESTAMP_STEP_MS;
    buffer_append(&stamps->records, &stamp, sizeof(stamp));
    buffer_append(&stamps->records, path, strlen(path) + 1);
}

bool file_stamps_are_current(const struct file_stamps *stamps) {
    bool is_current = stamps->records.length != 0 && !stamps->is_uncertain;
    for (size_t offset = 0; is_current && offset < stamps->records.length;) {
        const char *record = stamps->records.bytes + offset;
        const char *path = record + sizeof(struct stamp);
        const struct stamp now = stamp_of(path);
        is_current = memcmp(record, &now, sizeof(now)) == 0;
        offset += sizeof(now) + strlen(path) + 1;
    }
    return is_current;
}

void file_stamps_copy(struct file_stamps *target, const struct file_stamps *source) {
    buffer_clear(&target->records);
    buffer_append_span(&target->records, buffer_span(&source->records));
    target->is_uncertain = source->is_uncertain;
}

void file_stamps_append(struct file_stamps *target, const struct file_stamps *source) {
    buffer_append_span(&target->records, buffer_span(&source->records));
    target->is_uncertain |= source->is_uncertain || source->records.length == 0;
}

void file_stamps_free(struct file_stamps *stamps) {
    buffer_free(&stamps->records);
    stamps->is_uncertain = false;
}
