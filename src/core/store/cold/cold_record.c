#include "core/store/cold/cold_record.h"

#include "base/buffer.h"
#include "base/bytes.h"
#include "base/compare.h"
#include "base/memory.h"

#include <errno.h>
#include <stdlib.h>

/* Records are read together up to this size. */
#define RUN_BYTES_MAX ((size_t)512 * 1024)
/* Reading so many unwanted bytes between two records costs less than a second read. */
#define GAP_BYTES_MAX ((size_t)16 * 1024)

/* Whether the stored checksum is that of the value. */
static bool fits(const struct cold_record *record, const char *value, const char *checksum) {
    return cold_file_checksum(record->file, record->offset, span_of(value, record->length)) ==
           bytes_load_u64(checksum);
}

bool cold_record_is_sound(const struct cold_record *record, const char *bytes) {
    return fits(record, bytes, bytes + record->length);
}

/* Reads a value straight into its target, and the checksum by a read of its own. Returns 0 or a
 * negative errno: -EBADMSG for a wrong checksum. */
static int read_alone(const struct cold_read *read) {
    const struct cold_record *record = &read->record;
    char checksum[COLD_CHECKSUM_BYTES];
    int error = cold_file_copy(record->file, record->offset, read->target, record->length);
    if (error == 0) {
        error = cold_file_copy(record->file, cold_record_end(record) - sizeof(checksum), checksum,
                               sizeof(checksum));
    }
    return error != 0 || fits(record, read->target, checksum) ? error : -EBADMSG;
}

/* The second and last attempt to read a value. */
static void read_again(const struct cold_read *read) {
    struct cold_space *space = read->record.file->space;
    cold_count(&space->figures.read_errors, 1);
    const int error = read_alone(read);
    if (error != 0) {
        char name[DISK_NAME_BYTES_MAX];
        struct buffer report = BUFFER_EMPTY;
        cold_file_name(read->record.file, name);
        buffer_format(&report, "%u bytes at offset %u of %s: %s", read->record.length,
                      read->record.offset, name,
                      error == -EBADMSG   ? "checksum mismatch"
                      : error == -ENODATA ? "the file is too short"
                                          : strerror(-error));
        buffer_append_byte(&report, '\0');
        space->plan.lose(space->plan.context, report.bytes);
        ASSERT(false);
    }
}

/* Reads sorted records of one file, and the gaps between them, in one read. */
static void read_run(const struct cold_read *reads, size_t count) {
    const struct cold_record *first = &reads[0].record;
    const size_t length = cold_record_end(&reads[count - 1].record) - first->offset;
    if (length > RUN_BYTES_MAX) {
        ASSERT(count == 1);
        if (read_alone(reads) != 0) {
            read_again(reads);
        }
        return;
    }
    char *run = memory_alloc(length);
    const int error = cold_file_copy(first->file, first->offset, run, length);
    for (size_t i = 0; i < count; i++) {
        const char *bytes = run + (reads[i].record.offset - first->offset);
        if (error == 0 && cold_record_is_sound(&reads[i].record, bytes)) {
            memcpy(reads[i].target, bytes, reads[i].record.length);
        } else {
            read_again(&reads[i]);
        }
    }
    memory_free(run);
}

void cold_record_read(const struct cold_record *record, char *target) {
    struct cold_read read = {.record = *record};
    read.target = target;
    read_run(&read, 1);
}

int cold_read_compare(const void *one, const void *other) {
    const struct cold_record *first = &((const struct cold_read *)one)->record;
    const struct cold_record *second = &((const struct cold_read *)other)->record;
    if (first->file != second->file) {
        return first->file->serial < second->file->serial ? -1 : 1;
    }
    return COMPARE(first->offset, second->offset);
}

/* How many of the sorted reads belong to the first one's run. */
static size_t run_count(const struct cold_read *reads, size_t count) {
    size_t i = 1;
    while (i < count && reads[i].record.file == reads[0].record.file &&
           reads[i].record.offset <= cold_record_end(&reads[i - 1].record) + GAP_BYTES_MAX &&
           cold_record_end(&reads[i].record) - reads[0].record.offset <= RUN_BYTES_MAX) {
        i++;
    }
    return i;
}

void cold_read_all(struct cold_read *reads, size_t count) {
    if (count > 1) {
        qsort(reads, count, sizeof(*reads), cold_read_compare);
    }
    for (size_t i = 0; i < count;) {
        const size_t together = run_count(reads + i, count - i);
        read_run(reads + i, together);
        i += together;
    }
}
