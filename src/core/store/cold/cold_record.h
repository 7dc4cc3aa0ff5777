/* Cold record: one value in a cold file, and the checked ways to read it.
 *
 * A read that fails, or whose checksum is wrong, is repeated once. After a second failure the
 * space's `lose` function is called. So these functions return only correct values.
 *
 * Any thread that holds a reference to the record's file. The functions wait for the disk.
 */
#ifndef TARN_STORE_COLD_RECORD_H
#define TARN_STORE_COLD_RECORD_H

#include "core/store/cold/cold_space.h"

struct cold_record {
    struct cold_file *file;
    uint32_t offset;
    uint32_t length; /* of the value, without the checksum */
};

static inline uint64_t cold_record_end(const struct cold_record *record) {
    return (uint64_t)record->offset + record->length + COLD_CHECKSUM_BYTES;
}

/* Whether the whole record is on the disk, so that file->handle can be read directly. */
static inline bool cold_record_is_written(const struct cold_record *record) {
    return cold_record_end(record) <= atomic_load(&record->file->written);
}

/* Whether `bytes`, the value and the checksum as they were read, are correct. */
bool cold_record_is_sound(const struct cold_record *record, const char *bytes);

/* Reads the record's value into `target`, which has room for record->length bytes. */
void cold_record_read(const struct cold_record *record, char *target);

struct cold_read {
    struct cold_record record;
    char *target;
};

/* For qsort(): orders two of struct cold_read by file and offset. */
int cold_read_compare(const void *one, const void *other);
/* Reads many values. Sorts the array by place, and reads neighbouring records together. */
void cold_read_all(struct cold_read *reads, size_t count);

#endif
