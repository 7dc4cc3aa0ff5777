/* RDB records: records of an image, written to an RDB file as they come, without a store.
 *
 * The pieces of a large value come one behind the other. Strings are written piece by piece, up to
 * RDB_WRITER_COMPRESSED_BYTES_MAX in one; collections wait until all of their elements are known
 * (core/snapshot/rdb_elements.h). Thread: that of the output.
 */
#ifndef TARN_EXECUTE_RDB_RECORDS_H
#define TARN_EXECUTE_RDB_RECORDS_H

#include "core/execute/rdb_output.h"
#include "core/snapshot/rdb_elements.h"

struct rdb_records {
    struct rdb_output *output;
    uint32_t database;            /* of the value that is not whole yet */
    struct rdb_elements elements; /* it, if it is begun */
    struct buffer string;  /* likewise: what there is of it, or if it is written already, nothing */
    struct buffer name;    /* of the string's key */
    uint64_t string_done;  /* bytes of it */
    uint64_t string_total; /* 0: there is none */
};

enum rdb_records_status {
    RDB_RECORDS_DONE,
    RDB_RECORDS_DAMAGED, /* it is no piece of what came before */
    RDB_RECORDS_REFUSED, /* the output takes no more, or no room is left for a collection */
};

void rdb_records_open(struct rdb_records *records, struct rdb_output *output);
void rdb_records_close(struct rdb_records *records);

enum rdb_records_status rdb_records_write(struct rdb_records *records,
                                          const struct image_record *record);
/* There are no more. */
enum rdb_records_status rdb_records_finish(struct rdb_records *records);

#endif
