/* Snapshot sizes: how many keys each database had when a snapshot was begun, in a NODE chunk of it:
 * a pair for each that had any, "database NUMBER" and "KEYS KEYS_THAT_EXPIRE". Hints, for RDB
 * files, which a redis-server loads faster with them; 0.1.0 wrote none.
 *
 * Another pair, "expiring fields" and "yes", tells that an image has hashes with fields that
 * expire: then an RDB file of the snapshot has a later version. "streams of 8.8" in its place tells
 * of streams that need the latest one.
 */
#ifndef TARN_SNAPSHOT_SNAPSHOT_SIZES_H
#define TARN_SNAPSHOT_SNAPSHOT_SIZES_H

#include "core/snapshot/rdb_writer.h"
#include "core/snapshot/snapshot_reader.h"

/* Appends to the chunk's content. */
void snapshot_sizes_write(struct buffer *content, const struct rdb_database *size);
/* version: RDB_VERSION_7_4 or RDB_VERSION_8_8. */
void snapshot_sizes_write_version(struct buffer *content, unsigned version);
/* Appends a struct rdb_database for each that the file tells of. What makes no sense is left
 * out. Answers the version that an RDB file of the images needs. */
unsigned snapshot_sizes_read(const struct snapshot_reader *reader, struct buffer *sizes);

#endif
