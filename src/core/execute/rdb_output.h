/* RDB output: an RDB file in the making, as those see it who write its keys one after the other, of
 * any database. */
#ifndef TARN_EXECUTE_RDB_OUTPUT_H
#define TARN_EXECUTE_RDB_OUTPUT_H

#include "core/execute/conversion.h"
#include "core/snapshot/rdb_elements.h"

struct rdb_output {
    const struct conversion_plan *plan;
    struct rdb_writer *writer;
    struct store *clock; /* holds nothing: tells time and policy for access data */
    struct buffer sizes; /* struct rdb_database: of those that are still to come, if it is known */
    uint32_t database;   /* of the last key */
    uint64_t keys;
    uint32_t items;  /* for rdb_output_count_item() */
    int error;       /* of a file for what has to wait: a negative errno */
    bool lacks_room; /* the plan says so */
};

/* name[DISK_NAME_BYTES_MAX]: of the file for what has to wait. */
void conversion_scratch_name(const struct conversion_plan *plan, char *name);

/* Counts a key, a log record or the like. Lets the plan pause after every few of them. */
void rdb_output_count_item(struct rdb_output *output);
/* Between pieces of work. False: it is to end, for one of the reasons of rdb_output_key(), or
 * because the disk has no room to spare. */
bool rdb_output_goes_on(struct rdb_output *output);
/* The writer is given a key of that database next. False: it is to be given none any more, since
 * the disk fails or the plan is given up. */
bool rdb_output_key(struct rdb_output *output, uint32_t database);
/* Writes such a key, whose elements are all there. False: the same. */
bool rdb_output_elements(struct rdb_output *output, uint32_t database,
                         struct rdb_elements *elements);

#endif
