/* Snapshot records: the records of transactions over shards (core/store/records.h) that a start
 * from a snapshot file would find. One thread; blocks.
 */
#ifndef TARN_TOOLS_SNAPSHOT_RECORDS_H
#define TARN_TOOLS_SNAPSHOT_RECORDS_H

#include "core/snapshot/snapshot_reader.h"

/* Reads the whole file, and appends a line for each record, by ascending slot. Unless DONE, a
 * sentence is appended to the report. */
enum snapshot_read_status snapshot_print_records(const struct snapshot_reader *reader,
                                                 struct buffer *output, struct buffer *report);

#endif
